//! What only the maker of a step knows about the keys that the step deletes.
//!
//! A step has the last change of each record, and not the order of its commands. So it does not show whether
//! a key that it deletes was written behind a `WATCH`, or in place of a value that had expired.

use super::{Span, Version, key_in};
use crate::base::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;

/// Names a response among the answers of a step, by three indexes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResponseIndex {
    /// Of its request in the step.
    pub request: usize,
    /// Of its transaction in that request.
    pub transaction: usize,
    /// Of its command in that transaction.
    pub command: usize,
}

/// See the module. It is part of a write set, so it is taken back with that.
#[derive(Debug, Clone, Default)]
pub(super) struct Absences {
    /// By record key. Any change of the record removes its entry.
    keys: BTreeMap<Bytes, Absence>,
    /// The watches of the entries that were removed.
    broken: Vec<ResponseIndex>,
}

#[derive(Debug, Clone, Default)]
struct Absence {
    /// The watches that have found the key deleted.
    watches: Vec<ResponseIndex>,
    /// The version that was deleted, if a client has watched the key as expired.
    deleted: Option<Version>,
}

impl Absences {
    pub fn add_watch(&mut self, record_key: Bytes, watch: ResponseIndex) {
        self.keys.entry(record_key).or_default().watches.push(watch);
    }

    pub fn add_deleted(&mut self, record_key: Bytes, version: Version) {
        self.keys.entry(record_key).or_default().deleted = Some(version);
    }

    #[cold]
    pub fn on_change(&mut self, record_key: &[u8]) {
        self.broken.extend(self.keys.remove(record_key).into_iter().flat_map(|absence| absence.watches));
    }

    /// A removed span hides which of its keys were written before it, so all of them count as changed.
    pub fn on_removed(&mut self, span: &Span) {
        let broken = &mut self.broken;
        self.keys.retain(|record_key, absence| {
            let is_covered = span.contains(record_key);
            if is_covered {
                broken.append(&mut absence.watches);
            }
            !is_covered
        });
    }

    /// Adds those of a later write set, whose changes it has been told.
    pub fn append(&mut self, later: Absences) {
        self.broken.extend(later.broken);
        for (record_key, Absence { watches, deleted }) in later.keys {
            let absence = self.keys.entry(record_key).or_default();
            absence.watches.extend(watches);
            absence.deleted = absence.deleted.or(deleted);
        }
    }

    pub fn has_watches(&self) -> bool {
        self.keys.values().any(|absence| !absence.watches.is_empty())
    }

    pub fn broken(&self) -> &[ResponseIndex] {
        &self.broken
    }

    pub fn deleted_version(&self, record_key: &[u8]) -> Option<Version> {
        self.keys.get(record_key)?.deleted
    }

    /// Returns each deleted version, with the hash of its key.
    pub fn deleted_versions(&self) -> impl Iterator<Item = (u32, Version)> {
        self.keys.iter().filter_map(|(record_key, absence)| Some((key_in(record_key)?.0, absence.deleted?)))
    }
}
