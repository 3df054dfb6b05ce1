//! Where the promises end, as `docs/promises.md` states it. Only the options and the script decide that, and
//! never what a node reports.

use crate::ring::Durability;
use crate::sim::cluster::Cluster;
use crate::sim::options::Options;
use crate::sim::script::Action;
use crate::version::Resolve;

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
