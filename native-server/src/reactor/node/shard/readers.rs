//! The pool of threads for the reads of tables that the caches cannot answer. They wait for the disk in parallel. Results
//! come back through the shard's inbox, in any order.
//!
//! The first try already starts the disk's read, so under load a reader often finds the block in the page cache. It therefore calls
//! another thread only when it has to wait itself: switching between threads would cost more than the reads.

use super::inbox::{ShardInbox, ShardMail};
use super::scheduling::wake_without_interrupting;
use super::tables::{Lane, Read, lock};
use crate::host::disk::Reach;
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

/// The reader threads of a node.
pub struct Readers {
    /// By shard.
    inboxes: Vec<Weak<ShardInbox>>,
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
    /// Starts the first thread. `inboxes` are those of all shards, and `memory_bytes` is the node's `--memory`.
    pub fn start(
        inboxes: &[Arc<ShardInbox>],
        data_thread_count: usize,
        memory_bytes: u64,
    ) -> std::io::Result<Arc<Readers>> {
        let pool = Mutex::new(Pool { thread_count: 1, busy_count: 1, ..Pool::default() });
        let busy_count_max = data_thread_count + 1;
        let afforded = (memory_bytes / MEMORY_BYTES_EACH).clamp(THREAD_COUNT_MIN, THREAD_COUNT_MAX as u64);
        let thread_count_max = afforded as usize;
        let inboxes = inboxes.iter().map(Arc::downgrade).collect();
        let readers = Arc::new(Readers { inboxes, busy_count_max, thread_count_max, pool });
        readers.spawn().map(|()| readers)
    }
    pub(in crate::reactor) fn submit(self: &Arc<Self>, reads: impl Iterator<Item = Read>) {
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
                if let Some(inbox) = self.inboxes[read.of.shard].upgrade() {
                    inbox.send(ShardMail::Input(done));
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
