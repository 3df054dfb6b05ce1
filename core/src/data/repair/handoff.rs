//! Hinted handoff: delivers the hints that this node keeps for other owners when they are back.
//!
//! A delivery changes [`Handoff`]'s progress for its target. When all receivers have acknowledged the hint, it is deleted from
//! the store, which counts it out of its ledger and remembers its stamp, so that a later write through this fallback goes above
//! it. The receiver merges the cell like any other write, which also advances its hybrid clock (`replica.rs`). It learns that all
//! hints have come only by asking (`catch_up.rs`).
//!
//! Source: Dynamo (SOSP 2007), §4.6. Differs:
//!
//! - a hint counts as a vote once it is as durable as its keyspace asks (`always`: synced);
//! - hints never expire, and one is deleted after delivery only if it is still what was sent;
//! - a hint whose target no longer owns the partition, or is waited for no more, goes to all owners, and while the partition
//!   moves every hint goes to the new owners too.

use super::catch_up::HINTS_TIMEOUT;
use crate::base::trace::Kind;
use crate::base::{BTreeMap, MemberId, Members, Micros, Order, PartitionId, VecMap, checksum};
use crate::data::context::{Context, Envelope, Part};
use crate::data::pending::{Continuations, Ops, PartId, Token};
use crate::data::store::key::{cell_of_hint, hints_range, place_of_hint};
use crate::data::store::{PageRange, PageResult, Paging, ReadResult};
use crate::data::timers::{is_large, transfer_time};
use crate::data::transport::Room;
use crate::message::{DataMessage, OpId, Reason, RefusedWhy, Write, WriteAnswer};
use bytes::Bytes;

/// Hints in flight to one target at a time.
const IN_FLIGHT_MAX: u32 = 256;
/// A hint without an answer by then is sent again in its turn.
const DELIVERY_TIMEOUT: Micros = Micros::from_millis(1_000);

#[derive(Debug, Clone)]
pub struct Handoff {
    targets: VecMap<MemberId, Progress>,
    deliveries: Ops<Delivery>,
    reads: Continuations<AfterRead>,
    /// The target whose hints a page holds.
    pages: Continuations<MemberId>,
    /// Members that are back and wait for hints: their question, and until when they wait.
    returned: BTreeMap<(MemberId, PartitionId), (OpId, Micros)>,
}

/// Where delivery to one target stands.
#[derive(Debug, Clone, Default)]
struct Progress {
    /// A page is being read.
    is_reading: bool,
    in_flight: u32,
    /// Where the next page starts; from the beginning if `None`.
    next: Option<Bytes>,
}

/// A hint in flight.
#[derive(Debug, Clone)]
struct Delivery {
    target: MemberId,
    hint_key: Bytes,
    /// The checksum of the hint.
    sent: u64,
    awaiting: Members,
    is_large: bool,
}

#[derive(Debug, Clone)]
enum AfterRead {
    /// Send this node's own cell to the target of the empty hint under this key.
    Deliver(Bytes),
    /// Drop a delivered hint, if it still has this checksum.
    Drop(u64),
}

impl Handoff {
    pub fn new() -> Handoff {
        let (reads, pages) = (Continuations::new(PartId::Handoff), Continuations::new(PartId::Handoff));
        Handoff {
            targets: VecMap::new(),
            deliveries: Ops::default(),
            reads,
            pages,
            returned: BTreeMap::new(),
        }
    }
    pub fn op_count(&self) -> usize {
        self.deliveries.len()
    }
    /// Goes on delivering to every target that can be reached.
    pub fn tick(&mut self, cx: &mut Context) {
        for target in cx.store.hints().targets().collect::<Members>() {
            if cx.view().is_usable(target)
                || cx.view().topology.member(target).is_none_or(|member| member.away)
            {
                self.read_hints(cx, target);
            }
        }
    }
    /// A member that is back asks how many hints this shard keeps for it (`catch_up.rs`).
    pub fn on_hints_asked(&mut self, cx: &mut Context, head: Envelope) {
        let count = self.count_for(cx, head.from);
        let (op, shard_count) = (head.op, cx.config().shard_count);
        cx.answer(head, DataMessage::HintsKept { op, count, shard_count });
        match count {
            0 => self.returned.remove(&(head.from, head.partition)),
            _ => self.returned.insert((head.from, head.partition), (op, cx.now().mono + HINTS_TIMEOUT)),
        };
    }
    /// Tells members that have returned when no hints are left for them.
    pub fn tell_returned(&mut self, cx: &mut Context) {
        for ((from, partition), (op, until)) in core::mem::take(&mut self.returned) {
            if cx.view().is_usable(from) && cx.store.hints().targets().all(|target| target != from) {
                self.on_hints_asked(cx, Envelope { from, partition, op });
            } else if cx.now().mono < until {
                self.returned.insert((from, partition), (op, until));
            }
        }
    }
    /// Counts hints for a member that is back, and begins to deliver them.
    fn count_for(&mut self, cx: &mut Context, member: MemberId) -> u64 {
        let counts = cx.store.hints().counts().filter(|(target, ..)| *target == member);
        let (kept, is_usable): (u64, _) =
            (counts.map(|(.., count)| count).sum(), cx.view().is_usable(member));
        if kept > 0 && is_usable {
            self.read_hints(cx, member);
        }
        // Whoever takes it for gone hands out hints for it even now.
        if is_usable { kept } else { kept.max(1) }
    }
    fn read_hints(&mut self, cx: &mut Context, target: MemberId) {
        let progress = self.targets.entry(target).or_default();
        if progress.is_reading || progress.in_flight > 0 {
            return;
        }
        progress.is_reading = true;
        let (first, to) = hints_range(Some(target));
        let from = progress.next.take().unwrap_or(first);
        let range = PageRange { from, to, limit: IN_FLIGHT_MAX, bytes_max: 1 << 20 };
        cx.read_page(range, Paging::Plain, self.pages.add(target));
    }
    fn read(&mut self, cx: &mut Context, engine_key: &Bytes, after: AfterRead) {
        match cx.read(engine_key) {
            Ok(value) => self.resume(cx, engine_key, value, after),
            Err(miss) => cx.read_later(engine_key, miss, self.reads.add(after)),
        }
    }
    fn resume(&mut self, cx: &mut Context, engine_key: &Bytes, value: Option<Bytes>, after: AfterRead) {
        match (after, value) {
            (AfterRead::Deliver(hint_key), Some(cell)) => self.deliver(cx, hint_key, cell, checksum(&[])),
            (AfterRead::Deliver(hint_key), None) => self.read(cx, &hint_key, AfterRead::Drop(checksum(&[]))),
            (AfterRead::Drop(sent), Some(hint)) if checksum(&hint) == sent => {
                drop_hint(cx, engine_key, &hint)
            }
            (AfterRead::Drop(_), _) => {} // It has changed, and is sent again in its turn.
        }
    }
    fn deliver(&mut self, cx: &mut Context, hint_key: Bytes, cell: Bytes, sent: u64) {
        let Some((target, place)) = place_of_hint(&hint_key) else { return };
        let Some(state) = cx.view().partition(place.partition) else { return };
        let is_away = |id: &MemberId| cx.view().topology.is_away(*id);
        let is_owner = state.is_owned_by(target) && !is_away(&target);
        let mut awaiting =
            Members::from(if is_owner { core::slice::from_ref(&target) } else { &state.owners });
        // Who gains the partition may have been filled from the target before this.
        awaiting.extend_from_slice_copy(&state.next);
        // A removed owner never answers, and the move that replaces it may wait for a refill that waits for this hint.
        awaiting.retain(|id| cx.view().topology.member(*id).is_some_and(|it| !it.away && !it.is_given_up()));
        awaiting.order();
        awaiting.dedup();
        let is_large = is_large(&cell);
        if is_large && awaiting.iter().any(|to| cx.peers.room(*to, cx.now().mono) == Room::Full) {
            return;
        }
        let (op, epoch) = (cx.op_id(), cx.epoch());
        for to in &awaiting {
            let (keyspace, key, cell) = (place.keyspace, place.key.clone(), cell.clone());
            let write = Write { op, epoch, keyspace, reason: Reason::Handoff, key, cell };
            cx.send(*to, place.partition, DataMessage::Write(write));
        }
        self.targets.entry(target).or_default().in_flight += 1;
        self.deliveries.insert(op, Delivery { target, hint_key, sent, awaiting, is_large });
        cx.arm_timeout(PartId::Handoff, op, DELIVERY_TIMEOUT + transfer_time(Some(&cell)));
    }
    pub fn on_answer(&mut self, cx: &mut Context, from: MemberId, id: OpId, answer: &WriteAnswer) {
        let Some(mut delivery) = self.deliveries.remove(id) else { return };
        // A hint that its target refuses as too old is not needed any more.
        let is_refused = matches!(answer, WriteAnswer::Refused(why) if *why != RefusedWhy::Past);
        if delivery.is_large && *answer == WriteAnswer::Refused(RefusedWhy::DiskFull) {
            cx.peers.note_full(from, cx.now().mono);
        }
        delivery.awaiting.retain(|member| *member != from);
        if !is_refused && !delivery.awaiting.is_empty() {
            return self.deliveries.insert(id, delivery);
        }
        let progress = self.targets.entry(delivery.target).or_default();
        progress.in_flight -= 1;
        let has_next_page = progress.next.is_some();
        if !is_refused {
            self.read(cx, &delivery.hint_key, AfterRead::Drop(delivery.sent));
            // The next page at once: until all are delivered, their target's answers count in no read.
            if has_next_page {
                self.read_hints(cx, delivery.target);
            }
        }
    }
}

impl Part for Handoff {
    // A hint that cannot be read is tried again in its turn.
    fn on_read(&mut self, cx: &mut Context, token: Token, engine_key: &Bytes, value: ReadResult) {
        if let (after, Ok(value)) = (self.reads.take(token), value) {
            self.resume(cx, engine_key, value, after);
        }
    }
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let target = self.pages.take(token);
        let progress = self.targets.entry(target).or_default();
        progress.is_reading = false;
        let Ok(page) = page else { return };
        progress.next = page.next;
        for (hint_key, hint) in page.entries {
            let Some((_, cell_key)) = cell_of_hint(&hint_key) else { continue };
            if hint.is_empty() {
                self.read(cx, &cell_key, AfterRead::Deliver(hint_key));
            } else {
                let sent = checksum(&hint);
                self.deliver(cx, hint_key, hint, sent);
            }
        }
    }
    fn has_op(&self, id: OpId) -> bool {
        self.deliveries.contains(id)
    }
    fn on_deadline(&mut self, _: &mut Context, id: OpId) {
        if let Some(delivery) = self.deliveries.remove(id) {
            self.targets.entry(delivery.target).or_default().in_flight -= 1;
        }
    }
}

/// If the disk refuses that, the hint is sent again in its turn.
fn drop_hint(cx: &mut Context, hint_key: &Bytes, hint: &Bytes) {
    if cx.store.drop_hint(hint_key, hint).is_ok()
        && let Some((target, place)) = place_of_hint(hint_key)
    {
        cx.counters.hints_delivered += 1;
        cx.trace_key(Kind::HintDelivered, &[u32::from(target.0), u32::from(place.partition.0)], &place.key);
    }
}
