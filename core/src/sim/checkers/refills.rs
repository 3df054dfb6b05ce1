//! Checks C2 at the two moments at which a node with damaged tables gives up its data: when the topology declares
//! it void, and when the node erases it. Its refill needs the other owners, so none of them may be damaged too.
//!
//! Damage that was there as early as the node's own always counts, whether a read has met it or not. Later damage
//! counts against the erasure once its owner has known of it for a few seconds. It does not count against the
//! declaration, because a proposal that a voter has accepted may be decided at any later time. That is a
//! known fault, for which `tests/tests/simulated.rs` has a test.

use super::counts::Check;
use super::findings::Findings;
use crate::base::{Micros, VecSet};
use crate::ring::View;
use crate::sim::cluster::{Cluster, Host};
use crate::sim::script::NodeIndex;
use alloc::format;

/// The time within which a node must have heard that another one has found damage, or have stopped relying on it.
const HEARD_WITHIN: Micros = Micros::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deed {
    DeclaredVoid,
    Erased,
}

#[derive(Debug, Default)]
pub struct RefillChecker {
    /// The hosts whose data was declared void after damage.
    void: VecSet<NodeIndex>,
}

impl RefillChecker {
    pub fn after_turn(&mut self, cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
        if void_view(cluster, at).is_some() && self.void.insert(at) {
            judge(cluster, findings, at, Deed::DeclaredVoid);
        }
    }

    /// A node has deleted a partition.
    pub fn on_dropped(&self, cluster: &Cluster, findings: &mut Findings, at: NodeIndex) {
        if findings.is_empty() {
            judge(cluster, findings, at, Deed::Erased);
        }
    }
}

/// The view of a node whose tables were damaged, if it is being refilled at its own request.
fn void_view(cluster: &Cluster, at: NodeIndex) -> Option<&View> {
    let host = &cluster.hosts[usize::from(at.0)];
    host.damage.as_ref()?;
    host.view().map(|view| &**view).filter(|it| it.topology.has_asked_for_refill(it.me))
}

fn judge(cluster: &Cluster, findings: &mut Findings, at: NodeIndex, deed: Deed) {
    let own = cluster.hosts[usize::from(at.0)].damage.as_ref();
    let Some((view, own)) = void_view(cluster, at).zip(own) else { return };
    let is_damaged = |host: &&Host| {
        host.damage.as_ref().is_some_and(|damage| {
            let is_known = damage.found_at.is_some_and(|found_at| found_at + HEARD_WITHIN <= cluster.now);
            damage.remains_on(&host.disks) && (damage.at <= own.at || (is_known && deed == Deed::Erased))
        })
    };
    let shares_data = |host: &&Host| {
        let other = view.topology.member_named(&host.name).filter(|other| other.id != view.me);
        let mut owners = view.topology.partitions.iter().map(|state| &state.owners);
        other.is_some_and(|other| owners.any(|it| it.contains(&view.me) && it.contains(&other.id)))
    };
    let deed = match deed {
        Deed::DeclaredVoid => "has had its data declared void",
        Deed::Erased => "has erased its data",
    };
    let verdict = match cluster.hosts.iter().filter(is_damaged).find(shares_data) {
        Some(other) => {
            Err(format!("{at} {deed}, although {}, another owner, has damaged tables too", other.index))
        }
        None => Ok(()),
    };
    findings.judge(Check::Refills, cluster.now, Some(verdict));
}
