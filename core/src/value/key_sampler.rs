//! Chooses a few of the keys that commands use, so that the hottest keys can be estimated.
//!
//! Each use of a key is chosen by chance. A fixed distance would always meet the same command of a client's loop.

use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// A sampler halves its chance after so many samples, so that a long script leaves few.
const HALVE_EVERY: usize = 32;

/// A use of a key, which stands for `weight` uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyUse {
    /// It may share its bytes with a client's buffer.
    pub key: Bytes,
    /// The inverse of the chance with which it was chosen.
    pub weight: u64,
}

/// The uses that a sampler has chosen. Most drafts choose none, and then this costs only a null pointer.
#[derive(Debug, Clone, Default)]
pub struct KeyUses(pub Vec<KeyUse>);

/// See the module. The default one chooses nothing.
#[derive(Debug, Clone, Default)]
pub struct KeySampler {
    /// Of a linear congruential generator, whose upper bits are good enough for this.
    state: u64,
    /// A use is chosen if the state is below this.
    threshold: u64,
    chosen: Option<Box<KeyUses>>,
}

impl KeySampler {
    /// Begins to choose one use in 2^`shift`.
    #[inline]
    pub fn start(&mut self, seed: u64, shift: u32) {
        (self.state, self.threshold) = (seed, u64::MAX >> shift);
    }

    /// A command uses a key. That is looked up only if it is chosen.
    #[inline]
    pub fn offer<'k>(&mut self, key: impl FnOnce() -> &'k Bytes) {
        self.state = self.state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        if self.state < self.threshold {
            self.choose(key());
        }
    }

    #[cold]
    fn choose(&mut self, key: &Bytes) {
        let KeyUses(chosen) = &mut **self.chosen.get_or_insert_default();
        chosen.push(KeyUse { key: key.clone(), weight: 1 << self.threshold.leading_zeros() });
        if chosen.len().is_multiple_of(HALVE_EVERY) {
            self.threshold >>= 1;
        }
    }

    /// Takes the uses that were chosen.
    #[inline]
    pub fn take(&mut self) -> Option<Box<KeyUses>> {
        self.chosen.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_loop_leaves_few_samples_that_add_up_to_its_uses() {
        let (keys, mut sampler) = ([Bytes::from("a"), Bytes::from("b")], KeySampler::default());
        sampler.offer(|| &keys[0]);
        assert!(sampler.take().is_none());
        sampler.start(1, 0);
        (0..1_000_000).for_each(|index| sampler.offer(|| &keys[index % 2]));
        let chosen = sampler.take().unwrap().0;
        assert!(chosen.len() < 600, "{}", chosen.len());
        for key in keys {
            let uses: u64 = chosen.iter().filter(|it| it.key == key).map(|it| it.weight).sum();
            assert!((300_000..700_000).contains(&uses), "{uses}");
        }
    }
}
