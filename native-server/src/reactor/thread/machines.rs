//! Drives the machines: control, the thread's own shard, and other shards that no thread holds. A machine gets all its
//! inputs first, and then every output is performed.

use super::super::cell::{ShardDriver, ShardMail};
use super::super::ids::thread_of;
use super::super::mailbox::Mail;
use super::super::shared::Shared;
use super::DataThread;
use kvorum_core::base::{Micros, Now};
use kvorum_core::control::Input as ControlInput;
use kvorum_core::data::{Input, Output, Work, WorkDone, wanted_by, wanted_by_input};
use kvorum_core::lsm::Error as EngineError;
use kvorum_core::message::PeerMessage;
use kvorum_core::node::{Wanted, told};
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

fn hand_on_events(shared: &Shared, driver: &mut ShardDriver) {
    let words = driver.shard.take_trace();
    if !words.is_empty() {
        shared.events.push(words);
    }
}

/// Gives a shard's machine all of its mail.
fn hand_in(shared: &Shared, now: Now, driver: &mut ShardDriver, mail: &mut Vec<ShardMail>) {
    let mut mail = mail.drain(..);
    for index in 0.. {
        driver.shard.look_ahead(index, mail.as_slice(), |mail| match mail {
            ShardMail::Input(input) => wanted_by_input(input),
            _ => None,
        });
        match mail.next() {
            None => return,
            Some(ShardMail::Input(input)) => {
                driver.shard.handle(now, input);
                if driver.is_traced && index % INPUTS_TRACED == 0 {
                    hand_on_events(shared, driver);
                }
            }
            Some(ShardMail::Look(look)) => {
                let ShardDriver { shard, disk, cache, .. } = driver;
                look(shard, disk, cache);
            }
            Some(ShardMail::Trace(on)) => {
                driver.is_traced = on;
                driver.shard.set_trace(on);
            }
        }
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
        let is_done = replies.is_empty();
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

    /// One turn of a shard's machine, by the thread that holds it.
    pub(super) fn drive(&mut self, shared: &Arc<Shared>, now: Now, shard: usize, driver: &mut ShardDriver) {
        let cell = &shared.shards[shard];
        let mut mail = std::mem::take(&mut self.spare_mail);
        cell.take(&mut mail);
        hand_in(shared, now, driver, &mut mail);
        self.spare_mail = mail;
        hand_in(shared, now, driver, &mut self.pending[shard].mail);
        let mut requests = self.pending[shard].requests.drain(..);
        for index in 0.. {
            driver.shard.look_ahead(index, requests.as_slice(), |(_, request)| wanted_by(request));
            let Some((id, request)) = requests.next() else { break };
            driver.shard.request(now, id, request);
            if driver.is_traced && index % INPUTS_TRACED == 0 {
                hand_on_events(shared, driver);
            }
        }
        drop(requests);
        if driver.shard.wake_at().is_some_and(|at| at <= now.mono) {
            driver.shard.handle(now, Input::Wake);
        }
        while let Some(output) = driver.shard.poll() {
            match output {
                Output::Reply { id, reply } => {
                    let thread = thread_of(id);
                    let replies = if thread == self.index {
                        Some(&mut self.replies)
                    } else {
                        self.remote_replies.get_mut(thread)
                    };
                    if let Some(replies) = replies {
                        replies.push((id, reply));
                    }
                }
                Output::Send { to, partition, message } => {
                    let message = PeerMessage::Data { partition, message };
                    let id = self.next_message_id();
                    let is_queued = self.links.send(now.mono, to, id, &message);
                    self.note_sent(shared, now, id, u32::from(to.0), &message, is_queued);
                }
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
            let counters = driver.shard.gauged();
            let refusing = driver.shard.refuses_writes();
            driver.notices.crowded(now.mono, counters.crowded_puts);
            driver.notices.refuses_writes(now.mono, shard, refusing.as_ref());
            cell.publish(counters, refusing.as_ref());
        }
    }
}
