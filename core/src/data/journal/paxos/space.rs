//! Which steps a full disk refuses. A disk keeps a reserve that only steps which free space may use.
//!
//! Nothing here bears on safety: an acceptor may refuse any step. It keeps deletions possible on full disks.

use crate::data::context::Context;
use crate::data::store::is_sliced;
use crate::lsm::Purpose;
use crate::message::Step;

/// A removal of more bytes may find no space where a smaller one does.
const SMALL_BYTES: usize = 16 << 10;

/// Returns how much of the disk's reserve a change may use.
#[inline]
pub fn purpose_of(adds: bool, freed_bytes: u64) -> Purpose {
    match (adds, freed_bytes) {
        (true, _) => Purpose::Adding,
        (false, 0) => Purpose::Tombstone,
        (false, _) => Purpose::Removal,
    }
}

/// Returns how much of the reserve a vote may use. A recovered step gets more, because it may be committed,
/// and then it blocks all later steps, deletions too.
pub fn purpose_of_vote(step: &Step, is_recovered: bool) -> Purpose {
    // A step without changes is how a refusal is answered, so it must pass wherever a deletion does.
    let is_empty = step.change_size().0 == 0 && step.removed.is_empty();
    if !step.adds && (is_empty || is_recovered) {
        return Purpose::Removal;
    }
    let least = if is_recovered { Purpose::WriteBack } else { Purpose::Adding };
    purpose_of(step.adds, step.freed_bytes).max(least)
}

/// Whether a step is given up if the owners have no space. Even a large removal has to be stored before it
/// frees anything. Only a small removal waits for space, since no deletion behind it could pass either.
pub fn needs_space(step: &Step, is_recovered: bool) -> bool {
    let is_removal = purpose_of_vote(step, is_recovered) == Purpose::Removal;
    !is_recovered && (!is_removal || step.bytes().len() > SMALL_BYTES)
}

/// Whether this node has no space for a new step, and should not propose it.
pub fn lacks_own_space(cx: &mut Context, step: &Step) -> bool {
    let slice_bytes = if is_sliced(step, cx.config().slice_changes) { step.change_size().1 } else { 0 };
    let bytes = (step.bytes().len() + slice_bytes) as u64;
    needs_space(step, false)
        && match step.adds {
            true => cx.store.lacks_space_for(bytes) && !cx.store.awaits_space(bytes),
            false => cx.store.lacks_reserve_for(purpose_of_vote(step, false), step.bytes().len() as u64),
        }
}
