//! How much of a backlog one `XREAD`, `XREADGROUP` or `XAUTOCLAIM` returns.
//!
//! The next such command continues where the last one has ended. So outside `MULTI` and scripts it ends
//! before the entry for which it would be refused. It must not end sooner, because programs take a short
//! answer for the end of the stream. The room that a client has been given so far and the time on a data
//! thread are no such limits: they stop the command, and it runs again with more.

use super::Id;
use crate::value::budget::Cutoff;
use crate::value::commands::collection::unpack;
use crate::value::commands::response::ITEM_WEIGHT;
use crate::value::commands::run::Run;
use crate::value::{ANSWER_BYTES_MAX, Draft};

/// A tag and a count.
const ARRAY_WEIGHT: u64 = 5 + ITEM_WEIGHT as u64;
/// A tag. The length and the bytes come on top.
const BULK_WEIGHT: u64 = 1 + ITEM_WEIGHT as u64;
/// Covers what surrounds the entries of one stream in an answer, except for its key.
pub(super) const FRAME_WEIGHT: u64 = 96;
/// Covers the changes for one more entry and for saving its group, with the longest names.
const SPARE_STEP_BYTES: u64 = 32 << 10;

/// What an id counts toward the limit of an answer.
pub(super) fn id_weight(id: Id) -> u64 {
    let digit_count = |number: u64| u64::from(number.checked_ilog10().unwrap_or(0)) + 1;
    BULK_WEIGHT + 2 + digit_count((id >> 64) as u64) + digit_count(id as u64)
}

/// What an entry counts toward the limit of an answer. Its record has each word behind its length already.
pub(super) fn entry_weight(id: Id, entry: &[u8]) -> u64 {
    2 * ARRAY_WEIGHT + id_weight(id) + entry.len() as u64 + 2 * BULK_WEIGHT * unpack(entry).count() as u64
}

/// Limits the entries of one command. The default takes them all.
#[derive(Default)]
pub(super) struct Portion {
    may_end: bool,
    /// When the command's time is over, unless it can run again with more.
    cutoff: Option<Cutoff>,
    /// Room in the answer that is held back for the first entries of later streams.
    pub reserved_weight: u64,
    /// Room in the step that is held back for streams that are not saved yet.
    pub reserved_step_bytes: u64,
}

impl Portion {
    pub fn begin(draft: &mut Draft<'_>) -> Portion {
        let cutoff = if draft.is_lone_call { draft.budget.allow_overtime() } else { None };
        Portion { may_end: draft.is_lone_call, cutoff, ..Portion::default() }
    }

    /// Whether a stream with new entries is left to the next command. That happens only if the first entries
    /// of all streams are too large together.
    pub fn skips_stream(&self, run: &Run<'_, '_>, first_weight: u64) -> bool {
        self.may_end && run.out.weight() > 0 && run.out.weight() + first_weight > u64::from(ANSWER_BYTES_MAX)
    }

    /// Whether the command ends rather than add `weight` to its answer. Callers ask before they change
    /// anything for an entry, and never for the first entry of a stream.
    pub fn ends_before(&self, run: &mut Run<'_, '_>, weight: u64) -> bool {
        let step_bytes = run.draft.latest().bytes + self.reserved_step_bytes + SPARE_STEP_BYTES;
        self.may_end
            && (run.out.weight() + weight + self.reserved_weight > u64::from(ANSWER_BYTES_MAX)
                || step_bytes > run.draft.step_bytes_max
                || self.cutoff.is_some_and(|cutoff| run.draft.budget.has_reached(cutoff)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{answer_entry, id_of};
    use super::*;
    use crate::base::Writer;
    use crate::value::commands::response::Builder;
    use alloc::{vec, vec::Vec};

    #[test]
    fn an_entry_weighs_what_it_adds_to_an_answer() {
        for (id, word_count, word_bytes) in [(1, 2, 0), (id_of(999, 10), 40, 127), (Id::MAX, 4, 20_000)] {
            let (mut entry, mut out) = (Vec::new(), Builder::new(ANSWER_BYTES_MAX));
            (0..word_count).for_each(|_| Writer(&mut entry).bytes(&vec![0; word_bytes]));
            answer_entry(&mut out, id, Some(&entry)).unwrap();
            assert_eq!(entry_weight(id, &entry), out.weight());
        }
    }
}
