//! The address of an answer, and the answers that must wait for the disk.

use crate::base::MemberId;
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::{JournalId, Until};
use crate::message::{JournalMessage as Message, OpId, RefusedWhy};

/// The sender of a message, with the journal and the operation that an answer has to name.
#[derive(Debug, Clone, Copy)]
pub struct ReplyTo {
    pub id: JournalId,
    pub member: MemberId,
    pub op: OpId,
}

impl ReplyTo {
    pub fn send(self, cx: &mut Context, message: Message) {
        cx.send_journal(self.id, self.member, self.op, message);
    }

    pub fn refuse(self, cx: &mut Context, why: RefusedWhy) {
        self.send(cx, Message::Refused(why));
    }
}

/// Messages that leave only once the writes before them are durable.
#[derive(Debug, Clone)]
pub struct Unsynced(Continuations<(ReplyTo, Message, Until)>);

impl Unsynced {
    pub fn new(part: PartId) -> Unsynced {
        Unsynced(Continuations::new(part))
    }

    /// Holds a message until everything that is written now is that durable.
    pub fn hold(&mut self, cx: &mut Context, until: Until, to: ReplyTo, message: Message) {
        cx.transport.begin_waits(until.into(), 1);
        cx.store.wait(until, self.0.add((to, message, until)), None);
    }

    /// Sends the message, or a refusal in its place if the write has failed.
    pub fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        let (to, message, until) = self.0.take(token);
        cx.transport.end_wait(until.into(), true);
        if is_durable { to.send(cx, message) } else { to.refuse(cx, RefusedWhy::Storage) }
    }

    pub fn receivers(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().map(|(to, ..)| *to)
    }
}
