//! Keyspaces with `--max-bytes` and `--ttl-max`.

use kvorum_tests::caches::{KINDS, key_count, limit, present, write};
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::{done, refused};
use kvorum_tests::conversation::{ask, play};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::programs::text;
use kvorum_tests::resp::Reply;
use kvorum_tests::short_or_long;
use kvorum_tests::wait::until_true;

#[test]
fn a_cache_takes_ten_times_its_size_beside_a_queue_that_loses_nothing() {
    let (size_mib, written_mib) = short_or_long((2, 20), (100, 1_024));
    let cluster = Cluster::start(3, &REDIS_MODE);
    let mut cache = limit(&cluster[1], &["--max-bytes", &format!("{size_mib}M"), "--ttl-max", "1h"]);
    let (mut queue, mut random) = (cluster[2].client(), kvorum_core::base::Random::new(1));
    let value: Vec<u8> = (0..16 << 10).map(|_| random.next_u64() as u8).collect();
    for mib in 0..written_mib {
        assert_eq!(write(&mut cache, mib * 64..(mib + 1) * 64, &value, &[]), [""; 0]);
        play(&mut queue, &format!("RPUSH jobs {mib}\nEXPIRE jobs 1800"));
    }
    let (left, all) = (key_count(&mut cache), written_mib * 64);
    assert!((size_mib * 60..size_mib * 64).contains(&left), "{left}");
    assert_eq!([present(&mut cache, 0..64), present(&mut cache, all - 64..all)], [0, 64]);
    let jobs: Vec<_> = (0..written_mib).map(|job| Reply::bulk(&job.to_string())).collect();
    assert_eq!(ask(&mut queue, "LRANGE jobs 0 -1").items(), jobs);
    until_true(PATIENCE, "INFO counts the evicted keys", || {
        let evicted = format!("evicted_keys:{}\r", all - left);
        cluster
            .nodes
            .iter()
            .any(|node| ask(&mut node.client(), "INFO stats").text().unwrap().contains(&evicted))
    });
}

#[test]
fn a_cache_with_nothing_to_evict_refuses_writes_until_its_keys_get_an_expiry() {
    for flags in KINDS {
        let cluster = Cluster::start(1, flags);
        let mut client = limit(&cluster[0], &["--max-bytes", "1M"]);
        let errors = write(&mut client, 0..2_000, &[1; 1_000], &[]);
        assert!(
            errors.iter().all(|error| error.starts_with("OOM") && error.contains("--ttl-max")),
            "{errors:?}"
        );
        assert!((900..1_100).contains(&errors.len()), "{}", errors.len());
        assert_eq!(key_count(&mut client), 2_000 - errors.len());
        assert_eq!(write(&mut client, 0..10, &[2; 900], &[]), [""; 0]);
        play(&mut client, "DEL k1\nCONFIG SET maxmemory 1mb -> ERR");
        play(&mut cluster[0].client(), "SET other database");

        limit(&cluster[0], &["--ttl-max", "1h"]);
        until_true(PATIENCE, "each old key has an expiry", || {
            (0..2_000).all(|key| ask(&mut client, &format!("TTL k{key}")).integer() != Some(-1))
        });
        assert_eq!(write(&mut client, 2_000..4_000, &[1; 1_000], &[]), [""; 0]);
        for line in ["SET k v EX 99999", "PERSIST k", "DEL k\nHSET k f v"] {
            play(&mut client, line);
            assert!((3_000..=3_600).contains(&ask(&mut client, "TTL k").integer().unwrap()), "{line}");
        }
    }
}

#[test]
fn a_lowered_size_evicts_the_soonest_keys_without_a_write() {
    for flags in KINDS {
        let mut cluster = Cluster::start(1, flags);
        let mut client = limit(&cluster[0], &["--max-bytes", "1G"]);
        write(&mut client, 0..100, &[1; 1_000], &[]);
        write(&mut client, 100..200, &[1; 1_000], &[b"EX", b"9000"]);
        write(&mut client, 200..3_000, &[1; 1_000], &[b"EX", b"1000"]);
        assert_eq!(key_count(&mut client), 3_000);
        limit(&cluster[0], &["--max-bytes", "1M"]);
        until_true(PATIENCE, "the keys fit", || key_count(&mut client) < 1_030);
        assert!(key_count(&mut client) > 850);
        assert_eq!(present(&mut client, 0..200), 200);
        cluster[0].kill();
        done(&["check", text(&cluster[0].data)]);
    }
}

#[test]
fn values_above_the_share_of_a_partition_are_kept_and_stay_within_the_size() {
    let cluster = Cluster::start(1, KINDS[1]);
    refused(&["keyspace", "alter", "0", "--max-bytes", "1M", "--admin", &cluster[0].url()], "strong");
    refused(&["keyspace", "alter", "1", "--max-bytes", "100", "--admin", &cluster[0].url()], "64K");
    let mut client = limit(&cluster[0], &["--max-bytes", "1M", "--ttl-max", "1h"]);
    for key in 0..100 {
        assert_eq!(write(&mut client, key..key + 1, &vec![1; 100_000], &[]), [""; 0]);
    }
    until_true(PATIENCE, "the keys fit", || key_count(&mut client) <= 10);
    assert_eq!(present(&mut client, 99..100), 1);
    assert!(write(&mut client, 0..1, &vec![1; 2 << 20], &[])[0].starts_with("OOM"));
    assert_eq!(write(&mut client, 0..1, &vec![1; 900_000], &[]), [""; 0]);
    until_true(PATIENCE, "most other keys of its shard are gone", || key_count(&mut client) <= 7);
    assert_eq!(present(&mut client, 0..1), 1);
}

#[test]
fn a_large_value_makes_all_its_room_among_tiny_keys() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let mut client = limit(&cluster[0], &["--max-bytes", "2M"]);
    (0..50).for_each(|at| drop(write(&mut client, at * 1_000..(at + 1) * 1_000, b"v", &[b"EX", b"9000"])));
    assert_eq!(write(&mut client, 0..2, &vec![1; 1_800_000], &[]).len(), 1);
    assert!(key_count(&mut client) < 10_000);
}

#[test]
fn a_database_that_has_filled_the_disk_shrinks_when_it_becomes_a_cache() {
    let cluster = Cluster::start(1, &[&REDIS_MODE[..], &["--disk-max", "32M"]].concat());
    let (mut client, mut random) =
        (limit(&cluster[0], &["--max-bytes", "0"]), kvorum_core::base::Random::new(1));
    let value: Vec<u8> = (0..100_000).map(|_| random.next_u64() as u8).collect();
    assert!((0..1_000).any(|key| !write(&mut client, key..key + 1, &value, &[]).is_empty()));
    limit(&cluster[0], &["--max-bytes", "1M", "--ttl-max", "1h"]);
    until_true(PATIENCE, "the keys fit", || key_count(&mut client) == 10);
    until_true(PATIENCE, "it takes writes", || write(&mut client, 2_000..2_020, &value, &[]).is_empty());
}
