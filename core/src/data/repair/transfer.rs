//! Moves partitions between nodes: to a new owner, back to one that lost its store, and away from a former owner.
//!
//! A partition is *merged* when this node has merged every cell of enough owners, and each of them had adopted the
//! epoch of the move before it answered. Enough are as many as meet every write quorum of the owners. Only durable
//! cells count. Further owners hold little that is new. So the new owner names the sums of its trees, and they send only the
//! cells of branches whose sums differ. Then it takes over the votes of the same owners in the partition's journals.
//!
//! A move waits while the new owners are learners, and begins in full once they vote. Their journals are there by then.
//! It stops before it takes the room of clients (`room.rs`).
//!
//! After `kvorum recover --keep`, or when old copies are accepted as they are, nobody knows who holds what. Each owner of such
//! a *merging* partition merges it from all members.
//!
//! A former owner reports what it has handed over, and so does a member that leaves: it keeps no hint of the partition any
//! more. Then `release.rs` drops the data.

use super::release::{drop_if_released, sources};
use crate::base::trace::Kind;
use crate::base::{BTreeMap, Bug, Epoch, KeyspaceId, MemberId, Members, Micros, Order, PartitionId};
use crate::data::catch_up::Progress;
use crate::data::context::{Context, Envelope, Origin, Part};
use crate::data::io::ToControl;
use crate::data::journal::{Inherited, Journals};
use crate::data::pending::{Continuations, Ops, PartId, Token};
use crate::data::replica::merge;
use crate::data::store::key::{place_of, range_from};
use crate::data::store::{HashPage, PageRange, PageResult, Paging, ReadResult, Until, branch_of, group_of};
use crate::data::timers::transfer_time_of;
use crate::message::{DataMessage, OpId, PagedCell, Position, Pull, TreeSums, WriteAnswer};
use crate::ring::{Liveness, PartitionState, Report, View};
use crate::version::Hlc;
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

const PART: PartId = PartId::Transfer;

/// Partitions that are pulled at once.
const PULLS_MAX: usize = 8;
/// Without a page by then, another owner is asked.
const PULL_TIMEOUT: Micros = Micros::from_millis(1_000);
/// Large cells make that time longer by up to so much.
const PATIENCE_MAX: Micros = Micros::from_secs(60);
/// Cells and bytes of a page.
const PAGE_CELLS: u32 = 256;
const PAGE_BYTES: u32 = 256 << 10;

/// The branches of the trees that a puller has of a partition.
type HeldSums = Vec<(KeyspaceId, Box<TreeSums>)>;
/// Copies, and where the next page starts.
type Page = (Vec<PagedCell>, Option<Position>);

#[derive(Debug, Clone)]
pub struct Transfer {
    /// Partitions that this node has to merge.
    wanted: BTreeMap<PartitionId, Want>,
    /// Merged under this epoch, and whether as a refill; reported until the topology shows it.
    merged: BTreeMap<PartitionId, (Epoch, bool)>,
    /// Pages that are waited for: of which partition, and from whom.
    pulls: Ops<(PartitionId, MemberId)>,
    /// Copies that wait for the stored one.
    reads: Continuations<Bytes>,
    /// Pulls of other nodes that wait for the disk.
    pages: Continuations<(Envelope, HeldSums)>,
    /// Merged partitions that wait for the log, with their [`Want::began`].
    syncs: Continuations<(PartitionId, Epoch)>,
    /// The bytes and the number of the partitions that were merged while others are still wanted.
    finished: (u64, u64),
    /// A page may take so much longer, because a large one has come too late.
    patience: Micros,
}

#[derive(Debug, Clone, Default)]
struct Want {
    /// The partition's `since`.
    since: Epoch,
    /// Its `since` when the transfer began, which a source must have adopted.
    began: Epoch,
    /// The store was lost, rather than the partition gained.
    is_refill: bool,
    /// The new owners are learners, so no other than the old ones vote, and nothing can be taken over yet.
    is_deferred: bool,
    /// The size of the cells that have come.
    pulled_bytes: u64,
    /// Owners that have been merged from.
    done: Members,
    /// The pull that is in flight.
    pulling: Option<OpId>,
    /// The owner that was tried last, so that another one is next.
    tried: Option<MemberId>,
    /// Where the page of that pull begins.
    position: Position,
    /// The owner and the page at which it goes on, once there is room.
    stopped_at: Option<(MemberId, Position)>,
    /// The cells of enough owners are merged, and their votes are being taken over.
    is_inheriting: bool,
    /// Enough owners are merged, and the log is being synced.
    is_syncing: bool,
}

/// Whether an owner has to be merged from, whoever else was. What it holds goes when the partition does, and the other copy of
/// some write may have been a hint that a lost member kept. One that leaves is waited for.
fn is_needed(view: &View, state: &PartitionState, owner: MemberId) -> bool {
    let gives_up = !state.next.is_empty() && state.owners.contains(&owner) && !state.next.contains(&owner);
    let can_serve = view.is_usable(owner) && !view.behind.contains(&owner);
    gives_up && (can_serve || view.topology.member(owner).is_some_and(|member| member.leaving))
}

/// Whether a source answers. A source of a merging partition may be refilling itself.
fn can_be_asked(view: &View, source: MemberId) -> bool {
    view.liveness_of(source) != Liveness::Down && view.unreachable.binary_search(&source).is_err()
}

/// The branch sums of a partition's trees.
fn held_sums(cx: &Context, partition: PartitionId) -> HeldSums {
    let trees = cx.store.trees().of(partition).filter(|_| cx.store.rebuild().is_complete(partition));
    let trees = trees.filter(|(_, tree)| !tree.is_empty());
    trees.map(|(keyspace, tree)| (keyspace, Box::new(tree.branch_sums()))).collect()
}

impl Transfer {
    pub fn new() -> Transfer {
        Transfer {
            wanted: BTreeMap::new(),
            merged: BTreeMap::new(),
            pulls: Ops::default(),
            reads: Continuations::new(PART),
            pages: Continuations::new(PART),
            syncs: Continuations::new(PART),
            finished: (0, 0),
            patience: Micros(0),
        }
    }
    pub fn op_count(&self) -> usize {
        self.pulls.len()
    }

    /// Returns the bytes of the cells that it wants. A partition that is not pulled yet counts as an average one.
    pub fn progress(&self) -> Option<Progress> {
        let wants = || self.wanted.values().filter(|want| !want.is_deferred);
        wants().next()?;
        let (mut known_bytes, mut known_count) = self.finished;
        let (mut done_bytes, mut open_count) = (known_bytes, 0);
        for want in wants() {
            done_bytes += want.pulled_bytes;
            match want.done.is_empty() {
                true => open_count += 1,
                false => (known_bytes, known_count) = (known_bytes + want.pulled_bytes, known_count + 1),
            }
        }
        let total_bytes = done_bytes.max(known_bytes + known_bytes / known_count.max(1) * open_count);
        Some(Progress { done_bytes, total_bytes, ..Progress::default() })
    }

    /// Keeps what is merged of a partition, and reports it under its new `since`.
    pub fn pass_fence(&mut self, partition: PartitionId, since: Epoch) {
        if let Some(want) = self.wanted.get_mut(&partition) {
            want.since = since;
        }
        if let Some((epoch, _)) = self.merged.get_mut(&partition) {
            *epoch = since;
        }
    }

    /// The topology changed: what does this node gain, lose or refill?
    pub fn on_topology(&mut self, cx: &mut Context, old: Option<&View>) {
        let (view, me) = (cx.view().clone(), cx.me());
        // One that was away waits until the others know that it is back.
        let (is_back, is_refilling) = (!view.topology.is_away(me), cx.is_refilling());
        for partition in cx.partitions() {
            let state = &view.topology.partitions[usize::from(partition.0)];
            if view.owns(partition) && !old.is_some_and(|old| old.owns(partition)) {
                cx.store.actors().forget(partition);
            }
            let merges = view.topology.is_merging(partition) && state.owners.contains(&me) && is_back;
            if cx.has_bug(Bug::RecoverKeepsOneCopy)
                && merges
                && state.owners.first() != Some(&me)
                && !old.is_some_and(|old| old.topology.is_merging(partition))
            {
                let _ = cx.store.drop_partition(partition);
            }
            let gains = (state.is_to_merge(me) || merges) && !state.ready.contains(&me);
            let is_refill = is_refilling && is_back && view.owns(partition);
            let wanted = (gains || is_refill).then_some((state.since, is_refill));
            let known = self.wanted.get(&partition).map(|want| (want.since, want.is_refill));
            if wanted != known.or_else(|| self.merged.get(&partition).copied()) {
                self.merged.remove(&partition);
                self.forget(cx, partition);
                if wanted.is_some() {
                    let is_deferred = view.topology.is_learning && !is_refill && !merges;
                    self.wanted.insert(
                        partition,
                        Want {
                            since: state.since,
                            began: state.since,
                            is_refill,
                            is_deferred,
                            ..Want::default()
                        },
                    );
                    // Else it holds the partition already, and takes in what only a leaving member may have.
                    if is_refill || !state.owners.contains(&me) {
                        cx.status.filling.insert(partition);
                    }
                }
            }
            drop_if_released(cx, partition, state);
        }
    }
    fn forget(&mut self, cx: &mut Context, partition: PartitionId) -> Option<Want> {
        cx.status.filling.remove(&partition);
        self.wanted.remove(&partition)
    }
    /// Repeats reports, and begins pulls.
    pub fn tick(&mut self, cx: &mut Context, journals: &mut Journals) {
        for (&partition, &(epoch, is_refill)) in &self.merged {
            let report = if is_refill {
                Report::Refilled { partition, epoch }
            } else {
                Report::Transferred { partition, epoch }
            };
            cx.tell_control(ToControl::Report(report));
        }
        if self.wanted.is_empty() {
            (self.finished, self.patience) = ((0, 0), Micros(0));
        }
        let (view, mut hinted) = (cx.view().clone(), None);
        // A partition may have moved from old copies while this node was down. Those find out when they hear of it.
        let may_be_old = |id: &MemberId| view.topology.member(*id).is_some_and(|member| !member.refilling);
        let is_checked = !view.unchecked.iter().any(may_be_old)
            || view.topology.member(view.me).is_some_and(|me| me.leaving);
        for partition in cx.partitions() {
            let state = &view.topology.partitions[usize::from(partition.0)];
            // It cannot hand over a partition of which it keeps writes for others.
            if state.releasing.contains(&view.me)
                && is_checked
                && (cx.has_bug(Bug::HintsLeftBehind)
                    || !hinted.get_or_insert_with(|| cx.store.hints().partitions()).contains(&partition))
            {
                cx.tell_control(ToControl::Report(Report::HandedOver { partition, epoch: state.since }));
            }
            drop_if_released(cx, partition, state);
        }
        self.ask_repaired(cx);
        self.begin_pulls(cx);
        self.inherit(cx, journals);
    }
    /// Goes on with the journals of the partitions whose cells are merged.
    fn inherit(&mut self, cx: &mut Context, journals: &mut Journals) {
        let inheriting = self.wanted.iter().filter(|(_, want)| want.is_inheriting && !want.is_syncing);
        for partition in inheriting.map(|(partition, _)| *partition).collect::<Vec<_>>() {
            let want = self.want(partition);
            match journals.inherit(cx, partition, want.since, &want.done) {
                Inherited::All => self.sync_merged(cx, partition),
                Inherited::Open => {}
                Inherited::Silent(source) => {
                    want.done.retain(|done| *done != source);
                    want.is_inheriting = false;
                }
            }
        }
    }
    /// Asks an owner how far each group is repaired of which a partition comes here: a pull of next to nothing.
    fn ask_repaired(&mut self, cx: &mut Context) {
        let mut asked = 0u16;
        for (&partition, want) in &self.wanted {
            if !cx.is_new_to(partition) {
                continue;
            }
            let (mut sources, _) = sources(cx.view(), partition, cx.partition(partition));
            sources.retain(|source| can_be_asked(cx.view(), *source));
            let Some(&source) = cx.random.pick(&sources).filter(|_| asked & 1 << group_of(partition) == 0)
            else {
                continue;
            };
            asked |= 1 << group_of(partition);
            let (op, from) = (cx.op_id(), Position { hash: u32::MAX, ..Position::default() });
            self.pulls.insert(op, (partition, source));
            cx.arm_timeout(PART, op, PULL_TIMEOUT);
            cx.send(source, partition, DataMessage::Pull(Pull { op, epoch: want.began, from }, Vec::new()));
        }
    }
    /// Begins as many pulls as there is room for.
    fn begin_pulls(&mut self, cx: &mut Context) {
        let mut running = self.wanted.values().filter(|want| want.pulling.is_some()).count();
        let idle = self.wanted.iter().filter(|(_, want)| {
            want.pulling.is_none() && !want.is_syncing && !want.is_inheriting && !want.is_deferred
        });
        for partition in idle.map(|(partition, _)| *partition).collect::<Vec<_>>() {
            if running < PULLS_MAX {
                running += usize::from(self.pull_next(cx, partition));
            }
        }
    }
    fn want(&mut self, partition: PartitionId) -> &mut Want {
        self.wanted.get_mut(&partition).expect("only wanted partitions are pulled")
    }
    /// Begins to merge from the next owner; `false` if none is needed, none can be reached, or there is no room.
    fn pull_next(&mut self, cx: &mut Context, partition: PartitionId) -> bool {
        let (view, state, want) = (cx.view(), cx.partition(partition), self.want(partition));
        let (mut sources, enough) = sources(view, partition, state);
        sources.retain(|source| !want.done.contains(source));
        if want.done.len() >= enough && !sources.iter().any(|source| is_needed(view, state, *source)) {
            want.is_inheriting = view.topology.keyspaces.iter().any(|keyspace| cx.is_strong(keyspace.id));
            if !want.is_inheriting {
                self.sync_merged(cx, partition);
            }
            return false;
        }
        sources.order_by_key(|source| !is_needed(view, state, *source));
        sources.retain(|source| can_be_asked(view, *source));
        let (source, from) = match want.stopped_at.filter(|(source, _)| sources.contains(source)) {
            Some(stopped_at) => stopped_at,
            None => match sources.iter().find(|source| Some(**source) != want.tried).or(sources.first()) {
                Some(source) => (*source, Position::default()),
                None => return false,
            },
        };
        if !cx.has_room_for_page(partition, None, 0) {
            return false;
        }
        self.pull(cx, partition, source, from);
        true
    }
    fn pull(&mut self, cx: &mut Context, partition: PartitionId, source: MemberId, from: Position) {
        let (op, want) = (cx.op_id(), self.want(partition));
        (want.pulling, want.tried) = (Some(op), Some(source));
        (want.position, want.stopped_at) = (from, None);
        let (pull, held) = (Pull { op, epoch: want.began, from }, held_sums(cx, partition));
        self.pulls.insert(op, (partition, source));
        cx.arm_timeout(PART, op, PULL_TIMEOUT + self.patience);
        cx.send(source, partition, DataMessage::Pull(pull, held));
    }
    /// Ends a pull. Says whether its partition was waiting for it.
    fn end_pull(&mut self, id: OpId) -> Option<(PartitionId, MemberId, bool)> {
        let (partition, source) = *self.pulls.remove(id)?;
        let want = self.wanted.get_mut(&partition);
        Some((partition, source, want.is_some_and(|want| want.pulling.take_if(|op| *op == id).is_some())))
    }
    pub fn on_pull_page(&mut self, cx: &mut Context, head: Envelope, page: Option<Page>, through: Hlc) {
        let cells = page.iter().flat_map(|(cells, _)| cells);
        let bytes: usize = cells.map(|it| it.key.len() + it.cell.len()).sum();
        let Some((partition, source, is_current)) = self.end_pull(head.op) else {
            // Otherwise a large cell would be asked for again and again, and come too late each time.
            self.patience = (self.patience + transfer_time_of(bytes)).min(PATIENCE_MAX);
            return;
        };
        let Some((cells, next)) = page.filter(|_| source == head.from) else { return };
        // This node keeps out what is older than the source's fence, as all others do. That is durable before the partition is
        // this node's: its merge waits for a later sync of the same log.
        let group = group_of(partition);
        cx.observe(through);
        if cx.store.change_repaired(group, |repaired| repaired.know(group, through)).is_ok() {
            cx.status.heard_groups |= 1 << group;
        }
        if !is_current {
            return;
        }
        cx.counters.transferred_cells += cells.len() as u64;
        let (want, bytes) = (self.want(partition), bytes as u64);
        if bytes > 0 && !cx.has_room_for_page(partition, None, bytes) {
            want.stopped_at = Some((source, want.position));
            return;
        }
        want.pulled_bytes += bytes;
        cx.trace_event(
            Kind::TransferPage,
            &[u32::from(partition.0), u32::from(source.0), cells.len() as u32],
        );
        let mut is_stored = true;
        for PagedCell { keyspace, key, cell } in cells {
            let (own_partition, cell_key) = cx.cell_key(keyspace, &key);
            if own_partition != partition {
                continue;
            }
            match cx.read(&cell_key) {
                Ok(held) => is_stored &= self.merge(cx, &cell_key, Ok(held), cell),
                Err(miss) => cx.read_later(&cell_key, miss, self.reads.add(cell)),
            }
        }
        match next {
            _ if !is_stored => {} // Begun again in its turn.
            Some(next) => self.pull(cx, partition, source, next),
            None => {
                self.want(partition).done.push(source);
                if !self.pull_next(cx, partition) {
                    self.begin_pulls(cx);
                }
            }
        }
    }
    /// `false` if the copy could not be written: then the partition is merged from its beginning again.
    fn merge(&mut self, cx: &mut Context, cell_key: &Bytes, held: ReadResult, copy: Bytes) -> bool {
        let ack = merge(cx, cell_key, held, copy, Origin::Transfer);
        let is_refused = ack.is_some_and(|ack| matches!(ack.answer, WriteAnswer::Refused(_)));
        if is_refused && let Some(want) = place_of(cell_key).and_then(|at| self.wanted.get_mut(&at.partition))
        {
            (want.done, want.pulling, want.stopped_at) = (Members::new(), None, None);
            (want.is_inheriting, want.is_syncing) = (false, false);
        }
        !is_refused
    }
    /// Enough owners are merged; it counts once it is durable.
    fn sync_merged(&mut self, cx: &mut Context, partition: PartitionId) {
        // Cells whose old value is still being read from the disk are not yet written.
        if cx.store.is_reading_in(partition) {
            return;
        }
        let want = self.want(partition);
        want.is_syncing = true;
        let began = want.began;
        if cx.store.is_durable(Until::Synced) {
            self.on_merged(cx, partition, began);
        } else {
            cx.store.wait(Until::Synced, self.syncs.add((partition, began)), None);
        }
    }
    fn on_merged(&mut self, cx: &mut Context, partition: PartitionId, began: Epoch) {
        let is_current =
            self.wanted.get(&partition).is_some_and(|want| want.began == began && want.is_syncing);
        if is_current && let Some(want) = self.forget(cx, partition) {
            self.merged.insert(partition, (want.since, want.is_refill));
            self.finished = (self.finished.0 + want.pulled_bytes, self.finished.1 + 1);
            cx.trace_event(Kind::TransferDone, &[u32::from(partition.0)]);
        }
    }
    /// At the source: another node asks for a page.
    pub fn on_pull(&mut self, cx: &mut Context, head: Envelope, pull: Pull, held: HeldSums) {
        let (Envelope { from, partition, op }, Pull { epoch, from: mut position, .. }) = (head, pull);
        cx.saw_epoch(from, epoch);
        let state = cx.partition(partition);
        let is_complete = state.owners.contains(&cx.me()) && !cx.is_refilling();
        // Before this node has adopted the move it may still take writes that the new owner will not be sent.
        if state.since < epoch || !(is_complete || cx.view().topology.is_merging(partition)) {
            return cx.send(from, partition, DataMessage::PullPage { op, page: None, through: Hlc(0) });
        }
        if cx.has_bug(Bug::PullForgetsKeyspace) {
            position.keyspace = Default::default();
        }
        let (first, to) = range_from(partition, position);
        let limit = PAGE_CELLS.min(cx.config().page_cells_max);
        let range = PageRange { from: first, to, limit, bytes_max: PAGE_BYTES };
        cx.read_page(range, Paging::ByHash, self.pages.add((head, held)));
    }
}

impl Part for Transfer {
    fn on_read(&mut self, cx: &mut Context, token: Token, cell_key: &Bytes, held: ReadResult) {
        let copy = self.reads.take(token);
        self.merge(cx, cell_key, held, copy);
    }
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (Envelope { from: to, partition, op }, held) = self.pages.take(token);
        let Ok(HashPage { entries, next }) = page.map(HashPage::from) else { return }; // The puller asks again.
        entries.iter().for_each(|(cell_key, cell)| cx.store.on_cell_read(cell_key, cell));
        let own = if held.is_empty() { Vec::new() } else { held_sums(cx, partition) };
        let cells = entries.into_iter().filter_map(|(cell_key, cell)| {
            let place = place_of(&cell_key)?;
            let sum = |sums: &HeldSums| {
                sums.iter().find(|(of, _)| *of == place.keyspace).map(|(_, sums)| sums[branch_of(place.hash)])
            };
            let is_held = sum(&held).is_some_and(|theirs| Some(theirs) == sum(&own));
            (!is_held).then_some(PagedCell { keyspace: place.keyspace, key: place.key, cell })
        });
        let through = cx.store.repaired().through(partition);
        cx.send(to, partition, DataMessage::PullPage { op, page: Some((cells.collect(), next)), through });
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        let (partition, began) = self.syncs.take(token);
        if is_durable {
            self.on_merged(cx, partition, began);
        }
    }
    fn has_op(&self, id: OpId) -> bool {
        self.pulls.contains(id)
    }
    fn on_deadline(&mut self, _: &mut Context, id: OpId) {
        self.end_pull(id);
    }
}
