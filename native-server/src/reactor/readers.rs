//! Reads of tables. A data thread tries each with the caches alone, and hands the rest to a pool of reader threads, which wait for
//! the disk side by side. Results come back through the shard's inbox, in any order.
//!
//! The first try already starts the disk's read, so under load a reader often finds the block in the page cache. It therefore calls
//! another thread only when it has to wait itself: switching between threads would cost more than the reads.

use super::ShardMail;
use super::scheduling::wake_without_interrupting;
use super::shared::Shared;
use crate::host::disk::{Reach, TableView, Tables};
use kvorum_core::data::{Input, Priority, TableWork, WorkDone};
use kvorum_core::lsm::{BlockCache, CacheShards, Scan, TableRead};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

/// Most reads in flight. Threads are started as they are needed.
const THREAD_COUNT_MAX: usize = 64;
/// A small node has fewer, for each thread holds memory of its own: one for so much of `--memory`, but at least 16.
const MEMORY_BYTES_EACH: u64 = 4 << 20;
const THREAD_COUNT_MIN: u64 = 16;
/// Most reads in flight of each [`Lane`].
const RUNNING_MAX: [usize; 3] = [2, 8, THREAD_COUNT_MAX];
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
    pub(super) fn try_read(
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
    fn read(&self, id: u64, query: &Query, view: &TableView<'_>) -> Result<Input, Reach> {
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
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|_| std::process::abort())
}

/// The reader threads of a node.
pub struct Readers {
    node: Weak<Shared>,
    /// With so many busy threads, no other one is called.
    busy_count_max: usize,
    thread_count_max: usize,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    /// By lane, oldest first.
    waiting: [VecDeque<Read>; 3],
    running: [usize; 3],
    thread_count: usize,
    /// The last one to fall asleep is woken first, so that spare threads end and give their memory back.
    sleeping: Vec<Thread>,
    /// Threads that neither sleep nor wait for the disk.
    busy_count: usize,
}

impl Pool {
    fn next_lane(&self) -> Option<usize> {
        (0..RUNNING_MAX.len())
            .find(|lane| !self.waiting[*lane].is_empty() && self.running[*lane] < RUNNING_MAX[*lane])
    }
    fn take(&mut self) -> Option<Read> {
        let lane = self.next_lane()?;
        self.running[lane] += 1;
        self.waiting[lane].pop_front()
    }
}

impl Readers {
    /// Starts the first thread.
    pub fn start(node: &Arc<Shared>) -> std::io::Result<Arc<Readers>> {
        let pool = Mutex::new(Pool { thread_count: 1, busy_count: 1, ..Pool::default() });
        let busy_count_max = node.mailboxes.len() + 1;
        let afforded =
            (node.settings.memory_bytes / MEMORY_BYTES_EACH).clamp(THREAD_COUNT_MIN, THREAD_COUNT_MAX as u64);
        let thread_count_max = afforded as usize;
        let readers =
            Arc::new(Readers { node: Arc::downgrade(node), busy_count_max, thread_count_max, pool });
        readers.spawn().map(|()| readers)
    }
    pub(super) fn submit(self: &Arc<Self>, reads: impl Iterator<Item = Read>) {
        let mut pool = lock(&self.pool);
        reads.for_each(|read| pool.waiting[read.lane as usize].push_back(read));
        self.wake_one(pool);
    }
    /// Wakes or starts a thread, if a read may begin and too few are busy.
    fn wake_one(self: &Arc<Self>, mut pool: MutexGuard<'_, Pool>) {
        let is_wanted = pool.busy_count < self.busy_count_max && pool.next_lane().is_some();
        if !is_wanted || (pool.sleeping.is_empty() && pool.thread_count == self.thread_count_max) {
            return;
        }
        let sleeper = pool.sleeping.pop();
        pool.busy_count += 1;
        pool.thread_count += usize::from(sleeper.is_none());
        drop(pool);
        match sleeper {
            Some(thread) => thread.unpark(),
            None if self.spawn().is_ok() => {}
            // Those that there are do the work.
            None => {
                let mut pool = lock(&self.pool);
                (pool.thread_count, pool.busy_count) = (pool.thread_count - 1, pool.busy_count - 1);
                pool.sleeping.iter().for_each(Thread::unpark);
            }
        }
    }
    fn spawn(self: &Arc<Self>) -> std::io::Result<()> {
        let (readers, named) = (self.clone(), thread::Builder::new().name("reader".into()));
        named.stack_size(STACK_BYTES).spawn(move || readers.serve()).map(drop)
    }
    fn serve(self: Arc<Self>) {
        wake_without_interrupting();
        let (me, mut pool, mut is_spare) = (thread::current(), lock(&self.pool), false);
        loop {
            // A thread that is still listed woke by itself, so it is not counted as busy yet.
            if let Some(at) = pool.sleeping.iter().rposition(|thread| thread.id() == me.id()) {
                pool.sleeping.remove(at);
                pool.busy_count += 1;
            }
            while let Some(read) = pool.take() {
                drop(pool);
                (pool, is_spare) = (self.run(read), false);
            }
            pool.busy_count -= 1;
            if is_spare && !pool.sleeping.is_empty() {
                return pool.thread_count -= 1;
            }
            pool.sleeping.push(me.clone());
            drop(pool);
            let since = Instant::now();
            thread::park_timeout(IDLE_TIMEOUT);
            (pool, is_spare) = (lock(&self.pool), since.elapsed() >= IDLE_TIMEOUT);
        }
    }
    /// Hands the result to the shard, or queues the read again if it has met a large value outside that lane.
    fn run(self: &Arc<Self>, read: Read) -> MutexGuard<'_, Pool> {
        let (lane, has_waited) = (read.lane, Cell::new(false));
        let call_another = || {
            has_waited.set(true);
            let mut pool = lock(&self.pool);
            pool.busy_count -= 1;
            self.wake_one(pool);
        };
        let reach = if lane == Lane::Large { Reach::AllBlocks } else { Reach::SmallBlocks };
        let done = read.of.read(read.id, &read.query, &read.of.tables.view(reach).before_wait(&call_another));
        let large = match done {
            Ok(done) => {
                if let Some(node) = self.node.upgrade() {
                    node.tell_shard(read.of.shard, ShardMail::Input(done));
                }
                drop(read); // It may hold the last reference to a memtable, which takes long to free.
                None
            }
            Err(_) => Some(Read { lane: Lane::Large, ..read }),
        };
        let mut pool = lock(&self.pool);
        pool.running[lane as usize] -= 1;
        pool.busy_count += usize::from(has_waited.get());
        pool.waiting[Lane::Large as usize].extend(large);
        pool
    }
}
