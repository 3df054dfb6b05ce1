//! Batches of reads, and reads that wait for their own node.

use super::world::{PATIENCE, World};
use crate::base::Micros;
use crate::data::{Op, Refusal, Reply};
use crate::message::{DataMessage, JournalMessage as Message};
use crate::sim::audit_script;
use crate::value::{Call, Item, Response};
use alloc::vec::Vec;
use core::assert_matches;

pub(super) fn call(line: &str) -> Op {
    let (name, words) = line.split_once(' ').unwrap();
    Op::call(Call::of(name, &words.split(' ').map(str::as_bytes).collect::<Vec<_>>()))
}

/// Returns the reply, and how many milliseconds it took. A message takes one.
pub(super) fn ask(world: &mut World, at: u16, op: Op) -> (Reply, u64) {
    let request = world.ask(at, 0, op);
    for time_ms in 1..PATIENCE.as_millis() {
        world.run(1);
        if let Some(reply) = world.reply(request).cloned() {
            world.run(10);
            return (reply, time_ms);
        }
    }
    panic!("no reply");
}

fn step_count(world: &mut World) -> u64 {
    (0..4).map(|member| world.context(member).counters.steps).sum()
}

#[test]
fn fifty_reads_take_one_round_trip_and_no_step() {
    let mut world = World::strong(4, 3);
    let owners = world.place("k").1;
    let other = (0..4).find(|member| !owners.contains(member)).unwrap();
    ask(&mut world, owners[0], call("mset k 1 {k}x 2"));
    let values = Response::of(&[Item::Array(2), Item::Bulk(b"1"), Item::Bulk(b"2")]);
    let expected = Reply::Batch(alloc::vec![Reply::Ran([values].into()); 50]);
    let batch = || Op::batch((0..50).map(|_| call("mget k {k}x")), 1 << 20).unwrap();
    assert_eq!(ask(&mut world, owners[1], batch()), (expected.clone(), 2));
    assert_eq!(step_count(&mut world), 1);

    assert_eq!(ask(&mut world, other, batch()), (expected, 4), "one more trip leads to an owner");
    assert_eq!(step_count(&mut world), 1);
}

#[test]
fn a_read_only_script_takes_no_step_at_any_node() {
    let mut world = World::strong(4, 3);
    ask(&mut world, 0, call("set {b0}1 seen"));
    let before = step_count(&mut world);
    for at in 0..4 {
        let reply = ask(&mut world, at, audit_script(0)).0;
        let Some(Response::Script(answer)) = reply.response() else { panic!("{reply:?}") };
        assert!(answer.windows(4).any(|part| part == b"seen"), "through {at}");
    }
    assert_eq!(step_count(&mut world), before);
}

#[test]
fn a_batch_of_reads_ends_where_its_room_does() {
    for count in [1, 3] {
        let mut world = World::strong(count.into(), count);
        ask(&mut world, 0, call("setrange k 999 x"));
        let mut replies =
            |lines: [&str; 4], room| match ask(&mut world, 0, Op::batch(lines.map(call), room).unwrap()) {
                (Reply::Batch(replies), _) => replies,
                other => panic!("{other:?}"),
            };
        assert_eq!(replies(["get k"; 4], 1_500).len(), 2);
        let replies = replies(["strlen k", "get k", "strlen k", "strlen k"], 500);
        assert_matches!(
            replies[..],
            [Reply::Ran(_), Reply::Refused(Refusal::AnswerTooLarge(_))],
            "{replies:?}"
        );
    }
}

#[test]
fn a_read_that_has_waited_behind_others_is_answered_also_if_it_needs_a_step() {
    let mut world = World::strong(3, 3);
    ask(&mut world, 0, call(&alloc::format!("rpush list{}", " element".repeat(2_000))));
    ask(&mut world, 0, call("psetex {list}lease 100 mine"));
    // Each turn has time for one range.
    (world.turn_time, world.patience) = (Some(Micros::from_millis(50)), Micros::from_millis(50));
    (0..150).for_each(|_| _ = world.ask(0, 0, call("lrange list 0 9")));
    let steps_before = (0..3).map(|member| world.context(member).counters.steps).sum::<u64>();
    let last = Op::batch(["lrange list 0 9", "exists {list}lease"].map(call), 1 << 20).unwrap();
    let (reply, time_ms) = ask(&mut world, 0, last);
    assert!(time_ms > 100, "it has waited only {time_ms} ms");
    assert_matches!(&reply, Reply::Batch(all) if all[1].response() == Some(&Response::Integer(0)),
        "{reply:?}"
    );
    assert!((0..3).map(|member| world.context(member).counters.steps).sum::<u64>() > steps_before);
}

#[test]
fn large_reads_between_writes_share_a_step_and_only_they_fail_if_its_answer_is_lost() {
    let mut world = World::strong(4, 3);
    let at = world.place("k").1[1];
    ask(&mut world, at, call("setrange k 99999 x"));
    let batch =
        || Op::batch(["strlen k", "get k", "incr {k}n"].repeat(3).into_iter().map(call), 1 << 20).unwrap();
    let (Reply::Batch(replies), _) = ask(&mut world, at, batch()) else { panic!("it is refused") };
    assert_eq!((replies.iter().filter_map(Reply::response).count(), step_count(&mut world)), (9, 2));

    world.holds_back = |sent| match &sent.message {
        DataMessage::Journal(message) => {
            matches!(message.message, Message::Answer { .. } | Message::Chunk { .. })
        }
        _ => false,
    };
    let request = world.ask(at, 0, batch());
    world.run(10);
    let proposer = world.place("k").1[0];
    world.set_up(proposer, false);
    world.holds_back = |_| false;
    world.run(PATIENCE.as_millis());
    let Some(Reply::Batch(replies)) = world.reply(request) else { panic!("{:?}", world.reply(request)) };
    assert_eq!(replies.len(), 9);
    for (count, three) in (4..).zip(replies.chunks(3)) {
        assert_eq!(three[0].response(), Some(&Response::Integer(100_000)));
        assert_matches!(three[1], Reply::Refused(Refusal::TryAgain(_)));
        assert_eq!(three[2].response(), Some(&Response::Integer(count)));
    }
}

#[test]
fn a_request_waits_for_a_key_on_disk_once_however_often_it_names_it() {
    for line in ["get k", "incr k"] {
        let mut world = World::strong(1, 1);
        ask(&mut world, 0, call("set k 1"));
        world.context(0).store.compact();
        world.run(2_000);
        world.restart_on(0, world.snapshot(0));
        world.run(100);
        world.stalls_reads = true;
        world.ask(0, 0, Op::batch((0..500).map(|_| call(line)), 1 << 20).unwrap());
        world.run(5);
        assert_eq!(world.context(0).store.read_count(), 1, "{line}");
    }
}
