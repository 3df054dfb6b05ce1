//! A shard stands still for longer than the request time, and its timers run before it has read its input.

use super::world::{PATIENCE, World};
use crate::base::Micros;
use crate::data::client::{MAY_BE_OLD, WAITED_MAX};
use crate::data::{Expiry, Op, Presence, Reply, Request, Since};
use crate::value::Call;
use bytes::Bytes;
use core::assert_matches;

const KEY: Bytes = Bytes::from_static(b"k");

fn put() -> Op {
    Op::Put { key: KEY, value: KEY, context: None, expiry: Expiry::Never, w: None }
}

fn reply_after_stall(world: &mut World, at: u16, op: Op) -> Reply {
    let request = world.ask_and_stall(at, op, 3 * PATIENCE.as_millis());
    world.run(100);
    world.reply(request).cloned().expect("the answers come a moment after the stall")
}

#[test]
fn a_request_for_an_available_key_counts_the_answers_that_come_right_after_a_stall() {
    for (member_count, n) in [(1, 1), (3, 3)] {
        let mut world = World::new(member_count, n);
        let written = reply_after_stall(&mut world, 0, put());
        assert_matches!(written, Reply::Written(_), "{written:?}");
        let read = reply_after_stall(&mut world, 0, Op::Get { key: KEY, r: None });
        assert_matches!(&read, Reply::Read(read) if read.cell.is_some(), "{read:?}");
    }
}

#[test]
fn a_write_of_an_available_key_gets_only_a_moment_after_a_stall() {
    let mut world = World::new(3, 3);
    world.holds_back = |_| true;
    let request = world.ask_and_stall(0, put(), 3 * PATIENCE.as_millis());
    world.run(250);
    assert_matches!(world.reply(request), Some(Reply::Refused(why)) if why.is_in_doubt());
}

#[test]
fn a_strong_write_is_answered_after_a_stall_of_any_node() {
    for (member_count, n) in [(1, 1), (4, 3)] {
        let mut world = World::strong(member_count, n);
        for at in 0..member_count {
            let reply = reply_after_stall(&mut world, at, Op::call(Call::of("rpush", &[b"list", b"job"])));
            let length = crate::value::Response::Integer(i64::from(at) + 1);
            assert_eq!(reply.response(), Some(&length), "{reply:?}");
        }
    }
}

#[test]
fn a_strong_write_that_has_waited_unread_is_done_only_if_its_client_awaits_it() {
    let (short, long) = (Micros::from_secs(2), WAITED_MAX + Micros::from_secs(1));
    for (presence, waited, is_done) in [
        (Presence::Connected, short, true),
        (Presence::Connected, long, false),
        (Presence::Unknown, short, false),
        (Presence::Gone, short, false),
    ] {
        let mut world = World::strong(3, 3);
        let since = Some(Since::pause(Micros::from_millis(world.wall_ms()) - waited));
        let request = world.ask_with(0, 0, put(), |request| Request { since, presence, ..request });
        world.run(100);
        match world.reply(request) {
            Some(Reply::Refused(why)) => assert!(!is_done && *why == MAY_BE_OLD, "{presence:?}: {why}"),
            reply => assert!(is_done && reply.is_some(), "{presence:?}: {reply:?}"),
        }
    }
}
