//! A ready-made cluster for tests that need a [`View`].

use super::{Durability, Keyspace, Member, Mode, PartitionState, Topology, View};
use crate::base::{Epoch, KeyspaceId, MemberId, Reader};
use crate::version::Resolve;
use alloc::{format, sync::Arc, vec, vec::Vec};

/// Members 0 up to `members` as the first sees them, all up: `n` owners of each of 64 partitions, in order of their
/// numbers, and a majority for reads and writes.
pub fn view(members: u16, n: u8) -> View {
    let member = |id| Member::new(MemberId(id), format!("n{id}"), u64::from(id));
    let owners = |p: u16| (0..u16::from(n)).map(|i| MemberId((p + i) % members)).collect();
    let partition = |p| PartitionState { owners: owners(p), since: Epoch(1), ..PartitionState::default() };
    let majority = n / 2 + 1;
    let keyspace = Keyspace {
        id: KeyspaceId(0),
        n,
        r: majority,
        w: majority,
        resolve: Resolve::Lww,
        durability: Durability::Always,
        mode: Mode::Available,
    };
    let topology = Topology::new(
        1,
        (0..members).map(member).collect(),
        (0..64).map(partition).collect(),
        vec![keyspace],
    );
    let topology = Topology { protocol: 8, ..topology };
    topology.check().expect("members, owners and the keyspace name each other");
    View::new(Arc::new(topology), MemberId(0))
}

/// The topology of three such members, as a cluster of format 0 has decided it.
pub fn of_format_0() -> Topology {
    Topology { protocol: 0, ..Topology::clone(&view(3, 3).topology) }
}

/// The bytes of a topology, which must read back as the same.
pub fn bytes(topology: &Topology) -> Vec<u8> {
    let mut bytes = Vec::new();
    topology.encode(&mut bytes);
    assert_eq!(Topology::decode(&mut Reader::new(&bytes)).as_ref(), Ok(topology));
    bytes
}

/// A library whose functions have no flags.
pub fn library(name: &str, code: &str, functions: &[&str]) -> Arc<super::Library> {
    let bytes = |text: &str| bytes::Bytes::copy_from_slice(text.as_bytes());
    let function = |name: &&str| super::Function { name: bytes(name), description: None, flags: 0 };
    Arc::new(super::Library::new(bytes(name), bytes(code), functions.iter().map(function).collect(), false))
}

/// The libraries after `before` has got one with this code, by the change of that id.
pub fn loaded(before: &super::Libraries, code: &str, id: u64) -> Arc<super::Libraries> {
    let change =
        super::LibraryChange::Load { libraries: [library("a", code, &["f"])].into(), replaces: true };
    Arc::new(before.after(&change, id).ok().flatten().expect("the code is new, and short"))
}
