//! Journals that have forked: two members have applied different steps at one index. Paxos cannot prevent
//! that once acceptors lose what they had made durable, for example when an operator restores old data
//! folders. A journal's *history* shows it (`message/journal/history.rs`).
//!
//! An owner never replaces its journal by one that does not continue it. It stops voting, and has the
//! partition put at risk. Once an operator has seen what is dropped, the partition is merged: each owner
//! picks the same branch, and those of the other one copy it.

use crate::base::{Bug, MemberId, PartitionId};
use crate::data::context::Context;
use crate::data::io::ToControl;
use crate::data::store::{JournalId, Until};
use crate::message::{JournalHistory as History, Trust};
use alloc::vec::Vec;

/// Whether votes wait for a sync. If they do not, a power cut may fork a journal, and the later branch wins.
fn is_synced(cx: &Context, id: JournalId) -> bool {
    cx.until(id.keyspace) == Until::Synced
}

fn is_complete_owner(cx: &Context, id: JournalId) -> bool {
    cx.partition(id.partition).owners.contains(&cx.me()) && !cx.is_refilling()
}

fn note_fork(cx: &mut Context, id: JournalId) {
    let since = cx.partition(id.partition).since;
    cx.status.forked.insert(id.partition, since);
}

/// Keeps the forks of partitions known whose `since` the present epoch has raised for the same owners.
pub fn keep_through_epoch(cx: &mut Context, partitions: &[PartitionId]) {
    let since = cx.epoch();
    for partition in partitions {
        if let Some(noted) = cx.status.forked.get_mut(partition) {
            *noted = since;
        }
    }
}

/// Tells the control plane of forks, until the topology shows them.
pub fn report(cx: &mut Context) {
    for (&partition, &since) in core::mem::take(&mut cx.status.forked).iter() {
        if cx.partition(partition).since == since {
            cx.status.forked.insert(partition, since);
            if !cx.view().topology.is_at_risk(partition) {
                cx.tell_control(ToControl::Forked { partition, since });
            }
        }
    }
}

/// Whether this node may replace its records by those of `source`, which has that history.
pub fn may_copy(cx: &mut Context, id: JournalId, source: MemberId, theirs: &History) -> bool {
    let own = cx.store.journal(id).history();
    if !own.is_forked_from(theirs)
        || cx.has_bug(Bug::ForkedJournalFollowed)
        || cx.has_bug(Bug::LatestJournalWins)
    {
        return true;
    }
    let view = cx.view();
    // A merge picks the branch in `choose`. A source that is refilling gives up its own branch there.
    if view.topology.is_merging(id.partition) || view.topology.member(source).is_none_or(|it| it.refilling) {
        return false;
    }
    if !is_synced(cx, id) || !is_complete_owner(cx, id) {
        return !view.topology.is_at_risk(id.partition);
    }
    note_fork(cx, id);
    // It may have accepted steps of the other branch, taking the missing predecessors for a gap. If it kept
    // them, a leader of its own branch would have to commit empty steps up to their indexes.
    let _ = cx.store.drop_accepted(id, &|step| own.lacks(step.before()) && !theirs.lacks(step.before()));
    false
}

/// What an owner that takes over the votes of others does next.
pub enum Choice {
    /// It follows all sources but these, whose branch is dropped.
    AllBut(Vec<MemberId>),
    /// It has given up its own branch, and begins again.
    Again,
    /// It waits for an operator, or for its disk.
    Wait,
}

/// Compares this node's journal with those of all its sources.
pub fn choose(cx: &mut Context, id: JournalId, sources: &[(MemberId, &History)]) -> Choice {
    let (own, topology) = (cx.store.journal(id).history(), cx.view().topology.clone());
    let (is_at_risk, mut dropped) = (topology.is_at_risk(id.partition), Vec::new());
    let gives_up = if cx.has_bug(Bug::LatestJournalWins) {
        false
    } else if topology.is_merging(id.partition) {
        let all = || sources.iter().copied().chain([(cx.me(), &own)]);
        let ranked: Vec<_> = all()
            .map(|(member, history)| (history, Trust::of(member, &topology.misled, &topology.old_copies)))
            .collect();
        let kept = History::kept(&ranked, is_synced(cx, id)).unwrap_or(&own);
        dropped.extend(all().filter(|(_, history)| history.is_forked_from(kept)).map(|(member, _)| member));
        if is_at_risk || (!dropped.is_empty() && is_synced(cx, id) && !topology.is_forked(id.partition)) {
            note_fork(cx, id);
            return Choice::Wait;
        }
        let side = cx.store.journal(id).state.side.as_ref();
        if side.is_some_and(|side| kept.lacks(side.applied)) && cx.store.end_copy(id, false).is_err() {
            return Choice::Wait;
        }
        dropped.contains(&cx.me())
    } else {
        let latest = sources.iter().map(|(_, history)| history).max_by_key(|history| history.last());
        let differs =
            |(_, history): &(_, &History)| latest.is_some_and(|latest| latest.is_forked_from(history));
        if is_synced(cx, id) && sources.iter().any(differs) && !cx.has_bug(Bug::ForkedJournalFollowed) {
            note_fork(cx, id);
            return Choice::Wait;
        }
        // A new or refilling owner may still hold an old branch. That must go, or it could pass for the
        // newer.
        (cx.is_refilling() || (is_synced(cx, id) && !is_complete_owner(cx, id)))
            && latest.is_some_and(|latest| latest.is_forked_from(&own))
    };
    match gives_up {
        false => Choice::AllBut(dropped),
        true if !is_at_risk && cx.store.give_up_branch(id, cx.me()).is_ok() => Choice::Again,
        true => Choice::Wait,
    }
}
