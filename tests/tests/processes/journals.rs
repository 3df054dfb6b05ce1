//! Several strong keys in one step: commands, transactions and scripts, also while nodes fail, and keyspaces with one journal.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{done, restored};
use kvorum_tests::conversation::{client, converse, shown};
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::short_or_long;
use kvorum_tests::wait::{until, until_true};
use rustix::process::Signal;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

#[test]
fn keys_of_one_slot_change_in_one_step_through_any_node() {
    // On a busy machine the endless script would not get the default CPU time before its request times out.
    let flags = ["--transaction-time", "300", "--partitions", short_or_long("64", "1024")];
    let cluster = Cluster::start(4, &flags);
    for node in &cluster.nodes {
        let (mut one, mut other) = (client(node, "1"), client(&cluster[0], "1"));
        converse(
            &mut one,
            "FLUSHDB => OK
             MSETNX {t}a 1 {t}b 2 => 1
             MSETNX {t}c 3 {t}b 9 => 0
             MGET {t}a {t}b {t}c => [1 2 nil]
             MSETNX x 1 y 2 => -CROSSSLOT
             PEXPIREAT {t}a 99999999999999 => 1
             COPY {t}a {t}b => 0
             COPY {t}a {t}b REPLACE DB 1 => 1
             COPY {t}a {t}a => -ERR
             COPY {t}a {t}c DB 0 => -ERR
             COPY {t}a y => -CROSSSLOT
             RENAMENX {t}a {t}b => 0
             RENAMENX {t}a {t}c => 1
             RENAMENX {t}a {t}d => -ERR
             RENAME {t}c {t}c => OK
             RENAME {t}c {t}a => OK
             PEXPIRETIME {t}a => 99999999999999
             EXISTS {t}a {t}a {t}b {t}c => 3
             EVAL return~{redis.call('incr','{t}a'),redis.call('mget',KEYS[1],'{t}a')} 1 {t}b => [2 [1 2]]
             EVAL redis.call('incr',KEYS[1])~return~redis.pcall('get','y') 1 {t}b => -ERR
             EVAL return~1 2 {t}a y => -CROSSSLOT
             EVAL redis.call('del',KEYS[1],KEYS[2])~while~true~do~end 2 {t}a {t}b => -ERR
             WATCH {t}a {t}c => OK
             WATCH y => -CROSSSLOT
             MULTI => OK
             INCR {t}b => QUEUED
             MSET {t}d 4 {t}e 5 => QUEUED
             DEL {t}d {t}f => QUEUED
             EXEC => [2 OK 1]
             WATCH {t}a {t}c => OK",
        );
        converse(&mut other, "SET {t}c 0 => OK");
        converse(
            &mut one,
            "MULTI => OK
             INCR {t}b => QUEUED
             EXEC => nil
             WATCH {t}a => OK
             MULTI => OK
             INCR y => QUEUED
             EXEC => -EXECABORT
             MGET {t}b y => [2 nil]
             SELECT 0 => OK
             COPY {t}a {t}b => -NOAPSAFE",
        );
    }
}

#[test]
fn a_watch_counts_when_its_transaction_comes_in_the_same_write() {
    let cluster = Cluster::start(1, &[]);
    let mut client = client(&cluster[0], "1");
    for (lines, wanted) in [
        ("SET {t}a 1,WATCH {t}a,MULTI,INCR {t}a,EXEC", "[2]"),
        ("WATCH {t}a {t}b,MULTI,INCR {t}b,EXEC", "[1]"),
        ("WATCH {t}a {t}b,DEL {t}a {t}b,MULTI,INCR {t}b,EXEC", "nil"),
        ("WATCH {t}a,SET {t}a 1,MULTI,INCR {t}a,EXEC", "nil"),
    ] {
        lines
            .split(',')
            .for_each(|line| client.push(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()));
        client.flush().unwrap();
        let replies: Vec<Reply> = lines.split(',').map(|_| client.receive().unwrap()).collect();
        assert_eq!(shown(replies.last().unwrap()), wanted, "{lines}");
    }
}

#[test]
fn with_allow_split_what_is_larger_than_a_step_runs_key_by_key_and_large_answers_travel_in_parts() {
    // One of the two is the only owner, and the other has to ask it.
    let cluster = Cluster::start(
        2,
        &[
            "--request-time",
            "30000",
            "--step-max",
            "17M",
            "--allow-split",
            "1",
            "--n",
            "1",
            "--r",
            "1",
            "--w",
            "1",
        ],
    );
    let value = vec![b'v'; 9 << 20];
    for node in &cluster.nodes {
        let mut client = client(node, "1");
        assert_eq!(client.ask_bytes(&[b"MSET", b"{t}a", &value, b"{t}b", &value]).unwrap(), Reply::ok());
        converse(&mut client, "MULTI => OK\nMGET {t}a {t}b {t}a {t}b => QUEUED\nDEL {t}c => QUEUED");
        let answer = client.ask(&["EXEC"]).unwrap();
        let lengths =
            answer.items().iter().flat_map(Reply::items).map(|item| item.text().map(|text| text.len()));
        assert!(lengths.eq([Some(value.len()); 4]), "{}", answer.error());
        let refused = client.ask_bytes(&[b"MSETNX", b"{t}c", &value, b"{t}d", &value]).unwrap();
        assert!(refused.error().contains("--step-max"), "{refused:?}");
        converse(
            &mut client,
            "EVAL redis.call('copy','{t}a','{t}c')~redis.pcall('copy','{t}b','{t}d') 1 {t} => -ERR
             MULTI => OK
             APPEND {t}a x => QUEUED",
        );
        (0..8).for_each(|_| converse(&mut client, "GET {t}a => QUEUED"));
        assert!(client.ask(&["EXEC"]).unwrap().error().contains("64 MiB"), "one key is never torn");
        converse(&mut client, "STRLEN {t}a => 9437184\nDEL {t}a {t}b {t}c {t}d => 2");
    }
}

#[test]
fn a_single_keyspace_is_one_redis_also_after_a_restore() {
    let cluster = Cluster::start(2, &["--mode", "strong", "--single", "--shards", "2"]);
    let url = cluster[1].url();
    assert!(complaint(&kvorum(&["keyspace", "create", "2", "--single", "--admin", &url])).contains("strong"));
    done(&["keyspace", "create", "2", "--mode", "strong", "--single", "--admin", &url]);
    assert!(
        complaint(&kvorum(&["keyspace", "create", "2", "--mode", "strong", "--admin", &url]))
            .contains("exists")
    );
    assert_eq!(done(&["keyspace", "list", "--admin", &url]).matches("strong,single").count(), 2);
    for database in ["0", "2"] {
        converse(
            &mut client(&cluster[1], database),
            "MSETNX a 1 b 2 => 1
             EVAL return~redis.call('incrby','a',redis.call('get','b')) 0 => 3
             WATCH a b => OK
             MULTI => OK
             RENAMENX a c => QUEUED
             EXEC => [1]
             MULTI => OK
             DEL b => QUEUED
             FLUSHALL => QUEUED
             EXEC => -EXECABORT",
        );
    }
    let restored = restored(&cluster, "backup", &url);
    for database in ["0", "2"] {
        let mut client = client(&restored[0], database);
        assert!(client.ask(&["INFO"]).unwrap().text().unwrap().contains("redis_mode:standalone"));
        converse(&mut client, "MSETNX c 0 d 0 => 0\nMGET a b c => [nil 2 3]\nDBSIZE => 2\nKEYS c => [c]");
    }
}

const ACCOUNTS: u64 = 6_000;
const TRANSFER: &str = "redis.call('decrby', '{bank}' .. ARGV[1], 7) redis.call('incrby', '{bank}' .. ARGV[2], 7) return redis.call('incr', KEYS[1])";

/// The sum of all accounts, and the number of transfers; `None` if it cannot be read now.
fn reading(client: &mut Client) -> Option<(i64, u64)> {
    let keys: Vec<String> = ["MGET".into(), "{bank}count".into()]
        .into_iter()
        .chain((0..ACCOUNTS).map(|it| format!("{{bank}}{it}")))
        .collect();
    let reply = client.ask(&keys.iter().map(String::as_str).collect::<Vec<_>>()).ok()?;
    let mut numbers =
        reply.items().iter().map(|item| item.text().map_or(0, |text| text.parse::<i64>().unwrap()));
    let count = numbers.next()? as u64;
    Some((numbers.sum(), count))
}

/// Calls `ask` through one node until `is_over`, with a new connection after each failure.
fn keep_asking(address: SocketAddr, is_over: &AtomicBool, mut ask: impl FnMut(&mut Client) -> bool) {
    while !is_over.load(Relaxed) {
        if let Ok(mut client) = Client::connect(address, Duration::from_secs(2))
            && client.ask(&["SELECT", "1"]).is_ok_and(|reply| reply == Reply::ok())
        {
            while !is_over.load(Relaxed) && ask(&mut client) {}
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Ends the clients also when the test fails.
struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

/// Clients of three nodes transfer, and one reads all accounts, while `disturb` runs. That gets a function which waits for more transfers,
/// and says how many are known to be done.
fn assert_transfers_add_up(cluster: &mut Cluster, disturb: impl FnOnce(&mut Cluster, &dyn Fn() -> u64)) {
    let keys: Vec<String> = (0..ACCOUNTS).flat_map(|it| [format!("{{bank}}{it}"), "0".into()]).collect();
    let mset: Vec<&str> = ["MSET"].into_iter().chain(keys.iter().map(String::as_str)).collect();
    until_true(PATIENCE, "the accounts exist", || {
        client(&cluster[0], "1").ask(&mset).unwrap() == Reply::ok()
    });
    let (is_over, newest, addresses) =
        (AtomicBool::new(false), AtomicU64::new(0), [0, 1, 2].map(|at| cluster[at].listen));
    let mut numbers: Vec<u64> = std::thread::scope(|scope| {
        let (over, is_over, newest) = (Over(&is_over), &is_over, &newest);
        let transfers = addresses.map(|address| {
            scope.spawn(move || {
                let (mut numbers, mut next) = (Vec::new(), u64::from(address.port()));
                keep_asking(address, is_over, |client| {
                    next = next * 48_271 % 2_147_483_647;
                    let [from, to] = [next, next / ACCOUNTS].map(|it| (it % ACCOUNTS).to_string());
                    let number = client
                        .ask(&["EVAL", TRANSFER, "1", "{bank}count", &from, &to])
                        .ok()
                        .and_then(|it| it.integer());
                    numbers
                        .extend(number.map(|it| it as u64).inspect(|it| _ = newest.fetch_max(*it, Relaxed)));
                    number.is_some()
                });
                numbers
            })
        });
        scope.spawn(move || {
            keep_asking(addresses[1], is_over, |client| {
                let known = newest.load(Relaxed);
                reading(client).is_some_and(|(sum, count)| {
                    assert!(
                        sum == 0 && count >= known,
                        "the sum is {sum} after {count} of {known} transfers"
                    );
                    std::thread::sleep(Duration::from_millis(50));
                    true
                })
            });
        });
        let go_on = || {
            let known = newest.load(Relaxed);
            until_true(PATIENCE, "transfers go on", || newest.load(Relaxed) > known + 50);
            newest.load(Relaxed)
        };
        disturb(cluster, &go_on);
        drop(over);
        transfers.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    numbers.sort_unstable();
    assert!(numbers.is_sorted_by(|a, b| a < b), "two transfers got one number");
    let (sum, count) =
        until(PATIENCE, "it is read", || reading(&mut client(&cluster[1], "1")).ok_or(String::new())).0;
    assert!(sum == 0 && count >= newest.load(Relaxed));
}

#[test]
fn transfers_by_script_add_up_in_every_reading_and_in_a_backup_while_nodes_fail_come_and_go() {
    let mut cluster = Cluster::start(3, &[]);
    assert_transfers_add_up(&mut cluster, |cluster, go_on| {
        for index in 0..kvorum_tests::short_or_long(1, 3) {
            cluster[index].kill();
            go_on();
            cluster.spawn(index);
            cluster.wait_whole();
            cluster[(index + 1) % 3].signal(Signal::STOP);
            go_on();
            cluster[(index + 1) % 3].signal(Signal::CONT);
            cluster.wait_whole();
        }
        let known = go_on();
        let restored = restored(cluster, "backup", &cluster[0].url());
        let (sum, count) =
            until(PATIENCE, "it is read", || reading(&mut client(&restored[0], "1")).ok_or(String::new())).0;
        assert!(
            sum == 0 && count >= known,
            "the backup has the sum {sum} after {count} of {known} transfers"
        );
        cluster.add(&[]);
        cluster.spawn(3);
        cluster.wait_whole();
        done(&["node", "drain", &cluster[0].name.clone(), "--yes", "--admin", &cluster[1].url()]);
        go_on();
    });
    cluster.nodes.remove(0);
    cluster.wait_agreed(PATIENCE);
    cluster.nodes.iter_mut().for_each(|node| assert!(node.terminate().0.success()));
    let [one, other] = [0, 2].map(|at| cluster[at].data.to_str().unwrap());
    assert!(done(&["check", one, "--compare", other]).contains("\n1 journals are equal"));
    let asked = kvorum(&["recover", "--data", one]);
    let said = complaint(&asked) + &String::from_utf8_lossy(&asked.stdout);
    assert!(said.contains("The newest write in this folder is of 2"), "{said}");
}

#[test]
fn transfers_by_script_add_up_while_an_owner_is_cut_off() {
    in_own_network("journals::transfers_by_script_add_up_while_an_owner_is_cut_off", |network| {
        let far = FarHost::new(network);
        // In one of these runs the proposer is the far one.
        for ends in [[NEAR, NEAR, FAR], [NEAR, FAR, NEAR], [FAR, NEAR, NEAR]] {
            assert_transfers_add_up(&mut Cluster::between(&ends, &far), |cluster, go_on| {
                go_on();
                if !far.cut() {
                    return kvorum_tests::say("SKIPPED: packets cannot be lost here, so a cut was not tried");
                }
                go_on();
                far.mend();
                cluster.wait_whole();
                go_on();
            });
        }
    });
}

/// The bytes that this network's loopback device has carried, with the headers of their packets.
fn loopback_bytes() -> u64 {
    let devices = std::fs::read_to_string("/proc/self/net/dev").unwrap();
    let counters = devices.lines().find_map(|line| line.trim().strip_prefix("lo:")).unwrap();
    counters.split_whitespace().next().unwrap().parse().unwrap()
}

#[test]
fn a_read_of_a_large_value_sends_its_answer_and_not_the_value() {
    in_own_network("journals::a_read_of_a_large_value_sends_its_answer_and_not_the_value", |_| {
        const COUNT: usize = 70;
        // One of four nodes does not own the key.
        let (cluster, value) = (Cluster::start(4, &["--partitions", "64"]), "x".repeat(1 << 20));
        assert_eq!(client(&cluster[0], "1").ask(&["SET", "big", &value, "EX", "9999"]).unwrap(), Reply::ok());
        for node in &cluster.nodes {
            let mut client = client(node, "1");
            for line in [
                "TTL big",
                "EXISTS big",
                "TYPE big",
                "STRLEN big",
                "GETRANGE big 5 9",
                "EXISTS big other",
                "WATCH big",
            ] {
                let words: Vec<&str> = line.split(' ').collect();
                // The least of all tries, for the nodes also talk by themselves.
                let moved = (0..10).map(|_| {
                    let before = loopback_bytes();
                    assert!(!matches!(client.ask(&words).unwrap(), Reply::Error(_)), "{line}");
                    loopback_bytes() - before
                });
                let moved = moved.min().unwrap();
                // A read over several slots asks each key twice.
                let round_count = if line == "EXISTS big other" { 2 } else { 1 };
                assert!(moved < round_count * 2_000, "{line} has moved {moved} bytes");
            }
            converse(&mut client, &format!("MULTI => OK\n{}", "STRLEN big => QUEUED\n".repeat(COUNT)));
            assert_eq!(client.ask(&["EXEC"]).unwrap().items(), vec![Reply::Integer(1 << 20); COUNT]);
        }
    });
}

#[test]
fn many_commands_on_a_value_that_no_cache_takes_read_it_from_the_disk_once() {
    const COUNT: usize = 500;
    let cluster = Cluster::lone(&[]);
    let mut client = client(&cluster[0], "1");
    assert_eq!(client.ask(&["SET", "big", &"x".repeat(8 << 20)]).unwrap(), Reply::ok());
    done(&["compact", "--admin", &cluster[0].url()]);
    for first in ["STRLEN other{big} => QUEUED", "INCR count{big} => QUEUED"] {
        converse(&mut client, &format!("MULTI => OK\n{first}\n{}", "STRLEN big => QUEUED\n".repeat(COUNT)));
        assert_eq!(client.ask(&["EXEC"]).unwrap().items()[1..], vec![Reply::Integer(8 << 20); COUNT]);
    }
    let reads = || cluster[0].metric("kvorum_reads_in_place_total");
    until_true(PATIENCE, "the reads are counted", || reads() >= 2.0);
    assert!(reads() < 10.0, "{} reads", reads());
}
