//! The step that a leader has proposed, and the votes for it.

use super::owners::{is_answering, is_sole_owner};
use super::space::needs_space;
use crate::base::{Bug, MemberId, Members};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::transport::Room;
use crate::message::Step;
use crate::quorum::Electorate;

/// A step of more bytes may be what fills a disk.
const LARGE_BYTES: usize = 1 << 20;
/// Storing a step of more bytes holds the thread up, so the leader announces that first.
const ANNOUNCED_BYTES: usize = 4 << 20;

#[derive(Debug, Clone)]
pub struct Proposal {
    step: Step,
    /// The step carries no request of this leader: an earlier leader made it, or it imports registers.
    is_recovered: bool,
    /// The acceptors that have stored it under the leader's ballot.
    accepted: Members,
    /// The acceptors that have refused it for lack of space.
    full: Members,
}

/// A proposal that a majority has accepted, or that a sole owner has applied. Clients are answered only with
/// one.
#[derive(Debug)]
pub struct Committed(Proposal);

impl Committed {
    pub fn step(&self) -> &Step {
        &self.0.step
    }

    pub fn is_recovered(&self) -> bool {
        self.0.is_recovered
    }
}

impl Proposal {
    pub fn new(step: Step, is_recovered: bool) -> Proposal {
        Proposal { step, is_recovered, accepted: Members::new(), full: Members::new() }
    }

    pub fn step(&self) -> &Step {
        &self.step
    }

    pub fn is_recovered(&self) -> bool {
        self.is_recovered
    }

    pub fn has_vote_of(&self, acceptor: MemberId) -> bool {
        self.accepted.contains(&acceptor)
    }

    /// Counts the vote of an acceptor, and returns whether the step has a majority now.
    pub fn add_vote(&mut self, acceptor: MemberId, acceptors: &Electorate) -> bool {
        assert!(!self.has_vote_of(acceptor), "an acceptor votes once");
        self.accepted.push(acceptor);
        acceptors.is_decided(|it| self.has_vote_of(it))
    }

    pub fn commit(self, acceptors: &Electorate) -> Committed {
        assert!(acceptors.is_decided(|it| self.has_vote_of(it)), "a majority has accepted a committed step");
        Committed(self)
    }

    /// Commits the step of a sole owner, which has applied it without a vote.
    pub fn commit_alone(self, cx: &Context, id: JournalId) -> Committed {
        assert!(is_sole_owner(cx, id.partition), "only a sole owner is a majority by itself");
        assert!(cx.store.journal(id).applied() == self.step.id, "a sole owner has stored a committed step");
        Committed(self)
    }

    // --- large steps and full disks: these choose whom to ask, and when to give up ---

    /// Whether storing the step takes so long that peers have to be told.
    pub fn is_announced(&self) -> bool {
        self.step.bytes().len() > ANNOUNCED_BYTES
    }

    pub fn full_acceptors(&self) -> &Members {
        &self.full
    }

    /// Notes that an acceptor has no space. Returns whether the step is to be given up, because the other
    /// acceptors are no majority.
    pub fn add_full(
        &mut self,
        cx: &Context,
        id: JournalId,
        acceptor: MemberId,
        acceptors: &Electorate,
    ) -> bool {
        if !self.full.contains(&acceptor) && acceptors.voting_members().any(|it| it == acceptor) {
            self.full.push(acceptor);
        }
        let has_space = |it| !self.full.contains(&it) && is_answering(cx, id, it);
        needs_space(&self.step, self.is_recovered) && !acceptors.is_decided(has_space)
    }

    /// Whether the acceptors that have not refused it for lack of space are no majority.
    pub fn lacks_space(&self, cx: &Context, acceptors: &Electorate) -> bool {
        let may_have_space = |it| !self.full.contains(&it) && cx.view().is_usable(it);
        !self.full.is_empty() && !acceptors.is_decided(may_have_space)
    }

    /// Returns the acceptors that may be asked now.
    ///
    /// Acceptors that may lack space are asked first, until a majority is certain. If they refuse, no owner
    /// holds the step, and it can be given up. Had another stored it, the next leader would have to recover
    /// it into the reserve of the full disks.
    ///
    /// While an announced step `is_new`, this node is left out: storing it would delay the announcement.
    pub fn due_acceptors(
        &self,
        cx: &Context,
        id: JournalId,
        acceptors: &Electorate,
        is_new: bool,
    ) -> Members {
        let (me, is_large) = (cx.me(), self.step.bytes().len() > LARGE_BYTES);
        let mut due: Members = acceptors.members().collect();
        if is_new && self.is_announced() {
            due.retain(|it| *it != me);
        }
        let may_refuse = |it| is_large || cx.peers.room(it, cx.now().mono) != Room::Free;
        if !due.iter().copied().any(may_refuse)
            || !needs_space(&self.step, self.is_recovered)
            || cx.has_bug(Bug::FullVoterNotAskedFirst)
        {
            return due;
        }
        let goes_first = |it| it != me && may_refuse(it);
        if !acceptors.is_decided(|it| self.has_vote_of(it) || (is_answering(cx, id, it) && !goes_first(it))) {
            due.retain(|it| goes_first(*it));
        }
        due
    }
}
