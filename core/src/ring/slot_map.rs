//! The map for clients of Redis Cluster: the master of each slot, as one node sees it.
//!
//! The master is the first live owner in the order in which owners lead. Any node can serve any slot, so the map decides
//! only where a client is sent, and for which slots a node answers in `SCAN` and its kin. If that owner has no port for
//! cluster clients, the map names a *stand-in* that has one, and no client is redirected.
//!
//! Views differ, but redirections form no circle. A node redirects only to a member that has adopted the partition's
//! present owners, so a client never goes back to earlier ones. An owner never passes over itself, and redirects only
//! to a member that has its own epoch or a later one. So within an epoch each hop leads to an owner further ahead.

use super::partition::PartitionState;
use super::sharding::{source_of, target_of};
use super::slot::partition_of;
use super::view::View;
use crate::base::{KeyspaceId, MemberId, PartitionId, Slot};
use alloc::{collections::VecDeque, format, sync::Arc, vec::Vec};

/// A node remembers so many sets of its own slots, for the scans that began with them.
const HISTORY_COUNT_MAX: usize = 64;

/// A member that has a port for cluster clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNode {
    /// Which member.
    pub member: MemberId,
    /// host:port of its master, without brackets, as in `-MOVED`. The next port is its replica.
    pub address: Arc<str>,
    /// Whether it answers, and has its data.
    pub is_live: bool,
}

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotMap {
    /// Sorted by member. This node is among them.
    nodes: Vec<ClusterNode>,
    me: MemberId,
    /// By partition.
    masters: Vec<Master>,
    is_drained: bool,
    /// The partitions with keys of which this node is the master, sorted. The present set comes first, then the earlier ones.
    history: VecDeque<Arc<[PartitionId]>>,
    generation: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Master {
    /// Its index in [`SlotMap::nodes`].
    node: u16,
    /// Whether clients of this node are sent there.
    is_redirected: bool,
}

impl SlotMap {
    /// Draws the map of a node whose own port has `address`. `before` is its last map. The first one begins at the
    /// generation `random`, so that the cursor of an earlier process is unlikely to fit.
    pub fn new(view: &View, address: &str, before: Option<&SlotMap>, random: u64) -> SlotMap {
        let nodes = nodes_of(view, address);
        let is_leaving = |id| view.topology.member(id).is_none_or(|member| member.leaving);
        let stays = |node: &&ClusterNode| node.is_live && !is_leaving(node.member);
        let staying: Vec<MemberId> = nodes.iter().filter(stays).map(|node| node.member).collect();
        let index_of = |id| nodes.binary_search_by_key(&id, |node| node.member).ok();
        let states = &view.topology.partitions;
        let has_handed_over = is_leaving(view.me) && !states.iter().any(|state| state.is_owned_by(view.me));
        let master = |(partition, state): (usize, &PartitionState)| {
            let leader = live_owners(view, state).next().filter(|id| index_of(*id).is_some());
            let stand_in = || {
                let owner = live_owners(view, state).find(|id| staying.contains(id));
                owner.or_else(|| staying.get(partition.checked_rem(staying.len())?).copied())
            };
            let member = leader.or_else(stand_in).unwrap_or(view.me);
            let needed = if state.owners.contains(&view.me) { view.topology.epoch } else { state.since };
            let lags = view.lagging.iter().any(|(id, epoch)| *id == member && *epoch < needed);
            let is_redirected = member != view.me && !lags && (leader.is_some() || has_handed_over);
            Master {
                node: index_of(member).expect("only members with a port are named") as u16,
                is_redirected,
            }
        };
        // A database 0 that was single has no keys in its former partition.
        let is_hidden =
            |id: &PartitionId| view.topology.was_single(KeyspaceId(0)) && *id == source_of(KeyspaceId(0));
        let mut masters: Vec<Master> = states.iter().enumerate().map(master).collect();
        for id in (0..masters.len() as u16).map(PartitionId).filter(is_hidden) {
            masters[usize::from(id.0)] = masters[usize::from(target_of(KeyspaceId(0), id).0)];
        }

        let is_own = |id: &PartitionId| nodes[usize::from(masters[usize::from(id.0)].node)].member == view.me;
        let own: Arc<[PartitionId]> =
            (0..masters.len() as u16).map(PartitionId).filter(|id| is_own(id) && !is_hidden(id)).collect();
        let (mut history, mut generation) =
            before.map_or((VecDeque::new(), random), |map| (map.history.clone(), map.generation));
        if history.front() != Some(&own) {
            history.truncate(HISTORY_COUNT_MAX - 1);
            history.push_front(own);
            generation = generation.wrapping_add(1);
        }
        let is_drained = has_handed_over && masters.iter().all(|master| master.is_redirected);
        SlotMap { nodes, me: view.me, masters, is_drained, history, generation }
    }

    /// The members that have a port for cluster clients, in order.
    pub fn nodes(&self) -> &[ClusterNode] {
        &self.nodes
    }

    /// The master of each partition, as its index in [`SlotMap::nodes`].
    pub fn masters(&self) -> impl ExactSizeIterator<Item = usize> + '_ {
        self.masters.iter().map(|master| usize::from(master.node))
    }

    /// Whether this node is the master of a partition.
    pub fn is_own(&self, partition: PartitionId) -> bool {
        self.nodes[usize::from(self.masters[usize::from(partition.0)].node)].member == self.me
    }

    /// Whether it is the master of a slot.
    pub fn has_slot(&self, slot: Slot) -> bool {
        self.is_own(partition_of(slot, self.masters.len() as u16))
    }

    /// The node to which a command for this slot is sent, unless it is served here.
    #[inline]
    pub fn redirection(&self, slot: Slot) -> Option<&ClusterNode> {
        let master = self.masters[usize::from(partition_of(slot, self.masters.len() as u16).0)];
        master.is_redirected.then(|| &self.nodes[usize::from(master.node)])
    }

    /// Whether it serves slots of other masters, because it cannot send clients there.
    pub(crate) fn serves_foreign_slots(&self) -> bool {
        let is_foreign = |master: &Master| self.nodes[usize::from(master.node)].member != self.me;
        self.masters.iter().any(|master| !master.is_redirected && is_foreign(master))
    }

    /// Whether this node is about to leave the cluster, and redirects all slots.
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Rises whenever this node's own slots change, and may wrap around.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The partitions of which this node is the master, sorted.
    pub fn own(&self) -> &Arc<[PartitionId]> {
        &self.history[0]
    }

    /// The same so many generations ago, if that is still known.
    pub fn own_before(&self, age: u64) -> Option<&Arc<[PartitionId]>> {
        self.history.get(usize::try_from(age).ok()?)
    }
}

/// This node's own port counts before the topology has it, which is never while the cluster is being upgraded.
fn nodes_of(view: &View, own_address: &str) -> Vec<ClusterNode> {
    let node = |member| {
        let address = if member == view.me { own_address } else { view.topology.cluster_port_of(member)? };
        let (host, port) = address.rsplit_once(':')?;
        let address = format!("{}:{port}", host.trim_matches(['[', ']'])).into();
        Some(ClusterNode { member, address, is_live: view.is_usable(member) })
    };
    view.topology.members.iter().filter_map(|member| node(member.id)).collect()
}

/// The owners that are usable, in the order in which they lead.
fn live_owners<'v>(view: &'v View, state: &'v PartitionState) -> impl Iterator<Item = MemberId> + 'v {
    let those = move |is_near| state.owners.iter().filter(move |id| view.is_in_lead_zone(**id) == is_near);
    those(true).chain(those(false)).copied().filter(|id| view.is_usable(*id))
}

#[cfg(test)]
mod tests;
