//! Carries the messages of a shard's journals, and judges their peers: see [`Transport::health`].
//!
//! Slow is not silent, and nothing is sent again by a timer. A shard that has waited for a peer for a moment
//! sends it a heartbeat with a list of what it waits for. The acknowledgement shows that the peer is alive,
//! and names what it does not hold. Only that is sent again, so a slow disk or a narrow link never gets more
//! work for being slow.
//!
//! A peer is *overdue* if it owes an answer and has sent nothing for [`SILENT_AFTER`] and the round trip,
//! counted from the end of this shard's last pause. It calls itself *degraded* if its disk hangs, or if this
//! shard is overdue there. With that mark a node that can send but not hear keeps others from waiting for it.
//!
//! The transport does not know what a message means. It performs nothing either: its driver drains
//! [`Transport::poll`] after each call.

mod chunks;
mod contact;
mod disk;
mod heartbeat;
mod peers;
#[cfg(test)]
mod tests;
mod window;

pub use disk::DiskWait;
pub use heartbeat::{Outstanding, heartbeat_pause};
pub use peers::{Peers, Room, with_jitter};
pub use window::UNPROVEN_BYTES;

use super::io::Config;
use super::pending::OpIds;
use super::store::JournalId;
use super::timers::transfer_time_of;
use super::timing::{OUTGOING_CHUNKS_KEPT_FOR, SILENT_AFTER, TICK_EVERY};
use crate::base::{BTreeSet, Bug, KeyspaceId, MemberId, Micros, Order, PartitionId};
use crate::base::{Sabotage, ShardIndex, VecMap};
use crate::message::{Awaited, JournalMessage as Message, JournalPacket, OpId};
use crate::ring::{Liveness, View};
use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use chunks::{Incoming, Next, Outgoing};
use contact::{Contact, Stopwatch, time_to_store};
use disk::DiskHealth;
use heartbeat::Heartbeats;
use window::Window;

/// One shard of a peer: its member, and the lowest partition that it shares with this shard. A shard may
/// stall alone, so each is judged by itself.
pub type Lane = (MemberId, PartitionId);

/// How a peer is, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Up,
    /// Gossip doubts it. It keeps the requests that it has, and gets new ones only if no other owner is up.
    Suspected,
    /// It is overdue or degraded, so nothing waits for it. This node is silent while its own disk hangs.
    Silent,
    /// Nothing reaches it, or it is down and not heard. Nothing is kept for it.
    Gone,
}

/// What the driver has to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    Send(MemberId, PartitionId, JournalPacket),
    /// Call [`Transport::tick`] at that time.
    TickAt(Micros),
}

/// The state of a shard's links to its peers, and of its own disk.
#[derive(Debug, Clone)]
pub struct Transport {
    shard_count: u8,
    chunk_bytes: usize,
    sabotage: Sabotage,
    now: Micros,
    /// The end of this shard's last pause.
    resumed_at: Micros,
    view: Option<Arc<View>>,
    /// By member: its number of shards, or this node's if that is greater.
    lane_counts: VecMap<MemberId, u8>,
    links: VecMap<Lane, Link>,
    disk: DiskHealth,
    /// This shard has large work until then, and tells its peers.
    busy_until: Micros,
    /// When the next tick is due, if one was asked for.
    tick_at: Option<Micros>,
    outputs: VecDeque<Output>,
}

#[derive(Debug, Clone)]
struct Link {
    /// Older heartbeats went to a peer that was gone afterwards, so their delay says nothing about a queue.
    made_at: Micros,
    contact: Contact,
    heartbeats: Heartbeats,
    outgoing: Outgoing,
    incoming: Incoming,
}

fn lane_of(member: MemberId, partition: PartitionId, shard_count: u8) -> Lane {
    (member, PartitionId(partition.0 % u16::from(shard_count)))
}

impl Transport {
    pub fn new(now: Micros, config: &Config) -> Transport {
        Transport {
            shard_count: config.shard_count,
            chunk_bytes: config.chunk_bytes as usize,
            sabotage: config.sabotage,
            now,
            resumed_at: Micros(0),
            view: None,
            lane_counts: VecMap::new(),
            links: VecMap::new(),
            disk: DiskHealth::default(),
            busy_until: Micros(0),
            tick_at: None,
            outputs: VecDeque::new(),
        }
    }

    pub fn set_view(&mut self, view: Arc<View>) {
        self.view = Some(view);
    }

    #[inline]
    pub fn advance(&mut self, now: Micros) {
        self.now = now;
    }

    /// Notes that a pause of this shard has just ended.
    #[cold]
    pub fn on_resume(&mut self) {
        self.resumed_at = self.now;
        self.disk.on_resume(self.now);
    }

    /// See [`super::context::Context::silent_from`].
    #[inline]
    pub fn silent_from(&self, began: Micros) -> Micros {
        began.max(self.resumed_at)
    }

    #[inline]
    pub fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }

    pub fn poll(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    // --- lanes ---

    /// Returns the shard of a member that serves a partition. Until the member has told its number of shards,
    /// that is taken to be this node's.
    pub fn lane(&self, member: MemberId, partition: PartitionId) -> Lane {
        lane_of(member, partition, self.lane_counts.get(&member).copied().unwrap_or(self.shard_count))
    }

    /// Like [`Transport::lane`], but the partitions of one result share a shard whatever the member's number
    /// of shards turns out to be.
    pub fn sure_lane(&self, member: MemberId, partition: PartitionId) -> Lane {
        lane_of(member, partition, self.lane_counts.get(&member).copied().unwrap_or(ShardIndex::COUNT_MAX))
    }

    fn view(&self) -> &View {
        self.view.as_ref().expect("the shard has a view before it talks to peers")
    }

    fn link(&self, member: MemberId, partition: PartitionId) -> Option<&Link> {
        self.links.get(&self.lane(member, partition))
    }

    fn link_mut(&mut self, lane: Lane) -> &mut Link {
        self.links.entry(lane).or_insert_with(|| Link {
            made_at: self.now,
            contact: Contact::default(),
            heartbeats: Heartbeats::default(),
            outgoing: Outgoing::new(Window::new(self.chunk_bytes)),
            incoming: Incoming::default(),
        })
    }

    // --- the health of peers ---

    fn stopwatch(&self, member: MemberId) -> Stopwatch {
        let trip = with_jitter(self.view().round_trip(member));
        Stopwatch { now: self.now, resumed_at: self.resumed_at, trip }
    }

    /// Says how a member's shard for a partition is. Its own messages count for more than gossip, whose probes
    /// may wait behind traffic or behind large work.
    pub fn health(&self, member: MemberId, partition: PartitionId) -> Health {
        let view = self.view();
        if member == view.me {
            return if self.is_disk_hung() { Health::Silent } else { Health::Up };
        }
        let (contact, watch) =
            (self.link(member, partition).map(|link| &link.contact), self.stopwatch(member));
        let is_heard = || contact.is_some_and(|it| self.now < it.heard_at(self.now) + it.patience(watch));
        match view.liveness_of(member) {
            _ if view.unreachable.contains(&member) || view.topology.member(member).is_none() => Health::Gone,
            Liveness::Down if !is_heard() => Health::Gone,
            _ if contact.is_some_and(|it| it.is_silent(watch)) => Health::Silent,
            Liveness::Up => Health::Up,
            liveness if liveness != Liveness::Down && is_heard() => Health::Up,
            _ => Health::Suspected,
        }
    }

    /// Returns for how long a member may say nothing.
    pub fn patience(&self, member: MemberId, partition: PartitionId) -> Micros {
        let watch = self.stopwatch(member);
        self.link(member, partition).map_or(SILENT_AFTER + watch.trip, |link| link.contact.patience(watch))
    }

    /// Returns when a member last showed that it is not degraded.
    pub fn heard_at(&self, member: MemberId, partition: PartitionId) -> Micros {
        if member == self.view().me && !self.is_disk_hung() {
            return self.now;
        }
        self.link(member, partition).map_or(Micros(0), |link| link.contact.heard_at(self.now))
    }

    /// Whether a question from that time belongs into the next heartbeat.
    pub fn is_late(&self, member: MemberId, asked_at: Micros) -> bool {
        member != self.view().me && self.stopwatch(member).is_late(asked_at)
    }

    /// Whether a peer is in the middle of sending a large message.
    pub fn is_receiving(&self, member: MemberId, partition: PartitionId) -> bool {
        self.link(member, partition).is_some_and(|link| link.incoming.is_busy())
    }

    // --- this shard's own health ---

    /// Whether the disk has kept a request waiting for much longer than it has lately.
    pub fn is_disk_hung(&self) -> bool {
        self.disk.hangs(self.now) && !self.sabotage.is(Bug::HungDiskOverlooked)
    }

    /// Notes that `count` waits for the disk begin.
    #[inline]
    pub fn begin_waits(&mut self, wait: DiskWait, count: u32) {
        self.disk.begin(wait, count, self.now);
    }

    /// Notes that one wait has ended. Without `is_done` it was given up, which says nothing about the disk.
    #[inline]
    pub fn end_wait(&mut self, wait: DiskWait, is_done: bool) {
        self.disk.end(wait, is_done.then_some(self.now));
    }

    /// Notes that this shard is about to store or apply so many bytes at once.
    pub fn note_large_work(&mut self, bytes: usize) {
        self.busy_until = self.busy_until.max(self.now + time_to_store(bytes).max(transfer_time_of(bytes)));
        self.disk.excuse_until(self.now + Micros(4 * time_to_store(bytes).0));
    }

    /// Returns a message that names the questions that this shard does not hold, and announces its large
    /// work.
    pub fn heartbeat_ack(&self, missing: Vec<Awaited>) -> Message {
        Message::HeartbeatAck { missing, busy_ms: self.busy_until.since(self.now).as_millis() as u32 }
    }

    // --- sending ---

    /// Wraps a message. [`Transport::send`] decides whether the packet is marked as degraded.
    #[inline]
    pub fn packet(&self, id: JournalId, op: OpId, message: Message) -> JournalPacket {
        let state = self.view().partition(id.partition).expect("the shard admits only partitions that exist");
        let (since, shard_count) = (state.since, self.shard_count);
        JournalPacket { op, since, keyspace: id.keyspace, is_degraded: false, shard_count, message }
    }

    /// Takes a packet for another node. Returns it if it can be sent at once, as most can. Otherwise it goes
    /// in chunks, or behind the chunks of the same journal.
    #[inline]
    pub fn send(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        mut packet: JournalPacket,
        ops: &mut OpIds,
    ) -> Option<JournalPacket> {
        let (now, lane, weight) = (self.now, self.lane(to, partition), packet.weight());
        let outgoing = self.prepare(lane, &mut packet, weight);
        let is_own = matches!(packet.message, Message::Heartbeat(_) | Message::HeartbeatAck { .. });
        if is_own || !outgoing.takes(now, partition, &packet, weight) {
            return Some(packet);
        }
        outgoing.push(partition, packet, weight);
        self.send_chunks(lane, ops);
        None
    }

    /// Sends a message of the transport itself, which waits behind no other.
    fn send_at_once(&mut self, to: MemberId, id: JournalId, op: OpId, message: Message) {
        let mut packet = self.packet(id, op, message);
        if to != self.view().me {
            let weight = packet.weight();
            self.prepare(self.lane(to, id.partition), &mut packet, weight);
        }
        self.outputs.push_back(Output::Send(to, id.partition, packet));
    }

    /// Marks a packet if this shard is degraded, and notes that the peer owes an answer if it is a question.
    /// Returns the queue of its lane.
    fn prepare(&mut self, lane: Lane, packet: &mut JournalPacket, weight: usize) -> &mut Outgoing {
        let (watch, is_question) = (self.stopwatch(lane.0), packet.message.is_question());
        packet.is_degraded = self.is_disk_hung();
        if is_question {
            self.tick_soon();
        }
        let Link { contact, outgoing, .. } = self.link_mut(lane);
        packet.is_degraded |= contact.overdue_by(watch).is_some();
        if is_question {
            contact.on_asked(watch.now, matches!(packet.message, Message::Heartbeat(_)), weight);
        }
        outgoing
    }

    /// Sends as much of a lane's queue as its window allows.
    fn send_chunks(&mut self, lane: Lane, ops: &mut OpIds) {
        let now = self.now;
        while let Some(next) = self.link_mut(lane).outgoing.next(now, ops.next()) {
            match next {
                Next::Chunk(partition, name, chunk) => {
                    self.send_at_once(lane.0, JournalId { partition, keyspace: KeyspaceId(0) }, name, chunk);
                }
                Next::Whole(partition, packet) => {
                    self.outputs.push_back(Output::Send(lane.0, partition, packet));
                }
            }
        }
    }

    /// Returns the operations whose messages still wait to go to a peer.
    pub fn queued_ops(&self, member: MemberId, partition: PartitionId) -> BTreeSet<OpId> {
        self.link(member, partition).into_iter().flat_map(|link| link.outgoing.ops()).collect()
    }

    // --- receiving ---

    /// Takes a packet from a peer, and returns whether the journals have to handle it. A chunk that completes
    /// a message is replaced by that message.
    #[inline]
    pub fn receive(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        packet: &mut JournalPacket,
        ops: &mut OpIds,
    ) -> bool {
        if from != self.view().me || matches!(packet.message, Message::HeartbeatAck { .. }) {
            self.on_heard(from, partition, packet);
        }
        match packet.message {
            Message::Chunk { .. } => {
                self.on_chunk(from, partition, packet).map(|whole| *packet = whole).is_some()
            }
            Message::ChunkAck { through, at } => {
                self.on_chunk_ack(self.lane(from, partition), packet.op, through as usize, at, ops);
                false
            }
            Message::HeartbeatAck { .. } => {
                let lane = self.lane(from, partition);
                if self.link_mut(lane).outgoing.rewind_if_lost(packet.op) {
                    self.send_chunks(lane, ops);
                }
                true
            }
            _ => true,
        }
    }

    /// Acknowledges a chunk, and returns the message that it completes.
    fn on_chunk(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        packet: &JournalPacket,
    ) -> Option<JournalPacket> {
        let Message::Chunk { offset, total, ref bytes } = packet.message else { return None };
        let (now, incoming) = (self.now, &mut self.link_mut(self.lane(from, partition)).incoming);
        let (through, whole) =
            incoming.on_chunk(now, packet.op, offset as usize, total as usize, bytes.clone())?;
        self.note_large_work(through);
        self.tick_soon();
        let id = JournalId { partition, keyspace: packet.keyspace };
        self.send_at_once(from, id, packet.op, Message::ChunkAck { through: through as u32, at: now });
        whole
    }

    fn on_chunk_ack(&mut self, lane: Lane, name: OpId, through: usize, at: Micros, ops: &mut OpIds) {
        let (now, link) = (self.now, self.link_mut(lane));
        if link.outgoing.on_ack(now, name, through, at) {
            // With the last chunk the peer has all of them to store.
            link.contact.excuse_until(now + time_to_store(through));
            self.send_chunks(lane, ops);
        }
    }

    fn on_heard(&mut self, from: MemberId, partition: PartitionId, packet: &JournalPacket) {
        let (now, count) = (self.now, packet.shard_count.max(self.shard_count));
        if self.lane_counts.get(&from) != Some(&count)
            && self.lane_counts.insert(from, count).unwrap_or(self.shard_count) != count
        {
            self.links.retain(|(member, _), _| *member != from);
        }
        let (resumed_at, link) = (self.resumed_at, self.link_mut(lane_of(from, partition, count)));
        link.contact.on_heard(now, packet.is_degraded);
        if let Message::HeartbeatAck { busy_ms, .. } = packet.message {
            link.heartbeats.on_ack(packet.op);
            if !packet.is_degraded {
                // A heartbeat is named by the time at which it was sent, and 0 names none.
                let sent_at = (packet.op != 0).then(|| Micros(packet.op).max(resumed_at).max(link.made_at));
                link.contact.on_heartbeat_ack(now, sent_at, busy_ms);
            }
        }
        if packet.is_degraded {
            self.tick_soon();
        }
    }

    // --- heartbeats ---

    /// Asks for a tick, unless one is coming.
    #[inline]
    pub fn tick_soon(&mut self) {
        if self.tick_at.is_none() {
            self.tick_at = Some(self.now + TICK_EVERY);
            self.outputs.push_back(Output::TickAt(self.now + TICK_EVERY));
        }
    }

    /// Sends the heartbeats that are due, and drops what is kept for peers that are gone. It leaves
    /// `outstanding` sorted.
    pub fn tick(&mut self, outstanding: &mut [Outstanding]) {
        self.tick_at = None;
        outstanding.order_by_key(|it| (self.lane(it.to, it.id.partition), it.op, it.id, it.attempt));
        let lanes: Vec<Lane> = outstanding.iter().map(|it| self.lane(it.to, it.id.partition)).collect();
        lanes.iter().for_each(|lane| _ = self.link_mut(*lane));
        for lane in self.links.keys().copied().collect::<Vec<_>>() {
            let own = lanes.partition_point(|it| *it < lane)..lanes.partition_point(|it| *it <= lane);
            self.tick_link(lane, &outstanding[own]);
        }
    }

    fn tick_link(&mut self, lane @ (member, partition): Lane, outstanding: &[Outstanding]) {
        let health = self.health(member, partition);
        if health == Health::Gone {
            self.links.remove(&lane);
            return;
        }
        let (now, watch, link) = (self.now, self.stopwatch(member), &self.links[&lane]);
        let is_in_doubt = link.contact.is_in_doubt(watch) || link.outgoing.is_busy();
        let is_lost = link.contact.overdue_by(watch).is_some_and(|by| by >= OUTGOING_CHUNKS_KEPT_FOR);
        if is_in_doubt || link.contact.is_owing() || link.incoming.is_busy() {
            self.tick_soon();
        }
        let link = self.link_mut(lane);
        if health == Health::Silent {
            link.outgoing.window.reset();
        }
        if is_lost {
            link.outgoing = Outgoing::new(link.outgoing.window);
        }
        link.incoming.forget_old(now);
        if (is_in_doubt || !outstanding.is_empty()) && link.heartbeats.is_due(now) {
            let (op, list) = link.heartbeats.next(now, outstanding, &link.outgoing.ops().collect());
            link.outgoing.on_heartbeat(op);
            let id = JournalId { partition, keyspace: KeyspaceId(0) };
            self.send_at_once(member, id, op, Message::Heartbeat(list));
        }
    }
}
