//! The upgrade of a cluster of the last release that is still at peer protocol 5, because a member of the
//! release before it is down in the middle of a move.

use super::writers::{AVAILABLE, STRONG, Writers, connect};
use super::{FORMER, OLDER, assert_nothing_lost, released, start_released, start_upgraded, wait_status_line};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::pipeline;
use kvorum_tests::http;
use kvorum_tests::node::{PATIENCE, binary};
use kvorum_tests::problems::{wait_logged, wait_problem};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};
use std::path::Path;

/// The index of the member of format 3.
const DOWN: usize = 3;
/// So many keys in each of two databases make a move last until that member is killed.
const BULK_COUNT: usize = 2_000;

#[test]
fn the_mode_available_is_upgraded_while_a_drain_waits_for_a_member_of_format_3() {
    upgrade_during_drain(&[]);
}

#[test]
fn the_mode_strong_is_upgraded_while_a_drain_waits_for_a_member_of_format_3() {
    upgrade_during_drain(&["--mode", "strong"]);
}

#[test]
fn the_mode_redis_is_upgraded_while_a_drain_waits_for_a_member_of_format_3() {
    upgrade_during_drain(&["--mode", "redis"]);
}

/// The third of four nodes is drained, and the fourth is killed before it has received its share.
fn upgrade_during_drain(flags: &[&str]) {
    let Some(former) = released(FORMER) else { return };
    let Some(mut cluster) = start_released(OLDER, DOWN + 1, flags) else { return };
    for_each_bulk_key(&cluster, |key, value| (format!("SET {key} {value}"), Reply::ok()));
    let writers = Writers::start(&cluster.nodes[..2]);
    writers.wait_all_acknowledged(100);
    until_true(PATIENCE, "the drain is decided", || {
        http::request(cluster[0].admin, "POST", "/departure?name=n3&how=drain", &[], &[]).unwrap();
        cluster.status().is_ok_and(|status| status.moving > 0)
    });
    cluster[DOWN].kill();
    for index in 0..DOWN {
        restart(&mut cluster, index, &former);
    }
    for node in &cluster.nodes[..DOWN] {
        wait_status_line(node, "format 4, protocol 5; protocol 6 waits for n4");
    }
    writers.wait_all_acknowledged(100);

    for index in 0..DOWN {
        restart(&mut cluster, index, &binary());
        let awaited: Vec<&str> = cluster.nodes[index + 1..].iter().map(|node| &*node.name).collect();
        let line = format!("format 5, protocol 6; protocol 7 waits for {}", awaited.join(", "));
        wait_status_line(&cluster[index], &line);
        writers.wait_all_acknowledged(100);
        if index == 0 {
            return_without_upgrade(&mut cluster);
        }
    }
    assert!(cluster.status().unwrap().moving > 0, "the move has not waited for n4");

    start_upgraded(&mut cluster, DOWN);
    until_true(PATIENCE, "n3 has left", || cluster[2].exit_status().is_some());
    cluster.nodes.remove(2);
    assert_nothing_lost(&mut cluster, writers);
    for_each_bulk_key(&cluster, |key, value| (format!("GET {key}"), Reply::bulk(value)));
}

/// Restarts a node with another build, and waits until all that run are ready. One that leaves never is.
fn restart(cluster: &mut Cluster, index: usize, build: &Path) {
    cluster[index].terminate();
    cluster[index].binary = build.into();
    cluster.spawn(index);
    for node in &cluster.nodes[..DOWN] {
        until(PATIENCE, &format!("{} is ready, or leaves", node.name), || {
            let said = http::get(node.admin, "/readyz").map_err(|error| error.to_string())?;
            if said.status == 200 || said.text().starts_with("leaving") { Ok(()) } else { Err(said.text()) }
        });
    }
}

/// Sends a command for each key and its value in both databases, and compares the replies.
fn for_each_bulk_key(cluster: &Cluster, exchange: impl Fn(&str, &str) -> (String, Reply)) {
    let keys: Vec<String> = (0..BULK_COUNT).map(|number| format!("bulk-{number}")).collect();
    for database in [AVAILABLE, STRONG] {
        let mut client = connect(cluster[0].listen, database).unwrap();
        for keys in keys.chunks(50) {
            let (lines, replies): (Vec<_>, Vec<_>) =
                keys.iter().map(|key| exchange(key, &key.repeat(200))).unzip();
            assert!(pipeline(&mut client, &lines) == replies, "from {} on, in database {database}", keys[0]);
        }
    }
}

/// Starts the member of format 3 with its own build, beside nodes of both later ones. None of them may talk to it.
fn return_without_upgrade(cluster: &mut Cluster) {
    (1..DOWN).for_each(|at| wait_status_line(&cluster[at], "format 4, protocol 6"));
    cluster.spawn(DOWN);
    cluster.nodes[..DOWN].iter().for_each(|node| wait_logged(node, "'n4' runs an older kvorum"));
    wait_problem(&cluster[0], "older-member", "finish the upgrade");
    cluster[DOWN].kill();
}
