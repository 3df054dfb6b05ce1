//! Keyspace notifications and `CLIENT TRACKING`: a client of any node is told of each change, or it is disconnected.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, next, send, shown};
use kvorum_tests::node::{Node, PATIENCE, kvorum};
use kvorum_tests::programs::{optional_program, root, run};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};

const SHARDED: &[&str] = &["--shards", "2", "--partitions", "64"];

fn wait_for_events(node: &Node, classes: &str) {
    until_true(PATIENCE, "it has the setting", || {
        node.client().ask(&["CONFIG", "GET", "notify-keyspace-events"]).unwrap().items()[1]
            == Reply::bulk(classes)
    });
}

fn with_events(count: usize, classes: &str) -> Cluster {
    let cluster = Cluster::start(count, SHARDED);
    converse(
        &mut client(&cluster[count - 1], "1"),
        &format!("CONFIG SET notify-keyspace-events {classes} => OK"),
    );
    cluster.nodes.iter().for_each(|node| wait_for_events(node, classes));
    cluster
}

fn subscriber(node: &Node, pattern: &str) -> Client {
    let mut client = node.client();
    converse(&mut client, &format!("PSUBSCRIBE {pattern} => [psubscribe {pattern} 1]"));
    client
}

fn tracker(node: &Node, options: &str) -> Client {
    let mut client = client(node, "1");
    client.ask(&["HELLO", "3"]).unwrap();
    converse(&mut client, &format!("CLIENT TRACKING {options} => OK"));
    client
}

fn expect(client: &mut Client, replies: &[&str]) {
    replies.iter().for_each(|reply| assert_eq!(next(client), *reply));
}

/// The key of the next event or the keys of the next invalidation; `None` if the client is disconnected.
fn next_keys(client: &mut Client) -> Option<Vec<String>> {
    let message = client.receive().inspect_err(|error| {
        assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "neither told nor disconnected");
    });
    Some(
        shown(message.ok()?.items().last().unwrap())
            .trim_matches(['[', ']'])
            .split(' ')
            .map(String::from)
            .collect(),
    )
}

#[test]
fn events_reach_every_node_and_their_setting_survives_a_restart() {
    for count in [1, 4] {
        let mut cluster = with_events(count, "g$xK");
        let mut all: Vec<_> = cluster.nodes.iter().map(|node| subscriber(node, "*")).collect();
        converse(
            &mut client(&cluster[0], "1"),
            "EVAL redis.call('incr','a')~redis.call('get','b') 1 a => -ERR
             RPUSH {a}list 1 => 1
             SET a 1 PX 50 => OK
             CONFIG SET notify-keyspace-events Km => -ERR
             SUBSCRIBE __keyevent@0__:expired => -ERR
             SELECT 0 => OK
             CONFIG SET notify-keyspace-events KEA => -ERR",
        );
        for event in ["set", "expire", "expired"] {
            all.iter_mut()
                .for_each(|it| assert_eq!(next(it), format!("[pmessage * __keyspace@1__:a {event}]")));
        }
        cluster.nodes.iter_mut().for_each(Node::kill);
        cluster[0].spawn(&[]);
        (1..count).for_each(|index| cluster.spawn(index));
        cluster.wait_whole();
        wait_for_events(&cluster[0], "g$xK");
    }
}

#[test]
fn a_cache_that_is_created_later_tells_what_it_evicts() {
    let cluster = with_events(2, "gxeE");
    let mut listener = subscriber(&cluster[1], "__keyevent@*:e*ed");
    let flags = ["--mode", "strong", "--single", "--max-bytes", "2M", "--admin", &cluster[0].url()];
    assert!(kvorum(&[&["keyspace", "create", "2"], &flags[..]].concat()).status.success());
    let (mut writer, value) = (client(&cluster[0], "2"), "x".repeat(300 << 10));
    (1..10).for_each(|key| converse(&mut writer, &format!("SET {key} {value} EX {key}000 => OK")));
    expect(&mut listener, &["[pmessage __keyevent@*:e*ed __keyevent@2__:evicted 1]"]);
}

#[test]
fn commands_have_the_events_of_redis_7_4() {
    let Some(redis_server) = optional_program("redis-7.4", "redis-server") else { return };
    let cluster = with_events(2, "AnKE");
    let [one, other] = [0, 1].map(|index| cluster[index].listen.port().to_string());
    say(run("python3", &["tests/clients/comparison/events.py", &redis_server, &one, &other]).trim());
}

#[test]
fn each_mode_of_tracking_works_on_every_node() {
    let cluster = Cluster::start(4, SHARDED);
    let mut writer = client(&cluster[0], "1");
    for (number, node) in cluster.nodes.iter().enumerate() {
        // Keys of one slot are told in order, so the next message shows that none came before it.
        let keyed = |text: &str| text.replace('@', &format!("{{t}}{number}"));
        let mut check = |client: &mut Client, lines: &str, written: &str, told: &str| {
            converse(client, &keyed(lines));
            written.split(' ').for_each(|key| converse(&mut writer, &keyed(&format!("SET {key} 1 => OK"))));
            told.split(' ').for_each(|key| assert_eq!(next(client), keyed(&format!("[invalidate [{key}]]"))));
        };
        check(
            &mut tracker(node, "ON"),
            "GET @a => nil\nEVAL return~redis.call('get','@b') 1 @c => nil",
            "@c @a @a @b",
            "@a @b",
        );
        let opted = "GET @d => nil\nCLIENT CACHING YES => OK\nMULTI => OK\nPING => QUEUED\nHLEN @e => QUEUED\nEXEC => [PONG 0]\nGET @f => nil";
        check(&mut tracker(node, "ON OPTIN"), opted, "@d @f @e", "@e");
        check(
            &mut tracker(node, "ON OPTOUT"),
            "CLIENT CACHING NO => OK\nGET @g => nil\nGET @h => nil",
            "@g @h",
            "@h",
        );
        check(&mut tracker(node, "ON NOLOOP"), "MGET @i @j => [nil nil]\nSET @i 2 => OK", "@j @i", "@j @i");
        check(
            &mut tracker(node, &keyed("ON BCAST NOLOOP PREFIX @k")),
            "MSET @k1 1 @k2 1 => OK",
            "@l @k3",
            "@k3",
        );
        let mut blocked = tracker(node, "ON");
        converse(&mut blocked, &keyed("GET @m => nil"));
        send(&mut blocked, "BLPOP jobs 0");
        check(&mut blocked, "", "@m", "@m");
    }

    let (mut listener, mut reader) = (cluster[1].client(), client(&cluster[1], "1"));
    let id = shown(&listener.ask(&["CLIENT", "ID"]).unwrap());
    converse(&mut listener, "SUBSCRIBE __redis__:invalidate => [subscribe __redis__:invalidate 1]");
    converse(
        &mut reader,
        &format!("CLIENT TRACKING ON REDIRECT {id} => OK\nCLIENT GETREDIR => {id}\nGET {{t}}0a => 1"),
    );
    converse(&mut writer, "FLUSHDB => OK");
    expect(&mut listener, &["[message __redis__:invalidate [{t}0a]]"]);
    converse(&mut reader, "SELECT 0 => OK\nGET available => nil");
    expect(&mut listener, &["[message __redis__:invalidate [available]]"]);
}

#[test]
fn a_full_table_invalidates_other_keys_and_a_user_hears_only_of_its_own() {
    let cluster = Cluster::start(1, &["--memory", "64M"]);
    let (mut reader, mut cached) = (tracker(&cluster[0], "ON"), BTreeSet::new());
    for number in 0..2_000 {
        let key = format!("{number:08000}");
        send(&mut reader, &format!("EXISTS {key}"));
        while let [_, keys] = reader.receive().unwrap().items() {
            assert!(cached.remove(&keys.items()[0].text().unwrap()));
        }
        cached.insert(key);
    }
    assert!((900..1_100).contains(&cached.len()), "{} keys in 8 MiB", cached.len());

    let (mut admin, mut app) = (client(&cluster[0], "1"), tracker(&cluster[0], "ON BCAST"));
    assert_eq!(admin.ask(&["ACL", "SETUSER", "app", "on", "nopass", "~*own", "+@all"]).unwrap(), Reply::ok());
    converse(&mut app, "AUTH app any => OK");
    converse(&mut admin, "MSET {t}secret 1 {t}own 1 => OK");
    expect(&mut app, &["[invalidate [{t}own]]"]);
}

#[test]
fn an_invalidation_never_passes_the_answer_of_its_read() {
    let cluster = Cluster::start(4, SHARDED);
    let mut writer = client(&cluster[0], "1");
    let mut readers: Vec<_> = cluster.nodes.iter().map(|node| tracker(node, "ON")).collect();
    for round in 0..40 {
        // The write before it holds the answer of the read back.
        let read = if round % 2 == 0 { "GET" } else { "EVAL return(redis.call('get',KEYS[1])) 1" };
        readers.iter_mut().for_each(|it| send(it, &format!("SET other 1\n{read} key{round}")));
        converse(&mut writer, &format!("SET key{round} new => OK"));
        let invalidation = format!("[invalidate [key{round}]]");
        for reader in &mut readers {
            let answer =
                std::iter::repeat_with(|| next(reader)).find(|it| it == "nil" || it == "new").unwrap();
            while answer == "nil" && next(reader) != invalidation {}
        }
    }
}

#[test]
fn clients_are_told_of_each_change_while_nodes_stop_die_and_join() {
    let mut cluster = with_events(4, "$E");
    let follow = |node| [subscriber(node, "__keyevent@1__:*"), tracker(node, "ON BCAST")];
    let followers: Vec<_> = cluster.nodes[..3].iter().flat_map(follow).collect();
    let (mut writer, mut keys) = (client(&cluster[0], "1"), Vec::new());
    for round in 0..60 {
        let batch = (0..16).map(|slot| format!("{{{slot}}}:{round:02}"));
        batch.clone().for_each(|key| send(&mut writer, &format!("INCR {key}")));
        match round {
            5 => cluster[2].signal(Signal::STOP),
            10 => cluster[2].signal(Signal::CONT),
            15 => {
                cluster.add(SHARDED);
                cluster.spawn(4);
            }
            45 => _ = cluster.wait_whole(),
            50 => cluster[3].kill(),
            _ => {}
        }
        keys.extend(batch.inspect(|_| _ = next(&mut writer)));
    }
    keys.retain(|key| writer.ask(&["EXISTS", key]).unwrap().integer().unwrap() == 1);
    let mut complete_count = 0;
    for mut follower in followers {
        let mut slots = BTreeMap::<_, Vec<_>>::new();
        let slot_of = |key: &str| key.split(':').next().unwrap().to_owned();
        keys.iter().rev().for_each(|key| slots.entry(slot_of(key)).or_default().push(key));
        let told = std::iter::from_fn(|| next_keys(&mut follower)).flatten().take(keys.len());
        let count =
            told.inspect(|key| assert_eq!(slots.get_mut(&slot_of(key)).unwrap().pop(), Some(key))).count();
        complete_count += usize::from(count == keys.len());
    }
    say(format!(
        "{complete_count} of 6 clients were told of all {} changes, and the others were disconnected",
        keys.len()
    ));
    assert!(complete_count > 0 && keys.len() > 800);
}

#[test]
fn a_node_that_hears_no_majority_disconnects_who_follows_changes() {
    let cluster = with_events(3, "AE");
    let followers = [subscriber(&cluster[0], "__keyevent@1__:*"), tracker(&cluster[0], "ON")];
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    followers.into_iter().for_each(|mut follower| assert_eq!(next_keys(&mut follower), None));
    converse(
        &mut client(&cluster[0], "1"),
        "CONFIG SET request-time 200 notify-keyspace-events EA => OK
         CLIENT TRACKING ON => -TRYAGAIN
         MULTI => OK
         SUBSCRIBE __keyevent@1__:set => -TRYAGAIN
         EXEC => -EXECABORT",
    );
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::CONT));
    until_true(PATIENCE, "it follows again", || {
        cluster[0].client().ask(&["CLIENT", "TRACKING", "ON"]).unwrap() == Reply::ok()
    });
}

#[test]
fn the_cache_of_redis_py_works() {
    for mode in ["available", "redis"] {
        let cluster = Cluster::start(3, &["--mode", mode]);
        let [a, b, c] = [0, 1, 2].map(|index| cluster[index].listen.port().to_string());
        say(run(root().join(".tools/venv/bin/python"), &["tests/clients/cache.py", &a, &b, &c]).trim());
    }
}
