//! Builds the trees that large lists and sorted sets of format 2 lack, once a command has met them.
//!
//! A shard submits one slice at a time, as a client would. So the slices are ordinary steps between those of
//! other clients, and nothing has to be remembered: after a refusal or a restart, the next command on that
//! key asks again.

use crate::base::Micros;
use crate::data::client::{Client, Presence, RequestId};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::INDEX_SLICE_TIME;
use crate::lsm::DiskState;
use crate::value::{Call, Response, Transaction, Verdict};
use alloc::string::ToString;
use bytes::Bytes;

#[derive(Debug, Clone, Default)]
pub struct Indexer {
    /// No slice is submitted before this time.
    next_at: Micros,
}

impl Indexer {
    /// Returns the next slice to submit, unless one is under way or the disk has other work.
    pub fn next_slice(
        &mut self,
        cx: &Context,
        take_key: impl FnOnce() -> Option<(JournalId, Bytes)>,
    ) -> Option<(JournalId, Client, Transaction)> {
        let now = cx.now().mono;
        if now < self.next_at || cx.write_rate().is_some() || cx.store.disk().state != DiskState::Room {
            return None;
        }
        let is_served =
            |id: JournalId| cx.is_strong(id.keyspace) && cx.restriction(id.partition, true).is_none();
        let (id, key) = take_key().filter(|(id, _)| is_served(*id))?;
        self.next_at = now + INDEX_SLICE_TIME;
        let client = Client {
            id: RequestId(u64::MAX),
            keyspace: id.keyspace,
            came_at: now,
            deadline: self.next_at,
            since: None,
            presence: Presence::Unknown,
        };
        let count = (cx.config().slice_changes / 2).max(1).to_string();
        let transaction = Transaction::of([Call::of(".index", &[&key, count.as_bytes()]).into()]);
        Some((id, client, transaction))
    }

    /// Takes the verdict of a slice, and returns whether the next may follow at once. The slice's leader has
    /// met the key too, and submits the rest.
    pub fn on_verdict(&mut self, verdict: &Verdict) -> bool {
        let is_done =
            matches!(verdict, Verdict::Done(responses) if matches!(responses[..], [Response::Integer(_)]));
        if is_done {
            self.next_at = Micros(0);
        }
        is_done
    }
}
