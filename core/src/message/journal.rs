//! Messages about the journal of a partition of a strong keyspace: the numbered steps that its owners decide.
//!
//! The node that a client reached sends a [`Request`] to a leader, which has a [`Step`] accepted by a
//! majority. An owner that has missed steps sends a [`Message::Fetch`]. `codec` has the bytes.

mod codec;
mod history;
mod step;
#[cfg(test)]
mod tests;

pub use history::{History, Trust};
pub use step::{Step, StepId, StepParts, Summary};

use super::{Ballot, OpId, RefusedWhy};
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId};
use crate::value::{Kind, Push, Transaction};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;

/// One message about a journal. The partition is in its [`super::PeerMessage`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalPacket {
    /// The operation that it belongs to, as its asker names it; 0 if to none.
    pub op: OpId,
    /// Since when the partition has its owners, as the sender knows them.
    pub since: Epoch,
    /// Of which keyspace.
    pub keyspace: KeyspaceId,
    /// The sender's disk hangs, or it has not heard from the receiver for too long. The receiver should not
    /// wait for it.
    pub is_degraded: bool,
    /// How many shards the sender has.
    pub shard_count: u8,
    /// What is said.
    pub message: Message,
}

/// What is said about a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)] // Each variant describes its fields.
pub enum Message {
    /// To a leader. Answered by [`Message::Answer`] or [`Message::Declined`].
    Request(Box<Request>),
    /// To a leader: decide steps up to this index, empty ones if need be.
    Nudge { through: u64 },
    /// To an owner: run these outside a step. Answered as [`Message::Request`] is.
    Read(Vec<Transaction>),
    /// To an owner: list these keys. Answered by [`Message::Keys`] or [`Message::Declined`].
    List(KeyRange),
    /// To a leader: the clients of these transactions of that request have hung up.
    Abandoned { stamp: Hlc, numbers: Vec<u32> },
    /// Encoded [`crate::value::Answers`].
    Answer { attempt: u32, bytes: Bytes },
    /// There is no answer here. Without `may_be_done`, this attempt has done nothing and never will.
    Declined { attempt: u32, why: Decline, may_be_done: bool },

    /// Take no smaller ballot, and tell the first step that you have accepted above the index `after`.
    Prepare { ballot: Ballot, after: u64 },
    /// To [`Message::Prepare`].
    Promise(Box<Votes>),
    /// Store this step. `is_recovered`: an earlier leader made it. All owners have applied the steps up to
    /// `truncate_to`.
    Accept { ballot: Ballot, step: Step, is_recovered: bool, truncate_to: u64 },
    /// To [`Message::Accept`]: stored, or not because it has `applied` that index already.
    Accepted { ballot: Ballot, index: u64, is_stored: bool, applied: StepId },
    /// To [`Message::Prepare`] and [`Message::Accept`]: it has promised this greater ballot.
    Rejected { ballot: Ballot, promised: Ballot },
    /// To any question: it cannot answer now.
    Refused(RefusedWhy),
    /// A majority has accepted this step.
    Commit { id: StepId, truncate_to: u64 },

    /// For a read: how far do these journals go? One shard serves them all.
    ReadIndex(Vec<HeadQuery>),
    /// To [`Message::ReadIndex`], by their numbers.
    ReadIndexReply(Vec<(u32, Result<Head, RefusedWhy>)>),

    /// Send the steps after `from`. With a `cursor`, send the records from that record key on instead. Send
    /// nothing if the records have more than `bytes_max` bytes. The page is to have about `page_bytes`.
    Fetch { from: StepId, cursor: Option<Bytes>, bytes_max: u64, page_bytes: u32 },
    /// To [`Message::Fetch`]. The source's history comes with all pages but those of steps.
    Page(Box<Page>, History),
    /// The digest of the last applied steps of all journals of a group that both nodes own. Answered by
    /// [`Message::Positions`] if that is another one there.
    Compare(u128),
    /// Those steps themselves. With `wants_answer` the receiver tells its own.
    Positions { steps: Vec<(PartitionId, KeyspaceId, StepId)>, wants_answer: bool },
    /// From an owner that takes over a vote: as [`Message::Prepare`], but nothing is promised.
    Inherit { after: u64 },
    /// To [`Message::Inherit`].
    Inheritance(Box<Votes>, History),

    /// To any peer: are you there, and do you still hold these questions? It is about all journals of the
    /// receiving shard.
    Heartbeat(Vec<Awaited>),
    /// To [`Message::Heartbeat`]: it does not hold these. It has large work ahead, and may say nothing for
    /// `busy_ms`.
    HeartbeatAck { missing: Vec<Awaited>, busy_ms: u32 },
    /// Part of a large message of `total` bytes. The operation names that message.
    Chunk { offset: u32, total: u32, bytes: Bytes },
    /// To [`Message::Chunk`]: it has all bytes before this offset. It tells the time of its monotonic clock.
    ChunkAck { through: u32, at: Micros },

    /// To an owner: tell me for a while when the key of this hash changes and is of that type.
    Watch { hash: u64, kind: Kind },
    /// To [`Message::Watch`]: it has so many elements now.
    Wake { hash: u64, kind: Kind, count: u64 },
    /// To all owners, from protocol 8 on: a client of mine has `waited` so long for that key, or none waits now.
    Blocked { hash: u64, kind: Kind, waited: Option<Micros> },
    /// To a node that has said so: tell me when your clients have taken what this push has brought. A push that
    /// `is_move` waits for no other `BLMOVE`, because that may be waiting for it.
    Serve { push: Push, is_move: bool },
    /// To [`Message::Serve`].
    Served { hash: u64 },

    /// To an owner: keep and tell for a while what your steps change. How far do these journals go? One shard
    /// serves them all.
    Listen(Vec<HeadQuery>),
    /// To [`Message::Listen`], for those that it can speak of.
    FeedHeads(Vec<FeedHead>),
    /// To an owner: tell again what the steps behind this index have changed.
    Missed { after: u64 },
    /// To a node that listens: consecutive steps that are decided.
    Changes(Vec<StepChanges>),

    /// For the import: send your registers from this hash on.
    ListRegisters { from: u32 },
    /// To [`Message::List`] and [`Message::ListRegisters`]: keys with their types or their registers, from
    /// the hash `from` to the hash `next`, exclusive. The owner has `looked_at` so many.
    Keys { from: u32, entries: Vec<(Bytes, Bytes)>, next: Option<u32>, looked_at: u32 },
}

/// Which keys an owner is to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyRange {
    /// From this hash on.
    pub from: u32,
    /// About so many.
    pub limit: u32,
    /// Also those that have expired and are still stored.
    pub with_expired: bool,
}

/// Transactions of one node, to be carried out once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The memory of the node that asks.
    pub actor: Actor,
    /// Names the request among those of that node. The same wherever it is handed to.
    pub stamp: Hlc,
    /// Counts how often it was handed to a leader.
    pub attempt: u32,
    /// How long its clients wait, from the stamp on, in milliseconds.
    pub lifetime_ms: u32,
    /// These owners have no space, and the others are no majority: nothing that adds data is to be done.
    pub full: Vec<MemberId>,
    /// Owners that the asker cannot use: they are silent, or have declined. The receiver takes over from
    /// them.
    pub passed_over: Vec<MemberId>,
    /// The budget of each transaction, in milliseconds.
    pub time_max_ms: u32,
    /// As in [`Message::Abandoned`].
    pub abandoned: Vec<u32>,
    /// Scripts by name: the short ones, and all after [`Decline::LacksScript`].
    pub scripts: Vec<(Bytes, Bytes)>,
    /// In this order.
    pub transactions: Arc<[Transaction]>,
}

/// A question that has no answer yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Awaited {
    /// Of its journal.
    pub partition: PartitionId,
    /// Of its journal.
    pub keyspace: KeyspaceId,
    /// Under which it was asked. With 0 it is no question: the sender is at work as the journal's leader.
    pub op: OpId,
    /// Counts the questions of that operation.
    pub attempt: u32,
}

/// Why a leader gives a request back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decline {
    /// It cannot propose now.
    Refused(RefusedWhy),
    /// This member proposes under a greater ballot.
    NotLeader(MemberId),
    /// The time of the request is over.
    TimedOut,
    /// Requests up to this stamp are not remembered any more, so nobody can tell whether it was done.
    Forgotten(Hlc),
    /// It was done, and its answers are not known here.
    AnswersLost,
    /// The journal has to import its registers first, and too few owners have space for that.
    NoRoomToImport,
    /// Another owner should propose: this one hears no majority, its disk hangs, or it is behind.
    Unable,
    /// This member comes before it among the owners, and can propose again.
    Prefers(MemberId),
    /// It does not know the text of a script.
    LacksScript,
}

/// How far an owner's journal goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Head {
    /// The last step that it has applied.
    pub applied: StepId,
    /// The highest index that it has applied or accepted.
    pub last_index: u64,
    /// Whether it may hold registers that are still to be imported.
    pub has_registers: bool,
}

/// A journal in a [`Message::FeedHeads`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedHead {
    /// Of the journal.
    pub partition: PartitionId,
    /// Of the journal.
    pub keyspace: KeyspaceId,
    /// How far it goes.
    pub head: Head,
    /// The owner can tell what the steps behind this index have changed.
    pub kept_after: u64,
}

/// What a step has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepChanges {
    /// The step before it.
    pub before: StepId,
    /// The step.
    pub id: StepId,
    /// Encoded [`crate::value::Change`]s.
    pub bytes: Bytes,
}

/// What an owner has promised and accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Votes {
    /// The greatest ballot.
    pub promised: Ballot,
    /// How far it goes.
    pub head: Head,
    /// As asked.
    pub after: u64,
    /// The first step above `after` that it has accepted and not applied, and under which ballot.
    pub next: Option<(Ballot, Step)>,
}

/// A journal in a [`Message::ReadIndex`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeadQuery {
    /// It comes back with the answer.
    pub number: u32,
    /// Of the journal.
    pub partition: PartitionId,
    /// Of the journal.
    pub keyspace: KeyspaceId,
    /// As [`JournalPacket::since`].
    pub since: Epoch,
}

/// The answer to a [`Message::Fetch`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Page {
    /// The next steps.
    Steps(Vec<Step>),
    /// Those steps are gone, or the asker's last step is none of this journal: it needs a copy.
    Gone,
    /// Records, each as it was at some moment between two steps. They are right once the steps from `first`
    /// through `last` were applied to them.
    Records {
        /// The last step that was applied before they were read.
        first: StepId,
        /// As of that step.
        summary: Summary,
        /// The last one when they had been read.
        last: StepId,
        /// Record keys and records.
        records: Vec<(Bytes, Bytes)>,
        /// The record key of the next page.
        next: Option<Bytes>,
    },
}

fn of_pairs(pairs: &[(Bytes, Bytes)]) -> usize {
    pairs.iter().map(|(key, value)| 4 + key.len() + value.len()).sum()
}

impl Page {
    /// About how many bytes its steps or records take.
    pub fn weight(&self) -> usize {
        match self {
            Page::Steps(steps) => steps.iter().map(|step| step.bytes().len()).sum(),
            Page::Records { records, .. } => of_pairs(records),
            Page::Gone => 0,
        }
    }
}

impl Message {
    /// Whether its receiver owes an answer.
    pub fn is_question(&self) -> bool {
        use Message::*;
        matches!(
            self,
            Request(_)
                | Read(_)
                | List(_)
                | Prepare { .. }
                | Accept { .. }
                | ReadIndex(_)
                | Fetch { .. }
                | ListRegisters { .. }
                | Heartbeat(_)
                | Chunk { .. }
        )
    }
}

impl JournalPacket {
    /// Its first byte on the wire.
    pub(super) const TAG: u8 = 61;

    /// Its number in traces: see [`super::DataMessage::kind`].
    pub fn kind(&self) -> u8 {
        match self.message {
            Message::Prepare { .. } | Message::Accept { .. } => 41,
            Message::Promise(_)
            | Message::Accepted { .. }
            | Message::Rejected { .. }
            | Message::Refused(_) => 42,
            Message::ReadIndex(_)
            | Message::Watch { .. }
            | Message::Blocked { .. }
            | Message::Serve { .. }
            | Message::Listen(_)
            | Message::Missed { .. } => 43,
            Message::ReadIndexReply(_)
            | Message::Wake { .. }
            | Message::Served { .. }
            | Message::FeedHeads(_)
            | Message::Changes(_) => 44,
            Message::Request(_) | Message::Nudge { .. } | Message::Read(_) | Message::Abandoned { .. } => 45,
            Message::Answer { .. } | Message::Declined { .. } => 46,
            Message::List(_) | Message::ListRegisters { .. } => 15,
            Message::Keys { .. } => 16,
            Message::Commit { .. } => 53,
            Message::Fetch { .. } | Message::Inherit { .. } => 54,
            Message::Page(..) | Message::Inheritance(..) => 55,
            Message::Compare(_) | Message::Positions { .. } => 56,
            Message::Heartbeat(_) => 57,
            Message::HeartbeatAck { .. } => 58,
            Message::Chunk { .. } => 59,
            Message::ChunkAck { .. } => 60,
        }
    }

    /// About how many bytes it takes on a wire.
    pub fn weight(&self) -> usize {
        96 + match &self.message {
            Message::Request(request) => {
                of_pairs(&request.scripts)
                    + request.transactions.iter().map(Transaction::message_bytes).sum::<u64>() as usize
            }
            Message::Heartbeat(awaited) | Message::HeartbeatAck { missing: awaited, .. } => {
                12 * awaited.len()
            }
            Message::Read(all) => all.iter().map(Transaction::message_bytes).sum::<u64>() as usize,
            Message::Answer { bytes, .. } | Message::Chunk { bytes, .. } => bytes.len(),
            Message::Accept { step, .. } => step.bytes().len(),
            Message::Promise(votes) | Message::Inheritance(votes, _) => {
                votes.next.as_ref().map_or(0, |(_, step)| step.bytes().len())
            }
            Message::Page(page, _) => page.weight(),
            Message::FeedHeads(heads) => 32 * heads.len(),
            Message::Changes(steps) => steps.iter().map(|step| 48 + step.bytes.len()).sum(),
            Message::ReadIndex(list) | Message::Listen(list) => 8 * list.len(),
            Message::ReadIndexReply(heads) => 32 * heads.len(),
            Message::Positions { steps, .. } => 24 * steps.len(),
            Message::Keys { entries, .. } => of_pairs(entries),
            _ => 0,
        }
    }
}
