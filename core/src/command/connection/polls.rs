//! What the times of a driver's polls say about its clients: whether the node was paused, and when a client
//! that has hung up was last connected.
//!
//! A node is paused if its process or its machine is stopped, or gets no CPU time. A command that is read
//! right after that may have waited, and its client may have given up on it.

use crate::base::{Micros, Now};
use crate::data::{Presence, Request, Since};

/// The longest that a driver may sleep between two polls.
pub const SLEEP_MAX: Micros = Micros::from_millis(100);
/// A longer gap between two readings of the clock is a pause. Clients wait longer before they give up.
const PAUSE_MIN: Micros = Micros::from_millis(250);
/// For this long after a pause, bytes that a client sent during it may still be unread.
const READ_WITHIN: Micros = Micros::from_secs(10);
/// The usual bound of the delay between a poll and the reading of the clock.
const POLL_DELAY: Micros = Micros::from_millis(2);
/// Stamps count in milliseconds.
const STAMP_TIME: Micros = Micros::from_millis(1);

/// A time in which the node read nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pause {
    /// When it began, on the wall clock.
    pub(super) since: Micros,
    /// Input that is read after this time, on the monotonic clock, is new.
    pub(super) until: Micros,
}

impl Pause {
    /// One that began at `since`, on the wall clock, and ends now.
    pub fn ending(since: Micros, now: Now) -> Pause {
        Pause { since, until: now.mono + READ_WITHIN }
    }

    /// Returns the pause between two readings of the clock, if they are far enough apart. While a machine
    /// sleeps, only its wall clock advances.
    #[inline]
    pub fn between(before: Now, now: Now) -> Option<Pause> {
        let gap = now.mono.since(before.mono).max(now.wall.since(before.wall));
        (gap > PAUSE_MIN).then(|| Pause::ending(before.wall, now))
    }

    /// Marks a request that was made before the pause, and that no shard has seen yet. Its timeout restarts,
    /// so it gets as much time as a request that is read after the pause.
    pub fn mark(&self, request: &mut Request, now: Now, presence: Presence) {
        request.since.get_or_insert(Since::pause(self.since));
        request.presence = presence;
        request.deadline = now.mono + request.deadline.since(request.came_at);
        request.came_at = now.mono;
    }
}

/// The recent polls of one driver, such as a data thread.
#[derive(Debug, Default)]
pub struct Polls {
    last_reading: Option<Now>,
    /// Set if what this turn reads may have waited.
    pause: Option<Pause>,
    /// The same for the next turn.
    next_pause: Option<Pause>,
    /// The wall clock after each of the last polls that reported all events, oldest first.
    times: [Micros; 3],
}

impl Polls {
    /// A poll has returned. `has_all_events`: it has reported all that had happened.
    ///
    /// A pause also affects the next turn, because the events of this one may be from before it, or not all.
    pub fn begin_turn(&mut self, now: Now, has_all_events: bool) {
        if self.last_reading.is_none() {
            self.times = [now.wall; 3];
        } else if has_all_events {
            self.times = [self.times[1], self.times[2], now.wall];
        }
        let found = self.read_clock(now);
        self.pause = self.next_pause.take().or(found);
        self.next_pause = self.pause.filter(|_| found.is_some() || !has_all_events);
    }

    /// Returns a pause since the turn began. It affects the requests that the turn has made, and the next turn.
    pub fn check_within_turn(&mut self, now: Now) -> Option<Pause> {
        self.read_clock(now).inspect(|found| self.next_pause = Some(*found))
    }

    fn read_clock(&mut self, now: Now) -> Option<Pause> {
        Pause::between(self.last_reading.replace(now)?, now)
    }

    /// The pause that this turn's input may have waited through.
    pub fn pause(&self) -> Option<Pause> {
        self.pause
    }

    /// Whether the driver should poll again at once, so that new input is not taken for old.
    pub fn affects_next_turn(&self) -> bool {
        self.next_pause.is_some()
    }

    /// Returns a time at which a client was still connected, whose hang-up the last poll has reported. Its
    /// last bytes were read at `read_at`.
    ///
    /// It was connected at the poll before. But the driver may have read the clock long after that poll, so
    /// an earlier time counts if the client's commands had arrived by then.
    pub(super) fn connected_at(&self, read_at: Micros) -> Micros {
        read_at.min(self.times[1]).max(self.times[0]) - (POLL_DELAY + STAMP_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Now {
        Now { mono: Micros::from_millis(ms), wall: Micros::from_millis(1_000_000 + ms) }
    }

    fn after(turns: &[(u64, bool)]) -> Polls {
        let mut polls = Polls::default();
        turns.iter().for_each(|(ms, has_all_events)| polls.begin_turn(at(*ms), *has_all_events));
        polls
    }

    #[test]
    fn a_pause_affects_two_turns_and_those_with_events_left_over() {
        let is_paused = |turns: &[(u64, bool)]| after(turns).pause().map(|pause| pause.since);
        assert_eq!(is_paused(&[(0, true), (200, true)]), None);
        assert_eq!(is_paused(&[(0, true), (900, true), (901, true)]), Some(at(0).wall));
        assert_eq!(is_paused(&[(0, true), (900, true), (901, true), (902, true)]), None);
        assert_eq!(is_paused(&[(0, true), (900, true), (901, false), (902, true)]), Some(at(0).wall));
    }

    #[test]
    fn a_machine_that_slept_was_paused_and_a_clock_that_was_set_back_was_not() {
        assert!(Pause::between(at(0), Now { wall: at(9_000).wall, ..at(10) }).is_some());
        assert!(Pause::between(at(9_000), Now { wall: at(0).wall, ..at(9_010) }).is_none());
    }

    #[test]
    fn a_poll_that_left_events_out_says_nothing_of_who_is_connected() {
        let polls = after(&[(100, true), (200, false), (300, false), (400, true)]);
        assert!(polls.connected_at(at(400).wall) < at(100).wall);
    }

    #[test]
    fn a_late_reading_of_the_clock_does_not_date_a_hang_up_forward() {
        // The second poll returned at 101, and the driver read the clock at 180.
        let polls = after(&[(50, true), (100, true), (180, true), (181, true)]);
        assert!(polls.connected_at(at(50).wall) < at(101).wall);
    }
}
