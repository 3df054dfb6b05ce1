//! Judges what nodes do under clocks that are wrong by hours.

use super::CLOCK_SLACK_MS;
use super::counts::Check;
use super::findings::Findings;
use crate::ring::CLOCK_TOLERANCE_MS;
use crate::sim::cluster::Cluster;
use crate::sim::script::{Action, Line, NodeIndex};
use crate::sim::verdict::Checker;
use alloc::format;

/// When clocks were far ahead.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClocksAhead {
    /// At a member that had to refuse all writes, because no other one ran.
    while_refusing: bool,
    /// At a node that may have taken writes.
    while_serving: bool,
}

impl ClocksAhead {
    /// Whether stamps may be ahead at the end of the run. A refused write is no reason for that.
    pub fn excuses_stamps(&self) -> bool {
        self.while_serving || !self.while_refusing
    }

    /// Looks at the clock of a node that has just acted.
    pub fn after_turn(&mut self, cluster: &Cluster, at: NodeIndex, w: u8) {
        if i64::from(cluster.hosts[usize::from(at.0)].offset_ms) <= CLOCK_TOLERANCE_MS as i64 {
            return;
        }
        // It has heard of no member since its start.
        let view = cluster.node(at).and_then(|node| node.view());
        let is_first = view.is_none_or(|view| view.topology.members.len() > 1 && view.clocks.is_empty())
            && cluster.hosts.iter().all(|host| host.index == at || host.node.is_none());
        match is_first && w > 1 {
            true => self.while_refusing = true,
            false => self.while_serving = true,
        }
    }
}

/// No node has removed a value before its end by the true time, as long as any member's clock is right.
pub fn judge_removals(cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
    let Some(node) = cluster.node(at) else { return };
    let end_ms = node.shards().iter().map(|shard| shard.removed_end_ms()).max().unwrap_or(0);
    findings.count(Check::Expiry, usize::from(end_ms > 0 && cluster.options.clients > 0));
    let Some(early_ms) = end_ms.checked_sub(cluster.true_ms() + CLOCK_SLACK_MS) else { return };
    let is_ahead = |line: &&Line| matches!(line.action, Action::Clock(node, ms) if node == at && ms > 0);
    let is_excused = match node.view().map_or(0, |view| view.topology.members.len()) {
        // Its trusted time runs ahead for as long as its clock does.
        1 => cluster.script.lines[..cluster.next_line].iter().rfind(is_ahead).is_some_and(|jump| {
            early_ms < cluster.now.since(jump.at).as_millis().saturating_sub(CLOCK_SLACK_MS)
        }),
        _ => cluster
            .hosts
            .iter()
            .filter(|host| host.life > 0)
            .all(|host| i64::from(host.offset_ms) > early_ms as i64),
    };
    // Guests set clocks as they like.
    if !is_excused && cluster.options.clients > 0 {
        let text = format!("{at} has removed a value {} ms before its end", early_ms + CLOCK_SLACK_MS);
        findings.report(Checker::C2, cluster.now, text);
    }
}
