//! A fast path: answers requests without an operation if this node can decide them alone, and memory knows the cell.
//!
//! The result is that of a plan in which this node's vote is enough. Whatever cannot be decided at once goes to `put` or `get`.

use super::dot::{Dotted, Target, dot};
use super::put::PutSpec;
use super::{AfterRead, AfterSync, Available};
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{Bug, Micros, PartitionId};
use crate::data::client::{ReadReply, Reply, RequestId, Requester, WriteReply};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::store::StoredCell;

use crate::data::store::Until;
use crate::data::timing::SILENT_AFTER;
use crate::lsm::DiskState;
use crate::message::{Before, OpId};
use crate::quorum::Purpose;
use crate::version::Cell;
use bytes::Bytes;

/// A put that this node decided alone.
#[derive(Debug, Clone)]
pub struct DirectPut {
    request: RequestId,
    id: OpId,
    reply: WriteReply,
    deadline: Micros,
    /// Its deadline has passed in a pause of the shard, and was put off for a moment.
    is_overdue: bool,
    partition: PartitionId,
    /// Its cell, should it have to go to others after all.
    cell_key: Bytes,
}

impl DirectPut {
    /// The disk failed, or did not answer in time.
    pub fn leave_in_doubt(&self, cx: &mut Context) {
        cx.trace_ended(self.id, Ended::Unknown, 0, 0);
        let full = (cx.store.disk().state == DiskState::Full).then(|| cx.me());
        cx.refuse(self.request, cx.in_doubt(0, 1, full.as_slice()));
    }
}

/// Whether this node's vote alone decides a request that needs `needed` votes, and nobody else is to be told.
#[inline(always)] // For each request, with `purpose` known.
pub fn decides_alone(cx: &Context, partition: PartitionId, purpose: Purpose, needed: u8) -> bool {
    let state = cx.partition(partition);
    let is_enough = match purpose {
        Purpose::Write => state.owners.len() == 1,
        Purpose::Read => (needed <= 1 || state.owners.len() == 1) && !cx.status.is_behind(partition),
    };
    is_enough && state.next.is_empty() && state.owners.contains(&cx.me()) && cx.view().is_usable(cx.me())
}

/// A read at a node whose answer is enough. `false` if it needs an operation.
#[inline]
pub fn get_directly(
    cx: &mut Context,
    request: RequestId,
    id: JournalId,
    key: &Bytes,
    cell_key: &Bytes,
) -> bool {
    let Some(held) = cx.store.read_in_memory(cell_key) else { return false };
    cx.trace_memory_read();
    // Not `transpose`, which would move the cell.
    let cell = held.as_ref().and_then(|bytes| Cell::decode(bytes).ok());
    if cell.is_none() && held.is_some() {
        return false;
    }
    cx.activity.add_answer(id, held.as_ref().map_or(0, Bytes::len));
    if cx.trace.on() {
        let (partition, id) = (id.partition, cx.op_id());
        cx.trace_started(id, Requester::Client(request), Verb::Read, partition, [1, 0], key);
        cx.trace_asked(id, cx.me(), false, None);
        cx.trace_answered(id, cx.me(), if cell.is_some() { Answered::Cell } else { Answered::Absent });
        cx.trace_ended(id, Ended::Done, 1, 0);
    }
    if let Some(cell) = &cell {
        cell.observe(cx.store.clock_mut());
    }
    cx.reply(request, Reply::Read(ReadReply::of_string(cell, 0)));
    true
}

impl Available {
    /// A put at its only owner. `false` if it needs an operation.
    pub(super) fn put_directly(&mut self, cx: &mut Context, request: RequestId, spec: &mut PutSpec) -> bool {
        let Some(held) = cx.store.read_in_memory(&spec.cell_key) else { return false };
        cx.trace_memory_read();
        // Not `transpose`, which would move the cell.
        let held = held.map(StoredCell::decode);
        let held = match &held {
            Some(Err(_)) => return false,
            Some(Ok(held)) => Some(held),
            None => None,
        };
        let (id, stamp, cell_key) = (cx.op_id(), spec.stamp, spec.cell_key.clone());
        cx.trace_started(id, Requester::Client(request), Verb::Write, spec.partition, [1, 0], &spec.key);
        let may_stamp = cx.now().mono <= spec.stamp_until;
        let existed = match dot(cx, spec, Target { key: &cell_key, held }, may_stamp) {
            Dotted::Duplicate => true,
            Dotted::Written { existed, .. } => existed,
            // Nothing was changed: an operation waits, or tells the client.
            _ => {
                cx.trace_ended(id, Ended::NotDone, 0, 0);
                return false;
            }
        };
        if spec.stamp > stamp {
            cx.trace_op(Kind::Restamped, id, &split(id));
        }
        cx.trace_stamped(id, spec.stamp);
        let reply = WriteReply { existed, acks: 1, hinted: 0, stamp: Some(spec.stamp) };
        let deadline = if cx.has_bug(Bug::DeadlineNeverArmed) { Micros(u64::MAX) } else { spec.deadline };
        let put = DirectPut {
            request,
            id,
            reply,
            deadline,
            is_overdue: false,
            partition: spec.partition,
            cell_key,
        };
        let until = cx.until(spec.keyspace);
        if cx.store.is_durable(until) || cx.has_bug(Bug::AckBeforeSync) {
            self.end_direct_put(cx, put);
        } else {
            cx.store.wait(until, self.syncs.add(AfterSync::Reply(put)), Some(deadline));
        }
        true
    }

    /// The write has failed, or its time is over. After a pause the end of its sync may only be unread.
    pub(super) fn expire_direct_put(&mut self, cx: &mut Context, put: DirectPut) {
        if put.is_overdue || cx.now().mono < put.deadline || !cx.has_just_resumed() {
            return put.leave_in_doubt(cx);
        }
        let token = self.syncs.add(AfterSync::Reply(DirectPut { is_overdue: true, ..put }));
        cx.store.wait(Until::Synced, token, Some(cx.now().mono + SILENT_AFTER));
    }

    /// The put is as durable as it has to be.
    pub(super) fn end_direct_put(&mut self, cx: &mut Context, put: DirectPut) {
        if decides_alone(cx, put.partition, Purpose::Write, 1) {
            cx.trace_answered(put.id, cx.me(), Answered::Ack);
            cx.trace_ended(put.id, Ended::Done, 1, 0);
            return cx.reply(put.request, Reply::Written(put.reply));
        }
        // The partition began to move meanwhile: others have to hold it too.
        let cell_key = put.cell_key.clone();
        match cx.read(&cell_key) {
            Ok(cell) => self.replicate(cx, put, cell),
            Err(miss) => cx.read_later(&cell_key, miss, self.reads.add(AfterRead::Replicate(put))),
        }
    }
    /// A put that was this node's alone to decide, and is no more, goes to all holders with the dot it has.
    pub(super) fn replicate(&mut self, cx: &mut Context, put: DirectPut, cell: Option<Bytes>) {
        let Some((cell, stamp)) = cell.zip(put.reply.stamp) else { return put.leave_in_doubt(cx) };
        cx.trace_ended(put.id, Ended::Unknown, 1, 0);
        let spec =
            PutSpec::of_cell(cx, put.cell_key, Before { stamp, was_there: put.reply.existed }, put.deadline);
        self.write_cell(cx, put.request, PutSpec { may_be_done: true, ..spec }, cell);
    }
}
