//! Who may join a cluster that has a password, and what the members log about it.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::disks::lose_disk;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum, set_password};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until;
use std::fs;
use std::path::Path;
use std::process::Command;

fn add(cluster: &mut Cluster, password: &str) -> String {
    set_password(cluster.add(&[]), password)
}

fn logged_in(node: &Node, login: &str) -> Client {
    let mut client = node.client();
    assert_eq!(ask(&mut client, &format!("AUTH {login}")), Reply::ok());
    client
}

/// Whether any file of the folder contains the text.
fn holds(folder: &Path, text: &str) -> bool {
    Command::new("grep").args(["-rqF", text]).arg(folder).status().unwrap().success()
}

#[track_caller]
fn assert_refused(cluster: &Cluster, index: usize, flags: &[&str], why: &str) {
    let output = cluster[index].refused(&[&["--join", &cluster[0].peer.to_string()], flags].concat());
    let said = complaint(&output);
    assert!(said.contains(why) && said.contains("--password-file"), "{said}");
    assert_eq!(output.status.code(), Some(1));
    assert!(!holds(&cluster[index].data, "pbkdf2"), "it has got the users");
}

#[test]
fn a_new_node_needs_the_password_of_the_file_or_of_an_administrator() {
    let mut cluster = Cluster::empty();
    add(&mut cluster, "of-the-file");
    cluster[0].spawn(&["--bootstrap"]);
    cluster[0].wait_ready();
    play(
        &mut logged_in(&cluster[0], "of-the-file"),
        "ACL SETUSER root on >of-root ~* +@all
         ACL SETUSER retired off >of-retired ~* +@all
         ACL SETUSER shop on >of-shop ~* +@all -@admin
         ACL SETUSER default off",
    );
    assert!(holds(&cluster[0].data, "pbkdf2"));

    cluster.add(&[]);
    assert_refused(&cluster, 1, &[], "has no password");
    for password in ["of-shop", "of-retired"] {
        set_password(&mut cluster[1], password);
        assert_refused(&cluster, 1, &[], "has a wrong password");
    }
    assert!(!cluster[0].log().contains("joined"));
    wait_logged(&cluster[0], "was not admitted: n2 has a wrong password");
    let login = [("Authorization", "Bearer root:of-root")];
    let metrics = http::request(cluster[0].admin, "GET", "/metrics", &login, &[]).unwrap().text();
    assert!(!metrics.contains("kvorum_logins_refused_total{port=\"peer\"} 0\n"), "{metrics}");

    set_password(&mut cluster[1], "of-root");
    add(&mut cluster, "of-the-file");
    (1..3).for_each(|index| cluster.spawn(index));
    for index in 1..3 {
        cluster[index].wait_ready();
        wait_logged(&cluster[0], &format!("member n{} at {} joined", index + 1, cluster[index].peer));
    }
}

#[test]
fn a_cluster_whose_default_user_is_closed_admits_only_with_an_administrators_password() {
    for rules in ["off", "resetpass >of-default -@admin", "-@all +ping"] {
        let mut cluster = Cluster::start(1, &["--partitions", "64"]);
        let mut root = cluster[0].client();
        play(
            &mut root,
            &format!(
                "SET k v
                 ACL SETUSER root on nopass ~* +@all
                 ACL SETUSER shop on >of-shop ~* +@all -@admin
                 AUTH root any
                 ACL SETUSER default {rules}"
            ),
        );
        cluster.add(&[]);
        assert_refused(&cluster, 1, &["--unlock-default-user"], "first run ACL SETUSER NAME >PASSWORD");
        play(&mut root, "ACL SETUSER root >of-root");
        assert_refused(&cluster, 1, &[], "has no password: give it the password of an administrator");
        set_password(&mut cluster[1], "of-shop");
        assert_refused(&cluster, 1, &[], "has a wrong password");

        set_password(&mut cluster[1], "of-root");
        cluster.spawn(1);
        cluster[1].wait_ready();
        assert_eq!(ask(&mut logged_in(&cluster[1], "root of-root"), "GET k"), Reply::bulk("v"));
        assert!(ask(&mut cluster[1].client(), "GET k").error().starts_with("NO"), "{rules}");

        // The first node has no password, and needs none to return.
        cluster[0].kill();
        cluster[0].spawn(&[]);
        cluster[0].wait_ready();
    }
}

#[test]
fn only_its_folder_lets_a_node_return_without_the_password() {
    let mut cluster = Cluster::empty();
    let file = add(&mut cluster, "right");
    cluster[0].spawn(&["--bootstrap"]);
    for index in 1..3 {
        add(&mut cluster, "right");
        cluster.spawn(index);
    }
    cluster.nodes.iter_mut().for_each(|node| _ = node.wait_ready());
    let mut client = logged_in(&cluster[0], "right");
    play(&mut client, "ACL SETUSER root on >of-root ~* +@all\nSET k v");
    let url = cluster[0].url();
    let run = |args: &[&str]| kvorum(&[args, &["--admin", &url, "--password-file", &file]].concat());
    until(PATIENCE, "nothing moves", || {
        let status = String::from_utf8_lossy(&run(&["status"]).stdout).into_owned();
        if status.contains(" 0 moving") { Ok(()) } else { Err(status) }
    });

    cluster[2].terminate();
    set_password(&mut cluster[2], "mine");
    cluster.spawn(2);
    cluster[2].wait_ready();
    assert_eq!(ask(&mut logged_in(&cluster[2], "mine"), "GET k"), Reply::bulk("v"));

    // At the member's own address, where the others keep sending.
    lose_disk(&mut cluster[2]);
    assert_refused(&cluster, 2, &[], "has a wrong password");
    set_password(&mut cluster[2], "right");
    cluster.spawn(2);
    cluster[2].wait_ready();

    // A removed member learns that it has left, whatever its password is.
    cluster[2].kill();
    until(PATIENCE, "n3 is removed", || {
        let output = run(&["node", "remove", "n3", "--yes"]);
        if output.status.success() { Ok(()) } else { Err(complaint(&output)) }
    });
    set_password(&mut cluster[2], "mine");
    let said = complaint(&cluster[2].refused(&[]));
    assert!(said.contains("has left this cluster"), "{said}");
    let n3 = format!("member n3 at {}", cluster[2].peer);
    for node in &cluster.nodes[..2] {
        wait_logged(node, &format!("{n3} was replaced by a node with another data folder"));
        wait_logged(node, &format!("{n3} left the cluster: it was removed"));
    }
}

#[test]
fn a_drained_node_ends_and_cannot_come_back_with_its_certificate_alone() {
    let mut cluster = Cluster::empty();
    let certs = cluster.root().join("certs").display().to_string();
    assert!(kvorum(&["cert", "ca", "--certs", &certs]).status.success());
    assert!(kvorum(&["cert", "node", "localhost", "--certs", &certs, "--out", &certs]).status.success());
    let (file, _) = (add(&mut cluster, "right"), add(&mut cluster, "right"));
    cluster[0].spawn(&["--bootstrap", "--certs", &certs]);
    let seed = cluster[0].peer.to_string();
    cluster[1].spawn(&["--join", &seed, "--certs", &certs]);
    wait_logged(&cluster[1], "is a member now");
    let admin = cluster[0].admin.to_string();
    let drained = kvorum(&[
        "node",
        "drain",
        "n2",
        "--yes",
        "--admin",
        &admin,
        "--certs",
        &certs,
        "--password-file",
        &file,
    ]);
    assert!(drained.status.success(), "{}", complaint(&drained));
    let (ended, _) = until(PATIENCE, "n2 ends", || cluster[1].exit_status().ok_or("it runs".into()));
    assert!(ended.success());
    wait_logged(&cluster[0], "left the cluster: it was drained");

    fs::remove_dir_all(&cluster[1].data).unwrap();
    set_password(&mut cluster[1], "mine");
    assert_refused(&cluster, 1, &["--certs", &certs], "has a wrong password");
}
