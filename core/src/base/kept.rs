//! State of a node's control plane that must survive a restart.
//!
//! The type is here because `control` makes this state and `data` stores it, and neither layer knows the other.

use bytes::Bytes;

/// Slots of what the control plane of a node must not forget: each holds the latest bytes persisted under it.
pub const KEPT_SLOT_COUNT: u8 = 6;

/// What an earlier life of the control plane persisted, by slot.
pub type Kept = [Option<Bytes>; KEPT_SLOT_COUNT as usize];
