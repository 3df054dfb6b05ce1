//! The commands about all keys in a single keyspace. `FLUSHDB` is one step, by names or as a span.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::restored;
use kvorum_tests::conversation::{blocked, client, converse, next, send, shown};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::collections::BTreeSet;
use std::sync::mpsc::{TryRecvError, channel};

const REDIS: &[&str] = &["--mode", "redis", "--partitions", "64", "--shards", "1"];
/// So many keys are flushed by name, and so many as a span.
const FEW: usize = 600;
const MANY: usize = 10_001;

fn fill(client: &mut Client, prefix: &str, count: usize) {
    let keys: Vec<String> = (0..count).map(|number| format!("{prefix}{number}")).collect();
    for keys in keys.chunks(2_000) {
        let words: Vec<&str> =
            ["MSET"].into_iter().chain(keys.iter().flat_map(|key| [key.as_str(), "v"])).collect();
        assert_eq!(client.ask(&words).unwrap(), Reply::ok());
    }
}

/// Stops all nodes, and checks that their totals, elements and indexes fit their keys.
fn check_folders(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.kill();
        let checked = kvorum(&["check", node.data.to_str().unwrap()]);
        assert!(checked.status.success(), "{}", complaint(&checked));
    }
}

/// Repeats `work` on another thread until `test` has ended.
fn beside<T>(mut work: impl FnMut() + Send, test: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, is_running) = channel::<()>();
        scope.spawn(move || {
            while is_running.try_recv() == Err(TryRecvError::Empty) {
                work();
            }
        });
        test()
    })
}

fn flush_in_every_way(node_count: usize) {
    let (mut cluster, long) = (Cluster::start(node_count, REDIS), "x".repeat(3_000));
    let mut writer = client(&cluster[node_count - 1], "1");
    converse(&mut client(&cluster[0], "2"), "SET other 1 => OK");
    let in_multi = format!(
        "MULTI => OK
         SET earlier 1 EX 999 => QUEUED
         FLUSHDB SYNC => QUEUED
         RANDOMKEY => QUEUED
         RPUSH list {long} => QUEUED
         KEYS * => QUEUED
         DBSIZE => QUEUED
         EXEC => [OK OK nil 1 [list] 1]"
    );
    let in_script = format!(
        "EVAL redis.call('set','earlier',1)~return~{{redis.call('flushdb','async'),\
         redis.call('rpush','list','{long}'),redis.call('randomkey')}} 0 => [OK 1 list]"
    );
    let alone = format!("FLUSHDB ASYNC => OK\nRPUSH list {long} => 1");
    for (count, flush) in
        [FEW, MANY].into_iter().flat_map(|it| [(it, &alone), (it, &in_multi), (it, &in_script)])
    {
        let mut watchers = ["k1", "passing"].map(|key| (client(&cluster[0], "1"), key));
        fill(&mut writer, "k", count);
        watchers.iter_mut().for_each(|(watcher, key)| converse(watcher, &format!("WATCH {key} => OK")));
        let others = format!(
            "SET passing 1 EX 999 => OK
             HSET hash a {long} b 2 => 2
             HEXPIRE hash 999 FIELDS 1 a => [1]
             XGROUP CREATE stream g $ MKSTREAM => OK
             FLUSHDB NOW => -ERR
             EVAL redis.call('flushdb','now') 0 => -ERR
             EVAL_RO redis.call('flushdb') 0 => -ERR
             EXISTS k1 => 1"
        );
        converse(&mut writer, &others);
        let consume = |node| blocked(node, 1, "XREADGROUP GROUP g c BLOCK 0 STREAMS stream >");
        let consumers: Vec<Client> = cluster.nodes.iter().map(consume).collect();
        let mut worker = blocked(&cluster[0], 2, "BLPOP jobs 0");

        converse(&mut writer, flush);
        for node in &cluster.nodes {
            converse(
                &mut client(node, "1"),
                "DBSIZE => 1\nKEYS * => [list]\nSCAN 0 => [0 [list]]\nGET k1 => nil",
            );
        }
        for (mut watcher, _) in watchers {
            converse(&mut watcher, "MULTI => OK\nGET k1 => QUEUED\nEXEC => nil");
            converse(&mut watcher, "WATCH k1 => OK\nMULTI => OK\nGET k1 => QUEUED\nEXEC => [nil]");
        }
        consumers.into_iter().for_each(|mut consumer| assert_eq!(next(&mut consumer), "-NOGROUP"));
        converse(&mut writer, "RPUSH jobs 1 => 1");
        assert_eq!(next(&mut worker), "[jobs 1]");
    }
    check_folders(&mut cluster);
    cluster.nodes.iter_mut().for_each(|node| node.spawn(&[]));
    cluster.wait_whole();
    converse(
        &mut client(&cluster[0], "1"),
        "KEYS * => [list]\nSELECT 2 => OK\nDBSIZE => 1\nFLUSHALL => OK\nDBSIZE => 0\nSELECT 1 => OK\nDBSIZE => 0",
    );
}

#[test]
fn a_node_alone_flushes_in_one_step() {
    flush_in_every_way(1);
}

#[test]
fn owners_and_other_nodes_see_a_flush_as_one_step() {
    flush_in_every_way(4);
}

#[test]
fn keys_among_many_lists_a_key_that_is_being_renamed_once() {
    // One of four nodes is no owner.
    for node_count in [1, 4] {
        let cluster = Cluster::start(node_count, REDIS);
        let (mut writer, mut number) = (client(&cluster[0], "1"), 0);
        fill(&mut writer, "k", 61_000);
        converse(&mut writer, "SET job0 1 => OK");
        let rename = || {
            number += 1;
            converse(&mut writer, &format!("RENAME job{} job{number} => OK", number - 1));
        };
        beside(rename, || {
            for mut lister in cluster.nodes.iter().map(|node| client(node, "1")) {
                (0..5).for_each(|_| assert_eq!(lister.ask(&["KEYS", "job*"]).unwrap().items().len(), 1));
                assert_eq!(lister.ask(&["KEYS", "*"]).unwrap().items().len(), 61_001);
            }
        });
        send(&mut writer, "MULTI\nSET new 1\nKEYS new\nEXEC");
        assert_eq!([(); 4].map(|()| next(&mut writer))[3], "[OK [new]]");
    }
}

#[test]
fn neither_a_flush_nor_a_listing_tears_a_transaction() {
    let cluster = Cluster::start(3, REDIS);
    let [mut one, mut other] = [0, 1].map(|index| client(&cluster[index], "1"));
    for count in [FEW, MANY] {
        fill(&mut one, "k", count);
        converse(&mut one, "SET job0 1 => OK");
        let mut number = 0;
        let rename = || {
            number += 1;
            converse(&mut other, &format!("RENAME job{} job{number} => OK", number - 1));
        };
        beside(rename, || {
            (0..10).for_each(|_| assert_eq!(one.ask(&["KEYS", "job*"]).unwrap().items().len(), 1))
        });
        let increase = || {
            converse(&mut other, "EVAL return~redis.call('incr','x')-redis.call('incr','y') 0 => 0");
            let left = shown(&other.ask(&["EXISTS", "k1", "k2", "k3", "k4", "k5", "k6"]).unwrap());
            assert!(left == "6" || left == "0", "{left} of 6 keys are left");
        };
        beside(increase, || {
            until_true(PATIENCE, "the writer runs", || {
                one.ask(&["EXISTS", "x"]).unwrap() == Reply::Integer(1)
            });
            converse(&mut one, "FLUSHDB => OK");
        });
        converse(&mut one, "FLUSHDB => OK");
    }
}

/// A subscriber of `del` events, and a client that tracks the key `k1`.
fn followers(node: &Node) -> [Client; 2] {
    let (mut subscriber, mut tracker) = (client(node, "1"), client(node, "1"));
    converse(&mut subscriber, "CONFIG SET notify-keyspace-events Eg => OK");
    converse(&mut subscriber, "SUBSCRIBE __keyevent@1__:del => [subscribe __keyevent@1__:del 1]");
    tracker.ask(&["HELLO", "3"]).unwrap();
    converse(&mut tracker, "CLIENT TRACKING ON => OK\nGET k1 => v");
    [subscriber, tracker]
}

#[test]
fn followers_are_told_of_each_flushed_key_or_disconnected() {
    let cluster = Cluster::start(4, &[REDIS, &["--step-max", "17M"]].concat());
    let mut writer = client(&cluster[0], "1");
    for (long_count, count) in [(100, FEW), (0, MANY)] {
        // With their events, these names take more than half of a step.
        fill(&mut writer, &"n".repeat(50_000), long_count);
        fill(&mut writer, "k", count);
        let all: Vec<[Client; 2]> = cluster.nodes.iter().map(followers).collect();
        converse(&mut writer, "FLUSHDB => OK\nDBSIZE => 0");
        for [mut subscriber, mut tracker] in all {
            if long_count > 0 {
                assert!(subscriber.is_closed() && tracker.is_closed(), "neither told nor disconnected");
            } else {
                assert_eq!((0..count).map(|_| next(&mut subscriber)).collect::<BTreeSet<_>>().len(), count);
                assert_eq!(next(&mut tracker), "[invalidate [k1]]");
            }
        }
    }
}

#[test]
fn a_full_cache_has_its_whole_size_after_a_flush() {
    let cluster = Cluster::start(1, REDIS);
    assert!(
        kvorum(&["keyspace", "alter", "1", "--max-bytes", "2M", "--admin", &cluster[0].url()])
            .status
            .success()
    );
    let (mut writer, value) = (client(&cluster[0], "1"), "x".repeat(1_200_000));
    converse(&mut writer, &format!("SET a {value} => OK"));
    for count in [FEW, MANY] {
        fill(&mut writer, "k", count);
        converse(&mut writer, &format!("SET b {value} => -OOM\nFLUSHDB => OK\nSET a {value} => OK"));
    }
}

#[test]
fn cursors_are_small_and_those_of_the_release_stay_valid() {
    let cluster = Cluster::start(1, &["--mode", "redis"]);
    let mut client = client(&cluster[0], "5");
    converse(&mut client, "SCAN 0 => [0 []]\nRANDOMKEY => nil");
    fill(&mut client, "k", 200);
    let mut scan = |cursor: u64, count: &str| {
        let (cursor, script) = (cursor.to_string(), "return redis.call('scan', ARGV[1], 'count', ARGV[2])");
        let page = client.ask(&["SCAN", &cursor, "COUNT", count]).unwrap();
        assert_eq!(client.ask(&["EVAL", script, "0", &cursor, count]).unwrap(), page);
        (shown(&page.items()[0]).parse::<u64>().unwrap(), page.items()[1].items().len())
    };
    let (cursor, _) = scan(0, "50");
    assert!(cursor < 1 << 32, "{cursor}");
    for (cursor, left) in
        [(0, 200), (cursor, 150), (5 << 32 | cursor, 150), (3 << 32 | 1, 200), (6 << 32 | 1, 0)]
    {
        assert_eq!(scan(cursor, "1000"), (0, left), "from {cursor}");
    }
    send(&mut client, &"RANDOMKEY\n".repeat(1_000));
    assert!((0..1_000).map(|_| next(&mut client)).collect::<BTreeSet<_>>().len() > 150);

    // `KEYS` walks over so many.
    fill(&mut client, "k", 50_001);
    converse(&mut client, "KEYS k7 => [k7]\nMULTI => OK\nKEYS k7 => QUEUED\nEXEC => [[k7]]\nDBSIZE => 50001");
}

/// Replaces all keys by those of the next generation, in a step that has a span and is applied in slices.
const RENEW: &str = "local n = redis.call('incr', 'generation') redis.call('flushdb') \
    for key = 1, 10000 do redis.call('set', n .. ':' .. key, 'v') end redis.call('set', 'generation', n)";

fn assert_one_generation(node: &Node) {
    let mut client = client(node, "1");
    let pattern = shown(&client.ask(&["GET", "generation"]).unwrap()) + ":*";
    assert_eq!(client.ask(&["KEYS", &pattern]).unwrap().items().len(), 10_000);
    converse(&mut client, "DBSIZE => 10001");
}

#[test]
fn copies_backups_and_restarts_beside_flushes_have_one_generation() {
    let mut cluster = Cluster::start(2, REDIS);
    let mut writer = client(&cluster[0], "1");
    assert_eq!(writer.ask(&["EVAL", RENEW, "0"]).unwrap().error(), "");
    // It may be in doubt while a node is killed.
    let renew = || _ = writer.ask(&["EVAL", RENEW, "0"]).unwrap();
    beside(renew, || {
        cluster.add(&["--shards", "1"]);
        cluster.spawn(2);
        cluster.wait_whole();
        for index in [1, 2] {
            cluster[index].kill();
            assert_one_generation(&restored(&cluster, &format!("backup-{index}"), &cluster[0].url())[0]);
            cluster.spawn(index);
            cluster.wait_whole();
        }
    });
    cluster.wait_agreed(PATIENCE);
    cluster.nodes.iter().for_each(assert_one_generation);
    check_folders(&mut cluster);
}
