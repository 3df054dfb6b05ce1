//! Hashes, lists, sets, sorted sets and streams: the same answers as a real Redis, and what Kvorum adds to them.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::programs::{optional_program, run};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use kvorum_tests::{say, short_or_long};
use std::time::{Duration, Instant};

fn compare_with(redis_server: &str, seeds: &str) {
    let cluster = Cluster::start(3, &[]);
    let ports: Vec<String> = cluster.nodes.iter().map(|node| node.listen.port().to_string()).collect();
    let servers = ["--redis-server", redis_server, "--kvorum", &ports.join(",")];
    let args = [&["tests/clients/comparison/compare.py", "--db", "1", "--seeds", seeds], &servers[..]];
    say(run("python3", &args.concat()).trim());
}

#[test]
fn random_commands_get_the_answers_of_redis_7_0() {
    let version = run("redis-server", &["--version"]);
    if !version.contains("v=7.0.") && !version.contains("v=7.4.") {
        return say(format!("SKIPPED: the comparison knows Redis 7.0 and 7.4, and this is {version}"));
    }
    compare_with("redis-server", short_or_long("1..3", "1..8"));
}

#[test]
fn random_commands_get_the_answers_of_redis_7_4() {
    let Some(redis_server) = optional_program("redis-7.4", "redis-server") else { return };
    compare_with(&redis_server, "1..40");
}

#[test]
fn redis_benchmark_runs_to_its_end_and_redis_cli_finds_the_big_keys() {
    let cluster = Cluster::start(1, &["--durability", "interval"]);
    let port = cluster[0].listen.port().to_string();
    let figures = run("redis-benchmark", &["-p", &port, "--dbnum", "1", "-n", "300", "-c", "4", "--csv"]);
    for name in ["LPUSH", "RPOP", "SADD", "HSET", "SPOP", "ZADD", "ZPOPMIN", "LRANGE_600", "MSET"] {
        assert!(figures.contains(name), "{name} is not in {figures}");
    }
    let found = run("redis-cli", &["-p", &port, "-n", "1", "--bigkeys"]);
    assert!(found.contains("mylist") && found.contains("has 300 items"), "{found}");
}

/// Adds elements, each with so many bytes before its number, by a command such as `RPUSH`.
fn fill(client: &mut Client, command: &str, key: &str, count: usize, bytes: usize) {
    for first in (0..count).step_by(500) {
        let element = |number| format!("{}{number}", "x".repeat(bytes));
        let mut words = vec![command.to_owned(), key.to_owned()];
        for number in first..count.min(first + 500) {
            words.extend(matches!(command, "HSET" | "ZADD").then(|| number.to_string()));
            words.push(element(number));
        }
        let reply = client.ask(&words.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        assert!(reply.integer().is_some(), "{reply:?}");
    }
}

#[test]
fn commands_on_keys_know_the_types() {
    let cluster = Cluster::start(4, &["--allow-split", "1"]);
    let (mut one, mut other) = (client(&cluster[3], "1"), client(&cluster[0], "1"));
    fill(&mut one, "ZADD", "large", 1_000, 0);
    converse(
        &mut one,
        "HSET h a 1 => 1
         XADD x 5-1 a 1 => 5-1
         SET s 1 => OK
         TYPE large => zset
         OBJECT ENCODING large => skiplist
         OBJECT ENCODING h => listpack
         SCAN 0 TYPE stream COUNT 10000 => [0 [x]]
         SCAN 0 TYPE nothing => [0 []]
         MGET h s large => [nil 1 nil]
         EXISTS h s large => 3
         GET h => -WRONGTYPE
         KV.GET h => -WRONGTYPE
         HEXPIRE h 5 XX FIELDS 1 a => [0]
         HTTL h FIELDS 2 a b => [-1 -2]
         ZUNION 2 large h => -CROSSSLOT
         PEXPIREAT large 99999999999999 => 1
         RENAME large moved => OK
         PEXPIRETIME moved => 99999999999999
         ZRANGE moved 998 -1 => [998 999]
         EXISTS large => 0
         RENAME x y => OK
         XADD y 5-* a 2 => 5-2
         PEXPIRE moved 1 => 1
         CONFIG SET list-max-listpack-size -1 => OK
         CONFIG GET list-max-listpack-size => [list-max-listpack-size -1]
         CONFIG SET notify-keyspace-events KEAm => -ERR
         WATCH h => OK",
    );
    converse(&mut other, "HSET h a 2 => 0");
    converse(&mut one, "MULTI => OK\nHDEL h a => QUEUED\nEXEC => nil");
    converse(
        &mut one,
        "MULTI => OK\nLPUSH a 1 => QUEUED\nLMPOP 0 a LEFT => QUEUED\nBLPOP b a 0 => QUEUED\nEXEC => [1 -ERR [a 1]]",
    );
    until_true(PATIENCE, "it has expired", || other.ask(&["ZCARD", "moved"]).unwrap() == Reply::Integer(0));
    converse(&mut other, "ZADD moved 1 new => 1\nZRANGE moved 0 -1 => [new]\nSELECT 0 => OK");
    assert!(other.ask(&["LPUSH", "a", "1"]).unwrap().error().contains("SELECT 1"));
    converse(&mut other, "HGET h a => -NOAPSAFE\nBLPOP a 0 => -NOAPSAFE");
}

#[test]
fn large_answers_keep_their_place_in_a_pipeline_and_too_large_ones_change_nothing() {
    let cluster = Cluster::start(3, &["--request-time", "20000", "--step-max", "17M", "--allow-split", "1"]);
    let mut client = client(&cluster[1], "1");
    fill(&mut client, "RPUSH", "{a}list", 2_000, 1_000);
    for _ in 0..5 {
        client.push(&[b"LRANGE", b"{a}list", b"0", b"-1"]);
        client.push(&[b"PING"]);
        client.push(&[b"LPOP", b"{a}list", b"100"]);
    }
    client.flush().unwrap();
    for round in 0..5 {
        assert_eq!(client.receive().unwrap().items().len(), 2_000 - 100 * round);
        assert_eq!(client.receive().unwrap().text().unwrap(), "PONG");
        assert!(client.receive().unwrap().items()[0].text().unwrap().ends_with(&format!("x{}", 100 * round)));
    }
    let value = vec![b'v'; 6 << 20];
    for _ in 0..3 {
        client.ask_bytes(&[b"RPUSH", b"{a}large", &value]).unwrap().integer().unwrap();
    }
    client.ask_bytes(&[b"HSET", b"hash", b"field", &value]).unwrap();
    converse(
        &mut client,
        "COPY {a}large {a}list REPLACE => -ERR
         RENAME {a}large elsewhere => -ERR
         HRANDFIELD hash -20 WITHVALUES => -ERR
         LLEN {a}list => 1500
         RENAME {a}large {a}list => OK",
    );
    assert!(client.ask(&["LRANGE", "{a}list", "0", "-1"]).unwrap().items() == vec![Reply::Bulk(value); 3]);
}

#[test]
fn large_collections_survive_kills_and_move_to_a_new_member() {
    let mut cluster = Cluster::start(3, &[]);
    let mut first = client(&cluster[0], "1");
    let keys: Vec<String> = (0..8).map(|number| format!("key{number}")).collect();
    for (key, command) in keys.iter().zip(["RPUSH", "SADD", "HSET", "ZADD"].iter().cycle()) {
        fill(&mut first, command, key, 3_000, 20);
    }
    cluster[2].kill();
    converse(
        &mut first,
        "LTRIM key0 1000 -1 => OK\nDEL key5 => 1\nSADD key5 new => 1\nZREMRANGEBYRANK key3 0 1999 => 2000",
    );
    cluster.spawn(2);
    cluster.add(&[]);
    cluster.spawn(3);
    cluster.wait_whole();
    cluster[0].kill();
    let mut last = client(&cluster[3], "1");
    for (read, count) in [
        (&["LRANGE", "key0", "0", "-1"][..], 2_000),
        (&["SMEMBERS", "key1"], 3_000),
        (&["HKEYS", "key2"], 3_000),
        (&["ZRANGE", "key3", "0", "-1"], 1_000),
        (&["LRANGE", "key4", "0", "-1"], 3_000),
        (&["SMEMBERS", "key5"], 1),
        (&["HVALS", "key6"], 3_000),
        (&["ZRANGEBYSCORE", "key7", "0", "9999"], 3_000),
    ] {
        assert_eq!(last.ask(read).unwrap().items().len(), count, "{read:?}");
    }
}

/// Each pop is a step with its elements as the answer, so owners that fall behind get as many bytes again as the list has.
#[test]
fn a_list_that_has_filled_the_disks_can_be_emptied() {
    let cluster = Cluster::start(3, &["--disk-max", "32M"]);
    let (mut client, mut random) = (client(&cluster[0], "1"), kvorum_core::base::Random::new(1));
    let mut push = |client: &mut Client| {
        let bytes: Vec<u8> = (0..6_250).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        client
            .ask_bytes(&[&b"RPUSH"[..], b"jobs"].into_iter().chain(bytes.chunks(1_000)).collect::<Vec<_>>())
            .unwrap()
    };
    until_true(PATIENCE, "the disks are full", || {
        (0..100).any(|_| push(&mut client).error().contains("no space left"))
    });
    // Pops are slow if two owners have fallen behind already.
    let until = Instant::now() + Duration::from_secs(15);
    while Instant::now() < until && client.ask(&["LPOP", "jobs", "20"]).unwrap() != Reply::Null {}
    until_true(PATIENCE, "it is deleted", || client.ask(&["DEL", "jobs"]).unwrap().integer().is_some());
    until_true(PATIENCE, "there is room again", || push(&mut client).integer().is_some());
}

#[test]
fn newer_commands_get_the_answers_of_redis_8_and_valkey_9() {
    for (name, program) in [("redis-8.8", "redis-server"), ("valkey-9", "valkey-server")] {
        let Some(server) = optional_program(name, program) else { continue };
        let cluster = Cluster::start(1, &["--mode", "redis", "--durability", "interval"]);
        let port = cluster[0].listen.port().to_string();
        say(run("python3", &["tests/clients/comparison/newer_commands.py", &server, &port]).trim());
    }
}

#[test]
fn valkey_benchmark_runs_all_its_tests_in_redis_mode() {
    let Some(benchmark) = optional_program("valkey-9", "valkey-benchmark") else { return };
    let cluster = Cluster::start(3, &["--mode", "redis"]);
    let figures = run(benchmark, &["-p", &cluster[0].listen.port().to_string(), "-n", "2000", "--csv"]);
    assert!(["FUNCTION LOAD", "FCALL"].iter().all(|name| figures.contains(name)), "{figures}");
}
