//! Reads records ahead of the transactions that need them, so that the shard's thread need not wait for the
//! disk.
//!
//! A command names its keys, and often its elements. Those are loaded when it arrives. Ranges, the pages of a
//! tree and the other keys of a script show only while it runs. It stops at the first one that would wait for
//! the disk. Then all transactions of its request get a *trial*, whose changes are dropped, and what they have
//! missed is loaded side by side.

use super::builder::RequestName;
use super::records::{Missed, read_id};
use crate::base::BTreeSet;
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::JournalId;
use crate::data::transport::DiskWait;
use crate::message::OpId;
use crate::value::Transaction;
use alloc::vec::Vec;
use bytes::Bytes;

/// Most keys of a request that are read ahead. A request with more becomes a job, which reads the others
/// itself.
const LOADED_COUNT_MAX: usize = 4_096;
/// How often records are read ahead of one request. That is enough for a key, a name, and three levels each for
/// the old and the new score. After that a request waits for the disk in place, and soon becomes a job.
const ROUND_COUNT_MAX: u8 = 8;

/// Who waits for a record.
#[derive(Debug, Clone, Copy)]
pub enum Loading {
    Request(JournalId, RequestName),
    Read(OpId),
}

/// What is read ahead of one request, or of one reader.
#[derive(Debug, Clone)]
pub struct Loads {
    /// Counts the reads that are under way.
    missing_count: u32,
    rounds_left: u8,
    /// The ids of all its reads. None is loaded twice, because the caches may not take it.
    loaded: BTreeSet<u64>,
    /// A command that chooses by chance has to choose the same in each run.
    seed: u64,
}

impl Loads {
    #[inline]
    pub fn new(cx: &mut Context) -> Loads {
        let seed = cx.draft_seeds.next_u64();
        Loads { missing_count: 0, rounds_left: ROUND_COUNT_MAX, loaded: BTreeSet::new(), seed }
    }

    pub fn is_loading(&self) -> bool {
        self.missing_count > 0
    }

    /// Whether nothing more is read ahead.
    pub fn is_over(&self) -> bool {
        self.rounds_left == 0
    }

    pub fn end(&mut self) {
        self.rounds_left = 0;
    }

    /// Notes that a read has ended. Returns whether that was the last one.
    pub fn on_loaded(&mut self) -> bool {
        self.missing_count = self.missing_count.saturating_sub(1);
        self.missing_count == 0
    }

    /// Whether a transaction may wait in place for the read of that id.
    pub(super) fn may_wait_for(&self, id: u64) -> bool {
        self.is_over() || self.loaded.contains(&id)
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    /// Counts a read, unless it was made before.
    fn add(&mut self, id: u64) -> bool {
        let is_new = self.loaded.insert(id);
        self.missing_count += u32::from(is_new);
        is_new
    }

    fn end_round(&mut self, cx: &mut Context) {
        self.rounds_left -= u8::from(self.is_loading());
        cx.transport.begin_waits(DiskWait::Read, self.missing_count);
    }
}

/// The records that are being read.
#[derive(Debug, Clone)]
pub struct Loader(Continuations<Loading>);

impl Loader {
    pub fn new() -> Loader {
        Loader(Continuations::new(PartId::Journal))
    }

    pub fn on_read(&mut self, cx: &mut Context, token: Token) -> Loading {
        cx.transport.end_wait(DiskWait::Read, true);
        self.0.take(token)
    }

    /// Has the records of transactions read that memory does not know: their keys, and once a key is known
    /// the elements that a command names.
    pub fn load_named(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        transactions: &[Transaction],
        (loads, user): (&mut Loads, Loading),
    ) {
        if loads.is_over() {
            return;
        }
        let keys = transactions.iter().flat_map(|transaction| {
            let named = transaction.commands.iter().flat_map(|command| {
                command.keys().enumerate().map(|(at, key)| (key, command.call().filter(|_| at == 0)))
            });
            transaction.watched.iter().map(|(key, _)| (key, None)).chain(named)
        });
        let (mut room, engine_key) = (LOADED_COUNT_MAX, &mut Vec::with_capacity(64));
        for (key, call) in keys.take(LOADED_COUNT_MAX) {
            cx.store.set_engine_key_of(engine_key, id, key);
            let record = self.read(cx, engine_key, (loads, user));
            if let Some((call, record)) = call.zip(record).filter(|_| room > 0) {
                call.for_each_wanted(&record, &mut |element| {
                    room = room.saturating_sub(1);
                    cx.store.set_record_key(engine_key, id, element);
                    self.read(cx, engine_key, (loads, user));
                });
            }
        }
        loads.end_round(cx);
    }

    /// Has read what a trial has missed.
    pub fn load_missed(
        &mut self,
        cx: &mut Context,
        missed: Vec<Missed>,
        (loads, user): (&mut Loads, Loading),
    ) {
        for miss in missed {
            match miss {
                Missed::Record(read) => drop(self.read(cx, read.key(), (loads, user))),
                Missed::Range(scan) if loads.add(read_id(&scan.range().from, &scan.range().to)) => {
                    cx.store.load_page(&mut cx.out, scan, self.0.add(user))
                }
                Missed::Range(_) => {}
            }
        }
        loads.end_round(cx);
    }

    /// Returns a record that is in memory, and has any other one read.
    fn read(
        &mut self,
        cx: &mut Context,
        engine_key: &[u8],
        (loads, user): (&mut Loads, Loading),
    ) -> Option<Bytes> {
        cx.store.read(engine_key).unwrap_or_else(|miss| {
            if loads.add(read_id(engine_key, &[])) {
                cx.read_later(&Bytes::copy_from_slice(engine_key), miss, self.0.add(user));
            }
            None
        })
    }
}
