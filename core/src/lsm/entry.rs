//! Kinds of records, and the prefix and hashes by which their keys are found. All parts of the engine share them.

pub(super) use crate::base::{compare, key_prefix};

/// Values from this size on are large: they are copied as rarely as possible, have a block of their own in a table, and empty
/// buffers do not keep room for them. Small in tests, so that they come by.
pub(super) const LARGE_BYTES: usize = if cfg!(test) { 1 << 10 } else { 256 << 10 };

/// What a record says of its key. On disk: add, never change. 3 is reserved for values kept apart in value logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    /// It has this value.
    Live = 0,
    /// It has this value, which its reader takes for absent.
    Dead = 1,
    /// It has none: hides older records of the key.
    Deleted = 2,
}

impl Kind {
    pub(super) fn from_number(number: u8) -> Option<Kind> {
        match number {
            0 => Some(Kind::Live),
            1 => Some(Kind::Dead),
            2 => Some(Kind::Deleted),
            _ => None,
        }
    }
}

/// So many records are loaded ahead at once: more might be gone from the processor's caches before they are used.
pub const TOUCH_COUNT: usize = 32;

/// Loads the first cache lines of some records. The loop is short, so that their misses overlap. The number means nothing.
#[inline]
pub(super) fn touch(records: &[&[u8]]) -> u64 {
    let mut seen = 0;
    for bytes in records {
        if let Some(last) = bytes.len().checked_sub(1) {
            seen ^=
                bytes[0] ^ bytes[last.min(64)] ^ bytes[last.min(128)] ^ bytes[last.min(192)] ^ bytes[last];
        }
    }
    u64::from(seen)
}

/// Seed of [`key_hash`]. On disk (filters and tags): never change.
const KEY_HASH_SEED: u64 = 0x6b76_6f72_756d_0002;

/// The hash of an engine key, computed once for each look-up: filters and tags take their bits from it.
#[inline]
pub(super) fn key_hash(key: &[u8]) -> u64 {
    crate::base::checksum_seeded(key, KEY_HASH_SEED)
}
