//! Answers the fetch of a follower that is behind, with applied steps or with a page of a snapshot.

use super::owners::has_void_data;
use super::reply_to::ReplyTo;
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::{PageRead, PageResult, Paging};
use crate::data::transport::DiskWait;
use crate::message::{JournalHistory as History, JournalMessage as Message, JournalPage as Page};
use crate::message::{RefusedWhy, StepId};
use alloc::boxed::Box;
use bytes::Bytes;

/// Most records or steps of a page. The follower stores them in one turn.
const PAGE_COUNT_MAX: u32 = 16_384;
/// No client waits for a follower that lacks more steps, so they are read in the background.
const URGENT_COUNT_MAX: u64 = 1_024;

/// The pages that are being read.
#[derive(Debug, Clone)]
pub struct FetchSource {
    /// The latest steps are read in the foreground, because a client may wait for them.
    steps: Continuations<(ReplyTo, PageRead)>,
    background: Continuations<(ReplyTo, PageRead)>,
}

impl FetchSource {
    pub fn new() -> FetchSource {
        FetchSource {
            steps: Continuations::new(PartId::Steps),
            background: Continuations::new(PartId::Snapshot),
        }
    }

    /// See [`Message::Fetch`].
    pub fn on_fetch(
        &mut self,
        cx: &mut Context,
        to: ReplyTo,
        from: StepId,
        cursor: Option<Bytes>,
        (bytes_max, page_bytes): (u64, u32),
    ) {
        if has_void_data(cx) {
            return to.refuse(cx, RefusedWhy::Refilling);
        }
        // A power cut could take back what this node has applied as the sole owner, and so fork the journal.
        if !cx.store.is_applied_safe(to.id, cx.until(to.id.keyspace)) {
            cx.store.request_sync();
            return to.refuse(cx, RefusedWhy::Overloaded);
        }
        if cx.store.journal(to.id).state.summary.totals.bytes > bytes_max {
            return to.refuse(cx, RefusedWhy::DiskFull);
        }
        let count = cx.config().page_cells_max.min(PAGE_COUNT_MAX);
        let bytes = page_bytes.clamp(1, cx.config().catch_up.page_bytes_max);
        let lacking_count = cx.store.journal(to.id).applied().index.saturating_sub(from.index);
        match cx.store.begin_page(to.id, from, cursor.as_deref(), (count, bytes)) {
            Ok((read, range)) if cursor.is_some() || lacking_count > URGENT_COUNT_MAX => {
                cx.read_page(range, Paging::Uncached, self.background.add((to, read)));
            }
            Ok((read, range)) => {
                cx.transport.begin_waits(DiskWait::Read, 1);
                cx.read_page(range, Paging::Plain, self.steps.add((to, read)));
            }
            Err(Some(page)) => send_page(cx, to, page),
            Err(None) => to.refuse(cx, RefusedWhy::NotOwner),
        }
    }

    pub fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (to, read) = if token.part == PartId::Steps {
            cx.transport.end_wait(DiskWait::Read, true);
            self.steps.take(token)
        } else {
            self.background.take(token)
        };
        match page.ok().and_then(|page| cx.store.end_page(read, page)) {
            Some(page) => send_page(cx, to, Box::new(page)),
            None => to.refuse(cx, RefusedWhy::Storage),
        }
    }

    /// Returns the peers whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.steps.iter().chain(self.background.iter()).map(|(to, _)| *to)
    }
}

/// Steps name their predecessors. With any other page the follower needs the history, to see a fork.
fn send_page(cx: &mut Context, to: ReplyTo, page: Box<Page>) {
    let is_steps = matches!(*page, Page::Steps(_));
    let history = if is_steps { History::default() } else { cx.store.journal(to.id).history() };
    to.send(cx, Message::Page(page, history));
}
