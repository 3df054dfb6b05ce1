//! Where the promises end, as `docs/concepts/guarantees.md` states it. Only the options and the script decide that, and
//! never what a node reports.
//!
//! No quorum can promise anything once old folders make a quorum of their own. Nodes still notice that where
//! evidence is left, and the checkers demand it. [`lacks_evidence`] names the scripts that leave none.

use crate::base::VecSet;
use crate::ring::Durability;
use crate::sim::cluster::Cluster;
use crate::sim::options::Options;
use crate::sim::script::Action;
use crate::version::Resolve;

/// A node tells each state of its folder to so many members.
const WITNESS_COUNT: usize = 16;

/// Whether an action may take writes from a disk that its node had acknowledged before their sync.
fn loses_unsynced(options: &Options, action: &Action) -> bool {
    options.durability != Durability::Always && matches!(action, Action::Power(_) | Action::PowerAll)
}

/// Whether the script has had such an action.
pub(crate) fn has_lost_unsynced(cluster: &Cluster) -> bool {
    cluster.done().any(|action| loses_unsynced(&cluster.options, action))
}

/// Whether strong keys are linearizable only up to this action, which the script is carrying out.
pub(crate) fn ends_order(cluster: &Cluster, action: &Action) -> bool {
    loses_unsynced(&cluster.options, action)
        || (matches!(action, Action::Restore(_)) && lacks_evidence(&cluster.options, cluster.done()))
}

/// Whether these actions put folders back, and also remove what would show which ones are old:
///
/// - all folders go back, in a cluster so large that the newest copy is no witness of all others; or
/// - folders go back with their clocks, and one of those copies is then swapped again.
pub(crate) fn lacks_evidence<'a>(options: &Options, actions: impl Iterator<Item = &'a Action>) -> bool {
    let (mut old, mut has_old_clock) = (VecSet::new(), false);
    for action in actions {
        match action {
            Action::Clock(node, offset_ms) => has_old_clock |= *offset_ms < 0 && old.contains(node),
            Action::Mount(node, _) if has_old_clock && old.contains(node) => return true,
            Action::Mount(node, Some(_)) | Action::Restore(node) => _ = old.insert(*node),
            _ => {}
        }
    }
    old.len() >= usize::from(options.nodes) && old.len() > WITNESS_COUNT + 1
}

/// Whether the acknowledged writes of an available keyspace survive. The last write wins only where write
/// quorums meet. Without syncs a power cut is as bad as a lost disk, and W - 1 of them are tolerated.
pub(crate) fn promises_writes(cluster: &Cluster, w: u8) -> bool {
    let lost_copies = cluster.done().map(|action| match action {
        Action::PowerAll => usize::from(w),
        Action::Power(_) | Action::Wipe(_) | Action::Rot(_) | Action::Restore(_) | Action::Remove(_) => 1,
        _ => 0,
    });
    !cluster.is_beyond_quorums()
        && (2 * w > cluster.options.n || cluster.options.resolve == Resolve::Siblings)
        && (!has_lost_unsynced(cluster) || lost_copies.sum::<usize>() < usize::from(w))
}

/// Whether a read sees what was acknowledged before it. The quorums must meet, and no owner may have lost
/// writes without knowing it, as one does that takes a damaged log for a torn one.
pub(crate) fn promises_reads(cluster: &Cluster, (r, w): (u8, u8)) -> bool {
    let is_loss = |action: &Action| match action {
        Action::Rot(_) => true,
        Action::Wipe(_) | Action::Remove(_) => w < 2,
        action => loses_unsynced(&cluster.options, action),
    };
    r + w > cluster.options.n && !cluster.is_beyond_quorums() && !cluster.done().any(is_loss)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{NodeIndex, Profile};
    use alloc::vec::Vec;

    #[test]
    fn only_all_folders_of_a_large_cluster_leave_no_evidence() {
        let lacks = |(nodes, count)| {
            let actions: Vec<Action> = (0..count).map(|node| Action::Restore(NodeIndex(node))).collect();
            lacks_evidence(&Options::calm(1, nodes), actions.iter())
        };
        assert_eq!([(100, 100), (100, 99), (17, 17)].map(lacks), [true, false, false]);
    }

    #[test]
    fn old_clocks_or_a_second_swap_alone_leave_evidence() {
        let (options, script) = Profile::named("folders").unwrap().draw(801_563);
        let actions = || script.lines.iter().map(|line| &line.action);
        assert!(lacks_evidence(&options, actions()));
        assert!(!lacks_evidence(&options, actions().filter(|it| !matches!(it, Action::Clock(..)))));
        assert!(!lacks_evidence(&options, actions().take_while(|it| !matches!(it, Action::Clock(_, 0)))));
    }
}
