//! Deletes all keys of a partition: each by its name, or all records as one span.
//!
//! A span costs the same for any number of keys. But it slows the engine until it is compacted, fails every
//! `WATCH` of an absent key, and ends the change feed. So few keys, and keys that are followed, go by name.

use super::{Draft, Entry, RECORD_UNITS, Stop, Stored};
use crate::base::Micros;
use crate::value::layout::{BEHIND_KEYS, Held, Totals, key_head, key_in};
use crate::value::{CHANGE_BYTES, Span};

/// Finding the names reads the values too. With more bytes that is done only for the change feed.
const NAMED_BYTES_MAX: u64 = 16 << 20;
/// The same with more scans, which a few keys among many deleted ones would take.
const SCAN_COUNT_MAX: u32 = 256;
/// Records of one scan.
const PAGE_COUNT: u32 = 512;

/// What a proposer tells a draft, so that it can choose between names and a span.
#[derive(Debug, Clone, Copy)]
pub struct Flushing {
    /// A flush of at most this many keys deletes them one by one, even if changes have no subscriber.
    pub keys_max: u32,
    /// Whether any node follows changes.
    pub is_followed: bool,
    /// How large a step the owners' disks take.
    pub room_bytes: u64,
}

impl Draft<'_> {
    /// Deletes all keys, also those that have expired.
    pub(in crate::value) fn flush(&mut self) -> Result<(), Stop> {
        let Totals { keys, bytes, .. } = self.latest.totals;
        if keys == 0 {
            return Ok(());
        }
        let flushing = self.flushing.ok_or(Stop::NeedsStep)?;
        let is_small = keys <= u64::from(flushing.keys_max) && bytes <= NAMED_BYTES_MAX;
        if (is_small || flushing.is_followed) && self.try_flush_by_name(flushing)? {
            return Ok(());
        }
        self.remove_all();
        Ok(())
    }

    /// Removes all records as one span, if there are any.
    pub fn remove_all(&mut self) {
        let totals @ Totals { bytes, last_id, expired, evicted, .. } = self.latest.totals;
        if totals.has_records() {
            self.latest.remove(Span::of_all_records());
            self.latest.freed_bytes += bytes;
            self.latest.totals = Totals { last_id, expired, evicted, ..Totals::default() };
        }
    }

    /// Returns false, and has changed nothing, if the names exceed a limit or cannot be read. They get half
    /// of the room and of the time, so that the rest of the transaction has some too.
    fn try_flush_by_name(&mut self, flushing: Flushing) -> Result<bool, Stop> {
        let (ends_at, stop) = (self.budget.ends_at(), self.stop);
        let bytes_max = self.step_bytes_max.min(flushing.room_bytes).saturating_sub(self.latest.bytes) / 2;
        match self.budget.left() {
            Micros(0) => return Err(Stop::TooLong),
            Micros(left) if self.budget.is_last_attempt => self.budget.end_at(ends_at - Micros(left / 2)),
            _ => {}
        }
        self.begin();
        let deleted =
            self.delete_each(bytes_max, if flushing.is_followed { u32::MAX } else { SCAN_COUNT_MAX });
        self.end(deleted.is_ok());
        self.budget.end_at(ends_at);
        self.stop = stop;
        match deleted {
            Err(Stop::TooLarge | Stop::Unreadable) => Ok(false),
            Err(Stop::TooLong) if self.budget.is_last_attempt => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }

    fn delete_each(&mut self, bytes_max: u64, scan_count_max: u32) -> Result<(), Stop> {
        let (mut rest, mut scan_count) = (Span::new(&key_head(0), BEHIND_KEYS), 0);
        loop {
            let keys = self.latest.totals.keys;
            if self.latest.bytes + keys * CHANGE_BYTES > bytes_max || scan_count == scan_count_max {
                return Err(Stop::TooLarge);
            }
            if keys == 0 {
                return Ok(());
            }
            if rest.is_empty() {
                return Err(Stop::Unreadable);
            }
            scan_count += 1;
            self.charge(u64::from(PAGE_COUNT) / 4)?;
            for (record_key, record) in self.scan(&mut rest, false, PAGE_COUNT)?.entries() {
                self.charge(RECORD_UNITS)?;
                let (hash, key) = key_in(&record_key).ok_or(Stop::Unreadable)?;
                let held = Held::of_record(&record).map_err(|_| Stop::Unreadable)?;
                let (stored, elements) = Stored::of(key, &record, &held);
                let entry = Entry::unstored(key, hash, None);
                self.store(Entry { stored: Some(stored), elements, ..entry }, None)?;
                match self.time.agreed_ms.is_none_or(|now_ms| held.lives_at(now_ms)) {
                    true => self.note_removal(b'g', "del", key),
                    false => self.note_removal(b'x', "expired", key),
                }
            }
        }
    }
}
