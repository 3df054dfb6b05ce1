//! Hashes of all that a run has sent and stored. A change that keeps them has not changed what nodes do.
//!
//! The trace hash cannot show that: it has only the kind and the size of a message, and nothing of the disks.

use crate::base::{Micros, Order, hash128};
use crate::message::PeerMessage;
use crate::sim::script::NodeIndex;
use crate::storage::{MemoryDisk, Storage};
use alloc::{format, vec};

/// The hashes of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Digest {
    /// Covers the bytes of each message, with its time, its sender and its receiver, in order.
    pub messages: u128,
    /// Covers the name and the bytes of each file at the end.
    pub disks: u128,
}

impl Digest {
    pub(crate) fn add_message(&mut self, at: Micros, [from, to]: [NodeIndex; 2], message: &PeerMessage) {
        let mut bytes = [&self.messages.to_le_bytes()[..], &at.0.to_le_bytes(), &[from.0, to.0]].concat();
        message.encode(&mut bytes);
        self.messages = hash128(&bytes);
    }

    pub(crate) fn add_disk(&mut self, disk: &MemoryDisk) {
        let mut files = disk.list().unwrap_or_default();
        files.order();
        for file in files {
            let mut bytes = vec![0; disk.len(file).unwrap_or(0) as usize];
            let is_read = disk.read_at(file, 0, &mut bytes).is_ok();
            bytes.extend(format!("{file} {is_read} {}", self.disks).bytes());
            self.disks = hash128(&bytes);
        }
    }
}
