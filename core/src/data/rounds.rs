//! Rounds of collection: the members find out, for one group of partitions at a time, up to when all owners hold all that was
//! written.
//!
//! A member that holds something dead leads a round. All members take part, because any of them may hold a hint or give a
//! dot; only those that the others go on without do not. The leader asks for one step after another:
//!
//! ```text
//!  Promise   give no dot any more to a write stamped up to T          (synced)
//!  Home      keep no hints, nothing that an earlier round has set free, and nothing of partitions given away
//!  Agree     send the other owners all that they hold otherwise       agree.rs
//!  Know      keep that all is repaired through T: the fence stands    (synced)
//!  Free      remove what was dead by T                                collect.rs
//! ```
//!
//! A round belongs to one epoch, in which no partition of the group moves, and to one life of each member. When a member
//! cannot be reached, starts again or learns of another epoch, the round ends. Nothing has to be undone then: a promise
//! that was kept in vain, or a fence that only some members have, does no harm.
//!
//! The order is not free. Compared before hints are home, an owner may lack what comes home later. Without the promise,
//! a write of that time may still appear on one owner only.

use super::groups::{group_of, partitions_of};
use super::shard::Shard;
use super::waits::{Until, Waiter};
use crate::base::{BTreeMap, Bug, Epoch, MemberId, Members, Micros, PartitionId, ShardIndex};
use crate::message::{DataMessage, OpId, RoundStep};
use crate::ring::{ClusterView, Member};
use crate::version::Hlc;

/// A member that has not said that it is done is asked again after this.
const ASK_EVERY: Micros = Micros::from_millis(500);
/// A round that takes longer is given up.
const ROUND_MAX: Micros = Micros::from_secs(30);

#[derive(Debug, Clone, Default)]
pub(super) struct Rounds {
    /// Those that this node leads, by group.
    led: BTreeMap<u8, Led>,
    /// When this node may begin the next one, by group.
    next: [Micros; ShardIndex::COUNT_MAX as usize],
}

#[derive(Debug, Clone)]
struct Led {
    op: OpId,
    epoch: Epoch,
    through: Hlc,
    step: RoundStep,
    began: Micros,
    asked: Micros,
    /// Members that have not finished the step.
    awaited: Members,
    /// Which life of each member does the steps.
    lives: BTreeMap<MemberId, u64>,
}

impl Shard {
    /// Goes on with the rounds that this node leads, and begins those that are worth it.
    pub(super) fn tend_rounds(&mut self) {
        let (Some(lag), Some(view)) = (self.config.collect_after, self.view.clone()) else { return };
        if view.topology.members.len() < 2 {
            return;
        }
        let now = self.now.mono;
        let skips = self.config.sabotage.is(Bug::AbsentMemberSkipped);
        let is_complete = skips || view.missing().next().is_none();
        for group in self.groups() {
            if let Some(led) = self.rounds.led.get(&group) {
                if !is_complete || led.epoch != self.epoch() || now.since(led.began) > ROUND_MAX {
                    self.rounds.led.remove(&group);
                } else if now.since(led.asked) >= ASK_EVERY {
                    self.ask_step(group);
                }
            } else if is_complete && now >= self.rounds.next[usize::from(group)] {
                let through = Hlc::from_millis(self.wall_ms().saturating_sub(lag.as_millis()));
                if self.is_settled(&view, group) && self.has_collectable(&view, group, through) {
                    self.begin_round(&view, group, through);
                }
            }
        }
    }
    /// Whether no partition of a group moves.
    fn is_settled(&self, view: &ClusterView, group: u8) -> bool {
        let mut states = partitions_of(&view.topology, group).map(|(_, state)| state);
        states.all(|state| state.next.is_empty() && state.releasing.is_empty())
    }
    /// Partitions of a group that this node owns.
    fn owned(view: &ClusterView, group: u8) -> impl Iterator<Item = PartitionId> + '_ {
        let partitions = partitions_of(&view.topology, group).map(|(partition, _)| partition);
        partitions.filter(|partition| view.owns(*partition))
    }
    fn has_collectable(&self, view: &ClusterView, group: u8, through: Hlc) -> bool {
        Shard::owned(view, group).any(|partition| self.store.trees.is_due(partition, through))
    }
    /// Whether something is still to be removed that the last round has set free.
    fn is_collecting(&self, view: &ClusterView, group: u8) -> bool {
        Shard::owned(view, group).any(|partition| self.is_being_collected(partition))
    }
    /// Whether this node may still hold what it gave away. Should the partition come back to it, so would the old values.
    fn has_leftovers(&self, view: &ClusterView, group: u8) -> bool {
        let store = &self.store;
        let may_hold = |partition| !store.rebuild.is_read(partition) || store.trees.holds(partition);
        partitions_of(&view.topology, group)
            .any(|(partition, _)| !view.owns(partition) && may_hold(partition))
    }
    fn begin_round(&mut self, view: &ClusterView, group: u8, through: Hlc) {
        let skips = self.config.sabotage.is(Bug::AbsentMemberSkipped);
        let is_awaited = |member: &&Member| !member.away && (!skips || view.is_usable(member.id));
        let led = Led {
            op: self.op_id(),
            epoch: self.epoch(),
            through,
            step: RoundStep::Promise,
            began: self.now.mono,
            asked: self.now.mono,
            awaited: view.topology.members.iter().filter(is_awaited).map(|member| member.id).collect(),
            lives: BTreeMap::new(),
        };
        self.rounds.led.insert(group, led);
        self.ask_step(group);
    }
    /// Asks those who have not done the present step.
    fn ask_step(&mut self, group: u8) {
        let now = self.now.mono;
        let Some(led) = self.rounds.led.get_mut(&group) else { return };
        led.asked = now;
        let Led { op, epoch, through, step, .. } = *led;
        for member in led.awaited.clone() {
            let message = DataMessage::Round { op, epoch, step, through };
            self.send(member, PartitionId(u16::from(group)), message);
        }
    }
    pub(super) fn on_round_done(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        op: OpId,
        step: RoundStep,
        life: u64,
    ) {
        let group = group_of(partition);
        let Some(led) = self.rounds.led.get_mut(&group).filter(|led| led.op == op && led.step == step) else {
            return;
        };
        if *led.lives.entry(from).or_insert(life) != life {
            // It may have lost what it had not synced.
            self.rounds.led.remove(&group);
            return;
        }
        led.awaited.retain(|member| *member != from);
        if !led.awaited.is_empty() {
            return;
        }
        led.awaited.extend(led.lives.keys().copied());
        led.step = match step {
            RoundStep::Promise => RoundStep::Home,
            RoundStep::Home => RoundStep::Agree,
            RoundStep::Agree => RoundStep::Know,
            RoundStep::Know => RoundStep::Free,
            RoundStep::Free => {
                self.rounds.led.remove(&group);
                return;
            }
        };
        self.ask_step(group);
    }

    // --- every member ---

    pub(super) fn on_round(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        (op, epoch, step, through): (OpId, Epoch, RoundStep, Hlc),
    ) {
        self.saw_epoch(from, epoch);
        let group = group_of(partition);
        let (Some(lag), Some(view)) = (self.config.collect_after, self.view.clone()) else { return };
        if epoch != self.epoch() || self.is_refilling() || !self.is_settled(&view, group) {
            return;
        }
        if from != view.me && self.rounds.led.contains_key(&group) {
            // Two have begun at once: the one of the lower number goes on.
            if from > view.me {
                return;
            }
            self.rounds.led.remove(&group);
        }
        self.rounds.next[usize::from(group)] = self.now.mono + lag;
        match step {
            RoundStep::Promise => {
                if !self.config.sabotage.is(Bug::PromiseForgotten) {
                    self.store.clock.observe(through);
                }
                if self.store.change_repaired(group, |repaired| repaired.promise(group, through)).is_err() {
                    return;
                }
            }
            RoundStep::Home => {
                let mut hints = self.store.hints.counts();
                let has_hints = hints.any(|(_, partition, _)| group_of(partition) == group)
                    && !self.config.sabotage.is(Bug::HintsOverlooked);
                // Owners of which one has removed more than the other would send each other all of that.
                if has_hints || self.is_collecting(&view, group) || self.has_leftovers(&view, group) {
                    return;
                }
            }
            RoundStep::Agree => {
                if !self.config.sabotage.is(Bug::RoundWithoutComparison) && !self.agrees(from, group, op) {
                    return; // It says so when it does.
                }
            }
            RoundStep::Know => {
                if self.store.change_repaired(group, |repaired| repaired.know(group, through)).is_err() {
                    return;
                }
            }
            RoundStep::Free => self.store.repaired.set_free(group, through),
        }
        self.wait(Until::Synced, Waiter::Round { to: from, partition, op, step });
    }
    /// A step is done, and on the disk.
    pub(super) fn say_done(&mut self, to: MemberId, partition: PartitionId, op: OpId, step: RoundStep) {
        let life = self.config.entropy;
        self.send(to, partition, DataMessage::RoundDone { op, step, life });
    }
}
