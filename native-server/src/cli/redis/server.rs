//! One server of the source: what it says of itself, and the scan of its keys.

use super::connection::{Connection, Reply};
use super::error_reply::Cause;
use super::field_expiry::FieldExpiry;
use super::warn;
use crate::cli::loading::{Target, keys};
use bytes::Bytes;
use kvorum_core::value::Kind;

/// Keys of one `SCAN`. The source serves nobody else during it.
const SCAN_COUNT: &[u8] = b"1000";
/// Clocks that differ by less count as the same, and expiry times as equal.
pub const SKEW_MS_MAX: u64 = 2_000;

/// One server.
pub struct Server {
    pub connection: Connection,
    /// It has only a part of the keys. A node of Kvorum serves all.
    pub is_in_cluster: bool,
    pub is_kvorum: bool,
    pub is_replica: bool,
    pub field_expiry: FieldExpiry,
    /// Its `DBSIZE` at the start.
    pub key_count: Option<u64>,
    /// Those that have keys, if the user may ask.
    pub databases: Vec<u32>,
    /// The user has heard what becomes of its released entries.
    pub has_told_of_released: bool,
    /// It has listed its databases, and none has keys.
    lists_no_keys: bool,
    /// Its expiry times can be taken as they are. Otherwise a key gets the time that it has left.
    has_cluster_time: bool,
}

impl Server {
    pub fn of(mut connection: Connection, target: &Target) -> Result<Server, String> {
        let commands = [
            "HELLO 2",
            "INFO cluster",
            "INFO keyspace",
            "TIME",
            "INFO replication",
            "COMMAND INFO kv.explain",
        ];
        commands.iter().for_each(|command| connection.push(command.split(' ')));
        let [hello, cluster, keyspace, time, replication, own_command] = &connection.replies()?[..] else {
            unreachable!("each command has a reply")
        };
        if replication.line("master_link_status") == Some("down") {
            return Err(format!(
                "the source {} is a replica that has lost its master, so its keys may be old",
                connection.address
            ));
        }
        let hello = |name| hello.field(name).map(Reply::string).unwrap_or_default();
        let has_pexpiretime =
            hello("version").split('.').next().and_then(|major| major.parse().ok()) >= Some(7u32);
        let its_seconds = time.items().first().and_then(|seconds| seconds.string().parse::<u64>().ok());
        let is_same_time = its_seconds
            .is_some_and(|seconds| seconds.saturating_mul(1_000).abs_diff(target.now_ms()) < SKEW_MS_MAX);
        let is_kvorum = is_kvorum(&mut connection, own_command)?;
        let says_cluster = match (hello("mode").as_str(), cluster.line("cluster_enabled")) {
            ("", None) => !connection.ask(["CLUSTER", "SLOTS"])?.items().is_empty(),
            (mode, is_enabled) => mode == "cluster" || is_enabled == Some("1"),
        };
        Ok(Server {
            is_in_cluster: says_cluster && !is_kvorum,
            is_kvorum,
            is_replica: hello("role") == "replica" || replication.line("role") == Some("slave"),
            field_expiry: FieldExpiry::of(&mut connection, is_same_time)?,
            key_count: count_keys(&mut connection)?,
            databases: databases_in(keyspace),
            has_told_of_released: false,
            lists_no_keys: matches!(keyspace, Reply::Text(_)) && databases_in(keyspace).is_empty(),
            has_cluster_time: has_pexpiretime && is_same_time,
            connection,
        })
    }
    /// Whether it is known to have had no keys in any database at the start.
    pub fn is_empty(&self) -> bool {
        self.lists_no_keys && self.key_count == Some(0) && !self.is_kvorum
    }
    /// How many keys it has evicted; `None` if they may be of another database.
    pub fn count_evictions(&mut self) -> Result<Option<u64>, String> {
        let is_alone = databases_in(&self.connection.ask(["INFO", "keyspace"])?)
            .iter()
            .all(|number| *number == self.connection.address.database);
        let stats = self.connection.ask(["INFO", "stats"])?;
        Ok(stats.line("evicted_keys").and_then(|count| count.parse().ok()).filter(|_| is_alone))
    }
    /// Up to so many keys, some of them twice.
    pub fn random_keys(&mut self, count: usize) -> Result<impl Iterator<Item = Bytes>, String> {
        (0..count).for_each(|_| self.connection.push(["RANDOMKEY"]));
        Ok(self.connection.replies()?.into_iter().filter_map(|reply| key_in(&reply)))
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

/// `described` is its reply to `COMMAND INFO` about a command that only Kvorum has.
fn is_kvorum(connection: &mut Connection, described: &Reply) -> Result<bool, String> {
    if connection.info.fails_as(Cause::Forbidden) && described.fails_as(Cause::Forbidden) {
        // A Redis says that a command is unknown before it looks at the rights.
        let reply = connection.ask(["KV.EXPLAIN"])?;
        return Ok(reply.fails_as(Cause::Forbidden) || reply.fails_as(Cause::WrongArity));
    }
    Ok(connection.info.line("kvorum_version").is_some()
        || described.items().first().is_some_and(|command| *command != Reply::Nil))
}

/// A key or a field that is about to expire may be gone on one side.
pub fn is_expiring(end_ms: u64, now_ms: u64) -> bool {
    (1..now_ms + SKEW_MS_MAX).contains(&end_ms)
}

/// Reads a reply to `TYPE`. Kvrocks has a type of its own for the strings of `SETBIT`.
pub fn kind_named(reply: &Reply) -> Option<Kind> {
    if reply.text() == b"bitmap" { Some(Kind::String) } else { Kind::named(reply.text()) }
}

/// Reads a reply to `INFO keyspace`.
fn databases_in(info: &Reply) -> Vec<u32> {
    let number_in = |line: &str| line.strip_prefix("db")?.split_once(':')?.0.parse().ok();
    info.string().lines().filter_map(number_in).collect()
}

fn key_in(reply: &Reply) -> Option<Bytes> {
    if let Reply::Text(key) = reply { Some(key.clone()) } else { None }
}

fn count_keys(connection: &mut Connection) -> Result<Option<u64>, String> {
    Ok(match connection.ask(["DBSIZE"])? {
        // Kvrocks counts only when it is told to.
        Reply::Integer(0) if connection.info.line("kvrocks_version").is_some() => None,
        Reply::Integer(count) => u64::try_from(count).ok(),
        _ => None,
    })
}

/// A scan of one server.
pub struct Scan<'a> {
    pattern: &'a [u8],
    /// `None` after the last keys.
    cursor: Option<Bytes>,
    listed_count: u64,
}

impl Scan<'_> {
    pub fn new(pattern: &[u8]) -> Scan<'_> {
        Scan { pattern, cursor: Some("0".into()), listed_count: 0 }
    }
    /// The next keys that match.
    pub fn next(&mut self, server: &mut Server) -> Result<Option<Vec<Bytes>>, String> {
        let Some(from) = self.cursor.take() else { return Ok(None) };
        let filter: &[&[u8]] = if self.pattern == b"*" { &[] } else { &[b"MATCH", self.pattern] };
        let reply = server.connection.ask([&[b"SCAN", &from[..], b"COUNT", SCAN_COUNT], filter].concat())?;
        let [Reply::Text(next), Reply::Array(keys)] = reply.items() else {
            return Err(format!("{} cannot be scanned: {}", server.connection.address, reply.refusal()));
        };
        self.cursor = (next != "0").then(|| next.clone());
        self.listed_count += keys.len() as u64;
        Ok(Some(keys.iter().filter_map(key_in).collect()))
    }
    /// At its end: compares the number of keys that a scan of all has listed with `DBSIZE`.
    pub fn check_count(self, server: &mut Server) -> Result<Listed, String> {
        let all = Listed { is_all: true, shortfall: None };
        let Some(before) = server.key_count.filter(|_| self.pattern == b"*") else { return Ok(all) };
        let after = count_keys(&mut server.connection)?.unwrap_or(before);
        let said = format!(
            "the source {} has listed {}, but its DBSIZE was {before} before and is {after} now",
            server.connection.address,
            keys(self.listed_count)
        );
        let is_all = self.listed_count >= after;
        // The `DBSIZE` of Kvorum is an estimate, and its scan fails rather than leave keys out.
        if self.listed_count < before.min(after) && !server.is_kvorum {
            let why = "It does not list all, or keys have come and gone meanwhile";
            return Ok(Listed { is_all, shortfall: Some(format!("{said}. {why}")) });
        }
        if [before, after] != [self.listed_count; 2] {
            warn(format!("{said}. Keys have come, gone or expired meanwhile"));
        }
        Ok(Listed { is_all, ..all })
    }
}

/// What the numbers of keys say of a scan.
pub struct Listed {
    /// It has listed at least as many as there are now.
    pub is_all: bool,
    /// The message, if it has listed fewer than there were at its start and at its end.
    pub shortfall: Option<String>,
}
