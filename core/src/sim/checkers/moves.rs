//! Checks what is promised while nodes come and go.
//!
//! - No move leaves a partition in fewer zones, as long as there are as many (C9). A node's zone counts from its first start.
//! - A drain that is bound to a plan leaves at least the members that the plan has named (C9).
//! - A move leaves room for clients, and ends once the placement fits (C12).

use super::counts::Check;
use super::findings::Findings;
use crate::base::{MemberId, Micros, VecMap};
use crate::data::{Refusal, Reply};
use crate::lsm::DiskState;
use crate::ring::{Placement, Topology, zones};
use crate::sim::cluster::Cluster;
use crate::sim::options::FaultLevels;
use crate::sim::script::NodeIndex;
use alloc::{format, sync::Arc};

/// A compaction may take the room of clients for so long. Their writes wait for it, and are not refused.
const LOW_MAX: Micros = Micros::from_millis(500);

#[derive(Debug, Default)]
pub struct MoveChecker {
    /// The newest topology that any node has had.
    newest: Option<Arc<Topology>>,
    has_waited: bool,
    low_since: VecMap<NodeIndex, Micros>,
}

impl MoveChecker {
    pub fn after_turn(&mut self, cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
        let host = &cluster.hosts[usize::from(at.0)];
        let Some((node, view)) = host.node.as_ref().zip(host.view()) else { return };
        // Under other faults, hints may fill the disk.
        if host.strains.has_little_room && cluster.options.faults == FaultLevels::NONE {
            let is_low = node.shards().iter().any(|shard| shard.disk().state != DiskState::Room);
            self.low_since.retain(|node, _| is_low || *node != at);
            let since = if is_low { *self.low_since.entry(at).or_insert(cluster.now) } else { cluster.now };
            let verdict = match cluster.now.since(since) > LOW_MAX {
                true => Err(format!("a move has taken the room of clients on {at}")),
                false => Ok(()),
            };
            findings.judge(Check::Room, cluster.now, Some(verdict));
        }
        let new = &view.topology;
        if self.newest.as_ref().is_some_and(|newest| new.epoch <= newest.epoch) {
            return;
        }
        self.has_waited |= !view.topology.waiting.is_empty();
        let is_before = |old: &Arc<Topology>| (old.lineage, old.epoch.0 + 1) == (new.lineage, new.epoch.0);
        if let Some(old) = self.newest.replace(new.clone()).filter(is_before) {
            judge_zones(cluster, findings, &old, new);
            judge_plans(cluster, findings, &old, new);
        }
    }

    pub fn on_reply(&self, cluster: &Cluster, findings: &mut Findings, reply: &Reply) {
        if let Reply::Refused(refusal @ Refusal::DiskFull(_)) = reply
            && cluster.options.faults == FaultLevels::NONE
            && cluster.hosts.iter().any(|host| host.strains.has_little_room)
        {
            findings.judge(Check::Room, cluster.now, Some(Err(format!("beside a move: {refusal}"))));
        }
    }

    /// The line `moved`.
    pub fn demand_moved(&self, cluster: &Cluster, findings: &mut Findings) {
        let Some((_, view)) = cluster.best_view() else { return };
        if view.topology.settings.placement != Placement::Balanced {
            return;
        }
        let count = view.topology.moving_count();
        let outside = cluster.hosts.iter().find(|host| host.node.is_some() && host.view().is_none());
        let verdict = match outside {
            Some(host) => {
                Some(Err(format!("{} has not been admitted, and {count} partitions move", host.index)))
            }
            None if count > 0 => {
                Some(Err(format!("there is room, and {count} partitions still move or wait")))
            }
            None => self.has_waited.then_some(Ok(())),
        };
        findings.judge(Check::Moves, cluster.now, verdict);
    }
}

fn judge_zones(cluster: &Cluster, findings: &mut Findings, old: &Topology, new: &Topology) {
    let zone_of = |id: &MemberId| {
        let Some(member) = new.member(*id).or(old.member(*id)) else { return "" };
        let started = || cluster.hosts.iter().find(|host| host.name == member.name)?.first_zone.as_deref();
        if member.zone.is_empty() { started().unwrap_or_default() } else { &member.zone }
    };
    if new.members.iter().all(|member| zone_of(&member.id).is_empty()) {
        return;
    }
    let there = zones::count(new.members.iter().filter(|it| !it.leaving).map(|it| zone_of(&it.id)));
    let is_kept = |id: &&MemberId| old.member(**id).is_some_and(|member| !member.is_given_up());
    for (number, (before, after)) in old.partitions.iter().zip(&new.partitions).enumerate() {
        if before.owners != after.owners {
            let had = zones::count(before.owners.iter().filter(is_kept).map(zone_of));
            let has = zones::count(after.owners.iter().map(zone_of));
            let verdict = match has < had.min(there) {
                true => Err(format!(
                    "partition {number} has moved from {had} zones to {has}, and there are {there}"
                )),
                false => Ok(()),
            };
            findings.judge(Check::Zones, cluster.now, Some(verdict));
        }
    }
}

fn judge_plans(cluster: &Cluster, findings: &mut Findings, old: &Topology, new: &Topology) {
    // A drain without a plan may follow in the same decision, as it might in the next one.
    let is_unbound = |name: &str| cluster.hosts.iter().any(|host| host.name == name && host.plan.is_none());
    let follows = |name: &str| is_unbound(name) && old.member_named(name).is_some_and(|it| !it.leaving);
    let staying = new.members.iter().filter(|it| !it.leaving || follows(&it.name)).count() as u32;
    for (host, plan) in cluster.hosts.iter().filter_map(|host| Some((host, host.plan?))) {
        let stays = |topology: &Topology| topology.member_named(&host.name).is_some_and(|it| !it.leaving);
        if stays(old) && !stays(new) {
            let verdict = match staying < plan.staying {
                true => Err(format!(
                    "{staying} members stay without {}, and its plan said {}",
                    host.index, plan.staying
                )),
                false => Ok(()),
            };
            findings.judge(Check::Plans, cluster.now, Some(verdict));
        }
    }
}
