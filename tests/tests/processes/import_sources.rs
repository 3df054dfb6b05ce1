//! `kvorum import redis://…` finds the keys of every kind of source, or says that it has not.

use kvorum_tests::clocks::faketime;
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{client, converse, play};
use kvorum_tests::import::{FLAGS, Follower, import};
use kvorum_tests::node::free_address;
use kvorum_tests::programs::{optional_program, run};
use kvorum_tests::redis::{Redis, all_types_in, begin_move, fill, script, write_all_types};
use kvorum_tests::sentinel::{sentinel_address, start_with_sentinels};
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};

const STRONG: [&str; 2] = ["--keyspace", "1"];
const VERIFY: [&str; 3] = ["--keyspace", "1", "--verify"];

#[test]
fn keys_on_their_way_to_a_new_master_are_named() {
    let (masters, cluster) = (Redis::cluster("redis-server", 4, &[]), Cluster::start(1, &FLAGS));
    let (first, node) = (&masters[0], &cluster[0]);
    fill(&masters, 0);
    for master in &masters {
        play(
            &mut master.client(),
            "ACL SETUSER slots on >p ~* +@read +@connection +cluster|slots +function|list\nACL SETUSER blind on >p ~* +@read +function|list",
        );
    }
    let [slots, blind] = ["slots", "blind"].map(|user| format!("redis://{user}:p@{}", first.address));
    // This user cannot learn that it is a cluster, except by redirections.
    let alone = Cluster::start(1, &FLAGS);
    let hidden = relay(first, |line| if line == b"HELLO\r\n" { b"HALLO\r\n" } else { line })
        .replace("//", "//blind:p@");
    import(
        &hidden,
        &alone[0],
        &VERIFY,
        1,
        &["does not list as a master", "300 keys: missing in the cluster"],
    );
    import(&hidden, &alone[0], &STRONG, 0, &["300 keys copied"]);
    import(&blind, node, &STRONG, 1, &["refuses CLUSTER SLOTS"]);

    play(&mut first.client(), "MSET {b}stays 1 {b}moves 2");
    begin_move(&masters, "{b}moves");
    let said = import(
        &first.url(),
        node,
        &STRONG,
        3,
        &["301 keys copied", "being moved at the source: \"{b}moves\""],
    );
    assert!(!said.contains("warning"), "{said}");
    import(&slots, node, &STRONG, 3, &["301 keys copied", "being moved at the source: \"{b}moves\""]);
    for url in [first.url(), slots] {
        import(&url, node, &VERIFY, 1, &["1 key: missing in the cluster: \"{b}moves\""]);
    }
}

/// The address of a relay that changes the lines of commands.
fn relay(redis: &Redis, change: fn(&[u8]) -> &[u8]) -> String {
    let (address, behind) = (free_address(), redis.address);
    let listener = TcpListener::bind(address).unwrap();
    std::thread::spawn(move || {
        for mut near in listener.incoming().map(Result::unwrap) {
            let mut far = TcpStream::connect(behind).unwrap();
            let (mut commands, mut replies) =
                (BufReader::new(near.try_clone().unwrap()), far.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut replies, &mut near));
            std::thread::spawn(move || {
                let mut line = Vec::new();
                while commands.read_until(b'\n', &mut line)? > 0 {
                    far.write_all(change(&std::mem::take(&mut line)))?;
                }
                far.shutdown(Shutdown::Both)
            });
        }
    });
    format!("redis://{address}")
}

#[test]
fn keys_that_a_scan_hides_fail_the_import_and_the_verification() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    play(&mut redis.client(), "MSET 1000 listed hidden 1");
    let url = relay(&redis, |line| if line == b"COUNT\r\n" { b"MATCH\r\n" } else { line });
    import(&url, &cluster[0], &STRONG, 3, &["1 key copied", "has listed 1 key, but its DBSIZE was 2"]);
    import(&url, &cluster[0], &VERIFY, 1, &["DBSIZE was 2", "missing in the cluster: \"hidden\""]);
}

#[test]
fn a_cache_with_a_little_room_evicts_nothing_for_an_import() {
    let (redis, cluster) = (Redis::start(&["--maxmemory-policy", "allkeys-lru"]), Cluster::start(1, &FLAGS));
    redis.client().set_keys(200, &"v".repeat(100_000)).unwrap();
    let info = redis.text("INFO memory");
    let used: u64 = info.lines().find_map(|line| line.strip_prefix("used_memory:")).unwrap().parse().unwrap();
    play(&mut redis.client(), &format!("CONFIG SET maxmemory {}", used + (4 << 20)));
    import(&redis.url(), &cluster[0], &[], 0, &["200 keys copied"]);
    import(&redis.url(), &cluster[0], &["--verify"], 0, &["equal: 200 keys"]);
    converse(&mut redis.client(), "DBSIZE => 200");
}

#[test]
fn a_sentinel_leads_to_its_master() {
    let (master, other, cluster) =
        (Redis::start(&["--requirepass", "p"]), Redis::start(&[]), Cluster::start(1, &FLAGS));
    play(&mut master.client(), "AUTH p\nSELECT 2\nSET a 1");
    let settings =
        format!("sentinel monitor jobs 127.0.0.1 {} 1\nsentinel auth-pass jobs p", master.address.port());
    let sentinel = Redis::with_settings(&["redis-server"], &settings, &["--sentinel"]);
    let (url, node) = (format!("redis://:p@{}/2", sentinel.address), &cluster[0]);
    import(&sentinel.url(), node, &[], 1, &["nothing was imported", "wants a password"]);
    import(&url, node, &["--keyspace", "0"], 0, &["1 key copied"]);
    converse(&mut node.client(), "GET a => 1");
    play(&mut sentinel.client(), &format!("SENTINEL MONITOR cache 127.0.0.1 {} 1", other.address.port()));
    import(&url, node, &["--keyspace", "0"], 1, &["\"cache\"", "\"jobs\"", "--source-master"]);
    import(&url, node, &["--source-master", "jobs", "--verify", "--keyspace", "0"], 0, &["equal: 1 key"]);
}

#[test]
fn certificates_that_only_openssl_accepts_work_when_they_are_given() {
    let cluster = Cluster::start(1, &FLAGS);
    let (node, folder) = (&cluster[0], cluster.root().display());
    let make = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out ca -subj /CN=ca
        openssl req -x509 -key key -out other -subj /CN=other
        openssl req -new -key key -out request -subj /CN=127.0.0.1
        echo keyUsage=digitalSignature >extensions
        sign='openssl x509 -req -in request -CA ca -CAkey key'
        $sign -out v1; $sign -extfile extensions -out nameless";
    run("sh", &["-ec", &format!("cd {folder}\n{make}")]);
    let sign_long_ago = "2020-01-01 openssl x509 -req -in request -CA ca -CAkey key -out expired";
    faketime(&sign_long_ago.split(' ').collect::<Vec<_>>(), cluster.root());
    let [key, ca, other, v1, nameless, expired] =
        ["key", "ca", "other", "v1", "nameless", "expired"].map(|file| format!("{folder}/{file}"));
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        for (own, wrong) in [(&ca, &other), (&v1, &ca), (&nameless, &ca), (&expired, &ca)] {
            let port = free_address().port().to_string();
            let files = ["--tls-ca-cert-file", &ca, "--tls-cert-file", own, "--tls-key-file", &key];
            let redis =
                Redis::start(&[&files[..], &["--tls-port", &port, "--tls-protocols", protocol]].concat());
            play(&mut redis.client(), "SET a 1");
            let url = format!("rediss://127.0.0.1:{port}");
            let flags = |trusted| ["--source-ca", trusted, "--source-cert", &v1, "--source-key", &key];
            if *own == expired {
                import(&url, node, &flags(own), 1, &["has expired", "renew it"]);
                continue;
            }
            import(
                &url,
                node,
                &flags(wrong),
                1,
                &["give --source-ca with a copy of the server's tls-cert-file"],
            );
            import(&url, node, &flags(own), 0, &["1 key copied"]);
        }
    }
}

#[test]
fn kvorum_is_a_source() {
    let (redis, old, new) = (Redis::start(&[]), Cluster::start(2, &FLAGS), Cluster::start(1, &FLAGS));
    write_all_types(&mut redis.client());
    import(&redis.url(), &old[0], &STRONG, 0, &[]);
    let url = format!("redis://{}/1", old[1].listen);
    import(&url, &old[0], &STRONG, 1, &["copied into itself"]);
    import(&url, &new[0], &STRONG, 0, &["14 keys copied"]);
    import(&url, &new[0], &VERIFY, 0, &["equal: 14 keys"]);
    assert!(all_types_in(&mut client(&new[0], "1")) == all_types_in(&mut redis.client()));

    // Database 0 calls itself a cluster, and each of its nodes lists all keys.
    old[0].client().set_keys(3_000, "v").unwrap();
    let url = format!("redis://{}", old[1].listen);
    import(&url, &new[0], &["--follow"], 1, &["cannot report changes"]);
    import(&url, &new[0], &[], 0, &[" 3000 keys copied"]);
    import(&url, &new[0], &["--verify"], 0, &["equal: 3000 keys"]);
}

#[test]
fn a_database_is_not_compared_with_itself_by_any_address() {
    let cluster = start_with_sentinels(2, &REDIS_MODE);
    let (node, other) = (&cluster[0], &cluster[1]);
    play(&mut node.client(), "SET k 1\nSELECT 1\nSET k 1\nACL SETUSER reader on >p ~* +@read");
    let own = "this very cluster";
    for (address, why) in [
        (node.listen.to_string(), "compared with itself"),
        (format!("localhost:{}", node.listen.port()), own),
        (other.listen.to_string(), own),
        (sentinel_address(other).to_string(), own),
        (format!("reader:p@{}", node.listen), "let its user run INFO"),
    ] {
        for flags in [&[][..], &["--verify"], &["--verify", "--subset"], &["--follow", "--overwrite"]] {
            import(&format!("redis://{address}"), node, flags, 1, &["nothing was", why]);
        }
    }
    import(
        &format!("redis://{}/1", other.listen),
        node,
        &["--verify", "--keyspace", "0"],
        0,
        &["equal: 1 key"],
    );
}

#[test]
fn entries_that_xnack_has_released_can_be_claimed_at_once_and_are_verified() {
    let Some(program) = optional_program("redis-8.8", "redis-server") else { return };
    let (redis, cluster) = (Redis::start_program(&program, &[]), Cluster::start(1, &FLAGS));
    let (mut source, node, url) = (redis.client(), &cluster[0], redis.url());
    let mut target = client(node, "1");
    script(
        &mut source,
        "for _, key in ipairs({'jobs', 'large'}) do
            for i = 1, key == 'jobs' and 4 or 6000 do redis.call('XADD', key, i .. '-1', 'n', i) end
            for group, consumer in pairs({g = 'ann', nameless = '', plain = 'ann'}) do
                redis.call('XGROUP', 'CREATE', key, group, 0)
                redis.call('XREADGROUP', 'GROUP', group, consumer, 'STREAMS', key, '>')
            end
            redis.call('XNACK', key, 'g', 'FAIL', 'IDS', 1, '1-1')
            redis.call('XNACK', key, 'g', 'SILENT', 'IDS', 1, '3-1')
            redis.call('XNACK', key, 'nameless', 'FATAL', 'IDS', 1, '2-1')
        end",
    );
    let copy = || import(&url, node, &[&STRONG[..], &["--overwrite"]].concat(), 0, &["2 keys copied"]);
    assert_eq!(copy().matches("that XNACK has released").count(), 1);
    import(&url, node, &VERIFY, 0, &["equal: 2 keys"]);

    // A consumer with the empty name passes only where it stands in for released entries.
    target.ask(&["XGROUP", "CREATECONSUMER", "jobs", "plain", ""]).unwrap();
    import(&url, node, &VERIFY, 1, &["1 key: the consumer groups differ"]);
    copy();
    play(&mut source, "XNACK large g FAIL IDS 1 5999-1");
    import(&url, node, &VERIFY, 1, &["1 key: the pending entries differ"]);

    let follower = Follower::start(&url, node, &["--overwrite"]);
    play(&mut source, "XNACK jobs plain FAIL IDS 1 4-1");
    follower.signal(Signal::INT);
    follower.ends(0, "both sides are equal");
    for side in [&mut source, &mut target] {
        converse(
            side,
            "XAUTOCLAIM jobs g bob 3600000 0 JUSTID => [0-0 [1-1 3-1] []]
             XAUTOCLAIM jobs plain bob 3600000 0 JUSTID => [0-0 [4-1] []]",
        );
    }
}

#[test]
fn kvrocks_is_a_source() {
    let Some(program) = optional_program("kvrocks-2", "kvrocks") else { return };
    let (kvrocks, cluster) = (Redis::with_settings(&[&program, "-c"], "", &[]), Cluster::start(1, &FLAGS));
    let (mut source, node) = (kvrocks.client(), &cluster[0]);
    script(
        &mut source,
        "for i = 1, 2500 do
            redis.call('SET', 's' .. i, i, 'EX', 1000) redis.call('RPUSH', 'list', i) redis.call('SADD', 'set', i)
            redis.call('HSET', 'hash', i, i) redis.call('ZADD', 'zset', i / 3, i) redis.call('XADD', 'stream', i .. '-1', 'f', i)
        end",
    );
    play(
        &mut source,
        "SETBIT bits 100 1\nXGROUP CREATE stream g 0\nXREADGROUP GROUP g ann COUNT 2 STREAMS stream >",
    );
    import(&kvrocks.url(), node, &["--follow"], 1, &["cannot report changes"]);
    let said = import(&kvrocks.url(), node, &STRONG, 0, &["2506 keys copied"]);
    assert!(!said.contains("warning"), "{said}");
    import(&kvrocks.url(), node, &VERIFY, 0, &["equal: 2506 keys"]);
    converse(
        &mut client(node, "1"),
        "GETBIT bits 100 => 1\n HLEN hash => 2500\n ZSCORE zset 9 => 3\n XPENDING stream g => [2 1-1 2-1 [[ann 2]]]",
    );
}

#[test]
fn a_numbered_database_comes_from_all_masters_of_valkey() {
    let Some(program) = optional_program("valkey-9", "valkey-server") else { return };
    let (masters, cluster) =
        (Redis::cluster(&program, 3, &["--cluster-databases", "4"]), Cluster::start(1, &FLAGS));
    fill(&masters, 2);
    import(&masters[0].url(), &cluster[0], &STRONG, 0, &[" 0 keys copied", "database 2"]);
    let url = masters[0].url() + "/2";
    import(&url, &cluster[0], &VERIFY, 1, &["300 keys: missing"]);
    import(&url, &cluster[0], &STRONG, 0, &["300 keys copied"]);
    import(&url, &cluster[0], &VERIFY, 0, &["equal: 300 keys"]);
}
