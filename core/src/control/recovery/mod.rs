//! Recovery: notices old copies of data folders and forked clusters, and begins a cluster from what is left.
//!
//! - `first_start` says whether a node without a cluster may begin one.
//! - `folder_check` finds out whether this node runs on an old copy of its folder, by the record in `starts`.
//! - `introductions` finds out who runs at the address of a silent member.
//! - `conflicts` keeps the nodes that contradict this one.
//! - `loss` says what is at stake when an operator accepts the loss of data.
//! - `founding` begins a cluster from surviving members, and `restored` from a backup.
//!
//! `recovery` knows no keys and no ballots, and it repairs no data: the shards do that.

pub mod conflicts;
pub mod first_start;
pub mod folder_check;
pub mod founding;
pub mod introductions;
pub mod loss;
#[cfg(feature = "std")]
pub mod restored;
pub mod starts;
