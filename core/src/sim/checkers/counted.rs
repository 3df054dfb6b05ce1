//! Checks C2 for deletes that say whether there was a value: what was acknowledged before decides it, also when the owner
//! that was asked had missed that.
//!
//! Nothing is claimed of keys on which writes overlap, have no known end, or may have expired, nor where somebody stood in
//! for an owner. Neither is it of deletes with a context: an owner cannot tell what their coordinator has seen itself.

use super::history::{Asked, Ends, History, OpNumber, Outcome, Record};
use super::stale::Quorum;
use alloc::{format, string::String};

/// Judges a delete that was just answered. Returns `None` if the history leaves its count open.
pub fn judge_count(
    history: &History,
    number: OpNumber,
    existed: bool,
    quorum: Quorum,
) -> Option<Result<(), String>> {
    let delete = history.get(number).filter(|record| matches!(record.asked, Asked::Delete { seen: None }))?;
    let others = || {
        let is_other = |(other, record): &(OpNumber, &Record)| {
            *other != number && record.key == delete.key && record.asked != Asked::Read && record.may_count()
        };
        history.iter().filter(is_other)
    };
    let (last, write) = others().max_by_key(|(_, record)| record.started)?;
    let is_clear =
        write.is_before(delete) && others().all(|(other, record)| other == last || record.is_before(write));
    let is_by_owners = |record: &Record| matches!(record.outcome, Outcome::Done { hinted: 0, .. });
    if !is_clear || 2 * quorum.w <= quorum.n || !is_by_owners(write) || !is_by_owners(delete) {
        return None;
    }
    let was_there = match &write.asked {
        Asked::Put { ends: Ends::Never, .. } => true,
        Asked::Delete { .. } => false,
        _ => return None,
    };
    let text = format!(
        "delete {} of k{} through {}, begun at {} ms, was told that there was {} value, and write {} was the last before it",
        number.0,
        delete.key,
        delete.node,
        delete.started.as_millis(),
        if existed { "a" } else { "no" },
        last.0,
    );
    Some(if existed == was_there { Ok(()) } else { Err(text) })
}
