//! Commands that walk over all keys of a node on which most keys are dead. They must let other clients through, and
//! they must end.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::resp::Reply;
use kvorum_tests::say;
use std::collections::BTreeSet;

const DEAD_COUNT: usize = 100_000;

/// A node with so many keys that have ended, and three that live.
fn graveyard() -> Cluster {
    let cluster = Cluster::start(1, &["--durability", "memory"]);
    let mut client = cluster[0].client();
    // The worst case: where a key was meant to live long, a walk cannot skip the dead ones.
    let long = (0..20).map(|batch| (batch, &b"3600000"[..]));
    for (batch, ms) in long.chain((0..DEAD_COUNT / 1_000).map(|batch| (batch, &b"1"[..]))) {
        for index in 0..1_000 {
            client.push(&[b"SET", format!("dead:{batch}:{index}").as_bytes(), b"x", b"PX", ms]);
        }
        client.flush().unwrap();
        (0..1_000).for_each(|_| assert_eq!(client.receive().unwrap(), Reply::ok()));
    }
    for key in ["live:1", "live:2", "live:3"] {
        assert_eq!(client.ask(&["SET", key, "v"]).unwrap(), Reply::ok());
    }
    cluster
}

/// Every turn of a data thread serves the clients that have sent something, so a walk lets others in by taking many
/// turns. The test counts those: how many of them another client would use depends on when the system runs it.
#[test]
fn a_walk_over_dead_keys_lets_others_in() {
    let cluster = graveyard();
    let mut client = cluster[0].client();
    // A turn asks for four pages. `KEYS` and `FLUSHALL` need one for each of 1,024 partitions. `RANDOMKEY` begins at a
    // random place, and may stop after 8,192 keys, which are some 80 partitions. Its longest walk counts.
    for (command, walks) in [(&["KEYS", "live:*"][..], 1), (&["RANDOMKEY"], 20), (&["FLUSHALL"], 1)] {
        let walk = |_| {
            let before = cluster[0].metric("kvorum_turns_total");
            let reply = client.ask(command).unwrap();
            ((cluster[0].metric("kvorum_turns_total") - before) as u64, reply)
        };
        let (turns, reply) = (0..walks).map(walk).max_by_key(|(turns, _)| *turns).unwrap();
        say(format!("{command:?} over {DEAD_COUNT} dead keys took {turns} turns"));
        assert!(turns >= if walks == 1 { 250 } else { 20 }, "{command:?}: {turns}");
        match command[0] {
            "KEYS" => assert_eq!(reply.items().len(), 3),
            "RANDOMKEY" => assert!(reply.text().unwrap().starts_with("live:")),
            _ => assert_eq!(reply, Reply::ok()),
        }
    }
}

/// The scan must be over before the node removes the dead keys, which it begins after 12 seconds.
#[test]
fn one_call_of_scan_ends_soon_and_a_whole_scan_finds_all_on_a_quiet_machine() {
    let cluster = graveyard();
    let mut client = cluster[0].client();
    // Partitions without a living key are passed in one step: now most have one among their dead.
    client.set_keys(2_000, "v").unwrap();
    let (mut cursor, mut calls, mut found) = ("0".to_owned(), 0, BTreeSet::new());
    loop {
        let reply = client.ask(&["SCAN", &cursor, "COUNT", "1000"]).unwrap();
        calls += 1;
        cursor = reply.items()[0].text().unwrap();
        found.extend(reply.items()[1].items().iter().filter_map(Reply::text));
        if cursor == "0" {
            break;
        }
    }
    assert_eq!(found.len(), 3 + 2_000, "{found:?}");
    // Each looks at some thousands of keys at most.
    assert!((10..1_000).contains(&calls), "{calls} calls");
}

#[test]
fn any_key_may_be_the_random_one() {
    let cluster = Cluster::start(1, &[]);
    let mut client = cluster[0].client();
    for key in 0..10 {
        assert_eq!(client.ask(&["SET", &format!("k{key}"), "v"]).unwrap(), Reply::ok());
    }
    let drawn: Vec<_> = (0..1_000).map(|_| client.ask(&["RANDOMKEY"]).unwrap().text().unwrap()).collect();
    let seen: BTreeSet<_> = drawn.iter().collect();
    assert_eq!(seen.len(), 10, "{seen:?}");
    for key in seen {
        // 100 are expected, and 40 is six standard deviations fewer.
        let count = drawn.iter().filter(|other| *other == key).count();
        assert!(count >= 40, "{key} came {count} times");
    }
}
