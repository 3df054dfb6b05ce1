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
//! `world.rs` routes, and the files beside it decide. Read `host.rs` and `network.rs` first, then `script.rs`,
//! `requests.rs` and `checkers/`, and at last `judge.rs`. A few violations are noticed here, where they show: a run
//! without end (C10), a node that wants to be woken again and again (C12), a node that cannot read its own disk.

use super::bank::Banks;
use super::caches::Caches;
use super::calls::Calls;
use super::checkers::bounds;
use super::checkers::{
    AbandonedChecker, AbsentChecker, ControlChecker, HeldChecker, Needed, Progress, QuorumChecker,
    StaleChecker,
};
use super::client::{Client, Habits};
use super::clocks::ClocksAhead;
use super::digest::Digest;
pub(super) use super::event::Event;
use super::folders::Folders;
use super::guest::Guest;
use super::history::{History, OpNumber};
use super::host::{Arrival, DiskCall, Host, WALL_AT_START_MS, failure};
use super::listeners::Listeners;
use super::network::{Fate, Network};
use super::operator::{Leaving, Way};
use super::queue::Queue;
use super::requests::OpenRequest;
use super::rescue::Rescue;
use super::script::{Action, DiskMood, Line, NodeIndex, Script};
use super::sessions::Sessions;
use super::steady::Steady;
use super::swarm::Options;
use super::verdict::{Checker, Violation};
use super::workers::Workers;
use crate::base::BTreeMap;
use crate::base::trace::{Kind, TraceHash, push_record, records, split};
use crate::base::{Bug, Epoch, MemberId, Micros, PartitionId};
use crate::control::{Destination, Leave, Notice};
use crate::data::{RequestId, Work};
use crate::message::PeerMessage;
use crate::node::{Input, Output};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Most wakes at one time.
const WAKES_MAX: u32 = 10_000;
/// How long after its disk has room again a node may still refuse writes.
const FULL_AFTER: Micros = Micros::from_millis(2_000);
/// What a frame adds to a message on a narrow link, about.
const FRAME_BYTES: u64 = 20;
/// Words of events that are gathered before they are folded into the hash.
const FOLD_WORDS: usize = 1 << 14;

/// A whole cluster in one thread: hosts, a network, clients, a script of faults, and checkers that watch.
#[derive(Debug)]
pub struct World {
    pub(super) options: Options,
    pub(super) script: Script,
    pub(super) next_line: usize,
    pub(super) now: Micros,
    pub(super) queue: Queue<Event>,
    pub(super) network: Network,
    pub(super) hosts: Vec<Host>,
    pub(super) clients: Vec<Client>,
    pub(super) banks: Banks,
    pub(super) workers: Option<Box<Workers>>,
    pub(super) steady: Steady,
    /// If a node is alone, and its clock jumps.
    pub(super) sessions: Option<Sessions>,
    pub(super) caches: Option<Caches>,
    pub(super) listeners: Option<Listeners>,
    pub(super) clocks_ahead: ClocksAhead,
    /// If the script demands progress.
    pub(super) progress: Option<Progress>,
    pub(super) habits: Habits,
    /// Operations a second, all clients together.
    pub(super) load: u32,
    pub(super) requests: BTreeMap<RequestId, OpenRequest>,
    /// What guests asked and were told, in order.
    pub(super) guests: Vec<Guest>,
    pub(super) calls: Calls,
    /// R and W of the keyspace, or what a guest was content with if that was less: events do not say what a single
    /// request waits for, so all are judged by the least.
    pub(super) needed_least: (u8, u8),
    pub(super) history: History,
    /// Every value ever read: key, who wrote it, when read.
    pub(super) reads: Vec<(u16, OpNumber, Micros)>,
    pub(super) next_message: u64,
    pub(super) control_checker: ControlChecker,
    pub(super) held_checker: HeldChecker,
    pub(super) quorum_checker: QuorumChecker,
    pub(super) absent_checker: AbsentChecker,
    pub(super) abandoned_checker: AbandonedChecker,
    pub(super) stale_checker: StaleChecker,
    /// By host: the epoch under which it was last looked at.
    seen_epochs: Vec<Epoch>,
    pub(super) violations: Vec<Violation>,
    pub(super) power_cut_at: Option<Micros>,
    /// Since when the script demands that requests have their quorums.
    pub(super) settled_at: Option<Micros>,
    /// When faults ended, if they have.
    pub(super) healed_at: Option<Micros>,
    /// When the judgement waits for the cluster to settle: until when.
    pub(super) settle_until: Option<Micros>,
    pub(super) is_judged: bool,
    pub(super) rescue: Rescue,
    /// If the script mounts folders.
    pub(super) folders: Option<Box<Folders>>,
    /// Hosts whose disk was damaged since their last start.
    pub(super) rotten: Vec<NodeIndex>,
    pub(super) words: Vec<u32>,
    /// How many of them were taken already.
    words_taken: usize,
    hash: TraceHash,
    /// It is made only on request, because each message has to be encoded for it.
    pub(super) digest: Option<Digest>,
    kept_trace: Vec<u32>,
    pub(super) events: u64,
    /// Wakes at one and the same time: a machine that is never content stops the clock.
    wakes: u32,
    woken_at: Micros,
}

impl World {
    /// A world that has not begun.
    pub fn new(options: Options, script: Script) -> World {
        let quorum_checker = QuorumChecker::new(options.n, options.w);
        let hosts = (0..options.node_count()).map(|index| Host::new(NodeIndex(index), &options));
        let hosts_count = usize::from(options.node_count());
        let clients = (0..options.clients).map(|index| Client::new(options.seed, index));
        let habits = Habits::drawn(&options);
        let needed_least = (options.r, options.w);
        let history = History::of(&options);
        let is_stubborn = options.sabotage.is(Bug::SiblingBoundIgnored);
        let is_any = |bugs: &[Bug]| bugs.iter().any(|bug| options.sabotage.is(*bug));
        let is_hasty = is_any(&[Bug::AbandonedPutRestamped, Bug::WaitingPutTakenForNew]);
        let is_deleting = is_any(&[
            Bug::TombstoneDroppedEarly,
            Bug::DeleteCountedAlone,
            Bug::VoidDataKept,
            Bug::DeletionNotKept,
        ]);
        let is_wild =
            |line: &Line| matches!(line.action, Action::Clock(_, ms) if ms.unsigned_abs() >= 3_600_000);
        let has_wild_clocks = script.lines.iter().any(is_wild);
        let progress = Progress::of(&script);
        let mut world = World {
            calls: Calls::of(options.seed, &script),
            rescue: Rescue::new(&script),
            folders: Folders::of(&options, &script),
            network: Network::new(options.seed),
            hosts: hosts.collect(),
            clients: clients.collect(),
            banks: Banks::new(options.seed),
            workers: None,
            steady: Steady::new(options.seed),
            sessions: (has_wild_clocks && hosts_count == 1 && options.clients > 0)
                .then(|| Sessions::new(options.seed)),
            caches: Caches::of(&options, &script),
            listeners: Listeners::of(&options, &script),
            clocks_ahead: ClocksAhead::default(),
            habits: match () {
                () if progress.is_some() => habits.patient(),
                () if is_stubborn => habits.stubborn(),
                () if is_hasty => habits.hasty(),
                () if options.sabotage.is(Bug::RepeatedPutAddsSibling) => habits.repeating(),
                () if has_wild_clocks => habits.expiring(),
                () if is_deleting => habits.deleting(),
                () => habits,
            },
            progress,
            options,
            script,
            next_line: 0,
            now: Micros(0),
            queue: Queue::new(),
            load: 0,
            requests: BTreeMap::new(),
            guests: Vec::new(),
            needed_least,
            history,
            reads: Vec::new(),
            next_message: 0,
            control_checker: ControlChecker::default(),
            held_checker: HeldChecker::default(),
            quorum_checker,
            absent_checker: AbsentChecker::default(),
            abandoned_checker: AbandonedChecker::default(),
            stale_checker: StaleChecker::default(),
            seen_epochs: alloc::vec![Epoch(0); hosts_count],
            violations: Vec::new(),
            power_cut_at: None,
            settled_at: None,
            healed_at: None,
            settle_until: None,
            is_judged: false,
            rotten: Vec::new(),
            words: Vec::new(),
            words_taken: 0,
            hash: TraceHash::default(),
            digest: None,
            kept_trace: Vec::new(),
            events: 0,
            wakes: 0,
            woken_at: Micros(0),
        };
        if world.options.upgrades
            && let Err(error) = world.write_former_disks()
        {
            let text = format!("the disks of format 1 cannot be written: {error}");
            world.violations.push(Violation { checker: Checker::Invariant, at: Micros(0), text });
        }
        world.watch();
        world
    }
    /// The virtual time.
    pub fn now(&self) -> Micros {
        self.now
    }
    /// Promises broken so far.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }
    /// Events that have happened.
    pub fn event_count(&self) -> u64 {
        self.events
    }
    /// What clients did and were told.
    pub fn history(&self) -> &History {
        &self.history
    }
    /// The hash over all events so far.
    pub fn trace_hash(&self) -> u128 {
        let mut hash = self.hash;
        if !self.words.is_empty() {
            hash.fold(&self.words);
        }
        hash.value()
    }
    /// Takes the events since the last call, if the options keep them. Folds nothing: the hash goes by where it is folded,
    /// and must not depend on who looks.
    pub fn take_trace(&mut self) -> Vec<u32> {
        let mut taken = core::mem::take(&mut self.kept_trace);
        if self.options.keep_trace {
            taken.extend_from_slice(&self.words[self.words_taken..]);
            self.words_taken = self.words.len();
        }
        taken
    }
    /// The node of a host that runs.
    pub fn node(&self, index: NodeIndex) -> Option<&crate::node::Node> {
        self.hosts.get(usize::from(index.0))?.node.as_ref()
    }
    /// Does the next thing, unless it lies beyond `until`; `false` if so.
    pub fn step(&mut self, until: Micros) -> bool {
        let line = self.script.lines.get(self.next_line).map(|line| line.at);
        let event_at = self.queue.next_at();
        match (line, event_at) {
            (Some(line_at), at) if at.is_none_or(|at| line_at <= at) => {
                if line_at > until {
                    return false;
                }
                self.now = self.now.max(line_at);
                let action = self.script.lines[self.next_line].action.clone();
                self.next_line += 1;
                self.act(action);
            }
            (_, Some(at)) if at <= until => {
                let Some((at, event)) = self.queue.take() else { return false };
                self.now = self.now.max(at);
                self.on_event(event);
            }
            _ => return false,
        }
        self.events += 1;
        self.heed();
        if self.options.events_max == Some(self.events) {
            let waiting = self.queue.busiest(|event| event.name());
            let text = format!("{} events, and no end: {waiting}", self.events);
            self.violations.push(Violation { checker: Checker::C10, at: self.now, text });
        }
        true
    }
    /// Leaves only what the options judge by.
    pub(super) fn heed(&mut self) {
        if self.folders.is_some() {
            self.violations.retain(|violation| Folders::heeds(violation.checker));
        }
        if let Some(checker) = self.options.judged_by {
            self.violations.retain(|violation| violation.checker == checker);
        }
    }
    /// Goes on to a time.
    pub fn run_until(&mut self, until: Micros) {
        while self.violations.is_empty() && self.step(until) {}
        self.now = self.now.max(until);
    }

    // --- what the script does ---

    pub(super) fn act(&mut self, action: Action) {
        action.troubles().for_each(|node| self.trouble(node));
        if let Action::Disk(..) = action {
            // Others keep hints for a node that can write nothing, and yet it answers reads.
            (0..self.hosts.len()).for_each(|index| self.trouble(NodeIndex(index as u8)));
        }
        match action {
            Action::Start(node) => self.start(node),
            Action::Kill(node) => self.crash(node, false),
            Action::Power(node) => self.crash(node, true),
            Action::Wipe(node) => {
                self.crash(node, true);
                self.wipe(node);
                self.note_salvage();
            }
            Action::Snapshot(node) => self.snapshot(node),
            Action::Restore(node) => self.restore(node),
            Action::Mount(node, copy) => self.mount(node, copy),
            Action::Bootstrap(node) => {
                self.host(node).into_iter().for_each(|host| host.bootstraps = host.node.is_none());
                self.start(node);
            }
            Action::Operator => self.follow_problems(),
            Action::Rot(node) => {
                self.crash(node, true);
                if self.host(node).is_some_and(Host::rot) {
                    // The end of its log may be gone, and with it the latest epoch.
                    self.forget_epochs(node);
                    self.rotten.push(node);
                }
            }
            Action::Pause(node) => self.pause(node, true),
            Action::Resume(node) => self.pause(node, false),
            Action::Cut(from, to) => {
                self.network.cut(from, to);
                self.emit(from, Kind::Link, &[u32::from(from.0), u32::from(to.0), 0]);
            }
            Action::Join(from, to) => {
                self.network.join(from, to);
                self.emit(from, Kind::Link, &[u32::from(from.0), u32::from(to.0), 1]);
            }
            Action::Clock(node, offset_ms) => {
                if let Some(host) = self.host(node) {
                    host.offset_ms = offset_ms;
                }
            }
            Action::Disk(node, mood) => {
                if let Some(host) = self.host(node) {
                    host.set_mood(mood);
                }
            }
            Action::Network(rates) => self.network.set_rates(rates),
            Action::Slow(node, ms) => {
                self.network.set_slow(node, Micros::from_millis(u64::from(ms)));
                self.emit(node, Kind::Slowed, &[ms]);
            }
            Action::Lose(node, permille) => {
                self.network.set_lossy(node, permille);
                self.emit(node, Kind::Lossy, &[u32::from(permille)]);
            }
            Action::Drain(node) => self.wish_to_leave(node, Way::Leave(Leave::Drain)),
            Action::Remove(node) => {
                self.crash(node, true);
                self.wish_to_leave(node, Way::Leave(Leave::Remove { accept_loss: false }));
            }
            Action::Replace(node, by) => self.wish_to_leave(node, Way::Replaced(by)),
            Action::Zone(node, zone) => self.wish_for_zone(node, zone),
            Action::Load(ops) => self.set_load(ops),
            Action::Ask(node, ask) => self.begin_guest(node, ask),
            Action::Call(_, connection, _) => self.on_call_line(connection),
            Action::Disconnect(connection) => self.disconnect(connection),
            Action::PowerAll => {
                self.power_cut_at = Some(self.now);
                for index in 0..self.hosts.len() {
                    self.crash(NodeIndex(index as u8), true);
                }
            }
            Action::Heal => self.heal(),
            Action::Strain(strain) => self.strain(strain),
        }
    }
    /// A node does not hear everything for a while, or hears again, or is taken for gone.
    pub(super) fn trouble(&mut self, node: NodeIndex) {
        let now = self.now;
        if let Some(host) = self.host(node) {
            host.troubled_at = now;
        }
    }
    /// How many nodes were in trouble at any time since.
    pub(super) fn troubled_since(&self, since: Micros) -> usize {
        // An engine finds out within a second that there is room again.
        let done = &self.script.lines[..self.next_line];
        let was_full = |line: &Line| matches!(line.action, Action::Disk(..)) && line.at + FULL_AFTER >= since;
        if self.hosts.iter().any(|host| host.mood == DiskMood::Full) || done.iter().any(was_full) {
            return self.hosts.len();
        }
        let is_troubled = |host: &&Host| {
            let is_there = host.node.is_some() && !host.is_paused;
            let is_away = host.life > 0 && !is_there && host.leaving != Some(Leaving::Done);
            is_away || host.troubled_at >= since || self.network.is_cut_off(host.index)
        };
        self.hosts.iter().filter(is_troubled).count()
    }
    fn heal(&mut self) {
        self.healed_at = Some(self.now);
        self.end_strains();
        self.network.heal();
        for index in 0..self.hosts.len() {
            let node = NodeIndex(index as u8);
            let host = &mut self.hosts[index];
            host.set_mood(DiskMood::Ok);
            if host.is_paused {
                self.pause(node, false);
            } else if self.hosts[index].node.is_none() && self.hosts[index].leaving != Some(Leaving::Done) {
                self.start(node);
            }
        }
    }
    pub(super) fn host(&mut self, node: NodeIndex) -> Option<&mut Host> {
        self.hosts.get_mut(usize::from(node.0))
    }
    /// The others notice that a host's connections work, or broke.
    pub(super) fn tell_links(&mut self, about: NodeIndex, up: bool) {
        for index in 0..self.hosts.len() {
            let other = NodeIndex(index as u8);
            if other == about || self.network.is_cut(about, other) || self.network.is_cut(other, about) {
                continue;
            }
            let at = self.now + self.network.notice();
            let life = self.hosts[index].life;
            let what = Arrival::Link { about, up };
            self.queue.add(at, Event::Arrives { at: other, life, what });
        }
    }

    // --- what happens ---

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Arrives { at, life, what } => {
                let Some(host) = self.host(at) else { return };
                if host.life != life || host.node.is_none() {
                    if let Arrival::Message { from, id, .. } = what {
                        self.emit(at, Kind::Lost, &lost(id, from, at, 2));
                    }
                } else if host.is_paused {
                    host.inbox.push(what);
                } else {
                    self.arrive(at, what);
                }
            }
            Event::Wake { node, life } => {
                let now = self.now;
                let Some(host) = self.host(node) else { return };
                if host.life == life && !host.is_paused && host.wake == Some(now) {
                    host.wake = None;
                    self.wake(node);
                }
            }
            Event::StartsAgain(node) => self.start(node),
            Event::OperatorAsks(node) => self.ask_for(node),
            Event::OperatorLooks => self.follow_problems(),
            Event::Watch => self.watch(),
            Event::BankAsked => self.begin_banking(),
            Event::WorkersAct => self.let_workers_act(),
            Event::SteadyActs => self.let_steady_act(),
            Event::KeyWritten => self.write_or_delete(),
            Event::CachesAct => self.let_caches_act(),
            Event::ListenersAct => self.let_listeners_act(),
            Event::SessionsAct => self.let_sessions_act(),
            Event::CallTimesOut(connection) => self.on_call_timeout(connection),
            Event::ClientBegins(client) => self.begin(client),
            Event::ClientHangsUp { client, op } => self.hang_up(client, op),
            Event::ClientGivesUp { requester, op } => self.give_up(requester, op),
        }
    }
    pub(super) fn wake(&mut self, node: NodeIndex) {
        self.wakes = if self.woken_at == self.now { self.wakes + 1 } else { 0 };
        self.woken_at = self.now;
        if self.wakes > WAKES_MAX {
            let machines = self.node(node).map(|node| node.due(self.now)).unwrap_or_default();
            let text = format!("{node} wants to be woken again and again: {machines}");
            self.violations.push(Violation { checker: Checker::C12, at: self.now, text });
            return;
        }
        self.handle(node, Input::Wake);
        self.drive(node);
    }
    pub(super) fn arrive(&mut self, at: NodeIndex, what: Arrival) {
        match what {
            Arrival::Input(input) => {
                if let Input::Request { id, request } = &input {
                    self.watch_progress(at, *id, request);
                }
                self.handle(at, input);
            }
            Arrival::Disk(call) => {
                if let Some(input) = self.host(at).and_then(|host| host.perform(call)) {
                    self.handle(at, input);
                }
            }
            Arrival::Link { about, up } => {
                if let Some(member) = self.member(at, about) {
                    self.handle(at, Input::Link { member, up });
                }
            }
            Arrival::Message { from, from_store, id, sent, message } => {
                self.watch_message((from, from_store), at, sent, &message);
                self.emit(at, Kind::Received, &received(id, from, at, &message));
                // As the handshake does it: the sender is who it says only with the store that the topology names.
                let name = &self.hosts[usize::from(from.0)].name;
                let node = self.hosts[usize::from(at.0)].node.as_ref();
                let members =
                    node.and_then(|node| node.view()).map_or(&[][..], |view| &view.topology.members);
                let known = members.iter().find(|member| member.store == from_store && member.name == *name);
                let known = known.map(|member| member.id);
                self.handle(at, Input::Message { from: known, message });
            }
        }
        self.drive(at);
    }
    /// The number under which host `at` knows host `about`.
    pub(super) fn member(&self, at: NodeIndex, about: NodeIndex) -> Option<MemberId> {
        let view = self.hosts.get(usize::from(at.0))?.node.as_ref()?.view()?;
        view.topology.member_named(&self.hosts[usize::from(about.0)].name).map(|member| member.id)
    }
    pub(super) fn handle(&mut self, at: NodeIndex, input: Input) {
        if let Input::Work(_, _, done) = &input
            && let Some(error) = failure(done)
            && self.rotten.is_empty()
            && self.options.sabotage == crate::base::Sabotage::NONE
        {
            let text = format!("{at} cannot read its own disk: {error}");
            self.violations.push(Violation { checker: Checker::Invariant, at: self.now, text });
        }
        let now = self.now;
        let Some(host) = self.host(at) else { return };
        let clocks = host.now(now);
        if let Some(node) = &mut host.node {
            node.handle(clocks, input);
        }
    }
    /// Performs what a node wants until it wants nothing more.
    pub(super) fn drive(&mut self, at: NodeIndex) {
        let mut end = None;
        while let Some(output) =
            self.host(at).and_then(|host| host.node.as_mut()).and_then(|node| node.poll())
        {
            match output {
                Output::Reply { id, reply } => {
                    self.progress.iter_mut().for_each(|progress| progress.on_reply(id, &reply, self.now));
                    if let Some(reply) = self.on_call_reply(at, id, reply)
                        && let Some(reply) = self.on_kept_reply(id, reply)
                        && let Some(reply) = self.on_cache_reply(id, reply)
                        && let Some(reply) = self.on_listener_reply(id, reply)
                        && let Some(reply) = self.on_bank_reply(id, reply)
                        && let Some(reply) = self.on_steady_reply(id, reply)
                        && let Some(reply) = self.on_session_reply(id, reply)
                        && let Some(reply) = self.on_worker_reply(id, reply)
                    {
                        self.on_reply(id, reply);
                    }
                }
                Output::MakeSteps(shard) => {
                    self.hosts[usize::from(at.0)]
                        .with_tools(shard, |node, mut tools| node.make_steps(shard, &mut tools));
                }
                // It runs at once, and its end comes when its work would be done.
                Output::Job(shard, job) => {
                    let host = &mut self.hosts[usize::from(at.0)];
                    if let Some(took) = host.with_tools(shard, |node, tools| node.run_job(shard, job, tools))
                    {
                        let (ends_at, what) = (self.now + took, Arrival::Input(Input::Job(shard, job)));
                        self.queue.add(ends_at, Event::Arrives { at, life: host.life, what });
                    }
                }
                Output::Send { to, message } => self.send(at, to, message),
                Output::Log { shard, write, is_synced: false } => {
                    // In the turn itself, as natively.
                    if let Some(input) = self.host(at).map(|host| host.run(DiskCall::Log(shard, write))) {
                        self.handle(at, input);
                    }
                }
                Output::Work { shard, id, work: work @ Work::Measure } => {
                    if let Some(input) = self.host(at).map(|host| host.run(DiskCall::Work(shard, id, work))) {
                        self.handle(at, input);
                    }
                }
                Output::Log { shard, write, .. } => self.call(at, DiskCall::Log(shard, write)),
                Output::LogSync { shard, sync } => self.call(at, DiskCall::Sync(shard, sync)),
                Output::Work { shard, id, work } => self.call(at, DiskCall::Work(shard, id, work)),
                Output::Feed(shard, feed) => self.on_feed(at, shard, feed),
                Output::Notice(Notice::Left) => end = Some(String::new()),
                Output::Notice(Notice::Refused(reason)) => end = Some(reason),
                Output::Notice(_) => {}
            }
        }
        self.collect(at);
        self.judge_told(at);
        if let Some(reason) = end {
            self.join_again(at);
            self.end_of_membership(at, reason);
        }
        self.check_node(at);
        self.judge_removals(at);
        self.watch_clock(at);
        self.schedule(at);
    }
    fn call(&mut self, at: NodeIndex, call: DiskCall) {
        let now = self.now;
        let Some(host) = self.host(at) else { return };
        let (number, takes) = host.call(call);
        let Some(delay) = host.calls.get(&number).and_then(|call| host.strains.delay(number, call)) else {
            return;
        };
        let life = host.life;
        self.queue.add(now + takes + delay, Event::Arrives { at, life, what: Arrival::Disk(number) });
    }
    fn schedule(&mut self, node: NodeIndex) {
        let now = self.now;
        let Some(host) = self.host(node) else { return };
        let Some(wanted) = host.node.as_ref().and_then(|node| node.wake_at()) else { return };
        let at = wanted.max(now);
        if host.wake.is_none_or(|known| known > at) {
            host.wake = Some(at);
            let life = host.life;
            self.queue.add(at, Event::Wake { node, life });
        }
    }
    fn send(&mut self, from: NodeIndex, to: Destination, message: PeerMessage) {
        let Some(to) = self.resolve(from, &to).filter(|to| usize::from(to.0) < self.hosts.len()) else {
            return;
        };
        self.next_message += 1;
        let id = self.next_message;
        self.digest.iter_mut().for_each(|digest| digest.add_message(self.now, [from, to], &message));
        self.held_checker.on_sent(from, to, &message, self.now);
        self.judge_vote(from, &message);
        self.violations.extend(self.control_checker.on_sent(from, &message, self.now));
        self.emit(from, Kind::Sent, &received(id, from, to, &message));
        let mut leaves = self.now;
        if self.network.rate > 0 && !self.network.is_cut(from, to) {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            leaves = self.network.pass(leaves, to, bytes.len() as u64 + FRAME_BYTES);
        }
        match self.network.send(leaves, from, to) {
            Fate::Cut => self.emit(from, Kind::Lost, &lost(id, from, to, 1)),
            Fate::Lost => self.emit(from, Kind::Lost, &lost(id, from, to, 0)),
            Fate::Arrives(times) => {
                let from_store = self.hosts[usize::from(from.0)].store;
                let life = self.hosts[usize::from(to.0)].life;
                for time in times {
                    let sent = self.now;
                    let what = Arrival::Message { from, from_store, id, sent, message: message.clone() };
                    self.queue.add(time, Event::Arrives { at: to, life, what });
                }
            }
        }
    }
    fn resolve(&self, from: NodeIndex, to: &Destination) -> Option<NodeIndex> {
        let address = match to {
            Destination::Address(address) => address,
            Destination::Member(member) => {
                let view = self.hosts.get(usize::from(from.0))?.node.as_ref()?.view()?;
                &view.topology.member(*member)?.peer
            }
        };
        let name = address.split(':').next()?;
        name.strip_prefix('n')?.parse().ok().map(NodeIndex)
    }

    // --- what is watched ---

    pub(super) fn emit(&mut self, node: NodeIndex, kind: Kind, payload: &[u32]) {
        push_record(&mut self.words, kind, u32::from(node.0), self.now, payload);
    }
    /// Takes a node's events into the hash and shows them to the checkers.
    fn collect(&mut self, at: NodeIndex) {
        let start = self.words.len();
        let Some(node) = self.hosts.get_mut(usize::from(at.0)).and_then(|host| host.node.as_mut()) else {
            return;
        };
        node.take_trace(&mut self.words);
        let members = node.view().map_or(0, |view| view.topology.members.len() as u32);
        let (r, w) = self.needed_least;
        let epoch = node.view().map_or(Epoch(0), |view| view.topology.epoch);
        let seen = core::mem::replace(&mut self.seen_epochs[usize::from(at.0)], epoch);
        let needed = |partition| {
            // What ended in the very turn that brought a new topology was judged under the old one.
            if seen != epoch {
                return None;
            }
            let state = node.view()?.partition(partition)?;
            let numbers = |ids: &[MemberId]| ids.iter().map(|id| u32::from(id.0)).collect();
            Some(Needed { r, w, owners: numbers(&state.owners), next: numbers(&state.next) })
        };
        let mut gone = Vec::new();
        for record in records(&self.words[start..]) {
            if let (Kind::WentDown, [target, ..]) = (record.kind, record.payload) {
                gone.push(Destination::Member(MemberId(*target as u16)));
            }
            self.control_checker.feed(&record, members);
            self.violations.extend(self.quorum_checker.feed(&record, needed));
            if record.kind == Kind::PartitionDropped
                && let Some(partition) = record.payload.first()
            {
                self.held_checker.on_dropped(at, PartitionId(*partition as u16));
            }
        }
        for node in gone.iter().filter_map(|member| self.resolve(at, member)).collect::<Vec<_>>() {
            self.trouble(node);
        }
        self.violations.extend(self.control_checker.take());
        if self.words.len() >= FOLD_WORDS {
            self.fold();
        }
    }
    fn fold(&mut self) {
        self.hash.fold(&self.words);
        if self.options.keep_trace {
            self.kept_trace.extend_from_slice(&self.words[self.words_taken..]);
        }
        self.words_taken = 0;
        self.words.clear();
    }
    fn check_node(&mut self, at: NodeIndex) {
        let Some(node) = self.hosts.get(usize::from(at.0)).and_then(|host| host.node.as_ref()) else {
            return;
        };
        // Structures are checked now and then, bounds always.
        if self.events.is_multiple_of(256)
            && let Err(broken) = node.check()
        {
            let text = format!("{at}: not so: {broken}");
            self.violations.push(Violation { checker: Checker::Invariant, at: self.now, text });
        }
        let beyond = node.shards().iter().find_map(|shard| bounds::load(at, shard.load(), self.now));
        self.violations.extend(beyond);
    }
    /// Ends the gathering of events, so that all of them can be taken.
    pub fn seal(&mut self) {
        self.fold();
    }
    /// The true Unix time, in milliseconds.
    pub fn true_ms(&self) -> u64 {
        WALL_AT_START_MS + self.now.as_millis()
    }
}

fn received(id: u64, from: NodeIndex, to: NodeIndex, message: &PeerMessage) -> [u32; 8] {
    let [low, high] = split(id);
    let [kind, bytes, op_low, op_high] = message.traced();
    [low, high, u32::from(from.0), u32::from(to.0), kind, bytes, op_low, op_high]
}

fn lost(id: u64, from: NodeIndex, to: NodeIndex, reason: u32) -> [u32; 5] {
    let [low, high] = split(id);
    [low, high, u32::from(from.0), u32::from(to.0), reason]
}
