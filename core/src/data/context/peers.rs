//! What a shard knows of its peers: how near and how fast each is, so that the best one is asked first, and whose disk is full.

use super::Context;
use crate::base::{MemberId, Micros, Order, PartitionId, VecMap, VecSet, compare};
use crate::data::client::Refusal;
use crate::data::timing::{HEDGE_FIRST, HEDGE_MAX, HEDGE_MIN, PEER_FULL_FOR, PEER_SLOW_FOR};
use alloc::{format, string::String, vec::Vec};

/// How fast each peer has answered lately: whom to ask first, and how long to wait before asking another too.
///
/// Only ever decides an order and a delay, never whether somebody counts as failed.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    known: VecMap<MemberId, Peer>,
    /// Members that have refused a write for lack of space, and until when that counts.
    full: Vec<(MemberId, Micros)>,
    /// Those that have done so, and have accepted no step that adds data since.
    was_full: VecSet<MemberId>,
}

#[derive(Debug, Clone, Copy)]
struct Peer {
    /// Smoothed time of an answer.
    usual: Micros,
    /// Until when it ranks last, for it missed its hedge.
    slow_until: Micros,
}

impl Peers {
    /// A peer answered after `took`.
    pub fn answered(&mut self, peer: MemberId, took: Micros) {
        let known = self.known.entry(peer).or_insert(Peer { usual: took, slow_until: Micros(0) });
        known.usual = Micros((known.usual.0 * 7 + took.0) / 8);
        known.slow_until = Micros(0);
    }
    /// A peer was waited for in vain.
    pub fn missed(&mut self, peer: MemberId, now: Micros) {
        let known = self.known.entry(peer).or_insert(Peer { usual: HEDGE_FIRST, slow_until: now });
        known.slow_until = now + PEER_SLOW_FOR;
    }
    /// Whether it ranks last.
    pub fn is_slow(&self, peer: MemberId, now: Micros) -> bool {
        self.known.get(&peer).is_some_and(|known| known.slow_until > now)
    }
    /// How long to wait for it before another is asked too. The way there and back takes `trip`.
    fn hedge_after(&self, peer: MemberId, trip: Micros) -> Micros {
        let learned = self.known.get(&peer).map(|known| Micros((known.usual - trip).0 * 4));
        with_jitter(trip) + learned.map_or(HEDGE_FIRST, |delay| delay.clamp(HEDGE_MIN, HEDGE_MAX))
    }
    /// A member has refused a write for lack of space.
    pub fn note_full(&mut self, member: MemberId, now: Micros) {
        self.full.retain(|(known, until)| *known != member && now < *until);
        self.full.push((member, now + PEER_FULL_FOR));
        self.was_full.insert(member);
    }
    /// A member has accepted a step that adds data.
    pub fn note_room(&mut self, member: MemberId) {
        self.was_full.remove(&member);
    }
    /// Whether its disk was full when it was last tried.
    pub fn was_full(&self, member: MemberId) -> bool {
        self.was_full.contains(&member)
    }
    /// Whether it has done so lately.
    pub fn is_full(&self, member: MemberId, now: Micros) -> bool {
        self.full.iter().any(|(known, until)| *known == member && now < *until)
    }
}

fn with_jitter(trip: Micros) -> Micros {
    Micros(trip.0 / 2 * 3)
}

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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_missed_its_hedge_ranks_last_for_a_while() {
        let mut peers = Peers::default();
        let (peer, now) = (MemberId(1), Micros::from_secs(1));
        assert_eq!(peers.hedge_after(peer, Micros(0)), HEDGE_FIRST);
        peers.answered(peer, Micros(200));
        assert_eq!(peers.hedge_after(peer, Micros(0)), HEDGE_MIN);
        assert_eq!(peers.hedge_after(peer, Micros::from_millis(100)), Micros::from_millis(150) + HEDGE_MIN);
        peers.missed(peer, now);
        assert!(peers.is_slow(peer, now));
        assert!(!peers.is_slow(peer, now + PEER_SLOW_FOR));
        peers.missed(peer, now);
        peers.answered(peer, Micros(200));
        assert!(!peers.is_slow(peer, now));
    }
}
