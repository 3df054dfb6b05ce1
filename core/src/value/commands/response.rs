//! The answer of a command: typed items in one buffer, so that a large answer takes no more memory than its bytes.
//!
//! ```text
//!  item:  ├ tag u8 ┼ nothing, a number u64, a count u32, or a length and bytes ┤      on the wire: add, never change
//! ```

use super::run::Done;
use super::score::Score;
use crate::base::{DecodeError, Reader, Writer};
use crate::value::{ANSWER_BYTES_MAX, Stop};
use alloc::vec::Vec;
use bytes::Bytes;

/// What an item counts toward the limit of an answer, beside its bytes: about what a protocol adds.
pub(super) const ITEM_WEIGHT: usize = 6;
/// An answer that passes its limit asks for this many times the room.
const GROWTH: u32 = 4;
const BULK_TAG: u8 = 4;
/// An aggregate begins with room for at most so many parts, of this size each.
const RESERVED_COUNT_MAX: u64 = 512;
const RESERVED_BYTES_EACH: usize = 16;

/// One part of an answer. An aggregate is followed by its parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Item<'a> {
    /// No value.
    Null,
    /// No array.
    NullArray,
    /// Done.
    Ok,
    /// A short text, such as the name of a type.
    Status(&'a [u8]),
    /// A whole number.
    Integer(i64),
    /// Any bytes.
    Bulk(&'a [u8]),
    /// The bits of a floating-point number.
    Double(u64),
    /// The same where every protocol has it as text.
    DoubleText(u64),
    /// A floating-point number with exactly these digits.
    Decimal(&'a [u8]),
    /// Nothing was done: a code and a message.
    Error(&'a [u8]),
    /// So many values follow.
    Array(u32),
    /// The same without an order.
    Set(u32),
    /// So many names follow, each with its value.
    Map(u32),
    /// So many pairs follow. RESP2 has them in one flat array.
    Pairs(u32),
    /// One of those.
    Pair,
    /// So many rows follow, each a name and a value. RESP3 has them as a map.
    Table(u32),
    /// One of those.
    Row,
}

/// An answer. The most frequent ones need no buffer of their own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// No value.
    Null,
    /// Done.
    Ok,
    /// A whole number.
    Integer(i64),
    /// A whole string, which shares its bytes with its record.
    Value(Bytes),
    /// Any other answer of a call.
    Items(Bytes),
    /// What a script has returned, as its interpreter has encoded it for the client.
    Script(Bytes),
}

impl Response {
    /// One of these items.
    pub fn of(items: &[Item<'_>]) -> Response {
        let mut bytes = Vec::new();
        items.iter().for_each(|item| item.encode(&mut Writer(&mut bytes)));
        Response::Items(bytes.into())
    }
    /// An error: a code and a message.
    pub fn error(text: &str) -> Response {
        Response::of(&[Item::Error(text.as_bytes())])
    }
    /// What the bytes of its items are parts of.
    #[inline]
    pub fn as_bytes(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        if let Response::Value(bytes) | Response::Items(bytes) | Response::Script(bytes) = self {
            bytes
        } else {
            &NONE
        }
    }
    /// Its size.
    #[inline]
    pub fn byte_count(&self) -> usize {
        self.as_bytes().len()
    }
    /// Its items in order.
    #[inline]
    pub fn items(&self) -> impl Iterator<Item = Item<'_>> {
        let (mut only, rest) = match self {
            Response::Null => (Some(Item::Null), &[][..]),
            Response::Ok => (Some(Item::Ok), &[][..]),
            Response::Integer(number) => (Some(Item::Integer(*number)), &[][..]),
            Response::Value(bytes) | Response::Script(bytes) => (Some(Item::Bulk(bytes)), &[][..]),
            Response::Items(bytes) => (None, &bytes[..]),
        };
        let mut r = Reader::new(rest);
        core::iter::from_fn(move || if r.remaining() > 0 { Item::decode(&mut r).ok() } else { only.take() })
    }
    /// Whether it says that there is nothing.
    pub fn is_null(&self) -> bool {
        matches!(self.items().next(), Some(Item::Null | Item::NullArray))
    }
    /// Its code and its message, if it is an error.
    pub fn as_error(&self) -> Option<&[u8]> {
        if let Item::Error(text) = self.items().next()? { Some(text) } else { None }
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let tag = match self {
            Response::Null => return w.u8(0),
            Response::Ok => return w.u8(1),
            Response::Integer(number) => {
                w.u8(2);
                return w.varint((number << 1 ^ number >> 63) as u64); // Small ones of either sign are short.
            }
            Response::Value(_) => 3,
            Response::Items(_) => 4,
            Response::Script(_) => 5,
        };
        w.u8(tag);
        w.bytes(self.as_bytes());
    }
    /// Reads what [`Response::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Response, DecodeError> {
        Ok(match r.u8()? {
            0 => Response::Null,
            1 => Response::Ok,
            2 => r.varint().map(|folded| Response::Integer((folded >> 1) as i64 ^ -((folded & 1) as i64)))?,
            3 => Response::Value(r.owned()?),
            4 => Response::Items(r.owned()?),
            5 => Response::Script(r.owned()?),
            _ => return Err(r.error("a known kind of answer")),
        })
    }
}

impl<'a> Item<'a> {
    #[inline]
    fn encode(self, w: &mut Writer<'_>) {
        let mut counted = |tag, count: u32| {
            w.u8(tag);
            w.u32(count);
        };
        match self {
            Item::Array(count) => counted(8, count),
            Item::Set(count) => counted(9, count),
            Item::Map(count) => counted(10, count),
            Item::Pairs(count) => counted(11, count),
            Item::Table(count) => counted(12, count),
            Item::Null => w.u8(0),
            Item::NullArray => w.u8(1),
            Item::Ok => w.u8(2),
            Item::Pair => w.u8(13),
            Item::Row => w.u8(14),
            Item::Integer(number) => {
                w.u8(3);
                w.u64(number as u64);
            }
            Item::Double(bits) | Item::DoubleText(bits) => {
                w.u8(if self == Item::Double(bits) { 5 } else { 6 });
                w.u64(bits);
            }
            Item::Status(text) | Item::Decimal(text) => {
                w.u8(if matches!(self, Item::Status(_)) { 15 } else { 16 });
                w.bytes(text);
            }
            Item::Bulk(bytes) | Item::Error(bytes) => {
                w.u8(if matches!(self, Item::Bulk(_)) { BULK_TAG } else { 7 });
                w.bytes(bytes);
            }
        }
    }
    #[inline(always)] // The caller's `match` then joins this one.
    fn decode(r: &mut Reader<'a>) -> Result<Item<'a>, DecodeError> {
        Ok(match r.u8()? {
            0 => Item::Null,
            1 => Item::NullArray,
            2 => Item::Ok,
            3 => Item::Integer(r.u64()? as i64),
            BULK_TAG => Item::Bulk(r.bytes()?),
            5 => Item::Double(r.u64()?),
            6 => Item::DoubleText(r.u64()?),
            7 => Item::Error(r.bytes()?),
            8 => Item::Array(r.u32()?),
            9 => Item::Set(r.u32()?),
            10 => Item::Map(r.u32()?),
            11 => Item::Pairs(r.u32()?),
            12 => Item::Table(r.u32()?),
            13 => Item::Pair,
            14 => Item::Row,
            15 => Item::Status(r.bytes()?),
            16 => Item::Decimal(r.bytes()?),
            _ => return Err(r.error("an item of an answer")),
        })
    }
}

/// An answer that is being written.
#[derive(Debug)]
pub(super) struct Builder {
    bytes: Vec<u8>,
    /// All of it, if it needs no buffer.
    whole: Option<Response>,
    weight: usize,
    weight_max: u32,
}

impl Builder {
    pub fn new(weight_max: u32) -> Builder {
        Builder { bytes: Vec::new(), whole: None, weight: 0, weight_max }
    }
    #[inline]
    pub fn push(&mut self, item: Item<'_>) -> Done {
        let before = self.bytes.len();
        match item {
            Item::Integer(number) if before == 0 => self.whole = Some(Response::Integer(number)),
            Item::Null if before == 0 => self.whole = Some(Response::Null),
            Item::Ok if before == 0 => self.whole = Some(Response::Ok),
            Item::Bulk(bytes) => return self.bulk(bytes),
            _ => item.encode(&mut Writer(&mut self.bytes)),
        }
        self.weight += self.bytes.len() - before + ITEM_WEIGHT;
        self.check(0)
    }

    /// What it counts toward the limit of an answer so far.
    pub fn weight(&self) -> u64 {
        self.weight as u64
    }

    /// Stops the command if the answer has no room for so many more bytes.
    #[inline]
    pub fn check(&self, more_bytes: usize) -> Done {
        let needed = u32::try_from(self.weight.saturating_add(more_bytes)).unwrap_or(u32::MAX);
        if needed <= self.weight_max {
            return Ok(());
        }
        let wanted = needed.max(self.weight_max.saturating_mul(GROWTH)).min(ANSWER_BYTES_MAX);
        Err(if needed > ANSWER_BYTES_MAX { Stop::TooLarge } else { Stop::AnswerTooLarge(wanted) }.into())
    }
    #[inline]
    pub fn count(&mut self, count: u64) -> Done {
        self.push(Item::Integer(count as i64))
    }
    #[inline]
    pub fn bulk(&mut self, bytes: &[u8]) -> Done {
        self.check(bytes.len())?;
        let before = self.bytes.len();
        self.bytes.reserve(bytes.len() + 8);
        let mut w = Writer(&mut self.bytes);
        w.u8(BULK_TAG);
        w.bytes(bytes);
        self.weight += self.bytes.len() - before + ITEM_WEIGHT;
        self.check(0)
    }
    /// The answer is a whole string, or nothing.
    #[inline]
    pub fn value(&mut self, value: Option<Bytes>) -> Done {
        self.check(value.as_ref().map_or(0, Bytes::len))?;
        self.whole = Some(value.map_or(Response::Null, Response::Value));
        Ok(())
    }
    pub fn bulk_or_null(&mut self, bytes: Option<Bytes>) -> Done {
        self.push(bytes.as_deref().map_or(Item::Null, Item::Bulk))
    }
    pub fn score(&mut self, score: Score) -> Done {
        self.push(Item::Double(score.bits()))
    }
    /// Begins an aggregate of so many parts. Stops at once if those cannot fit.
    pub fn begin(&mut self, aggregate: fn(u32) -> Item<'static>, count: u64) -> Done {
        self.check(usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(ITEM_WEIGHT))?;
        self.bytes.reserve(count.min(RESERVED_COUNT_MAX) as usize * RESERVED_BYTES_EACH);
        self.push(aggregate(count as u32))
    }
    /// Begins an aggregate whose size is not known yet. Returns its place, for [`Builder::close`].
    pub fn open(&mut self, aggregate: fn(u32) -> Item<'static>) -> usize {
        aggregate(0).encode(&mut Writer(&mut self.bytes));
        self.bytes.len() - 4
    }
    pub fn close(&mut self, place: usize, count: u64) -> Done {
        self.bytes[place..place + 4].copy_from_slice(&(count as u32).to_le_bytes());
        Ok(())
    }
    #[inline]
    pub fn finish(self) -> Response {
        self.whole.unwrap_or_else(|| Response::Items(self.bytes.into()))
    }
}
