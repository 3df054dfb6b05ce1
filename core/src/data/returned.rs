//! Holds back this node's answers to reads after it was away.
//!
//! What was written meanwhile waits as hints at the nodes that stood in for it. Until those hints are delivered this
//! node may hold old values, so its answer as an owner counts in no read.
//!
//! The node asks every member, for each group of partitions, how many hints that member keeps for it. A member that
//! still takes it for gone counts as keeping some. Each member must answer "none" twice, because a hint may still have
//! been under way at the first answer. After a time the node's answers count again in any case: a slow repair must not
//! exclude it for good.

use super::groups::group_of;
use super::shard::Shard;
use crate::base::{BTreeMap, Bug, MemberId, Micros, Now, PartitionId};
use crate::message::{DataMessage, OpId};
use crate::ring::{ClusterView, Liveness};
use alloc::vec::Vec;

/// How long a member is waited for that says nothing.
const SILENT_MAX: Micros = Micros::from_millis(1_000);
/// How long hints are waited for.
const HOME_MAX: Micros = Micros::from_millis(5_000);
/// A shard is woken far more often: whoever was not has stood still, and was perhaps taken for gone.
const STOOD_STILL: Micros = Micros::from_millis(500);
/// After so much time without a call it is noted how far the clock was.
const RESTED: Micros = Micros::from_millis(100);

/// What a member has said about the hints that it keeps for this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Said {
    Nothing,
    Some,
    NoneOnce,
}

/// What this node waits for since it is back.
#[derive(Debug, Clone, Default)]
pub(super) struct Returned {
    /// Names this return in questions and answers: those of an earlier one mean nothing.
    op: OpId,
    since: Micros,
    /// By group of partitions and member.
    awaited: BTreeMap<(u8, MemberId), Said>,
}

impl Shard {
    /// Whether hints for this node may still be elsewhere: then it cannot say what `partition` holds.
    #[inline]
    pub(super) fn is_behind(&self, partition: PartitionId) -> bool {
        if self.returned.awaited.is_empty() || self.config.sabotage.is(Bug::ReturnedOwnerCountsEarly) {
            return false;
        }
        let group = group_of(partition);
        let first = (group, MemberId(0));
        self.returned.awaited.range(first..).next().is_some_and(|((of, _), _)| *of == group)
    }
    /// Notices that this node is back: it has just started, others had taken it for gone, or it stood still.
    pub(super) fn notice_return(&mut self, old: Option<&ClusterView>, view: &ClusterView) {
        if old.is_none_or(|old| old.returns != view.returns) {
            self.begin_return(view);
        }
    }
    /// Before anything is answered after a standstill.
    pub(super) fn notice_standstill(&mut self, last: Now) {
        if self.now.wall.since(last.wall) >= RESTED {
            self.store.clock.rested(last.wall);
        }
        if self.now.mono.since(last.mono) >= STOOD_STILL
            && let Some(view) = self.view.clone()
        {
            self.begin_return(&view);
        }
    }
    fn begin_return(&mut self, view: &ClusterView) {
        self.returned = Returned { op: self.op_id(), since: self.now.mono, awaited: BTreeMap::new() };
        let others = || view.topology.members.iter().filter(|member| member.id != view.me);
        for group in self.groups() {
            for member in others().filter(|member| view.liveness_of(member.id) != Liveness::Down) {
                self.returned.awaited.insert((group, member.id), Said::Nothing);
            }
        }
        self.ask_for_hints();
    }
    fn ask_for_hints(&mut self) {
        let op = self.returned.op;
        let awaited: Vec<(u8, MemberId)> = self.returned.awaited.keys().copied().collect();
        for (group, member) in awaited {
            self.send(member, PartitionId(u16::from(group)), DataMessage::HintsAsked { op });
        }
    }
    /// Asks again, and gives up on whoever cannot or does not say.
    pub(super) fn tend_return(&mut self) {
        if self.returned.awaited.is_empty() {
            return;
        }
        let Some(view) = self.view.clone() else { return };
        let waited = self.now.mono.since(self.returned.since);
        self.returned.awaited.retain(|(_, member), said| {
            let is_there =
                view.topology.member(*member).is_some() && view.liveness_of(*member) != Liveness::Down;
            let time = if *said == Said::Nothing { SILENT_MAX } else { HOME_MAX };
            is_there && waited < time
        });
        self.ask_for_hints();
    }
    pub(super) fn on_hints_kept(&mut self, from: MemberId, partition: PartitionId, op: OpId, count: u64) {
        if op != self.returned.op {
            return;
        }
        let place = (group_of(partition), from);
        let Some(said) = self.returned.awaited.get_mut(&place) else { return };
        match (*said, count) {
            (Said::NoneOnce, 0) => {
                self.returned.awaited.remove(&place);
            }
            (_, 0) => {
                *said = Said::NoneOnce;
                self.send(from, partition, DataMessage::HintsAsked { op });
            }
            _ => *said = Said::Some,
        }
    }

    // --- at whoever may keep them ---

    pub(super) fn on_hints_asked(&mut self, from: MemberId, partition: PartitionId, op: OpId) {
        let group = group_of(partition);
        let of_group =
            |(target, of, _): &(MemberId, PartitionId, u64)| *target == from && group_of(*of) == group;
        let kept: u64 = self.store.hints.counts().filter(of_group).map(|(.., count)| count).sum();
        let is_usable = self.view.as_ref().is_some_and(|view| view.is_usable(from));
        if kept > 0 && is_usable {
            self.read_hints(from);
        }
        // Whoever takes it for gone hands out hints for it even now.
        let count = if is_usable { kept } else { kept.max(1) };
        self.send(from, partition, DataMessage::HintsKept { op, count });
    }
}
