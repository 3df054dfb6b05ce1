//! A client's connection as a state machine: commands in, requests and answers out. The server and the
//! simulator drive the same one. It knows no socket, no parser and no memory budget.
//!
//! For each command the driver asks [`Connection::may_plan`], plans it through [`Answers::plan`], and hands
//! its route to [`Connection::submit`]. After input or replies it calls [`Connection::start_deferred`] and
//! [`Connection::start_queued`] if they are due. A *queued* command waits for its key or its journal, and later
//! commands are still taken. A *deferred* one waits until all earlier ones are answered, and none is taken meanwhile.
//!
//! | part | its rule |
//! | --- | --- |
//! | `answers` | answers leave in the order of the commands |
//! | `key_order` | in an available keyspace, the requests for one key keep their order |
//! | `lanes` | in a strong keyspace, the commands of one journal keep their order, and travel in batches |
//! | this file | a task that is not one step runs alone, and a `PUBLISH` follows the commands before it |
//! | `crossing` | a pipeline whose order sharding would break is counted |
//! | `reads` | a read is repeated if there is no room for its answer |
//! | `polls`, `sender`, `running` | after a pause or a hang-up, a waiting write replaces nothing newer |

mod polls;

mod sender;

mod running;

mod driver;

mod answers;
pub(crate) mod lanes;

mod crossing;
mod key_order;
mod reads;

pub use answers::{Answers, KeyAccess, WINDOW_BYTES, Written};
pub use driver::{Buffer, CommandKind, Driver, Label, Limits};
pub use key_order::large_bytes;
pub use polls::{Pause, Polls, SLEEP_MAX};
pub use running::{RunningTask, Ticket};
pub use sender::Origin;

use super::answer::{Answer, NOT_BEGUN, is_unacknowledged, refuse, reply_bytes, tells_size, unanswered};
use super::args::Args;
use super::cluster_client::InputPosition;
use super::error::is;
use super::publication::Publication;
use super::reply::Replies;
use super::route::{Route, with_room};
use super::scope::Scope;
use super::session::Session;
use super::task::{Interruption, Task};
use super::verb::Verb;
use crate::base::{Micros, Now};
use crate::data::{Op, Refusal, Reply};
use crate::value::Effect;
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use answers::{Open, WINDOW_MAX};
use crossing::Crossing;
use key_order::{KeyOrder, Waiting};
use lanes::{Batch, Finished, Lanes, Start, Work};
use reads::{DeferredReads, has_room_for, keep_read};
use sender::{Sender, key_hash};

/// A larger command is not queued. Its connection takes no more commands until it has started.
const QUEUED_BYTES_MAX: usize = 256 << 10;

/// A command that starts when all earlier ones are answered.
#[derive(Debug)]
enum Deferred {
    /// The driver still has its words, and offers them again.
    Unplanned,
    /// Its route, and whether it may write.
    Planned(Route, bool),
}

/// The commands of one client, from their planning to their answers. `L` is the driver's [`Label`],
/// and `B` its [`Buffer`].
#[derive(Debug)]
pub struct Connection<L, B> {
    /// The commands in flight and their answers.
    pub answers: Answers<L, B>,
    keys: KeyOrder,
    lanes: Lanes,
    crossing: Crossing,
    /// Each `PUBLISH` that waits for the answers of earlier commands, with its sequence.
    messages: VecDeque<(u32, Publication)>,
    reads: DeferredReads,
    sender: Sender,
    deferred: Option<Deferred>,
    /// The first command runs as a task.
    has_task: bool,
    /// The socket has failed or is being closed, so answers cannot be sent.
    is_unheard: bool,
    /// The room that is reserved for the answers of the batches in flight.
    batch_bytes: usize,
}

impl<L: Label, B: Buffer> Connection<L, B> {
    /// Returns a connection whose first command gets this sequence.
    pub fn new(first_sequence: u32) -> Self {
        Connection {
            answers: Answers::new(first_sequence),
            keys: KeyOrder::default(),
            lanes: Lanes::default(),
            crossing: Crossing::default(),
            messages: VecDeque::new(),
            reads: DeferredReads::default(),
            sender: Sender::default(),
            deferred: None,
            has_task: false,
            is_unheard: false,
            batch_bytes: 0,
        }
    }

    /// Whether the driver may offer the next command.
    #[inline(always)] // Runs for each command.
    pub fn takes_commands(&self) -> bool {
        let count = self.answers.count();
        (count < self.answers.window() || (count < WINDOW_MAX && self.has_queued()))
            && self.deferred.is_none()
            && !self.has_task
            && !self.reads.has_unsent()
    }

    /// Whether a later command on keys would go through a queue.
    #[inline]
    fn has_queued(&self) -> bool {
        self.keys.first_waiting().is_some() || !self.lanes.is_empty()
    }

    /// Whether a command has not started, or may have to start again.
    #[inline]
    pub fn has_unstarted(&self) -> bool {
        self.deferred.is_some()
            || self.keys.first_waiting().is_some()
            || !self.messages.is_empty()
            || self.lanes.has_unstarted()
    }

    /// Returns the sequences of the commands that wait for their turn. They are surely not done.
    pub fn waiting(&self) -> impl Iterator<Item = u32> {
        let messages = self.messages.iter().map(|(sequence, _)| *sequence);
        self.lanes.waiting().chain(self.keys.waiting()).chain(messages)
    }

    /// Whether a command waits until all earlier ones are answered.
    #[inline]
    pub fn has_deferred(&self) -> bool {
        self.deferred.is_some()
    }

    /// The route of that command, if it is planned. It has no sequence yet.
    pub fn deferred_route(&self) -> Option<&Route> {
        if let Some(Deferred::Planned(route, _)) = &self.deferred { Some(route) } else { None }
    }

    /// Whether a read waits for [`Connection::resume_reads`].
    #[inline]
    pub fn has_unsent_reads(&self) -> bool {
        self.reads.has_unsent()
    }

    /// Whether a batch is in flight, and messages for other clients may depend on its reply.
    pub fn awaits_messages(&self) -> bool {
        self.lanes.has_batch() && self.may_publish()
    }

    fn may_publish(&self) -> bool {
        !self.messages.is_empty() || self.lanes.may_publish()
    }

    // Commands.

    /// Returns whether the next command may be planned now. If not, the driver keeps its words, and offers
    /// them again when the connection takes commands. `verb` is `None` for an unknown command.
    #[inline(always)] // Runs for each command.
    pub fn may_plan(
        &mut self,
        session: &Session,
        args: Args<'_>,
        verb: impl FnOnce() -> Option<Verb>,
    ) -> bool {
        let name = args.get(0);
        if self.answers.count() == 0 || matches!(name, b"GET" | b"get" | b"SET" | b"set") {
            return true;
        }
        let is_early = self.has_queued() || self.has_unstarted();
        let may_plan = !(is(name, "wait") || is(name, "waitaof"))
            && (!is_early || verb().is_some_and(|verb| verb.may_be_planned_early(args, session.keyspace)));
        if !may_plan {
            self.deferred = Some(Deferred::Unplanned);
        }
        may_plan
    }

    /// Takes the command that was planned last. `may_write`: it writes, or runs commands that may.
    #[inline]
    pub fn submit(&mut self, driver: &mut impl Driver<Label = L>, route: Route, may_write: bool) {
        match route {
            // The reply to such a request cannot be had again, so it runs as a task, which asks for room first.
            Route::Ask { op, .. } if driver.reads_take_turns() && returns_removed_data(&op) => {
                if let Some(task) = with_room(&op) {
                    self.submit(driver, Route::Run(task), may_write);
                }
            }
            Route::Ask { op, answer } => self.submit_request(driver, op, answer, may_write),
            Route::Run(mut task) => {
                if let Some(difference) = task.difference.take() {
                    let keyspace = driver.session().keyspace;
                    driver.count_difference(keyspace, *difference);
                }
                if may_write && task.step().is_none_or(|step| step.may_write()) {
                    self.note_write(driver, None);
                }
                self.start_task(driver, task, may_write);
            }
        }
    }

    /// [`Connection::submit`] for a command that is one request, and returns no data that it removes.
    #[inline(always)] // Saves copies of the request.
    pub fn submit_request(
        &mut self,
        driver: &mut impl Driver<Label = L>,
        op: Op,
        answer: Answer,
        may_write: bool,
    ) {
        if may_write {
            let votes = if let Op::Put { w, .. } | Op::Delete { w, .. } = op { w } else { None };
            self.note_write(driver, votes);
        }
        self.start_request(driver, op, answer, may_write);
    }

    /// Notes for `WAIT` that a write begins, with its own `W` if it has one.
    #[inline(always)]
    fn note_write(&self, driver: &mut impl Driver, votes: Option<u8>) {
        let (session, view) = driver.session_and_view();
        session.last_write.has_failed &= self.answers.count() > 0;
        if let Some(view) = view {
            session.last_write.begin(&view.topology, session.keyspace, votes);
        }
    }

    /// Sends, queues or defers a request.
    #[inline(always)] // Saves copies of the request.
    fn start_request(
        &mut self,
        driver: &mut impl Driver<Label = L>,
        op: Op,
        answer: Answer,
        may_write: bool,
    ) {
        let (scope, access, large) = (scope_of(driver), KeyAccess::of(&op), large_bytes(&op));
        if self.is_unheard && access == KeyAccess::READ {
            return;
        }
        let (mut hash, mut waits) = (0, false);
        let is_deferred = if scope == Scope::Nothing {
            hash = key_hash(&op);
            waits = self.keys.must_wait(access, hash);
            waits && op.carried_bytes() > QUEUED_BYTES_MAX
        } else {
            // A large write must not hold its turn among those of other clients while it waits in a lane.
            (large > 0 && !(self.keys.is_idle() && self.lanes.is_free_for(scope, &op, self.answers.window())))
                || !self.lanes.takes(scope)
        };
        if is_deferred || (large > 0 && !driver.may_write_large(self.answers.next_sequence(), large)) {
            self.deferred = Some(Deferred::Planned(Route::Ask { op, answer }, may_write));
            return;
        }
        if access.writes && driver.is_throttling() {
            driver.throttle(&op);
        }
        if scope == Scope::Keyspace {
            self.count_crossing(driver, &op, access.writes);
        }
        let open =
            Open { answer: Some(answer), access, hash, ..open(driver, CommandKind::Request(&op), may_write) };
        let may_share = waits && (open.is_silent || open.answer == Some(Answer::Ok));
        let sequence = self.answers.push(open);
        if scope != Scope::Nothing {
            self.lanes.push(sequence, scope, Work::Request(op));
            if large > 0 {
                self.start_batches(driver);
            }
        } else if waits {
            self.keys.push(driver, Waiting { sequence, op, hash, may_share });
        } else {
            self.keys.begin(access, hash);
            self.send(driver, sequence, op);
        }
    }

    /// Follows the requests of a pipeline in a single keyspace, before each gets its sequence.
    #[inline(always)]
    fn count_crossing(&mut self, driver: &mut impl Driver, op: &Op, writes: bool) {
        if self.answers.count() == 0 {
            self.crossing = Crossing::default();
        }
        if writes && let Some(difference) = self.crossing.on_write(op) {
            let keyspace = driver.session().keyspace;
            driver.count_difference(keyspace, difference);
        }
    }

    /// Queues a small step or message. Any other task starts when all earlier commands are answered.
    fn start_task(&mut self, driver: &mut impl Driver<Label = L>, mut task: Box<Task>, may_write: bool) {
        task.set_keyspace(driver.session().keyspace);
        // A task keeps its place among all slots.
        self.crossing = Crossing::default();
        let (scope, is_first) = (scope_of(driver), self.answers.count() == 0);
        if let Some(step) = task.step()
            && scope != Scope::Nothing
            && self.lanes.takes(scope)
            && step.message_bytes() as usize <= QUEUED_BYTES_MAX
        {
            if driver.is_throttling() && step.may_write() {
                driver.throttle(&Op::Run(Box::new(step.clone())));
            }
            let sequence = self.answers.push(open(driver, CommandKind::Task, may_write));
            // The messages of a task go out when it ends, and must not pass a `PUBLISH` that waits.
            if driver.session().cluster.is_some() && (self.messages.is_empty() || !task.may_publish()) {
                self.lanes.push_unordered(sequence, task);
            } else {
                self.lanes.push(sequence, scope, Work::Task(task));
            }
        } else if let Some(message) = task.publication()
            && !is_first
            && message.byte_count() <= QUEUED_BYTES_MAX
        {
            let sequence = self.answers.push(open(driver, CommandKind::Message, may_write));
            self.messages.push_back((sequence, message.clone()));
        } else if !is_first || driver.holds_back(|| task.may_publish()) {
            self.deferred = Some(Deferred::Planned(Route::Run(task), may_write));
        } else if let Some(message) = task.publication() {
            let count = driver.publish(message.clone());
            self.answers.plan(&mut driver.session(), |_, out| (out.integer(count as i64), Written::Answer));
        } else {
            let sequence = self.answers.push(open(driver, CommandKind::Task, may_write));
            self.run(driver, sequence, task);
        }
    }

    /// Whether [`Connection::start_deferred`] has work.
    #[inline]
    pub fn is_deferred_due(&self) -> bool {
        self.deferred.is_some() && self.answers.count() == 0
    }

    /// Starts the deferred command, if all commands before it are answered.
    pub fn start_deferred(&mut self, driver: &mut impl Driver<Label = L>) {
        let is_due = self.is_deferred_due();
        match self.deferred.take_if(|_| is_due) {
            Some(Deferred::Planned(Route::Ask { op, answer }, may_write)) => {
                self.start_request(driver, op, answer, may_write)
            }
            Some(Deferred::Planned(Route::Run(task), may_write)) => self.start_task(driver, task, may_write),
            Some(Deferred::Unplanned) | None => {}
        }
    }

    /// Whether [`Connection::start_queued`] has work.
    #[inline(always)] // Runs several times for each command, and mostly finds nothing that waits.
    pub fn is_queued_due(&self) -> bool {
        let first = self.answers.first_sequence();
        // The first queued request does not wait for a later read, which may itself wait for room.
        self.is_batch_due()
            || (self.keys.first_waiting() == Some(first) && (self.keys.is_idle() || !self.reads.is_empty()))
            || self.messages.front().is_some_and(|(sequence, _)| *sequence == first)
    }

    /// The requests from before a `SELECT` come first.
    #[inline(always)]
    fn is_batch_due(&self) -> bool {
        self.lanes.is_due(self.answers.window()) && self.keys.is_idle()
    }

    /// Starts queued commands whose turn has come. Returns true if it has answered one, so more may be due.
    #[inline(never)]
    pub fn start_queued(&mut self, driver: &mut impl Driver<Label = L>) -> bool {
        if driver.holds_back(|| self.may_publish()) {
            return false;
        }
        if self.publish_next(driver) {
            return true;
        }
        if self.is_batch_due() {
            self.start_batches(driver);
        } else {
            let mut keys = core::mem::take(&mut self.keys);
            keys.start(driver, self.answers.window(), |driver, next| {
                self.send(driver, next.sequence, next.op)
            });
            self.keys = keys;
        }
        false
    }

    /// Sends the first waiting message, if all commands before it are answered. Returns whether it has.
    #[inline]
    fn publish_next(&mut self, driver: &mut impl Driver<Label = L>) -> bool {
        let first = self.answers.first_sequence();
        let Some((_, message)) = self.messages.pop_front_if(|(it, _)| *it == first) else { return false };
        let count = driver.publish(message);
        self.answers.answer(driver, first, 0, |_, _, out| out.integer(count as i64)).is_some()
    }

    fn start_batches(&mut self, driver: &mut impl Driver<Label = L>) {
        if driver.must_read_alone(self.answers.held_bytes()) {
            self.lanes.isolate_next_read();
        }
        let due = self.lanes.take_due(self.answers.window());
        let count = due.iter().map(Batch::count).filter(|count| *count > 1).sum();
        let (room, reserved) =
            driver.room_for_batches(self.answers.held_bytes(), count, self.answers.recent_bytes());
        let reserved = self.batch_bytes + reserved;
        self.answers.reserve(&mut self.batch_bytes, reserved);
        for batch in due {
            let (sequence, answer_bytes_max) = (batch.sequence(), (room * batch.count()) as u32);
            match self.lanes.start(batch, answer_bytes_max) {
                Start::Batch(op) | Start::Alone(Work::Request(op)) => self.send(driver, sequence, op),
                Start::Alone(Work::Task(task)) => self.run(driver, sequence, task),
            }
        }
    }

    /// Sends a request whose turn has come.
    #[inline(always)] // Saves copies of the request.
    fn send(&mut self, driver: &mut impl Driver<Label = L>, sequence: u32, op: Op) {
        if !matches!(op, Op::Put { .. } | Op::Batch(_)) {
            keep_read(&mut self.answers, sequence, &op);
        }
        if driver.reads_take_turns() && matches!(op, Op::Get { .. }) {
            self.reads.defer(&mut self.answers, sequence, 0);
            return self.resume_reads(driver);
        }
        let origin = if self.sender.is_fresh() { Origin::FRESH } else { self.stale_origin(driver, &op) };
        let keyspace = driver.session().keyspace;
        driver.request(sequence, keyspace, op, origin);
    }

    #[cold]
    fn stale_origin(&mut self, driver: &impl Driver, op: &Op) -> Origin {
        self.check_presence(driver);
        self.sender.origin(driver.now(), op)
    }

    /// A client whose commands have waited may have hung up since the last poll.
    fn check_presence(&mut self, driver: &impl Driver) {
        if !self.sender.is_fresh() && !self.sender.is_gone() && driver.has_hung_up() {
            self.sender.hang_up(driver.now(), driver.polls());
        }
    }

    fn run(&mut self, driver: &mut impl Driver<Label = L>, sequence: u32, mut task: Box<Task>) {
        self.has_task = true;
        let (session, view) = driver.session_and_view();
        if let Some(blocking) = task.blocking().filter(|_| session.redirects_waiters(view)) {
            blocking.interrupt(Interruption::Drained);
        }
        self.check_presence(driver);
        let sender = self.sender.lend(driver.now(), driver.polls());
        driver.run(sequence, RunningTask::new(task, sender));
    }

    // Replies.

    /// Takes the reply to a request. Returns false if that was a read, which is repeated.
    #[inline]
    pub fn on_reply(&mut self, driver: &mut impl Driver<Label = L>, sequence: u32, reply: &Reply) -> bool {
        if let Some(batch) = self.lanes.take_batch(sequence) {
            self.end_batch(driver, batch, reply);
            return true;
        }
        if let Reply::Refused(Refusal::AnswerTooLarge(bytes)) = reply
            && self.reads.raise_limit(&mut self.answers, sequence, *bytes)
        {
            return false;
        }
        if is_unacknowledged(reply) {
            self.note_failure(driver, sequence);
        }
        let (moment, bytes) = (driver.moment(), reply_bytes(reply));
        if self.answers.held_bytes() + bytes > driver.room_bytes() || !self.reads.is_empty() {
            // A write that returns a value tells the size as well.
            driver.end_read(sequence, (matches!(reply, Reply::Read(_)) || bytes > 0).then_some(bytes));
            if !self.reads.admit(driver, &mut self.answers, sequence, reply) {
                return false;
            }
        }
        let encode = |answer: Option<&Answer>, view: Option<&_>, out: &mut Replies<'_>| {
            if let Some(answer) = answer {
                answer.encode(reply, moment, view, out);
            }
        };
        if let Some((access, hash)) = self.answers.answer(driver, sequence, bytes, encode) {
            self.keys.end(access, hash);
            self.sender.on_reply(hash, reply, driver.polls());
        }
        self.lanes.on_answered(sequence);
        if self.keys.has_combined() {
            for later in self.keys.take_combined(sequence) {
                self.answers.answer(driver, later, 0, encode);
            }
        }
        driver.count_reply(reply);
        true
    }

    /// The driver has dropped the reply to a read, which had `bytes`. The read is repeated in its turn.
    pub fn on_dropped_reply(&mut self, driver: &mut impl Driver<Label = L>, sequence: u32, bytes: usize) {
        driver.end_read(sequence, Some(bytes));
        self.reads.defer(&mut self.answers, sequence, 0);
    }

    /// Sends the deferred reads that have room or their turn.
    pub fn resume_reads(&mut self, driver: &mut impl Driver<Label = L>) {
        self.reads.send(driver, &mut self.answers);
    }

    /// The answers of a batch that has written are kept with or without room.
    #[inline(never)]
    fn end_batch(&mut self, driver: &mut impl Driver<Label = L>, batch: Batch, reply: &Reply) {
        let reserved =
            if self.lanes.has_batch() { self.batch_bytes.saturating_sub(reply_bytes(reply)) } else { 0 };
        self.answers.reserve(&mut self.batch_bytes, reserved);
        let moment = driver.moment();
        let rest =
            batch.on_reply(reply, moment, &mut |Finished { sequence, reply, mut task, is_repeatable }| {
                while self.publish_next(driver) {}
                let bytes = reply_bytes(reply);
                driver.end_read(sequence, tells_size(reply).then_some(bytes));
                if is_repeatable && !has_room_for(driver, &self.answers, bytes, false) {
                    return false;
                }
                task.iter_mut().for_each(|task| driver.finish(task));
                if is_unacknowledged(reply) {
                    self.note_failure(driver, sequence);
                }
                driver.count_reply(reply);
                self.answers.answer(driver, sequence, bytes, |answer, view, out| {
                    answer.into_iter().for_each(|answer| answer.encode(reply, moment, view, out));
                    task.into_iter().for_each(|task| task.encode(view, out));
                });
                true
            });
        // The driver may drop such a connection now, and its messages would be lost.
        while self.is_unheard && self.publish_next(driver) {}
        self.lanes.end_batch(rest);
    }

    /// Answers a command with the result of its task. Returns false if the command is not in flight.
    pub fn end_task(
        &mut self,
        driver: &mut impl Driver<Label = L>,
        sequence: u32,
        done: &mut RunningTask,
    ) -> bool {
        let RunningTask { task, sender } = done;
        if task.has_failed() {
            self.note_failure(driver, sequence);
        }
        if self
            .answers
            .answer(driver, sequence, task.answer_bytes(), |_, view, out| task.encode(view, out))
            .is_none()
        {
            return false;
        }
        self.has_task = false;
        self.sender.take_back(sender);
        self.lanes.on_answered(sequence);
        true
    }

    /// Notes for `WAIT` that the cluster has not acknowledged a command.
    #[cold]
    fn note_failure(&mut self, driver: &mut impl Driver, sequence: u32) {
        driver.session().last_write.has_failed |=
            self.answers.get(sequence).is_some_and(|open| open.may_write);
    }

    // Pauses and hang-ups.

    /// The driver has read bytes of the client.
    #[inline]
    pub fn on_read(&mut self, now: Now) {
        self.sender.on_read(now);
    }

    /// What the driver reads of the client now may have waited through a pause. `had_input`: the driver had
    /// input of the client left when the pause began.
    pub fn on_pause(&mut self, now: Now, pause: Pause, had_input: bool) {
        self.sender.on_pause(now, pause, had_input || self.has_unstarted() || self.answers.count() > 0);
    }

    /// The driver has offered all commands that have arrived, so later ones have not waited through a pause.
    #[inline]
    pub fn on_input_drained(&mut self) {
        if !self.sender.is_fresh() && !self.has_unstarted() {
            self.sender.forget_pause();
        }
    }

    /// The driver has written to the socket.
    #[inline]
    pub fn on_flushed(&self, session: &mut Session, input: InputPosition) {
        if let Some(cluster) = session.cluster.as_mut().filter(|_| self.answers.buffer.is_sent()) {
            cluster.on_sent(self.answers.first_sequence(), self.answers.next_sequence(), input);
        }
    }

    /// The driver has left input unread since this time on the wall clock, or has caught up with such input.
    pub fn set_held_since(&mut self, since: Option<Micros>) {
        self.sender.set_held_since(since);
    }

    /// Whether the client is known to have hung up.
    pub fn is_client_gone(&self) -> bool {
        self.sender.is_gone()
    }

    /// The client has hung up, or has shut down its side of the connection. Its commands still run, and are
    /// answered, but they replace nothing that others write from now on.
    pub fn hang_up(&mut self, driver: &mut impl Driver<Label = L>) {
        let since = self.sender.hang_up(driver.now(), driver.polls());
        let (first, next) = (self.answers.first_sequence(), self.answers.next_sequence());
        if first < next {
            driver.hang_up(first, next - 1);
        } else if first > next {
            // The sequences have wrapped around.
            driver.hang_up(first, u32::MAX);
            driver.hang_up(0, next);
        }
        if self.has_task {
            driver.hang_up_task(since);
        }
    }

    /// The client's socket has failed. Its commands still run, because it may not have meant to read their
    /// answers. `has_input`: the driver has bytes of it left. Returns false if no command is left to start, so
    /// that the driver may drop the connection.
    pub fn on_socket_error(&mut self, has_input: bool) -> bool {
        self.discard_answers();
        has_input || self.has_unstarted()
    }

    /// Discards the answers of the commands in flight, and skips later reads of single keys.
    pub fn discard_answers(&mut self) {
        self.is_unheard = true;
        self.answers.silence_all();
    }

    /// The node stops: answers each command in flight with what is known of it without a reply.
    pub fn abandon(&mut self, driver: &mut impl Driver<Label = L>) {
        let (first, count) = (self.answers.first_sequence(), self.answers.count() as u32);
        for sequence in self.waiting().collect::<Vec<_>>() {
            self.answers.answer(driver, sequence, 0, |_, _, out| refuse(&NOT_BEGUN, None, out));
        }
        for sequence in (0..count).map(|index| first.wrapping_add(index)) {
            self.answers.release(sequence);
            let is_read = self.answers.get(sequence).is_some_and(|open| open.access == KeyAccess::READ);
            self.answers.answer(driver, sequence, 0, |_, _, out| refuse(&unanswered(!is_read), None, out));
        }
    }
}

#[inline(always)]
fn scope_of(driver: &mut impl Driver) -> Scope {
    let (session, view) = driver.session_and_view();
    Scope::of(view, session.keyspace)
}

/// Describes the command that was planned last, as far as requests and tasks are alike.
#[inline(always)]
fn open<D: Driver>(driver: &mut D, kind: CommandKind<'_>, may_write: bool) -> Open<D::Label> {
    let label = driver.label(kind);
    let session = driver.session();
    Open {
        label,
        answer: None,
        protocol: session.protocol,
        is_silent: session.take_silence(session.reply_mode),
        may_write,
        access: KeyAccess::NONE,
        hash: 0,
        keyspace: session.keyspace,
        read: None,
    }
}

/// Whether a request answers with data that it removes or replaces.
fn returns_removed_data(op: &Op) -> bool {
    op.only_call().is_some_and(|call| match call.effect {
        Effect::Takes => true,
        // Large writes take turns already, and hold room for their own value.
        Effect::Exchanges => large_bytes(op) == 0,
        _ => false,
    })
}
