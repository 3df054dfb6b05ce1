//! The queue of long transactions, and the count of the worker threads that take from it. `shards/workers.rs` runs them.

use super::shard::ShardTables;
use crate::command::LocalJob;
use kvorum_core::base::Micros;
use kvorum_core::data::{RequestId, StepJob};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Most jobs that run at once. Each may take the memory of a step and of a script.
const THREAD_COUNT_MAX: usize = 4;
/// A worker that has had nothing to do for this long ends, and frees its Lua state.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What a worker does.
pub enum Job {
    /// Makes a step for the shard of that index.
    Step(usize, StepJob, Arc<ShardTables>),
    /// Runs a script that has no journal, and replies to a request.
    Local { job: LocalJob, id: RequestId, came: Micros, is_abandoned: Arc<AtomicBool> },
}

/// The jobs of a node that wait for a worker.
#[derive(Default)]
pub struct JobQueue {
    pool: Mutex<Pool>,
    has_job: Condvar,
    /// The node ends: no worker takes a shard's lock any more.
    is_closed: AtomicBool,
}

#[derive(Default)]
struct Pool {
    /// Oldest first.
    waiting: VecDeque<Job>,
    thread_count: usize,
    idle_count: usize,
}

impl JobQueue {
    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Queues a job. Calls `start_worker` if there are more jobs than idle workers, and room for another.
    pub(in crate::reactor) fn push(&self, job: Job, start_worker: impl FnOnce() -> std::io::Result<()>) {
        let mut pool = self.pool();
        pool.waiting.push_back(job);
        self.has_job.notify_one();
        if pool.waiting.len() > pool.idle_count && pool.thread_count < THREAD_COUNT_MAX {
            match start_worker() {
                Ok(()) => pool.thread_count += 1,
                Err(error) => tracing::error!("no thread can be started for a long transaction: {error}"),
            }
        }
    }
    /// Cancels the jobs that make steps.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }
    pub(in crate::reactor) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }
    /// Waits for a job. `None` tells an idle worker to end.
    pub(in crate::reactor) fn next_job(&self) -> Option<Job> {
        let mut pool = self.pool();
        pool.idle_count += 1;
        let waited = self.has_job.wait_timeout_while(pool, IDLE_TIMEOUT, |pool| pool.waiting.is_empty());
        let (mut pool, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let job = pool.waiting.pop_front();
        pool.idle_count -= 1;
        pool.thread_count -= usize::from(job.is_none());
        job
    }
}
