//! The two kinds of tasks, a client's command and a call of the admin port, behind one interface.

use crate::command::{Moment, Task};
use crate::reactor::node::Calls;
use kvorum_core::base::{KeyspaceId, Now};
use kvorum_core::command::{KeyAccess, NOT_BEGUN, Origin, Polls, RunningTask, Ticket, unanswered};
use kvorum_core::data::{Op, Reply};
use std::collections::VecDeque;
use std::time::Instant;

/// Requests of one admin call in flight at a time.
const CALLS_WINDOW: usize = 256;

/// Something that takes several requests, and who waits for it.
pub enum Running {
    /// A client's command.
    Command { running: RunningTask, connection: u32, sequence: u32 },
    /// Requests of the admin port.
    Calls {
        keyspace: KeyspaceId,
        /// Still to be asked.
        left: VecDeque<(u32, Op)>,
        /// In order of the requests; one that is not answered has the refusal that applies if it never is.
        replies: Vec<Reply>,
        /// Nothing more is asked from then on.
        until: Instant,
        /// Asked and not answered.
        outstanding: usize,
        done: Box<dyn FnOnce(Vec<Reply>) + Send>,
    },
}

impl Running {
    pub fn calls(calls: Calls) -> Running {
        let replies = vec![Reply::Refused(NOT_BEGUN); calls.ops.len()];
        let left = (0..).zip(calls.ops).collect();
        let Calls { keyspace, until, done, .. } = calls;
        Running::Calls { keyspace, left, replies, until, outstanding: 0, done }
    }
    /// The keyspace of its next request.
    pub fn keyspace(&self) -> KeyspaceId {
        match self {
            Running::Command { running, .. } => running.task.keyspace(),
            Running::Calls { keyspace, .. } => *keyspace,
        }
    }
    /// What to ask next, with a ticket that comes back with its reply.
    pub fn pull(&mut self, now: Now) -> Option<(Ticket, Op, Origin)> {
        match self {
            Running::Command { running, .. } => running.pull(now),
            Running::Calls { outstanding: CALLS_WINDOW.., .. } => None,
            Running::Calls { left, outstanding, replies, until, .. } => {
                if *until <= Instant::now() {
                    left.clear();
                }
                let (number, op) = left.pop_front()?;
                *outstanding += 1;
                if let Some(place) = replies.get_mut(number as usize) {
                    *place = Reply::Refused(unanswered(KeyAccess::of(&op).writes));
                }
                Some((Ticket { number, hash: 0 }, op, Origin::default()))
            }
        }
    }
    pub fn on_reply(&mut self, ticket: Ticket, reply: Reply, moment: Moment, polls: &Polls) {
        match self {
            Running::Command { running, .. } => running.on_reply(ticket, reply, moment, polls),
            Running::Calls { replies, outstanding, .. } => {
                *outstanding -= 1;
                if let Some(place) = replies.get_mut(ticket.number as usize) {
                    *place = reply;
                }
            }
        }
    }
    /// The node stops: answers a call of the admin port with what is known of its requests.
    pub fn abandon(self) {
        if let Running::Calls { replies, done, .. } = self {
            done(replies);
        }
    }
    /// The client's command, if it is one.
    pub fn task(&mut self) -> Option<&mut Task> {
        match self {
            Running::Command { running, .. } => Some(&mut running.task),
            Running::Calls { .. } => None,
        }
    }
    /// Whether all is asked and answered. Ask [`Running::pull`] first.
    pub fn is_finished(&self) -> bool {
        match self {
            Running::Command { running, .. } => running.task.is_finished(),
            Running::Calls { left, outstanding, .. } => left.is_empty() && *outstanding == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use kvorum_core::data::Expiry;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    fn put() -> Op {
        Op::Put { key: Bytes::new(), value: Bytes::new(), context: None, expiry: Expiry::Never, w: None }
    }

    #[test]
    fn of_what_is_left_unanswered_only_the_asked_writes_are_in_doubt() {
        let ops = vec![put(), Op::Get { key: Bytes::new(), r: None }, put(), put()];
        let (sender, replies) = channel();
        let done = Box::new(move |replies| drop(sender.send(replies)));
        let until = Instant::now() + Duration::from_secs(3600);
        let mut running = Running::calls(Calls { keyspace: KeyspaceId(0), ops, until, done });
        for _ in 0..3 {
            running.pull(Now::default()).unwrap();
        }
        running.on_reply(
            Ticket::default(),
            Reply::Count(7),
            Moment { now_ms: 0, lineage: 0 },
            &Polls::default(),
        );
        running.abandon();
        let codes = |reply: &Reply| match reply {
            Reply::Refused(refusal) => refusal.code(),
            _ => "done",
        };
        assert_eq!(
            replies.recv().unwrap().iter().map(codes).collect::<Vec<_>>(),
            ["done", "TRYAGAIN", "INDOUBT", "TRYAGAIN"]
        );
    }

    #[test]
    fn nothing_is_begun_when_its_time_is_over() {
        let (sender, replies) = channel();
        let done = Box::new(move |replies| drop(sender.send(replies)));
        let mut running =
            Running::calls(Calls { keyspace: KeyspaceId(1), ops: vec![put()], until: Instant::now(), done });
        assert!(running.pull(Now::default()).is_none() && running.is_finished());
        running.abandon();
        assert_eq!(replies.recv().unwrap(), [Reply::Refused(NOT_BEGUN)]);
    }
}
