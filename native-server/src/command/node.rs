//! What commands may ask about their node: its settings, its load, its view of the cluster and its clients. Commands
//! ask through the trait [`NodeFacts`], so they also work on a node that is still reading its data.

use super::client::ClientInfo;
use super::monitor::Monitors;
use super::slow_log::SlowLog;
use super::table::Row;
use crate::host::certificates::Certificates;
use crate::host::tuning::Tuning;
use crate::shared::access::Access;
use crate::shared::budget::Budget;
use crate::shared::libraries::CurrentLibraries;
use crate::shared::member_states::{MemberStates, is_one_server};
use crate::shared::pubsub::Channels;
use crate::shared::recipient::Address;
use kvorum_core::base::{KeyspaceId, Now};
use kvorum_core::command::{Interruption, Role};
use kvorum_core::data::KeyCount;
use kvorum_core::ring::View;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// What a node is given at its start.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// As `--name` says it; unique in the cluster.
    pub name: String,
    /// The random number of its data folder. A known name with another number is a node that lost its data, or a stranger.
    pub store: OnceLock<u64>,
    /// For [`NodeFacts::is_standalone`] until there is a view: what its data folder says, or else `--mode`.
    pub starts_standalone: bool,
    /// Where clients are told to reach it: host:port.
    pub listen: String,
    /// What `--listen-plain` is bound to.
    pub listen_plain: Option<SocketAddr>,
    /// With `--listen-cluster`: where clients of Redis Cluster are told to reach it, as host:port.
    pub listen_cluster: Option<String>,
    /// Set with `--listen-sentinel`.
    pub sentinel: Option<Sentinel>,
    /// Where its admin HTTP is told to be.
    pub admin: String,
    /// Other names of the admin port, as a proxy in front of it has: a host, or host:port.
    pub admin_names: Vec<String>,
    /// Where peers are told to reach it.
    pub peer: String,
    /// The path of its data folder, as `--data` says it.
    pub data_dir: String,
    /// Shards, each with a data thread. Fixed when the data folder is made.
    pub shard_count: u8,
    /// Most bytes that a transaction may write.
    pub step_bytes_max: u64,
    /// The settings that can change.
    pub tuning: Arc<Tuning>,
    /// The functions that it runs.
    pub libraries: Arc<CurrentLibraries>,
    /// Its slow commands.
    pub slow_log: Arc<SlowLog>,
    /// Its clients that have sent `MONITOR`.
    pub monitors: Arc<Monitors>,
    /// What its clients subscribe to.
    pub channels: Arc<Channels>,
    /// What the other members have told of themselves.
    pub members: Arc<MemberStates>,
    /// Budget of memtables and block caches.
    pub memory_bytes: u64,
    /// The memory that its clients share, on top of that.
    pub budget: Arc<Budget>,
    /// Who may use it.
    pub access: Access,
    /// How its connections are encrypted, if they are.
    pub certificates: Certificates,
    /// `--zone`.
    pub zone: Option<String>,
    /// When it started.
    pub since: Instant,
    /// The same in Unix seconds.
    pub started_s: u64,
}

impl NodeSettings {
    /// Whether the node is told of each change of a strong key.
    pub fn has_feed(&self) -> bool {
        self.channels.feed.is_live(self.shard_count)
    }

    /// The host and the port by which clients are told to reach the ordinary port, or one for cluster clients.
    pub fn address_for(&self, role: Option<Role>) -> (&str, u16) {
        let address = role.and(self.listen_cluster.as_ref()).unwrap_or(&self.listen);
        let (host, port) = address.rsplit_once(':').unwrap_or_default();
        (host, port.parse::<u16>().unwrap_or(0) + u16::from(role == Some(Role::Replica)))
    }

    /// The number of its data folder; 0 until that is open.
    pub fn store(&self) -> u64 {
        self.store.get().copied().unwrap_or(0)
    }
}

/// What the Sentinel port needs.
#[derive(Debug, Clone)]
pub struct Sentinel {
    /// `--sentinel-name`.
    pub name: String,
    /// Where clients are told to reach it: host:port.
    pub address: String,
    /// What its clients subscribe to. `PUBLISH` does not reach them, so no user can send them elsewhere.
    pub channels: Arc<Channels>,
}

/// The calls of a command or a subcommand.
#[derive(Debug, Clone, Copy)]
pub struct CommandStats {
    /// All that clients have sent.
    pub received: u64,
    /// Those that lacked the rights or had the wrong number of arguments.
    pub rejected: u64,
    /// The others that were answered with an error.
    pub failed: u64,
    /// Their times from arrival to answer.
    pub time_us: u64,
}

/// Numbers that change while it runs.
#[derive(Debug, Clone, Default)]
pub struct NodeLoad {
    /// Open client connections.
    pub connections: u64,
    /// Client connections since the start.
    pub connections_total: u64,
    /// Commands since the start.
    pub commands: u64,
    /// Bytes from clients.
    pub received_bytes: u64,
    /// Bytes to clients.
    pub sent_bytes: u64,
    /// Scripts that it knows.
    pub scripts: u64,
    /// About how many live keys this node holds.
    pub keys: u64,
    /// Reads that this node coordinated since the start.
    pub gets: u64,
    /// Writes that this node coordinated since the start; deletions and changes of expiry count too.
    pub puts: u64,
    /// Commands a second of late.
    pub commands_per_second: u64,
    /// Reads that found something.
    pub hits: u64,
    /// Reads that found nothing.
    pub misses: u64,
    /// Clients that were refused because there were too many.
    pub rejected: u64,
    /// About how many keys have expired since the start.
    pub expired: u64,
    /// The same for evicted keys.
    pub evicted: u64,
    /// The live keys of each keyspace, and those that have an end.
    pub keyspaces: BTreeMap<KeyspaceId, KeyCount>,
    /// The same for the slots of database 0 that the port for cluster clients calls its own.
    pub own_slots: KeyCount,
    /// An engine of this node takes no writes.
    pub is_refusing: bool,
}

/// What commands may ask about the node that runs them.
pub trait NodeFacts {
    /// What does not change.
    fn settings(&self) -> &NodeSettings;
    /// Whether it still reads its data.
    fn is_loading(&self) -> bool {
        false
    }
    /// The cluster as this node sees it; `None` before it is a member.
    fn view(&self) -> Option<&Arc<View>>;
    /// Whether clients are told that this is one Redis, and no cluster.
    fn is_standalone(&self) -> bool {
        self.view().map_or(self.settings().starts_standalone, |view| view.topology.settings.standalone)
    }
    /// Whether it has other members, which are told of its subscribers.
    fn is_one_server(&self) -> bool {
        self.view().is_some_and(|view| is_one_server(view))
    }
    /// Why clients should use another node, if they should.
    fn why_unavailable(&self) -> Option<&'static str>;
    /// Its clocks.
    fn now(&self) -> Now;
    /// The wall clock in microseconds.
    fn now_us(&self) -> u64;
    /// What changes.
    fn load(&self) -> NodeLoad;
    /// The calls of a command since the start.
    fn command_stats(&self, row: Row) -> CommandStats;
    /// Errors answered since the start, by their code.
    fn errors(&self) -> BTreeMap<String, u64>;
    /// All client connections of the node.
    fn clients(&self) -> Vec<Arc<ClientInfo>>;
    /// Closes a client's connection.
    fn kill(&self, client: &ClientInfo);
    /// Has a client look into its inbox.
    fn wake(&self, client: Address);
    /// Ends the blocking command of a client.
    fn unblock(&self, client: &ClientInfo, why: Interruption);
    /// Sets counters back (`CONFIG RESETSTAT`).
    fn reset_stats(&self);
}
