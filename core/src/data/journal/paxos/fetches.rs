//! The fetches that a follower has in flight: at most one for each journal.
//!
//! Large pages save round trips. They grow while the source's disk and the link deliver them in [`PAGE_TIME`].

use super::reply_to::ReplyTo;
use crate::base::{BTreeMap, MemberId, Micros};
use crate::data::context::Context;
use crate::data::pending::{Ops, PartId};
use crate::data::store::JournalId;
use crate::data::timing::{FETCH_TIMEOUT, PAGE_TIME};
use crate::data::transport::Outstanding;
use crate::message::{JournalHistory as History, JournalMessage as Message, JournalPage as Page};
use crate::message::{OpId, StepId};
use alloc::vec::Vec;
use bytes::Bytes;

/// Most journals that are fetched at once, beside those for which a request waits.
pub const FETCH_COUNT_MAX: usize = 16;

#[derive(Debug, Clone, Default)]
pub struct Fetches {
    in_flight: Ops<InFlight>,
    by_journal: BTreeMap<JournalId, OpId>,
    /// A page that is stored in the next turn, so that the fetch of the one after it can leave first.
    deferred: Option<Fetched>,
    /// The size of all pages in flight together.
    bytes: u32,
}

/// What to ask for.
pub struct Fetch {
    pub id: JournalId,
    pub source: MemberId,
    /// The last step that the follower has.
    pub from: StepId,
    /// The record key from which it asks for a page of a snapshot. Without one it asks for steps.
    pub cursor: Option<Bytes>,
    /// A source with more bytes of records refuses.
    pub bytes_max: u64,
    /// It only wants to learn the size of the source's records, so one record will do.
    pub is_sample: bool,
}

#[derive(Debug, Clone)]
struct InFlight {
    id: JournalId,
    source: MemberId,
    sent_at: Micros,
    page_bytes: u32,
    cursor: Option<Bytes>,
}

/// The answer to a fetch, which is not stored yet.
#[derive(Debug, Clone)]
pub struct Fetched {
    pub from: ReplyTo,
    pub page: Page,
    pub history: History,
    /// The cursor of the fetch.
    pub cursor: Option<Bytes>,
}

impl Fetches {
    pub fn send(&mut self, cx: &mut Context, fetch: Fetch) {
        let Fetch { id, source, from, cursor, bytes_max, is_sample } = fetch;
        let (op, now) = (cx.op_id(), cx.now().mono);
        let bytes_min = cx.config().catch_up.page_bytes_min;
        self.bytes = self.bytes.max(bytes_min);
        let page_bytes =
            if is_sample { 1 } else { (self.bytes / (self.count() as u32 + 1)).max(bytes_min / 4) };
        self.by_journal.insert(id, op);
        self.in_flight.insert(op, InFlight { id, source, sent_at: now, page_bytes, cursor: cursor.clone() });
        cx.arm_timeout(PartId::Journal, op, FETCH_TIMEOUT);
        cx.send_journal(id, source, op, Message::Fetch { from, cursor, bytes_max, page_bytes });
    }

    /// Ends the fetch that a page answers. Returns `None` if it answers none.
    pub fn on_page(&mut self, cx: &Context, from: ReplyTo, page: Page, history: History) -> Option<Fetched> {
        let InFlight { sent_at, page_bytes, cursor, .. } = self.in_flight.get(from.op)?.clone();
        let took = cx.now().mono.since(sent_at + cx.trip_to(from.member));
        if took > PAGE_TIME + PAGE_TIME {
            self.bytes /= 2;
        } else if took <= PAGE_TIME && page_bytes > 1 && page.weight() >= page_bytes as usize / 2 {
            self.bytes = self.bytes.saturating_mul(2).min(cx.config().catch_up.page_bytes_max);
        }
        self.end(from.id);
        Some(Fetched { from, page, history, cursor })
    }

    pub fn end(&mut self, id: JournalId) {
        if let Some(op) = self.by_journal.remove(&id) {
            self.in_flight.remove(op);
        }
    }

    /// Ends the fetch of a journal, and drops its deferred page.
    pub fn forget(&mut self, id: JournalId) {
        self.end(id);
        self.deferred.take_if(|it| it.from.id == id);
    }

    /// Keeps a page until the timeout of its operation, which is due in the next turn.
    pub fn defer(&mut self, cx: &mut Context, fetched: Fetched) {
        cx.arm_timeout(PartId::Journal, fetched.from.op, Micros(1));
        self.deferred = Some(fetched);
    }

    pub fn is_deferred(&self, op: OpId) -> bool {
        self.deferred.as_ref().is_some_and(|it| it.from.op == op)
    }

    pub fn take_deferred(&mut self) -> Option<Fetched> {
        self.deferred.take()
    }

    pub fn has(&self, id: JournalId) -> bool {
        self.by_journal.contains_key(&id)
    }

    /// Returns the journal and the source of a fetch.
    pub fn get(&self, op: OpId) -> Option<(JournalId, MemberId)> {
        self.in_flight.get(op).map(|fetch| (fetch.id, fetch.source))
    }

    /// Lists the fetches that heartbeats should ask about.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) {
        let late = self.in_flight.iter().filter(|(_, it)| cx.transport.is_late(it.source, it.sent_at));
        list.extend(late.map(|(op, it)| Outstanding { to: it.source, id: it.id, op, attempt: 0 }));
    }

    pub fn count(&self) -> usize {
        self.in_flight.len()
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.count() + usize::from(self.deferred.is_some())
    }
}
