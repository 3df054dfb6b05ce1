//! Outputs of the control plane, and the notices that it has for the operator.

use crate::base::{Epoch, MemberId};
use crate::message::ControlMessage;
use crate::ring::{Conflict, View};
use alloc::{string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// Whom a message is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// A member, at its peer address in the latest view.
    Member(MemberId),
    /// Whoever answers at this peer address: a seed, or a node that is not yet a member.
    Address(String),
}

/// What is to be done.
#[derive(Debug, Clone)]
pub enum Output {
    /// From now on shards and drivers see the cluster like this.
    View(Arc<View>),
    /// Send this; it may get lost.
    Send {
        /// To whom.
        to: Destination,
        /// What.
        message: ControlMessage,
    },
    /// Keep these bytes under `slot`, in place of what was there, and say `Input::Persisted` when they are durable.
    Persist {
        /// Comes back.
        ticket: u64,
        /// Below [`crate::base::KEPT_SLOT_COUNT`].
        slot: u8,
        /// What to keep.
        bytes: Bytes,
    },
    /// Something that an operator wants to read in the log.
    Notice(Notice),
}

/// What an operator wants to know.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// This node is a member now.
    Joined(MemberId),
    /// The seed refuses for good: the reason says what to do. The node cannot go on.
    Refused(String),
    /// This node has handed over all that it held, and is no member any more. It has nothing left to do.
    Left,
    /// A node asks to join, and does not answer at its address. It is not admitted until it does.
    JoinerUnreached {
        /// Its name.
        name: String,
        /// The peer address that it advertises.
        peer: String,
    },
    /// The node of this name was removed before it owned a partition, because it is down.
    JoinCalledOff(String),
    /// A member went Down, by the word of these.
    WentDown(MemberId, Vec<MemberId>),
    /// A member answers again.
    CameUp(MemberId),
    /// A topology of this epoch is in force here.
    Adopted(Epoch),
    /// The wall clock of a member and this node's lie apart: values end at the wrong time on one of them.
    ClocksApart {
        /// Whose.
        member: MemberId,
        /// Milliseconds by which it is ahead of this node's; negative if it is behind.
        ahead_ms: i64,
    },
    /// They show the same again.
    ClocksTogether(MemberId),
    /// This node's data dir is not the one that the cluster knows under its name: it will be refilled.
    StoreLost,
    /// This node was away for so long that the others have gone on without it: what it holds is thrown away once the
    /// other owners are up, and it is refilled.
    WasAway,
    /// This node's data is damaged: it is thrown away, and the others refill it.
    DataDamaged,
    /// This node's disk has no room for a copy beside its old data: that is erased, and the others refill it.
    RefilledForRoom,
    /// This node has started in the middle of a refill, whose reason is not stored.
    RefillGoesOn,
    /// The data folder of a member, which may be this node, is an old copy: it does not vote until it is refilled.
    FolderPutBack(MemberId),
    /// A node contradicts this one about its cluster.
    Conflict(Conflict),
    /// So many partitions may have lost acknowledged writes. Their strong keys are refused until an operator accepts that.
    AtRisk(u32),
    /// An operator has accepted the loss.
    LossAccepted,
    /// This node has changed over to the lineage that `kvorum recover --keep` founded.
    Recovered,
    /// The cluster has switched to this peer protocol, and refuses nodes that lack it.
    ProtocolRaised(u16),
}
