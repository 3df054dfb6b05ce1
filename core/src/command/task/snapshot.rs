//! `MGET` and `EXISTS` over several slots of a strong keyspace. Their answer shows all keys as they were at one moment.
//!
//! The keys are read in rounds, and a round begins when all replies of the one before are in. Once a round finds that no key has changed,
//! all of them held between those two rounds. The first round asks for versions, and the second one fetches the values and confirms them.
//!
//! A key that changes all the time would never be confirmed. So if only one key is new in a round, the next round leaves it out: once
//! the others are confirmed, they held at the moment when that key was read.
//!
//! Source: the double collect of Afek et al., "Atomic snapshots of shared memory" (JACM 1993). Differs: writers do not help, so the
//! read gives up while several keys keep changing.

use super::key_by_key::Values;
use crate::command::answer::Moment;
use crate::command::reply::Replies;
use crate::data::{KEY_BYTES_MAX, Op, Refusal, Reply, VALUE_BYTES_MAX, check_call_sizes};
use crate::value::{Call, Item, Split, Transaction, Version, Watch};
use alloc::{boxed::Box, sync::Arc, vec, vec::Vec};

/// It gives up once it has had so many rounds and so much time. The time is about that of a request.
const ROUND_COUNT_MIN: u32 = 8;
const PATIENCE_MS: u64 = 1_000;

const KEEPS_CHANGING: Refusal = Refusal::TryAgain(
    "other clients keep changing several of the keys, so they cannot be read at one moment; give them one {tag}, read each by \
     itself, or let the nodes read them key by key with --allow-split",
);

/// Such a read under way.
#[derive(Debug)]
pub struct Snapshot {
    call: Arc<Call>,
    /// By the number of the key. It is empty until the first request.
    seen: Vec<Seen>,
    values: Values,
    /// The number of the next key to ask in this round.
    next: usize,
    /// The key that this round leaves out.
    skipped: Option<usize>,
    /// The replies that this round still lacks, also to requests that are not made yet.
    missing_count: usize,
    /// The keys that this round could not confirm.
    changed: Vec<usize>,
    round_count: u32,
    first_round_ms: u64,
}

/// What the latest reply has said of a key.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    /// [`Watch::Failed`] if nothing is known.
    watch: Watch,
    /// The answer needs its value, which has not been read yet.
    lacks_value: bool,
}

impl Seen {
    fn live_version(self) -> Option<Version> {
        if let Watch::Present(version) | Watch::Until(version, _) = self.watch { Some(version) } else { None }
    }

    fn is_absent(self) -> bool {
        self.watch != Watch::Failed && self.live_version().is_none()
    }

    fn is_complete(self) -> bool {
        self.watch != Watch::Failed && !self.lacks_value
    }
}

impl Snapshot {
    /// One that has asked nothing yet.
    pub fn new(call: Arc<Call>) -> Snapshot {
        let missing_count = call.keys().len();
        Snapshot {
            missing_count,
            call,
            seen: Vec::new(),
            values: Values::default(),
            next: 0,
            skipped: None,
            changed: Vec::new(),
            round_count: 0,
            first_round_ms: 0,
        }
    }

    pub(super) fn call(&self) -> &Call {
        &self.call
    }

    pub(super) fn keeps_values(&self) -> bool {
        self.call.definition.split == Some(Split::Values)
    }

    pub(super) fn answer_bytes(&self) -> usize {
        self.values.bytes()
    }

    /// How many keys an `MGET` has found absent. No request has read their values.
    pub(super) fn miss_count(&self) -> usize {
        self.seen.iter().filter(|seen| self.keeps_values() && seen.is_absent()).count()
    }

    /// What to ask next, with the number of its key. `Err`: a key is too large.
    pub(super) fn pull(&mut self) -> Result<Option<(u32, Op)>, Refusal> {
        if self.seen.is_empty() {
            check_call_sizes(&self.call, KEY_BYTES_MAX, VALUE_BYTES_MAX)?;
            self.seen = vec![Seen::default(); self.missing_count];
            self.values = Values::new(if self.keeps_values() { self.missing_count } else { 0 });
        }
        let number = self.next + usize::from(self.skipped == Some(self.next));
        let Some((key, seen)) = self.call.key_at(number).zip(self.seen.get(number)) else { return Ok(None) };
        self.next = number + 1;
        if seen.lacks_value {
            return Ok(Some((number as u32, Op::Get { key: key.clone(), r: None })));
        }
        let mut transaction = Transaction::of([Call::of(".version", &[key]).into()]);
        // An absent key has no version to compare, and may have come and gone. Only its owner can tell.
        transaction.watched.extend(seen.is_absent().then(|| (key.clone(), seen.watch)));
        Ok(Some((number as u32, Op::Run(Box::new(transaction)))))
    }

    /// Takes a reply that is no refusal. `Err`: the answer is too large, or the keys keep changing.
    pub(super) fn on_reply(&mut self, number: u32, reply: &Reply, moment: Moment) -> Result<(), Refusal> {
        let number = number as usize;
        let before = self.seen[number];
        let (seen, is_confirmed) = match reply {
            Reply::Read(read) => {
                self.values.set(number, Some(read), moment)?;
                match read.held(moment.now_ms).map(|held| held.version) {
                    version if version == before.live_version() => {
                        (Seen { lacks_value: false, ..before }, true)
                    }
                    version => (
                        Seen { watch: version.map_or(Watch::Failed, Watch::Present), lacks_value: false },
                        false,
                    ),
                }
            }
            _ => match watch_in(reply) {
                Watch::Failed => (Seen::default(), false),
                watch if watch == before.watch || before.is_absent() => (before, true),
                watch => {
                    self.values.set(number, None, moment)?;
                    let seen = Seen { watch, lacks_value: false };
                    (Seen { lacks_value: self.keeps_values() && !seen.is_absent(), ..seen }, false)
                }
            },
        };
        self.seen[number] = seen;
        self.changed.extend((!is_confirmed).then_some(number));
        self.missing_count -= 1;
        if self.missing_count == 0 && !self.changed.is_empty() { self.begin_round(moment) } else { Ok(()) }
    }

    fn begin_round(&mut self, moment: Moment) -> Result<(), Refusal> {
        if self.round_count == 0 {
            self.first_round_ms = moment.now_ms;
        }
        self.round_count += 1;
        if self.round_count >= ROUND_COUNT_MIN && moment.now_ms.abs_diff(self.first_round_ms) >= PATIENCE_MS {
            return Err(KEEPS_CHANGING);
        }
        self.skipped = if let [only] = self.changed[..] { Some(only) } else { None };
        self.skipped.take_if(|only| !self.seen[*only].is_complete());
        (self.next, self.missing_count) = (0, self.seen.len() - usize::from(self.skipped.is_some()));
        self.changed.clear();
        Ok(())
    }

    pub(super) fn encode(&self, out: &mut Replies<'_>) {
        match self.keeps_values() {
            true => self.values.encode(out),
            false => out.integer(self.seen.iter().filter_map(|seen| seen.live_version()).count() as i64),
        }
    }
}

/// The answer of `.version`; [`Watch::Failed`] if its watched key has changed.
fn watch_in(reply: &Reply) -> Watch {
    match reply.response().and_then(|response| response.items().next()) {
        Some(Item::Bulk(bytes)) => Watch::parse(bytes).unwrap_or_default(),
        _ => Watch::Failed,
    }
}

#[cfg(test)]
mod tests;
