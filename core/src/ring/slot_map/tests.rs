//! Tests of the choice of masters and of redirections.

use super::*;
use crate::base::Epoch;
use crate::ring::{Liveness, fixture};

/// The view of one of five members. Partition 0 is owned by 0, 1 and 2, and those in `ports` have a port.
fn view_of(me: u16, ports: &[u16]) -> View {
    let mut view = fixture::view(5, 3);
    view.me = MemberId(me);
    Arc::make_mut(&mut view.topology).cluster_ports =
        ports.iter().map(|id| (MemberId(*id), format!("[fd00::{id}]:7000"))).collect();
    view
}

fn map_of(view: &View) -> SlotMap {
    SlotMap::new(view, "own:7000", None, 0)
}

/// The master of partition 0, and whether clients are sent there.
fn first_master(view: &View) -> (u16, bool) {
    let map = map_of(view);
    let index = map.masters().next().unwrap();
    (map.nodes()[index].member.0, map.redirection(Slot(0)).is_some())
}

const ALL: [u16; 5] = [0, 1, 2, 3, 4];

#[test]
fn each_partition_has_one_master_whichever_members_have_a_port() {
    for ports in [&ALL[..], &[0, 3], &[4]] {
        let mut own: Vec<u16> = Vec::new();
        ports.iter().for_each(|me| own.extend(map_of(&view_of(*me, ports)).own().iter().map(|it| it.0)));
        own.sort_unstable();
        assert!(own.into_iter().eq(0..64), "{ports:?}");
    }
}

#[test]
fn the_master_is_the_first_live_owner_and_lead_zones_go_first() {
    let mut view = view_of(4, &ALL);
    assert_eq!(&*map_of(&view).redirection(Slot(0)).unwrap().address, "fd00::0:7000");
    view.liveness = [(MemberId(0), Liveness::Down)].into();
    assert_eq!(first_master(&view), (1, true));
    Arc::make_mut(&mut view.topology).members[2].zone = "near".into();
    Arc::make_mut(&mut view.topology).lead_zones = ["near".into()].into();
    assert_eq!(first_master(&view), (2, true));
}

#[test]
fn a_slot_whose_master_has_no_port_is_served() {
    assert_eq!(first_master(&view_of(4, &[1, 2, 4])), (1, false));
    assert_eq!(first_master(&view_of(4, &[3, 4])), (3, false));
    assert_eq!(map_of(&view_of(4, &[])).own().len(), 64);
}

#[test]
fn no_client_is_sent_to_a_member_that_may_send_it_back() {
    for (me, adopted, is_redirected) in [(4, 4, false), (4, 5, true), (1, 5, false)] {
        let mut view = view_of(me, &ALL);
        let topology = Arc::make_mut(&mut view.topology);
        (topology.epoch, topology.partitions[0].since) = (Epoch(6), Epoch(5));
        view.lagging = [(MemberId(0), Epoch(adopted))].into();
        assert_eq!(first_master(&view), (0, is_redirected), "at {me}, epoch {adopted}");
    }
}

#[test]
fn a_member_that_has_handed_over_redirects_every_slot() {
    let mut view = view_of(4, &[1, 4]);
    let topology = Arc::make_mut(&mut view.topology);
    topology.members[4].leaving = true;
    assert!(!map_of(&view).is_drained());
    let partitions = &mut Arc::make_mut(&mut view.topology).partitions;
    partitions.iter_mut().for_each(|state| state.owners.retain(|id| id.0 != 4));
    assert!(map_of(&view).is_drained() && map_of(&view).own().is_empty());
    assert_eq!(first_master(&view), (1, true));
}

#[test]
fn a_node_remembers_its_latest_sets_of_slots() {
    let mut view = view_of(1, &ALL);
    let first = map_of(&view);
    let mut map = SlotMap::new(&view, "own:7000", Some(&first), 9);
    assert_eq!(map, first);
    for age in 1..=64 {
        view.unreachable = (age % 2 == 1).then_some(MemberId(0)).into_iter().collect();
        map = SlotMap::new(&view, "own:7000", Some(&map), 9);
        assert_eq!(map.generation(), first.generation() + age);
        assert_eq!(map.own_before(age), (age < 64).then_some(first.own()));
    }
}
