//! `kvorum keyspace`: shows the keyspaces, makes one, and changes what can change of one. It stays until that is decided, and
//! until what was written before is safe under the new settings. It can be interrupted and repeated at any time.

use super::client::{Answer, Client};
use super::exit::{complain, say};
use super::follow::Witnesses;
use super::options::AdminOptions;
use super::shard::{self, ShardOptions};
use super::status::{columns, stage_of};
use crate::api::status::{Keyspace, Status};
use crate::server::{bytes_of, time_of};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use kvorum_core::ring::{CacheLimits, EvictionPolicy};
use serde::Deserialize;

/// What `kvorum keyspace` does.
#[derive(Debug, Subcommand)]
pub enum KeyspaceCommand {
    /// List the databases with their settings and sizes
    List {
        #[command(flatten)]
        admin: AdminOptions,
    },
    /// Create a database
    Create {
        /// Number of the database, as in SELECT: 2 to 15. Databases 0 and 1 always exist
        number: u8,
        /// Consistency mode; cannot be changed later. `available`: a write succeeds on any W reachable nodes, and conflicts are
        /// resolved later. `strong`: linearizable; each request needs a majority of the key's owners
        #[arg(long, value_parser = ["available", "strong"], default_value = "available")]
        mode: String,
        /// With --mode strong: all keys share one journal, so any transaction or script is atomic, as in one Redis. Its data must fit
        /// one node, and one thread runs it. `kvorum keyspace shard` spreads it over all nodes later
        #[arg(long)]
        single: bool,
        /// How concurrent writes are resolved: the latest wins, or all are kept. Cannot be changed later
        #[arg(long, value_parser = ["lww", "siblings"], default_value = "lww")]
        resolve: String,
        #[command(flatten)]
        settings: Settings,
        #[command(flatten)]
        admin: AdminOptions,
    },
    /// Change R, W, the durability or the limits of a database
    #[command(group = clap::ArgGroup::new("change").args(["r", "w", "durability", "max_bytes", "ttl_max", "evict"]).required(true).multiple(true))]
    Alter {
        /// Number of the database
        number: u8,
        #[command(flatten)]
        settings: Settings,
        #[command(flatten)]
        admin: AdminOptions,
    },
    /// Spread a single database over all nodes while it serves
    Shard(ShardOptions),
}

/// What can change.
#[derive(Debug, Args)]
pub struct Settings {
    /// Answers that a read waits for; in a strong database always a majority
    #[arg(long)]
    r: Option<u8>,
    /// Acknowledgements that a write waits for; in a strong database always a majority
    #[arg(long)]
    w: Option<u8>,
    /// When a replica acknowledges a write. `always`: after its log is synced. `interval`: after the log is written; it is
    /// synced every second. `memory`: after the log is written; it is not synced
    #[arg(long, value_parser = ["always", "interval", "memory"])]
    durability: Option<String>,
    /// Makes a strong database a cache of this size: bytes, or with K, M, G; 0 for no limit. Above it, keys that have an expiry are
    /// evicted, as --evict says. With nothing to evict, writes are refused
    #[arg(long, value_parser = bytes_of, value_name = "BYTES")]
    max_bytes: Option<u64>,
    /// A key that is written to a strong database expires after at most this time, and existing keys without an expiry get one.
    /// Seconds, or a number with s, m, h or d; `never` for no limit
    #[arg(long, value_parser = ttl_ms, value_name = "TIME")]
    ttl_max: Option<u64>,
    /// Which keys a full cache evicts. `random`: any that have an expiry; use it for a cache. `soonest`, the
    /// default: those that expire first, so new keys with a short lifetime do not stay
    #[arg(long, value_parser = ["random", "soonest"], value_name = "POLICY")]
    evict: Option<String>,
}

fn ttl_ms(text: &str) -> Result<u64, String> {
    match text.parse::<u32>() {
        Ok(seconds) => Ok(u64::from(seconds) * 1_000),
        Err(_) => Ok(time_of(text)?.map_or(0, |time| time.as_secs() * 1_000)),
    }
}

/// The limits that are set, as their flags take them.
pub(super) fn described(limits: CacheLimits) -> String {
    let flag = |name: &str, number: u64, units: &[(u64, &str)]| {
        let (size, unit) = units.iter().find(|(size, _)| number > 0 && number.is_multiple_of(*size))?;
        Some(format!("{name} {}{unit}", number / size))
    };
    let sizes = [(1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K"), (1, "")];
    let times = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];
    let flags = [flag("max-bytes", limits.bytes_max, &sizes), flag("ttl-max", limits.ttl_max_ms, &times)];
    let evict = (limits.evict != EvictionPolicy::default()).then(|| format!("evict {}", limits.evict.name()));
    flags.into_iter().chain([evict]).flatten().collect::<Vec<_>>().join(", ")
}

#[derive(Debug, Deserialize)]
struct Plan {
    relies_on_more: bool,
    keyspace: Keyspace,
    limits: CacheLimits,
}

impl Plan {
    fn described(&self) -> String {
        match described(self.limits) {
            limits if limits.is_empty() => self.keyspace.described(),
            limits => format!("{}, {limits}", self.keyspace.described()),
        }
    }
}

/// `kvorum keyspace`.
pub fn run(command: &KeyspaceCommand) -> u8 {
    let (said, is_change) = match command {
        KeyspaceCommand::List { admin } => (list(admin), false),
        KeyspaceCommand::Create { number, mode, single, resolve, settings, admin } => {
            let single = if *single { "&single=true" } else { "" };
            let path = format!("/keyspace?number={number}&new=true&mode={mode}&resolve={resolve}{single}");
            (change(&path, settings, admin), true)
        }
        KeyspaceCommand::Alter { number, settings, admin } => {
            (change(&format!("/keyspace?number={number}"), settings, admin), true)
        }
        KeyspaceCommand::Shard(options) => return shard::run(options),
    };
    say(said, is_change)
}

fn list(admin: &AdminOptions) -> Result<String, String> {
    let status: Status = Client::new(admin).get("/status")?.read()?;
    if status.nodes.is_empty() {
        return Err("this node is not a member of a cluster yet".into());
    }
    let limits = if status.caches.is_empty() { "" } else { "LIMITS" };
    let nodes = if status.single_databases.is_empty() { "" } else { "NODES" };
    let stage = if status.sharding.is_none() { "" } else { "SHARDING" };
    let head =
        ["KEYSPACE", "MODE", "N", "R", "W", "RESOLVE", "DURABILITY", limits, "KEYS", "BYTES", nodes, stage]
            .map(String::from);
    let row = |keyspace: &Keyspace| {
        let Keyspace { id, n, r, w, .. } = keyspace;
        let resolve = if keyspace.is_strong() { "" } else { &keyspace.resolve };
        let [id, n, r, w] = [id, n, r, w].map(u8::to_string);
        let single = if status.single_databases.contains(&keyspace.id) { ",single" } else { "" };
        let limits = status.caches.get(&keyspace.id).copied().map(described).unwrap_or_default();
        let (keys, bytes, nodes) = match status.sizes.get(&keyspace.id) {
            Some(size) => {
                let bytes = size.bytes.map_or_else(|| "-".into(), |bytes| HumanBytes(bytes).to_string());
                (size.keys.to_string(), bytes, size.nodes.join(" "))
            }
            None => ("?".into(), "?".into(), String::new()),
        };
        let (mode, durability) = (keyspace.mode.clone() + single, keyspace.durability.clone());
        let sharding = status.sharding.as_ref().filter(|sharding| sharding.keyspace == keyspace.id);
        let stage = sharding.map(stage_of).unwrap_or_default();
        [id, mode, n, r, w, resolve.into(), durability, limits, keys, bytes, nodes, stage]
    };
    Ok(columns(std::iter::once(head).chain(status.databases.iter().map(row))))
}

fn change(path: &str, settings: &Settings, admin: &AdminOptions) -> Result<String, String> {
    let mut path = path.to_owned();
    let [r, w] = [settings.r, settings.w].map(|count| count.map(u64::from));
    for (name, value) in
        [("r", r), ("w", w), ("bytes_max", settings.max_bytes), ("ttl_max_ms", settings.ttl_max)]
    {
        if let Some(value) = value {
            path += &format!("&{name}={value}");
        }
    }
    if let Some(durability) = &settings.durability {
        path += &format!("&durability={durability}");
    }
    if let Some(evict) = &settings.evict {
        path += &format!("&evict={evict}");
    }
    let witnesses = Witnesses::of(admin, "")?;
    let answer = witnesses.ask(|client| client.get(&path))?;
    // What is in the way and passes is said, and waited for.
    if answer.status != 503 {
        let plan: Plan = answer.read()?;
        if plan.relies_on_more {
            complain(
                "waiting until all replicas are in sync, because older writes may have fewer copies than the new settings need",
            );
            witnesses.wait_until_level(&path)?;
            return Ok(plan.described());
        }
    }
    witnesses.wait_until_settled(&path)?;
    let plan: Plan = witnesses.ask(|client| client.get(&path)).and_then(Answer::read)?;
    if settings.max_bytes.is_some_and(|bytes| bytes > 0)
        && settings.evict.is_none()
        && plan.limits.evict == EvictionPolicy::Soonest
    {
        complain(format!(
            "this cache evicts the keys that expire soonest, so when it is full, new keys with a short \
             lifetime do not stay. To keep them: `kvorum keyspace alter {} --evict random`",
            plan.keyspace.id
        ));
    }
    Ok(plan.described())
}
