//! Checks C2 for clients that gave up: a put that its client has given up on must not replace a write that was asked
//! for later and acknowledged.
//!
//! Nothing is claimed where clocks can explain it: for writes that are closer together than the clocks are apart, and
//! after a node has started again, because its clock then runs ahead for a while.

use super::FinalKey;
use super::history::{History, OpNumber, Record};
use crate::base::{BTreeMap, Micros};
use crate::sim::verdict::{Checker, Violation};
use alloc::{format, vec::Vec};

/// Puts by when their clients gave up on them.
#[derive(Debug, Clone, Default)]
pub struct AbandonedChecker(BTreeMap<OpNumber, Micros>);

impl AbandonedChecker {
    /// A client gave up, and its node had run all the while.
    pub fn on_given_up(&mut self, number: OpNumber, at: Micros) {
        self.0.insert(number, at);
    }
    /// Returns how many writes were given up on.
    pub fn write_count(&self, history: &History) -> usize {
        self.0.keys().filter(|number| history.get(**number).is_some_and(Record::is_write)).count()
    }
    /// Judges what a read has found that began at `read.started`: the value that `writer` wrote.
    pub fn on_read(
        &self,
        history: &History,
        writer: OpNumber,
        read: &Record,
        clocks_apart: Micros,
        at: Micros,
    ) -> Option<Violation> {
        let given_up = *self.0.get(&writer)?;
        let is_lost = |lost: &Record| {
            lost.key == read.key
                && lost.is_write()
                && lost.is_before(read)
                && lost.started > given_up + clocks_apart
        };
        let (lost, record) = history.iter().find(|(_, record)| is_lost(record))?;
        let text = format!(
            "the acknowledged write {} of key k{} (begun at {} ms, through {}) was replaced by write {}, on which its client had given up at {} ms",
            lost.0,
            record.key,
            record.started.as_millis(),
            record.node,
            writer.0,
            given_up.as_millis(),
        );
        Some(Violation { checker: Checker::C2, at, text })
    }
    /// Judges what is left of all keys, where the last write wins.
    pub fn judge(
        &self,
        history: &History,
        finals: &[FinalKey],
        clocks_apart: Micros,
        now: Micros,
    ) -> Vec<Violation> {
        let mut violations = Vec::new();
        for found in finals {
            let Some(there) = found.found(history).into_iter().find(|value| value.live) else { continue };
            if let Some(record) = history.get(there.writer) {
                let read = Record { started: now, ..record.clone() };
                violations.extend(self.on_read(history, there.writer, &read, clocks_apart, now));
            }
        }
        violations
    }
}
