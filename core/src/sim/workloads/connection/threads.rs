//! A data thread for each node, which serves simulated sockets in turns, as the server's threads do.
//!
//! A turn polls, reads what has arrived, and a moment later hands the requests to the node. A thread does not
//! know of pauses and hang-ups when they happen. It finds them by the core's [`Polls`] in its next turn.

use super::{Connection, Node, Waiter, parse};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::command::{ClusterClient, InputPosition, OwnedArgs, Polls, Role, SLEEP_MAX};
use crate::data::{Presence, Reply};
use crate::node::Input;
use crate::sim::cluster::Timer;
use crate::sim::script::{Action, NodeIndex};
use crate::sim::workloads::context::{Context, Pending};
use crate::value::integer;
use alloc::{collections::VecDeque, string::String, vec::Vec};
use core::mem::take;

/// A thread wakes within this time.
const WAKE_DELAY_MAX: u64 = 300;
/// One turn in twenty takes up to this long.
const LONG_TURN_MAX: u64 = 20_000;

/// A thread must notice a pause of this length.
pub const PAUSE_MIN: Micros = Micros::from_millis(260);

/// Names a connection.
pub type ClientId = u32;

/// See the module. It uses the timers [`Timer::Timeout`] of its workload.
pub struct Threads {
    threads: BTreeMap<NodeIndex, Thread>,
    sockets: BTreeMap<ClientId, Socket>,
    next_client: ClientId,
    requests: Pending<(ClientId, Waiter)>,
    random: Random,
}

#[derive(Default)]
struct Thread {
    polls: Polls,
    wake_at: Option<Micros>,
    /// It has read its input, and has not handed the requests over yet.
    is_in_turn: bool,
    /// When it last ran, and whether it was paused since it last read its input. Only the checks use these.
    ran_at: Option<Micros>,
    was_paused: bool,
}

/// A connection, and what is on its way to its thread.
pub struct Socket {
    pub node: NodeIndex,
    /// When the node was told that the client has hung up.
    pub hang_up_told_at: Option<Micros>,
    /// The keys of the requests that it has made before its thread could know of the hang-up.
    pub fresh_keys: Vec<bytes::Bytes>,
    connection: Connection,
    /// Commands that have arrived since the last poll, and those that were read and are not taken yet.
    arrived: Vec<String>,
    unparsed: VecDeque<String>,
    read_count: u64,
    replies: Vec<(Waiter, Reply)>,
    is_hang_up_reported: bool,
}

impl Threads {
    pub fn new(random: Random) -> Threads {
        let (threads, sockets) = (BTreeMap::new(), BTreeMap::new());
        Threads { threads, sockets, next_client: 0, requests: Pending::new(), random }
    }

    pub fn connect(&mut self, node: NodeIndex, keyspace: KeyspaceId) -> ClientId {
        let mut connection = Connection::new(0, keyspace);
        connection.client.lacks_room = self.random.chance(1, 2);
        let socket = Socket {
            node,
            hang_up_told_at: None,
            fresh_keys: Vec::new(),
            connection,
            arrived: Vec::new(),
            unparsed: VecDeque::new(),
            read_count: 0,
            replies: Vec::new(),
            is_hang_up_reported: false,
        };
        self.next_client += 1;
        self.sockets.insert(self.next_client, socket);
        self.next_client
    }

    /// Connects to a node's port for clients of Redis Cluster.
    pub fn connect_to_cluster_port(&mut self, node: NodeIndex, keyspace: KeyspaceId) -> ClientId {
        let client = self.connect(node, keyspace);
        let socket = self.sockets.get_mut(&client).expect("it has just connected");
        socket.connection.client.id = client.into();
        socket.connection.client.session.cluster = Some(ClusterClient::new(Role::Master).into());
        client
    }

    /// Sends a command, whose words are separated by spaces.
    pub fn send(&mut self, cx: &mut Context<'_>, client: ClientId, line: String) {
        self.change(cx, client, |socket| socket.arrived.push(line));
    }

    /// Closes the client's side of the connection. It still gets its answers.
    pub fn close(&mut self, cx: &mut Context<'_>, client: ClientId) {
        self.change(cx, client, |socket| socket.connection.client.is_closed = true);
    }

    /// The client that waits for a request.
    pub fn client_of(&self, request: u32) -> Option<ClientId> {
        self.requests.iter().find(|(number, _)| *number == request).map(|(_, (client, _))| *client)
    }

    pub fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        if let Some((client, waiter)) = self.requests.take(number) {
            self.change(cx, client, |socket| socket.replies.push((waiter, reply)));
        }
    }

    fn change(&mut self, cx: &mut Context<'_>, client: ClientId, change: impl FnOnce(&mut Socket)) {
        let Some(socket) = self.sockets.get_mut(&client) else { return };
        change(socket);
        let node = socket.node;
        if !self.threads.get(&node).is_some_and(|thread| thread.is_in_turn) {
            self.wake(cx, node);
        }
    }

    /// A thread that was due during a pause goes on after it.
    pub fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        if matches!(action, Action::Resume(_) | Action::Heal) {
            cx.cluster.running().into_iter().for_each(|node| self.wake(cx, node));
        }
    }

    /// Lets the thread of a node go on in a moment.
    fn wake(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        let delay = Micros(self.random.between(1, WAKE_DELAY_MAX));
        self.wake_after(cx, node, delay);
    }

    fn wake_after(&mut self, cx: &mut Context<'_>, node: NodeIndex, delay: Micros) {
        let (thread, at) = (self.threads.entry(node).or_default(), cx.cluster.now + delay);
        if thread.wake_at.is_none_or(|known| at < known) {
            thread.wake_at = Some(at);
            cx.set_timer(at, Timer::Timeout(node.0.into()));
        }
    }

    /// Takes the next answer of a client.
    pub fn take_answer(&mut self, client: ClientId) -> Option<Vec<u8>> {
        let buffer = &mut self.sockets.get_mut(&client)?.connection.commands.answers.buffer;
        let (mut end, mut missing) = (0, 1);
        while missing > 0 {
            let line = buffer[end..].split(|byte| *byte == b'\r').next().filter(|line| !line.is_empty())?;
            let size = integer(&line[1..]).unwrap_or(0);
            end += line.len() + 2 + if line[0] == b'$' && size >= 0 { size as usize + 2 } else { 0 };
            missing += if line[0] == b'*' { size.max(0) - 1 } else { -1 };
        }
        Some(buffer.drain(..end).collect())
    }

    /// Forgets a connection, and returns it.
    pub fn remove(&mut self, client: ClientId) -> Option<Socket> {
        self.sockets.remove(&client)
    }

    pub fn has_requests(&self) -> bool {
        self.requests.oldest().is_some()
    }

    /// The node has stopped. Its commands in flight get the answers of a server that shuts down, and those
    /// that get none are not done.
    pub fn on_crash(&mut self, cx: &mut Context<'_>, at: NodeIndex) {
        let polls = self.threads.remove(&at).unwrap_or_default().polls;
        let node = &mut Node::new(cx.cluster, at, cx.request_time, &polls, &mut self.random);
        for (client, socket) in self.sockets.iter_mut().filter(|(_, it)| it.node == at) {
            socket.connection.abandon(node);
            self.requests.retain(|(of, _)| of != client);
        }
    }

    /// The timer of a thread is due.
    pub fn tick(&mut self, cx: &mut Context<'_>, at: NodeIndex) {
        let (now, host) = (cx.cluster.now, &cx.cluster.hosts[usize::from(at.0)]);
        let Some(thread) = self.threads.get_mut(&at).filter(|it| it.wake_at == Some(now)) else { return };
        thread.wake_at = None;
        if host.is_paused || host.node.is_none() {
            return;
        }
        thread.was_paused |= thread.ran_at.replace(now).is_some_and(|at| now.since(at) >= PAUSE_MIN);
        if !core::mem::replace(&mut thread.is_in_turn, true) {
            let was_paused = take(&mut thread.was_paused);
            thread.polls.begin_turn(host.now(now), true);
            let node = &mut Node::new(cx.cluster, at, cx.request_time, &thread.polls, &mut self.random);
            self.sockets
                .values_mut()
                .filter(|it| it.node == at)
                .for_each(|socket| socket.serve(node, was_paused));
            if self.random.chance(1, 20) {
                let time = Micros(self.random.between(1, LONG_TURN_MAX));
                return self.wake_after(cx, at, time);
            }
        }
        self.end_turn(cx, at);
    }

    /// Hands the node what the turn has for it.
    fn end_turn(&mut self, cx: &mut Context<'_>, at: NodeIndex) {
        let now = cx.cluster.hosts[usize::from(at.0)].now(cx.cluster.now);
        let thread = self.threads.entry(at).or_default();
        let pause = thread.polls.check_within_turn(now);
        let mut is_busy = thread.polls.affects_next_turn();
        thread.is_in_turn = false;
        for (client, socket) in self.sockets.iter_mut().filter(|(_, it)| it.node == at) {
            let state = &mut socket.connection.client;
            let requests: Vec<_> = take(&mut state.outbox)
                .into_iter()
                .map(|(by, it)| (self.requests.add((*client, by)), it))
                .collect();
            if take(&mut state.owes_hang_up) {
                for (number, _) in self.requests.iter().filter(|(_, (of, _))| of == client) {
                    let id = cx.request_id(number);
                    cx.cluster.deliver(now.mono, at, Input::HungUp { first: id, last: id });
                }
            }
            if socket.is_hang_up_reported {
                socket.hang_up_told_at.get_or_insert(now.mono);
            }
            for (number, mut request) in requests {
                if let Some(pause) = pause {
                    pause.mark(
                        &mut request,
                        now,
                        if state.is_closed { Presence::Gone } else { Presence::Connected },
                    );
                }
                cx.submit_after(Micros(0), at, number, request);
            }
            is_busy |= socket.has_news();
        }
        if is_busy {
            self.wake(cx, at);
        } else if cx.cluster.load > 0 || self.has_requests() {
            self.wake_after(cx, at, SLEEP_MAX);
        }
    }
}

impl Socket {
    /// How many of its commands were counted for the preflight of sharding when they were planned.
    pub fn difference_count(&self) -> u64 {
        self.connection.client.difference_count
    }

    fn has_news(&self) -> bool {
        !self.arrived.is_empty()
            || !self.replies.is_empty()
            || self.connection.client.is_closed != self.is_hang_up_reported
            || self.connection.commands.has_unsent_reads()
    }

    /// The part of a turn for one connection.
    fn serve(&mut self, node: &mut Node<'_>, was_paused: bool) {
        if let Some(pause) = node.polls.pause() {
            self.connection.commands.on_pause(node.now, pause, !self.unparsed.is_empty());
        }
        if !self.arrived.is_empty() {
            self.read_count += self.arrived.len() as u64;
            self.unparsed.extend(take(&mut self.arrived));
            self.connection.commands.on_read(node.now);
        }
        self.start_commands(node);
        self.note_fresh_requests(was_paused);
        if self.connection.client.is_closed && !core::mem::replace(&mut self.is_hang_up_reported, true) {
            self.connection.hang_up(node);
        }
        for (waiter, reply) in take(&mut self.replies) {
            self.connection.on_reply(node, waiter, reply);
        }
        self.start_commands(node);
        self.note_fresh_requests(was_paused);
        let planned = self.read_count - self.unparsed.len() as u64;
        let input = InputPosition { planned, arrived: Some(self.read_count) };
        self.connection.commands.on_flushed(&mut self.connection.client.session, input);
    }

    /// Goes by what has happened, and not by what the polls and the connection have made of it.
    fn note_fresh_requests(&mut self, was_paused: bool) {
        let is_closed_in_pause = self.connection.client.is_closed && was_paused;
        if !self.is_hang_up_reported && !is_closed_in_pause {
            self.fresh_keys
                .extend(self.connection.client.outbox.iter().filter_map(|(_, it)| it.op.key().cloned()));
        }
    }

    fn start_commands(&mut self, node: &mut Node<'_>) {
        loop {
            let count = self.unparsed.len();
            while let Some(line) = self.unparsed.front() {
                let args = OwnedArgs::of_words(line.split(' ').map(str::as_bytes));
                if !self.connection.offer(node, args.as_args(), parse(args.as_args())) {
                    break;
                }
                self.unparsed.pop_front();
            }
            let was_stopped = !self.connection.commands.takes_commands();
            self.connection.advance(node);
            if count == self.unparsed.len() && !(was_stopped && self.connection.commands.takes_commands()) {
                break;
            }
        }
        if self.unparsed.is_empty() {
            self.connection.commands.on_input_drained();
        }
    }
}
