//! The requests of one task that have no reply yet. Reads are kept, so that they can be repeated if there was no room
//! for their reply.

use kvorum_core::base::KeyspaceId;
use kvorum_core::command::{Ticket, WINDOW_BYTES};
use kvorum_core::data::Op;
use slab::Slab;
use std::collections::VecDeque;

/// Requests by the index under which shards know them.
#[derive(Debug, Default)]
pub struct TaskRequests {
    open: Slab<OpenRequest>,
    /// Reads to be repeated: the index, and the room that its reply needs.
    deferred: VecDeque<(u32, usize)>,
    /// Room that is kept for the replies of repeated reads.
    reserved_bytes: usize,
}

#[derive(Debug)]
struct OpenRequest {
    ticket: Ticket,
    read: Option<(KeyspaceId, Op)>,
    reserved_bytes: usize,
}

impl TaskRequests {
    /// Notes a request, and returns its index.
    pub fn add(&mut self, ticket: Ticket, keyspace: KeyspaceId, op: &Op) -> u32 {
        let read = matches!(op, Op::Get { .. } | Op::Scan { .. }).then(|| (keyspace, op.clone()));
        self.open.insert(OpenRequest { ticket, read, reserved_bytes: 0 }) as u32
    }
    pub fn reserved_bytes(&self) -> usize {
        self.reserved_bytes
    }
    /// A reply has come. False if no such request is known. Else follow it with `finish` or `defer`.
    pub fn on_reply(&mut self, index: u32) -> bool {
        let Some(request) = self.open.get_mut(index as usize) else { return false };
        self.reserved_bytes -= std::mem::take(&mut request.reserved_bytes);
        true
    }
    /// The task's number for a request.
    pub fn number(&self, index: u32) -> u32 {
        self.open[index as usize].ticket.number
    }
    /// Forgets a request, and returns its ticket.
    pub fn finish(&mut self, index: u32) -> Ticket {
        self.open.remove(index as usize).ticket
    }
    /// A read goes to its shard later: when there is room for `bytes`, or in its turn if they are 0.
    pub fn defer(&mut self, index: u32, bytes: usize) {
        self.deferred.push_back((index, bytes));
    }
    /// The room that the next read to be repeated needs.
    pub fn next_deferred(&self) -> Option<usize> {
        self.deferred.front().map(|(_, bytes)| *bytes)
    }
    /// Reserves that room, and returns the index and the read.
    pub fn repeat(&mut self) -> Option<(u32, (KeyspaceId, Op))> {
        let (index, bytes) = self.deferred.pop_front()?;
        let request = self.open.get_mut(index as usize)?;
        request.reserved_bytes = bytes;
        self.reserved_bytes += bytes;
        Some((index, request.read.clone()?))
    }
    /// Whether as much room is reserved as a connection may have in flight.
    pub fn is_full(&self) -> bool {
        self.reserved_bytes >= WINDOW_BYTES / 2
    }
}
