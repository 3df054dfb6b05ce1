//! Elements that a transaction has added to a key for which clients are blocked.

use super::commands::entry_count;
use super::{Held, Kind};
use crate::base::{DecodeError, MemberId, Reader, Writer};

/// Tells the node of a transaction's client whom it has to wait for (`data/journal/handover.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Push {
    /// The index of the transaction in its request.
    pub transaction: u32,
    /// The node of the blocked clients.
    pub member: MemberId,
    /// Of the key.
    pub hash: u64,
    /// Of the key.
    pub kind: Kind,
    /// The length of a list or a sorted set, or the new entries of a stream.
    pub count: u64,
    /// The index of its step.
    pub step: u64,
}

impl Push {
    /// Returns [`Push::count`] if a write has added elements for which a client can block.
    pub(super) fn count_of(old: Option<&Held>, new: &Held) -> Option<u64> {
        let count_in = |held: &Held| match (held.kind == new.kind).then(|| held.shape())?? {
            shape if held.kind == Kind::Stream => Some(entry_count(&shape)),
            shape => Some(shape.length),
        };
        let (before, after) = (old.and_then(count_in).unwrap_or(0), count_in(new)?);
        (before < after).then(|| if new.kind == Kind::Stream { after - before } else { after })
    }

    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.u16(self.member.0);
        w.u8(self.kind as u8);
        [self.transaction.into(), self.hash, self.count, self.step].into_iter().for_each(|it| w.varint(it));
    }

    /// Reads what [`Push::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Push, DecodeError> {
        Ok(Push {
            member: MemberId(r.u16()?),
            kind: Kind::of(r.u8()?).ok_or(r.error("the type of a value"))?,
            transaction: r.varint_u32()?,
            hash: r.varint()?,
            count: r.varint()?,
            step: r.varint()?,
        })
    }
}
