//! A client connection: what the client has sent, its commands in flight, and the answers that it has not read yet.
//!
//! Answers leave in the order of the commands, in whatever order shards reply. A command waits for an earlier one to
//! the same key if either of them writes it. Its [`Allowance`] bounds what a client keeps in memory.

use super::Input;
use super::allowance::{Allowance, Side};
use super::intake::{ARGUMENT_BYTES, Intake};
use super::left::Left;
use super::output::Output;
use super::read_turns::ReadSize;
use super::standstill::Waited;
use super::stats::Stats;
use super::tasks::{UNHEARD, UNREAD};
use crate::budget::{Account, SHARE_BYTES};
use crate::command::{Answer, Plan, ReplyMode, Session, Summary, refuse};
use crate::resp::{Encoded, Parser, Protocol, Replies};
use crate::stream::{ReadOutcome, Stream};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Micros, Now};
use kvorum_core::data::Op;
use std::collections::VecDeque;
use std::sync::Arc;

/// Bounds of one connection.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Commands in flight; more wait in the socket.
    pub in_flight_max: usize,
    /// Bytes read from one client in one turn; the rest waits for the next.
    pub turn_bytes: usize,
    /// Bytes of commands that are kept for a client that sends and does not read.
    pub ahead_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { in_flight_max: 1_024, turn_bytes: 256 << 10, ahead_bytes_max: 64 << 20 }
    }
}

/// Commands in flight of a client whose answers may yet be of any size; more as they turn out small.
const WINDOW_START: usize = 16;
/// What the answers to a full window come to, if each is as large as the largest of late.
pub const WINDOW_BYTES: usize = 16 << 20;
/// Parsing pauses so far below what answers may hold, so that those of the writes in flight still fit.
pub const PAUSE_MARGIN_BYTES: usize = SHARE_BYTES / 2;
/// Most deferred reads of a connection that are at shards at a time.
const REPEATED_COUNT_MAX: usize = 16;

/// Since when a command is asked, and in which histogram its time is counted.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The turn in which it was read.
    pub since: Micros,
    /// Which kind; `None` if no shard was asked.
    pub family: Option<Family>,
    /// The place of its connection, for the slow log.
    pub place: u32,
    /// What the slow log shows of it.
    pub summary: Summary,
}

/// Kinds of requests whose times are told apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// One key is read.
    Get = 0,
    /// One key is written.
    Set = 1,
    /// One key is deleted.
    Delete = 2,
    /// All else that shards are asked, commands of several requests among it.
    Other = 3,
}

impl Family {
    /// The names of all, in order.
    pub const NAMES: [&str; 4] = ["get", "set", "del", "other"];
    /// Of which kind a request is.
    #[inline]
    pub fn of(op: &Op) -> Family {
        match op {
            Op::Get { .. } => Family::Get,
            Op::Put { .. } => Family::Set,
            Op::Delete { .. } => Family::Delete,
            _ => Family::Other,
        }
    }
}

/// What a request does to its key, which decides what of the same connection waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Reads it: a write behind it waits, so that it does not see what was sent after it.
    Read,
    /// Writes it: a read behind it waits, so that it sees what was sent before it.
    Write,
    /// Both.
    Change,
    /// It has no key.
    None,
}

impl Effect {
    /// Of a request.
    #[inline]
    pub fn of(op: &Op) -> Effect {
        match op {
            Op::Get { .. } | Op::Explain { .. } => Effect::Read,
            Op::Put { .. } => Effect::Write,
            Op::Delete { .. } | Op::Expire { .. } | Op::Update { .. } | Op::Together { .. } => Effect::Change,
            Op::Scan { .. } | Op::Count { .. } => Effect::None,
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

/// Hashes of keys in flight, as often as they are: no more of them than commands.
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

/// One command that is not yet answered, or whose answer waits for an earlier one.
#[derive(Debug)]
pub enum Pending {
    /// A shard is asked.
    Asked {
        /// How its reply is worded.
        answer: Answer,
        /// When it was read, and which histogram counts its time.
        timing: Timing,
        /// The version spoken when it was sent: a `HELLO` behind it may change that before the reply comes.
        protocol: Protocol,
        /// The client wanted no answer.
        is_silent: bool,
        /// What it does to its key.
        effect: Effect,
        /// The hash of its key, by which later commands know that they have to wait for it.
        hash: u32,
        /// The keyspace of its key.
        keyspace: KeyspaceId,
        /// A copy of a read, for repeating it. `None` if `timing` has the whole key, as for most reads.
        read: Option<Box<Op>>,
    },
    /// A task is at work.
    Task {
        /// Since when.
        timing: Timing,
        /// In which version.
        protocol: Protocol,
        /// The client wanted no answer.
        is_silent: bool,
    },
    /// The answer, as bytes.
    Ready(Encoded),
}

/// A read that did not go to its shard at once: it may be large and takes turns, or there was no room for its first reply.
#[derive(Debug)]
struct Deferred {
    sequence: u32,
    /// The room that its answer needs; 0 if that is not known.
    bytes: usize,
    /// It is at its shard now, and room is reserved for its answer.
    is_repeated: bool,
}

/// A client: its socket, what it has sent and what it will be sent.
pub struct Connection {
    /// Its bytes, as they come and go.
    pub stream: Stream,
    /// What it said about itself.
    pub session: Session,
    /// Where its next command begins to be parsed.
    pub parser: Parser,
    /// What was received and is not parsed yet.
    pub input: Input,
    /// How much that was when it was last looked at.
    pub unparsed: usize,
    /// All that the client will ever send has arrived. No further event will tell of the end, so it is read up to that.
    pub is_last: bool,
    /// Set if some of its commands were not done then.
    pub left: Option<Arc<Left>>,
    /// The end of what it sends has been read.
    pub has_ended: bool,
    /// It takes no answers, perhaps because it is still sending: commands are read, to be done later.
    pub reads_ahead: bool,
    /// Bytes to be sent.
    pub output: Output,
    /// The memory that it may hold.
    pub allowance: Allowance,
    /// The memory that its commands hold.
    pub intake: Intake,
    /// Commands in order.
    ring: VecDeque<Pending>,
    /// Sequence of the first in the ring.
    base: u32,
    /// Bytes of answers that are not in `output` yet: those that wait in the ring for earlier ones, room for repeated
    /// reads, and `gathered_bytes`.
    later_bytes: usize,
    /// What its task or its `MULTI` holds for an answer.
    gathered_bytes: usize,
    /// In the order of their commands.
    deferred: Vec<Deferred>,
    /// How many of them are not at a shard.
    unasked_count: usize,
    /// What is expected of its next read.
    pub read_size: ReadSize,
    /// Listed for a turn to read.
    pub waits_to_read: bool,
    /// The place of its task, while that waits for room.
    pub paused_task: Option<u32>,
    /// Size of the largest answer of late.
    answer_bytes: usize,
    /// Most commands in flight, beside the limit for all clients.
    window: usize,
    /// Reads in flight.
    reads: InFlight,
    /// Writes in flight.
    writes: InFlight,
    /// What is read of it may have waited.
    pub waited: Option<Waited>,
    /// The command that was parsed last.
    pub latest: Summary,
    /// A command that waits for the writes before it.
    pub held: Option<Held>,
    /// Large values on their way to be written: sequence and bytes.
    pub large: Vec<(u32, usize)>,
    /// A task or an errand is at work: nothing more is parsed.
    pub has_task: bool,
    /// It stopped with more to parse or read, because it must wait.
    pub is_stalled: bool,
    /// Close when all is written; nothing more is read.
    pub is_closing: bool,
    /// What comes is read past, until the client has had time to read why.
    pub drain: Option<Drain>,
    /// The socket is broken: forget it.
    pub is_broken: bool,
    /// Listed for writing at the end of the turn.
    pub is_dirty: bool,
    /// Listed for going on parsing.
    pub is_waiting: bool,
    /// Listed because it has unsent answers, or holds more than its share.
    pub is_watched: bool,
}

/// What a client still sends after an error that ends its connection is read past for this long.
const DRAIN_TIME: Micros = Micros::from_secs(1);
/// And so much of it.
const DRAIN_BYTES: usize = 64 << 20;

/// The end of a connection after bytes that are no commands. Closed with bytes unread, a socket answers them with a reset,
/// and that may reach the client before it has read the error: so this side stops writing, and reads past what comes.
#[derive(Debug)]
pub struct Drain {
    /// Then it is closed, whatever still comes.
    pub until: Micros,
    /// What may still come.
    bytes_left: usize,
    /// The client has been told that nothing more will be said.
    is_told: bool,
}

impl Drain {
    /// One that begins now.
    pub fn from(now: Micros) -> Drain {
        Drain { until: now + DRAIN_TIME, bytes_left: DRAIN_BYTES, is_told: false }
    }
}

/// A parsed command that waits until those before it are answered.
#[derive(Debug)]
pub enum Held {
    /// A request, and the hash of its key.
    Ask(Op, Answer, u32),
    /// A task.
    Run(Box<crate::command::Task>),
}

impl Connection {
    /// A new one whose ring goes on from sequence `base`.
    pub fn new(stream: Stream, session: Session, account: Account, base: u32) -> Connection {
        Connection {
            stream,
            session,
            parser: Parser::default(),
            input: Input::default(),
            unparsed: 0,
            is_last: false,
            left: None,
            has_ended: false,
            reads_ahead: false,
            output: Output::default(),
            allowance: Allowance::new(account),
            intake: Intake::default(),
            ring: VecDeque::new(),
            base,
            later_bytes: 0,
            gathered_bytes: 0,
            deferred: Vec::new(),
            unasked_count: 0,
            read_size: ReadSize::UNKNOWN,
            waits_to_read: false,
            paused_task: None,
            answer_bytes: 0,
            window: WINDOW_START,
            reads: InFlight::default(),
            writes: InFlight::default(),
            waited: None,
            latest: Summary::NONE,
            held: None,
            large: Vec::new(),
            has_task: false,
            is_stalled: false,
            is_closing: false,
            drain: None,
            is_broken: false,
            is_dirty: false,
            is_waiting: false,
            is_watched: false,
        }
    }
    /// The sequence that the next command gets: where the ring of the next connection at this place goes on.
    pub fn next_sequence(&self) -> u32 {
        self.base.wrapping_add(self.ring.len() as u32)
    }
    /// The sequence of the first command that is not answered.
    pub fn first_sequence(&self) -> u32 {
        self.base
    }
    /// Bytes of large values whose command of that sequence is answered; of all without one.
    #[inline]
    pub fn take_large(&mut self, sequence: Option<u32>) -> usize {
        let mut taken = 0;
        self.large.retain(|(of, bytes)| {
            let is_over = sequence.is_none_or(|sequence| sequence == *of);
            taken += if is_over { *bytes } else { 0 };
            !is_over
        });
        taken
    }
    /// Notes that what is read of this client now may have waited. An earlier note stays until all of that is read.
    pub fn mark_waited(&mut self, now: Now, waited: Option<Waited>) {
        self.waited = self.waited.filter(|known| known.holds(now)).or(waited);
    }
    /// Since when the command that begins now may have waited unread, on the wall clock.
    #[inline]
    pub fn waits_since(&self, now: Now) -> Option<Micros> {
        self.waited.filter(|waited| waited.holds(now)).map(|waited| waited.since)
    }
    /// Whether there is something that it has sent and that is not done.
    pub fn has_work(&self) -> bool {
        self.in_flight() > 0 || self.held.is_some() || self.has_more()
    }
    /// Whether there may be more to parse.
    pub fn has_more(&self) -> bool {
        self.stream.is_readable() || self.unparsed > 0
    }
    /// Commands in flight.
    pub fn in_flight(&self) -> usize {
        self.ring.len()
    }
    /// Whether all commands that were parsed are answered.
    pub fn is_idle(&self) -> bool {
        self.ring.is_empty() && self.held.is_none() && !self.has_task
    }
    /// Bytes not yet taken by the client.
    pub fn backlog(&self) -> usize {
        self.output.unsent_bytes()
    }
    /// Memory that its answers hold.
    #[inline]
    pub fn output_bytes(&self) -> usize {
        self.output.held_bytes() + self.later_bytes
    }
    /// Memory that its commands hold.
    pub fn input_bytes(&mut self) -> usize {
        if self.is_idle() {
            self.intake.free_all(self.input.len(), self.session.queued_bytes());
        } else if self.held.is_none() && self.session.queue.is_none() {
            self.intake.free_answered(self.input.len(), self.base, self.next_sequence());
        }
        self.intake.held_bytes() + self.parser.argument_count() * ARGUMENT_BYTES
    }
    /// Notes what its task or its `MULTI` holds for an answer.
    #[inline]
    pub fn set_gathered(&mut self, bytes: usize) {
        self.later_bytes = self.later_bytes + bytes - std::mem::replace(&mut self.gathered_bytes, bytes);
    }
    /// Whether an answer of that size can be taken without a look at the budget.
    #[inline]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.output_bytes() + bytes <= self.allowance.bytes_max(Side::Output) && self.deferred.is_empty()
    }
    /// Whether more commands may be parsed now.
    #[inline]
    pub fn may_parse(&self, limits: &Limits) -> bool {
        !self.is_closing
            && !self.is_broken
            && self.held.is_none()
            && !self.has_task
            && self.ring.len() < limits.in_flight_max.min(self.window)
            && self.unasked_count == 0
            && self.output_bytes() + PAUSE_MARGIN_BYTES <= self.allowance.bytes_max(Side::Output)
    }
    /// Whether more may be read if there is room for it: to be parsed now, or to be kept until the client reads.
    #[inline]
    pub fn may_read(&self, limits: &Limits) -> bool {
        self.may_parse(limits)
            || (self.reads_ahead
                && !self.is_closing
                && !self.is_broken
                && self.unparsed < limits.ahead_bytes_max)
    }
    /// How the reply to that command is encoded; `None` if nobody will read it.
    pub fn awaited(&self, sequence: u32) -> Option<&Answer> {
        match self.ring.get(sequence.wrapping_sub(self.base) as usize)? {
            Pending::Asked { answer, is_silent: false, .. } if !self.is_broken => Some(answer),
            _ => None,
        }
    }
    /// Whether the command of that sequence is in flight.
    pub fn is_in_flight(&self, sequence: u32) -> bool {
        (sequence.wrapping_sub(self.base) as usize) < self.ring.len()
    }
    /// The read of that sequence goes to its shard later: when there is room for `bytes`, or in its turn if they are 0.
    pub fn defer(&mut self, sequence: u32, bytes: usize) {
        if !self.is_in_flight(sequence) {
            return;
        }
        let index_of = |sequence: u32| sequence.wrapping_sub(self.base);
        let at = self.deferred.partition_point(|other| index_of(other.sequence) < index_of(sequence));
        self.deferred.insert(at, Deferred { sequence, bytes, is_repeated: false });
        self.unasked_count += 1;
        self.window = self.window.min(SHARE_BYTES / bytes.max(1)).max(1);
        self.allowance.is_in_use = true;
    }
    /// Whether a read waits to go to its shard.
    pub fn has_deferred(&self) -> bool {
        self.unasked_count > 0
    }
    /// The sequence of the next read to be repeated, and the room that it needs.
    pub fn next_deferred(&self) -> Option<(u32, usize)> {
        let next = self.deferred.iter().take(REPEATED_COUNT_MAX).find(|deferred| !deferred.is_repeated)?;
        Some((next.sequence, next.bytes))
    }
    /// Reserves room for the answer of a deferred read, and returns the read.
    pub fn repeat(&mut self, sequence: u32) -> Option<(KeyspaceId, Op)> {
        let pending = self.ring.get(sequence.wrapping_sub(self.base) as usize)?;
        let Pending::Asked { keyspace, read, timing, .. } = pending else { return None };
        let op = match read {
            Some(read) => Op::clone(read),
            None => Op::Get { key: Bytes::copy_from_slice(timing.summary.first_argument()?), r: None },
        };
        let deferred = self.deferred.iter_mut().find(|deferred| deferred.sequence == sequence)?;
        deferred.is_repeated = true;
        self.unasked_count -= 1;
        self.later_bytes += deferred.bytes;
        Some((*keyspace, op))
    }
    /// A reply has come: if it is that of a repeated read, the room that was reserved is free for it.
    pub fn end_deferral(&mut self, sequence: u32) {
        if let Some(at) =
            self.deferred.iter().position(|other| other.sequence == sequence && other.is_repeated)
        {
            self.later_bytes -= self.deferred.remove(at).bytes;
        }
    }
    /// Whether a request has to wait for one of the same key that was sent before it.
    #[inline]
    pub fn must_wait(&self, effect: Effect, hash: u32) -> bool {
        effect.reads() && self.writes.has(hash) || effect.writes() && self.reads.has(hash)
    }
    /// Remembers a request in flight.
    #[inline]
    pub fn begin(&mut self, effect: Effect, hash: u32) {
        if effect.reads() {
            self.reads.begin(hash);
        }
        if effect.writes() {
            self.writes.begin(hash);
        }
    }
    #[inline]
    fn end(&mut self, effect: Effect, hash: u32) {
        if effect.reads() {
            self.reads.end(hash);
        }
        if effect.writes() {
            self.writes.end(hash);
        }
    }
    /// Starts the clock for the command that was parsed last.
    #[inline]
    pub fn timing(&self, now: Now, place: usize, family: Option<Family>) -> Timing {
        Timing { since: now.mono, family, place: place as u32, summary: self.latest }
    }
    /// Puts a command behind the others and returns its sequence.
    #[inline]
    pub fn push(&mut self, pending: Pending) -> u32 {
        let sequence = self.next_sequence();
        self.ring.push_back(pending);
        sequence
    }
    /// Has a command planned; what it answers at once takes its turn behind the commands before it.
    #[inline]
    pub fn plan<V>(
        &mut self,
        stats: &Stats,
        plan: impl FnOnce(&mut Session, &mut Replies<'_>) -> (V, Plan),
    ) -> (V, Plan) {
        let before = self.session.reply_mode;
        let protocol = self.session.protocol;
        let is_first = self.ring.is_empty();
        let mut later = Vec::new();
        let start = self.output.tail.len();
        let out = if is_first { &mut self.output.tail } else { &mut later };
        let mut out = Replies::new(out, protocol);
        let begin = out.position();
        let planned = plan(&mut self.session, &mut out);
        if matches!(planned.1, Plan::Answered | Plan::AnsweredAndClose) {
            stats.said(&out, begin);
            let is_silent = silence(before, &mut self.session.reply_mode);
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
    /// Answers at once what is no command, in its turn.
    #[inline]
    pub fn say(&mut self, stats: &Stats, say: impl FnOnce(&mut Replies<'_>)) {
        let (_, _) = self.plan(stats, |_, out| {
            say(out);
            ((), Plan::Answered)
        });
    }
    /// Takes the answer of the command of that sequence, which has about `answer_bytes`; `say` words it, and its timing is
    /// added to `answered`. False for a command that is long gone.
    #[inline]
    pub fn answer(
        &mut self,
        sequence: u32,
        answer_bytes: usize,
        stats: &Stats,
        answered: &mut Vec<Timing>,
        say: impl FnOnce(Option<&Answer>, &mut Replies<'_>),
    ) -> bool {
        let index = sequence.wrapping_sub(self.base) as usize;
        let Some(pending) = self.ring.get_mut(index) else { return false };
        let (answer, timing, protocol, is_silent, effect, hash) = match pending {
            Pending::Asked { answer, timing, protocol, is_silent, effect, hash, .. } => {
                (Some(&*answer), timing, *protocol, *is_silent, *effect, *hash)
            }
            Pending::Task { timing, protocol, is_silent } => {
                (None, timing, *protocol, *is_silent, Effect::None, 0)
            }
            Pending::Ready(_) => return false,
        };
        answered.push(*timing);
        // Nobody reads what a broken one is told.
        let is_silent = is_silent || self.is_broken;
        let say = |mut out: Replies<'_>| {
            if !is_silent {
                let begin = out.position();
                say(answer, &mut out);
                stats.said(&out, begin);
            }
        };
        let bytes = if index == 0 && !Encoded::is_worth(answer_bytes) {
            let start = self.output.tail.len();
            say(Replies::new(&mut self.output.tail, protocol));
            self.ring.pop_front();
            self.base = self.base.wrapping_add(1);
            self.output.tail.len() - start
        } else {
            let mut encoded = Encoded::default();
            say(encoded.replies(protocol, answer_bytes));
            let bytes = encoded.byte_count();
            self.later_bytes += bytes;
            *pending = Pending::Ready(encoded);
            bytes
        };
        if matches!(self.ring.front(), Some(Pending::Ready(_))) {
            self.output_ready();
        }
        self.fit_window(bytes);
        self.end(effect, hash);
        true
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
    /// Fits the window to the size of answers.
    #[inline]
    fn fit_window(&mut self, bytes: usize) {
        self.answer_bytes = bytes.max(self.answer_bytes - self.answer_bytes / 64);
        let fitting = WINDOW_BYTES / self.answer_bytes.max(1);
        self.window = self.window.saturating_add(1).min(fitting.max(1));
    }
    /// Whether the next command is to be answered, as `CLIENT REPLY` said; takes note of a `SKIP`.
    #[inline]
    pub fn is_silent_now(&mut self) -> bool {
        let before = self.session.reply_mode;
        before != ReplyMode::On && silence(before, &mut self.session.reply_mode)
    }
    /// Writes what the socket takes.
    #[inline]
    pub fn flush(&mut self) {
        if self.output.write_to(&mut self.stream).is_err() {
            self.is_broken = true;
        }
    }
    /// Reads past what came, at most `budget` bytes now.
    pub fn read_past(&mut self, scratch: &mut [u8], mut budget: usize) {
        while self.stream.is_readable() && budget > 0 {
            let Some(drain) = &mut self.drain else { return };
            match self.stream.read(scratch) {
                Ok(ReadOutcome::Bytes(count)) if count <= drain.bytes_left => {
                    drain.bytes_left -= count;
                    budget = budget.saturating_sub(count);
                }
                Ok(ReadOutcome::Nothing) => {}
                // The client is gone, or does not stop.
                Ok(_) | Err(_) => {
                    self.drain = None;
                    self.stream.pause();
                }
            }
        }
    }
    /// Tells the client that nothing more will be said, once everything is.
    pub fn end_writing(&mut self) {
        let is_said = self.ring.is_empty() && self.backlog() == 0;
        if let Some(drain) = self.drain.as_mut().filter(|drain| is_said && !drain.is_told) {
            drain.is_told = true;
            if self.stream.end_writing().is_err() {
                self.drain = None;
            }
        }
    }
    /// The node ends: says of each command in flight what is known of it.
    pub fn abandon(&mut self, stats: &Stats) {
        for sequence in self.base..self.next_sequence() {
            let index = sequence.wrapping_sub(self.base) as usize;
            let is_read = matches!(self.ring.get(index), Some(Pending::Asked { effect: Effect::Read, .. }));
            let refusal = if is_read { UNREAD } else { UNHEARD };
            self.answer(sequence, 0, stats, &mut Vec::new(), |_, out| refuse(&refusal, None, out));
        }
        self.flush();
    }
    /// Whether it is done with: broken, or closing with everything said.
    pub fn is_over(&self) -> bool {
        let is_said = self.ring.is_empty() && self.backlog() == 0;
        self.is_broken || (self.is_closing && is_said && !self.has_task && self.drain.is_none())
    }
}

/// Whether a command that began under `before` stays without answer.
#[inline]
pub fn silence(before: ReplyMode, mode: &mut ReplyMode) -> bool {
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
