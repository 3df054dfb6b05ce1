//! The time up to which a node alone removes expired values and tombstones. It has no second clock that would show its own to be wrong.

use crate::base::{Micros, Now};

/// A clock that stays set back for so long was wrong before.
const SET_BACK_FOR_GOOD: Micros = Micros::from_secs(3_600);
/// The year 2020. A clock that shows an earlier time has not been set since the machine started.
const CLOCK_UNSET_BEFORE: Micros = Micros::from_secs(1_577_836_800);

/// A time that follows the wall clock, but advances at most twice as fast as the monotonic clock. It catches up by itself
/// after the node was off, and a jump of the wall clock moves it by no more than the jump lasts.
#[derive(Debug, Clone, Copy)]
pub struct TrustedTime {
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
    /// An operator says that this time has come. It counts only as far as the wall clock agrees.
    pub fn confirm(&mut self, now: Now, time: Micros) {
        self.advance(now);
        self.wall = self.wall.max(time.min(now.wall));
        // A clock that is behind the operator's time will return. What was reached beyond that time was wrong.
        self.reached =
            self.reached.filter(|_| time > now.wall).map(|(reached, since)| (reached.min(time), since));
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
    fn a_confirmation_while_the_clock_is_set_back_keeps_what_it_vouches_for() {
        let at = |mono, wall| Now { mono: Micros::from_secs(mono), wall: Micros::from_secs(wall) };
        for (confirmed, kept) in [(20_001, 20_000), (15_000, 15_000), (2_000, 2_000), (1_000, 2_000)] {
            let mut trusted = TrustedTime::new(Micros::from_secs(20_000), Micros(0));
            trusted.confirm(at(1, 2_000), Micros::from_secs(confirmed));
            assert_eq!([trusted.wall(), trusted.to_keep()], [2_000, kept].map(Micros::from_secs));
            trusted.advance(at(2, 20_002));
            assert_eq!(trusted.wall(), Micros::from_secs(kept + 2), "{confirmed}");
        }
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
