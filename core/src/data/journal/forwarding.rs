//! Where the client is: has an owner run a read or list keys, if this node cannot. It waits for as long as that owner is heard. A read that
//! the owner does not answer goes into a step, and a list is asked of the next owner.

use super::batch::Replier;
use super::line::{Asked, Caller};
use super::rounds::nearest;
use super::{Asker, Journals, PART, Running, electorate, is_unused, send, within_reach};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{MemberId, Micros};
use crate::data::calls::{ReplyKind, StepFacts, Transactions};
use crate::data::client::{Client, Page, PageEntry, Refusal, Reply, Requester};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::{HEARTBEAT_EVERY, LEADER_WORKS_AFTER, LIST_BACKOFF};
use crate::message::{JournalMessage as Message, KeyRange, OpId};
use crate::value::{Answers, Kind, REQUEST_BYTES_MAX, hash_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// A read that an owner is to run for this node.
#[derive(Debug, Clone)]
pub(super) struct Forward {
    id: JournalId,
    caller: Caller,
    query: Query,
    /// The owner that has it, and since when.
    asked: Option<(MemberId, Micros)>,
    /// Counts the owners that were asked.
    tries: u32,
    next_at: Micros,
}

#[derive(Debug, Clone)]
enum Query {
    Read(Transactions),
    List(KeyRange),
}

impl Forward {
    /// Its journal, the owner that has it, since when, and the number of that try.
    pub fn asked(&self) -> Option<(JournalId, MemberId, Micros, u32)> {
        self.asked.map(|(to, at)| (self.id, to, at, self.tries))
    }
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

impl Journals {
    pub(super) fn forward_read(&mut self, cx: &mut Context, id: JournalId, asked: Asked) {
        if asked.message_bytes() > REQUEST_BYTES_MAX {
            return cx.refuse(asked.caller.client, Refusal::StepTooLarge);
        }
        if asked.transactions.len() > 1 && !cx.view().allows_protocol_6() {
            return self.queue(cx, id, asked);
        }
        self.forward(cx, id, asked.caller, Query::Read(asked.transactions));
    }
    pub(super) fn start_list(&mut self, cx: &mut Context, client: Client, id: JournalId, range: KeyRange) {
        if is_unused(cx, id) {
            return cx
                .reply(client.id, Reply::Page(Page { entries: Vec::new(), next_hash: None, looked_at: 0 }));
        }
        match within_reach(cx, id.partition) {
            Ok(()) => self.forward(cx, id, Caller::new(cx, client, ReplyKind::Read), Query::List(range)),
            Err(refusal) => cx.refuse(client.id, refusal),
        }
    }
    fn forward(&mut self, cx: &mut Context, id: JournalId, caller: Caller, query: Query) {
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
        cx.arm_deadline(PART, op, caller.deadline);
        self.ops.insert(
            op,
            Running::Forward(Forward { id, caller, query, asked: None, tries: 0, next_at: Micros(0) }),
        );
        self.tend_forward(cx, op);
    }
    pub(super) fn is_forward(&self, op: OpId) -> bool {
        matches!(self.ops.get(op), Some(Running::Forward(_)))
    }
    /// Goes on unless an owner that is heard has it.
    pub(super) fn tend_forward(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Forward(forward)) = self.ops.get_mut(op) else { return };
        let (id, now) = (forward.id, cx.now().mono);
        if now < forward.next_at {
            return;
        }
        forward.next_at = now + HEARTBEAT_EVERY;
        cx.arm_hedge(PART, op, forward.next_at);
        forward.renew(cx);
        if forward.asked.is_some_and(|(to, _)| !cx.transport.is_silent(to, id.partition)) {
            return;
        }
        let mut owners = nearest(cx, electorate(cx, id.partition).members());
        owners.retain(|owner| !cx.transport.is_silent(*owner, id.partition));
        let (to, word) = match &forward.query {
            Query::List(range) => {
                let to = owners.get(forward.tries as usize % owners.len().max(1));
                (to.copied(), Message::List(*range))
            }
            Query::Read(transactions) => match owners.into_iter().find(|owner| *owner != cx.me()) {
                Some(to) if forward.tries == 0 => (Some(to), Message::Read(transactions.to_vec())),
                _ => {
                    let asked = Asked { caller: forward.caller, transactions: transactions.clone() };
                    self.ops.remove(op);
                    return self.queue(cx, id, asked);
                }
            },
        };
        (forward.asked, forward.tries) = (to.map(|to| (to, now)), forward.tries + 1);
        if let Some(to) = to {
            cx.trace_asked(op, to, false, None);
            send(cx, id, to, op, word);
        }
    }
    /// The owner of that try does not hold it, or has declined.
    pub(super) fn on_forward_lost(&mut self, cx: &mut Context, op: OpId, tries: u32) {
        let Some(Running::Forward(forward)) = self.ops.get_mut(op) else { return };
        if forward.tries == tries {
            forward.renew(cx);
            let pause = if matches!(forward.query, Query::Read(_)) { Micros(0) } else { LIST_BACKOFF };
            (forward.asked, forward.next_at) = (None, cx.now().mono + pause);
            cx.arm_hedge(PART, op, forward.next_at);
            self.tend_forward(cx, op);
        }
    }
    pub(super) fn on_forwarded(&mut self, cx: &mut Context, asker: Asker, word: Message) {
        let Asker { id, from, op } = asker;
        let Some(Running::Forward(forward)) = self.ops.get(op) else { return };
        let Caller { client, reply_kind, .. } = forward.caller;
        match (word, &forward.query) {
            (Message::Keys { entries, next, looked_at, .. }, Query::List(..)) => {
                let kind_in = |kind: Bytes| kind.first().and_then(|kind| Kind::of(*kind)).unwrap_or_default();
                let entry =
                    |(key, kind): (Bytes, Bytes)| PageEntry { hash: hash_of(&key), key, kind: kind_in(kind) };
                let entries = entries.into_iter().map(entry).collect();
                self.ops.remove(op);
                cx.reply(client, Reply::Page(Page { entries, next_hash: next, looked_at }));
            }
            (Message::Answer { bytes, .. }, Query::Read(transactions)) => {
                let Some(answers) = Answers::decode(&bytes).ok().filter(|it| !it.verdicts.is_empty()) else {
                    return;
                };
                let replier = Replier { id, facts: StepFacts::of_read(answers.time_ms), full: &[] };
                let reply = replier.reply(cx, reply_kind, transactions, answers.verdicts.into());
                self.ops.remove(op);
                cx.trace_answered(op, from, Answered::Ack);
                cx.trace_ended(op, Ended::Done, cx.votes_needed(id.partition), 0);
                cx.reply(client, reply);
            }
            _ if forward.asked.is_some_and(|(to, _)| to == from) => {
                self.on_forward_lost(cx, op, forward.tries)
            }
            _ => {}
        }
    }
    /// The time of its client may be over.
    pub(super) fn expire_forward(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Forward(forward)) = self.ops.get_mut(op) else { return };
        forward.renew(cx);
        if cx.now().mono < forward.caller.deadline {
            return cx.arm_deadline(PART, op, forward.caller.deadline);
        }
        let needed = cx.votes_needed(forward.id.partition);
        cx.refuse(forward.caller.client, Refusal::NoQuorum { answered: 0, needed });
        self.ops.remove(op);
    }
}
