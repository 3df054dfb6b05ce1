//! Ranges of record keys, and a cache of the ranges that are known to be empty.
//!
//! A scan of a draft walks over the records that the draft has deleted. A queue deletes at the very place where it
//! scans next, so each pop of a step would walk over all earlier ones. [`Gaps`] lets a scan skip what an earlier one has found empty.

use super::{BEHIND_FIELD_ENDS, BEHIND_KEYS, key_head};
use crate::base::BTreeMap;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Bound::{Excluded, Included, Unbounded};

/// With more gaps all are forgotten.
const GAP_COUNT_MAX: usize = 4_096;

/// Names or keys with their values.
pub type Entries = Vec<(Bytes, Bytes)>;

/// The keys from one on, up to another one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Span {
    /// Inclusive.
    pub from: Bytes,
    /// Exclusive.
    pub to: Bytes,
}

/// The least key that is greater.
pub fn after(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
}

/// Whether the removed spans of a step, which are in order, are [all records](Span::of_all_records). No other
/// span has the records of keys.
#[inline]
pub fn is_flush(removed: &[Span]) -> bool {
    removed.first().is_some_and(|span| span.from < BEHIND_KEYS)
}

impl Span {
    /// The keys of a partition, their elements and both indexes.
    pub fn of_all_records() -> Span {
        Span::new(&key_head(0), BEHIND_FIELD_ENDS)
    }

    /// From one key up to another.
    pub fn new(from: &[u8], to: &[u8]) -> Span {
        Span { from: Bytes::copy_from_slice(from), to: Bytes::copy_from_slice(to) }
    }
    /// The same span with these bytes in front of its keys.
    pub fn behind(&self, prefix: &[u8]) -> Span {
        Span { from: [prefix, &self.from].concat().into(), to: [prefix, &self.to].concat().into() }
    }
    /// Whether it has no keys.
    pub fn is_empty(&self) -> bool {
        self.from >= self.to
    }
    /// Whether it has that key.
    pub fn contains(&self, key: &[u8]) -> bool {
        &self.from[..] <= key && key < &self.to[..]
    }
    /// The bound at which a scan begins, and the one at which it ends.
    pub(super) fn ends(&self, reverse: bool) -> (&Bytes, &Bytes) {
        if reverse { (&self.to, &self.from) } else { (&self.from, &self.to) }
    }
    /// The bound between a key and those that a scan meets before it.
    pub fn bound_before(key: &[u8], reverse: bool) -> Bytes {
        if reverse { after(key) } else { Bytes::copy_from_slice(key) }
    }
    /// Takes off and returns what a scan meets before a bound.
    pub fn take_until(&mut self, bound: Bytes, reverse: bool) -> Span {
        let bound = bound.max(self.from.clone()).min(self.to.clone());
        match reverse {
            true => Span { to: core::mem::replace(&mut self.to, bound.clone()), from: bound },
            false => Span { from: core::mem::replace(&mut self.from, bound.clone()), to: bound },
        }
    }

    /// Drops what a scan meets behind a bound that lies within it.
    pub(super) fn end_at(&mut self, bound: Bytes, reverse: bool) {
        *if reverse { &mut self.from } else { &mut self.to } = bound;
    }

    /// Where a scan goes on that was given `self` and has left `rest`.
    pub fn reached(&self, rest: &Span, reverse: bool) -> Bytes {
        if rest.is_empty() { self.ends(reverse).1.clone() } else { rest.ends(reverse).0.clone() }
    }
}

/// Spans without records: their ends by their beginnings, none touching the next. Derived state, which changes only what a scan costs.
#[derive(Debug, Clone, Default)]
pub(super) struct Gaps(BTreeMap<Bytes, Bytes>);

impl Gaps {
    /// The last gap that begins before a bound.
    fn below(&self, bound: core::ops::Bound<&[u8]>) -> Option<Span> {
        let (from, to) = self.0.range::<[u8], _>((Unbounded, bound)).next_back()?;
        Some(Span { from: from.clone(), to: to.clone() })
    }
    /// The first gap that a scan of `span` meets, or that lies behind it.
    fn first_in(&self, span: &Span, reverse: bool) -> Option<Span> {
        if reverse {
            return self.below(Excluded(&span.to));
        }
        self.below(Included(&span.from)).filter(|gap| gap.to > span.from).or_else(|| {
            let (from, to) = self.0.range::<[u8], _>((Excluded(&span.from[..]), Unbounded)).next()?;
            Some(Span { from: from.clone(), to: to.clone() })
        })
    }
    /// Takes the gaps off the front of a span. Returns what follows up to the next gap, unless nothing is left.
    pub fn next_part(&self, span: &mut Span, reverse: bool) -> Option<Span> {
        while !span.is_empty() {
            let Some(gap) = self.first_in(span, reverse) else { return Some(span.clone()) };
            let part = span.clone().take_until(gap.ends(reverse).0.clone(), reverse);
            if !part.is_empty() {
                return Some(part);
            }
            span.take_until(gap.ends(reverse).1.clone(), reverse);
        }
        None
    }
    /// A span has had this first record, or none.
    pub fn on_read(&mut self, mut read: Span, reverse: bool, first: Option<&[u8]>) {
        self.add(match first {
            Some(key) => read.take_until(Span::bound_before(key, reverse), reverse),
            None => read,
        });
    }
    fn add(&mut self, mut gap: Span) {
        if gap.is_empty() {
            return;
        }
        while let Some(other) = self.below(Included(&gap.to)).filter(|other| other.to >= gap.from) {
            self.0.remove(&other.from);
            gap = Span { from: gap.from.min(other.from), to: gap.to.max(other.to) };
        }
        self.insert(gap);
    }
    fn insert(&mut self, gap: Span) {
        if self.0.len() >= GAP_COUNT_MAX {
            self.0.clear();
        }
        if !gap.is_empty() {
            self.0.insert(gap.from, gap.to);
        }
    }
    /// A record is written.
    #[inline]
    pub fn on_put(&mut self, key: &[u8]) {
        if !self.0.is_empty() {
            self.split(key);
        }
    }
    fn split(&mut self, key: &[u8]) {
        let gap = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back();
        let Some(from) = gap.filter(|(_, to)| key < &to[..]).map(|(from, _)| from.clone()) else { return };
        let to = self.0.remove(&from).unwrap_or_default();
        self.insert(Span { from, to: Bytes::copy_from_slice(key) });
        self.insert(Span { from: after(key), to });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    /// Records by key, deleted ones as `false`, and how many a scan has looked at.
    #[derive(Default)]
    struct Engine(BTreeMap<Bytes, bool>, u64);

    impl Engine {
        fn first(&mut self, gaps: &mut Gaps, mut span: Span, reverse: bool, count: usize) -> Vec<Bytes> {
            let mut found = Vec::new();
            while found.len() < count
                && let Some(mut read) = gaps.next_part(&mut span, reverse)
            {
                let mut all = self.0.range(read.from.clone()..read.to.clone());
                let mut next = || if reverse { all.next_back() } else { all.next() };
                let page: Vec<_> = core::iter::from_fn(&mut next).take(3).collect();
                next()
                    .into_iter()
                    .for_each(|(key, _)| read.end_at(Span::bound_before(key, reverse), reverse));
                self.1 += page.len() as u64;
                let keys: Vec<Bytes> = page.into_iter().filter(|it| *it.1).map(|it| it.0.clone()).collect();
                span.take_until(read.ends(reverse).1.clone(), reverse);
                gaps.on_read(read, reverse, keys.first().map(|key| &key[..]));
                found.extend(keys);
            }
            found.truncate(count);
            found
        }
    }

    fn key(number: u64) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    #[test]
    fn a_scan_finds_the_same_with_gaps_as_without() {
        let (mut random, mut engine, mut gaps) = (Random::new(1), Engine::default(), Gaps::default());
        for _ in 0..20_000 {
            let (one, other, lives) = (key(random.below(200)), key(random.below(200)), random.chance(1, 4));
            if lives {
                gaps.on_put(&one);
            }
            engine.0.insert(one, lives);
            let (span, reverse) = (Span { from: key(random.below(200)), to: other }, random.chance(1, 2));
            let plain = engine.first(&mut Gaps::default(), span.clone(), reverse, 4);
            assert_eq!(engine.first(&mut gaps, span, reverse, 4), plain);
        }
    }

    #[test]
    fn a_priority_queue_does_not_walk_over_what_it_has_popped() {
        let (mut random, mut engine, mut gaps) = (Random::new(2), Engine::default(), Gaps::default());
        for round in 0..5_000 {
            let added = key(random.next_u64() >> 1);
            gaps.on_put(&added);
            engine.0.insert(added, true);
            if round >= 100 {
                let least = engine.first(&mut gaps, Span::new(&[], &[0xff]), false, 1);
                engine.0.insert(least[0].clone(), false);
            }
        }
        assert!(engine.1 < 5_000 * 8, "{} records were looked at", engine.1);
    }
}
