//! Merges a cell that arrives into the stored cell or hint, and says how to acknowledge it.
//!
//! Client writes, read repair, handoff, transfer and anti-entropy all end here. Whether a write of an older epoch is still
//! accepted is judged when the stored value is known, not when the write arrived, because a disk read may lie between.
//!
//! No acknowledgement (`None`) is given for bytes that are no cell. They were damaged in spite of the frame's checksum, and
//! count as lost.

use crate::base::trace::Kind;
use crate::base::{Bug, MemberId};
use crate::data::context::{Ack, Context, Origin, refusal_of};
use crate::data::store::key::{Place, cell_of_hint, hint_key, place_of};
use crate::data::store::{ReadResult, StoredCell, Unreadable};
use crate::lsm;
use crate::message::{Before, RefusedWhy, WriteAnswer};
use crate::version::{Cell, Collected, Hlc, Resolve, Stamp};
use bytes::Bytes;

/// Merges `cell` into what is stored under the engine key of a cell or of a hint.
pub fn merge(cx: &mut Context, key: &Bytes, held: ReadResult, cell: Bytes, origin: Origin) -> Option<Ack> {
    let hint = cell_of_hint(key);
    let place = place_of(hint.as_ref().map_or(key, |(_, cell_key)| cell_key))?;
    let is_stale = matches!(origin, Origin::Write(epoch) | Origin::Handoff(epoch) if epoch < cx.partition(place.partition).since);
    let held = match (held, hint) {
        (Ok(held), None) => held.map(StoredCell::decode).transpose().map_err(|_| RefusedWhy::Storage),
        (Ok(held), Some((target, cell_key))) if !is_stale => {
            return keep_hint(cx, target, &cell_key, held, cell);
        }
        (Ok(_), Some(_)) => Ok(None),
        (Err(Unreadable), _) => Err(RefusedWhy::Storage),
    };
    match held {
        Err(why) => Some(Ack::refused(why)),
        Ok(_) if is_stale => Some(Ack::refused(RefusedWhy::StaleEpoch(cx.epoch()))),
        Ok(_) if !cx.owns(place.partition) => Some(Ack::refused(RefusedWhy::NotOwner)),
        Ok(held) => merge_cell(cx, key, &place, held, cell, origin),
    }
}

/// What garbage collection has removed here does not come back, unless the sender is an owner that holds it alive although it
/// is repaired at least as far.
fn merge_cell(
    cx: &mut Context,
    cell_key: &Bytes,
    place: &Place,
    held: Option<StoredCell>,
    mut cell: Bytes,
    origin: Origin,
) -> Option<Ack> {
    let (partition, through) =
        (place.partition, if let Origin::Repair { through } = origin { through } else { Hlc(0) });
    let (mut incoming, held_cell) = (Cell::decode(&cell).ok()?, held.as_ref().map(|held| &held.cell));
    let fence = cx.store.repaired().through(partition);
    if origin != Origin::Transfer && !cx.has_bug(Bug::FenceSkipped) {
        let (admitted, why) = if cx.status.is_filling(partition) {
            (incoming.newer(fence), RefusedWhy::Overloaded) // Sent again until the partition is here.
        } else {
            (incoming.admitted(fence, held_cell, through >= fence), RefusedWhy::Past)
        };
        match admitted {
            Collected::Whole => {}
            Collected::Part(part) => (cell, incoming) = (part.to_bytes(), part),
            Collected::Nothing => return Some(Ack::refused(why)),
        }
    }
    incoming.observe(cx.store.clock_mut());
    let is_deletion = || incoming.siblings().iter().all(|sibling| sibling.value().is_none());
    if cx.has_bug(Bug::DeletionNotKept) && held.is_none() && is_deletion() {
        return Some(Ack { answer: WriteAnswer::Held, until: None });
    }
    if cx.store.actors().is_known_better(partition, incoming.context()) {
        // This node has forgotten dots that it gave.
        cx.store.actors().forget(partition);
        cx.counters.amnesia += 1;
    }
    let (resolve, stamp) = (cx.resolve(place.keyspace), incoming.stamp_max());
    let answer = answer_beside(cx, held_cell, &incoming);
    let new = match &held {
        Some(held) if incoming.replaces(&held.cell) => StoredCell { bytes: cell, cell: incoming },
        Some(held) if held.bytes == cell => held.clone(),
        Some(held) => {
            let merged = held.cell.merge(&incoming, resolve, cx.config().sabotage);
            cx.counters.lww_discarded += u64::from(merged.discarded);
            cx.counters.dot_collisions += u64::from(merged.collisions);
            // Usually the old value is covered: then nothing has to be encoded, which counts for large ones.
            let bytes = if merged.cell == incoming { cell } else { merged.cell.to_bytes() };
            StoredCell { bytes, cell: merged.cell }
        }
        None => StoredCell { bytes: cell, cell: incoming },
    };
    let is_new = held.as_ref().is_none_or(|held| held.bytes != new.bytes);
    if is_new {
        let least = cx.purpose_of(partition, origin);
        if let Err(error) = cx.store.put_cell(least, cx.now(), cell_key, held.as_ref(), &new) {
            if error == lsm::Error::NoSpace && matches!(origin, Origin::Repair { .. } | Origin::Handoff(_)) {
                cx.status.on_cell_refused(cx.now().mono, cell_key, new.bytes.len() as u64);
            }
            return Some(Ack::refused(refusal_of(&error)));
        }
        cx.status.on_cell_stored(cell_key);
    }
    cx.trace_merged(&place.key, partition, &new, is_new);
    let winner = new.cell.stamp_max();
    let is_outrun = resolve == Resolve::Lww && winner > stamp;
    Some(cx.ack(place.keyspace, if is_outrun { WriteAnswer::Outrun(winner) } else { answer }))
}

/// Merges a hint with the one that is there. An empty `cell` only says that the target has missed a write.
fn keep_hint(
    cx: &mut Context,
    target: MemberId,
    cell_key: &Bytes,
    held: Option<Bytes>,
    cell: Bytes,
) -> Option<Ack> {
    let (place, hint_key) = (place_of(cell_key)?, &hint_key(target, cell_key));
    let (partition, resolve) = (place.partition, cx.resolve(place.keyspace));
    let mut answer = WriteAnswer::Held;
    let new = match held.as_ref().filter(|bytes| !bytes.is_empty()) {
        None => cell.clone(),
        Some(known) if cell.is_empty() => known.clone(),
        Some(known) => {
            let (old, new) = (Cell::decode(known).ok()?, Cell::decode(&cell).ok()?);
            answer = answer_beside(cx, Some(&old), &new);
            old.merge(&new, resolve, cx.config().sabotage).cell.to_bytes()
        }
    };
    if held.as_ref() != Some(&new) {
        if !has_room_for_hint(cx, hint_key, held.as_ref(), &new) {
            return Some(Ack::refused(RefusedWhy::HintQuota));
        }
        if let Err(error) = cx.store.put_hint(hint_key, held.as_ref(), Some(&new)) {
            return Some(Ack::refused(refusal_of(&error)));
        }
        cx.counters.hints_stored += 1;
        cx.trace_key(Kind::HintStored, &[u32::from(target.0), u32::from(partition.0)], &place.key);
    }
    let stamp = Cell::decode(&cell).ok().map(|cell| cell.stamp_max());
    let above = stamp.and_then(|stamp| outruns_hint(cx, cell_key, stamp));
    let ack = cx.ack(place.keyspace, above.map_or(answer, WriteAnswer::Outrun));
    Some(Ack { until: ack.until.filter(|_| !cx.has_bug(Bug::HintAckBeforeSync)), ..ack })
}

/// Whether the quota of hints allows `new` in place of `held`.
pub fn has_room_for_hint(cx: &Context, hint_key: &Bytes, held: Option<&Bytes>, new: &Bytes) -> bool {
    let size = |bytes: &Bytes| (hint_key.len() + bytes.len()) as u64;
    cx.store.hints().has_room(held.map_or(0, size), size(new), cx.config().hint_bytes_max)
}

/// The stamp that wins over `stamp` in what is or was kept here for any owner. Two sloppy quorums of one key need not
/// meet in an owner. Where they meet in a fallback, the later write hears of the earlier one and goes above it.
pub fn outruns_hint(cx: &mut Context, cell_key: &Bytes, stamp: Stamp) -> Option<Stamp> {
    let place = place_of(cell_key).filter(|place| cx.resolve(place.keyspace) == Resolve::Lww)?;
    let state = cx.partition(place.partition).clone();
    let kept = state.owners.iter().chain(&state.next).filter_map(|owner| {
        // One that lies on disk by now is not looked up: the answer does not wait for it.
        let bytes = cx.store.peek(&hint_key(*owner, cell_key)).ok()??;
        Cell::decode(&bytes).ok().map(|kept| kept.stamp_max())
    });
    kept.max().max(cx.store.delivered_stamp(cell_key)).filter(|above| *above > stamp)
}

/// The answer for a cell that is stored beside `held`: its coordinator may have to tell what was there before.
fn answer_beside(cx: &Context, held: Option<&Cell>, incoming: &Cell) -> WriteAnswer {
    // Of one stamp it is the same write, to which another owner gave a dot.
    let is_unseen =
        |held: &&Cell| !incoming.context().covers(held.top().dot) && held.stamp_max() != incoming.stamp_max();
    held.filter(is_unseen).map_or(WriteAnswer::Held, |unseen| {
        WriteAnswer::HeldAfter(Before {
            stamp: unseen.stamp_max(),
            was_there: unseen.winner(cx.wall_ms()).is_some(),
        })
    })
}
