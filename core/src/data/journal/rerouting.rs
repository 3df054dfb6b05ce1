//! Finds the journal of a client's transactions while their keyspace is sharded. They wait here through a pause, and go to
//! another shard if their keys lie in one of its partitions.
//!
//! Only transactions that are surely not done come here: new ones, and those that a closed source has answered. A request
//! without an answer stays with its journal.

use super::caller::Submission;
use crate::base::{KeyspaceId, ShardIndex};
use crate::data::client::{Presence, Refusal, RequestId};
use crate::data::context::Context;
use crate::data::relay::Relayed;
use crate::data::store::JournalId;
use crate::ring::is_of_slot;
use crate::value::{Command, Transaction};
use alloc::vec::Vec;

const PAUSED_TOO_LONG: Refusal =
    Refusal::TryAgain("the database is paused while it is sharded; see `kvorum status`");

/// The submissions that wait for the end of a pause, oldest first.
#[derive(Debug, Clone, Default)]
pub struct Rerouter(Vec<(KeyspaceId, Submission)>);

impl Rerouter {
    /// Returns the journal of a submission, if this shard is to run it now. Otherwise it is kept, handed on or refused.
    #[inline]
    pub fn route(
        &mut self,
        cx: &mut Context,
        keyspace: KeyspaceId,
        submission: Submission,
    ) -> Option<(JournalId, Submission)> {
        let (view, key) = (cx.view(), submission.transactions[0].key());
        let partition = view.partition_of(keyspace, key);
        let is_scattered = |transaction: &Transaction| {
            !is_of_slot(transaction.keys(), transaction.key())
                || transaction
                    .commands
                    .iter()
                    .any(|it| matches!(it, Command::Packed(it) if it.other_key.is_some()))
                || (transaction.key() != key && view.partition_of(keyspace, transaction.key()) != partition)
        };
        if view.topology.is_paused(keyspace) {
            self.0.push((keyspace, submission));
        } else if !view.topology.is_single(keyspace) && submission.transactions.iter().any(is_scattered) {
            submission.caller.refuse(cx, Refusal::CrossSlot);
        } else if !cx.serves(partition) {
            let (Submission { caller, transactions }, shard_count) = (submission, cx.config().shard_count);
            let (client, reply_kind) = (caller.to_client(keyspace), caller.reply_kind);
            cx.relay(
                ShardIndex::of(partition, shard_count),
                Relayed::Request { client, reply_kind, transactions },
            );
        } else {
            return Some((JournalId { partition, keyspace }, submission));
        }
        None
    }

    /// Takes the submissions whose pause has ended.
    pub fn take_resumed(&mut self, cx: &Context) -> Vec<(KeyspaceId, Submission)> {
        self.0.extract_if(.., |(keyspace, _)| !cx.view().topology.is_paused(*keyspace)).collect()
    }

    /// Refuses the submissions whose time is over.
    pub fn tick(&mut self, cx: &mut Context) {
        self.0.retain_mut(|(_, submission)| renew(cx, submission));
    }

    /// The client of these requests is gone.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        self.0.iter_mut().for_each(|(_, submission)| submission.caller.on_hung_up(first, last));
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.0.len()
    }
}

/// Begins the request time of a submission again, because a pause is no silence. Returns false if it has refused it instead. A
/// client that has hung up may have written something newer, so its time runs on.
pub fn renew(cx: &mut Context, Submission { caller, .. }: &mut Submission) -> bool {
    if caller.presence != Presence::Gone {
        caller.renew(cx, cx.now().mono);
    }
    let is_in_time = cx.now().mono < caller.deadline(cx);
    if !is_in_time {
        caller.refuse(cx, PAUSED_TOO_LONG);
    }
    is_in_time
}
