//! The commands of a connection that are in flight, and the answers that its socket has not taken yet.
//!
//! Answers leave in the order of the commands, in whatever order shards reply. The core's [`Lanes`] order the
//! commands of a strong keyspace. In an available one, a command waits for an earlier one to the same key if
//! one reads it and the other writes it. A deferred read stays in flight, so that others wait for it too.

use super::output::Output;

use crate::command::{Answer, Plan, ReplyMode, Row, Session, Summary, refuse};
use crate::host::resp::{Encoded, Protocol, Replies};
use crate::host::stream::Stream;
use crate::reactor::stats::{Family, Stats};
use crate::reactor::unanswered::{NOT_BEGUN, UNANSWERED_READ, UNANSWERED_WRITE};
use crate::shared::budget::SHARE_BYTES;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Micros};
use kvorum_core::command::{Lanes, Publication};
use kvorum_core::data::Op;
use std::collections::VecDeque;

/// Commands in flight of a new client, whose answers may be of any size. The window grows as they turn out small.
const WINDOW_START: usize = 16;
/// Most commands in flight; more wait in the socket.
const WINDOW_MAX: usize = 1_024;
/// What the answers to a full window come to, if each is as large as the largest recent one.
pub const WINDOW_BYTES: usize = 16 << 20;
/// Most deferred reads of a connection that are at shards at a time.
const REPEATED_COUNT_MAX: usize = 16;

#[derive(Default)]
pub struct Pipeline {
    /// Its commands on strong keys.
    pub lanes: Lanes,
    /// Its requests for available keys that have not started, in order.
    pub queue: VecDeque<Queued>,
    /// Each `PUBLISH` that waits for the answers of earlier commands, with its sequence.
    messages: VecDeque<(u32, Publication)>,
    /// Commands in order.
    ring: VecDeque<Pending>,
    /// Sequence of the first in the ring.
    base: u32,
    /// Most commands in the ring, unless they are queued.
    window: usize,
    /// Size of the largest recent answer.
    answer_bytes: usize,
    reads: InFlight,
    writes: InFlight,
    /// Writes of large values in flight: sequence and bytes.
    large: Vec<(u32, usize)>,
    /// Puts that have no request of their own: the sequence of the earlier put whose reply they share, and theirs.
    combined: Vec<(u32, u32)>,
    /// In the order of their commands.
    deferred: Vec<DeferredRead>,
    /// How many of them are not at a shard.
    unsent_count: usize,
    output: Output,
    /// Bytes of answers that are not in `output` yet: those that wait in the ring for earlier ones, room for repeated
    /// reads, `batch_bytes` and `gathered_bytes`.
    later_bytes: usize,
    /// What a task or a `MULTI` holds for an answer.
    gathered_bytes: usize,
    /// Room that is reserved for the answers of the batches in flight.
    batch_bytes: usize,
}

/// A request for an available key that waits for an earlier one.
pub struct Queued {
    pub sequence: u32,
    pub op: Op,
    /// That of its key.
    pub hash: u32,
}

/// One command that is not yet answered, or whose answer waits for an earlier one.
pub enum Pending {
    Request {
        /// How its reply is encoded.
        answer: Answer,
        timing: Timing,
        /// The version when it was sent: a later `HELLO` may change that before the reply comes.
        protocol: Protocol,
        /// The client wanted no answer.
        is_silent: bool,
        effect: Effect,
        /// The hash of an available key, by which later commands know that they have to wait for it.
        hash: u32,
        keyspace: KeyspaceId,
        /// A copy of a read, for repeating it. `None` if `timing` has the whole key, as for most reads.
        read: Option<Box<Op>>,
    },
    Task {
        timing: Timing,
        protocol: Protocol,
        is_silent: bool,
    },
    Ready(Encoded),
    /// Holds back the answers behind it, until [`Pipeline::release`].
    Held,
}

/// What is needed to count the time of a command, and to put it into the slow log.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The start of the turn that read it.
    pub since: Micros,
    /// `None` if no shard was asked.
    pub family: Option<Family>,
    /// The place of its connection.
    pub place: u32,
    pub summary: Summary,
    pub row: Option<Row>,
    /// Its answer came later, and was an error.
    pub is_error: bool,
}

/// A read that did not go to its shard at once: it may be large and takes turns, or there was no room for its first reply.
struct DeferredRead {
    sequence: u32,
    /// The room that its answer needs; 0 if that is not known.
    bytes: usize,
    /// It is at its shard now, and room is reserved for its answer.
    is_repeated: bool,
}

/// What a request does to its key, which decides which later commands wait for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// A later write waits, so that the read does not see it.
    Read,
    /// A later read waits, so that it sees the write.
    Write,
    /// Both.
    Change,
    /// It has no key.
    None,
}

impl Effect {
    #[inline]
    pub fn of(op: &Op) -> Effect {
        match op {
            Op::Get { .. } | Op::Explain { .. } => Effect::Read,
            Op::Put { .. } => Effect::Write,
            Op::Run(transaction) if !transaction.may_write() => Effect::Read,
            Op::Delete { .. } | Op::Expire { .. } | Op::Run(_) | Op::Batch(_) => Effect::Change,
            Op::Scan { .. } | Op::Count { .. } | Op::Wait(_) => Effect::None,
        }
    }
    #[inline]
    fn reads(self) -> bool {
        matches!(self, Effect::Read | Effect::Change)
    }
    #[inline]
    pub fn writes(self) -> bool {
        matches!(self, Effect::Write | Effect::Change)
    }
}

/// Hashes of keys in flight, one for each command.
#[derive(Debug, Default)]
struct InFlight(Vec<u32>);

impl InFlight {
    #[inline]
    fn begin(&mut self, hash: u32) {
        self.0.push(hash);
    }
    #[inline]
    fn end(&mut self, hash: u32) {
        if let Some(at) = self.0.iter().position(|other| *other == hash) {
            self.0.swap_remove(at);
        }
    }
    #[inline]
    fn has(&self, hash: u32) -> bool {
        self.0.contains(&hash)
    }
}

impl Pipeline {
    pub fn new(first_sequence: u32) -> Pipeline {
        Pipeline { base: first_sequence, window: WINDOW_START, ..Pipeline::default() }
    }
    /// Commands in flight.
    #[inline]
    pub fn count(&self) -> usize {
        self.ring.len()
    }
    /// The sequence of the first command that is not answered.
    pub fn first_sequence(&self) -> u32 {
        self.base
    }
    #[inline]
    pub fn next_sequence(&self) -> u32 {
        self.base.wrapping_add(self.ring.len() as u32)
    }
    #[inline]
    fn index_of(&self, sequence: u32) -> usize {
        sequence.wrapping_sub(self.base) as usize
    }
    /// Whether the command of that sequence is in flight.
    pub fn has(&self, sequence: u32) -> bool {
        self.index_of(sequence) < self.ring.len()
    }
    #[inline]
    pub fn takes_commands(&self) -> bool {
        (self.ring.len() < self.window || (self.ring.len() < WINDOW_MAX && self.has_queued()))
            && self.unsent_count == 0
    }
    /// Most requests at shards whose answers may be large.
    pub fn window(&self) -> usize {
        self.window
    }
    /// The size of the largest recent answer.
    pub fn recent_answer_bytes(&self) -> usize {
        self.answer_bytes
    }

    /// Whether a later command on keys would go through the queue or the lanes.
    #[inline]
    pub fn has_queued(&self) -> bool {
        !self.queue.is_empty() || !self.lanes.is_empty()
    }

    /// Whether a parsed command has not started, or may have to start again.
    #[inline]
    pub fn has_unstarted(&self) -> bool {
        !self.queue.is_empty() || !self.messages.is_empty() || self.lanes.has_unstarted()
    }

    pub fn may_publish(&self) -> bool {
        !self.messages.is_empty() || self.lanes.may_publish()
    }

    pub fn queue_message(&mut self, sequence: u32, message: Publication) {
        self.messages.push_back((sequence, message));
    }

    #[inline]
    pub fn is_message_due(&self) -> bool {
        self.messages.front().is_some_and(|(sequence, _)| *sequence == self.base)
    }

    /// Takes the first message, if all commands before it are answered.
    #[inline]
    pub fn take_due_message(&mut self) -> Option<(u32, Publication)> {
        self.messages.pop_front_if(|(sequence, _)| *sequence == self.base)
    }

    /// Whether a batch may start. The requests before a `SELECT` come first.
    #[inline]
    pub fn is_batch_due(&self) -> bool {
        self.lanes.is_due(self.window) && self.has_no_requests()
    }

    /// Counts room for the answers of batches that start.
    pub fn reserve_for_batches(&mut self, bytes: usize) {
        self.batch_bytes += bytes;
        self.later_bytes += bytes;
    }

    /// A batch has been taken from the lanes, and its answers take the place of so much reserved room.
    pub fn release_for_batch(&mut self, bytes: usize) {
        let bytes = if self.lanes.has_batch() { bytes.min(self.batch_bytes) } else { self.batch_bytes };
        self.batch_bytes -= bytes;
        self.later_bytes -= bytes;
    }

    /// Keeps what it takes to repeat a request that starts by itself, if that is a read.
    #[inline]
    pub fn keep_read(&mut self, sequence: u32, op: &Op) {
        let index = self.index_of(sequence);
        if let Some(Pending::Request { effect: Effect::Read, read, timing, .. }) = self.ring.get_mut(index) {
            match op {
                Op::Get { key, r: None } if timing.summary.has_key(key) => {}
                Op::Get { .. } | Op::Run(_) => *read = Some(Box::new(op.clone())),
                _ => {}
            }
        }
    }

    /// Whether no request for an available key has started and is not answered.
    #[inline]
    pub fn has_no_requests(&self) -> bool {
        self.reads.0.is_empty() && self.writes.0.is_empty()
    }
    /// Whether it is the turn of the first queued command. It does not wait for a later read that may itself wait for room.
    #[inline]
    pub fn is_queue_due(&self) -> bool {
        self.queue.front().is_some_and(|first| first.sequence == self.base)
            && (self.has_no_requests() || self.has_deferred())
    }
    /// Bytes that the socket has not taken.
    #[inline]
    pub fn backlog(&self) -> usize {
        self.output.unsent_bytes()
    }
    /// Bytes that it has taken.
    pub fn sent_bytes(&self) -> u64 {
        self.output.taken
    }
    /// Whether all commands are answered, and all answers sent.
    pub fn is_flushed(&self) -> bool {
        self.ring.is_empty() && self.backlog() == 0
    }
    /// Memory that answers hold.
    #[inline]
    pub fn output_bytes(&self) -> usize {
        self.output.held_bytes() + self.later_bytes
    }
    /// Notes what a task or a `MULTI` holds for an answer.
    #[inline]
    pub fn set_gathered(&mut self, bytes: usize) {
        self.later_bytes = self.later_bytes + bytes - std::mem::replace(&mut self.gathered_bytes, bytes);
    }
    /// Whether a request has to wait for an earlier one of the same key.
    #[inline]
    pub fn must_wait(&self, effect: Effect, hash: u32) -> bool {
        effect.reads() && self.writes.has(hash) || effect.writes() && self.reads.has(hash)
    }
    /// Whether a write of that key is in flight.
    #[inline]
    pub fn is_writing(&self, hash: u32) -> bool {
        self.writes.has(hash)
    }
    /// A command makes no request of its own, and gets the reply to the command `earlier`.
    pub fn combine(&mut self, sequence: u32, earlier: u32) {
        let index = self.index_of(sequence);
        if let Some(Pending::Request { effect, .. }) = self.ring.get_mut(index) {
            *effect = Effect::None;
        }
        self.combined.push((earlier, sequence));
    }
    #[inline]
    pub fn has_combined(&self) -> bool {
        !self.combined.is_empty()
    }
    /// The commands that get the reply to this one too.
    #[cold]
    pub fn take_combined(&mut self, earlier: u32) -> Vec<u32> {
        self.combined.extract_if(.., |(of, _)| *of == earlier).map(|(_, sequence)| sequence).collect()
    }
    /// Notes the key of a request that starts.
    #[inline]
    pub fn begin(&mut self, effect: Effect, hash: u32) {
        if effect.reads() {
            self.reads.begin(hash);
        }
        if effect.writes() {
            self.writes.begin(hash);
        }
    }
    /// Puts a command behind the others and returns its sequence.
    #[inline]
    pub fn push(&mut self, pending: Pending) -> u32 {
        let sequence = self.next_sequence();
        self.ring.push_back(pending);
        sequence
    }
    pub fn add_large(&mut self, sequence: u32, bytes: usize) {
        self.large.push((sequence, bytes));
    }
    #[inline]
    pub fn has_large(&self) -> bool {
        !self.large.is_empty()
    }
    /// Forgets the large write of that sequence, or all of them, and returns their bytes.
    pub fn take_large(&mut self, sequence: Option<u32>) -> usize {
        let taken = self.large.extract_if(.., |(of, _)| sequence.is_none_or(|sequence| sequence == *of));
        taken.map(|(_, bytes)| bytes).sum()
    }
    /// Whether that command is in flight and may write.
    pub fn may_write(&self, sequence: u32) -> bool {
        let Some(Pending::Request { timing, .. } | Pending::Task { timing, .. }) =
            self.ring.get(self.index_of(sequence))
        else {
            return false;
        };
        timing.summary.command.is_some_and(|command| command.spec().may_write)
    }
    /// How the reply to that command is encoded; `None` if the client wants no answer.
    pub fn awaited(&self, sequence: u32) -> Option<&Answer> {
        match self.ring.get(self.index_of(sequence))? {
            Pending::Request { answer, is_silent: false, .. } => Some(answer),
            _ => None,
        }
    }
    /// The most bytes that the command of that sequence may answer with, if it is a call that reads.
    pub fn read_limit(&mut self, sequence: u32) -> Option<&mut u32> {
        let index = self.index_of(sequence);
        let Pending::Request { read: Some(read), .. } = self.ring.get_mut(index)? else { return None };
        if let Op::Run(transaction) = &mut **read { Some(&mut transaction.answer_bytes_max) } else { None }
    }
    /// Defers a read in flight, whose answer needs `bytes`.
    pub fn defer(&mut self, sequence: u32, bytes: usize) {
        let at =
            self.deferred.partition_point(|other| self.index_of(other.sequence) < self.index_of(sequence));
        self.deferred.insert(at, DeferredRead { sequence, bytes, is_repeated: false });
        self.unsent_count += 1;
        self.window = self.window.min(SHARE_BYTES / bytes.max(1)).max(1);
    }
    #[inline]
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }
    /// Whether a deferred read waits to go to its shard.
    pub fn has_unsent_reads(&self) -> bool {
        self.unsent_count > 0
    }
    /// The sequence of the next read to be repeated, and the room that it needs.
    pub fn next_deferred(&self) -> Option<(u32, usize)> {
        let next = self.deferred.iter().take(REPEATED_COUNT_MAX).find(|deferred| !deferred.is_repeated)?;
        Some((next.sequence, next.bytes))
    }
    /// Reserves room for the answer of a deferred read, and returns the read.
    pub fn repeat(&mut self, sequence: u32) -> Option<(KeyspaceId, Op)> {
        let Pending::Request { keyspace, read, timing, .. } = self.ring.get(self.index_of(sequence))? else {
            return None;
        };
        let op = match read {
            Some(read) => Op::clone(read),
            None => Op::Get { key: Bytes::copy_from_slice(timing.summary.first_argument()?), r: None },
        };
        let deferred = self.deferred.iter_mut().find(|deferred| deferred.sequence == sequence)?;
        deferred.is_repeated = true;
        self.unsent_count -= 1;
        self.later_bytes += deferred.bytes;
        Some((*keyspace, op))
    }
    /// A reply has come. If it is that of a repeated read, frees the room that was reserved for it.
    pub fn end_deferral(&mut self, sequence: u32) {
        if let Some(at) =
            self.deferred.iter().position(|other| other.sequence == sequence && other.is_repeated)
        {
            self.later_bytes -= self.deferred.remove(at).bytes;
        }
    }
    /// Plans a command. If `plan` answers it at once, that answer goes behind those of the earlier commands. If the
    /// session then awaits the members, the next sequence goes to a [`Pending::Held`].
    #[inline]
    pub fn plan<V>(
        &mut self,
        session: &mut Session,
        stats: &Stats,
        plan: impl FnOnce(&mut Session, &mut Replies<'_>) -> (V, Plan),
    ) -> (V, Plan) {
        let (before, mut is_first, start) =
            (session.reply_mode, self.ring.is_empty(), self.output.tail.len());
        let mut later = Vec::new();
        let mut out =
            Replies::new(if is_first { &mut self.output.tail } else { &mut later }, session.protocol);
        let begin = out.position();
        let planned = plan(session, &mut out);
        let is_answered = matches!(planned.1, Plan::Answered | Plan::Pushed | Plan::AnsweredAndClose);
        if is_answered {
            stats.said(&out, begin);
        }
        if session.awaits_members {
            self.ring.push_back(Pending::Held);
            if std::mem::take(&mut is_first) {
                later = self.output.tail.split_off(start);
            }
        }
        if is_answered {
            let is_silent = silence(before, &mut session.reply_mode) && !matches!(planned.1, Plan::Pushed);
            if is_first {
                self.output.tail.truncate(if is_silent { start } else { usize::MAX });
            } else {
                later.truncate(if is_silent { 0 } else { usize::MAX });
                self.later_bytes += later.len();
                self.ring.push_back(Pending::Ready(later.into()));
            }
        }
        planned
    }
    /// Appends a message of about `bytes`. It goes behind the answers in flight, one of which may confirm its subscription. It passes a
    /// task, which may wait for ever if no command is before it.
    pub fn push_message(&mut self, protocol: Protocol, bytes: usize, encode: impl FnOnce(&mut Replies<'_>)) {
        let is_next = self.ring.len() <= 1 && matches!(self.ring.back(), None | Some(Pending::Task { .. }));
        if is_next && !Encoded::is_worth(bytes) {
            return encode(&mut Replies::new(&mut self.output.tail, protocol));
        }
        let mut encoded = Encoded::default();
        encode(&mut encoded.replies(protocol, bytes));
        if is_next {
            self.output.append(encoded);
        } else {
            self.later_bytes += encoded.byte_count();
            self.ring.push_back(Pending::Ready(encoded));
        }
    }
    /// Answers the command of that sequence with about `answer_bytes`, and adds its timing to `answered`.
    /// False if the command is not waiting for an answer.
    #[inline]
    pub fn answer(
        &mut self,
        sequence: u32,
        answer_bytes: usize,
        stats: &Stats,
        answered: &mut Vec<Timing>,
        encode: impl FnOnce(Option<&Answer>, &mut Replies<'_>),
    ) -> bool {
        let index = self.index_of(sequence);
        let Some(pending) = self.ring.get_mut(index) else { return false };
        let (answer, timing, protocol, is_silent, effect, hash) = match pending {
            Pending::Request { answer, timing, protocol, is_silent, effect, hash, .. } => {
                (Some(&*answer), timing, *protocol, *is_silent, *effect, *hash)
            }
            Pending::Task { timing, protocol, is_silent } => {
                (None, timing, *protocol, *is_silent, Effect::None, 0)
            }
            Pending::Ready(_) | Pending::Held => return false,
        };
        answered.push(*timing);
        let encode = |mut out: Replies<'_>| {
            if !is_silent {
                let begin = out.position();
                encode(answer, &mut out);
                if stats.said(&out, begin)
                    && let Some(timing) = answered.last_mut()
                {
                    timing.is_error = true;
                }
            }
        };
        let bytes = if index == 0 && !Encoded::is_worth(answer_bytes) {
            let start = self.output.tail.len();
            encode(Replies::new(&mut self.output.tail, protocol));
            self.ring.pop_front();
            self.base = self.base.wrapping_add(1);
            self.output.tail.len() - start
        } else {
            let mut encoded = Encoded::default();
            encode(encoded.replies(protocol, answer_bytes));
            let bytes = encoded.byte_count();
            self.later_bytes += bytes;
            *pending = Pending::Ready(encoded);
            bytes
        };
        if matches!(self.ring.front(), Some(Pending::Ready(_))) {
            self.output_ready();
        }
        self.answer_bytes = bytes.max(self.answer_bytes - self.answer_bytes / 64);
        // Small answers of a client with a full window, which are most, need no division.
        if self.window < WINDOW_MAX || self.answer_bytes > WINDOW_BYTES / WINDOW_MAX {
            self.window = (self.window + 1).min(WINDOW_BYTES / self.answer_bytes.max(1)).clamp(1, WINDOW_MAX);
        }
        if effect.reads() {
            self.reads.end(hash);
        }
        if effect.writes() {
            self.writes.end(hash);
        }
        true
    }

    /// Lets the answers behind the [`Pending::Held`] of that sequence go.
    pub fn release(&mut self, sequence: u32) {
        let index = self.index_of(sequence);
        if let Some(held @ Pending::Held) = self.ring.get_mut(index) {
            *held = Pending::Ready(Encoded::default());
            self.output_ready();
            self.window = (self.window + 2).min(WINDOW_MAX);
        }
    }

    /// Moves the answers that wait for no earlier one to the output.
    fn output_ready(&mut self) {
        while let Some(Pending::Ready(ready)) = self.ring.front_mut() {
            self.later_bytes -= ready.byte_count();
            self.output.append(std::mem::take(ready));
            self.ring.pop_front();
            self.base = self.base.wrapping_add(1);
        }
    }
    /// Drops the answers that the socket has not taken.
    pub fn clear_output(&mut self) {
        self.output.clear();
    }

    /// Nobody will read the answers to the commands in flight, so they need not be encoded.
    pub fn discard_answers(&mut self) {
        for pending in &mut self.ring {
            if let Pending::Request { is_silent, .. } | Pending::Task { is_silent, .. } = pending {
                *is_silent = true;
            }
        }
    }
    /// Answers each command in flight with what is known of it without a reply.
    pub fn refuse_all(&mut self, stats: &Stats) {
        let mut unstarted: Vec<u32> = std::mem::take(&mut self.lanes).waiting().collect();
        unstarted.extend(self.queue.drain(..).map(|queued| queued.sequence));
        unstarted.extend(self.messages.drain(..).map(|(sequence, _)| sequence));
        for sequence in unstarted {
            self.answer(sequence, 0, stats, &mut Vec::new(), |_, out| refuse(&NOT_BEGUN, None, out));
        }
        for sequence in self.base..self.next_sequence() {
            self.release(sequence);
            let refusal = match self.ring.get(self.index_of(sequence)) {
                Some(Pending::Request { effect: Effect::Read, .. }) => UNANSWERED_READ,
                _ => UNANSWERED_WRITE,
            };
            self.answer(sequence, 0, stats, &mut Vec::new(), |_, out| refuse(&refusal, None, out));
        }
    }
    /// Writes what the socket takes.
    #[inline]
    pub fn write_to(&mut self, stream: &mut Stream) -> std::io::Result<()> {
        self.output.write_to(stream)
    }
}

/// Whether `CLIENT REPLY` has turned off the answer to the command that starts now.
#[inline]
pub fn take_silence(session: &mut Session) -> bool {
    session.reply_mode != ReplyMode::On && silence(session.reply_mode, &mut session.reply_mode)
}

/// Whether a command that began under `before` gets no answer. Uses up a `SKIP`.
#[inline]
fn silence(before: ReplyMode, mode: &mut ReplyMode) -> bool {
    match (before, *mode) {
        (ReplyMode::On, _) | (_, ReplyMode::On) => false,
        (ReplyMode::SkipNext, ReplyMode::SkipNext) => {
            *mode = ReplyMode::On;
            true
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_answered_is_in_flight_no_more_though_others_are() {
        let mut reads = InFlight::default();
        reads.begin(0);
        for hash in 1..10_000 {
            reads.begin(hash);
            reads.begin(hash);
            reads.end(hash);
            assert!(reads.has(hash) && reads.has(0), "one of two is answered");
            reads.end(hash);
            assert!(!reads.has(hash));
        }
        assert_eq!(reads.0, [0]);
    }
}
