//! The task of a command, from its start to its last reply. The driver schedules it, and carries its requests.

use super::polls::Polls;
use super::sender::{Origin, Sender, key_hash};
use crate::base::Now;
use crate::command::answer::Moment;
use crate::command::task::{Interruption, Task};
use crate::data::{Op, Reply, Since};
use alloc::boxed::Box;

/// Names a request of a task, and comes back with its reply.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ticket {
    /// The task's own number for it.
    pub number: u32,
    /// The hash of its key.
    pub hash: u32,
}

/// See the module.
#[derive(Debug)]
pub struct RunningTask {
    /// The driver gives it room for its answer, and the time if it blocks.
    pub task: Box<Task>,
    pub(super) sender: Sender,
}

impl RunningTask {
    pub(super) fn new(mut task: Box<Task>, sender: Sender) -> RunningTask {
        if let Some(blocking) = task.blocking().filter(|_| sender.is_gone()) {
            blocking.interrupt(Interruption::Close);
        }
        RunningTask { task, sender }
    }

    /// See [`Task::pull`].
    pub fn pull(&mut self, now: Now) -> Option<(Ticket, Op, Origin)> {
        let (number, op) = self.task.pull()?;
        let mut origin = self.sender.origin(now, &op);
        // The client of a blocking command waits for as long as it takes, so no request of it is stale.
        origin.since = origin.since.filter(|_| self.task.blocking().is_none());
        let hash = if matches!(op, Op::Get { .. }) { 0 } else { key_hash(&op) };
        Some((Ticket { number, hash }, op, origin))
    }

    /// See [`Task::on_reply`].
    pub fn on_reply(&mut self, ticket: Ticket, reply: Reply, moment: Moment, polls: &Polls) {
        self.sender.on_reply(ticket.hash, &reply, polls);
        self.task.on_reply(ticket.number, reply, moment);
    }

    /// The client has hung up. A blocking command ends, and has to be pulled. For any other task this returns
    /// true: it goes on, and the shards have to be told of the hang-up.
    pub fn hang_up(&mut self, since: Since) -> bool {
        if let Some(blocking) = self.task.blocking() {
            blocking.interrupt(Interruption::Close);
            return false;
        }
        if self.task.respects_newer() {
            self.sender.set_gone(since);
        }
        true
    }

    /// Whether its requests say that the client has hung up.
    pub fn is_client_gone(&self) -> bool {
        self.sender.is_gone()
    }
}
