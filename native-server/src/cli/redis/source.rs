//! The servers that hold the source's keys: one, or the masters of a cluster.

use super::connection::{Address, Connection, Reply};
use super::field_expiry::FieldExpiry;
use bytes::Bytes;
use kvorum_core::ring::slot_of;

const SLOT_COUNT: usize = 16_384;
/// Keys of one `SCAN`. The source serves nobody else during it.
const SCAN_COUNT: &str = "1000";
/// Clocks that differ by less count as the same, and expiry times as equal.
pub const SKEW_MS_MAX: u64 = 2_000;

/// One server.
pub struct Server {
    pub connection: Connection,
    pub is_in_cluster: bool,
    pub field_expiry: FieldExpiry,
    /// Its expiry times can be taken as they are. Otherwise a key gets the time that it has left.
    has_cluster_time: bool,
    is_replica: bool,
    /// The lines of `INFO keyspace`, if the user may read them.
    databases: String,
}

impl Server {
    fn of(mut connection: Connection, now_ms: u64) -> Result<Server, String> {
        connection.push(["HELLO", "2"]);
        connection.push(["INFO", "cluster"]);
        connection.push(["INFO", "keyspace"]);
        connection.push(["TIME"]);
        connection.push(["INFO", "replication"]);
        let replies = connection.replies()?;
        let text = |reply: &Reply| String::from_utf8_lossy(reply.text()).into_owned();
        let hello = |name| replies[0].field(name).map(text).unwrap_or_default();
        let (databases, own) = (text(&replies[2]), format!("db{}:", connection.address.database));
        if text(&replies[4]).contains("master_link_status:down") {
            return Err(format!(
                "the source {} is a replica that has lost its master, so its keys may be old",
                connection.address
            ));
        }
        let own = databases.lines().find(|line| line.starts_with(&own));
        let has_pexpiretime =
            hello("version").split('.').next().and_then(|major| major.parse().ok()) >= Some(7u32);
        let its_seconds = replies[3].items().first().and_then(|seconds| text(seconds).parse::<u64>().ok());
        let is_same_time =
            its_seconds.is_some_and(|seconds| seconds.saturating_mul(1_000).abs_diff(now_ms) < SKEW_MS_MAX);
        let says_cluster = hello("mode") == "cluster" || text(&replies[1]).contains("cluster_enabled:1");
        Ok(Server {
            is_in_cluster: says_cluster && connection.address.database == 0,
            field_expiry: FieldExpiry::of(&mut connection, own, is_same_time)?,
            has_cluster_time: has_pexpiretime && is_same_time,
            is_replica: hello("role") == "replica" || text(&replies[4]).contains("role:slave"),
            databases,
            connection,
        })
    }
    /// The next keys that match. `cursor` is `Some("0")` at first, and `None` after the last ones.
    pub fn scan(&mut self, cursor: &mut Option<Bytes>, pattern: &[u8]) -> Result<Vec<Bytes>, String> {
        let Some(from) = cursor.take() else { return Ok(Vec::new()) };
        let filter: &[&[u8]] = if pattern == b"*" { &[] } else { &[b"MATCH", pattern] };
        let reply =
            self.connection.ask([&[b"SCAN", &from[..], b"COUNT", SCAN_COUNT.as_bytes()], filter].concat())?;
        let [Reply::Text(next), Reply::Array(keys)] = reply.items() else {
            return Err(format!("{} cannot be scanned: {}", self.connection.address, reply.refusal()));
        };
        *cursor = (next != "0").then(|| next.clone());
        Ok(keys
            .iter()
            .filter_map(|key| if let Reply::Text(key) = key { Some(key.clone()) } else { None })
            .collect())
    }
    /// The command that tells when a key expires.
    pub fn expiry_command(&self) -> &'static [u8] {
        if self.has_cluster_time { b"PEXPIRETIME" } else { b"PTTL" }
    }
    /// Reads its reply, which came at `now_ms`: the time by the cluster's clock, 0 for never, or `None` if the key is gone.
    pub fn expiry_in(&self, reply: &Reply, now_ms: u64) -> Result<Option<u64>, String> {
        match *reply {
            Reply::Integer(-1) => Ok(Some(0)),
            Reply::Integer(..0) => Ok(None),
            Reply::Integer(ms) => {
                Ok(Some(if self.has_cluster_time { ms as u64 } else { now_ms + ms as u64 }))
            }
            _ => Err(reply.refusal()),
        }
    }
}

/// The master of each slot.
type Slots = Vec<(String, u16)>;

/// All of them.
pub struct Source {
    pub servers: Vec<Server>,
    /// Empty unless it is a cluster.
    slots: Slots,
}

impl Source {
    /// Connects to all servers. `now_ms` is the time of the cluster that is written to.
    pub fn open(address: &Address, now_ms: u64) -> Result<Source, String> {
        let began = std::time::Instant::now();
        let open = |address: &Address| {
            Server::of(Connection::open(address)?, now_ms + began.elapsed().as_millis() as u64)
        };
        let mut first = open(address)?;
        if !first.is_in_cluster {
            return Ok(Source { servers: vec![first], slots: Vec::new() });
        }
        let slots = slots_of(&mut first.connection)?;
        let masters: std::collections::BTreeSet<_> = slots.iter().cloned().collect();
        let servers = masters.into_iter().map(|(host, port)| open(&address.of_member(host, port)));
        Ok(Source { servers: servers.collect::<Result<_, _>>()?, slots })
    }
    /// The index of the server that has a key.
    pub fn server_of(&self, key: &[u8]) -> usize {
        let Some((host, port)) = self.slots.get(usize::from(slot_of(key).0)) else { return 0 };
        let is_master = |server: &Server| {
            (&server.connection.address.host, server.connection.address.port) == (host, *port)
        };
        self.servers.iter().position(is_master).unwrap_or(0)
    }
    /// Fails if slots have moved since [`Source::open`]: a scan may have missed their keys.
    pub fn check_slots(&self, address: &Address) -> Result<(), String> {
        if self.slots.is_empty() || slots_of(&mut Connection::open(address)?)? == self.slots {
            return Ok(());
        }
        Err("slots of the source have moved to other masters meanwhile".into())
    }
    /// How many keys it has, if the user may ask.
    pub fn key_count(&mut self) -> Option<u64> {
        let count = |server: &mut Server| match server.connection.ask(["DBSIZE"]) {
            Ok(Reply::Integer(count)) => u64::try_from(count).ok(),
            _ => None,
        };
        self.servers.iter_mut().map(count).sum()
    }
    /// Whether it has Kvorum's own commands.
    pub fn is_kvorum(&mut self) -> Result<bool, String> {
        let reply = self.servers[0].connection.ask(["COMMAND", "INFO", "kv.explain"])?;
        Ok(reply.items().first().is_some_and(|command| *command != Reply::Nil))
    }
    /// What the user should know before it is copied.
    pub fn notices(&self) -> Vec<String> {
        let server = &self.servers[0];
        let databases = server.databases.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':'));
        let others = databases.filter_map(|(number, _)| number.parse::<u32>().ok());
        others
            .filter(|number| *number != server.connection.address.database)
            .map(|number| format!("database {number} of the source has keys, too: an address that ends in /{number} copies those")).chain(server.is_replica.then(|| "the source is a replica, and may lack the last writes of its master".into())).collect()
    }
}

fn slots_of(connection: &mut Connection) -> Result<Slots, String> {
    let (reply, address) = (connection.ask(["CLUSTER", "SLOTS"])?, &connection.address);
    if let Reply::Error(why) = &reply {
        return Err(format!("the source {address} is a cluster, and refuses CLUSTER SLOTS: {why}"));
    }
    let mut slots = vec![None; SLOT_COUNT];
    for range in reply.items() {
        let [Reply::Integer(first), Reply::Integer(last), master, ..] = range.items() else { continue };
        let [host, Reply::Integer(port), ..] = master.items() else { continue };
        // A member that does not know its host means the one by which it was reached.
        let host = Some(String::from_utf8_lossy(host.text())).filter(|host| !host.is_empty() && host != "?");
        let master = (host.map_or_else(|| address.host.clone(), Into::into), *port as u16);
        slots.get_mut(*first as usize..=*last as usize).unwrap_or_default().fill(Some(master));
    }
    let slots: Option<Slots> = slots.into_iter().collect();
    slots.ok_or_else(|| format!("the source {address} is a cluster in which some slots have no master"))
}
