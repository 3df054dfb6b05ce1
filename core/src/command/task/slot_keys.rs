//! `CLUSTER COUNTKEYSINSLOT` and `GETKEYSINSLOT`. Keys lie in the order of their hashes, so both walk over the
//! slot's whole partition.

use super::walk::Walk;
use crate::base::{KeyspaceId, Slot};
use crate::command::reply::Replies;
use crate::data::{Op, Page};
use crate::ring::{partition_of, slot_of, target_of};
use alloc::vec::Vec;
use bytes::Bytes;

/// See the module.
#[derive(Debug)]
pub struct SlotKeys {
    walk: Walk,
    slot: Slot,
    /// The most keys to list; `None` if they are only counted.
    wanted: Option<usize>,
    count: usize,
    found: Vec<Bytes>,
}

impl SlotKeys {
    /// `walk` goes over the partition of the slot.
    pub fn new(walk: Walk, slot: Slot, wanted: Option<usize>) -> SlotKeys {
        SlotKeys { walk, slot, wanted, count: 0, found: Vec::new() }
    }

    pub(super) fn begin_again(&mut self, keyspace: KeyspaceId, partition_count: u16) {
        let partition = target_of(keyspace, partition_of(self.slot, partition_count));
        *self = SlotKeys::new(Walk::new([partition.0]), self.slot, self.wanted);
    }

    pub(super) fn pull(&mut self) -> Option<(u32, Op)> {
        if self.wanted == Some(self.found.len()) { None } else { self.walk.pull() }
    }

    /// Returns the keys of a page that the answer would list.
    pub(super) fn listed_in<'p>(&self, page: &'p Page) -> impl Iterator<Item = &'p Bytes> + use<'p> {
        keys_of(self.slot, page).take(self.wanted.unwrap_or(0) - self.found.len())
    }

    pub(super) fn on_page(&mut self, partition: u32, page: &Page) {
        self.walk.on_page(partition, page);
        self.count += keys_of(self.slot, page).count();
        // A key of a page would keep the memory of all others.
        self.found.extend(self.listed_in(page).map(|key| Bytes::copy_from_slice(key)));
    }

    pub(super) fn encode(&self, out: &mut Replies<'_>) {
        if self.wanted.is_none() {
            return out.integer(self.count as i64);
        }
        out.array(self.found.len());
        self.found.iter().for_each(|key| out.bulk(key));
    }
}

fn keys_of(slot: Slot, page: &Page) -> impl Iterator<Item = &Bytes> {
    page.entries.iter().map(|entry| &entry.key).filter(move |key| slot_of(key) == slot)
}
