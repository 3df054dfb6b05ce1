//! The hash ring: maps keys to slots, slots to partitions, and partitions to their owners.
//!
//! `ring` knows no values, no clocks and no sockets. A [`View`] carries liveness, but it is never judged here. Read
//! `slot`, `topology` and `view` first; `claim` and `placement` then say how partitions are shared out. The other
//! files each hold one part of a topology or of a view.

mod slot;
mod topology;
mod view;

mod ancestry;
mod claim;
mod disk_use;
pub mod fence;
mod findings;
mod keyspace;
mod libraries;
mod member;
mod partition;
mod placement;
mod report;
mod settings;
mod sharding;
mod slot_map;
pub mod zones;

#[cfg(test)]
pub(crate) mod fixture;

pub use ancestry::{Ancestor, Ancestry};
pub use claim::{Claim, ClaimReport, Claimants, Share, claim, members_served};
pub use disk_use::{DiskSpace, DiskUse, Disks, LARGE_COUNT_MAX, ShardUse, Stop};
pub use findings::{Comparison, Conflict, ConflictKind, Folder, Goal, RefillStatus, RefillWait};
pub use keyspace::{Durability, Keyspace, Mode};
pub use libraries::{Function, LIBRARY_BYTES_MAX, Libraries, Library, LibraryChange, LibraryError};
pub use member::{Former, Member, PutBack};
pub use partition::{PartitionState, WaitingMove};
pub use placement::{Placement, TOKEN_COUNT_DEFAULT, TOKEN_COUNT_MAX};
pub use report::Report;
pub use settings::{CacheLimits, EvictionPolicy, Settings};
pub use sharding::{
    Attempt, Sharding, ShardingRequest, Stage, StopReason, Transition, source_of, target_of, targets_of,
};
pub use slot::{SLOT_COUNT, SameSlot, is_of_slot, partition_of, partition_of_key, slot_of};
pub use slot_map::{ClusterNode, SlotMap};
pub use topology::{PARTITION_COUNT_MAX, PARTITION_COUNT_MIN, Topology, TopologyError, VOTER_COUNT_MAX};
pub use view::{CLOCK_TOLERANCE_MS, Liveness, View, wall_offset_ms};
