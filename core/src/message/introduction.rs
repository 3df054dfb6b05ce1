//! What a member says at the address of another that does not answer it, and what it hears back.
//!
//! The two may differ in their members, and even in their cluster. So this message goes by names and stores, and says where to answer.

use super::Trust;
use super::control::{StartMark, read_mark, text, write_mark};
use crate::base::{DecodeError, Epoch, MemberId, Reader, Writer};
use crate::ring::{Ancestor, Ancestry};
use alloc::{string::String, vec::Vec};

/// Who a node is, and whom it takes the receiver for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Introduction {
    /// Its name.
    pub name: String,
    /// The random number of its data folder.
    pub store: u64,
    /// Where peers reach it.
    pub peer: String,
    /// Of which cluster it is.
    pub lineage: u64,
    /// The lineages from which that was recovered.
    pub former_lineages: Vec<u64>,
    /// Its topology.
    pub ancestry: Ancestry,
    /// Whether none, some or all of the members that answer there are known to be old copies.
    pub trust: Trust,
    /// The last epoch in which its cluster took note of an old copy, or 0.
    pub put_back_epoch: Epoch,
    /// The member of that topology for which this is meant.
    pub expected: Option<Expected>,
    /// It answers an introduction, and gets no answer.
    pub is_answer: bool,
}

/// A member as another one knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// Its number.
    pub id: MemberId,
    /// Its name.
    pub name: String,
    /// The random number of its data folder.
    pub store: u64,
    /// The newest known state of that folder.
    pub mark: Option<StartMark>,
}

impl Introduction {
    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        w.bytes(self.name.as_bytes());
        w.u64(self.store);
        w.bytes(self.peer.as_bytes());
        w.u64(self.lineage);
        w.varint(self.former_lineages.len() as u64);
        self.former_lineages.iter().for_each(|lineage| w.u64(*lineage));
        w.varint(self.ancestry.epoch.0);
        w.u64(self.ancestry.hash);
        Ancestor::encode_all(&self.ancestry.ancestors, w);
        w.u8(self.trust as u8);
        w.varint(self.put_back_epoch.0);
        w.u8(u8::from(self.expected.is_some()));
        if let Some(Expected { id, name, store, mark }) = &self.expected {
            w.u16(id.0);
            w.bytes(name.as_bytes());
            w.u64(*store);
            write_mark(*mark, w);
        }
        w.u8(u8::from(self.is_answer));
    }
    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Introduction, DecodeError> {
        Ok(Introduction {
            name: text(r)?,
            store: r.u64()?,
            peer: text(r)?,
            lineage: r.u64()?,
            former_lineages: (0..r.count(8)?).map(|_| r.u64()).collect::<Result<_, _>>()?,
            ancestry: Ancestry {
                epoch: Epoch(r.varint()?),
                hash: r.u64()?,
                ancestors: Ancestor::decode_all(r)?,
            },
            trust: *[Trust::Intact, Trust::Misled].get(usize::from(r.u8()?)).unwrap_or(&Trust::Old),
            put_back_epoch: Epoch(r.varint()?),
            expected: match r.u8()? {
                0 => None,
                _ => Some(Expected {
                    id: MemberId(r.u16()?),
                    name: text(r)?,
                    store: r.u64()?,
                    mark: read_mark(r)?,
                }),
            },
            is_answer: r.u8()? != 0,
        })
    }
}
