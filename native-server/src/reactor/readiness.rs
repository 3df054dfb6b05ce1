//! Whether a node is ready, for `/readyz`, and whether it can serve clients, for the Sentinel port.

use super::{Shared, SharedShard, Stage};
use kvorum_core::ring::{Folder, Liveness, View};
use std::time::Instant;

/// Why the node is not ready, if it is not. Ready is one that can coordinate and whose word counts: whoever replaces nodes one
/// after the other goes on when this one is, and the next may take the only other copies with it.
pub fn is_unready(shared: &Shared) -> Option<&'static str> {
    if shared.stage() != Stage::Running {
        return Some("stopping");
    }
    if shared.shards().iter().any(SharedShard::has_failed) {
        return Some("a disk has failed, and writes are refused: check the disk, then restart the node");
    }
    if shared.is_behind.load(std::sync::atomic::Ordering::Relaxed) {
        return Some(
            "behind the topology: the node cannot store the newest one; if that lasts, its disk is full or slow",
        );
    }
    let Some(view) = shared.view() else { return Some("no member of a cluster yet") };
    let answers = shared.reach.answers(&view, Instant::now());
    match view.folder {
        Folder::Unchecked => return Some("starting: the other members are checking its data folder"),
        // A refill or a merge may need the older members, and a rolling update replaces those only while this node is ready.
        _ if !answers.older.is_empty() => return None,
        Folder::SecondCluster => return Some("it may be in a second cluster: see `kvorum status`"),
        Folder::PutBack | Folder::Replaced => {
            return Some("its data folder is an old copy: see `kvorum status`");
        }
        // While a member is missing the merge cannot end, and a start script may wait for this node before it starts that one.
        Folder::Current if !view.extension.merging.is_empty() && view.missing().next().is_none() => {
            return Some("merging the partitions from all members");
        }
        Folder::Current => {}
    }
    match view.topology.member(view.me) {
        Some(member) if member.refilling => Some(
            "refilling: its data was lost and is being copied from the other members; until then it does not count toward \
             quorums",
        ),
        Some(member) if member.leaving => {
            Some("leaving the cluster: it is handing over its data, and exits when that is done")
        }
        _ if answers.is_starting => Some("starting: connecting to the other members"),
        _ if answers.is_unreachable() => Some(
            "unreachable: other members receive this node's messages but cannot connect to its peer port to reply; check \
             --advertise, --peer and the firewall",
        ),
        _ => None,
    }
}

/// Whether the node reaches a majority of the members, itself included. A node that is cut off can only suspect the others.
pub fn has_majority(view: &View) -> bool {
    let members = || view.topology.members.iter().filter(|member| !member.is_given_up());
    let answers = |id| view.is_usable(id) && (id == view.me || view.liveness_of(id) == Liveness::Up);
    members().filter(|member| answers(member.id)).count() * 2 > members().count()
}
