//! What the proposers and voters of a register say to each other, whatever it holds.

use crate::base::{DecodeError, Reader, Writer};
use core::fmt;

/// The name of one attempt to decide the value of a register: a greater one wins over a smaller one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Ballot {
    /// Grows with each attempt.
    pub round: u64,
    /// Who attempts.
    pub member: u16,
    /// Another one in each life of that member, so that a life that forgot a ballot does not use it again.
    pub nonce: u64,
}

/// A value, and the ballot and step under which it is proposed. One step of a ballot never proposes two values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal<V> {
    /// The attempt.
    pub ballot: Ballot,
    /// Counts the values that follow each other under one ballot, from 0.
    pub step: u32,
    /// What the register shall hold.
    pub value: V,
}

/// What a proposer asks a voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question<V> {
    /// Will you take no smaller ballot than this?
    Prepare(Ballot),
    /// Will you accept this?
    Accept(Proposal<V>),
}

/// What a voter answers. The ballot is that of the question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer<V> {
    /// It takes no smaller ballot.
    Promise {
        /// As asked.
        ballot: Ballot,
        /// What it accepted last.
        accepted: Option<Proposal<V>>,
    },
    /// It has accepted the proposal.
    Accepted {
        /// As asked.
        ballot: Ballot,
        /// As asked.
        step: u32,
    },
    /// It does neither, for it has promised a greater ballot.
    Reject {
        /// As asked.
        ballot: Ballot,
        /// The one to beat.
        promised: Ballot,
    },
}

impl Ballot {
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.clock_varint(self.round);
        w.u16(self.member);
        w.u64(self.nonce);
    }
    /// Reads what [`Ballot::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Ballot, DecodeError> {
        Ok(Ballot { round: r.clock_varint()?, member: r.u16()?, nonce: r.u64()? })
    }
    /// As one word in events: round and member.
    pub fn word(&self) -> u64 {
        self.round << 16 | u64::from(self.member)
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.n{}", self.round, self.member)
    }
}
