//! An owner that is behind: applies the steps that it holds, fetches those that it lacks, and copies the records if the steps are gone.
//! Catch-up, moves and refills all go this way. No ballot is involved, and the owner votes meanwhile.
//!
//! A copy is built beside the old records, for those and the accepted steps may be the only other copy of a decided step
//! (`store/copies.rs`).

use super::forks::may_copy;
use super::voting::has_void_data;
use super::{AfterPage, Asker, Journals, PART, Running, say, send};
use crate::base::{Epoch, MemberId, Micros};
use crate::data::context::Context;
use crate::data::store::{JournalId, Paging};
use crate::data::timers::transfer_time;
use crate::data::timing::{
    ANSWERS_KEPT_FOR, FETCH_BACKOFF, FETCH_TIMEOUT, UNCOMMITTED_MAX, VOTE_WITHHELD_FOR,
};
use crate::lsm::{self, Purpose};
use crate::message::{
    JournalHistory as History, JournalMessage as Message, JournalPage as Page, OpId, RefusedWhy, Step, StepId,
};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// Journals that are fetched at once, beside those for which a request waits.
const FETCH_COUNT_MAX: usize = 16;

/// What an owner knows of the progress of one journal.
#[derive(Debug, Clone, Default)]
pub(super) struct Follower {
    /// The latest step that is known to be decided, and a member that has applied it.
    wanted: Option<(StepId, MemberId)>,
    /// All owners have applied the steps up to here.
    pub truncate_to: u64,
    /// What other owners have said that they have applied.
    pub positions: SmallVec<[(MemberId, u64); 2]>,
    /// The partition's `since` under which all that was learned.
    pub since: Epoch,
    /// The fetch under way, or 0.
    fetch: OpId,
    /// The record key from which that asks for records, if it does.
    cursor: Option<Bytes>,
    /// The proposer whose ballot was last heard, and when.
    pub led_by: Option<(MemberId, Micros)>,
    /// Why the disk has refused to apply the next step.
    pub refusal: Option<lsm::Error>,
    /// The steps are gone, or too large for this disk.
    needs_copy: bool,
    /// Nothing is fetched before then.
    paused_until: Micros,
    /// When a step was last accepted.
    active_at: Micros,
    /// The last step that it has not voted on for lack of space, and when that first came.
    withheld: (StepId, Micros),
    /// The answers to the last request of each node, and until when they are kept.
    answers: Vec<(Actor, Hlc, Bytes, Micros)>,
}

impl Follower {
    pub fn wanted(&self) -> StepId {
        self.wanted.map(|(id, _)| id).unwrap_or_default()
    }
    pub fn learn(&mut self, decided: StepId, source: MemberId, truncate_to: u64) {
        self.truncate_to = self.truncate_to.max(truncate_to);
        if decided > self.wanted() {
            self.wanted = Some((decided, source));
        }
    }
    /// Whether it will not catch up soon.
    pub fn is_stuck(&self, now: Micros) -> bool {
        self.needs_copy || now < self.paused_until
    }
    /// Whether to accept a step that a low disk cannot apply yet. Otherwise the proposer would outrun a majority, drop the steps that it
    /// lacks, and leave it with no room for a copy.
    pub fn is_vote_needed(&mut self, step: StepId, now: Micros) -> bool {
        if self.withheld.0 != step {
            self.withheld = (step, now);
        }
        self.withheld.1 + VOTE_WITHHELD_FOR <= now
    }
    pub fn note_activity(&mut self, cx: &Context) {
        self.active_at = cx.now().mono;
    }
    pub fn remember_answers(&mut self, cx: &Context, step: &Step) {
        for (actor, stamp, bytes) in &step.answers {
            self.answers.retain(|(known, ..)| known != actor);
            self.answers.push((
                *actor,
                *stamp,
                bytes.clone(),
                cx.now().mono + ANSWERS_KEPT_FOR + transfer_time(Some(bytes)),
            ));
        }
    }
    pub fn answers_to(&self, actor: Actor, stamp: Hlc) -> Option<Bytes> {
        self.answers.iter().find(|known| (known.0, known.1) == (actor, stamp)).map(|known| known.2.clone())
    }
}

/// Answers a fetch.
pub(super) fn send_page(cx: &mut Context, asker: Asker, page: Result<Box<Page>, RefusedWhy>) {
    let word = match page {
        Ok(page) if matches!(*page, Page::Steps(_)) => Message::Page(page, History::default()),
        Ok(page) => Message::Page(page, cx.store.journal(asker.id).history()),
        Err(why) => Message::Refused(why),
    };
    say(cx, asker, word);
}

impl Journals {
    /// Applies what it can, and fetches the rest.
    pub(super) fn catch_up(&mut self, cx: &mut Context, id: JournalId) {
        // A crash or a refused write may have come between the last page and that.
        let _ = self.use_copy(cx, id);
        let decided = self.live.get_mut(id).follower.wanted();
        let has_room = self.apply_accepted(cx, id, decided);
        if cx.store.journal(id).applying.is_some() {
            return;
        }
        let (live, state, now) = (self.live.get_mut(id), &cx.store.journal(id).state, cx.now().mono);
        let (is_urgent, follower) = (live.proposer.is_busy(), &mut live.follower);
        let Some((_, source)) = follower.wanted.filter(|(wanted, _)| *wanted > state.applied) else {
            (follower.wanted, follower.needs_copy, follower.refusal) = (None, false, None);
            if state.side.as_ref().is_some_and(|side| side.applied <= state.applied) {
                let _ = cx.store.end_copy(id, false); // Else with the next step.
            }
            return;
        };
        // It holds the step, so a fetch would bring nothing new unless a copy has to make room.
        if !has_room && (source == cx.me() || follower.refusal == Some(lsm::Error::Overloaded)) {
            return; // It is applied with a later tick.
        }
        if follower.fetch != 0
            || now < follower.paused_until
            || (self.fetch_count >= FETCH_COUNT_MAX && !is_urgent)
        {
            return;
        }
        let (from, cursor) = match &state.side {
            Some(side) => (side.applied, side.cursor.clone().filter(|_| side.applied >= side.needs)),
            None => (state.applied, follower.needs_copy.then(Bytes::new)),
        };
        // A low disk follows a journal only where that leaves it with no more data than it has.
        let own_bytes = state.summary.totals.bytes;
        let bytes_max = if cx.store.lacks_space_for(0) { own_bytes } else { u64::MAX };
        (follower.fetch, follower.cursor) = (cx.op_id(), cursor.clone());
        self.fetch_count += 1;
        self.ops.insert(follower.fetch, Running::Fetch(id, source, now));
        cx.arm_timeout(PART, follower.fetch, FETCH_TIMEOUT);
        send(cx, id, source, follower.fetch, Message::Fetch { from, cursor, bytes_max });
    }
    /// At the source.
    pub(super) fn on_fetch(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        from: StepId,
        cursor: Option<Bytes>,
        bytes_max: u64,
    ) {
        if has_void_data(cx) {
            return say(cx, asker, Message::Refused(RefusedWhy::Refilling));
        }
        if cx.store.journal(asker.id).state.summary.totals.bytes > bytes_max {
            return say(cx, asker, Message::Refused(RefusedWhy::DiskFull));
        }
        match cx.store.begin_page(asker.id, from, cursor.as_deref(), cx.page_limit()) {
            Ok((read, range)) => {
                // Steps are read in the foreground, because a client may wait for them. Whole copies are not.
                let (lane, paging) =
                    if cursor.is_some() { (1, Paging::Uncached) } else { (0, Paging::Plain) };
                self.read_page(cx, lane, (range, paging), AfterPage::Fetch(asker, read));
            }
            Err(page) => send_page(cx, asker, page.ok_or(RefusedWhy::NotOwner)),
        }
    }
    fn end_fetch(&mut self, id: JournalId) -> &mut Follower {
        let follower = &mut self.live.get_mut(id).follower;
        self.fetch_count -= usize::from(self.ops.remove(core::mem::take(&mut follower.fetch)).is_some());
        follower
    }
    /// The source is silent or cannot help. The next owner that tells of a later step is asked.
    pub(super) fn give_up_fetch(&mut self, cx: &mut Context, id: JournalId, is_too_large: bool) {
        let follower = self.end_fetch(id);
        if is_too_large {
            follower.paused_until = cx.now().mono + FETCH_BACKOFF;
        } else {
            follower.wanted = None;
        }
        self.on_applied(cx, id);
    }
    /// The source does not hold the fetch.
    pub(super) fn fetch_again(&mut self, cx: &mut Context, id: JournalId) {
        self.end_fetch(id);
        self.catch_up(cx, id);
    }
    pub(super) fn expire_fetch(&mut self, cx: &mut Context, id: JournalId, source: MemberId) {
        match cx.transport.is_receiving(source, id.partition) {
            true => cx.arm_timeout(PART, self.live.get_mut(id).follower.fetch, FETCH_TIMEOUT),
            false => self.give_up_fetch(cx, id, false),
        }
    }
    pub(super) fn on_fetched(&mut self, cx: &mut Context, asker: Asker, page: Page, history: History) {
        let id = asker.id;
        if !matches!(self.ops.get(asker.op), Some(Running::Fetch(..))) {
            return;
        }
        self.end_fetch(id);
        if has_void_data(cx) {
            return;
        }
        if !may_copy(cx, id, asker.from, &history) {
            self.give_up_fetch(cx, id, false);
            return self.fetch_next(cx);
        }
        match self.take_page(cx, id, page, history).and_then(|()| self.use_copy(cx, id)) {
            Ok(()) => {}
            Err(lsm::Error::Overloaded) => return, // It is fetched again with the next tick.
            Err(error) => {
                let _ = cx.store.end_copy(id, false);
                let follower = &mut self.live.get_mut(id).follower;
                (follower.needs_copy, follower.paused_until) =
                    (error == lsm::Error::NoSpace, cx.now().mono + FETCH_BACKOFF);
            }
        }
        self.on_applied(cx, id);
        self.catch_up(cx, id);
        self.fetch_next(cx);
    }
    fn take_page(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        page: Page,
        history: History,
    ) -> Result<(), lsm::Error> {
        let is_low = cx.store.lacks_space_for(0);
        let purpose = |adds: bool| {
            if !adds {
                Purpose::Removal
            } else if is_low {
                Purpose::Repair
            } else {
                Purpose::Adding
            }
        };
        match page {
            Page::Gone => {
                self.live.get_mut(id).follower.needs_copy = true;
                cx.store.end_copy(id, false)
            }
            Page::Records { ref records, .. } => {
                // The copy for which it was asked may have been given up.
                let cursor = cx
                    .store
                    .journal(id)
                    .state
                    .side
                    .as_ref()
                    .map_or(Some(Bytes::new()), |side| side.cursor.clone());
                if cursor.is_none() || cursor != self.live.get_mut(id).follower.cursor {
                    return Ok(());
                }
                cx.counters.transferred_cells += records.len() as u64;
                cx.store.copy_records(id, page, history, purpose(true))
            }
            Page::Steps(steps) => steps.iter().try_for_each(|step| {
                let (state, is_applying) =
                    (&cx.store.journal(id).state, cx.store.journal(id).applying.is_some());
                match &state.side {
                    // A page from another history than these steps must not stay.
                    Some(side) if step.id.index == side.needs.index && step.id != side.needs => {
                        cx.store.end_copy(id, false)
                    }
                    Some(side) if step.before() == side.applied => {
                        cx.store.copy_step(id, step, purpose(step.adds))
                    }
                    None if step.before() == state.applied => self.apply(cx, id, step, purpose(step.adds)),
                    // It waits behind a large one.
                    None if is_applying && step.id.index > state.applied.index + 1 => {
                        cx.store.hold_decided(id, step, purpose(step.adds))
                    }
                    _ => Ok(()),
                }
            }),
        }
    }
    /// Puts a copy that is complete in the place of the records.
    fn use_copy(&mut self, cx: &mut Context, id: JournalId) -> Result<(), lsm::Error> {
        let state = &cx.store.journal(id).state;
        let Some(side) = state.side.as_ref().filter(|side| side.applied.index >= side.needs.index) else {
            return Ok(());
        };
        let is_forked = side.applied.index == side.needs.index && side.applied != side.needs;
        if side.cursor.is_some() && !is_forked {
            return Ok(());
        }
        let is_used = side.applied > state.applied && !is_forked;
        cx.store.end_copy(id, is_used)?;
        cx.counters.journal_copies += u64::from(is_used);
        self.live.get_mut(id).follower.needs_copy = false;
        Ok(())
    }
    /// Goes on with journals that wait for their turn.
    fn fetch_next(&mut self, cx: &mut Context) {
        if self.fetch_count < FETCH_COUNT_MAX / 2 {
            let now = cx.now().mono;
            let waits = |_, live: &super::Live| {
                live.follower.wanted.is_some()
                    && live.follower.fetch == 0
                    && live.follower.paused_until <= now
            };
            self.live.ids(&waits).into_iter().for_each(|id| self.catch_up(cx, id));
        }
    }
    /// The owners may have changed: what was learned from the former ones no longer counts. A proposer that is still an owner is
    /// still at work.
    pub(super) fn revise_follower(&mut self, cx: &mut Context, id: JournalId) {
        let since = cx.partition(id.partition).since;
        if self.live.get_mut(id).follower.since != since || !cx.owns(id.partition) {
            let follower = self.end_fetch(id);
            let led_by =
                follower.led_by.filter(|(member, _)| cx.partition(id.partition).owners.contains(member));
            let answers = core::mem::take(&mut follower.answers);
            *follower = Follower { since, led_by, answers, ..Follower::default() };
            #[cfg(test)]
            if let Some(proposer) = self.working_proposer(cx, id) {
                crate::base::tests::Mark::ViewMeetsProposer.hit_if(proposer != cx.me());
            }
        }
    }
    /// This node has given up its branch of a journal.
    pub(super) fn reset_follower(&mut self, id: JournalId) {
        let follower = self.end_fetch(id);
        *follower = Follower { since: follower.since, ..Follower::default() };
    }
    /// Regular work.
    pub(super) fn tend_followers(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        for id in self.live.ids(&|_, live| live.follower.answers.iter().any(|known| known.3 <= now)) {
            self.live.get_mut(id).follower.answers.retain(|known| now < known.3);
        }
        if has_void_data(cx) {
            return;
        }
        self.fetch_next(cx);
        // Its proposer may have died between the decision and the word of it.
        for id in
            cx.store.journals().ids(&|id, journal| !journal.accepted.is_empty() && cx.owns(id.partition))
        {
            let is_led = self.working_proposer(cx, id).is_some();
            let follower = &mut self.live.get_mut(id).follower;
            if cx.store.journal(id).applying.is_some() {
                self.step_soon(id);
            } else if follower.active_at + UNCOMMITTED_MAX <= now && follower.wanted.is_none() && !is_led {
                follower.active_at = now;
                self.nudge(cx, id, cx.store.journal(id).last_index());
            }
        }
    }
}
