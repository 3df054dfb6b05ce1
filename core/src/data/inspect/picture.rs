//! A shard as the page shows it: the parts of its engine, and its copies of one key. Reading it changes nothing.

use crate::base::{KeyspaceId, MemberId, PartitionId};
use crate::data::context::Context;
use crate::data::store::key::{self, Bound, cell_of_hint, place_of};
use crate::data::store::{cell_of, read_cell};
use crate::lsm::{self, BlockCache, ReadAnswer, ReadPlace};
use crate::storage::Storage;
use crate::value::{Held, Kind};
use crate::version::Cell;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use bytes::Bytes;
use serde::Serialize;

/// Longest part of a key that is shown.
const KEY_CHARS_MAX: usize = 64;
/// Hints that are listed; beyond, their number says enough.
const HINTS_LISTED_MAX: usize = 32;

/// One shard: the parts of its engine, and the way of one key through them.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardPicture {
    /// The commit log.
    pub log: LogPicture,
    /// The memtable that takes writes, and the sizes of those that wait for their flush.
    pub memtable: MemtablePicture,
    /// By level, its runs, newest first; by run, its tables in order.
    pub levels: Vec<Vec<Vec<TablePicture>>>,
    /// Of all tables.
    pub table_bytes: u64,
    /// How many there are.
    pub table_count: u32,
    /// How the key that was asked for would be read now; empty without one.
    pub read: Vec<ReadStep>,
    /// Where that key lies on the axis of keys, from 0 to 1.
    pub key_at: Option<f64>,
}

/// The commit log. Tickets are counted from the start of the engine.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in `lsm::LogPicture`.
pub struct LogPicture {
    pub segment: u64,
    pub segment_bytes: u64,
    pub segment_bytes_max: u64,
    pub issued: u64,
    pub written: u64,
    pub synced: u64,
}

/// The memtable that takes writes, and the sizes of those that wait for their flush.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in `lsm::Picture`.
pub struct MemtablePicture {
    pub bytes: u64,
    pub bytes_max: u64,
    pub entries: u64,
    pub frozen: Vec<u64>,
    pub neighbours: Vec<Neighbour>,
}

/// A key in the memtable beside the one that was asked for, or that itself.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)]
pub struct Neighbour {
    pub key: String,
    pub is_key: bool,
}

/// One table, with its place on the axis of keys.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TablePicture {
    /// Its number, as in the name of its file.
    pub number: u64,
    /// Of its file.
    pub bytes: u64,
    /// Records.
    pub entries: u64,
    /// Part of them that are tombstones, 0 to 1.
    pub dead: f64,
    /// Where it begins on the axis of keys, 0 to 1.
    pub first: f64,
    /// Where it ends.
    pub last: f64,
    /// Its first key, or a bound below it.
    pub first_key: String,
    /// A bound above its last key.
    pub last_key: String,
}

/// One place where a read looks for a key, and what it finds there.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReadStep {
    /// "rows", "memtable", "frozen", "table".
    pub place: &'static str,
    /// Of a table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<u8>,
    /// Of a table: 0 is the newest run of the level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<u32>,
    /// Its number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<u64>,
    /// "absent", "found", "no", "falsePositive", "range", "notReached", "damaged".
    pub answer: &'static str,
}

/// Hints for one member about one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HintCount {
    /// Whom they are for.
    pub target: MemberId,
    /// Of which partition.
    pub partition: PartitionId,
    /// How many.
    pub count: u64,
}

/// What a shard holds of one key.
#[derive(Debug, Clone, Default)]
pub struct Copies {
    /// Its own copy.
    pub own: Option<Cell>,
    /// The type and the length, if that copy is a collection. Its value is then a text that says the same.
    pub collection: Option<(Kind, u64)>,
    /// Copies that it keeps for others.
    pub hints: Vec<(MemberId, Cell)>,
    /// All that this shard has written is on its disk.
    pub is_synced: bool,
}

/// Reads blocks as a look-up does.
pub fn picture(
    cx: &Context,
    key: Option<(KeyspaceId, &[u8])>,
    disk: &dyn Storage,
    cache: &mut BlockCache,
) -> ShardPicture {
    let partition_count = cx.try_view().map_or(1, |view| view.topology.partition_count());
    let engine_key = key.map(|(keyspace, key)| cx.stored_key(keyspace, key).1);
    let seen = cx.store.picture(engine_key.as_deref());
    let neighbour = |found: &Bytes| {
        let place = place_of(found)?;
        let is_key = engine_key.as_ref() == Some(found);
        Some(Neighbour { key: readable(&place.key), is_key })
    };
    let table = |table: &lsm::TablePicture| TablePicture {
        number: table.number,
        bytes: table.bytes,
        entries: table.entries,
        dead: if table.entries == 0 { 0.0 } else { table.dead as f64 / table.entries as f64 },
        first: on_axis(&table.from, partition_count),
        last: on_axis(&table.to, partition_count),
        first_key: bound(&table.from),
        last_key: bound(&table.to),
    };
    let levels: Vec<Vec<Vec<TablePicture>>> = seen
        .levels
        .iter()
        .map(|runs| runs.iter().map(|run| run.iter().map(table).collect()).collect())
        .collect();
    let tables = || seen.levels.iter().flatten().flatten();
    let read = engine_key.as_ref().map_or_else(Vec::new, |key| {
        cx.store.read_path(key, disk, cache).into_iter().map(|(place, answer)| step(place, answer)).collect()
    });
    let lsm::LogPicture { segment, segment_bytes, segment_bytes_max, issued, written, synced } = seen.log;
    ShardPicture {
        log: LogPicture { segment, segment_bytes, segment_bytes_max, issued, written, synced },
        memtable: MemtablePicture {
            bytes: seen.memtable_bytes,
            bytes_max: seen.memtable_bytes_max,
            entries: seen.memtable_entries,
            neighbours: seen.neighbours.iter().filter_map(neighbour).collect(),
            frozen: seen.frozen,
        },
        table_bytes: tables().map(|table| table.bytes).sum(),
        table_count: tables().count() as u32,
        read,
        key_at: engine_key.as_ref().map(|key| on_axis(key, partition_count)),
        levels,
    }
}

pub fn table_reads(cx: &Context, keyspace: KeyspaceId, key: &[u8]) -> Vec<lsm::TableRead> {
    let (partition, cell_key) = cx.stored_key(keyspace, key);
    let hint_keys = cx.store.hints().targets().map(|target| key::hint_key(target, &cell_key));
    let keys = hint_keys.chain([cell_key.clone()]).filter(|_| cx.serves(partition));
    keys.map(|key| cx.store.table_read(&key)).collect()
}

pub fn copies(
    cx: &Context,
    keyspace: KeyspaceId,
    key: &[u8],
    storage: &dyn Storage,
    cache: &mut BlockCache,
) -> Result<Copies, lsm::Error> {
    let (_, engine_key) = cx.stored_key(keyspace, key);
    let mut collection = None;
    let mut look = |key: &[u8]| -> Result<Option<Cell>, lsm::Error> {
        let found = cx.store.read_now(key, storage, cache)?;
        if let Some(held) = found.as_ref().and_then(|bytes| Held::of_record(bytes).ok())
            && let Some(shape) = held.shape()
        {
            collection = (held.kind != Kind::Chunked).then_some((held.kind, shape.length));
            let bytes = format!("({} of length {})", held.kind.name(), shape.length).into();
            return Ok(Some(cell_of(&Held { bytes, ..held })));
        }
        // A cell that does not decode is damage: it is shown as absent here, and reported by whoever reads it.
        Ok(found.and_then(|bytes| read_cell(&bytes).ok().flatten()))
    };
    let own = look(&engine_key)?;
    let mut hints = Vec::new();
    for target in cx.store.hints().targets() {
        if let Some(cell) = look(&key::hint_key(target, &engine_key))? {
            hints.push((target, cell));
        }
    }
    let log = cx.store.picture(None).log;
    Ok(Copies { own, collection, hints, is_synced: log.synced == log.issued })
}

pub fn hint_counts(cx: &Context) -> Vec<HintCount> {
    cx.store
        .hints()
        .counts()
        .take(HINTS_LISTED_MAX)
        .map(|(target, partition, count)| HintCount { target, partition, count })
        .collect()
}

fn step(place: ReadPlace, answer: ReadAnswer) -> ReadStep {
    let answer = match answer {
        ReadAnswer::Absent => "absent",
        ReadAnswer::Found => "found",
        ReadAnswer::OutOfRange => "range",
        ReadAnswer::FilterNo => "no",
        ReadAnswer::FalsePositive => "falsePositive",
        ReadAnswer::NotReached => "notReached",
        ReadAnswer::Damaged => "damaged",
    };
    let in_memory = |place| ReadStep { place, level: None, run: None, table: None, answer };
    match place {
        ReadPlace::Rows => in_memory("rows"),
        ReadPlace::Memtable => in_memory("memtable"),
        ReadPlace::Frozen => in_memory("frozen"),
        ReadPlace::Table { level, run, table } => ReadStep {
            place: "table",
            level: Some(level),
            run: Some(run),
            table: (table > 0).then_some(table),
            answer,
        },
    }
}

/// Where an engine key, or a bound of one, lies between the first and the last cell there can be.
fn on_axis(bytes: &[u8], partition_count: u16) -> f64 {
    match key::bound_of(bytes) {
        Bound::BeforeCells => 0.0,
        Bound::Cells(partition, hash) => {
            let place = f64::from(partition.0) + f64::from(hash) / 4_294_967_296.0;
            (place / f64::from(partition_count)).clamp(0.0, 1.0)
        }
        Bound::BehindCells => 1.0,
    }
}

/// A bound of a table for people: the key, where it has one.
fn bound(bytes: &Bytes) -> String {
    let hint = cell_of_hint(bytes).map(|(_, cell)| cell);
    match place_of(hint.as_ref().unwrap_or(bytes)).filter(|place| !place.key.is_empty()) {
        Some(place) => readable(&place.key),
        None => {
            key::partition_of_bound(bytes).map_or_else(String::new, |partition| format!("#{}", partition.0))
        }
    }
}

/// Bytes as text, where they are text; else in hexadecimal. Cut to a length that fits a page.
pub fn readable(bytes: &[u8]) -> String {
    let is_text = |text: &&str| !text.chars().any(char::is_control);
    match core::str::from_utf8(bytes).ok().filter(is_text) {
        Some(text) if text.chars().count() <= KEY_CHARS_MAX => String::from(text),
        Some(text) => text.chars().take(KEY_CHARS_MAX - 1).chain(['…']).collect(),
        None => {
            let shown = &bytes[..bytes.len().min(KEY_CHARS_MAX / 2)];
            let mut text = String::from("0x");
            shown.iter().for_each(|byte| text += &format!("{byte:02x}"));
            if shown.len() < bytes.len() {
                text.push('…');
            }
            text
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::store::key::{cell_key, cells_range, hint_key, hints_range, partition_range};

    #[test]
    fn bounds_of_tables_have_a_place_and_a_name() {
        let cell = cell_key(PartitionId(2), KeyspaceId(0), 1 << 31, b"milk");
        let cases = [
            (cell.clone(), 0.625, "milk"),
            (cell.slice(..8), 0.625, ""),
            (cell.slice(..5), 0.625, "#2"),
            (cell.slice(..4), 0.5, "#2"),
            (partition_range(PartitionId(3)).0, 0.75, "#3"),
            (cells_range().0, 0.0, ""),
            (cells_range().1, 1.0, ""),
            (hint_key(MemberId(1), &cell), 1.0, "milk"),
            (hints_range(Some(MemberId(1))).0, 1.0, ""),
            (Bytes::new(), 0.0, ""),
        ];
        for (bytes, place, name) in cases {
            assert_eq!((on_axis(&bytes, 4), bound(&bytes).as_str()), (place, name), "{bytes:?}");
        }
    }
}
