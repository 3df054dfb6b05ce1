//! Compares this node's record of starts with what the other members know of it, before the node votes or serves.
//!
//! After a start the node asks every member for the newest mark that it has of this folder. It serves nothing until all
//! that are up have answered, and it never talks about data with one that has not. Only after a member's answer does the
//! node tell it new marks, so a copy cannot hide what that member knew.
//!
//! The node judges itself. A late message then never looks like an old folder.

use super::starts::{Noted, Starts};
use crate::base::{Bug, MemberId, Micros, Random, Sabotage, VecMap};
use crate::control::durable_state::{DurableState, SLOT_STARTS};
use crate::control::outbox::Outbox;
use crate::message::{StartMark, Word};
use crate::ring::{Folder, Topology};
use alloc::vec::Vec;

/// How long a start waits for members that neither answer nor are known to be down.
const ANSWER_TIMEOUT: Micros = Micros::from_millis(500);
/// Between two questions to a member that has not answered.
const ASK_EVERY: Micros = Micros::from_millis(150);
/// The counter goes up at most this often. A copy that is younger may pass unnoticed.
const COUNT_EVERY: Micros = Micros::from_millis(500);
/// Members that hear of each step of the counter; in a larger cluster they take turns.
const TOLD_COUNT_MAX: usize = 16;

/// The check of this node's folder, and its part in the checks of the others.
#[derive(Debug, Clone)]
pub(crate) struct FolderCheck {
    starts: Starts,
    random: Random,
    sabotage: Sabotage,
    /// Answers to an earlier start do not count.
    nonce: u64,
    /// The folder was empty at this start, so no member has a mark of it.
    is_new: bool,
    has_topology: bool,
    /// Until when the start waits for answers; `None` once it does not any more.
    waits_until: Option<Micros>,
    peers: VecMap<MemberId, Peer>,
    /// The newest own mark that is durable.
    durable: Option<StartMark>,
    /// The own mark on its way to the disk, with its version in the durable state.
    writing: Option<(u64, StartMark)>,
    /// Data was written since the counter last went up.
    has_written: bool,
    /// The record differs from what was given to the durable state.
    is_dirty: bool,
    /// The record is not written again before this, unless something urgent changes.
    write_at: Micros,
    ask_at: Micros,
}

#[derive(Debug, Clone, Copy)]
struct Peer {
    store: u64,
    /// It may know that this folder is an old copy, and has not said so yet.
    is_awaited: bool,
    has_answered: bool,
    /// It has shown that it knows of this start.
    is_informed: bool,
}

impl FolderCheck {
    /// Begins a start. `starts` is what the folder has kept, `is_new` whether it has never been a member's.
    pub fn new(
        now: Micros,
        mut starts: Starts,
        is_new: bool,
        mut random: Random,
        sabotage: Sabotage,
    ) -> FolderCheck {
        starts.begin(random.next_u64());
        FolderCheck {
            starts,
            nonce: random.next_u64(),
            random,
            sabotage,
            is_new,
            has_topology: false,
            waits_until: (!is_new).then_some(now + ANSWER_TIMEOUT),
            peers: VecMap::new(),
            durable: None,
            writing: None,
            has_written: false,
            is_dirty: true,
            write_at: now,
            ask_at: now,
        }
    }
    /// What is known of this folder.
    pub fn state(&self) -> Folder {
        match (self.starts.put_back(), self.waits_until) {
            (Some(_), _) => Folder::PutBack,
            (None, Some(_)) => Folder::Unchecked,
            (None, None) => Folder::Current,
        }
    }
    /// The start in which this folder was found to be an old copy, until the topology shows that.
    pub fn put_back(&self) -> Option<u64> {
        self.starts.put_back()
    }
    /// The members that had worked with this folder when it was found to be an old copy.
    pub fn misled(&self) -> Vec<MemberId> {
        self.peers.iter().filter(|(_, peer)| self.starts.is_misled(peer.store)).map(|(id, _)| *id).collect()
    }
    /// Whether this node, on that store, has worked with an old copy that the topology does not show.
    pub fn is_misled(&self, store: u64) -> bool {
        self.starts.is_misled(store)
    }
    pub fn set_misled(&mut self, now: Micros, store: u64, is_misled: bool) {
        if self.starts.set_misled(store, is_misled) {
            self.write_soon(now);
        }
    }
    /// The newest state of another member's folder that this node knows.
    pub fn mark_of(&self, store: u64) -> Option<StartMark> {
        self.starts.of(store)
    }
    /// Whether a member's answer is still needed before this node talks to it about data or votes.
    pub fn awaits(&self, member: MemberId) -> bool {
        self.peers.get(&member).is_some_and(|peer| peer.is_awaited)
    }
    pub fn awaited(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.peers.iter().filter(|(_, peer)| peer.is_awaited).map(|(id, _)| *id)
    }
    /// Whether this node may vote on what `member` proposes, as far as that member's knowledge goes.
    pub fn is_checked_by(&self, member: MemberId) -> bool {
        self.waits_until.is_none() && !self.awaits(member)
    }
    /// Another topology is in force.
    pub fn follow(&mut self, now: Micros, topology: &Topology, me: MemberId) {
        let is_member = |store| topology.members.iter().any(|member| member.store == store);
        if self.starts.follow(topology.lineage, is_member) && self.sabotage.is(Bug::RecoverForgetsOldCopies) {
            self.starts.follow(topology.lineage, |_| false);
            self.starts.forget_put_back();
        }
        if self.starts.put_back().is_some_and(|start| topology.knows_put_back(me, start)) {
            self.starts.forget_put_back();
            self.write_soon(now);
        }
        let is_first = !self.peers.values().any(|peer| peer.has_answered);
        let has_served = |id: MemberId| {
            topology.member(id).is_some_and(|member| !member.refilling) && topology.is_owner(id)
        };
        // A copy from before it had stored its first topology looks new.
        if self.is_new && !self.has_topology && has_served(me) && topology.members.len() > 1 {
            (self.is_new, self.waits_until) = (false, Some(now + ANSWER_TIMEOUT));
        }
        self.has_topology = true;
        self.peers.retain(|id, peer| topology.member(*id).is_some_and(|member| member.store == peer.store));
        for member in topology.members.iter().filter(|member| member.id != me) {
            if self.peers.contains_key(&member.id) {
                continue;
            }
            // One that only joins knows nothing yet. Any other may know more than the earlier members, if those were put back too.
            let is_awaited = !self.is_new && (is_first || has_served(member.id));
            let peer = Peer { store: member.store, is_awaited, has_answered: false, is_informed: false };
            self.peers.insert(member.id, peer);
        }
        self.ask_at = now;
    }
    /// Data or a vote was written to this folder.
    pub fn on_written(&mut self) {
        self.has_written |= !self.peers.is_empty();
    }
    /// A member asks what this node knows of its folder, and may tell a newer mark. Returns the answer.
    pub fn on_asked(
        &mut self,
        now: Micros,
        from: MemberId,
        told: Option<StartMark>,
        out: &mut Outbox,
    ) -> Option<StartMark> {
        let peer = *self.peers.get(&from)?;
        match told.map(|mark| self.starts.note(peer.store, mark)) {
            Some(Noted::NewStart) => self.write_soon(now),
            Some(Noted::HigherCounter) => self.is_dirty = true,
            Some(Noted::Known) | None => {}
        }
        if peer.is_awaited && told.is_some() {
            self.ask(now, from, out);
        }
        self.starts.of(peer.store)
    }
    /// A member says what it knows of this folder. Returns whether that shows the folder to be an old copy.
    pub fn on_answer(
        &mut self,
        now: Micros,
        from: MemberId,
        known: Option<StartMark>,
        out: &mut Outbox,
    ) -> bool {
        let is_old = self.judge(now, known);
        let latest = self.starts.latest().map(|latest| latest.number);
        let Some(peer) = self.peers.get_mut(&from) else { return false };
        let is_first = !core::mem::replace(&mut peer.has_answered, true);
        (peer.is_awaited, peer.is_informed) = (false, known.map(|known| known.number) >= latest);
        if is_first && self.told(from).is_some() {
            self.ask(now, from, out);
        }
        is_old
    }
    /// Any node, member or not, knows this state of this folder. Returns whether that shows the folder to be an old copy.
    pub fn judge(&mut self, now: Micros, known: Option<StartMark>) -> bool {
        let lacked =
            known.filter(|known| self.starts.lacks(*known) && !self.sabotage.is(Bug::OldFolderBelieved));
        lacked.map(|known| self.note_put_back(now, known.number)).is_some()
    }
    /// Another folder has taken the place of this one. Returns the start in which that was found out.
    pub fn on_replaced(&mut self, now: Micros) -> u64 {
        self.starts.put_back().unwrap_or_else(|| self.note_put_back(now, 0))
    }
    fn note_put_back(&mut self, now: Micros, number: u64) -> u64 {
        let start = self.random.next_u64();
        // Only a member that knew no better has taken a mark of this start.
        let misled = self.peers.values().filter(|peer| peer.is_informed).map(|peer| peer.store).collect();
        self.starts.note_put_back(number, start, misled);
        (self.durable, self.writing) = (None, None);
        self.peers.iter_mut().for_each(|(_, peer)| peer.is_informed = false);
        self.write_soon(now);
        start
    }
    /// Whether an answer is to a question of this start.
    pub fn has_asked(&self, nonce: u64) -> bool {
        nonce == self.nonce
    }
    /// Something has become durable: a new mark is told.
    pub fn on_persisted(&mut self, now: Micros, durable: &DurableState, out: &mut Outbox) {
        let Some((_, mark)) =
            self.writing.take_if(|(version, _)| *version <= durable.durable_version(SLOT_STARTS))
        else {
            return;
        };
        if self.durable.replace(mark) == Some(mark) {
            return;
        }
        let mut members: Vec<MemberId> =
            self.peers.keys().copied().filter(|id| self.told(*id).is_some()).collect();
        if members.len() > TOLD_COUNT_MAX {
            self.random.shuffle(&mut members);
            members.truncate(TOLD_COUNT_MAX);
        }
        members.into_iter().for_each(|member| self.ask(now, member, out));
    }
    /// Does what is due. `is_silent`: the start need not wait for that member; `is_down`: it is not worth asking.
    pub fn tick(
        &mut self,
        now: Micros,
        (is_silent, is_down): (impl Fn(MemberId) -> bool, impl Fn(MemberId) -> bool),
        durable: &mut DurableState,
        out: &mut Outbox,
    ) {
        if self.waits_until.is_some_and(|until| until <= now || self.awaited().all(&is_silent)) {
            self.waits_until = None;
        }
        if self.ask_at <= now && self.is_asking() {
            self.ask_at = now + ASK_EVERY;
            let members: Vec<MemberId> = self.to_ask().filter(|id| !is_down(*id)).collect();
            members.into_iter().for_each(|member| self.ask(now, member, out));
        }
        if self.write_at <= now && self.is_to_write() {
            if core::mem::take(&mut self.has_written) {
                self.starts.count();
            }
            let version = durable.keep(SLOT_STARTS, self.starts.encode());
            self.writing = self.starts.latest().map(|latest| (version, latest));
            (self.is_dirty, self.write_at) = (false, now + COUNT_EVERY);
        }
    }
    pub fn wake_at(&self) -> Option<Micros> {
        let asks = self.is_asking().then_some(self.ask_at);
        let writes = self.is_to_write().then_some(self.write_at);
        [self.waits_until, asks, writes].into_iter().flatten().min()
    }

    fn write_soon(&mut self, now: Micros) {
        (self.is_dirty, self.write_at) = (true, now);
    }
    /// A start that no member hears of is not recorded, so a node that restarts again and again on its own forgets nothing.
    fn is_to_write(&self) -> bool {
        (self.is_dirty || self.has_written)
            && (self.put_back().is_some() || self.peers.values().any(|peer| peer.has_answered))
    }
    /// The mark that a member may be told.
    fn told(&self, member: MemberId) -> Option<StartMark> {
        let may_hear = self.peers.get(&member).is_some_and(|peer| peer.has_answered);
        self.durable.filter(|_| may_hear)
    }
    fn to_ask(&self) -> impl Iterator<Item = MemberId> + '_ {
        let is_open = |peer: &Peer| !peer.has_answered || (!peer.is_informed && self.durable.is_some());
        self.peers.iter().filter(move |(_, peer)| is_open(peer)).map(|(id, _)| *id)
    }
    fn is_asking(&self) -> bool {
        self.to_ask().next().is_some()
    }
    /// Asks a member now. Its answer also says what its clock shows.
    pub fn ask(&self, now: Micros, member: MemberId, out: &mut Outbox) {
        out.say(member, Word::Start { nonce: self.nonce, sent: now, mark: self.told(member) });
    }
}
