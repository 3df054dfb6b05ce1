//! Coverage marks, with which a regression test proves that it has met its case. Only unit tests have them.

use alloc::vec::Vec;
use core::cell::RefCell;

/// A rare situation that a test is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// A proposer ends its job because it has fetched a step of a greater ballot.
    JobOvertaken,
    /// A job goes on although a change of the function libraries has renewed `since`.
    JobPassesFence,
    /// An owner has reset its state for a new view, and still knows that another one is at work as proposer.
    ViewMeetsProposer,
    /// An owner keeps a leader that it hears, although gossip reports that leader down.
    HeardLeaderReportedDown,
    /// The acknowledgements of a flight that has filled its link have come in half the time of its chunks.
    AcksInBunch,
    /// The simulator demands a live feed, after a partition has lacked its majority for long beyond healing.
    FeedDueAfterLongMove,
    /// A store erases its data, although a damaged table has made its engine refuse writes.
    StuckStoreEmptied,
    /// A write replaces a cell in a partition that could not be read into its trees.
    UncountedCellReplaced,
    /// A simulated backup is complete, although a member could not be read.
    BackupWithoutMember,
    /// A simulated backup is complete, and owners have changed since it began.
    BackupDuringMove,
    /// A simulated backup merges the pages of a journal with steps that were decided while those were read.
    BackupMergesSteps,
    /// The backup that the simulator demands of a settled cluster is complete.
    BackupOfSettledCluster,
}

std::thread_local! {
    static HITS: RefCell<Vec<Mark>> = const { RefCell::new(Vec::new()) };
}

impl Mark {
    pub fn hit_if(self, is_met: bool) {
        HITS.with_borrow_mut(|hits| hits.extend(is_met.then_some(self)));
    }

    /// Runs the work, and returns whether it has met this situation.
    pub fn is_hit_by(self, work: impl FnOnce()) -> bool {
        Mark::hits_of(work).contains(&self)
    }

    /// Runs the work, and returns the situations that it has met.
    pub fn hits_of(work: impl FnOnce()) -> Vec<Mark> {
        HITS.take();
        work();
        HITS.take()
    }
}
