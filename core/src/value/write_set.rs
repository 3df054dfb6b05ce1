//! The changes of records that commands have made: what becomes a step.

use super::{Span, Totals};
use crate::base::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound::{Excluded, Included};

/// What a change takes in a step beside its key and its value, at most.
const CHANGE_BYTES: u64 = 8;

/// Changes of records.
#[derive(Debug, Clone, Default)]
pub struct WriteSet {
    /// Spans whose records are deleted before `changes` are made.
    pub removed: Vec<Span>,
    /// By record key; `None` deletes.
    pub changes: BTreeMap<Bytes, Option<Bytes>>,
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
}

impl WriteSet {
    pub(super) fn insert(&mut self, record_key: Bytes, record: Option<Bytes>) {
        let size = |record: &Option<Bytes>| record.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let (key_bytes, record_bytes) = (CHANGE_BYTES + record_key.len() as u64, size(&record));
        self.bytes += record_bytes;
        match self.changes.insert(record_key, record) {
            Some(replaced) => self.bytes -= size(&replaced),
            None => self.bytes += key_bytes,
        }
    }
    pub(super) fn remove(&mut self, span: Span) {
        let covered: Vec<Bytes> = self.within(&span).map(|(record_key, _)| record_key.clone()).collect();
        for record_key in covered {
            let record = self.changes.remove(&record_key).flatten().unwrap_or_default();
            self.bytes -= CHANGE_BYTES + (record_key.len() + record.len()) as u64;
        }
        self.bytes += CHANGE_BYTES + (span.from.len() + span.to.len()) as u64;
        self.removed.push(span);
    }
    /// What it makes of a record, if it changes that.
    #[inline]
    pub(super) fn get(&self, record_key: &[u8]) -> Option<Option<Bytes>> {
        let is_removed = || self.removed.iter().any(|span| span.contains(record_key));
        self.changes.get(record_key).cloned().or_else(|| is_removed().then_some(None))
    }
    /// Its changes of single records in a span that is not reversed.
    pub(super) fn within(&self, span: &Span) -> impl DoubleEndedIterator<Item = (&Bytes, &Option<Bytes>)> {
        self.changes.range::<[u8], _>((Included(&span.from[..]), Excluded(&span.to[..])))
    }
    /// Its changes of single records.
    #[inline]
    pub fn records(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.changes.iter().map(|(record_key, record)| (&record_key[..], record.as_deref()))
    }
    pub(super) fn append(&mut self, later: WriteSet) {
        if self.bytes == 0 {
            (self.removed, self.changes, self.bytes) = (later.removed, later.changes, later.bytes);
        } else {
            later.removed.into_iter().for_each(|span| self.remove(span));
            later.changes.into_iter().for_each(|(record_key, record)| self.insert(record_key, record));
        }
        (self.totals, self.adds) = (later.totals, self.adds || later.adds);
        self.freed_bytes += later.freed_bytes;
        self.removed_end_ms = self.removed_end_ms.max(later.removed_end_ms);
    }
}
