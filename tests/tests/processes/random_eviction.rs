//! Caches with `--evict random`.

use kvorum_tests::caches::{KINDS, key_count, limit, present, write};
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::{done, refused};
use kvorum_tests::conversation::ask;
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

const RANDOM: [&str; 4] = ["--max-bytes", "1M", "--evict", "random"];
const VALUE: &[u8] = &[1; 1_000];

#[test]
fn a_full_cache_keeps_new_keys_with_a_short_lifetime() {
    for flags in KINDS {
        let cluster = Cluster::start(1, flags);
        let mut client = limit(&cluster[0], &RANDOM);
        assert_eq!(write(&mut client, 0..100, VALUE, &[]), [""; 0]);
        for (keys, seconds) in [(100..3_000, b"9000"), (3_000..3_100, b"1000")] {
            assert_eq!(write(&mut client, keys, VALUE, &[b"EX", seconds]), [""; 0]);
            until_true(PATIENCE, "the keys fit", || key_count(&mut client) < 1_030);
        }
        assert!(key_count(&mut client) > 850);
        assert!(present(&mut client, 3_000..3_100) > 65);
        limit(&cluster[0], &["--max-bytes", "512K"]);
        until_true(PATIENCE, "the keys fit without a write", || key_count(&mut client) < 515);
        assert!(present(&mut client, 3_000..3_100) > 10);
        assert_eq!(present(&mut client, 0..100), 100);
    }
}

#[test]
fn a_write_is_refused_only_when_no_other_key_has_an_expiry() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let mut client = limit(&cluster[0], &RANDOM);
    assert_eq!(write(&mut client, 0..900, VALUE, &[]), [""; 0]);
    for key in 1_000..1_050 {
        assert_eq!(write(&mut client, key..key + 1, &vec![1; 80_000], &[b"EX", b"1000"]), [""; 0]);
        assert_eq!((present(&mut client, key..key + 1), key_count(&mut client)), (1, 901));
    }
    assert!(write(&mut client, 2_000..2_001, &vec![1; 200_000], &[b"EX", b"1000"])[0].starts_with("OOM"));
    assert_eq!((present(&mut client, 0..900), key_count(&mut client)), (900, 901));
}

#[test]
fn the_policy_is_suggested_kept_and_shown() {
    let cluster = Cluster::start(1, &REDIS_MODE[..4]);
    let (url, mut client) = (cluster[0].url(), limit(&cluster[0], &["--max-bytes", "0"]));
    for (flags, is_suggested, size, policy) in [
        (&["--max-bytes", "1M"][..], true, "1048576", "volatile-ttl"),
        (&["--evict", "random"], false, "1048576", "volatile-random"),
        (&["--max-bytes", "0"], false, "0", "noeviction"),
        (&["--max-bytes", "64K"], false, "65536", "volatile-random"),
        (&["--max-bytes", "64K", "--evict", "soonest"], false, "65536", "volatile-ttl"),
    ] {
        let output = kvorum(&[&["keyspace", "alter", "1", "--admin", &url], flags].concat());
        assert!(output.status.success() && !String::from_utf8_lossy(&output.stdout).contains("--evict"));
        assert_eq!(complaint(&output).contains("alter 1 --evict random"), is_suggested, "{flags:?}");
        assert_eq!(ask(&mut client, "CONFIG SET maxmemory 0 maxmemory-policy noeviction"), Reply::ok());
        let expected = ["maxmemory", size, "maxmemory-policy", policy].map(Reply::bulk);
        assert_eq!(ask(&mut client, "CONFIG GET maxmemory*").items(), expected);
        let lines = format!("maxmemory:{size}\r\nmaxmemory_policy:{policy}\r\n");
        assert!(ask(&mut client, "INFO memory").text().unwrap().contains(&lines));
    }
    assert!(ask(&mut cluster[0].client(), "INFO memory").text().unwrap().contains("noeviction"));
    refused(&["keyspace", "alter", "0", "--evict", "random", "--admin", &url], "strong");
    done(&[&["keyspace", "create", "15", "--mode", "strong", "--admin", &url], &RANDOM[..]].concat());
    assert!(done(&["keyspace", "list", "--admin", &url]).contains("max-bytes 1M, evict random"));
}
