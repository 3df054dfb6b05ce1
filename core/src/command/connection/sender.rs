//! What a pause of the node, or the hang-up of a client, means for that client's waiting writes.
//!
//! Such a client may have given up, and written something newer through another connection. So its requests
//! get a [`Since`], and replace nothing that others wrote after that time. They still replace the client's own
//! writes: one that has only shut down its side of the connection looks the same, and awaits its answers.

use super::polls::{Pause, Polls};
use crate::base::{BTreeMap, Micros, Now, hash_key};
use crate::data::{Op, Presence, Reply, Since, WriteReply};
use crate::version::Hlc;
use alloc::collections::VecDeque;

/// Most writes of a client whose stamps are kept one by one.
const OWN_COUNT_MAX: usize = 1 << 16;

/// What a request says about its client.
#[derive(Debug, Clone, Copy, Default)]
pub struct Origin {
    /// See [`crate::data::Request::since`].
    pub since: Option<Since>,
    /// See [`crate::data::Request::presence`].
    pub presence: Presence,
}

impl Origin {
    /// That of a command that has just arrived from a connected client.
    pub const FRESH: Origin = Origin { since: None, presence: Presence::Connected };
}

/// Returns the hash by which a connection knows the key of a request.
#[inline]
pub fn key_hash(op: &Op) -> u32 {
    op.key().map_or(0, |key| hash_key(key) as u32)
}

/// What is known of the client of a connection.
#[derive(Debug, Default)]
pub struct Sender {
    /// When its last bytes were read, on the wall clock.
    read_at: Micros,
    /// Set while its commands may be from before the end of a pause.
    pause: Option<Pause>,
    /// It had unanswered commands when that pause began, so it may have hung up before the pause.
    was_busy: bool,
    /// When the driver began to leave its input unread, on the wall clock, while such input may be left.
    held_since: Option<Micros>,
    /// Set once it has hung up.
    gone: Option<Since>,
    own: OwnWrites,
}

impl Sender {
    #[inline]
    pub fn on_read(&mut self, now: Now) {
        self.read_at = now.wall;
    }

    /// An earlier pause stays in force until the input from its time is read.
    pub fn on_pause(&mut self, now: Now, pause: Pause, was_busy: bool) {
        if self.pause_at(now).is_none() {
            (self.pause, self.was_busy) = (Some(pause), was_busy);
        }
    }

    /// All commands that have arrived have started.
    #[inline]
    pub fn forget_pause(&mut self) {
        self.pause = None;
    }

    pub fn set_held_since(&mut self, since: Option<Micros>) {
        self.held_since = since.map(|since| self.held_since.unwrap_or(since));
    }

    #[inline]
    fn pause_at(&self, now: Now) -> Option<Pause> {
        self.pause.filter(|pause| now.mono <= pause.until)
    }

    /// Whether its commands are known to be fresh, as they nearly always are.
    #[inline]
    pub fn is_fresh(&self) -> bool {
        self.pause.is_none() && self.held_since.is_none() && self.gone.is_none()
    }

    pub fn is_gone(&self) -> bool {
        self.gone.is_some()
    }

    /// The client has hung up. Returns since when its commands may be stale.
    pub fn hang_up(&mut self, now: Now, polls: &Polls) -> Since {
        let pause = self.pause_at(now);
        // A hang-up arrives behind the client's bytes, so it may be as old as the first unread one.
        let unread_since = pause.map(|pause| pause.since).into_iter().chain(self.held_since);
        let wall = unread_since.fold(polls.connected_at(self.read_at), Micros::min);
        let is_pause = pause.is_some() && !self.was_busy;
        *self.gone.get_or_insert(Since { wall, is_pause, own: Hlc(0) })
    }

    pub fn set_gone(&mut self, since: Since) {
        self.gone.get_or_insert(since);
    }

    /// Returns what a request that starts now says about its client.
    pub fn origin(&mut self, now: Now, op: &Op) -> Origin {
        let presence = if self.is_gone() { Presence::Gone } else { Presence::Connected };
        let since = self.gone.or_else(|| Some(Since::pause(self.pause_at(now)?.since)));
        Origin { since: since.map(|since| Since { own: self.own.newest(key_hash(op)), ..since }), presence }
    }

    /// Notes the stamp of a write that is done.
    #[inline]
    pub fn on_reply(&mut self, hash: u32, reply: &Reply, polls: &Polls) {
        if let Reply::Written(WriteReply { stamp: Some(stamp), .. }) = reply {
            if self.is_fresh() {
                self.own.forget_before(polls.connected_at(Micros(0)));
            }
            self.own.add(hash, stamp.hlc);
        }
    }

    /// Returns the state for a task, which runs alone. A pause holds for all of its requests.
    pub fn lend(&mut self, now: Now) -> Sender {
        let pause = self.pause_at(now).map(|pause| Pause { until: Micros(u64::MAX), ..pause });
        Sender { pause, own: core::mem::take(&mut self.own), ..*self }
    }

    /// Takes back what the task has learned.
    pub fn take_back(&mut self, lent: &mut Sender) {
        self.own = core::mem::take(&mut lent.own);
    }
}

/// The stamps of a client's writes, by the hash of their keys, as far back as a [`Since`] may go.
#[derive(Debug, Default)]
struct OwnWrites {
    /// In the order of their replies. A list is cheap, and most are never looked up.
    recent: VecDeque<(u32, Hlc)>,
    /// Those that were there at the last look-up.
    by_key: BTreeMap<u32, Hlc>,
    /// The newest stamp that was dropped for lack of room. It counts for every key.
    dropped: Hlc,
}

impl OwnWrites {
    #[inline]
    fn add(&mut self, hash: u32, stamp: Hlc) {
        if self.recent.len() + self.by_key.len() >= OWN_COUNT_MAX {
            self.drop_all();
        }
        self.recent.push_back((hash, stamp));
    }

    #[cold]
    fn drop_all(&mut self) {
        let stamps = self.recent.iter().map(|(_, stamp)| stamp).chain(self.by_key.values());
        *self = OwnWrites { dropped: stamps.copied().fold(self.dropped, Hlc::max), ..OwnWrites::default() };
    }

    #[inline]
    fn forget_before(&mut self, wall: Micros) {
        if !self.by_key.is_empty() {
            self.recent.extend(core::mem::take(&mut self.by_key));
        }
        let limit = Hlc::from_millis(wall.as_millis());
        while self.recent.pop_front_if(|(_, stamp)| *stamp < limit).is_some() {}
    }

    fn newest(&mut self, hash: u32) -> Hlc {
        for (hash, stamp) in self.recent.drain(..) {
            let newest = self.by_key.entry(hash).or_default();
            *newest = stamp.max(*newest);
        }
        self.by_key.get(&hash).copied().unwrap_or_default().max(self.dropped)
    }
}
