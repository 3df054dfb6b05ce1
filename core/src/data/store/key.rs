//! Engine keys: how cells, journals, hints and system records are laid out in the one `Db` of a shard.
//!
//! ```text
//!  cells:  0x01 ‖ partition u16 ‖ keyspace u8 ‖ hash u32 ‖ user key        all big-endian, so that a partition is a range
//!  strong: 0x02 ‖ partition u16 ‖ keyspace u8 ‖ copy u8 ‖ record key       see `value/layout.rs`
//!  hints:  0x03 ‖ target u16 ‖ (a cell's key from `partition` on)
//!  state:  0x04 ‖ 0 ‖ partition u16 ‖ keyspace u8                          of a journal: see `journal.rs`
//!  steps:  0x04 ‖ 1 ‖ partition u16 ‖ keyspace u8 ‖ index u64
//!  history: 0x04 ‖ 2 ‖ partition u16 ‖ keyspace u8
//!  request: 0x04 ‖ 3 ‖ partition u16 ‖ keyspace u8 ‖ actor u64             see `requests.rs`
//!  system: 0x05 ‖ what u8
//!  trees:  0x07 ‖ partition u16 ‖ keyspace u8                              with 0xfe, the engine's annotations: a checkpoint
//! ```
//!
//! On disk: add columns, never change one.

use crate::base::{KeyspaceId, MemberId, PartitionId};
use crate::lsm::OrderedRanges;
use crate::message::Position;
use crate::ring::partition_of_key;
use crate::value::{BEHIND_KEYS, hash_of};
use crate::version::Actor;
use alloc::vec::Vec;
use bytes::Bytes;

const CELLS: u8 = 1;
const RECORDS: u8 = 2;
const HINTS: u8 = 3;
const JOURNALS: u8 = 4;
const SYSTEM: u8 = 5;
const TREES: u8 = 7;

/// Bytes before the user key in a cell's engine key.
const CELL_PREFIX_BYTES: usize = 8;
/// Bytes before the user key in a hint's engine key.
const HINT_PREFIX_BYTES: usize = CELL_PREFIX_BYTES + 2;

/// Bytes before the record key in the engine key of a journal's record.
pub const RECORD_PREFIX_BYTES: usize = 5;

/// The records of a journal behind its keys. Commands and sweeps scan them all the time.
pub const ELEMENTS_AND_INDEXES: OrderedRanges = OrderedRanges(|from, to| {
    matches!(from, [RECORDS, _, _, _, _, kind, ..] if *kind >= BEHIND_KEYS[0])
        && to.first_chunk::<RECORD_PREFIX_BYTES>() == from.first_chunk()
});

/// Names a journal: a strong keyspace has one for each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalId {
    /// Which partition.
    pub partition: PartitionId,
    /// Of which keyspace.
    pub keyspace: KeyspaceId,
}

/// Appends the engine key of a record.
#[inline]
pub fn push_record_key(bytes: &mut Vec<u8>, id: JournalId, copy: u8, record_key: &[u8]) {
    let [high, low] = id.partition.0.to_be_bytes();
    bytes.extend_from_slice(&[RECORDS, high, low, id.keyspace.0, copy]);
    bytes.extend_from_slice(record_key);
}

/// All records of one copy. No record key begins with 0xff.
pub fn records_range(id: JournalId, copy: u8) -> KeyRange {
    let mut end = Vec::new();
    push_record_key(&mut end, id, copy, &[u8::MAX]);
    let end = Bytes::from(end);
    (end.slice(..RECORD_PREFIX_BYTES), end)
}

pub fn state_key(id: JournalId) -> [u8; 5] {
    let [high, low] = id.partition.0.to_be_bytes();
    [JOURNALS, 0, high, low, id.keyspace.0]
}

pub fn history_key(id: JournalId) -> [u8; 5] {
    let [high, low] = id.partition.0.to_be_bytes();
    [JOURNALS, 2, high, low, id.keyspace.0]
}

pub fn step_key(id: JournalId, index: u64) -> [u8; 13] {
    let ([high, low], mut key) = (id.partition.0.to_be_bytes(), [0; 13]);
    key[..5].copy_from_slice(&[JOURNALS, 1, high, low, id.keyspace.0]);
    key[5..].copy_from_slice(&index.to_be_bytes());
    key
}

pub fn request_key(id: JournalId, actor: Actor) -> [u8; 13] {
    let mut key = step_key(id, actor.0);
    key[1] = 3;
    key
}

/// The actor in a [`request_key`].
pub fn actor_of(engine_key: &[u8]) -> Option<Actor> {
    Some(Actor(u64::from_be_bytes(engine_key.get(5..)?.try_into().ok()?)))
}

/// Says that the step after the last applied one is applied in part. No step has this index.
pub fn marker_key(id: JournalId) -> [u8; 13] {
    step_key(id, 0)
}

/// The states of all journals.
pub fn states_range() -> KeyRange {
    (Bytes::from_static(&[JOURNALS, 0]), Bytes::from_static(&[JOURNALS, 1]))
}

/// The histories of all journals.
pub fn histories_range() -> KeyRange {
    (Bytes::from_static(&[JOURNALS, 2]), Bytes::from_static(&[JOURNALS, 3]))
}

/// The records of requests of all journals.
pub fn requests_range() -> KeyRange {
    (Bytes::from_static(&[JOURNALS, 3]), Bytes::from_static(&[JOURNALS, 4]))
}

/// The journal that a record, a state, a history, a request or a step belongs to; `None` for any other engine key.
pub fn journal_of(engine_key: &[u8]) -> Option<JournalId> {
    let ([RECORDS, high, low, keyspace, ..] | [JOURNALS, _, high, low, keyspace, ..]) = *engine_key else {
        return None;
    };
    Some(JournalId {
        partition: PartitionId(u16::from_be_bytes([high, low])),
        keyspace: KeyspaceId(keyspace),
    })
}

/// All cells, and the records of all journals.
pub fn keys_range() -> KeyRange {
    (Bytes::from_static(&[CELLS]), Bytes::from_static(&[RECORDS + 1]))
}

/// All that belongs to a partition: cells, journals and hints.
pub fn data_range() -> KeyRange {
    (Bytes::from_static(&[CELLS]), Bytes::from_static(&[JOURNALS + 1]))
}

/// What stands in the system column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SystemKey {
    /// The clock's ceiling.
    Ceiling,
    /// The epoch of which the store was last emptied.
    Emptied,
    /// Up to when a node alone removes expired values.
    TrustedTime,
    /// The header of the last checkpoint of the trees.
    Checkpoint,
    /// About how many bytes of the tables are dead, in a store with checkpoints.
    HiddenBytes,
    /// How many of control's slots have files of their own (`kept.rs`).
    KeptInFiles,
    /// Present while a backup reads journals (`pin.rs`).
    Pinned,
    /// One of control's slots, before it has.
    Kept(u8),
    /// How far a group of partitions is repaired.
    Repaired(u8),
}

pub fn system_key(what: SystemKey) -> [u8; 2] {
    match what {
        SystemKey::Ceiling => [SYSTEM, 0],
        SystemKey::Emptied => [SYSTEM, 1],
        SystemKey::TrustedTime => [SYSTEM, 8],
        SystemKey::Checkpoint => [SYSTEM, 9],
        SystemKey::HiddenBytes => [SYSTEM, 10],
        SystemKey::Pinned => [SYSTEM, 11],
        SystemKey::KeptInFiles => [SYSTEM, 2],
        SystemKey::Kept(slot) => [SYSTEM, 16 + slot],
        SystemKey::Repaired(group) => [SYSTEM, 128 + group],
    }
}

/// The engine key of a tree's record.
pub fn tree_key((partition, keyspace): (PartitionId, KeyspaceId)) -> [u8; 4] {
    let [high, low] = partition.0.to_be_bytes();
    [TREES, high, low, keyspace.0]
}

/// The partition of a user key, and the hash by which it is ordered there.
#[inline]
pub fn place(key: &[u8], partition_count: u16) -> (PartitionId, u32) {
    (partition_of_key(key, partition_count), hash_of(key))
}

/// The engine key of a cell.
pub fn cell_key(partition: PartitionId, keyspace: KeyspaceId, hash: u32, key: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(CELL_PREFIX_BYTES + key.len());
    push_cell_key(&mut bytes, partition, keyspace, hash, key);
    Bytes::from(bytes)
}
/// The same, appended.
#[inline]
pub fn push_cell_key(
    bytes: &mut Vec<u8>,
    partition: PartitionId,
    keyspace: KeyspaceId,
    hash: u32,
    key: &[u8],
) {
    push_place(bytes, CELLS, partition, keyspace, hash);
    bytes.extend_from_slice(key);
}

#[inline]
fn push_place(bytes: &mut Vec<u8>, column: u8, partition: PartitionId, keyspace: KeyspaceId, hash: u32) {
    let ([p0, p1], [h0, h1, h2, h3]) = (partition.0.to_be_bytes(), hash.to_be_bytes());
    bytes.extend_from_slice(&[column, p0, p1, keyspace.0, h0, h1, h2, h3]);
}

/// The engine key of the hint for `target` about the cell of that engine key.
pub fn hint_key(target: MemberId, cell_key: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(cell_key.len() + 2);
    bytes.push(HINTS);
    bytes.extend_from_slice(&target.0.to_be_bytes());
    bytes.extend_from_slice(&cell_key[1..]);
    Bytes::from(bytes)
}

pub fn is_hint(engine_key: &[u8]) -> bool {
    engine_key.first() == Some(&HINTS)
}

/// The engine key of the cell that a hint is about; `None` for bytes that are no hint's key.
pub fn cell_of_hint(hint_key: &[u8]) -> Option<(MemberId, Bytes)> {
    if hint_key.len() < HINT_PREFIX_BYTES || hint_key[0] != HINTS {
        return None;
    }
    let target = MemberId(u16::from_be_bytes([hint_key[1], hint_key[2]]));
    let mut bytes = Vec::with_capacity(hint_key.len() - 2);
    bytes.push(CELLS);
    bytes.extend_from_slice(&hint_key[3..]);
    Some((target, Bytes::from(bytes)))
}

/// Where a cell lies, read back from its engine key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place<Key = Bytes> {
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub hash: u32,
    pub key: Key,
}

/// The target of a hint, and the place of its cell.
pub fn place_of_hint(hint_key: &[u8]) -> Option<(MemberId, Place)> {
    cell_of_hint(hint_key).and_then(|(target, cell_key)| Some((target, place_of(&cell_key)?)))
}

/// Reads a cell's engine key back; `None` for any other bytes.
pub fn place_of(cell_key: &Bytes) -> Option<Place> {
    let Place { partition, keyspace, hash, .. } = place_in(cell_key)?;
    Some(Place { partition, keyspace, hash, key: cell_key.slice(CELL_PREFIX_BYTES..) })
}

/// The same without a hold on the bytes.
#[inline]
pub fn place_in(cell_key: &[u8]) -> Option<Place<&[u8]>> {
    let (head, key) = cell_key.split_first_chunk::<CELL_PREFIX_BYTES>()?;
    let [CELLS, p0, p1, keyspace, h0, h1, h2, h3] = *head else { return None };
    let partition = PartitionId(u16::from_be_bytes([p0, p1]));
    let hash = u32::from_be_bytes([h0, h1, h2, h3]);
    Some(Place { partition, keyspace: KeyspaceId(keyspace), hash, key })
}

/// Where a bound of engine keys lies. A bound may end after any byte of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// Before all cells.
    BeforeCells,
    /// Among the cells of a partition, at this hash.
    Cells(PartitionId, u32),
    /// Behind all cells.
    BehindCells,
}

/// Reads a bound; bytes that it lacks count as zero.
pub fn bound_of(bytes: &[u8]) -> Bound {
    let mut head = [0; CELL_PREFIX_BYTES];
    head.iter_mut().zip(bytes).for_each(|(to, byte)| *to = *byte);
    let [column, p0, p1, _, h0, h1, h2, h3] = head;
    match column {
        ..CELLS => Bound::BeforeCells,
        CELLS => {
            Bound::Cells(PartitionId(u16::from_be_bytes([p0, p1])), u32::from_be_bytes([h0, h1, h2, h3]))
        }
        _ => Bound::BehindCells,
    }
}

/// The partition that a bound names if it ends behind that and before a cell's place does.
pub fn partition_of_bound(bytes: &[u8]) -> Option<PartitionId> {
    match bytes {
        [CELLS, p0, p1, ..] if bytes.len() < CELL_PREFIX_BYTES => {
            Some(PartitionId(u16::from_be_bytes([*p0, *p1])))
        }
        _ => None,
    }
}

/// The partition of a bound that lies among the records of journals.
pub fn partition_of_record_bound(bytes: &[u8]) -> Option<PartitionId> {
    let [RECORDS, p0, p1, ..] = bytes else { return None };
    Some(PartitionId(u16::from_be_bytes([*p0, *p1])))
}

/// A range of engine keys, `to` exclusive.
pub type KeyRange = (Bytes, Bytes);

fn end_of_partition(column: u8, partition: PartitionId) -> Bytes {
    match partition.0.checked_add(1) {
        Some(next) => Bytes::from([&[column], &next.to_be_bytes()[..]].concat()),
        None => Bytes::from(alloc::vec![column + 1]),
    }
}

/// All cells of a partition.
pub fn partition_range(partition: PartitionId) -> KeyRange {
    let from = Bytes::from([&[CELLS], &partition.0.to_be_bytes()[..]].concat());
    (from, end_of_partition(CELLS, partition))
}

/// Cells of one keyspace of a partition whose hash lies in `from..=to`.
pub fn hash_range(partition: PartitionId, keyspace: KeyspaceId, from: u32, to: u32) -> KeyRange {
    let mut first = Vec::with_capacity(CELL_PREFIX_BYTES);
    push_place(&mut first, CELLS, partition, keyspace, from);
    let mut last = Vec::with_capacity(CELL_PREFIX_BYTES);
    match (to.checked_add(1), keyspace.0.checked_add(1)) {
        (Some(end), _) => push_place(&mut last, CELLS, partition, keyspace, end),
        (None, Some(next)) => push_place(&mut last, CELLS, partition, KeyspaceId(next), 0),
        (None, None) => return (Bytes::from(first), end_of_partition(CELLS, partition)),
    }
    (Bytes::from(first), Bytes::from(last))
}

/// All cells of a partition from a position on.
pub fn range_from(partition: PartitionId, from: Position) -> KeyRange {
    (hash_range(partition, from.keyspace, from.hash, from.hash).0, end_of_partition(CELLS, partition))
}

/// All cells.
pub fn cells_range() -> KeyRange {
    (Bytes::from_static(&[CELLS]), Bytes::from_static(&[CELLS + 1]))
}

/// The records of all trees, and of their changes.
pub fn checkpoint_range() -> KeyRange {
    (Bytes::from_static(&[TREES]), whole_range().1)
}

/// All that a store holds.
pub fn whole_range() -> KeyRange {
    (Bytes::from_static(&[CELLS]), Bytes::from_static(&[u8::MAX]))
}

/// All hints, or those for one target.
pub fn hints_range(target: Option<MemberId>) -> KeyRange {
    match target {
        Some(target) => {
            let from = Bytes::from([&[HINTS], &target.0.to_be_bytes()[..]].concat());
            (from, end_of_partition(HINTS, PartitionId(target.0)))
        }
        None => (Bytes::from_static(&[HINTS]), Bytes::from_static(&[HINTS + 1])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_read_back_and_lie_in_their_ranges() {
        for (partition, keyspace, hash) in [(0, 0, 0), (7, 1, 9), (u16::MAX, u8::MAX, u32::MAX)] {
            let (partition, keyspace) = (PartitionId(partition), KeyspaceId(keyspace));
            let cell = cell_key(partition, keyspace, hash, b"user");
            let place = Place { partition, keyspace, hash, key: Bytes::from_static(b"user") };
            assert_eq!(place_of(&cell), Some(place));
            for (from, to) in [
                partition_range(partition),
                hash_range(partition, keyspace, hash, hash),
                range_from(partition, Position { keyspace, hash }),
                cells_range(),
            ] {
                assert!(from <= cell && cell < to);
            }
            let hint = hint_key(MemberId(3), &cell);
            assert_eq!(cell_of_hint(&hint), Some((MemberId(3), cell)));
            let (from, to) = hints_range(Some(MemberId(3)));
            assert!(from <= hint && hint < to);
        }
        assert_eq!(place_of(&Bytes::from_static(b"x")), None);
        assert_eq!(cell_of_hint(b"x"), None);
    }
}
