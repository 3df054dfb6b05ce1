//! Keys of available keyspaces: coordinates their puts and gets by sloppy quorums, and merges their cells.
//!
//! [`Available`] owns the puts, gets and forwarded puts in flight. Through the context it writes cells and hints.
//!
//! To follow a write, read `put`, `dot` and `merge`; then `forward` (the client reached a node that is no owner) and `direct`
//! (this node decides alone). Reads are in `get`, `EXPIRE` in `expire`, and the rules for clients that may have given up
//! in `abandoned`.
//!
//! An operation is taken out of its table while it runs, and is put back unless it has ended.

mod dot;
mod merge;
mod put;

mod direct;
mod forward;

mod abandoned;
mod expire;
mod get;

pub use merge::merge;

use super::client::{Client, Op, Refusal, RequestId};
use super::context::{Context, Origin, Part};
use super::pending::{Continuations, Ops, PartId, SeenRequests, Token};
use super::store::ReadResult;
use crate::base::{MemberId, PartitionId};
use crate::message::{ForwardAnswer, OpId, ReadAnswer, RefusedWhy, WriteAnswer};
use crate::ring::View;
use abandoned::HangUps;
use alloc::boxed::Box;
use bytes::Bytes;
use core::ops::ControlFlow;
use direct::DirectPut;
use forward::ForwardOp;
use get::GetOp;
use put::PutOp;

const PART: PartId = PartId::Available;

/// Whether an operation goes on. `?` leaves each step of one that has ended.
type Flow = ControlFlow<()>;
const GOES_ON: Flow = ControlFlow::Continue(());
const ENDED: Flow = ControlFlow::Break(());

/// What is done with a stored value that was not in memory.
#[derive(Debug, Clone)]
enum AfterRead {
    /// Give a put its dot.
    GiveDot(OpId),
    /// Merge this node's own copy of a put into it.
    KeepOwn(OpId, Bytes),
    /// Keep an empty hint, unless there is a hint already.
    KeepEmptyHint,
    /// Send a put that this node had decided alone to those who decide it now.
    Replicate(DirectPut),
    /// Count it as this node's answer to a get.
    Vote(OpId),
}

/// What is done once a write is durable.
#[derive(Debug, Clone)]
enum AfterSync {
    /// Count this node's vote for a put.
    Vote(OpId, WriteAnswer),
    /// Answer a put that this node decided alone.
    Reply(DirectPut),
}

#[derive(Debug, Clone)]
pub struct Available {
    puts: Ops<PutOp>,
    gets: Ops<GetOp>,
    forwards: Ops<ForwardOp>,
    reads: Continuations<AfterRead>,
    syncs: Continuations<AfterSync>,
    hang_ups: HangUps,
    /// Puts that other nodes have forwarded here.
    forwarded: SeenRequests,
}

impl Available {
    pub fn new() -> Available {
        Available {
            puts: Ops::default(),
            gets: Ops::default(),
            forwards: Ops::default(),
            reads: Continuations::new(PART),
            syncs: Continuations::new(PART),
            hang_ups: HangUps::default(),
            forwarded: SeenRequests::default(),
        }
    }
    #[inline]
    pub fn op_count(&self) -> usize {
        self.puts.len() + self.gets.len() + self.forwards.len()
    }
    pub fn op_ids(&self) -> impl Iterator<Item = OpId> {
        self.puts.ids().chain(self.gets.ids()).chain(self.forwards.ids())
    }
    #[inline]
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: Op) {
        match op {
            Op::Get { key, r } => self.start_get(cx, client, key, r),
            Op::Put { key, value, context, expiry, w } => {
                self.start_put(cx, client, key, Some((value, expiry)), context, w);
            }
            Op::Delete { key, context, w } => self.start_put(cx, client, key, None, context, w),
            Op::Expire { key, expiry, when } => self.start_expire(cx, client, key, expiry, when),
            Op::Explain { key } => self.start_explain(cx, client, key),
            Op::Run(_) | Op::Batch(_) | Op::Wait(_) => {
                cx.refuse(client.id, Refusal::Invalid("only a strong keyspace reads and decides"));
            }
            Op::Scan { .. } | Op::Count { .. } => unreachable!("the shard hands these to `scan`"),
        }
    }
    /// A client is gone, with these requests in flight.
    pub fn on_hung_up(&mut self, cx: &Context, first: RequestId, last: RequestId) {
        self.hang_ups.add(cx.now().mono, first, last);
    }
    /// Returns the answer if it is not for a put of this part.
    pub fn on_write_answer(
        &mut self,
        cx: &mut Context,
        from: MemberId,
        id: OpId,
        answer: WriteAnswer,
    ) -> Option<WriteAnswer> {
        let Some(mut op) = self.puts.remove(id) else { return Some(answer) };
        let flow = self.on_put_answer(cx, &mut op, from, answer);
        self.keep_put(op, flow);
        None
    }
    pub fn on_read_answer(&mut self, cx: &mut Context, from: MemberId, id: OpId, answer: ReadAnswer) {
        let mut op = self.gets.remove(id);
        let flow = self.on_get_answer(cx, id, op.as_deref_mut(), from, answer);
        op.into_iter().for_each(|op| self.keep_get(op, flow));
    }
    pub fn on_forward_answer(&mut self, cx: &mut Context, from: MemberId, id: OpId, answer: ForwardAnswer) {
        self.with_forward(id, |part, op| part.on_owner_answer(cx, op, from, answer));
    }
    /// The view has changed from `old`: lets an operation follow it, if it is one of this part's.
    pub fn revise(&mut self, cx: &mut Context, id: OpId, old: &View) {
        let is_moved = |cx: &Context, partition: PartitionId| {
            old.partition(partition).is_none_or(|old| old.since != cx.partition(partition).since)
        };
        self.with_put(id, |part, op| part.revise_put(cx, op, is_moved(cx, op.spec.partition)));
        self.with_get(id, |part, op| part.revise_get(cx, op, is_moved(cx, op.partition)));
        self.with_forward(id, |part, op| part.revise_forward(cx, op));
    }
    /// Runs a step of a put, if it is still in flight.
    fn with_put(&mut self, id: OpId, step: impl FnOnce(&mut Available, &mut PutOp) -> Flow) {
        if let Some(mut op) = self.puts.remove(id) {
            let flow = step(self, &mut op);
            self.keep_put(op, flow);
        }
    }
    fn with_get(&mut self, id: OpId, step: impl FnOnce(&mut Available, &mut GetOp) -> Flow) {
        if let Some(mut op) = self.gets.remove(id) {
            let flow = step(self, &mut op);
            self.keep_get(op, flow);
        }
    }
    fn with_forward(&mut self, id: OpId, step: impl FnOnce(&mut Available, &mut ForwardOp) -> Flow) {
        if let Some(mut op) = self.forwards.remove(id) {
            let flow = step(self, &mut op);
            self.keep_forward(op, flow);
        }
    }
    fn keep_put(&mut self, op: Box<PutOp>, flow: Flow) {
        if flow.is_continue() {
            self.puts.insert(op.id, op);
        }
    }
    fn keep_get(&mut self, op: Box<GetOp>, flow: Flow) {
        if flow.is_continue() {
            self.gets.insert(op.id, op);
        }
    }
    fn keep_forward(&mut self, op: Box<ForwardOp>, flow: Flow) {
        if flow.is_continue() {
            self.forwards.insert(op.id, op);
        }
    }
}

impl Part for Available {
    fn on_read(&mut self, cx: &mut Context, token: Token, engine_key: &Bytes, value: ReadResult) {
        match self.reads.take(token) {
            AfterRead::GiveDot(id) => self.with_put(id, |part, op| part.give_dot(cx, op, engine_key, value)),
            AfterRead::KeepOwn(op, cell) => {
                let ack = merge(cx, engine_key, value, cell, Origin::Own);
                if let Some(answer) = ack.and_then(|ack| self.vote_when_durable(cx, op, ack)) {
                    self.on_own_vote(cx, op, answer);
                }
            }
            AfterRead::KeepEmptyHint => drop(merge(cx, engine_key, value, Bytes::new(), Origin::Own)),
            AfterRead::Replicate(put) => self.replicate(cx, put, value.ok().flatten()),
            AfterRead::Vote(id) => self.on_own_read(cx, id, value),
        }
    }
    #[inline]
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        match self.syncs.take(token) {
            AfterSync::Vote(op, answer) if is_durable => self.on_own_vote(cx, op, answer),
            AfterSync::Vote(op, _) => self.on_own_vote(cx, op, WriteAnswer::Refused(RefusedWhy::Storage)),
            AfterSync::Reply(put) if is_durable => self.end_direct_put(cx, put),
            AfterSync::Reply(put) => self.expire_direct_put(cx, put),
        }
    }
    fn has_op(&self, id: OpId) -> bool {
        self.puts.contains(id) || self.gets.contains(id) || self.forwards.contains(id)
    }
    fn on_deadline(&mut self, cx: &mut Context, id: OpId) {
        self.with_put(id, |_, op| op.expire(cx));
        self.with_get(id, |part, op| part.expire_get(cx, op));
        self.with_forward(id, |_, op| op.expire(cx));
    }
    fn on_hedge(&mut self, cx: &mut Context, id: OpId) {
        self.with_put(id, |part, op| part.hedge_put(cx, op));
        self.with_get(id, |part, op| part.hedge_get(cx, op));
        self.with_forward(id, |part, op| part.hedge_forward(cx, op));
    }
}
