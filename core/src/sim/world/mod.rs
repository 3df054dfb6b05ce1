//! The simulated cluster and its loop: [`World`] holds the hosts, the network, the clients and one queue of events in
//! order of time.
//!
//! Each step takes the next line of the script or the next event, whichever is earlier. An event goes to its node
//! through `Node::handle`, and the outputs from `Node::poll` are performed: the network says when a message arrives or
//! that it is lost, a disk call ends after a drawn time, and a reply goes to the client that waits. A crash may come
//! between any two of these. Checkers watch the trace and the messages all the while.
//!
//! All random numbers come from the seed, and each part has a stream of its own, so seed, options and script make the
//! same run again.
//!
//! A few violations are noticed here, where they show: a run without end (C10), a node that wants to be woken
//! again and again (C12), a node that cannot read its own disk.

mod actions;
mod awaiting;
mod lives;
mod upgrade;

mod guests;
mod operator;
mod remedies;

mod judge;
mod rest;

mod picture;
mod tree_picture;

pub use judge::LAST_ANSWERS;
pub use picture::Flight;
pub use rest::Rest;

use crate::base::Micros;
use crate::control::{Destination, Greeted, Notice};
use crate::data::Work;
use crate::message::PeerMessage;
use crate::node::{Input, Node, Output, Remedy};
use crate::ring::View;
use crate::sim::checkers::{Checkers, Counts, Findings, History};
use crate::sim::cluster::{Arrival, Cluster, DiskCall, Event, WorkloadId, failure};
use crate::sim::options::Options;
use crate::sim::script::{Action, HAS_SERVER_PROFILES, NodeIndex, Script};
use crate::sim::verdict::{Checker, Violation};
use crate::sim::workloads::{Context, StandIn, Workload, Workloads, sender_of};
use alloc::sync::Arc;
use alloc::{format, string::String, vec::Vec};
use awaiting::Awaiting;

/// Most wakes at one time.
const WAKES_MAX: u32 = 10_000;

/// A whole cluster in one thread: hosts, a network, clients, a script of faults, and checkers that watch.
#[derive(Debug)]
pub struct World {
    pub(super) cluster: Cluster,
    pub(super) workloads: Workloads,
    checkers: Checkers,
    findings: Findings,
    awaiting: Awaiting,
    /// When the judgement waits for the cluster to settle: until when.
    settle_until: Option<Micros>,
    is_judged: bool,
    /// What the lists of problems advise, at which node, and since when.
    advice: Vec<(NodeIndex, Remedy, Micros)>,
    /// Hosts whose disk was damaged since their last start.
    rotten: Vec<NodeIndex>,
    /// The longest time for which a node gathers inputs. With 0 each input has a turn of its own.
    gathering: Micros,
    events: u64,
    /// Wakes at one and the same time: a machine that is never content stops the clock.
    wakes: u32,
    woken_at: Micros,
}

impl World {
    /// A world that has not begun.
    pub fn new(options: Options, script: Script) -> World {
        let checkers = Checkers::new(&options, &script);
        let mut world = World {
            workloads: Workloads::of(&options, &script),
            findings: Findings::new(options.judged_by, checkers.folders.is_some()),
            checkers,
            cluster: Cluster::new(options, script),
            awaiting: Awaiting::default(),
            settle_until: None,
            is_judged: false,
            advice: Vec::new(),
            rotten: Vec::new(),
            gathering: Micros(0),
            events: 0,
            wakes: 0,
            woken_at: Micros(0),
        };
        if world.cluster.options.upgrades
            && let Err(error) = world.write_former_disks()
        {
            world.report(Checker::Invariant, format!("the disks of format 1 cannot be written: {error}"));
        }
        world
    }

    /// The virtual time.
    pub fn now(&self) -> Micros {
        self.cluster.now
    }

    /// Promises broken so far.
    pub fn violations(&self) -> &[Violation] {
        self.findings.violations()
    }

    /// How much each checker has judged so far.
    pub fn counts(&self) -> &Counts {
        self.findings.counts()
    }

    /// Events that have happened.
    pub fn event_count(&self) -> u64 {
        self.events
    }

    /// What clients did and were told.
    pub fn history(&self) -> &History {
        &self.checkers.keys.history
    }

    /// The hash over all events so far.
    pub fn trace_hash(&self) -> u128 {
        self.cluster.trace.hash()
    }

    /// Takes the events since the last call, if the options keep them.
    pub fn take_trace(&mut self) -> Vec<u32> {
        self.cluster.trace.take()
    }

    /// The node of a host that runs.
    pub fn node(&self, index: NodeIndex) -> Option<&Node> {
        self.cluster.node(index)
    }

    /// The true Unix time, in milliseconds.
    pub fn true_ms(&self) -> u64 {
        self.cluster.true_ms()
    }

    /// Does the next thing, unless it lies beyond `until`; `false` if so.
    pub fn step(&mut self, until: Micros) -> bool {
        let line = self.cluster.script.lines.get(self.cluster.next_line).map(|line| line.at);
        let event_at = self.cluster.queue.next_at();
        match (line, event_at) {
            (Some(line_at), at) if at.is_none_or(|at| line_at <= at) => {
                if line_at > until {
                    return false;
                }
                self.cluster.now = self.cluster.now.max(line_at);
                let action = self.cluster.script.lines[self.cluster.next_line].action.clone();
                if let Action::Await(node) = action
                    && self.awaiting.puts_off(&mut self.cluster, &mut self.findings, node)
                {
                    return true;
                }
                self.cluster.next_line += 1;
                self.act(action);
            }
            (_, Some(at)) if at <= until => {
                let Some((at, event)) = self.cluster.queue.take() else { return false };
                self.cluster.now = self.cluster.now.max(at);
                self.on_event(event);
            }
            _ => return false,
        }
        self.events += 1;

        if self.cluster.options.events_max == Some(self.events) {
            let waiting = self.cluster.queue.busiest(|event| event.name());
            let text = format!("{} events, and no end: {waiting}", self.events);
            self.report(Checker::C10, text);
        }
        true
    }

    /// Goes on to a time.
    pub fn run_until(&mut self, until: Micros) {
        while self.findings.is_empty() && self.step(until) {}
        self.cluster.now = self.cluster.now.max(until);
    }

    fn with_workload<T>(
        &mut self,
        id: WorkloadId,
        work: impl FnOnce(&mut dyn Workload, &mut Context<'_>) -> T,
    ) -> T {
        let World { cluster, workloads, checkers, findings, .. } = self;
        let request_time = workloads.keys.request_time();
        work(workloads.get(id), &mut Context { cluster, checkers, findings, workload: id, request_time })
    }

    fn each_workload(&mut self, work: impl Fn(&mut dyn Workload, &mut Context<'_>)) {
        self.workloads.ids().for_each(|id| self.with_workload(id, &work));
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Arrives { at, life, what } => {
                let Some(host) = self.cluster.host(at) else { return };
                if host.life != life || host.node.is_none() {
                    if let Arrival::Message { from, id, message, .. } = what {
                        self.cluster.trace_arrival(id, [from, at], &message, Some(2));
                    }
                } else if host.is_paused {
                    host.inbox.push(what);
                } else if self.gathering == Micros(0) && host.inbox.is_empty() {
                    self.arrive(at, what);
                    self.drive(at);
                } else {
                    host.inbox.push(what);
                    if host.inbox.len() == 1 {
                        let wait = Micros(host.entropy() % self.gathering.0);
                        self.cluster.queue.add(self.cluster.now + wait, Event::Turn(at));
                    }
                }
            }
            Event::Turn(node) => {
                if self.cluster.host(node).is_some_and(|host| !host.is_paused && !host.inbox.is_empty()) {
                    self.take_inbox(node);
                    self.drive(node);
                }
            }
            Event::Wake { node, life } => {
                let now = self.cluster.now;
                let Some(host) = self.cluster.host(node) else { return };
                if host.life == life && !host.is_paused && host.wake == Some(now) {
                    host.wake = None;
                    self.wake(node);
                }
            }
            Event::StartsAgain(node) => self.start(node),
            Event::OperatorAsks(node) => self.ask_for(node),
            Event::OperatorLooks => self.follow_problems(),
            Event::ClockConfirmed(node) => self.confirm_clock(node),
            Event::Timer(id, timer) => self.with_workload(id, |workload, cx| workload.tick(cx, timer)),
        }
    }

    fn wake(&mut self, node: NodeIndex) {
        self.wakes = if self.woken_at == self.cluster.now { self.wakes + 1 } else { 0 };
        self.woken_at = self.cluster.now;
        if self.wakes > WAKES_MAX {
            let machines = self.cluster.node(node).map(|node| node.due(self.cluster.now)).unwrap_or_default();
            let text = format!("{node} wants to be woken again and again: {machines}");
            self.report(Checker::C12, text);
            return;
        }
        self.take_inbox(node);
        self.handle(node, Input::Wake);
        self.drive(node);
    }

    /// Hands a node all that has waited for it, through a pause or for its turn.
    fn take_inbox(&mut self, node: NodeIndex) {
        for arrival in core::mem::take(&mut self.cluster.hosts[usize::from(node.0)].inbox) {
            self.arrive(node, arrival);
            if self.gathering == Micros(0) {
                self.drive(node);
            }
        }
    }

    fn arrive(&mut self, at: NodeIndex, what: Arrival) {
        match what {
            Arrival::Input(input) => {
                if let Input::Request { id, request } = &input
                    && let Some(progress) = &mut self.checkers.progress
                {
                    progress.on_request(&self.cluster, at, *id, request);
                }
                self.handle(at, input);
            }
            Arrival::Disk(call) => {
                if let Some(input) = self.cluster.host(at).and_then(|host| host.perform(call)) {
                    self.handle(at, input);
                }
            }
            Arrival::Link { about, up } => {
                let hello = self.cluster.hosts[usize::from(about.0)].hello();
                self.link(at, about, Some(hello).filter(|hello| up && self.connects(at, *hello)));
            }
            Arrival::Message { from, hello, id, message, .. } if !self.connects(at, hello) => {
                self.cluster.trace_arrival(id, [from, at], &message, Some(1));
            }
            Arrival::Message { from, hello, id, sent, message } => {
                // A message implies a connection. Its hello matters only until the protocol is raised.
                let host = &self.cluster.hosts[usize::from(at.0)];
                let awaits_hello = |view: &Arc<View>| {
                    !view.topology.allows_protocol_8()
                        && view.topology.members.iter().any(|it| it.store == hello.store)
                };
                if host.view().is_some_and(awaits_hello) && host.hellos.get(&from) != Some(&hello) {
                    self.cluster.hosts[usize::from(at.0)].hellos.insert(from, hello);
                    self.link(at, from, Some(hello));
                }
                if let Some((told, _)) = &mut self.checkers.folders {
                    told.on_message(&self.cluster, (from, hello.store), at, sent, &message);
                }
                self.cluster.trace_arrival(id, [from, at], &message, None);
                // As the handshake does it: the sender is who it says only with the store that the topology names.
                let name = &self.cluster.hosts[usize::from(from.0)].name;
                let node = self.cluster.hosts[usize::from(at.0)].node.as_ref();
                let members =
                    node.and_then(|node| node.view()).map_or(&[][..], |view| &view.topology.members);
                let known = members.iter().find(|member| member.store == hello.store && member.name == *name);
                let known = known.map(|member| member.id);
                self.handle(at, Input::Message { from: known, message });
            }
        }
    }

    /// Whether a node takes a connection that begins with this hello.
    fn connects(&self, at: NodeIndex, hello: Greeted) -> bool {
        self.cluster.hosts[usize::from(at.0)].hello().protocols.common(hello.protocols).is_some()
    }

    fn link(&mut self, at: NodeIndex, about: NodeIndex, up: Option<Greeted>) {
        if let Some(member) = self.cluster.member(at, about) {
            self.handle(at, Input::Link { member, up });
        }
    }

    fn handle(&mut self, at: NodeIndex, input: Input) {
        if let Input::Work(_, _, done) = &input
            && let Some(error) = failure(done)
            && self.rotten.is_empty()
            && self.cluster.options.sabotage == crate::base::Sabotage::NONE
        {
            match &mut self.cluster.hosts[usize::from(at.0)].damage {
                Some(damage) => _ = damage.found_at.get_or_insert(self.cluster.now),
                None => self.report(Checker::Invariant, format!("{at} cannot read its own disk: {error}")),
            }
        }
        let now = self.cluster.now;
        let Some(host) = self.cluster.host(at) else { return };
        let clocks = host.now(now);
        if let Some(node) = &mut host.node {
            node.handle(clocks, input);
        }
    }

    /// Performs what a node wants until it wants nothing more.
    fn drive(&mut self, at: NodeIndex) {
        let mut end = None;
        while let Some(output) =
            self.cluster.host(at).and_then(|host| host.node.as_mut()).and_then(|node| node.poll())
        {
            match output {
                Output::Reply { id, reply } => {
                    self.checkers
                        .progress
                        .iter_mut()
                        .for_each(|progress| progress.on_reply(id, &reply, self.cluster.now));
                    self.checkers.moves.on_reply(&self.cluster, &mut self.findings, &reply);
                    let (sender, number) = sender_of(id);
                    self.with_workload(sender, |workload, cx| workload.on_reply(cx, number, reply));
                }
                Output::MakeSteps(shard) => {
                    let host = &mut self.cluster.hosts[usize::from(at.0)];
                    host.with_tools(shard, &mut StandIn::of(host), |node, mut tools| {
                        node.make_steps(shard, &mut tools)
                    });
                }
                // It runs at once, and its end comes when its work would be done.
                Output::Job(shard, job) => {
                    let host = &mut self.cluster.hosts[usize::from(at.0)];
                    if let Some(took) = host.with_tools(shard, &mut StandIn::of(host), |node, tools| {
                        node.run_job(shard, job, tools)
                    }) {
                        let (ends_at, what) =
                            (self.cluster.now + took, Arrival::Input(Input::Job(shard, job)));
                        self.cluster.queue.add(ends_at, Event::Arrives { at, life: host.life, what });
                    }
                }
                Output::Send { to, message } => self.send(at, to, message),
                Output::Log { shard, write, is_synced: false } => {
                    // In the turn itself, as natively.
                    if let Some(input) =
                        self.cluster.host(at).map(|host| host.run(DiskCall::Log(shard, write)))
                    {
                        self.handle(at, input);
                    }
                }
                Output::Work { shard, id, work: work @ Work::Measure } => {
                    if let Some(input) =
                        self.cluster.host(at).map(|host| host.run(DiskCall::Work(shard, id, work)))
                    {
                        self.handle(at, input);
                    }
                }
                Output::Log { shard, write, .. } => self.cluster.call_disk(at, DiskCall::Log(shard, write)),
                Output::LogSync { shard, sync } => self.cluster.call_disk(at, DiskCall::Sync(shard, sync)),
                Output::Work { shard, id, work } => {
                    self.cluster.call_disk(at, DiskCall::Work(shard, id, work))
                }
                Output::Feed(shard, feed) => {
                    self.each_workload(|workload, cx| workload.on_feed(cx, at, shard, &feed))
                }
                Output::Difference(keyspace, _) => {
                    self.each_workload(|workload, _| workload.on_difference(keyspace))
                }
                Output::Notice(Notice::Left) => end = Some(String::new()),
                Output::Notice(Notice::Refused(reason)) => end = Some(reason),
                Output::Notice(_) => {}
            }
        }
        self.collect(at);
        self.checkers.after_turn(&self.cluster, &mut self.findings, at);
        if HAS_SERVER_PROFILES && let Some(sharding) = &mut self.checkers.sharding {
            sharding.after_turn(&mut self.cluster, &mut self.findings, at);
        }
        if let Some(reason) = end {
            self.join_again(at);
            self.end_of_membership(at, reason);
        }

        self.cluster.schedule(at);
    }

    fn send(&mut self, from: NodeIndex, to: Destination, message: PeerMessage) {
        if let Some(to) =
            self.cluster.resolve(from, &to).filter(|to| usize::from(to.0) < self.cluster.hosts.len())
        {
            self.checkers.on_sent(&self.cluster, &mut self.findings, [from, to], &message);
            self.cluster.send(from, to, message);
        }
    }

    /// Takes a node's events into the trace and shows them to the checkers.
    fn collect(&mut self, at: NodeIndex) {
        let Cluster { hosts, trace, .. } = &mut self.cluster;
        let Some(node) = &mut hosts[usize::from(at.0)].node else { return };
        let start = trace.words.len();
        node.take_trace(&mut trace.words);
        let messages = node.tap_journals();
        self.checkers.on_journal_messages(&self.cluster, &mut self.findings, at, &messages);
        let words = &self.cluster.trace.words[start..];
        for down in self.checkers.on_trace(&self.cluster, &mut self.findings, at, words) {
            self.cluster.trouble(down);
        }
        self.cluster.trace.fold_if_long();
    }

    /// Ends the gathering of events, so that all of them can be taken.
    pub fn seal(&mut self) {
        self.cluster.trace.fold();
    }
}
