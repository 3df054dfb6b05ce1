//! `ZUNION`, `ZINTER`, `ZDIFF` and their kin. A source may be a plain set, whose members have the score 1.

use super::super::collection::Collection;
use super::super::named::within_memory;
use super::super::response::Item;
use super::super::run::{Args, Done, Fail, Run, SYNTAX, WRONG_TYPE};
use super::super::score::Score;
use super::super::set::Operation;
use super::{KIND, SortedSet, ranges};
use crate::base::BTreeMap;
use crate::value::{Draft, Kind};
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// What becomes of the result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Output {
    Answer,
    Count,
    /// Under the key of the first argument.
    Stored,
}

struct Source<'k> {
    set: Collection<'k>,
    weight: Score,
}

impl Source<'_> {
    /// `None` for an infinity times zero.
    fn weighed(&self, value: &[u8]) -> Option<Score> {
        if self.set.kind() == KIND { Score::decode(value) } else { Score::ONE }.times(self.weight)
    }
}

#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    /// What is no number counts as in Redis: a sum becomes zero, and the others ignore it.
    fn of(self, known: Score, other: Option<Score>) -> Score {
        match self {
            Aggregate::Sum => other.and_then(|other| known.plus(other)).unwrap_or(Score::ZERO),
            Aggregate::Min => known.min(other.unwrap_or(known)),
            Aggregate::Max => known.max(other.unwrap_or(known)),
        }
    }
}

struct Options {
    aggregate: Aggregate,
    has_scores: bool,
    /// 0 for none.
    limit: u64,
}

fn options(
    args: Args<'_>,
    mut at: usize,
    sources: &mut [Source<'_>],
    operation: Operation,
    output: Output,
) -> Done<Options> {
    let mut options = Options { aggregate: Aggregate::Sum, has_scores: false, limit: 0 };
    let weighs = operation != Operation::Difference && output != Output::Count;
    while at < args.len() {
        if weighs && args.is(at, "weights") && at + sources.len() < args.len() {
            for source in &mut *sources {
                at += 1;
                source.weight =
                    Score::parse(args.get(at)).ok_or(Fail::error("ERR weight value is not a float"))?;
            }
        } else if weighs && args.is_option(at, "aggregate") {
            at += 1;
            let known = [("sum", Aggregate::Sum), ("min", Aggregate::Min), ("max", Aggregate::Max)];
            options.aggregate = known.into_iter().find(|(word, _)| args.is(at, word)).ok_or(SYNTAX)?.1;
        } else if output == Output::Answer && args.is(at, "withscores") {
            options.has_scores = true;
        } else if output == Output::Count && args.is_option(at, "limit") {
            at += 1;
            options.limit = args.at_least(at, 0, Fail::error("ERR LIMIT can't be negative"))?;
        } else {
            return Err(SYNTAX);
        }
        at += 1;
    }
    Ok(options)
}

pub(super) fn combine(run: &mut Run<'_, '_>, operation: Operation, output: Output) -> Done {
    let (args, first) = (run.args, 1 + usize::from(output == Output::Stored));
    let count = match args.integer(first - 1)? {
        ..1 => {
            return Err(Fail::Error(
                format!("ERR at least 1 input key is needed for '{}' command", run.args.name).into(),
            ));
        }
        count if count as u64 > args.from(first).len() as u64 => return Err(SYNTAX),
        count => count as usize,
    };
    let (mut sources, mut bytes) = (Vec::new(), 0);
    for key in args.from(first).take(count) {
        let set = Collection::of(run.draft.find(key)?, KIND)?;
        if !matches!(set.kind(), KIND | Kind::Set) {
            return Err(WRONG_TYPE);
        }
        within_memory(&mut bytes, set.memory_bytes())?;
        sources.push(Source { set, weight: Score::ONE });
    }
    let options = options(args, first + count, &mut sources, operation, output)?;
    if operation != Operation::Difference {
        // The order of Redis, on which the last digit of a sum depends.
        sources.sort_by_key(|source| source.set.length());
    }
    let (mut members, count) = match operation {
        Operation::Union => (union(run.draft, &sources, options.aggregate)?, 0),
        _ => filter(run.draft, &sources, operation, &options, output)?,
    };
    members.sort_unstable();
    match output {
        Output::Count => run.out.count(count),
        Output::Stored => SortedSet::store(run, 0, members),
        Output::Answer => {
            run.out
                .begin(if options.has_scores { Item::Pairs } else { Item::Array }, members.len() as u64)?;
            members
                .iter()
                .try_for_each(|(score, member)| ranges::answer(run, member, *score, options.has_scores))
        }
    }
}

fn union(draft: &mut Draft<'_>, sources: &[Source<'_>], aggregate: Aggregate) -> Done<Vec<(Score, Bytes)>> {
    let (mut scores, mut bytes) = (BTreeMap::<Bytes, Score>::new(), 0);
    for source in sources {
        let mut members = source.set.names();
        while let Some((member, value)) = members.next(draft)? {
            let score = source.weighed(&value).unwrap_or(Score::ZERO);
            if let Some(known) = scores.get_mut(&member) {
                *known = aggregate.of(*known, Some(score));
            } else {
                within_memory(&mut bytes, member.len())?;
                scores.insert(member, score);
            }
        }
    }
    Ok(scores.into_iter().map(|(member, score)| (score, member)).collect())
}

/// The members of the first source that all others have, or that none has, and how many those are.
fn filter(
    draft: &mut Draft<'_>,
    sources: &[Source<'_>],
    operation: Operation,
    options: &Options,
    output: Output,
) -> Done<(Vec<(Score, Bytes)>, u64)> {
    let (mut members, mut found, mut count, mut bytes) = (sources[0].set.names(), Vec::new(), 0, 0);
    'members: while (count == 0 || count != options.limit)
        && let Some((member, value)) = members.next(draft)?
    {
        let mut score = sources[0].weighed(&value).unwrap_or(Score::ZERO);
        for other in &sources[1..] {
            match (other.set.value_of(draft, &member)?, operation) {
                (Some(value), Operation::Intersection) => {
                    score = options.aggregate.of(score, other.weighed(&value))
                }
                (None, Operation::Difference) => {}
                _ => continue 'members,
            }
        }
        count += 1;
        if output != Output::Count {
            within_memory(&mut bytes, member.len())?;
            found.push((score, member));
        }
    }
    Ok((found, count))
}
