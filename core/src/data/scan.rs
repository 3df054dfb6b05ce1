//! Lists the keys of a partition: asks as many owners as a read needs for the same range of hashes. Where they differ
//! about a key, the answer with the greater stamp counts.
//!
//! A key that is there throughout a whole scan is listed at least once. Counting keys is here too; it is an estimate,
//! so one owner's answer is enough.
//!
//! Keys that are deleted or expired stay until they are collected, which may take as long as a member is down. An owner that
//! holds a long stretch of them says that instead of listing them, so a scan goes past them in one step. Only if another
//! owner lists a living key must it tell whether it knows of its end.

use super::client::Client;
use super::key::place_of;
use super::page::{HashPage, ScanFor, Stretch};
use super::shard::{Running, Shard};
use super::stored::Stored;
use super::timers::Timer;
use super::{Page, PageEntry, Refusal, Reply, RequestId};
use crate::base::BTreeMap;
use crate::base::{KeyspaceId, MemberId, Members, Micros, Order, PartitionId};
use crate::message::{DataMessage, Listing, OpId, Scan, ScannedKey};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// Most keys of one page.
const LIMIT_MAX: u32 = Shard::PAGE;
/// Added to the limit of a page: the answer may be [`Listing::Dead`]. Earlier versions take it for a large limit.
const OR_DEAD: u32 = 1 << 30;
/// After this another owner is asked for one that is silent. A page may have to be read from a disk.
const NEXT_AFTER: Micros = Micros::from_millis(200);

/// Owners of a partition, of whom some are asked; another one where one of them does not answer.
#[derive(Debug, Clone)]
struct Asked {
    partition: PartitionId,
    /// Owners that were not asked yet, the best first.
    left: Members,
    /// Asked, and not heard of.
    awaiting: Members,
    /// How many have answered.
    answered: u8,
    /// How many have to.
    needed: u8,
}

/// The earlier of two ends, where `None` is the end of the partition.
fn earlier(end: Option<u32>, other: Option<u32>) -> Option<u32> {
    end.into_iter().chain(other).min()
}

impl Asked {
    /// Whom to ask so that enough may answer.
    fn next(&mut self) -> Members {
        let missing =
            usize::from(self.needed.saturating_sub(self.answered)).saturating_sub(self.awaiting.len());
        self.ask(missing)
    }
    fn ask(&mut self, count: usize) -> Members {
        let now: Members = self.left.drain(..count.min(self.left.len())).collect();
        self.awaiting.extend_from_slice(&now);
        now
    }
    /// Notes an answer; `false` if it is of nobody who was asked.
    fn take(&mut self, from: MemberId, is_refused: bool) -> bool {
        let is_awaited = self.awaiting.contains(&from);
        self.awaiting.retain(|member| *member != from);
        self.answered += u8::from(is_awaited && !is_refused);
        is_awaited
    }
    fn is_enough(&self) -> bool {
        self.answered >= self.needed
    }
    /// Nobody is left who could still make it enough.
    fn is_lost(&self) -> bool {
        usize::from(self.answered) + self.awaiting.len() + self.left.len() < usize::from(self.needed)
    }
}

#[derive(Debug, Clone)]
pub(super) struct ScanOp {
    request: RequestId,
    asked: Asked,
    keyspace: KeyspaceId,
    from: u32,
    limit: u32,
    /// The best word on each key so far.
    keys: BTreeMap<(u32, Bytes), ScannedKey>,
    /// Up to here, exclusive, all who listed their keys have told everything.
    end: Option<u32>,
    /// Who holds only dead keys at the start of the page, and has not listed them.
    dead: Members,
    /// Up to here, exclusive.
    dead_end: Option<u32>,
    /// Another owner lists living keys, so these have to list theirs too.
    is_full: bool,
}

#[derive(Debug, Clone)]
pub(super) struct CountOp {
    request: RequestId,
    keyspace: KeyspaceId,
    asked: Asked,
}

impl Shard {
    pub(super) fn start_scan(&mut self, client: Client, partition: PartitionId, from: u32, limit: u32) {
        let Client { id: request, keyspace, deadline, .. } = client;
        let Some(r) = self.keyspace(keyspace).map(|keyspace| keyspace.r) else { return };
        let Some(asked) = self.owners_to_ask(request, partition, r) else { return };
        let limit = limit.clamp(1, LIMIT_MAX);
        let (keys, end, dead) = (BTreeMap::new(), None, Members::new());
        let op =
            ScanOp { request, asked, keyspace, from, limit, keys, end, dead, dead_end: None, is_full: false };
        self.begin_asking(Running::Scan(op), deadline);
    }
    /// An estimate, for which the word of one owner is enough.
    pub(super) fn start_count(&mut self, client: Client, partition: PartitionId) {
        let Client { id: request, keyspace, deadline, .. } = client;
        let Some(mut asked) = self.owners_to_ask(request, partition, 1) else { return };
        if asked.left.first() == Some(&self.me()) {
            // A node that has just come back may have missed many writes.
            let is_stale = asked.left.len() > 1 && (self.is_refilling() || self.is_behind(partition));
            if let Some(count) = self.live_keys(partition, keyspace).filter(|_| !is_stale) {
                return self.reply(request, Reply::Count(count));
            }
            asked.left.remove(0);
            if asked.left.is_empty() {
                return self
                    .refuse(request, Refusal::TryAgain("the keys are still being counted after the start"));
            }
        }
        self.begin_asking(Running::Count(CountOp { request, keyspace, asked }), deadline);
    }
    /// The owners that can be asked, this node first, slow ones last. Refuses the request if they are too few: who stands in
    /// for an owner cannot list what it holds.
    fn owners_to_ask(&mut self, request: RequestId, partition: PartitionId, needed: u8) -> Option<Asked> {
        let view = self.view.as_ref()?;
        let state = view.partition(partition)?;
        let mut left: Members = state.owners.iter().copied().filter(|owner| view.is_usable(*owner)).collect();
        left.order_by_key(|owner| (*owner != view.me, self.peers.is_slow(*owner, self.now.mono)));
        // With fewer members than N, the members there are decide.
        let needed = needed.min(state.owners.len() as u8).max(1);
        let reachable = left.len() as u8;
        if reachable < needed {
            self.refuse(request, Refusal::ClusterDown { reachable, needed });
            return None;
        }
        Some(Asked { partition, left, awaiting: SmallVec::new(), answered: 0, needed })
    }
    fn begin_asking(&mut self, op: Running, deadline: Micros) {
        let id = self.op_id();
        self.ops.insert(id, op);
        self.timers.set(deadline, Timer::Deadline(id));
        self.timers.set(self.now.mono + NEXT_AFTER, Timer::Hedge(id));
        self.ask_owners(id, false);
    }
    fn asked_op(&mut self, id: OpId) -> Option<&mut Asked> {
        match self.ops.get_mut(&id) {
            Some(Running::Scan(op)) => Some(&mut op.asked),
            Some(Running::Count(op)) => Some(&mut op.asked),
            _ => None,
        }
    }
    /// Asks as many owners as are missing; with `one_more` another one, for somebody is silent, or that one again: a message
    /// or its answer may be lost.
    fn ask_owners(&mut self, id: OpId, one_more: bool) {
        let epoch = self.epoch();
        let Some(asked) = self.asked_op(id) else { return };
        let partition = asked.partition;
        let to_ask = match one_more {
            true if asked.left.is_empty() => asked.awaiting.clone(),
            true => asked.ask(1),
            false => asked.next(),
        };
        let message = match self.ops.get(&id) {
            Some(Running::Scan(ScanOp { keyspace, from, limit, is_full, .. })) => {
                let limit = if *is_full { *limit } else { *limit | OR_DEAD };
                DataMessage::Scan(Scan { op: id, epoch, keyspace: *keyspace, from: *from, limit })
            }
            Some(Running::Count(CountOp { keyspace, .. })) => {
                DataMessage::Count { op: id, keyspace: *keyspace }
            }
            _ => return,
        };
        for to in to_ask {
            self.send(to, partition, message.clone());
        }
    }
    /// Somebody is silent: another owner is asked too.
    pub(super) fn hedge_scan(&mut self, id: OpId) {
        let now = self.now.mono;
        let Some(asked) = self.asked_op(id) else { return };
        for silent in asked.awaiting.clone() {
            self.peers.missed(silent, now);
        }
        self.ask_owners(id, true);
        self.timers.set(now + NEXT_AFTER, Timer::Hedge(id));
    }
    pub(super) fn on_scan_page(
        &mut self,
        from: MemberId,
        id: OpId,
        keys: Vec<ScannedKey>,
        next: Option<u32>,
        listing: Listing,
    ) {
        let Some(Running::Scan(op)) = self.ops.get_mut(&id) else { return };
        let is_late = listing == Listing::Dead && op.is_full;
        if is_late || !op.asked.take(from, listing == Listing::Refused) {
            return;
        }
        if listing == Listing::Dead {
            op.dead.push(from);
            op.dead_end = earlier(op.dead_end, next);
        } else if listing == Listing::Whole {
            op.end = earlier(op.end, next);
            for key in keys {
                let place = (key.hash, key.key.clone());
                let is_better = op.keys.get(&place).is_none_or(|known| known.stamp < key.stamp);
                if is_better {
                    op.keys.insert(place, key);
                }
            }
        }
        if op.asked.is_enough() {
            self.finish_scan(id);
        } else if op.asked.is_lost() {
            let request = op.request;
            self.ops.remove(&id);
            self.refuse(request, Refusal::TryAgain("too few owners could list their keys"));
        } else {
            self.ask_owners(id, false);
        }
    }
    fn finish_scan(&mut self, id: OpId) {
        let Some(Running::Scan(op)) = self.ops.get_mut(&id) else { return };
        let end = earlier(op.end, op.dead_end);
        let is_listed = |key: &ScannedKey| key.live && end.is_none_or(|end| key.hash < end);
        if !op.dead.is_empty() && op.keys.values().any(is_listed) {
            (op.is_full, op.dead_end) = (true, None);
            op.asked.answered -= op.dead.len() as u8;
            let dead = core::mem::take(&mut op.dead);
            op.asked.left.insert_many(0, dead);
            return self.ask_owners(id, false);
        }
        let Some(Running::Scan(op)) = self.ops.remove(&id) else { return };
        let looked_at = op.keys.len() as u32;
        let live = op.keys.into_values().filter(is_listed);
        let entries = live.map(|key| PageEntry { hash: key.hash, key: key.key }).collect();
        self.reply(op.request, Reply::Page(Page { entries, next_hash: end, looked_at }));
    }
    /// Too few owners have answered. What the others would have said is not known, and a guess would be taken for it.
    pub(super) fn expire_scan(&mut self, id: OpId) {
        let (request, asked) = match self.ops.remove(&id) {
            Some(Running::Scan(op)) => (op.request, op.asked),
            Some(Running::Count(op)) => (op.request, op.asked),
            _ => return,
        };
        self.refuse(request, Refusal::NoQuorum { answered: asked.answered, needed: asked.needed });
    }
    /// `None` while its trees are being made.
    fn live_keys(&self, partition: PartitionId, keyspace: KeyspaceId) -> Option<u64> {
        let now_ms = self.wall_ms();
        let live =
            self.store.trees.get(partition, keyspace).map_or(0, |tree| u64::from(tree.live_at(now_ms)));
        self.store.rebuild.is_whole(partition).then_some(live)
    }
    pub(super) fn on_count_answer(&mut self, id: OpId, count: u64) {
        if let Some(Running::Count(op)) = self.ops.get(&id) {
            let request = op.request;
            self.ops.remove(&id);
            self.reply(request, Reply::Count(count));
        }
    }

    // --- at the owner ---

    pub(super) fn on_count(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        op: OpId,
        keyspace: KeyspaceId,
    ) {
        // Without an answer another owner is asked.
        if let Some(count) = self.live_keys(partition, keyspace) {
            self.send(from, partition, DataMessage::CountAnswer { op, count });
        }
    }
    pub(super) fn on_scan(&mut self, from: MemberId, partition: PartitionId, scan: &Scan) {
        let Scan { op, epoch, keyspace, from: hash, limit } = *scan;
        self.saw_epoch(from, epoch);
        let is_owner = self.state_of(partition).is_some_and(|state| state.owners.contains(&self.me()));
        if !is_owner || self.is_refilling() || self.is_behind(partition) {
            return self.refuse_scan(from, partition, op);
        }
        let (may_skip, limit) = (limit & OR_DEAD != 0, (limit & !OR_DEAD).clamp(1, LIMIT_MAX));
        if may_skip && self.store.rebuild.is_whole(partition) {
            let answer = match self.store.trees.get(partition, keyspace).filter(|tree| !tree.is_empty()) {
                Some(tree) => tree.dead_from(hash, self.wall_ms(), limit).map(|next| (next, Listing::Dead)),
                None => Some((None, Listing::Whole)),
            };
            if let Some((next, listing)) = answer {
                return self.send(
                    from,
                    partition,
                    DataMessage::ScanPage { op, keys: Vec::new(), next, listing },
                );
            }
        }
        let range = self.page_of(Stretch { partition, keyspace, from: hash, to: u32::MAX }, limit);
        self.read_page(range, ScanFor::Scan { to: from, partition, op });
    }
    pub(super) fn refuse_scan(&mut self, to: MemberId, partition: PartitionId, op: OpId) {
        let message = DataMessage::ScanPage { op, keys: Vec::new(), next: None, listing: Listing::Refused };
        self.send(to, partition, message);
    }
    pub(super) fn on_scan_read(&mut self, to: MemberId, partition: PartitionId, op: OpId, page: HashPage) {
        let now_ms = self.wall_ms();
        let keys = page.entries.iter().filter_map(|(engine_key, bytes)| {
            let (place, held) = (place_of(engine_key)?, Stored::decode(bytes).ok()?);
            let stamp = held.stamp();
            let live = held.into_cell().is_some_and(|cell| cell.winner(now_ms).is_some());
            Some(ScannedKey { hash: place.hash, key: place.key, stamp, live })
        });
        let (keys, next) = (keys.collect(), page.next.map(|next| next.hash));
        self.send(to, partition, DataMessage::ScanPage { op, keys, next, listing: Listing::Whole });
    }
}
