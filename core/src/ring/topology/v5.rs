//! Topologies of format 5: those with an extension.
//!
//! ```text
//!  ├ 6 ┼ as in format 4, behind its first byte ┼ extension ┤       see `ring/extension.rs`
//! ```

use super::{MARK, Topology, v4};
use crate::base::{DecodeError, Format, Reader, Writer};
use crate::ring::Extension;
use alloc::vec::Vec;

pub(super) fn encode(topology: &Topology, extension: &Extension, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(5).mark(MARK) as u8);
    v4::encode_rest(topology, bytes);
    extension.encode(&mut Writer(bytes));
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<(Topology, Extension), DecodeError> {
    Ok((v4::decode(r)?, Extension::decode(r)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Epoch, KeyspaceId, MemberId, PartitionId};
    use crate::ring::{Libraries, Placement, PutBack, Sharding, Stage, WaitingMove, fixture};
    use alloc::vec;

    #[test]
    fn a_topology_has_the_bytes_of_format_5_only_with_an_extension_in_force() {
        let topology = (*fixture::view(3, 3).topology).clone();
        let mut bytes = Vec::new();
        topology.encode_extended(&Extension::default(), &mut bytes);
        assert_eq!(bytes, fixture::bytes(&topology));
        let extension = Extension {
            protocol: 4,
            redundant: vec![MemberId(2)],
            at_risk: vec![PartitionId(3), PartitionId(5)],
            merging: vec![PartitionId(7)],
            put_back: vec![PutBack { member: MemberId(1), start: 9, epoch: Epoch(8) }],
            former_lineages: vec![6],
            recovered_epoch: Epoch(5),
            single: 4,
            ..Extension::default()
        };
        bytes.clear();
        topology.encode_extended(&extension, &mut bytes);
        let tail: [&[u8]; 3] = [
            &[4, 0, 1, 2, 0, 2, 3, 0, 5, 0, 1, 7, 0], // Protocol, redundant, at risk, merging.
            &[1, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0, 8],    // Put back.
            &[1, 6, 0, 0, 0, 0, 0, 0, 0, 5, 4, 0],    // Former lineages, recovered epoch, single.
        ];
        assert!(bytes[0] == 6 && bytes.ends_with(&tail.concat()));
        assert_eq!(Topology::decode(&mut Reader::new(&bytes)).as_ref(), Ok(&topology));
        assert_eq!(Topology::decode_extended(&mut Reader::new(&bytes)), Ok((topology, extension)));
    }

    #[test]
    fn the_flag_of_learners_follows_the_whole_settings() {
        let topology = (*fixture::view(3, 3).topology).clone();
        let (extension, mut bytes) =
            (Extension { protocol: 6, is_learning: true, ..Extension::default() }, Vec::new());
        topology.encode_extended(&extension, &mut bytes);
        // Standalone, events, the count of limits, the keyspaces that evict at random, learning.
        assert!(bytes.ends_with(&[0, 0, 0, 0, 0, 0, 1]));
        assert_eq!(Topology::decode_extended(&mut Reader::new(&bytes)), Ok((topology, extension)));
    }

    #[test]
    fn what_is_new_in_protocol_7_follows_the_flag_of_learners() {
        let topology = (*fixture::view(3, 3).topology).clone();
        let (target, receivers) = (vec![MemberId(1), MemberId(2)], vec![MemberId(2)]);
        let extension = Extension {
            protocol: 7,
            lead_zones: vec!["a".into()],
            waiting: vec![WaitingMove { partition: PartitionId(5), target, receivers }],
            former_copies: 3,
            ..Extension::default()
        };
        let mut bytes = Vec::new();
        topology.encode_extended(&extension, &mut bytes);
        assert!(
            bytes.ends_with(&[&[0][..], &[1, 1, b'a'], &[1, 5, 0, 2, 1, 0, 2, 0, 1, 2, 0], &[3]].concat())
        );
        assert_eq!(Topology::decode_extended(&mut Reader::new(&bytes)), Ok((topology, extension)));
    }

    #[test]
    fn the_ports_for_cluster_clients_come_last() {
        let topology = (*fixture::view(3, 3).topology).clone();
        let cluster_ports = vec![(MemberId(2), "h:1".into())];
        let (extension, mut bytes) =
            (Extension { protocol: 7, cluster_ports, ..Extension::default() }, Vec::new());
        topology.encode_extended(&extension, &mut bytes);
        assert!(bytes.ends_with(&[0, 0, 0, 1, 2, 0, 3, b'h', b':', b'1']));
        assert_eq!(Topology::decode_extended(&mut Reader::new(&bytes)), Ok((topology, extension)));
    }

    #[test]
    fn libraries_stand_before_a_sharding() {
        let topology = (*fixture::view(3, 3).topology).clone();
        let (libraries, libraries_epoch) = (fixture::loaded(&Libraries::default(), "c", 1), Epoch(9));
        let mut tail = vec![0, 0, 0, 255, 9]; // No cluster port, nothing spread, the mark, the epoch.
        libraries.encode(&mut Writer(&mut tail));
        let mut extension = Extension { protocol: 7, libraries, libraries_epoch, ..Extension::default() };
        let rehearsal = Sharding { keyspace: KeyspaceId(3), stage: Stage::Rehearsing };
        for (sharding, end) in [(None, &[][..]), (Some(rehearsal), &[3, 0])] {
            let mut bytes = Vec::new();
            extension.sharding = sharding;
            topology.encode_extended(&extension, &mut bytes);
            assert!(bytes.ends_with(&[&tail, end].concat()));
            let decoded = Topology::decode_extended(&mut Reader::new(&bytes));
            assert_eq!(decoded, Ok((topology.clone(), extension.clone())));
        }
    }

    #[test]
    fn the_tokens_of_a_ring_are_the_last_of_the_settings() {
        let topology = (*fixture::view(3, 3).topology).clone();
        for (is_learning, end) in [(false, &[][..]), (true, &[1])] {
            let (mut extension, mut bytes) =
                (Extension { protocol: 6, is_learning, ..Extension::default() }, Vec::new());
            extension.settings.placement = Placement::with_tokens(128);
            topology.encode_extended(&extension, &mut bytes);
            assert!(bytes.ends_with(&[&[2, 0, 0, 0, 0, 0, 128, 0], end].concat()));
            let decoded = Topology::decode_extended(&mut Reader::new(&bytes));
            assert_eq!(decoded, Ok((topology.clone(), extension)));
        }
    }
}
