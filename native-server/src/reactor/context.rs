//! What all parts of a data thread need: the time, the view, the node, and an outbox for what they have for each other.
//!
//! Only the thread sets the view and the polls. Any part may add to the outbox; the thread routes its content.

use super::flow::{LargeWrites, Publishing, ReadSize, ReadTurns, Throttled, transfer_time};
use super::node::{ShardMail, Shared, ThreadCounters, ThreadNotices, Timing, Waiter, bump, pack};
use crate::command::{Interruption, Moment, Task};
use kvorum_core::base::{KeyspaceId, Micros, Now};
use kvorum_core::command::{Origin, Polls, RunningTask};
use kvorum_core::control::Input as ControlInput;
use kvorum_core::data::{Input, Op, Presence, Refusal, Reply, Request, RequestId, Since};
use kvorum_core::node::shard_of;
use kvorum_core::ring::View;
use mio::Poll;
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes read from a socket at once.
const SCRATCH_BYTES: usize = 64 << 10;

pub struct Context<'a> {
    pub shared: &'a Arc<Shared>,
    /// The number of this data thread.
    pub thread: usize,
    pub counters: &'a ThreadCounters,
    pub poll: Poll,
    /// The last reading of the clock.
    pub now: Now,
    /// A client's socket was read since then.
    pub is_now_stale: bool,
    /// `None` until the node is a member.
    pub view: Option<Arc<View>>,
    pub view_version: u64,
    pub polls: Polls,
    pub out: Outbox,
    /// The commands that were answered in this turn.
    pub answered: Vec<Timing>,
    pub large: LargeWrites,
    /// Connections and tasks share one limit for reads that may be large.
    pub read_turns: ReadTurns,
    /// And both wait here after a write while shards are behind.
    pub throttled: Throttled,
    /// Both publish here.
    pub publishing: Publishing,
    pub notices: ThreadNotices,
    /// The buffer for reading sockets.
    pub scratch: Vec<u8>,
    /// A cache: this node's wall clock, and the Unix millisecond that the members agreed on at that time.
    agreed_time: Cell<(Micros, u64)>,
}

/// What parts have for each other.
#[derive(Default)]
pub struct Outbox {
    /// One queue for each shard; none while the node starts.
    pub shards: Vec<ShardQueue>,
    pub control: Vec<ControlInput>,
    pub tasks: VecDeque<TaskEvent>,
    pub task_replies: Vec<(RequestId, Reply)>,
}

/// What a thread has for one shard. Requests have their own list, because other mail is several times their size.
#[derive(Default)]
pub struct ShardQueue {
    pub mail: Vec<ShardMail>,
    pub requests: Vec<(RequestId, Request)>,
}

impl ShardQueue {
    pub fn is_empty(&self) -> bool {
        self.mail.is_empty() && self.requests.is_empty()
    }
}

/// What a connection has for the tasks.
pub enum TaskEvent {
    /// Start the task of a command.
    Start { task: RunningTask, connection: u32, sequence: u32, read_size: ReadSize },
    /// The client of this connection has hung up.
    HangUp { connection: u32, since: Since },
    /// If the task of this connection is a blocking command, it is to end.
    Interrupt { connection: u32, why: Interruption },
    /// The task at this place may have room for its answer now.
    Resume(u32),
    /// The task at this place waited for room, and its connection is gone.
    Orphaned(u32),
}

impl Outbox {
    pub fn tell_shard(&mut self, shard: usize, input: Input) {
        self.shards[shard].mail.push(ShardMail::Input(input));
    }
    pub fn tell_all_shards(&mut self, input: impl Fn() -> Input) {
        self.shards.iter_mut().for_each(|queue| queue.mail.push(ShardMail::Input(input())));
    }
}

impl<'a> Context<'a> {
    pub fn new(shared: &'a Arc<Shared>, thread: usize, poll: Poll) -> Context<'a> {
        Context {
            shared,
            thread,
            counters: &shared.counters[thread],
            poll,
            now: shared.clock.now(),
            is_now_stale: false,
            view: None,
            view_version: 0,
            polls: Polls::default(),
            out: Outbox::default(),
            answered: Vec::new(),
            large: LargeWrites::default(),
            read_turns: ReadTurns::default(),
            throttled: Throttled::default(),
            publishing: Publishing::default(),
            notices: ThreadNotices::default(),
            scratch: vec![0; SCRATCH_BYTES],
            agreed_time: Cell::default(),
        }
    }

    /// Reads the clock if input was read since the last time, so that no command runs at a time before it was sent.
    #[inline]
    pub fn refresh_now(&mut self) {
        if std::mem::take(&mut self.is_now_stale) {
            self.now = self.shared.clock.now();
        }
    }

    /// Reads the clock before shards get their input. After a pause, this marks the requests that have waited
    /// through it. `presence_of` asks the socket of a request's client whether that is still there.
    pub fn read_clock(&mut self, presence_of: impl Fn(RequestId) -> Presence) {
        (self.now, self.is_now_stale) = (self.shared.clock.now(), false);
        if let Some(pause) = self.polls.check_within_turn(self.now) {
            for (id, request) in self.out.shards.iter_mut().flat_map(|queue| &mut queue.requests) {
                pause.mark(request, self.now, presence_of(*id));
            }
        }
    }

    /// Queues a request for its shard.
    #[inline(always)] // Saves copies of the request.
    pub fn request(
        &mut self,
        waiter: Waiter,
        keyspace: KeyspaceId,
        op: Op,
        Origin { since, presence }: Origin,
    ) {
        let timeout = self.shared.settings.tuning.request_time() + transfer_time(&op);
        let request = Request { since, presence, ..Request::new(keyspace, self.now.mono, timeout, op) };
        let shard = match self.out.shards.len() {
            1 => 0,
            count => usize::from(shard_of(&request, self.view.as_deref(), count as u8).0),
        };
        self.out.shards[shard].requests.push((pack(self.thread, waiter), request));
    }

    /// A read that was deferred counts in `read_turns` from now until [`Context::end_read`].
    pub fn begin_read(&mut self, waiter: Waiter, size: ReadSize) {
        self.read_turns.begin(self.now.mono, pack(self.thread, waiter), size);
    }

    /// Ends the turn of a read, if it had one, and updates the size that is expected of the next.
    pub fn end_read(&mut self, waiter: Waiter, size: &mut ReadSize, read_bytes: Option<usize>) {
        self.read_turns.end(self.now.mono, pack(self.thread, waiter), size, read_bytes);
    }

    /// Counts the hits and misses of a task that is finished, and sends its messages.
    pub fn finish(&mut self, task: &mut Task) {
        task.count_lookups(&mut |is_hit| self.count_lookup(is_hit));
        let shared = &**self.shared;
        if !task.publish(&mut |publication| self.publishing.publish(shared, publication)) {
            self.publishing.report_gap(shared);
        }
    }

    /// Tells all shards that nobody waits for this range of requests.
    pub fn hang_up(&mut self, first: Waiter, last: Waiter) {
        let (first, last) = (pack(self.thread, first), pack(self.thread, last));
        self.out.tell_all_shards(|| Input::HungUp { first, last });
    }

    /// The time by which replies are encoded.
    #[inline]
    pub fn moment(&self) -> Moment {
        let (now, view) = (self.now, self.view.as_deref());
        // The replies of a turn share their time, and comparing clocks takes a step for each member.
        if self.agreed_time.get().0 != now.wall {
            let now_ms = view.map_or(now.wall.as_millis(), |view| view.agreed_wall_ms(now));
            self.agreed_time.set((now.wall, now_ms));
        }
        Moment { now_ms: self.agreed_time.get().1, lineage: view.map_or(0, |view| view.topology.lineage) }
    }

    /// Counts a hit, a miss or a refusal. Not for the dropped reply of a read that will be repeated.
    #[inline(always)] // Saves a call for each request.
    pub fn count_reply(&mut self, reply: &Reply) {
        match reply {
            Reply::Refused(refusal) => self.count_refusal(refusal),
            Reply::Read(read) => self.count_lookup(read.winner(self.now.wall.as_millis()).is_some()),
            _ => {}
        }
    }

    #[inline(always)]
    fn count_lookup(&self, is_hit: bool) {
        bump(if is_hit { &self.counters.hits } else { &self.counters.misses }, 1);
    }

    #[cold]
    fn count_refusal(&mut self, refusal: &Refusal) {
        let (code, codes) = (refusal.code(), Refusal::CODES);
        let index = codes.iter().position(|known| *known == code).unwrap_or(codes.len() - 1);
        bump(&self.counters.refusals[index], 1);
        if matches!(refusal, Refusal::Storage(_) | Refusal::DiskFull(_)) {
            self.notices.refused_by_disk(self.now.mono, refusal);
        }
    }
}
