//! Judges a run at its end. Everything has healed and clients rest; now the cluster must settle, and what lies on the
//! owners' disks is compared with what was promised.

use super::checkers::bounds;
use super::checkers::{FinalKey, Order, inventions, lost_acks, order_of, zombies};
use super::operator::Leaving;
use super::script::{Action, Line, NodeIndex};
use super::verdict::{Checker, Verdict, Violation, ViolationPicture};
use super::world::World;
use crate::base::{KeyspaceId, Micros, PartitionId, Sabotage};
use crate::data::{Audit, read_cell};
use crate::node::{Code, Problem};
use crate::ring::{ClusterView, Durability, Liveness, Mode};
use crate::storage::MemoryDisk;
use crate::version::Cell;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use bytes::Bytes;

/// How long a healed cluster without clients may take to settle.
const SETTLE_MAX: Micros = Micros::from_secs(30);
/// How often it is asked.
const ASK_EVERY: Micros = Micros::from_millis(500);

impl World {
    /// Lets the cluster settle, then judges the whole run.
    pub(super) fn judge(&mut self) {
        while !self.judge_on() {}
    }
    /// Goes on until the cluster is at rest, or has had the time for that.
    pub(super) fn settle(&mut self) {
        let until = self.now + SETTLE_MAX;
        while self.now < until && self.unsettled().is_some() {
            self.run_until(self.now + Micros::from_millis(100));
        }
    }
    /// Goes on with the judgement a little; `true` when it is done.
    pub fn judge_on(&mut self) -> bool {
        if self.is_judged {
            return true;
        }
        // An operator may need several commands, and reads the lists before each.
        let (checker, time_max) = if self.folders.is_some() {
            (Checker::Exit, SETTLE_MAX + SETTLE_MAX)
        } else {
            (Checker::C4, SETTLE_MAX)
        };
        let until = *self.settle_until.get_or_insert(self.now + time_max);
        let why = self.unsettled().or_else(|| self.probe_service());
        if why.is_some() && self.now < until && self.violations.is_empty() {
            let next = self.now + ASK_EVERY;
            self.run_until(next);
            return false;
        }
        if self.violations.is_empty()
            && let Some(why) = why
        {
            let seconds = time_max.as_millis() / 1_000;
            self.report(checker, format!("{seconds} s after clients rest: {why}"));
            self.heed();
        }
        if self.violations.is_empty() {
            self.judge_disks();
            self.judge_kept();
            self.heed();
        }
        self.is_judged = true;
        true
    }
    /// Whether the run was judged.
    pub fn is_judged(&self) -> bool {
        self.is_judged
    }
    /// What the checkers say so far.
    pub fn verdict(&self) -> Verdict {
        let shards = || self.hosts.iter().flat_map(|host| &host.node).flat_map(|node| node.shards());
        let violation = |violation: &Violation| ViolationPicture {
            checker: violation.checker.to_string(),
            at_us: violation.at.0,
            text: violation.text.clone(),
        };
        let (asked, acknowledged) = self.request_counts();
        Verdict {
            violations: self.violations.iter().map(violation).collect(),
            acknowledged,
            asked,
            downs: self.control_checker.downs(),
            epochs: self.best_view().map_or(0, |(_, view)| view.topology.epoch.0),
            hints_waiting: shards().map(|shard| shard.gauged().hints_pending).sum(),
            partitions_differing: self.differing().len() as u32,
            is_final: self.is_judged(),
            is_loss_judged: self.is_judged()
                && self.violations.is_empty()
                && self.promises_acks()
                && (0..self.history.key_count()).all(|key| self.knows_writes_of(key)),
        }
    }
    pub(super) fn report(&mut self, checker: Checker, text: String) {
        let at = self.now();
        self.violations.push(Violation { checker, at, text });
    }
    /// What is not yet at rest, as the nodes see it; `None` if everything is.
    pub(super) fn unsettled(&self) -> Option<String> {
        let mut views: Vec<(NodeIndex, &Arc<ClusterView>)> = Vec::new();
        for host in &self.hosts {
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
        for (number, state) in first.topology.partitions.iter().enumerate() {
            if !state.next.is_empty() || !state.releasing.is_empty() {
                return Some(format!("partition {number} still moves: {state:?}"));
            }
        }
        let problems: Vec<Problem> = views.iter().flat_map(|(index, _)| self.problems_of(*index)).collect();
        // Stamps from a clock that was far ahead hold up garbage collection, and the list says so.
        let is_held_up =
            |problem: &Problem| problem.code == Code::RemovalHeldUp && problem.message.contains("stamped");
        if let Some(problem) =
            problems.iter().find(|it| is_held_up(it) && !self.clocks_ahead.excuses_stamps())
        {
            return Some(format!("a refused write has left its stamp: {}", problem.message));
        }
        let is_lasting = |problem: &&Problem| {
            is_held_up(problem)
                || self.hosts.iter().any(|host| {
                    host.offset_ms != 0
                        && problem.code != Code::LossNotAccepted
                        && problem.message.contains("clock")
                })
        };
        // A script may lose most copies of a partition and call no operator to accept that.
        let is_loss = |line: &&Line| {
            matches!(line.action, Action::Wipe(_) | Action::Rot(_) | Action::Restore(_) | Action::Remove(_))
        };
        let loses_most = self.script.lines.iter().filter(is_loss).count()
            > usize::from(self.options.n.min(self.options.nodes) / 2);
        let needs_operator = |problem: &&Problem| {
            problem.code == Code::LossNotAccepted && loses_most && !self.is_beyond_quorums()
        };
        if let Some(problem) =
            problems.iter().find(|problem| !is_lasting(problem) && !needs_operator(problem))
        {
            return Some(format!("there is still a problem: {}", problem.message));
        }
        if !first.extension.merging.is_empty() {
            return Some(format!("{} partitions are still being merged", first.extension.merging.len()));
        }
        for host in &self.hosts {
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
                if dead > 0 && self.options.collect_after.is_some() && !problems.iter().any(is_held_up) {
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
    fn disagreement(&self, views: &[(NodeIndex, &Arc<ClusterView>)]) -> Option<String> {
        let (_, view) = views.first()?;
        let mut roots: Vec<Option<(NodeIndex, u128)>> = alloc::vec![None; view.topology.partitions.len()];
        for (index, own) in views {
            let node = self.node(*index)?;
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
        let mut audits: Vec<(NodeIndex, Arc<ClusterView>, Audit)> = Vec::new();
        for index in 0..self.hosts.len() {
            let node = NodeIndex(index as u8);
            let Some(view) = self.node(node).and_then(|node| node.view()).cloned() else { continue };
            match self.audit(node) {
                Ok(audit) => audits.push((node, view, audit)),
                Err(error) => {
                    return self.report(Checker::C7, format!("the disk of {node} cannot be read: {error}"));
                }
            }
        }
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
            let mut believed =
                self.node(*index).into_iter().flat_map(|node| node.shards()).flat_map(|shard| shard.held());
            let is_wrong = |(partition, root): &(PartitionId, u128)| {
                audit.roots.get(partition).copied().unwrap_or(0) != *root
            };
            if let Some((partition, _)) = believed.find(is_wrong) {
                found.push(format!("the tree of {partition} at {index} is not that of its cells"));
            }
        }
        let mut finals = Vec::new();
        for key in (0..self.history.key_count()).filter(|key| self.knows_writes_of(*key)) {
            let (whole, disagreement) = self.final_key(key, &audits);
            found.extend(disagreement);
            finals.push(whole);
        }
        for text in found {
            self.report(Checker::C4, text);
        }
        self.judge_history(&finals);
        self.judge_queues(&audits);
        audits.iter().for_each(|(_, view, audit)| self.judge_sessions(view, audit));
        for (_, view, audit) in
            audits.iter().filter(|_| self.options.mode == Mode::Strong).collect::<Vec<_>>()
        {
            self.judge_banks(audit, &|key| {
                Some(view.partition_of(KeyspaceId(0), key)).filter(|partition| view.owns(*partition))
            });
        }
    }
    /// What the owners of a key hold together, and who disagrees.
    fn final_key(
        &self,
        key: u16,
        audits: &[(NodeIndex, Arc<ClusterView>, Audit)],
    ) -> (FinalKey, Option<String>) {
        let name = self.history.key_name(key);
        let mut agreed: Option<(NodeIndex, Option<&Bytes>)> = None;
        let mut whole: Option<Cell> = None;
        let mut disagreement = None;
        for (index, view, audit) in audits {
            let partition = view.partition_of(self.history.keyspace_of(key), &name);
            if !view.owns(partition) {
                continue;
            }
            let held = audit.cells.get(&(partition, self.history.keyspace_of(key), name.clone()));
            match held.map(read_cell) {
                None => {}
                Some(Err(error)) => {
                    disagreement = Some(format!("the cell of k{key} at {index} is damaged: {error}"));
                }
                Some(Ok(None)) => {}
                Some(Ok(Some(cell))) => {
                    let merge = |known: Cell| known.merge(&cell, self.options.resolve, Sabotage::NONE).cell;
                    whole = Some(whole.map_or(cell.clone(), merge));
                }
            }
            match agreed {
                None => agreed = Some((*index, held)),
                Some((_, known)) if known == held => {}
                Some((other, _)) => {
                    disagreement = Some(format!("{index} and {other} hold different cells of k{key}"));
                }
            }
        }
        (FinalKey { key, cell: whole, read_ms: self.true_ms() }, disagreement)
    }
    /// Whether C2 and C7 are promised: under `always`, and for a last write that wins only where majorities meet.
    pub(super) fn promises_acks(&self) -> bool {
        self.options.durability == Durability::Always
            && !self.is_beyond_quorums()
            && (2 * self.needed_least.1 > self.options.n
                || self.options.resolve == crate::version::Resolve::Siblings)
    }
    /// How far apart the clocks of this run ever were.
    pub(super) fn clocks_apart(&self) -> Micros {
        let offsets = self.script.lines.iter().filter_map(|line| match line.action {
            Action::Clock(_, offset_ms) => Some(offset_ms),
            _ => None,
        });
        let (least, most) = offsets.fold((0, 0), |(least, most), ms| (ms.min(least), ms.max(most)));
        Micros::from_millis(u64::from(most.abs_diff(least)) + 1)
    }
    /// Whether a read hears of what was acknowledged before it: under `always`, where the quorums of reads and writes meet,
    /// and until a node takes its damaged log for a torn one and goes on without the end of it.
    pub(super) fn promises_reads(&self) -> bool {
        let (r, w) = self.needed_least;
        let done = &self.script.lines[..self.next_line];
        // One copy and one lost disk: nothing promises more.
        let is_lost = |action: &Action| match action {
            Action::Rot(_) => true,
            Action::Wipe(_) | Action::Remove(_) => w < 2,
            _ => false,
        };
        self.options.durability == Durability::Always
            && r + w > self.options.n
            && !self.is_beyond_quorums()
            && !done.iter().any(|line| is_lost(&line.action))
    }
    /// Whether the answers about each key of a strong keyspace fit an order of its operations.
    pub(super) fn judge_order(&mut self) {
        for key in 0..self.history.key_count() {
            // An order knows no time: of what has ended by itself it can say nothing.
            if self.history.has_ends(key) || !self.knows_writes_of(key) {
                continue;
            }
            let (numbers, calls) = self.history.calls(key);
            let Order::None(stuck) = order_of(&calls) else { continue };
            let (number, call) = (numbers[stuck], calls[stuck]);
            let ms = |at: Micros| at.as_millis();
            let told = call.ended.map_or(0, |(at, _)| ms(at));
            let text = format!(
                "no order of the operations on k{key} explains all answers: that to {} ({:?}, {} to {told} ms) fits nowhere",
                number.0,
                call,
                ms(call.began),
            );
            self.report(Checker::C1, text);
        }
    }
    fn judge_history(&mut self, finals: &[FinalKey]) {
        if self.options.mode == Mode::Strong {
            // Else the order was judged up to that moment.
            if !self.rescue.is_loss_accepted {
                self.judge_order();
            }
            return;
        }
        self.judge_salvage(finals);
        let (resolve, now, voters) = (self.options.resolve, self.now(), self.quorum_checker.voters());
        let reads: Vec<_> =
            self.reads.iter().copied().filter(|(key, ..)| self.knows_writes_of(*key)).collect();
        let mut found = inventions(&self.history, &reads);
        if self.promises_acks() {
            let rules = (resolve, self.options.collect_after.is_some());
            found.extend(lost_acks(&self.history, voters, finals, rules, self.power_cut_at, now));
            found.extend(zombies(&self.history, voters, finals, resolve, now));
            if resolve == crate::version::Resolve::Lww {
                found.extend(self.abandoned_checker.judge(&self.history, finals, self.clocks_apart(), now));
            }
        }
        let members = self.hosts.len();
        for final_key in finals {
            let count = final_key.cell.as_ref().map_or(0, Cell::identity_count);
            found.extend(bounds::siblings(final_key.key, count, members, now));
        }
        self.violations.extend(found);
    }
    /// A log with a damaged record is refused, or taken for one that was torn there: then nothing behind it may count.
    pub(super) fn judge_damaged(&mut self, node: NodeIndex, audit: &Audit) {
        let Some(disks) = self.host(node).and_then(|host| host.undamaged.take()) else { return };
        let is_like = |disks: &Vec<MemoryDisk>| {
            // What cannot be read says nothing.
            let like = self.audit_disks(disks).ok();
            like.is_none_or(|like| audit.cells == like.cells && audit.hints == like.hints)
        };
        if !disks.iter().any(is_like) {
            let text = format!("{node} took its damaged log for something else than one torn at the damage");
            self.report(Checker::C7, text);
        }
    }
}
