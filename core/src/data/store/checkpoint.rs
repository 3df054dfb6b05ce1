//! Checkpoints of the Merkle trees, so that the start of a large store need not read its cells.
//!
//! Each write carries its change of a tree as an annotation (`tree_change.rs`), so both are durable together. Whenever the changes
//! have outgrown the trees, a checkpoint stores each tree that has changed as a record, a few with every tick. It ends with a
//! header, which lists the trees and says from which ticket on changes are needed, and deletes the older ones.
//!
//! ```text
//!  writes  ───────┬─── tree 1 ─── tree 2 ─ … ─ header ─────────┤ crash
//!                 └ a start reads the changes from here on, and applies those that came after the record of their tree
//! ```
//!
//! Without a header, or if any of this cannot be read, a start makes the trees from the cells (`rebuild.rs`).

use super::Store;
use super::key::{SystemKey, checkpoint_range, system_key, tree_key};
use super::tree::Tree;
use super::tree_change::{TreeChange, TreeId};
use super::trees::Trees;
use crate::base::{BTreeMap, BTreeSet, DecodeError, KeyspaceId, Micros, PartitionId, Reader, VecMap, Writer};
use crate::lsm::{self, BlockCache, Db, Purpose, ScanRange, annotations_key, annotations_ticket};
use crate::storage::Storage;
use alloc::vec::Vec;
use bytes::Bytes;

/// A tick stores trees of so many bytes: a millisecond of work. Few in tests, so that a checkpoint takes several.
const TICK_BYTES: u64 = if cfg!(test) { 100 } else { 512 << 10 };
/// No checkpoint begins before the changes are this part of the size from which a store has checkpoints.
const CHANGES_PART: u64 = 64;
/// The count of hidden bytes is stored when it has moved by so many.
const HIDDEN_STEP_BYTES: u64 = 4 << 20;

#[derive(Debug, Clone, Default)]
pub struct Checkpoints {
    /// See [`crate::data::Config::checkpoint_from_bytes`].
    from_bytes: Option<u64>,
    state: State,
    /// Of the records that hold changes.
    tickets: Vec<u64>,
    /// Changes since the last checkpoint began.
    changed_bytes: u64,
    /// The same at the last tick.
    ticked_bytes: u64,
    /// What the last checkpoint has stored.
    saved_bytes: u64,
    /// The count of hidden bytes that is in the engine.
    hidden_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// The engine has no header, and writes carry no changes.
    #[default]
    Off,
    /// It may have a header that is of no use. Writes carry their changes until that is deleted.
    Stale,
    Idle,
    /// A checkpoint that began after the write of this ticket has come to this partition.
    Saving {
        since: u64,
        next: usize,
    },
}

/// The trees as the last checkpoint and the changes since make them.
pub struct Loaded {
    pub trees: Trees,
    tickets: Vec<u64>,
    changed_bytes: u64,
    saved_bytes: u64,
    hidden_bytes: u64,
}

impl Checkpoints {
    pub fn new(from_bytes: Option<u64>) -> Checkpoints {
        Checkpoints { from_bytes, ..Checkpoints::default() }
    }
    #[inline]
    pub fn is_on(&self) -> bool {
        self.state != State::Off
    }
    /// A table is damaged: the next start is to read all cells, and to name what it cannot.
    pub fn give_up(&mut self) {
        (self.from_bytes, self.state) = (None, if self.is_on() { State::Stale } else { State::Off });
    }
    /// The engine holds nothing of them any more.
    pub fn on_removed(&mut self) {
        *self = Checkpoints::new(self.from_bytes);
    }
}

fn damaged(why: DecodeError) -> lsm::Error {
    lsm::Error::Unreadable { table: None, key: Bytes::from_static(b"a checkpoint of the trees"), why }
}

fn decode_header(bytes: &[u8]) -> Result<(u64, BTreeSet<TreeId>), DecodeError> {
    let (mut reader, mut trees) = (Reader::new(bytes), BTreeSet::new());
    let since = reader.varint()?;
    while reader.remaining() > 0 {
        trees.insert((PartitionId(reader.u16()?), KeyspaceId(reader.u8()?)));
    }
    Ok((since, trees))
}

/// Calls `take` with each change and its place among them.
fn for_each_change(
    records: &[(Bytes, Bytes)],
    mut take: impl FnMut(usize, TreeChange),
) -> Result<(), lsm::Error> {
    let mut place = 0;
    for (_, record) in records {
        let mut reader = Reader::new(record);
        while reader.remaining() > 0 {
            place += 1;
            take(place, TreeChange::decode(&mut reader).map_err(damaged)?);
        }
    }
    Ok(())
}

/// `None` if there is no checkpoint.
pub fn load(
    db: &mut Db,
    storage: &dyn Storage,
    cache: &mut BlockCache,
) -> Result<Option<Loaded>, lsm::Error> {
    let Some(header) = db.peek(&system_key(SystemKey::Checkpoint), storage, cache)? else { return Ok(None) };
    let (since, mut listed) = decode_header(&header).map_err(damaged)?;
    let [from, to] = [since + 1, u64::MAX].map(|ticket| Bytes::copy_from_slice(&annotations_key(ticket)));
    let mut range = Some(ScanRange { from, to, limit: 1_024, bytes_max: u32::MAX, reverse: false });
    let mut records = Vec::new();
    while let Some(rest) = range {
        let page = db.scan(rest.clone()).uncached().run(storage, cache)?;
        range = rest.after(&page);
        records.extend(page.entries);
    }
    // The places of the last change that each tree's record holds, and of the last drop of each partition.
    let (mut saved, mut dropped) = (BTreeMap::new(), VecMap::new());
    for_each_change(&records, |place, change| match change {
        TreeChange::Cell(_) => {}
        TreeChange::Saved(tree) => _ = saved.insert(tree, place),
        TreeChange::Dropped(partition) => _ = dropped.insert(partition, place),
    })?;
    listed.extend(saved.keys().copied());
    let (mut trees, mut saved_bytes) = (Trees::default(), 0);
    for tree in listed.into_iter().filter(|tree| saved.get(tree) >= dropped.get(&tree.0)) {
        if let Some(record) = db.peek(&tree_key(tree), storage, &mut BlockCache::new(0))? {
            *trees.get_mut(tree.0, tree.1) = Tree::from_record(&record).map_err(damaged)?;
            saved_bytes += record.len() as u64;
        }
    }
    for_each_change(&records, |place, change| {
        if let TreeChange::Cell(change) = change
            && saved.get(&change.tree).max(dropped.get(&change.tree.0)) < Some(&place)
        {
            trees.apply(Micros(0), &change, Default::default());
        }
    })?;
    let hidden = db.peek(&system_key(SystemKey::HiddenBytes), storage, cache)?;
    Ok(Some(Loaded {
        trees,
        tickets: records.iter().filter_map(|(key, _)| annotations_ticket(key)).collect(),
        changed_bytes: records.iter().map(|(_, record)| record.len() as u64).sum(),
        saved_bytes,
        hidden_bytes: hidden.and_then(|bytes| bytes.first_chunk().copied()).map_or(0, u64::from_le_bytes),
    }))
}

impl Store {
    /// Takes the trees from the last checkpoint. False if they have to be made from the cells.
    pub(super) fn load_checkpoint(&mut self, storage: &dyn Storage, cache: &mut BlockCache) -> bool {
        let from_bytes = self.checkpoints.from_bytes;
        if self.db.peek(&system_key(SystemKey::Checkpoint), storage, cache) == Ok(None) {
            return false;
        }
        match from_bytes.and_then(|_| load(&mut self.db, storage, cache).ok()?) {
            Some(Loaded { trees, tickets, changed_bytes, saved_bytes, hidden_bytes }) => {
                let (state, ticked_bytes) = (State::Idle, changed_bytes);
                self.checkpoints = Checkpoints {
                    from_bytes,
                    state,
                    tickets,
                    changed_bytes,
                    ticked_bytes,
                    saved_bytes,
                    hidden_bytes,
                };
                (self.trees, self.hidden_bytes, self.unexplained_bytes) = (trees, hidden_bytes, None);
                true
            }
            None => {
                self.checkpoints.state = State::Stale;
                false
            }
        }
    }
    /// Adds a change to the batch that makes it.
    #[inline]
    pub(super) fn annotate(&mut self, change: TreeChange) {
        if self.checkpoints.is_on() {
            self.checkpoints.changed_bytes += self.batch.annotate(|bytes| change.encode(bytes)) as u64;
        }
    }
    /// Adds to the batch that drops a partition.
    pub(super) fn drop_saved_trees(&mut self, partition: PartitionId) {
        if self.checkpoints.is_on() {
            self.trees
                .of(partition)
                .for_each(|(keyspace, _)| self.batch.delete(&tree_key((partition, keyspace))));
            self.annotate(TreeChange::Dropped(partition));
        }
    }
    /// Begins a checkpoint if one is due, or goes on with it. What the engine refuses is tried again with the next tick.
    pub fn tick_checkpoints(&mut self) -> Result<(), lsm::Error> {
        let Checkpoints { from_bytes, state, changed_bytes, saved_bytes, .. } = self.checkpoints;
        self.checkpoints.tickets.extend(self.db.take_annotation_tickets());
        let new_bytes = changed_bytes - core::mem::replace(&mut self.checkpoints.ticked_bytes, changed_bytes);
        let is_large = |store: &Store| from_bytes.is_some_and(|bytes| store.db.stored_bytes() > bytes);
        match state {
            State::Stale => return self.remove_checkpoint(),
            State::Off if self.rebuild.is_whole() && self.db.refusing().is_none() && is_large(self) => {
                self.remove_checkpoint()?; // An earlier first one may have been interrupted.
                self.begin_checkpoint();
            }
            State::Off => return Ok(()),
            State::Idle if changed_bytes > saved_bytes.max(from_bytes.unwrap_or(0) / CHANGES_PART) => {
                self.begin_checkpoint();
            }
            State::Idle | State::Saving { .. } => {}
        }
        self.keep_hidden_bytes()?;
        // It has to be faster than the writes.
        self.save_trees(TICK_BYTES.max(2 * new_bytes))
    }
    fn remove_checkpoint(&mut self) -> Result<(), lsm::Error> {
        let (from, to) = checkpoint_range();
        self.batch.delete(&system_key(SystemKey::Checkpoint));
        self.batch.delete(&system_key(SystemKey::HiddenBytes));
        self.batch.delete_range(&from, &to);
        self.write(|| Purpose::Essential)?;
        self.checkpoints.on_removed();
        Ok(())
    }
    fn begin_checkpoint(&mut self) {
        let checkpoints = &mut self.checkpoints;
        checkpoints.state = State::Saving { since: self.db.issued().0, next: 0 };
        (checkpoints.changed_bytes, checkpoints.ticked_bytes, checkpoints.saved_bytes) = (0, 0, 0);
    }
    fn save_trees(&mut self, budget_bytes: u64) -> Result<(), lsm::Error> {
        let State::Saving { since, next } = self.checkpoints.state else { return Ok(()) };
        self.db.refusing().map_or(Ok(()), Err)?;
        let (swept, until_bytes) =
            (self.partitions_being_swept(), self.checkpoints.saved_bytes + budget_bytes);
        for number in next..self.trees.partition_count() {
            self.checkpoints.state = State::Saving { since, next: number };
            let partition = PartitionId(number as u16);
            let unsaved = self.trees.of(partition).filter(|(_, tree)| !tree.is_saved);
            for keyspace in unsaved.map(|(keyspace, _)| keyspace).collect::<Vec<_>>() {
                let record = self.trees.get_mut(partition, keyspace).to_record(swept.contains(&partition));
                self.batch.put(&tree_key((partition, keyspace)), &record, false);
                self.batch.annotate(|bytes| TreeChange::Saved((partition, keyspace)).encode(bytes));
                self.write(|| Purpose::Adding)?;
                self.trees.get_mut(partition, keyspace).is_saved = true;
                self.checkpoints.saved_bytes += record.len() as u64;
            }
            if self.checkpoints.saved_bytes >= until_bytes {
                self.checkpoints.state = State::Saving { since, next: number + 1 };
                return Ok(());
            }
        }
        self.end_checkpoint(since)
    }
    fn end_checkpoint(&mut self, since: u64) -> Result<(), lsm::Error> {
        let mut header = Vec::new();
        let mut writer = Writer(&mut header);
        writer.varint(since);
        for (partition, keyspace, _) in self.trees.all() {
            writer.u16(partition.0);
            writer.u8(keyspace.0);
        }
        self.batch.put(&system_key(SystemKey::Checkpoint), &header, false);
        for ticket in self.checkpoints.tickets.iter().filter(|ticket| **ticket <= since) {
            self.batch.delete(&annotations_key(*ticket));
        }
        self.write(|| Purpose::Adding)?;
        self.checkpoints.tickets.retain(|ticket| *ticket > since);
        self.checkpoints.state = State::Idle;
        Ok(())
    }
    /// A start that reads no cells cannot tell how much of the tables is dead.
    fn keep_hidden_bytes(&mut self) -> Result<(), lsm::Error> {
        if self.hidden_bytes.abs_diff(self.checkpoints.hidden_bytes) >= HIDDEN_STEP_BYTES
            && !self.db.is_compacting()
        {
            self.batch.put(&system_key(SystemKey::HiddenBytes), &self.hidden_bytes.to_le_bytes(), false);
            self.write(|| Purpose::Adding)?;
            self.checkpoints.hidden_bytes = self.hidden_bytes;
        }
        Ok(())
    }
}
