//! When the keys of a tree expire, in bounded memory. A key expires without a write, so counting live keys needs this.
//!
//! Keys are counted in spans of time. With few different expiries each has a span of its own, and counts are exact. With more,
//! neighbouring spans are joined, and a key counts as live until its span ends or the key is collected. A count is never too low.

use crate::base::{DecodeError, Reader, Writer};
use alloc::vec::Vec;

/// Most spans. A write may look at all of them.
const SPAN_COUNT_MAX: usize = 32;

/// Keys that expire from `first_ms` to `last_ms`, both inclusive, in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
struct Span {
    first_ms: u64,
    last_ms: u64,
    count: u32,
}

/// Spans in order. None is empty, and none overlaps another.
#[derive(Debug, Clone, Default)]
pub struct Expiries(Vec<Span>);

impl Expiries {
    pub fn add(&mut self, end_ms: u64) {
        let at = self.place_of(end_ms);
        match self.0.get_mut(at) {
            Some(span) if span.first_ms <= end_ms => span.count += 1,
            _ => self.0.insert(at, Span { first_ms: end_ms, last_ms: end_ms, count: 1 }),
        }
        if self.0.len() > SPAN_COUNT_MAX {
            self.join();
        }
    }
    /// Takes out what was added.
    pub fn remove(&mut self, end_ms: u64) {
        let at = self.place_of(end_ms);
        let Some(span) = self.0.get_mut(at) else { return };
        span.count -= 1;
        if span.count == 0 {
            self.0.remove(at);
        }
    }
    /// Keys that are known to have expired at that time.
    pub fn expired_at(&self, now_ms: u64) -> u32 {
        self.0.iter().take_while(|span| span.last_ms <= now_ms).map(|span| span.count).sum()
    }
    /// A time by which some key has expired; the earliest that is known after `after_ms`.
    pub fn first_end_ms(&self, after_ms: u64) -> Option<u64> {
        self.0.get(self.place_of(after_ms + 1)).map(|span| span.last_ms)
    }
    /// As part of a tree's record.
    pub fn encode(&self, writer: &mut Writer<'_>) {
        writer.varint(self.0.len() as u64);
        for span in &self.0 {
            [span.first_ms, span.last_ms, u64::from(span.count)].into_iter().for_each(|it| writer.varint(it));
        }
    }
    pub fn decode(reader: &mut Reader<'_>) -> Result<Expiries, DecodeError> {
        let count = reader.count(3)?;
        let span = |_| {
            Ok(Span { first_ms: reader.varint()?, last_ms: reader.varint()?, count: reader.varint_u32()? })
        };
        (0..count).map(span).collect::<Result<_, _>>().map(Expiries)
    }
    /// The first span that does not end before that time.
    fn place_of(&self, end_ms: u64) -> usize {
        self.0.partition_point(|span| span.last_ms < end_ms)
    }
    /// Joins the neighbours for which that does the least harm: the fewest keys seem to live longer, by the shortest time.
    fn join(&mut self) {
        let harm = |at: &usize| {
            let (early, late) = (self.0[at - 1], self.0[*at]);
            (late.last_ms - early.last_ms).saturating_mul(u64::from(early.count))
        };
        let Some(at) = (1..self.0.len()).min_by_key(harm) else { return };
        let late = self.0.remove(at);
        let early = &mut self.0[at - 1];
        (early.last_ms, early.count) = (late.last_ms, early.count + late.count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn counts_are_exact_for_few_expiries_and_never_call_a_live_key_expired() {
        for (seed, different) in [(1, SPAN_COUNT_MAX as u64), (2, 100), (3, 100_000)] {
            let mut random = Random::new(seed);
            let (mut expiries, mut naive) = (Expiries::default(), Vec::new());
            for _ in 0..crate::base::tests::rounds(3_000) {
                if naive.is_empty() || random.chance(3, 5) {
                    naive.push(random.below(different));
                    expiries.add(naive[naive.len() - 1]);
                } else {
                    expiries.remove(naive.swap_remove(random.below(naive.len() as u64) as usize));
                }
                let now_ms = random.below(different);
                let expired = naive.iter().filter(|end_ms| **end_ms <= now_ms).count() as u32;
                assert!(expiries.expired_at(now_ms) <= expired);
                assert!(different > SPAN_COUNT_MAX as u64 || expiries.expired_at(now_ms) == expired);
                assert_eq!(expiries.expired_at(different) as usize, naive.len());
                assert!(expiries.0.len() <= SPAN_COUNT_MAX);
            }
            naive.into_iter().for_each(|end_ms| expiries.remove(end_ms));
            assert!(expiries.0.is_empty());
        }
    }

    #[test]
    fn keys_that_live_for_an_hour_do_not_hide_that_others_have_expired() {
        let mut expiries = Expiries::default();
        for written_ms in 0..10_000 {
            expiries.add(written_ms + if written_ms % 100 == 0 { 3_600_000 } else { 1_000 });
        }
        assert_eq!(expiries.expired_at(11_000), 9_900);
        assert!((4_400..=4_950).contains(&expiries.expired_at(6_000)), "{}", expiries.expired_at(6_000));
    }
}
