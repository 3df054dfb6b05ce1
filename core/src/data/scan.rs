//! Lists the keys of a partition: asks as many owners as a read needs for the same range of hashes. Where they differ
//! about a key, the answer with the greater stamp counts.
//!
//! A key that is there throughout a whole scan is listed at least once. Counting keys is here too; it is an estimate,
//! so one owner's answer is enough.
//!
//! Keys that are deleted or expired stay until they are collected, which may take as long as a member is down. An owner that
//! holds a long stretch of them says that instead of listing them, so a scan goes past them in one step. Only if another
//! owner lists a living key must it tell whether it knows of its end.

use super::client::{Client, Op, Page, PageEntry, Refusal, Reply};
use super::context::{Context, Envelope, Part};
use super::journal::ended_range;
use super::pending::{Continuations, Ops, PartId, Token};
use super::store::key::place_of;
use super::store::{HashPage, HashRange, JournalId, PageRange, PageResult, Paging, Stored};
use super::timers::Timer;
use crate::base::{BTreeMap, KeyspaceId, MemberId, Members, Micros, Order, PartitionId};
use crate::message::{DataMessage, Listing, OpId, PAGE_COUNT_MAX, Scan, ScannedKey};
use crate::value::Phase;
use crate::version::Hlc;
use alloc::vec::Vec;
use bytes::Bytes;

/// Most keys of one page.
const LIMIT_MAX: u32 = PAGE_COUNT_MAX as u32;
/// Added to the limit of a page: the answer may be [`Listing::Dead`].
const OR_DEAD: u32 = 1 << 30;
/// Added likewise: keys that have expired count as live.
const WITH_EXPIRED: u32 = 1 << 29;
/// Most expired keys of a journal that a count leaves out.
const ENDED_COUNT_MAX: u32 = 16_384;
/// After this another owner is asked for one that is silent. A page may have to be read from a disk.
const NEXT_AFTER: Micros = Micros::from_millis(200);

/// The scans and counts that this node coordinates, and the pages that it reads for others.
#[derive(Debug, Clone)]
pub struct Scans {
    ops: Ops<ScanOp>,
    pages: Continuations<AfterPage>,
}

#[derive(Debug, Clone)]
enum AfterPage {
    /// List its keys, and whether those that have expired count as live.
    List(Envelope, bool),
    /// It has the keys that have expired of so many.
    Count(Envelope, u64),
}

/// Asks some owners of a partition, and another one where one of them does not answer.
#[derive(Debug, Clone)]
struct ScanOp {
    id: OpId,
    client: Client,
    partition: PartitionId,
    /// Owners that were not asked yet, the best first.
    left: Members,
    /// Asked, and not heard of.
    awaiting: Members,
    answered: u8,
    needed: u8,
    /// `None` for a count.
    page: Option<MergedPage>,
}

/// What the owners have listed so far.
#[derive(Debug, Clone, Default)]
struct MergedPage {
    from: u32,
    limit: u32,
    with_expired: bool,
    /// The newest answer about each key.
    keys: BTreeMap<(u32, Bytes), ScannedKey>,
    /// Up to here, exclusive, all who listed their keys have told everything.
    end: Option<u32>,
    /// Who holds only dead keys at the start of the page, and has not listed them.
    dead: Members,
    /// Up to here, exclusive.
    dead_end: Option<u32>,
    /// Another owner lists living keys, so these have to list theirs too.
    is_full: bool,
    /// How far garbage collection had repaired the partition before anybody was asked.
    repaired_through: Hlc,
}

/// The earlier of two ends, where `None` is the end of the partition.
fn earlier(end: Option<u32>, other: Option<u32>) -> Option<u32> {
    end.into_iter().chain(other).min()
}

/// `None` while the partition's trees are being rebuilt, and for a retired source. Of a journal, those that have expired are among them.
fn live_keys(cx: &Context, partition: PartitionId, keyspace: KeyspaceId) -> Option<u64> {
    let summary = &cx.store.journal(JournalId { partition, keyspace }).state.summary;
    if summary.is_imported {
        return (summary.totals.phase != Phase::Retired).then_some(summary.totals.keys);
    }
    let live =
        cx.store.trees().get(partition, keyspace).map_or(0, |tree| u64::from(tree.live_at(cx.wall_ms())));
    cx.store.rebuild().is_complete(partition).then_some(live)
}

/// Where a journal lists the keys that have expired and are not removed yet, if it may have any.
fn ended(cx: &Context, partition: PartitionId, keyspace: KeyspaceId) -> Option<PageRange> {
    ended_range(cx, JournalId { partition, keyspace }, cx.wall_ms(), ENDED_COUNT_MAX)
}

impl ScanOp {
    /// With the owners that can be asked, this node first and slow ones last. A fallback cannot list what an owner holds.
    fn new(cx: &Context, client: Client, partition: PartitionId, needed: u8) -> Result<ScanOp, Refusal> {
        let owners = &cx.partition(partition).owners;
        let mut left: Members = owners.iter().copied().filter(|owner| cx.view().is_usable(*owner)).collect();
        left.order_by_key(|owner| (*owner != cx.me(), cx.distance(*owner)));
        // With fewer members than N, the members there are decide.
        let (reachable, needed) = (left.len() as u8, needed.min(owners.len() as u8).max(1));
        if reachable < needed {
            return Err(Refusal::ClusterDown { reachable, needed });
        }
        let awaiting = Members::new();
        Ok(ScanOp { id: 0, client, partition, left, awaiting, answered: 0, needed, page: None })
    }

    /// The same request again, if a round of garbage collection has ended since the owners were asked. An early page may
    /// then list a key whose tombstone was removed before a later one.
    fn repeat_after_collection(&self, cx: &Context) -> Option<Op> {
        let (MergedPage { from, limit, with_expired, repaired_through, .. }, partition) =
            (self.page.as_ref()?, self.partition);
        (self.needed > 1 && *repaired_through != cx.store.repaired().through(partition)).then_some(Op::Scan {
            partition,
            from_hash: *from,
            limit: *limit,
            with_expired: *with_expired,
        })
    }

    /// Asks as many owners as are missing.
    fn ask_enough(&mut self, cx: &mut Context) {
        let missing = usize::from(self.needed.saturating_sub(self.answered));
        self.ask_next(cx, missing.saturating_sub(self.awaiting.len()));
    }
    fn ask_next(&mut self, cx: &mut Context, count: usize) {
        let owners: Members = self.left.drain(..count.min(self.left.len())).collect();
        self.awaiting.extend_from_slice_copy(&owners);
        self.ask(cx, &owners);
    }
    fn ask(&self, cx: &mut Context, owners: &[MemberId]) {
        let (op, keyspace) = (self.id, self.client.keyspace);
        let message = self.page.as_ref().map_or(DataMessage::Count { op, keyspace }, |page| {
            let limit = if page.is_full { page.limit } else { page.limit | OR_DEAD };
            let limit = if page.with_expired { limit | WITH_EXPIRED } else { limit };
            DataMessage::Scan(Scan { op, epoch: cx.epoch(), keyspace, from: page.from, limit })
        });
        owners.iter().for_each(|to| cx.send(*to, self.partition, message.clone()));
    }
    /// Takes an owner's page. Returns the end of the scan, if this is it.
    fn on_page(
        &mut self,
        cx: &mut Context,
        from: MemberId,
        keys: Vec<ScannedKey>,
        next: Option<u32>,
        listing: Listing,
    ) -> Option<Result<Page, Refusal>> {
        let page = self.page.as_mut().filter(|page| !(listing == Listing::Dead && page.is_full))?;
        self.awaiting.remove(self.awaiting.iter().position(|member| *member == from)?);
        self.answered += u8::from(listing != Listing::Refused);
        if listing == Listing::Dead {
            page.dead.push(from);
            page.dead_end = earlier(page.dead_end, next);
        } else if listing == Listing::Whole {
            page.end = earlier(page.end, next);
            for key in keys {
                let place = (key.hash, key.key.clone());
                if page.keys.get(&place).is_none_or(|known| known.stamp < key.stamp) {
                    page.keys.insert(place, key);
                }
            }
        }
        if self.answered >= self.needed {
            let end = earlier(page.end, page.dead_end);
            let listed = page.keys.values().filter(|key| key.live && end.is_none_or(|end| key.hash < end));
            let entries: Vec<PageEntry> = listed
                .map(|key| PageEntry { hash: key.hash, key: key.key.clone(), kind: Default::default() })
                .collect();
            if page.dead.is_empty() || entries.is_empty() {
                return Some(Ok(Page { entries, next_hash: end, looked_at: page.keys.len() as u32 }));
            }
            (page.is_full, page.dead_end) = (true, None);
            self.answered -= page.dead.len() as u8;
            self.left.splice(..0, core::mem::take(&mut page.dead));
        } else if usize::from(self.answered) + self.awaiting.len() + self.left.len()
            < usize::from(self.needed)
        {
            return Some(Err(Refusal::TryAgain("too few owners could list their keys")));
        }
        self.ask_enough(cx);
        None
    }
}

impl Scans {
    pub fn new() -> Scans {
        Scans { ops: Ops::default(), pages: Continuations::new(PartId::Scan) }
    }
    pub fn op_count(&self) -> usize {
        self.ops.len()
    }

    /// `lacks_steps` says that this node is far behind in the journal of the partition.
    pub fn on_request(&mut self, cx: &mut Context, client: Client, op: &Op, lacks_steps: bool) {
        let (partition, needed, page) = match *op {
            Op::Scan { partition, from_hash: from, limit, with_expired } => {
                let page = MergedPage {
                    from,
                    limit: limit.clamp(1, LIMIT_MAX),
                    with_expired,
                    repaired_through: cx.store.repaired().through(partition),
                    ..MergedPage::default()
                };
                (partition, cx.keyspace(client.keyspace).r, Some(page))
            }
            // An estimate, for which the answer of one owner is enough.
            Op::Count { partition } => (partition, 1, None),
            _ => unreachable!("the shard hands other requests to other parts"),
        };
        if let Some(refusal) = cx.sharded_refusal(JournalId { partition, keyspace: client.keyspace }) {
            return cx.refuse(client.id, refusal);
        }
        let mut op = match ScanOp::new(cx, client, partition, needed) {
            Ok(op) => ScanOp { page, ..op },
            Err(refusal) => return cx.refuse(client.id, refusal),
        };
        if op.page.is_none() && op.left.first() == Some(&cx.me()) {
            // A node that has just come back may have missed many writes.
            let is_stale =
                op.left.len() > 1 && (lacks_steps || cx.is_refilling() || cx.status.is_behind(partition));
            match live_keys(cx, partition, client.keyspace).filter(|_| !is_stale) {
                Some(count) if ended(cx, partition, client.keyspace).is_none() => {
                    return cx.reply(client.id, Reply::Count(count));
                }
                Some(_) => {}
                None => drop(op.left.remove(0)),
            }
            if op.left.is_empty() {
                return cx.refuse(
                    client.id,
                    Refusal::TryAgain("the keys are still being counted after the start"),
                );
            }
        }
        op.id = cx.op_id();
        cx.timers.set(client.deadline, Timer::Deadline(op.id, PartId::Scan));
        cx.arm_hedge(PartId::Scan, op.id, cx.now().mono + NEXT_AFTER);
        op.ask_enough(cx);
        self.ops.insert(op.id, op);
    }
    /// Ends the counts of a source whose keyspace has switched to its targets.
    pub fn on_view(&mut self, cx: &mut Context) {
        let refusal = |op: &ScanOp| {
            cx.sharded_refusal(JournalId { partition: op.partition, keyspace: op.client.keyspace })
        };
        let mut ended: Vec<_> = self.ops.iter().filter_map(|(id, op)| Some((id, refusal(op)?))).collect();
        ended.order_by_key(|(id, _)| *id);
        ended.into_iter().for_each(|(id, refusal)| self.end(cx, id, Err(refusal)));
    }

    pub fn on_message(&mut self, cx: &mut Context, head: Envelope, message: DataMessage) {
        let Envelope { from, partition, .. } = head;
        match message {
            DataMessage::Scan(scan) => self.on_scan(cx, head, &scan),
            DataMessage::ScanPage { op, keys, next, listing } => {
                if let Some(end) =
                    self.ops.get_mut(op).and_then(|op| op.on_page(cx, from, keys, next, listing))
                {
                    self.end(cx, op, end.map(Reply::Page));
                }
            }
            // Without an answer another owner is asked.
            DataMessage::Count { op, keyspace } => {
                let Some(count) = live_keys(cx, partition, keyspace) else { return };
                match ended(cx, partition, keyspace) {
                    Some(range) => {
                        cx.read_page(range, Paging::Plain, self.pages.add(AfterPage::Count(head, count)))
                    }
                    None => cx.send(from, partition, DataMessage::CountAnswer { op, count }),
                }
            }
            DataMessage::CountAnswer { op, count } => self.end(cx, op, Ok(Reply::Count(count))),
            _ => unreachable!("the shard hands other messages to other parts"),
        }
    }
    fn end(&mut self, cx: &mut Context, id: OpId, end: Result<Reply, Refusal>) {
        match (self.ops.remove(id), end) {
            (Some(op), Ok(reply)) => match op.repeat_after_collection(cx) {
                Some(again) => self.on_request(cx, op.client, &again, false),
                None => cx.reply(op.client.id, reply),
            },
            (Some(op), Err(refusal)) => cx.refuse(op.client.id, refusal),
            (None, _) => {} // Another owner was faster.
        }
    }
    /// At an owner: a coordinator asks for a page.
    fn on_scan(&mut self, cx: &mut Context, head: Envelope, scan: &Scan) {
        let Envelope { from, partition, .. } = head;
        let Scan { op, epoch, keyspace, from: hash, limit } = *scan;
        cx.saw_epoch(from, epoch);
        let (may_skip, with_expired) = (limit & OR_DEAD != 0, limit & WITH_EXPIRED != 0);
        let limit = (limit & !(OR_DEAD | WITH_EXPIRED)).clamp(1, LIMIT_MAX);
        let without_reading = if !cx.partition(partition).owners.contains(&cx.me())
            || cx.is_refilling()
            || cx.status.is_behind(partition)
            || cx.is_strong(keyspace)
        {
            Some((None, Listing::Refused))
        } else if may_skip && cx.store.rebuild().is_complete(partition) {
            match cx.store.trees().get(partition, keyspace).filter(|tree| !tree.is_empty()) {
                Some(tree) => tree
                    .dead_from(hash, cx.listed_at_ms(with_expired), limit)
                    .map(|next| (next, Listing::Dead)),
                None => Some((None, Listing::Whole)),
            }
        } else {
            None
        };
        if let Some((next, listing)) = without_reading {
            return cx.send(from, partition, DataMessage::ScanPage { op, keys: Vec::new(), next, listing });
        }
        let range =
            HashRange { partition, keyspace, from: hash, to: u32::MAX }.page(limit.min(cx.page_limit()));
        cx.read_page(range, Paging::ByHash, self.pages.add(AfterPage::List(head, with_expired)));
    }
}

impl Part for Scans {
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (Envelope { from: to, partition, op }, at_ms) = match self.pages.take(token) {
            AfterPage::List(head, with_expired) => (head, cx.listed_at_ms(with_expired)),
            AfterPage::Count(head, count) => {
                let count = count.saturating_sub(page.map_or(0, |page| page.entries.len() as u64));
                return cx.answer(head, DataMessage::CountAnswer { op: head.op, count });
            }
        };
        let Ok(page) = page.map(HashPage::from) else {
            let (keys, listing) = (Vec::new(), Listing::Refused);
            return cx.send(to, partition, DataMessage::ScanPage { op, keys, next: None, listing });
        };
        let keys = page.entries.iter().filter_map(|(cell_key, bytes)| {
            let (place, held) = (place_of(cell_key)?, Stored::decode(bytes).ok()?);
            let stamp = held.stamp();
            let live = held.into_cell().is_some_and(|cell| cell.winner(at_ms).is_some());
            Some(ScannedKey { hash: place.hash, key: place.key, stamp, live })
        });
        let (keys, next) = (keys.collect(), page.next.map(|next| next.hash));
        cx.send(to, partition, DataMessage::ScanPage { op, keys, next, listing: Listing::Whole });
    }
    fn has_op(&self, id: OpId) -> bool {
        self.ops.contains(id)
    }
    /// Too few owners have answered. What the others would have said is not known, and a guess would be taken for it.
    fn on_deadline(&mut self, cx: &mut Context, id: OpId) {
        if let Some(op) = self.ops.remove(id) {
            cx.refuse(op.client.id, Refusal::NoQuorum { answered: op.answered, needed: op.needed });
        }
    }
    /// Somebody is silent: another owner is asked too, or that one again, for a message or its answer may be lost.
    fn on_hedge(&mut self, cx: &mut Context, id: OpId) {
        let (Some(op), now) = (self.ops.get_mut(id), cx.now().mono) else { return };
        op.awaiting.iter().for_each(|silent| cx.missed(*silent));
        if op.left.is_empty() {
            op.ask(cx, &op.awaiting)
        } else {
            op.ask_next(cx, 1)
        }
        cx.arm_hedge(PartId::Scan, id, now + NEXT_AFTER);
    }
}
