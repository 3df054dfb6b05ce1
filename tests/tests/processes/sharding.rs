//! `kvorum keyspace shard`: its check, the rehearsal, the copy and its stops, and the database afterwards.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::cluster_port::{add_cluster_port, cluster_address, master, wait_masters};
use kvorum_tests::command_line::{Following, done, restored, run};
use kvorum_tests::conversation::{
    ask, ask_until_done, blocked, client, converse, info, line_of, next, pipeline, play,
};
use kvorum_tests::node::{Node, PATIENCE, complaint};
use kvorum_tests::problems::{get, status, wait_no_problems, wait_problem};
use kvorum_tests::resp::Client;
use kvorum_tests::wait::{until, until_true};
use kvorum_tests::{caches, dataset, http};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Instant;

const STRING_COUNT: usize = 300;
/// Its slot is 69. That lies in partition 0 of 64, where a single database 0 has its keys.
const TAG_OF_SOURCE: &str = "{t29}";

/// Runs `kvorum keyspace shard`, checks its exit status, and returns all that it has said.
#[track_caller]
fn shard(node: &Node, words: &str, exit_status: i32) -> String {
    let words: Vec<&str> = ["keyspace", "shard"].into_iter().chain(words.split(' ')).collect();
    let output = run(node, &words);
    let said = String::from_utf8_lossy(&output.stdout).into_owned() + &complaint(&output);
    assert_eq!(output.status.code(), Some(exit_status), "{words:?}: {said}");
    said
}

#[track_caller]
fn assert_says(said: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(said.contains(part), "`{part}` is missing in:\n{said}"));
}

fn stage(node: &Node) -> Value {
    get(node, "/sharding/0")["stage"].clone()
}

/// Writes keys of each type to database 0, small and large ones, and some in slots of the source's partition.
fn fill(node: &Node) {
    let mut lines: Vec<String> = (0..STRING_COUNT).map(|n| format!("SET k{n} {n}")).collect();
    for (tag, count) in [("small", 3), ("large", 1_000), (TAG_OF_SOURCE, 1_000)] {
        let each = |item: fn(usize) -> String| (0..count).map(item).collect::<Vec<_>>().join(" ");
        lines.extend([
            format!("RPUSH {tag}:list {}", each(|n| format!("e{n}"))),
            format!("SADD {tag}:set {}", each(|n| format!("e{n}"))),
            format!("HSET {tag}:hash {}", each(|n| format!("e{n} {n}"))),
            format!("ZADD {tag}:zset {}", each(|n| format!("{n} e{n}"))),
            format!("HEXPIRE {tag}:hash 3600 FIELDS 1 e1"),
            format!("SET {tag}:lease 1 EX 3600"),
        ]);
        lines.extend((1..=count.min(200)).map(|n| format!("XADD {tag}:stream {n}-1 f {n}")));
        lines.push(format!("XGROUP CREATE {tag}:stream g 0"));
        lines.push(format!("XREADGROUP GROUP g w COUNT 2 STREAMS {tag}:stream >"));
    }
    let replies = pipeline(&mut node.client(), &lines);
    replies.iter().for_each(|reply| assert_eq!(reply.error(), ""));
    // The order of that pipeline does not matter.
    play(&mut node.client(), "CONFIG RESETSTAT");
}

/// Checks that database 0 has all that [`fill`] writes, and nothing else.
fn assert_filled(node: &Node) {
    let mut client = node.client();
    let count = ask_until_done(&mut client, &[b"KEYS", b"*"]).items().len();
    assert_eq!(count, STRING_COUNT + 3 * 6);
    (0..STRING_COUNT).for_each(|n| converse(&mut client, &format!("GET k{n} => {n}")));
    for (tag, count) in [("small", 3), ("large", 1_000), (TAG_OF_SOURCE, 1_000)] {
        let last = count - 1;
        let reads = format!(
            "LINDEX {tag}:list {last} => e{last}
             SISMEMBER {tag}:set e{last} => 1
             HGET {tag}:hash e{last} => {last}
             ZRANK {tag}:zset e{last} => {last}
             XLEN {tag}:stream => {}
             XPENDING {tag}:stream g => [2 1-1 2-1 [[w 2]]]",
            count.min(200)
        );
        converse(&mut client, &reads);
        for whole in ["LRANGE :list 0 -1", "SMEMBERS :set", "HKEYS :hash", "ZRANGE :zset 0 -1"] {
            assert_eq!(
                ask(&mut client, &whole.replace(':', &format!("{tag}:"))).items().len(),
                count,
                "{whole}"
            );
        }
        assert!(ask(&mut client, &format!("TTL {tag}:lease")).integer() > Some(0));
        assert!(ask(&mut client, &format!("HTTL {tag}:hash FIELDS 1 e1")).items()[0].integer() > Some(0));
    }
}

fn partition_of(client: &mut Client, key: &str) -> u64 {
    let explained = ask(client, &format!("KV.EXPLAIN {key}")).text().unwrap();
    serde_json::from_str::<Value>(&explained).unwrap()["partition"].as_u64().unwrap()
}

fn assert_sharded(node: &Node) {
    let mut client = node.client();
    let partitions: BTreeSet<u64> = (0..100).map(|n| partition_of(&mut client, &format!("k{n}"))).collect();
    assert!(partitions.len() > 10 && !partitions.contains(&0), "{partitions:?}");
    assert_eq!(partition_of(&mut client, TAG_OF_SOURCE), 1);
    play(&mut client, "SINTER a b -> CROSSSLOT");
    assert_eq!(info(&mut client, "redis_mode"), "standalone");
    let status = status(node);
    assert!(
        status["sharding"].is_null() && !status["single_databases"].as_array().unwrap().contains(&json!(0))
    );
}

#[test]
fn the_check_adds_up_each_cause_and_misses_no_member() {
    let mut cluster = Cluster::start(3, &REDIS_MODE);
    play(&mut cluster[1].client(), "MSET {a}1 1 {a}2 2\n LMOVE {q}a {q}b LEFT LEFT");
    play(&mut client(&cluster[1], "3"), "SINTER a b");
    let clean = shard(&cluster[0], "0 --check", 0);
    assert_says(&clean, &["None of them", "only within a slot", "disconnected once"]);

    for node in &cluster.nodes {
        play(&mut node.client(), "LMOVE waiting\x1b[2J running LEFT LEFT");
    }
    play(
        &mut cluster[2].client(),
        "EVAL return\tredis.call('get','b') 1 a
         EVAL return\tredis.call('keys','*') 1 a
         RPUSH ids 1
         SORT ids BY weight:*
         MSET a 1 b 2
         FLUSHDB",
    );
    let commands = get(&cluster[0], "/sharding/0/check")["commands"].clone();
    let row = |it: &Value| json!([it["command"], it["cause"], it["is_refused"], it["count"]]);
    assert_eq!(
        json!(commands.as_array().unwrap().iter().map(row).collect::<Vec<_>>()),
        json!([
            ["EVAL", "undeclared-key", true, 1],
            ["KEYS", "all-keys-in-script", true, 1],
            ["LMOVE", "cross-slot", true, 3],
            ["MSET", "split", true, 1],
            ["SORT", "pattern", true, 1],
            ["FLUSHDB", "all-keys", false, 1],
        ])
    );
    for words in ["0 --check", "0 --rehearse", "0 --yes"] {
        let said = shard(&cluster[0], words, 1);
        let example = r#""waiting\u{1b}[2J" and "running""#;
        assert_says(&said, &["LMOVE would be refused", "3 times", example, "hash tag", "6 findings"]);
        assert_says(
            &said,
            &[
                "MSET would be refused",
                "--allow-split",
                "FLUSHDB would no longer be atomic",
                "--accept-changes",
            ],
        );
    }
    shard(&cluster[0], "0 --check --accept-changes", 0);
    assert_says(&shard(&cluster[0], "0 --accept-changes", 1), &["cannot be undone", "--yes"]);
    assert_eq!(stage(&cluster[0]), "single");

    cluster.nodes.iter().for_each(|node| play(&mut node.client(), "CONFIG RESETSTAT"));
    shard(&cluster[0], "0 --check", 0);
    cluster[2].kill();
    assert_says(&shard(&cluster[0], "0 --yes", 1), &["n3 does not answer", "1 finding;"]);
}

#[test]
fn the_check_finds_a_push_behind_a_write_of_another_slot_and_follows_allow_split() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let mut client = cluster[0].client();
    let harmless: [&[&str]; 6] = [
        &["SET a 1", "SET b 2", "HSET c f 3"],
        &["HSET {q}job f 1", "RPUSH {q}list job", "XADD {q}stream * job 1"],
        &["GET a", "RPUSH queue job", "SET b 2"],
        &["SET a 1"],
        &["RPUSH queue job"],
        &["MGET a b", "EXISTS a b"],
    ];
    harmless.iter().for_each(|lines| _ = pipeline(&mut client, lines));
    shard(&cluster[0], "0 --check", 0);

    pipeline(&mut client, &["HSET job f 1", "RPUSH queue job", "RPUSH queue job"]);
    pipeline(&mut client, &["SET a 1", "SET {s}b 1", "XADD {s}stream * job 1"]);
    play(&mut client, "CONFIG SET allow-split 0\n MSET a 1 b 2\n MGET a b");
    let said = shard(&cluster[0], "0 --yes", 1);
    assert_says(&said, &["RPUSH could pass an earlier write", "XADD could pass", "\"queue\"", "4 findings"]);
    assert_says(&said, &["MSET would no longer be atomic", "MGET would no longer be atomic"]);
}

#[test]
fn a_rehearsal_refuses_on_each_node_until_it_is_cancelled() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    let mut clients: Vec<Client> = cluster.nodes.iter().map(Node::client).collect();
    shard(&cluster[0], "0 --cancel", 0);
    (0..2).for_each(|_| drop(shard(&cluster[0], "0 --rehearse", 0)));
    for client in &mut clients {
        play(
            client,
            "SINTER a b -> CROSSSLOT\n SINTER {t}a {t}b\n MSET a 1 b 2 -> CROSSSLOT\n SET a 1\n SET b 2",
        );
    }
    play(&mut client(&cluster[1], "1"), "SINTER a b");
    let url = cluster[1].url();
    assert_says(&done(&["status", "--admin", &url]), &["sharding of database 0: rehearsing"]);
    let listed = done(&["keyspace", "list", "--admin", &url]);
    assert!(listed.lines().nth(1).unwrap().ends_with("rehearsing"), "{listed}");
    assert_says(&shard(&cluster[0], "1 --rehearse", 1), &["keyspace 0 is being sharded"]);

    shard(&cluster[1], "0 --cancel --yes", 0);
    for client in &mut clients {
        play(client, "SINTER x y");
        converse(client, "MGET a b => [1 2]");
    }
    assert!(status(&cluster[0])["sharding"].is_null());
}

#[test]
fn an_empty_database_is_sharded_for_good() {
    let mut cluster = Cluster::lone(&["--mode", "strong", "--single"]);
    let node = &mut cluster[0];
    assert_says(&shard(node, "1 --yes", 1), &["keyspace 1 is not single"]);
    assert_says(&shard(node, "9 --check", 1), &["there is no keyspace 9"]);
    shard(node, "0 --check --cancel", 2);
    done(&["keyspace", "alter", "0", "--durability", "interval", "--admin", &node.url()]);
    for words in ["0 --check", "0 --yes --accept-changes"] {
        assert_says(&shard(node, words, 1), &["--durability always"]);
    }
    done(&["keyspace", "alter", "0", "--durability", "always", "--admin", &node.url()]);

    assert_says(&shard(node, "0 --yes", 0), &["The switch cannot be undone", "keyspace 0 is sharded"]);
    for words in ["0", "0 --check", "0 --rehearse"] {
        assert_says(&shard(node, words, 0), &["sharded already"]);
    }
    assert_says(&shard(node, "0 --cancel", 1), &["cannot be undone", "restore a backup"]);
    fill(node);
    node.kill();
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    assert_sharded(node);
    assert_filled(node);
    let log = node.log();
    assert!(!log.contains("--single is ignored") && !log.contains("--mode strong is ignored"), "{log}");
    wait_no_problems(node);
}

#[test]
fn only_an_administrator_sees_the_check_or_changes_the_stage() {
    let cluster = Cluster::lone(&["--mode", "redis"]);
    let node = &cluster[0];
    let ask = |method, path, login| {
        http::request(node.admin, method, path, &[("Authorization", login)], &[]).unwrap().status
    };
    play(
        &mut node.client(),
        "ACL SETUSER ann on >secret ~* +@all -@admin\n ACL SETUSER bob on >secret ~* &* +@all",
    );
    for (method, path) in [("GET", "/sharding/0/check"), ("POST", "/sharding/0?action=cancel")] {
        assert_eq!(
            [ask(method, path, "Bearer ann:secret"), ask(method, path, "Bearer bob:secret")],
            [403, 200]
        );
    }
    for path in ["/sharding/0", "/sharding/0?action=switch", "/sharding/0?action=begin&epoch=x"] {
        assert_eq!(ask("POST", path, "Bearer bob:secret"), 400, "{path}");
    }
}

#[test]
fn each_type_survives_the_sharding_of_three_nodes_and_a_join() {
    let mut cluster = Cluster::start(3, &REDIS_MODE);
    fill(&cluster[0]);
    shard(&cluster[1], "0 --yes", 0);
    cluster.nodes.iter().for_each(assert_sharded);
    assert_filled(&cluster[2]);
    play(&mut client(&cluster[0], "1"), "SINTER a b");

    cluster.add(&REDIS_MODE);
    cluster.spawn(3);
    cluster.wait_whole();
    assert_sharded(&cluster[3]);
    assert_filled(&cluster[3]);
    let count = STRING_COUNT + 3 * 6;
    for node in &cluster.nodes {
        until(PATIENCE, "each node counts one copy of all keys", || {
            let line = line_of(&mut node.client(), &["INFO", "keyspace"], "db0").unwrap_or_default();
            let size = status(node)["sizes"]["0"].clone();
            let is_right = line.starts_with(&format!("keys={count},")) && size["keys"] == count;
            if is_right && size["nodes"].is_null() { Ok(()) } else { Err(format!("{line}, {size}")) }
        });
        let held = node.metric("kvorum_database_keys{database=\"0\"}");
        assert!(0.0 < held && held < count as f64, "{} holds {held} keys", node.name);
    }
}

#[test]
fn a_copy_without_room_stops_and_has_two_exits() {
    let mut cluster = Cluster::lone(&["--mode", "redis"]);
    let (node, count) = (&mut cluster[0], dataset::count_of(10));
    let restart = |node: &mut Node, flags: &[&str]| {
        node.terminate();
        node.spawn(flags);
        node.wait_ready();
    };
    dataset::write(node, 0..count, 0);
    restart(node, &["--disk-max", "20M"]);
    until_true(PATIENCE, "the check sees the lack of room", || {
        get(node, "/sharding/0/check")["disks"][0]["missing_bytes"].as_u64() > Some(0)
    });
    play(&mut node.client(), "SINTER a b");
    assert_says(&shard(node, "0 --yes", 1), &["n1 has no room", "SINTER", "2 findings"]);
    let exits = ["no room", "`kvorum keyspace shard 0` again", "`kvorum keyspace shard 0 --cancel`"];
    let said = shard(node, "0 --yes --accept-changes", 1);
    assert_says(&said, &exits);
    assert!(!said.contains("attempt 2"), "{said}");
    exits[1..].iter().for_each(|exit| wait_problem(node, "sharding-stopped", exit));
    play(&mut node.client(), "SINTER a b -> CROSSSLOT");
    let said = shard(node, "0 --yes", 1);
    assert!(said.contains("n1 has no room") && !said.contains("SINTER"), "{said}");

    shard(node, "0 --cancel", 0);
    play(&mut node.client(), "SINTER a b");
    assert!(!status(node)["problems"].to_string().contains("sharding-stopped"));
    dataset::assert_written(node, 0..count, 0);

    assert_says(&shard(node, "0 --yes --accept-changes", 1), &exits);
    restart(node, &[]);
    shard(node, "0 --yes", 0);
    assert_sharded(node);
    dataset::assert_written(node, 0..count, 0);
    wait_no_problems(node);
}

#[test]
fn the_copy_ends_beside_clients_that_write_as_fast_as_they_can() {
    const WRITER_COUNT: u64 = 4;
    let cluster = Cluster::start(3, &REDIS_MODE);
    let (count, share) = (dataset::count_of(40), dataset::count_of(2));
    dataset::write(&cluster[0], 0..count, 0);
    let (has_ended, began) = (AtomicBool::new(false), Instant::now());
    let write = |writer: u64| {
        let (node, numbers) = (&cluster[writer as usize % 3], writer * share..(writer + 1) * share);
        let mut round = 0;
        while !has_ended.load(SeqCst) {
            assert!(began.elapsed() < 3 * PATIENCE, "the copy starves: {}", status(node)["sharding"]);
            round += 1;
            dataset::write(node, numbers.clone(), round);
        }
        dataset::assert_written(node, numbers, round);
    };
    let output = std::thread::scope(|scope| {
        for writer in 0..WRITER_COUNT {
            scope.spawn(move || write(writer));
        }
        let output = run(&cluster[0], &["keyspace", "shard", "0", "--yes"]);
        has_ended.store(true, SeqCst);
        output
    });
    assert!(output.status.success(), "{}", complaint(&output));
    assert_sharded(&cluster[1]);
    dataset::assert_written(&cluster[1], WRITER_COUNT * share..count, 0);
}

/// A filled cluster in which each partition has one owner, so that an attempt cannot end while a member is down. Returns it
/// with the index of the copier, and those of the other two nodes.
fn with_sole_owners() -> (Cluster, [usize; 3]) {
    let cluster = Cluster::start(3, &[&REDIS_MODE[..], &["--n", "1", "--r", "1", "--w", "1"]].concat());
    fill(&cluster[0]);
    let owner = status(&cluster[0])["sizes"]["0"]["nodes"][0].clone();
    let copier = cluster.nodes.iter().position(|node| owner == node.name).unwrap();
    (cluster, [0, 1, 2].map(|offset| (copier + offset) % 3))
}

#[test]
fn the_command_respects_a_cancellation_and_outlives_the_copier() {
    let (mut cluster, [copier, absent, witness]) = with_sole_owners();
    let begin = |node: &Node| {
        let command = Following::command(node, &["keyspace", "shard", "0", "--yes", "--accept-changes"]);
        until_true(PATIENCE, "the copier tells its progress", || {
            status(node)["sharding"]["progress"]["total_bytes"].is_u64()
        });
        command
    };
    cluster[absent].kill();

    let mut command = begin(&cluster[copier]);
    let printed = done(&["status", "--admin", &cluster[witness].url()]);
    assert_says(&printed, &[&format!("sharding of database 0: copying on {}, ", cluster[copier].name)]);
    assert_says(&shard(&cluster[witness], "0 --rehearse", 1), &["is being copied"]);
    shard(&cluster[witness], "0 --cancel", 0);
    let (is_done, said) = command.wait();
    assert!(!is_done && said.contains("cancelled"), "{said}");
    assert_eq!(stage(&cluster[copier]), "single");

    let mut command = begin(&cluster[copier]);
    let first = get(&cluster[witness], "/sharding/0")["epoch"].as_u64().unwrap();
    cluster[copier].kill();
    cluster.spawn(copier);
    until_true(PATIENCE, "another attempt has begun", || {
        let state = get(&cluster[witness], "/sharding/0");
        state["stage"] == "copying" && state["unchanged_since"].as_u64() > Some(first + 1)
    });
    // Without --yes and with a member down, it would fail if it did more than follow.
    let mut follower = Following::command(&cluster[witness], &["keyspace", "shard", "0"]);
    cluster.spawn(absent);
    let (is_done, said) = command.wait();
    assert!(is_done && said.contains("attempt 2 of 3"), "{said}");
    let (is_done, said) = follower.wait();
    assert!(is_done, "{said}");
    cluster.wait_whole();
    assert_sharded(&cluster[absent]);
    assert_filled(&cluster[absent]);
}

#[test]
fn the_command_gives_up_after_three_attempts() {
    let (mut cluster, [copier, absent, witness]) = with_sole_owners();
    cluster[absent].kill();
    let mut command =
        Following::command(&cluster[witness], &["keyspace", "shard", "0", "--yes", "--accept-changes"]);
    let mut attempt = None;
    for _ in 0..3 {
        until_true(PATIENCE, "the copier knows of another attempt", || {
            let state = get(&cluster[copier], "/sharding/0");
            let since = state["unchanged_since"].as_u64();
            let is_new = state["stage"] == "copying" && since > attempt;
            attempt = if is_new { since } else { attempt };
            is_new
        });
        cluster[copier].kill();
        cluster.spawn(copier);
        cluster[copier].wait_ready();
    }
    let (is_done, said) = command.wait();
    assert!(!is_done, "{said}");
    assert_says(&said, &["attempt 3 of 3", "has stopped: the node that was copying", "--cancel"]);
    assert_eq!(stage(&cluster[witness]), "stopped");
    assert_filled(&cluster[witness]);
}

#[test]
fn a_backup_of_either_kind_is_restored_into_the_other() {
    let cluster = Cluster::lone(&["--mode", "redis"]);
    let (node, url) = (&cluster[0], cluster[0].url());
    let restore = |name: &str, into: &Node| {
        let folder = cluster.root().join(name);
        done(&["restore", folder.to_str().unwrap(), "--into-cluster", "--admin", &into.url()])
    };
    fill(node);
    shard(node, "0 --rehearse", 0);
    let of_rehearsal = restored(&cluster, "single", &url);
    assert_eq!(stage(&of_rehearsal[0]), "single");
    assert_filled(&of_rehearsal[0]);
    shard(node, "0 --yes", 0);
    assert_filled(node);
    let of_sharded = restored(&cluster, "sharded", &url);
    assert_sharded(&of_sharded[0]);
    assert_filled(&of_sharded[0]);

    play(&mut of_rehearsal[0].client(), "FLUSHALL");
    let said = restore("sharded", &of_rehearsal[0]);
    assert_says(&said, &["Keyspace 0 was sharded in the backup, and is single here"]);
    assert!(!said.contains("Keyspace 1 was"), "{said}");
    assert_filled(&of_rehearsal[0]);
    play(&mut of_rehearsal[0].client(), "SINTER a b");

    play(&mut of_sharded[0].client(), "FLUSHALL");
    let said = restore("single", &of_sharded[0]);
    assert_says(&said, &["Keyspace 0 was single in the backup, and is sharded here"]);
    assert_sharded(&of_sharded[0]);
    assert_filled(&of_sharded[0]);
}

#[test]
fn cluster_clients_are_served_once_database_0_is_sharded() {
    let mut cluster = Cluster::empty().start_with(1, &REDIS_MODE, add_cluster_port);
    // One after the other, so that the owners are the same in each run.
    for index in 1..3 {
        add_cluster_port(cluster.add(&REDIS_MODE));
        cluster.spawn(index);
        cluster.wait_whole();
    }
    fill(&cluster[0]);
    for words in ["0 --cancel", "0 --rehearse"] {
        shard(&cluster[0], words, 0);
        assert_says(ask(&mut master(&cluster[0]), "GET k1").error(), &["`kvorum keyspace shard 0`"]);
        wait_problem(&cluster[0], "cluster-port-unusable", "`kvorum keyspace shard 0`");
    }
    shard(&cluster[0], "0 --yes", 0);
    wait_masters(&cluster.nodes);
    wait_no_problems(&cluster[0]);

    // The slots of partition 0 belong to the first owner of partition 1.
    let partitions = status(&cluster[0])["partitions"].clone();
    assert_ne!(partitions[0]["owners"][0], partitions[1]["owners"][0]);
    let owner = cluster.nodes.iter().find(|node| partitions[1]["owners"][0] == node.name).unwrap();
    let (address, mut client) = (cluster_address(owner).unwrap(), master(owner));
    let slot = ask(&mut client, &format!("CLUSTER KEYSLOT {TAG_OF_SOURCE}")).integer().unwrap();
    let read = format!("LLEN {TAG_OF_SOURCE}:list");
    converse(&mut client, &format!("{read} => 1000\n CLUSTER COUNTKEYSINSLOT {slot} => 6"));
    assert_eq!(ask(&mut client, &format!("CLUSTER GETKEYSINSLOT {slot} 10")).items().len(), 6);
    let first = ask(&mut client, "CLUSTER SLOTS").items()[0].items().to_vec();
    assert!(first[1].integer() >= Some(511) && first[2].items()[1].integer() == Some(address.port().into()));
    let nodes = ask(&mut client, "CLUSTER NODES").text().unwrap();
    assert!(nodes.lines().any(|line| line.contains("myself,master") && line.contains(" 0-")), "{nodes}");
    assert_eq!(ask(&mut client, "CLUSTER SHARDS").items().len(), 3);
    assert_eq!(line_of(&mut client, &["CLUSTER", "INFO"], "cluster_slots_ok").unwrap(), "16384");

    let mut key_count = 0;
    for node in &cluster.nodes {
        let (mut at_port, mut ordinary) = (master(node), node.client());
        if node.name != owner.name {
            assert_eq!(ask(&mut at_port, &read).error(), format!("MOVED {slot} {address}"));
        }
        key_count += ask(&mut at_port, "KEYS *").items().len();
        for (client, mode, is_enabled) in [(&mut at_port, "cluster", "1"), (&mut ordinary, "standalone", "0")]
        {
            assert_eq!(ask(client, "HELLO").field("mode").unwrap().text().unwrap(), mode);
            assert_eq!([info(client, "redis_mode"), info(client, "cluster_enabled")], [mode, is_enabled]);
        }
        converse(&mut ordinary, &format!("{read} => 1000"));
    }
    assert_eq!(key_count, STRING_COUNT + 3 * 6);
}

#[test]
fn clients_that_were_blocked_before_follow_the_rules_of_slots() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    let lines = ["BLMOVE {q}a {q}b LEFT LEFT 0", "BLPOP c d 0", "BLMOVE e f LEFT LEFT 0"];
    let [mut tagged, mut split, mut refused] =
        std::array::from_fn(|at| blocked(&cluster[1], at + 1, lines[at]));
    shard(&cluster[0], "1 --yes --accept-changes", 0);
    let mut writer = client(&cluster[0], "1");
    play(&mut writer, "RPUSH {q}a 1\n RPUSH d 2\n RPUSH e 3");

    assert_eq!([next(&mut tagged), next(&mut split)], ["1", "[d 2]"]);
    assert!(refused.receive().unwrap().error().starts_with("CROSSSLOT"));
    converse(&mut writer, "LLEN {q}b => 1\n LLEN d => 0\n LLEN e => 1\n LLEN f => 0");
}

#[test]
fn a_tracking_client_is_disconnected_at_the_switch_and_can_track_again() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    let track = || {
        let mut tracker = cluster[1].client();
        play(&mut tracker, "HELLO 3\n CLIENT TRACKING on\n GET price");
        tracker
    };
    let mut tracker = track();
    shard(&cluster[0], "0 --yes", 0);
    assert!(tracker.is_closed());

    let mut tracker = track();
    play(&mut cluster[0].client(), "SET price 2");
    assert_eq!(next(&mut tracker), "[invalidate [price]]");
}

#[test]
fn notifications_go_on_after_the_switch() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    let subscribe = || {
        let mut subscriber = cluster[1].client();
        play(&mut subscriber, "SUBSCRIBE __keyevent@0__:set");
        subscriber
    };
    let mut writer = cluster[0].client();
    play(&mut writer, "CONFIG SET notify-keyspace-events E$\n SET before 1");
    let mut subscriber = subscribe();
    shard(&cluster[0], "0 --yes", 0);
    // It hears nothing of the copy.
    assert!(subscriber.is_closed());
    let mut subscriber = subscribe();
    for key in ["a", "b", TAG_OF_SOURCE] {
        play(&mut writer, &format!("SET {key} 1"));
        assert_eq!(next(&mut subscriber), format!("[message __keyevent@0__:set {key}]"));
    }
}

#[test]
fn a_cache_loses_nothing_to_its_copy_and_evicts_afterwards() {
    let cluster = Cluster::lone(&["--mode", "redis"]);
    let mut client =
        caches::limit(&cluster[0], &["--max-bytes", "2M", "--ttl-max", "1h", "--evict", "random"]);
    let value = [b'v'; 1_000];
    // Two copies of these exceed the limit.
    assert_eq!(caches::write(&mut client, 0..1_200, &value, &[]), [""; 0]);
    assert_says(&shard(&cluster[0], "1 --yes", 0), &["It is a cache", "2.00 MiB"]);
    assert_eq!(caches::present(&mut client, 0..1_200), 1_200);
    assert_eq!(info(&mut client, "evicted_keys"), "0");
    assert_eq!(caches::write(&mut client, 1_200..4_000, &value, &[]), [""; 0]);
    until_true(PATIENCE, "the cache is within its limit", || caches::key_count(&mut client) < 2_300);
    assert!(caches::key_count(&mut client) > 1_000);
}
