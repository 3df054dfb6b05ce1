//! The follower: it applies the committed steps in order, and catches up when it lacks some. Every owner is
//! one, the leader too. No ballot is involved, and the acceptor goes on voting meanwhile.
//!
//! It applies the steps that its acceptor holds, and fetches the others from an owner that has applied them.
//! If that owner has dropped them, it fetches a *snapshot*: all records, page by page, and the steps that
//! were committed meanwhile. The store builds that beside the records in use (`state.side`), for those and
//! the accepted steps may be the only other copy of a committed step. Moves and refills go the same way.

use super::fetches::{FETCH_COUNT_MAX, Fetch, Fetched, Fetches};
use super::owners::{is_sole_owner, is_undecidable};
use super::reply_to::ReplyTo;
use super::shortage::{self, Shortage};
use crate::base::{Bug, Epoch, MemberId, Micros};
use crate::data::catch_up::NoRoom;
use crate::data::context::Context;
use crate::data::store::{ByJournal, JournalId, is_sliced};
use crate::data::timing::{FETCH_BACKOFF, UNCOMMITTED_MAX};
use crate::lsm::{self, Purpose};
use crate::message::{JournalHistory as History, JournalPage as Page};
use crate::message::{Step, StepId, Summary};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// A snapshot fetches the steps that were committed meanwhile after so many pages.
const PAGES_IN_ROW_MAX: u8 = 8;
/// A journal keeps trailing steps if its records have so many times their size.
const LARGE_FACTOR: u64 = 16;

#[derive(Debug, Clone, Default)]
pub struct Follower {
    journals: ByJournal<CatchUp>,
    fetches: Fetches,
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
    positions: SmallVec<Position, 2>,
    /// The steps are gone, or too large for this disk.
    needs_snapshot: bool,
    /// The last source that was asked for steps had dropped them.
    are_steps_gone: bool,
    /// So many pages of the snapshot may still be fetched before its steps.
    pages_left: u8,
    /// The last snapshot has not fitted the disk. A change of the owners does not end that.
    shortage: Option<Shortage>,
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
        let Some((commit, source)) = journal.commit.filter(|(commit, _)| *commit > state.applied) else {
            // A source that was given up has cleared the commit too, and then the gap is still there.
            if journal.commit.take().is_some() {
                (journal.shortage, journal.are_steps_gone) = (None, false);
            }
            (journal.needs_snapshot, journal.disk_refusal) = (false, None);
            if state.side.as_ref().is_some_and(|snapshot| snapshot.applied <= state.applied) {
                let _ = cx.store.end_copy(id, false); // If this fails, the next step tries again.
            }
            return;
        };
        // The source of the earlier pages is lost, and no leader can decide its last steps again.
        let is_ahead = state.side.as_ref().is_some_and(|it| it.needs.max(it.applied) > commit);
        if is_ahead && is_undecidable(cx, id.partition) {
            let _ = cx.store.end_copy(id, false); // If this fails, the next fetch tries again.
        }
        // It holds the step, so only a snapshot that makes room would help. A later tick applies the step.
        if !has_room && (source == cx.me() || journal.disk_refusal == Some(lsm::Error::Overloaded)) {
            return;
        }
        let is_busy = self.fetches.has(id) || !(is_urgent || self.fetches.count() < FETCH_COUNT_MAX);
        if is_busy || now < journal.paused_until || !cx.has_room_for_page(id.partition, Some(id.keyspace), 0)
        {
            return;
        }
        let state = &cx.store.journal(id).state;
        let (from, cursor) = match &state.side {
            Some(it) if it.applied >= it.needs => {
                journal.pages_left = PAGES_IN_ROW_MAX;
                (it.applied, it.cursor.clone())
            }
            Some(it) => (it.applied, it.cursor.clone().filter(|_| journal.pages_left > 0)),
            None => (state.applied, journal.needs_snapshot.then(Bytes::new)),
        };
        self.send_fetch(cx, (id, source), from, cursor);
    }

    fn send_fetch(
        &mut self,
        cx: &mut Context,
        (id, source): (JournalId, MemberId),
        from: StepId,
        cursor: Option<Bytes>,
    ) {
        // A low disk follows a journal only where that leaves it with no more data than it has. The first page of
        // a snapshot comes in any case, for it tells the size.
        let own_bytes = cx.store.journal(id).state.summary.totals.bytes;
        let is_first_page = cursor.as_ref().is_some_and(Bytes::is_empty);
        let bytes_max = if cx.store.lacks_space_for(0) && !is_first_page { own_bytes } else { u64::MAX };
        let journal = self.journals.get_mut(id);
        journal.pages_left = journal.pages_left.saturating_sub(u8::from(cursor.is_some()));
        let is_sample = is_first_page && journal.shortage.is_some();
        self.fetches.send(cx, Fetch { id, source, from, cursor, bytes_max, is_sample });
    }

    /// Ends the fetch that a page answers. Returns `None` if it answers none.
    pub fn on_page(&mut self, cx: &Context, from: ReplyTo, page: Page, history: History) -> Option<Fetched> {
        let fetched = self.fetches.on_page(cx, from, page, history)?;
        if cx.store.journal(from.id).state.side.is_none() && !matches!(fetched.page, Page::Records { .. }) {
            self.journals.get_mut(from.id).are_steps_gone = fetched.page == Page::Gone;
        }
        Some(fetched)
    }

    /// Fetches the next page of a snapshot before this one is stored, so that the source and the link work
    /// meanwhile. Returns the page if it has to be stored now. If it is never stored, the next one does not
    /// continue the snapshot, and is ignored.
    pub fn fetch_ahead(&mut self, cx: &mut Context, fetched: Fetched) -> Option<Fetched> {
        let (ReplyTo { id, member, .. }, now) = (fetched.from, cx.now().mono);
        let (Page::Records { last, next: Some(next), .. }, Some(snapshot)) =
            (&fetched.page, &cx.store.journal(id).state.side)
        else {
            return Some(fetched);
        };
        let journal = self.journals.get_mut(id);
        let wants_page = journal.paused_until <= now && (journal.pages_left > 0 || snapshot.applied >= *last);
        // The pages of several journals overlap by themselves.
        if !wants_page || snapshot.cursor != fetched.cursor || self.fetches.count() > 0 {
            return Some(fetched);
        }
        self.send_fetch(cx, (id, member), snapshot.applied, Some(next.clone()));
        self.fetches.defer(cx, fetched);
        None
    }

    pub fn take_deferred(&mut self) -> Option<Fetched> {
        self.fetches.take_deferred()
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
            Some(it) if step.before() == it.applied => {
                let is_tiny = shortage::is_tiny(cx, id, step.summary.totals.bytes);
                cx.store.copy_step(id, step, if is_tiny { Purpose::Removal } else { purpose })?
            }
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
        fetched: Fetched,
        is_disk_low: bool,
    ) -> Result<(), lsm::Error> {
        let Fetched { from: ReplyTo { id, .. }, page, history, cursor: asked } = fetched;
        let journal = self.journals.get_mut(id);
        let Page::Records { records, summary, .. } = &page else {
            journal.needs_snapshot = true;
            return cx.store.end_copy(id, false);
        };
        // The snapshot for which this page was asked may have been given up.
        let snapshot = cx.store.journal(id).state.side.as_ref();
        let cursor = snapshot.map_or(Some(Bytes::new()), |it| it.cursor.clone());
        if cursor.is_none() || cursor != asked {
            return Ok(());
        }
        // Earlier pages may show steps that this source has not applied, or never will. Those come first.
        if snapshot.is_some_and(|it| it.applied < it.needs && !history.has(it.needs)) {
            journal.pages_left = 0;
            return Ok(());
        }
        let total_bytes = summary.totals.bytes;
        let is_tiny = shortage::is_tiny(cx, id, total_bytes);
        if snapshot.is_none() && !is_tiny && !journal.has_room_for(cx, id, total_bytes, is_disk_low) {
            // After the pause it asks for steps again. Another source may have them, or they may fit by then.
            (journal.needs_snapshot, journal.paused_until) = (false, cx.now().mono + FETCH_BACKOFF);
            return Ok(());
        }
        cx.counters.transferred_cells += records.len() as u64;
        // It is throttled like a client while flushes and compactions are behind.
        if let Some(rate) = cx.write_rate() {
            let pause = Micros(page.weight() as u64 * 1_000_000 / rate.max(1));
            journal.paused_until = cx.now().mono + pause.min(FETCH_BACKOFF);
        }
        cx.store.copy_records(id, page, history, purpose_of_fetched(!is_tiny, is_disk_low))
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
        let journal = self.journals.get_mut(id);
        (journal.needs_snapshot, journal.shortage) = (false, None);
        Ok(())
    }

    /// Drops the snapshot and pauses, after the disk has refused what was fetched. If that was a page of a
    /// snapshot, its source's records have `total_bytes`.
    pub fn on_disk_error(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        error: &lsm::Error,
        total_bytes: Option<u64>,
    ) {
        let (journal, is_for_space) = (self.journals.get_mut(id), *error == lsm::Error::NoSpace);
        let begun_bytes = cx.store.journal(id).state.side.as_ref().map(|it| it.summary.totals.bytes);
        if let Some(bytes) = total_bytes.or(begun_bytes).filter(|_| is_for_space) {
            journal.shortage = Some(Shortage::new(cx, id, bytes, journal.shortage));
        }
        if cx.store.end_copy(id, false).is_ok() && begun_bytes.is_some() && is_for_space {
            cx.store.compact();
        }
        (journal.needs_snapshot, journal.paused_until) = (is_for_space, cx.now().mono + FETCH_BACKOFF);
    }

    pub fn end_fetch(&mut self, id: JournalId) {
        self.fetches.end(id);
    }

    /// Gives up a source that is silent or cannot help. The next owner that reports a later step is asked. A
    /// source whose data `is_too_large` for this disk is asked for a first page, to learn how large.
    pub fn give_up_fetch(&mut self, id: JournalId, is_too_large: bool) {
        self.end_fetch(id);
        let journal = self.journals.get_mut(id);
        if is_too_large { journal.needs_snapshot = true } else { journal.commit = None }
    }

    /// Returns the journals that wait for their turn to fetch, if there is room for several.
    pub fn waiting_to_fetch(&self, now: Micros) -> Vec<JournalId> {
        if self.fetches.count() >= FETCH_COUNT_MAX / 2 {
            return Vec::new();
        }
        self.journals.ids(&|id, it| it.commit.is_some() && it.paused_until <= now && !self.fetches.has(id))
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
        // A removed member stays an owner while its move waits for room, and never fetches a step.
        let is_given_up = |id: MemberId| cx.view().topology.member(id).is_some_and(|it| it.is_given_up());
        let others =
            state.owners.iter().chain(&state.next).filter(|it| **it != cx.me() && !is_given_up(**it));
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
            self.journals.get_mut(id).shortage.take_if(|_| !cx.owns(id.partition) || cx.status.is_void);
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
        self.fetches.forget(id);
        let journal = self.journals.get_mut(id);
        *journal = CatchUp { since: journal.since, shortage: journal.shortage, ..CatchUp::default() };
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

    /// Returns the journals in which it lacks a step that it knows to be committed.
    pub fn lagging(&self, cx: &Context) -> Vec<JournalId> {
        self.journals.ids(&|id, it| it.commit.is_some_and(|(step, _)| step > cx.store.journal(id).applied()))
    }

    /// Whether steps alone will not do.
    pub fn needs_snapshot(&self, cx: &Context, id: JournalId) -> bool {
        cx.store.journal(id).state.side.is_some() || self.journals.get(id).is_some_and(|it| it.needs_snapshot)
    }

    /// Whether it will not catch up soon.
    pub fn is_stuck(&self, cx: &Context, id: JournalId) -> bool {
        self.needs_snapshot(cx, id) || self.journals.get(id).is_some_and(|it| cx.now().mono < it.paused_until)
    }

    /// Says how much room is missing, while it waits for that.
    pub fn no_room(&self, cx: &Context, id: JournalId) -> Option<NoRoom> {
        let journal = self.journals.get(id).filter(|_| cx.store.journal(id).state.side.is_none())?;
        journal.shortage?.report(cx, id, journal.are_steps_gone)
    }

    #[inline]
    pub fn fetches(&self) -> &Fetches {
        &self.fetches
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }
}

impl CatchUp {
    fn commit(&self) -> StepId {
        self.commit.map(|(commit, _)| commit).unwrap_or_default()
    }

    /// Whether a snapshot of that size is worth beginning. Notes the size if it is not.
    fn has_room_for(&mut self, cx: &Context, id: JournalId, total_bytes: u64, is_disk_low: bool) -> bool {
        let has_grown = total_bytes > cx.store.journal(id).state.summary.totals.bytes;
        let renewed = self.shortage.map(|known| known.renewed(cx, id, total_bytes));
        let new = || (is_disk_low && has_grown).then(|| Shortage::new(cx, id, total_bytes, None));
        self.shortage = renewed.or_else(new);
        !(is_disk_low && has_grown) && self.shortage.is_none_or(|it| it.missing_bytes(cx, id) == 0)
    }

    fn position_of(&self, member: MemberId) -> Option<&Position> {
        self.positions.iter().find(|known| known.member == member)
    }
}
