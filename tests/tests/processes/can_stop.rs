//! `kvorum node can-stop` says what really happens when nodes are stopped.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::{done, node_command};
use kvorum_tests::conversation::{ask, client, pipeline};

use kvorum_tests::dataset;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::{get, wait_down};
use kvorum_tests::wait::{until, until_true};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const PARTITION_COUNT: usize = 64;

/// A key of each partition of a database, by the number of the partition.
fn keys_of(node: &Node, database: &str) -> BTreeMap<u64, String> {
    let keys: Vec<String> = (0..1_000).map(|number| format!("k{number}")).collect();
    let lines: Vec<String> = keys.iter().map(|key| format!("KV.EXPLAIN {key}")).collect();
    let explained = pipeline(&mut client(node, database), &lines);
    let partition_of =
        |text: String| serde_json::from_str::<Value>(&text).unwrap()["partition"].as_u64().unwrap();
    explained.iter().map(|reply| partition_of(reply.text().unwrap())).zip(keys).collect()
}

/// The partitions in which a node refuses to write or to read one of these keys.
fn refused_at(node: &Node, keys: &[(&str, BTreeMap<u64, String>)]) -> BTreeSet<u64> {
    let mut refused = BTreeSet::new();
    for (database, keys) in keys {
        let mut client = client(node, database);
        for (partition, key) in keys {
            let replies = pipeline(&mut client, &[format!("SET {key} 1"), format!("GET {key}")]);
            refused.extend(replies.iter().any(|reply| !reply.error().is_empty()).then_some(*partition));
        }
    }
    refused
}

/// Waits until the node counts just these members as missing, and returns what it says of the stop of `name`.
fn forecast(asked: &Node, missing: &[&str], name: &str) -> Value {
    let mut answer = Value::Null;
    until(PATIENCE, "the other members are ready", || {
        answer = get(asked, &format!("/can-stop?name={name}"));
        let names = answer["missing"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap());
        let is_settled =
            names.eq(missing.iter().copied()) && answer["broken_links"] == Value::Array(Vec::new());
        if is_settled { Ok(()) } else { Err(answer.to_string()) }
    });
    answer["stops"][0].take()
}

/// Stops each running node in turn, and compares. Returns how many partitions each stop has refused.
fn stop_each(cluster: &mut Cluster, down: Option<usize>, databases: &[&str]) -> Vec<usize> {
    let running: Vec<usize> = (0..cluster.nodes.len()).filter(|index| Some(*index) != down).collect();
    let missing: Vec<String> = down.iter().map(|index| cluster[*index].name.clone()).collect();
    let missing: Vec<&str> = missing.iter().map(String::as_str).collect();
    let keys: Vec<_> = databases.iter().map(|it| (*it, keys_of(&cluster[running[0]], it))).collect();
    let stop = |(&index, &witness): (&usize, &usize)| {
        let name = cluster[index].name.clone();
        let said = forecast(&cluster[witness], &missing, &name);
        let foretold: BTreeSet<u64> = serde_json::from_value(said["refused_partitions"].clone()).unwrap();
        cluster[index].terminate();
        wait_down(&cluster[witness], &name);
        until(PATIENCE, &format!("the stop of {name} refuses {foretold:?}"), || {
            let refused = refused_at(&cluster[witness], &keys);
            if refused == foretold { Ok(()) } else { Err(format!("{refused:?}")) }
        });
        let change = ask(&mut cluster[witness].client(), &format!("ACL SETUSER without-{name}"));
        assert_eq!(said["has_majority"], change.error().is_empty(), "{change:?}");
        assert_eq!(said["can_stop"], foretold.is_empty() && change.error().is_empty());
        cluster.spawn(index);
        cluster[index].wait_ready();
        foretold.len()
    };
    running.iter().zip(running.iter().cycle().skip(1)).map(stop).collect()
}

#[test]
fn with_one_of_five_nodes_down_each_further_stop_refuses_what_was_foretold() {
    let mut cluster = Cluster::start(5, &["--mode", "strong", "--partitions", "64", "--memory", "64M"]);
    assert_eq!(keys_of(&cluster[0], "0").len(), PARTITION_COUNT);
    cluster[3].kill();
    wait_down(&cluster[0], "n4");
    let counts = stop_each(&mut cluster, Some(3), &["0", "1"]);
    assert!(counts.iter().all(|count| (1..PARTITION_COUNT).contains(count)), "{counts:?}");
}

#[test]
fn any_one_of_three_nodes_may_stop_and_no_two() {
    let mut cluster = Cluster::start(3, &REDIS_MODE);
    assert_eq!(stop_each(&mut cluster, None, &["0", "5"]), [0; 3]);
    forecast(&cluster[0], &[], "n1");
    let (can_stop, said) = node_command(&cluster[0], &["can-stop", "n1"]);
    assert!(
        can_stop && said.contains("0 of 64 partitions") && said.ends_with("n1 may be stopped\n"),
        "{said}"
    );
    let (can_stop, said) = node_command(&cluster[0], &["can-stop", "n2", "n3", "n2"]);
    let parts =
        ["16 of 64 partitions", "in databases 0, 1, 2,", "1 of 3 voters", "do not stop n2 and n3 now"];
    assert!(!can_stop && parts.iter().all(|part| said.contains(part)), "{said}");
    let (can_stop, said) = node_command(&cluster[0], &["can-stop", "n9"]);
    assert!(!can_stop && said.contains("no member is called n9"), "{said}");
}

#[test]
fn fallback_nodes_count_for_an_available_database_but_not_for_a_strong_one() {
    let mut cluster = Cluster::start(5, &["--partitions", "64", "--memory", "64M"]);
    let databases =
        |cluster: &Cluster| forecast(&cluster[0], &["n5"], "n4")["refusing_databases"].to_string();
    done(&["keyspace", "create", "2", "--admin", &cluster[0].url()]);
    cluster[4].kill();
    wait_down(&cluster[0], "n5");
    assert_eq!(databases(&cluster), "[1]");
    cluster[3].kill();
    wait_down(&cluster[0], "n4");
    let keys = ["0", "2"].map(|database| (database, keys_of(&cluster[0], database)));
    until_true(PATIENCE, "the available databases serve", || refused_at(&cluster[0], &keys).is_empty());
}

#[test]
fn a_member_that_cannot_be_asked_or_takes_no_writes_counts_as_missing() {
    let mut cluster = Cluster::start(3, &REDIS_MODE);
    dataset::write(&cluster[0], 0..dataset::count_of(10), 0);
    cluster.wait_agreed(PATIENCE);
    cluster[2].signal(Signal::STOP);
    let (can_stop, said) = node_command(&cluster[0], &["can-stop", "n2"]);
    assert!(!can_stop && said.contains("n3 counts as missing"), "{said}");
    assert_eq!(forecast(&cluster[0], &["n3"], "n3")["can_stop"], true);

    cluster[2].kill();
    cluster[2].spawn(&["--disk-max", "8M"]);
    until(PATIENCE, "the full disk counts", || match node_command(&cluster[0], &["can-stop", "n2"]) {
        (false, said) if said.contains("n3 counts as missing: it takes no writes") => Ok(()),
        (_, said) => Err(said),
    });
    cluster[1].terminate();
    wait_down(&cluster[0], "n2");
    assert_ne!(ask(&mut cluster[0].client(), "SET k 1").error(), "");
}
