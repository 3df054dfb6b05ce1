//! `kvorum backup`, `kvorum backup verify` and `kvorum restore`: under load, with members down, and killed halfway.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{done, keyspace_settings, refused};
use kvorum_tests::conversation::{ask_until_done, play};
use kvorum_tests::dataset::bytes_of;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, kvorum};
use kvorum_tests::programs::text;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

/// With little memory, keys are in tables as well as in memtables, and flushes happen during a backup.
const FLAGS: [&str; 4] = ["--partitions", "64", "--memory", "8M"];
/// Keys that each writer overwrites in turn.
const BUSY_COUNT: u64 = 50;

fn select(node: &Node, keyspace: usize) -> Client {
    let mut client = node.client();
    ask_until_done(&mut client, &[b"SELECT", keyspace.to_string().as_bytes()]);
    client
}

/// A new cluster of `count` nodes from a backup. All nodes start at once.
fn restored(backup: &Path, count: usize) -> Cluster {
    let mut cluster = Cluster::empty();
    let first = cluster.add(&[]);
    done(&["restore", text(backup), "--data", text(&first.data), "--shards", "4"]);
    first.spawn(&[]);
    for index in 1..count {
        cluster.add(&[]);
        cluster.spawn(index);
    }
    cluster.wait_whole();
    cluster
}

/// Writes keys of all kinds, and returns them. Some are deleted, and some expire.
fn fill(client: &mut Client, seed: u64) -> Vec<Vec<u8>> {
    let mut keys: Vec<_> = (0..100).map(|number| bytes_of(number, 12)).collect();
    keys.extend([Vec::new(), bytes_of(0, 65_536)]);
    for (number, key) in (0..).zip(&keys) {
        ask_until_done(client, &[b"SET", key, &bytes_of(seed + number, number as usize * 7)]);
        match number % 10 {
            3 => ask_until_done(client, &[b"DEL", key]),
            4 => ask_until_done(client, &[b"EXPIRE", key, b"9999"]),
            5 => ask_until_done(client, &[b"PEXPIRE", key, b"1"]),
            _ => continue,
        };
    }
    // These share a partition, which therefore takes several pages.
    for number in 0..4 {
        keys.push(format!("{{large}}{number}").into_bytes());
        ask_until_done(client, &[b"SET", keys.last().unwrap(), &bytes_of(seed + number, 400_000)]);
    }
    keys
}

/// All values of each key, and when it expires.
fn contents(node: &Node, keyspace: usize, keys: &[Vec<u8>]) -> Vec<[Reply; 2]> {
    let mut client = select(node, keyspace);
    keys.iter()
        .map(|key| [&b"KV.GET"[..], b"PEXPIRETIME"].map(|verb| ask_until_done(&mut client, &[verb, key])))
        .collect()
}

#[test]
fn a_backup_under_load_is_restored_into_five_nodes_byte_for_byte() {
    let old = Cluster::start(3, &[&FLAGS[..], &["--shards", "2"]].concat());
    let url = old[1].url();
    done(&[
        "keyspace",
        "create",
        "2",
        "--resolve",
        "siblings",
        "--r",
        "3",
        "--durability",
        "interval",
        "--admin",
        &url,
    ]);
    let mut keys = [0, 1, 2].map(|keyspace| fill(&mut select(&old[0], keyspace), keyspace as u64));
    let mut client = select(&old[0], 2);
    ask_until_done(&mut client, &[b"SET", b"cart", b"empty"]);
    let context = |client: &mut Client| {
        ask_until_done(client, &[b"KV.GET", b"cart", b"WITHCONTEXT"])
            .field("context")
            .unwrap()
            .text()
            .unwrap()
    };
    let seen = context(&mut client);
    for value in [b"milk", b"eggs"] {
        ask_until_done(&mut client, &[b"KV.PUT", b"cart", value, b"CONTEXT", seen.as_bytes()]);
    }
    assert_eq!(ask_until_done(&mut client, &[b"KV.GET", b"cart"]).items().len(), 2);
    keys[2].push(b"cart".into());
    ask_until_done(&mut select(&old[0], 1), &[b"SET", b"visits", b"41"]);

    // One writer for an available keyspace, and one for a strong one.
    let stop = Arc::new(AtomicBool::new(false));
    let acked = [0, 1].map(|_| Arc::new(AtomicU64::new(0)));
    let busy = |number: u64| format!("busy{}", number % BUSY_COUNT).into_bytes();
    let writers = [0, 1].map(|keyspace| {
        let (mut client, stop, acked) =
            (select(&old[keyspace], keyspace), stop.clone(), acked[keyspace].clone());
        std::thread::spawn(move || {
            for number in (1..).take_while(|_| !stop.load(SeqCst)) {
                ask_until_done(&mut client, &[b"SET", &busy(number), &bytes_of(number, 5_000)]);
                acked.store(number, SeqCst);
            }
        })
    });
    until_true(PATIENCE, "keys are overwritten", || {
        acked.iter().all(|acked| acked.load(SeqCst) > 2 * BUSY_COUNT)
    });
    let before = acked.each_ref().map(|acked| acked.load(SeqCst));
    let backup = old.root().join("backup");
    done(&["backup", text(&backup), "--admin", &url]);
    stop.store(true, SeqCst);
    writers.into_iter().for_each(|writer| writer.join().unwrap());

    let said = done(&["backup", "verify", text(&backup)]);
    assert!(
        said.contains("keyspace 0: 136 keys\nkeyspace 1: 137 keys\nkeyspace 2: 87 keys\nIt has"),
        "{said}"
    );
    for path in fs::read_dir(&backup).unwrap().map(|entry| entry.unwrap().path()).chain([backup.clone()]) {
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0, "{path:?}");
    }

    let new = restored(&backup, 5);
    new.wait_agreed(PATIENCE);
    assert_eq!(keyspace_settings(&new[4].url()), keyspace_settings(&url));
    for (keyspace, keys) in keys.iter().enumerate() {
        assert!(
            contents(&new[4], keyspace, keys) == contents(&old[0], keyspace, keys),
            "keyspace {keyspace}"
        );
    }
    for (keyspace, before) in before.into_iter().enumerate() {
        let mut client = select(&new[3], keyspace);
        for last in before + 1 - BUSY_COUNT..=before {
            let Reply::Bulk(value) = ask_until_done(&mut client, &[b"GET", &busy(last)]) else {
                panic!("write {last} is lost")
            };
            let number = u64::from_le_bytes(*value.first_chunk().unwrap());
            assert!(number >= last && busy(number) == busy(last), "write {number} instead of {last}");
            assert!(value == bytes_of(number, 5_000), "write {number} has changed");
        }
    }

    // New writes build on the restored ones.
    assert_eq!(ask_until_done(&mut select(&new[2], 1), &[b"INCR", b"visits"]), Reply::Integer(42));
    let mut client = select(&new[2], 2);
    let seen = context(&mut client);
    ask_until_done(&mut client, &[b"KV.PUT", b"cart", b"both", b"CONTEXT", seen.as_bytes()]);
    assert_eq!(ask_until_done(&mut client, &[b"KV.GET", b"cart"]).items(), [Reply::bulk("both")]);
}

/// All hints of a node, as it sends them to the command.
fn hints_of(node: &Node) -> Vec<u8> {
    let survey = http::get(node.admin, "/backup/survey").unwrap().body;
    let mut r = kvorum_core::base::Reader::new(survey.strip_prefix(b"kvorum backup 1\n\0").unwrap());
    let (store, _now, count) = (r.u64().unwrap(), r.u64().unwrap(), r.varint().unwrap());
    let page = |_| {
        let (partition, target) = (r.u16().unwrap(), r.u16().unwrap());
        let path = format!("/backup/page?store={store}&partition={partition}&hints_for={target}&from=0");
        http::get(node.admin, &path).unwrap().body
    };
    (0..count).flat_map(page).collect()
}

#[test]
fn a_backup_does_without_one_member_but_not_without_two() {
    let mut old = Cluster::start(4, &FLAGS);
    let url = old[0].url();
    let keys: Vec<_> = (0..60).map(|number| format!("k{number}").into_bytes()).collect();
    let mut clients = [0, 1].map(|keyspace| select(&old[0], keyspace));
    clients.iter_mut().for_each(|client| client.set_keys(keys.len(), "stale").unwrap());
    old[3].kill();
    until_true(PATIENCE, "n4 is down", || old.status().is_ok_and(|status| status.state_of("n4") == "down"));
    for client in &mut clients {
        for pair in keys.chunks(2) {
            ask_until_done(client, &[b"SET", &pair[0], b"fresh"]);
            ask_until_done(client, &[b"DEL", &pair[1]]);
        }
    }
    let expected = [0, 1].map(|keyspace| contents(&old[0], keyspace, &keys));
    let hints: Vec<u8> = old.nodes[..3].iter().flat_map(hints_of).collect();
    assert!(hints.windows(5).any(|bytes| bytes == b"fresh"));
    let backups = ["first", "second"].map(|name| old.root().join(name));
    let said = done(&["backup", text(&backups[0]), "--admin", &url]);
    assert!(said.contains("Made without n4"), "{said}");

    old[2].kill();
    refused(&["backup", text(&backups[1]), "--admin", &url], "n3: its admin port");
    assert!(!backups[1].exists());

    // n4 returns with old values, and n3 is down with some of the hints for it.
    old.spawn(3);
    old[3].wait_ready();
    until_true(PATIENCE, "n4 can be read", || {
        kvorum(&["backup", text(&backups[1]), "--admin", &url]).status.success()
    });
    for backup in &backups {
        let new = restored(backup, 1);
        assert_eq!([0, 1].map(|keyspace| contents(&new[0], keyspace, &keys)), expected);
    }
}

/// Kills a command once it has written to the file `sign` in `folder`. Tries again if it has already removed its `marker`.
fn kill_halfway(args: &[&str], folder: &Path, sign: &str, marker: &str) {
    until_true(PATIENCE, "the command is killed before it ends", || {
        let _ = fs::remove_dir_all(folder);
        let mut child = Command::new(binary()).args(args).stdout(Stdio::null()).spawn().unwrap();
        while child.try_wait().unwrap().is_none()
            && !fs::metadata(folder.join(sign)).is_ok_and(|file| file.len() > 0)
        {
            std::thread::sleep(Duration::from_micros(200));
        }
        child.kill().unwrap();
        child.wait().unwrap();
        folder.join(marker).exists()
    });
}

#[test]
fn nothing_that_is_half_done_or_damaged_is_used() {
    let old = Cluster::start(1, &FLAGS);
    let keys: Vec<_> = (0..100).map(|number| bytes_of(number, 8)).collect();
    let mut client = old[0].client();
    for (number, key) in (0..).zip(&keys) {
        ask_until_done(&mut client, &[b"SET", key, &bytes_of(number, 100_000)]);
    }
    play(&mut client, "ACL SETUSER ann on >s3cret +ping");
    let mut new = Node::new(old.root(), "new", &[]);
    let (folder, data, url) = (old.root().join("backup"), new.data.clone(), old[0].url());
    let backup = ["backup", text(&folder), "--admin", &url];
    let restore = ["restore", text(&folder), "--data", text(&data)];
    let is_refused = |why| {
        refused(&["backup", "verify", text(&folder)], why);
        refused(&restore, why);
        assert!(!data.exists());
    };
    is_refused("is not a backup");
    kill_halfway(&backup, &folder, "keys", "manifest.part");
    is_refused("is unfinished");
    done(&backup);
    refused(&backup, "already holds a backup");

    let mut bytes = fs::read(folder.join("keys")).unwrap();
    fs::write(folder.join("keys"), &bytes[..bytes.len() / 2]).unwrap();
    is_refused("bytes instead of");
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(folder.join("keys"), &bytes).unwrap();
    is_refused("checksum is wrong");
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(folder.join("keys"), &bytes).unwrap();

    kill_halfway(&[&restore[..], &["--shards", "2"]].concat(), &data, "shard-1/CURRENT", "restoring");
    assert!(complaint(&new.refused(&["--bootstrap"])).contains("run `kvorum restore` again"));
    done(&restore);
    assert!(!data.join("shard-1").exists());
    refused(&restore, "is not empty");
    refused(&["restore", text(&folder), "--data", text(&old[0].data)], "is not empty");
    assert!(done(&["check", text(&data)]).contains(" 100 keys"));
    // Packaged settings have `join`. The node must not join the old cluster.
    for begin in [&["--join", &old[0].peer.to_string()][..], &["--bootstrap"], &[]] {
        new.spawn(begin);
        new.wait_ready();
        assert!(contents(&new, 0, &keys) == contents(&old[0], 0, &keys));
        play(&mut new.client(), "AUTH ann s3cret\n PING\n GET k -> NOPERM");
        new.kill();
    }
    assert_eq!(old.status().unwrap().nodes.len(), 1);
}

#[test]
fn a_backup_works_over_tls_with_a_password() {
    let mut old = Cluster::empty();
    let [ca, certs, password, backup] =
        ["ca", "certs", "password", "backup"].map(|name| old.root().join(name));
    fs::write(&password, "secret").unwrap();
    done(&["cert", "ca", "--certs", text(&ca)]);
    done(&["cert", "node", "localhost", "--certs", text(&ca), "--out", text(&certs)]);
    let secure = ["--certs", text(&certs), "--password-file", text(&password)];
    let flags = [&FLAGS[..], &secure].concat();
    old.add(&flags).spawn(&["--bootstrap"]);
    old.add(&flags);
    old.spawn(1);
    let admin = old[1].admin.to_string();
    let put = [&["put", "k", "v", "--admin", &admin], &secure[..]].concat();
    until_true(PATIENCE, "n2 has joined", || kvorum(&put).status.success());
    let command = [&["backup", text(&backup), "--admin", &admin], &secure[..]].concat();
    refused(&command[..6], "--password-file");
    let said = done(&command);
    assert!(!said.contains("its admin port"), "{said}");
    assert_eq!(ask_until_done(&mut restored(&backup, 1)[0].client(), &[b"GET", b"k"]), Reply::bulk("v"));
}

#[test]
fn an_address_does_not_become_a_local_folder() {
    let cluster = Cluster::start(1, &FLAGS);
    let folder = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| Command::new(binary()).args(args).current_dir(&folder).output().unwrap();
    let url = cluster[0].url();
    assert!(run(&["backup", "./odd://name", "--admin", &url]).status.success());
    assert!(run(&["backup", "02:00:00", "--admin", &url]).status.success());
    for place in ["s3://bucket/monday", "file:///monday", "host:/monday", "me@host:monday", "-"] {
        let commands = [["backup", place, "--admin", &url], ["restore", "./odd://name", "--data", place]];
        for args in &commands[usize::from(place == "-")..] {
            let output = run(args);
            assert!(
                output.status.code() == Some(2) && complaint(&output).contains("local folder"),
                "{output:?}"
            );
        }
    }
    let mut names: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["02:00:00", "odd:"]);
}
