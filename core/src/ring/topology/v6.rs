//! Topologies of format 6: those of peer protocol 8. The layout is one flat list of tagged fields.
//!
//! ```text
//!  ├ 7 ┼ field… ┼ 0 ┤
//!  field:  ├ tag u8 ┼ length varint ┼ value ┤
//! ```
//!
//! Tags ascend, and a field with its default value is left out. So a new field needs only a new row in the table below, and
//! topologies that do not use it keep their bytes. An unknown tag is an error: a member that skipped it would act without that
//! field, and would hash other bytes than the others.
//!
//! Numbers are varints, a list or a text stands behind its length, and a record is its fields in a row.

use super::{MARK, Topology, v0};
use crate::base::{BTreeMap, DecodeError, Epoch, Format, KeyspaceId, MemberId, PartitionId, Reader, Writer};
use crate::ring::{
    Ancestor, CacheLimits, EvictionPolicy, Former, Keyspace, Libraries, Member, Mode, PartitionState,
    Placement, PutBack, Sharding, TOKEN_COUNT_MAX, WaitingMove,
};
use alloc::{string::String, sync::Arc, vec::Vec};

const END: u8 = 0;

/// Makes the writer and the reader from the table of tags.
macro_rules! layout {
    ($($tag:literal $($group:ident).+,)*) => {
        pub(super) fn encode(topology: &Topology, bytes: &mut Vec<u8>) {
            let (default, w) = (Topology::default(), &mut Writer(bytes));
            w.u8(Format(6).mark(MARK) as u8);
            $(if topology$(.$group)+ != default$(.$group)+ {
                write_field(w, $tag, &topology$(.$group)+);
            })*
            w.u8(END);
        }

        fn read_field(topology: &mut Topology, tag: u8, r: &mut Reader<'_>) -> Result<(), DecodeError> {
            match tag {
                $($tag => topology$(.$group)+ = Value::read(r)?,)*
                _ => return Err(r.error("a field that this build knows")),
            }
            Ok(())
        }
    };
}

// On disk and between nodes: add rows at the end, and never change one.
layout! {
    1 protocol,
    2 lineage,
    3 epoch,
    4 next_member,
    5 members,
    6 former,
    7 partitions,
    8 keyspaces,
    9 users,
    10 voters,
    11 ancestors,
    12 newcomers,
    13 is_learning,
    14 waiting,
    15 former_copies,
    16 redundant,
    17 at_risk,
    18 merging,
    19 forked,
    20 to_merge,
    21 put_back,
    22 old_copies,
    23 misled,
    24 spare,
    25 former_lineages,
    26 recovered_epoch,
    27 recovered_hash,
    28 single,
    29 spread,
    30 sharding,
    31 lead_zones,
    32 cluster_ports,
    33 libraries,
    34 libraries_epoch,
    35 settings.standalone,
    36 settings.keyspace_events,
    37 settings.limits,
    38 settings.placement,
}

/// Reads on behind the first byte.
pub(super) fn decode(r: &mut Reader<'_>) -> Result<Topology, DecodeError> {
    let (mut topology, mut last_tag) = (Topology::default(), END);
    while let tag @ 1.. = r.u8()? {
        if tag <= last_tag {
            return Err(r.error("fields in the order of their tags"));
        }
        let mut value = Reader::new(r.bytes()?);
        read_field(&mut topology, tag, &mut value)?;
        value.finish()?;
        last_tag = tag;
    }
    if topology.allows_protocol_8() { Ok(topology) } else { Err(r.error("a peer protocol of 8 or later")) }
}

fn write_field(w: &mut Writer<'_>, tag: u8, value: &dyn Value) {
    let mut bytes = Vec::new();
    value.write(&mut Writer(&mut bytes));
    w.u8(tag);
    w.bytes(&bytes);
}

/// The value of a field, or a part of one. Each takes at least one byte.
trait Value {
    fn write(&self, w: &mut Writer<'_>);
    fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError>
    where
        Self: Sized;
}

/// Implements [`Value`] by an expression that writes, and one that reads.
macro_rules! values {
    ($($type:ty: |$value:pat_param, $w:ident| $write:expr, |$r:ident| $read:expr;)*) => {$(
        impl Value for $type {
            fn write(&self, $w: &mut Writer<'_>) {
                let $value = self;
                $write
            }
            fn read($r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok($read)
            }
        }
    )*};
}

/// Implements [`Value`] for structs, by their fields in this order.
macro_rules! records {
    ($($type:ident { $($field:tt),+ })*) => {values! {$(
        $type: |record, w| { $(record.$field.write(w);)+ }, |r| $type { $($field: Value::read(r)?),+ };
    )*}};
}

values! {
    u8: |number, w| w.u8(*number), |r| r.u8()?;
    u16: |number, w| w.varint(u64::from(*number)), |r| u16::try_from(r.varint()?).map_err(|_| r.error("16 bits"))?;
    u64: |number, w| w.varint(*number), |r| r.varint()?;
    bool: |flag, w| w.u8(u8::from(*flag)), |r| match r.u8()? {
        flag @ (0 | 1) => flag == 1,
        _ => return Err(r.error("0 or 1")),
    };
    String: |text, w| w.bytes(text.as_bytes()), |r| v0::text(r)?;
    Keyspace: |keyspace, w| {
        v0::encode_keyspace(keyspace, w);
        (keyspace.mode == Mode::Strong).write(w)
    }, |r| {
        let keyspace = v0::decode_keyspace(r)?;
        Keyspace { mode: if bool::read(r)? { Mode::Strong } else { Mode::Available }, ..keyspace }
    };
    EvictionPolicy: |policy, w| (*policy == EvictionPolicy::Random).write(w),
        |r| if bool::read(r)? { EvictionPolicy::Random } else { EvictionPolicy::Soonest };
    Placement: |placement, w| placement.token_count().write(w), |r| match u16::read(r)? {
        token_count @ ..=TOKEN_COUNT_MAX => Placement::with_tokens(token_count),
        _ => return Err(r.error("at most 1024 tokens")),
    };
    BTreeMap<KeyspaceId, CacheLimits>: |limits, w| limits.iter().map(|(id, it)| (*id, *it)).collect::<Vec<_>>().write(w),
        |r| Vec::<(KeyspaceId, CacheLimits)>::read(r)?.into_iter().collect();
    Option<Sharding>: |sharding, w| sharding.iter().for_each(|it| it.encode(w)), |r| Some(Sharding::decode(r)?);
    Arc<Libraries>: |libraries, w| libraries.encode(w), |r| Arc::new(Libraries::decode(r)?);
    Vec<Ancestor>: |ancestors, w| Ancestor::encode_all(ancestors, w), |r| Ancestor::decode_all(r)?;
}

records! {
    Epoch { 0 }
    MemberId { 0 }
    PartitionId { 0 }
    KeyspaceId { 0 }
    Member { id, name, store, listen, admin, peer, zone, successor, refilling, leaving, away, void }
    Former { id, store, peer }
    PartitionState { owners, next, ready, releasing, since }
    WaitingMove { partition, target, receivers }
    PutBack { member, start, epoch }
    CacheLimits { bytes_max, ttl_max_ms, evict }
}

impl<T: Value> Value for Vec<T> {
    fn write(&self, w: &mut Writer<'_>) {
        w.varint(self.len() as u64);
        self.iter().for_each(|item| item.write(w));
    }
    fn read(r: &mut Reader<'_>) -> Result<Vec<T>, DecodeError> {
        let mut items = Vec::new();
        for _ in 0..r.count(1)? {
            items.push(T::read(r)?);
        }
        Ok(items)
    }
}

impl<A: Value, B: Value> Value for (A, B) {
    fn write(&self, w: &mut Writer<'_>) {
        self.0.write(w);
        self.1.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<(A, B), DecodeError> {
        Ok((A::read(r)?, B::read(r)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Ancestry, Settings, Stage, fixture};
    use alloc::vec;

    fn plain() -> Topology {
        Topology { protocol: 8, ..Topology::clone(&fixture::view(1, 1).topology) }
    }

    fn decoded(bytes: &[u8]) -> Result<Topology, DecodeError> {
        Topology::decode(&mut Reader::new(bytes))
    }

    /// It names all fields, so a new one has to get a value here, and then needs its tag.
    fn full() -> Topology {
        let base = Topology::clone(&fixture::view(3, 3).topology);
        let (members, partitions) = (|id| vec![MemberId(id)], |id| vec![PartitionId(id)]);
        let [listen, admin, peer, zone, successor] = ["a:1", "b:2", "c:3", "east", "n9"].map(String::from);
        let (id, name, store, void) = (MemberId(2), "n2".into(), u64::MAX, Epoch(3));
        let last = Member {
            id,
            name,
            store,
            listen,
            admin,
            peer,
            refilling: true,
            leaving: false,
            zone,
            successor,
            away: true,
            void,
        };
        let limits = CacheLimits { bytes_max: 1 << 40, ttl_max_ms: 9, evict: EvictionPolicy::Random };
        Topology {
            lineage: u64::MAX,
            epoch: Epoch(300),
            next_member: 400,
            members: [&base.members[..2], &[last]].concat(),
            former: vec![Former { id: MemberId(399), store: 4, peer: "d:4".into() }],
            partitions: base.partitions,
            keyspaces: base.keyspaces,
            users: b"ann\xff".to_vec(),
            protocol: 8,
            redundant: members(1),
            at_risk: partitions(2),
            merging: partitions(3),
            put_back: vec![PutBack { member: MemberId(1), start: 9, epoch: Epoch(8) }],
            former_lineages: vec![6, 7],
            recovered_epoch: Epoch(5),
            single: u16::MAX,
            newcomers: members(4),
            voters: members(5),
            ancestors: Ancestry { epoch: Epoch(299), hash: 7, ancestors: Vec::new() }.continued(1_000),
            forked: partitions(6),
            to_merge: partitions(7),
            old_copies: members(8),
            misled: members(9),
            spare: members(10),
            recovered_hash: 11,
            settings: Settings {
                standalone: true,
                keyspace_events: 12,
                limits: [(KeyspaceId(1), limits)].into_iter().collect(),
                placement: Placement::with_tokens(128),
            },
            is_learning: true,
            lead_zones: vec!["east".into()],
            waiting: vec![WaitingMove {
                partition: PartitionId(5),
                target: members(1),
                receivers: members(2),
            }],
            former_copies: 3,
            cluster_ports: vec![(MemberId(2), "h:1".into())],
            spread: 8,
            sharding: Some(Sharding { keyspace: KeyspaceId(3), stage: Stage::Rehearsing }),
            libraries: fixture::loaded(&Libraries::default(), "code", 1),
            libraries_epoch: Epoch(13),
        }
    }

    #[test]
    fn a_topology_of_protocol_8_has_only_the_fields_that_are_set() {
        let parts: [&[u8]; 6] = [
            &[7, 1, 1, 8, 2, 1, 1, 3, 1, 1, 4, 1, 1], // Mark; protocol, lineage, epoch, next member.
            b"\x05\x0f\x01\0\x02n0\0\0\0\0\0\0\0\0\0\0", // One member.
            &[7, 0x81, 3, 64],
            &[1, 0, 0, 0, 0, 1].repeat(64), // Each partition: one owner, three empty sets, since.
            &[8, 15, 2, 0, 1, 1, 1, 0, 0, 0, 1, 1, 1, 1, 0, 0, 1], // Two keyspaces.
            &[0],
        ];
        assert_eq!(fixture::bytes(&plain()), parts.concat());
    }

    #[test]
    fn each_field_is_read_as_it_was_written_under_both_protocols() {
        assert_eq!([7, 8].map(|protocol| fixture::bytes(&Topology { protocol, ..full() })[0]), [6, 7]);
    }

    #[test]
    fn an_unknown_tag_a_repeated_one_and_a_longer_value_are_errors() {
        let bytes = fixture::bytes(&plain());
        let with = |fields: &[u8]| decoded(&[&bytes[..bytes.len() - 1], fields, &[END]].concat());
        assert_eq!(with(&[13, 1, 1]), Ok(Topology { is_learning: true, ..plain() }));
        for fields in [&[200, 1, 1][..], &[13, 1, 1, 13, 1, 1], &[13, 2, 1, 0]] {
            assert!(with(fields).is_err(), "{fields:?}");
        }
    }

    #[test]
    fn any_bytes_near_a_topology_are_read_without_a_panic_and_no_part_passes_for_the_whole() {
        let bytes = fixture::bytes(&full());
        for at in 0..bytes.len() {
            assert!(decoded(&bytes[..at]).is_err(), "{at}");
            for byte in [0, 1, 0x80, 0xff] {
                _ = decoded(&[&bytes[..at], &[byte], &bytes[at + 1..]].concat());
            }
        }
    }
}
