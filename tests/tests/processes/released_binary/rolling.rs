//! The upgrade from the last release, one node at a time, and the gate at its end.

use super::channel::Channel;
use super::commands::{self, is_upgraded};
use super::writers::{AVAILABLE, STRONG, Writers};
use super::{
    assert_nothing_lost, start_released, start_released_with, start_upgraded, wait_gate_open,
    wait_status_line,
};
use kvorum_core::message::{Hello, split_frame};
use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::cluster_port::add_cluster_port;
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::peer::{released_hello, say_to};
use kvorum_tests::problems::{wait_logged, wait_problem};
use kvorum_tests::wait::until_true;
use kvorum_tests::{http, say};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the released server logs when a node behind the gate refuses it.
const REFUSED: &str = "speaks peer protocol 8, this build speaks";
const RAISED: &str = "the cluster speaks peer protocol 8 now";

// These run alone, so that the pause that they print is the server's own.
#[test]
fn the_mode_available_is_upgraded_one_by_one_under_load_on_a_quiet_machine() {
    upgrade_one_by_one(&[]);
}

#[test]
fn the_mode_strong_is_upgraded_one_by_one_under_load_on_a_quiet_machine() {
    upgrade_one_by_one(&["--mode", "strong", "--placement", "ring"]);
}

#[test]
fn the_mode_redis_is_upgraded_one_by_one_under_load_on_a_quiet_machine() {
    upgrade_one_by_one(&["--mode", "redis"]);
}

fn upgrade_one_by_one(flags: &[&str]) {
    let prepare = |node: &mut Node| {
        node.flags.extend(["--zone".into(), commands::zone_of(node)]);
        add_cluster_port(node);
    };
    let Some(mut cluster) = start_released_with(3, flags, prepare) else { return };
    let former = cluster[0].binary.clone();
    let (writers, channel) = (Writers::start(&cluster.nodes), Channel::start(&cluster.nodes));
    writers.wait_all_acknowledged(300);
    channel.wait_all_heard();
    let (mut pauses, mut failed_count) = (Vec::new(), 0);
    for index in (0..3).rev() {
        let staying = [(index + 1) % 3, (index + 2) % 3];
        staying.iter().for_each(|node| _ = writers.take_disruption(*node));
        cluster[index].terminate();
        for node in staying {
            until_true(PATIENCE, "the stopped node is down", || {
                Status::of(&cluster[node].url()).is_ok_and(|it| it.state_of(&cluster[index].name) == "down")
            });
            [AVAILABLE, STRONG].into_iter().for_each(|at| writers.wait_acknowledged(node..node + 1, at, 100));
            assert_gate_closed(&cluster, node);
        }
        start_upgraded(&mut cluster, index);
        cluster.wait_whole();
        if index == 0 {
            wait_gate_open(&cluster.nodes);
        }
        // The load meets single databases in the first stage, their sharding in the second, and shards in the last.
        if index == 1 && flags.contains(&"redis") {
            commands::shard(&cluster[0], AVAILABLE);
            commands::shard(&cluster[2], STRONG);
        }
        commands::try_all(&cluster.nodes);
        writers.wait_all_acknowledged(200);
        channel.wait_all_heard();
        if index > 0 {
            (0..3).for_each(|node| assert_gate_closed(&cluster, node));
        }
        let [one, other] = staying.map(|node| writers.take_disruption(node));
        pauses.push(one.longest_pause.max(other.longest_pause));
        failed_count += one.failed_count + other.failed_count;
    }
    let pauses: Vec<u128> = pauses.iter().map(Duration::as_millis).collect();
    let longest = pauses.iter().max().unwrap();
    say(format!("longest pause at a node that stays up: {longest} ms, by restart {pauses:?}"));
    say(format!("requests that failed at such a node: {failed_count}"));
    say(channel.assert_no_silent_gap());
    assert_nothing_lost(&mut cluster.nodes, writers);
    assert_join_refused(&mut cluster, former);
}

/// Starts one more node with the released server, beside three members behind the gate.
fn assert_join_refused(cluster: &mut Cluster, former: PathBuf) {
    let index = cluster.nodes.len();
    cluster.add(&[]).binary = former;
    cluster.spawn(index);
    wait_logged(&cluster[index], REFUSED);
    wait_logged(&cluster[0], &format!("'{}' runs an older kvorum", cluster[index].name));
    assert_eq!(cluster.status().unwrap().nodes.len(), 3);
}

/// The node at `index` is at protocol 7. If it is upgraded, its status names those that are not.
fn assert_gate_closed(cluster: &Cluster, index: usize) {
    let node = &cluster[index];
    assert_eq!(Status::of(&node.url()).unwrap().protocol, Some(7), "at {}", node.name);
    let older: Vec<&str> = cluster.nodes.iter().filter(|it| !is_upgraded(it)).map(|it| &*it.name).collect();
    let line = match is_upgraded(node) {
        true => format!("format 6, protocol 7; protocol 8 waits for {}", older.join(", ")),
        false => "format 5, protocol 7".into(),
    };
    wait_status_line(node, &line);
}

fn upgrade(cluster: &mut Cluster, index: usize) {
    cluster[index].terminate();
    start_upgraded(cluster, index);
}

fn files_in(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => files.extend(files_in(&path)),
            false => _ = files.insert(path.clone(), std::fs::read(path).unwrap()),
        }
    }
    files
}

#[test]
fn the_released_server_refuses_an_upgraded_folder_untouched_even_before_the_gate() {
    let Some(mut cluster) = start_released(2) else { return };
    cluster[1].client().set_keys(100, "kept").unwrap();
    upgrade(&mut cluster, 1);
    assert_gate_closed(&cluster, 1);
    cluster[1].kill();
    let before = files_in(&cluster[1].data);
    cluster[1].binary = cluster[0].binary.clone();
    let output = cluster[1].refused(&[]);
    let said = complaint(&output);
    assert!(said.contains("written by format 6, this build reads 0 to 5: nothing was changed"), "{said}");
    assert_eq!(output.status.code(), Some(1));
    assert!(files_in(&cluster[1].data) == before, "the folder has changed");
}

#[test]
fn a_released_node_joins_before_the_gate_and_holds_it_and_is_refused_after_it() {
    let Some(mut cluster) = start_released(3) else { return };
    let former = cluster[0].binary.clone();
    upgrade(&mut cluster, 0);
    cluster.add(&[]).binary.clone_from(&former);
    cluster.spawn(3);
    cluster.wait_whole();
    (1..3).for_each(|index| upgrade(&mut cluster, index));
    cluster.wait_whole();
    (0..4).for_each(|index| assert_gate_closed(&cluster, index));

    // The gate ends a connection that a stranger of protocol 7 has made before.
    let mut connection = say_to(&cluster[0], &released_hello("stranger", 9, Some(7)));
    let drained = kvorum(&["node", "drain", "n4", "--yes", "--admin", &cluster[0].url()]);
    assert!(drained.status.success(), "{}", complaint(&drained));
    until_true(PATIENCE, "n4 has learned that it has left", || cluster[3].exit_status().is_some());
    wait_gate_open(&cluster.nodes[..3]);
    let mut answer = Vec::new();
    connection.read_to_end(&mut answer).unwrap();
    let hello = Hello::decode(split_frame(&answer).unwrap().unwrap().0.payload).unwrap();
    assert_eq!(hello.protocols.to_string(), "7 to 8");

    // The gate is still open after a restart.
    cluster[0].kill();
    cluster.spawn(0);
    cluster[0].wait_ready();
    assert_join_refused(&mut cluster, former);
    upgrade(&mut cluster, 4);
}

#[test]
fn a_released_member_that_is_away_is_left_behind_and_comes_back_when_it_is_upgraded() {
    let Some(mut cluster) = start_released(4) else { return };
    for index in 0..3 {
        upgrade(&mut cluster, index);
        cluster.wait_whole();
    }
    // Only now may a member be marked away, so no restart above could have that effect.
    cluster[0].terminate();
    cluster[3].kill();
    cluster[0].spawn(&["--away-max", "2s"]);
    wait_gate_open(&cluster.nodes[..3]);

    cluster.spawn(3);
    wait_logged(&cluster[3], REFUSED);
    wait_problem(&cluster[0], "older-member", "finish the upgrade");
    let status = http::get(cluster[0].admin, "/status").unwrap().text();
    assert!(status.contains("n4: it is refused without peer protocol 8"), "{status}");
    assert!(!status.contains("split in two"), "{status}");
    upgrade(&mut cluster, 3);
    cluster.wait_whole();
    wait_gate_open(&cluster.nodes);
}

#[test]
fn a_backup_of_a_released_cluster_is_restored_behind_the_gate() {
    let Some(mut cluster) = start_released(1) else { return };
    let backup = cluster.root().join("backup").display().to_string();
    let data = cluster.add(&[]).data.display().to_string();
    for args in [["backup", &backup, "--admin", &cluster[0].url()], ["restore", &backup, "--data", &data]] {
        let output = kvorum(&args);
        assert!(output.status.success(), "{}", complaint(&output));
    }
    cluster[1].spawn(&[]);
    wait_gate_open(&cluster.nodes[1..]);
    assert!(!cluster[1].log().contains(RAISED), "it began at protocol 7");

    // A node alone has nobody to wait for.
    upgrade(&mut cluster, 0);
    wait_logged(&cluster[0], RAISED);
}
