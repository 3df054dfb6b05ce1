//! The hybrid logical clock, and the stamps that put all writes in one order.

use crate::base::{MemberId, Micros};
use serde::Serialize;

/// A hybrid logical time: 48 bits of Unix milliseconds, 16 bits that count within one.
///
/// Source: Kulkarni et al., "Logical physical clocks" (2014).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize)]
pub struct Hlc(pub u64);

impl Hlc {
    /// The first instant of a Unix millisecond.
    pub fn from_millis(millis: u64) -> Hlc {
        Hlc(millis << 16)
    }
    /// Whether it was given to a request that was read late and whose client still waited.
    pub fn is_late_and_awaited(self) -> bool {
        self.0 & (LATE | AWAITED) == LATE | AWAITED
    }
    /// Whether it was given to a request that was read late, with or without a client that still waited.
    pub(crate) fn is_late(self) -> bool {
        self.0 & LATE != 0
    }
    /// The Unix millisecond it lies in.
    pub fn millis(self) -> u64 {
        self.0 >> 16
    }
}

/// The place of a write in the order that decides who wins: unique, because a member gives each time once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Stamp {
    /// When.
    pub hlc: Hlc,
    /// By whom.
    pub member: MemberId,
}

/// How far ahead of an owner's clock a stamp may lie before the write is refused where it enters.
pub const SKEW_MS_MAX: u64 = 10_000;

/// How far ahead of the last time given the persisted ceiling is set.
const CEILING_AHEAD_MS: u64 = 2_000;

/// Requests that were read late have times of their own, with so many bits for the count within a millisecond.
const LATE_BITS: u32 = 14;
/// Set above these bits if the client still waits.
const AWAITED: u64 = 1 << 14;
/// Set in all of them, and in no other time: they never meet.
const LATE: u64 = 1 << 15;
/// Threads notice a standstill at times that differ by less.
pub const APART: Micros = Micros::from_millis(250);

/// A shard's hybrid clock. Never gives the same time twice, not even over a restart: it starts above the ceiling that
/// was written to the log before any time below it was used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clock {
    last: Hlc,
    ceiling: Hlc,
    /// The last such times, for clients that have gone and for those that still wait: milliseconds above a count.
    late: [u64; 2],
    /// Counts the times that [`Clock::just_above`] has given.
    backdated_count: u64,
    /// When it last rested for a while, and what it had shown by then.
    rest: (Micros, Hlc),
}

impl Clock {
    /// A clock that goes on above what an earlier one had persisted.
    pub fn restored(ceiling: Hlc) -> Clock {
        Clock { last: ceiling, ceiling, late: [0; 2], backdated_count: 0, rest: (Micros(0), Hlc(0)) }
    }
    /// The next time, above all given and observed ones.
    pub fn next(&mut self, wall: Micros) -> Hlc {
        let next = match self.last.0 + 1 {
            next if next & LATE == 0 => Hlc(next),
            _ => Hlc::from_millis(self.last.millis() + 1),
        };
        self.last = next.max(Hlc::from_millis(wall.as_millis()));
        self.last
    }
    /// No time was given since `wall`, for a while.
    pub fn rested(&mut self, wall: Micros) {
        // Of two rests with nothing between them, the earlier one says more.
        if self.rest.1 != self.last || wall < self.rest.0 {
            self.rest = (wall, self.last);
        }
    }

    /// What it had shown when it last rested, if that was at `wall` or before.
    pub(crate) fn shown_at_rest(&self, wall: Micros) -> Hlc {
        if self.rest.0 <= wall { self.rest.1 } else { Hlc(0) }
    }

    /// A time at `wall` for a request that was read late. Each is above the one before, so the requests of one client keep their
    /// order.
    pub fn late(&mut self, wall: Micros, is_awaited: bool) -> Hlc {
        let place = &mut self.late[usize::from(is_awaited)];
        *place = (*place + 1).max(wall.as_millis() << LATE_BITS);
        let (millis, count) = (*place >> LATE_BITS, *place & ((1 << LATE_BITS) - 1));
        let mark = if is_awaited { LATE | AWAITED } else { LATE };
        Hlc(Hlc::from_millis(millis).0 | mark | count)
    }

    /// A time in the past for a request that was read late: above `floor`, and in its millisecond or the next one.
    ///
    /// Unlike [`Clock::late`] it does not follow the times of other requests, which may be later. A time repeats
    /// only after 16,384 others, and that matters only if both are for one key.
    pub(crate) fn just_above(&mut self, floor: Hlc) -> Hlc {
        self.backdated_count = (self.backdated_count + 1) % (1 << LATE_BITS);
        let at = |millis| Hlc(Hlc::from_millis(millis).0 | LATE | self.backdated_count);
        if at(floor.millis()) > floor { at(floor.millis()) } else { at(floor.millis() + 1) }
    }

    /// Goes past `seen`.
    pub fn observe(&mut self, seen: Hlc) {
        self.last = self.last.max(seen);
    }
    /// The greatest time given or observed.
    pub fn last(&self) -> Hlc {
        self.last
    }
    /// The ceiling that was last given to be kept.
    pub fn ceiling(&self) -> Hlc {
        self.ceiling
    }
    /// A new ceiling to put in the log before the last time given is used; `None` while the old one suffices.
    pub fn raise_ceiling(&mut self) -> Option<Hlc> {
        if self.last <= self.ceiling {
            return None;
        }
        self.ceiling = Hlc::from_millis(self.last.millis() + CEILING_AHEAD_MS);
        Some(self.ceiling)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn a_clock_never_goes_back_not_even_over_a_restart() {
        let mut clock = Clock::restored(Hlc(0));
        let first = clock.next(Micros::from_millis(1_000));
        let ceiling = clock.raise_ceiling().unwrap();
        assert!(ceiling > first);
        let second = clock.next(Micros::from_millis(900));
        assert!(second > first);
        assert_eq!(clock.raise_ceiling(), None);
        let mut restarted = Clock::restored(ceiling);
        assert!(restarted.next(Micros::from_millis(500)) > second);
    }

    #[test]
    fn times_of_what_came_late_keep_their_order_and_never_meet_others() {
        let (mut clock, wall) = (Clock::restored(Hlc(0)), Micros::from_millis(1_000));
        let mut given: Vec<Hlc> = (0..40_000).map(|_| clock.next(wall)).collect();
        assert!(given.is_sorted() && given[39_999].millis() == 1_001, "half of the counts are left out");
        for is_awaited in [true, false] {
            let late: Vec<Hlc> = (0..40_000).map(|_| clock.late(wall, is_awaited)).collect();
            assert!(late.is_sorted() && late[0] > given[30_000] && late[0].millis() == 1_000);
            assert!(late.iter().all(|at| at.is_late_and_awaited() == is_awaited));
            given.extend(late);
        }
        given.sort();
        given.dedup();
        assert_eq!(given.len(), 120_000);
        assert_eq!(clock.next(wall).millis(), 1_001, "what came late moves nothing forward");
    }

    #[test]
    fn backdated_times_of_one_key_rise_and_those_of_others_do_not_follow_them() {
        let (mut clock, old) = (Clock::restored(Hlc(0)), Hlc::from_millis(1_000));
        let chain: Vec<Hlc> =
            core::iter::successors(Some(old), |at| Some(clock.just_above(*at))).take(40_000).collect();
        assert!(chain.is_sorted_by(|a, b| a < b) && chain[39_999].millis() == 1_002);
        assert_eq!(clock.just_above(old).millis(), 1_000);
    }

    #[test]
    fn a_clock_that_runs_ahead_knows_what_it_had_shown_before_a_standstill() {
        let at = Micros::from_millis;
        let mut clock = Clock::restored(Hlc::from_millis(3_000));
        let before = clock.next(at(1_500));
        clock.rested(at(1_500));
        clock.observe(Hlc::from_millis(3_400));
        assert_eq!(clock.shown_at_rest(at(1_700)), before);
        clock.rested(at(5_000));
        assert_eq!(clock.shown_at_rest(at(4_000)), Hlc(0), "a later rest says nothing of it");
    }
}
