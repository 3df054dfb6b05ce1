//! The events in the queue of a world.

use super::history::OpNumber;
use super::host::Arrival;
use super::requests::Requester;
use super::script::{ConnectionNumber, NodeIndex};
use alloc::{format, string::String};

/// What happens at a time.
#[derive(Debug, Clone)]
pub(super) enum Event {
    /// Something reaches a host, if it still lives the life that it was meant for.
    Arrives { at: NodeIndex, life: u32, what: Arrival },
    /// A node wants to be woken.
    Wake { node: NodeIndex, life: u32 },
    /// A node that found no space to start with is started again.
    StartsAgain(NodeIndex),
    /// An operator asks once more that a node leaves.
    OperatorAsks(NodeIndex),
    /// An operator looks at the lists of problems.
    OperatorLooks,
    /// Nodes check which members are down.
    Watch,
    /// A client begins its next operation.
    ClientBegins(u16),
    /// A client of a bank asks.
    BankAsked,
    /// The clients of the job queues take a turn.
    WorkersAct,
    /// The steady clients do.
    SteadyActs,
    /// The client of a run that mounts folders does.
    KeyWritten,
    /// Those with sessions do.
    SessionsAct,
    /// Those of a cache do.
    CachesAct,
    /// Those that follow changes do.
    ListenersAct,
    /// A client has no more patience, though its node may still answer.
    ClientHangsUp { client: u16, op: OpNumber },
    /// The time of a request is over, and its answer had time to come.
    ClientGivesUp { requester: Requester, op: OpNumber },
    /// A connection of a guest looks whether its node has been silent for too long.
    CallTimesOut(ConnectionNumber),
}

impl Event {
    /// Its kind, for the report of a run with too many events.
    pub(super) fn name(&self) -> String {
        match self {
            Event::Arrives { what: Arrival::Message { message, .. }, .. } => {
                let [kind, ..] = message.traced();
                format!("messages of kind {kind}")
            }
            Event::Arrives { what: Arrival::Disk(_), .. } => String::from("disk calls"),
            Event::Arrives { .. } => String::from("arrivals"),
            Event::Wake { .. } => String::from("wakes"),
            _ => String::from("clients"),
        }
    }
}
