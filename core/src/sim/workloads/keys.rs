//! The clients and guests that read and write single keys, one operation at a time. Each operation goes into
//! the history, and its number there is also that of its request.

use super::Workload;
use super::client::{Client, Habits, context_of};
use super::context::Context;
use super::guest::{Guest, GuestAnswer};
use crate::base::trace::{Kind, push_string, split};
use crate::base::{BTreeMap, Micros, checksum};
use crate::control::Leave;
use crate::data::{Presence, ReadReply, Refusal, Reply, Request};
use crate::node::{Input, Node};
use crate::ring::Mode;
use crate::sim::checkers::{Asked, Check, OpNumber, Outcome, bounds, outcome_of, value_of};
use crate::sim::cluster::{Audits, Host, Leaving, Timer, Way};
use crate::sim::options::Options;
use crate::sim::script::{Action, GuestNumber, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{format, vec::Vec};

/// How much later than its deadline an answer may come.
const ANSWER_SLACK: Micros = Micros::from_millis(250);
/// The time of a request for a strong key counts silence only, so it may last this long while owners work on it.
pub(crate) const RENEWED_MAX: Micros = Micros::from_secs(30);
/// How long a request is on its way to its node.
pub(crate) const WAY_TO_NODE: Micros = Micros(50);

/// Who asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Requester {
    /// One of the clients that the seed draws.
    Client(u16),
    /// Somebody from outside.
    Guest(GuestNumber),
}

/// An operation that a node was asked for.
#[derive(Debug, Clone)]
pub(crate) struct OpenRequest {
    requester: Requester,
    key: u16,
    node: NodeIndex,
    life: u32,
    began: Micros,
}

#[derive(Debug)]
pub(crate) struct KeyClients {
    clients: Vec<Client>,
    habits: Habits,
    guests: Vec<Guest>,
    requests: BTreeMap<OpNumber, OpenRequest>,
}

impl Workload for KeyClients {
    fn start(&mut self, cx: &mut Context<'_>) {
        (0..self.clients.len()).for_each(|client| self.think(cx, client as u16));
    }

    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        match timer {
            Timer::Turn(client) => self.begin(cx, client),
            Timer::HangUp(number) => self.hang_up(cx, OpNumber(number)),
            Timer::Timeout(number) => self.give_up(cx, OpNumber(number)),
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let number = OpNumber(number);
        let Some(open) = self.requests.remove(&number) else {
            let text = format!("request {} was answered twice, or late beyond all patience", number.0);
            return cx.report(Checker::C12, text);
        };
        cx.checkers.keys.on_reply(cx.cluster, cx.findings, number, &reply);
        let mut value_hash = 0;
        if let Reply::Read(read) = &reply {
            self.remember(cx, &open, read);
            value_hash = read.cell.as_ref().map_or(0, |cell| checksum(&cell.to_bytes()));
        }
        let ([low, high], outcome) = (split(value_hash), outcome_code(outcome_of(&reply)));
        cx.cluster.emit(open.node, Kind::OpEnded, &[number.0, 0, outcome, low, high]);
        // A guest may ask for more than can be had, and a node that leaves sends clients away in the end.
        let is_sent_away = matches!(reply, Reply::Refused(Refusal::TryAgain(_)))
            && cx.cluster.hosts[usize::from(open.node.0)].leaving.is_some();
        if let (Requester::Client(_), Some(record), false) =
            (open.requester, cx.checkers.keys.history.get(number), is_sent_away)
        {
            let is_due = cx.cluster.healed_at.is_some_and(|at| record.started > at + bounds::HEALED_GRACE);
            cx.findings.count(Check::Healed, usize::from(is_due));
            cx.findings.extend(bounds::success(number, record, &reply, cx.cluster.healed_at, cx.cluster.now));
        }
        self.end(cx, open.requester, number, Some(reply));
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        let Action::Ask(node, ask) = action else { return };
        let (began, requester) = (cx.cluster.now, Requester::Guest(GuestNumber(self.guests.len() as u32)));
        let mut guest = Guest { node: *node, ask: ask.clone(), op: None, began, answer: None, context: None };
        match guest.begin(cx, &self.guests) {
            Ok((number, request)) => self.ask(cx, requester, number, request),
            Err(why) => guest.answer = Some(GuestAnswer::NotSent(why)),
        }
        self.guests.push(guest);
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        cx.checkers.keys.judge_disks(cx.cluster, cx.findings, audits);
    }
}

impl KeyClients {
    pub fn new(options: &Options, script: &Script) -> KeyClients {
        KeyClients {
            clients: (0..options.clients).map(|index| Client::new(options.seed, index)).collect(),
            habits: Habits::of(options, script),
            guests: Vec::new(),
            requests: BTreeMap::new(),
        }
    }

    /// What guests asked and were told, in order.
    pub fn guests(&self) -> &[Guest] {
        &self.guests
    }

    pub fn request_time(&self) -> Micros {
        self.habits.request_time()
    }

    /// Keeps the context of a read for later writes.
    fn remember(&mut self, cx: &mut Context<'_>, open: &OpenRequest, read: &ReadReply) {
        let lineage = cx.cluster.view_of(open.node).map_or(0, |view| view.topology.lineage);
        let keys = &mut cx.checkers.keys;
        match open.requester {
            Requester::Client(client) => {
                let seen = self.clients[usize::from(client)].remember(lineage, open.key, read, &keys.history);
                keys.reads.extend(seen.values.iter().map(|writer| (open.key, *writer, cx.cluster.now)));
            }
            Requester::Guest(guest) => {
                // Nothing is concurrent where a majority decides, so a context would cover nothing.
                let cell = read.cell.as_ref().filter(|_| cx.cluster.options.mode == Mode::Available);
                self.guests[guest.0 as usize].context =
                    cell.map(|cell| context_of(lineage, open.key, cell, &keys.history));
            }
        }
    }

    /// A client waits a while before its next operation: its think time.
    fn think(&mut self, cx: &mut Context<'_>, client: u16) {
        if cx.cluster.load == 0 {
            return;
        }
        let mean = 1_000_000 * self.clients.len() as u64 / u64::from(cx.cluster.load);
        let pause = self.clients[usize::from(client)].random().below(2 * mean.max(1));
        cx.set_timer(cx.cluster.now + Micros(pause), Timer::Turn(client));
    }

    fn begin(&mut self, cx: &mut Context<'_>, index: u16) {
        if cx.cluster.load == 0 || self.clients[usize::from(index)].busy.is_some() {
            return;
        }
        // Who was removed and is started again hears of it soon.
        let is_served = |host: &&Host| {
            !matches!(host.leaving, Some(Leaving::Wished(Way::Leave(Leave::Remove { .. })) | Leaving::Done))
        };
        // A node joins only while no partition moves, and serves nobody until then. The final check expects that it has joined.
        let is_healed = cx.cluster.healed_at.is_some();
        let answers = |node: &Node| !is_healed || node.view().is_some();
        let alive =
            cx.cluster.hosts.iter().filter(|host| host.node.as_ref().is_some_and(answers)).filter(is_served);
        let alive: Vec<NodeIndex> = alive.map(|host| host.index).collect();
        let client = &mut self.clients[usize::from(index)];
        let Some(node) = client.random().pick(&alive).copied() else { return self.think(cx, index) };
        // After healing half of the keys are left as faults have made them.
        let stride = if cx.cluster.healed_at.is_some() { 2 } else { 1 };
        let plan = client.plan(cx.cluster.now, &cx.cluster.options, self.habits, stride);
        let (key, asked) = (plan.key, plan.asked.clone());
        let number = cx.checkers.keys.history.begin(key, node, cx.cluster.now, |_| asked);
        self.clients[usize::from(index)].busy = Some(number);
        self.clients[usize::from(index)].may_repeat(&plan, number, self.habits);
        if let (Some(first), Asked::Put { bytes, .. }) = (plan.repeats, &plan.asked) {
            for number in [first, number] {
                cx.checkers.keys.history.note_value(number, value_of(first, *bytes));
            }
        }

        let request =
            plan.request(number, cx.cluster.now, self.habits.request_time(), &cx.checkers.keys.history);
        self.ask(cx, Requester::Client(index), number, request);
        if let Some(haste) = self.clients[usize::from(index)].haste(self.habits) {
            cx.set_timer(cx.cluster.now + haste, Timer::HangUp(number.0));
        }
    }

    /// A request goes to a node that runs.
    fn ask(&mut self, cx: &mut Context<'_>, requester: Requester, number: OpNumber, request: Request) {
        let Some(record) = cx.checkers.keys.history.get(number) else { return };
        let (node, key, verb) = (record.node, record.key, verb(&record.asked));
        let name = cx.checkers.keys.history.key_name(key);
        let word = push_string(&mut cx.cluster.trace.words, u32::from(node.0), cx.cluster.now, &name);
        cx.cluster.emit(node, Kind::OpStarted, &[number.0, 0, verb, u32::from(key), word]);
        let life = cx.cluster.hosts[usize::from(node.0)].life;
        self.requests.insert(number, OpenRequest { requester, key, node, life, began: cx.cluster.now });
        let patience = request.deadline + ANSWER_SLACK;
        // These clients give up on a paused node, and do not tell it.
        cx.submit_after(WAY_TO_NODE, node, number.0, Request { presence: Presence::Unknown, ..request });
        cx.set_timer(patience, Timer::Timeout(number.0));
    }

    /// A client goes on without an answer. Every other one closes its connection, and its node notices.
    fn hang_up(&mut self, cx: &mut Context<'_>, number: OpNumber) {
        let open = self.requests.get(&number).filter(|open| self.waits(open.requester, number));
        let Some(&OpenRequest { requester, node, life, began, .. }) = open else { return };
        let host = &cx.cluster.hosts[usize::from(node.0)];
        // Also one that stands still has no excuse, if it did so before it was asked.
        if host.unsteady_at < began && cx.cluster.hosts.iter().all(|host| host.life <= 1) {
            cx.checkers.keys.abandoned.on_given_up(number, cx.cluster.now);
        }
        if number.0.is_multiple_of(2) && host.life == life {
            let id = cx.request_id(number.0);
            cx.cluster.deliver(cx.cluster.now + WAY_TO_NODE, node, Input::HungUp { first: id, last: id });
        }
        cx.checkers.keys.history.end(number, cx.cluster.now, Outcome::Unknown);
        self.end(cx, requester, number, None);
    }

    fn give_up(&mut self, cx: &mut Context<'_>, number: OpNumber) {
        let Some(&OpenRequest { requester, node, life, began, .. }) = self.requests.get(&number) else {
            return;
        };
        let (now, host) = (cx.cluster.now, &cx.cluster.hosts[usize::from(node.0)]);
        if host.life != life {
            self.requests.remove(&number);
        } else if !host.is_paused && host.unsteady_at < began {
            if cx.cluster.options.mode == Mode::Strong && now < began + RENEWED_MAX + ANSWER_SLACK {
                return cx.set_timer(now + ANSWER_SLACK, Timer::Timeout(number.0));
            }
            cx.findings.extend([bounds::silence(number, node, now)]);
        }
        cx.checkers.keys.history.end(number, cx.cluster.now, Outcome::Unknown);
        self.end(cx, requester, number, None);
    }

    fn end(&mut self, cx: &mut Context<'_>, requester: Requester, number: OpNumber, reply: Option<Reply>) {
        match requester {
            Requester::Client(client) if self.waits(requester, number) => {
                self.clients[usize::from(client)].busy = None;
                self.think(cx, client);
            }
            Requester::Client(_) => {}
            Requester::Guest(guest) => {
                let answer = reply.map_or(GuestAnswer::Silence, GuestAnswer::Reply);
                self.guests[guest.0 as usize].answer.get_or_insert(answer);
            }
        }
    }

    /// Whether somebody still waits for the end of an operation.
    fn waits(&self, requester: Requester, number: OpNumber) -> bool {
        match requester {
            Requester::Client(client) => self.clients[usize::from(client)].busy == Some(number),
            Requester::Guest(guest) => self.guests[guest.0 as usize].answer.is_none(),
        }
    }
}

/// As `Kind::OpEnded` has it.
pub(crate) fn outcome_code(outcome: Outcome) -> u32 {
    match outcome {
        Outcome::Done { .. } => 0,
        Outcome::NotDone => 1,
        Outcome::Unknown => 2,
    }
}

fn verb(asked: &Asked) -> u32 {
    match asked {
        Asked::Read => 0,
        Asked::Put { .. } => 1,
        Asked::Delete { .. } => 2,
        Asked::Expire { .. } => 3,
        Asked::PutIfAbsent | Asked::Add => 1,
    }
}
