//! Holds back this node's answers to reads after it was away.
//!
//! What was written meanwhile waits as hints at its fallbacks. Until those hints are delivered this node may hold old values, so
//! it publishes that it is *behind*, and its answer as an owner counts in no read.
//!
//! The node asks each shard of every member how many hints it keeps for it, because any member may have been a fallback. One that
//! still takes it for gone counts as keeping some, and says when that has ended. Each must answer "none" twice, because a hint may
//! still have been in flight at the first answer. After a time the node's answers count again in any case: a slow repair must not
//! exclude it for good.

use crate::base::{Bug, MemberId, Micros, Now, PartitionId, ShardIndex, VecMap};
use crate::data::context::{Context, Envelope};
use crate::data::store::group_of;
use crate::message::{DataMessage, OpId};
use crate::ring::{Liveness, View};

/// How long a member is waited for that says nothing.
const ANSWER_TIMEOUT: Micros = Micros::from_millis(1_000);
/// How long hints are waited for.
pub(super) const HINTS_TIMEOUT: Micros = Micros::from_millis(5_000);
/// A question without an answer is repeated after this.
const REPEAT_AFTER: Micros = Micros::from_millis(100);
/// A shard that keeps hints says when they are delivered. It is asked again after this, in case that was lost.
const REMIND_AFTER: Micros = Micros::from_millis(1_000);
/// A shard is woken far more often. After a longer gap the node was paused, and perhaps taken for gone.
const PAUSE_MIN: Micros = Micros::from_millis(500);
/// After so much time without a call it is noted how far the clock was.
const IDLE_MIN: Micros = Micros::from_millis(100);

/// What a member has said about the hints that it keeps for this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hints {
    Unknown,
    Some,
    NoneOnce,
}

/// The groups of partitions that one shard of this node shares with one of a member.
#[derive(Debug, Clone, Copy)]
struct Awaited {
    hints: Hints,
    /// The groups are the first one and every so many after it.
    stride: u8,
    ask_at: Micros,
}

/// What this node waits for since it is back.
#[derive(Debug, Clone, Default)]
pub struct CatchUp {
    /// Names this return in questions and answers: those of an earlier one mean nothing.
    op: OpId,
    since: Micros,
    /// By the first of the groups, and by member.
    awaited: VecMap<(u8, MemberId), Awaited>,
}

impl CatchUp {
    /// Notices that this node has just started, or that others had taken it for gone.
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&View>) {
        if old.is_none_or(|old| old.returns != cx.view().returns) {
            self.begin(cx);
        }
    }
    /// Before anything is answered after a pause.
    pub fn notice_pause(&mut self, cx: &mut Context, last: Now) {
        if cx.now().wall.since(last.wall) >= IDLE_MIN {
            cx.store.clock_mut().rested(last.wall);
        }
        if cx.now().mono.since(last.mono) >= PAUSE_MIN && cx.try_view().is_some() {
            self.begin(cx);
        }
    }
    fn begin(&mut self, cx: &mut Context) {
        *self = CatchUp { op: cx.op_id(), since: cx.now().mono, awaited: VecMap::new() };
        let view = cx.view();
        for member in view
            .topology
            .members
            .iter()
            .filter(|it| it.id != view.me && view.liveness_of(it.id) != Liveness::Down)
        {
            // Its answer tells whether it has more shards.
            let awaited =
                Awaited { hints: Hints::Unknown, stride: cx.config().shard_count, ask_at: Micros(0) };
            self.awaited.insert((cx.config().shard.0, member.id), awaited);
        }
        self.ask(cx);
    }
    /// Gives up on whoever cannot or does not say, and asks the others again.
    pub fn tick(&mut self, cx: &mut Context) {
        let (view, waited) = (cx.view(), cx.now().mono.since(self.since));
        self.awaited.retain(|(_, member), Awaited { hints, .. }| {
            let is_there =
                view.topology.member(*member).is_some() && view.liveness_of(*member) != Liveness::Down;
            is_there && waited < if *hints == Hints::Unknown { ANSWER_TIMEOUT } else { HINTS_TIMEOUT }
        });
        self.ask(cx);
    }
    fn ask(&mut self, cx: &mut Context) {
        self.publish(cx);
        let now = cx.now().mono;
        for ((group, member), awaited) in self.awaited.iter_mut().filter(|(_, awaited)| awaited.ask_at <= now)
        {
            awaited.ask_at = now + REPEAT_AFTER;
            cx.send(*member, PartitionId(u16::from(*group)), DataMessage::HintsAsked { op: self.op });
        }
    }
    /// `shard_count` is that of the member.
    pub fn on_hints_kept(&mut self, cx: &mut Context, head: Envelope, count: u64, shard_count: u8) {
        let Envelope { from, partition, op } = head;
        let (group, now) = (group_of(partition), cx.now().mono);
        let Some(known) = self.awaited.remove(&(group, from)) else { return };
        if op != self.op {
            self.awaited.insert((group, from), known);
            return;
        }
        let stride = known.stride.max(shard_count);
        for other in (group..stride).step_by(usize::from(known.stride)).skip(1) {
            self.awaited.insert((other, from), Awaited { hints: Hints::Unknown, stride, ask_at: now });
        }
        let next = match (known.hints, count) {
            (Hints::NoneOnce, 0) => None,
            (_, 0) => Some((Hints::NoneOnce, now)),
            _ => Some((Hints::Some, now + REMIND_AFTER)),
        };
        self.awaited.extend(next.map(|(hints, ask_at)| ((group, from), Awaited { hints, stride, ask_at })));
        self.ask(cx);
    }
    fn publish(&self, cx: &mut Context) {
        let groups = self.awaited.iter().flat_map(|((first, _), awaited)| {
            (*first..ShardIndex::COUNT_MAX).step_by(usize::from(awaited.stride))
        });
        if !cx.has_bug(Bug::ReturnedOwnerCountsEarly) {
            cx.status.behind_groups = groups.fold(0, |groups, group| groups | 1 << group);
        }
    }
}
