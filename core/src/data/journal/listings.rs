//! Lists keys at an owner, while steps go on: one page for a `SCAN`, or all pages for a long `KEYS`.
//!
//! A `KEYS` also takes the changes of each step that is applied meanwhile, so its answer shows one state and holds up
//! no write. A shard does one at a time, which bounds their memory.
//!
//! A step that was under way when a listing came may renew a key that seems to have expired. So a page with such a
//! key is read again after the next step, which the listing asks for.

use super::paxos::{Leadership, ReplyTo};
use super::reads::{ReadOutcome, Reader};
use super::responder::Responder;
use crate::base::Micros;
use crate::data::context::Context;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::store::{HashPage, JournalId, PageRange, PageResult, Paging};
use crate::data::timing::{WAITER_POLL_EVERY, wait_max};
use crate::data::transport::DiskWait;
use crate::message::{JournalMessage as Message, OpId};
use crate::value::{BEHIND_KEYS, Held, KeyList, Span, is_flush, key_in, key_record};
use alloc::vec::Vec;
use bytes::Bytes;

/// A page of a `KEYS` goes into no message, so it is larger by this factor.
const WALK_PAGE_FACTOR: u32 = 4;

#[derive(Debug, Clone)]
pub struct Listings {
    /// In the order in which they came.
    all: Vec<Listing>,
    pages: Continuations<OpId>,
}

#[derive(Debug, Clone)]
struct Listing {
    op: OpId,
    id: JournalId,
    reader: Reader,
    state: State,
    came_at: Micros,
    /// That of the journal's records at its first page.
    generation: u64,
    /// The hash at which its next page begins, or `None` after a flush.
    from: Option<u32>,
    /// A key that has expired by then is left out.
    at_ms: u64,
    /// No step above this index was under way then.
    renews_through: u64,
    /// Set for a `KEYS`.
    keys: Option<KeyList>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// For its turn.
    Queued,
    /// For a page. `is_sure`: an expired key in that stays expired.
    Reading { is_sure: bool },
    /// For a step.
    Waiting,
}

impl Listing {
    /// Whether the steps that could renew a key are applied, or have had their time.
    fn is_sure(&self, cx: &Context) -> bool {
        cx.store.journal(self.id).applied().index >= self.renews_through
            || cx.now().mono >= self.came_at + cx.config().transaction_time + WAITER_POLL_EVERY
    }

    fn read(&mut self, cx: &mut Context, pages: &mut Continuations<OpId>) {
        let limit = match &self.reader {
            Reader::List(_, range) => range.limit.clamp(1, cx.page_limit()),
            _ => WALK_PAGE_FACTOR * cx.page_limit(),
        };
        let range = PageRange {
            from: cx.store.record_key(self.id, &key_record(self.from.unwrap_or(u32::MAX), b"")),
            to: cx.store.record_key(self.id, BEHIND_KEYS),
            limit,
            bytes_max: 1 << 20,
        };
        self.state = State::Reading { is_sure: self.is_sure(cx) };
        cx.transport.begin_waits(DiskWait::Read, 1);
        cx.read_page(range, Paging::ByHash, pages.add(self.op));
    }

    /// Takes a page. Returns `false` if that has to be read again after a step.
    fn take(&mut self, cx: &Context, page: &HashPage) -> bool {
        let long_ago_ms = self.at_ms.saturating_sub(wait_max(cx.config().transaction_time).as_millis());
        let has_just_expired = |(_, record): &(Bytes, Bytes)| {
            Held::of_record(record).is_ok_and(|it| !it.lives_at(self.at_ms) && it.lives_at(long_ago_ms))
        };
        // The last page may show a part of a step.
        let is_torn =
            self.keys.is_some() && page.next.is_none() && cx.store.journal(self.id).applying.is_some();
        if is_torn
            || (self.state == State::Reading { is_sure: false } && page.entries.iter().any(has_just_expired))
        {
            return false;
        }
        self.from = page.next.map(|next| next.hash);
        if let Some(keys) = &mut self.keys {
            let records = page.entries.iter().map(|(key, record)| (key_of(key), Some(record.clone())));
            keys.add(&mut records.filter_map(|(key, record)| Some((key?, record))), false);
        }
        true
    }
}

fn key_of(engine_key: &[u8]) -> Option<&[u8]> {
    key_in(&engine_key[RECORD_PREFIX_BYTES..]).map(|(_, key)| key)
}

/// Returns the answer to a [`Message::List`].
fn keys_in(page: &HashPage, from: u32, at_ms: u64) -> Message {
    let mut entries = Vec::new();
    for (engine_key, record) in &page.entries {
        let held = Held::of_record(record).ok().filter(|held| held.lives_at(at_ms));
        if let Some((key, held)) = key_of(engine_key).zip(held) {
            let kind = usize::from(held.kind.for_clients() as u8);
            entries.push((engine_key.slice_ref(key), Bytes::from_static(&[0, 1, 2, 3, 4, 5][kind..=kind])));
        }
    }
    Message::Keys {
        from,
        entries,
        next: page.next.map(|next| next.hash),
        looked_at: page.entries.len() as u32,
    }
}

impl Listings {
    pub fn new() -> Listings {
        Listings { all: Vec::new(), pages: Continuations::new(PartId::Listing) }
    }

    /// Takes a [`Reader::List`] or a `KEYS` whose read index is applied.
    pub fn begin(&mut self, cx: &mut Context, id: JournalId, reader: Reader) {
        let (from, with_expired) =
            if let Reader::List(_, range) = reader { (range.from, range.with_expired) } else { (0, false) };
        let at_ms = cx.listed_at_ms(with_expired);
        self.all.push(Listing {
            op: cx.op_id(),
            id,
            keys: KeyList::new(reader.transactions(), at_ms),
            reader,
            state: State::Queued,
            came_at: cx.now().mono,
            generation: cx.store.generation_of(id),
            from: Some(from),
            at_ms,
            renews_through: cx.store.journal(id).newest().index + 1,
        });
        self.advance(cx);
    }

    /// Has the next page read for each listing that can go on.
    fn advance(&mut self, cx: &mut Context) {
        let mut has_walk = false;
        for listing in &mut self.all {
            let is_due = match listing.state {
                State::Queued => listing.keys.is_none() || !has_walk,
                State::Reading { .. } => false,
                State::Waiting => listing.is_sure(cx) && cx.store.journal(listing.id).applying.is_none(),
            };
            has_walk |= listing.keys.is_some();
            if is_due {
                listing.read(cx, &mut self.pages);
            }
        }
    }

    /// Goes on with a listing, or answers it. It is given up if its records were replaced or retired meanwhile.
    pub fn on_page(
        &mut self,
        cx: &mut Context,
        (responder, leadership): (&mut Responder, &Leadership),
        token: Token,
        page: PageResult,
    ) -> ReadOutcome {
        cx.transport.end_wait(DiskWait::Read, true);
        let op = self.pages.take(token);
        let Some(at) = self.all.iter().position(|it| it.op == op) else { return ReadOutcome::Nothing };
        let (id, listing) = (self.all[at].id, &mut self.all[at]);
        let is_current = cx.store.generation_of(id) == listing.generation
            && cx.owns(id.partition)
            && !cx.is_refilling()
            && !cx.is_retired(id);
        let page = page.ok().filter(|_| is_current).map(HashPage::from);
        if let Some(page) = page.as_ref().filter(|_| listing.from.is_some()) {
            if !listing.take(cx, page) {
                listing.state = State::Waiting;
                leadership.nudge(cx, id, listing.renews_through);
                self.advance(cx);
                return ReadOutcome::Nothing;
            }
            if listing.from.is_some() && listing.keys.as_ref().is_some_and(|keys| !keys.has_failed()) {
                listing.read(cx, &mut self.pages);
                return ReadOutcome::Nothing;
            }
        }
        let Listing { reader, keys, at_ms, .. } = self.all.remove(at);
        self.advance(cx);
        match (page, reader, keys) {
            (Some(page), Reader::List(to, range), _) => {
                responder.send(cx, to, keys_in(&page, range.from, at_ms))
            }
            (Some(_), reader, Some(keys)) => reader.answer(cx, responder, id, [keys.finish()].into(), at_ms),
            (_, reader, _) => return reader.give_up(cx, id),
        }
        ReadOutcome::Nothing
    }

    /// A step is applied, which has `removed` these spans and then made these changes.
    #[inline]
    pub fn on_changes<'a>(
        &mut self,
        cx: &mut Context,
        (id, removed): (JournalId, &[Span]),
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) {
        if self.all.is_empty() {
            return;
        }
        let walk = self.all.iter_mut().find(|it| it.keys.is_some()).filter(|it| it.id == id);
        if let Some(Listing { keys: Some(keys), from, .. }) = walk {
            if is_flush(removed) {
                keys.clear();
                *from = None;
            }
            let of_key = |(record_key, record): (&'a [u8], Option<&[u8]>)| {
                Some((key_in(record_key)?.1, record.map(Bytes::copy_from_slice)))
            };
            keys.add(&mut changes.filter_map(of_key), true);
        }
        self.advance(cx);
    }

    /// Asks again for the steps that listings wait for. Gives one up whose turn has not come, or whose disk hangs.
    pub fn tick(&mut self, cx: &mut Context, leadership: &Leadership) -> ReadOutcome {
        for listing in self.all.iter().filter(|it| it.state == State::Waiting) {
            leadership.nudge(cx, listing.id, listing.renews_through);
        }
        let came_by = cx.now().mono - wait_max(cx.config().transaction_time);
        let is_over = |it: &Listing| {
            it.keys.is_some()
                && (cx.transport.is_disk_hung() || (it.state == State::Queued && it.came_at < came_by))
        };
        let over = self.all.iter().position(is_over).map(|at| self.all.remove(at));
        self.advance(cx);
        over.map_or(ReadOutcome::Nothing, |it| it.reader.give_up(cx, it.id))
    }

    /// Returns the peers whose answers it owes.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.all.iter().filter_map(|it| it.reader.peer())
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.all.len()
    }
}
