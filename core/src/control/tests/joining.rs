//! Joins that cannot finish: the new nodes cannot be reached, die, or never get their data.

use super::leaving::leave;
use super::world::{Stop, World, address};
use crate::base::{BTreeSet, MemberId, Micros};
use crate::control::{Input, Leave, Notice};
use alloc::vec::Vec;

fn owners(world: &World) -> Vec<BTreeSet<MemberId>> {
    world
        .view(0)
        .unwrap()
        .topology
        .partitions
        .iter()
        .map(|state| state.owners.iter().copied().collect())
        .collect()
}

/// A cluster with newcomers that are admitted and own nothing, because no transfer ends.
fn stalled(members: usize, newcomers: usize) -> World {
    let mut world = World::formed(1, members);
    let usual = core::mem::replace(&mut world.transfer, Micros::from_secs(100_000_000));
    world.start_all(newcomers);
    world.run(2_000);
    assert_eq!(world.view(0).unwrap().topology.newcomers.len(), newcomers);
    world.transfer = usual;
    world
}

#[test]
fn a_node_is_admitted_only_once_it_answers_at_its_address() {
    let mut world = World::formed(1, 3);
    let epoch = world.epoch;
    (0..3).for_each(|member| world.cut(member, 3));
    world.start_all(1);
    world.run(8_000);
    assert_eq!(world.epoch, epoch);
    assert!(world.control(3).is_uncalled());
    assert_eq!(world.view(0).unwrap().unreached, [("n3".into(), address(3))]);
    assert_eq!(
        world.notices.iter().filter(|(.., notice)| matches!(notice, Notice::JoinerUnreached { .. })).count(),
        1
    );
    world.heal();
    world.run(3_000);
    world.expect_settled();
    assert!(world.view(0).unwrap().unreached.is_empty());
}

#[test]
fn an_empty_folder_that_cannot_be_reached_does_not_take_over_a_name() {
    let mut world = World::formed(1, 3);
    let (epoch, empty) = (world.epoch, world.add(0));
    world.stop(2, Stop::Kill);
    (0..3).for_each(|member| world.cut(member, empty));
    world.start_named(empty, "n2");
    world.run(8_000);
    assert_eq!(world.epoch, epoch);
}

#[test]
fn an_answer_from_before_a_long_wait_does_not_count() {
    let mut world = stalled(3, 1);
    world.stop(3, Stop::Kill);
    world.start_all(1);
    world.run(2_000);
    assert!(!world.control(4).is_uncalled());
    (0..3).for_each(|member| world.cut(member, 4));
    world.run(14_000);
    assert_eq!(world.view(0).unwrap().topology.members.len(), 3);
}

#[test]
fn dead_newcomers_are_removed_however_many_they_are_and_join_again_with_empty_folders() {
    for (members, newcomers) in [(1, 1), (1, 2), (2, 2), (3, 3), (5, 1)] {
        let mut world = stalled(members, newcomers);
        let (before, epoch) = (owners(&world), world.epoch);
        (members..members + newcomers).for_each(|node| world.stop(node, Stop::Kill));
        world.run(9_000);
        assert_eq!(world.epoch, epoch, "they may only be restarting");
        world.run(9_000);
        assert_eq!(world.members_everywhere(), members, "{}", world.picture());
        world.expect_settled();
        assert!(newcomers > 1 || owners(&world) == before, "nothing has moved");
        assert!(world.notices.iter().any(|(.., notice)| matches!(notice, Notice::JoinCalledOff(_))));
        world.start(members);
        world.run(3_000);
        let reason = world.refusal(members).unwrap();
        assert!(reason.contains("empty data folder") && reason.contains("called off"), "{reason}");
        world.stop(members, Stop::Wipe);
        world.start(members);
        world.run(3_000);
        world.expect_settled();
    }
}

#[test]
fn a_dead_newcomer_stays_while_it_may_have_the_last_copy_of_a_write() {
    // W is 1 in this world.
    let mut world = stalled(3, 1);
    world.stop(2, Stop::Kill);
    world.stop(3, Stop::Kill);
    world.run(20_000);
    assert_eq!(world.members_everywhere(), 4);
    world.start(2);
    world.run(3_000);
    assert_eq!(world.members_everywhere(), 3);
}

#[test]
fn a_member_can_be_drained_while_partitions_move_to_it() {
    let mut world = stalled(4, 1);
    let before = owners(&world);
    leave(&mut world, &[4], Leave::Drain);
    assert_eq!(owners(&world), before);
}

#[test]
fn learners_are_promoted_together_under_a_new_since() {
    let mut world = stalled(1, 2);
    let learning = world.view(0).unwrap().clone();
    assert!(learning.topology.is_learning);
    let say_caught_up = |world: &mut World, node| {
        world.feed(node, Input::CaughtUp { epoch: learning.topology.epoch, groups: u16::MAX })
    };
    say_caught_up(&mut world, 1);
    world.run(2_500);
    say_caught_up(&mut world, 2);
    world.run(1_000);
    assert_eq!(world.epoch, learning.topology.epoch, "the first one's word is too old");

    world.transfer = Micros::from_secs(100_000_000);
    say_caught_up(&mut world, 1);
    world.run(1_000);
    let joint = world.view(0).unwrap();
    assert!(!joint.topology.is_learning);
    for (before, after) in learning.topology.partitions.iter().zip(&joint.topology.partitions) {
        assert_eq!((&before.owners, &before.next), (&after.owners, &after.next));
        assert!(after.since > before.since);
    }
}

#[test]
fn a_further_node_is_admitted_while_others_learn() {
    let mut world = stalled(1, 1);
    world.transfer = Micros::from_secs(100_000_000);
    world.start_all(1);
    world.run(2_000);
    let view = world.view(0).unwrap();
    assert!(view.topology.is_learning && view.topology.newcomers.len() == 2);
}
