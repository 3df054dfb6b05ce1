//! The threads for long transactions. A data thread gives a transaction a few milliseconds, and a worker all of its budget.
//!
//! Workers are started as they are needed, and each has a Lua state of its own. A worker never drives a shard: it holds the shard's lock
//! for one lookup at a time.

use super::ids::thread_of;
use super::mailbox::Mail;
use super::readers::ShardTables;
use super::shared::Shared;
use super::shared_shard::ShardMail;
use crate::command::local::ServerInfo;
use crate::command::{CpuMeter, LocalJob, Lua};
use kvorum_core::base::Micros;
use kvorum_core::data::{ABANDONED_AFTER, Input, Refusal, Reply, RequestId, Shard, StepJob, Tools};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use std::time::Instant;

/// Most jobs that run at once. Each may take the memory of a step and of a script.
const THREAD_COUNT_MAX: usize = 4;
/// A worker that has had nothing to do for so long ends, and frees its Lua state.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What a worker does.
pub enum Job {
    /// Makes a step for the shard of that index.
    Step(usize, StepJob, Arc<ShardTables>),
    /// Runs a script that has no journal, and replies to a request.
    Local { job: LocalJob, id: RequestId, came: Micros, is_abandoned: Arc<AtomicBool> },
}

/// The workers of a node.
#[derive(Default)]
pub struct Workers {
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

impl Workers {
    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Has a job run.
    pub(super) fn submit(node: &Arc<Shared>, job: Job) {
        let mut pool = node.workers.pool();
        pool.waiting.push_back(job);
        node.workers.has_job.notify_one();
        if pool.waiting.len() > pool.idle_count && pool.thread_count < THREAD_COUNT_MAX {
            let own = node.clone();
            match thread::Builder::new().name("worker".into()).spawn(move || serve(&own)) {
                Ok(_) => pool.thread_count += 1,
                Err(error) => tracing::error!("no thread can be started for a long transaction: {error}"),
            }
        }
    }
    /// Cancels the jobs that make steps.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }
    fn next_job(&self) -> Option<Job> {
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

fn serve(node: &Shared) {
    while let Some(job) = node.workers.next_job() {
        // As on a data thread: nothing may be answered from a machine in an unknown state, and no journal may wait for ever.
        catch_unwind(AssertUnwindSafe(|| run(node, job))).unwrap_or_else(|_| std::process::abort());
    }
}

fn run(node: &Shared, job: Job) {
    match job {
        Job::Step(index, job, tables) => make_step(node, index, job, &tables),
        Job::Local { job, id, came, is_abandoned } => {
            let is_dropped =
                is_abandoned.load(Ordering::Relaxed) && came + ABANDONED_AFTER <= node.clock.now().mono;
            let reply = match is_dropped {
                true => Reply::Refused(Refusal::ABANDONED),
                false => job(node.settings.tuning.transaction_time()),
            };
            node.mailboxes[thread_of(id)].send(Mail::LargeReply(node.transit.admit(id, reply)));
        }
    }
}

fn make_step(node: &Shared, index: usize, job: StepJob, mut tables: &ShardTables) {
    let shard = &node.shards()[index];
    let lock = &mut |work: &mut dyn FnMut(&mut Shard)| {
        if node.workers.is_closed.load(Ordering::SeqCst) {
            return;
        }
        work(&mut shard.lock().shard);
        if shard.needs_owner() {
            node.mailboxes[shard.owner].notify();
            // The next lookup would take the lock again before the data thread has woken.
            thread::yield_now();
        }
    };
    let interpreter = &mut Lua {
        users: &|name| node.settings.access.user(name),
        channels: &node.settings.channels,
        server: &|keyspace| ServerInfo::new(&node.settings, node.view().as_deref(), keyspace),
        began: Instant::now(),
    };
    Shard::run_job(
        job,
        lock,
        Tools { tables: &mut tables, interpreter, meter: Some(&mut CpuMeter::start()) },
    );
    node.tell_shard(index, ShardMail::Input(Input::Job(job)));
}
