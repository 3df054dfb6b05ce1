//! One call of the copier, which is repeated until it is done.
//!
//! It always goes through the shard that serves its partition. That shard stamps each repetition later, and a journal runs
//! no request behind a later one of the same shard. So a call that was in doubt cannot land behind the next one.

use crate::base::{Micros, ShardIndex};
use crate::data::client::{Client, Presence, Refusal, Reply, RequestId};
use crate::data::context::Context;
use crate::data::relay::Relayed;
use crate::data::store::JournalId;
use crate::data::timing::{COPY_CALL_TIME, COPY_RETRY_AFTER};
use crate::ring::StopReason;
use crate::value::{self, Command, Response, Transaction};

#[derive(Debug, Clone)]
pub struct Call {
    journal: JournalId,
    transaction: Transaction,
    /// When it is sent again, if it is not under way.
    due_at: Option<Micros>,
}

impl Call {
    pub fn new(journal: JournalId, calls: impl IntoIterator<Item = value::Call>) -> Call {
        let transaction = Transaction::of(calls.into_iter().map(Command::from));
        Call { journal, transaction, due_at: Some(Micros(0)) }
    }

    /// Sends it if it is due. Returns the id with which its reply comes.
    pub fn send(&mut self, cx: &mut Context) -> Option<RequestId> {
        let (now, JournalId { partition, keyspace }) = (cx.now().mono, self.journal);
        self.due_at.take_if(|at| *at <= now)?;
        let (id, deadline) = (RequestId(cx.op_id()), now + COPY_CALL_TIME);
        let client =
            Client { id, keyspace, came_at: now, deadline, since: None, presence: Presence::Connected };
        let (from, to) = (cx.config().shard, ShardIndex::of(partition, cx.config().shard_count));
        cx.relay(to, Relayed::Call { from, client, partition, transaction: self.transaction.clone() });
        Some(id)
    }

    /// Returns the response to its last command, or `None` if it has to be sent again.
    pub fn on_reply<'r>(
        &mut self,
        now: Micros,
        reply: &'r Reply,
    ) -> Result<Option<&'r Response>, StopReason> {
        self.due_at = Some(now + COPY_RETRY_AFTER);
        match reply {
            Reply::Ran(responses) => Ok(responses.last()),
            Reply::Refused(Refusal::DiskFull(_) | Refusal::PartlyStored { .. }) => Err(StopReason::NoRoom),
            Reply::Refused(Refusal::TooLong(_)) => Err(StopReason::TooSlow),
            Reply::Refused(refusal) if refusal.may_pass() || refusal.is_in_doubt() => Ok(None),
            _ => Err(StopReason::Unreadable),
        }
    }
}
