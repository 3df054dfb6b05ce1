//! What an operator can do about a problem.
//!
//! The text of a problem's next step is made from this value. The simulator's operator matches on it, so new advice does
//! not compile until it is simulated.

use alloc::{format, string::String};
use core::fmt;

/// The next step for one problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    /// Look why the member at `--join` does not admit the node.
    CheckJoin,
    /// Start the members that do not answer; `recover` if their data is lost.
    StartOrRecover,
    /// Start members on their own folders; `recover` if those are lost.
    MountOrRecover,
    /// Recover the cluster from this node, whose branch of the topologies seems to be the original.
    RecoverOn(String),
    /// Decide between this node's cluster and another one.
    ChooseCluster {
        /// The nodes of the other one that were heard.
        others: String,
        /// The peer address of one of them.
        peer: String,
    },
    /// Wait until the cluster of this member takes a replaced folder back.
    AwaitReturn(String),
    /// Accept the loss of writes.
    AcceptLoss,
    /// Look at what accepting the loss would do.
    SeeAcceptLoss,
    /// Wait for a refill.
    KeepOthersRunning,
    /// Wait for a merge or a refill that is under way.
    Wait,
    /// Mend what keeps the members from repairing each other.
    ClearWayForRepair,
    /// Start the members that do not answer, or remove them.
    StartOrRemoveAll,
    /// Start this member, or remove it.
    StartOrRemove(String),
    /// Start these members, or merge without them.
    StartOrMergeWithout(String),
    /// Start the members that do not answer, or lower R and W of this keyspace.
    StartOrLowerQuorum(u8),
    /// Make this node's address reachable.
    CheckAddress(String),
    /// Restart the older members with this version.
    FinishUpgrade,
    /// Make room on the disk.
    MakeRoom,
    /// Confirm the clock of a node that is alone, or make room in another way.
    ConfirmClockOrMakeRoom,
    /// Make room on this member's disk, or remove it.
    MakeRoomOrRemove(String),
    /// Make room on the disk of this member, to which partitions move, or drain it.
    MakeRoomOrDrain(String),
    /// Make room on the disk of a node that needs a copy.
    MakeRoomToCatchUp,
    /// Stop no other node while one catches up.
    AwaitCatchUp,
    /// Check the disk, and restart the node.
    CheckDiskAndRestart,
    /// Check the disk; the node is refilled.
    CheckDisk,
    /// Replace the damaged disk of this member, which is not refilled.
    ReplaceDisk(String),
    /// Wait for a merge or for another member's refill, unless that needs the damaged data of this member.
    AwaitOrReplaceDisk(String),
    /// Correct a file, and have it read again.
    CorrectFile,
    /// Replace the certificate.
    RenewCertificate,
    /// Correct this node's clock.
    CorrectOwnClock,
    /// Correct one of two clocks.
    CorrectWrongClock,
    /// Wait for the time of the stamps, or move to a new cluster.
    CheckClocksOrMove,
    /// Check the clock of a node that is alone, and confirm it.
    CheckLoneClock,
    /// Look what garbage collection waits for.
    SeeStatus,
    /// Take out the setting that needs another `--mode`, or move to a new cluster that has it.
    DropModeOrMove,
    /// Stop no node of a crowded zone until the copies have moved.
    AwaitSpread,
    /// Make room for the moves that wait for a member, or give them another receiver.
    MakeRoomForMove {
        /// The member.
        name: String,
        /// How much it lacks, if it has said so.
        missing_mib: Option<u64>,
        /// Its drain would end the wait.
        may_drain: bool,
    },
    /// Add a node or enlarge the disks, before a member is lost.
    AddRoom {
        /// A member whose share would not fit.
        lost: String,
        /// Who would lack how much.
        shortage: String,
    },
    /// Add a node.
    AddNode,
    /// Write or delete the key that the log of this member names.
    ReplaceKey(String),
    /// Move to a new cluster that has more partitions.
    MoveToMorePartitions,
    /// Begin another attempt to shard this keyspace, or cancel its sharding.
    ShardAgainOrCancel(u8),
    /// Take out the port for cluster clients, or shard database 0.
    DropPortOrShard,
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remedy::CheckJoin => write!(
                f,
                "check --join and --advertise, and run `kvorum status` at the member that it asks: it shows why that member does not admit nodes"
            ),
            Remedy::StartOrRecover => write!(
                f,
                "start these nodes, or repair the network; if their data is lost, stop all nodes and run `kvorum recover --data DIR --keep NAME…` on a survivor"
            ),
            Remedy::MountOrRecover => write!(
                f,
                "start them with their folders; if those are lost, stop all nodes and run `kvorum recover --data DIR --keep NAME…` on a survivor"
            ),
            Remedy::RecoverOn(name) => write!(
                f,
                "stop all nodes, copy their folders, and check which machines were restored; if the cluster \
                 of {name} is the right one, run `kvorum recover --data DIR --keep NAME…` on {name}, or on \
                 a node of that cluster with a higher epoch; otherwise do so in the other cluster; keep all \
                 of its members that have their folders, and start them; move the folders of other nodes \
                 aside, and let those --join; keyspaces, users and writes that only the rejected cluster has \
                 may be lost"
            ),
            Remedy::ChooseCluster { others, peer } => write!(
                f,
                "if the cluster of {others} is the right one, stop this node and its members, move their folders aside, and start them with their \
                 own volumes, or with their --name and --join {peer} and no --bootstrap; otherwise stop {others}; delete no folder"
            ),
            Remedy::AwaitReturn(name) => write!(
                f,
                "start it with the newer folder if you have that; otherwise wait, and see `kvorum status` at {name}: its cluster takes this one back as an old copy"
            ),
            Remedy::AcceptLoss => write!(f, "run `kvorum node accept-loss`, which shows the risk first"),
            Remedy::SeeAcceptLoss => write!(f, "see `kvorum node accept-loss`"),
            Remedy::KeepOthersRunning => {
                write!(f, "keep all other members running: they refill it once the cluster has a quorum")
            }
            Remedy::Wait => write!(f, "wait: `kvorum status` shows the progress"),
            Remedy::ClearWayForRepair => write!(
                f,
                "start or remove the members that are down, and mend the disks and links that `kvorum status` lists; \
                 if it lists none, wait"
            ),
            Remedy::StartOrRemoveAll => write!(
                f,
                "start these nodes, or run `kvorum node remove NAME` for each that is gone for good"
            ),
            Remedy::StartOrRemove(name) => {
                write!(f, "start it, or run `kvorum node remove {name}` if it is gone for good")
            }
            Remedy::StartOrMergeWithout(silent) => write!(
                f,
                "start {silent}, or run `kvorum node remove NAME --accept-loss` for each that is gone for good"
            ),
            Remedy::StartOrLowerQuorum(id) => {
                write!(f, "start these nodes, or lower R and W with `kvorum keyspace alter {id}`")
            }
            Remedy::CheckAddress(name) => {
                write!(f, "check --advertise and --peer of {name}, DNS, and the firewalls in between")
            }
            Remedy::FinishUpgrade => write!(
                f,
                "finish the upgrade: restart these nodes with this version, on their data folders; do not remove them"
            ),
            Remedy::MakeRoom => write!(f, "delete keys, enlarge the disk, raise --disk-max, or add a node"),
            Remedy::ConfirmClockOrMakeRoom => write!(
                f,
                "if the clock is right, run `kvorum node confirm-clock` to remove expired keys; or {}",
                Remedy::MakeRoom
            ),
            Remedy::MakeRoomOrRemove(name) => {
                write!(f, "free some space on its disk, or stop it and run `kvorum node remove {name}`")
            }
            Remedy::MakeRoomOrDrain(name) => write!(
                f,
                "delete keys, enlarge the disk or raise --disk-max; or run `kvorum node drain {name}`, which calls off the move to it"
            ),
            Remedy::MakeRoomToCatchUp => write!(
                f,
                "enlarge the disk or raise --disk-max, and stop no other node: this one cannot take its place"
            ),
            Remedy::AwaitCatchUp => write!(f, "wait, and stop no other node until this one is ready"),
            Remedy::CheckDiskAndRestart => write!(
                f,
                "check the disk and restart the node; if other members have its keys, they also refill it on a new disk; keep the old one until then"
            ),
            Remedy::CheckDisk => write!(f, "check the disk, and keep all other members running"),
            Remedy::ReplaceDisk(name) => write!(
                f,
                "replace the disk of {name}, keep its old folder, and follow `kvorum status`, which shows whether \
                 writes are at risk; if no other member has its keys, restore a backup"
            ),
            Remedy::AwaitOrReplaceDisk(name) => write!(
                f,
                "wait; if that does not advance, it needs the damaged data: {}",
                Remedy::ReplaceDisk(name.clone())
            ),
            Remedy::CorrectFile => write!(
                f,
                "correct the file, and send SIGHUP again if it is that of --config; a restart would fail"
            ),
            Remedy::RenewCertificate => write!(
                f,
                "replace it, for example with `kvorum cert node`; the node reads the new files by itself"
            ),
            Remedy::CorrectOwnClock => write!(f, "correct that clock, for example with NTP"),
            Remedy::CorrectWrongClock => write!(f, "correct the clock that is wrong, for example with NTP"),
            Remedy::CheckClocksOrMove => write!(
                f,
                "check the clocks; to end it sooner, run `kvorum backup`, and `kvorum restore --into-cluster` with a new cluster"
            ),
            Remedy::CheckLoneClock => write!(
                f,
                "check that clock; if it is right, run `kvorum node confirm-clock`, which first shows what it removes"
            ),
            Remedy::SeeStatus => write!(
                f,
                "see `kvorum status`: garbage collection waits for a move, a refill or a member that refuses writes"
            ),
            Remedy::DropModeOrMove => write!(
                f,
                "restart it without that setting; or, as a mode cannot be changed, create a new cluster on empty data folders, and move the data with `kvorum export` and `kvorum import`"
            ),
            Remedy::AwaitSpread => write!(
                f,
                "stop no two nodes of such a zone until the copies have moved: `kvorum status` shows the \
                 progress, or what the move waits for"
            ),
            Remedy::AddRoom { lost, shortage } => {
                write!(f, "add a node, enlarge the disks or delete keys: without {lost}, {shortage}")
            }
            Remedy::ReplaceKey(name) => write!(
                f,
                "search the log of {name} for key-too-large, which names the key; then replace all its siblings with SET \
                 or DEL through {name}"
            ),
            Remedy::MoveToMorePartitions => write!(
                f,
                "create a new cluster with more --partitions, and move the data with `kvorum backup` and \
                 `kvorum restore --into-cluster`; this cluster serves as before until then"
            ),
            Remedy::ShardAgainOrCancel(id) => write!(
                f,
                "remove the cause, and run `kvorum keyspace shard {id}` again; or run \
                 `kvorum keyspace shard {id} --cancel`, which makes it an ordinary single keyspace again"
            ),
            Remedy::DropPortOrShard => write!(
                f,
                "shard database 0 with `kvorum keyspace shard 0`, or restart the node without --listen-cluster"
            ),
            Remedy::AddNode => write!(f, "add a node: start it with an empty data folder and --join"),
            Remedy::MakeRoomForMove { name, missing_mib, may_drain } => {
                let amount = missing_mib.map_or_else(|| "space".into(), |mib| format!("about {mib} MiB"));
                write!(
                    f,
                    "add a node, or free {amount} on {name}: delete keys, enlarge the disk or raise --disk-max"
                )?;
                match may_drain {
                    true => write!(f, "; or run `kvorum node drain {name}`, which calls off the move to it"),
                    false => Ok(()),
                }
            }
        }
    }
}
