//! The server's [`Driver`] and [`Limits`] for the core's connection machine. It puts the requests and tasks of one client into
//! the outbox, and answers from the memory budget and from `flow` whether there is room for them.

use super::allowance::{Allowance, Side};
use crate::command::{Moment, Row, Session, Summary, Task};
use crate::host::stream::{Stream, has_hung_up};
use crate::reactor::context::{Context, TaskEvent};
use crate::reactor::flow::{ReadSize, Reader};
use crate::reactor::node::{Family, Timing, Waiter, waiter_of};
use kvorum_core::base::{KeyspaceId, Micros, Now};
use kvorum_core::command::{self, CommandKind, Driver, Limits, Origin, Polls, Publication, RunningTask};
use kvorum_core::data::{Op, Reply, Request, Since};
use kvorum_core::ring::View;
use kvorum_core::value::Difference;

/// Answers up to this size are always kept, because they take less room than their command in flight did.
const TINY_BYTES: usize = 64;
/// The batches that start together have this much room for their answers without asking the budget.
const FREE_BYTES: usize = 128 << 10;
/// The most that they ask for. The last answer of a batch may take as much again.
const RESERVED_BYTES_MAX: usize = 1 << 20;
/// A shard counts an answer as up to this much larger than the client sees it.
const HEADER_BYTES: usize = 64;

/// What the next command of a connection waits for, beside earlier commands.
pub enum Blocked {
    /// Nothing.
    No,
    /// It has written while shards were behind.
    Throttled { since: Now, until: Micros },
    /// The admin thread works for it.
    AdminCall,
    /// The node starts. Meanwhile its share of commands is read.
    Start,
}

/// The parts of a connection that the core's machine reaches through its driver.
pub struct Client {
    pub session: Session,
    /// The command that was parsed last.
    pub latest: Summary,
    /// Where that command is counted.
    pub latest_row: Option<Row>,
    /// What is expected of its next read.
    pub read_size: ReadSize,
    /// Its writes of large values that are in flight: sequence and bytes.
    pub large: Vec<(u32, usize)>,
    /// Its key among the connections of its thread.
    pub(super) place: u32,
    pub(super) stream: Stream,
    pub(super) blocked: Blocked,
    /// The memory that it may hold.
    pub(super) allowance: Allowance,
}

impl Client {
    /// Starts the clock for the command that was parsed last.
    #[inline]
    pub fn timing(&self, now: Now, family: Option<Family>) -> Timing {
        let (place, summary, row) = (self.place, self.latest, self.latest_row);
        Timing { since: now.mono, family, place, summary, row, is_error: false }
    }
}

/// See the module.
pub struct ClientDriver<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub client: &'a mut Client,
}

impl ClientDriver<'_, '_> {
    #[inline]
    fn waiter(&self, sequence: u32) -> Waiter {
        Waiter::Client { connection: self.client.place, sequence }
    }
}

impl Driver for ClientDriver<'_, '_> {
    type Label = Timing;

    #[inline]
    fn session_and_view(&mut self) -> (&mut command::Session, Option<&View>) {
        (&mut self.client.session, self.cx.view.as_deref())
    }

    fn now(&self) -> Now {
        self.cx.now
    }

    #[inline]
    fn moment(&self) -> Moment {
        self.cx.moment()
    }

    #[inline]
    fn polls(&self) -> &Polls {
        &self.cx.polls
    }

    fn has_hung_up(&self) -> bool {
        has_hung_up(&self.client.stream)
    }

    #[inline(always)] // Its callers know the kind.
    fn label(&self, kind: CommandKind<'_>) -> Timing {
        let family = match kind {
            CommandKind::Request(op) => Some(Family::of(op)),
            CommandKind::Task => Some(Family::Other),
            CommandKind::Message => None,
        };
        self.client.timing(self.cx.now, family)
    }

    #[inline(always)] // Saves copies of the request.
    fn request(&mut self, sequence: u32, keyspace: KeyspaceId, op: Op, origin: Origin) {
        self.cx.request(self.waiter(sequence), keyspace, op, origin);
    }

    fn unsent_requests(&mut self) -> impl Iterator<Item = (u32, &mut Request)> {
        let place = self.client.place;
        // What a connection has just sent is at the end of the queues.
        self.cx.out.shards.iter_mut().flat_map(move |queue| {
            queue.requests.iter_mut().rev().map_while(move |(id, request)| match waiter_of(*id) {
                Waiter::Client { connection, sequence } if connection == place => Some((sequence, request)),
                _ => None,
            })
        })
    }

    fn run(&mut self, sequence: u32, task: RunningTask) {
        let (connection, read_size) = (self.client.place, self.client.read_size);
        self.cx.out.tasks.push_back(TaskEvent::Start { task, connection, sequence, read_size });
    }

    fn hang_up(&mut self, first: u32, last: u32) {
        self.cx.hang_up(self.waiter(first), self.waiter(last));
    }

    fn hang_up_task(&mut self, since: Since) {
        self.cx.out.tasks.push_back(TaskEvent::HangUp { connection: self.client.place, since });
    }

    fn publish(&mut self, message: Publication) -> u64 {
        self.cx.publishing.publish(self.cx.shared, message)
    }

    fn finish(&mut self, task: &mut Task) {
        self.cx.finish(task);
    }

    fn count_difference(&mut self, keyspace: KeyspaceId, difference: Difference) {
        self.cx.shared.count_difference(self.cx.now.mono, keyspace, &difference);
    }

    #[inline(always)]
    fn count_reply(&mut self, reply: &Reply) {
        self.cx.count_reply(reply);
    }

    #[inline]
    fn count_answer(&mut self, timing: &Timing, error: Option<&str>) {
        self.cx.answered.push(Timing { is_error: error.is_some(), ..*timing });
        if let Some(code) = error {
            self.cx.shared.stats.error(code);
        }
    }
}

impl Limits for ClientDriver<'_, '_> {
    #[inline]
    fn room_bytes(&self) -> usize {
        self.client.allowance.bytes_max(Side::Output)
    }

    fn make_room(&mut self, held_bytes: usize, bytes: usize, is_needed: bool) -> bool {
        bytes <= TINY_BYTES || self.client.allowance.make_room(held_bytes, bytes, is_needed)
    }

    #[inline]
    fn reads_take_turns(&self) -> bool {
        self.client.read_size.may_be_large()
    }

    fn may_begin_read(&mut self, is_only: bool) -> bool {
        let is_first = is_only && self.client.read_size == ReadSize::UNKNOWN;
        self.cx.read_turns.may_begin(Reader::Client(self.client.place), is_first)
    }

    fn begin_read(&mut self, sequence: u32) {
        self.cx.begin_read(self.waiter(sequence), self.client.read_size);
    }

    fn end_read(&mut self, sequence: u32, bytes: Option<usize>) {
        self.cx.end_read(self.waiter(sequence), &mut self.client.read_size, bytes);
    }

    fn must_read_alone(&mut self, held_bytes: usize) -> bool {
        let read_bytes = self.client.read_size.bytes();
        read_bytes > FREE_BYTES
            && (read_bytes > RESERVED_BYTES_MAX / 2 || !self.make_room(held_bytes, RESERVED_BYTES_MAX, false))
    }

    /// The answers are expected to be like the recent ones, and get that much if the budget can spare it.
    fn room_for_batches(&mut self, held_bytes: usize, count: usize, recent_bytes: usize) -> (usize, usize) {
        let expected = (count * (recent_bytes + HEADER_BYTES)).min(RESERVED_BYTES_MAX);
        if expected > FREE_BYTES && self.make_room(held_bytes, expected, false) {
            return (expected / count, expected);
        }
        (FREE_BYTES / count.max(1), 0)
    }

    fn may_write_large(&mut self, sequence: u32, bytes: usize) -> bool {
        let may_begin = self.cx.large.may_begin(self.cx.now.mono, self.client.place, bytes);
        self.client.large.extend(may_begin.then_some((sequence, bytes)));
        may_begin
    }

    #[inline]
    fn is_throttling(&self) -> bool {
        self.cx.throttled.is_on()
    }

    #[cold]
    fn throttle(&mut self, op: &Op) {
        let (now, writer) = (self.cx.now, Reader::Client(self.client.place));
        if let Some(until) = self.cx.throttled.book(self.cx.shared, now.mono, writer, op) {
            self.client.blocked = Blocked::Throttled { since: now, until };
        }
    }

    #[inline]
    fn holds_back(&mut self, may_publish: impl FnOnce() -> bool) -> bool {
        let holds_back = self.cx.publishing.is_behind() && may_publish();
        if holds_back {
            self.cx.publishing.add_waiting(self.client.place);
        }
        holds_back
    }
}
