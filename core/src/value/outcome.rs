//! What became of an update: recorded with the value that it left, and told to the client.

use super::{Held, ITEM_BYTES, Response, Version};
use crate::base::{DecodeError, Reader, Writer};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// The first byte of the outcomes of several updates.
const ALL: u8 = 14;

/// What became of an update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Its condition held, and it is done.
    Done {
        /// Whether a live value was there before.
        existed: bool,
    },
    /// Its condition did not hold, and nothing was changed.
    Unmet {
        /// Whether a live value is there.
        existed: bool,
    },
    /// The number that is there now, or the length of the value.
    Number(i64),
    /// The value that was asked for; `None` if there was none.
    Value(Option<Bytes>),
    /// All that is there: to an update that only reads.
    Found(Option<Held>),
    /// It does not fit the value, and nothing was changed.
    Misfit(Misfit),
    /// What became of several updates; `None` if their condition did not hold.
    All(Option<Vec<Outcome>>),
    /// The answer of a [`super::Call`], unless that is one number.
    Response(Response),
}

/// Why an update does not fit what is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Misfit {
    /// The value is no 64-bit number.
    NoInteger = 0,
    /// The sum would be none.
    Overflow = 1,
    /// The value is no decimal fraction, or too large a one.
    NoDecimal = 2,
    /// The value would become longer than values may be, or the outcome would not fit into a message.
    TooLong = 3,
    /// The value is no string.
    WrongType = 6,
}

impl Outcome {
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        ITEM_BYTES
            + match self {
                Outcome::Value(Some(bytes)) | Outcome::Found(Some(Held { bytes, .. })) => bytes.len() as u64,
                Outcome::Response(response) => response.byte_count() as u64,
                Outcome::All(Some(outcomes)) => outcomes.iter().map(Outcome::message_bytes).sum(),
                _ => 0,
            }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        match self {
            Outcome::Done { existed } => w.u8(u8::from(*existed)),
            Outcome::Unmet { existed } => w.u8(2 + u8::from(*existed)),
            Outcome::Number(number) => {
                w.u8(4);
                w.varint((number << 1 ^ number >> 63) as u64); // Small ones of either sign are short.
            }
            Outcome::Value(None) => w.u8(5),
            Outcome::Value(Some(bytes)) => {
                w.u8(6);
                w.bytes(bytes);
            }
            Outcome::Found(None) => w.u8(7),
            Outcome::Found(Some(held)) => {
                w.u8(8);
                held.encode(w);
            }
            Outcome::Misfit(misfit) => w.u8(9 + *misfit as u8),
            Outcome::Response(Response(bytes)) => {
                w.u8(16);
                w.bytes(bytes);
            }
            Outcome::All(None) => w.u8(13),
            Outcome::All(Some(outcomes)) => {
                w.u8(ALL);
                w.varint(outcomes.len() as u64);
                outcomes.iter().for_each(|outcome| outcome.encode(w));
            }
        }
    }
    /// Reads what [`Outcome::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Outcome, DecodeError> {
        let kind = r.u8()?;
        if kind != ALL {
            return Outcome::decode_one(kind, r);
        }
        let count = r.count(1)?;
        let one = |_| r.u8().and_then(|kind| Outcome::decode_one(kind, r));
        Ok(Outcome::All(Some((0..count).map(one).collect::<Result<_, _>>()?)))
    }
    #[inline]
    fn decode_one(kind: u8, r: &mut Reader<'_>) -> Result<Outcome, DecodeError> {
        Ok(match kind {
            kind @ 0..=1 => Outcome::Done { existed: kind == 1 },
            kind @ 2..=3 => Outcome::Unmet { existed: kind == 3 },
            4 => {
                let folded = r.varint()?;
                Outcome::Number((folded >> 1) as i64 ^ -((folded & 1) as i64))
            }
            5 => Outcome::Value(None),
            6 => Outcome::Value(Some(r.owned()?)),
            7 => Outcome::Found(None),
            8 => Outcome::Found(Some(Held::decode(r)?)),
            9 => Outcome::Misfit(Misfit::NoInteger),
            10 => Outcome::Misfit(Misfit::Overflow),
            11 => Outcome::Misfit(Misfit::NoDecimal),
            12 => Outcome::Misfit(Misfit::TooLong),
            13 => Outcome::All(None),
            15 => Outcome::Misfit(Misfit::WrongType),
            16 => Outcome::Response(Response(r.owned()?)),
            _ => return Err(r.error("a known outcome")),
        })
    }
}

impl Version {
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.actor.0);
        w.u64(self.stamp.0);
        w.varint(u64::from(self.index));
    }
    /// Reads what [`Version::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Version, DecodeError> {
        Ok(Version { actor: Actor(r.u64()?), stamp: Hlc(r.u64()?), index: r.varint_u32()? })
    }
}
