//! Where the load is: the heat of partitions, their hottest and largest keys, and the slow log.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{INCR, ask, client, pipeline, play, send, shown};
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::problems::get;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const STRONG: [&str; 8] = ["--partitions", "64", "--memory", "64M", "--mode", "strong", "--shards", "2"];
/// It works for far longer than the threshold of the slow log, and sets its key if it has one.
const SLOW: &str = "for\ti=1,2e7\tdo\tend\treturn\tKEYS[1]\tand\tredis.call('incr',KEYS[1])";

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().unwrap().iter()
}

fn sum_of(row: &Value) -> u64 {
    items(&row["values"]).map(|value| value.as_u64().unwrap()).sum()
}

/// The partition of a key, and the names of its owners.
fn place_of(node: &Node, database: &str, key: &str) -> (usize, BTreeSet<String>) {
    let text = ask(&mut client(node, database), &format!("KV.EXPLAIN {key}")).text().unwrap();
    let explained: Value = serde_json::from_str(&text).unwrap();
    let owners = items(&explained["owners"]).map(|owner| owner["name"].as_str().unwrap().into());
    (explained["partition"].as_u64().unwrap() as usize, owners.collect())
}

/// Waits until the steps of a partition add up to so many requests, and returns its row.
fn counted(node: &Node, database: &str, partition: usize, requests: u64) -> Value {
    let row = || {
        let row = get(node, &format!("/keyspace/{database}/heat"))["partitions"][partition].take();
        if sum_of(&row) == requests { Ok(row) } else { Err(row.to_string()) }
    };
    until(PATIENCE, &format!("partition {partition} has had {requests} requests"), row).0
}

fn names_in(answer: &Value) -> Vec<&str> {
    items(&answer["keys"]).map(|it| it["key"].as_str().unwrap()).collect()
}

#[test]
fn each_command_counts_once_in_its_partition_whichever_node_it_has_reached() {
    for (node_count, flags) in [(1, &STRONG[..]), (4, &STRONG), (4, &STRONG[..4])] {
        let cluster = Cluster::start(node_count, flags);
        let (value, (partition, owners)) = ("v".repeat(10_000), place_of(&cluster[0], "0", "{a}"));
        let pair = [format!("SET {{a}}1 {value}"), "GET {a}1".into()];
        // The answers to the last reads are too many for one batch.
        let reads = std::iter::repeat_n(pair[1].clone(), 300);
        let lines: Vec<String> = pair.iter().cloned().cycle().take(50).chain(reads).collect();
        for node in &cluster.nodes {
            assert!(pipeline(&mut node.client(), &lines).iter().all(|it| it.error().is_empty()));
        }
        let requests = (lines.len() * node_count) as u64;
        let row = counted(&cluster[0], "0", partition, requests);
        assert_eq!(serde_json::from_value::<BTreeSet<String>>(row["owners"].clone()).unwrap(), owners);
        assert_eq!((&row["keys"], row["bytes"].as_u64() > Some(10_000)), (&json!(1), flags == STRONG));
        let of = |measure| get(&cluster[0], &format!("/heat?measure={measure}"));
        let bytes = sum_of(&of("bytes")["partitions"][partition]);
        assert!((requests * 10_000..requests * 10_200).contains(&bytes), "{bytes}");
        assert!(sum_of(&of("time")["partitions"][partition]) > 0);
        let heat = of("requests");
        assert_eq!(items(&heat["partitions"]).map(sum_of).sum::<u64>(), requests);
        assert_eq!(items(&heat["nodes"]).map(sum_of).sum::<u64>(), requests);
        assert_eq!(items(&get(&cluster[0], "/keyspace/1/heat")["partitions"]).map(sum_of).sum::<u64>(), 0);
        assert_eq!(items(&get(&cluster[0], "/history?by=node")["nodes"]).count(), node_count);
        let metrics = http::get(cluster[0].admin, "/metrics").unwrap().text();
        assert!(!metrics.contains("partition=\""));
    }
}

#[test]
fn the_hottest_keys_are_those_that_commands_and_scripts_really_use() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let others: Vec<String> = (0..50).map(|number| format!("cold:{number}")).collect();
    let uses = [
        ("limit", format!("EVAL {INCR} 1 limit")),
        ("undeclared", "EVAL return\tredis.call('get','undeclared') 1 unused".into()),
        ("last", format!("MGET {} last last last last last last last last", others.join(" "))),
        ("queue", "RPUSH queue job".into()),
    ];
    for (database, (key, line)) in uses.into_iter().enumerate() {
        let mut client = client(&cluster[database % 3], &database.to_string());
        until(PATIENCE, &format!("{key} is the hottest key"), || {
            pipeline(&mut client, &vec![line.clone(); 100]);
            let hot = get(&cluster[0], &format!("/keyspace/{database}/hot"));
            assert!(!names_in(&hot).contains(&"unused"));
            if names_in(&hot).first() == Some(&key) { Ok(()) } else { Err(hot.to_string()) }
        });
    }
    let partition = place_of(&cluster[0], "3", "queue").0;
    let within = |partition| get(&cluster[1], &format!("/keyspace/3/hot?partition={partition}"));
    assert_eq!((names_in(&within(partition)), names_in(&within(partition + 1))), (vec!["queue"], vec![]));
    assert_eq!(items(&get(&cluster[2], "/keyspace/3/heat")["partitions"]).count(), 1);
}

/// The entries of `SLOWLOG GET 50`, each as its words and the name of its client.
fn slow_entries(node: &Node) -> Vec<String> {
    let log = ask(&mut node.client(), "SLOWLOG GET 50");
    let entry = |entry: &Reply| format!("{} {}", shown(&entry.items()[3]), shown(&entry.items()[5]));
    log.items().iter().map(entry).collect()
}

#[test]
fn the_slow_log_keeps_a_script_with_its_own_work_among_those_that_have_waited_for_it() {
    let cluster = Cluster::start(4, &STRONG);
    let partition = place_of(&cluster[0], "0", "{a}").0;
    // One of these nodes leads the partition, and one does not even own it.
    for node in &cluster.nodes {
        let mut client = node.client();
        play(&mut client, "CLIENT SETNAME cause");
        let mut lines = vec![format!("EVAL {INCR} 1 {{a}}quick"), format!("EVAL {SLOW} 1 {{a}}report")];
        lines.extend((0..300).map(|number| format!("SET {{a}}{number} 1")));
        pipeline(&mut client, &lines);
        let entries = slow_entries(node);
        let is_cause = |it: &&String| it.starts_with("[EVAL for") && it.contains("(own work: ");
        assert!(entries.iter().find(is_cause).is_some_and(|it| it.ends_with("] cause")), "{entries:?}");
        assert!(entries.iter().any(|it| it.contains("(waited with ")), "{entries:?}");
    }
    let log = get(&cluster[0], &format!("/slowlog?partition={partition}"));
    let causes: Vec<_> = items(&log["commands"]).filter(|it| it["key"] == "{a}report").collect();
    assert_eq!(causes.len(), 4, "{log}");
    assert!(causes.iter().all(|it| it["work_us"].as_u64() <= it["took_us"].as_u64()), "{log}");
    assert_eq!(
        get(&cluster[0], &format!("/slowlog?keyspace=1&partition={partition}"))["commands"],
        json!([])
    );
}

#[test]
fn long_work_is_logged_without_a_journal_in_a_transaction_and_after_its_client_has_gone() {
    let cluster = Cluster::start(1, &STRONG);
    let has_worked = |begin: &str| {
        slow_entries(&cluster[0]).iter().any(|it| it.starts_with(begin) && it.contains("(own work: "))
    };
    play(&mut cluster[0].client(), &format!("EVAL {SLOW} 0\n MULTI\n SET k 1\n EVAL {SLOW} 1 k\n EXEC"));
    assert!(has_worked("[EVAL for") && has_worked("[EXEC"), "{:?}", slow_entries(&cluster[0]));
    play(&mut cluster[0].client(), "SLOWLOG RESET");
    let mut leaving = cluster[0].client();
    send(&mut leaving, &format!("CLIENT SETNAME leaving\nEVAL {SLOW} 1 k"));
    until_true(PATIENCE, "the script is under way or done", || {
        ask(&mut cluster[0].client(), "CLIENT LIST").text().unwrap().contains("cmd=eval")
    });
    drop(leaving);
    until_true(PATIENCE, "the script is logged", || has_worked("[EVAL"));
}

/// Follows the cursor of `/largest`, and returns the names of the three largest keys.
fn largest(node: &Node, path: &str) -> Vec<String> {
    let (mut found, mut cursor) = (BTreeSet::new(), json!(0));
    while !cursor.is_null() {
        let mut page = get(node, &format!("{path}&cursor={cursor}"));
        found.extend(
            items(&page["keys"]).map(|it| (it["bytes"].as_u64(), it["key"].as_str().unwrap().to_owned())),
        );
        cursor = page["cursor"].take();
    }
    found.into_iter().rev().take(3).map(|(_, key)| key).collect()
}

#[test]
fn any_node_finds_the_largest_keys_of_a_partition_without_adding_to_its_load() {
    let mut cluster = Cluster::start(4, &STRONG[..4]);
    let (partition, owners) = place_of(&cluster[0], "1", "{a}");
    let mut lines: Vec<String> = (0..5_000).map(|number| format!("SET {{a}}{number} v")).collect();
    lines.extend(
        [("second", 20_000), ("third", 9_000)]
            .map(|(key, bytes)| format!("SET {{a}}{key} {}", "v".repeat(bytes))),
    );
    lines.extend([format!("SET {{a}}gone {}", "v".repeat(90_000)), "DEL {a}gone".into()]);
    for database in ["0", "1"] {
        assert!(pipeline(&mut client(&cluster[0], database), &lines).iter().all(|it| it.error().is_empty()));
    }
    pipeline(&mut client(&cluster[0], "1"), &vec![format!("RPUSH {{a}}first {}", "v".repeat(100)); 500]);
    cluster.wait_agreed(PATIENCE);
    let path = |database| format!("/keyspace/{database}/largest?partition={partition}");
    for node in &cluster.nodes {
        assert_eq!(largest(node, &path(0))[..2], ["{a}second", "{a}third"]);
        assert_eq!(largest(node, &path(1)), ["{a}first", "{a}second", "{a}third"]);
    }
    counted(&cluster[0], "1", partition, lines.len() as u64 + 500);
    let picture =
        |database| get(&cluster[0], &format!("/picture?key=%7Ba%7Dfirst&keyspace={database}"))["key"].take();
    assert_eq!((&picture(1)["collection"]["length"], &picture(0)["copies"]), (&json!(500), &json!([])));
    for path in
        ["/largest?partition=64", "/largest", "/heat?measure=x", "/picture?keyspace=9", "/hot?partition=x"]
    {
        assert_eq!(http::get(cluster[0].admin, path).unwrap().status, 400, "{path}");
    }

    let stranger = (0..4).find(|index| !owners.contains(&cluster[*index].name)).unwrap();
    let mut others = (0..4).filter(|index| *index != stranger);
    others.by_ref().take(2).for_each(|index| cluster[index].kill());
    assert_eq!(largest(&cluster[stranger], &path(1))[0], "{a}first");
    others.for_each(|index| cluster[index].kill());
    assert_eq!(http::get(cluster[stranger].admin, &path(1)).unwrap().status, 503);
}

#[test]
fn keys_are_shown_only_to_users_who_may_read_them() {
    let cluster = Cluster::start(1, &[&REDIS_MODE[..], &["--slowlog-log-slower-than", "0"]].concat());
    play(
        &mut cluster[0].client(),
        &format!(
            "SET a:text v\n RPUSH a:list v\n EVAL {SLOW} 1 secret\n GET secret
             ACL SETUSER root on >pw ~* +@all
             ACL SETUSER monitor on >pw +info
             ACL SETUSER ann on >pw %R~a:* +get +scan +info +slowlog|get"
        ),
    );
    let read = |user: &str, path: &str| {
        let login = format!("Bearer {user}:pw");
        let answer = http::request(cluster[0].admin, "GET", path, &[("Authorization", &login)], &[]).unwrap();
        (answer.status, answer.text())
    };
    let largest = format!("/largest?partition={}", place_of(&cluster[0], "0", "k").0);
    for path in ["/hot", "/slowlog", &largest] {
        assert!(read("root", path).1.contains("secret"), "{path}");
        assert!(["ann", "monitor"].iter().all(|user| !read(user, path).1.contains("secret")), "{path}");
    }
    let seen = read("ann", &largest).1;
    assert!(seen.contains("a:text") && !seen.contains("a:list"), "{seen}");
    assert_eq!((read("monitor", "/heat").0, read("monitor", &largest).0), (200, 403));
}
