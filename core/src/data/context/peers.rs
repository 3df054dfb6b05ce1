//! How near each peer is, how refusals name peers, and the way of journal messages through the transport.

use super::Context;
use crate::base::{MemberId, Micros, Order, PartitionId, compare};
use crate::data::client::Refusal;
use crate::data::store::JournalId;
use crate::data::timers::Timer;
use crate::data::transport::{self, Outstanding, with_jitter};
use crate::message::{DataMessage, JournalMessage, JournalPacket, OpId};
use alloc::{format, string::String, vec::Vec};

impl Context {
    /// Orders the members to be asked: slow ones last, then those of other zones, then by their round trips.
    pub fn distance(&self, member: MemberId) -> (bool, bool, Micros) {
        let view = self.view();
        let zone = |id| view.topology.member(id).map_or(&[][..], |member| member.zone.as_bytes());
        // Zones are often empty. `!=` would pass their dangling pointers to `memcmp`, which is very slow for those with AVX-512.
        let is_remote = compare(zone(member), zone(self.me)).is_ne();
        (self.peers.is_slow(member, self.now.mono), is_remote, view.round_trip(member))
    }

    /// How long to wait for a member's answer to a read before another is asked too.
    pub fn hedge_after(&self, member: MemberId) -> Micros {
        self.peers.hedge_after(member, self.view().round_trip(member))
    }

    /// Ranks a member last whose answer is late, unless a pause of this shard may be why.
    pub fn missed(&mut self, member: MemberId) {
        if !self.has_just_resumed() {
            self.peers.missed(member, self.now.mono);
        }
    }

    /// What the distance adds to a wait for a member.
    pub fn trip_to(&self, member: MemberId) -> Micros {
        with_jitter(self.view().round_trip(member))
    }

    /// What the distance adds to a wait for any owner of a partition.
    #[inline]
    pub fn longest_trip(&self, partition: PartitionId) -> Micros {
        let trips = self.partition(partition).owners.iter().map(|owner| self.view().round_trip(*owner));
        with_jitter(trips.max().unwrap_or(Micros(0)))
    }

    /// Not done, because of the disks of these members.
    pub fn disk_full(&self, full: &[MemberId]) -> Refusal {
        Refusal::DiskFull(self.names_of(full))
    }

    /// Outcome unknown. `full` are the members that have refused for lack of space, if any have.
    pub fn in_doubt(&self, acks: u8, needed: u8, full: &[MemberId]) -> Refusal {
        match full {
            [] => Refusal::InDoubt { acks, needed },
            _ => Refusal::PartlyStored { needed, full: self.names_of(full) },
        }
    }

    pub fn names_of(&self, members: &[MemberId]) -> String {
        let name = |id: &MemberId| {
            let member = self.view().topology.member(*id);
            member.map_or_else(|| format!("member {}", id.0), |member| member.name.clone())
        };
        let mut names: Vec<String> = members.iter().map(name).collect();
        names.order();
        names.dedup();
        let last = names.pop().unwrap_or_default();
        if names.is_empty() { last } else { format!("{} and {last}", names.join(", ")) }
    }

    /// Sends a message about a journal.
    pub fn send_journal(&mut self, id: JournalId, to: MemberId, op: OpId, message: JournalMessage) {
        let packet = self.transport.packet(id, op, message);
        if let Some(tap) = &mut self.tap {
            tap.push((id.partition, packet.clone()));
        }
        if to == self.me {
            return self.send(to, id.partition, DataMessage::Journal(packet));
        }
        if let Some(packet) = self.transport.send(to, id.partition, packet, &mut self.op_ids) {
            self.send(to, id.partition, DataMessage::Journal(packet));
        }
        self.drain_transport();
    }

    /// See [`transport::Transport::receive`].
    #[inline]
    pub fn receive_journal(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        packet: &mut JournalPacket,
    ) -> bool {
        self.saw_epoch(from, packet.since);
        let is_chunk = matches!(packet.message, JournalMessage::Chunk { .. });
        let is_for_journals = self.transport.receive(from, partition, packet, &mut self.op_ids);
        self.drain_transport();
        if is_chunk && is_for_journals {
            self.saw_epoch(from, packet.since);
        }
        is_for_journals
    }

    /// Sends the heartbeats that are due, and leaves `outstanding` sorted.
    pub fn send_heartbeats(&mut self, outstanding: &mut [Outstanding]) {
        self.transport.tick(outstanding);
        self.drain_transport();
    }

    /// Sets [`Timer::Heartbeats`], unless it is set.
    #[inline]
    pub fn heartbeats_soon(&mut self) {
        self.transport.tick_soon();
        self.drain_transport();
    }

    #[inline]
    fn drain_transport(&mut self) {
        if self.transport.has_outputs() {
            self.perform_transport_outputs();
        }
    }

    #[cold]
    fn perform_transport_outputs(&mut self) {
        while let Some(output) = self.transport.poll() {
            match output {
                transport::Output::Send(to, partition, packet) => {
                    self.send(to, partition, DataMessage::Journal(packet));
                }
                transport::Output::TickAt(at) => self.timers.set(at, Timer::Heartbeats),
            }
        }
    }
}
