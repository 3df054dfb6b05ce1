//! Clusters that begin at peer protocol 7, and whose nodes are restarted with protocol 8.

use super::leaving::{REMOVE, leave};
use super::world::{Rates, Stop, World};
use crate::base::{Micros, Reader};
use crate::control::durable_state::SLOT_TOPOLOGY;
use crate::control::{Control, Leave, Notice};
use crate::ring::Topology;
use alloc::vec::Vec;
use core::ops::Range;

fn released(seed: u64, count: usize) -> World {
    let mut world = World::new(seed);
    world.newest_protocol = 7;
    world.start_all(count);
    world.run(3_000);
    world.expect_settled();
    world
}

fn upgrade(world: &mut World, nodes: Range<usize>) {
    world.newest_protocol = 8;
    for index in nodes {
        world.stop(index, Stop::Kill);
        world.start(index);
        world.run(300);
    }
}

/// Starts a new node of protocol 7, which asks the first one to join.
fn join_released(world: &mut World) {
    world.newest_protocol = 7;
    world.start_all(1);
}

#[track_caller]
fn expect_protocol(world: &mut World, nodes: Range<usize>, protocol: u16) {
    world.run(7_000);
    let found: Vec<u16> = nodes.map(|index| world.view(index).unwrap().topology.protocol).collect();
    assert!(found.iter().all(|found| *found == protocol), "{found:?}\n{}", world.picture());
    assert!(world.violations.is_empty(), "{:?}", world.violations);
}

fn protocol_in(bytes: &[u8]) -> u16 {
    Topology::decode(&mut Reader::new(bytes)).unwrap().protocol
}

#[test]
fn the_gate_opens_after_the_last_node_in_a_decision_of_its_own() {
    for count in [1, 2, 3, 9] {
        let mut world = released(1, count);
        let (before, bytes) =
            (world.view(0).unwrap().clone(), world.kept(0)[usize::from(SLOT_TOPOLOGY)].clone());
        upgrade(&mut world, 1..count);
        expect_protocol(&mut world, 0..count, 7);
        for index in 1..count {
            assert_eq!(world.kept(index)[usize::from(SLOT_TOPOLOGY)], bytes);
            assert_eq!(world.control(index).snapshot().protocol_waits_for, [world.member(0)]);
        }
        upgrade(&mut world, 0..1);
        expect_protocol(&mut world, 0..count, 8);
        let after = world.view(0).unwrap();
        // A founder that has stayed alone first decides its list of voters.
        let decision_count = 1 + u64::from(before.topology.voters.is_empty());
        assert_eq!(after.topology.epoch.0, before.topology.epoch.0 + decision_count);
        assert_eq!(after.topology.partitions, before.topology.partitions);
        assert!(after.topology.allows_protocol_8() && !before.topology.allows_protocol_8());
        let restarted = world.revived(0, world.kept(0));
        assert!(restarted.view().unwrap().topology.allows_protocol_8());
        assert_eq!(restarted.snapshot().protocol_waits_for, []);
    }
}

#[test]
fn one_member_that_has_heard_all_others_is_enough() {
    let mut world = released(1, 9);
    for pair in [0, 2, 4, 6] {
        world.cut(pair, pair + 1);
        world.cut(pair + 1, pair);
    }
    upgrade(&mut world, 0..9);
    expect_protocol(&mut world, 0..9, 8);
}

#[test]
fn a_dead_member_holds_the_gate_until_it_is_removed() {
    let mut world = released(1, 4);
    world.stop(3, Stop::Kill);
    upgrade(&mut world, 0..3);
    expect_protocol(&mut world, 0..3, 7);
    leave(&mut world, &[3], REMOVE);
    expect_protocol(&mut world, 0..3, 8);
}

#[test]
fn a_member_that_dies_after_its_upgrade_learns_of_the_gate_when_it_is_back() {
    let mut world = released(1, 3);
    upgrade(&mut world, 1..3);
    world.stop(2, Stop::Kill);
    upgrade(&mut world, 0..1);
    expect_protocol(&mut world, 0..2, 8);
    world.start(2);
    expect_protocol(&mut world, 0..3, 8);
}

#[test]
fn the_last_older_member_learns_that_it_has_left_when_it_is_drained() {
    for seed in 0..4 {
        let mut world = released(seed, 4);
        upgrade(&mut world, 0..3);
        leave(&mut world, &[3], Leave::Drain);
        assert!(world.notices.iter().any(|(_, node, notice)| *node == 3 && *notice == Notice::Left));
        expect_protocol(&mut world, 0..3, 8);
    }
}

#[test]
fn an_older_node_that_joins_around_the_raise_either_holds_the_gate_or_stays_out() {
    let mut admitted_count = 0;
    for seed in 0..20 {
        let mut world = released(seed, 3);
        upgrade(&mut world, 0..2);
        world.rates = Rates { loss: 20, dup: 20, late: 20 };
        world.stop(2, Stop::Kill);
        world.start(2);
        world.run(seed * 15);
        join_released(&mut world);
        world.run(5_000);
        let is_admitted = world.view(0).unwrap().topology.members.len() == 4;
        expect_protocol(&mut world, 0..3, if is_admitted { 7 } else { 8 });
        admitted_count += u32::from(is_admitted);
    }
    assert!((1..20).contains(&admitted_count), "{admitted_count}");
}

#[test]
fn a_join_that_waits_for_a_move_is_dropped_by_the_raise() {
    let mut world = released(1, 3);
    upgrade(&mut world, 0..2);
    world.start_all(1);
    // A join waits only once the learners of the move have got their votes.
    world.run_while(5_000, |world| world.view(3).is_none_or(|view| !view.topology.is_learning));
    let usual = core::mem::replace(&mut world.transfer, Micros::from_secs(100_000_000));
    world.run(3_000);
    join_released(&mut world);
    world.run(1_000);
    assert_eq!(world.control(0).snapshot().joining, ["n4"]);
    upgrade(&mut world, 2..3);
    assert!(world.view(0).unwrap().topology.allows_protocol_8());
    // The restart lets the move end while the joiner's last answer would still count.
    world.transfer = usual;
    upgrade(&mut world, 3..4);
    expect_protocol(&mut world, 0..4, 8);
    let topology = &world.view(0).unwrap().topology;
    assert!(topology.is_owner(world.member(3)));
    assert_eq!(topology.members.len(), 4);
}

#[test]
fn a_majority_takes_a_cluster_of_format_1_only_to_protocol_7() {
    let mut world = released(1, 3);
    for index in 0..3 {
        world.stop(index, Stop::Kill);
        world.put_into_format_1(index);
    }
    upgrade(&mut world, 0..2);
    expect_protocol(&mut world, 0..2, 7);
    upgrade(&mut world, 2..3);
    expect_protocol(&mut world, 0..3, 8);
}

#[test]
fn a_majority_leaves_protocol_6_behind_and_a_dead_member_holds_only_the_next_raise() {
    let mut world = released(1, 3);
    for index in 0..3 {
        world.stop(index, Stop::Kill);
        world.put_into_protocol(index, 6);
    }
    upgrade(&mut world, 0..1);
    expect_protocol(&mut world, 0..1, 6);
    upgrade(&mut world, 1..2);
    expect_protocol(&mut world, 0..2, 7);
    upgrade(&mut world, 2..3);
    expect_protocol(&mut world, 0..3, 8);
}

#[test]
fn a_new_cluster_begins_at_8_and_recover_keeps_the_number() {
    for (world, protocol) in [(released(1, 1), 7), (World::formed(1, 1), 8)] {
        let topology = Topology::clone(&world.view(0).unwrap().topology);
        let founding = Control::founding(&world.kept(0), topology.members[0].store, 9, &[]).unwrap();
        assert_eq!(protocol_in(&founding.bytes), protocol);
    }
}

#[test]
fn a_recovered_cluster_takes_the_protocol_from_a_kept_member_if_its_founder_missed_the_raise() {
    let mut world = released(1, 3);
    upgrade(&mut world, 0..2);
    world.stop(0, Stop::Kill);
    upgrade(&mut world, 2..3);
    expect_protocol(&mut world, 1..3, 8);
    (1..3).for_each(|index| world.stop(index, Stop::Kill));
    world.recover(0, &["n1".into(), "n2".into()]);
    world.start(0);
    expect_protocol(&mut world, 0..1, 7);
    // The third member stays down, so the gate would not open.
    world.start(1);
    expect_protocol(&mut world, 0..2, 8);
}
