//! Detects pauses of the node: its process or its machine was stopped, or got no CPU time. What is read right after
//! that may have waited, and its client may have given up. Such a request must replace nothing that was written since the
//! pause began (`Request::since`).

use kvorum_core::base::{Micros, Now};
use std::sync::{Mutex, PoisonError};

/// The longest that a data thread sleeps. A much longer gap between two readings of the clock is a pause.
pub const SLEEP_MAX: Micros = Micros::from_millis(100);
/// A longer gap is a pause. Clients wait longer before they give up.
const PAUSE_MIN: Micros = Micros::from_millis(250);
/// For this long, bytes that a client sent during a pause may still be unread. Later ones are new.
const READ_WITHIN: Micros = Micros::from_secs(10);
/// For this long after a pause, any request on the admin port may be old.
const DOUBTED_FOR: Micros = Micros::from_millis(100);

/// What is read of a client now may have waited while the node was paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PausedSince {
    /// It was sent at this time on the wall clock, or later.
    pub since: Micros,
    /// What is read after this, on the monotonic clock, is new.
    until: Micros,
}

impl PausedSince {
    /// What is read now was sent at `since`, on the wall clock.
    pub fn from(since: Micros, now: Now) -> PausedSince {
        PausedSince { since, until: now.mono + READ_WITHIN }
    }
    /// If nothing was read for long between the two times. While a machine sleeps, only its wall clock advances.
    #[inline]
    pub fn between(before: Now, now: Now) -> Option<PausedSince> {
        let gap = now.mono.since(before.mono).max(now.wall.since(before.wall));
        (gap > PAUSE_MIN).then(|| PausedSince::from(before.wall, now))
    }
    /// Whether that still holds.
    pub fn holds(&self, now: Now) -> bool {
        now.mono <= self.until
    }
}

/// The last reading of the clock.
#[derive(Debug, Clone, Copy)]
struct Pulse(Now);

impl Pulse {
    /// Takes the next reading, and returns the pause between the two.
    fn beat(&mut self, now: Now) -> Option<PausedSince> {
        PausedSince::between(std::mem::replace(&mut self.0, now), now)
    }
}

/// Finds the pauses of a data thread.
#[derive(Debug, Default)]
pub struct PauseDetector {
    pulse: Option<Pulse>,
    /// Set if what this turn reads may have waited.
    current: Option<PausedSince>,
    /// The same for the next turn.
    next: Option<PausedSince>,
}

impl PauseDetector {
    /// A pause also affects the next turn, because the events of this one may be from before it, or not all.
    pub fn begin_turn(&mut self, now: Now, has_all_events: bool) {
        let found = self.pulse.get_or_insert(Pulse(now)).beat(now);
        self.current = self.next.take().or(found);
        self.next = self.current.filter(|_| found.is_some() || !has_all_events);
    }
    /// Returns a pause since the turn began. It affects the requests that the turn has read, and those of the next one.
    pub fn check_within_turn(&mut self, now: Now) -> Option<PausedSince> {
        self.pulse.as_mut()?.beat(now).inspect(|found| self.next = Some(*found))
    }
    pub fn current(&self) -> Option<PausedSince> {
        self.current
    }
    pub fn affects_next_turn(&self) -> bool {
        self.next.is_some()
    }
}

/// Finds pauses for the admin port, which cannot tell when a request arrived.
#[derive(Debug)]
pub struct Watch(Mutex<(Pulse, Micros)>);

impl Watch {
    /// One that begins now.
    pub fn new(now: Now) -> Watch {
        Watch(Mutex::new((Pulse(now), Micros(0))))
    }
    /// Notes that the node runs; this must be called all the time. True if a request that is read now may have waited.
    pub fn look(&self, now: Now) -> bool {
        let mut watch = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if watch.0.beat(now).is_some() {
            watch.1 = now.mono + DOUBTED_FOR;
        }
        now.mono < watch.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now(mono_ms: u64, wall_ms: u64) -> Now {
        Now { mono: Micros::from_millis(mono_ms), wall: Micros::from_millis(wall_ms) }
    }

    #[test]
    fn who_looks_late_knows_that_others_may_have_waited() {
        let watch = Watch::new(now(0, 5_000));
        assert!(!watch.look(now(200, 5_200)));
        assert!(watch.look(now(900, 5_900)));
        assert!(watch.look(now(980, 5_980)), "whoever looks a little later hears the same");
        assert!(!watch.look(now(1_200, 6_200)));
        assert!(watch.look(now(1_250, 99_000)), "the machine slept");
        assert!(!watch.look(now(1_400, 1_000)), "a clock that was set back is no pause");
    }
}
