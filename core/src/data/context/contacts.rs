//! Whether the peers of a shard's journals are silent. Slow is not silent: a peer that works answers the question `Still`.
//!
//! A peer is *overdue* if it owes an answer, and no message about any journal has come from it for [`SILENT_AFTER`] and the round trip. It is
//! *silent* if it is overdue, or calls itself unfit: its disk hangs, or this shard is overdue there. That mark is how a node that can send
//! but not hear keeps others from waiting for it. A shard of the peer may stall alone, so each has a contact of its own.

use super::Context;
use super::pieces::{Incoming, Outgoing};
use super::stalls::{DiskWait, Stalls};
use crate::base::{BTreeMap, Bug, MemberId, Micros, PartitionId, ShardIndex};
use crate::data::store::JournalId;
use crate::data::timers::{Timer, transfer_time_of};
use crate::data::timing::{
    DEGRADED_GRACE, HEARTBEAT_DELAY_KEPT_FOR, HEARTBEAT_EVERY, OUTGOING_CHUNKS_KEPT_FOR, SILENT_AFTER,
    TICK_EVERY,
};
use crate::message::{DataMessage, JournalMessage as Message, JournalPacket, OpId};
use crate::ring::Liveness;
use alloc::vec::Vec;

/// A peer has a microsecond more for each so many bytes that it is sent, or that it has to store at once.
const BYTES_IN_MICRO: u64 = 32;

/// A member, and the lowest partition that its shard shares with this one.
pub type Lane = (MemberId, PartitionId);

/// A `Still` that is due.
pub struct Still {
    pub lane: Lane,
    pub op: OpId,
    /// Whether it may have a list, and whether that may have questions. It has none while an earlier list is not answered.
    pub may_list: bool,
    pub may_ask: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Contacts {
    /// By member: its number of shards, or this node's if that is greater.
    lane_counts: BTreeMap<MemberId, u8>,
    all: BTreeMap<Lane, Contact>,
    disk: Stalls,
    /// This shard has large work until then, and tells its peers.
    busy_until: Micros,
    /// When [`Timer::Contacts`] is due, if it is set.
    tend_at: Option<Micros>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Contact {
    /// The oldest question since its last message.
    asked_at: Option<Micros>,
    /// Its last message that did not call it unfit.
    heard_at: Micros,
    unfit_since: Option<Micros>,
    /// Silence before then does not count.
    excused_until: Micros,
    /// It has announced large work until then.
    busy_until: Micros,
    still_at: Micros,
    /// How long the last `Still` took that it has answered, and when that was. A link with a long queue delays all its messages so much.
    delay: (Micros, Micros),
    /// The `Still` whose list is not answered yet.
    listed: Option<OpId>,
    /// No list is sent before then.
    list_at: Micros,
    pub outgoing: Outgoing,
    pub incoming: Incoming,
}

fn time_for(bytes: usize) -> Micros {
    Micros(bytes as u64 / BYTES_IN_MICRO)
}

impl Context {
    pub fn lane(&self, member: MemberId, partition: PartitionId) -> Lane {
        let count = self.contacts.lane_counts.get(&member).copied().unwrap_or(self.config.shard_count);
        (member, PartitionId(partition.0 % u16::from(count)))
    }
    /// The same, but it leads to one shard also at a member that has not told its number of shards.
    pub fn sure_lane(&self, member: MemberId, partition: PartitionId) -> Lane {
        let count = self.contacts.lane_counts.get(&member).copied().unwrap_or(ShardIndex::COUNT_MAX);
        (member, PartitionId(partition.0 % u16::from(count)))
    }
    pub(super) fn contact(&mut self, lane: Lane) -> &mut Contact {
        self.contacts.all.entry(lane).or_default()
    }
    pub(super) fn known_contact(&self, member: MemberId, partition: PartitionId) -> Option<&Contact> {
        self.contacts.all.get(&self.lane(member, partition))
    }
    /// Whether this shard's disk has kept a request waiting for much longer than it has lately.
    pub fn is_disk_hung(&self) -> bool {
        self.contacts.disk.hangs(self.now.mono) && !self.has_bug(Bug::HungDiskOverlooked)
    }
    /// So many waits for the disk begin.
    #[inline]
    pub fn begin_waits(&mut self, wait: DiskWait, count: u32) {
        self.contacts.disk.begin(wait, count, self.now.mono);
    }
    /// One ends. Without `is_done` it was given up, which says nothing of the disk.
    #[inline]
    pub fn end_wait(&mut self, wait: DiskWait, is_done: bool) {
        self.contacts.disk.end(wait, is_done.then_some(self.now.mono));
    }
    /// How long a wait that began then has lasted, without the way there and back.
    pub fn waited(&self, member: MemberId, since: Micros) -> Micros {
        self.now.mono.since(since + self.trip_to(member))
    }
    /// By how much a peer is overdue.
    fn overdue(&self, member: MemberId, contact: &Contact) -> Option<Micros> {
        let waited = self.waited(member, contact.asked_at?.max(contact.excused_until));
        let limit = contact.quiet_max(self.now.mono);
        (waited >= limit).then(|| waited - limit)
    }
    /// Whether a member that was heard then has not yet been quiet for too long.
    pub fn is_recent(&self, member: MemberId, partition: PartitionId, heard_at: Micros) -> bool {
        let waited = self.waited(member, heard_at);
        waited < SILENT_AFTER
            || self.known_contact(member, partition).is_some_and(|it| waited < it.quiet_max(self.now.mono))
    }

    /// Whether a member has announced large work that may still hold its thread up.
    pub fn is_busy(&self, member: MemberId, partition: PartitionId) -> bool {
        self.known_contact(member, partition).is_some_and(|contact| self.now.mono < contact.busy_until)
    }

    /// Whether the view says that nothing reaches a member. A busy one misses probes too, so that it is
    /// reported down says nothing new.
    fn is_gone(&self, member: MemberId, partition: PartitionId) -> bool {
        (self.view().liveness_of(member) == Liveness::Down && !self.is_busy(member, partition))
            || self.view().unreachable.contains(&member)
    }

    /// See the module. This node is silent while its disk hangs.
    pub fn is_silent(&self, member: MemberId, partition: PartitionId) -> bool {
        if member == self.me {
            return self.is_disk_hung();
        }
        let is_silent = |contact: &Contact| {
            contact.unfit_since.is_some_and(|since| self.waited(member, since) >= DEGRADED_GRACE)
                || self.overdue(member, contact).is_some()
        };
        self.is_gone(member, partition) || self.known_contact(member, partition).is_some_and(is_silent)
    }
    /// When a member last showed that it is fit. One that has announced large work counts as heard until that is over, and one
    /// behind a long queue for as long as that may delay it.
    pub fn heard_at(&self, member: MemberId, partition: PartitionId) -> Micros {
        match self.known_contact(member, partition) {
            _ if member == self.me && !self.is_disk_hung() => self.now.mono,
            contact => contact.map_or(Micros(0), |it| {
                (it.heard_at + (it.quiet_max(self.now.mono) - SILENT_AFTER))
                    .max(it.busy_until)
                    .min(self.now.mono)
            }),
        }
    }
    /// This shard is about to store or apply so many bytes at once.
    pub fn note_large_work(&mut self, bytes: usize) {
        let now = self.now.mono;
        self.contacts.busy_until =
            self.contacts.busy_until.max(now + time_for(bytes).max(transfer_time_of(bytes)));
        self.contacts.disk.excuse_until(now + Micros(4 * time_for(bytes).0));
    }
    /// For [`Message::HeartbeatAck`].
    pub fn busy_ms(&self) -> u32 {
        self.contacts.busy_until.since(self.now.mono).as_millis() as u32
    }

    /// Sends a word about a journal: at once, or in pieces.
    pub fn send_word(&mut self, id: JournalId, to: MemberId, op: OpId, word: Message) {
        let (JournalId { partition, keyspace }, now) = (id, self.now.mono);
        let (since, shard_count) = (self.partition(partition).since, self.config.shard_count);
        let mut message =
            JournalPacket { op, since, keyspace, is_degraded: false, shard_count, message: word };
        if let Some(tap) = &mut self.tap {
            tap.push((partition, message.clone()));
        }
        if to != self.me {
            let lane = self.lane(to, partition);
            let is_overdue = self.contacts.all.get(&lane).is_some_and(|it| self.overdue(to, it).is_some());
            message.is_degraded = is_overdue || self.is_disk_hung();
            let weight = message.weight();
            if message.message.is_question() {
                let contact = self.contact(lane);
                if contact.asked_at.is_none() {
                    // A `Still` follows a question that has been open for that long.
                    let open_for = if matches!(message.message, Message::Heartbeat(_)) {
                        HEARTBEAT_EVERY
                    } else {
                        Micros(0)
                    };
                    contact.asked_at = Some(contact.heard_at.max(now - open_for));
                    contact.excuse_for(now, weight);
                }
                self.tend_contacts_soon();
            }
            let Some(at_once) = self.queue_behind_pieces(lane, partition, message, weight) else { return };
            message = at_once;
        }
        self.send(to, partition, DataMessage::Journal(message));
    }
    /// A peer has said something about a journal.
    #[inline]
    pub fn on_heard(&mut self, from: MemberId, partition: PartitionId, message: &JournalPacket) {
        if from == self.me && !matches!(message.message, Message::HeartbeatAck { .. }) {
            return;
        }
        let (now, count) = (self.now.mono, message.shard_count.max(self.config.shard_count));
        if self.contacts.lane_counts.insert(from, count).unwrap_or(self.config.shard_count) != count {
            self.contacts.all.retain(|(member, _), _| *member != from);
        }
        let contact = self.contact(self.lane(from, partition));
        contact.asked_at = None;
        if let Message::HeartbeatAck { busy_ms, .. } = message.message {
            if busy_ms > 0 && !message.is_degraded {
                contact.busy_until = now + Micros::from_millis(u64::from(busy_ms));
                contact.excuse(contact.busy_until);
            }
            contact.listed.take_if(|listed| *listed <= message.op);
            if message.op != 0 && !message.is_degraded {
                contact.delay =
                    (now.since(Micros(message.op) + HEARTBEAT_EVERY).min(HEARTBEAT_DELAY_KEPT_FOR), now);
            }
        }
        if message.is_degraded {
            contact.unfit_since.get_or_insert(now);
            self.tend_contacts_soon();
        } else {
            (contact.heard_at, contact.unfit_since) = (now, None);
        }
    }
    /// Sets [`Timer::Contacts`], unless it is set.
    #[inline]
    pub fn tend_contacts_soon(&mut self) {
        if self.contacts.tend_at.is_none() {
            self.contacts.tend_at = Some(self.now.mono + TICK_EVERY);
            self.timers.set(self.now.mono + TICK_EVERY, Timer::Contacts);
        }
    }
    /// Time has passed. After a pause of its own, a shard reads its input before it calls anyone overdue.
    #[inline]
    pub(super) fn excuse_own_pause(&mut self) {
        let now = self.now.mono;
        if self.contacts.tend_at.is_some_and(|at| at + HEARTBEAT_EVERY < now) {
            self.contacts.disk.excuse_until(now - Micros(SILENT_AFTER.0 / 2));
            for contact in self.contacts.all.values_mut() {
                contact.excuse(now - Micros(SILENT_AFTER.0 / 2));
                contact.unfit_since = contact.unfit_since.map(|_| now);
            }
        }
    }
    /// A `Still` has a list, and the next one has to wait for so long.
    pub fn note_listed(&mut self, lane: Lane, op: OpId, pause: Micros) {
        let (now, contact) = (self.now.mono, self.contact(lane));
        contact.listed.get_or_insert(op);
        contact.list_at = now + pause;
    }
    /// For [`Timer::Contacts`]: the peers that are to be asked now. Those in `awaited`, which is in order, hold questions.
    pub fn due_stills(&mut self, awaited: impl Iterator<Item = Lane>) -> Vec<Still> {
        let (now, mut due) = (self.now.mono, Vec::new());
        self.contacts.tend_at = None;
        let awaited: Vec<Lane> = awaited.collect();
        awaited.iter().for_each(|lane| _ = self.contact(*lane));
        for lane in self.contacts.all.keys().copied().collect::<Vec<_>>() {
            let (member, contact) = (lane.0, &self.contacts.all[&lane]);
            if self.view().topology.member(member).is_none()
                || (member != self.me && self.is_gone(member, lane.1))
            {
                self.contacts.all.remove(&lane);
                continue;
            }
            let is_in_doubt = contact.asked_at.is_some_and(|at| self.waited(member, at) >= HEARTBEAT_EVERY)
                || contact.unfit_since.is_some()
                || contact.outgoing.is_busy();
            let is_due = (is_in_doubt || awaited.binary_search(&lane).is_ok())
                && contact.still_at + HEARTBEAT_EVERY <= now;
            let is_lost =
                self.overdue(member, contact).is_some_and(|overdue| overdue >= OUTGOING_CHUNKS_KEPT_FOR);
            if is_in_doubt || contact.asked_at.is_some() || contact.incoming.is_busy() {
                self.tend_contacts_soon();
            }
            // A `Still` is named by its time.
            let op = now.0.max(1);
            let contact = self.contact(lane);
            if is_lost {
                contact.outgoing = Outgoing::default();
            }
            contact.incoming.forget_old(now);
            if is_due {
                contact.still_at = now;
                contact.outgoing.on_still(op);
                due.push(Still {
                    lane,
                    op,
                    may_list: contact.list_at <= now,
                    may_ask: contact.listed.is_none(),
                });
            }
        }
        due
    }
}

impl Contact {
    /// For how long it may be quiet.
    fn quiet_max(&self, now: Micros) -> Micros {
        let (delay, measured_at) = self.delay;
        SILENT_AFTER + Micros(if now < measured_at + HEARTBEAT_DELAY_KEPT_FOR { 2 * delay.0 } else { 0 })
    }
    fn excuse(&mut self, until: Micros) {
        self.excused_until = self.excused_until.max(until);
    }
    /// The peer is to take a message of so many bytes.
    pub(super) fn excuse_for(&mut self, now: Micros, bytes: usize) {
        self.excuse(now + time_for(bytes));
    }
}
