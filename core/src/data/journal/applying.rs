//! Applies the steps that are decided: a small one at once, and a large one in slices, one a turn (`store/slices.rs`).

use super::feeding::UNNAMED;
use super::{Journals, is_alone};
use crate::base::Bug;
use crate::data::context::Context;
use crate::data::store::{JournalId, is_sliced};
use crate::lsm::{self, Purpose};
use crate::message::{Step, StepId};
use crate::value::is_flush;

impl Journals {
    /// Applies the accepted steps that are known to be decided. `false` if the disk has refused one.
    pub(super) fn apply_accepted(&mut self, cx: &mut Context, id: JournalId, decided: StepId) -> bool {
        loop {
            let journal = cx.store.journal(id);
            let applied = journal.applied();
            let [step, later] =
                [1, 2].map(|ahead| journal.accepted.get(&(applied.index + ahead)).map(|(_, step)| step));
            let Some(step) = step.filter(|step| step.before() == applied && journal.applying.is_none())
            else {
                return true;
            };
            let is_decided = step.id == decided
                || later.is_some_and(|later| later.before() == step.id)
                || (cx.has_bug(Bug::AppliedByIndex) && step.id.index <= decided.index);
            if !is_decided {
                return true;
            }
            // The disk had room for it when it was accepted.
            if self.apply(cx, id, &step.clone(), Purpose::Removal).is_err() {
                return false;
            }
        }
    }
    /// Applies the step after the last applied one, which is decided, or begins to.
    pub(super) fn apply(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        if cx.store.journal(id).applying.is_some() {
            return Ok(()); // That is the same step.
        }
        let applied = match is_sliced(step, cx.config().slice_changes) {
            true => cx.store.begin_applying(id, step, purpose).map(|()| self.step_soon(id)),
            false => self.end_applying(cx, id, step, purpose),
        };
        // A step that the only owner cannot apply is not decided.
        let follower = &mut self.live.get_mut(id).follower;
        follower.refusal = applied.clone().err().filter(|_| follower.wanted() >= step.id);
        applied
    }
    /// Applies the next slice, if there is one. Returns whether it has. After a refusal of the disk it goes on with the next tick.
    pub(super) fn apply_slice(&mut self, cx: &mut Context, id: JournalId) -> bool {
        if cx.store.journal(id).applying.is_none() {
            return false;
        }
        let applied = cx.store.apply_slice(id, cx.config().slice_changes).and_then(|last| match last {
            Some(step) => self.end_applying(cx, id, &step, Purpose::Removal).map(|()| true),
            None => Ok(false),
        });
        self.live.get_mut(id).follower.refusal = applied.clone().err();
        match applied {
            Ok(true) => self.catch_up(cx, id),
            Ok(false) => self.step_soon(id),
            Err(_) => {}
        }
        applied == Ok(false)
    }
    fn end_applying(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        let (follower, before) =
            (&mut self.live.get_mut(id).follower, cx.store.journal(id).state.summary.totals);
        let is_lone = is_alone(cx, id.partition);
        cx.store.apply(id, step, if is_lone { u64::MAX } else { follower.truncate_to }, is_lone, purpose)?;
        super::evicting::count_step(cx, id, &before, &step.summary.totals);
        follower.remember_answers(cx, step);
        if is_flush(&step.removed) {
            self.waiters.on_flush(cx, id);
        }
        self.waiters.on_changes(cx, id, step.changes());
        if self.backlog.is_wanted() {
            match is_flush(&step.removed) {
                true => self.tell_listeners(cx, (id, step.before()), UNNAMED.into()),
                false => self.feed(cx, (id, step.before()), step.notes(), &mut step.changes()),
            }
        }
        super::comparing::tell_large(cx, id, step);
        self.on_applied(cx, id);
        Ok(())
    }
    /// The applied records have changed.
    pub(super) fn on_applied(&mut self, cx: &mut Context, id: JournalId) {
        self.release_rounds(cx, id);
        if self.live.get_mut(id).proposer.is_busy() {
            self.step_soon(id);
        }
    }
}
