//! Backups of released builds are verified and restored.

use crate::folders::Folders;
use kvorum_tests::folders::{Row, ask};
use kvorum_tests::node::{complaint, kvorum};
use kvorum_tests::resp::Reply;

fn done(args: &[&str]) {
    let output = kvorum(args);
    assert!(output.status.success(), "{args:?}: {}", complaint(&output));
}

#[test]
fn a_backup_of_format_1_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(1, "backups/three-members"));
}

#[test]
fn a_backup_of_strings_by_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/three-members"));
}

// Tier: quick
#[test]
fn a_backup_of_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/collections"));
}

#[test]
fn a_stream_of_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/collections-stream"));
}

#[test]
fn a_backup_of_format_2_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(2, "backups/collections"));
}

#[test]
fn a_stream_of_format_2_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(2, "backups/collections-stream"));
}

fn fills_a_running_cluster(mut folders: Folders) {
    let mut node = folders.node("first");
    node.spawn(&["--bootstrap", "--partitions", "128"]);
    node.wait_ready();
    done(&["restore", folders.folder("backup").to_str().unwrap(), "--into-cluster", "--admin", &node.url()]);
    // A user that the cluster has already keeps its rules.
    assert_eq!(
        ask(&mut folders.held.client(&node, 0), &[b"ACL", b"SETUSER", b"default", b"off"]),
        Reply::ok()
    );
    // Today such a restore keeps the last id of a stream, but not the greatest deleted one, which only `XSETID` looks at.
    for row in folders.held.rows.values_mut().flatten() {
        if let Row::Collection(stream) = row {
            stream.deleted_id = None;
        }
    }
    folders.nodes.push(node);
    folders.check();
    folders.go_on();
}

fn becomes_a_cluster(mut folders: Folders) {
    let (backup, data) = (folders.folder("backup"), folders.folder("first"));
    let backup = backup.to_str().unwrap();
    done(&["backup", "verify", backup]);
    done(&["restore", backup, "--data", data.to_str().unwrap(), "--shards", "2"]);
    folders.nodes.push(folders.node("first"));
    folders.open();

    let mut second = folders.node("second");
    second.spawn(&["--join", &folders.nodes[0].peer.to_string()]);
    folders.nodes.push(second);
    folders.held.wait_whole(&mut folders.nodes);
    folders.go_on();
}
