//! The list of problems on real nodes: each dead end is on it with its way out, in the status, the command line and the metrics.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::play;
use kvorum_tests::disks::lose_disk;
use kvorum_tests::http;
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::problems::{status, wait_logged, wait_no_problems, wait_problem};
use kvorum_tests::wait::{until, until_true};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;

const FLAGS: &[&str] = &["--partitions", "64"];

#[test]
fn two_lost_disks_of_three_name_recover() {
    let mut cluster = Cluster::start(3, FLAGS);
    wait_no_problems(&cluster[0]);
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    for index in 1..3 {
        lose_disk(&mut cluster[index]);
        cluster.spawn(index);
    }
    wait_problem(&cluster[0], "majority-lost", "kvorum recover");
    wait_logged(&cluster[1], "waiting to be taken in");
    wait_problem(&cluster[1], "no-member", "kvorum status");
    until(PATIENCE, "`remove` names the way out too", || {
        let said = complaint(&kvorum(&["node", "remove", "n2", "--yes", "--admin", &cluster[0].url()]));
        if said.contains("kvorum recover") { Ok(()) } else { Err(said) }
    });
}

#[test]
fn a_node_that_is_cut_off_stays_ready_and_says_that_it_has_no_quorum() {
    let mut cluster = Cluster::start(3, FLAGS);
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    wait_problem(&cluster[0], "no-quorum", "repair the network");
    cluster[0].wait_ready();
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::CONT));
    wait_no_problems(&cluster[0]);
}

#[test]
fn a_death_during_a_drain_names_node_remove_which_helps() {
    let mut cluster = Cluster::start(3, FLAGS);
    play(&mut cluster[0].client(), "SELECT 1\nSET k v");
    // The drain is accepted only before the death is noticed, and cannot end after it.
    until(PATIENCE, "the drain begins", || {
        cluster[1].signal(Signal::STOP);
        http::request(cluster[0].admin, "POST", "/departure?name=n3&how=drain", &[], &[]).unwrap();
        let shows = |name: &str, field: &str, value: Value| {
            let nodes = &status(&cluster[0])["nodes"];
            nodes.as_array().unwrap().iter().any(|node| node["name"] == name && node[field] == value)
        };
        until_true(PATIENCE, "n2 is down", || shows("n2", "state", "down".into()));
        if shows("n3", "leaving", true.into()) {
            return Ok(());
        }
        cluster[1].signal(Signal::CONT);
        wait_no_problems(&cluster[0]);
        Err("n2 was down first".into())
    });
    cluster[1].kill();
    wait_problem(&cluster[0], "no-quorum", "kvorum node remove");
    until(PATIENCE, "n2 is removed", || {
        let output = kvorum(&["node", "remove", "n2", "--yes", "--admin", &cluster[0].url()]);
        if output.status.success() { Ok(()) } else { Err(complaint(&output)) }
    });
    until(PATIENCE, "only the lack of members is listed", || {
        let problems = status(&cluster[0])["problems"].take();
        let is_only = problems.as_array().unwrap().len() == 1 && problems[0]["code"] == "too-few-members";
        if is_only { Ok(()) } else { Err(problems.to_string()) }
    });
    play(&mut cluster[0].client(), "SELECT 1\nGET k");
}

#[test]
fn failed_reloads_and_refused_logins_are_counted() {
    let mut cluster = Cluster::empty();
    let file = cluster.root().join("kvorum.toml");
    fs::write(&file, "").unwrap();
    let node = cluster.add(&["--partitions", "64", "--config", file.to_str().unwrap()]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    fs::write(&file, "max-connections = many").unwrap();
    node.signal(Signal::HUP);
    wait_problem(node, "reload-failed", "SIGHUP");
    fs::write(&file, "").unwrap();
    node.signal(Signal::HUP);
    wait_no_problems(node);
    assert_eq!(node.metric("kvorum_reloads_failed_total"), 1.0);

    let script = "ACL SETUSER ann on >right +info
        AUTH ann wrong -> WRONGPASS
        AUTH nobody wrong -> WRONGPASS
        ACL SETUSER default >secret";
    play(&mut node.client(), script);
    let metrics =
        |login| http::request(node.admin, "GET", "/metrics", &[("Authorization", login)], &[]).unwrap();
    assert_eq!(metrics("Bearer ann:wrong").status, 401);
    let text = metrics("Bearer ann:right").text();
    for line in ["{port=\"client\"} 2\n", "{port=\"admin\"} 1\n", "{port=\"peer\"} 0\n"] {
        assert!(text.contains(&format!("kvorum_logins_refused_total{line}")), "{text}");
    }
}
