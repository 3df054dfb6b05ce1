//! What a turn sends to one peer travels as one message, however many partitions it is about.

use super::world::World;
use crate::data::{Op, Reply};
use crate::value::Call;
use alloc::{format, vec::Vec};

/// Counts the messages that it takes to serve this command for 20 keys, which one member leads and is asked for
/// in one turn.
fn message_count(mut world: World, name: &str, rest: &[&[u8]]) -> usize {
    let keys = (0..).map(|number| format!("k{number}")).filter(|key| world.place(key).1[0] == 0);
    let keys: Vec<_> = keys.take(20).collect();
    keys.iter().for_each(|key| _ = world.put(0, 0, key));
    world.run(10);
    let before = world.sent_count;
    let op = |key: &str| match name {
        "get" => Op::Get { key: key.as_bytes().to_vec().into(), r: None },
        _ => Op::call(Call::of(name, &[&[key.as_bytes()], rest].concat())),
    };
    let requests: Vec<u64> = keys.iter().map(|key| world.ask_with(0, 0, op(key), |it| it)).collect();
    world.run(5);
    let is_served = |request: &u64| world.reply(*request).is_some_and(|it| !matches!(it, Reply::Refused(_)));
    assert!(requests.iter().all(is_served));
    world.sent_count - before
}

#[test]
fn strong_writes_share_their_accepts_votes_and_commits() {
    assert_eq!(message_count(World::strong(3, 3), "set", &[b"value"]), 6);
}

#[test]
fn reads_share_one_question_and_one_answer_for_each_peer() {
    for world in [World::strong(3, 3), World::new(3, 3)] {
        let count = message_count(world, "get", &[]);
        assert!((2..=4).contains(&count), "{count}");
    }
}
