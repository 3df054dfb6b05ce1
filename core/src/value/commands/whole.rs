//! What is done alike to a collection of any type. The server uses these commands for `RENAME` across slots, for blocked clients and for
//! the admin port. No client can name them.

use super::collection::{Collection, Shape, everything, unpack};
use super::definition::Definition;
use super::definition::Effect::{Adds, Reads};
use super::key_spec::{INSPECT, OVERWRITE, READ};
use super::response::Item;
use super::run::{Done, Fail, Run, SYNTAX};
use super::{named, sorted_set, stream};
use crate::base::Writer;
use crate::value::{Draft, Held, Kind, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;

/// A page of elements ends with the one that reaches this size.
const PAGE_BYTES: usize = 256 << 10;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new(".peek", -2, &[INSPECT.all()], Reads, peek),
    Definition::new(".dump", 2, &[READ], Reads, dump),
    Definition::new(".restore", 3, &[OVERWRITE], Adds, restore_dumped),
    Definition::new(".page", 4, &[READ], Reads, page),
];

fn stop_of(fail: Fail) -> Stop {
    if let Fail::Stop(stop) = fail { stop } else { Stop::Unreadable }
}

/// What a key holds, with all its elements in its value. It has to fit into one step.
pub(super) fn copy_of(draft: &mut Draft<'_>, key: &[u8]) -> Result<Option<Held>, Stop> {
    let entry = draft.find(key)?;
    let (Some(held), Some(shape @ Shape { id: 1.., .. })) =
        (entry.live.clone(), entry.live.as_ref().and_then(Held::shape))
    else {
        return Ok(entry.live);
    };
    if shape.bytes > 2 * draft.step_bytes_max {
        return Err(Stop::TooLarge);
    }
    let mut walk =
        Collection::of(entry, held.kind).map_err(stop_of)?.walk(everything(), false, shape.record_count);
    let mut inline = Vec::new();
    while let Some((key, element)) = walk.next(draft).map_err(stop_of)? {
        Writer(&mut inline).bytes(&key);
        Writer(&mut inline).bytes(&element);
        if inline.len() as u64 > draft.step_bytes_max {
            return Err(Stop::TooLarge);
        }
    }
    Ok(Some(Held { bytes: Shape { id: 0, ..shape }.encode(&inline), ..held }))
}

/// Puts what [`copy_of`] has returned under a key.
pub(super) fn restore(draft: &mut Draft<'_>, key: &[u8], held: Held) -> Result<(), Stop> {
    if held.kind == Kind::String {
        let entry = draft.find_to_replace(key)?;
        return draft.write(entry, Some((held.kind, held.bytes, held.ends_ms)));
    }
    let (Shape { length, marks, .. }, inline) = Shape::decode(&held.bytes).map_err(|_| Stop::Unreadable)?;
    let mut target = Collection::replacing(draft, key, held.kind).map_err(stop_of)?;
    unpack(&inline)
        .try_for_each(|(key, element, _)| target.put(draft, key, element, None))
        .map_err(stop_of)?;
    (target.shape.length, target.shape.marks, target.ends_ms, target.is_changed) =
        (length, marks, held.ends_ms, true);
    target.save(draft).map_err(stop_of)
}

/// For each key, its type as a number or nothing, and the last id that it has given if it is a stream.
fn peek(run: &mut Run<'_, '_>) -> Done {
    run.out.begin(Item::Array, 2 * run.args.len() as u64)?;
    for key in run.args.from(0) {
        let held = run.draft.find(key)?.live;
        run.out.push(held.as_ref().map_or(Item::Null, |held| Item::Integer(held.kind as i64)))?;
        let shape = held.filter(|held| held.kind == Kind::Stream).and_then(|held| held.shape());
        run.out.bulk(stream::text_of(shape.map_or(0, |shape| stream::last_id(shape.marks))).as_bytes())?;
    }
    Ok(())
}

fn dump(run: &mut Run<'_, '_>) -> Done {
    let held = copy_of(run.draft, run.args.get(0))?;
    run.out.value(held.as_ref().map(Held::to_record))
}

fn restore_dumped(run: &mut Run<'_, '_>) -> Done {
    let held = Held::of_record(&run.args.shared(1)).map_err(|_| SYNTAX)?;
    restore(run.draft, run.args.get(0), held)?;
    run.out.push(Item::Ok)
}

/// Takes a key, a cursor that is empty at first, and a count. Answers with nothing, or with the type, the length, the end or 0, the last id of a stream,
/// the elements, and the next cursor or nothing. Each element is an array of the arguments that add it.
fn page(run: &mut Run<'_, '_>) -> Done {
    let (collection, count) =
        (Collection::of(run.draft.find(run.args.get(0))?, Kind::List)?, run.args.at_least(2, 1, SYNTAX)?);
    let (kind, out) = (collection.kind(), &mut run.out);
    if !collection.exists() {
        return out.push(Item::Null);
    }
    out.push(Item::Array(6))?;
    [kind as u64, collection.length(), collection.ends_ms.unwrap_or(0)]
        .into_iter()
        .try_for_each(|it| out.count(it))?;
    out.bulk(stream::text_of(stream::last_id(collection.shape.marks)).as_bytes())?;
    let from = run.args.get(1).max(if kind == Kind::SortedSet { &[1] } else { &[] });
    let span = Span { from: Bytes::copy_from_slice(from), ..everything() };
    let is_whole =
        collection.is_inline() && kind == Kind::Hash && from.is_empty() && collection.length() <= count;
    let mut walk = if is_whole {
        collection.walk_unordered(span, u64::MAX)
    } else {
        collection.walk(span, false, u64::MAX)
    };
    let (place, mut found, mut bytes) = (out.open(Item::Array), 0, 0);
    let next = loop {
        let (key, element) = match walk.next(run.draft)? {
            Some(element) if found < count && bytes < PAGE_BYTES => element,
            next => break next.map(|(key, _)| key),
        };
        (found, bytes) = (found + 1, bytes + key.len() + element.len());
        match kind {
            Kind::List | Kind::String => {
                [Item::Array(1), Item::Bulk(&element)].into_iter().try_for_each(|it| out.push(it))?
            }
            Kind::Stream => {
                out.begin(Item::Array, 1 + 2 * unpack(&element).count() as u64)?;
                out.bulk(stream::text_of(stream::id_in(&key)).as_bytes())?;
                stream::answer_fields(out, &element)?;
            }
            Kind::SortedSet => {
                let (score, member) = sorted_set::member_in((key, element))?;
                [Item::Array(2), Item::DoubleText(score.bits()), Item::Bulk(&member)]
                    .into_iter()
                    .try_for_each(|it| out.push(it))?;
            }
            Kind::Hash | Kind::Set => {
                let ((name, value), size) =
                    (named::name_in((key, element))?, 1 + usize::from(kind == Kind::Hash));
                out.push(Item::Array(size as u32))?;
                [name, value][..size].iter().try_for_each(|word| out.bulk(word))?;
            }
        }
    };
    out.close(place, found)?;
    out.bulk_or_null(next)
}
