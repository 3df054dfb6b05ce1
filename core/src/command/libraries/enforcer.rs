//! Holds back the answer to a change until no call can run libraries that are older than this node's.
//!
//! A *round* first waits a moment for the members to adopt the libraries. Then it commits a barrier in each journal of those
//! that have not. It serves all changes that were decided when it began.

use super::io::{ChangeId, Context, MemberEpoch, Output, RETRY_PAUSE, SILENCE_MAX, TURN_TIME_MAX, in_doubt};
use crate::base::{Epoch, KeyspaceId, Micros};
use crate::command::error::err;
use crate::command::library_fence;
use crate::data::{Op, Reply};
use crate::ring::LibraryError;
use alloc::{collections::VecDeque, string::ToString, vec::Vec};

/// Members that are in reach get this long to adopt a change. After that the barriers are quicker.
const SPREAD_TIME_MAX: Micros = Micros::from_secs(1);
/// Most barriers that are asked for at a time.
const BARRIER_COUNT_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Enforcer {
    /// No call can run libraries from before this epoch.
    enforced: Epoch,
    round: Option<Round>,
    /// In the order of their arrival, and so of their epochs.
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    id: ChangeId,
    refusal: Option<LibraryError>,
    /// The epoch of the libraries when it came.
    wanted: Epoch,
    came_at: Micros,
}

#[derive(Debug)]
struct Round {
    /// If the round fails, only this change does. The next one tries again.
    waiter: Waiter,
    epoch: Epoch,
    /// The barriers that are not committed yet, in batches. The first batch is asked for. Empty while the round waits for members.
    batches: VecDeque<(KeyspaceId, Vec<Op>)>,
    /// Each barrier that is committed puts this off.
    gives_up_at: Micros,
    /// `None` while the driver owes an input.
    asks_at: Option<Micros>,
}

impl Enforcer {
    pub fn add(&mut self, cx: &mut Context<'_>, id: ChangeId, refusal: Option<LibraryError>) {
        let waiter = Waiter { id, refusal, wanted: cx.view.topology.libraries_epoch, came_at: cx.now };
        self.waiting.push_back(waiter);
    }

    pub fn on_members(&mut self, cx: &mut Context<'_>, members: Option<Vec<MemberEpoch>>) {
        let Some(mut lagging) = members else { return self.end_round(cx, false) };
        let round = self.round.as_mut().expect("only a round asks for the members");
        lagging.retain(|member| member.epoch < round.epoch);
        if lagging.iter().any(|member| member.is_in_reach) && cx.now < round.waiter.came_at + SPREAD_TIME_MAX
        {
            round.asks_at = Some(cx.now + RETRY_PAUSE);
            return;
        }
        if !lagging.is_empty() {
            let lagging: Vec<_> = lagging.iter().map(|member| member.id).collect();
            for (keyspace, barriers) in library_fence::barriers(cx.view, &lagging) {
                round
                    .batches
                    .extend(barriers.chunks(BARRIER_COUNT_MAX).map(|some| (keyspace, some.to_vec())));
            }
        }
        self.on_progress(cx);
    }

    /// Asks again for the barriers that are refused, as long as some are committed now and then.
    pub fn on_barrier_replies(&mut self, cx: &mut Context<'_>, replies: Vec<Reply>) {
        let round = self.round.as_mut().expect("only a round asks for barriers");
        let (_, barriers) = round.batches.front_mut().expect("the first batch was asked for");
        let (count, mut replies) = (barriers.len(), replies.into_iter());
        barriers.retain(|_| !matches!(replies.next(), Some(Reply::Ran(_))));
        if barriers.len() < count {
            round.batches.pop_front_if(|(_, barriers)| barriers.is_empty());
            self.on_progress(cx);
        } else if cx.now < round.gives_up_at && library_fence::can_hold(cx.view) {
            round.asks_at = Some(cx.now + RETRY_PAUSE);
        } else {
            self.end_round(cx, false);
        }
    }

    pub fn advance(&mut self, cx: &mut Context<'_>) {
        let (enforced, now) = (self.enforced, cx.now);
        let is_over = |it: &mut Waiter| it.wanted <= enforced || it.came_at + TURN_TIME_MAX <= now;
        while let Some(waiter) = self.waiting.pop_front_if(is_over) {
            let is_enforced = waiter.wanted <= enforced;
            waiter.answer(cx, is_enforced);
        }
        if self.round.is_none()
            && let Some(waiter) = self.waiting.pop_front()
        {
            let (epoch, batches) = (cx.view.topology.libraries_epoch, VecDeque::new());
            self.round = Some(Round { waiter, epoch, batches, gives_up_at: now, asks_at: Some(now) });
        }
        if let Some(round) = &mut self.round
            && round.asks_at.take_if(|at| *at <= now).is_some()
        {
            cx.out.push_back(match round.batches.front() {
                Some((keyspace, barriers)) => Output::CommitBarriers(*keyspace, barriers.clone()),
                None => Output::ListMembers,
            });
        }
    }

    pub fn wake_at(&self) -> Option<Micros> {
        let first_deadline = self.waiting.front().map(|waiter| waiter.came_at + TURN_TIME_MAX);
        self.round.iter().filter_map(|round| round.asks_at).chain(first_deadline).min()
    }

    /// Goes on with the barriers that are left, or ends the round.
    fn on_progress(&mut self, cx: &mut Context<'_>) {
        match &mut self.round {
            Some(round) if !round.batches.is_empty() => {
                (round.asks_at, round.gives_up_at) = (Some(cx.now), cx.now + SILENCE_MAX);
            }
            _ => self.end_round(cx, true),
        }
    }

    fn end_round(&mut self, cx: &mut Context<'_>, is_enforced: bool) {
        let round = self.round.take().expect("the driver answers only what a round has asked");
        if is_enforced {
            self.enforced = round.epoch;
        }
        round.waiter.answer(cx, is_enforced);
    }
}

impl Waiter {
    fn answer(self, cx: &mut Context<'_>, is_enforced: bool) {
        let result = match self.refusal {
            Some(refusal) => Err(err(refusal.to_string())),
            None if is_enforced => Ok(()),
            None => Err(in_doubt("the libraries are decided, but some nodes may still run the old code")),
        };
        cx.out.push_back(Output::Answer(self.id, result));
    }
}
