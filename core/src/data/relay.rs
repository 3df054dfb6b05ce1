//! What one shard of a node hands to another: transactions whose keys have moved to another partition, and the calls of the
//! copier with their replies. Answers of peers go to the shard of their partition, so only that shard can ask for a journal.

use super::client::{Client, Reply, RequestId};
use crate::base::{PartitionId, ShardIndex};
use crate::value::Transaction;
use smallvec::SmallVec;

/// The transactions of one request. Only a batch has several.
pub type Transactions = SmallVec<Transaction, 1>;

/// Which [`Reply`] a request gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplyKind {
    Read,
    Written,
    Ran,
    /// One of those for each transaction.
    Batch,
    /// The copier in that shard has asked.
    Copier(ShardIndex),
    /// The shard has asked itself.
    Nothing,
}

/// Mail between the shards of a node. The driver only carries it.
#[derive(Debug, Clone)]
pub struct Relay(pub(super) Relayed);

#[derive(Debug, Clone)]
pub(super) enum Relayed {
    /// A client's transactions, none of which is done.
    Request { client: Client, reply_kind: ReplyKind, transactions: Transactions },
    /// A call of the copier, for the journal in that partition.
    Call { from: ShardIndex, client: Client, partition: PartitionId, transaction: Transaction },
    /// The reply to such a call, and whether the shard that has made it has a [`super::Shard::write_rate`].
    Reply { id: RequestId, reply: Reply, is_engine_behind: bool },
}
