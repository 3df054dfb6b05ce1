//! An owner that is new to a partition, or has lost its store, takes over the votes of the other owners before its own count: their
//! promises, the steps that they have applied, and those that they have only accepted.
//!
//! `repair/transfer.rs` says from whom: from enough owners to meet every majority, each of which has adopted the epoch of the change.
//! Steps that are decided later need a majority of the new owners anyway. So no vote is needed, and it works also where too few owners
//! are left for one.

use super::forks::{Choice, choose};
use super::voting::{has_void_data, votes_of};
use super::{Asker, Journals, say, send};
use crate::base::{BTreeMap, Bug, Epoch, MemberId, Micros, PartitionId};
use crate::data::context::Context;
use crate::data::store::{JournalId, Until};
use crate::data::timing::{VOTE_TRANSFER_KEPT_FOR, VOTE_TRANSFER_RETRY_AFTER};
use crate::lsm::Purpose;
use crate::message::{JournalHistory as History, JournalMessage as Message, OpId, RefusedWhy, StepId, Votes};
use alloc::vec::Vec;

/// After so many in a row the source is given up.
const TRIES_MAX: u32 = 5;

/// How far the votes of a partition are taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inherited {
    /// Wholly. It counts once the log is synced.
    All,
    /// Not yet.
    Open,
    /// This source does not answer.
    Silent(MemberId),
}

/// What is being taken over, by journal and source.
#[derive(Debug, Clone, Default)]
pub(super) struct Heirs(BTreeMap<(JournalId, MemberId), Heir>);

#[derive(Debug, Clone, Default)]
struct Heir {
    since: Epoch,
    /// The question under way, when it was asked, and how often in a row.
    asked: (OpId, Micros, u32),
    /// The accepted steps up to here are taken over.
    after: u64,
    /// The highest index that the source held when it first answered.
    top: Option<u64>,
    /// The last step that it had applied when it last answered.
    applied: StepId,
    /// Its history, once it has answered.
    history: Option<History>,
    /// Its branch is kept. A merge takes nothing from it before that is known.
    is_chosen: bool,
    /// When repair last asked for it.
    wanted_at: Micros,
}

impl Heirs {
    pub fn forget_old(&mut self, cx: &Context) {
        self.0.retain(|_, heir| cx.now().mono < heir.wanted_at + VOTE_TRANSFER_KEPT_FOR);
    }
}

impl Journals {
    /// Takes over the votes of `sources` in all journals of a partition, which has had its owners `since` that epoch. To be called again
    /// and again.
    pub fn inherit(
        &mut self,
        cx: &mut Context,
        partition: PartitionId,
        since: Epoch,
        sources: &[MemberId],
    ) -> Inherited {
        let (view, now, mut inherited) = (cx.view().clone(), cx.now().mono, Inherited::All);
        for keyspace in view.topology.keyspaces.iter().map(|keyspace| keyspace.id) {
            let id = JournalId { partition, keyspace };
            if !cx.has_journals(keyspace) || super::is_unused(cx, id) || cx.has_bug(Bug::VotesNotInherited) {
                continue;
            }
            for &source in sources {
                let heir = self.heirs.0.entry((id, source)).or_default();
                if heir.since != since {
                    *heir = Heir { since, ..Heir::default() };
                }
                heir.wanted_at = now;
            }
            let dropped = self.dropped_sources(cx, id, sources);
            for &source in sources {
                let heir = self.heirs.0.entry((id, source)).or_default();
                if dropped.as_ref().is_some_and(|dropped| dropped.contains(&source)) {
                    continue;
                }
                if dropped.is_some() && !heir.is_chosen && heir.top.is_none() {
                    heir.asked = Default::default();
                }
                heir.is_chosen = dropped.is_some();
                if heir.is_chosen
                    && heir.top.is_some_and(|top| heir.after >= top)
                    && heir.applied <= cx.store.journal(id).applied()
                {
                    continue;
                }
                inherited = Inherited::Open;
                // Also while it fetches: if the source is gone, what it had applied may be gone too.
                let is_late = heir.asked.1 + VOTE_TRANSFER_RETRY_AFTER <= now
                    && !cx.transport.is_receiving(source, partition);
                if is_late || heir.asked.0 == 0 {
                    if heir.asked.2 >= TRIES_MAX {
                        self.heirs.0.remove(&(id, source));
                        return Inherited::Silent(source);
                    }
                    ask(cx, id, source, heir);
                }
            }
        }
        inherited
    }
    /// The sources whose branch of a journal is dropped; `None` until that is settled.
    fn dropped_sources(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        sources: &[MemberId],
    ) -> Option<Vec<MemberId>> {
        let history =
            |source: &MemberId| Some((*source, self.heirs.0.get(&(id, *source))?.history.as_ref()?));
        match choose(cx, id, &sources.iter().map(history).collect::<Option<Vec<_>>>()?) {
            Choice::AllBut(dropped) => return Some(dropped),
            Choice::Again => {
                self.reset_follower(id);
                for source in sources {
                    let heir = self.heirs.0.entry((id, *source)).or_default();
                    *heir = Heir { since: heir.since, wanted_at: heir.wanted_at, ..Heir::default() };
                }
            }
            Choice::Wait => {}
        }
        None
    }
    /// At the source. Before it has adopted the change it may still accept steps that the heir will not be sent.
    pub(super) fn on_inherit(&mut self, cx: &mut Context, asker: Asker, since: Epoch, after: u64) {
        let state = cx.partition(asker.id.partition);
        let is_complete = state.owners.contains(&cx.me()) && !cx.is_refilling();
        if state.since < since
            || !(is_complete || cx.view().extension.is_merging(asker.id.partition))
            || has_void_data(cx)
        {
            return say(cx, asker, Message::Refused(RefusedWhy::NotOwner));
        }
        let votes = votes_of(cx, asker.id, after);
        let history = cx.store.journal(asker.id).history();
        self.say_when_durable(cx, asker, Until::Synced, Message::Inheritance(votes, history));
    }
    pub(super) fn on_inheritance(&mut self, cx: &mut Context, asker: Asker, votes: Votes, history: History) {
        let (id, Votes { promised, head, next, .. }) = (asker.id, votes);
        let Some(heir) = self
            .heirs
            .0
            .get_mut(&(id, asker.from))
            .filter(|heir| heir.asked.0 == asker.op && heir.since == cx.partition(id.partition).since)
        else {
            return;
        };
        heir.asked.2 = 0;
        if !cx.owns(id.partition) || has_void_data(cx) || cx.store.promise(id, promised).is_err() {
            return;
        }
        heir.history = Some(history);
        if cx.view().extension.is_merging(id.partition) && !heir.is_chosen {
            return;
        }
        if heir.top.is_none_or(|top| heir.after < top) {
            let top = *heir.top.get_or_insert(head.last_index);
            // It stores the step without voting for it, so its promises stand.
            let next = next.filter(|(_, step)| step.id.index <= top);
            if let Some((ballot, step)) =
                next.as_ref().filter(|(_, step)| step.id.index > cx.store.journal(id).applied().index)
                && cx.store.accept(id, *ballot, step, Purpose::Repair).is_err()
            {
                return;
            }
            (heir.after, heir.applied) = (next.map_or(top, |(_, step)| step.id.index), head.applied);
            if heir.after < top {
                ask(cx, id, asker.from, heir);
            }
        }
        self.follow(cx, asker, head.applied, 0);
    }
}

fn ask(cx: &mut Context, id: JournalId, source: MemberId, heir: &mut Heir) {
    // An answer to an earlier question for the same step is as good.
    let op = if heir.asked.2 == 0 { cx.op_id() } else { heir.asked.0 };
    heir.asked = (op, cx.now().mono, heir.asked.2 + 1);
    send(cx, id, source, op, Message::Inherit { after: heir.after });
}
