//! Sends a large message in chunks, so that gossip and the votes of other journals pass between them. Each
//! chunk and each acknowledgement is a sign of life, so a message may take as long as its link needs.
//!
//! Each peer gets one such message at a time, and acknowledges its bytes. Later messages about the same
//! journal wait behind it. Otherwise the peer would hear of a commit before it has the step, and fetch the
//! step too. Only requests keep an order of their own, so that a peer that lags can decline them in time.
//! Chunks count as lost only if a later heartbeat is acknowledged before they are.

use super::window::{CHUNK_COUNT_MAX, Window};
use crate::base::{BTreeMap, BTreeSet, Micros, PartitionId, Reader};
use crate::data::store::JournalId;
use crate::data::timing::INCOMING_CHUNKS_KEPT_FOR;
use crate::message::{JournalMessage as Message, JournalPacket, OpId};
use crate::value::{ANSWER_BYTES_MAX, REQUEST_BYTES_MAX};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

/// The largest message: a step with its answers, or a request with its scripts.
const MESSAGE_BYTES_MAX: usize = REQUEST_BYTES_MAX as usize + ANSWER_BYTES_MAX as usize;
/// Beyond these limits of one queue, a message is dropped as if the network had lost it.
const QUEUED_BYTES_MAX: usize = 128 << 20;
const QUEUED_COUNT_MAX: usize = 4_096;
/// A peer with so many windows in its queue does not keep up.
const LAGGING_COUNT: usize = 16;

/// Messages that keep their order: those of one journal that are about requests, or all its others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Flow {
    id: JournalId,
    is_of_requests: bool,
}

impl Flow {
    fn of(partition: PartitionId, packet: &JournalPacket) -> Flow {
        let is_of_requests = matches!(packet.message, Message::Request(_) | Message::Abandoned { .. });
        Flow { id: JournalId { partition, keyspace: packet.keyspace }, is_of_requests }
    }
}

/// The messages that wait to go to one peer.
#[derive(Debug, Clone)]
pub struct Outgoing {
    pub window: Window,
    /// Each message has its weight beside it. The first one is being sent.
    queue: VecDeque<(PartitionId, JournalPacket, usize)>,
    queued_bytes: usize,
    /// The flows of all messages since the queue was last empty.
    flows: BTreeSet<Flow>,
    transfer: Option<Transfer>,
}

/// The progress of the message that is being sent in chunks.
#[derive(Debug, Clone, Default)]
struct Transfer {
    name: OpId,
    parts: [Bytes; 2],
    sent: usize,
    /// The offset of the last acknowledgement. It goes back if the peer has restarted.
    acked: usize,
    /// The offsets of the last flight, and when its first chunk has arrived, by the peer's clock.
    flight: Range<usize>,
    first_arrival: Option<Micros>,
    /// When the acknowledgement of that chunk has come, by this node's clock.
    #[cfg(test)]
    first_ack_at: Micros,
    /// A heartbeat without an answer, and how many bytes were sent before it.
    heartbeat: Option<(OpId, usize)>,
}

/// What the sender does next.
pub enum Next {
    /// It sends a chunk of the transfer of that name.
    Chunk(PartitionId, OpId, Message),
    /// It sends a small message that has waited behind a large one.
    Whole(PartitionId, JournalPacket),
}

impl Outgoing {
    pub fn new(window: Window) -> Outgoing {
        Outgoing { window, queue: VecDeque::new(), queued_bytes: 0, flows: BTreeSet::new(), transfer: None }
    }

    pub fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Whether a message has to go through the queue.
    pub fn takes(&self, now: Micros, partition: PartitionId, packet: &JournalPacket, weight: usize) -> bool {
        self.window.splits(now, weight)
            || (!self.flows.is_empty() && self.flows.contains(&Flow::of(partition, packet)))
    }

    pub fn ops(&self) -> impl Iterator<Item = OpId> {
        self.queue.iter().map(|(_, packet, _)| packet.op)
    }

    /// Queues a message, unless the queue is full.
    pub fn push(&mut self, partition: PartitionId, packet: JournalPacket, weight: usize) {
        if matches!(packet.message, Message::Accept { .. })
            && self.queued_bytes > LAGGING_COUNT * self.window.bytes()
        {
            self.drop_steps(JournalId { partition, keyspace: packet.keyspace });
        }
        if self.queued_bytes < QUEUED_BYTES_MAX && self.queue.len() < QUEUED_COUNT_MAX {
            self.queued_bytes += weight;
            // No later message depends on a page, so others pass it.
            let (is_page, mut at) =
                (|it: &JournalPacket| matches!(it.message, Message::Page(..)), self.queue.len());
            if !is_page(&packet) {
                self.flows.insert(Flow::of(partition, &packet));
                at -= self.queue.iter().skip(1).rev().take_while(|it| is_page(&it.1)).count();
            }
            self.queue.insert(at, (partition, packet, weight));
        }
    }

    /// Drops the proposals and commits of a journal that have not begun to go. They would hold up the vote
    /// on a new step, and the peer can fetch them later.
    fn drop_steps(&mut self, id: JournalId) {
        let mut is_begun = self.transfer.is_some();
        self.queue.retain(|(partition, packet, weight)| {
            let is_step = (*partition, packet.keyspace) == (id.partition, id.keyspace)
                && matches!(packet.message, Message::Accept { .. } | Message::Commit { .. });
            let stays = core::mem::take(&mut is_begun) || !is_step;
            self.queued_bytes -= if stays { 0 } else { *weight };
            stays
        });
    }

    /// Takes what can be sent now. If that begins a transfer, the transfer gets the `name`.
    pub fn next(&mut self, now: Micros, name: OpId) -> Option<Next> {
        let Some((partition, packet, weight)) = self.queue.front() else {
            self.flows.clear();
            return None;
        };
        if self.transfer.is_some() || self.window.splits(now, *weight) {
            let Transfer { name, parts: [head, tail], sent, acked, flight, first_arrival, .. } = self
                .transfer
                .get_or_insert_with(|| Transfer { name, parts: packet.to_parts(), ..Transfer::default() });
            let (offset, total) = (*sent, head.len() + tail.len());
            if *acked < total {
                if *acked >= flight.end {
                    (*flight, *first_arrival) =
                        (offset..total.min(offset + self.window.flight_bytes(now)), None);
                }
                if offset >= flight.end {
                    return None;
                }
                let chunk_bytes = self.window.chunk_bytes(now).min(flight.end - offset);
                let (part, from) =
                    if offset < head.len() { (&*head, offset) } else { (&*tail, offset - head.len()) };
                let bytes = part.slice(from..part.len().min(from + chunk_bytes));
                *sent += bytes.len();
                let chunk = Message::Chunk { offset: offset as u32, total: total as u32, bytes };
                return Some(Next::Chunk(*partition, *name, chunk));
            }
        }
        let (partition, packet, weight) = self.queue.pop_front().expect("the queue has a first message");
        self.queued_bytes -= weight;
        if self.transfer.take().is_some() {
            self.next(now, name)
        } else {
            Some(Next::Whole(partition, packet))
        }
    }

    /// Notes that the peer had all bytes before an offset `at` that time of its clock. Returns whether that is
    /// about the present transfer.
    pub fn on_ack(&mut self, now: Micros, name: OpId, through: usize, at: Micros) -> bool {
        let Some(transfer) = self.transfer.as_mut().filter(|it| it.name == name) else { return false };
        (transfer.acked, transfer.sent) = (through, transfer.sent.max(through));
        if through > transfer.flight.start && !transfer.flight.is_empty() {
            #[cfg(test)]
            if transfer.first_arrival.is_none() {
                transfer.first_ack_at = now;
            }
            let first_arrival = *transfer.first_arrival.get_or_insert(at);
            if through >= transfer.flight.end {
                #[cfg(test)]
                {
                    let (acks, arrivals) = (now.since(transfer.first_ack_at).0, at.since(first_arrival).0);
                    let is_narrow = 2 * arrivals > crate::data::timing::FLIGHT_TIME.0;
                    crate::base::tests::Mark::AcksInBunch.hit_if(is_narrow && 2 * acks < arrivals);
                }
                let bytes = core::mem::take(&mut transfer.flight).len();
                self.window.on_flight(now, bytes, at.since(first_arrival));
            }
        }
        true
    }

    pub fn on_heartbeat(&mut self, heartbeat: OpId) {
        if let Some(transfer) = &mut self.transfer {
            transfer.heartbeat.get_or_insert((heartbeat, transfer.sent));
        }
    }

    /// The peer has acknowledged a heartbeat, so it has acknowledged every chunk that arrived before it. Goes
    /// back to the first lost chunk, and returns whether there is one.
    pub fn rewind_if_lost(&mut self, heartbeat: OpId) -> bool {
        let Some(transfer) = &mut self.transfer else { return false };
        let answered = transfer.heartbeat.take_if(|(name, _)| *name <= heartbeat);
        let is_lost = answered.is_some_and(|(_, sent_before)| transfer.acked < sent_before);
        if is_lost {
            (transfer.sent, transfer.flight) = (transfer.acked, 0..0);
        }
        is_lost
    }
}

/// The message that is coming from one peer, or the last one that came.
#[derive(Debug, Clone, Default)]
pub struct Incoming {
    name: OpId,
    bytes: Vec<u8>,
    /// The length of `bytes`, also after they were taken.
    through: usize,
    /// Chunks that have overtaken others, by their offsets.
    early: BTreeMap<usize, Bytes>,
    heard_at: Micros,
}

impl Incoming {
    pub fn is_busy(&self) -> bool {
        !self.bytes.is_empty() || !self.early.is_empty()
    }

    pub fn forget_old(&mut self, now: Micros) {
        if self.is_busy() && self.heard_at + INCOMING_CHUNKS_KEPT_FOR <= now {
            *self = Incoming::default();
        }
    }

    /// Takes a chunk, unless it is stale or malformed. Returns the offset to acknowledge, and the message if
    /// this chunk has completed it.
    pub fn on_chunk(
        &mut self,
        now: Micros,
        name: OpId,
        offset: usize,
        total: usize,
        chunk: Bytes,
    ) -> Option<(usize, Option<JournalPacket>)> {
        // The upper bits of an operation name the start of its node.
        let is_stale = name >> 40 == self.name >> 40 && name < self.name;
        if is_stale || total > MESSAGE_BYTES_MAX || offset + chunk.len() > total {
            return None;
        }
        if name != self.name {
            *self = Incoming { name, bytes: Vec::with_capacity(total), ..Incoming::default() };
        }
        self.heard_at = now;
        if offset == self.through || (offset > self.through && self.early.len() < CHUNK_COUNT_MAX) {
            self.early.insert(offset, chunk);
        }
        while let Some(chunk) = self.early.remove(&self.through) {
            self.bytes.extend_from_slice(&chunk);
            self.through += chunk.len();
        }
        // Chunks that are sent again may have other bounds.
        self.early.retain(|offset, _| *offset > self.through);
        let whole = (self.bytes.len() == total).then(|| Bytes::from(core::mem::take(&mut self.bytes)));
        let decode = |whole: Bytes| JournalPacket::decode(&mut Reader::within(Some(&whole), &whole)).ok();
        Some((self.through, whole.and_then(decode)))
    }
}
