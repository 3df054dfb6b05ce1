//! Gives a put its dot, and writes its cell in place of the stored one.

use super::merge::{has_room_for_hint, outruns_hint};
use super::put::PutSpec;
use crate::base::{Bug, MemberId};
use crate::data::context::Context;
use crate::data::store::key::is_hint;
use crate::data::store::{StoredCell, TIMED};
use crate::lsm::{self, Purpose};
use crate::message::CELL_BYTES_MAX;
use crate::value::Expiry;
use crate::version::{
    Actor, Body, Cell, Cover, ExpiryMark, Merged, Resolve, SIBLING_COUNT_MAX, SIBLING_COUNT_WARN, Sibling,
    Stamp,
};
use alloc::string::{String, ToString};
use bytes::Bytes;

/// The values of a cell may grow to this size together. It is more than one value, and fits a frame.
const SIBLINGS_BYTES_MAX: usize = 33 << 19;

/// Where this node stores a put, as a cell or as a hint, and what is there.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub key: &'a Bytes,
    pub held: Option<&'a StoredCell>,
}

/// What became of a put where it was to get its dot.
pub enum Dotted {
    /// The very put is stored already.
    Duplicate,
    /// Something stored lies above its stamp: nothing was changed.
    Behind(Stamp),
    /// Its cell is written; not yet durable.
    Written { cell: Bytes, existed: bool },
    /// The engine has to catch up first.
    Overloaded,
    /// The disk has no room for it.
    NoSpace,
    /// The key has so many siblings already, which are too many or too large for one more.
    TooManySiblings(u8),
    /// This node cannot keep it, and why.
    Refused(String),
}

/// With `may_stamp` the put takes another stamp where the one it has lies below something that hinders it.
pub fn dot(cx: &mut Context, spec: &mut PutSpec, at: Target<'_>, may_stamp: bool) -> Dotted {
    let (partition, is_hint, held) = (spec.partition, is_hint(at.key), at.held);
    let resolve = cx.resolve(spec.keyspace);
    let held_cell = held.map(|held| &held.cell);
    let body = spec.value.clone().map_or(Body::Tombstone, Body::Value);
    let twin = held_cell.and_then(|cell| cell.siblings().iter().find(|sibling| sibling.stamp == spec.stamp));
    if twin.is_some_and(|twin| twin.body == body) {
        // A second copy of the same put: the first one's dot serves.
        return Dotted::Duplicate;
    }
    if let (Some(cell), Some(seen), Resolve::Siblings) = (held_cell, &spec.context, resolve)
        && let Some(repeated) = cell.repeated_by(&body, seen)
        && !cx.has_bug(Bug::RepeatedPutAddsSibling)
    {
        return put_again(cx, spec, at, (cell, repeated), may_stamp);
    }
    let cover = spec.context.as_ref().map_or(Cover::Held, Cover::Context);
    // One stamp on two values: a clock went back over a restart before its ceiling was durable. The later put takes
    // another, rather than be taken for the earlier one.
    let above = twin
        .map(|twin| twin.stamp)
        .or_else(|| held_cell.and_then(|cell| cell.hinders(spec.stamp, cover, resolve)));
    // What is as old as a promise of this node's would be taken for garbage that was removed.
    let promised = Stamp { hlc: cx.store.repaired().promised(partition), member: MemberId(u16::MAX) };
    let is_late = spec.stamp.hlc <= promised.hlc && !cx.has_bug(Bug::PromiseForgotten);
    let hinted = is_hint.then(|| outruns_hint(cx, &spec.cell_key, spec.stamp));
    if let Some(above) = above.max(is_late.then_some(promised)).max(hinted.flatten()) {
        if !may_stamp {
            return Dotted::Behind(above);
        }
        cx.observe(above.hlc);
        spec.stamp = cx.stamp();
    }
    let stamp = spec.stamp;
    let winner = held_cell.and_then(|cell| cell.winner(cx.wall_ms()));
    let expiry = Some(expiry_mark(cx, stamp, spec.expiry, winner)).filter(|mark| mark.at_ms.is_some());
    let actors = cx.store.actors();
    let dot = if held.is_some() && !is_hint { actors.next(partition) } else { actors.first() };
    let sibling = Sibling { dot, stamp, body, expiry };
    let mut merged = match (held_cell, &spec.context) {
        (Some(cell), _) => cell.put(sibling, cover, resolve),
        (None, Some(_)) => Cell::first(sibling.clone()).put(sibling, cover, resolve),
        (None, None) => Merged { cell: Cell::first(sibling), discarded: 0, collisions: 0 },
    };
    // A put with a context is recognized by it when it is sent again.
    if spec.context.is_none() && cx.is_only_member() {
        merged.cell.forget_replaced();
    }
    let (before, after) = (held_cell.map_or(0, Cell::identity_count), merged.cell.identity_count());
    if after > SIBLING_COUNT_MAX && after > before && !cx.has_bug(Bug::SiblingBoundIgnored) {
        return Dotted::TooManySiblings(before.min(255) as u8);
    }
    if after > 1 && is_too_large(spec, held_cell, &merged.cell) {
        return Dotted::TooManySiblings(before.min(255) as u8);
    }
    let dotted = write(cx, spec, at, merged.cell, winner.is_some());
    if matches!(dotted, Dotted::Written { .. }) {
        cx.counters.crowded_puts += u64::from(after >= SIBLING_COUNT_WARN && after > before);
        cx.counters.lww_discarded += u64::from(merged.discarded);
    }
    dotted
}

/// Whether a put would add to several values that are too large together. One that replaces more than it brings always passes.
/// A restore brings siblings that have merged before, so it may go as far as a merge.
fn is_too_large(spec: &PutSpec, held: Option<&Cell>, new: &Cell) -> bool {
    let is_restored =
        spec.context.as_ref().is_some_and(|seen| seen.iter().map(|dot| dot.actor).eq([Actor::RESTORE]));
    let bytes_max = if is_restored { CELL_BYTES_MAX } else { SIBLINGS_BYTES_MAX };
    let bytes =
        |cell: &Cell| cell.siblings().iter().filter_map(Sibling::value).map(|it| it.len()).sum::<usize>();
    bytes(new) > bytes_max && bytes(new) > held.map_or(0, bytes)
}

/// The expiry that a write of this stamp gives to a value, in place of that of `old`.
#[inline]
pub fn expiry_mark(cx: &Context, stamp: Stamp, expiry: Expiry, old: Option<&Sibling>) -> ExpiryMark {
    let is_timed = cx.store.stretch.as_ref().is_some_and(|stretch| match expiry {
        Expiry::AfterSpan(_) => true,
        Expiry::Keep => old.is_some_and(|old| stretch.is_timed(old)),
        Expiry::Never | Expiry::At(_) => false,
    });
    let stamp = if is_timed { Stamp { member: TIMED, ..stamp } } else { stamp };
    ExpiryMark { stamp, at_ms: expiry.at_ms(old.and_then(Sibling::expires_at_ms)) }
}

/// A client that heard no answer puts the same value with the same context again: that is the same write. Only its expiry
/// may be another one. It keeps the stamp that it has.
fn put_again(
    cx: &mut Context,
    spec: &mut PutSpec,
    at: Target<'_>,
    (cell, repeated): (&Cell, &Sibling),
    may_stamp: bool,
) -> Dotted {
    let mut stamp = core::mem::replace(&mut spec.stamp, repeated.stamp);
    let at_ms = spec.expiry.at_ms(repeated.expires_at_ms());
    if at_ms == repeated.expires_at_ms() {
        return Dotted::Duplicate;
    }
    // Under an earlier stamp the new expiry would lose, and the put would be acknowledged without it.
    if let Some(mark) = repeated.expiry.filter(|mark| mark.stamp >= stamp) {
        if !may_stamp {
            return Dotted::Behind(mark.stamp);
        }
        cx.observe(mark.stamp.hlc);
        stamp = cx.stamp();
    }
    let mut cell = cell.clone();
    cell.set_expiry(repeated.dot, expiry_mark(cx, stamp, spec.expiry, Some(repeated)));
    write(cx, spec, at, cell, true)
}

#[inline(always)] // Of its two callers one does it for every put.
fn write(cx: &mut Context, spec: &PutSpec, at: Target<'_>, cell: Cell, existed: bool) -> Dotted {
    let (new, held_bytes) = (StoredCell::of(cell), at.held.map(|held| &held.bytes));
    let written = match is_hint(at.key) {
        true if !has_room_for_hint(cx, at.key, held_bytes, &new.bytes) => {
            return Dotted::Refused("no room for more hints".to_string());
        }
        true => cx.store.put_hint(at.key, held_bytes, Some(&new.bytes)),
        false => cx.store.put_cell(Purpose::Adding, cx.now(), at.key, at.held, &new),
    };
    match written {
        Ok(_) => {}
        Err(lsm::Error::Overloaded) => return Dotted::Overloaded,
        Err(lsm::Error::NoSpace) => return Dotted::NoSpace,
        Err(error) => return Dotted::Refused(error.to_string()),
    }
    cx.trace_merged(&spec.key, spec.partition, &new, true);
    Dotted::Written { cell: new.bytes, existed }
}
