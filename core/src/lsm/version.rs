//! The set of tables that an engine has: an immutable value, replaced as a whole by edits.
//!
//! ```text
//!  level 0    run run run    newest first; a flush adds one in front
//!  level 1    run run        each made of runs of the level above
//!    …
//!  level 7    run            the last level: one run, always
//! ```
//!
//! Within a run tables do not overlap. What lies above, or further to the front of a level, is newer.

use super::{
    entry::{TOUCH_COUNT, compare, key_hash},
    ranges::Ranges,
    table::{Table, table_file},
};
use crate::base::filter;
use crate::storage::FileId;
use alloc::{sync::Arc, vec::Vec};

/// Levels on disk. Those above the last one that hold nothing cost nothing.
const LEVEL_COUNT: usize = 8;
pub(super) const LEVEL_LAST: u8 = LEVEL_COUNT as u8 - 1;

/// Tables in order of key that do not overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Run {
    /// Greater is newer within a level.
    pub(super) id: u64,
    pub(super) tables: Vec<Arc<Table>>,
    pub(super) has_ranges: bool,
}

impl Run {
    /// The table whose bounds hold `key`.
    #[inline]
    pub(super) fn table_of(&self, key: &[u8]) -> Option<&Arc<Table>> {
        let index = self.tables.partition_point(|table| compare(&table.to, key).is_le());
        self.tables.get(index).filter(|table| compare(&table.from, key).is_le())
    }
    pub(super) fn overlaps(&self, from: &[u8], to: &[u8]) -> bool {
        let index = self.tables.partition_point(|table| &table.to[..] <= from);
        self.tables.get(index).is_some_and(|table| &table.from[..] < to)
    }
}

/// Returns the place of the first of these runs that has to be read for `key`, by the filters that are in
/// memory.
#[inline]
pub(super) fn first_to_read<'a>(mut runs: impl Iterator<Item = &'a Arc<Run>>, key: &[u8]) -> Option<usize> {
    let hash = key_hash(key);
    let may_know = |table: &Arc<Table>| {
        table.kept_filter(key).is_none_or(|bits| filter::may_hold(bits, hash)) || table.ranges.covers(key)
    };
    runs.position(|run| run.table_of(key).is_some_and(may_know))
}

/// See the module.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Version {
    levels: [Vec<Arc<Run>>; LEVEL_COUNT],
    /// So much only hides older records that it is worth merging it with these.
    pub(super) is_wasteful: bool,
    /// The lowest of several upper levels has half the bytes of the last level, which may all be overwritten there.
    pub(super) is_top_heavy: bool,
}

/// What is a smaller part of the whole is not worth a merge of its own: it may have to read everything. A part and not a
/// number, for few deletions may hide large values.
const WASTE_PART: u64 = 8;

impl Version {
    pub(super) fn level(&self, level: u8) -> &[Arc<Run>] {
        self.levels.get(level as usize).map_or(&[], |runs| &runs[..])
    }
    /// The runs of each level, newest first, from level 0 on.
    pub(super) fn levels(&self) -> impl Iterator<Item = &[Arc<Run>]> {
        self.levels.iter().map(|runs| &runs[..])
    }
    /// All runs, newest first.
    pub(super) fn runs(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.levels.iter().flatten()
    }
    pub(super) fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.runs().flat_map(|run| &run.tables)
    }
    /// Whether some table may know something of `key`.
    #[inline]
    pub(super) fn may_know(&self, key: &[u8]) -> bool {
        self.runs().any(|run| run.table_of(key).is_some())
    }
    /// The place among all runs of the first one that has to be read for `key`, by the filters that are in memory.
    pub(super) fn first_to_read(&self, key: &[u8]) -> Option<usize> {
        first_to_read(self.runs(), key)
    }
    /// Loads what [`Version::first_to_read`] needs for a few keys, so that the misses of the processor's caches overlap.
    pub(super) fn touch_filters(&self, keys: &[&[u8]]) -> u8 {
        let mut filters = [(&[][..], 0); TOUCH_COUNT];
        filters.iter_mut().zip(keys).for_each(|((_, hash), key)| *hash = key_hash(key));
        self.runs().fold(0, |seen, run| {
            for ((bits, _), key) in filters.iter_mut().zip(keys) {
                *bits = run.table_of(key).and_then(|table| table.kept_filter(key)).unwrap_or_default();
            }
            filters.iter().take(keys.len()).fold(seen, |seen, (bits, hash)| seen ^ filter::touch(bits, *hash))
        })
    }
    pub(super) fn level_bytes(&self, level: u8) -> u64 {
        self.level(level).iter().flat_map(|run| &run.tables).map(|table| table.file_bytes).sum()
    }

    /// The version after `edit`; an error if the edit is of another version.
    pub(super) fn apply(&self, edit: &Edit) -> Result<Version, &'static str> {
        let mut version = self.clone();
        for removed in &edit.removed {
            let runs =
                version.levels.get_mut(removed.level as usize).ok_or("an edit of a level that cannot be")?;
            let run = runs.iter_mut().find(|run| run.id == removed.run).ok_or("an edit of an unknown run")?;
            let run = Arc::make_mut(run);
            let index = run.tables.iter().position(|table| table.number == removed.table);
            run.tables.remove(index.ok_or("an edit of an unknown table")?);
        }
        for added in &edit.added {
            let runs =
                version.levels.get_mut(added.level as usize).ok_or("an edit of a level that cannot be")?;
            let at = runs.partition_point(|run| run.id > added.run);
            if runs.get(at).is_none_or(|run| run.id != added.run) {
                let run = Run { id: added.run, tables: Vec::new(), has_ranges: false };
                runs.insert(at, Arc::new(run));
            }
            let run = Arc::make_mut(&mut runs[at]);
            let index = run.tables.partition_point(|table| table.from < added.table.from);
            run.tables.insert(index, added.table.clone());
        }
        for runs in &mut version.levels {
            runs.retain(|run| !run.tables.is_empty());
            for run in runs {
                let has_ranges = run.tables.iter().any(|table| !table.ranges.is_empty());
                if run.has_ranges != has_ranges {
                    Arc::make_mut(run).has_ranges = has_ranges;
                }
            }
        }
        let deletes: u64 = version.tables().map(|table| table.deletes).sum();
        let entries: u64 = version.tables().map(|table| table.entries).sum();
        let bytes: u64 = version.tables().map(|table| table.file_bytes).sum();
        let is_much = |part, whole| part > 0 && part * WASTE_PART >= whole;
        version.is_wasteful = is_much(deletes, entries) || is_much(version.range_removed_bytes(), bytes);
        let lowest = (1..LEVEL_LAST).rev().map(|level| version.level_bytes(level)).find(|bytes| *bytes > 0);
        version.is_top_heavy = lowest.is_some_and(|bytes| 2 * bytes >= version.level_bytes(LEVEL_LAST));
        version.check()?;
        Ok(version)
    }
    /// About how many bytes of tables are hidden by removed ranges of newer ones.
    fn range_removed_bytes(&self) -> u64 {
        let (mut newer, mut bytes) = (Vec::<&Ranges>::new(), 0);
        for run in self.runs() {
            for table in &run.tables {
                let reaching = newer
                    .iter()
                    .map(|ranges| ranges.overlapping(&table.from, &table.to).len())
                    .sum::<usize>();
                // One that ends or begins in a table takes half of it on average.
                bytes += table.file_bytes * reaching.min(2) as u64 / 2;
            }
            newer.extend(run.tables.iter().map(|table| &table.ranges).filter(|ranges| !ranges.is_empty()));
        }
        bytes
    }
    /// What makes this version from nothing.
    pub(super) fn to_edit(&self) -> Edit {
        let mut edit = Edit::default();
        for (level, runs) in self.levels.iter().enumerate() {
            for run in runs {
                let added = run.tables.iter();
                edit.added.extend(added.map(|table| Added {
                    level: level as u8,
                    run: run.id,
                    table: table.clone(),
                }));
            }
        }
        edit
    }
    pub(super) fn check(&self) -> Result<(), &'static str> {
        if self.level(LEVEL_LAST).len() > 1 {
            return Err("more than one run in the last level");
        }
        for run in self.runs() {
            if !run.tables.iter().zip(run.tables.iter().skip(1)).all(|(one, two)| one.to <= two.from) {
                return Err("tables of a run overlap");
            }
            if run.tables.iter().any(|table| table.from >= table.to) {
                return Err("a table without bounds");
            }
        }
        for runs in &self.levels {
            if !runs.iter().zip(runs.iter().skip(1)).all(|(one, two)| one.id > two.id) {
                return Err("runs of a level are out of order");
            }
        }
        Ok(())
    }
}

/// A table that is no longer in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Removed {
    pub(super) level: u8,
    pub(super) run: u64,
    pub(super) table: u64,
}

/// A table that is in a run now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Added {
    pub(super) level: u8,
    pub(super) run: u64,
    pub(super) table: Arc<Table>,
}

/// A change of what a manifest records. A table that is removed and added again has moved or lost its front.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Edit {
    /// Everything up to this ticket is in tables.
    pub(super) flushed: Option<u64>,
    /// Segments before this one are superfluous.
    pub(super) log_first: Option<u64>,
    /// Greater than any number given to a file so far.
    pub(super) number_next: Option<u64>,
    pub(super) run_next: Option<u64>,
    /// Bytes of a segment that count: recovery cut it there, or it was whole when the engine was closed.
    pub(super) sealed: Vec<(u64, u64)>,
    /// Segments that were made, and their sizes: each is there until the log begins behind it.
    pub(super) made: Vec<(u64, u64)>,
    pub(super) removed: Vec<Removed>,
    pub(super) added: Vec<Added>,
}

impl Edit {
    /// Adds what `later` changes.
    pub(super) fn then(&mut self, later: Edit) {
        self.flushed = later.flushed.or(self.flushed);
        self.log_first = later.log_first.or(self.log_first);
        self.number_next = later.number_next.or(self.number_next);
        self.run_next = later.run_next.or(self.run_next);
        self.sealed.extend(later.sealed);
        self.made.extend(later.made);
        self.removed.extend(later.removed);
        self.added.extend(later.added);
    }
    /// Files of tables that are in no run any more.
    pub(super) fn files_gone(&self) -> impl Iterator<Item = FileId> {
        let kept: Vec<u64> = self.added.iter().map(|added| added.table.number).collect();
        let gone = self.removed.iter().filter(move |removed| !kept.contains(&removed.table));
        gone.map(|removed| table_file(removed.table))
    }
}
