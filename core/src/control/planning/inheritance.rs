//! Keyspaces, users and libraries that a kept member knows and the founder of a recovered cluster does not.
//!
//! `kvorum recover --keep` builds the new topology from one folder. Another survivor may know a later epoch, with a new
//! keyspace or without a deleted user. It keeps its old topology when it changes over, proposes those settings, and
//! serves no data until they are decided.

use super::sharding::after_recovery;
use crate::control::consensus::decided::{ancestry, decoded};
use crate::ring::{Ancestry, Topology};

/// The last topology that this node had in its former lineage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Inheritance {
    pub ancestry: Ancestry,
    pub topology: Topology,
}

/// Gives a recovered cluster the keyspaces, users, settings and libraries of its former lineage. It takes the protocol too,
/// because the founder may have missed a raise, on which these settings and the journals of a kept member rely.
pub(crate) fn inherit(next: &mut Topology, former: &Topology) {
    next.protocol = next.protocol.max(former.protocol);
    (next.single, next.spread, next.sharding) =
        (former.single, former.spread, after_recovery(former.sharding));
    next.keyspaces.clone_from(&former.keyspaces);
    next.users.clone_from(&former.users);
    next.settings.clone_from(&former.settings);
    next.libraries.clone_from(&former.libraries);
}

impl Inheritance {
    /// From the bytes of that topology.
    pub fn read(bytes: &[u8]) -> Option<Inheritance> {
        decoded(bytes).map(|topology| Inheritance { ancestry: ancestry(&topology, bytes), topology })
    }
    /// Whether the cluster still lacks them. Once its partitions serve, it has settings of its own.
    pub fn is_open(&self, topology: &Topology) -> bool {
        !topology.former_lineages.is_empty()
            && !topology.merging.is_empty()
            && self.ancestry.epoch > topology.recovered_epoch
            // Those of another branch would drop what the founder has.
            && !self.ancestry.contradicts(topology.recovered_epoch, topology.recovered_hash)
    }
}
