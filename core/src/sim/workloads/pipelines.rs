//! Connections that pipeline commands, transactions and flushes on a few keys of a keyspace of their own.
//!
//! Their commands are routed and ordered by the code that the server uses. `checkers/serial.rs` then has to
//! find one order for all answers of a lane.

mod connection;

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{KeyspaceId, Micros, Random};
use crate::control::KeyspaceRequest;
use crate::data::Reply;
use crate::node::Input;
use crate::ring::Keyspace;
use crate::sim::checkers::Check;
use crate::sim::checkers::serial::{Command, Finding, KEY_COUNT, Operation, Outcome, Scope, search};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script, Strain};
use crate::sim::verdict::Checker;
use crate::value::{Item, Response, integer};
use alloc::{format, vec, vec::Vec};
use connection::{Connection, Output, Ticket};

const KEYSPACE: KeyspaceId = KeyspaceId(8);
const CONNECTION_COUNT: usize = 4;
/// A connection sends no more while so many of its commands have no answer.
const OPEN_COUNT_MAX: usize = 6;
/// The search for an order gets slower with each write in doubt. A lane that has so many only reads.
const DOUBT_COUNT_MAX: usize = 24;
const TRY_COUNT_MAX: usize = 3_000_000;

pub(crate) struct Pipelines {
    random: Random,
    /// With only one, the keyspace is single.
    lane_count: u8,
    /// Each with its number in the history.
    connections: [Option<(u32, Connection)>; CONNECTION_COUNT],
    /// The operations of all lanes. An index is also the sequence of the command in its connection.
    history: Vec<(u8, Operation)>,
    last_serial: u32,
    /// For each request: the place of its connection.
    requests: Pending<(usize, Ticket)>,
}

impl Pipelines {
    /// Returns `None` unless the script has a line `pipelines`.
    pub fn of(options: &Options, script: &Script) -> Option<Pipelines> {
        let mut random = Random::named(options.seed, "pipelines");
        script.has(|action| *action == Action::Strain(Strain::Pipelines)).then(|| Pipelines {
            lane_count: if random.chance(2, 3) { 1 } else { 3 },
            random,
            connections: Default::default(),
            history: Vec::new(),
            last_serial: 0,
            requests: Pending::new(),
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
        let (number, mut connection) = match self.connections[place].take() {
            Some(busy) if busy.1.open_count() > 0 => busy,
            _ => {
                let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
                (self.history.len() as u32, Connection::new(node, KEYSPACE))
            }
        };
        match cx.cluster.view_of(connection.node) {
            Some(view) if view.topology.keyspace(KEYSPACE).is_none() => {
                self.create_keyspace(cx, connection.node)
            }
            Some(view) if connection.open_count() < OPEN_COUNT_MAX => {
                let (only_reads, sent) = (self.random.chance(1, 3), cx.cluster.now);
                for _ in 0..self.random.between(1, 5) {
                    let lane = self.random.below(self.lane_count.into()) as u8;
                    // The keys of a single keyspace lie in different slots.
                    let prefix = if self.lane_count == 1 { "p".into() } else { format!("{{p{lane}}}") };
                    for commands in self.draw(lane, only_reads) {
                        let lines: Vec<_> = commands.iter().map(|command| command.text(&prefix)).collect();
                        connection.send(self.history.len() as u32, &lines, &view, &mut self.random);
                        let (is_exec, outcome) = (commands.len() > 1, Outcome::Unknown);
                        self.history
                            .push((lane, Operation { connection: number, commands, is_exec, sent, outcome }));
                    }
                }
            }
            _ => {}
        }
        self.connections[place] = Some((number, connection));
        self.serve(cx, place);
    }

    fn create_keyspace(&self, cx: &mut Context<'_>, node: NodeIndex) {
        let request = KeyspaceRequest {
            keyspace: Keyspace { id: KEYSPACE, ..Keyspace::strong(cx.cluster.options.n) },
            is_new: true,
            is_single: self.lane_count == 1,
            limits: Default::default(),
        };
        cx.cluster.deliver(cx.cluster.now, node, Input::AlterKeyspace(request));
    }

    fn serve(&mut self, cx: &mut Context<'_>, place: usize) {
        let Some((_, connection)) = &mut self.connections[place] else { return };
        for output in connection.advance(&mut self.random) {
            match output {
                Output::Request(ticket, op) => {
                    cx.submit(connection.node, self.requests.add((place, ticket)), KEYSPACE, op)
                }
                Output::Answer(sequence, answer) => {
                    let (_, operation) = &mut self.history[sequence as usize];
                    operation.outcome = outcome_of(&answer, operation.is_exec, cx.cluster.now);
                }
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
    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        if cx.cluster.load > 0 {
            // Pipelines come in bursts, so that they meet each other.
            let pause_max = if self.random.chance(1, 5) { 300_000 } else { 2_000 };
            cx.tick_after(Micros(self.random.between(1, pause_max)));
            let place = self.random.below(CONNECTION_COUNT as u64) as usize;
            self.send_pipeline(cx, place);
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let Some((place, ticket)) = self.requests.take(number) else { return };
        if let Some((_, connection)) = &mut self.connections[place] {
            connection.on_reply(ticket, reply, &mut self.random);
        }
        self.serve(cx, place);
    }

    fn on_crash(&mut self, _: &mut Context<'_>, node: NodeIndex) {
        for (place, connection) in self.connections.iter_mut().enumerate() {
            if let Some((_, lost)) = connection.take_if(|(_, it)| it.node == node) {
                lost.waiting().for_each(|it| self.history[it as usize].1.outcome = Outcome::NotDone);
                self.requests.retain(|(of, _)| *of != place);
            }
        }
    }

    fn check(&mut self, cx: &mut Context<'_>, _: &Audits) {
        if self.connections.iter().flatten().any(|(_, it)| it.open_count() > 0)
            && self.requests.oldest().is_none()
        {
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
