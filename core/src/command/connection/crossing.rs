//! Finds the pipelines of a single keyspace whose order sharding would break: those that write a key, and then queue something in
//! another slot without waiting for the answer. A worker that takes it from the queue could then miss the first write.

use crate::base::Slot;
use crate::data::Op;
use crate::ring::slot_of;
use crate::value::{Cause, Difference};

/// The slots that a pipeline has written so far. It counts once, and no slot is computed once the result is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Crossing {
    #[default]
    NoSlot,
    OneSlot(Slot),
    SeveralSlots,
    Counted,
}

impl Crossing {
    /// Takes the next write of the pipeline. Returns the difference that it shows, if any.
    #[inline]
    pub fn on_write(&mut self, op: &Op) -> Option<Difference> {
        if matches!(self, Crossing::NoSlot | Crossing::OneSlot(_)) {
            let own = Crossing::OneSlot(slot_of(op.key()?));
            *self = if *self == Crossing::NoSlot || *self == own { own } else { Crossing::SeveralSlots };
        }
        let call = op.only_call().filter(|_| *self == Crossing::SeveralSlots)?;
        let command = call.definition.name;
        matches!(command, "lpush" | "rpush" | "lpushx" | "rpushx" | "xadd").then(|| {
            *self = Crossing::Counted;
            Difference { cause: Cause::PipelineOrder, command, example: [call.key().cloned(), None] }
        })
    }
}
