//! With `--mode redis` each node shows the subscribers, scripts, named clients and keys of all.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, next, send};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;

const FLAGS: [&str; 6] = ["--mode", "redis", "--partitions", "64", "--shards", "2"];

/// A node counts a receiver for each message until it has the state of every member.
fn wait_all_told(cluster: &Cluster) {
    for node in &cluster.nodes {
        wait_receivers(node, "nobody", 0);
    }
}

fn wait_receivers(node: &Node, channel: &str, count: i64) {
    let mut client = node.client();
    until_true(PATIENCE, &format!("{} counts {count} for {channel}", node.name), || {
        client.ask(&["PUBLISH", channel, "m"]).unwrap() == Reply::Integer(count)
    });
}

fn text(client: &mut Client, words: &[&str]) -> String {
    let reply = client.ask(words).unwrap();
    reply.text().unwrap_or_else(|| panic!("{words:?}: {reply:?}"))
}

/// The connection has nothing but messages before the answer.
fn change(subscriber: &mut Client, command: &str) {
    send(subscriber, command);
    while next(subscriber).contains("message") {}
}

/// The members have half a second to confirm a subscription.
#[test]
fn publish_counts_the_subscribers_of_all_nodes_as_soon_as_they_are_answered_on_a_quiet_machine() {
    let cluster = Cluster::start(3, &FLAGS);
    wait_all_told(&cluster);
    let (mut publisher, mut first, mut second) =
        (cluster[0].client(), cluster[1].client(), cluster[1].client());
    for round in 0..100 {
        for (is_first, verb, count) in [(true, "", 1), (false, "", 2), (true, "UN", 1), (false, "UN", 0)] {
            change(if is_first { &mut first } else { &mut second }, &format!("{verb}SUBSCRIBE room{round}"));
            converse(&mut publisher, &format!("PUBLISH room{round} m => {count}"));
        }
    }

    let (mut third, mut own) = (cluster[2].client(), cluster[0].client());
    send(&mut first, "MULTI\nSUBSCRIBE news\nEXEC");
    assert_eq!([(); 3].map(|()| next(&mut first)), ["OK", "QUEUED", "[[subscribe news 1]]"]);
    change(&mut second, "SSUBSCRIBE news");
    change(&mut third, "PSUBSCRIBE n*");
    change(&mut own, "SUBSCRIBE news");
    // The databases have their leaders on different nodes.
    for database in 0..16 {
        converse(
            &mut client(&cluster[database % 3], &database.to_string()),
            "PUBLISH news m => 3
             SPUBLISH news m => 1
             PUBLISH other m => 0
             EVAL return~{redis.call('publish','news','m'),redis.call('pubsub','numsub','news')} 1 k => [3 [news 2]]
             PUBSUB CHANNELS => [news]
             MULTI => OK
             PUBLISH news m => QUEUED
             PUBSUB NUMPAT => QUEUED
             EXEC => [3 1]",
        );
    }
    drop(third);
    wait_receivers(&cluster[0], "news", 2);
}

#[test]
fn the_counts_follow_members_that_stall_die_return_and_join() {
    let mut cluster = Cluster::start(3, &FLAGS);
    let [mut staying, mut dying] = [0, 1].map(|at| cluster[at].client());
    change(&mut dying, "SUBSCRIBE news");
    cluster[1].signal(Signal::STOP);
    // It is answered without the stalled member. The stall is a gap, which disconnects it later.
    change(&mut staying, "SUBSCRIBE other");
    wait_receivers(&cluster[2], "news", 0);
    cluster[1].signal(Signal::CONT);
    cluster.wait_whole();

    [staying, dying] = [0, 1].map(|at| cluster[at].client());
    [&mut staying, &mut dying].into_iter().for_each(|client| change(client, "SUBSCRIBE more"));
    wait_receivers(&cluster[2], "more", 2);
    cluster[1].kill();
    wait_receivers(&cluster[2], "more", 1);
    cluster.spawn(1);
    cluster.wait_whole();

    staying = cluster[0].client();
    change(&mut staying, "SUBSCRIBE last");
    cluster.add(&[]);
    cluster.spawn(3);
    cluster.wait_whole();
    wait_all_told(&cluster);
    converse(&mut cluster[3].client(), "PUBLISH last m => 1");
}

/// Node 1 has room for the counts of about 15,000 names.
#[test]
fn channels_that_come_and_go_leave_no_memory_behind_and_never_count_as_none() {
    let mut cluster = Cluster::start(1, &FLAGS);
    cluster.add(&["--memory", "16M"]);
    cluster.spawn(1);
    cluster.wait_whole();
    let (mut subscriber, mut publisher) = (cluster[0].client(), cluster[1].client());
    let mut peaks_mib = Vec::new();
    for round in 0..5 {
        for verb in ["SUBSCRIBE", "UNSUBSCRIBE"] {
            for batch in 0..100 {
                let names = (0..1_000).map(|number| format!("{verb} room:{round}:{batch}:{number}"));
                send(&mut subscriber, &names.collect::<Vec<_>>().join("\n"));
                (0..1_000).for_each(|_| while next(&mut subscriber).contains("message") {});
            }
            if verb == "UNSUBSCRIBE" {
                // On a busy machine the answers may have come without the other node's confirmation.
                wait_receivers(&cluster[1], "nobody", 0);
            }
            for name in [format!("room:{round}:0:0"), format!("room:{round}:99:999")] {
                let count = u8::from(verb == "SUBSCRIBE");
                converse(&mut publisher, &format!("PUBLISH {name} m => {count}"));
                converse(&mut publisher, &format!("PUBSUB NUMSUB {name} => [{name} {count}]"));
            }
        }
        peaks_mib.push([0, 1].map(|at| cluster[at].peak_mib()));
    }
    let has_grown = |at: usize| peaks_mib[4][at] > peaks_mib[1][at] + 16;
    assert!(!has_grown(0) && !has_grown(1), "{peaks_mib:?}");
}

/// The members have half a second to confirm a script.
#[test]
fn a_loaded_script_runs_through_any_node_until_that_node_flushes_on_a_quiet_machine() {
    let mut cluster = Cluster::start(3, &FLAGS);
    let mut pool: Vec<Client> = cluster.nodes.iter().map(Node::client).collect();
    let mut names = Vec::new();
    for number in 0..30 {
        // A long one is compiled on another thread.
        let script = format!("return {number}{}", " ".repeat(if number % 10 == 9 { 300_000 } else { 0 }));
        let loader = &mut pool[number % 3];
        names.push(if number % 2 == 0 {
            converse(loader, "MULTI => OK");
            loader.ask(&["SCRIPT", "LOAD", &script]).unwrap();
            loader.ask(&["EXEC"]).unwrap().items()[0].text().unwrap()
        } else {
            text(loader, &["SCRIPT", "LOAD", &script])
        });
        converse(&mut pool[(number + 1) % 3], &format!("EVALSHA {} 1 k => {number}", names[number]));
    }
    converse(&mut pool[0], &format!("SCRIPT FLUSH => OK\nSCRIPT EXISTS {} {} => [0 0]", names[0], names[1]));
    converse(&mut pool[1], &format!("EVALSHA {} 0 => 0", names[0]));

    cluster[2].kill();
    cluster.spawn(2);
    cluster.wait_whole();
    wait_all_told(&cluster);
    converse(&mut cluster[2].client(), &format!("EVALSHA {} 0 => 2", names[2]));
}

#[test]
fn client_list_adds_the_named_clients_of_other_nodes_and_their_ids_hit_nobody() {
    let cluster = Cluster::start(3, &FLAGS);
    let [mut own, mut worker, mut listener, _unnamed] = [0, 1, 2, 2].map(|at| cluster[at].client());
    converse(&mut worker, "CLIENT SETNAME worker => OK");
    converse(&mut listener, "CLIENT SETNAME listener => OK\nSUBSCRIBE news => [subscribe news 1]");
    let list = text(&mut own, &["CLIENT", "LIST"]);
    let remote: Vec<&str> = list.lines().filter(|line| line.contains(" node=")).collect();
    let line = remote.iter().find(|line| line.contains(" name=worker ")).unwrap();
    assert!(remote.len() == 2 && line.ends_with(" node=n2"), "{list}");

    let id = &line[3..line.find(' ').unwrap()];
    assert_eq!(text(&mut own, &["CLIENT", "LIST", "ID", id]).lines().count(), 1);
    let subscribers = text(&mut own, &["CLIENT", "LIST", "TYPE", "pubsub"]);
    assert!(subscribers.lines().count() == 1 && subscribers.contains("name=listener"), "{subscribers}");
    converse(&mut own, &format!("CLIENT KILL ID {id} SKIPME no => 0\nCLIENT LIST TYPE none => -ERR"));
    converse(&mut worker, "PING => PONG");
}

#[test]
fn info_keyspace_has_the_databases_that_a_node_does_not_own() {
    let cluster = Cluster::start(5, &FLAGS);
    for database in 0..16 {
        let mut client = client(&cluster[0], &database.to_string());
        converse(&mut client, "MSET a 1 b 2 => OK\nSET c 3 EX 1000 => OK");
    }
    let wait_listed = |count| {
        for node in &cluster.nodes {
            until_true(PATIENCE, &format!("{} lists {count} databases", node.name), || {
                let info = text(&mut node.client(), &["INFO", "keyspace"]);
                info.matches(":keys=3,expires=1,avg_ttl=9").count() == count
                    && info.matches("db").count() == count
            });
        }
    };
    wait_listed(16);
    converse(&mut cluster[0].client(), "FLUSHALL => OK");
    wait_listed(0);
}

#[test]
fn tools_get_the_answers_that_redis_7_4_gives() {
    let cluster = Cluster::start(1, &FLAGS);
    let mut client = cluster[0].client();
    converse(
        &mut client,
        "MODULE LIST => []
         LATENCY LATEST => []
         MODULE LOAD x => -ERR
         LATENCY LATEST x => -ERR
         ACL SETUSER old +hgetex => OK",
    );
    for name in ["HGETEX", "HSETEX", "HGETDEL"] {
        assert!(client.ask(&[name, "k"]).unwrap().error().starts_with("ERR wrong number of arguments"));
    }

    let field = |client: &mut Client, name: &str| -> u64 {
        let info = text(client, &["INFO"]);
        info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.parse().ok()).unwrap()
    };
    let meminfo = std::fs::read_to_string("/proc/meminfo").unwrap();
    let machine_kib: u64 = meminfo.split_whitespace().nth(1).unwrap().parse().unwrap();
    assert_eq!(field(&mut client, "total_system_memory"), machine_kib << 10);
    let now: u64 = client.ask(&["TIME"]).unwrap().items()[0].text().unwrap().parse().unwrap();
    assert!((now - 3_600..=now).contains(&field(&mut client, "rdb_last_save_time")));
    let before = field(&mut client, "rdb_changes_since_last_save");
    converse(&mut client, "SET a 1 => OK\nINCR a => 2\nGET a => 2");
    until_true(PATIENCE, "both writes count", || {
        field(&mut client, "rdb_changes_since_last_save") == before + 2
    });
}
