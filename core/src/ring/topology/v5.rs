//! Topologies of format 5: those of peer protocols 4 to 7. Members hash a topology that they have decoded and encoded
//! again, so the writer must give exactly the released bytes.
//!
//! ```text
//!  ├ 6 ┼ as in format 4, behind its first byte ┼ more ┤
//!  more:      ├ protocol u16 ┼ redundant ┼ at risk ┼ merging ┼ put back ┼ former lineages ┼ recovered epoch ┼ tail ┤    a count before each list
//!  tail:      nothing, or ├ single u16 ┤, or ├ single u16 ┼ voters ┼ newcomers ┼ ancestors ┼ forked ┼ to merge ┼ old copies ┼ misled ┼ spare ┼ recovered hash u64 ┼ [settings] ┼ [learning u8] ┼ [rest] ┤
//!  rest:      ├ lead zones ┼ waiting moves ┼ former copies u8 ┼ [cluster ports] ┼ [spread u16] ┼ [functions] ┼ [sharding] ┤    from protocol 7 on
//!  functions: ├ 255 ┼ epoch varint ┼ libraries ┤
//!  port:      ├ member u16 ┼ address ┤
//!  waiting:   ├ partition u16 ┼ target ┼ receivers ┤
//!  put back:  ├ member u16 ┼ start u64 ┼ epoch varint ┤
//! ```

use super::{MARK, Topology, v4};
use crate::base::{DecodeError, Epoch, Format, MemberId, PartitionId, Reader, Writer};
use crate::ring::{Ancestor, Libraries, PutBack, Settings, Sharding, WaitingMove};
use alloc::{sync::Arc, vec::Vec};

/// Stands before the libraries. A sharding begins with the number of its keyspace, which is lower.
const LIBRARIES_MARK: u8 = 255;

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(5).mark(MARK) as u8);
    v4::encode_rest(topology, bytes);
    let w = &mut Writer(bytes);
    w.u16(topology.protocol);
    w.varint(topology.redundant.len() as u64);
    topology.redundant.iter().for_each(|member| w.u16(member.0));
    for partitions in [&topology.at_risk, &topology.merging] {
        w.varint(partitions.len() as u64);
        partitions.iter().for_each(|partition| w.u16(partition.0));
    }
    w.varint(topology.put_back.len() as u64);
    for noted in &topology.put_back {
        w.u16(noted.member.0);
        w.u64(noted.start);
        w.varint(noted.epoch.0);
    }
    w.varint(topology.former_lineages.len() as u64);
    topology.former_lineages.iter().for_each(|lineage| w.u64(*lineage));
    w.varint(topology.recovered_epoch.0);
    // Members compare hashes of these bytes, so what format 2 has stored must encode as it did.
    let has_rest = !topology.lead_zones.is_empty()
        || !topology.waiting.is_empty()
        || topology.former_copies > 0
        || !topology.cluster_ports.is_empty()
        || has_tail(topology);
    let has_settings = topology.settings != Settings::default() || topology.is_learning || has_rest;
    let has_lists = has_settings || !topology.voters.is_empty() || !topology.ancestors.is_empty();
    if topology.single != 0 || has_lists {
        w.u16(topology.single);
    }
    if has_lists {
        for members in [&topology.voters, &topology.newcomers] {
            w.varint(members.len() as u64);
            members.iter().for_each(|member| w.u16(member.0));
        }
        Ancestor::encode_all(&topology.ancestors, w);
        for partitions in [&topology.forked, &topology.to_merge] {
            w.varint(partitions.len() as u64);
            partitions.iter().for_each(|partition| w.u16(partition.0));
        }
        for members in [&topology.old_copies, &topology.misled, &topology.spare] {
            w.varint(members.len() as u64);
            members.iter().for_each(|member| w.u16(member.0));
        }
        w.u64(topology.recovered_hash);
    }
    if topology.is_learning || has_rest {
        topology.settings.encode_whole(w);
        w.u8(u8::from(topology.is_learning));
    } else if has_settings {
        topology.settings.encode(w);
    }
    if has_rest {
        encode_rest(topology, w);
    }
}

fn encode_rest(topology: &Topology, w: &mut Writer<'_>) {
    w.varint(topology.lead_zones.len() as u64);
    topology.lead_zones.iter().for_each(|zone| w.bytes(zone.as_bytes()));
    w.varint(topology.waiting.len() as u64);
    for WaitingMove { partition, target, receivers } in &topology.waiting {
        w.u16(partition.0);
        for members in [target, receivers] {
            w.varint(members.len() as u64);
            members.iter().for_each(|member| w.u16(member.0));
        }
    }
    w.u8(topology.former_copies);
    if !topology.cluster_ports.is_empty() || has_tail(topology) {
        w.varint(topology.cluster_ports.len() as u64);
    }
    for (member, address) in &topology.cluster_ports {
        w.u16(member.0);
        w.bytes(address.as_bytes());
    }
    if has_tail(topology) {
        w.u16(topology.spread);
    }
    if has_libraries(topology) {
        w.u8(LIBRARIES_MARK);
        w.varint(topology.libraries_epoch.0);
        topology.libraries.encode(w);
    }
    topology.sharding.iter().for_each(|sharding| sharding.encode(w));
}

/// Whether anything follows the cluster ports.
fn has_tail(topology: &Topology) -> bool {
    topology.spread != 0 || topology.sharding.is_some() || has_libraries(topology)
}

fn has_libraries(topology: &Topology) -> bool {
    topology.libraries.last_change().is_some() || topology.libraries_epoch > Epoch(0)
}

fn decode_rest(topology: &mut Topology, r: &mut Reader<'_>) -> Result<(), DecodeError> {
    for _ in 0..r.count(1)? {
        let zone = core::str::from_utf8(r.bytes()?).map_err(|_| r.error("a zone in UTF-8"))?;
        topology.lead_zones.push(zone.into());
    }
    for _ in 0..r.count(4)? {
        let (partition, mut target, mut receivers) = (PartitionId(r.u16()?), Vec::new(), Vec::new());
        for members in [&mut target, &mut receivers] {
            for _ in 0..r.count(2)? {
                members.push(MemberId(r.u16()?));
            }
        }
        topology.waiting.push(WaitingMove { partition, target, receivers });
    }
    topology.former_copies = r.u8()?;
    for _ in 0..if r.remaining() > 0 { r.count(3)? } else { 0 } {
        let member = MemberId(r.u16()?);
        let address = core::str::from_utf8(r.bytes()?).map_err(|_| r.error("an address in UTF-8"))?;
        topology.cluster_ports.push((member, address.into()));
    }
    topology.spread = if r.remaining() > 0 { r.u16()? } else { 0 };
    if r.clone().u8() == Ok(LIBRARIES_MARK) {
        r.u8()?;
        (topology.libraries_epoch, topology.libraries) =
            (Epoch(r.varint()?), Arc::new(Libraries::decode(r)?));
    }
    topology.sharding = (r.remaining() > 0).then(|| Sharding::decode(r)).transpose()?;
    Ok(())
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let mut topology = v4::decode(r)?;
    topology.protocol = r.u16()?;
    if !(4..=7).contains(&topology.protocol) {
        return Err(r.error("a peer protocol of 4 to 7"));
    }
    for _ in 0..r.count(2)? {
        topology.redundant.push(MemberId(r.u16()?));
    }
    for partitions in [&mut topology.at_risk, &mut topology.merging] {
        for _ in 0..r.count(2)? {
            partitions.push(PartitionId(r.u16()?));
        }
    }
    for _ in 0..r.count(11)? {
        let member = MemberId(r.u16()?);
        topology.put_back.push(PutBack { member, start: r.u64()?, epoch: Epoch(r.varint()?) });
    }
    for _ in 0..r.count(8)? {
        topology.former_lineages.push(r.u64()?);
    }
    topology.recovered_epoch = Epoch(r.varint()?);
    topology.single = if r.remaining() > 0 { r.u16()? } else { 0 };
    if r.remaining() > 0 {
        for members in [&mut topology.voters, &mut topology.newcomers] {
            for _ in 0..r.count(2)? {
                members.push(MemberId(r.u16()?));
            }
        }
        topology.ancestors = Ancestor::decode_all(r)?;
        for partitions in [&mut topology.forked, &mut topology.to_merge] {
            for _ in 0..r.count(2)? {
                partitions.push(PartitionId(r.u16()?));
            }
        }
        for members in [&mut topology.old_copies, &mut topology.misled, &mut topology.spare] {
            for _ in 0..r.count(2)? {
                members.push(MemberId(r.u16()?));
            }
        }
        topology.recovered_hash = r.u64()?;
    }
    if r.remaining() > 0 {
        topology.settings = Settings::decode(r)?;
        topology.is_learning = r.remaining() > 0 && r.u8()? != 0;
    }
    if r.remaining() > 0 {
        decode_rest(&mut topology, r)?;
    }
    Ok(topology)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::KeyspaceId;
    use crate::ring::{Placement, Stage, fixture};
    use alloc::vec;

    #[test]
    fn a_topology_has_the_bytes_of_format_5_only_from_protocol_4_on() {
        assert_eq!(fixture::bytes(&fixture::of_format_0())[0], 1);
        let topology = Topology {
            protocol: 4,
            redundant: vec![MemberId(2)],
            at_risk: vec![PartitionId(3), PartitionId(5)],
            merging: vec![PartitionId(7)],
            put_back: vec![PutBack { member: MemberId(1), start: 9, epoch: Epoch(8) }],
            former_lineages: vec![6],
            recovered_epoch: Epoch(5),
            single: 4,
            ..fixture::of_format_0()
        };
        let bytes = fixture::bytes(&topology);
        let tail: [&[u8]; 3] = [
            &[4, 0, 1, 2, 0, 2, 3, 0, 5, 0, 1, 7, 0], // Protocol, redundant, at risk, merging.
            &[1, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0, 8],    // Put back.
            &[1, 6, 0, 0, 0, 0, 0, 0, 0, 5, 4, 0],    // Former lineages, recovered epoch, single.
        ];
        assert!(bytes[0] == 6 && bytes.ends_with(&tail.concat()));
    }

    #[test]
    fn the_flag_of_learners_follows_the_whole_settings() {
        let topology = Topology { protocol: 6, is_learning: true, ..fixture::of_format_0() };
        let bytes = fixture::bytes(&topology);
        // Standalone, events, the count of limits, the keyspaces that evict at random, learning.
        assert!(bytes.ends_with(&[0, 0, 0, 0, 0, 0, 1]));
    }

    #[test]
    fn what_is_new_in_protocol_7_follows_the_flag_of_learners() {
        let (target, receivers) = (vec![MemberId(1), MemberId(2)], vec![MemberId(2)]);
        let topology = Topology {
            protocol: 7,
            lead_zones: vec!["a".into()],
            waiting: vec![WaitingMove { partition: PartitionId(5), target, receivers }],
            former_copies: 3,
            ..fixture::of_format_0()
        };
        let bytes = fixture::bytes(&topology);
        assert!(
            bytes.ends_with(&[&[0][..], &[1, 1, b'a'], &[1, 5, 0, 2, 1, 0, 2, 0, 1, 2, 0], &[3]].concat())
        );
    }

    #[test]
    fn the_ports_for_cluster_clients_come_last() {
        let cluster_ports = vec![(MemberId(2), "h:1".into())];
        let topology = Topology { protocol: 7, cluster_ports, ..fixture::of_format_0() };
        let bytes = fixture::bytes(&topology);
        assert!(bytes.ends_with(&[0, 0, 0, 1, 2, 0, 3, b'h', b':', b'1']));
    }

    #[test]
    fn libraries_stand_before_a_sharding() {
        let (libraries, libraries_epoch) = (fixture::loaded(&Libraries::default(), "c", 1), Epoch(9));
        let mut tail = vec![0, 0, 0, 255, 9]; // No cluster port, nothing spread, the mark, the epoch.
        libraries.encode(&mut Writer(&mut tail));
        let mut topology = Topology { protocol: 7, libraries, libraries_epoch, ..fixture::of_format_0() };
        let rehearsal = Sharding { keyspace: KeyspaceId(3), stage: Stage::Rehearsing };
        for (sharding, end) in [(None, &[][..]), (Some(rehearsal), &[3, 0])] {
            topology.sharding = sharding;
            let bytes = fixture::bytes(&topology);
            assert!(bytes.ends_with(&[&tail, end].concat()));
        }
    }

    #[test]
    fn the_tokens_of_a_ring_are_the_last_of_the_settings() {
        for (is_learning, end) in [(false, &[][..]), (true, &[1])] {
            let mut topology = Topology { protocol: 6, is_learning, ..fixture::of_format_0() };
            topology.settings.placement = Placement::with_tokens(128);
            let bytes = fixture::bytes(&topology);
            assert!(bytes.ends_with(&[&[2, 0, 0, 0, 0, 0, 128, 0], end].concat()));
        }
    }
}
