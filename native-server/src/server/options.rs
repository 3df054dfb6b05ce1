//! The flags of `kvorum server`. They are checked before anything is written, and a mistake is reported with what to
//! give instead.

use super::advertise::{self, Advertise};
use super::given::Given;
use crate::host::certificates::{Certificates, TlsOptions};
use crate::host::tuning::Tunables;
use crate::host::unusable::Unusable;
use crate::shared::access::{Access, Password, PasswordSource};
use clap::{Args, ValueEnum};
use kvorum_core::base::ShardIndex;
use kvorum_core::command::AllowSplit;
use kvorum_core::control::{Birth, KEYSPACE_COUNT_MAX, Start};
use kvorum_core::ring::{
    Durability, Mode, PARTITION_COUNT_MAX, PARTITION_COUNT_MIN, Placement, TOKEN_COUNT_DEFAULT,
    TOKEN_COUNT_MAX,
};
use kvorum_core::value::{STEP_BYTES_MAX, STEP_BYTES_MIN};
use kvorum_core::version::Resolve;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

/// Smallest `--disk-max`.
const DISK_BYTES_MIN: u64 = 8 << 20;

/// Flags of `kvorum server`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
Examples:
  Begin or resume a node in ./kvorum-data:
    kvorum server
  A second node on the same machine:
    kvorum server --data kvorum-data-2 --name n2 --join 127.0.0.1:7381 \\
      --listen 127.0.0.1:7389 --admin 127.0.0.1:7390 --peer 127.0.0.1:7391
  The first node of a Dynamo cluster, in a folder of your choice:
    kvorum server --data dynamo/n1 --name n1 --bootstrap --mode available
An empty folder begins a cluster without --bootstrap only if the node is given none of --data, --name,
--join, --advertise, a peer port beyond loopback, and certificates.

To restart a node, use the same command. --bootstrap and --join are ignored then. A flag that is set
at --bootstrap and differs from the cluster's is ignored too, with a warning in the log.

The variable KVORUM_PASSWORD sets the password of the user `default`, in place of --password-file.

Exit status: 0 stopped by SIGTERM or SIGINT, or drained; 1 a fatal error; 2 a mistake in the flags.")]
pub struct ServerOptions {
    /// TOML file with settings, named like the flags. Flags and KVORUM_* environment variables override the file
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data folder of this node; created if it does not exist
    #[arg(long, value_name = "DIR", default_value = "kvorum-data")]
    pub data: PathBuf,
    /// Address for Redis clients (RESP2 and RESP3)
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7379")]
    pub listen: String,
    /// Address for HTTP: health, metrics, status, the page and the command line
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7380")]
    pub admin: String,
    /// Address for other nodes
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7381")]
    pub peer: String,
    /// Address for clients of Redis Cluster, in a cluster of --mode strong. The port after it is opened too, as this node's replica
    #[arg(long, value_name = "ADDR")]
    pub listen_cluster: Option<String>,
    /// Address at which this node answers as a Redis Sentinel, so that clients find another node when theirs fails
    #[arg(long, value_name = "ADDR")]
    pub listen_sentinel: Option<String>,
    /// Name of the master that clients ask the Sentinel port for; the same on all nodes
    #[arg(long, value_name = "NAME", default_value = "mymaster", value_parser = sentinel_name)]
    pub sentinel_name: String,
    /// Host to announce to nodes and clients instead of the listen addresses. A port, if given, is announced to clients
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Advertise::parse)]
    pub advertise: Option<Advertise>,
    /// Another name of the admin port, such as that of a proxy; may be repeated
    #[arg(long, value_name = "NAME[:PORT]")]
    pub admin_name: Vec<String>,
    /// Name of this node, unique in its cluster. By default the name that the data folder knows, or else that of the host. A
    /// new node that may join a cluster needs one
    #[arg(long)]
    pub name: Option<String>,
    /// Zone of this node, such as its rack or availability zone; the copies of a key go to different zones. Applied at each start
    #[arg(long, value_name = "NAME", value_parser = zone)]
    pub zone: Option<String>,
    /// Create a new cluster
    #[arg(long, conflicts_with = "join")]
    pub bootstrap: bool,
    /// Create a new cluster once the nodes at all these peer addresses have answered that they are empty; if one of them is a
    /// member, join its cluster. Repeat it for each other node, and start those with --join
    #[arg(long, value_name = "PEER_ADDR", value_delimiter = ',', conflicts_with_all = ["bootstrap", "join"])]
    pub bootstrap_with: Vec<String>,
    /// Join the cluster of the node with this peer address; retries until it answers
    #[arg(long, value_name = "PEER_ADDR")]
    pub join: Option<String>,
    /// Replicas of each key (set at --bootstrap; cannot be changed)
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=15))]
    pub n: u8,
    /// Answers that a read of an available database 0 waits for (set at --bootstrap; change it with `kvorum keyspace alter`)
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=15))]
    pub r: u8,
    /// Acknowledgements that a write to an available database 0 waits for (set at --bootstrap; change it with `kvorum keyspace alter`)
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=15))]
    pub w: u8,
    /// Partitions over which the keys are spread, a power of two from 64 to 16384. With --mode available the
    /// default is 1024 (set at --bootstrap; cannot be changed)
    #[arg(long, default_value_t = 128, default_value_if("mode", "available", "1024"))]
    pub partitions: u16,
    /// How the owners of partitions are chosen (set at --bootstrap; cannot be changed)
    #[arg(long, default_value = "balanced")]
    pub placement: PlacementFlag,
    /// With --placement ring: the virtual nodes of each member, from 1 to 1024 (set at --bootstrap; cannot be changed) [default: 128]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=i64::from(TOKEN_COUNT_MAX)))]
    pub tokens: Option<u16>,
    /// How concurrent writes to an available database 0 are resolved (set at --bootstrap; cannot be changed)
    #[arg(long, default_value = "lww")]
    pub resolve: ResolveFlag,
    /// Which databases the cluster begins with. With --r, --w or --resolve the default is `available` (set at --bootstrap; cannot
    /// be changed)
    #[arg(long, default_value = "redis")]
    pub mode: ModeFlag,
    /// With --mode strong: all keys of database 0 share one journal, so any transaction or script is atomic. Its data must fit one node
    /// (set at --bootstrap; `kvorum keyspace shard 0` spreads it over all nodes later)
    #[arg(long)]
    pub single: bool,
    /// When a replica acknowledges a write to database 0, or with --mode redis to any database (set at --bootstrap; change it with `kvorum keyspace alter`)
    #[arg(long, default_value = "always")]
    pub durability: DurabilityFlag,
    /// Shards of this node, each with a data thread: a power of two up to 16. By default one for every 4 cores or every 256M of
    /// --memory, whichever gives fewer (set when the data folder is created; change it with `kvorum reshard`)
    #[arg(long, value_name = "K")]
    pub shards: Option<u8>,
    /// Memory for memtables, block caches and the row cache: bytes, or with K, M, G. Client buffers get half as much on top.
    /// By default an eighth of what the machine or the container has, at least 256M, but at most a quarter
    #[arg(long, value_parser = |text: &str| at_least(super::memory::BYTES_MIN, text), value_name = "BYTES")]
    pub memory: Option<u64>,
    /// Maximum disk space for the data folder: bytes, or with K, M, G. Writes that add data are refused before it is reached, as on a
    /// full disk. By default the whole disk
    #[arg(long, value_parser = |text: &str| at_least(DISK_BYTES_MIN, text), value_name = "BYTES")]
    pub disk_max: Option<u64>,
    /// Maximum number of client connections
    #[arg(long, default_value_t = 10_000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_connections: u32,
    /// Milliseconds until a client is told that too few replicas have answered; keep it below the client's timeout
    #[arg(long, default_value_t = 900, value_name = "MS", value_parser = clap::value_parser!(u32).range(Tunables::REQUEST_TIME_MS))]
    pub request_time: u32,
    /// Milliseconds of CPU time that a command, transaction or script on strong keys may take. Beyond that all of it is taken back
    #[arg(long, default_value_t = 20_000, value_name = "MS", value_parser = clap::value_parser!(u32).range(Tunables::TRANSACTION_TIME_MS))]
    pub transaction_time: u32,
    /// Most bytes that a command, transaction or script on strong keys may write: 17M to 64M. By default a quarter of --memory
    #[arg(long, value_parser = step_max, value_name = "BYTES")]
    pub step_max: Option<u64>,
    /// Databases in which a MULTI, MSET, DEL or RENAME that cannot be one atomic step is done in parts instead of being refused: their
    /// numbers with commas, `all` or `none`. Other clients can then see it half done, and a failure can leave it so. Give all nodes
    /// the same value. It has no effect at --listen-cluster
    #[arg(long, default_value = "none", value_name = "DATABASES")]
    pub allow_split: AllowSplit,
    /// Commands that take at least this many microseconds go into the slow log; -1 turns it off
    #[arg(long, default_value_t = 10_000, value_name = "MICROSECONDS", allow_negative_numbers = true,
        value_parser = clap::value_parser!(i64).range(Tunables::SLOW_US))]
    pub slowlog_log_slower_than: i64,
    /// Maximum number of entries in the slow log
    #[arg(long, default_value_t = 128, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(Tunables::SLOW_COUNT))]
    pub slowlog_max_len: u32,
    /// How long a node may be down before the others stop waiting for it; they refill its data when it returns. A number with
    /// s, m, h or d, or `never`. The shortest time of all running nodes counts
    #[arg(long, default_value = "1d", value_parser = AwayMax::parse, value_name = "TIME")]
    pub away_max: AwayMax,
    /// Log level: error, warn, info, debug or trace
    #[arg(long, default_value = "info", value_name = "LEVEL")]
    pub log: tracing::Level,
    /// Format of the log
    #[arg(long, default_value = "text", value_name = "FORMAT")]
    pub log_format: crate::host::log::Format,
    /// Certificates.
    #[command(flatten)]
    pub tls: TlsOptions,
    /// Additional address for Redis clients, without TLS
    #[arg(long, value_name = "ADDR", requires = "tls")]
    pub listen_plain: Option<String>,
    /// File with the password of the user `default`, which clients, the command line and the page have to give. The variable
    /// KVORUM_PASSWORD can hold the password instead
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// The value of `KVORUM_PASSWORD`. It has no flag, because all accounts can read the flags of a process.
    #[arg(skip)]
    pub password: Option<Password>,
    /// Give the user `default` all rights on this node, overriding ACL SETUSER; use it after losing a password
    #[arg(long)]
    pub unlock_default_user: bool,
    /// Allow addresses other than loopback without a password or, between nodes, without certificates
    #[arg(long)]
    pub insecure_without_auth: bool,
    /// Which of all these were given, and where.
    #[arg(skip)]
    pub given: Given,
}

/// `--away-max`: `None` for never.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AwayMax(pub Option<Duration>);

impl AwayMax {
    fn parse(text: &str) -> Result<AwayMax, String> {
        time_of(text).map(AwayMax)
    }
}

/// A span of time as people write it; `None` for `never`.
pub fn time_of(text: &str) -> Result<Option<Duration>, String> {
    let wrong = || "expected a positive number followed by s, m, h or d, or `never`".to_owned();
    if text == "never" {
        return Ok(None);
    }
    let (digits, unit) = text.split_at(text.len() - text.chars().last().map_or(0, char::len_utf8));
    let seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => return Err(wrong()),
    };
    let number: u32 = digits.parse().ok().filter(|number| *number > 0).ok_or_else(wrong)?;
    Ok(Some(Duration::from_secs(u64::from(number) * seconds)))
}

/// `--resolve`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ResolveFlag {
    /// The write with the greatest timestamp wins
    Lww,
    /// All are kept until a later write supersedes them
    Siblings,
}

/// `--placement`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlacementFlag {
    /// A table gives each member an even share
    Balanced,
    /// Consistent hashing: the owners are the first N members clockwise on a ring of tokens
    Ring,
}

/// `--mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ModeFlag {
    /// Sharded. In database 0 a write succeeds on any W reachable nodes, and conflicts are resolved later; database 1 is strong
    Available,
    /// Sharded. Databases 0 and 1 are linearizable; each request needs a majority of the key's owners
    Strong,
    /// One replicated Redis: 16 databases, each strong and single. Programs need only its address
    Redis,
}

impl ModeFlag {
    /// The value of the flag.
    pub fn name(self) -> &'static str {
        match self {
            ModeFlag::Available => "available",
            ModeFlag::Strong => "strong",
            ModeFlag::Redis => "redis",
        }
    }
}

/// `--durability`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum DurabilityFlag {
    /// After its log is synced
    Always,
    /// After its log is written; synced every second
    Interval,
    /// After its log is written; not synced
    Memory,
}

/// A size as people write it.
pub fn bytes_of(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit = text[digits.len()..].to_ascii_lowercase();
    let shift = match unit.trim_end_matches("ib").trim_end_matches('b') {
        "" => 0,
        "k" => 10,
        "m" => 20,
        "g" => 30,
        _ => return Err("expected a number of bytes, optionally followed by K, M or G".into()),
    };
    let number: u64 =
        digits.parse().map_err(|_| "expected a number of bytes, optionally followed by K, M or G")?;
    number.checked_mul(1 << shift).ok_or_else(|| "too many bytes".into())
}

/// Parses a size with a minimum. The parser checks it so that `kvorum config show` refuses what the server would.
fn at_least(bytes_min: u64, text: &str) -> Result<u64, String> {
    let bytes = bytes_of(text)?;
    if bytes < bytes_min { Err(format!("must be at least {}M", bytes_min >> 20)) } else { Ok(bytes) }
}

/// `--step-max`.
fn step_max(text: &str) -> Result<u64, String> {
    let bytes = at_least(STEP_BYTES_MIN, text)?;
    if bytes > STEP_BYTES_MAX { Err(format!("must be at most {}M", STEP_BYTES_MAX >> 20)) } else { Ok(bytes) }
}

fn is_node_name(text: &str) -> bool {
    (1..=64).contains(&text.len()) && !text.chars().any(|c| c.is_control() || c == ' ')
}

/// `--zone`.
fn zone(text: &str) -> Result<String, String> {
    let is_name = (1..=64).contains(&text.len()) && !text.chars().any(char::is_control);
    is_name.then(|| text.to_owned()).ok_or_else(|| "expected a name of 1 to 64 bytes".into())
}

/// `--sentinel-name`.
fn sentinel_name(text: &str) -> Result<String, String> {
    let is_name = (1..=64).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    is_name.then(|| text.to_owned()).ok_or_else(|| "expected 1 to 64 letters, digits, `.`, `-` or `_`".into())
}

/// The address of a flag, looked up.
fn address_of(flag: &str, text: &str) -> Result<SocketAddr, Unusable> {
    if let Some(port) = text.strip_prefix("*:").and_then(|port| port.parse().ok()) {
        return Ok(SocketAddr::new(advertise::everywhere(&advertise::own_addresses()), port));
    }
    let mut found = text.to_socket_addrs().map_err(|error| Unusable {
        message: format!("--{flag} {text}: {error}; give it as HOST:PORT, for example 127.0.0.1:7379"),
        may_pass: error.kind() != std::io::ErrorKind::InvalidInput,
    })?;
    let message = format!("--{flag} {text}: the name does not resolve to an address");
    found.next().ok_or(Unusable { message, may_pass: true })
}

/// The addresses to listen on.
#[derive(Debug, Clone, Copy)]
pub struct Addresses {
    /// Clients.
    pub listen: SocketAddr,
    /// Clients without TLS, if others have it.
    pub plain: Option<SocketAddr>,
    /// Clients of Redis Cluster: the master's port. The next one is the replica's.
    pub cluster: Option<SocketAddr>,
    /// Clients that look for a node.
    pub sentinel: Option<SocketAddr>,
    /// Admin HTTP.
    pub admin: SocketAddr,
    /// Peers.
    pub peer: SocketAddr,
}

/// The address of the replica whose master has that one. The last port has none.
pub fn replica_address(master: SocketAddr) -> Option<SocketAddr> {
    Some(SocketAddr::new(master.ip(), master.port().checked_add(1)?))
}

impl ServerOptions {
    /// `--memory`, or its default.
    pub fn memory_bytes(&self) -> u64 {
        self.memory.unwrap_or_else(super::memory::default_bytes)
    }
    /// `--step-max`, or its default. A step is in memory several times while it is decided.
    pub fn step_bytes_max(&self) -> u64 {
        self.step_max.unwrap_or_else(|| (self.memory_bytes() / 4).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX))
    }
    /// `--shards`, or its default: for a new data folder.
    pub fn shard_count(&self) -> u8 {
        self.shards.unwrap_or_else(|| super::shard_count::default_for(self.memory_bytes()))
    }
    /// The settings that can change while the node runs.
    pub fn tunables(&self) -> Tunables {
        Tunables {
            log: self.log,
            connections_max: self.max_connections,
            request_time_ms: self.request_time,
            transaction_time_ms: self.transaction_time,
            allow_split: self.allow_split,
            slow_us: self.slowlog_log_slower_than,
            slow_count_max: self.slowlog_max_len,
            encodings: Default::default(),
            given_mode: self.given.value("mode").map(|_| self.mode.name()),
        }
    }
    /// Finds what would make a start fail, without opening a port or the data folder.
    pub fn check_ahead(&self) -> Result<(), String> {
        let addresses = self.check(self.addresses()?)?;
        self.check_seed(addresses)?;
        let Addresses { listen, plain, cluster, sentinel, admin, peer } = addresses;
        let replica = cluster.filter(|master| master.port() != 0).and_then(replica_address);
        let mut seen = std::collections::BTreeSet::new();
        let mut all = [listen, admin, peer]
            .into_iter()
            .chain([plain, cluster, replica, sentinel].into_iter().flatten());
        if let Some(twice) = all.find(|address| address.port() != 0 && !seen.insert(*address)) {
            return Err(format!("{twice} is given twice: each port needs an address of its own"));
        }
        if self.data.is_file() {
            return Err(format!("--data {} is a file, not a folder", self.data.display()));
        }
        if self.data.try_exists().is_ok_and(|exists| !exists) {
            if !self.has_start() && !self.is_bare(addresses) {
                return Err("a new data folder needs --bootstrap or --join".into());
            }
            self.name_or_default(None)?;
        }
        Ok(self.secrets().map(drop)?)
    }
    /// Reads the password and the certificates.
    pub fn secrets(&self) -> Result<(Access, Certificates), Unusable> {
        let variable = self.password.clone().map(PasswordSource::Variable);
        let source = self.password_file.clone().map(PasswordSource::File).or(variable);
        let access = Access::read(source, self.unlock_default_user)?;
        Ok((access, Certificates::read(&self.tls)?))
    }
    /// Looks up the addresses to listen on.
    pub fn addresses(&self) -> Result<Addresses, Unusable> {
        Ok(Addresses {
            listen: address_of("listen", &self.listen)?,
            plain: self.listen_plain.as_ref().map(|plain| address_of("listen-plain", plain)).transpose()?,
            cluster: self
                .listen_cluster
                .as_ref()
                .map(|text| address_of("listen-cluster", text))
                .transpose()?,
            sentinel: self
                .listen_sentinel
                .as_ref()
                .map(|text| address_of("listen-sentinel", text))
                .transpose()?,
            admin: address_of("admin", &self.admin)?,
            peer: address_of("peer", &self.peer)?,
        })
    }
    /// What does not fit, in one sentence with what to do.
    pub fn check(&self, addresses: Addresses) -> Result<Addresses, String> {
        if self.single && self.mode == ModeFlag::Available {
            return Err("only a strong database can be single: give --mode strong with --single".into());
        }
        if let Some(last) = addresses.cluster.filter(|master| replica_address(*master).is_none()) {
            return Err(format!(
                "--listen-cluster {last}: the port after it is needed too; give a lower one"
            ));
        }
        if self.tokens.is_some() && self.placement != PlacementFlag::Ring {
            return Err("only the ring has tokens: give --placement ring with --tokens".into());
        }
        if self.mode == ModeFlag::Redis && self.resolve == ResolveFlag::Siblings {
            return Err("with --mode redis each key has one value: leave --resolve out".into());
        }
        if let Some((flag, address, guard)) =
            self.unguarded_port(addresses).filter(|_| !self.insecure_without_auth)
        {
            return Err(format!(
                "--{flag} {address} can be reached from other machines without authentication: give {guard}, listen on \
                 127.0.0.1, or use --insecure-without-auth on a trusted network"
            ));
        }
        if !self.partitions.is_power_of_two()
            || !(PARTITION_COUNT_MIN..=PARTITION_COUNT_MAX).contains(&self.partitions)
        {
            return Err(format!("--partitions {}: must be a power of two from 64 to 16384", self.partitions));
        }
        let shards = self.shards.unwrap_or(1);
        if !shards.is_power_of_two() || shards > ShardIndex::COUNT_MAX {
            return Err(format!("--shards {shards}: must be a power of two up to {}", ShardIndex::COUNT_MAX));
        }
        // A strong database waits for a majority, whatever the defaults of these flags are.
        let counts = |flag| self.mode == ModeFlag::Available || self.given.value(flag).is_some();
        if (counts("r") && self.r > self.n) || (counts("w") && self.w > self.n) {
            return Err(format!(
                "--r {} and --w {} can be at most --n {}, the number of replicas",
                self.r, self.w, self.n
            ));
        }
        if self.name.as_deref().is_some_and(|name| !is_node_name(name)) {
            return Err("--name must have 1 to 64 characters and no spaces".into());
        }
        for (flag, seed) in self.seeds() {
            let (host, port) = seed.rsplit_once(':').unwrap_or((seed, ""));
            if host.is_empty() || !port.parse::<u16>().is_ok_and(|port| port > 0) {
                return Err(format!(
                    "--{flag} {seed}: give the --peer address of a node of the cluster as HOST:PORT, for example \
                     127.0.0.1:7381"
                ));
            }
        }
        Ok(addresses)
    }

    /// The first port that other machines can use without authentication: its flag, its address, and the flag that would guard it.
    pub fn unguarded_port(&self, addresses: Addresses) -> Option<(&'static str, SocketAddr, &'static str)> {
        let by_password = ("--password-file or the variable KVORUM_PASSWORD", self.has_password());
        let by_certificate = ("--certs", self.tls.is_on());
        let ports = [
            ("listen", Some(addresses.listen), by_password),
            ("listen-plain", addresses.plain, by_password),
            ("listen-cluster", addresses.cluster, by_password),
            ("listen-sentinel", addresses.sentinel, by_password),
            ("admin", Some(addresses.admin), by_password),
            ("peer", Some(addresses.peer), by_certificate),
        ];
        ports.into_iter().find_map(|(flag, address, (guard, is_guarded))| {
            Some((flag, address.filter(|address| !address.ip().is_loopback() && !is_guarded)?, guard))
        })
    }

    fn has_password(&self) -> bool {
        self.password_file.is_some() || self.password.is_some()
    }

    /// Whether passwords and data go over a network as they are.
    pub fn is_readable_by_others(&self, addresses: Addresses) -> bool {
        let plain = match self.tls.is_on() {
            false => [Some(addresses.listen), Some(addresses.admin), addresses.cluster, addresses.sentinel],
            true => [addresses.plain, None, None, None],
        };
        self.has_password() && plain.iter().flatten().any(|address| !address.ip().is_loopback())
    }
    /// The peer addresses of other nodes, each with the flag that gives it.
    fn seeds(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let peers = self.bootstrap_with.iter().map(|peer| ("bootstrap-with", peer));
        self.join.iter().map(|seed| ("join", seed)).chain(peers)
    }
    /// Whether a flag says how a node with an empty folder begins.
    pub fn has_start(&self) -> bool {
        self.bootstrap || self.seeds().next().is_some()
    }
    /// Whether no setting suggests that the node is one of several, or has a volume of its own. Only then does an empty folder begin
    /// a cluster without `--bootstrap`: for any other node it may mean that the volume of a member is missing.
    pub fn is_bare(&self, addresses: Addresses) -> bool {
        !self.has_start()
            && self.given.value("data").is_none()
            && self.name.is_none()
            && self.advertise.is_none()
            && addresses.peer.ip().is_loopback()
            && !self.tls.is_on()
    }
    /// `--name`, or else the name that the data folder has `kept`, or else that of the host.
    pub fn name_or_default(&self, kept: Option<String>) -> Result<String, String> {
        if let Some(name) = self.name.clone().or(kept) {
            return Ok(name);
        }
        // A new folder under the name of a member that is down replaces that member, and the host's name may be such a name.
        if let Some((flag, _)) = self.seeds().next() {
            return Err(format!(
                "a new node with --{flag} needs --name: give a name that no member has, or the name of the member whose lost data \
                 this node replaces"
            ));
        }
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        if is_node_name(&host) {
            Ok(host)
        } else {
            Err(format!("the host name {host:?} is no name for a node: give --name and --bootstrap"))
        }
    }
    /// Whether `--join` or `--bootstrap-with` names this very node, in one sentence with what to do.
    pub fn check_seed(&self, addresses: Addresses) -> Result<(), String> {
        self.seeds().try_for_each(|seed| self.check_is_other(seed, addresses))
    }
    fn check_is_other(&self, (flag, seed): (&str, &String), addresses: Addresses) -> Result<(), String> {
        let Some((host, port)) = seed.rsplit_once(':') else {
            return Ok(());
        };
        let own = addresses.peer;
        if port.parse() != Ok(own.port()) {
            return Ok(());
        }
        let is_own = |found: SocketAddr| {
            found.ip() == own.ip() || (own.ip().is_unspecified() && found.ip().is_loopback())
        };
        // A name that cannot be looked up now may be one later, and then of another node.
        let is_me = self.advertise.as_ref().is_some_and(|advertised| advertised.host == host)
            || (host, own.port()).to_socket_addrs().is_ok_and(|mut found| found.any(is_own))
            || host.trim_matches(['[', ']']).parse().is_ok_and(|ip| is_own(SocketAddr::new(ip, own.port())));
        if is_me {
            return Err(format!(
                "--{flag} {host}:{port} is this node's own --peer address: give that of another node, or --bootstrap to \
                 create a cluster"
            ));
        }
        Ok(())
    }
    /// How the node begins, if its data dir belongs to no cluster yet; `None` if no flag says.
    pub fn start(&self, lineage: u64) -> Option<Start> {
        if let Some(seed) = &self.join {
            return Some(Start::Join { seed: seed.clone() });
        }
        self.bootstrap.then(|| Start::Bootstrap(self.birth(lineage)))
    }

    /// The cluster that these flags would create.
    pub fn birth(&self, lineage: u64) -> Birth {
        Birth {
            lineage,
            partitions: self.partitions,
            placement: match self.placement {
                PlacementFlag::Balanced => Placement::Balanced,
                PlacementFlag::Ring => Placement::with_tokens(self.tokens.unwrap_or(TOKEN_COUNT_DEFAULT)),
            },
            n: self.n,
            r: self.r,
            w: self.w,
            resolve: match self.resolve {
                ResolveFlag::Lww => Resolve::Lww,
                ResolveFlag::Siblings => Resolve::Siblings,
            },
            durability: match self.durability {
                DurabilityFlag::Always => Durability::Always,
                DurabilityFlag::Interval => Durability::Interval,
                DurabilityFlag::Memory => Durability::Memory,
            },
            mode: match self.mode {
                ModeFlag::Available => Mode::Available,
                ModeFlag::Strong | ModeFlag::Redis => Mode::Strong,
            },
            is_single: self.single,
            is_standalone: self.mode == ModeFlag::Redis,
            keyspaces: if self.mode == ModeFlag::Redis { KEYSPACE_COUNT_MAX } else { 1 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, clap::Parser)]
    struct Line {
        #[command(flatten)]
        options: ServerOptions,
    }

    fn options(flags: &[&str]) -> ServerOptions {
        use clap::Parser;
        let line = ["server", "--data", "d", "--name", "n"].iter().chain(flags);
        Line::try_parse_from(line).unwrap().options
    }

    #[test]
    fn a_node_cannot_join_itself() {
        let check = |flags: &[&str]| {
            let options = options(&[flags, &["--insecure-without-auth"]].concat());
            options.check(options.addresses()?).and_then(|addresses| options.check_seed(addresses))
        };
        for flags in [
            &["--join", "127.0.0.1:7381"][..],
            &["--join", "localhost:7381"],
            &["--join", "[::1]:7381", "--peer", "[::1]:7381"],
            &["--join", "127.0.0.1:7381", "--peer", "0.0.0.0:7381"],
            &["--join", "me.example:7381", "--advertise", "me.example"],
        ] {
            assert!(check(flags).is_err_and(|said| said.contains("own --peer address")), "{flags:?}");
        }
        for flags in [&["--join", "127.0.0.1:7391"][..], &["--join", "127.0.0.2:7381"], &["--bootstrap"]] {
            assert_eq!(check(flags), Ok(()), "{flags:?}");
        }
        for seed in ["foo", "foo:", ":7381", "foo:0", "foo:99999"] {
            assert!(check(&["--join", seed]).is_err_and(|said| said.contains("HOST:PORT")), "{seed}");
        }
    }

    #[test]
    fn a_port_for_others_is_guarded_or_said_to_be_open() {
        let check = |flags: &[&str]| {
            let options = options(&[flags, &["--join", "h:1"]].concat());
            options.check(options.addresses()?)
        };
        let (password, certs) = (&["--password-file", "p"][..], &["--certs", "c"][..]);
        let plain = [certs, &["--listen-plain", "0.0.0.0:7378"]].concat();
        for (flags, guard) in [
            (&["--listen", "0.0.0.0:7379"][..], password),
            (&["--admin", "0.0.0.0:7380"], password),
            (&["--listen-sentinel", "0.0.0.0:26379"], password),
            (&["--listen-cluster", "0.0.0.0:7382"], password),
            (&plain, password),
            (&["--peer", "0.0.0.0:7381"], certs),
        ] {
            assert!(check(flags).is_err_and(|said| said.contains(guard[0])), "{flags:?}");
            if !flags.contains(&guard[0]) {
                assert!(check(&[flags, guard].concat()).is_ok(), "{flags:?}");
            }
            assert!(check(&[flags, &["--insecure-without-auth"]].concat()).is_ok(), "{flags:?}");
        }
    }

    #[test]
    fn sizes_are_read_as_people_write_them() {
        let away = |seconds| Ok(AwayMax(Some(Duration::from_secs(seconds))));
        assert_eq!((AwayMax::parse("90s"), AwayMax::parse("2d")), (away(90), away(172_800)));
        assert_eq!(AwayMax::parse("never"), Ok(AwayMax(None)));
        assert!(["", "d", "0s", "1", "1w", "-1s", "1é"].iter().all(|text| AwayMax::parse(text).is_err()));
        assert_eq!(bytes_of("1024"), Ok(1024));
        assert_eq!(bytes_of("2k"), Ok(2048));
        assert_eq!(bytes_of("256M"), Ok(256 << 20));
        assert_eq!(bytes_of("1GiB"), Ok(1 << 30));
        assert!(bytes_of("x").is_err() && bytes_of("").is_err() && bytes_of("1T").is_err());
        assert!(bytes_of("99999999999999G").is_err());
    }
}
