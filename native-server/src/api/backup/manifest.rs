//! `manifest.json`: says what a backup holds.
//!
//! ```text
//!  { "format": 1, "checksum": "xxh3 of the text of `backup`", "backup": { … } }
//! ```
//!
//! Readers ignore fields that they do not know, so a new field needs only `#[serde(default)]`. Increase the format if a
//! restore that ignores the field would do harm. The topology has a format of its own.

use super::keys::Seal;
use base64::prelude::{BASE64_STANDARD, Engine};
use kvorum_core::backup::Entry;
use kvorum_core::base::{KeyspaceId, Reader, Writer, checksum};
use kvorum_core::data::BackedUp;
use kvorum_core::ring::{CacheLimits, Libraries, Placement, Settings, TOKEN_COUNT_MAX, Topology};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The newest one. Format 2 has collections, and format 3 their trees and chunked strings. A backup without any has
/// format 1, so that older builds can restore it. Format 4 has function libraries, or a keyspace that was single.
const FORMAT: u32 = 4;
/// Far more than the topology of the largest cluster needs.
pub(super) const MANIFEST_BYTES_MAX: u64 = 64 << 20;

/// What a backup holds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of Kvorum that wrote it.
    pub written_by: String,
    /// When it began, in Unix milliseconds, by the slowest clock among the members.
    pub began_ms: u64,
    /// Members that could not be read for some or all of the time, with the reason.
    pub without: BTreeMap<String, String>,
    /// Partitions that may lack acknowledged writes, because the cluster had a loss that was not accepted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub at_risk: BTreeSet<u16>,
    /// A bit for each keyspace whose keys share one journal.
    #[serde(default)]
    single: u16,
    /// A bit for each keyspace that was single and is sharded, which moves some slots to another partition.
    #[serde(default, skip_serializing_if = "is_zero")]
    spread: u16,
    /// The cluster was created with `--mode redis`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    standalone: bool,
    /// The tokens of each member with `--placement ring`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tokens: Option<u16>,
    /// See [`Settings::keyspace_events`].
    #[serde(default)]
    keyspace_events: u16,
    /// The limits of the keyspaces that have any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    caches: BTreeMap<u8, CacheLimits>,
    /// The encoded function libraries in base64.
    #[serde(default, skip_serializing_if = "has_none", with = "in_base64")]
    libraries: Arc<Libraries>,
    /// How many keys each keyspace has.
    pub(super) key_counts: BTreeMap<u8, u64>,
    /// Whether any of them is a collection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_collections: bool,
    pub(super) keys: Seal,
    /// The base of the topology, in base64. A restore takes everything from it except members and owners.
    topology: String,
}

#[derive(Deserialize)]
struct Head {
    format: u32,
}

#[derive(Serialize, Deserialize)]
struct Envelope {
    format: u32,
    checksum: String,
    backup: Box<RawValue>,
}

fn is_zero(mask: &u16) -> bool {
    *mask == 0
}

fn has_none(libraries: &Arc<Libraries>) -> bool {
    libraries.all().is_empty()
}

mod in_base64 {
    use super::{Arc, BASE64_STANDARD, Deserialize, Engine, Libraries, Reader, Writer};
    use serde::de::Error;

    pub fn serialize<S: serde::Serializer>(libraries: &Arc<Libraries>, out: S) -> Result<S::Ok, S::Error> {
        let mut bytes = Vec::new();
        libraries.encode(&mut Writer(&mut bytes));
        out.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub fn deserialize<'de, D: serde::Deserializer<'de>>(text: D) -> Result<Arc<Libraries>, D::Error> {
        let bytes = BASE64_STANDARD.decode(String::deserialize(text)?).map_err(D::Error::custom)?;
        Libraries::decode(&mut Reader::new(&bytes)).map(Arc::new).map_err(D::Error::custom)
    }
}

fn checksum_of(backup: &RawValue) -> String {
    format!("{:016x}", checksum(backup.get().as_bytes()))
}

impl Manifest {
    /// The manifest of a backup that has no keys yet.
    pub fn new(topology: &Topology, began_ms: u64) -> Manifest {
        let mut bytes = Vec::new();
        topology.encode_base(&mut bytes);
        let Topology { single, spread, ref settings, .. } = *topology;
        Manifest {
            written_by: env!("CARGO_PKG_VERSION").into(),
            began_ms,
            without: BTreeMap::new(),
            at_risk: BTreeSet::new(),
            single,
            spread: spread & !single,
            standalone: settings.standalone,
            tokens: Some(settings.placement.token_count()).filter(|count| *count > 0),
            keyspace_events: settings.keyspace_events,
            caches: settings.limits.iter().map(|(id, limits)| (id.0, *limits)).collect(),
            libraries: topology.libraries.clone(),
            key_counts: topology.keyspaces.iter().map(|keyspace| (keyspace.id.0, 0)).collect(),
            has_collections: false,
            keys: Seal::default(),
            topology: BASE64_STANDARD.encode(bytes),
        }
    }
    /// Adds the fields that the manifest keeps beside the base of the topology.
    fn complete(&self, base: Topology) -> Topology {
        let Manifest { single, spread, standalone, keyspace_events, .. } = *self;
        let placement = Placement::with_tokens(self.tokens.unwrap_or(0));
        let limits = self.caches.iter().map(|(id, limits)| (KeyspaceId(*id), *limits)).collect();
        Topology {
            single,
            spread,
            settings: Settings { standalone, keyspace_events, limits, placement },
            libraries: self.libraries.clone(),
            ..base
        }
    }
    /// The keys of all keyspaces.
    pub fn key_count(&self) -> u64 {
        self.key_counts.values().fold(0, |sum, count| sum.saturating_add(*count))
    }
    /// Notes an entry that is written.
    pub(super) fn count(&mut self, entry: &Entry) {
        *self.key_counts.entry(entry.keyspace.0).or_default() += entry.key_count();
        self.has_collections |= entry.content() == BackedUp::Collection;
    }
    /// Whether it is of the backup that began with that one.
    pub(super) fn continues(&self, first: &Manifest) -> bool {
        (self.began_ms, self.complete(Topology::default()), &self.topology)
            == (first.began_ms, first.complete(Topology::default()), &first.topology)
    }
    fn format(&self) -> u32 {
        match self {
            _ if self.spread > 0 || !has_none(&self.libraries) => 4,
            Manifest { has_collections: true, .. } => 3,
            _ => 1,
        }
    }
    pub(super) fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let backup = RawValue::from_string(serde_json::to_string_pretty(self)?)?;
        serde_json::to_vec(&Envelope { format: self.format(), checksum: checksum_of(&backup), backup })
    }
    /// Reads bytes that may be anything. `Err` continues a sentence that begins with the file's name.
    pub(super) fn decode(bytes: &[u8]) -> Result<(Manifest, Topology), String> {
        fn damaged(why: impl fmt::Display) -> String {
            format!("is damaged: {why}")
        }
        let Head { format } = serde_json::from_slice(bytes).map_err(damaged)?;
        if format > FORMAT {
            return Err(format!("has format {format}, and this build reads {FORMAT}: run a newer kvorum"));
        }
        let envelope: Envelope = serde_json::from_slice(bytes).map_err(damaged)?;
        if envelope.checksum != checksum_of(&envelope.backup) {
            return Err(damaged("its checksum is wrong"));
        }
        let manifest: Manifest = serde_json::from_str(envelope.backup.get()).map_err(damaged)?;
        if format != manifest.format() && (format, manifest.format()) != (2, 3) {
            return Err(damaged("its format is wrong"));
        }
        if manifest.tokens > Some(TOKEN_COUNT_MAX) {
            return Err(damaged("it names too many tokens"));
        }
        let topology = BASE64_STANDARD.decode(&manifest.topology).map_err(damaged)?;
        match Topology::decode(&mut Reader::new(&topology)) {
            Ok(base) => {
                let topology = manifest.complete(base);
                Ok((manifest, topology))
            }
            Err(error) if error.newer().is_some() => {
                Err(format!("was written by version {}: run a newer kvorum", manifest.written_by))
            }
            Err(error) => Err(damaged(error)),
        }
    }
}

impl fmt::Display for Manifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (keyspace, count) in &self.key_counts {
            writeln!(f, "keyspace {keyspace}: {count} {}", if *count == 1 { "key" } else { "keys" })?;
        }
        if let count @ 1.. = self.libraries.all().len() {
            writeln!(f, "{count} function {}", if count == 1 { "library" } else { "libraries" })?;
        }
        let enough = if self.at_risk.is_empty() { " The other members had enough copies." } else { "" };
        for (name, why) in &self.without {
            writeln!(f, "Made without {name} ({why}).{enough}")?;
        }
        let began = crate::host::clock::utc(self.began_ms);
        let mut subject = "It has";
        if !self.at_risk.is_empty() {
            writeln!(
                f,
                "It is INCOMPLETE: the cluster had lost data. Acknowledged writes may be missing in {} of its partitions: {}.",
                self.at_risk.len(),
                ranges(&self.at_risk)
            )?;
            subject = "Any other partition has";
        }
        write!(
            f,
            "{subject} every write acknowledged before {began}. Later writes and deletions \
             may be missing."
        )
    }
}

/// Such as `1, 4-6`.
fn ranges(numbers: &BTreeSet<u16>) -> String {
    let numbers = Vec::from_iter(numbers.iter().copied());
    let range = |run: &[u16]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|a, b| a + 1 == *b).map(range).collect::<Vec<_>>().join(", ")
}
