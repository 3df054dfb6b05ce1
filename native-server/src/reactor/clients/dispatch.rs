//! Reads, parses and plans the commands of one connection at a time, and hands them to the core's machine of that
//! connection. The [`Dispatcher`] is the state that this changes beside the connection and the outbox.

use super::connection::{Blocked, Connection, Connections};
use super::held::HeldAnswers;
use crate::command::{AdminCall, CommandId, Plan, Session, Verb, find, plan, plan_plain};
use crate::host::resp::{Args, Limits, Replies, Step};
use crate::reactor::context::Context;
use crate::reactor::flow::WorkList;
use crate::reactor::node::{Caller, Stats, bump};
use kvorum_core::base::Micros;
use kvorum_core::command::Route;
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
    pub held: HeldAnswers,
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
                    cx.is_now_stale = true;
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
                    let address = connection.client.session.info.addr.ip();
                    let line = format!("no TLS connection with client {address}: {error}");
                    cx.shared.settings.access.log_refusal(line);
                    connection.abort();
                }
                Err(_) => connection.on_read_error(),
            }
        }
        if connection.may_start_queued() {
            let was_stopped = !connection.may_parse();
            while connection.may_start_queued()
                && connection.drive(cx, |commands, driver| commands.start_queued(driver))
            {
                self.after_answer(connection);
            }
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
            let limits = if connection.client.session.login().is_some() {
                &self.limits
            } else {
                &Limits::OF_STRANGERS
            };
            match connection.parser.parse(&bytes[at..], limits) {
                Step::More { consumed } => {
                    at += consumed;
                    break;
                }
                Step::Command { consumed } => {
                    let arguments = connection.parser.lend();
                    let args = arguments.of(&bytes[at..]);
                    let verb = || find(args.get(0)).map(|spec| spec.verb);
                    // A command that may not be planned yet stays in the buffer, and `may_parse` is false until its turn.
                    if connection.commands.may_plan(&connection.client.session, args, verb) {
                        if self.mode != Mode::Loading {
                            self.command(cx, connection, args);
                            at += consumed;
                        } else if answer_while_loading(cx, connection, args) {
                            at += consumed;
                        }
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
        connection.client.session.info.note_command(connection.client.latest_row, cx.now.wall);
        at
    }

    fn command(&mut self, cx: &mut Context<'_>, connection: &mut Connection, args: Args<'_>) {
        self.command_count += 1;
        if let Some((command, op, answer)) =
            plan_plain(args, &mut connection.client.session, cx.view.as_deref())
        {
            bump(&cx.counters.commands[command.index()].received, 1);
            connection.client.latest_row = Some(command.into());
            connection.client.latest.set(Some(command), args);
            if !cx.shared.settings.monitors.is_empty() {
                show_to_monitors(cx, &connection.client.session, command, args);
            }
            let may_write = command == CommandId::SET;
            return connection
                .drive(cx, |commands, driver| commands.submit_request(driver, op, answer, may_write));
        }
        cx.refresh_now();
        // What was published before the command comes before its answer.
        if connection.client.session.subscriptions().is_some() || connection.client.session.tracking.is_some()
        {
            super::messages::deliver(cx, connection, &mut self.dirty);
            if connection.is_broken() {
                return;
            }
        }
        let (stats, now_ms) = (&cx.shared.stats, cx.now.wall.as_millis());
        let sequence = connection.commands.answers.next_sequence();
        let ((command, row), what) = connection.plan(stats, |session, out| {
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
        connection.client.latest_row = row;
        self.held.on_planned(cx, connection, sequence);
        connection.client.latest.set(command, args);
        connection.set_gathered(connection.client.session.multi.answer_bytes());
        let may_write = command.is_some_and(|command| command.spec().may_write);
        let mut submit = |connection: &mut Connection, route| {
            connection.drive(cx, |commands, driver| commands.submit(driver, route, may_write))
        };
        match what {
            Plan::Answered | Plan::Pushed => {
                cx.answered.extend(command.map(|_| connection.client.timing(cx.now, None)))
            }
            Plan::Wait(admin_call) => begin_admin_call(cx, connection, *admin_call),
            Plan::AnsweredAndClose => connection.close(),
            Plan::HangUp => {
                connection.abort();
                cx.notices.hung_up_on_http(cx.now.mono, connection.client.session.info.addr);
            }
            Plan::Ask { op, answer } => submit(connection, Route::Ask { op, answer }),
            Plan::Run(task) => {
                connection.count_task_arguments(args.len());
                submit(connection, Route::Run(task));
            }
        }
    }

    /// Lists a connection that has got an answer for flushing, and for continuing if it waited for that.
    #[inline(always)]
    pub fn after_answer(&mut self, connection: &Connection) {
        self.dirty.add(connection.place());
        if connection.commands.is_deferred_due() || connection.may_start_queued() || connection.may_continue()
        {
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

/// Hands an admin call to the admin thread. The client's next commands wait for its end.
#[cold]
fn begin_admin_call(cx: &Context<'_>, connection: &mut Connection, admin_call: AdminCall) {
    connection.block(Blocked::AdminCall);
    let caller = Caller { address: connection.client.session.info.address, since: cx.shared.clock.now() };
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
    let ((), what) = connection.plan(&Stats::default(), |session, out| {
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
