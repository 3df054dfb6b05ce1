//! A changed setting holds once it is acknowledged, also at a node that lags or returns.

use kvorum_tests::caches::{present, write};
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{ask, ask_until_done, play};
use kvorum_tests::disks::SlowSyncs;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::ops::Range;

/// Each of three nodes proposes for some of them.
const DATABASES: Range<usize> = 0..9;
const LIMITS: [&str; 4] = ["--max-bytes", "64K", "--ttl-max", "1h"];
const NO_LIMITS: [&str; 4] = ["--max-bytes", "0", "--ttl-max", "never"];
/// Their values take twice the size.
const KEYS: Range<usize> = 0..64;

/// Three nodes, and the disk of the last.
fn start(flags: &[&str]) -> (Cluster, SlowSyncs) {
    let cluster = Cluster::empty();
    let disk = SlowSyncs::build(cluster.root());
    let cluster = cluster.start_with(3, flags, |node| {
        if node.name == "n3" {
            node.variables.extend(disk.variables());
        }
    });
    (cluster, disk)
}

/// Alters all databases at once.
fn alter(node: &Node, flags: &[&str]) {
    let url = &node.url();
    std::thread::scope(|scope| {
        for number in DATABASES.map(|number| number.to_string()) {
            scope.spawn(move || done(&[&["keyspace", "alter", &number, "--admin", url], flags].concat()));
        }
    });
}

/// A client of each database, which has written to it.
fn writers(node: &Node) -> Vec<Client> {
    let writer = |number| {
        let mut client = node.client();
        play(&mut client, &format!("SELECT {number}"));
        ask_until_done(&mut client, &[b"INCR", b"visits"]);
        client
    };
    DATABASES.map(writer).collect()
}

fn fill(clients: &mut [Client]) {
    clients.iter_mut().for_each(|client| assert_eq!(write(client, KEYS, &[1; 2_000], &[]), [""; 0]));
}

fn assert_all_kept(node: &Node) {
    for mut client in writers(node) {
        assert_eq!(present(&mut client, KEYS), KEYS.len() as i64);
        KEYS.for_each(|key| assert_eq!(ask(&mut client, &format!("TTL k{key}")), Reply::Integer(-1)));
    }
}

fn post(node: &Node, query: &str) -> String {
    http::request(node.admin, "POST", &format!("/keyspace?{query}"), &[], &[]).unwrap().text()
}

fn is_acknowledged(answer: &str) -> bool {
    answer.contains(r#""is_under_way":true"#)
}

#[test]
fn a_node_that_returns_does_not_evict_by_a_removed_limit() {
    let (mut cluster, disk) = start(&REDIS_MODE);
    alter(&cluster[0], &LIMITS);
    writers(&cluster[0]);
    cluster[2].kill();
    alter(&cluster[0], &NO_LIMITS);
    fill(&mut writers(&cluster[0]));
    disk.switch_on();
    cluster.spawn(2);
    until_true(PATIENCE, "the node listens", || std::net::TcpStream::connect(cluster[2].listen).is_ok());
    std::thread::scope(|scope| {
        for (number, mut client) in DATABASES.map(|number| (number.to_string(), cluster[2].client())) {
            scope.spawn(move || {
                ask_until_done(&mut client, &[b"SELECT", number.as_bytes()]);
                (0..10).for_each(|_| drop(ask_until_done(&mut client, &[b"INCR", b"visits"])));
            });
        }
    });
    disk.switch_off();
    cluster.wait_whole();
    assert_all_kept(&cluster[0]);
}

#[test]
fn a_node_that_lags_neither_evicts_nor_leaves_out_events() {
    let (cluster, disk) = start(&REDIS_MODE);
    // Its steps then need no sync, but its topology does.
    alter(&cluster[0], &[&LIMITS[..], &["--durability", "memory"]].concat());
    writers(&cluster[0]);
    let mut deaf = cluster[2].client();
    play(&mut deaf, "SUBSCRIBE __keyevent@0__:del");
    disk.hang();
    alter(&cluster[0], &NO_LIMITS);
    let mut subscriber = cluster[1].client();
    play(&mut subscriber, "CONFIG SET notify-keyspace-events E$");
    let mut clients = writers(&cluster[0]);
    play(&mut subscriber, "PSUBSCRIBE __keyevent@*__:set");
    fill(&mut clients);
    assert_all_kept(&cluster[0]);
    for _ in 0..DATABASES.len() * KEYS.len() {
        assert_eq!(subscriber.receive().unwrap().items()[0], Reply::bulk("pmessage"));
    }
    until_true(PATIENCE, "the lagging node disconnects its subscriber", || deaf.ask(&["PING"]).is_err());
    disk.switch_off();
    assert_all_kept(&cluster[2]);
}

#[test]
fn a_request_at_a_node_that_lags_brings_no_old_limit_back() {
    let (cluster, disk) = start(&REDIS_MODE);
    let set = |node, query| until_true(PATIENCE, query, || is_acknowledged(&post(node, query)));
    set(&cluster[2], "number=1&bytes_max=65536");
    disk.hang();
    set(&cluster[0], "number=1&bytes_max=0");
    until_true(PATIENCE, "the node does not vouch for its old limit", || {
        post(&cluster[2], "number=1&bytes_max=65536").contains("INDOUBT")
    });
    assert!(!is_acknowledged(&post(&cluster[2], "number=1&ttl_max_ms=60000")));
    disk.switch_off();
    set(&cluster[2], "number=2&ttl_max_ms=60000");
    let listed = done(&["keyspace", "list", "--admin", &cluster[2].url()]);
    assert!(!listed.contains("max-bytes"), "{listed}");
}

#[test]
fn a_change_is_in_doubt_while_the_only_owner_of_a_partition_lags() {
    let (cluster, disk) = start(&[&REDIS_MODE[..], &["--n", "1", "--r", "1", "--w", "1"]].concat());
    let (query, mut client) = ("number=1&durability=interval", cluster[0].client());
    disk.hang();
    until_true(PATIENCE, "the change is in doubt", || {
        let answer = post(&cluster[0], query);
        assert!(!is_acknowledged(&answer));
        answer.contains("INDOUBT")
    });
    (0..2).for_each(|_| play(&mut client, "CONFIG SET notify-keyspace-events KEA -> INDOUBT"));
    disk.switch_off();
    until_true(PATIENCE, "the change holds", || is_acknowledged(&post(&cluster[0], query)));
    play(&mut client, "CONFIG SET notify-keyspace-events KEA");
}
