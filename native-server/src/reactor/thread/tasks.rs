//! Runs the tasks of a data thread: makes their requests, takes the replies, and ends them.
//!
//! What a task gathers for its answer counts for its connection. Without room for it the task pauses, and reads whose replies
//! did not fit are repeated later (see `room`).

use super::super::connection::{Connection, Effect, Family, Pending};
use super::super::ids::{TASK_COUNT_MAX, Waiter, pack};
use super::super::left::Left;
use super::super::read_turns::{ReadSize, Reader};
use super::super::shared::Shared;
use super::super::tasks::{Running, TURN_WORK_MAX, TaskSlot, work_of};
use super::super::transit::is_repeatable;
use super::DataThread;
use crate::command::{Task, reply_bytes};
use kvorum_core::base::{Micros, Now, hash_key};
use kvorum_core::data::{Op, Refusal, Reply};
use std::sync::Arc;

/// Takes the place of a value in an answer that nobody will read.
const GONE: Refusal = Refusal::Invalid("the client has gone");

/// Why a task makes no more requests for now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// It waits for replies or for a turn to read, or is finished.
    Asked,
    /// Tasks have had their part of this turn.
    Rests,
    /// Its connection has no room for more of the answer.
    Paused,
}

impl DataThread {
    /// Starts the task of a client's command.
    pub(super) fn run_task(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
        mut task: Box<Task>,
    ) {
        task.set_keyspace(connection.session.keyspace);
        let protocol = connection.session.protocol;
        let is_silent = connection.is_silent_now();
        let sequence = connection.push(Pending::Task {
            timing: connection.timing(now, place, Some(Family::Other)),
            protocol,
            is_silent,
        });
        connection.has_task = true;
        let running = Running::Command { task, connection: place as u32, sequence };
        let task = self.add_task(running, connection.waits_since(now), connection.left.clone());
        self.tasks[task as usize].read_size = connection.read_size;
        self.pull_for(shared, now, task, Some(connection));
    }

    /// Finds a place for a task, which has to be pulled then.
    pub(super) fn add_task(
        &mut self,
        running: Running,
        since: Option<Micros>,
        left: Option<Arc<Left>>,
    ) -> u32 {
        let place = self.free_tasks.pop().unwrap_or_else(|| {
            self.tasks.push(TaskSlot::default());
            (self.tasks.len() - 1) as u32
        });
        assert!(
            (place as usize) < TASK_COUNT_MAX,
            "a connection runs one task, and there are fewer of those"
        );
        let slot = &mut self.tasks[place as usize];
        slot.life = slot.life.wrapping_add(1) & 0x3fff;
        slot.running = Some(running);
        slot.read_size = ReadSize::UNKNOWN;
        (slot.asked, slot.script_needs, slot.script_bytes) = (0, None, 0);
        slot.is_left = false;
        slot.since = since;
        slot.left = left;
        place
    }

    /// Lends out the connection that waits for a task, if there is one.
    fn with_client(&mut self, place: u32, work: impl FnOnce(&mut DataThread, Option<&mut Connection>)) {
        let Some(Running::Command { connection: client, sequence, .. }) = self.tasks[place as usize].running
        else {
            return work(self, None);
        };
        match self.connections[client as usize].take_if(|connection| connection.is_in_flight(sequence)) {
            Some(mut connection) => {
                work(self, Some(&mut connection));
                self.connections[client as usize] = Some(connection);
            }
            None => work(self, None),
        }
    }

    /// Asks what a task wants asked; ends it when it is finished.
    pub(super) fn pull_task(&mut self, shared: &Arc<Shared>, now: Now, place: u32) {
        self.with_client(place, |thread, client| thread.pull_for(shared, now, place, client));
    }

    fn pull_for(&mut self, shared: &Arc<Shared>, now: Now, place: u32, mut client: Option<&mut Connection>) {
        let Some(mut running) = self.tasks[place as usize].running.take() else { return };
        let stop = self.ask_for_task(shared, now, place, &mut running, &mut client);
        let slot = &mut self.tasks[place as usize];
        if let (Some(client), Running::Command { task, .. }) = (client, &running) {
            client.set_gathered(held_bytes(slot, task));
            client.read_size = slot.read_size;
            client.paused_task = (stop == Stop::Paused).then_some(place);
            client.allowance.is_in_use |= stop == Stop::Paused;
        }
        // Whether it is finished can be said only after it was asked for more.
        if stop != Stop::Asked || !running.is_finished() {
            slot.running = Some(running);
            if stop == Stop::Rests {
                self.rest_task(place);
            }
            return;
        }
        self.free_tasks.push(place);
        match running {
            Running::Command { task, connection: place, sequence } => {
                // When it ends at once, its connection is still in the hands of who started it.
                self.finished.push((place, sequence, task));
            }
            Running::Calls { replies, done, .. } => done(replies),
        }
    }

    /// Makes the requests of a task: first the reads that are to be repeated, then new ones.
    fn ask_for_task(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: u32,
        running: &mut Running,
        client: &mut Option<&mut Connection>,
    ) -> Stop {
        loop {
            let slot = &mut self.tasks[place as usize];
            if !admit_script(slot, running, client) {
                return Stop::Paused;
            }
            if slot.requests.is_full() {
                return Stop::Asked;
            }
            let deferred = slot.requests.next_deferred();
            if !make_room(slot, running, client, deferred.unwrap_or(0)) {
                return Stop::Paused;
            }
            let is_first = slot.read_size == ReadSize::UNKNOWN && slot.asked == 1;
            if deferred == Some(0)
                && !self.read_turns.may_begin(Reader::Task(place), is_first, &mut slot.waits_to_read)
            {
                return Stop::Asked;
            }
            if let Some((number, read)) = slot.requests.repeat() {
                let id = pack(self.index, Waiter::Task { task: place, life: slot.life, number });
                self.read_turns.begin(now.mono, id, slot.read_size);
                self.request(shared, now, id, read, None);
                continue;
            }
            if slot.is_left {
                // Shards know that nobody waits for what is in flight. What follows belongs to another life, and has a `since`.
                if !running.is_finished() {
                    return Stop::Asked;
                }
                slot.life = slot.life.wrapping_add(1) & 0x3fff;
                slot.is_left = false;
            }
            if self.task_work >= TURN_WORK_MAX {
                return Stop::Rests;
            }
            let Some((number, op)) = running.pull() else {
                match running.task().is_some_and(|task| task.script_answer_bytes().is_some()) {
                    true => continue,
                    false => return Stop::Asked,
                }
            };
            self.task_work += work_of(&op, slot.asked);
            slot.asked = slot.asked.saturating_add(1);
            let since = slot.since.or_else(|| Some(slot.left.as_ref()?.since(&op)));
            if let (Running::Command { connection, .. }, true, Some(key)) =
                (&*running, Effect::of(&op).writes(), op.key())
            {
                self.lately.wrote(*connection, hash_key(key) as u32);
            }
            let keyspace = running.keyspace();
            let number = slot.requests.add(number, keyspace, &op);
            if slot.read_size.may_be_large() && matches!(op, Op::Get { .. }) {
                slot.requests.defer(number, 0);
                continue;
            }
            let waiter = Waiter::Task { task: place, life: slot.life, number };
            self.request(shared, now, pack(self.index, waiter), (keyspace, op), since);
        }
    }

    /// Has a task go on in the next turn.
    pub(super) fn rest_task(&mut self, place: u32) {
        if !std::mem::replace(&mut self.tasks[place as usize].is_resting, true) {
            self.resting.push_back(place);
        }
    }

    /// Goes on with tasks that had to leave the last turn to others, those that have waited longest first.
    pub(super) fn wake_tasks(&mut self, shared: &Arc<Shared>, now: Now) {
        self.task_work = 0;
        for _ in 0..self.resting.len() {
            if self.task_work >= TURN_WORK_MAX {
                break;
            }
            let Some(place) = self.resting.pop_front() else { break };
            self.tasks[place as usize].is_resting = false;
            self.pull_task(shared, now, place);
        }
    }

    /// Takes the reply to a request of a task, or the size of one that was dropped on its way.
    pub(super) fn on_task_reply(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        (place, life, index): (u32, u16, u32),
        reply: Result<Reply, usize>,
    ) {
        let Some(slot) = self.tasks.get_mut(place as usize).filter(|slot| slot.life == life) else { return };
        if !slot.requests.on_reply(index) {
            return;
        }
        let read_bytes = match &reply {
            Ok(reply) => matches!(reply, Reply::Read(_)).then(|| reply_bytes(reply)),
            Err(bytes) => Some(*bytes),
        };
        let id = pack(self.index, Waiter::Task { task: place, life, number: index });
        self.read_turns.end(now.mono, id, &mut slot.read_size, read_bytes);
        self.with_client(place, |thread, mut client| {
            let (moment, slot) = (thread.moment(now), &mut thread.tasks[place as usize]);
            let Some(mut running) = slot.running.take() else { return };
            let kept = match (running.task(), &reply) {
                (Some(task), Ok(reply)) if is_repeatable(reply) => task.kept_bytes(reply, moment),
                _ => 0,
            };
            match reply {
                _ if kept > 0 && client.is_none() => {
                    if let Some(number) = slot.requests.finish(index) {
                        running.on_reply(number, Reply::Refused(GONE), moment);
                    }
                }
                Ok(reply) if kept == 0 || make_room(slot, &mut running, &mut client, kept) => {
                    if let Some(number) = slot.requests.finish(index) {
                        thread.count_reply(shared, now, &reply);
                        running.on_reply(number, reply, moment);
                    }
                }
                _ => slot.requests.defer(index, kept),
            }
            thread.tasks[place as usize].running = Some(running);
            thread.pull_for(shared, now, place, client);
        });
    }
}

/// What a task holds for its answer, and the room that is reserved for more.
fn held_bytes(slot: &TaskSlot, task: &Task) -> usize {
    task.answer_bytes() + slot.requests.reserved_bytes() + slot.script_bytes
}

/// Makes room for what a task holds and for `bytes` more. Only clients that are still connected are counted.
fn make_room(
    slot: &TaskSlot,
    running: &mut Running,
    client: &mut Option<&mut Connection>,
    bytes: usize,
) -> bool {
    let (Some(task), Some(client)) = (running.task(), client) else { return true };
    let held = held_bytes(slot, task);
    client.set_gathered(held);
    // A task that holds nothing must not wait for earlier answers: it may be one that only writes.
    held + bytes == 0 || client.make_room(bytes, true)
}

/// Keeps the answer that a script has just made, if there is room. Otherwise the run is discarded before it has written
/// anything, and this returns false until there is room for a second one.
fn admit_script(slot: &mut TaskSlot, running: &mut Running, client: &mut Option<&mut Connection>) -> bool {
    if let Some(bytes) = running.task().and_then(|task| task.script_answer_bytes()) {
        slot.script_bytes = 0;
        let is_kept = make_room(slot, running, client, bytes);
        slot.script_needs = (!is_kept).then_some(bytes);
        running.task().into_iter().for_each(|task| task.judge_script_answer(is_kept));
    }
    if let Some(bytes) = slot.script_needs {
        if !make_room(slot, running, client, bytes) {
            return false;
        }
        (slot.script_needs, slot.script_bytes) = (None, bytes);
    }
    true
}
