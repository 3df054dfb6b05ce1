//! Connections that pipeline commands, transactions and flushes on a few keys of a strong keyspace.
//!
//! Their commands are routed and ordered by the code that the server uses. `checkers/serial.rs` then has to
//! find one order for all answers of a lane. If nodes have ports for clients of Redis Cluster, the connections use
//! those, and no command may be served behind a redirected one of its lane.

use super::Workload;
use super::connection::{ClientId, Threads};
use super::context::Context;
use super::redirections::{self, Redirections, slot_of_lane};
use super::sharding;
use crate::base::{KeyspaceId, Micros, Random, Slot};
use crate::control::KeyspaceRequest;
use crate::data::Reply;
use crate::node::Input;
use crate::ring::{Keyspace, Mode, SLOT_COUNT};
use crate::sim::checkers::serial::{Command, Finding, KEY_COUNT, Operation, Outcome, Scope, search};
use crate::sim::checkers::{Check, masters};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use crate::value::{Item, Response, integer};
use alloc::{collections::VecDeque, format, string::String, vec, vec::Vec};

const KEYSPACE: KeyspaceId = KeyspaceId(8);
const CONNECTION_COUNT: usize = 4;
/// A connection sends no more while so many of its commands have no answer.
const OPEN_COUNT_MAX: usize = 6;
/// The search for an order gets slower with each write in doubt. A lane that has so many only reads.
const DOUBT_COUNT_MAX: usize = 24;
const TRY_COUNT_MAX: usize = 3_000_000;

pub(crate) struct Pipelines {
    random: Random,
    /// With only one, commands use keys of any slots.
    lane_count: u8,
    is_single: bool,
    threads: Threads,
    connections: [Option<Connection>; CONNECTION_COUNT],
    /// The operations of all lanes.
    history: Vec<(u8, Operation)>,
    last_serial: u32,
    redirections: Option<Redirections>,
}

struct Connection {
    id: ClientId,
    node: NodeIndex,
    /// For each command without an answer: its place in the history. `MULTI` and what it queues have none.
    awaited: VecDeque<Option<usize>>,
    is_closed: bool,
    /// The lanes that were redirected. No more of their commands are sent here.
    redirected: Vec<u8>,
    /// It has sent a blocking command. It stays open then, because a hang-up would end that without an answer.
    has_blocked: bool,
}

impl Pipelines {
    /// Returns `None` unless the script has a line `pipelines`, and database 0 is strong.
    pub fn of(options: &Options, script: &Script) -> Option<Pipelines> {
        let mut random = Random::named(options.seed, "pipelines");
        let is_wanted = script.has(|action| *action == Action::Pipelines);
        let redirections = Redirections::of(script);
        let is_sharded_later = sharding::is_wanted(script, KEYSPACE);
        let lane_count = match redirections {
            Some(_) => redirections::LANE_COUNT,
            None if !is_sharded_later && random.chance(2, 3) => 1,
            None => 3,
        };
        (is_wanted && options.mode == Mode::Strong).then(|| Pipelines {
            lane_count,
            is_single: lane_count == 1 || is_sharded_later,
            redirections,
            random,
            connections: Default::default(),
            history: Vec::new(),
            last_serial: 0,
            threads: Threads::new(Random::named(options.seed, "threads")),
        })
    }

    /// Draws a command, a transaction, or a transaction behind a `WATCH` and a read.
    fn draw(&mut self, lane: u8, only_reads: bool) -> Vec<Vec<Command>> {
        let scope = if self.lane_count == 1 { Scope::Database } else { Scope::Slot };
        let is_in_doubt =
            |it: &Operation| it.outcome == Outcome::Unknown && it.commands.iter().any(|it| it.may_write());
        let doubt_count = self.history.iter().filter(|(of, it)| *of == lane && is_in_doubt(it)).count();
        let (kind, watched) = (self.random.below(10), self.random.below(KEY_COUNT.into()) as u8);
        let mut next = || loop {
            let command = Command::draw(&mut self.random, scope, &mut self.last_serial);
            if !command.may_write() || (!only_reads && doubt_count < DOUBT_COUNT_MAX) {
                break command;
            }
        };
        match kind {
            0 => vec![vec![Command::Watch(watched)], vec![Command::Exists(watched)], vec![next(), next()]],
            1 => vec![vec![next(), next(), next()]],
            _ => vec![vec![next()]],
        }
    }

    /// Sends a few commands at once over the connection at that place, which may have others in flight.
    fn send_pipeline(&mut self, cx: &mut Context<'_>, place: usize) {
        let mut connection = self.connections[place].take().unwrap_or_else(|| self.connect(cx));
        match cx.cluster.view_of(connection.node) {
            Some(view) if view.topology.keyspace(KEYSPACE).is_none() => {
                self.create_keyspace(cx, connection.node)
            }
            Some(_)
                if connection.awaited.iter().flatten().count() < OPEN_COUNT_MAX && !connection.is_closed =>
            {
                let retries = self.redirections.as_mut().map(|it| it.take_retries(connection.node));
                for (lane, commands) in retries.into_iter().flatten() {
                    self.send(cx, &mut connection, lane, commands);
                }
                let only_reads = self.random.chance(1, 3);
                for _ in 0..self.random.between(1, 5) {
                    let lane = self.random.below(self.lane_count.into()) as u8;
                    for commands in self.draw(lane, only_reads) {
                        self.send(cx, &mut connection, lane, commands);
                    }
                    // The commands behind a wait are planned later, perhaps by another view.
                    if self.redirections.is_some() && self.random.chance(1, 4) {
                        let line = format!("BLPOP none{} 0.2", self.random.below(50));
                        connection.awaited.push_back(None);
                        connection.has_blocked = true;
                        self.threads.send(cx, connection.id, line);
                    }
                }
                if self.random.chance(1, 10) && !connection.has_blocked {
                    connection.is_closed = true;
                    self.threads.close(cx, connection.id);
                }
            }
            _ => {}
        }
        self.connections[place] = Some(connection);
        self.take_answers(cx);
    }

    fn connect(&mut self, cx: &Context<'_>) -> Connection {
        let (node, id) = match &self.redirections {
            Some(redirections) => {
                let node = redirections.choose_node(&mut self.random);
                (node, self.threads.connect_to_cluster_port(node, KEYSPACE))
            }
            None => {
                let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
                (node, self.threads.connect(node, KEYSPACE))
            }
        };
        let (awaited, redirected) = (VecDeque::new(), Vec::new());
        Connection { id, node, awaited, is_closed: false, redirected, has_blocked: false }
    }

    /// Sends one command, or several as a transaction.
    fn send(&mut self, cx: &mut Context<'_>, connection: &mut Connection, lane: u8, commands: Vec<Command>) {
        if connection.redirected.contains(&lane) {
            return;
        }
        // The keys of a single keyspace lie in different slots.
        let prefix = if self.lane_count == 1 { "p".into() } else { format!("{{p{lane}}}") };
        let (mut lines, is_exec): (Vec<_>, _) =
            (commands.iter().map(|it| it.text(&prefix)).collect(), commands.len() > 1);
        if is_exec {
            lines = [vec!["MULTI".into()], lines, vec!["EXEC".into()]].concat();
        }
        connection.awaited.extend(vec![None; lines.len() - 1]);
        connection.awaited.push_back(Some(self.history.len()));
        lines.into_iter().for_each(|line| self.threads.send(cx, connection.id, line));
        let (sent, outcome) = (cx.cluster.now, Outcome::Unknown);
        self.history.push((lane, Operation { connection: connection.id, commands, is_exec, sent, outcome }));
    }

    fn create_keyspace(&self, cx: &mut Context<'_>, node: NodeIndex) {
        let request = KeyspaceRequest {
            keyspace: Keyspace { id: KEYSPACE, ..Keyspace::strong(cx.cluster.options.n) },
            is_new: true,
            is_single: self.is_single,
            limits: Default::default(),
        };
        cx.cluster.deliver(cx.cluster.now, node, Input::AlterKeyspace(request));
    }

    /// Enters the answers into the history, and ends the connections that have all of theirs.
    fn take_answers(&mut self, cx: &mut Context<'_>) {
        for place in &mut self.connections {
            let Some(connection) = place else { continue };
            while let Some(answer) = self.threads.take_answer(connection.id) {
                let index = connection.awaited.pop_front().expect("each answer has its command");
                let is_moved = self.redirections.as_mut().is_some_and(|it| it.on_answer(&answer));
                // The command that a `MULTI` has queued belongs to the next operation.
                let next = index.or_else(|| connection.awaited.iter().flatten().next().copied());
                let lane = next.map(|next| self.history[next].0);
                let is_of_lane =
                    |lane: &u8| answer.starts_with(format!("-MOVED {} ", slot_of_lane(*lane).0).as_bytes());
                let follows_redirection = lane.is_some_and(|lane| connection.redirected.contains(&lane));
                connection.redirected.extend(lane.filter(|lane| is_moved && is_of_lane(lane)));
                let Some(index) = index else { continue };
                let (lane, operation) = &mut self.history[index];
                operation.outcome = outcome_of(&answer, operation.is_exec, cx.cluster.now);
                if answer.starts_with(b"-")
                    && !matches!(operation.outcome, Outcome::Done(..))
                    && cx.cluster.is_settled()
                {
                    let error = String::from_utf8_lossy(&answer);
                    cx.report(
                        Checker::C12,
                        format!("a command that had to succeed has got {}", error.trim_end()),
                    );
                }
                let Some(redirections) = &mut self.redirections else { continue };
                if is_moved || (follows_redirection && answer.starts_with(b"-EXECABORT")) {
                    operation.outcome = Outcome::NotDone;
                    redirections.retry(*lane, &operation.commands);
                }
                cx.findings.count(Check::Redirections, follows_redirection.into());
                if follows_redirection && operation.outcome != Outcome::NotDone {
                    let node = connection.node;
                    cx.report(
                        Checker::C1,
                        format!("{node} has served a command behind a redirected one of lane {lane}"),
                    );
                }
                if answer.starts_with(b"-NOQUORUM") {
                    cx.report(Checker::C12, "a cluster client got -NOQUORUM, which it does not retry".into());
                }
            }
            if let Some(ended) = place.take_if(|it| it.awaited.is_empty()) {
                self.threads.remove(ended.id);
            }
        }
    }
}

/// Reads an answer in RESP2. An error that does not say "not done" or "in doubt" is left to the checker.
fn outcome_of(answer: &[u8], is_exec: bool, now: Micros) -> Outcome {
    let text = core::str::from_utf8(answer).unwrap_or_default();
    if text.starts_with("-INDOUBT") {
        return Outcome::Unknown;
    }
    if text == "*-1\r\n" || (text.starts_with('-') && text.contains(" not done")) {
        return Outcome::NotDone;
    }
    let (mut lines, mut responses) = (text.lines().map(str::as_bytes).skip(is_exec.into()), Vec::new());
    let (mut items, mut missing) = (Vec::new(), 1);
    while let Some([kind, rest @ ..]) = lines.next() {
        let number = integer(rest).unwrap_or(0);
        items.push(match kind {
            b'+' => Item::Status(rest),
            b':' => Item::Integer(number),
            b'$' if number < 0 => Item::Null,
            b'$' => Item::Bulk(lines.next().unwrap_or_default()),
            b'*' => Item::Array(number as u32),
            _ => Item::Error(rest),
        });
        missing += if *kind == b'*' { number - 1 } else { -1 };
        if missing == 0 {
            responses.push(Response::of(&items));
            (items, missing) = (Vec::new(), 1);
        }
    }
    Outcome::Done(now, responses)
}

impl Workload for Pipelines {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        if let Timer::Timeout(node) = timer {
            self.threads.tick(cx, NodeIndex(node as u8));
            self.take_answers(cx);
        } else if cx.cluster.load > 0 {
            // Pipelines come in bursts, so that they meet each other.
            let pause_max = if self.random.chance(1, 5) { 300_000 } else { 2_000 };
            cx.tick_after(Micros(self.random.between(1, pause_max)));
            let place = self.random.below(CONNECTION_COUNT as u64) as usize;
            self.send_pipeline(cx, place);
            if self.redirections.is_some() {
                cx.findings.count(Check::Masters, 1);
                let slot = Slot(self.random.below(SLOT_COUNT.into()) as u16);
                masters::find_circle(cx.cluster, slot)
                    .into_iter()
                    .for_each(|text| cx.report(Checker::C12, text));
            }
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        self.threads.on_reply(cx, number, reply);
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        self.threads.on_line(cx, action);
    }

    fn on_crash(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        self.threads.on_crash(cx, node);
        self.take_answers(cx);
        for lost in self.connections.iter_mut().filter_map(|place| place.take_if(|it| it.node == node)) {
            lost.awaited.iter().flatten().for_each(|index| self.history[*index].1.outcome = Outcome::NotDone);
            self.threads.remove(lost.id);
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        self.redirections.as_ref().and_then(|_| masters::find_disagreement(cx.cluster))
    }

    fn check(&mut self, cx: &mut Context<'_>, _: &Audits) {
        if self.connections.iter().any(Option::is_some) && !self.threads.has_requests() {
            cx.report(Checker::C12, "a pipelined command has no answer, and no request is in flight".into());
        }
        for lane in 0..if cx.cluster.is_loss_allowed { 0 } else { self.lane_count } {
            let history: Vec<_> =
                self.history.iter().filter(|it| it.0 == lane).map(|it| it.1.clone()).collect();
            cx.findings.count(
                Check::Pipelines,
                history.iter().filter(|it| matches!(it.outcome, Outcome::Done(..))).count(),
            );
            match search(&history, TRY_COUNT_MAX) {
                Finding::Found => {}
                Finding::NoOrder(text) => {
                    cx.report(Checker::C1, format!("the pipelines of lane {lane} fit no order: {text}"))
                }
                Finding::GaveUp(text) => cx.report(
                    Checker::C1,
                    format!("no order was found for the pipelines of lane {lane}: {text}"),
                ),
            }
        }
    }
}
