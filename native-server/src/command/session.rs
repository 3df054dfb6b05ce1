//! The session of a client: the core's, and what only the server has, such as a login and subscriptions.

mod node_commands;
mod tracking;

pub use node_commands::NodeCommands;
pub use tracking::{Tracking, TrackingOptions};

use super::client::ClientInfo;
use super::description::description_of;
use super::monitor::Monitor;
use crate::host::resp::{Protocol, Replies};
use crate::shared::access::{Access, DEFAULT, Login};
use crate::shared::pubsub::{Subscriptions, Topic};
use kvorum_core::command;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// See the module. It dereferences to the core's session, which has the database, the protocol and the `MULTI`.
#[derive(Debug)]
pub struct Session {
    core: command::Session,
    /// Shared with `CLIENT LIST`.
    pub info: Arc<ClientInfo>,
    /// `None` until it has given a password that it needs.
    login: Option<Login>,
    /// Derived from `login` and `is_sentinel`.
    is_restricted: bool,
    is_sentinel: bool,
    /// Set once its `MULTI` has a command about the node.
    pub node_commands: Option<Box<NodeCommands>>,
    /// Set by `CLIENT TRACKING ON`.
    pub tracking: Option<Box<Tracking>>,
    /// Set by `MONITOR`.
    pub monitor: Option<Box<Monitor>>,
    /// Empty only during an `EXEC`.
    subscriptions: Option<Box<Subscriptions>>,
}

impl Deref for Session {
    type Target = command::Session;

    #[inline]
    fn deref(&self) -> &command::Session {
        &self.core
    }
}

impl DerefMut for Session {
    #[inline]
    fn deref_mut(&mut self) -> &mut command::Session {
        &mut self.core
    }
}

impl Session {
    /// A session that has just begun.
    pub fn new(info: Arc<ClientInfo>, login: Option<Login>) -> Session {
        let mut session = Session {
            core: command::Session::default(),
            info,
            login: None,
            is_restricted: true,
            is_sentinel: false,
            node_commands: None,
            tracking: None,
            monitor: None,
            subscriptions: None,
        };
        session.change_subscriptions(Option::take);
        session.info.set_redirect(-1);
        session.set_login(login);
        session
    }
    /// Refuses a command without planning it. An open `MULTI` would lack that command, so its `EXEC` fails.
    pub fn refuse(&mut self, code: &str, message: &str, out: &mut Replies<'_>) {
        self.multi.on_refused();
        out.error(code, message);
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
        self.subscriptions.take_if(|all| counts == [0; 3] && !all.is_undecided());
        self.info.set_subscription_counts(counts);
        result
    }
    /// Keeps what an `EXEC` has changed of that, or takes it back.
    pub fn end_subscribing(&mut self, keeps: bool) {
        self.change_subscriptions(|all| all.iter_mut().for_each(|all| all.end(keeps)));
    }
    /// Whether it speaks RESP2 and subscribes to something, which restricts its commands.
    #[inline]
    pub fn only_listens(&self) -> bool {
        self.subscriptions().is_some_and(|all| !all.is_undecided()) && self.protocol == Protocol::V2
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
    /// Whether it has come through the Sentinel port.
    #[inline]
    pub fn is_sentinel(&self) -> bool {
        self.is_sentinel
    }
    /// Leaves it only the commands of that port.
    pub fn confine_to_sentinel(&mut self) {
        (self.is_sentinel, self.is_restricted) = (true, true);
    }
    /// Acts as this user from now on.
    pub fn set_login(&mut self, login: Option<Login>) {
        self.is_restricted = self.is_sentinel
            || login.as_ref().is_none_or(|login| login.is_provisional || !login.user.is_unrestricted());
        self.info.set_user(login.as_ref().map_or(DEFAULT, |login| &login.user.name));
        self.login = login;
    }
    /// Takes up the present rights of its user. False if the login has ended or has lost a channel or `MONITOR`, and the connection is to close.
    pub fn refresh(&mut self, access: &Access) -> bool {
        let Some(login) = &self.login else { return true };
        let fresh = access.refresh(login);
        // A client that came before the users were known can still log in.
        let keeps_channels = |fresh: &Login| {
            let keeps = |topic| {
                let mut names = self.subscriptions().into_iter().flat_map(|all| all.names(topic));
                names.all(|name| fresh.user.may_use_channel(topic, name))
            };
            let may_monitor =
                || description_of(b"monitor").is_some_and(|it| fresh.user.may_run(it.name, &it.categories));
            self.is_sentinel
                || (Topic::ALL.into_iter().all(keeps) && (self.monitor.is_none() || may_monitor()))
        };
        let stays = fresh.as_ref().map_or(login.is_provisional, keeps_channels);
        if fresh != self.login {
            self.set_login(fresh);
            if self.is_restricted {
                self.multi.on_rights_changed();
            }
        }
        if !stays {
            self.change_subscriptions(Option::take);
            self.monitor = None;
        }
        stays
    }
}
