//! The replica's side of writes and reads: what a peer is told that wants a cell held, or asks for one.

use super::alone::{Alone, cell, cell_at, stamp_at, value};
use crate::base::{Epoch, MemberId, PartitionId};
use crate::message::{DataMessage, ReadAnswer, Reason, RefusedWhy, WriteAnswer};
use bytes::Bytes;

const HINT: Reason = Reason::Hint { target: MemberId(1) };

#[test]
fn a_replica_acknowledges_a_cell_once_its_disk_has_it() {
    let mut node = Alone::new(3, &[]);
    node.is_disk_busy = true;
    assert_eq!(node.hold(Reason::Client, &node.key(), &cell(Some(b"v"))), None);
    node.disk_goes_on();
    let [(MemberId(1), _, DataMessage::WriteAnswer { answer, .. })] = &node.sent[..] else {
        panic!("{:?}", node.sent)
    };
    assert_eq!(*answer, WriteAnswer::Held);
}

#[test]
fn an_older_write_hears_what_won_over_it() {
    let mut node = Alone::new(3, &[]);
    let key = node.key();
    assert_eq!(node.hold(Reason::Client, &key, &cell_at(9, Some(b"new"))), Some(WriteAnswer::Held));
    let answer = node.hold(Reason::Client, &key, &cell_at(5, Some(b"old")));
    assert_eq!(answer, Some(WriteAnswer::Outrun(stamp_at(9))));
    let Some(ReadAnswer::Cell(held)) = node.holds(None, &key) else { panic!("it is held") };
    assert_eq!(value(&held), Some(Bytes::from_static(b"new")));
}

#[test]
fn a_write_from_before_a_move_is_refused_but_repair_is_welcome() {
    let mut node = Alone::new(3, &[]);
    let (key, cell) = (node.key(), cell(Some(b"v")));
    node.decide(PartitionId(0), |_| {});
    let stale = WriteAnswer::Refused(RefusedWhy::StaleEpoch(Epoch(2)));
    for reason in [Reason::Client, Reason::Handoff] {
        assert_eq!(node.hold(reason, &key, &cell), Some(stale.clone()), "{reason:?}");
    }
    assert_eq!(node.holds(None, &key), Some(ReadAnswer::Refused(RefusedWhy::StaleEpoch(Epoch(2)))));
    assert_eq!(node.hold(Reason::Repair, &key, &cell), Some(WriteAnswer::Held));
}

#[test]
fn what_is_kept_for_an_owner_is_not_the_nodes_own() {
    let mut node = Alone::new(5, &[]);
    let (key, cell) = (node.key_of(PartitionId(1)), cell(Some(b"v")));
    let refused = WriteAnswer::Refused(RefusedWhy::NotOwner);
    assert_eq!(node.hold(Reason::Client, &key, &cell), Some(refused));
    assert_eq!(node.hold(HINT, &key, &cell), Some(WriteAnswer::Held));
    assert_eq!(node.holds(Some(1), &key), Some(ReadAnswer::Cell(cell)));
    assert_eq!(node.holds(None, &key), Some(ReadAnswer::Refused(RefusedWhy::NotOwner)));
}

#[test]
fn two_writes_that_meet_only_in_a_stand_in_hear_of_each_other() {
    let mut node = Alone::new(5, &[]);
    let key = node.key_of(PartitionId(1));
    assert_eq!(node.hold(HINT, &key, &cell_at(9, Some(b"new"))), Some(WriteAnswer::Held));
    let for_another = Reason::Hint { target: MemberId(2) };
    let answer = node.hold(for_another, &key, &cell_at(5, Some(b"old")));
    assert_eq!(answer, Some(WriteAnswer::Outrun(stamp_at(9))));
}

#[test]
fn a_node_keeps_no_more_hints_than_it_may() {
    let mut node = Alone::new(5, &[]);
    let key = node.key_of(PartitionId(1));
    let full = WriteAnswer::Refused(RefusedWhy::HintQuota);
    assert_eq!(node.hold(HINT, &key, &cell(Some(&[0; 2 << 20]))), Some(full));
    assert_eq!(node.hints(), 0);
    assert_eq!(node.hold(HINT, &key, &cell(Some(b"v"))), Some(WriteAnswer::Held));
}

#[test]
fn a_replica_that_lags_syncs_before_it_acknowledges() {
    let mut node = Alone::new(3, &[]);
    node.set_durability(crate::ring::Durability::Memory, 1);
    let (key, cell) = (node.key(), cell(Some(b"v")));
    node.peers_epoch = Epoch(2);
    assert_eq!(node.hold(Reason::Client, &key, &cell), Some(WriteAnswer::Held));
    // The cell is written and not synced, so only a sync needs the disk.
    node.is_disk_busy = true;
    assert!(node.hold(Reason::Client, &key, &cell).is_some());
    node.peers_epoch = Epoch(3);
    assert_eq!(node.hold(Reason::Client, &key, &cell), None);
    node.disk_goes_on();
    assert!(node.sent.iter().any(|(.., message)| matches!(message, DataMessage::WriteAnswer { .. })));
}
