//! Consumer groups on real nodes: waiting consumers, failures, backups and imports.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{blocked, client, converse, next, send};
use kvorum_tests::http;
use kvorum_tests::import::import;
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const FLAGS: [&str; 2] = ["--partitions", "64"];

/// Repeats a command until it is no error.
fn ask(client: &mut Client, line: &str) -> Reply {
    let words: Vec<&str> = line.split(' ').collect();
    let answered = || match client.ask(&words).unwrap() {
        Reply::Error(why) => Err(why),
        reply => Ok(reply),
    };
    until(PATIENCE, line, answered).0
}

/// Adds entries from `1-0` on, and the group `g`.
fn fill(client: &mut Client, key: &str, count: usize) {
    send(client, &(1..=count).map(|id| format!("XADD {key} {id} job {id}\n")).collect::<String>());
    (1..=count).for_each(|id| assert_eq!(next(client), format!("{id}-0")));
    converse(client, &format!("XGROUP CREATE {key} g 0 => OK"));
}

fn ids_of(entries: &Reply) -> Vec<String> {
    entries.items().iter().map(|entry| entry.items()[0].text().unwrap()).collect()
}

#[test]
fn a_waiting_consumer_writes_nothing_and_ends_with_an_entry_its_group_or_its_key() {
    let cluster = Cluster::start(4, &FLAGS);
    let wait = |name| format!("XREADGROUP GROUP g {name} BLOCK 0 STREAMS {{s}}a {{s}}b > >");
    let mut other = client(&cluster[0], "1");
    let ends = [
        ("XGROUP DESTROY {s}a g", "-NOGROUP"),
        ("DEL {s}b", "-NOGROUP"),
        ("SET {s}b text", "-WRONGTYPE"),
        ("PEXPIRE {s}a 1", "-NOGROUP"),
    ];
    for (index, (end, error)) in ends.into_iter().enumerate() {
        ask(&mut other, "DEL {s}a {s}b");
        converse(&mut other, "XGROUP CREATE {s}a g $ MKSTREAM => OK\n XGROUP CREATE {s}b g $ MKSTREAM => OK");
        let mut first = blocked(&cluster[index], 1, &wait("ann"));
        converse(&mut other, "XADD {s}b 1 f v => 1-0");
        assert_eq!(next(&mut first), "[[{s}b [[1-0 [f v]]]]]");
        let mut second = blocked(&cluster[index], 1, &wait("bob"));
        if index == 0 {
            // The pop takes as long as two polls of the waiter.
            converse(
                &mut other,
                "WATCH {s}a {s}b => OK\n BLPOP none 2.2 => nil\n MULTI => OK\n XLEN {s}b => QUEUED\n EXEC => [1]",
            );
        }
        ask(&mut other, end);
        assert_eq!(next(&mut second), error, "{end}");
    }
    converse(&mut other, "XREADGROUP GROUP g ann BLOCK 0 STREAMS one two > > => -CROSSSLOT");
    let script = ["EVAL_RO", "redis.call('XGROUP', 'DESTROY', KEYS[1], 'g')", "1", "{s}b"];
    assert!(other.ask(&script).unwrap().error().contains("not allowed from read-only scripts"));
    converse(&mut cluster[0].client(), "XGROUP CREATE s g $ MKSTREAM => -NOAPSAFE");
}

#[test]
fn one_step_with_many_entries_serves_as_many_waiting_consumers() {
    const COUNT: usize = 240;
    let cluster = Cluster::start(4, &FLAGS);
    let mut other = client(&cluster[0], "1");
    ask(&mut other, "XGROUP CREATE s g $ MKSTREAM");
    let wait = |at| {
        blocked(
            &cluster[at % 4],
            at / 4 + 1,
            &format!("XREADGROUP GROUP g c{at} COUNT 1 BLOCK 0 STREAMS s >"),
        )
    };
    let mut consumers: Vec<Client> = (0..COUNT).map(wait).collect();
    converse(&mut other, &format!("EVAL for~i=1,{COUNT}~do~redis.call('XADD','s',i,'f','v')~end 1 s => nil"));
    assert_eq!(consumers.iter_mut().map(next).collect::<BTreeSet<_>>().len(), COUNT);
}

#[test]
fn no_pending_entry_is_lost_when_each_node_dies_with_its_consumer() {
    let mut cluster = Cluster::start(3, &FLAGS);
    fill(&mut client(&cluster[0], "1"), "s", 400);
    let (mut delivered, mut finished) = (BTreeSet::new(), BTreeSet::new());
    for index in 0..3 {
        let (mut dying, mut heir) = (client(&cluster[index], "1"), client(&cluster[(index + 1) % 3], "1"));
        let ids = ids_of(
            &ask(&mut dying, &format!("XREADGROUP GROUP g c{index} COUNT 50 STREAMS s >")).items()[0].items()
                [1],
        );
        assert!(ids.len() == 50 && ids.iter().all(|id| delivered.insert(id.clone())), "{ids:?}");
        ask(&mut dying, &format!("XACK s g {}", ids[..20].join(" ")));
        finished.extend(ids[..20].iter().cloned());
        // The node dies among these reads.
        send(&mut dying, &format!("XREADGROUP GROUP g c{index} COUNT 1 STREAMS s >\n").repeat(50));
        next(&mut dying);
        cluster.nodes[index].kill();
        assert_eq!(ids_of(&ask(&mut heir, &format!("XPENDING s g - + 30 c{index}"))), ids[20..]);
        cluster.spawn(index);
        cluster.wait_whole();
    }
    let mut heir = client(&cluster[0], "1");
    ask(&mut heir, "XREADGROUP GROUP g heir STREAMS s >");
    let claimed = ids_of(&ask(&mut heir, "XAUTOCLAIM s g heir 0 0 COUNT 1000").items()[1]);
    assert!(claimed.into_iter().all(|id| finished.insert(id)));
    assert_eq!(finished.len(), 400);
}

#[test]
fn groups_come_from_redis_and_go_through_exports_and_backups() {
    const KEYS: [(&str, usize); 3] = [("small", 5), ("large", 2_200), ("emptied", 1_200)];
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (mut source, node) = (redis.client(), &cluster[0]);
    for (key, count) in KEYS {
        fill(&mut source, key, count);
        ask(&mut source, &format!("XREADGROUP GROUP g ann COUNT {} STREAMS {key} >", count - 1));
        ask(&mut source, &format!("XCLAIM {key} g b\x01b 0 2 IDLE 9000000 RETRYCOUNT 7"));
        converse(
            &mut source,
            &format!(
                "XDEL {key} 3 => 1\n XGROUP CREATE {key} h $ => OK\n XGROUP CREATECONSUMER {key} h cy => 1"
            ),
        );
    }
    ask(&mut source, "XTRIM emptied MAXLEN 0");
    import(&redis.url(), node, &["--keyspace", "1"], 0, &["3 keys copied"]);
    let verify =
        |status, texts: &[&str]| import(&redis.url(), node, &["--keyspace", "1", "--verify"], status, texts);
    verify(0, &[]);
    let mut ours = client(node, "1");
    for (key, _) in KEYS {
        assert_eq!(
            ask(&mut ours, &format!("XPENDING {key} g")),
            ask(&mut source, &format!("XPENDING {key} g"))
        );
        assert_eq!(ids_of(&ask(&mut ours, &format!("XPENDING {key} g IDLE 8000000 - + 9"))), ["2-0"]);
    }
    converse(
        &mut source,
        "XCLAIM large g b\x01b 0 2100 JUSTID => [2100-0]\n XGROUP CREATE small more 0 => OK
         XGROUP DELCONSUMER emptied h cy => 0\n XGROUP CREATECONSUMER emptied h di => 1",
    );
    verify(
        1,
        &["pending entries differ: \"large\"", "groups differ: \"small\"", "consumers differ: \"emptied\""],
    );

    for (key, last, pending) in [("small", "5-0", "4"), ("emptied", "1200-0", "1199")] {
        let shown: Value = serde_json::from_str(
            &http::get(node.admin, &format!("/keyspace/1/key?key={key}")).unwrap().text(),
        )
        .unwrap();
        let groups = json!([["g", format!("{pending}-0"), "2", pending], ["h", last, "1", "0"]]);
        assert_eq!([&shown["held"]["groups"], &shown["held"]["cursor"]], [&groups, &Value::Null]);
    }

    let all =
        |client: &mut Client| KEYS.map(|(key, _)| ask(client, &format!("XINFO STREAM {key} FULL COUNT 0")));
    let done = |args: &[&str]| {
        let output = kvorum(args);
        assert!(output.status.success(), "{args:?}: {}", complaint(&output));
    };
    let [file, backup] = ["all.jsonl", "backup"].map(|name| cluster.root().join(name).display().to_string());
    let (expected, url) = (all(&mut ours), node.url());
    done(&["export", &file, "--keyspace", "1", "--admin", &url]);
    done(&["backup", &backup, "--admin", &url]);
    for way in
        [&["import", &file, "--exported", "--keyspace", "1"][..], &["restore", &backup, "--into-cluster"]]
    {
        converse(&mut ours, "DEL small => 1\nDEL large => 1\nDEL emptied => 1");
        done(&[way, &["--admin", &url]].concat());
        assert!(all(&mut ours) == expected, "{way:?}");
    }
    let mut restored = Cluster::empty();
    let first = restored.add(&[]);
    done(&["restore", &backup, "--data", first.data.to_str().unwrap()]);
    done(&["check", first.data.to_str().unwrap()]);
    first.spawn(&[]);
    restored.wait_whole();
    assert!(all(&mut client(&restored[0], "1")) == expected);
}
