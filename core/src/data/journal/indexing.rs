//! Builds the trees that large lists and sorted sets of format 2 lack, once a command has met them.
//!
//! A shard asks for one slice at a time, as a client would. So the slices are ordinary steps between those of other clients, and nothing has
//! to be remembered: after a refusal or a restart, the next command on that key asks again.

use super::Journals;
use super::line::{Asked, Caller};
use crate::base::Micros;
use crate::data::calls::ReplyKind;
use crate::data::client::{Client, RequestId};
use crate::data::context::Context;
use crate::data::timing::INDEX_SLICE_TIME;
use crate::lsm::DiskState;
use crate::value::{Call, Response, Transaction, Verdict};
use alloc::string::ToString;

impl Journals {
    /// Asks for the next slice, unless one is under way or the disk has other work.
    pub(super) fn index_next(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        if now < self.indexes_at || cx.write_rate().is_some() || cx.store.disk().state != DiskState::Room {
            return;
        }
        let Some((id, key)) = cx.unindexed.pop_front() else { return };
        if cx.has_journals(id.keyspace) && cx.restriction(id.partition, true).is_none() {
            self.indexes_at = now + INDEX_SLICE_TIME;
            let client = Client {
                id: RequestId(u64::MAX),
                keyspace: id.keyspace,
                deadline: self.indexes_at,
                since: None,
            };
            let count = (cx.config().slice_changes / 2).max(1).to_string();
            let transaction = Transaction::of([Call::of(".index", &[&key, count.as_bytes()]).into()]);
            self.queue(cx, id, Asked::new(Caller::new(cx, client, ReplyKind::Nothing), transaction));
        }
    }
    /// A slice has ended. Its proposer has met the key too, and asks for the rest.
    pub(super) fn on_indexed(&mut self, cx: &mut Context, verdict: &Verdict) {
        if matches!(verdict, Verdict::Done(responses) if matches!(responses[..], [Response::Integer(_)])) {
            self.indexes_at = Micros(0);
            self.index_next(cx);
        }
    }
}
