//! Moves of a partition: who gains it gets all that its owners hold.

use super::alone::{Alone, cell_at, value};
use super::world::{World, fill, is_done, neighbours};
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId};
use crate::message::{DataMessage, PagedCell, Position, Pull, ReadAnswer};
use crate::ring::{Durability, Report};
use crate::version::Hlc;
use alloc::{vec, vec::Vec};
use bytes::Bytes;

/// Long enough for transfers to be looked after.
const A_TURN: Micros = Micros::from_millis(150);

#[test]
fn who_gains_a_partition_pulls_all_its_keyspaces() {
    let mut world = World::with_keyspaces(4, 3, 2);
    let keys = neighbours(20);
    let (partition, owners) = world.place(&keys[0]);
    let newcomer = (0..4).find(|member| !owners.contains(member)).unwrap();
    fill(&mut world, owners[0], &keys);
    world.decide(partition, |state| {
        state.next = vec![state.owners[0], state.owners[1], MemberId(newcomer)];
        state.ready = vec![state.owners[0], state.owners[1]];
    });
    world.run(2_000);
    assert_eq!(world.root(newcomer, partition), world.root(owners[0], partition));
    let is_merged = |(member, report): &(MemberId, Report)| {
        member.0 == newcomer
            && matches!(report, Report::Transferred { partition: of, .. } if *of == partition)
    };
    assert!(world.reports.iter().any(is_merged));
    assert_eq!(world.transferred(newcomer), 2 * 20, "each once, though several owners are merged");
}

#[test]
fn a_partition_is_gained_only_from_enough_of_its_owners() {
    let mut node = Alone::new(5, &[]);
    let (partition, key) = (PartitionId(1), node.key_of(PartitionId(1)));
    node.decide(partition, |state| {
        state.next = vec![MemberId(0), MemberId(2), MemberId(3)];
        state.ready = vec![MemberId(2), MemberId(3)];
    });
    // Each owner holds another write: the later one is held by the second that is asked.
    let page = |member: MemberId, message: &DataMessage| match message {
        DataMessage::Pull(Pull { op, .. }, _) => {
            let cell = cell_at(u64::from(member.0), Some(if member.0 == 1 { b"old" } else { b"new" }));
            let cells = vec![PagedCell { keyspace: KeyspaceId(0), key: key.clone(), cell }];
            Some(DataMessage::PullPage { op: *op, page: Some((cells, None)), through: Hlc(0) })
        }
        _ => None,
    };
    let is_gained = |node: &Alone| node.reports.contains(&Report::Transferred { partition, epoch: Epoch(2) });
    node.wait(A_TURN);
    node.answer(page);
    node.wait(A_TURN);
    assert!(!is_gained(&node), "two writers of three may have missed that owner");
    node.answer(page);
    node.wait(A_TURN);
    assert!(is_gained(&node));
    node.peers_epoch = Epoch(2);
    let Some(ReadAnswer::Cell(held)) = node.holds(None, &key) else { panic!("it is held") };
    assert_eq!(value(&held), Some(Bytes::from_static(b"new")));
}

#[test]
fn a_partition_is_gained_only_with_what_the_owner_holds_that_gives_it_up() {
    let mut node = Alone::new(5, &[]);
    let partition = PartitionId(1);
    node.decide(partition, |state| {
        state.next = vec![MemberId(0), MemberId(2), MemberId(3)];
        state.ready = vec![MemberId(2), MemberId(3)];
    });
    let page = |is_there: bool| {
        move |member: MemberId, message: &DataMessage| match message {
            DataMessage::Pull(Pull { op, .. }, _) if is_there || member.0 != 1 => {
                Some(DataMessage::PullPage { op: *op, page: Some((vec![], None)), through: Hlc(0) })
            }
            _ => None,
        }
    };
    let is_gained = |node: &Alone| node.reports.contains(&Report::Transferred { partition, epoch: Epoch(2) });
    for _ in 0..50 {
        node.wait(A_TURN);
        node.answer(page(false));
    }
    assert!(!is_gained(&node), "member 1 may hold the only copy of a write");
    for _ in 0..20 {
        node.wait(A_TURN);
        node.answer(page(true));
    }
    assert!(is_gained(&node));
}

#[test]
fn an_owner_gives_nothing_away_before_it_knows_of_the_move() {
    let mut node = Alone::new(5, &[]);
    let partition = PartitionId(0);
    let is_given = |node: &mut Alone| {
        let pull = DataMessage::Pull(Pull { op: 7, epoch: Epoch(2), from: Position::default() }, Vec::new());
        let told: Vec<DataMessage> = node.hear(4, partition, pull);
        let [DataMessage::PullPage { page, .. }] = &told[..] else { panic!("{told:?}") };
        page.is_some()
    };
    assert!(!is_given(&mut node), "it would still take writes that the new owner is not sent");
    node.decide(partition, |state| state.next = vec![MemberId(0), MemberId(1), MemberId(4)]);
    assert!(is_given(&mut node));
}

#[test]
fn a_former_owner_keeps_its_copy_until_it_is_released() {
    let mut world = World::new(4, 3);
    let (partition, owners) = world.place("milk");
    assert!(is_done(&world.put(owners[0], 0, "milk")));
    let (former, newcomer) = (owners[2], (0..4).find(|member| !owners.contains(member)).unwrap());
    world.decide(partition, |state| {
        state.owners[2] = MemberId(newcomer);
        state.releasing = vec![MemberId(former)];
    });
    world.run(500);
    assert_ne!(world.root(former, partition), 0, "a member that is behind may still ask for it");
    let handed_over = (MemberId(former), Report::HandedOver { partition, epoch: Epoch(2) });
    assert!(world.reports.contains(&handed_over));
    world.decide(partition, |state| state.releasing.clear());
    assert_eq!(world.root(former, partition), 0);
}

#[test]
fn a_transfer_goes_on_behind_a_changed_setting_unless_an_epoch_was_skipped() {
    for epochs in [1, 2] {
        let (mut node, partition) = (Alone::new(5, &[]), PartitionId(1));
        node.decide(partition, |state| state.next = vec![MemberId(0), MemberId(2), MemberId(3)]);
        let page = |_: MemberId, message: &DataMessage| match message {
            DataMessage::Pull(Pull { op, .. }, _) => {
                Some(DataMessage::PullPage { op: *op, page: Some((vec![], None)), through: Hlc(0) })
            }
            _ => None,
        };
        node.wait(A_TURN);
        node.answer(page);
        // The first change comes between two sources, and the second one behind the last.
        for (count, durability) in [(1, Durability::Memory), (2, Durability::Interval)] {
            node.set_durability(durability, epochs);
            node.wait(A_TURN);
            node.answer(page);
            node.wait(A_TURN);
            let report = Report::Transferred { partition, epoch: Epoch(2 + count * epochs) };
            assert_eq!(node.reports.contains(&report), epochs == 1);
        }
    }
}
