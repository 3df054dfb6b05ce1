//! Point reads. A look-up is answered from memory, or becomes a [`TableRead`] that any thread can run.

use super::{
    Error, Event, ReadStep,
    cache::{BlockCache, Cache, CacheShards},
    entry::{Kind, TOUCH_COUNT, key_hash},
    filter,
    table::{self, Loader, Table},
    version::Version,
};
use crate::storage::Storage;
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// What a lookup found in memory, or the read that finds out.
#[derive(Debug, Clone)]
pub enum Lookup {
    /// This value.
    Found(Bytes),
    /// Nothing.
    Absent,
    /// Memory does not tell: run this.
    OnDisk(TableRead),
}

/// A point read of tables. Holds what it needs of the version it was made from.
#[derive(Debug, Clone)]
pub struct TableRead {
    pub(super) key: Bytes,
    pub(super) version: Arc<Version>,
    pub(super) space: u32,
    pub(super) removals: u64,
    /// Of the largest record that can have a row.
    pub(super) row_bytes_max: usize,
    /// Somebody listens: the steps are told.
    pub(super) is_listened: bool,
}

/// A finished point read.
#[derive(Debug, Clone)]
pub struct ReadDone {
    /// What it found.
    pub result: Result<Option<Bytes>, Error>,
    /// How it went, if somebody listens.
    pub events: Vec<Event>,
    /// How often a range of keys had been removed when it began.
    pub(super) removals: u64,
}

impl TableRead {
    /// Finishes the read.
    pub fn run(&self, storage: &dyn Storage, cache: &mut BlockCache) -> ReadDone {
        self.finish(storage, Cache::Own(cache))
    }
    /// The same with a cache that threads share.
    pub fn run_shared(&self, storage: &dyn Storage, cache: &dyn CacheShards) -> ReadDone {
        self.finish(storage, Cache::Shared(cache))
    }
    fn finish(&self, storage: &dyn Storage, cache: Cache<'_>) -> ReadDone {
        let mut events = Vec::new();
        let mut loader = Loader { storage, cache, space: self.space };
        let result = look_up(&self.version, &mut loader, &self.key, self.row_bytes_max, |event| {
            if self.is_listened {
                events.push(event);
            }
        });
        ReadDone { result, events, removals: self.removals }
    }
    /// Which key it looks up.
    pub fn key(&self) -> &Bytes {
        &self.key
    }
}

/// Asks the runs for a key, newest first.
fn look_up(
    version: &Version,
    loader: &mut Loader<'_>,
    key: &[u8],
    row_bytes_max: usize,
    mut note: impl FnMut(Event),
) -> Result<Option<Bytes>, Error> {
    let hash = key_hash(key);
    for run in version.runs() {
        let Some(table) = run.table_of(key) else { continue };
        let note = |step| note(Event::Read { step, table: table.number });
        if let Some(found) = ask_table(loader, table, (key, hash), row_bytes_max, note)? {
            return Ok(found);
        }
    }
    Ok(None)
}

/// The same for up to [`TOUCH_COUNT`] keys, run by run, so that the waits for their filters overlap. `take` gets each result with
/// its key, and says whether to go on. It gets none for a key whose read fails.
pub(super) fn look_up_together(
    version: &Version,
    loader: &mut Loader<'_>,
    keys: &[&[u8]],
    row_bytes_max: usize,
    mut take: impl FnMut(&[u8], Option<Bytes>) -> bool,
) {
    let mut open: Vec<(&[u8], u64)> =
        keys.iter().take(TOUCH_COUNT).map(|key| (*key, key_hash(key))).collect();
    let mut goes_on = true;
    for run in version.runs() {
        if open.is_empty() {
            return;
        }
        // An empty filter allows every key.
        let mut places = [(None, &[][..]); TOUCH_COUNT];
        for (place, (key, _)) in places.iter_mut().zip(&open) {
            let table = run.table_of(key);
            *place = (table, table.and_then(|table| table.kept_filter(key)).unwrap_or_default());
        }
        let seen = places
            .iter()
            .zip(&open)
            .fold(0, |seen, ((_, bits), (_, hash))| seen ^ filter::touch(bits, *hash));
        core::hint::black_box(seen);
        let mut places = places.into_iter();
        open.retain(|&(key, hash)| {
            let Some((Some(table), bits)) = places.next() else { return goes_on };
            if !goes_on || (table.ranges.is_empty() && !filter::may_hold(bits, hash)) {
                return goes_on;
            }
            match ask_table(loader, table, (key, hash), row_bytes_max, |_| {}) {
                Ok(None) => return true,
                Ok(Some(found)) => goes_on = take(key, found),
                Err(_) => {}
            }
            false
        });
    }
    if goes_on {
        open.into_iter().all(|(key, _)| take(key, None));
    }
}

/// What a table says of a key; `None` if older ones have to be asked.
fn ask_table(
    loader: &mut Loader<'_>,
    table: &Table,
    (key, hash): (&[u8], u64),
    row_bytes_max: usize,
    note: impl FnMut(ReadStep),
) -> Result<Option<Option<Bytes>>, Error> {
    Ok(match table::get(loader, table, key, hash, row_bytes_max, note)? {
        Some((kind, value)) => Some((kind != Kind::Deleted).then_some(value)),
        None => table.ranges.covers(key).then_some(None),
    })
}
