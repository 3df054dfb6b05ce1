//! Runs consecutive transactions that add to a few collections, and opens and saves each collection once.
//!
//! A pipeline of `ZADD`s then writes each page of its tree once, as one command with many members does. The
//! answers are those that the commands would give one by one. If one of them fails, all are taken back and do
//! run one by one, so errors, limits and waits for the disk have no second form here. The same holds if a client
//! is blocked on one of the keys.

use super::collection::Collection;
use super::hash::{self, Fields};
use super::list::{self, LEFT, List, RIGHT};
use super::response::Builder;
use super::run::{Done, Run, WRONG_TYPE};
use super::sorted_set::{self, SortedSet};
use super::{Call, set};
use crate::value::{Draft, Kind, Transaction, Verdict};
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Most transactions that run together, and most bytes of their arguments.
const COUNT_MAX: usize = 128;
const ARGUMENT_BYTES_MAX: u64 = 64 << 10;
/// Most collections that are open at once.
const KEY_COUNT_MAX: usize = 8;
/// Each answer is a number or `OK`, and counts as at most so many bytes.
const ANSWER_BYTES: u64 = 20;

/// Finds such transactions in a list, whose caller offers each of the others once, in order.
#[derive(Debug, Default)]
pub struct Additions {
    /// So many of the next transactions are known to run one by one.
    single_count: usize,
}

/// A collection between its first command and its last.
enum Open<'k> {
    List(List<'k>),
    Set(Collection<'k>),
    Hash(Fields<'k>),
    SortedSet(SortedSet<'k>),
}

/// Returns the call of a transaction that only adds to the collection of its first argument.
#[inline]
fn addition_of(transaction: &Transaction) -> Option<&Call> {
    let call = transaction.only_call().filter(|call| call.definition.adds_to.is_some())?;
    let is_plain = (transaction.author, transaction.reader) == (0, 0);
    (is_plain && call.definition.takes(call.args().len() + 1)).then_some(call)
}

impl Additions {
    /// Returns how many of the `next` transactions are worth running together, if any are. The earlier
    /// answers of their batch have `batch_bytes`.
    #[inline]
    pub fn find(&mut self, next: &[Transaction], batch_bytes: u64, draft: &Draft<'_>) -> Option<usize> {
        if self.single_count == 0 && next.len() > 1 && addition_of(&next[0]).is_some() && draft.is_plain() {
            let (count, key_count) = count_additions(next, batch_bytes);
            if count > key_count {
                return Some(count);
            }
            self.single_count = count;
        }
        self.single_count = self.single_count.saturating_sub(1);
        None
    }

    /// Runs what [`Additions::find`] has found. Returns `None` if nothing was done, and the first of them has
    /// to run by itself.
    pub fn run(&mut self, all: &[Transaction], draft: &mut Draft<'_>) -> Option<Vec<Verdict>> {
        let (room_bytes, version) =
            (draft.step_bytes_max.saturating_sub(draft.latest().bytes), draft.version);
        draft.begin();
        draft.waited_ms = all.iter().map(|it| it.waited_ms).min().unwrap_or(0);
        draft.pushes.clear();
        let verdicts = run_all(all, draft)
            .ok()
            .filter(|_| draft.latest().bytes <= room_bytes && draft.pushes.is_empty());
        draft.end(verdicts.is_some());
        match verdicts {
            Some(_) => all.iter().for_each(|_| draft.reseed()),
            None => (self.single_count, draft.version) = (all.len() - 1, version),
        }
        verdicts
    }
}

/// Counts the first transactions that can run together, and their keys. None of them can reach a limit of answers.
fn count_additions(next: &[Transaction], mut batch_bytes: u64) -> (usize, usize) {
    let (mut keys, mut count, mut bytes) = (SmallVec::<&[u8], KEY_COUNT_MAX>::new(), 0, 0);
    for transaction in next.iter().take(COUNT_MAX) {
        let Some(call) = addition_of(transaction) else { break };
        let (key, batch_bytes_max) = (call.args().get(0), u64::from(transaction.batch_bytes_max));
        let is_new = !keys.contains(&key);
        bytes += call.message_bytes();
        if bytes > ARGUMENT_BYTES_MAX
            || (is_new && keys.len() == KEY_COUNT_MAX)
            || (1..=batch_bytes).contains(&batch_bytes_max)
            || u64::from(transaction.answer_bytes_max) < ANSWER_BYTES
        {
            break;
        }
        keys.extend(is_new.then_some(key));
        (count, batch_bytes) = (count + 1, batch_bytes + ANSWER_BYTES);
    }
    (count, keys.len())
}

fn run_all<'k>(all: &'k [Transaction], draft: &'k mut Draft<'_>) -> Done<Vec<Verdict>> {
    let (mut opened, mut verdicts) = (Vec::<(&[u8], Open<'k>)>::new(), Vec::with_capacity(all.len()));
    let new_answer = || Builder::new(ANSWER_BYTES as u32);
    let mut calls = all.iter().filter_map(addition_of).peekable();
    let Some(first) = calls.peek() else { return Ok(verdicts) };
    let run = &mut Run { draft, args: first.args(), out: new_answer() };
    for call in calls {
        run.args = call.args();
        call.offer_keys(run.draft);
        run.draft.charge(call.units())?;
        let key = run.args.get(0);
        let at = opened.iter().position(|(other, _)| *other == key).unwrap_or(opened.len());
        if at == opened.len() {
            opened.push((key, Open::new(run, call.definition.adds_to)?));
        }
        opened[at].1.add(run)?;
        verdicts.push(Verdict::Done([core::mem::replace(&mut run.out, new_answer()).finish()].into()));
    }
    opened.into_iter().try_for_each(|(_, open)| open.save(run.draft))?;
    Ok(verdicts)
}

impl<'k> Open<'k> {
    fn new(run: &mut Run<'k, '_>, kind: Option<Kind>) -> Done<Open<'k>> {
        Ok(match kind {
            Some(Kind::List) => Open::List(List::open(run, 0)?),
            Some(Kind::Hash) => Open::Hash(Fields::open(run.draft, run.args.get(0))?),
            Some(Kind::SortedSet) => Open::SortedSet(SortedSet::open(run, 0)?),
            _ => Open::Set(run.open(0, Kind::Set)?),
        })
    }

    /// Runs the present command, and writes its answer.
    fn add(&mut self, run: &mut Run<'k, '_>) -> Done {
        match (self, run.args.name) {
            (Open::List(list), "lpush") => list::push_to(run, list, LEFT),
            (Open::List(list), "rpush") => list::push_to(run, list, RIGHT),
            (Open::Set(set), "sadd") => set::add_to(run, set),
            (Open::Hash(hash), "hset") => hash::set_in(run, hash, false),
            (Open::Hash(hash), "hmset") => hash::set_in(run, hash, true),
            (Open::SortedSet(set), name @ ("zadd" | "zincrby")) => {
                let (pairs, flags) = sorted_set::parse_pairs(run.args, name == "zincrby")?;
                sorted_set::add_to(run, set, &pairs, flags)
            }
            _ => Err(WRONG_TYPE),
        }
    }

    fn save(self, draft: &mut Draft<'_>) -> Done {
        match self {
            Open::List(list) => list.save(draft),
            Open::Set(set) => set.save(draft),
            Open::Hash(hash) => hash.save(draft),
            Open::SortedSet(set) => set.into_map(draft)?.save(draft),
        }
    }
}
