//! Runs the engine's background jobs, one at a time and in steps. In Node their syncs are done in another thread.
//!
//! A flush or a compaction goes on without the outcome of its syncs, and is handed back only when all have succeeded. The
//! other jobs are short, and what they do after a sync relies on it, so they are replayed (`replay.rs`).

use crate::disk::Disk;
use crate::files::sync_outcome;
use crate::replay::Replay;
use crate::trouble::warn;
use kvorum_core::lsm::{BlockCache, Db, Job, JobDone, JobKind};
use wasm_bindgen::prelude::wasm_bindgen;

/// A step of a job does about so much.
pub(crate) const STEP_BYTES: u64 = 16 << 10;

/// What is left after some background work.
#[wasm_bindgen]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// Nothing.
    Idle = 0,
    /// More can be done at once.
    More = 1,
    /// Syncs were started, and the work goes on when their outcome is known.
    Syncing = 2,
}

#[derive(Debug)]
enum Current {
    Stepped(Job),
    Replayed(Job, Replay),
    /// It counts when its syncs have succeeded.
    Finished(JobDone),
}

/// The job that is under way.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    current: Option<Current>,
    is_syncing: bool,
    /// The sync of a new table failed. The engine cannot be told any more, so the store refuses writes in its place.
    has_failed: bool,
}

impl Jobs {
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }
    /// Whether a job is half way that should not be left so.
    pub(crate) fn must_finish(&self) -> bool {
        matches!(self.current, Some(Current::Replayed(..)))
    }
    /// Does one step of the job that is under way, or of the next one.
    pub(crate) fn step(&mut self, db: &mut Db, disk: &mut Disk, cache: &mut BlockCache) -> Progress {
        if self.is_syncing {
            return Progress::Syncing;
        }
        if self.has_failed {
            return Progress::Idle;
        }
        let Some(current) = self.current.take().or_else(|| db.job().map(|job| begin(job, disk))) else {
            return Progress::Idle;
        };
        let done = match (current, disk) {
            (Current::Finished(done), _) => Some(done),
            (Current::Replayed(job, mut replay), Disk::Files(files)) => {
                let done = replay.run(files, |storage| job.clone().run(storage, cache));
                if done.is_none() {
                    (self.current, self.is_syncing) = (Some(Current::Replayed(job, replay)), true);
                }
                done
            }
            (Current::Stepped(mut job) | Current::Replayed(mut job, _), disk) => {
                let (done, is_syncing) = disk.without_waiting(|disk| job.step(disk, cache, STEP_BYTES));
                self.is_syncing = is_syncing;
                self.current = Some(done.map_or(Current::Stepped(job), Current::Finished));
                None
            }
        };
        if let Some(done) = done {
            db.on_job(done);
        }
        if self.is_syncing { Progress::Syncing } else { Progress::More }
    }
    /// Takes the outcome of the syncs that the last step has started.
    pub(crate) fn on_synced(&mut self, outcome: f64) {
        self.is_syncing = false;
        if let Some(Current::Replayed(_, replay)) = &mut self.current {
            replay.on_synced(outcome);
        } else if let Err(error) = sync_outcome(outcome, None) {
            warn("a new table was not synced, so the store takes no more writes", &error);
            (self.current, self.has_failed) = (None, true);
        }
    }
}

fn begin(job: Job, disk: &Disk) -> Current {
    let is_long = matches!(job.kind(), JobKind::Flush | JobKind::Compaction);
    if is_long || !disk.syncs_in_background() {
        Current::Stepped(job)
    } else {
        Current::Replayed(job, Replay::default())
    }
}
