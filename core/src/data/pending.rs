//! What a part waits for: operations that wait for peers, and continuations that wait for the disk or the log.
//!
//! Each part keeps both in tables of its own. Timers and the store hold only a [`PartId`] or a [`Token`], by which the
//! shard finds the part again.

use super::io::Priority;
use crate::base::{BTreeSet, MemberId};
use crate::message::OpId;
use crate::version::Stamp;
use alloc::{boxed::Box, collections::VecDeque};
use core::hash::{BuildHasherDefault, Hasher};
use hashbrown::HashMap;
use slab::Slab;

/// Most requests in [`SeenRequests`]: more than can be in flight twice.
const SEEN_COUNT_MAX: usize = 4_096;

/// Who gets a timer, a read or a sync back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartId {
    Available,
    /// The timers of the journals, the records that they read, and the replies that wait for the log.
    Journal,
    /// Votes that wait for the log.
    Acceptor,
    /// A sole owner's answers to peers that wait for the log.
    Answers,
    /// Pages of steps for an owner that is behind.
    Steps,
    /// Pages of a snapshot for such an owner.
    Snapshot,
    /// Pages of strong keys for a client.
    Listing,
    /// Pages of registers for a leader.
    Import,
    /// Pages of a journal's expired keys.
    Expiry,
    Replica,
    Handoff,
    Transfer,
    AntiEntropy,
    Scrub,
    Gc,
    Census,
    Scan,
    Copier,
}

/// Names a continuation of a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token {
    pub part: PartId,
    index: u32,
}

impl Token {
    /// For a part that has only one thing to do with the result.
    pub const fn of(part: PartId) -> Token {
        Token { part, index: 0 }
    }
    /// Of the read that it waits for.
    pub fn priority(self) -> Priority {
        match self.part {
            PartId::Available | PartId::Journal | PartId::Replica | PartId::Scan => Priority::Foreground,
            PartId::Steps | PartId::Listing | PartId::Import => Priority::Foreground,
            _ => Priority::Background,
        }
    }
}

/// What a part will do when its reads, scans or syncs have ended.
#[derive(Debug, Clone)]
pub struct Continuations<T> {
    part: PartId,
    waiting: Slab<T>,
}

impl<T> Continuations<T> {
    pub fn new(part: PartId) -> Continuations<T> {
        Continuations { part, waiting: Slab::new() }
    }
    #[inline]
    pub fn add(&mut self, continuation: T) -> Token {
        Token { part: self.part, index: self.waiting.insert(continuation) as u32 }
    }
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.waiting.iter().map(|(_, continuation)| continuation)
    }
    /// Panics unless the token is one of this table's, and is used once.
    #[inline]
    pub fn take(&mut self, token: Token) -> T {
        self.waiting.remove(token.index as usize)
    }
}

/// Gives out the ids of operations. 0 is no operation's id.
#[derive(Debug, Clone)]
pub struct OpIds(OpId);

impl OpIds {
    /// Each start counts from another number, so that an answer to an earlier one meets no operation. There is
    /// room for 2^40 operations.
    pub fn new(random: u64) -> OpIds {
        OpIds(random << 40 | 1)
    }

    pub fn next(&mut self) -> OpId {
        self.0 += 1;
        self.0
    }
}

/// Operation ids are consecutive, so one multiplication spreads them.
#[derive(Debug, Clone, Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }
    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

/// Operations in flight, by the id that their messages carry. They are boxed, so taking one out and putting it back is cheap.
#[derive(Debug, Clone)]
pub struct Ops<T>(HashMap<OpId, Box<T>, BuildHasherDefault<IdHasher>>);

impl<T> Default for Ops<T> {
    fn default() -> Ops<T> {
        Ops(HashMap::default())
    }
}

impl<T> Ops<T> {
    pub fn get(&self, id: OpId) -> Option<&T> {
        self.0.get(&id).map(|op| &**op)
    }
    pub fn get_mut(&mut self, id: OpId) -> Option<&mut T> {
        self.0.get_mut(&id).map(|op| &mut **op)
    }
    #[inline]
    pub fn contains(&self, id: OpId) -> bool {
        self.0.contains_key(&id)
    }
    pub fn insert(&mut self, id: OpId, op: impl Into<Box<T>>) {
        self.0.insert(id, op.into());
    }
    pub fn remove(&mut self, id: OpId) -> Option<Box<T>> {
        self.0.remove(&id)
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    /// In no order, as [`Ops::ids`].
    pub fn iter(&self) -> impl Iterator<Item = (OpId, &T)> {
        self.0.iter().map(|(id, op)| (*id, &**op))
    }
    /// In no order: sort them before they decide anything.
    pub fn ids(&self) -> impl Iterator<Item = OpId> {
        self.0.keys().copied()
    }
}

/// Recent requests of peers whose duplicates must be ignored.
#[derive(Debug, Clone, Default)]
pub struct SeenRequests {
    order: VecDeque<(MemberId, OpId, Stamp)>,
    known: BTreeSet<(MemberId, OpId, Stamp)>,
}

impl SeenRequests {
    pub fn contains(&self, from: MemberId, op: OpId, stamp: Stamp) -> bool {
        self.known.contains(&(from, op, stamp))
    }
    pub fn add(&mut self, from: MemberId, op: OpId, stamp: Stamp) {
        if self.order.len() >= SEEN_COUNT_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        self.known.insert((from, op, stamp));
        self.order.push_back((from, op, stamp));
    }
}
