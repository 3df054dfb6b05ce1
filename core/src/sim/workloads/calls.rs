//! Redis commands that guests send to a simulated cluster. Each is a line of the script, so a run with them can be replayed.
//!
//! A connection runs one command at a time, in order. When its node stops it loses its `MULTI` and its `WATCH`, and keeps its database, as
//! a client library does. The history does not know what a command means, so its checkers leave out the keys that commands write.

use super::Workload;
use super::client::PATIENCE;
use super::connection::{self, Node, Parsed, Waiter, parse};
use super::context::{Context, Pending};
use super::guest::SubmitError;
use super::keys::{RENEWED_MAX, WAY_TO_NODE, outcome_code};
use crate::base::trace::{Kind, push_string};
use crate::base::{BTreeMap, BTreeSet, KeyspaceId, Micros, Random};
use crate::command::{Interruption, Multi, OwnedArgs, Polls, Scope, Verb, err};
use crate::data::{Op, Reply, Request};
use crate::sim::checkers::outcome_of;
use crate::sim::cluster::Timer;
use crate::sim::script::{Action, CALL_LINES_MAX, ConnectionNumber, NodeIndex, Script};
use crate::value::{Effect, Transaction};
use alloc::{collections::VecDeque, format, string::String, vec::Vec};
use bytes::Bytes;

/// The ids of its clients lie above those of the workers, for both name blocked commands by them.
const FIRST_CLIENT_ID: u64 = 1 << 31;
/// Most bytes of all commands of a run. The script keeps them, and a module has at most 4 GiB.
const BYTES_MAX: usize = 128 << 20;
const NO_FLUSH: &str =
    "not done: this run has clients of its own, and the checkers would take their flushed keys for lost";
const CLOSED: &str = "the client has closed the connection";

/// A call, by the index of its line in the script. No line is ever put before one that was submitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallNumber(pub u32);

/// How a call has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallEnd {
    /// With this answer, in RESP2.
    Answered(Vec<u8>),
    /// Without an answer and without an effect: why.
    NotDone(String),
    /// It was cut short after it had begun to write: why.
    InDoubt(String),
}

/// All connections of a world.
#[derive(Debug)]
pub(crate) struct Calls {
    connections: BTreeMap<ConnectionNumber, Connection>,
    next_connection: u32,
    /// For each request in flight: its node, its connection, and who waits for it there.
    requests: Pending<(NodeIndex, ConnectionNumber, Waiter)>,
    /// Submitted calls that have not ended. The ends of replayed ones are dropped.
    awaited: BTreeSet<CallNumber>,
    ended: VecDeque<(CallNumber, CallEnd)>,
    random: Random,
    /// Guests have no data thread, so this never finds a pause.
    polls: Polls,
    line_count: usize,
    submitted_bytes: usize,
    asked_count: u32,
    done_count: u32,
}

#[derive(Debug, Default)]
struct Connection {
    /// That of its latest command.
    node: Option<NodeIndex>,
    machine: connection::Connection,
    running: Option<CallNumber>,
    /// The running command has sent a request that may write.
    has_written: bool,
    waiting: VecDeque<CallNumber>,
    /// It has lost a `MULTI` or a `WATCH`, and its client does not know yet.
    is_broken: bool,
    /// When it last failed a command. The rest of its pipeline fails too, or it would run outside the transaction.
    broken_at: Option<Micros>,
    /// When it gives up on a node that stands still. While this is set, an event is queued for it.
    gives_up_at: Option<Micros>,
}

impl Calls {
    pub(crate) fn of(seed: u64, script: &Script) -> Calls {
        let used = script.lines.iter().filter_map(|line| match line.action {
            Action::Call(_, connection, _) => Some(connection.0.saturating_add(1)),
            _ => None,
        });
        Calls {
            connections: BTreeMap::new(),
            next_connection: used.clone().max().unwrap_or(0),
            requests: Pending::new(),
            awaited: BTreeSet::new(),
            ended: VecDeque::new(),
            random: Random::named(seed, "calls"),
            polls: Polls::default(),
            line_count: used.count(),
            submitted_bytes: 0,
            asked_count: 0,
            done_count: 0,
        }
    }

    /// The lines of the script that are calls.
    pub(crate) fn line_count(&self) -> usize {
        self.line_count
    }

    fn connection(&mut self, number: ConnectionNumber) -> &mut Connection {
        self.connections.entry(number).or_default()
    }

    fn end(&mut self, call: CallNumber, end: CallEnd) {
        self.done_count += u32::from(matches!(&end, CallEnd::Answered(answer) if !answer.starts_with(b"-")));
        if self.awaited.remove(&call) {
            self.ended.push_back((call, end));
        }
    }

    fn refuse_waiting(&mut self, number: ConnectionNumber, why: &str) {
        for call in core::mem::take(&mut self.connection(number).waiting) {
            self.end(call, CallEnd::NotDone(why.into()));
        }
    }

    fn lose(&mut self, number: ConnectionNumber, why: &str, now: Micros) {
        let connection = self.connection(number);
        let multi = core::mem::take(&mut connection.machine.client.session.multi);
        let Some(call) = connection.running.take() else {
            connection.is_broken |= multi.is_open() || multi.is_watching();
            return;
        };
        let is_in_doubt =
            connection.has_written && connection.machine.blocking().is_none_or(|it| it.may_have_popped());
        connection.machine = connection::Connection::new(0, connection.machine.client.session.keyspace);
        connection.broken_at = Some(now);
        self.end(call, if is_in_doubt { CallEnd::InDoubt(why.into()) } else { CallEnd::NotDone(why.into()) });
        self.refuse_waiting(number, why);
        self.requests.retain(|(_, of, _)| *of != number);
    }

    /// A connection that no line of the script has used.
    pub fn connect(&mut self) -> ConnectionNumber {
        let number = self.next_connection;
        self.next_connection = number.saturating_add(1);
        ConnectionNumber(number)
    }

    /// Whether a submitted call has ended, and was not taken yet.
    pub fn has_ended_call(&self) -> bool {
        !self.ended.is_empty()
    }

    /// The first of those.
    pub fn take_ended_call(&mut self) -> Option<(CallNumber, CallEnd)> {
        self.ended.pop_front()
    }

    /// Whether all commands under way are blocking ones that wait without a timeout.
    pub fn wait_for_ever(&mut self) -> bool {
        let mut running = self.connections.values_mut().filter(|it| it.running.is_some());
        running.all(|it| it.machine.blocking().is_some_and(|it| it.waits_for_ever()))
    }

    /// Counts a call against the limits of the script, before it gets its line.
    pub fn admit(&mut self, words: &[Bytes]) -> Result<(), SubmitError> {
        let bytes = self.submitted_bytes + words.iter().map(|word| word.len() + 16).sum::<usize>();
        if self.line_count >= CALL_LINES_MAX || bytes > BYTES_MAX {
            return Err(SubmitError(
                "the script is full: it takes 200,000 calls with 128 MiB in all; start again",
            ));
        }
        (self.line_count, self.submitted_bytes) = (self.line_count + 1, bytes);
        Ok(())
    }

    /// Keeps the end of this call until it is taken.
    pub fn await_end(&mut self, call: CallNumber) {
        self.awaited.insert(call);
    }

    /// How many calls were made, and how many of them are done.
    pub fn counts(&self) -> (u32, u32) {
        (self.asked_count, self.done_count)
    }

    /// The line that was just taken from the script is a call.
    fn on_call_line(&mut self, cx: &mut Context<'_>, number: ConnectionNumber) {
        self.asked_count += 1;
        self.connection(number).waiting.push_back(CallNumber(cx.cluster.next_line as u32 - 1));
        self.serve(cx, number);
    }

    /// A command that has begun still ends with its answer, so that no popped element is lost.
    fn disconnect(&mut self, cx: &mut Context<'_>, number: ConnectionNumber) {
        self.refuse_waiting(number, CLOSED);
        let connection = self.connection(number);
        (connection.machine.client.session.multi, connection.is_broken) = (Multi::default(), false);
        if let Some(blocking) = connection.machine.blocking() {
            blocking.interrupt(Interruption::Close);
        }
        self.serve(cx, number);
    }

    /// Goes on with a connection until it waits for a reply, or has no command left.
    fn serve(&mut self, cx: &mut Context<'_>, number: ConnectionNumber) {
        loop {
            let connection = self.connections.entry(number).or_default();
            let (Some(node), Some(call)) = (connection.node, connection.running) else {
                let Some(call) = connection.waiting.pop_front() else { return };
                self.begin_call(cx, number, call).into_iter().for_each(|end| self.end(call, end));
                continue;
            };
            connection.machine.advance(&mut Node::new(
                cx.cluster,
                node,
                PATIENCE,
                &self.polls,
                &mut self.random,
            ));
            if !connection.machine.is_idle() {
                for (waiter, request) in core::mem::take(&mut connection.machine.client.outbox) {
                    self.send_request(cx, node, (number, waiter), request);
                }
                return;
            }
            connection.running = None;
            let answer = core::mem::take(&mut connection.machine.commands.answers.buffer);
            let end =
                if answer.is_empty() { CallEnd::NotDone(CLOSED.into()) } else { CallEnd::Answered(answer) };
            self.end(call, end);
        }
    }

    /// Returns its end if it cannot be sent.
    fn begin_call(
        &mut self,
        cx: &mut Context<'_>,
        number: ConnectionNumber,
        call: CallNumber,
    ) -> Option<CallEnd> {
        let Action::Call(node, _, words) = &cx.cluster.script.lines[call.0 as usize].action else {
            unreachable!("a call is named by its line")
        };
        let (view, is_up) = (cx.cluster.view_of(*node), cx.cluster.node(*node).is_some());
        let connection = self.connections.entry(number).or_default();
        if core::mem::take(&mut connection.is_broken)
            || connection.broken_at == Some(cx.cluster.now)
            || !is_up
        {
            connection.broken_at = Some(cx.cluster.now);
            return Some(CallEnd::NotDone(match is_up {
                true => format!("the connection to {node} was lost, with its MULTI and its WATCH"),
                false => format!("{node} does not run: the connection was refused"),
            }));
        }
        (connection.node, connection.has_written) = (Some(*node), false);
        let (args, keyspace) = (
            OwnedArgs::of_words(words.iter().map(|word| &word[..])),
            connection.machine.client.session.keyspace,
        );
        let mut parsed = parse(args.as_args());
        let scope = Scope::of(view.as_deref(), keyspace);
        match &parsed {
            // The request of a large transaction does not list its keys.
            Ok(Parsed::Call(call)) if call.effect != Effect::Reads && scope != Scope::Nothing => {
                cx.checkers
                    .keys
                    .written_by_calls
                    .extend(call.keys().map(|key| (keyspace, Bytes::copy_from_slice(key))));
            }
            Ok(Parsed::Other(Verb::FlushDb | Verb::FlushAll)) if cx.cluster.options.clients > 0 => {
                parsed = Err(err(NO_FLUSH))
            }
            _ => {}
        }
        (connection.running, connection.machine.client.id) =
            (Some(call), FIRST_CLIENT_ID + u64::from(number.0));
        let node = &mut Node::new(cx.cluster, *node, PATIENCE, &self.polls, &mut self.random);
        let is_taken = connection.machine.offer(node, args.as_args(), parsed);
        assert!(is_taken, "an idle connection takes any command");
        None
    }

    /// Tells the checkers which quorum a request needs and what it writes. Returns its verb for `Kind::OpStarted`, 0 for a read.
    fn note_request(&mut self, cx: &mut Context<'_>, node: NodeIndex, keyspace: KeyspaceId, op: &Op) -> u32 {
        let (verb, r, w) = match op {
            Op::Get { r, .. } => (0, *r, None),
            Op::Put { w, .. } => (1, None, *w),
            Op::Delete { w, .. } => (2, None, *w),
            Op::Expire { .. } => (3, None, None),
            _ => (u32::from(op.transactions().iter().any(Transaction::may_write)), None, None),
        };
        let majority = Some(cx.cluster.options.n / 2 + 1);
        match Scope::of(cx.cluster.view_of(node).as_deref(), keyspace) {
            Scope::Nothing => cx.checkers.keys.note_quorum(r, w),
            _ => cx.checkers.keys.note_quorum(majority, majority),
        }
        cx.checkers
            .keys
            .written_by_calls
            .extend(op.key().filter(|_| verb != 0).map(|key| (keyspace, key.clone())));
        verb
    }

    fn send_request(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeIndex,
        (number, waiter): (ConnectionNumber, Waiter),
        request: Request,
    ) {
        let (sent, op) = (self.requests.add((node, number, waiter)), &request.op);
        let id = cx.request_id(sent);
        let verb = self.note_request(cx, node, request.keyspace, op);
        let wait = if let Op::Wait(wait) = op { Some(wait.patience) } else { None };
        if let (Some(key), None) = (op.key(), wait) {
            let word = push_string(&mut cx.cluster.trace.words, u32::from(node.0), cx.cluster.now, key);
            cx.cluster.emit(node, Kind::OpStarted, &[id.0 as u32, 0, verb, u32::from(u16::MAX), word]);
        }
        let (connection, deadline) = (self.connection(number), cx.cluster.now + PATIENCE);
        let gives_up_at = deadline + RENEWED_MAX + wait.unwrap_or(Micros(0));
        if connection.gives_up_at.is_none() {
            cx.set_timer(gives_up_at, Timer::Timeout(number.0));
        }
        connection.gives_up_at = connection.gives_up_at.max(Some(gives_up_at));
        connection.has_written |= verb != 0;
        cx.submit_after(WAY_TO_NODE, node, sent, request);
    }
}

impl Workload for Calls {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        let Timer::Timeout(number) = timer else { return };
        let number = ConnectionNumber(number);
        let connection = self.connection(number);
        match connection.gives_up_at {
            Some(at) if at > cx.cluster.now => cx.set_timer(at, Timer::Timeout(number.0)),
            _ => {
                connection.gives_up_at = None;
                if connection.running.is_some() {
                    self.lose(
                        number,
                        "no answer came in time, and the connection was closed",
                        cx.cluster.now,
                    );
                }
            }
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let id = cx.request_id(number);
        let Some((node, number, waiter)) = self.requests.take(number) else { return };
        cx.cluster.emit(node, Kind::OpEnded, &[id.0 as u32, 0, outcome_code(outcome_of(&reply)), 0, 0]);
        let node = &mut Node::new(cx.cluster, node, PATIENCE, &self.polls, &mut self.random);
        self.connections.entry(number).or_default().machine.on_reply(node, waiter, reply);
        self.serve(cx, number);
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        match action {
            Action::Call(_, connection, _) => self.on_call_line(cx, *connection),
            Action::Disconnect(connection) => self.disconnect(cx, *connection),
            _ => {}
        }
    }

    fn on_crash(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        let lost = self.connections.iter().filter(|(_, connection)| connection.node == Some(node));
        for number in lost.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.lose(number, &format!("{node} has stopped, and the connection was lost"), cx.cluster.now);
        }
    }
}
