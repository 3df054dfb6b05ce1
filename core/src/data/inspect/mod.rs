//! Views of a shard from outside. This part has no state, and changes no data.
//!
//! Here are the gauges and the snapshot for status pages. `picture` is for the page, `explain` for `KV.EXPLAIN`, `check` for
//! `kvorum check`, and `backup` reads and merges stored copies.

#[cfg(feature = "std")]
pub mod backup;
mod check;
mod explain;
pub mod picture;

pub use check::Inspected;
pub use explain::explain;

use super::context::Context;
use super::io::{Counters, Snapshot};
use crate::base::{KeyspaceId, PartitionId};
use crate::message::TreeSums;
use alloc::vec::Vec;

pub fn snapshot(cx: &Context) -> Snapshot {
    let partitions =
        cx.try_view().into_iter().flat_map(|_| cx.partitions()).filter(|partition| has_trees(cx, *partition));
    let roots: Vec<_> = partitions.map(|partition| (partition, cx.store.trees().root(partition))).collect();
    Snapshot {
        shard: cx.config().shard,
        counters: gauged(cx),
        engine: cx.store.stats(),
        disk: cx.store.disk(),
        roots,
    }
}

pub fn tree_sums(cx: &Context, partition: PartitionId, branch: Option<u8>) -> Option<TreeSums> {
    (has_trees(cx, partition) && cx.serves(partition))
        .then(|| cx.store.trees().sums(partition, KeyspaceId(0), branch))
}

fn has_trees(cx: &Context, partition: PartitionId) -> bool {
    cx.owns(partition) && cx.store.rebuild().is_complete(partition)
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
        if view.owns(partition) {
            due = due.min(tree.due());
            *live[usize::from(keyspace.0)].get_or_insert(0) += u64::from(tree.live_at(now_ms));
            counters.tombstones += u64::from(tree.dead);
        }
    });
    counters.uncollected_seconds = counters.uncollected_seconds.max((now_ms / 1_000).saturating_sub(due));
    counters.stamps_ahead_seconds = cx.store.clock().last().millis().saturating_sub(now_ms) / 1_000;
    for (keyspace, live) in (0..=u8::MAX).zip(live) {
        if let Some(live) = live {
            counters.keys += live;
            counters.keyspaces.entry(KeyspaceId(keyspace)).or_default().keys += live;
        }
    }
    counters
}
