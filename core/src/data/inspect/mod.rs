//! Views of a shard from outside. This part has no state, and changes no data.
//!
//! Here are the gauges and the snapshot for status pages. `picture` is for the page, `explain` for `KV.EXPLAIN`, `check` for
//! `kvorum check`, `sizes` for the sizes of partitions and keys, and `backup` reads and merges stored copies.

pub mod backup;
mod check;
mod explain;
pub mod picture;
pub mod sizes;

pub use check::Inspected;
pub use explain::explain;

use super::context::Context;
use super::io::{Counters, Snapshot};
use super::store::JournalId;
use crate::base::{KeyspaceId, PartitionId};
use crate::message::TreeSums;
use alloc::vec::Vec;

pub fn snapshot(cx: &Context, counters: Counters) -> Snapshot {
    let partitions =
        cx.try_view().into_iter().flat_map(|_| cx.partitions()).filter(|partition| has_trees(cx, *partition));
    let roots: Vec<_> = partitions.map(|partition| (partition, root(cx, partition))).collect();
    Snapshot { shard: cx.config().shard, counters, engine: cx.store.stats(), disk: cx.store.disk(), roots }
}

/// One sum over all that is held of a partition; 0 for nothing.
pub fn root(cx: &Context, partition: PartitionId) -> u128 {
    let journals = cx.store.journals().of(partition);
    journals.fold(cx.store.trees().root(partition), |sum, (_, journal)| sum.wrapping_add(journal.root()))
}

pub fn tree_sums(cx: &Context, partition: PartitionId, branch: Option<u8>) -> Option<TreeSums> {
    (has_trees(cx, partition) && cx.serves(partition))
        .then(|| cx.store.trees().sums(partition, KeyspaceId(0), branch))
}

fn has_trees(cx: &Context, partition: PartitionId) -> bool {
    cx.owns(partition) && cx.store.rebuild().is_complete(partition)
}

/// About when the first value expires that the trusted time has not reached.
fn first_end_ms(cx: &Context) -> Option<u64> {
    let trusted_ms = cx.store.alone_through()?.millis();
    let totals = cx.store.journals().iter().map(|(_, journal)| journal.state.summary.totals);
    let indexes =
        totals.flat_map(|it| [(it.expiring, it.first_end), (it.with_field_ends, it.first_field_end)]);
    let of_journals = indexes.filter(|(count, _)| *count > 0).map(|(_, first)| first.0.max(trusted_ms));
    cx.store.trees().all().filter_map(|(.., tree)| tree.first_end_ms(trusted_ms)).chain(of_journals).min()
}

/// The counters, with their gauges brought up to date.
pub fn gauged(cx: &Context) -> Counters {
    let mut counters = cx.counters.clone();
    counters.hints_pending = cx.store.hints().count();
    counters.hint_bytes = cx.store.hints().bytes();
    (counters.keys, counters.tombstones) = (0, 0);
    let Some(view) = cx.try_view() else { return counters };
    let (now_ms, mut due) = (cx.wall_ms(), u64::MAX);
    // Added up by number first: there is a tree for each partition, and this runs ten times a second.
    let mut live = [None; 1 << u8::BITS];
    cx.store.trees().all().for_each(|(partition, keyspace, tree)| {
        if view.owns(partition) && !cx.store.is_imported(JournalId { partition, keyspace }) {
            due = due.min(tree.due());
            *live[usize::from(keyspace.0)].get_or_insert(0) += u64::from(tree.live_at(now_ms));
            counters.tombstones += u64::from(tree.dead);
        }
    });
    let is_counted =
        |id: &JournalId| view.owns(id.partition) && !view.topology.is_hidden(id.keyspace, id.partition);
    for (id, journal) in
        cx.store.journals().iter().filter(|(id, it)| is_counted(id) && it.state.summary.is_imported)
    {
        let totals = journal.state.summary.totals;
        *live[usize::from(id.keyspace.0)].get_or_insert(0) += totals.keys;
        let left = totals.end_seconds.wrapping_sub(totals.expiring.wrapping_mul(now_ms / 1_000));
        let (seconds, count) =
            ((left as i64).max(0) as u64, counters.keyspaces.entry(id.keyspace).or_default());
        count.expiring += totals.expiring;
        count.bytes += totals.bytes;
        count.expiring_ms = count.expiring_ms.saturating_add(seconds.saturating_mul(1_000));
        if id.keyspace == KeyspaceId(0) && view.slot_map.as_ref().is_some_and(|map| map.is_own(id.partition))
        {
            let own = &mut counters.own_slots;
            (own.keys, own.expiring) = (own.keys + totals.keys, own.expiring + totals.expiring);
            own.expiring_ms = own.expiring_ms.saturating_add(seconds.saturating_mul(1_000));
        }
        counters.expiring_keys += totals.expiring;
        counters.expiring_seconds = counters.expiring_seconds.saturating_add(seconds);
    }
    counters.uncollected_seconds = counters.uncollected_seconds.max((now_ms / 1_000).saturating_sub(due));
    if cx.store.stretch.is_some() {
        // Leaves are due by the trusted time, so they do not tell how long anything has waited.
        counters.unconfirmed_seconds = now_ms.saturating_sub(first_end_ms(cx).unwrap_or(now_ms)) / 1_000;
        counters.uncollected_seconds = counters.unconfirmed_seconds;
    }
    counters.stamps_ahead_seconds = cx.store.clock().last().millis().saturating_sub(now_ms) / 1_000;
    for (keyspace, live) in (0..=u8::MAX).zip(live) {
        if let Some(live) = live {
            counters.keys += live;
            counters.keyspaces.entry(KeyspaceId(keyspace)).or_default().keys += live;
        }
    }
    counters
}
