//! Decides how puts are stamped whose client may have given up.
//!
//! A put that lost to a newer stamp is stamped again above it, so that a client that hears OK has written last. A
//! client that has given up hears nothing, and may have written something newer through another node by now. Its put
//! therefore keeps its stamp and loses. Some clients give up and keep their connection, so a put is stamped again only
//! shortly after it began.
//!
//! A put may be old when it begins: it arrived while the node was paused, or its client hung up while it waited.
//! [`Since`] says how old. The node reads the key first, and refuses the put if another client has written it since.
//! If the put's client has gone, or too few owners answer, the put also gets a stamp from that time, so that newer
//! writes win which the read has missed.

use super::Available;
use super::get::ReadFor;
use super::put::{OVERTAKEN, PutSpec};
use crate::base::{Bug, Micros, PartitionId};
use crate::data::client::{Client, Presence, RESTAMP_WITHIN, Refusal, RequestId, Requester, Since};
use crate::data::context::Context;
use crate::data::store::TIMED;
use crate::message::Before;
use crate::version::{APART, Cell, Cover, Hlc, Resolve, Stamp};
use alloc::{boxed::Box, collections::VecDeque};

/// What a client hears if its put has waited for longer than `WAITED_MAX`.
pub const WAITED_TOO_LONG: Refusal = Refusal::TryAgain("it had waited at the node for more than a minute");

/// A put waits this long for the read of its key. Where too few owners answer a read, enough may be there for a write.
const READ_TIMEOUT: Micros = Micros::from_millis(300);

/// While the node runs, a stamp is dated back by at most this. Garbage collection refuses much older ones.
const BACKDATED_MAX: Micros = Micros::from_secs(5);

/// A write that may be older than what others have written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stale {
    pub since: Since,
    /// Its client has hung up.
    is_gone: bool,
}

impl Stale {
    /// The newest stamp that is known to be older than the write. It may be ahead of the wall clock.
    fn floor(&self, cx: &Context) -> Hlc {
        let Since { wall, is_pause, own } = self.since;
        let shown = cx.store.clock().shown_at_rest(if is_pause { wall + APART } else { wall });
        Hlc::from_millis(wall.as_millis()).max(shown).max(own)
    }

    fn stamp(&self, cx: &mut Context) -> Stamp {
        let floor = self.floor(cx);
        if self.is_gone {
            return stamp_above(cx, floor);
        }
        let wall = cx.now().wall.max(Micros::from_millis(floor.millis()));
        Stamp { hlc: cx.store.clock_mut().late(wall, true), member: cx.me() }
    }

    /// Whether another client has written the key since.
    ///
    /// Nothing tells the order of two writes that have both waited here. One whose client still waits may replace
    /// the other. One whose client has gone may replace only its like.
    pub fn is_overtaken(&self, cx: &Context, cell: &Cell) -> bool {
        let (Stamp { hlc, member }, floor) = (cell.newest(), self.floor(cx));
        let has_waited_too = [cx.me(), TIMED].contains(&member) && hlc.is_late();
        let is_alike = !hlc.is_late_and_awaited() && hlc.millis() <= floor.millis();
        hlc > floor
            && hlc.millis() > self.since.wall.as_millis()
            && !(has_waited_too && (!self.is_gone || is_alike))
    }
}

fn stamp_above(cx: &mut Context, floor: Hlc) -> Stamp {
    Stamp { hlc: cx.store.clock_mut().just_above(floor), member: cx.me() }
}

/// A put that waits for a read of its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingPut {
    pub spec: PutSpec,
    /// `None` for a put that only wants to know what it replaces.
    pub stale: Option<Stale>,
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

    /// Returns `None` for a request that has just arrived.
    #[inline]
    pub fn staleness(&self, cx: &Context, client: &Client) -> Option<Stale> {
        let is_gone = || client.presence == Presence::Gone || self.is_gone(cx, client.id);
        client.since.map(|since| Stale { since, is_gone: is_gone() })
    }
}

/// Returns the first stamp of a write that begins now.
#[inline]
pub fn first_stamp(cx: &mut Context, stale: Option<Stale>) -> Stamp {
    match stale {
        Some(stale) => stale.stamp(cx),
        None => cx.stamp(),
    }
}

/// Until when a request that begins now may take a newer stamp. Never, if it is stale.
pub fn stamp_until(cx: &Context, stale: Option<Stale>) -> Micros {
    stale.map_or(cx.now().mono + RESTAMP_WITHIN, |_| Micros(0))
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
        let WaitingPut { mut spec, stale } = put;
        if cx.now().mono >= spec.deadline {
            return cx.refuse(request, refusal);
        }
        if let Some(stale) = stale.filter(|stale| !stale.is_gone) {
            // This stamp loses to whatever others have written since.
            spec.stamp = stamp_above(cx, stale.floor(cx));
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
        let WaitingPut { mut spec, stale } = put;
        if cell.zip(stale).is_some_and(|(cell, stale)| stale.is_overtaken(cx, cell)) {
            return cx.refuse(request, OVERTAKEN);
        }
        let oldest = Hlc::from_millis((cx.now().wall - BACKDATED_MAX).as_millis());
        if stale.is_some_and(|stale| !stale.since.is_pause) && spec.stamp.hlc < oldest {
            spec.stamp = stamp_above(cx, oldest);
        }
        // The context of the read would cover a newer write, also at an owner that does not hold that write.
        let is_hindered = |cell: &Cell| cell.hinders(spec.stamp, Cover::Held, Resolve::Lww).is_some();
        if spec.context.is_none()
            && cell.is_some_and(is_hindered)
            && !self.hang_ups.may_stamp(cx, Requester::Client(request), spec.stamp_until)
        {
            return cx.refuse(request, OVERTAKEN);
        }
        spec.before = cell
            .map(|cell| Before { stamp: cell.stamp_max(), was_there: cell.winner(cx.wall_ms()).is_some() });
        spec.give_context(cx, cell);
        self.put(cx, request, spec);
    }
}
