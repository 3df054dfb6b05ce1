//! Sorts elements for `SORT` and geo searches. Its memory grows with the number of elements that are wanted, not with those that it sees.

use super::named::within_memory;
use super::run::Done;
use super::score::Score;
use crate::base::Order;
use crate::value::{BYTES_IN_UNIT, Draft};
use alloc::vec::Vec;
use bytes::Bytes;

/// An element. Elements are ordered by weight, then by text, and then as they came.
pub(super) struct Candidate {
    pub weight: Score,
    pub text: Option<Bytes>,
    pub element: Bytes,
    /// Its score in a geospatial index.
    pub score: Score,
}

impl Candidate {
    fn byte_count(&self) -> usize {
        self.element.len() + self.text.as_ref().map_or(0, Bytes::len)
    }
}

pub(super) struct Ranking {
    kept: Vec<Candidate>,
    /// Derived: about the memory of those.
    bytes: usize,
    count: u64,
    descends: Option<bool>,
}

impl Ranking {
    /// Keeps the first `count` elements. Without a direction it does not sort.
    pub fn new(count: u64, descends: Option<bool>) -> Ranking {
        Ranking { kept: Vec::new(), bytes: 0, count, descends }
    }
    pub fn push(&mut self, draft: &mut Draft<'_>, candidate: Candidate) -> Done {
        within_memory(&mut self.bytes, candidate.byte_count())?;
        self.kept.push(candidate);
        if self.kept.len() as u64 / 2 > self.count { self.prune(draft) } else { Ok(()) }
    }
    fn prune(&mut self, draft: &mut Draft<'_>) -> Done {
        if let Some(descends) = self.descends {
            let pass_units = (self.kept.len() / 8 + self.bytes / BYTES_IN_UNIT) as u64;
            draft.charge(pass_units * u64::from(self.kept.len().max(1).ilog2()))?;
            self.kept.order_by(|one, other| {
                let order = (one.weight, &one.text).cmp(&(other.weight, &other.text));
                if descends { order.reverse() } else { order }
            });
        }
        self.kept.truncate(usize::try_from(self.count).unwrap_or(usize::MAX));
        self.bytes = 0;
        self.kept.iter().try_for_each(|it| within_memory(&mut self.bytes, it.byte_count()))
    }
    pub fn finish(mut self, draft: &mut Draft<'_>) -> Done<Vec<Candidate>> {
        self.prune(draft).map(|()| self.kept)
    }
}
