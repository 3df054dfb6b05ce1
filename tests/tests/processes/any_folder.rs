//! Nodes start with old, replaced or empty data folders, and before those that know better.

use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::command_line::node_command;
use kvorum_tests::disks::{lose_disk, put_back};
use kvorum_tests::http;
use kvorum_tests::keys::{KEYS, expect, for_keys, set, until_all};
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum, set_password};
use kvorum_tests::problems::{wait_logged, wait_no_problems, wait_problem};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};
use std::process::Command;

fn spawn(cluster: &mut Cluster, indexes: &[usize]) {
    indexes.iter().for_each(|index| cluster.spawn(*index));
    indexes.iter().for_each(|index| _ = cluster[*index].wait_ready());
}

fn stop_all(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(|node| _ = node.terminate());
}

/// Three nodes that hold `old`, and copies of their folders from one stop. They are stopped.
fn copied() -> Cluster {
    let mut cluster = start(3, &[]);
    set(&cluster[0], "old");
    cluster.wait_agreed(PATIENCE);
    stop_all(&mut cluster);
    for Node { data, .. } in &cluster.nodes {
        assert!(
            Command::new("cp")
                .arg("-a")
                .arg(data)
                .arg(data.with_extension("copy"))
                .status()
                .unwrap()
                .success()
        );
    }
    cluster
}

/// Deletes all keys, and waits until no tombstone is left.
fn delete(cluster: &Cluster) {
    until_all(&cluster[0], 0, KEYS, &["DEL"], &Reply::Integer(0));
    until_all(&cluster[0], 1, KEYS, &["DEL"], &Reply::Integer(0));
    until_true(PATIENCE, "the tombstones are collected", || {
        cluster.nodes.iter().all(|node| node.metric("kvorum_collected_cells_total") >= KEYS as f64)
    });
}

/// Accepts each loss that the node lists, until the strong keys have that value. Returns what the command has said.
fn accept_until(node: &Node, value: &str) -> String {
    let mut said = String::new();
    until(PATIENCE, "the strong keys are served", || {
        said += &node_command(node, &["accept-loss", "--yes"]).1;
        let other = for_keys(node, 1, KEYS, &["GET"]).into_iter().find(|reply| *reply != Reply::bulk(value));
        other.map_or(Ok(()), |reply| Err(format!("{reply:?} after {said}")))
    });
    said
}

fn is_ready(node: &Node) -> bool {
    http::get(node.admin, "/readyz").unwrap().status == 200
}

#[test]
fn accepting_a_loss_keeps_the_intact_journal_and_names_the_other_branch() {
    let mut cluster = copied();
    spawn(&mut cluster, &[0, 1, 2]);
    set(&cluster[2], "intact");
    cluster.wait_agreed(PATIENCE);
    stop_all(&mut cluster);
    cluster.nodes[..2].iter_mut().for_each(put_back);
    spawn(&mut cluster, &[0, 1]);
    set(&cluster[0], "forked");
    cluster.spawn(2);
    wait_logged(&cluster[2], "is an old copy");
    wait_problem(&cluster[2], "loss-not-accepted", "accept-loss");
    let said = accept_until(&cluster[2], "intact");
    assert!(said.contains("Dropped from n1: ") && !said.contains("Dropped from n3"), "{said}");
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    cluster[2].kill();
    until_all(&cluster[0], 1, KEYS, &["GET"], &Reply::bulk("intact"));
}

#[test]
fn an_intact_owner_does_not_follow_one_old_copy_and_one_member_that_was_down() {
    let mut cluster = copied();
    spawn(&mut cluster, &[0, 2]);
    // The second round shows the other owner that the first is decided.
    (0..2).for_each(|_| set(&cluster[2], "intact"));
    cluster[2].terminate();
    put_back(&mut cluster[0]);
    spawn(&mut cluster, &[0, 1]);
    set(&cluster[1], "forked");
    cluster.spawn(2);
    wait_problem(&cluster[1], "loss-not-accepted", "accept-loss");
    until(PATIENCE, "a backup is written, and is incomplete", || {
        let output = kvorum(&["backup", "-", "--admin", &cluster[1].url()]);
        if output.status.code() == Some(3) { Ok(()) } else { Err(complaint(&output)) }
    });
    let said = accept_until(&cluster[1], "intact");
    assert!(said.contains("different histories") && said.contains("Dropped from n2: "), "{said}");
}

#[test]
fn a_replaced_disk_that_returns_revives_no_key() {
    let mut cluster = copied();
    lose_disk(&mut cluster[2]);
    spawn(&mut cluster, &[0, 1, 2]);
    cluster.wait_whole();
    delete(&cluster);
    put_back(&mut cluster[2]);
    cluster.spawn(2);
    wait_logged(&cluster[2], "another data folder has replaced that of this node");
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    expect(&cluster[2], &Reply::Null);
}

#[test]
fn an_empty_folder_that_has_waited_does_not_replace_the_volume_that_returns() {
    let mut cluster = copied();
    cluster.nodes[1..].iter_mut().for_each(lose_disk);
    (0..3).for_each(|index| cluster.spawn(index));
    cluster[0].wait_ready();
    wait_problem(&cluster[0], "majority-lost", "start them with their folders");
    put_back(&mut cluster[2]);
    cluster.spawn(2);
    cluster.wait_whole();
    assert!(!cluster[2].log().contains("old copy"), "{}", cluster[2].log());
    expect(&cluster[2], &Reply::bulk("old"));
}

#[test]
fn recover_refills_a_kept_old_copy() {
    let mut cluster = copied();
    spawn(&mut cluster, &[0, 1, 2]);
    delete(&cluster);
    stop_all(&mut cluster);
    cluster.nodes.pop();
    put_back(&mut cluster[1]);
    let done =
        kvorum(&["recover", "--data", &cluster[0].data.display().to_string(), "--keep", "n2", "--yes"]);
    assert!(
        String::from_utf8_lossy(&done.stdout).contains("all its data is dropped"),
        "{}",
        complaint(&done)
    );
    spawn(&mut cluster, &[0, 1]);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    expect(&cluster[1], &Reply::Null);
}

#[test]
fn copies_from_before_a_join_stop_when_the_newcomer_calls_and_recover_ends_their_fork() {
    let mut cluster = copied();
    cluster.add(&["--partitions", "64"]);
    spawn(&mut cluster, &[0, 1, 2, 3]);
    cluster.wait_whole();
    set(&cluster[3], "intact");
    cluster.wait_agreed(PATIENCE);
    stop_all(&mut cluster);
    cluster.nodes[..2].iter_mut().for_each(put_back);
    spawn(&mut cluster, &[0, 1]);
    let created = kvorum(&["keyspace", "create", "2", "--admin", &cluster[0].url()]);
    assert!(created.status.success(), "{}", complaint(&created));
    cluster.spawn(3);
    wait_problem(&cluster[0], "second-cluster", "on n4, or on a node of that cluster with a higher epoch");
    until_true(PATIENCE, "it is not ready", || !is_ready(&cluster[0]));
    assert!(for_keys(&cluster[0], 1, 1, &["GET"])[0].error().contains("second cluster"));

    cluster.nodes.iter_mut().for_each(Node::kill);
    let done =
        kvorum(&["recover", "--data", &cluster[3].data.display().to_string(), "--keep", "n1,n2,n3", "--yes"]);
    assert!(done.status.success(), "{}", complaint(&done));
    spawn(&mut cluster, &[3]);
    (0..3).for_each(|index| cluster.spawn(index));
    accept_until(&cluster[3], "intact");
    cluster.wait_whole();
    expect(&cluster[0], &Reply::bulk("intact"));
    wait_no_problems(&cluster[0]);
}

#[test]
fn a_second_founder_stops_when_the_members_call_it_but_only_if_they_know_its_password() {
    let mut cluster = copied();
    lose_disk(&mut cluster[0]);
    set_password(&mut cluster[0], "of-the-founder");
    cluster[0].spawn(&["--bootstrap"]);
    cluster[0].wait_ready();
    set_password(&mut cluster[1], "another");
    cluster.spawn(1);
    cluster.spawn(2);
    until_true(PATIENCE, "both have called for a while", || {
        let login = [("Authorization", "Bearer of-the-founder")];
        let metrics = http::request(cluster[0].admin, "GET", "/metrics", &login, &[]).unwrap().text();
        let refused =
            metrics.lines().find_map(|line| line.strip_prefix("kvorum_logins_refused_total{port=\"peer\"} "));
        refused.unwrap().parse::<u32>().unwrap() >= 10 && cluster[0].log().contains("was not admitted")
    });
    assert!(is_ready(&cluster[0]) && !cluster[0].log().contains("another cluster"));

    cluster[1].kill();
    set_password(&mut cluster[1], "of-the-founder");
    cluster.spawn(1);
    wait_logged(&cluster[0], "delete no data folder");
    until_true(PATIENCE, "it is not ready", || !is_ready(&cluster[0]));
}

#[test]
fn one_forgotten_folder_is_listed_and_stops_no_larger_cluster() {
    let mut cluster = copied();
    cluster.nodes[..2].iter_mut().for_each(lose_disk);
    cluster[0].spawn(&["--bootstrap"]);
    spawn(&mut cluster, &[1]);
    set(&cluster[0], "new");
    cluster.spawn(2);
    wait_problem(&cluster[0], "second-cluster", "otherwise stop n3");
    expect(&cluster[0], &Reply::bulk("new"));
    cluster[2].kill();
    wait_no_problems(&cluster[0]);
}

/// Kills one node, two or all, 54 in all.
fn kill_under_writes(mode: &str) {
    let mut cluster = start(3, &["--mode", mode]);
    let nodes: Vec<_> = cluster.nodes.iter().map(|node| node.listen).collect();
    let load = Load::start(&Plan { connections: 2, ..Plan::through(&nodes) });
    for round in 0..27 {
        load.wait_acked(load.acked() + 20 + 137 * round as u64);
        let killed: Vec<usize> = (0..=round % 3).map(|index| (index + round / 3) % 3).collect();
        killed.iter().for_each(|index| cluster[*index].kill());
        spawn(&mut cluster, &killed);
    }
    let outcome = load.finish();
    cluster.wait_whole();
    outcome.assert_kept(nodes[0]);
    wait_no_problems(&cluster[0]);
    for log in cluster.nodes.iter().map(Node::log) {
        assert!(
            ["old copy", "another cluster", "accept-loss"].iter().all(|words| !log.contains(words)),
            "{log}"
        );
    }
}

#[test]
fn fifty_kills_under_writes_raise_no_alarm() {
    ["available", "strong"].into_iter().for_each(kill_under_writes);
}
