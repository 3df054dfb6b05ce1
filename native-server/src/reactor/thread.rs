//! A data thread. `DataThread::turn` is the centre of the data path, and the place to begin reading.
//!
//! A turn reads all sockets and the mail, drives the machines until nothing is left for them, and then writes to links
//! and clients. This file has the turn, the start and the end of a thread. The parts are in `thread/`: `clients` reads
//! commands and starts them, `requests` passes requests to shards and takes their replies, `machines` drives control
//! and the shards, and `peers` handles messages between nodes. `facts` answers what commands ask about the node.
//! `tasks` runs what takes several requests. `large` makes large writes take turns, `room` keeps clients within their
//! memory, `stalls` watches those that stop, and `users` deals with logins.

mod clients;
mod requests;
mod tasks;

mod machines;
mod peers;

mod facts;
mod large;
mod room;
mod stalls;
mod users;

use super::cell::ShardMail;
use super::connection::{Connection, Limits, Timing};
use super::control_driver::ControlDriver;
use super::left::Lately;
use super::mailbox::{Guest, Mail};
use super::notices::ThreadNotices;
use super::read_turns::ReadTurns;
use super::shared::{Shared, Stage, ThreadCounters, bump};
use super::standstill::{Pulse, SLEEP_MAX, Waited};
use super::tasks::{Running, TaskSlot};
use crate::command::{SlowCommand, Task};
use crate::peer::{Greeting, Inbound, Links};
use crate::resp::Limits as RespLimits;
use kvorum_core::base::trace::Trace;
use kvorum_core::base::{Micros, Now};
use kvorum_core::control::Input as ControlInput;
use kvorum_core::data::{Reply, Request, RequestId};
use kvorum_core::ring::ClusterView;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// How long in-flight requests may take to end when the node stops.
const STOP_TIME: Micros = Micros::from_secs(2);
/// Bytes taken from a socket at once.
const SCRATCH_BYTES: usize = 64 << 10;
/// When those that wait to be accepted are looked at again, after it did not work for want of a file descriptor.
const ACCEPT_AGAIN: Micros = Micros::from_millis(100);

/// How often connections that are read past are looked at.
const DRAIN_CHECK: Micros = Micros::from_millis(100);

/// After so many commands in one turn, clients with more to say go on in the next: long pipelines are at hand all at once.
const TURN_COMMANDS_MAX: u32 = 8_192;

const TOKEN_WAKER: usize = 0;
const TOKEN_CLIENTS: usize = 4;
const TOKEN_PEERS: usize = 8;
const TOKEN_PLAIN: usize = 12;
const KIND_CLIENT: usize = 1;
const KIND_LINK: usize = 2;
const KIND_INBOUND: usize = 3;
/// How much one look at the sockets tells at most.
const EVENTS_MAX: usize = 1_024;

/// The token of a data thread's waker.
pub const WAKER: Token = Token(TOKEN_WAKER);

fn link_token(place: usize) -> Token {
    Token(place << 2 | KIND_LINK)
}

/// The sockets that thread 0 accepts from, for all.
pub struct Listeners {
    /// Clients.
    pub clients: TcpListener,
    /// Clients whose connections are not encrypted, though others are.
    pub plain: Option<TcpListener>,
    /// Peers.
    pub peers: TcpListener,
}

/// Sockets of clients, to be closed when the process ends and not before: who hears of the end, or is turned away, comes again
/// at once, and is to meet the next process.
pub struct ClientSockets {
    _listeners: Option<Listeners>,
    _connections: Vec<Option<Box<Connection>>>,
}

/// A first node is a member within milliseconds, and one that comes back too.
const GUESTS_WAIT: Micros = Micros::from_millis(500);

/// What a thread has for a shard. Requests lie apart from the rest, for that is several times their size.
#[derive(Default)]
struct Waiting {
    mail: Vec<ShardMail>,
    requests: Vec<(RequestId, Request)>,
}

impl Waiting {
    fn is_empty(&self) -> bool {
        self.mail.is_empty() && self.requests.is_empty()
    }
}

/// One data thread.
pub struct DataThread {
    index: usize,
    poll: Poll,
    listeners: Option<Listeners>,
    next_thread: usize,
    limits: Limits,
    resp_limits: RespLimits,
    connections: Vec<Option<Box<Connection>>>,
    /// Where the ring of the next connection at a place goes on.
    sequences: Vec<u32>,
    free_connections: Vec<usize>,
    inbounds: Vec<Option<Box<Inbound>>>,
    links: Links,
    /// In a box, for it is taken out in every turn.
    control: Option<Box<ControlDriver>>,
    view: Option<Arc<ClusterView>>,
    /// The own wall clock when it was last compared with the members', and the Unix millisecond that they agreed on.
    agreed_time: std::cell::Cell<(Micros, u64)>,
    view_version: u64,
    /// The epoch of the users that its clients' rights were last compared with.
    users_epoch: u64,
    tasks: Vec<TaskSlot>,
    free_tasks: Vec<u32>,
    /// When the rate of commands is next sampled (thread 0).
    sample_at: Micros,
    /// When it last turned; `None` before the first time.
    pulse: Option<Pulse>,
    /// The thread stood still: what it reads in this turn may have waited.
    waited: Option<Waited>,
    /// So may what it reads in the next one.
    waited_next: Option<Waited>,
    /// What its clients have written in the last moments.
    lately: Lately,
    /// Commands of this turn.
    turn_commands: u32,
    /// Clients that may have stopped.
    stalls: stalls::Stalls,
    /// Connections that may have room now for a read or a task that had to wait.
    resumable: Vec<u32>,
    /// What tasks have asked for in this turn.
    task_work: u32,
    /// Tasks that go on in the next turn.
    resting: VecDeque<u32>,
    /// Tasks that ended: connection, sequence, task.
    finished: Vec<(u32, u32, Box<Task>)>,
    /// By shard: what this thread has for it.
    pending: Vec<Waiting>,
    spare_mail: Vec<ShardMail>,
    /// Replies for its tasks.
    replies: Vec<(RequestId, Reply)>,
    /// A shard has replied to this thread, so more may be possible in this turn.
    has_replied: bool,
    /// By thread: replies to its requests.
    remote_replies: Vec<Vec<(RequestId, Reply)>>,
    control_inputs: Vec<ControlInput>,
    /// Clients that came before this thread ran: they go on once the node is a member, or then.
    guests: Vec<Guest>,
    guests_until: Option<Micros>,
    /// Large values that its clients write.
    large: large::Large,
    /// Values that its clients read, and that may be large.
    read_turns: ReadTurns,
    /// Connections with something to write.
    dirty: Vec<u32>,
    /// Connections that stopped parsing or reading and may go on.
    waiting: Vec<u32>,
    /// Peers with more to read.
    more_inbounds: Vec<u32>,
    mails: Vec<Mail>,
    /// Commands answered in this turn, whose times are counted at its end: one look at the clock for all.
    answered: Vec<Timing>,
    scratch: Vec<u8>,
    message_count: u64,
    trace: Trace,
    /// Since when the node stops, and nothing more is read from clients.
    stops_at: Option<Micros>,
    links_due: Micros,
    /// When it next looks for clients that have not logged in.
    strangers_due: Micros,
    /// Somebody waits to be accepted, and there was no room. The sockets tell of those only that come later.
    accept_at: Option<Micros>,
    /// What the log was told.
    notices: ThreadNotices,
    /// Connections that are read past until they have had time to read an error.
    draining: Vec<u32>,
}

impl DataThread {
    /// A thread that has not run yet; `poll` is the one that its mailbox's waker was made from.
    pub fn new(
        index: usize,
        poll: Poll,
        mut listeners: Option<Listeners>,
        control: Option<ControlDriver>,
        me: Greeting,
        shard_count: usize,
        thread_count: usize,
    ) -> std::io::Result<DataThread> {
        if let Some(listeners) = &mut listeners {
            let registry = poll.registry();
            registry.register(&mut listeners.clients, Token(TOKEN_CLIENTS), Interest::READABLE)?;
            registry.register(&mut listeners.peers, Token(TOKEN_PEERS), Interest::READABLE)?;
            if let Some(plain) = &mut listeners.plain {
                registry.register(plain, Token(TOKEN_PLAIN), Interest::READABLE)?;
            }
        }
        Ok(DataThread {
            index,
            poll,
            listeners,
            next_thread: 0,
            limits: Limits::default(),
            resp_limits: RespLimits::default(),
            connections: Vec::new(),
            sequences: Vec::new(),
            free_connections: Vec::new(),
            inbounds: Vec::new(),
            links: Links::new(me, link_token),
            control: control.map(Box::new),
            view: None,
            agreed_time: Default::default(),
            view_version: 0,
            users_epoch: 0,
            tasks: Vec::new(),
            free_tasks: Vec::new(),
            sample_at: Micros(0),
            pulse: None,
            waited: None,
            waited_next: None,
            lately: Lately::default(),
            turn_commands: 0,
            stalls: stalls::Stalls::default(),
            resumable: Vec::new(),
            task_work: 0,
            resting: VecDeque::new(),
            finished: Vec::new(),
            pending: (0..shard_count).map(|_| Waiting::default()).collect(),
            spare_mail: Vec::new(),
            replies: Vec::new(),
            has_replied: false,
            remote_replies: (0..thread_count).map(|_| Vec::new()).collect(),
            control_inputs: Vec::new(),
            guests: Vec::new(),
            guests_until: None,
            large: large::Large::default(),
            read_turns: ReadTurns::default(),
            dirty: Vec::new(),
            waiting: Vec::new(),
            more_inbounds: Vec::new(),
            mails: Vec::new(),
            answered: Vec::new(),
            scratch: vec![0; SCRATCH_BYTES],
            message_count: 0,
            trace: Trace::default(),
            stops_at: None,
            links_due: Micros(0),
            strangers_due: Micros(0),
            accept_at: None,
            notices: ThreadNotices::default(),
            draining: Vec::new(),
        })
    }

    /// Turns until the node stops. Peers know at once that it has gone, and go round it.
    pub fn run(mut self, shared: &Arc<Shared>) -> ClientSockets {
        let mut events = Events::with_capacity(EVENTS_MAX);
        while !self.is_over(shared) {
            let timeout = self.timeout(shared);
            match self.poll.poll(&mut events, timeout) {
                Ok(()) => self.turn(shared, &events),
                // A paused process that goes on hears this first. What has come meanwhile is told by the next look.
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    shared.fail(format!("waiting for sockets failed: {error}"));
                    break;
                }
            }
        }
        self.say_goodbye(shared);
        ClientSockets { _listeners: self.listeners, _connections: self.connections }
    }

    fn turn(&mut self, shared: &Arc<Shared>, events: &Events) {
        let now = shared.clock.now();
        bump(&self.counters(shared).turns, 1);
        if shared.view_version() != self.view_version {
            self.refresh_view(shared, now);
        }
        self.turn_commands = 0;
        let is_all = events.iter().count() < EVENTS_MAX;
        self.find_standstill(shared, now, is_all);
        self.lately.look(now, is_all);
        self.sample_rate(shared, now);
        self.wake_tasks(shared, now);
        for event in events.iter() {
            self.on_event(shared, now, event.token().0, event.is_read_closed());
            if event.token().0 & 3 == KIND_CLIENT && event.is_read_closed() {
                self.hang_up(now, event.token().0 >> 2);
            }
        }
        self.wake_large(now.mono);
        self.read_mail(shared, now);
        if self.read_turns.due().is_some() {
            self.call_readers(shared, now);
        }
        while let Some(place) = self.resumable.pop() {
            self.resume(shared, now, place as usize);
        }
        self.go_on(shared, now);
        if !self.draining.is_empty() {
            self.end_drains(now);
        }
        if self.guests_until.is_some_and(|until| self.view.is_some() || until <= now.mono) {
            self.guests_until = None;
            std::mem::take(&mut self.guests).into_iter().for_each(|guest| self.add_guest(shared, now, guest));
        }
        if self.accept_at.take_if(|at| *at <= now.mono).is_some() {
            self.accept_clients(shared, false);
            self.accept_clients(shared, true);
            self.accept_peers(shared);
        }
        if self.stalls.due().is_some_and(|due| due <= now.mono) {
            self.look_at_stalls(shared, now);
        }
        if self.strangers_due <= now.mono {
            self.close_strangers(shared, now);
        }
        if self.links_due <= now.mono || self.links.has_new_addresses() {
            self.wake_links(shared, now);
        }
        self.find_standstill_within(shared);
        loop {
            self.drive_control(shared, now);
            let is_done = self.drive_shards(shared, now);
            self.go_on(shared, now);
            if is_done && self.control_inputs.is_empty() && self.pending.iter().all(Waiting::is_empty) {
                break;
            }
        }
        self.tell_wait(now);
        self.flush(shared, now);
    }

    /// Finds out whether the thread stood still, and marks the clients whose requests may have waited. Some have unread bytes
    /// already. For the others an event comes in this turn or in the next one, which follows at once: this turn's events may
    /// be from before the standstill, or too many for one turn.
    fn find_standstill(&mut self, shared: &Shared, now: Now, is_all: bool) {
        if self.index == 0 {
            shared.watch.look(now);
        }
        let found = self.pulse.get_or_insert(Pulse::new(now)).beat(now);
        self.waited = self.waited_next.take().or(found);
        if self.waited.is_none() {
            return;
        }
        if found.is_some() || !is_all {
            self.waited_next = self.waited;
        }
        for connection in self.connections.iter_mut().flatten() {
            if connection.has_more() || connection.held.is_some() {
                connection.mark_waited(now, self.waited);
            }
        }
    }

    /// The same in the middle of a turn: requests that it has read, and those of the next turn, may have waited.
    fn find_standstill_within(&mut self, shared: &Shared) {
        let found = self.pulse.as_mut().and_then(|pulse| pulse.beat(shared.clock.now()));
        if let Some(waited) = found {
            self.waited_next = Some(waited);
            for (_, request) in self.pending.iter_mut().flat_map(|pending| &mut pending.requests) {
                request.since.get_or_insert(waited.since);
            }
        }
    }

    fn counters<'a>(&self, shared: &'a Shared) -> &'a ThreadCounters {
        &shared.counters[self.index]
    }

    fn timeout(&mut self, shared: &Arc<Shared>) -> Option<Duration> {
        let now = shared.clock.now().mono;
        let is_busy = !self.waiting.is_empty()
            || !self.more_inbounds.is_empty()
            || !self.resting.is_empty()
            || !self.resumable.is_empty()
            || self.waited_next.is_some();
        let mut until = if is_busy { now } else { now + SLEEP_MAX };
        until = until.min(self.links_due).min(self.accept_at.unwrap_or(until));
        until = until.min(self.guests_until.unwrap_or(until)).min(self.large_due().unwrap_or(until));
        if let Some(control) = &self.control {
            until = until.min(control.wake_at().unwrap_or(until));
        }
        if !self.draining.is_empty() {
            until = until.min(now + DRAIN_CHECK);
        }
        if let Some(due) = self.read_turns.due() {
            until = until.min(due);
        }
        if let Some(due) = self.stalls.due() {
            until = until.min(due);
        }
        if self.stops_at.is_some() {
            until = until.min(now + Micros::from_millis(1));
        }
        for cell in shared.shards.iter().filter(|cell| cell.owner == self.index) {
            until = until.min(cell.arm(until));
            if cell.has_mail() {
                until = now;
            }
        }
        Some(Duration::from_micros(until.since(now).0))
    }

    fn on_event(&mut self, shared: &Arc<Shared>, now: Now, token: usize, is_last: bool) {
        let place = token >> 2;
        match (token & 3, token) {
            (KIND_CLIENT, _) => {
                if let Some(Some(connection)) = self.connections.get_mut(place) {
                    connection.stream.wake();
                    connection.is_last |= is_last;
                    connection.mark_waited(now, self.waited);
                    self.serve(shared, now, place);
                }
            }
            (KIND_LINK, _) => {
                self.links.ready(now.mono, place, self.view.as_deref(), &mut self.scratch);
                self.links_due = Micros(0);
            }
            (KIND_INBOUND, _) => {
                if let Some(Some(inbound)) = self.inbounds.get_mut(place) {
                    inbound.stream.wake();
                    self.read_inbound(shared, now, place);
                }
            }
            (_, TOKEN_CLIENTS) => self.accept_clients(shared, false),
            (_, TOKEN_PLAIN) => self.accept_clients(shared, true),
            (_, TOKEN_PEERS) => self.accept_peers(shared),
            _ => {}
        }
    }

    /// Accepting went wrong, most often because no file descriptor is free: tries again soon.
    fn accept_again(&mut self, shared: &Shared, who: &str, error: &std::io::Error) {
        let now = shared.clock.now().mono;
        self.accept_at = Some(now + ACCEPT_AGAIN);
        self.notices.not_accepted(now, who, error);
    }

    fn read_mail(&mut self, shared: &Arc<Shared>, now: Now) {
        let mut mails = std::mem::take(&mut self.mails);
        shared.mailboxes[self.index].take(&mut mails);
        for mail in mails.drain(..) {
            match mail {
                Mail::Replies(replies) => {
                    for (id, mut reply) in replies {
                        self.on_reply(shared, now, id, &mut reply);
                    }
                }
                Mail::LargeReply(large) => self.on_large_reply(shared, now, large),
                Mail::Room(place) => self.on_room(shared, now, place),
                Mail::Client(stream, address, waited) => {
                    self.add_client(shared, stream, address, waited);
                }
                Mail::Guest(guest) => {
                    self.guests_until.get_or_insert(now.mono + GUESTS_WAIT);
                    self.guests.push(*guest);
                }
                Mail::Peer(stream, address) => {
                    self.add_inbound(stream, address);
                }
                Mail::Kill(id) => {
                    let killed = self.connections.iter_mut().enumerate().find(|(_, connection)| {
                        connection.as_ref().is_some_and(|connection| connection.session.info.id == id)
                    });
                    if let Some((place, Some(connection))) = killed {
                        connection.is_broken = true;
                        mark(&mut self.dirty, &mut connection.is_dirty, place);
                    }
                }
                Mail::AdminCallDone(caller, done) => self.end_errand(shared, caller, done),
                Mail::Calls(calls) => {
                    let task = self.add_task(Running::calls(calls), None, None);
                    self.pull_task(shared, now, task);
                }
                Mail::Control(input) => self.control_inputs.push(input),
                Mail::ControlSnapshot(take) => {
                    if let Some(control) = &self.control {
                        take(control.snapshot());
                    }
                }
                Mail::Resolved(address, found) => {
                    self.links.resolved(now.mono, &address, found, self.poll.registry());
                    self.links_due = Micros(0);
                }
            }
        }
        self.mails = mails;
    }

    fn refresh_view(&mut self, shared: &Arc<Shared>, now: Now) {
        self.view_version = shared.view_version();
        self.view = shared.view();
        let users_epoch = shared.users_epoch();
        if std::mem::replace(&mut self.users_epoch, users_epoch) != users_epoch {
            self.refresh_logins(shared);
        }
        if let Some(view) = &self.view {
            self.links.set_view(now.mono, view);
            self.trace.set_node(u32::from(view.me.0));
            self.links_due = Micros(0);
        }
    }

    fn count_times(&mut self, shared: &Arc<Shared>) {
        if self.answered.is_empty() {
            return;
        }
        let (now, settings) = (shared.clock.now(), &shared.settings);
        let (times, slow_time) = (&shared.counters[self.index].request_times, settings.tuning.slow_time());
        for timing in &self.answered {
            let time = now.mono.since(timing.since);
            if let Some(family) = timing.family {
                times[family as usize].add_alone(time.0);
            }
            if time >= slow_time
                && let Some(connection) = &self.connections[timing.place as usize]
            {
                let client = connection.session.info.clone();
                let command = SlowCommand { at: now.wall, time, summary: timing.summary, client };
                settings.slow_log.add(command, settings.tuning.get().slow_count_max);
            }
        }
        self.answered.clear();
    }

    fn flush(&mut self, shared: &Arc<Shared>, now: Now) {
        self.count_times(shared);
        self.links.flush(now.mono, self.view.as_deref());
        let mut dirty = std::mem::take(&mut self.dirty);
        for place in dirty.drain(..) {
            let place = place as usize;
            let Some(Some(connection)) = self.connections.get_mut(place) else { continue };
            connection.is_dirty = false;
            connection.flush();
            if connection.drain.is_some() {
                connection.end_writing();
            }
            if connection.is_over() {
                self.remove_client(shared, place);
                continue;
            }
            if connection.allowance.is_in_use || connection.output_bytes() > 0 {
                self.settle(now, place);
            }
            let Some(connection) = &mut self.connections[place] else { continue };
            if connection.is_stalled && connection.may_parse(&self.limits) {
                mark(&mut self.waiting, &mut connection.is_waiting, place);
            }
        }
        // Events that were noted while links were written come in the next turn.
        self.dirty = dirty;
        let words = self.trace.take();
        if !words.is_empty() && shared.is_listened_to() {
            shared.events.push(words);
        }
        if !shared.is_listened_to() && self.trace.on() {
            self.trace.set_on(false);
        }
    }

    fn is_over(&mut self, shared: &Arc<Shared>) -> bool {
        match shared.stage() {
            Stage::Running => false,
            Stage::Now => true,
            Stage::Stopping => {
                let now = shared.clock.now();
                if self.stops_at.is_none() {
                    self.last_call(shared, now);
                }
                let stops_at = *self.stops_at.get_or_insert(now.mono);
                let mut open = self.connections.iter().flatten();
                let is_quiet =
                    open.all(|connection| connection.in_flight() == 0 && connection.backlog() == 0);
                let has_more =
                    !self.waiting.is_empty() || self.tasks.iter().any(|slot| slot.running.is_some());
                (is_quiet && !has_more) || now.mono >= stops_at + STOP_TIME
            }
        }
    }

    /// Takes what clients have sent so far. What comes later is not read: whoever sent it hears that the node has gone.
    fn last_call(&mut self, shared: &Arc<Shared>, now: Now) {
        for place in 0..self.connections.len() {
            if let Some(connection) = &mut self.connections[place] {
                connection.stream.wake();
                self.serve(shared, now, place);
            }
        }
    }

    fn say_goodbye(&mut self, shared: &Arc<Shared>) {
        let now = shared.clock.now();
        self.drive_shards(shared, now);
        self.flush(shared, now);
        for connection in self.connections.iter_mut().flatten() {
            connection.abandon(&shared.stats);
        }
        for running in self.tasks.iter_mut().filter_map(|slot| slot.running.take()) {
            running.abandon();
        }
        let mut mails = std::mem::take(&mut self.mails);
        shared.mailboxes[self.index].take(&mut mails);
        mails.into_iter().for_each(Mail::refuse);
    }
}

#[inline]
fn mark(list: &mut Vec<u32>, flag: &mut bool, place: usize) {
    if !*flag {
        *flag = true;
        list.push(place as u32);
    }
}
