//! Hears which keys change at the source, by `CLIENT TRACKING … BCAST`, and notices when the source loses its data.
//!
//! Redis names keys and flushes without their database, and does not report `SWAPDB` or changes of consumer groups.

use super::address::Address;
use super::backlog::Backlog;
use super::connection::{Connection, Reply, Wire};
use super::error_reply::Cause;
use super::server::{Scan, Server};
use super::source::Source;
use bytes::Bytes;
use kvorum_core::base::glob_matches;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// A tracking connection is read and pinged so often.
const PING_EVERY: Duration = Duration::from_millis(20);

/// Why following does not go on.
pub enum Interruption {
    /// Changes may have been missed. A new scan makes up for that.
    Broken(String),
    /// A new scan would not help, or could delete the last copy of keys.
    Fatal(String),
}

impl From<String> for Interruption {
    fn from(why: String) -> Interruption {
        Interruption::Broken(why)
    }
}

/// What tells whether a server still has the data that it had.
pub struct Mark {
    address: Address,
    run_id: Option<String>,
    /// Sections of its `INFO`.
    info: Vec<Reply>,
}

impl Mark {
    fn of(Server { connection, .. }: &mut Server) -> Result<Mark, String> {
        ["commandstats", "keyspace", "replication"]
            .into_iter()
            .for_each(|section| connection.push(["INFO", section]));
        let info = connection.replies()?;
        Ok(Mark { address: connection.address.clone(), run_id: connection.run_id().map(Into::into), info })
    }
    fn line(&self, name: &str) -> Option<&str> {
        self.info.iter().find_map(|section| section.line(name))
    }
    fn calls(&self, command: &str) -> Option<u64> {
        let stats = self.line(&format!("cmdstat_{command}"))?;
        stats.strip_prefix("calls=")?.split(',').next()?.parse().ok().filter(|count| *count > 0)
    }
    /// Whether it counts fewer calls of any command than `before`.
    fn was_reset(&self, before: &Mark) -> bool {
        let stats = before.info[0].string();
        let mut commands = stats.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split(':').next());
        commands.any(|command| self.calls(command) < before.calls(command))
    }
    /// Fails if its data may have been replaced since `before`. With `hears_flushes`, the reports of flushes are judged instead.
    fn check_since(&self, before: &Mark, hears_flushes: bool) -> Result<(), Interruption> {
        // `CONFIG RESETSTAT` removes a count.
        let has_run = |command| self.calls(command).is_some() && self.calls(command) != before.calls(command);
        let has_changed = |name| self.line(name) != before.line(name);
        // A master also takes a new id for its first replica.
        let was_replica = self.line("role") == Some("slave") || has_run("replicaof") || has_run("slaveof");
        if has_changed("role") || (was_replica && has_changed("master_replid")) {
            Err(self.fatal("has changed its role or its master"))
        } else if has_run("swapdb") {
            Err(self.fatal("has swapped databases"))
        } else if !hears_flushes && (has_run("flushdb") || has_run("flushall")) {
            Err(self.fatal("was flushed"))
        } else {
            Ok(())
        }
    }
    /// Fails unless this server is among those of `now`, and has kept its data while it was not tracked.
    fn check_continues(&self, now: &[Mark]) -> Result<(), Interruption> {
        let database = format!("db{}", self.address.database);
        match now.iter().find(|mark| mark.address.endpoint() == self.address.endpoint()) {
            None => Err(self.fatal("has been replaced by another master")),
            Some(now) if now.run_id != self.run_id => Err(self.fatal("has restarted")),
            Some(now) if now.run_id.is_none() || now.calls("info").is_none() || now.was_reset(self) => {
                Err(self.fatal(
                    "may have restarted or been flushed: it refuses INFO, or has reset its statistics",
                ))
            }
            Some(now) if self.line(&database).is_some() && now.line(&database).is_none() => {
                Err(self.fatal("was flushed, or has lost all its keys"))
            }
            Some(now) => now.check_since(self, false),
        }
    }
    fn fatal(&self, what: &str) -> Interruption {
        Interruption::Fatal(format!("the source {} {what}", self.address))
    }
}

/// The thread that reads one server's reports. It answers a request once it has read all that came before it.
struct Listener {
    requests: Sender<()>,
    answers: Receiver<Result<(), String>>,
}

/// The tracking of all servers. Its threads end when it is dropped.
pub struct Tracking {
    pub backlog: Arc<Backlog>,
    /// Of each server, as of the last [`Tracking::confirm`].
    pub marks: Vec<Mark>,
    pattern: Vec<u8>,
    listeners: Vec<Listener>,
}

impl Tracking {
    /// Begins it. `before` are the marks of the tracking that has broken, if there was one.
    pub fn start(source: &mut Source, pattern: &[u8], before: &[Mark]) -> Result<Tracking, Interruption> {
        let (backlog, mut listeners) = (Arc::new(Backlog::default()), Vec::new());
        for (index, server) in source.servers.iter_mut().enumerate() {
            let (wire, address) = (subscribe(server, pattern)?, server.connection.address.clone());
            let ((requests, asked), (answer, answers)) = (channel(), channel());
            let mut reader =
                Reader { wire, address, index, pattern: pattern.into(), backlog: backlog.clone() };
            std::thread::spawn(move || {
                let ended = reader.run(&asked, &answer);
                answer.send(ended.map_err(|error| reader.address.failure(&error)))
            });
            listeners.push(Listener { requests, answers });
        }
        let marks: Vec<Mark> = source.servers.iter_mut().map(Mark::of).collect::<Result<_, _>>()?;
        before.iter().try_for_each(|mark| mark.check_continues(&marks))?;
        Ok(Tracking { backlog, marks, pattern: pattern.into(), listeners })
    }
    /// Proves that all changes up to now have come into the backlog, and that no server has lost its data.
    pub fn confirm(&mut self, source: &mut Source) -> Result<(), Interruption> {
        let marks: Vec<Mark> = source.servers.iter_mut().map(Mark::of).collect::<Result<_, _>>()?;
        self.read_all()?;
        for (index, server) in source.servers.iter_mut().enumerate() {
            // Kvorum reports a flush key by key.
            marks[index].check_since(&self.marks[index], !server.is_kvorum)?;
            let has_flushed = self.backlog.lock().flushed.remove(&index);
            if has_flushed && !self.has_older_key(server)? {
                return Err(marks[index].fatal("was flushed"));
            }
        }
        self.marks = marks;
        if self.backlog.lock().keys.has_overflowed {
            return Err(Interruption::Broken("more keys have changed than this command can remember".into()));
        }
        Ok(())
    }
    /// Takes the keys that have changed up to now.
    pub fn changed(&mut self, source: &mut Source) -> Result<Vec<Bytes>, Interruption> {
        loop {
            self.confirm(source)?;
            let mut reported = self.backlog.lock();
            // The keys stay until a flush is judged, for they tell what is newer than it.
            if reported.flushed.is_empty() {
                return Ok(reported.keys.take().into_keys().collect());
            }
        }
    }
    fn read_all(&self) -> Result<(), String> {
        // A thread that has ended has left its reason as an answer.
        self.listeners.iter().for_each(|listener| _ = listener.requests.send(()));
        self.listeners
            .iter()
            .try_for_each(|listener| listener.answers.recv().map_err(|error| error.to_string())?)
    }
    /// A key that has not been reported since a flush is older than it. So that flush was of another database.
    fn has_older_key(&self, server: &mut Server) -> Result<bool, String> {
        let mut scan = Scan::new(&self.pattern);
        while let Some(keys) = scan.next(server)? {
            self.read_all()?;
            if keys.iter().any(|key| !self.backlog.lock().keys.may_have(key)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Opens the connection on which a server reports.
fn subscribe(server: &mut Server, pattern: &[u8]) -> Result<Wire, String> {
    let mut connection = Connection::open(&server.connection.address)?;
    let cannot = |why: &str| {
        format!(
            "the source {} cannot report changes: {why}. Stop its writers, and import without --follow",
            server.connection.address
        )
    };
    if server.is_kvorum && connection.ask(["LLEN", ""])?.fails_as(Cause::NotStrong) {
        return Err(cannot("this keyspace is not strong"));
    }
    let prefix = pattern.split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default();
    let filter: &[&[u8]] = if prefix.is_empty() { &[] } else { &[b"PREFIX", prefix] };
    connection.push(["HELLO", "3"]);
    connection.push(["PING"]);
    connection.push([&[&b"CLIENT"[..], b"TRACKING", b"ON", b"BCAST"], filter].concat());
    if let Some(Reply::Error(why)) =
        connection.replies()?.iter().find(|reply| matches!(reply, Reply::Error(_)))
    {
        return Err(cannot(&format!("that takes HELLO 3, PING and CLIENT TRACKING, and it answers {why}")));
    }
    // Redis limits the output buffers of subscribers only. Without this, a suspended import could fill its memory.
    let mut wire = connection.into_wire();
    if !server.is_kvorum {
        let sent = wire.send(b"*2\r\n$9\r\nSUBSCRIBE\r\n$20\r\n__redis__:invalidate\r\n");
        sent.map_err(|error| server.connection.address.failure(&error))?;
    }
    Ok(wire)
}

struct Reader {
    wire: Wire,
    address: Address,
    index: usize,
    pattern: Vec<u8>,
    backlog: Arc<Backlog>,
}

impl Reader {
    fn run(&mut self, requests: &Receiver<()>, answers: &Sender<Result<(), String>>) -> io::Result<()> {
        // `SUBSCRIBE` has a reply only if it is refused, which does no harm.
        if self.ping()?.text() != b"PONG" {
            self.read()?;
        }
        loop {
            match requests.recv_timeout(PING_EVERY) {
                // Redis reports at the end of a turn of its event loop, which can be behind the first answer.
                Ok(()) => self.ping().and_then(|_| self.ping()).map(|_| _ = answers.send(Ok(())))?,
                Err(RecvTimeoutError::Timeout) => _ = self.ping()?,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
        }
    }
    fn ping(&mut self) -> io::Result<Reply> {
        self.wire.send(b"*1\r\n$4\r\nPING\r\n")?;
        self.read()
    }
    fn read(&mut self) -> io::Result<Reply> {
        self.wire.read_tracked(|key| match key {
            Some(key) if glob_matches(&self.pattern, &key) => self.backlog.lock().keys.insert(key, ()),
            Some(_) => {}
            None => _ = self.backlog.lock().flushed.insert(self.index),
        })
    }
}
