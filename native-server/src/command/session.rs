//! What a client connection has said about itself and how it wants to be answered: its name, its protocol version,
//! `CLIENT REPLY`, a `MULTI`. [`ClientInfo`] is the part that other connections can see, with `CLIENT LIST`.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::transaction::{Queue, Watched};
use super::{Verb, specs};
use crate::access::{Access, Actor, DEFAULT, Login};
use crate::pubsub::{Address, Subscriptions, Topic};
use crate::resp::Protocol;
use kvorum_core::base::{KeyspaceId, Micros};

/// What `CLIENT REPLY` asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReplyMode {
    /// Every command is answered.
    #[default]
    On,
    /// None is.
    Off,
    /// The next one is not.
    SkipNext,
}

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
    /// The number of its latest command in the table; none of the table's before the first.
    last_verb: AtomicU8,
    /// When that came, on the wall clock.
    last_at_us: AtomicU64,
    /// Its command waits for elements.
    is_blocked: AtomicBool,
}

#[derive(Debug, Clone, Default)]
struct Names {
    name: String,
    user: String,
    library: String,
    library_version: String,
    resp: u8,
    keyspace: u8,
    /// By topic.
    subscription_counts: [usize; 3],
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
            last_verb: u8::MAX.into(),
            last_at_us: 0.into(),
            is_blocked: false.into(),
        }
    }
    /// Notes its latest command, and the time on the wall clock.
    #[inline]
    pub fn note_command(&self, verb: Option<Verb>, at: Micros) {
        self.last_verb.store(verb.map_or(u8::MAX, |verb| verb as u8), Ordering::Relaxed);
        self.last_at_us.store(at.0, Ordering::Relaxed);
    }
    /// Whether its command waits for elements.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }
    pub(super) fn set_blocked(&self, is_blocked: bool) {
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
    /// Whether its library has said that it is this one.
    pub fn is_of_library(&self, name: &str) -> bool {
        self.with(|names| names.library.starts_with(name))
    }
    /// Takes the version of its library.
    pub fn set_library_version(&self, version: String) {
        self.with(|names| names.library_version = version);
    }
    /// Takes the protocol version it speaks.
    pub fn set_protocol(&self, protocol: Protocol) {
        self.with(|names| names.resp = if protocol == Protocol::V3 { 3 } else { 2 });
    }
    /// Takes the keyspace that it has chosen.
    pub fn set_keyspace(&self, keyspace: KeyspaceId) {
        self.with(|names| names.keyspace = keyspace.0);
    }
    /// As `CLIENT LIST` shows it.
    pub fn line(&self, now_us: u64) -> String {
        let age = self.since.elapsed().as_secs();
        let idle = (now_us.saturating_sub(self.last_at_us.load(Ordering::Relaxed)) / 1_000_000).min(age);
        let command =
            specs().get(usize::from(self.last_verb.load(Ordering::Relaxed))).map_or("NULL", |spec| spec.name);
        let Names {
            name,
            user,
            library,
            library_version,
            resp,
            keyspace,
            subscription_counts: [sub, psub, ssub],
        } = self.with(|names| names.clone());
        let flags = match (sub + psub + ssub > 0, self.is_blocked()) {
            (true, true) => "Pb",
            (true, false) => "P",
            (false, true) => "b",
            (false, false) => "N",
        };
        format!(
            "id={} addr={} laddr={} fd=0 name={name} age={age} idle={idle} flags={flags} db={keyspace} sub={sub} psub={psub} ssub={ssub} multi=-1 \
             watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd={command} \
             user={user} redir=-1 resp={resp} lib-name={library} lib-ver={library_version} tot-net-in=0 tot-net-out=0",
            self.id, self.addr, self.laddr,
        )
    }
}

/// What a connection has said about itself and how it wants to be answered.
#[derive(Debug)]
pub struct Session {
    /// Shared with `CLIENT LIST`.
    pub info: Arc<ClientInfo>,
    /// `None` until it has given a password that it needs.
    login: Option<Login>,
    /// Derived from `login`.
    is_restricted: bool,
    /// The version it speaks.
    pub protocol: Protocol,
    /// Whether it wants answers.
    pub reply_mode: ReplyMode,
    /// The keyspace that its commands are about.
    pub keyspace: KeyspaceId,
    /// Commands behind a `MULTI`.
    pub queue: Option<Queue>,
    /// The keys that it watches.
    pub watched: Vec<Watched>,
    /// Never empty.
    subscriptions: Option<Box<Subscriptions>>,
}

impl Session {
    /// A session that has just begun.
    pub fn new(info: Arc<ClientInfo>, login: Option<Login>) -> Session {
        let mut session = Session {
            info,
            login: None,
            is_restricted: true,
            protocol: Protocol::V2,
            reply_mode: ReplyMode::On,
            keyspace: KeyspaceId(0),
            queue: None,
            watched: Vec::new(),
            subscriptions: None,
        };
        session.change_subscriptions(Option::take);
        session.set_login(login);
        session
    }
    /// Memory that the commands in its `MULTI` hold.
    pub fn queued_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, Queue::held_bytes)
    }
    /// Memory of the answers that commands in its `MULTI` have already.
    #[inline]
    pub fn queued_answer_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, Queue::answer_bytes)
    }
    /// What it subscribes to, if anything.
    #[inline]
    pub fn subscriptions(&self) -> Option<&Subscriptions> {
        self.subscriptions.as_deref()
    }
    /// Changes that.
    pub fn change_subscriptions<T>(
        &mut self,
        change: impl FnOnce(&mut Option<Box<Subscriptions>>) -> T,
    ) -> T {
        let result = change(&mut self.subscriptions);
        let counts = Topic::ALL.map(|topic| self.subscriptions().map_or(0, |all| all.names(topic).len()));
        self.subscriptions.take_if(|_| counts == [0; 3]);
        self.info.with(|names| names.subscription_counts = counts);
        result
    }
    /// Whether it speaks RESP2 and subscribes to something, which restricts its commands.
    #[inline]
    pub fn only_listens(&self) -> bool {
        self.subscriptions.is_some() && self.protocol == Protocol::V2
    }
    /// The user that it acts as.
    #[inline]
    pub fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }
    /// Whether its commands have to be checked.
    #[inline]
    pub fn is_restricted(&self) -> bool {
        self.is_restricted
    }
    /// Acts as this user from now on.
    pub fn set_login(&mut self, login: Option<Login>) {
        self.is_restricted =
            login.as_ref().is_none_or(|login| login.is_provisional || !login.user.is_unrestricted());
        self.info.with(|names| names.user = login.as_ref().map_or(DEFAULT, |login| &login.user.name).into());
        self.login = login;
    }
    /// Takes up the present rights of its user. False if the login has ended or has lost a channel, and the connection is to close.
    pub fn refresh(&mut self, access: &Access) -> bool {
        let Some(login) = &self.login else { return true };
        let fresh = access.refresh(login);
        // A client that came before the users were known can still log in.
        let keeps_channels = |fresh: &Login| {
            let keeps = |topic| {
                let mut names = self.subscriptions().into_iter().flat_map(|all| all.names(topic));
                names.all(|name| fresh.user.may_use_channel(topic, name))
            };
            Topic::ALL.into_iter().all(keeps)
        };
        let stays = fresh.as_ref().map_or(login.is_provisional, keeps_channels);
        if fresh != self.login {
            self.set_login(fresh);
            if let Some(queue) = &mut self.queue {
                queue.is_outdated |= self.is_restricted;
            }
        }
        if !stays {
            self.change_subscriptions(Option::take);
        }
        stays
    }
}
