//! A client connection: its socket, what it has sent, its `pipeline` of commands and answers, and the memory that it holds.
//!
//! Two states say what it may do: [`Phase`], how far it is from its close, and [`Blocked`], what its next command waits
//! for. A connection changes nothing outside itself but the [budget](crate::shared::budget).
//!
//! A command is read only as far as there is room for it. The size of an answer is not known before a shard has replied. So
//! the reply to a read is dropped if there is no room for it, and the read is repeated later. The reply to a write cannot be
//! had again, and is always kept: a write that may answer with much data asks for room beforehand. A connection waits for
//! the budget only if neither its own requests nor its client will make room.

mod allowance;
mod input;
mod intake;
mod output;
mod pipeline;

pub use pipeline::{Effect, Pending, Queued, Timing, WINDOW_BYTES, take_silence};

use super::disconnect::Disconnect;
use super::large::large_bytes;
use super::pause::PausedSince;
use super::read_turns::ReadSize;
use super::stats::{Family, Stats};
use super::transit::is_repeatable;
use crate::command::{Answer, Moment, Plan, Row, Session, Summary, Task};
use crate::host::resp::{Parser, Replies};
use crate::host::stream::{ReadOutcome, Standing, Stream, has_hung_up, unacknowledged_bytes};
use crate::shared::budget::{Account, SHARE_BYTES, Urgency};
use allowance::{Allowance, Side};
use input::Input;
use intake::{ARGUMENT_BYTES, Intake};
use kvorum_core::base::{Micros, Now};
use kvorum_core::data::{Op, Presence, Reply};
use kvorum_core::value::ANSWER_BYTES_MAX;
use pipeline::Pipeline;
use std::io;
use std::sync::Arc;

/// Most bytes of commands that are kept for a client that sends and does not read.
pub const READ_AHEAD_BYTES_MAX: usize = 64 << 20;
/// Parsing pauses so far below what answers may hold, so that those of the writes in flight still fit.
const PAUSE_MARGIN_BYTES: usize = SHARE_BYTES / 2;
/// With less credit than this, a connection counts what it holds before it reads.
const CREDIT_BYTES_MIN: usize = 16 << 10;
/// The least and the most that is taken from the budget at once for commands. The least is below the share, so that what is read
/// past the end of a large command needs nothing of the budget.
const STEP_BYTES_MIN: usize = SHARE_BYTES / 2;
const STEP_BYTES_MAX: usize = 256 << 10;
/// Answers up to this size are always kept: they take less room than their command in flight did.
const TINY_BYTES: usize = 64;
/// After a protocol error, input is discarded for at most so long and so many bytes.
const DRAIN_TIMEOUT: Micros = Micros::from_secs(1);
const DRAIN_BYTES_MAX: usize = 64 << 20;

pub struct Connection {
    pub session: Session,
    pub parser: Parser,
    /// What was received and is not parsed yet.
    pub input: Input,
    pub pipeline: Pipeline,
    /// The command that was parsed last.
    pub latest: Summary,
    /// Where that command is counted.
    pub latest_row: Option<Row>,
    /// What is expected of its next read.
    pub read_size: ReadSize,
    pub stall_watch: StallWatch,
    /// Set if the client has hung up before all its commands were done.
    pub disconnect: Option<Arc<Disconnect>>,
    /// Its key among the connections of its thread.
    place: u32,
    stream: Stream,
    phase: Phase,
    /// The client sends no more, and all its bytes are read.
    has_input_ended: bool,
    blocked: Blocked,
    task: TaskState,
    /// It was last served with input left that it could not parse yet.
    has_input_waiting: bool,
    /// Set while its input may be from before a pause of the node.
    paused: Option<PausedSince>,
    /// The memory that it may hold.
    allowance: Allowance,
    /// The memory that its commands hold.
    intake: Intake,
}

/// How far a connection is from its close. It only moves down this list.
enum Phase {
    /// Commands are read and answered.
    Open,
    /// After a protocol error. A socket that is closed with unread bytes sends a reset, which may reach the client before it
    /// has read the error. So this side shuts down its writing, and discards input for a while.
    Draining { until: Micros, bytes_left: usize, is_shut_down: bool },
    /// Nothing more is read. It closes when all answers are sent.
    Closing,
    /// It closes at once.
    Broken,
}

/// What the next command of a connection waits for.
pub enum Blocked {
    /// Nothing.
    No,
    /// A parsed command waits for earlier ones, or for its turn with a large value.
    Deferred(Deferred),
    /// It has written while shards were behind.
    Throttled { since: Now, until: Micros },
    /// The admin thread works for it.
    AdminCall,
    /// The node starts. Meanwhile its share of commands is read.
    Start,
}

/// Whether the first command of a connection runs as a task. No later one is parsed meanwhile.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskState {
    None,
    Running,
    /// The task at this place waits for room.
    Paused(u32),
}

/// A command that starts when all earlier ones are answered.
pub enum Deferred {
    /// It is still in the receive buffer.
    Unparsed,
    Request(Op, Answer),
    Task(Box<Task>),
}

/// Whether a connection is checked for stalls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StallWatch {
    Off,
    On,
    /// Its client takes no answers, perhaps because it is still sending. Commands are read, to be started later.
    ReadsAhead,
}

impl Connection {
    /// Its first command gets `sequence`.
    pub fn new(place: u32, stream: Stream, session: Session, account: Account, sequence: u32) -> Self {
        Connection {
            session,
            parser: Parser::default(),
            input: Input::default(),
            pipeline: Pipeline::new(sequence),
            latest: Summary::NONE,
            latest_row: None,
            read_size: ReadSize::UNKNOWN,
            stall_watch: StallWatch::Off,
            place,
            stream,
            phase: Phase::Open,
            has_input_ended: false,
            blocked: Blocked::No,
            task: TaskState::None,
            has_input_waiting: false,
            paused: None,
            disconnect: None,
            allowance: Allowance::new(account),
            intake: Intake::default(),
        }
    }
    #[inline]
    pub fn place(&self) -> u32 {
        self.place
    }

    // What it waits for.

    pub fn blocked(&self) -> &Blocked {
        &self.blocked
    }
    pub fn block(&mut self, by: Blocked) {
        debug_assert!(matches!(self.blocked, Blocked::No | Blocked::Start), "blocked twice");
        self.blocked = by;
    }
    pub fn unblock(&mut self) {
        self.blocked = Blocked::No;
    }
    /// Ends the wait that was to last `until` then; false if it has no such wait. If its client hangs up, commands that lay unread
    /// for long are treated as after a pause.
    pub fn end_throttling(&mut self, now: Now, until: Micros) -> bool {
        let Blocked::Throttled { since, until: own } = self.blocked else { return false };
        if own == until {
            self.unblock();
            if PausedSince::between(since, now).is_some() {
                self.intake.begin_wait(since.wall);
                self.allowance.is_in_use = true;
                self.notice_hang_up(now);
            }
        }
        own == until
    }
    #[inline]
    pub fn may_start_deferred(&self) -> bool {
        matches!(self.blocked, Blocked::Deferred(_)) && self.pipeline.count() == 0
    }
    /// Whether it is the turn of a command that waits, and its client takes the answers.
    #[inline]
    pub fn may_start_queued(&self) -> bool {
        (self.pipeline.is_batch_due() || self.pipeline.is_queue_due() || self.pipeline.is_message_due())
            && !self.is_broken()
            && (self.pipeline.backlog() == 0 || self.has_margin())
    }
    /// Takes the deferred command, if all commands before it are answered.
    #[inline]
    pub fn take_deferred(&mut self) -> Option<Deferred> {
        match self.may_start_deferred().then(|| std::mem::replace(&mut self.blocked, Blocked::No))? {
            Blocked::Deferred(deferred) => Some(deferred),
            _ => unreachable!("`may_start_deferred` has matched it"),
        }
    }
    /// The [`large_bytes`] of its deferred request, if it has one.
    pub fn deferred_large_bytes(&self) -> Option<usize> {
        let Blocked::Deferred(Deferred::Request(op, _)) = &self.blocked else { return None };
        Some(large_bytes(op))
    }
    /// Notes the place of its task if that waits for room, or that it does not.
    pub fn set_paused_task(&mut self, paused: Option<u32>) {
        self.task = paused.map_or(TaskState::Running, TaskState::Paused);
        self.allowance.is_in_use |= paused.is_some();
    }
    pub fn take_paused_task(&mut self) -> Option<u32> {
        let TaskState::Paused(place) = self.task else { return None };
        self.task = TaskState::Running;
        Some(place)
    }
    pub fn has_task(&self) -> bool {
        self.task != TaskState::None
    }
    pub fn end_task(&mut self) {
        self.task = TaskState::None;
        self.pipeline.set_gathered(self.session.multi.answer_bytes());
    }
    #[inline(always)] // Runs for each command.
    pub fn may_parse(&self) -> bool {
        matches!((&self.phase, &self.blocked, self.task), (Phase::Open, Blocked::No, TaskState::None))
            && self.pipeline.takes_commands()
            && self.has_margin()
    }
    #[inline(always)]
    fn has_margin(&self) -> bool {
        self.pipeline.output_bytes() + PAUSE_MARGIN_BYTES <= self.allowance.bytes_max(Side::Output)
    }
    /// Whether it had to stop parsing, and need not wait any more.
    #[inline]
    pub fn may_continue(&self) -> bool {
        self.has_input_waiting && self.may_parse()
    }
    /// Whether more may be read if there is room for it: to be parsed now, or to be kept for later.
    #[inline]
    fn may_read(&self) -> bool {
        let kept_bytes_max = || match (&self.blocked, self.stall_watch) {
            (Blocked::Start, _) => SHARE_BYTES,
            (_, StallWatch::ReadsAhead) => READ_AHEAD_BYTES_MAX,
            _ => 0,
        };
        self.may_parse() || (matches!(self.phase, Phase::Open) && self.input.len() < kept_bytes_max())
    }
    /// Whether there may be more to parse.
    #[inline]
    fn has_input(&self) -> bool {
        self.stream.is_readable() || !self.input.is_empty()
    }
    /// Whether the client may have sent commands that have not started.
    #[inline]
    pub fn has_unstarted(&self) -> bool {
        self.has_input() || matches!(self.blocked, Blocked::Deferred(_)) || self.pipeline.has_unstarted()
    }
    /// Whether it may have sent commands that are not answered.
    pub fn has_work(&self) -> bool {
        self.pipeline.count() > 0 || self.has_unstarted()
    }
    /// Whether it waits for nothing but its client.
    pub fn is_idle(&self) -> bool {
        self.pipeline.count() == 0 && matches!(self.blocked, Blocked::No)
    }

    // Commands that may be stale.

    /// Notes that what is read now may have waited. An earlier note stays until all of its input is read.
    #[inline]
    pub fn mark_paused(&mut self, now: Now, paused: Option<PausedSince>) {
        self.paused = self.paused.filter(|known| known.holds(now)).or(paused);
    }
    /// The same, but it replaces an earlier note.
    pub fn set_paused(&mut self, paused: PausedSince) {
        self.paused = Some(paused);
    }
    /// Since when the command that starts now may have waited unread, on the wall clock.
    #[inline]
    pub fn unread_since(&self, now: Now) -> Option<Micros> {
        self.paused.filter(|paused| paused.holds(now)).map(|paused| paused.since)
    }

    /// Returns whether the client has closed its side. `after_pause` it asks the system, which knows that before
    /// the next poll.
    #[inline]
    pub fn presence(&self, after_pause: bool) -> Presence {
        match self.disconnect.is_some() || (after_pause && has_hung_up(&self.stream)) {
            true => Presence::Gone,
            false => Presence::Connected,
        }
    }

    // Reading.

    #[inline]
    pub fn on_event(&mut self, is_read_closed: bool) {
        self.stream.on_event(is_read_closed);
    }
    #[inline]
    pub fn begin_serving(&mut self) {
        self.intake.is_starved = false;
    }
    /// Leaves what the socket has unread, unless it is being drained.
    pub fn stop_reading(&mut self) {
        if !matches!(self.phase, Phase::Draining { .. }) {
            self.stream.pause();
        }
    }
    /// Whether to [`Connection::read`] now. Asks the budget for room if need be.
    #[inline]
    pub fn prepare_read(&mut self, now: Now) -> bool {
        if !self.stream.is_readable() || !self.may_read() {
            return false;
        }
        if self.intake.credit() < CREDIT_BYTES_MIN {
            self.renew_credit(now);
            self.allowance.is_in_use |= self.intake.is_starved;
        }
        self.intake.credit() > 0
    }
    /// Reads into `scratch` as far as its credit goes. Returns the bytes, which may be none.
    #[inline]
    pub fn read<'s>(&mut self, now: Now, scratch: &'s mut [u8]) -> io::Result<&'s [u8]> {
        let room = self.intake.credit().min(scratch.len());
        let outcome = self.stream.read(&mut scratch[..room])?;
        self.has_input_ended |= outcome == ReadOutcome::End;
        let ReadOutcome::Bytes(count) = outcome else { return Ok(&[]) };
        self.intake.received += count as u64;
        self.notice_hang_up(now);
        Ok(&scratch[..count])
    }
    /// A client that gave up while it was held back may have written something newer since. The end of its connection arrives
    /// only now, behind its bytes.
    #[inline]
    fn notice_hang_up(&mut self, now: Now) {
        if let Some(since) = self.intake.waited_since
            && has_hung_up(&self.stream)
        {
            self.mark_paused(now, Some(PausedSince::from(since, now)));
        }
    }
    /// Returns whether there is more to read at once. A draining connection first discards up to `bytes_max`.
    #[inline]
    pub fn end_serving(&mut self, scratch: &mut [u8], bytes_max: usize) -> bool {
        self.close_if_ended();
        if matches!(self.phase, Phase::Draining { .. }) {
            self.discard_input(scratch, bytes_max);
        }
        self.paused = self.paused.filter(|_| self.has_unstarted());
        self.has_input_waiting = self.has_input() && !self.may_parse();
        self.stream.is_readable()
            && (self.may_read() && !self.intake.is_starved || matches!(self.phase, Phase::Draining { .. }))
    }
    /// How many bytes have been read, and whether that is all.
    pub fn received(&self) -> (u64, bool) {
        (self.intake.received, self.has_input_ended)
    }
    /// How many bytes have been read, and how many the socket has taken.
    pub fn moved_bytes(&self) -> (u64, u64) {
        (self.intake.received, self.pipeline.sent_bytes())
    }
    /// How many bytes have arrived at the client, as the system says.
    pub fn delivered_bytes(&self) -> u64 {
        self.pipeline.sent_bytes().wrapping_sub(unacknowledged_bytes(&self.stream))
    }

    // Answering.

    /// Starts the clock for the command that was parsed last.
    #[inline]
    pub fn timing(&self, now: Now, family: Option<Family>) -> Timing {
        Timing {
            since: now.mono,
            family,
            place: self.place,
            summary: self.latest,
            row: self.latest_row,
            is_error: false,
        }
    }
    /// Notes for `WAIT` that the cluster has not acknowledged the command of that sequence.
    #[cold]
    pub fn note_failure(&mut self, sequence: u32) {
        self.session.last_write.has_failed |= self.pipeline.may_write(sequence);
    }
    /// Answers at once, behind the earlier answers.
    pub fn say(&mut self, stats: &Stats, say: impl FnOnce(&mut Session, &mut Replies<'_>)) {
        self.pipeline.plan(&mut self.session, stats, |session, out| (say(session, out), Plan::Answered));
    }
    /// Writes what the socket takes.
    #[inline]
    pub fn flush(&mut self) {
        if self.pipeline.write_to(&mut self.stream).is_err() {
            self.on_socket_error();
        }
        if let Phase::Draining { is_shut_down: is_shut_down @ false, .. } = &mut self.phase
            && self.pipeline.is_flushed()
        {
            *is_shut_down = true;
            if self.stream.end_writing().is_err() {
                self.phase = Phase::Closing;
            }
        }
    }

    // Closing.

    /// Closes when all answers are sent.
    pub fn close(&mut self) {
        if matches!(self.phase, Phase::Open) {
            self.phase = Phase::Closing;
        }
    }
    /// A client that has shut down its side still gets the answers to all its commands, as in Redis.
    #[inline]
    pub fn close_if_ended(&mut self) {
        if self.has_input_ended && (self.input.is_empty() || self.may_parse()) {
            self.close();
        }
    }
    /// The client is gone. As in Redis, the commands that were parsed still run: it may not have meant to
    /// read their answers.
    #[cold]
    pub fn on_socket_error(&mut self) {
        if !self.pipeline.has_unstarted() || self.is_broken() {
            return self.abort();
        }
        self.phase = Phase::Closing;
        self.unblock();
        self.pipeline.discard_answers();
        self.pipeline.clear_output();
    }

    /// Closes without waiting for answers.
    pub fn abort(&mut self) {
        self.phase = Phase::Broken;
        self.pipeline.discard_answers();
    }
    #[inline]
    pub fn is_broken(&self) -> bool {
        matches!(self.phase, Phase::Broken)
    }
    /// Whether its certificate would be refused now.
    pub fn is_distrusted(&mut self) -> bool {
        self.stream.standing() == Standing::Distrusted
    }
    /// Begins to close after a protocol error.
    pub fn drain(&mut self, now: Micros) {
        self.phase =
            Phase::Draining { until: now + DRAIN_TIMEOUT, bytes_left: DRAIN_BYTES_MAX, is_shut_down: false };
    }
    /// Ends a drain whose time is up. Returns whether it still drains.
    pub fn continue_drain(&mut self, now: Micros) -> bool {
        if matches!(self.phase, Phase::Draining { until, .. } if until <= now) {
            self.phase = Phase::Closing;
        }
        matches!(self.phase, Phase::Draining { .. })
    }
    #[cold]
    fn discard_input(&mut self, scratch: &mut [u8], mut bytes_max: usize) {
        while let Phase::Draining { bytes_left, .. } = &mut self.phase
            && self.stream.is_readable()
            && bytes_max > 0
        {
            match self.stream.read(scratch) {
                Ok(ReadOutcome::Bytes(count)) if count <= *bytes_left => {
                    *bytes_left -= count;
                    bytes_max = bytes_max.saturating_sub(count);
                }
                Ok(ReadOutcome::Nothing) => {}
                // The client is gone, or does not stop.
                Ok(_) | Err(_) => {
                    self.phase = Phase::Closing;
                    self.stream.pause();
                }
            }
        }
    }
    /// Whether it is to be removed.
    #[inline]
    pub fn is_over(&self) -> bool {
        match self.phase {
            Phase::Open | Phase::Draining { .. } => false,
            Phase::Closing => self.pipeline.is_flushed() && !matches!(self.blocked, Blocked::AdminCall),
            // Other clients wait for the messages of its batch.
            Phase::Broken => !self.pipeline.lanes.has_batch() || !self.pipeline.may_publish(),
        }
    }
    /// Ends TLS in order, before the connection is dropped.
    pub fn say_goodbye(&mut self) {
        self.stream.say_goodbye();
    }
    /// The node stops: answers each command in flight with what is known of it.
    pub fn abandon(&mut self, stats: &Stats) {
        self.pipeline.refuse_all(stats);
        let _ = self.pipeline.write_to(&mut self.stream);
    }

    // Memory.

    pub fn allowance(&self) -> &Allowance {
        &self.allowance
    }
    /// Ends its wait if the budget has given the room.
    pub fn take_grant(&mut self) -> bool {
        self.allowance.take_grant()
    }
    pub fn count_task_arguments(&mut self, count: usize) {
        self.intake.task_bytes = count * ARGUMENT_BYTES;
    }
    /// Memory that its commands hold.
    fn input_bytes(&mut self) -> usize {
        let pipeline = &self.pipeline;
        if pipeline.count() == 0 && matches!(self.blocked, Blocked::No | Blocked::Start) {
            self.intake.free_all(self.input.len(), self.session.multi.held_bytes());
        } else if !matches!(self.blocked, Blocked::Deferred(_)) && !self.session.multi.is_open() {
            self.intake.free_answered(self.input.len(), pipeline.first_sequence(), pipeline.next_sequence());
        }
        self.intake.held_bytes() + self.parser.argument_count() * ARGUMENT_BYTES
    }
    /// Finds out how much more may be read, and asks the budget if that is little.
    #[cold]
    fn renew_credit(&mut self, now: Now) {
        let held = self.input_bytes();
        let room = self.allowance.bytes_max(Side::Input).saturating_sub(held);
        let is_anonymous = self.session.login().is_none();
        if room < CREDIT_BYTES_MIN && !is_anonymous && !matches!(self.blocked, Blocked::Start) {
            let missing = self.parser.missing_bytes(self.input.len());
            let step = missing.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
            let is_needed = room == 0 && (self.is_idle() || self.stall_watch == StallWatch::ReadsAhead);
            self.allowance.expect(Side::Input, missing.saturating_sub(step));
            let urgency = if is_needed { Urgency::Needed } else { Urgency::Optional };
            if !self.allowance.grow_to(Side::Input, held + step, urgency) && is_needed {
                self.intake.begin_wait(now.wall);
            }
        }
        // The commands of a client that has not logged in are short, and it gets nothing of the budget.
        let bytes_max =
            if is_anonymous { SHARE_BYTES + CREDIT_BYTES_MIN } else { self.allowance.bytes_max(Side::Input) };
        self.intake.set_credit(bytes_max.saturating_sub(held));
        self.intake.is_starved = self.intake.credit() == 0;
    }
    /// Whether an answer of that size can be taken without asking the budget.
    #[inline]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.pipeline.output_bytes() + bytes <= self.allowance.bytes_max(Side::Output)
            && !self.pipeline.has_deferred()
    }
    /// Makes room for `bytes` more of answers. `is_next`: no earlier command is in flight.
    pub fn make_room(&mut self, bytes: usize, is_next: bool) -> bool {
        let needed = self.pipeline.output_bytes() + bytes;
        let urgency =
            if is_next && self.pipeline.backlog() == 0 { Urgency::Needed } else { Urgency::Optional };
        needed <= self.allowance.bytes_max(Side::Output)
            // More answers follow, most often.
            || (bytes < SHARE_BYTES && self.allowance.grow_to(Side::Output, needed + SHARE_BYTES, Urgency::Optional))
            || self.allowance.grow_to(Side::Output, needed, urgency)
    }
    /// Whether the answer to a read of a batch can be kept without waiting for room.
    #[inline]
    pub fn admit_from_batch(&mut self, bytes: usize) -> bool {
        bytes <= TINY_BYTES || self.make_room(bytes, false)
    }

    /// Whether the reply to the command of that sequence is to be encoded now. If not, its read is deferred.
    #[cold]
    pub fn admit(&mut self, sequence: u32, reply: &Reply, moment: Moment) -> bool {
        self.pipeline.end_deferral(sequence);
        let bytes = self.pipeline.awaited(sequence).map_or(0, |answer| answer.bytes(reply, moment));
        let is_next = sequence == self.pipeline.first_sequence();
        let is_read = is_repeatable(reply) || self.pipeline.read_limit(sequence).is_some();
        let is_admitted = bytes <= TINY_BYTES || !is_read || self.make_room(bytes, is_next);
        if !is_admitted {
            self.defer_read(sequence, bytes);
        }
        is_admitted
    }
    /// A strong key was not read, because the answer needs `bytes`. Returns whether it is repeated when there is room for them.
    #[cold]
    pub fn repeat_with_room(&mut self, sequence: u32, bytes: u32) -> bool {
        let Some(limit) = self.pipeline.read_limit(sequence) else { return false };
        // A little more, for the value may grow meanwhile.
        *limit = bytes.saturating_add(bytes / 8).min(ANSWER_BYTES_MAX);
        let bytes = *limit as usize;
        self.pipeline.end_deferral(sequence);
        self.defer_read(sequence, bytes);
        true
    }
    /// The read of that sequence goes to its shard later: when there is room for `bytes`, or in its turn if they are 0.
    pub fn defer_read(&mut self, sequence: u32, bytes: usize) {
        if self.pipeline.has(sequence) {
            self.pipeline.defer(sequence, bytes);
            self.allowance.is_in_use = true;
        }
    }
    /// Whether a read, its task or a message waits for room, and the client has taken all answers.
    pub fn may_resume(&self) -> bool {
        let is_waiting = self.pipeline.has_unsent_reads()
            || matches!(self.task, TaskState::Paused(_))
            || self.session.subscriptions().is_some_and(|all| all.next_bytes().is_some())
            || self.session.monitor.as_ref().is_some_and(|monitor| monitor.lines.next_bytes().is_some());
        is_waiting && self.pipeline.backlog() == 0
    }
    /// Whether it has unsent answers or uses the budget.
    #[inline]
    pub fn needs_settling(&self) -> bool {
        self.allowance.is_in_use || self.pipeline.output_bytes() > 0
    }
    /// Gives back what it no longer needs, at the end of a turn. `is_ready`: it continues in the next one, and keeps its
    /// credit. Returns whether it had no room to read and has some now.
    #[cold]
    pub fn settle(&mut self, now: Now, is_ready: bool) -> bool {
        let (held, credit) = (self.input_bytes(), if is_ready { self.intake.credit() } else { 0 });
        self.allowance.expect(Side::Input, self.parser.missing_bytes(self.input.len()));
        self.allowance.shrink_to(Side::Input, held + credit);
        self.intake.set_credit(credit);
        self.parser.trim();
        self.settle_output();
        let mut has_new_credit = false;
        if !self.allowance.is_waiting() && std::mem::take(&mut self.intake.is_starved) && self.may_read() {
            self.renew_credit(now);
            has_new_credit = !self.intake.is_starved;
        }
        self.intake.forget_wait(self.has_input());
        self.allowance.is_in_use =
            self.allowance.taken_bytes() > 0 || self.allowance.is_waiting() || self.has_work();
        if !self.allowance.is_in_use {
            self.allowance.rest();
        }
        has_new_credit
    }
    fn settle_output(&mut self) {
        let (held, backlog) = (self.pipeline.output_bytes(), self.pipeline.backlog());
        self.allowance.grow_to(Side::Output, held, Urgency::Forced);
        let reads_ahead = self.stall_watch == StallWatch::ReadsAhead;
        let is_near_limit = held >= SHARE_BYTES - PAUSE_MARGIN_BYTES;
        if self.has_input_waiting && reads_ahead && backlog < self.input.len().min(WINDOW_BYTES) {
            // The answers to writes are smaller than the commands that they replace.
            self.allowance.grow_to(Side::Output, held + STEP_BYTES_MAX, Urgency::Optional);
        } else if self.has_input_waiting && backlog == 0 && self.is_idle() && is_near_limit {
            // These are answers in a `MULTI`, which stay until `EXEC` is parsed.
            self.allowance.grow_to(Side::Output, held + SHARE_BYTES, Urgency::Needed);
        } else {
            self.allowance.shrink_to(Side::Output, held);
        }
    }
}
