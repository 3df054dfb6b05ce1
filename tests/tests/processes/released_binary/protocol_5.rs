//! The upgrade of a cluster of the last release that is still at peer protocol 5, because a member of the
//! release before it is down in the middle of a move.
//!
//! Tier: long

use super::rolling::{upgrade, wait_logged};
use super::writers::{AVAILABLE, STRONG, Writers, connect};
use super::{FORMER, OLDER, assert_nothing_lost, released, start_released, start_upgraded, wait_status_line};
use crate::problems::wait_problem;
use crate::transactions::pipeline;
use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::http;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

/// The index of the member of format 3.
const DOWN: usize = 3;
/// So many keys in each of two databases make a move last until that member is killed.
const BULK_COUNT: usize = 2_000;

#[derive(Clone, Copy, PartialEq)]
enum Move {
    /// The member of format 3 joins three others.
    Join,
    /// It is one of four, and receives partitions from the third.
    Drain,
}

#[test]
fn the_mode_available_is_upgraded_while_its_joiner_of_format_3_is_down() {
    upgrade_during(Move::Join, &[]);
}

#[test]
fn the_mode_strong_is_upgraded_while_a_drain_waits_for_a_member_of_format_3() {
    upgrade_during(Move::Drain, &["--mode", "strong"]);
}

#[test]
fn the_mode_redis_is_upgraded_while_its_joiner_of_format_3_is_down() {
    upgrade_during(Move::Join, &["--mode", "redis"]);
}

#[test]
fn the_mode_redis_is_upgraded_while_a_drain_waits_for_a_member_of_format_3() {
    upgrade_during(Move::Drain, &["--mode", "redis"]);
}

fn upgrade_during(kind: Move, flags: &[&str]) {
    let Some(mut cluster) = start_mixed(kind, flags) else { return };
    for_each_bulk_key(&cluster, |key, value| (format!("SET {key} {value}"), Reply::ok()));
    // The third node leaves in a drain, so it gets no writers.
    let writers = Writers::start(&cluster.nodes[..2]);
    writers.wait_all_acknowledged(100);
    interrupt_move(&mut cluster, kind);
    (0..DOWN).for_each(|at| {
        wait_status_line(&cluster[at], "format 4, protocol 5; protocol 6 waits for n4");
    });

    for index in 0..DOWN {
        upgrade(&mut cluster, index);
        let awaited: Vec<&str> = cluster.nodes[index + 1..].iter().map(|node| &*node.name).collect();
        let line = format!("format 5, protocol 6; protocol 7 waits for {}", awaited.join(", "));
        wait_status_line(&cluster[index], &line);
        cluster.nodes[..DOWN].iter_mut().for_each(|node| _ = node.wait_ready());
        writers.wait_all_acknowledged(100);
        if index == 0 {
            return_without_upgrade(&mut cluster);
        }
    }
    assert!(cluster.status().unwrap().moving > 0, "the move has not waited for n4");

    start_upgraded(&mut cluster, DOWN);
    if kind == Move::Drain {
        until_true(PATIENCE, "n3 has left", || cluster[2].exit_status().is_some());
        cluster.nodes.remove(2);
    }
    assert_nothing_lost(&mut cluster, writers);
    for_each_bulk_key(&cluster, |key, value| (format!("GET {key}"), Reply::bulk(value)));
}

/// Founds a cluster of format 3, and takes its first three nodes to the last release.
fn start_mixed(kind: Move, flags: &[&str]) -> Option<Cluster> {
    let former = released(FORMER)?;
    let mut cluster = start_released(OLDER, if kind == Move::Join { DOWN } else { DOWN + 1 }, flags)?;
    for index in 0..DOWN {
        cluster[index].terminate();
        cluster[index].binary.clone_from(&former);
        cluster.spawn(index);
        cluster.wait_whole();
    }
    Some(cluster)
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

/// Begins the move, and kills the member of format 3 as soon as that is decided.
fn interrupt_move(cluster: &mut Cluster, kind: Move) {
    match kind {
        Move::Join => {
            cluster.add(&[]).binary = released(OLDER).unwrap();
            cluster.spawn(DOWN);
            until_true(PATIENCE, "n4 knows that it is a member", || {
                Status::of(&cluster[DOWN].url()).is_ok_and(|status| status.moving > 0)
            })
        }
        Move::Drain => until_true(PATIENCE, "the drain is decided", || {
            http::request(cluster[0].admin, "POST", "/departure?name=n3&how=drain", &[], &[]).unwrap();
            cluster.status().is_ok_and(|status| status.moving > 0)
        }),
    };
    cluster[DOWN].kill();
}

/// Starts that member with its own build, beside nodes of both later ones. None of them may talk to it.
fn return_without_upgrade(cluster: &mut Cluster) {
    (1..DOWN).for_each(|at| wait_status_line(&cluster[at], "format 4, protocol 6"));
    cluster.spawn(DOWN);
    for node in &cluster.nodes[..DOWN] {
        wait_logged(node, "'n4' runs an older kvorum");
        wait_problem(node, "older-member", "finish the upgrade");
    }
    cluster[DOWN].kill();
}
