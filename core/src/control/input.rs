//! Inputs of the control plane.

use super::planning::assignment::Assignment;
use super::planning::departure::Departure;
use super::planning::keyspaces::KeyspaceRequest;
use super::planning::protocol_gate::Greeted;
use super::planning::setting::Setting;
use super::planning::users::UsersRequest;
use crate::base::{Epoch, MemberId, PartitionId};
use crate::message::ControlMessage;
use crate::ring::{Report, ShardUse, ShardingRequest};
use alloc::vec::Vec;

/// What happened.
#[derive(Debug, Clone)]
pub enum Input {
    /// A message came. `from` is `None` when the sender is no member as far as this node knows.
    Message {
        /// Who sent it.
        from: Option<MemberId>,
        /// What it says.
        message: ControlMessage,
    },
    /// A shard of this node says something about a partition.
    Report(Report),
    /// What was to be kept under this ticket is durable.
    Persisted(u64),
    /// The connection to a member works, or broke or was refused.
    Link {
        /// Whose.
        member: MemberId,
        /// What its hello has said, if it works.
        up: Option<Greeted>,
    },
    /// These members run, and are refused for their older version. It replaces the last such list.
    OlderMembers(Vec<MemberId>),
    /// A message named a newer epoch than this node knows.
    SawEpoch {
        /// Who sent it.
        from: MemberId,
        /// Which epoch.
        epoch: Epoch,
    },
    /// An operator requests that a member leaves. To be repeated until the topology shows it.
    Depart(Departure),
    /// An operator requests this of a member. To be repeated likewise.
    Assign(Assignment),
    /// An operator requests that a keyspace has these settings. To be repeated likewise.
    /// It was built from the settings of that epoch, and is dropped once those change, so it undoes nothing.
    AlterKeyspace(Epoch, KeyspaceRequest),
    /// An operator changes the users. To be repeated likewise; replaces this node's earlier request.
    SetUsers(UsersRequest),
    /// A client or an operator changes a setting. To be repeated likewise. It holds only in that epoch, so
    /// it undoes no later change.
    Set(Epoch, Setting),
    /// An operator or this node's copier changes the stage of sharding. To be repeated likewise, and only for that epoch.
    Sharding(Epoch, ShardingRequest),
    /// An operator accepts that acknowledged writes may be lost. To be repeated likewise.
    AcceptLoss,
    /// A shard of this node has written data.
    Written,
    /// The members have compared a group of partitions, as
    /// [`comparison`](crate::ring::View::comparison) asked.
    Compared {
        /// Of the request.
        number: u64,
        /// Which group.
        group: u8,
    },
    /// A shard is behind in none of the journals that this node is learning.
    CaughtUp {
        /// Of its view.
        epoch: Epoch,
        /// A bit for each group of partitions that it serves.
        groups: u16,
    },
    /// A shard of this node says how full its disk is.
    Disk(ShardUse),
    /// In the view of this epoch a shard waits to erase its data, and to be refilled.
    AwaitsRefill(Epoch),
    /// The disk of a shard has returned damaged data.
    Damaged,
    /// A shard has read all its data without an error, as [`scrub`](crate::ring::RefillStatus::scrub) asked.
    Scrubbed {
        /// Of the request.
        number: u64,
        /// A bit for each group of partitions that it serves.
        groups: u16,
    },
    /// A journal of this partition has forked.
    Forked {
        /// Which.
        partition: PartitionId,
        /// Its `since` when that was found.
        since: Epoch,
    },
    /// Time passed.
    Wake,
}
