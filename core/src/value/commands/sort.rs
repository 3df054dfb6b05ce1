//! `SORT` and `SORT_RO`. The patterns of `BY` and `GET` name further keys, which have to be in the same records.
//!
//! Differs from Redis: `ALPHA` compares bytes in any locale. With `BY nosort` a set always comes in the order of its bytes, which Redis does
//! only in scripts and with `STORE`.

use super::call::Call;
use super::collection::Collection;
use super::definition::Definition;
use super::definition::Effect::{Adds, Reads};
use super::key_spec::{OVERWRITE, READ, options};
use super::list::List;
use super::named::within_memory;
use super::ranking::{Candidate, Ranking};
use super::response::Item;
use super::run::{Args, Done, Fail, Run, SYNTAX, WRONG_TYPE};
use super::score::Score;
use super::sorted_set::SortedSet;
use crate::base::hash_tag;
use crate::value::{ANSWER_BYTES_MAX, BYTES_IN_UNIT, Cause, Difference, Draft, Kind, Stop};
use alloc::{format, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

pub(super) const COMMANDS: &[Definition] = &[
    Definition::new("sort", -2, &[READ, READ.unknown(), OVERWRITE.unknown()], Adds, |run| sort(run, true))
        .may_store(2),
    Definition::new("sort_ro", -2, &[READ, READ.unknown()], Reads, |run| sort(run, false)),
];

impl Definition {
    /// The first option with which a command may read keys that it does not name: `BY` or `GET`. The arguments are those of
    /// [`super::KeySpec::indexes`].
    #[inline]
    pub fn pattern_option<'a>(&self, count: usize, word: &dyn Fn(usize) -> &'a [u8]) -> Option<&'static str> {
        if !matches!(self.name, "sort" | "sort_ro") {
            return None;
        }
        let has_pattern =
            |(name, at): &(&str, usize)| *name == "GET" || (*name == "BY" && word(*at).contains(&b'*'));
        options(2, count, word).find(has_pattern).map(|(name, _)| name)
    }
}

/// What stands for an element.
enum Pattern<'a> {
    Element,
    Nothing,
    /// What `GET` or `HGET` finds under a key that has the element in its middle.
    Lookup {
        reader: &'static Definition,
        before: &'a [u8],
        behind: &'a [u8],
        field: Option<Bytes>,
    },
}

impl<'a> Pattern<'a> {
    fn parse(args: Args<'a>, at: usize, option: &str, draft: &mut Draft<'_>) -> Done<Pattern<'a>> {
        let (key, text) = (args.get(0), args.get(at));
        draft.charge(4 + (key.len() + text.len()) as u64 / 128)?;
        let Some(star) = text.iter().position(|byte| *byte == b'*') else {
            return Ok(if text == b"#" && option == "GET" { Pattern::Element } else { Pattern::Nothing });
        };
        let (before, rest) = (&text[..star], &text[star + 1..]);
        let is_of_other_slots = hash_tag(before) != Some(hash_tag(key).unwrap_or(key));
        if is_of_other_slots && draft.has_all_keys {
            let example = [0, at].map(|at| Some(args.shared(at)));
            draft.note_difference(Difference { cause: Cause::Pattern, command: args.name, example });
        } else if is_of_other_slots {
            let why = "denied in Cluster mode when keys formed by the pattern may be in different slots. Put the key's {tag} before \
                the *, or use a keyspace that was created with --single";
            return Err(Fail::Error(format!("ERR {option} option of SORT {why}").into()));
        }
        let (name, behind, field) = match rest.windows(3).position(|part| part.starts_with(b"->")) {
            Some(arrow) => ("hget", &rest[..arrow], Some(args.shared(at).slice_ref(&rest[arrow + 2..]))),
            None => ("get", rest, None),
        };
        Ok(Pattern::Lookup {
            reader: Definition::named(name.as_bytes()).ok_or(Stop::UnknownCommand)?,
            before,
            behind,
            field,
        })
    }
    /// A key of another type counts as missing.
    fn value_for(&self, draft: &mut Draft<'_>, element: &Bytes) -> Done<Option<Bytes>> {
        let value = match self {
            Pattern::Element => Some(element.clone()),
            Pattern::Lookup { reader, before, behind, field }
                if before.len() + element.len() + behind.len() <= draft.key_bytes_max as usize =>
            {
                let key = Bytes::from([before, &element[..], behind].concat());
                let call = Call::with(reader, [key].into_iter().chain(field.clone()).collect::<Vec<_>>());
                // The value may be no part of the answer.
                let room = core::mem::replace(&mut draft.answer_bytes_max, ANSWER_BYTES_MAX);
                let response = call.run(draft);
                draft.answer_bytes_max = room;
                let response = response?;
                let Some(Item::Bulk(value)) = response.items().next() else { return Ok(None) };
                Some(response.as_bytes().slice_ref(value))
            }
            _ => None,
        };
        draft.charge(1 + (value.as_ref().map_or(0, Bytes::len) / BYTES_IN_UNIT) as u64)?;
        Ok(value)
    }
}

struct Query<'a> {
    by: Pattern<'a>,
    /// At least one.
    gets: Vec<Pattern<'a>>,
    descends: bool,
    is_alpha: bool,
    ranks: Range<u64>,
    /// The argument that is the key for the result.
    target: Option<usize>,
}

impl<'a> Query<'a> {
    fn parse(run: &mut Run<'a, '_>, may_store: bool) -> Done<Query<'a>> {
        let (args, mut at, by) = (run.args, 1, Pattern::Element);
        let mut query = Query {
            by,
            gets: Vec::new(),
            descends: false,
            is_alpha: false,
            ranks: 0..u64::MAX,
            target: None,
        };
        while at < args.len() {
            match () {
                () if args.is(at, "asc") || args.is(at, "desc") => query.descends = args.is(at, "desc"),
                () if args.is(at, "alpha") => query.is_alpha = true,
                () if args.is(at, "limit") && at + 2 < args.len() => {
                    let start = args.integer(at + 1)?.max(0) as u64;
                    let end = u64::try_from(args.integer(at + 2)?).map_or(u64::MAX, |count| start + count);
                    (query.ranks, at) = (start..end, at + 2);
                }
                () if may_store && args.is_option(at, "store") => (query.target, at) = (Some(at + 1), at + 1),
                () if args.is_option(at, "by") => {
                    at += 1;
                    let by = Pattern::parse(args, at, "BY", run.draft)?;
                    // As in Redis, a later pattern does not turn sorting on again.
                    if !matches!(query.by, Pattern::Nothing) {
                        query.by = by;
                    }
                }
                () if args.is_option(at, "get") => {
                    at += 1;
                    query.gets.push(Pattern::parse(args, at, "GET", run.draft)?);
                }
                () => return Err(SYNTAX),
            }
            at += 1;
        }
        if query.gets.is_empty() {
            query.gets.push(Pattern::Element);
        }
        Ok(query)
    }
    fn weigh(&self, draft: &mut Draft<'_>, element: Bytes) -> Done<Candidate> {
        let (weight, text) = match self.by.value_for(draft, &element)? {
            value if self.is_alpha => (Score::ZERO, value),
            value => (number_of(&value.unwrap_or_default())?, Some(element.clone())),
        };
        Ok(Candidate { weight, text, element, score: Score::ZERO })
    }
    /// The elements that it asks for, in order. Without sorting it reads no others.
    fn select(&self, draft: &mut Draft<'_>, source: Collection<'_>) -> Done<Vec<Candidate>> {
        let (length, sorts) = (source.length(), !matches!(self.by, Pattern::Nothing));
        let [start, end] = [self.ranks.start, self.ranks.end].map(|rank| rank.min(length));
        let read = match (sorts, self.descends) {
            (true, _) => 0..length,
            (false, false) => start..end,
            (false, true) => length - end..length - start,
        };
        let mut ranking = Ranking::new(end, sorts.then_some(self.descends));
        visit(draft, source, read, &mut |draft, element| {
            let candidate = self.weigh(draft, element)?;
            ranking.push(draft, candidate)
        })?;
        let mut found = ranking.finish(draft)?;
        if sorts {
            found.drain(..start.min(found.len() as u64) as usize);
        } else if self.descends {
            found.reverse();
        }
        Ok(found)
    }
}

/// Redis reads a weight as a C string, in which nothing is zero.
fn number_of(value: &[u8]) -> Done<Score> {
    match value.split(|byte| *byte == 0).next().unwrap_or_default() {
        [] => Ok(Score::ZERO),
        text => Score::parse(text.trim_ascii_start())
            .ok_or(Fail::error("ERR One or more scores can't be converted into double")),
    }
}

/// Visits the elements at these ranks of a list or a sorted set, or all of a set.
fn visit(
    draft: &mut Draft<'_>,
    source: Collection<'_>,
    ranks: Range<u64>,
    visit: &mut dyn FnMut(&mut Draft<'_>, Bytes) -> Done,
) -> Done {
    let count = ranks.end - ranks.start;
    match source.kind() {
        Kind::List | Kind::SortedSet if count == 0 => {}
        Kind::List => {
            let list = List::of(source, draft);
            let mut walk = list.map.walk(list.span_from(draft, ranks.start)?, false, count);
            while let Some((_, element)) = walk.next(draft)? {
                visit(draft, element)?;
            }
        }
        Kind::SortedSet => {
            let set = SortedSet::of(source, draft)?;
            let mut span = set.span();
            span.from = set.key_at(draft, ranks.start)?;
            let mut members = set.walk(draft, span, false, count)?;
            while let Some((_, member)) = members.next(&set, draft)? {
                visit(draft, member)?;
            }
        }
        Kind::Set => {
            let mut members = source.names();
            while let Some((member, _)) = members.next(draft)? {
                visit(draft, member)?;
            }
        }
        _ => return Err(WRONG_TYPE),
    }
    Ok(())
}

fn sort(run: &mut Run<'_, '_>, may_store: bool) -> Done {
    let mut query = Query::parse(run, may_store)?;
    let source = Collection::of(run.draft.find(run.args.get(0))?, Kind::List)?;
    if source.kind() == Kind::Set && matches!(query.by, Pattern::Nothing) {
        (query.by, query.is_alpha) = (Pattern::Element, true);
    }
    let found = query.select(run.draft, source)?;
    let count = found.len() as u64 * query.gets.len() as u64;
    let mut wanted = found.iter().flat_map(|it| query.gets.iter().map(|pattern| (pattern, &it.element)));
    let Some(target) = query.target else {
        run.out.begin(Item::Array, count)?;
        return wanted
            .try_for_each(|(pattern, element)| run.out.bulk_or_null(pattern.value_for(run.draft, element)?));
    };
    // A pattern may name the target, so all is read first.
    let (mut values, mut bytes) = (Vec::new(), 0);
    for (pattern, element) in wanted {
        let value = pattern.value_for(run.draft, element)?.unwrap_or_default();
        within_memory(&mut bytes, value.len())?;
        values.push(value);
    }
    let mut list = List::of(Collection::replacing(run.draft, run.args.get(target), Kind::List)?, run.draft);
    values.iter().try_for_each(|value| list.push(run.draft, true, value))?;
    list.save(run.draft)?;
    run.out.count(count)
}
