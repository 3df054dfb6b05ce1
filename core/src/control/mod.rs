//! The control plane of a node: it knows who is a member, who answers, and which topology is decided.
//!
//! `control` knows no keys. It publishes an immutable [`View`], and shards know the cluster only through the
//! latest one. State that must survive a restart leaves through [`Output::Persist`] and comes back in
//! [`Kept`].
//!
//! ```text
//!   probes ─▶ detection ─┐                         ┌─▶ View
//!    joins ──────────────┼─▶ planning ─▶ consensus ┤
//! requests ──────────────┤                         └─▶ fetched by all others
//!   starts ─▶ recovery ──┘
//! ```
//!
//! Each line of this list imports only those before it, which `tests/tidy` checks:
//!
//! - `config`, `output`, `outbox` and `durable_state` are shared by all parts;
//! - `detection` finds out which members answer;
//! - `consensus` votes on the next topology, and holds the decided one;
//! - `planning` collects requests, and computes the next topology from them;
//! - `recovery` finds old copies of folders and forked clusters, and founds a cluster from survivors;
//! - `input`, `snapshot` and `spread` are what the driver hands in and reads.
//!
//! [`Control`] stands above them and routes: it passes each input to the part that decides about it, then
//! turns what the parts want into outputs. This file has its inputs and outputs, and `decision` leads from a
//! request to a topology in force.

mod config;
mod durable_state;
mod outbox;
mod output;

mod detection;

mod consensus;

mod planning;

mod recovery;

mod input;
mod snapshot;
mod spread;

mod decision;

pub use config::{Birth, Config, Start};
pub use detection::suspicions::{REPORTERS_NEEDED, Suspected};
pub use input::Input;
pub use output::{Destination, Notice, Output};
pub use planning::assignment::{Assigned, Assignment};
pub use planning::departure::{Basis, Departure, DeparturePlan, Leave, Obstacle};
pub use planning::forecast::DiskForecast;
pub use planning::keyspaces::{KEYSPACE_COUNT_MAX, KeyspaceRequest};
pub use planning::newcomers::CALL_OFF_SECONDS;
pub use planning::protocol_gate::Greeted;
pub use planning::setting::Setting;
pub use planning::users::UsersRequest;
pub use recovery::first_start::FirstStart;
pub use recovery::founding::{Founding, FoundingError};
pub use recovery::loss::{Dropped, Histories, Loss};
pub use snapshot::{MemberSnapshot, Snapshot};
pub use spread::Spread;

use crate::base::{Bug, Epoch, Kept, MemberId, Micros, Now, Order, PartitionId, Random, Reader};
use crate::message::{ControlMessage, Header, JoinRequest, Word};
use crate::register::{Answer, Proposal, Proposer};
use crate::ring::{
    Disks, Folder, Liveness, Member, Report, ShardUse, ShardingRequest, SlotMap, Topology, View, fence,
};
use alloc::{format, string::String, sync::Arc, vec, vec::Vec};
use bytes::Bytes;
use consensus::acceptor::TopologyAcceptor;
use consensus::behind::Arrivals;
use consensus::decided::{Current, Learned, encoded, number_in};
use consensus::fetcher::Fetcher;
use detection::detector::Detector;
use durable_state::{
    DurableState, SLOT_ACCEPTOR, SLOT_FORMER_TOPOLOGY, SLOT_INCARNATION, SLOT_STARTS, SLOT_TOPOLOGY, Wanted,
};
use outbox::Outbox;
use planning::admission::Admission;
use planning::away::AwayCheck;
use planning::inheritance::Inheritance;
use planning::learners::Learners;
use planning::newcomers::Joins;
use planning::protocol_gate::ProtocolGate;
use planning::refill::{AwayTimer, Refill};
use planning::repeated::Repeated;
use planning::reports::Reports;
use planning::room::Room;
use planning::schedule::Schedule;
use planning::sharding::PauseTimer;
use recovery::conflicts::Conflicts;
use recovery::folder_check::FolderCheck;
use recovery::introductions::Introductions;
use recovery::starts::Starts;

/// The shortest pause of a proposer after a higher ballot has displaced it.
const PROPOSER_PAUSE: Micros = Micros::from_millis(60);
/// A wake-up that comes so much later than it was wanted means that this node stood still.
const STALL: Micros = Micros::from_millis(250);

/// The control plane of one node.
#[derive(Debug, Clone)]
pub struct Control {
    config: Config,
    out: Outbox,
    durable: DurableState,
    /// The topology in force here, once there is one.
    current: Option<Current>,
    /// A newer topology on its way to the disk. It comes into force when it is durable.
    learned: Option<Learned>,
    arrivals: Arrivals,
    detector: Detector,
    acceptor: TopologyAcceptor,
    proposer: Proposer<Bytes>,
    admission: Admission,
    joins: Joins,
    learners: Learners,
    room: Room,
    departures: Repeated<Departure>,
    assignments: Repeated<Assignment>,
    keyspaces: Repeated<KeyspaceRequest>,
    users: Repeated<UsersRequest>,
    settings: Repeated<(Epoch, Setting)>,
    sharding: Repeated<(Epoch, ShardingRequest)>,
    pause_timer: PauseTimer,
    /// Members that say that their folders were put back, each with the start in which it found that out.
    put_back: Repeated<(MemberId, u64)>,
    /// The members that have worked with such an old copy.
    misled: Repeated<MemberId>,
    accepted_loss: Repeated<()>,
    folder: FolderCheck,
    away: AwayCheck,
    away_timer: AwayTimer,
    refill: Refill,
    gate: ProtocolGate,
    /// Settings that the recovered cluster has yet to take over from this node.
    inheritance: Option<Inheritance>,
    conflicts: Conflicts,
    introductions: Introductions,
    /// Partitions of which this node's shards have found a forked journal, sorted.
    forked: Vec<PartitionId>,
    reports: Reports,
    fetcher: Fetcher,
    random: Random,
    /// When a node that is no member asks again.
    join_at: Option<Micros>,
    schedule: Schedule,
    view: Option<Arc<View>>,
    /// The latest time seen.
    now: Micros,
    /// What the wall clock showed then.
    wall: Micros,
    /// When this node wanted to be woken.
    due: Option<Micros>,
    refused: Option<String>,
}

impl Control {
    /// Starts a control plane, which continues from the durable state in `kept` if there is any.
    pub fn new(now: Now, config: Config, kept: Kept) -> Control {
        let mut random = Random::named(config.entropy, "control");
        let detector = Detector::new(now.mono, random.fork("prober"), config.sabotage);
        let proposer = Proposer::new(random.fork("proposer"), PROPOSER_PAUSE);
        let starts = kept[usize::from(SLOT_STARTS)].as_deref().map(Starts::decode).transpose();
        let is_new = !Control::was_member(&kept);
        let record = starts.clone().ok().flatten().unwrap_or_default();
        let folder = FolderCheck::new(
            now.mono,
            record,
            is_new,
            Random::named(config.entropy, "folder"),
            config.sabotage,
        );
        let mut control = Control {
            out: Outbox::new(config.trace),
            durable: DurableState::new(),
            current: None,
            learned: None,
            arrivals: Default::default(),
            detector,
            acceptor: TopologyAcceptor::new(config.sabotage),
            proposer,
            admission: Admission::new(random.fork("admission"), config.sabotage),
            joins: Default::default(),
            learners: Learners::default(),
            room: Room::default(),
            departures: Repeated::default(),
            assignments: Repeated::default(),
            keyspaces: Repeated::default(),
            users: Repeated::default(),
            settings: Repeated::default(),
            sharding: Repeated::default(),
            pause_timer: PauseTimer::default(),
            put_back: Repeated::default(),
            misled: Repeated::default(),
            accepted_loss: Repeated::default(),
            folder,
            away: AwayCheck::default(),
            away_timer: AwayTimer::default(),
            refill: Refill::new(Random::named(config.entropy, "refill").next_u64()),
            gate: ProtocolGate::new(config.newest_protocol),
            inheritance: kept[usize::from(SLOT_FORMER_TOPOLOGY)].as_deref().and_then(Inheritance::read),
            conflicts: Conflicts::default(),
            introductions: Introductions::new(now.mono),
            forked: Vec::new(),
            reports: Reports::default(),
            fetcher: Fetcher::default(),
            random,
            join_at: None,
            schedule: Schedule::default(),
            view: None,
            now: now.mono,
            wall: now.wall,
            due: None,
            refused: None,
            config,
        };
        let starts = starts
            .map_err(|error| format!("the record of starts kept in this data dir cannot be read: {error}"));
        match starts.and_then(|_| control.restore(&kept)) {
            Ok(()) => control.begin(now.mono),
            Err(reason) => control.refuse(reason),
        }
        control.tick(now.mono);
        control.settle(now.mono);
        control
    }

    /// Whether `kept` is the state of a member. A node that has only asked to join has stored its
    /// incarnation, and may begin anew in any way.
    pub fn was_member(kept: &Kept) -> bool {
        kept[usize::from(SLOT_TOPOLOGY)].is_some()
    }

    /// The name of the member on `store` in the stored topology, if there is one.
    pub fn name_kept(kept: &Kept, store: u64) -> Option<String> {
        let members = Control::topology_kept(kept)?.members;
        members.into_iter().find(|member| member.store == store).map(|member| member.name)
    }

    /// The topology that was in force when the node last ran.
    pub fn topology_kept(kept: &Kept) -> Option<Topology> {
        Topology::decode(&mut Reader::new(kept[usize::from(SLOT_TOPOLOGY)].as_deref()?)).ok()
    }

    /// Whether that topology is of a cluster that stands in for one Redis.
    pub fn is_standalone(kept: &Kept) -> Option<bool> {
        Control::topology_kept(kept).map(|topology| topology.settings.standalone)
    }

    /// Builds the durable state of a member of format 1 with that topology. The simulator begins upgrades
    /// with it.
    pub fn keeping(topology: &Topology) -> Kept {
        let mut kept = Kept::default();
        kept[usize::from(SLOT_TOPOLOGY)] = Some(encoded(&Topology { protocol: 0, ..topology.clone() }));
        kept
    }

    /// Computes the cluster that a member would found under a new lineage, together with the members named in
    /// `keep`. `kept` is the member's durable state, and `store` is the number of its data folder.
    pub fn founding(
        kept: &Kept,
        store: u64,
        lineage: u64,
        keep: &[String],
    ) -> Result<Founding, FoundingError> {
        recovery::founding::found(kept, store, lineage, keep)
    }

    /// Computes the durable state of the first node of a cluster that is restored from a backup. `old` is
    /// the topology of the backup, and `store` is the number of the new data folder.
    #[cfg(feature = "std")]
    pub fn restored(old: Topology, store: u64, lineage: u64) -> Result<Kept, crate::ring::TopologyError> {
        recovery::restored::first_state(old, store, lineage)
    }

    /// Fills in this node's name and addresses if `kept` holds a restored topology, and says whether it does.
    #[cfg(feature = "std")]
    pub fn name_restored(kept: &mut Kept, config: &Config) -> bool {
        recovery::restored::fill_in_name(kept, config)
    }

    /// Continues from the durable state of an earlier run.
    fn restore(&mut self, kept: &Kept) -> Result<(), String> {
        let slot = |slot: u8| kept[usize::from(slot)].as_deref();
        let damaged = |what: &str, error| format!("the {what} kept in this data dir cannot be read: {error}");
        if let Some(bytes) = slot(SLOT_INCARNATION) {
            let mut r = Reader::new(bytes);
            self.detector.restore(r.u64().map_err(|error| damaged("incarnation", error))?);
        }
        if let Some(bytes) = slot(SLOT_ACCEPTOR) {
            let restored = TopologyAcceptor::restore(self.config.sabotage, bytes);
            self.acceptor = restored.map_err(|error| damaged("vote", error))?;
            self.proposer.on_round(self.acceptor.promised().round);
        }
        if let Some(bytes) = slot(SLOT_TOPOLOGY) {
            let topology =
                Topology::decode(&mut Reader::new(bytes)).map_err(|error| damaged("topology", error))?;
            let me = number_in(&self.config, &topology)?;
            let bytes = encoded(&topology);

            self.adopt(self.now, Learned { topology: Arc::new(topology), bytes, me, version: 0 });
        }
        Ok(())
    }

    fn begin(&mut self, now: Micros) {
        self.detector.begin(&mut self.durable);
        if self.current.is_some() {
            return;
        }
        match &self.config.start {
            Start::Join { .. } => self.join_at = Some(now),
            Start::Bootstrap(birth) => {
                let zone = self.config.zone.clone();
                let founder = Member { zone, ..self.config.join_request().member(MemberId(0)) };
                let topology = birth.topology(vec![founder], self.config.newest_protocol);
                match topology.check() {
                    Ok(()) => self.learn(topology),
                    Err(error) => self.refuse(format!("a cluster cannot be born like this: {error}")),
                }
            }
        }
    }

    /// Takes what happened.
    pub fn handle(&mut self, now: Now, input: Input) {
        let was_set = self.detector.was_clock_set(now);
        self.wall = now.wall;
        let now = now.mono.max(self.now);
        self.now = now;
        if self.refused.is_some() {
            return;
        }
        if let Some(length) = self.due.map(|due| now.since(due)).filter(|length| *length > STALL) {
            self.detector.on_stall(now);
            self.arrivals.on_stall(length);
        }
        if was_set {
            for member in self.detector.members() {
                self.folder.ask(now, member, &mut self.out);
            }
        }
        match input {
            Input::Message { from, message } => self.on_message(now, from, message),
            Input::Report(report) => self.on_report(now, report),
            Input::Persisted(ticket) => self.on_persisted(now, ticket),
            Input::Link { member, up } => self.on_link(now, member, up),
            Input::OlderMembers(members) => self.away_timer.set_older(members),
            Input::SawEpoch { from, epoch } => self.fetcher.want(epoch, from),
            Input::Depart(departure) => {
                self.departures.note(now, departure, |known, new| known.member == new.member);
                self.schedule.look_again(now);
            }
            Input::Assign(assignment) => {
                self.assignments.note(now, assignment, |known, new| new.replaces(known));
                self.schedule.look_again(now);
            }
            Input::AlterKeyspace(epoch, request) => {
                if self.current.as_ref().is_some_and(|it| fence::epoch(&it.topology) <= epoch) {
                    self.keyspaces.note(now, request, |known, new| known.keyspace.id == new.keyspace.id);
                    self.schedule.look_again(now);
                }
            }
            Input::SetUsers(request) => {
                self.users.note(now, request, |_, _| true);
                self.schedule.look_again(now);
            }
            Input::Set(epoch, setting) => {
                self.settings.note(now, (epoch, setting), |known, new| new.1.replaces(&known.1));
                self.schedule.look_again(now);
            }
            Input::Sharding(epoch, request) => {
                self.sharding.note(now, (epoch, request), |known, new| known.1 == new.1);
                self.schedule.look_again_by(now);
            }
            Input::AcceptLoss => {
                self.accept_loss(now);
                // Voters whose folders were put back vote only once they have heard of it.
                self.detector.members().for_each(|member| self.out.say(member, Word::AcceptLoss));
            }
            Input::Forked { partition, since } => self.on_forked(now, partition, since),
            Input::CaughtUp { epoch, groups } => self.on_shard_caught_up(now, epoch, groups),
            Input::AwaitsRefill(epoch) => {
                self.away.on_refill_wish(now, epoch);
                self.schedule.look_again(now);
            }
            Input::Damaged => {
                self.refill.on_damaged();
                self.schedule.look_again(now);
            }
            Input::Scrubbed { number, groups } => self.refill.on_scrubbed(number, groups),
            Input::Disk(report) => self.on_disk(now, report),
            Input::Written => self.folder.on_written(),
            Input::Compared { number, group } => {
                self.away.on_compared(number, group);
                self.schedule.look_again(now);
            }
            Input::Wake => {}
        }
        self.tick(now);
        self.settle(now);
    }

    /// What to do next; drain until `None`.
    pub fn poll(&mut self) -> Option<Output> {
        self.out.outputs.pop_front()
    }

    /// When to say [`Input::Wake`] if nothing else happens.
    pub fn wake_at(&self) -> Option<Micros> {
        self.due
    }

    /// The latest view published; `None` before the node is a member.
    pub fn view(&self) -> Option<&Arc<View>> {
        self.view.as_ref()
    }

    /// What is known of the members' disks.
    pub fn disks(&self) -> &Arc<Disks> {
        self.room.disks()
    }

    /// Returns a picture for status pages.
    pub fn snapshot(&self) -> Snapshot {
        let topology = self.current.as_ref().map(|current| &current.topology);
        let me = self.current.as_ref().map(|current| current.me);
        let partitions = || topology.into_iter().flat_map(|topology| &topology.partitions);
        let members = self.current.iter().flat_map(|current| {
            let members = current.topology.members.iter();
            members.map(|member| MemberSnapshot::new(self.now, member, current, &self.detector))
        });
        Snapshot {
            epoch: topology.map_or(Epoch(0), |topology| topology.epoch),
            lineage: topology.map_or(0, |topology| topology.lineage),
            me,
            name: self.config.name.clone(),
            incarnation: self.detector.incarnation(),
            health_score: self.detector.health(),
            members: members.collect(),
            joining: self.admission.names().map(String::from).collect(),
            voters: self.current.as_ref().map_or_else(Vec::new, |it| it.topology.voters()),
            protocol_waits_for: self.gate.awaited().collect(),
            moving_count: self.current.as_ref().map_or(0, |it| it.topology.moving_count()) as u32,
            releasing_count: partitions().filter(|state| !state.releasing.is_empty()).count() as u32,
            refused: self.refused.clone(),
        }
    }

    /// The newest decided topology, if this member has not stored it yet.
    pub fn unstored(&self) -> Option<&Arc<Topology>> {
        self.learned.as_ref().filter(|_| self.current.is_some()).map(|learned| &learned.topology)
    }

    /// Whether this node has failed to store that topology for a while.
    pub fn is_behind(&self) -> bool {
        self.arrivals.is_behind(self.now)
    }

    /// Whether this node asks to join, and no member has reached it at its address lately.
    pub fn is_uncalled(&self) -> bool {
        self.join_at.is_some() && self.learned.is_none() && self.joins.is_uncalled(self.now)
    }

    /// Takes the events since the last call.
    pub fn take_trace(&mut self) -> Vec<u32> {
        self.out.trace.take()
    }

    /// Appends those events to `words`.
    pub fn take_trace_into(&mut self, words: &mut Vec<u32>) {
        self.out.trace.take_into(words);
    }

    /// Starts or stops recording events.
    pub fn set_trace(&mut self, on: bool) {
        self.out.trace.set_on(on);
    }

    /// Whether the invariants hold.
    pub fn check(&self) -> Result<(), &'static str> {
        let Some(current) = &self.current else { return Ok(()) };
        current.topology.check().map_err(|broken| broken.0)?;
        if current.topology.member(current.me).is_none_or(|member| member.store != self.config.store) {
            return Err("a member of its own topology");
        }
        if self.detector.members().any(|id| id == current.me || current.topology.member(id).is_none()) {
            return Err("suspicions about the other members only");
        }
        if self.learned.as_ref().is_some_and(|learned| learned.topology.epoch <= current.topology.epoch) {
            return Err("what is learned is newer than what is in force");
        }
        Ok(())
    }

    fn on_message(&mut self, now: Micros, from: Option<MemberId>, message: ControlMessage) {
        match message {
            ControlMessage::Said { header, word } => {
                let is_impostor = from.is_some_and(|from| from != header.member);
                match word {
                    // A topology counts even from an unknown sender, which may be a member of that topology
                    // only. `learn` checks the lineage.
                    Word::Topology { bytes } if self.current.is_some() => self.on_topology(&bytes),
                    word if !is_impostor && self.hear(now, &header) => {
                        self.on_word(now, header.member, word);
                    }
                    // A former member says where it is now.
                    Word::Joining(request) if self.has_left(request.store) => {
                        self.on_join(now, request, false)
                    }
                    _ => {}
                }
            }
            ControlMessage::Introduction(other) => self.on_introduction(now, *other),
            ControlMessage::Join(request) => self.on_join(now, request, true),
            ControlMessage::Welcome { bytes } => self.on_topology(&bytes),
            ControlMessage::Refused { store, reason } => {
                // A refusal counts only if it names this store, and only while this node asks for something.
                let asks = self.join_at.is_some()
                    || self.has_moved()
                    || self.conflict_verdict() == Some(Folder::Replaced);
                if store == self.config.store && asks {
                    self.refuse(reason);
                }
            }
            ControlMessage::Who { nonce, reply_to, wants_zone } => {
                self.joins.on_called(now);
                let JoinRequest { name, store, peer, .. } = self.config.join_request();
                let zone = if wants_zone { self.config.zone.clone() } else { String::new() };
                self.write_to(reply_to, ControlMessage::Here { nonce, name, store, peer, zone });
            }
            ControlMessage::Here { nonce, store, peer, zone, .. } => self.on_here(nonce, store, &peer, zone),
        }
    }

    /// Takes in a header. Returns false if its sender is no member of this cluster, and must be ignored.
    fn hear(&mut self, now: Micros, header: &Header) -> bool {
        let Some(current) = &self.current else { return false };
        let (epoch, me) = (current.topology.epoch, current.me);
        if header.lineage != current.topology.lineage || header.member == me {
            return false;
        }
        let is_forked =
            current.ancestry.contradicts(header.epoch, header.hash) || self.conflicts.is_forked(header.store);
        if is_forked && !self.config.sabotage.is(Bug::ForkedTopologyAdopted) {
            return false;
        }
        let Some(member) =
            current.topology.member(header.member).filter(|member| member.store == header.store)
        else {
            // The sender is unknown. It may be a member of a newer topology, or of an older one.
            if header.epoch > epoch {
                self.fetcher.want(header.epoch, header.member);
            } else if let Some(former) = current.topology.former.iter().find(|it| it.store == header.store) {
                self.welcome(former.peer.clone()); // It has not heard that it has left.
            }
            return false;
        };
        self.admission.on_member_heard(member);
        self.conflicts.end(|conflict| conflict.peer == member.peer && header.epoch <= epoch);
        if header.epoch > epoch {
            self.on_newer(header);
        }
        if self.detector.on_header(now, header, &mut self.random, &mut self.durable, &mut self.out) {
            self.schedule.look_again(now);
        }
        true
    }

    fn on_disk(&mut self, now: Micros, report: ShardUse) {
        let Some(current) = &self.current else { return };
        if self.room.on_shard(report, current) {
            self.schedule.look_again(now);
        }
        if let Some(disk) = self.room.news_for_all(now, current) {
            self.detector.members().for_each(|member| self.out.say(member, Word::Disk(disk.clone())));
        }
    }

    fn on_word(&mut self, now: Micros, from: MemberId, word: Word) {
        match word {
            Word::Gossip => {}
            Word::Probe { nonce, incarnation, suspected } => {
                self.detector.refute(
                    incarnation,
                    suspected,
                    &mut self.random,
                    &mut self.durable,
                    &mut self.out,
                );
                let wall_ms = self.wall.as_millis();
                self.out.say(from, Word::Clock { nonce, wall_ms });
                self.out.say(from, Word::Ack { nonce });
                if let Some(disk) = self.current.as_ref().and_then(|it| self.room.news_for(now, from, it)) {
                    self.out.say(from, Word::Disk(disk));
                }
            }
            Word::Clock { nonce, wall_ms } => {
                self.detector.on_clock(self.time(now), from, nonce, wall_ms, &mut self.out)
            }
            Word::Ack { nonce } => self.detector.on_ack(now, from, nonce, &mut self.out),
            Word::ProbeFor { nonce, target } if self.is_me(target) => {
                self.out.say(from, Word::ProbedFor { nonce, target, alive: true });
            }
            Word::ProbeFor { nonce, target } => {
                self.detector.on_probe_for(now, (from, nonce), target, &mut self.out)
            }
            Word::ProbedFor { nonce, target, alive } => {
                self.detector.on_probed_for(from, nonce, target, alive);
            }
            Word::Fetch { have } => self.on_fetch(from, have),
            Word::Topology { .. } => {} // Taken before the header is looked at.
            Word::Prepare { epoch, ballot } => self.on_prepare(now, from, epoch, ballot),
            Word::Promise { ballot, accepted, .. } => {
                let accepted = accepted.map(|(ballot, value)| Proposal { ballot, step: 0, value });
                self.on_answer(now, from, Answer::Promise { ballot, accepted });
            }
            Word::Accept { epoch, ballot, bytes } => {
                self.on_accept(now, from, epoch, Proposal { ballot, step: 0, value: bytes });
            }
            Word::Accepted { ballot, .. } => {
                self.on_answer(now, from, Answer::Accepted { ballot, step: 0 });
            }
            Word::Reject { ballot, promised, .. } => {
                self.on_answer(now, from, Answer::Reject { ballot, promised });
            }
            Word::Reports(reports) => self.on_reports(now, from, &reports),
            Word::Joining(request) => self.on_join(now, request, false),
            Word::Start { nonce, sent, mark } => {
                let mark = self.folder.on_asked(now, from, mark, &mut self.out);
                self.out.say(from, Word::StartKnown { nonce, sent, wall_ms: self.wall.as_millis(), mark });
            }
            Word::StartKnown { nonce, sent, wall_ms, mark } if self.folder.has_asked(nonce) => {
                self.detector.read_clock(self.time(now), from, wall_ms, sent, &mut self.out);
                if self.folder.on_answer(now, from, mark, &mut self.out) {
                    self.schedule.look_again(now);
                }
            }
            Word::StartKnown { .. } => {}
            Word::PutBack { start, misled } => self.on_put_back(now, from, start, &misled),
            Word::AcceptLoss => self.accept_loss(now),
            Word::CaughtUp { epoch } => self.on_caught_up(now, from, epoch),
            Word::Disk(disk) => self.room.on_member(from, disk),
            Word::AskHealth(question) => self.out.say(from, self.refill.on_question(from, question)),
            Word::Health(question, health) => {
                self.refill.on_answer(from, question, health);
                self.schedule.look_again(now);
            }
        }
    }

    fn on_link(&mut self, now: Micros, member: MemberId, up: Option<Greeted>) {
        if !self.detector.members().any(|id| id == member) {
            return;
        }
        if let Some(greeted) = up {
            self.gate.on_hello(greeted);
            self.detector.on_link_up(member);
            // A machine that was restored with its memory does not start, but it connects again.
            self.folder.ask(now, member, &mut self.out);
            self.introduce_to(member);
        } else {
            self.detector.on_link_down(now, member);
        }
        self.detector.probe(now, member, &mut self.out);
    }

    fn on_report(&mut self, now: Micros, report: Report) {
        if let Some(current) = &self.current {
            self.reports.on_own(now, report, current.me, &current.topology);
        }
    }

    fn on_persisted(&mut self, now: Micros, ticket: u64) {
        self.durable.on_persisted(ticket);
        self.acceptor.release(&self.durable, &mut self.out);
        self.folder.on_persisted(now, &self.durable, &mut self.out);
        let stored = self.durable.durable_version(SLOT_TOPOLOGY);
        if let Some(learned) = self.learned.take_if(|learned| learned.version <= stored) {
            if let Some(current) = &self.current {
                self.joins.report_called_off(&current.topology, &learned.topology, &mut self.out);
            }
            self.adopt(now, learned);
            self.announce();
        }
    }

    /// Does whatever is due.
    fn tick(&mut self, now: Micros) {
        if self.join_at.is_some_and(|at| at <= now) {
            self.ask_to_join(now);
        }
        if self.current.is_some() {
            if self.detector.tick(self.time(now), &mut self.random, &mut self.out) {
                self.schedule.look_again(now);
            }
            let is_down = |id| self.detector.is_down(id);
            let is_silent = |id| self.detector.is_silent(now, id);
            self.folder.tick(now, (is_silent, is_down), &mut self.durable, &mut self.out);
            self.watch_refills(now);
            self.introduce_if_due(now);
            self.fetch(now);
            self.tell_reports(now);
            self.ask_again(now);
            self.consider(now);
        }
    }

    /// Turns what the parts want into outputs. The view goes first, because the driver must know a new member
    /// before it can send to it.
    fn settle(&mut self, now: Micros) {
        self.publish(now);
        loop {
            let words = core::mem::take(&mut self.out.words);
            if words.is_empty() {
                break;
            }
            for (to, word) in words {
                self.send(now, to, word);
            }
            // An attempt may have ended by this node's own vote: the next one does not wait.
            self.consider(now);
        }
        while let Some(wanted) = self.durable.poll(now) {
            let Wanted { ticket, slot, bytes } = wanted;
            self.out.outputs.push_back(Output::Persist { ticket, slot, bytes });
        }
        self.due = self.next_due();
    }

    fn send(&mut self, now: Micros, to: MemberId, word: Word) {
        if self.is_me(to) {
            return self.on_word(now, to, word);
        }
        let Some(header) = self.header(now, to) else { return };
        let message = ControlMessage::Said { header, word };
        let Some(current) = &self.current else { return };
        // It takes a majority to note new addresses: when most members have moved, they must be heard at
        // these before that.
        let moved = self.admission.moved(now, &current.topology).find(|(member, _)| *member == to);
        let to = moved.map_or(Destination::Member(to), |(_, peer)| Destination::Address(peer.into()));
        self.out.outputs.push_back(Output::Send { to, message });
    }

    /// Builds the header of a message to a member. Returns `None` while this node is no member itself.
    fn header(&mut self, now: Micros, to: MemberId) -> Option<Header> {
        let current = self.current.as_ref()?;
        let (news, suspicions) = self.detector.gossip_for(now, to);
        Some(Header {
            lineage: current.topology.lineage,
            member: current.me,
            store: self.config.store,
            incarnation: self.detector.incarnation(),
            epoch: current.topology.epoch,
            hash: current.ancestry.hash,
            news,
            suspicions,
        })
    }

    fn write_to(&mut self, address: String, message: ControlMessage) {
        self.out.outputs.push_back(Output::Send { to: Destination::Address(address), message });
    }

    /// Makes a new view if anything in it has changed.
    fn publish(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        let liveness: Vec<(MemberId, Liveness)> = self.detector.suspicions().doubted(now).collect();
        let forked = current.topology.members.iter().filter(|it| self.conflicts.is_forked(it.store));
        let mut unchecked: Vec<MemberId> = self.folder.awaited().chain(forked.map(|it| it.id)).collect();
        unchecked.order();
        unchecked.dedup();
        let mut put_back: Vec<MemberId> =
            self.put_back.requested(now).into_iter().map(|(member, _)| member).collect();
        put_back.retain(|member| *member != current.me);
        put_back.order();
        let mut misled = self.misled.requested(now);
        misled.order();
        let mut unreachable: Vec<MemberId> =
            self.detector.unreachable().chain(put_back.iter().copied()).collect();
        if self.folder.state() != Folder::Unchecked {
            unreachable.extend_from_slice(&unchecked);
        }
        unreachable.order();
        unreachable.dedup();
        let (topology, me, returns) = (current.topology.clone(), current.me, self.detector.returns());
        let mut view = View {
            topology,
            me,
            liveness,
            unreachable,
            clocks_ahead: self.detector.clocks().too_far_ahead(),
            returns,
            clocks: self.detector.clocks().offsets_ms().collect(),
            round_trips: self.detector.round_trips().of_far_members().collect(),
            folder: match (self.conflict_verdict(), self.folder.state()) {
                (None, Folder::Current) if self.inheritance.is_some() => Folder::Unchecked,
                (verdict, folder) => verdict.unwrap_or(folder),
            },
            conflicts: self.conflicts.all(),
            unchecked,
            put_back,
            misled,
            emptied: self.admission.emptied(now, &current.topology),
            unreached: self.admission.unreached(now),
            behind: self.detector.suspicions().before(self.arrivals.overdue()),
            comparison: self.away.comparison(now),
            refill: self.refill.status(now, current, |id| self.detector.is_down(id)),
            lagging: self.lagging(current),
            slot_map: self.view.as_ref().and_then(|view| view.slot_map.clone()),
        };
        let now = self.time(now);
        if !view.clocks_ahead.is_empty() && view.own_clock_error_ms(now).is_some() {
            view.clocks_ahead.clear(); // It is this node's clock that is behind.
        }
        // Shared topologies are compared by their addresses.
        if self.view.as_deref() != Some(&view) {
            if let Some(address) = &self.config.listen_cluster {
                let map = SlotMap::new(&view, address, view.slot_map.as_deref(), self.config.entropy);
                if view.slot_map.as_deref() != Some(&map) {
                    view.slot_map = Some(Arc::new(map));
                }
            }
            let view = Arc::new(view);
            self.view = Some(view.clone());
            self.out.outputs.push_back(Output::View(view));
        }
    }

    /// See [`View::lagging`]. A member leaves only when all others have adopted its last moves, so after that
    /// none lags.
    fn lagging(&self, current: &Current) -> Vec<(MemberId, Epoch)> {
        if self.config.listen_cluster.is_none() || self.refused.is_some() {
            return Vec::new();
        }
        let others = current.topology.cluster_ports.iter().filter(|(id, _)| *id != current.me);
        let epochs = others.map(|(id, _)| (*id, self.detector.suspicions().epoch_of(*id)));
        epochs.filter(|(_, epoch)| *epoch < current.topology.epoch).collect()
    }

    /// The newest topology that this node has, in force or not yet.
    fn newest_epoch(&self, current: &Current) -> Epoch {
        self.learned.as_ref().map_or(current.topology.epoch, |learned| learned.topology.epoch)
    }

    /// Pairs a monotonic time with the latest reading of the wall clock.
    fn time(&self, mono: Micros) -> Now {
        Now { mono, wall: self.wall }
    }

    fn refuse(&mut self, reason: String) {
        self.refused = Some(reason.clone());
        self.join_at = None;
        self.out.notice(Notice::Refused(reason));
    }

    fn next_due(&self) -> Option<Micros> {
        if self.refused.is_some() {
            return None;
        }
        let mut due: Vec<Micros> = [self.join_at, self.durable.wake_at()].into_iter().flatten().collect();
        if let Some(current) = &self.current {
            due.push(self.detector.wake_at());
            due.extend(self.folder.wake_at());
            due.extend(self.introductions.wake_at(self.now, &self.folder, &self.detector));
            due.extend(self.fetcher.wake_at(self.newest_epoch(current)));
            due.extend(self.reports.wake_at());
            due.extend(self.refill.wake_at());
            due.extend(self.proposer.wake_at());
            due.extend(self.schedule.wake_at(self.proposer.is_busy()));
        }
        due.into_iter().min()
    }
}

#[cfg(test)]
mod tests;
