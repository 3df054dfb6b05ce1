//! Measures how far the wall clocks of other members differ from this node's, by their answers to probes.
//!
//! A wrong clock makes values expire at the wrong time, and other nodes refuse puts that are stamped too far ahead.
//! Only an operator can correct a clock, so a notice names the member. Two clocks alone cannot tell which of them is
//! wrong. Shards get the readings relative to the monotonic clock, so that they notice a jump of their own clock at once.

use crate::base::{MemberId, Micros, Now, VecMap, VecSet};
use crate::control::output::Notice;
use crate::ring::wall_offset_ms;
use crate::version::SKEW_MS_MAX;
use alloc::vec::Vec;

/// From here on the operator is told.
const APART_MS: u64 = 1_000;
/// Below this all is well again: a clock near the border is not told of again and again.
const TOGETHER_MS: u64 = 500;
/// Stamps have 48 bits for their milliseconds.
const WALL_MS_MAX: u64 = 1 << 48;
/// An answer that was on its way for longer says too little about a clock.
const TRIP_MAX: Micros = Micros::from_millis(400);
/// A reading replaces the one that the shards have only if it differs by more: each change makes a new view.
const STEP_MS: u64 = 400;

#[derive(Debug, Clone, Default)]
pub(crate) struct Clocks {
    /// Milliseconds by which a member's clock is ahead of this node's; negative if it is behind.
    ahead_ms: VecMap<MemberId, i64>,
    /// The same against this node's monotonic clock.
    offsets_ms: VecMap<MemberId, i64>,
    /// This node's own offset when it was last looked at.
    own_offset_ms: Option<i64>,
    /// Of whom the operator was told.
    told: VecSet<MemberId>,
}

impl Clocks {
    /// `member` answered a probe of the time `sent` with what its clock showed then.
    pub fn on_told(&mut self, now: Now, member: MemberId, shown_ms: u64, sent: Micros) -> Option<Notice> {
        let trip = now.mono.since(sent);
        if trip > TRIP_MAX {
            return None;
        }
        let own_ms = now.wall.as_millis().saturating_sub(trip.as_millis() / 2);
        let ahead_ms = shown_ms.min(WALL_MS_MAX) as i64 - own_ms as i64;
        self.ahead_ms.insert(member, ahead_ms);
        let offset_ms = wall_offset_ms(now).saturating_add(ahead_ms);
        if self.offsets_ms.get(&member).is_none_or(|known| known.abs_diff(offset_ms) > STEP_MS) {
            self.offsets_ms.insert(member, offset_ms);
        }
        if ahead_ms.unsigned_abs() >= APART_MS && self.told.insert(member) {
            return Some(Notice::ClocksApart { member, ahead_ms });
        }
        let is_mended = ahead_ms.unsigned_abs() < TOGETHER_MS && self.told.remove(&member);
        is_mended.then_some(Notice::ClocksTogether(member))
    }
    /// Whether this node's own clock was set since the last call. The others may have been set with it.
    pub fn was_set(&mut self, now: Now) -> bool {
        let offset_ms = wall_offset_ms(now);
        self.own_offset_ms.replace(offset_ms).is_some_and(|known| known.abs_diff(offset_ms) > SKEW_MS_MAX / 2)
    }
    /// The members whose clocks were apart from this one when they were last read.
    pub fn apart(&self, now: Now) -> Vec<MemberId> {
        let is_apart = |(member, offset_ms): &(MemberId, i64)| {
            self.told.contains(member) || offset_ms.abs_diff(wall_offset_ms(now)) >= APART_MS
        };
        self.offsets_ms().filter(is_apart).map(|(member, _)| member).collect()
    }
    /// The readings for [`crate::ring::View::clocks`].
    pub fn offsets_ms(&self) -> impl Iterator<Item = (MemberId, i64)> + '_ {
        self.offsets_ms.iter().map(|(member, offset_ms)| (*member, *offset_ms))
    }
    /// By how much the clock of `member` is ahead; `None` while it has not told.
    pub fn ahead_ms(&self, member: MemberId) -> Option<i64> {
        self.ahead_ms.get(&member).copied()
    }
    /// Members whose clocks are so far ahead that what they stamp now is not to be taken.
    pub fn too_far_ahead(&self) -> Vec<(MemberId, u64)> {
        let is_too_far = |(member, ahead): (&MemberId, &i64)| {
            let ahead = u64::try_from(*ahead).ok().filter(|ahead| *ahead > SKEW_MS_MAX)?;
            Some((*member, ahead))
        };
        self.ahead_ms.iter().filter_map(is_too_far).collect()
    }
    /// Follows the members.
    pub fn follow(&mut self, is_member: impl Fn(MemberId) -> bool) {
        self.ahead_ms.retain(|member, _| is_member(*member));
        self.offsets_ms.retain(|member, _| is_member(*member));
        self.told.retain(|member| is_member(*member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_off_is_told_once_and_once_more_when_it_is_right() {
        let now = Now { mono: Micros::from_secs(100), wall: Micros::from_secs(1_000_000) };
        let (mut clocks, member) = (Clocks::default(), MemberId(2));
        let mut told = |ahead_ms: i64, trip_ms| {
            let shown = now.wall.as_millis().saturating_add_signed(ahead_ms) - trip_ms / 2;
            clocks.on_told(now, member, shown, now.mono - Micros::from_millis(trip_ms))
        };
        assert_eq!(told(900, 10), None);
        assert_eq!(told(-3_600_000, 10), Some(Notice::ClocksApart { member, ahead_ms: -3_600_000 }));
        assert_eq!((told(-3_600_000, 300), told(700, 10), told(0, 900)), (None, None, None));
        assert_eq!(told(20, 10), Some(Notice::ClocksTogether(member)));
        assert_eq!(told(SKEW_MS_MAX as i64 + 1, 2), Some(Notice::ClocksApart { member, ahead_ms: 10_001 }));
        assert_eq!(clocks.too_far_ahead(), [(member, SKEW_MS_MAX + 1)]);
        clocks.follow(|_| false);
        assert_eq!((clocks.ahead_ms(member), clocks.too_far_ahead().len()), (None, 0));
    }
}
