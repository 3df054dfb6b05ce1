//! The Redis clients of a data thread, from their accept to their close.
//!
//! This part owns the connections and the lists of those that need attention. It puts requests for shards and events for
//! tasks into the outbox. In the node's shared state it changes the list of clients, the counters and the slow log.
//!
//! `connection` has one client's socket, buffers and memory, and `dispatch` reads and plans its commands. `held` holds answers
//! back until other members know of their commands. `invalidations` delivers to tracking clients, and `messages` to
//! subscribers. `loading` answers while the node starts, and `stalls` watches clients that stop reading or sending.
//! `slow_commands` chooses the entries of the slow log.

mod connection;

mod held;
mod invalidations;
mod messages;

mod dispatch;

mod loading;
mod slow_commands;
mod stalls;

pub use connection::Connection;

use super::context::{Context, TaskEvent};
use super::node::{CONNECTION_COUNT_MAX, Caller, LongWork, Mail, Source, bump};
use crate::command::{AdminCallDone, ClientInfo, Interruption, Session};
use crate::host::keepalive::keep_alive;
use crate::host::stream::{Stream, canonical};
use crate::shared::budget::Account;
use crate::shared::recipient::Address;
use crate::shared::tracking::Invalidation;
use connection::{Blocked, Connections, find};
use dispatch::{Dispatcher, Mode};
use kvorum_core::base::{Micros, Now};
use kvorum_core::command::{Pause, Route, RunningTask, large_bytes};
use kvorum_core::data::{Presence, Reply};
use kvorum_core::ring::SlotMap;
use loading::EarlyClients;
use mio::Interest;
use slow_commands::SlowCommands;
use stalls::Stalls;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// After so many commands in one turn, clients that have sent more continue in the next.
const TURN_COMMANDS_MAX: u32 = 8_192;

#[derive(Default)]
pub struct Clients {
    connections: Connections,
    /// By place: the first sequence of the next connection there, so that late replies match no command.
    sequences: Vec<u32>,
    dispatcher: Dispatcher,
    early: EarlyClients,
    stalls: Stalls,
    slow_commands: SlowCommands,
    /// Connections that may have room now for a read or a task that had to wait.
    resumable: Vec<u32>,
    /// The epoch of the users that the rights of the clients were last compared with.
    users_epoch: u64,
    /// That of the certificates by which the connections were last checked.
    certificates_version: u64,
    /// The map that the cluster clients were last compared with.
    slot_map: Option<Arc<SlotMap>>,
}

impl Clients {
    /// The node has read its data.
    pub fn start(&mut self, now: Now) {
        self.dispatcher.mode = Mode::Serving;
        self.early.start(now.mono);
    }

    /// The node stops: no more commands are read.
    pub fn stop_reading(&mut self) {
        self.dispatcher.mode = Mode::Stopping;
    }

    pub fn places(&self) -> Vec<u32> {
        self.connections.iter().map(|(place, _)| place as u32).collect()
    }

    /// Whether there is work that no event will announce.
    pub fn is_busy(&self) -> bool {
        self.dispatcher.ready.count() > 0 || !self.resumable.is_empty()
    }

    /// Whether all commands are answered, and all answers sent.
    pub fn is_quiet(&self) -> bool {
        self.dispatcher.ready.count() == 0 && self.connections.iter().all(|(_, each)| each.is_flushed())
    }

    /// When [`Clients::run_timers`] is due. The ends of drains need no timer, because a thread never sleeps for long.
    pub fn wake_at(&self) -> Option<Micros> {
        [self.dispatcher.held.wake_at(), self.stalls.due(), self.early.due(), self.slow_commands.due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// After a pause of the thread, marks the clients that have commands from before it.
    pub fn begin_turn(&mut self, cx: &Context<'_>) {
        self.dispatcher.command_count = 0;
        if let Some(pause) = cx.polls.pause() {
            for (_, connection) in self.connections.iter_mut().filter(|(_, each)| each.has_unstarted()) {
                connection.commands.on_pause(cx.now, pause, true);
            }
        }
    }

    pub fn run_timers(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.mono;
        if cx.large.wake(now) {
            self.admit_large(cx);
        }
        self.dispatcher.end_drains(now, &mut self.connections);
        while let Some((client, sequence)) = self.dispatcher.held.pop_due(cx) {
            if let Some(connection) = find(&mut self.connections, client.place, client.id) {
                connection.commands.answers.release(sequence);
                self.dispatcher.after_answer(connection);
            }
        }
        self.early.wake(cx, &mut self.connections, &mut self.dispatcher);
        if self.slow_commands.due().is_some_and(|due| due <= now) {
            self.slow_commands.log_overdue(cx);
        }
        if self.stalls.due().is_some_and(|due| due <= now) {
            self.stalls.check(cx, &mut self.connections, &mut self.dispatcher);
        }
    }

    /// Returns the session of the new client, unless that is refused. `local` replaces the stream's own address.
    pub fn add(
        &mut self,
        cx: &Context<'_>,
        mut stream: Stream,
        address: SocketAddr,
        local: Option<SocketAddr>,
        pause: Option<Pause>,
    ) -> Option<&mut Session> {
        let (shared, thread, place) = (cx.shared, cx.thread, self.connections.vacant_key());
        if is_full(cx) || place >= CONNECTION_COUNT_MAX {
            bump(&cx.counters.clients_rejected, 1);
            let _ = stream.write(b"-ERR max number of clients reached\r\n");
            return None;
        }
        let _ = stream.set_nodelay(true);
        keep_alive(&stream);
        let id = shared.connection_total.fetch_add(1, Ordering::Relaxed) + 1;
        let info = Arc::new(ClientInfo::new(
            Address { thread, place: place as u32, id },
            canonical(address),
            canonical(local.or_else(|| stream.local_addr().ok()).unwrap_or(address)),
        ));
        let token = Source::Client(place as u32).token();
        if let Err(error) =
            stream.register(cx.poll.registry(), token, Interest::READABLE | Interest::WRITABLE)
        {
            tracing::warn!("a client could not be registered: {error}");
            return None;
        }
        shared.connection_count.fetch_add(1, Ordering::Relaxed);
        bump(&cx.counters.connections, 1);
        shared.add_client(info.clone());
        let node = Arc::downgrade(shared);
        let wake = move || {
            if let Some(node) = node.upgrade() {
                node.mailboxes[thread].send(Mail::Room(place as u32));
            }
        };
        let account = Account::new(shared.settings.budget.clone(), Arc::new(wake));
        let session = Session::new(info, shared.settings.access.anonymous());
        self.sequences.resize(self.sequences.len().max(place + 1), 0);
        let mut connection = Connection::new(place as u32, stream, session, account, self.sequences[place]);
        if let Some(pause) = pause {
            connection.commands.on_pause(cx.now, pause, false);
        }
        if self.dispatcher.mode == Mode::Loading {
            self.early.add(&mut connection);
        }
        Some(&mut self.connections.vacant_entry().insert(Box::new(connection)).client.session)
    }

    fn remove(&mut self, cx: &mut Context<'_>, place: u32) {
        self.hang_up(cx, place);
        let mut connection = self.connections.remove(place as usize);
        connection.say_goodbye();
        self.end_large(cx, connection.client.large.iter().map(|(_, bytes)| bytes).sum());
        self.sequences[place as usize] = connection.commands.answers.next_sequence();
        cx.out.tasks.extend(connection.take_paused_task().map(TaskEvent::Orphaned));
        cx.shared.connection_count.fetch_sub(1, Ordering::Relaxed);
        cx.counters.connections.fetch_sub(1, Ordering::Relaxed);
        cx.shared.remove_client(connection.client.session.info.id);
    }

    /// The socket of a client has an event. `is_read_closed`: all that the client will ever send has arrived.
    pub fn on_event(&mut self, cx: &mut Context<'_>, place: u32, is_read_closed: bool) {
        if let Some(connection) = self.connections.get_mut(place as usize) {
            connection.on_event(is_read_closed);
            if let Some(pause) = cx.polls.pause() {
                connection.commands.on_pause(cx.now, pause, false);
            }
            self.dispatcher.serve(cx, connection);
        }
    }

    /// The client has closed the connection, or its own side of it.
    pub fn hang_up(&mut self, cx: &mut Context<'_>, place: u32) {
        if let Some(connection) = self.connections.get_mut(place as usize).filter(|it| it.has_work()) {
            connection.drive(cx, |commands, driver| commands.hang_up(driver));
        }
    }

    /// Asks the system whether a client is still there, after a pause of this thread.
    pub fn presence_of(&self, place: u32) -> Presence {
        self.connections.get(place as usize).map_or(Presence::Gone, |connection| connection.presence())
    }

    /// How many connections may continue now. If the turn has had its commands, they wait for the next one.
    pub fn ready_count(&self) -> usize {
        if self.dispatcher.command_count < TURN_COMMANDS_MAX { self.dispatcher.ready.count() } else { 0 }
    }

    /// Continues with the first of them.
    pub fn serve_next(&mut self, cx: &mut Context<'_>) {
        let place = self.dispatcher.ready.pop();
        if let Some(connection) = place.and_then(|place| self.connections.get_mut(place as usize)) {
            connection.drive(cx, |commands, driver| commands.start_deferred(driver));
            self.dispatcher.serve(cx, connection);
        }
    }

    /// Answers a command with the reply of its shard, or defers the read if there is no room for the answer.
    #[inline]
    pub fn on_reply(&mut self, cx: &mut Context<'_>, place: u32, sequence: u32, reply: &Reply) {
        let Some(connection) = self.connections.get_mut(place as usize) else { return cx.count_reply(reply) };
        if !connection.drive(cx, |commands, driver| commands.on_reply(driver, sequence, reply)) {
            return self.dispatcher.dirty.add(place);
        }
        self.dispatcher.after_answer(connection);
        if let Some(at) = connection.client.large.iter().position(|(of, _)| *of == sequence) {
            let (_, bytes) = connection.client.large.swap_remove(at);
            self.end_large(cx, bytes);
        }
    }

    /// The large reply to a read was dropped on its way here.
    pub fn on_dropped_reply(&mut self, cx: &mut Context<'_>, place: u32, sequence: u32, bytes: usize) {
        let Some(connection) = self.connections.get_mut(place as usize) else { return };
        connection.drive(cx, |commands, driver| commands.on_dropped_reply(driver, sequence, bytes));
        self.dispatcher.dirty.add(place);
    }

    /// The connection whose command of that sequence is in flight, if it is still there.
    pub fn waiting_for(&mut self, place: u32, sequence: u32) -> Option<&mut Connection> {
        self.connections
            .get_mut(place as usize)
            .map(Box::as_mut)
            .filter(|found| found.commands.answers.has(sequence))
    }

    /// Answers a command with the result of its task.
    pub fn end_task(&mut self, cx: &mut Context<'_>, place: u32, sequence: u32, running: &mut RunningTask) {
        let Some(connection) = self.connections.get_mut(place as usize) else { return };
        if connection.drive(cx, |commands, driver| commands.end_task(driver, sequence, running)) {
            let task = &mut running.task;
            if let Some(blocking) = task.blocking() {
                // Its wait does not make it a slow command.
                if let Some(timing) = cx.answered.pop() {
                    cx.counters.count_answer(&timing, Micros(0));
                }
                if blocking.closes() {
                    connection.close();
                }
            }
            connection.set_gathered(connection.client.session.multi.answer_bytes());
            if task.is_subscribing {
                connection.client.session.end_subscribing(task.has_run());
                messages::deliver(cx, connection, &mut self.dispatcher.dirty);
            }
            self.dispatcher.after_answer(connection);
        }
    }

    /// Answers a command with what the admin thread has done for it.
    pub fn end_admin_call(&mut self, cx: &mut Context<'_>, caller: Caller, done: AdminCallDone) {
        let Some(connection) = find(&mut self.connections, caller.address.place, caller.address.id) else {
            return;
        };
        let (mut timing, sequence) =
            (connection.client.timing(caller.since, None), connection.commands.answers.next_sequence());
        connection.plan(&cx.shared.stats, |session, out| {
            let begin = out.position();
            let what = done.answer(session, cx, out);
            timing.is_error = out.error_at(begin).is_some();
            ((), what)
        });
        self.dispatcher.held.on_planned(cx, connection, sequence);
        cx.answered.push(timing);
        connection.unblock();
        self.dispatcher.after_answer(connection);
    }

    #[cold]
    fn end_large(&mut self, cx: &mut Context<'_>, bytes: usize) {
        if bytes > 0 && cx.large.end(cx.now.mono, bytes) {
            self.admit_large(cx);
        }
    }

    fn admit_large(&mut self, cx: &mut Context<'_>) {
        let bytes_of = |place| match self.connections.get(place as usize)?.commands.deferred_route()? {
            Route::Ask { op, .. } => Some(large_bytes(op)),
            Route::Run(_) => None,
        };
        cx.large.admit(&mut self.dispatcher.ready, bytes_of);
    }

    /// A connection that was to wait `until` then after a write goes on.
    #[cold]
    pub fn end_throttling(&mut self, cx: &mut Context<'_>, place: u32, until: Micros) {
        if let Some(connection) = self.connections.get_mut(place as usize)
            && connection.end_throttling(cx.now, until)
        {
            self.dispatcher.serve(cx, connection);
        }
    }

    /// The budget has given room to a connection that waited.
    pub fn on_room(&mut self, cx: &mut Context<'_>, place: u32) {
        if self.connections.get_mut(place as usize).is_some_and(|connection| connection.take_grant()) {
            self.dispatcher.ready.add(place);
            self.resume(cx, place);
        }
    }

    /// Resumes a connection whose answers have been sent. False if there is none.
    pub fn resume_next(&mut self, cx: &mut Context<'_>) -> bool {
        self.resumable.pop().map(|place| self.resume(cx, place)).is_some()
    }

    /// Repeats the reads of a connection and continues its task, as far as there is room.
    #[cold]
    pub fn resume(&mut self, cx: &mut Context<'_>, place: u32) {
        let Some(connection) = self.connections.get_mut(place as usize) else { return };
        connection.drive(cx, |commands, driver| commands.resume_reads(driver));
        messages::deliver(cx, connection, &mut self.dispatcher.dirty);
        if connection.may_continue() {
            self.dispatcher.ready.add(place);
        }
        cx.out.tasks.extend(connection.take_paused_task().map(TaskEvent::Resume));
    }

    /// `CLIENT KILL`.
    pub fn kill(&mut self, client: Address) {
        if let Some(connection) = find(&mut self.connections, client.place, client.id) {
            self.dispatcher.abort(connection);
        }
    }

    /// Closes the chosen connections when their commands in flight are answered. Blocking commands end at once.
    #[cold]
    pub fn close_if(&mut self, cx: &mut Context<'_>, is_chosen: impl Fn(&Session) -> bool) {
        for (place, connection) in self.connections.iter_mut().filter(|(_, it)| is_chosen(&it.client.session))
        {
            connection.close();
            self.dispatcher.dirty.add(place as u32);
            cx.out
                .tasks
                .push_back(TaskEvent::Interrupt { connection: place as u32, why: Interruption::Close });
        }
    }

    /// `CLIENT UNBLOCK`.
    pub fn unblock(&mut self, cx: &mut Context<'_>, client: Address, why: Interruption) {
        if find(&mut self.connections, client.place, client.id).is_some() {
            cx.out.tasks.push_back(TaskEvent::Interrupt { connection: client.place, why });
        }
    }

    /// A subscriber has messages.
    pub fn on_messages(&mut self, cx: &Context<'_>, client: Address) {
        if let Some(connection) = find(&mut self.connections, client.place, client.id) {
            messages::deliver(cx, connection, &mut self.dispatcher.dirty);
        }
    }

    /// Another client redirects these to this one.
    pub fn on_invalidations(&mut self, cx: &Context<'_>, client: Address, all: &[Invalidation]) {
        if let Some(connection) = find(&mut self.connections, client.place, client.id) {
            invalidations::push(cx, connection, all);
            self.dispatcher.dirty.add(client.place);
        }
    }

    /// A connection that had to wait may go on.
    pub fn wake(&mut self, place: u32) {
        self.dispatcher.ready.add(place);
    }

    /// On a node that is full, closes clients that have not logged in within `timeout`, so that they cannot lock users out.
    #[cold]
    pub fn close_anonymous(&mut self, cx: &Context<'_>, timeout: Duration) {
        if !is_full(cx) {
            return;
        }
        for (_, connection) in &mut self.connections {
            let is_late = connection.client.session.login().is_none()
                && connection.client.session.info.since.elapsed() >= timeout;
            if is_late && !matches!(connection.blocked(), Blocked::Start) {
                self.dispatcher.abort(connection);
            }
        }
    }

    /// If the certificates have changed, closes the clients whose own are no longer trusted. One that is blocked would otherwise still
    /// take an element, which it could not be sent.
    #[inline]
    pub fn close_distrusted(&mut self, cx: &Context<'_>) {
        let version = cx.shared.settings.certificates.version();
        if std::mem::replace(&mut self.certificates_version, version) == version {
            return;
        }
        for (_, connection) in &mut self.connections {
            if connection.is_distrusted() {
                let line = format!(
                    "client {} is disconnected: its certificate is no longer trusted",
                    connection.client.session.info.addr.ip()
                );
                cx.shared.settings.access.log_refusal(line);
                self.dispatcher.abort(connection);
            }
        }
    }

    /// If the users have changed, gives all clients their present rights, and closes those of deleted users.
    pub fn refresh_logins(&mut self, cx: &mut Context<'_>) {
        let epoch = cx.shared.users_epoch();
        if std::mem::replace(&mut self.users_epoch, epoch) == epoch {
            return;
        }
        for (place, connection) in &mut self.connections {
            let before = connection.client.session.login().cloned();
            if !connection.client.session.refresh(&cx.shared.settings.access) {
                connection.close();
                self.dispatcher.dirty.add(place as u32);
            }
            if connection.client.session.is_restricted()
                && connection.client.session.login() != before.as_ref()
            {
                cx.out
                    .tasks
                    .push_back(TaskEvent::Interrupt { connection: place as u32, why: Interruption::Close });
            }
        }
    }

    /// If the map of slots has changed, sends the cluster clients away that wait here for what has moved.
    pub fn follow_slots(&mut self, cx: &mut Context<'_>) {
        let Some(map) = cx.view.as_ref().and_then(|view| view.slot_map.clone()) else { return };
        if self.slot_map.replace(map.clone()).is_some_and(|before| Arc::ptr_eq(&before, &map)) {
            return;
        }
        for (place, connection) in
            self.connections.iter_mut().filter(|(_, it)| it.client.session.cluster.is_some())
        {
            messages::end_moved_channels(cx, connection, &map, &mut self.dispatcher.dirty);
            if connection.client.session.redirects_waiters(cx.view.as_deref()) {
                let why = Interruption::Drained;
                cx.out.tasks.push_back(TaskEvent::Interrupt { connection: place as u32, why });
            }
        }
    }

    /// A command of the connection at `place`, or of the admin port, has worked for long. Its reply follows.
    #[cold]
    pub fn on_long_work(&mut self, cx: &Context<'_>, place: Option<u32>, long: LongWork) {
        let connection = place.and_then(|place| self.connections.get(place as usize));
        self.slow_commands.expect(cx.now, long, connection.map(|it| it.client.session.info.clone()));
    }

    /// Counts the times of the commands that this turn has answered, with one reading of the clock for all.
    pub fn count_times(&mut self, cx: &mut Context<'_>) {
        if cx.answered.is_empty() {
            return;
        }
        let (now, settings) = (cx.shared.clock.now(), &cx.shared.settings);
        let (times, slow_time) = (&cx.counters.request_times, settings.tuning.slow_time());
        let mut is_any_slow = false;
        for timing in &cx.answered {
            let time = now.mono.since(timing.since);
            cx.counters.count_answer(timing, time);
            if let Some(family) = timing.family {
                times[family as usize].add_alone(time.0);
            }
            is_any_slow |= time >= slow_time;
        }
        if is_any_slow {
            self.slow_commands.log_answered(cx, &self.connections, now);
        }
        cx.answered.clear();
    }

    /// Writes the answers of this turn, removes the connections that are over, and gives back memory.
    pub fn flush(&mut self, cx: &mut Context<'_>) {
        while let Some(place) = self.dispatcher.dirty.pop() {
            let Some(connection) = self.connections.get_mut(place as usize) else { continue };
            if connection.client.session.tracking.is_some() {
                invalidations::deliver(cx, connection);
            }
            connection.flush();
            let (received, sent) = connection.client.session.info.note_traffic(connection.moved_bytes());
            bump(&cx.counters.received_bytes, received);
            bump(&cx.counters.sent_bytes, sent);
            if connection.is_over() {
                self.remove(cx, place);
                continue;
            }
            let ready = &mut self.dispatcher.ready;
            if connection.needs_settling() {
                if connection.settle(cx.now, ready.contains(place)) {
                    ready.add(place);
                }
                self.resumable.extend(connection.may_resume().then_some(place));
                self.stalls.watch(cx.now.mono, connection);
            }
            if connection.may_continue()
                || (connection.may_start_queued() && !cx.publishing.is_waiting(place))
            {
                ready.add(place);
            }
        }
    }

    /// Whether a step is in flight that may have messages.
    pub fn may_publish(&self) -> bool {
        self.connections.iter().any(|(_, each)| each.commands.awaits_messages())
    }

    /// The node stops: answers each command in flight with what is known of it.
    pub fn abandon(&mut self, cx: &mut Context<'_>) {
        self.connections.iter_mut().for_each(|(_, connection)| connection.abandon(cx));
    }
}

/// Whether the node has as many clients as it takes.
fn is_full(cx: &Context<'_>) -> bool {
    cx.shared.connection_count.load(Ordering::Relaxed)
        >= cx.shared.settings.tuning.get().connections_max as usize
}
