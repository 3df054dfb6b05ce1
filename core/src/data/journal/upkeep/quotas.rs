//! Shares the size of a cache among its partitions.
//!
//! No node knows the size of a sharded keyspace, so the partitions that one shard owns pool their shares.
//! Sweeps evict what is above that. Writes evict by themselves when the sweeps fall behind, or when one
//! partition has the whole size, as in a single keyspace.

use crate::base::{BTreeMap, KeyspaceId};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::ring::EvictionPolicy;
use crate::value::{Quota, Totals};
use alloc::vec::Vec;

/// Writes leave eviction to the sweeps until the shard is one part in so many above its share.
pub const SLACK_DIVISOR: u64 = 16;

/// The usage of each keyspace that has limits. It is derived from the totals of the journals.
#[derive(Debug, Clone, Default)]
pub struct Quotas(BTreeMap<KeyspaceId, Usage>);

/// What the partitions that a shard owns hold of a cache.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    partition_count: u64,
    bytes: u64,
    /// The bytes of the partitions that have nothing to evict.
    pinned_bytes: u64,
    /// The bytes of the largest partition.
    largest_bytes: u64,
}

/// Returns the bytes of a journal if none of its keys can be evicted.
fn pinned_bytes(totals: &Totals) -> u64 {
    if totals.expiring == 0 { totals.bytes } else { 0 }
}

/// The copy of a cache does not count toward its size.
fn is_hidden(cx: &Context, id: JournalId) -> bool {
    cx.view().topology.is_hidden(id.keyspace, id.partition)
}

pub fn part_of(whole: u64, part: u64, all: u64) -> u64 {
    (u128::from(whole) * u128::from(part) / u128::from(all.max(1))) as u64
}

impl Usage {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns this shard's share of `bytes_max`. A large value or hash tag takes only half of it, and the
    /// rest comes on top, up to the whole size.
    pub fn share(&self, cx: &Context, bytes_max: u64) -> u64 {
        let share = part_of(bytes_max, self.partition_count, cx.view().topology.partition_count().into());
        share.saturating_add(self.largest_bytes.saturating_sub(share / 2)).min(bytes_max)
    }
}

impl Quotas {
    /// Measures a cache. Also returns those of its journals that have keys.
    pub fn measure(&mut self, cx: &Context, keyspace: KeyspaceId) -> (Usage, Vec<(JournalId, Totals)>) {
        let (mut used, mut journals) = (Usage::default(), Vec::new());
        for partition in cx.partitions().filter(|partition| cx.owns(*partition)) {
            let id = JournalId { partition, keyspace };
            used.partition_count += 1;
            if is_hidden(cx, id) {
                continue;
            }
            let totals = cx.store.journal(id).state.summary.totals;
            used.bytes += totals.bytes;
            used.pinned_bytes += pinned_bytes(&totals);
            used.largest_bytes = used.largest_bytes.max(totals.bytes);
            journals.extend((totals.keys > 0).then_some((id, totals)));
        }
        self.0.insert(keyspace, used);
        (used, journals)
    }

    /// Follows a step that has changed the totals of a journal.
    #[inline]
    pub fn on_applied(&mut self, cx: &Context, id: JournalId, before: &Totals, after: &Totals) {
        if let Some(used) = self.0.get_mut(&id.keyspace).filter(|_| !is_hidden(cx, id)) {
            used.largest_bytes = used.largest_bytes.max(after.bytes);
            used.bytes = (used.bytes + after.bytes).saturating_sub(before.bytes);
            used.pinned_bytes =
                (used.pinned_bytes + pinned_bytes(after)).saturating_sub(pinned_bytes(before));
        }
    }

    /// Returns what the next step of a journal may add, if its keyspace is a cache.
    #[inline]
    pub fn quota_of(&self, cx: &Context, id: JournalId, totals: &Totals) -> Option<Quota> {
        let limits = cx.view().topology.settings.limits.get(&id.keyspace).filter(|_| !is_hidden(cx, id))?;
        let bytes_max = if limits.bytes_max == 0 { u64::MAX } else { limits.bytes_max };
        let used = self.0.get(&id.keyspace).copied().unwrap_or_default();
        let share = used.share(cx, bytes_max);
        // Until the others have used up the share, one partition may grow to the whole size.
        let beside = |others: u64, divisor: u64| match others > share.saturating_add(share / divisor) {
            true => 0,
            false => bytes_max.saturating_add(bytes_max / divisor) - others,
        };
        let pinned = if limits.ttl_max_ms > 0 { 0 } else { used.pinned_bytes };
        let refuse_above = beside(pinned.saturating_sub(pinned_bytes(totals)), u64::MAX);
        let evict_above = beside(used.bytes.saturating_sub(totals.bytes), SLACK_DIVISOR).min(refuse_above);
        let is_random = limits.evict == EvictionPolicy::Random;
        Some(Quota { evict_above, refuse_above, ttl_max_ms: limits.ttl_max_ms, is_random })
    }
}
