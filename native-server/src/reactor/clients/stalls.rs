//! Clients that do not read their answers, or stop in the middle of a command.
//!
//! Many clients send a whole pipeline before they read the first answer. If the node stopped reading from them once the
//! sockets are full, both sides would wait for ever. So the node reads on, keeps the commands, which are mostly smaller
//! than their answers, and runs them when the client reads.
//!
//! A client is cut off if it holds more than its share and has moved no byte for some seconds, while the budget is used up
//! or no more of its commands are kept. Time in which it waits for the node, or for the budget, does not count.

use super::connection::{Connection, Connections, READ_AHEAD_BYTES_MAX, StallWatch, find};
use super::dispatch::Dispatcher;
use crate::reactor::context::Context;
use crate::shared::budget::{Budget, STALL_TIME, STALL_TIME_OF_SLOW};
use kvorum_core::base::Micros;
use std::time::Duration;

/// How often they are checked. A client that takes nothing from one check to the next may be waiting for this side to read.
const CHECK_EVERY: Micros = Micros::from_millis(50);
/// A longer time between two checks counts as this: the node was paused, not the client.
const STEP_MAX: Duration = Duration::from_millis(250);
/// How often the system is asked what a client with a full socket has taken.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// The clients of a thread that have unsent answers, or hold more than their share.
#[derive(Default)]
pub struct Stalls {
    watched: Vec<Watched>,
    checked_at: Micros,
}

#[derive(Default)]
struct Watched {
    place: u32,
    id: u64,
    /// Bytes that it had sent and taken at the last check.
    moved: (u64, u64),
    /// For how long it has moved no byte, though the node waited for it.
    silent: Duration,
    /// For how long its socket has been full since the system was asked.
    full: Duration,
    /// What had arrived at the client then.
    delivered: Option<u64>,
    /// It has read from a socket that stayed full.
    is_slow: bool,
}

fn needs_watching(connection: &Connection) -> bool {
    connection.allowance().taken_bytes() > 0 || connection.backlog() > 0
}

impl Stalls {
    /// Begins to watch a connection, if it needs that.
    pub fn watch(&mut self, now: Micros, connection: &mut Connection) {
        if connection.stall_watch != StallWatch::Off || !needs_watching(connection) {
            return;
        }
        connection.stall_watch = StallWatch::On;
        if self.watched.is_empty() {
            self.checked_at = now;
        }
        let (place, id) = (connection.place(), connection.client.session.info.id);
        self.watched.push(Watched { place, id, moved: connection.moved_bytes(), ..Watched::default() });
    }

    /// When the next check is due, if anybody is watched.
    #[inline]
    pub fn due(&self) -> Option<Micros> {
        (!self.watched.is_empty()).then(|| self.checked_at + CHECK_EVERY)
    }

    /// Finds the clients that take nothing, and reads ahead for them or cuts them off.
    #[cold]
    pub fn check(&mut self, cx: &Context<'_>, connections: &mut Connections, dispatcher: &mut Dispatcher) {
        let checked_at = std::mem::replace(&mut self.checked_at, cx.now.mono);
        let step = Duration::from_micros(cx.now.mono.since(checked_at).0).min(STEP_MAX);
        let budget = &cx.shared.settings.budget;
        let is_used_up = budget.is_used_up();
        self.watched.retain_mut(|watched| {
            let Some(connection) = find(connections, watched.place, watched.id) else { return false };
            // A client that has not logged in gets nothing beyond its share.
            let reads_ahead = watched.check(connection, step) && connection.client.session.login().is_some();
            if reads_ahead && connection.stall_watch != StallWatch::ReadsAhead {
                dispatcher.ready.add(watched.place);
            }
            let is_in_the_way = is_used_up || connection.input.len() >= READ_AHEAD_BYTES_MAX;
            let is_over_share = connection.allowance().taken_bytes() > 0;
            if is_over_share && watched.has_stalled() && is_in_the_way && !connection.is_broken() {
                log_cut_off(budget, connection, watched.silent);
                budget.count_cut_off();
                dispatcher.abort(connection);
            }
            connection.stall_watch = match needs_watching(connection) {
                true if reads_ahead => StallWatch::ReadsAhead,
                true => StallWatch::On,
                false => StallWatch::Off,
            };
            connection.stall_watch != StallWatch::Off
        });
    }
}

impl Watched {
    /// Notes what the client has done in the last `step`. Returns whether it has left answers untouched.
    fn check(&mut self, connection: &Connection, step: Duration) -> bool {
        let before = std::mem::replace(&mut self.moved, connection.moved_bytes());
        let mut has_moved = before != self.moved;
        let is_full = connection.backlog() > 0;
        self.full += step;
        if !is_full {
            (self.full, self.delivered) = (Duration::ZERO, None);
        } else if self.full >= ASK_EVERY {
            let delivered = connection.delivered_bytes();
            let has_read = self.delivered.replace(delivered).is_some_and(|before| before != delivered);
            self.full = Duration::ZERO;
            self.is_slow |= has_read;
            has_moved |= has_read;
        }
        let is_its_turn = !connection.allowance().is_waiting() && (is_full || connection.is_idle());
        self.silent = if is_its_turn && !has_moved { self.silent + step } else { Duration::ZERO };
        is_full && before.1 == self.moved.1
    }

    fn has_stalled(&self) -> bool {
        self.silent >= if self.is_slow { STALL_TIME_OF_SLOW } else { STALL_TIME }
    }
}

fn log_cut_off(budget: &Budget, connection: &Connection, silent: Duration) {
    let (what, advice) = match connection.backlog() {
        0 => ("sent nothing", "finish a command or a transaction that it has begun"),
        _ => ("read no answer", "read its answers, and send smaller pipelines"),
    };
    tracing::warn!(
        "client {} is cut off: it has {what} for {} s, and holds {} KiB of the {} MiB for all clients; it should {advice}",
        connection.client.session.info.addr,
        silent.as_secs(),
        connection.allowance().taken_bytes().div_ceil(1 << 10),
        budget.bytes_max() >> 20,
    );
}
