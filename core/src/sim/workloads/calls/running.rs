//! One command of a simulated connection, from its route to its answer.

use crate::base::{KeyspaceId, Micros};
use crate::command::{Answer, Blocking, Moment, Replies, Route, Task, with_room};
use crate::data::{Op, Reply};
use crate::ring::ClusterView;
use alloc::boxed::Box;

/// See the module.
#[derive(Debug)]
pub enum Running {
    /// `op` is taken when it is sent.
    Request {
        op: Option<(KeyspaceId, Op)>,
        answer: Answer,
        reply: Option<(Reply, Moment)>,
    },
    Task(Box<Task>),
}

impl Running {
    pub fn new(route: Route, keyspace: KeyspaceId) -> Running {
        let mut task = match route {
            // A task asks again if the answer needs more room.
            Route::Ask { op, answer: Answer::Response } if let Some(task) = with_room(&op) => task,
            Route::Ask { op, answer } => {
                return Running::Request { op: Some((keyspace, op)), answer, reply: None };
            }
            Route::Run(task) => task,
        };
        task.set_keyspace(keyspace);
        Running::Task(task)
    }
    pub fn blocking(&mut self) -> Option<&mut Blocking> {
        if let Running::Task(task) = self { task.blocking() } else { None }
    }
    /// What to ask next, with a number that comes back with its reply.
    pub fn pull(&mut self, now: Micros) -> Option<(u32, KeyspaceId, Op)> {
        self.blocking().into_iter().for_each(|blocking| blocking.set_time(now));
        match self {
            Running::Request { op, .. } => op.take().map(|(keyspace, op)| (0, keyspace, op)),
            Running::Task(task) => loop {
                if task.wanted_room().is_some() {
                    task.grant_room();
                }
                match task.pull() {
                    Some((number, op)) => return Some((number, task.keyspace(), op)),
                    None if task.can_continue() => {}
                    None => return None,
                }
            },
        }
    }
    pub fn on_reply(&mut self, now: Micros, number: u32, reply: Reply, moment: Moment) {
        self.blocking().into_iter().for_each(|blocking| blocking.set_time(now));
        match self {
            Running::Request { reply: kept, .. } => *kept = Some((reply, moment)),
            Running::Task(task) => task.on_reply(number, reply, moment),
        }
    }
    /// Appends its answer if it is finished, and says whether it is. Pull first.
    pub fn finish(&self, view: Option<&ClusterView>, out: &mut Replies<'_>) -> bool {
        match self {
            Running::Request { answer, reply: Some((reply, moment)), .. } => {
                answer.encode(reply, *moment, view, out)
            }
            Running::Task(task) if task.is_finished() => task.encode(view, out),
            _ => return false,
        }
        true
    }
}
