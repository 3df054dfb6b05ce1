//! The checker `Told`: a node on an old folder, or in a second cluster, stops serving soon after a node that knows better has spoken
//! to it. In a run without such folders, no node is accused or stopped.
//!
//! The world knows when each mounted copy was made, and sees in the messages which node has heard of a later state.

use super::counts::Check;
use super::findings::Findings;
use crate::base::{BTreeMap, Micros};
use crate::message::{ControlMessage, PeerMessage, Word};
use crate::ring::{Folder, View};
use crate::sim::cluster::Cluster;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex};
use crate::sim::verdict::Checker;
use alloc::{format, sync::Arc, vec, vec::Vec};

/// Enough for a failed probe and a few lost introductions.
const STOPPED_WITHIN: Micros = Micros::from_millis(3_000);
/// A mark is told so soon after it is written, and stored so soon after it is heard.
const MARK_TAKES: Micros = Micros::from_millis(800);

#[derive(Debug, Clone)]
pub(crate) struct Told {
    pub hosts: Vec<Known>,
    /// When each mark was first sent, by its start and its counter.
    marks: BTreeMap<(u64, u64), Micros>,
    /// An old copy has sent data to a node that did not know better.
    pub has_spread: bool,
}

/// What the world knows of a host's folder.
#[derive(Debug, Clone, Default)]
pub(crate) struct Known {
    /// When it was copied, if it is a copy.
    pub copied_at: Option<Micros>,
    /// The last view of its node.
    pub view: Option<Arc<View>>,
    /// The marks that it has heard: of which store, when they were first sent, and when they came.
    heard: Vec<(u64, Micros, Micros)>,
    /// The nodes that know better and have spoken to it, each with its life and since when.
    told_by: Vec<(NodeIndex, u32, Micros)>,
    /// Its node has found out that it is an old copy.
    is_found: bool,
}

impl Known {
    /// Whether it is an old copy of which no node has known better.
    pub fn is_unnoticed(&self) -> bool {
        self.copied_at.is_some() && !self.is_found
    }
}

impl Told {
    pub fn new(options: &Options) -> Told {
        Told {
            hosts: vec![Known::default(); usize::from(options.node_count())],
            marks: BTreeMap::new(),
            has_spread: false,
        }
    }

    /// A host has another folder now: a copy from that time, or an empty one.
    pub fn on_folder(&mut self, node: NodeIndex, copied_at: Option<Micros>) {
        if let Some(known) = self.hosts.get_mut(usize::from(node.0)) {
            *known = Known { copied_at, ..Known::default() };
        }
    }

    pub fn on_crash(&mut self, node: NodeIndex, now: Micros) {
        let known = &mut self.hosts[usize::from(node.0)];
        known.heard.retain(|(.., came)| *came + MARK_TAKES <= now);
        known.told_by.clear();
    }

    /// Whether `witness` can prove that `node` runs on an old folder, or in a second cluster.
    fn knows_better(&self, cluster: &Cluster, witness: NodeIndex, node: NodeIndex) -> bool {
        let [theirs, own] = [witness, node].map(|index| &self.hosts[usize::from(index.0)]);
        let (Some(their_view), Some(view)) = (&theirs.view, &own.view) else { return false };
        let host = &cluster.hosts[usize::from(node.0)];
        let Some(member) = their_view.topology.member_named(&host.name) else { return false };
        if their_view.topology.lineage != view.topology.lineage {
            return cluster.is_second(view) && !cluster.is_second(their_view) && member.store != host.store;
        }
        let has_left =
            view.topology.former.iter().any(|it| it.store == cluster.hosts[usize::from(witness.0)].store);
        own.copied_at.filter(|_| !has_left).is_some_and(|at| match member.store == host.store {
            true => {
                theirs.heard.iter().any(|(store, sent, _)| *store == host.store && at + MARK_TAKES < *sent)
            }
            false => theirs.copied_at.is_none() && their_view.topology.epoch > view.topology.epoch,
        })
    }

    /// A message of that store arrives.
    pub fn on_message(
        &mut self,
        cluster: &Cluster,
        (from, store): (NodeIndex, u64),
        to: NodeIndex,
        sent: Micros,
        message: &PeerMessage,
    ) {
        let (sender, receiver) = (usize::from(from.0), usize::from(to.0));
        if let PeerMessage::Control(ControlMessage::Said {
            word: Word::Start { mark: Some(mark), .. }, ..
        }) = message
        {
            let first_sent = *self.marks.entry((mark.id, mark.counter)).or_insert(sent);
            // What a copy says of itself proves nothing against it. A node that is no member yet keeps no marks.
            if self.hosts[sender].copied_at.is_none() && self.hosts[receiver].view.is_some() {
                self.hosts[receiver].heard.push((store, first_sent, cluster.now));
            }
        }
        let life = cluster.hosts[sender].life;
        let has_told = self.hosts[receiver].told_by.iter().any(|it| (it.0, it.1) == (from, life));
        if !has_told && cluster.hosts[sender].node.is_some() && self.knows_better(cluster, from, to) {
            self.hosts[receiver].told_by.push((from, life, cluster.now));
        }
        if matches!(message, PeerMessage::Data { .. })
            && self.hosts[sender].is_unnoticed()
            && !self.has_spread
        {
            self.has_spread = !self.knows_better(cluster, to, from);
        }
    }

    /// A node has had its turn.
    pub fn after_turn(&mut self, cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
        let Some(view) = cluster.node(at).and_then(|node| node.view()) else { return };
        let is_stopped = is_stopped(view);
        let is_second = cluster.is_second(view);
        let known = &mut self.hosts[usize::from(at.0)];
        known.is_found |= is_stopped;
        let is_overdue = |it: &&(NodeIndex, u32, Micros)| {
            cluster.hosts[usize::from(it.0.0)].life == it.1 && it.2 + STOPPED_WITHIN < cluster.now
        };
        let overdue = known.told_by.iter().filter(is_overdue).count();
        findings.count(Check::Told, usize::from(overdue > 0));
        let serves = match is_second {
            true => !is_stopped && overdue >= view.topology.members.len(),
            false => !known.is_found && overdue > 0 && view.conflicts.is_empty(),
        };
        let before = known.view.replace(view.clone()).filter(|before| {
            before.topology.lineage == view.topology.lineage && before.topology.epoch != view.topology.epoch
        });
        if before.is_some() {
            known
                .heard
                .retain(|(store, ..)| view.topology.members.iter().any(|member| member.store == *store));
            // It may call other nodes now.
            self.hosts.iter_mut().for_each(|other| other.told_by.retain(|it| it.0 != at));
        }
        let last = before.as_ref().and_then(|before| before.topology.ancestors.last());
        if last.is_some_and(|last| !view.topology.ancestors.contains(last)) {
            findings.report(
                Checker::Kept,
                cluster.now,
                format!("{at} has replaced its topology by one of another branch"),
            );
        }
        if serves {
            findings.report(
                Checker::Told,
                cluster.now,
                format!("{at} goes on serving, although {overdue} nodes that know better have spoken to it"),
            );
        }
    }
}

fn is_stopped(view: &View) -> bool {
    !matches!(view.folder, Folder::Current | Folder::Unchecked)
}

/// Whether a line of the script may give nodes a reason to accuse each other.
pub fn may_cause_alarm(action: &Action) -> bool {
    matches!(action, Action::Restore(_) | Action::Rot(_) | Action::Bootstrap(_) | Action::Operator)
}

/// Judges a node in a run that has had no such line.
pub(crate) fn judge_false_alarm(cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
    let Some(view) = cluster.node(at).and_then(|node| node.view()) else { return };
    findings.count(Check::FalseAlarms, 1);
    if is_stopped(view) || !view.conflicts.is_empty() || !view.topology.forked.is_empty() {
        let text = format!(
            "a false alarm at {at}: {:?}, {:?}, forks in {:?}",
            view.folder, view.conflicts, view.topology.forked
        );
        findings.report(Checker::Told, cluster.now, text);
    }
}
