//! `--mode redis`: sixteen single databases that are one Redis in every answer.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::{done, keyspace_settings, refused};
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::node::Node;
use kvorum_tests::programs::text;
use kvorum_tests::resp::Reply;
use serde_json::Value;
use std::collections::BTreeSet;

#[track_caller]
fn assert_standalone(node: &Node) {
    let mut client = node.client();
    assert_eq!(ask(&mut client, "HELLO").field("mode"), Some(&Reply::bulk("standalone")));
    let info = ask(&mut client, "INFO").text().unwrap();
    assert!(info.contains("redis_mode:standalone") && info.contains("cluster_enabled:0"), "{info}");
    assert_eq!(ask(&mut client, "CONFIG GET cluster-enabled").items()[1], Reply::bulk("no"));
    for line in ["CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER INFO", "CLUSTER KEYSLOT k"] {
        assert_eq!(ask(&mut client, line).error(), "ERR This instance has cluster support disabled");
    }
}

#[test]
fn each_database_is_atomic_by_itself_through_nodes_that_joined_without_the_flag() {
    let mut cluster = Cluster::start(1, &REDIS_MODE);
    for index in 1..3 {
        cluster.add(&[]);
        cluster.spawn(index);
    }
    cluster.wait_whole();
    cluster.nodes.iter().for_each(assert_standalone);
    let (mut writer, mut reader) = (cluster[1].client(), cluster[2].client());
    for number in 0..16 {
        play(&mut writer, &format!("SELECT {number}\nRPUSH jobs {number}\nRPOPLPUSH jobs active"));
        play(&mut reader, &format!("SELECT {number}"));
        assert_eq!(ask(&mut reader, "LRANGE active 0 -1").items(), [Reply::bulk(&number.to_string())]);
    }
    play(&mut writer, "WATCH absent\nSELECT 1\nMULTI\nSET k v\nEXEC -> EXECABORT");
    play(&mut writer, "SELECT 16 -> ERR\nFLUSHALL");
    assert_eq!(ask(&mut reader, "DBSIZE").integer(), Some(0));

    let status: Value =
        serde_json::from_str(&done(&["status", "--json", "--admin", &cluster[0].url()])).unwrap();
    let proposers: BTreeSet<_> =
        (0..16).map(|at| status["partitions"][at]["owners"][0].to_string()).collect();
    assert_eq!(proposers.len(), 3);
}

#[test]
fn a_backup_keeps_the_mode_and_the_limits_of_caches() {
    let old = Cluster::start(1, &REDIS_MODE);
    let (url, backup) = (old[0].url(), old.root().join("backup"));
    done(&["keyspace", "alter", "3", "--max-bytes", "10M", "--ttl-max", "2h", "--admin", &url]);
    play(&mut old[0].client(), "SELECT 15\nRPUSH jobs a");
    play(&mut old[0].client(), &format!("SELECT 4\nSET large {}", "v".repeat(100_000)));
    done(&["keyspace", "alter", "4", "--max-bytes", "64K", "--evict", "random", "--admin", &url]);
    done(&["backup", text(&backup), "--admin", &url]);
    let listed = keyspace_settings(&url).join("\n");
    assert!(listed.contains("max-bytes 10M, ttl-max 2h"), "{listed}");
    assert!(listed.contains("max-bytes 64K, evict random"), "{listed}");

    let mut from_folder = Cluster::empty();
    let first = from_folder.add(&[]);
    done(&["restore", text(&backup), "--data", text(&first.data)]);
    first.spawn(&[]);
    from_folder.wait_whole();
    from_folder[0].kill();
    done(&["recover", "--data", text(&from_folder[0].data), "--yes"]);
    from_folder[0].spawn(&[]);
    from_folder.wait_whole();
    let (running, ring) = (Cluster::start(1, &REDIS_MODE), Cluster::start(1, &REDIS_MODE[..4]));
    done(&["restore", text(&backup), "--into-cluster", "--admin", &running[0].url()]);
    refused(&["restore", text(&backup), "--into-cluster", "--admin", &ring[0].url()], "--mode redis");
    for node in [&from_folder[0], &running[0]] {
        assert_standalone(node);
        assert_eq!(keyspace_settings(&node.url()).join("\n"), listed);
        let mut client = node.client();
        play(&mut client, "SELECT 15");
        assert_eq!(ask(&mut client, "RPOPLPUSH jobs active"), Reply::bulk("a"));
    }
}

#[test]
fn the_errors_of_a_ring_name_the_mode() {
    let cluster = Cluster::start(1, &REDIS_MODE[..4]);
    let mut client = cluster[0].client();
    let errors = ["INCR n", "SELECT 2", "SELECT 1", "RPOPLPUSH a b"].map(|line| ask(&mut client, line));
    assert_eq!(errors.map(|reply| reply.error().contains("--mode redis")), [true, true, false, true]);
}
