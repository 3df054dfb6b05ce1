//! `kvorum demo`: it starts a killed node again, and leaves nothing behind.

use kvorum_tests::conversation::converse;
use kvorum_tests::node::{PATIENCE, binary, complaint, kvorum, three_addresses};
use kvorum_tests::programs::{root, run};
use kvorum_tests::resp::Client;
use kvorum_tests::say;
use kvorum_tests::wait::{until, until_true};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use tempfile::{NamedTempFile, TempDir};

struct Demo {
    child: Child,
    log: NamedTempFile,
    temporary: TempDir,
}

impl Demo {
    fn start(first: SocketAddr, flags: &[&str]) -> Demo {
        let (log, temporary, mut command) =
            (NamedTempFile::new().unwrap(), TempDir::new().unwrap(), Command::new(binary()));
        command.args(["demo", "--port", &first.port().to_string(), "--restart-after", "1"]).args(flags);
        // A node of the demo must not take the settings of a real one.
        command
            .env("TMPDIR", temporary.path())
            .env("KVORUM_PASSWORD_FILE", "missing")
            .stdout(log.reopen().unwrap());
        let demo = Demo { child: command.spawn().unwrap(), log, temporary };
        demo.word_after("Ctrl-C ");
        demo
    }

    fn word_after(&self, text: &str) -> String {
        let word = || {
            let said = std::fs::read_to_string(&self.log).unwrap();
            said.split_once(text)
                .and_then(|(_, rest)| Some(rest.split_once([' ', '\n'])?.0.to_owned()))
                .ok_or(said.clone())
        };
        until(3 * PATIENCE, text, word).0
    }

    fn end(&mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
        self.child.wait().unwrap().code()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

/// A demo on free ports that prints JSON.
struct JsonDemo {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl JsonDemo {
    fn start(input: Stdio, flags: &[&str]) -> JsonDemo {
        let mut command = Command::new(binary());
        command.args(["demo", "--port", "0", "--json"]).args(flags).stdin(input).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        JsonDemo { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child }
    }

    fn next(&mut self) -> Value {
        serde_json::from_str(&self.lines.next().unwrap().unwrap()).unwrap()
    }

    fn order(&mut self, line: &str) -> Value {
        writeln!(self.child.stdin.as_ref().unwrap(), "{line}").unwrap();
        self.next()
    }
}

impl Drop for JsonDemo {
    fn drop(&mut self) {
        if self.child.try_wait().unwrap().is_none() {
            signal(&self.child.id().to_string(), Signal::TERM);
        }
        self.child.wait().unwrap();
    }
}

fn address_of(node: &Value) -> SocketAddr {
    node["url"].as_str().unwrap().strip_prefix("redis://").unwrap().parse().unwrap()
}

fn signal(process: &str, signal: Signal) {
    kill_process(Pid::from_raw(process.parse().unwrap()).unwrap(), signal).unwrap();
}

fn wait_for_value(address: SocketAddr, value: &str) {
    until_true(PATIENCE, "the node has the value", || {
        let reply =
            Client::connect(address, PATIENCE).ok().and_then(|mut client| client.ask(&["GET", "k"]).ok());
        reply.and_then(|reply| reply.text()).is_some_and(|text| text == value)
    });
}

#[test]
fn a_killed_node_comes_back_and_ctrl_c_leaves_nothing() {
    let addresses = three_addresses();
    let mut demo = Demo::start(addresses[0], &["--mode", "redis"]);
    converse(&mut Client::connect(addresses[0], PATIENCE).unwrap(), "INCR k => 1");
    signal(&demo.word_after("kill -9 "), Signal::KILL);
    let again = demo.word_after("node n3 is back, as process ");
    wait_for_value(addresses[2], "1");
    signal(&again, Signal::STOP);
    assert_eq!(demo.end(Signal::INT), Some(0));
    assert!(addresses.iter().all(|address| TcpStream::connect(address).is_err()));
    assert_eq!(demo.temporary.path().read_dir().unwrap().count(), 0);
}

#[test]
fn the_others_go_on_while_the_port_of_a_killed_node_is_taken() {
    let addresses = three_addresses();
    let mut demo = Demo::start(addresses[0], &["--mode", "redis"]);
    converse(&mut Client::connect(addresses[0], PATIENCE).unwrap(), "INCR k => 1");
    // While the demo is paused, it cannot start the node before the port is taken.
    signal(&demo.child.id().to_string(), Signal::STOP);
    signal(&demo.word_after("kill -9 "), Signal::KILL);
    let take = || TcpListener::bind(addresses[2]).map_err(|error| error.to_string());
    let taken = until(PATIENCE, "the port is free", take).0;
    signal(&demo.child.id().to_string(), Signal::CONT);
    assert_eq!(demo.word_after("node n3 stays down: port "), addresses[2].port().to_string());
    wait_for_value(addresses[1], "1");
    drop(taken);
    wait_for_value(addresses[2], "1");
    assert_eq!(demo.end(Signal::INT), Some(0));
}

#[test]
fn a_cluster_on_other_ports_serves_as_soon_as_it_is_called_ready() {
    let folder = TempDir::new().unwrap();
    let flags = ["--mode", "redis", "--data", folder.path().to_str().unwrap()];
    for count in 1..=2 {
        let addresses = three_addresses();
        let mut demo = Demo::start(addresses[0], &flags);
        converse(&mut Client::connect(addresses[1], PATIENCE).unwrap(), &format!("INCR k => {count}"));
        assert_eq!(demo.end(Signal::TERM), Some(0));
    }
}

#[test]
fn the_strong_demo_serves_a_cluster_client_at_the_port_that_it_names() {
    let (addresses, folder) = (three_addresses(), TempDir::new().unwrap());
    let data = ["--data", folder.path().to_str().unwrap()];
    let mut demo = Demo::start(addresses[0], &[&data[..], &["--mode", "strong"]].concat());
    let port = demo.word_after("redis-cli -c -p ");
    for key in ["a", "b", "c", "d"] {
        assert_eq!(run("redis-cli", &["-c", "-p", &port, "incr", key]).trim(), "1");
    }
    assert_eq!(demo.end(Signal::TERM), Some(0));
    let output = kvorum(&[&["demo", "--port", &addresses[0].port().to_string()], &data[..]].concat());
    assert!(complaint(&output).contains("a cluster of --mode strong"), "{output:?}");
}

#[test]
fn the_server_from_npm_runs_the_demo_and_bullmq_works_through_a_kill() {
    let (folder, port) = (TempDir::new().unwrap(), three_addresses()[0].port().to_string());
    let packed = folder.path().to_str().unwrap();
    run(root().join("deploy/pack-npm.sh"), &[binary().to_str().unwrap(), "LICENSE-MIT", packed]);
    say(run("node", &["tests/clients/queues/packed_demo.mjs", packed, &port]));
}

#[test]
fn no_node_outlives_a_killed_demo_and_a_named_folder_keeps_its_data() {
    let (addresses, folder) = (three_addresses(), TempDir::new().unwrap());
    let (flags, port) = (["--data", folder.path().to_str().unwrap()], addresses[0].port().to_string());
    let mut demo = Demo::start(addresses[0], &flags);
    converse(&mut Client::connect(addresses[1], PATIENCE).unwrap(), "SET k kept => OK");
    assert_eq!(demo.end(Signal::KILL), None);
    let is_running = |process: std::fs::DirEntry| {
        String::from_utf8_lossy(&std::fs::read(process.path().join("cmdline")).unwrap_or_default())
            .contains(flags[1])
    };
    until_true(PATIENCE, "all nodes have ended", || {
        !std::fs::read_dir("/proc").unwrap().flatten().any(is_running)
    });

    let refuses = |more: &[&str], why: &str| {
        let output = kvorum(&[&["demo", "--port", &port], &flags[..], more].concat());
        assert!(output.status.code() == Some(1) && complaint(&output).contains(why), "{output:?}");
    };
    refuses(&["--nodes", "2"], "has a larger cluster");
    refuses(&["--mode", "redis"], "a cluster of --mode available");
    let taken = TcpListener::bind(addresses[1]).unwrap();
    refuses(&[], "choose others with --port");
    drop(taken);
    let mut demo = Demo::start(addresses[0], &flags);
    wait_for_value(addresses[2], "kept");
    assert_eq!(demo.end(Signal::TERM), Some(0));
}

#[test]
fn two_demos_on_free_ports_each_have_a_cluster_of_their_own() {
    let start = || Demo::start(([127, 0, 0, 1], 0).into(), &["--mode", "redis", "--nodes", "1"]);
    for mut demo in [std::thread::spawn(start), std::thread::spawn(start)].map(|it| it.join().unwrap()) {
        let address = demo.word_after("redis://").parse().unwrap();
        converse(&mut Client::connect(address, PATIENCE).unwrap(), "INCR k => 1");
        assert_eq!(demo.end(Signal::TERM), Some(0));
    }
}

#[test]
fn a_demo_without_input_goes_on_and_prints_only_json() {
    let mut demo = JsonDemo::start(Stdio::null(), &["--nodes", "1", "--restart-after", "1"]);
    let ready = demo.next();
    let node = &ready["nodes"][0];
    assert_eq!((&ready["event"], &ready["pid"]), (&json!("ready"), &json!(demo.child.id())));
    converse(&mut Client::connect(address_of(node), PATIENCE).unwrap(), "SET k kept => OK");
    signal(&node["pid"].to_string(), Signal::KILL);
    assert_eq!(demo.next(), json!({ "event": "down", "node": "n1", "reason": "node n1 has ended" }));
    let started = demo.next();
    assert!(started["event"] == "started" && started["pid"].is_u64() && started["pid"] != node["pid"]);
    wait_for_value(address_of(node), "kept");
    signal(&ready["pid"].to_string(), Signal::TERM);
    assert!(demo.lines.next().is_none());
    assert!(demo.child.wait().unwrap().success());
}

#[test]
fn a_named_folder_keeps_its_data_on_other_free_ports() {
    let folder = TempDir::new().unwrap();
    for count in 1..=2 {
        let flags = ["--mode", "redis", "--data", folder.path().to_str().unwrap()];
        let mut demo = JsonDemo::start(Stdio::null(), &flags);
        let address = address_of(&demo.next()["nodes"][1]);
        converse(&mut Client::connect(address, PATIENCE).unwrap(), &format!("INCR k => {count}"));
    }
}

#[test]
fn each_order_gets_an_answer_and_a_killed_node_keeps_its_ports() {
    let mut demo = JsonDemo::start(Stdio::piped(), &["--control", "--nodes", "1", "--mode", "strong"]);
    let node = demo.next()["nodes"][0].take();
    assert_eq!(demo.order("kill n1"), json!({ "event": "done", "order": "kill n1", "pid": null }));
    // No client has connected to this port, so only the demo can be what keeps a socket from binding to it.
    let port = u16::try_from(node["cluster_port"].as_u64().unwrap() + 1).unwrap();
    let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    assert_eq!(rustix::net::bind(&socket, &SocketAddr::from(([127, 0, 0, 1], port))), Err(Errno::ADDRINUSE));
    for (order, why) in [("kill n2", "no node `n2`"), ("stop n1", "an order is"), ("resume n1", "is down")] {
        let answer = demo.order(order);
        assert!(answer["event"] == "failed" && answer["reason"].as_str().unwrap().contains(why), "{answer}");
    }
    assert!(demo.order("restart n1")["pid"].is_u64());

    demo.order("kill n1");
    let folder = Path::new(node["log"].as_str().unwrap()).with_extension("");
    std::fs::write(folder.join("node"), "damaged").unwrap();
    let answer = demo.order("restart n1");
    assert!(answer["reason"].as_str().unwrap().contains("n1 has ended by itself: "), "{answer}");
    // Waiting closes its input.
    assert!(demo.child.wait().unwrap().success());
    assert!(!folder.exists());
}
