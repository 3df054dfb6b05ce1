//! The inbox of a shard. It holds input from threads that do not have the shard's lock, until the next thread drives the shard.

use super::tables::ShardTables;
use crate::host::disk::Disk;
use crate::reactor::node::mailbox::Mailbox;
use kvorum_core::data::{Input, Shard};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Looks at a shard on the thread that drives it: it must not block, and must not change its data.
pub type Look = Box<dyn FnOnce(&mut Shard, &Disk, &Arc<ShardTables>) + Send>;

/// What is left for whoever drives a shard next.
pub enum ShardMail {
    /// For the machine.
    Input(Input),
    /// Somebody wants to see it.
    Look(Look),
    /// Record events, or do not.
    Trace(bool),
}

/// The mail of one shard, and the data thread that is woken for it.
pub struct ShardInbox {
    mail: Mutex<Vec<ShardMail>>,
    has_mail: AtomicBool,
    mailboxes: Arc<[Mailbox]>,
    pub(super) owner: usize,
}

impl ShardInbox {
    /// An empty inbox of a shard that data thread `owner` owns.
    pub fn new(mailboxes: Arc<[Mailbox]>, owner: usize) -> Arc<ShardInbox> {
        Arc::new(ShardInbox { mail: Mutex::default(), has_mail: AtomicBool::new(false), mailboxes, owner })
    }
    /// Leaves mail, and wakes the owner.
    pub fn send(&self, mail: ShardMail) {
        self.leave([mail]);
        self.mailboxes[self.owner].notify();
    }
    /// Leaves something for the thread that drives next. Whoever leaves mail must then try to lock the shard, or wake the
    /// owner: a thread looks at the inbox after it has let go of the lock, so between them they cannot miss it.
    pub fn leave(&self, mail: impl IntoIterator<Item = ShardMail>) {
        let mut inbox = self.mail.lock().unwrap_or_else(PoisonError::into_inner);
        inbox.extend(mail);
        self.has_mail.store(true, Ordering::SeqCst);
    }
    /// Whether there is mail.
    pub fn has_mail(&self) -> bool {
        self.has_mail.load(Ordering::SeqCst)
    }
    /// Takes all mail, into `mail`.
    pub fn take(&self, mail: &mut Vec<ShardMail>) {
        if self.has_mail() {
            let mut inbox = self.mail.lock().unwrap_or_else(PoisonError::into_inner);
            self.has_mail.store(false, Ordering::SeqCst);
            mail.append(&mut inbox);
        }
    }
}
