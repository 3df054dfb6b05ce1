//! Bitmaps of up to 2³² bits stay sparse on their way through exports, backups and imports.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::{done, restored};
use kvorum_tests::conversation::{client, converse};
use kvorum_tests::http;
use kvorum_tests::import::import;
use kvorum_tests::node::{complaint, kvorum};
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};

const FLAGS: [&str; 2] = ["--partitions", "64"];
/// More than a page of an export has.
const BIT_COUNT: u64 = 3_000;

fn offsets(bit_count: u64) -> impl Iterator<Item = String> {
    (0..BIT_COUNT).map(move |number| (number * 2_654_435_761 % (bit_count - 16)).to_string())
}

/// The last byte has no bit, so only the length keeps it.
fn fill(client: &mut Client, bit_count: u64) {
    offsets(bit_count).for_each(|at| client.push(&[b"SETBIT", b"seen", at.as_bytes(), b"1"]));
    client.flush().unwrap();
    (0..BIT_COUNT).for_each(|_| assert_eq!(client.receive().unwrap(), Reply::Integer(0)));
    converse(client, &format!("SETBIT seen {} 0 => 0\nEXPIRE seen 9000 => 1", bit_count - 1));
}

fn assert_filled(client: &mut Client, bit_count: u64) {
    converse(client, &format!("BITCOUNT seen => {BIT_COUNT}\nSTRLEN seen => {}", bit_count / 8));
    assert!(client.ask(&["TTL", "seen"]).unwrap().integer() > Some(8_000));
    offsets(bit_count).for_each(|at| client.push(&[b"GETBIT", b"seen", at.as_bytes()]));
    client.flush().unwrap();
    (0..BIT_COUNT).for_each(|_| assert_eq!(client.receive().unwrap(), Reply::Integer(1)));
}

#[test]
fn a_bitmap_of_four_billion_bits_is_exported_backed_up_and_restored() {
    let old = Cluster::start(1, &FLAGS);
    let mut own = client(&old[0], "1");
    fill(&mut own, 1 << 32);
    for command in [&["GET", "seen"][..], &["MGET", "other", "seen"]] {
        assert!(own.ask(command).unwrap().error().contains("use GETRANGE"), "{command:?}");
    }
    converse(
        &mut own,
        "TYPE seen => string\nCONFIG SET allow-split 1 => OK\nRENAME seen elsewhere => OK\nRENAME elsewhere seen => OK",
    );
    assert!(own.ask(&["MEMORY", "USAGE", "seen"]).unwrap().integer() < Some(8 << 20));
    let shown = http::get(old[0].admin, "/keyspace/1/key?key=seen&bytes=0").unwrap().text();
    assert!(shown.contains(r#""length":536870912"#), "{}", &shown[..shown.len().min(300)]);

    let [file, backup] = ["keys.jsonl", "stream"].map(|name| old.root().join(name).display().to_string());
    done(&["export", &file, "--keyspace", "1", "--admin", &old[0].url()]);
    assert!(std::fs::metadata(&file).unwrap().len() < 40 * BIT_COUNT);
    let imported = Cluster::start(1, &FLAGS);
    converse(&mut client(&imported[0], "1"), "SETBIT seen 12345 1 => 0");
    done(&["import", &file, "--exported", "--keyspace", "1", "--overwrite", "--admin", &imported[0].url()]);
    done(&["import", &file, "--exported", "--keyspace", "1", "--admin", &imported[0].url()]);

    done(&["backup", &backup, "--admin", &old[0].url()]);
    let filled = Cluster::start(1, &FLAGS);
    done(&["restore", &backup, "--into-cluster", "--admin", &filled[0].url()]);
    for cluster in [&imported, &filled, &restored(&old, "folder", &old[0].url())] {
        assert_filled(&mut client(&cluster[0], "1"), 1 << 32);
    }
    assert!(old[0].peak_mib() < 200 && filled[0].peak_mib() < 200);
}

#[test]
fn a_long_bitmap_of_redis_is_copied_and_compared() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (url, node, mut source) = (redis.url(), &cluster[0], redis.client());
    fill(&mut source, 1 << 28);
    import(&url, node, &[], 3, &["larger than 16 MiB: \"seen\""]);
    import(&url, node, &["--keyspace", "1"], 0, &["1 key copied", "GET cannot read it"]);
    assert_filled(&mut client(node, "1"), 1 << 28);

    let verify = ["--keyspace", "1", "--verify"];
    import(&url, node, &verify, 0, &["equal"]);
    // One bit where the cluster has no chunk, and then one that has moved.
    for change in ["SETBIT seen 200000001 1 => 0", "SETBIT seen 0 0 => 1"] {
        converse(&mut source, change);
        let said = complaint(&kvorum(&[&["import", &url, "--admin", &node.url()], &verify[..]].concat()));
        assert!(said.contains("the values differ"), "{said}");
    }
}

#[test]
fn a_bitmap_that_travels_as_one_value_is_stored_sparsely_again() {
    let cluster = Cluster::start(1, &["--mode", "redis", "--partitions", "64"]);
    let (url, file) = (cluster[0].url(), cluster.root().join("keys.jsonl").display().to_string());
    let (mut source, mut target) = (client(&cluster[0], "0"), client(&cluster[0], "1"));
    converse(&mut source, "SETBIT seen 9 1 => 0\nSETBIT seen 5000000 1 => 0\nSETBIT seen 8000000 0 => 0");
    converse(&mut source, "EXPIRE seen 9000 => 1");
    converse(&mut target, "SETBIT seen 9000000 1 => 0");
    done(&["export", &file, "--keyspace", "0", "--admin", &url]);
    done(&["import", &file, "--exported", "--keyspace", "1", "--overwrite", "--admin", &url]);
    done(&["import", &file, "--exported", "--keyspace", "1", "--admin", &url]);
    for question in [["GET", "seen"], ["PEXPIRETIME", "seen"]] {
        assert!(source.ask(&question).unwrap() == target.ask(&question).unwrap(), "{question:?}");
    }
    assert!(target.ask(&["MEMORY", "USAGE", "seen"]).unwrap().integer() < Some(8 << 10));
}
