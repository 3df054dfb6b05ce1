//! Shares the size of a cache among its partitions, and has sweeps evict what is above it.
//!
//! No node knows the size of a sharded keyspace. So the partitions that one shard owns pool their shares, and the shard evicts from those
//! whose keys expire soonest, or from all by chance.
//! Writes evict by themselves when the sweeps fall behind, or when one partition has the whole size, as in a
//! single keyspace. `value/draft/eviction.rs` removes the keys.

use super::Journals;
use super::expiring::{SWEEPS_MAX, time_of};
use crate::base::{KeyspaceId, Micros, Order, Random};
use crate::data::context::{CacheUse, Context};
use crate::data::store::JournalId;
use crate::data::timing::IN_PLACE_TIME;
use crate::ring::{CacheLimits, EvictionPolicy};
use crate::value::{Draft, Eviction, Quota, Totals};
use alloc::vec::Vec;

/// Writes leave eviction to the sweeps until the shard is one part in so many above its share.
const SLACK_DIVISOR: u64 = 16;

/// What a sweep does for the limits of its keyspace.
#[derive(Debug, Clone, Copy)]
enum Task {
    Evict(Eviction),
    /// See [`Draft::limit_old_keys`].
    LimitOldKeys {
        down_to: u64,
        may_write: bool,
    },
}

/// That work, for one journal.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Upkeep {
    /// With the limits for which it was planned.
    task: Option<(Task, CacheLimits)>,
    /// The hash at which the search for keys without an expiry goes on.
    from_hash: u32,
    /// See [`Draft::eviction_hand`].
    pub hand: Option<u32>,
}

impl Upkeep {
    /// Drops a task if the operator has changed the limits since it was planned.
    pub fn revise(&mut self, cx: &Context, id: JournalId) {
        self.task.take_if(|(_, limits)| *limits != cx.view().extension.settings.limits_of(id.keyspace));
    }
    /// Does as much as one step has room and time for, and some of it however slow the disk is.
    pub fn run(&mut self, draft: &mut Draft<'_>) {
        let Some((task, _)) = self.task.take() else { return };
        let (until, mut from_hash) = (draft.budget.time() + IN_PLACE_TIME, self.from_hash);
        draft.budget.end_at(Micros(u64::MAX));
        draft.begin();
        let done = match task {
            Task::Evict(eviction) => draft.evict(eviction, Some(until)).map(drop),
            Task::LimitOldKeys { down_to, may_write } => {
                draft.limit_old_keys(&mut from_hash, down_to, may_write, until)
            }
        };
        draft.end(done.is_ok());
        self.from_hash = done.map_or(self.from_hash, |()| from_hash);
    }
}

/// The bytes of a journal if none of its keys can be evicted.
fn pinned_bytes(totals: &Totals) -> u64 {
    if totals.expiring == 0 { totals.bytes } else { 0 }
}

/// What the next step of a journal may add; `None` unless its keyspace is a cache.
#[inline]
pub(super) fn quota_of(cx: &Context, id: JournalId, totals: &Totals) -> Option<Quota> {
    let limits = cx.view().extension.settings.limits.get(&id.keyspace)?;
    let bytes_max = if limits.bytes_max == 0 { u64::MAX } else { limits.bytes_max };
    let used = cx.caches.get(&id.keyspace).copied().unwrap_or_default();
    let share = allowed_bytes(cx, bytes_max, used);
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

/// The share of this shard. A large value or hash tag takes only half of it, and the rest comes on top, up to the whole size.
fn allowed_bytes(cx: &Context, bytes_max: u64, used: CacheUse) -> u64 {
    let share = part_of(bytes_max, used.partition_count, cx.view().topology.partition_count().into());
    share.saturating_add(used.largest_bytes.saturating_sub(share / 2)).min(bytes_max)
}

fn part_of(whole: u64, part: u64, all: u64) -> u64 {
    (u128::from(whole) * u128::from(part) / u128::from(all.max(1))) as u64
}

/// A step was applied.
#[inline]
pub(super) fn count_step(cx: &mut Context, id: JournalId, before: &Totals, after: &Totals) {
    cx.counters.expirations += after.expired.saturating_sub(before.expired);
    cx.counters.evictions += after.evicted.saturating_sub(before.evicted);
    if let Some(used) = cx.caches.get_mut(&id.keyspace) {
        used.largest_bytes = used.largest_bytes.max(after.bytes);
        used.bytes = (used.bytes + after.bytes).saturating_sub(before.bytes);
        used.pinned_bytes = (used.pinned_bytes + pinned_bytes(after)).saturating_sub(pinned_bytes(before));
    }
}

/// The evictions that bring journals down to `allowed` bytes in all, the most urgent first.
fn plan(mut journals: Vec<(JournalId, Totals)>, allowed: u64) -> Vec<(JournalId, Eviction)> {
    let excess = journals.iter().map(|(_, totals)| totals.bytes).sum::<u64>().saturating_sub(allowed);
    journals.retain(|(_, totals)| excess > 0 && totals.expiring > 0);
    journals.order_by_key(|(_, totals)| totals.first_end.0);
    let Some((_, middle)) = journals.get(journals.len().saturating_sub(1) / 2) else { return Vec::new() };
    // One round takes only from the sooner half of the keys, so that a new key stays although it is the first of its journal.
    let (seconds, keys) = (journals.iter()).fold((0, 0), |(seconds, keys), (_, it)| {
        (it.end_seconds.saturating_add(seconds), keys + it.expiring)
    });
    let half_ms = (seconds / keys).saturating_mul(1_000).max(middle.first_end.0);
    let half_ms = if journals.len() == 1 { u64::MAX } else { half_ms };
    journals.retain(|(_, totals)| totals.first_end.0 <= half_ms);
    // As many journals as it takes if each loses one key of its mean size.
    let (mut count, mut freed, mut bytes) = (0, 0, 0);
    while let Some((_, totals)) = journals.get(count).filter(|_| freed < excess) {
        (count, freed, bytes) = (count + 1, freed + totals.bytes / totals.keys.max(1), bytes + totals.bytes);
    }
    let through_ms = journals.get(count).map_or(half_ms, |(_, totals)| totals.first_end.0);
    let eviction = |totals: &Totals| Eviction {
        down_to: totals.bytes.saturating_sub(part_of(excess, totals.bytes, bytes).max(1)),
        through_ms,
    };
    journals[..count].iter().map(|(id, totals)| (*id, eviction(totals))).collect()
}

/// The same for random eviction. Each journal loses its part of the excess. A part that is less than a key is
/// the chance of losing one.
fn plan_at_random(
    journals: &[(JournalId, Totals)],
    allowed: u64,
    random: &mut Random,
) -> Vec<(JournalId, Eviction)> {
    let evictable = |totals: &Totals| part_of(totals.bytes, totals.expiring, totals.keys);
    let (mut bytes, mut evictable_bytes, mut keys, mut evictions) = (0, 0, 0, Vec::new());
    for (_, totals) in journals {
        bytes += totals.bytes;
        evictable_bytes += evictable(totals);
        keys += totals.expiring;
    }
    if bytes <= allowed || keys == 0 {
        return evictions;
    }
    // Only the first few are carried out at once, so no journal may always be in front.
    let (front, back) = journals.split_at(random.below(journals.len() as u64) as usize);
    let excess = bytes - allowed;
    for (id, totals) in back.iter().chain(front).filter(|(_, totals)| totals.expiring > 0) {
        let part = part_of(excess.max(evictable_bytes / keys), evictable(totals), evictable_bytes).max(1);
        let key_bytes = (totals.bytes / totals.keys).max(1);
        if random.below(key_bytes) < part {
            let down_to = totals.bytes.saturating_sub((part - part % key_bytes).clamp(1, excess));
            evictions.push((*id, Eviction { down_to, through_ms: u64::MAX }));
        }
    }
    evictions
}

impl Journals {
    /// Measures the caches anew, and begins the sweeps that they need.
    pub(super) fn tend_caches(&mut self, cx: &mut Context) {
        cx.caches.clear();
        let keyspaces: Vec<KeyspaceId> = cx.view().extension.settings.limits.keys().copied().collect();
        keyspaces.into_iter().for_each(|keyspace| self.tend_cache(cx, keyspace));
    }
    fn tend_cache(&mut self, cx: &mut Context, keyspace: KeyspaceId) {
        let limits = cx.view().extension.settings.limits_of(keyspace);
        let (mut used, mut journals) = (CacheUse::default(), Vec::new());
        for partition in cx.partitions().filter(|partition| cx.owns(*partition)) {
            let id = JournalId { partition, keyspace };
            let totals = cx.store.journal(id).state.summary.totals;
            used.partition_count += 1;
            used.bytes += totals.bytes;
            used.pinned_bytes += pinned_bytes(&totals);
            used.largest_bytes = used.largest_bytes.max(totals.bytes);
            journals.extend((totals.keys > 0).then_some((id, totals)));
        }
        cx.caches.insert(keyspace, used);

        let is_mine = |cx: &Context, id: JournalId| self.proposer_of(cx, id) == Some(cx.me());
        let allowed = match limits.bytes_max {
            0 => u64::MAX,
            bytes_max => allowed_bytes(cx, bytes_max, used),
        };
        let is_old =
            |(_, totals): &&(JournalId, Totals)| limits.ttl_max_ms > 0 && totals.expiring < totals.keys;
        let for_old = |(id, totals): &(JournalId, Totals)| {
            let down_to =
                if used.bytes > allowed { part_of(totals.bytes, allowed, used.bytes) } else { u64::MAX };
            // A step that only removes is taken by a full disk too.
            let may_write =
                used.bytes <= allowed.saturating_add(allowed / SLACK_DIVISOR) && can_give_expiries(cx, *id);
            (may_write || used.bytes > allowed).then_some((*id, Task::LimitOldKeys { down_to, may_write }))
        };
        let mut due: Vec<_> = journals
            .iter()
            .filter(is_old)
            .filter(|it| is_mine(cx, it.0))
            .filter_map(for_old)
            .take(SWEEPS_MAX)
            .collect();
        if due.is_empty() {
            let planned = match limits.evict {
                EvictionPolicy::Soonest => plan(journals, allowed),
                EvictionPolicy::Random => plan_at_random(&journals, allowed, &mut cx.random),
            };
            let evictions = planned.into_iter().filter(|(id, _)| is_mine(cx, *id));
            due.extend(evictions.map(|(id, eviction)| (id, Task::Evict(eviction))).take(SWEEPS_MAX));
        }
        for (id, task) in due {
            self.live.get_mut(id).proposer.upkeep.task = Some((task, limits));
            self.sweep_soon(cx, id);
        }
    }
}

/// That needs the time, and room on the disks for the rewritten keys.
fn can_give_expiries(cx: &Context, id: JournalId) -> bool {
    let owners = &cx.partition(id.partition).owners;
    time_of(cx, id.partition).agreed_ms.is_some()
        && !owners.iter().any(|it| cx.peers.is_full(*it, cx.now().mono))
}
