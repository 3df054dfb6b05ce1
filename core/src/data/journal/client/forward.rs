//! Has an owner run a read or list keys if this node cannot, and waits for as long as that owner is heard.
//!
//! A listing that the owner does not answer goes to the next owner. A read is returned as a [`Fallback`].

use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{MemberId, Micros};
use crate::data::calls::{ReplyKind, StepFacts, Transactions};
use crate::data::client::{Client, Page, PageEntry, Refusal, Reply, Requester};
use crate::data::context::Context;
use crate::data::journal::caller::{Caller, Replier, Submission};
use crate::data::journal::paxos::{ReplyTo, check_majority, electorate, is_unused, nearest};
use crate::data::pending::{Ops, PartId};
use crate::data::store::JournalId;
use crate::data::timing::{HEARTBEAT_EVERY, LEADER_WORKS_AFTER, LIST_BACKOFF};
use crate::data::transport::Outstanding;
use crate::message::{JournalMessage as Message, KeyRange, OpId};
use crate::value::{Answers, Kind, REQUEST_BYTES_MAX, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// A read that has to go into a step of that journal.
pub type Fallback = Option<(JournalId, Submission)>;

#[derive(Debug, Clone, Default)]
pub struct Forwarder(Ops<Forward>);

#[derive(Debug, Clone)]
struct Forward {
    id: JournalId,
    caller: Caller,
    query: Query,
    /// The owner that has it, and since when.
    asked: Option<(MemberId, Micros)>,
    /// Counts the owners that were asked.
    attempt: u32,
    next_at: Micros,
}

#[derive(Debug, Clone)]
enum Query {
    Read(Transactions),
    List(KeyRange),
}

impl Forward {
    /// Renews its client's time if the owner has been heard.
    fn renew(&mut self, cx: &Context) {
        if let Some((to, at)) = self.asked
            && let heard_at = cx.transport.heard_at(to, self.id.partition)
            && heard_at >= at + LEADER_WORKS_AFTER + cx.trip_to(to)
        {
            self.caller.renew(cx, heard_at);
        }
    }
}

impl Forwarder {
    #[must_use]
    pub fn read(&mut self, cx: &mut Context, id: JournalId, submission: Submission) -> Fallback {
        if submission.message_bytes() > REQUEST_BYTES_MAX {
            cx.refuse(submission.caller.client, Refusal::StepTooLarge);
            return None;
        }
        if submission.transactions.len() > 1 && !cx.view().allows_protocol_6() {
            return Some((id, submission));
        }
        self.begin(cx, id, submission.caller, Query::Read(submission.transactions))
    }

    pub fn list(&mut self, cx: &mut Context, id: JournalId, client: Client, range: KeyRange) {
        if is_unused(cx, id) {
            return cx
                .reply(client.id, Reply::Page(Page { entries: Vec::new(), next_hash: None, looked_at: 0 }));
        }
        match check_majority(cx, id.partition) {
            Ok(()) => _ = self.begin(cx, id, Caller::new(client, ReplyKind::Read), Query::List(range)),
            Err(refusal) => cx.refuse(client.id, refusal),
        }
    }

    fn begin(&mut self, cx: &mut Context, id: JournalId, caller: Caller, query: Query) -> Fallback {
        let op = cx.op_id();
        if let Query::Read(transactions) = &query
            && cx.trace.on()
        {
            cx.trace_vote(
                op,
                Requester::Client(caller.client),
                Verb::Forward,
                id.partition,
                transactions[0].key(),
            );
        }
        cx.arm_deadline(PartId::Journal, op, caller.deadline);
        self.0.insert(op, Forward { id, caller, query, asked: None, attempt: 0, next_at: Micros(0) });
        self.tick(cx, op)
    }

    /// Goes on with an operation, unless an owner that is heard has it.
    #[must_use]
    pub fn tick(&mut self, cx: &mut Context, op: OpId) -> Fallback {
        let now = cx.now().mono;
        let forward = self.0.get_mut(op).filter(|forward| forward.next_at <= now)?;
        let id = forward.id;
        forward.next_at = now + HEARTBEAT_EVERY;
        cx.arm_hedge(PartId::Journal, op, forward.next_at);
        forward.renew(cx);
        if forward.asked.is_some_and(|(to, _)| !cx.transport.is_silent(to, id.partition)) {
            return None;
        }
        let mut owners = nearest(cx, electorate(cx, id.partition).voting_members());
        owners.retain(|owner| !cx.transport.is_silent(*owner, id.partition));
        let (to, message) = match &forward.query {
            Query::List(range) => {
                (owners.get(forward.attempt as usize % owners.len().max(1)).copied(), Message::List(*range))
            }
            Query::Read(transactions) => match owners.into_iter().find(|owner| *owner != cx.me()) {
                Some(to) if forward.attempt == 0 => (Some(to), Message::Read(transactions.to_vec())),
                _ => {
                    let submission =
                        Submission { caller: forward.caller, transactions: transactions.clone() };
                    self.0.remove(op);
                    return Some((id, submission));
                }
            },
        };
        (forward.asked, forward.attempt) = (to.map(|to| (to, now)), forward.attempt + 1);
        cx.trace_asked(op, to?, false, None);
        cx.send_journal(id, to?, op, message);
        None
    }

    /// The owner of that attempt does not hold it, or has declined.
    #[must_use]
    pub fn on_lost(&mut self, cx: &mut Context, op: OpId, attempt: u32) -> Fallback {
        let forward = self.0.get_mut(op).filter(|forward| forward.attempt == attempt)?;
        forward.renew(cx);
        let pause = if matches!(forward.query, Query::Read(_)) { Micros(0) } else { LIST_BACKOFF };
        (forward.asked, forward.next_at) = (None, cx.now().mono + pause);
        cx.arm_hedge(PartId::Journal, op, forward.next_at);
        self.tick(cx, op)
    }

    /// Takes an owner's answer or decline.
    #[must_use]
    pub fn on_message(&mut self, cx: &mut Context, from: ReplyTo, message: Message) -> Fallback {
        let ReplyTo { id, member, op } = from;
        let forward = self.0.get(op)?;
        let Caller { client, reply_kind, .. } = forward.caller;
        let reply = match (message, &forward.query) {
            (Message::Keys { entries, next, looked_at, .. }, Query::List(..)) => {
                let kind_in = |kind: Bytes| kind.first().and_then(|kind| Kind::of(*kind)).unwrap_or_default();
                let entry =
                    |(key, kind): (Bytes, Bytes)| PageEntry { hash: hash_of(&key), key, kind: kind_in(kind) };
                Reply::Page(Page {
                    entries: entries.into_iter().map(entry).collect(),
                    next_hash: next,
                    looked_at,
                })
            }
            (Message::Answer { bytes, .. }, Query::Read(transactions)) => {
                let answers = Answers::decode(&bytes).ok().filter(|it| !it.verdicts.is_empty())?;
                let replier = Replier { id, facts: StepFacts::of_read(answers.time_ms), full: &[] };
                cx.trace_answered(op, member, Answered::Ack);
                cx.trace_ended(op, Ended::Done, cx.votes_needed(id.partition), 0);
                replier.reply(cx, reply_kind, transactions, answers.verdicts.into())
            }
            _ if forward.asked.is_some_and(|(to, _)| to == member) => {
                return self.on_lost(cx, op, forward.attempt);
            }
            _ => return None,
        };
        self.0.remove(op);
        cx.reply(client, reply);
        None
    }

    /// The time of a client may be over.
    pub fn on_deadline(&mut self, cx: &mut Context, op: OpId) {
        let Some(forward) = self.0.get_mut(op) else { return };
        forward.renew(cx);
        if cx.now().mono < forward.caller.deadline {
            return cx.arm_deadline(PartId::Journal, op, forward.caller.deadline);
        }
        let needed = cx.votes_needed(forward.id.partition);
        cx.refuse(forward.caller.client, Refusal::NoQuorum { answered: 0, needed });
        self.0.remove(op);
    }

    /// Lists the questions that heartbeats should ask about. Returns whether any operation is under way.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) -> bool {
        for (op, &Forward { id, asked, attempt, .. }) in self.0.iter() {
            let late = asked.filter(|(to, at)| cx.transport.is_late(*to, *at));
            list.extend(late.map(|(to, _)| Outstanding { to, id, op, attempt }));
        }
        self.0.len() > 0
    }

    pub fn has_op(&self, op: OpId) -> bool {
        self.0.contains(op)
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.0.len()
    }
}
