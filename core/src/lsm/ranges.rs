//! Removed ranges of keys.
//!
//! A set of ranges hides records that are *older* than the memtable or table that it belongs to: the set of a memtable
//! hides frozen memtables and all tables, the set of a table hides older runs. Records beside it in the same memtable
//! or table are always newer than it, because a range removal takes the records that it covers out of the memtable at
//! once. So no sequence numbers are needed, and overlapping ranges are one range.

use crate::base::{DecodeError, Reader, Writer, compare};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;

/// What a range takes in memory beside its bounds.
const OVERHEAD_BYTES: usize = 64;

/// Disjoint ranges (`from` inclusive, `to` exclusive), in order, none touching the next.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ranges {
    all: Vec<(Bytes, Bytes)>,
    /// Derived: see [`Ranges::bytes`].
    bytes: u64,
}

fn bytes_of(ranges: &[(Bytes, Bytes)]) -> u64 {
    ranges.iter().map(|(from, to)| (from.len() + to.len() + OVERHEAD_BYTES) as u64).sum()
}

impl Ranges {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
    pub(super) fn as_slice(&self) -> &[(Bytes, Bytes)] {
        &self.all
    }
    /// The range that holds `key`.
    pub(super) fn covering(&self, key: &[u8]) -> Option<&(Bytes, Bytes)> {
        if self.all.is_empty() {
            return None;
        }
        let after = self.all.partition_point(|(from, _)| compare(from, key).is_le());
        self.all[..after].last().filter(|(_, to)| compare(key, to).is_lt())
    }
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        self.covering(key).is_some()
    }
    /// Whether all of `from..to` is removed.
    pub(super) fn covers_all(&self, from: &[u8], to: &[u8]) -> bool {
        self.covering(from).is_some_and(|(_, end)| to <= end)
    }

    /// Those that reach into `from..to`.
    pub(super) fn overlapping(&self, from: &[u8], to: &[u8]) -> &[(Bytes, Bytes)] {
        &self.all[self.indexes(from, Some(to))]
    }

    fn indexes(&self, from: &[u8], to: Option<&[u8]>) -> Range<usize> {
        let start = self.all.partition_point(|(_, end)| &end[..] <= from);
        start..start + self.all[start..].partition_point(|(begin, _)| to.is_none_or(|to| &begin[..] < to))
    }

    fn replace(&mut self, indexes: Range<usize>, with: &[(Bytes, Bytes)]) {
        self.bytes = self.bytes + bytes_of(with) - bytes_of(&self.all[indexes.clone()]);
        self.all.splice(indexes, with.iter().cloned());
    }

    pub(super) fn insert(&mut self, mut from: Bytes, mut to: Bytes) {
        if from >= to {
            return;
        }
        // Ranges that overlap or touch the new one become part of it.
        let start = self.all.partition_point(|(_, end)| *end < from);
        let end = self.all.partition_point(|(begin, _)| *begin <= to);
        if start < end {
            from = from.min(self.all[start].0.clone());
            to = to.max(self.all[end - 1].1.clone());
        }
        self.replace(start..end, &[(from, to)]);
    }

    /// Takes `from..to`, which is not empty, out of its ranges.
    pub(super) fn remove(&mut self, from: &[u8], to: &[u8]) {
        let indexes = self.indexes(from, Some(to));
        let overlapping = &self.all[indexes.clone()];
        let Some(((first, _), (_, last))) = overlapping.first().zip(overlapping.last()) else { return };
        let before = (&first[..] < from).then(|| (first.clone(), Bytes::copy_from_slice(from)));
        let behind = (to < &last[..]).then(|| (Bytes::copy_from_slice(to), last.clone()));
        self.replace(indexes, &before.into_iter().chain(behind).collect::<Vec<_>>());
    }

    pub(super) fn extend(&mut self, other: &Ranges) {
        for (from, to) in &other.all {
            self.insert(from.clone(), to.clone());
        }
    }
    /// The parts within `from..to`; `None` is no bound.
    pub(super) fn clipped(&self, from: &[u8], to: Option<&[u8]>) -> Ranges {
        let mut all = Vec::new();
        for (begin, end) in &self.all[self.indexes(from, to)] {
            let begin = if &begin[..] < from { Bytes::copy_from_slice(from) } else { begin.clone() };
            let end = match to {
                Some(to) if to < &end[..] => Bytes::copy_from_slice(to),
                _ => end.clone(),
            };
            all.push((begin, end));
        }
        Ranges { bytes: bytes_of(&all), all }
    }
    /// Bytes in memory, about.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
    pub(super) fn encode(&self, writer: &mut Writer<'_>) {
        writer.varint(self.all.len() as u64);
        for (from, to) in &self.all {
            writer.bytes(from);
            writer.bytes(to);
        }
    }
    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Ranges, DecodeError> {
        let mut all: Vec<(Bytes, Bytes)> = Vec::new();
        for _ in 0..reader.count(2)? {
            let from = reader.bytes()?;
            let to = reader.bytes()?;
            if from >= to || all.last().is_some_and(|(_, end)| &end[..] >= from) {
                return Err(reader.error("ranges in order"));
            }
            all.push((Bytes::copy_from_slice(from), Bytes::copy_from_slice(to)));
        }
        Ok(Ranges { bytes: bytes_of(&all), all })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn a_set_agrees_with_the_naive_bitmap() {
        for seed in 0..200 {
            let mut random = Random::new(seed);
            let (mut ranges, mut naive) = (Ranges::default(), [false; 40]);
            for _ in 0..random.below(12) {
                let from = random.below(40) as u8;
                let to = random.between(u64::from(from), 40) as u8;
                let inserts = from == to || random.chance(2, 3);
                match inserts {
                    true => ranges.insert(Bytes::copy_from_slice(&[from]), Bytes::copy_from_slice(&[to])),
                    false => ranges.remove(&[from], &[to]),
                }
                naive[from as usize..to as usize].fill(inserts);
            }
            let (low, high) = (random.below(40) as u8, random.below(40) as u8);
            let clipped = ranges.clipped(&[low], Some(&[high]));
            for key in 0..40u8 {
                assert_eq!(ranges.covers(&[key]), naive[key as usize], "seed {seed} key {key}");
                let inside = low <= key && key < high;
                assert_eq!(clipped.covers(&[key]), inside && naive[key as usize]);
            }
            let mut bytes = Vec::new();
            ranges.encode(&mut Writer(&mut bytes));
            assert_eq!(Ranges::decode(&mut Reader::new(&bytes)), Ok(ranges));
        }
    }
}
