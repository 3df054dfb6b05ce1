//! Hints: what was kept for an owner that was away comes home.

use super::alone::{Alone, cell, cell_at, set, stamp_at, write};
use super::world::{World, is_done};
use crate::base::{MemberId, Micros, PartitionId};
use crate::message::{DataMessage, Reason, RefusedWhy, Write, WriteAnswer};
use crate::version::{Cell, Hlc, Stamp};
use alloc::vec::Vec;
use bytes::Bytes;

const HINT: Reason = Reason::Hint { target: MemberId(1) };
/// Long enough for hints to be looked after.
const A_TURN: Micros = Micros::from_millis(150);

#[test]
fn a_stand_in_hands_its_hint_over() {
    let mut world = World::new(5, 3);
    let (_, owners) = world.place("milk");
    world.set_up(owners[1], false);
    assert!(is_done(&world.put(owners[0], 0, "milk")));
    let hints = |world: &mut World| (0..5).map(|member| world.hints(member)).sum::<u64>();
    assert!(hints(&mut world) > 0, "somebody keeps it for the owner that is away");
    assert_eq!(world.held(owners[1], "milk"), None);
    world.set_up(owners[1], true);
    world.run(2_000);
    assert_eq!(world.held(owners[1], "milk"), Some(Bytes::from_static(b"milk")));
    assert_eq!(hints(&mut world), 0);
}

#[test]
fn a_hint_stays_until_its_owner_holds_it() {
    let mut node = Alone::new(5, &[]);
    node.hold(HINT, &node.key_of(PartitionId(1)), &cell(Some(b"v")));
    for (answer, left) in [(WriteAnswer::Refused(RefusedWhy::Storage), 1), (WriteAnswer::Held, 0)] {
        node.wait(A_TURN);
        node.answer(write(|_| Some(answer.clone())));
        assert_eq!(node.hints(), left, "after {answer:?}");
    }
}

#[test]
fn a_hint_that_changed_on_its_way_is_handed_over_again() {
    let mut node = Alone::new(5, &[]);
    let key = node.key_of(PartitionId(1));
    node.hold(HINT, &key, &cell_at(5, Some(b"old")));
    node.wait(A_TURN);
    let on_its_way = core::mem::take(&mut node.sent);
    node.hold(HINT, &key, &cell_at(9, Some(b"new")));
    node.sent = on_its_way;
    node.answer(write(|_| Some(WriteAnswer::Held)));
    assert_eq!(node.hints(), 1, "its owner has the old one only");
    node.wait(A_TURN);
    node.answer(write(|_| Some(WriteAnswer::Held)));
    assert_eq!(node.hints(), 0);
}

#[test]
fn a_stand_in_knows_what_it_has_handed_over() {
    let mut node = Alone::new(5, &[]);
    let key = node.key_of(PartitionId(1));
    node.hold(HINT, &key, &cell_at(9, Some(b"new")));
    node.wait(A_TURN);
    node.answer(write(|_| Some(WriteAnswer::Held)));
    assert_eq!(node.hints(), 0);
    let answer = node.hold(HINT, &key, &cell_at(5, Some(b"old")));
    assert_eq!(answer, Some(WriteAnswer::Outrun(stamp_at(9))), "another quorum met here");
}

#[test]
fn a_write_that_a_stand_in_coordinates_goes_above_what_it_keeps_for_any_owner() {
    let mut node = Alone::new(5, &[2, 3, 4]);
    let key = node.key_of(PartitionId(2));
    let soon = Hlc::from_millis(node.now.wall.as_millis() + 100).0;
    let for_another = Reason::Hint { target: MemberId(4) };
    assert_eq!(node.hold(for_another, &key, &cell_at(soon, Some(b"v"))), Some(WriteAnswer::Held));
    node.ask(set(key, b"later", None));
    let stamps = node.sent.iter().filter_map(|(_, _, message)| match message {
        DataMessage::Write(Write { cell, .. }) => Some(Cell::decode(cell).unwrap().stamp_max()),
        _ => None,
    });
    let stamps: Vec<Stamp> = stamps.collect();
    assert!(!stamps.is_empty() && stamps.iter().all(|stamp| *stamp > stamp_at(soon)), "{stamps:?}");
}

#[test]
fn where_nobody_can_stand_in_a_note_brings_the_write_home() {
    let mut world = World::new(3, 3);
    world.set_up(2, false);
    assert!(is_done(&world.put(0, 0, "milk")));
    assert_eq!(world.hints(0), 1);
    world.set_up(2, true);
    // Too soon for anti-entropy.
    world.run(500);
    assert_eq!(world.held(2, "milk"), Some(Bytes::from_static(b"milk")));
    assert_eq!(world.hints(0), 0);
}

#[test]
fn a_hint_for_a_member_that_lost_the_partition_goes_to_its_owners() {
    let mut world = World::new(5, 3);
    let (partition, owners) = world.place("milk");
    world.set_up(owners[1], false);
    assert!(is_done(&world.put(owners[0], 0, "milk")));
    let is_free = |world: &mut World, member| !owners.contains(&member) && world.hints(member) == 0;
    let newcomer = (0..5).find(|member| is_free(&mut world, *member)).unwrap();
    world.decide(partition, |state| state.owners[1] = MemberId(newcomer));
    world.set_up(owners[1], true);
    world.run(500);
    assert_eq!(world.held(newcomer, "milk"), Some(Bytes::from_static(b"milk")));
    assert_eq!(world.held(owners[1], "milk"), None);
}

#[test]
fn a_large_hint_is_not_sent_again_at_once_to_a_disk_that_has_no_space_for_it() {
    let mut node = Alone::new(4, &[]);
    let (key, value) = (node.key_of(PartitionId(1)), alloc::vec![7; 1 << 20].leak());
    assert_eq!(
        node.hold(Reason::Hint { target: MemberId(2) }, &key, &cell(Some(value))),
        Some(WriteAnswer::Held)
    );
    let mut sent = 0;
    for _ in 0..60 {
        node.wait(Micros::from_millis(100));
        sent += node.sent.iter().filter(|sent| matches!(sent.2, DataMessage::Write(_))).count();
        node.answer(write(|_| Some(WriteAnswer::Refused(RefusedWhy::DiskFull))));
    }
    assert_eq!(sent, 2, "in six seconds");
}
