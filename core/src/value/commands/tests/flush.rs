//! Removals of many keys: the limits of a flush by name, and a sweep that is stopped.

use super::{FLUSHING, Partition, command_of};
use crate::base::{BTreeMap, Micros, RecordPage};
use crate::value::{
    BEHIND_ELEMENTS, Draft, Eviction, Flushing, Kind, Records, Span, Stop, Sweeping, Time, is_flush,
};
use alloc::format;
use bytes::Bytes;

#[test]
fn a_flush_that_cannot_name_its_keys_removes_a_span() {
    let mut full = Partition { agreed_ms: Some(1), ..Partition::default() };
    (0..2_000).for_each(|key| _ = full.run(&format!("set {key} v px 100")));
    full.fill(Kind::Hash, "hash", 0..300);
    full.run("hpexpire hash 100 fields 1 7");
    let followed = Flushing { is_followed: true, ..FLUSHING };
    for (flushing, micros, is_last_attempt, is_span) in [
        (FLUSHING, 10, false, Ok(true)),
        (Flushing { keys_max: 2_001, ..FLUSHING }, 100_000, false, Ok(false)),
        (followed, 100_000, true, Ok(false)),
        (Flushing { room_bytes: 50_000, ..followed }, 100_000, false, Ok(true)),
        (followed, 500, false, Err(Stop::TooLong)),
        (followed, 500, true, Ok(true)),
    ] {
        let (mut after, records) = (full.clone(), &mut &full.records);
        let mut draft = Draft::new(records, full.totals, Time::at(1));
        (draft.has_all_keys, draft.flushing) = (true, Some(flushing));
        draft.budget.is_last_attempt = is_last_attempt;
        draft.budget.end_at(Micros(micros));
        let flushed = command_of(".flush").run(&mut draft, None);
        assert_eq!(draft.take_stop(), is_span.err(), "a script would be refused");
        let set = draft.finish();
        assert_eq!(flushed.map(|_| is_flush(&set.removed)), is_span, "{flushing:?} in {micros} µs");
        after.apply(set);
        after.check("the flush");
        assert_eq!((after.records.is_empty(), after.totals.last_id), (is_span.is_ok(), full.totals.last_id));
    }
}

/// Gives so many short pages, and then stops.
struct Stopping<'a>(&'a BTreeMap<Bytes, Bytes>, u32);

impl Records for Stopping<'_> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        Records::get(&mut self.0, record_key)
    }

    fn scan(&mut self, span: &mut Span, reverse: bool, _: u32) -> Result<RecordPage, Stop> {
        self.1 = self.1.checked_sub(1).ok_or(Stop::TooLong)?;
        Records::scan(&mut self.0, span, reverse, 10)
    }
}

#[test]
fn a_sweep_or_an_eviction_removes_a_collection_whole_or_not_at_all() {
    let mut before = Partition { agreed_ms: Some(1), ..Partition::default() };
    before.fill(Kind::Set, "set", 0..900);
    before.run("pexpire set 10");
    for (evicts, page_count, is_removed) in [(false, 3, false), (true, 3, false), (false, 100, true)] {
        let (mut after, mut records) = (before.clone(), Stopping(&before.records, page_count));
        let mut draft = Draft::new(&mut records, before.totals, Time::at(100));
        if evicts {
            assert_eq!(draft.evict(Eviction { down_to: 0, through_ms: u64::MAX }, None), Err(Stop::TooLong));
        } else {
            draft.budget.end_at(Micros(1));
            let index = before.records.range(Bytes::from_static(BEHIND_ELEMENTS)..);
            let sweeping = Sweeping { from: (0, 0), through_ms: 100, stretch: None, of_fields: false };
            draft.sweep(&mut index.map(|(key, record)| (&key[..], &record[..])), None, sweeping);
        }
        after.apply(draft.finish());
        assert_eq!(after.records.len(), if is_removed { 0 } else { before.records.len() });
    }
}

#[test]
fn a_flush_by_span_does_not_hide_a_write_behind_a_watch_of_a_deleted_key() {
    let mut partition = Partition::default();
    partition.run("mset k 1 a 1 b 1 c 1 d 1 e 1");
    let mut records = &partition.records;
    let mut draft = Draft::new(&mut records, partition.totals, Time::at(1));
    (draft.has_all_keys, draft.flushing) = (true, Some(FLUSHING));
    for lines in [&["del k"][..], &[".version k"], &["set k 2", ".flush"]] {
        assert_eq!(draft.latest().broken_watches(), []);
        draft.begin();
        for line in lines {
            command_of(line).run(&mut draft, None).unwrap();
        }
        draft.end(true);
    }
    let set = draft.finish();
    assert!(is_flush(&set.removed));
    assert_eq!(set.broken_watches().len(), 1);
}
