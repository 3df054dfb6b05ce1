//! Fields of hashes that expire: their removal in the background, backups, exports and the import from Redis.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{client, converse};
use kvorum_tests::import::import;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::programs::optional_program;
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use std::ops::Range;

const FLAGS: [&str; 4] = ["--partitions", "64", "--durability", "interval"];
/// The larger hash takes several pages of an export, and several entries of a backup.
const HASHES: [(&str, usize); 2] = [("small", 6), ("large", 6_000)];

#[track_caller]
fn ask(client: &mut Client, line: &str) -> Reply {
    let reply = client.ask(&line.split(' ').collect::<Vec<_>>()).unwrap();
    assert_eq!(reply.error(), "");
    reply
}

fn on_fields(client: &mut Client, head: &str, numbers: Range<usize>) -> Reply {
    let names: String = numbers.clone().map(|number| format!(" f{number}")).collect();
    ask(client, &format!("{head} FIELDS {}{names}", numbers.len()))
}

/// Two thirds of the fields get one of two distant ends.
fn fill(client: &mut Client) {
    for (key, count) in HASHES {
        let pairs: String = (0..count).map(|number| format!(" f{number} {number:0100}")).collect();
        ask(client, &format!("HSET {key}{pairs}"));
        on_fields(client, &format!("HPEXPIREAT {key} 4000000000123"), 0..count / 3);
        on_fields(client, &format!("HPEXPIREAT {key} 5000000000456"), count / 3..count / 3 * 2);
    }
}

fn contents(client: &mut Client) -> [[Reply; 3]; 2] {
    HASHES.map(|(key, count)| {
        let ends = on_fields(client, &format!("HPEXPIRETIME {key}"), 0..count);
        [ends, on_fields(client, &format!("HMGET {key}"), 0..count), ask(client, &format!("HLEN {key}"))]
    })
}

#[test]
fn expired_fields_leave_all_disks_although_nobody_reads_them() {
    let mut cluster = Cluster::start(3, &FLAGS);
    let client = &mut client(&cluster[0], "1");
    fill(client);
    on_fields(client, "HPEXPIRE small 300", 0..6);
    on_fields(client, "HPEXPIRE large 300", 1..6_000);
    // Neither of these opens a hash.
    until_true(PATIENCE, "the fields are removed", || {
        ask(client, "MEMORY USAGE large").integer() < Some(500)
            && (0..3).all(|at| cluster[at].metric("kvorum_keys") == 1.0)
    });
    converse(client, "HKEYS large => [f0]\n EXISTS small => 0");
    for at in 0..3 {
        cluster[at].terminate();
        done(&["check", cluster[at].data.to_str().unwrap()]);
    }
}

#[test]
fn backups_and_exports_keep_the_ends_of_fields() {
    let old = Cluster::start(1, &FLAGS);
    let (url, source) = (old[0].url(), &mut client(&old[0], "1"));
    let [backup, export] = ["backup", "export.jsonl"].map(|name| old.root().join(name).display().to_string());
    fill(source);
    on_fields(source, "HPEXPIRE large 1", 100..1_000);
    until_true(PATIENCE, "the fields expire", || ask(source, "HLEN large") == Reply::Integer(5_100));
    done(&["backup", &backup, "--admin", &url]);
    done(&["export", &export, "--keyspace", "1", "--admin", &url]);
    let expected = contents(source);
    for command in
        [&["restore", &backup, "--into-cluster"][..], &["import", &export, "--exported", "--keyspace", "1"]]
    {
        converse(source, "DEL small => 1\nDEL large => 1");
        done(&[command, &["--admin", &url]].concat());
        assert!(contents(source) == expected, "{command:?}");
    }

    let mut new = Cluster::empty();
    let node = new.add(&[]);
    done(&["restore", &backup, "--data", node.data.to_str().unwrap()]);
    done(&["check", node.data.to_str().unwrap()]);
    node.spawn(&[]);
    new.wait_whole();
    assert!(contents(&mut client(&new[0], "1")) == expected);
}

#[test]
fn the_import_copies_and_verifies_the_ends_of_fields() {
    let Some(program) = optional_program("redis-7.4", "redis-server") else { return };
    let cluster = Cluster::start(1, &FLAGS);
    let (node, target, verify) =
        (&cluster[0], &mut client(&cluster[0], "1"), ["--keyspace", "1", "--verify"]);
    for flags in [&[][..], &["--rename-command", "HPEXPIRETIME", ""]] {
        let redis = Redis::start_program(&program, flags);
        let source = &mut redis.client();
        fill(source);
        converse(target, "FLUSHDB => OK");
        import(&redis.url(), node, &verify[..2], 0, &["2 keys copied"]);
        assert!(!flags.is_empty() || contents(target) == contents(source));
        let end = on_fields(target, "HEXPIRETIME large", 0..1).items()[0].integer().unwrap();
        assert!(end.abs_diff(4_000_000_000) < 60, "{end}");
        import(&redis.url(), node, &verify, 0, &["equal: 2 keys"]);
        on_fields(target, "HPERSIST small", 0..6);
        on_fields(source, "HPERSIST large", 77..78);
        import(&redis.url(), node, &verify, 1, &["2 keys: the expiry times of fields differ"]);
    }
}
