//! `RENAME` across slots of a strong keyspace, with `--allow-split`. Its keys may have different owners, so it is not one step: it copies the
//! value with its expiry, and deletes the source only if that is unchanged. Otherwise it copies again. So no write to the source is lost.

use crate::command::answer::{Moment, refusal_message, refuse};
use crate::command::reply::Replies;
use crate::data::{Expiry, Op, Refusal, Reply};
use crate::ring::View;
use crate::value::{Call, Held, Kind, Response, Version, version_text};
use alloc::{format, vec, vec::Vec};
use bytes::Bytes;

/// Most copies of a source that others keep changing.
const COPY_COUNT_MAX: u8 = 16;

/// A `RENAME` under way.
#[derive(Debug)]
pub struct Rename {
    source: Bytes,
    target: Bytes,
    state: State,
    /// What to ask next.
    next: Option<Op>,
    copy_count: u8,
    /// The size of the value that it holds.
    value_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
enum State {
    Reading,
    /// All elements of a source that had this version.
    Dumping(Version),
    /// The source of this version.
    Copying(Version),
    Deleting,
    Done,
    NoSuchKey,
}

fn call(name: &str, words: &[&[u8]]) -> Op {
    Op::call(Call::of(name, words))
}

impl Rename {
    /// One that has asked nothing yet.
    pub fn new(source: Bytes, target: Bytes) -> Rename {
        let next = Some(Op::Get { key: source.clone(), r: None });
        Rename { source, target, state: State::Reading, next, copy_count: 0, value_bytes: 0 }
    }
    pub(super) fn keys(&self) -> Vec<&Bytes> {
        vec![&self.source, &self.target]
    }
    pub(super) fn value_bytes(&self) -> usize {
        self.value_bytes
    }
    /// What to ask next.
    pub(super) fn pull(&mut self) -> Option<Op> {
        self.next.take()
    }
    /// Takes a reply that is no refusal. `Err`: others change the source too often.
    pub(super) fn on_reply(&mut self, reply: &Reply, moment: Moment) -> Result<(), Refusal> {
        (self.state, self.next) = match (self.state, reply) {
            (State::Reading, Reply::Read(read)) => match read.held(moment.now_ms) {
                None if self.copy_count == 0 => (State::NoSuchKey, None),
                Some(held) if self.source != self.target && held.kind != Kind::String => {
                    (State::Dumping(held.version), Some(call(".dump", &[&self.source])))
                }
                Some(Held { bytes: value, ends_ms, version, .. }) if self.source != self.target => {
                    self.value_bytes = value.len();
                    let (key, expiry) = (self.target.clone(), ends_ms.map_or(Expiry::Never, Expiry::At));
                    (State::Copying(version), Some(Op::Put { key, value, context: None, expiry, w: None }))
                }
                _ => (State::Done, None),
            },
            (State::Dumping(version), _) => match reply.response() {
                Some(Response::Value(record)) => {
                    self.value_bytes = record.len();
                    (State::Copying(version), Some(call(".restore", &[&self.target, record])))
                }
                _ => (if self.copy_count == 0 { State::NoSuchKey } else { State::Done }, None),
            },
            (State::Copying(version), _) => {
                (self.copy_count, self.value_bytes) = (self.copy_count + 1, 0);
                (State::Deleting, Some(call(".delete", &[&self.source, version_text(version).as_bytes()])))
            }
            (State::Deleting, _) if reply.response() == Some(&Response::Integer(0)) => {
                if self.copy_count == COPY_COUNT_MAX {
                    return Err(Refusal::TryAgain("other clients keep changing the source"));
                }
                (State::Reading, Some(Op::Get { key: self.source.clone(), r: None }))
            }
            _ => (State::Done, None),
        };
        Ok(())
    }
    /// Appends the answer. Once the target is written, a refusal must not say that nothing was done.
    pub(super) fn encode(&self, refusal: Option<&Refusal>, view: Option<&View>, out: &mut Replies<'_>) {
        match (refusal, self.state) {
            (Some(refusal), _) if self.copy_count == 0 => refuse(refusal, view, out),
            (Some(refusal), _) => {
                let why = refusal_message(refusal, view);
                out.error(
                    "INDOUBT",
                    &format!("the value is copied, but the source may still exist. Its deletion: {why}"),
                );
            }
            (None, State::NoSuchKey) => out.error("ERR", "no such key"),
            (None, _) => out.ok(),
        }
    }
}
