//! The cells that merges have made too large to be sent.
//!
//! Derived, and incomplete after a start: a cell is noted when it is written, or when a walk comes by.

use super::key::place_of;
use crate::base::{PartitionId, VecMap};
use crate::data::io::LargeCell;
use crate::message::CELL_BYTES_MAX;
use bytes::Bytes;

/// Most cells that are noted. The largest ones stay.
const COUNT_MAX: usize = 64;

/// Their sizes, by engine key.
#[derive(Debug, Clone, Default)]
pub struct LargeCells(VecMap<Bytes, usize>);

impl LargeCells {
    /// Notes the present size of a cell; 0 if it is removed.
    #[inline]
    pub fn note(&mut self, cell_key: &Bytes, bytes: usize) {
        if bytes > CELL_BYTES_MAX {
            self.add(cell_key, bytes);
        } else if !self.0.is_empty() {
            self.0.remove(cell_key);
        }
    }

    #[cold]
    fn add(&mut self, cell_key: &Bytes, bytes: usize) {
        self.0.insert(Bytes::copy_from_slice(cell_key), bytes);
        let smallest = self.0.iter().min_by_key(|(_, bytes)| **bytes).map(|(key, _)| key.clone());
        if let Some(key) = smallest.filter(|_| self.0.len() > COUNT_MAX) {
            self.0.remove(&key);
        }
    }

    pub fn drop_partition(&mut self, partition: PartitionId) {
        self.0.retain(|cell_key, _| place_of(cell_key).is_some_and(|place| place.partition != partition));
    }

    /// Returns the largest of them.
    pub fn unsendable(&self) -> Option<LargeCell> {
        let (cell_key, bytes) = self.0.iter().max_by_key(|(_, bytes)| **bytes)?;
        let place = place_of(cell_key)?;
        Some(LargeCell { keyspace: place.keyspace, key: place.key, bytes: *bytes as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::KeyspaceId;
    use crate::data::store::key::cell_key;

    #[test]
    fn a_cell_counts_as_unsendable_until_it_shrinks_or_its_partition_goes() {
        let (mut cells, key) = (LargeCells::default(), cell_key(PartitionId(3), KeyspaceId(2), 7, b"doc"));
        cells.note(&key, 18 << 20);
        assert_eq!(cells.unsendable(), None);
        cells.note(&key, 128 << 20);
        assert_eq!(cells.unsendable().map(|it| (it.keyspace.0, it.key)), Some((2, "doc".into())));
        cells.note(&key, 9);
        assert_eq!(cells.unsendable(), None);
        cells.note(&key, 128 << 20);
        cells.drop_partition(PartitionId(4));
        assert!(cells.unsendable().is_some());
        cells.drop_partition(PartitionId(3));
        assert_eq!(cells.unsendable(), None);
    }
}
