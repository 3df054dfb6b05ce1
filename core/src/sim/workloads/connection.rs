//! The simulator's driver of a [`command::Connection`], which is the machine that the server drives too. It draws
//! what the server takes from its memory budget.

mod commands;
mod threads;

#[cfg(test)]
mod tests;

pub use commands::{Parsed, commands, parse};
pub use threads::{ClientId, PAUSE_MIN, Socket, Threads};

use crate::base::{KeyspaceId, Micros, Now, Random};
use crate::command::{
    self, AllowSplit, Args, Blocking, Buffer, Caller, CommandError, CommandKind, Driver, Encoded,
    Interruption, Label, Limits, Moment, Origin, Polls, Publication, RunningTask, Session, Task, Ticket,
};
use crate::data::{Op, Reply, Request, Since};
use crate::ring::View;
use crate::sim::cluster::Cluster;
use crate::sim::script::NodeIndex;
use crate::value::Difference;
use alloc::{sync::Arc, vec::Vec};

/// What a connection uses of its node during one call.
pub struct Node<'a> {
    view: Option<Arc<View>>,
    now: Now,
    request_time: Micros,
    allow_split: AllowSplit,
    polls: &'a Polls,
    random: &'a mut Random,
}

impl<'a> Node<'a> {
    pub fn new(
        cluster: &Cluster,
        at: NodeIndex,
        request_time: Micros,
        polls: &'a Polls,
        random: &'a mut Random,
    ) -> Self {
        let now = cluster.hosts[usize::from(at.0)].now(cluster.now);
        Node { view: cluster.view_of(at), now, request_time, allow_split: cluster.allow_split, polls, random }
    }

    fn caller(&self, session: &Session, client: u64) -> Caller {
        session.caller(client, self.view.as_deref(), self.now.wall.as_millis(), self.allow_split)
    }

    fn moment(&self) -> Moment {
        match &self.view {
            Some(view) => Moment { now_ms: view.agreed_wall_ms(self.now), lineage: view.topology.lineage },
            None => Moment { now_ms: self.now.wall.as_millis(), lineage: 0 },
        }
    }
}

/// Who waits for the reply to a request.
#[derive(Debug, Clone, Copy)]
pub enum Waiter {
    /// The command with this sequence.
    Command(u32),
    Task(Ticket),
}

/// The state of a connection beside its machine.
#[derive(Debug, Default)]
pub struct Client {
    /// Tells it from the other clients of its node.
    pub id: u64,
    pub session: Session,
    /// Requests that its node has not seen yet.
    pub outbox: Vec<(Waiter, Request)>,
    /// It has closed its side of the connection.
    pub is_closed: bool,
    /// Its node has to be told that it has hung up.
    pub owes_hang_up: bool,
    /// Its answers often find no room.
    pub lacks_room: bool,
    /// How many of its commands were counted for the preflight of sharding when they were planned.
    pub difference_count: u64,
    task: Option<(u32, RunningTask)>,
}

/// A connection, from the words of its commands to its answers in RESP2.
#[derive(Debug)]
pub struct Connection {
    pub commands: command::Connection<(), Vec<u8>>,
    pub client: Client,
}

impl Default for Connection {
    fn default() -> Connection {
        Connection::new(0, KeyspaceId(0))
    }
}

impl Connection {
    pub fn new(id: u64, keyspace: KeyspaceId) -> Connection {
        let mut client = Client { id, ..Client::default() };
        client.session.keyspace = keyspace;
        // The sequences soon wrap around.
        Connection { commands: command::Connection::new(u32::MAX - 3), client }
    }

    /// Whether all commands that it has taken are answered.
    pub fn is_idle(&self) -> bool {
        self.commands.answers.count() == 0 && !self.commands.has_deferred()
    }

    pub fn blocking(&mut self) -> Option<&mut Blocking> {
        self.client.task.as_mut()?.1.task.blocking()
    }

    /// Offers the next command. Returns false if the connection does not take it yet.
    pub fn offer(
        &mut self,
        node: &mut Node<'_>,
        args: Args<'_>,
        parsed: Result<Parsed, CommandError>,
    ) -> bool {
        let Connection { commands, client } = self;
        let verb = || parsed.as_ref().ok().map(Parsed::verb);
        if !commands.takes_commands() || !commands.may_plan(&client.session, args, verb) {
            return false;
        }
        let route = commands.answers.plan(&mut &mut client.session, |session, out| {
            commands::plan(session, client.id, (args, parsed), node, out)
        });
        if let Some(route) = route {
            // That matters only to `WAIT`, which a simulated node does not have.
            let may_write = false;
            commands.submit(&mut SimDriver { client, node }, route, may_write);
        }
        true
    }

    pub fn on_reply(&mut self, node: &mut Node<'_>, waiter: Waiter, reply: Reply) {
        self.blocking().into_iter().for_each(|blocking| blocking.set_time(node.now.mono));
        match (waiter, &mut self.client.task) {
            (Waiter::Task(ticket), Some((_, task))) => {
                task.on_reply(ticket, reply, node.moment(), node.polls)
            }
            (Waiter::Task(_), None) => unreachable!("a task ends after its last reply"),
            (Waiter::Command(sequence), _) => {
                self.commands.on_reply(&mut SimDriver { client: &mut self.client, node }, sequence, &reply);
            }
        }
    }

    pub fn hang_up(&mut self, node: &mut Node<'_>) {
        self.commands.hang_up(&mut SimDriver { client: &mut self.client, node });
    }

    /// The node stops, and answers what is in flight with what is known of it.
    pub fn abandon(&mut self, node: &mut Node<'_>) {
        self.commands.abandon(&mut SimDriver { client: &mut self.client, node });
    }

    /// Starts all that is due, until the connection waits for replies, for room or for commands.
    pub fn advance(&mut self, node: &mut Node<'_>) {
        let (commands, driver) = (&mut self.commands, &mut SimDriver { client: &mut self.client, node });
        if driver.client.session.redirects_waiters(driver.node.view.as_deref())
            && let Some(blocking) = driver.client.task.as_mut().and_then(|(_, it)| it.task.blocking())
        {
            blocking.interrupt(Interruption::Drained);
        }
        commands.resume_reads(driver);
        loop {
            commands.start_deferred(driver);
            while commands.is_queued_due() && commands.start_queued(driver) {}
            let Some((sequence, mut task)) = driver.pull_task() else { return };
            commands.end_task(driver, sequence, &mut task);
        }
    }
}

struct SimDriver<'a, 'n> {
    client: &'a mut Client,
    node: &'a mut Node<'n>,
}

impl SimDriver<'_, '_> {
    fn push(&mut self, waiter: Waiter, keyspace: KeyspaceId, op: Op, Origin { since, presence }: Origin) {
        let request = Request::new(keyspace, self.node.now.mono, self.node.request_time, op);
        self.client.outbox.push((waiter, Request { since, presence, ..request }));
    }

    /// Makes the next requests of the task, and returns the task if it is finished.
    fn pull_task(&mut self) -> Option<(u32, RunningTask)> {
        let ((sequence, mut running), now) = (self.client.task.take()?, self.node.now);
        running.task.blocking().into_iter().for_each(|blocking| blocking.set_time(now.mono));
        loop {
            if running.task.wanted_room().is_some() {
                running.task.grant_room();
            }
            match running.pull(now) {
                Some((ticket, op, origin)) => {
                    self.push(Waiter::Task(ticket), running.task.keyspace(), op, origin)
                }
                None if running.task.can_continue() => {}
                None => break,
            }
        }
        self.client.task = Some((sequence, running));
        self.client.task.take_if(|(_, running)| running.task.is_finished())
    }

    fn is_unlucky(&mut self, one_in: u64) -> bool {
        self.client.lacks_room && self.node.random.chance(1, one_in)
    }
}

impl Driver for SimDriver<'_, '_> {
    type Label = ();

    fn session_and_view(&mut self) -> (&mut Session, Option<&View>) {
        (&mut self.client.session, self.node.view.as_deref())
    }

    fn now(&self) -> Now {
        self.node.now
    }

    fn moment(&self) -> Moment {
        self.node.moment()
    }

    fn polls(&self) -> &Polls {
        self.node.polls
    }

    fn has_hung_up(&self) -> bool {
        self.client.is_closed
    }

    fn label(&self, _: CommandKind<'_>) {}

    fn request(&mut self, sequence: u32, keyspace: KeyspaceId, op: Op, origin: Origin) {
        self.push(Waiter::Command(sequence), keyspace, op, origin);
    }

    fn unsent_requests(&mut self) -> impl Iterator<Item = (u32, &mut Request)> {
        self.client.outbox.iter_mut().rev().map_while(|(waiter, request)| match waiter {
            Waiter::Command(sequence) => Some((*sequence, request)),
            Waiter::Task(_) => None,
        })
    }

    fn run(&mut self, sequence: u32, task: RunningTask) {
        self.client.task = Some((sequence, task));
    }

    fn hang_up(&mut self, _: u32, _: u32) {
        self.client.owes_hang_up = true;
    }

    fn hang_up_task(&mut self, since: Since) {
        if let Some((_, task)) = &mut self.client.task {
            task.hang_up(since);
        }
    }

    /// A simulated node has no subscribers.
    fn publish(&mut self, _: Publication) -> u64 {
        0
    }

    fn finish(&mut self, _: &mut Task) {}

    fn count_difference(&mut self, _: KeyspaceId, _: Difference) {
        self.client.difference_count += 1;
    }
}

impl Limits for SimDriver<'_, '_> {
    fn room_bytes(&self) -> usize {
        if self.client.lacks_room { 0 } else { usize::MAX }
    }

    fn make_room(&mut self, _: usize, _: usize, is_needed: bool) -> bool {
        is_needed || !self.is_unlucky(5)
    }

    fn room_for_batches(&mut self, _: usize, _: usize, _: usize) -> (usize, usize) {
        (if self.is_unlucky(2) { self.node.random.between(1, 30) as usize } else { 64 << 10 }, 0)
    }
}

impl Label for () {}

impl Buffer for Vec<u8> {
    fn tail(&mut self) -> &mut Vec<u8> {
        self
    }

    fn append(&mut self, answer: Encoded) {
        answer.into_pieces().iter().for_each(|piece| self.extend_from_slice(piece));
    }

    fn held_bytes(&self) -> usize {
        self.len()
    }

    /// A simulated client reads its answers at once.
    fn is_sent(&self) -> bool {
        true
    }
}
