//! The state of sharding a single keyspace, and where the keys of a keyspace lie before, during and after that.
//!
//! ```text
//!  single ─▶ rehearsing ─▶ copying ⇄ paused ─▶ sharded
//!                           ▲   ▼      │
//!                          stopped ◀───┘          a cancellation leads back from all but the last
//! ```
//!
//! The one journal of a single keyspace is its *source*, and the journals of the other partitions are its
//! *targets*. `docs/internals/sharding.md` has the rules.
//!
//! ```text
//!  ├ keyspace u8 ┼ stage u8 ┼ [attempt ┼ [pause varint]] ┼ [reason u8] ┤        on disk: add, never change
//!  attempt:  ├ epoch varint ┼ copier u16 ┼ pauses u8 ┤
//! ```

use super::slot::partition_of_key;
use super::topology::Topology;
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, Writer};

/// The keyspace that is being sharded. There is at most one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sharding {
    /// Which keyspace. In every stage its commands behave as in a sharded one.
    pub keyspace: KeyspaceId,
    /// How far it has come.
    pub stage: Stage,
}

/// How far the sharding of a keyspace has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// No data is copied.
    Rehearsing,
    /// The copier fills the targets while the source serves.
    Copying(Attempt),
    /// The source has been closed since that epoch, so that the copier can finish.
    Paused(Attempt, Epoch),
    /// The last attempt has failed. The source serves.
    Stopped(StopReason),
}

/// One run of the copier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt {
    /// The epoch that began it, which is its name.
    pub epoch: Epoch,
    /// The owner of the source that runs the copier.
    pub copier: MemberId,
    /// How many of its pauses have run out.
    pub failed_pause_count: u8,
}

/// Why an attempt has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    /// The copier's node has restarted, is down, or has lost its copy of the source.
    CopierLost,
    /// The source was flushed.
    Flushed,
    /// A large collection was renamed into another partition.
    Renamed,
    /// The source has dropped steps that the copier had not read.
    StepsGone,
    /// A member's disk has no room for the copy.
    NoRoom,
    /// A record of the source or of a target cannot be read.
    Unreadable,
    /// The totals of the targets do not add up to those of the source.
    Mismatch,
    /// The copier has not finished within any of its pauses.
    TooSlow,
    /// A partition may have lost writes.
    Loss,
}

/// The request that the sharding of a keyspace goes to another stage. It counts only in the epoch in which it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardingRequest {
    /// Which keyspace.
    pub keyspace: KeyspaceId,
    /// What is to happen.
    pub transition: Transition,
}

/// A change of the stage. Operators ask for the first three.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    /// The keyspace behaves as a sharded one, and nothing is copied.
    Rehearse,
    /// An attempt begins, with or without a rehearsal before it.
    Begin,
    /// The keyspace is an ordinary single one again.
    Cancel,
    /// The copier of this attempt has nearly caught up.
    Pause(Epoch),
    /// This pause has run out.
    Resume(Epoch),
    /// The targets have all that the source had in this pause.
    Switch(Epoch),
    /// This attempt has failed.
    Stop(Epoch, StopReason),
    /// A node has applied the step that empties the source after the switch. So the switch was decided, even if the cluster
    /// was recovered from a folder that had not learned of it.
    AdoptSwitch,
}

impl StopReason {
    /// All reasons, by their byte.
    const ALL: [StopReason; 9] = {
        use StopReason::*;
        [CopierLost, Flushed, Renamed, StepsGone, NoRoom, Unreadable, Mismatch, TooSlow, Loss]
    };

    /// Whether another attempt is likely to succeed although the operator changes nothing.
    pub fn is_transient(self) -> bool {
        use StopReason::*;
        matches!(self, CopierLost | Flushed | Renamed | StepsGone)
    }

    /// Says what has happened, for an operator.
    pub fn text(self) -> &'static str {
        match self {
            StopReason::CopierLost => {
                "the node that was copying has restarted, gone down or lost the database"
            }
            StopReason::Flushed => "the database was flushed during the copy",
            StopReason::Renamed => "a large key was renamed into another slot during the copy",
            StopReason::StepsGone => "the copy fell too far behind the writes of clients",
            StopReason::NoRoom => "a member has no room for its share beside the single database",
            StopReason::Unreadable => "a disk has returned damaged data",
            StopReason::Mismatch => "the copy does not add up to the single database",
            StopReason::TooSlow => "the copy could not catch up while clients were paused",
            StopReason::Loss => "a partition may have lost writes during the copy",
        }
    }
}

impl Stage {
    /// The attempt that is under way.
    pub fn attempt(self) -> Option<Attempt> {
        match self {
            Stage::Copying(attempt) | Stage::Paused(attempt, _) => Some(attempt),
            Stage::Rehearsing | Stage::Stopped(_) => None,
        }
    }

    /// The epoch that began the present pause.
    pub fn pause(self) -> Option<Epoch> {
        if let Stage::Paused(_, pause) = self { Some(pause) } else { None }
    }
}

impl Sharding {
    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        w.u8(self.keyspace.0);
        w.u8(match self.stage {
            Stage::Rehearsing => 0,
            Stage::Copying(_) => 1,
            Stage::Paused(..) => 2,
            Stage::Stopped(_) => 3,
        });
        if let Some(Attempt { epoch, copier, failed_pause_count }) = self.stage.attempt() {
            w.varint(epoch.0);
            w.u16(copier.0);
            w.u8(failed_pause_count);
        }
        match self.stage {
            Stage::Paused(_, pause) => w.varint(pause.0),
            Stage::Stopped(reason) => w.u8(reason as u8),
            Stage::Rehearsing | Stage::Copying(_) => {}
        }
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Sharding, DecodeError> {
        let attempt = |r: &mut Reader<'_>| -> Result<Attempt, DecodeError> {
            Ok(Attempt { epoch: Epoch(r.varint()?), copier: MemberId(r.u16()?), failed_pause_count: r.u8()? })
        };
        let keyspace = KeyspaceId(r.u8()?);
        let stage = match r.u8()? {
            _ if u32::from(keyspace.0) >= u16::BITS => return Err(r.error("the number of a keyspace")),
            0 => Stage::Rehearsing,
            1 => Stage::Copying(attempt(r)?),
            2 => Stage::Paused(attempt(r)?, Epoch(r.varint()?)),
            3 if let Some(reason) = StopReason::ALL.get(usize::from(r.u8()?)) => Stage::Stopped(*reason),
            _ => return Err(r.error("a stage of sharding")),
        };
        Ok(Sharding { keyspace, stage })
    }
}

/// The partition in which a single keyspace has its keys.
#[inline]
pub fn source_of(keyspace: KeyspaceId) -> PartitionId {
    PartitionId(keyspace.0.into())
}

/// The partition that holds the slots of `partition` once a single keyspace is sharded. The source never has
/// keys again, so its slots go to its neighbour.
#[inline]
pub fn target_of(keyspace: KeyspaceId, partition: PartitionId) -> PartitionId {
    PartitionId(partition.0 ^ u16::from(partition == source_of(keyspace)))
}

/// The partitions that have keys once a single keyspace is sharded.
pub fn targets_of(keyspace: KeyspaceId, partition_count: u16) -> impl Iterator<Item = PartitionId> {
    (0..partition_count).map(PartitionId).filter(move |partition| *partition != source_of(keyspace))
}

#[inline]
fn has_bit(mask: u16, keyspace: KeyspaceId) -> bool {
    mask.checked_shr(u32::from(keyspace.0)).is_some_and(|bits| bits & 1 != 0)
}

impl Topology {
    /// Whether all keys of a keyspace are in one partition.
    #[inline]
    pub fn is_single(&self, keyspace: KeyspaceId) -> bool {
        has_bit(self.single, keyspace)
    }

    /// Whether a keyspace was single, and is sharded now.
    #[inline]
    pub fn was_single(&self, keyspace: KeyspaceId) -> bool {
        has_bit(self.spread & !self.single, keyspace)
    }

    /// Whether one command may use any keys of a keyspace. That ends when its sharding begins.
    #[inline]
    pub fn is_atomic(&self, keyspace: KeyspaceId) -> bool {
        self.is_single(keyspace) && self.stage_of(keyspace).is_none()
    }

    /// The stage of a keyspace that is being sharded.
    #[inline]
    pub fn stage_of(&self, keyspace: KeyspaceId) -> Option<Stage> {
        self.sharding.filter(|sharding| sharding.keyspace == keyspace).map(|sharding| sharding.stage)
    }

    /// Whether the requests for a keyspace have to wait for the end of a pause.
    #[inline]
    pub fn is_paused(&self, keyspace: KeyspaceId) -> bool {
        matches!(self.stage_of(keyspace), Some(Stage::Paused(..)))
    }

    /// The partition of a key.
    #[inline]
    pub fn partition_of(&self, keyspace: KeyspaceId, key: &[u8]) -> PartitionId {
        match self.is_single(keyspace) {
            true => source_of(keyspace),
            false => self.holder_of(keyspace, partition_of_key(key, self.partition_count())),
        }
    }

    /// The partition in which a keyspace has the keys of the slots of `partition`.
    #[inline]
    pub fn holder_of(&self, keyspace: KeyspaceId, partition: PartitionId) -> PartitionId {
        match (self.is_single(keyspace), has_bit(self.spread, keyspace)) {
            (true, _) => source_of(keyspace),
            (false, true) => target_of(keyspace, partition),
            (false, false) => partition,
        }
    }

    /// Whether a journal has no slot. Whatever it holds is no part of its keyspace.
    #[inline]
    pub fn is_hidden(&self, keyspace: KeyspaceId, partition: PartitionId) -> bool {
        self.holder_of(keyspace, partition) != partition
    }

    /// Whether a journal has never had a record, because its keyspace has always been in another one.
    pub fn is_unused(&self, keyspace: KeyspaceId, partition: PartitionId) -> bool {
        self.is_hidden(keyspace, partition) && !has_bit(self.spread, keyspace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_is_read_as_it_was_written() {
        let attempt = Attempt { epoch: Epoch(300), copier: MemberId(7), failed_pause_count: 2 };
        let stages = [Stage::Rehearsing, Stage::Copying(attempt), Stage::Paused(attempt, Epoch(301))];
        for stage in stages.into_iter().chain(StopReason::ALL.map(Stage::Stopped)) {
            let sharding = Some(Sharding { keyspace: KeyspaceId(3), stage });
            let plain = Topology::clone(&crate::ring::fixture::view(3, 3).topology);
            crate::ring::fixture::bytes(&Topology { protocol: 7, single: 8, spread: 9, sharding, ..plain });
        }
    }

    #[test]
    fn the_slots_of_the_source_lie_in_its_neighbour_after_the_switch() {
        let (keyspace, mut topology) = (KeyspaceId(3), Topology { single: 8, ..Topology::default() });
        let holders = |topology: &Topology| [2, 3, 4].map(|p| topology.holder_of(keyspace, PartitionId(p)).0);
        assert!(topology.is_unused(keyspace, PartitionId(2)));
        topology.spread = 8;
        assert_eq!(holders(&topology), [3, 3, 3]);
        assert!(!topology.is_unused(keyspace, PartitionId(2)));
        topology.single = 0;
        assert_eq!(holders(&topology), [2, 2, 4]);
        assert!(
            topology.is_hidden(keyspace, PartitionId(3)) && !topology.is_unused(keyspace, PartitionId(3))
        );
    }
}
