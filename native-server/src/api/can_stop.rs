//! The answer to `GET /can-stop`.

use serde::{Deserialize, Serialize};

/// What the cluster would refuse if members were stopped.
#[derive(Debug, Serialize, Deserialize)]
pub struct CanStop {
    pub partition_count: u16,
    /// The members that vote on the topology.
    pub voter_count: u8,
    /// The members that count as stopped already.
    pub missing: Vec<Missing>,
    /// Pairs of other members that do not hear each other. Both count as stopped, unless one of them is.
    pub broken_links: Vec<[String; 2]>,
    /// One for the members that were named, or else one for each member.
    pub stops: Vec<Stop>,
}

/// A member on which no quorum may rely.
#[derive(Debug, Serialize, Deserialize)]
pub struct Missing {
    pub name: String,
    pub why: String,
}

/// The cluster without these members and the missing ones.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stop {
    pub names: Vec<String>,
    /// No partition would be refused, and the voters would keep a majority.
    pub can_stop: bool,
    pub refused_partitions: Vec<u16>,
    /// The databases that would refuse keys.
    pub refusing_databases: Vec<u8>,
    pub voters_left: u8,
    pub has_majority: bool,
}
