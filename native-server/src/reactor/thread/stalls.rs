//! Clients that do not read their answers, or stop in the middle of a command.
//!
//! Many clients send a whole pipeline before they read the first answer. If the node stopped reading from them once the
//! sockets are full, both sides would wait for ever. So the node reads on, keeps the commands, which are mostly smaller
//! than their answers, and runs them when the client reads.
//!
//! A client is cut off if it holds more than its share and has moved no byte for some seconds, while the budget is used up
//! or no more of its commands are kept. Time in which it waits for the node, or for the budget, does not count.

use super::super::connection::Connection;
use super::super::shared::Shared;
use super::{DataThread, mark};
use crate::budget::{STALL_TIME, STALL_TIME_OF_SLOW};
use crate::stream::unacknowledged_bytes;
use kvorum_core::base::{Micros, Now};
use std::time::Duration;

/// How often they are looked at. A client that takes nothing from one look to the next may be waiting for this side to read.
const CHECK_EVERY: Micros = Micros::from_millis(50);
/// A longer time between two looks counts as this: the node stood still, not the client.
const STEP_MAX: Duration = Duration::from_millis(250);
/// How often the system is asked what a client with a full socket has taken.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// The clients of a thread that have unsent answers, or hold more than their share.
#[derive(Default)]
pub(super) struct Stalls {
    watched: Vec<Watched>,
    looked_at: Micros,
}

struct Watched {
    place: u32,
    /// Of its client, for another one may have taken the place.
    id: u64,
    /// Bytes that it had sent and taken at the last look.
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

impl Stalls {
    /// Begins to watch a connection.
    pub(super) fn watch(&mut self, now: Micros, place: usize, connection: &mut Connection) {
        if std::mem::replace(&mut connection.is_watched, true) {
            return;
        }
        if self.watched.is_empty() {
            self.looked_at = now;
        }
        self.watched.push(Watched {
            place: place as u32,
            id: connection.session.info.id,
            moved: (connection.intake.received, connection.output.taken),
            silent: Duration::ZERO,
            full: Duration::ZERO,
            delivered: None,
            is_slow: false,
        });
    }
    /// When the next look is due, if anybody is watched.
    #[inline]
    pub(super) fn due(&self) -> Option<Micros> {
        (!self.watched.is_empty()).then(|| self.looked_at + CHECK_EVERY)
    }
}

impl Watched {
    /// Notes what the client has done in the last `step`. Returns whether it has left answers untouched.
    fn look(&mut self, connection: &Connection, step: Duration) -> bool {
        let (received, taken) = (connection.intake.received, connection.output.taken);
        let before = std::mem::replace(&mut self.moved, (received, taken));
        let mut has_moved = before != self.moved;
        let is_full = connection.backlog() > 0;
        self.full += step;
        if !is_full {
            (self.full, self.delivered) = (Duration::ZERO, None);
        } else if self.full >= ASK_EVERY {
            let delivered = taken.wrapping_sub(unacknowledged_bytes(&connection.stream));
            let has_read = self.delivered.replace(delivered).is_some_and(|before| before != delivered);
            self.full = Duration::ZERO;
            self.is_slow |= has_read;
            has_moved |= has_read;
        }
        let is_its_turn = !connection.allowance.is_waiting() && (is_full || connection.is_idle());
        self.silent = if is_its_turn && !has_moved { self.silent + step } else { Duration::ZERO };
        is_full && before.1 == taken
    }
    fn has_stalled(&self) -> bool {
        self.silent >= if self.is_slow { STALL_TIME_OF_SLOW } else { STALL_TIME }
    }
}

impl DataThread {
    /// Finds out who takes nothing, and lets those go on sending or cuts them off.
    #[cold]
    pub(super) fn look_at_stalls(&mut self, shared: &Shared, now: Now) {
        let looked_at = std::mem::replace(&mut self.stalls.looked_at, now.mono);
        let step = Duration::from_micros(now.mono.since(looked_at).0).min(STEP_MAX);
        let is_used_up = shared.settings.budget.is_used_up();
        self.stalls.watched.retain_mut(|watched| {
            let place = watched.place as usize;
            let found = self.connections[place].as_mut();
            let Some(connection) = found.filter(|found| found.session.info.id == watched.id) else {
                return false;
            };
            // A client that has not logged in gets nothing beyond its share.
            let reads_ahead = watched.look(connection, step) && connection.session.login().is_some();
            if !std::mem::replace(&mut connection.reads_ahead, reads_ahead) && reads_ahead {
                mark(&mut self.waiting, &mut connection.is_waiting, place);
            }
            let is_over_share = connection.allowance.taken_bytes() > 0;
            let is_at_limit = connection.unparsed >= self.limits.ahead_bytes_max;
            if is_over_share && watched.has_stalled() && (is_used_up || is_at_limit) && !connection.is_broken
            {
                cut_off(shared, connection, watched.silent);
                mark(&mut self.dirty, &mut connection.is_dirty, place);
            }
            connection.is_watched = is_over_share || connection.backlog() > 0;
            connection.is_watched
        });
    }
}

fn cut_off(shared: &Shared, connection: &mut Connection, silent: Duration) {
    let (what, advice) = match connection.backlog() {
        0 => ("sent nothing", "finish a command or a transaction that it has begun"),
        _ => ("read no answer", "read its answers, and send smaller pipelines"),
    };
    tracing::warn!(
        "client {} is cut off: it has {what} for {} s, and holds {} KiB of the {} MiB for all clients; it should {advice}",
        connection.session.info.addr,
        silent.as_secs(),
        connection.allowance.taken_bytes().div_ceil(1 << 10),
        shared.settings.budget.bytes_max() >> 20,
    );
    shared.settings.budget.count_cut_off();
    connection.is_broken = true;
}
