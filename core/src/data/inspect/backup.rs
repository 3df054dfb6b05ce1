//! What a backup needs from the data plane: reads the copies that one shard stores, and merges the copies of a key from
//! several members into one. It changes no data, and knows neither the network nor the files of a backup.

use crate::base::{DecodeError, KeyspaceId, MemberId, PartitionId, Sabotage};
use crate::data::client::Refusal;
use crate::data::context::Context;
use crate::data::store::key::{cell_key, cell_of_hint, hint_key, partition_range, place_of};
use crate::data::store::{JournalId, PageRead, Record};
use crate::lsm::{Scan, ScanPage};
use crate::message::{Head, JournalPage as Page, StepId};
use crate::ring::{Keyspace, Mode, View};
use crate::version::{Cell, Collected, Hlc};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;

/// A scan ends with the record that reaches this size.
const SCAN_BYTES_MAX: u32 = 1 << 20;

/// The records that a shard stores for one partition: its own copies, or its hints for one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupRange {
    /// Which partition.
    pub partition: PartitionId,
    /// The target of the hints; `None` for the shard's own copies.
    pub hints_for: Option<MemberId>,
}

/// A key within its partition. The order is that of the engine, on every member.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupKey {
    /// Its keyspace.
    pub keyspace: KeyspaceId,
    /// The upper half of [`crate::base::hash_key`].
    pub hash: u32,
    /// The key as clients know it.
    pub key: Bytes,
}

impl BackupKey {
    /// Reads the engine key of a cell or of a hint; `None` for other bytes.
    pub fn decode(engine_key: &Bytes) -> Option<BackupKey> {
        let hinted = cell_of_hint(engine_key).map(|(_, cell_key)| cell_key);
        let place = place_of(hinted.as_ref().unwrap_or(engine_key))?;
        Some(BackupKey { keyspace: place.keyspace, hash: place.hash, key: place.key })
    }
}

/// The read of a journal's page.
#[derive(Debug, Clone)]
pub struct JournalRead(PageRead);

/// A shard, as a backup reads from it.
#[derive(Debug)]
pub struct BackupSource<'a>(&'a mut Context);

impl BackupSource<'_> {
    pub(in crate::data) fn of(cx: &mut Context) -> Option<BackupSource<'_>> {
        (cx.try_view().is_some() && !cx.status.is_void).then_some(BackupSource(cx))
    }
    /// The view by which the shard works.
    pub fn view(&self) -> Arc<View> {
        self.0.view().clone()
    }
    /// Whether a partition may lack acknowledged writes. It can be read all the same. `Err` is any other reason why it serves nothing.
    pub fn is_at_risk(&self, partition: PartitionId) -> Result<bool, Refusal> {
        [false, true].into_iter().try_fold(false, |is_at_risk, is_strong| {
            match self.0.restriction(partition, is_strong) {
                None => Ok(is_at_risk),
                Some(Refusal::LossNotAccepted) => Ok(true),
                Some(refusal) => Err(refusal),
            }
        })
    }
    /// All partitions of the cluster of which that is so.
    pub fn at_risk(&self) -> Result<Vec<PartitionId>, Refusal> {
        let all = (0..self.0.view().topology.partition_count()).map(PartitionId);
        all.filter_map(|id| self.is_at_risk(id).map(|is| is.then_some(id)).transpose()).collect()
    }
    /// All ranges in which it has hints.
    pub fn hinted_ranges(&self) -> Vec<BackupRange> {
        let counts = self.0.store.hints().counts();
        counts.map(|(target, partition, _)| BackupRange { partition, hints_for: Some(target) }).collect()
    }
    /// A read of `range` that starts at `from`, for any thread to run, and the time through which the partition is repaired.
    pub fn scan(&mut self, range: BackupRange, from: &BackupKey, count_max: u32) -> (Scan, Hlc) {
        let mut first = cell_key(range.partition, from.keyspace, from.hash, &from.key);
        let (_, mut end) = partition_range(range.partition);
        if let Some(target) = range.hints_for {
            (first, end) = (hint_key(target, &first), hint_key(target, &end));
        }
        let scan = self.0.store.scan(first, end, count_max, SCAN_BYTES_MAX);
        (scan, self.0.store.repaired().through(range.partition))
    }
    /// How far the journals of a partition go, if they have any steps.
    pub fn heads(&mut self, partition: PartitionId) -> Vec<(KeyspaceId, Head)> {
        let (view, mut heads) = (self.view(), Vec::new());
        for keyspace in view.topology.keyspaces.iter().map(|keyspace| keyspace.id) {
            if self.0.is_strong(keyspace) {
                heads.push((keyspace, self.0.store.head(JournalId { partition, keyspace })));
            }
        }
        heads.retain(|(_, head)| head.last_index > 0);
        heads
    }
    /// Whether a large step of a journal is applied only in part. A page should wait for its end.
    pub fn is_applying(&self, id: JournalId) -> bool {
        self.0.store.journal(id).applying.is_some()
    }
    /// The read of a journal's page, as [`crate::message::JournalWord::Fetch`] asks for it. The steps after `from` are kept for a while.
    pub fn begin_page(
        &mut self,
        id: JournalId,
        from: StepId,
        cursor: Option<&[u8]>,
        count_max: u32,
    ) -> Result<(Scan, JournalRead), Option<Box<Page>>> {
        let cx = &mut *self.0;
        let is_first = from == StepId::default() && cursor.is_some();
        cx.store.pin_steps(id, if is_first { cx.store.journal(id).applied() } else { from }.index);
        let (read, range) = cx.store.begin_page(id, from, cursor, (count_max, SCAN_BYTES_MAX))?;
        Ok((cx.store.scan(range.from, range.to, range.limit, range.bytes_max), JournalRead(read)))
    }
    /// The page of what that has read; `None` if the journal was replaced meanwhile.
    pub fn end_page(&mut self, read: JournalRead, page: ScanPage) -> Option<Page> {
        self.0.store.end_page(read.0, page)
    }
}

/// The stored copies of one key.
#[derive(Debug, Clone, Default)]
pub struct BackupCopies {
    /// From its owners.
    pub owned: Vec<Bytes>,
    /// From fallbacks.
    pub hinted: Vec<Bytes>,
}

impl BackupCopies {
    /// What an owner would store after it has seen all of them; `None` if the key is deleted, or has expired by `now_ms`.
    /// The partition must have been repaired `through` that time before the owners' copies were read.
    pub fn merged(
        &self,
        keyspace: &Keyspace,
        through: Hlc,
        now_ms: u64,
    ) -> Result<Option<Bytes>, DecodeError> {
        if keyspace.mode == Mode::Strong {
            return self.last_accepted(now_ms);
        }
        let merge = |known: Option<Cell>, cell: Cell| match known {
            Some(known) if known != cell => known.merge(&cell, keyspace.resolve, Sabotage::NONE).cell,
            _ => cell,
        };
        let mut known = None;
        for bytes in &self.owned {
            known = Some(merge(known, Cell::decode(bytes)?));
        }
        for bytes in &self.hinted {
            let hint = Cell::decode(bytes)?;
            // An old hint must not bring back a value whose tombstone the owners have already removed.
            known = match hint.admitted(through, known.as_ref(), false) {
                Collected::Whole => Some(merge(known, hint)),
                Collected::Part(part) => Some(merge(known, part)),
                Collected::Nothing => known,
            };
        }
        Ok(known.filter(|cell| cell.winner(now_ms).is_some()).map(|cell| cell.to_bytes()))
    }
    /// The value that the next proposer would choose. Promises and remembered requests mean nothing in another cluster.
    fn last_accepted(&self, now_ms: u64) -> Result<Option<Bytes>, DecodeError> {
        let mut last = Record::blank();
        for bytes in &self.owned {
            last = core::cmp::max_by_key(last, Record::decode(bytes)?, Record::accepted);
        }
        let live = last.held()?.filter(|held| held.lives_at(now_ms));
        Ok(last
            .accepted()
            .zip(live)
            .map(|((ballot, step), held)| Record::holding(ballot, step, Some(held)).to_bytes()))
    }
}
