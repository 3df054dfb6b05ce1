//! Which steps a journal has applied: the last one of each recent ballot.
//!
//! A ballot makes consecutive steps, and one for each index. So this list tells an owner that lags from one whose journal has *forked*,
//! also when the steps themselves are gone. A journal forks when old copies of folders vote again on steps that they have forgotten.
//!
//! Source: Kafka's leader epochs (KIP-101). Differs: a branch is dropped only with an operator's consent.

use super::StepId;
use crate::base::{DecodeError, MemberId, Reader, Writer};
use crate::message::Ballot;
use alloc::vec::Vec;

/// Most ballots in a history. A step of an earlier one is taken for a part of it.
const BALLOT_COUNT_MAX: usize = 32;

/// The last step of each ballot, in their order. It begins with step 0 for as long as it is complete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History(Vec<StepId>);

/// How much a member's branch of a fork counts, the most first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trust {
    /// Nothing speaks against its folder.
    #[default]
    Intact,
    /// It has worked with an old copy before that was found.
    Misled,
    /// Its folder is an old copy.
    Old,
}

impl Trust {
    /// That of a member, by the lists of a topology.
    pub fn of(member: MemberId, misled: &[MemberId], old_copies: &[MemberId]) -> Trust {
        match (old_copies.contains(&member), misled.contains(&member)) {
            (true, _) => Trust::Old,
            (false, true) => Trust::Misled,
            (false, false) => Trust::Intact,
        }
    }
}

impl History {
    /// The last step.
    pub fn last(&self) -> StepId {
        self.0.last().copied().unwrap_or_default()
    }
    /// The same, continued up to `step`.
    pub fn through(mut self, step: StepId) -> History {
        if self.0.last().is_none_or(|last| *last < step) {
            self.0.retain(|earlier| earlier.name != step.name);
            self.0.drain(..self.0.len().saturating_sub(BALLOT_COUNT_MAX - 1));
            self.0.push(step);
        }
        self
    }
    /// Whether a step is surely none of this history. Round 0 names no step, or records that wait to be replaced.
    pub fn lacks(&self, step: StepId) -> bool {
        match self.0.first().filter(|_| step.name.round > 0) {
            None => false,
            Some(first) if step.name < first.name => step.index >= first.index,
            Some(_) => !self.has(step),
        }
    }

    /// Whether a step is surely one of this history.
    pub fn has(&self, step: StepId) -> bool {
        self.0.iter().any(|last| last.name == step.name && last.index >= step.index)
    }

    /// Whether neither of two histories continues the other.
    pub fn is_forked_from(&self, other: &History) -> bool {
        self.lacks(other.last()) && other.lacks(self.last())
    }
    /// The first ballot that has made steps which `other` lacks.
    pub fn first_ballot_beside(&self, other: &History) -> Ballot {
        self.0.iter().find(|last| other.lacks(**last)).map_or(self.last().name, |last| last.name)
    }
    /// How many of its steps `other` lacks.
    pub fn step_count_beside(&self, other: &History) -> u64 {
        let shared = |own: &StepId| match other.0.iter().find(|theirs| theirs.name == own.name) {
            Some(theirs) => own.index.min(theirs.index),
            None if other.lacks(*own) => 0,
            None => own.index,
        };
        self.last().index.saturating_sub(self.0.iter().map(shared).max().unwrap_or(0))
    }
    /// The history that a merge keeps. Those with less trust count only where they continue the best of the others. Among equals the branch
    /// that began first is the original, if steps are synced. Otherwise a power cut has ended it.
    pub fn kept<'a>(all: &[(&'a History, Trust)], is_synced: bool) -> Option<&'a History> {
        let better = |one: &'a History, other: &'a History| {
            let wins = match is_synced && one.is_forked_from(other) {
                true => one.first_ballot_beside(other) < other.first_ballot_beside(one),
                false => one.last() >= other.last(),
            };
            if wins { one } else { other }
        };
        [Trust::Intact, Trust::Misled, Trust::Old].into_iter().fold(None, |base: Option<&History>, least| {
            let trusted = all.iter().filter(|(_, trust)| *trust <= least).map(|(history, _)| *history);
            trusted.filter(|history| base.is_none_or(|base| !base.is_forked_from(history))).reduce(better)
        })
    }
    /// Appends its bytes, on the wire and on disk: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.varint(self.0.len() as u64);
        self.0.iter().for_each(|step| step.encode(w));
    }
    /// Reads what [`History::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<History, DecodeError> {
        (0..r.count(4)?).try_fold(History::default(), |history, _| Ok(history.through(StepId::decode(r)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::Trust::*;
    use super::*;

    /// From pairs of a round and its last index.
    fn history(lasts: impl IntoIterator<Item = (u64, u64)>) -> History {
        [(0, 0)].into_iter().chain(lasts).fold(History::default(), |history, (round, index)| {
            history.through(StepId { name: Ballot { round, ..Ballot::default() }, index })
        })
    }

    #[test]
    fn a_lag_is_no_fork_however_long_it_is() {
        let long = history((1..100).map(|round| (round, 10 * round)));
        for lagging in [history([]), history([(1, 4)]), history([(89, 890), (90, 895)])] {
            assert!(!lagging.is_forked_from(&long));
            assert_eq!(History::kept(&[(&lagging, Intact), (&long, Old)], true), Some(&long));
        }
    }

    #[test]
    fn a_merge_keeps_current_folders_first_and_then_the_branch_that_began_first() {
        let copy = history([(1, 4), (500, 7)]);
        for original in [history([(1, 5)]), history((1..100).map(|round| (round, 10 * round)))] {
            assert_eq!(copy.step_count_beside(&original), 3);
            let kept = |trust: [Trust; 2], is_synced| {
                History::kept(&[(&copy, trust[0]), (&original, trust[1])], is_synced) == Some(&original)
            };
            assert!(kept([Old, Intact], true) && kept([Intact, Intact], true) && kept([Old, Old], true));
            assert!(!kept([Misled, Old], true) && !kept([Intact, Misled], true));
            assert!(kept([Old, Intact], false) && !kept([Intact, Intact], false));
        }
    }
}
