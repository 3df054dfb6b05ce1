//! The hash ring: maps keys to slots, slots to partitions, and partitions to their owners.
//!
//! `ring` knows no values, no clocks and no sockets. A [`View`] carries liveness, but it is never judged here. Read
//! `slot`, `topology` and `view` first; `claim` and `placement` then say how partitions are shared out.
//! `placement`, `extension`, `settings`, `libraries`, `sharding`, `ancestry`, `fence`, `zones`, `disk_use`, `cluster_view` and
//! `slot_map` are wiring between the control plane and the shards, and no part of the crate's stable interface.

mod slot;
mod topology;
mod view;

mod ancestry;
mod claim;
mod cluster_view;
mod disk_use;
mod extension;
#[doc(hidden)]
pub mod fence;
mod libraries;
mod placement;
mod report;
mod settings;
mod sharding;
mod slot_map;
#[doc(hidden)]
pub mod zones;

#[cfg(test)]
pub(crate) mod fixture;

#[doc(hidden)]
pub use ancestry::{Ancestor, Ancestry};
#[doc(hidden)]
pub use claim::members_served;
pub use claim::{Claim, ClaimReport, Claimants, Share, claim};
#[doc(hidden)]
pub use cluster_view::{
    CLOCK_TOLERANCE_MS, ClusterView, Comparison, Conflict, ConflictKind, Folder, RefillStatus, RefillWait,
    wall_offset_ms,
};
#[doc(hidden)]
pub use disk_use::{DiskSpace, DiskUse, Disks, LARGE_COUNT_MAX, ShardUse, Stop};
#[doc(hidden)]
pub use extension::{Extension, PutBack, WaitingMove};
#[doc(hidden)]
pub use libraries::{Function, LIBRARY_BYTES_MAX, Libraries, Library, LibraryChange, LibraryError};
#[doc(hidden)]
pub use placement::{Placement, TOKEN_COUNT_DEFAULT, TOKEN_COUNT_MAX};
pub use report::Report;
#[doc(hidden)]
pub use settings::{CacheLimits, EvictionPolicy, Settings};
#[doc(hidden)]
pub use sharding::{
    Attempt, Sharding, ShardingRequest, Stage, StopReason, Transition, source_of, target_of, targets_of,
};
pub use slot::{SLOT_COUNT, partition_of, partition_of_key, slot_of};
#[doc(hidden)]
pub use slot::{SameSlot, is_of_slot};
#[doc(hidden)]
pub use slot_map::{ClusterNode, SlotMap};
pub use topology::{
    Durability, Former, Keyspace, Member, Mode, PARTITION_COUNT_MAX, PARTITION_COUNT_MIN, PartitionState,
    Topology, TopologyError, VOTER_COUNT_MAX,
};
pub use view::{Liveness, View};
