//! Backups of released builds are verified and restored.

use crate::folders::Folders;
use kvorum_tests::node::{complaint, kvorum};

fn done(args: &[&str]) {
    let output = kvorum(args);
    assert!(output.status.success(), "{args:?}: {}", complaint(&output));
}

#[test]
fn a_backup_of_format_1_becomes_a_cluster_that_holds_all_of_it() {
    let mut folders = Folders::named(1, "backups/three-members");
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
