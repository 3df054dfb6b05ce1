//! Annotations: a few bytes that the engine's owner adds to a batch, and reads back in order after a start.
//!
//! They are as durable as their batch, and cost far less than a record each. A memtable gathers them, and stores them as one
//! ordinary record when they are many, when it is frozen, and at the end of a replay. The key of that record ends with the ticket
//! of the last batch in it. The owner deletes such records when it needs them no more.

use alloc::vec::Vec;

/// The first byte of their keys. On disk: never change.
const COLUMN: u8 = 0xfe;
/// So many bytes are stored as one record. Few in tests, so that it happens.
const RECORD_BYTES: usize = if cfg!(test) { 64 } else { 16 << 10 };

/// The key of the record whose last annotation came with the batch of that ticket.
pub(crate) fn annotations_key(ticket: u64) -> [u8; 9] {
    let mut key = [COLUMN; 9];
    key[1..].copy_from_slice(&ticket.to_be_bytes());
    key
}

/// The ticket in such a key.
pub(crate) fn annotations_ticket(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.strip_prefix(&[COLUMN])?.try_into().ok()?))
}

/// They pass from each memtable to the next.
#[derive(Debug, Clone, Default)]
pub(super) struct Annotations {
    /// Not in a record yet.
    pending: Vec<u8>,
    /// Of the records that were stored since the owner last asked.
    tickets: Vec<u64>,
}

impl Annotations {
    #[inline]
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.pending.extend_from_slice(bytes);
    }
    #[inline]
    pub(super) fn are_many(&self) -> bool {
        self.pending.len() >= RECORD_BYTES
    }
    /// The key and the value of a record with all that are pending, as one; `None` if none are.
    pub(super) fn take_record(&mut self, ticket: u64) -> Option<Vec<u8>> {
        if self.pending.is_empty() {
            return None;
        }
        let record = [&annotations_key(ticket)[..], &self.pending].concat();
        self.pending.clear();
        self.tickets.push(ticket);
        Some(record)
    }
    /// A range that removes all their records removes the pending ones too.
    pub(super) fn on_range_removed(&mut self, from: &[u8], to: &[u8]) {
        if from <= &annotations_key(0)[..] && to > &annotations_key(u64::MAX)[..] {
            *self = Annotations::default();
        }
    }
    pub(super) fn take_tickets(&mut self) -> Vec<u64> {
        core::mem::take(&mut self.tickets)
    }
}
