//! Checks the maps that nodes have for clients of Redis Cluster: redirections never lead in a circle, and in a settled
//! cluster each slot has one master.

use crate::base::{PartitionId, Slot};
use crate::ring::{SLOT_COUNT, SlotMap};
use crate::sim::cluster::Cluster;
use crate::sim::script::NodeIndex;
use alloc::{format, string::String, vec::Vec};

/// The node whose port for cluster clients has that address.
pub fn node_at(address: &str) -> Option<NodeIndex> {
    address.strip_prefix('n')?.split_once(':')?.0.parse().ok().map(NodeIndex)
}

fn map_of(cluster: &Cluster, node: NodeIndex) -> Option<&SlotMap> {
    cluster.hosts[usize::from(node.0)].view()?.slot_map.as_deref()
}

fn redirection(cluster: &Cluster, node: NodeIndex, slot: Slot) -> Option<NodeIndex> {
    node_at(&map_of(cluster, node)?.redirection(slot)?.address)
}

/// Follows the redirections of a slot from each node, by the views that the nodes have now.
pub fn find_circle(cluster: &Cluster, slot: Slot) -> Option<String> {
    cluster.hosts.iter().find_map(|host| {
        let path = core::iter::successors(Some(host.index), |node| redirection(cluster, *node, slot));
        let last = path.clone().nth(cluster.hosts.len())?;
        let next = redirection(cluster, last, slot)?;
        Some(format!("slot {} is redirected in a circle, which leads from {last} to {next}", slot.0))
    })
}

/// Says what the nodes of a settled cluster do not agree on yet. If all members have a port, all but the master of a slot
/// have to send its clients there.
pub fn find_disagreement(cluster: &Cluster) -> Option<String> {
    let topology = &cluster.best_view()?.1.topology;
    let members =
        cluster.hosts.iter().filter(|host| topology.members.iter().any(|it| it.store == host.store));
    let maps: Vec<_> = members.filter_map(|host| Some((host.index, map_of(cluster, host.index)?))).collect();
    (0..topology.partition_count()).filter(|_| !maps.is_empty()).find_map(|partition| {
        let mut masters = maps.iter().filter(|(_, map)| map.is_own(PartitionId(partition)));
        let (Some((master, _)), None) = (masters.next(), masters.next()) else {
            return Some(format!("partition {partition} has no master for cluster clients, or several"));
        };
        let slot = Slot(partition * (SLOT_COUNT / topology.partition_count()));
        let others = maps.iter().filter(|(node, _)| node != master && maps.len() == topology.members.len());
        let (node, _) =
            others.into_iter().find(|(node, _)| redirection(cluster, *node, slot) != Some(*master))?;
        Some(format!("{node} does not redirect partition {partition} to its master {master}"))
    })
}
