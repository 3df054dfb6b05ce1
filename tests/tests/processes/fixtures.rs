//! Real nodes in an application's tests: `startCluster()` of the package `kvorum-server`, and the fixtures of the manual.

use kvorum_tests::node::{PATIENCE, binary};
use kvorum_tests::programs::{root, run, text};
use kvorum_tests::wait::{until, until_true};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// Makes each test of a file wait, with its cluster running, until those of all four files have one.
const MEETING: &str = r#"
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
test.afterEach(async ({ cluster }) => {
  mkdirSync("met", { recursive: true });
  writeFileSync(`met/${cluster.nodes[0].port}`, "");
  await expect.poll(() => readdirSync("met").length, { timeout: 120_000 }).toBe(4);
}, 180_000);
"#;

const TYPED: &str = r#"
import { type Cluster, type ClusterNode, startCluster } from "kvorum-server";
await using three = await startCluster({ mode: "strong" });
const third: ClusterNode = three.nodes[2];
const five: Cluster = await startCluster({ nodes: 5 });
await Promise.all([third.kill(), third.restart(), five.nodes[0].pause(), five.nodes[4]?.resume(), five.stop()]);
// @ts-expect-error A node that is down has no process.
const pid: number = third.pid;
// @ts-expect-error There is no such mode.
await startCluster({ mode: "fast" });
"#;

/// An application's folder. What runs in it has its temporary files in `tmp`.
struct Project(TempDir);

impl Project {
    fn new() -> Project {
        let project = Project(TempDir::new().unwrap());
        fs::create_dir(project.path("tmp")).unwrap();
        project.write("package.json", r#"{ "type": "module" }"#);
        project
    }

    /// With the package as it is published.
    fn packed() -> Project {
        let project = Project::new();
        let out = project.path("packed");
        run(root().join("deploy/pack-npm.sh"), &[text(&binary()), "LICENSE-MIT", text(&out)]);
        let tarballs: Vec<PathBuf> = out.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        let install = ["install", "--offline", "--ignore-scripts", "--no-audit"].into_iter();
        project.run("npm", &install.chain(tarballs.iter().map(|path| text(path))).collect::<Vec<_>>());
        project.link_tools();
        project
    }

    /// With the package's source, which saves the seconds of packing, and the script of the scenes.
    fn unpacked() -> Project {
        let project = Project::new();
        let platform = run("node", &["--print", "`kvorum-server-${process.platform}-${process.arch}`"]);
        let (modules, platform) = (project.path("node_modules"), platform.trim());
        fs::create_dir_all(modules.join(platform)).unwrap();
        symlink(binary(), modules.join(platform).join("kvorum")).unwrap();
        run("cp", &["-R", "native-server/npm", text(&modules.join("kvorum-server"))]);
        let manifest = modules.join("kvorum-server/package.json");
        let mut package: serde_json::Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
        package["optionalDependencies"] = serde_json::json!({ platform: "*" });
        fs::write(manifest, package.to_string()).unwrap();
        fs::copy(root().join("tests/clients/start_cluster.mjs"), project.path("scenes.mjs")).unwrap();
        project.link_tools();
        project
    }

    fn link_tools(&self) {
        for name in ["ioredis", "vitest", "typescript", "@types"] {
            let installed = root().join("tests/clients/node_modules").join(name);
            symlink(installed, self.path("node_modules").join(name)).unwrap();
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.path(name), content).unwrap();
    }

    fn command(&self, program: impl AsRef<Path>, args: &[&str]) -> Command {
        let mut command = Command::new(program.as_ref());
        command.args(args).current_dir(&self.0).stdin(Stdio::null());
        command.env("TMPDIR", self.path("tmp")).env("NO_COLOR", "1");
        command.env("PATH", format!("{}:{}", text(self.0.path()), std::env::var("PATH").unwrap()));
        command
    }

    fn run(&self, program: impl AsRef<Path>, args: &[&str]) -> String {
        let output = self.command(program, args).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{args:?}: {}\n{said}", output.status);
        said
    }

    /// The demos and nodes that were started from here, which their environment shows.
    fn processes(&self) -> Vec<Pid> {
        let mark = format!("TMPDIR={}", text(&self.path("tmp")));
        let has = |file: PathBuf, part: &str| {
            String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(part)
        };
        let all = fs::read_dir("/proc").unwrap().flatten();
        all.filter(|it| has(it.path().join("environ"), &mark) && has(it.path().join("cmdline"), "\0demo"))
            .filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?))
            .collect()
    }

    /// Those processes, and their folders.
    fn leftovers(&self) -> Vec<String> {
        let names =
            self.path("tmp").read_dir().unwrap().map(|it| it.unwrap().file_name().display().to_string());
        let folders = names.filter(|name| name.starts_with("kvorum-demo-"));
        folders.chain(self.processes().iter().map(Pid::to_string)).collect()
    }

    fn wait_clean(&self) {
        until(PATIENCE, "nothing is left", || match self.leftovers() {
            left if left.is_empty() => Ok(()),
            left => Err(left.join(", ")),
        });
    }

    /// Starts a test runner that pauses a node and hangs, and kills its whole process group.
    fn kill_runner(&self, program: impl AsRef<Path>, args: &[&str]) {
        let log = fs::File::create(self.path("log")).unwrap();
        let mut runner = self.command(program, args).process_group(0).stdout(log).spawn().unwrap();
        until_true(3 * PATIENCE, "a node is paused", || {
            fs::read_to_string(self.path("log")).unwrap().contains("a node is paused")
                || runner.try_wait().unwrap().is_some()
        });
        let before = self.leftovers();
        kill_process_group(Pid::from_child(&runner), Signal::KILL).unwrap();
        runner.wait().unwrap();
        assert_eq!(before.len(), 5, "a folder, the demo and three nodes: {before:?}");
        self.wait_clean();
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        for process in self.processes() {
            let _ = kill_process(process, Signal::KILL);
        }
    }
}

/// The block of the manual whose first line names this file.
fn printed(file: &str) -> String {
    let page = fs::read_to_string(root().join("docs/develop/testing.md")).unwrap();
    let mut blocks = page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1));
    let block = blocks.find(|code| code.lines().next().is_some_and(|line| line.ends_with(file)));
    block.unwrap_or_else(|| panic!("the page has no {file}")).to_owned()
}

fn python_project() -> (Project, PathBuf) {
    let project = Project::new();
    symlink(binary(), project.path("kvorum")).unwrap();
    project.write("conftest.py", &printed("conftest.py"));
    (project, root().join(".tools/venv/bin/pytest"))
}

fn play(scene: &str) -> Project {
    let project = Project::unpacked();
    project.run("node", &["scenes.mjs", scene]);
    project
}

#[test]
fn four_vitest_files_in_parallel_each_kill_a_node_of_the_packed_server() {
    let project = Project::packed();
    project.write("fixture.ts", &printed("fixture.ts"));
    for number in 1..=4 {
        project.write(&format!("counter-{number}.test.ts"), &(printed("counter.test.ts") + MEETING));
    }
    let said = project.run("node", &["node_modules/vitest/vitest.mjs", "run", "--maxWorkers=4"]);
    assert!(said.contains("Tests  4 passed (4)"), "{said}");
    assert_eq!(project.path("met").read_dir().unwrap().count(), 4);
    assert_eq!(project.leftovers(), [""; 0]);
}

#[test]
fn the_types_and_the_fixture_compile_in_strict_typescript() {
    let project = Project::unpacked();
    project.write("typed.ts", TYPED);
    for file in ["fixture.ts", "counter.test.ts"] {
        project.write(file, &printed(file));
    }
    let tsc = "node_modules/typescript/bin/tsc --strict --noUncheckedIndexedAccess --exactOptionalPropertyTypes \
               --noEmit --module nodenext --target es2022";
    // The package's own types are checked too, and need no others.
    for files in ["typed.ts", "--skipLibCheck --types node fixture.ts counter.test.ts"] {
        project.run("node", &tsc.split(' ').chain(files.split(' ')).collect::<Vec<_>>());
    }
}

#[test]
fn the_fixture_for_pytest_runs_as_printed() {
    let (project, pytest) = python_project();
    project.write("test_counter.py", &printed("test_counter.py"));
    let said = project.run(pytest, &[]);
    assert!(said.contains("1 passed"), "{said}");
    assert_eq!(project.leftovers(), [""; 0]);
}

#[test]
fn a_killed_pytest_leaves_nothing_although_a_node_is_paused() {
    let (project, pytest) = python_project();
    let test = "import signal\ndef test_hangs(cluster):\n    cluster.order('pause n2')\n    \
                print('a node is paused', flush=True)\n    signal.pause()\n";
    project.write("test_hangs.py", test);
    project.kill_runner(pytest, &["--capture=no", "--tb=line"]);
}

#[test]
fn a_killed_node_js_leaves_nothing_although_a_node_is_paused() {
    Project::unpacked().kill_runner("node", &["scenes.mjs", "hanging"]);
}

#[test]
fn nodes_are_paused_resumed_killed_and_restarted() {
    assert_eq!(play("faults").leftovers(), [""; 0]);
}

#[test]
fn all_nodes_restart_one_after_the_other_or_together() {
    assert_eq!(play("outage").leftovers(), [""; 0]);
}

#[test]
fn five_paused_nodes_resume_one_after_the_other() {
    assert_eq!(play("minority").leftovers(), [""; 0]);
}

#[test]
fn options_are_heeded_and_a_failed_start_names_its_cause() {
    assert_eq!(play("options").leftovers(), [""; 0]);
}

#[test]
fn a_cluster_that_is_never_stopped_ends_with_its_process_or_worker() {
    play("forgotten").wait_clean();
}
