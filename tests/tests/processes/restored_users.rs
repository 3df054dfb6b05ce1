//! A restore opens nothing that the user `default` of the backup had closed.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{done, refused};
use kvorum_tests::conversation::{ask, converse, play};
use kvorum_tests::node::{Node, complaint, kvorum, set_password};
use kvorum_tests::programs::text;
use kvorum_tests::resp::Reply;

const FLAGS: &[&str] = &["--partitions", "64", "--mode", "redis"];

/// The backup of a cluster that has the key `card`, and the administrator `root`.
struct Backup {
    source: Cluster,
    folder: String,
    /// The file with the password of `root`.
    password: String,
}

impl Backup {
    /// `commands` run last, as `root`.
    fn after(commands: &str) -> Backup {
        let source = Cluster::start(1, FLAGS);
        let setup = "SET card 4111\nACL SETUSER root on >of-root ~* &* +@all\nAUTH root of-root";
        play(&mut source[0].client(), &format!("{setup}\n{commands}"));
        let [folder, password] =
            ["backup", "password"].map(|name| text(&source.root().join(name)).to_owned());
        std::fs::write(&password, "of-root").unwrap();
        done(&[
            "backup",
            &folder,
            "--admin",
            &source[0].url(),
            "--user",
            "root",
            "--password-file",
            &password,
        ]);
        Backup { source, folder, password }
    }

    fn restore<'a>(&'a self, url: &'a str, more: &[&'a str]) -> Vec<&'a str> {
        [&["restore", &self.folder, "--into-cluster", "--admin", url], more].concat()
    }

    fn as_root(&self) -> [&str; 4] {
        ["--user", "root", "--password-file", &self.password]
    }
}

fn default_user(node: &Node) -> Reply {
    let mut root = node.client();
    play(&mut root, "AUTH root of-root");
    ask(&mut root, "ACL GETUSER default")
}

#[test]
fn both_ways_of_restoring_keep_the_rules_of_the_default_user() {
    for (rules, refusal) in [("off", "NOAUTH"), (">of-default", "NOAUTH"), ("resetkeys ~open:*", "NOPERM")] {
        let backup = Backup::after(&format!("ACL SETUSER default {rules}"));
        let running = Cluster::start(2, FLAGS);
        let mut early = running[0].client();
        play(&mut early, "PING");
        done(&backup.restore(&running[0].url(), &[]));
        assert!(early.ask(&["GET", "card"]).ok() != Some(Reply::bulk("4111")), "an open connection reads it");

        let mut first = Node::new(backup.source.root(), "first", &[]);
        done(&["restore", &backup.folder, "--data", text(&first.data)]);
        first.spawn(&[]);
        first.wait_ready();
        for node in [&running[0], &running[1], &first] {
            play(&mut node.client(), &format!("GET card -> {refusal}\nAUTH root of-root\nGET card"));
            assert_eq!(default_user(node), default_user(&backup.source[0]), "{rules}");
        }
    }
}

#[test]
fn a_default_user_that_allows_more_is_refused_before_any_key_is_written() {
    let backup = Backup::after("ACL SETUSER default off");
    let new = Cluster::start(1, FLAGS);
    let (mut operator, url) = (new[0].client(), new[0].url());
    play(&mut operator, "ACL SETUSER default -flushall");
    refused(&backup.restore(&url, &[]), "allows more than that of the backup: it is on. Narrow it");
    converse(&mut operator, "DBSIZE => 0");
    assert_eq!(ask(&mut operator, "ACL USERS").items().len(), 1);

    play(&mut operator, "ACL SETUSER root on >of-root ~* +@all\nACL SETUSER default off");
    assert!(done(&backup.restore(&url, &backup.as_root())).contains("keep their rules: default, root"));
    play(&mut new[0].client(), "GET card -> NOAUTH\nAUTH root of-root\nGET card");
}

#[test]
fn a_restore_that_fails_has_closed_the_cluster_and_an_administrator_goes_on() {
    let backup = Backup::after("ACL SETUSER default off");
    let new = Cluster::start(1, FLAGS);
    let url = new[0].url();
    play(&mut new[0].client(), "ACL SETUSER reader on nopass %R~* +@all");
    let output = kvorum(&backup.restore(&url, &["--user", "reader"]));
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(complaint(&output).contains("log in as an administrator of the backup"), "{output:?}");
    play(&mut new[0].client(), "GET card -> NOAUTH");

    done(&backup.restore(&url, &[&backup.as_root()[..], &["--overwrite"]].concat()));
    play(&mut new[0].client(), "GET card -> NOAUTH\nAUTH root of-root\nGET card");
}

#[test]
fn users_that_need_the_nodes_password_are_restored_only_where_there_is_one() {
    let mut old = Cluster::empty();
    let file = set_password(old.add(&[]), "of-the-file");
    old[0].spawn(&["--bootstrap"]);
    old[0].wait_ready();
    play(&mut old[0].client(), "AUTH of-the-file\nSET card 4111\nACL SETUSER shop on >of-shop +ping");
    let folder = old.root().join("backup");
    done(&["backup", text(&folder), "--admin", &old[0].url(), "--password-file", &file]);

    let mut new = Cluster::start(1, &["--partitions", "64"]);
    let url = new[0].url();
    let restore = ["restore", text(&folder), "--into-cluster", "--admin", &url];
    refused(&restore, "give the nodes a password");
    converse(&mut new[0].client(), "DBSIZE => 0");

    new[0].kill();
    let file = set_password(&mut new[0], "another");
    new[0].spawn(&[]);
    new[0].wait_ready();
    done(&[&restore[..], &["--password-file", &file]].concat());
    play(&mut new[0].client(), "GET card -> NOAUTH\nAUTH another\nGET card");
}
