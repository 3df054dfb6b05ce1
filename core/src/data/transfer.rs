//! Moves partitions between nodes: to a new owner, back to one that lost its store, and away from a former owner.
//!
//! A partition is *merged* when this node has merged every cell of enough owners, and each of them had adopted the
//! epoch of the move before it answered. Enough are as many as meet every write quorum of the owners. Only durable
//! cells count. Further owners hold little that is new. So the new owner names the sums of its trees, and they send only the
//! cells of branches whose sums differ.
//!
//! After `kvorum recover --keep`, or when old copies are accepted as they are, nobody knows who holds what. Each owner of such
//! a *merging* partition merges it from all members.
//!
//! A former owner drops its data once the topology says that nobody can still ask for it. Before that it reports what it
//! has handed over, and so does a member that leaves: it keeps no hint of the partition any more.

use super::access::{Ack, Then};
use super::groups::group_of;
use super::key::{place_of, range_from};
use super::page::{HashPage, PageRange, ScanFor};
use super::shard::{Running, Shard};
use super::timers::Timer;
use super::tree::branch_of;
use super::waits::{Until, Waiter};
use super::{Output, ToControl};
use crate::base::trace::Kind;
use crate::base::{BTreeMap, BTreeSet};
use crate::base::{Bug, Epoch, KeyspaceId, MemberId, Members, Micros, Order, PartitionId};
use crate::message::{DataMessage, OpId, PagedCell, Position, Pull, TreeSums};
use crate::ring::{ClusterView, Folder, Liveness, PartitionState, Report};
use crate::version::Hlc;
use alloc::boxed::Box;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Partitions that are pulled at once.
const PULLS_MAX: usize = 8;
/// How long a page is waited for; then another owner is asked.
const PATIENCE: Micros = Micros::from_millis(1_000);
/// Cells and bytes of a page.
const PAGE_CELLS: u32 = 256;
const PAGE_BYTES: u32 = 256 << 10;

/// The branches of the trees that a puller has of a partition.
pub(super) type HeldSums = Vec<(KeyspaceId, Box<TreeSums>)>;

/// Partitions that this node has to merge, and those whose end it reports.
#[derive(Debug, Clone, Default)]
pub(super) struct Transfer {
    wanted: BTreeMap<PartitionId, Want>,
    /// Merged under this epoch; reported until the topology shows it.
    merged: BTreeMap<PartitionId, (Epoch, bool)>,
    /// A bit for each group of which an owner has said how far it is repaired.
    heard: u16,
}

#[derive(Debug, Clone)]
struct Want {
    /// The partition's `since`.
    since: Epoch,
    /// The store was lost, rather than the partition gained.
    is_refill: bool,
    /// This node holds the partition already, and takes in what a member may know alone that leaves.
    is_held: bool,
    /// Owners that have been merged from.
    done: Members,
    /// The owner that is being pulled from.
    pulling: Option<OpId>,
    /// The owner that was tried last, so that another one is next.
    tried: Option<MemberId>,
    /// Enough owners are merged, and the log is being synced.
    is_settling: bool,
    /// A cell of the page at hand could not be written.
    has_failed: bool,
}

/// Whether an owner has to be merged from, whoever else was. What it holds goes when the partition does, and the other copy of
/// some write may have been a hint that a lost member kept. One that leaves is waited for.
fn is_needed(view: &ClusterView, partition: PartitionId, owner: MemberId) -> bool {
    let gives_up = view.partition(partition).is_some_and(|state| {
        !state.next.is_empty() && state.owners.contains(&owner) && !state.next.contains(&owner)
    });
    let can_serve = view.is_usable(owner) && !view.behind.contains(&owner);
    gives_up && (can_serve || view.topology.member(owner).is_some_and(|member| member.leaving))
}

/// Whether a source answers. A source of a merging partition may be refilling itself.
fn can_be_asked(view: &ClusterView, source: MemberId) -> bool {
    view.liveness_of(source) != Liveness::Down && view.unreachable.binary_search(&source).is_err()
}

/// A page that is waited for.
#[derive(Debug, Clone)]
pub(super) struct PullOp {
    partition: PartitionId,
    source: MemberId,
}

impl Shard {
    /// The topology changed: who gains, loses, refills or drops what?
    pub(super) fn on_ownership(&mut self, old: Option<&ClusterView>, new: &ClusterView) {
        let me = new.me;
        // One that was away waits until the others know that it is back.
        let is_refilling = self.is_refilling() && !new.topology.is_away(me);
        for number in 0..new.topology.partition_count() {
            let partition = PartitionId(number);
            if !self.serves(partition) {
                continue;
            }
            let Some(state) = new.partition(partition) else { continue };
            let is_gained = new.owns(partition) && !old.is_some_and(|old| old.owns(partition));
            if let Some(actors) = self.actors.as_mut().filter(|_| is_gained) {
                actors.forget(partition);
            }
            let merges = new.extension.is_merging(partition)
                && state.owners.contains(&me)
                && !new.topology.is_away(me);
            if self.config.sabotage.is(Bug::RecoverKeepsOneCopy)
                && merges
                && state.owners.first() != Some(&me)
                && !old.is_some_and(|old| old.extension.is_merging(partition))
            {
                let _ = self.store.drop_partition(partition);
            }
            self.want(partition, state, me, (is_refilling, merges));
            self.drop_if_released(partition, state, me);
        }
    }
    fn want(
        &mut self,
        partition: PartitionId,
        state: &PartitionState,
        me: MemberId,
        (is_refilling, merges): (bool, bool),
    ) {
        let gains = (state.is_to_merge(me) || merges) && !state.ready.contains(&me);
        let refills = is_refilling && (state.owners.contains(&me) || state.next.contains(&me));
        if !gains && !refills {
            self.transfer.wanted.remove(&partition);
            self.transfer.merged.remove(&partition);
            return;
        }
        let is_merged = self.transfer.merged.get(&partition) == Some(&(state.since, refills));
        let is_wanted = self
            .transfer
            .wanted
            .get(&partition)
            .is_some_and(|want| want.since == state.since && want.is_refill == refills);
        if !is_merged && !is_wanted {
            self.transfer.merged.remove(&partition);
            let want = Want {
                since: state.since,
                is_refill: refills,
                is_held: !refills && state.owners.contains(&me),
                done: SmallVec::new(),
                pulling: None,
                tried: None,
                is_settling: false,
                has_failed: false,
            };
            self.transfer.wanted.insert(partition, want);
        }
    }
    #[inline] // For every partition, ten times a second.
    fn drop_if_released(&mut self, partition: PartitionId, state: &PartitionState, me: MemberId) {
        if state.next.is_empty() && state.owners.contains(&me) {
            return;
        }
        let owns = state.owners.contains(&me) || state.next.contains(&me);
        let is_leaving = !state.next.is_empty() && !state.next.contains(&me);
        let is_early = self.config.sabotage.is(Bug::OldOwnerDropsEarly) && is_leaving;
        let is_released = !owns && !state.releasing.contains(&me);
        if (is_released || is_early)
            && self.store.trees.holds(partition)
            && !self.may_be_needed(partition)
            && self.store.drop_partition(partition).is_ok()
        {
            self.trace.emit(self.now.mono, Kind::PartitionDropped, &[u32::from(partition.0)]);
            if let Some(actors) = &mut self.actors {
                actors.forget(partition);
            }
        }
    }
    /// Whether what this node holds of a partition that it does not own may be all that is left of some writes.
    fn may_be_needed(&self, partition: PartitionId) -> bool {
        self.view.as_ref().is_none_or(|view| {
            self.is_void || view.folder != Folder::Current || view.extension.is_merging(partition)
        })
    }
    /// Whether enough other owners of each of this shard's partitions are up, with whole data, to refill it.
    fn can_be_refilled(&self, view: &ClusterView) -> bool {
        let partitions = (0..view.topology.partition_count()).map(PartitionId);
        partitions.filter(|partition| self.serves(*partition) && view.owns(*partition)).all(|partition| {
            let others = view
                .partition(partition)
                .map_or(0, |state| state.owners.iter().filter(|owner| **owner != view.me).count());
            let (sources, enough) = self.sources(view, partition);
            // Only an extension says whether owners that are being refilled may have had writes of their own.
            let needed = if view.extension.is_in_force() { enough.max(1) } else { enough.max(others) };
            let up = sources.iter().filter(|source| view.is_surely_up(**source)).count();
            up >= needed.min(others)
                && !view.extension.is_at_risk(partition)
                && !view.extension.is_merging(partition)
        })
    }
    /// Deletes this store's data if the topology says that it is void, and the others can refill it. That is so for a node
    /// that was away for too long, one whose folder was put back, and one whose disk is damaged.
    pub(super) fn empty_if_void(&mut self, view: &ClusterView) {
        let void = view.topology.member(view.me).map_or(Epoch(0), |member| member.void);
        self.is_void = void > self.store.emptied;
        if self.config.sabotage.is(Bug::VoidDataKept) {
            self.is_void = false;
        }
        let may_empty = || self.can_be_refilled(view) || self.config.sabotage.is(Bug::EmptiedWithoutSources);
        if !self.is_void || !may_empty() || self.store.empty(void).is_err() {
            return; // It is tried again in a moment.
        }
        self.is_void = false;
        self.transfer.heard = 0;
        for partition in (0..view.topology.partition_count()).map(PartitionId) {
            if !self.serves(partition) {
                continue;
            }
            if let Some(actors) = &mut self.actors {
                actors.forget(partition);
            }
            self.trace.emit(self.now.mono, Kind::PartitionDropped, &[u32::from(partition.0)]);
        }
    }
    /// Begins pulls, repeats reports.
    pub(super) fn tend_transfers(&mut self) {
        let Some(view) = self.view.clone() else { return };
        if self.is_void {
            self.empty_if_void(&view);
        }
        if self.is_void {
            return; // Nothing may be merged with that.
        }
        let mut reports: Vec<Report> = Vec::new();
        for (partition, (epoch, is_refill)) in &self.transfer.merged {
            let (partition, epoch) = (*partition, *epoch);
            reports.push(match is_refill {
                true => Report::Refilled { partition, epoch },
                false => Report::Transferred { partition, epoch },
            });
        }
        let mut hinted = None;
        for (number, state) in view.topology.partitions.iter().enumerate() {
            let partition = PartitionId(number as u16);
            if !self.serves(partition) {
                continue;
            }
            if state.releasing.contains(&view.me)
                && !hinted.get_or_insert_with(|| self.hinted_partitions()).contains(&partition)
            {
                reports.push(Report::HandedOver { partition, epoch: state.since });
            }
            // A drop that a full disk refused is tried again.
            self.drop_if_released(partition, state, view.me);
        }
        for report in reports {
            self.push(Output::Control(ToControl::Report(report)));
        }
        self.ask_repaired(&view);
        self.begin_pulls(&view);
    }
    /// Partitions that this node cannot hand over yet, for it keeps writes of them for others.
    fn hinted_partitions(&self) -> BTreeSet<PartitionId> {
        match self.config.sabotage.is(Bug::HintsLeftBehind) {
            true => BTreeSet::new(),
            false => self.store.hints.partitions(),
        }
    }
    /// Begins as many pulls as there is room for.
    fn begin_pulls(&mut self, view: &ClusterView) {
        let running = self.transfer.wanted.values().filter(|want| want.pulling.is_some()).count();
        let idle: Vec<PartitionId> = self
            .transfer
            .wanted
            .iter()
            .filter(|(_, want)| want.pulling.is_none() && !want.is_settling)
            .map(|(partition, _)| *partition)
            .collect();
        let mut room = PULLS_MAX.saturating_sub(running);
        for partition in idle {
            if room == 0 {
                break;
            }
            room -= usize::from(self.pull_next(view, partition));
        }
    }
    /// Owners that can be merged from, and how many of them are enough: with fewer, a write acknowledged by W owners
    /// could be missed.
    fn sources(&self, view: &ClusterView, partition: PartitionId) -> (Members, usize) {
        let Some(state) = view.partition(partition) else { return (SmallVec::new(), 0) };
        if view.extension.is_merging(partition) {
            let members =
                view.topology.members.iter().filter(|member| member.id != view.me && member.has_copy());
            let all: Members = members.map(|member| member.id).collect();
            let count = all.len();
            return (all, count);
        }
        let whole = |member: &&MemberId| {
            **member != view.me && view.topology.member(**member).is_some_and(|member| !member.refilling)
        };
        let sources: Members = state.owners.iter().filter(whole).copied().collect();
        let owners = state.owners.len();
        // All keyspaces are merged at once: as many as the one needs whose writes are on the fewest owners.
        let w = view.topology.keyspaces.iter().map(|keyspace| usize::from(keyspace.w)).min();
        let meets_writes = owners + 1 - w.unwrap_or(1).min(owners);
        let majority = owners / 2 + 1;
        let enough = meets_writes.max(majority).min(sources.len());
        (sources, enough)
    }
    /// Begins to merge from the next owner; `false` if none can be reached.
    fn pull_next(&mut self, view: &ClusterView, partition: PartitionId) -> bool {
        let (mut sources, enough) = self.sources(view, partition);
        let Some(want) = self.transfer.wanted.get(&partition) else { return false };
        sources.retain(|source| !want.done.contains(source));
        if want.done.len() >= enough && !sources.iter().any(|source| is_needed(view, partition, *source)) {
            self.on_enough(partition);
            return false;
        }
        sources.order_by_key(|source| !is_needed(view, partition, *source));
        let candidates: Members = sources.into_iter().filter(|source| can_be_asked(view, *source)).collect();
        let another = candidates.iter().copied().find(|source| Some(*source) != want.tried);
        let Some(source) = another.or(candidates.first().copied()) else { return false };
        self.pull(partition, source, Position::default());
        true
    }
    fn pull(&mut self, partition: PartitionId, source: MemberId, from: Position) {
        let id = self.op_id();
        let Some(want) = self.transfer.wanted.get_mut(&partition) else { return };
        want.pulling = Some(id);
        want.tried = Some(source);
        let epoch = want.since;
        self.ops.insert(id, Running::Pull(PullOp { partition, source }));
        self.timers.set(self.now.mono + PATIENCE, Timer::Deadline(id));
        let pull = Pull { op: id, epoch, from };
        let held = self.held_sums(partition);
        let message =
            if held.is_empty() { DataMessage::Pull(pull) } else { DataMessage::PullRest(pull, held) };
        self.send(source, partition, message);
    }
    /// The branch sums of a partition's trees. Strong keyspaces are left out: the sums do not cover promises, which have to be
    /// transferred too.
    fn held_sums(&self, partition: PartitionId) -> HeldSums {
        if !self.store.rebuild.is_whole(partition) {
            return Vec::new();
        }
        let trees = self
            .store
            .trees
            .of(partition)
            .filter(|(keyspace, tree)| !tree.is_empty() && !self.is_strong(*keyspace));
        trees.map(|(keyspace, tree)| (keyspace, Box::new(tree.branch_sums()))).collect()
    }
    pub(super) fn give_up_pull(&mut self, id: OpId) {
        let Some(Running::Pull(op)) = self.ops.remove(&id) else { return };
        if let Some(want) = self.transfer.wanted.get_mut(&op.partition)
            && want.pulling == Some(id)
        {
            want.pulling = None;
        }
    }
    pub(super) fn on_pull_page(
        &mut self,
        from: MemberId,
        id: OpId,
        page: Option<(Vec<PagedCell>, Option<Position>)>,
        through: Hlc,
    ) {
        let Some(Running::Pull(op)) = self.ops.get(&id) else { return };
        let (partition, source) = (op.partition, op.source);
        let is_current = self.transfer.wanted.get(&partition).is_some_and(|want| want.pulling == Some(id));
        self.give_up_pull(id);
        if page.is_some() && source == from {
            self.hear_repaired(partition, through);
        }
        let Some((cells, next)) = page.filter(|_| is_current && source == from) else { return };
        self.counters.transferred_cells += cells.len() as u64;
        let words = [u32::from(partition.0), u32::from(from.0), cells.len() as u32];
        self.trace.emit(self.now.mono, Kind::TransferPage, &words);
        if let Some(want) = self.transfer.wanted.get_mut(&partition) {
            want.has_failed = false;
        }
        for PagedCell { keyspace, key, cell } in cells {
            let (own_partition, cell_key) = self.cell_key(keyspace, &key);
            if own_partition == partition {
                self.access(cell_key, Then::Merge { cell, ack: Ack::Transfer, through: Hlc(0) });
            }
        }
        if self.transfer.wanted.get(&partition).is_none_or(|want| want.has_failed) {
            return; // Begun again in its turn.
        }
        if let Some(next) = next {
            return self.pull(partition, source, next);
        }
        if let Some(want) = self.transfer.wanted.get_mut(&partition) {
            want.done.push(source);
        }
        if let Some(view) = self.view.clone()
            && !self.pull_next(&view, partition)
        {
            self.begin_pulls(&view);
        }
    }
    /// An owner has said how far its partitions are repaired: this node keeps out what is older, as all others do.
    fn hear_repaired(&mut self, partition: PartitionId, through: Hlc) {
        let group = group_of(partition);
        self.store.clock.observe(through);
        // Durable before the partition is this node's: its merge waits for a later sync of the same log.
        if self.store.change_repaired(group, |repaired| repaired.know(group, through)).is_ok() {
            self.transfer.heard |= 1 << group;
        }
    }
    /// Whether a partition comes here, and is not whole yet.
    #[inline]
    pub(super) fn is_filling(&self, partition: PartitionId) -> bool {
        !self.transfer.wanted.is_empty()
            && self.transfer.wanted.get(&partition).is_some_and(|want| !want.is_held)
    }
    /// Whether this node, new to a partition, cannot tell yet what is too old for it.
    pub(super) fn is_new_to(&self, partition: PartitionId) -> bool {
        self.config.collect_after.is_some()
            && self.is_filling(partition)
            && self.transfer.heard & 1 << group_of(partition) == 0
            && self.store.repaired.through(partition) == Hlc(0)
    }
    /// Asks an owner how far each group is repaired of which a partition comes here: a pull of next to nothing.
    fn ask_repaired(&mut self, view: &ClusterView) {
        let mut asked = 0u16;
        let unheard: Vec<PartitionId> =
            self.transfer.wanted.keys().copied().filter(|partition| self.is_new_to(*partition)).collect();
        for partition in unheard {
            let (sources, _) = self.sources(view, partition);
            let usable: Members = sources.into_iter().filter(|source| can_be_asked(view, *source)).collect();
            let source = self.random.pick(&usable).copied();
            let Some(source) = source.filter(|_| asked & 1 << group_of(partition) == 0) else { continue };
            asked |= 1 << group_of(partition);
            let epoch = self.transfer.wanted.get(&partition).map_or(Epoch(0), |want| want.since);
            let (op, from) = (self.op_id(), Position { hash: u32::MAX, ..Position::default() });
            self.ops.insert(op, Running::Pull(PullOp { partition, source }));
            self.timers.set(self.now.mono + PATIENCE, Timer::Deadline(op));
            self.send(source, partition, DataMessage::Pull(Pull { op, epoch, from }));
        }
    }
    /// Enough owners are merged; it counts once it is durable.
    fn on_enough(&mut self, partition: PartitionId) {
        // Cells whose old value is still being read from the disk are not yet written.
        if self.accesses.is_waiting_in(partition) {
            return;
        }
        let Some(want) = self.transfer.wanted.get_mut(&partition) else { return };
        want.is_settling = true;
        let since = want.since;
        self.wait(Until::Synced, Waiter::Merged { partition, since });
    }
    /// A cell that came could not be written: the partition is merged from its beginning again.
    pub(super) fn begin_again(&mut self, partition: PartitionId) {
        if let Some(want) = self.transfer.wanted.get_mut(&partition) {
            want.done.clear();
            want.pulling = None;
            want.is_settling = false;
            want.has_failed = true;
        }
    }
    pub(super) fn on_merged(&mut self, partition: PartitionId, since: Epoch) {
        let is_current =
            self.transfer.wanted.get(&partition).is_some_and(|want| want.since == since && want.is_settling);
        if is_current && let Some(want) = self.transfer.wanted.remove(&partition) {
            self.transfer.merged.insert(partition, (since, want.is_refill));
            self.trace.emit(self.now.mono, Kind::TransferDone, &[u32::from(partition.0)]);
        }
    }

    // --- at the source ---

    pub(super) fn on_pull(&mut self, from: MemberId, partition: PartitionId, pull: Pull, held: HeldSums) {
        let Pull { op, epoch, from: mut position } = pull;
        self.saw_epoch(from, epoch);
        let Some(view) = self.view.clone() else { return };
        let Some(state) = view.partition(partition) else { return };
        // Before this node has adopted the move it may still take writes that the new owner will not be sent.
        let is_whole = state.owners.contains(&view.me) && !self.is_refilling();
        let may_serve = state.since >= epoch && (is_whole || view.extension.is_merging(partition));
        if !may_serve {
            return self.send(from, partition, DataMessage::PullPage { op, page: None, through: Hlc(0) });
        }
        if self.config.sabotage.is(Bug::PullForgetsKeyspace) {
            position.keyspace = Default::default();
        }
        let ((from_key, to), limit) =
            (range_from(partition, position), PAGE_CELLS.min(self.config.page_cells_max));
        let range = PageRange { from: from_key, to, limit, bytes_max: PAGE_BYTES };
        self.read_page(range, ScanFor::Pull { to: from, partition, op, held });
    }
    pub(super) fn on_pull_read(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        held: &HeldSums,
        page: HashPage,
    ) {
        let next = page.next;
        let own = if held.is_empty() { Vec::new() } else { self.held_sums(partition) };
        let sum_of = |sums: &HeldSums, keyspace, branch: usize| {
            sums.iter().find(|(of, _)| *of == keyspace).map(|(_, sums)| sums[branch])
        };
        let cells = page
            .entries
            .into_iter()
            .filter_map(|(engine_key, cell)| {
                let place = place_of(&engine_key)?;
                let theirs = sum_of(held, place.keyspace, branch_of(place.hash));
                let is_held =
                    theirs.is_some() && theirs == sum_of(&own, place.keyspace, branch_of(place.hash));
                (!is_held).then_some(PagedCell { keyspace: place.keyspace, key: place.key, cell })
            })
            .collect();
        let through = self.store.repaired.through(partition);
        self.send(to, partition, DataMessage::PullPage { op, page: Some((cells, next)), through });
    }
}
