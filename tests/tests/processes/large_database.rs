//! A database whose copy matters: what an absence costs, what happens if the copy does not fit, and what the
//! operator sees of sizes and progress.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::play;
use kvorum_tests::dataset::{self, assert_written, count_of};
use kvorum_tests::disks::SlowSyncs;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::wait::{until, until_true};
use serde_json::{Value, json};

const FLAGS: [&str; 8] = ["--mode", "redis", "--partitions", "64", "--memory", "16M", "--shards", "1"];

fn with_disks_of(size: &str) -> Vec<&str> {
    [&FLAGS[..], &["--disk-max", size]].concat()
}

fn status(node: &Node) -> Value {
    serde_json::from_str(&http::get(node.admin, "/status?brief=1").unwrap().text()).unwrap()
}

/// Waits for a problem, and returns its message.
fn wait_for_problem(node: &Node, code: &str) -> String {
    let message = || {
        let problems = status(node)["problems"].take();
        let found = problems.as_array().unwrap().iter().find(|problem| problem["code"] == code);
        found.map(|problem| problem["message"].to_string()).ok_or_else(|| problems.to_string())
    };
    until(PATIENCE, &format!("the status lists {code}"), message).0
}

/// Three nodes have so many megabytes, and n3 misses the rewriting of a part of them. It returns, and as soon as it
/// is ready n2 is killed.
fn return_after_writes(disk_size: &str, megabytes: u64, missed_megabytes: u64) -> Cluster {
    let mut cluster = Cluster::start(3, &with_disks_of(disk_size));
    let [count, missed_count] = [megabytes, missed_megabytes].map(count_of);
    dataset::write(&cluster[0], 0..count, 0);
    cluster.wait_agreed(PATIENCE);
    cluster[2].terminate();
    dataset::write(&cluster[0], 0..missed_count, 1);
    cluster.spawn(2);
    cluster[2].wait_ready();
    cluster[1].kill();
    assert_eq!(cluster[2].metric("kvorum_database_keys"), count as f64);
    assert_written(&cluster[2], 0..missed_count, 1);
    assert_written(&cluster[2], missed_count..count, 0);
    cluster
}

#[test]
fn an_absence_costs_no_copy_while_the_disks_have_room_for_the_steps() {
    let cluster = return_after_writes("120M", 30, 20);
    assert_eq!(cluster[2].metric("kvorum_journal_copies_total"), 0.0);
}

#[test]
fn a_node_whose_disk_is_half_full_is_refilled() {
    let cluster = return_after_writes("100M", 44, 44);
    assert!(cluster[2].log().contains("no room for a copy beside its old data"), "{}", cluster[2].log());
}

#[test]
fn a_joiner_without_room_names_the_missing_bytes_and_holds_up_no_write() {
    let mut cluster = Cluster::start(1, &FLAGS);
    dataset::write(&cluster[0], 0..count_of(40), 0);
    cluster.add(&with_disks_of("32M"));
    cluster.spawn(1);
    let message = wait_for_problem(&cluster[0], "no-room-to-catch-up");
    assert!(message.contains("n2 has no room for a copy of database 0: about"), "{message}");
    assert_eq!(http::get(cluster[1].admin, "/readyz").unwrap().status, 503);
    play(&mut cluster[0].client(), "SET a 1\nGET a");

    cluster[1].terminate();
    cluster[1].flags = FLAGS.map(String::from).into();
    cluster.spawn(1);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
}

/// Three nodes get 60 MB, of which the disk of n3 takes about half. Returns the MiB that it says are missing.
fn outgrow_one_disk() -> (Cluster, u64) {
    let mut cluster = Cluster::start(2, &FLAGS);
    cluster.add(&with_disks_of("48M"));
    cluster.spawn(2);
    cluster.wait_whole();
    dataset::write(&cluster[0], 0..count_of(60), 0);
    let message = wait_for_problem(&cluster[0], "no-room-to-catch-up");
    let missing_mib = message.split("about ").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    (cluster, missing_mib)
}

#[test]
fn an_owner_whose_disk_has_filled_up_returns_after_a_flush() {
    let (mut cluster, _) = outgrow_one_disk();
    // The problem goes away for a while whenever n3 finds room for some more steps.
    let (shown, _) = until(PATIENCE, "`kvorum status` lists the problem", || {
        let shown = done(&["status", "--admin", &cluster[0].url()]);
        if shown.contains("no-room-to-catch-up") { Ok(shown) } else { Err(shown) }
    });
    assert!(!shown.contains("is receiving data"), "{shown}");
    play(&mut cluster[0].client(), "FLUSHALL\nSET a 1");
    until_true(PATIENCE, "n3 has the one key", || cluster[2].metric("kvorum_database_keys") == 1.0);
    cluster[2].wait_ready();
}

#[test]
fn an_owner_whose_disk_has_filled_up_returns_with_the_bytes_that_it_names() {
    let (mut cluster, missing_mib) = outgrow_one_disk();
    assert!(missing_mib < 60, "{missing_mib}");
    cluster[2].terminate();
    // The reserve of a small disk grows with it, and takes a quarter of what is added.
    let size = format!("{}M", 48 + (missing_mib + 2) * 4 / 3);
    cluster[2].flags = with_disks_of(&size).into_iter().map(String::from).collect();
    cluster.spawn(2);
    cluster[2].wait_ready();
    assert_eq!(cluster[2].metric("kvorum_database_keys"), count_of(60) as f64);
}

#[test]
fn a_join_shows_its_bytes_and_fails_no_request_when_the_joiner_hangs() {
    let mut cluster = Cluster::start(1, &FLAGS);
    dataset::write(&cluster[0], 0..count_of(60), 0);
    let disk = SlowSyncs::build(cluster.root());
    disk.switch_on();
    cluster.add(&FLAGS).variables.extend(disk.variables());
    cluster.spawn(1);
    let (progress, _) = until(PATIENCE, "n2 has received some bytes", || {
        let progress = status(&cluster[0])["nodes"][1]["progress"].clone();
        if progress["done_bytes"].as_u64() > Some(0) { Ok(progress) } else { Err(progress.to_string()) }
    });
    disk.hang();
    assert!((55_000_000..70_000_000).contains(&progress["total_bytes"].as_u64().unwrap()), "{progress}");
    let message = wait_for_problem(&cluster[0], "catching-up");
    assert!(message.contains("n2 is catching up with database 0: "), "{message}");
    assert!(done(&["status", "--admin", &cluster[0].url()]).contains("\nn2 is receiving data: "));
    assert!(
        cluster[1].metric("kvorum_catch_up_total_bytes") > cluster[1].metric("kvorum_catch_up_done_bytes")
    );
    assert_eq!(http::get(cluster[1].admin, "/readyz").unwrap().status, 503);
    play(&mut cluster[0].client(), "SET a 1\nGET a");

    disk.switch_off();
    cluster.wait_whole();
    until_true(PATIENCE, "the log has both ends", || {
        ["is catching up with database 0", "has stopped catching up"]
            .iter()
            .all(|it| cluster[1].log().contains(it))
    });
}

#[test]
fn each_database_shows_its_keys_and_bytes_and_a_single_one_its_nodes() {
    let cluster = Cluster::start(4, &["--partitions", "64"]);
    let url = cluster[0].url();
    done(&["keyspace", "create", "2", "--mode", "strong", "--single", "--admin", &url]);
    for (database, count) in [("0", 100), ("1", 200), ("2", 300)] {
        let mut client = cluster[0].client();
        until_true(PATIENCE, "the database exists", || {
            client.ask(&["SELECT", database]).unwrap().error().is_empty()
        });
        client.set_keys(count, &"v".repeat(1_000)).unwrap();
    }
    cluster.wait_agreed(PATIENCE);
    let sizes = status(&cluster[3])["sizes"].take();
    assert_eq!(sizes["0"], json!({ "keys": 100, "bytes": null }));
    for (database, count) in [("1", 200), ("2", 300)] {
        assert_eq!(sizes[database]["keys"], count);
        assert!((1_000..1_100).contains(&(sizes[database]["bytes"].as_u64().unwrap() / count)), "{sizes}");
    }
    let owners = cluster.nodes.iter().filter(|node| node.metric("kvorum_database_owner") == 1.0);
    let mut owners: Vec<&str> = owners.map(|node| node.name.as_str()).collect();
    let named: Vec<&str> = sizes["2"]["nodes"].as_array().unwrap().iter().flat_map(Value::as_str).collect();
    owners.sort_by_key(|name| named.iter().position(|it| it == name));
    assert!(owners.len() == 3 && owners == named, "{owners:?} {named:?}");

    let (printed, listed) =
        (done(&["status", "--admin", &url]), done(&["keyspace", "list", "--admin", &url]));
    assert!(printed.contains("\ndatabase 0: 100 keys\ndatabase 1: 200 keys, "), "{printed}");
    assert!(printed.contains(&format!(" KiB, on {}\n", named.join(" "))), "{printed}");
    let row = listed.lines().last().unwrap();
    assert!(row.contains(" 300 ") && row.ends_with(&format!(" KiB  {}", named.join(" "))), "{listed}");
}
