//! What merges of cells and of strong keys' records have in common: where the copy comes from, and how it is acknowledged.

use super::Context;
use crate::base::{Bug, Epoch, KeyspaceId, PartitionId};
use crate::data::store::Until;
use crate::lsm::{self, Purpose};
use crate::message::{RefusedWhy, WriteAnswer};
use crate::version::Hlc;

/// Where a copy comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A peer's put of that epoch.
    Write(Epoch),
    /// A hint that a peer delivers in that epoch.
    Handoff(Epoch),
    /// Repair, which is welcome in any epoch. `through`: how far the sender knows the partition to be repaired, if it is an owner.
    Repair { through: Hlc },
    /// An operation of this shard.
    Own,
    /// The transfer of its partition.
    Transfer,
}

/// The answer to a merge.
#[derive(Debug, Clone)]
pub struct Ack {
    pub answer: WriteAnswer,
    /// What it has to wait for; `None` if it may be given at once.
    pub until: Option<Until>,
}

impl Ack {
    pub fn refused(why: RefusedWhy) -> Ack {
        Ack { answer: WriteAnswer::Refused(why), until: None }
    }
}

impl Context {
    /// An answer that counts once everything written so far is as durable as the keyspace asks.
    pub fn ack(&self, keyspace: KeyspaceId, answer: WriteAnswer) -> Ack {
        let waits = |until: &Until| !self.store.is_durable(*until) && !self.has_bug(Bug::AckBeforeSync);
        Ack { answer, until: Some(self.until(keyspace)).filter(waits) }
    }
    /// What a write is for, as far as its origin tells.
    #[inline]
    pub fn purpose_of(&mut self, partition: PartitionId, origin: Origin) -> Purpose {
        let is_repair = match origin {
            Origin::Handoff(_) | Origin::Repair { .. } => self.store.may_repair(partition, self.now.mono),
            // An owner that takes in what only a leaving member has.
            Origin::Transfer => !self.status.is_filling(partition),
            Origin::Write(_) | Origin::Own => false,
        };
        if is_repair { Purpose::Repair } else { Purpose::Adding }
    }
}

/// What a peer is told of a write that the engine did not take.
pub fn refusal_of(error: &lsm::Error) -> RefusedWhy {
    match error {
        lsm::Error::Overloaded => RefusedWhy::Overloaded,
        lsm::Error::NoSpace => RefusedWhy::DiskFull,
        _ => RefusedWhy::Storage,
    }
}
