//! What lets nodes run where nobody types a second command or sends a signal, as on Kubernetes.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint, free_address, kvorum};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;
use std::fs;

const SMALL: &[&str] = &["--partitions", "64"];

#[test]
fn a_cluster_begins_only_when_all_peers_have_answered_that_they_are_empty() {
    let mut cluster = Cluster::empty();
    let [own, second, third] = [(); 3].map(|()| cluster.add(SMALL).peer);
    assert!(complaint(&cluster[0].refused(&["--bootstrap-with", &own.to_string()])).contains("own --peer"));
    cluster.spawn(1);
    cluster[0].spawn(&["--bootstrap-with", &format!("{second},localhost:{}", second.port())]);
    wait_logged(&cluster[0], "n2 answers at another address too");
    cluster[0].kill();

    cluster[0].spawn(&["--bootstrap-with", &format!("{second},{third}")]);
    wait_logged(&cluster[0], &format!("waiting for {third}"));
    let statuses = ["/livez", "/readyz"].map(|path| http::get(cluster[0].admin, path).unwrap().status);
    assert_eq!(statuses, [200, 503]);
    cluster.spawn(2);
    cluster.wait_whole();

    // A member needs no answers.
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster[0].spawn(&["--bootstrap-with", &format!("{second},{third}")]);
    cluster[0].wait_ready();
}

#[test]
fn a_first_node_without_its_volume_waits_for_a_member_and_is_refilled() {
    let mut cluster = Cluster::start(3, SMALL);
    assert_eq!(cluster[0].client().ask(&["SET", "order", "paid"]).unwrap(), Reply::ok());
    cluster.nodes.iter_mut().for_each(Node::kill);
    fs::remove_dir_all(&cluster[0].data).unwrap();
    let (empty, member) = (cluster.add(SMALL).peer, cluster[1].peer);
    cluster.spawn(3);
    cluster[0].spawn(&["--bootstrap-with", &format!("{empty},{member},{}", free_address())]);
    wait_logged(&cluster[0], &format!("waiting for {member}"));
    cluster.spawn(1);
    cluster.spawn(2);
    cluster.wait_whole();
    assert_eq!(cluster[0].client().ask(&["GET", "order"]).unwrap(), Reply::bulk("paid"));
}

#[test]
fn the_check_before_an_upgrade_fails_while_only_some_members_are_ready() {
    let mut cluster = Cluster::start(3, SMALL);
    let check = |first: &str, other: &str, status, text: &str| {
        let output = kvorum(&["health", "--admin", first, "--all-or-none", other]);
        let said = format!("{}{}", complaint(&output), String::from_utf8_lossy(&output.stdout));
        assert!(output.status.code() == Some(status) && said.contains(text), "{said}");
    };
    let (nobody, first) = (free_address().to_string(), cluster[0].url());
    check(&nobody, &first, 0, "all members");
    check(&nobody, &first.replace("http", "https"), 1, "cannot tell");
    cluster[2].kill();
    check(&nobody, &first, 1, "n3: ");
    cluster[1].kill();
    check(&first, &nobody, 1, "only 1 of 3");
    cluster[0].kill();
    let newcomer = cluster.add(SMALL).url();
    cluster.spawn(3);
    wait_logged(&cluster[3], "clients on");
    check(&first, &newcomer, 0, "no member");
}

#[test]
fn a_changed_password_is_read_without_a_signal_and_spaces_after_it_get_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password").display().to_string();
    fs::write(&file, "old\n").unwrap();
    let mut node = Node::new(folder.path(), "n1", &["--partitions", "64", "--password-file", &file]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let takes = |password| node.client().ask(&["AUTH", password]).unwrap() == Reply::ok();
    let status = || kvorum(&["status", "--admin", &node.url(), "--password-file", &file]);

    fs::write(&file, "").unwrap();
    wait_logged(&node, "stays in force");
    assert!(takes("old") && !node.log().contains("ends with a space"));
    fs::write(&file, "new \n").unwrap();
    wait_logged(&node, "the password file has changed");
    assert!(takes("new ") && !takes("old") && node.log().contains("ends with a space"));
    assert!(complaint(&status()).contains("ends with a space"));
    until_true(PATIENCE, "the problem is gone", || {
        let output = status();
        output.status.success() && !String::from_utf8_lossy(&output.stdout).contains("reload-failed")
    });
}
