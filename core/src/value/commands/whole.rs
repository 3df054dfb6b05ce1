//! What is done alike to a collection of any type. The server uses these commands for `RENAME` across slots, for blocked clients and for
//! the admin port, and a shard uses one to build trees. No client can name them.

use super::call::Call;
use super::chunks::{Text, is_oversized, without_zeros};
use super::collection::{Collection, Shape, everything, unpack};
use super::definition::Definition;
use super::definition::Effect::{Adds, Reads};
use super::hash::{self, Fields};
use super::key_spec::{INSPECT, OVERWRITE, READ, UPDATE};
use super::list::List;
use super::response::{Builder, Item};
use super::run::{Done, Fail, Run, SYNTAX, WRONG_TYPE};
use super::score::Score;
use super::sorted_set::{self, SortedSet};
use super::tree::PAGE_MARK;
use super::{named, stream};
use crate::base::Writer;
use crate::value::{Draft, Held, Kind, Span, Stop};
use alloc::{string::ToString, vec::Vec};
use bytes::Bytes;

/// A page of elements ends with the one that reaches this size.
const PAGE_BYTES: usize = 256 << 10;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new(".peek", -2, &[INSPECT.all()], Reads, peek),
    Definition::new(".dump", 2, &[READ], Reads, dump),
    Definition::new(".restore", 3, &[OVERWRITE], Adds, restore_dumped),
    Definition::new(".page", 4, &[READ], Reads, page),
    Definition::new(".index", 3, &[UPDATE], Adds, index),
];

pub(super) fn stop_of(fail: Fail) -> Stop {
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
    while let Some((key, element)) = walk.lend(draft).map_err(stop_of)? {
        Writer(&mut inline).bytes(key);
        Writer(&mut inline).bytes(element);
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
    let (shape @ Shape { length, marks, .. }, inline) =
        Shape::decode(&held.bytes).map_err(|_| Stop::Unreadable)?;
    let mut target = Collection::replacing(draft, key, held.kind).map_err(stop_of)?;
    if held.kind == Kind::Chunked || (held.kind != Kind::Stream && shape.indexed_count() > 0) {
        target.spread(draft).map_err(stop_of)?;
    }
    unpack(&inline)
        .try_for_each(|(key, element, _)| target.put(draft, key, element, None))
        .map_err(stop_of)?;
    (target.shape.length, target.shape.marks, target.ends_ms, target.is_changed) =
        (length, marks, held.ends_ms, true);
    target.save(draft).map_err(stop_of)
}

impl Call {
    /// For the simulator: stores a sorted set as format 2 has it, without a tree. Its members are these numbers, each its own score.
    pub(crate) fn old_sorted_set(key: &[u8], numbers: core::ops::Range<u64>) -> Call {
        let (mut inline, mut shape) = (Vec::new(), Shape::default());
        for member in numbers.map(|number| number.to_string().into_bytes()) {
            let score = Score::parse(&member).unwrap_or(Score(0));
            let records = [
                &named::key_of(&member),
                &score.0.to_be_bytes()[..],
                &sorted_set::key_of(score, &member),
                &[],
            ];
            records.into_iter().for_each(|bytes| Writer(&mut inline).bytes(bytes));
            (shape.length, shape.marks[1]) = (shape.length + 1, score.0);
        }
        let held = Held {
            kind: Kind::SortedSet,
            bytes: shape.encode(&inline),
            ends_ms: None,
            version: Default::default(),
        };
        Call::of(".restore", &[key, &held.to_record()])
    }
}

/// For each key, its type as a number or nothing, and the last id that it has given if it is a stream.
fn peek(run: &mut Run<'_, '_>) -> Done {
    run.out.begin(Item::Array, 2 * run.args.len() as u64)?;
    for key in run.args.from(0) {
        let held = run.draft.find(key)?.live;
        run.out
            .push(held.as_ref().map_or(Item::Null, |held| Item::Integer(held.kind.for_clients() as i64)))?;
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

/// Takes a key and a count, and adds up to so many elements to the tree of a list or a sorted set. Answers whether it has added any.
fn index(run: &mut Run<'_, '_>) -> Done {
    let (count, entry, draft) =
        (run.args.at_least(1, 1, SYNTAX)?, run.draft.find(run.args.get(0))?, &mut *run.draft);
    let (version, map) = (entry.version(), Collection::of(entry, Kind::List)?);
    let map = match map.kind() {
        Kind::List if !map.is_inline() => {
            let mut list = List::of(map, draft);
            list.index(draft, count, PAGE_BYTES)?;
            list.into_map(draft)?
        }
        Kind::SortedSet if !map.is_inline() => {
            let mut set = SortedSet::of(map, draft)?;
            set.index(draft, count, PAGE_BYTES)?;
            set.into_map(draft)?
        }
        _ => map,
    };
    run.out.count(map.is_changed.into())?;
    // A full disk keeps its reserve for deletions. The value is the same, so it keeps its version, and a `WATCH` of it holds.
    draft.note_added(map.is_changed);
    let next = core::mem::replace(&mut draft.version, version);
    let saved = map.save(draft);
    draft.version = next;
    saved
}

/// Takes a key, a cursor that is empty at first, and a count. Answers with nothing, or with the type, the length, the end or 0, the last id of a stream,
/// the elements, and the next cursor or nothing. Each element is an array of the arguments that add it. From the cursor `\0` on, a sorted
/// set comes in the order of its names, which needs no other records. Of the strings, only an oversized one has pages.
fn page(run: &mut Run<'_, '_>) -> Done {
    let (collection, count) =
        (Collection::of(run.draft.find(run.args.get(0))?, Kind::List)?, run.args.at_least(2, 1, SYNTAX)?);
    let (kind, out) = (collection.kind(), &mut run.out);
    if !collection.exists() {
        return out.push(Item::Null);
    }
    if kind == Kind::Chunked && !is_oversized(collection.length()) {
        return Err(WRONG_TYPE);
    }
    let fields = (kind == Kind::Hash).then(|| Fields::open(run.draft, run.args.get(0))).transpose()?;
    out.push(Item::Array(6))?;
    [
        kind as u64,
        fields.as_ref().map_or(collection.length(), Fields::length),
        collection.ends_ms.unwrap_or(0),
    ]
    .into_iter()
    .try_for_each(|it| out.count(it))?;
    out.bulk(stream::text_of(stream::last_id(collection.shape.marks)).as_bytes())?;
    if let Some(fields) = fields {
        return hash::parts::page(run, &fields, count, PAGE_BYTES);
    }
    let from = run.args.get(1);
    let span = match kind {
        Kind::Chunked => return page_of_string(run, &Text::Chunked(collection.into()), count),
        Kind::SortedSet if from.first() != Some(&0) => return page_by_score(run, collection, count),
        Kind::SortedSet => Span::new(from, &[1]),
        Kind::List => Span::new(from, &[PAGE_MARK]),
        Kind::Stream => stream::rows::span_from(from),
        _ => Span::new(from, &everything().to),
    };
    let mut walk = collection.walk(span, false, u64::MAX);
    let (place, mut found, mut bytes) = (out.open(Item::Array), 0, 0);
    let next = loop {
        let (key, element) = match walk.next(run.draft)? {
            Some(element) if found < count && bytes < PAGE_BYTES => element,
            next => break next.map(|(key, _)| key),
        };
        (found, bytes) = (found + 1, bytes + key.len() + element.len());
        match kind {
            Kind::List | Kind::String | Kind::Chunked => {
                [Item::Array(1), Item::Bulk(&element)].into_iter().try_for_each(|it| out.push(it))?
            }
            Kind::Stream => stream::rows::answer(out, &key, element)?,
            Kind::SortedSet => {
                let (member, score) = named::name_in((key, element))?;
                push_member(out, Score::decode(&score), &member)?;
            }
            Kind::Hash | Kind::Set => {
                out.push(Item::Array(1))?;
                out.bulk(&named::name_in((key, element))?.0)?;
            }
        }
    };
    if kind == Kind::Stream && next.is_none() {
        found += stream::rows::answer_counters(out, &collection.shape)?;
    }
    out.close(place, found)?;
    out.bulk_or_null(next)
}

/// The elements and the cursor of a [`page`] of an oversized string. An element is an offset and the bytes there, and
/// zeros between elements are left out. The first one has no bytes and gives the length.
fn page_of_string(run: &mut Run<'_, '_>, text: &Text<'_>, count: u64) -> Done {
    let push = |out: &mut Builder, offset: u64, bytes: &[u8]| {
        let offset = offset.to_string();
        [Item::Array(2), Item::Bulk(offset.as_bytes()), Item::Bulk(bytes)]
            .into_iter()
            .try_for_each(|it| out.push(it))
    };
    let from = run.args.get(1).first_chunk().map(|cursor| u64::from_be_bytes(*cursor));
    let (place, mut found) = (run.out.open(Item::Array), u64::from(from.is_none()));
    if from.is_none() {
        push(&mut run.out, text.length(), &[])?;
    }
    let (mut runs, mut read_count, mut bytes) = (text.runs(from.unwrap_or(0)..text.length()), 0, 0);
    let next = loop {
        let (offset, stored) = match runs.next(run.draft)? {
            Some(next) if read_count < count && bytes < PAGE_BYTES => next,
            next => break next.map(|(offset, _)| Bytes::copy_from_slice(&offset.to_be_bytes())),
        };
        (read_count, bytes) = (read_count + 1, bytes + stored.len());
        if let Some(range) = without_zeros(&stored) {
            push(&mut run.out, offset + range.start as u64, &stored[range])?;
            found += 1;
        }
    };
    run.out.close(place, found)?;
    run.out.bulk_or_null(next)
}

fn push_member(out: &mut Builder, score: Score, member: &[u8]) -> Done {
    [Item::Array(2), Item::DoubleText(score.bits()), Item::Bulk(member)]
        .into_iter()
        .try_for_each(|it| out.push(it))
}

/// The elements and the cursor of a [`page`] of a sorted set.
fn page_by_score(run: &mut Run<'_, '_>, map: Collection<'_>, count: u64) -> Done {
    let set = SortedSet::of(map, run.draft)?;
    let mut members = set.walk_stored(run.draft, Span::new(run.args.get(1), &[2]), false, u64::MAX)?;
    let (place, mut found, mut bytes) = (run.out.open(Item::Array), 0, 0);
    let next = loop {
        match members.next(&set, run.draft)? {
            Some((score, member)) if found < count && bytes < PAGE_BYTES => {
                (found, bytes) = (found + 1, bytes + size_of::<Score>() + member.len());
                push_member(&mut run.out, score, &member)?;
            }
            next => {
                break next
                    .map(|(score, member)| Bytes::copy_from_slice(&sorted_set::key_of(score, &member)));
            }
        }
    };
    run.out.close(place, found)?;
    run.out.bulk_or_null(next)
}
