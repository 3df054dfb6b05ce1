//! Requests of clients and guests, from their start to the answer. Each outcome goes into the history and to the
//! checkers, because it is a promise to whoever asked.

use super::checkers::{Quorum, bounds, may_be_gone, miscounted};
use super::client::{outcome_of, told_by};
use super::history::{Asked, OpNumber, Outcome, value_of};
use super::host::{Arrival, Host};
use super::operator::{Leaving, Way};
use super::script::{Action, GuestNumber, NodeIndex};
use super::swarm::FaultLevels;
use super::verdict::{Checker, Violation};
use super::world::{Event, World};
use crate::base::trace::{Kind, push_string, split};
use crate::base::{Micros, checksum};
use crate::control::Leave;
use crate::data::{Refusal, Reply, Request, RequestId, WriteReply};
use crate::node::{Input, Node};
use crate::ring::Mode;
use crate::version::{Hlc, Resolve};
use alloc::format;
use alloc::vec::Vec;

/// How much later than its deadline an answer may come.
const ANSWER_SLACK: Micros = Micros::from_millis(250);
/// The time of a request for a strong key counts silence only, so it may last this long while owners work on it.
pub(super) const RENEWED_MAX: Micros = Micros::from_secs(30);
/// So long after the last trouble all nodes know that all are there.
const QUIET: Micros = Micros::from_millis(1_000);
/// How long a request is on its way to its node.
pub(super) const WAY_TO_NODE: Micros = Micros(50);

/// Who asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Requester {
    /// One of the clients that the seed draws.
    Client(u16),
    /// Somebody from outside.
    Guest(GuestNumber),
}

/// An operation that a node was asked for.
#[derive(Debug, Clone)]
pub(super) struct OpenRequest {
    requester: Requester,
    key: u16,
    node: NodeIndex,
    life: u32,
}

impl World {
    pub(super) fn set_load(&mut self, ops: u32) {
        let was_idle = self.load == 0;
        self.load = ops;
        if was_idle && ops > 0 {
            self.write_or_delete();
            for client in 0..self.clients.len() {
                self.think(client as u16);
            }
            self.let_sessions_act();
            self.let_caches_act();
            self.let_listeners_act();
            if self.options.mode == Mode::Strong && !self.clients.is_empty() {
                self.begin_banking();
                self.start_workers();
                self.start_steady();
            }
        }
    }
    /// A client waits a while before its next operation: its think time.
    fn think(&mut self, client: u16) {
        if self.load == 0 {
            return;
        }
        let mean = 1_000_000 * self.clients.len() as u64 / u64::from(self.load);
        let pause = self.clients[usize::from(client)].random().below(2 * mean.max(1));
        self.queue.add(self.now + Micros(pause), Event::ClientBegins(client));
    }
    pub(super) fn begin(&mut self, index: u16) {
        if self.load == 0 || self.clients[usize::from(index)].busy.is_some() {
            return;
        }
        // Who was removed and is started again hears of it soon.
        let is_served = |host: &&Host| {
            !matches!(host.leaving, Some(Leaving::Wished(Way::Leave(Leave::Remove { .. })) | Leaving::Done))
        };
        // A node joins only while no partition moves, and serves nobody until then. The final check expects that it has joined.
        let is_healed = self.healed_at.is_some();
        let answers = |node: &Node| !is_healed || node.view().is_some();
        let alive =
            self.hosts.iter().filter(|host| host.node.as_ref().is_some_and(answers)).filter(is_served);
        let alive: Vec<NodeIndex> = alive.map(|host| host.index).collect();
        let client = &mut self.clients[usize::from(index)];
        let Some(node) = client.random().pick(&alive).copied() else { return self.think(index) };
        // After healing half of the keys are left as faults have made them.
        let stride = if self.healed_at.is_some() { 2 } else { 1 };
        let plan = client.plan(self.now, &self.options, self.habits, stride);
        let (key, asked) = (plan.key, plan.asked.clone());
        let number = self.history.begin(key, node, self.now, |_| asked);
        self.clients[usize::from(index)].busy = Some(number);
        self.clients[usize::from(index)].may_repeat(&plan, number, self.habits);
        if let (Some(first), Asked::Put { bytes, .. }) = (plan.repeats, &plan.asked) {
            for number in [first, number] {
                self.history.note_value(number, value_of(first, *bytes));
            }
        }
        let (requester, verb) = (Requester::Client(index), verb(&plan.asked));
        let deadline = self.now + self.habits.request_time();
        let request = plan.request(number, deadline, &self.history);
        self.ask(requester, number, node, (verb, key), request);
        if let Some(haste) = self.clients[usize::from(index)].haste(self.habits) {
            self.queue.add(self.now + haste, Event::ClientHangsUp { client: index, op: number });
        }
    }
    /// A request goes to a node that runs.
    pub(super) fn ask(
        &mut self,
        requester: Requester,
        number: OpNumber,
        node: NodeIndex,
        (verb, key): (u32, u16),
        request: Request,
    ) {
        let name = self.history.key_name(key);
        let word = push_string(&mut self.words, u32::from(node.0), self.now, &name);
        self.emit(node, Kind::OpStarted, &[number.0, 0, verb, u32::from(key), word]);
        let id = RequestId(u64::from(number.0));
        let life = self.hosts[usize::from(node.0)].life;
        self.requests.insert(id, OpenRequest { requester, key, node, life });
        let patience = request.deadline + ANSWER_SLACK;
        let what = Arrival::Input(Input::Request { id, request });
        self.queue.add(self.now + WAY_TO_NODE, Event::Arrives { at: node, life, what });
        self.queue.add(patience, Event::ClientGivesUp { requester, op: number });
    }
    pub(super) fn on_reply(&mut self, id: RequestId, reply: Reply) {
        let Some(open) = self.requests.remove(&id) else {
            let text = format!("request {} was answered twice, or late beyond all patience", id.0);
            self.violations.push(Violation { checker: Checker::C12, at: self.now, text });
            return;
        };
        let number = OpNumber(id.0 as u32);
        let outcome = outcome_of(&reply);
        self.history.end(number, self.now, outcome);
        if self.options.mode == Mode::Strong {
            let is_put =
                self.history.get(number).is_some_and(|record| matches!(record.asked, Asked::Put { .. }));
            let told = told_by(&reply, self.true_ms(), open.key, &self.history).filter(|_| !is_put);
            self.history.note_told(number, told);
        } else if self.knows_writes_of(open.key) {
            self.watch_reads(number, &reply);
        }
        let mut value_hash = 0;
        if let Reply::Read(read) = &reply {
            let view = self.hosts[usize::from(open.node.0)].node.as_ref().and_then(|node| node.view());
            let lineage = view.map_or(0, |view| view.topology.lineage);
            match open.requester {
                Requester::Client(client) => {
                    let seen =
                        self.clients[usize::from(client)].remember(lineage, open.key, read, &self.history);
                    self.reads.extend(seen.values.iter().map(|writer| (open.key, *writer, self.now)));
                }
                Requester::Guest(guest) => self.remember_guest(guest, lineage, open.key, read),
            }
            if let Some(cell) = &read.cell {
                value_hash = checksum(&cell.to_bytes());
                let count = cell.identity_count();
                let members = self.hosts.len();
                self.violations.extend(bounds::siblings(open.key, count, members, self.now));
                self.violations.extend(bounds::repeats(open.key, cell, members, self.now));
            }
        }
        let [low, high] = split(value_hash);
        self.emit(open.node, Kind::OpEnded, &[number.0, 0, outcome_code(outcome), low, high]);
        // A guest may ask for more than can be had, and a node that leaves sends clients away in the end.
        let is_sent_away = matches!(reply, Reply::Refused(Refusal::TryAgain(_)))
            && self.hosts[usize::from(open.node.0)].leaving.is_some();
        if let (Requester::Client(_), Some(record), false) =
            (open.requester, self.history.get(number), is_sent_away)
        {
            self.violations.extend(bounds::success(number, record, &reply, self.healed_at, self.now));
        }
        self.judge_on_low_disks(number, &reply);
        self.judge_settled(number, &reply);
        self.finish(open.requester, number, Some(reply));
    }
    /// Shows an answer to the checkers of what reads see.
    fn watch_reads(&mut self, number: OpNumber, reply: &Reply) {
        let Some(record) = self.history.get(number) else { return };
        let Reply::Read(read) = reply else {
            let (r, w) = self.needed_least;
            let quorum = Quorum { n: self.options.n, r, w };
            self.absent_checker.on_ended(number, record, self.now);
            // Where owners answer late, and with `siblings`, a put may be told another stamp than the one it has.
            let faults = self.options.faults;
            let is_prompt = faults == FaultLevels { kills: faults.kills, ..FaultLevels::NONE }
                && !self.is_beyond_quorums()
                && !self.script.lines.iter().any(|line| matches!(line.action, Action::Slow(..)));
            if self.options.resolve == Resolve::Lww && is_prompt {
                self.stale_checker.on_ended(number, record, quorum, self.now);
                // If an owner crashes or a partition begins to move in the midst of a delete, nobody may know any more.
                let is_steady = self.hosts.iter().all(|host| host.troubled_at < record.started)
                    && self.options.joiners + self.options.leavers == 0;
                if let Reply::Written(WriteReply { existed, .. }) = reply
                    && is_steady
                {
                    let found = miscounted(&self.history, number, *existed, quorum, self.now);
                    self.violations.extend(found);
                }
            }
            return;
        };
        if !self.promises_reads() {
            return;
        }
        let troubled = |since| self.troubled_since(since);
        let found = read.cell.as_ref().map_or(Hlc(0), |cell| cell.hlc_max());
        let top = read.cell.as_ref().and_then(|cell| cell.top().value());
        let writer = top.and_then(|value| self.history.writer(record.key, value));
        let is_collected = read.cell.is_none()
            && self.options.collect_after.is_some()
            && may_be_gone(&self.history, self.quorum_checker.voters(), record, self.true_ms());
        let mut broken = None;
        if !is_collected {
            broken = self.stale_checker.on_read(number, record, (found, writer), troubled, self.now);
        }
        if read.cell.is_none() && !is_collected {
            broken = broken.or(self.absent_checker.on_absent(number, record, self.now));
        }
        if let Some(value) = read.cell.as_ref().and_then(|cell| cell.top().value())
            && self.options.resolve == Resolve::Lww
        {
            let writer = self.history.writer(record.key, value);
            let replaced = writer.and_then(|writer| {
                self.abandoned_checker.on_read(&self.history, writer, record, self.clocks_apart(), self.now)
            });
            broken = broken.or(replaced.filter(|_| self.troubled_since(record.started - QUIET) == 0));
        }
        self.violations.extend(broken);
    }
    /// A client goes on without an answer. Every other one closes its connection, and its node notices.
    pub(super) fn hang_up(&mut self, client: u16, number: OpNumber) {
        let requester = Requester::Client(client);
        if !self.waits(requester, number) {
            return;
        }
        let id = RequestId(u64::from(number.0));
        let (open, record) = (self.requests.get(&id), self.history.get(number));
        if let (Some(OpenRequest { node, life, .. }), Some(record)) = (open, record) {
            let (node, life) = (*node, *life);
            let host = &self.hosts[usize::from(node.0)];
            // Also one that stands still has no excuse, if it did so before it was asked.
            let is_steady = host.unsteady_at < record.started;
            if is_steady && self.hosts.iter().all(|host| host.life <= 1) {
                self.abandoned_checker.on_given_up(number, self.now);
            }
            if number.0.is_multiple_of(2) {
                let what = Arrival::Input(Input::HungUp { first: id, last: id });
                self.queue.add(self.now + WAY_TO_NODE, Event::Arrives { at: node, life, what });
            }
        }
        self.history.end(number, self.now, Outcome::Unknown);
        self.finish(requester, number, None);
    }
    pub(super) fn give_up(&mut self, requester: Requester, number: OpNumber) {
        let id = RequestId(u64::from(number.0));
        if !self.waits(requester, number) && !self.requests.contains_key(&id) {
            return;
        }
        if let Some(open) = self.requests.get(&id) {
            let host = &self.hosts[usize::from(open.node.0)];
            let began = self.history.get(number).map_or(self.now, |record| record.started);
            let is_steady = host.life == open.life && !host.is_paused && host.unsteady_at < began;
            if is_steady && self.options.mode == Mode::Strong && self.now < began + RENEWED_MAX + ANSWER_SLACK
            {
                return self
                    .queue
                    .add(self.now + ANSWER_SLACK, Event::ClientGivesUp { requester, op: number });
            }
            if is_steady {
                self.violations.push(bounds::silence(number, open.node, self.now));
            }
            if host.life != open.life {
                self.requests.remove(&id);
            }
        }
        self.history.end(number, self.now, Outcome::Unknown);
        self.finish(requester, number, None);
    }
    /// Whether somebody still waits for the end of an operation.
    fn waits(&self, requester: Requester, number: OpNumber) -> bool {
        match requester {
            Requester::Client(client) => self.clients[usize::from(client)].busy == Some(number),
            Requester::Guest(guest) => self.guest_waits(guest),
        }
    }
    fn finish(&mut self, requester: Requester, number: OpNumber, reply: Option<Reply>) {
        match requester {
            Requester::Client(client) if self.waits(requester, number) => {
                self.clients[usize::from(client)].busy = None;
                self.think(client);
            }
            Requester::Client(_) => {}
            Requester::Guest(guest) => self.end_guest(guest, reply),
        }
    }
}

/// As `Kind::OpEnded` has it.
pub(super) fn outcome_code(outcome: Outcome) -> u32 {
    match outcome {
        Outcome::Done { .. } => 0,
        Outcome::NotDone => 1,
        Outcome::Unknown => 2,
    }
}

pub(super) fn verb(asked: &Asked) -> u32 {
    match asked {
        Asked::Read => 0,
        Asked::Put { .. } => 1,
        Asked::Delete { .. } => 2,
        Asked::Expire { .. } => 3,
        Asked::PutIfAbsent | Asked::Add => 1,
    }
}
