//! Keeps the clients of a data thread within the [budget](crate::budget).
//!
//! A command is read only as far as there is room for it. The size of an answer is not known before a shard has replied. So
//! the reply to a read is dropped if there is no room for it, and the read is repeated later. It stays in flight
//! meanwhile, so that writes to its key wait for it as before. The reply to a write cannot be had again, and is always kept:
//! [`Measured`](crate::command::Measured) makes room for it beforehand.
//!
//! A connection waits for the budget only if nothing of its own will make room. It waits for its own requests, and for its
//! client to read, without asking for more.

use super::super::allowance::Side;
use super::super::connection::{Connection, PAUSE_MARGIN_BYTES, WINDOW_BYTES};
use super::super::ids::{Waiter, pack, waiter_of};
use super::super::read_turns::{ReadSize, Reader};
use super::super::shared::Shared;
use super::super::transit::{LargeReply, is_repeatable};
use super::{DataThread, mark};
use crate::budget::{SHARE_BYTES, Urgency};
use crate::command::Moment;
use kvorum_core::base::Now;
use kvorum_core::data::Reply;
use std::sync::Arc;

/// With less credit than this, a connection looks at what it holds before it reads.
pub(super) const CREDIT_BYTES_MIN: usize = 16 << 10;
/// The least and the most that is taken from the budget at once for commands. The least is below the share, so that what is read
/// past the end of a large command needs nothing of the budget.
const STEP_BYTES_MIN: usize = SHARE_BYTES / 2;
const STEP_BYTES_MAX: usize = 256 << 10;
/// Answers up to this size are always kept: they take less room than their command in flight did.
const TINY_BYTES: usize = 64;

impl Connection {
    /// Finds out how much more may be read, and asks the budget if that is little.
    #[cold]
    pub(super) fn renew_credit(&mut self, now: Now) {
        let held = self.input_bytes();
        if self.session.login().is_none() {
            // Its commands are short, and it gets nothing of the budget.
            return self.intake.set_credit((SHARE_BYTES + CREDIT_BYTES_MIN).saturating_sub(held));
        }
        let room = self.allowance.bytes_max(Side::Input).saturating_sub(held);
        if room < CREDIT_BYTES_MIN {
            let missing = self.parser.missing_bytes(self.input.len());
            let step = missing.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
            let is_needed = room == 0 && (self.is_idle() || self.reads_ahead);
            self.allowance.expect(Side::Input, missing.saturating_sub(step));
            let urgency = if is_needed { Urgency::Needed } else { Urgency::Optional };
            if !self.allowance.grow_to(Side::Input, held + step, urgency) && is_needed {
                self.intake.begin_wait(now.wall);
            }
        }
        self.intake.set_credit(self.allowance.bytes_max(Side::Input).saturating_sub(held));
    }
    /// Makes room for `bytes` more of answers. `is_next`: no earlier command is in flight.
    pub(super) fn make_room(&mut self, bytes: usize, is_next: bool) -> bool {
        let needed = self.output_bytes() + bytes;
        let urgency = if is_next && self.backlog() == 0 { Urgency::Needed } else { Urgency::Optional };
        needed <= self.allowance.bytes_max(Side::Output)
            // More answers follow, most often.
            || (bytes < SHARE_BYTES && self.allowance.grow_to(Side::Output, needed + SHARE_BYTES, Urgency::Optional))
            || self.allowance.grow_to(Side::Output, needed, urgency)
    }
    /// Whether the reply to the command of that sequence is to be encoded now. If not, its read is deferred.
    #[cold]
    pub(super) fn admit(&mut self, sequence: u32, reply: &Reply, moment: Moment) -> bool {
        self.end_deferral(sequence);
        let Some(bytes) = self.awaited(sequence).map(|answer| answer.bytes(reply, moment)) else {
            return true;
        };
        if bytes <= TINY_BYTES
            || !is_repeatable(reply)
            || self.make_room(bytes, sequence == self.first_sequence())
        {
            return true;
        }
        self.defer(sequence, bytes);
        false
    }
    /// Counts what is held now, and gives back the rest.
    fn settle_output(&mut self) {
        let held = self.output_bytes();
        self.allowance.grow_to(Side::Output, held, Urgency::Forced);
        let (backlog, is_stalled) = (self.backlog(), self.is_stalled);
        if is_stalled && self.reads_ahead && backlog < self.unparsed.min(WINDOW_BYTES) {
            // The answers to writes are smaller than the commands that they replace.
            self.allowance.grow_to(Side::Output, held + STEP_BYTES_MAX, Urgency::Optional);
        } else if is_stalled && backlog == 0 && self.is_idle() && held >= SHARE_BYTES - PAUSE_MARGIN_BYTES {
            // These are answers in a `MULTI`, which stay until `EXEC` is parsed.
            self.allowance.grow_to(Side::Output, held + SHARE_BYTES, Urgency::Needed);
        } else {
            self.allowance.shrink_to(Side::Output, held);
        }
    }
    fn settle_input(&mut self) {
        let held = self.input_bytes();
        // One that goes on in the next turn keeps its credit.
        let credit = if self.is_waiting { self.intake.credit() } else { 0 };
        self.allowance.expect(Side::Input, self.parser.missing_bytes(self.input.len()));
        self.allowance.shrink_to(Side::Input, held + credit);
        self.intake.set_credit(credit);
        self.parser.trim();
    }
}

impl DataThread {
    /// At the end of a turn of a connection that has unsent answers or uses the budget: gives back what it no longer needs,
    /// and has it go on if that has made room.
    #[cold]
    pub(super) fn settle(&mut self, now: Now, place: usize) {
        let Some(connection) = &mut self.connections[place] else { return };
        connection.settle_input();
        connection.settle_output();
        if connection.intake.is_starved && !connection.allowance.is_waiting() {
            connection.intake.is_starved = false;
            if connection.may_read(&self.limits) {
                connection.renew_credit(now);
                connection.intake.is_starved = connection.intake.credit() == 0;
                if !connection.intake.is_starved {
                    mark(&mut self.waiting, &mut connection.is_waiting, place);
                }
            }
        }
        let has_deferred = connection.has_deferred() || connection.paused_task.is_some();
        if has_deferred && connection.backlog() == 0 {
            self.resumable.push(place as u32);
        }
        connection.intake.forget_wait(connection.has_more());
        let is_over_share = connection.allowance.taken_bytes() > 0;
        connection.allowance.is_in_use =
            is_over_share || connection.allowance.is_waiting() || connection.has_work();
        if !connection.allowance.is_in_use {
            connection.allowance.rest();
        }
        if is_over_share || connection.backlog() > 0 {
            self.stalls.watch(now.mono, place, connection);
        }
    }

    /// The budget has given room to a connection that waited.
    pub(super) fn on_room(&mut self, shared: &Arc<Shared>, now: Now, place: usize) {
        let Some(Some(connection)) = self.connections.get_mut(place) else { return };
        if connection.allowance.take_grant() {
            mark(&mut self.waiting, &mut connection.is_waiting, place);
            self.resume(shared, now, place);
        }
    }

    /// Repeats the reads of a connection, and goes on with its task, as far as there is room.
    #[cold]
    pub(super) fn resume(&mut self, shared: &Arc<Shared>, now: Now, place: usize) {
        let Some(mut connection) = self.connections[place].take() else { return };
        self.ask_deferred(shared, now, place, &mut connection);
        if connection.is_stalled && connection.may_parse(&self.limits) {
            mark(&mut self.waiting, &mut connection.is_waiting, place);
        }
        let task = connection.paused_task.take();
        self.connections[place] = Some(connection);
        if let Some(task) = task {
            self.pull_task(shared, now, task);
        }
    }

    /// Sends the deferred reads of a connection to their shards, as far as they have room or their turn.
    #[cold]
    pub(super) fn ask_deferred(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        place: usize,
        connection: &mut Connection,
    ) {
        while let Some((sequence, bytes)) = connection.next_deferred() {
            let is_first = connection.read_size == ReadSize::UNKNOWN && connection.in_flight() == 1;
            let may_begin = match bytes {
                0 => self.read_turns.may_begin(
                    Reader::Client(place as u32),
                    is_first,
                    &mut connection.waits_to_read,
                ),
                _ => connection.make_room(bytes, sequence == connection.first_sequence()),
            };
            let Some(read) = may_begin.then(|| connection.repeat(sequence)).flatten() else { return };
            let id = pack(self.index, Waiter::Client { connection: place as u32, sequence });
            self.read_turns.begin(now.mono, id, connection.read_size);
            self.request(shared, now, id, read, None);
        }
    }

    /// Lets those read whose turn has come.
    #[cold]
    pub(super) fn call_readers(&mut self, shared: &Arc<Shared>, now: Now) {
        while let Some(reader) = self.read_turns.call_next(now.mono) {
            match reader {
                Reader::Client(place) => {
                    if let Some(connection) = &mut self.connections[place as usize] {
                        connection.waits_to_read = false;
                        self.resume(shared, now, place as usize);
                    }
                }
                Reader::Task(place) => {
                    self.tasks[place as usize].waits_to_read = false;
                    self.pull_task(shared, now, place);
                }
            }
        }
    }

    /// Takes a large reply of another thread's shard, or for a task.
    pub(super) fn on_large_reply(&mut self, shared: &Arc<Shared>, now: Now, mut large: LargeReply) {
        match (large.reply.take(), waiter_of(large.id)) {
            (Some(mut reply), _) => self.on_reply(shared, now, large.id, &mut reply),
            (None, Waiter::Task { task, life, number }) => {
                self.on_task_reply(shared, now, (task, life, number), Err(large.bytes));
            }
            (None, Waiter::Client { connection: place, sequence }) => {
                let Some(Some(connection)) = self.connections.get_mut(place as usize) else { return };
                connection.end_deferral(sequence);
                self.read_turns.end(now.mono, large.id, &mut connection.read_size, Some(large.bytes));
                connection.defer(sequence, 0);
                mark(&mut self.dirty, &mut connection.is_dirty, place as usize);
            }
        }
    }
}
