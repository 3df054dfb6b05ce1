//! Prefetch: loads at once what the next inputs of a turn will need.
//!
//! Most of a small request's time is spent waiting for memory: the index, the cached row, the record and the tree of a key that
//! was not used lately are each a miss of the CPU's caches, and one leads to the next. Those of different keys do not depend on
//! each other, so here they overlap. The engine keys that this takes are kept for the requests.

use super::key::{place_in, push_cell_key, push_record_key, state_key, step_key};
use super::{JournalId, Store};
use crate::base::{KeyspaceId, PartitionId};
use crate::data::io::Wanted;
use crate::lsm::TOUCH_COUNT;
use crate::ring::{Mode, View};
use crate::value::{hash_of, key_head};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// Prefetch skips longer keys. The keys of a batch share one buffer, which stays allocated while any of them is in use.
const KEY_BYTES_MAX: usize = 128;

/// With fewer there is little to overlap.
const WORTH_COUNT: usize = 4;

/// The steps of so many messages are prefetched together, and of each step at most so many records.
const MESSAGE_COUNT: usize = 16;
const STEP_RECORD_COUNT: usize = 16;

/// The engine keys of the next inputs, in one buffer.
#[derive(Debug, Clone, Default)]
pub struct Prefetched {
    keys: Bytes,
    /// Their lengths, and 0 behind the last one.
    lengths: [u8; TOUCH_COUNT],
    taken: usize,
}

impl Store {
    /// Prefetches for input number `done` of a turn and those behind it, if it is time.
    #[inline]
    pub fn prefetch<'a, T>(
        &mut self,
        view: &View,
        done: usize,
        rest: &'a [T],
        key_of: impl Fn(&'a T) -> Option<Wanted<'a>>,
    ) {
        if done.is_multiple_of(TOUCH_COUNT) && rest.len() >= WORTH_COUNT {
            let placed = |it: Wanted<'a>| (view.partition_of(it.0, it.1), it);
            self.touch(view, rest.iter().take(TOUCH_COUNT).filter_map(key_of).map(placed));
        }
    }

    /// Prefetches keys of one partition.
    pub fn prefetch_in(&mut self, view: &View, partition: PartitionId, wanted: &[Wanted<'_>]) {
        for chunk in wanted.chunks(TOUCH_COUNT).filter(|chunk| chunk.len() >= WORTH_COUNT) {
            self.touch(view, chunk.iter().map(|it| (partition, *it)));
        }
    }

    /// Prefetches for message number `done` of a bundle and those behind it, if it is time. A message about a
    /// journal mostly brings its next step, or has the first accepted one applied.
    #[inline]
    pub fn prefetch_steps<T>(&mut self, done: usize, rest: &[T], id_of: impl Fn(&T) -> Option<JournalId>) {
        if done.is_multiple_of(MESSAGE_COUNT) && rest.len() >= WORTH_COUNT {
            self.touch_steps(rest.iter().take(MESSAGE_COUNT).filter_map(id_of));
        }
    }

    fn touch_steps(&mut self, ids: impl Iterator<Item = JournalId>) {
        let (mut hashes, mut key) =
            (SmallVec::<u64, 128>::new(), core::mem::take(&mut self.journals.scratch));
        for id in ids {
            let (journal, hash_of_step) = (self.journal(id), |index| self.db.hash(&step_key(id, index)));
            let Some((_, step)) = journal.accepted.values().next() else {
                hashes.push(hash_of_step(journal.applied().index + 1));
                continue;
            };
            let first_kept = journal.applied().index + 1 - journal.state.kept_count;
            hashes.extend_from_slice_copy(&[self.db.hash(&state_key(id)), hash_of_step(first_kept)]);
            for (record_key, _) in step.changes().take(STEP_RECORD_COUNT) {
                push_record_key(&mut key, id, journal.state.copy, record_key);
                hashes.push(self.db.hash(&key));
                key.clear();
            }
        }
        self.journals.scratch = key;
        for chunk in hashes.chunks(TOUCH_COUNT) {
            core::hint::black_box(self.db.touch(chunk, chunk));
        }
    }

    fn touch<'a>(&mut self, view: &View, wanted: impl Iterator<Item = (PartitionId, Wanted<'a>)>) {
        let (mut found, mut written, mut lengths) = ([0; TOUCH_COUNT], [0; TOUCH_COUNT], [0; TOUCH_COUNT]);
        let mut places = [(PartitionId(0), KeyspaceId(0), 0); TOUCH_COUNT];
        let (mut count, mut written_count, mut owned) = (0, 0, 0);
        let strong = view
            .topology
            .keyspaces
            .iter()
            .fold(0u16, |bits, it| bits | u16::from(it.mode == Mode::Strong) << (it.id.0 % 16));
        let mut keys = Vec::with_capacity(32 * TOUCH_COUNT);
        for (partition, (keyspace, key, is_write)) in wanted.filter(|(_, it)| it.1.len() <= KEY_BYTES_MAX) {
            let (hash, start) = (hash_of(key), keys.len());
            if strong >> (keyspace.0 % 16) & 1 == 0 {
                push_cell_key(&mut keys, partition, keyspace, hash, key);
            } else {
                let id = JournalId { partition, keyspace };
                push_record_key(&mut keys, id, self.journal(id).state.copy, &key_head(hash));
                keys.extend_from_slice(key);
            }
            found[count] = self.db.hash(&keys[start..]);
            lengths[count] = (keys.len() - start) as u8;
            if is_write {
                (written[written_count], places[written_count]) = (found[count], (partition, keyspace, hash));
                written_count += 1;
            }
            owned |= u32::from(view.owns(partition)) << count;
            count += 1;
        }
        if count == 0 {
            return;
        }
        let mut seen = self.db.touch(&found[..count], &written[..written_count]);
        for (partition, keyspace, hash) in &places[..written_count] {
            seen ^= self.trees.get(*partition, *keyspace).map_or(0, |tree| tree.touch(*hash));
        }
        let (mut lacking, mut rest) = (Vec::new(), &keys[..]);
        for index in 0..count {
            let key = rest.split_off(..usize::from(lengths[index])).unwrap_or_default();
            if owned >> index & 1 == 1 && self.db.lacks_row(found[index]) {
                lacking.push(key);
            }
        }
        if !lacking.is_empty() {
            seen ^= self.db.touch_filters(&lacking);
        }
        // The compiler would leave out loads whose result is not used.
        core::hint::black_box(seen);
        self.prefetched = Prefetched { keys: keys.into(), lengths, taken: 0 };
    }
    /// The partition and the engine key for the input that is being handled, if it was prefetched.
    #[inline]
    pub fn take_prefetched(&mut self, keyspace: KeyspaceId, key: &[u8]) -> Option<(PartitionId, Bytes)> {
        let Prefetched { keys, lengths, taken } = &mut self.prefetched;
        let length = usize::from(*lengths.get(*taken)?);
        let partition =
            place_in(&keys[..length]).filter(|it| it.keyspace == keyspace && it.key == key)?.partition;
        *taken += 1;
        Some((partition, keys.split_to(length)))
    }
}
