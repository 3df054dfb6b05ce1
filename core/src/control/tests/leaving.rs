//! Members leave: drained ones hand over and are told so, the place of dead ones is taken, and nobody who has left comes
//! back with what it held.

use super::world::{Stop, World};
use crate::base::{Micros, Random};
use crate::control::{Leave, Notice};
use alloc::{format, string::String, vec::Vec};

pub(super) const REMOVE: Leave = Leave::Remove { accept_loss: true };

/// Asks for all of it, again and again, until the others are a quiet cluster without them. Ends the processes of those that
/// have left.
pub(super) fn leave(world: &mut World, leavers: &[usize], how: Leave) -> u64 {
    let begin = world.now;
    let asked = (0..).find(|node| !leavers.contains(node) && world.is_running(*node)).unwrap();
    for _ in 0..100 {
        let names: Vec<String> = leavers.iter().map(|leaver| format!("n{leaver}")).collect();
        let members = &world.view(asked).unwrap().topology.members;
        if world.unsettled().is_none() && !members.iter().any(|member| names.contains(&member.name)) {
            return world.now.since(begin).as_millis();
        }
        leavers.iter().for_each(|leaver| world.depart(asked, *leaver, how));
        world.run(200);
        for leaver in leavers {
            if world.notices.iter().any(|(_, node, notice)| node == leaver && *notice == Notice::Left) {
                world.stop(*leaver, Stop::Kill);
            }
        }
    }
    panic!("{leavers:?} do not leave: {:?}\n{}", world.unsettled(), world.picture());
}

/// Starts one that has left, and expects that it hears so.
fn expect_dismissed(world: &mut World, node: usize, name: &str) {
    let epoch = world.epoch;
    world.notices.clear();
    world.start_named(node, name);
    world.run(4_000);
    let reason = world.refusal(node).unwrap_or_else(|| panic!("{}", world.picture()));
    assert!(reason.contains(name) && reason.contains("left"), "{reason}");
    assert_eq!(world.epoch, epoch, "nothing was decided");
    world.stop(node, Stop::Kill);
}

#[test]
fn a_drained_member_hands_over_and_is_told() {
    for seed in 0..10 {
        let mut world = World::formed(seed, 5);
        let leaver = (seed % 5) as usize;
        let took = leave(&mut world, &[leaver], Leave::Drain);
        assert!(took < 4_000, "{took} ms");
        world.expect_settled();
        let topology = &world.view((leaver + 1) % 5).unwrap().topology;
        assert_eq!((topology.members.len(), topology.former.len()), (4, 1));
        // Its folder says so by itself.
        let cluster: Vec<usize> = (0..5).filter(|node| *node != leaver).collect();
        cluster.iter().for_each(|node| world.cut(*node, leaver));
        expect_dismissed(&mut world, leaver, &format!("n{leaver}"));
    }
}

#[test]
fn members_leave_until_one_is_left() {
    let mut world = World::formed(1, 4);
    leave(&mut world, &[0, 1], Leave::Drain);
    assert!(world.view(2).unwrap().topology.partitions.iter().all(|state| state.owners.len() == 2));
    leave(&mut world, &[2], Leave::Drain);
    let before = world.epoch;
    world.depart(3, 3, Leave::Drain);
    world.run(3_000);
    assert_eq!(world.epoch, before);
    world.expect_settled();
}

#[test]
fn the_place_of_a_dead_member_is_taken_and_it_never_comes_back() {
    for seed in 0..10 {
        let mut world = World::formed(seed, 5);
        let dead = (seed % 5) as usize;
        world.stop(dead, Stop::Kill);
        let took = leave(&mut world, &[dead], REMOVE);
        assert!(took < 6_000, "{took} ms");
        let moved = world.copy(dead);
        let name = format!("n{dead}");
        expect_dismissed(&mut world, dead, &name);
        expect_dismissed(&mut world, moved, &name);
        world.expect_settled();
    }
}

/// It is told so before the others are done without it: what it asked for in the meantime is over.
#[test]
fn one_that_is_being_removed_and_started_elsewhere_does_not_come_in_as_somebody_new() {
    for seed in 0..20 {
        let mut world = World::formed(seed, 5);
        world.transfer = Micros::from_millis(100 * seed);
        world.stop(4, Stop::Kill);
        while !world.view(0).unwrap().topology.members.iter().any(|member| member.leaving) {
            world.depart(0, 4, REMOVE);
            world.run(100);
        }
        let moved = world.copy(4);
        world.start_named(moved, "n4");
        world.run(500);
        world.stop(moved, Stop::Kill);
        leave(&mut world, &[4], REMOVE);
        world.run(4_000);
        world.expect_settled();
        assert_eq!(world.view(0).unwrap().topology.members.len(), 4);
    }
}

#[test]
fn a_member_that_answers_is_not_removed() {
    let mut world = World::formed(1, 3);
    let before = world.epoch;
    for _ in 0..10 {
        world.depart(0, 2, REMOVE);
        world.run(300);
    }
    assert_eq!(world.epoch, before);
}

#[test]
fn two_removed_members_that_return_together_are_both_told() {
    for is_moved in [false, true] {
        let mut world = World::formed(2, 5);
        [3, 4].iter().for_each(|node| world.stop(*node, Stop::Kill));
        leave(&mut world, &[3, 4], REMOVE);
        let back = if is_moved { [world.copy(3), world.copy(4)] } else { [3, 4] };
        world.notices.clear();
        for (node, name) in back.into_iter().zip(["n3", "n4"]) {
            world.join_by(node, None);
            world.start_named(node, name);
        }
        world.run(6_000);
        for node in back {
            assert!(world.refusal(node).is_some(), "{is_moved}: {}", world.picture());
            world.stop(node, Stop::Kill);
        }
        world.expect_settled();
    }
}

#[test]
fn a_member_can_be_removed_while_the_third_of_three_leaves() {
    let mut world = World::formed(5, 3);
    world.transfer = Micros::from_millis(2_000);
    while !world.view(1).unwrap().topology.members.iter().any(|member| member.leaving) {
        world.depart(1, 2, Leave::Drain);
        world.run(100);
    }
    world.stop(0, Stop::Kill);
    for _ in 0..100 {
        world.depart(1, 0, REMOVE);
        world.run(200);
        if world.notices.iter().any(|(_, node, notice)| *node == 2 && *notice == Notice::Left) {
            world.stop(2, Stop::Kill);
        }
    }
    world.expect_settled();
    assert_eq!(world.view(1).unwrap().topology.members.len(), 1);
}

#[test]
fn a_joiner_that_dies_on_its_way_in_can_be_removed() {
    for seed in 0..5 {
        let mut world = World::formed(seed, 3);
        world.transfer = Micros::from_millis(1_000);
        let joiner = world.add(0);
        world.start(joiner);
        world.run(600);
        world.stop(joiner, Stop::Kill);
        leave(&mut world, &[joiner], REMOVE);
        world.expect_settled();
        assert_eq!(world.view(0).unwrap().topology.members.len(), 3);
    }
}

#[test]
fn a_disk_that_was_replaced_before_its_member_left_does_not_come_in_again() {
    let mut world = World::formed(3, 4);
    let old_disk = world.copy(3);
    world.stop(3, Stop::Wipe);
    world.start(3);
    world.run_while(6_000, |world| world.unsettled().is_some());
    leave(&mut world, &[3], Leave::Drain);
    expect_dismissed(&mut world, old_disk, "n3");
    // The old disk speaks of an older epoch, under the number that its member had.
    world.violations.clear();
    world.expect_settled();
}

#[test]
fn a_name_is_free_again_once_its_member_has_left() {
    let mut world = World::formed(4, 4);
    leave(&mut world, &[3], Leave::Drain);
    let newcomer = world.add(0);
    world.start_named(newcomer, "n3");
    world.run_while(6_000, |world| world.unsettled().is_some());
    world.expect_settled();
    assert_eq!(world.member(newcomer).0, 4);
}

/// Members leave while others crash and links break: one topology for each epoch, and rest once all has healed.
#[test]
fn members_leave_whatever_happens() {
    for seed in 0..200 {
        let mut random = Random::named(seed, "exodus");
        let mut world = World::formed(seed, 5);
        world.transfer = Micros::from_millis(random.between(1, 400));
        let leaver = random.below(5) as usize;
        let how = if random.chance(1, 2) { Leave::Drain } else { REMOVE };
        if how == REMOVE {
            world.stop(leaver, Stop::Power);
        }
        for _ in 0..random.between(3, 15) {
            let node = random.below(5) as usize;
            match random.below(6) {
                0 if node != leaver => world.stop(node, Stop::Power),
                1 if node != leaver => world.start(node),
                2 => world.cut(node, random.below(5) as usize),
                3 => world.cuts.clear(),
                _ => {}
            }
            if world.is_running(node) && node != leaver {
                world.depart(node, leaver, how);
            }
            world.run(random.between(1, 500));
            if world.notices.iter().any(|(_, node, notice)| *node == leaver && *notice == Notice::Left) {
                world.stop(leaver, Stop::Kill);
            }
        }
        world.cuts.clear();
        (0..5).filter(|node| *node != leaver).for_each(|node| world.start(node));
        world.run(3_000);
        leave(&mut world, &[leaver], how);
        assert!(world.violations.is_empty(), "seed {seed}: {}", world.violations[0]);
    }
}
