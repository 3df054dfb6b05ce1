//! The threads that write a shard's files: one for the log, one for flushes and one for compactions. The thread that
//! drives the shard never waits for a sync; finished work comes back through the shard's inbox.

use super::inbox::{ShardInbox, ShardMail};
use super::scheduling::wake_without_interrupting;
use crate::host::disk::Disk;
use crate::reactor::node::histogram::Histogram;
use kvorum_core::data::{Input, KeptWrite, WorkDone};
use kvorum_core::lsm::{BlockCache, Job, JobKind, LogSync, LogWrite};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, Weak};
use std::time::Instant;

/// A job pauses after about this many bytes, so that short jobs on its thread get their turn.
const SLICE_BYTES: u64 = 1 << 20;
/// Blocks a job thread keeps: it reads each once.
const JOB_CACHE_BYTES: u64 = 1 << 20;

enum SyncWork {
    Write(LogWrite),
    Sync(LogSync),
    Keep(u64, KeptWrite),
    /// A job has ended, and may have removed log segments that this thread has open.
    CloseRemoved,
}

/// The channels to the threads.
pub struct DiskWorkers {
    syncs: Sender<SyncWork>,
    /// Flushes, and the short jobs that writes wait for.
    flushes: Sender<(u64, Job)>,
    /// Compactions, and the removal of files.
    compactions: Sender<(u64, Job)>,
}

impl DiskWorkers {
    /// Starts the threads for the shard of that index. They end when its inbox is dropped.
    pub fn start(
        shard: usize,
        disk: &Disk,
        inbox: &Arc<ShardInbox>,
        sync_times: Arc<Histogram>,
    ) -> std::io::Result<DiskWorkers> {
        let ((syncs, sync_works), (flushes, flush_works)) = (channel(), channel());
        let (compactions, compaction_works) = channel();
        let named = |name: &str| std::thread::Builder::new().name(format!("{name}-{shard}"));
        let (own, to_shard) = (disk.clone(), Arc::downgrade(inbox));
        named("sync").spawn(move || sync_loop(own, &sync_works, &to_shard, &sync_times))?;
        for (name, works) in [("flush", flush_works), ("compact", compaction_works)] {
            let (own, to_shard, to_sync) = (disk.clone(), Arc::downgrade(inbox), syncs.clone());
            named(name).spawn(move || job_loop(own, &works, &to_sync, &to_shard))?;
        }
        Ok(DiskWorkers { syncs, flushes, compactions })
    }
    /// Writes and syncs the log on the sync thread. If that thread has ended, the node is stopping, and no result comes.
    pub fn write(&self, write: LogWrite) {
        let _ = self.syncs.send(SyncWork::Write(write));
    }
    /// Syncs the log on the sync thread.
    pub fn sync(&self, sync: LogSync) {
        let _ = self.syncs.send(SyncWork::Sync(sync));
    }
    /// Writes and syncs state of the control plane on the sync thread.
    pub fn keep(&self, id: u64, write: KeptWrite) {
        let _ = self.syncs.send(SyncWork::Keep(id, write));
    }
    /// Runs a job on the thread for its kind.
    pub fn run(&self, id: u64, job: Job) {
        let thread = match job.kind() {
            JobKind::Flush | JobKind::Install | JobKind::Prepare => &self.flushes,
            JobKind::Compaction | JobKind::Remove => &self.compactions,
        };
        let _ = thread.send((id, job));
    }
}

/// Returns a result to the shard; false when the node is gone.
fn hand_back(inbox: &Weak<ShardInbox>, input: Input) -> bool {
    inbox.upgrade().map(|inbox| inbox.send(ShardMail::Input(input))).is_some()
}

fn sync_loop(mut disk: Disk, works: &Receiver<SyncWork>, inbox: &Weak<ShardInbox>, times: &Histogram) {
    wake_without_interrupting();
    while let Ok(work) = works.recv() {
        let start = Instant::now();
        let done = match work {
            SyncWork::Write(write) => Input::Log(write.run(&mut disk)),
            SyncWork::Sync(sync) => Input::LogSync(sync.run(&mut disk)),
            SyncWork::Keep(id, write) => Input::Work { id, done: WorkDone::Kept(write.run(&mut disk)) },
            SyncWork::CloseRemoved => {
                disk.close_removed();
                continue;
            }
        };
        times.add(start.elapsed());
        if !hand_back(inbox, done) {
            return;
        }
    }
}

fn job_loop(
    mut disk: Disk,
    works: &Receiver<(u64, Job)>,
    syncs: &Sender<SyncWork>,
    inbox: &Weak<ShardInbox>,
) {
    let mut cache = BlockCache::new(JOB_CACHE_BYTES);
    let mut running: VecDeque<(u64, Job)> = VecDeque::new();
    loop {
        loop {
            let next = if running.is_empty() {
                works.recv().map_err(|_| TryRecvError::Disconnected)
            } else {
                works.try_recv()
            };
            match next {
                Ok(work) => running.push_back(work),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return,
            }
        }
        let Some((id, mut job)) = running.pop_front() else { continue };
        match job.step(&mut disk, &mut cache, SLICE_BYTES) {
            None => running.push_back((id, job)),
            Some(done) => {
                // The other thread may remove what this one has open.
                if running.is_empty() {
                    disk.close_all();
                }
                disk.open_tables(done.tables());
                let _ = syncs.send(SyncWork::CloseRemoved);
                if !hand_back(inbox, Input::Work { id, done: WorkDone::Job(done) }) {
                    return;
                }
            }
        }
    }
}
