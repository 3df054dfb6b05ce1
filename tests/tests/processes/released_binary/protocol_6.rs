//! The upgrade of a cluster of the last release that is still at peer protocol 6, because a member of format 4
//! is down. The released server runs kept folders of such a cluster.

use super::writers::{Writers, connect};
use super::{assert_nothing_lost, released, wait_gate_open, wait_status_line};
use kvorum_tests::cluster::Status;
use kvorum_tests::conversation::send;
use kvorum_tests::folders::{Folders, Held};
use kvorum_tests::node::{Node, PATIENCE, binary};
use kvorum_tests::peer::{released_hello, say_to};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::wait::until;
use rustix::process::Signal;

/// The index of the member of format 4.
const DOWN: usize = 2;
/// In `upgraded-but-one`, one owner is enough for the reads and writes of this available database.
const LAX: u8 = 4;

/// Starts the folders with the released server, except for the member of format 4, which is returned.
fn start(name: &str) -> Option<(Folders, Node)> {
    let (released, mut folders) = (released()?, Folders::named(5, name));
    let down = folders.nodes.remove(DOWN);
    for node in &mut folders.nodes {
        node.binary.clone_from(&released);
        node.spawn(&[]);
    }
    for node in &folders.nodes {
        wait_status_line(node, "format 5, protocol 6; protocol 7 waits for n3");
    }
    Some((folders, down))
}

/// Starts a stopped node with this build.
fn spawn_upgraded(node: &mut Node) {
    node.binary = binary();
    node.spawn(&[]);
}

/// Waits until the nodes are at protocol 7, of which the first `upgraded_count` run this build.
fn wait_protocol_7(nodes: &[Node], upgraded_count: usize) {
    let (upgraded, released) = nodes.split_at(upgraded_count);
    let mut awaited: Vec<&str> = released.iter().map(|node| &*node.name).chain(["n3"]).collect();
    awaited.sort_unstable();
    let line = format!("format 6, protocol 7; protocol 8 waits for {}", awaited.join(", "));
    upgraded.iter().for_each(|node| wait_status_line(node, &line));
    released.iter().for_each(|node| wait_status_line(node, "format 5, protocol 7"));
}

/// Changes the strong keys through the first node, and reads them through all. The keys of available databases
/// may be old until their hints are delivered.
fn change_strong_keys(folders: &mut Folders, text: &str) {
    let mut strong = folders.held.only_strong();
    strong.change_all(&folders.nodes[0], text);
    folders.nodes.iter().for_each(|node| strong.check(node));
    folders.held.rows.extend(strong.rows);
}

/// Tries reads and writes of each database side by side, because each waits for the whole `--request-time`.
fn assert_serves_no_key(node: &Node, held: &Held) {
    let protocol = || until(PATIENCE, "it tells its status", || Status::of(&node.url())).0.protocol;
    assert_eq!(protocol(), Some(6));
    let mut sent = Vec::new();
    for keyspace in &held.keyspaces {
        for command in ["GET fruit", "SET refused 1", "EXISTS fruit"] {
            let mut client = connect(node.listen, keyspace.id.into()).unwrap();
            send(&mut client, command);
            sent.push((client, format!("{command} in database {}", keyspace.id)));
        }
    }
    for (mut client, what) in sent {
        let reply = client.receive().unwrap();
        let error = reply.error();
        assert!(error.starts_with("TRYAGAIN") && error.contains("older peer protocol"), "{what}: {reply:?}");
    }
    assert_eq!(protocol(), Some(6));
}

#[test]
fn an_upgraded_node_serves_no_key_until_a_majority_has_gone_to_protocol_7() {
    let Some((mut folders, mut down)) = start("upgraded-but-one") else { return };
    // Databases 0 and 1 belong to the load.
    folders.held.rows.retain(|id, _| *id > 1);
    let writers = Writers::start(&folders.nodes);
    writers.wait_all_acknowledged(100);

    // n1 misses changes. It then starts while n2 hangs, so no majority can decide.
    folders.nodes[0].terminate();
    folders.held.change(&folders.nodes[1], LAX, "written while n1 was down");
    folders.nodes[1].signal(Signal::STOP);
    spawn_upgraded(&mut folders.nodes[0]);
    assert_serves_no_key(&folders.nodes[0], &folders.held);
    let _open = say_to(&folders.nodes[0], &released_hello("fc82cd02", 9, Some(6)));
    wait_logged(&folders.nodes[0], "'fc82cd02' runs an older kvorum");

    folders.nodes[1].signal(Signal::CONT);
    wait_protocol_7(&folders.nodes, 1);
    writers.wait_all_acknowledged(100);
    change_strong_keys(&mut folders, "written while versions were mixed");

    folders.nodes[1].terminate();
    spawn_upgraded(&mut folders.nodes[1]);
    wait_protocol_7(&folders.nodes, 2);
    writers.wait_all_acknowledged(100);

    spawn_upgraded(&mut down);
    folders.nodes.push(down);
    assert_nothing_lost(&mut folders.nodes, writers);
    folders.check();
}

#[test]
fn a_cluster_at_protocol_6_is_upgraded_one_by_one_in_the_middle_of_a_move() {
    let Some((mut folders, mut down)) = start("half-upgraded-during-move") else { return };
    for index in 0..folders.nodes.len() {
        folders.nodes[index].terminate();
        spawn_upgraded(&mut folders.nodes[index]);
        wait_protocol_7(&folders.nodes, index + 1);
        change_strong_keys(&mut folders, &format!("written after upgrade {index}"));
    }
    spawn_upgraded(&mut down);
    folders.nodes.push(down);
    folders.held.wait_whole(&mut folders.nodes);
    wait_gate_open(&folders.nodes);
    folders.check();
}
