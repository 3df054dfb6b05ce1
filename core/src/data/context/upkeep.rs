//! Opens a shard's store, keeps it going, and schedules the shard's regular work.

use super::{Context, PartitionStatus, Pressures, WallClock};
use crate::base::trace::Trace;
use crate::base::{Kept, KeyspaceId, MemberId, Micros, Now, PartitionId, Random, ShardIndex};
use crate::data::activity::Activity;
use crate::data::io::{Config, Counters, Outbox, Output, Wanted, Work};
use crate::data::pending::{OpIds, Token};
use crate::data::store::{PageResult, Store, Until};
use crate::data::timers::{Timer, Timers};
use crate::data::transport::{Peers, Transport};
use crate::lsm::{self, BlockCache, ScanPage};
use crate::ring::{Folder, Mode};
use crate::storage::Storage;
use alloc::collections::VecDeque;

/// How often the log is synced under `interval`.
const SYNC_EVERY: Micros = Micros::from_millis(1_000);
/// How often anti-entropy begins, with one peer after the other.
const ANTI_ENTROPY_EVERY: Micros = Micros::from_millis(500);
const TICK_EVERY: Micros = Micros::from_millis(100);
/// Between two pages of the census.
const CENSUS_EVERY: Micros = Micros::from_millis(1_000);
/// Between two pages of the trees' rebuild, for others.
const REBUILD_EVERY: Micros = Micros::from_millis(2);

impl Context {
    pub fn open(
        now: Now,
        config: Config,
        storage: &mut dyn Storage,
        cache: &mut BlockCache,
    ) -> Result<(Context, Kept, lsm::Recovery), lsm::Error> {
        let engine = match storage.space() {
            Some(space) => config.engine.clone().fitted(space, config.shard_count),
            None => config.engine.clone(),
        };
        let (mut store, recovery) =
            Store::open(storage, cache, engine, config.cells_at_open, config.checkpoint_from_bytes)?;
        let kept = store.kept(storage, config.shard == ShardIndex(0))?;
        store.set_listened(config.trace);
        store.watch_disk(now.mono, storage.space(), config.shard_count);
        let (mut random, mut timers) = (Random::named(config.entropy, "shard"), Timers::default());
        timers.set(now.mono + Micros(random.below(ANTI_ENTROPY_EVERY.0)), Timer::AntiEntropy);
        let mut cx = Context {
            store,
            timers,
            counters: Counters::default(),
            activity: Activity::new(now.mono),
            trace: Trace::new(0, config.trace),
            op_ids: OpIds::new(random.next_u64()),
            random,
            draft_seeds: Random::named(config.entropy, "drafts"),
            peers: Peers::default(),
            transport: Transport::new(now.mono, &config),
            blocked: Default::default(),
            status: PartitionStatus::default(),
            out: Outbox::default(),
            bundles: Default::default(),
            pressures: Pressures::default(),
            config,
            now,
            wall_clock: WallClock::new(now),
            view: None,
            electorates: Default::default(),
            peer_clocks: Default::default(),
            me: MemberId(u16::MAX),
            loopback: VecDeque::new(),
            tap: None,
        };
        [Timer::SyncLog, Timer::Tick, Timer::Census].into_iter().for_each(|timer| cx.repeat(timer));
        cx.plan_rebuild();
        Ok((cx, kept, recovery))
    }
    /// A quick test for each input: `false` if no timer and no deadline is due.
    #[inline]
    pub fn may_be_due(&self) -> bool {
        self.timers.may_be_due(self.now.mono)
            || self.store.next_deadline().is_some_and(|at| at <= self.now.mono)
    }
    pub fn take_due(&mut self) -> Option<Timer> {
        self.timers.may_be_due(self.now.mono).then(|| self.timers.take_due(self.now.mono))?
    }
    /// Sets a timer of the regular work again.
    pub fn repeat(&mut self, timer: Timer) {
        let every = match timer {
            Timer::SyncLog => SYNC_EVERY,
            Timer::AntiEntropy => ANTI_ENTROPY_EVERY + Micros(self.random.below(ANTI_ENTROPY_EVERY.0 / 4)),
            Timer::Tick => TICK_EVERY,
            Timer::Census => CENSUS_EVERY,
            Timer::Deadline(..)
            | Timer::Overdue(..)
            | Timer::Hedge(..)
            | Timer::Sweep
            | Timer::Rebuild
            | Timer::Steps
            | Timer::Heartbeats
            | Timer::Waits
            | Timer::Scrub => return,
        };
        self.timers.set(self.now.mono + every, timer);
    }
    /// The store's next work, when no other output waits.
    pub fn poll_store(&mut self) -> Option<Output> {
        let syncs_in_write = self.until(KeyspaceId(0)) == Until::Synced;
        let output = self.store.poll(&mut self.out, syncs_in_write);
        if matches!(output, Some(Output::Work { work: Work::Job(_), .. })) {
            self.trace_store();
        }
        if output.is_none() {
            self.measure_pressure();
        }
        output
    }
    pub fn tick_store(&mut self) {
        self.store.tick(&mut self.out, self.now.mono);
        self.store.tend_steps(self.now.mono, self.config.catch_up.kept_bytes_min);
        self.tick_pressures();
        // A folder that may be an old copy is left as it is.
        if self.view.as_ref().is_some_and(|view| view.folder == Folder::Current) {
            let _ = self.store.tick_checkpoints();
        }
    }
    /// See [`Store::prefetch`].
    #[inline]
    pub fn prefetch<'a, T>(
        &mut self,
        done: usize,
        rest: &'a [T],
        key_of: impl Fn(&'a T) -> Option<Wanted<'a>>,
    ) {
        if let Some(view) = &self.view {
            self.store.prefetch(view, done, rest, key_of);
        }
    }

    /// See [`Store::prefetch_in`].
    #[inline]
    pub fn prefetch_in(&mut self, partition: PartitionId, wanted: &[Wanted<'_>]) {
        if let Some(view) = &self.view {
            self.store.prefetch_in(view, partition, wanted);
        }
    }

    /// [`Context::prefetch`] for new inputs. It leaves out strong reads that first ask other owners, because their round prefetches them.
    #[inline]
    pub fn prefetch_inputs<'a, T>(
        &mut self,
        done: usize,
        rest: &'a [T],
        key_of: impl Fn(&'a T) -> Option<Wanted<'a>>,
    ) {
        let Some(view) = &self.view else { return };
        let has_round = |&(keyspace, _, is_write): &Wanted<'_>| {
            !is_write
                && view.topology.partitions.first().is_some_and(|it| it.owners.len() > 1)
                && view.topology.keyspace(keyspace).is_some_and(|it| it.mode == Mode::Strong)
        };
        self.store.prefetch(view, done, rest, |input| key_of(input).filter(|it| !has_round(it)));
    }
    pub fn rebuild_next(&mut self) {
        self.store.rebuild_next(&mut self.out, self.config.page_cells_max);
    }
    /// Takes the result of a range read. Returns it if a part waits for it.
    pub fn on_page(&mut self, id: u64, result: Result<ScanPage, lsm::Error>) -> Option<(Token, PageResult)> {
        if !self.store.rebuild().awaits(id) {
            return self.store.on_page(&mut self.out, id, result);
        }
        self.store.on_rebuild_page(&mut self.out, self.now.mono, result);
        self.plan_rebuild();
        None
    }
    fn plan_rebuild(&mut self) {
        if self.store.rebuild().is_under_way() {
            self.timers.set(self.now.mono + REBUILD_EVERY, Timer::Rebuild);
        }
    }
}
