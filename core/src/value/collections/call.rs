//! A command on collections with its arguments, and what its function gets to work with.
//!
//! The function reads its own arguments when it runs. So a wrong one fails inside a transaction, as in Redis, and not while that is queued.
//! A function checks all that can be wrong before its first change.

use super::collection::{Collection, Shape};
use super::response::{Builder, Item, Response};
use super::score::Score;
use super::{TABLES, list, named, stream};
use crate::base::{DecodeError, Reader, Writer};
use crate::value::{Draft, Held, Kind, NoRecords, Outcome, Stop, Time, Totals, element_record, integer};
use alloc::{borrow::Cow, format, vec::Vec};
use bytes::Bytes;
use core::ops::Range;
use smallvec::SmallVec;

/// Most elements of one call that are read ahead of it.
const WANTED_COUNT_MAX: usize = 1_024;

pub(super) const SYNTAX: Fail = Fail::error("ERR syntax error");
pub(super) const NOT_AN_INTEGER: Fail = Fail::error("ERR value is not an integer or out of range");
pub(super) const NOT_A_FLOAT: Fail = Fail::error("ERR value is not a valid float");
pub(super) const NOT_POSITIVE: Fail = Fail::error("ERR value is out of range, must be positive");
pub(super) const WRONG_TYPE: Fail =
    Fail::error("WRONGTYPE Operation against a key holding the wrong kind of value");

/// Why a command has no answer of its own.
#[derive(Debug, Clone)]
pub(super) enum Fail {
    /// Its whole transaction does nothing.
    Stop(Stop),
    /// It has done nothing, and this is its answer.
    Error(Cow<'static, str>),
}

pub(super) type Done<T = ()> = Result<T, Fail>;

impl Fail {
    pub const fn error(text: &'static str) -> Fail {
        Fail::Error(Cow::Borrowed(text))
    }
}

impl From<Stop> for Fail {
    fn from(stop: Stop) -> Fail {
        Fail::Stop(stop)
    }
}

/// What a command does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Reads,
    /// It is there to store data. Its answer is short.
    Adds,
    /// It removes or rearranges elements. Its answer is short.
    Removes,
    /// It removes or moves elements, and answers with them.
    Takes,
}

/// Which arguments are keys.
#[derive(Debug, Clone, Copy)]
pub(super) enum Keys {
    /// So many at the beginning.
    First(usize),
    /// All but so many at the end.
    AllBut(usize),
    /// As many as this argument says, behind it.
    Counted(usize),
    /// The first one, and as many as the second one says.
    Stored,
    /// The first half of those behind `STREAMS`.
    Streams,
}

/// Which elements of its first key a command will read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wants {
    Unknown,
    /// Those that the last argument names, and every so many arguments before it.
    Names(usize),
    /// Those that the argument after the key names, and every second one behind it.
    Fields,
    /// The first and the last one of a list.
    Ends,
}

/// Where a command that can wait has its time-out.
#[derive(Debug, Clone, Copy)]
pub(super) enum Timeout {
    /// It has none: it only looks through its keys.
    Never,
    First,
    Last,
    /// Behind `BLOCK`.
    Block,
}

/// A command.
#[derive(Debug, Clone, Copy)]
pub struct Definition {
    /// In lower case. It names the command on the wire.
    pub name: &'static str,
    /// What it does.
    pub effect: Effect,
    function: fn(&mut Run<'_, '_>) -> Done,
    keys: Keys,
    wants: Wants,
    waits: Option<(Kind, Timeout)>,
}

impl Definition {
    pub(super) const fn new(
        name: &'static str,
        effect: Effect,
        function: fn(&mut Run<'_, '_>) -> Done,
    ) -> Definition {
        Definition { name, effect, function, keys: Keys::First(1), wants: Wants::Unknown, waits: None }
    }
    pub(super) const fn keys(self, keys: Keys) -> Definition {
        Definition { keys, ..self }
    }
    pub(super) const fn wants(self, wants: Wants) -> Definition {
        Definition { wants, ..self }
    }
    pub(super) const fn waits(self, kind: Kind, timeout: Timeout) -> Definition {
        Definition { waits: Some((kind, timeout)), ..self }
    }
    /// The command of that name.
    pub fn named(name: &[u8]) -> Option<&'static Definition> {
        Definition::all().find(|definition| definition.name.as_bytes() == name)
    }
    /// All commands. Those whose names begin with a dot are for the server, and not for clients.
    pub fn all() -> impl Iterator<Item = &'static Definition> {
        TABLES.into_iter().flatten()
    }
    /// Whether its answer may hold any number of elements that it has removed.
    pub fn takes_many(&self, argument_count: usize) -> bool {
        self.effect == Effect::Takes && argument_count > 1
    }
}

impl PartialEq for Definition {
    fn eq(&self, other: &Definition) -> bool {
        self.name == other.name
    }
}

impl Eq for Definition {}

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

/// A command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// Which command.
    pub definition: &'static Definition,
    /// The arguments behind the name, one after the other, and where each ends.
    bytes: Vec<u8>,
    ends: SmallVec<[u32; 4]>,
    keys: SmallVec<[Bytes; 1]>,
}

impl Call {
    /// Takes the arguments behind the name, which may be anything.
    pub fn new<'a>(definition: &'static Definition, words: impl Iterator<Item = &'a [u8]> + Clone) -> Call {
        let mut bytes = Vec::with_capacity(words.clone().map(<[u8]>::len).sum());
        let end_of = |word| {
            bytes.extend_from_slice(word);
            bytes.len() as u32
        };
        let ends = words.map(end_of).collect();
        let mut call = Call { definition, bytes, ends, keys: SmallVec::new() };
        let places =
            matches!(definition.keys, Keys::Stored).then_some(0).into_iter().chain(call.key_places());
        call.keys = places.map(|at| Bytes::copy_from_slice(call.args().get(at))).collect();
        call
    }
    /// The same for a command that is known to exist.
    pub fn of(name: &str, words: &[&[u8]]) -> Call {
        let definition = Definition::named(name.as_bytes()).expect("the name is that of a command");
        Call::new(definition, words.iter().copied())
    }
    pub(super) fn args(&self) -> Args<'_> {
        Args { bytes: &self.bytes, ends: &self.ends }
    }
    /// None if the arguments do not fit: the function says why.
    fn key_places(&self) -> Range<usize> {
        let args = self.args();
        let counted = |at: usize| {
            let count = integer(args.get(at)).and_then(|count| usize::try_from(count).ok());
            count
                .filter(|count| *count < args.len().saturating_sub(at))
                .map_or(0..0, |count| at + 1..at + 1 + count)
        };
        match self.definition.keys {
            Keys::First(count) => 0..count,
            Keys::AllBut(count) => 0..args.len().saturating_sub(count),
            Keys::Counted(at) => counted(at),
            Keys::Stored => counted(1),
            Keys::Streams => stream::Reading::parse(args).map_or(0..0, |reading| reading.keys),
        }
    }
    /// The keys that it names.
    pub fn keys(&self) -> &[Bytes] {
        &self.keys
    }
    /// How many arguments it has behind its name.
    pub fn argument_count(&self) -> usize {
        self.ends.len()
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        (self.bytes.len() + 4 * self.ends.len()) as u64
    }
    /// The bytes of its longest argument.
    pub fn value_bytes(&self) -> usize {
        self.args().from(0).map(<[u8]>::len).max().unwrap_or(0)
    }
    /// Carries it out. One that can wait does not: it answers with nothing.
    pub fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome, Stop> {
        let out = Builder::new(draft.answer_bytes_max);
        let mut run = Run { draft, name: self.definition.name, args: self.args(), out };
        match (self.definition.function)(&mut run) {
            Ok(()) => Ok(run.out.finish()),
            Err(Fail::Error(text)) => Ok(Outcome::Response(Response::of(Item::Error(text.as_bytes())))),
            Err(Fail::Stop(stop)) => Err(stop),
        }
    }
    /// What it waits for; `None` for a command that answers at once, as each with a wrong argument does.
    pub fn waiting(&self) -> Option<Waiting> {
        let ((kind, timeout), args) = (self.definition.waits?, self.args());
        let on_nothing = self.run(&mut Draft::new(&mut NoRecords, Totals::default(), Time::UNKNOWN));
        let timeout_ms = match timeout {
            _ if !matches!(on_nothing, Ok(Outcome::Response(response)) if response.is_null()) => return None,
            Timeout::Never => Some(0),
            Timeout::First => args.timeout_ms(0).ok()?,
            Timeout::Last => args.timeout_ms(args.len() - 1).ok()?,
            Timeout::Block => stream::Reading::parse(args).ok()?.timeout_ms?,
        };
        let key_count = if matches!(self.definition.keys, Keys::First(_)) { 1 } else { self.keys.len() };
        Some(Waiting { kind, timeout_ms, key_count })
    }
    /// A pop over several keys as one over these.
    pub fn over(&self, keys: &[Bytes]) -> Call {
        let (args, places, count) = (self.args(), self.key_places(), format!("{}", keys.len()));
        let mut words: Vec<&[u8]> = args.from(0).take(places.start).collect();
        if let Keys::Counted(at) = self.definition.keys {
            words[at] = count.as_bytes();
        }
        words.extend(keys.iter().map(|key| &key[..]).chain(args.from(places.end)));
        Call::new(self.definition, words.into_iter())
    }
    /// An `XREAD` with these last ids of its streams in place of each `$`.
    pub fn after_ids(&self, last_ids: &[Bytes]) -> Call {
        let (mut words, first): (Vec<&[u8]>, _) = (self.args().from(0).collect(), self.key_places().end);
        for (word, last) in words[first..].iter_mut().zip(last_ids).filter(|(word, _)| **word == b"$") {
            *word = last;
        }
        Call::new(self.definition, words.into_iter())
    }
    /// The record keys of the elements that it is known to read, given the record of its first key.
    pub fn wanted(&self, record: &Bytes) -> Vec<Bytes> {
        let (wants, args) = (self.definition.wants, self.args());
        let held = (!matches!(wants, Wants::Unknown)).then(|| Held::of_record(record).ok()).flatten();
        let Some(Shape { id: id @ 1.., marks, .. }) = held.as_ref().and_then(Held::shape) else {
            return Vec::new();
        };
        let of_name = |at| element_record(id, &named::key_of(args.get(at)));
        match wants {
            Wants::Names(step) => {
                (1..args.len()).rev().step_by(step).take(WANTED_COUNT_MAX).map(of_name).collect()
            }
            Wants::Fields => (1..args.len()).step_by(2).take(WANTED_COUNT_MAX).map(of_name).collect(),
            _ => list::ends(marks).map(|key| element_record(id, &key)).into(),
        }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.bytes(self.definition.name.as_bytes());
        w.varint(self.ends.len() as u64);
        self.args().from(0).for_each(|word| w.bytes(word));
    }
    /// Reads what [`Call::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Call, DecodeError> {
        let definition = Definition::named(r.bytes()?).ok_or(r.error("a known command"))?;
        let words = (0..r.count(1)?).map(|_| r.bytes()).collect::<Result<SmallVec<[_; 4]>, _>>()?;
        Ok(Call::new(definition, words.iter().copied()))
    }
}

/// The arguments behind a command's name.
#[derive(Debug, Clone, Copy)]
pub(super) struct Args<'a> {
    bytes: &'a [u8],
    ends: &'a [u32],
}

impl<'a> Args<'a> {
    #[inline]
    pub fn len(self) -> usize {
        self.ends.len()
    }
    /// One that is not there is empty.
    #[inline]
    pub fn get(self, at: usize) -> &'a [u8] {
        let Some(end) = self.ends.get(at) else { return &[] };
        &self.bytes[at.checked_sub(1).map_or(0, |before| self.ends[before] as usize)..*end as usize]
    }
    pub fn from(self, at: usize) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        (at..self.len()).map(move |at| self.get(at))
    }
    /// Whether it is this word in any case.
    pub fn is(self, at: usize, word: &str) -> bool {
        self.get(at).eq_ignore_ascii_case(word.as_bytes())
    }
    /// Whether it is this word, with a value behind it.
    pub fn is_option(self, at: usize, word: &str) -> bool {
        self.is(at, word) && at + 1 < self.len()
    }
    /// Whether it is the second of two words.
    pub fn choice(self, at: usize, [one, other]: [&str; 2]) -> Done<bool> {
        if self.is(at, one) || self.is(at, other) { Ok(self.is(at, other)) } else { Err(SYNTAX) }
    }
    pub fn integer(self, at: usize) -> Done<i64> {
        integer(self.get(at)).ok_or(NOT_AN_INTEGER)
    }
    /// A number that can be negated.
    pub fn signed(self, at: usize) -> Done<i64> {
        Some(self.integer(at)?).filter(|number| *number != i64::MIN).ok_or(Fail::error(
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
        ))
    }
    /// A number that is at least `least`, or else `wrong`.
    pub fn at_least(self, at: usize, least: i64, wrong: Fail) -> Done<u64> {
        integer(self.get(at)).filter(|number| *number >= least).map(|number| number as u64).ok_or(wrong)
    }
    /// A time-out in seconds; `None` for ever.
    pub fn timeout_ms(self, at: usize) -> Done<Option<u64>> {
        let seconds = Score::parse(self.get(at));
        timeout(seconds.ok_or(Fail::error("ERR timeout is not a float or out of range"))?.millis())
    }
    /// The arguments of `LMPOP` and `ZMPOP` from the number of keys on: the keys, whether the second of the two ends is meant, and how
    /// many elements.
    pub fn pop_of_many(self, at: usize, ends: [&str; 2]) -> Done<(Range<usize>, bool, u64)> {
        let key_count = self.at_least(at, 1, Fail::error("ERR numkeys should be greater than 0"))?;
        let end = (at + 1).saturating_add(key_count as usize).min(self.len());
        let is_second = self.choice(end, ends)?;
        let count = match self.len() - end {
            1 => 1,
            _ if !self.is_option(end + 1, "count") => return Err(SYNTAX),
            _ => self.at_least(end + 2, 1, Fail::error("ERR count should be greater than 0"))?,
        };
        if self.len() > end + 3 { Err(SYNTAX) } else { Ok((at + 1..end, is_second, count)) }
    }
}

/// Checks a time-out in milliseconds; `None` for ever.
pub(super) fn timeout(millis: i64) -> Done<Option<u64>> {
    match millis {
        ..0 => Err(Fail::error("ERR timeout is negative")),
        // Redis adds the time of day.
        _ if millis > i64::MAX - (1 << 41) => Err(Fail::error("ERR timeout is out of range")),
        _ => Ok(Some(millis as u64).filter(|millis| *millis > 0)),
    }
}

/// The first index and the number of elements from one index to another of so many. Negative ones count from the end.
pub(super) fn indexes(start: i64, stop: i64, length: u64) -> (u64, u64) {
    let place = |at: i64| if at < 0 { at.saturating_add(length as i64) } else { at };
    let (start, stop) = (place(start).max(0), place(stop).min(length as i64 - 1));
    if start > stop { (0, 0) } else { (start as u64, (stop - start) as u64 + 1) }
}

/// A command while it runs.
pub(super) struct Run<'a, 'd> {
    pub draft: &'a mut Draft<'d>,
    pub name: &'static str,
    pub args: Args<'a>,
    pub out: Builder,
}

impl<'a> Run<'a, '_> {
    /// The collection whose key is that argument. It is empty if the key is not there.
    #[inline]
    pub fn open(&mut self, at: usize, kind: Kind) -> Done<Collection<'a>> {
        Collection::open(self.draft, self.args.get(at), kind)
    }
    pub fn wrong_arity(&self) -> Fail {
        Fail::Error(format!("ERR wrong number of arguments for '{}' command", self.name).into())
    }
    /// Writes a collection, and answers with a number.
    #[inline]
    pub fn save(&mut self, collection: Collection<'_>, count: u64) -> Done {
        collection.save(self.draft)?;
        self.out.count(count)
    }
}

/// `HLEN`, `LLEN` and their kin.
pub(super) fn length(run: &mut Run<'_, '_>, kind: Kind) -> Done {
    let length = run.open(0, kind)?.length();
    run.out.count(length)
}
