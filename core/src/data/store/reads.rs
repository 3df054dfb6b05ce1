//! Point reads: answers from memory at once, and queues those who have to wait for the disk.
//!
//! While a key is being read from the disk, everybody else who wants it waits too. All of them go on in the order in which
//! they came, so each sees what the one before it wrote.

use super::key_map::KeyMap;
use super::{Store, key};
use crate::base::{BTreeMap, BTreeSet, PartitionId};
use crate::data::io::{Outbox, Output, Priority, ToControl, Work};
use crate::data::pending::{PartId, Token};
use crate::lsm;
use crate::value::Span;
use alloc::vec::Vec;
use bytes::Bytes;

/// Memory cannot answer a read. It is to be handed to [`Store::read_later`].
#[must_use]
pub struct Miss(pub(super) Option<lsm::TableRead>);

/// The disk could not be read.
#[derive(Debug, Clone, Copy)]
pub struct Unreadable;

/// What lies under an engine key.
pub type ReadResult = Result<Option<Bytes>, Unreadable>;

/// A disk read that has ended, and who has waited for it.
pub struct FinishedRead {
    pub engine_key: Bytes,
    pub waiters: Vec<Token>,
    value: ReadResult,
    /// The last write before it ended.
    last: lsm::Ticket,
}

/// Reads that wait for the disk.
#[derive(Debug, Clone)]
pub struct Reads {
    /// Keys that were written while they were being read. A flush may have taken the newer value out of memory again.
    overwritten: BTreeSet<Bytes>,
    /// By engine key, in the order in which they came. None is empty.
    waiting: KeyMap<Vec<Token>>,
    count: usize,
    /// Which engine key is being read, by the id of the work.
    running: BTreeMap<u64, Bytes>,
}

impl Reads {
    pub fn new(hash_seed: u64) -> Reads {
        Reads {
            waiting: KeyMap::new(hash_seed),
            count: 0,
            running: BTreeMap::new(),
            overwritten: BTreeSet::new(),
        }
    }
}

impl Reads {
    /// A key is written without waiting for its read, as the records of a decided step are. So is a cell if
    /// one waiter of the read before has begun this one, and a later waiter writes.
    #[inline]
    pub(super) fn on_written(&mut self, engine_key: &[u8]) {
        if self.count > 0 && self.waiting.contains_key(engine_key) {
            self.overwritten.insert(Bytes::copy_from_slice(engine_key));
        }
    }

    /// The same for a span of engine keys that is removed.
    pub(super) fn on_removed(&mut self, span: &Span) {
        for engine_key in self.running.values().filter(|engine_key| span.contains(engine_key)) {
            self.overwritten.insert(engine_key.clone());
        }
    }
}

impl Store {
    /// The value under `engine_key`, if memory knows it and nobody waits for it.
    #[inline]
    pub fn read(&mut self, engine_key: &[u8]) -> Result<Option<Bytes>, Miss> {
        if self.reads.waiting.contains_key(engine_key) {
            return Err(Miss(None));
        }
        self.peek(engine_key)
    }
    /// The same, even if others wait for it.
    #[inline]
    pub fn peek(&mut self, engine_key: &[u8]) -> Result<Option<Bytes>, Miss> {
        self.db.get_without_read(engine_key).map_err(|run| Miss(Some(self.db.read_from(engine_key, run))))
    }
    /// [`Store::read`] for those who will not wait: it does not prepare a disk read.
    #[inline]
    pub fn read_in_memory(&mut self, engine_key: &[u8]) -> Option<Option<Bytes>> {
        if self.reads.waiting.contains_key(engine_key) {
            None
        } else {
            self.db.get_without_read(engine_key).ok()
        }
    }
    /// Whether only the tables know a key, and nobody is reading it there.
    pub fn is_only_on_disk(&mut self, engine_key: &[u8]) -> bool {
        matches!(self.read(engine_key), Err(Miss(Some(_))))
    }
    /// Queues `token` behind all who wait for the key, and starts the disk read if it is the first.
    pub fn read_later(&mut self, out: &mut Outbox, engine_key: &Bytes, miss: Miss, token: Token) {
        self.reads.waiting.get_or_insert(engine_key, || Vec::with_capacity(1)).push(token);
        self.reads.count += 1;
        if let Miss(Some(read)) = miss {
            self.reads.running.insert(out.start(Work::Read(read, token.priority())), engine_key.clone());
        }
    }
    /// Takes the result of a disk read. `None` if the tables have changed meanwhile, and it is read again.
    pub fn on_read(&mut self, out: &mut Outbox, id: u64, done: lsm::ReadDone) -> Option<FinishedRead> {
        let engine_key = self.reads.running.remove(&id)?;
        let is_overwritten = self.reads.overwritten.remove(&engine_key[..]);
        let value = match self.db.get_in_memory(&engine_key) {
            Some(known) => Ok(known),
            None if self.db.is_current(&done) && !is_overwritten => {
                if let Ok(Some(value)) = &done.result {
                    self.db.remember(&engine_key, value);
                }
                done.result.map_err(|error| self.on_unreadable(out, error))
            }
            None => {
                let first = self.reads.waiting.get(&engine_key).and_then(|waiters| waiters.first());
                let priority = first.map_or(Priority::Foreground, |token| token.priority());
                let read = self.db.table_read(&engine_key);
                self.reads.running.insert(out.start(Work::Read(read, priority)), engine_key);
                return None;
            }
        };
        let waiters = self.reads.waiting.remove(&engine_key).unwrap_or_default();
        self.reads.count -= waiters.len();
        Some(FinishedRead { engine_key, waiters, value, last: self.last })
    }
    /// Tells the operator why a read has failed.
    pub fn on_unreadable(&mut self, out: &mut Outbox, error: lsm::Error) -> Unreadable {
        self.report_unreadable(out, None, error);
        Unreadable
    }

    /// The same with the key, if the error does not name it. Control hears of damage too.
    pub(super) fn report_unreadable(
        &mut self,
        out: &mut Outbox,
        engine_key: Option<Bytes>,
        error: lsm::Error,
    ) {
        // A value that is intact but cannot be decoded may be the same on every replica, so it is no damage.
        if matches!(error, lsm::Error::Corruption { .. }) {
            self.checkpoints.give_up();
            self.is_damaged = true;
            out.push(Output::Control(ToControl::Damaged));
        }
        out.push(Output::Unreadable { engine_key, error });
    }

    /// The value for the next waiter of a read. If one before it has written the key, memory knows better than the disk.
    pub fn value_of(&mut self, read: &FinishedRead) -> ReadResult {
        if read.last == self.last {
            return read.value.clone();
        }
        self.db.get_if_known(&read.engine_key).map_or_else(|| read.value.clone(), Ok)
    }
    /// Whether anybody waits for a cell of `partition`.
    pub fn is_reading_in(&self, partition: PartitionId) -> bool {
        let (from, to) = key::partition_range(partition);
        !self.reads.waiting.keys_where(|key, _| (&from..&to).contains(&key)).is_empty()
    }
    /// Partitions of which garbage collection has taken leaves that are due, and has not said yet what stays there.
    pub(super) fn partitions_being_swept(&self) -> Vec<PartitionId> {
        let keys = self.reads.waiting.keys_where(|_, waiters| waiters.contains(&Token::of(PartId::Gc)));
        keys.iter().filter_map(|key| Some(key::place_in(key)?.partition)).chain(self.sweeping).collect()
    }
    /// How many wait for the disk.
    pub fn read_count(&self) -> usize {
        self.reads.count
    }
}
