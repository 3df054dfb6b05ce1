//! The index of hashes whose fields expire, and its sweep. A hash has one entry, at the end of its first field.

use super::{Draft, Entry, ONE_BY_ONE_BYTES_MAX, Stop};
use crate::base::Micros;
use crate::value::layout::{End, FieldEnds, Held, field_end_in, field_end_record};
use bytes::Bytes;

/// A sweep looks at its time and its size after so many fields of one hash.
const SLICE_COUNT: u64 = 256;
const BEHIND_ALL: End = (u64::MAX, 0);

impl Draft<'_> {
    /// Writes what is left of a hash whose fields have expired through that time. Every removal of expired fields ends here.
    ///
    /// The hash keeps its version, because clients saw the change when the fields expired.
    pub(in crate::value) fn expire_fields(
        &mut self,
        entry: Entry<'_>,
        rest: Option<Bytes>,
        through_ms: u64,
    ) -> Result<(), Stop> {
        let next = entry.live.clone().zip(rest).map(|(held, bytes)| Held { bytes, ..held });
        self.latest.removed_end_ms = self.latest.removed_end_ms.max(through_ms);
        self.note_removal(b'h', "hexpired", entry.key);
        if next.is_none() {
            self.notify(b'g', "del", entry.key);
        }
        self.store(entry, next)
    }
    /// Moves the entry of a key, which has this hash.
    pub(super) fn index_field_ends(
        &mut self,
        hash: u32,
        key: &[u8],
        old: Option<FieldEnds>,
        new: Option<FieldEnds>,
    ) {
        let [old, new] = [old, new].map(|ends| ends.map(|ends| (ends.first_ms, hash)));
        if let Some(end) = old.filter(|_| old != new) {
            self.latest.insert(field_end_record(end, key), None);
            self.latest.totals.remove_field_end();
        }
        if let Some(end) = new.filter(|_| old != new) {
            self.latest.insert(field_end_record(end, key), Some(Bytes::new()));
            self.latest.totals.add_field_end(end);
        }
    }
    /// [`Draft::sweep`] for this index.
    pub(super) fn sweep_fields(
        &mut self,
        entries: &mut dyn Iterator<Item = (&[u8], &[u8])>,
        next: Option<&[u8]>,
        through_ms: u64,
    ) {
        if !self.latest.totals.field_may_have_ended(through_ms) {
            return;
        }
        // A slice that has begun is finished. Otherwise a slow disk would never get through one.
        let ends_at = self.budget.ends_at();
        self.budget.end_at(Micros(u64::MAX));
        // The entries that the sweep writes lower it again.
        self.latest.totals.first_field_end = BEHIND_ALL;
        let mut entries = entries.filter_map(|(record_key, _)| field_end_in(record_key));
        let mut first = entries.next();
        while let Some((_, key)) = first.filter(|(end, _)| end.0 <= through_ms) {
            self.begin();
            let has_more = self.entry(key).and_then(|entry| self.sweep_hash(entry, through_ms, SLICE_COUNT));
            self.end(has_more.is_ok());
            if has_more == Ok(false) {
                first = entries.next();
            }
            if has_more.is_err() || self.latest.bytes > ONE_BY_ONE_BYTES_MAX || self.budget.time() >= ends_at
            {
                break;
            }
        }
        let rest = first.or(next.and_then(field_end_in)).map_or(BEHIND_ALL, |(end, _)| end);
        let totals = &mut self.latest.totals;
        totals.first_field_end = totals.first_field_end.min(rest);
        self.budget.end_at(ends_at);
    }
}
