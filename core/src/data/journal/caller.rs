//! A client of this node that waits, what it has submitted, and the reply that it gets.

use crate::base::{Bug, KeyspaceId, MemberId, Micros};
use crate::data::calls::StepFacts;
use crate::data::client::{Client, Presence, Refusal, Reply, RequestId};
use crate::data::context::Context;
use crate::data::relay::{Relayed, ReplyKind, Transactions};
use crate::data::store::JournalId;
use crate::data::timing::wait_max;
use crate::value::{Stop, Transaction, Verdict};
use smallvec::SmallVec;

pub const WAITED_TOO_LONG: Refusal =
    Refusal::TryAgain("the requests for its partition before it took too long");

/// The results of the first transactions of a submission.
pub type Verdicts = SmallVec<Verdict, 1>;

/// A client that waits. Its request time counts silence, not work, so each sign of work renews its deadline.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    pub client: RequestId,
    pub reply_kind: ReplyKind,
    pub came_at: Micros,
    /// When its request time has last begun.
    renewed_at: Micros,
    pub request_time: Micros,
    pub presence: Presence,
}

/// One transaction of a client, or a batch of them.
#[derive(Debug, Clone)]
pub struct Submission {
    pub caller: Caller,
    /// There is at least one.
    pub transactions: Transactions,
}

impl Submission {
    pub fn message_bytes(&self) -> u64 {
        self.transactions.iter().map(Transaction::message_bytes).sum()
    }
}

impl Caller {
    #[inline]
    pub fn new(client: Client, reply_kind: ReplyKind) -> Caller {
        let Client { id, came_at, deadline, presence, .. } = client;
        Caller {
            client: id,
            reply_kind,
            came_at,
            renewed_at: came_at,
            request_time: deadline - came_at,
            presence,
        }
    }

    pub fn refuse(self, cx: &mut Context, refusal: Refusal) {
        match self.reply_kind {
            ReplyKind::Nothing => {}
            ReplyKind::Copier(_) => self.reply(cx, Reply::Refused(refusal)),
            _ => cx.refuse(self.client, refusal),
        }
    }

    #[inline]
    pub fn reply(self, cx: &mut Context, reply: Reply) {
        match self.reply_kind {
            ReplyKind::Copier(shard) => cx.relay(
                shard,
                Relayed::Reply { id: self.client, reply, is_engine_behind: cx.write_rate().is_some() },
            ),
            _ => cx.reply(self.client, reply),
        }
    }

    /// Whether a client of the driver waits, and not this node itself.
    #[inline]
    pub fn is_client(&self) -> bool {
        !matches!(self.reply_kind, ReplyKind::Nothing | ReplyKind::Copier(_))
    }

    /// Notes that the client of the requests in this range is gone.
    pub fn on_hung_up(&mut self, first: RequestId, last: RequestId) {
        if self.is_client() && (first..=last).contains(&self.client) {
            self.presence = Presence::Gone;
        }
    }

    /// Returns the client that [`Caller::new`] has taken.
    pub fn to_client(self, keyspace: KeyspaceId) -> Client {
        let Caller { client: id, came_at, request_time, presence, .. } = self;
        Client { id, keyspace, came_at, deadline: came_at + request_time, since: None, presence }
    }

    /// Begins its request time again at that moment.
    pub fn renew(&mut self, cx: &Context, at: Micros) {
        if !cx.has_bug(Bug::RequestTimeCountsWork) {
            self.renewed_at = self.renewed_at.max(at);
        }
    }

    /// Returns when it is given up. A pause of this node renews a client that is still connected. The cap is in
    /// true time, because a journal remembers requests only for so long.
    pub fn deadline(&self, cx: &Context) -> Micros {
        let is_awaited = self.presence == Presence::Connected;
        let from = if is_awaited { cx.silent_from(self.renewed_at) } else { self.renewed_at };
        let cap = self.came_at + wait_max(cx.config().transaction_time).max(self.request_time);
        (from + self.request_time).min(cap)
    }
}

/// Returns a refusal in words that fit the transactions.
pub fn refusal_for(transactions: &[Transaction], refusal: Refusal) -> Refusal {
    if transactions.iter().any(Transaction::may_write) { refusal } else { refusal.of_read() }
}

impl Refusal {
    /// Rewords the refusal for a request that changes nothing, so that no outcome is in doubt.
    pub fn of_read(self) -> Refusal {
        match self {
            Refusal::InDoubt { acks: answered, needed } => Refusal::NoQuorum { answered, needed },
            Refusal::StillBusy(_) => WAITED_TOO_LONG,
            Refusal::PartlyStored { full, .. } => Refusal::DiskFull(full),
            refusal => refusal,
        }
    }
}

/// Makes the replies for one step or one read.
pub struct Replier<'a> {
    pub id: JournalId,
    pub facts: StepFacts,
    /// The owners that have no space.
    pub full: &'a [MemberId],
}

impl Replier<'_> {
    /// Returns the reply of a client, given the verdicts of its first transactions.
    #[inline]
    pub fn reply(
        &self,
        cx: &mut Context,
        kind: ReplyKind,
        transactions: &[Transaction],
        mut verdicts: Verdicts,
    ) -> Reply {
        if kind != ReplyKind::Batch {
            return self.reply_to_one(
                cx,
                kind,
                verdicts.pop().expect("a client's first transaction has run"),
            );
        }
        let skipped = verdicts.iter().position(|verdict| matches!(verdict, Verdict::Stopped(Stop::Skipped)));
        verdicts.truncate(skipped.unwrap_or(usize::MAX).max(1));
        let reply = |(transaction, verdict)| self.reply_to_one(cx, ReplyKind::of(transaction), verdict);
        Reply::Batch(transactions.iter().zip(verdicts).map(reply).collect())
    }

    #[inline]
    fn reply_to_one(&self, cx: &mut Context, kind: ReplyKind, verdict: Verdict) -> Reply {
        kind.reply_to(verdict, self.facts).unwrap_or_else(|stop| {
            cx.counters.refused += 1;
            Reply::Refused(refusal_of(cx, self.id, stop, self.full))
        })
    }
}

/// Returns what a client hears of a transaction that did nothing. The owners in `full` have no space.
fn refusal_of(cx: &Context, id: JournalId, stop: Stop, full: &[MemberId]) -> Refusal {
    Refusal::of_limit(stop, cx.config().transaction_time).unwrap_or_else(|| match stop {
        Stop::NoTime => Refusal::ClocksDisagree(cx.names_of(&cx.partition(id.partition).owners)),
        Stop::UnknownCommand => Refusal::TryAgain(
            "an owner of the key does not know this command; finish the upgrade of the cluster",
        ),
        Stop::AnswerLost => Refusal::TryAgain("the answer to this read was lost between two nodes"),
        Stop::Closed => Refusal::TryAgain("the leader of the journal knows another stage of its sharding"),
        Stop::DiskFull => cx.disk_full(full),
        Stop::TooLargeForDisk => Refusal::Storage(alloc::format!(
            "no space left on the disk of {} for so large a change and its answer; \
             pop or remove less at a time, or use DEL or LTRIM",
            cx.names_of(full)
        )),
        _ => Refusal::Storage("an owner cannot read the key from its disk".into()),
    })
}
