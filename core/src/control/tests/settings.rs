//! Keyspaces, users and libraries are made and change while nodes ask for different things, and stay what was decided.

use super::world::{Stop, World};
use crate::base::KeyspaceId;
use crate::control::{KeyspaceRequest, Setting, UsersRequest};
use crate::ring::{Durability, Keyspace, Libraries, Mode, fence, fixture};

/// The settings that all nodes show for a keyspace.
fn shown(world: &World, id: u8) -> Option<Keyspace> {
    let of = |node| world.view(node).unwrap().topology.keyspace(KeyspaceId(id)).cloned();
    let first = of(0);
    assert!((1..3).all(|node| of(node) == first), "{}", world.picture());
    first
}

#[test]
fn of_two_modes_for_one_number_the_first_decided_is_for_life() {
    for seed in 0..10 {
        let mut world = World::formed(seed, 3);
        let first = shown(&world, 0).unwrap();
        let available = Keyspace { id: KeyspaceId(2), ..first };
        let strong = Keyspace { id: KeyspaceId(2), ..Keyspace::strong(3) };
        for _ in 0..8 {
            world.alter_keyspace(
                1,
                KeyspaceRequest {
                    keyspace: available.clone(),
                    is_new: true,
                    is_single: false,
                    limits: Default::default(),
                },
            );
            world.alter_keyspace(
                2,
                KeyspaceRequest {
                    keyspace: strong.clone(),
                    is_new: true,
                    is_single: false,
                    limits: Default::default(),
                },
            );
            world.run(250);
        }
        let made = shown(&world, 2).unwrap();
        assert!(made == available || made == strong, "{made:?}");
        let other = if made.mode == Mode::Strong { available } else { strong };
        let request = KeyspaceRequest {
            keyspace: Keyspace { durability: Durability::Interval, ..made.clone() },
            is_new: false,
            is_single: false,
            limits: Default::default(),
        };
        for _ in 0..8 {
            world.alter_keyspace(
                1,
                KeyspaceRequest {
                    keyspace: other.clone(),
                    is_new: false,
                    is_single: false,
                    limits: Default::default(),
                },
            );
            world.alter_keyspace(2, request.clone());
            world.run(250);
        }
        assert_eq!(shown(&world, 2), Some(request.keyspace.clone()));
        world.stop(1, Stop::Kill);
        world.start(1);
        world.run(2_000);
        assert_eq!(shown(&world, 2), Some(request.keyspace));
        world.expect_settled();
    }
}

#[test]
fn of_two_changes_of_the_same_users_only_one_is_decided() {
    for seed in 0..10 {
        let mut world = World::formed(seed, 3);
        let users = |world: &World, node| world.view(node).unwrap().topology.users.clone();
        let before = world.view(0).unwrap().topology.epoch;
        for _ in 0..12 {
            world.set_users(1, UsersRequest { old: [].into(), new: b"ann".into() });
            world.set_users(2, UsersRequest { old: [].into(), new: b"bob".into() });
            world.run(250);
        }
        assert_eq!(world.view(0).unwrap().topology.epoch.0, before.0 + 1);
        let decided = users(&world, 0);
        assert!(decided == b"ann" || decided == b"bob");
        world.stop(1, Stop::Kill);
        world.start(1);
        world.run(2_000);
        assert!((0..3).all(|node| users(&world, node) == decided));
        world.expect_settled();
    }
}

#[test]
fn of_two_changes_of_the_same_libraries_one_is_decided_as_a_fence() {
    for seed in 0..10 {
        let mut world = World::formed(seed, 3);
        let before = world.view(0).unwrap().topology.epoch;
        let proposed = [1, 2].map(|id| fixture::loaded(&Libraries::default(), &alloc::format!("{id}"), id));
        for _ in 0..12 {
            world.set(1, Setting::Libraries(proposed[0].clone()));
            world.set(2, Setting::Libraries(proposed[1].clone()));
            world.run(250);
        }
        world.stop(1, Stop::Kill);
        world.start(1);
        world.run(2_000);
        let decided = world.view(0).unwrap().topology.libraries.clone();
        assert!(proposed.contains(&decided));
        for view in (0..3).map(|node| world.view(node).unwrap()) {
            let epochs = [view.topology.epoch, view.topology.libraries_epoch, fence::epoch(&view.topology)];
            assert_eq!(
                (&view.topology.libraries, epochs.map(|epoch| epoch.0)),
                (&decided, [before.0 + 1; 3])
            );
        }
        world.expect_settled();
    }
}
