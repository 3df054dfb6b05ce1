//! The checkers, one file for each promise. `Checker` in `verdict.rs` says what C1 to C12 mean.
//!
//! They judge by what clients were told, what the trace says and what lies on the owners' disks, never by what a node
//! believes of itself. `all` hands them what happens, `keys` does that for the `history` of single keys, and
//! `findings` has the result. A workload with keys of its own feeds its checker itself.

mod all;
mod boundary;
mod counts;
mod findings;
mod history;
mod keys;

mod abandoned;
mod absent;
mod backups;
mod clocks;
mod counted;
mod deliveries;
mod forgotten;
mod functions;
mod gate;
mod jobs;
mod kept;
mod ledger;
mod linear;
mod lost;
pub(super) mod masters;
mod moves;
mod notified;
pub(crate) mod own_writes;
mod paxos;
mod progress;
mod quorum;
mod refills;
mod remembered;
mod salvage;
pub mod serial;
mod sharding;
mod stale;
mod told;
mod voters;

pub(super) mod bounds;
mod control;
mod held;
mod zombie;

pub(super) use all::Checkers;
pub(super) use backups::Backup;
pub(super) use boundary::{ends_order, has_lost_unsynced, promises_writes};
pub use control::ControlChecker;
pub use counts::{Check, Counts};
pub(super) use deliveries::{Deliveries, EntryId};
pub(super) use findings::{Findings, Judged};
pub(super) use forgotten::{CACHE_KEY_COUNT, Change, Contents, FIELD_COUNT, Forgotten, Known, Observed};
pub(super) use functions::{ChangeEnd, Code, FunctionHistory};
pub use held::HeldChecker;
pub(super) use history::outcome_of;
pub use history::{Asked, Ends, History, OpNumber, Outcome, Record, Seen, value_of, writer_of};
pub(super) use jobs::{Heard, Interval, Jobs, LIST_COUNT, Places, Taking};
pub(super) use kept::{KeyState, place_of};
pub(super) use ledger::{ACCOUNT_COUNT, Ledger, Transfer};
pub use linear::{Act, Call, Order, order_of};
pub use lost::lost_acks;
pub(super) use notified::{Notified, Writes};
pub use quorum::{Needed, QuorumChecker};
pub use voters::Voters;
pub use zombie::{inventions, zombies};

use crate::version::{Cell, Dot};
use alloc::vec::Vec;

/// How far clocks of honest nodes may lie apart: about an expiry nearer than this nothing is claimed.
pub const CLOCK_SLACK_MS: u64 = 1_500;

/// What a key holds at the end: what all owners agree on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinalKey {
    /// The key's index.
    pub key: u16,
    /// The merged cell; `None` when no owner holds one.
    pub cell: Option<Cell>,
    /// True wall time of the read.
    pub read_ms: u64,
}

/// A value found in a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Found {
    writer: OpNumber,
    dot: Dot,
    live: bool,
}

impl FinalKey {
    /// Values in the cell, expired ones among them. Bytes that nobody writes are left to [`inventions`].
    fn found(&self, history: &History) -> Vec<Found> {
        let siblings = self.cell.iter().flat_map(|cell| cell.siblings());
        siblings
            .filter_map(|sibling| {
                let writer = history.writer(self.key, sibling.value()?)?;
                Some(Found { writer, dot: sibling.dot, live: sibling.is_live(self.read_ms) })
            })
            .collect()
    }
}

/// The ends that a value may have got: its own, and those of `EXPIRE`s that were not over before it was written.
fn possible_ends<'a>(
    value: &'a Record,
    of_key: &'a [(OpNumber, &Record)],
) -> impl Iterator<Item = Ends> + 'a {
    let own = match &value.asked {
        Asked::Put { ends, .. } => Some(*ends),
        _ => None,
    };
    let changes = of_key.iter().filter_map(|(_, record)| match &record.asked {
        Asked::Expire { ends } if record.may_count() && !record.is_before(value) => Some(*ends),
        _ => None,
    });
    own.into_iter().chain(changes)
}

/// Whether the value may have ended by `at_ms`.
fn may_have_ended(value: &Record, of_key: &[(OpNumber, &Record)], at_ms: u64) -> bool {
    possible_ends(value, of_key).any(|ends| match ends {
        Ends::Never => false,
        Ends::At(end) => end <= at_ms + CLOCK_SLACK_MS,
        Ends::Kept => true,
    })
}

/// Whether the value must have ended by `at_ms`.
fn must_have_ended(value: &Record, of_key: &[(OpNumber, &Record)], at_ms: u64) -> bool {
    possible_ends(value, of_key).all(|ends| match ends {
        Ends::At(end) => end + CLOCK_SLACK_MS < at_ms,
        Ends::Never | Ends::Kept => false,
    })
}

/// Whether all that was acknowledged before a read may have been deleted or have ended by `at_ms`. Where members collect
/// what is dead, nothing is left of it then.
pub fn may_be_gone(history: &History, voters: &Voters, read: &Record, at_ms: u64) -> bool {
    let of_key: Vec<(OpNumber, &Record)> =
        history.iter().filter(|(_, record)| record.key == read.key).collect();
    let may_be_dead = |write: &Record| match write.asked {
        Asked::Delete { .. } => true,
        Asked::Put { .. } => may_have_ended(write, &of_key, at_ms),
        _ => false,
    };
    let is_replaced = |put: &Record| {
        let mut others = of_key.iter().map(|(_, other)| other);
        others.any(|other| other.may_count() && may_be_dead(other) && !voters.must_yield(other, put))
    };
    let mut puts = of_key.iter().map(|(_, put)| put).filter(|put| {
        // What a fallback took the owners hear later.
        matches!((&put.asked, put.outcome), (Asked::Put { .. }, Outcome::Done { hinted: 0, .. }))
            && put.ended.is_some_and(|end| end < read.started)
    });
    puts.all(|put| is_replaced(put))
}

/// The latest acknowledged write that began after `record` was acknowledged and that must have heard of it: proof that
/// it is superseded.
fn superseder<'a>(
    record: &Record,
    of_key: &[(OpNumber, &'a Record)],
    voters: &Voters,
) -> Option<(OpNumber, &'a Record)> {
    let later = of_key
        .iter()
        .filter(|(_, other)| other.is_write() && other.is_done() && voters.must_yield(record, other));
    later.max_by_key(|(_, other)| other.started).copied()
}

/// Operations by key, for checkers that go through all keys.
fn by_key(history: &History, keys: u16) -> Vec<Vec<(OpNumber, &Record)>> {
    let mut by_key: Vec<Vec<(OpNumber, &Record)>> = (0..keys).map(|_| Vec::new()).collect();
    for (number, record) in history.iter() {
        if let Some(of_key) = by_key.get_mut(usize::from(record.key)) {
            of_key.push((number, record));
        }
    }
    by_key
}

#[cfg(test)]
mod tests;
