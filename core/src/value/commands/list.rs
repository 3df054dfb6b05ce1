//! Lists: each element lies under a position of eight bytes.
//!
//! Pushes leave [`GAP`] between positions, so that `LINSERT` and `LREM` write one element. Until one of those has changed its middle, a list
//! is *regular*: the position of each index is known, and needs no scan. Otherwise an index is found by a walk from the nearer end.

use super::collection::Collection;
use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Timeout, Wants};
use super::key_spec::{DELETE, INSERT, INSPECT, READ, TAKE, UPDATE};
use super::response::Item;
use super::run::{Done, Fail, NOT_POSITIVE, Run, SYNTAX, indexes, length};
use crate::value::{Draft, Kind, REMOVED_ONE_BY_ONE, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;

const GAP: u64 = 1 << 16;
/// The position of the first element that is pushed.
const MIDDLE: u64 = 1 << 63;
/// Its marks. No position is below the first or above the last, and in a regular list those have elements.
const FIRST: usize = 0;
const LAST: usize = 1;
const IS_IRREGULAR: usize = 2;

const ENDS: [&str; 2] = ["left", "right"];
const LEFT: bool = false;
const RIGHT: bool = true;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("lpush", -3, &[INSERT], Adds, |run| push(run, LEFT, true)),
    Definition::new("rpush", -3, &[INSERT], Adds, |run| push(run, RIGHT, true)),
    Definition::new("lpop", -2, &[TAKE], Takes, |run| pop(run, LEFT)).wants(Wants::Ends),
    Definition::new("rpop", -2, &[TAKE], Takes, |run| pop(run, RIGHT)).wants(Wants::Ends),
    Definition::new("lpushx", -3, &[INSERT], Adds, |run| push(run, LEFT, false)),
    Definition::new("rpushx", -3, &[INSERT], Adds, |run| push(run, RIGHT, false)),
    Definition::new("llen", 2, &[INSPECT], Reads, |run| length(run, Kind::List)),
    Definition::new("lrange", 4, &[READ], Reads, range),
    Definition::new("lindex", 3, &[READ], Reads, get),
    Definition::new("lset", 4, &[UPDATE], Adds, set),
    Definition::new("linsert", 5, &[INSERT], Adds, insert),
    Definition::new("lrem", 4, &[DELETE], Removes, remove).deletes(),
    Definition::new("ltrim", 4, &[DELETE], Removes, trim).deletes(),
    Definition::new("lpos", -3, &[READ], Reads, find),
    Definition::new("lmove", 5, &[TAKE, INSERT.at(2)], Takes, |run| move_between(run, None))
        .wants(Wants::Ends),
    Definition::new("rpoplpush", 3, &[TAKE, INSERT.at(2)], Takes, |run| move_element(run, RIGHT, LEFT))
        .wants(Wants::Ends),
    Definition::new("lmpop", -4, &[TAKE.counted()], Takes, |run| pop_many(run, 0))
        .waits(Kind::List, Timeout::Never),
    Definition::new("blpop", -3, &[TAKE.all_but(1)], Takes, |run| pop_first(run, LEFT))
        .wants(Wants::Ends)
        .waits(Kind::List, Timeout::Last),
    Definition::new("brpop", -3, &[TAKE.all_but(1)], Takes, |run| pop_first(run, RIGHT))
        .wants(Wants::Ends)
        .waits(Kind::List, Timeout::Last),
    Definition::new("blmove", 6, &[TAKE, INSERT.at(2)], Takes, |run| move_between(run, Some(4)))
        .wants(Wants::Ends)
        .waits(Kind::List, Timeout::Last),
    Definition::new("brpoplpush", 4, &[TAKE, INSERT.at(2)], Takes, |run| {
        run.args.timeout_ms(2).and_then(|_| move_element(run, RIGHT, LEFT))
    })
    .wants(Wants::Ends)
    .waits(Kind::List, Timeout::Last),
    Definition::new("blmpop", -5, &[TAKE.at(2).counted()], Takes, |run| pop_many(run, 1))
        .wants(Wants::Ends)
        .waits(Kind::List, Timeout::First),
];

/// The keys of the first and the last element of a regular list.
pub(super) fn ends(marks: [u64; 6]) -> [[u8; 8]; 2] {
    [marks[FIRST], marks[LAST]].map(u64::to_be_bytes)
}

fn position_of(key: &[u8]) -> u64 {
    key.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Both are inclusive.
fn span_of(first: u64, last: u64) -> Span {
    Span::new(&first.to_be_bytes(), &last.saturating_add(1).to_be_bytes())
}

struct List<'k>(Collection<'k>);

impl<'k> List<'k> {
    fn open(run: &mut Run<'k, '_>, at: usize) -> Done<List<'k>> {
        run.open(at, Kind::List).map(List)
    }
    fn is_regular(&self) -> bool {
        self.0.shape.marks[IS_IRREGULAR] == 0
    }
    fn span(&self) -> Span {
        span_of(self.0.shape.marks[FIRST], self.0.shape.marks[LAST])
    }
    /// Of an index that is there.
    fn position(&self, draft: &mut Draft<'_>, index: u64) -> Done<u64> {
        if self.is_regular() {
            return Ok(self.0.shape.marks[FIRST].saturating_add(index.saturating_mul(GAP)));
        }
        Ok(position_of(&self.0.key_at(draft, self.span(), self.0.length(), index)?))
    }
    /// The position and the element at an index, which counts from the end if it is negative.
    fn at(&self, draft: &mut Draft<'_>, index: i64) -> Done<Option<(u64, Bytes)>> {
        let index = if index < 0 { index.saturating_add(self.0.length() as i64) } else { index };
        let Some(index) = u64::try_from(index).ok().filter(|index| *index < self.0.length()) else {
            return Ok(None);
        };
        let position = self.position(draft, index)?;
        Ok(Some((position, self.0.get(draft, &position.to_be_bytes())?.ok_or(Stop::Unreadable)?)))
    }
    fn push(&mut self, draft: &mut Draft<'_>, is_right: bool, element: &[u8]) -> Done {
        let shape = &mut self.0.shape;
        let end = if is_right { LAST } else { FIRST };
        if shape.length == 0 {
            shape.marks = [MIDDLE, MIDDLE, 0, 0, 0, 0];
        } else {
            let next = shape.marks[end].checked_add_signed(if is_right { GAP as i64 } else { -(GAP as i64) });
            shape.marks[end] = next.ok_or(Stop::TooLarge)?;
        }
        shape.length += 1;
        let key = shape.marks[end].to_be_bytes();
        self.0.put(draft, &key, element, None)
    }
    /// Notes that nothing is left at a position and beyond it, toward one end.
    fn shorten(&mut self, is_right: bool, position: u64) {
        let (step, marks) = (if self.is_regular() { GAP } else { 1 }, &mut self.0.shape.marks);
        if is_right {
            marks[LAST] = position.saturating_sub(step)
        } else {
            marks[FIRST] = position.saturating_add(step)
        }
    }
    fn remove(&mut self, draft: &mut Draft<'_>, position: u64, element: &[u8]) -> Done {
        match self.0.shape.marks {
            marks if position == marks[FIRST] => self.shorten(LEFT, position),
            marks if position == marks[LAST] => self.shorten(RIGHT, position),
            _ => self.0.shape.marks[IS_IRREGULAR] = 1,
        }
        self.0.shape.length -= 1;
        self.0.remove(draft, &position.to_be_bytes(), element.len())
    }
    fn pop(&mut self, draft: &mut Draft<'_>, is_right: bool) -> Done<Option<Bytes>> {
        let Some((position, element)) = self.at(draft, -i64::from(is_right))? else { return Ok(None) };
        self.0.shape.marks[if is_right { LAST } else { FIRST }] = position;
        self.remove(draft, position, &element).map(|()| Some(element))
    }
    /// Removes so many elements at one end, and not all.
    fn cut(&mut self, draft: &mut Draft<'_>, is_right: bool, count: u64) -> Done {
        if count == 0 {
            return Ok(());
        }
        let (marks, length) = (self.0.shape.marks, self.0.length());
        let inner = self.position(draft, if is_right { length - count } else { count - 1 })?;
        self.shorten(is_right, inner);
        let span = if is_right { span_of(inner, marks[LAST]) } else { span_of(marks[FIRST], inner) };
        self.0.remove_span(draft, span, count)
    }
    /// Pops up to so many elements into the answer, and saves the list.
    fn pop_into(mut self, run: &mut Run<'_, '_>, is_right: bool, count: u64) -> Done {
        let count = count.min(self.0.length());
        run.out.begin(Item::Array, count)?;
        if count <= REMOVED_ONE_BY_ONE {
            (0..count).try_for_each(|_| run.out.bulk_or_null(self.pop(run.draft, is_right)?))?;
            return self.0.save(run.draft);
        }
        let mut walk = self.0.walk(self.span(), is_right, count);
        while let Some((_, element)) = walk.next(run.draft)? {
            run.out.bulk(&element)?;
        }
        if count == self.0.length() {
            self.0.clear()
        } else {
            self.cut(run.draft, is_right, count)?
        }
        self.0.save(run.draft)
    }
    /// Puts an element behind the one at a position, which is not the last. If there is no room, those that follow move apart.
    fn insert_behind(&mut self, draft: &mut Draft<'_>, left: u64, element: &[u8]) -> Done {
        let (mut moved, last) = (Vec::new(), self.0.shape.marks[LAST]);
        let mut walk = self.0.walk(span_of(left + 1, last), false, u64::MAX);
        let distance = loop {
            let Some((key, element)) = walk.next(draft)? else { break GAP };
            let distance = (position_of(&key) - left) / (moved.len() as u64 + 2);
            // The more have to move, the more room they get, so that it is seldom.
            if distance > (moved.len() as u64).pow(2).min(GAP / 4) {
                break distance;
            }
            moved.push((key, element));
        };
        moved.iter().try_for_each(|(key, element)| self.0.remove(draft, key, element.len()))?;
        let mut position = left;
        for element in [element].into_iter().chain(moved.iter().map(|(_, element)| &element[..])) {
            position = position.checked_add(distance).ok_or(Stop::TooLarge)?;
            self.0.put(draft, &position.to_be_bytes(), element, None)?;
        }
        let shape = &mut self.0.shape;
        (shape.length, shape.marks[LAST], shape.marks[IS_IRREGULAR]) =
            (shape.length + 1, last.max(position), 1);
        Ok(())
    }
}

fn push(run: &mut Run<'_, '_>, is_right: bool, creates: bool) -> Done {
    let mut list = List::open(run, 0)?;
    if creates || list.0.exists() {
        run.args.from(1).try_for_each(|element| list.push(run.draft, is_right, element))?;
    }
    let length = list.0.length();
    run.save(list.0, length)
}

fn pop(run: &mut Run<'_, '_>, is_right: bool) -> Done {
    let count = match run.args.len() {
        1 => None,
        2 => Some(run.args.at_least(1, 0, NOT_POSITIVE)?),
        _ => return Err(run.args.wrong_arity()),
    };
    let mut list = List::open(run, 0)?;
    match count {
        Some(_) if !list.0.exists() => run.out.push(Item::NullArray),
        Some(count) => list.pop_into(run, is_right, count),
        None => {
            run.out.bulk_or_null(list.pop(run.draft, is_right)?)?;
            list.0.save(run.draft)
        }
    }
}

/// The first of these keys that is there. The answer begins with it, or says that there is none.
fn first_of<'a>(run: &mut Run<'a, '_>, keys: Range<usize>) -> Done<Option<List<'a>>> {
    for at in keys {
        let list = List::open(run, at)?;
        if list.0.exists() {
            run.out.push(Item::Array(2))?;
            return run.out.bulk(run.args.get(at)).map(|()| Some(list));
        }
    }
    run.out.push(Item::NullArray).map(|()| None)
}

fn pop_first(run: &mut Run<'_, '_>, is_right: bool) -> Done {
    let last = run.args.len().saturating_sub(1);
    run.args.timeout_ms(last)?;
    let Some(mut list) = first_of(run, 0..last)? else { return Ok(()) };
    run.out.bulk_or_null(list.pop(run.draft, is_right)?)?;
    list.0.save(run.draft)
}

/// `LMPOP` and `BLMPOP`, whose number of keys is the argument `at`.
fn pop_many(run: &mut Run<'_, '_>, at: usize) -> Done {
    let (keys, is_right, count) = run.args.pop_of_many(at, ENDS)?;
    if at > 0 {
        run.args.timeout_ms(0)?;
    }
    first_of(run, keys)?.map_or(Ok(()), |list| list.pop_into(run, is_right, count))
}

fn move_between(run: &mut Run<'_, '_>, timeout_at: Option<usize>) -> Done {
    let (from, to) = (run.args.choice(2, ENDS)?, run.args.choice(3, ENDS)?);
    timeout_at.map(|at| run.args.timeout_ms(at)).transpose()?;
    move_element(run, from, to)
}

fn move_element(run: &mut Run<'_, '_>, from_right: bool, to_right: bool) -> Done {
    let mut source = List::open(run, 0)?;
    if !source.0.exists() {
        return run.out.push(Item::Null);
    }
    let mut target = (run.args.get(0) != run.args.get(1)).then(|| List::open(run, 1)).transpose()?;
    let element = source.pop(run.draft, from_right)?.ok_or(Stop::Unreadable)?;
    target.as_mut().unwrap_or(&mut source).push(run.draft, to_right, &element)?;
    // A worker has to get its jobs also while the disks are full, for that makes room.
    for mut list in [Some(source), target].into_iter().flatten() {
        list.0.forget_added();
        list.0.save(run.draft)?;
    }
    run.out.bulk(&element)
}

fn range(run: &mut Run<'_, '_>) -> Done {
    let (start, stop, list) = (run.args.integer(1)?, run.args.integer(2)?, List::open(run, 0)?);
    let (first, count) = indexes(start, stop, list.0.length());
    run.out.begin(Item::Array, count)?;
    let from = if first == 0 { list.0.shape.marks[FIRST] } else { list.position(run.draft, first)? };
    let mut walk = list.0.walk(span_of(from, list.0.shape.marks[LAST]), false, count);
    while let Some((_, element)) = walk.next(run.draft)? {
        run.out.bulk(&element)?;
    }
    Ok(())
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let list = List::open(run, 0)?;
    let found = if list.0.exists() { list.at(run.draft, run.args.integer(1)?)? } else { None };
    run.out.bulk_or_null(found.map(|(_, element)| element))
}

fn set(run: &mut Run<'_, '_>) -> Done {
    let mut list = List::open(run, 0)?;
    if !list.0.exists() {
        return Err(Fail::error("ERR no such key"));
    }
    let (position, old) =
        list.at(run.draft, run.args.integer(1)?)?.ok_or(Fail::error("ERR index out of range"))?;
    list.0.put(run.draft, &position.to_be_bytes(), run.args.get(2), Some(old.len()))?;
    list.0.save(run.draft)?;
    run.out.push(Item::Ok)
}

fn insert(run: &mut Run<'_, '_>) -> Done {
    let (is_after, new) = (run.args.choice(1, ["before", "after"])?, run.args.get(3));
    let mut list = List::open(run, 0)?;
    let (mut walk, mut before, mut index) = (list.0.walk(list.span(), false, u64::MAX), None, 0);
    while let Some((key, element)) = walk.next(run.draft)? {
        index += 1;
        if element != run.args.get(2) {
            before = Some(position_of(&key));
            continue;
        }
        match if is_after { Some(position_of(&key)) } else { before } {
            None => list.push(run.draft, LEFT, new)?,
            Some(_) if is_after && index == list.0.length() => list.push(run.draft, RIGHT, new)?,
            Some(left) => list.insert_behind(run.draft, left, new)?,
        }
        let length = list.0.length();
        return run.save(list.0, length);
    }
    run.out.push(Item::Integer(-i64::from(list.0.exists())))
}

fn remove(run: &mut Run<'_, '_>) -> Done {
    let (count, mut list) = (run.args.signed(1)?, List::open(run, 0)?);
    let (mut walk, mut removed) = (list.0.walk(list.span(), count < 0, u64::MAX), 0);
    while (count == 0 || removed < count.unsigned_abs())
        && let Some((key, element)) = walk.next(run.draft)?
    {
        if element == run.args.get(2) {
            list.remove(run.draft, position_of(&key), &element)?;
            removed += 1;
        }
    }
    run.save(list.0, removed)
}

fn trim(run: &mut Run<'_, '_>) -> Done {
    let (start, stop, mut list) = (run.args.integer(1)?, run.args.integer(2)?, List::open(run, 0)?);
    let (first, count) = indexes(start, stop, list.0.length());
    if count > 0 {
        list.cut(run.draft, LEFT, first)?;
        list.cut(run.draft, RIGHT, list.0.length() - count)?;
    } else if list.0.exists() {
        list.0.clear();
    }
    list.0.save(run.draft)?;
    run.out.push(Item::Ok)
}

fn find(run: &mut Run<'_, '_>) -> Done {
    let (args, mut rank, mut count, mut looked_max) = (run.args, 1, None, 0);
    for at in (2..args.len()).step_by(2) {
        if args.is_option(at, "rank") {
            rank = Some(args.signed(at + 1)?).filter(|rank| *rank != 0).ok_or(Fail::error(
                "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
            ))?;
        } else if args.is_option(at, "count") {
            count = Some(args.at_least(at + 1, 0, Fail::error("ERR COUNT can't be negative"))?);
        } else if args.is_option(at, "maxlen") {
            looked_max = args.at_least(at + 1, 0, Fail::error("ERR MAXLEN can't be negative"))?;
        } else {
            return Err(SYNTAX);
        }
    }
    let list = List::open(run, 0)?;
    let mut walk = list.0.walk(list.span(), rank < 0, if looked_max == 0 { u64::MAX } else { looked_max });
    let (place, mut looked, mut matches, mut found) = (count.map(|_| run.out.open(Item::Array)), 0, 0, 0);
    while (found == 0 || found != count.unwrap_or(1))
        && let Some((_, element)) = walk.next(run.draft)?
    {
        looked += 1;
        matches += u64::from(element == args.get(1));
        if element == args.get(1) && matches >= rank.unsigned_abs() {
            run.out.count(if rank < 0 { list.0.length().saturating_sub(looked) } else { looked - 1 })?;
            found += 1;
        }
    }
    match place {
        Some(place) => run.out.close(place, found),
        None if found == 0 => run.out.push(Item::Null),
        None => Ok(()),
    }
}
