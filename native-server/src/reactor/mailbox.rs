//! The mailbox of a data thread, through which all other threads send it work. Sending wakes the thread.

use super::standstill::Waited;
use super::tasks::NOT_BEGUN;
use super::transit::LargeReply;
use crate::command::{AdminCall, AdminCallDone, Session};
use crate::resp::Parser;
use crate::stream::Stream;
use kvorum_core::base::{KeyspaceId, Micros, Now};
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

/// A client that came before the node could serve, as far as it has been answered.
pub struct Guest {
    /// Its connection.
    pub stream: Stream,
    /// What it said of itself.
    pub session: Session,
    /// Where its next command begins to be parsed.
    pub parser: Parser,
    /// The beginning of that command.
    pub input: Vec<u8>,
    /// When that came, on the wall clock.
    pub since: Micros,
}

/// The client that waits for an errand.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    /// Its data thread.
    pub thread: usize,
    /// Its place among that thread's connections.
    pub place: usize,
    /// Its id, because another client may have taken the place.
    pub id: u64,
    /// When it asked.
    pub since: Now,
}

/// Takes errands to the admin thread. Each client has one at most.
pub type Errands = tokio::sync::mpsc::UnboundedSender<(Caller, AdminCall)>;

/// What other threads want of a data thread.
pub enum Mail {
    /// Replies to its requests, from a thread that drove another shard.
    Replies(Vec<(RequestId, Reply)>),
    /// A large reply to one of its requests.
    LargeReply(LargeReply),
    /// The budget has given room to the connection at this place.
    Room(usize),
    /// A client has come, and may have waited.
    Client(Stream, SocketAddr, Option<Waited>),
    /// One that has waited for the node.
    Guest(Box<Guest>),
    /// A peer has come.
    Peer(Stream, SocketAddr),
    /// Close the connection of the client of this id.
    Kill(u64),
    /// The errand of a client has ended.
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
