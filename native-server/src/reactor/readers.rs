//! Reads of tables. A data thread tries each with the caches alone, and hands the rest to a pool of reader threads, which wait for
//! the disk side by side. Results come back through the shard's inbox, in any order.

use super::ShardMail;
use super::scheduling::wake_without_interrupting;
use super::shared::Shared;
use crate::disk::{Reach, Tables};
use kvorum_core::data::{Input, Priority, WorkDone};
use kvorum_core::lsm::{BlockCache, CacheShards, Scan, TableRead};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Weak};
use std::time::Duration;

/// Most reads in flight. Threads are started as they are needed.
const THREAD_COUNT_MAX: usize = 64;
/// Most reads in flight of each [`Lane`].
const RUNNING_MAX: [usize; 3] = [2, 8, THREAD_COUNT_MAX];
/// Most threads that are woken at once. Each wakes others if reads are left, so that a data thread need not.
const WAKING_COUNT_MAX: usize = 2;
/// A thread ends that had nothing to read for so long, unless it is the last one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
const STACK_BYTES: usize = 256 << 10;

/// What the reads of one shard need.
pub struct ShardTables {
    shard: usize,
    tables: Arc<Tables>,
    cache: Mutex<BlockCache>,
}

/// What is read.
pub enum Query {
    Key(TableRead),
    Range(Scan),
}

/// A read that has to wait for the disk.
pub struct Read {
    id: u64,
    query: Query,
    lane: Lane,
    of: Arc<ShardTables>,
}

/// The first lanes are served first, and have few threads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// Large values: each of them takes its memory while it is read.
    Large,
    Background,
    Foreground,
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
    pub(super) fn try_read(
        self: &Arc<Self>,
        id: u64,
        query: Query,
        priority: Priority,
    ) -> Result<Input, Read> {
        self.read(id, &query, Reach::PageCache).map_err(|needed| {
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
    fn read(&self, id: u64, query: &Query, reach: Reach) -> Result<Input, Reach> {
        let view = self.tables.view(reach);
        let done = match query {
            Query::Key(read) => WorkDone::Read(read.run_shared(&view, self)),
            Query::Range(scan) => WorkDone::Scan(scan.run_shared(&view, self)),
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
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}

/// The reader threads of a node.
pub struct Readers {
    node: Weak<Shared>,
    pool: Mutex<Pool>,
    has_work: Condvar,
}

#[derive(Default)]
struct Pool {
    /// By lane, oldest first.
    waiting: [VecDeque<Read>; 3],
    running: [usize; 3],
    thread_count: usize,
    /// Threads that sleep or are starting.
    idle_count: usize,
    /// Those of them that are about to look for a read.
    waking_count: usize,
}

impl Pool {
    fn startable(&self, lane: usize) -> usize {
        self.waiting[lane].len().min(RUNNING_MAX[lane] - self.running[lane])
    }
    fn take(&mut self) -> Option<Read> {
        let lane = (0..RUNNING_MAX.len()).find(|lane| self.startable(*lane) > 0)?;
        self.running[lane] += 1;
        self.waiting[lane].pop_front()
    }
    fn end_idling(&mut self) {
        self.idle_count -= 1;
        self.waking_count = self.waking_count.saturating_sub(1);
    }
}

impl Readers {
    /// Starts the first thread.
    pub fn start(node: &Arc<Shared>) -> std::io::Result<Arc<Readers>> {
        let pool = Mutex::new(Pool { thread_count: 1, idle_count: 1, waking_count: 1, ..Pool::default() });
        let readers = Arc::new(Readers { node: Arc::downgrade(node), pool, has_work: Condvar::new() });
        readers.spawn().map(|()| readers)
    }
    pub(super) fn submit(self: &Arc<Self>, reads: impl Iterator<Item = Read>) {
        let mut pool = lock(&self.pool);
        reads.for_each(|read| pool.waiting[read.lane as usize].push_back(read));
        self.wake(pool);
    }
    /// Wakes or starts threads for the reads that may begin.
    fn wake(self: &Arc<Self>, mut pool: MutexGuard<'_, Pool>) {
        let startable: usize = (0..RUNNING_MAX.len()).map(|lane| pool.startable(lane)).sum();
        let wanted = startable.min(WAKING_COUNT_MAX).saturating_sub(pool.waking_count);
        let woken = wanted.min(pool.idle_count.saturating_sub(pool.waking_count));
        let started = (wanted - woken).min(THREAD_COUNT_MAX - pool.thread_count);
        pool.thread_count += started;
        pool.idle_count += started;
        pool.waking_count += woken + started;
        drop(pool);
        (0..woken).for_each(|_| self.has_work.notify_one());
        // Without another thread, those that there are do the work.
        for _ in (0..started).filter(|_| self.spawn().is_err()) {
            let mut pool = lock(&self.pool);
            pool.thread_count -= 1;
            pool.end_idling();
            self.has_work.notify_one();
        }
    }
    fn spawn(self: &Arc<Self>) -> std::io::Result<()> {
        let (readers, named) = (self.clone(), std::thread::Builder::new().name("reader".into()));
        named.stack_size(STACK_BYTES).spawn(move || readers.serve()).map(drop)
    }
    fn serve(self: Arc<Self>) {
        wake_without_interrupting();
        let (mut pool, mut has_timed_out) = (lock(&self.pool), false);
        loop {
            pool.end_idling();
            while let Some(read) = pool.take() {
                self.wake(pool);
                let lane = read.lane as usize;
                let large = self.run(read);
                (pool, has_timed_out) = (lock(&self.pool), false);
                pool.running[lane] -= 1;
                pool.waiting[Lane::Large as usize].extend(large);
            }
            if has_timed_out && pool.thread_count - pool.waking_count > 1 {
                return pool.thread_count -= 1;
            }
            pool.idle_count += 1;
            let woken =
                self.has_work.wait_timeout(pool, IDLE_TIMEOUT).unwrap_or_else(|_| std::process::abort());
            (pool, has_timed_out) = (woken.0, woken.1.timed_out());
        }
    }
    /// Hands the result to the shard. Returns the read if it has met a large value outside that lane.
    fn run(&self, read: Read) -> Option<Read> {
        let reach = if read.lane == Lane::Large { Reach::AllBlocks } else { Reach::SmallBlocks };
        let Ok(done) = read.of.read(read.id, &read.query, reach) else {
            return Some(Read { lane: Lane::Large, ..read });
        };
        self.node.upgrade()?.tell_shard(read.of.shard, ShardMail::Input(done));
        None
    }
}
