//! What lies under the engine key of a cell: a cell, or in a strong keyspace what this node holds of a key's register.
//! Whoever counts, lists, compares or removes keys need not know which.

use super::record::Record;
use super::tree::{Weight, sum_seed};
use crate::base::{DecodeError, KeyspaceId};
use crate::value::{Held, KEY_MARK, Kind, RECORD_MARK, Shape, Version};
use crate::version::{Body, Cell, Clock, Collected, Dot, ExpiryMark, Hlc, Sibling, Stamp};
use bytes::Bytes;

/// A cell with its encoding.
#[derive(Debug, Clone)]
pub struct StoredCell {
    pub bytes: Bytes,
    pub cell: Cell,
}

impl StoredCell {
    #[inline]
    pub fn of(cell: Cell) -> StoredCell {
        StoredCell { bytes: cell.to_bytes(), cell }
    }
    /// Reads a value of the cells column. Bytes that are no cell are damage, never an absent cell.
    #[inline]
    pub fn decode(bytes: Bytes) -> Result<StoredCell, DecodeError> {
        Cell::decode(&bytes).map(|cell| StoredCell { bytes, cell })
    }
}

#[derive(Debug, Clone)]
pub enum Stored {
    Cell(Cell),
    Record(Record),
}

impl Stored {
    /// Reads a value of the cells column. Bytes that are neither are damage.
    #[inline]
    pub fn decode(bytes: &Bytes) -> Result<Stored, DecodeError> {
        match bytes.first() {
            Some(&RECORD_MARK) => Record::decode(bytes).map(Stored::Record),
            _ => Cell::decode(bytes).map(Stored::Cell),
        }
    }
    /// What it adds to its tree.
    #[inline]
    pub fn weight(&self, keyspace: KeyspaceId, key: &[u8]) -> Weight {
        let seed = sum_seed(keyspace, key);
        match self {
            Stored::Cell(cell) => Weight { sum: cell.digest(seed), until_ms: cell.lives_until_ms() },
            Stored::Record(record) => {
                let until_ms = record.held().map_or(u64::MAX, |held| {
                    held.map_or(0, |held| held.ends_ms.map_or(u64::MAX, |ends| ends.max(1)))
                });
                Weight { sum: record.sum(seed), until_ms }
            }
        }
    }
    /// The bytes of its values.
    pub fn value_bytes(&self) -> usize {
        match self {
            Stored::Cell(cell) => cell.siblings().iter().filter_map(Sibling::value).map(Bytes::len).sum(),
            Stored::Record(record) => record.content_bytes(),
        }
    }
    /// The time that its key has to be repaired through for something of it to go; `None` while all of it is needed.
    pub fn collectable_at(&self) -> Option<Hlc> {
        match self {
            Stored::Cell(cell) => cell.collectable_at(),
            // Only its import ends a register: that may meet an owner that still has the value before a deletion.
            Stored::Record(_) => None,
        }
    }
    /// What is left of it once its key is repaired through that time.
    pub fn collected(&self, through: Hlc) -> Collected {
        match self {
            Stored::Cell(cell) => cell.collected(through),
            Stored::Record(_) => Collected::Whole,
        }
    }
    /// Lets `clock` go past every stamp in it.
    #[inline]
    pub fn observe(&self, clock: &mut Clock) {
        match self {
            Stored::Cell(cell) => cell.observe(clock),
            Stored::Record(record) => clock.observe(Hlc(record.0.promised().round)),
        }
    }
    /// Its place in the order of writes.
    pub fn stamp(&self) -> Stamp {
        match self {
            Stored::Cell(cell) => cell.stamp_max(),
            Stored::Record(record) => record.stamp(),
        }
    }
    /// What owners that agree have in common of `bytes`, which it was read from; `None` for nothing.
    pub fn agreed(&self, bytes: Bytes) -> Option<Bytes> {
        match self {
            Stored::Cell(_) => Some(bytes),
            Stored::Record(record) => record.agreed().map(|record| record.to_bytes()),
        }
    }
    /// As readers see it; `None` if nothing was ever written.
    pub fn into_cell(self) -> Option<Cell> {
        match self {
            Stored::Cell(cell) => Some(cell),
            Stored::Record(record) => {
                record.accepted()?;
                Some(record.held().ok()?.as_ref().map_or_else(
                    || {
                        let dot = Dot { actor: Default::default(), counter: 1 };
                        Cell::first(Sibling {
                            dot,
                            stamp: record.stamp(),
                            body: Body::Tombstone,
                            expiry: None,
                        })
                    },
                    cell_of,
                ))
            }
        }
    }
}

/// Reads what a node keeps of a key of any keyspace, as readers see it; `None` if nothing was ever written.
pub fn read_cell(bytes: &Bytes) -> Result<Option<Cell>, DecodeError> {
    match bytes.first() {
        Some(&KEY_MARK) => Held::of_record(bytes).map(|held| Some(cell_of(&held))),
        _ => Stored::decode(bytes).map(Stored::into_cell),
    }
}

/// The type and the shape, if what a node keeps of a key is a collection.
pub fn read_collection(bytes: &Bytes) -> Option<(Kind, Shape)> {
    let held = Held::of_record(bytes).ok()?;
    Some((held.kind, held.shape()?))
}

/// The version of a value of a strong keyspace that was read as a cell.
pub fn version_of(cell: &Cell) -> Version {
    Version::of(cell.top())
}

/// A value of a strong keyspace as a cell: its dot and its stamp are its version.
pub fn cell_of(held: &Held) -> Cell {
    let version = held.version;
    let stamp = Stamp { hlc: version.stamp, member: version.actor.member() };
    Cell::first(Sibling {
        dot: Dot { actor: version.actor, counter: u64::from(version.index) + 1 },
        stamp,
        body: Body::Value(held.bytes.clone()),
        expiry: held.ends_ms.map(|at| ExpiryMark { stamp, at_ms: Some(at) }),
    })
}
