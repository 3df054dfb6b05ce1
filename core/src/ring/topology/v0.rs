//! Topologies of format 0.
//!
//! ```text
//!  ├ 1 ┼ lineage u64 ┼ epoch ┼ next member u16 ┼ members ┼ member… ┼ partitions ┼ partition… ┼ keyspaces ┼ keyspace… ┤
//!  member:     ├ id u16 ┼ name ┼ store u64 ┼ listen ┼ admin ┼ peer ┼ refilling u8 ┤       texts behind their length
//!  partition:  ├ owners ┼ next ┼ ready ┼ releasing ┼ since ┤    each set: count, then u16 for each member
//!  keyspace:   ├ id u8 ┼ n u8 ┼ r u8 ┼ w u8 ┼ resolve u8 ┼ durability u8 ┤       numbers are varints unless sized
//! ```

use super::{Keyspace, MARK, Member, Mode, PartitionState, Topology};
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, Reader, Writer};
use crate::ring::Durability;
use crate::version::Resolve;
use alloc::{string::String, vec::Vec};

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(MARK as u8);
    encode_rest(topology, bytes);
}

/// All but the first byte.
pub(super) fn encode_rest(topology: &Topology, bytes: &mut Vec<u8>) {
    let mut w = Writer(bytes);
    w.u64(topology.lineage);
    w.varint(topology.epoch.0);
    w.u16(topology.next_member);
    w.varint(topology.members.len() as u64);
    for member in &topology.members {
        w.u16(member.id.0);
        w.bytes(member.name.as_bytes());
        w.u64(member.store);
        w.bytes(member.listen.as_bytes());
        w.bytes(member.admin.as_bytes());
        w.bytes(member.peer.as_bytes());
        w.u8(u8::from(member.refilling));
    }
    w.varint(topology.partitions.len() as u64);
    for partition in &topology.partitions {
        for set in [&partition.owners, &partition.next, &partition.ready, &partition.releasing] {
            w.varint(set.len() as u64);
            for id in set {
                w.u16(id.0);
            }
        }
        w.varint(partition.since.0);
    }
    w.varint(topology.named_keyspaces().count() as u64);
    for keyspace in topology.named_keyspaces() {
        encode_keyspace(keyspace, &mut w);
    }
}

/// All of a keyspace but its mode.
pub(super) fn encode_keyspace(keyspace: &Keyspace, w: &mut Writer<'_>) {
    w.u8(keyspace.id.0);
    w.u8(keyspace.n);
    w.u8(keyspace.r);
    w.u8(keyspace.w);
    w.u8(match keyspace.resolve {
        Resolve::Lww => 0,
        Resolve::Siblings => 1,
    });
    w.u8(match keyspace.durability {
        Durability::Always => 0,
        Durability::Interval => 1,
        Durability::Memory => 2,
    });
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let lineage = r.u64()?;
    let epoch = Epoch(r.varint()?);
    let next_member = r.u16()?;
    let mut members = Vec::new();
    for _ in 0..r.count(15)? {
        let mut member = Member::new(MemberId(r.u16()?), text(r)?, r.u64()?);
        (member.listen, member.admin, member.peer) = (text(r)?, text(r)?, text(r)?);
        member.refilling = r.u8()? != 0;
        members.push(member);
    }
    let mut partitions = Vec::new();
    for _ in 0..r.count(5)? {
        let mut sets = [const { Vec::new() }; 4];
        for set in &mut sets {
            for _ in 0..r.count(2)? {
                set.push(MemberId(r.u16()?));
            }
        }
        let [owners, next, ready, releasing] = sets;
        partitions.push(PartitionState { owners, next, ready, releasing, since: Epoch(r.varint()?) });
    }
    let mut keyspaces = Vec::new();
    for _ in 0..r.count(6)? {
        keyspaces.push(decode_keyspace(r)?);
    }
    Ok(Topology { lineage, epoch, next_member, members, partitions, keyspaces, ..Topology::default() })
}

pub(super) fn decode_keyspace(r: &mut Reader<'_>) -> Result<Keyspace, DecodeError> {
    Ok(Keyspace {
        id: KeyspaceId(r.u8()?),
        n: r.u8()?,
        r: r.u8()?,
        w: r.u8()?,
        resolve: match r.u8()? {
            0 => Resolve::Lww,
            1 => Resolve::Siblings,
            _ => return Err(r.error("a known way to resolve")),
        },
        durability: match r.u8()? {
            0 => Durability::Always,
            1 => Durability::Interval,
            2 => Durability::Memory,
            _ => return Err(r.error("a known durability")),
        },
        mode: Mode::Available,
    })
}

pub(super) fn text(r: &mut Reader<'_>) -> Result<String, DecodeError> {
    let bytes = r.bytes()?;
    core::str::from_utf8(bytes).map(String::from).map_err(|_| r.error("UTF-8 text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes as released builds wrote them: a change here means that their folders do not open.
    #[test]
    fn a_topology_has_the_bytes_of_format_0() {
        let [listen, admin, peer] = ["a:1", "b:2", "c:3"].map(String::from);
        let member = Member { listen, admin, peer, ..Member::new(MemberId(0), "n1".into(), 9) };
        let partition =
            PartitionState { owners: alloc::vec![MemberId(0)], since: Epoch(1), ..PartitionState::default() };
        let keyspace = Keyspace {
            id: KeyspaceId(0),
            n: 3,
            r: 2,
            w: 1,
            resolve: Resolve::Siblings,
            durability: Durability::Memory,
            mode: Mode::Available,
        };
        let topology = Topology {
            epoch: Epoch(200),
            ..Topology::new(7, alloc::vec![member], alloc::vec![partition; 64], alloc::vec![keyspace])
        };
        let parts: [&[u8]; 6] = [
            &[1, 7, 0, 0, 0, 0, 0, 0, 0, 0xc8, 1, 1, 0], // Mark, lineage, epoch, next member.
            &[1, 0, 0, 2, b'n', b'1', 9, 0, 0, 0, 0, 0, 0, 0], // One member: id, name, store,
            b"\x03a:1\x03b:2\x03c:3\0",                  // addresses, not refilling.
            &[64],
            &[1, 0, 0, 0, 0, 0, 1].repeat(64), // Each: one owner, three empty sets, since.
            &[1, 0, 3, 2, 1, 1, 2],            // One keyspace: id, N, R, W, resolve, durability.
        ];
        let bytes = parts.concat();
        let mut written = Vec::new();
        topology.encode(&mut written);
        assert_eq!(written, bytes);
        assert_eq!(Topology::decode(&mut Reader::new(&bytes)), Ok(topology));
    }
}
