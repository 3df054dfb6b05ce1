//! Shared types that every layer uses: ids, time, hashes, byte codecs, random streams, trace events, sabotage switches.
//!
//! `base` knows nothing of keys, nodes or disks. Everything here is a value without behaviour over time. Read `ids` and
//! `time` first: their types are in nearly every signature of core.

mod ids;
mod time;

mod codec;
pub(crate) mod filter;
mod format;
mod glob;
mod hash;
mod hex;
mod random;

mod kept;
pub mod trace;

mod keys;
mod map;
mod order;
mod page;

pub mod sabotage;
#[cfg(test)]
pub(crate) mod tests;

pub use alloc::collections::{BTreeMap, BTreeSet};
pub use codec::{DecodeError, Reader, Writer, varint_len};
pub(crate) use filter::Filter;
pub use format::{Format, TooNew};
pub use glob::{glob_matches, glob_matches_charged};
pub use hash::{checksum, checksum_seeded, hash_key, hash_tag, hash128};
pub use hex::{from_hex, to_hex};
pub use ids::{Epoch, KeyspaceId, MemberId, Members, PartitionId, ShardIndex, Slot};
pub use kept::{KEPT_SLOT_COUNT, Kept};
pub(crate) use keys::{compare, key_prefix};
pub use map::{VecMap, VecSet};
pub use order::Order;
pub use page::{PageWriter, RecordPage};
pub use random::Random;
pub use sabotage::{Bug, Sabotage};
pub use time::{Micros, Now};
