//! Answers to Redis commands that client libraries and tools depend on.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{info, line_of};
use kvorum_tests::http;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::collections::BTreeSet;
use std::time::Instant;

/// The answers to commands that are sent in one go, as a pipeline does.
fn ask_all(client: &mut Client, commands: &[&str]) -> Vec<Reply> {
    for command in commands {
        let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        client.push(&args);
    }
    client.flush().unwrap();
    commands.iter().map(|_| client.receive().unwrap()).collect()
}

#[test]
fn a_refused_transaction_does_nothing() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    assert_eq!(client.ask(&["SET", "stock", "5"]).unwrap(), Reply::ok());

    let replies = ask_all(
        &mut client,
        &["MULTI", "SET stock 4", "INCR sales", "FLY", "MSET a 1 b 2", "exec", "GET stock"],
    );
    assert_eq!((&replies[0], &replies[1]), (&Reply::ok(), &Reply::Simple("QUEUED".into())));
    assert!(
        replies[2].error().starts_with("NOAPSAFE") && replies[3].error().starts_with("ERR"),
        "{replies:?}"
    );
    assert!(replies[5].error().starts_with("EXECABORT Transaction discarded"), "{:?}", replies[5]);
    assert_eq!(replies[6], Reply::bulk("5"));

    let replies =
        ask_all(&mut client, &["MULTI", "DEL stock", "MULTI", "DISCARD", "EXISTS stock a b", "SET stock 3"]);
    assert!(replies[2].error().starts_with("ERR"), "{replies:?}");
    assert_eq!(replies[3..], [Reply::ok(), Reply::Integer(1), Reply::ok()]);

    // Nothing has begun: as in Redis these two are errors then, and stop nothing.
    let replies =
        ask_all(&mut client, &["EXEC", "DISCARD", "MULTI now", "GET stock", "MULTI", "RESET", "GET stock"]);
    assert!(replies[..3].iter().all(|reply| reply.error().starts_with("ERR")), "{replies:?}");
    assert_eq!(replies[3], Reply::bulk("3"));
    assert_eq!(replies[5..], [Reply::Simple("RESET".into()), Reply::bulk("3")]);

    let replies = ask_all(&mut client, &["MULTI", "SET stock 2", "PERSIST stock", "EXEC", "GET stock"]);
    assert_eq!(replies[3].items(), [Reply::ok(), Reply::Integer(0)]);
    assert_eq!(replies[4], Reply::bulk("2"));
}

#[test]
fn hits_and_misses_count_the_keys_of_steps_once() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    client.ask_inline("SELECT 1");
    client.ask_inline("SET {t}a 1");
    for (commands, counts) in [
        ("MGET {t}a {t}b {t}c", ["1", "2"]),
        ("MGET {t}a other", ["1", "1"]),
        ("MULTI;GET {t}a;SET {t}d 1;GET {t}b;MGET {t}d {t}a;EXEC", ["3", "1"]),
        ("CONFIG SET allow-split 1;MULTI;MGET {t}a {t}b;GET other;EXEC", ["1", "2"]),
    ] {
        client.ask_inline("CONFIG RESETSTAT");
        commands.split(';').for_each(|command| drop(client.ask_inline(command)));
        assert_eq!(
            ["keyspace_hits", "keyspace_misses"].map(|name| info(&mut client, name)),
            counts,
            "{commands}"
        );
    }
}

#[test]
fn info_counts_what_happened() {
    let cluster = Cluster::start(1, &["--max-connections", "2"]);
    let mut client = cluster[0].client();
    for (command, reply) in [
        ("SET a 1", Reply::ok()),
        ("SET b 2 EX 100000", Reply::ok()),
        ("SET c 3 PX 1", Reply::ok()),
        ("GET a", Reply::bulk("1")),
        ("GET none", Reply::Null),
        ("EXISTS a none", Reply::Integer(1)),
    ] {
        assert_eq!(client.ask(&command.split(' ').collect::<Vec<_>>()).unwrap(), reply, "{command}");
    }
    client.ask(&["INCR", "a"]).unwrap();
    client.ask(&["FLY"]).unwrap();
    client.ask(&["FLY"]).unwrap();
    assert_eq!(
        (info(&mut client, "keyspace_hits"), info(&mut client, "keyspace_misses")),
        ("2".into(), "2".into())
    );
    assert_eq!(info(&mut client, "errorstat_ERR"), "count=2");
    assert_eq!(info(&mut client, "errorstat_NOAPSAFE"), "count=1");
    assert_eq!(info(&mut client, "total_error_replies"), "3");
    assert_eq!(info(&mut client, "loading"), "0");
    assert_eq!(info(&mut client, "aof_last_write_status"), "ok");
    until_true(PATIENCE, "the key that has an end is counted, and the one that ended", || {
        let keyspace = line_of(&mut client, &["INFO"], "db0").unwrap_or_default();
        let has_ttl = keyspace.split_once("avg_ttl=").is_some_and(|(_, ttl)| ttl.starts_with('9'));
        keyspace.contains(",expires=1,") && has_ttl && info(&mut client, "expired_keys") == "1"
    });

    // One more than may be; the metrics of the harness come through another port.
    let mut second = cluster[0].client();
    assert_eq!(second.ask(&["PING"]).unwrap(), Reply::Simple("PONG".into()));
    let mut third = Client::connect(cluster[0].listen, PATIENCE).unwrap();
    assert!(third.receive().unwrap().error().contains("max number of clients"));
    assert_eq!(info(&mut client, "rejected_connections"), "1");

    until_true(PATIENCE, "commands come at a rate", || {
        (0..200).for_each(|_| drop(client.ask(&["PING"]).unwrap()));
        info(&mut client, "instantaneous_ops_per_sec").parse::<u64>().unwrap() >= 100
    });
    assert_eq!(client.ask(&["CONFIG", "RESETSTAT"]).unwrap(), Reply::ok());
    assert_eq!(info(&mut client, "keyspace_hits"), "0");
    assert_eq!(line_of(&mut client, &["INFO", "errorstats"], "errorstat_ERR"), None);
    // `INFO` says it, and tools that read both take it for two.
    assert_eq!(line_of(&mut client, &["CLUSTER", "INFO"], "cluster_enabled"), None);
}

fn strings(reply: &Reply) -> Vec<String> {
    reply.items().iter().filter_map(Reply::text).collect()
}

#[test]
fn command_says_where_keys_are_and_what_is_refused() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    let mut ask = |line: &str| client.ask(&line.split(' ').collect::<Vec<_>>()).unwrap();

    let all = ask("COMMAND");
    assert_eq!(ask("COMMAND COUNT"), Reply::Integer(all.items().len() as i64));
    let named = |name: &str| {
        let found = all.items().iter().find(|command| command.items()[0] == Reply::bulk(name));
        found.unwrap_or_else(|| panic!("COMMAND does not name {name}")).items().to_vec()
    };
    let [get, lcs, memory] = ["get", "lcs", "memory"].map(named);
    assert_eq!(strings(&get[6]), ["@read", "@string", "@fast"]);
    assert!(get[7].items().is_empty() && get[8].items().len() == 1);
    let spec = &get[8].items()[0];
    assert_eq!(spec.field("begin_search").and_then(|begin| begin.field("type")), Some(&Reply::bulk("index")));
    // A cluster client finds the node by this, and that refuses.
    assert_eq!(lcs[3..6], [Reply::Integer(1), Reply::Integer(2), Reply::Integer(1)]);
    assert_eq!(strings(&lcs[7]), ["refused"]);
    assert!(ask("LCS k v").error().contains("GET both"));
    let usage = memory[9].items().iter().find(|sub| sub.items()[0] == Reply::bulk("memory|usage")).unwrap();
    assert_eq!(usage.items()[3], Reply::Integer(2));

    assert_eq!(ask("COMMAND INFO config|get nosuch").items()[0].items()[1], Reply::Integer(-3));
    assert_eq!(ask("COMMAND INFO config|get nosuch").items()[1], Reply::Null);
    let list = |reply: Reply| strings(&reply);
    let strings_known = list(ask("COMMAND LIST FILTERBY ACLCAT string"));
    assert!(
        strings_known.contains(&"get".into()) && !strings_known.contains(&"del".into()),
        "{strings_known:?}"
    );
    assert!(list(ask("COMMAND LIST FILTERBY PATTERN config*")).contains(&"config|get".into()));
    assert_eq!(ask("COMMAND LIST FILTERBY NONSENSE x").error(), "ERR syntax error");
    assert_eq!(list(ask("COMMAND GETKEYS MEMORY USAGE k")), ["k"]);
    assert_eq!(list(ask("COMMAND GETKEYS EVAL x 2 a b c")), ["a", "b"]);
    let with_flags = ask("COMMAND GETKEYSANDFLAGS MSET a 1 b 2");
    assert_eq!(with_flags.items().len(), 2);
    assert_eq!(with_flags.items()[1].items()[0], Reply::bulk("b"));
    assert_eq!(strings(&with_flags.items()[1].items()[1]), ["OW", "update"]);
}

#[test]
fn options_are_taken_or_refused_as_in_redis() {
    let cluster = Cluster::start(1, &["--mode", "redis"]);
    let mut client = cluster[0].client();
    let syntax = Reply::Error("ERR syntax error".into());
    for (line, reply) in [
        ("SET k hello EXAT 1 EXAT 9000000200", Reply::ok()),
        ("EXPIRETIME k", Reply::Integer(9_000_000_200)),
        ("SET k hello KEEPTTL KEEPTTL", Reply::ok()),
        ("EXPIRETIME k", Reply::Integer(9_000_000_200)),
        ("SET k v EX 1 PX 1", syntax.clone()),
        ("SET k v EX 1 KEEPTTL", syntax.clone()),
        ("SET k v KEEPTTL EX 1", syntax.clone()),
        ("SET k v NX XX", syntax.clone()),
        ("SET k v NX EX", syntax.clone()),
        ("SET k v NX EX 0", Reply::Error("ERR invalid expire time in 'set' command".into())),
        ("GETEX k EX 5 PERSIST", syntax.clone()),
        ("GETEX k EXAT 5 EXAT 9000000300", Reply::bulk("hello")),
        ("EXPIRETIME k", Reply::Integer(9_000_000_300)),
        ("GETEX k PERSIST PERSIST", Reply::bulk("hello")),
        ("TTL k", Reply::Integer(-1)),
        ("GETRANGE k 1 3", Reply::bulk("ell")),
        ("GETRANGE k -3 -1", Reply::bulk("llo")),
        ("GETRANGE k 3 1", Reply::bulk("")),
        ("GETRANGE k 0 9999", Reply::bulk("hello")),
        ("GETRANGE none 0 -1", Reply::bulk("")),
        ("GETRANGE k 0 x", Reply::Error("ERR value is not an integer or out of range".into())),
        ("SUBSTR k 0 0", Reply::bulk("h")),
        ("CONFIG SET slowlog-log-slower-than -1", Reply::ok()),
        ("SLOWLOG RESET", Reply::ok()),
        ("SLOWLOG GET", Reply::Array(Vec::new())),
        ("SLOWLOG GET 10", Reply::Array(Vec::new())),
        ("SLOWLOG LEN", Reply::Integer(0)),
        ("SLOWLOG RESET", Reply::ok()),
        (
            "CONFIG GET slowlog-max-len",
            Reply::Array(vec![Reply::bulk("slowlog-max-len"), Reply::bulk("128")]),
        ),
        ("AUTH default any", Reply::ok()),
    ] {
        assert_eq!(client.ask(&line.split(' ').collect::<Vec<_>>()).unwrap(), reply, "{line}");
    }
    for (line, seconds) in [("SET k hello EX 1 EX 200", 200), ("GETEX k EX 5 EX 300", 300)] {
        let began = Instant::now();
        assert_eq!(client.ask(&line.split(' ').collect::<Vec<_>>()).unwrap().error(), "", "{line}");
        let left = client.ask(&["TTL", "k"]).unwrap().integer().unwrap();
        let passed = began.elapsed().as_secs_f64().round() as i64;
        assert!((seconds - passed..=seconds).contains(&left), "{line}: TTL {left} after {passed} s");
    }
    assert!(client.ask(&["AUTH", "nobody", "x"]).unwrap().error().starts_with("WRONGPASS"));
    assert!(client.ask(&["HELLO", "3", "AUTH", "nobody", "x"]).unwrap().error().starts_with("WRONGPASS"));
    let hello = client.ask(&["HELLO", "3", "AUTH", "default", "x", "SETNAME", "me"]).unwrap();
    assert_eq!(hello.field("proto"), Some(&Reply::Integer(3)));
    let is_fine = (0..100).any(|_| {
        let time = client.ask(&["TIME"]).unwrap();
        !time.items()[1].text().unwrap().ends_with("000")
    });
    assert!(is_fine, "TIME counts microseconds");
}

/// `GET` and `SET` take a shorter way through the server than `Get` and `Set`.
#[test]
fn how_a_command_is_spelled_changes_no_answer() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    let (longest, too_long) = ("k".repeat(64 << 10), "k".repeat((64 << 10) + 1));
    for database in ["0", "1"] {
        assert_eq!(client.ask(&["SELECT", database]).unwrap(), Reply::ok());
        for key in ["k", "", &longest, &too_long] {
            let answers = [("GET", "SET"), ("Get", "Set")].map(|(get, set)| {
                let commands: [&[&str]; 7] = [
                    &[get, key],
                    &[set, key, "1", "EX", "9"],
                    &[set, key, ""],
                    &["TTL", key],
                    &[get, key],
                    &[get],
                    &["DEL", key],
                ];
                commands.map(|command| client.ask(command).unwrap())
            });
            assert_eq!(answers[0], answers[1], "database {database}, a key of {} bytes", key.len());
            assert_eq!(answers[0][4] == Reply::bulk(""), key != too_long);
        }
    }
}

#[test]
fn nodes_differ_in_what_tools_show_of_their_ids() {
    let cluster = Cluster::start(3, &["--partitions", "64"]);
    let mut client = cluster[0].client();
    let nodes = client.ask(&["CLUSTER", "NODES"]).unwrap().text().unwrap();
    let ids: Vec<&str> = nodes.lines().filter_map(|line| line.split(' ').next()).collect();
    let short: BTreeSet<&str> = ids.iter().map(|id| &id[..8]).collect();
    assert_eq!((ids.len(), short.len()), (3, 3), "{nodes}");
    assert!(ids.iter().all(|id| id.len() == 40));

    // Each node counts the keys of the whole cluster, so a client that adds up all masters must find only one.
    let slots = client.ask(&["CLUSTER", "SLOTS"]).unwrap();
    let [range] = slots.items() else { panic!("{slots:?}") };
    let owners: Vec<String> = range.items()[2..].iter().map(|it| it.items()[2].text().unwrap()).collect();
    let (master, replicas) = owners.split_first().unwrap();
    assert_eq!((nodes.matches("master").count(), replicas.len()), (1, 2), "{nodes}");
    let lines = strings(&client.ask(&["CLUSTER", "REPLICAS", master]).unwrap());
    assert!(lines.iter().all(|line| line.contains(&format!("slave {master} "))), "{lines:?}");
    assert_eq!(lines.iter().map(|line| &line[..40]).collect::<Vec<_>>(), replicas);
    assert_eq!(cluster[2].client().ask(&["CLUSTER", "SLOTS"]).unwrap(), slots);
    assert!(client.ask(&["CLUSTER", "REPLICAS", "nobody"]).unwrap().error().starts_with("ERR Unknown node"));
}

#[test]
fn an_unknown_parameter_of_a_write_is_refused_by_name() {
    let cluster = Cluster::start(1, &[]);
    let host = cluster[0].admin.to_string();
    let send = |method: &str, path: &str| {
        http::request(cluster[0].admin, method, path, &[("Host", &host)], b"v").unwrap()
    };
    let put = |path: &str| send("PUT", path);
    let answer = put("/kv/k?ttl=5");
    assert_eq!(answer.status, 400);
    assert!(answer.text().contains("`ttl`") && answer.text().contains("`ttl_ms`"), "{}", answer.text());
    assert_eq!(cluster[0].client().ask(&["EXISTS", "k"]).unwrap(), Reply::Integer(0));
    assert_eq!(put("/kv/k?ttl_ms=60000").status, 200);
    assert!(send("POST", "/bulk?ttl_ms=5").text().contains("`ttl_ms`"));
    for (method, path) in
        [("DELETE", "/kv/k"), ("GET", "/keyspace/0/scan"), ("GET", "/status"), ("POST", "/compaction")]
    {
        let answer = send(method, &format!("{path}?later=1"));
        // The command line reads this field.
        let is_named = answer.text().contains(r#""unknown_parameter":"later""#);
        assert!(answer.status == 400 && is_named, "{method} {path}: {}", answer.text());
    }
    assert_eq!(cluster[0].client().ask(&["EXISTS", "k"]).unwrap(), Reply::Integer(1));
    for path in ["/metrics?later=1", "/livez?later=1", "/readyz?later=1", "/strict"] {
        assert_eq!(http::get(cluster[0].admin, path).unwrap().status, 200, "{path}");
    }
}
