//! One node: its control plane and its shards, composed.
//!
//! Nothing is decided here. A [`Node`] moves values between its machines and out to its driver. The simulator and the
//! page drive a [`Node`]; the native server moves the same values between threads. Both ask `route` where a value goes.

mod route;

mod coverage;
mod master;
mod outage;
mod picture;
mod preflight;
mod problems;
mod readiness;
mod remedy;

pub use coverage::Coverage;
pub use master::{Candidate, choose_master, is_clock_off};
pub use outage::Outage;
pub use picture::{
    ClusterPicture, CopyPicture, HintPicture, KeyPicture, KeyspacePicture, NodePicture, NodeSummary, Places,
    RepairPicture, RequestCounts, SeenPicture, SiblingPicture, Suspicion, TreePicture, WalkStep, actor_name,
    actors, dot_text, key_picture, node_picture, suspicions,
};
pub use preflight::{Preflight, Tally};
pub use problems::{
    CATCHING_UP_SECONDS, Code, Disk, Facts, Problem, Severity, Unanswering, mode_of, problems,
};
pub use readiness::{Links, why_unavailable, why_unready};
pub use remedy::Remedy;
pub use route::{Wanted, deliver, shard_of, told, wanted};

use crate::base::{KeyspaceId, MemberId, Micros, Now, PartitionId, ShardIndex};
use crate::control::{self, Assignment, Control, Departure, Destination, Notice};
use crate::data::{self, Reply, Request, RequestId, Shard, Standing, Work, WorkDone};
use crate::lsm;
use crate::message::{JournalPacket, PeerMessage};
use crate::ring::{ShardingRequest, View};
use crate::value::Difference;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::{format, string::String, sync::Arc, vec::Vec};

/// What happened.
#[derive(Debug, Clone)]
pub enum Input {
    /// A client asks.
    Request {
        /// Names it.
        id: RequestId,
        /// What it asks.
        request: Request,
    },
    /// A client is gone, with requests out: all from the first to the last.
    HungUp {
        /// The lowest id among them.
        first: RequestId,
        /// The highest id among them, inclusive.
        last: RequestId,
    },
    /// A message came; `from` is `None` when its sender is no member.
    Message {
        /// Who sent it.
        from: Option<MemberId>,
        /// What it says.
        message: PeerMessage,
    },
    /// The connection to a member works, or broke.
    Link {
        /// Whose.
        member: MemberId,
        /// What its hello has said, if it works.
        up: Option<control::Greeted>,
    },
    /// An operator requests that a member leaves. To be repeated until the topology shows it.
    Depart(Departure),
    /// An operator requests this of a member. To be repeated likewise.
    Assign(Assignment),
    /// An operator creates or alters a keyspace. To be repeated likewise.
    AlterKeyspace(control::KeyspaceRequest),
    /// An operator changes a setting of the cluster. To be repeated likewise.
    Set(control::Setting),
    /// An operator shards a keyspace, or takes that back. To be repeated likewise.
    Sharding(ShardingRequest),
    /// An operator accepts that acknowledged writes may be lost. To be repeated likewise.
    AcceptLoss,
    /// See [`Shard::want_feed`].
    WantFeed,
    /// A shard's log write ended.
    Log(ShardIndex, lsm::LogDone),
    /// A shard's log sync ended.
    LogSync(ShardIndex, lsm::LogSyncDone),
    /// A shard's work ended.
    Work(ShardIndex, u64, WorkDone),
    /// A shard's job ended.
    Job(ShardIndex, data::StepJob),
    /// Time passed.
    Wake,
}

/// What is to be done.
#[derive(Debug, Clone)]
pub enum Output {
    /// Answer a client.
    Reply {
        /// Which request.
        id: RequestId,
        /// What.
        reply: Reply,
    },
    /// Send this; it may get lost.
    Send {
        /// To whom.
        to: Destination,
        /// What.
        message: PeerMessage,
    },
    /// Write a shard's log; `is_synced` says whether that waits for the disk.
    Log {
        /// Whose.
        shard: ShardIndex,
        /// Everything that is queued for the log, as one write.
        write: lsm::LogWrite,
        /// Whether it waits for the disk.
        is_synced: bool,
    },
    /// Sync a shard's log.
    LogSync {
        /// Whose.
        shard: ShardIndex,
        /// Covers all that is written and not yet durable.
        sync: lsm::LogSync,
    },
    /// Run a shard's work.
    Work {
        /// Whose.
        shard: ShardIndex,
        /// Comes back.
        id: u64,
        /// What to run.
        work: Work,
    },
    /// Call [`Node::make_steps`] for this shard.
    MakeSteps(ShardIndex),
    /// Call [`Node::run_job`], and then hand it back as [`Input::Job`].
    Job(ShardIndex, data::StepJob),
    /// What a shard tells after [`Input::WantFeed`].
    Feed(ShardIndex, data::Feed),
    /// See [`data::Output::Difference`].
    Difference(KeyspaceId, Box<Difference>),
    /// For the operator's log.
    Notice(Notice),
}

/// One node: a control plane and its shards, driven as one machine.
#[derive(Debug, Clone)]
pub struct Node {
    now: Now,
    control: Control,
    shards: Vec<Shard>,
    out: VecDeque<Output>,
}

impl Node {
    /// Composes machines that were opened one by one, in order of their index.
    pub fn new(now: Now, control: Control, shards: Vec<Shard>) -> Node {
        Node { now, control, shards, out: VecDeque::new() }
    }
    /// Takes what happened.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.now = now;
        match input {
            Input::Request { id, request } => {
                let shard = shard_of(&request, self.view().map(|view| &**view), self.shards.len() as u8);
                self.shard(shard, data::Input::Request { id, request });
            }
            Input::HungUp { first, last } => {
                for shard in &mut self.shards {
                    shard.handle(now, data::Input::HungUp { first, last });
                }
            }
            Input::Message { from, message } => self.on_message(from, message),
            Input::Link { member, up } => self.control.handle(now, control::Input::Link { member, up }),
            Input::Depart(departure) => self.control.handle(now, control::Input::Depart(departure)),
            Input::Assign(assignment) => self.control.handle(now, control::Input::Assign(assignment)),
            Input::AlterKeyspace(request) => {
                let epoch = self.view().map(|view| view.topology.epoch).unwrap_or_default();
                self.control.handle(now, control::Input::AlterKeyspace(epoch, request));
            }
            Input::Set(setting) => {
                let epoch = self.view().map(|view| view.topology.epoch).unwrap_or_default();
                self.control.handle(now, control::Input::Set(epoch, setting));
            }
            Input::Sharding(request) => {
                let epoch = self.view().map(|view| view.topology.epoch).unwrap_or_default();
                self.control.handle(now, control::Input::Sharding(epoch, request));
            }
            Input::AcceptLoss => self.control.handle(now, control::Input::AcceptLoss),
            Input::WantFeed => self.shards.iter_mut().for_each(|shard| shard.want_feed(now)),
            Input::Log(shard, done) => self.shard(shard, data::Input::Log(done)),
            Input::LogSync(shard, done) => self.shard(shard, data::Input::LogSync(done)),
            Input::Job(shard, job) => self.shard(shard, data::Input::Job(job)),
            Input::Work(shard, id, done) => self.shard(shard, data::Input::Work { id, done }),
            Input::Wake => {
                let is_due = |at: Option<Micros>| at.is_some_and(|at| at <= now.mono);
                if is_due(self.control.wake_at()) {
                    self.control.handle(now, control::Input::Wake);
                }
                for shard in &mut self.shards {
                    if is_due(shard.wake_at()) {
                        shard.handle(now, data::Input::Wake);
                    }
                }
            }
        }
    }
    /// See [`Shard::confirm_clock`].
    pub fn confirm_clock(&mut self, time: Micros) {
        self.shards.iter_mut().for_each(|shard| shard.confirm_clock(time));
    }
    /// See [`Shard::make_steps`].
    pub fn make_steps(&mut self, index: ShardIndex, tools: &mut data::Tools<'_>) {
        if let Some(shard) = self.shards.get_mut(usize::from(index.0)) {
            shard.make_steps(self.now, tools);
        }
    }
    /// [`Shard::run_job`], here and now.
    pub fn run_job(&mut self, index: ShardIndex, job: data::StepJob, tools: data::Tools<'_>) -> Micros {
        Shard::run_job(job, &mut |work| work(&mut self.shards[usize::from(index.0)]), tools)
    }
    fn shard(&mut self, index: ShardIndex, input: data::Input) {
        let now = self.now;
        if let Some(shard) = self.shards.get_mut(usize::from(index.0)) {
            shard.handle(now, input);
        }
    }
    fn on_message(&mut self, from: Option<MemberId>, message: PeerMessage) {
        match (message, from) {
            (PeerMessage::Control(message), from) => {
                self.control.handle(self.now, control::Input::Message { from, message });
            }
            (PeerMessage::Data { partition, message }, Some(from)) => {
                deliver(from, partition, message, self.shards.len() as u8, |index, input| {
                    self.shard(index, input)
                });
            }
            _ => {} // Only members speak about data.
        }
    }
    /// What to do next; drain until `None`.
    pub fn poll(&mut self) -> Option<Output> {
        while self.out.is_empty() {
            if !self.pump() {
                return None;
            }
        }
        self.out.pop_front()
    }
    /// Moves what the machines have put out; `false` if there was nothing.
    fn pump(&mut self) -> bool {
        let mut has_moved = false;
        while let Some(output) = self.control.poll() {
            has_moved = true;
            self.on_control(output);
        }
        for index in 0..self.shards.len() {
            while let Some(output) = self.shards[index].poll() {
                has_moved = true;
                // The log write of this turn is to cover the steps.
                let makes_steps = matches!(output, data::Output::MakeSteps);
                self.on_shard(ShardIndex(index as u8), output);
                if makes_steps {
                    break;
                }
            }
        }
        has_moved
    }
    fn on_control(&mut self, output: control::Output) {
        match wanted(output) {
            Wanted::View(view) => {
                for shard in &mut self.shards {
                    shard.handle(self.now, data::Input::View(view.clone()));
                }
            }
            Wanted::Shard(shard, input) => self.shard(shard, input),
            Wanted::Send(to, message) => {
                self.out.push_back(Output::Send { to, message: PeerMessage::Control(message) });
            }
            Wanted::Notice(notice) => self.out.push_back(Output::Notice(notice)),
        }
    }
    fn on_shard(&mut self, shard: ShardIndex, output: data::Output) {
        match output {
            data::Output::Reply { id, reply } => self.out.push_back(Output::Reply { id, reply }),
            data::Output::Send { to, partition, message } => {
                let (to, message) = (Destination::Member(to), PeerMessage::Data { partition, message });
                self.out.push_back(Output::Send { to, message });
            }
            data::Output::Log { write, is_synced } => {
                self.out.push_back(Output::Log { shard, write, is_synced });
            }
            data::Output::LogSync(sync) => self.out.push_back(Output::LogSync { shard, sync }),
            data::Output::Work { id, work } => self.out.push_back(Output::Work { shard, id, work }),
            data::Output::MakeSteps => self.out.push_back(Output::MakeSteps(shard)),
            data::Output::Job(job) => self.out.push_back(Output::Job(shard, job)),
            // Whoever drives a node by itself sees its disk by itself.
            data::Output::Unreadable { .. } => {}
            // Only a server has a slow log.
            data::Output::Long(_) => {}
            data::Output::Feed(feed) => self.out.push_back(Output::Feed(shard, feed)),
            data::Output::Relay(to, relay) => self.shard(to, data::Input::Relay(relay)),
            data::Output::Difference(keyspace, difference) => {
                self.out.push_back(Output::Difference(keyspace, difference))
            }
            data::Output::Control(word) => self.control.handle(self.now, told(word)),
        }
    }
    /// When to say [`Input::Wake`] if nothing else happens.
    pub fn wake_at(&self) -> Option<Micros> {
        self.shards.iter().filter_map(Shard::wake_at).chain(self.control.wake_at()).min()
    }
    /// Which of its machines want to be woken by `now`: for whoever finds out that one of them is never content.
    pub fn due(&self, now: Micros) -> String {
        let is_due = |at: Option<Micros>| at.is_some_and(|at| at <= now);
        let mut names = Vec::new();
        if is_due(self.control.wake_at()) {
            names.push(String::from("control"));
        }
        for (index, shard) in self.shards.iter().enumerate().filter(|(_, shard)| is_due(shard.wake_at())) {
            names.push(format!("shard {index} ({:?})", shard.load()));
        }
        names.join(", ")
    }
    /// The latest view; `None` before the node is a member.
    pub fn view(&self) -> Option<&Arc<View>> {
        self.control.view()
    }

    /// What its shards still lack.
    pub fn standing(&self) -> Standing {
        Standing::of_node(self.shards.iter().map(Shard::standing))
    }

    /// Whether it is ready, as far as that does not depend on its connections.
    pub fn is_ready(&self) -> bool {
        self.view().is_some_and(|view| why_unready(view, Links::default(), &self.standing()).is_none())
    }

    /// Its control plane.
    pub fn control(&self) -> &Control {
        &self.control
    }
    /// Its shards, in order.
    pub fn shards(&self) -> &[Shard] {
        &self.shards
    }
    /// Its shards, for the responder of a backup. The node may have outputs afterwards.
    pub fn shards_mut(&mut self) -> &mut [Shard] {
        &mut self.shards
    }
    /// Takes the events of all machines since the last call, control first.
    pub fn take_trace(&mut self, words: &mut Vec<u32>) {
        self.control.take_trace_into(words);
        for shard in &mut self.shards {
            shard.take_trace_into(words);
        }
    }
    /// See [`Shard::tap_journals`].
    pub(crate) fn tap_journals(&mut self) -> Vec<(PartitionId, JournalPacket)> {
        self.shards.iter_mut().flat_map(Shard::tap_journals).collect()
    }
    /// Whether the invariants of all machines hold.
    pub fn check(&self) -> Result<(), &'static str> {
        self.control.check()?;
        self.shards.iter().try_for_each(Shard::check)
    }
}
