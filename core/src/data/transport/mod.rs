//! Carries the messages of a shard's journals, and judges whether their peers are silent.
//!
//! Slow is not silent, and nothing is sent again by a timer. A shard that has waited for a peer for a moment
//! sends it a heartbeat with a list of what it waits for. The acknowledgement shows that the peer is alive,
//! and names what it does not hold. Only that is sent again, so a slow disk or a narrow link never gets more
//! work for being slow.
//!
//! A peer is *overdue* if it owes an answer and has sent nothing for [`SILENT_AFTER`] and the round trip. It
//! is *silent* if it is overdue, or if it calls itself *degraded*: its disk hangs, or this shard is overdue
//! there. With that mark a node that can send but not hear keeps others from waiting for it.
//!
//! The transport does not know what a message means. It performs nothing either: its driver drains
//! [`Transport::poll`] after each call.

mod chunks;
mod disk;
mod health;
mod heartbeat;
mod peers;
#[cfg(test)]
mod tests;

pub use disk::DiskWait;
pub use heartbeat::{Outstanding, heartbeat_pause};
pub use peers::{Peers, with_jitter};

use super::io::Config;
use super::pending::OpIds;
use super::store::JournalId;
use super::timers::transfer_time_of;
use super::timing::{HEARTBEAT_EVERY, OUTGOING_CHUNKS_KEPT_FOR, SILENT_AFTER, TICK_EVERY};
use crate::base::{BTreeMap, BTreeSet, Bug, KeyspaceId, MemberId, Micros, Order, PartitionId};
use crate::base::{Sabotage, ShardIndex};
use crate::message::{Awaited, JournalMessage as Message, JournalPacket, OpId};
use crate::ring::{ClusterView, Liveness};
use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use chunks::{Incoming, Next, Outgoing};
use disk::DiskHealth;
use health::{Health, time_to_store};
use heartbeat::Heartbeats;

/// One shard of a peer: its member, and the lowest partition that it shares with this shard. A shard may
/// stall alone, so each is judged by itself.
pub type Lane = (MemberId, PartitionId);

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
    view: Option<Arc<ClusterView>>,
    /// By member: its number of shards, or this node's if that is greater.
    lane_counts: BTreeMap<MemberId, u8>,
    links: BTreeMap<Lane, Link>,
    disk: DiskHealth,
    /// This shard has large work until then, and tells its peers.
    busy_until: Micros,
    /// When the next tick is due, if one was asked for.
    tick_at: Option<Micros>,
    outputs: VecDeque<Output>,
}

#[derive(Debug, Clone, Default)]
struct Link {
    health: Health,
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
            view: None,
            lane_counts: BTreeMap::new(),
            links: BTreeMap::new(),
            disk: DiskHealth::default(),
            busy_until: Micros(0),
            tick_at: None,
            outputs: VecDeque::new(),
        }
    }

    pub fn set_view(&mut self, view: Arc<ClusterView>) {
        self.view = Some(view);
    }

    /// Takes the time. After a pause of its own, a shard reads its input before it calls anyone overdue.
    #[inline]
    pub fn advance(&mut self, now: Micros) {
        self.now = now;
        if self.tick_at.is_some_and(|at| at + HEARTBEAT_EVERY < now) {
            let excused_until = now - Micros(SILENT_AFTER.0 / 2);
            self.disk.excuse_until(excused_until);
            self.links.values_mut().for_each(|link| link.health.on_own_pause(now, excused_until));
        }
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

    fn view(&self) -> &ClusterView {
        self.view.as_ref().expect("the shard has a view before it talks to peers")
    }

    fn link(&self, member: MemberId, partition: PartitionId) -> Option<&Link> {
        self.links.get(&self.lane(member, partition))
    }

    fn link_mut(&mut self, lane: Lane) -> &mut Link {
        self.links.entry(lane).or_default()
    }

    // --- the health of peers ---

    /// Returns the present less the round trip to a member. Waits for that member are measured against this.
    fn now_for(&self, member: MemberId) -> Micros {
        self.now - with_jitter(self.view().round_trip(member))
    }

    /// Whether a member is silent, as the module defines it. This node is silent while its disk hangs.
    pub fn is_silent(&self, member: MemberId, partition: PartitionId) -> bool {
        if member == self.view().me {
            return self.is_disk_hung();
        }
        let is_silent = |link: &Link| link.health.is_silent(self.now, self.now_for(member));
        self.is_gone(member, partition) || self.link(member, partition).is_some_and(is_silent)
    }

    /// Whether the view says that nothing reaches a member. A busy member misses probes too, so a report that
    /// it is down says nothing new.
    pub fn is_gone(&self, member: MemberId, partition: PartitionId) -> bool {
        (self.view().liveness_of(member) == Liveness::Down && !self.is_busy(member, partition))
            || self.view().unreachable.contains(&member)
    }

    /// Whether a member has announced large work that may still hold its thread up.
    pub fn is_busy(&self, member: MemberId, partition: PartitionId) -> bool {
        self.link(member, partition).is_some_and(|link| link.health.is_busy(self.now))
    }

    /// Whether a sign of life from that time is still fresh.
    pub fn is_recent(&self, member: MemberId, partition: PartitionId, heard_at: Micros) -> bool {
        let waited = self.now_for(member).since(heard_at);
        waited < SILENT_AFTER
            || self.link(member, partition).is_some_and(|link| waited < link.health.silence_max(self.now))
    }

    /// Whether a peer that was asked at that time is due a heartbeat.
    pub fn is_late(&self, member: MemberId, asked_at: Micros) -> bool {
        member != self.view().me && self.now_for(member).since(asked_at) >= HEARTBEAT_EVERY
    }

    /// Returns when a member last showed that it is not degraded.
    pub fn heard_at(&self, member: MemberId, partition: PartitionId) -> Micros {
        if member == self.view().me && !self.is_disk_hung() {
            return self.now;
        }
        self.link(member, partition).map_or(Micros(0), |link| link.health.heard_at(self.now))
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
        let (lane, weight) = (self.lane(to, partition), packet.weight());
        let (id, is_large) =
            (JournalId { partition, keyspace: packet.keyspace }, chunks::is_large(weight, self.chunk_bytes));
        let outgoing = self.prepare(lane, &mut packet, weight);
        let is_own = matches!(packet.message, Message::Heartbeat(_) | Message::HeartbeatAck { .. });
        if is_own || !(is_large || outgoing.holds(partition, &packet)) {
            return Some(packet);
        }
        // A peer that returns fetches the steps that it has missed. In the queue they would hold up all else.
        if matches!(packet.message, Message::Accept { .. }) && self.is_silent(to, partition) {
            self.link_mut(lane).outgoing.drop_steps(id);
        }
        if self.link_mut(lane).outgoing.push(partition, packet, weight) {
            self.send_chunks(lane, ops);
        }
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
        let (now, now_for_peer, is_question) = (self.now, self.now_for(lane.0), packet.message.is_question());
        packet.is_degraded = self.is_disk_hung();
        if is_question {
            self.tick_soon();
        }
        let Link { health, outgoing, .. } = self.link_mut(lane);
        packet.is_degraded |= health.overdue_by(now, now_for_peer).is_some();
        if is_question {
            health.on_asked(now, matches!(packet.message, Message::Heartbeat(_)), weight);
        }
        outgoing
    }

    /// Sends as much of a lane's queue as its window allows.
    fn send_chunks(&mut self, lane: Lane, ops: &mut OpIds) {
        let chunk_bytes = self.chunk_bytes;
        loop {
            match self.link_mut(lane).outgoing.next(ops.next(), chunk_bytes) {
                Next::Chunk { partition, name, chunk } => {
                    self.send_at_once(lane.0, JournalId { partition, keyspace: KeyspaceId(0) }, name, chunk);
                }
                Next::Whole(partition, packet) => {
                    self.outputs.push_back(Output::Send(lane.0, partition, packet));
                }
                Next::Delivered => {}
                Next::Wait => return,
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
            Message::ChunkAck { through } => {
                self.on_chunk_ack(self.lane(from, partition), packet.op, through as usize, ops);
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
        self.send_at_once(from, id, packet.op, Message::ChunkAck { through: through as u32 });
        whole
    }

    fn on_chunk_ack(&mut self, lane: Lane, name: OpId, through: usize, ops: &mut OpIds) {
        let (now, link) = (self.now, self.link_mut(lane));
        if link.outgoing.on_ack(name, through) {
            // With the last chunk the peer has all of them to store.
            link.health.excuse_until(now + time_to_store(through));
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
        let link = self.link_mut(lane_of(from, partition, count));
        link.health.on_heard(now, packet.is_degraded);
        if let Message::HeartbeatAck { busy_ms, .. } = packet.message {
            link.heartbeats.on_ack(packet.op);
            if !packet.is_degraded {
                link.health.on_heartbeat_ack(now, packet.op, busy_ms);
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
        let view = self.view();
        if view.topology.member(member).is_none() || (member != view.me && self.is_gone(member, partition)) {
            self.links.remove(&lane);
            return;
        }
        let (now, link) = (self.now, &self.links[&lane]);
        let is_in_doubt = link.health.is_in_doubt(self.now_for(member)) || link.outgoing.is_busy();
        let is_lost = link
            .health
            .overdue_by(now, self.now_for(member))
            .is_some_and(|by| by >= OUTGOING_CHUNKS_KEPT_FOR);
        if is_in_doubt || link.health.is_owing() || link.incoming.is_busy() {
            self.tick_soon();
        }
        let link = self.link_mut(lane);
        if is_lost {
            link.outgoing = Outgoing::default();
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
