//! What a line of a script does to a world, or demands of it.

use crate::command::AllowSplit;
use alloc::vec::Vec;
use bytes::Bytes;
use core::fmt;

/// The number that stands for the release before in [`Action::Protocol`]. It does not follow the protocols, so that a script
/// keeps its meaning.
pub(crate) const RELEASE_BEFORE: u16 = 5;

/// A node of the world by its index; its name is `n` and the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIndex(pub u8);

impl fmt::Display for NodeIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// How a node's disk behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskMood {
    /// As fast as a good disk.
    Ok,
    /// Each call takes many times longer.
    Slow,
    /// No space left.
    Full,
}

/// What happens to messages, in thousandths of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NetworkRates {
    /// Lost.
    pub loss_permille: u16,
    /// Delivered twice.
    pub dup_permille: u16,
    /// Held back for up to a second.
    pub late_permille: u16,
    /// Whether messages of one link may overtake each other.
    pub reorder: bool,
}

/// The number of a guest's request, counted from 0 in the order in which they are asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GuestNumber(pub u32);

/// A guest's connection; its name is `c` and the number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionNumber(pub u32);

/// What a guest asks: somebody from outside, who chose key and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GuestAsk {
    /// Write a key.
    Put {
        /// The key.
        key: Bytes,
        /// The value.
        value: Bytes,
        /// The get whose context goes along.
        seen: Option<GuestNumber>,
        /// Acknowledgements to wait for, if not the keyspace's W.
        w: Option<u8>,
        /// How long the value lives, in milliseconds.
        ttl_ms: Option<u64>,
    },
    /// Delete a key.
    Delete {
        /// The key.
        key: Bytes,
        /// As in `Put`.
        seen: Option<GuestNumber>,
        /// As in `Put`.
        w: Option<u8>,
    },
    /// Read a key.
    Get {
        /// The key.
        key: Bytes,
        /// Answers to wait for, if not the keyspace's R.
        r: Option<u8>,
    },
}

impl GuestAsk {
    /// The key that it is about.
    pub fn key(&self) -> &Bytes {
        match self {
            GuestAsk::Put { key, .. } | GuestAsk::Delete { key, .. } | GuestAsk::Get { key, .. } => key,
        }
    }
}

/// A way of clients that random draws would seldom give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    pub(super) const ALL: [Habit; 4] = [Habit::Stubborn, Habit::Hasty, Habit::Repeating, Habit::Deleting];

    pub(super) fn name(self) -> &'static str {
        ["stubborn", "hasty", "repeating", "deleting"][self as usize]
    }
}

/// One thing done to a world, or demanded of it. Healing ends the faults and the demands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// A node process begins, or begins again.
    Start(NodeIndex),
    /// A node process ends; its page cache survives.
    Kill(NodeIndex),
    /// A node loses power: unsynced bytes vanish, tear or survive.
    Power(NodeIndex),
    /// A node loses power and its disk.
    Wipe(NodeIndex),
    /// A node loses power, and one bit of its log changes.
    Rot(NodeIndex),
    /// A node stands still, its connections open.
    Pause(NodeIndex),
    /// A paused node goes on.
    Resume(NodeIndex),
    /// Messages from the first to the second vanish.
    Cut(NodeIndex, NodeIndex),
    /// They arrive again.
    Join(NodeIndex, NodeIndex),
    /// A node's wall clock is off by so many milliseconds.
    Clock(NodeIndex, i32),
    /// A node's disk changes its mood.
    Disk(NodeIndex, DiskMood),
    /// The network changes its rates.
    Network(NetworkRates),
    /// A node's messages take so many milliseconds longer.
    Slow(NodeIndex, u32),
    /// So many of a thousand of a node's messages are lost.
    Lose(NodeIndex, u16),
    /// A node is to leave its cluster. Repeated until that is decided.
    Drain(NodeIndex),
    /// A node loses power, and is to be removed from its cluster. Started again, it has to hear that it is no member.
    Remove(NodeIndex),
    /// The second is to take the place of the first as soon as it has joined.
    Replace(NodeIndex, NodeIndex),
    /// A node is to stand in the zone of that number.
    Zone(NodeIndex, u8),
    /// Clients ask so often a second, all together.
    Load(u32),
    /// A guest asks a node.
    Ask(NodeIndex, GuestAsk),
    /// All nodes lose power at once.
    PowerAll,
    /// Every fault ends, every stopped node starts.
    Heal,
    /// A node's disk is copied.
    Snapshot(NodeIndex),
    /// A node loses power, and its disk is put back from that copy.
    Restore(NodeIndex),
    /// From now on an operator does what the lists of problems say.
    Operator,
    /// A node loses power, and gets its copy of that number, or an empty folder.
    Mount(NodeIndex, Option<u8>),
    /// A node starts with `--bootstrap`: on an empty folder it founds a cluster.
    Bootstrap(NodeIndex),
    /// A guest sends the words of a Redis command to a node.
    Call(NodeIndex, ConnectionNumber, Vec<Bytes>),
    /// It closes its connection.
    Disconnect(ConnectionNumber),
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
    /// From now on all nodes have this `--allow-split`.
    AllowSplit(AllowSplit),
    /// Further connections move money among accounts of several slots.
    Transfers,
    /// The cluster is founded with the placement `ring`, and so many tokens for each member.
    Ring(u16),
    /// Requests that have a majority have to succeed within so many milliseconds. A script with this line has steady clients.
    Progress(u32),
    /// Connected clients wait through the pauses of their nodes, so [`Action::Progress`] lets none of their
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
    /// From its next start on, a node plays the release before if the number is 5, and this build if it is higher.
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
    /// A node has a port for clients of Redis Cluster from its first start. The clients of [`Action::Pipelines`] use those.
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
    /// Further clients change function libraries and call their functions.
    Functions,
}

impl Action {
    /// Nodes that do not hear everything for a while, or hear again, by it.
    pub(crate) fn troubles(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        let [one, other] = match self {
            Action::Start(node)
            | Action::Kill(node)
            | Action::Power(node)
            | Action::Wipe(node)
            | Action::Rot(node)
            | Action::Restore(node)
            | Action::Mount(node, _)
            | Action::Bootstrap(node)
            | Action::Pause(node)
            | Action::Resume(node)
            | Action::Damage(node)
            | Action::Remove(node) => [Some(*node), None],
            Action::Cut(from, to) | Action::Join(from, to) => [Some(*from), Some(*to)],
            _ => [None, None],
        };
        one.into_iter().chain(other)
    }

    /// Whether it leaves something to heal.
    pub(crate) fn is_fault(&self) -> bool {
        match self {
            Action::Kill(_)
            | Action::Power(_)
            | Action::Wipe(_)
            | Action::Rot(_)
            | Action::Restore(_)
            | Action::Mount(..)
            | Action::Pause(_)
            | Action::Cut(..)
            | Action::PowerAll
            | Action::HungLog(_)
            | Action::HungReads(_)
            | Action::Low(_)
            | Action::Small(_)
            | Action::Size(..)
            | Action::Room(..) => true,
            Action::Clock(_, offset) => *offset != 0,
            Action::Disk(_, mood) => *mood != DiskMood::Ok,
            Action::Network(rates) => *rates != NetworkRates::default(),
            Action::Lose(_, permille) => *permille != 0,
            Action::Slow(_, amount)
            | Action::Load(amount)
            | Action::Sync(_, amount)
            | Action::Narrow(amount)
            | Action::Lag(amount)
            | Action::NodeLag(_, amount) => *amount != 0,
            _ => false,
        }
    }
}
