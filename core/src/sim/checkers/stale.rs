//! Checks C2 for reads with R + W > N: a read sees every write that was acknowledged before it began, or one
//! that has replaced it. That holds under all faults, unless a fallback has taken an owner's place in either.
//!
//! With a fallback it is still demanded of an owner that was killed and has come back, because that waits for
//! its hints: while only one node has been in trouble since the write, and the quorums meet without it.

use super::history::{OpNumber, Outcome, Record};
use crate::base::{BTreeMap, Micros};
use crate::version::Stamp;
use alloc::{format, string::String, vec::Vec};

/// A read is held against so many of the latest writes of its key.
const WRITES_MAX: usize = 8;

/// N, R and W.
#[derive(Debug, Clone, Copy)]
pub struct Quorum {
    /// Owners.
    pub n: u8,
    /// Answers to a read.
    pub r: u8,
    /// Acknowledgements of a write.
    pub w: u8,
}

/// An acknowledged write.
#[derive(Debug, Clone)]
pub struct Written {
    pub number: OpNumber,
    pub stamp: Stamp,
    began: Micros,
    ended: Micros,
    is_sloppy: bool,
    /// Its quorum meets that of each read even without any one node.
    spares_one: bool,
}

/// Knows the acknowledged writes of each key.
#[derive(Debug, Clone, Default)]
pub struct StaleChecker(BTreeMap<u16, Vec<Written>>);

impl StaleChecker {
    pub fn on_ended(&mut self, number: OpNumber, record: &Record, quorum: Quorum, at: Micros) {
        let (Outcome::Done { hinted, stamp: Some(stamp) }, true) = (record.outcome, record.is_write()) else {
            return;
        };
        // One of the votes may be that of the node in trouble, or was a hint for it.
        let others = quorum.n.saturating_sub(1);
        let spares_one = quorum.w.saturating_sub(hinted.max(1)) + quorum.r.min(others) > others;
        let written =
            Written { number, stamp, began: record.started, ended: at, is_sloppy: hinted > 0, spares_one };
        self.0.entry(record.key).or_default().push(written);
    }

    /// Judges a read. Returns `None` if no write is promised to it. `is_calm_since` says whether the only
    /// fault since a time was the kill of one node.
    pub fn on_read(
        &self,
        (number, read): (OpNumber, &Record),
        is_sloppy: bool,
        is_calm_since: impl Fn(Micros) -> bool,
        is_seen: impl Fn(&Written) -> bool,
    ) -> Option<Result<(), String>> {
        let is_promised = |write: &&Written| {
            !(is_sloppy || write.is_sloppy) || (write.spares_one && is_calm_since(write.began))
        };
        let earlier = self.0.get(&read.key)?.iter().rev().filter(|write| write.ended < read.started);
        let mut promised = earlier.filter(is_promised).take(WRITES_MAX).peekable();
        promised.peek()?;
        let Some(missed) = promised.find(|write| !is_seen(write)) else { return Some(Ok(())) };
        Some(Err(format!(
            "read {} of k{} through {}, begun at {} ms, did not see write {}, acknowledged at {} ms",
            number.0,
            read.key,
            read.node,
            read.started.as_millis(),
            missed.number.0,
            missed.ended.as_millis()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::sim::{Asked, NodeIndex};
    use crate::version::Hlc;

    fn record(asked: Asked, started: u64, outcome: Outcome) -> Record {
        Record { key: 3, node: NodeIndex(0), asked, started: Micros(started), ended: None, outcome }
    }

    /// A write of three owners is acknowledged at the time 20.
    fn written(r: u8, w: u8, hinted: u8) -> StaleChecker {
        let mut checker = StaleChecker::default();
        let outcome = Outcome::Done { hinted, stamp: Some(Stamp { hlc: Hlc(7), member: MemberId(0) }) };
        let write = record(Asked::Delete { seen: None }, 10, outcome);
        checker.on_ended(OpNumber(0), &write, Quorum { n: 3, r, w }, Micros(20));
        checker
    }

    #[test]
    fn a_read_of_owners_sees_what_owners_have_acknowledged_under_any_faults() {
        let is_right = |started, is_seen| {
            let read = record(Asked::Read, started, Outcome::Unknown);
            written(3, 1, 0).on_read((OpNumber(1), &read), false, |_| false, |_| is_seen).map(|it| it.is_ok())
        };
        assert_eq!(
            [is_right(30, true), is_right(30, false), is_right(15, false)],
            [Some(true), Some(false), None]
        );
    }

    #[test]
    fn a_fallback_excuses_a_read_unless_only_one_node_was_away() {
        let read = record(Asked::Read, 30, Outcome::Unknown);
        let is_judged = |checker: StaleChecker, is_sloppy, is_calm| {
            checker.on_read((OpNumber(1), &read), is_sloppy, |_| is_calm, |_| false).is_some()
        };
        assert!(is_judged(written(2, 2, 1), false, true));
        assert!(!is_judged(written(2, 2, 1), false, false), "the node with the hint may have been away");
        assert!(!is_judged(written(3, 1, 0), true, true), "only the node that is away may have it");
    }
}
