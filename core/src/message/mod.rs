//! Messages between nodes, and their bytes.
//!
//! Everything that can come over a wire is decoded here, once, from bytes that may be anything. `message` knows no
//! sockets and decides nothing.

mod control;
mod data;
mod frame;
mod introduction;
mod journal;
mod pieces;
mod vote;

pub use control::{
    ControlMessage, DataHealth, Header, HealthQuestion, JoinRequest, NEWS_COUNT_MAX, News,
    SUSPICION_COUNT_MAX, StartMark, Suspicion, Word,
};
pub use data::{
    Before, DataMessage, Forward, ForwardAnswer, LARGE_BYTES_MIN, Listing, OpId, PAGE_COUNT_MAX, PagedCell,
    Position, Pull, Read, ReadAnswer, Reason, RefusedWhy, RoundStep, Scan, ScannedKey, SumsOf, TreeSums,
    Write, WriteAnswer,
};
pub use frame::{FRAME_BYTES_MAX, Frame, FrameError, Hello, Protocols, frame_bytes, split_frame};
pub use introduction::{Expected, Introduction};
pub use journal::{
    Awaited, Decline, FeedHead, Head, HeadQuery, History as JournalHistory, JournalPacket, KeyRange,
    Message as JournalMessage, Page as JournalPage, Request as JournalRequest, Step, StepChanges, StepId,
    StepParts, Summary, Trust, Votes,
};
pub use pieces::{CELL_BYTES_MAX, Pieces, encode_frames};
pub use vote::{Answer, Ballot, Proposal, Question};

use crate::base::{DecodeError, PartitionId, Reader, Writer, trace::split};
use alloc::vec::Vec;
use bytes::Bytes;

/// One message between two nodes, addressed to the other's control plane or to whoever serves a partition there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerMessage {
    /// For the control plane.
    Control(ControlMessage),
    /// For the shard that serves `partition`.
    Data {
        /// Names the shard at the receiver.
        partition: PartitionId,
        /// What is said.
        message: DataMessage,
    },
}

/// Added to a data message's own number where one number names every kind: control messages have those below.
pub const DATA_KIND_FIRST: u32 = 256;

impl PeerMessage {
    /// What trace events say of it, or of each part of a bundle: its id, its kind, about how many bytes it has, and the
    /// operation that it belongs to (2). The ids count from that of the whole.
    pub fn traced(&self, id: u64) -> impl Iterator<Item = (u64, [u32; 4])> {
        let (control, parts) = match self {
            PeerMessage::Control(message) => (Some([u32::from(message.kind()), 0, 0, 0]), None),
            PeerMessage::Data { partition, message } => (None, Some(message.parts(*partition))),
        };
        let parts = parts.into_iter().flatten().map(|(_, part)| {
            let [low, high] = split(part.op());
            [DATA_KIND_FIRST + u32::from(part.kind()), part.weight() as u32, low, high]
        });
        (0..).map(move |number| id.wrapping_add(number)).zip(control.into_iter().chain(parts))
    }

    /// How many ids it takes: see [`PeerMessage::traced`].
    #[inline]
    pub fn id_count(&self) -> u64 {
        match self {
            PeerMessage::Data { message: DataMessage::Bundle(parts), .. } => parts.len() as u64,
            _ => 1,
        }
    }

    /// Appends the message's bytes.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        match self {
            PeerMessage::Control(message) => {
                Writer(bytes).u8(0);
                message.encode(bytes);
            }
            PeerMessage::Data { partition, message } => {
                let mut w = Writer(bytes);
                w.u8(1);
                w.u16(partition.0);
                message.encode(bytes);
            }
        }
    }
    /// Reads one message that fills `bytes`.
    pub fn decode(bytes: &[u8]) -> Result<PeerMessage, DecodeError> {
        PeerMessage::decode_within(None, bytes)
    }
    /// The same for a part of `owner`, whose memory the keys and values of the message share.
    pub fn decode_within(owner: Option<&Bytes>, bytes: &[u8]) -> Result<PeerMessage, DecodeError> {
        let mut r = Reader::within(owner, bytes);
        let message = match r.u8()? {
            0 => PeerMessage::Control(ControlMessage::decode(&mut r)?),
            1 => {
                PeerMessage::Data { partition: PartitionId(r.u16()?), message: DataMessage::decode(&mut r)? }
            }
            _ => return Err(r.error("a known addressee")),
        };
        r.finish()?;
        Ok(message)
    }
}
