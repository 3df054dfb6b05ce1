//! Reads the commands of one connection at a time, and starts what each command's plan says. The [`Dispatcher`] is the
//! state that this changes beside the connection and the outbox.

use super::held::HeldAnswers;
use super::requests::{publish_next, start_task};
use super::{Connections, batches, queued};
use crate::command::{
    AdminCall, Answer, CommandId, Plan, Session, Task, Verb, find, is_wait, plan, plan_plain, scope_of,
    with_room,
};
use crate::host::resp::{Args, Limits, Replies, Step};
use crate::reactor::connection::{
    Blocked, Connection, Deferred, Effect, Pending, Queued, Timing, take_silence,
};
use crate::reactor::context::Context;
use crate::reactor::large::{LargeWrites, large_bytes};
use crate::reactor::mailbox::Caller;
use crate::reactor::read_turns::Reader;
use crate::reactor::shared::bump;
use crate::reactor::stats::{Family, Stats};
use crate::reactor::work_list::WorkList;
use kvorum_core::base::{Micros, hash_key};
use kvorum_core::command::{Scope, Work, is};
use kvorum_core::data::Op;
use kvorum_core::value;
use std::io::ErrorKind;

/// Bytes read from one client in one turn; the rest waits for the next.
const TURN_BYTES: usize = 256 << 10;
/// A larger command is not queued: its connection reads no more until it has started.
const QUEUED_BYTES_MAX: usize = 256 << 10;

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
    pub held: HeldAnswers,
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
                // Only TLS fails with this kind.
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    let address = connection.session.info.addr.ip();
                    let line = format!("no TLS connection with client {address}: {error}");
                    cx.shared.settings.access.log_refusal(line);
                    connection.abort();
                }
                Err(_) => connection.on_socket_error(),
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
                    if connection.pipeline.count() > 0
                        && waits_for_earlier(connection, arguments.of(&bytes[at..]))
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
            if !cx.shared.settings.monitors.is_empty() {
                show_to_monitors(cx, &connection.session, command, args);
            }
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
        let sequence = connection.pipeline.next_sequence();
        let ((command, row), what) =
            connection.pipeline.plan(&mut connection.session, stats, |session, out| {
                let begin = out.position();
                let (command, what) = plan(args, session, cx, now_ms, out);
                let row = command.map(|command| command.spec().row_for(args.get(1)));
                if row.is_some() || !session.is_sentinel() {
                    cx.counters.count_command(row, args.len(), out.error_at(begin));
                }
                // A command that is refused may be a mistyped one with a password.
                if !cx.shared.settings.monitors.is_empty()
                    && let Some(command) = command.filter(|_| out.error_at(begin).is_none())
                {
                    show_to_monitors(cx, session, command, args);
                }
                ((command, row), what)
            });
        connection.latest_row = row;
        self.held.on_planned(cx, connection, sequence);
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

    /// Starts the waiting commands whose turn has come.
    #[inline(never)]
    fn start_queued(&mut self, cx: &mut Context<'_>, connection: &mut Connection) {
        while connection.may_start_queued() {
            if cx.publishing.is_behind() && connection.pipeline.may_publish() {
                return cx.publishing.add_waiting(connection.place());
            }
            if publish_next(cx, connection, &mut self.answered) {
                self.after_answer(connection);
            } else if connection.pipeline.is_batch_due() {
                return batches::start(cx, connection);
            } else {
                return queued::start(cx, connection);
            }
        }
    }

    /// Starts or queues a request, unless it has a large value and has to wait.
    #[inline(always)] // Saves copies of the request.
    fn ask_or_defer(&mut self, cx: &mut Context<'_>, connection: &mut Connection, op: Op, answer: Answer) {
        let (scope, effect, large) = (scope_of(&connection.session, cx), Effect::of(&op), large_bytes(&op));
        let (mut hash, mut waits) = (0, false);
        let is_deferred = if scope == Scope::Nothing {
            hash = op.key().map_or(0, |key| hash_key(key) as u32);
            waits = !connection.pipeline.queue.is_empty() || queued::must_wait(connection, effect, hash);
            waits && op.carried_bytes() > QUEUED_BYTES_MAX
        } else {
            // It must not hold its turn among the large writes while it waits in a lane.
            let pipeline = &connection.pipeline;
            large > 0
                && !(pipeline.has_no_requests() && pipeline.lanes.is_free_for(scope, &op, pipeline.window()))
        };
        if is_deferred || (large > 0 && !self.large.may_begin(cx.now.mono, connection.place(), large)) {
            return connection.block(Blocked::Deferred(Deferred::Request(op, answer)));
        }
        if cx.throttled.is_on() && effect.writes() {
            throttle(cx, connection, &op);
        }
        let (protocol, keyspace) = (connection.session.protocol, connection.session.keyspace);
        let is_silent = take_silence(&mut connection.session);
        let timing = connection.timing(cx.now, Some(Family::of(&op)));
        let pending =
            Pending::Request { answer, timing, protocol, is_silent, effect, hash, keyspace, read: None };
        let sequence = connection.pipeline.push(pending);
        if large > 0 {
            connection.pipeline.add_large(sequence, large);
        }
        if scope != Scope::Nothing {
            connection.pipeline.lanes.push(sequence, scope, Work::Request(op));
            if large > 0 {
                batches::start(cx, connection);
            }
        } else if waits {
            queued::push(cx, connection, Queued { sequence, op, hash });
        } else {
            queued::send(cx, connection, sequence, op, hash);
        }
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

#[cold]
fn show_to_monitors(cx: &Context<'_>, session: &Session, command: CommandId, args: Args<'_>) {
    if !session.is_sentinel() {
        let (shared, sender) = (cx.shared, (session.keyspace, session.info.addr));
        shared
            .settings
            .monitors
            .show((command.spec(), args), sender, cx.now.wall, |monitor| shared.wake(monitor));
    }
}

#[cold]
fn throttle(cx: &mut Context<'_>, connection: &mut Connection, op: &Op) {
    if let Some(until) = cx.throttled.book(cx.shared, cx.now.mono, Reader::Client(connection.place()), op) {
        connection.block(Blocked::Throttled { since: cx.now, until });
    }
}

/// Whether a command is planned only when all earlier ones are answered.
#[inline(always)]
fn waits_for_earlier(connection: &Connection, args: Args<'_>) -> bool {
    let has_queued = || connection.pipeline.has_queued() || connection.pipeline.has_unstarted();
    !matches!(args.get(0), b"GET" | b"get" | b"SET" | b"set")
        && (is_wait(args) || (has_queued() && !may_be_planned_early(args, &connection.session)))
}

/// Whether a command does nothing while it is planned that a queued one could notice, and shows nothing of one.
#[inline(never)]
fn may_be_planned_early(args: Args<'_>, session: &Session) -> bool {
    use Verb::*;
    find(args.get(0)).is_some_and(|spec| match spec.verb {
        Data | Object | XGroup | XInfo | Keys | DbSize | RandomKey | FlushDb => true,
        Multi | Exec | Discard | Watch | Unwatch | Eval | EvalSha | EvalRo | EvalShaRo => true,
        Publish | SPublish | Ping | Echo | Asking => true,
        Select => value::integer(args.get(1)) == Some(session.keyspace.0.into()),
        Client => is(args.get(1), "caching") || is(args.get(1), "reply"),
        _ => false,
    })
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
    let scope = scope_of(&connection.session, cx);
    if let Some(step) = task.step()
        && scope != Scope::Nothing
        && step.message_bytes() as usize <= QUEUED_BYTES_MAX
    {
        if cx.throttled.is_on() && step.may_write() {
            throttle(cx, connection, &Op::Run(Box::new(step.clone())));
        }
        let sequence = push_task(cx, connection, Some(Family::Other));
        return connection.pipeline.lanes.push(sequence, scope, Work::Task(task));
    }
    if let Some(message) = task.publication()
        && connection.pipeline.count() > 0
        && message.byte_count() <= QUEUED_BYTES_MAX
    {
        let sequence = push_task(cx, connection, None);
        return connection.pipeline.queue_message(sequence, message.clone());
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

/// Hands an admin call to the admin thread. The client's next commands wait for its end.
#[cold]
fn begin_admin_call(cx: &Context<'_>, connection: &mut Connection, admin_call: AdminCall) {
    connection.block(Blocked::AdminCall);
    let caller = Caller { address: connection.session.info.address, since: cx.shared.clock.now() };
    if cx.shared.admin_calls.send((caller, admin_call)).is_err() {
        connection.abort();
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
