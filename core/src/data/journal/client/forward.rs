//! Has an owner run a read or list keys if this node cannot.
//!
//! A listing that the owner does not answer goes to the next owner. A read is returned as a [`Fallback`].

use super::attempts::{Attempts, State};
use crate::base::Micros;
use crate::base::trace::{Answered, Ended, Verb};
use crate::data::calls::StepFacts;
use crate::data::client::{Client, Page, PageEntry, Refusal, Reply, Requester};
use crate::data::context::Context;
use crate::data::journal::caller::{Caller, Replier, Submission};
use crate::data::journal::paxos::{ReplyTo, check_majority, is_unused, nearest};
use crate::data::pending::Ops;
use crate::data::relay::{ReplyKind, Transactions};
use crate::data::store::JournalId;
use crate::data::transport::{Health, Outstanding};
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
    caller: Caller,
    query: Query,
    attempts: Attempts,
}

#[derive(Debug, Clone)]
enum Query {
    Read(Transactions),
    List(KeyRange),
}

impl Forwarder {
    #[must_use]
    pub fn read(&mut self, cx: &mut Context, id: JournalId, submission: Submission) -> Fallback {
        if submission.message_bytes() > REQUEST_BYTES_MAX {
            cx.refuse(submission.caller.client, Refusal::StepTooLarge);
            return None;
        }
        self.begin(cx, id, submission.caller, Query::Read(submission.transactions))
    }

    pub fn list(&mut self, cx: &mut Context, id: JournalId, client: Client, range: KeyRange) {
        if is_unused(cx, id) {
            return cx
                .reply(client.id, Reply::Page(Page { entries: Vec::new(), next_hash: None, looked_at: 0 }));
        }
        match cx.sharded_refusal(id).map_or_else(|| check_majority(cx, id.partition), Err) {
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
        self.0.insert(op, Forward { caller, query, attempts: Attempts::new(id, op) });
        self.tick(cx, op)
    }

    /// Goes on with an operation, unless an owner that is heard has it.
    #[must_use]
    pub fn tick(&mut self, cx: &mut Context, op: OpId) -> Fallback {
        let Forward { caller, query, attempts } = self.0.get_mut(op)?;
        let id = attempts.take_tick(cx).then_some(attempts.id)?;
        caller.renew(cx, attempts.worked_at(cx));
        // A listing waits through a pause, which is no silence.
        let is_closed = matches!(query, Query::List(_)) && cx.is_closed(id);
        if is_closed && cx.view().topology.is_paused(id.keyspace) {
            caller.renew(cx, cx.now().mono);
        }
        let is_late = caller.deadline(cx) <= cx.now().mono;
        let late =
            || is_late.then(|| Refusal::NoQuorum { answered: 0, needed: cx.votes_needed(id.partition) });
        if let Some(refusal) = cx.sharded_refusal(id).filter(|_| is_closed).or_else(late) {
            caller.refuse(cx, refusal);
            self.0.remove(op);
            return None;
        }
        if is_closed || attempts.holder(cx).is_some() {
            return None;
        }
        let mut owners = nearest(cx, cx.electorate(id.partition).voting_members());
        owners.retain(|owner| cx.transport.health(*owner, id.partition) < Health::Silent);
        match (query, owners.iter().find(|owner| **owner != cx.me())) {
            (Query::List(range), _) => attempts.send(cx, attempts.next_of(&owners)?, Message::List(*range)),
            (Query::Read(transactions), Some(&to)) if attempts.all().is_empty() => {
                attempts.send(cx, to, Message::Read(transactions.to_vec()))
            }
            (Query::Read(transactions), _) => {
                let submission = Submission { caller: *caller, transactions: core::mem::take(transactions) };
                self.0.remove(op);
                return Some((id, submission));
            }
        }
        None
    }

    /// An owner does not hold that attempt.
    #[must_use]
    pub fn on_lost(&mut self, cx: &mut Context, from: ReplyTo, number: u32) -> Fallback {
        self.0.get_mut(from.op)?.attempts.end(cx, (from, number), State::Lost, Micros(0))?;
        self.tick(cx, from.op)
    }

    /// Takes an owner's answer or decline.
    #[must_use]
    pub fn on_message(&mut self, cx: &mut Context, from: ReplyTo, message: Message) -> Fallback {
        let ReplyTo { id, member, op } = from;
        let forward = self.0.get_mut(op)?;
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
            (Message::Declined { why, .. }, _) => {
                // The message does not name the attempt.
                let number = forward.attempts.all().iter().rposition(|it| it.to == member)? as u32;
                forward.attempts.end(cx, (from, number), State::Declined(why), Micros(0))?;
                if matches!(forward.query, Query::Read(_)) {
                    forward.attempts.make_due();
                }
                return self.tick(cx, op);
            }
            _ => return None,
        };
        self.0.remove(op);
        cx.reply(client, reply);
        None
    }

    /// Lists the questions that heartbeats should ask about. Returns whether any operation is under way.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) -> bool {
        list.extend(self.0.iter().flat_map(|(_, forward)| forward.attempts.outstanding(cx)));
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
