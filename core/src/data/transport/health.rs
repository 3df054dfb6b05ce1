//! The health of one shard of a peer: whether it owes an answer, and for how long it may say nothing.
//!
//! Methods that judge a wait take `now_for_peer`, the present less the round trip to the peer.

use crate::base::Micros;
use crate::data::timing::{DEGRADED_GRACE, HEARTBEAT_DELAY_KEPT_FOR, HEARTBEAT_EVERY, SILENT_AFTER};
use crate::message::OpId;

/// A peer has one microsecond more for each so many bytes that it is sent, or that it has to store at once.
const BYTES_PER_MICRO: u64 = 32;

/// Returns the time that a node is granted to take in and store so many bytes.
pub fn time_to_store(bytes: usize) -> Micros {
    Micros(bytes as u64 / BYTES_PER_MICRO)
}

#[derive(Debug, Clone, Default)]
pub struct Health {
    /// The time of the oldest question since the peer's last message.
    asked_at: Option<Micros>,
    /// The time of its last message that was not marked as degraded.
    heard_at: Micros,
    degraded_since: Option<Micros>,
    /// Silence before this time does not count.
    excused_until: Micros,
    /// The peer has announced large work until then.
    busy_until: Micros,
    /// How late its last heartbeat was acknowledged. A link with a long queue delays all messages so much.
    delay: Micros,
    delay_measured_at: Micros,
}

impl Health {
    /// Notes that the peer was sent a question of so many bytes.
    pub fn on_asked(&mut self, now: Micros, is_heartbeat: bool, bytes: usize) {
        if self.asked_at.is_none() {
            // A heartbeat follows a question that has been open for one interval.
            let open_for = if is_heartbeat { HEARTBEAT_EVERY } else { Micros(0) };
            self.asked_at = Some(self.heard_at.max(now - open_for));
            self.excuse_until(now + time_to_store(bytes));
        }
    }

    /// Notes any message of the peer.
    pub fn on_heard(&mut self, now: Micros, is_degraded: bool) {
        self.asked_at = None;
        if is_degraded {
            self.degraded_since.get_or_insert(now);
        } else {
            (self.heard_at, self.degraded_since) = (now, None);
        }
    }

    /// Notes an acknowledgement. A heartbeat is named by the time at which it was sent, and 0 names none.
    pub fn on_heartbeat_ack(&mut self, now: Micros, heartbeat: OpId, busy_ms: u32) {
        if busy_ms > 0 {
            self.busy_until = now + Micros::from_millis(u64::from(busy_ms));
            self.excuse_until(self.busy_until);
        }
        if heartbeat != 0 {
            self.delay = now.since(Micros(heartbeat) + HEARTBEAT_EVERY).min(HEARTBEAT_DELAY_KEPT_FOR);
            self.delay_measured_at = now;
        }
    }

    /// Notes that this shard was paused, so the peer's answers may be waiting to be read.
    pub fn on_own_pause(&mut self, now: Micros, excused_until: Micros) {
        self.excuse_until(excused_until);
        self.degraded_since = self.degraded_since.map(|_| now);
    }

    pub fn excuse_until(&mut self, until: Micros) {
        self.excused_until = self.excused_until.max(until);
    }

    pub fn is_owing(&self) -> bool {
        self.asked_at.is_some()
    }

    pub fn is_busy(&self, now: Micros) -> bool {
        now < self.busy_until
    }

    /// Whether only a heartbeat can tell that the peer is well.
    pub fn is_in_doubt(&self, now_for_peer: Micros) -> bool {
        self.asked_at.is_some_and(|at| now_for_peer.since(at) >= HEARTBEAT_EVERY)
            || self.degraded_since.is_some()
    }

    pub fn is_silent(&self, now: Micros, now_for_peer: Micros) -> bool {
        self.degraded_since.is_some_and(|since| now_for_peer.since(since) >= DEGRADED_GRACE)
            || self.overdue_by(now, now_for_peer).is_some()
    }

    pub fn overdue_by(&self, now: Micros, now_for_peer: Micros) -> Option<Micros> {
        let waited = now_for_peer.since(self.asked_at?.max(self.excused_until));
        let limit = self.silence_max(now);
        (waited >= limit).then(|| waited - limit)
    }

    /// Returns for how long the peer may owe an answer and say nothing.
    pub fn silence_max(&self, now: Micros) -> Micros {
        let is_fresh = now < self.delay_measured_at + HEARTBEAT_DELAY_KEPT_FOR;
        SILENT_AFTER + Micros(if is_fresh { 2 * self.delay.0 } else { 0 })
    }

    /// Returns when the peer was last heard. A busy peer counts as heard until its work is over, and one
    /// behind a long queue for as long as that queue may delay it.
    pub fn heard_at(&self, now: Micros) -> Micros {
        (self.heard_at + (self.silence_max(now) - SILENT_AFTER)).max(self.busy_until).min(now)
    }
}
