//! Topologies of format 1: those that a member leaves or has left.
//!
//! ```text
//!  ├ 2 ┼ as in format 0, behind its first byte ┼ leaving ┼ former ┼ former member… ┤
//!  leaving:        count, then u16 for each member
//!  former member:  ├ id u16 ┼ store u64 ┼ peer ┤                      the text behind its length
//! ```

use super::{Former, MARK, Topology, v0};
use crate::base::{DecodeError, Format, MemberId, Reader, Writer};
use alloc::vec::Vec;

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(1).mark(MARK) as u8);
    encode_rest(topology, bytes);
}

/// All but the first byte.
pub(super) fn encode_rest(topology: &Topology, bytes: &mut Vec<u8>) {
    v0::encode_rest(topology, bytes);
    let mut w = Writer(bytes);
    let leaving = || topology.members.iter().filter(|member| member.leaving);
    w.varint(leaving().count() as u64);
    leaving().for_each(|member| w.u16(member.id.0));
    w.varint(topology.former.len() as u64);
    for former in &topology.former {
        w.u16(former.id.0);
        w.u64(former.store);
        w.bytes(former.peer.as_bytes());
    }
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let mut topology = v0::decode(r)?;
    for _ in 0..r.count(2)? {
        let id = MemberId(r.u16()?);
        let leaving = topology.members.iter_mut().find(|member| member.id == id);
        leaving.ok_or_else(|| r.error("a member that leaves"))?.leaving = true;
    }
    for _ in 0..r.count(11)? {
        topology.former.push(Former { id: MemberId(r.u16()?), store: r.u64()?, peer: v0::text(r)? });
    }
    Ok(topology)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture::{self, bytes};

    #[test]
    fn a_topology_has_the_bytes_of_format_1_only_if_somebody_leaves() {
        let mut topology = fixture::of_format_0();
        let plain = bytes(&topology);
        assert_eq!(plain[0], 1);
        topology.members[1].leaving = true;
        topology.next_member = 4;
        topology.former.push(Former { id: MemberId(3), store: 9, peer: "c:3".into() });
        let written = bytes(&topology);
        assert_eq!(written[0], 2);
        // One that leaves, and one that has left: id, store, address.
        let tail = [&[1, 1, 0, 1, 3, 0, 9, 0, 0, 0, 0, 0, 0, 0][..], b"\x03c:3"].concat();
        assert!(written.ends_with(&tail), "{:?}", &written[written.len() - tail.len()..]);
        assert_eq!(written.len(), plain.len() + tail.len());
    }
}
