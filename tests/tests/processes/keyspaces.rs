//! Keyspaces are made and changed while the cluster serves, and the command line reads and writes keys of each.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::client;
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
use std::process::Output;
use std::time::Duration;

/// A command, asked through `n2`.
fn run(cluster: &Cluster, args: &[&str]) -> Output {
    kvorum(&[args, &["--admin", &cluster[1].url()]].concat())
}

fn done(cluster: &Cluster, args: &[&str]) -> String {
    let output = run(cluster, args);
    assert!(output.status.success(), "{args:?}: {}", complaint(&output));
    String::from_utf8(output.stdout).unwrap()
}

fn refused(cluster: &Cluster, args: &[&str], why: &str) {
    let output = run(cluster, args);
    assert!(!output.status.success() && complaint(&output).contains(why), "{args:?}: {}", complaint(&output));
}

#[test]
fn keyspaces_are_made_changed_and_used_while_the_cluster_serves() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    cluster.wait_whole();
    let list = done(&cluster, &["keyspace", "list"]);
    let lines: Vec<&str> = list.lines().collect();
    assert!(lines.len() == 3 && lines[1].starts_with("0 ") && lines[1].contains("available"), "{list}");
    assert!(lines[2].starts_with("1 ") && lines[2].contains("strong"), "{list}");

    let made = done(&cluster, &["keyspace", "create", "2", "--mode", "strong"]);
    assert_eq!(made, "keyspace 2: N=3 R=2 W=2, strong, durability always\n");
    done(&cluster, &["keyspace", "create", "2", "--mode", "strong"]);
    refused(&cluster, &["keyspace", "create", "2"], "already exists with other settings");
    refused(&cluster, &["keyspace", "create", "16"], "0 to 15");
    refused(&cluster, &["keyspace", "create", "3", "--w", "4"], "1 to 3");
    refused(&cluster, &["keyspace", "alter", "7", "--w", "1"], "no keyspace 7");
    refused(&cluster, &["keyspace", "alter", "2", "--w", "1"], "majority");
    assert_eq!(run(&cluster, &["keyspace", "alter", "2"]).status.code(), Some(2));
    done(&cluster, &["keyspace", "create", "3", "--resolve", "siblings"]);

    // Each has keys of its own.
    for count in 1..=3 {
        let mut client = client(&cluster[count as usize % 3], "2");
        assert_eq!(client.ask(&["INCR", "hits"]).unwrap(), Reply::Integer(count));
    }
    assert_eq!(done(&cluster, &["get", "hits", "--keyspace", "2"]), "3");
    refused(&cluster, &["get", "hits"], "no such key");
    refused(&cluster, &["get", "hits", "--keyspace", "9"], "no keyspace 9");
    done(&cluster, &["put", "ü /", "v", "--keyspace", "2"]);
    let file = cluster.root().join("two.jsonl");
    let file = file.to_str().unwrap();
    done(&cluster, &["export", file, "--keyspace", "2"]);
    done(&cluster, &["del", "hits", "ü /", "--keyspace", "2"]);
    done(&cluster, &["import", file, "--exported", "--keyspace", "3"]);
    assert_eq!(done(&cluster, &["get", "ü /", "--keyspace", "3"]), "v");
    refused(&cluster, &["get", "ü /", "--keyspace", "2"], "no such key");

    // A context is bound to the keyspace in which it was read.
    let mut client = client(&cluster[0], "3");
    let read = client.ask(&["KV.GET", "hits", "WITHCONTEXT"]).unwrap();
    let context = read.field("context").and_then(Reply::text).expect("a context");
    client.ask(&["KV.PUT", "hits", "4", "CONTEXT", &context]).unwrap();
    assert_eq!(client.ask(&["KV.GET", "hits"]).unwrap(), Reply::Array(vec![Reply::bulk("4")]));
}

/// Reads of one owner are right only if all owners have each write: also those that were acknowledged by two.
#[test]
fn settings_that_rely_on_more_copies_wait_for_them() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    cluster.wait_whole();
    cluster[2].kill();
    let mut client = cluster[0].client();
    for number in 0..200 {
        let key = format!("k{number}");
        until(PATIENCE, "two owners take it", || match client.ask(&["SET", &key, "v"]) {
            Ok(reply) if reply == Reply::ok() => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    std::thread::scope(|scope| {
        let url = cluster[0].url();
        let alter =
            scope.spawn(move || kvorum(&["keyspace", "alter", "0", "--r", "1", "--w", "3", "--admin", &url]));
        std::thread::sleep(Duration::from_secs(1));
        assert!(!alter.is_finished(), "it waits for n3");
        cluster.spawn(2);
        let altered = alter.join().expect("the command ends");
        assert!(altered.status.success(), "{}", complaint(&altered));
        assert!(String::from_utf8_lossy(&altered.stdout).contains("R=1 W=3"), "{altered:?}");
    });
    let mut client = cluster[2].client();
    for number in 0..200 {
        assert_eq!(client.ask(&["GET", &format!("k{number}")]).unwrap(), Reply::bulk("v"), "k{number}");
    }
}
