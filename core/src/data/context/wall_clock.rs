//! The wall time of a shard, which no single wrong clock may decide.
//!
//! A node whose clock disagrees with a majority of the members goes by theirs. So its stamps do not carry the error to the
//! others. It refuses writes that depend on the time, for its driver has computed their expiry by the wrong clock. For a node
//! alone, see `gc/trusted_time.rs`.

use crate::base::{Micros, Now};
use crate::ring::{View, wall_offset_ms};

/// The wall clock counts as set when it has moved by so much against the monotonic one.
const SET_MS_MIN: u64 = 100;

/// The node's own clock, and how far it is from the majority's.
#[derive(Debug, Clone)]
pub struct WallClock {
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
    pub fn advance(&mut self, now: Now, view: Option<&View>) -> Now {
        self.own = now;
        if wall_offset_ms(now).abs_diff(self.offset_ms) >= SET_MS_MIN {
            return self.compare(view);
        }
        Now { wall: self.corrected(now.wall), ..now }
    }
    /// Compares the own clock with those in the view. Returns the time that the shard goes by.
    pub fn compare(&mut self, view: Option<&View>) -> Now {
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
