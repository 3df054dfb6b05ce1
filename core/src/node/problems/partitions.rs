//! The problem of a cluster that has outgrown its number of partitions, which cannot be changed.

use super::{Code, Facts, Problem, Severity};
use crate::node::remedy::Remedy;
use crate::ring::{View, members_served};
use alloc::format;

/// A partition is moved and refilled as a whole. At 100 MB/s, one of this size takes nine minutes.
const PARTITION_GIB_MAX: u64 = 50;

/// A single database lies in one partition however many there are, so only sharded ones count.
pub(super) fn outgrown(view: &View, facts: &Facts) -> Option<Problem> {
    let topology = &*view.topology;
    if topology.keyspaces.iter().all(|keyspace| view.topology.is_single(keyspace.id)) {
        return None;
    }
    let count = topology.partition_count();
    let staying = topology.members.iter().filter(|member| !member.leaving).count();
    let mean_gib = facts.disks.members.values().map(|disk| disk.usual_bytes >> 30).max().unwrap_or(0);
    let message = if staying > members_served(count) {
        format!(
            "{count} partitions spread the load evenly over at most {} members, and the cluster has {staying}",
            members_served(count)
        )
    } else if mean_gib >= PARTITION_GIB_MAX {
        format!("the {count} partitions have grown to about {mean_gib} GiB each, so each takes long to move")
    } else {
        return None;
    };
    Some(Problem::new(Code::PartitionsOutgrown, Severity::Warning, message, Remedy::MoveToMorePartitions))
}
