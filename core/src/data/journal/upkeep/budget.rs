//! The sweeps of a shard share one budget of keys. A sync commits all their steps at once, and applying those
//! holds up every client.

use super::SWEEP_COUNT_MAX;
use crate::base::BTreeMap;
use crate::data::store::JournalId;
use alloc::collections::VecDeque;

/// No sweep begins while so many keys are under way.
const KEY_COUNT_MAX: usize = 2_000;
/// What a sweep counts as until its keys are read, and then at least.
const UNREAD_COUNT: usize = 500;
const STEP_COUNT: usize = 16;

#[derive(Debug, Clone, Default)]
pub struct SweepBudget {
    waiting: VecDeque<JournalId>,
    /// The sweeps that are begun and not committed, with their numbers of keys.
    begun: BTreeMap<JournalId, usize>,
}

impl SweepBudget {
    /// Puts a journal at the end of the queue, if it is not there and there is room.
    pub fn enqueue(&mut self, id: JournalId) {
        if self.waiting.len() < SWEEP_COUNT_MAX && !self.waiting.contains(&id) {
            self.waiting.push_back(id);
        }
    }

    /// Returns the next journal whose sweep may begin.
    pub fn begin_next(&mut self) -> Option<JournalId> {
        let id = self.waiting.pop_front_if(|_| self.begun.values().sum::<usize>() < KEY_COUNT_MAX)?;
        self.begun.insert(id, UNREAD_COUNT);
        Some(id)
    }

    pub fn on_read(&mut self, id: JournalId, key_count: usize) {
        self.begun.insert(id, key_count.max(STEP_COUNT));
    }

    pub fn on_ended(&mut self, id: JournalId) {
        self.begun.remove(&id);
    }

    /// Stops counting the sweeps that are under way, so that one without a majority holds up no others for long.
    pub fn renew(&mut self) {
        self.begun.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{KeyspaceId, PartitionId};

    #[test]
    fn sweeps_begin_in_order_while_few_keys_are_under_way() {
        let id = |partition| JournalId { partition: PartitionId(partition), keyspace: KeyspaceId(0) };
        let mut budget = SweepBudget::default();
        [0, 1, 0, 2, 3, 4, 5, 6].into_iter().for_each(|partition| budget.enqueue(id(partition)));
        assert!(core::iter::from_fn(|| budget.begin_next()).eq([0, 1, 2, 3].map(id)));
        [(0, 1_000), (1, 1_000), (2, 0), (3, 0)]
            .into_iter()
            .for_each(|(at, keys)| budget.on_read(id(at), keys));
        assert_eq!(budget.begin_next(), None);
        budget.on_ended(id(0));
        assert!(core::iter::from_fn(|| budget.begin_next()).eq([4, 5].map(id)));
        budget.renew();
        assert_eq!(budget.begin_next(), Some(id(6)));
    }
}
