//! Collections outside the Redis port: backups, the commands for data folders, the admin port, export and import.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{self, ask, play};
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::programs::text;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

const FLAGS: [&str; 4] = ["--partitions", "64", "--memory", "16M"];
/// More than a page of an export, and than what is deleted one by one.
const LARGE: usize = 6_000;

#[track_caller]
fn fails(args: &[&str], why: &str) {
    let output = kvorum(args);
    assert!(!output.status.success() && complaint(&output).contains(why), "{args:?}: {output:?}");
}

#[track_caller]
fn run(client: &mut Client, words: &[&[u8]]) -> Reply {
    let reply = client.ask_bytes(words).unwrap();
    assert_eq!(reply.error(), "", "{}", words[0].escape_ascii());
    reply
}

/// Adds `count` elements with one command. Each has the words that `element` makes of its number.
fn add(client: &mut Client, verb: &str, key: &[u8], count: usize, element: impl Fn(usize) -> Vec<Vec<u8>>) {
    let words: Vec<Vec<u8>> = (0..count).flat_map(element).collect();
    let words: Vec<&[u8]> =
        [verb.as_bytes(), key].into_iter().chain(words.iter().map(|word| &word[..])).collect();
    run(client, &words);
}

/// Every third one is not text.
fn word(number: usize) -> Vec<u8> {
    [
        if number.is_multiple_of(3) { &b"\xff\0"[..] } else { "é\"".as_bytes() },
        format!("{number:050}").as_bytes(),
    ]
    .concat()
}

/// Writes a small and a large collection of each type, and some odd ones. Returns how many keys are left.
fn fill(client: &mut Client) -> usize {
    for (size, count) in [("small", 3), ("large", LARGE)] {
        let key = |kind: &str| format!("{size}:{kind}").into_bytes();
        add(client, "RPUSH", &key("list"), count, |number| vec![word(number % 100)]);
        add(client, "SADD", &key("set"), count, |number| vec![word(number)]);
        add(client, "HSET", &key("hash"), count, |number| vec![word(number), word(number + 1)]);
        let score = |number: usize| ((number as f64 - 1.0) / 7.0).to_string().into_bytes();
        add(client, "ZADD", &key("zset"), count, |number| vec![score(number), word(number)]);
        for number in 1..=count.min(1_500) {
            client.push(&[
                b"XADD",
                &key("stream"),
                format!("{number}-7").as_bytes(),
                b"f",
                &word(number),
                b"f",
                b"",
            ]);
        }
        client.flush().unwrap();
        (0..count.min(1_500)).for_each(|_| assert_eq!(client.receive().unwrap().error(), ""));
        play(
            client,
            &format!(
                "XADD {size}:stream 9000-1 last one\n XDEL {size}:stream 9000-1 2-7\n EXPIRE {size}:hash 9999
                 ZADD {size}:zset -inf low inf high 1e-300 tiny\n LREM {size}:list 1 x"
            ),
        );
    }
    run(client, &[b"LINSERT", b"large:list", b"AFTER", &word(5), b""]);
    // A page of a backup ends among members that differ only behind their first 1,024 bytes.
    add(client, "ZADD", b"long", 400, |number| vec![b"1".into(), [vec![b'm'; 1_100], word(number)].concat()]);
    add(client, "RPUSH", &[0xfe; 30_000], 1_100, |number| vec![word(number)]);
    add(client, "RPUSH", b"", 3, |number| vec![vec![0; number * 300_000]]);
    for key in ["deleted", "expired", "trimmed"] {
        add(client, "RPUSH", key.as_bytes(), LARGE, |number| vec![word(number)]);
    }
    play(
        client,
        "DEL deleted\n PEXPIRE expired 1\n LTRIM trimmed 2000 2200\n XADD empty MAXLEN 0 5-5 f v\n SET string v",
    );
    // A string in chunks, with a hole.
    run(client, &[b"SETRANGE", b"chunked", b"50000", &b"chunk".repeat(30_000)]);
    play(client, "SETBIT chunked 9 1\n EXPIRE chunked 9999");
    17
}

/// The type, the end and the elements of each key.
fn contents(client: &mut Client) -> BTreeMap<Vec<u8>, (String, Reply, Vec<String>)> {
    let keys = run(client, &[b"KEYS", b"*"]);
    let content = |key: &Reply| {
        let Reply::Bulk(key) = key else { panic!("{key:?}") };
        let kind = run(client, &[b"TYPE", key]).text().unwrap();
        let reply = match &kind[..] {
            "list" => run(client, &[b"LRANGE", key, b"0", b"-1"]),
            "set" => run(client, &[b"SMEMBERS", key]),
            "hash" => run(client, &[b"HGETALL", key]),
            "zset" => run(client, &[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"]),
            "stream" => run(client, &[b"XRANGE", key, b"-", b"+"]),
            _ => Reply::Array(vec![run(client, &[b"GET", key])]),
        };
        let mut elements: Vec<String> = reply.items().iter().map(|item| format!("{item:?}")).collect();
        if kind == "set" {
            elements.sort();
        }
        (key.clone(), (kind, run(client, &[b"PEXPIRETIME", key]), elements))
    };
    keys.items().iter().map(content).collect()
}

#[track_caller]
fn assert_same(one: &mut Client, other: &mut Client) {
    let (one, other) = (contents(one), contents(other));
    assert_eq!(one.len(), other.len());
    for (key, content) in &one {
        assert!(other.get(key) == Some(content), "{}", key[..key.len().min(20)].escape_ascii());
    }
}

/// Streams go on behind their last ids, and a new large collection shares no elements with an old one.
fn go_on(client: &mut Client) {
    for (key, ms, id) in
        [("small:stream", 9000, "9000-2"), ("large:stream", 9000, "9000-2"), ("empty", 5, "5-6")]
    {
        assert_eq!(ask(client, &format!("XADD {key} {ms}-* f v")), Reply::bulk(id));
    }
    add(client, "SADD", b"{large:set}new", 200, |number| vec![word(LARGE + number)]);
    assert_eq!(ask(client, "SMEMBERS {large:set}new").items().len(), 200);
    play(client, "DEL {large:set}new\n XDEL small:stream 9000-2\n XDEL large:stream 9000-2\n XDEL empty 5-6");
}

fn format_of(backup: &Path) -> Value {
    serde_json::from_slice::<Value>(&fs::read(backup.join("manifest.json")).unwrap()).unwrap()["format"]
        .take()
}

fn restored(backup: &Path) -> Cluster {
    let mut cluster = Cluster::empty();
    let first = cluster.add(&[]);
    done(&["restore", text(backup), "--data", text(&first.data), "--shards", "4"]);
    done(&["check", text(&first.data)]);
    first.spawn(&[]);
    cluster.wait_whole();
    cluster
}

#[test]
fn collections_survive_a_restore_a_join_a_reshard_and_a_recovery() {
    let old = Cluster::start(1, &[&FLAGS[..], &["--shards", "2"]].concat());
    let (url, [strings, backup]) = (old[0].url(), ["strings", "backup"].map(|name| old.root().join(name)));
    done(&["keyspace", "create", "2", "--mode", "strong", "--single", "--admin", &url]);
    play(&mut conversation::client(&old[0], "1"), "SET string v");
    done(&["backup", text(&strings), "--admin", &url]);
    let [count, _] = ["1", "2"].map(|keyspace| fill(&mut conversation::client(&old[0], keyspace)));
    done(&["backup", text(&backup), "--admin", &url]);
    let said = done(&["backup", "verify", text(&backup)]);
    assert!(said.contains(&format!("keyspace 1: {count} keys\nkeyspace 2: {count} keys\n")), "{said}");
    // Builds that know no collections refuse format 2.
    assert_eq!([format_of(&strings), format_of(&backup)], [1, 3]);

    let mut new = restored(&backup);
    let is_as_before = |node: &Node| {
        for keyspace in ["1", "2"] {
            assert_same(
                &mut conversation::client(&old[0], keyspace),
                &mut conversation::client(node, keyspace),
            );
        }
    };
    is_as_before(&new[0]);
    ["1", "2"].into_iter().for_each(|keyspace| go_on(&mut conversation::client(&new[0], keyspace)));

    // The second node gets all it has by copies of journals.
    new.add(&[]);
    new.spawn(1);
    new.wait_whole();
    new.wait_agreed(PATIENCE);
    new.nodes.iter_mut().for_each(Node::kill);
    let [first, second] = [0, 1].map(|index| new[index].data.clone());
    done(&["reshard", "--data", text(&second), "--shards", "8"]);
    let said = done(&["check", text(&second), "--compare", text(&first)]);
    assert!(said.contains("journals are equal") && !said.contains("\n0 journals"), "{said}");
    done(&["recover", "--data", text(&second), "--yes"]);
    new[1].spawn(&[]);
    new[1].wait_ready();
    is_as_before(&new[1]);
}

#[test]
fn a_backup_has_collections_that_change_meanwhile_as_they_were_at_one_moment() {
    const LENGTH: u64 = 30_000;
    const MOVED: u64 = 1_100;
    let old = Cluster::start(1, &FLAGS);
    let (mut client, backup) = (conversation::client(&old[0], "1"), old.root().join("backup"));
    let element = |number: u64| format!("{number:0100}").into_bytes();
    add(&mut client, "RPUSH", b"{q}list", LENGTH as usize, |number| vec![element(number as u64)]);
    let (is_over, round_count) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        // Each transaction removes a span of the list, and replaces a whole set.
        scope.spawn(|| {
            for round in (1..).take_while(|_| !is_over.load(SeqCst)) {
                let pushed = |number: usize| vec![element(LENGTH + (round - 1) * MOVED + number as u64)];
                play(
                    &mut client,
                    &format!("MULTI\n SET {{q}}round {round}\n LTRIM {{q}}list {MOVED} -1\n DEL {{q}}set"),
                );
                add(&mut client, "RPUSH", b"{q}list", MOVED as usize, pushed);
                add(&mut client, "SADD", b"{q}set", MOVED as usize, pushed);
                play(&mut client, "EXEC");
                round_count.store(round, SeqCst);
            }
        });
        until_true(PATIENCE, "the list changes", || round_count.load(SeqCst) > 0);
        let output = kvorum(&["backup", text(&backup), "--admin", &old[0].url()]);
        is_over.store(true, SeqCst);
        assert!(output.status.success(), "{}", complaint(&output));
    });
    let new = restored(&backup);
    let mut client = conversation::client(&new[0], "1");
    let first = ask(&mut client, "GET {q}round").text().unwrap().parse::<u64>().unwrap() * MOVED;
    let expected: Vec<Reply> = (first..first + LENGTH).map(|number| Reply::Bulk(element(number))).collect();
    assert!(ask(&mut client, "LRANGE {q}list 0 -1").items() == expected);
    let mut members = ask(&mut client, "SMEMBERS {q}set").items().to_vec();
    members.sort_by_key(Reply::text);
    assert!(members == expected[(LENGTH - MOVED) as usize..]);
}

#[test]
fn an_export_has_all_types_and_importing_it_twice_doubles_nothing() {
    let cluster = Cluster::start(1, &FLAGS);
    let (node, url) = (&cluster[0], cluster[0].url());
    let [file, table, wrong] = ["all.jsonl", "all.csv", "wrong.jsonl"].map(|name| cluster.root().join(name));
    done(&["keyspace", "create", "2", "--mode", "strong", "--admin", &url]);
    let (mut source, mut target) = (conversation::client(node, "1"), conversation::client(node, "2"));
    fill(&mut source);
    done(&["export", text(&file), "--keyspace", "1", "--admin", &url]);
    fails(&["export", text(&table), "--keyspace", "1", "--admin", &url], "a .csv file cannot hold");
    assert!(!table.exists());

    play(&mut target, "SET small:list other\n RPUSH large:hash other\n SADD small:set other");
    let import = ["import", text(&file), "--exported", "--admin", &url, "--keyspace", "2"];
    done(&[&import[..], &["--overwrite"]].concat());
    done(&[&import[..], &["--overwrite"]].concat());
    done(&import);
    // As when an import goes on at a line that it had written already.
    let lines = fs::read_to_string(&file).unwrap();
    let later =
        lines.lines().position(|line| line.contains("large:list") && line.contains("offset")).unwrap();
    done(&[&import[..], &["--skip-lines", &later.to_string()]].concat());
    assert_same(&mut source, &mut target);
    go_on(&mut target);
    fails(&import[..5], "only a strong keyspace holds");

    for (line, why) in [
        (r#""key":"small:list","type":"list","offset":4,"elements":["a"]"#, "but the key has 3"),
        (r#""key":"missing","type":"set","offset":4,"elements":["a"]"#, "but the key has 0"),
        (r#""key":"small:list","type":"list","elements":[]"#, "only a stream can be empty"),
        (r#""key":"small:list","type":"list","elements":[1]"#, "the elements cannot be read"),
        (r#""key":"small:list","type":"tree","elements":["a"]"#, "its type 'tree'"),
        (r#""key":"small:hash","type":"hash","elements":[["a","b"],"c"]"#, "element 2 of this hash"),
        (r#""key":"small:zset","type":"zset","elements":[["nx","ch"],["1","a"]]"#, "a score and a member"),
        (r#""key":"small:stream","type":"stream","elements":[["*","f","v"]]"#, "an id"),
        (r#""key":"small:stream","type":"stream","elements":[["2-1","f","v"],["1-1","f","v"]]"#, "smaller"),
    ] {
        fs::write(&wrong, format!("{{{line}}}\n")).unwrap();
        fails(
            &["import", text(&wrong), "--exported", "--admin", &url, "--keyspace", "2", "--overwrite"],
            why,
        );
    }
    assert_same(&mut source, &mut target);
}

#[track_caller]
fn json_at(node: &Node, path: &str, status: u16) -> Value {
    let answer = http::get(node.admin, path).unwrap();
    assert_eq!(answer.status, status, "{path}: {}", answer.text());
    serde_json::from_slice(&answer.body).unwrap_or_default()
}

#[test]
fn the_admin_port_and_explain_describe_a_collection_and_never_show_its_record() {
    let cluster = Cluster::start(2, &[&FLAGS[..], &["--mode", "strong", "--single"]].concat());
    let (node, mut client) = (&cluster[0], cluster[0].client());
    add(&mut client, "RPUSH", b"jobs", 300, |number| vec![number.to_string().into()]);
    run(&mut client, &[b"ZADD", b"z", b"1.5", b"\xff"]);
    play(&mut client, "SET string v\n PEXPIREAT z 99999999999999\n SELECT 1\n XADD s 1-2 f v\n SELECT 0");
    cluster.wait_agreed(PATIENCE);

    let refusal = json_at(node, "/kv/jobs", 409);
    assert_eq!(
        json!([refusal["code"], refusal["type"], refusal["length"]]),
        json!(["WRONGTYPE", "list", 300])
    );
    fails(&["get", "jobs", "--admin", &node.url()], "a list of length 300");
    let (mut cursor, mut pages) = (Some(String::new()), Vec::new());
    while let Some(from) = cursor {
        let page = json_at(node, &format!("/elements/jobs?count=120&cursor={from}"), 200);
        cursor = page["cursor"].as_str().map(String::from);
        pages.push(page["elements"].as_array().unwrap().clone());
    }
    assert_eq!((pages.len(), pages.concat()), (3, (0..300).map(|it| json!(it.to_string())).collect()));
    let zset = json!({
        "type": "zset", "length": 1, "expires_at_ms": 99_999_999_999_999u64, "cursor": null, "elements": [["1.5", {"hex": "ff"}]]
    });
    assert_eq!(json_at(node, "/elements/z", 200), zset);
    let stream = json_at(node, "/keyspace/1/elements/s", 200);
    assert_eq!(json!([stream["last_id"], stream["elements"]]), json!(["1-2", [["1-2", "f", "v"]]]));
    for (path, status) in
        [("none", 404), ("", 404), ("string", 409), ("z?cursor=x", 400), ("z?from=0", 400), ("%f", 400)]
    {
        json_at(node, &format!("/elements/{path}"), status);
    }

    assert_eq!(json_at(node, "/scan", 409)["code"], "WRONGTYPE");
    let (scanned, mut kinds) = (http::get(node.admin, "/scan?types=true").unwrap().body, BTreeMap::new());
    let mut rest = &scanned[..];
    while let Some((head, behind)) = rest.split_first_chunk::<16>() {
        let (key, behind) = behind.split_at(head[0].into());
        let (value, behind) = behind.split_at(u16::from_le_bytes([head[4], head[5]]).into());
        assert!(key != b"z" || serde_json::from_slice::<Value>(value).unwrap() == zset);
        kinds.insert(key, head[3]);
        rest = behind;
    }
    assert_eq!(kinds, BTreeMap::from([(&b"jobs"[..], 1), (b"string", 0), (b"z", 3)]));

    let explained: Value =
        serde_json::from_str(&ask(&mut client, "KV.EXPLAIN jobs").text().unwrap()).unwrap();
    let copies = json_at(node, "/copies/jobs", 200);
    let [one, other] = [0, 1].map(|owner| &explained["owners"][owner]["holds"]["siblings"][0]);
    for held in [one, other, &copies[0]] {
        assert_eq!(json!([held["type"], held["length"]]), json!(["list", 300]), "{held}");
    }
    for (first, length) in [("0", 300), ("1", 299)] {
        until_true(PATIENCE, "the picture shows the first element", || {
            let key = json_at(node, "/picture?key=jobs", 200)["key"].take();
            key["siblings"][0]["value"] == format!("(list of length {length})")
                && key["collection"]["length"] == length
                && key["collection"]["elements"][0] == json!([first])
        });
        play(&mut client, "LPOP jobs");
    }
    let key = json_at(node, "/picture?key=string", 200)["key"].take();
    assert_eq!((key.get("collection"), &key["partition"]), (None, &explained["partition"]));

    play(&mut client, "ACL SETUSER ann on >s3cret ~z +get");
    let host = node.admin.to_string();
    let head = [("Host", &host[..]), ("Authorization", "Bearer ann:s3cret")];
    let status_of = |method, path, body| http::request(node.admin, method, path, &head, body).unwrap().status;
    assert_eq!(status_of("GET", "/elements/z", &b""[..]), 403);
    play(&mut client, "ACL SETUSER ann +@read");
    assert_eq!(status_of("GET", "/elements/z", b""), 200);
    assert_eq!(status_of("GET", "/keyspace/0/elements/jobs", b""), 403);
    assert_eq!(status_of("POST", "/elements", b"jobs"), 403);
}
