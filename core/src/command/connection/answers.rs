//! Keeps the answers of a connection in the order of its commands, in whatever order the shards reply.
//!
//! Each command has a sequence number. Numbers rise and may wrap around.

use super::driver::{Buffer, Driver};
use crate::base::KeyspaceId;
use crate::command::answer::Answer;
use crate::command::reply::{Encoded, Protocol, Replies};
use crate::command::session::Session;
use crate::data::Op;
use crate::ring::View;
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::ops::DerefMut;

/// The window of a new client, whose answers may be of any size. It grows as they turn out small.
const WINDOW_START: usize = 16;
/// Most commands in flight. Later ones wait in the socket.
pub const WINDOW_MAX: usize = 1_024;
/// The size of a full window's answers, if each is as large as the largest recent one.
pub const WINDOW_BYTES: usize = 16 << 20;

/// What a request does with its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyAccess {
    /// Its answer depends on the value.
    pub reads: bool,
    /// It may change the value.
    pub writes: bool,
}

impl KeyAccess {
    pub(super) const NONE: KeyAccess = KeyAccess { reads: false, writes: false };
    pub(super) const READ: KeyAccess = KeyAccess { reads: true, writes: false };

    /// That of a request.
    #[inline]
    pub fn of(op: &Op) -> KeyAccess {
        match op {
            Op::Get { .. } | Op::Explain { .. } => KeyAccess::READ,
            Op::Put { .. } => KeyAccess { reads: false, writes: true },
            Op::Run(transaction) => KeyAccess { reads: true, writes: transaction.may_write() },
            Op::Delete { .. } | Op::Expire { .. } | Op::Batch(_) => KeyAccess { reads: true, writes: true },
            Op::Scan { .. } | Op::Count { .. } | Op::Wait(_) => KeyAccess::NONE,
        }
    }
}

/// What the planning of a command has appended to the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Written {
    /// Nothing: the command is answered later.
    Nothing,
    /// Its answer.
    Answer,
    /// Push messages, which `CLIENT REPLY` does not turn off.
    Push,
}

/// A command that has no answer yet.
#[derive(Debug)]
pub struct Open<L> {
    pub label: L,
    /// How its reply is encoded. A task has none.
    pub answer: Option<Answer>,
    /// The version when it was planned, because a later `HELLO` may come before the reply.
    pub protocol: Protocol,
    /// The client wants no answer.
    pub is_silent: bool,
    /// Its failure counts for `WAIT`.
    pub may_write: bool,
    pub access: KeyAccess,
    /// The hash of its key, in an available keyspace.
    pub hash: u32,
    pub keyspace: KeyspaceId,
    /// A copy of a read, for repeating it. Most reads need none, because the label has their key.
    pub read: Option<Box<Op>>,
}

#[derive(Debug)]
enum Slot<L> {
    Open(Open<L>),
    /// An answer that waits for an earlier one.
    Ready(Encoded),
    /// Holds back the answers behind it, until [`Answers::release`].
    Held,
}

/// The commands in flight, and the buffer that takes their answers.
#[derive(Debug)]
pub struct Answers<L, B> {
    /// The answers that are in order, until the socket takes them.
    pub buffer: B,
    slots: VecDeque<Slot<L>>,
    /// The sequence of the first slot.
    first: u32,
    /// Most commands in flight, unless they are queued.
    window: usize,
    /// The size of the largest recent answer.
    recent_bytes: usize,
    /// The memory of answers that are not in the buffer yet, or that is reserved for such.
    later_bytes: usize,
}

impl<L, B: Buffer> Answers<L, B> {
    pub(super) fn new(first: u32) -> Self {
        let (buffer, slots) = (B::default(), VecDeque::new());
        Answers { buffer, slots, first, window: WINDOW_START, recent_bytes: 0, later_bytes: 0 }
    }

    /// The number of commands in flight.
    #[inline]
    pub fn count(&self) -> usize {
        self.slots.len()
    }

    /// The sequence of the first command that is not answered.
    #[inline]
    pub fn first_sequence(&self) -> u32 {
        self.first
    }

    /// The sequence that the next command gets.
    #[inline]
    pub fn next_sequence(&self) -> u32 {
        self.first.wrapping_add(self.slots.len() as u32)
    }

    #[inline]
    pub(super) fn index_of(&self, sequence: u32) -> usize {
        sequence.wrapping_sub(self.first) as usize
    }

    /// Whether the command of that sequence is in flight.
    pub fn has(&self, sequence: u32) -> bool {
        self.index_of(sequence) < self.slots.len()
    }

    /// The memory that answers hold.
    #[inline]
    pub fn held_bytes(&self) -> usize {
        self.buffer.held_bytes() + self.later_bytes
    }

    /// Counts `bytes` for answers that are still being made, in place of the `reserved` bytes.
    #[inline]
    pub fn reserve(&mut self, reserved: &mut usize, bytes: usize) {
        self.later_bytes = self.later_bytes + bytes - core::mem::replace(reserved, bytes);
    }

    #[inline]
    pub(super) fn window(&self) -> usize {
        self.window
    }

    pub(super) fn narrow_window(&mut self, count: usize) {
        self.window = self.window.min(count).max(1);
    }

    pub(super) fn recent_bytes(&self) -> usize {
        self.recent_bytes
    }

    #[inline]
    pub(super) fn get(&mut self, sequence: u32) -> Option<&mut Open<L>> {
        let index = self.index_of(sequence);
        if let Slot::Open(open) = self.slots.get_mut(index)? { Some(open) } else { None }
    }

    /// Adds a command behind the others, and returns its sequence.
    #[inline]
    pub(super) fn push(&mut self, open: Open<L>) -> u32 {
        let sequence = self.next_sequence();
        self.slots.push_back(Slot::Open(open));
        sequence
    }

    /// Plans a command. What `plan` writes goes behind the answers of the earlier commands. If the session
    /// then awaits the members, it is held back until the next sequence is [released](Answers::release).
    #[inline]
    pub fn plan<S: DerefMut<Target = Session>, V>(
        &mut self,
        session: &mut S,
        plan: impl FnOnce(&mut S, &mut Replies<'_>) -> (V, Written),
    ) -> V {
        let (before, tail) = (session.reply_mode, self.buffer.tail());
        let (start, mut is_first, mut later) = (tail.len(), self.slots.is_empty(), Vec::new());
        let mut out = Replies::new(if is_first { &mut *tail } else { &mut later }, session.protocol);
        let (planned, written) = plan(session, &mut out);
        if session.awaits_members {
            self.slots.push_back(Slot::Held);
            if core::mem::take(&mut is_first) {
                later = tail.split_off(start);
            }
        }
        if written != Written::Nothing {
            let is_silent = session.take_silence(before) && written == Written::Answer;
            if is_first {
                tail.truncate(if is_silent { start } else { usize::MAX });
            } else {
                later.truncate(if is_silent { 0 } else { usize::MAX });
                self.push_ready(later.into());
            }
        }
        planned
    }

    fn push_ready(&mut self, answer: Encoded) {
        self.later_bytes += answer.byte_count();
        self.slots.push_back(Slot::Ready(answer));
    }

    /// Appends a push message of about `bytes`. It goes behind the answers in flight, one of which may confirm
    /// its subscription. It passes a task that runs alone, because that may block for ever.
    pub fn push_message(&mut self, protocol: Protocol, bytes: usize, encode: impl FnOnce(&mut Replies<'_>)) {
        let is_next = self.slots.len() <= 1
            && matches!(self.slots.back(), None | Some(Slot::Open(Open { answer: None, .. })));
        if is_next && !Encoded::is_worth(bytes) {
            return encode(&mut Replies::new(self.buffer.tail(), protocol));
        }
        let mut encoded = Encoded::default();
        encode(&mut encoded.replies(protocol, bytes));
        if is_next { self.buffer.append(encoded) } else { self.push_ready(encoded) }
    }

    /// Answers a command with about `bytes`. Returns its access and the hash of its key, or `None` if it was
    /// not open.
    #[inline]
    pub(super) fn answer(
        &mut self,
        driver: &mut impl Driver<Label = L>,
        sequence: u32,
        bytes: usize,
        encode: impl FnOnce(Option<&Answer>, Option<&View>, &mut Replies<'_>),
    ) -> Option<(KeyAccess, u32)> {
        let index = self.index_of(sequence);
        let slot = self.slots.get_mut(index)?;
        let Slot::Open(open) = &*slot else { return None };
        let key = (open.access, open.hash);
        let encode = |mut out: Replies<'_>| {
            let begin = out.position();
            if !open.is_silent {
                let (session, view) = driver.session_and_view();
                out.is_for_cluster_client = session.cluster.is_some();
                encode(open.answer.as_ref(), view, &mut out);
            }
            driver.count_answer(&open.label, out.error_at(begin));
        };
        let bytes = if index == 0 && !Encoded::is_worth(bytes) {
            let tail = self.buffer.tail();
            let start = tail.len();
            encode(Replies::new(tail, open.protocol));
            self.slots.pop_front();
            self.first = self.first.wrapping_add(1);
            tail.len() - start
        } else {
            let mut encoded = Encoded::default();
            encode(encoded.replies(open.protocol, bytes));
            let bytes = encoded.byte_count();
            self.later_bytes += bytes;
            *slot = Slot::Ready(encoded);
            bytes
        };
        if matches!(self.slots.front(), Some(Slot::Ready(_))) {
            self.output_ready();
        }
        self.recent_bytes = bytes.max(self.recent_bytes - self.recent_bytes / 64);
        // Most answers are small and meet a full window. They need no division.
        if self.window < WINDOW_MAX || self.recent_bytes > WINDOW_BYTES / WINDOW_MAX {
            self.window = (self.window + 1).min(WINDOW_BYTES / self.recent_bytes.max(1)).clamp(1, WINDOW_MAX);
        }
        Some(key)
    }

    /// Lets the answers go that were held back at this sequence.
    pub fn release(&mut self, sequence: u32) {
        let index = self.index_of(sequence);
        if let Some(held @ Slot::Held) = self.slots.get_mut(index) {
            *held = Slot::Ready(Encoded::default());
            self.output_ready();
            self.window = (self.window + 2).min(WINDOW_MAX);
        }
    }

    /// Moves the answers that wait for no earlier one to the buffer.
    fn output_ready(&mut self) {
        while let Some(Slot::Ready(ready)) = self.slots.front_mut() {
            self.later_bytes -= ready.byte_count();
            self.buffer.append(core::mem::take(ready));
            self.slots.pop_front();
            self.first = self.first.wrapping_add(1);
        }
    }

    /// The answers of the commands in flight will not be encoded.
    pub(super) fn silence_all(&mut self) {
        for slot in &mut self.slots {
            if let Slot::Open(open) = slot {
                open.is_silent = true;
            }
        }
    }
}
