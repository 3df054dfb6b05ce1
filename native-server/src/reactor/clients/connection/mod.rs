//! A client connection: its socket, its buffers, and the memory that it holds. The core's machine, `commands`, decides when
//! its commands start and in which order they are answered, and `driver` performs that.
//!
//! Two states say what it may do: [`Phase`], how far it is from its close, and [`Blocked`], what its next command waits
//! for. A command is read only as far as there is room for it. A connection waits for the
//! [budget](crate::shared::budget) only if neither its own requests nor its client will make room.
//!
//! `input` and `output` are the buffers. `intake` counts the memory that commands hold, and `allowance` is what the connection
//! may hold.

mod allowance;
mod input;
mod intake;
mod output;

mod driver;

pub use driver::Blocked;

use crate::command::{Plan, Session, Summary};
use crate::host::resp::{Parser, Replies};
use crate::host::stream::{ReadOutcome, Standing, Stream, has_hung_up, unacknowledged_bytes};
use crate::reactor::context::Context;
use crate::reactor::flow::ReadSize;
use crate::reactor::node::{Stats, Timing};
use crate::shared::budget::{Account, SHARE_BYTES, Urgency};
use allowance::{Allowance, Side};
use driver::{Client, ClientDriver};
use input::Input;
use intake::{ARGUMENT_BYTES, Intake};
use kvorum_core::base::{Micros, Now};
use kvorum_core::command::{InputPosition, Pause, WINDOW_BYTES};
use kvorum_core::data::Presence;
use output::Output;
use slab::Slab;
use std::io;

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
/// After a protocol error, input is discarded for at most so long and so many bytes.
const DRAIN_TIMEOUT: Micros = Micros::from_secs(1);
const DRAIN_BYTES_MAX: usize = 64 << 20;

/// The core's machine of a connection.
pub type Commands = kvorum_core::command::Connection<Timing, Output>;

/// The connections of a data thread. The key of each is its *place*.
pub type Connections = Slab<Box<Connection>>;

/// The connection at a place, unless another client has taken that place since.
pub fn find(connections: &mut Connections, place: u32, id: u64) -> Option<&mut Connection> {
    connections.get_mut(place as usize).map(Box::as_mut).filter(|found| found.client.session.info.id == id)
}

pub struct Connection {
    pub commands: Commands,
    pub client: Client,
    pub parser: Parser,
    /// What was received and is not parsed yet.
    pub input: Input,
    pub stall_watch: StallWatch,
    phase: Phase,
    /// The client sends no more, and all its bytes are read.
    has_input_ended: bool,
    /// The place of its task, if that waits for room.
    paused_task: Option<u32>,
    /// What a task or a `MULTI` holds for an answer.
    gathered_bytes: usize,
    /// It was last served with input left that it could not parse yet.
    has_input_waiting: bool,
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
        let client = Client {
            session,
            latest: Summary::NONE,
            latest_row: None,
            read_size: ReadSize::UNKNOWN,
            large: Vec::new(),
            place,
            stream,
            blocked: Blocked::No,
            allowance: Allowance::new(account),
        };
        Connection {
            commands: Commands::new(sequence),
            client,
            parser: Parser::default(),
            input: Input::default(),
            stall_watch: StallWatch::Off,
            phase: Phase::Open,
            has_input_ended: false,
            paused_task: None,
            gathered_bytes: 0,
            has_input_waiting: false,
            intake: Intake::default(),
        }
    }

    /// Calls the core's machine with its driver.
    #[inline(always)]
    pub fn drive<'c, T>(
        &mut self,
        cx: &mut Context<'c>,
        call: impl FnOnce(&mut Commands, &mut ClientDriver<'_, 'c>) -> T,
    ) -> T {
        call(&mut self.commands, &mut ClientDriver { cx, client: &mut self.client })
    }

    #[inline]
    pub fn place(&self) -> u32 {
        self.client.place
    }

    // What it waits for.

    pub fn blocked(&self) -> &Blocked {
        &self.client.blocked
    }
    pub fn block(&mut self, by: Blocked) {
        debug_assert!(matches!(self.client.blocked, Blocked::No | Blocked::Start), "blocked twice");
        self.client.blocked = by;
    }
    pub fn unblock(&mut self) {
        self.client.blocked = Blocked::No;
    }
    /// Ends the wait that was to last `until` then; false if it has no such wait.
    pub fn end_throttling(&mut self, now: Now, until: Micros) -> bool {
        let Blocked::Throttled { since, until: own } = self.client.blocked else { return false };
        if own == until {
            self.unblock();
            if Pause::between(since, now).is_some() {
                self.begin_wait(since);
                self.client.allowance.is_in_use = true;
            }
        }
        own == until
    }

    /// The node leaves the client's input unread from this time. The core has to know that, because a hang-up arrives
    /// behind that input, and so may be as old as the wait.
    fn begin_wait(&mut self, since: Now) {
        self.intake.begin_wait();
        self.commands.set_held_since(Some(since.wall));
    }

    /// Whether it is the turn of a command that waits, and its client takes the answers.
    #[inline(always)] // Runs several times for each command.
    pub fn may_start_queued(&self) -> bool {
        self.commands.is_queued_due() && !self.is_broken() && (self.backlog() == 0 || self.has_margin())
    }
    /// Notes the place of its task if that waits for room, or that it does not.
    pub fn set_paused_task(&mut self, paused: Option<u32>) {
        self.paused_task = paused;
        self.client.allowance.is_in_use |= paused.is_some();
    }
    pub fn take_paused_task(&mut self) -> Option<u32> {
        self.paused_task.take()
    }
    #[inline(always)] // Runs for each command.
    pub fn may_parse(&self) -> bool {
        matches!((&self.phase, &self.client.blocked), (Phase::Open, Blocked::No))
            && self.commands.takes_commands()
            && self.has_margin()
    }
    #[inline(always)]
    fn has_margin(&self) -> bool {
        self.commands.answers.held_bytes() + PAUSE_MARGIN_BYTES
            <= self.client.allowance.bytes_max(Side::Output)
    }
    /// Whether it had to stop parsing, and need not wait any more.
    #[inline]
    pub fn may_continue(&self) -> bool {
        self.has_input_waiting && self.may_parse()
    }
    /// Whether more may be read if there is room for it: to be parsed now, or to be kept for later.
    #[inline]
    fn may_read(&self) -> bool {
        let kept_bytes_max = || match (&self.client.blocked, self.stall_watch) {
            (Blocked::Start, _) => SHARE_BYTES,
            (_, StallWatch::ReadsAhead) => READ_AHEAD_BYTES_MAX,
            _ => 0,
        };
        self.may_parse() || (matches!(self.phase, Phase::Open) && self.input.len() < kept_bytes_max())
    }
    /// Whether there may be more to parse.
    #[inline]
    fn has_input(&self) -> bool {
        self.client.stream.is_readable() || !self.input.is_empty()
    }
    /// Whether the client may have sent commands that have not started.
    #[inline]
    pub fn has_unstarted(&self) -> bool {
        self.has_input() || self.commands.has_unstarted()
    }
    /// Whether it may have sent commands that are not answered.
    pub fn has_work(&self) -> bool {
        self.commands.answers.count() > 0 || self.has_unstarted()
    }
    /// Whether it waits for nothing but its client.
    pub fn is_idle(&self) -> bool {
        self.commands.answers.count() == 0
            && !self.commands.has_deferred()
            && matches!(self.client.blocked, Blocked::No)
    }

    /// Returns whether the client has closed its side. It asks the system, which knows that before the next poll.
    pub fn presence(&self) -> Presence {
        match self.commands.is_client_gone() || has_hung_up(&self.client.stream) {
            true => Presence::Gone,
            false => Presence::Connected,
        }
    }

    // Reading.

    #[inline]
    pub fn on_event(&mut self, is_read_closed: bool) {
        self.client.stream.on_event(is_read_closed);
    }
    #[inline]
    pub fn begin_serving(&mut self) {
        self.intake.is_starved = false;
    }
    /// Leaves what the socket has unread, unless it is being drained.
    pub fn stop_reading(&mut self) {
        if !matches!(self.phase, Phase::Draining { .. }) {
            self.client.stream.pause();
        }
    }
    /// Whether to [`Connection::read`] now. Asks the budget for room if need be.
    #[inline]
    pub fn prepare_read(&mut self, now: Now) -> bool {
        if !self.client.stream.is_readable() || !self.may_read() {
            return false;
        }
        if self.intake.credit() < CREDIT_BYTES_MIN {
            self.renew_credit(now);
            self.client.allowance.is_in_use |= self.intake.is_starved;
        }
        self.intake.credit() > 0
    }
    /// Reads into `scratch` as far as its credit goes. Returns the bytes, which may be none.
    #[inline]
    pub fn read<'s>(&mut self, now: Now, scratch: &'s mut [u8]) -> io::Result<&'s [u8]> {
        let room = self.intake.credit().min(scratch.len());
        let outcome = self.client.stream.read(&mut scratch[..room])?;
        self.has_input_ended |= outcome == ReadOutcome::End;
        let ReadOutcome::Bytes(count) = outcome else { return Ok(&[]) };
        self.intake.received += count as u64;
        self.commands.on_read(now);
        Ok(&scratch[..count])
    }
    /// Returns whether there is more to read at once. A draining connection first discards up to `bytes_max`.
    #[inline]
    pub fn end_serving(&mut self, scratch: &mut [u8], bytes_max: usize) -> bool {
        self.close_if_ended();
        if matches!(self.phase, Phase::Draining { .. }) {
            self.discard_input(scratch, bytes_max);
        }
        if !self.has_input() {
            self.commands.on_input_drained();
        }
        self.has_input_waiting = self.has_input() && !self.may_parse();
        self.client.stream.is_readable()
            && (self.may_read() && !self.intake.is_starved || matches!(self.phase, Phase::Draining { .. }))
    }
    /// How many bytes have been read, and whether that is all.
    pub fn received(&self) -> (u64, bool) {
        (self.intake.received, self.has_input_ended)
    }
    /// How many bytes have been read, and how many the socket has taken.
    pub fn moved_bytes(&self) -> (u64, u64) {
        (self.intake.received, self.commands.answers.buffer.taken)
    }
    /// How many bytes have arrived at the client, as the system says.
    pub fn delivered_bytes(&self) -> u64 {
        self.commands.answers.buffer.taken.wrapping_sub(unacknowledged_bytes(&self.client.stream))
    }

    // Answering.

    /// Plans a command, and counts the error if `plan` answers with one.
    #[inline]
    pub fn plan<V>(
        &mut self,
        stats: &Stats,
        plan: impl FnOnce(&mut Session, &mut Replies<'_>) -> (V, Plan),
    ) -> (V, Plan) {
        self.commands.answers.plan(&mut self.client.session, |session, out| {
            let begin = out.position();
            let (value, plan) = plan(session, out);
            stats.count_if_error(out, begin);
            let written = plan.written();
            ((value, plan), written)
        })
    }
    /// Answers at once, behind the earlier answers.
    pub fn say(&mut self, stats: &Stats, say: impl FnOnce(&mut Session, &mut Replies<'_>)) {
        self.plan(stats, |session, out| (say(session, out), Plan::Answered));
    }

    /// Bytes of answers that the socket has not taken.
    #[inline]
    pub fn backlog(&self) -> usize {
        self.commands.answers.buffer.unsent_bytes()
    }

    /// Whether all commands are answered, and all answers sent.
    pub fn is_flushed(&self) -> bool {
        self.commands.answers.count() == 0 && self.backlog() == 0
    }

    /// Writes what the socket takes.
    #[inline]
    pub fn flush(&mut self) {
        if self.commands.answers.buffer.write_to(&mut self.client.stream).is_err() {
            self.on_socket_error();
        }
        let input = InputPosition {
            planned: self.intake.received - self.input.len() as u64,
            arrived: (!self.client.stream.is_readable()).then_some(self.intake.received),
        };
        self.commands.on_flushed(&mut self.client.session, input);
        if matches!(self.phase, Phase::Draining { is_shut_down: false, .. })
            && self.is_flushed()
            && let Phase::Draining { is_shut_down, .. } = &mut self.phase
        {
            *is_shut_down = true;
            if self.client.stream.end_writing().is_err() {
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
    /// Reading has failed, so the client is gone, and sends no more.
    #[cold]
    pub fn on_read_error(&mut self) {
        self.has_input_ended = true;
        self.client.stream.pause();
        self.on_socket_error();
    }

    /// The client is gone. The connection stays for as long as the core has commands of it to run.
    #[cold]
    fn on_socket_error(&mut self) {
        let has_input = matches!(self.phase, Phase::Open) && self.has_input();
        if self.is_broken() || !self.commands.on_socket_error(has_input) {
            return self.abort();
        }
        if matches!(self.phase, Phase::Draining { .. }) {
            self.phase = Phase::Closing;
        }
        self.commands.answers.buffer.clear();
    }

    /// Closes without waiting for answers.
    pub fn abort(&mut self) {
        self.phase = Phase::Broken;
        self.commands.discard_answers();
    }
    #[inline]
    pub fn is_broken(&self) -> bool {
        matches!(self.phase, Phase::Broken)
    }
    /// Whether its certificate would be refused now.
    pub fn is_distrusted(&mut self) -> bool {
        self.client.stream.standing() == Standing::Distrusted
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
            && self.client.stream.is_readable()
            && bytes_max > 0
        {
            match self.client.stream.read(scratch) {
                Ok(ReadOutcome::Bytes(count)) if count <= *bytes_left => {
                    *bytes_left -= count;
                    bytes_max = bytes_max.saturating_sub(count);
                }
                Ok(ReadOutcome::Nothing) => {}
                // The client is gone, or does not stop.
                Ok(_) | Err(_) => {
                    self.phase = Phase::Closing;
                    self.client.stream.pause();
                }
            }
        }
    }
    /// Whether it is to be removed.
    #[inline]
    pub fn is_over(&self) -> bool {
        match self.phase {
            Phase::Open | Phase::Draining { .. } => false,
            Phase::Closing => self.is_flushed() && !matches!(self.client.blocked, Blocked::AdminCall),
            // Other clients wait for the messages of its batch.
            Phase::Broken => !self.commands.awaits_messages(),
        }
    }
    /// Ends TLS in order, before the connection is dropped.
    pub fn say_goodbye(&mut self) {
        self.client.stream.say_goodbye();
    }
    /// The node stops: answers each command in flight with what is known of it.
    pub fn abandon(&mut self, cx: &mut Context<'_>) {
        self.drive(cx, |commands, driver| commands.abandon(driver));
        let _ = self.commands.answers.buffer.write_to(&mut self.client.stream);
    }

    // Memory.

    pub fn allowance(&self) -> &Allowance {
        &self.client.allowance
    }
    /// Ends its wait if the budget has given the room.
    pub fn take_grant(&mut self) -> bool {
        self.client.allowance.take_grant()
    }
    pub fn count_task_arguments(&mut self, count: usize) {
        self.intake.task_bytes = count * ARGUMENT_BYTES;
    }
    /// Memory that its commands hold.
    fn input_bytes(&mut self) -> usize {
        let (answers, is_deferred) = (&self.commands.answers, self.commands.has_deferred());
        if answers.count() == 0 && !is_deferred && matches!(self.client.blocked, Blocked::No | Blocked::Start)
        {
            self.intake.free_all(self.input.len(), self.client.session.multi.held_bytes());
        } else if !is_deferred && !self.client.session.multi.is_open() {
            self.intake.free_answered(self.input.len(), answers.first_sequence(), answers.next_sequence());
        }
        self.intake.held_bytes() + self.parser.argument_count() * ARGUMENT_BYTES
    }
    /// Finds out how much more may be read, and asks the budget if that is little.
    #[cold]
    fn renew_credit(&mut self, now: Now) {
        let held = self.input_bytes();
        let room = self.client.allowance.bytes_max(Side::Input).saturating_sub(held);
        let is_anonymous = self.client.session.login().is_none();
        if room < CREDIT_BYTES_MIN && !is_anonymous && !matches!(self.client.blocked, Blocked::Start) {
            let missing = self.parser.missing_bytes(self.input.len());
            let step = missing.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
            let is_needed = room == 0 && (self.is_idle() || self.stall_watch == StallWatch::ReadsAhead);
            self.client.allowance.expect(Side::Input, missing.saturating_sub(step));
            let urgency = if is_needed { Urgency::Needed } else { Urgency::Optional };
            if !self.client.allowance.grow_to(Side::Input, held + step, urgency) && is_needed {
                self.begin_wait(now);
            }
        }
        // The commands of a client that has not logged in are short, and it gets nothing of the budget.
        let bytes_max = if is_anonymous {
            SHARE_BYTES + CREDIT_BYTES_MIN
        } else {
            self.client.allowance.bytes_max(Side::Input)
        };
        self.intake.set_credit(bytes_max.saturating_sub(held));
        self.intake.is_starved = self.intake.credit() == 0;
    }
    /// Makes room for `bytes` more of answers. `is_next`: no earlier command is in flight.
    pub fn make_room(&mut self, bytes: usize, is_next: bool) -> bool {
        let is_needed = is_next && self.backlog() == 0;
        self.client.allowance.make_room(self.commands.answers.held_bytes(), bytes, is_needed)
    }

    /// Notes what a task or a `MULTI` holds for an answer.
    #[inline]
    pub fn set_gathered(&mut self, bytes: usize) {
        self.commands.answers.reserve(&mut self.gathered_bytes, bytes);
    }

    /// Whether a read, its task or a message waits for room, and the client has taken all answers.
    pub fn may_resume(&self) -> bool {
        let is_waiting = self.commands.has_unsent_reads()
            || self.paused_task.is_some()
            || self.client.session.subscriptions().is_some_and(|all| all.next_bytes().is_some())
            || self
                .client
                .session
                .monitor
                .as_ref()
                .is_some_and(|monitor| monitor.lines.next_bytes().is_some());
        is_waiting && self.backlog() == 0
    }
    /// Whether it has unsent answers or uses the budget.
    #[inline]
    pub fn needs_settling(&self) -> bool {
        self.client.allowance.is_in_use
            || self.commands.answers.held_bytes() > 0
            || self.commands.has_unsent_reads()
    }
    /// Gives back what it no longer needs, at the end of a turn. `is_ready`: it continues in the next one, and keeps its
    /// credit. Returns whether it had no room to read and has some now.
    #[cold]
    pub fn settle(&mut self, now: Now, is_ready: bool) -> bool {
        let (held, credit) = (self.input_bytes(), if is_ready { self.intake.credit() } else { 0 });
        self.client.allowance.expect(Side::Input, self.parser.missing_bytes(self.input.len()));
        self.client.allowance.shrink_to(Side::Input, held + credit);
        self.intake.set_credit(credit);
        self.parser.trim();
        self.settle_output();
        let mut has_new_credit = false;
        if !self.client.allowance.is_waiting()
            && std::mem::take(&mut self.intake.is_starved)
            && self.may_read()
        {
            self.renew_credit(now);
            has_new_credit = !self.intake.is_starved;
        }
        if !self.has_input() || self.intake.is_past_wait() {
            self.commands.set_held_since(None);
        }
        self.client.allowance.is_in_use =
            self.client.allowance.taken_bytes() > 0 || self.client.allowance.is_waiting() || self.has_work();
        if !self.client.allowance.is_in_use {
            self.client.allowance.rest();
        }
        has_new_credit
    }
    fn settle_output(&mut self) {
        let (held, backlog) = (self.commands.answers.held_bytes(), self.backlog());
        self.client.allowance.grow_to(Side::Output, held, Urgency::Forced);
        let reads_ahead = self.stall_watch == StallWatch::ReadsAhead;
        let is_near_limit = held >= SHARE_BYTES - PAUSE_MARGIN_BYTES;
        if self.has_input_waiting && reads_ahead && backlog < self.input.len().min(WINDOW_BYTES) {
            // The answers to writes are smaller than the commands that they replace.
            self.client.allowance.grow_to(Side::Output, held + STEP_BYTES_MAX, Urgency::Optional);
        } else if self.has_input_waiting && backlog == 0 && self.is_idle() && is_near_limit {
            // These are answers in a `MULTI`, which stay until `EXEC` is parsed.
            self.client.allowance.grow_to(Side::Output, held + SHARE_BYTES, Urgency::Needed);
        } else {
            self.client.allowance.shrink_to(Side::Output, held);
        }
    }
}
