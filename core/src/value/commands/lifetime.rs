//! The arguments that say when a key ends.

use super::run::{Args, Done, Fail, NOT_AN_INTEGER, SYNTAX, integer};
use crate::value::{Draft, Expiry, Stop};
use alloc::format;

/// What a write says about the end of its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// It does not depend on the time of the write.
    Fixed(Expiry),
    /// So many milliseconds after that.
    For(i64),
}

impl Lifetime {
    pub const FOREVER: Lifetime = Lifetime::Fixed(Expiry::Never);

    /// What it means for a write at `now_ms`.
    #[inline]
    pub fn at(self, now_ms: u64) -> Expiry {
        match self {
            Lifetime::Fixed(expiry) => expiry,
            // It is over by any clock.
            Lifetime::For(..=0) => Expiry::At(0),
            Lifetime::For(span_ms) => {
                Expiry::AfterSpan(now_ms.saturating_add_signed(span_ms).min(i64::MAX as u64))
            }
        }
    }
    /// What it means in a step, whose time has to be agreed on for a span.
    #[inline]
    pub fn in_step(self, draft: &mut Draft<'_>) -> Result<Expiry, Stop> {
        Ok(self.at(if matches!(self, Lifetime::For(_)) { draft.agreed_ms()? } else { 0 }))
    }
}

/// How a number says when a key ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// `EX`, `EXPIRE`, `TTL`.
    Seconds,
    /// `PX`, `PEXPIRE`, `PTTL`.
    Millis,
    /// `EXAT`, `EXPIREAT`, `EXPIRETIME`.
    AtSeconds,
    /// `PXAT`, `PEXPIREAT`, `PEXPIRETIME`.
    AtMillis,
}

impl Unit {
    /// The unit that an argument names, if it is `EX` or one of its kin.
    #[inline]
    pub fn named(args: Args<'_>, at: usize) -> Option<Unit> {
        let units = [
            ("ex", Unit::Seconds),
            ("px", Unit::Millis),
            ("exat", Unit::AtSeconds),
            ("pxat", Unit::AtMillis),
        ];
        units.into_iter().find(|(name, _)| args.is(at, name)).map(|(_, unit)| unit)
    }

    pub fn millis(self) -> u16 {
        if matches!(self, Unit::Seconds | Unit::AtSeconds) { 1_000 } else { 1 }
    }
    pub fn is_span(self) -> bool {
        matches!(self, Unit::Seconds | Unit::Millis)
    }
    /// `None` if the end is no signed 64-bit number.
    fn lifetime(self, number: i64, now_ms: u64) -> Option<Lifetime> {
        let millis = number.checked_mul(self.millis().into())?;
        match self.is_span() {
            true => i64::try_from(now_ms).ok()?.checked_add(millis).map(|_| Lifetime::For(millis)),
            false => Some(Lifetime::Fixed(Expiry::At(millis.max(0) as u64))),
        }
    }
    /// Reads an argument that is `least` or more.
    pub fn parse(self, args: Args<'_>, at: usize, least: i64, now_ms: u64) -> Done<Lifetime> {
        let number = integer(args.get(at)).ok_or(NOT_AN_INTEGER)?;
        let wrong = || Fail::Error(format!("ERR invalid expire time in '{}' command", args.name).into());
        self.lifetime(number, now_ms).filter(|_| number >= least).ok_or_else(wrong)
    }
}

/// The end of a value that is written at `now_ms`, and is to live for so many milliseconds. `Err` says what is wrong with them.
pub fn expiry_in(ttl_ms: i64, now_ms: u64) -> Result<Expiry, &'static str> {
    let lifetime = Unit::Millis.lifetime(ttl_ms, now_ms).filter(|_| ttl_ms > 0);
    lifetime.map(|lifetime| lifetime.at(now_ms)).ok_or(
        "TTL must be a positive number of milliseconds, and the expiry time must fit into a signed 64-bit integer",
    )
}

/// What the options of `SET` and `GETEX` say of a key's end. As in Redis one of them may be repeated, and the last counts; two of them
/// exclude each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum EndOption {
    #[default]
    None,
    /// `KEEPTTL` or `PERSIST`.
    Word(Expiry),
    /// With the index of its number.
    Number(Unit, usize),
}

impl EndOption {
    /// Takes the option at `at` if it is one of these, or the `word` that means `expiry`. Returns how many arguments that were.
    pub fn take(&mut self, args: Args<'_>, at: usize, (word, expiry): (&str, Expiry)) -> Done<usize> {
        let (next, count) = match Unit::named(args, at) {
            Some(unit) => (EndOption::Number(unit, at + 1), 2),
            None if args.is(at, word) => (EndOption::Word(expiry), 1),
            None => return Ok(0),
        };
        let is_same = match (*self, next) {
            (EndOption::Number(one, _), EndOption::Number(other, _)) => one == other,
            (before, next) => before == EndOption::None || before == next,
        };
        *self = next;
        if is_same && at + count <= args.len() { Ok(count) } else { Err(SYNTAX) }
    }
    /// `None` without an option.
    #[inline]
    pub fn lifetime(self, args: Args<'_>, now_ms: u64) -> Done<Option<Lifetime>> {
        match self {
            EndOption::None => Ok(None),
            EndOption::Word(expiry) => Ok(Some(Lifetime::Fixed(expiry))),
            EndOption::Number(unit, at) => unit.parse(args, at, 1, now_ms).map(Some),
        }
    }
}
