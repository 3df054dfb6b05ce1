//! Space on the disk: `--disk-max`, small file systems that run full, which take root to mount, and space that has to come back.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::dataset::noise;
use kvorum_tests::folders::{data_of, unpack};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::problems::wait_logged;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until, until_sparing, until_true, while_progressing};
use kvorum_tests::{http, say, short_or_long};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const NOT_MOUNTED: &str =
    "SKIPPED: no file system can be mounted here (that takes root), so a full disk was not tried";

struct Mount(PathBuf);

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

impl Mount {
    fn tmpfs(path: &Path, mib: u64) -> Option<Mount> {
        std::fs::create_dir_all(path).unwrap();
        let options = format!("size={mib}M");
        succeeds(Command::new("mount").args(["-t", "tmpfs", "-o", &options, "kvorum-test"]).arg(path))
            .then(|| Mount(path.into()))
    }
    /// On an image beside `path`. Its loop device goes with the mount.
    fn ext4(path: &Path, mib: u64) -> Option<Mount> {
        std::fs::create_dir_all(path).unwrap();
        let image = path.with_extension("image");
        std::fs::File::create(&image).unwrap().set_len(mib << 20).unwrap();
        let is_made = succeeds(Command::new("mkfs.ext4").arg("-q").arg(&image));
        (is_made && succeeds(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(path)))
            .then(|| Mount(path.into()))
    }
    /// Another program takes all that is free. Returns its file.
    fn take_the_rest(&self) -> PathBuf {
        let path = self.0.join("ballast");
        let mut file = std::fs::File::options().create(true).append(true).open(&path).unwrap();
        while file.write_all(&[1; 4 << 10]).is_ok() {}
        path
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Lazily: a node that a failed test left may still be about to end.
        let _ = Command::new("umount").arg("-l").arg(&self.0).output();
    }
}

fn client_of(node: &Node, database: &str) -> Client {
    let mut client = node.client();
    assert_eq!(client.ask(&["SELECT", database]).unwrap(), Reply::ok());
    client
}

/// Writes values until all `nodes` refuse them, and judges every answer. Returns the numbers of the keys that were acknowledged, and
/// of those that were not done.
fn fill(nodes: &[Node], database: &str, bytes: usize) -> (Vec<usize>, Vec<usize>) {
    let mut clients: Vec<Client> = nodes.iter().map(|node| client_of(node, database)).collect();
    let (mut acked, mut not_done) = (Vec::new(), Vec::new());
    for round in 0.. {
        assert!(round < 20_000, "{} writes, and the disks are not full", acked.len());
        let (client, keys) = (&mut clients[round % nodes.len()], round * 32..(round + 1) * 32);
        for index in keys.clone() {
            client.push(&[b"SET", format!("k{index}").as_bytes(), &noise(index, bytes)]);
        }
        client.flush().unwrap();
        let refused_before = not_done.len();
        for index in keys {
            match client.receive().unwrap() {
                Reply::Simple(_) => acked.push(index),
                Reply::Error(text) if !text.contains("no space left on the disk of n") => panic!("{text}"),
                Reply::Error(text) if text.starts_with("ERR not done") => not_done.push(index),
                other => assert!(other.error().starts_with("INDOUBT"), "{other:?}"),
            }
        }
        if not_done.len() - refused_before == 32 {
            break;
        }
    }
    (acked, not_done)
}

fn wait_for_room(node: &Node, database: &str) {
    let mut client = client_of(node, database);
    until(PATIENCE, "writes are taken again, and half of the disk is free", || {
        let (free, total) = (node.metric("kvorum_disk_free_bytes"), node.metric("kvorum_disk_total_bytes"));
        match client.ask(&["SET", "after", "x"]).unwrap() {
            Reply::Simple(_) if free * 2.0 > total => Ok(()),
            other => Err(format!("{other:?} with {free} of {total} bytes free")),
        }
    });
}

/// `Err` if the deletion outlasted the request time, as one may that waits for compaction.
fn try_to_delete(client: &mut Client, command: &[&str]) -> Result<Reply, String> {
    match client.ask(command).unwrap() {
        Reply::Error(text) if text.contains("not done, try again") || text.ends_with("answered in time") => {
            Err(text)
        }
        reply => Ok(reply),
    }
}

fn delete(client: &mut Client, command: &[&str]) -> Reply {
    until(2 * PATIENCE, "a deletion is answered in time", || try_to_delete(client, command)).0
}

fn flush_all(node: &Node, database: &str) -> Reply {
    let mut client = Client::connect(node.listen, Duration::MAX).unwrap();
    let mut counter = client_of(node, database);
    let flush = move || until(Duration::MAX, "FLUSHALL ends", || try_to_delete(&mut client, &["FLUSHALL"]));
    let count = || {
        let reply = counter.ask(&["DBSIZE"]).unwrap();
        reply.integer().ok_or_else(|| format!("{reply:?}"))
    };
    let (reply, took) = while_progressing(PATIENCE, "FLUSHALL deletes keys", flush, count);
    say(format!("FLUSHALL took {:.1} s", took.as_secs_f64()));
    reply
}

/// Waits until a node sees all three up, and is ready. If its disk has filled before it had the last steps, it must say
/// instead that it has no room to catch up.
fn wait_ready_or_without_room(node: &Node) {
    until(PATIENCE, &format!("{} is ready, or has no room to catch up", node.name), || {
        let get = |path| http::get(node.admin, path).map_err(|error| error.to_string());
        let status: serde_json::Value =
            serde_json::from_str(&get("/status")?.text()).map_err(|error| error.to_string())?;
        let all = |name: &str| status[name].as_array().into_iter().flatten();
        let lacks_room =
            all("problems").any(|it| it["code"] == "no-room-to-catch-up" && it["nodes"][0] == node.name);
        let up_count = all("nodes").filter(|it| it["state"] == "up").count();
        let is_done = up_count == 3 && (lacks_room || get("/readyz")?.status == 200);
        is_done.then_some(()).ok_or_else(|| format!("{up_count} are up: {}", status["problems"]))
    });
}

/// Three full nodes restart, answer reads, take `FLUSHALL`, and then writes again.
fn restart_and_empty(
    cluster: &mut Cluster,
    database: &str,
    bytes: usize,
    (acked, not_done): (Vec<usize>, Vec<usize>),
) {
    say(format!("full after {} values of {bytes} bytes", acked.len()));
    for node in &mut cluster.nodes {
        assert!(node.terminate().0.success());
    }
    (0..3).for_each(|index| cluster.spawn(index));
    cluster.nodes.iter().for_each(wait_ready_or_without_room);
    let mut client = client_of(&cluster[1], database);
    for (keys, is_there) in [(&acked, true), (&not_done, false)] {
        for index in keys.iter().rev().step_by(1 + keys.len() / 200) {
            let found = client.ask(&["GET", &format!("k{index}")]).unwrap();
            assert!(
                (found == Reply::Bulk(noise(*index, bytes))) == is_there && found.error().is_empty(),
                "k{index}"
            );
        }
    }
    let first = format!("k{}", acked[0]);
    assert!(delete(&mut client, &["DEL", &first]).integer().is_some());
    assert_eq!(client.ask(&["EXISTS", &first]).unwrap().integer(), Some(0));
    assert_eq!(flush_all(&cluster[1], database), Reply::ok());
    cluster.nodes.iter().for_each(|node| wait_for_room(node, database));
    cluster.wait_whole();
}

fn folder_bytes(folder: &Path) -> u64 {
    let bytes = |entry: std::io::Result<std::fs::DirEntry>| {
        let (path, metadata) = entry.ok().and_then(|entry| Some((entry.path(), entry.metadata().ok()?)))?;
        Some(if metadata.is_dir() { folder_bytes(&path) } else { metadata.len() })
    };
    std::fs::read_dir(folder).unwrap().filter_map(bytes).sum()
}

#[test]
fn three_nodes_stay_within_disk_max_and_are_emptied_in_a_strong_keyspace() {
    let mut cluster = Cluster::start(3, &["--partitions", "64", "--disk-max", "8M", "--shards", "2"]);
    let filled = fill(&cluster.nodes, "1", 4_000);
    for node in &cluster.nodes {
        assert!((5 << 20..8 << 20).contains(&folder_bytes(&node.data)), "{}", folder_bytes(&node.data));
    }
    let status = http::get(cluster[0].admin, "/status").unwrap().text();
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    assert!(status["nodes"][2]["free_bytes"].as_u64().is_some_and(|free| free < 3 << 20), "{status}");
    let mut client = cluster[2].client();
    assert_eq!(client.ask(&["ACL", "SETUSER", "new", "on", ">secret"]).unwrap(), Reply::ok());
    restart_and_empty(&mut cluster, "1", 4_000, filled);
}

fn start_new(cluster: &mut Cluster, index: usize) {
    match index {
        0 => cluster[0].spawn(&["--bootstrap"]),
        _ => cluster.spawn(index),
    }
    cluster[index].wait_ready();
}

/// `None` if nothing can be mounted.
fn cluster_on(mount: fn(&Path, u64) -> Option<Mount>, mib: u64) -> Option<(Cluster, Vec<Mount>)> {
    let (mut cluster, mut mounts) = (Cluster::empty(), Vec::new());
    for index in 0..3 {
        mounts.push(mount(&cluster.add(&["--partitions", "64"]).data, mib)?);
        start_new(&mut cluster, index);
    }
    cluster.wait_whole();
    Some((cluster, mounts))
}

#[test]
fn three_nodes_fill_their_tmpfs_restart_and_are_emptied() {
    let Some((mut cluster, _mounts)) = cluster_on(Mount::tmpfs, short_or_long(12, 48)) else {
        return say(NOT_MOUNTED);
    };
    let bytes = short_or_long(4_000, 40);
    let filled = fill(&cluster.nodes, "0", bytes);
    restart_and_empty(&mut cluster, "0", bytes, filled);
}

#[test]
fn three_nodes_fill_their_ext4_restart_and_are_emptied() {
    let Some((mut cluster, _mounts)) = cluster_on(Mount::ext4, short_or_long(16, 128)) else {
        return say(NOT_MOUNTED);
    };
    let filled = fill(&cluster.nodes, "0", 4_000);
    restart_and_empty(&mut cluster, "0", 4_000, filled);
}

#[test]
fn keys_that_expire_make_room_although_the_owners_filled_up_one_after_the_other() {
    let mut cluster = Cluster::empty();
    for (index, disk_max) in ["12M", "16M", "16M"].into_iter().enumerate() {
        cluster.add(&["--partitions", "64", "--disk-max", disk_max]);
        start_new(&mut cluster, index);
    }
    cluster.wait_whole();
    // They get their end only now, so that the disks fill up on a machine of any speed.
    let (acked, not_done) = fill(&cluster.nodes, "0", 8_000);
    let mut client = cluster[0].client();
    for index in 0..=*acked.iter().chain(&not_done).max().unwrap() {
        let expired = delete(&mut client, &["PEXPIRE", &format!("k{index}"), "100"]);
        assert!(expired.integer().is_some(), "{expired:?}");
    }
    cluster.nodes.iter().for_each(|node| wait_for_room(node, "0"));
}

#[test]
fn a_node_without_a_free_byte_starts_reads_and_follows_the_topology() {
    let Some((mut cluster, mounts)) = cluster_on(Mount::tmpfs, 16) else { return say(NOT_MOUNTED) };
    for database in ["0", "1"] {
        client_of(&cluster[0], database).set_keys(50, "value").unwrap();
    }
    cluster.wait_agreed(PATIENCE);
    cluster[2].kill();
    let ballast = mounts[2].take_the_rest();
    cluster.spawn(2);
    cluster.wait_whole();
    mounts[2].take_the_rest();
    let mut client = cluster[0].client();
    assert_eq!(
        client.ask(&["ACL", "SETUSER", "former", "on", ">secret", "~*", "+@all"]).unwrap(),
        Reply::ok()
    );
    cluster.add(&[]);
    cluster.spawn(3);
    cluster.wait_whole();
    for database in ["0", "1"] {
        let mut client = client_of(&cluster[2], database);
        assert_eq!(client.ask(&["KEYS", "*"]).unwrap().items().len(), 50);
        assert_eq!(client.ask(&["SET", "others", "have room"]).unwrap(), Reply::ok());
        assert_eq!(client.ask(&["GET", "others"]).unwrap(), Reply::bulk("have room"));
    }

    // Users that outgrow the space that was allocated for topologies.
    mounts[2].take_the_rest();
    let patterns: Vec<String> = (0..900).map(|index| format!("~{index:0100}")).collect();
    let words = ["ACL", "SETUSER", "wide"].into_iter().chain(patterns.iter().map(String::as_str));
    assert_eq!(client.ask(&words.collect::<Vec<_>>()).unwrap(), Reply::ok());
    assert_eq!(client.ask(&["ACL", "DELUSER", "former"]).unwrap().integer(), Some(1));
    let is_ready = |node: &Node| http::get(node.admin, "/readyz").unwrap().status == 200;
    until_true(PATIENCE, "the full node is not ready", || !is_ready(&cluster[2]));
    until_true(PATIENCE, "it knows the deleted user no more", || {
        cluster[2].client().ask(&["AUTH", "former", "secret"]).unwrap() != Reply::ok()
    });
    cluster.add(&[]);
    cluster.spawn(4);
    until(PATIENCE, "a move ends without it", || {
        let status = cluster.status()?;
        let has_joined = status.nodes.get(4).is_some_and(|node| node.primaries > 0);
        if has_joined && status.moving == 0 {
            Ok(())
        } else {
            Err(format!("{} partitions move", status.moving))
        }
    });
    std::fs::remove_file(ballast).unwrap();
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
}

#[test]
fn a_full_node_is_drained() {
    let mut cluster = Cluster::start(3, &["--partitions", "64"]);
    cluster.add(&["--disk-max", "8M"]);
    cluster.spawn(3);
    cluster.wait_whole();
    let (mut client, mut count) = (cluster[3].client(), 0);
    while cluster[3].metric("kvorum_lsm_refusing") == 0.0 || count < 600 {
        for index in count..count + 50 {
            let set = client.ask_bytes(&[b"SET", format!("k{index}").as_bytes(), &noise(index, 20_000)]);
            assert_eq!(set.unwrap(), Reply::ok(), "the others have room");
        }
        count += 50;
    }
    let drained = kvorum(&["node", "drain", "n4", "--yes", "--admin", &cluster[0].url()]);
    assert!(drained.status.success(), "{}", complaint(&drained));
    let mut client = cluster[0].client();
    for index in 0..count {
        assert!(
            client.ask(&["GET", &format!("k{index}")]).unwrap() == Reply::Bulk(noise(index, 20_000)),
            "k{index}"
        );
    }
}

#[test]
fn a_full_folder_of_format_1_says_what_must_be_freed_and_stays_as_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mount) = Mount::tmpfs(&dir.path().join("disk"), 128) else { return say(NOT_MOUNTED) };
    unpack(&data_of(1).join("one-shard.tar.gz"), &mount.0);
    let folder =
        std::fs::read_dir(&mount.0).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir());
    let folder = folder.unwrap();
    let mut node = Node::new(dir.path(), folder.file_name().unwrap().to_str().unwrap(), &[]);
    std::os::unix::fs::symlink(&folder, &node.data).unwrap();
    let content = || {
        let sums = Command::new("sh")
            .args(["-c", "find . -type f ! -name lock | sort | xargs cksum"])
            .current_dir(&folder)
            .output();
        sums.unwrap().stdout
    };
    let (ballast, before) = (mount.take_the_rest(), content());
    let said = complaint(&node.refused(&[]));
    assert!(!before.is_empty() && content() == before, "{said}");
    let mib = said
        .split_once("free at least ")
        .and_then(|(_, rest)| rest.split_once(" MiB")?.0.parse::<u64>().ok());
    let ballast = std::fs::File::options().write(true).open(ballast).unwrap();
    ballast.set_len(ballast.metadata().unwrap().len() - (mib.expect(&said) << 20)).unwrap();
    node.spawn(&[]);
    node.wait_ready();
    // The start sweeps the folder's expired keys, so a deletion that comes just behind it frees nothing.
    assert_eq!(node.client().ask(&["FLUSHALL"]).unwrap(), Reply::ok());
    assert_eq!(node.client().ask(&["DBSIZE"]).unwrap(), Reply::Integer(0));
}

/// A pop of an empty queue makes a step that frees nothing. That step must not hold up the deletions.
#[test]
fn flushall_empties_full_disks_while_workers_poll_empty_queues() {
    const DATABASES: [&str; 4] = ["0", "1", "2", "3"];
    let mut cluster = Cluster::start(3, &["--mode", "redis", "--partitions", "64", "--shards", "1"]);
    for database in DATABASES {
        let mut client = client_of(&cluster[0], database);
        for index in 0..24 {
            let set = client.ask_bytes(&[b"SET", format!("k{index}").as_bytes(), &noise(index, 100_000)]);
            assert_eq!(set.unwrap(), Reply::ok());
        }
    }
    // This database is flushed as a span.
    let many = "for key = 1, 10000 do redis.call('set', key, 1) end return 1";
    assert_eq!(client_of(&cluster[0], "3").ask(&["EVAL", many, "0"]).unwrap(), Reply::Integer(1));
    cluster.wait_agreed(PATIENCE);
    for node in &mut cluster.nodes {
        assert!(node.terminate().0.success());
        node.flags.extend(["--disk-max", "8M"].map(String::from));
    }
    (0..3).for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    let mut client = cluster[0].client();
    let refused = client.ask(&["SET", "new", "x"]).unwrap();
    assert!(refused.error().contains("no space left"), "{refused:?}");
    // This one adds nothing and frees nothing. Its step must be given up.
    let refused = client_of(&cluster[0], "3").ask(&["EXPIRE", "1", "999"]).unwrap();
    assert!(refused.error().contains("no space left"), "{refused:?}");

    for database in DATABASES {
        let mut worker = client_of(&cluster[1], database);
        // The thread ends with its node.
        std::thread::spawn(move || {
            while worker.ask(&["LPOP", "jobs"]).is_ok() {
                std::thread::sleep(Duration::from_millis(10));
            }
        });
    }
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(client.ask(&["FLUSHALL"]).unwrap(), Reply::ok(), "FLUSHALL has failed beside the workers");
    for database in DATABASES {
        assert_eq!(client_of(&cluster[2], database).ask(&["DBSIZE"]).unwrap(), Reply::Integer(0));
    }
    wait_for_room(&cluster[0], "3");
}

#[test]
fn a_full_disk_refuses_writes_clearly_answers_reads_and_heals() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mount) = Mount::tmpfs(&dir.path().join("n1"), 64) else { return say(NOT_MOUNTED) };
    let ballast = mount.0.join("ballast");
    std::fs::write(&ballast, vec![1; 24 << 20]).unwrap();
    let mut node = Node::new(dir.path(), "n1", &["--memory", "8M"]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    let value = |index| noise(index, 32 << 10);
    let mut acked = 0;
    let mut other = node.client();
    let mut status_is = |status: &str| {
        let text = other.ask(&["INFO", "persistence"]).unwrap().text().unwrap();
        text.lines().any(|line| line == format!("aof_last_write_status:{status}"))
    };
    let is_named = || {
        let said = kvorum(&["status", "--admin", &node.admin.to_string()]).stdout;
        String::from_utf8_lossy(&said).contains("the disk of n1 is full")
    };
    let began = std::time::Instant::now();
    let refusal = loop {
        assert!(acked < 4_000 && began.elapsed() < 2 * PATIENCE, "{acked} writes, and the disk is not full");
        match client.ask_bytes(&[b"SET", format!("k{acked}").as_bytes(), &value(acked)]).unwrap() {
            Reply::Simple(_) => acked += 1,
            Reply::Error(text) => {
                assert!(text.starts_with("ERR not done: no space left on the disk of n1"), "{text}");
                // A compaction would free some of it, and the node would take writes again.
                mount.take_the_rest();
                if status_is("err") && is_named() {
                    break text;
                }
            }
            other => panic!("{other:?}"),
        }
    };
    say(format!("full after {acked} writes of 32 KiB: {refusal}"));
    wait_logged(&node, "writes are refused by shard 0 of this node: no space left on the disk");
    for index in 0..acked {
        let found = client.ask(&["GET", &format!("k{index}")]).unwrap();
        assert!(found == Reply::Bulk(value(index)), "k{index} while the disk is full");
    }
    assert_eq!(kvorum_tests::http::get(node.admin, "/livez").unwrap().status, 200);
    std::fs::remove_file(&ballast).unwrap();
    let (_, took) = until(PATIENCE, "writes go on once there is space", || {
        match client.ask_bytes(&[b"SET", format!("k{acked}").as_bytes(), &value(acked)]).unwrap() {
            Reply::Simple(_) => Ok(()),
            other => Err(other.error().to_owned()),
        }
    });
    say(format!("writes go on {} ms after space was made", took.as_millis()));
    wait_logged(&node, "writes are taken again by shard 0 of this node");
    until_true(PATIENCE, "monitoring is told that, too", || status_is("ok"));
    node.kill();
    node.spawn(&[]);
    node.wait_ready();
    let mut client = node.client();
    for index in 0..=acked {
        let found = client.ask(&["GET", &format!("k{index}")]).unwrap();
        assert!(found == Reply::Bulk(value(index)), "k{index} after a restart");
    }
}

#[test]
fn a_quiet_node_keeps_no_removed_file_open() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::new(dir.path(), "n1", &["--memory", "8M", "--partitions", "64"]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    let mut client = node.client();
    for index in 0..1_500 {
        until_true(PATIENCE, "it takes the write", || {
            client.ask_bytes(&[b"SET", format!("k{index}").as_bytes(), &[7; 10_000]]).unwrap() == Reply::ok()
        });
    }
    // The last job must be a removal: any later one closes the files by the way.
    until_true(PATIENCE, "all is deleted", || client.ask(&["FLUSHALL"]).unwrap() == Reply::ok());
    until_true(3 * PATIENCE, "the tables are merged away", || {
        node.metric("kvorum_lsm_sstable_bytes") < 10_000.0
    });
    // Their files are removed a moment later.
    std::thread::sleep(Duration::from_millis(500));
    until(PATIENCE, "all removed files are closed", || {
        let open = std::fs::read_dir(format!("/proc/{}/fd", node.pid())).unwrap();
        let mut names = open.filter_map(|fd| Some(fd.ok()?.path().read_link().ok()?.display().to_string()));
        names.find(|name| name.ends_with("(deleted)")).map_or(Ok(()), Err)
    });
}

/// A pop is stored with its answer. Over the rounds each node is its first owner, and at last one is dead.
#[test]
fn a_pop_that_two_small_disks_cannot_store_is_refused_and_blocks_nothing() {
    const COUNT: usize = 40;
    let mut cluster = Cluster::empty();
    for (index, disk_max) in ["1G", "24M", "24M"].into_iter().enumerate() {
        cluster.add(&["--partitions", "64", "--shards", "2", "--disk-max", disk_max]);
        start_new(&mut cluster, index);
    }
    cluster.wait_whole();
    let mut client = client_of(&cluster[0], "1");
    for &key in short_or_long(&["a", "f"][..], &["a", "b", "c", "d", "e", "f"]) {
        for index in 0..COUNT {
            until(PATIENCE, "there is room for an element", || {
                if client.ask(&["LLEN", key]).unwrap().integer() == Some(index as i64) {
                    client.push(&[b"RPUSH", key.as_bytes(), &noise(index, 256 << 10)]);
                    client.flush().unwrap();
                    client.receive().unwrap();
                }
                let length = client.ask(&["LLEN", key]).unwrap();
                if length.integer() == Some(index as i64 + 1) { Ok(()) } else { Err(format!("{length:?}")) }
            });
            // An owner that lags far behind holds little of the list, and so has room for the pop.
            if index % 10 == 9 {
                cluster.wait_agreed(PATIENCE);
            }
        }
        cluster.wait_whole();
        if key == "f" {
            cluster[2].kill();
        }
        let refused = client.ask(&["LPOP", key, &COUNT.to_string()]).unwrap();
        let text = refused.error();
        assert!(text.starts_with("ERR not done: no space left") && text.contains("less at a time"), "{text}");
        assert_eq!(client.ask(&["LLEN", key]).unwrap().integer(), Some(COUNT as i64));
        assert_eq!(client.ask(&["LPOP", key]).unwrap(), Reply::Bulk(noise(0, 256 << 10)));
        assert_eq!(delete(&mut client, &["DEL", key]).integer(), Some(1));
    }
}

#[test]
fn an_owner_that_has_no_room_for_a_value_is_named_in_a_problem() {
    let mut cluster = Cluster::empty();
    for (index, disk_max) in ["1G", "1G", "12M"].into_iter().enumerate() {
        cluster.add(&["--partitions", "64", "--disk-max", disk_max]);
        start_new(&mut cluster, index);
    }
    cluster.wait_whole();
    assert_eq!(cluster[0].client().ask_bytes(&[b"SET", b"k", &noise(0, 14 << 20)]).unwrap(), Reply::ok());
    until_sparing(PATIENCE, "the third owner has the value, or a problem says that it lacks room", || {
        let status = http::get(cluster[0].admin, "/status").map_err(|error| error.to_string())?.text();
        let status: serde_json::Value = serde_json::from_str(&status).map_err(|error| error.to_string())?;
        let problems = status["problems"].as_array().unwrap();
        // A busy machine causes other problems, such as a node that is down for a moment.
        let is_about_room = |text: &str| ["room", "space", "full"].iter().any(|word| text.contains(word));
        let is_named =
            problems.iter().map(|it| it.to_string()).any(|it| it.contains("n3") && is_about_room(&it));
        if is_named || cluster[2].metric("kvorum_keys") == 1.0 {
            Ok(())
        } else {
            Err(format!("{problems:?}"))
        }
    });
}
