//! Topologies of format 3: those that name a strong keyspace.
//!
//! ```text
//!  ├ 4 ┼ as in format 2, behind its first byte ┼ count ┼ number of a strong keyspace u8… ┤
//! ```

use super::{MARK, Mode, Topology, v2};
use crate::base::{DecodeError, Format, KeyspaceId, Reader, Writer};
use alloc::vec::Vec;

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(3).mark(MARK) as u8);
    encode_rest(topology, bytes);
}

/// All but the first byte.
pub(super) fn encode_rest(topology: &Topology, bytes: &mut Vec<u8>) {
    v2::encode_rest(topology, bytes);
    let mut w = Writer(bytes);
    let strong = || topology.named_keyspaces().filter(|keyspace| keyspace.mode == Mode::Strong);
    w.varint(strong().count() as u64);
    strong().for_each(|keyspace| w.u8(keyspace.id.0));
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let mut topology = v2::decode(r)?;
    for _ in 0..r.count(1)? {
        let id = KeyspaceId(r.u8()?);
        let strong = topology.keyspaces.iter_mut().find(|keyspace| keyspace.id == id);
        strong.ok_or_else(|| r.error("a keyspace"))?.mode = Mode::Strong;
    }
    Ok(topology)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture::{self, bytes};
    use crate::ring::{Durability, Keyspace};

    #[test]
    fn a_topology_has_the_bytes_of_format_3_only_if_a_strong_keyspace_is_not_as_born() {
        let mut topology = fixture::of_format_0();
        assert_eq!((bytes(&topology)[0], topology.keyspaces[1].clone()), (1, Keyspace::strong(3)));
        topology.keyspaces[1].durability = Durability::Interval;
        let written = bytes(&topology);
        assert!(written[0] == 4 && written.ends_with(&[1, 1]));
        topology.keyspaces[1] = Keyspace::strong(3);
        topology.keyspaces[0].mode = Mode::Strong;
        assert!(bytes(&topology).ends_with(&[1, 0]));
    }
}
