//! Rounds of garbage collection: the members find out, for one group of partitions at a time, up to when all owners hold all that was
//! written.
//!
//! A member that holds something dead leads a round. All members take part, because any of them may hold a hint or give a
//! dot; only members that are marked away do not. The leader asks for one step after another:
//!
//! ```text
//!  Promise   give no dot any more to a write stamped up to T          (synced)
//!  Home      keep no hints, nothing that an earlier round has set free, and nothing of partitions given away
//!  Agree     send the other owners all that they hold otherwise       repair/anti_entropy.rs
//!  Know      keep that all is repaired through T: the fence stands    (synced)
//!  Free      remove what was dead by T                                sweep.rs
//! ```
//!
//! A round belongs to one epoch, in which no partition of the group moves, and to one incarnation of each member. When a member
//! cannot be reached, starts again or learns of another epoch, the round ends. Nothing has to be undone then: a promise
//! that was kept in vain, or a fence that only some members have, does no harm.
//!
//! The order is not free. Compared before hints are home, an owner may lack what comes home later. Without the promise,
//! a write of that time may still appear on one owner only.
//!
//! A member refuses a round whose T its own clock has not reached. So a value is removed only once it has expired by the
//! clocks of all members.
//!
//! A *repair round* has only the steps `Home` and `Agree`, and leaves out one member that is down. In its `Home` the
//! owners of journals catch up with each other too, for trees do not cover those. Afterwards the other owners have all of that
//! member's writes, and it can be marked away (`control/planning/away.rs`). A node that is to be refilled leads
//! such rounds without itself.
//!
//! A *recopy round* has the same two steps, and ends a refill or a removal (`control/planning/recopy.rs`). It leaves out
//! the members that are refilling, but the one that it is for gets the writes too. It waits neither for moves nor for
//! journals, because those may be waiting for that member. It is not given up while its epoch lasts.

use crate::base::{Bug, Epoch, MemberId, Members, Micros, PartitionId, ShardIndex, VecMap};
use crate::data::context::{Context, Envelope};
use crate::data::io::ToControl;
use crate::data::journal::Journals;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::repair::AntiEntropy;
use crate::data::store::{Until, group_of, partitions_of};
use crate::message::{DataMessage, OpId, RoundStep};
use crate::ring::{Folder, Goal, Member};
use crate::version::Hlc;

/// A member that has not said that it is done is asked again after this.
const ASK_EVERY: Micros = Micros::from_millis(500);
/// A round that takes longer is given up.
const ROUND_TIMEOUT: Micros = Micros::from_secs(30);
/// After a step of another leader's repair round, this node waits so long before it leads one.
const REPAIR_PAUSE: Micros = Micros::from_millis(1_500);
/// A leader goes by another member's clock if that is behind its own by more.
const BEHIND_MS_MIN: u64 = 2_000;

/// What a round is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// To remove what was dead by that time.
    Collect { through: Hlc },
    /// To bring all writes to the owners, as the control plane has asked.
    Compare(Goal),
}

impl Purpose {
    fn goal(self) -> Option<Goal> {
        match self {
            Purpose::Collect { .. } => None,
            Purpose::Compare(goal) => Some(goal),
        }
    }
    fn is_recopy(self) -> bool {
        matches!(self, Purpose::Compare(Goal::Recopy(_)))
    }
    /// Whether a member does the steps, and must have got its hints.
    fn includes(self, member: &Member) -> bool {
        match self {
            Purpose::Collect { .. } => !member.away,
            Purpose::Compare(Goal::DoWithout(without)) => !member.away && member.id != without,
            Purpose::Compare(Goal::Recopy(_)) => !member.refilling,
        }
    }
    /// Whether an owner has to get all writes.
    fn reaches(self, owner: &Member) -> bool {
        self.includes(owner) || (self == Purpose::Compare(Goal::Recopy(owner.id)) && !owner.leaving)
    }
}

#[derive(Debug, Clone)]
pub struct Rounds {
    /// Those that this node leads, by group.
    led: VecMap<u8, Round>,
    /// When this node may begin the next one, by group.
    next: [Micros; ShardIndex::COUNT_MAX as usize],
    /// The number of the view's comparison, and a bit for each group whose repair round has ended since.
    compared: (u64, u16),
    /// Reports of steps that wait for the log.
    syncs: Continuations<(Envelope, DataMessage)>,
}

#[derive(Debug, Clone)]
struct Round {
    op: OpId,
    epoch: Epoch,
    purpose: Purpose,
    step: RoundStep,
    began: Micros,
    asked: Micros,
    /// Members that have not finished the step.
    awaited: Members,
    /// Which incarnation of each member does the steps.
    incarnations: VecMap<MemberId, u64>,
}

impl Round {
    fn begin(cx: &mut Context, purpose: Purpose) -> Round {
        let op = cx.op_id();
        let is_awaited = |member: &&Member| {
            let is_skipped = cx.has_bug(Bug::AbsentMemberSkipped) && !cx.view().is_usable(member.id);
            purpose.includes(member) && !is_skipped
        };
        Round {
            op,
            epoch: cx.epoch(),
            purpose,
            step: if purpose.goal().is_some() { RoundStep::Home } else { RoundStep::Promise },
            began: cx.now().mono,
            asked: cx.now().mono,
            awaited: cx.view().topology.members.iter().filter(is_awaited).map(|member| member.id).collect(),
            incarnations: VecMap::new(),
        }
    }
    /// Asks those who have not done the present step.
    fn ask(&mut self, cx: &mut Context, group: u8) {
        self.asked = cx.now().mono;
        let Round { op, epoch, purpose, step, .. } = *self;
        for member in &self.awaited {
            let message = match purpose {
                Purpose::Collect { through } => DataMessage::Round { op, epoch, step, through },
                Purpose::Compare(Goal::DoWithout(without)) => {
                    DataMessage::RepairRound { op, epoch, step, without }
                }
                Purpose::Compare(Goal::Recopy(lost)) => DataMessage::RecopyRound { op, epoch, step, lost },
            };
            cx.send(*member, PartitionId(u16::from(group)), message);
        }
    }
}

impl Rounds {
    pub fn new() -> Rounds {
        Rounds {
            led: VecMap::new(),
            next: Default::default(),
            compared: (0, 0),
            syncs: Continuations::new(PartId::Gc),
        }
    }
    /// Goes on with the rounds that this node leads, and begins those that are worth it.
    pub fn tick(&mut self, cx: &mut Context) {
        let view = cx.view().clone();
        if view.topology.members.len() < 2 || view.folder != Folder::Current {
            return;
        }
        if let Some(comparison) = view.comparison.filter(|comparison| comparison.number != self.compared.0) {
            self.compared = (comparison.number, 0);
            self.led.clear();
        }
        let (now, goal) = (cx.now().mono, view.comparison.map(|comparison| comparison.goal));
        let is_recopy = matches!(goal, Some(Goal::Recopy(_)));
        let is_complete = is_recopy
            || cx.has_bug(Bug::AbsentMemberSkipped)
            || view.missing().all(|member| goal == Some(Goal::DoWithout(member.id)));
        let through = cx
            .config()
            .collect_after
            .map(|lag| Hlc::from_millis(slowest_ms(cx).saturating_sub(lag.as_millis())));
        for group in cx.groups() {
            if let Some(round) = self.led.get_mut(&group) {
                let is_valid = round.epoch == cx.epoch()
                    && round.purpose.goal() == goal
                    && has_reached(cx, round.purpose);
                if !is_complete || !is_valid || (!is_recopy && now.since(round.began) > ROUND_TIMEOUT) {
                    self.led.remove(&group);
                } else if now.since(round.asked) >= ASK_EVERY {
                    round.ask(cx, group);
                }
            } else if is_recopy || is_complete && now >= self.next[usize::from(group)] {
                let purpose = match (goal, through) {
                    (Some(goal), _) if self.compared.1 & 1 << group == 0 => Purpose::Compare(goal),
                    (None, Some(through))
                        if owned(cx, group).any(|it| cx.store.trees().is_due(it, through)) =>
                    {
                        Purpose::Collect { through }
                    }
                    _ => continue,
                };
                if is_recopy || is_settled(cx, group) {
                    let mut round = Round::begin(cx, purpose);
                    round.ask(cx, group);
                    self.led.insert(group, round);
                }
            }
        }
    }
    /// At the leader: a member has done a step.
    pub fn on_step_done(&mut self, cx: &mut Context, head: Envelope, step: RoundStep, incarnation: u64) {
        let (Envelope { from, op, .. }, group) = (head, group_of(head.partition));
        let Some(round) = self.led.get_mut(&group).filter(|round| round.op == op && round.step == step)
        else {
            return;
        };
        if *round.incarnations.entry(from).or_insert(incarnation) != incarnation {
            // It may have lost what it had not synced.
            self.led.remove(&group);
            return;
        }
        round.awaited.retain(|member| *member != from);
        if !round.awaited.is_empty() {
            return;
        }
        round.awaited.extend(round.incarnations.keys().copied());
        round.step = match step {
            RoundStep::Promise => RoundStep::Home,
            RoundStep::Home => RoundStep::Agree,
            RoundStep::Agree if round.purpose.goal().is_some() => {
                let void = cx.view().topology.member(cx.me()).map_or(Epoch(0), |me| me.void);
                if round.purpose.goal() == Some(Goal::DoWithout(cx.me()))
                    && cx.status.is_void
                    && round.epoch >= void
                {
                    cx.status.redundant_groups |= 1 << group;
                }
                self.led.remove(&group);
                self.compared.1 |= 1 << group;
                return cx.tell_control(ToControl::Compared { number: self.compared.0, group });
            }
            RoundStep::Agree => RoundStep::Know,
            RoundStep::Know => RoundStep::Free,
            RoundStep::Free => {
                self.led.remove(&group);
                return;
            }
        };
        round.ask(cx, group);
    }
    /// At every member: a leader asks for a step. It gets no answer until the step is done, and asks again.
    pub fn on_step(
        &mut self,
        cx: &mut Context,
        anti_entropy: &mut AntiEntropy,
        journals: &mut Journals,
        head: Envelope,
        step: RoundStep,
        purpose: Purpose,
    ) {
        let (Envelope { from, op, .. }, group) = (head, group_of(head.partition));
        let (pause, through) = match (purpose, cx.config().collect_after) {
            (Purpose::Collect { through }, Some(pause)) => (pause, through),
            (Purpose::Collect { .. }, None) => return,
            (Purpose::Compare(_), _) => (REPAIR_PAUSE, Hlc(0)),
        };
        if cx.is_refilling() || !(purpose.is_recopy() || is_settled(cx, group)) || !has_reached(cx, purpose) {
            return;
        }
        if from != cx.me() && self.led.contains_key(&group) {
            // Two have begun at once: the one of the lower number goes on.
            if from > cx.me() {
                return;
            }
            self.led.remove(&group);
        }
        self.next[usize::from(group)] = cx.now().mono + pause;
        let is_done = match step {
            RoundStep::Promise => {
                if !cx.has_bug(Bug::PromiseForgotten) {
                    cx.observe(through);
                }
                cx.store.change_repaired(group, |repaired| repaired.promise(group, through)).is_ok()
            }
            RoundStep::Home => {
                let are_journals_home = match purpose.goal() {
                    Some(Goal::DoWithout(without)) if !cx.has_bug(Bug::AwayWithoutJournals) => {
                        journals.are_replicated(cx, head, without)
                    }
                    _ => true,
                };
                are_journals_home && is_home(cx, group, purpose)
            }
            RoundStep::Agree => {
                cx.has_bug(Bug::RoundWithoutComparison)
                    || anti_entropy.agrees(cx, head, &|owner| purpose.reaches(owner))
            }
            RoundStep::Know => {
                cx.store.change_repaired(group, |repaired| repaired.know(group, through)).is_ok()
            }
            RoundStep::Free => {
                cx.store.set_free(group, through);
                true
            }
        };
        let done = DataMessage::RoundDone { op, step, life: cx.config().entropy };
        if is_done && cx.store.is_durable(Until::Synced) {
            cx.answer(head, done);
        } else if is_done {
            cx.store.wait(Until::Synced, self.syncs.add((head, done)), None);
        }
    }
    pub fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        let (head, done) = self.syncs.take(token);
        if is_durable {
            cx.answer(head, done);
        }
    }
}

/// What the slowest clock shows that this node knows of: its member would refuse a later time.
fn slowest_ms(cx: &Context) -> u64 {
    let own_ms = cx.earliest_time().millis().min(cx.wall_ms());
    let clocks = cx
        .view()
        .clocks
        .iter()
        .filter(|(member, _)| !cx.view().topology.is_away(*member) && !cx.ignores_slower_clocks());
    let shown = clocks.map(|(_, offset_ms)| cx.now().mono.as_millis().saturating_add_signed(*offset_ms));
    shown.filter(|shown_ms| shown_ms + BEHIND_MS_MIN < own_ms).min().unwrap_or(own_ms)
}

/// Whether this node's clock has reached the time of a round.
fn has_reached(cx: &Context, purpose: Purpose) -> bool {
    !matches!(purpose, Purpose::Collect { through } if through > cx.earliest_time())
}

/// Whether no partition of a group moves.
fn is_settled(cx: &Context, group: u8) -> bool {
    partitions_of(&cx.view().topology, group).all(|(partition, state)| {
        state.next.is_empty() && state.releasing.is_empty() && !cx.view().topology.is_merging(partition)
    })
}

/// Partitions of a group that this node owns.
fn owned(cx: &Context, group: u8) -> impl Iterator<Item = PartitionId> {
    partitions_of(&cx.view().topology, group)
        .map(|(partition, _)| partition)
        .filter(|partition| cx.owns(*partition))
}

/// Whether this node holds nothing of a group but the live data of its own partitions.
fn is_home(cx: &Context, group: u8, purpose: Purpose) -> bool {
    // Hints for a member that is away, or has left, go to the other owners.
    let is_due = |target| cx.view().topology.member(target).is_none_or(|it| it.away || purpose.includes(it));
    let has_hints = cx.store.hints().counts().any(|(target, of, _)| group_of(of) == group && is_due(target));
    let has_leftovers =
        partitions_of(&cx.view().topology, group).any(|(partition, _)| match cx.owns(partition) {
            // Owners of which one has removed more than the other would send each other all of that.
            true => cx.has_garbage(partition),
            // Should a partition come back to this node, so would its old values.
            false => !cx.store.rebuild().is_read(partition) || cx.store.trees().holds(partition),
        });
    (!has_hints || cx.has_bug(Bug::HintsOverlooked)) && (!has_leftovers || purpose.is_recopy())
}
