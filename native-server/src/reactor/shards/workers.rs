//! The threads for long transactions. A data thread gives a transaction a few milliseconds, and a worker all of its budget.
//!
//! Workers are started as they are needed, and each has a Lua state of its own. A worker never drives a shard: it holds the shard's lock
//! for one lookup at a time.

use crate::command::local::ServerInfo;
use crate::command::{CpuMeter, Lua};
use crate::reactor::node::LongWork;
use crate::reactor::node::{Job, Mail, ShardMail, ShardTables, Shared, thread_of};
use kvorum_core::data::IN_PLACE_TIME;
use kvorum_core::data::{ABANDONED_AFTER, Input, Refusal, Reply, Shard, StepJob, Tools};
use kvorum_core::value::Meter;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Instant;

/// Queues a job, and starts a worker for it if none is idle.
pub fn submit_job(node: &Arc<Shared>, job: Job) {
    node.jobs.push(job, || {
        let own = node.clone();
        thread::Builder::new().name("worker".into()).spawn(move || serve(&own)).map(drop)
    });
}

fn serve(node: &Shared) {
    while let Some(job) = node.jobs.next_job() {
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
            let mut meter = CpuMeter::start();
            let reply = match is_dropped {
                true => Reply::Refused(Refusal::ABANDONED),
                false => job(node.settings.tuning.transaction_time()),
            };
            let (mailbox, work) = (&node.mailboxes[thread_of(id)], meter.time());
            if work >= IN_PLACE_TIME {
                let long = LongWork { request: id, came_at: came, work, transaction: None, place: None };
                mailbox.send(Mail::LongWork(Box::new(long)));
            }
            mailbox.send(Mail::LargeReply(node.transit.admit(id, reply)));
        }
    }
}

fn make_step(node: &Shared, index: usize, job: StepJob, mut tables: &ShardTables) {
    let shard = &node.shards()[index];
    let lock = &mut |work: &mut dyn FnMut(&mut Shard)| {
        if node.jobs.is_closed() {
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
        libraries: &node.settings.libraries,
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
