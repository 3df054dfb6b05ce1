//! An export or an import has all that was there all the time, or it says what it lacks and does not exit with 0.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{ask, client, converse, play, send_all};
use kvorum_tests::import::{FLAGS, import, tap};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::redis::{Redis, script};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;

const COUNT: usize = 10_000;

/// Exports through this address, checks the status and the texts, and returns the file.
#[track_caller]
fn export(node: &Node, admin: SocketAddr, words: &[&str], status: i32, texts: &[&str]) -> Option<String> {
    let (file, part) =
        (node.data.with_extension(words[0]), node.data.with_extension(format!("{}.part", words[0])));
    let _ = std::fs::remove_file(&file);
    let output =
        kvorum(&[&["export", file.to_str().unwrap(), "--admin", &admin.to_string()], &words[1..]].concat());
    let said = complaint(&output);
    assert!(
        output.status.code() == Some(status) && texts.iter().all(|text| said.contains(text)),
        "{output:?}"
    );
    assert!(!part.exists());
    std::fs::read_to_string(file).ok()
}

/// A relay before whose pages these commands run at `changed`.
fn changing(
    behind: SocketAddr,
    word: &'static str,
    changed: SocketAddr,
    commands: impl Fn(usize) -> String + Send + Sync + 'static,
) -> SocketAddr {
    tap(behind, word, move |count| play(&mut Client::connect(changed, PATIENCE).unwrap(), &commands(count)))
}

/// Gives the key `k` the elements `m1` and so on.
fn fill(client: &mut Client, add: &str) {
    play(client, "DEL k");
    let lines: Vec<String> = (1..=COUNT).map(|number| add.replace('#', &number.to_string())).collect();
    for some in lines.chunks(1_000) {
        send_all(client, some);
        some.iter().for_each(|_| assert_eq!(client.receive().unwrap().error(), ""));
    }
}

/// The command that adds element number #, and what changes the collection without taking one of those away.
const CHANGES: [(&str, &str, &str); 5] = [
    ("ZADD k # m#", "ZSCAN", "ZADD k 0 m10000 0 m9000 0 m8000\nZADD k 1e9 m1"),
    ("SADD k m#", "SSCAN", "SADD k a# b# c#\nSREM k a# c#"),
    ("HSET k m# v", "HSCAN", "HSET k a# v m# other\nHDEL k a#"),
    ("XADD k #-1 m# v", "XRANGE", "XADD k * a v"),
    ("RPUSH k m#", "LRANGE", "RPOPLPUSH k k"),
];

fn names_in(text: &str) -> BTreeSet<String> {
    fn add(value: &Value, names: &mut BTreeSet<String>) {
        names.extend(value.as_str().filter(|word| word.starts_with('m')).map(String::from));
        value.as_array().into_iter().flatten().for_each(|item| add(item, names));
    }
    let mut names = BTreeSet::new();
    text.lines().for_each(|line| add(&serde_json::from_str::<Value>(line).unwrap()["elements"], &mut names));
    names
}

#[test]
fn an_export_has_each_element_of_a_collection_that_changes_between_its_pages() {
    let cluster = Cluster::start(1, &[&REDIS_MODE[..], &["--durability", "interval"]].concat());
    let node = &cluster[0];
    for (add, _, change) in CHANGES {
        fill(&mut node.client(), add);
        let relay = changing(node.admin, "POST /elements", node.listen, |count| {
            change.replace('#', &count.to_string())
        });
        assert_eq!(names_in(&export(node, relay, &["jsonl"], 0, &[]).unwrap()).len(), COUNT, "{add}");
    }
}

#[test]
fn an_import_has_each_element_of_a_collection_that_changes_between_its_pages() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let node = &cluster[0];
    for (add, page, change) in CHANGES {
        fill(&mut redis.client(), add);
        let relay =
            changing(redis.address, page, redis.address, |count| change.replace('#', &count.to_string()));
        import(&format!("redis://{relay}"), node, &["--overwrite"], 0, &["1 key copied"]);
        assert_eq!(names_in(&export(node, node.admin, &["jsonl"], 0, &[]).unwrap()).len(), COUNT, "{add}");
    }
}

#[test]
fn a_collection_that_is_deleted_between_its_pages_is_named() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let (node, deletion) = (&cluster[0], |count| if count == 2 { "DEL k" } else { "PING" }.to_owned());
    for extension in ["jsonl", "resp"] {
        fill(&mut node.client(), "SADD k m#");
        let relay = changing(node.admin, "POST /elements", node.listen, deletion);
        export(node, relay, &[extension], 3, &["INCOMPLETE", "cut short: \"k\""]).unwrap();
    }
    fill(&mut redis.client(), "SADD k m#");
    let relay = changing(redis.address, "SSCAN", redis.address, deletion);
    import(&format!("redis://{relay}"), node, &[], 3, &["deleted while it was read", "\"k\""]);
}

#[test]
fn a_list_that_is_too_large_for_one_reply_is_copied_only_as_of_one_moment() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let (node, source, own) = (&cluster[0], &mut redis.client(), &mut cluster[0].client());
    script(source, "for i = 1, 300 do redis.call('RPUSH', 'k', i .. string.rep('x', 100000)) end");
    let rotating = |word, behind, changed, last| {
        changing(behind, word, changed, move |count| {
            if count <= last { "RPOPLPUSH k k" } else { "PING" }.into()
        })
    };
    let through = |last| format!("redis://{}", rotating("LRANGE", redis.address, redis.address, last));
    import(&through(usize::MAX), node, &[], 3, &["the list keeps changing", "\"k\""]);
    converse(own, "EXISTS k => 0");
    play(source, "ACL SETUSER reader on >p ~* +@read +@connection +info");
    import(&redis.url().replace("//", "//reader:p@"), node, &[], 3, &["needs WATCH", "\"k\""]);
    // It rests during the second try.
    import(&through(5), node, &[], 0, &["1 key copied"]);
    import(&redis.url(), node, &["--verify"], 0, &[]);

    let relay = rotating("POST /elements", node.admin, node.listen, 4);
    export(node, relay, &["jsonl"], 3, &["has changed meanwhile", "\"k\""]);
    export(node, node.admin, &["jsonl"], 0, &[]);
}

#[test]
fn an_export_without_a_keyspace_is_refused_if_another_one_has_keys() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let node = &cluster[0];
    play(&mut node.client(), "SET k 0\nACL SETUSER reader on nopass %R~* +scan +get");
    for user in ["default", "reader"] {
        play(&mut client(node, "7"), "FLUSHDB");
        export(node, node.admin, &["jsonl", "--user", user], 0, &[]).unwrap();
        play(&mut client(node, "7"), "SET k 7");
        assert_eq!(export(node, node.admin, &["jsonl", "--user", user], 1, &["--keyspace 7"]), None);
        export(node, node.admin, &["jsonl", "--user", user, "--keyspace", "0"], 0, &["1 keys written"])
            .unwrap();
    }

    let flags = ["resp", "--user", "reader", "--keyspace", "0", "--without-functions"];
    export(node, node.admin, &flags[..5], 3, &["function libraries are left out", "--without-functions"])
        .unwrap();
    export(node, node.admin, &flags, 0, &[]).unwrap();
}

#[test]
fn an_export_names_the_keys_whose_siblings_it_leaves_out() {
    let cluster = Cluster::start(1, &[&FLAGS[..], &["--resolve", "siblings"]].concat());
    let (node, own) = (&cluster[0], &mut cluster[0].client());
    play(own, "SET plain 1\nSET cart milk");
    export(node, node.admin, &["jsonl"], 0, &[]);
    let sibling = [&[4, 0, 0, 129, 4][..], &[0; 11], b"carteggs"].concat();
    assert_eq!(kvorum_tests::http::request(node.admin, "POST", "/bulk", &[], &sibling).unwrap().status, 200);
    export(node, node.admin, &["jsonl"], 3, &["1 key: it has concurrent values", "\"cart\""]).unwrap();
}

#[test]
fn a_table_with_a_formula_or_a_collection_is_refused_and_leaves_no_file() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, own) = (&cluster[0], &mut cluster[0].client());
    own.set_keys(3_000, "-12.5").unwrap();
    export(node, node.admin, &["csv"], 0, &[]).unwrap();
    for (change, why) in [("SET bad =1+1", "--raw-cells"), ("DEL bad\nRPUSH bad 1", "export to .jsonl")] {
        play(own, change);
        assert_eq!(export(node, node.admin, &["csv"], 1, &["nothing was exported", "\"bad\"", why]), None);
    }
    assert_eq!(ask(own, "SET bad =1+1"), Reply::ok());
    assert!(export(node, node.admin, &["csv", "--raw-cells"], 0, &[]).unwrap().contains("\nbad,=1+1,\n"));
}

#[test]
fn a_large_value_arrives_whole_with_its_latest_expiry_time_on_a_quiet_machine() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let (node, source, own) = (&cluster[0], &mut redis.client(), &mut cluster[0].client());
    for ((add, page, _), change) in
        CHANGES.into_iter().zip(["PERSIST k", "EXPIRE k 3600"].into_iter().cycle())
    {
        fill(source, add);
        // The import reads a time that is near, and that has passed before the first part is written.
        let address = redis.address;
        let relay = changing(address, "STRLEN", address, |_| "PEXPIRE k 2000".into());
        let relay = tap(relay, page, move |count| {
            if count == 1 {
                let source = &mut Client::connect(address, PATIENCE).unwrap();
                play(source, &format!("{change}\nSET timer 1 PX 2000"));
                until_true(PATIENCE, "that time has passed", || {
                    ask(source, "EXISTS timer") == Reply::Integer(0)
                });
            }
        });
        import(&format!("redis://{relay}"), node, &["--overwrite", "--match", "k"], 0, &["1 key copied"]);
        import(&redis.url(), node, &["--verify"], 0, &["equal: 1 key"]);
        play(own, "DEL k");
    }
}

#[test]
fn the_last_line_of_an_exported_collection_has_its_expiry_time() {
    const LATER: i64 = 9_000_000_000_000;
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, own, path) = (&cluster[0], &mut cluster[0].client(), cluster.root().join("k.jsonl"));
    for (ends, count, end) in [([0, 0, 5], 0, -2), ([5, 5, LATER], 3, LATER), ([5, LATER, 0], 3, -1)] {
        let line = |(offset, end)| {
            let member = "x".repeat(500_000 + offset);
            json!({"key": "k", "type": "set", "offset": offset, "elements": [member], "expires_at_ms": end})
                .to_string()
        };
        std::fs::write(&path, ends.into_iter().enumerate().map(line).collect::<Vec<_>>().join("\n")).unwrap();
        for _ in 0..2 {
            import(path.to_str().unwrap(), node, &["--exported"], 0, &[]);
            converse(own, &format!("SCARD k => {count}\nPEXPIRETIME k => {end}"));
        }
        play(own, "DEL k");
    }
}

#[test]
fn a_string_that_is_too_large_for_one_reply_is_copied_only_as_of_one_moment() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let node = &cluster[0];
    script(&mut redis.client(), "redis.call('SET', 'k', string.rep('x', 2000000))");
    play(&mut redis.client(), "SETRANGE k 20000000 x");
    let rewriting = |word, behind, changed, last| {
        changing(behind, word, changed, move |count| match count <= last {
            true => format!("MULTI\nSETRANGE k 0 {count}\nSETRANGE k 19000000 {count}\nEXEC"),
            false => "PING".into(),
        })
    };
    let through = |last| format!("redis://{}", rewriting("GETRANGE", redis.address, redis.address, last));
    import(&through(usize::MAX), node, &[], 3, &["the string keeps changing", "\"k\""]);
    converse(&mut node.client(), "EXISTS k => 0");
    // It rests during the second try.
    import(&through(5), node, &[], 0, &["1 key copied"]);
    import(&redis.url(), node, &["--verify"], 0, &[]);

    for extension in ["jsonl", "resp"] {
        let relay = rewriting("POST /elements", node.admin, node.listen, 2);
        export(node, relay, &[extension], 3, &["a mix of several versions", "\"k\""]);
        export(node, node.admin, &[extension], 0, &[]);
    }
}

#[test]
fn an_export_has_each_key_once_although_its_database_is_sharded_meanwhile() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, url) = (&cluster[0], cluster[0].url());
    node.client().set_keys(5_000, "v").unwrap();
    let relay = tap(node.admin, "GET /scan", move |count| {
        if count == 3 {
            done(&["keyspace", "shard", "0", "--yes", "--accept-changes", "--admin", &url]);
        }
    });
    let text = export(node, relay, &["jsonl", "--keyspace", "0"], 0, &["5000 keys written"]).unwrap();
    assert_eq!((text.lines().count(), text.lines().collect::<BTreeSet<_>>().len()), (5_000, 5_000));
}

#[test]
fn a_table_has_no_formula_for_a_spreadsheet_that_splits_at_semicolons_or_tabs() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, own) = (&cluster[0], &mut cluster[0].client());
    play(own, "SET harmless a;'=b;-5");
    export(node, node.admin, &["csv"], 0, &[]).unwrap();
    for value in ["x;=1+1;", "x\t=1+1\t", "x;'a\r\n=1+1;", "x; \"=1+1\""] {
        assert_eq!(own.ask(&["SET", "k", value]).unwrap(), Reply::ok());
        assert_eq!(export(node, node.admin, &["csv"], 1, &["\"k\"", "--for-spreadsheet"]), None);
        let text = export(node, node.admin, &["csv", "--for-spreadsheet"], 0, &[]).unwrap();
        let mut cells = text.split([',', ';', '\t', '\r', '\n']);
        assert!(!cells.any(|cell| cell.trim_start_matches([' ', '"']).starts_with('=')), "{text}");
        play(own, "FLUSHDB");
        import(node.data.with_extension("csv").to_str().unwrap(), node, &["--exported"], 0, &[]);
        assert_eq!([ask(own, "GET k"), ask(own, "GET harmless")], [value, "a;'=b;-5"].map(Reply::bulk));
    }
}
