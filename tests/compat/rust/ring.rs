//! `ring`: where keys belong, and who owns them.

use crate::{fields, implements};
use kvorum_core::base::{DecodeError, Epoch, Format, KeyspaceId, MemberId, PartitionId, Reader, Slot};
use kvorum_core::ring::{
    Claim, ClaimReport, Claimants, Durability, Former, Keyspace, Liveness, Member, Mode, PARTITION_COUNT_MAX,
    PARTITION_COUNT_MIN, PartitionState, Report, SLOT_COUNT, Share, Topology, TopologyError, VOTER_COUNT_MAX,
    View, claim, partition_of, partition_of_key, slot_of,
};
use kvorum_core::version::Resolve;
use std::sync::Arc;

fields!(Member {
    id: MemberId,
    name: String,
    store: u64,
    listen: String,
    admin: String,
    peer: String,
    refilling: bool,
    leaving: bool,
    zone: String,
    successor: String,
    away: bool,
    void: Epoch,
});
fields!(Former { id: MemberId, store: u64, peer: String });
fields!(Keyspace {
    id: KeyspaceId,
    n: u8,
    r: u8,
    w: u8,
    resolve: Resolve,
    durability: Durability,
    mode: Mode
});
fields!(PartitionState {
    owners: Vec<MemberId>, next: Vec<MemberId>, ready: Vec<MemberId>, releasing: Vec<MemberId>, since: Epoch,
});
fields!(Claimants<'static> { members: Vec<(MemberId, &str)>, heirs: Vec<(MemberId, MemberId)> });
fields!(ClaimReport { moved: u32, partitions: u32, shares: Vec<Share> });
fields!(Share { member: MemberId, primaries: u32, replicas: u32, gained: u32, lost: u32 });
fields!(TopologyError { 0: &'static str });
implements!(MemberId, PartitionId, KeyspaceId, Slot, Epoch => Copy + Ord + std::hash::Hash + serde::Serialize);
implements!(Topology, Keyspace, Member, ClaimReport => Clone + Eq + serde::Serialize);
implements!(TopologyError, DecodeError => std::error::Error);

const _: [Durability; 3] = [Durability::Always, Durability::Interval, Durability::Memory];
const _: fn(PartitionId, Epoch) -> [Report; 3] = |partition, epoch| {
    [
        Report::Transferred { partition, epoch },
        Report::Refilled { partition, epoch },
        Report::HandedOver { partition, epoch },
    ]
};

/// Members by their numbers.
pub fn ids<const COUNT: usize>(numbers: [u16; COUNT]) -> [MemberId; COUNT] {
    numbers.map(MemberId)
}

/// Five members, as the first sees them. Partition 0 belongs to 0, 1 and 2, partition 1 to 1, 2 and 3, and so on.
///
/// `Topology` and `View` have no constructor, so a program has to name all of their fields.
pub fn view() -> View {
    let partition = |first: u16| PartitionState {
        owners: (first..first + 3).map(|number| MemberId(number % 5)).collect(),
        since: Epoch(1),
        ..PartitionState::default()
    };
    let available = Keyspace { id: KeyspaceId(0), mode: Mode::Available, ..Keyspace::strong(3) };
    let topology = Topology {
        lineage: 1_u64,
        epoch: Epoch(1),
        next_member: 5_u16,
        members: (0..5).map(|id| Member::new(MemberId(id), format!("n{id}"), u64::from(id))).collect(),
        former: Vec::<Former>::new(),
        partitions: (0..64).map(partition).collect(),
        keyspaces: Keyspace::with_strong(vec![available]),
        users: Vec::<u8>::new(),
    };
    View {
        topology: Arc::new(topology),
        me: MemberId(0),
        liveness: Vec::new(),
        unreachable: Vec::<MemberId>::new(),
        clocks_ahead: Vec::new(),
        returns: 0_u32,
    }
}

#[test]
fn keys_have_the_slots_that_redis_gives_them() {
    assert_eq!(SLOT_COUNT, 16_384_u16);
    assert_eq!(slot_of(b"foo"), Slot(12_182));
    assert_eq!(slot_of(b"{user1000}.following"), Slot(3_443));
    assert_eq!(partition_of(Slot(12_182), 64), PartitionId(47));
    assert_eq!(partition_of_key(b"k", 1_024), PartitionId(476));
    const {
        assert!(
            PARTITION_COUNT_MIN <= 64_u16 && PARTITION_COUNT_MAX >= 16_384_u16 && VOTER_COUNT_MAX >= 7_usize
        )
    };
}

#[test]
fn a_new_member_claims_its_share() {
    let topology = view().topology;
    let mut claimants: Claimants<'_> = topology.claimants();
    let first: Claim = claim(&vec![Vec::new(); 64], &claimants, 3);
    assert!(first.owners.len() == 64 && first.owners.iter().all(|owners: &Vec<MemberId>| owners.len() == 3));

    claimants.members.push((MemberId(5), ""));
    let report: ClaimReport = claim(&first.owners, &claimants, 3).report;
    let share: &Share = report.shares.iter().find(|share| share.member == MemberId(5)).unwrap();
    assert_eq!((share.replicas, share.gained, share.lost), (32, 32, 0));
}

#[test]
fn a_topology_answers_and_reads_back() {
    let mut topology = Topology::clone(&view().topology);
    assert_eq!(topology.check(), Ok(()));
    assert_eq!(topology.partition_count(), 64_u16);
    let member: &Member = topology.member_named("n2").unwrap();
    assert_eq!(topology.member(MemberId(2)), Some(member));
    assert!(!member.is_given_up() && !topology.is_away(member.id));
    let state: &PartitionState = topology.partition(PartitionId(1)).unwrap();
    assert_eq!(state.to_be(), ids([1, 2, 3]));
    assert!(!state.is_to_merge(MemberId(1)));
    assert_eq!(topology.walk(PartitionId(1)), ids([1, 2, 3, 4, 0]));
    assert_eq!(topology.voters(), ids([0, 1, 2, 3, 4]));
    assert_eq!(topology.keyspace(Keyspace::STRONG).map(|keyspace| keyspace.mode), Some(Mode::Strong));
    assert_eq!(topology.named_keyspaces().next().map(|keyspace| keyspace.id), Some(KeyspaceId(0)));

    let mut bytes = Vec::new();
    topology.encode(&mut bytes);
    let format: Format = topology.format();
    assert!(format <= Topology::FORMAT_LATEST);
    assert_eq!(Topology::decode(&mut Reader::new(&bytes)).as_ref(), Ok(&topology));
    let error: DecodeError = Topology::decode(&mut Reader::new(&bytes[..9])).unwrap_err();
    assert_eq!(error.newer(), None::<Format>);

    topology.members.pop();
    let _: TopologyError = topology.check().unwrap_err();
}

#[test]
fn a_view_knows_who_can_be_counted_on() {
    let mut view = view();
    view.liveness = vec![(MemberId(1), Liveness::Suspect), (MemberId(2), Liveness::Down)];
    view.clocks_ahead = vec![(MemberId(3), 20_000)];
    assert_eq!(view.liveness_of(MemberId(0)), Liveness::Up);
    assert_eq!(ids([0, 1, 2]).map(|id| view.is_usable(id)), [true, true, false]);
    assert_eq!(view.missing().map(|member: &Member| member.id).collect::<Vec<_>>(), ids([2]));
    assert_eq!(view.clock_ahead_of(MemberId(3)), Some(20_000_u64));
    assert!(view.owns(PartitionId(0)) && !view.owns(PartitionId(1)));
    assert_eq!(view.partition(PartitionId(64)), None::<&PartitionState>);
}
