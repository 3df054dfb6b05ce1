//! Point reads. A look-up is answered from memory, or becomes a [`TableRead`] that any thread can run.

use super::{
    Error, Event,
    cache::{BlockCache, Cache, CacheShards},
    entry::{Kind, key_hash},
    table::{self, Loader},
    version::{Run, Version},
};
use crate::storage::Storage;
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// What a lookup found in memory, or the read that finds out.
#[derive(Debug, Clone)]
pub enum Lookup {
    /// This value.
    Found(Bytes),
    /// Nothing.
    Absent,
    /// Memory does not tell: run this.
    OnDisk(TableRead),
}

/// How many of the newest runs a read can skip, because their filters have denied its key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FirstRun(pub(super) usize);

/// A point read of tables. Holds what it needs of the version it was made from.
#[derive(Debug, Clone)]
pub struct TableRead {
    pub(super) key: Bytes,
    pub(super) version: Arc<Version>,
    pub(super) first_run: FirstRun,
    pub(super) space: u32,
    pub(super) removals: u64,
    /// Of the largest record that can have a row.
    pub(super) row_bytes_max: usize,
    /// Somebody listens: the steps are told.
    pub(super) is_listened: bool,
}

/// A finished point read.
#[derive(Debug, Clone)]
pub struct ReadDone {
    /// What it found.
    pub result: Result<Option<Bytes>, Error>,
    /// How it went, if somebody listens.
    pub events: Vec<Event>,
    /// How often a range of keys had been removed when it began.
    pub(super) removals: u64,
}

impl TableRead {
    /// Finishes the read.
    pub fn run(&self, storage: &dyn Storage, cache: &mut BlockCache) -> ReadDone {
        self.finish(storage, Cache::Own(cache))
    }
    /// The same with a cache that threads share.
    pub fn run_shared(&self, storage: &dyn Storage, cache: &dyn CacheShards) -> ReadDone {
        self.finish(storage, Cache::Shared(cache))
    }
    fn finish(&self, storage: &dyn Storage, cache: Cache<'_>) -> ReadDone {
        let mut events = Vec::new();
        let mut loader = Loader { storage, cache, space: self.space };
        let result = look_up(
            self.version.runs().skip(self.first_run.0),
            &mut loader,
            &self.key,
            self.row_bytes_max,
            |event| {
                if self.is_listened {
                    events.push(event);
                }
            },
        );
        ReadDone { result, events, removals: self.removals }
    }
    /// Which key it looks up.
    pub fn key(&self) -> &Bytes {
        &self.key
    }
}

/// Asks the runs for a key, newest first.
pub(super) fn look_up<'a>(
    runs: impl Iterator<Item = &'a Arc<Run>>,
    loader: &mut Loader<'_>,
    key: &[u8],
    row_bytes_max: usize,
    mut note: impl FnMut(Event),
) -> Result<Option<Bytes>, Error> {
    let hash = key_hash(key);
    for run in runs {
        let Some(table) = run.table_of(key) else { continue };
        let note = |step| note(Event::Read { step, table: table.number });
        match table::get(loader, table, key, hash, row_bytes_max, note)? {
            Some((kind, value)) => return Ok((kind != Kind::Deleted).then_some(value)),
            None if table.ranges.covers(key) => break,
            None => {}
        }
    }
    Ok(None)
}
