//! The lines of a script that put a lasting strain on a cluster and demand progress under it. `script.rs` lists their words.

use super::{NodeIndex, SLOW_MS_MAX, Wrong, parse_bounded, parse_node};
use crate::control::KEYSPACE_COUNT_MAX;
use crate::message::Protocols;
use crate::ring::TOKEN_COUNT_MAX;
use core::fmt;

/// Whether this build simulates backups and sharding. The npm package offers neither, and its module has a limit on its size.
pub(crate) const HAS_SERVER_PROFILES: bool = !cfg!(target_family = "wasm");

/// Most writes of a burst, and most journals of the steady clients.
const COUNT_MAX: u32 = 10_000;
/// Healing does not end long turns, so they must stay well below the timeouts of a node.
const TURN_MICROS_MAX: u32 = 5_000;

/// A lasting condition, or a demand on a strong keyspace. Healing ends the faults and the demands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Strain {
    /// Each sync of a node takes so many milliseconds longer.
    Sync(NodeIndex, u32),
    /// No write or sync of a node ends.
    HungLog(NodeIndex),
    /// No read of a node's tables ends.
    HungReads(NodeIndex),
    /// A node's disk has little more than three quarters of its reserve left.
    Low(NodeIndex),
    /// A node's disk has half of its reserve left, so no partition with data can move to it.
    Small(NodeIndex),
    /// Each node receives so many bytes a millisecond; 0 for any number.
    Narrow(u32),
    /// The steady clients send so many writes at once.
    Burst(u32),
    /// One of them runs scripts that work for so many milliseconds.
    Work(u32),
    /// They spread their keys over so many hash tags.
    Journals(u32),
    /// Further connections pipeline commands in a strong keyspace of their own.
    Pipelines,
    /// The cluster is founded with its first strong keyspace single.
    Single,
    /// The cluster is founded with the placement `ring`, and so many tokens for each member.
    Ring(u16),
    /// Requests that have a majority have to succeed within so many milliseconds. A script with this line has steady clients.
    Progress(u32),
    /// Connected clients wait through the pauses of their nodes, so [`Strain::Progress`] lets none of their
    /// requests fail.
    Patient,
    /// No partition moves now, and from now on requests have their quorums. This is for any keyspace.
    Settled,
    /// Further clients use a cache of so many bytes.
    Cache(u32),
    /// The first owner of a key of that cache stores topologies so many milliseconds late. 0 ends that.
    Lag(u32),
    /// The operator changes the limits of that cache.
    Limits {
        /// Its size; 0 for none.
        bytes_max: u32,
        /// Whether it evicts at random, and not the keys that expire soonest.
        is_random: bool,
    },
    /// Further clients follow the changes of a strong keyspace, at every node.
    Listen,
    /// Each node gathers its inputs for up to so many microseconds, and takes them in one turn.
    Turns(u32),
    /// The clients of single keys have this habit.
    Clients(Habit),
    /// From its next start on, a node speaks up to this peer protocol. With the oldest one it plays the release before.
    Protocol(NodeIndex, u16),
    /// The steady clients write so many keys that do not compress, always the same ones.
    Fill(u32),
    /// A node's disk has so many bytes.
    Size(NodeIndex, u32),
    /// The rest of the script waits until a node is ready, or until all that run are, and hear each other.
    Await(Option<NodeIndex>),
    /// The operator asks a node once that the zone of that number leads, or none.
    LeadZone(NodeIndex, Option<u8>),
    /// Another program leaves a node's disk so many bytes for moves. The disk needs a size.
    Room(NodeIndex, u32),
    /// An operator reads at the first node the plan of the second one's drain. That drain is then bound to it.
    Plan(NodeIndex, NodeIndex),
    /// All moves have room, and must have ended. That is not demanded on the placement `ring`, whose shares are uneven.
    Moved,
    /// Bits change in all tables of a node, which runs on. Healing does not change them back.
    Damage(NodeIndex),
    /// Backups are made while clients ask, and one when the cluster has settled.
    Backups,
    /// A node has a port for clients of Redis Cluster from its first start. The clients of [`Strain::Pipelines`] use those.
    ClusterPort(NodeIndex),
    /// The operator wants the single keyspace of that number sharded, and asks until it is.
    Shard(u8),
    /// The operator wants only a rehearsal of that.
    Rehearse(u8),
    /// The operator calls that off, unless it is too late.
    Cancel(u8),
    /// A node stores topologies so many milliseconds late. 0 ends that.
    NodeLag(NodeIndex, u32),
    /// Further clients change large collections in a single keyspace of their own, and walk over its keys.
    Collections,
}

/// A way of clients that random draws would seldom give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Habit {
    /// They write with the first context that they have read, so siblings pile up.
    Stubborn,
    /// They give up before their node does.
    Hasty,
    /// They send the same put again and again.
    Repeating,
    /// They delete much.
    Deleting,
}

impl Habit {
    const ALL: [Habit; 4] = [Habit::Stubborn, Habit::Hasty, Habit::Repeating, Habit::Deleting];

    fn name(self) -> &'static str {
        ["stubborn", "hasty", "repeating", "deleting"][self as usize]
    }
}

impl Strain {
    /// `None` if the words are those of no strain.
    pub(crate) fn parse(verb: &str, arguments: &[&str], node_count: u8) -> Result<Option<Strain>, Wrong> {
        let parse_node = |text| parse_node(text, node_count);
        Ok(Some(match (verb, arguments) {
            ("sync", [node, ms]) => Strain::Sync(parse_node(node)?, parse_bounded(ms, SLOW_MS_MAX)?),
            ("hang", [node, "log"]) => Strain::HungLog(parse_node(node)?),
            ("hang", [node, "reads"]) => Strain::HungReads(parse_node(node)?),
            ("disk", [node, "low"]) => Strain::Low(parse_node(node)?),
            ("disk", [node, "small"]) => Strain::Small(parse_node(node)?),
            ("settled", []) => Strain::Settled,
            ("narrow", [rate]) => Strain::Narrow(parse_bounded(rate, u32::MAX)?),
            ("burst", [count]) => Strain::Burst(parse_bounded(count, COUNT_MAX)?),
            ("work", [ms]) => Strain::Work(parse_bounded(ms, SLOW_MS_MAX)?),
            ("journals", [count]) => Strain::Journals(parse_bounded(count, COUNT_MAX)?),
            ("cache", [bytes]) => Strain::Cache(parse_bounded(bytes, u32::MAX)?.max(1)),
            ("limits", [bytes, policy @ ("soonest" | "random")]) => {
                Strain::Limits { bytes_max: parse_bounded(bytes, u32::MAX)?, is_random: *policy == "random" }
            }
            ("lag", [ms]) => Strain::Lag(parse_bounded(ms, SLOW_MS_MAX)?),
            ("turns", [micros]) => Strain::Turns(parse_bounded(micros, TURN_MICROS_MAX)?),
            ("clients", [name]) if let Some(habit) = Habit::ALL.iter().find(|it| it.name() == *name) => {
                Strain::Clients(*habit)
            }
            ("protocol", [node, number])
                if let Ok(number) = number.parse()
                    && (Protocols::ALL.oldest..=Protocols::ALL.newest).contains(&number) =>
            {
                Strain::Protocol(parse_node(node)?, number)
            }
            ("fill", [count]) => Strain::Fill(parse_bounded(count, COUNT_MAX)?),
            ("size", [node, bytes]) => Strain::Size(parse_node(node)?, parse_bounded(bytes, u32::MAX)?),
            ("await", ["all"]) => Strain::Await(None),
            ("await", [node]) => Strain::Await(Some(parse_node(node)?)),
            ("lead", [node, "none"]) => Strain::LeadZone(parse_node(node)?, None),
            ("lead", [node, zone]) => {
                Strain::LeadZone(parse_node(node)?, Some(parse_bounded(zone, u8::MAX)?))
            }
            ("room", [node, bytes]) => Strain::Room(parse_node(node)?, parse_bounded(bytes, u32::MAX)?),
            ("plan", [at, node]) => Strain::Plan(parse_node(at)?, parse_node(node)?),
            ("damage", [node]) => Strain::Damage(parse_node(node)?),
            ("cluster-port", [node]) => Strain::ClusterPort(parse_node(node)?),
            ("moved", []) => Strain::Moved,
            ("shard", [number]) if HAS_SERVER_PROFILES => {
                Strain::Shard(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
            }
            ("rehearse", [number]) if HAS_SERVER_PROFILES => {
                Strain::Rehearse(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
            }
            ("cancel", [number]) if HAS_SERVER_PROFILES => {
                Strain::Cancel(parse_bounded(number, KEYSPACE_COUNT_MAX - 1)?)
            }
            ("lag", [node, ms]) => Strain::NodeLag(parse_node(node)?, parse_bounded(ms, SLOW_MS_MAX)?),
            ("collections", []) if HAS_SERVER_PROFILES => Strain::Collections,
            ("backups", []) if HAS_SERVER_PROFILES => Strain::Backups,
            ("patient", []) => Strain::Patient,
            ("listen", []) => Strain::Listen,
            ("single", []) => Strain::Single,
            ("ring", [count]) => Strain::Ring(parse_bounded(count, TOKEN_COUNT_MAX)?.max(1)),
            ("pipelines", []) => Strain::Pipelines,
            ("progress", [ms]) => Strain::Progress(parse_bounded(ms, SLOW_MS_MAX)?),
            _ => return Ok(None),
        }))
    }
    /// Whether it leaves something to heal.
    pub(crate) fn is_fault(self) -> bool {
        match self {
            Strain::Sync(_, amount)
            | Strain::Narrow(amount)
            | Strain::Lag(amount)
            | Strain::NodeLag(_, amount) => amount > 0,
            Strain::HungLog(_) | Strain::HungReads(_) | Strain::Low(_) | Strain::Small(_) => true,
            Strain::Size(..) | Strain::Room(..) => true,
            _ => false,
        }
    }
}

impl fmt::Display for Strain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Strain::Sync(node, ms) => write!(f, "sync {node} {ms}"),
            Strain::HungLog(node) => write!(f, "hang {node} log"),
            Strain::HungReads(node) => write!(f, "hang {node} reads"),
            Strain::Low(node) => write!(f, "disk {node} low"),
            Strain::Small(node) => write!(f, "disk {node} small"),
            Strain::Settled => f.write_str("settled"),
            Strain::Narrow(rate) => write!(f, "narrow {rate}"),
            Strain::Burst(count) => write!(f, "burst {count}"),
            Strain::Work(ms) => write!(f, "work {ms}"),
            Strain::Journals(count) => write!(f, "journals {count}"),
            Strain::Cache(bytes) => write!(f, "cache {bytes}"),
            Strain::Limits { bytes_max, is_random } => {
                write!(f, "limits {bytes_max} {}", if *is_random { "random" } else { "soonest" })
            }
            Strain::Lag(ms) => write!(f, "lag {ms}"),
            Strain::Turns(micros) => write!(f, "turns {micros}"),
            Strain::Clients(habit) => write!(f, "clients {}", habit.name()),
            Strain::Protocol(node, number) => write!(f, "protocol {node} {number}"),
            Strain::Fill(count) => write!(f, "fill {count}"),
            Strain::Size(node, bytes) => write!(f, "size {node} {bytes}"),
            Strain::Await(None) => f.write_str("await all"),
            Strain::Await(Some(node)) => write!(f, "await {node}"),
            Strain::LeadZone(node, None) => write!(f, "lead {node} none"),
            Strain::LeadZone(node, Some(zone)) => write!(f, "lead {node} {zone}"),
            Strain::Room(node, bytes) => write!(f, "room {node} {bytes}"),
            Strain::Plan(at, node) => write!(f, "plan {at} {node}"),
            Strain::Damage(node) => write!(f, "damage {node}"),
            Strain::ClusterPort(node) => write!(f, "cluster-port {node}"),
            Strain::Moved => f.write_str("moved"),
            Strain::Shard(number) => write!(f, "shard {number}"),
            Strain::Rehearse(number) => write!(f, "rehearse {number}"),
            Strain::Cancel(number) => write!(f, "cancel {number}"),
            Strain::NodeLag(node, ms) => write!(f, "lag {node} {ms}"),
            Strain::Collections => f.write_str("collections"),
            Strain::Backups => f.write_str("backups"),
            Strain::Patient => f.write_str("patient"),
            Strain::Listen => f.write_str("listen"),
            Strain::Single => f.write_str("single"),
            Strain::Ring(count) => write!(f, "ring {count}"),
            Strain::Pipelines => f.write_str("pipelines"),
            Strain::Progress(ms) => write!(f, "progress {ms}"),
        }
    }
}
