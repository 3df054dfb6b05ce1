//! Carries out the commands of a transaction that is no step, each by itself, and collects their answers.

use super::order::Order;
use super::{GET_BYTES_MAX, TRANSACTION_TOO_LARGE, Task};
use crate::base::KeyspaceId;
use crate::command::answer::{Answer, Moment, reply_bytes};
use crate::command::publication::Publication;
use crate::command::publication::encoded_count;
use crate::command::reply::{Protocol, Replies};
use crate::data::{Op, Reply};
use crate::ring::View;
use alloc::collections::VecDeque;
use alloc::{boxed::Box, vec, vec::Vec};
use slab::Slab;

/// No more is asked while values of so many bytes are being written: large ones would miss their time together.
const WRITTEN_BYTES_MAX: usize = 1 << 20;

/// A command of a transaction, from its plan to its answer.
#[derive(Debug)]
pub enum Step {
    /// Still to be asked.
    Ask(Op, Answer),
    /// Asked.
    Awaited(Answer),
    /// It takes several requests, and is not finished.
    Run(Box<Task>),
    /// A message, which goes out when all others are finished.
    Publish(Publication),
    /// Answered.
    Encoded(Vec<u8>),
    /// Answered, with the time of the reply.
    Replied(Answer, Reply, Moment),
    /// Finished.
    Ran(Box<Task>),
}

impl Step {
    /// The keys of one that has not begun; `None` if it is about all.
    pub fn keys(&self) -> Option<Vec<&[u8]>> {
        match self {
            Step::Ask(op, _) => op.key().map(|key| vec![&key[..]]),
            Step::Run(task) => task.keys(),
            _ => Some(Vec::new()),
        }
    }
    /// The size of its answer, if that is encoded already.
    pub fn encoded_bytes(&self) -> usize {
        if let Step::Encoded(encoded) = self { encoded.len() } else { 0 }
    }
    fn take(&mut self) -> Step {
        core::mem::replace(self, Step::Encoded(Vec::new()))
    }
}

/// The commands of such a transaction.
#[derive(Debug)]
pub struct Batch {
    steps: Vec<Step>,
    order: Order,
    /// Steps that may have something to ask.
    ready: VecDeque<usize>,
    /// The requests of steps that run by themselves.
    requests: Slab<Request>,
    /// Of the values in `requests`.
    written_bytes: usize,
    /// The keyspace of the last request, if its command has chosen one.
    keyspace: Option<KeyspaceId>,
    /// Memory of the answers in `steps`.
    answer_bytes: usize,
    protocol: Protocol,
}

#[derive(Debug, Clone, Copy)]
struct Request {
    step: usize,
    /// The number that the step's task has given it.
    number: u32,
    value_bytes: usize,
}

impl Batch {
    /// One that has asked nothing yet. `is_single`: all keys share one journal.
    pub fn new(steps: Vec<Step>, protocol: Protocol, is_single: bool) -> Batch {
        let order = Order::new(steps.iter().map(|step| step.keys().filter(|_| !is_single)));
        Batch {
            answer_bytes: steps.iter().map(Step::encoded_bytes).sum(),
            ready: order.first().collect(),
            steps,
            order,
            requests: Slab::new(),
            written_bytes: 0,
            keyspace: None,
            protocol,
        }
    }
    /// The task that is pulled next, if the next step is one.
    pub fn next_task(&self) -> Option<&Task> {
        if let Step::Run(task) = &self.steps[*self.ready.front()?] { Some(task) } else { None }
    }
    /// See [`Task::can_continue`].
    pub fn can_continue(&self) -> bool {
        !self.ready.is_empty() && self.written_bytes < WRITTEN_BYTES_MAX
    }
    /// See [`Task::answer_bytes`].
    pub fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }
    /// See [`Task::kept_bytes`].
    pub fn kept_bytes(&self, number: u32, reply: &Reply, moment: Moment) -> usize {
        let Some(request) = self.requests.get(number as usize) else { return 0 };
        match &self.steps[request.step] {
            Step::Run(task) => task.kept_bytes(request.number, reply, moment),
            Step::Awaited(answer) => answer.bytes(reply, moment),
            _ => 0,
        }
    }
    /// See [`Task::grant_room`].
    pub fn grant_room(&mut self) {
        let Some(&index) = self.ready.front() else { return };
        let is_too_large =
            self.answer_bytes + self.next_task().and_then(Task::wanted_room).unwrap_or(0) > GET_BYTES_MAX;
        self.with_task(index, |task| {
            if is_too_large { task.refuse(TRANSACTION_TOO_LARGE) } else { task.grant_room() }
        });
    }
    /// The keyspace of what was pulled last, if its command has chosen one.
    pub fn keyspace(&self) -> Option<KeyspaceId> {
        self.keyspace
    }
    /// Advances one step. Returns what to ask next, if anything.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        let index = *self.ready.front().filter(|_| self.can_continue())?;
        let (number, op) = match &self.steps[index] {
            Step::Run(_) => self.pull_task(index)?,
            _ => {
                self.ready.pop_front();
                self.keyspace = None;
                let Some(op) = self.take_op(index) else {
                    self.ready.extend(self.order.finish(index));
                    return None;
                };
                (0, op)
            }
        };
        self.written_bytes += op.carried_bytes();
        Some((
            self.requests.insert(Request { step: index, number, value_bytes: op.carried_bytes() }) as u32,
            op,
        ))
    }
    /// Takes a reply.
    pub fn on_reply(&mut self, number: u32, reply: Reply, moment: Moment) {
        let kept_bytes =
            if matches!(reply, Reply::Read(_)) { self.kept_bytes(number, &reply, moment) } else { 0 };
        let is_too_large = kept_bytes > 0 && self.answer_bytes + kept_bytes > GET_BYTES_MAX;
        let reply = if is_too_large { Reply::Refused(TRANSACTION_TOO_LARGE) } else { reply };
        let Some(Request { step, number, value_bytes }) = self.requests.try_remove(number as usize) else {
            return;
        };
        self.written_bytes -= value_bytes;
        if matches!(self.steps[step], Step::Run(_)) {
            self.with_task(step, |task| task.on_reply(number, reply, moment));
            self.ready.push_back(step);
        } else {
            self.keep_reply(step, reply, moment);
            self.ready.extend(self.order.finish(step));
        }
    }
    /// See [`Task::may_publish`].
    pub fn may_publish(&self) -> bool {
        let may_publish = |step: &Step| match step {
            Step::Run(task) => task.may_publish(),
            _ => matches!(step, Step::Publish(_)),
        };
        self.steps.iter().any(may_publish)
    }
    /// Those of its commands that have run as tasks.
    pub fn tasks_run(&self) -> impl Iterator<Item = &Task> {
        self.steps.iter().filter_map(|step| if let Step::Ran(task) = step { Some(&**task) } else { None })
    }
    /// See [`Task::publish`].
    pub fn publish(&mut self, send: &mut dyn FnMut(Publication) -> u64) -> bool {
        let mut is_certain = true;
        for step in &mut self.steps {
            match step {
                Step::Publish(publication) => *step = Step::Encoded(encoded_count(send(publication.clone()))),
                Step::Ran(task) => is_certain &= task.publish(send),
                _ => {}
            }
        }
        is_certain
    }
    /// Appends the answer to `EXEC`.
    pub fn encode(&self, view: Option<&View>, out: &mut Replies<'_>) {
        out.array(self.steps.len());
        for step in &self.steps {
            match step {
                Step::Encoded(bytes) => out.raw(bytes),
                Step::Replied(answer, reply, moment) => answer.encode(reply, *moment, view, out),
                Step::Ran(task) => task.encode(view, out),
                _ => out.error("ERR", "internal error: unexpected reply from a shard"),
            }
        }
    }

    /// The request of a step that is still to be asked.
    fn take_op(&mut self, index: usize) -> Option<Op> {
        let (step, op) = match self.steps[index].take() {
            Step::Ask(op, answer) => (Step::Awaited(answer), Some(op)),
            other => (other, None),
        };
        self.steps[index] = step;
        op
    }
    /// Uses the task of a step, and counts what that adds to the answer.
    fn with_task<T>(&mut self, index: usize, work: impl FnOnce(&mut Task) -> T) -> Option<T> {
        let Step::Run(task) = &mut self.steps[index] else { return None };
        self.answer_bytes -= task.answer_bytes();
        let result = work(task);
        self.answer_bytes += task.answer_bytes();
        Some(result)
    }
    /// The task stays first in `ready` for as long as it has something to do.
    fn pull_task(&mut self, index: usize) -> Option<(u32, Op)> {
        let next = self.with_task(index, Task::pull)?;
        let task = self.next_task()?;
        let (keyspace, can_continue, is_finished) =
            (task.keyspace(), task.can_continue(), task.is_finished());
        self.keyspace = Some(keyspace);
        if next.is_none() && !can_continue {
            self.ready.pop_front();
            if is_finished && let Step::Run(task) = self.steps[index].take() {
                self.steps[index] = Step::Ran(task);
                self.ready.extend(self.order.finish(index));
            }
        }
        next
    }
    fn keep_reply(&mut self, index: usize, reply: Reply, moment: Moment) {
        let Step::Awaited(answer) = self.steps[index].take() else { return };
        let bytes = answer.bytes(&reply, moment);
        self.answer_bytes += bytes;
        self.steps[index] = if matches!(reply, Reply::Read(_)) && bytes < reply_bytes(&reply) {
            // The answer needs only a part of the reply, or a fact about it.
            let mut encoded = Vec::new();
            answer.encode(&reply, moment, None, &mut Replies::new(&mut encoded, self.protocol));
            Step::Encoded(encoded)
        } else {
            Step::Replied(answer, reply, moment)
        };
    }
}
