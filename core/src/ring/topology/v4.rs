//! Topologies of format 4: those with users.
//!
//! ```text
//!  ├ 5 ┼ as in format 3, behind its first byte ┼ length ┼ users ┤
//! ```

use super::{MARK, Topology, v3};
use crate::base::{DecodeError, Format, Reader, Writer};
use alloc::vec::Vec;

pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
    Writer(bytes).u8(Format(4).mark(MARK) as u8);
    encode_rest(topology, bytes);
}

/// All but the first byte.
pub(super) fn encode_rest(topology: &Topology, bytes: &mut Vec<u8>) {
    v3::encode_rest(topology, bytes);
    Writer(bytes).bytes(&topology.users);
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let mut topology = v3::decode(r)?;
    topology.users = r.bytes()?.to_vec();
    Ok(topology)
}

#[cfg(test)]
mod tests {
    use crate::ring::fixture::{self, bytes};

    #[test]
    fn a_topology_has_the_bytes_of_format_4_only_if_it_has_users() {
        let mut topology = fixture::of_format_0();
        assert_eq!(bytes(&topology)[0], 1);
        topology.users = b"ann".to_vec();
        let written = bytes(&topology);
        assert!(written[0] == 5 && written.ends_with(b"\x03ann"));
    }
}
