//! The checkers that watch every run, and what each of them is shown.

use super::bounds;
use super::clocks::{ClocksAhead, judge_removals};
use super::control::ControlChecker;
use super::counts::Check;
use super::findings::Findings;
use super::gate::GateChecker;
use super::held::HeldChecker;
use super::kept::Kept;
use super::keys::KeyCheckers;
use super::moves::MoveChecker;
use super::paxos::PaxosChecker;
use super::progress::Progress;
use super::quorum::Needed;
use super::refills::RefillChecker;
use super::remembered::RememberedChecker;
use super::sharding::ShardingChecker;
use super::told::{Told, judge_false_alarm, may_cause_alarm};
use crate::base::trace::{Kind, records};
use crate::base::{Epoch, MemberId, Micros, PartitionId};
use crate::control::Destination;
use crate::message::{JournalPacket, PeerMessage};
use crate::ring::Mode;
use crate::sim::cluster::Cluster;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{format, vec, vec::Vec};

/// A node checks its own structures after one in so many turns, because that is slow.
const SELF_CHECK_EVERY: u64 = 256;

#[derive(Debug)]
pub(crate) struct Checkers {
    pub keys: KeyCheckers,
    pub control: ControlChecker,
    pub held: HeldChecker,
    pub paxos: PaxosChecker,
    remembered: RememberedChecker,
    gate: GateChecker,
    refills: RefillChecker,
    pub moves: MoveChecker,
    pub clocks_ahead: ClocksAhead,
    /// Only a script that demands progress has this checker.
    pub progress: Option<Progress>,
    /// Only a script that shards a keyspace has this one.
    pub sharding: Option<ShardingChecker>,
    /// Only a script that mounts folders has these.
    pub folders: Option<(Told, Kept)>,
    /// By host: the epoch under which it was last looked at.
    seen_epochs: Vec<Epoch>,
    expects_alarms: bool,
    turn_count: u64,
}

impl Checkers {
    pub fn new(options: &Options, script: &Script) -> Checkers {
        let mounts_folders = script.has(|action| matches!(action, Action::Mount(..)));
        Checkers {
            keys: KeyCheckers::new(options),
            control: ControlChecker::default(),
            held: HeldChecker::default(),
            paxos: PaxosChecker::default(),
            remembered: RememberedChecker::default(),
            gate: GateChecker::default(),
            refills: RefillChecker::default(),
            moves: MoveChecker::default(),
            clocks_ahead: ClocksAhead::default(),
            progress: Progress::of(script),
            sharding: ShardingChecker::of(script),
            folders: mounts_folders.then(|| (Told::new(options), Kept::default())),
            seen_epochs: vec![Epoch(0); usize::from(options.node_count())],
            expects_alarms: script.has(may_cause_alarm),
            turn_count: 0,
        }
    }

    /// The world is about to carry out a line, which a guest may have added.
    pub fn on_line(&mut self, action: &Action, now: Micros) {
        self.expects_alarms |= may_cause_alarm(action);
        self.progress.iter_mut().for_each(|progress| progress.on_line(action, now));
    }

    pub fn on_sent(
        &mut self,
        cluster: &Cluster,
        findings: &mut Findings,
        [from, to]: [NodeIndex; 2],
        message: &PeerMessage,
    ) {
        self.held.on_sent(from, to, message, cluster.now);

        findings.extend(self.control.on_sent(from, message, cluster.now));
    }

    /// Judges what a node has said about journals during its turn.
    pub fn on_journal_messages(
        &mut self,
        cluster: &Cluster,
        findings: &mut Findings,
        at: NodeIndex,
        messages: &[(PartitionId, JournalPacket)],
    ) {
        let Some((node, view)) = cluster.node(at).and_then(|node| Some((node, node.view()?))) else { return };
        for (partition, message) in messages {
            for (check, verdict) in [
                (Check::Paxos, self.paxos.on_sent(view, *partition, message)),
                (Check::Remembered, self.remembered.on_sent(node, *partition, message)),
            ] {
                let verdict = verdict.map(|it| it.map_err(|what| format!("in {partition}, {at} {what}")));
                findings.judge(check, cluster.now, verdict);
            }
        }
    }

    /// Judges the events of a node's turn. Returns the hosts that it has marked down.
    pub fn on_trace(
        &mut self,
        cluster: &Cluster,
        findings: &mut Findings,
        at: NodeIndex,
        words: &[u32],
    ) -> Vec<NodeIndex> {
        let Some(node) = cluster.node(at) else { return Vec::new() };
        let members = node.view().map_or(0, |view| view.topology.members.len() as u32);
        let (r, w) = self.keys.needed_least;
        let epoch = node.view().map_or(Epoch(0), |view| view.topology.epoch);
        let seen = core::mem::replace(&mut self.seen_epochs[usize::from(at.0)], epoch);
        let needed = |partition| {
            // What ended in the very turn that brought a new topology was judged under the old one.
            if seen != epoch {
                return None;
            }
            let state = node.view()?.partition(partition)?;
            let numbers = |ids: &[MemberId]| ids.iter().map(|id| u32::from(id.0)).collect();
            let is_majority = cluster.options.mode == Mode::Strong;
            // No quorum of a journal counts on learners.
            let next = if is_majority && node.view()?.topology.is_learning { &[] } else { &state.next[..] };
            Some(Needed { r, w, is_majority, owners: numbers(&state.owners), next: numbers(next) })
        };
        let mut gone = Vec::new();
        for record in records(words) {
            if let (Kind::WentDown, [target, ..]) = (record.kind, record.payload) {
                gone.push(Destination::Member(MemberId(*target as u16)));
            }
            match record.kind {
                Kind::WentDown => findings.count(Check::Reporters, 1),
                Kind::TopologyAdopted => findings.count(Check::Topologies, 1),
                _ => {}
            }
            self.control.feed(&record, members);
            findings.extend(self.keys.quorum.feed(&record, needed));
            if record.kind == Kind::PartitionDropped
                && let Some(partition) = record.payload.first()
            {
                self.held.on_dropped(at, PartitionId(*partition as u16));
                self.refills.on_dropped(cluster, findings, at);
                let own = node.view().and_then(|view| view.topology.member(view.me));
                if let Some(own) = own.filter(|own| own.refilling) {
                    self.paxos.on_disk_lost(Some(own.id));
                }
            }
        }

        findings.extend(self.control.take());
        findings.count(Check::Quorums, self.keys.quorum.take_judged_count());
        self.keys.judge_reads(cluster, findings);
        gone.iter().filter_map(|member| cluster.resolve(at, member)).collect()
    }

    /// Judges the state in which a turn has left a node.
    pub fn after_turn(&mut self, cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
        let Some(node) = cluster.node(at) else { return };
        match &mut self.folders {
            Some((told, _)) => told.after_turn(cluster, findings, at),
            None if self.expects_alarms => {}
            None => judge_false_alarm(cluster, findings, at),
        }
        let verdict = node.view().and_then(|view| self.gate.on_view(view, &cluster.hosts));
        findings.judge(Check::Gate, cluster.now, verdict);
        self.moves.after_turn(cluster, findings, at);
        self.refills.after_turn(cluster, findings, at);
        self.turn_count += 1;
        if self.turn_count.is_multiple_of(SELF_CHECK_EVERY) {
            findings.count(Check::Invariants, 1);
            if let Err(broken) = node.check() {
                findings.report(Checker::Invariant, cluster.now, format!("{at}: not so: {broken}"));
            }
        }
        findings.count(Check::Bounds, 1);
        findings.extend(node.shards().iter().find_map(|shard| bounds::load(at, shard.load(), cluster.now)));
        judge_removals(cluster, findings, at);
        self.clocks_ahead.after_turn(cluster, at, self.keys.needed_least.1);
    }

    pub fn on_crash(&mut self, node: NodeIndex, now: Micros) {
        self.folders.iter_mut().for_each(|(told, _)| told.on_crash(node, now));
        self.progress.iter_mut().for_each(|progress| progress.on_crash(node));
    }

    /// The operator goes on without some members. With `merges_old_data`, deleted keys may return.
    pub fn release_kept(&mut self, merges_old_data: bool) {
        self.folders.iter_mut().for_each(|(_, kept)| kept.release(merges_old_data));
    }
}
