//! The acceptor: it promises ballots and accepts steps.
//!
//! Its state is in the store, and survives a crash:
//!
//! - `promised` is the greatest ballot that it has promised or accepted. `Store::promise` only ever raises
//!   it.
//! - `accepted` has at most one step, with its ballot, for each index above the last applied step. There may
//!   be gaps. `Store::accept` raises `promised` too, and replaces a step only by one under a greater ballot.
//!
//! One promise covers all indexes. A promise leaves only after a sync. A vote for a step leaves once it is as
//! durable as the keyspace asks, which by default is after a sync too. For `Prepare` and `Accept` the caller
//! has checked that both nodes know the same owners (`owners::check_epoch`).
//!
//! Three other files write this state, and none of them lowers `promised`:
//!
//! - `follower.rs` removes the step of an index when it applies that index, or installs a snapshot beyond it.
//!   Both raise `promised` to the name of the applied step, which is how a sole owner's ballot is stored.
//!   While a large step is applied, it also stores later committed steps here, each under its name.
//! - `vote_transfer.rs` adds the promise and the steps of other owners, with the same two calls as this file.
//! - `forks.rs` drops the steps of a branch that is given up.

use super::owners::has_void_data;
use super::reply_to::{ReplyTo, Unsynced};
use super::space::purpose_of_vote;
use crate::base::{Bug, Epoch, Micros};
use crate::data::context::{Context, refusal_of};
use crate::data::pending::{PartId, Token};
use crate::data::store::{ByJournal, JournalId, Until, is_sliced};
use crate::data::timing::VOTE_WITHHELD_FOR;
use crate::lsm::Purpose;
use crate::message::{Ballot, JournalMessage as Message, RefusedWhy, Step, StepId, Votes};
use alloc::boxed::Box;

/// A step of up to this size may use the whole reserve of a low disk, for it may delete much.
const SHORT_STEP_BYTES: usize = 1 << 10;
/// A vote is withheld at least once in so many steps, to find out whether it is still needed.
const CREDIT_MAX: u64 = 256;

#[derive(Debug, Clone)]
pub struct Acceptor {
    /// Votes that wait for the disk.
    unsynced: Unsynced,
    withheld: ByJournal<Withheld>,
}

/// The votes that a low disk with a gap holds back in one journal.
#[derive(Debug, Clone, Default)]
struct Withheld {
    /// The last step that got no vote at once, and when it first came.
    step: StepId,
    since: Micros,
    /// So many steps after that one get their vote at once, because its vote was needed. 0 while it was not.
    credit: u64,
    /// The credit of the step before it.
    earlier_credit: u64,
}

/// Whether the acceptor may vote under a ballot without breaking its promise.
pub fn admits(cx: &Context, id: JournalId, ballot: Ballot) -> bool {
    ballot >= promised(cx, id)
}

/// Whether it holds so many steps which it cannot apply that it has no room for this one. The next two steps
/// are always taken, for no gap keeps them from being applied.
pub fn is_full(cx: &Context, id: JournalId, step: &Step) -> bool {
    cx.store.accepted_bytes() > cx.config().catch_up.accepted_bytes_max && {
        let (journal, index) = (cx.store.journal(id), step.id.index);
        index > journal.applied().index + 2 && !journal.accepted.contains_key(&index)
    }
}

/// Returns the refusal for a step at `index` that has no room. The leader keeps its clients waiting only on
/// `Overloaded`, so an acceptor with a gap, which may take long to close, answers `Refilling`.
fn why_full(cx: &mut Context, id: JournalId, index: u64) -> RefusedWhy {
    if cx.store.lacks_space_for(0) {
        return RefusedWhy::DiskFull;
    }
    let journal = cx.store.journal(id);
    let has_gap =
        (journal.applied().index + 1..index).any(|earlier| !journal.accepted.contains_key(&earlier));
    if has_gap { RefusedWhy::Refilling } else { RefusedWhy::Overloaded }
}

fn promised(cx: &Context, id: JournalId) -> Ballot {
    cx.store.journal(id).state.promised
}

/// Returns the promise, the last applied step, and the first accepted step above the index `after`.
fn votes(cx: &mut Context, id: JournalId, after: u64) -> Box<Votes> {
    let head = cx.store.head(id);
    let accepted = &cx.store.journal(id).accepted;
    let next = accepted.range(after.saturating_add(1)..).next().map(|(_, held)| held.clone());
    Box::new(Votes { promised: promised(cx, id), head, after, next })
}

impl Acceptor {
    pub fn new() -> Acceptor {
        Acceptor { unsynced: Unsynced::new(PartId::Acceptor), withheld: ByJournal::default() }
    }

    /// Phase 1b: promises to accept no smaller ballot, and reports what it has accepted.
    pub fn on_prepare(&mut self, cx: &mut Context, leader: ReplyTo, ballot: Ballot, after: u64) {
        let id = leader.id;
        if !admits(cx, id, ballot) {
            return leader.send(cx, Message::Rejected { ballot, promised: promised(cx, id) });
        }
        if let Err(error) = cx.store.promise(id, ballot) {
            return leader.refuse(cx, refusal_of(&error));
        }
        let votes = votes(cx, id, after);
        assert!(votes.promised == ballot, "a promise is stored before it is given");
        self.send_when_durable(cx, leader, Until::Synced, Message::Promise(votes));
    }

    /// Phase 2b: stores a step and votes for it. The step's predecessor need not be here. Returns whether it
    /// has voted.
    pub fn on_accept(
        &mut self,
        cx: &mut Context,
        leader: ReplyTo,
        ballot: Ballot,
        step: &Step,
        is_recovered: bool,
    ) -> bool {
        let (id, index) = (leader.id, step.id.index);
        if !admits(cx, id, ballot) && !cx.has_bug(Bug::PromiseBroken) {
            leader.send(cx, Message::Rejected { ballot, promised: promised(cx, id) });
            return false;
        }
        let applied = cx.store.head(id).applied;
        if index <= applied.index {
            // This is no vote. It tells the leader that the index is committed already, maybe with another
            // step.
            leader.send(cx, Message::Accepted { ballot, index, is_stored: false, applied });
            return false;
        }
        if is_full(cx, id, step) {
            let why = why_full(cx, id, index);
            leader.refuse(cx, why);
            return false;
        }
        let Some(purpose) = self.find_space(cx, leader, step, is_recovered) else { return false };
        let held_count = cx.store.journal(id).accepted.len();
        if let Err(error) = cx.store.accept(id, ballot, step, purpose) {
            leader.refuse(cx, refusal_of(&error));
            return false;
        }
        let accepted = &cx.store.journal(id).accepted;
        assert!(admits(cx, id, ballot) || cx.has_bug(Bug::PromiseBroken), "no vote is below the promise");
        assert!(accepted.contains_key(&index), "a step is stored before it gets a vote");
        assert!(accepted.len() >= held_count || cx.has_bug(Bug::OnlyLastStepKept), "other steps are kept");
        let vote = Message::Accepted { ballot, index, is_stored: true, applied };
        self.send_when_durable(cx, leader, cx.until(id.keyspace), vote);
        true
    }

    /// Reports its promise and its steps to an owner that takes them over (`vote_transfer.rs`). It must first
    /// know the epoch `since` of that change, for until then it may accept steps that the other would miss.
    pub fn on_inherit(&mut self, cx: &mut Context, heir: ReplyTo, since: Epoch, after: u64) {
        let (id, state) = (heir.id, cx.partition(heir.id.partition));
        let is_complete = state.owners.contains(&cx.me()) && !cx.is_refilling();
        let is_source = is_complete || cx.view().topology.is_merging(id.partition);
        if state.since < since || !is_source || has_void_data(cx) {
            return heir.refuse(cx, RefusedWhy::NotOwner);
        }
        let message = Message::Inheritance(votes(cx, id, after), cx.store.journal(id).history());
        self.send_when_durable(cx, heir, Until::Synced, message);
    }

    fn send_when_durable(&mut self, cx: &mut Context, to: ReplyTo, until: Until, vote: Message) {
        if cx.store.is_journal_durable(to.id, until) || cx.has_bug(Bug::VoteBeforeSync) {
            to.send(cx, vote);
        } else {
            self.unsynced.hold(cx, until, to, vote);
        }
    }

    pub fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        self.unsynced.on_sync(cx, token, is_durable);
    }

    /// Returns the peers whose answers wait for the disk.
    pub fn held(&self) -> impl Iterator<Item = ReplyTo> {
        self.unsynced.receivers()
    }

    /// Forgets what it keeps of a journal in memory. Its promise and its steps stay.
    pub fn reset(&mut self, id: JournalId) {
        self.withheld.remove(id);
    }

    /// Returns how much of the disk's reserve a step may use, or `None` if it gets no vote now.
    fn find_space(
        &mut self,
        cx: &mut Context,
        leader: ReplyTo,
        step: &Step,
        is_recovered: bool,
    ) -> Option<Purpose> {
        let (id, mut purpose) = (leader.id, purpose_of_vote(step, is_recovered));
        let is_behind_gap = step.id.index > cx.store.journal(id).applied().index + 1;
        if is_behind_gap && cx.store.is_backlog_full(step) {
            if !self.is_vote_needed(id, step.id, cx.now().mono) {
                return None;
            }
            // Even a deletion frees nothing while it waits behind the gap. So it gets only a part of the
            // reserve, and the rest stays for the snapshot that may have to close the gap.
            if step.bytes().len() > SHORT_STEP_BYTES {
                purpose = purpose.min(Purpose::WriteBack);
            }
        }
        // A large step is applied in slices, and blocks reads until the last. So there must be room for all.
        let is_new = cx.store.journal(id).accepted.get(&step.id.index).is_none_or(|it| it.1.id != step.id);
        if is_new
            && is_sliced(step, cx.config().slice_changes)
            && cx.store.lacks_space_to_slice(step, purpose)
        {
            let bytes = (step.bytes().len() + step.change_size().1) as u64;
            let waits = purpose == Purpose::Adding && cx.store.awaits_space(bytes);
            leader.refuse(cx, if waits { RefusedWhy::Overloaded } else { RefusedWhy::DiskFull });
            return None;
        }
        Some(purpose)
    }

    /// Whether the leader has proposed a step for so long that it can have no majority without this vote.
    ///
    /// This owner has a low disk and a gap, so it can store steps but not apply them. If it voted at once,
    /// the leader would go on at its pace, and leave the other owners behind too. The steps that they lack
    /// would be dropped, and a low disk has no room for a snapshot.
    ///
    /// But if two owners do so, each step would wait. So a vote that was needed lets the next steps pass, and
    /// twice as many each time in a row.
    fn is_vote_needed(&mut self, id: JournalId, step: StepId, now: Micros) -> bool {
        let withheld = self.withheld.get_mut(id);
        if withheld.credit > 0 && step.index <= withheld.step.index + withheld.credit {
            return true;
        }
        if withheld.step != step {
            *withheld = Withheld { step, since: now, credit: 0, earlier_credit: withheld.credit };
        }
        if withheld.since + VOTE_WITHHELD_FOR <= now {
            withheld.credit = (2 * withheld.earlier_credit).clamp(1, CREDIT_MAX);
        }
        withheld.credit > 0
    }
}
