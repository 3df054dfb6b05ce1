//! Sorted sets. `order` has their records, `ranges` the commands on ranges, and `combining` those on several sets. `twins` sorts
//! the long members whose records cannot show their order.

mod combining;
mod order;
mod ranges;
mod removal;
mod twins;

pub(super) use order::{SortedSet, key_of};

use super::definition::Effect::{Adds, Reads, Removes, Takes};
use super::definition::{Definition, Timeout, Wants};
use super::key_spec::{DELETE, EXCHANGE, INSPECT, OVERWRITE, READ, TAKE, UPDATE};
use super::named;
use super::response::Item;
use super::run::{Args, Done, Fail, NOT_A_FLOAT, NOT_POSITIVE, Run, SYNTAX, length};
use super::score::Score;
use super::set::Operation::{Difference, Intersection, Union};
use crate::value::{Draft, Kind, Span};
use alloc::vec::Vec;
use bytes::Bytes;
use combining::{Output, combine};
use core::ops::Range;
use ranges::By;
use smallvec::SmallVec;
use twins::Members;

const KIND: Kind = Kind::SortedSet;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("zadd", -4, &[UPDATE], Adds, |run| add(run, false)).wants(Wants::Names(2)).adds_to(KIND),
    Definition::new("zincrby", 4, &[EXCHANGE], Adds, |run| add(run, true))
        .wants(Wants::Names(2))
        .adds_to(KIND),
    Definition::new("zrem", -3, &[DELETE], Removes, remove).wants(Wants::Names(1)).deletes(),
    Definition::new("zcard", 2, &[INSPECT], Reads, |run| length(run, KIND)),
    Definition::new("zscore", 3, &[READ], Reads, |run| scores(run, false)).wants(Wants::Names(1)),
    Definition::new("zmscore", -3, &[READ], Reads, |run| scores(run, true)).wants(Wants::Names(1)),
    Definition::new("zrank", -3, &[READ], Reads, |run| rank(run, false)),
    Definition::new("zrevrank", -3, &[READ], Reads, |run| rank(run, true)),
    Definition::new("zrandmember", -2, &[READ], Reads, |run| named::random(run, KIND, Some("withscores"))),
    Definition::new("zscan", -3, &[READ], Reads, |run| named::scan(run, KIND)),
    Definition::new("zpopmin", -2, &[TAKE], Takes, |run| pop(run, false)),
    Definition::new("zpopmax", -2, &[TAKE], Takes, |run| pop(run, true)),
    Definition::new("zmpop", -4, &[TAKE.counted()], Takes, |run| pop_many(run, 0))
        .waits(KIND, Timeout::Never),
    Definition::new("bzpopmin", -3, &[TAKE.all_but(1)], Takes, |run| pop_first(run, false))
        .waits(KIND, Timeout::Last),
    Definition::new("bzpopmax", -3, &[TAKE.all_but(1)], Takes, |run| pop_first(run, true))
        .waits(KIND, Timeout::Last),
    Definition::new("bzmpop", -5, &[TAKE.at(2).counted()], Takes, |run| pop_many(run, 1))
        .waits(KIND, Timeout::First),
    Definition::new("zrange", -4, &[READ], Reads, |run| ranges::read(run, None)),
    Definition::new("zrevrange", -4, &[READ], Reads, |run| ranges::read(run, Some((By::Rank, true)))),
    Definition::new("zrangebyscore", -4, &[READ], Reads, |run| ranges::read(run, Some((By::Score, false)))),
    Definition::new("zrevrangebyscore", -4, &[READ], Reads, |run| ranges::read(run, Some((By::Score, true)))),
    Definition::new("zrangebylex", -4, &[READ], Reads, |run| ranges::read(run, Some((By::Member, false)))),
    Definition::new("zrevrangebylex", -4, &[READ], Reads, |run| ranges::read(run, Some((By::Member, true)))),
    Definition::new("zrangestore", -5, &[OVERWRITE, READ.at(2)], Adds, ranges::store),
    Definition::new("zcount", 4, &[READ], Reads, |run| ranges::count(run, By::Score)),
    Definition::new("zlexcount", 4, &[READ], Reads, |run| ranges::count(run, By::Member)),
    Definition::new("zremrangebyrank", 4, &[DELETE], Removes, |run| ranges::remove(run, By::Rank)).deletes(),
    Definition::new("zremrangebyscore", 4, &[DELETE], Removes, |run| ranges::remove(run, By::Score))
        .deletes(),
    Definition::new("zremrangebylex", 4, &[DELETE], Removes, |run| ranges::remove(run, By::Member)).deletes(),
    Definition::new("zunion", -3, &[READ.counted()], Reads, |run| combine(run, Union, Output::Answer)),
    Definition::new("zinter", -3, &[READ.counted()], Reads, |run| combine(run, Intersection, Output::Answer)),
    Definition::new("zdiff", -3, &[READ.counted()], Reads, |run| combine(run, Difference, Output::Answer)),
    Definition::new("zintercard", -3, &[READ.counted()], Reads, |run| {
        combine(run, Intersection, Output::Count)
    }),
    Definition::new("zunionstore", -4, &[OVERWRITE, READ.at(2).counted()], Adds, |run| {
        combine(run, Union, Output::Stored)
    }),
    Definition::new("zinterstore", -4, &[OVERWRITE, READ.at(2).counted()], Adds, |run| {
        combine(run, Intersection, Output::Stored)
    }),
    Definition::new("zdiffstore", -4, &[OVERWRITE, READ.at(2).counted()], Adds, |run| {
        combine(run, Difference, Output::Stored)
    }),
];

impl SortedSet<'_> {
    /// At most `count` members of a span, in order.
    pub(super) fn walk(&self, draft: &mut Draft<'_>, span: Span, reverse: bool, count: u64) -> Done<Members> {
        self.walk_stored(draft, span, reverse, count).map(Members::new)
    }

    /// The score of its members, if they all have the same.
    fn only_score(&self, draft: &mut Draft<'_>) -> Done<Option<Score>> {
        let mut score_at = |reverse| self.walk_stored(draft, self.span(), reverse, 1)?.next(self, draft);
        let ends = score_at(false)?.zip(score_at(true)?);
        Ok(ends.filter(|(least, greatest)| least.0 == greatest.0).map(|((score, _), _)| score))
    }
    /// Pops so many members into the answer, each behind `head` if there is one, and saves the set.
    fn pop_into(mut self, run: &mut Run<'_, '_>, is_max: bool, count: u64, head: Option<Item<'_>>) -> Done {
        let (mut walk, takes_all) =
            (self.walk(run.draft, self.span(), is_max, count)?, count >= self.length());
        while let Some((score, member)) = walk.next(&self, run.draft)? {
            head.map(|head| run.out.push(head)).transpose()?;
            run.out.bulk(&member)?;
            run.out.score(score)?;
            self.set_bound(is_max, score);
            if takes_all && count > 1 { self.map.clear() } else { self.remove(run.draft, &member, score)? }
        }
        self.into_map(run.draft)?.save(run.draft)
    }
    /// Replaces whatever the key in that argument holds, and answers with the number of members.
    pub(super) fn store(run: &mut Run<'_, '_>, at: usize, members: Vec<(Score, Bytes)>) -> Done {
        let (mut target, count) = (SortedSet::replacing(run, at)?, members.len() as u64);
        members.into_iter().try_for_each(|(score, member)| target.set(run.draft, &member, score, None))?;
        target.save(run, count)
    }
}

/// `ZADD` and `ZINCRBY`.
fn add(run: &mut Run<'_, '_>, increments: bool) -> Done {
    let (pairs, flags) = parse_pairs(run.args, increments)?;
    add_pairs(run, &pairs, flags)
}

/// Scores with their members.
type Pairs<'a> = SmallVec<(Score, &'a [u8]), 2>;

/// Returns the pairs and the flags of a `ZADD`.
pub(super) fn parse_pairs(args: Args<'_>, increments: bool) -> Done<(Pairs<'_>, [bool; 6])> {
    let (mut first, mut flags) = (1, [false, false, false, false, false, increments]);
    while let Some(flag) = ["nx", "xx", "gt", "lt", "ch", "incr"].iter().position(|word| args.is(first, word))
    {
        (flags[flag], first) = (true, first + 1);
    }
    let ([only_new, only_known, only_greater, only_less, _, increments], rest) =
        (flags, args.from(first).len());
    match () {
        () if rest == 0 || rest % 2 == 1 => Err(SYNTAX),
        () if only_new && only_known => {
            Err(Fail::error("ERR XX and NX options at the same time are not compatible"))
        }
        () if u8::from(only_new) + u8::from(only_greater) + u8::from(only_less) > 1 => {
            Err(Fail::error("ERR GT, LT, and/or NX options at the same time are not compatible"))
        }
        () if increments && rest > 2 => {
            Err(Fail::error("ERR INCR option supports a single increment-element pair"))
        }
        () => Ok(()),
    }?;
    let pair = |at| Ok((Score::parse(args.get(at)).ok_or(NOT_A_FLOAT)?, args.get(at + 1)));
    Ok(((first..args.len()).step_by(2).map(pair).collect::<Done<_>>()?, flags))
}

/// Gives members scores, and answers as `ZADD` does. The flags are `NX`, `XX`, `GT`, `LT`, `CH` and `INCR`.
#[inline]
pub(super) fn add_pairs(run: &mut Run<'_, '_>, pairs: &[(Score, &[u8])], flags: [bool; 6]) -> Done {
    let mut set = SortedSet::open(run, 0)?;
    add_to(run, &mut set, pairs, flags)?;
    set.into_map(run.draft)?.save(run.draft)
}

/// The same in a set that is open.
pub(super) fn add_to(
    run: &mut Run<'_, '_>,
    set: &mut SortedSet<'_>,
    pairs: &[(Score, &[u8])],
    flags: [bool; 6],
) -> Done {
    let [only_new, only_known, only_greater, only_less, counts_changed, increments] = flags;
    let (mut count, mut last) = (0, None);
    for &(mut score, member) in pairs {
        let old = set.score_of(run.draft, member)?;
        if if old.is_some() { only_new } else { only_known } {
            continue;
        }
        if let Some(old) = old.filter(|_| increments) {
            score = old.plus(score).ok_or(Fail::error("ERR resulting score is not a number (NaN)"))?;
        }
        if old.is_some_and(|old| (only_greater && score <= old) || (only_less && score >= old)) {
            continue;
        }
        last = Some(score);
        if old != last {
            set.set(run.draft, member, score, old)?;
            count += u64::from(old.is_none() || counts_changed);
        }
    }
    if increments { run.out.push(item_of(last)) } else { run.out.count(count) }
}

fn item_of(score: Option<Score>) -> Item<'static> {
    score.map_or(Item::Null, |score| Item::Double(score.bits()))
}

fn remove(run: &mut Run<'_, '_>) -> Done {
    let (mut set, mut count) = (SortedSet::open(run, 0)?, 0);
    for member in run.args.from(1) {
        if let Some(score) = set.score_of(run.draft, member)? {
            set.remove(run.draft, member, score)?;
            count += 1;
        }
    }
    set.save(run, count)
}

fn scores(run: &mut Run<'_, '_>, are_many: bool) -> Done {
    let (set, mut members) = (SortedSet::open(run, 0)?, run.args.from(1));
    if are_many {
        run.out.begin(Item::Array, members.len() as u64)?;
    }
    members.try_for_each(|member| run.out.push(item_of(set.score_of(run.draft, member)?)))
}

fn rank(run: &mut Run<'_, '_>, reverse: bool) -> Done {
    let has_score = match run.args.len() {
        2 => false,
        3 if run.args.is(2, "withscore") => true,
        3 => return Err(SYNTAX),
        _ => return Err(run.args.wrong_arity()),
    };
    let (set, member) = (SortedSet::open(run, 0)?, run.args.get(1));
    let Some(score) = set.score_of(run.draft, member)? else {
        return run.out.push(if has_score { Item::NullArray } else { Item::Null });
    };
    let rank = Members::rank_of(&set, run.draft, member, score)?;
    let rank = if reverse { set.length().saturating_sub(rank + 1) } else { rank };
    if !has_score {
        return run.out.count(rank);
    }
    run.out.push(Item::Array(2))?;
    run.out.count(rank)?;
    run.out.score(score)
}

fn pop(run: &mut Run<'_, '_>, is_max: bool) -> Done {
    let count = match run.args.len() {
        1 => None,
        2 => Some(run.args.at_least(1, 0, NOT_POSITIVE)?),
        _ => return Err(SYNTAX),
    };
    let set = SortedSet::open(run, 0)?;
    let popped = count.unwrap_or(1).min(set.length());
    match count {
        Some(_) => run.out.begin(Item::Pairs, popped)?,
        None => run.out.begin(Item::Array, 2 * popped)?,
    }
    set.pop_into(run, is_max, popped, count.map(|_| Item::Pair))
}

/// The first of these keys that is there. The answer, an array of that size, begins with it, or says that there is none.
fn first_of<'a>(run: &mut Run<'a, '_>, keys: Range<usize>, size: u32) -> Done<Option<SortedSet<'a>>> {
    for at in keys {
        let set = SortedSet::open(run, at)?;
        if set.map.exists() {
            run.out.push(Item::Array(size))?;
            return run.out.bulk(run.args.get(at)).map(|()| Some(set));
        }
    }
    run.out.push(Item::NullArray).map(|()| None)
}

fn pop_first(run: &mut Run<'_, '_>, is_max: bool) -> Done {
    let last = run.args.len().saturating_sub(1);
    run.args.timeout_ms(last)?;
    first_of(run, 0..last, 3)?.map_or(Ok(()), |set| set.pop_into(run, is_max, 1, None))
}

/// `ZMPOP` and `BZMPOP`, whose number of keys is the argument `at`.
fn pop_many(run: &mut Run<'_, '_>, at: usize) -> Done {
    let (keys, is_max, count) = run.args.pop_of_many(at, ["min", "max"])?;
    if at > 0 {
        run.args.timeout_ms(0)?;
    }
    let Some(set) = first_of(run, keys, 2)? else { return Ok(()) };
    let count = count.min(set.length());
    run.out.begin(Item::Array, count)?;
    set.pop_into(run, is_max, count, Some(Item::Array(2)))
}
