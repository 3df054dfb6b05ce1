//! Work of a data thread that takes several requests: commands such as `MGET`, and the calls of the admin port. Each
//! turn has a limit for such work, so that other clients are served in between. What is known of a request without a
//! reply, "not done" or "outcome unknown", is decided here too.

use super::left::Left;
use super::mailbox::Calls;
use super::read_turns::ReadSize;
use super::task_requests::TaskRequests;
use crate::command::{Moment, Task};
use kvorum_core::base::{KeyspaceId, Micros};
use kvorum_core::data::{Op, Refusal, Reply};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

/// Requests of one admin call in flight at a time.
const CALLS_WINDOW: usize = 256;

/// What was never asked has not been done.
pub const NOT_BEGUN: Refusal =
    Refusal::TryAgain("the node was too busy, or is stopping, and has not begun with it");

/// What is known of a read that was asked and never answered.
pub const UNREAD: Refusal = Refusal::TryAgain("the node stops before it has an answer");
/// And of a write.
pub const UNHEARD: Refusal = Refusal::InDoubt { acks: 0, needed: 1 };

/// What is known of a request that was asked and never answered.
pub fn unanswered(op: &Op) -> Refusal {
    match op {
        Op::Put { .. } | Op::Delete { .. } | Op::Expire { .. } | Op::Update { .. } | Op::Together { .. } => {
            UNHEARD
        }
        _ => UNREAD,
    }
}

/// What all tasks of a thread may ask for in one turn, so that other clients have theirs soon: about as much as looking at so
/// many keys costs, a few milliseconds.
pub const TURN_WORK_MAX: u32 = 2_048;

/// So many requests of a task count for nothing: a command over a few keys is no long one.
const SHORT_COUNT: u32 = 64;

/// What a request counts for toward [`TURN_WORK_MAX`], when its task has asked for `asked` before.
pub fn work_of(op: &Op, asked: u32) -> u32 {
    match op {
        Op::Scan { limit, .. } => *limit,
        _ if asked < SHORT_COUNT => 0,
        Op::Put { .. } | Op::Delete { .. } | Op::Expire { .. } | Op::Update { .. } | Op::Together { .. } => {
            16
        }
        _ => 2,
    }
}

/// Something that takes several requests, and who waits for it.
pub enum Running {
    /// A client's command.
    Command {
        /// What is done.
        task: Box<Task>,
        /// Whose.
        connection: u32,
        /// Which of its commands.
        sequence: u32,
    },
    /// Requests of the admin port.
    Calls {
        /// Of which keyspace.
        keyspace: KeyspaceId,
        /// Still to be asked.
        left: VecDeque<(u32, Op)>,
        /// In order of the requests; until one is answered, what is to be said if it never is.
        replies: Vec<Reply>,
        /// Nothing more is asked from then on.
        until: Instant,
        /// Asked and not answered.
        outstanding: usize,
        /// Who waits.
        done: Box<dyn FnOnce(Vec<Reply>) + Send>,
    },
}

impl Running {
    /// What an admin call takes.
    pub fn calls(calls: Calls) -> Running {
        let replies = vec![Reply::Refused(NOT_BEGUN); calls.ops.len()];
        let left = (0..).zip(calls.ops).collect();
        let Calls { keyspace, until, done, .. } = calls;
        Running::Calls { keyspace, left, replies, until, outstanding: 0, done }
    }
    /// Of which keyspace it asks next.
    pub fn keyspace(&self) -> KeyspaceId {
        match self {
            Running::Command { task, .. } => task.keyspace(),
            Running::Calls { keyspace, .. } => *keyspace,
        }
    }
    /// What to ask next, with a number that comes back with its reply.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        match self {
            Running::Command { task, .. } => task.pull(),
            Running::Calls { outstanding: CALLS_WINDOW.., .. } => None,
            Running::Calls { left, outstanding, replies, until, .. } => {
                if *until <= Instant::now() {
                    left.clear();
                }
                let (number, op) = left.pop_front()?;
                *outstanding += 1;
                if let Some(place) = replies.get_mut(number as usize) {
                    *place = Reply::Refused(unanswered(&op));
                }
                Some((number, op))
            }
        }
    }
    /// Takes a reply.
    pub fn on_reply(&mut self, number: u32, reply: Reply, moment: Moment) {
        match self {
            Running::Command { task, .. } => task.on_reply(number, reply, moment),
            Running::Calls { replies, outstanding, .. } => {
                *outstanding -= 1;
                if let Some(place) = replies.get_mut(number as usize) {
                    *place = reply;
                }
            }
        }
    }
    /// The node ends: says of each request of the admin port what is known of it.
    pub fn abandon(self) {
        if let Running::Calls { replies, done, .. } = self {
            done(replies);
        }
    }
    /// The client's command, if it is one.
    pub fn task(&mut self) -> Option<&mut Task> {
        match self {
            Running::Command { task, .. } => Some(task),
            Running::Calls { .. } => None,
        }
    }
    /// Whether all is asked and answered. Ask [`Running::pull`] first.
    pub fn is_finished(&self) -> bool {
        match self {
            Running::Command { task, .. } => task.is_finished(),
            Running::Calls { left, outstanding, .. } => left.is_empty() && *outstanding == 0,
        }
    }
}

/// A place for something that runs; its lives keep late replies apart.
#[derive(Default)]
pub struct TaskSlot {
    /// Counts what ran here.
    pub life: u16,
    /// What runs here.
    pub running: Option<Running>,
    /// How many requests that has made.
    pub asked: u32,
    /// Those of them that have no reply yet.
    pub requests: TaskRequests,
    /// What is expected of its next read.
    pub read_size: ReadSize,
    /// Listed for a turn to read.
    pub waits_to_read: bool,
    /// A script has made an answer of this size, for which there was no room. It runs again when there is.
    pub script_needs: Option<usize>,
    /// Room that is kept for that second run.
    pub script_bytes: usize,
    /// Since when it may have waited unread, on the wall clock.
    pub since: Option<Micros>,
    /// Its client has nothing more to say, and may be gone.
    pub left: Option<Arc<Left>>,
    /// Nobody waits for what it has asked, and it has not gone on yet.
    pub is_left: bool,
    /// It goes on in the next turn.
    pub is_resting: bool,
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
            running.pull().unwrap();
        }
        running.on_reply(0, Reply::Count(7), Moment { now_ms: 0, lineage: 0 });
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
        assert!(running.pull().is_none() && running.is_finished());
        running.abandon();
        assert_eq!(replies.recv().unwrap(), [Reply::Refused(NOT_BEGUN)]);
    }
}
