//! The mailbox of a data thread, through which all other threads send it work. Sending wakes the thread.

use super::ids::Port;
use super::stats::LongWork;
use super::transit::LargeReply;
use crate::command::{AdminCall, AdminCallDone, Interruption};
use crate::host::stream::Stream;
use crate::shared::access::Login;
use crate::shared::recipient::Address;
use kvorum_core::base::{KeyspaceId, Now};
use kvorum_core::command::{NOT_BEGUN, Pause};
use kvorum_core::data::{Op, Reply, RequestId};
use mio::Waker;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Requests from outside the data threads, answered together.
pub struct Calls {
    /// Of which keyspace.
    pub keyspace: KeyspaceId,
    /// What is asked.
    pub ops: Vec<Op>,
    /// What has not been begun with by then is not done.
    pub until: Instant,
    /// Takes the replies, in the order of `ops`. Called on the data thread: it must not block.
    pub done: Box<dyn FnOnce(Vec<Reply>) + Send>,
}

/// What thread 0 takes over when the node has read its data.
pub struct ControlStart {
    /// The control plane, which has not run yet.
    pub control: kvorum_core::control::Control,
    /// The address that it asks to join, if it is no member yet.
    pub seed: Option<String>,
    /// The port for peers.
    pub peer_listener: std::net::TcpListener,
}

/// The client that waits for an admin call.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    /// Where its connection is.
    pub address: Address,
    /// When it asked.
    pub since: Now,
}

/// Takes admin calls to the admin thread. Each client has one at most.
pub type AdminCallSender = tokio::sync::mpsc::UnboundedSender<(Caller, AdminCall)>;
/// The admin thread's end of that channel.
pub type AdminCallReceiver = tokio::sync::mpsc::UnboundedReceiver<(Caller, AdminCall)>;

/// What other threads want of a data thread.
pub enum Mail {
    /// The shards are open. It must come before any mail of peers and of the admin port, so thread 0 gets it last.
    Start(Option<Box<ControlStart>>),
    /// Replies to its requests, from a thread that drove another shard.
    Replies(Vec<(RequestId, Reply)>),
    /// A large reply to one of its requests.
    LargeReply(LargeReply),
    /// One of its requests has worked for long. The reply follows.
    LongWork(Box<LongWork>),
    /// The budget has given room to the connection at this place.
    Room(u32),
    /// A client has come through that port, and may have waited.
    Client(Port, Stream, SocketAddr, Option<Pause>),
    /// A console of the admin port, which has logged in there.
    ConsoleClient {
        /// Leads to the admin thread.
        stream: Stream,
        /// The browser's address.
        address: SocketAddr,
        /// The address that the browser has reached.
        local: SocketAddr,
        /// Its user.
        login: Login,
    },
    /// A peer has come.
    Peer(Stream, SocketAddr),
    /// Close the connection of this client.
    Kill(Address),
    /// End the blocking command of this client.
    Unblock(Address, Interruption),
    /// The inbox of this subscriber has messages, or it has to be disconnected.
    Messages(Address),
    /// Another client redirects these to this one.
    Invalidations(Address, Vec<crate::shared::tracking::Invalidation>),
    /// The admin call of a client has ended.
    AdminCallDone(Caller, AdminCallDone),
    /// Requests of the admin port.
    Calls(Calls),
    /// For the control plane (thread 0 only).
    Control(kvorum_core::control::Input),
    /// Somebody wants a picture of the control plane (thread 0 only).
    ControlSnapshot(Box<dyn FnOnce(kvorum_core::control::Snapshot) + Send>),
    /// A peer's host name has these addresses now, or none.
    Resolved(String, Vec<SocketAddr>),
}

impl Mail {
    /// Nobody takes it any more: requests of the admin port hear that they were not begun.
    pub fn refuse(self) {
        if let Mail::Calls(Calls { ops, done, .. }) = self {
            done(vec![Reply::Refused(NOT_BEGUN); ops.len()]);
        }
    }
}

/// Where a data thread gets its mail, and what wakes it.
pub struct Mailbox {
    mails: Mutex<Vec<Mail>>,
    waker: Waker,
    is_notified: AtomicBool,
}

impl Mailbox {
    /// An empty one.
    pub fn new(waker: Waker) -> Mailbox {
        Mailbox { mails: Mutex::new(Vec::new()), waker, is_notified: AtomicBool::new(false) }
    }
    /// Leaves something and wakes the thread.
    pub fn send(&self, mail: Mail) {
        self.mails.lock().unwrap_or_else(PoisonError::into_inner).push(mail);
        self.notify();
    }
    /// Wakes the thread, unless somebody has since it last looked.
    pub fn notify(&self) {
        if !self.is_notified.swap(true, Ordering::SeqCst)
            && let Err(error) = self.waker.wake()
        {
            tracing::error!("a data thread cannot be woken: {error}");
        }
    }
    /// Takes everything, into `mails`. Whoever sends from now on wakes the thread again.
    pub fn take(&self, mails: &mut Vec<Mail>) {
        if self.is_notified.swap(false, Ordering::SeqCst) {
            mails.append(&mut self.mails.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }
}
