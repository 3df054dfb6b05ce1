//! A cache for ranges of keys that hold few records, and have held many.
//!
//! A scan walks over deleted records until a compaction has dropped them, which in a large store may take
//! days. So a page that has passed far more records than it has found is kept here, as its range and all
//! records in it. Writes keep it up to date, and later scans of that range ask nothing else.
//!
//! Derived state: it changes only what a scan costs.

use super::{
    batch::{Op, Ops},
    entry::Kind,
    ranges::Ranges,
    scan::{RangePage, ScanRange, bound_before},
};
use crate::base::{BTreeMap, PageWriter};
use bytes::Bytes;
use core::ops::Bound::{Excluded, Included};

/// The key of a longer value is left out of its range. A seek costs little beside copying such a value.
const VALUE_BYTES_MAX: usize = if cfg!(test) { 90 } else { 1 << 10 };
/// Each write searches the ranges, and a new range moves those behind it.
const RANGE_COUNT_MAX: usize = if cfg!(test) { 16 } else { 4_096 };
/// What a record takes beside its bytes.
const RECORD_OVERHEAD_BYTES: u64 = 128;

#[derive(Debug, Clone)]
pub(super) struct RangeCache {
    ranges: Ranges,
    /// All records in those ranges, and no others.
    records: BTreeMap<Bytes, Bytes>,
    record_bytes: u64,
    bytes_max: u64,
}

fn bytes_of(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64 + RECORD_OVERHEAD_BYTES
}

impl RangeCache {
    pub(super) fn new(bytes_max: u64) -> RangeCache {
        RangeCache { ranges: Ranges::default(), records: BTreeMap::new(), record_bytes: 0, bytes_max }
    }

    /// Returns the first page of a range if that begins in the cache. Otherwise it returns the bound at which
    /// the cache begins, if that lies within the range.
    pub(super) fn read(&self, range: &ScanRange) -> Result<RangePage, Option<Bytes>> {
        let ScanRange { from, to, reverse, .. } = range;
        let cached = self.ranges.overlapping(from, to);
        let (start, end) = if *reverse { cached.last() } else { cached.first() }.ok_or(None)?;
        let (has_before, has_behind) = (from < start, end < to);
        let mut far_end = match reverse {
            true if has_behind => return Err(Some(end.clone())),
            false if has_before => return Err(Some(start.clone())),
            true => has_before.then(|| start.clone()),
            false => has_behind.then(|| end.clone()),
        };
        let mut all = self.within(from.max(start), to.min(end));
        let (mut page, mut bytes) = (PageWriter::new(range.limit as usize), 0);
        while let Some((key, value)) = if *reverse { all.next_back() } else { all.next() } {
            if range.is_full(page.count(), bytes) {
                far_end = Some(bound_before(key, *reverse));
                break;
            }
            bytes += (key.len() + value.len()) as u64;
            page.push(key, value, || value.clone());
        }
        Ok(RangePage { records: page.finish(), end: far_end, wasteful: None })
    }

    /// Keeps a page if its scan was wasteful. Nothing in its range may have been written since the scan began.
    pub(super) fn remember(&mut self, page: &RangePage) {
        let Some((from, to)) = &page.wasteful else { return };
        // Copies, for the bounds may be slices of large buffers.
        self.ranges.insert(Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        page.records.iter().for_each(|(key, value)| self.put(key, value));
        // The range behind it goes, so eviction follows the scans through the keys.
        while self.is_overfull() {
            let all = self.ranges.as_slice();
            let (from, to) = all[all.partition_point(|(start, _)| start <= to) % all.len()].clone();
            self.forget(&from, &to);
        }
    }

    /// Takes the changes of a batch.
    #[inline]
    pub(super) fn apply(&mut self, batch: &[u8]) {
        if !self.ranges.is_empty() {
            self.apply_each(batch);
        }
    }

    fn apply_each(&mut self, batch: &[u8]) {
        let mut ops = Ops::new(batch);
        while let Ok(Some(op)) = ops.next() {
            let key = match op {
                Op::Write { kind, key, key_len, end } => {
                    let (key, value) = batch[key..end].split_at(key_len);
                    match kind {
                        _ if !self.ranges.covers(key) => continue,
                        Kind::Deleted => self.remove(key),
                        Kind::Live | Kind::Dead => self.put(key, value),
                    }
                    key
                }
                Op::DeleteRange { from, from_len, end } => {
                    let (from, to) = batch[from..end].split_at(from_len);
                    self.forget(from, to);
                    from
                }
                Op::Annotate { .. } => continue,
            };
            // A range that keeps growing has probably little waste left.
            while self.is_overfull() {
                let all = self.ranges.as_slice();
                let (from, to) =
                    all[all.partition_point(|(start, _)| start <= key).saturating_sub(1)].clone();
                self.forget(&from, &to);
            }
        }
    }

    fn within(&self, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = (&Bytes, &Bytes)> + use<'_> {
        self.records.range::<[u8], _>((Included(from), Excluded(to)))
    }

    fn is_overfull(&self) -> bool {
        self.record_bytes + self.ranges.bytes() > self.bytes_max
            || self.ranges.as_slice().len() > RANGE_COUNT_MAX
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        if value.len() > VALUE_BYTES_MAX {
            return self.forget(key, &bound_before(key, true));
        }
        self.record_bytes += bytes_of(key, value);
        let replaced = self.records.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        self.record_bytes -= replaced.map_or(0, |value| bytes_of(key, &value));
    }

    fn remove(&mut self, key: &[u8]) {
        self.record_bytes -= self.records.remove(key).map_or(0, |value| bytes_of(key, &value));
    }

    fn forget(&mut self, from: &[u8], to: &[u8]) {
        self.ranges.remove(from, to);
        loop {
            let Some(key) = self.within(from, to).next().map(|(key, _)| key.clone()) else { return };
            self.remove(&key);
        }
    }

    /// Whether it keeps its limits, and has only records of its ranges.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let bytes: u64 = self.records.iter().map(|(key, value)| bytes_of(key, value)).sum();
        if self.is_overfull() || bytes != self.record_bytes {
            return Err("the range cache has another size than it may have");
        }
        match self.records.keys().all(|key| self.ranges.covers(key)) {
            true => Ok(()),
            false => Err("the range cache has a record outside its ranges"),
        }
    }
}
