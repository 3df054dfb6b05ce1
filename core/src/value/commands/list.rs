//! Lists. `positions` has their records.

mod positions;

pub(super) use positions::{LEFT, List, RIGHT, ends};

use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Timeout, Wants};
use super::key_spec::{DELETE, INSERT, INSPECT, READ, TAKE, UPDATE};
use super::response::Item;
use super::run::{Done, Fail, NOT_POSITIVE, Run, SYNTAX, indexes, length};
use crate::value::{Kind, REMOVED_ONE_BY_ONE, Stop};
use alloc::vec::Vec;
use core::ops::Range;
use positions::position_of;

const ENDS: [&str; 2] = ["left", "right"];

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("lpush", -3, &[INSERT], Adds, |run| push(run, LEFT, true)).adds_to(Kind::List),
    Definition::new("rpush", -3, &[INSERT], Adds, |run| push(run, RIGHT, true)).adds_to(Kind::List),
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

impl List<'_> {
    /// Pops up to so many elements into the answer, and saves the list.
    fn pop_into(mut self, run: &mut Run<'_, '_>, is_right: bool, count: u64) -> Done {
        let count = count.min(self.length());
        run.out.begin(Item::Array, count)?;
        if count <= REMOVED_ONE_BY_ONE {
            (0..count).try_for_each(|_| run.out.bulk_or_null(self.pop(run.draft, is_right)?))?;
            return self.save(run.draft);
        }
        let mut walk = self.map.walk(self.span(), is_right, count);
        while let Some((_, element)) = walk.lend(run.draft)? {
            run.out.bulk(element)?;
        }
        if count == self.length() {
            self.map.clear()
        } else {
            self.cut(run.draft, is_right, count)?
        }
        self.save(run.draft)
    }
}

fn push(run: &mut Run<'_, '_>, is_right: bool, creates: bool) -> Done {
    let mut list = List::open(run, 0)?;
    if !creates && !list.map.exists() {
        return run.out.count(0);
    }
    push_to(run, &mut list, is_right)?;
    list.save(run.draft)
}

pub(super) fn push_to(run: &mut Run<'_, '_>, list: &mut List<'_>, is_right: bool) -> Done {
    run.args.from(1).try_for_each(|element| list.push(run.draft, is_right, element))?;
    run.out.count(list.length())
}

fn pop(run: &mut Run<'_, '_>, is_right: bool) -> Done {
    let count = match run.args.len() {
        1 => None,
        2 => Some(run.args.at_least(1, 0, NOT_POSITIVE)?),
        _ => return Err(run.args.wrong_arity()),
    };
    let mut list = List::open(run, 0)?;
    match count {
        Some(_) if !list.map.exists() => run.out.push(Item::NullArray),
        Some(count) => list.pop_into(run, is_right, count),
        None => {
            run.out.bulk_or_null(list.pop(run.draft, is_right)?)?;
            list.save(run.draft)
        }
    }
}

/// The first of these keys that is there. The answer begins with it, or says that there is none.
fn first_of<'a>(run: &mut Run<'a, '_>, keys: Range<usize>) -> Done<Option<List<'a>>> {
    for at in keys {
        let list = List::open(run, at)?;
        if list.map.exists() {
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
    list.save(run.draft)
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
    if !source.map.exists() {
        return run.out.push(Item::Null);
    }
    let mut target = (run.args.get(0) != run.args.get(1)).then(|| List::open(run, 1)).transpose()?;
    let element = source.pop(run.draft, from_right)?.ok_or(Stop::Unreadable)?;
    target.as_mut().unwrap_or(&mut source).push(run.draft, to_right, &element)?;
    // A worker has to get its jobs also while the disks are full, for that makes room.
    for mut list in [Some(source), target].into_iter().flatten() {
        list.map.forget_added();
        list.save(run.draft)?;
    }
    run.out.bulk(&element)
}

fn range(run: &mut Run<'_, '_>) -> Done {
    let (start, stop, list) = (run.args.integer(1)?, run.args.integer(2)?, List::open(run, 0)?);
    let (first, count) = indexes(start, stop, list.length());
    run.out.begin(Item::Array, count)?;
    let mut walk = list.map.walk(list.span_from(run.draft, first)?, false, count);
    while let Some((_, element)) = walk.lend(run.draft)? {
        run.out.bulk(element)?;
    }
    Ok(())
}

fn get(run: &mut Run<'_, '_>) -> Done {
    let list = List::open(run, 0)?;
    let found = if list.map.exists() { list.at(run.draft, run.args.integer(1)?)? } else { None };
    run.out.bulk_or_null(found.map(|(_, element)| element))
}

fn set(run: &mut Run<'_, '_>) -> Done {
    let mut list = List::open(run, 0)?;
    if !list.map.exists() {
        return Err(Fail::error("ERR no such key"));
    }
    let (position, old) =
        list.at(run.draft, run.args.integer(1)?)?.ok_or(Fail::error("ERR index out of range"))?;
    list.map.put(run.draft, &position.to_be_bytes(), run.args.get(2), Some(old.len()))?;
    list.save(run.draft)?;
    run.out.push(Item::Ok)
}

fn insert(run: &mut Run<'_, '_>) -> Done {
    let (is_after, new) = (run.args.choice(1, ["before", "after"])?, run.args.get(3));
    let mut list = List::open(run, 0)?;
    let (mut walk, mut before, mut index) = (list.map.walk(list.span(), false, u64::MAX), None, 0);
    while let Some((key, element)) = walk.lend(run.draft)? {
        index += 1;
        if element != run.args.get(2) {
            before = Some(position_of(key));
            continue;
        }
        match if is_after { Some(position_of(key)) } else { before } {
            None => list.push(run.draft, LEFT, new)?,
            Some(_) if is_after && index == list.length() => list.push(run.draft, RIGHT, new)?,
            Some(left) => list.insert(run.draft, index - u64::from(!is_after), left, new)?,
        }
        run.out.count(list.length())?;
        return list.save(run.draft);
    }
    run.out.push(Item::Integer(-i64::from(list.map.exists())))
}

fn remove(run: &mut Run<'_, '_>) -> Done {
    let (count, mut list) = (run.args.signed(1)?, List::open(run, 0)?);
    let (length, mut removed, mut passed) = (list.length(), 0, 0);
    let (mut walk, mut ranges) = (list.map.walk(list.span(), count < 0, u64::MAX), Vec::<Range<u64>>::new());
    while (count == 0 || removed < count.unsigned_abs())
        && passed < length
        && let Some((key, element)) = walk.lend(run.draft)?
    {
        if element == run.args.get(2) {
            list.map.remove(run.draft, key, element.len())?;
            let start = ranges.pop_if(|last| last.end == passed).map_or(passed, |last| last.start);
            ranges.push(start..passed + 1);
            removed += 1;
        }
        passed += 1;
    }
    if count < 0 {
        ranges = ranges.iter().rev().map(|range| length - range.end..length - range.start).collect();
    }
    list.on_removed(run.draft, &ranges)?;
    list.save(run.draft)?;
    run.out.count(removed)
}

fn trim(run: &mut Run<'_, '_>) -> Done {
    let (start, stop, mut list) = (run.args.integer(1)?, run.args.integer(2)?, List::open(run, 0)?);
    let (first, count) = indexes(start, stop, list.length());
    if count > 0 {
        list.cut(run.draft, LEFT, first)?;
        list.cut(run.draft, RIGHT, list.length() - count)?;
    } else if list.map.exists() {
        list.map.clear();
    }
    list.save(run.draft)?;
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
    let mut walk = list.map.walk(list.span(), rank < 0, if looked_max == 0 { u64::MAX } else { looked_max });
    let (place, mut looked, mut matches, mut found) = (count.map(|_| run.out.open(Item::Array)), 0, 0, 0);
    while (found == 0 || found != count.unwrap_or(1))
        && let Some((_, element)) = walk.lend(run.draft)?
    {
        looked += 1;
        matches += u64::from(element == args.get(1));
        if element == args.get(1) && matches >= rank.unsigned_abs() {
            run.out.count(if rank < 0 { list.length().saturating_sub(looked) } else { looked - 1 })?;
            found += 1;
        }
    }
    match place {
        Some(place) => run.out.close(place, found),
        None if found == 0 => run.out.push(Item::Null),
        None => Ok(()),
    }
}
