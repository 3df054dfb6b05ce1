//! Checks C2 for reads that find nothing: the key must have no write that was acknowledged before the read began.
//! Deleted and expired values leave cells, so this holds whatever was written since.

use super::history::{OpNumber, Outcome, Record};
use crate::base::{BTreeMap, Micros};
use crate::sim::verdict::{Checker, Violation};
use alloc::format;

/// Knows of each key since when a write to it is acknowledged.
#[derive(Debug, Clone, Default)]
pub struct AbsentChecker {
    /// By key: the end of the first acknowledged write, and its number.
    written: BTreeMap<u16, (Micros, OpNumber)>,
}

impl AbsentChecker {
    /// An operation ended. Of a write that fallbacks took the owners hear later, so it proves nothing yet.
    pub fn on_ended(&mut self, number: OpNumber, record: &Record, at: Micros) {
        if let Outcome::Done { hinted: 0, stamp: Some(_) } = record.outcome {
            self.written.entry(record.key).or_insert((at, number));
        }
    }
    /// A read was told that no owner holds anything.
    pub fn on_absent(&self, number: OpNumber, read: &Record, at: Micros) -> Option<Violation> {
        let (written_at, write) = self.written.get(&read.key).filter(|(end, _)| *end < read.started)?;
        let text = format!(
            "read {} of k{} through {}, begun at {} ms, was told that nothing is there, and write {} was acknowledged at {} ms",
            number.0,
            read.key,
            read.node,
            read.started.as_millis(),
            write.0,
            written_at.as_millis(),
        );
        Some(Violation { checker: Checker::C2, at, text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::checkers::Asked;
    use crate::sim::script::NodeIndex;

    #[test]
    fn nothing_is_there_only_before_the_first_write_has_ended() {
        let record = |asked, started, outcome| Record {
            key: 3,
            node: NodeIndex(0),
            asked,
            started: Micros(started),
            ended: None,
            outcome,
        };
        let hlc = crate::version::Hlc(1);
        let stamp = Some(crate::version::Stamp { hlc, member: crate::base::MemberId(0) });
        let mut checker = AbsentChecker::default();
        let read = |started| record(Asked::Read, started, Outcome::Unknown);
        let hinted = record(Asked::Delete { seen: None }, 1, Outcome::Done { hinted: 1, stamp });
        checker.on_ended(OpNumber(0), &hinted, Micros(2));
        assert_eq!(checker.on_absent(OpNumber(1), &read(5), Micros(6)), None, "a fallback may hold it");
        let done = record(Asked::Delete { seen: None }, 5, Outcome::Done { hinted: 0, stamp });
        checker.on_ended(OpNumber(2), &done, Micros(9));
        assert_eq!(checker.on_absent(OpNumber(3), &read(8), Micros(10)), None, "they overlap");
        let found = checker.on_absent(OpNumber(4), &read(10), Micros(11));
        assert_eq!(found.map(|violation| violation.checker), Some(Checker::C2));
    }
}
