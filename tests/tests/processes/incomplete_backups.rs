//! A backup made while a loss is not accepted holds what is left, and never passes for a complete one.

use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::command_line::node_command;
use kvorum_tests::disks::{lose_disk, put_back, take_copy};
use kvorum_tests::http;
use kvorum_tests::keys::set;
use kvorum_tests::node::{PATIENCE, kvorum};
use kvorum_tests::problems::wait_problem;
use kvorum_tests::wait::until_true;

fn said(words: &[&str], status: i32) -> String {
    let output = kvorum(words);
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(status), "{text}");
    text
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.root().join(name).display().to_string()
}

#[test]
fn backup_verify_restore_and_export_say_that_writes_may_be_missing() {
    let mut cluster = start(5, &[]);
    set(&cluster[0], "v");
    cluster.wait_agreed(PATIENCE);
    cluster.nodes[3..].iter_mut().for_each(lose_disk);
    // Nothing is decided until both have asked, so neither is refilled before the other counts as lost.
    cluster[2].kill();
    (3..5).for_each(|index| cluster.spawn(index));
    until_true(PATIENCE, "both wait", || {
        cluster.nodes[3..].iter().all(|node| node.log().contains("a majority of the voters is up"))
    });
    cluster.spawn(2);
    cluster.wait_whole();
    wait_problem(&cluster[0], "loss-not-accepted", "accept-loss");
    let url = cluster[0].url();
    let [folder, stream, restored, export, later] =
        ["folder", "stream", "restored", "keys.jsonl", "later"].map(|name| path(&cluster, name));
    let loss: serde_json::Value =
        serde_json::from_slice(&http::get(cluster[0].admin, "/loss").unwrap().body).unwrap();
    std::fs::write(&stream, kvorum(&["backup", "-", "--admin", &url]).stdout).unwrap();
    for text in [
        said(&["backup", &folder, "--admin", &url], 3),
        said(&["backup", "verify", &folder], 3),
        said(&["backup", "verify", &stream], 3),
        said(&["restore", &folder, "--data", &restored], 0),
    ] {
        assert!(
            text.contains(&format!("may be missing in {} of its partitions: ", loss["at_risk"])),
            "{text}"
        );
        assert!(text.contains("keyspace 1: 200 keys") && !text.contains("It has every write"), "{text}");
    }
    assert!(!cluster[0].data.join("last-backup").exists());
    assert!(said(&["export", &export, "--keyspace", "0", "--admin", &url], 3).contains("may be incomplete"));
    assert!(node_command(&cluster[0], &["accept-loss", "--yes"]).0);
    assert!(said(&["backup", &later, "--admin", &url], 0).contains("It has every write"));
}

#[test]
fn the_one_intact_member_is_backed_up_beside_two_old_copies() {
    let mut cluster = start(3, &[]);
    (1..3).for_each(|index| take_copy(&mut cluster, index));
    set(&cluster[0], "v");
    cluster.wait_agreed(PATIENCE);
    cluster.nodes[1..].iter_mut().for_each(put_back);
    (1..3).for_each(|index| cluster.spawn(index));
    wait_problem(&cluster[0], "loss-not-accepted", "accept-loss");
    let text = said(&["backup", &path(&cluster, "folder"), "--admin", &cluster[0].url()], 3);
    assert!(
        text.contains("keyspace 0: 200 keys\nkeyspace 1: 200 keys") && text.contains("partitions: 0-63."),
        "{text}"
    );
}
