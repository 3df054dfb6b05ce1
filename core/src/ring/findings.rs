//! What a node has found out about its own data folder and about other nodes. Its [`View`](super::View) carries these findings.

use crate::base::MemberId;
use alloc::string::String;

/// What a node knows about the age of its own data folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Folder {
    /// It has just started, and waits for what the members that are up know. It serves nothing yet.
    Unchecked,
    /// No member that has answered knows of a newer state of it.
    Current,
    /// It is an old copy, and the topology does not show that yet. The node neither votes nor serves.
    PutBack,
    /// Another folder has taken its place. It waits to be admitted as an old copy, and neither votes nor serves.
    Replaced,
    /// It seems to be in a second cluster beside the real one. The node neither votes nor serves.
    SecondCluster,
}

/// A node that contradicts this one about its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// Its name.
    pub name: String,
    /// The random number of its data folder.
    pub store: u64,
    /// Where peers reach it.
    pub peer: String,
    /// What it says.
    pub kind: ConflictKind,
}

/// What the other node of a [`Conflict`] says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    /// Its later topology has another folder under this node's name.
    Replacement,
    /// The topologies have forked, and its branch seems to be the original.
    OriginalBranch,
    /// They have forked, and the branch of this node seems to be the original.
    SecondBranch,
    /// Its cluster is another one, and has a member of this node's name at this address.
    Namesake,
    /// The same, and that cluster was recovered from this one.
    Successor,
    /// `kvorum recover` has separated it from this node.
    Recovered,
    /// It is of another cluster, and does not know this node.
    Stranger,
}

impl ConflictKind {
    /// Whether the two topologies are branches of one history.
    pub fn is_fork(self) -> bool {
        matches!(self, ConflictKind::OriginalBranch | ConflictKind::SecondBranch)
    }
}

/// A request of the control plane that the members deliver their hints and compare their data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Comparison {
    /// What it is for.
    pub goal: Goal,
    /// Names the request: the result of an earlier one does not count.
    pub number: u64,
    /// It has taken so long that something may be in its way.
    pub is_slow: bool,
}

/// What a [`Comparison`] is to establish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The other owners have all writes of this member, whose data is about to be given up.
    DoWithout(MemberId),
    /// The copies that this member has lost are made again, so that its refill or removal can end.
    Recopy(MemberId),
}

/// What a node knows about damaged data, and about a refill that it wants for itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RefillStatus {
    /// Its disk has returned damaged data.
    pub is_damaged: bool,
    /// It was refilled after damage since it started, which happens only once.
    pub was_refilled: bool,
    /// Why it must not give up its data yet, if it wants to.
    pub wait: Option<RefillWait>,
    /// The number of the scrub for which a damaged member waits: the shards read all their data.
    pub scrub: Option<u64>,
}

/// Why a node cannot rely on the other members' data. The gravest reason sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefillWait {
    /// The disk of this member has returned damaged data.
    Damaged(MemberId),
    /// This member has not answered lately.
    Silent(MemberId),
    /// This member is still reading its data.
    Scrubbing(MemberId),
}
