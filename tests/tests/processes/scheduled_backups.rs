//! What a scheduled backup needs: a stream, a user that may do nothing else, a metric, and a restore into a running cluster.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{done, refused};
use kvorum_tests::conversation::{ask_until_done, client, converse, play};
use kvorum_tests::dataset::bytes_of;
use kvorum_tests::http;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{Node, binary, complaint, kvorum};
use kvorum_tests::programs::text;
use kvorum_tests::redis::{all_types_in, write_all_types};
use kvorum_tests::resp::Reply;
use std::io::Write;
use std::process::{Command, Output, Stdio};

const FLAGS: [&str; 4] = ["--partitions", "64", "--memory", "16M"];

/// Runs a command with a pipe as its stdin.
fn fed(args: &[&str], bytes: &[u8]) -> Output {
    let mut command = Command::new(binary());
    let mut child = command
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // It may refuse before it has read all.
    let _ = child.stdin.take().unwrap().write_all(bytes);
    child.wait_with_output().unwrap()
}

fn stream_of(flags: &[&str]) -> Vec<u8> {
    let output = kvorum(&[&["backup", "-"], flags].concat());
    assert!(output.status.success() && complaint(&output).contains("is complete"), "{}", complaint(&output));
    output.stdout
}

#[test]
fn a_backup_under_load_goes_through_a_pipe_into_five_nodes_of_which_none_could_hold_it() {
    const VALUE_COUNT: u64 = 800;
    const VALUE_BYTES: usize = 64 << 10;
    const DISK_MAX_MIB: usize = 48;
    const { assert!(VALUE_COUNT as usize * VALUE_BYTES > DISK_MAX_MIB << 20) };
    let old = Cluster::start(3, &FLAGS);
    let url = old[0].url();
    done(&["keyspace", "create", "2", "--resolve", "siblings", "--r", "1", "--admin", &url]);
    done(&["keyspace", "create", "5", "--mode", "strong", "--single", "--admin", &url]);
    let [mut plain, mut strong, mut siblings, mut single] =
        ["0", "1", "2", "5"].map(|number| client(&old[0], number));
    for number in 0..VALUE_COUNT {
        let client = if number % 8 == 0 { &mut strong } else { &mut plain };
        ask_until_done(
            client,
            &[b"SET", &bytes_of(number, 9), &bytes_of(number, VALUE_BYTES), b"PXAT", b"4000000000000"],
        );
    }
    write_all_types(&mut single);
    let elements: Vec<String> = (0..500).map(|number| number.to_string()).collect();
    for key in (0..20).map(|number| format!("list{number}")) {
        let words = ["RPUSH", &key].into_iter().chain(elements.iter().map(String::as_str));
        ask_until_done(&mut strong, &words.map(str::as_bytes).collect::<Vec<_>>());
    }
    ask_until_done(&mut siblings, &[b"SET", b"cart", b"empty"]);
    let seen = ask_until_done(&mut siblings, &[b"KV.GET", b"cart", b"WITHCONTEXT"])
        .field("context")
        .unwrap()
        .text()
        .unwrap();
    for value in [b"milk", b"eggs", b"rice"] {
        ask_until_done(&mut siblings, &[b"KV.PUT", b"cart", value, b"CONTEXT", seen.as_bytes()]);
    }
    play(&mut plain, "ACL SETUSER ann on >s3cret +ping");

    // What this load has acknowledged must be in the backup. The other one goes on during it.
    let plan = |prefix: &str| Plan {
        connections: 1,
        keys: 50,
        prefix: prefix.into(),
        ..Plan::through(&[old[1].listen])
    };
    let (before, during) = (Load::start(&plan("before")), Load::start(&plan("during")));
    before.wait_acked(100);
    let before = before.finish();
    let flags = [&FLAGS[..], &["--n", "2", "--disk-max", &format!("{DISK_MAX_MIB}M")]].concat().join(" ");
    let new = Cluster::start(5, &flags.split(' ').collect::<Vec<_>>());
    let mut backup =
        Command::new(binary()).args(["backup", "-", "--admin", &url]).stdout(Stdio::piped()).spawn().unwrap();
    let restore = ["restore", "-", "--into-cluster", "--admin", &new[3].url()];
    let restored =
        Command::new(binary()).args(restore).stdin(backup.stdout.take().unwrap()).output().unwrap();
    assert!(backup.wait().unwrap().success() && restored.status.success(), "{restored:?}");
    assert!(during.finish().acked() > 0);

    before.assert_kept(new[0].listen);
    for (keyspace, old_client) in [("0", &mut plain), ("1", &mut strong), ("2", &mut siblings)] {
        let mut new_client = client(&new[4], keyspace);
        let [mut keys, mut new_keys] = [&mut *old_client, &mut new_client]
            .map(|client| ask_until_done(client, &[b"KEYS", b"*"]).items().to_vec());
        for keys in [&mut keys, &mut new_keys] {
            keys.retain(|key| !key.text().unwrap().starts_with("during"));
            keys.sort_by_key(|key| format!("{key:?}"));
        }
        assert!(!keys.is_empty() && keys == new_keys, "keyspace {keyspace}");
        for key in keys {
            let Reply::Bulk(key) = key else { panic!("{key:?}") };
            let read: &[&[u8]] =
                if key.starts_with(b"list") { &[b"LRANGE", &key, b"0", b"-1"] } else { &[b"KV.GET", &key] };
            for words in [read, &[b"PEXPIRETIME", &key]] {
                assert!(
                    ask_until_done(old_client, words) == ask_until_done(&mut new_client, words),
                    "{}",
                    key.escape_ascii()
                );
            }
        }
    }
    assert_eq!(ask_until_done(&mut client(&new[0], "2"), &[b"KV.GET", b"cart"]).items().len(), 3);
    assert!(all_types_in(&mut client(&new[1], "5")) == all_types_in(&mut single));
    assert!(
        done(&["keyspace", "list", "--admin", &new[0].url()])
            .contains("2         available      2  1  2  siblings")
    );
    play(&mut new[2].client(), "AUTH ann s3cret\n PING\n GET k -> NOPERM");
}

#[test]
fn a_stream_that_is_cut_off_is_refused_and_a_cluster_with_keys_is_left_alone() {
    let (old, new) = (Cluster::start(1, &FLAGS), Cluster::start(1, &FLAGS));
    let (mut source, url) = (old[0].client(), new[0].url());
    (0..10).for_each(|number| {
        _ = ask_until_done(&mut source, &[b"SET", &[number], &bytes_of(number.into(), 100_000)])
    });
    let stream = stream_of(&["--admin", &old[0].url()]);
    let mut node = Node::new(old.root(), "restored", &[]);
    let data = node.data.clone();
    let into_cluster = ["restore", "-", "--into-cluster", "--admin", &url];
    let commands = [&["backup", "verify", "-"][..], &["restore", "-", "--data", text(&data)], &into_cluster];
    for length in [10, stream.len() / 2, stream.len() - 1] {
        for args in commands {
            let output = fed(args, &stream[..length]);
            assert!(
                output.status.code() == Some(1) && complaint(&output).contains("cut off"),
                "{args:?}: {output:?}"
            );
        }
    }
    assert!(complaint(&node.refused(&["--bootstrap"])).contains("run `kvorum restore` again"));
    converse(&mut new[0].client(), "DBSIZE => 0");
    commands.iter().for_each(|args| assert!(fed(args, &stream).status.success(), "{args:?}"));
    node.spawn(&[]);
    node.wait_ready();
    converse(&mut node.client(), "DBSIZE => 10");

    let file = old.root().join("stream");
    std::fs::write(&file, &stream).unwrap();
    let again = ["restore", text(&file), "--into-cluster", "--admin", &url, "--overwrite"];
    ask_until_done(&mut new[0].client(), &[b"SET", &[0], b"newer"]);
    refused(&again[..5], "keyspace 0 of the cluster is not empty");
    assert_eq!(ask_until_done(&mut new[0].client(), &[b"GET", &[0]]), Reply::bulk("newer"));
    done(&again);
    assert_eq!(ask_until_done(&mut new[0].client(), &[b"STRLEN", &[0]]), Reply::Integer(100_000));
    let other = Cluster::start(1, &[&FLAGS[..], &["--mode", "strong"]].concat());
    refused(
        &["restore", text(&file), "--into-cluster", "--admin", &other[0].url()],
        "`--mode strong` in the cluster",
    );
}

/// The members' secret, as a survey for this login shows it.
fn secret_in(node: &Node, query: &str, login: &str) -> Option<String> {
    let headers = [("Authorization", &*format!("Bearer {login}"))];
    let survey = http::request(node.admin, "GET", &format!("/backup/survey{query}"), &headers, &[]).unwrap();
    assert!(survey.text().contains("user backup "), "{survey:?}");
    survey.text().split_once("key ").map(|(_, rest)| rest[..64].to_owned())
}

#[test]
fn the_backup_user_changes_nothing_and_learns_no_secret_and_each_node_tells_the_age() {
    let mut old = Cluster::start(2, &FLAGS);
    play(
        &mut old[0].client(),
        "SET k v
         ACL SETUSER backup on >s3cret +sync %R~*
         ACL SETUSER narrow on >s3cret +sync %R~k*
         ACL SETUSER root on >s3cret ~* +@all
         ACL SETUSER default off",
    );
    let (password, url) = (old.root().join("password"), old[0].url());
    std::fs::write(&password, "s3cret").unwrap();
    let as_user = |user| ["--admin", &url, "--user", user, "--password-file", text(&password)];
    refused(&[&["backup", "-"][..], &as_user("narrow")].concat(), "NOPERM");
    for command in [&["put", "k", "w"][..], &["keyspace", "create", "2"], &["node", "zone", "n1", "z"]] {
        refused(&[command, &as_user("backup")].concat(), "NOPERM");
    }
    let secret = secret_in(&old[0], "", "root:s3cret").unwrap();
    assert_eq!(["", "?member=n2"].map(|query| secret_in(&old[0], query, "backup:s3cret")), [None, None]);

    let age = |node: &Node| {
        let metrics =
            http::request(node.admin, "GET", "/metrics", &[("Authorization", "Bearer root:s3cret")], &[]);
        let text = metrics.unwrap().text();
        text.lines()
            .find_map(|line| line.strip_prefix("kvorum_backup_age_seconds ")?.parse::<f64>().ok())
            .unwrap()
    };
    assert!(age(&old[1]).is_infinite());
    let stream = stream_of(&as_user("backup"));
    assert!(age(&old[0]) < 600.0);
    old[1].kill();
    old.spawn(1);
    old[1].wait_ready();
    assert!(age(&old[1]) < 600.0);

    let mut new = Node::new(old.root(), "new", &[]);
    assert!(fed(&["restore", "-", "--data", text(&new.data)], &stream).status.success());
    new.spawn(&[]);
    new.wait_ready();
    assert!(secret_in(&new, "", "root:s3cret").is_some_and(|made| made != secret));
    play(&mut new.client(), "GET k -> NOAUTH\n AUTH root s3cret\n GET k");
}
