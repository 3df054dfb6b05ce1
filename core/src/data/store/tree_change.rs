//! A change of the Merkle trees, and the few bytes as which it goes into the log with its write (`checkpoint.rs`).
//!
//! ```text
//!  cell:       flags u8 ‖ partition u16 ‖ keyspace u8 ‖ leaf u16 ‖ difference of the sums u64 ‖ [old end] ‖ [new end] ‖ [due]
//!  tree saved: 0x40     ‖ partition u16 ‖ keyspace u8
//!  dropped:    0x80     ‖ partition u16 ‖ 0
//!  flags:      2 bits each for the old and the new cell: none, dead, lasting, expiring; the sum falls; something will be due
//! ```
//!
//! Ends and `due` are varints of Unix milliseconds. On disk: add, never change.

use super::tree::{LEAF_SHIFT, Weight};
use crate::base::{DecodeError, KeyspaceId, PartitionId, Reader, Writer};
use crate::version::Hlc;
use alloc::vec::Vec;

const SUM_FALLS: u8 = 0x10;
const HAS_DUE: u8 = 0x20;
const SAVED: u8 = 0x40;
const DROPPED: u8 = 0x80;
const EXPIRING: u8 = 3;

/// Names a tree.
pub type TreeId = (PartitionId, KeyspaceId);

/// One key changed. Read back, its weights have other sums with the same difference, and its hash only names the leaf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellChange {
    pub tree: TreeId,
    pub hash: u32,
    pub old: Option<Weight>,
    pub new: Option<Weight>,
    /// When something of the new cell can be collected.
    pub due: Option<Hlc>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TreeChange {
    Cell(CellChange),
    /// The record of this tree holds all its changes so far.
    Saved(TreeId),
    /// All trees of the partition are gone.
    Dropped(PartitionId),
}

fn class_of(weight: Option<Weight>) -> u8 {
    match weight.map(|weight| weight.until_ms) {
        None => 0,
        Some(0) => 1,
        Some(u64::MAX) => 2,
        Some(_) => EXPIRING,
    }
}

fn head(flags: u8, (partition, keyspace): TreeId) -> [u8; 4] {
    let [low, high] = partition.0.to_le_bytes();
    [flags, low, high, keyspace.0]
}

impl TreeChange {
    #[inline]
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let CellChange { tree, hash, old, new, due } = match *self {
            TreeChange::Cell(change) => change,
            TreeChange::Saved(tree) => return bytes.extend(head(SAVED, tree)),
            TreeChange::Dropped(partition) => return bytes.extend(head(DROPPED, (partition, KeyspaceId(0)))),
        };
        let [old_sum, new_sum] = [old, new].map(|weight| weight.map_or(0, |weight| weight.sum));
        let flags = class_of(old)
            | (class_of(new) << 2)
            | if new_sum < old_sum { SUM_FALLS } else { 0 }
            | if due.is_some() { HAS_DUE } else { 0 };
        let mut fixed = [0; 14];
        fixed[..4].copy_from_slice(&head(flags, tree));
        fixed[4..6].copy_from_slice(&((hash >> LEAF_SHIFT) as u16).to_le_bytes());
        fixed[6..].copy_from_slice(&old_sum.abs_diff(new_sum).to_le_bytes());
        let mut writer = Writer(bytes);
        writer.raw(&fixed);
        for weight in [old, new] {
            if let Some(Weight { until_ms, .. }) = weight.filter(|_| class_of(weight) == EXPIRING) {
                writer.varint(until_ms);
            }
        }
        if let Some(due) = due {
            writer.varint(due.millis());
        }
    }
    pub fn decode(reader: &mut Reader<'_>) -> Result<TreeChange, DecodeError> {
        let (flags, tree) = (reader.u8()?, (PartitionId(reader.u16()?), KeyspaceId(reader.u8()?)));
        match flags {
            ..SAVED => {}
            SAVED => return Ok(TreeChange::Saved(tree)),
            DROPPED => return Ok(TreeChange::Dropped(tree.0)),
            _ => return Err(reader.error("a known change of a tree")),
        }
        let (hash, difference) = (u32::from(reader.u16()?) << LEAF_SHIFT, reader.u64()?);
        let (old_sum, new_sum) = if flags & SUM_FALLS == 0 { (0, difference) } else { (difference, 0) };
        let mut weight = |class: u8, sum: u64| {
            Ok(match class & 3 {
                0 => None,
                1 => Some(Weight { sum, until_ms: 0 }),
                2 => Some(Weight { sum, until_ms: u64::MAX }),
                _ => Some(Weight { sum, until_ms: reader.varint()? }),
            })
        };
        let (old, new) = (weight(flags, old_sum)?, weight(flags >> 2, new_sum)?);
        let due = if flags & HAS_DUE == 0 { None } else { Some(Hlc::from_millis(reader.varint()?)) };
        Ok(TreeChange::Cell(CellChange { tree, hash, old, new, due }))
    }
}
