//! What the function of a command works with: its arguments, the draft, and the answer that it writes.
//!
//! A function reads its own arguments, and checks all that can be wrong before its first change.

use super::collection::Collection;
use super::response::Builder;
use super::score::Score;
use crate::value::{BYTES_IN_UNIT, Draft, Entry, Held, Kind, Stop};
use alloc::{borrow::Cow, format};
use bytes::Bytes;
use core::ops::Range;

pub(super) const SYNTAX: Fail = Fail::error("ERR syntax error");
pub(super) const NOT_AN_INTEGER: Fail = Fail::error("ERR value is not an integer or out of range");
pub(super) const NOT_A_FLOAT: Fail = Fail::error("ERR value is not a valid float");
pub(super) const NOT_POSITIVE: Fail = Fail::error("ERR value is out of range, must be positive");
pub(super) const WRONG_TYPE: Fail =
    Fail::error("WRONGTYPE Operation against a key holding the wrong kind of value");
pub(super) const TOO_LONG: Fail = Fail::error("ERR string exceeds maximum allowed size");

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

/// The number that bytes are, written in the one way that Redis takes: no plus, no blanks, no zeros in front, no minus before zero.
pub fn integer(bytes: &[u8]) -> Option<i64> {
    let is_plain = matches!(bytes, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    core::str::from_utf8(bytes).ok().filter(|_| is_plain)?.parse().ok()
}

/// The arguments behind a command's name.
#[derive(Debug, Clone, Copy)]
pub(super) struct Args<'a> {
    pub name: &'static str,
    pub words: &'a [Bytes],
}

impl<'a> Args<'a> {
    #[inline]
    pub fn len(self) -> usize {
        self.words.len()
    }
    /// One that is not there is empty.
    #[inline]
    pub fn get(self, at: usize) -> &'a [u8] {
        self.words.get(at).map_or(&[], |word| word)
    }
    /// The same without a copy of its bytes.
    #[inline]
    pub fn shared(self, at: usize) -> Bytes {
        self.words.get(at).cloned().unwrap_or_default()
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
    pub fn wrong_arity(self) -> Fail {
        Fail::Error(format!("ERR wrong number of arguments for '{}' command", self.name).into())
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

    /// A positive number of 31 bits, or else `wrong`.
    pub fn small_count(self, at: usize, wrong: Fail) -> Done<usize> {
        integer(self.get(at))
            .filter(|count| (1..=i32::MAX.into()).contains(count))
            .map(|it| it as usize)
            .ok_or(wrong)
    }

    /// A number of keys. It may be larger than that of the arguments.
    pub fn key_count(self, at: usize) -> Done<usize> {
        let count = self.at_least(at, 1, Fail::error("ERR numkeys should be greater than 0"))?;
        Ok(usize::try_from(count).unwrap_or(usize::MAX))
    }
    /// A time-out in seconds; `None` for ever.
    pub fn timeout_ms(self, at: usize) -> Done<Option<u64>> {
        let seconds = Score::parse(self.get(at));
        timeout(seconds.ok_or(Fail::error("ERR timeout is not a float or out of range"))?.millis())
    }
    /// The arguments of `LMPOP` and `ZMPOP` from the number of keys on: the keys, whether the second of the two ends is meant, and how
    /// many elements.
    pub fn pop_of_many(self, at: usize, ends: [&str; 2]) -> Done<(Range<usize>, bool, u64)> {
        let end = (at + 1).saturating_add(self.key_count(at)?).min(self.len());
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
    pub args: Args<'a>,
    pub out: Builder,
}

impl<'a> Run<'a, '_> {
    /// The collection whose key is that argument. It is empty if the key is not there.
    #[inline]
    pub fn open(&mut self, at: usize, kind: Kind) -> Done<Collection<'a>> {
        Collection::open(self.draft, self.args.get(at), kind)
    }
    /// The key in that argument, which holds a string or nothing.
    #[inline]
    pub fn open_string(&mut self, at: usize) -> Done<Entry<'a>> {
        let entry = self.find_whole(at)?;
        // Most commands share its bytes. This has the meter asked after those that go through them.
        self.draft.charge((entry.record.len() / (4 * BYTES_IN_UNIT)) as u64)?;
        if entry.live.as_ref().is_some_and(|held| held.kind != Kind::String) {
            Err(WRONG_TYPE)
        } else {
            Ok(entry)
        }
    }
    /// The string whose key is that argument.
    #[inline]
    pub fn string(&mut self, at: usize) -> Done<Option<Bytes>> {
        Ok(self.open_string(at)?.live.map(|held| held.bytes))
    }
    /// Gives a key another string, and keeps its end.
    #[inline]
    pub fn save_string(&mut self, entry: Entry<'_>, bytes: impl Into<Bytes>) -> Done {
        let ends_ms = entry.live.as_ref().and_then(|held| held.ends_ms);
        Ok(self.draft.write(entry, Some((Kind::String, bytes.into(), ends_ms)))?)
    }
    /// Refuses a string of that length if it is too long.
    pub fn check_length(&self, bytes: u64) -> Done {
        let bytes_max = self.draft.value_bytes_max.min(crate::version::CELL_VALUE_BYTES_MAX);
        if bytes > u64::from(bytes_max) { Err(TOO_LONG) } else { Ok(()) }
    }
    /// What the key in that argument holds, of any type.
    #[inline]
    pub fn held(&mut self, at: usize) -> Done<Option<Held>> {
        Ok(self.draft.find(self.args.get(at))?.live)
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
