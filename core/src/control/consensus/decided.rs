//! A decided topology as this node holds it: its bytes, its hash, and this node's number in it.

use crate::base::{MemberId, Reader, checksum};
use crate::control::config::Config;
use crate::ring::{Ancestry, Topology};
use alloc::{format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// A topology in force.
#[derive(Debug, Clone)]
pub(crate) struct Current {
    pub topology: Arc<Topology>,
    pub bytes: Bytes,
    pub ancestry: Ancestry,
    pub me: MemberId,
}

/// A decided topology that waits for the disk.
#[derive(Debug, Clone)]
pub(crate) struct Learned {
    pub topology: Arc<Topology>,
    pub bytes: Bytes,
    pub me: MemberId,
    /// Its version in the durable state.
    pub version: u64,
}

/// Returns this node's number in a topology, or says why it has none.
pub(crate) fn number_in(config: &Config, topology: &Topology) -> Result<MemberId, String> {
    let name = &config.name;
    match topology.member_named(name) {
        None => Err(format!(
            "{name} has left this cluster: to take part again, move its folder aside, and start it with an empty data folder and --join"
        )),
        Some(member) if member.store != config.store => Err(format!(
            "another data dir has taken over the name {name}, at {}: this one is not part of the cluster any more; move it aside, and start with that one or an empty one",
            member.peer
        )),
        Some(member) if member.is_given_up() => Err(format!(
            "{name} was removed from this cluster, and others take its place: to take part again, move its folder aside, and start it with an \
             empty data folder and --join"
        )),
        Some(member) => Ok(member.id),
    }
}

/// Returns the bytes that voters decide on and that members store.
pub(crate) fn encoded(topology: &Topology) -> Bytes {
    let mut bytes = Vec::new();
    topology.encode(&mut bytes);
    bytes.into()
}

/// Decodes such bytes. Returns `None` if they are damaged, or if more bytes follow.
pub(crate) fn decoded(bytes: &[u8]) -> Option<Topology> {
    let mut r = Reader::new(bytes);
    let decided = Topology::decode(&mut r).ok()?;
    r.finish().ok()?;
    Some(decided)
}

/// Returns the hash by which a topology is known.
pub(crate) fn hash_of(bytes: &[u8]) -> u64 {
    checksum(bytes)
}

/// Returns the place of a topology with those bytes in its history.
pub(crate) fn ancestry(topology: &Topology, bytes: &[u8]) -> Ancestry {
    Ancestry { epoch: topology.epoch, hash: hash_of(bytes), ancestors: topology.ancestors.clone() }
}
