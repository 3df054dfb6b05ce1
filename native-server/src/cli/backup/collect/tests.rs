//! The four rules, against members whose answers change in the middle of a read.

use super::*;
use crate::api::backup::tests::{cell, topology};
use bytes::Bytes;
use kvorum_core::base::Epoch;
use kvorum_core::data::BackupRange;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

/// Members 0 to 2 are owners, and 3 has hints for 0. `page` also gets the number of pages that were read before.
struct Scripted {
    down: &'static [u64],
    lost: &'static [MemberId],
    page: fn(PageQuery, u32) -> Page,
    /// Changes the topology once the first page was read.
    change: fn(&mut Topology),
    count: AtomicU32,
}

fn scripted(page: fn(PageQuery, u32) -> Page) -> Scripted {
    Scripted { down: &[], lost: &[], page, change: |_| {}, count: AtomicU32::new(0) }
}

impl Members for Scripted {
    fn survey(&self, name: Option<&str>) -> Result<Survey, String> {
        let store = name.map_or(0, |name| name.parse().unwrap());
        if self.down.contains(&store) {
            return Err("down".into());
        }
        let mut topology = topology();
        if self.count.load(SeqCst) > 0 {
            (self.change)(&mut topology);
        }
        let range = BackupRange { partition: PartitionId(0), hints_for: Some(MemberId(0)) };
        Ok(Survey {
            store,
            now_ms: 0,
            hinted: Vec::from_iter((store == 3).then_some(range)),
            topology,
            single: 0,
            settings: Default::default(),
            at_risk: Vec::new(),
            lost: self.lost.to_vec(),
        })
    }
    fn journal_page(&self, _: &str, _: &JournalQuery) -> Result<Option<JournalPage>, String> {
        Err("it has no journals".into())
    }
    fn page(&self, _: &str, query: PageQuery) -> Result<Page, String> {
        Ok((self.page)(query, self.count.fetch_add(1, SeqCst)))
    }
}

fn milk() -> Bytes {
    cell(1, Some("milk"))
}

fn holding(stored: Option<Bytes>) -> Page {
    let copies = Vec::from_iter(stored.map(|stored| (BackupKey { hash: 9, ..Default::default() }, stored)));
    Page { since: Epoch(1), through: Hlc(0), next: Cursor::END, copies, heads: Vec::new() }
}

fn collect(members: Scripted) -> Result<Vec<Bytes>, String> {
    let (mut collector, mut from, mut found) = (Collector::begin(&members)?, Cursor::default(), Vec::new());
    while from < Cursor::END {
        let (entries, next) = collector.read(PartitionId(0), from)?;
        found.extend(entries.into_iter().map(|entry| entry.stored));
        from = next;
    }
    Ok(found)
}

#[test]
fn fewer_than_w_members_may_be_missing_even_if_they_own_nothing() {
    let without =
        |down| collect(Scripted { down, ..scripted(|query, _| holding((query.store == 2).then(milk))) });
    assert_eq!(without(&[1]), Ok(vec![milk()]));
    assert!(without(&[3, 4]).unwrap_err().ends_with("\n  3: down\n  4: down"));
}

#[test]
fn members_whose_data_is_lost_put_a_partition_at_risk_and_others_are_needed() {
    let members =
        |down| Scripted { down, lost: &[MemberId(1), MemberId(2)], ..scripted(|_, _| holding(Some(milk()))) };
    let left = members(&[1, 2]);
    let mut collector = Collector::begin(&left).unwrap();
    assert_eq!(collector.read(PartitionId(0), Cursor::default()).unwrap().0.len(), 1);
    assert_eq!(collector.at_risk, [0].into());
    assert!(collect(members(&[1, 2, 3])).unwrap_err().ends_with("3: down"));
}

#[test]
fn a_hint_that_is_delivered_meanwhile_is_found() {
    let members = scripted(|query, count| holding((query.store == if count < 3 { 3 } else { 0 }).then(milk)));
    assert_eq!(collect(members), Ok(vec![milk()]));
}

#[test]
fn a_partition_that_moves_is_read_from_its_new_owners() {
    let members = scripted(|query, _| Page { since: Epoch(2), ..holding((query.store == 4).then(milk)) });
    let change = |topology: &mut Topology| {
        (topology.epoch, topology.partitions[0].since) = (Epoch(2), Epoch(2));
        topology.partitions[0].owners[0] = MemberId(4);
    };
    assert_eq!(collect(Scripted { change, ..members }), Ok(vec![milk()]));
}

#[test]
fn a_key_whose_tombstone_is_removed_meanwhile_stays_deleted() {
    let members = scripted(|query, count| match query.store {
        0 if count < 4 => holding(Some(milk())),
        3 => holding(Some(milk())),
        _ => Page { through: Hlc(2), ..holding(None) },
    });
    assert_eq!(collect(members), Ok(vec![]));
}

#[test]
fn a_tombstone_counts_although_it_is_on_a_later_page_of_its_member() {
    let members = scripted(|query, _| match query.store {
        0 => holding(Some(milk())),
        _ if query.from == Cursor::default() => {
            Page { next: Cursor::of(&BackupKey { hash: 9, ..Default::default() }), ..holding(None) }
        }
        _ => holding(Some(cell(2, None))),
    });
    assert_eq!(collect(members), Ok(vec![]));
}
