//! Clients written for Redis, unchanged, against three nodes. `tests/tools/need.sh redis-cli venv node clients` gets
//! them.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::programs::{root, run};
use kvorum_tests::resp::Reply;
use kvorum_tests::say;

#[test]
fn programs_that_need_a_strong_database_work_unchanged_in_a_single_one() {
    run_programs(&["--mode", "redis"]);
}

#[test]
fn they_work_in_a_sharded_database_with_allow_split() {
    run_programs(&["--allow-split", "1"]);
}

fn run_programs(flags: &[&str]) {
    let cluster = Cluster::start(3, flags);
    let ports: Vec<String> = cluster.nodes.iter().map(|node| node.listen.port().to_string()).collect();
    let ports: Vec<&str> = ports.iter().map(String::as_str).collect();
    let python = root().join(".tools/venv/bin/python");
    say(run(python, &[&["tests/clients/programs.py"], &ports[..]].concat()).trim().replace('\n', ", "));
    say(run("node", &[&["tests/clients/programs.mjs"], &ports[..]].concat()).trim().replace('\n', ", "));
}

/// Each visit reads the session, counts and writes it back: without its lock some would be lost.
#[test]
fn php_sessions_are_locked() {
    let cluster = Cluster::start(3, &[]);
    let visits = (0..20).map(|visit| {
        let port = cluster[visit % 3].listen.port().to_string();
        std::thread::spawn(move || {
            let count = run("php", &["tests/clients/session.php", &port, "visitor"]);
            count.trim().parse::<usize>().unwrap()
        })
    });
    let visits: Vec<_> = visits.collect();
    let mut counts: Vec<usize> = visits.into_iter().map(|visit| visit.join().unwrap()).collect();
    counts.sort();
    assert!(counts.into_iter().eq(1..=20));
}

#[test]
fn redis_py_node_redis_ioredis_and_redis_cli_work_unchanged() {
    let cluster = Cluster::start(3, &[]);
    let ports: Vec<String> = cluster.nodes.iter().map(|node| node.listen.port().to_string()).collect();
    let ports: Vec<&str> = ports.iter().map(String::as_str).collect();
    let python = root().join(".tools/venv/bin/python");
    say(run(python, &[&["tests/clients/stock.py"], &ports[..]].concat()).trim());
    say(run("node", &[&["tests/clients/stock.mjs"], &ports[..]].concat()).trim().replace('\n', ", "));

    let cli = |args: &[&str]| run("redis-cli", &[&["-p", ports[1]], args].concat()).trim().to_owned();
    assert_eq!(cli(&["set", "cli:a", "1"]), "OK");
    assert_eq!(cli(&["get", "cli:a"]), "1");
    assert_eq!(cli(&["-3", "get", "cli:a"]), "1");
    assert_eq!(cli(&["-c", "get", "cli:a"]), "1");
    for index in 0..50 {
        assert_eq!(cluster[2].client().ask(&["SET", &format!("scan:{index}"), "v"]).unwrap(), Reply::ok());
    }
    let mut found: Vec<String> = cli(&["--scan", "--pattern", "scan:*"]).lines().map(String::from).collect();
    found.sort();
    found.dedup();
    assert_eq!(found.len(), 50);
    assert!(cli(&["info", "server"]).contains("redis_version:"));
    assert!(cli(&["cluster", "info"]).contains("cluster_state:ok"));
    assert!(cli(&["kv.explain", "cli:a"]).contains("n1"));
    assert_eq!(cli(&["config", "get", "maxmemory-policy"]).lines().count(), 2);
    cli(&["flushdb"]);
    assert_eq!(cli(&["keys", "*"]), "");
}
