//! Runs that lose more than the quorums tolerate.
//!
//! The operator of `remedies.rs` rescues them. Acknowledged writes may be gone in such a run, so two weaker promises are checked:
//!
//! - Strong keys stay linearizable until the operator accepts the loss (C1).
//! - No acknowledged write is lost that a disk still had after the last one failed (C2).

use super::checkers::{CLOCK_SLACK_MS, FinalKey};
use super::history::{Asked, Ends, Outcome, Record};
use super::host::FolderCopy;
use super::script::{Action, Line, NodeIndex, Script};
use super::verdict::{Checker, Violation};
use super::world::World;
use crate::base::{BTreeMap, Micros};
use crate::data::read_cell;
use crate::message::{DataMessage, JournalWord as Word, PeerMessage};
use crate::node::{Disk, Facts, Problem, Remedy, problems};
use crate::ring::Mode;
use crate::version::Stamp;
use alloc::{format, vec::Vec};

/// What the operator has done, and what is left to save.
#[derive(Debug, Clone)]
pub(super) struct Rescue {
    has_operator: bool,
    /// An operator has accepted the loss of data.
    pub is_loss_accepted: bool,
    /// The cluster was recovered from one node.
    pub was_alone: bool,
    /// What the lists of problems advise, at which node, and since when.
    pub advice: Vec<(NodeIndex, Remedy, Micros)>,
    /// By key: the newest acknowledged write that was on any disk when the last one had failed.
    salvage: BTreeMap<u16, Stamp>,
}

impl Rescue {
    pub fn new(script: &Script) -> Rescue {
        let has_operator = script.lines.iter().any(|line| line.action == Action::Operator);
        Rescue {
            has_operator,
            is_loss_accepted: false,
            was_alone: false,
            advice: Vec::new(),
            salvage: BTreeMap::new(),
        }
    }
}

impl World {
    /// Whether the script loses more than the quorums tolerate, and says so by calling the operator.
    pub(super) fn is_beyond_quorums(&self) -> bool {
        self.rescue.has_operator
    }
    /// The list of problems of a node that runs.
    pub(super) fn problems_of(&self, index: NodeIndex) -> Vec<Problem> {
        let host = &self.hosts[usize::from(index.0)];
        let Some(node) = &host.node else { return Vec::new() };
        let stamps_ahead_seconds =
            node.shards().iter().map(|shard| shard.gauged().stamps_ahead_seconds).max().unwrap_or(0);
        let unconfirmed_seconds =
            node.shards().iter().map(|shard| shard.gauged().unconfirmed_seconds).max().unwrap_or(0);
        let disk = Disk::of(node.shards().iter().map(|shard| shard.disk()));
        let facts = Facts {
            name: host.name.clone(),
            disk,
            stamps_ahead_seconds,
            unconfirmed_seconds,
            ..Facts::default()
        };
        problems(host.now(self.now), node.view().map(|view| &**view), &facts)
    }
    pub(super) fn accept_loss(&mut self) {
        if !core::mem::replace(&mut self.rescue.is_loss_accepted, true) && self.options.mode == Mode::Strong {
            self.judge_order();
        }
        self.healed_at = Some(self.now);
        // Old copies vote again, and have forgotten what they promised.
        self.control_checker.forget_votes();
    }
    /// Copies a node's disks as they are now.
    pub(super) fn snapshot(&mut self, node: NodeIndex) {
        let at = self.now;
        if let Some(host) = self.host(node) {
            host.copies.push(FolderCopy { at, store: host.store, disks: host.disks.clone() });
        }
    }
    /// A node loses power, and its disks are put back from the last snapshot.
    pub(super) fn restore(&mut self, node: NodeIndex) {
        let Some(copy) = self.host(node).and_then(|host| host.copies.last().cloned()) else { return };
        self.crash(node, true);
        self.forget_epochs(node);
        self.held_checker.on_wiped(node);
        self.hosts[usize::from(node.0)].put_back(copy);
        self.note_salvage();
    }
    /// A disk has failed: notes which acknowledged writes are still on any.
    pub(super) fn note_salvage(&mut self) {
        if !self.is_beyond_quorums() || self.folders.is_some() || self.options.mode == Mode::Strong {
            return;
        }
        let audits: Vec<_> =
            (0..self.hosts.len() as u8).filter_map(|node| self.audit(NodeIndex(node)).ok()).collect();
        let mut salvage = BTreeMap::new();
        for (_, record) in self.history.iter().filter(|(_, record)| matches!(record.asked, Asked::Put { .. }))
        {
            let Outcome::Done { stamp: Some(stamp), .. } = record.outcome else { continue };
            let name = self.history.key_name(record.key);
            let partition = crate::ring::partition_of_key(&name, self.options.partitions);
            let place = (partition, self.history.keyspace_of(record.key), name);
            let mut cells = audits.iter().filter_map(|audit| read_cell(audit.cells.get(&place)?).ok()?);
            if cells.any(|cell| cell.stamp_max() == stamp)
                && salvage.get(&record.key).is_none_or(|known| *known < stamp)
            {
                salvage.insert(record.key, stamp);
            }
        }
        self.rescue.salvage = salvage;
    }
    /// Each of those writes is there at the end, or a newer one.
    pub(super) fn judge_salvage(&mut self, finals: &[FinalKey]) {
        for FinalKey { key, cell, .. } in finals {
            let Some(stamp) = self.rescue.salvage.get(key) else { continue };
            // A founder that is alone removes at once what was deleted or has expired.
            let may_end = |(_, record): (_, &Record)| {
                record.key == *key
                    && !matches!(record.asked, Asked::Read | Asked::Put { ends: Ends::Never, .. })
            };
            let is_collected = self.rescue.was_alone && self.history.iter().any(may_end);
            if cell.as_ref().map_or(!is_collected, |cell| cell.stamp_max() < *stamp) {
                let text = format!(
                    "an acknowledged write of k{key} is lost, although a disk still had it: {stamp:?}"
                );
                self.violations.push(Violation { checker: Checker::C2, at: self.now, text });
            }
        }
    }
    /// No strong key is voted on while its partition is merged: the voters may lack its newest value. No step is proposed that sorts
    /// before the one that it follows: if it were decided, owners would take it for old news.
    pub(super) fn judge_vote(&mut self, from: NodeIndex, message: &PeerMessage) {
        let PeerMessage::Data { partition, message: DataMessage::Journal(vote) } = message else { return };
        if let Word::Accept { step, .. } = &vote.word
            && step.id < step.before()
        {
            let text = format!("{from} proposes {:?} after {:?} in {partition}", step.id, step.before());
            self.report(Checker::C1, text);
        }
        if matches!(vote.word, Word::Prepare { .. } | Word::Accept { .. })
            && let Some(view) = self.node(from).and_then(|node| node.view())
            && view.extension.is_merging(*partition)
            && view.partition(*partition).is_some_and(|state| state.since == vote.since)
        {
            let text = format!("{from} proposes for a key of {partition} before that is merged");
            self.report(Checker::C1, text);
        }
    }
    /// No node has removed a value before its end by the true time, as long as any member's clock is right.
    pub(super) fn judge_removals(&mut self, at: NodeIndex) {
        let Some(node) = self.node(at) else { return };
        let end_ms = node.shards().iter().map(|shard| shard.removed_end_ms()).max().unwrap_or(0);
        let Some(early_ms) = end_ms.checked_sub(self.true_ms() + CLOCK_SLACK_MS) else { return };
        let is_ahead = |line: &&Line| matches!(line.action, Action::Clock(node, ms) if node == at && ms > 0);
        let is_excused = match node.view().map_or(0, |view| view.topology.members.len()) {
            // Its trusted time runs ahead for as long as its clock does.
            1 => self.script.lines[..self.next_line].iter().rfind(is_ahead).is_some_and(|jump| {
                early_ms < self.now.since(jump.at).as_millis().saturating_sub(CLOCK_SLACK_MS)
            }),
            _ => self
                .hosts
                .iter()
                .filter(|host| host.life > 0)
                .all(|host| i64::from(host.offset_ms) > early_ms as i64),
        };
        // Guests set clocks as they like.
        if !is_excused && self.options.clients > 0 {
            let text = format!("{at} has removed a value {} ms before its end", early_ms + CLOCK_SLACK_MS);
            self.violations.push(Violation { checker: Checker::C2, at: self.now, text });
        }
    }
}
