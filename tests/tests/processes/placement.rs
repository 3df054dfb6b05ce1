//! `--placement ring`: the owners of a partition are the first members clockwise, whatever has happened before.

use kvorum_core::ring::Placement;
use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::command_line::{done, node_command};
use kvorum_tests::keys::{expect, set};
use kvorum_tests::node::{Node, PATIENCE, complaint};
use kvorum_tests::programs::text;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

const RING: [&str; 4] = ["--placement", "ring", "--tokens", "1"];

/// The members must have one token each, all in different partitions.
#[track_caller]
fn assert_clockwise(cluster: &Cluster) {
    let token = |name: &str| Placement::with_tokens(1).token_partitions(name, 64)[0].0;
    for partition in cluster.status().unwrap().partitions {
        let mut names: Vec<&str> = cluster.nodes.iter().map(|node| &*node.name).collect();
        names.sort_by_key(|name| (token(name) + 63 - partition.id) % 64);
        names.truncate(3);
        assert_eq!(partition.owners, names, "partition {}", partition.id);
    }
}

#[test]
fn the_owners_stay_clockwise_through_a_join_a_replacement_and_a_restore() {
    let mut cluster = start(3, &RING);
    set(&cluster[0], "v");
    cluster.add(&[]);
    cluster.spawn(3);
    cluster.wait_whole();
    assert_clockwise(&cluster);

    // n2 has 52 copies. More move, because n5 stands elsewhere on the ring.
    let (is_done, said) = node_command(&cluster[0], &["replace", "n2", "n5", "--plan"]);
    assert!(
        is_done && said.contains("64 partitions get other owners, 64 copies move. 4 members stay"),
        "{said}"
    );
    let (_, said) = node_command(&cluster[0], &["replace", "n2", "n3", "--plan"]);
    assert!(said.contains("3 members stay"), "a member as the successor makes the cluster smaller: {said}");
    let url = cluster[0].url();
    std::thread::scope(|scope| {
        scope.spawn(|| done(&["node", "replace", "n2", "n5", "--yes", "--admin", &url]));
        until_true(PATIENCE, "the replacement is decided", || {
            done(&["status", "--json", "--admin", &url]).contains("\"n5\"")
        });
        cluster.add(&[]);
        cluster.spawn(4);
    });
    cluster.nodes.remove(1);
    cluster.wait_whole();
    assert_clockwise(&cluster);
    expect(&cluster[3], &Reply::bulk("v"));

    let backup = cluster.root().join("backup");
    done(&["backup", text(&backup), "--admin", &url]);
    let mut restored = Cluster::empty();
    let first = restored.add(&[]);
    done(&["restore", text(&backup), "--data", text(&first.data)]);
    first.spawn(&[]);
    for index in 1..4 {
        restored.add(&[]);
        restored.spawn(index);
    }
    restored.wait_whole();
    assert_clockwise(&restored);
    expect(&restored[3], &Reply::bulk("v"));
}

#[test]
fn a_member_that_owns_nothing_is_ready_coordinates_and_can_be_drained() {
    let mut cluster = start(1, &[&RING[..], &["--n", "1", "--r", "1", "--w", "1"]].concat());
    // The token of this name lies in the same partition as that of n1, and behind it.
    let node = Node::new(cluster.root(), "x290", &[]);
    cluster.nodes.push(node);
    cluster.spawn(1);
    cluster.wait_whole();
    assert!(cluster.status().unwrap().partitions.iter().all(|partition| partition.owners == ["n1"]));
    let status = done(&["status", "--admin", &cluster[1].url()]);
    assert!(status.contains("up, owns nothing") && status.contains("placement ring"), "{status}");
    set(&cluster[1], "v");
    let (is_done, said) = node_command(&cluster[0], &["drain", "x290", "--yes"]);
    assert!(is_done, "{said}");
    expect(&cluster[0], &Reply::bulk("v"));
}

#[test]
fn tokens_without_a_ring_or_beyond_their_limit_are_refused() {
    let mut cluster = Cluster::empty();
    let node = cluster.add(&[]);
    for (flags, why) in [
        (&["--tokens", "8"][..], "give --placement ring"),
        (&["--placement", "ring", "--tokens", "0"], "1..=1024"),
        (&["--placement", "ring", "--tokens", "1025"], "1..=1024"),
    ] {
        let said = complaint(&node.refused(&[&["--bootstrap"], flags].concat()));
        assert!(said.contains(why), "{said}");
    }
}
