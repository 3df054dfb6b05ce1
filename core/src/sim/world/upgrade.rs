//! Writes the disks that a stopped cluster of format 1 has left, for a run that begins with an upgrade: a topology without a
//! protocol, and strong keys in registers. A minority of the owners of each key has missed its last change.

use super::World;
use crate::base::{Kept, MemberId, Micros, PartitionId, Random, ShardIndex};
use crate::control::Control;
use crate::data::Loader;
use crate::lsm;
use crate::message::{Ballot, JoinRequest};
use crate::ring::{Mode, Topology, claim, partition_of_key};
use crate::sim::checkers::{Asked, Ends, Outcome, value_of};
use crate::sim::cluster::{Cluster, WALL_AT_START_MS};
use crate::sim::script::NodeIndex;
use crate::value::{Held, Kind, Version};
use crate::version::{Actor, Hlc};
use alloc::{vec, vec::Vec};

/// What one owner has accepted of a key.
struct Register {
    owner: MemberId,
    partition: PartitionId,
    key: u16,
    step: u32,
    held: Option<Held>,
}

impl World {
    /// The nodes of the beginning become members that have run before.
    pub(super) fn write_former_disks(&mut self) -> Result<(), lsm::Error> {
        let topology = self.former_topology();
        let registers = self.former_registers(&topology);
        let (engine, shard_count) = (self.cluster.engine_options(), self.cluster.options.shards);
        let ballot = Ballot { round: Hlc::from_millis(WALL_AT_START_MS - 1_000).0, member: 0, nonce: 0 };
        for (member, host) in topology.members.iter().zip(&mut self.cluster.hosts) {
            for (shard, disk) in (0..).map(ShardIndex).zip(&mut host.disks) {
                let mut loader = Loader::open(core::mem::take(disk), engine.clone())?;
                for Register { owner, partition, key, step, held } in &registers {
                    if *owner == member.id && ShardIndex::of(*partition, shard_count) == shard {
                        let (keyspace, name) = (
                            self.checkers.keys.history.keyspace_of(*key),
                            self.checkers.keys.history.key_name(*key),
                        );
                        loader.put_register(*partition, keyspace, &name, (ballot, *step), held.clone());
                    }
                }
                *disk = loader.finish(&if shard.0 == 0 {
                    Control::keeping(&topology)
                } else {
                    Kept::default()
                })?;
            }
            host.life = 1;
        }
        Ok(())
    }

    fn former_topology(&self) -> Topology {
        let hosts = self.cluster.hosts.iter().take(usize::from(self.cluster.options.nodes));
        let members = hosts.map(|host| {
            let [listen, admin, peer] = Cluster::addresses(host.index);
            JoinRequest { name: host.name.clone(), store: host.store, listen, admin, peer, put_back: None }
                .member(MemberId(u16::from(host.index.0)))
        });
        let mut topology = self.cluster.birth().topology(members.collect(), 0);
        let first = vec![vec![MemberId(0)]; topology.partitions.len()];
        let claimed = claim(&first, &topology.claimants(), usize::from(self.cluster.options.n));
        topology.partitions.iter_mut().zip(claimed.owners).for_each(|(state, owners)| state.owners = owners);
        topology
    }

    /// Each key of the clients was written, and then written again or deleted. The history has both.
    fn former_registers(&mut self, topology: &Topology) -> Vec<Register> {
        let (mut random, mut registers) = (Random::named(self.cluster.options.seed, "registers"), Vec::new());
        for key in (0..self.cluster.options.keys)
            .filter(|_| self.cluster.options.mode == Mode::Strong)
            .collect::<Vec<_>>()
        {
            let partition =
                partition_of_key(&self.checkers.keys.history.key_name(key), topology.partition_count());
            let mut owners = topology.partitions[usize::from(partition.0)].owners.clone();
            random.shuffle(&mut owners);
            let (behind, current) = owners.split_at((owners.len() - 1) / 2);
            for (step, owners) in [(0, behind), (1, current)] {
                let held = self.former_change(key, step, step == 1 && random.chance(1, 4));
                let register =
                    |owner: &MemberId| Register { owner: *owner, partition, key, step, held: held.clone() };
                registers.extend(owners.iter().map(register));
            }
        }
        registers
    }

    /// Notes an acknowledged change in the history, and returns the value that it has left.
    fn former_change(&mut self, key: u16, step: u32, is_deletion: bool) -> Option<Held> {
        let at = Micros(2 * u64::from(step));
        let number = self.checkers.keys.history.begin(key, NodeIndex(0), at, |_| match is_deletion {
            true => Asked::Delete { seen: None },
            false => Asked::Put { seen: None, ends: Ends::Never, bytes: 0 },
        });
        self.checkers.keys.history.end(number, at + Micros(1), Outcome::Done { hinted: 0, stamp: None });
        self.checkers.keys.history.note_told(number, is_deletion.then_some(1));
        let stamp = Hlc::from_millis(WALL_AT_START_MS - 1_000);
        let version = Version { actor: Actor::new(MemberId(0), 1), stamp, index: number.0 };
        (!is_deletion).then(|| Held {
            kind: Kind::String,
            bytes: value_of(number, 0),
            ends_ms: None,
            version,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::base::Bug;
    use crate::sim::{Options, default_script, run};

    #[test]
    fn an_import_that_asks_no_other_owner_is_caught() {
        let is_caught = |seed| {
            let options = Options::sabotaged(seed, Bug::OwnRegistersImported).unwrap();
            !run(options.clone(), default_script(&options)).violations.is_empty()
        };
        assert!((0..5).any(is_caught));
    }
}
