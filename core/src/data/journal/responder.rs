//! Holds answers back until a crash cannot take away the records that they show.
//!
//! A step that a majority has accepted is safe when it is applied. Only the writes of a sole owner have to
//! wait.

use super::caller::{Caller, Replier, Submission, Verdicts, refusal_for};
use super::paxos::{ReplyTo, Unsynced};
use crate::base::{Bug, Micros};
use crate::data::calls::StepFacts;
use crate::data::client::{Refusal, Reply};
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::{JournalId, Until};
use crate::message::JournalMessage as Message;

#[derive(Debug, Clone)]
pub struct Responder {
    messages: Unsynced,
    replies: Continuations<HeldReply>,
}

#[derive(Debug, Clone)]
struct HeldReply {
    caller: Caller,
    reply: Reply,
    /// The client hears this if the write fails or takes too long.
    refusal: Refusal,
    until: Until,
    deadline: Micros,
}

impl Responder {
    pub fn new() -> Responder {
        Responder { messages: Unsynced::new(PartId::Answers), replies: Continuations::new(PartId::Journal) }
    }

    /// Sends a message about applied records to a peer.
    pub fn send(&mut self, cx: &mut Context, to: ReplyTo, message: Message) {
        let until = cx.until(to.id.keyspace);
        match cx.store.is_applied_safe(to.id, until) {
            true => to.send(cx, message),
            false => self.messages.hold(cx, until, to, message),
        }
    }

    /// Replies to a client of this node whose transactions have run on the applied records.
    #[inline]
    pub fn reply(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        Submission { caller, transactions }: Submission,
        verdicts: Verdicts,
        facts: StepFacts,
    ) {
        let reply = Replier { id, facts, full: &[] }.reply(cx, caller.reply_kind, &transactions, verdicts);
        self.deliver(cx, id, caller, reply, || {
            refusal_for(&transactions, Refusal::InDoubt { acks: 0, needed: 1 })
        });
    }

    /// The same with a reply that is made. The client gets the `refusal` if the disk fails.
    #[inline]
    pub fn deliver(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        caller: Caller,
        reply: Reply,
        refusal: impl FnOnce() -> Refusal,
    ) {
        let until = cx.until(id.keyspace);
        if matches!(reply, Reply::Refused(_))
            || cx.store.is_applied_safe(id, until)
            || cx.has_bug(Bug::VoteBeforeSync)
        {
            return cx.reply(caller.client, reply);
        }
        cx.transport.begin_waits(until.into(), 1);
        let (refusal, deadline) = (refusal(), caller.deadline(cx));
        cx.store.wait(
            until,
            self.replies.add(HeldReply { caller, reply, refusal, until, deadline }),
            Some(deadline),
        );
    }

    pub fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        if token.part == PartId::Answers {
            return self.messages.on_sync(cx, token, is_durable);
        }
        let mut held = self.replies.take(token);
        if is_durable {
            cx.transport.end_wait(held.until.into(), true);
            return cx.reply(held.caller.client, held.reply);
        }
        // The client's time begins again for as long as the disk makes progress.
        let (now, until) = (cx.now().mono, held.until);
        if !cx.transport.is_disk_hung() {
            held.caller.renew(cx, now);
        }
        let deadline = held.caller.deadline(cx);
        if held.deadline <= now && now < deadline && !cx.store.has_log_failed() {
            return cx.store.wait(until, self.replies.add(HeldReply { deadline, ..held }), Some(deadline));
        }
        cx.transport.end_wait(until.into(), false);
        cx.refuse(held.caller.client, held.refusal);
    }

    /// Returns the peers whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.messages.receivers()
    }
}
