//! Reads records ahead of the transactions that need them, so that the shard's thread need not wait for the
//! disk.
//!
//! A command names its keys, and often its elements. The pages of a tree show only one after the other. So
//! while transactions keep missing memory, each is tried beforehand, and the first record that it misses is
//! read.

use super::builder::RequestName;
use super::records::Misses;
use super::setting::Setting;
use crate::base::BTreeSet;
use crate::data::context::Context;
use crate::data::journal::upkeep::Quotas;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::{JournalId, Store};
use crate::data::transport::DiskWait;
use crate::message::OpId;
use crate::value::{Entries, Records, Span, Stop, Transaction};
use alloc::vec::Vec;
use bytes::Bytes;
use core::cell::RefCell;

/// Most keys of a request that are read ahead. A request with more becomes a job, which reads the others
/// itself.
const LOADED_COUNT_MAX: usize = 4_096;
/// How often records are read ahead of one transaction: its key, a name, and two levels each for the old and
/// the new score.
pub const LOAD_COUNT_MAX: u8 = 6;

/// Who waits for a record.
#[derive(Debug, Clone, Copy)]
pub enum Loading {
    Request(JournalId, RequestName),
    Read(OpId),
}

/// The records that are being read.
#[derive(Debug, Clone)]
pub struct Loader(Continuations<Loading>);

/// The records that are in memory. It lists the others that were looked up.
struct Trial<'a> {
    store: &'a mut Store,
    id: JournalId,
    missed: Vec<Bytes>,
}

impl Records for Trial<'_> {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        self.store.record(self.id, record_key).map_err(|_| {
            self.missed.push(Bytes::copy_from_slice(record_key));
            Stop::NotInMemory
        })
    }

    fn scan(&mut self, _: &mut Span, _: bool, _: u32) -> Result<Entries, Stop> {
        Err(Stop::NotInMemory)
    }
}

/// Returns the record keys at which commands on collections stop. All commands together have the time of one.
fn first_misses(
    cx: &mut Context,
    quotas: &Quotas,
    id: JournalId,
    transactions: &[Transaction],
) -> Vec<Bytes> {
    let mut calls =
        transactions.iter().flat_map(Transaction::calls).filter(|it| !it.definition.is_basic).peekable();
    if calls.peek().is_none() {
        return Vec::new();
    }
    let (setting, mut trial) =
        (Setting::of(cx, quotas, id), Trial { store: &mut cx.store, id, missed: Vec::new() });
    let mut draft = setting.draft(&mut trial, setting.last().name, None);
    for call in calls.take(LOADED_COUNT_MAX) {
        draft.begin();
        let _ = call.run(&mut draft);
        draft.end(false);
    }
    trial.missed
}

impl Loader {
    pub fn new() -> Loader {
        Loader(Continuations::new(PartId::Journal))
    }

    pub fn on_read(&mut self, cx: &mut Context, token: Token) -> Loading {
        cx.transport.end_wait(DiskWait::Read, true);
        self.0.take(token)
    }

    /// Has the records of transactions read that memory does not know: their keys, and once a key is known
    /// the elements that a command names. Returns how many those are.
    pub fn load(
        &mut self,
        cx: &mut Context,
        (quotas, misses): (&Quotas, &mut Misses),
        id: JournalId,
        transactions: &[Transaction],
        user: Loading,
    ) -> u32 {
        // A key is waited for once, however many commands name it.
        let missed = RefCell::new(BTreeSet::new());
        let mut read = |cx: &mut Context, engine_key: Bytes| {
            cx.store.read(&engine_key).unwrap_or_else(|miss| {
                if missed.borrow_mut().insert(engine_key.clone()) {
                    cx.read_later(&engine_key, miss, self.0.add(user));
                }
                None
            })
        };
        let keys = transactions.iter().flat_map(|transaction| {
            let named = transaction.commands.iter().flat_map(|command| {
                command.keys().enumerate().map(|(at, key)| (key, command.call().filter(|_| at == 0)))
            });
            transaction.watched.iter().map(|(key, _)| (key, None)).chain(named)
        });
        let mut room = LOADED_COUNT_MAX;
        for (key, call) in keys.take(LOADED_COUNT_MAX) {
            let record = read(cx, cx.store.engine_key_of(id, key));
            if let Some((call, record)) = call.zip(record).filter(|_| room > 0) {
                let wanted = call.wanted(&record);
                room = room.saturating_sub(wanted.len());
                wanted.iter().for_each(|element| drop(read(cx, cx.store.record_key(id, element))));
            }
        }
        if missed.borrow().is_empty() && misses.is_cold(cx.now().mono) {
            for record_key in first_misses(cx, quotas, id, transactions) {
                misses.note_cold(cx.now().mono);
                read(cx, cx.store.record_key(id, &record_key));
            }
        }
        let count = missed.borrow().len() as u32;
        cx.transport.begin_waits(DiskWait::Read, count);
        count
    }
}
