//! Keyspaces, users and libraries that a kept member knows and the founder of a recovered cluster does not.
//!
//! `kvorum recover --keep` builds the new topology from one folder. Another survivor may know a later epoch, with a new
//! keyspace or without a deleted user. It keeps its old topology when it changes over, proposes those settings, and
//! serves no data until they are decided.

use super::sharding::after_recovery;
use crate::base::Reader;
use crate::control::consensus::decided::ancestry;
use crate::ring::{Ancestry, Extension, Keyspace, Libraries, Settings, Sharding, Topology};
use alloc::{sync::Arc, vec::Vec};

/// The settings of the last topology that this node had in its former lineage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Inheritance {
    pub ancestry: Ancestry,
    pub keyspaces: Vec<Keyspace>,
    pub users: Vec<u8>,
    /// See [`Extension::single`].
    pub single: u16,
    /// See [`Extension::spread`].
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
        let (topology, extension) = Topology::decode_extended(&mut Reader::new(bytes)).ok()?;
        let ancestry = ancestry(&topology, &extension, bytes);
        Some(Inheritance {
            ancestry,
            keyspaces: topology.keyspaces,
            users: topology.users,
            single: extension.single,
            spread: extension.spread,
            sharding: after_recovery(extension.sharding),
            settings: extension.settings,
            libraries: extension.libraries,
            protocol: extension.protocol,
        })
    }
    /// Whether the cluster still lacks them. Once its partitions serve, it has settings of its own.
    pub fn is_open(&self, extension: &Extension) -> bool {
        !extension.former_lineages.is_empty()
            && !extension.merging.is_empty()
            && self.ancestry.epoch > extension.recovered_epoch
            // Those of another branch would drop what the founder has.
            && !self.ancestry.contradicts(extension.recovered_epoch, extension.recovered_hash)
    }
}
