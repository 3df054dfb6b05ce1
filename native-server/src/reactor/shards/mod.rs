//! Drives the thread's own shard, and other shards that no thread holds. A shard gets all its inputs before its log is
//! written, so that one write covers the turn.
//!
//! This part changes a shard only while it holds its lock. It empties the shards' queues in the outbox, and hands their
//! outputs on: to [`Outputs`], to the outbox, to the disk workers and readers, or by mail to the thread that asked.
//!
//! `change_feed` hands changes of keys to the clients that listen. `in_place` runs short transactions on this thread, and
//! `workers` long ones on threads of their own.

mod change_feed;
mod in_place;
mod workers;

pub use workers::submit_job;

use super::context::Context;
use super::node::LongWork;
use super::node::{
    COUNTED_BYTES, Job, Mail, Query, Read, ShardDriver, ShardMail, SharedShard, Waiter, thread_of, waiter_of,
};
use crate::command::process::resident_bytes;
use crate::command::reply_bytes;
use crate::shared::feed::event_classes;
use crate::shared::recipient::Address;
use in_place::InPlace;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::data::{
    Input, Output, Presence, Priority, Reply, RequestId, Work, WorkDone, wanted_by, wanted_by_input,
};
use kvorum_core::message::{DataMessage, PeerMessage};
use kvorum_core::node::told;
use kvorum_core::storage::Storage;

/// How often a shard's counters are published.
const PUBLISH_EVERY: Micros = Micros::from_millis(100);
/// The trace is published after so many inputs. In a turn with thousands, it would else fill megabytes of fresh memory.
const TRACE_EVERY: usize = 64;
/// Larger log writes go to the sync thread: copying a large value into the page cache takes milliseconds.
const INLINE_BYTES_MAX: u64 = 1 << 20;
/// Replies and messages are encoded after so many inputs, while they are still in the processor's nearest cache.
const OUTPUTS_EVERY: usize = 32;
/// Reads go to the reader threads in batches of at most so many.
const MISSES_MAX: usize = 32;

/// Takes the outputs that are encoded while the shard is locked. They are large, so the outbox would cost a copy.
pub trait Outputs {
    /// Whether the client of a request is still there.
    fn presence_of(&self, id: RequestId) -> Presence;
    /// A reply for a connection of this thread.
    fn reply(&mut self, cx: &mut Context<'_>, connection: u32, sequence: u32, reply: &Reply);
    fn send(&mut self, cx: &Context<'_>, to: MemberId, message: &PeerMessage);
    /// A client of this thread has messages. They then leave together with the answer to the write that has caused them.
    fn wake(&mut self, cx: &Context<'_>, client: Address);

    /// A request of this thread has worked for long.
    fn report_long(&mut self, cx: &Context<'_>, long: LongWork);
}

pub struct Shards {
    /// By thread: replies to its requests.
    remote_replies: Vec<Vec<(RequestId, Reply)>>,
    /// A shard has replied to this thread.
    has_replied: bool,
    /// Empty between turns; kept for its capacity.
    spare_mail: Vec<ShardMail>,
    /// Reads for the reader threads; empty between turns.
    misses: Vec<Read>,
}

impl Shards {
    pub fn new(thread_count: usize) -> Shards {
        let remote_replies = (0..thread_count).map(|_| Vec::new()).collect();
        Shards { remote_replies, has_replied: false, spare_mail: Vec::new(), misses: Vec::new() }
    }

    /// Tells the thread's own shards that it sleeps until then. Returns an earlier time if one of them needs it.
    pub fn arm(&self, cx: &Context<'_>, now: Micros, until: Micros) -> Micros {
        let started = cx.shared.shards().iter().take(cx.out.shards.len());
        started.filter(|shard| shard.owner == cx.thread).fold(until, |until, shard| shard.arm(now, until))
    }

    /// Drives every shard that has work, once. Mail that comes meanwhile waits for the owner's next turn, or
    /// background work that each sync renews would keep a thread from its sockets. Returns whether a shard has
    /// replied to this thread.
    pub fn drive_all(&mut self, cx: &mut Context<'_>, outputs: &mut impl Outputs) -> bool {
        for (index, shard) in cx.shared.shards().iter().take(cx.out.shards.len()).enumerate() {
            let is_due =
                shard.owner == cx.thread && (shard.inbox.has_mail() || shard.wake_at() <= cx.now.mono);
            if cx.out.shards[index].is_empty() && !is_due {
                continue;
            }
            if let Some(mut driver) = shard.try_lock().or_else(|| {
                let queue = Some(&mut cx.out.shards[index]).filter(|queue| !queue.is_empty())?;
                let request = |(id, request)| ShardMail::Input(Input::Request { id, request });
                shard.inbox.leave(queue.mail.drain(..).chain(queue.requests.drain(..).map(request)));
                // The holder of the lock may have checked the inbox already.
                shard.try_lock()
            }) {
                let mut turn = ShardTurn { shards: self, cx, outputs };
                turn.feed(index, shard, &mut driver);
                turn.perform(index, &mut driver);
                publish(cx, index, shard, &mut driver);
                drop(driver);
                if shard.needs_owner() && shard.owner != cx.thread {
                    cx.shared.mailboxes[shard.owner].notify();
                }
            }
        }
        for (mailbox, replies) in cx.shared.mailboxes.iter().zip(&mut self.remote_replies) {
            if !replies.is_empty() {
                mailbox.send(Mail::Replies(std::mem::take(replies)));
            }
        }
        std::mem::take(&mut self.has_replied)
    }
}

/// Drives one shard while its lock is held.
struct ShardTurn<'t, 'a, O> {
    shards: &'t mut Shards,
    cx: &'t mut Context<'a>,
    outputs: &'t mut O,
}

impl<O: Outputs> ShardTurn<'_, '_, O> {
    /// Gives a shard its inbox, what this thread has for it, and its timer.
    fn feed(&mut self, index: usize, shard: &SharedShard, driver: &mut ShardDriver) {
        let mut mail = std::mem::take(&mut self.shards.spare_mail);
        driver.shard.set_transaction_time(self.cx.shared.settings.tuning.transaction_time());
        shard.inbox.take(&mut mail);
        // Other threads may have read their input after this one has read the clock.
        if mail.iter().any(|it| matches!(it, ShardMail::Input(Input::Request { .. } | Input::Message { .. })))
        {
            self.cx.read_clock(|id| self.outputs.presence_of(id));
        }
        let now = self.cx.now;
        if self.cx.shared.settings.channels.feed.is_wanted(event_classes(self.cx.view.as_ref())) {
            driver.shard.want_feed(now);
        }
        self.feed_mail(driver, &mut mail);
        self.shards.spare_mail = mail;
        let mut queue = std::mem::take(&mut self.cx.out.shards[index]);
        self.feed_mail(driver, &mut queue.mail);
        let mut requests = queue.requests.drain(..);
        for number in 0.. {
            driver.shard.look_ahead(number, requests.as_slice(), |(_, request)| wanted_by(request));
            let Some((id, request)) = requests.next() else { break };
            driver.shard.request(now, id, request);
            self.after_input(driver, number);
        }
        drop(requests);
        if self.cx.out.shards[index].is_empty() {
            self.cx.out.shards[index] = queue; // For its capacity.
        }
        if driver.shard.wake_at().is_some_and(|at| at <= now.mono) {
            driver.shard.handle(now, Input::Wake);
        }
    }

    fn feed_mail(&mut self, driver: &mut ShardDriver, mail: &mut Vec<ShardMail>) {
        let mut mail = mail.drain(..);
        for number in 0.. {
            driver.shard.look_ahead(number, mail.as_slice(), |mail| match mail {
                ShardMail::Input(input) => wanted_by_input(input),
                _ => None,
            });
            match mail.next() {
                None => return,
                Some(ShardMail::Input(input)) => driver.shard.handle(self.cx.now, input),
                Some(ShardMail::Look(look)) => look(&mut driver.shard, &driver.disk, &driver.tables),
                Some(ShardMail::Trace(on)) => {
                    driver.is_traced = on;
                    driver.shard.set_trace(on);
                }
            }
            self.after_input(driver, number);
        }
    }

    #[inline]
    fn after_input(&mut self, driver: &mut ShardDriver, number: usize) {
        if (number + 1).is_multiple_of(OUTPUTS_EVERY) {
            self.send_ready(driver);
        }
        if driver.is_traced && number.is_multiple_of(TRACE_EVERY) {
            self.cx.shared.publish_trace(driver.shard.take_trace());
        }
    }

    /// Encodes the replies and messages that a shard has ready. They are large, so they are read in place.
    fn send_ready(&mut self, driver: &mut ShardDriver) {
        driver.shard.poll_in_place(|output| {
            match output {
                Output::Reply { id, reply } => self.route_reply(*id, reply),
                Output::Send { to, partition, message } => {
                    // The placeholder is dropped, and never sent.
                    let message = std::mem::replace(message, DataMessage::HintsAsked { op: 0 });
                    self.outputs.send(self.cx, *to, &PeerMessage::Data { partition: *partition, message });
                }
                _ => return false,
            }
            true
        });
    }

    /// Answers a client of this thread at once. Other replies wait until the shard is unlocked: a task may run a script.
    #[inline]
    fn route_reply(&mut self, id: RequestId, reply: &mut Reply) {
        let thread = thread_of(id);
        self.shards.has_replied |= thread == self.cx.thread;
        let later = match waiter_of(id) {
            _ if thread != self.cx.thread => self.shards.remote_replies.get_mut(thread),
            Waiter::Task { .. } => Some(&mut self.cx.out.task_replies),
            Waiter::Client { connection, sequence } => {
                return self.outputs.reply(self.cx, connection, sequence, reply);
            }
        };
        let Some(later) = later else { return };
        // The shard drops the placeholder.
        let reply = std::mem::replace(reply, Reply::Count(0));
        if reply_bytes(&reply) < COUNTED_BYTES {
            later.push((id, reply));
        } else {
            let large = self.cx.shared.transit.admit(id, reply);
            self.cx.shared.mailboxes[thread].send(Mail::LargeReply(large));
        }
    }

    /// Performs all outputs of a shard.
    fn perform(&mut self, index: usize, driver: &mut ShardDriver) {
        let (now, mut in_place) = (self.cx.now, None);
        loop {
            self.send_ready(driver);
            let Some(output) = driver.shard.poll() else { break };
            match output {
                Output::Reply { .. } => unreachable!("`send_ready` has taken them"),
                Output::Send { to, partition, message } => {
                    self.outputs.send(self.cx, to, &PeerMessage::Data { partition, message });
                }
                // No guards on these arms: with one, every output is copied before it is matched.
                Output::Log { write, is_synced: must_sync } => {
                    if must_sync || write.bytes() > INLINE_BYTES_MAX {
                        driver.workers.write(write);
                    } else {
                        let done = write.run(&mut driver.disk);
                        driver.shard.handle(now, Input::Log(done));
                    }
                }
                Output::Unreadable { engine_key, error } => {
                    let ShardDriver { shard, disk, tables, notices, .. } = &mut *driver;
                    let error = shard.locate(engine_key.as_ref(), error, disk, &mut tables.cache());
                    notices.unreadable(now.mono, &error);
                }
                Output::MakeSteps => {
                    let in_place = in_place.get_or_insert_with(InPlace::start);
                    in_place.make_steps(self.cx.shared, now, &mut driver.shard, &driver.tables);
                }
                Output::Job(job) => submit_job(self.cx.shared, Job::Step(index, job, driver.tables.clone())),
                Output::LogSync(sync) => driver.workers.sync(sync),
                Output::Work { id, work: Work::Job(job) } => driver.workers.run(id, job),
                Output::Work { id, work: Work::Keep(write) } => driver.workers.keep(id, write),
                Output::Work { id, work: Work::Measure } => {
                    let done = WorkDone::Measured(driver.disk.space());
                    driver.shard.handle(now, Input::Work { id, done });
                }
                Output::Work { id, work: Work::Read(read, priority) } => {
                    self.read(driver, id, Query::Key(read), priority);
                }
                Output::Work { id, work: Work::Scan(scan, priority) } => {
                    self.read(driver, id, Query::Range(scan), priority);
                }
                Output::Feed(feed) => {
                    for client in change_feed::on_feed(self.cx, index, feed) {
                        match client.thread == self.cx.thread {
                            true => self.outputs.wake(self.cx, client),
                            false => self.cx.shared.mailboxes[client.thread].send(Mail::Messages(client)),
                        }
                    }
                }
                Output::Long(long) => match thread_of(long.request) {
                    thread if thread == self.cx.thread => self.outputs.report_long(self.cx, (*long).into()),
                    thread => self.cx.shared.mailboxes[thread].send(Mail::LongWork(Box::new((*long).into()))),
                },
                Output::Control(word) => self.cx.out.control.push(told(word)),
                Output::Relay(to, relay) => self.cx.out.tell_shard(to.0.into(), Input::Relay(relay)),
                Output::Difference(keyspace, difference) => {
                    self.cx.shared.count_difference(now.mono, keyspace, &difference)
                }
            }
        }
        if !self.shards.misses.is_empty() {
            driver.readers.submit(self.shards.misses.drain(..));
        }
    }

    fn read(&mut self, driver: &mut ShardDriver, id: u64, query: Query, priority: Priority) {
        match driver.tables.try_read(id, query, priority) {
            Ok(done) => driver.shard.handle(self.cx.now, done),
            Err(read) => self.shards.misses.push(read),
        }
        if self.shards.misses.len() >= MISSES_MAX {
            driver.readers.submit(self.shards.misses.drain(..));
        }
    }
}

/// Publishes a shard's trace, its rate of writes, its next timer, and now and then its counters.
fn publish(cx: &Context<'_>, index: usize, shard: &SharedShard, driver: &mut ShardDriver) {
    let now = cx.now.mono;
    if driver.is_traced {
        cx.shared.publish_trace(driver.shard.take_trace());
    }
    shard.set_write_rate(driver.shard.write_rate());
    shard.set_wake_at(driver.shard.wake_at());
    if driver.published_at + PUBLISH_EVERY <= now {
        driver.published_at = now;
        driver.disk.close_removed();
        let process_bytes = resident_bytes().saturating_sub(cx.shared.settings.budget.usage().bytes as u64);
        let row_bytes_max = driver.row_limit.on_measured(now, process_bytes, driver.shard.row_bytes());
        driver.shard.share_memory(&mut driver.tables.cache(), row_bytes_max);
        let counters = driver.shard.gauged();
        let refusing = driver.shard.refuses_writes();
        driver.notices.crowded(now, counters.crowded_puts);
        driver.notices.catches_up(index, &counters.standing);
        driver.notices.cannot_send(counters.unsendable.as_ref());
        driver.notices.refuses_writes(now, index, refusing.as_ref());
        shard.publish(counters, refusing.as_ref());
    }
}
