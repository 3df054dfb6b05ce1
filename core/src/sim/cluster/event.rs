//! The events in the queue of a world.

use super::host::Arrival;
use crate::sim::script::NodeIndex;
use alloc::{format, string::String};

/// What happens at a time.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// Something reaches a host, if it still lives the life that it was meant for.
    Arrives { at: NodeIndex, life: u32, what: Arrival },
    /// A node takes the inputs that it has gathered.
    Turn(NodeIndex),
    /// A node wants to be woken.
    Wake { node: NodeIndex, life: u32 },
    /// A node that found no space to start with is started again.
    StartsAgain(NodeIndex),
    /// An operator asks once more that a node leaves.
    OperatorAsks(NodeIndex),
    /// An operator looks at the lists of problems.
    OperatorLooks,
    /// An operator runs `kvorum node confirm-clock`.
    ClockConfirmed(NodeIndex),
    /// A timer of a workload is due.
    Timer(WorkloadId, Timer),
}

/// The place of a workload among those of its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WorkloadId(pub u8);

/// Why a workload wants to be called.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Timer {
    /// The client with this number takes its turn.
    Turn(u16),
    /// The client of this request loses its patience, though the node may still answer.
    HangUp(u32),
    /// The answer on this request or connection is overdue.
    Timeout(u32),
}

impl Event {
    /// Its kind, for the report of a run with too many events.
    pub(crate) fn name(&self) -> String {
        match self {
            Event::Arrives { what: Arrival::Message { message, .. }, .. } => {
                let kind = message.traced(0).next().map_or(0, |(_, [kind, ..])| kind);
                format!("messages of kind {kind}")
            }
            Event::Arrives { what: Arrival::Disk(_), .. } => String::from("disk calls"),
            Event::Arrives { .. } => String::from("arrivals"),
            Event::Wake { .. } => String::from("wakes"),
            _ => String::from("clients"),
        }
    }
}
