//! Holds back this node's answers to reads after it was away.
//!
//! What was written meanwhile waits as hints at its fallbacks. Until those hints are delivered this node may hold old values, so
//! it publishes that it is *behind*, and its answer as an owner counts in no read.
//!
//! The node asks every member, for each group of partitions, how many hints that member keeps for it. A member that
//! still takes it for gone counts as keeping some. Each member must answer "none" twice, because a hint may still have
//! been in flight at the first answer. After a time the node's answers count again in any case: a slow repair must not
//! exclude it for good.

use crate::base::{BTreeMap, Bug, MemberId, Micros, Now, PartitionId};
use crate::data::context::{Context, Envelope};
use crate::data::store::group_of;
use crate::message::{DataMessage, OpId};
use crate::ring::{ClusterView, Liveness};

/// How long a member is waited for that says nothing.
const ANSWER_TIMEOUT: Micros = Micros::from_millis(1_000);
/// How long hints are waited for.
const HINTS_TIMEOUT: Micros = Micros::from_millis(5_000);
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

/// What this node waits for since it is back.
#[derive(Debug, Clone, Default)]
pub struct CatchUp {
    /// Names this return in questions and answers: those of an earlier one mean nothing.
    op: OpId,
    since: Micros,
    /// By group of partitions and member.
    awaited: BTreeMap<(u8, MemberId), Hints>,
}

impl CatchUp {
    /// Notices that this node has just started, or that others had taken it for gone.
    pub fn on_view(&mut self, cx: &mut Context, old: Option<&ClusterView>) {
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
        *self = CatchUp { op: cx.op_id(), since: cx.now().mono, awaited: BTreeMap::new() };
        let view = cx.view();
        for member in view
            .topology
            .members
            .iter()
            .filter(|it| it.id != view.me && view.liveness_of(it.id) != Liveness::Down)
        {
            for group in cx.groups() {
                self.awaited.insert((group, member.id), Hints::Unknown);
            }
        }
        self.ask(cx);
    }
    /// Gives up on whoever cannot or does not say, and asks the others again.
    pub fn tick(&mut self, cx: &mut Context) {
        let (view, waited) = (cx.view(), cx.now().mono.since(self.since));
        self.awaited.retain(|(_, member), hints| {
            let is_there =
                view.topology.member(*member).is_some() && view.liveness_of(*member) != Liveness::Down;
            is_there && waited < if *hints == Hints::Unknown { ANSWER_TIMEOUT } else { HINTS_TIMEOUT }
        });
        self.ask(cx);
    }
    fn ask(&self, cx: &mut Context) {
        self.publish(cx);
        for (group, member) in self.awaited.keys() {
            cx.send(*member, PartitionId(u16::from(*group)), DataMessage::HintsAsked { op: self.op });
        }
    }
    pub fn on_hints_kept(&mut self, cx: &mut Context, head: Envelope, count: u64) {
        let Envelope { from, partition, op } = head;
        let place = (group_of(partition), from);
        let Some(hints) = self.awaited.get_mut(&place).filter(|_| op == self.op) else { return };
        match (*hints, count) {
            (Hints::NoneOnce, 0) => {
                self.awaited.remove(&place);
                self.publish(cx);
            }
            (_, 0) => {
                *hints = Hints::NoneOnce;
                cx.send(from, partition, DataMessage::HintsAsked { op });
            }
            _ => *hints = Hints::Some,
        }
    }
    fn publish(&self, cx: &mut Context) {
        if !cx.has_bug(Bug::ReturnedOwnerCountsEarly) {
            cx.status.behind_groups = self.awaited.keys().fold(0, |groups, (group, _)| groups | 1 << group);
        }
    }
}
