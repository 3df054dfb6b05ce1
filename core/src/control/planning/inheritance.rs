//! Keyspaces, users and libraries that a kept member knows and the founder of a recovered cluster does not.
//!
//! `kvorum recover --keep` builds the new topology from one folder. Another survivor may know a later epoch, with a new
//! keyspace or without a deleted user. It keeps its old topology when it changes over, proposes those settings, and
//! serves no data until they are decided.

use super::sharding::after_recovery;
use crate::base::Reader;
use crate::control::consensus::decided::ancestry;
use crate::ring::{Ancestry, Keyspace, Libraries, Settings, Sharding, Topology};
use alloc::{sync::Arc, vec::Vec};

/// The settings of the last topology that this node had in its former lineage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Inheritance {
    pub ancestry: Ancestry,
    pub keyspaces: Vec<Keyspace>,
    pub users: Vec<u8>,
    /// See [`Topology::single`].
    pub single: u16,
    /// See [`Topology::spread`].
    pub spread: u16,
    pub sharding: Option<Sharding>,
    pub settings: Settings,
    pub libraries: Arc<Libraries>,
    /// The founder may have missed a raise, on which these settings and this node's journals rely.
    pub protocol: u16,
}

impl Inheritance {
    /// From the bytes of that topology.
    pub fn read(bytes: &[u8]) -> Option<Inheritance> {
        let topology = Topology::decode(&mut Reader::new(bytes)).ok()?;
        let ancestry = ancestry(&topology, bytes);
        Some(Inheritance {
            ancestry,
            keyspaces: topology.keyspaces,
            users: topology.users,
            single: topology.single,
            spread: topology.spread,
            sharding: after_recovery(topology.sharding),
            settings: topology.settings,
            libraries: topology.libraries,
            protocol: topology.protocol,
        })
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
