//! Voters come from the zones in turn.

use super::leaving::{REMOVE, leave};
use super::world::{Stop, World};
use crate::base::Reader;
use crate::control::{Assigned, Assignment, Control, Input, UsersRequest};
use crate::ring::Topology;
use alloc::{format, vec, vec::Vec};

/// Twelve nodes that joined zone by zone, four in each.
fn three_zones() -> World {
    let mut world = World::new(1);
    for node in 0..12 {
        world.start_all(1);
        world.run(2_000);
        let what = Assigned::Zone(format!("z{}", node / 4));
        world.feed(0, Input::Assign(Assignment::new(world.member(node), what)));
        world.run(2_000);
    }
    world.expect_settled();
    world
}

fn voters(world: &World) -> Vec<u16> {
    world.view(0).unwrap().voters().iter().map(|id| id.0).collect()
}

#[test]
fn a_cluster_that_loses_any_one_zone_changes_its_users_and_removes_the_dead() {
    let whole = three_zones();
    assert_eq!(voters(&whole), [0, 1, 2, 4, 5, 8, 9]);
    for zone in 0..3 {
        let (mut world, asked) = (whole.clone(), (zone + 1) % 3 * 4);
        let dead: Vec<usize> = (zone * 4..zone * 4 + 4).collect();
        dead.iter().for_each(|node| world.stop(*node, Stop::Power));
        world.run(5_000);
        assert_eq!(UsersRequest::obstacle(world.view(asked).unwrap()), None);
        world.set_users(asked, UsersRequest { old: Vec::new(), new: vec![1] });
        world.run(2_000);
        assert_eq!(world.view(asked).unwrap().topology.users, [1], "without zone {zone}");
        leave(&mut world, &dead, REMOVE);
        world.expect_settled();
    }
}

#[test]
fn the_old_voters_decide_an_upgrade_and_do_not_hand_the_vote_to_members_that_are_down() {
    let mut world = three_zones();
    for node in 0..12 {
        world.stop(node, Stop::Kill);
        world.put_into_format_1(node);
    }
    (0..3).for_each(|node| world.start(node));
    world.run(20_000);
    assert_eq!(voters(&world), [0, 1, 2, 3, 4, 5, 6]);
    world.start(3);
    world.run(10_000);
    world.set_users(0, UsersRequest { old: Vec::new(), new: vec![1] });
    world.run(2_000);
    assert_eq!(world.view(0).unwrap().topology.users, [1]);
    world.heal();
    world.run(5_000);
    assert_eq!(voters(&world), [0, 1, 2, 4, 5, 8, 9]);
}

#[test]
fn a_recovered_cluster_takes_its_voters_from_the_zones_of_the_kept_members() {
    let world = three_zones();
    let keep: Vec<_> = (3..12).map(|node| format!("n{node}")).collect();
    let store = world.view(0).unwrap().topology.members[0].store;
    let founding = Control::founding(&world.kept(0), store, 5, &keep).unwrap();
    let topology = Topology::decode(&mut Reader::new(&founding.bytes)).unwrap();
    assert!(topology.voters.iter().map(|id| id.0).eq([0, 3, 4, 5, 6, 8, 9]));
}
