//! Chooses which tables to merge next, by the sizes that runs really have.
//!
//! Lazy leveling. A level above the last one holds up to eight runs; then its oldest runs become one run of the level
//! below. The lowest upper level does so too while it is small beside the last level, which a merge would rewrite as a whole.
//! Otherwise it is swept into the last level piece by piece, from its first key on: all its runs give
//! what they hold of a range of keys, and a table that reaches beyond loses its front (its bounds say so, its file
//! does not change). Tables that overlap nothing older move down without being read. When a good part of all records are
//! deletions, levels are emptied downwards before they are full: what was deleted still takes room below.
//!
//! Source: Dayan and Idreos, "Dostoevsky" (SIGMOD 2018). Differs: pieces are taken in order of key rather than by
//! least overlap, since with several runs at once every piece overlaps about as much.

use super::{
    Options,
    ranges::Ranges,
    table::Table,
    version::{Added, Edit, LEVEL_LAST, Removed, Run, Version, first_to_read},
};
use crate::base::{Bug, Order};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// A level of this many runs is due.
pub(super) const RUN_COUNT_MAX: usize = 8;
/// Most runs merged at once, unless much is deleted.
const INPUT_RUN_COUNT_MAX: usize = 8;
/// A sweep rewrites at most so many bytes of the last level for each byte that it adds. Beyond that, a level is put in between.
const SIZE_RATIO: u64 = 4;
/// A piece of a sweep is about this many tables.
const PIECE_TABLE_COUNT: u64 = 16;
/// Most tables moved by one edit.
const MOVE_COUNT_MAX: usize = 256;

/// A table to be read or moved, and where it is.
#[derive(Debug, Clone)]
pub(super) struct Input {
    pub(super) level: u8,
    pub(super) run: u64,
    pub(super) table: Arc<Table>,
}

/// What to do.
#[derive(Debug, Clone)]
pub(super) enum Plan {
    /// These tables go to `level` as they are.
    Move { inputs: Vec<Input>, level: u8 },
    /// What these runs hold of a range of keys becomes part of `level`.
    Merge(MergePlan),
}

impl Plan {
    /// The highest level that it takes tables from.
    pub(super) fn level_from(&self) -> u8 {
        let (Plan::Move { inputs, .. } | Plan::Merge(MergePlan { inputs, .. })) = self;
        inputs.first().map_or(0, |input| input.level)
    }
    /// Whether it adds to the last level.
    pub(super) fn is_last(&self) -> bool {
        let (Plan::Move { level, .. } | Plan::Merge(MergePlan { level, .. })) = self;
        *level == LEVEL_LAST
    }
}

/// Where a merge stopped that had written as much as it may.
#[derive(Debug, Clone)]
pub(super) struct Cut {
    /// The first key that it has not merged.
    pub(super) to: Bytes,
    /// The upper levels hold nothing from there up to this key, so the next step can skip the tables in between.
    pub(super) upper_from: Bytes,
}

#[derive(Debug, Clone)]
pub(super) struct MergePlan {
    /// Everything that is replaced.
    pub(super) inputs: Vec<Input>,
    /// What is to be read, newest first.
    pub(super) runs: Vec<Arc<Run>>,
    pub(super) from: Bytes,
    /// Exclusive; `None`: to the end.
    pub(super) to: Option<Bytes>,
    pub(super) level: u8,
    /// It may stop once it has written so much.
    pub(super) bytes_max: u64,
    /// Its only input is the last of `runs`, and stays in its run. The others only say which of its records are hidden.
    pub(super) is_purge: bool,
    /// All runs that are older than its inputs, where its keys lie.
    pub(super) older: Vec<Arc<Run>>,
}

impl MergePlan {
    /// Nothing older lies below: what only hides older records can go.
    pub(super) fn is_last(&self) -> bool {
        self.level == LEVEL_LAST
    }

    /// Whether a tombstone of that key may hide a record that is not merged with it.
    pub(super) fn needs_tombstone(&self, key: &[u8]) -> bool {
        first_to_read(self.older.iter(), key).is_some()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.inputs.iter().map(|input| input.table.file_bytes).sum()
    }
    /// The inputs above the last level.
    pub(super) fn upper(&self) -> impl Iterator<Item = &Input> {
        self.inputs.iter().filter(|input| input.level != LEVEL_LAST)
    }

    /// Returns the table of the last level that this cut would leave half merged for good, because the next step begins
    /// behind it. Its whole file would stay on the disk.
    pub(super) fn left_behind(&self, cut: &Cut) -> Option<&Table> {
        let mut lower = self.inputs.iter().filter(|input| input.level == LEVEL_LAST).map(|it| &*it.table);
        lower.find(|table| table.from < cut.to && cut.to < table.to && table.to <= cut.upper_from)
    }

    /// The ranges that the outcome has to remove from older runs.
    pub(super) fn ranges(&self) -> Ranges {
        let mut ranges = Ranges::default();
        if !self.is_last() {
            for input in &self.inputs {
                ranges.extend(&input.table.ranges.clipped(&self.from, self.to.as_deref()));
            }
        }
        ranges
    }
    /// The edit that puts `outputs` in the place of the inputs.
    pub(super) fn edit(&self, outputs: Vec<Table>, run: u64, cut: Option<&Cut>) -> Edit {
        let mut edit = Edit::default();
        for input in &self.inputs {
            let to = match cut {
                Some(cut) if input.level == LEVEL_LAST => Some(&cut.to),
                Some(cut) => Some(&cut.upper_from),
                None => self.to.as_ref(),
            };
            if to.is_some_and(|to| *to <= input.table.from) {
                continue;
            }
            edit.removed.push(Removed { level: input.level, run: input.run, table: input.table.number });
            if let Some(to) = to.filter(|to| **to < input.table.to) {
                let table = Arc::new(input.table.trimmed(to));
                edit.added.push(Added { level: input.level, run: input.run, table });
            }
        }
        let level = self.level;
        edit.added.extend(outputs.into_iter().map(|table| Added { level, run, table: Arc::new(table) }));
        edit
    }
}

/// Drops what newer tables remove, without reading it; `None` if there is nothing. Of a table that reaches beyond only the
/// front goes.
pub(super) fn drop_removed(version: &Version) -> Option<Edit> {
    let (mut edit, mut newer) = (Edit::default(), Vec::<&Table>::new());
    for (level, runs) in (0..).zip(version.levels()) {
        for run in runs {
            for table in &run.tables {
                let removing = newer.iter().find_map(|newer| newer.ranges.covering(&table.from));
                let Some((_, to)) = removing else { continue };
                edit.removed.push(Removed { level, run: run.id, table: table.number });
                if *to < table.to {
                    edit.added.push(Added { level, run: run.id, table: Arc::new(table.trimmed(to)) });
                }
            }
            newer.extend(run.tables.iter().map(|table| &**table).filter(|table| !table.ranges.is_empty()));
        }
    }
    (!edit.removed.is_empty()).then_some(edit)
}

/// The runs of the latest sweep: those of this level with lower ids.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Swept {
    level: u8,
    run_end: u64,
}

/// What to do next; `None` when nothing is due. A sweep is finished with the runs that it began with.
pub(super) fn pick(version: &Version, options: &Options, swept: &mut Swept) -> Option<Plan> {
    // Asked with every turn: sizes are summed only where it matters.
    let mut used = (0..LEVEL_LAST).filter(|level| !version.level(*level).is_empty());
    let lowest = used.clone().next_back()?;
    let is_full = |level: &u8| version.level(*level).len() >= RUN_COUNT_MAX;
    let level = used.clone().find(is_full).or_else(|| used.next().filter(|_| version.is_wasteful));
    let level = level.unwrap_or(lowest);
    let runs = version.level(level);
    // Deletions are in the newest runs. Without them a merge would copy what is deleted, and a full disk has no room for that.
    let count = if version.is_wasteful { runs.len() } else { runs.len().min(INPUT_RUN_COUNT_MAX) };
    let oldest = &runs[runs.len() - count..];
    if level < lowest {
        return Some(merge_down(version, level, oldest));
    }
    if version.is_wasteful || swept.level != level || runs.iter().all(|run| run.id >= swept.run_end) {
        if !(is_full(&level) || version.is_wasteful || version.is_top_heavy) {
            return None;
        }
        let is_small = version.level_bytes(level) * SIZE_RATIO < version.level_bytes(LEVEL_LAST);
        if is_small && level + 1 < LEVEL_LAST && !version.is_wasteful {
            return Some(merge_down(version, level, oldest));
        }
        *swept = Swept { level, run_end: oldest[0].id + 1 };
    }
    let runs: Vec<_> =
        runs.iter().filter(|run| run.id < swept.run_end).map(|run| (level, run.clone())).collect();
    sweep(version, &runs, options, u64::MAX)
}

/// Rewrites the table of this number without what newer runs hide; `None` if it is gone.
pub(super) fn purge(version: &Version, number: u64) -> Option<MergePlan> {
    let mut runs = Vec::new();
    for (level, run) in
        (0..).zip(version.levels()).flat_map(|(level, runs)| runs.iter().map(move |run| (level, run)))
    {
        let Some(table) = run.tables.iter().find(|table| table.number == number) else {
            runs.push(run.clone());
            continue;
        };
        runs.retain(|newer| newer.overlaps(&table.from, &table.to));
        runs.push(Arc::new(Run { id: run.id, tables: alloc::vec![table.clone()], has_ranges: false }));
        let inputs = alloc::vec![Input { level, run: run.id, table: table.clone() }];
        let (from, to) = (table.from.clone(), Some(table.to.clone()));
        let older = version.runs().skip_while(|other| !Arc::ptr_eq(other, run)).skip(1).cloned().collect();
        return Some(MergePlan { inputs, runs, from, to, level, bytes_max: u64::MAX, is_purge: true, older });
    }
    None
}

fn inputs_of(level: u8, runs: &[Arc<Run>]) -> Vec<Input> {
    let of_run = |run: &Arc<Run>| {
        let run = run.clone();
        (0..run.tables.len()).map(move |at| Input { level, run: run.id, table: run.tables[at].clone() })
    };
    runs.iter().flat_map(of_run).collect()
}

/// `runs` are the oldest of their level.
fn merge_down(version: &Version, level: u8, runs: &[Arc<Run>]) -> Plan {
    let inputs = inputs_of(level, runs);
    let mut sorted: Vec<&Table> = inputs.iter().map(|input| &*input.table).collect();
    sorted.order_by(|one, two| one.from.cmp(&two.from));
    if sorted.iter().zip(sorted.iter().skip(1)).all(|(one, two)| one.to <= two.from) {
        return Plan::Move { inputs, level: level + 1 };
    }
    let (runs, from, level) = (runs.to_vec(), Bytes::new(), level + 1);
    let older = version.levels().skip(level.into()).flatten().cloned().collect();
    Plan::Merge(MergePlan {
        inputs,
        runs,
        from,
        to: None,
        level,
        bytes_max: u64::MAX,
        is_purge: false,
        older,
    })
}

/// The next piece of a sweep of `runs` into the last level. They come with their levels, newest first, and no other upper run is
/// older than any of them.
pub(super) fn sweep(
    version: &Version,
    runs: &[(u8, Arc<Run>)],
    options: &Options,
    bytes_max: u64,
) -> Option<Plan> {
    let last = version.level(LEVEL_LAST).first();
    let moved = movable(runs, last, options);
    if !moved.is_empty() {
        return Some(Plan::Move { inputs: moved, level: LEVEL_LAST });
    }
    let upper: Vec<Input> =
        runs.iter().flat_map(|(level, run)| inputs_of(*level, core::slice::from_ref(run))).collect();
    let lower = last.map_or_else(Vec::new, |run| inputs_of(LEVEL_LAST, core::slice::from_ref(run)));
    let first = upper.iter().map(|input| &input.table.from).min()?.clone();
    // A table below that reaches over the start is taken from its own start on.
    let straddling = lower.iter().find(|input| input.table.from <= first && first < input.table.to);
    let from = straddling.map_or(first.clone(), |input| input.table.from.clone());
    let mut sorted: Vec<&Table> = upper.iter().chain(&lower).map(|input| &*input.table).collect();
    sorted.retain(|table| table.to > from);
    sorted.order_by(|one, two| one.from.cmp(&two.from));
    let (mut bytes, mut to) = (0, None);
    for table in sorted {
        if bytes >= u64::from(options.table_bytes) * PIECE_TABLE_COUNT && table.from > first {
            to = Some(table.from.clone());
            break;
        }
        bytes += table.file_bytes;
    }
    let is_inside = |input: &Input| input.table.overlaps(&from, to.as_deref());
    let upper: Vec<Input> = upper.into_iter().filter(is_inside).collect();
    let lower: Vec<Input> = lower.into_iter().filter(is_inside).collect();
    // A table below that is removed as a whole is not read.
    let is_removed = |table: &Table| {
        to.as_ref().is_none_or(|to| table.to <= *to)
            && upper.iter().any(|input| input.table.ranges.covers_all(&table.from, &table.to))
    };
    let mut read: Vec<(u8, Run)> = Vec::new();
    for input in upper.iter().chain(lower.iter().filter(|input| !is_removed(&input.table))) {
        let is_same = read.last().is_some_and(|(level, run)| (*level, run.id) == (input.level, input.run));
        if !is_same {
            read.push((input.level, Run { id: input.run, tables: Vec::new(), has_ranges: false }));
        }
        if let Some((_, run)) = read.last_mut() {
            run.has_ranges |= !input.table.ranges.is_empty();
            run.tables.push(input.table.clone());
        }
    }
    let read = read.into_iter().map(|(_, run)| Arc::new(run)).collect();
    let inputs = upper.into_iter().chain(lower).collect();
    Some(Plan::Merge(MergePlan {
        inputs,
        runs: read,
        from,
        to,
        level: LEVEL_LAST,
        bytes_max,
        is_purge: false,
        older: Vec::new(),
    }))
}

/// Tables that overlap neither older runs nor the last level, and hold nothing that ends there.
fn movable(runs: &[(u8, Arc<Run>)], last: Option<&Arc<Run>>, options: &Options) -> Vec<Input> {
    let mut movable = Vec::new();
    for (at, (level, run)) in runs.iter().enumerate() {
        let older = || runs[at + 1..].iter().map(|(_, run)| run).chain(last);
        for table in &run.tables {
            let is_plain = table.deletes == 0
                && table.ranges.is_empty()
                && !(table.dead > 0 && options.sabotage.is(Bug::TombstoneDroppedEarly));
            if is_plain && !older().any(|run| run.overlaps(&table.from, &table.to)) {
                movable.push(Input { level: *level, run: run.id, table: table.clone() });
                if movable.len() == MOVE_COUNT_MAX {
                    return movable;
                }
            }
        }
    }
    movable
}
