//! Estimates what each partition takes on the disk, without a read.
//!
//! Journals count their bytes before compression, and trees count only keys. The engine knows the size and the bounds of its
//! tables. So a table within one partition counts for that, and the rest is shared out by those counts.

use super::key::{Bound, bound_of, partition_of_record_bound};
use super::{RECORD_OVERHEAD_BYTES, Store};
use crate::base::PartitionId;
use alloc::vec::Vec;

/// Hidden data counts up to this part of the engine. Ordinary compactions free it too, which its count does not show.
const HIDDEN_PART_MAX: u64 = 4;

struct Row {
    partition: PartitionId,
    cell_count: u64,
    /// Of the tables that have only cells of this partition.
    table_bytes: u64,
    /// Of its journals' records, before compression.
    record_bytes: u64,
    /// Of the tables that have only such records.
    record_table_bytes: u64,
}

/// Returns the bytes of those `partitions`, which are sorted, of which the store holds anything.
pub(super) fn estimate(
    store: &Store,
    partitions: impl Iterator<Item = PartitionId>,
) -> Vec<(PartitionId, u64)> {
    let mut rows: Vec<Row> = partitions.map(|partition| Row::new(store, partition)).collect();
    let mut bytes_of_cell_tables = 0;
    for (from, to, bytes) in store.db.table_spans() {
        let journals =
            partition_of_record_bound(from).filter(|it| partition_of_record_bound(to) == Some(*it));
        if let Some(at) = journals.and_then(|it| rows.binary_search_by_key(&it, |row| row.partition).ok()) {
            // The tables may still have what was overwritten.
            rows[at].record_table_bytes = (rows[at].record_table_bytes + bytes).min(rows[at].record_bytes);
        }
        let (Bound::Cells(first, _), Bound::Cells(last, _)) = (bound_of(from), bound_of(to)) else {
            continue;
        };
        bytes_of_cell_tables += bytes;
        let found = rows.binary_search_by_key(&first, |row| row.partition).ok().filter(|_| first == last);
        if let Some(row) = found.map(|at| &mut rows[at]).filter(|row| row.cell_count > 0) {
            row.table_bytes += bytes;
        }
    }
    let sum = |of: fn(&Row) -> u64| rows.iter().map(of).sum::<u64>();
    let (cell_count, table_bytes) = (sum(|row| row.cell_count), sum(|row| row.table_bytes));
    let kept_bytes: u64 = store.journals().iter().map(|(_, journal)| journal.state.kept_bytes).sum();
    let raw_bytes = sum(|row| row.record_bytes) + kept_bytes + store.hints.bytes();
    let stored_bytes = store.db.stored_bytes();
    let live_bytes = stored_bytes - store.hidden_bytes.min(stored_bytes / HIDDEN_PART_MAX);
    let cell_bytes = match cell_count {
        0 => 0,
        _ => live_bytes.saturating_sub(raw_bytes).max(bytes_of_cell_tables).min(live_bytes),
    };
    let journal_bytes = raw_bytes.min(live_bytes - cell_bytes);
    let record_table_bytes = sum(|row| row.record_table_bytes);
    let bytes_of = |row: &Row| {
        share(cell_bytes.min(table_bytes), row.table_bytes, table_bytes)
            + share(cell_bytes.saturating_sub(table_bytes), row.cell_count, cell_count)
            + row.record_table_bytes
            + share(
                journal_bytes.saturating_sub(record_table_bytes),
                row.record_bytes - row.record_table_bytes,
                raw_bytes - record_table_bytes,
            )
    };
    rows.iter().map(|row| (row.partition, bytes_of(row))).filter(|(_, bytes)| *bytes > 0).collect()
}

/// Returns the share of `bytes` that `part` is of `whole`.
fn share(bytes: u64, part: u64, whole: u64) -> u64 {
    (u128::from(bytes) * u128::from(part)).checked_div(u128::from(whole)).unwrap_or(0) as u64
}

impl Row {
    fn new(store: &Store, partition: PartitionId) -> Row {
        let cell_count = match store.rebuild.is_under_way() {
            true => 1, // The trees do not have all cells yet, so all partitions count alike.
            false => store.trees.of(partition).map(|(_, it)| u64::from(it.live) + u64::from(it.dead)).sum(),
        };
        let record_bytes = store.journals().of(partition).map(|(_, journal)| {
            let totals = journal.state.summary.totals;
            let copied_bytes = journal.state.side.as_ref().map_or(0, |side| side.copied_bytes);
            totals.bytes + RECORD_OVERHEAD_BYTES * (totals.keys + totals.elements) + copied_bytes
        });
        Row { partition, cell_count, table_bytes: 0, record_bytes: record_bytes.sum(), record_table_bytes: 0 }
    }
}
