//! How fast each peer has answered lately, so that the best one is asked first, and whose disk is full.

use crate::base::{MemberId, Micros, VecMap};
use crate::data::timing::{HEDGE_FIRST, HEDGE_MAX, HEDGE_MIN, PEER_FULL_FOR, PEER_SLOW_FOR};

/// How fast each peer has answered lately: whom to ask first, and how long to wait before asking another too.
///
/// Only ever decides an order and a delay, never whether somebody counts as failed.
#[derive(Debug, Clone, Default)]
pub struct Peers {
    known: VecMap<MemberId, Peer>,
    /// When members have last refused a write for lack of space, unless they have accepted data since.
    full_at: VecMap<MemberId, Micros>,
}

/// Whether a peer's disk takes more data, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    Free,
    /// It was full when it was last tried, which is a while ago.
    Unknown,
    Full,
}

#[derive(Debug, Clone, Copy)]
struct Peer {
    /// Smoothed time of an answer.
    usual: Micros,
    /// Until when it ranks last.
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
    pub fn hedge_after(&self, peer: MemberId, trip: Micros) -> Micros {
        let learned = self.known.get(&peer).map(|known| Micros((known.usual - trip).0 * 4));
        with_jitter(trip) + learned.map_or(HEDGE_FIRST, |delay| delay.clamp(HEDGE_MIN, HEDGE_MAX))
    }

    /// A member has refused a write for lack of space.
    pub fn note_full(&mut self, member: MemberId, now: Micros) {
        self.full_at.insert(member, now);
    }

    /// A member has accepted a step that adds data.
    pub fn note_room(&mut self, member: MemberId) {
        self.full_at.remove(&member);
    }

    pub fn room(&self, member: MemberId, now: Micros) -> Room {
        match self.full_at.get(&member) {
            None => Room::Free,
            Some(at) if now < *at + PEER_FULL_FOR => Room::Full,
            Some(_) => Room::Unknown,
        }
    }
}

/// Returns what a round trip adds to a wait: half as much again, for jitter.
pub fn with_jitter(trip: Micros) -> Micros {
    Micros(trip.0 / 2 * 3)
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
