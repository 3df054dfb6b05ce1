//! Stock clients of Redis Cluster, which are given only the address of one node.
//!
//! `tests/tools/need.sh node php queues valkey-9` gets them.

use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::cluster_port::{STRONG_MODE, add_cluster_port, cluster_address};
use kvorum_tests::conversation::{converse, pipeline};
use kvorum_tests::node::{PATIENCE, binary, complaint, free_address, kvorum};
use kvorum_tests::programs::{optional_program, root, run};
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::{until, until_true};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Instant;

const LIBRARIES: [&str; 7] =
    ["redis-py", "valkey-py", "glide", "ioredis", "node-redis", "phpredis", "predis"];
/// After each change every client has to write so often. A quarter of its keys belongs to each of four nodes.
const WRITE_COUNT: usize = 100;

/// The command that runs a library's program. With an authority, it uses TLS and a host name.
fn program(library: &str, mode: &str, port: u16, ca: Option<&str>) -> Command {
    let (interpreter, extension) = match library {
        "redis-py" | "valkey-py" | "glide" => (root().join(".tools/queues/bin/python"), "py"),
        "phpredis" | "predis" => ("php".into(), "php"),
        _ => ("node".into(), "mjs"),
    };
    let mut command = Command::new(interpreter);
    command.arg(root().join(format!("tests/clients/queues/through_cluster.{extension}")));
    command.args([library, mode, if ca.is_some() { "localhost" } else { "127.0.0.1" }, &port.to_string()]);
    command.args(ca).stdin(Stdio::null());
    command
}

/// Nodes with ports for cluster clients. The test itself asks them at `--listen-plain`, if they have TLS.
struct Ring {
    cluster: Cluster,
    /// The folder of their certificates.
    certs: Option<String>,
    /// For each node: a port without TLS.
    plain: Vec<SocketAddr>,
}

impl Ring {
    fn start(has_tls: bool) -> Ring {
        let cluster = Cluster::empty();
        let certs = has_tls.then(|| cluster.root().join("certs").display().to_string());
        if let Some(certs) = &certs {
            run(binary(), &["cert", "ca", "--certs", certs]);
            run(binary(), &["cert", "node", "localhost", "--certs", certs]);
        }
        let mut ring = Ring { cluster, certs, plain: Vec::new() };
        (0..3).for_each(|_| ring.add_node());
        ring.wait_whole(3);
        ring
    }

    fn add_node(&mut self) {
        let node = self.cluster.add(&STRONG_MODE);
        add_cluster_port(node);
        self.plain.push(if self.certs.is_some() { free_address() } else { node.listen });
        if let Some(certs) = &self.certs {
            let plain = self.plain[self.plain.len() - 1].to_string();
            let flags = ["--certs", certs, "--advertise", "localhost", "--listen-plain", &plain];
            node.flags.extend(flags.map(String::from));
        }
        match self.plain.len() - 1 {
            0 => self.cluster[0].spawn(&["--bootstrap"]),
            index => self.cluster.spawn(index),
        }
    }

    fn ca(&self) -> Option<String> {
        self.certs.as_ref().map(|certs| format!("{certs}/ca.crt"))
    }

    fn first_port(&self) -> u16 {
        cluster_address(&self.cluster[0]).unwrap().port()
    }

    fn client(&self, index: usize) -> Client {
        let connect = || Client::connect(self.plain[index], PATIENCE).map_err(|error| error.to_string());
        until(PATIENCE, "the node listens", connect).0
    }

    /// Runs `kvorum` against a node, and returns what it printed.
    fn tool(&self, index: usize, words: &[&str]) -> Result<Vec<u8>, String> {
        let admin = format!("localhost:{}", self.cluster[index].admin.port());
        let certs: Vec<&str> = self.certs.iter().flat_map(|certs| ["--certs", certs]).collect();
        let output = kvorum(&[words, &["--admin", &admin], &certs].concat());
        if output.status.success() { Ok(output.stdout) } else { Err(complaint(&output)) }
    }

    /// Waits until the first `count` nodes are all members, and ready.
    fn wait_whole(&self, count: usize) {
        for index in 0..count {
            until(PATIENCE, "the node sees the whole cluster", || {
                self.tool(index, &["health"])?;
                let status: Status =
                    serde_json::from_slice(&self.tool(index, &["status", "--json"])?).unwrap();
                let up_count = status.nodes.iter().filter(|node| node.state == "up").count();
                let is_whole = (up_count, status.nodes.len(), status.moving) == (count, count, 0);
                is_whole.then_some(()).ok_or_else(|| format!("{:?}, {} moving", status.nodes, status.moving))
            });
        }
    }
}

/// A library that writes one key after the other.
struct Writer {
    library: &'static str,
    child: Child,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Writer {
    fn start(library: &'static str, ring: &Ring) -> Writer {
        let mut command = program(library, "write", ring.first_port(), ring.ca().as_deref());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (output, lines) = (BufReader::new(child.stdout.take().unwrap()), Arc::<Mutex<Vec<_>>>::default());
        let noted = lines.clone();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).for_each(|line| noted.lock().unwrap().push(line))
        });
        Writer { library, child, lines }
    }

    /// The rest of each line that begins with that word.
    fn said(&self, word: &str) -> Vec<String> {
        let lines = self.lines.lock().unwrap();
        lines.iter().filter_map(|line| Some(line.strip_prefix(word)?.trim().to_owned())).collect()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Waits until each has written on, and returns the errors that they have had since their start.
fn wait_writes(writers: &mut [Writer], situation: &str) -> Vec<String> {
    let before: Vec<usize> = writers.iter().map(|writer| writer.said("done").len()).collect();
    for (writer, before) in writers.iter_mut().zip(before) {
        until(PATIENCE, &format!("{} writes {situation}", writer.library), || {
            assert_eq!(writer.child.try_wait().unwrap(), None, "{} has ended {situation}", writer.library);
            let has_written = writer.said("done").len() >= before + WRITE_COUNT;
            has_written.then_some(()).ok_or_else(|| format!("{:?}", writer.said("error").last()))
        });
    }
    let errors_of =
        |it: &Writer| it.said("error").iter().map(|why| format!("{}: {why}", it.library)).collect();
    writers.iter().flat_map::<Vec<_>, _>(errors_of).collect()
}

/// Each library of `missing` has to use a node before it has written [`WRITE_COUNT`] further keys.
fn expect_use_of(
    index: usize,
    ring: &Ring,
    writers: &mut [Writer],
    mut missing: Vec<&'static str>,
) -> Vec<String> {
    let (mut monitor, began) = (ring.client(index), Instant::now());
    converse(&mut monitor, "MONITOR => OK");
    let watcher = std::thread::spawn(move || {
        while !missing.is_empty() {
            let line = monitor.receive().unwrap().text().unwrap();
            missing.retain(|library| !line.contains(&format!("\"{library}:")));
            assert!(!line.contains("too late"), "{missing:?} do not use the node");
        }
        began.elapsed()
    });
    let errors = wait_writes(writers, "with that node");
    converse(&mut ring.client(index), "ECHO too~late => too late");
    say(format!("all use n{} {:.1?} after it is ready", index + 1, watcher.join().unwrap()));
    errors
}

fn write_through_changes(has_tls: bool) {
    let mut ring = Ring::start(has_tls);
    let writers = &mut LIBRARIES.map(|library| Writer::start(library, &ring));
    wait_writes(writers, "at first");

    ring.add_node();
    ring.wait_whole(4);
    assert_eq!(expect_use_of(3, &ring, writers, LIBRARIES.into()), [""; 0], "a join causes no error");
    // Some clients still have slots of this node in their maps when it ends.
    ring.tool(0, &["node", "drain", "n3", "--yes"]).unwrap();
    until_true(PATIENCE, "the drained node ends", || ring.cluster[2].exit_status().is_some());
    ring.cluster.nodes.remove(2);
    ring.plain.remove(2);
    assert_eq!(wait_writes(writers, "after a drain"), [""; 0], "a drain causes no error");

    ring.cluster[1].terminate();
    wait_writes(writers, "while a node is stopped");
    ring.cluster.spawn(1);
    ring.wait_whole(3);
    // phpredis never returns to a node that has once refused its connections. The others serve it instead.
    let returning = LIBRARIES.into_iter().filter(|library| *library != "phpredis").collect();
    let restart_count = expect_use_of(1, &ring, writers, returning).len();
    ring.cluster[0].kill();
    let kill_count = wait_writes(writers, "without their first node").len() - restart_count;
    say(format!("{restart_count} errors in a restart, {kill_count} after a kill"));

    for writer in writers {
        let reads: Vec<String> = writer.said("done").iter().map(|key| format!("GET {key}")).collect();
        let replies = pipeline(&mut ring.client(2), &reads);
        let lost = reads.iter().zip(replies).find(|(_, reply)| *reply != Reply::bulk("v"));
        assert_eq!(lost, None);
    }
}

/// It races the timeouts of the clients. Glide's is 250 ms.
#[test]
fn clients_write_through_a_join_a_drain_a_restart_and_a_kill_on_a_quiet_machine() {
    write_through_changes(false);
}

/// It races the same timeouts.
#[test]
fn clients_do_so_with_tls_and_host_names_on_a_quiet_machine() {
    write_through_changes(true);
}

/// It races Glide's timeout of 250 ms.
#[test]
fn programs_give_the_answers_of_a_valkey_cluster_on_a_quiet_machine() {
    let Some(server) = optional_program("valkey-9", "valkey-server") else { return };
    let (valkey, rings) = (Redis::cluster(&server, 3, &[]), [false, true].map(Ring::start));
    let answers = |library: &str, port: u16, ca: Option<&str>| {
        let output = program(library, "answer", port, ca).output().unwrap();
        assert!(output.status.success(), "{library} at {port}, {ca:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    for library in LIBRARIES.into_iter().chain(["bullmq", "socket.io"]) {
        let wanted = answers(library, valkey[0].address.port(), None);
        assert!(wanted.contains(": 300 keys, 300 different") || wanted.contains("sockets: 2"), "{wanted}");
        for ring in &rings {
            assert_eq!(answers(library, ring.first_port(), ring.ca().as_deref()), wanted, "{library}");
        }
    }

    let check = |port: u16, ca: Option<&str>| {
        let (address, tls) = (format!("localhost:{port}"), ca.map(|ca| ["--tls", "--cacert", ca]));
        let args: Vec<&str> = tls.into_iter().flatten().chain(["--cluster", "check", &address]).collect();
        let said = run(server.replace("valkey-server", "valkey-cli"), &args);
        said.lines().filter_map(|line| Some(line.split_once("[OK] ")?.1.to_owned())).collect::<Vec<_>>()
    };
    let wanted = check(valkey[0].address.port(), None);
    assert_eq!(wanted.len(), 3, "{wanted:?}");
    rings.iter().for_each(|ring| assert_eq!(check(ring.first_port(), ring.ca().as_deref()), wanted));
}
