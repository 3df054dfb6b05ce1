//! Checks C2 for reads that find something: they see what was acknowledged before they began, or something newer, also
//! when an owner was away meanwhile and has come back.
//!
//! This is claimed only for `lww`, in runs without other faults than kills, while at most one node has been in trouble
//! since the write began, and where the quorums meet without that node.

use super::history::{OpNumber, Outcome, Record};
use crate::base::{BTreeMap, Micros};
use crate::sim::verdict::{Checker, Violation};
use crate::version::{Hlc, Stamp};
use alloc::{collections::VecDeque, format};

/// Writes remembered of each key: a read is held against those that ended before it.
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
struct Written {
    number: OpNumber,
    began: Micros,
    ended: Micros,
    stamp: Stamp,
}

/// Knows the latest acknowledged writes of each key.
#[derive(Debug, Clone, Default)]
pub struct StaleChecker(BTreeMap<u16, VecDeque<Written>>);

impl StaleChecker {
    /// An operation ended.
    pub fn on_ended(&mut self, number: OpNumber, record: &Record, quorum: Quorum, at: Micros) {
        let Outcome::Done { hinted, stamp: Some(stamp) } = record.outcome else { return };
        // One of the votes may be that of the node in trouble, or was a hint for it.
        let others = quorum.n.saturating_sub(1);
        let sure = quorum.w.saturating_sub(hinted.max(1));
        if !record.is_write() || sure + quorum.r.min(others) <= others {
            return;
        }
        let writes = self.0.entry(record.key).or_default();
        if writes.len() == WRITES_MAX {
            writes.pop_front();
        }
        writes.push_back(Written { number, began: record.started, ended: at, stamp });
    }
    /// A read was told of a cell whose latest write is of the time `found` and by `writer`. `troubled` counts the nodes in trouble since a time.
    pub fn on_read(
        &self,
        number: OpNumber,
        read: &Record,
        (found, writer): (Hlc, Option<OpNumber>),
        troubled: impl Fn(Micros) -> usize,
        at: Micros,
    ) -> Option<Violation> {
        let is_missed = |write: &&Written| {
            // A put that two owners were asked for may have been told the stamp that it had for the other one.
            let is_seen = write.stamp.hlc <= found || writer == Some(write.number);
            write.ended < read.started && !is_seen && troubled(write.began) <= 1
        };
        let missed = self.0.get(&read.key)?.iter().find(is_missed)?;
        let text = format!(
            "read {} of k{} through {}, begun at {} ms, did not see write {}, acknowledged at {} ms",
            number.0,
            read.key,
            read.node,
            read.started.as_millis(),
            missed.number.0,
            missed.ended.as_millis(),
        );
        Some(Violation { checker: Checker::C2, at, text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::sim::checkers::Asked;
    use crate::sim::script::NodeIndex;

    #[test]
    fn a_read_sees_what_was_acknowledged_before_it() {
        let stamp = |hlc| Stamp { hlc: Hlc(hlc), member: MemberId(0) };
        let record = |asked, started, outcome| {
            let (node, started) = (NodeIndex(0), Micros(started));
            Record { key: 3, node, asked, started, ended: None, outcome }
        };
        let written = |quorum, hinted| {
            let mut checker = StaleChecker::default();
            let outcome = Outcome::Done { hinted, stamp: Some(stamp(7)) };
            checker.on_ended(
                OpNumber(0),
                &record(Asked::Delete { seen: None }, 10, outcome),
                quorum,
                Micros(20),
            );
            checker
        };
        let misses = |checker: &StaleChecker, started, found, troubled| {
            let read = record(Asked::Read, started, Outcome::Unknown);
            checker.on_read(OpNumber(1), &read, (Hlc(found), None), |_| troubled, Micros(40)).is_some()
        };
        let checker = written(Quorum { n: 3, r: 2, w: 2 }, 1);
        assert!(misses(&checker, 30, 6, 1));
        assert!(!misses(&checker, 30, 7, 1) && !misses(&checker, 15, 6, 1), "seen, or not yet acknowledged");
        assert!(!misses(&checker, 30, 6, 2), "who keeps the hint may have been away");
        assert!(!misses(&written(Quorum { n: 3, r: 3, w: 1 }, 0), 30, 6, 1), "only the one away may have it");
    }
}
