//! Tracks the journals in which this node is *behind*. A quorum cannot rely on its vote there yet.
//!
//! It is behind after its start, after the others have taken it for down, in a partition that it gains, while
//! it needs a snapshot or has no room for more accepted steps, and when it has lacked a committed step for long.
//!
//! It then works in *rounds*. It asks the other owners how far they have applied, and the follower applies the
//! furthest of those steps. A round in which that takes little time ends the lag. Its answers must come from a majority, so a node
//! that starts alone stays behind, and shows that as soon as the others are back.
//!
//! No safety rule rests on this. It decides whether the node is ready, and when a learner gets its vote.
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice", §4.2.1. Differs: the follower measures its own
//! rounds, and also after a restart.

use super::follower::Follower;
use super::owners::{has_void_data, is_sole_owner, is_unused};
use super::read_index::{Heads, Queries};
use crate::base::{Bug, Epoch, KeyspaceId, MemberId, Members, Micros, PartitionId, VecMap};
use crate::data::catch_up::{Progress, Standing};
use crate::data::context::Context;
use crate::data::io::ToControl;
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::{CATCH_UP_ASK_EVERY, CATCH_UP_ROUND_MAX, LACKING_MAX, LEADER_BEHIND_MAX};
use crate::data::transport::Health;
use crate::message::{JournalMessage as Message, JournalPage as Page, OpId, RefusedWhy, StepId};
use crate::ring::View;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// So few steps are fetched sooner than their requests are moved to another leader.
const NEAR_COUNT_MAX: u64 = 8;

/// A step that the follower has to reach, and the owner that has applied it.
pub type Target = (JournalId, MemberId, StepId);

#[derive(Debug, Clone, Default)]
pub struct Lag {
    behind: ByJournal<Behind>,
    behind_count: usize,
    /// It has lacked more than one page of a journal. The fetches of the others wait behind those pages.
    is_far: bool,
    /// A committed step that each journal has lacked, and since when.
    lacking: VecMap<JournalId, (StepId, Micros)>,
    /// The bytes and the number of the journals that have caught up while others are still behind.
    finished: (u64, u64),
}

#[derive(Debug, Clone, Default)]
struct Behind {
    since: Micros,
    round: Round,
    state: State,
    /// It has found steps that it lacks.
    has_gap: bool,
    done_bytes: u64,
    /// The fetched steps and their bytes, by which the rest is estimated.
    steps: (u64, u64),
    /// `None` until its first page.
    left_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default)]
struct Round {
    /// 0 until it has begun.
    op: OpId,
    /// When an answer first named a step that it lacked. The wait for answers says nothing about the lag.
    fetching_since: Option<Micros>,
    /// The partition's `since`.
    epoch: Epoch,
    ask_at: Micros,
    /// The last applied step of each owner that has answered, or `None` if it has refused.
    answers: SmallVec<(MemberId, Option<StepId>), 2>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// It waits for owners that are heard.
    #[default]
    Asking,
    Fetching(MemberId, StepId),
    /// It has all that the owners within reach have, but they are too few.
    Blocked,
    Reached,
}

/// Whether this node can be behind in a journal. One that is merged or at risk takes no steps.
fn is_judged(cx: &Context, id: JournalId) -> bool {
    let topology = &cx.view().topology;
    cx.owns(id.partition)
        && !is_sole_owner(cx, id.partition)
        && !topology.is_merging(id.partition)
        && !topology.is_at_risk(id.partition)
}

/// Returns the other owners that are up and have their data.
fn sources(cx: &Context, id: JournalId) -> Members {
    let owners = cx.partition(id.partition).owners.iter().copied();
    owners.filter(|owner| *owner != cx.me() && cx.view().is_usable(*owner)).collect()
}

/// A journal's number in questions, which comes back with the answers.
fn number_of(id: JournalId) -> u32 {
    u32::from(id.partition.0) << 8 | u32::from(id.keyspace.0)
}

fn journal_of(number: u32) -> JournalId {
    JournalId { partition: PartitionId((number >> 8) as u16), keyspace: KeyspaceId(number as u8) }
}

impl Lag {
    // --- falling behind ---

    /// Notices a start, a return, a refill, and the partitions that this node gains. `old` is the view before.
    pub fn on_view(&mut self, cx: &mut Context, follower: &Follower, old: Option<&View>) {
        let view = cx.view().clone();
        let was_refilling = |old: &View| old.topology.member(old.me).is_some_and(|me| me.refilling);
        let old = old.filter(|old| old.returns == view.returns && (was_refilling(old) || !cx.is_refilling()));
        if old.is_some_and(|old| old.topology.epoch == view.topology.epoch) {
            return;
        }
        // A node that has missed the epoch in which a copy began may have missed steps of its targets too.
        let old = old.filter(|old| {
            old.topology.spread == view.topology.spread || old.topology.epoch.0 + 1 == view.topology.epoch.0
        });
        for partition in cx.partitions().filter(|it| !old.is_some_and(|old| old.owns(*it))) {
            for keyspace in view.topology.keyspaces.iter().map(|keyspace| keyspace.id) {
                let id = JournalId { partition, keyspace };
                if cx.is_strong(keyspace) && !is_unused(cx, id) && self.fall_behind(cx, id) {
                    // Earlier answers may be from before the absence.
                    self.behind.get_mut(id).round = Round::default();
                }
            }
        }
        self.advance_all(cx, follower);
    }

    /// Notes that this node is behind in a journal, if it can be. Returns whether it is.
    pub fn fall_behind(&mut self, cx: &Context, id: JournalId) -> bool {
        if self.behind.get(id).is_none() && is_judged(cx, id) {
            self.behind.get_mut(id).since = cx.now().mono;
            self.behind_count += 1;
        }
        self.is_behind(id)
    }

    /// Does the regular work. Returns the steps of which the follower has to be told again.
    pub fn tick(&mut self, cx: &mut Context, follower: &Follower) -> Vec<Target> {
        let now = cx.now().mono;
        self.lacking.retain(|id, (step, _)| cx.owns(id.partition) && cx.store.journal(*id).applied() < *step);
        for id in follower.lagging(cx) {
            let (_, since) = *self.lacking.entry(id).or_insert((follower.commit(id), now));
            if follower.needs_snapshot(cx, id) || cx.silent_from(since) + LACKING_MAX <= now {
                self.fall_behind(cx, id);
            }
        }
        let targets = self.advance_all(cx, follower);
        self.tell_if_caught_up(cx);
        targets
    }

    // --- rounds ---

    /// Takes an owner's answers. Returns the steps that the follower has to reach.
    pub fn on_heads(
        &mut self,
        cx: &mut Context,
        follower: &Follower,
        (member, op): (MemberId, OpId),
        heads: Heads,
    ) -> Vec<Target> {
        let mut ids = Vec::new();
        for (number, head) in heads {
            if let Err(RefusedWhy::StaleEpoch(epoch)) = head {
                cx.saw_epoch(member, epoch);
            }
            let id = journal_of(number);
            if self.behind.get(id).is_some_and(|behind| behind.round.op == op) {
                self.behind.get_mut(id).round.on_answer(member, head.ok().map(|head| head.applied));
                ids.push(id);
            }
        }
        self.advance(cx, follower, ids)
    }

    fn advance_all(&mut self, cx: &mut Context, follower: &Follower) -> Vec<Target> {
        let ids = if self.behind_count == 0 { Vec::new() } else { self.behind.keys().collect() };
        self.advance(cx, follower, ids)
    }

    fn advance(&mut self, cx: &mut Context, follower: &Follower, ids: Vec<JournalId>) -> Vec<Target> {
        let (mut targets, mut questions, mut new_op) = (Vec::new(), VecMap::<OpId, Queries>::new(), None);
        let now = cx.now().mono;
        for id in ids {
            if !self.is_behind(id) {
                continue; // A peer has named it twice.
            }
            let (behind, epoch) = (self.behind.get_mut(id), cx.partition(id.partition).since);
            let is_current = behind.round.op != 0 && behind.round.epoch == epoch;
            behind.state = if is_current { behind.round.judge(cx, id) } else { State::Asking };
            let is_fetching = follower.commit(id) > cx.store.journal(id).applied();
            let has_caught_up = behind.state == State::Reached
                && behind.round.fetching_since.is_none_or(|since| now < since + CATCH_UP_ROUND_MAX)
                && !(is_fetching && follower.needs_snapshot(cx, id));
            if has_caught_up || !is_judged(cx, id) {
                self.end(id);
                continue;
            }
            if has_void_data(cx) {
                *behind = Behind { since: behind.since, state: State::Blocked, ..Behind::default() };
                continue;
            }
            if !is_current || behind.state == State::Reached {
                let op = *new_op.get_or_insert_with(|| cx.op_id());
                // Rounds that end at once must not follow each other at the pace of the network.
                let ask_at = if is_current && is_fetching { behind.round.ask_at } else { now };
                behind.round = Round { op, epoch, ask_at, ..Round::default() };
                behind.state = State::Asking;
            }
            if let State::Fetching(source, step) = behind.state {
                behind.has_gap = true;
                behind.round.fetching_since.get_or_insert(now);
                self.is_far |= step.index > cx.store.journal(id).applied().index + NEAR_COUNT_MAX;
                if is_fetching {
                    continue;
                }
                targets.push((id, source, step));
            }
            behind.round.ask(cx, id, behind.state, questions.entry(behind.round.op).or_default());
        }
        questions.into_iter().for_each(|(op, queries)| queries.send(cx, op, Message::ReadIndex));
        targets
    }

    fn end(&mut self, id: JournalId) {
        let (done_bytes, (bytes, count)) = (self.behind.get_mut(id).done_bytes, self.finished);
        self.behind.remove(id);
        self.lacking.remove(&id);
        self.behind_count -= 1;
        self.is_far &= self.behind_count > 0;
        self.finished = match self.behind_count {
            0 => (0, 0),
            _ => (bytes + done_bytes, count + u64::from(done_bytes > 0)),
        };
    }

    /// A learner that is behind in none of its new journals asks for its vote.
    fn tell_if_caught_up(&self, cx: &mut Context) {
        let view = cx.view();
        if view.topology.is_learning
            && view.topology.is_receiving(view.me)
            && (self.behind_count == 0 || !self.behind.keys().any(|id| view.is_learner(id.partition)))
        {
            let groups = cx.groups().fold(0, |groups, group| groups | 1 << group);
            cx.tell_control(ToControl::CaughtUp { epoch: cx.epoch(), groups });
        }
    }

    // --- its state ---

    #[inline]
    pub fn is_behind(&self, id: JournalId) -> bool {
        self.behind_count > 0 && self.behind.get(id).is_some()
    }

    /// Whether it has been fetching for so long that no request should wait for it.
    pub fn is_far_behind(&self, cx: &Context, id: JournalId) -> bool {
        let has_waited = |behind: &Behind| behind.since + LEADER_BEHIND_MAX <= cx.now().mono;
        self.is_far && self.behind.get(id).is_some_and(has_waited)
    }

    /// Counts a page that the follower is about to store. `commit` is the step that it has to reach.
    pub fn on_page(&mut self, cx: &Context, id: JournalId, page: &Page, commit: StepId) {
        if !self.is_behind(id) {
            return;
        }
        let (behind, side) = (self.behind.get_mut(id), cx.store.journal(id).state.side.as_ref());
        let bytes = page.weight() as u64;
        match page {
            Page::Records { summary, next, .. } => {
                behind.done_bytes = side.map_or(0, |side| side.copied_bytes) + bytes;
                let left_bytes = summary.totals.bytes.saturating_sub(behind.done_bytes);
                behind.left_bytes = Some(if next.is_some() { left_bytes } else { 0 });
            }
            Page::Steps(steps) if side.is_none() => {
                let Some(last) = steps.last() else { return };
                let left_count = commit.index.saturating_sub(last.id.index);
                behind.done_bytes += bytes;
                behind.steps = (behind.steps.0 + steps.len() as u64, behind.steps.1 + bytes);
                behind.left_bytes = Some(left_count.saturating_mul(behind.steps.1 / behind.steps.0));
            }
            _ => {}
        }
        self.is_far |= behind.left_bytes > Some(0);
    }

    /// Returns the bytes of the journals in which it lacks steps. Those without a page yet count as average ones.
    pub fn progress(&self) -> Option<Progress> {
        let (mut done_bytes, mut known_count) = self.finished;
        let (mut left_bytes, mut unknown_count, mut largest) = (0u64, 0, None);
        for (id, behind) in self.behind.iter().take(self.behind_count).filter(|(_, it)| it.has_gap) {
            done_bytes += behind.done_bytes;
            left_bytes = left_bytes.saturating_add(behind.left_bytes.unwrap_or(0));
            *if behind.left_bytes.is_some() { &mut known_count } else { &mut unknown_count } += 1;
            largest = largest.max(Some((behind.left_bytes, id.keyspace.0)));
        }
        let known_bytes = done_bytes.saturating_add(left_bytes);
        let total_bytes =
            (known_bytes / known_count.max(1)).saturating_mul(unknown_count).saturating_add(known_bytes);
        Some(Progress { database: Some(largest?.1), done_bytes, total_bytes, ..Progress::default() })
    }

    /// Says what its lag means for the node.
    pub fn standing(&self, cx: &Context, follower: &Follower) -> Standing {
        let (mut standing, view) = (Standing::default(), cx.view());
        for (id, behind) in self.behind.iter().take(self.behind_count) {
            let no_room = follower.no_room(cx, id);
            let is_blocked = behind.state == State::Blocked || no_room.is_some();
            let is_voter = cx.partition(id.partition).owners.contains(&view.me) || !view.topology.is_learning;
            standing.is_catching_up |= is_voter && !is_blocked && !cx.has_bug(Bug::ReadyWhileBehind);
            standing.is_blocked |= is_voter && is_blocked;
            standing.is_receiving |= !is_blocked;
            standing.no_room = standing.no_room.into_iter().chain(no_room).max_by_key(|it| it.missing_bytes);
        }
        standing
    }
}

impl Round {
    /// Takes an answer. A later one can only lower the target: its owner has lost unsynced steps.
    fn on_answer(&mut self, member: MemberId, applied: Option<StepId>) {
        match self.answers.iter_mut().find(|(known, _)| *known == member) {
            Some((_, known)) => *known = if known.is_some() { applied.min(*known) } else { applied },
            None => self.answers.push((member, applied)),
        }
    }

    fn judge(&mut self, cx: &Context, id: JournalId) -> State {
        let sources = sources(cx, id);
        self.answers.retain(|(member, _)| sources.contains(member));
        let told = || self.answers.iter().filter_map(|(member, applied)| Some((*member, (*applied)?)));
        let furthest = told().max_by_key(|(_, step)| *step);
        if let Some((source, step)) = furthest.filter(|(_, step)| *step > cx.store.journal(id).applied()) {
            return State::Fetching(source, step);
        }
        let is_awaited = |source: &MemberId| {
            self.answers.iter().all(|(member, _)| member != source)
                && cx.transport.health(*source, id.partition) < Health::Silent
        };
        if sources.iter().any(is_awaited) {
            return State::Asking;
        }
        // Where most owners have lost their data, the rest is all that there is.
        let owners = &cx.partition(id.partition).owners;
        let whole =
            || owners.iter().filter(|it| cx.view().topology.member(**it).is_some_and(|it| !it.refilling));
        let count = told().count() + usize::from(whole().any(|owner| *owner == cx.me()));
        if count >= whole().count().min(owners.len() / 2 + 1) { State::Reached } else { State::Blocked }
    }

    fn ask(&mut self, cx: &Context, id: JournalId, state: State, queries: &mut Queries) {
        if cx.now().mono < self.ask_at {
            return;
        }
        for source in sources(cx, id) {
            if state == State::Asking && self.answers.iter().any(|(member, _)| *member == source) {
                continue;
            }
            self.ask_at = cx.now().mono + CATCH_UP_ASK_EVERY + cx.longest_trip(id.partition);
            queries.add(cx, source, number_of(id), id, self.epoch);
        }
    }
}
