//! Lets a data thread wait until the other members have this node's state as it is now.
//!
//! A thread that has changed the state takes a ticket, which is the next value of a counter. Thread 0 reads the counter,
//! sends all changes, and asks the members that are up to confirm them. Their answers confirm all tickets up to that value.

use super::mailbox::Mailbox;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// See the module.
#[derive(Debug, Default)]
pub struct Confirmations {
    requested: AtomicU64,
    confirmed: AtomicU64,
}

impl Confirmations {
    /// Returns a new ticket, and wakes thread 0.
    pub fn request(&self, mailboxes: &[Mailbox]) -> u64 {
        let ticket = self.requested.fetch_add(1, SeqCst) + 1;
        mailboxes[0].notify();
        ticket
    }

    /// The latest ticket.
    #[inline]
    pub fn requested(&self) -> u64 {
        self.requested.load(SeqCst)
    }

    /// Confirms all tickets up to this one, and wakes the threads if that is news.
    pub fn confirm(&self, ticket: u64, mailboxes: &[Mailbox]) {
        if self.confirmed.fetch_max(ticket, SeqCst) < ticket {
            mailboxes.iter().for_each(Mailbox::notify);
        }
    }

    pub fn is_confirmed(&self, ticket: u64) -> bool {
        self.confirmed.load(SeqCst) >= ticket
    }
}
