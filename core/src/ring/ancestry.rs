//! Which topologies a topology follows. Epochs order one history only: old copies of folders that have a majority decide
//! epochs of their own, and the history *forks*. A node never takes a topology of the other branch.

use crate::base::{DecodeError, Epoch, Reader, Writer};
use alloc::vec::Vec;

/// Most earlier topologies that one remembers. An older one is taken for its ancestor.
const ANCESTOR_COUNT_MAX: usize = 64;

/// An earlier topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ancestor {
    /// When the topology after it was proposed, in Unix milliseconds.
    pub ended_ms: u64,
    /// Its hash.
    pub hash: u64,
}

/// A topology's place in the history of its lineage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ancestry {
    /// Its epoch.
    pub epoch: Epoch,
    /// Its hash.
    pub hash: u64,
    /// Those of the epochs before it, the latest last.
    pub ancestors: Vec<Ancestor>,
}

impl Ancestor {
    /// Appends the bytes of a list, on the wire and on disk.
    pub fn encode_all(ancestors: &[Ancestor], w: &mut Writer<'_>) {
        w.varint(ancestors.len() as u64);
        for Ancestor { ended_ms, hash } in ancestors {
            w.varint(*ended_ms);
            w.u64(*hash);
        }
    }
    /// Reads what [`Ancestor::encode_all`] wrote.
    pub fn decode_all(r: &mut Reader<'_>) -> Result<Vec<Ancestor>, DecodeError> {
        (0..r.count(9)?).map(|_| Ok(Ancestor { ended_ms: r.varint()?, hash: r.u64()? })).collect()
    }
}

impl Ancestry {
    /// The ancestors of a topology that is proposed now to follow this one.
    pub fn continued(&self, now_ms: u64) -> Vec<Ancestor> {
        let kept = &self.ancestors[self.ancestors.len().saturating_sub(ANCESTOR_COUNT_MAX - 1)..];
        [kept, &[Ancestor { ended_ms: now_ms, hash: self.hash }]].concat()
    }
    /// Whether this history has another topology in that epoch.
    pub fn contradicts(&self, epoch: Epoch, hash: u64) -> bool {
        let own = if epoch == self.epoch { Some(self.hash) } else { self.at(epoch.0).map(|it| it.hash) };
        // The first topology of a restored backup takes its addresses from each start.
        epoch > Epoch(1) && own.is_some_and(|own| own != hash)
    }
    /// Whether neither of two topologies follows the other.
    pub fn is_forked_from(&self, other: &Ancestry) -> bool {
        self.contradicts(other.epoch, other.hash) || other.contradicts(self.epoch, self.hash)
    }
    /// Whether this branch of a fork began first. The other one was then decided by folders that had forgotten it.
    pub fn began_before(&self, other: &Ancestry) -> bool {
        let epoch = self.forked_after(other).0;
        match self.at(epoch).zip(other.at(epoch)) {
            Some((own, theirs)) => own < theirs,
            None => (self.epoch, self.hash) < (other.epoch, other.hash),
        }
    }
    /// The last epoch that two branches have in common, or the earliest that both remember.
    pub fn forked_after(&self, other: &Ancestry) -> Epoch {
        let mut epochs = self.epoch.0.saturating_sub(self.ancestors.len() as u64)..self.epoch.0;
        let differs =
            |epoch: &u64| self.at(*epoch).zip(other.at(*epoch)).is_some_and(|(own, theirs)| own != theirs);
        epochs.find(differs).map_or(self.epoch.min(other.epoch), Epoch)
    }
    fn at(&self, epoch: u64) -> Option<Ancestor> {
        let back = usize::try_from(self.epoch.0.checked_sub(epoch)?).ok()?;
        self.ancestors.get(self.ancestors.len().checked_sub(back)?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A topology for each of these times, which is also its hash.
    fn after(first: &Ancestry, times: impl IntoIterator<Item = u64>) -> Ancestry {
        times.into_iter().fold(first.clone(), |last, ms| Ancestry {
            epoch: Epoch(last.epoch.0 + 1),
            hash: ms,
            ancestors: last.continued(ms),
        })
    }

    #[test]
    fn the_branch_that_began_first_is_the_original_however_long_the_other_is() {
        let common = after(&Ancestry::default(), 1..5);
        for (own_count, other_count) in [(1, 1), (1, 30), (30, 1), (70, 80)] {
            let (original, copy) =
                (after(&common, 100..100 + own_count), after(&common, 900..900 + other_count));
            assert!(!common.is_forked_from(&original) && !copy.is_forked_from(&common));
            assert!(original.is_forked_from(&copy) && copy.is_forked_from(&original));
            assert!(original.began_before(&copy) && !copy.began_before(&original));
        }
        assert_eq!(after(&common, 100..300).ancestors.len(), ANCESTOR_COUNT_MAX);
    }
}
