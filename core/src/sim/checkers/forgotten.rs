//! Judges what a cache forgets: keys by eviction, and fields of a hash by expiry.
//!
//! The transactions of a hash tag are numbered. What differs between the end of one and the beginning of the next was done by the store.
//!
//! - C2: a key goes only if it has an expiry and the cache has a size, and not by its own write. Unless
//!   eviction is random, it does not go before one that expires sooner. A field goes only at its end.
//! - C3: nothing comes back or changes by itself, and no field outlives its end.
//! - C10: the values fit into the size. A single keyspace also comes down to a size that was lowered.

use super::findings::Judged;
use crate::base::BTreeMap;
use crate::ring::{CacheLimits, EvictionPolicy};
use crate::sim::verdict::Checker;
use alloc::format;

pub const CACHE_KEY_COUNT: usize = 18;
pub const FIELD_COUNT: usize = 6;
/// In place of an end, as Redis answers.
const ABSENT: i64 = -2;
const NEVER: i64 = -1;
/// The readings of a peer's clock may be off by so much.
const READING_MS: i64 = 200;
/// Sweeps must reach a lowered size within so many transactions that are at least so far apart.
const OVERSIZED_COUNT_MAX: u32 = 20;
const OVERSIZED_EVERY_MS: i64 = 100;

/// What a transaction does, to the key or the field of that number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Key(usize),
    SetField(usize),
    /// After so many milliseconds.
    ExpireField(usize, u64),
    IncrementField(usize),
    PersistField(usize),
    DeleteField(usize),
    /// To fields that nobody reads.
    OtherFields,
}

/// What a hash tag holds.
#[derive(Debug, Clone, Copy)]
pub struct Contents {
    /// The length and the end of each.
    keys: [(i64, i64); CACHE_KEY_COUNT],
    /// The end of each, and whether `HEXISTS` finds it.
    fields: [(i64, i64); FIELD_COUNT],
}

impl Contents {
    pub fn new(numbers: &[i64; 2 * (CACHE_KEY_COUNT + FIELD_COUNT)]) -> Contents {
        let pair = |at: usize| (numbers[2 * at], numbers[2 * at + 1]);
        Contents {
            keys: core::array::from_fn(pair),
            fields: core::array::from_fn(|at| pair(CACHE_KEY_COUNT + at)),
        }
    }
    /// At most the bytes of the values.
    fn least_bytes(&self) -> u64 {
        self.keys.iter().map(|(length, _)| *length as u64).sum()
    }
}

/// What was known of the limits when a transaction was sent, as indices into the list of all limits.
#[derive(Debug, Clone, Copy)]
pub struct Known {
    acknowledged: usize,
    /// No older ones may apply. One step by older limits may be recovered after an acknowledgement, so limits
    /// bind once a transaction is answered that was sent after it.
    binding: usize,
}

/// A transaction that was done.
#[derive(Debug, Clone, Copy)]
pub struct Observed {
    pub number: i64,
    pub now_ms: i64,
    pub change: Change,
    pub known: Known,
    pub before: Contents,
    pub after: Contents,
}

/// The checker of one hash tag.
#[derive(Debug, Clone)]
pub struct Forgotten {
    /// Whether the tag has the whole size for itself.
    is_single: bool,
    done: BTreeMap<i64, Observed>,
    /// See [`Known::binding`].
    binding: usize,
    /// How often in a row it was found above a lowered size, and when that was last counted.
    oversized: (u32, i64),
}

impl Forgotten {
    pub fn new(is_single: bool) -> Forgotten {
        Forgotten { is_single, done: BTreeMap::new(), binding: 0, oversized: (0, 0) }
    }

    /// What holds for a transaction that is sent now.
    pub fn known(&self, acknowledged: usize) -> Known {
        Known { acknowledged, binding: self.binding }
    }

    /// Judges a transaction, which is `None` if its answers are incomplete. `limits` are all that were ever
    /// requested, oldest first. Clocks differ by up to `skew_ms`.
    pub fn take(&mut self, observed: Option<Observed>, limits: &[CacheLimits], skew_ms: i64) -> Judged {
        let it = observed.ok_or((Checker::C1, "a transaction has too few answers".into()))?;
        if self.done.insert(it.number, it).is_some() {
            return Err((Checker::C1, format!("two transactions have the number {}", it.number)));
        }
        self.binding = self.binding.max(it.known.acknowledged);
        self.judge_size(&it, limits)?;
        judge_change(&it)?;
        for number in [it.number, it.number + 1] {
            if let Some((first, next)) = self.done.get(&(number - 1)).zip(self.done.get(&number)) {
                self.judge_keys(first, next, limits, skew_ms + READING_MS)?;
                judge_fields(first, next, skew_ms + READING_MS)?;
            }
        }
        Ok(())
    }

    fn judge_size(&mut self, it: &Observed, limits: &[CacheLimits]) -> Judged {
        let bytes = it.before.least_bytes();
        let exceeds = |limits: &[CacheLimits]| limits.iter().all(|it| bytes > bytes_allowed(it));
        let can_shrink = self.is_single && it.before.keys.iter().any(|(_, end)| *end >= 0);
        if !can_shrink || !exceeds(&limits[it.known.binding..]) {
            self.oversized.0 = 0;
        } else if it.now_ms >= self.oversized.1 + OVERSIZED_EVERY_MS {
            self.oversized = (self.oversized.0 + 1, it.now_ms);
        }
        if exceeds(limits) || self.oversized.0 > OVERSIZED_COUNT_MAX {
            return Err((Checker::C10, format!("it holds {bytes} bytes")));
        }
        Ok(())
    }

    fn judge_keys(&self, first: &Observed, next: &Observed, limits: &[CacheLimits], skew_ms: i64) -> Judged {
        let sized = || limits[first.known.binding..].iter().filter(|it| it.bytes_max > 0);
        let is_ordered = sized().all(|it| it.evict == EvictionPolicy::Soonest);
        // A sweep may evict the key that was just written.
        let has_sweeps = !self.is_single || !limits.is_sorted_by_key(bytes_allowed);
        let is_written = |key| first.change == Change::Key(key);
        for (key, (was, is)) in first.after.keys.into_iter().zip(next.before.keys).enumerate() {
            let is_sooner =
                |(other, (_, end)): (usize, &(i64, i64))| (0..was.1).contains(end) && !is_written(other);
            let (checker, what) = match () {
                () if was == is => continue,
                () if is != (0, ABSENT) => (Checker::C3, "has changed by itself"),
                () if was.1 == NEVER => (Checker::C2, "was evicted without an expiry"),
                () if was.1 <= next.now_ms + skew_ms => continue,
                () if sized().next().is_none() => (Checker::C2, "was evicted by a size that was removed"),
                () if is_ordered && next.before.keys.iter().enumerate().any(is_sooner) => {
                    (Checker::C2, "was evicted before a key that expires sooner")
                }
                () if !has_sweeps && is_written(key) => (Checker::C2, "was evicted by its own write"),
                () => continue,
            };
            return Err((
                checker,
                format!("k{key} {what} after transaction {}: {was:?}, then {is:?}", first.number),
            ));
        }
        Ok(())
    }
}

fn bytes_allowed(limits: &CacheLimits) -> u64 {
    if limits.bytes_max == 0 { u64::MAX } else { limits.bytes_max }
}

/// The effect of a transaction's own change on the fields.
fn judge_change(it: &Observed) -> Judged {
    for (field, ((was, _), is)) in it.before.fields.into_iter().zip(it.after.fields).enumerate() {
        let end = match it.change {
            Change::SetField(at) if at == field => NEVER,
            Change::DeleteField(at) if at == field => ABSENT,
            Change::IncrementField(at) if at == field && was == ABSENT => NEVER,
            Change::PersistField(at) if at == field && was != ABSENT => NEVER,
            Change::ExpireField(at, ttl_ms) if at == field && was != ABSENT => it.now_ms + ttl_ms as i64,
            _ => was,
        };
        if (0..it.now_ms).contains(&was) {
            return Err((Checker::C3, format!("f{field} outlives its end in transaction {}", it.number)));
        }
        if is != (end, i64::from(end != ABSENT)) {
            return Err((
                Checker::C2,
                format!("f{field} is {is:?} after transaction {}, and should end at {end}", it.number),
            ));
        }
    }
    Ok(())
}

fn judge_fields(first: &Observed, next: &Observed, skew_ms: i64) -> Judged {
    for (field, ((was, _), (is, _))) in first.after.fields.into_iter().zip(next.before.fields).enumerate() {
        if was != is && !(is == ABSENT && (0..=next.now_ms + skew_ms).contains(&was)) {
            let checker = if is == ABSENT { Checker::C2 } else { Checker::C3 };
            return Err((
                checker,
                format!("the end of f{field} is {was} after transaction {}, then {is}", first.number),
            ));
        }
    }
    Ok(())
}
