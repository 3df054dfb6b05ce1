//! The fence behind which settings change.
//!
//! A proposer makes a step by the settings in its own view, and a voter syncs by those in its own. Owners
//! work together only if they agree on the partition's `since`. So a topology that changes such a setting
//! renews `since` in all partitions, and an owner that has missed it finds no partner among those that have
//! adopted it.

use super::{Topology, View};
use crate::base::{Epoch, MemberId, PartitionId};
use alloc::vec::Vec;

/// Whether a setting differs on which steps or votes depend. A new keyspace has no steps yet.
pub fn is_needed(old: &Topology, new: &Topology) -> bool {
    old.libraries_epoch != new.libraries_epoch || changes_steps(old, new)
}

/// Whether a step that was begun under the old settings has to be made again. New libraries do not ask for that: its
/// calls have begun before them.
pub fn changes_steps(old: &Topology, new: &Topology) -> bool {
    let (before, after) = (&old.settings, &new.settings);
    before.keyspace_events != after.keyspace_events
        || old.sharding != new.sharding
        || old.single & !new.single != 0
        || old.keyspaces.iter().any(|known| {
            before.limits_of(known.id) != after.limits_of(known.id)
                || new.keyspace(known.id).is_some_and(|it| it.durability != known.durability)
        })
}

/// No such setting has changed after this epoch.
pub fn epoch(topology: &Topology) -> Epoch {
    topology.partitions.iter().map(|state| state.since).min().unwrap_or_default()
}

/// Whether the members that lag are too few to decide a step of any partition among themselves.
pub fn holds(topology: &Topology, lagging: &[MemberId]) -> bool {
    topology.partitions.iter().all(|state| {
        state.owners.iter().filter(|owner| lagging.contains(owner)).count() <= state.owners.len() / 2
    })
}

/// The partitions whose `since` is new only because of settings, sorted. What was copied or learned of them
/// still counts. A node that has skipped an epoch cannot tell what else has happened, and gets none.
pub fn undisturbed(old: &View, new: &View) -> Vec<PartitionId> {
    let (old, new) = (&*old.topology, &*new.topology);
    let is_only_fence = (old.lineage, old.epoch.0 + 1) == (new.lineage, new.epoch.0)
        && is_needed(old, new)
        && old.members == new.members
        && old.at_risk == new.at_risk
        && old.merging == new.merging
        && old.is_learning == new.is_learning
        && old.to_merge == new.to_merge
        && old.put_back == new.put_back
        && old.recovered_epoch == new.recovered_epoch;
    let mut found = Vec::new();
    if is_only_fence {
        for (id, (old, new)) in (0..).zip(old.partitions.iter().zip(&new.partitions)) {
            if old.owners == new.owners && old.next == new.next {
                found.push(PartitionId(id));
            }
        }
    }
    found
}
