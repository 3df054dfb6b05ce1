//! The stages of sharding a single keyspace, with a copier that the tests play.

use super::world::{Stop, World};
use crate::base::{Epoch, KeyspaceId};
use crate::control::KeyspaceRequest;
use crate::ring::{Keyspace, ShardingRequest, Stage, StopReason, Transition};
use core::assert_matches;

const KEYSPACE: KeyspaceId = KeyspaceId(2);

/// Three nodes with a single keyspace that is being copied, and the epoch of that attempt.
fn copying(seed: u64) -> (World, Epoch) {
    let mut world = World::formed(seed, 3);
    let keyspace = Keyspace { id: KEYSPACE, ..Keyspace::strong(3) };
    world.alter_keyspace(
        0,
        KeyspaceRequest { keyspace, is_new: true, is_single: true, limits: Default::default() },
    );
    world.run(1_000);
    let attempt = ask(&mut world, Transition::Begin).and_then(Stage::attempt).unwrap();
    (world, attempt.epoch)
}

fn stage(world: &World) -> Option<Stage> {
    world.view(0).unwrap().topology.stage_of(KEYSPACE)
}

/// Returns the stage a moment after a request.
fn ask(world: &mut World, transition: Transition) -> Option<Stage> {
    world.ask_sharding(0, ShardingRequest { keyspace: KEYSPACE, transition });
    world.run(600);
    stage(world)
}

fn pause(world: &mut World, attempt: Epoch) -> Epoch {
    ask(world, Transition::Pause(attempt)).and_then(Stage::pause).unwrap()
}

#[test]
fn pauses_that_run_out_get_longer_and_the_third_stops_the_attempt() {
    let (mut world, attempt) = copying(1);
    for limit_ms in [2_000, 4_000, 8_000] {
        pause(&mut world, attempt);
        let lasted_ms = 600 + world.run_while(10_000, |world| stage(world).and_then(Stage::pause).is_some());
        assert!((limit_ms..limit_ms + 1_500).contains(&lasted_ms), "{lasted_ms} ms");
    }
    assert_eq!(stage(&world), Some(Stage::Stopped(StopReason::TooSlow)));
}

#[test]
fn a_switch_counts_only_in_its_own_pause_and_cannot_be_undone() {
    let (mut world, attempt) = copying(2);
    let first = pause(&mut world, attempt);
    world.run(3_000);
    assert_matches!(ask(&mut world, Transition::Switch(first)), Some(Stage::Copying(_)));
    let second = pause(&mut world, attempt);
    assert_eq!(ask(&mut world, Transition::Switch(first)).and_then(Stage::pause), Some(second));
    assert_eq!(ask(&mut world, Transition::Switch(second)), None);
    ask(&mut world, Transition::Cancel);
    assert!((0..3).all(|node| world.view(node).unwrap().topology.was_single(KEYSPACE)));
}

#[test]
fn the_copier_of_a_cancelled_attempt_changes_nothing() {
    let (mut world, old) = copying(3);
    assert_eq!(ask(&mut world, Transition::Cancel), None);
    assert!(world.view(0).unwrap().topology.is_atomic(KEYSPACE));
    let begun = ask(&mut world, Transition::Begin);
    assert!(begun.and_then(Stage::attempt).is_some_and(|new| new.epoch > old));
    for transition in [Transition::Pause(old), Transition::Stop(old, StopReason::Flushed)] {
        assert_eq!(ask(&mut world, transition), begun);
    }
}

#[test]
fn an_attempt_stops_when_its_copier_stays_down() {
    let (mut world, _) = copying(4);
    let copier = stage(&world).and_then(Stage::attempt).unwrap().copier;
    let node = (0..3).find(|node| world.view(*node).unwrap().me == copier).unwrap();
    world.stop(node, Stop::Kill);
    world.run(20_000);
    let survivor = world.view((node + 1) % 3).unwrap();
    assert_eq!(survivor.topology.stage_of(KEYSPACE), Some(Stage::Stopped(StopReason::CopierLost)));
}
