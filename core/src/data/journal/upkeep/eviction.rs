//! Plans which journals of a cache evict how much. The shard evicts from those whose keys expire soonest, or
//! from all by chance. `value/draft/eviction.rs` removes the keys.

use super::quotas::{SLACK_DIVISOR, Usage, part_of};
use crate::base::{Order, Random};
use crate::data::context::Context;
use crate::data::journal::clock::time_of;
use crate::data::store::JournalId;
use crate::data::transport::Room;
use crate::ring::{CacheLimits, EvictionPolicy};
use crate::value::{Eviction, Totals};
use alloc::vec::Vec;

/// What a sweep does for the limits of its keyspace.
#[derive(Debug, Clone, Copy)]
pub enum Task {
    Evict(Eviction),
    /// See [`crate::value::Draft::limit_old_keys`].
    LimitOldKeys {
        down_to: u64,
        may_write: bool,
    },
}

/// Returns the evictions that bring journals down to `allowed` bytes in all, the most urgent first.
fn plan_soonest(mut journals: Vec<(JournalId, Totals)>, allowed: u64) -> Vec<(JournalId, Eviction)> {
    let excess = journals.iter().map(|(_, totals)| totals.bytes).sum::<u64>().saturating_sub(allowed);
    journals.retain(|(_, totals)| excess > 0 && totals.expiring > 0);
    journals.order_by_key(|(_, totals)| totals.first_end.0);
    let Some((_, middle)) = journals.get(journals.len().saturating_sub(1) / 2) else { return Vec::new() };
    // One round takes only from the sooner half of the keys, so that a new key stays although it is the first
    // of its journal.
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

/// Plans random evictions. Each journal loses its part of the excess. A part that is less than a key is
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

/// Returns the tasks for those of a cache's `journals` that this node leads. Keys that lack an expiry come
/// first.
pub fn plan(
    cx: &mut Context,
    limits: CacheLimits,
    used: Usage,
    journals: Vec<(JournalId, Totals)>,
    is_led: &dyn Fn(&Context, JournalId) -> bool,
) -> Vec<(JournalId, Task)> {
    let allowed = if limits.bytes_max == 0 { u64::MAX } else { used.share(cx, limits.bytes_max) };
    let has_old_keys = |totals: &Totals| limits.ttl_max_ms > 0 && totals.expiring < totals.keys;
    let for_old_keys = |(id, totals): &(JournalId, Totals)| {
        let down_to =
            if used.bytes() > allowed { part_of(totals.bytes, allowed, used.bytes()) } else { u64::MAX };
        // A step that only removes is taken by a full disk too.
        let may_write =
            used.bytes() <= allowed.saturating_add(allowed / SLACK_DIVISOR) && can_give_expiries(cx, *id);
        (may_write || used.bytes() > allowed).then_some((*id, Task::LimitOldKeys { down_to, may_write }))
    };
    let with_old_keys = journals.iter().filter(|(id, totals)| has_old_keys(totals) && is_led(cx, *id));
    let tasks: Vec<_> = with_old_keys.filter_map(for_old_keys).collect();
    if !tasks.is_empty() {
        return tasks;
    }
    let evictions = match limits.evict {
        EvictionPolicy::Soonest => plan_soonest(journals, allowed),
        EvictionPolicy::Random => plan_at_random(&journals, allowed, &mut cx.random),
    };
    evictions.into_iter().filter(|(id, _)| is_led(cx, *id)).map(|(id, it)| (id, Task::Evict(it))).collect()
}

/// Whether keys can be given an expiry. That needs the time, and room on the disks for the rewritten keys.
fn can_give_expiries(cx: &Context, id: JournalId) -> bool {
    let owners = &cx.partition(id.partition).owners;
    time_of(cx, id.partition).agreed_ms.is_some()
        && !owners.iter().any(|it| cx.peers.room(*it, cx.now().mono) == Room::Full)
}
