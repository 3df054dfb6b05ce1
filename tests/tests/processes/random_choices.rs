//! Random members of collections. Chance alone fails these tests less than once in a billion runs.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::ask;
use kvorum_tests::resp::{Client, Reply};
use std::collections::BTreeSet;

/// Sends a command with `count` members, each behind `word` unless that is empty.
fn fill(client: &mut Client, command: &str, word: &str, count: i64) {
    let members: Vec<String> = (0..count).map(|number| format!("{word} m{number}")).collect();
    let line = format!("{command} {}", members.join(" "));
    assert_eq!(client.ask(&line.split_whitespace().collect::<Vec<_>>()).unwrap(), Reply::Integer(count));
}

fn members(reply: &Reply) -> Vec<String> {
    reply.items().iter().map(|item| item.text().unwrap()).collect()
}

#[test]
fn reads_that_share_a_round_choose_independently() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let mut clients: Vec<Client> = (0..30).map(|_| cluster[0].client()).collect();
    for (write, word, read) in
        [("SADD s", "", "SRANDMEMBER s -12\r\n"), ("ZADD z", "0", "ZRANDMEMBER z -12\r\n")]
    {
        fill(&mut clients[0], write, word, 50);
        for depth in [1, 1, 1, 10] {
            clients.iter_mut().for_each(|client| client.send_raw(read.repeat(depth).as_bytes()).unwrap());
            let mut answers = BTreeSet::new();
            for client in &mut clients {
                answers.extend((0..depth).map(|_| client.receive_text()));
            }
            assert_eq!(answers.len(), clients.len() * depth, "different answers to {read}");
        }
    }
}

#[test]
fn samples_of_a_large_set_are_scattered_and_not_sorted() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let mut client = cluster[0].client();
    fill(&mut client, "SADD s", "", 20_000);
    let listed = members(&ask(&mut client, "SMEMBERS s"));
    for count in [33, 100, 9_999] {
        let sample = BTreeSet::from_iter(members(&ask(&mut client, &format!("SRANDMEMBER s {count}"))));
        assert_eq!(sample.len(), count);
        let part_count = listed.chunks(200).filter(|part| part.iter().any(|it| sample.contains(it))).count();
        assert!(part_count > 4, "{count} members are from {part_count} of 100 parts");
    }
    assert!(!members(&ask(&mut client, "SRANDMEMBER s 20")).is_sorted());

    // A program that scans and removes leaves only members whose hashes lie close together.
    assert_eq!(ask(&mut client, &format!("SREM s {}", listed[500..].join(" "))), Reply::Integer(19_500));
    assert_eq!(BTreeSet::from_iter(members(&ask(&mut client, "SPOP s 200"))).len(), 200);
    assert_eq!(ask(&mut client, "SCARD s"), Reply::Integer(300));
}
