//! The follower: it applies the committed steps in order, and catches up when it lacks some. Every owner is
//! one, the leader too. No ballot is involved, and the acceptor goes on voting meanwhile.
//!
//! It applies the steps that its acceptor holds, and fetches the others from an owner that has applied them.
//! If that owner has dropped them, it fetches a *snapshot*: all records, page by page, and the steps that
//! were committed meanwhile. The store builds that beside the records in use (`state.side`), for those and
//! the accepted steps may be the only other copy of a committed step. Moves and refills go the same way.

use super::owners::is_sole_owner;
use super::reply_to::ReplyTo;
use crate::base::{Bug, Epoch, MemberId, Micros};
use crate::data::context::Context;
use crate::data::pending::{Ops, PartId};
use crate::data::store::{ByJournal, JournalId, is_sliced};
use crate::data::timing::{FETCH_BACKOFF, FETCH_TIMEOUT, UNCOMMITTED_MAX};
use crate::data::transport::Outstanding;
use crate::lsm::{self, Purpose};
use crate::message::{JournalHistory as History, JournalMessage as Message, JournalPage as Page};
use crate::message::{OpId, Step, StepId, Summary};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// Most journals that are fetched at once, beside those for which a request waits.
const FETCH_COUNT_MAX: usize = 16;
/// A journal keeps trailing steps if its records have so many times their size.
const LARGE_FACTOR: u64 = 16;

#[derive(Debug, Clone, Default)]
pub struct Follower {
    journals: ByJournal<CatchUp>,
    fetches: Ops<Fetch>,
}

/// What the follower knows of one journal. It is all learned again after a restart or a change of owners.
#[derive(Debug, Clone, Default)]
struct CatchUp {
    /// The partition's `since` under which it was learned.
    since: Epoch,
    /// The latest step that is known to be committed, and an owner that has it. `None` once that is applied.
    commit: Option<(StepId, MemberId)>,
    /// All other owners have applied the steps up to this index, so they can be dropped.
    truncate_to: u64,
    positions: SmallVec<[Position; 2]>,
    fetch: Option<OpId>,
    /// The record key from which that fetch asks for a page of a snapshot, if it does.
    cursor: Option<Bytes>,
    /// The steps are gone, or too large for this disk.
    needs_snapshot: bool,
    /// Nothing is fetched before this time.
    paused_until: Micros,
    /// Why the disk has refused to apply the next step.
    disk_refusal: Option<lsm::Error>,
    /// When a step was last accepted, or a leader was nudged.
    active_at: Micros,
}

/// How far another owner has come.
#[derive(Debug, Clone, Copy)]
struct Position {
    member: MemberId,
    /// The index that it has last reported as applied.
    applied: u64,
    /// It needs no step up to this index, even after a crash.
    safe: u64,
}

#[derive(Debug, Clone, Copy)]
struct Fetch {
    id: JournalId,
    source: MemberId,
    sent_at: Micros,
}

/// What became of a committed step.
pub enum Applied {
    /// The records show it. This is the summary from before it.
    Whole(Summary),
    /// It is large, and has further slices for [`Follower::apply_slice`].
    Partly,
    /// It is stored for later, or was known already.
    NotNow,
}

/// Returns how much of the disk's reserve fetched data may use.
fn purpose_of_fetched(adds: bool, is_disk_low: bool) -> Purpose {
    match (adds, is_disk_low) {
        (false, _) => Purpose::Removal,
        (true, true) => Purpose::Repair,
        (true, false) => Purpose::Adding,
    }
}

/// Returns how many steps are kept before a position that a crash can take back. Without them an owner that
/// returns a few steps behind would have to copy the journal. For a small journal that costs little.
fn trailing_count(cx: &Context, id: JournalId) -> u64 {
    let (state, bytes) = (&cx.store.journal(id).state, cx.config().catch_up.trailing_bytes);
    if state.summary.totals.bytes <= LARGE_FACTOR * bytes {
        return 0;
    }
    bytes.saturating_mul(state.kept_count).checked_div(state.kept_bytes).unwrap_or(u64::MAX)
}

impl Follower {
    // --- learning and applying ---

    /// Notes that a step is committed, and that `source` has it.
    pub fn learn(&mut self, id: JournalId, committed: StepId, source: MemberId, truncate_to: u64) {
        let journal = self.journals.get_mut(id);
        journal.truncate_to = journal.truncate_to.max(truncate_to);
        if committed > journal.commit() {
            journal.commit = Some((committed, source));
        }
    }

    /// Returns the accepted step that follows the last applied one, if that very step is known to be
    /// committed. A commit at its index or beyond is not enough, for another step may have taken that index.
    pub fn next_committed(&self, cx: &Context, id: JournalId) -> Option<Step> {
        let (journal, commit) = (cx.store.journal(id), self.commit(id));
        let applied = journal.applied();
        let accepted = |ahead| journal.accepted.get(&(applied.index + ahead)).map(|(_, step)| step);
        let step = accepted(1).filter(|step| step.before() == applied && journal.applying.is_none())?;
        // A leader proposes the successor of a step only after it has applied that step.
        let is_committed = step.id == commit
            || accepted(2).is_some_and(|later| later.before() == step.id)
            || (cx.has_bug(Bug::AppliedByIndex) && step.id.index <= commit.index);
        is_committed.then(|| step.clone())
    }

    /// Applies the committed step that follows the last applied one, or begins to.
    pub fn apply(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        purpose: Purpose,
    ) -> Result<Applied, lsm::Error> {
        let journal = cx.store.journal(id);
        assert!(step.before() == journal.applied(), "a step is applied on top of its predecessor");
        if journal.applying.is_some() {
            return Ok(Applied::NotNow); // The slices of this same step are being applied.
        }
        let applied = match is_sliced(step, cx.config().slice_changes) {
            true => cx.store.begin_applying(id, step, purpose).map(|()| Applied::Partly),
            false => self.write(cx, id, step, purpose).map(Applied::Whole),
        };
        // A step that a sole owner cannot apply is not committed, so it holds nothing up.
        let journal = self.journals.get_mut(id);
        journal.disk_refusal = applied.as_ref().err().filter(|_| journal.commit() >= step.id).cloned();
        applied
    }

    /// Applies the next slice of a large step. After the last one it returns the step, and the summary from
    /// before it.
    pub fn apply_slice(
        &mut self,
        cx: &mut Context,
        id: JournalId,
    ) -> Result<Option<(Step, Summary)>, lsm::Error> {
        let applied = cx.store.apply_slice(id, cx.config().slice_changes).and_then(|last| match last {
            Some(step) => self.write(cx, id, &step, Purpose::Removal).map(|before| Some((step, before))),
            None => Ok(None),
        });
        self.journals.get_mut(id).disk_refusal = applied.as_ref().err().cloned();
        applied
    }

    /// Writes the changes of a step and the new position together. Returns the summary from before.
    fn write(
        &self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        purpose: Purpose,
    ) -> Result<Summary, lsm::Error> {
        let (before, is_sole) = (cx.store.journal(id).state.summary.clone(), is_sole_owner(cx, id.partition));
        let truncate_to = if is_sole { u64::MAX } else { self.truncate_to(id) };
        cx.store.apply(id, step, truncate_to, is_sole, purpose).map(|()| before)
    }

    // --- fetching ---

    /// Asks for what it lacks up to the commit, after it has applied what it holds. Without `has_room` the
    /// disk has refused a step. A fetch that `is_urgent` does not wait for those of other journals.
    pub fn fetch(&mut self, cx: &mut Context, id: JournalId, has_room: bool, is_urgent: bool) {
        if cx.store.journal(id).applying.is_some() {
            return;
        }
        let (journal, state, now) = (self.journals.get_mut(id), &cx.store.journal(id).state, cx.now().mono);
        let Some((_, source)) = journal.commit.filter(|(commit, _)| *commit > state.applied) else {
            (journal.commit, journal.needs_snapshot, journal.disk_refusal) = (None, false, None);
            if state.side.as_ref().is_some_and(|snapshot| snapshot.applied <= state.applied) {
                let _ = cx.store.end_copy(id, false); // If this fails, the next step tries again.
            }
            return;
        };
        // It holds the step, so only a snapshot that makes room would help. A later tick applies the step.
        if !has_room && (source == cx.me() || journal.disk_refusal == Some(lsm::Error::Overloaded)) {
            return;
        }
        if !journal.may_fetch(now) || (self.fetches.len() >= FETCH_COUNT_MAX && !is_urgent) {
            return;
        }
        let (from, cursor) = match &state.side {
            Some(it) => (it.applied, it.cursor.clone().filter(|_| it.applied >= it.needs)),
            None => (state.applied, journal.needs_snapshot.then(Bytes::new)),
        };
        // A low disk follows a journal only where that leaves it with no more data than it has.
        let own_bytes = state.summary.totals.bytes;
        let bytes_max = if cx.store.lacks_space_for(0) { own_bytes } else { u64::MAX };
        let op = cx.op_id();
        (journal.fetch, journal.cursor) = (Some(op), cursor.clone());
        self.fetches.insert(op, Fetch { id, source, sent_at: now });
        cx.arm_timeout(PartId::Journal, op, FETCH_TIMEOUT);
        cx.send_journal(id, source, op, Message::Fetch { from, cursor, bytes_max });
    }

    /// Takes a fetched step, which is committed because its source has applied it.
    pub fn on_fetched_step(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        step: &Step,
        is_disk_low: bool,
    ) -> Result<Applied, lsm::Error> {
        let (journal, purpose) = (cx.store.journal(id), purpose_of_fetched(step.adds, is_disk_low));
        match &journal.state.side {
            // The pages of the snapshot are from another history than these steps.
            Some(it) if step.id.index == it.needs.index && step.id != it.needs => {
                cx.store.end_copy(id, false)?
            }
            Some(it) if step.before() == it.applied => cx.store.copy_step(id, step, purpose)?,
            None if step.before() == journal.applied() => return self.apply(cx, id, step, purpose),
            // It waits behind a large step.
            None if journal.applying.is_some() && step.id.index > journal.applied().index + 1 => {
                cx.store.hold_decided(id, step, purpose)?
            }
            _ => {}
        }
        Ok(Applied::NotNow)
    }

    /// Takes a page of a snapshot, or the news that it needs one.
    pub fn on_snapshot_page(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        (page, history): (Page, History),
        is_disk_low: bool,
    ) -> Result<(), lsm::Error> {
        let journal = self.journals.get_mut(id);
        let Page::Records { records, .. } = &page else {
            journal.needs_snapshot = true;
            return cx.store.end_copy(id, false);
        };
        // The snapshot for which this page was asked may have been given up.
        let snapshot = cx.store.journal(id).state.side.as_ref();
        let cursor = snapshot.map_or(Some(Bytes::new()), |it| it.cursor.clone());
        if cursor.is_none() || cursor != journal.cursor {
            return Ok(());
        }
        cx.counters.transferred_cells += records.len() as u64;
        cx.store.copy_records(id, page, history, purpose_of_fetched(true, is_disk_low))
    }

    /// Puts a complete snapshot in the place of the records, if it is ahead of them.
    pub fn install_snapshot(&mut self, cx: &mut Context, id: JournalId) -> Result<(), lsm::Error> {
        let state = &cx.store.journal(id).state;
        let Some(snapshot) = state.side.as_ref().filter(|it| it.applied.index >= it.needs.index) else {
            return Ok(());
        };
        let is_forked = snapshot.applied.index == snapshot.needs.index && snapshot.applied != snapshot.needs;
        if snapshot.cursor.is_some() && !is_forked {
            return Ok(());
        }
        let is_used = snapshot.applied > state.applied && !is_forked;
        cx.store.end_copy(id, is_used)?;
        cx.counters.journal_copies += u64::from(is_used);
        self.journals.get_mut(id).needs_snapshot = false;
        Ok(())
    }

    /// Drops the snapshot and pauses, after the disk has refused what was fetched.
    pub fn on_disk_error(&mut self, cx: &mut Context, id: JournalId, error: &lsm::Error) {
        let _ = cx.store.end_copy(id, false);
        let journal = self.journals.get_mut(id);
        journal.needs_snapshot = *error == lsm::Error::NoSpace;
        journal.paused_until = cx.now().mono + FETCH_BACKOFF;
    }

    pub fn end_fetch(&mut self, id: JournalId) {
        if let Some(op) = self.journals.get_mut(id).fetch.take() {
            self.fetches.remove(op);
        }
    }

    /// Gives up a source that is silent or cannot help. The next owner that reports a later step is asked. A
    /// source whose data `is_too_large` for this disk is asked again after a pause.
    pub fn give_up_fetch(&mut self, now: Micros, id: JournalId, is_too_large: bool) {
        self.end_fetch(id);
        let journal = self.journals.get_mut(id);
        if is_too_large { journal.paused_until = now + FETCH_BACKOFF } else { journal.commit = None }
    }

    /// Returns the journals that wait for their turn to fetch, if there is room for several.
    pub fn waiting_to_fetch(&self, now: Micros) -> Vec<JournalId> {
        if self.fetches.len() >= FETCH_COUNT_MAX / 2 {
            return Vec::new();
        }
        self.journals.ids(&|_, journal| journal.commit.is_some() && journal.may_fetch(now))
    }

    /// Returns the journal and the source of a fetch.
    pub fn fetch_of(&self, op: OpId) -> Option<(JournalId, MemberId)> {
        self.fetches.get(op).map(|fetch| (fetch.id, fetch.source))
    }

    /// Lists the fetches that heartbeats should ask about.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) {
        let late = self.fetches.iter().filter(|(_, it)| cx.transport.is_late(it.source, it.sent_at));
        list.extend(late.map(|(op, it)| Outstanding { to: it.source, id: it.id, op, attempt: 0 }));
    }

    // --- steps whose commit is not known ---

    pub fn note_accepted(&mut self, id: JournalId, now: Micros) {
        self.journals.get_mut(id).active_at = now;
    }

    /// Returns whether it is time to nudge a leader about the accepted steps. Their leader may have died
    /// between the commit and the news of it.
    pub fn take_nudge(&mut self, id: JournalId, now: Micros, is_led: bool) -> bool {
        let journal = self.journals.get_mut(id);
        let is_due = journal.active_at + UNCOMMITTED_MAX <= now && journal.commit.is_none() && !is_led;
        if is_due {
            journal.active_at = now;
        }
        is_due
    }

    // --- the other owners ---

    /// Notes how far another owner has applied, and whether that `is_synced` there. The slowest one bounds
    /// `truncate_to`.
    pub fn note_position(&mut self, cx: &Context, from: ReplyTo, applied: StepId, is_synced: bool) {
        let ReplyTo { id, member, .. } = from;
        if member == cx.me() {
            return;
        }
        let (journal, state) = (self.journals.get_mut(id), cx.partition(id.partition));
        let safe = applied.index.saturating_sub(if is_synced { 0 } else { trailing_count(cx, id) });
        match journal.positions.iter_mut().find(|known| known.member == member) {
            Some(known) => {
                (known.applied, known.safe) = (applied.index, known.safe.max(safe).min(applied.index))
            }
            None => journal.positions.push(Position { member, applied: applied.index, safe }),
        }
        let others = state.owners.iter().chain(&state.next).filter(|owner| **owner != cx.me());
        let slowest = others.map(|owner| journal.position_of(*owner).map_or(0, |it| it.safe)).min();
        journal.truncate_to = journal.truncate_to.max(slowest.unwrap_or(0));
    }

    pub fn position_of(&self, id: JournalId, member: MemberId) -> u64 {
        self.journals.get(id).and_then(|journal| journal.position_of(member)).map_or(0, |it| it.applied)
    }

    pub fn forget_positions(&mut self, id: JournalId) {
        self.journals.get_mut(id).positions.clear();
    }

    /// Forgets what it has learned from former owners. Returns whether the owners may have changed.
    pub fn on_view(&mut self, cx: &Context, id: JournalId) -> bool {
        let since = cx.partition(id.partition).since;
        let has_changed = self.journals.get_mut(id).since != since || !cx.owns(id.partition);
        if has_changed {
            self.reset(id);
            self.keep_through(id, since);
        }
        has_changed
    }

    /// Keeps what it has learned under a new `since` of the same owners.
    pub fn keep_through(&mut self, id: JournalId, since: Epoch) {
        self.journals.get_mut(id).since = since;
    }

    /// Forgets all that it has learned about a journal.
    pub fn reset(&mut self, id: JournalId) {
        self.end_fetch(id);
        let journal = self.journals.get_mut(id);
        *journal = CatchUp { since: journal.since, ..CatchUp::default() };
    }

    // --- its state ---

    /// Returns the latest step that it knows to be committed and has had to catch up with.
    pub fn commit(&self, id: JournalId) -> StepId {
        self.journals.get(id).map(CatchUp::commit).unwrap_or_default()
    }

    pub fn truncate_to(&self, id: JournalId) -> u64 {
        self.journals.get(id).map_or(0, |journal| journal.truncate_to)
    }

    pub fn disk_refusal(&self, id: JournalId) -> Option<&lsm::Error> {
        self.journals.get(id)?.disk_refusal.as_ref()
    }

    /// Whether it will not catch up soon.
    pub fn is_stuck(&self, cx: &Context, id: JournalId) -> bool {
        cx.store.journal(id).state.side.is_some()
            || self.journals.get(id).is_some_and(|it| it.needs_snapshot || cx.now().mono < it.paused_until)
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.fetches.len()
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }
}

impl CatchUp {
    fn commit(&self) -> StepId {
        self.commit.map(|(commit, _)| commit).unwrap_or_default()
    }

    fn may_fetch(&self, now: Micros) -> bool {
        self.fetch.is_none() && self.paused_until <= now
    }

    fn position_of(&self, member: MemberId) -> Option<&Position> {
        self.positions.iter().find(|known| known.member == member)
    }
}
