//! Work that takes several requests: commands such as `MGET`, and the calls of the admin port. Each turn has a limit for
//! such work, so that other clients are served in between.
//!
//! This part owns the tasks and their open requests. In a connection it changes only what concerns that connection's task:
//! the memory counted for its answer, the expected size of reads, and the answer itself. Without room for more of the
//! answer a task pauses, and reads whose replies did not fit are repeated later.
//!
//! `running` has the two kinds of tasks, and `requests` the open requests of one task.

mod requests;
mod running;

use super::clients::{Clients, Connection};
use super::context::{Context, TaskEvent};
use super::flow::{ReadSize, Reader, WorkList};
use super::node::{Calls, Job, NUMBER_MAX, TASK_COUNT_MAX, Waiter, next_generation, pack};
use super::shards::submit_job;
use crate::command::{Interruption, Task, reply_bytes};
use kvorum_core::base::Micros;
use kvorum_core::command::{KeyAccess, Origin, is_repeatable, tells_size};
use kvorum_core::data::{Op, Presence, Refusal, Reply, Since};
use requests::TaskRequests;
use running::Running;
use slab::Slab;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The work that all tasks of a thread may request in one turn, in keys looked at. It takes a few milliseconds.
const TURN_WORK_MAX: u32 = 2_048;
/// No script begins in a turn in which scripts have run for so long.
const TURN_SCRIPT_TIME_MAX: Duration = Duration::from_millis(5);
/// The first requests of a task are free, so that a command over a few keys never waits for a turn.
const FREE_REQUEST_COUNT: u32 = 64;
/// Replaces a value in an answer that nobody will read.
const GONE: Refusal = Refusal::Invalid("the client has gone");

#[derive(Default)]
pub struct Tasks {
    entries: Slab<Entry>,
    /// By place: the generation of the last task there. Request ids carry it, so that late replies match no task.
    generations: Vec<u16>,
    /// Tasks that continue in the next turn.
    yielded: WorkList,
    /// Tasks whose script waits for a later turn.
    scripts: WorkList,
    turn: Turn,
    /// By the place of a connection: that of its latest task, which may have ended.
    latest: Vec<u32>,
    /// The node stops, so no command waits for elements.
    is_stopping: bool,
}

/// What tasks have used of this turn.
#[derive(Default)]
struct Turn {
    work: u32,
    script_time: Duration,
}

struct Entry {
    running: Running,
    generation: u16,
    read_size: ReadSize,
    request_count: u32,
    requests: TaskRequests,
    /// Tells a worker that its client has hung up.
    is_abandoned: Option<Arc<AtomicBool>>,
    /// It has written while shards were behind, and neither goes on nor ends before then.
    throttled_until: Option<Micros>,
}

/// Why a task makes no more requests for now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// It waits for replies or for a turn to read, or is finished.
    Waits,
    /// Tasks have used up this turn.
    Yields,
    /// Scripts have used up this turn.
    ScriptYields,
    /// Its connection has no room for more of the answer.
    Paused,
    /// It waits after a write.
    Throttled,
}

impl Tasks {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether one may have messages.
    pub fn may_publish(&mut self) -> bool {
        self.entries.iter_mut().any(|(_, entry)| entry.running.task().is_some_and(|task| task.may_publish()))
    }

    pub fn is_busy(&self) -> bool {
        self.yielded.count() + self.scripts.count() > 0
    }

    /// Continues with the tasks that yielded, oldest first.
    pub fn begin_turn(&mut self, cx: &mut Context<'_>, clients: &mut Clients) {
        self.turn = Turn::default();
        for _ in 0..self.scripts.count() {
            if self.turn.script_time < TURN_SCRIPT_TIME_MAX
                && let Some(place) = self.scripts.pop()
            {
                self.pull(cx, clients, place);
            }
        }
        for _ in 0..self.yielded.count() {
            if self.turn.work < TURN_WORK_MAX
                && let Some(place) = self.yielded.pop()
            {
                self.pull(cx, clients, place);
            }
        }
    }

    pub fn on_event(&mut self, cx: &mut Context<'_>, clients: &mut Clients, event: TaskEvent) {
        match event {
            TaskEvent::Start { task: mut running, connection, sequence, read_size } => {
                if let Some(blocking) = running.task.blocking().filter(|_| self.is_stopping) {
                    blocking.interrupt(Interruption::Close);
                }
                self.latest.resize(self.latest.len().max(connection as usize + 1), 0);
                self.latest[connection as usize] = self.entries.vacant_key() as u32;
                self.start(cx, clients, Running::Command { running, connection, sequence }, read_size);
            }
            TaskEvent::HangUp { connection, since } => self.hang_up(cx, clients, connection, since),
            TaskEvent::Interrupt { connection, why } => self.interrupt(cx, clients, connection, why),
            TaskEvent::Resume(place) => self.pull(cx, clients, place),
            TaskEvent::Orphaned(place) => self.yielded.add(place),
        }
    }

    pub fn start_calls(&mut self, cx: &mut Context<'_>, clients: &mut Clients, calls: Calls) {
        self.start(cx, clients, Running::calls(calls), ReadSize::UNKNOWN);
    }

    fn start(&mut self, cx: &mut Context<'_>, clients: &mut Clients, running: Running, read_size: ReadSize) {
        let place = self.entries.vacant_key();
        assert!(place < TASK_COUNT_MAX, "a connection runs one task, and there are fewer of those");
        self.generations.resize(self.generations.len().max(place + 1), 0);
        self.entries.insert(Entry {
            running,
            generation: next_generation(self.generations[place]),
            read_size,
            request_count: 0,
            requests: TaskRequests::default(),
            is_abandoned: None,
            throttled_until: None,
        });
        self.pull(cx, clients, place as u32);
    }

    /// Returns the task that a connection runs, with its place.
    fn task_of(&mut self, client: u32) -> Option<(u32, &mut Entry)> {
        let place = *self.latest.get(client as usize)?;
        let is_its_task = self.connection_of(place) == Some(client);
        is_its_task.then(|| (place, &mut self.entries[place as usize]))
    }

    /// Ends the blocking command of a connection, if it has one.
    fn interrupt(&mut self, cx: &mut Context<'_>, clients: &mut Clients, client: u32, why: Interruption) {
        let Some((place, entry)) = self.task_of(client) else { return };
        if let Some(blocking) = entry.running.task().and_then(Task::blocking) {
            blocking.interrupt(why);
            self.pull(cx, clients, place);
        }
    }

    /// The node stops: ends all blocking commands.
    pub fn stop_waiting(&mut self, cx: &mut Context<'_>, clients: &mut Clients) {
        self.is_stopping = true;
        for client in 0..self.latest.len() {
            self.interrupt(cx, clients, client as u32, Interruption::Close);
        }
    }

    fn hang_up(&mut self, cx: &mut Context<'_>, clients: &mut Clients, client: u32, since: Since) {
        let Some((place, entry)) = self.task_of(client) else { return };
        let Running::Command { running, .. } = &mut entry.running else { return };
        if running.hang_up(since) {
            cx.hang_up(entry.waiter(place, 0), entry.waiter(place, NUMBER_MAX));
            entry.is_abandoned.get_or_insert_default().store(true, Ordering::Relaxed);
        } else {
            self.pull(cx, clients, place);
        }
    }

    /// Returns the connection of a task, if it runs a command of one.
    pub fn connection_of(&self, task: u32) -> Option<u32> {
        match self.entries.get(task as usize)?.running {
            Running::Command { connection, .. } => Some(connection),
            Running::Calls { .. } => None,
        }
    }

    /// Makes the next requests of a task, and ends it if it is finished.
    pub fn pull(&mut self, cx: &mut Context<'_>, clients: &mut Clients, place: u32) {
        let Some(entry) = self.entries.get_mut(place as usize) else { return };
        let mut client = entry.client(clients);
        entry.set_time(cx);
        let stop = entry.request(cx, place, &mut client, &mut self.turn);
        if let Some(connection) = client {
            if let Some(blocking) = entry.running.task().and_then(Task::blocking) {
                connection.client.session.info.set_blocked(blocking.is_waiting());
            }
            connection.set_gathered(entry.held_bytes());
            connection.client.read_size = entry.read_size;
            connection.set_paused_task((stop == Stop::Paused).then_some(place));
        }
        match stop {
            Stop::Yields => self.yielded.add(place),
            Stop::ScriptYields => self.scripts.add(place),
            // Only a task that was asked for more knows whether it is finished.
            Stop::Waits if entry.running.is_finished() => {
                self.generations[place as usize] = entry.generation;
                match self.entries.remove(place as usize).running {
                    Running::Command { mut running, connection, sequence } => {
                        cx.finish(&mut running.task);
                        clients.end_task(cx, connection, sequence, &mut running);
                    }
                    Running::Calls { replies, done, .. } => done(replies),
                }
            }
            Stop::Waits | Stop::Paused | Stop::Throttled => {}
        }
    }

    /// A task that was to wait `until` then after a write goes on.
    #[cold]
    pub fn end_throttling(&mut self, cx: &mut Context<'_>, clients: &mut Clients, place: u32, until: Micros) {
        let Some(entry) = self.entries.get_mut(place as usize) else { return };
        if entry.throttled_until.take_if(|own| *own == until).is_some() {
            self.pull(cx, clients, place);
        }
    }

    /// Takes the reply to a request of a task, or the size of one that was dropped on its way.
    pub fn on_reply(
        &mut self,
        cx: &mut Context<'_>,
        clients: &mut Clients,
        (place, generation, index): (u32, u16, u32),
        reply: Result<Reply, usize>,
    ) {
        let Some(entry) = self.entries.get_mut(place as usize) else { return };
        if entry.generation != generation || !entry.requests.on_reply(index) {
            return;
        }
        let read_bytes = match &reply {
            Ok(reply) => tells_size(reply).then(|| reply_bytes(reply)),
            Err(bytes) => Some(*bytes),
        };
        cx.end_read(entry.waiter(place, index), &mut entry.read_size, read_bytes);
        let (moment, mut client) = (cx.moment(), entry.client(clients));
        entry.set_time(cx);
        let kept = match (entry.running.task(), &reply) {
            (Some(task), Ok(reply)) if is_repeatable(reply) => {
                task.kept_bytes(entry.requests.number(index), reply, moment)
            }
            _ => 0,
        };
        match reply {
            _ if kept > 0 && client.is_none() => {
                entry.running.on_reply(entry.requests.finish(index), Reply::Refused(GONE), moment, &cx.polls);
            }
            Ok(reply) if kept == 0 || entry.make_room(&mut client, kept) => {
                // The admin port then asks for less, and its client sees no error.
                let is_too_large = matches!(reply, Reply::Refused(Refusal::AnswerTooLarge(_)));
                if !is_too_large || entry.running.task().is_some() {
                    cx.count_reply(&reply);
                }
                entry.running.on_reply(entry.requests.finish(index), reply, moment, &cx.polls);
            }
            _ => entry.requests.defer(index, kept),
        }
        self.pull(cx, clients, place);
    }

    /// The node stops: answers the calls of the admin port with what is known of them.
    pub fn abandon(&mut self) {
        self.entries.drain().for_each(|entry| entry.running.abandon());
    }
}

impl Entry {
    fn waiter(&self, place: u32, number: u32) -> Waiter {
        Waiter::Task { task: place, generation: self.generation, number }
    }

    /// A blocking command needs a finer time than that of the turn: waiters are served in the order of their arrival.
    fn set_time(&mut self, cx: &Context<'_>) {
        if let Some(blocking) = self.running.task().and_then(Task::blocking) {
            blocking.set_time(Micros(cx.shared.settings.since.elapsed().as_micros() as u64));
        }
    }

    /// The connection that waits for this task, if there still is one.
    fn client<'c>(&self, clients: &'c mut Clients) -> Option<&'c mut Connection> {
        let Running::Command { connection, sequence, .. } = self.running else { return None };
        clients.waiting_for(connection, sequence)
    }

    /// Makes requests: first the reads that are to be repeated, then new ones.
    fn request(
        &mut self,
        cx: &mut Context<'_>,
        place: u32,
        client: &mut Option<&mut Connection>,
        turn: &mut Turn,
    ) -> Stop {
        loop {
            if self.throttled_until.is_some() {
                return Stop::Throttled;
            }
            if !self.grant_room(client) {
                return Stop::Paused;
            }
            if self.requests.is_full() {
                return Stop::Waits;
            }
            let deferred = self.requests.next_deferred();
            if !self.make_room(client, deferred.unwrap_or(0)) {
                return Stop::Paused;
            }
            let read_size = self.read_size;
            let is_first = read_size == ReadSize::UNKNOWN && self.request_count == 1;
            if deferred == Some(0) && !cx.read_turns.may_begin(Reader::Task(place), is_first) {
                return Stop::Waits;
            }
            if let Some((index, (keyspace, op))) = self.requests.repeat() {
                cx.begin_read(self.waiter(place, index), read_size);
                cx.request(self.waiter(place, index), keyspace, op, Origin::FRESH);
                continue;
            }
            if turn.work >= TURN_WORK_MAX {
                return Stop::Yields;
            }
            let is_script_due = self.running.task().is_some_and(|task| task.is_script_due());
            if is_script_due && turn.script_time >= TURN_SCRIPT_TIME_MAX {
                return Stop::ScriptYields;
            }
            let job = self.running.task().filter(|_| is_script_due).and_then(|task| task.job());
            let script_began = is_script_due.then(Instant::now);
            let next = self.running.pull(cx.now);
            turn.script_time += script_began.map_or(Duration::ZERO, |began| began.elapsed());
            let Some((ticket, op, origin)) = next else {
                match self.running.task().is_some_and(|task| task.can_continue()) {
                    true => continue,
                    false => return Stop::Waits,
                }
            };
            turn.work += work_of(&op, self.request_count);
            self.request_count = self.request_count.saturating_add(1);
            let keyspace = self.running.keyspace();
            if cx.throttled.is_on() && KeyAccess::of(&op).writes {
                self.throttled_until = cx.throttled.book(cx.shared, cx.now.mono, Reader::Task(place), &op);
            }
            let index = self.requests.add(ticket, keyspace, &op);
            if let Some(job) = job {
                let (id, is_abandoned) = (
                    pack(cx.thread, self.waiter(place, index)),
                    self.is_abandoned.get_or_insert_default().clone(),
                );
                is_abandoned.fetch_or(origin.presence == Presence::Gone, Ordering::Relaxed);
                submit_job(cx.shared, Job::Local { job, id, came: cx.now.mono, is_abandoned });
            } else if read_size.may_be_large() && matches!(op, Op::Get { .. }) {
                self.requests.defer(index, 0);
            } else {
                cx.request(self.waiter(place, index), keyspace, op, origin);
            }
        }
    }

    /// What the task holds for its answer, and the room that is reserved for more.
    fn held_bytes(&mut self) -> usize {
        self.running.task().map_or(0, |task| task.answer_bytes()) + self.requests.reserved_bytes()
    }

    /// Makes room for what the task holds and for `bytes` more. Only clients that are still connected are counted.
    fn make_room(&mut self, client: &mut Option<&mut Connection>, bytes: usize) -> bool {
        let Some(client) = client else { return true };
        let held = self.held_bytes();
        client.set_gathered(held);
        // A task that holds nothing must not wait for earlier answers: it may be one that only writes.
        held + bytes == 0 || client.make_room(bytes, true)
    }

    /// Gives a step the room that its answer needs. Returns false until there is some.
    fn grant_room(&mut self, client: &mut Option<&mut Connection>) -> bool {
        let Some(bytes) = self.running.task().and_then(|task| task.wanted_room()) else { return true };
        let has_room = self.make_room(client, bytes);
        self.running.task().filter(|_| has_room).into_iter().for_each(Task::grant_room);
        has_room
    }
}

/// What a request counts toward [`TURN_WORK_MAX`], after `request_count` earlier ones of its task.
fn work_of(op: &Op, request_count: u32) -> u32 {
    match op {
        Op::Scan { limit, .. } => *limit,
        _ if request_count < FREE_REQUEST_COUNT => 0,
        _ if KeyAccess::of(op).writes => 16,
        _ => 2,
    }
}
