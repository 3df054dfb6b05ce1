//! Messages between the data planes of two nodes, each about one partition.
//!
//! `op` names the asker's operation and comes back with the answer; answers to finished operations are ignored. An
//! asker that hears no answer asks again or gives up, so every message may be lost, doubled or late.

mod codec;

pub(super) use codec::{read_members, read_refused, refused, write_members};

use super::journal::{JournalPacket, Message as JournalMessage};
use crate::base::{Epoch, KeyspaceId, MemberId, PartitionId};
use crate::version::{Expiry, Hlc, Stamp, VersionVector};
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;

/// Names an operation of the node that asks, in its messages and in the answers to them.
pub type OpId = u64;

/// Sums of one level of a partition's tree: 32 of them.
pub type TreeSums = [u128; 32];

/// Where a walk through a partition's cells goes on: they lie by keyspace, then by hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Position {
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// From this hash on: the upper half of a key's.
    pub hash: u32,
}

/// Most cells, keys or hashes in one message. A page that is longer is cut and continued.
pub const PAGE_COUNT_MAX: usize = 1024;

/// Why a cell is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// A client's write. Refused if its epoch is older than the partition's.
    Client,
    /// A client's write for `target`, which is Down: kept as a hint.
    Hint {
        /// The owner that the receiver stands in for.
        target: MemberId,
    },
    /// What other replicas hold: read repair, transfer, anti-entropy. Welcome at any owner at any time.
    Repair,
    /// The same from an owner that knows its copies to be repaired through that time.
    Owner {
        /// Greater than 0.
        through: Hlc,
    },
    /// A hint comes to its owner and is given up by its keeper after that. Refused if its epoch is older than the
    /// partition's: who gains the partition may have been filled from here already.
    Handoff,
}

/// What was there before a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Before {
    /// The stamp of the newest write.
    pub stamp: Stamp,
    /// Whether a live value was there.
    pub was_there: bool,
}

/// What a replica says to a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteAnswer {
    /// It holds the cell, or more, as durably as the keyspace asks.
    Held,
    /// It holds the cell. Before, it held a write that the sender had not seen.
    HeldAfter(Before),
    /// It holds the cell, but another write of this stamp wins over it there (`lww`).
    Outrun(Stamp),
    /// It did nothing.
    Refused(RefusedWhy),
}

/// Why a replica did nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusedWhy {
    /// The epoch is older than the partition's; here is the newer one.
    StaleEpoch(Epoch),
    /// It does not serve the partition.
    NotOwner,
    /// It lost its store and is being refilled.
    Refilling,
    /// Its disk has failed or is damaged.
    Storage,
    /// Its disk has no room for the write.
    DiskFull,
    /// It holds as many hints as it may.
    HintQuota,
    /// Too much waits already.
    Overloaded,
    /// All of it was written so long ago that every owner had it, and something newer took its place.
    Past,
}

/// What a replica says to a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadAnswer {
    /// It holds nothing.
    Absent,
    /// It holds this cell.
    Cell(Bytes),
    /// It cannot say.
    Refused(RefusedWhy),
}

/// How a forwarded put ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ForwardAnswer {
    /// Done.
    Done {
        /// A live value was there before.
        existed: bool,
        /// Acknowledgements counted.
        acks: u8,
        /// How many of them are hints.
        hinted: u8,
    },
    /// Nothing was changed: the owner holds something not below the stamp.
    Behind(Stamp),
    /// Stored on W owners, but this stamp won there: stamp again above it.
    Outrun(Stamp),
    /// Not done.
    Refused(RefusedWhy),
    /// Not done: too few owners and fallbacks can be reached.
    TooFew {
        /// Votes that can be had.
        reachable: u8,
        /// Votes needed.
        needed: u8,
    },
    /// Not done: too many siblings.
    TooManySiblings(u8),
    /// Not done: by the owner's clock it came so many milliseconds after its client had given up.
    Expired(u64),
    /// Not done: its stamp lies so many milliseconds further ahead of the owner's clock than it may.
    Ahead(u64),
    /// Outcome unknown.
    InDoubt {
        /// Acknowledgements that came.
        acks: u8,
        /// Acknowledgements needed.
        needed: u8,
    },
    /// Outcome unknown: it is stored here, and too many others have no space for it.
    PartlyStored {
        /// Who has none.
        full: Vec<MemberId>,
    },
}

/// One cell of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PagedCell {
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// The key.
    pub key: Bytes,
    /// Its cell, encoded.
    pub cell: Bytes,
}

/// What a [`DataMessage::ScanPage`] says of the hashes up to the next page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    /// These are all keys there.
    Whole = 0,
    /// Nothing: this node cannot tell.
    Refused = 1,
    /// All keys there are dead, and are not listed. Only to an asker that allows it.
    Dead = 2,
}

/// One key found by a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedKey {
    /// Upper half of the key's hash.
    pub hash: u32,
    /// The key.
    pub key: Bytes,
    /// The greatest stamp of its cell: the replica that knows more is believed.
    pub stamp: Stamp,
    /// Whether a reader sees a value.
    pub live: bool,
}

/// Hold this cell. Answered by [`DataMessage::WriteAnswer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The asker's operation; 0 if nobody waits for an answer.
    pub op: OpId,
    /// The asker's epoch.
    pub epoch: Epoch,
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// Why it is sent.
    pub reason: Reason,
    /// The key.
    pub key: Bytes,
    /// Its cell, encoded.
    pub cell: Bytes,
}

/// What do you hold of this key? Answered by [`DataMessage::ReadAnswer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The asker's operation.
    pub op: OpId,
    /// The asker's epoch.
    pub epoch: Epoch,
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// Asks for the hint that is kept for this member; `None` for the receiver's own cell.
    pub target: Option<MemberId>,
    /// The key.
    pub key: Bytes,
}

/// Give this put a dot and see it to its quorum. Answered by [`DataMessage::ForwardAnswer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forward {
    /// The asker's operation.
    pub op: OpId,
    /// The asker's epoch.
    pub epoch: Epoch,
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// The key.
    pub key: Bytes,
    /// The put's identity and place in the order, given by the node that the client reached.
    pub stamp: Stamp,
    /// The value; `None` for a deletion.
    pub value: Option<Bytes>,
    /// What the client had seen; `None` to cover what the owner holds.
    pub context: Option<VersionVector>,
    /// When the value ends.
    pub expiry: Expiry,
    /// Acknowledgements to wait for.
    pub w: u8,
    /// How long the client waits, from the stamp on, in milliseconds: an owner whose clock is past that refuses.
    pub lifetime_ms: u32,
    /// The stamp lies above everything that W owners named: what wins over it now was concurrent.
    pub is_final: bool,
}

/// Send me all cells of the partition from here on. Answered by [`DataMessage::PullPage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pull {
    /// The asker's operation.
    pub op: OpId,
    /// The epoch of the move for which the asker wants them.
    pub epoch: Epoch,
    /// Where the page starts.
    pub from: Position,
}

/// List keys from this hash on. Answered by [`DataMessage::ScanPage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scan {
    /// The asker's operation.
    pub op: OpId,
    /// The asker's epoch.
    pub epoch: Epoch,
    /// In which keyspace.
    pub keyspace: KeyspaceId,
    /// The first hash, inclusive.
    pub from: u32,
    /// Most keys of the page.
    pub limit: u32,
}

/// The steps of a round of garbage collection. Each begins when all members have done the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum RoundStep {
    /// Give no dot any more to a write stamped up to that time.
    Promise = 0,
    /// Have no hints.
    Home = 1,
    /// Have sent the other owners what they held otherwise.
    Agree = 2,
    /// Keep, durably, that all is repaired through that time.
    Know = 3,
    /// Remove what was dead by then.
    Free = 4,
}

/// Which sums of trees are asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SumsOf {
    /// The roots of all partitions of this one's group that both nodes own, by partition and then by keyspace. None if this is
    /// their digest.
    RootsUnless(u128),
    /// The branches of a keyspace's tree.
    Branches(KeyspaceId),
    /// The leaves of one of its branches.
    Leaves(KeyspaceId, u8),
    /// A page of the cells from one hash to another, both inclusive: 64 bits for the key, then 64 for the cell. One more number
    /// ends the answer: the last hash that it covers.
    Range(KeyspaceId, u32, u32),
}

/// One message between two data planes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)] // The fields are those of the asker's operation; each variant says what it is for.
pub enum DataMessage {
    /// A cell to be held.
    Write(Write),
    /// To [`DataMessage::Write`].
    WriteAnswer { op: OpId, answer: WriteAnswer },
    /// A question for the cell of a key.
    Read(Read),
    /// To [`DataMessage::Read`].
    ReadAnswer { op: OpId, answer: ReadAnswer },
    /// A put on its way to the owner that gives it its dot.
    Forward(Box<Forward>),
    /// To [`DataMessage::Forward`].
    ForwardAnswer { op: OpId, answer: ForwardAnswer },
    /// A question for the cells of a partition. The asker tells the branches of the trees that it has already, and cells of those
    /// that are alike here are left out.
    Pull(Pull, Vec<(KeyspaceId, Box<TreeSums>)>),
    /// To [`DataMessage::Pull`]: cells, where the next page starts, and the time that the owner knows its partition to be
    /// repaired through. `None`: refused, for the partition's epoch there is older, or the owner is itself being refilled.
    PullPage { op: OpId, page: Option<(Vec<PagedCell>, Option<Position>)>, through: Hlc },
    /// A question for the keys of a partition.
    Scan(Scan),
    /// To [`DataMessage::Scan`]: keys, and where the next page starts.
    ScanPage { op: OpId, keys: Vec<ScannedKey>, next: Option<u32>, listing: Listing },
    /// About how many live keys? Answered by [`DataMessage::CountAnswer`].
    Count { op: OpId, keyspace: KeyspaceId },
    /// To [`DataMessage::Count`].
    CountAnswer { op: OpId, count: u64 },
    /// I am back: how many hints does the shard of this partition keep for me?
    HintsAsked { op: OpId },
    /// To [`DataMessage::HintsAsked`]: so many, or at least one while the speaker stands in for the asker. If it keeps any,
    /// it answers again when they are delivered.
    HintsKept { op: OpId, count: u64, shard_count: u8 },
    /// Do this step of a round of garbage collection, for the partitions of this one's group: see `data/gc/rounds.rs`. Asked again
    /// until [`DataMessage::RoundDone`] comes.
    Round { op: OpId, epoch: Epoch, step: RoundStep, through: Hlc },
    /// The same for a round that collects nothing, and has the steps `Home` and `Agree` only. It leaves out a member that is
    /// down and is to be marked away.
    RepairRound { op: OpId, epoch: Epoch, step: RoundStep, without: MemberId },
    /// The same for a round that makes the copies again which a refilled or removed member has lost. Protocol 8.
    RecopyRound { op: OpId, epoch: Epoch, step: RoundStep, lost: MemberId },
    /// To any of these. `life` is another number after each start of the speaker.
    RoundDone { op: OpId, step: RoundStep, life: u64 },
    /// What do your trees say? Answered by [`DataMessage::SumsTold`].
    SumsAsked { op: OpId, epoch: Epoch, of: SumsOf },
    /// To [`DataMessage::SumsAsked`]; `None`: they are not at hand, or the epoch is another one.
    SumsTold { op: OpId, sums: Option<Vec<u128>> },
    /// The speaker's flushes or compactions are so far behind (`lsm/pressure.rs`). It goes with its answers to writes.
    Pressure { steps: u8 },
    /// About the journal of a strong keyspace's partition.
    Journal(JournalPacket),
    /// The small messages of one turn for one peer, in their order, each with its partition. None of them is a
    /// bundle.
    Bundle(Vec<(PartitionId, DataMessage)>),
}

/// A message counts as large from this size on.
pub const LARGE_BYTES_MIN: usize = 1 << 10;

impl DataMessage {
    /// A number for its kind, as in trace events: add, never change. An answer has an even one, its question the odd one before it.
    pub fn kind(&self) -> u8 {
        match self {
            DataMessage::Write(_) => 1,
            DataMessage::WriteAnswer { .. } => 2,
            DataMessage::Read(_) => 3,
            DataMessage::ReadAnswer { .. } => 4,
            DataMessage::Forward(_) => 5,
            DataMessage::ForwardAnswer { .. } => 6,
            DataMessage::Pull(..) => 13,
            DataMessage::PullPage { .. } => 14,
            DataMessage::Scan(_) => 15,
            DataMessage::ScanPage { .. } => 16,
            DataMessage::Count { .. } => 17,
            DataMessage::CountAnswer { .. } => 18,
            DataMessage::HintsAsked { .. } => 31,
            DataMessage::HintsKept { .. } => 32,
            DataMessage::Round { .. } => 33,
            DataMessage::RepairRound { .. } => 47,
            DataMessage::RecopyRound { .. } => 63,
            DataMessage::RoundDone { .. } => 34,
            DataMessage::SumsAsked { .. } => 35,
            DataMessage::SumsTold { .. } => 36,
            DataMessage::Pressure { .. } => 49,
            DataMessage::Journal(message) => message.kind(),
            DataMessage::Bundle(_) => 62,
        }
    }
    /// The operation that it belongs to, as its asker names it (the sender of a question, the receiver of an answer);
    /// 0 if to none.
    pub fn op(&self) -> OpId {
        match self {
            DataMessage::Write(Write { op, .. })
            | DataMessage::WriteAnswer { op, .. }
            | DataMessage::Read(Read { op, .. })
            | DataMessage::ReadAnswer { op, .. }
            | DataMessage::ForwardAnswer { op, .. }
            | DataMessage::Pull(Pull { op, .. }, _)
            | DataMessage::PullPage { op, .. }
            | DataMessage::Scan(Scan { op, .. })
            | DataMessage::ScanPage { op, .. }
            | DataMessage::Count { op, .. }
            | DataMessage::CountAnswer { op, .. }
            | DataMessage::HintsAsked { op }
            | DataMessage::HintsKept { op, .. }
            | DataMessage::Round { op, .. }
            | DataMessage::RepairRound { op, .. }
            | DataMessage::RecopyRound { op, .. }
            | DataMessage::RoundDone { op, .. }
            | DataMessage::SumsAsked { op, .. }
            | DataMessage::SumsTold { op, .. } => *op,
            DataMessage::Forward(put) => put.op,
            DataMessage::Journal(message) => message.op,
            DataMessage::Pressure { .. } | DataMessage::Bundle(_) => 0,
        }
    }
    /// About how many bytes it takes on a wire: for bounds and throttles.
    pub fn weight(&self) -> usize {
        match self {
            DataMessage::Write(Write { key, cell, .. }) => 64 + key.len() + cell.len(),
            DataMessage::ReadAnswer { answer: ReadAnswer::Cell(cell), .. } => 64 + cell.len(),
            DataMessage::Forward(put) => 96 + put.key.len() + put.value.as_ref().map_or(0, Bytes::len),
            DataMessage::PullPage { page: Some((cells, _)), .. } => {
                cells.iter().map(|cell| 16 + cell.key.len() + cell.cell.len()).sum::<usize>() + 64
            }
            DataMessage::Pull(_, held) => 64 + held.len() * size_of::<TreeSums>(),
            DataMessage::Read(Read { key, .. }) => 64 + key.len(),
            DataMessage::Journal(message) => message.weight(),
            DataMessage::Bundle(parts) => parts.iter().map(|(_, part)| part.weight()).sum(),
            _ => 64,
        }
    }

    /// Its weight, if it may be a part of a [`DataMessage::Bundle`]: it is small, and of a kind that requests of
    /// clients cause. A chunk goes alone, because the times at which chunks arrive measure the link.
    #[inline]
    pub fn weight_in_bundle(&self) -> Option<usize> {
        use DataMessage::*;
        let is_frequent = match self {
            Write(_) | WriteAnswer { .. } | Read(_) | ReadAnswer { .. } => true,
            Forward(_) | ForwardAnswer { .. } => true,
            Journal(packet) => !matches!(packet.message, JournalMessage::Chunk { .. }),
            _ => false,
        };
        is_frequent.then(|| self.weight()).filter(|bytes| *bytes < LARGE_BYTES_MIN)
    }

    /// The parts of a bundle, or else the message itself, which is about that partition.
    pub fn parts(&self, partition: PartitionId) -> impl Iterator<Item = (PartitionId, &DataMessage)> {
        let (parts, whole) = match self {
            DataMessage::Bundle(parts) => (&parts[..], None),
            _ => (&[][..], Some((partition, self))),
        };
        parts.iter().map(|(partition, part)| (*partition, part)).chain(whole)
    }
}
