//! Keeps a partition of a cache within its limits: evicts the keys that expire soonest, and gives keys an expiry.
//!
//! Source: Redis's `volatile-ttl`. Differs: within a partition the order is exact, and a write never evicts its own keys.

use super::{Draft, Entry, ONE_BY_ONE_BYTES_MAX, Stop, Stored};
use crate::base::{Bug, Micros};
use crate::value::Span;
use crate::value::layout::{
    BEHIND_ENDS, BEHIND_KEYS, End, Held, Indexed, end_in, end_record, key_in, key_record,
};
use bytes::Bytes;

/// Records of one scan.
const PAGE_COUNT: u32 = 32;
/// A write evicts up to so many bytes more than it needs, so that the next ones need not scan the index.
const AHEAD_BYTES_MAX: u64 = 32 << 10;
/// More than the removal of one key adds to a step that is nearly full.
const REMOVAL_BYTES: u64 = 256 << 10;

/// What the limits of a keyspace mean for one partition.
#[derive(Debug, Clone, Copy)]
pub struct Quota {
    /// A transaction that takes the partition above this size evicts as much as it adds.
    pub evict_above: u64,
    /// One that finds nothing to evict is refused above this size.
    pub refuse_above: u64,
    /// See [`crate::ring::CacheLimits::ttl_max_ms`].
    pub ttl_max_ms: u64,
}

/// How far an eviction goes.
#[derive(Debug, Clone, Copy)]
pub struct Eviction {
    /// Until the partition has this size.
    pub down_to: u64,
    /// Keys that expire later stay.
    pub through_ms: u64,
}

impl Draft<'_> {
    /// Ends a transaction before which the partition had so many bytes.
    pub(in crate::value) fn make_room(&mut self, quota: Quota, bytes_before: u64) -> Result<(), Stop> {
        let (bytes, allowed) = (self.latest.totals.bytes, quota.evict_above.max(bytes_before));
        if !self.latest.adds || bytes <= allowed {
            return Ok(());
        }
        let down_to = allowed - (allowed / 256).min(AHEAD_BYTES_MAX);
        let has_more = self.evict(Eviction { down_to, through_ms: u64::MAX }, None)?
            || (quota.ttl_max_ms > 0 && self.latest.totals.expiring < self.latest.totals.keys);
        // Sweeps evict what this step has no room for, and the keys that are older than the limit on lifetimes.
        let staying = if has_more { bytes - bytes_before } else { self.latest.totals.bytes };
        if staying > quota.refuse_above.max(bytes_before) { Err(Stop::KeyspaceFull) } else { Ok(()) }
    }
    /// Evicts keys, except those that the latest changes have written. Returns whether it has left a key that could be evicted.
    /// With `until` it ends between two keys once the budget's meter shows that.
    pub fn evict(
        &mut self,
        Eviction { down_to, through_ms }: Eviction,
        until: Option<Micros>,
    ) -> Result<bool, Stop> {
        let reverse = self.sabotage.is(Bug::LatestExpiryEvicted);
        let step_bytes_max =
            until.map_or(self.step_bytes_max.saturating_sub(REMOVAL_BYTES), |_| ONE_BY_ONE_BYTES_MAX);
        let from = end_record(self.latest.totals.first_end, b"");
        let (mut rest, mut spared) = (Span { from, to: Bytes::from_static(BEHIND_ENDS) }, 0);
        while self.latest.totals.expiring > spared && !rest.is_empty() {
            for (record_key, record) in self.scan(&mut rest, reverse, PAGE_COUNT)? {
                let (end, key) = end_in(&record_key).ok_or(Stop::Unreadable)?;
                let set = &mut self.latest;
                if spared == 0 && !reverse {
                    set.totals.first_end = end;
                }
                if set.changes.contains_key(&key_record(end.1, key)) {
                    spared += 1;
                } else if set.totals.bytes <= down_to || end.0 > through_ms || set.bytes > step_bytes_max {
                    return Ok(true);
                } else {
                    self.evict_key(end, key, Indexed::decode(&record).bytes)?;
                    if until.is_some_and(|until| self.budget.time() > until) {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }
    fn evict_key(&mut self, end: End, key: &[u8], indexed_bytes: u64) -> Result<(), Stop> {
        let (stored, elements) = self.stored_of(key, indexed_bytes)?;
        if end.0 <= self.time.removes_through_ms {
            return self.remove_expired(end, key, stored, elements);
        }
        self.remove_indexed(end, key, stored, elements).map(|()| self.count_eviction(key))
    }
    fn count_eviction(&mut self, key: &[u8]) {
        self.note_removal(b'e', "evicted", key);
        self.latest.totals.evicted += 1;
    }
    /// Brings the end that a key is about to get within the longest lifetime.
    pub(super) fn limit_end(&mut self, entry: &mut Entry<'_>, ends_ms: &mut Option<u64>) -> Result<(), Stop> {
        let ttl_max_ms = self.quota.map_or(0, |quota| quota.ttl_max_ms);
        if ttl_max_ms > 0 && ends_ms.is_none_or(|end| end > self.now_ms().saturating_add(ttl_max_ms)) {
            (*ends_ms, entry.has_span) = (Some(self.agreed_ms()?.saturating_add(ttl_max_ms)), true);
        }
        Ok(())
    }
    /// Visits the keys that lack an expiry because they are older than the limit on lifetimes. It evicts them while the partition is above
    /// `down_to`, and gives the others an expiry if it `may_write`. It begins at the hash `from`, and moves that on.
    pub fn limit_old_keys(
        &mut self,
        from: &mut u32,
        down_to: u64,
        may_write: bool,
        until: Micros,
    ) -> Result<(), Stop> {
        let first = *from;
        let mut rest = Span { from: key_record(first, b""), to: Bytes::from_static(BEHIND_KEYS) };
        while !rest.is_empty() {
            for (record_key, record) in self.scan(&mut rest, false, PAGE_COUNT)? {
                let (hash, key) = key_in(&record_key).ok_or(Stop::Unreadable)?;
                *from = hash;
                let evicts = self.latest.totals.bytes > down_to;
                if self.latest.bytes > ONE_BY_ONE_BYTES_MAX || !(evicts || may_write) {
                    return Ok(());
                }
                let Ok(mut held @ Held { ends_ms: None, .. }) = Held::of_record(&record) else { continue };
                let (stored, elements) = Stored::of(&record_key, &record, &held);
                let entry = Entry::unstored(key, hash, record_key.clone(), Some(held.clone()));
                let mut entry = Entry { stored: Some(stored), elements, ..entry };
                if evicts {
                    self.store(entry, None)?;
                    self.count_eviction(key);
                } else {
                    self.limit_end(&mut entry, &mut held.ends_ms)?;
                    self.store(entry, Some(held))?;
                }
            }
            if *from != first && self.budget.time() > until {
                return Ok(());
            }
        }
        *from = 0;
        Ok(())
    }
}
