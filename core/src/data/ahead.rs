//! Looks ahead in a turn's inputs: what they will need is loaded all at once.
//!
//! Most of a small request's time is spent waiting for memory: the index, the row, the record and the tree of a key that was
//! not used lately are each a miss of the caches, and one leads to the next. Those of different keys do not depend on each
//! other, so here they overlap. The engine keys that this takes are kept for the requests.
//!
//! Keys that memory lacks can be read from the tables at the same time. Their requests then take the short way, without an
//! operation that waits for the disk.

use super::client::{Op, Request};
use super::io::Input;
use super::key::{place_in, push_cell_key};
use super::shard::Shard;
use crate::base::{KeyspaceId, PartitionId};
use crate::lsm::{BlockCache, TOUCH_COUNT};
use crate::message::{DataMessage, StrongMessage};
use crate::storage::Storage;
use alloc::vec::Vec;
use bytes::Bytes;

/// The look-ahead skips longer keys. The keys of a batch share one buffer, which stays allocated while any of them is in use.
const KEY_BYTES_MAX: usize = 128;

/// With fewer there is little to overlap.
const WORTH_COUNT: usize = 4;

/// The engine keys of the next inputs, in one buffer.
#[derive(Debug, Clone, Default)]
pub(super) struct Ahead {
    keys: Bytes,
    /// Their lengths, and 0 behind the last one.
    lengths: [u8; TOUCH_COUNT],
    taken: usize,
    /// A bit for each key that this node owns and has no row of.
    lacking: u32,
}

impl Ahead {
    /// The next engine key, if it is that of `key`.
    #[inline]
    fn take(&mut self, keyspace: KeyspaceId, key: &[u8]) -> Option<(PartitionId, Bytes)> {
        let length = usize::from(*self.lengths.get(self.taken)?);
        let place = place_in(&self.keys[..length]).filter(|it| it.keyspace == keyspace && it.key == key)?;
        self.taken += 1;
        Some((place.partition, self.keys.split_to(length)))
    }
}

/// A key that will be looked up, and whether it will be written.
type Wanted<'a> = (KeyspaceId, &'a [u8], bool);

/// The key that a request is about.
#[inline]
pub fn wanted_by(request: &Request) -> Option<Wanted<'_>> {
    Some((request.keyspace, request.op.key()?, !matches!(request.op, Op::Get { .. })))
}

/// The key that a message of another node is about.
#[inline]
pub fn wanted_by_input(input: &Input) -> Option<Wanted<'_>> {
    let Input::Message { message, .. } = input else { return None };
    match message {
        DataMessage::Write(write) => Some((write.keyspace, &write.key, true)),
        DataMessage::Read(read) => Some((read.keyspace, &read.key, false)),
        DataMessage::Strong(StrongMessage::Vote(vote)) => Some((vote.keyspace, &vote.key, true)),
        DataMessage::Strong(StrongMessage::Change(change)) => Some((change.keyspace, &change.key, true)),
        DataMessage::Strong(StrongMessage::Look(look)) => Some((look.keyspace, &look.key, false)),
        _ => None,
    }
}

impl Shard {
    /// To be called before each input of a turn is handled: `done` were before it, and it is the first of the `rest`. Every so
    /// often, loads what the next ones need. Changes no outcome. True if [`Shard::read_ahead`] is worth calling now.
    #[inline]
    pub fn look_ahead<'a, T>(
        &mut self,
        done: usize,
        rest: &'a [T],
        key_of: impl Fn(&'a T) -> Option<Wanted<'a>>,
    ) -> bool {
        done.is_multiple_of(TOUCH_COUNT)
            && rest.len() >= WORTH_COUNT
            && self.touch(rest.iter().take(TOUCH_COUNT).filter_map(key_of))
    }
    /// Reads from the tables what the inputs that were just looked at will need. Performs IO itself: it is for a driver that
    /// would run their [`super::Work::Read`] on the same thread. Changes no outcome.
    pub fn read_ahead(&mut self, storage: &dyn Storage, cache: &mut BlockCache) {
        let Ahead { keys, lengths, taken, lacking } = &self.ahead;
        let mut rest = &keys[..];
        let keys = (*taken..TOUCH_COUNT).filter_map(|index| {
            let key = rest.split_off(..usize::from(lengths[index]))?;
            (lacking >> index & 1 == 1).then_some(key)
        });
        self.store.db_mut().read_ahead(keys, storage, cache);
    }
    fn touch<'a>(&mut self, wanted: impl Iterator<Item = Wanted<'a>>) -> bool {
        // Without a view, partitions are not known yet.
        let Some(view) = &self.view else { return false };
        let (mut found, mut written, mut lengths) = ([0; TOUCH_COUNT], [0; TOUCH_COUNT], [0; TOUCH_COUNT]);
        let mut places = [(PartitionId(0), KeyspaceId(0), 0); TOUCH_COUNT];
        let (mut count, mut written_count, mut owned) = (0, 0, 0);
        let mut keys = Vec::with_capacity(32 * TOUCH_COUNT);
        for (keyspace, key, is_write) in wanted.filter(|(_, key, _)| key.len() <= KEY_BYTES_MAX) {
            let ((partition, hash), start) = (self.place(key), keys.len());
            push_cell_key(&mut keys, partition, keyspace, hash, key);
            found[count] = self.store.db().hash(&keys[start..]);
            lengths[count] = (keys.len() - start) as u8;
            if is_write {
                (written[written_count], places[written_count]) = (found[count], (partition, keyspace, hash));
                written_count += 1;
            }
            owned |= u32::from(view.owns(partition)) << count;
            count += 1;
        }
        if count == 0 {
            return false;
        }
        let mut seen = self.store.db().touch(&found[..count], &written[..written_count]);
        for (partition, keyspace, hash) in &places[..written_count] {
            seen ^= self.store.trees.get(*partition, *keyspace).map_or(0, |tree| tree.touch(*hash));
        }
        // The compiler would leave out loads whose result is not used.
        core::hint::black_box(seen);
        let lacks = |index: usize| u32::from(self.store.db().lacks_row(found[index])) << index;
        let lacking = owned & (0..count).fold(0, |lacking, index| lacking | lacks(index));
        self.ahead = Ahead { keys: keys.into(), lengths, taken: 0, lacking };
        // A listener is shown the steps of each read as part of its request.
        lacking != 0 && !self.trace.on()
    }
    /// The partition and the engine key for the input that is being handled.
    #[inline]
    pub(super) fn take_cell_key(&mut self, keyspace: KeyspaceId, key: &[u8]) -> (PartitionId, Bytes) {
        self.ahead.take(keyspace, key).unwrap_or_else(|| self.cell_key(keyspace, key))
    }
}
