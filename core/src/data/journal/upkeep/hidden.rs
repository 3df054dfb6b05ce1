//! Says when a journal without slots is emptied: the targets after an attempt to shard their keyspace has failed, and the
//! source after the switch.

use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::ring::{Stage, StopReason};
use crate::value::Phase;

/// Returns the phase that a journal should have, if its records have to go.
pub fn emptied_phase(cx: &Context, id: JournalId) -> Option<Phase> {
    let (topology, state) = (&cx.view().topology, &cx.store.journal(id).state);
    if !topology.is_hidden(id.keyspace, id.partition) {
        return None;
    }
    let phase = state.summary.totals.phase;
    match topology.stage_of(id.keyspace) {
        _ if topology.was_single(id.keyspace) => {
            (phase != Phase::Retired && state.applied.index > 0).then_some(Phase::Retired)
        }
        // After a loss the targets may have more than the source, so they stay until the operator has chosen an exit.
        Some(Stage::Copying(_) | Stage::Paused(..) | Stage::Stopped(StopReason::Loss)) => None,
        _ => (phase == Phase::Filling).then_some(Phase::Whole),
    }
}
