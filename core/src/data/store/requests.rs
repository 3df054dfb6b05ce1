//! What makes a request run once: the stamp of each node's last request that a journal has carried out.
//!
//! A step lists only the requests that it answers, and the journal's state repeats that list. A request that
//! the next step does not list moves to a record of its own, in the same write. So neither a step nor the
//! state grows with the cluster, and a journal that only one node asks writes no such record.
//!
//! ```text
//!  request:  ├ stamp u64 ┤      since format 5; `key.rs` has its engine key, which names the actor
//! ```
//!
//! These records lie outside the journal's data, so no flush, scan, backup or total sees them. A copy gets
//! all requests in its summary. Steps that were stored under peer protocol 6 list all too, and are applied like any other.

use super::key::{JournalId, request_key};
use crate::base::VecMap;
use crate::lsm::Batch;
use crate::message::Summary;
use crate::version::{Actor, Hlc};
use alloc::sync::Arc;

/// Derived from the state of a journal and its records of requests. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LastRequests(Arc<VecMap<Actor, Hlc>>);

impl LastRequests {
    pub fn get(&self, actor: Actor) -> Option<Hlc> {
        self.0.get(&actor).copied()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (Actor, Hlc)> {
        self.0.iter().map(|(actor, stamp)| (*actor, *stamp))
    }

    /// Adds requests. A record may be older than what the state lists for its actor, so the later one counts.
    pub(super) fn add(&mut self, requests: &[(Actor, Hlc)]) {
        for &(actor, stamp) in requests {
            let last = Arc::make_mut(&mut self.0).entry(actor).or_default();
            *last = stamp.max(*last);
        }
    }

    /// Adds to a batch what a step with the summary `next` does to the records. `last` is the summary of the
    /// step before it.
    pub(super) fn push_changes(&self, batch: &mut Batch, id: JournalId, last: &Summary, next: &Summary) {
        for &(actor, stamp) in last.requests.iter().filter(|(actor, _)| !next.lists(*actor)) {
            batch.put(&request_key(id, actor), &stamp.0.to_le_bytes(), false);
        }
        if next.forgotten > last.forgotten {
            let forgotten = self.iter().filter(|request| next.forgets(*request));
            forgotten.for_each(|(actor, _)| batch.delete(&request_key(id, actor)));
        }
    }

    /// Follows a step whose changes are written. It has `summary`, and the step before it had `forgotten`.
    pub(super) fn on_applied(&mut self, forgotten: Hlc, summary: &Summary) {
        self.add(&summary.requests);
        if summary.forgotten > forgotten {
            Arc::make_mut(&mut self.0).retain(|actor, stamp| !summary.forgets((*actor, *stamp)));
        }
    }

    /// Adds the deletion of all its records to a batch.
    pub(super) fn push_dropped(&self, batch: &mut Batch, id: JournalId) {
        self.iter().for_each(|(actor, _)| batch.delete(&request_key(id, actor)));
    }
}
