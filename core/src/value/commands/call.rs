//! A command with its arguments.

use super::available::Available;
use super::collection::Shape;
use super::definition::{Definition, Effect, Split, Timeout, Wants};
use super::key_spec::End;
use super::response::{Builder, Response};
use super::run::{Args, Fail, Run};
use super::{hash, list, named, stream, string};
use crate::base::{DecodeError, KeyspaceId, Reader, Writer};
use crate::value::{BYTES_IN_UNIT, Draft, Expiry, Held, Kind, NoRecords, Stop, Time, Totals, element_key};
use alloc::{borrow::Cow, string::ToString, vec::Vec};
use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

/// Most elements of one call that are read ahead of it.
const WANTED_COUNT_MAX: usize = 1_024;

const WORDS_BUFFER_BYTES: usize = 1 << 10;

type Words = SmallVec<Bytes, 3>;

/// What a call waits for if it finds nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Waiting {
    /// A key of this type.
    pub kind: Kind,
    /// How long; `None` for ever.
    pub timeout_ms: Option<u64>,
    /// So many of its first keys.
    pub key_count: usize,
}

impl Waiting {
    /// The same with no time to wait.
    pub fn at_once(self) -> Waiting {
        Waiting { timeout_ms: Some(0), ..self }
    }
}

/// A command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// Which command.
    pub definition: &'static Definition,
    /// What it does with these arguments.
    pub effect: Effect,
    /// The arguments behind the name.
    words: Words,
    /// Which of them are keys. None if they do not fit: the function then says why.
    key_indexes: SmallVec<u32, 4>,
    message_bytes: u64,
}

impl Call {
    /// Takes the arguments behind the name, which may be anything.
    #[inline]
    pub fn with(definition: &'static Definition, words: impl Into<Words>) -> Call {
        let words = words.into();
        let args = Args { name: definition.name, words: &words };
        let mut key_indexes = SmallVec::new();
        for spec in definition.keys {
            let Some(indexes) = spec.indexes(args.len() + 1, |index| args.get(index - 1)) else {
                key_indexes.clear();
                break;
            };
            indexes.for_each(|index| key_indexes.push(index as u32 - 1));
        }
        let mut effect = definition.effect_of.map_or(definition.effect, |effect_of| effect_of(args));
        if let Some(target) = definition.target(args.len() + 1, &|index| args.get(index - 1)) {
            key_indexes = [0].into_iter().chain(target.map(|index| index as u32 - 1)).collect();
            effect = target.map_or(Effect::Reads, |_| effect);
        }
        let message_bytes = words.iter().map(|word| 4 + word.len() as u64).sum();
        Call { definition, effect, words, key_indexes, message_bytes }
    }
    /// The same with copies of the arguments.
    pub fn new<'a>(definition: &'static Definition, words: impl Iterator<Item = &'a [u8]> + Clone) -> Call {
        let mut all = Vec::with_capacity(words.clone().map(<[u8]>::len).sum());
        words.clone().for_each(|word| all.extend_from_slice(word));
        let mut all = Bytes::from(all);
        Call::with(definition, words.map(|word| all.split_to(word.len())).collect::<Words>())
    }

    /// The same with the copies in a buffer that many calls share.
    #[inline]
    pub fn new_in<'a>(
        buffer: &mut BytesMut,
        definition: &'static Definition,
        words: impl Iterator<Item = &'a [u8]>,
    ) -> Call {
        let copy = |word: &[u8]| {
            if buffer.capacity() < word.len() {
                *buffer = BytesMut::with_capacity(word.len().max(WORDS_BUFFER_BYTES));
            }
            buffer.extend_from_slice(word);
            buffer.split().freeze()
        };
        Call::with(definition, words.map(copy).collect::<Words>())
    }

    /// [`Call::new`] for a command that is known to exist.
    pub fn of(name: &str, words: &[&[u8]]) -> Call {
        let definition = Definition::named(name.as_bytes()).expect("the name is that of a command");
        Call::new(definition, words.iter().copied())
    }
    /// Reads a key of any type. Answers with its record, or with nothing. Only an oversized string shows as chunked.
    #[inline]
    pub fn get(key: Bytes) -> Call {
        Call::with(&string::GET, Words::inline([key]))
    }
    /// Sets a key. Answers whether it was there.
    #[inline]
    pub fn put(key: Bytes, value: Bytes, expiry: Expiry) -> Call {
        let mut words = Words::inline([key, value]);
        match expiry {
            Expiry::Never => {}
            Expiry::Keep => words.push("keepttl".into()),
            Expiry::AfterSpan(at_ms) => {
                words.extend([Bytes::from(string::AFTER_SPAN), at_ms.to_string().into()])
            }
            Expiry::At(at_ms) => {
                words.extend([Bytes::from("pxat"), at_ms.clamp(1, i64::MAX as u64).to_string().into()])
            }
        }
        Call::with(&string::PUT, words)
    }
    #[inline]
    pub(super) fn args(&self) -> Args<'_> {
        Args { name: self.definition.name, words: &self.words }
    }
    /// The keys that it names.
    #[inline]
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Bytes> + Clone {
        self.key_indexes.iter().map(|index| &self.words[*index as usize])
    }
    /// The first of them.
    #[inline]
    pub fn key(&self) -> Option<&Bytes> {
        self.keys().next()
    }
    /// The key of that number.
    pub fn key_at(&self, number: usize) -> Option<&Bytes> {
        self.words.get(*self.key_indexes.get(number)? as usize)
    }
    /// Whether it may read keys that it does not name.
    #[inline]
    pub fn reads_other_keys(&self) -> bool {
        let (row, args) = (self.definition, self.args());
        row.keys.is_empty() || row.pattern_option(args.len() + 1, &|index| args.get(index - 1)).is_some()
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        self.message_bytes
    }
    /// The bytes of its longest argument.
    pub fn value_bytes(&self) -> usize {
        self.words.iter().map(Bytes::len).max().unwrap_or(0)
    }
    /// Whether its answer may hold any number of elements that it has removed.
    pub fn takes_many(&self) -> bool {
        self.effect == Effect::Takes && self.words.len() > 1
    }

    /// Whether it ends early at a limit, if it is the only call of its transaction.
    pub fn may_end_early(&self) -> bool {
        matches!(self.definition.name, "xread" | "xreadgroup" | "xautoclaim")
    }

    /// Carries it out. One that can wait does not: it answers with nothing.
    #[inline]
    pub fn run(&self, draft: &mut Draft<'_>) -> Result<Response, Stop> {
        if self.key_indexes.is_empty() && !self.definition.keys.is_empty() {
            // No right and no slot was checked for it, so it may see no key.
            return self.run_function(&mut Draft::new(&mut NoRecords, Totals::default(), Time::UNKNOWN));
        }
        self.offer_keys(draft);
        draft.has_hidden = false;
        draft.take_writes(); // Those of no command.
        let response = self.run_function(draft)?;
        if let Some(writes) = draft.take_writes() {
            super::events::record(draft, self.args(), &response, writes);
        }
        if draft.has_hidden && self.definition.deletes {
            // The key returns if the clock was wrong. What was deleted of it must not.
            draft.unhidden(|draft| self.run_function(draft))?;
        }
        Ok(response)
    }

    /// The same for a script or a trial, which go on after an error. The draft remembers a stop.
    #[inline]
    pub fn run_as_part(&self, draft: &mut Draft<'_>) -> Result<Response, Stop> {
        if draft.is_trial {
            draft.begin();
        }
        let response = self.run(draft);
        if draft.is_trial {
            draft.end(response.is_ok());
        }
        draft.note(response)
    }

    /// Tells the draft's sampler of its keys.
    #[inline]
    pub(super) fn offer_keys(&self, draft: &mut Draft<'_>) {
        for index in &self.key_indexes {
            draft.sampler.offer(|| &self.words[*index as usize]);
        }
    }

    /// What its arguments cost of a budget.
    #[inline]
    pub(super) fn units(&self) -> u64 {
        self.words.len() as u64 + self.message_bytes / BYTES_IN_UNIT as u64
    }

    #[inline]
    fn run_function(&self, draft: &mut Draft<'_>) -> Result<Response, Stop> {
        let (args, out) = (self.args(), Builder::new(draft.answer_bytes_max));
        draft.charge(self.units())?;
        let mut run = Run { draft, args, out };
        let done = match self.definition.takes(args.len() + 1) {
            true => (self.definition.function)(&mut run),
            false => Err(args.wrong_arity()),
        };
        match done {
            Ok(()) => Ok(run.out.finish()),
            Err(Fail::Error(text)) => Ok(Response::error(&text)),
            Err(Fail::Stop(stop)) => Err(stop),
        }
    }
    /// Carries out a read of one key that holds this at `now_ms`.
    pub fn run_on(&self, held: Option<Held>, now_ms: u64) -> Result<Response, Stop> {
        Draft::on_one_key(self.key().map(|key| (&key[..], held)), Time::at(now_ms), |draft| self.run(draft))
    }
    /// The error that it answers with before it looks at a key, if there is one.
    pub fn wrong_argument(&self, keyspace: KeyspaceId, now_ms: u64) -> Option<Response> {
        let run = |draft: &mut Draft<'_>| {
            (draft.keyspace, draft.has_all_keys) = (keyspace, true);
            self.run(draft)
        };
        Draft::on_one_key(None, Time::at(now_ms), run).ok().filter(|response| response.as_error().is_some())
    }
    /// Whether it needs a time on which the owners agree, whatever its keys hold.
    pub fn needs_time(&self) -> bool {
        Draft::on_one_key(None, Time::UNKNOWN, |draft| self.run(draft)) == Err(Stop::NoTime)
    }
    /// What it asks of an available keyspace about its first key; `None` if it needs a strong one. `Err`: an argument is wrong.
    pub fn available(&self, now_ms: u64) -> Result<Option<Available>, Cow<'static, str>> {
        let translated = self.definition.translation.map_or(Ok(None), |it| it(self.args(), now_ms));
        translated.or_else(|fail| if let Fail::Error(text) = fail { Err(text) } else { Ok(None) })
    }
    /// Of a command that [splits](Definition::split): the same for one of its keys.
    pub fn part(&self, number: usize) -> Option<Call> {
        let index = *self.key_indexes.get(number)? as usize;
        let count = if self.definition.split == Some(Split::Pairs) { 2 } else { 1 };
        Some(Call::with(self.definition, self.words.get(index..index + count)?))
    }

    /// What it waits for; `None` for a command that answers at once, as each with a wrong argument does.
    pub fn waiting(&self) -> Option<Waiting> {
        let ((kind, timeout), args) = (self.definition.waits?, self.args());
        let on_nothing = self.run(&mut Draft::new(&mut NoRecords, Totals::default(), Time::UNKNOWN));
        let timeout_ms = match timeout {
            // A consumer waits only for a stream that is there.
            _ if self.group().is_none() && !on_nothing.is_ok_and(|response| response.is_null()) => {
                return None;
            }
            Timeout::Never => Some(0),
            Timeout::First => args.timeout_ms(0).ok()?,
            Timeout::Last => args.timeout_ms(args.len() - 1).ok()?,
            Timeout::Block => stream::Reading::parse(args).ok()?.timeout_ms?,
        };
        // A second kind of key is the target of a move.
        let key_count = self.key_indexes.len().checked_sub(self.definition.keys.len() - 1)?;
        Some(Waiting { kind, timeout_ms, key_count })
    }
    /// Whether it is a `BLMOVE` or a `BRPOPLPUSH`.
    pub fn is_blocking_move(&self) -> bool {
        self.definition.waits.is_some() && self.definition.keys.len() > 1
    }

    /// Whether a call that waits for so many keys can go through them one at a time. Only a pop can.
    pub fn pops_key_by_key(&self, key_count: usize) -> bool {
        self.effect == Effect::Takes && key_count == self.key_indexes.len() && self.group().is_none()
    }

    /// The group of an `XREADGROUP`.
    pub fn group(&self) -> Option<&Bytes> {
        self.definition.waits.filter(|(kind, _)| *kind == Kind::Stream)?;
        self.words.get(stream::Reading::parse(self.args()).ok()?.group?)
    }
    /// For a named bug: an `XREADGROUP` with `NOACK`.
    pub(crate) fn without_ack(&self) -> Call {
        Call::with(self.definition, [&["noack".into()], &self.words[..]].concat())
    }
    /// A pop over several keys as one over these.
    pub fn over(&self, keys: &[Bytes]) -> Call {
        let first = self.key_indexes.first().map_or(0, |index| *index as usize);
        let mut words: Words = self.words[..first].into();
        if let (End::Count { .. }, Some(count)) = (self.definition.keys[0].end, words.last_mut()) {
            *count = keys.len().to_string().into();
        }
        words.extend(keys.iter().chain(&self.words[first + self.key_indexes.len()..]).cloned());
        Call::with(self.definition, words)
    }
    /// An `XREAD` with these last ids of its streams in place of each `$`.
    pub fn after_ids(&self, last_ids: &[Bytes]) -> Call {
        let mut words = self.words.clone();
        let first = self.key_indexes.last().map_or(0, |index| *index as usize + 1);
        for (word, last) in words[first..].iter_mut().zip(last_ids).filter(|(word, _)| **word == "$") {
            word.clone_from(last);
        }
        Call::with(self.definition, words)
    }

    /// Whether it is likely to read elements that it does not name.
    #[inline]
    pub fn may_scan(&self) -> bool {
        !self.definition.is_basic && matches!(self.definition.wants, Wants::Unknown)
    }

    /// Visits the record keys of the elements that it is known to read, given the record of its first key.
    pub fn for_each_wanted(&self, record: &Bytes, visit: &mut dyn FnMut(&[u8])) {
        let (wants, args) = (self.definition.wants, self.args());
        let held = (!matches!(wants, Wants::Unknown | Wants::Nothing))
            .then(|| Held::of_record(record).ok())
            .flatten();
        let Some(Shape { id: id @ 1.., marks, .. }) = held.as_ref().and_then(Held::shape) else { return };
        let forms: &[fn(&[u8]) -> named::Key] = match held.and_then(|held| held.field_ends()) {
            Some(_) => &[hash::expiring_key, named::key_of],
            None => &[named::key_of],
        };
        let of_name = |at| forms.iter().for_each(|key_of| visit(&element_key(id, &key_of(args.get(at)))));
        match wants {
            Wants::Names(step) => {
                (1..args.len()).rev().step_by(step).take(WANTED_COUNT_MAX).for_each(of_name)
            }
            Wants::Pairs => (1..args.len()).rev().skip(1).step_by(2).take(WANTED_COUNT_MAX).for_each(of_name),
            Wants::Fields => (1..args.len()).step_by(2).take(WANTED_COUNT_MAX).for_each(of_name),
            _ => list::ends(&marks).iter().for_each(|key| visit(&element_key(id, key))),
        }
    }

    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.bytes(self.definition.name.as_bytes());
        w.varint(self.words.len() as u64);
        self.words.iter().for_each(|word| w.bytes(word));
    }
    /// Reads what [`Call::encode`] wrote. A command that this version does not know stops its transaction when it runs.
    pub fn decode(r: &mut Reader<'_>) -> Result<Call, DecodeError> {
        let definition = Definition::named(r.bytes()?).unwrap_or(&Definition::UNKNOWN);
        let words = (0..r.count(1)?).map(|_| r.owned()).collect::<Result<Words, _>>()?;
        Ok(Call::with(definition, words))
    }
}
