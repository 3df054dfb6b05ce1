//! Routing within a node: which machine takes a message, a request or an output. The simulator's [`Node`](super::Node)
//! and the threads of the native server share it.

use crate::base::{MemberId, PartitionId, ShardIndex};
use crate::control::{self, Destination, Notice};
use crate::data::{self, Op, Request, ToControl};
use crate::message::{ControlMessage, DataMessage};
use crate::ring::View;
use alloc::sync::Arc;

/// Hands a peer's message to its shard, on a node with `shard_count` shards. A bundle is taken apart if it is for
/// several, as when its sender has fewer shards.
#[inline]
pub fn deliver(
    from: MemberId,
    partition: PartitionId,
    message: DataMessage,
    shard_count: u8,
    mut take: impl FnMut(ShardIndex, data::Input),
) {
    let shard_of = |partition| ShardIndex::of(partition, shard_count);
    let mut take =
        |(partition, message)| take(shard_of(partition), data::Input::Message { from, partition, message });
    match message {
        DataMessage::Bundle(parts) if parts.iter().any(|part| shard_of(part.0) != shard_of(partition)) => {
            parts.into_iter().for_each(take)
        }
        message => take((partition, message)),
    }
}

/// The shard that takes a request. Before the topology is known any shard will do: it refuses.
pub fn shard_of(request: &Request, view: Option<&View>, shard_count: u8) -> ShardIndex {
    let partition = match (&request.op, view) {
        (_, None) => PartitionId(0),
        (Op::Scan { partition, .. } | Op::Count { partition }, _) => *partition,
        (op, Some(view)) => view.partition_of(request.keyspace, op.key().map_or(&[][..], |key| key)),
    };
    ShardIndex::of(partition, shard_count)
}

/// What an output of the control plane is for.
#[derive(Debug, Clone)]
pub enum Wanted {
    /// From now on every shard and every link sees the cluster like this.
    View(Arc<View>),
    /// For one shard.
    Shard(ShardIndex, data::Input),
    /// For another node.
    Send(Destination, ControlMessage),
    /// For the operator.
    Notice(Notice),
}

/// For whom an output of the control plane is. What it must not forget is kept by the first shard.
pub fn wanted(output: control::Output) -> Wanted {
    match output {
        control::Output::View(view) => Wanted::View(view),
        control::Output::Persist { ticket, slot, bytes } => {
            Wanted::Shard(ShardIndex(0), data::Input::Persist { ticket, slot, bytes })
        }
        control::Output::Send { to, message } => Wanted::Send(to, message),
        control::Output::Notice(notice) => Wanted::Notice(notice),
    }
}

/// What the control plane hears when a shard tells it something.
pub fn told(word: ToControl) -> control::Input {
    match word {
        ToControl::Report(report) => control::Input::Report(report),
        ToControl::Persisted(ticket) => control::Input::Persisted(ticket),
        ToControl::Forked { partition, since } => control::Input::Forked { partition, since },
        ToControl::CaughtUp { epoch, groups } => control::Input::CaughtUp { epoch, groups },
        ToControl::AwaitsRefill(epoch) => control::Input::AwaitsRefill(epoch),
        ToControl::Damaged => control::Input::Damaged,
        ToControl::Scrubbed { number, groups } => control::Input::Scrubbed { number, groups },
        ToControl::Disk(report) => control::Input::Disk(report),
        ToControl::Written => control::Input::Written,
        ToControl::Compared { number, group } => control::Input::Compared { number, group },
        ToControl::Sharding(epoch, request) => control::Input::Sharding(epoch, request),
        ToControl::SawEpoch { from, epoch } => control::Input::SawEpoch { from, epoch },
    }
}
