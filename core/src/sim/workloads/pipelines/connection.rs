//! Drives the [`Lanes`] of a connection as the server does. It draws what the server takes from its memory
//! budget: the window, the room of a batch, and whether a read's answer is kept.

use crate::base::{KeyspaceId, Micros, Random};
use crate::command::{
    Answer, Caller, Lanes, Moment, OwnedArgs, Protocol, Replies, Route, Scope, Start, Work,
};
use crate::data::{Op, Reply};
use crate::ring::ClusterView;
use crate::sim::script::NodeIndex;
use crate::sim::workloads::calls::running::Running;
use crate::sim::workloads::calls::session::{NodeFacts, Session, parse};
use alloc::{string::String, vec::Vec};

/// No command of these connections depends on the time.
const MOMENT: Moment = Moment { now_ms: 0, lineage: 0 };

/// Names a request: the sequence of its command or its batch, and its number within a task.
#[derive(Debug, Clone, Copy)]
pub struct Ticket(u32, u32);

pub enum Output {
    Request(Ticket, Op),
    /// The sequence of a command, and its answer in RESP2.
    Answer(u32, Vec<u8>),
}

pub struct Connection {
    pub node: NodeIndex,
    session: Session,
    lanes: Lanes,
    open: Vec<Open>,
    outputs: Vec<Output>,
}

/// A command that has no answer yet.
struct Open {
    sequence: u32,
    /// How its reply is encoded, unless it is a task.
    answer: Answer,
    /// Set once it has started alone.
    running: Option<Running>,
}

impl Connection {
    pub fn new(node: NodeIndex, keyspace: KeyspaceId) -> Connection {
        let session = Session { keyspace, ..Session::default() };
        Connection { node, session, lanes: Lanes::default(), open: Vec::new(), outputs: Vec::new() }
    }

    pub fn open_count(&self) -> usize {
        self.open.len()
    }

    pub fn waiting(&self) -> impl Iterator<Item = u32> {
        self.lanes.waiting()
    }

    /// Sends one command, or several as a transaction.
    pub fn send(&mut self, sequence: u32, lines: &[String], view: &ClusterView, random: &mut Random) {
        let (keyspace, mut said) = (self.session.keyspace, Vec::new());
        let scope = Scope::of(Some(view), keyspace);
        let caller = Caller { client: 0, keyspace, scope, protocol: Protocol::V2, now_ms: MOMENT.now_ms };
        let mut facts = NodeFacts { caller, view: Some(view), random };
        let mut route = |line: &str| {
            said.clear();
            let (args, out) = (
                OwnedArgs::of_words(line.split(' ').map(str::as_bytes)),
                &mut Replies::new(&mut said, Protocol::V2),
            );
            let routed = self.session.route(parse(args.as_args()), args.as_args(), &mut facts, out);
            routed.map_err(|error| out.error(error.code, &error.message)).ok().flatten()
        };
        if lines.len() > 1 {
            route("MULTI");
            lines.iter().for_each(|line| drop(route(line)));
        }
        let (work, answer) = match route(if let [only] = lines { only } else { "EXEC" }) {
            None => return self.outputs.push(Output::Answer(sequence, said)),
            Some(Route::Ask { op, answer }) => (Work::Request(op), answer),
            Some(Route::Run(task)) => (Work::Task(task), Answer::Response),
        };
        self.lanes.push(sequence, scope, work);
        self.open.push(Open { sequence, answer, running: None });
    }

    pub fn on_reply(&mut self, Ticket(sequence, number): Ticket, reply: Reply, random: &mut Random) {
        let Some(batch) = self.lanes.take_batch(sequence) else {
            let at = self.place_of(sequence);
            let running = self.open[at].running.as_mut().expect("what is in no batch runs alone");
            return running.on_reply(Micros(0), number, reply, MOMENT);
        };
        let rest = batch.on_reply(&reply, MOMENT, &mut |finished| {
            if finished.is_repeatable && random.chance(1, 10) {
                return false;
            }
            let (open, mut said) = (self.open.remove(self.place_of(finished.sequence)), Vec::new());
            let out = &mut Replies::new(&mut said, Protocol::V2);
            match finished.task {
                Some(task) => task.encode(None, out),
                None => open.answer.encode(finished.reply, MOMENT, None, out),
            }
            self.outputs.push(Output::Answer(open.sequence, said));
            true
        });
        self.lanes.end_batch(rest);
    }

    /// Goes on until it has to wait for replies.
    pub fn advance(&mut self, random: &mut Random) -> Vec<Output> {
        loop {
            self.pull_running();
            let due = self.lanes.take_due(random.between(1, 4) as usize);
            if due.is_empty() {
                return core::mem::take(&mut self.outputs);
            }
            for batch in due {
                let (sequence, at) = (batch.sequence(), self.place_of(batch.sequence()));
                let answer_bytes_max =
                    if random.chance(1, 4) { random.between(1, 100) as u32 } else { 1 << 20 };
                let route = match self.lanes.start(batch, answer_bytes_max) {
                    Start::Alone(Work::Request(op)) => {
                        Route::Ask { op, answer: self.open[at].answer.clone() }
                    }
                    Start::Alone(Work::Task(task)) => Route::Run(task),
                    Start::Batch(op) => {
                        self.outputs.push(Output::Request(Ticket(sequence, 0), op));
                        continue;
                    }
                };
                self.open[at].running = Some(Running::new(route, self.session.keyspace));
            }
        }
    }

    /// Makes the next requests of the commands that run alone, and answers those that are finished.
    fn pull_running(&mut self) {
        self.open.retain_mut(|Open { sequence, running, .. }| {
            let Some(running) = running else { return true };
            while let Some((number, _, op)) = running.pull(Micros(0)) {
                self.outputs.push(Output::Request(Ticket(*sequence, number), op));
            }
            let mut said = Vec::new();
            let is_finished = running.finish(None, &mut Replies::new(&mut said, Protocol::V2));
            if is_finished {
                self.lanes.on_answered(*sequence);
                self.outputs.push(Output::Answer(*sequence, said));
            }
            !is_finished
        });
    }

    fn place_of(&self, sequence: u32) -> usize {
        self.open.iter().position(|open| open.sequence == sequence).expect("a command is answered once")
    }
}
