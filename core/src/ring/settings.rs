//! What an operator sets for a whole cluster, and the limits of its caches. A backup and a recovery keep them.
//!
//! ```text
//!  ├ flags u8 ┼ keyspace events u16 ┼ count ┼ limits … ┼ [random u16] ┼ [tokens u16] ┤
//!  flags:   1 for standalone, 2 if the tokens of a ring follow
//!  limits:  ├ keyspace u8 ┼ bytes varint ┼ lifetime varint ┤
//!  random:  a bit for each keyspace that evicts at random. It is left out if 0 and last, as in format 3.
//! ```

use super::placement::{Placement, TOKEN_COUNT_MAX};
use crate::base::{BTreeMap, DecodeError, KeyspaceId, Reader, Writer};
use serde::{Deserialize, Serialize};

const STANDALONE: u8 = 1;
const RING: u8 = 2;

/// See the module.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// Whether clients are told that they talk to one Redis, and not to a cluster: `--mode redis`.
    pub standalone: bool,
    /// The classes of `notify-keyspace-events`, a bit each.
    pub keyspace_events: u16,
    /// Of the keyspaces that have any.
    pub limits: BTreeMap<KeyspaceId, CacheLimits>,
    /// How the owners of partitions are chosen.
    pub placement: Placement,
}

/// What makes a strong keyspace a cache. 0 is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheLimits {
    /// Above this size, keys that have an expiry are evicted.
    pub bytes_max: u64,
    /// A key that is written expires after this time at the latest.
    pub ttl_max_ms: u64,
    /// Which keys go first.
    #[serde(default)]
    pub evict: EvictionPolicy,
}

/// How a cache chooses among the keys that have an expiry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EvictionPolicy {
    /// The key that expires soonest.
    #[default]
    Soonest,
    /// Any key, whatever its lifetime.
    Random,
}

impl EvictionPolicy {
    /// The value of `--evict`.
    pub fn name(self) -> &'static str {
        match self {
            EvictionPolicy::Soonest => "soonest",
            EvictionPolicy::Random => "random",
        }
    }
}

impl Settings {
    /// The limits of a keyspace.
    #[inline]
    pub fn limits_of(&self, keyspace: KeyspaceId) -> CacheLimits {
        self.limits.get(&keyspace).copied().unwrap_or_default()
    }
    /// Replaces them.
    pub fn set_limits(&mut self, keyspace: KeyspaceId, limits: CacheLimits) {
        match limits == CacheLimits::default() {
            true => self.limits.remove(&keyspace),
            false => self.limits.insert(keyspace, limits),
        };
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let random = self.encode_limits(w);
        if random != 0 || self.placement != Placement::Balanced {
            self.encode_tail(random, w);
        }
    }

    /// Appends its bytes with none left out, so that others can follow.
    pub fn encode_whole(&self, w: &mut Writer<'_>) {
        let random = self.encode_limits(w);
        self.encode_tail(random, w);
    }

    fn encode_tail(&self, random: u16, w: &mut Writer<'_>) {
        w.u16(random);
        if let Placement::Ring(token_count) = self.placement {
            w.u16(token_count.get());
        }
    }

    /// Appends all that comes before `random`, and returns that.
    fn encode_limits(&self, w: &mut Writer<'_>) -> u16 {
        let ring = if self.placement == Placement::Balanced { 0 } else { RING };
        w.u8(if self.standalone { STANDALONE | ring } else { ring });
        w.u16(self.keyspace_events);
        w.varint(self.limits.len() as u64);
        let mut random = 0;
        for (keyspace, limits) in &self.limits {
            w.u8(keyspace.0);
            w.varint(limits.bytes_max);
            w.varint(limits.ttl_max_ms);
            random |= u16::from(limits.evict == EvictionPolicy::Random) << (keyspace.0 & 15);
        }
        random
    }

    /// Reads what [`Settings::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Settings, DecodeError> {
        let flags = r.u8()?;
        let mut settings = Settings {
            standalone: flags & STANDALONE != 0,
            keyspace_events: r.u16()?,
            ..Settings::default()
        };
        for _ in 0..r.count(3)? {
            let keyspace = KeyspaceId(r.u8()?);
            let (bytes_max, ttl_max_ms) = (r.varint()?, r.varint()?);
            settings.set_limits(keyspace, CacheLimits { bytes_max, ttl_max_ms, ..CacheLimits::default() });
        }
        let random = if r.remaining() > 0 { r.u16()? } else { 0 };
        for keyspace in (0..16).filter(|bit| random >> bit & 1 != 0).map(KeyspaceId) {
            let limits = CacheLimits { evict: EvictionPolicy::Random, ..settings.limits_of(keyspace) };
            settings.set_limits(keyspace, limits);
        }
        if flags & RING != 0 {
            settings.placement = match r.u16()? {
                token_count @ 1..=TOKEN_COUNT_MAX => Placement::with_tokens(token_count),
                _ => return Err(r.error("1 to 1024 tokens")),
            };
        }
        Ok(settings)
    }
}
