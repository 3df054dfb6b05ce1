//! Messages about the keys of strong keyspaces, whose owners decide one value after another.
//!
//! The node that a client reached sends a [`Change`] to a proposer, usually the key's first owner. That one asks the owners to
//! [`Vote`]. A read needs no vote as long as a majority holds the same: the node [`Look`]s at what the owners hold.
//!
//! Each message names the epoch in which the partition's owners last changed. A voter answers only those who know the same
//! owners as it does.

use super::data::{read_refused, refused};
use super::space::{TAG_DISK_FULL, read_members, write_members};
use super::{Answer, Ballot, OpId, Proposal, Question, RefusedWhy};
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, Reader, Writer};
use crate::value::{Outcome, Update};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::RangeInclusive;

/// What a proposer asks an owner. Answered by [`StrongMessage::Voted`].
#[derive(Clone, PartialEq, Eq)]
pub struct Vote {
    /// The asker's operation.
    pub op: OpId,
    /// Since when the partition has its owners, as the asker knows them.
    pub since: Epoch,
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// The key.
    pub key: Bytes,
    /// What is asked; values are encoded contents.
    pub question: Question<Bytes>,
    /// About how many bytes of new data the vote is to store: 0 for reads and deletions, `None` for few or an unknown number.
    pub adds: Option<u32>,
}

/// Without [`Vote::adds`] if that says nothing, as in the protocols before it.
impl core::fmt::Debug for Vote {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Vote { op, since, keyspace, key, question, adds } = self;
        let mut fields = f.debug_struct("Vote");
        fields.field("op", op).field("since", since).field("keyspace", keyspace);
        fields.field("key", key).field("question", question);
        if let Some(adds) = adds {
            fields.field("adds", adds);
        }
        fields.finish()
    }
}

/// What do you hold of this key? Answered by [`StrongMessage::Seen`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Look {
    /// As in [`Vote`].
    pub op: OpId,
    /// As in [`Vote`].
    pub since: Epoch,
    /// As in [`Vote`].
    pub keyspace: KeyspaceId,
    /// As in [`Vote`].
    pub key: Bytes,
    /// Whether the content is wanted, not only its ballot.
    pub is_whole: bool,
}

/// What an owner holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Looked {
    /// The greatest ballot that it promised.
    pub promised: Ballot,
    /// Under which ballot and step it accepted what it holds; `None` if it holds nothing.
    pub accepted: Option<(Ballot, u32)>,
    /// That, if it was wanted.
    pub content: Option<Bytes>,
    /// Through which time it knows its partition to be repaired: what was deleted by then may be gone.
    pub through: Hlc,
}

/// Carry out these updates, once. Answered by [`StrongMessage::Changed`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// As in [`Vote`].
    pub op: OpId,
    /// As in [`Vote`].
    pub since: Epoch,
    /// As in [`Vote`].
    pub keyspace: KeyspaceId,
    /// As in [`Vote`].
    pub key: Bytes,
    /// The memory of the node that asks.
    pub actor: Actor,
    /// Names the request among those of that node. The same wherever it is handed to.
    pub stamp: Hlc,
    /// How long its clients wait, from the stamp on, in milliseconds.
    pub lifetime_ms: u32,
    /// What to do.
    pub updates: Vec<Update>,
}

/// How a [`Change`] ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeAnswer {
    /// Done, with an outcome for each update.
    Done(Vec<Outcome>),
    /// Nobody knows.
    InDoubt,
    /// Not done: so many owners have answered.
    NoQuorum(u8),
    /// Not done.
    Refused(RefusedWhy),
    /// Too many owners have no space for it.
    DiskFull {
        /// It was proposed before they said so. Otherwise it is not done.
        may_be_done: bool,
        /// Who has none.
        full: Vec<MemberId>,
    },
}

/// One message about a key of a strong keyspace.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)] // The fields are those of the asker's operation.
pub enum StrongMessage {
    /// A question to a voter.
    Vote(Vote),
    /// To [`StrongMessage::Vote`]. With it goes the time that the voter knows its partition to be repaired through.
    Voted { op: OpId, answer: Result<Answer<Bytes>, RefusedWhy>, through: Hlc },
    /// A question for what is held.
    Look(Look),
    /// To [`StrongMessage::Look`].
    Seen { op: OpId, answer: Result<Looked, RefusedWhy> },
    /// Updates on their way to a proposer.
    Change(Change),
    /// To [`StrongMessage::Change`].
    Changed { op: OpId, answer: ChangeAnswer },
}

impl StrongMessage {
    /// Their numbers, which are also their first bytes: see [`super::DataMessage::kind`].
    pub const KINDS: RangeInclusive<u8> = 41..=46;

    /// Its number.
    pub fn kind(&self) -> u8 {
        match self {
            StrongMessage::Vote(_) => 41,
            StrongMessage::Voted { .. } => 42,
            StrongMessage::Look(_) => 43,
            StrongMessage::Seen { .. } => 44,
            StrongMessage::Change(_) => 45,
            StrongMessage::Changed { .. } => 46,
        }
    }
    /// The operation that it belongs to.
    pub fn op(&self) -> OpId {
        match self {
            StrongMessage::Vote(Vote { op, .. })
            | StrongMessage::Look(Look { op, .. })
            | StrongMessage::Change(Change { op, .. })
            | StrongMessage::Voted { op, .. }
            | StrongMessage::Seen { op, .. }
            | StrongMessage::Changed { op, .. } => *op,
        }
    }
    /// About how many bytes it takes on a wire.
    pub fn weight(&self) -> usize {
        let of_update = |update: &Update| 8 + update.bytes();
        let bytes = match self {
            StrongMessage::Vote(Vote { question: Question::Accept(proposal), .. }) => proposal.value.len(),
            StrongMessage::Voted { answer: Ok(Answer::Promise { accepted: Some(held), .. }), .. } => {
                held.value.len()
            }
            StrongMessage::Seen { answer: Ok(Looked { content: Some(content), .. }), .. } => content.len(),
            StrongMessage::Change(change) => change.updates.iter().map(of_update).sum(),
            _ => 0,
        };
        bytes + 96
    }
    /// Appends its bytes behind the first.
    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.op());
        match self {
            StrongMessage::Vote(Vote { since, keyspace, key, question, adds, .. }) => {
                place(w, *since, *keyspace, key);
                if let Some(bytes) = adds {
                    w.u8(TAG_DISK_FULL);
                    w.varint(u64::from(*bytes));
                }
                match question {
                    Question::Prepare(ballot) => {
                        w.u8(0);
                        ballot.encode(w);
                    }
                    Question::Accept(proposal) => {
                        w.u8(1);
                        encode_proposal(w, proposal);
                    }
                }
            }
            StrongMessage::Voted { answer, through, .. } => {
                w.u64(through.0);
                match answer {
                    Ok(Answer::Promise { ballot, accepted }) => {
                        w.u8(if accepted.is_some() { 1 } else { 0 });
                        ballot.encode(w);
                        accepted.iter().for_each(|held| encode_proposal(w, held));
                    }
                    Ok(Answer::Accepted { ballot, step }) => {
                        w.u8(2);
                        ballot.encode(w);
                        w.varint(u64::from(*step));
                    }
                    Ok(Answer::Reject { ballot, promised }) => {
                        w.u8(3);
                        ballot.encode(w);
                        promised.encode(w);
                    }
                    Err(why) => {
                        w.u8(4);
                        refused(w, *why);
                    }
                }
            }
            StrongMessage::Look(Look { since, keyspace, key, is_whole, .. }) => {
                place(w, *since, *keyspace, key);
                w.u8(u8::from(*is_whole));
            }
            StrongMessage::Seen { answer, .. } => match answer {
                Ok(Looked { promised, accepted, content, through }) => {
                    w.u8(1 | u8::from(accepted.is_some()) << 1 | u8::from(content.is_some()) << 2);
                    w.u64(through.0);
                    promised.encode(w);
                    if let Some((ballot, step)) = accepted {
                        ballot.encode(w);
                        w.varint(u64::from(*step));
                    }
                    content.iter().for_each(|content| w.bytes(content));
                }
                Err(why) => {
                    w.u8(0);
                    refused(w, *why);
                }
            },
            StrongMessage::Change(change) => {
                place(w, change.since, change.keyspace, &change.key);
                w.u64(change.actor.0);
                w.u64(change.stamp.0);
                w.u32(change.lifetime_ms);
                w.varint(change.updates.len() as u64);
                change.updates.iter().for_each(|update| update.encode(w));
            }
            StrongMessage::Changed { answer, .. } => match answer {
                ChangeAnswer::Done(outcomes) => {
                    w.u8(0);
                    w.varint(outcomes.len() as u64);
                    outcomes.iter().for_each(|outcome| outcome.encode(w));
                }
                ChangeAnswer::InDoubt => w.u8(1),
                ChangeAnswer::DiskFull { may_be_done, full } => {
                    w.raw(&[TAG_DISK_FULL, u8::from(*may_be_done)]);
                    write_members(w, full);
                }
                ChangeAnswer::NoQuorum(answered) => w.raw(&[2, *answered]),
                ChangeAnswer::Refused(why) => {
                    w.u8(3);
                    refused(w, *why);
                }
            },
        }
    }
    /// Reads the message of that kind, from bytes that may be anything.
    pub(super) fn decode(kind: u8, r: &mut Reader<'_>) -> Result<StrongMessage, DecodeError> {
        let op = r.u64()?;
        Ok(match kind {
            41 => {
                let (since, keyspace, key) = read_place(r)?;
                let (adds, tag) = match r.u8()? {
                    TAG_DISK_FULL => (Some(r.varint_u32()?), r.u8()?),
                    tag => (None, tag),
                };
                let question = match tag {
                    0 => Question::Prepare(Ballot::decode(r)?),
                    1 => Question::Accept(read_proposal(r)?),
                    _ => return Err(r.error("a known question")),
                };
                StrongMessage::Vote(Vote { op, since, keyspace, key, question, adds })
            }
            42 => {
                let through = Hlc(r.u64()?);
                let answer = match r.u8()? {
                    kind @ 0..=1 => {
                        let ballot = Ballot::decode(r)?;
                        let accepted = if kind == 1 { Some(read_proposal(r)?) } else { None };
                        Ok(Answer::Promise { ballot, accepted })
                    }
                    2 => Ok(Answer::Accepted { ballot: Ballot::decode(r)?, step: r.varint_u32()? }),
                    3 => Ok(Answer::Reject { ballot: Ballot::decode(r)?, promised: Ballot::decode(r)? }),
                    4 => Err(read_refused(r)?),
                    _ => return Err(r.error("a known vote")),
                };
                StrongMessage::Voted { op, answer, through }
            }
            43 => {
                let (since, keyspace, key) = read_place(r)?;
                StrongMessage::Look(Look { op, since, keyspace, key, is_whole: r.u8()? != 0 })
            }
            44 => {
                let flags = r.u8()?;
                if flags & 1 == 0 {
                    return Ok(StrongMessage::Seen { op, answer: Err(read_refused(r)?) });
                }
                let (through, promised) = (Hlc(r.u64()?), Ballot::decode(r)?);
                let accepted =
                    if flags & 2 != 0 { Some((Ballot::decode(r)?, r.varint_u32()?)) } else { None };
                let content = if flags & 4 != 0 { Some(r.owned()?) } else { None };
                StrongMessage::Seen { op, answer: Ok(Looked { promised, accepted, content, through }) }
            }
            45 => {
                let (since, keyspace, key) = read_place(r)?;
                let (actor, stamp, lifetime_ms) = (Actor(r.u64()?), Hlc(r.u64()?), r.u32()?);
                let count = r.count(1)?;
                let updates = (0..count).map(|_| Update::decode(r)).collect::<Result<_, _>>()?;
                StrongMessage::Change(Change { op, since, keyspace, key, actor, stamp, lifetime_ms, updates })
            }
            46 => {
                let answer = match r.u8()? {
                    0 => {
                        let count = r.count(1)?;
                        ChangeAnswer::Done((0..count).map(|_| Outcome::decode(r)).collect::<Result<_, _>>()?)
                    }
                    1 => ChangeAnswer::InDoubt,
                    TAG_DISK_FULL => {
                        ChangeAnswer::DiskFull { may_be_done: r.u8()? != 0, full: read_members(r)? }
                    }
                    2 => ChangeAnswer::NoQuorum(r.u8()?),
                    3 => ChangeAnswer::Refused(read_refused(r)?),
                    _ => return Err(r.error("a known end of a change")),
                };
                StrongMessage::Changed { op, answer }
            }
            _ => return Err(r.error("a message about a strong keyspace")),
        })
    }
}

fn place(w: &mut Writer<'_>, since: Epoch, keyspace: KeyspaceId, key: &Bytes) {
    w.varint(since.0);
    w.u8(keyspace.0);
    w.bytes(key);
}
fn read_place(r: &mut Reader<'_>) -> Result<(Epoch, KeyspaceId, Bytes), DecodeError> {
    Ok((Epoch(r.varint()?), KeyspaceId(r.u8()?), r.owned()?))
}
fn encode_proposal(w: &mut Writer<'_>, proposal: &Proposal<Bytes>) {
    proposal.ballot.encode(w);
    w.varint(u64::from(proposal.step));
    w.bytes(&proposal.value);
}
fn read_proposal(r: &mut Reader<'_>) -> Result<Proposal<Bytes>, DecodeError> {
    Ok(Proposal { ballot: Ballot::decode(r)?, step: r.varint_u32()?, value: r.owned()? })
}
