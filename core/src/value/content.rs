//! The content of a key's register, in which format 1 keeps a strong string. Backups of all formats keep strong strings so too.
//!
//! ```text
//!  ├ has a value u8 ┼ [type u8 ┼ value] ┼ forgotten u64 ┼ requests ┼ request… ┤     numbers are varints unless sized
//!  value:   ├ flags u8 ┼ [ends] ┼ actor u64 ┼ stamp u64 ┼ index ┼ len ┼ bytes ┤     flags: bit 0 ends, above it the type
//!  request: ├ actor u64 ┼ stamp u64 ┼ outcomes ┼ outcome… ┤
//! ```
//!
//! Only the value is of use: the remembered requests are skipped, and none is written. On disk: never change.

use super::{Held, Kind, Version};
use crate::base::{DecodeError, Reader, Writer, varint_len};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;

/// The only type of value that a register has.
const STRING: u8 = 0;
/// The first byte of an outcome that consists of several others.
const SEVERAL: u8 = 14;

/// The value in a register, expired or not; `None` for a deleted key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Content(pub Option<Held>);

impl Content {
    /// Its bytes.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(64 + self.0.as_ref().map_or(0, |held| held.bytes.len()));
        let mut w = Writer(&mut bytes);
        w.u8(u8::from(self.0.is_some()));
        if let Some(held) = &self.0 {
            w.u8(STRING);
            held.encode(&mut w);
        }
        w.u64(0);
        w.varint(0);
        Bytes::from(bytes)
    }
    /// Reads a content from bytes that may be anything. The value is a slice of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Content, DecodeError> {
        let mut r = Reader::within(Some(bytes), bytes);
        let held = match r.u8()? {
            0 => None,
            1 if r.u8()? == STRING => Some(Held::decode(&mut r)?),
            1 => return Err(r.error("a known type of value")),
            _ => return Err(r.error("the content of a register")),
        };
        r.u64()?;
        for _ in 0..r.count(17)? {
            r.u128()?;
            skip_outcomes(&mut r, true)?;
        }
        r.finish()?;
        Ok(Content(held))
    }
}

/// Skips a count and as many outcomes. They nest once at most.
fn skip_outcomes(r: &mut Reader<'_>, may_nest: bool) -> Result<(), DecodeError> {
    for _ in 0..r.count(1)? {
        match r.u8()? {
            0..=3 | 5 | 7 | 9..=13 | 15 => {}
            4 => drop(r.varint()?),
            6 | 16 => drop(r.bytes()?),
            8 => drop(Held::decode(r)?),
            SEVERAL if may_nest => skip_outcomes(r, false)?,
            _ => return Err(r.error("a known outcome")),
        }
    }
    Ok(())
}

impl Held {
    /// Appends its bytes.
    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        w.u8((self.kind as u8) << 1 | u8::from(self.ends_ms.is_some()));
        if let Some(ends_ms) = self.ends_ms {
            w.varint(ends_ms);
        }
        w.u64(self.version.actor.0);
        w.u64(self.version.stamp.0);
        w.varint(u64::from(self.version.index));
        w.bytes(&self.bytes);
    }

    /// How many bytes that appends.
    #[inline]
    pub(super) fn encoded_bytes(&self) -> usize {
        let version_bytes = 16 + varint_len(self.version.index.into());
        let value_bytes = varint_len(self.bytes.len() as u64) + self.bytes.len();
        1 + self.ends_ms.map_or(0, varint_len) + version_bytes + value_bytes
    }

    /// Reads what [`Held::encode`] wrote.
    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Held, DecodeError> {
        let flags = r.u8()?;
        let kind = Kind::stored(flags >> 1).ok_or(r.error("the type of a value"))?;
        let ends_ms = if flags & 1 == 1 { Some(r.varint()?) } else { None };
        let version = Version { actor: Actor(r.u64()?), stamp: Hlc(r.u64()?), index: r.varint_u32()? };
        Ok(Held { kind, ends_ms, version, bytes: r.owned()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_is_read_past_outcomes_of_every_kind_and_is_written_without_them() {
        let (actor, stamp) = (1u64.to_le_bytes(), 2u64.to_le_bytes());
        let value = [&[1, 9][..], &actor, &stamp, &[3], b"\x03abc"].concat();
        let plain = [0, 1, 2, 3, 5, 7, 9, 10, 11, 12, 13];
        let outcomes =
            [&[15][..], &plain, &[4, 0x80, 1], b"\x06\x02ab", &[8], &value, &[SEVERAL, 2, 0, 4, 7]];
        let head = [&[1, STRING][..], &value, &[0; 8]].concat();
        let stored = Bytes::from([&head[..], &[1], &actor, &stamp, &outcomes.concat()].concat());

        let version = Version { actor: Actor(1), stamp: Hlc(2), index: 3 };
        let content =
            Content(Some(Held { kind: Kind::String, bytes: "abc".into(), ends_ms: Some(9), version }));
        assert_eq!(Content::decode(&stored).as_ref(), Ok(&content));
        assert_eq!(content.to_bytes(), [&head[..], &[0]].concat());
        for length in 0..stored.len() {
            assert!(Content::decode(&stored.slice(..length)).is_err());
        }
        for (_, flipped) in crate::base::tests::flipped(&stored) {
            let _ = Content::decode(&flipped.into());
        }
    }
}
