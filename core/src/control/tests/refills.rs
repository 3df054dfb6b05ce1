//! Members whose data is given up without an operator: after `--away-max`, or after damage. The tests play the shards.

use super::world::{Stop, World};
use crate::base::{MemberId, Micros, ShardIndex};
use crate::control::Input;
use crate::ring::{Member, RefillWait};
use alloc::vec;

fn formed(count: usize, away_max: Option<Micros>) -> World {
    let mut world = World::new(1);
    (world.w, world.away_max) = (2, away_max);
    world.start_all(count);
    world.run(3_000);
    world.expect_settled();
    world
}

/// Lets time pass, in which the shards of these nodes finish each comparison and each scrub.
fn run_with_shards(world: &mut World, nodes: &[usize], millis: u64) {
    for _ in 0..millis / 100 {
        world.run(100);
        for index in nodes.iter().copied() {
            let view = world.view(index).unwrap().clone();
            if let Some(number) = view.refill.scrub {
                world.feed(index, Input::Scrubbed { number, groups: u16::MAX });
            }
            if let Some(number) = view.comparison.map(|comparison| comparison.number) {
                (0..ShardIndex::COUNT_MAX)
                    .for_each(|group| world.feed(index, Input::Compared { number, group }));
            }
        }
    }
}

fn member(world: &World, id: MemberId) -> Member {
    world.view(0).unwrap().topology.member(id).unwrap().clone()
}

fn wait_of(world: &World, index: usize) -> Option<RefillWait> {
    world.view(index).unwrap().refill.wait
}

fn discard_count(world: &World) -> usize {
    world.notices.iter().filter(|(.., notice)| *notice == crate::control::Notice::DataDamaged).count()
}

#[test]
fn a_member_that_only_awaits_its_upgrade_is_never_marked_away() {
    let mut world = formed(4, Some(Micros::from_secs(5)));
    let (older, others) = (world.member(3), [0, 1, 2]);
    world.stop(3, Stop::Kill);
    others.iter().for_each(|index| world.feed(*index, Input::OlderMembers(vec![older])));
    run_with_shards(&mut world, &others, 30_000);
    assert!(!member(&world, older).away);

    // Its process ends. Only now does its time begin.
    others.iter().for_each(|index| world.feed(*index, Input::OlderMembers(vec![])));
    run_with_shards(&mut world, &others, 4_500);
    assert!(!member(&world, older).away);
    run_with_shards(&mut world, &others, 2_000);
    assert!(member(&world, older).away);
}

#[test]
fn a_damaged_node_is_refilled_after_all_others_have_read_their_data_and_only_once() {
    let mut world = formed(3, None);
    world.feed(0, Input::Damaged);
    run_with_shards(&mut world, &[1], 5_000);
    assert_eq!(
        (wait_of(&world, 0), discard_count(&world)),
        (Some(RefillWait::Scrubbing(world.member(2))), 0)
    );
    run_with_shards(&mut world, &[1, 2], 3_000);
    assert_eq!((world.view(0).unwrap().refill.is_damaged, discard_count(&world)), (false, 1));

    world.feed(0, Input::Damaged);
    run_with_shards(&mut world, &[1, 2], 5_000);
    assert_eq!((world.view(0).unwrap().refill.is_damaged, discard_count(&world)), (true, 1));
}

#[test]
fn an_old_answer_does_not_stand_in_for_a_member_that_has_fallen_silent() {
    let mut world = formed(3, None);
    world.feed(0, Input::Damaged);
    run_with_shards(&mut world, &[1], 2_000);
    // The third node still reaches the second, so that one is not down.
    world.cut(1, 0);
    world.run(3_000);
    run_with_shards(&mut world, &[2], 5_000);
    assert_eq!((wait_of(&world, 0), discard_count(&world)), (Some(RefillWait::Silent(world.member(1))), 0));
    world.heal();
    run_with_shards(&mut world, &[1, 2], 3_000);
    assert_eq!(discard_count(&world), 1);
}

#[test]
fn after_a_long_wait_for_one_member_the_others_have_to_read_their_data_again() {
    let mut world = formed(3, None);
    world.feed(0, Input::Damaged);
    run_with_shards(&mut world, &[1], 2_000);
    world.stop(2, Stop::Kill);
    world.run(60_000);
    world.start(2);
    run_with_shards(&mut world, &[2], 8_000);
    assert_eq!(
        (wait_of(&world, 0), discard_count(&world)),
        (Some(RefillWait::Scrubbing(world.member(1))), 0)
    );
    run_with_shards(&mut world, &[1, 2], 3_000);
    assert_eq!(discard_count(&world), 1);
}

#[test]
fn a_member_that_forgets_its_damage_in_a_restart_has_to_read_its_data_again() {
    let mut world = formed(3, None);
    world.feed(0, Input::Damaged);
    run_with_shards(&mut world, &[1], 2_000);
    world.feed(1, Input::Damaged);
    world.run(1_000);
    run_with_shards(&mut world, &[2], 3_000);
    assert_eq!(wait_of(&world, 0), Some(RefillWait::Damaged(world.member(1))));
    world.stop(1, Stop::Kill);
    world.run(5_000);
    world.start(1);
    run_with_shards(&mut world, &[2], 5_000);
    assert_eq!(
        (wait_of(&world, 0), discard_count(&world)),
        (Some(RefillWait::Scrubbing(world.member(1))), 0)
    );
}
