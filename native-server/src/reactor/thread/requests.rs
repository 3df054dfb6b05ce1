//! Requests of a data thread to shards. Each reply goes to the connection or the task that waits for it. Shards are
//! told when a client has hung up, because nobody waits for its requests any more.

use super::super::cell::ShardMail;
use super::super::connection::{Connection, Limits};
use super::super::ids::{NUMBER_MAX, Waiter, pack, waiter_of};
use super::super::shared::{Shared, bump};
use super::super::tasks::Running;
use super::large::time_for;
use super::{DataThread, mark};
use crate::command::{Moment, reply_bytes};
use kvorum_core::base::{KeyspaceId, Micros, Now};
use kvorum_core::data::{Input, Op, Refusal, Reply, Request, RequestId};
use kvorum_core::node::shard_of;
use std::sync::Arc;

impl DataThread {
    /// Leaves a request for its shard.
    #[inline(always)] // Saves copies of the request.
    pub(super) fn request(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        id: RequestId,
        (keyspace, op): (KeyspaceId, Op),
        since: Option<Micros>,
    ) {
        let deadline = now.mono + shared.settings.tuning.request_time() + time_for(&op);
        let request = Request { keyspace, deadline, since, op };
        let shard = match shared.shards.len() {
            1 => 0,
            count => {
                let partition_count = self.view.as_ref().map(|view| view.topology.partition_count());
                usize::from(shard_of(&request, partition_count, count as u8).0)
            }
        };
        self.pending[shard].requests.push((id, request));
    }
    /// Tells shards that nobody waits for what this client has asked. One that has only ended its own side of the connection
    /// looks the same; it is still answered.
    pub(super) fn hang_up(&mut self, now: Now, place: usize) {
        let Some(Some(connection)) = self.connections.get_mut(place) else { return };
        if !connection.has_work() {
            return;
        }
        let left = connection.left.get_or_insert_with(|| self.lately.left(place as u32, now)).clone();
        if connection.in_flight() == 0 {
            return;
        }
        let (first, next) = (connection.first_sequence(), connection.next_sequence());
        let client = |sequence| pack(self.index, Waiter::Client { connection: place as u32, sequence });
        let mut gone = match next.checked_sub(1).filter(|last| first <= *last) {
            Some(last) => vec![(client(first), client(last))],
            // Sequences begin anew at 0.
            None => vec![(client(first), client(u32::MAX)), (client(0), client(next))],
        };
        for (task, slot) in (0..).zip(&mut self.tasks) {
            let Some(Running::Command { task: command, connection: of, .. }) = &slot.running else {
                continue;
            };
            if !connection.has_task || *of as usize != place {
                continue;
            }
            let number = |number| pack(self.index, Waiter::Task { task, life: slot.life, number });
            gone.push((number(0), number(NUMBER_MAX)));
            if command.respects_newer() {
                slot.left = Some(left.clone());
                slot.is_left = true;
            }
        }
        for (first, last) in gone {
            for pending in &mut self.pending {
                pending.mail.push(ShardMail::Input(Input::HungUp { first, last }));
            }
        }
    }

    pub(super) fn moment(&self, now: Now) -> Moment {
        let lineage = self.view.as_ref().map_or(0, |view| view.topology.lineage);
        // The replies of a turn share their time, and comparing clocks takes a step for each member.
        if self.agreed_time.get().0 != now.wall {
            let now_ms = self.view.as_ref().map_or(now.wall.as_millis(), |view| view.agreed_wall_ms(now));
            self.agreed_time.set((now.wall, now_ms));
        }
        Moment { now_ms: self.agreed_time.get().1, lineage }
    }

    /// Hands a reply to its client or task. It is borrowed to save a copy, and the caller must not use it afterwards.
    #[inline]
    pub(super) fn on_reply(&mut self, shared: &Arc<Shared>, now: Now, id: RequestId, reply: &mut Reply) {
        match waiter_of(id) {
            Waiter::Client { connection: place, sequence } => {
                let (moment, view) = (self.moment(now), self.view.as_deref());
                let Some(Some(connection)) = self.connections.get_mut(place as usize) else {
                    return self.count_reply(shared, now, reply);
                };
                let bytes = reply_bytes(reply);
                if !connection.has_room(bytes) {
                    // A write that returns a value tells the size as well.
                    let read_bytes = (matches!(reply, Reply::Read(_)) || bytes > 0).then_some(bytes);
                    self.read_turns.end(now.mono, id, &mut connection.read_size, read_bytes);
                    if !connection.admit(sequence, reply, moment) {
                        return mark(&mut self.dirty, &mut connection.is_dirty, place as usize);
                    }
                }
                connection.answer(sequence, bytes, &shared.stats, &mut self.answered, |answer, out| {
                    if let Some(answer) = answer {
                        answer.encode(reply, moment, view, out);
                    }
                });
                after_answer(connection, place as usize, &self.limits, &mut self.dirty, &mut self.waiting);
                if !connection.large.is_empty() {
                    let over = connection.take_large(Some(sequence));
                    self.end_large(now.mono, over);
                }
                self.count_reply(shared, now, reply);
            }
            Waiter::Task { task, life, number } => {
                let reply = std::mem::replace(reply, Reply::Count(0));
                self.on_task_reply(shared, now, (task, life, number), Ok(reply));
            }
        }
    }

    /// Counts a reply that is taken, and not one whose read will be repeated.
    #[inline(always)] // Saves a call for each request.
    pub(super) fn count_reply(&mut self, shared: &Arc<Shared>, now: Now, reply: &Reply) {
        match reply {
            Reply::Refused(refusal) => self.count_refusal(shared, now, refusal),
            Reply::Read(read) => {
                let is_hit =
                    read.cell.as_ref().is_some_and(|cell| cell.winner(now.wall.as_millis()).is_some());
                let counters = self.counters(shared);
                bump(if is_hit { &counters.hits } else { &counters.misses }, 1);
            }
            _ => {}
        }
    }

    /// Counts commands for their rate, now and then; one thread does it for all.
    #[inline]
    pub(super) fn sample_rate(&mut self, shared: &Shared, now: Now) {
        if self.index == 0 && self.sample_at <= now.mono {
            self.sample_at = shared.stats.sample(now.mono, shared.command_count());
        }
    }

    pub(super) fn count_refusal(&mut self, shared: &Arc<Shared>, now: Now, refusal: &Refusal) {
        let code = refusal.code();
        let codes = Refusal::CODES;
        let index = codes.iter().position(|known| *known == code).unwrap_or(codes.len() - 1);
        bump(&self.counters(shared).refusals[index], 1);
        if matches!(refusal, Refusal::Storage(_) | Refusal::DiskFull(_)) {
            self.notices.refused_by_disk(now.mono, refusal);
        }
    }
}

#[inline]
pub(super) fn after_answer(
    connection: &mut Connection,
    place: usize,
    limits: &Limits,
    dirty: &mut Vec<u32>,
    waiting: &mut Vec<u32>,
) {
    mark(dirty, &mut connection.is_dirty, place);
    let held_may_go = connection.held.is_some() && connection.in_flight() == 0;
    if held_may_go || (connection.is_stalled && connection.may_parse(limits)) {
        mark(waiting, &mut connection.is_waiting, place);
    }
}
