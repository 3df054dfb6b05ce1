//! The replica's side of reads and writes. A read is told what is held here. A write is merged with it; the result is
//! written if it changed, and acknowledged once it is as durable as the keyspace asks.
//!
//! Client writes, read repair, handoff, transfer and anti-entropy all end here, and so do hints for owners that are
//! away. Whether a request of an older epoch is still accepted is judged when the stored value is known, not when the
//! request arrived, because a disk read may lie between.

use super::access::{Ack, Then};
use super::key::{Place, place_of};
use super::shard::Shard;
use super::store::Held;
use super::waits::Waiter;
use crate::base::trace::Kind;
use crate::base::{Bug, Epoch, MemberId, Members, PartitionId};
use crate::lsm::{self, Lookup, Purpose};
use crate::message::{Before, DataMessage, OpId, Read, ReadAnswer, Reason, RefusedWhy, Write, WriteAnswer};
use crate::version::{Cell, Collected, Hlc, Resolve, Stamp};
use bytes::Bytes;

impl Shard {
    /// Why this shard's engine takes no writes, its own or others', if it takes none.
    pub fn refuses_writes(&self) -> Option<lsm::Error> {
        self.store.db().refusing()
    }
    pub(super) fn on_read(&mut self, from: MemberId, partition: PartitionId, read: &Read) {
        let Read { op, epoch, keyspace, target, ref key } = *read;
        self.saw_epoch(from, epoch);
        let (own_partition, cell_key) = self.take_cell_key(keyspace, key);
        if own_partition != partition {
            return;
        }
        let Some(view) = &self.view else { return };
        let engine_key = match target {
            Some(target) if !view.owns(partition) => super::key::hint_key(target, &cell_key),
            None if !view.owns(partition) => {
                let answer = ReadAnswer::Refused(RefusedWhy::NotOwner);
                return self.send(from, partition, DataMessage::ReadAnswer { op, answer });
            }
            _ => cell_key,
        };
        self.access(engine_key, Then::AnswerRead { to: from, partition, op, epoch });
    }
    /// The value is known. Whether it counts is judged now, not when it was asked for.
    pub(super) fn answer_read(
        &mut self,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        epoch: Epoch,
        value: Option<Bytes>,
    ) {
        let Some(since) = self.state_of(partition).map(|state| state.since) else { return };
        // What it keeps for others is not behind.
        let is_owner = self.view.as_ref().is_some_and(|view| view.owns(partition));
        let answer = if epoch < since {
            ReadAnswer::Refused(RefusedWhy::StaleEpoch(self.epoch()))
        } else if self.is_refilling() || (is_owner && self.is_behind(partition)) {
            ReadAnswer::Refused(RefusedWhy::Refilling)
        } else {
            value.map_or(ReadAnswer::Absent, ReadAnswer::Cell)
        };
        self.send(to, partition, DataMessage::ReadAnswer { op, answer });
    }
    pub(super) fn on_write(&mut self, from: MemberId, partition: PartitionId, write: Write) {
        let Write { op, epoch, keyspace, reason, key, cell } = write;
        self.saw_epoch(from, epoch);
        let (own_partition, cell_key) = self.take_cell_key(keyspace, &key);
        if own_partition != partition || self.keyspace(keyspace).is_none() {
            return; // A peer of another Q: the handshake lets none in.
        }
        let Some(view) = &self.view else { return };
        let under = match reason {
            Reason::Repair | Reason::Owner { .. } => None,
            Reason::Client | Reason::Hint { .. } | Reason::Handoff => Some(epoch),
        };
        let is_repair = !matches!(reason, Reason::Client | Reason::Hint { .. });
        let ack = Ack::Peer { to: from, op, epoch: under, is_repair };
        if self.is_new_to(partition) || self.is_void {
            // Sent again soon.
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::Overloaded));
        }
        let through = if let Reason::Owner { through } = reason { through } else { Hlc(0) };
        let owns = view.owns(partition);
        match reason {
            Reason::Hint { target } if !owns => {
                let hint_key = super::key::hint_key(target, &cell_key);
                self.access(hint_key, Then::KeepHint { cell, ack });
            }
            _ if !owns => {
                self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::NotOwner));
            }
            _ => self.access(cell_key, Then::Merge { cell, ack, through }),
        }
    }
    /// Whether a write of the epoch in `ack` is still welcome.
    fn is_stale(&self, partition: PartitionId, ack: Ack) -> bool {
        let Ack::Peer { epoch: Some(epoch), .. } = ack else { return false };
        self.state_of(partition).is_none_or(|state| epoch < state.since)
    }
    /// Merges the incoming cell into the stored one and acknowledges. What was collected here does not come back, unless the
    /// sender, an owner, has not known less (`through`) and holds it alive.
    pub(super) fn merge(
        &mut self,
        cell_key: &Bytes,
        held: Option<Held>,
        mut cell: Bytes,
        ack: Ack,
        through: Hlc,
    ) {
        let Some(place) = place_of(cell_key) else { return };
        let partition = place.partition;
        if self.is_stale(partition, ack) {
            let stale = RefusedWhy::StaleEpoch(self.epoch());
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(stale));
        }
        if self.view.as_ref().is_none_or(|view| !view.owns(partition)) {
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(RefusedWhy::NotOwner));
        }
        // Damaged on its way in spite of the frame's checksum: as good as lost.
        let Ok(mut incoming) = Cell::decode(&cell) else { return };
        let fence = self.store.repaired.through(partition);
        if !matches!(ack, Ack::Transfer) && !self.config.sabotage.is(Bug::FenceSkipped) {
            let (admitted, why) = if self.is_filling(partition) {
                (incoming.newer(fence), RefusedWhy::Overloaded) // Sent again until the partition is here.
            } else {
                let held = held.as_ref().map(|held| &held.cell);
                (incoming.admitted(fence, held, through >= fence), RefusedWhy::Past)
            };
            match admitted {
                Collected::Whole => {}
                Collected::Part(part) => (cell, incoming) = (part.to_bytes(), part),
                Collected::Nothing => {
                    return self.acknowledge_now(partition, ack, WriteAnswer::Refused(why));
                }
            }
        }
        incoming.observe(&mut self.store.clock);
        let is_deletion = || incoming.siblings().iter().all(|sibling| sibling.value().is_none());
        if self.config.sabotage.is(Bug::DeletionNotKept) && held.is_none() && is_deletion() {
            return self.acknowledge_now(partition, ack, WriteAnswer::Held);
        }
        self.check_memory(partition, &incoming);
        let resolve = self.resolve(place.keyspace);
        let stamp = incoming.stamp_max();
        let taken = self.taken(held.as_ref().map(|held| &held.cell), &incoming);
        let new = match &held {
            None => Held { bytes: cell, cell: incoming },
            Some(held) if incoming.replaces(&held.cell) => Held { bytes: cell, cell: incoming },
            Some(held) if held.bytes == cell => held.clone(),
            Some(held) => {
                let merged = held.cell.merge(&incoming, resolve, self.config.sabotage);
                self.counters.lww_discarded += u64::from(merged.discarded);
                self.counters.dot_collisions += u64::from(merged.collisions);
                // Usually the old value is covered: then nothing has to be encoded, which counts for large ones.
                if merged.cell == incoming {
                    Held { bytes: cell, cell: incoming }
                } else {
                    Held::of(merged.cell)
                }
            }
        };
        let is_new = held.as_ref().is_none_or(|held| held.bytes != new.bytes);
        let least = if is_new { self.purpose_of(partition, ack) } else { Purpose::Adding };
        if is_new && let Err(error) = self.store.put_cell_for(least, self.now, cell_key, held.as_ref(), &new)
        {
            return self.acknowledge_now(partition, ack, refused(&error));
        }
        self.trace_merged(&place.key, partition, &new, is_new);
        let winner = new.cell.stamp_max();
        let answer =
            if resolve == Resolve::Lww && winner > stamp { WriteAnswer::Outrun(winner) } else { taken };
        self.acknowledge(&place, ack, answer, false);
    }
    /// What a write is for, as far as its sender tells.
    #[inline]
    pub(super) fn purpose_of(&mut self, partition: PartitionId, ack: Ack) -> Purpose {
        let is_repair = match ack {
            Ack::Peer { is_repair: true, .. } => self.may_repair(partition),
            // An owner that takes in what a leaving member knows alone.
            Ack::Transfer => !self.is_filling(partition),
            _ => false,
        };
        if is_repair { Purpose::Repair } else { Purpose::Adding }
    }
    /// What is said of a cell that is taken in beside `held`: whoever waits for the answer may have to tell what was there
    /// before.
    fn taken(&self, held: Option<&Cell>, incoming: &Cell) -> WriteAnswer {
        // Of one stamp it is the same write, to which another owner gave a dot.
        let is_unseen = |held: &&Cell| {
            !incoming.context().covers(held.top().dot) && held.stamp_max() != incoming.stamp_max()
        };
        match held.filter(is_unseen) {
            Some(unseen) => {
                let was_there = unseen.winner(self.wall_ms()).is_some();
                WriteAnswer::HeldAfter(Before { stamp: unseen.stamp_max(), was_there })
            }
            None => WriteAnswer::Held,
        }
    }
    /// Somebody else knows more of this node's living generation than it does: its memory is not what it thought.
    fn check_memory(&mut self, partition: PartitionId, incoming: &Cell) {
        let Some(actors) = &mut self.actors else { return };
        if actors.is_known_better(partition, incoming.context()) {
            actors.forget(partition);
            self.counters.amnesia += 1;
        }
    }
    /// A hint is kept, merged with the one that is there; or, without a cell, a note that `target` missed something.
    pub(super) fn keep_hint(&mut self, hint_key: &Bytes, held: Option<Bytes>, cell: Bytes, ack: Ack) {
        let Some((target, cell_key)) = super::key::cell_of_hint(hint_key) else { return };
        let Some(place) = place_of(&cell_key) else { return };
        let partition = place.partition;
        if self.is_stale(partition, ack) {
            let stale = RefusedWhy::StaleEpoch(self.epoch());
            return self.acknowledge_now(partition, ack, WriteAnswer::Refused(stale));
        }
        let known = held.as_ref().filter(|bytes| !bytes.is_empty());
        let mut taken = WriteAnswer::Held;
        let new = match (known, cell.is_empty()) {
            (Some(known), true) => known.clone(),
            (None, _) => cell.clone(),
            (Some(known), false) => {
                let (Ok(old), Ok(new)) = (Cell::decode(known), Cell::decode(&cell)) else { return };
                taken = self.taken(Some(&old), &new);
                old.merge(&new, self.resolve(place.keyspace), self.config.sabotage).cell.to_bytes()
            }
        };
        if held.as_ref() != Some(&new) {
            if !self.has_room_for(hint_key, held.as_ref(), &new) {
                // For a note nobody waits: anti-entropy finds what it would have told.
                let full = WriteAnswer::Refused(RefusedWhy::HintQuota);
                return self.acknowledge_now(partition, ack, full);
            }
            if let Err(error) = self.store.put_hint(hint_key, held.as_ref(), Some(&new)) {
                return self.acknowledge_now(partition, ack, refused(&error));
            }
            self.counters.hints_stored += 1;
            self.trace_key(Kind::HintStored, &[u32::from(target.0), u32::from(partition.0)], &place.key);
        }
        let resolve = self.resolve(place.keyspace);
        // A note has no stamp.
        let stamp = Cell::decode(&cell).ok().map(|cell| cell.stamp_max());
        let answer = match stamp.and_then(|stamp| self.outruns_hint(partition, &cell_key, stamp, resolve)) {
            Some(above) => WriteAnswer::Outrun(above),
            None => taken,
        };
        self.acknowledge(&place, ack, answer, true);
    }
    /// Whether the quota of hints allows `new` in place of `held`.
    pub(super) fn has_room_for(&self, hint_key: &Bytes, held: Option<&Bytes>, new: &Bytes) -> bool {
        let size = |bytes: &Bytes| (hint_key.len() + bytes.len()) as u64;
        self.store.hints.has_room(held.map_or(0, size), size(new), self.config.hint_bytes_max)
    }
    /// The stamp that wins over `stamp` in what is or was kept here for any owner. Two sloppy quorums of one key need not
    /// meet in an owner's seat; where they meet in whoever stands in, the later write hears of the earlier one and goes
    /// above it.
    pub(super) fn outruns_hint(
        &mut self,
        partition: PartitionId,
        cell_key: &Bytes,
        stamp: Stamp,
        resolve: Resolve,
    ) -> Option<Stamp> {
        if resolve != Resolve::Lww {
            return None;
        }
        let state = self.state_of(partition)?;
        let owners: Members = state.owners.iter().chain(&state.next).copied().collect();
        let kept = owners.iter().filter_map(|owner| {
            // One that lies on disk by now is not looked up: the answer does not wait for it.
            match self.store.get(&super::key::hint_key(*owner, cell_key)) {
                Lookup::Found(bytes) => Cell::decode(&bytes).ok().map(|kept| kept.stamp_max()),
                Lookup::Absent | Lookup::OnDisk(_) => None,
            }
        });
        kept.max().max(self.delivered_stamp(cell_key)).filter(|above| *above > stamp)
    }
    /// Says so once everything written so far is durable enough.
    pub(super) fn acknowledge(&mut self, place: &Place, ack: Ack, answer: WriteAnswer, is_hint: bool) {
        let sabotage = self.config.sabotage;
        if sabotage.is(Bug::AckBeforeSync) || is_hint && sabotage.is(Bug::HintAckBeforeSync) {
            return self.acknowledge_now(place.partition, ack, answer);
        }
        let waiter = match ack {
            Ack::None | Ack::Transfer | Ack::Peer { op: 0, .. } => return,
            Ack::Peer { to, op, .. } => Waiter::Answer { to, partition: place.partition, op, answer },
            Ack::Own { op } => Waiter::Vote { op, answer },
        };
        self.wait(self.until(place.keyspace), waiter);
    }
    pub(super) fn acknowledge_now(&mut self, partition: PartitionId, ack: Ack, answer: WriteAnswer) {
        match ack {
            Ack::None | Ack::Peer { op: 0, .. } => {}
            Ack::Transfer => {
                if matches!(answer, WriteAnswer::Refused(_)) {
                    self.begin_again(partition);
                }
            }
            Ack::Peer { to, op, .. } => {
                self.send(to, partition, DataMessage::WriteAnswer { op, answer });
            }
            Ack::Own { op } => self.on_put_answer(self.me(), op, answer),
        }
    }
}

fn refused(error: &lsm::Error) -> WriteAnswer {
    WriteAnswer::Refused(refusal_of(error))
}
/// What a peer is told of a write that the engine did not take.
pub(super) fn refusal_of(error: &lsm::Error) -> RefusedWhy {
    match error {
        lsm::Error::Overloaded => RefusedWhy::Overloaded,
        lsm::Error::NoSpace => RefusedWhy::DiskFull,
        _ => RefusedWhy::Storage,
    }
}
