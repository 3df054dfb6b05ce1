//! A write that answers with the value of its key, such as `GETDEL`, for a client whose values may be large.
//!
//! A write cannot be repeated if there is no room for its answer. So the key is read first, only to find out how much room
//! to make. The write is the same one step as without that read.

use super::{Answer, Moment, reply_bytes};
use crate::resp::Replies;
use bytes::Bytes;
use kvorum_core::data::{Op, Reply};
use kvorum_core::ring::ClusterView;
use kvorum_core::value::Update;

/// The read, and then the write.
#[derive(Debug)]
pub struct Measured {
    /// Until it is read.
    key: Option<Bytes>,
    /// Until it is asked.
    write: Option<Op>,
    answer: Answer,
    /// The size of the value that was read, and then that of the one which the write has returned.
    value_bytes: Option<usize>,
    reply: Option<(Reply, Moment)>,
}

impl Measured {
    /// Whether a request is a write that answers with a value.
    pub fn is_for(op: &Op) -> bool {
        let Op::Update { update, .. } = op else { return false };
        matches!(
            **update,
            Update::Set { returns_old: true, .. }
                | Update::Delete { returns_old: true, .. }
                | Update::Expire { returns_value: true, .. }
        )
    }
    /// One that has asked nothing yet.
    pub fn new(write: Op, answer: Answer) -> Measured {
        Measured { key: write.key().cloned(), write: Some(write), answer, value_bytes: None, reply: None }
    }
    /// What to ask next.
    pub(super) fn pull(&mut self) -> Option<Op> {
        match self.key.take() {
            Some(key) => Some(Op::Get { key, r: None }),
            None => self.write.take_if(|_| self.value_bytes.is_some()),
        }
    }
    /// Takes a reply that is no refusal.
    pub(super) fn on_reply(&mut self, reply: Reply, moment: Moment) {
        if self.write.is_some() {
            self.value_bytes = Some(Answer::Value.bytes(&reply, moment));
        } else {
            self.value_bytes = Some(reply_bytes(&reply));
            self.reply = Some((reply, moment));
        }
    }
    /// The room that its answer needs, as far as that is known.
    pub(super) fn answer_bytes(&self) -> usize {
        self.value_bytes.unwrap_or(0)
    }
    /// Appends the answer of the write.
    pub(super) fn encode(&self, view: Option<&ClusterView>, out: &mut Replies<'_>) {
        if let Some((reply, moment)) = &self.reply {
            self.answer.encode(reply, *moment, view, out);
        }
    }
}
