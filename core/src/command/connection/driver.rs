//! What a connection needs of its driver.
//!
//! The other machines queue their outputs. This one calls its driver instead, because it lies on the path of
//! every command, and a queue would copy each request twice.

use super::polls::Polls;
use super::running::RunningTask;
use super::sender::Origin;
use crate::base::{KeyspaceId, Now};
use crate::command::answer::Moment;
use crate::command::publication::Publication;
use crate::command::reply::Encoded;
use crate::command::session::Session;
use crate::command::task::Task;
use crate::data::{Op, Reply, Request, Since};
use crate::ring::View;
use crate::value::Difference;
use alloc::vec::Vec;

/// The send buffer of a connection.
pub trait Buffer: Default {
    /// The end of the buffer, to which small answers are appended in place.
    fn tail(&mut self) -> &mut Vec<u8>;

    /// Appends an answer that was encoded elsewhere.
    fn append(&mut self, answer: Encoded);

    /// The memory that it holds.
    fn held_bytes(&self) -> usize;

    /// Whether the socket has taken all of it.
    fn is_sent(&self) -> bool;
}

/// What the driver keeps with a command until it is answered, such as its start time.
pub trait Label {
    /// Whether [`Label::key`] is this key. A read then needs no copy of it, in case it has to be repeated.
    fn has_key(&self, _key: &[u8]) -> bool {
        false
    }

    /// The key of the command, if the label has it.
    fn key(&self) -> Option<&[u8]> {
        None
    }
}

/// The kind of a command that gets a [`Label`].
#[derive(Debug, Clone, Copy)]
pub enum CommandKind<'a> {
    /// It is this one request.
    Request(&'a Op),
    /// It is a task.
    Task,
    /// It is a `PUBLISH` that waits for earlier commands.
    Message,
}

/// Tells a connection the facts of its node, and performs what the connection decides. Commands are known by
/// their sequence numbers.
pub trait Driver: Limits {
    /// See [`Label`].
    type Label: Label;

    /// The session of the client, and the view of the node if that is a member.
    fn session_and_view(&mut self) -> (&mut Session, Option<&View>);

    /// The first of the two.
    #[inline(always)]
    fn session(&mut self) -> &mut Session {
        self.session_and_view().0
    }

    /// The node's clocks.
    fn now(&self) -> Now;

    /// The time by which replies are encoded.
    fn moment(&self) -> Moment;

    /// The driver's recent polls.
    fn polls(&self) -> &Polls;

    /// Asks the socket whether the client has hung up, which it knows before the next poll.
    fn has_hung_up(&self) -> bool;

    /// Returns a label for the command that was planned last.
    fn label(&self, kind: CommandKind<'_>) -> Self::Label;

    /// Sends a request to its shard. The reply goes to [`super::Connection::on_reply`].
    fn request(&mut self, sequence: u32, keyspace: KeyspaceId, op: Op, origin: Origin);

    /// The requests of this connection that no shard has seen yet, the newest of each shard first.
    fn unsent_requests(&mut self) -> impl Iterator<Item = (u32, &mut Request)>;

    /// Runs a task until it is finished, and then hands it to [`super::Connection::end_task`].
    fn run(&mut self, sequence: u32, task: RunningTask);

    /// Tells all shards that the client of the requests in this range of sequences has hung up.
    fn hang_up(&mut self, first: u32, last: u32);

    /// Calls [`RunningTask::hang_up`] on the connection's task.
    fn hang_up_task(&mut self, since: Since);

    /// Sends a message to its subscribers, and returns their number.
    fn publish(&mut self, message: Publication) -> u64;

    /// Sends the messages of a finished task, before its answer is encoded.
    fn finish(&mut self, task: &mut Task);

    /// A command of a single keyspace would behave differently in a sharded one: see [`crate::node::Preflight`].
    fn count_difference(&mut self, keyspace: KeyspaceId, difference: Difference);

    /// For statistics: a reply has answered its command.
    fn count_reply(&mut self, _reply: &Reply) {}

    /// For statistics: a command is answered, perhaps with an error of this code.
    fn count_answer(&mut self, _label: &Self::Label, _error: Option<&str>) {}
}

/// The driver's flow control. It can delay a command, but neither reorder commands nor change an answer. By
/// default nothing is limited. `held_bytes` is the memory that the connection's answers take already.
pub trait Limits {
    /// The memory that answers may take without a call of [`Limits::make_room`].
    fn room_bytes(&self) -> usize {
        usize::MAX
    }

    /// Asks for room for `bytes` more. `is_needed`: nothing else will free any, so the driver waits for it,
    /// and then calls [`super::Connection::resume_reads`].
    fn make_room(&mut self, _held_bytes: usize, _bytes: usize, _is_needed: bool) -> bool {
        true
    }

    /// Whether the replies to the client's reads may be large, so that the reads take turns with other clients'.
    fn reads_take_turns(&self) -> bool {
        false
    }

    /// Whether it is the turn of such a read. `is_only`: the client has no other command in flight.
    fn may_begin_read(&mut self, _is_only: bool) -> bool {
        true
    }

    /// A deferred read is sent.
    fn begin_read(&mut self, _sequence: u32) {}

    /// A request has its reply. `bytes` is the size of the value in it, if it tells one.
    fn end_read(&mut self, _sequence: u32, _bytes: Option<usize>) {}

    /// Whether the next read of strong keys is expected to be too large for a batch.
    fn must_read_alone(&mut self, _held_bytes: usize) -> bool {
        false
    }

    /// Returns the room for each of `count` answers in batches, and how much was taken from the budget for all.
    /// The largest recent answer had `recent_bytes`.
    fn room_for_batches(&mut self, held_bytes: usize, count: usize, recent_bytes: usize) -> (usize, usize);

    /// Whether the command of that sequence may write a large value now. If not, the driver calls
    /// [`super::Connection::start_deferred`] later.
    fn may_write_large(&mut self, _sequence: u32, _bytes: usize) -> bool {
        true
    }

    /// Whether writes have to be passed to [`Limits::throttle`].
    fn is_throttling(&self) -> bool {
        false
    }

    /// Charges a write to the client. The driver may then leave its next commands unread for a while.
    fn throttle(&mut self, _op: &Op) {}

    /// Whether the next commands have to wait, because they may publish and earlier messages are still on their
    /// way. The driver then continues the connection later.
    fn holds_back(&mut self, _may_publish: impl FnOnce() -> bool) -> bool {
        false
    }
}
