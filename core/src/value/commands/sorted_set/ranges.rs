//! The commands on a range of a sorted set: by rank, by score, or by member among equal scores.

use super::super::named::{NAME_BYTES_MAX, within_memory};
use super::super::response::Item;
use super::super::run::{Args, Done, Fail, Run, SYNTAX, indexes};
use super::super::score::Score;
use super::order::{SortedSet, StoredMembers, head_of, span_of};
use super::{removal, twins};
use crate::value::{Draft, REMOVED_ONE_BY_ONE, Span, after};
use alloc::vec::Vec;
use bytes::Bytes;
use core::cmp::Ordering;

/// What the bounds of a range are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Member,
}

/// A place between members.
#[derive(Debug, Clone, Copy)]
enum Limit<'a> {
    First,
    Before(&'a [u8]),
    After(&'a [u8]),
    Last,
}

impl<'a> Limit<'a> {
    fn parse(text: &'a [u8], is_upper: bool) -> Option<Limit<'a>> {
        match text {
            [b'-'] | [b'-', 0, ..] => Some(Limit::First),
            [b'+'] | [b'+', 0, ..] => Some(Limit::Last),
            [bracket @ (b'[' | b'('), member @ ..] if (*bracket == b'[') == is_upper => {
                Some(Limit::After(member))
            }
            [b'[' | b'(', member @ ..] => Some(Limit::Before(member)),
            _ => None,
        }
    }
    fn is_below(self, member: &[u8]) -> bool {
        match self {
            Limit::First => true,
            Limit::Before(limit) => limit <= member,
            Limit::After(limit) => limit < member,
            Limit::Last => false,
        }
    }
    /// A key at that place among the members of a score. For a long member it is one further out.
    fn key(self, score: Score, is_upper: bool) -> Bytes {
        let key = |member: &[u8]| Bytes::from([&head_of(score), member].concat());
        match self {
            Limit::First => key(&[]),
            Limit::Last => span_of(score, score).to,
            Limit::Before(member) | Limit::After(member) if member.len() >= NAME_BYTES_MAX => {
                key(&[&member[..NAME_BYTES_MAX], if is_upper { &[0xff; 17] } else { &[] }].concat())
            }
            Limit::Before(member) => key(member),
            Limit::After(member) => after(&key(member)),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Range<'a> {
    Ranks(i64, i64),
    /// Both are inclusive.
    Scores(Score, Score),
    Members(Limit<'a>, Limit<'a>),
}

impl<'a> Range<'a> {
    fn parse(args: Args<'a>, by: By, [lower, upper]: [usize; 2]) -> Done<Range<'a>> {
        // No score lies between two that differ by one in their bits.
        let score = |at, step: i64| match args.get(at) {
            [b'(', text @ ..] => {
                Score::parse_bound(text).map(|score| Score(score.0.wrapping_add_signed(step)))
            }
            text => Score::parse_bound(text),
        };
        match by {
            By::Rank => Ok(Range::Ranks(args.integer(lower)?, args.integer(upper)?)),
            By::Score => (score(lower, 1).zip(score(upper, -1)))
                .map(|(least, greatest)| Range::Scores(least, greatest))
                .ok_or(Fail::error("ERR min or max is not a float")),
            By::Member => (Limit::parse(args.get(lower), false).zip(Limit::parse(args.get(upper), true)))
                .map(|(lower, upper)| Range::Members(lower, upper))
                .ok_or(Fail::error("ERR min or max not valid string range item")),
        }
    }
    /// The ranks of its members, if the tree tells them.
    fn ranks(
        self,
        set: &SortedSet<'_>,
        draft: &mut Draft<'_>,
        reverse: bool,
    ) -> Done<Option<core::ops::Range<u64>>> {
        match self {
            _ if !set.is_indexed() => Ok(None),
            Range::Ranks(start, stop) => {
                let (first, count) = indexes(start, stop, set.length());
                let first = if reverse { set.length() - first - count } else { first };
                Ok(Some(first..first + count))
            }
            _ => self.exact_span(set, draft)?.map(|span| set.indexed_ranks(draft, &span)).transpose(),
        }
    }
    /// At most `count` of its members.
    fn members(
        self,
        set: &SortedSet<'_>,
        draft: &mut Draft<'_>,
        reverse: bool,
        count: u64,
    ) -> Done<Members<'a>> {
        let (mut span, length, mut limits, mut count) = (set.span(), set.length(), None, count);
        match self {
            Range::Ranks(start, stop) => {
                let first;
                (first, count) = indexes(start, stop, length);
                if first > 0 {
                    let key = set.key_at(draft, if reverse { length - 1 - first } else { first })?;
                    span.take_until(Span::bound_before(&key, reverse), reverse);
                }
            }
            Range::Scores(least, greatest) => span = set.span_between(least, greatest),
            Range::Members(lower, upper) => {
                if let Some(score) = set.only_score(draft)? {
                    span = Span { from: lower.key(score, false), to: upper.key(score, true) };
                }
                (limits, count) = (Some((lower, upper, reverse)), u64::MAX);
            }
        }
        Ok(Members { walk: set.walk(draft, span, reverse, count)?, limits })
    }
    /// The span that has its members and no others, if there is one. A range of ranks must have members.
    fn exact_span(self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<Option<Span>> {
        let is_long =
            |limit| matches!(limit, Limit::Before(it) | Limit::After(it) if it.len() >= NAME_BYTES_MAX);
        Ok(match self {
            Range::Ranks(start, stop) => {
                let (first, count) = indexes(start, stop, set.length());
                let mut key_at = |rank| set.key_at(draft, rank);
                Some(Span { from: key_at(first)?, to: after(&key_at(first + count - 1)?) })
            }
            Range::Scores(least, greatest) => Some(set.span_between(least, greatest)),
            Range::Members(lower, upper) if is_long(lower) || is_long(upper) => None,
            Range::Members(lower, upper) => set
                .only_score(draft)?
                .map(|score| Span { from: lower.key(score, false), to: upper.key(score, true) }),
        })
    }
    /// Whether it has every member of a set.
    fn has_all(self, set: &SortedSet<'_>) -> bool {
        let (bounds, length) = (set.bounds(), set.length());
        match self {
            Range::Ranks(start, stop) => indexes(start, stop, length).1 == length,
            Range::Scores(least, greatest) => least <= bounds[0] && bounds[1] <= greatest,
            Range::Members(lower, upper) => matches!((lower, upper), (Limit::First, Limit::Last)),
        }
    }
}

/// Goes through a range.
struct Members<'a> {
    walk: twins::Members,
    /// Those of a range by member, and whether it goes backward.
    limits: Option<(Limit<'a>, Limit<'a>, bool)>,
}

impl Members<'_> {
    fn next(&mut self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<Option<(Score, Bytes)>> {
        while let Some((score, member)) = self.walk.next(set, draft)? {
            let place = match self.limits {
                Some((lower, _, reverse)) if !lower.is_below(&member) => {
                    if reverse {
                        Ordering::Greater
                    } else {
                        Ordering::Less
                    }
                }
                Some((_, upper, reverse)) if upper.is_below(&member) => {
                    if reverse {
                        Ordering::Less
                    } else {
                        Ordering::Greater
                    }
                }
                _ => return Ok(Some((score, member))),
            };
            if place == Ordering::Greater && member.len() <= NAME_BYTES_MAX {
                break;
            }
        }
        Ok(None)
    }
}

/// What `ZRANGE` and its kin ask for.
struct Query<'a> {
    range: Range<'a>,
    reverse: bool,
    has_scores: bool,
    offset: i64,
    /// Negative for all.
    count: i64,
}

impl<'a> Query<'a> {
    /// The set's key is the argument `key`. `fixed` is what the command's name says: by what, and whether backward.
    fn parse(args: Args<'a>, key: usize, fixed: Option<(By, bool)>) -> Done<Query<'a>> {
        let ((mut by, mut reverse), mut at) = (fixed.unzip(), key + 3);
        let (mut has_scores, mut offset, mut count) = (false, 0, -1);
        while at < args.len() {
            match () {
                () if key == 0 && args.is(at, "withscores") => has_scores = true,
                () if args.is(at, "limit") && at + 2 < args.len() => {
                    (offset, count, at) = (args.integer(at + 1)?, args.integer(at + 2)?, at + 2)
                }
                () if reverse.is_none() && args.is(at, "rev") => reverse = Some(true),
                () if by.is_none() && args.is(at, "bylex") => by = Some(By::Member),
                () if by.is_none() && args.is(at, "byscore") => by = Some(By::Score),
                () => return Err(SYNTAX),
            }
            at += 1;
        }
        let (by, reverse) = (by.unwrap_or(By::Rank), reverse.unwrap_or(false));
        if by == By::Rank && count != -1 {
            return Err(Fail::error(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if by == By::Member && has_scores {
            return Err(Fail::error("ERR syntax error, WITHSCORES not supported in combination with BYLEX"));
        }
        let bounds = if reverse && by != By::Rank { [key + 2, key + 1] } else { [key + 1, key + 2] };
        let offset = if by == By::Rank { 0 } else { offset };
        Ok(Query { range: Range::parse(args, by, bounds)?, reverse, has_scores, offset, count })
    }
    /// Calls `visit` with each member that it asks for. Returns how many those are.
    fn run(
        &self,
        run: &mut Run<'_, '_>,
        set: &SortedSet<'_>,
        visit: &mut dyn FnMut(&mut Run<'_, '_>, Score, Bytes) -> Done,
    ) -> Done<u64> {
        let Ok(offset) = u64::try_from(self.offset) else { return Ok(0) };
        let end = u64::try_from(self.count).map_or(u64::MAX, |count| offset + count);
        let (mut members, mut passed) = match self.range.ranks(set, run.draft, self.reverse)? {
            Some(all) => {
                let ranks = if self.reverse {
                    all.start..all.end.saturating_sub(offset)
                } else {
                    all.start + offset..all.end
                };
                (
                    Members {
                        walk: twins::Members::new(StoredMembers::of_ranks(ranks, self.reverse, end - offset)),
                        limits: None,
                    },
                    offset,
                )
            }
            None => (self.range.members(set, run.draft, self.reverse, end)?, 0),
        };
        while passed < end
            && let Some((score, member)) = members.next(set, run.draft)?
        {
            passed += 1;
            if passed > offset {
                visit(run, score, member)?;
            }
        }
        Ok(passed.saturating_sub(offset))
    }
}

/// Appends a member to an answer of [`Item::Pairs`] if it `has_score`, else to an array.
pub(super) fn answer(run: &mut Run<'_, '_>, member: &[u8], score: Score, has_score: bool) -> Done {
    if !has_score {
        return run.out.bulk(member);
    }
    run.out.push(Item::Pair)?;
    run.out.bulk(member)?;
    run.out.score(score)
}

pub(super) fn read(run: &mut Run<'_, '_>, fixed: Option<(By, bool)>) -> Done {
    let (query, set) = (Query::parse(run.args, 0, fixed)?, SortedSet::open(run, 0)?);
    let place = run.out.open(if query.has_scores { Item::Pairs } else { Item::Array });
    let count =
        query.run(run, &set, &mut |run, score, member| answer(run, &member, score, query.has_scores))?;
    run.out.close(place, count)
}

pub(super) fn store(run: &mut Run<'_, '_>) -> Done {
    let (query, set) = (Query::parse(run.args, 1, None)?, SortedSet::open(run, 1)?);
    let (mut members, mut bytes) = (Vec::new(), 0);
    query.run(run, &set, &mut |_, score, member| {
        within_memory(&mut bytes, member.len()).map(|()| members.push((score, member)))
    })?;
    SortedSet::store(run, 0, members)
}

pub(super) fn count(run: &mut Run<'_, '_>, by: By) -> Done {
    let (range, set) = (Range::parse(run.args, by, [1, 2])?, SortedSet::open(run, 0)?);
    if range.has_all(&set) {
        return run.out.count(set.length());
    }
    if let Some(ranks) = range.ranks(&set, run.draft, false)? {
        return run.out.count(ranks.end.saturating_sub(ranks.start));
    }
    let (mut members, mut count) = (range.members(&set, run.draft, false, u64::MAX)?, 0);
    while members.next(&set, run.draft)?.is_some() {
        count += 1;
    }
    run.out.count(count)
}

pub(super) fn remove(run: &mut Run<'_, '_>, by: By) -> Done {
    let (range, mut set) = (Range::parse(run.args, by, [1, 2])?, SortedSet::open(run, 0)?);
    let before = set.length();
    if before > 0 && range.has_all(&set) {
        set.map.clear();
        return set.save(run, before);
    }
    let (mut members, mut first) = (range.members(&set, run.draft, false, u64::MAX)?, Vec::new());
    while first.len() as u64 <= REMOVED_ONE_BY_ONE
        && let Some(member) = members.next(&set, run.draft)?
    {
        first.push(member);
    }
    if first.len() as u64 > REMOVED_ONE_BY_ONE
        && let Some(span) = range.exact_span(&set, run.draft)?
    {
        return removal::remove_span(run, set, span);
    }
    first.iter().try_for_each(|(score, member)| set.remove(run.draft, member, *score))?;
    while let Some((score, member)) = members.next(&set, run.draft)? {
        set.remove(run.draft, &member, score)?;
    }
    let count = before - set.length();
    set.save(run, count)
}
