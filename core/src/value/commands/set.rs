//! Sets: members without values, as `named` stores them.

use super::collection::Collection;
use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Wants};
use super::key_spec::{DELETE, INSERT, INSPECT, OVERWRITE, READ, TAKE, UPDATE};
use super::named::{self, within_memory};
use super::response::Item;
use super::run::{Done, Fail, NOT_POSITIVE, Run, SYNTAX, integer, length};
use crate::base::BTreeSet;
use crate::value::Draft;
use crate::value::Kind::Set;
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;
use smallvec::SmallVec;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("sadd", -3, &[INSERT], Adds, add).wants(Wants::Names(1)).adds_to(Set),
    Definition::new("srem", -3, &[DELETE], Removes, |run| named::remove(run, Set))
        .wants(Wants::Names(1))
        .deletes(),
    Definition::new("scard", 2, &[INSPECT], Reads, |run| length(run, Set)),
    Definition::new("sismember", 3, &[INSPECT], Reads, |run| named::contains(run, Set))
        .wants(Wants::Names(1)),
    Definition::new("smismember", -3, &[READ], Reads, contains_many).wants(Wants::Names(1)),
    Definition::new("smembers", 2, &[READ], Reads, |run| combine(run, Operation::Intersection)),
    Definition::new("smove", 4, &[TAKE, INSERT.at(2)], Removes, move_member).wants(Wants::Names(2)),
    Definition::new("spop", -2, &[TAKE], Takes, pop),
    Definition::new("srandmember", -2, &[READ], Reads, |run| named::random(run, Set, None)),
    Definition::new("sscan", -3, &[READ], Reads, |run| named::scan(run, Set)),
    Definition::new("sinter", -2, &[READ.all()], Reads, |run| combine(run, Operation::Intersection)),
    Definition::new("sunion", -2, &[READ.all()], Reads, |run| combine(run, Operation::Union)),
    Definition::new("sdiff", -2, &[READ.all()], Reads, |run| combine(run, Operation::Difference)),
    Definition::new("sinterstore", -3, &[UPDATE, READ.at(2).all()], Adds, |run| {
        store(run, Operation::Intersection)
    }),
    Definition::new("sunionstore", -3, &[OVERWRITE, READ.at(2).all()], Adds, |run| {
        store(run, Operation::Union)
    }),
    Definition::new("sdiffstore", -3, &[OVERWRITE, READ.at(2).all()], Adds, |run| {
        store(run, Operation::Difference)
    }),
    Definition::new("sintercard", -3, &[READ.counted()], Reads, count_common),
];

/// How several sets are combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Intersection,
    Union,
    Difference,
}

fn insert(set: &mut Collection<'_>, draft: &mut Draft<'_>, member: &[u8]) -> Done {
    if set.value_of(draft, member)?.is_none() { set.set(draft, member, &[], None) } else { Ok(()) }
}

fn add(run: &mut Run<'_, '_>) -> Done {
    let mut set = run.open(0, Set)?;
    add_to(run, &mut set)?;
    set.save(run.draft)
}

pub(super) fn add_to(run: &mut Run<'_, '_>, set: &mut Collection<'_>) -> Done {
    let before = set.length();
    run.args.from(1).try_for_each(|member| insert(set, run.draft, member))?;
    run.out.count(set.length() - before)
}

fn contains_many(run: &mut Run<'_, '_>) -> Done {
    let (set, mut members) = (run.open(0, Set)?, run.args.from(1));
    run.out.begin(Item::Array, members.len() as u64)?;
    members.try_for_each(|member| run.out.count(set.value_of(run.draft, member)?.is_some().into()))
}

fn move_member(run: &mut Run<'_, '_>) -> Done {
    let (mut source, member) = (run.open(0, Set)?, run.args.get(2));
    if !source.exists() {
        return run.out.count(0);
    }
    let mut target = run.open(1, Set)?;
    let is_member = source.value_of(run.draft, member)?.is_some();
    if is_member && run.args.get(0) != run.args.get(1) {
        source.unset(run.draft, member, &[])?;
        source.save(run.draft)?;
        insert(&mut target, run.draft, member)?;
    }
    run.save(target, is_member.into())
}

fn pop(run: &mut Run<'_, '_>) -> Done {
    let count = match run.args.len() {
        1 => None,
        2 => Some(run.args.at_least(1, 0, NOT_POSITIVE)?),
        _ => return Err(SYNTAX),
    };
    let mut set = run.open(0, Set)?;
    let chosen = set.sample(run.draft, count.unwrap_or(1))?;
    match count {
        Some(_) => run.out.begin(Item::Set, chosen.len() as u64)?,
        None if chosen.is_empty() => run.out.push(Item::Null)?,
        None => {}
    }
    chosen.iter().try_for_each(|(member, _)| run.out.bulk(member))?;
    if set.exists() && chosen.len() as u64 == set.length() {
        set.clear();
    } else {
        chosen.iter().try_for_each(|(member, _)| set.unset(run.draft, member, &[]))?;
    }
    set.save(run.draft)
}

/// Calls `visit` with the members of the result until it returns `false`.
fn for_each_member(
    run: &mut Run<'_, '_>,
    operation: Operation,
    keys: Range<usize>,
    visit: &mut dyn FnMut(&mut Run<'_, '_>, &[u8]) -> Done<bool>,
) -> Done {
    let (mut sets, mut named, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    for at in keys.clone() {
        // The first set of a difference also counts among the others.
        if (at == keys.start && operation == Operation::Difference) || named.insert(run.args.get(at)) {
            let set = run.open(at, Set)?;
            if set.exists() || sets.is_empty() || operation == Operation::Intersection {
                within_memory(&mut bytes, set.memory_bytes())?;
                sets.push(set);
            }
        }
    }
    if operation == Operation::Intersection {
        sets.sort_by_key(Collection::length);
    }
    let walked = if operation == Operation::Union { sets.len() } else { sets.len().min(1) };
    let ((walked, others), mut seen) = (sets.split_at(walked), BTreeSet::<Vec<u8>>::new());
    for set in walked {
        let mut members = set.names();
        'members: while let Some((member, _)) = members.lend(run.draft)? {
            for other in others {
                if other.value_of(run.draft, member)?.is_some() != (operation == Operation::Intersection) {
                    continue 'members;
                }
            }
            if walked.len() > 1 {
                if seen.contains(member) {
                    continue;
                }
                seen.insert(member.to_vec());
                within_memory(&mut bytes, member.len())?;
            }
            if !visit(run, member)? {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn members_of(run: &mut Run<'_, '_>, operation: Operation, keys: Range<usize>) -> Done<Vec<Bytes>> {
    let (mut members, mut bytes) = (Vec::new(), 0);
    for_each_member(run, operation, keys, &mut |_, member| {
        within_memory(&mut bytes, member.len())?;
        members.push(Bytes::copy_from_slice(member));
        Ok(true)
    })?;
    Ok(members)
}

fn combine(run: &mut Run<'_, '_>, operation: Operation) -> Done {
    /// Redis has so many whole numbers in order, and programs have come to rely on it.
    const SORTED_COUNT_MAX: usize = 512;
    let (place, mut count, mut numbers) = (run.out.open(Item::Set), 0, Some(Vec::new()));
    for_each_member(run, operation, 0..run.args.len(), &mut |run, member| {
        count += 1;
        if let Some(numbers) = numbers.as_mut().filter(|numbers| numbers.len() < SORTED_COUNT_MAX)
            && let Some(number) = integer(member)
        {
            numbers.push((number, SmallVec::<u8, 20>::from(member)));
            return Ok(true);
        }
        numbers.take().iter().flatten().try_for_each(|(_, member)| run.out.bulk(member))?;
        run.out.bulk(member)?;
        Ok(true)
    })?;
    let mut numbers = numbers.unwrap_or_default();
    numbers.sort_unstable_by_key(|(number, _)| *number);
    numbers.iter().try_for_each(|(_, member)| run.out.bulk(member))?;
    run.out.close(place, count)
}

fn store(run: &mut Run<'_, '_>, operation: Operation) -> Done {
    let members = members_of(run, operation, 1..run.args.len())?;
    let mut target = Collection::replacing(run.draft, run.args.get(0), Set)?;
    members.iter().try_for_each(|member| target.set(run.draft, member, &[], None))?;
    run.save(target, members.len() as u64)
}

fn count_common(run: &mut Run<'_, '_>) -> Done {
    let args = run.args;
    let key_count = args.key_count(0)?;
    if key_count >= args.len() {
        return Err(Fail::error("ERR Number of keys can't be greater than number of args"));
    }
    let (mut limit, mut count) = (0, 0);
    for at in (key_count + 1..args.len()).step_by(2) {
        if !args.is_option(at, "limit") {
            return Err(SYNTAX);
        }
        limit = args.at_least(at + 1, 0, Fail::error("ERR LIMIT can't be negative"))?;
    }
    for_each_member(run, Operation::Intersection, 1..key_count + 1, &mut |_, _| {
        count += 1;
        Ok(count != limit)
    })?;
    run.out.count(count)
}
