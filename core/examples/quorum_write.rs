//! A ring of five nodes with three copies of each key, and a write that needs two of them while one is down.
#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use kvorum_core::base::{Epoch, KeyspaceId, MemberId, Sabotage};
use kvorum_core::quorum::{Plan, Purpose, Verdict};
use kvorum_core::ring::{
    self, Claimants, Durability, Keyspace, Liveness, Member, Mode, PartitionState, Topology, View,
};
use kvorum_core::version::Resolve;
use std::sync::Arc;

const PARTITION_COUNT: u16 = 64;
const KEYSPACE: Keyspace = Keyspace {
    id: KeyspaceId(0),
    n: 3,
    r: 2,
    w: 2,
    resolve: Resolve::Lww,
    durability: Durability::Always,
    mode: Mode::Available,
};

fn topology_of(member_count: u16) -> Topology {
    let ids = || (0..member_count).map(MemberId);
    let claimants = Claimants { members: ids().map(|id| (id, "")).collect(), heirs: Vec::new() };
    let claim = ring::claim(&vec![Vec::new(); PARTITION_COUNT.into()], &claimants, KEYSPACE.n.into());
    let partition = |owners: Vec<MemberId>| PartitionState {
        owners: owners.into_iter().collect(),
        since: Epoch(1),
        ..PartitionState::default()
    };
    let members = ids().map(|id| Member::new(id, id.to_string(), id.0.into())).collect();
    Topology::new(1, members, claim.owners.into_iter().map(partition).collect(), vec![KEYSPACE])
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let topology = topology_of(5);
    topology.check()?;
    let partition = ring::partition_of_key(b"cart", PARTITION_COUNT);
    let owners = topology.partition(partition).ok_or("the ring lacks that partition")?.owners.clone();
    println!(
        "`cart` is in partition {}, which {}, {} and {} own",
        partition.0, owners[0], owners[1], owners[2]
    );

    let mut view = View::new(Arc::new(topology), owners[1]);
    view.liveness.push((owners[0], Liveness::Down));
    let mut plan =
        Plan::new(&view, partition, KEYSPACE.w, Purpose::Write, Sabotage::NONE).ok_or("no plan")?;
    let mut verdicts = Vec::new();
    for (holder, stands_in_for) in plan.holders() {
        plan.tally.vote(holder, Sabotage::NONE);
        verdicts.push(plan.tally.verdict());
        let role = stands_in_for.map_or("as an owner".into(), |owner| format!("with a hint for {owner}"));
        println!("{holder} stores it {role}; the quorum is {:?}", plan.tally.verdict());
    }
    assert_eq!(verdicts, [Verdict::Open, Verdict::Met, Verdict::Met]);
    assert_eq!(plan.tally.hinted(), 1);
    Ok(())
}
