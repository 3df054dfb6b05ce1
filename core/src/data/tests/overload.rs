//! A burst of requests reaches members that are slow. Messages that are sent again must not crowd out the work.

use super::world::{World, is_done};
use crate::base::{Micros, Order};
use crate::data::{Expiry, Op, Reply};
use crate::message::DataMessage;
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// Writes 500 keys at once and then reads them, at a rate at which messages queue up for longer than any first timeout.
fn assert_a_burst_is_answered(mut world: World) {
    (world.messages_per_ms, world.patience) = (8, Micros::from_secs(10));
    let put = |key: Bytes| Op::Put { value: key.clone(), key, context: None, expiry: Expiry::Never, w: None };
    let get = |key: Bytes| Op::Get { key, r: None };
    for op in [put, get] {
        let requests: Vec<u64> = (0..500).map(|key| world.ask(0, 0, op(format!("k{key}").into()))).collect();
        for request in requests {
            while world.reply(request).is_none() {
                world.run(10);
            }
            let reply = world.reply(request);
            assert!(matches!(reply, Some(Reply::Written(_) | Reply::Read(_))), "{reply:?}");
        }
    }
}

#[test]
fn slow_replicas_answer_a_burst() {
    assert_a_burst_is_answered(World::new(3, 3));
}

#[test]
fn slow_journals_answer_a_burst() {
    assert_a_burst_is_answered(World::strong(3, 3));
}

#[test]
fn slow_registers_answer_a_burst() {
    let mut world = World::strong(3, 3);
    world.set_journals(false);
    assert_a_burst_is_answered(world);
}

#[test]
fn few_imports_of_registers_are_under_way_and_stuck_ones_keep_no_others_waiting() {
    let mut world = World::strong(3, 3);
    world.set_journals(false);
    let keys: Vec<_> = (0..40).map(|key| format!("k{key}")).collect();
    keys.iter().for_each(|key| assert!(is_done(&world.put(0, 0, key))));
    let count = |mut partitions: Vec<_>| {
        partitions.order();
        partitions.dedup();
        partitions.len()
    };
    let filled = count(keys.iter().map(|key| world.place(key).0).collect());
    let begun = |world: &World| count(world.held_back.iter().map(|sent| sent.partition).collect());
    world.holds_back = |sent| matches!(sent.message, DataMessage::Journal(_));
    world.set_journals(true);
    world.run(1_500);
    assert_eq!(begun(&world), 8);
    world.run(10_000);
    assert!(filled > 16);
    assert_eq!(begun(&world), filled);
}
