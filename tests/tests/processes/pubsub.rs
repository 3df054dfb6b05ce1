//! Pub/sub: a subscriber gets every message in order, from any node, or it is disconnected.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, next, send};
use kvorum_tests::disks::lose_disk;
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::assert_matches;

fn subscriber(node: &Node, command: &str) -> Client {
    let mut client = node.client();
    send(&mut client, command);
    assert!(next(&mut client).ends_with(" 1]"));
    client
}

/// Publishes messages of that size to `news`, each beginning with its number.
fn publish(client: &mut Client, numbers: std::ops::Range<u32>, bytes: usize) {
    let mut payload = vec![0; bytes];
    for number in numbers.clone() {
        payload[..4].copy_from_slice(&number.to_le_bytes());
        client.push(&[b"PUBLISH", b"news", &payload]);
        client.flush().unwrap();
    }
    numbers.for_each(|_| assert!(client.receive().unwrap().integer().is_some()));
}

/// Reads such messages, which must have no gap, until there are `count` or the server closes the connection. Returns how many there were.
fn receive(subscriber: &mut Client, count: u32) -> u32 {
    let mut is_next = |number: &u32| match subscriber.receive() {
        Ok(message) => {
            assert_matches!(&message.items()[2], Reply::Bulk(payload) if payload.starts_with(&number.to_le_bytes()),
                "{number} is missing"
            );
            true
        }
        Err(error) => {
            assert_ne!(
                error.kind(),
                std::io::ErrorKind::WouldBlock,
                "neither message {number} nor the end has come"
            );
            false
        }
    };
    (0..count).take_while(|number| is_next(number)).count() as u32
}

#[test]
fn messages_reach_channels_and_patterns_on_every_node() {
    let cluster = Cluster::start(3, &[]);
    let mut plain = subscriber(&cluster[0], "SUBSCRIBE news");
    let mut pattern = subscriber(&cluster[1], "PSUBSCRIBE n*");
    let mut sharded = subscriber(&cluster[2], "SSUBSCRIBE news");
    let mut publisher = client(&cluster[0], "1");
    converse(&mut publisher, "PUBLISH news one => 2\nSPUBLISH news two => 1\nPUBLISH other three => 0");
    assert_eq!(next(&mut pattern), "[pmessage n* news one]");
    assert_eq!(next(&mut sharded), "[smessage news two]");
    send(&mut plain, "PING\nGET a\nSUBSCRIBE more");
    assert_eq!(
        [(); 4].map(|()| next(&mut plain)),
        ["[message news one]", "[pong ]", "-ERR", "[subscribe more 2]"]
    );
    let _second = subscriber(&cluster[2], "SUBSCRIBE news");
    converse(
        &mut cluster[1].client(),
        "PUBSUB NUMSUB news more none => [news 2 more 1 none 0]
         PUBSUB CHANNELS => [more news]
         PUBSUB CHANNELS m* => [more]
         PUBSUB NUMPAT => 1
         PUBSUB SHARDCHANNELS => [news]
         PUBSUB SHARDNUMSUB news => [news 1]
         CLIENT KILL TYPE pubsub => 1",
    );
    assert!(pattern.is_closed());
    send(&mut plain, "UNSUBSCRIBE\nUNSUBSCRIBE\nGET a");
    assert_eq!(
        [(); 4].map(|()| next(&mut plain)),
        ["[unsubscribe more 1]", "[unsubscribe news 0]", "[unsubscribe nil 0]", "nil"]
    );
    converse(&mut sharded, "RESET => RESET\nPUBSUB SHARDCHANNELS => []");

    // In RESP3 a subscriber can do anything, and gets messages while it is blocked.
    plain.ask(&["HELLO", "3"]).unwrap();
    converse(&mut plain, "SELECT 1 => OK\nSUBSCRIBE news => [subscribe news 1]\nGET a => nil");
    send(&mut plain, "CLIENT REPLY OFF\nSUBSCRIBE more\nBLPOP jobs 0");
    assert_eq!(next(&mut plain), "[subscribe more 2]");
    converse(&mut publisher, "PUBLISH news four => 2");
    assert_eq!(next(&mut plain), "[message news four]");
}

#[test]
fn a_transaction_or_script_publishes_once_and_only_when_it_is_done() {
    let cluster = Cluster::start(4, &["--allow-split", "1"]);
    let mut listener = subscriber(&cluster[0], "SUBSCRIBE news");
    for node in &cluster.nodes {
        let (mut publisher, mut other) = (client(node, "1"), client(&cluster[0], "1"));
        converse(&mut publisher, "WATCH a => OK");
        converse(&mut other, "SET a 0 => OK");
        converse(&mut publisher, "MULTI => OK\nPUBLISH news aborted => QUEUED\nEXEC => nil");
        converse(
            &mut publisher,
            "EVAL redis.call('publish','news','stopped')~redis.call('get','b') 1 a => -ERR",
        );
        converse(&mut publisher, "EVAL_RO redis.call('publish','news','read') 1 a => -ERR");
        // Its answer is so large that it runs twice.
        let large = "redis.call('publish', 'news', 'script') return string.rep('x', 200000)";
        assert_eq!(publisher.ask(&["EVAL", large, "1", "a"]).unwrap().text().unwrap().len(), 200_000);
        send(
            &mut publisher,
            "MULTI\nINCR a\nPUBLISH news slot\nEXEC\nMULTI\nINCR a\nINCR b\nPUBLISH news slots\nEXEC",
        );
        (0..9).for_each(|_| assert!(!next(&mut publisher).contains('-')));
        converse(&mut publisher, "EVAL redis.call('publish','news','keyless')~return~1 0 => 1");
        for text in ["script", "slot", "slots", "keyless"] {
            assert_eq!(next(&mut listener), format!("[message news {text}]"));
        }
    }
    converse(&mut listener, "PING => [pong ]");
}

#[test]
fn a_transaction_changes_subscriptions_only_if_it_runs() {
    let cluster = Cluster::start(1, &[]);
    let (mut own, mut other) = (client(&cluster[0], "1"), client(&cluster[0], "1"));
    send(&mut own, "MULTI\nSUBSCRIBE news\nINCR a\nPUBLISH news one\nEXEC\nGET a");
    assert_eq!(
        [(); 7].map(|()| next(&mut own))[4..],
        ["[[subscribe news 1] 1 1]", "[message news one]", "-ERR"]
    );
    converse(&mut own, "UNSUBSCRIBE => [unsubscribe news 0]");
    own.ask(&["HELLO", "3"]).unwrap();
    let change = "MULTI => OK\nUNSUBSCRIBE => QUEUED\nPSUBSCRIBE m* => QUEUED";
    converse(
        &mut own,
        &format!("SUBSCRIBE news => [subscribe news 1]\n{change}\nDISCARD => OK\nWATCH a => OK\nINCR a => 2"),
    );
    converse(&mut own, &format!("{change}\nEXEC => nil"));
    converse(&mut other, "PUBLISH more two => 0\nPUBLISH news three => 1");
    assert_eq!(next(&mut own), "[message news three]");
    converse(&mut own, &format!("{change}\nEXEC => [[unsubscribe news 0] [psubscribe m* 1]]"));
    converse(&mut other, "PUBLISH more four => 1\nPUBLISH news five => 0");
}

#[test]
fn rules_about_channels_count() {
    let cluster = Cluster::start(1, &[]);
    let (mut admin, mut app) = (cluster[0].client(), cluster[0].client());
    converse(&mut admin, "ACL SETUSER app on nopass allkeys +@all => OK");
    converse(&mut app, "AUTH app any => OK\nPUBLISH news 1 => -NOPERM");
    converse(
        &mut admin,
        "ACL SETUSER app &news:* => OK\nACL SETUSER default -flushall => OK\nPUBLISH any 1 => 0",
    );
    assert_eq!(
        admin.ask(&["ACL", "GETUSER", "app"]).unwrap().field("channels"),
        Some(&Reply::bulk("&news:*"))
    );
    converse(
        &mut app,
        "PUBLISH news:1 a => 0
         SPUBLISH other a => -NOPERM
         EVAL return~redis.pcall('publish','other','a') 0 => -NOPERM
         SUBSCRIBE news:1 other => -NOPERM
         PSUBSCRIBE news:1* => -NOPERM
         PSUBSCRIBE news:* => [psubscribe news:* 1]",
    );
    converse(&mut admin, "ACL SETUSER app resetchannels => OK");
    assert!(app.is_closed());
}

/// The link needs 16 seconds for these messages on a machine of any speed. Probes must not wait behind them.
#[test]
fn a_publisher_that_is_faster_than_a_link_disconnects_no_subscriber() {
    const COUNT: u32 = 200;
    in_own_network("pubsub::a_publisher_that_is_faster_than_a_link_disconnects_no_subscriber", |network| {
        let far = FarHost::new(network);
        let cluster = Cluster::between(&[NEAR, FAR], &far);
        if !far.narrow("2mbit") {
            return kvorum_tests::say("SKIPPED: a link cannot be narrowed here, so a flood was not tried");
        }
        let (mut publisher, mut reader) = (cluster[0].client(), subscriber(&cluster[1], "SUBSCRIBE news"));
        publish(&mut publisher, 0..1, 20_000);
        assert_eq!(receive(&mut reader, 1), 1, "the narrow link carries a single message");

        publish(&mut publisher, 0..COUNT, 20_000);
        assert_eq!(receive(&mut reader, COUNT), COUNT, "the flood has disconnected the subscriber");
    });
}

#[test]
fn a_subscriber_that_does_not_read_is_cut_off_and_holds_up_nobody() {
    let cluster = Cluster::start(2, &["--memory", "64M"]);
    let [mut slow, mut fast] = [(); 2].map(|()| subscriber(&cluster[1], "SUBSCRIBE news"));
    let mut publisher = cluster[0].client();
    // More in a row than a link holds, so the publisher has to wait for it.
    for round in 0..8 {
        std::thread::scope(|scope| {
            scope.spawn(|| publish(&mut publisher, 0..200, 100 << 10));
            assert_eq!(receive(&mut fast, 200), 200, "round {round}");
        });
    }
    until_true(PATIENCE, "it is cut off", || cluster[1].metric("kvorum_clients_cut_off_total") == 1.0);
    receive(&mut slow, 200);
    assert!(cluster[1].peak_mib() < 160, "{} MiB", cluster[1].peak_mib());
}

#[test]
fn a_subscriber_whose_node_has_missed_messages_is_disconnected() {
    let mut cluster = Cluster::start(3, &[]);
    let mut paused = subscriber(&cluster[1], "SUBSCRIBE news");
    let mut publisher = cluster[0].client();
    cluster[1].signal(Signal::STOP);
    // It misses what does not fit into the link.
    publish(&mut publisher, 0..400, 100 << 10);
    cluster[1].signal(Signal::CONT);
    assert!(receive(&mut paused, 400) < 400);
    cluster.wait_whole();

    // A node that dies with nothing to send costs no subscriber its connection.
    let mut staying = subscriber(&cluster[0], "SUBSCRIBE news");
    cluster[2].kill();
    until_true(PATIENCE, "it is seen down", || {
        cluster.status().is_ok_and(|status| status.state_of(&cluster[2].name) == "down")
    });
    publish(&mut cluster[1].client(), 0..1, 4);
    assert_eq!(receive(&mut staying, 1), 1);
}

#[test]
fn a_cut_disconnects_the_subscribers_on_both_sides() {
    in_own_network("pubsub::a_cut_disconnects_the_subscribers_on_both_sides", |network| {
        let far = FarHost::new(network);
        let cluster = Cluster::between(&[NEAR, NEAR, FAR], &far);
        let [mut near, mut cut_off] = [0, 2].map(|at| subscriber(&cluster[at], "SUBSCRIBE news"));
        if !far.cut() {
            return kvorum_tests::say("SKIPPED: packets cannot be lost here, so a cut was not tried");
        }
        // The majority does not wait for the other side to come back.
        assert_eq!(receive(&mut near, 1), 0);
        publish(&mut cluster[0].client(), 0..400, 100 << 10);
        far.mend();
        assert!(receive(&mut cut_off, 400) < 400);
    });
}

fn change_members(asked: &Node, words: &[&str]) {
    let output = kvorum(&[&["node"], words, &["--yes", "--admin", &asked.url()]].concat());
    assert!(output.status.success(), "{}", complaint(&output));
}

/// Publishes one message after the other, until one is not acknowledged. Returns how many were.
fn publish_until_refused(mut publisher: Client) -> u32 {
    let mut is_acknowledged = |number: &u32| {
        std::thread::sleep(std::time::Duration::from_millis(1));
        publisher.push(&[b"PUBLISH", b"news", &number.to_le_bytes()]);
        publisher.flush().is_ok() && publisher.receive().is_ok_and(|reply| reply.integer().is_some())
    };
    (0..).take_while(|number| is_acknowledged(number)).count() as u32
}

#[test]
fn what_a_node_acknowledges_while_it_is_drained_is_not_lost_in_silence() {
    let cluster = Cluster::start(4, &["--partitions", "64"]);
    let subscribers = [0, 1, 2].map(|at| subscriber(&cluster[at], "SUBSCRIBE news"));
    let publisher = cluster[3].client();
    let publishing = std::thread::spawn(|| publish_until_refused(publisher));
    change_members(&cluster[0], &["drain", "n4"]);
    let count = publishing.join().unwrap();
    for mut subscriber in subscribers {
        receive(&mut subscriber, count);
    }
}

#[test]
fn a_node_that_joins_costs_no_subscriber_its_connection() {
    let mut cluster = Cluster::start(1, &["--partitions", "64"]);
    let mut staying = subscriber(&cluster[0], "SUBSCRIBE news");
    cluster.add(&[]);
    cluster.spawn(1);
    cluster.wait_whole();
    publish(&mut cluster[1].client(), 0..1, 4);
    assert_eq!(receive(&mut staying, 1), 1);
}

/// A client subscribes at n1 while n4 is down. Then n4 starts behind a cut, acknowledges messages, and meets its `fate`.
fn lose_messages_behind_a_cut(test: &str, fate: fn(&mut Cluster, &FarHost)) {
    in_own_network(test, |network| {
        let far = FarHost::new(network);
        let mut cluster = Cluster::between(&[NEAR, NEAR, NEAR, FAR], &far);
        cluster[3].kill();
        if !far.cut() {
            return kvorum_tests::say("SKIPPED: packets cannot be lost here, so a cut was not tried");
        }
        until_true(PATIENCE, "it is seen down", || {
            cluster.status().is_ok_and(|status| status.state_of("n4") == "down")
        });
        let mut missing = subscriber(&cluster[0], "SUBSCRIBE news");
        cluster.spawn(3);
        until_true(PATIENCE, "it acknowledges a message", || {
            let answer = Client::connect(cluster[3].listen, PATIENCE)
                .and_then(|mut it| it.ask(&["PUBLISH", "news", "lost"]));
            answer.is_ok_and(|reply| reply.integer().is_some())
        });
        fate(&mut cluster, &far);
        assert_eq!(receive(&mut missing, 1), 0);
    });
}

#[test]
fn a_publisher_that_is_restarted_behind_a_cut_disconnects_subscribers() {
    let test = "pubsub::a_publisher_that_is_restarted_behind_a_cut_disconnects_subscribers";
    lose_messages_behind_a_cut(test, |cluster, far| {
        cluster[3].terminate();
        far.mend();
        cluster.spawn(3);
    });
}

#[test]
fn a_publisher_that_is_killed_behind_a_cut_disconnects_subscribers() {
    let test = "pubsub::a_publisher_that_is_killed_behind_a_cut_disconnects_subscribers";
    lose_messages_behind_a_cut(test, |cluster, far| {
        cluster[3].kill();
        far.mend();
        cluster.spawn(3);
    });
}

#[test]
fn a_publisher_that_loses_its_disk_behind_a_cut_disconnects_subscribers() {
    let test = "pubsub::a_publisher_that_loses_its_disk_behind_a_cut_disconnects_subscribers";
    lose_messages_behind_a_cut(test, |cluster, far| {
        lose_disk(&mut cluster[3]);
        far.mend();
        cluster.spawn(3);
        cluster.wait_whole();
    });
}

#[test]
fn a_publisher_that_is_removed_behind_a_cut_disconnects_subscribers() {
    let test = "pubsub::a_publisher_that_is_removed_behind_a_cut_disconnects_subscribers";
    lose_messages_behind_a_cut(test, |cluster, _| change_members(&cluster[0], &["remove", "n4"]));
}

#[test]
fn a_publisher_that_is_replaced_behind_a_cut_disconnects_subscribers() {
    let test = "pubsub::a_publisher_that_is_replaced_behind_a_cut_disconnects_subscribers";
    lose_messages_behind_a_cut(test, |cluster, _| {
        cluster.add(&["--insecure-without-auth"]).peer.set_ip(NEAR.peers.into());
        cluster.spawn(4);
        change_members(&cluster[0], &["replace", "n4", "n5"]);
    });
}

#[test]
fn subscriptions_take_no_more_memory_than_their_limit() {
    let cluster = Cluster::start(1, &["--memory", "128M"]);
    let (mut client, before_mib) = (cluster[0].client(), cluster[0].peak_mib());
    let mut is_accepted = |batch: &u32| {
        let names: Vec<String> = (0..500).map(|number| format!("channel:{batch}:{number}")).collect();
        send(&mut client, &format!("SUBSCRIBE {}", names.join(" ")));
        next(&mut client) != "-ERR" && (1..500).all(|_| client.receive().is_ok())
    };
    let count = 500 * (0..).take_while(|batch| is_accepted(batch)).count();
    let taken_mib = cluster[0].peak_mib() - before_mib;
    assert!(count > 100_000 && taken_mib <= 64, "{count} subscriptions take {taken_mib} MiB");
}
