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
    /// A task has it. The task is not told of a pause that begins while it runs, but its connection is.
    is_lent: bool,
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
            self.forget_old_writes(polls);
            self.own.add(hash, stamp.hlc);
        }
    }

    /// Drops the stamps that are older than any [`Since`] that is still to come.
    #[inline]
    fn forget_old_writes(&mut self, polls: &Polls) {
        if self.is_fresh() && !self.is_lent {
            self.own.forget_before(polls.connected_at(Micros(0)));
        }
    }

    /// Returns the state for a task, which runs alone. A pause holds for all of its requests.
    pub fn lend(&mut self, now: Now, polls: &Polls) -> Sender {
        self.forget_old_writes(polls);
        let pause = self.pause_at(now).map(|pause| Pause { until: Micros(u64::MAX), ..pause });
        Sender { pause, own: core::mem::take(&mut self.own), is_lent: true, ..*self }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::version::Stamp;

    fn poll_at(polls: &mut Polls, ms: u64) -> Now {
        let now = Now { mono: Micros::from_millis(ms), wall: Micros::from_millis(ms) };
        (0..3).for_each(|_| polls.begin_turn(now, true));
        now
    }

    /// Runs a task that writes the keys 1 and 2 at that time, and gets its replies a second later.
    fn run_task(sender: &mut Sender, polls: &mut Polls, ms: u64) {
        let mut lent = sender.lend(poll_at(polls, ms), polls);
        poll_at(polls, ms + 1_000);
        let stamp = Some(Stamp { hlc: Hlc::from_millis(ms), member: MemberId(0) });
        let reply = Reply::Written(WriteReply { existed: false, acks: 2, hinted: 0, stamp });
        [1, 2].into_iter().for_each(|hash| lent.on_reply(hash, &reply, polls));
        sender.take_back(&mut lent);
    }

    #[test]
    fn the_writes_of_a_task_are_remembered_through_a_pause() {
        let (mut sender, mut polls) = (Sender::default(), Polls::default());
        run_task(&mut sender, &mut polls, 5_000);
        assert_eq!([1, 2].map(|hash| sender.own.newest(hash)), [Hlc::from_millis(5_000); 2]);
    }

    #[test]
    fn a_client_that_runs_only_tasks_keeps_no_old_stamps() {
        let (mut sender, mut polls) = (Sender::default(), Polls::default());
        (1..=10).for_each(|round| run_task(&mut sender, &mut polls, round * 5_000));
        assert_eq!(sender.own.recent.len(), 2);
    }
}
