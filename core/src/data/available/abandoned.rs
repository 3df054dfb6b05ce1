//! Decides how puts are stamped whose client may have given up.
//!
//! A put that lost to a newer stamp is stamped again above it, so that a client that hears OK has written last. A
//! client that has given up hears nothing, and may have written something newer through another node by now. Its put
//! therefore keeps its stamp and loses. Some clients give up and keep their connection, so a put is stamped again only
//! shortly after it began.
//!
//! A put that arrived while the node was paused may be old when the node reads it: `Request::since` says how old. If its
//! client is still connected, the node reads the key first and refuses the put if the key was written meanwhile. If the
//! client has gone, or too few owners answer, the put gets a stamp from before the pause, so newer writes win.

use super::Available;
use super::get::ReadFor;
use super::put::{OVERTAKEN, PutSpec};
use crate::base::{Bug, Micros, PartitionId};
use crate::data::client::{Client, RESTAMP_WITHIN, Refusal, RequestId, Requester};
use crate::data::context::Context;
use crate::data::store::TIMED;
use crate::message::Before;
use crate::version::{APART, Cell, Stamp};
use alloc::{boxed::Box, collections::VecDeque};

/// What a client hears if its put has waited for longer than `WAITED_MAX`.
pub const WAITED_TOO_LONG: Refusal = Refusal::TryAgain("it had waited at the node for more than a minute");

/// A put waits this long for the read of its key. Where too few owners answer a read, enough may be there for a write.
const READ_TIMEOUT: Micros = Micros::from_millis(300);

/// A put that waits for a read of its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingPut {
    pub spec: PutSpec,
    /// `Request::since`. `None` for a put that only wants to know what it replaces.
    pub since: Option<Micros>,
}

/// Requests whose client hung up lately: the first and the last of each connection.
#[derive(Debug, Clone, Default)]
pub struct HangUps(VecDeque<(Micros, RequestId, RequestId)>);

impl HangUps {
    /// They are remembered for as long as one of them could be stamped again.
    pub fn add(&mut self, now: Micros, first: RequestId, last: RequestId) {
        while self.0.front().is_some_and(|(at, ..)| *at + RESTAMP_WITHIN < now) {
            self.0.pop_front();
        }
        self.0.push_back((now, first, last));
    }
    /// Whether the client of that request has hung up.
    pub fn is_gone(&self, cx: &Context, request: RequestId) -> bool {
        !cx.has_bug(Bug::AbandonedPutRestamped)
            && self.0.iter().any(|(_, first, last)| (*first..=*last).contains(&request))
    }
    /// Whether a write that meets a newer one may take a newer stamp. `until` is its `stamp_until`.
    pub fn may_stamp(&self, cx: &Context, requester: Requester, until: Micros) -> bool {
        let Requester::Client(request) = requester else { return false };
        cx.now().mono <= until && !self.is_gone(cx, request) || cx.has_bug(Bug::AbandonedPutRestamped)
    }
    #[inline]
    pub fn first_stamp(&self, cx: &mut Context, request: RequestId, since: Option<Micros>) -> Stamp {
        let Some(since) = since else { return cx.stamp() };
        if self.is_gone(cx, request) {
            return stamp_before(cx, since);
        }
        // Above what it may replace, where that is ahead of the wall clock.
        let wall = cx.now().wall.max(Micros::from_millis(cx.store.clock().shown_by(since).millis()));
        Stamp { hlc: cx.store.clock_mut().late(wall, true), member: cx.me() }
    }
}

/// Until when a request that begins now may take a newer stamp. Never, if it has a `since`.
pub fn stamp_until(cx: &Context, since: Option<Micros>) -> Micros {
    since.map_or(cx.now().mono + RESTAMP_WITHIN, |_| Micros(0))
}

/// A stamp that loses to whatever was written since.
fn stamp_before(cx: &mut Context, since: Micros) -> Stamp {
    Stamp { hlc: cx.store.clock_mut().late(since - APART, false), member: cx.me() }
}

/// Whether the key was written after `since`, other than by requests that had waited here too.
pub fn is_overtaken(cx: &Context, cell: &Cell, since: Micros) -> bool {
    let newest = cell.newest();
    let has_waited_too = [cx.me(), TIMED].contains(&newest.member) && newest.hlc.is_late_and_awaited();
    newest.hlc > cx.store.clock().shown_by(since) && !has_waited_too
}

/// Whether a delete reads the key first: this node was away and may have missed what it deletes, and the other owners
/// can tell.
pub fn should_read_first(cx: &Context, partition: PartitionId) -> bool {
    if !cx.status.is_behind(partition) || cx.has_bug(Bug::DeleteCountedAlone) {
        return false;
    }
    let owners = &cx.partition(partition).owners;
    2 * owners.iter().filter(|owner| **owner != cx.me() && cx.view().is_usable(**owner)).count()
        > owners.len()
}

impl Available {
    pub(super) fn read_before_put(&mut self, cx: &mut Context, client: Client, put: WaitingPut) {
        let timeout = if put.spec.needs_context(cx) { client.deadline } else { cx.now().mono + READ_TIMEOUT };
        let (client, key) =
            (Client { deadline: client.deadline.min(timeout), ..client }, put.spec.key.clone());
        self.begin_get(cx, client, ReadFor::Put(Box::new(put)), key, None);
    }
    /// The key could not be read: does the put without that, if there is time.
    pub(super) fn put_without_read(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        put: WaitingPut,
        refusal: Refusal,
    ) {
        let WaitingPut { mut spec, since } = put;
        if cx.now().mono >= spec.deadline {
            return cx.refuse(request, refusal);
        }
        if let Some(since) = since {
            spec.stamp = stamp_before(cx, since);
        }
        spec.give_context(cx, None);
        self.put(cx, request, spec);
    }
    /// The key was read: does the put, unless a newer write is there.
    pub(super) fn put_after_read(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        cell: Option<&Cell>,
        put: WaitingPut,
    ) {
        let WaitingPut { mut spec, since } = put;
        if cell.zip(since).is_some_and(|(cell, since)| is_overtaken(cx, cell, since)) {
            return cx.refuse(request, OVERTAKEN);
        }
        spec.before = cell
            .map(|cell| Before { stamp: cell.stamp_max(), was_there: cell.winner(cx.wall_ms()).is_some() });
        spec.give_context(cx, cell);
        self.put(cx, request, spec);
    }
}
