//! A message of pub/sub, as transactions and scripts carry it until they are done. The server delivers it.

use super::error::is;
use crate::base::{BTreeSet, DecodeError, Reader, Writer};
use crate::value::Transaction;
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// Memory of a message beside its channel and payload.
const ENTRY_BYTES: usize = 128;
/// The first byte of a script's answer that has messages before it. No answer in RESP begins so.
const HAS_PUBLICATIONS: u8 = 0;

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publication {
    /// It is one of `SPUBLISH`.
    pub is_sharded: bool,
    /// To which channel.
    pub channel: Bytes,
    /// What it says.
    pub payload: Bytes,
}

impl Publication {
    /// The memory that it takes.
    pub fn byte_count(&self) -> usize {
        self.channel.len() + self.payload.len() + ENTRY_BYTES
    }
    /// Appends its bytes. On the wire: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.u8(u8::from(self.is_sharded));
        w.bytes(&self.channel);
        w.bytes(&self.payload);
    }
    /// Reads what [`Publication::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Publication, DecodeError> {
        Ok(Publication { is_sharded: r.u8()? != 0, channel: r.owned()?, payload: r.owned()? })
    }
}

/// The answer to a `PUBLISH` that has had so many receivers.
pub fn encoded_count(count: u64) -> Vec<u8> {
    format!(":{count}\r\n").into_bytes()
}

/// Begins the answer of a script with its messages. They travel with it to the client's node. On the wire: add, never change.
pub fn begin_answer(publications: &[Publication], bytes: &mut Vec<u8>) {
    if !publications.is_empty() {
        let w = &mut Writer(bytes);
        w.u8(HAS_PUBLICATIONS);
        w.varint(publications.len() as u64);
        publications.iter().for_each(|publication| publication.encode(w));
    }
}

/// Takes those messages off the answer of a script.
pub fn take_publications(answer: &mut Bytes) -> Vec<Publication> {
    let [HAS_PUBLICATIONS, rest @ ..] = &answer[..] else { return Vec::new() };
    let r = &mut Reader::new(rest);
    let publications = (0..r.count(3).unwrap_or(0)).map_while(|_| Publication::decode(r).ok()).collect();
    *answer = answer.slice(1 + r.offset()..);
    publications
}

/// Whether a transaction has a script that names `PUBLISH` or `SPUBLISH`, in its text or in an argument.
pub fn may_publish(transaction: &Transaction) -> bool {
    let names_it = |word: &Bytes| word.windows(7).any(|part| is(part, "publish"));
    let mut read = BTreeSet::new();
    transaction.scripts().any(|script| {
        script.words.iter().any(names_it) || (read.insert(&script.name[..]) && names_it(&script.text))
    })
}
