//! Write pressure across nodes: a shard that is behind tells those who write to it, and they slow their clients down.
//!
//! A replica that is slower than the quorum does not throttle the clients of other nodes. It falls behind, and is repaired.

use super::{Context, Envelope};
use crate::base::{MemberId, Micros, Order, VecMap, VecSet};
use crate::data::store::group_of;
use crate::lsm::Pressure;
use crate::message::DataMessage;
use crate::ring::Mode;
use alloc::vec::Vec;

/// How long a peer's pressure counts, and how long peers are told that the own one has ended.
const KEPT_FOR: Micros = Micros::from_secs(1);

#[derive(Debug, Clone, Default)]
pub struct Pressures {
    /// Of this shard's engine, at the end of the last turn.
    own: Pressure,
    /// Peers are told until then.
    tell_until: Micros,
    /// Members and their groups of partitions that were told since the last tick.
    told: VecSet<(MemberId, u8)>,
    /// What peers have told, by member and group, and until when it counts.
    heard: VecMap<(MemberId, u8), (Pressure, Micros)>,
    /// The highest one that a quorum of a write may not get around.
    of_quorums: Pressure,
}

impl Context {
    /// See [`crate::data::Shard::write_rate`].
    pub fn write_rate(&self) -> Option<u64> {
        self.store.write_rate(self.pressures.own.max(self.pressures.of_quorums))
    }
    /// At the end of a turn.
    #[inline]
    pub(super) fn measure_pressure(&mut self) {
        self.pressures.own = self.store.pressure();
        if self.pressures.own > Pressure::NONE {
            self.pressures.tell_until = self.now.mono + KEPT_FOR;
        }
    }
    /// A peer has asked for a write: it hears this shard's pressure with the answer, once in a tick.
    #[inline]
    pub fn tell_pressure(&mut self, asked: Envelope) {
        let Pressures { own, tell_until, told, .. } = &mut self.pressures;
        if self.now.mono < *tell_until && told.insert((asked.from, group_of(asked.partition))) {
            let steps = own.0;
            self.answer(asked, DataMessage::Pressure { steps });
        }
    }
    pub fn on_pressure(&mut self, head: Envelope, steps: u8) {
        let heard = (Pressure(steps), self.now.mono + KEPT_FOR);
        self.pressures.heard.insert((head.from, group_of(head.partition)), heard);
        self.judge_pressures();
    }
    pub(super) fn tick_pressures(&mut self) {
        self.pressures.told.clear();
        self.pressures.heard.retain(|_, (_, until)| self.now.mono < *until);
        self.judge_pressures();
    }
    /// Takes the members with the highest pressures for owners of one partition, and those that are down too.
    fn judge_pressures(&mut self) {
        self.pressures.of_quorums = Pressure::NONE;
        let Some(view) = self.view.as_ref().filter(|_| !self.pressures.heard.is_empty()) else { return };
        let mut by_member = VecMap::new();
        for ((member, _), (pressure, _)) in self.pressures.heard.iter() {
            let highest = by_member.entry(*member).or_insert(Pressure::NONE);
            *highest = *pressure.max(highest);
        }
        let mut ascending: Vec<Pressure> = by_member.values().copied().chain([self.pressures.own]).collect();
        ascending.order();
        let members = &view.topology.members;
        let owner_count = view.topology.partitions.first().map_or(1, |state| state.owners.len());
        let needed = view.topology.keyspaces.iter().map(|keyspace| match keyspace.mode {
            Mode::Available => usize::from(keyspace.w),
            Mode::Strong => owner_count / 2 + 1,
        });
        let down_count = members.iter().filter(|member| !member.away && !view.is_usable(member.id)).count();
        let spare_count = owner_count.saturating_sub(needed.max().unwrap_or(1) + down_count);
        self.pressures.of_quorums = ascending.into_iter().rev().nth(spare_count).unwrap_or_default();
    }
}
