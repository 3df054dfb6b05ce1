//! An owner's part: it promises, accepts, and learns what is decided. No vote leaves before it is as durable as the keyspace asks,
//! and no promise before it is synced.

use super::making::purpose_of_vote;
use super::{Asker, Journals, say};
use crate::base::{Bug, Epoch};
use crate::data::context::{Context, refusal_of};
use crate::data::store::{JournalId, Until, is_sliced};
use crate::lsm::Purpose;
use crate::message::{Ballot, JournalMessage as Message, RefusedWhy, Step, StepId, Votes};
use alloc::boxed::Box;

const SHORT_STEP_BYTES: usize = 1 << 10;

/// Whether this node takes part in a journal with a peer that has known the owners `since` that epoch.
pub(super) fn judge(cx: &Context, id: JournalId, since: Epoch) -> Result<(), RefusedWhy> {
    let known = cx.partition(id.partition).since;
    if since < known {
        return Err(RefusedWhy::StaleEpoch(cx.epoch()));
    }
    if since > known {
        return Err(RefusedWhy::Overloaded); // Its word would count among owners that it does not know yet.
    }
    if !cx.owns(id.partition) {
        return Err(RefusedWhy::NotOwner);
    }
    if super::forks::is_unreported(cx, id.partition) || has_void_data(cx) {
        Err(RefusedWhy::Refilling)
    } else {
        Ok(())
    }
}

/// Whether this node's data is about to be deleted.
#[inline]
pub(super) fn has_void_data(cx: &Context) -> bool {
    cx.status.is_void || cx.view().topology.is_away(cx.me())
}

/// What this node has promised, and the first step that it has accepted above an index.
pub(super) fn votes_of(cx: &mut Context, id: JournalId, after: u64) -> Box<Votes> {
    let head = cx.store.head(id);
    let journal = cx.store.journal(id);
    let next = journal.accepted.range(after.saturating_add(1)..).next().map(|(_, held)| held.clone());
    Box::new(Votes { promised: journal.state.promised, head, after, next })
}

impl Journals {
    /// Sends a word once all that was written to its journal is that durable.
    pub(super) fn say_when_durable(&mut self, cx: &mut Context, asker: Asker, until: Until, word: Message) {
        if cx.store.is_journal_durable(asker.id, until) || cx.has_bug(Bug::VoteBeforeSync) {
            say(cx, asker, word);
        } else {
            self.say_after(cx, until, asker, word);
        }
    }
    /// Whether this node may vote under a ballot. A greater one than its own ends its proposer's lead.
    fn admits(&mut self, cx: &mut Context, asker: Asker, ballot: Ballot) -> bool {
        let promised = cx.store.journal(asker.id).state.promised;
        if ballot < promised {
            say(cx, asker, Message::Rejected { ballot, promised });
            return false;
        }
        self.live.get_mut(asker.id).follower.led_by = Some((asker.from, cx.now().mono));
        if asker.from != cx.me() {
            self.give_way(cx, asker.id, ballot);
        }
        true
    }
    pub(super) fn on_prepare(&mut self, cx: &mut Context, asker: Asker, ballot: Ballot, after: u64) {
        if !self.admits(cx, asker, ballot) {
            return;
        }
        match cx.store.promise(asker.id, ballot) {
            Ok(()) => {
                let votes = votes_of(cx, asker.id, after);
                self.say_when_durable(cx, asker, Until::Synced, Message::Promise(votes));
            }
            Err(error) => say(cx, asker, Message::Refused(refusal_of(&error))),
        }
    }
    pub(super) fn on_accept(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        (ballot, step): (Ballot, &Step),
        is_recovered: bool,
        truncate_to: u64,
    ) {
        let (id, index) = (asker.id, step.id.index);
        // Only a proposer that has applied the step before this one proposes it.
        self.on_decided(cx, asker, step.before(), truncate_to);
        if !cx.has_bug(Bug::PromiseBroken) && !self.admits(cx, asker, ballot) {
            return;
        }
        let applied = cx.store.head(id).applied;
        let word = Message::Accepted { ballot, index, is_stored: index > applied.index, applied };
        if index <= applied.index {
            return say(cx, asker, word);
        }
        let mut purpose = purpose_of_vote(step, is_recovered);
        if index > applied.index + 1 && cx.store.is_backlog_full(step) {
            if !self.live.get_mut(id).follower.is_vote_needed(step.id, cx.now().mono) {
                return;
            }
            // It frees nothing before it is applied, and the copy that ends the gap needs room. A short one may delete much.
            if step.bytes().len() > SHORT_STEP_BYTES {
                purpose = purpose.min(Purpose::WriteBack);
            }
        }
        // Once it is begun, no read of the journal is answered before its end.
        let is_new = cx.store.journal(id).accepted.get(&index).is_none_or(|(_, held)| held.id != step.id);
        if is_new
            && is_sliced(step, cx.config().slice_changes)
            && cx.store.lacks_space_to_slice(step, purpose)
        {
            return say(cx, asker, Message::Refused(RefusedWhy::DiskFull));
        }
        match cx.store.accept(id, ballot, step, purpose) {
            Ok(()) => {
                self.live.get_mut(id).follower.note_activity(cx);
                self.say_when_durable(cx, asker, cx.until(id.keyspace), word);
            }
            Err(error) => say(cx, asker, Message::Refused(refusal_of(&error))),
        }
    }
    /// The asker has applied a step, so that is decided. All owners have applied those up to `truncate_to`.
    pub(super) fn on_decided(&mut self, cx: &mut Context, asker: Asker, decided: StepId, truncate_to: u64) {
        // A merge first picks the branch to follow.
        if !cx.view().extension.is_merging(asker.id.partition) {
            self.follow(cx, asker, decided, truncate_to);
        }
    }
    pub(super) fn follow(&mut self, cx: &mut Context, asker: Asker, decided: StepId, truncate_to: u64) {
        if decided > cx.store.journal(asker.id).applied() && cx.owns(asker.id.partition) && !has_void_data(cx)
        {
            self.live.get_mut(asker.id).follower.learn(decided, asker.from, truncate_to);
            self.catch_up(cx, asker.id);
        }
    }
}
