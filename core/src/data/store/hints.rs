//! The hints that this node keeps for others: writes them, counts them, and remembers the stamps of delivered ones.

use super::Store;
use super::key::{cell_of_hint, place_of_hint};
use super::space::purpose_of_cell;
use crate::base::{BTreeMap, MemberId, PartitionId, VecSet, checksum};
use crate::lsm::{self, Purpose, Ticket};
use crate::version::{Cell, Stamp};
use alloc::collections::VecDeque;
use bytes::Bytes;

/// Most delivered hints whose stamp is remembered.
const DELIVERED_MAX: usize = 16_384;

impl Store {
    /// Writes a hint in place of the one held, or drops it. An empty hint holds no copy, and only says that its
    /// target has missed a write.
    pub fn put_hint(
        &mut self,
        hint_key: &Bytes,
        held: Option<&Bytes>,
        new: Option<&Bytes>,
    ) -> Result<Ticket, lsm::Error> {
        match new {
            Some(bytes) => self.batch.put(hint_key, bytes, false),
            None => self.batch.delete(hint_key),
        }
        self.reads.on_written(hint_key);
        let ticket = self.write(|| match new.map(Cell::decode) {
            None => Purpose::Removal,
            Some(Ok(cell)) => purpose_of_cell(None, &cell),
            Some(Err(_)) => Purpose::Adding, // An empty hint. Anti-entropy does without it.
        })?;
        self.hidden_bytes += held.filter(|_| new.is_none()).map_or(0, Bytes::len) as u64;
        if let Some((target, place)) = place_of_hint(hint_key) {
            let size = |bytes: &Bytes| (hint_key.len() + bytes.len()) as u64;
            self.hints.change(target, place.partition, held.map(size), new.map(size));
        }
        Ok(ticket)
    }
    /// Drops a hint that was delivered.
    pub fn drop_hint(&mut self, hint_key: &Bytes, held: &Bytes) -> Result<(), lsm::Error> {
        self.put_hint(hint_key, Some(held), None)?;
        if let (Some((_, cell_key)), Ok(cell)) = (cell_of_hint(hint_key), Cell::decode(held)) {
            self.delivered.note(&cell_key, cell.stamp_max());
        }
        Ok(())
    }
    /// The greatest stamp of a hint of that cell that was delivered lately.
    pub fn delivered_stamp(&self, cell_key: &[u8]) -> Option<Stamp> {
        self.delivered.stamps.get(&checksum(cell_key)).copied()
    }
}

/// The greatest stamps of delivered hints. Two sloppy quorums may meet only in this node, as a fallback: the later one has
/// to hear of the earlier write, although its hint is gone.
#[derive(Debug, Clone, Default)]
pub struct DeliveredStamps {
    /// By a hash of the cell's key. One too great, of another key, only makes a write take a newer stamp.
    stamps: BTreeMap<u64, Stamp>,
    order: VecDeque<u64>,
}

impl DeliveredStamps {
    fn note(&mut self, cell_key: &[u8], stamp: Stamp) {
        let name = checksum(cell_key);
        if let Some(known) = self.stamps.get_mut(&name) {
            *known = stamp.max(*known);
            return;
        }
        self.stamps.insert(name, stamp);
        self.order.push_back(name);
        if self.order.len() > DELIVERED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.stamps.remove(&oldest);
        }
    }
}

/// How many hints are held, for whom and of which partition. Derived from the hints column at each start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HintLedger {
    counts: BTreeMap<(MemberId, PartitionId), u64>,
    count: u64,
    bytes: u64,
}

impl HintLedger {
    /// One hint changed its size, came or went.
    pub fn change(&mut self, target: MemberId, partition: PartitionId, old: Option<u64>, new: Option<u64>) {
        self.bytes = self.bytes + new.unwrap_or(0) - old.unwrap_or(0);
        match (old, new) {
            (None, Some(_)) => {
                self.count += 1;
                *self.counts.entry((target, partition)).or_default() += 1;
            }
            (Some(_), None) => {
                self.count -= 1;
                if let Some(count) = self.counts.get_mut(&(target, partition)) {
                    *count -= 1;
                    if *count == 0 {
                        self.counts.remove(&(target, partition));
                    }
                }
            }
            _ => {}
        }
    }
    /// All of them.
    pub fn count(&self) -> u64 {
        self.count
    }
    /// Their size on disk, keys counted in.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
    /// Whether a hint of that size, key counted in, may take the place of one of the size `old`.
    pub fn has_room(&self, old: u64, new: u64, bytes_max: u64) -> bool {
        new <= old || self.bytes - old + new <= bytes_max
    }
    /// For whom there are any, in order.
    pub fn targets(&self) -> impl Iterator<Item = MemberId> + '_ {
        let mut last = None;
        self.counts.keys().filter_map(move |(target, _)| {
            let is_new = last != Some(*target);
            last = Some(*target);
            is_new.then_some(*target)
        })
    }
    /// How many there are, by target and partition.
    pub fn counts(&self) -> impl Iterator<Item = (MemberId, PartitionId, u64)> + '_ {
        self.counts.iter().map(|((target, partition), count)| (*target, *partition, *count))
    }
    /// Of which partitions there are any, for whomever.
    pub fn partitions(&self) -> VecSet<PartitionId> {
        self.counts.keys().map(|(_, partition)| *partition).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_are_counted_by_target_and_partition() {
        let mut ledger = HintLedger::default();
        let (a, b) = (MemberId(1), MemberId(2));
        ledger.change(a, PartitionId(1), None, Some(10));
        ledger.change(a, PartitionId(2), None, Some(10));
        ledger.change(b, PartitionId(2), None, Some(10));
        ledger.change(a, PartitionId(1), Some(10), Some(30));
        assert_eq!((ledger.count(), ledger.bytes()), (3, 50));
        assert!(ledger.has_room(0, 10, 60) && !ledger.has_room(0, 11, 60));
        assert!(ledger.has_room(30, 40, 60) && ledger.has_room(30, 30, 20));
        assert!(ledger.targets().eq([a, b]));
        ledger.change(a, PartitionId(1), Some(30), None);
        assert!(ledger.partitions().into_iter().eq([PartitionId(2)]));
    }
}
