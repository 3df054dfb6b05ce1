//! Signals to a node, also through the launcher of the npm package `kvorum-server`, and through `npx`.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE, binary, three_addresses};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::programs::{root, run};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// A project in which the package is installed, with the binary under test, and a command that runs in it.
struct Project {
    folder: TempDir,
    child: Child,
}

impl Project {
    /// Runs the command in a process group of its own, as a terminal does.
    fn start(program: &str, args: &[&str]) -> Project {
        let folder = TempDir::new().unwrap();
        let modules = folder.path().join("node_modules");
        let platform = run("node", &["--print", "`kvorum-server-${process.platform}-${process.arch}`"]);
        let (launcher, platform) = (modules.join("kvorum-server"), platform.trim());
        for made in [&launcher, &modules.join(platform), &modules.join(".bin"), &folder.path().join("tmp")] {
            fs::create_dir_all(made).unwrap();
        }
        for file in ["launch.js", "binary.js"] {
            fs::copy(root().join("native-server/npm").join(file), launcher.join(file)).unwrap();
        }
        run("chmod", &["+x", launcher.join("launch.js").to_str().unwrap()]);
        let package = serde_json::json!({ "type": "module", "optionalDependencies": { platform: "*" } });
        fs::write(launcher.join("package.json"), package.to_string()).unwrap();
        fs::write(folder.path().join("package.json"), "{}").unwrap();
        symlink(binary(), modules.join(platform).join("kvorum")).unwrap();
        symlink(launcher.join("launch.js"), modules.join(".bin/kvorum-server")).unwrap();

        let log = fs::File::create(folder.path().join("log")).unwrap();
        let mut command = Command::new(program);
        command.args(args).current_dir(&folder).env("TMPDIR", folder.path().join("tmp")).process_group(0);
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        Project { child: command.spawn().unwrap(), folder }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        if test_kill_process_group(self.pid()).is_ok() {
            let _ = kill_process_group(self.pid(), Signal::KILL);
        }
        self.child.wait().unwrap();
    }
}

/// Sends a script that keeps the node busy for many seconds, and returns once the node has read it.
fn keep_busy(node: &Node) -> Client {
    let mut client = node.client();
    client.send_raw(b"EVAL \"while true do end\" 1 k\r\n").unwrap();
    until_true(PATIENCE, "the script is under way", || {
        node.client().ask(&["CLIENT", "LIST"]).unwrap().text().unwrap().contains("cmd=eval")
    });
    client
}

#[test]
fn a_signal_that_comes_again_at_once_counts_once_on_a_quiet_machine() {
    let mut cluster = Cluster::lone(&["--mode", "redis"]);
    let _client = keep_busy(&cluster[0]);
    cluster[0].signal(Signal::INT);
    wait_logged(&cluster[0], "finishing what is in flight");
    cluster[0].signal(Signal::INT);
    // Another signal is no repeat. Its line shows that the one before it has been handled.
    cluster[0].terminate();
    let log = cluster[0].log();
    assert!(
        log.contains("signal 15: leaving at once") && !log.contains("signal 2: leaving at once"),
        "{log}"
    );
}

#[test]
fn a_later_ctrl_c_ends_the_node_at_once_on_a_quiet_machine() {
    let cluster = Cluster::lone(&["--mode", "redis"]);
    let _client = keep_busy(&cluster[0]);
    until_true(PATIENCE, "it leaves at once", || {
        cluster[0].signal(Signal::INT);
        cluster[0].log().contains("leaving at once")
    });
}

#[test]
fn one_ctrl_c_through_the_launcher_lets_a_request_finish_on_a_quiet_machine() {
    let folder = TempDir::new().unwrap();
    let node = Node::new(folder.path(), "n1", &["--bootstrap", "--partitions", "64", "--mode", "redis"]);
    let flags = node.args(&["--transaction-time", "400"]);
    let words = ["node_modules/.bin/kvorum-server"].into_iter().chain(flags.iter().map(String::as_str));
    let project = Project::start("node", &words.collect::<Vec<_>>());
    until_true(PATIENCE, "it serves", || {
        let reply =
            Client::connect(node.listen, PATIENCE).ok().and_then(|mut it| it.ask(&["SET", "k", "1"]).ok());
        reply == Some(Reply::ok())
    });
    let mut client = keep_busy(&node);
    // The launcher passes the signal on only after the node has handled its own, so the system cannot merge the two.
    kill_process(project.pid(), Signal::STOP).unwrap();
    until_true(PATIENCE, "the launcher stands still", || {
        fs::read_to_string(format!("/proc/{}/status", project.child.id())).unwrap().contains("T (stopped)")
    });
    kill_process_group(project.pid(), Signal::INT).unwrap();
    until_true(PATIENCE, "it stops in order", || project.log().contains("finishing what is in flight"));
    kill_process(project.pid(), Signal::CONT).unwrap();
    let reply = client.receive().unwrap();
    assert!(reply.error().contains("more than 400 ms of CPU time"), "{reply:?}");
    until_true(PATIENCE, "it stops", || project.log().contains("stopped"));
    assert!(!project.log().contains("leaving at once"), "{}", project.log());
}

#[test]
fn a_sigterm_to_npx_ends_the_demo() {
    let address = three_addresses()[0];
    let port = address.port().to_string();
    let project =
        Project::start("npx", &["--offline", "kvorum-server", "demo", "--nodes", "1", "--port", &port]);
    until_true(PATIENCE, "the demo is ready", || project.log().contains("Ctrl-C ends"));
    kill_process(project.pid(), Signal::TERM).unwrap();
    until_true(PATIENCE, "its node and its data are gone", || {
        let mut left = project.folder.path().join("tmp").read_dir().unwrap();
        TcpStream::connect(address).is_err()
            && !left.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("kvorum-demo-"))
    });
}

#[test]
fn a_node_outlives_a_shell_that_has_put_it_in_the_background() {
    let folder = TempDir::new().unwrap();
    let node = Node::new(folder.path(), "n1", &["--bootstrap", "--partitions", "64", "--mode", "redis"]);
    // The shell ends only after the launcher has noted its parent.
    let line = format!(
        "kvorum-server {} & until grep -q 'clients on' log; do sleep 0.1; done",
        node.args(&[]).join(" ")
    );
    let mut project = Project::start("npx", &["--offline", "--call", &line]);
    assert!(project.child.wait().unwrap().success(), "{}", project.log());
    until_true(PATIENCE, "it serves through several looks of the launcher", || {
        node.client().ask(&["BLPOP", "jobs", "0.5"]).unwrap() == Reply::Null
    });
    assert!(!project.log().contains("signal"), "{}", project.log());
}
