//! Configuration of a control plane: the node's name and addresses, and how it begins when its data dir belongs to no
//! cluster yet.

use crate::base::Sabotage;
use crate::ring::{Durability, Mode};
use crate::version::Resolve;
use alloc::string::String;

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
    /// Whether all keys of keyspace 0 share one journal.
    pub is_single: bool,
    /// How many keyspaces of these settings there are.
    pub keyspaces: u8,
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
    /// Where its admin HTTP answers.
    pub admin: String,
    /// Where peers reach it.
    pub peer: String,
    /// What was restored goes before it; but the node to join is told if this one has other addresses than it had.
    pub start: Start,
    /// The newest peer protocol that it speaks.
    pub protocol: u16,
    /// A random number of the host, another one at every start.
    pub entropy: u64,
    /// Which bug is built in.
    pub sabotage: Sabotage,
    /// Whether anybody listens to events.
    pub trace: bool,
}
