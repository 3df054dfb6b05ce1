//! Configuration of a control plane: the node's name and addresses, and how it begins when its data dir belongs to no
//! cluster yet.

use crate::base::{Epoch, KeyspaceId, Micros, Sabotage};
use crate::message::JoinRequest;
use crate::ring::{Durability, Keyspace, Member, Mode, PartitionState, Placement, Settings, Topology};
use crate::version::Resolve;
use alloc::{string::String, vec, vec::Vec};

/// How a node begins when its data dir belongs to no cluster yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// It is the first of a new cluster.
    Bootstrap(Birth),
    /// It asks the node at this peer address to let it in, again and again.
    Join {
        /// host:port of a member.
        seed: String,
    },
}

/// What is fixed when a cluster is born.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Birth {
    /// A random number that names the cluster.
    pub lineage: u64,
    /// Q, the number of partitions: a power of two, fixed for the life of the cluster.
    pub partitions: u16,
    /// How the owners of partitions are chosen.
    pub placement: Placement,
    /// Replicas of each key.
    pub n: u8,
    /// Answers that a read waits for.
    pub r: u8,
    /// Acknowledgements that a write waits for.
    pub w: u8,
    /// What happens to concurrent values.
    pub resolve: Resolve,
    /// When a replica acknowledges.
    pub durability: Durability,
    /// What keyspace 0 promises.
    pub mode: Mode,
    /// Whether all keys of the first strong keyspace share one journal.
    pub is_single: bool,
    /// Whether it stands in for one Redis: all keyspaces are single.
    pub is_standalone: bool,
    /// How many keyspaces of these settings there are.
    pub keyspaces: u8,
}

impl Birth {
    /// The first topology of a cluster of these members, which are numbered from 0 and speak up to that peer protocol.
    /// The first one owns everything.
    pub fn topology(self, members: Vec<Member>, protocol: u16) -> Topology {
        let owners = members.iter().take(1).map(|member| member.id).collect();
        let partition = PartitionState { owners, since: Epoch(1), ..PartitionState::default() };
        let Birth { lineage, n, resolve, durability, mode, .. } = self;
        let (r, w) = match mode {
            Mode::Available => (self.r, self.w),
            Mode::Strong => (n / 2 + 1, n / 2 + 1),
        };
        let keyspace = |number| Keyspace { id: KeyspaceId(number), n, r, w, resolve, durability, mode };
        let keyspaces = (0..self.keyspaces.max(1)).map(keyspace).collect();
        let first_strong = if mode == Mode::Strong { KeyspaceId(0) } else { Keyspace::STRONG };
        Topology {
            protocol,
            single: if self.is_standalone { u16::MAX } else { u16::from(self.is_single) << first_strong.0 },
            settings: Settings {
                standalone: self.is_standalone,
                placement: self.placement,
                ..Settings::default()
            },
            ..Topology::new(lineage, members, vec![partition; usize::from(self.partitions)], keyspaces)
        }
    }
}

/// Who this node is, and how it begins.
#[derive(Debug, Clone)]
pub struct Config {
    /// Its name, unique in the cluster.
    pub name: String,
    /// The random number of its data dir.
    pub store: u64,
    /// Where clients reach it: host:port.
    pub listen: String,
    /// Where clients of Redis Cluster reach it, if it has a port for them: host:port.
    pub listen_cluster: Option<String>,
    /// Where its admin HTTP answers.
    pub admin: String,
    /// Where peers reach it.
    pub peer: String,
    /// The zone with which it founds a cluster or is admitted to one; empty for none.
    pub zone: String,
    /// What was restored goes before it; but the node to join is told if this one has other addresses than it had.
    pub start: Start,
    /// A random number of the host, another one at every start.
    pub entropy: u64,
    /// The newest peer protocol that it speaks. A server gives that of [`crate::message::Protocols::ALL`];
    /// with the oldest one there, a simulated node plays the release before.
    pub newest_protocol: u16,
    /// How long a member may be down before the others go on without it; `None` for ever.
    pub away_max: Option<Micros>,
    /// Which bug is built in.
    pub sabotage: Sabotage,
    /// Whether anybody listens to events.
    pub trace: bool,
}

impl Config {
    /// Describes this node as it asks to join.
    pub(super) fn join_request(&self) -> JoinRequest {
        JoinRequest {
            name: self.name.clone(),
            store: self.store,
            listen: self.listen.clone(),
            admin: self.admin.clone(),
            peer: self.peer.clone(),
            put_back: None,
        }
    }
}
