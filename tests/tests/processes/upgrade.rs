//! Nodes of other versions at the peer port: those of the released commits are refused in words by a new
//! cluster, and one of the next protocol is taken. Sockets of the test play them.

use kvorum_core::message::{ControlMessage, Hello, PeerMessage, Protocols, split_frame};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint, free_address, kvorum};
use kvorum_tests::peer::{frame, released_hello, say_to};
use kvorum_tests::problems::{wait_logged, wait_problem};
use kvorum_tests::wait::until_true;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

#[test]
fn the_hello_of_each_released_commit_is_refused_in_words() {
    let cluster = Cluster::start(1, &["--partitions", "64"]);
    for (name, newest, spoken) in [
        ("4253a3f", None, "1"),
        ("8a31f71", Some(3), "1 to 3"),
        ("d03cecc8", Some(4), "1 to 4"),
        ("44d1c2f9", Some(5), "5"),
        ("fc82cd02", Some(6), "5 to 6"),
        ("746d68cd", Some(7), "6 to 7"),
    ] {
        let mut answer = Vec::new();
        say_to(&cluster[0], &released_hello(name, 9, newest)).read_to_end(&mut answer).unwrap();
        // Only a hello, from which the older node makes its own refusal. Each of them reads the first number.
        let (hello, used) = split_frame(&answer).unwrap().unwrap();
        assert_eq!((&hello.payload[..6], used), (&b"KVOR\x08\x00"[..], answer.len()));
        let words = format!(
            "'{name}' runs an older kvorum, which cannot work with this one (peer protocol {spoken}, here 8)"
        );
        until_true(PATIENCE, &words, || cluster[0].log().contains(&words));
    }
}

/// Answers at the peer port of a stopped member as commit fc82cd02 would on its folder, until it is dropped.
struct OlderMember(Arc<AtomicBool>, Option<std::thread::JoinHandle<()>>);

impl OlderMember {
    fn in_place_of(node: &mut Node) -> OlderMember {
        node.terminate();
        let text = std::fs::read_to_string(node.data.join("node")).unwrap();
        let store = text.lines().find_map(|line| line.strip_prefix("store ")).unwrap();
        let hello = released_hello(&node.name, u64::from_str_radix(store, 16).unwrap(), Some(6));
        let (listener, is_over) = (TcpListener::bind(node.peer).unwrap(), Arc::new(AtomicBool::new(false)));
        listener.set_nonblocking(true).unwrap();
        let flag = is_over.clone();
        let thread = std::thread::spawn(move || {
            let mut open = Vec::new();
            while !flag.load(Relaxed) {
                match listener.accept() {
                    Ok((mut stream, _)) => open.extend(stream.write_all(&hello).map(|()| stream)),
                    Err(_) => std::thread::sleep(Duration::from_millis(10)),
                }
            }
        });
        OlderMember(is_over, Some(thread))
    }
}

impl Drop for OlderMember {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
        self.1.take().map(std::thread::JoinHandle::join);
    }
}

#[test]
fn an_older_member_is_named_and_keeps_its_place_and_its_data() {
    let mut cluster = Cluster::start(4, &["--partitions", "64", "--away-max", "4s"]);
    let older = OlderMember::in_place_of(&mut cluster[3]);
    wait_problem(&cluster[0], "older-member", "finish the upgrade");
    let said = complaint(&kvorum(&["node", "remove", "n4", "--yes", "--admin", &cluster[0].url()]));
    assert!(said.contains("n4 runs an older kvorum"), "{said}");
    until_true(PATIENCE, "n4 is down", || cluster.status().is_ok_and(|it| it.state_of("n4") == "down"));
    // Nothing shows that --away-max has passed without effect.
    std::thread::sleep(Duration::from_secs(7));
    assert!(cluster.status().unwrap().nodes.iter().all(|node| !node.refilling));

    drop(older);
    cluster.spawn(3);
    cluster.wait_whole();
    until_true(PATIENCE, "the problem is gone", || {
        !http::get(cluster[0].admin, "/status").unwrap().text().contains("older-member")
    });
}

#[test]
fn a_node_that_must_be_refilled_is_ready_while_older_members_wait_for_their_turn() {
    let mut cluster = Cluster::start(4, &["--partitions", "64", "--away-max", "1s"]);
    cluster[3].kill();
    until_true(PATIENCE, "n4 is away", || {
        cluster.status().is_ok_and(|status| status.nodes.iter().any(|node| node.refilling))
    });
    let older = [0, 1].map(|index| OlderMember::in_place_of(&mut cluster[index]));
    cluster[3].spawn(&[]);
    wait_logged(&cluster[3], "refill");
    cluster[3].wait_ready();
    drop(older);
    (0..2).for_each(|index| cluster[index].spawn(&[]));
    cluster.wait_whole();
}

#[test]
fn a_node_of_the_next_protocol_is_taken_and_what_only_it_knows_is_passed_over() {
    let cluster = Cluster::start(1, &["--partitions", "64"]);
    let (protocols, mut hello) = (Protocols { oldest: 8, newest: 9 }, Vec::new());
    Hello { protocols, lineage: 0, member: None, name: "next".into(), store: 9 }.encode(&mut hello);
    hello.extend_from_slice(b"more");
    let (own, mut question) = (TcpListener::bind(free_address()).unwrap(), Vec::new());
    let reply_to = own.local_addr().unwrap().to_string();
    PeerMessage::Control(ControlMessage::Who { nonce: 1, reply_to, wants_zone: false }).encode(&mut question);
    let (note, control, data) = ([59], [0, 255], [1, 0, 0, 255]);
    let frames = [&hello[..], &note, &control, &data, &question].map(frame);
    let _open = say_to(&cluster[0], &frames.concat());
    own.set_nonblocking(true).unwrap();
    until_true(PATIENCE, "it connects to answer the last message", || own.accept().is_ok());
}

#[test]
fn a_new_cluster_shows_its_format_and_protocol() {
    let cluster = Cluster::lone(&[]);
    let printed = String::from_utf8(kvorum(&["status", "--admin", &cluster[0].url()]).stdout).unwrap();
    assert!(printed.lines().any(|line| line == "format 6, protocol 8"), "{printed}");
}
