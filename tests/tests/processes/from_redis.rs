//! `kvorum import redis://…`, from real servers that the tests start: Debian's `redis-server`.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::certificates;
use kvorum_tests::conversation::{client, converse, play};
use kvorum_tests::import::{FLAGS, import};
use kvorum_tests::node::{PATIENCE, binary, complaint, free_address};
use kvorum_tests::redis::{Redis, all_types_in, fill, script, write_all_types};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::{Pid, Signal, kill_process};
use std::process::{Command, Stdio};

#[test]
fn hyperloglogs_and_geo_sets_answer_the_same_after_an_import() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (mut source, mut target) = (redis.client(), client(&cluster[0], "1"));
    script(
        &mut source,
        "for i = 1, 50000 do redis.call('PFADD', i % 99 == 0 and '{h}sparse' or '{h}dense', i) end",
    );
    script(
        &mut source,
        "for i = 1, 1200 do redis.call('GEOADD', 'geo', 9 + i / 701, 48 + i * i % 997 / 500, i) end",
    );
    play(&mut source, "PFMERGE {h}cached {h}dense\nPFCOUNT {h}cached");
    import(&redis.url(), &cluster[0], &["--keyspace", "1"], 0, &["4 keys copied"]);
    let mut compare = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let reply = target.ask(&words).unwrap();
        assert!(reply.error().is_empty() && reply == source.ask(&words).unwrap(), "{line}: {reply:?}");
    };
    let new: Vec<String> = (0..50).map(|number| format!("new-element-{number}")).collect();
    for key in ["{h}sparse", "{h}dense", "{h}cached"] {
        compare(&format!("PFCOUNT {key} {{h}}sparse"));
        compare(&format!("PFADD {key} {}", new.join(" ")));
        // With equal bytes, Redis can count what Kvorum has written.
        compare(&format!("GET {key}"));
        compare(&format!("PFCOUNT {key}"));
    }
    compare("GEOHASH geo 1 1200");
    compare("GEODIST geo 1 1200");
    compare("GEOSEARCH geo FROMMEMBER 600 BYRADIUS 30 km ASC WITHDIST WITHHASH");
}

#[test]
fn all_types_are_imported_and_every_difference_is_found() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(3, &FLAGS));
    let (mut source, mut target, node) = (redis.client(), client(&cluster[1], "1"), &cluster[0]);
    write_all_types(&mut source);
    // This user can change nothing.
    play(&mut source, "ACL SETUSER reader on >p@ss/word ~* +@read +@connection +time +function|list");
    let url = format!("redis://reader:p%40ss%2Fword@{}", redis.address);
    let (strong, verify) = (["--keyspace", "1"], ["--keyspace", "1", "--verify"]);
    import(&url, node, &verify, 1, &["14 keys: missing in the cluster"]);
    for _ in 0..2 {
        import(&url, node, &strong, 0, &["14 keys copied"]);
        assert!(all_types_in(&mut target) == all_types_in(&mut source));
    }
    import(&url, node, &verify, 0, &["equal: 14 keys"]);

    for (change, found) in [
        (r"'LSET', '{list1100}\0\255', 3000, 'other'", "the elements differ"),
        (r"'ZINCRBY', '{zset1100}\0\255', 1e-9, '200\0\200\r\n'", "the elements differ"),
        (r"'HINCRBY', '{hash3}\0\255', '1\0\200\r\nx', 1", "the elements differ"),
        (r"'SADD', '{set1100}\0\255', 'more'", "the numbers of elements differ"),
        (r"'PERSIST', '{hash1100}\0\255'", "the expiry times differ"),
        ("'XSETID', 'emptied', '8-0'", "the last ids differ"),
        ("'APPEND', '', 'x'", "the values differ"),
        ("'SET', 'emptied', 'x'", "the types differ"),
    ] {
        script(&mut source, &format!("redis.call({change})"));
        import(&url, node, &verify, 1, &["differ in 1 key:", found]);
        import(&url, node, &[&strong[..], &["--overwrite"]].concat(), 0, &[]);
    }
    converse(&mut source, "DEL emptied => 1");
    import(&url, node, &verify, 1, &["1 key: only in the cluster: \"emptied\""]);
    import(&url, node, &[&verify[..], &["--match", "{*"]].concat(), 0, &["equal: 12 keys"]);
}

#[test]
fn what_cannot_be_imported_is_counted_and_named() {
    let (redis, cluster) = (Redis::start(&["--requirepass", "s3cret"]), Cluster::start(1, &FLAGS));
    let (mut source, node) = (redis.client(), &cluster[0]);
    converse(
        &mut source,
        "AUTH s3cret => OK
         SET a:plain 1 => OK
         RPUSH a:jobs 1 => 1
         XADD events 1-1 f v => 1-1
         XGROUP CREATE events workers 0 => OK
         SELECT 3 => OK
         SET elsewhere 3 => OK
         SELECT 0 => OK",
    );
    let [url, wrong] =
        ["s3cret", "mistyped"].map(|password| format!("redis://:{password}@{}", redis.address));
    import(&redis.url(), node, &[], 1, &["nothing was imported", "wants a password"]);
    let said = import(&wrong, node, &[], 1, &["nothing was imported", "refuses the user or the password"]);
    assert!(!said.contains("mistyped"), "{said}");
    assert!(!import(&format!("{url}/x"), node, &[], 2, &["give the source as"]).contains("s3cret"));
    import(&format!("redis://{}", free_address()), node, &[], 1, &["nothing was imported", "refused"]);
    import(&format!("redis://{}/1", node.listen), node, &["--keyspace", "1"], 1, &["copied into itself"]);
    import(&url, node, &["--keyspace", "9"], 1, &["there is no keyspace 9"]);
    let orphan = Redis::start(&["--replicaof", "127.0.0.1", &free_address().port().to_string()]);
    import(&orphan.url(), node, &["--verify"], 1, &["has lost its master"]);

    import(
        &url,
        node,
        &["--match", "a:*"],
        3,
        &["1 key copied", "1 key: type list", "strong keyspace", "\"a:jobs\""],
    );
    source.ask_bytes(&[b"RPUSH", b"huge", &vec![b'x'; (16 << 20) + 1]]).unwrap();
    let texts = ["3 keys copied", "more than 16 MiB: \"huge\"", "database 3"];
    import(&url, node, &["--keyspace", "1"], 3, &texts);
    converse(&mut client(node, "1"), "XLEN events => 1\n DBSIZE => 3");
    import(&format!("{url}/3"), node, &["--keyspace", "0"], 0, &["1 key copied"]);
    converse(&mut node.client(), "GET elsewhere => 3\n DBSIZE => 2");
}

#[test]
fn an_import_that_is_killed_or_loses_its_source_is_resumed_and_doubles_nothing() {
    const LENGTH: i64 = 100_000;
    let (mut redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (url, node, mut target) = (redis.url(), &cluster[0], client(&cluster[0], "1"));
    script(
        &mut redis.client(),
        &format!("for i = 1, {LENGTH} do redis.call('XADD', 'long', i .. '-1', 'n', i) end"),
    );
    // The command stands still most of the time, so it cannot end unseen.
    let halfway = |target: &mut Client| {
        target.ask(&["DEL", "long"]).unwrap();
        let mut command = Command::new(binary());
        let child = command
            .args(["import", &url, "--admin", &node.url(), "--keyspace", "1"])
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        until_true(PATIENCE, "a part of the stream has arrived", || {
            kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(1));
            kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
            target.ask(&["XLEN", "long"]).unwrap() != Reply::Integer(0)
        });
        child
    };
    let mut killed = halfway(&mut target);
    killed.kill().unwrap();
    killed.wait().unwrap();
    import(&url, node, &["--keyspace", "1", "--verify"], 1, &["the numbers of elements differ: \"long\""]);
    import(
        &url,
        node,
        &["--keyspace", "1"],
        3,
        &["only a part of the elements: \"long\"", "--keyspace 1 --resume"],
    );
    import(&url, node, &["--keyspace", "1", "--resume"], 0, &[]);
    assert_eq!(target.ask(&["XLEN", "long"]).unwrap(), Reply::Integer(LENGTH));
    import(&url, node, &["--keyspace", "1", "--verify"], 0, &[]);

    let orphaned = halfway(&mut target);
    redis.child.kill().unwrap();
    kill_process(Pid::from_child(&orphaned), Signal::CONT).unwrap();
    let output = orphaned.wait_with_output().unwrap();
    let texts = [
        "INCOMPLETE",
        "closed the connection",
        "in the middle of the stream \"long\"",
        "--keyspace 1 --resume",
    ];
    assert!(
        output.status.code() == Some(3) && texts.iter().all(|text| complaint(&output).contains(text)),
        "{output:?}"
    );
}

#[test]
fn a_redis_cluster_and_a_redis_with_tls_are_imported() {
    let cluster = Cluster::start(1, &FLAGS);
    let masters = Redis::cluster("redis-server", 3, &[]);
    fill(&masters, 0);
    import(&masters[1].url(), &cluster[0], &["--keyspace", "1"], 0, &["300 keys copied"]);
    converse(&mut client(&cluster[0], "1"), "DBSIZE => 300\n GET k0 => v\n SCARD k299 => 1");
    import(&masters[2].url(), &cluster[0], &["--keyspace", "1", "--verify"], 0, &["equal: 300 keys"]);

    let certs = certificates(cluster.root(), "theirs", "redis");
    let [ca, cert, key] = ["ca.crt", "node.crt", "node.key"].map(|file| format!("{certs}/{file}"));
    let port = free_address().port().to_string();
    let redis = Redis::start(&[
        "--tls-port",
        &port,
        "--tls-ca-cert-file",
        &ca,
        "--tls-cert-file",
        &cert,
        "--tls-key-file",
        &key,
    ]);
    converse(&mut redis.client(), "SET secret 1 => OK");
    let (url, flags) = (
        format!("rediss://127.0.0.1:{port}"),
        ["--source-ca", &ca, "--source-cert", &cert, "--source-key", &key],
    );
    import(&url.replace("rediss", "redis"), &cluster[0], &[], 1, &["use rediss://"]);
    let said = import(&url, &cluster[0], &[], 1, &["give --source-ca"]);
    assert!(!said.contains("use redis://"), "{said}");
    import(&url, &cluster[0], &flags[..2], 1, &["--source-cert"]);
    import(&url, &cluster[0], &flags, 0, &["1 key copied"]);
}
