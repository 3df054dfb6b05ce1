//! Keeps a partition of a cache within its limits: evicts keys that have an expiry, and gives keys one.
//!
//! Source: Redis's `volatile-ttl` and `volatile-random`. Differs: within a partition the order by expiry is
//! exact, random eviction is a hand that goes round the keys by hash, and a write never evicts its own keys.

use super::{Draft, Elements, Entry, ONE_BY_ONE_BYTES_MAX, Stop, Stored};
use crate::base::{Bug, Micros};
use crate::value::Span;
use crate::value::layout::{
    BEHIND_ENDS, BEHIND_KEYS, End, Held, Indexed, end_in, end_record, key_in, key_record,
};
use alloc::vec::{self, Vec};
use bytes::Bytes;

/// Records of one scan.
const PAGE_COUNT: u32 = 32;
/// When the hand has passed so many keys in a row that must stay, the index of expiries names the victims.
const PASSED_COUNT_MAX: u32 = 4 * PAGE_COUNT;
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
    /// Whether it evicts at random, and not the keys that expire soonest.
    pub is_random: bool,
}

/// How far an eviction goes.
#[derive(Debug, Clone, Copy)]
pub struct Eviction {
    /// Until the partition has this size.
    pub down_to: u64,
    /// Keys that expire later stay, unless eviction is random.
    pub through_ms: u64,
}

/// A walk over the keys of a partition, in the order of their hashes.
struct KeyWalk {
    rest: Span,
    page: vec::IntoIter<(Bytes, Bytes)>,
}

impl KeyWalk {
    fn starting_at(hash: u32) -> KeyWalk {
        let rest = Span { from: key_record(hash, b""), to: Bytes::from_static(BEHIND_KEYS) };
        KeyWalk { rest, page: vec::IntoIter::default() }
    }

    /// The next record key and record. It reads about `page_count` of them at once.
    fn advance(&mut self, draft: &mut Draft<'_>, page_count: u32) -> Result<Option<(Bytes, Bytes)>, Stop> {
        while self.is_between_pages() && !self.rest.is_empty() {
            self.page =
                draft.scan(&mut self.rest, false, page_count)?.entries().collect::<Vec<_>>().into_iter();
        }
        Ok(self.page.next())
    }

    fn is_between_pages(&self) -> bool {
        self.page.as_slice().is_empty()
    }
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
        Eviction { down_to, mut through_ms }: Eviction,
        until: Option<Micros>,
    ) -> Result<bool, Stop> {
        let reverse = self.sabotage.is(Bug::LatestExpiryEvicted);
        let step_bytes_max =
            until.map_or(self.step_bytes_max.saturating_sub(REMOVAL_BYTES), |_| ONE_BY_ONE_BYTES_MAX);
        if self.quota.is_some_and(|quota| quota.is_random) {
            if self.evict_at_hand(down_to, step_bytes_max, until)? {
                return Ok(true);
            }
            through_ms = u64::MAX;
        }
        let from = end_record(self.latest.totals.first_end, b"");
        let (mut rest, mut spared) = (Span { from, to: Bytes::from_static(BEHIND_ENDS) }, 0);
        while self.latest.totals.expiring > spared && !rest.is_empty() {
            for (record_key, record) in self.scan(&mut rest, reverse, PAGE_COUNT)?.iter() {
                let (end, key) = end_in(record_key).ok_or(Stop::Unreadable)?;
                let set = &mut self.latest;
                if spared == 0 && !reverse {
                    set.totals.first_end = end;
                }
                if set.has_change(&key_record(end.1, key)) {
                    spared += 1;
                } else if set.totals.bytes <= down_to || end.0 > through_ms || set.bytes > step_bytes_max {
                    return Ok(true);
                } else {
                    let stored = self.stored_of(key, Indexed::decode(record).bytes)?;
                    self.evict_key(end, key, stored)?;
                    if until.is_some_and(|until| self.budget.time() > until) {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Evicts the keys that the hand comes to. Returns `false` if it finds too few, and `true` if it has
    /// reached the size, or the limit of the step or of the time.
    fn evict_at_hand(
        &mut self,
        down_to: u64,
        step_bytes_max: u64,
        until: Option<Micros>,
    ) -> Result<bool, Stop> {
        let first = self.eviction_hand.unwrap_or_else(|| self.random().next_u64() as u32);
        let (mut walk, mut has_wrapped, mut passed) = (KeyWalk::starting_at(first), false, 0);
        while self.latest.totals.expiring > 0 && passed < PASSED_COUNT_MAX {
            let totals = &self.latest.totals;
            if totals.bytes <= down_to || self.latest.bytes > step_bytes_max {
                return Ok(true);
            }
            // These records hold the values, so a page has only about as many as have to go.
            let due = (totals.bytes - down_to) / (totals.bytes / totals.keys.max(1)).max(1);
            let page_count = (due + 2 + u64::from(passed)).min(PAGE_COUNT.into()) as u32;
            let Some((record_key, record)) = walk.advance(self, page_count)? else {
                if has_wrapped {
                    break;
                }
                (walk, has_wrapped) = (KeyWalk::starting_at(0), true);
                continue;
            };
            let (hash, key) = key_in(&record_key).ok_or(Stop::Unreadable)?;
            // It moves behind the victim, which would else go again as soon as it is written again.
            self.eviction_hand = Some(hash.wrapping_add(1));
            match Held::of_record(&record) {
                Ok(held @ Held { ends_ms: Some(end), .. }) if !self.latest.has_change(&record_key) => {
                    self.evict_key((end, hash), key, Stored::of(key, &record, &held))?;
                    passed = 0;
                    if until.is_some_and(|until| self.budget.time() > until) {
                        return Ok(true);
                    }
                }
                _ => passed += 1,
            }
        }
        Ok(false)
    }

    fn evict_key(
        &mut self,
        end: End,
        key: &[u8],
        (stored, elements): (Stored, Option<Elements>),
    ) -> Result<(), Stop> {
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
        let mut walk = KeyWalk::starting_at(first);
        while let Some((record_key, record)) = walk.advance(self, PAGE_COUNT)? {
            let (hash, key) = key_in(&record_key).ok_or(Stop::Unreadable)?;
            *from = hash;
            let evicts = self.latest.totals.bytes > down_to;
            if self.latest.bytes > ONE_BY_ONE_BYTES_MAX || !(evicts || may_write) {
                return Ok(());
            }
            if let Ok(mut held @ Held { ends_ms: None, .. }) = Held::of_record(&record) {
                let (stored, elements) = Stored::of(key, &record, &held);
                let entry = Entry::unstored(key, hash, Some(held.clone()));
                let mut entry = Entry { stored: Some(stored), elements, ..entry };
                if evicts {
                    self.store(entry, None)?;
                    self.count_eviction(key);
                } else {
                    self.limit_end(&mut entry, &mut held.ends_ms)?;
                    self.store(entry, Some(held))?;
                }
            }
            if walk.is_between_pages() && *from != first && self.budget.time() > until {
                return Ok(());
            }
        }
        *from = 0;
        Ok(())
    }
}
