//! Strong keys on full disks. A proposer says with each question whether its requests add data, so that a voter without space
//! refuses the promise already. Nothing was proposed then, and the client hears *not done*. Reads and deletions add nothing, and are
//! voted on within the reserve.

use crate::value::Update;

/// A smaller value fits wherever any does, so its size is not told.
const TOLD_BYTES_MIN: usize = 16 << 10;

/// [`crate::message::Vote::adds`] for a vote on these updates.
pub(super) fn added_by<'a>(updates: impl Iterator<Item = &'a Update>) -> Option<u32> {
    match updates.filter(|update| update.adds_data()).map(Update::bytes).max() {
        None => Some(0),
        Some(bytes) => (bytes >= TOLD_BYTES_MIN).then_some(bytes as u32),
    }
}
