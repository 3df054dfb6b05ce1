//! Records which members acknowledged each write, and tells for which pairs of writes only the clocks decide the order.
//!
//! A sloppy quorum counts fallbacks, so two of them need not have a member in common: a fallback may take one write
//! while the owner is away, and the owner the next one before the hint arrives. The later write could then not know of
//! the earlier one, and the greater stamp wins, whichever it is. With 2W ≤ N that may happen to any two quorums. All others
//! have a member in common, and there the later write must win.

use super::history::{Outcome, Record};
use crate::base::{BTreeMap, VecSet};
use crate::version::Stamp;

/// See the module.
#[derive(Debug, Clone, Default)]
pub struct Voters {
    /// The members that said yes to a write before it was called done, by its stamp.
    by_stamp: BTreeMap<Stamp, VecSet<u32>>,
    /// Quorums of owners alone need not meet either: 2W ≤ N.
    may_part: bool,
}

impl Voters {
    /// For a cluster whose keyspaces have these N and W.
    pub fn new(n: u8, w: u8) -> Voters {
        Voters { may_part: 2 * w <= n, ..Voters::default() }
    }
    /// Notes a write that is called done. Its first ending counts: a copy that comes to its end later answers nobody.
    pub fn note(&mut self, stamp: Stamp, voters: &VecSet<u32>) {
        self.by_stamp.entry(stamp).or_insert_with(|| voters.clone());
    }
    /// Whether `first` was acknowledged before `second` began and must not win over it.
    pub fn must_yield(&self, first: &Record, second: &Record) -> bool {
        first.is_before(second) && !self.may_overrule(first, second)
    }
    /// Whether `first`, acknowledged before `second` began, may win over it all the same: their quorums
    /// need not have met, no member was in both, and the clocks say so.
    fn may_overrule(&self, first: &Record, second: &Record) -> bool {
        let done = |record: &Record| match record.outcome {
            Outcome::Done { hinted, stamp: Some(stamp) } => Some((hinted, stamp)),
            _ => None,
        };
        let (Some((first_hinted, first)), Some((second_hinted, second))) = (done(first), done(second)) else {
            return false;
        };
        if first <= second || (first_hinted + second_hinted == 0 && !self.may_part) {
            return false;
        }
        let (Some(one), Some(other)) = (self.by_stamp.get(&first), self.by_stamp.get(&second)) else {
            return false;
        };
        one.is_disjoint(other)
    }
}
