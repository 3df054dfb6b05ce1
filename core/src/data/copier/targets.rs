//! Sends each record of the source to its target. A target has one call under way, and what gathers meanwhile becomes the next.

use super::call::Call;
use super::reader::Portion;
use crate::base::{BTreeMap, BTreeSet, Epoch, KeyspaceId, PartitionId};
use crate::data::client::{Reply, RequestId};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::ring::{StopReason, partition_of_key, target_of, targets_of};
use crate::value::{Held, Kind, Totals, WriteSet, copied_totals, copy_calls, element_in, is_flush, key_in};
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// A call has at most this part of what the copier may hold, unless it is one record.
const CALL_PART: u64 = 2;
/// The copier holds this part of the largest page of a catch-up. More would lengthen its bursts, and so the waits of clients.
const HELD_PART: u64 = 2;

#[derive(Debug, Clone)]
pub struct Targets {
    keyspace: KeyspaceId,
    attempt: Epoch,
    /// By partition. That of the source stays unused.
    targets: Vec<Target>,
    /// The target of each large collection, by the id of its elements.
    collections: BTreeMap<u64, PartitionId>,
    /// The targets that have something to send, and no call under way.
    ready: BTreeSet<PartitionId>,
    in_flight: BTreeMap<RequestId, PartitionId>,
    /// The size of all changes that no target has confirmed yet.
    bytes: u64,
    bytes_max: u64,
    call_count_max: usize,
}

#[derive(Debug, Clone, Default)]
struct Target {
    /// The changes of its next calls, in order.
    queue: VecDeque<WriteSet>,
    /// Its present call, with the size of the changes in it.
    call: Option<(Call, u64)>,
    /// As its last call has left them. They are `None` until the first call, which empties it, is done.
    totals: Option<Totals>,
}

impl Targets {
    /// Queues the call that empties each target. An earlier attempt may have written to any of them.
    pub fn new(cx: &Context, keyspace: KeyspaceId, attempt: Epoch) -> Targets {
        let (partition_count, config) = (cx.view().topology.partition_count(), cx.config());
        let mut targets = Targets {
            keyspace,
            attempt,
            targets: alloc::vec![Target::default(); partition_count.into()],
            collections: BTreeMap::new(),
            ready: BTreeSet::new(),
            in_flight: BTreeMap::new(),
            bytes: 0,
            bytes_max: u64::from(config.catch_up.page_bytes_max) / HELD_PART,
            call_count_max: 2 * cx.page_limit() as usize,
        };
        targets_of(keyspace, partition_count).for_each(|partition| targets.change(partition, 0, |_| {}));
        targets
    }

    /// Whether it takes more records.
    pub fn has_room(&self) -> bool {
        self.bytes < self.bytes_max
    }

    /// The size of the changes that no target has confirmed yet.
    pub fn unconfirmed_bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether the targets have all that was routed.
    pub fn is_idle(&self) -> bool {
        self.ready.is_empty() && self.in_flight.is_empty()
    }

    /// Whether the totals of idle targets add up to those of the source.
    pub fn add_up_to(&self, source: &Totals) -> bool {
        let counts =
            |it: &Totals| [it.keys, it.bytes, it.elements, it.expiring, it.end_seconds, it.with_field_ends];
        let add = |sum: [u64; 6], totals: &Totals| {
            core::array::from_fn(|at| sum[at].wrapping_add(counts(totals)[at]))
        };
        self.targets.iter().flat_map(|target| &target.totals).fold([0; 6], add) == counts(source)
    }

    /// Queues the records and then the steps, once it has learned from all their keys where each collection goes.
    pub fn route(&mut self, Portion { records, steps }: Portion) -> Result<(), StopReason> {
        if steps.iter().any(|step| is_flush(&step.removed)) {
            return Err(StopReason::Flushed);
        }
        records.iter().try_for_each(|(record_key, record)| self.learn(record_key, record))?;
        for step in &steps {
            let mut written = step.changes().filter_map(|(record_key, record)| Some((record_key, record?)));
            written.try_for_each(|(record_key, record)| {
                self.learn(record_key, &step.bytes().slice_ref(record))
            })?;
        }
        records.into_iter().for_each(|(record_key, record)| self.route_record(record_key, Some(record)));
        for step in &steps {
            for span in &step.removed {
                if let Some(partition) = self.target_of(&span.from) {
                    self.change(partition, 0, |set| set.remove(span.clone()));
                }
            }
            // Slices would keep whole steps in memory, beyond the bytes that are counted.
            for (record_key, record) in step.changes() {
                self.route_record(Bytes::copy_from_slice(record_key), record.map(Bytes::copy_from_slice));
            }
        }
        Ok(())
    }

    fn learn(&mut self, record_key: &[u8], record: &Bytes) -> Result<(), StopReason> {
        if key_in(record_key).is_none() || Kind::of_record(record) == Some(Kind::String) {
            return Ok(());
        }
        let shape =
            Held::of_record(record).ok().and_then(|held| held.shape()).ok_or(StopReason::Unreadable)?;
        let Some(partition) = self.target_of(record_key).filter(|_| shape.id > 0) else { return Ok(()) };
        // `RENAME` keeps the id and writes no element, so the new target would never get them.
        match *self.collections.entry(shape.id).or_insert(partition) == partition {
            true => Ok(()),
            false => Err(StopReason::Renamed),
        }
    }

    /// Returns `None` for an entry of an index, and for an element whose key it has not met. A later page has that element.
    fn target_of(&self, record_key: &[u8]) -> Option<PartitionId> {
        match key_in(record_key) {
            Some((_, key)) => {
                Some(target_of(self.keyspace, partition_of_key(key, self.targets.len() as u16)))
            }
            None => self.collections.get(&element_in(record_key)?.0).copied(),
        }
    }

    fn route_record(&mut self, record_key: Bytes, record: Option<Bytes>) {
        if let Some(partition) = self.target_of(&record_key) {
            let bytes = (record_key.len() + record.as_ref().map_or(0, Bytes::len)) as u64;
            self.change(partition, bytes, |set| set.insert(record_key, record));
        }
    }

    /// Adds about so many bytes to the last call in the queue of a target, or to a new one if that is full.
    fn change(&mut self, partition: PartitionId, bytes: u64, change: impl FnOnce(&mut WriteSet)) {
        let target = &mut self.targets[usize::from(partition.0)];
        if target.call.is_none() {
            self.ready.insert(partition);
        }
        let is_full = |set: &WriteSet| {
            !set.is_empty()
                && (set.bytes + bytes > self.bytes_max / CALL_PART
                    || set.records().len() >= self.call_count_max)
        };
        if target.queue.back().is_none_or(is_full) {
            target.queue.push_back(WriteSet::default());
        }
        let set = target.queue.back_mut().expect("the queue has a call");
        self.bytes -= set.bytes;
        change(set);
        self.bytes += set.bytes;
    }

    /// Sends the calls that are due.
    pub fn send(&mut self, cx: &mut Context) {
        self.ready.retain(|&partition| {
            let Target { queue, call, totals } = &mut self.targets[usize::from(partition.0)];
            let (call, _) = call.get_or_insert_with(|| {
                let set = queue.pop_front().expect("a target is ready only with something to send");
                let calls = copy_calls(self.attempt.0, totals.is_none(), &set);
                (Call::new(JournalId { partition, keyspace: self.keyspace }, calls), set.bytes)
            });
            call.send(cx).map(|id| self.in_flight.insert(id, partition)).is_none()
        });
    }

    /// Takes the reply to a call.
    pub fn on_reply(&mut self, cx: &Context, id: RequestId, reply: &Reply) -> Result<(), StopReason> {
        let Some(partition) = self.in_flight.remove(&id) else { return Ok(()) };
        let target = &mut self.targets[usize::from(partition.0)];
        let (call, bytes) = target.call.as_mut().expect("a call is kept until it is done");
        if let Some(response) = call.on_reply(cx.now().mono, reply)? {
            target.totals = Some(copied_totals(response).ok_or(StopReason::Unreadable)?);
            self.bytes -= *bytes;
            target.call = None;
        }
        if target.call.is_some() || !target.queue.is_empty() {
            self.ready.insert(partition);
        }
        Ok(())
    }
}
