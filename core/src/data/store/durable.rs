//! Queues what must wait for the log: answers, votes and reports that may go out only when a write is on the disk.

use super::Store;
use crate::base::Micros;
use crate::data::pending::Token;
use crate::lsm::Ticket;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// How durable a write must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Written: survives the death of the process.
    Written,
    /// Synced: survives a power cut.
    Synced,
}

#[derive(Debug, Clone, Copy)]
struct Waiter {
    ticket: Ticket,
    token: Token,
    deadline: Option<Micros>,
}

/// Those who wait for the log, in order of their tickets.
#[derive(Debug, Clone, Default)]
pub struct Waiters {
    written: VecDeque<Waiter>,
    synced: VecDeque<Waiter>,
    /// No waiter has an earlier deadline.
    deadline: Option<Micros>,
}

impl Waiters {
    pub fn wants_sync(&self) -> bool {
        !self.synced.is_empty()
    }
    #[inline]
    fn take(&mut self, written: Ticket, synced: Ticket) -> Option<Token> {
        for (queue, through) in [(&mut self.written, written), (&mut self.synced, synced)] {
            if queue.front().is_some_and(|waiter| waiter.ticket <= through) {
                return queue.pop_front().map(|waiter| waiter.token);
            }
        }
        if self.written.is_empty() && self.synced.is_empty() {
            self.deadline = None;
        }
        None
    }
}

impl Store {
    #[inline]
    pub(super) fn durable(&self, until: Until) -> Ticket {
        if until == Until::Synced { self.db.synced() } else { self.db.written() }
    }
    /// Whether everything written so far is that durable.
    #[inline]
    pub fn is_durable(&self, until: Until) -> bool {
        self.last <= self.durable(until)
    }
    /// Queues `token` until [`Store::is_durable`] would be true for what is written now. It fails at `deadline`.
    #[inline]
    pub fn wait(&mut self, until: Until, token: Token, deadline: Option<Micros>) {
        let waiters = &mut self.waiters;
        let queue = if until == Until::Synced { &mut waiters.synced } else { &mut waiters.written };
        waiters.deadline = sooner(waiters.deadline, deadline);
        queue.push_back(Waiter { ticket: self.last, token, deadline });
    }
    /// Takes a waiter whose write has become durable (`true`), or has failed.
    #[inline]
    pub fn take_waiter(&mut self) -> Option<(Token, bool)> {
        if let Some(token) = self.waiters.take(self.db.written(), self.db.synced()) {
            return Some((token, true));
        }
        let (through, _) = self.db.failed()?;
        Some((self.waiters.take(through, through)?, false))
    }
    /// Whether a write of the log has failed.
    pub fn has_log_failed(&self) -> bool {
        self.db.failed().is_some()
    }
    /// When the next waiter may be out of time.
    #[inline]
    pub fn next_deadline(&self) -> Option<Micros> {
        self.waiters.deadline
    }
    /// Takes the waiters whose deadline has come.
    pub fn take_expired(&mut self, now: Micros) -> Vec<Token> {
        let (mut expired, Waiters { written, synced, deadline }) = (Vec::new(), &mut self.waiters);
        if deadline.take_if(|deadline| *deadline <= now).is_none() {
            return expired;
        }
        for queue in [written, synced] {
            queue.retain(|waiter| {
                if waiter.deadline.is_some_and(|deadline| deadline <= now) {
                    expired.push(waiter.token);
                    return false;
                }
                *deadline = sooner(*deadline, waiter.deadline);
                true
            });
        }
        expired
    }
    /// How many wait for the log.
    pub fn waiter_count(&self) -> usize {
        self.waiters.written.len() + self.waiters.synced.len()
    }
}

#[inline]
fn sooner(known: Option<Micros>, other: Option<Micros>) -> Option<Micros> {
    match (known, other) {
        (Some(known), Some(other)) => Some(known.min(other)),
        _ => known.or(other),
    }
}
