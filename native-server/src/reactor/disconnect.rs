//! Keeps the queued writes of a disconnected client from overwriting newer ones (`Request::since`).
//!
//! A client that has only shut down its own side of the connection looks the same, and still waits for its answers. Its
//! commands may overwrite what it wrote itself just before. So a thread remembers who wrote which keys, for a little longer
//! than it takes to notice a disconnect.

use bytes::Bytes;
use kvorum_core::base::{Micros, Now, hash_key};
use kvorum_core::data::Op;
use std::sync::Arc;

/// A thread may be delayed for so long between its poll and its reading of the clock.
const POLL_DELAY: Micros = Micros::from_millis(2);
/// Stamps have milliseconds.
const STAMP_TIME: Micros = Micros::from_millis(1);
/// Writes are remembered for longer than a disconnect is backdated.
const KEPT: Micros = Micros::from_millis(5);

/// When a client has disconnected, or shut down its side.
#[derive(Debug)]
pub struct Disconnect {
    /// It was still connected at this time, on the wall clock.
    connected_at: Micros,
    /// When the disconnect was noticed.
    noticed_at: Micros,
    /// Hashes of the keys that it wrote between the two.
    own: Vec<u32>,
}

impl Disconnect {
    /// Writes after this time on the wall clock may be newer than the request.
    pub fn since(&self, op: &Op) -> Micros {
        let is_own = |key: &Bytes| self.own.binary_search(&(hash_key(key) as u32)).is_ok();
        if op.key().is_some_and(is_own) { self.noticed_at } else { self.connected_at }
    }
}

/// The keys that the clients of a thread have just written, and the times of its last polls.
#[derive(Debug, Default)]
pub struct RecentWrites {
    /// The poll before the last one, and the last one.
    polls: [Now; 2],
    /// Connections, and hashes of keys that they have written since `begun`.
    writes: Vec<(u32, u32)>,
    /// The same for the time before.
    before: Vec<(u32, u32)>,
    begun: Micros,
}

impl RecentWrites {
    /// `has_all_events`: the poll has reported all that had happened.
    pub fn on_poll(&mut self, now: Now, has_all_events: bool) {
        let [_, last] = self.polls;
        if has_all_events {
            self.polls = [last, now];
        }
        if self.begun + KEPT <= self.polls[0].mono {
            std::mem::swap(&mut self.writes, &mut self.before);
            self.writes.clear();
            self.begun = now.mono;
        }
    }
    /// A connection writes a key.
    #[inline]
    pub fn add(&mut self, connection: u32, hash: u32) {
        self.writes.push((connection, hash));
    }
    /// The connection is closed, and its place may be reused.
    pub fn forget(&mut self, connection: u32) {
        for writes in [&mut self.writes, &mut self.before] {
            writes.retain(|(of, _)| *of != connection);
        }
    }
    /// The last poll has reported that the client of `connection` sends no more.
    pub fn disconnect(&self, connection: u32, now: Now) -> Arc<Disconnect> {
        let writes = self.before.iter().chain(&self.writes);
        let mut own: Vec<u32> = writes.filter(|(of, _)| *of == connection).map(|(_, hash)| *hash).collect();
        own.sort_unstable();
        Arc::new(Disconnect {
            connected_at: self.polls[0].wall - (POLL_DELAY + STAMP_TIME),
            noticed_at: now.wall,
            own,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Now {
        Now { mono: Micros::from_millis(ms), wall: Micros::from_millis(1_000_000 + ms) }
    }
    fn since(disconnect: &Disconnect, key: &'static str) -> Micros {
        disconnect.since(&Op::Delete { key: Bytes::from_static(key.as_bytes()), context: None, w: None })
    }
    fn write(recent: &mut RecentWrites, connection: u32, key: &str) {
        recent.add(connection, hash_key(key.as_bytes()) as u32);
    }

    #[test]
    fn a_client_may_replace_its_own_writes_and_none_that_came_after_it_had_gone() {
        let mut recent = RecentWrites::default();
        recent.on_poll(at(100), true);
        write(&mut recent, 1, "own");
        write(&mut recent, 2, "other");
        // A long turn: it hangs up in it.
        recent.on_poll(at(180), true);
        write(&mut recent, 1, "late");
        let disconnect = recent.disconnect(1, at(180));
        assert!(since(&disconnect, "other") < at(100).wall);
        assert_eq!(since(&disconnect, "own"), at(180).wall);
        assert_eq!(since(&disconnect, "late"), at(180).wall);
        recent.forget(1);
        let another = recent.disconnect(1, at(180));
        assert!(since(&another, "own") < at(100).wall, "another has its place");
    }

    #[test]
    fn writes_are_remembered_as_long_as_hang_ups_are_dated_back_and_hardly_longer() {
        for step in [1, 3, 7, 50] {
            let mut recent = RecentWrites::default();
            for turn in 0..200 {
                let now = at(1_000 + turn * step);
                recent.on_poll(now, true);
                write(&mut recent, 1, &turn.to_string());
                let disconnect = recent.disconnect(1, now);
                let is_own = |turn: u64| {
                    disconnect.own.binary_search(&(hash_key(turn.to_string().as_bytes()) as u32)).is_ok()
                };
                for earlier in 0..=turn {
                    let written = at(1_000 + earlier * step).wall;
                    assert!(
                        written < disconnect.connected_at || is_own(earlier),
                        "step {step}, turn {turn}, {earlier}"
                    );
                    assert!(written + Micros::from_millis(20 + 4 * step) > now.wall || !is_own(earlier));
                }
            }
        }
    }

    #[test]
    fn a_look_that_did_not_tell_all_dates_nothing_forward() {
        let mut recent = RecentWrites::default();
        for (ms, has_all_events) in [(100, true), (200, false), (300, false), (400, true)] {
            recent.on_poll(at(ms), has_all_events);
        }
        assert!(recent.disconnect(1, at(400)).connected_at < at(100).wall);
    }
}
