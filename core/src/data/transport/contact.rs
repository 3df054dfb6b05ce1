//! What this shard has lately asked of one shard of a peer, and heard from it.

use crate::base::Micros;
use crate::data::timing::{DEGRADED_GRACE, HEARTBEAT_DELAY_KEPT_FOR, HEARTBEAT_EVERY, SILENT_AFTER};

/// A peer has one microsecond more for each so many bytes that it is sent, or that it has to store at once.
const BYTES_PER_MICRO: u64 = 32;

/// Returns the time that a node is granted to take in and store so many bytes.
pub fn time_to_store(bytes: usize) -> Micros {
    Micros(bytes as u64 / BYTES_PER_MICRO)
}

/// Measures the waits for one peer.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch {
    pub now: Micros,
    /// The end of this shard's last pause.
    pub resumed_at: Micros,
    /// What the distance to the peer adds to a wait.
    pub trip: Micros,
}

impl Stopwatch {
    /// Whether a question from that time is due a heartbeat. A pause does not put heartbeats off.
    pub fn is_late(self, asked_at: Micros) -> bool {
        asked_at + self.trip + HEARTBEAT_EVERY <= self.now
    }

    fn silence_since(self, began: Micros) -> Micros {
        self.now.since(began.max(self.resumed_at))
    }
}

#[derive(Debug, Clone, Default)]
pub struct Contact {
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

impl Contact {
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

    /// Notes an acknowledgement. Without `sent_at` it answers no heartbeat.
    pub fn on_heartbeat_ack(&mut self, now: Micros, sent_at: Option<Micros>, busy_ms: u32) {
        if busy_ms > 0 {
            self.busy_until = now + Micros::from_millis(u64::from(busy_ms));
            self.excuse_until(self.busy_until);
        }
        if let Some(sent_at) = sent_at {
            self.delay = now.since(sent_at + HEARTBEAT_EVERY).min(HEARTBEAT_DELAY_KEPT_FOR);
            self.delay_measured_at = now;
        }
    }

    pub fn excuse_until(&mut self, until: Micros) {
        self.excused_until = self.excused_until.max(until);
    }

    pub fn is_owing(&self) -> bool {
        self.asked_at.is_some()
    }

    /// Whether only a heartbeat can tell that the peer is well.
    pub fn is_in_doubt(&self, watch: Stopwatch) -> bool {
        self.asked_at.is_some_and(|at| watch.is_late(at)) || self.degraded_since.is_some()
    }

    pub fn is_silent(&self, watch: Stopwatch) -> bool {
        self.degraded_since.is_some_and(|since| watch.silence_since(since) >= DEGRADED_GRACE + watch.trip)
            || self.overdue_by(watch).is_some()
    }

    pub fn overdue_by(&self, watch: Stopwatch) -> Option<Micros> {
        let (waited, limit) =
            (watch.silence_since(self.asked_at?.max(self.excused_until)), self.patience(watch));
        (waited >= limit).then(|| waited - limit)
    }

    /// Returns for how long the peer may owe an answer and say nothing.
    pub fn patience(&self, watch: Stopwatch) -> Micros {
        SILENT_AFTER + watch.trip + self.queue_time(watch.now)
    }

    /// Returns when the peer was last heard. A busy peer counts as heard until its work is over, and one
    /// behind a long queue for as long as that queue may delay it.
    pub fn heard_at(&self, now: Micros) -> Micros {
        (self.heard_at + self.queue_time(now)).max(self.busy_until).min(now)
    }

    fn queue_time(&self, now: Micros) -> Micros {
        Micros(if now < self.delay_measured_at + HEARTBEAT_DELAY_KEPT_FOR { 2 * self.delay.0 } else { 0 })
    }
}
