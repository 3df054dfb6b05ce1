//! Finds the number of a record in memory by the hash of its key. Rows and memtables use it.
//!
//! It is one array with linear probing. A look-up reads one cache line whose address follows from the hash alone, so the lines
//! for many keys can be loaded at once. A general hash table reads two, one after the other.

use alloc::vec::Vec;

/// Entries hold 32 bits of the hash, so growing reads no keys, and few wrong records are looked at.
#[derive(Debug, Clone, Default)]
pub(super) struct HashIndex {
    /// The hash above, the number plus 1 below; 0 is free. None or a power of two of them, at most three quarters in use.
    entries: Vec<u64>,
    count: usize,
}

fn entry_of(hash: u32, number: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(number + 1)
}
fn hash_of(entry: u64) -> u32 {
    (entry >> 32) as u32
}

impl HashIndex {
    pub(super) fn len(&self) -> usize {
        self.count
    }
    pub(super) fn bytes(&self) -> u64 {
        self.entries.len() as u64 * 8
    }
    #[inline]
    fn wrap(&self, at: usize) -> usize {
        at & self.entries.len().wrapping_sub(1)
    }
    /// Loads the lines that look-ups of these hashes begin with.
    pub(super) fn touch(&self, hashes: &[u64]) -> u64 {
        hashes.iter().fold(0, |seen, hash| seen ^ self.entries.get(self.wrap(*hash as usize)).unwrap_or(&0))
    }
    /// The first number under `hash` that `is_it` accepts.
    #[inline]
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        self.probe(hash, is_it).map(|(_, number)| number)
    }
    #[inline(always)] // A call costs as much as the usual look-up.
    fn probe(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<(usize, u32)> {
        let mut at = self.wrap(hash as usize);
        loop {
            let entry = *self.entries.get(at)?;
            let number = (entry as u32).checked_sub(1)?;
            if hash_of(entry) == hash && is_it(number) {
                return Some((at, number));
            }
            at = self.wrap(at + 1);
        }
    }
    /// Adds a number below `u32::MAX`.
    #[inline]
    pub(super) fn insert(&mut self, hash: u32, number: u32) {
        self.reserve(self.count + 1);
        self.place(entry_of(hash, number));
        self.count += 1;
    }
    /// Makes room for so many entries in all.
    #[inline]
    pub(super) fn reserve(&mut self, count: usize) {
        if count > self.entries.len() / 4 * 3 {
            self.grow(count);
        }
    }
    #[cold]
    fn grow(&mut self, count: usize) {
        let entries = alloc::vec![0; (count + count / 3 + 4).next_power_of_two()];
        let old = core::mem::replace(&mut self.entries, entries);
        old.into_iter().filter(|entry| *entry != 0).for_each(|entry| self.place(entry));
    }
    #[inline]
    fn place(&mut self, entry: u64) {
        let mut at = self.wrap(hash_of(entry) as usize);
        while self.entries[at] != 0 {
            at = self.wrap(at + 1);
        }
        self.entries[at] = entry;
    }
    /// Source: Knuth, "The Art of Computer Programming", §6.4, algorithm R.
    pub(super) fn remove(&mut self, hash: u32, number: u32) {
        let Some((mut gap, _)) = self.probe(hash, |other| other == number) else { return };
        let mut at = self.wrap(gap + 1);
        while self.entries[at] != 0 {
            // A look-up stops at a gap, so an entry whose look-up passes it moves there.
            let start = hash_of(self.entries[at]) as usize;
            if self.wrap(at.wrapping_sub(start)) >= self.wrap(at.wrapping_sub(gap)) {
                self.entries[gap] = self.entries[at];
                gap = at;
            }
            at = self.wrap(at + 1);
        }
        self.entries[gap] = 0;
        self.count -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;

    #[test]
    fn an_index_agrees_with_a_list() {
        for seed in 0..60 {
            let mut random = Random::new(seed);
            // Few hashes around 0: they collide, and their entries wrap around the end of the array.
            let spread = random.between(1, 200);
            let hashes: Vec<u32> = (0..60).map(|_| (random.below(spread) as u32).wrapping_sub(9)).collect();
            let (mut index, mut is_in) = (HashIndex::default(), [false; 60]);
            for _ in 0..300 {
                let at = random.below(60) as usize;
                is_in[at] = !is_in[at];
                if is_in[at] {
                    index.insert(hashes[at], at as u32)
                } else {
                    index.remove(hashes[at], at as u32)
                }
                let found =
                    (0..).zip(&hashes).map(|(number, hash)| index.find(*hash, |it| it == number).is_some());
                assert!(found.eq(is_in), "seed {seed}");
            }
            assert_eq!(index.len(), is_in.iter().filter(|is_in| **is_in).count());
        }
    }
}
