//! A strong key as format 1 and backups have it: what an owner of its register has promised, and the content that it accepted last.
//!
//! ```text
//!  ├ 2 ┼ flags ┼ [promised] ┼ [accepted ┼ step ┼ content…] ┤    flags: bit 0 promised more than accepted, bit 1 accepted
//! ```
//!
//! It lies under the engine key of a cell. On disk: never change.

use crate::base::MemberId;
use crate::base::{DecodeError, Reader, Writer, checksum_seeded};
use crate::message::Ballot;
use crate::register::{Acceptor, Proposal};
use crate::value::{Content, Held, RECORD_MARK};
use crate::version::{Hlc, Stamp};
use alloc::vec::Vec;
use bytes::Bytes;

/// An owner's part of a key's register. The content is kept encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record(pub Acceptor<Bytes>);

impl Record {
    /// Of a key that nobody asked for yet.
    pub fn blank() -> Record {
        Record(Acceptor::new(Ballot::default(), None))
    }
    /// Of a key whose owner has accepted this value, or its deletion.
    pub fn holding(ballot: Ballot, step: u32, held: Option<Held>) -> Record {
        Record(Acceptor::new(ballot, Some(Proposal { ballot, step, value: Content(held).to_bytes() })))
    }
    /// Under which ballot and step it accepted what it holds.
    pub fn accepted(&self) -> Option<(Ballot, u32)> {
        self.0.accepted().map(|held| (held.ballot, held.step))
    }
    /// The bytes of its content.
    pub fn content_bytes(&self) -> usize {
        self.0.accepted().map_or(0, |held| held.value.len())
    }
    /// The value in it, ended or not.
    pub fn held(&self) -> Result<Option<Held>, DecodeError> {
        self.0.accepted().map_or(Ok(None), |held| Content::decode(&held.value).map(|content| content.0))
    }
    /// The same without a promise: what owners that agree have in common. `None` if it has accepted nothing.
    pub fn agreed(&self) -> Option<Record> {
        let held = self.0.accepted()?;
        Some(Record(Acceptor::new(held.ballot, Some(held.clone()))))
    }
    /// Its place in the order of what was decided.
    pub fn stamp(&self) -> Stamp {
        let (ballot, step) = self.accepted().unwrap_or_default();
        Stamp { hlc: Hlc(ballot.round.saturating_add(u64::from(step))), member: MemberId(ballot.member) }
    }
    /// A hash of what was accepted, bound to `seed`; 0 if nothing was. Across builds: never change.
    pub fn sum(&self, seed: u64) -> u64 {
        let Some((ballot, step)) = self.accepted() else { return 0 };
        let words = [ballot.round, u64::from(ballot.member), ballot.nonce, u64::from(step)];
        let mut bytes = [0; 32];
        for (eight, word) in bytes.as_chunks_mut().0.iter_mut().zip(words) {
            *eight = word.to_le_bytes();
        }
        checksum_seeded(&bytes, seed)
    }
    pub fn to_bytes(&self) -> Bytes {
        let (promised, accepted) = (self.0.promised(), self.0.accepted());
        let mut bytes = Vec::with_capacity(48 + self.content_bytes());
        let is_ahead = accepted.is_none_or(|held| held.ballot < promised);
        let mut w = Writer(&mut bytes);
        w.raw(&[RECORD_MARK, u8::from(is_ahead) | u8::from(accepted.is_some()) << 1]);
        if is_ahead {
            promised.encode(&mut w);
        }
        if let Some(held) = accepted {
            held.ballot.encode(&mut w);
            w.varint(u64::from(held.step));
            w.raw(&held.value);
        }
        Bytes::from(bytes)
    }
    /// Reads what [`Record::to_bytes`] wrote, from bytes that may be anything. The content is a slice of them.
    pub fn decode(bytes: &Bytes) -> Result<Record, DecodeError> {
        let mut r = Reader::new(bytes);
        if r.u8()? != RECORD_MARK {
            return Err(r.error("what an owner holds of a key of a strong keyspace"));
        }
        let flags = r.u8()?;
        if !(1..=3).contains(&flags) {
            return Err(r.error("a promise or a content"));
        }
        let promised = if flags & 1 != 0 { Some(Ballot::decode(&mut r)?) } else { None };
        let mut accepted = None;
        if flags & 2 != 0 {
            let (ballot, step) = (Ballot::decode(&mut r)?, r.varint_u32()?);
            let value = bytes.slice(r.offset()..);
            Content::decode(&value)?;
            accepted = Some(Proposal { ballot, step, value });
        } else {
            r.finish()?;
        }
        let ballot = accepted.as_ref().map(|held| held.ballot).unwrap_or_default();
        Ok(Record(Acceptor::new(promised.unwrap_or(ballot).max(ballot), accepted)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_reads_back_and_its_sum_is_that_of_what_was_accepted() {
        let ballot = |round| Ballot { round, member: 3, nonce: 9 };
        let value = Content::default().to_bytes();
        let held = Some(Proposal { ballot: ballot(5), step: 2, value });
        let records = [
            Record(Acceptor::new(ballot(4), None)),
            Record(Acceptor::new(ballot(5), held.clone())),
            Record(Acceptor::new(ballot(7), held)),
        ];
        for record in &records {
            let bytes = record.to_bytes();
            assert_eq!(Record::decode(&bytes).as_ref(), Ok(record));
            for length in 0..bytes.len() {
                assert!(Record::decode(&bytes.slice(..length)).is_err());
            }
        }
        assert_eq!((records[0].sum(1), records[1].sum(1)), (0, records[2].sum(1)));
        assert_eq!(records[2].agreed().as_ref(), Some(&records[1]));
    }
}
