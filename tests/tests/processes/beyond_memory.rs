//! Nodes with far more data than memory: loads, starts, compaction, and another number of shards.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::node::{Node, PATIENCE, binary, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use std::fs;
use std::process::{Command, Stdio};

const SMALL: &[&str] = &["--memory", "8M", "--durability", "interval", "--partitions", "64"];
const VALUE_BYTES: usize = 4_000;

/// It does not compress.
fn value(key: usize) -> Vec<u8> {
    let mut state = key as u64 + 1;
    let next = |_| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (state ^ state >> 29).to_le_bytes()
    };
    (0..VALUE_BYTES / 8).flat_map(next).collect()
}

/// Sends one command for each key, in pipelines. `GET` must return what `SET` has written.
fn for_keys(node: &Node, database: &str, command: &str, keys: std::ops::Range<usize>) {
    let mut client = node.client();
    assert_eq!(client.ask(&["SELECT", database]).unwrap(), Reply::ok());
    for batch in keys.collect::<Vec<_>>().chunks(32) {
        for key in batch {
            let args = [command.as_bytes(), &format!("k{key}").into_bytes(), &value(*key)];
            client.push(&args[..if command == "SET" { 3 } else { 2 }]);
        }
        client.flush().unwrap();
        for key in batch {
            let reply = client.receive().unwrap();
            let is_right =
                reply.error().is_empty() && (command != "GET" || reply == Reply::Bulk(value(*key)));
            assert!(is_right, "{command} k{key}: {}", reply.error());
        }
    }
}

fn key_count(node: &Node) -> Option<i64> {
    node.client().ask(&["DBSIZE"]).unwrap().integer()
}

fn read_bytes(node: &Node) -> usize {
    let counts = fs::read_to_string(format!("/proc/{}/io", node.pid())).unwrap();
    counts.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).unwrap()
}

#[test]
fn a_large_store_is_loaded_without_a_refusal_starts_without_reading_it_and_compacts_on_demand() {
    const KEYS: usize = 30_000;
    let mut cluster = Cluster::start(1, SMALL);
    std::thread::scope(|scope| {
        let node = &cluster[0];
        for part in 0..4 {
            scope.spawn(move || for_keys(node, "0", "SET", part * KEYS / 4..(part + 1) * KEYS / 4));
        }
    });
    assert_eq!(kvorum(&["compact", "--admin", &cluster[0].url()]).status.code(), Some(0));
    for_keys(&cluster[0], "0", "SET", KEYS..KEYS + 100);
    cluster[0].kill();
    cluster[0].spawn(&[]);
    cluster[0].wait_ready();
    assert_eq!(key_count(&cluster[0]), Some(KEYS as i64 + 100));
    let read = read_bytes(&cluster[0]);
    assert!(read < KEYS * VALUE_BYTES / 4, "the start has read {read} bytes");
    for_keys(&cluster[0], "0", "GET", KEYS - 3_000..KEYS + 100);

    // Too few for any compaction that begins by itself.
    let before = cluster[0].metric("kvorum_lsm_sstable_bytes");
    for_keys(&cluster[0], "0", "DEL", 0..KEYS / 10);
    let compacted = kvorum(&["compact", "--admin", &cluster[0].url()]);
    assert!(String::from_utf8_lossy(&compacted.stdout).starts_with("n1 is compacted"), "{compacted:?}");
    let after = cluster[0].metric("kvorum_lsm_sstable_bytes");
    assert!(after < before * 0.92, "{before} bytes before, {after} after");
    say(format!("a start read {read} of {before} bytes"));
}

/// Kills a run as soon as one of these files is there, unless it is done before.
fn interrupt(node: &Node, shards: &str, names: &[&str]) {
    let mut command = Command::new(binary());
    command.args(["reshard", "--shards", shards, "--data"]).arg(&node.data).stdout(Stdio::null());
    let mut running = command.spawn().unwrap();
    while running.try_wait().unwrap().is_none() && !names.iter().any(|name| node.data.join(name).exists()) {
        std::thread::yield_now();
    }
    running.kill().unwrap();
    running.wait().unwrap();
}

/// Returns what it said on stderr.
fn reshard(node: &Node, shards: &str) -> String {
    let done = kvorum(&["reshard", "--data", node.data.to_str().unwrap(), "--shards", shards]);
    assert!(done.status.success() && !node.data.join("reshard").exists(), "{done:?}");
    complaint(&done)
}

#[test]
fn a_member_goes_to_four_shards_and_back_whole_although_the_command_is_killed() {
    const KEYS: usize = 12_000;
    let mut cluster = Cluster::start(3, &[SMALL, &["--w", "1", "--r", "1"]].concat());
    for_keys(&cluster[0], "1", "SET", 0..50);
    // From now on only the first node has what is written, and notes what the others lack.
    (1..3).for_each(|index| cluster[index].kill());
    until_true(PATIENCE, "the others are down", || {
        cluster[0].client().set_keys(1, "hinted").is_ok() && cluster[0].metric("kvorum_hints_pending") > 0.0
    });
    for_keys(&cluster[0], "0", "SET", 0..KEYS);
    for_keys(&cluster[0], "0", "DEL", 0..100);
    let held = |node: &Node| {
        ["kvorum_keys", "kvorum_tombstones", "kvorum_hints_pending"].map(|name| node.metric(name))
    };
    let before = held(&cluster[0]);
    let assert_whole = |cluster: &mut Cluster, shards: usize| {
        cluster.spawn(0);
        until_true(PATIENCE, "it holds the same", || {
            kvorum_tests::http::get(cluster[0].admin, "/readyz").is_ok_and(|answer| answer.status == 200)
                && held(&cluster[0]) == before
        });
        for_keys(&cluster[0], "0", "GET", 100..KEYS);
        let folders = (0..16).filter(|index| cluster[0].data.join(format!("shard-{index}")).exists());
        assert_eq!((folders.count(), cluster[0].data.join("reshard").exists()), (shards, false));
    };
    let running = kvorum(&["reshard", "--data", cluster[0].data.to_str().unwrap(), "--shards", "4"]);
    assert!(complaint(&running).contains("another server runs"), "{running:?}");

    cluster[0].kill();
    interrupt(&cluster[0], "4", &["reshard/progress"]);
    assert!(reshard(&cluster[0], "4").contains("resuming"));
    assert_whole(&mut cluster, 4);

    cluster[0].kill();
    interrupt(&cluster[0], "1", &["reshard/progress"]);
    assert_whole(&mut cluster, 4);
    cluster[0].kill();
    interrupt(&cluster[0], "1", &["reshard/copied", "reshard/old-0"]);
    cluster[0].flags.extend(["--shards", "2"].map(String::from));
    assert_whole(&mut cluster, 1);
    assert!(cluster[0].log().contains("kvorum reshard --data"), "{}", cluster[0].log());

    cluster.spawn(1);
    cluster.spawn(2);
    cluster.wait_whole();
    for_keys(&cluster[0], "1", "GET", 0..50);
    assert!(!cluster[0].log().contains("old copy"), "{}", cluster[0].log());
}
