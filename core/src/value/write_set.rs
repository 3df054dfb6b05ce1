//! The changes of records that commands have made: what becomes a step.

use super::{Absences, ResponseIndex, Span, Totals, Version};
use crate::base::{BTreeMap, Filter, PageWriter, RecordPage, checksum, compare, key_prefix};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::ops::Bound::{Excluded, Included};

/// What a change takes in a step beside its key and its value, at most.
pub(super) const CHANGE_BYTES: u64 = 8;
/// From so many changes on, a lookup asks a Bloom filter first. That costs less than comparing a few keys.
const FILTERED_COUNT_MIN: usize = 32;
const FILTER_BITS_PER_KEY: u32 = 10;

/// A record key that orders as its bytes do. Most comparisons need only its prefix, and follow no pointer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ChangedKey {
    prefix: u64,
    bytes: Bytes,
}

impl Ord for ChangedKey {
    #[inline]
    fn cmp(&self, other: &ChangedKey) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| compare(&self.bytes, &other.bytes))
    }
}

impl PartialOrd for ChangedKey {
    #[inline]
    fn partial_cmp(&self, other: &ChangedKey) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Borrow<[u8]> for ChangedKey {
    #[inline]
    fn borrow(&self) -> &[u8] {
        &self.bytes
    }
}

/// Changes of records.
#[derive(Debug, Clone, Default)]
pub struct WriteSet {
    /// Spans whose records are deleted before `changes` are made. They are in order, and do not overlap.
    pub removed: Vec<Span>,
    /// By record key; `None` deletes.
    changes: BTreeMap<ChangedKey, Option<Bytes>>,
    /// Encoded [`Change`](super::Change)s that the records do not show.
    pub notes: Vec<u8>,
    /// As they are with the changes.
    pub totals: Totals,
    /// About how many bytes the changes take.
    pub bytes: u64,
    /// Whether they store new data.
    pub adds: bool,
    /// By how many bytes records have shrunk or gone.
    pub freed_bytes: u64,
    /// The latest end of a key that was removed as expired.
    pub removed_end_ms: u64,
    /// The earliest end of a key that is timed from now on.
    pub timed_end_ms: Option<u64>,
    /// Has all keys of `changes`.
    filter: Option<Box<KeyFilter>>,
    absences: Option<Box<Absences>>,
}

/// A Bloom filter of record keys.
#[derive(Debug, Clone)]
struct KeyFilter {
    bits: Filter,
    /// With so many changes it is built again, larger.
    capacity: usize,
}

impl WriteSet {
    /// One without changes, of records that have these totals.
    #[inline]
    pub fn over(totals: Totals) -> WriteSet {
        WriteSet { totals, ..WriteSet::default() }
    }

    pub(crate) fn insert(&mut self, record_key: Bytes, record: Option<Bytes>) {
        let size = |record: &Option<Bytes>| record.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let (key_bytes, record_bytes) = (CHANGE_BYTES + record_key.len() as u64, size(&record));
        self.bytes += record_bytes;
        if let Some(absences) = &mut self.absences {
            absences.on_change(&record_key);
        }
        if self.changes.len() >= self.filter.as_ref().map_or(FILTERED_COUNT_MIN, |filter| filter.capacity) {
            self.build_filter();
        }
        if let Some(filter) = &mut self.filter {
            filter.bits.insert(checksum(&record_key));
        }
        match self.changes.insert(ChangedKey { prefix: key_prefix(&record_key), bytes: record_key }, record) {
            Some(replaced) => self.bytes -= size(&replaced),
            None => self.bytes += key_bytes,
        }
    }
    #[cold]
    fn build_filter(&mut self) {
        let capacity = 4 * self.changes.len();
        let mut bits = Filter::with_capacity(capacity, FILTER_BITS_PER_KEY);
        self.changes.keys().for_each(|key| bits.insert(checksum(&key.bytes)));
        self.filter = Some(Box::new(KeyFilter { bits, capacity }));
    }
    pub(crate) fn remove(&mut self, span: Span) {
        if let Some(absences) = &mut self.absences {
            absences.on_removed(&span);
        }
        let covered: Vec<Bytes> = self.within(&span).map(|(record_key, _)| record_key.clone()).collect();
        for record_key in covered {
            let record = self.changes.remove(&record_key[..]).flatten().unwrap_or_default();
            self.bytes -= CHANGE_BYTES + (record_key.len() + record.len()) as u64;
        }
        self.bytes += CHANGE_BYTES + (span.from.len() + span.to.len()) as u64;
        let first = self.removed.partition_point(|known| known.to <= span.from);
        let end = self.removed.partition_point(|known| known.from < span.to);
        let joined = self
            .removed
            .drain(first..end.max(first))
            .fold(span, |all, known| Span { from: all.from.min(known.from), to: all.to.max(known.to) });
        self.removed.insert(first, joined);
    }
    /// The first removed span that ends behind a record key.
    fn removed_from(&self, record_key: &[u8]) -> Option<&Span> {
        self.removed.get(self.removed.partition_point(|span| span.to <= *record_key))
    }
    #[inline]
    fn removes(&self, record_key: &[u8]) -> bool {
        self.removed_from(record_key).is_some_and(|span| span.contains(record_key))
    }
    fn removes_in(&self, span: &Span) -> bool {
        self.removed_from(&span.from).is_some_and(|removed| removed.from < span.to)
    }
    /// What it makes of a record, if it changes that.
    #[inline]
    pub(super) fn get(&self, record_key: &[u8]) -> Option<Option<Bytes>> {
        let may_hold = self.filter.as_ref().is_none_or(|filter| filter.bits.may_hold(checksum(record_key)));
        let change = if may_hold { self.changes.get(record_key) } else { None };
        change.cloned().or_else(|| self.removes(record_key).then_some(None))
    }
    /// Its changes of single records in a span that is not reversed.
    fn within(&self, span: &Span) -> impl DoubleEndedIterator<Item = (&Bytes, &Option<Bytes>)> + use<'_> {
        let changes = self.changes.range::<[u8], _>((Included(&span.from[..]), Excluded(&span.to[..])));
        changes.map(|(key, record)| (&key.bytes, record))
    }

    /// Whether it changes this single record.
    pub(super) fn has_change(&self, record_key: &[u8]) -> bool {
        self.changes.contains_key(record_key)
    }

    /// Whether it changes no record.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.removed.is_empty()
    }

    /// Returns the page of all records in `span` with its changes, if it has any there. With more than about
    /// `limit` of those it ends the page and the span early.
    pub(super) fn apply_to(
        &self,
        page: &RecordPage,
        span: &mut Span,
        reverse: bool,
        limit: u32,
    ) -> Option<RecordPage> {
        let mut within = self.within(span);
        let mut changes = core::iter::from_fn(|| if reverse { within.next_back() } else { within.next() });
        let mut change = changes.next();
        if change.is_none() && !self.removes_in(span) {
            return None;
        }
        let (mut changed, mut index) = (PageWriter::new(page.len() + 1), 0);
        for count in 0.. {
            let comes_first =
                |key: &[u8]| change.is_none_or(|(next, _)| if reverse { key > next } else { key < next });
            while let Some((key, record)) = page.get(index).filter(|(key, _)| comes_first(key)) {
                if !self.removes(key) {
                    changed.push(key, record, || page.value(index));
                }
                index += 1;
            }
            let Some((key, record)) = change else { break };
            if count > limit {
                span.end_at(Span::bound_before(key, reverse), reverse);
                break;
            }
            index += usize::from(page.key(index) == Some(key));
            record.iter().for_each(|record| changed.push(key, record, || record.clone()));
            change = changes.next();
        }
        Some(changed.finish())
    }

    /// Its changes of single records.
    #[inline]
    pub fn records(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        self.changes.iter().map(|(key, record)| (&key.bytes[..], record.as_deref()))
    }

    pub(super) fn absences_mut(&mut self) -> &mut Absences {
        self.absences.get_or_insert_default()
    }

    /// Whether a watch names the step of these changes, and is wrong without it.
    #[inline]
    pub fn is_named_by_watch(&self) -> bool {
        self.absences.as_deref().is_some_and(Absences::has_watches)
    }

    /// The watches of deleted keys that were changed again. They have to [fail](super::Verdict::fail_watch).
    #[inline]
    pub fn broken_watches(&self) -> &[ResponseIndex] {
        self.absences.as_deref().map_or(&[], Absences::broken)
    }

    /// The hashes and versions of the keys that were watched as expired, and whose deletion is their last
    /// change.
    #[inline]
    pub fn deleted_versions(&self) -> impl Iterator<Item = (u32, Version)> {
        self.absences.as_deref().into_iter().flat_map(Absences::deleted_versions)
    }

    /// The same for one key.
    pub(super) fn deleted_version(&self, record_key: &[u8]) -> Option<Version> {
        self.absences.as_ref()?.deleted_version(record_key)
    }

    pub(super) fn append(&mut self, later: WriteSet) {
        if self.bytes == 0 && self.absences.is_none() {
            (self.removed, self.changes, self.bytes) = (later.removed, later.changes, later.bytes);
            self.filter = later.filter;
        } else {
            later.removed.into_iter().for_each(|span| self.remove(span));
            later.changes.into_iter().for_each(|(key, record)| self.insert(key.bytes, record));
            self.bytes += later.notes.len() as u64;
        }
        if let Some(absences) = later.absences {
            self.absences_mut().append(*absences);
        }
        self.notes.extend(later.notes);
        (self.totals, self.adds) = (later.totals, self.adds || later.adds);
        self.freed_bytes += later.freed_bytes;
        self.removed_end_ms = self.removed_end_ms.max(later.removed_end_ms);
        self.timed_end_ms = self.timed_end_ms.into_iter().chain(later.timed_end_ms).min();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::ops::Range;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn set_of(numbers: Range<u32>) -> WriteSet {
        let mut set = WriteSet::default();
        numbers.for_each(|number| set.insert(key(number), Some(key(number))));
        set
    }

    #[test]
    fn a_large_set_finds_all_its_changes_after_it_has_shrunk_and_grown() {
        let mut set = WriteSet::default();
        set.append(set_of(0..5_000));
        set.remove(Span { from: key(10), to: key(5_000) });
        for numbers in [5_000..5_010, 5_010..30_000] {
            let end = numbers.end;
            set.append(set_of(numbers));
            for number in 0..40_000 {
                let record = (!(10..5_000).contains(&number)).then(|| key(number));
                assert_eq!(set.get(&key(number)), (number < end).then_some(record), "{number} of {end}");
            }
        }
    }
}
