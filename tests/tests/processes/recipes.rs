//! Runs each recipe of `docs/develop/clients.md` as it stands there, on three hosts with the names and ports of that page.
//!
//! `tests/tools/need.sh node queues` gets the clients.

use kvorum_tests::network::switch::{Host, hosts};
use kvorum_tests::network::{Network, in_own_network};
use kvorum_tests::node::{Node, PATIENCE, binary};
use kvorum_tests::programs::{root, run};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const NAMES: [&str; 3] = ["n1", "n2", "n3"];
const PASSWORD: &str = "a-long-secret-of-this-test";
/// After a fault each client has to write so often, which takes two seconds. So it also meets what its library does in
/// the background.
const WRITE_COUNT: usize = 40;

/// For each language: its interpreter, what comes before a recipe, and a loop that prints a line for each write.
fn frame_of(language: &str) -> (PathBuf, [&'static str; 2], &'static str, &'static str) {
    match language {
        "python" => (
            root().join(".tools/queues/bin/python"),
            ["-u", "-c"],
            "import sys, time\npassword, ca = 'PASSWORD', 'CA'",
            "while True:\n  try: print(store.incr('n'))\n  except Exception as error: print(repr(error), file=sys.stderr)\n  time.sleep(0.05)",
        ),
        "js" => (
            "node".into(),
            ["--input-type=module", "-e"],
            "const password = 'PASSWORD', ca = (await import('node:fs')).readFileSync('CA');",
            "for (;;) { await store.incr('n').then(console.log, (error) => console.error(String(error))); await new Promise((go) => setTimeout(go, 50)); }",
        ),
        "ruby" => (
            "ruby".into(),
            ["-W0", "-e"],
            "$stdout.sync = true\npassword, ca = 'PASSWORD', 'CA'",
            "loop do\n  begin; puts store.incr('n'); rescue StandardError => error; warn error.inspect; end\n  sleep 0.05\nend",
        ),
        _ => panic!("docs/develop/clients.md has a recipe in {language}, which this test cannot run"),
    }
}

/// The languages and texts of the recipes. One for node-redis comes again for its version 5.10.
fn recipes(with_tls: bool) -> Vec<(String, String)> {
    let page = std::fs::read_to_string(root().join("docs/develop/clients.md")).unwrap();
    let mut recipes = Vec::new();
    for (language, text) in page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n')) {
        assert!(text.contains("With TLS: "), "a recipe does not say what TLS needs:\n{text}");
        let text = if with_tls {
            text.replace("# With TLS: ", "").replace("// With TLS: ", "")
        } else {
            text.into()
        };
        if text.contains("from \"redis\"") {
            recipes.push((language.into(), text.replace("from \"redis\"", "from \"redis-5.10\"")));
        }
        recipes.push((language.into(), text));
    }
    recipes
}

/// A recipe at work.
struct Program {
    /// The line that loads its library.
    name: String,
    uses_sentinel: bool,
    child: Child,
    errors: PathBuf,
    writes: Arc<Mutex<Vec<Instant>>>,
}

impl Program {
    fn start(language: &str, recipe: &str, host: &Host, folder: &Path) -> Program {
        let (interpreter, flags, head, work) = frame_of(language);
        let head =
            head.replace("PASSWORD", PASSWORD).replace("CA", folder.join("ca/ca.crt").to_str().unwrap());
        let own_folder = tempfile::tempdir_in(folder).unwrap().keep();
        let (mut command, errors) =
            (Command::new(host.wrap(&interpreter, &own_folder)), own_folder.join("errors"));
        command.stderr(File::create(&errors).unwrap());
        command
            .args(flags)
            .arg([&head, recipe, work].join("\n"))
            .current_dir(root().join("tests/clients/queues"));
        let (mut child, writes) =
            (command.stdout(Stdio::piped()).spawn().unwrap(), Arc::<Mutex<Vec<_>>>::default());
        let (lines, noted) = (BufReader::new(child.stdout.take().unwrap()).lines(), writes.clone());
        std::thread::spawn(move || {
            lines.map_while(Result::ok).for_each(|_| noted.lock().unwrap().push(Instant::now()))
        });
        let name = recipe.lines().next().unwrap().into();
        Program { name, uses_sentinel: recipe.contains("26379"), child, errors, writes }
    }

    /// Waits for its writes, and returns the longest time since then without one.
    fn longest_pause(&mut self, since: Instant, situation: &str) -> Duration {
        let later = |writes: &Mutex<Vec<Instant>>| {
            writes.lock().unwrap().iter().copied().filter(|at| *at > since).collect::<Vec<_>>()
        };
        until_true(PATIENCE, &format!("`{}` writes {situation}", self.name), || {
            assert!(self.child.try_wait().unwrap().is_none(), "`{}` has ended {situation}", self.name);
            later(&self.writes).len() >= WRITE_COUNT
        });
        let times = [vec![since], later(&self.writes)].concat();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let errors = std::fs::read_to_string(&self.errors).unwrap_or_default();
            let last: Vec<&str> = errors.lines().rev().take(10).collect();
            say(format!("the last errors of `{}`, newest first: {last:#?}", self.name));
        }
    }
}

fn node_on(host: &Host, name: &str, folder: &Path, security: &[&str]) -> Node {
    let flags =
        ["--mode", "redis", "--partitions", "64", "--advertise", name, "--listen-sentinel", "0.0.0.0:26379"];
    let mut node = Node::new(folder, name, &[&flags, security].concat());
    [node.listen, node.admin, node.peer] =
        [7379, 7380, 7381].map(|port| SocketAddr::new(host.address.into(), port));
    (node.binary, node.request_time_ms) = (host.wrap(&binary(), folder), None);
    node
}

fn fail_each_node(network: &Network, with_tls: bool) {
    let (folder, hosts) = (tempfile::tempdir().unwrap(), hosts(network, 4));
    let folder = folder.path();
    let [ca, certs, password] =
        ["ca", "certs", "password"].map(|name| folder.join(name).display().to_string());
    std::fs::write(&password, PASSWORD).unwrap();
    run(binary(), &["cert", "ca", "--certs", &ca]);
    run(binary(), &[&["cert", "node"], &NAMES[..], &["--certs", &ca, "--out", &certs]].concat());
    let names: String =
        hosts.iter().zip(NAMES).map(|(host, name)| format!("{} {name}\n", host.address)).collect();
    network.name_hosts(folder, &format!("127.0.0.1 localhost\n{names}"));

    let secure = ["--certs", &certs, "--password-file", &password];
    let security: &[&str] = if with_tls { &secure } else { &["--insecure-without-auth"] };
    let mut nodes: Vec<Node> =
        hosts.iter().zip(NAMES).map(|(host, name)| node_on(host, name, folder, security)).collect();
    let wait_ready = |nodes: &[Node]| {
        for node in nodes {
            let mut health = Command::new(&node.binary);
            health
                .args(["health", "--admin", &format!("{}:7380", node.name)])
                .args(&secure[..4 * usize::from(with_tls)]);
            until_true(PATIENCE, "the node is ready", || health.output().unwrap().status.success());
        }
    };
    for index in 0..3 {
        nodes[index].spawn(if index == 0 { &["--bootstrap"] } else { &["--join", "n1:7381"] });
        wait_ready(&nodes[..=index]);
    }

    let start = |(language, text): &(String, String)| Program::start(language, text, &hosts[3], folder);
    let mut programs: Vec<Program> = recipes(with_tls).iter().map(start).collect();
    let wait_all = |programs: &mut [Program], situation: &str| {
        let since = Instant::now();
        programs.iter_mut().map(|it| it.longest_pause(since, situation)).collect::<Vec<_>>()
    };
    wait_all(&mut programs, "with all nodes");
    programs.retain(|program| program.uses_sentinel);
    assert_eq!(programs.len(), 5);
    say(format!("longest pauses of {:?}", programs.iter().map(|it| &it.name).collect::<Vec<_>>()));
    for (is_killed, index) in
        [true, false].into_iter().flat_map(|is_killed| [0, 1, 2].map(|at| (is_killed, at)))
    {
        let situation = format!("while {} is {}", NAMES[index], if is_killed { "killed" } else { "silent" });
        if is_killed {
            nodes[index].kill()
        } else {
            hosts[index].cut()
        }
        say(format!("{situation}: {:.1?}", wait_all(&mut programs, &situation)));
        if is_killed {
            nodes[index].spawn(&[])
        } else {
            hosts[index].mend()
        }
        wait_ready(&nodes);
        wait_all(&mut programs, "after the return");
        wait_ready(&nodes);
    }
}

#[test]
fn each_recipe_outlasts_the_death_and_the_silence_of_each_node() {
    let test = "recipes::each_recipe_outlasts_the_death_and_the_silence_of_each_node";
    in_own_network(test, |network| fail_each_node(network, false));
}

#[test]
fn each_recipe_does_so_with_tls_and_a_password() {
    in_own_network("recipes::each_recipe_does_so_with_tls_and_a_password", |network| {
        fail_each_node(network, true)
    });
}
