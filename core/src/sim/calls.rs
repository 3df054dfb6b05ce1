//! Redis commands that guests send to a simulated cluster. Each is a line of the script, so a run with them can be replayed.
//!
//! A connection runs one command at a time, in order. When its node stops it loses its `MULTI` and its `WATCH`, and keeps its database, as
//! a client library does. The history does not know what a command means, so its checkers leave out the keys that commands write.

mod running;
mod session;

pub use session::commands;

use super::client::{PATIENCE, outcome_of};
use super::guest::SubmitError;
use super::host::Arrival;
use super::requests::{RENEWED_MAX, WAY_TO_NODE, outcome_code};
use super::script::{Action, CALL_LINES_MAX, ConnectionNumber, NodeIndex, Script};
use super::world::{Event, World};
use crate::base::trace::{Kind, push_string};
use crate::base::{BTreeMap, BTreeSet, KeyspaceId, Micros, Random};
use crate::command::{Caller, Interruption, Moment, Multi, OwnedArgs, Protocol, Replies, Scope, err};
use crate::data::{Op, Reply, Request, RequestId};
use crate::node::Input;
use crate::ring::ClusterView;
use crate::value::{Effect, Transaction};
use alloc::{collections::VecDeque, format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::ops::Range;
use running::Running;
use session::{NodeFacts, Parsed, Session};

/// Those of its requests. They fit one word of an event.
const IDS: Range<u64> = 1 << 31..1 << 32;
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
pub(super) struct Calls {
    connections: BTreeMap<ConnectionNumber, Connection>,
    next_connection: u32,
    /// For each request in flight: its connection, and the number that its command has given it.
    requests: BTreeMap<RequestId, (ConnectionNumber, u32)>,
    next_id: u64,
    /// Submitted calls that have not ended. The ends of replayed ones are dropped.
    awaited: BTreeSet<CallNumber>,
    ended: VecDeque<(CallNumber, CallEnd)>,
    written: BTreeSet<(KeyspaceId, Bytes)>,
    random: Random,
    line_count: usize,
    submitted_bytes: usize,
    asked_count: u32,
    done_count: u32,
}

#[derive(Debug, Default)]
struct Connection {
    /// That of its latest command.
    node: Option<NodeIndex>,
    session: Session,
    running: Option<(CallNumber, Running)>,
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
    pub(super) fn of(seed: u64, script: &Script) -> Calls {
        let used = script.lines.iter().filter_map(|line| match line.action {
            Action::Call(_, connection, _) => Some(connection.0.saturating_add(1)),
            _ => None,
        });
        Calls {
            connections: BTreeMap::new(),
            next_connection: used.clone().max().unwrap_or(0),
            requests: BTreeMap::new(),
            next_id: IDS.start,
            awaited: BTreeSet::new(),
            ended: VecDeque::new(),
            written: BTreeSet::new(),
            random: Random::named(seed, "calls"),
            line_count: used.count(),
            submitted_bytes: 0,
            asked_count: 0,
            done_count: 0,
        }
    }
    /// The lines of the script that are calls.
    pub(super) fn line_count(&self) -> usize {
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
        let multi = core::mem::take(&mut connection.session.multi);
        let Some((call, mut running)) = connection.running.take() else {
            connection.is_broken |= multi.is_open() || multi.is_watching();
            return;
        };
        let is_in_doubt = connection.has_written && running.blocking().is_none_or(|it| it.may_have_popped());
        connection.broken_at = Some(now);
        self.end(call, if is_in_doubt { CallEnd::InDoubt(why.into()) } else { CallEnd::NotDone(why.into()) });
        self.refuse_waiting(number, why);
        self.requests.retain(|_, (of, _)| *of != number);
    }
    pub(super) fn on_crash(&mut self, node: NodeIndex, now: Micros) {
        let lost = self.connections.iter().filter(|(_, connection)| connection.node == Some(node));
        for number in lost.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.lose(number, &format!("{node} has stopped, and the connection was lost"), now);
        }
    }
}

impl World {
    /// A connection that no line of the script has used.
    pub fn connect(&mut self) -> ConnectionNumber {
        let number = self.calls.next_connection;
        self.calls.next_connection = number.saturating_add(1);
        ConnectionNumber(number)
    }
    /// Sends a command next. [`World::take_ended_call`] has its end.
    pub fn submit_call(
        &mut self,
        node: NodeIndex,
        connection: ConnectionNumber,
        words: Vec<Bytes>,
    ) -> Result<CallNumber, SubmitError> {
        let bytes = self.calls.submitted_bytes + words.iter().map(|word| word.len() + 16).sum::<usize>();
        if self.calls.line_count >= CALL_LINES_MAX || bytes > BYTES_MAX {
            return Err(SubmitError(
                "the script is full: it takes 200,000 calls with 128 MiB in all; start again",
            ));
        }
        (self.calls.line_count, self.calls.submitted_bytes) = (self.calls.line_count + 1, bytes);
        let call = CallNumber(self.insert_line(Action::Call(node, connection, words)) as u32);
        self.calls.awaited.insert(call);
        Ok(call)
    }
    /// Whether a submitted call has ended, and was not taken yet.
    pub fn has_ended_call(&self) -> bool {
        !self.calls.ended.is_empty()
    }
    /// The first of those.
    pub fn take_ended_call(&mut self) -> Option<(CallNumber, CallEnd)> {
        self.calls.ended.pop_front()
    }
    /// Whether all commands under way are blocking ones that wait without a timeout.
    pub fn calls_wait_for_ever(&mut self) -> bool {
        let mut running = self.calls.connections.values_mut().filter_map(|it| it.running.as_mut());
        running.all(|(_, running)| running.blocking().is_some_and(|it| it.waits_for_ever()))
    }
    /// Whether the history has all writes of its key with that number.
    pub(super) fn knows_writes_of(&self, key: u16) -> bool {
        let written = &self.calls.written;
        written.is_empty() || !written.contains(&(self.history.keyspace_of(key), self.history.key_name(key)))
    }
    /// How many requests and calls were made, and how many of them are done.
    pub(super) fn request_counts(&self) -> (u32, u32) {
        (self.history.len() + self.calls.asked_count, self.history.done_count() + self.calls.done_count)
    }

    /// The line that was just taken from the script is a call.
    pub(super) fn on_call_line(&mut self, number: ConnectionNumber) {
        self.calls.asked_count += 1;
        self.calls.connection(number).waiting.push_back(CallNumber(self.next_line as u32 - 1));
        self.serve(number);
    }
    /// A command that has begun still ends with its answer, so that no popped element is lost.
    pub(super) fn disconnect(&mut self, number: ConnectionNumber) {
        self.calls.refuse_waiting(number, CLOSED);
        let connection = self.calls.connection(number);
        (connection.session.multi, connection.is_broken) = (Multi::default(), false);
        if let Some(blocking) = connection.running.as_mut().and_then(|(_, running)| running.blocking()) {
            blocking.interrupt(Interruption::Close);
        }
        self.serve(number);
    }
    pub(super) fn on_call_timeout(&mut self, number: ConnectionNumber) {
        let connection = self.calls.connection(number);
        match connection.gives_up_at {
            Some(at) if at > self.now => self.queue.add(at, Event::CallTimesOut(number)),
            _ => {
                connection.gives_up_at = None;
                if connection.running.is_some() {
                    self.calls.lose(
                        number,
                        "no answer came in time, and the connection was closed",
                        self.now,
                    );
                }
            }
        }
    }
    /// Takes the reply if it is for a call.
    pub(super) fn on_call_reply(&mut self, node: NodeIndex, id: RequestId, reply: Reply) -> Option<Reply> {
        if !IDS.contains(&id.0) {
            return Some(reply);
        }
        let (number, request) = self.calls.requests.remove(&id)?;
        self.emit(node, Kind::OpEnded, &[id.0 as u32, 0, outcome_code(outcome_of(&reply)), 0, 0]);
        let now = self.hosts[usize::from(node.0)].now(self.now);
        let moment = match self.view_of(node) {
            Some(view) => Moment { now_ms: view.agreed_wall_ms(now), lineage: view.topology.lineage },
            None => Moment { now_ms: now.wall.as_millis(), lineage: 0 },
        };
        let connection = self.calls.connection(number);
        connection.running.as_mut()?.1.on_reply(self.now, request, reply, moment);
        self.serve(number);
        None
    }

    fn view_of(&self, node: NodeIndex) -> Option<Arc<ClusterView>> {
        self.node(node)?.view().cloned()
    }
    /// Goes on with a connection until it waits for a reply, or has no command left.
    fn serve(&mut self, number: ConnectionNumber) {
        loop {
            let connection = self.calls.connection(number);
            let (Some(node), Some((call, mut running))) = (connection.node, connection.running.take()) else {
                let Some(call) = connection.waiting.pop_front() else { return };
                self.begin_call(number, call).into_iter().for_each(|end| self.calls.end(call, end));
                continue;
            };
            while let Some((request, keyspace, op)) = running.pull(self.now) {
                self.send_request(node, (number, request), keyspace, op);
            }
            let mut answer = Vec::new();
            if !running.finish(self.view_of(node).as_deref(), &mut Replies::new(&mut answer, Protocol::V2)) {
                self.calls.connection(number).running = Some((call, running));
                return;
            }
            let end =
                if answer.is_empty() { CallEnd::NotDone(CLOSED.into()) } else { CallEnd::Answered(answer) };
            self.calls.end(call, end);
        }
    }
    /// Returns its end if it needs no request.
    fn begin_call(&mut self, number: ConnectionNumber, call: CallNumber) -> Option<CallEnd> {
        let Action::Call(node, _, words) = &self.script.lines[call.0 as usize].action else {
            unreachable!("a call is named by its line")
        };
        let (view, is_up) = (self.view_of(*node), self.node(*node).is_some());
        let connection = self.calls.connections.entry(number).or_default();
        if core::mem::take(&mut connection.is_broken) || connection.broken_at == Some(self.now) || !is_up {
            connection.broken_at = Some(self.now);
            return Some(CallEnd::NotDone(match is_up {
                true => format!("the connection to {node} was lost, with its MULTI and its WATCH"),
                false => format!("{node} does not run: the connection was refused"),
            }));
        }
        (connection.node, connection.has_written) = (Some(*node), false);
        let (args, keyspace) =
            (OwnedArgs::of_words(words.iter().map(|word| &word[..])), connection.session.keyspace);
        let mut parsed = session::parse(args.as_args());
        let (view, now_ms) =
            (view.as_deref(), self.hosts[usize::from(node.0)].now(self.now).wall.as_millis());
        let (client, scope) = (IDS.start + u64::from(number.0), Scope::of(view, keyspace));
        match &parsed {
            // The request of a large transaction does not list its keys.
            Ok(Parsed::Call(call)) if call.effect != Effect::Reads && scope != Scope::Nothing => {
                self.calls.written.extend(call.keys().map(|key| (keyspace, Bytes::copy_from_slice(key))));
            }
            Ok(Parsed::Other("flushdb" | "flushall")) if !self.clients.is_empty() => {
                parsed = Err(err(NO_FLUSH))
            }
            _ => {}
        }
        let caller = Caller { client, keyspace, scope, protocol: Protocol::V2, now_ms };
        let (facts, mut answer) =
            (&mut NodeFacts { caller, view, random: &mut self.calls.random }, Vec::new());
        let out = &mut Replies::new(&mut answer, Protocol::V2);
        match connection.session.route(parsed, args.as_args(), facts, out) {
            Ok(route) => connection.running = route.map(|route| (call, Running::new(route, keyspace))),
            Err(error) => out.error(error.code, &error.message),
        }
        connection.running.is_none().then_some(CallEnd::Answered(answer))
    }
    /// Tells the checkers which quorum a request needs and what it writes. Returns its verb for `Kind::OpStarted`, 0 for a read.
    fn note_request(&mut self, node: NodeIndex, keyspace: KeyspaceId, op: &Op) -> u32 {
        let (verb, r, w) = match op {
            Op::Get { r, .. } => (0, *r, None),
            Op::Put { w, .. } => (1, None, *w),
            Op::Delete { w, .. } => (2, None, *w),
            Op::Expire { .. } => (3, None, None),
            _ => (u32::from(op.transactions().iter().any(Transaction::may_write)), None, None),
        };
        let majority = Some(self.options.n / 2 + 1);
        match Scope::of(self.view_of(node).as_deref(), keyspace) {
            Scope::Nothing => self.note_quorum(r, w),
            _ => self.note_quorum(majority, majority),
        }
        self.calls.written.extend(op.key().filter(|_| verb != 0).map(|key| (keyspace, key.clone())));
        verb
    }
    fn send_request(
        &mut self,
        node: NodeIndex,
        (number, request): (ConnectionNumber, u32),
        keyspace: KeyspaceId,
        op: Op,
    ) {
        let id = RequestId(self.calls.next_id);
        self.calls.next_id += 1;
        self.calls.requests.insert(id, (number, request));
        let verb = self.note_request(node, keyspace, &op);
        let wait = if let Op::Wait(wait) = &op { Some(wait.patience) } else { None };
        if let (Some(key), None) = (op.key(), wait) {
            let word = push_string(&mut self.words, u32::from(node.0), self.now, key);
            self.emit(node, Kind::OpStarted, &[id.0 as u32, 0, verb, u32::from(u16::MAX), word]);
        }
        let (connection, deadline) = (self.calls.connection(number), self.now + PATIENCE);
        let gives_up_at = deadline + RENEWED_MAX + wait.unwrap_or(Micros(0));
        if connection.gives_up_at.is_none() {
            self.queue.add(gives_up_at, Event::CallTimesOut(number));
        }
        connection.gives_up_at = connection.gives_up_at.max(Some(gives_up_at));
        connection.has_written |= verb != 0;
        let what =
            Arrival::Input(Input::Request { id, request: Request { keyspace, deadline, since: None, op } });
        let life = self.hosts[usize::from(node.0)].life;
        self.queue.add(self.now + WAY_TO_NODE, Event::Arrives { at: node, life, what });
    }
}
