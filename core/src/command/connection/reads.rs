//! Reads that go to their shard late, or a second time.
//!
//! The size of an answer is not known before a shard has replied. If there is no room for it, the reply to a
//! read is dropped, and the read is repeated when there is. The reply to a write is always kept. A deferred
//! read stays in flight, so that later writes of its key wait for it.

use super::answers::{Answers, KeyAccess};
use super::driver::{Buffer, Driver, Label};
use super::sender::Origin;
use crate::command::answer::is_repeatable;
use crate::data::{Op, Reply};
use crate::value::ANSWER_BYTES_MAX;
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// Most deferred reads of a connection that are at shards at a time.
const SENT_COUNT_MAX: usize = 16;
/// After a read was deferred, the window holds about this many bytes of such answers.
const NARROW_WINDOW_BYTES: usize = 64 << 10;

#[derive(Debug)]
struct DeferredRead {
    sequence: u32,
    /// The room that its answer needs, or 0 if it only waits for its turn.
    bytes: usize,
    /// Set while it is at its shard: the room that is reserved for its answer.
    reserved: Option<usize>,
}

/// The deferred reads of a connection.
#[derive(Debug, Default)]
pub struct DeferredReads {
    /// In the order of their commands.
    all: Vec<DeferredRead>,
    /// How many of them are not at a shard.
    unsent_count: usize,
}

/// Returns whether there is room for an answer. `is_next`: no earlier command is in flight.
#[inline]
pub fn has_room_for<D: Driver, B: Buffer>(
    driver: &mut D,
    answers: &Answers<D::Label, B>,
    bytes: usize,
    is_next: bool,
) -> bool {
    driver.make_room(answers.held_bytes(), bytes, is_next && answers.buffer.is_sent())
}

/// Keeps what it takes to repeat a request, if that is a read.
#[inline]
pub fn keep_read<L: Label, B: Buffer>(answers: &mut Answers<L, B>, sequence: u32, op: &Op) {
    let Some(open) = answers.get(sequence).filter(|open| open.access == KeyAccess::READ) else { return };
    match op {
        Op::Get { key, r: None } if open.label.has_key(key) => {}
        Op::Get { .. } | Op::Run(_) => open.read = Some(Box::new(op.clone())),
        _ => {}
    }
}

/// The most bytes that a command may answer with, if it is a call that reads strong keys.
fn answer_limit<L, B: Buffer>(answers: &mut Answers<L, B>, sequence: u32) -> Option<&mut u32> {
    match &mut **answers.get(sequence)?.read.as_mut()? {
        Op::Run(transaction) => Some(&mut transaction.answer_bytes_max),
        _ => None,
    }
}

impl DeferredReads {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    #[inline]
    pub fn has_unsent(&self) -> bool {
        self.unsent_count > 0
    }

    /// The read goes to its shard when there is room for `bytes`, or in its turn if they are 0.
    pub fn defer<L, B: Buffer>(&mut self, answers: &mut Answers<L, B>, sequence: u32, bytes: usize) {
        self.remove(answers, sequence);
        if answers.has(sequence) {
            let index = answers.index_of(sequence);
            let at = self.all.partition_point(|other| answers.index_of(other.sequence) < index);
            self.all.insert(at, DeferredRead { sequence, bytes, reserved: None });
            self.unsent_count += 1;
            answers.narrow_window(NARROW_WINDOW_BYTES / bytes.max(1));
        }
    }

    /// A reply has come. If it is that of a deferred read, this frees the room that was reserved for it.
    fn remove<L, B: Buffer>(&mut self, answers: &mut Answers<L, B>, sequence: u32) {
        if let Some(at) = self.all.iter().position(|it| it.sequence == sequence && it.reserved.is_some()) {
            answers.reserve(&mut self.all.remove(at).reserved.unwrap_or(0), 0);
        }
    }

    /// Returns whether a reply is to be encoded now. If not, its read is deferred.
    #[cold]
    pub fn admit<D: Driver, B: Buffer>(
        &mut self,
        driver: &mut D,
        answers: &mut Answers<D::Label, B>,
        sequence: u32,
        reply: &Reply,
    ) -> bool {
        self.remove(answers, sequence);
        let answer = answers.get(sequence).filter(|open| !open.is_silent).and_then(|it| it.answer.as_ref());
        let bytes = answer.map_or(0, |answer| answer.bytes(reply, driver.moment()));
        let is_read = is_repeatable(reply) || answer_limit(answers, sequence).is_some();
        let is_admitted =
            !is_read || has_room_for(driver, answers, bytes, sequence == answers.first_sequence());
        if !is_admitted {
            self.defer(answers, sequence, bytes);
        }
        is_admitted
    }

    /// A strong key was not read, because the answer needs `bytes`. Returns whether the read is repeated.
    #[cold]
    pub fn raise_limit<L, B: Buffer>(
        &mut self,
        answers: &mut Answers<L, B>,
        sequence: u32,
        bytes: u32,
    ) -> bool {
        let Some(limit) = answer_limit(answers, sequence) else { return false };
        // The value may grow meanwhile.
        *limit = bytes.saturating_add(bytes / 8).min(ANSWER_BYTES_MAX);
        let bytes = *limit as usize;
        self.defer(answers, sequence, bytes);
        true
    }

    /// Sends the reads that have room or their turn.
    #[cold]
    pub fn send<D: Driver, B: Buffer>(&mut self, driver: &mut D, answers: &mut Answers<D::Label, B>) {
        while let Some(next) = self.all.iter_mut().take(SENT_COUNT_MAX).find(|it| it.reserved.is_none()) {
            let may_begin = match next.bytes {
                0 => driver.may_begin_read(answers.count() == 1),
                bytes => has_room_for(driver, answers, bytes, next.sequence == answers.first_sequence()),
            };
            let Some(open) = answers.get(next.sequence).filter(|_| may_begin) else { return };
            let get = || Some(Op::Get { key: Bytes::copy_from_slice(open.label.key()?), r: None });
            let Some(op) = open.read.as_deref().cloned().or_else(get) else { return };
            driver.begin_read(next.sequence);
            driver.request(next.sequence, open.keyspace, op, Origin::FRESH);
            answers.reserve(next.reserved.insert(0), next.bytes);
            self.unsent_count -= 1;
        }
    }
}
