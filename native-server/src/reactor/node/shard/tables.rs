//! The tables of a shard with their block cache, which data threads, readers and workers all read. A data thread tries each
//! read with the caches alone. A miss becomes a [`Read`] for the reader threads.

use crate::host::disk::{Reach, TableView, Tables};
use kvorum_core::data::{Input, Priority, TableWork, WorkDone};
use kvorum_core::lsm::{BlockCache, CacheShards, Scan, TableRead};
use std::sync::{Arc, Mutex, MutexGuard};

/// What the reads of one shard need.
pub struct ShardTables {
    pub(super) shard: usize,
    pub(super) tables: Arc<Tables>,
    cache: Mutex<BlockCache>,
}

/// What is read.
pub enum Query {
    Key(TableRead),
    Range(Scan),
}

/// A read that has to wait for the disk.
pub struct Read {
    pub(super) id: u64,
    pub(super) query: Query,
    pub(super) lane: Lane,
    pub(super) of: Arc<ShardTables>,
}

/// The first lanes are served first, and have few threads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Large values: each of them takes its memory while it is read.
    Large,
    Background,
    Foreground,
}

/// A shard does these reads only for what a step needs beyond the keys that its requests name.
impl kvorum_core::data::Tables for &ShardTables {
    fn read(&mut self, work: &mut TableWork<'_>) {
        work(&self.tables.view(Reach::AllBlocks), *self);
    }

    fn try_read(&mut self, work: &mut TableWork<'_>) -> bool {
        let view = self.tables.view(Reach::PageCache);
        work(&view, *self);
        view.needed().is_none()
    }
}

impl ShardTables {
    /// Of the shard of that index.
    pub fn new(shard: usize, tables: Arc<Tables>, cache: BlockCache) -> Arc<ShardTables> {
        Arc::new(ShardTables { shard, tables, cache: Mutex::new(cache) })
    }
    /// Its block cache.
    pub fn cache(&self) -> MutexGuard<'_, BlockCache> {
        lock(&self.cache)
    }
    /// The result, if the caches have all that it takes.
    #[expect(
        clippy::result_large_err,
        reason = "a miss is no rare error, and the read goes straight into a queue"
    )]
    pub(in crate::reactor) fn try_read(
        self: &Arc<Self>,
        id: u64,
        query: Query,
        priority: Priority,
    ) -> Result<Input, Read> {
        self.read(id, &query, &self.tables.view(Reach::PageCache)).map_err(|needed| {
            let lane = match (needed, priority) {
                (Reach::AllBlocks, _) => Lane::Large,
                (_, Priority::Background) => Lane::Background,
                (_, Priority::Foreground) => Lane::Foreground,
            };
            Read { id, query, lane, of: self.clone() }
        })
    }
    /// Waits for the disk until the caches have the blocks of a read.
    pub fn load(&self, read: &TableRead) {
        read.run_shared(&self.tables.view(Reach::AllBlocks), self);
    }
    /// `Err` is the reach that the read needs.
    pub(super) fn read(&self, id: u64, query: &Query, view: &TableView<'_>) -> Result<Input, Reach> {
        let done = match query {
            Query::Key(read) => WorkDone::Read(read.run_shared(view, self)),
            Query::Range(scan) => WorkDone::Scan(scan.run_shared(view, self)),
        };
        view.needed().map_or(Ok(Input::Work { id, done }), Err)
    }
}

impl CacheShards for ShardTables {
    fn with(&self, _: u32, work: &mut dyn FnMut(&mut BlockCache)) {
        work(&mut self.cache());
    }
}

/// After a panic under a lock, its content may be in any state.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}
