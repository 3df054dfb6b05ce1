//! The wall time of a shard, which no single wrong clock may decide.
//!
//! - A node whose clock disagrees with a majority of the members goes by theirs. So its stamps do not carry the error to
//!   the others. It refuses writes that depend on the time, for its driver has computed their expiry by the wrong clock.
//! - A node alone has no second clock. It removes expired values only up to a [`TrustedTime`].

use super::{Expiry, Op};
use crate::base::{Micros, Now};
use crate::ring::{ClusterView, wall_offset_ms};
use crate::value::{Update, When};

/// The wall clock counts as set when it has moved by so much against the monotonic one.
const SET_MS_MIN: u64 = 100;
/// A clock that stays set back for so long was wrong before.
const SET_BACK_FOR_GOOD: Micros = Micros::from_secs(3_600);
/// The year 2020. A clock that shows an earlier time has not been set since the machine started.
const CLOCK_UNSET_BEFORE: Micros = Micros::from_secs(1_577_836_800);

/// The node's own clock, and how far it is from the majority's.
#[derive(Debug, Clone)]
pub(super) struct WallClock {
    own: Now,
    /// [`wall_offset_ms`] when the clock was last compared.
    offset_ms: i64,
    error_ms: Option<i64>,
}

impl WallClock {
    pub fn new(now: Now) -> WallClock {
        WallClock { own: now, offset_ms: wall_offset_ms(now), error_ms: None }
    }
    /// What the driver said last.
    #[inline]
    pub fn own(&self) -> Now {
        self.own
    }
    /// Milliseconds by which the own clock is ahead of the majority's, if they disagree.
    #[inline]
    pub fn error_ms(&self) -> Option<i64> {
        self.error_ms
    }
    /// Takes the driver's time. Returns the time that the shard goes by.
    #[inline]
    pub fn advance(&mut self, now: Now, view: Option<&ClusterView>) -> Now {
        self.own = now;
        if wall_offset_ms(now).abs_diff(self.offset_ms) >= SET_MS_MIN {
            return self.compare(view);
        }
        Now { wall: self.corrected(now.wall), ..now }
    }
    /// Compares the own clock with those in the view. Returns the time that the shard goes by.
    pub fn compare(&mut self, view: Option<&ClusterView>) -> Now {
        self.offset_ms = wall_offset_ms(self.own);
        self.error_ms = view.and_then(|view| view.own_clock_error_ms(self.own));
        Now { wall: self.corrected(self.own.wall), ..self.own }
    }
    /// A time of the own clock as the majority's clocks showed it.
    #[inline]
    pub fn corrected(&self, wall: Micros) -> Micros {
        self.error_ms.map_or(wall, |error_ms| Micros(wall.0.saturating_add_signed(-error_ms * 1_000)))
    }
}

/// Whether a write sets an expiry, or has a result that depends on whether a value has expired.
pub(super) fn depends_on_time(op: &Op) -> bool {
    match op {
        Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } | Op::Count { .. } | Op::Explain { .. } => false,
        Op::Put { expiry, .. } => *expiry != Expiry::Never,
        Op::Expire { .. } => true,
        Op::Update { update, .. } => !matches!(
            **update,
            Update::Read
                | Update::Set { expiry: Expiry::Never, when: When::Always, returns_old: false, .. }
                | Update::Delete { when: When::Always, returns_old: false }
        ),
        Op::Together { when, ops, .. } => *when != When::Always || ops.iter().any(depends_on_time),
    }
}

/// A time that follows the wall clock, but advances at most twice as fast as the monotonic clock. It catches up by itself
/// after the node was off, and a jump of the wall clock moves it by no more than the jump lasts.
#[derive(Debug, Clone, Copy)]
pub(super) struct TrustedTime {
    wall: Micros,
    /// The monotonic time at which it was `wall`.
    at: Micros,
    /// While the wall clock is set back: what had been reached, and the monotonic time since when that is so.
    reached: Option<(Micros, Micros)>,
}

impl TrustedTime {
    pub fn new(wall: Micros, at: Micros) -> TrustedTime {
        TrustedTime { wall, at, reached: None }
    }
    /// It follows a clock that is set back, for the earlier time may have been the wrong one. If the clock soon returns to
    /// where it was, so does the trusted time: it would take as long to catch up as the clock was behind.
    pub fn advance(&mut self, now: Now) {
        if let Some((reached, _)) = self.reached.take_if(|(reached, _)| *reached <= now.wall) {
            self.wall = reached;
        }
        self.reached.take_if(|(_, since)| {
            now.mono.since(*since) > SET_BACK_FOR_GOOD && now.wall > CLOCK_UNSET_BEFORE
        });
        if now.wall < self.wall {
            self.reached.get_or_insert((self.wall, now.mono));
        }
        let most = self.wall + Micros(2 * now.mono.since(self.at).0);
        (self.wall, self.at) = (now.wall.min(most), now.mono);
    }
    pub fn wall(&self) -> Micros {
        self.wall
    }
    /// What a later start goes on from.
    pub fn to_keep(self) -> Micros {
        self.reached.map_or(self.wall, |(reached, _)| reached)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trusted_time_catches_up_after_a_night_and_ignores_most_of_a_jump() {
        let at = |mono, wall| Now { mono: Micros::from_secs(mono), wall: Micros::from_secs(wall) };
        let mut trusted = TrustedTime::new(Micros::from_secs(1_000), Micros(0));
        let mut seconds = |now| {
            trusted.advance(now);
            trusted.wall().0 / 1_000_000
        };
        assert_eq!(seconds(at(10, 1_010)), 1_010);
        assert_eq!(seconds(at(13, 8_213)), 1_016, "two hours ahead for three seconds");
        assert_eq!(seconds(at(14, 1_014)), 1_014);
        assert_eq!(seconds(at(20, 5)), 5, "far behind");
        assert_eq!(seconds(at(30, 1_030)), 1_030);
        assert_eq!(
            [seconds(at(80, 1_180)), seconds(at(130, 1_230)), seconds(at(140, 1_240))],
            [1_130, 1_230, 1_240]
        );
    }

    #[test]
    fn a_first_start_with_a_clock_that_is_ahead_does_not_excuse_a_later_jump() {
        let at = |mono, wall: u64| Now {
            mono: Micros::from_secs(mono),
            wall: Micros::from_secs(1_750_000_000 + wall),
        };
        let mut trusted = TrustedTime::new(at(0, 86_400).wall, Micros(0));
        for (now, wanted) in [
            (at(10, 10), 10),
            (at(11, 7_211), 12),
            (at(12, 12), 12),
            (at(4_000, 4_000), 4_000),
            (at(4_001, 90_000), 4_002),
        ] {
            trusted.advance(now);
            assert_eq!(trusted.wall(), at(0, wanted).wall);
        }
    }
}
