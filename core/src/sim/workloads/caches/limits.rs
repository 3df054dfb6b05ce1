//! The operator of a cache: creates it, and has its limits changed, one change after the other.

use super::KEYSPACE;
use crate::base::{Epoch, MemberId};
use crate::control::KeyspaceRequest;
use crate::node::Input;
use crate::ring::{CacheLimits, Keyspace, fence};
use crate::sim::cluster::Cluster;
use crate::sim::script::NodeIndex;
use alloc::vec::Vec;

#[derive(Debug, Clone)]
pub struct Limits {
    is_single: bool,
    /// All that the script has named so far, oldest first.
    wanted: Vec<CacheLimits>,
    /// How many of them are decided, and an epoch that has the last of those.
    decided: (usize, Epoch),
    /// The index of the latest that too few owners lack to decide a step.
    acknowledged: usize,
}

impl Limits {
    pub fn new(first: CacheLimits, is_single: bool) -> Limits {
        Limits { is_single, wanted: alloc::vec![first], decided: (0, Epoch(0)), acknowledged: 0 }
    }

    pub fn want(&mut self, limits: CacheLimits) {
        self.wanted.push(limits);
    }

    /// Those that any node may know.
    pub fn requested(&self) -> &[CacheLimits] {
        &self.wanted[..self.wanted.len().min(self.decided.0 + 1)]
    }

    pub fn acknowledged(&self) -> usize {
        self.acknowledged
    }

    /// Repeats the open request at a node, and looks how far the last decision has spread.
    pub fn tend(&mut self, cluster: &mut Cluster, node: NodeIndex) {
        let (count, epoch) = self.decided;
        let Some(view) = cluster.view_of(node).filter(|view| view.topology.epoch >= epoch) else { return };
        if self.acknowledged + 1 < count {
            // Members that are down count too, for they may return and meet only each other.
            let mut lagging: Vec<MemberId> = view.topology.members.iter().map(|member| member.id).collect();
            for other in cluster.running().into_iter().filter_map(|other| cluster.view_of(other)) {
                lagging.retain(|member| *member != other.me || other.topology.epoch < epoch);
            }
            if fence::holds(&view.topology, &lagging) {
                self.acknowledged = count - 1;
            }
        }
        let Some(&limits) = self.wanted.get(count) else { return };
        let keyspace = Keyspace { id: KEYSPACE, ..Keyspace::strong(cluster.options.n) };
        let request = KeyspaceRequest { keyspace, is_new: count == 0, is_single: self.is_single, limits };
        if request.is_done(&view.topology) {
            self.decided = (count + 1, view.topology.epoch);
        } else {
            cluster.deliver(cluster.now, node, Input::AlterKeyspace(request));
        }
    }
}
