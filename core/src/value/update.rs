//! The updates that a strong keyspace knows: each reads a value and decides what follows it, in one step.

use super::{Decimal, Held, ITEM_BYTES, Misfit, Outcome, Version};
use crate::base::{DecodeError, Reader, Writer, checksum, hash128};
use crate::version::{ExpireWhen, Expiry};
use alloc::string::ToString;
use alloc::vec::Vec;
use bytes::Bytes;

/// A change of a key's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// Changes nothing. Answered by [`Outcome::Found`].
    Read,
    /// Replaces the value.
    Set {
        /// By this.
        value: Bytes,
        /// When that ends.
        expiry: Lifetime,
        /// On this condition.
        when: When,
        /// Answered by the value before, instead of whether it is done.
        returns_old: bool,
    },
    /// Removes the value.
    Delete {
        /// On this condition.
        when: When,
        /// As in [`Update::Set`].
        returns_old: bool,
    },
    /// Changes when the value ends.
    Expire {
        /// The new end.
        expiry: Lifetime,
        /// On this condition.
        when: ExpireWhen,
        /// Answered by the value, instead of whether its end has changed.
        returns_value: bool,
    },
    /// Adds to the number that the value is; no value is 0.
    Add(i64),
    /// The same with a decimal fraction. Answered by the sum as text.
    AddDecimal(Decimal),
    /// Appends to the value. Answered by its length.
    Append(Bytes),
    /// Overwrites the value from this offset on, with zeros before that if it is shorter. Answered by its length.
    Overwrite(u32, Bytes),
    /// Several, one after the other, as one step of a register. None of them is of this kind.
    All {
        /// On this condition.
        when: When,
        /// In this order. Answered by [`Outcome::All`].
        updates: Vec<Update>,
    },
}

/// What a write says about the end of its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// That of the value that it replaces.
    Keep,
    /// It never ends.
    Forever,
    /// It ends at this time, in Unix milliseconds.
    Until(u64),
    /// It ends so many milliseconds after the time of its step.
    For(u64),
}

impl From<Expiry> for Lifetime {
    fn from(expiry: Expiry) -> Lifetime {
        match expiry {
            Expiry::Keep => Lifetime::Keep,
            Expiry::Never => Lifetime::Forever,
            Expiry::At(at_ms) => Lifetime::Until(at_ms),
        }
    }
}

impl Lifetime {
    /// When a value ends that is written at `now_ms` in place of one that ends at `old_ms`.
    pub fn ends_ms(self, old_ms: Option<u64>, now_ms: u64) -> Option<u64> {
        match self {
            Lifetime::Keep => old_ms,
            Lifetime::Forever => None,
            Lifetime::Until(at_ms) => Some(at_ms),
            Lifetime::For(span_ms) => Some(now_ms.saturating_add(span_ms).min(i64::MAX as u64)),
        }
    }
    /// The first three kinds have the bytes of an [`Expiry`].
    fn encode(self, w: &mut Writer<'_>) {
        let (kind, ms) = match self {
            Lifetime::Keep => (0, 0),
            Lifetime::Forever => (1, 0),
            Lifetime::Until(at_ms) => (2, at_ms),
            Lifetime::For(span_ms) => (3, span_ms),
        };
        w.u8(kind);
        w.varint(ms);
    }
    fn decode(r: &mut Reader<'_>) -> Result<Lifetime, DecodeError> {
        Ok(match (r.u8()?, r.varint()?) {
            (0, _) => Lifetime::Keep,
            (2, at_ms) => Lifetime::Until(at_ms),
            (3, span_ms) => Lifetime::For(span_ms),
            _ => Lifetime::Forever,
        })
    }
}

/// A condition on the value that is there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum When {
    /// None.
    Always,
    /// There is no value.
    Absent,
    /// There is one.
    Present,
    /// There is one, and it is this.
    Equal(Bytes),
    /// It is not this.
    Unequal(Bytes),
    /// There is one, and its xxh3-64 is this.
    Digest(u64),
    /// There is none, or its xxh3-64 is not this.
    OtherDigest(u64),
    /// Nothing has changed since this version.
    Unchanged(Version),
    /// There is one of this xxh3-128, and it ends then.
    Like(u128, Option<u64>),
}

impl When {
    /// Whether the live value meets it.
    pub(super) fn is_met(&self, held: Option<&Held>) -> bool {
        match self {
            When::Always => true,
            When::Absent => held.is_none(),
            When::Present => held.is_some(),
            When::Equal(value) => held.is_some_and(|held| held.bytes == value),
            When::Unequal(value) => held.is_none_or(|held| held.bytes != value),
            When::Digest(digest) => held.is_some_and(|held| checksum(&held.bytes) == *digest),
            When::OtherDigest(digest) => held.is_none_or(|held| checksum(&held.bytes) != *digest),
            When::Unchanged(version) => held.map(|held| held.version).unwrap_or_default() == *version,
            When::Like(hash, ends_ms) => {
                held.is_some_and(|held| held.ends_ms == *ends_ms && hash128(&held.bytes) == *hash)
            }
        }
    }
}

/// The first byte of several updates.
const ALL: u8 = 8;

/// The number that a value is, written in the one way that Redis takes.
pub(super) fn integer(bytes: &[u8]) -> Option<i64> {
    let is_plain = matches!(bytes, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    core::str::from_utf8(bytes).ok().filter(|_| is_plain)?.parse().ok()
}

impl Update {
    /// The values that it brings.
    pub fn values(&self) -> impl Iterator<Item = &Bytes> {
        let parts =
            if let Update::All { updates, .. } = self { &updates[..] } else { core::slice::from_ref(self) };
        parts.iter().filter_map(|update| match update {
            Update::Set { value, .. } | Update::Append(value) | Update::Overwrite(_, value) => Some(value),
            _ => None,
        })
    }
    /// Their bytes.
    pub fn bytes(&self) -> usize {
        self.values().map(Bytes::len).sum()
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        let compared = |when: &When| match when {
            When::Equal(value) | When::Unequal(value) => value.len() as u64,
            _ => 0,
        };
        ITEM_BYTES
            + match self {
                Update::All { when, updates } => {
                    compared(when) + updates.iter().map(Update::message_bytes).sum::<u64>()
                }
                Update::Set { when, .. } | Update::Delete { when, .. } => {
                    compared(when) + self.bytes() as u64
                }
                _ => self.bytes() as u64,
            }
    }
    /// Whether [`Misfit::TooLong`] is about its value. For any other update it is about the outcome.
    pub fn may_be_too_long(&self) -> bool {
        matches!(self, Update::Append(_) | Update::Overwrite(..))
    }
    /// Whether it may change anything.
    pub fn changes(&self) -> bool {
        match self {
            Update::Read => false,
            Update::All { updates, .. } => updates.iter().any(Update::changes),
            _ => true,
        }
    }
    /// Whether it is there to store new data.
    pub fn adds_data(&self) -> bool {
        match self {
            Update::Read | Update::Delete { .. } | Update::Expire { .. } => false,
            Update::All { updates, .. } => updates.iter().any(Update::adds_data),
            _ => true,
        }
    }
    /// What it says about the end of the value, if anything.
    pub fn lifetime(&self) -> Option<Lifetime> {
        match self {
            Update::Set { expiry, .. } | Update::Expire { expiry, .. } => Some(*expiry),
            _ => None,
        }
    }
    /// Whether what it writes or answers depends on the value that is there, beyond whether there is one.
    pub fn depends_on_value(&self) -> bool {
        match self {
            Update::Set { expiry, when: When::Always, returns_old: false, .. } => *expiry == Lifetime::Keep,
            _ => !matches!(self, Update::Delete { when: When::Always, returns_old: false }),
        }
    }
    /// Whether it reads or changes the bytes of a string, so that it does not fit a collection.
    pub(super) fn needs_string(&self) -> bool {
        let compares =
            |when: &When| !matches!(when, When::Always | When::Absent | When::Present | When::Unchanged(_));
        match self {
            Update::Read => false,
            Update::Set { when, returns_old, .. } | Update::Delete { when, returns_old } => {
                *returns_old || compares(when)
            }
            Update::Expire { returns_value, .. } => *returns_value,
            _ => true,
        }
    }
    /// What follows the live value `held`: `None` if that stays as it is, else its bytes and its end, or nothing.
    #[allow(clippy::type_complexity)] // Two answers, each of which may be "nothing".
    pub(super) fn next(
        &self,
        held: Option<&Held>,
        now_ms: u64,
        bytes_max: u32,
    ) -> (Option<Option<(Bytes, Option<u64>)>>, Outcome) {
        let existed = held.is_some();
        let ends_ms = held.and_then(|held| held.ends_ms);
        let old = || Outcome::Value(held.map(|held| held.bytes.clone()));
        let done = |returns_old: bool, is_met: bool| match (returns_old, is_met) {
            (true, _) => old(),
            (false, true) => Outcome::Done { existed },
            (false, false) => Outcome::Unmet { existed },
        };
        let misfit = |misfit| (None, Outcome::Misfit(misfit));
        match self {
            Update::Read | Update::All { .. } => (None, Outcome::Found(held.cloned())),
            Update::Set { value, expiry, when, returns_old } => {
                let is_met = when.is_met(held);
                let next = is_met.then(|| Some((value.clone(), expiry.ends_ms(ends_ms, now_ms))));
                (next, done(*returns_old, is_met))
            }
            Update::Delete { when, returns_old } => {
                let is_met = when.is_met(held);
                ((is_met && existed).then_some(None), done(*returns_old, is_met))
            }
            Update::Expire { expiry, when, returns_value } => {
                let new = expiry.ends_ms(ends_ms, now_ms);
                let next =
                    held.filter(|_| when.allows(ends_ms, new)).map(|held| Some((held.bytes.clone(), new)));
                let is_met = next.is_some();
                (next, done(*returns_value, is_met))
            }
            Update::Add(by) => {
                let Some(number) = held.map_or(Some(0), |held| integer(&held.bytes)) else {
                    return misfit(Misfit::NoInteger);
                };
                let Some(sum) = number.checked_add(*by) else { return misfit(Misfit::Overflow) };
                (Some(Some((Bytes::from(sum.to_string()), ends_ms))), Outcome::Number(sum))
            }
            Update::AddDecimal(by) => {
                let number = held.map_or(Some(Decimal::ZERO), |held| Decimal::parse(&held.bytes));
                let Some(sum) = number.and_then(|number| number.plus(*by)) else {
                    return misfit(Misfit::NoDecimal);
                };
                let text = Bytes::from(sum.text());
                (Some(Some((text.clone(), ends_ms))), Outcome::Value(Some(text)))
            }
            Update::Append(tail) => {
                let place = held.map_or(0, |held| held.bytes.len());
                self.overwrite(held, place, tail, bytes_max)
            }
            Update::Overwrite(offset, part) => self.overwrite(held, *offset as usize, part, bytes_max),
        }
    }
    #[allow(clippy::type_complexity)]
    fn overwrite(
        &self,
        held: Option<&Held>,
        offset: usize,
        part: &Bytes,
        bytes_max: u32,
    ) -> (Option<Option<(Bytes, Option<u64>)>>, Outcome) {
        let length = held.map_or(0, |held| held.bytes.len());
        if part.is_empty() && (held.is_some() || matches!(self, Update::Overwrite(..))) {
            return (None, Outcome::Number(length as i64));
        }
        let end = offset.saturating_add(part.len());
        if end > bytes_max as usize {
            return (None, Outcome::Misfit(Misfit::TooLong));
        }
        let mut bytes = Vec::with_capacity(length.max(end));
        bytes.extend_from_slice(held.map_or(&[][..], |held| &held.bytes));
        bytes.resize(length.max(end), 0);
        bytes[offset..end].copy_from_slice(part);
        let length = bytes.len() as i64;
        (Some(Some((Bytes::from(bytes), held.and_then(|held| held.ends_ms)))), Outcome::Number(length))
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        match self {
            Update::Read => w.u8(0),
            Update::Set { value, expiry, when, returns_old } => {
                w.raw(&[1, u8::from(*returns_old)]);
                when.encode(w);
                expiry.encode(w);
                w.bytes(value);
            }
            Update::Delete { when, returns_old } => {
                w.raw(&[2, u8::from(*returns_old)]);
                when.encode(w);
            }
            Update::Expire { expiry, when, returns_value } => {
                w.raw(&[3, u8::from(*returns_value), *when as u8]);
                expiry.encode(w);
            }
            Update::Add(by) => {
                w.u8(4);
                w.u64(*by as u64);
            }
            Update::AddDecimal(Decimal(by)) => {
                w.u8(5);
                w.u128(*by as u128);
            }
            Update::Append(tail) => {
                w.u8(6);
                w.bytes(tail);
            }
            Update::Overwrite(offset, part) => {
                w.u8(7);
                w.u32(*offset);
                w.bytes(part);
            }
            Update::All { when, updates } => {
                w.u8(ALL);
                when.encode(w);
                w.varint(updates.len() as u64);
                updates.iter().for_each(|update| update.encode(w));
            }
        }
    }
    /// Reads what [`Update::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Update, DecodeError> {
        let kind = r.u8()?;
        if kind != ALL {
            return Update::decode_one(kind, r);
        }
        let (when, count) = (When::decode(r)?, r.count(1)?);
        let one = |_| r.u8().and_then(|kind| Update::decode_one(kind, r));
        Ok(Update::All { when, updates: (0..count).map(one).collect::<Result<_, _>>()? })
    }
    fn decode_one(kind: u8, r: &mut Reader<'_>) -> Result<Update, DecodeError> {
        Ok(match kind {
            0 => Update::Read,
            1 => {
                let returns_old = r.u8()? != 0;
                let (when, expiry) = (When::decode(r)?, Lifetime::decode(r)?);
                Update::Set { value: r.owned()?, expiry, when, returns_old }
            }
            2 => Update::Delete { returns_old: r.u8()? != 0, when: When::decode(r)? },
            3 => {
                let returns_value = r.u8()? != 0;
                let when = ExpireWhen::decode(r)?;
                Update::Expire { expiry: Lifetime::decode(r)?, when, returns_value }
            }
            4 => Update::Add(r.u64()? as i64),
            5 => Update::AddDecimal(Decimal(r.u128()? as i128)),
            6 => Update::Append(r.owned()?),
            7 => Update::Overwrite(r.u32()?, r.owned()?),
            _ => return Err(r.error("a known update")),
        })
    }
}

impl When {
    fn encode(&self, w: &mut Writer<'_>) {
        match self {
            When::Always => w.u8(0),
            When::Absent => w.u8(1),
            When::Present => w.u8(2),
            When::Equal(value) => {
                w.u8(3);
                w.bytes(value);
            }
            When::Unequal(value) => {
                w.u8(4);
                w.bytes(value);
            }
            When::Digest(digest) => {
                w.u8(6);
                w.u64(*digest);
            }
            When::OtherDigest(digest) => {
                w.u8(7);
                w.u64(*digest);
            }
            When::Unchanged(version) => {
                w.u8(5);
                version.encode(w);
            }
            When::Like(hash, ends_ms) => {
                w.u8(8);
                w.u128(*hash);
                w.u64(ends_ms.unwrap_or_default());
            }
        }
    }
    fn decode(r: &mut Reader<'_>) -> Result<When, DecodeError> {
        Ok(match r.u8()? {
            0 => When::Always,
            1 => When::Absent,
            2 => When::Present,
            3 => When::Equal(r.owned()?),
            4 => When::Unequal(r.owned()?),
            5 => When::Unchanged(Version::decode(r)?),
            6 => When::Digest(r.u64()?),
            7 => When::OtherDigest(r.u64()?),
            8 => When::Like(r.u128()?, Some(r.u64()?).filter(|ends| *ends > 0)),
            _ => return Err(r.error("a known condition")),
        })
    }
}
