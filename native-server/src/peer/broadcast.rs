//! The messages of pub/sub between nodes. Each goes to every member, at most once, as a note.
//!
//! Nothing is repeated. Instead both ends of a connection notice when a message may have been lost, and the receiver
//! disconnects its subscribers. The sender says so before its next message. The receiver judges a connection that ends.
//!
//! What a sender knows of its losses ends with its process. So a member that starts again reports a gap to everybody, and a node
//! assumes one when a member has left. Only a member that stops in order has its messages confirmed first, and then spares those who
//! have answered.

use crate::shared::pubsub::Publication;
use kvorum_core::base::Micros;
use std::time::{Duration, Instant};

/// A member that has just connected gets so long to refute a report that it is down, which may be about its former process.
const REFUTATION_TIME: Duration = Duration::from_secs(2);

/// What is sent to every member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Broadcast {
    /// A message for its subscribers.
    Message(Publication),
    /// Messages may have been lost, the last one so long ago.
    Gap(Duration),
}

/// What the sending end knows of its messages.
#[derive(Debug, Default)]
pub struct Sent {
    /// When the last one was queued for this connection, unless a request for a confirmation follows it.
    last_at: Option<Micros>,
    /// Set while such a request is open, with the time of the last one before it.
    confirming: Option<Option<Micros>>,
    /// That of the latest request.
    number: u64,
    /// When the last one was published that may be lost, until the receiver is told.
    lost_at: Option<Micros>,
}

impl Sent {
    pub fn on_queued(&mut self, now: Micros) {
        self.last_at = Some(now);
    }
    pub fn on_dropped(&mut self, published_at: Micros) {
        self.lost_at = self.lost_at.max(Some(published_at));
    }
    /// What was queued may not have arrived.
    pub fn on_broken(&mut self) {
        self.give_up_confirming();
        self.lost_at = self.lost_at.max(self.last_at.take());
    }

    /// Returns the number of a new request for a confirmation, which the caller queues.
    pub fn begin_confirming(&mut self) -> u64 {
        self.give_up_confirming();
        (self.confirming, self.number) = (Some(self.last_at.take()), self.number + 1);
        self.number
    }

    pub fn is_confirming(&self) -> bool {
        self.confirming.is_some()
    }

    pub fn on_confirmed(&mut self, number: u64) {
        self.confirming.take_if(|_| number == self.number);
    }

    /// The answer may never come.
    pub fn give_up_confirming(&mut self) {
        self.last_at = self.last_at.max(self.confirming.take().flatten());
    }

    /// Whether the receiver is known to have each message, or the report of its loss.
    pub fn is_confirmed(&self) -> bool {
        self.last_at.or(self.lost_at).or(self.confirming.flatten()).is_none()
    }

    #[inline]
    pub fn has_gap(&self) -> bool {
        self.lost_at.is_some()
    }
    /// The report of a loss, which the caller queues. It may get lost like a message.
    pub fn take_gap(&mut self, now: Micros) -> Option<Broadcast> {
        let lost_at = self.lost_at.take()?;
        self.last_at = self.last_at.max(Some(lost_at));
        Some(Broadcast::Gap(Duration::from_micros(now.since(lost_at).0)))
    }
}

/// What the receiving end has heard.
#[derive(Debug, Default)]
pub struct Heard {
    /// Since they were last taken.
    fresh: Vec<Broadcast>,
    /// Since the sender last asked for a confirmation.
    has_heard_message: bool,
    /// When the last one was dropped because its sender was not known as a member.
    dropped_at: Option<Instant>,
    is_silent: bool,
}

impl Heard {
    pub fn add(&mut self, broadcast: Broadcast, is_from_member: bool) {
        if is_from_member {
            self.on_member();
            self.has_heard_message |= matches!(broadcast, Broadcast::Message(_));
            self.fresh.push(broadcast);
        } else {
            self.dropped_at = Some(Instant::now());
        }
    }
    /// A former member acknowledges messages until it learns that it has left. They are not delivered, so each is a gap.
    pub fn add_from_former(&mut self, broadcast: &Broadcast) {
        self.fresh.push(Broadcast::Gap(match broadcast {
            Broadcast::Message(_) => Duration::ZERO,
            Broadcast::Gap(age) => *age,
        }));
    }

    /// The sender asks for a confirmation, so none of its messages is on its way.
    pub fn on_confirm(&mut self) {
        self.has_heard_message = false;
    }

    /// The sender is known as a member.
    pub fn on_member(&mut self) {
        self.fresh.extend(self.dropped_at.take().map(|at| Broadcast::Gap(at.elapsed())));
    }
    /// A member that is down and has not closed its connection may still publish, and may never say what it could not send.
    pub fn on_liveness(&mut self, is_down: bool, connection_age: Duration) {
        let is_silent = is_down && connection_age >= REFUTATION_TIME;
        if is_silent && !self.is_silent {
            self.fresh.push(Broadcast::Gap(Duration::ZERO));
        }
        self.is_silent = is_silent;
    }
    /// The connection has ended. `is_clean`: without an error, and behind a whole frame. A sender that was idle then has lost nothing,
    /// for its system sends what it has taken even after its death.
    pub fn on_end(&mut self, is_clean: bool) {
        if self.has_heard_message && !(is_clean && self.fresh.is_empty()) {
            self.fresh.push(Broadcast::Gap(Duration::ZERO));
        }
    }
    #[inline]
    pub fn take(&mut self) -> Vec<Broadcast> {
        std::mem::take(&mut self.fresh)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_reported_until_a_connection_has_lasted() {
        let mut sent = Sent::default();
        sent.on_broken();
        assert_eq!(sent.take_gap(Micros(1)), None);
        sent.on_queued(Micros(2));
        for now in [5, 9] {
            sent.on_broken();
            assert_eq!(sent.take_gap(Micros(now)), Some(Broadcast::Gap(Duration::from_micros(now - 2))));
        }
        assert_eq!(sent.take_gap(Micros(10)), None);
    }

    #[test]
    fn only_the_latest_request_confirms_and_only_what_was_before_it() {
        let mut sent = Sent::default();
        sent.on_queued(Micros(1));
        let first = sent.begin_confirming();
        sent.on_queued(Micros(2));
        sent.on_confirmed(first);
        assert!(!sent.is_confirmed());
        let second = sent.begin_confirming();
        sent.on_broken();
        assert_eq!(sent.take_gap(Micros(5)), Some(Broadcast::Gap(Duration::from_micros(3))));
        let third = sent.begin_confirming();
        sent.on_confirmed(second);
        assert!(!sent.is_confirmed());
        sent.on_confirmed(third);
        sent.on_broken();
        assert!(sent.is_confirmed());
    }

    #[test]
    fn a_member_that_is_down_is_one_gap_once_it_has_had_time_to_refute_that() {
        let mut heard = Heard::default();
        let gap_counts =
            [(true, 0), (true, 1), (true, 2), (true, 3), (false, 4), (true, 5)].map(|(is_down, age)| {
                heard.on_liveness(is_down, Duration::from_secs(age));
                heard.take().len()
            });
        assert_eq!(gap_counts, [0, 0, 1, 0, 0, 1]);
    }

    #[test]
    fn only_the_clean_end_of_an_idle_sender_is_no_gap() {
        let message = Publication { is_sharded: false, channel: "a".into(), payload: "b".into() };
        for (is_idle, is_clean) in [(true, true), (true, false), (false, true)] {
            let mut heard = Heard::default();
            heard.add(Broadcast::Message(message.clone()), true);
            if is_idle {
                heard.take();
            }
            heard.on_end(is_clean);
            assert_eq!(heard.take().contains(&Broadcast::Gap(Duration::ZERO)), !(is_idle && is_clean));
        }
    }
}
