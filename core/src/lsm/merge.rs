//! Merges memtables and runs of tables into one sequence in order of key, with only the newest record of each key.
//! Scans and compactions both read through it.

use super::{
    Error,
    entry::{Kind, compare, key_prefix},
    memtable::{Memtable, Position, Slot},
    ranges::Ranges,
    table::{Loader, TableCursor, Walk},
    version::Run,
};
use crate::base::RecordPage;
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use core::cmp::Ordering;

/// Records of one memtable or run, and what it removes from older ones.
#[derive(Debug, Clone)]
pub(super) struct Source {
    content: Content,
    ranges: SourceRanges,
    /// The current key of a run, which is not whole in its block.
    key: Vec<u8>,
    prefix: u64,
    is_done: bool,
}

/// Records of a memtable, in the order in which they are to come.
#[derive(Debug, Default)]
pub(super) struct Copied {
    pub(super) records: RecordPage,
    /// The indexes of the tombstones among them, in ascending order.
    pub(super) tombstones: Vec<usize>,
}

impl Copied {
    /// Returns the index of the first record whose key is not passed.
    fn seek(&self, is_passed: impl Fn(&[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.records.len());
        // Most scans begin with the first record.
        let mut middle = 0;
        while low < high {
            match self.records.key(middle).is_some_and(&is_passed) {
                true => low = middle + 1,
                false => high = middle,
            }
            middle = low.midpoint(high);
        }
        low
    }
}

#[derive(Debug, Clone)]
enum Content {
    Copied { copied: Arc<Copied>, at: usize },
    Memory { table: Arc<Memtable>, position: Position },
    Run { run: Arc<Run>, at: usize, cursor: Option<TableCursor> },
}

#[derive(Debug, Clone)]
enum SourceRanges {
    None,
    Own(Ranges),
    Memory(Arc<Memtable>),
    Run(Arc<Run>),
}

/// Where a merge starts and which way it goes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Start<'a> {
    /// At this key, upwards.
    From(&'a [u8]),
    /// Before this key, downwards.
    Before(&'a [u8]),
}

impl Source {
    fn new(content: Content, ranges: SourceRanges) -> Source {
        Source { content, ranges, key: Vec::new(), prefix: 0, is_done: false }
    }
    pub(super) fn copied(copied: Copied, ranges: Ranges) -> Source {
        let ranges = if ranges.is_empty() { SourceRanges::None } else { SourceRanges::Own(ranges) };
        Source::new(Content::Copied { copied: Arc::new(copied), at: 0 }, ranges)
    }
    pub(super) fn memory(table: Arc<Memtable>) -> Source {
        let ranges =
            if table.ranges.is_empty() { SourceRanges::None } else { SourceRanges::Memory(table.clone()) };
        Source::new(Content::Memory { table, position: None }, ranges)
    }
    pub(super) fn run(run: Arc<Run>) -> Source {
        let ranges = if run.has_ranges { SourceRanges::Run(run.clone()) } else { SourceRanges::None };
        Source::new(Content::Run { run, at: 0, cursor: None }, ranges)
    }

    /// The range that removes `key` from older sources.
    fn removing(&self, key: &[u8]) -> Option<(Bytes, Bytes)> {
        let ranges = match &self.ranges {
            SourceRanges::None => return None,
            SourceRanges::Own(ranges) => ranges,
            SourceRanges::Memory(table) => &table.ranges,
            SourceRanges::Run(run) => &run.table_of(key)?.ranges,
        };
        ranges.covering(key).cloned()
    }

    /// Whether it may remove any key of `from..to` from older sources.
    fn may_remove_in(&self, from: &[u8], to: &[u8]) -> bool {
        let overlaps = |ranges: &Ranges| !ranges.overlapping(from, to).is_empty();
        match &self.ranges {
            SourceRanges::None => false,
            SourceRanges::Own(ranges) => overlaps(ranges),
            SourceRanges::Memory(table) => overlaps(&table.ranges),
            // Further tables are not searched.
            SourceRanges::Run(run) => match run.table_of(from) {
                Some(table) => *to > table.to || overlaps(&table.ranges),
                None => run.overlaps(from, to),
            },
        }
    }

    fn seek(&mut self, loader: &mut Loader<'_>, start: Start<'_>) -> Result<(), Error> {
        match (&mut self.content, start) {
            (Content::Copied { copied, at }, Start::From(key)) => *at = copied.seek(|other| other < key),
            (Content::Copied { copied, at }, Start::Before(key)) => *at = copied.seek(|other| other >= key),
            (Content::Memory { table, position }, Start::From(key)) => *position = table.seek(key),
            (Content::Memory { table, position }, Start::Before(key)) => *position = table.seek_before(key),
            (Content::Run { run, at, cursor }, Start::From(key)) => {
                *at = run.tables.partition_point(|table| &table.to[..] <= key);
                *cursor = None;
                while let Some(table) = run.tables.get(*at) {
                    *cursor = TableCursor::seek(loader, table, key.max(&table.from))?;
                    if cursor.is_some() {
                        break;
                    }
                    *at += 1;
                }
            }
            (Content::Run { run, at, cursor }, Start::Before(key)) => {
                *at = run.tables.partition_point(|table| &table.from[..] < key);
                *cursor = None;
                while cursor.is_none() && *at > 0 {
                    *at -= 1;
                    *cursor = TableCursor::seek_before(loader, &run.tables[*at], key)?;
                    trim(cursor, &run.tables[*at].from, &mut self.key);
                }
            }
        }
        self.settle();
        Ok(())
    }
    fn step(&mut self, loader: &mut Loader<'_>, is_reverse: bool) -> Result<(), Error> {
        match &mut self.content {
            Content::Copied { at, .. } => *at += 1,
            Content::Memory { table, position } => {
                *position = if is_reverse { table.previous(*position) } else { table.next(*position) };
            }
            Content::Run { run, at, cursor } => {
                let Some(here) = cursor else { return Ok(()) };
                let has_more = if is_reverse { here.previous(loader)? } else { here.next(loader)? };
                if !has_more {
                    *cursor = None;
                } else if is_reverse {
                    trim(cursor, &run.tables[*at].from, &mut self.key);
                }
                while cursor.is_none() {
                    if is_reverse {
                        if *at == 0 {
                            break;
                        }
                        *at -= 1;
                        let table = &run.tables[*at];
                        *cursor = TableCursor::seek_before(loader, table, &table.to)?;
                        trim(cursor, &table.from, &mut self.key);
                    } else {
                        *at += 1;
                        let Some(table) = run.tables.get(*at) else { break };
                        *cursor = TableCursor::seek(loader, table, &table.from)?;
                    }
                }
            }
        }
        self.settle();
        Ok(())
    }
    /// Takes the current key over.
    #[inline]
    fn settle(&mut self) {
        if let Content::Run { cursor: Some(cursor), .. } = &mut self.content {
            cursor.read_key(&mut self.key);
        }
        let prefix = self.key().map(key_prefix);
        (self.prefix, self.is_done) = (prefix.unwrap_or(0), prefix.is_none());
    }

    /// `None` at its end.
    #[inline]
    fn key(&self) -> Option<&[u8]> {
        match &self.content {
            Content::Copied { copied, at } => copied.records.key(*at),
            Content::Memory { table, position } => table.key(*position),
            Content::Run { cursor, .. } => cursor.as_ref().map(|_| &self.key[..]),
        }
    }

    /// Compares the current keys of two sources that are not done.
    #[inline]
    fn compare(&self, other: &Source) -> Ordering {
        let by_keys = || compare(self.key().unwrap_or_default(), other.key().unwrap_or_default());
        self.prefix.cmp(&other.prefix).then_with(by_keys)
    }

    #[inline]
    fn kind(&self) -> Kind {
        match &self.content {
            Content::Copied { copied, at } if copied.tombstones.binary_search(at).is_ok() => Kind::Deleted,
            // Only compactions tell dead records from live ones, and they merge tables.
            Content::Copied { .. } => Kind::Live,
            Content::Memory { table, position } => table.slot(*position).map_or(Kind::Deleted, |it| it.kind),
            Content::Run { cursor, .. } => cursor.as_ref().map_or(Kind::Deleted, TableCursor::kind),
        }
    }
    fn value(&self) -> Bytes {
        match &self.content {
            Content::Copied { copied, at } => copied.records.value(*at),
            Content::Memory { table, position } => table.slot(*position).map_or_else(Bytes::new, Slot::value),
            Content::Run { cursor, .. } => cursor.as_ref().map_or_else(Bytes::new, TableCursor::value),
        }
    }
    #[inline]
    fn value_slice(&self) -> &[u8] {
        match &self.content {
            Content::Copied { copied, at } => copied.records.get(*at).map_or(&[], |(_, value)| value),
            Content::Memory { table, position } => table.slot(*position).map_or(&[], Slot::value_slice),
            Content::Run { cursor, .. } => cursor.as_ref().map_or(&[], TableCursor::value_slice),
        }
    }
}

/// A table that has lost its front to a compaction still has it in its file.
fn trim(cursor: &mut Option<TableCursor>, from: &[u8], key: &mut Vec<u8>) {
    if let Some(here) = cursor {
        here.read_key(key);
        if key[..] < *from {
            *cursor = None;
        }
    }
}

/// See the module. Newest source first.
#[derive(Debug, Clone)]
pub(super) struct Merge {
    sources: Vec<Source>,
    is_reverse: bool,
    /// The source of the current record.
    current: Option<usize>,
    /// How many records of all sources were looked at.
    pub(super) looked_at: u64,
}

impl Merge {
    /// Stands at the first record.
    pub(super) fn start(
        loader: &mut Loader<'_>,
        mut sources: Vec<Source>,
        start: Start<'_>,
    ) -> Result<Merge, Error> {
        for at in 0..sources.len() {
            let (newer, rest) = sources.split_at_mut(at);
            let Start::From(key) = start else {
                rest[0].seek(loader, start)?;
                continue;
            };
            // What newer sources remove is not even read: it may be damaged.
            let removing = |key: &[u8]| newer.iter().find_map(|newer| newer.removing(key));
            let mut behind = removing(key).map(|(_, to)| to);
            while let Some((_, to)) = behind.as_deref().and_then(removing) {
                behind = Some(to);
            }
            rest[0].seek(loader, Start::From(behind.as_deref().unwrap_or(key)))?;
        }
        let is_reverse = matches!(start, Start::Before(_));
        let mut merge = Merge { sources, is_reverse, current: None, looked_at: 0 };
        merge.find(loader)?;
        Ok(merge)
    }

    /// Stops looking at the sources whose records all lie beyond the end of a scan.
    pub(super) fn end_before(&mut self, is_outside: impl Fn(&[u8]) -> bool) {
        self.sources.iter_mut().for_each(|source| source.is_done = source.key().is_none_or(&is_outside));
    }

    /// The current record's key; `None` at the end.
    #[inline]
    pub(super) fn key(&self) -> Option<&[u8]> {
        self.sources[self.current?].key()
    }
    /// To be called before the value is looked at: a large one is read only then.
    pub(super) fn load(&mut self, loader: &mut Loader<'_>) -> Result<(), Error> {
        match self.current.map(|at| &mut self.sources[at].content) {
            Some(Content::Run { cursor: Some(cursor), .. }) => cursor.load(loader),
            _ => Ok(()),
        }
    }
    /// Whether the current record is that of the oldest source.
    pub(super) fn is_oldest(&self) -> bool {
        self.current.is_some_and(|at| at + 1 == self.sources.len())
    }
    pub(super) fn kind(&self) -> Kind {
        self.current.map_or(Kind::Deleted, |at| self.sources[at].kind())
    }
    pub(super) fn value(&self) -> Bytes {
        self.current.map_or_else(Bytes::new, |at| self.sources[at].value())
    }
    pub(super) fn value_slice(&self) -> &[u8] {
        self.current.map_or(&[], |at| self.sources[at].value_slice())
    }
    pub(super) fn next(&mut self, loader: &mut Loader<'_>) -> Result<(), Error> {
        self.skip(loader)?;
        self.find(loader)
    }

    /// A shortcut for [`Merge::next`] upwards: moves on through the current block of a table, before `end`,
    /// while no other source has a record or removes one, and `take` accepts them.
    pub(super) fn walk_block(&mut self, end: &[u8], take: &mut impl Walk) {
        let Some(at) = self.current.filter(|_| !self.is_reverse) else { return };
        let (newer, rest) = self.sources.split_at_mut(at);
        let [Source { content: Content::Run { cursor: Some(cursor), .. }, key, prefix, .. }, older @ ..] =
            rest
        else {
            return;
        };
        let others = newer.iter().chain(&*older).filter(|other| !other.is_done).filter_map(Source::key);
        let end = others.fold(end, |end, other| if compare(other, end).is_lt() { other } else { end });
        if !newer.iter().any(|newer| newer.may_remove_in(key, end)) {
            self.looked_at += cursor.walk_block(key, end, take);
            *prefix = key_prefix(key);
        }
    }

    /// Steps all sources that stand at the current key past it.
    fn skip(&mut self, loader: &mut Loader<'_>) -> Result<(), Error> {
        let Some(at) = self.current else { return Ok(()) };
        // Sources before `at` stand elsewhere: the newest one with the key was chosen.
        let (head, tail) = self.sources.split_at_mut(at + 1);
        let current = &mut head[at];
        for other in tail {
            if !other.is_done && other.compare(current).is_eq() {
                other.step(loader, self.is_reverse)?;
                self.looked_at += 1;
            }
        }
        self.looked_at += 1;
        current.step(loader, self.is_reverse)
    }
    /// Chooses the next record that no newer source removes.
    fn find(&mut self, loader: &mut Loader<'_>) -> Result<(), Error> {
        loop {
            let mut best: Option<usize> = None;
            for (at, source) in self.sources.iter().enumerate() {
                if source.is_done {
                    continue;
                }
                let is_better = best.is_none_or(|best| {
                    let order = source.compare(&self.sources[best]);
                    if self.is_reverse { order.is_gt() } else { order.is_lt() }
                });
                if is_better {
                    best = Some(at);
                }
            }
            self.current = best;
            let Some(at) = best else { return Ok(()) };
            let (newer, rest) = self.sources.split_at_mut(at);
            let key = rest[0].key().unwrap_or_default();
            let Some((from, to)) = newer.iter().find_map(|newer| newer.removing(key)) else { return Ok(()) };
            // Past the whole range at once: a dropped partition costs a seek, not a walk.
            let start = if self.is_reverse { Start::Before(&from) } else { Start::From(&to) };
            rest[0].seek(loader, start)?;
            self.looked_at += 1;
        }
    }
}
