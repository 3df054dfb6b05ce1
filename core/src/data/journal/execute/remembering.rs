//! Decides which requests a new step lists, and which earlier ones its journal may forget.
//! `store/requests.rs` keeps them.

use crate::base::{Micros, Order};
use crate::data::context::Context;
use crate::data::store::{JournalId, LastRequests};
use crate::data::timing::wait_max;
use crate::message::{JournalRequest as Request, Summary};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Most requests that a journal remembers, one for each node. A node that has restarted counts twice for a
/// while.
pub const REMEMBERED_COUNT_MAX: usize = 256;

/// The summary of a step while that is built.
#[derive(Debug, Clone)]
pub struct Remembering {
    /// As the last applied step has left it, but for what is forgotten now.
    summary: Summary,
    earlier: LastRequests,
    answered: SmallVec<(Actor, Hlc), 3>,
    wall_ms: u64,
}

impl Remembering {
    pub fn new(cx: &Context, id: JournalId) -> Remembering {
        let journal = cx.store.journal(id);
        Remembering {
            summary: Summary { is_imported: true, ..journal.state.summary.clone() },
            earlier: journal.requests.clone(),
            answered: SmallVec::new(),
            wall_ms: cx.wall_ms(),
        }
    }

    /// Notes a request that the step carries out. Only that of a new actor takes room, so only then are old
    /// ones forgotten.
    pub fn add(&mut self, request: &Request) {
        if self.earlier.get(request.actor).is_none() {
            // No client waits for half of that, so no node hands one on that is older.
            let kept_ms = 4 * wait_max(Micros::from_millis(u64::from(request.time_max_ms))).as_millis();
            self.forget(Hlc::from_millis(self.wall_ms.saturating_sub(kept_ms)));
        }
        self.answered.push((request.actor, request.stamp));
    }

    /// Forgets the requests up to a stamp, and the oldest others if there would be too many.
    fn forget(&mut self, through: Hlc) {
        let mut stamps: Vec<Hlc> = self.earlier.iter().map(|(_, stamp)| stamp).collect();
        stamps.order();
        let excess = (stamps.len() + self.answered.len() + 1).saturating_sub(REMEMBERED_COUNT_MAX);
        let count = stamps.partition_point(|stamp| *stamp <= through).max(excess);
        self.summary.forgotten = stamps.into_iter().take(count).fold(self.summary.forgotten, Hlc::max);
    }

    /// A step that answers no request keeps the list of the step before it, which saves writing that out.
    pub fn into_summary(mut self) -> Summary {
        if !self.answered.is_empty() {
            self.summary.requests = self.answered;
        }
        self.summary
    }
}
