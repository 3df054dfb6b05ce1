//! A data thread. `DataThread::turn` is the centre of the data path, and the place to begin reading.
//!
//! A turn reads all sockets and the mail, drives the machines until nothing is left for them, and then writes to links
//! and clients. The thread owns its parts, and routes events, mail and the outbox to them. It changes no state inside them.
//!
//! The threads run before the node has read its data. Until [`Mail::Start`] they serve only clients.
//!
//! `listeners` accepts connections, `control_driver` drives the control plane on thread 0, `failover` sends the clients
//! of the Sentinel port to other nodes, and `redirecting` says when a node that has left the cluster may stop.

mod control_driver;
mod failover;
mod listeners;
mod redirecting;

pub use listeners::Listeners;

use super::clients::Clients;
use super::context::{Context, ShardQueue};
use super::flow::Reader;
use super::node::LongWork;
use super::node::{ControlStart, Mail, Port, Shared, Source, Stage, Waiter, bump, waiter_of};
use super::peers::Peers;
use super::shards::{Outputs, Shards};
use super::tasks::Tasks;
use crate::peer::Greeting;
use control_driver::ControlDriver;
use failover::Failover;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::command::{ClusterClient, Role, SLEEP_MAX};
use kvorum_core::data::{Input, Presence, Reply, RequestId};
use kvorum_core::message::PeerMessage;
use kvorum_core::node::Wanted;
use mio::event::Event;
use mio::{Events, Poll};
use redirecting::Redirecting;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long requests in flight may take to end when the node stops.
const STOP_TIMEOUT: Micros = Micros::from_secs(2);
/// How long a connection that has not logged in keeps its place, and how often that is checked.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(3);
const LOGIN_CHECK_EVERY: Micros = Micros::from_secs(1);
/// Most events of one poll.
const EVENTS_MAX: usize = 1_024;
/// After this, clients and peers that keep sending wait for the next turn. Only a new turn reads the other sockets
/// and the write rate that shards ask for.
const TURN_TIME_MAX: Micros = Micros::from_millis(5);

/// What is left of a data thread. It keeps the sockets of clients open until the process ends: a client that is disconnected or
/// refused reconnects at once, and should reach the next process.
pub struct Stopped {
    /// The stores of the members that have missed no broadcast of this thread without being told.
    pub confirmed_stores: Vec<u64>,
    _listeners: Listeners,
    _clients: Clients,
}

/// One data thread.
pub struct DataThread<'a> {
    cx: Context<'a>,
    listeners: Listeners,
    clients: Clients,
    failover: Failover,
    tasks: Tasks,
    peers: Peers,
    shards: Shards,
    /// On thread 0. Boxed, because it is taken out in every turn.
    control: Option<Box<ControlDriver>>,
    /// Empty between turns; kept for its capacity.
    mails: Vec<Mail>,
    /// When the rate of commands is next sampled, on thread 0.
    sample_at: Micros,
    login_check_at: Micros,
    redirecting: Option<Redirecting>,
    stopping_since: Option<Micros>,
    /// It counts in `Shared::done_thread_count`.
    is_done: bool,
}

/// Returns the place of the connection that has made a request.
fn connection_of(tasks: &Tasks, id: RequestId) -> Option<u32> {
    match waiter_of(id) {
        Waiter::Client { connection, .. } => Some(connection),
        Waiter::Task { task, .. } => tasks.connection_of(task),
    }
}

/// Asks the system whether the client of a request is still there.
fn presence_of(clients: &Clients, tasks: &Tasks, id: RequestId) -> Presence {
    connection_of(tasks, id).map_or(Presence::Unknown, |place| clients.presence_of(place))
}

impl Outputs for (&mut Clients, &mut Peers, &Tasks) {
    fn presence_of(&self, id: RequestId) -> Presence {
        presence_of(self.0, self.2, id)
    }

    #[inline(always)]
    fn reply(&mut self, cx: &mut Context<'_>, connection: u32, sequence: u32, reply: &Reply) {
        self.0.on_reply(cx, connection, sequence, reply);
    }
    #[inline(always)]
    fn send(&mut self, cx: &Context<'_>, to: MemberId, message: &PeerMessage) {
        self.1.send(cx, to, message);
    }
    fn wake(&mut self, cx: &Context<'_>, client: crate::shared::recipient::Address) {
        self.0.on_messages(cx, client);
    }

    fn report_long(&mut self, cx: &Context<'_>, long: LongWork) {
        self.0.on_long_work(cx, connection_of(self.2, long.request), long);
    }
}

impl<'a> DataThread<'a> {
    /// Thread number `index`. Its mailbox's waker and the `ports` are registered with `poll`.
    pub fn new(shared: &'a Arc<Shared>, index: usize, poll: Poll, ports: Listeners, me: Greeting) -> Self {
        DataThread {
            cx: Context::new(shared, index, poll),
            listeners: ports,
            clients: Clients::default(),
            failover: Failover::default(),
            tasks: Tasks::default(),
            peers: Peers::new(me),
            shards: Shards::new(shared.mailboxes.len()),
            control: None,
            mails: Vec::new(),
            sample_at: Micros(0),
            login_check_at: Micros(0),
            redirecting: None,
            stopping_since: None,
            is_done: false,
        }
    }

    /// Turns until the node stops. The connections to peers close at once, so that they route around this node.
    pub fn run(mut self) -> Stopped {
        let mut events = Events::with_capacity(EVENTS_MAX);
        while !self.is_over() {
            let timeout = self.timeout();
            match self.cx.poll.poll(&mut events, Some(timeout)) {
                Ok(()) => self.turn(&events),
                // A paused process gets this when it continues. The next poll reports what has arrived meanwhile.
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    self.cx.shared.fail(format!("waiting for sockets failed: {error}"));
                    break;
                }
            }
        }
        let confirmed_stores = self.finish();
        Stopped { confirmed_stores, _listeners: self.listeners, _clients: self.clients }
    }

    fn turn(&mut self, events: &Events) {
        self.begin_turn(events.iter().count() < EVENTS_MAX);
        let ends_at = self.cx.now.mono + TURN_TIME_MAX;
        self.tasks.begin_turn(&mut self.cx, &mut self.clients);
        events.iter().for_each(|event| self.on_event(event));
        self.read_mail();
        if self.cx.read_turns.due().is_some() {
            self.call_readers();
        }
        self.end_throttling();
        while self.clients.resume_next(&mut self.cx) {
            self.route_task_events();
        }
        self.serve_ready();
        self.run_timers();
        self.read_clock();
        let mut has_time = true;
        loop {
            self.drive_control();
            let has_replied = self.drive_shards();
            if has_time {
                self.serve_ready();
            }
            let out = &self.cx.out;
            let has_queued = !out.control.is_empty() || !out.shards.iter().all(ShardQueue::is_empty);
            if !has_replied && !has_queued {
                break;
            }
            self.read_clock();
            has_time = self.cx.now.mono < ends_at;
            if !has_time && !has_queued {
                break;
            }
        }
        if let Some(joining) = self.control.as_mut().and_then(|control| control.joining(&self.cx)) {
            self.peers.log_joining(&self.cx, joining);
        }
        self.flush();
    }

    /// `has_all_events`: the poll has reported all that had happened.
    fn begin_turn(&mut self, has_all_events: bool) {
        let (shared, now) = (self.cx.shared, self.cx.shared.clock.now());
        self.cx.now = now;
        bump(&self.cx.counters.turns, 1);
        if shared.view_version() != self.cx.view_version {
            self.refresh_view();
        }
        self.cx.polls.begin_turn(now, has_all_events);
        self.cx.throttled.begin_turn(shared);
        self.clients.begin_turn(&self.cx);
        self.clients.close_distrusted(&self.cx);
        if self.cx.thread == 0 {
            shared.pauses.look(now);
            if self.sample_at <= now.mono {
                self.sample_at = shared.stats.sample(now.mono, shared.command_count());
            }
        }
    }

    /// Comes between the reading of input and the shards, so that keys expire by a time after their commands.
    fn read_clock(&mut self) {
        self.cx.read_clock(|id| presence_of(&self.clients, &self.tasks, id));
    }

    fn run_timers(&mut self) {
        let now = self.cx.now.mono;
        if self.listeners.take_retry(now) {
            Port::ALL.into_iter().for_each(|port| self.accept(port));
        }
        if self.login_check_at <= now {
            self.login_check_at = now + LOGIN_CHECK_EVERY;
            self.peers.check_inbounds(&self.cx, LOGIN_TIMEOUT);
            self.clients.close_anonymous(&self.cx, LOGIN_TIMEOUT);
        }
        if self.failover.wake(&self.cx) {
            self.clients.close_if(&mut self.cx, |_| true);
            self.route_task_events();
        }
        if self.cx.shared.stage() == Stage::Redirecting {
            self.redirect();
        }
        self.clients.run_timers(&mut self.cx);
        self.peers.wake_links(&self.cx);
    }

    /// The node has left the cluster. It keeps only the clients that it can redirect, and that wait for no message.
    #[cold]
    fn redirect(&mut self) {
        self.listeners.close_ordinary();
        self.clients.close_if(&mut self.cx, |session| {
            session.cluster.is_none() || session.subscriptions().is_some() || session.tracking.is_some()
        });
        self.route_task_events();
        let now = self.cx.now.mono;
        if self.redirecting.get_or_insert(Redirecting::new(now)).is_over(now, self.cx.shared.command_count())
        {
            self.cx.shared.stop(Stage::Stopping);
        }
    }

    /// How long the thread may sleep.
    fn timeout(&self) -> Duration {
        let now = self.cx.shared.clock.now().mono;
        let is_busy = self.clients.is_busy()
            || self.peers.is_busy()
            || self.tasks.is_busy()
            || self.cx.polls.affects_next_turn();
        let timers = [
            self.clients.wake_at(),
            self.cx.large.wake_at(),
            self.listeners.retry_at(),
            self.control.as_ref().and_then(|control| control.wake_at()),
            self.cx.read_turns.due(),
            self.cx.throttled.wake_at(),
            self.stopping_since.map(|_| now + Micros::from_millis(1)),
        ];
        let until = if is_busy { now } else { self.peers.wake_at().min(now + SLEEP_MAX) };
        let until = timers.into_iter().flatten().fold(until, Micros::min);
        Duration::from_micros(self.shards.arm(&self.cx, now, until).since(now).0)
    }

    fn on_event(&mut self, event: &Event) {
        match Source::of(event.token()) {
            Source::Client(place) => {
                self.clients.on_event(&mut self.cx, place, event.is_read_closed());
                self.route_task_events();
                if event.is_read_closed() {
                    self.clients.hang_up(&mut self.cx, place);
                    self.route_task_events();
                }
            }
            Source::Link(purpose, place) => self.peers.on_link_event(&mut self.cx, purpose, place),
            Source::Inbound(place) => {
                self.peers.on_inbound_event(&mut self.cx, place, event.is_read_closed())
            }
            Source::Listener(port) => self.accept(port),
            Source::Waker => {}
        }
    }

    fn accept(&mut self, port: Port) {
        while let Some(mail) = self.listeners.accept(&mut self.cx, port) {
            self.on_mail(mail);
        }
    }

    fn read_mail(&mut self) {
        let mut mails = std::mem::take(&mut self.mails);
        self.cx.shared.mailboxes[self.cx.thread].take(&mut mails);
        mails.drain(..).for_each(|mail| self.on_mail(mail));
        self.mails = mails;
    }

    fn on_mail(&mut self, mail: Mail) {
        let cx = &mut self.cx;
        match mail {
            Mail::Start(control) => self.start(control),
            Mail::Replies(replies) => {
                replies.into_iter().for_each(|(id, reply)| self.on_reply(id, Ok(reply)))
            }
            Mail::LargeReply(mut large) => self.on_reply(large.id, large.reply.take().ok_or(large.bytes)),
            Mail::LongWork(long) => {
                self.clients.on_long_work(cx, connection_of(&self.tasks, long.request), *long)
            }
            Mail::Room(place) => self.clients.on_room(cx, place),
            Mail::Client(port, stream, address, paused) => {
                match (port, self.clients.add(cx, stream, address, None, paused)) {
                    (Port::Sentinel, Some(session)) => session.confine_to_sentinel(),
                    (Port::Master, Some(session)) => {
                        session.cluster = Some(ClusterClient::new(Role::Master).into())
                    }
                    (Port::Replica, Some(session)) => {
                        session.cluster = Some(ClusterClient::new(Role::Replica).into())
                    }
                    _ => {}
                }
            }
            Mail::ConsoleClient { stream, address, local, login } => {
                if let Some(session) = self.clients.add(cx, stream, address, Some(local), None) {
                    // The user may have changed while the mail was on its way.
                    session.set_login(cx.shared.settings.access.refresh(&login));
                }
            }
            Mail::Peer(stream, address) => self.peers.add_inbound(cx, stream, address),
            Mail::Kill(client) => self.clients.kill(client),
            Mail::Unblock(client, why) => self.clients.unblock(cx, client, why),
            Mail::Messages(client) => self.clients.on_messages(cx, client),
            Mail::Invalidations(client, all) => self.clients.on_invalidations(cx, client, &all),
            Mail::AdminCallDone(caller, done) => self.clients.end_admin_call(cx, caller, done),
            Mail::Calls(calls) => self.tasks.start_calls(cx, &mut self.clients, calls),
            Mail::Control(input) => cx.out.control.push(input),
            Mail::ControlSnapshot(take) => {
                if let Some(control) = &self.control {
                    take(control.snapshot());
                }
            }
            Mail::Resolved(address, found) => self.peers.on_resolved(cx, &address, found),
        }
        self.route_task_events();
    }

    /// The node has read its data.
    #[cold]
    fn start(&mut self, control: Option<Box<ControlStart>>) {
        self.cx.out.shards.resize_with(self.cx.shared.shards().len(), ShardQueue::default);
        self.clients.start(self.cx.now);
        self.peers.start(&self.cx);
        let Some(ControlStart { control, seed, peer_listener }) = control.map(|start| *start) else { return };
        self.control = Some(Box::new(ControlDriver::new(control, seed)));
        if let Err(error) = self.listeners.add(self.cx.poll.registry(), Port::Peers, peer_listener) {
            self.cx.shared.fail(format!("the port for peers cannot be served: {error}"));
        }
    }

    /// Takes a reply, or the size of a large one that was dropped on its way.
    fn on_reply(&mut self, id: RequestId, reply: Result<Reply, usize>) {
        let (cx, clients) = (&mut self.cx, &mut self.clients);
        match waiter_of(id) {
            Waiter::Client { connection, sequence } => match &reply {
                Ok(reply) => clients.on_reply(cx, connection, sequence, reply),
                Err(bytes) => clients.on_dropped_reply(cx, connection, sequence, *bytes),
            },
            Waiter::Task { task, generation, number } => {
                self.tasks.on_reply(cx, clients, (task, generation, number), reply);
            }
        }
    }

    /// Must follow each step of a client, so that requests reach the shards in the order of their commands.
    #[inline]
    fn route_task_events(&mut self) {
        while let Some(event) = self.cx.out.tasks.pop_front() {
            self.tasks.on_event(&mut self.cx, &mut self.clients, event);
        }
    }

    /// Lets those connections and tasks read whose turn has come.
    #[cold]
    fn call_readers(&mut self) {
        while let Some(reader) = self.cx.read_turns.call_next(self.cx.now.mono) {
            match reader {
                Reader::Client(place) => self.clients.resume(&mut self.cx, place),
                Reader::Task(place) => self.tasks.pull(&mut self.cx, &mut self.clients, place),
            }
            self.route_task_events();
        }
    }

    /// Lets those connections and tasks go on whose wait after a write is over.
    #[inline]
    fn end_throttling(&mut self) {
        while let Some((until, writer)) = self.cx.throttled.take_due(self.cx.now.mono) {
            match writer {
                Reader::Client(place) => self.clients.end_throttling(&mut self.cx, place, until),
                Reader::Task(place) => {
                    self.tasks.end_throttling(&mut self.cx, &mut self.clients, place, until)
                }
            }
            self.route_task_events();
        }
    }

    /// Continues with the clients and peers that had to wait.
    fn serve_ready(&mut self) {
        for _ in 0..self.clients.ready_count() {
            self.clients.serve_next(&mut self.cx);
            self.route_task_events();
        }
        self.peers.read_more(&mut self.cx);
    }

    fn refresh_view(&mut self) {
        self.cx.view_version = self.cx.shared.view_version();
        self.cx.view = self.cx.shared.view();
        self.clients.refresh_logins(&mut self.cx);
        self.clients.follow_slots(&mut self.cx);
        self.route_task_events();
        self.peers.on_view(&self.cx);
    }

    fn drive_control(&mut self) {
        let shared = self.cx.shared;
        self.peers.report_links(&mut self.cx, self.control.is_some());
        let Some(mut control) = self.control.take() else {
            return self.cx.out.control.drain(..).for_each(|input| shared.tell_control(input));
        };
        let inputs = std::mem::take(&mut self.cx.out.control);
        if !inputs.is_empty() || control.is_due(self.cx.now) {
            // Members compare their clocks by this time, so it has to be fresh.
            control.drive(shared.clock.now(), shared, inputs, |wanted| match wanted {
                Wanted::View(view) => {
                    shared.set_view(view.clone());
                    self.cx.out.tell_all_shards(|| Input::View(view.clone()));
                    self.refresh_view();
                }
                Wanted::Send(to, message) => self.peers.send_control(&self.cx, &to, message),
                Wanted::Shard(shard, input) => self.cx.out.tell_shard(usize::from(shard.0), input),
                Wanted::Notice(_) => {} // The driver has logged it.
            });
        }
        self.control = Some(control);
    }

    /// Returns whether a shard has replied to this thread, so that more may be possible in this turn.
    fn drive_shards(&mut self) -> bool {
        let has_replied =
            self.shards.drive_all(&mut self.cx, &mut (&mut self.clients, &mut self.peers, &self.tasks));
        let mut replies = std::mem::take(&mut self.cx.out.task_replies);
        replies.drain(..).for_each(|(id, reply)| self.on_reply(id, Ok(reply)));
        self.cx.out.task_replies = replies;
        has_replied
    }

    fn flush(&mut self) {
        self.clients.count_times(&mut self.cx);
        if let Some(backlog_bytes) = self.peers.broadcast(&mut self.cx) {
            self.cx
                .publishing
                .on_flushed(backlog_bytes)
                .into_iter()
                .for_each(|place| self.clients.wake(place));
        }
        self.peers.flush(&self.cx);
        self.clients.flush(&mut self.cx);
        self.route_task_events();
        // Subscribers have gone with their connections.
        if self.cx.shared.settings.channels.has_changes() {
            self.cx.shared.mailboxes[0].notify();
        }
    }

    fn is_over(&mut self) -> bool {
        match self.cx.shared.stage() {
            Stage::Running | Stage::Redirecting => false,
            Stage::Now => true,
            // The thread has not been started, so nothing is in flight.
            Stage::Stopping if self.cx.out.shards.is_empty() => {
                self.cx.shared.done_thread_count.fetch_add(1, Ordering::AcqRel);
                true
            }
            Stage::Stopping => {
                self.cx.now = self.cx.shared.clock.now();
                if self.stopping_since.is_none() {
                    // What clients have sent so far is served. Whoever sends later finds the connection closed.
                    for place in self.clients.places() {
                        self.clients.on_event(&mut self.cx, place, false);
                        self.route_task_events();
                    }
                    self.clients.stop_reading();
                    // No process follows a node that has left, and a client with an old map must not wait for one.
                    if self.redirecting.is_some() {
                        self.listeners = Listeners::default();
                        self.clients.close_if(&mut self.cx, |_| true);
                        self.route_task_events();
                    }
                    self.tasks.stop_waiting(&mut self.cx, &mut self.clients);
                }
                let since = *self.stopping_since.get_or_insert(self.cx.now.mono);
                self.are_all_done() || self.cx.now.mono >= since + STOP_TIMEOUT
            }
        }
    }

    /// The threads end together. Replies come over the connections of any thread, and members would take a node for silent
    /// that has connections left and no control plane.
    fn are_all_done(&mut self) -> bool {
        let is_confirmed = self.peers.confirm_broadcasts(&self.cx);
        let is_quiet = self.clients.is_quiet() && self.tasks.is_empty() && !self.cx.publishing.has_queued();
        let is_new = is_confirmed && is_quiet && !std::mem::replace(&mut self.is_done, true);
        let count = self.cx.shared.done_thread_count.fetch_add(usize::from(is_new), Ordering::AcqRel);
        count + usize::from(is_new) == self.cx.shared.mailboxes.len()
    }

    /// Answers all that is still open with what is known of it. Returns [`Stopped::confirmed_stores`].
    fn finish(&mut self) -> Vec<u64> {
        self.cx.now = self.cx.shared.clock.now();
        self.drive_shards();
        self.flush();
        // A step that is abandoned may be done all the same, and then its messages are lost.
        let may_lose =
            self.clients.may_publish() || self.tasks.may_publish() || self.cx.publishing.has_queued();
        self.clients.abandon(&mut self.cx);
        self.tasks.abandon();
        self.cx.shared.mailboxes[self.cx.thread].take(&mut self.mails);
        self.mails.drain(..).for_each(Mail::refuse);
        if may_lose { Vec::new() } else { self.peers.confirmed_stores(&self.cx) }
    }
}
