//! The answer of a `KEYS` whose keys are read page by page, while steps go on.
//!
//! Each page shows its keys at some moment. The steps that are applied from the first page on say what became of
//! every key that they changed. Together they give the keys as they are after the last of those steps.

use super::Call;
use super::response::{Builder, Item, Response};
use super::run::{Done, Fail};
use crate::base::{BTreeMap, glob_matches_charged};
use crate::value::{ANSWER_BYTES_MAX, Held, Stop, Transaction, Verdict};
use alloc::vec::Vec;
use bytes::Bytes;

/// Most keys that `KEYS` lists.
pub const KEYS_COUNT_MAX: usize = 1_000_000;
/// Most bytes of those keys, each with 16 more.
pub const KEYS_BYTES_MAX: usize = 48 << 20;
/// Most bytes that a pattern may compare for one page or one step: at worst some 50 ms.
const COMPARED_BYTES_MAX: usize = 1 << 25;

const TOO_MANY: &str = "ERR not done: more keys match than KEYS may list; use SCAN";
const TOO_COSTLY: &str =
    "ERR not done: the pattern is too long for names of this length; shorten it, or use no ?, [ or \\ in it";

/// See the module.
#[derive(Debug, Clone)]
pub struct KeyList {
    pattern: Bytes,
    answer_bytes_max: u32,
    /// A key that has expired by then is left out.
    at_ms: u64,
    /// The matching keys of the pages.
    found: Vec<Bytes>,
    /// The matching keys that steps have changed. One that is there has an empty value.
    changed: BTreeMap<Bytes, Option<Bytes>>,
    /// Of the keys in both.
    bytes: usize,
    error: Option<&'static str>,
}

impl KeyList {
    /// Returns the call of a transaction that is a `KEYS` and no more.
    pub fn call_in(transactions: &[Transaction]) -> Option<&Call> {
        let [only] = transactions else { return None };
        only.only_call().filter(|call| matches!(call.definition.name, ".keys" | ".fewkeys")).map(|it| &**it)
    }

    /// Begins the answer of such a transaction.
    pub fn new(transactions: &[Transaction], at_ms: u64) -> Option<KeyList> {
        Some(KeyList {
            pattern: KeyList::call_in(transactions)?.args().shared(0),
            answer_bytes_max: transactions[0].answer_bytes_max,
            at_ms,
            found: Vec::new(),
            changed: BTreeMap::new(),
            bytes: 0,
            error: None,
        })
    }

    /// Takes keys with their records: those of a page, or the changes of a step.
    pub fn add(&mut self, keys: &mut dyn Iterator<Item = (&[u8], Option<Bytes>)>, are_changes: bool) {
        let mut left = COMPARED_BYTES_MAX;
        while let Some((key, record)) = keys.next().filter(|_| self.error.is_none()) {
            let charge = |bytes| left.checked_sub(bytes).map(|rest| left = rest).ok_or(TOO_COSTLY);
            if glob_matches_charged(&self.pattern, key, charge).map_err(|it| self.error = Some(it))
                != Ok(true)
            {
                continue;
            }
            let lives = record.is_some_and(|it| Held::of_record(&it).is_ok_and(|it| it.lives_at(self.at_ms)));
            // A slice could keep the values of its page in memory.
            let key = Bytes::copy_from_slice(key);
            let bytes = key.len() + 16;
            if are_changes {
                self.bytes +=
                    if self.changed.insert(key, lives.then(Bytes::new)).is_none() { bytes } else { 0 };
            } else if lives {
                self.found.push(key);
                self.bytes += bytes;
            }
            // A key may be in both.
            if self.found.len() > KEYS_COUNT_MAX || self.bytes > 2 * KEYS_BYTES_MAX {
                self.error = Some(TOO_MANY);
            }
        }
    }

    /// A step has removed all keys.
    pub fn clear(&mut self) {
        (self.found, self.changed, self.bytes) = Default::default();
    }

    /// Whether its answer is an error, whatever comes.
    pub fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Returns the verdict, once all pages are added and no step is applied in part.
    pub fn finish(mut self) -> Verdict {
        self.found.retain(|key| !self.changed.contains_key(key));
        self.found.extend(self.changed.iter().filter(|it| it.1.is_some()).map(|it| it.0.clone()));
        let mut out = Builder::new(ANSWER_BYTES_MAX);
        let response = match self.error.or(self.write(&mut out).err().map(|_| TOO_MANY)) {
            Some(text) => Response::error(text),
            None if out.weight() > self.answer_bytes_max.into() => {
                return Verdict::Stopped(Stop::AnswerTooLarge(out.weight() as u32));
            }
            None => out.finish(),
        };
        Verdict::Done([response].into())
    }

    fn write(&self, out: &mut Builder) -> Done {
        let bytes: usize = self.found.iter().map(|key| key.len() + 16).sum();
        if self.error.is_some() || self.found.len() > KEYS_COUNT_MAX || bytes > KEYS_BYTES_MAX {
            return Err(Fail::error(TOO_MANY));
        }
        out.begin(Item::Array, self.found.len() as u64)?;
        self.found.iter().try_for_each(|key| out.bulk(key))
    }
}
