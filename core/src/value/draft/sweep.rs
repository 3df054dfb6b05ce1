//! Removes expired keys from a draft, in the order of the index of their ends.

use super::{Draft, Elements, ONE_BY_ONE_BYTES_MAX, Stop, Stored};
use crate::base::Micros;
use crate::value::layout::{End, Indexed, end_in, end_record};

/// Which keys a sweep removes.
#[derive(Debug, Clone, Copy)]
pub struct Sweeping {
    /// Its first place in the index.
    pub from: End,
    /// Those that have expired by this time.
    pub through_ms: u64,
    /// If set, only those that are timed in this [stretch](super::Time::stretch).
    pub stretch: Option<u64>,
    /// Whether it removes fields of hashes instead, by their own index.
    pub of_fields: bool,
}

impl Draft<'_> {
    /// Removes expired keys. `entries` are those of the index from the sweep's first place on, and `next` is the record key behind them
    /// if the index goes on. The draft may have no changes yet. Returns the place before which there was nothing to remove.
    pub fn sweep(
        &mut self,
        entries: &mut dyn Iterator<Item = (&[u8], &[u8])>,
        next: Option<&[u8]>,
        Sweeping { from, through_ms, stretch, of_fields }: Sweeping,
    ) -> End {
        if of_fields {
            self.sweep_fields(entries, next, through_ms);
            return from;
        }
        let mut rest = next.and_then(end_in).map_or((u64::MAX, 0), |(end, _)| end);
        let (mut first_kept, mut first_removed) = (None, None);
        for (record_key, record) in entries {
            let (Some((end, key)), indexed) = (end_in(record_key), Indexed::decode(record)) else { continue };
            if stretch.is_some() && indexed.stretch != stretch && end.0 <= through_ms {
                first_kept.get_or_insert(end);
                continue;
            }
            if end.0 > through_ms
                || self.latest.bytes > ONE_BY_ONE_BYTES_MAX
                || self.sweep_key(end, key, indexed.bytes).is_err()
            {
                rest = end;
                break;
            }
            first_removed.get_or_insert(end);
        }
        if from <= self.latest.totals.first_end {
            self.latest.totals.first_end = first_kept.unwrap_or(rest);
        }
        if stretch.is_some() {
            self.latest.removed_end_ms = 0; // No wall clock has decided that.
        }
        first_removed.unwrap_or(rest)
    }
    fn sweep_key(&mut self, end: End, key: &[u8], indexed_bytes: u64) -> Result<(), Stop> {
        // The first key has all the time that it needs. Otherwise a slow disk would never get past it.
        let (ends_at, is_first) = (self.budget.ends_at(), self.latest.bytes == 0);
        if is_first {
            self.budget.end_at(Micros(u64::MAX));
        }
        let stored = self.stored_of(key, indexed_bytes);
        let removed = stored.and_then(|(stored, elements)| self.remove_expired(end, key, stored, elements));
        if is_first {
            self.budget.end_at(ends_at);
        }
        removed
    }
    /// What a key of the index has stored. A string is not read, because the index has its size.
    pub(super) fn stored_of(
        &mut self,
        key: &[u8],
        indexed_bytes: u64,
    ) -> Result<(Stored, Option<Elements>), Stop> {
        match indexed_bytes {
            0 => self.entry(key).map(|entry| (entry.stored.unwrap_or_default(), entry.elements)),
            bytes => Ok((Stored { bytes, ..Stored::default() }, None)),
        }
    }
    pub(super) fn remove_expired(
        &mut self,
        end: End,
        key: &[u8],
        stored: Stored,
        elements: Option<Elements>,
    ) -> Result<(), Stop> {
        self.remove_indexed(end, key, stored, elements)?;
        self.note_removal(b'x', "expired", key);
        self.latest.totals.expired += 1;
        self.latest.removed_end_ms = self.latest.removed_end_ms.max(end.0);
        Ok(())
    }
    /// Removes a key that has an end.
    pub(super) fn remove_indexed(
        &mut self,
        end: End,
        key: &[u8],
        stored: Stored,
        elements: Option<Elements>,
    ) -> Result<(), Stop> {
        let watched_version = self.watched_version(end.1, key)?;
        match elements {
            Some(elements) => self.drop_elements(elements)?,
            None => self.latest.freed_bytes += stored.bytes,
        }
        self.index_field_ends(end.1, key, stored.field_ends, None);
        self.delete_key_record(end.1, key, watched_version);
        let set = &mut self.latest;
        set.insert(end_record(end, key), None);
        set.totals.remove(stored.bytes, stored.element_count, Some(end.0));
        Ok(())
    }
}
