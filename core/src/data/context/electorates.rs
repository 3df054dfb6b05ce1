//! The acceptors of each partition's journals, worked out once for a topology.

use crate::base::{BTreeMap, Bug, PartitionId, Sabotage};
use crate::quorum::Electorate;
use crate::ring::View;
use alloc::{sync::Arc, vec::Vec};

/// Derived from a view. Partitions with the same owners share one entry.
#[derive(Debug, Clone, Default)]
pub struct Electorates(Vec<Arc<Electorate>>);

impl Electorates {
    /// Follows a view that takes the place of `old`.
    pub fn follow(&mut self, old: Option<&View>, view: &View, sabotage: Sabotage) {
        if old.is_some_and(|old| {
            old.topology == view.topology && old.topology.is_learning == view.topology.is_learning
        }) {
            return;
        }
        let is_refilling = view.topology.member(view.me).is_some_and(|member| member.refilling);
        let mut shared = BTreeMap::new();
        self.0.clear();
        for (number, state) in (0..).zip(&view.topology.partitions) {
            let is_broken = (sabotage.is(Bug::MoveDecidedByOldOwners) && !is_refilling)
                || (sabotage.is(Bug::LostStoreVotes) && state.next.is_empty());
            let electorate = shared.entry((&state.owners, &state.next)).or_insert_with(|| {
                let sound = Electorate::of_journals(view, PartitionId(number)).filter(|_| !is_broken);
                Arc::new(sound.unwrap_or_else(|| Electorate::new(state.owners.iter().copied())))
            });
            self.0.push(electorate.clone());
        }
    }

    #[inline]
    pub fn of(&self, partition: PartitionId) -> &Arc<Electorate> {
        &self.0[usize::from(partition.0)]
    }
}
