//! The work that a journal's leader does without a client: it removes expired keys, and keeps caches within
//! their limits. It also empties hidden journals. All that happens in *sweeps*, which are parts of ordinary steps.
//!
//! This part decides when a sweep is due. A method that returns journals asks for a step in each.

mod budget;
mod eviction;
mod expiry;
mod hidden;
mod quotas;

pub use expiry::ended_range;
pub use quotas::Quotas;

use super::clock::slowest_ms;
use crate::base::{KeyspaceId, Micros};
use crate::data::context::Context;
use crate::data::io::Tables;
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::key::RECORD_PREFIX_BYTES;
use crate::data::store::{ByJournal, JournalId, PageResult, Paging};
use crate::data::timing::{IN_PLACE_TIME, SWEEP_EVERY};
use crate::lsm::ScanPage;
use crate::ring::CacheLimits;
use crate::value::{Draft, Phase, Sweeping};
use alloc::vec::Vec;
use budget::SweepBudget;
use bytes::Bytes;
use eviction::Task;

/// Most journals whose sweeps begin with one tick.
const SWEEP_COUNT_MAX: usize = 128;

#[derive(Debug, Clone)]
pub struct Upkeep {
    journals: ByJournal<Chores>,
    /// The journals whose first expired keys are being read into a cache, each with the engine key behind those.
    reads: Continuations<(JournalId, Bytes)>,
    budget: SweepBudget,
}

/// The upkeep of one journal.
#[derive(Debug, Clone, Default)]
pub struct Chores {
    /// The next step is to sweep.
    is_due: bool,
    /// The last step that this node has made of requests has swept.
    has_swept: bool,
    /// No sweep of expired keys begins before this time, and no import.
    paused_until: Micros,
    /// What the next sweep evicts, with the limits for which that was planned.
    task: Option<(Task, CacheLimits)>,
    /// The hash at which the search for keys without an expiry goes on.
    from_hash: u32,
    /// See [`Draft::eviction_hand`].
    hand: Option<u32>,
}

/// The sweep of a step that is being made.
pub struct Sweep {
    /// The first entries of an index of expiry times.
    expired: Option<(ScanPage, Sweeping)>,
    /// The first expiry that is left, if the sweep is of the keys whose lifetime a lone node has seen pass.
    first_timed: Option<(u64, u32)>,
    /// Set if all records go, with the phase that the journal has then.
    emptied: Option<Phase>,
}

impl Upkeep {
    pub fn new() -> Upkeep {
        Upkeep {
            journals: ByJournal::default(),
            reads: Continuations::new(PartId::Expiry),
            budget: SweepBudget::default(),
        }
    }

    /// Begins the sweeps of expired keys that are due in the journals that this node leads.
    pub fn begin_sweeps(&mut self, cx: &mut Context, is_led: &dyn Fn(&Context, JournalId) -> bool) {
        let (slowest_ms, now) = (slowest_ms(cx), cx.now().mono);
        let due = cx.store.journals().ids(&|id, journal| {
            expiry::is_due(cx, id, &journal.state.summary.totals, slowest_ms, 0)
                && self.paused_until(id) <= now
                && cx.owns(id.partition)
                && is_led(cx, id)
        });
        due.into_iter().take(SWEEP_COUNT_MAX).for_each(|id| self.budget.enqueue(id));
        self.budget.renew();
        self.begin_waiting(cx);
    }

    /// Begins the sweeps that the budget has room for. Each has its first expired keys read, so that its step
    /// finds them in a cache.
    fn begin_waiting(&mut self, cx: &mut Context) {
        while let Some(id) = self.budget.begin_next() {
            self.pause(id, cx.now().mono + SWEEP_EVERY);
            match cx.owns(id.partition).then(|| expiry::sweep_range(cx, id)).flatten() {
                Some((range, sweeping)) => {
                    let token = self.reads.add((id, expiry::key_behind(cx, id, &sweeping)));
                    cx.read_page(range, Paging::Plain, token);
                }
                None => self.budget.on_ended(id),
            }
        }
    }

    /// Those keys have been read.
    #[must_use]
    pub fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) -> JournalId {
        let (id, behind) = self.reads.take(token);
        self.journals.get_mut(id).is_due = true;
        self.budget
            .on_read(id, page.map_or(0, |page| page.entries.partition_point(|(key, _)| *key < behind)));
        self.begin_waiting(cx);
        id
    }

    /// Measures the caches again, and plans the evictions in the journals that this node leads.
    #[must_use]
    pub fn plan_evictions(
        &mut self,
        cx: &mut Context,
        quotas: &mut Quotas,
        is_led: &dyn Fn(&Context, JournalId) -> bool,
    ) -> Vec<JournalId> {
        let keyspaces: Vec<KeyspaceId> = cx.view().topology.settings.limits.keys().copied().collect();
        let mut due = Vec::new();
        *quotas = Quotas::default();
        for keyspace in keyspaces {
            let limits = cx.view().topology.settings.limits_of(keyspace);
            let (used, journals) = quotas.measure(cx, keyspace);
            for (id, task) in
                eviction::plan(cx, limits, used, journals, is_led).into_iter().take(SWEEP_COUNT_MAX)
            {
                let chores = self.journals.get_mut(id);
                (chores.task, chores.is_due) = (Some((task, limits)), true);
                due.push(id);
            }
        }
        due
    }

    /// Has the hidden journals emptied that this node leads.
    #[must_use]
    pub fn plan_emptying(
        &mut self,
        cx: &Context,
        is_led: &dyn Fn(&Context, JournalId) -> bool,
    ) -> Vec<JournalId> {
        if cx.view().topology.spread == 0 {
            return Vec::new();
        }
        let is_due = |id: JournalId, _: &_| {
            hidden::emptied_phase(cx, id).is_some() && cx.owns(id.partition) && is_led(cx, id)
        };
        let mut due = cx.store.journals().ids(&is_due);
        due.truncate(SWEEP_COUNT_MAX);
        due.iter().for_each(|id| self.journals.get_mut(*id).is_due = true);
        due
    }

    /// Notes whether the step that this node proposes now has swept.
    pub fn on_proposed(&mut self, id: JournalId, has_swept: bool) {
        self.journals.get_mut(id).has_swept = has_swept;
    }

    /// That step is committed. If it has swept and that was not enough by far, the next sweep need not wait for a tick.
    pub fn on_committed(&mut self, cx: &mut Context, id: JournalId) {
        let (totals, ago_ms) = (&cx.store.journal(id).state.summary.totals, SWEEP_EVERY.as_millis() / 2);
        if self.journals.get_mut(id).has_swept {
            if expiry::is_due(cx, id, totals, slowest_ms(cx), ago_ms) {
                self.budget.enqueue(id);
            }
            self.budget.on_ended(id);
            self.begin_waiting(cx);
        }
    }

    /// This node has stopped leading a journal.
    pub fn cancel(&mut self, id: JournalId) {
        self.journals.get_mut(id).is_due = false;
        self.budget.on_ended(id);
    }

    pub fn is_due(&self, id: JournalId) -> bool {
        self.journals.get(id).is_some_and(|chores| chores.is_due)
    }

    pub fn chores(&mut self, id: JournalId) -> &mut Chores {
        self.journals.get_mut(id)
    }

    /// Keeps background work away from a journal until that time. Imports share this pause with sweeps.
    pub fn pause(&mut self, id: JournalId, until: Micros) {
        self.journals.get_mut(id).paused_until = until;
    }

    pub fn paused_until(&self, id: JournalId) -> Micros {
        self.journals.get(id).map_or(Micros(0), |chores| chores.paused_until)
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.journals.keys()
    }
}

impl Chores {
    /// Returns the sweep of the next step if one is due. A task is dropped if the operator has changed the
    /// limits since it was planned, or the journal was closed.
    pub fn begin_step(&mut self, cx: &mut Context, id: JournalId, tables: &mut dyn Tables) -> Option<Sweep> {
        self.task.take_if(|(_, limits)| {
            *limits != cx.view().topology.settings.limits_of(id.keyspace) || cx.is_closed(id)
        });
        core::mem::take(&mut self.is_due).then(|| {
            let expired = expiry::sweep_range(cx, id).and_then(|(range, sweeping)| {
                Some((cx.store.scan_in_place(&mut cx.out, range, tables)?, sweeping))
            });
            Sweep { expired, first_timed: None, emptied: hidden::emptied_phase(cx, id) }
        })
    }

    /// Prepares the draft of a step for evictions, and runs the sweep in it. That does as much as one step
    /// has room and time for, and some of it however slow the disk is.
    pub fn run(&mut self, draft: &mut Draft<'_>, sweep: Option<&mut Sweep>) {
        draft.eviction_hand = self.hand;
        let Some(sweep) = sweep else { return };
        if let Some(phase) = sweep.emptied {
            draft.remove_all();
            draft.set_phase(phase);
        }
        if let Some((page, sweeping)) = sweep.expired.take() {
            let entries =
                &mut page.entries.iter().map(|(key, size)| (&key[RECORD_PREFIX_BYTES..], &size[..]));
            let next = page.next.as_ref().and_then(|next| next.get(RECORD_PREFIX_BYTES..));
            let first = draft.sweep(entries, next, sweeping);
            sweep.first_timed = sweeping.stretch.map(|_| first);
        }
        let Some((task, _)) = self.task.take() else { return };
        let (until, mut from_hash) = (draft.budget.time() + IN_PLACE_TIME, self.from_hash);
        draft.budget.end_at(Micros(u64::MAX));
        draft.begin();
        let done = match task {
            Task::Evict(eviction) => draft.evict(eviction, Some(until)).map(drop),
            Task::LimitOldKeys { down_to, may_write } => {
                draft.limit_old_keys(&mut from_hash, down_to, may_write, until)
            }
        };
        draft.end(done.is_ok());
        self.from_hash = done.map_or(self.from_hash, |()| from_hash);
    }

    /// Remembers where the evictions of a draft have stopped.
    pub fn keep_hand(&mut self, draft: &Draft<'_>) {
        self.hand = draft.eviction_hand;
    }
}

impl Sweep {
    /// Tells a lone node's own count of time how far the sweep has come.
    pub fn finish(self, cx: &mut Context, id: JournalId) {
        if let Some((stretch, first)) = cx.store.stretch.as_mut().zip(self.first_timed) {
            stretch.on_swept(id, first);
        }
    }
}
