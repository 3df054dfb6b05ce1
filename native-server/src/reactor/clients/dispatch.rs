//! Reads the commands of one connection at a time, and starts what each command's plan says. The [`Dispatcher`] is the
//! state that this changes beside the connection and the outbox.

use super::{Connections, repeated_puts};
use crate::command::{
    AdminCall, Answer, CommandId, Plan, Session, Task, Verb, find, is_strong, is_wait, plan, plan_plain,
    with_room,
};
use crate::reactor::connection::{
    Blocked, Connection, Deferred, Effect, Pending, QUEUED_BYTES_MAX, Queued, Timing, Work, take_silence,
};
use crate::reactor::context::{Context, TaskEvent, TaskOrigin};
use crate::reactor::ids::Waiter;
use crate::reactor::large::{LargeWrites, large_bytes};
use crate::reactor::mailbox::Caller;
use crate::reactor::read_turns::{ReadSize, Reader};
use crate::reactor::shared::bump;
use crate::reactor::stats::{Family, Stats};
use crate::reactor::work_list::WorkList;
use crate::resp::{Args, Limits, Replies, Step};
use bytes::Bytes;
use kvorum_core::base::{Micros, PartitionId, hash_key};
use kvorum_core::data::Op;
use kvorum_core::value;
use std::io::ErrorKind;

/// Bytes read from one client in one turn; the rest waits for the next.
const TURN_BYTES: usize = 256 << 10;

/// What is done with commands.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Those that need data get `-LOADING`.
    #[default]
    Loading,
    Serving,
    /// No more are read.
    Stopping,
}

#[derive(Default)]
pub struct Dispatcher {
    pub mode: Mode,
    /// Connections to flush at the end of the turn.
    pub dirty: WorkList,
    /// Connections that had to stop parsing or reading, and may continue.
    pub ready: WorkList,
    pub large: LargeWrites,
    /// Commands answered in this turn.
    pub answered: Vec<Timing>,
    /// Commands started in this turn.
    pub command_count: u32,
    /// Connections that are closing after a protocol error.
    draining: Vec<u32>,
    limits: Limits,
}

impl Dispatcher {
    /// Reads, parses and starts the commands of a client, until there are no more or it must wait.
    pub fn serve(&mut self, cx: &mut Context<'_>, connection: &mut Connection) {
        let (mut scratch, mut bytes_left) = (std::mem::take(&mut cx.scratch), TURN_BYTES);
        connection.begin_serving();
        loop {
            if !connection.input.is_empty() {
                self.parse_buffered(cx, connection);
            }
            if self.mode == Mode::Stopping {
                connection.stop_reading();
            }
            if bytes_left == 0 || !connection.prepare_read(cx.now) {
                break;
            }
            match connection.read(cx.now, &mut scratch) {
                Ok([]) => {}
                Ok(bytes) => {
                    bytes_left = bytes_left.saturating_sub(bytes.len());
                    let used =
                        if connection.input.is_empty() { self.parse(cx, connection, bytes) } else { 0 };
                    if used < bytes.len() {
                        let is_next = connection.may_parse();
                        connection.input.receive(&bytes[used..], is_next);
                    }
                }
                Err(error) => {
                    // Only TLS fails with this kind.
                    if error.kind() == ErrorKind::InvalidData {
                        let address = connection.session.info.addr.ip();
                        let line = format!("no TLS connection with client {address}: {error}");
                        cx.shared.settings.access.log_refusal(line);
                    }
                    connection.abort();
                }
            }
        }
        if connection.may_start_queued() {
            let was_stopped = !connection.may_parse();
            self.start_queued(cx, connection);
            if was_stopped && connection.may_parse() {
                self.parse_buffered(cx, connection);
            }
        }
        if connection.end_serving(&mut scratch, bytes_left) {
            self.ready.add(connection.place());
        }
        // Also without an answer: the event may have said that the socket is writable again.
        self.dirty.add(connection.place());
        cx.scratch = scratch;
    }

    /// Parses the commands in the receive buffer.
    pub fn parse_buffered(&mut self, cx: &mut Context<'_>, connection: &mut Connection) {
        loop {
            let (bytes, from) = connection.input.take_next();
            let used = self.parse(cx, connection, &bytes[from..]);
            connection.input.put_back(bytes, from + used);
            if !(connection.may_parse() && connection.input.refill()) {
                return;
            }
        }
    }

    /// Parses whole commands from the start of `bytes`. Returns how many bytes it has consumed.
    fn parse(&mut self, cx: &mut Context<'_>, connection: &mut Connection, bytes: &[u8]) -> usize {
        let mut at = 0;
        while at < bytes.len() && connection.may_parse() {
            let limits =
                if connection.session.login().is_some() { &self.limits } else { &Limits::OF_STRANGERS };
            match connection.parser.parse(&bytes[at..], limits) {
                Step::More { consumed } => {
                    at += consumed;
                    break;
                }
                Step::Command { consumed } => {
                    let arguments = connection.parser.lend();
                    if (!connection.pipeline.queue.is_empty()
                        && !may_be_planned_early(arguments.of(&bytes[at..])))
                        || (connection.pipeline.count() > 0 && is_wait(arguments.of(&bytes[at..])))
                    {
                        connection.block(Blocked::Deferred(Deferred::Unparsed));
                    } else if self.mode != Mode::Loading {
                        self.command(cx, connection, arguments.of(&bytes[at..]));
                        at += consumed;
                    } else if answer_while_loading(cx, connection, arguments.of(&bytes[at..])) {
                        at += consumed;
                    }
                    connection.parser.take_back(arguments);
                }
                Step::Nothing { consumed } => at += consumed,
                Step::Oversize { consumed, .. } if self.mode == Mode::Loading => {
                    at += consumed;
                    connection.say(&Stats::default(), say_loading);
                }
                Step::Oversize { consumed, bytes, bytes_max } => {
                    at += consumed;
                    let why = format!(
                        "not done: a command or argument of {bytes} bytes; at most {bytes_max} are taken"
                    );
                    connection.say(&cx.shared.stats, |session, out| session.refuse("ERR", &why, out));
                }
                Step::Malformed(why) => {
                    connection.say(&cx.shared.stats, |_, out| out.error("ERR", &why));
                    connection.drain(cx.now.mono);
                    self.draining.push(connection.place());
                    return bytes.len();
                }
            }
        }
        connection.session.info.note_command(connection.latest_row, cx.now.wall);
        at
    }

    fn command(&mut self, cx: &mut Context<'_>, connection: &mut Connection, args: Args<'_>) {
        self.command_count += 1;
        if let Some((command, op, answer)) = plan_plain(args, &connection.session) {
            bump(&cx.counters.commands[command.index()].received, 1);
            connection.latest_row = Some(command.into());
            if command == CommandId::SET {
                note_write(cx, connection, None);
            }
            connection.latest.set(Some(command), args);
            return self.ask_or_defer(cx, connection, op, answer);
        }
        // What was published before the command comes before its answer.
        if connection.session.subscriptions().is_some() || connection.session.tracking.is_some() {
            self.deliver(cx, connection);
            if connection.is_broken() {
                return;
            }
        }
        let (stats, now_ms) = (&cx.shared.stats, cx.now.wall.as_millis());
        let ((command, row), what) =
            connection.pipeline.plan(&mut connection.session, stats, |session, out| {
                let begin = out.position();
                let (command, what) = plan(args, session, cx, now_ms, out);
                let row = command.map(|command| command.spec().row_for(args.get(1)));
                if row.is_some() || !session.is_sentinel() {
                    cx.counters.count_command(row, args.len(), out.error_at(begin));
                }
                ((command, row), what)
            });
        connection.latest_row = row;
        match &what {
            _ if !command.is_some_and(|command| command.spec().may_write) => {}
            Plan::Ask { op: Op::Put { w, .. } | Op::Delete { w, .. }, .. } => note_write(cx, connection, *w),
            Plan::Ask { .. } => note_write(cx, connection, None),
            Plan::Run(task) if task.step().is_none_or(|step| step.may_write()) => {
                note_write(cx, connection, None)
            }
            _ => {}
        }
        connection.latest.set(command, args);
        connection.pipeline.set_gathered(connection.session.multi.answer_bytes());
        match what {
            Plan::Answered | Plan::Pushed => {
                self.answered.extend(command.map(|_| connection.timing(cx.now, None)))
            }
            Plan::Wait(admin_call) => begin_admin_call(cx, connection, *admin_call),
            Plan::AnsweredAndClose => connection.close(),
            Plan::HangUp => {
                connection.abort();
                cx.notices.hung_up_on_http(cx.now.mono, connection.session.info.addr);
            }
            Plan::Ask { op, .. } if connection.read_size.may_be_large() && needs_room(&op) => {
                with_room(&op).into_iter().for_each(|task| run_or_defer(cx, connection, task));
            }
            Plan::Ask { op, answer } => self.ask_or_defer(cx, connection, op, answer),
            Plan::Run(task) => {
                connection.count_task_arguments(args.len());
                run_or_defer(cx, connection, task);
            }
        }
    }

    /// Starts the deferred command of a connection, if all commands before it are answered.
    pub fn start_deferred(&mut self, cx: &mut Context<'_>, connection: &mut Connection) {
        match connection.take_deferred() {
            Some(Deferred::Request(op, answer)) => self.ask_or_defer(cx, connection, op, answer),
            Some(Deferred::Task(task)) => run_or_defer(cx, connection, task),
            Some(Deferred::Unparsed) | None => {}
        }
    }

    /// Starts a request, unless it has to wait for an earlier one of its key, or for its turn with a large value.
    #[inline(always)] // Saves copies of the request.
    fn ask_or_defer(&mut self, cx: &mut Context<'_>, connection: &mut Connection, op: Op, answer: Answer) {
        let (place, hash) = (connection.place(), op.key().map_or(0, |key| hash_key(key) as u32));
        let (mut effect, large) = (Effect::of(&op), large_bytes(&op));
        if effect == Effect::Change && is_kept_in_order(&op, &connection.session, cx) {
            effect = Effect::Write;
        }
        let is_repeated = effect == Effect::Write
            && connection.pipeline.is_writing(hash)
            && !is_strong(&connection.session, cx);
        let waits = is_repeated
            || !connection.pipeline.queue.is_empty()
            || connection.pipeline.must_wait(effect, hash);
        if if waits {
            !may_queue(&op, &answer)
        } else {
            large > 0 && !self.large.may_begin(cx.now.mono, place, large)
        } {
            return connection.block(Blocked::Deferred(Deferred::Request(op, answer)));
        }
        if cx.throttled.is_on() && effect.writes() {
            throttle(cx, connection, &op);
        }
        let (protocol, keyspace) = (connection.session.protocol, connection.session.keyspace);
        let is_silent = take_silence(&mut connection.session);
        let timing = connection.timing(cx.now, Some(Family::of(&op)));
        let read = match &op {
            Op::Get { key, r } if r.is_some() || !connection.latest.has_key(key) => {
                Some(Box::new(Op::Get { key: Bytes::copy_from_slice(key), r: *r }))
            }
            Op::Run(_) if effect == Effect::Read => Some(Box::new(op.clone())),
            _ => None,
        };
        let pending = Pending::Request { answer, timing, protocol, is_silent, effect, hash, keyspace, read };
        let sequence = connection.pipeline.push(pending);
        if waits {
            return queue_request(cx, connection, sequence, op, (effect, hash));
        }
        if large > 0 {
            connection.pipeline.add_large(sequence, large);
        }
        send(cx, connection, sequence, op, (effect, hash));
    }

    /// Lists a connection that has got an answer for flushing, and for continuing if it waited for that.
    #[inline(always)]
    pub fn after_answer(&mut self, connection: &Connection) {
        self.dirty.add(connection.place());
        if connection.may_start_deferred() || connection.may_start_queued() || connection.may_continue() {
            self.ready.add(connection.place());
        }
    }

    /// Closes a connection at the end of this turn, without its answers.
    pub fn abort(&mut self, connection: &mut Connection) {
        connection.abort();
        self.dirty.add(connection.place());
    }

    /// Closes the connections that have had their time to read a protocol error.
    pub fn end_drains(&mut self, now: Micros, connections: &mut Connections) {
        self.draining.retain(|place| {
            let Some(connection) = connections.get_mut(*place as usize) else { return false };
            let is_draining = connection.continue_drain(now);
            if !is_draining {
                self.dirty.add(*place);
            }
            is_draining
        });
    }
}

/// Notes for `WAIT` that a write begins, with its own `W` if it has one.
#[inline(always)]
fn note_write(cx: &Context<'_>, connection: &mut Connection, votes: Option<u8>) {
    let session = &mut connection.session;
    session.last_write.has_failed &= connection.pipeline.count() > 0;
    if let Some(view) = &cx.view {
        session.last_write.begin(&view.topology, session.keyspace, votes);
    }
}

/// Sends the request of a command to its shard. The hash is that of its key.
#[inline(always)] // Saves copies of the request.
pub fn send(
    cx: &mut Context<'_>,
    connection: &mut Connection,
    sequence: u32,
    op: Op,
    (effect, hash): (Effect, u32),
) {
    connection.pipeline.begin(effect, hash);
    if effect.writes() {
        cx.recent_writes.add(connection.place(), hash);
    }
    if connection.read_size.may_be_large() && matches!(op, Op::Get { .. }) {
        connection.defer_read(sequence, 0);
        return request_deferred_reads(cx, connection);
    }
    let (waiter, since) =
        (Waiter::Client { connection: connection.place(), sequence }, since_of(cx, connection, &op));
    cx.request(waiter, (connection.session.keyspace, op), since);
}

/// Since when the client of a request that starts now may have given up on it.
#[inline(always)]
pub fn since_of(cx: &Context<'_>, connection: &Connection, op: &Op) -> Option<Micros> {
    connection
        .unread_since(cx.now)
        .filter(|since| !cx.ignores_pause(connection.session.keyspace, *since) || connection.has_hung_up())
        .or_else(|| Some(connection.disconnect.as_ref()?.since(op)))
}

#[cold]
fn throttle(cx: &mut Context<'_>, connection: &mut Connection, op: &Op) {
    if let Some(until) = cx.throttled.book(cx.shared, cx.now.mono, Reader::Client(connection.place()), op) {
        connection.block(Blocked::Throttled { since: cx.now, until });
    }
}

/// Whether a command does nothing while it is planned that a queued one could notice, and shows nothing of one.
#[inline(never)]
fn may_be_planned_early(args: Args<'_>) -> bool {
    use Verb::*;
    find(args.get(0)).is_some_and(|spec| {
        matches!(
            spec.verb,
            Data | Multi | Exec | Eval | EvalSha | EvalRo | EvalShaRo | Publish | SPublish | Ping | Echo
        )
    })
}

/// A later `EXEC` needs the answer of a `WATCH` before it is sent.
#[inline(never)]
fn may_queue(op: &Op, answer: &Answer) -> bool {
    op.carried_bytes() <= QUEUED_BYTES_MAX && !matches!(answer, Answer::Watched(_) | Answer::Explained)
}

/// The partition of a key, if it has a journal.
fn journal_of(cx: &Context<'_>, session: &Session, key: &[u8]) -> Option<PartitionId> {
    cx.view.as_ref().filter(|_| is_strong(session, cx)).map(|view| view.partition_of(session.keyspace, key))
}

/// Queues a request that has to wait, unless it is a put that can take the place of the one before it.
#[inline(never)]
fn queue_request(
    cx: &mut Context<'_>,
    connection: &mut Connection,
    sequence: u32,
    op: Op,
    (effect, hash): (Effect, u32),
) {
    let pipeline = &connection.pipeline;
    if pipeline.queue.is_empty()
        && !pipeline.must_wait(effect, hash)
        && repeated_puts::combine(cx, connection, sequence, &op)
    {
        return;
    }
    let is_call = matches!(op, Op::Get { .. } | Op::Put { context: None, .. } | Op::Run(_));
    let partition = op.key().filter(|_| is_call).and_then(|key| journal_of(cx, &connection.session, key));
    let (bytes, work) = (op.carried_bytes(), Work::Request(op, effect, hash));
    connection.pipeline.queue.waiting.push_back(Queued {
        sequence,
        partition,
        bytes,
        writes: effect.writes(),
        work,
    });
}

/// Whether a change need not wait for earlier writes of its key, so that they share a step and a sync. A shard keeps the changes of
/// a strong key in order. Those that answer with the value wait anyway, because one message carries all answers of a step.
#[inline(never)]
fn is_kept_in_order(op: &Op, session: &Session, cx: &Context<'_>) -> bool {
    is_strong(session, cx) && op.only_call().is_none_or(|call| call.effect != value::Effect::Exchanges)
}

/// Whether a request answers with data that it removes or replaces. It cannot be repeated if there is no room for that.
fn needs_room(op: &Op) -> bool {
    op.only_call().is_some_and(|call| match call.effect {
        value::Effect::Takes => true,
        // Large writes take turns already, and hold room for their own value.
        value::Effect::Exchanges => large_bytes(op) == 0,
        _ => false,
    })
}

/// Queues a small step or message. Starts any other task, unless it has to wait for earlier commands.
fn run_or_defer(cx: &mut Context<'_>, connection: &mut Connection, mut task: Box<Task>) {
    task.set_keyspace(connection.session.keyspace);
    let (step, message) = (task.step(), task.publication().filter(|_| connection.pipeline.count() > 0));
    let bytes =
        step.map(|step| step.message_bytes() as usize).or(message.map(|message| message.byte_count()));
    if let Some(bytes @ ..=QUEUED_BYTES_MAX) = bytes {
        let partition = step.and_then(|step| journal_of(cx, &connection.session, step.key()));
        let writes = step.is_some_and(|step| step.may_write());
        if let Some(step) = step.filter(|_| writes && cx.throttled.is_on()) {
            throttle(cx, connection, &Op::Run(Box::new(step.clone())));
        }
        let sequence = push_task(cx, connection, step.map(|_| Family::Other));
        return connection.pipeline.queue.waiting.push_back(Queued {
            sequence,
            partition,
            bytes,
            writes,
            work: Work::Task(task),
        });
    }
    if connection.pipeline.count() > 0 {
        return connection.block(Blocked::Deferred(Deferred::Task(task)));
    }
    if cx.publishing.is_behind() && task.may_publish() {
        cx.publishing.add_waiting(connection.place());
        return connection.block(Blocked::Deferred(Deferred::Task(task)));
    }
    if let Some(publication) = task.publication() {
        let count = cx.publishing.publish(cx.shared, publication.clone());
        return connection.say(&cx.shared.stats, |_, out| out.integer(count as i64));
    }
    let sequence = push_task(cx, connection, Some(Family::Other));
    start_task(cx, connection, sequence, task);
}

/// Gives the task that was planned last its place among the answers.
fn push_task(cx: &Context<'_>, connection: &mut Connection, family: Option<Family>) -> u32 {
    let (protocol, is_silent) = (connection.session.protocol, take_silence(&mut connection.session));
    connection.pipeline.push(Pending::Task { timing: connection.timing(cx.now, family), protocol, is_silent })
}

/// Starts the task of the first command that is not answered.
pub fn start_task(cx: &mut Context<'_>, connection: &mut Connection, sequence: u32, task: Box<Task>) {
    connection.set_paused_task(None);
    let since = connection.unread_since(cx.now);
    let origin = TaskOrigin {
        since,
        is_awaited: since.is_some() && !connection.has_hung_up(),
        disconnect: connection.disconnect.clone(),
        read_size: connection.read_size,
    };
    cx.out.tasks.push_back(TaskEvent::Start { task, connection: connection.place(), sequence, origin });
}

/// Hands an admin call to the admin thread. The client's next commands wait for its end.
#[cold]
fn begin_admin_call(cx: &Context<'_>, connection: &mut Connection, admin_call: AdminCall) {
    connection.block(Blocked::AdminCall);
    let caller = Caller { address: connection.session.info.address, since: cx.shared.clock.now() };
    if cx.shared.admin_calls.send((caller, admin_call)).is_err() {
        connection.abort();
    }
}

/// Sends the deferred reads of a connection to their shards, as far as they have room or their turn.
#[cold]
pub fn request_deferred_reads(cx: &mut Context<'_>, connection: &mut Connection) {
    let place = connection.place();
    while let Some((sequence, bytes)) = connection.pipeline.next_deferred() {
        let is_first = connection.read_size == ReadSize::UNKNOWN && connection.pipeline.count() == 1;
        let may_begin = match bytes {
            0 => cx.read_turns.may_begin(Reader::Client(place), is_first),
            _ => connection.make_room(bytes, sequence == connection.pipeline.first_sequence()),
        };
        let Some(read) = may_begin.then(|| connection.pipeline.repeat(sequence)).flatten() else { return };
        cx.request_deferred(Waiter::Client { connection: place, sequence }, read, connection.read_size);
    }
}

/// Answers a command while the node reads its data; statistics do not count it. Returns false for a login that cannot be
/// checked yet. That one waits for the node, because clients do not repeat a login.
#[cold]
#[inline(never)]
fn answer_while_loading(cx: &Context<'_>, connection: &mut Connection, args: Args<'_>) -> bool {
    // `PING` gets `-LOADING` too, because clients send it to learn whether the node can be used. `WATCH` reads versions.
    let needs_data = find(args.get(0))
        .is_some_and(|spec| matches!(spec.verb, Verb::Ping | Verb::Watch) || !spec.has_flag("loading"));
    let ((), what) = connection.pipeline.plan(&mut connection.session, &Stats::default(), |session, out| {
        if !needs_data || session.login().is_none() {
            match plan(args, session, cx, cx.now.wall.as_millis(), out).1 {
                Plan::Ask { .. } | Plan::Run(_) => {}
                what => return ((), what),
            }
        }
        (say_loading(session, out), Plan::Answered)
    });
    match what {
        Plan::Wait(_) => connection.block(Blocked::Start),
        Plan::AnsweredAndClose | Plan::HangUp => connection.close(),
        _ => {}
    }
    !matches!(what, Plan::Wait(_))
}

/// In the words of Redis, by which clients know that it is worth waiting.
fn say_loading(session: &mut Session, out: &mut Replies<'_>) {
    session.refuse("LOADING", "Redis is loading the dataset in memory", out);
}
