//! The last deletions of keys in each journal, for the `WATCH` of a key that is absent. They are in memory only, so each journal knows
//! after which step its list is complete. An older watch fails, which costs its client a retry.
//!
//! The same holds for what became of the keys that were watched after they had expired.

use super::Store;
use super::key::JournalId;
use crate::base::{BTreeMap, Bug};
use crate::value::{Position, Version};
use alloc::collections::VecDeque;

/// Most deletions that a shard remembers.
const COUNT_MAX: usize = 65_536;
/// A shard remembers at least so many keys that were watched as expired, and at most twice as many.
const EXPIRED_COUNT: usize = 8_192;

/// Those of one journal.
#[derive(Debug, Clone, Default)]
pub struct Deletions {
    /// Steps, and hashes of keys. Oldest first.
    list: VecDeque<(Position, u32)>,
    /// All deletions of later steps are in the list.
    complete_after: Position,
}

impl Deletions {
    /// For records that are as of that step.
    pub fn after(complete_after: Position) -> Deletions {
        Deletions { list: VecDeque::new(), complete_after }
    }
}

/// The keys that clients have watched while they were expired and still stored.
#[derive(Debug, Clone, Default)]
pub struct ExpiredWatches {
    recent: ByHash,
    /// The recent ones take their place when they are [`EXPIRED_COUNT`].
    older: ByHash,
}

/// By the hash of a key: which version was deleted and by which step, once that has happened.
type ByHash = BTreeMap<(JournalId, u32), Option<(Version, Position)>>;

impl ExpiredWatches {
    #[inline]
    fn get(&self, key: (JournalId, u32)) -> Option<Option<(Version, Position)>> {
        self.recent.get(&key).or_else(|| self.older.get(&key)).copied()
    }

    /// Takes the [versions](crate::value::WriteSet::deleted_versions) that a step has deleted.
    #[inline]
    pub fn on_applied(
        &mut self,
        id: JournalId,
        step: Position,
        deleted: impl Iterator<Item = (u32, Version)>,
    ) {
        for (hash, version) in deleted {
            if let Some(known) = self.recent.get_mut(&(id, hash)).or_else(|| self.older.get_mut(&(id, hash)))
            {
                *known = Some((version, step));
            }
        }
    }
}

impl Store {
    /// See [`crate::value::Records::watch_expired`].
    pub fn watch_expired(&mut self, id: JournalId, hash: u32) {
        let ExpiredWatches { recent, older } = &mut self.journals.expired_watches;
        if recent.len() >= EXPIRED_COUNT {
            *older = core::mem::take(recent);
        }
        recent.insert((id, hash), None);
    }

    /// See [`crate::value::Records::is_watched_as_expired`].
    #[inline]
    pub fn is_watched_as_expired(&self, id: JournalId, hash: u32) -> bool {
        self.journals.expired_watches.get((id, hash)) == Some(None)
    }

    /// See [`crate::value::Records::deleted_in`].
    pub fn deleted_in(&self, id: JournalId, hash: u32, version: Version) -> Option<Position> {
        let (deleted, step) = self.journals.expired_watches.get((id, hash))??;
        (deleted == version).then_some(step)
    }

    /// See [`crate::value::Records::may_be_deleted`]. Also returns how many deletions it has looked at.
    pub fn may_be_deleted(&self, id: JournalId, hash: u32, since: Position) -> (bool, usize) {
        let Deletions { list, complete_after } = &self.journal(id).deletions;
        let mut later = list.range(list.partition_point(|(step, _)| *step <= since)..);
        let count = later.len();
        let may_be = since < *complete_after || later.any(|(_, deleted)| *deleted == hash);
        (may_be && !self.sabotage.is(Bug::WatchOverlooksDeletion), count)
    }
    /// A step deletes a key. When there are too many, each journal that has a large share forgets its older half.
    pub(super) fn note_deleted(&mut self, id: JournalId, step: Position, hash: u32) {
        let journals = &mut self.journals;
        journals.all.get_mut(id).deletions.list.push_back((step, hash));
        journals.deletion_count += 1;
        if journals.deletion_count <= COUNT_MAX {
            return;
        }
        let all = &mut journals.all;
        let (sum, count) = all
            .iter()
            .map(|(_, journal)| journal.deletions.list.len())
            .filter(|length| *length > 0)
            .fold((0, 0), |(sum, count), length| (sum + length, count + 1));
        journals.deletion_count = sum;
        for id in all.ids(&|_, journal| journal.deletions.list.len() * 2 * count > sum) {
            let Deletions { list, complete_after } = &mut all.get_mut(id).deletions;
            let forgotten = list.len().div_ceil(2);
            *complete_after = list[forgotten - 1].0.max(*complete_after);
            list.drain(..forgotten);
            list.shrink_to(2 * forgotten);
            journals.deletion_count -= forgotten;
        }
    }
}
