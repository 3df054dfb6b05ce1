//! A wall clock that is wrong for a while erases nothing. `libfaketime` shifts the clock of one process.

use kvorum_tests::clocks::{make_shiftable, set_clock, shift};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::keys::{for_keys, until_all};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

const KEYS: usize = 200;

/// Deletes a key and waits until garbage collection has removed it: so it has had its chance with all other keys too.
fn wait_for_gc(node: &Node) {
    let before = node.metric("kvorum_collected_cells_total");
    assert_eq!(node.client().ask(&["SET", "short", "lived"]).unwrap(), Reply::ok());
    assert_eq!(node.client().ask(&["DEL", "short"]).unwrap(), Reply::Integer(1));
    until_true(PATIENCE, "a deleted key is removed", || node.metric("kvorum_collected_cells_total") > before);
}

#[test]
fn a_clock_that_is_hours_ahead_erases_nothing_and_takes_no_writes_with_an_expiry() {
    let mut cluster = Cluster::start(2, &["--partitions", "64"]);
    make_shiftable(cluster.add(&[]));
    cluster.spawn(2);
    cluster.wait_whole();
    for database in 0..2 {
        until_all(&cluster[0], database, KEYS, &["SET", "v", "EX", "3600"], &Reply::ok());
    }
    shift(&cluster[2], 2);
    for (database, command) in
        [(0, &["SET", "w", "EX", "60"][..]), (0, &["EXPIRE", "60"]), (1, &["SETNX", "w"])]
    {
        let reply = &for_keys(&cluster[2], database, 1, command)[0];
        assert!(
            reply.error().contains("TRYAGAIN not done: it depends on the time"),
            "{command:?}: {reply:?}"
        );
    }
    // Its stamps follow the others' clocks, so what it deletes is collected.
    until_true(PATIENCE, "it takes plain writes", || {
        cluster[2].client().ask(&["SET", "plain", "v"]).unwrap() == Reply::ok()
    });
    wait_for_gc(&cluster[2]);
    for database in 0..2 {
        until_all(&cluster[2], database, KEYS, &["GET"], &Reply::bulk("v"));
    }
    shift(&cluster[2], 0);
    until_all(&cluster[2], 1, KEYS, &["EXPIRE", "60"], &Reply::Integer(1));
}

#[test]
fn a_node_alone_removes_nothing_by_a_clock_that_jumps_not_even_over_a_restart() {
    let mut cluster = Cluster::empty();
    make_shiftable(cluster.add(&["--partitions", "64"]));
    let node = &mut cluster[0];
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    for database in 0..2 {
        until_all(node, database, KEYS, &["SET", "v", "EX", "3600"], &Reply::ok());
    }
    shift(node, 2);
    until_true(PATIENCE, "it takes writes", || {
        node.client().ask(&["SET", "plain", "v"]).unwrap() == Reply::ok()
    });
    wait_for_gc(node);
    node.kill();
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    wait_for_gc(node);
    shift(node, 0);
    for database in 0..2 {
        until_all(node, database, KEYS, &["GET"], &Reply::bulk("v"));
    }
    // The stamps of that time are still ahead, and do not hold up removal.
    wait_for_gc(node);
}

fn shiftable(count: usize) -> Cluster {
    Cluster::empty().start_with(count, &["--partitions", "64"], make_shiftable)
}

#[test]
fn what_is_deleted_while_most_clocks_hide_it_stays_deleted() {
    for count in [1, 3] {
        let cluster = shiftable(count);
        let (node, zero) = (&cluster[0], Reply::Integer(0));
        let shift_most = |hours| (0..count.min(2)).for_each(|index| shift(&cluster[index], hours));
        let on_all =
            |command: &[&str], wanted: &Reply| (0..2).for_each(|it| until_all(node, it, 20, command, wanted));
        for deletion in [&["UNLINK"][..], &["EXPIRE", "0"], &["GETEX", "EXAT", "1000"], &["FLUSHALL"]] {
            on_all(&["SET", "v", "EX", "3600"], &Reply::ok());
            shift_most(2);
            on_all(&["EXISTS"], &zero);
            match deletion[0] {
                "FLUSHALL" => {
                    until_true(PATIENCE, "it flushes", || {
                        node.client().ask(deletion).unwrap() == Reply::ok()
                    });
                }
                // An available database refuses it.
                "GETEX" => {
                    until_all(node, 1, 20, deletion, &Reply::Null);
                    until_all(node, 0, 20, &["DEL"], &zero);
                }
                _ => on_all(deletion, &zero),
            }
            shift_most(0);
            on_all(&["GET"], &Reply::Null);
        }
    }
}

#[test]
fn a_write_that_is_refused_after_a_start_with_a_wrong_clock_leaves_no_stamp() {
    let mut cluster = shiftable(3);
    for index in 0..3 {
        cluster[index].kill();
    }
    set_clock(&cluster[0], 9_000);
    cluster.spawn(0);
    cluster[0].wait_ready();
    for command in [&["SET", "v"][..], &["DEL"], &["EXPIRE", "5"]] {
        for reply in (0..2).flat_map(|database| for_keys(&cluster[0], database, 20, command)) {
            assert!(reply.error().contains("not done"), "{command:?}: {reply:?}");
        }
    }
    shift(&cluster[0], 0);
    (1..3).for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    assert!(cluster[0].metric("kvorum_stamps_ahead_seconds") < 3_600.0);
}

#[test]
fn a_node_alone_frees_new_keys_after_a_weekend_and_old_ones_once_its_clock_is_confirmed() {
    let mut cluster = shiftable(1);
    let node = &mut cluster[0];
    let confirm = |node: &Node, flags: &[&str]| {
        let output = kvorum(&[&["node", "confirm-clock", "--admin", &node.url()], flags].concat());
        (output.status.success(), complaint(&output) + &String::from_utf8_lossy(&output.stdout))
    };
    let is_named = |node: &Node| http::get(node.admin, "/status").unwrap().text().contains("confirm-clock");
    // Strong keys count until they are removed.
    let wait_removed = |node: &Node, count: usize| {
        until_true(PATIENCE, &format!("{count} keys of each database are removed"), || {
            node.metric("kvorum_collected_cells_total") == count as f64
                && node.metric("kvorum_keys") == (KEYS - count) as f64
        });
    };
    (0..2).for_each(|database| until_all(node, database, KEYS, &["SET", "v", "EX", "3600"], &Reply::ok()));
    node.terminate();
    set_clock(node, 60);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    for database in 0..2 {
        until_all(node, database, 40, &["SET", "v"], &Reply::ok());
        until_all(node, database, 40, &["PEXPIRE", "50"], &Reply::Integer(1));
    }
    wait_removed(node, 40);
    let mut client = node.client();
    let script = "redis.call('set', KEYS[1], 9, 'px', 50) return redis.call('incr', KEYS[1])";
    assert_eq!(client.ask(&["SET", "k40", "v", "PX", "50"]).unwrap(), Reply::ok());
    assert_eq!(client.ask(&["SELECT", "1"]).unwrap(), Reply::ok());
    assert_eq!(client.ask(&["EVAL", script, "1", "k40"]).unwrap(), Reply::Integer(10));
    wait_removed(node, 41);

    assert!(is_named(node));
    assert!(!confirm(node, &[]).0, "it needs --yes");
    let (is_done, plan) = confirm(node, &["--plan"]);
    assert!(
        is_done && plan.contains(" UTC") && plan.contains(&format!("at least {}.", 2 * (KEYS - 41))),
        "{plan}"
    );
    assert!(confirm(node, &["--yes"]).0);
    wait_removed(node, KEYS);
    assert!(!is_named(node));
}
