//! Judges a run at its end. Everything has healed and clients rest; now the cluster must settle, and what lies on the
//! owners' disks is compared with what was promised.

use super::World;
use crate::base::{Micros, PartitionId};
use crate::data::Audit;
use crate::node::{Code, Problem};
use crate::ring::{Liveness, Mode, View};
use crate::sim::checkers::{Check, promises_writes};
use crate::sim::cluster::Leaving;
use crate::sim::script::{Action, Line, NodeIndex};
use crate::sim::verdict::{Checker, Verdict, Violation, ViolationPicture};
use crate::storage::MemoryDisk;
use alloc::{format, string::String, string::ToString, sync::Arc, vec::Vec};

/// How long after the script's end clients that were told to rest still wait for their last answers. Only then is a run
/// judged, so it is a part of what a digest stands for.
pub const LAST_ANSWERS: Micros = Micros::from_millis(1_500);
/// How long a healed cluster without clients may take to settle.
const SETTLE_MAX: Micros = Micros::from_secs(30);
/// How often it is asked.
const ASK_EVERY: Micros = Micros::from_millis(500);

impl World {
    /// Lets the cluster settle, then judges the whole run.
    pub(crate) fn judge(&mut self) {
        while !self.judge_on() {}
    }

    /// Goes on until the cluster is at rest, or has had the time for that.
    pub(crate) fn settle(&mut self) {
        let until = self.cluster.now + SETTLE_MAX;
        while self.cluster.now < until && self.unsettled().is_some() {
            self.run_until(self.cluster.now + Micros::from_millis(100));
        }
    }

    /// Goes on with the judgement a little; `true` when it is done.
    pub fn judge_on(&mut self) -> bool {
        if self.is_judged {
            return true;
        }
        // The line `await` moves the end of a script.
        let end = self.cluster.script.end() + LAST_ANSWERS;
        if self.cluster.now < end && self.findings.is_empty() && self.cluster.script.awaits() {
            self.run_until(end.min(self.cluster.now + ASK_EVERY));
            return false;
        }
        // An operator may need several commands, and reads the lists before each.
        let (checker, time_max) = if self.checkers.folders.is_some() {
            (Checker::Exit, SETTLE_MAX + SETTLE_MAX)
        } else {
            (Checker::C4, SETTLE_MAX)
        };
        let until = *self.settle_until.get_or_insert(self.cluster.now + time_max);
        let why = self.unsettled().or_else(|| {
            self.workloads.ids().find_map(|id| self.with_workload(id, |workload, cx| workload.finish(cx)))
        });
        if why.is_some() && self.cluster.now < until && self.findings.is_empty() {
            let next = self.cluster.now + ASK_EVERY;
            self.run_until(next);
            return false;
        }
        self.findings.count(Check::Exit, usize::from(checker == Checker::Exit));
        if self.findings.is_empty()
            && let Some(why) = why
        {
            let seconds = time_max.as_millis() / 1_000;
            self.report(checker, format!("{seconds} s after clients rest: {why}"));
        }
        if self.findings.is_empty() {
            self.judge_disks();
        }
        self.is_judged = true;
        true
    }

    /// Judges the order of strong keys up to now, because changes may be taken back from here on.
    pub(super) fn allow_loss(&mut self) {
        if !core::mem::replace(&mut self.cluster.is_loss_allowed, true)
            && self.cluster.options.mode == Mode::Strong
        {
            self.checkers.keys.judge_order(&self.cluster, &mut self.findings);
        }
        self.checkers.paxos.allow_loss();
    }

    /// Whether the run was judged.
    pub fn is_judged(&self) -> bool {
        self.is_judged
    }

    /// What the checkers say so far.
    pub fn verdict(&self) -> Verdict {
        let shards = || self.cluster.hosts.iter().flat_map(|host| &host.node).flat_map(|node| node.shards());
        let violation = |violation: &Violation| ViolationPicture {
            checker: violation.checker.to_string(),
            at_us: violation.at.0,
            text: violation.text.clone(),
        };
        let (asked, acknowledged) = self.request_counts();
        Verdict {
            violations: self.findings.violations().iter().map(violation).collect(),
            acknowledged,
            asked,
            downs: self.checkers.control.downs(),
            epochs: self.cluster.best_view().map_or(0, |(_, view)| view.topology.epoch.0),
            hints_waiting: shards().map(|shard| shard.gauged().hints_pending).sum(),
            partitions_differing: self.differing().len() as u32,
            is_final: self.is_judged(),
            is_loss_judged: self.is_judged()
                && self.findings.is_empty()
                && promises_writes(&self.cluster, self.checkers.keys.needed_least.1)
                && !self.cluster.is_loss_allowed
                && (0..self.checkers.keys.history.key_count())
                    .all(|key| self.checkers.keys.knows_writes_of(key)),
        }
    }

    pub(super) fn report(&mut self, checker: Checker, text: String) {
        self.findings.report(checker, self.cluster.now, text);
    }

    /// What is not yet at rest, as the nodes see it; `None` if everything is.
    pub(crate) fn unsettled(&self) -> Option<String> {
        let mut views: Vec<(NodeIndex, &Arc<View>)> = Vec::new();
        for host in &self.cluster.hosts {
            let index = host.index;
            if matches!(host.leaving, Some(Leaving::Wished(_))) {
                return Some(format!("{index} has not left yet"));
            }
            if host.leaving.is_none() && !self.stands_as_wished(index) {
                return Some(format!("{index} does not stand in its zone yet"));
            }
            if let Some(reason) = &host.refusal {
                return Some(format!("{index} has ended: {reason}"));
            }
            let Some(node) = &host.node else { continue };
            let Some(view) = node.view() else { return Some(format!("{index} is not a member")) };
            views.push((index, view));
        }
        let (_, first) = views.first()?;
        for (index, view) in &views {
            if view.topology != first.topology {
                let (a, b) = (view.topology.epoch, first.topology.epoch);
                return Some(format!("{index} is in {a}, another in {b}"));
            }
            if let Some((member, state)) = view.liveness.iter().find(|(_, state)| *state != Liveness::Up) {
                return Some(format!("{index} takes {member} for {state:?}"));
            }
            if let Some(member) = view.topology.members.iter().find(|member| member.refilling) {
                return Some(format!("{} refills", member.name));
            }
        }
        let is_upgraded = |store| self.cluster.hosts.iter().any(|host| host.release.has_upgraded(store));
        if !first.topology.allows_protocol_8()
            && first.topology.members.iter().all(|member| is_upgraded(member.store))
        {
            return Some("all members are upgraded, and the protocol is not raised".into());
        }
        for (number, state) in first.topology.partitions.iter().enumerate() {
            if !state.next.is_empty() || !state.releasing.is_empty() {
                return Some(format!("partition {number} still moves: {state:?}"));
            }
        }
        if let Some(waiting) = first.topology.waiting.first() {
            return Some(format!("a move still waits for room: {waiting:?}"));
        }
        let problems: Vec<Problem> =
            views.iter().flat_map(|(index, _)| self.cluster.problems_of(*index)).collect();
        // Stamps from a clock that was far ahead hold up garbage collection, and the list says so.
        let is_held_up =
            |problem: &Problem| problem.code == Code::RemovalHeldUp && problem.message.contains("stamped");
        if let Some(problem) =
            problems.iter().find(|it| is_held_up(it) && !self.checkers.clocks_ahead.excuses_stamps())
        {
            return Some(format!("a refused write has left its stamp: {}", problem.message));
        }
        let copies = usize::from(self.cluster.options.n);
        let is_lasting = |problem: &&Problem| {
            is_held_up(problem)
                || problem.code == Code::PartitionsOutgrown
                || (problem.code == Code::TooFewMembers && first.topology.members.len() < copies)
                || self.cluster.hosts.iter().any(|host| {
                    host.offset_ms != 0
                        && problem.code != Code::LossNotAccepted
                        && problem.message.contains("clock")
                })
        };
        // A script may lose most copies of a partition and call no operator to accept that.
        let is_loss = |line: &&Line| {
            matches!(line.action, Action::Wipe(_) | Action::Rot(_) | Action::Restore(_) | Action::Remove(_))
        };
        let loses_most = self.cluster.script.lines.iter().filter(is_loss).count()
            > usize::from(self.cluster.options.n.min(self.cluster.options.nodes) / 2);
        let needs_operator = |problem: &&Problem| {
            problem.code == Code::LossNotAccepted && loses_most && !self.cluster.is_beyond_quorums()
        };
        if let Some(problem) =
            problems.iter().find(|problem| !is_lasting(problem) && !needs_operator(problem))
        {
            return Some(format!("there is still a problem: {}", problem.message));
        }
        if !first.topology.merging.is_empty() {
            return Some(format!("{} partitions are still being merged", first.topology.merging.len()));
        }
        for host in &self.cluster.hosts {
            for shard in host.node.iter().flat_map(|node| node.shards()) {
                let pending = shard.gauged().hints_pending;
                if pending > 0 {
                    return Some(format!("{} still holds {pending} hints", host.index));
                }
                if shard.load() != [0, 0, 0] {
                    return Some(format!("{} is still busy: {:?}", host.index, shard.load()));
                }
                if shard.unwritten() > 0 {
                    return Some(format!("{} still writes its log", host.index));
                }
                if shard.is_applying() {
                    return Some(format!("{} still applies a step", host.index));
                }
                let dead = shard.gauged().tombstones;
                if dead > 0
                    && self.cluster.options.collect_after.is_some()
                    && !problems.iter().any(is_held_up)
                {
                    return Some(format!("{} still holds {dead} deleted keys", host.index));
                }
                if shard.is_reading_cells() {
                    return Some(format!("{} still makes its trees", host.index));
                }
            }
        }
        self.disagreement(&views)
    }

    /// Owners whose trees differ, and those who hold what is not theirs.
    fn disagreement(&self, views: &[(NodeIndex, &Arc<View>)]) -> Option<String> {
        let (_, view) = views.first()?;
        let mut roots: Vec<Option<(NodeIndex, u128)>> = alloc::vec![None; view.topology.partitions.len()];
        for (index, own) in views {
            let node = self.cluster.node(*index)?;
            let mut held = alloc::vec![0; view.topology.partitions.len()];
            for (partition, root) in node.shards().iter().flat_map(|shard| shard.held()) {
                if !own.owns(partition) {
                    return Some(format!("{index} still holds partition {partition}, which is not its own"));
                }
                held[usize::from(partition.0)] = root;
            }
            for (number, root) in held.into_iter().enumerate() {
                if !own.owns(PartitionId(number as u16)) {
                    continue;
                }
                match roots[number] {
                    None => roots[number] = Some((*index, root)),
                    Some((_, known)) if known == root => {}
                    Some((other, _)) => {
                        return Some(format!("{index} and {other} differ in partition {number}"));
                    }
                }
            }
        }
        None
    }

    /// What lies on the disks, whatever the nodes believe.
    fn judge_disks(&mut self) {
        let mut audits: Vec<(NodeIndex, Arc<View>, Audit)> = Vec::new();
        for index in 0..self.cluster.hosts.len() {
            let node = NodeIndex(index as u8);
            let Some(view) = self.cluster.node(node).and_then(|node| node.view()).cloned() else { continue };
            match self.cluster.audit(node) {
                Ok(audit) => audits.push((node, view, audit)),
                Err(error) => {
                    return self.report(Checker::C7, format!("the disk of {node} cannot be read: {error}"));
                }
            }
        }
        self.findings.count(Check::Convergence, audits.len());
        let mut found = Vec::new();
        for (index, view, audit) in &audits {
            let own = audit.roots.iter().find(|(partition, _)| !view.owns(**partition));
            if let Some((partition, _)) = own {
                let text = format!("the disk of {index} holds {partition}, which is not its own");
                found.push(text);
            }
            if let Some(((target, partition, ..), _)) = audit.hints.first_key_value() {
                found.push(format!("the disk of {index} holds a hint for {target} of {partition}"));
            }
            let mut believed = self
                .cluster
                .node(*index)
                .into_iter()
                .flat_map(|node| node.shards())
                .flat_map(|shard| shard.held());
            let is_wrong = |(partition, root): &(PartitionId, u128)| {
                audit.roots.get(partition).copied().unwrap_or(0) != *root
            };
            if let Some((partition, _)) = believed.find(is_wrong) {
                found.push(format!("the tree of {partition} at {index} is not that of its cells"));
            }
        }

        for text in found {
            self.report(Checker::C4, text);
        }
        self.each_workload(|workload, cx| workload.check(cx, &audits));
    }

    /// A log with a damaged record is refused, or taken for one that was torn there: then nothing behind it may count.
    pub(super) fn judge_damaged(&mut self, node: NodeIndex, audit: &Audit) {
        let Some(disks) = self.cluster.host(node).and_then(|host| host.undamaged.take()) else { return };
        let is_like = |disks: &Vec<MemoryDisk>| {
            // What cannot be read says nothing.
            let like = self.cluster.audit_disks(disks).ok();
            like.is_none_or(|like| audit.cells == like.cells && audit.hints == like.hints)
        };
        if !disks.iter().any(is_like) {
            let text = format!("{node} took its damaged log for something else than one torn at the damage");
            self.report(Checker::C7, text);
        }
    }
}
