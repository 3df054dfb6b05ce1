//! What a topology records about a member, and about one that has left.

use crate::base::{Epoch, MemberId};
use alloc::string::String;
use serde::Serialize;

/// A node of the cluster, as decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Member {
    /// Its number.
    pub id: MemberId,
    /// The name given by its operator, unique in the cluster.
    pub name: String,
    /// The random number of its data dir: another one under the same name means that its store was lost.
    pub store: u64,
    /// Where clients reach it: host:port.
    pub listen: String,
    /// Where its admin HTTP answers: host:port.
    pub admin: String,
    /// Where peers reach it: host:port.
    pub peer: String,
    /// Its store was lost: it takes writes and transfers, but its word counts in no quorum until it has merged its
    /// partitions from enough others. Decided when it comes back, cleared when it says that it is done.
    pub refilling: bool,
    /// It is to leave: its partitions move to others, and it stands in for nobody. With `refilling` it is given up for lost,
    /// and nobody waits for its word.
    pub leaving: bool,
    /// Where it stands: the copies of a key are spread over zones. Empty if nobody has said so.
    pub zone: String,
    /// The name of the member that takes its place as soon as it has joined; empty if it stays.
    pub successor: String,
    /// It was down for so long that the others have gone on without it, as if it had lost its data. `refilling` as well.
    pub away: bool,
    /// What its store held before this epoch is void, for it was away. 0: nothing is.
    pub void: Epoch,
}

impl Member {
    /// A member that is there, with no addresses yet.
    pub fn new(id: MemberId, name: String, store: u64) -> Member {
        let [listen, admin, peer, zone, successor] = [const { String::new() }; 5];
        let (refilling, leaving, away, void) = (false, false, false, Epoch(0));
        Member { id, name, store, listen, admin, peer, refilling, leaving, zone, successor, away, void }
    }
    /// Whether what it holds counts when a partition is merged from all of its copies.
    pub fn has_copy(&self) -> bool {
        !self.is_given_up() && !self.away && self.void == Epoch(0)
    }
    /// Whether it has been told to delete its old data. It may not have done so yet.
    pub fn has_void_data(&self) -> bool {
        self.void > Epoch(0) && !self.away
    }
    /// Whether the others go on as if it were gone for good.
    pub fn is_given_up(&self) -> bool {
        self.leaving && self.refilling
    }
}

/// A member that has left. Neither its number nor its store comes back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Former {
    /// The number that it had.
    pub id: MemberId,
    /// The random number of its data dir.
    pub store: u64,
    /// Where peers reached it: should it come back, it is told there.
    pub peer: String,
}

/// The cluster has taken note that a member runs on an old copy of its folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PutBack {
    /// The member.
    pub member: MemberId,
    /// The random number of the start in which it noticed that.
    pub start: u64,
    /// The epoch that took note.
    pub epoch: Epoch,
}
