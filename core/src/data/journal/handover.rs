//! Holds the reply to a push until the clients that were blocked on its key have taken their elements.
//!
//! Redis serves blocked clients before it runs the next command. Here they pop by themselves, so the client that
//! has pushed waits for them:
//!
//! 1. Each node tells the owners for which keys it has blocked clients (`waiters.rs`).
//! 2. The leader ends a batch behind a transaction that adds elements to such a key, and answers with a [`Push`].
//! 3. The node of that batch asks the nodes of the blocked clients to say when those have popped. Then it replies,
//!    and the connection sends the rest of the batch.
//!
//! That rest waits only for clients that were blocked before it was left over. Otherwise workers that keep coming
//! back would hold a pipeline to one command for every two steps.
//!
//! No safety rule depends on this. If a message is lost or a node fails, the reply goes out after [`HANDOVER_MAX`].

use super::caller::Caller;
use super::paxos::ReplyTo;
use super::responder::Responder;
use crate::data::client::{Refusal, Reply};
use crate::data::context::Context;
use crate::data::pending::{Ops, PartId};
use crate::data::store::JournalId;
use crate::data::timing::HANDOVER_MAX;
use crate::message::{JournalMessage as Message, OpId};
use crate::value::{Push, Transaction};
use alloc::vec::Vec;

#[derive(Debug, Clone, Default)]
pub struct Handovers(Ops<Handover>);

/// A reply, and the pushes that are not served yet.
#[derive(Debug, Clone)]
pub struct Handover {
    id: JournalId,
    caller: Caller,
    reply: Reply,
    pushes: Vec<Push>,
    /// See [`Message::Serve`].
    is_move: bool,
}

impl Handover {
    /// Takes the reply to these transactions.
    pub fn new(
        id: JournalId,
        caller: Caller,
        batch: &[Transaction],
        reply: Reply,
        pushes: Vec<Push>,
    ) -> Handover {
        let is_move = batch[0].only_call().is_some_and(|call| call.is_blocking_move());
        Handover { id, caller, reply, pushes, is_move }
    }
}

impl Handovers {
    #[cold]
    pub fn begin(&mut self, cx: &mut Context, handover: Handover) {
        let (op, is_move) = (cx.op_id(), handover.is_move);
        for &push in &handover.pushes {
            cx.send_journal(handover.id, push.member, op, Message::Serve { push, is_move });
        }
        cx.arm_deadline(PartId::Journal, op, cx.now().mono + HANDOVER_MAX);
        self.0.insert(op, handover);
    }

    /// A node has served its clients that were blocked on the key of this hash.
    pub fn on_served(&mut self, cx: &mut Context, responder: &mut Responder, from: ReplyTo, hash: u64) {
        let Some(Handover { pushes, .. }) = self.0.get_mut(from.op) else { return };
        pushes.retain(|push| (push.member, push.hash) != (from.member, hash));
        if pushes.is_empty() {
            self.end(cx, responder, from.op);
        }
    }

    /// Replies, if that operation is a handover.
    pub fn end(&mut self, cx: &mut Context, responder: &mut Responder, op: OpId) {
        let Some(Handover { id, mut caller, reply, .. }) = self.0.remove(op).map(|it| *it) else { return };
        caller.renew(cx, cx.now().mono);
        responder.deliver(cx, id, caller, reply, || Refusal::InDoubt { acks: 0, needed: 1 });
    }

    pub fn has_op(&self, op: OpId) -> bool {
        self.0.contains(op)
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.0.len()
    }
}
