//! What other connections can see of a client, with `CLIENT LIST`, and do to it.

use super::table::Row;
use crate::host::resp::Protocol;
use crate::shared::access::Actor;
use crate::shared::recipient::Address;
use kvorum_core::base::{KeyspaceId, MemberId, Micros};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// What other connections may know of a client.
#[derive(Debug)]
pub struct ClientInfo {
    /// Counts connections of the node from 1.
    pub id: u64,
    /// Its address.
    pub addr: SocketAddr,
    /// The address it reached.
    pub laddr: SocketAddr,
    /// Where its connection is.
    pub address: Address,
    /// When it came.
    pub since: Instant,
    /// What it said of itself.
    names: Mutex<Names>,
    /// The [`Row`] of its latest command; 0 if that is unknown.
    last_command: AtomicU16,
    /// When that came, on the wall clock.
    last_at_us: AtomicU64,
    /// Bytes from it, and to it.
    moved_bytes: [AtomicU64; 2],
    /// Its command waits for elements.
    is_blocked: AtomicBool,
}

/// A client of another node, for `CLIENT LIST`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedClient {
    /// It differs from the ids of all clients of the node that asks.
    pub id: u64,
    /// Whether it subscribes to anything.
    pub is_subscriber: bool,
    /// Without a line end.
    pub line: String,
}

#[derive(Debug, Clone, Default)]
struct Names {
    name: String,
    user: String,
    library: String,
    library_version: String,
    resp: u8,
    keyspace: u8,
    /// As `CLIENT GETREDIR` says it.
    redirect: i64,
    /// By topic.
    subscription_counts: [usize; 3],
    is_monitor: bool,
}

impl ClientInfo {
    /// A client that has just come.
    pub fn new(address: Address, addr: SocketAddr, laddr: SocketAddr) -> ClientInfo {
        let names = Mutex::new(Names { resp: 2, ..Names::default() });
        ClientInfo {
            id: address.id,
            addr,
            laddr,
            address,
            since: Instant::now(),
            names,
            last_command: 0.into(),
            last_at_us: 0.into(),
            moved_bytes: Default::default(),
            is_blocked: false.into(),
        }
    }
    /// Notes its latest command, and the time on the wall clock.
    #[inline]
    pub fn note_command(&self, command: Option<Row>, at: Micros) {
        self.last_command.store(command.map_or(0, |row| row.0.get()), Ordering::Relaxed);
        self.last_at_us.store(at.0, Ordering::Relaxed);
    }
    /// Takes the bytes received and sent so far, and returns how many of them are new. Only its own thread calls this.
    #[inline]
    pub fn note_traffic(&self, (received, sent): (u64, u64)) -> (u64, u64) {
        let advance = |count: &AtomicU64, to: u64| {
            let before = count.load(Ordering::Relaxed);
            count.store(to, Ordering::Relaxed);
            to - before
        };
        (advance(&self.moved_bytes[0], received), advance(&self.moved_bytes[1], sent))
    }
    /// Whether its command waits for elements.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }
    /// Shows other clients whether it waits.
    pub fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
    }
    /// The user that it is logged in as.
    pub fn user(&self) -> String {
        self.with(|names| names.user.clone())
    }
    /// Who it is, for the log.
    pub fn actor(&self) -> Actor {
        Actor { user: self.user(), address: self.addr.ip() }
    }
    fn with<T>(&self, use_names: impl FnOnce(&mut Names) -> T) -> T {
        use_names(&mut self.names.lock().unwrap_or_else(PoisonError::into_inner))
    }
    /// Whether it subscribes to anything.
    pub fn is_subscriber(&self) -> bool {
        self.with(|names| names.subscription_counts != [0; 3])
    }
    /// The name it gave itself.
    pub fn name(&self) -> String {
        self.with(|names| names.name.clone())
    }
    /// Takes a name.
    pub fn set_name(&self, name: String) {
        self.with(|names| names.name = name);
    }
    /// Takes the name of its library.
    pub fn set_library(&self, library: String) {
        self.with(|names| names.library = library);
    }
    /// Takes the version of its library.
    pub fn set_library_version(&self, version: String) {
        self.with(|names| names.library_version = version);
    }
    /// Takes the protocol version it speaks.
    pub fn set_protocol(&self, protocol: Protocol) {
        self.with(|names| names.resp = if protocol == Protocol::V3 { 3 } else { 2 });
    }
    pub(super) fn set_user(&self, user: &str) {
        self.with(|names| names.user = user.into());
    }
    pub(super) fn set_redirect(&self, redirect: i64) {
        self.with(|names| names.redirect = redirect);
    }
    pub(super) fn set_subscription_counts(&self, counts: [usize; 3]) {
        self.with(|names| names.subscription_counts = counts);
    }

    pub(super) fn set_monitor(&self, is_monitor: bool) {
        self.with(|names| names.is_monitor = is_monitor);
    }

    /// Takes the keyspace that it has chosen.
    pub fn set_keyspace(&self, keyspace: KeyspaceId) {
        self.with(|names| names.keyspace = keyspace.0);
    }

    /// Returns its entry for the `CLIENT LIST` of other nodes. The high bits of the id hold the member number, so the id
    /// cannot match a local client there.
    pub fn listed(&self, member: MemberId, node_name: &str, now_us: u64) -> ListedClient {
        let id = self.id + ((u64::from(member.0) + 1) << 36);
        let line = format!("{} node={node_name}", self.line_with(id, now_us));
        ListedClient { id, is_subscriber: self.is_subscriber(), line }
    }

    /// As `CLIENT LIST` shows it.
    pub fn line(&self, now_us: u64) -> String {
        self.line_with(self.id, now_us)
    }

    fn line_with(&self, id: u64, now_us: u64) -> String {
        let age = self.since.elapsed().as_secs();
        let idle = (now_us.saturating_sub(self.last_at_us.load(Ordering::Relaxed)) / 1_000_000).min(age);
        let command = NonZeroU16::new(self.last_command.load(Ordering::Relaxed))
            .map_or("NULL", |row| Row(row).description().name);
        let [received, sent] = self.moved_bytes.each_ref().map(|count| count.load(Ordering::Relaxed));
        let Names {
            name,
            user,
            library,
            library_version,
            resp,
            keyspace,
            redirect,
            subscription_counts: [sub, psub, ssub],
            is_monitor,
        } = self.with(|names| names.clone());
        let flags =
            [('O', is_monitor), ('P', sub + psub + ssub > 0), ('b', self.is_blocked()), ('t', redirect >= 0)];
        let flags: String = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
        let flags = if flags.is_empty() { "N" } else { &flags };
        format!(
            "id={id} addr={} laddr={} fd=0 name={name} age={age} idle={idle} flags={flags} db={keyspace} sub={sub} psub={psub} ssub={ssub} multi=-1 \
             watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd={command} \
             user={user} redir={redirect} resp={resp} lib-name={library} lib-ver={library_version} tot-net-in={received} tot-net-out={sent}",
            self.addr, self.laddr,
        )
    }
}
