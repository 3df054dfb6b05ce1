//! Cells of format 0.
//!
//! ```text
//!  ├ 1 ┼ entries ┼ (actor u64, counter)… ┼ siblings ┼ sibling… ┤    numbers are varints unless sized
//!  sibling: ├ index of actor ┼ counter ┼ hlc u64 ┼ member u16 ┼ kind ┼ [at ┼ hlc u64 ┼ member u16] ┼ [len ┼ value] ┤
//!  kind: bit 0 tombstone, bit 1 expiry mark follows, bit 2 the mark has an end (`at`, else absent)
//! ```

use super::MARK;
use crate::base::{DecodeError, MemberId, Reader, Writer};
use crate::version::{Actor, Body, Cell, Dot, ExpiryMark, Hlc, Sibling, Stamp, VersionVector};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

const TOMBSTONE: u8 = 1;
const MARKED: u8 = 2;
const ENDS: u8 = 4;

pub(super) fn encode(cell: &Cell, bytes: &mut Vec<u8>) {
    let mut w = Writer(bytes);
    w.u8(MARK as u8);
    w.varint(cell.context.len() as u64);
    for dot in cell.context.iter() {
        w.u64(dot.actor.0);
        w.varint(dot.counter);
    }
    w.varint(cell.siblings.len() as u64);
    for sibling in &cell.siblings {
        let index = cell.context.index_of(sibling.dot.actor);
        w.varint(index.expect("a cell's context covers its siblings") as u64);
        w.varint(sibling.dot.counter);
        stamp(&mut w, sibling.stamp);
        let ends = sibling.expiry.and_then(|mark| mark.at_ms);
        let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        w.u8(flag(sibling.body == Body::Tombstone, TOMBSTONE)
            | flag(sibling.expiry.is_some(), MARKED)
            | flag(ends.is_some(), ENDS));
        if let Some(mark) = sibling.expiry {
            if let Some(at) = mark.at_ms {
                w.varint(at);
            }
            stamp(&mut w, mark.stamp);
        }
        if let Body::Value(value) = &sibling.body {
            w.bytes(value);
        }
    }
}

/// Reads on behind the first byte; `r` reads `bytes`.
#[inline]
pub(super) fn decode(mut r: Reader<'_>, bytes: &Bytes) -> Result<Cell, DecodeError> {
    let mut cell = Cell { context: VersionVector::new(), siblings: SmallVec::new() };
    let Cell { context, siblings } = &mut cell;
    for _ in 0..r.count(9)? {
        let dot = Dot { actor: Actor(r.u64()?), counter: r.varint()? };
        if !context.push_sorted(dot) {
            return Err(r.error("context entries in order"));
        }
    }
    let count = r.count(13)?;
    // A single sibling that its context covers needs no further check.
    let mut is_checked = count == 1;
    for _ in 0..count {
        let index = r.varint_u32()? as usize;
        let Some(seen) = context.entry_at(index) else { return Err(r.error("a sibling's actor")) };
        let dot = Dot { actor: seen.actor, counter: r.varint()? };
        is_checked &= dot.counter <= seen.counter;
        let stamp = read_stamp(&mut r)?;
        let kind = r.u8()?;
        if kind & !(TOMBSTONE | MARKED | ENDS) != 0 || kind & (MARKED | ENDS) == ENDS {
            return Err(r.error("a known kind of sibling"));
        }
        let mut expiry = None;
        if kind & MARKED != 0 {
            let at_ms = if kind & ENDS != 0 { Some(r.varint()?) } else { None };
            expiry = Some(ExpiryMark { at_ms, stamp: read_stamp(&mut r)? });
        }
        let body = if kind & TOMBSTONE != 0 {
            Body::Tombstone
        } else {
            let value = r.bytes()?;
            Body::Value(bytes.slice(r.offset() - value.len()..r.offset()))
        };
        siblings.push(Sibling { dot, stamp, body, expiry });
    }
    let end = r.error("a cell that holds together");
    r.finish()?;
    if !is_checked {
        cell.check().map_err(|_| end)?;
    }
    Ok(cell)
}

fn stamp(w: &mut Writer<'_>, stamp: Stamp) {
    w.u64(stamp.hlc.0);
    w.u16(stamp.member.0);
}

fn read_stamp(r: &mut Reader<'_>) -> Result<Stamp, DecodeError> {
    Ok(Stamp { hlc: Hlc(r.u64()?), member: MemberId(r.u16()?) })
}

/// Reads on behind the first byte.
pub(super) fn peek_winner_stamp(mut r: Reader<'_>) -> Option<Stamp> {
    for _ in 0..r.count(9).ok()? {
        r.u64().ok()?;
        r.varint().ok()?;
    }
    if r.varint().ok()? != 1 {
        return None;
    }
    r.varint().ok()?;
    r.varint().ok()?;
    read_stamp(&mut r).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::Resolve;
    use crate::{base::Sabotage, version::codec::MARK};

    /// Bytes as released builds wrote them: a change here means that their folders do not open.
    #[test]
    fn a_cell_has_the_bytes_of_format_0() {
        let stamp = |hlc, member| Stamp { hlc: Hlc(hlc), member: MemberId(member) };
        let milk = Cell::first(Sibling {
            dot: Dot { actor: Actor(1), counter: 200 },
            stamp: stamp(16, 1),
            body: Body::Value(Bytes::from_static(b"milk")),
            expiry: Some(ExpiryMark { stamp: stamp(17, 1), at_ms: Some(1000) }),
        });
        let eggs = Cell::first(Sibling {
            dot: Dot { actor: Actor(2), counter: 1 },
            stamp: stamp(18, 2),
            body: Body::Tombstone,
            expiry: Some(ExpiryMark { stamp: stamp(19, 2), at_ms: None }),
        });
        let cell = milk.merge(&eggs, Resolve::Siblings, Sabotage::NONE).cell;
        let parts: [&[u8]; 12] = [
            &[MARK as u8],
            &[2, 1, 0, 0, 0, 0, 0, 0, 0, 0xc8, 1], // Two entries: actor 1 at 200,
            &[2, 0, 0, 0, 0, 0, 0, 0, 1],          // actor 2 at 1.
            &[2],                                  // Two siblings.
            &[0, 0xc8, 1],                         // The dot of the first,
            &[16, 0, 0, 0, 0, 0, 0, 0, 1, 0],      // its stamp,
            &[6, 0xe8, 7],                         // that it ends, and when,
            &[17, 0, 0, 0, 0, 0, 0, 0, 1, 0],      // by which change,
            b"\x04milk",
            &[1, 1, 18, 0, 0, 0, 0, 0, 0, 0, 2, 0], // The second:
            &[3],                                   // a tombstone whose end was taken away,
            &[19, 0, 0, 0, 0, 0, 0, 0, 2, 0],       // by which change.
        ];
        let bytes = Bytes::from(parts.concat());
        assert_eq!(cell.to_bytes(), bytes);
        assert_eq!(Cell::decode(&bytes), Ok(cell));
    }

    #[test]
    fn a_later_cell_is_told_from_a_damaged_one() {
        let said = |bytes: &'static [u8]| Cell::decode(&Bytes::from_static(bytes)).unwrap_err();
        assert_eq!(alloc::format!("{}", said(&[8, 1])), "written by format 7, this build reads 0 to 6");
        assert_eq!(said(&[0, 1]).newer(), None);
        assert_eq!(said(&[1, 9]).newer(), None);
    }
}
