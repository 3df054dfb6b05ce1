//! A compaction of whole levels in small steps, for a disk that has no room for the usual merges or holds much deleted data.
//!
//! A *pass* merges the runs that were there when it began into the last level, from the first key on. Each step writes a bounded
//! number of bytes. A table that reaches beyond a step keeps its file until a later step has passed its end, so a pass needs
//! room for about one table of each run. Without that room the pass first *purges*: it rewrites one table at a time without
//! the records that newer runs hide, which needs room for that table only.

use super::{
    Options,
    compaction::{self, MergePlan, Plan, RUN_COUNT_MAX, Swept},
    reserve::Room,
    version::{LEVEL_LAST, Run, Version},
};
use alloc::{sync::Arc, vec::Vec};

/// A step writes at most so many tables.
const STEP_TABLE_COUNT: u64 = 4;
/// A level of so many runs is merged as usual, although a pass has not finished with them.
const RUN_COUNT_URGENT: usize = 2 * RUN_COUNT_MAX;

/// Says which compaction is next, with regard to the free space.
#[derive(Debug, Clone, Default)]
pub(super) struct Reclaim {
    /// A pass over all levels begins once this ticket is in tables.
    wanted: Option<u64>,
    pass: Option<Pass>,
    /// The room in which the last pass could do nothing. The next one waits for more, or until it is asked for.
    hopeless_bytes: Option<u64>,
    swept: Swept,
}

#[derive(Debug, Clone)]
struct Pass {
    /// It takes runs of this level and those below,
    level_first: u8,
    /// if they are older than this one.
    run_end: u64,
    /// The numbers of the tables that are still to be purged; `None` before that has begun.
    to_purge: Option<Vec<u64>>,
    /// It gives up with less room than this. Known once tables are purged.
    floor_bytes: Option<u64>,
    /// Steps that it has handed out, and that have not failed.
    step_count: u64,
}

/// What [`Reclaim::next`] goes by.
#[derive(Debug, Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) version: &'a Version,
    pub(super) options: &'a Options,
    /// Tables hold everything up to this ticket.
    pub(super) flushed: u64,
    /// Greater than the id of any run.
    pub(super) run_next: u64,
    pub(super) room: Room,
}

impl Reclaim {
    /// Asks for a pass that covers all writes up to `ticket`.
    pub(super) fn want(&mut self, ticket: u64) {
        self.wanted = Some(ticket);
    }
    /// Whether a pass is under way or asked for.
    pub(super) fn is_busy(&self) -> bool {
        self.pass.is_some() || self.wanted.is_some()
    }
    /// The next compaction; `None` when nothing is due, or the disk has to be measured first.
    pub(super) fn next(&mut self, situation: Situation<'_>) -> Option<Plan> {
        let Situation { version, options, room, .. } = situation;
        if self.pass.is_none() && self.wanted.take_if(|ticket| *ticket <= situation.flushed).is_some() {
            self.begin(0, situation.run_next);
        }
        if let Some(plan) = compaction::pick(version, options, &mut self.swept) {
            let level = plan.level_from();
            let fits = match &plan {
                Plan::Move { .. } => true,
                Plan::Merge(merge) => merge.bytes() <= room.step_bytes,
            };
            match &mut self.pass {
                None if fits => return Some(plan),
                None if self.hopeless_bytes.is_some_and(|bytes| room.bytes <= bytes + bytes / 4) => {}
                None => self.begin(level, situation.run_next),
                Some(pass) if fits && !plan.is_last() && !pass.takes_any(version, level) => {
                    return Some(plan);
                }
                Some(pass) if fits && version.level(level).len() >= RUN_COUNT_URGENT => {
                    pass.level_first = pass.level_first.max(level + 1);
                    return Some(plan);
                }
                Some(_) => {}
            }
        }
        let pass = self.pass.as_mut().filter(|_| !room.is_stale)?;
        let plan = pass.next(situation);
        if plan.is_none() {
            let is_hopeless = pass.step_count == 0 && !pass.runs(version).is_empty();
            self.hopeless_bytes = is_hopeless.then_some(room.bytes.min(u64::MAX / 2));
            self.pass = None;
            // What waited for the end of this pass is due now.
            return self.next(situation);
        }
        plan
    }
    fn begin(&mut self, level_first: u8, run_end: u64) {
        self.pass = Some(Pass { level_first, run_end, to_purge: None, floor_bytes: None, step_count: 0 });
    }
    /// A compaction found no space. Returns whether the pass has something else to try.
    pub(super) fn on_no_space(&mut self, plan: &MergePlan, version: &Version) -> bool {
        let Some(pass) = &mut self.pass else { return false };
        if plan.is_purge {
            return true; // The next table may be smaller, or hold less.
        }
        pass.step_count = pass.step_count.saturating_sub(1);
        if pass.to_purge.is_none() {
            pass.begin_purge(version);
            return true;
        }
        false
    }
    /// A compaction has failed, and the pass cannot go on.
    pub(super) fn give_up(&mut self) {
        self.pass = None;
    }
}

impl Pass {
    /// Its runs with their levels, newest first. No other run is older than any of them.
    fn runs(&self, version: &Version) -> Vec<(u8, Arc<Run>)> {
        let of_level = |level| version.level(level).iter().rev().map(move |run| (level, run.clone()));
        let oldest_first = (self.level_first..LEVEL_LAST).rev().flat_map(of_level);
        let mut runs: Vec<_> = oldest_first.take_while(|(_, run)| run.id < self.run_end).collect();
        runs.reverse();
        runs
    }
    fn takes_any(&self, version: &Version, level: u8) -> bool {
        self.runs(version).iter().any(|(of, _)| *of == level)
    }
    fn begin_purge(&mut self, version: &Version) {
        // Taken from the end: the oldest tables come first, because most is hidden there.
        self.to_purge = Some(version.tables().map(|table| table.number).collect());
    }
    /// `None` at its end.
    fn next(&mut self, Situation { version, options, room, .. }: Situation<'_>) -> Option<Plan> {
        let runs = self.runs(version);
        if runs.is_empty() {
            return None;
        }
        // A table of one record is never merged in part.
        let first_tables = runs.iter().filter_map(|(_, run)| run.tables.first());
        let held = first_tables.filter(|table| table.entries > 1).map(|table| table.file_bytes);
        let is_short = held.clone().sum::<u64>() > room.bytes / 4 * 3;
        if is_short && self.to_purge.is_none() {
            self.begin_purge(version);
        }
        while let Some(number) = self.to_purge.as_mut().and_then(Vec::pop) {
            if let Some(plan) = compaction::purge(version, number) {
                return Some(Plan::Merge(plan));
            }
        }
        if is_short {
            // It may run out of room before a table is freed. What it leaves is enough to delete more, and to purge again.
            let kept_bytes = held.max().unwrap_or(0) + 2 * u64::from(options.memtable_bytes);
            if room.bytes <= *self.floor_bytes.get_or_insert(kept_bytes.max(room.bytes / 2)) {
                return None;
            }
        }
        self.step_count += 1;
        let bytes_max = room.step_bytes.clamp(1, STEP_TABLE_COUNT * u64::from(options.table_bytes));
        compaction::sweep(version, &runs, options, bytes_max)
    }
}
