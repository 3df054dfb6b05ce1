//! Topologies of format 2: those with zones, with members that others are to replace, or that were away for long.
//!
//! ```text
//!  ├ 3 ┼ as in format 1, behind its first byte ┼ zones ┼ successors ┼ away ┤       a count before each list
//!  zones, successors:  ├ member u16 ┼ name ┤                            the name behind its length
//!  away:               ├ member u16 ┼ away u8 ┼ void varint ┤
//! ```

use super::{MARK, Member, Topology, v0, v1};
use crate::base::{DecodeError, Epoch, Format, MemberId, Reader, Writer};
use alloc::{string::String, vec::Vec};

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(2).mark(MARK) as u8);
    encode_rest(topology, bytes);
}

/// All but the first byte.
pub(super) fn encode_rest(topology: &Topology, bytes: &mut Vec<u8>) {
    v1::encode_rest(topology, bytes);
    let mut w = Writer(bytes);
    let texts: [fn(&Member) -> &String; 2] = [|member| &member.zone, |member| &member.successor];
    for text in texts {
        let named = || topology.members.iter().filter(|member| !text(member).is_empty());
        w.varint(named().count() as u64);
        for member in named() {
            w.u16(member.id.0);
            w.bytes(text(member).as_bytes());
        }
    }
    let away = || topology.members.iter().filter(|member| member.away || member.void > Epoch(0));
    w.varint(away().count() as u64);
    for member in away() {
        w.u16(member.id.0);
        w.u8(u8::from(member.away));
        w.varint(member.void.0);
    }
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let mut topology = v1::decode(r)?;
    let texts: [fn(&mut Member) -> &mut String; 2] =
        [|member| &mut member.zone, |member| &mut member.successor];
    for text in texts {
        for _ in 0..r.count(3)? {
            let (id, name) = (MemberId(r.u16()?), v0::text(r)?);
            *text(member(&mut topology, id, r)?) = name;
        }
    }
    for _ in 0..r.count(4)? {
        let (id, away, void) = (MemberId(r.u16()?), r.u8()? != 0, Epoch(r.varint()?));
        let member = member(&mut topology, id, r)?;
        (member.away, member.void) = (away, void);
    }
    Ok(topology)
}

fn member<'a>(
    topology: &'a mut Topology,
    id: MemberId,
    r: &Reader<'_>,
) -> Result<&'a mut Member, DecodeError> {
    topology.members.iter_mut().find(|member| member.id == id).ok_or_else(|| r.error("a member"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture::{self, bytes};

    #[test]
    fn a_topology_has_the_bytes_of_format_2_only_with_zones_or_successors() {
        let mut topology = fixture::of_format_0();
        topology.members[0].leaving = true;
        let plain = bytes(&topology);
        assert_eq!(plain[0], 2);
        topology.members[1].zone = "east".into();
        topology.members[2].successor = "n9".into();
        let written = bytes(&topology);
        assert_eq!(written[0], 3);
        assert!(written.ends_with(b"\x01\x01\0\x04east\x01\x02\0\x02n9\0"));
        (topology.members[2].away, topology.members[2].void) = (true, Epoch(200));
        assert!(bytes(&topology).ends_with(b"n9\x01\x02\0\x01\xc8\x01"));
    }
}
