//! Drives the machines: control, the thread's own shard, and other shards that no thread holds. A shard gets all its
//! inputs before its log is written, so that one write covers the turn.

use super::super::cell::{ShardDriver, ShardMail};
use super::super::ids::{Waiter, thread_of, waiter_of};
use super::super::mailbox::Mail;
use super::super::shared::Shared;
use super::super::transit::COUNTED_BYTES;
use super::DataThread;
use crate::command::reply_bytes;
use kvorum_core::base::{Micros, Now};
use kvorum_core::control::Input as ControlInput;
use kvorum_core::data::{Input, Output, Reply, RequestId, Work, WorkDone, wanted_by, wanted_by_input};
use kvorum_core::lsm::Error as EngineError;
use kvorum_core::message::{DataMessage, PeerMessage};
use kvorum_core::node::{Wanted, told};
use kvorum_core::storage::Storage;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// How often a shard's counters are published.
const PUBLISH_EVERY: Micros = Micros::from_millis(100);

/// Events are handed on after so many inputs at the latest: in a turn with thousands of them they would fill megabytes of
/// fresh memory, most of which is left out by sampling.
const INPUTS_TRACED: usize = 64;

/// More is written to the log by the thread that syncs: copying a large value into the page cache takes milliseconds, and
/// others wait here.
const INLINE_BYTES_MAX: u64 = 1 << 20;

/// Replies and messages are encoded after so many inputs, while they are still in the processor's nearest cache.
const OUTPUTS_EVERY: usize = 32;

fn hand_on_events(shared: &Shared, driver: &mut ShardDriver) {
    let words = driver.shard.take_trace();
    if !words.is_empty() {
        shared.events.push(words);
    }
}

impl DataThread {
    pub(super) fn drive_control(&mut self, shared: &Arc<Shared>, now: Now) {
        for event in self.links.take_events() {
            if self.control.is_some() || !event.is_up {
                self.control_inputs.push(ControlInput::Link { member: event.member, up: event.is_up });
            }
        }
        let Some(mut control) = self.control.take() else {
            for input in self.control_inputs.drain(..) {
                shared.tell_control(input);
            }
            return;
        };
        self.control_inputs.drain(..).for_each(|input| control.push(input));
        if control.is_due(now) {
            control.drive(now, shared, |wanted| match wanted {
                Wanted::View(view) => {
                    shared.set_view(view.clone());
                    for pending in &mut self.pending {
                        pending.mail.push(ShardMail::Input(Input::View(view.clone())));
                    }
                    self.refresh_view(shared, now);
                }
                Wanted::Send(to, message) => self.send_control(shared, now, &to, message),
                Wanted::Shard(shard, input) => {
                    self.pending[usize::from(shard.0)].mail.push(ShardMail::Input(input));
                }
                Wanted::Notice(_) => {} // The driver has told the log.
            });
        }
        self.control = Some(control);
    }

    /// Drives every shard that there is something for. False when there is more to do at once.
    pub(super) fn drive_shards(&mut self, shared: &Arc<Shared>, now: Now) -> bool {
        for shard in 0..shared.shards.len() {
            let cell = &shared.shards[shard];
            let is_mine = cell.owner == self.index;
            let is_due = is_mine && (cell.has_mail() || cell.wake_at() <= now.mono);
            if self.pending[shard].is_empty() && !is_due {
                continue;
            }
            loop {
                let mut driver = match cell.try_lock() {
                    Some(driver) => driver,
                    None => {
                        let left = &mut self.pending[shard];
                        if left.is_empty() {
                            break;
                        }
                        let request = |(id, request)| ShardMail::Input(Input::Request { id, request });
                        cell.leave(left.mail.drain(..).chain(left.requests.drain(..).map(request)));
                        // The holder may have looked at its inbox before that.
                        match cell.try_lock() {
                            Some(driver) => driver,
                            None => break,
                        }
                    }
                };
                self.drive(shared, now, shard, &mut driver);
                drop(driver);
                if !cell.has_mail() {
                    break;
                }
            }
        }
        let mut replies = std::mem::take(&mut self.replies);
        let is_done = !std::mem::take(&mut self.has_replied);
        for (id, reply) in &mut replies {
            self.on_reply(shared, now, *id, reply);
        }
        replies.clear();
        self.replies = replies;
        for (thread, remote) in self.remote_replies.iter_mut().enumerate() {
            if !remote.is_empty() {
                shared.mailboxes[thread].send(Mail::Replies(std::mem::take(remote)));
            }
        }
        is_done
    }

    /// Answers a client of this thread at once. Other replies wait until the shard is unlocked: a task may run a script.
    #[inline]
    fn route_reply(&mut self, shared: &Arc<Shared>, now: Now, id: RequestId, reply: &mut Reply) {
        let thread = thread_of(id);
        self.has_replied |= thread == self.index;
        let later = match waiter_of(id) {
            _ if thread != self.index => self.remote_replies.get_mut(thread),
            Waiter::Task { .. } => Some(&mut self.replies),
            Waiter::Client { .. } => return self.on_reply(shared, now, id, reply),
        };
        let Some(later) = later else { return };
        if reply_bytes(reply) < COUNTED_BYTES {
            later.push((id, std::mem::replace(reply, Reply::Count(0))));
        } else {
            let large = shared.transit.admit(id, std::mem::replace(reply, Reply::Count(0)));
            shared.mailboxes[thread].send(Mail::LargeReply(large));
        }
    }
    /// Encodes the replies and messages that a shard has ready. They are large, so they are read where they lie.
    fn send_ready(&mut self, shared: &Arc<Shared>, now: Now, driver: &mut ShardDriver) {
        driver.shard.poll_in_place(|output| {
            match output {
                Output::Reply { id, reply } => self.route_reply(shared, now, *id, reply),
                Output::Send { to, partition, message } => {
                    let message = std::mem::replace(message, DataMessage::HintsAsked { op: 0 });
                    let message = PeerMessage::Data { partition: *partition, message };
                    let id = self.next_message_id();
                    let is_queued = self.links.send(now.mono, *to, id, &message);
                    self.note_sent(shared, now, id, u32::from(to.0), &message, is_queued);
                }
                _ => return false,
            }
            true
        });
    }
    /// Called after each input of a turn, with its number.
    #[inline]
    fn after_input(&mut self, shared: &Arc<Shared>, now: Now, driver: &mut ShardDriver, index: usize) {
        if (index + 1).is_multiple_of(OUTPUTS_EVERY) {
            self.send_ready(shared, now, driver);
        }
        if driver.is_traced && index.is_multiple_of(INPUTS_TRACED) {
            hand_on_events(shared, driver);
        }
    }
    /// Gives a shard's machine all of its mail.
    fn hand_in(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        driver: &mut ShardDriver,
        mail: &mut Vec<ShardMail>,
    ) {
        let mut mail = mail.drain(..);
        for index in 0.. {
            let lacks_some = driver.shard.look_ahead(index, mail.as_slice(), |mail| match mail {
                ShardMail::Input(input) => wanted_by_input(input),
                _ => None,
            });
            if lacks_some {
                driver.shard.read_ahead(&driver.disk, &mut driver.cache);
            }
            match mail.next() {
                None => return,
                Some(ShardMail::Input(input)) => driver.shard.handle(now, input),
                Some(ShardMail::Look(look)) => {
                    let ShardDriver { shard, disk, cache, .. } = driver;
                    look(shard, disk, cache);
                }
                Some(ShardMail::Trace(on)) => {
                    driver.is_traced = on;
                    driver.shard.set_trace(on);
                }
            }
            self.after_input(shared, now, driver, index);
        }
    }

    /// One turn of a shard's machine, by the thread that holds it.
    pub(super) fn drive(&mut self, shared: &Arc<Shared>, now: Now, shard: usize, driver: &mut ShardDriver) {
        let cell = &shared.shards[shard];
        let mut mail = std::mem::take(&mut self.spare_mail);
        cell.take(&mut mail);
        self.hand_in(shared, now, driver, &mut mail);
        self.spare_mail = mail;
        let mut taken = std::mem::take(&mut self.pending[shard]);
        self.hand_in(shared, now, driver, &mut taken.mail);
        let mut requests = taken.requests.drain(..);
        for index in 0.. {
            if driver.shard.look_ahead(index, requests.as_slice(), |(_, request)| wanted_by(request)) {
                driver.shard.read_ahead(&driver.disk, &mut driver.cache);
            }
            let Some((id, request)) = requests.next() else { break };
            driver.shard.request(now, id, request);
            self.after_input(shared, now, driver, index);
        }
        drop(requests);
        if self.pending[shard].is_empty() {
            self.pending[shard] = taken; // For its capacity.
        }
        if driver.shard.wake_at().is_some_and(|at| at <= now.mono) {
            driver.shard.handle(now, Input::Wake);
        }
        loop {
            self.send_ready(shared, now, driver);
            let Some(output) = driver.shard.poll() else { break };
            match output {
                Output::Reply { .. } | Output::Send { .. } => unreachable!("`send_ready` has taken them"),
                // No guards on these arms: with one, every output is copied before it is looked at.
                Output::Log { write, is_synced } => {
                    if is_synced || write.bytes() > INLINE_BYTES_MAX {
                        driver.hands.write(write);
                    } else {
                        let done = write.run(&mut driver.disk);
                        driver.shard.handle(now, Input::Log(done));
                    }
                }
                Output::Unreadable { engine_key, error } => {
                    let ShardDriver { shard, disk, cache, notices, .. } = &mut *driver;
                    let error = shard.locate(engine_key.as_ref(), error, disk, cache);
                    notices.unreadable(now.mono, &error);
                    // A value that is whole but unreadable may be so everywhere.
                    if matches!(error, EngineError::Corruption { .. }) {
                        shared.is_damaged.store(true, Ordering::Relaxed);
                    }
                }
                Output::LogSync(sync) => driver.hands.sync(sync),
                Output::Work { id, work: Work::Job(job) } => driver.hands.run(id, job),
                Output::Work { id, work: Work::Keep(write) } => driver.hands.keep(id, write),
                Output::Work { id, work: Work::Measure } => {
                    let done = WorkDone::Measured(driver.disk.space());
                    driver.shard.handle(now, Input::Work { id, done });
                }
                Output::Work { id, work: Work::Read(read) } => {
                    let done = WorkDone::Read(read.run(&driver.disk, &mut driver.cache));
                    driver.shard.handle(now, Input::Work { id, done });
                }
                Output::Work { id, work: Work::Scan(scan) } => {
                    let done = WorkDone::Scan(scan.run(&driver.disk, &mut driver.cache));
                    driver.shard.handle(now, Input::Work { id, done });
                }
                Output::Control(word) => self.control_inputs.push(told(word)),
            }
        }
        if driver.is_traced {
            hand_on_events(shared, driver);
        }
        if cell.set_wake_at(driver.shard.wake_at()) && cell.owner != self.index {
            shared.mailboxes[cell.owner].notify();
        }
        if driver.published_at + PUBLISH_EVERY <= now.mono {
            driver.published_at = now.mono;
            driver.disk.close_removed();
            driver.shard.share_memory(&mut driver.cache);
            let counters = driver.shard.gauged();
            let refusing = driver.shard.refuses_writes();
            driver.notices.crowded(now.mono, counters.crowded_puts);
            driver.notices.refuses_writes(now.mono, shard, refusing.as_ref());
            cell.publish(counters, refusing.as_ref());
        }
    }
}
