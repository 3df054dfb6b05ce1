//! Sends a large message about a journal in pieces, so that gossip and the votes of other journals pass between them.
//!
//! Each peer gets one such message at a time, and acknowledges its bytes. Later messages about the same journal wait behind it: else the
//! peer would hear of a decision before it has the step, and fetch that too. Nothing is sent again by a timer. Pieces are lost only if the
//! answer to a later `Still` comes before their acknowledgement.

use super::Context;
use super::contacts::Lane;
use crate::base::{BTreeMap, BTreeSet, KeyspaceId, MemberId, Micros, PartitionId, Reader};
use crate::data::store::JournalId;
use crate::data::timing::INCOMING_CHUNKS_KEPT_FOR;
use crate::message::{DataMessage, JournalMessage as Message, JournalPacket, OpId};
use crate::value::{ANSWER_BYTES_MAX, REQUEST_BYTES_MAX};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// A message goes whole unless it would have more pieces.
const WHOLE_COUNT_MAX: usize = 4;
/// Most pieces that are not acknowledged.
const WINDOW_COUNT: usize = 16;
/// The largest message: a step with its answers, or a request with its scripts.
const MESSAGE_BYTES_MAX: usize = REQUEST_BYTES_MAX as usize + ANSWER_BYTES_MAX as usize;
/// With more waiting for a peer, a message is dropped as if the network had lost it.
const QUEUED_BYTES_MAX: usize = 128 << 20;
const QUEUED_COUNT_MAX: usize = 4_096;

/// What waits for one peer.
#[derive(Debug, Clone, Default)]
pub struct Outgoing {
    /// With their weights. The first one is being sent.
    queue: VecDeque<(PartitionId, JournalPacket, usize)>,
    queued_bytes: usize,
    /// Of all that were queued since the queue was last empty.
    journals: BTreeSet<JournalId>,
    transfer: Option<Transfer>,
}

#[derive(Debug, Clone)]
struct Transfer {
    name: OpId,
    parts: [Bytes; 2],
    sent: usize,
    /// By the last acknowledgement. It goes back if the peer has started again.
    received: usize,
    /// A `Still` without an answer, and how much was sent before it.
    probe: Option<(OpId, usize)>,
}

/// The message that is coming from one peer, or the last one.
#[derive(Debug, Clone, Default)]
pub struct Incoming {
    name: OpId,
    bytes: Vec<u8>,
    /// The length of `bytes`, also once they were taken.
    through: usize,
    /// Pieces that have overtaken others, by their offsets.
    early: BTreeMap<usize, Bytes>,
    heard_at: Micros,
}

impl Outgoing {
    pub fn is_busy(&self) -> bool {
        !self.queue.is_empty()
    }
    pub fn on_still(&mut self, op: OpId) {
        if let Some(transfer) = &mut self.transfer {
            transfer.probe.get_or_insert((op, transfer.sent));
        }
    }
}

impl Incoming {
    pub fn forget_old(&mut self, now: Micros) {
        if self.is_busy() && self.heard_at + INCOMING_CHUNKS_KEPT_FOR <= now {
            *self = Incoming::default();
        }
    }
    pub fn is_busy(&self) -> bool {
        !self.bytes.is_empty() || !self.early.is_empty()
    }
}

impl Context {
    /// Queues a message if it is large or has to wait. Else it gives it back.
    #[inline]
    pub(super) fn queue_behind_pieces(
        &mut self,
        lane: Lane,
        partition: PartitionId,
        message: JournalPacket,
        weight: usize,
    ) -> Option<JournalPacket> {
        let id = JournalId { partition, keyspace: message.keyspace };
        let waits =
            || self.known_contact(lane.0, partition).is_some_and(|it| it.outgoing.journals.contains(&id));
        let is_of_lane = matches!(
            message.message,
            Message::Heartbeat(_)
                | Message::HeartbeatAck { .. }
                | Message::Chunk { .. }
                | Message::ChunkAck { .. }
        );
        if is_of_lane || (weight <= self.whole_bytes_max() && !waits()) {
            return Some(message);
        }
        let outgoing = &mut self.contact(lane).outgoing;
        if outgoing.queued_bytes < QUEUED_BYTES_MAX && outgoing.queue.len() < QUEUED_COUNT_MAX {
            outgoing.queued_bytes += weight;
            outgoing.journals.insert(id);
            outgoing.queue.push_back((partition, message, weight));
            self.send_pieces(lane);
        }
        None
    }
    fn whole_bytes_max(&self) -> usize {
        (self.config.chunk_bytes as usize).saturating_mul(WHOLE_COUNT_MAX)
    }
    /// Sends as much as the window allows.
    fn send_pieces(&mut self, lane: Lane) {
        let (chunk_bytes, whole_bytes_max) = (self.config.chunk_bytes as usize, self.whole_bytes_max());
        loop {
            let name = self.op_id();
            let outgoing = &mut self.contact(lane).outgoing;
            let Some((partition, message, weight)) = outgoing.queue.front() else {
                return outgoing.journals.clear();
            };
            if *weight > whole_bytes_max {
                let id = JournalId { partition: *partition, keyspace: KeyspaceId(0) };
                let new = || Transfer { name, parts: message.to_parts(), sent: 0, received: 0, probe: None };
                let Transfer { name, parts: [head, tail], sent, received, .. } =
                    outgoing.transfer.get_or_insert_with(new);
                let (name, offset, total) = (*name, *sent, head.len() + tail.len());
                if *received < total {
                    if offset >= total.min(*received + WINDOW_COUNT * chunk_bytes) {
                        return;
                    }
                    let (part, from) =
                        if offset < head.len() { (&*head, offset) } else { (&*tail, offset - head.len()) };
                    let bytes = part.slice(from..part.len().min(from + chunk_bytes));
                    *sent += bytes.len();
                    self.send_word(
                        id,
                        lane.0,
                        name,
                        Message::Chunk { offset: offset as u32, total: total as u32, bytes },
                    );
                    continue;
                }
            }
            let Some((partition, message, weight)) = outgoing.queue.pop_front() else { return };
            outgoing.queued_bytes -= weight;
            if outgoing.transfer.take().is_none() {
                self.send(lane.0, partition, DataMessage::Journal(message));
            }
        }
    }
    /// A peer has acknowledged pieces.
    pub fn on_received(&mut self, lane: Lane, name: OpId, through: u32) {
        let (now, contact) = (self.now.mono, self.contact(lane));
        let Some(transfer) = contact.outgoing.transfer.as_mut().filter(|it| it.name == name) else { return };
        (transfer.received, transfer.sent) = (through as usize, transfer.sent.max(through as usize));
        // With the last piece it has all of them to store.
        contact.excuse_for(now, through as usize);
        self.send_pieces(lane);
    }
    /// A peer has answered that `Still`, so it has answered the pieces before it.
    pub fn resend_lost_pieces(&mut self, lane: Lane, still: OpId) {
        let Some(transfer) = &mut self.contact(lane).outgoing.transfer else { return };
        if transfer.probe.take_if(|(op, _)| *op <= still).is_some_and(|(_, sent)| transfer.received < sent) {
            transfer.sent = transfer.received;
            self.send_pieces(lane);
        }
    }
    /// Takes a piece, and acknowledges it. Returns the message if it is complete now.
    pub fn on_piece(
        &mut self,
        (from, id): (MemberId, JournalId),
        name: OpId,
        (offset, total): (usize, usize),
        piece: Bytes,
    ) -> Option<JournalPacket> {
        let (now, incoming) = (self.now.mono, &mut self.contact(self.lane(from, id.partition)).incoming);
        // The upper bits of an operation name the start of its node.
        let is_old = name >> 40 == incoming.name >> 40 && name < incoming.name;
        if is_old || total > MESSAGE_BYTES_MAX || offset + piece.len() > total {
            return None;
        }
        if name != incoming.name {
            *incoming = Incoming { name, bytes: Vec::with_capacity(total), ..Incoming::default() };
        }
        incoming.heard_at = now;
        if offset >= incoming.through && (offset == incoming.through || incoming.early.len() < WINDOW_COUNT) {
            incoming.early.insert(offset, piece);
        }
        while let Some(piece) = incoming.early.remove(&incoming.through) {
            incoming.bytes.extend_from_slice(&piece);
            incoming.through += piece.len();
        }
        let through = incoming.through;
        let whole =
            (incoming.bytes.len() == total).then(|| Bytes::from(core::mem::take(&mut incoming.bytes)));
        self.note_large_work(through);
        self.tend_contacts_soon();
        self.send_word(id, from, name, Message::ChunkAck { through: through as u32 });
        whole.and_then(|whole| JournalPacket::decode(&mut Reader::within(Some(&whole), &whole)).ok())
    }
    /// The operations of which messages still wait to go to a peer.
    pub fn queued_ops(&self, (member, partition): Lane) -> impl Iterator<Item = OpId> + '_ {
        let contact = self.known_contact(member, partition);
        contact
            .into_iter()
            .flat_map(|contact| contact.outgoing.queue.iter().map(|(_, message, _)| message.op))
    }
    /// Whether a peer is in the middle of a large message.
    pub fn is_receiving(&self, member: MemberId, partition: PartitionId) -> bool {
        self.known_contact(member, partition).is_some_and(|contact| contact.incoming.is_busy())
    }
}
