//! Finds out who runs at the address of a member that does not answer.
//!
//! Gossip works only between nodes that know each other as members. A node that has slept through a join, runs on an old folder, or has
//! founded a cluster of its own ignores it. So a member introduces itself at that address, and the node there answers likewise. Each then
//! judges itself, and the one with the later topology sends that.

use super::{Control, Current, Notice};
use crate::base::{Bug, MemberId, Micros};
use crate::message::{ControlMessage, Expected, Introduction, JoinRequest, Trust};
use crate::ring::{Conflict, ConflictKind, Folder, Liveness, Member};
use alloc::{boxed::Box, string::String, vec::Vec};

/// Between two introductions to a member that does not answer.
const INTRODUCE_EVERY: Micros = Micros::from_millis(500);
/// The same while a start waits for answers, so that an old folder is told before it serves.
pub(super) const INTRODUCE_SOON: Micros = Micros::from_millis(100);

impl Control {
    /// Why this node neither serves nor votes, whatever its folder's record says.
    pub(super) fn conflict_verdict(&self) -> Option<Folder> {
        self.conflicts.verdict(self.current.as_ref()?.topology.members.len())
    }
    fn is_unanswering(&self, id: MemberId) -> bool {
        self.folder.awaits(id)
            || self.broken.contains_key(&id)
            || self.suspicions.liveness_of(self.now, id) != Liveness::Up
    }
    /// When to introduce itself next.
    pub(super) fn introductions_due(&self) -> Option<Micros> {
        let mut silent = self.folder.awaited().chain(self.suspicions.doubted(self.now).map(|(id, _)| id));
        (!self.broken.is_empty() || silent.next().is_some()).then_some(self.introduce_at)
    }
    pub(super) fn introduce_if_due(&mut self, now: Micros) {
        self.conflicts.tick(now);
        if self.introductions_due().is_some_and(|due| due <= now) {
            let is_starting = self.folder.state() == Folder::Unchecked;
            self.introduce_at = now + if is_starting { INTRODUCE_SOON } else { INTRODUCE_EVERY };
            let members: Vec<MemberId> =
                self.suspicions.members().filter(|id| self.is_unanswering(*id)).collect();
            members.into_iter().for_each(|member| self.introduce_to(member));
        }
    }
    pub(super) fn introduce_to(&mut self, member: MemberId) {
        if let Some(member) = self.current.as_ref().and_then(|current| current.topology.member(member)) {
            self.introduce(member.peer.clone(), Some(self.expected(member, &member.peer)), false);
        }
    }
    fn expected(&self, member: &Member, address: &str) -> Expected {
        // At another address it may be a copy beside the original, and must not have that emptied.
        let mark = self.folder.mark_of(member.store).filter(|_| member.peer == address);
        Expected { id: member.id, name: member.name.clone(), store: member.store, mark }
    }
    /// See [`Introduction::trust`]. The members of one branch come to the same result.
    fn trust(&mut self) -> Trust {
        let put_back = self.put_back.requested(self.now);
        let is_sound = |id| !self.is_unanswering(id) && put_back.iter().all(|(member, _)| *member != id);
        match self.folder.put_back() {
            None if put_back.is_empty() && !self.folder.is_misled(self.config.store) => Trust::Intact,
            Some(_) if !self.suspicions.members().any(is_sound) => Trust::Old,
            _ => Trust::Misled,
        }
    }
    fn introduce(&mut self, address: String, expected: Option<Expected>, is_answer: bool) {
        let trust = self.trust();
        let Some(Current { topology, extension, ancestry, .. }) = &self.current else { return };
        let JoinRequest { name, store, peer, .. } = self.request();
        let (lineage, former_lineages) = (topology.lineage, extension.former_lineages.clone());
        let (ancestry, put_back_epoch) = (ancestry.clone(), extension.put_back_epoch());
        let own = Introduction {
            name,
            store,
            peer,
            lineage,
            former_lineages,
            ancestry,
            trust,
            put_back_epoch,
            expected,
            is_answer,
        };
        self.write_to(address, ControlMessage::Introduction(Box::new(own)));
    }
    pub(super) fn on_introduction(&mut self, now: Micros, mut other: Introduction) {
        let Some(current) = self.current.clone().filter(|_| other.store != self.config.store) else { return };
        let (member, is_related) =
            (current.topology.member_named(&other.name), other.lineage == current.topology.lineage);
        if member.is_none() && is_related && self.config.sabotage.is(Bug::NewcomerNotHeard) {
            return;
        }
        other.expected.take_if(|expected| expected.name != self.config.name);
        // A former member needs no password to learn that it has left, so its word counts for nothing.
        let has_left = self.has_left(other.store);
        let mark = other.expected.as_ref().filter(|it| it.store == self.config.store).and_then(|it| it.mark);
        if is_related && !has_left && self.folder.judge(now, mark) {
            self.schedule.look_again(now);
        }
        if !other.is_answer {
            // Two clusters may use the same names.
            let member = member.filter(|member| is_related || member.peer == other.peer);
            self.introduce(other.peer.clone(), member.map(|member| self.expected(member, &other.peer)), true);
        }
        if has_left {
            return self.welcome(other.peer);
        }
        let kind = if is_related {
            self.meet_related(now, &current, &other)
        } else {
            self.meet_foreign(&current, &other)
        };
        let Introduction { name, store, peer, .. } = other;
        let Some(kind) = kind else { return self.conflicts.end(|conflict| conflict.peer == peer) };
        let conflict = Conflict { name, store, peer, kind };
        if self.conflicts.note(now, conflict.clone()) {
            self.out.notice(Notice::Conflict(conflict));
        }
    }
    /// The other node is of the same lineage.
    fn meet_related(&mut self, now: Micros, own: &Current, other: &Introduction) -> Option<ConflictKind> {
        let (expected, sabotage) = (other.expected.as_ref(), self.config.sabotage);
        if own.ancestry.is_forked_from(&other.ancestry) && !sabotage.is(Bug::ForkedTopologyAdopted) {
            // A branch that has refilled its old copies still began with them. Clocks decide only where the evidence does not.
            let common = own.ancestry.forked_after(&other.ancestry);
            let [trust, theirs] =
                [(self.trust(), own.extension.put_back_epoch()), (other.trust, other.put_back_epoch)]
                    .map(|(trust, epoch)| if epoch > common { trust.max(Trust::Misled) } else { trust });
            let is_original =
                theirs < trust || (theirs == trust && other.ancestry.began_before(&own.ancestry));
            return Some(if is_original { ConflictKind::OriginalBranch } else { ConflictKind::SecondBranch });
        }
        if other.ancestry.epoch < own.topology.epoch {
            self.welcome(other.peer.clone());
        }
        let is_later = other.ancestry.epoch > self.newest_epoch(own);
        expected.filter(|it| is_later && it.id == own.me && it.store != self.config.store)?;
        // Another folder has served under this name since. This one comes back as what it is: an old copy.
        let put_back = (!sabotage.is(Bug::ReplacedFolderTakenForEmpty)).then(|| self.folder.on_replaced(now));
        self.write_to(other.peer.clone(), ControlMessage::Join(JoinRequest { put_back, ..self.request() }));
        Some(ConflictKind::Replacement)
    }
    /// It is of another lineage.
    fn meet_foreign(&mut self, own: &Current, other: &Introduction) -> Option<ConflictKind> {
        let member = own.topology.member_named(&other.name);
        if member.is_some_and(|member| member.store == other.store)
            && !own.extension.former_lineages.is_empty()
        {
            self.welcome(other.peer.clone()); // `kvorum recover` has kept it.
        }
        if own.extension.former_lineages.contains(&other.lineage)
            || self.config.sabotage.is(Bug::SecondClusterServes)
        {
            return None;
        }
        let is_successor = other.former_lineages.contains(&own.topology.lineage);
        match (other.expected.as_ref().map(|it| it.store == self.config.store), is_successor) {
            (Some(true), true) => None, // Its topology is on the way.
            (Some(false), true) => Some(ConflictKind::Successor),
            (Some(false), false) => Some(ConflictKind::Namesake),
            (Some(true), false) | (None, true) => Some(ConflictKind::Recovered),
            (None, false) => Some(ConflictKind::Stranger),
        }
    }
}
