//! A burst of requests reaches members that are slow. Messages that are sent again must not crowd out the work.

use super::world::World;
use crate::base::Micros;
use crate::data::{Expiry, Op, Reply};
use alloc::{format, vec::Vec};
use bytes::Bytes;
use core::assert_matches;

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
            assert_matches!(reply, Some(Reply::Written(_) | Reply::Read(_)), "{reply:?}");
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
