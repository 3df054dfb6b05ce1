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
//!
//! A member refuses a round whose T its own clock has not reached. So a value is removed only once it has expired by the
//! clocks of all members.
//!
//! A *repair round* has only the steps `Home` and `Agree`, and leaves out one member that is down. Afterwards the other
//! owners have all of its writes, and it can be marked away (`control/away.rs`).

use super::groups::{group_of, partitions_of};
use super::shard::Shard;
use super::waits::{Until, Waiter};
use super::{Output, ToControl};
use crate::base::{BTreeMap, Bug, Epoch, MemberId, Members, Micros, PartitionId, ShardIndex};
use crate::message::{DataMessage, OpId, RoundStep};
use crate::ring::{ClusterView, Folder, Member};
use crate::version::Hlc;

/// A member that has not said that it is done is asked again after this.
const ASK_EVERY: Micros = Micros::from_millis(500);
/// A round that takes longer is given up.
const ROUND_MAX: Micros = Micros::from_secs(30);
/// After a step of another leader's repair round, this node waits so long before it leads one.
const REPAIR_PAUSE: Micros = Micros::from_millis(1_500);
/// A leader goes by another member's clock if that is behind its own by more.
const BEHIND_MS_MIN: u64 = 2_000;

/// What a round is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// To remove what was dead by that time.
    Collect { through: Hlc },
    /// To bring all writes to all owners but one, which is down.
    Repair { without: MemberId },
}

impl Purpose {
    fn without(self) -> Option<MemberId> {
        match self {
            Purpose::Collect { .. } => None,
            Purpose::Repair { without } => Some(without),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Rounds {
    /// Those that this node leads, by group.
    led: BTreeMap<u8, Led>,
    /// When this node may begin the next one, by group.
    next: [Micros; ShardIndex::COUNT_MAX as usize],
    /// The number of the view's comparison, and a bit for each group whose repair round has ended since.
    compared: (u64, u16),
}

#[derive(Debug, Clone)]
struct Led {
    op: OpId,
    epoch: Epoch,
    purpose: Purpose,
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
        let Some(view) = self.view.clone() else { return };
        if view.topology.members.len() < 2 || view.folder != Folder::Current {
            return;
        }
        if let Some(comparison) =
            view.comparison.filter(|comparison| comparison.number != self.rounds.compared.0)
        {
            self.rounds.compared = (comparison.number, 0);
            self.rounds.led.clear();
        }
        let (now, without) = (self.now.mono, view.comparison.map(|comparison| comparison.without));
        let skips = self.config.sabotage.is(Bug::AbsentMemberSkipped);
        let is_complete = skips || view.missing().all(|member| Some(member.id) == without);
        let through =
            self.config.collect_after.map(|lag| self.slowest_ms(&view).saturating_sub(lag.as_millis()));
        for group in self.groups() {
            if let Some(led) = self.rounds.led.get(&group) {
                let is_valid = led.epoch == self.epoch()
                    && led.purpose.without() == without
                    && self.has_reached(led.purpose);
                if !is_complete || !is_valid || now.since(led.began) > ROUND_MAX {
                    self.rounds.led.remove(&group);
                } else if now.since(led.asked) >= ASK_EVERY {
                    self.ask_step(group);
                }
            } else if is_complete && now >= self.rounds.next[usize::from(group)] {
                let purpose = match (without, through.map(Hlc::from_millis)) {
                    (Some(without), _) if self.rounds.compared.1 & 1 << group == 0 => {
                        Purpose::Repair { without }
                    }
                    (None, Some(through)) if self.has_collectable(&view, group, through) => {
                        Purpose::Collect { through }
                    }
                    _ => continue,
                };
                if self.is_settled(&view, group) {
                    self.begin_round(&view, group, purpose);
                }
            }
        }
    }
    /// What the slowest clock shows that this node knows of: its member would refuse a later time.
    fn slowest_ms(&self, view: &ClusterView) -> u64 {
        let own_ms = self.earliest_time().millis().min(self.wall_ms());
        if self.ignores_slower_clocks() {
            return own_ms;
        }
        let clocks = view.clocks.iter().filter(|(member, _)| !view.topology.is_away(*member));
        let shown = clocks.map(|(_, offset_ms)| self.now.mono.as_millis().saturating_add_signed(*offset_ms));
        shown.filter(|shown_ms| shown_ms + BEHIND_MS_MIN < own_ms).min().unwrap_or(own_ms)
    }
    /// Two named bugs. A forgotten promise shows only at a member whose clock has not reached the promised time.
    pub(super) fn ignores_slower_clocks(&self) -> bool {
        self.config.sabotage.is(Bug::RoundTrustsOneClock) || self.config.sabotage.is(Bug::PromiseForgotten)
    }
    /// Whether this node's clock has reached the time of a round.
    fn has_reached(&self, purpose: Purpose) -> bool {
        !matches!(purpose, Purpose::Collect { through } if through > self.earliest_time())
    }
    /// Whether no partition of a group moves.
    fn is_settled(&self, view: &ClusterView, group: u8) -> bool {
        partitions_of(&view.topology, group).all(|(partition, state)| {
            state.next.is_empty() && state.releasing.is_empty() && !view.extension.is_merging(partition)
        })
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
    fn begin_round(&mut self, view: &ClusterView, group: u8, purpose: Purpose) {
        let skips = self.config.sabotage.is(Bug::AbsentMemberSkipped);
        let is_awaited = |member: &&Member| {
            !member.away && Some(member.id) != purpose.without() && (!skips || view.is_usable(member.id))
        };
        let led = Led {
            op: self.op_id(),
            epoch: self.epoch(),
            purpose,
            step: if purpose.without().is_some() { RoundStep::Home } else { RoundStep::Promise },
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
        let Led { op, epoch, purpose, step, .. } = *led;
        for member in led.awaited.clone() {
            let message = match purpose {
                Purpose::Collect { through } => DataMessage::Round { op, epoch, step, through },
                Purpose::Repair { without } => DataMessage::RepairRound { op, epoch, step, without },
            };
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
            RoundStep::Agree if led.purpose.without().is_some() => {
                self.rounds.led.remove(&group);
                self.rounds.compared.1 |= 1 << group;
                return self
                    .push(Output::Control(ToControl::Compared { number: self.rounds.compared.0, group }));
            }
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
        (op, epoch, step): (OpId, Epoch, RoundStep),
        purpose: Purpose,
    ) {
        self.saw_epoch(from, epoch);
        let group = group_of(partition);
        let (pause, through) = match purpose {
            Purpose::Collect { through } => (self.config.collect_after, through),
            Purpose::Repair { .. } => (Some(REPAIR_PAUSE), Hlc(0)),
        };
        let (Some(pause), Some(view)) = (pause, self.view.clone()) else { return };
        if epoch != self.epoch()
            || self.is_refilling()
            || !self.is_settled(&view, group)
            || !self.has_reached(purpose)
        {
            return;
        }
        if from != view.me && self.rounds.led.contains_key(&group) {
            // Two have begun at once: the one of the lower number goes on.
            if from > view.me {
                return;
            }
            self.rounds.led.remove(&group);
        }
        self.rounds.next[usize::from(group)] = self.now.mono + pause;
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
                let has_hints = hints.any(|(target, partition, _)| {
                    group_of(partition) == group && Some(target) != purpose.without()
                }) && !self.config.sabotage.is(Bug::HintsOverlooked);
                // Owners of which one has removed more than the other would send each other all of that.
                if has_hints || self.is_collecting(&view, group) || self.has_leftovers(&view, group) {
                    return;
                }
            }
            RoundStep::Agree => {
                if !self.config.sabotage.is(Bug::RoundWithoutComparison)
                    && !self.agrees(from, group, op, purpose.without())
                {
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
