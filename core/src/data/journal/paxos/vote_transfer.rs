//! Carries the votes of a journal over a change of its owners.
//!
//! An *heir* takes over the promises of other owners, the steps that they have applied, and those that they
//! have only accepted. Each owner that is new to a partition is an heir, and so is one that has lost its
//! store. If the set of owners shrinks, all that remain are heirs.
//!
//! `repair/transfer.rs` names the *sources*: enough old owners to meet every majority of those. A source
//! answers only once it has adopted the epoch in which the move or the refill began. So a step that was
//! committed before that is at one of them, and then at every heir. A majority of the new owners either has
//! an heir, or consists of old owners only. Then the set has not shrunk, so it is a majority of the old
//! owners too. Either way it finds the step, and the same holds for promises. A step that is committed later
//! has a majority of the new owners anyway.
//!
//! The topology ends the move or the refill only after each heir has reached [`Inherited::All`], and synced.
//! Until then a new owner's vote counts only beside a majority of the old owners, and a refilling one's not
//! at all. The transfer needs no ballot, so it works also where too few owners are left for one.

use super::acceptor;
use super::forks::{Choice, choose};
use super::owners::{has_void_data, is_unused};
use super::reply_to::ReplyTo;
use crate::base::{BTreeMap, Bug, Epoch, MemberId, Micros, PartitionId};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timing::{VOTE_TRANSFER_KEPT_FOR, VOTE_TRANSFER_RETRY_AFTER};
use crate::lsm::Purpose;
use crate::message::{JournalHistory as History, JournalMessage as Message, OpId, StepId, Votes};
use alloc::vec::Vec;

/// A source is given up after so many unanswered questions in a row.
const UNANSWERED_COUNT_MAX: u32 = 5;

/// How far the votes of a partition are taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inherited {
    /// All are here. That counts once the log is synced.
    All,
    /// Some are still missing.
    Open,
    /// This source does not answer.
    Silent(MemberId),
}

/// The transfers under way, by journal and source.
#[derive(Debug, Clone, Default)]
pub struct VoteTransfer(BTreeMap<(JournalId, MemberId), Transfer>);

#[derive(Debug, Clone, Default)]
struct Transfer {
    since: Epoch,
    question: Option<Question>,
    /// The accepted steps up to this index are taken over.
    after: u64,
    /// The last index that the source held when it first answered.
    last_index: Option<u64>,
    /// The last step that the source had applied when it last answered.
    applied: StepId,
    /// The source's history, once it has answered.
    history: Option<History>,
    /// The source's branch is kept. A merge takes nothing from it before that is known.
    is_chosen: bool,
    /// When repair last asked about this transfer.
    wanted_at: Micros,
}

#[derive(Debug, Clone, Copy)]
struct Question {
    op: OpId,
    sent_at: Micros,
    unanswered_count: u32,
}

impl VoteTransfer {
    /// Takes over the votes of `sources` in all journals of a partition, which has had its owners `since`
    /// that epoch. It is called until it returns [`Inherited::All`]. The journals whose own branch it has
    /// given up are added to `dropped`.
    pub fn advance(
        &mut self,
        cx: &mut Context,
        (partition, since): (PartitionId, Epoch),
        sources: &[MemberId],
        dropped: &mut Vec<JournalId>,
    ) -> Inherited {
        let (view, now, mut inherited) = (cx.view().clone(), cx.now().mono, Inherited::All);
        for keyspace in view.topology.keyspaces.iter().map(|keyspace| keyspace.id) {
            let id = JournalId { partition, keyspace };
            if !cx.is_strong(keyspace) || is_unused(cx, id) || cx.has_bug(Bug::VotesNotInherited) {
                continue;
            }
            for &source in sources {
                let transfer = self.0.entry((id, source)).or_default();
                if transfer.since != since {
                    *transfer = Transfer { since, ..Transfer::default() };
                }
                transfer.wanted_at = now;
            }
            let ignored = self.ignored_sources(cx, id, sources, dropped);
            for &source in sources.iter().filter(|it| ignored.as_ref().is_none_or(|all| !all.contains(it))) {
                let transfer = self.0.entry((id, source)).or_default();
                if ignored.is_some() && !transfer.is_chosen && transfer.last_index.is_none() {
                    transfer.question = None;
                }
                transfer.is_chosen = ignored.is_some();
                if transfer.is_complete(cx, id) {
                    continue;
                }
                inherited = Inherited::Open;
                // It keeps asking while the follower fetches the source's applied steps. Otherwise it would
                // wait for ever if the source died, and nobody else had those steps.
                let is_late = |it: &Question| {
                    it.sent_at + VOTE_TRANSFER_RETRY_AFTER <= now
                        && !cx.transport.is_receiving(source, partition)
                };
                if transfer.question.as_ref().is_none_or(is_late) {
                    if transfer.question.is_some_and(|it| it.unanswered_count >= UNANSWERED_COUNT_MAX) {
                        self.0.remove(&(id, source));
                        return Inherited::Silent(source);
                    }
                    transfer.ask(cx, id, source);
                }
            }
        }
        inherited
    }

    /// Returns the sources whose branch of a forked journal is dropped, or `None` until that is settled.
    fn ignored_sources(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        sources: &[MemberId],
        dropped: &mut Vec<JournalId>,
    ) -> Option<Vec<MemberId>> {
        let history = |source: &MemberId| Some((*source, self.0.get(&(id, *source))?.history.as_ref()?));
        match choose(cx, id, &sources.iter().map(history).collect::<Option<Vec<_>>>()?) {
            Choice::AllBut(ignored) => return Some(ignored),
            Choice::Again => {
                dropped.push(id);
                for source in sources {
                    let it = self.0.entry((id, *source)).or_default();
                    *it = Transfer { since: it.since, wanted_at: it.wanted_at, ..Transfer::default() };
                }
            }
            Choice::Wait => {}
        }
        None
    }

    /// Stores the promise and one accepted step of a source, and asks for the next step. Returns the last
    /// step that the source has applied, with which the follower has to catch up.
    pub fn on_votes(
        &mut self,
        cx: &mut Context,
        source: ReplyTo,
        votes: Votes,
        history: History,
    ) -> Option<StepId> {
        let (id, Votes { promised, head, next, .. }) = (source.id, votes);
        let transfer = self.0.get_mut(&(id, source.member))?;
        let is_current = transfer.since == cx.partition(id.partition).since;
        transfer.question.as_mut().filter(|it| it.op == source.op && is_current)?.unanswered_count = 0;
        if !cx.owns(id.partition) || has_void_data(cx) || cx.store.promise(id, promised).is_err() {
            return None;
        }
        transfer.history = Some(history);
        if cx.view().topology.is_merging(id.partition) && !transfer.is_chosen {
            return None;
        }
        if transfer.last_index.is_none_or(|last_index| transfer.after < last_index) {
            let last_index = *transfer.last_index.get_or_insert(head.last_index);
            let next = next.filter(|(_, step)| step.id.index <= last_index);
            let applied = cx.store.journal(id).applied();
            if let Some((ballot, step)) = next.as_ref().filter(|(_, step)| step.id.index > applied.index) {
                // An heir that has applied as much as its source goes beyond its limit, by no more than the
                // source holds. The steps may lie behind a gap, and no leader closes that during a merge.
                if applied < head.applied && acceptor::is_full(cx, id, step) {
                    return Some(head.applied); // The source is asked again, and may have applied it by then.
                }
                // It stores the step under the source's ballot and sends no vote, so it breaks no promise.
                cx.store.accept(id, *ballot, step, Purpose::Repair).ok()?;
            }
            transfer.after = next.map_or(last_index, |(_, step)| step.id.index);
            transfer.applied = head.applied;
            if transfer.after < last_index {
                transfer.ask(cx, id, source.member);
            }
        }
        Some(head.applied)
    }

    /// Forgets the transfers about which repair has stopped asking.
    pub fn tick(&mut self, now: Micros) {
        self.0.retain(|_, transfer| now < transfer.wanted_at + VOTE_TRANSFER_KEPT_FOR);
    }
}

impl Transfer {
    fn is_complete(&self, cx: &Context, id: JournalId) -> bool {
        self.is_chosen
            && self.last_index.is_some_and(|last_index| self.after >= last_index)
            && self.applied <= cx.store.journal(id).applied()
    }

    fn ask(&mut self, cx: &mut Context, id: JournalId, source: MemberId) {
        // An answer to an earlier question for the same step is as good, so a repeated one keeps its
        // operation.
        let open = self.question.filter(|it| it.unanswered_count > 0);
        let (op, count) = open.map_or_else(|| (cx.op_id(), 0), |it| (it.op, it.unanswered_count));
        self.question = Some(Question { op, sent_at: cx.now().mono, unanswered_count: count + 1 });
        cx.send_journal(id, source, op, Message::Inherit { after: self.after });
    }
}
