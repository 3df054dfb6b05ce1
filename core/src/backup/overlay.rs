//! The records of a journal while a backup reads it: pages in the order of their keys, and above them what steps have
//! changed meanwhile. The pages go to a run of the driver, and so do the changes when they grow. So neither the size
//! of a journal nor the load on it decides the memory that is needed.

use super::io::{Output, Outputs, Record};
use crate::base::{BTreeMap, Order};
use crate::value::Span;
use alloc::collections::{BinaryHeap, btree_map};
use alloc::vec::{self, Vec};
use bytes::Bytes;
use core::cmp::Reverse;

/// What a change takes in memory beside its bytes.
const CHANGE_BYTES: usize = 128;
/// Changes go to their run in portions of this many, so that they are not in memory twice.
const PORTION_COUNT: usize = 1_024;

pub struct Overlay {
    /// How many records each run has. The first has the pages, and the others have changes, oldest first.
    run_lengths: Vec<u64>,
    /// The newest changes; `None` deletes.
    changes: BTreeMap<Bytes, Option<Bytes>>,
    change_bytes: usize,
    /// Deleted spans, each with the number of runs that are older than its deletion.
    removed: Vec<(Span, usize)>,
    change_bytes_max: usize,
}

impl Overlay {
    /// Makes one that keeps up to `change_bytes_max` of changes in memory.
    pub fn new(change_bytes_max: usize) -> Overlay {
        let (changes, removed) = Default::default();
        Overlay { run_lengths: alloc::vec![0], changes, change_bytes: 0, removed, change_bytes_max }
    }

    /// Adds a page, whose keys are above those of the earlier ones. All changes count as later than any page.
    pub fn push_page(&mut self, records: Vec<Record>, out: &mut Outputs) {
        self.run_lengths[0] += records.len() as u64;
        out.push_back(Output::WriteRun(0, records));
    }

    /// Deletes the records of a span.
    pub fn remove(&mut self, span: &Span) {
        while let Some(key) =
            self.changes.range::<Bytes, _>(&span.from..&span.to).next().map(|(key, _)| key.clone())
        {
            self.change_bytes -= bytes_of(&key, self.changes.remove(&key).flatten().as_deref());
        }
        // A copy, because a slice would keep its whole step in memory.
        self.removed.push((Span::new(&span.from, &span.to), self.run_lengths.len()));
    }

    /// Writes or deletes one record.
    pub fn change(&mut self, key: &[u8], record: Option<&[u8]>, out: &mut Outputs) {
        self.change_bytes += bytes_of(key, record);
        let old = self.changes.insert(Bytes::copy_from_slice(key), record.map(Bytes::copy_from_slice));
        self.change_bytes -= old.map_or(0, |old| bytes_of(key, old.as_deref()));
        if self.change_bytes > self.change_bytes_max {
            let (run, mut changes) = (self.run_lengths.len(), core::mem::take(&mut self.changes).into_iter());
            self.run_lengths.push(changes.len() as u64);
            self.change_bytes = 0;
            while changes.len() > 0 {
                out.push_back(Output::WriteRun(run, changes.by_ref().take(PORTION_COUNT).collect()));
            }
        }
    }

    /// Ends the writing.
    pub fn into_merge(mut self) -> Merge {
        self.removed.order_by(|one, other| other.0.from.cmp(&one.0.from));
        Merge {
            advancing: (0..=self.run_lengths.len()).collect(),
            runs: self.run_lengths.into_iter().map(|length| (length, Vec::new().into_iter())).collect(),
            changes: self.changes.into_iter(),
            heads: BinaryHeap::new(),
            removed: self.removed,
            begun: BinaryHeap::new(),
            last: None,
        }
    }
}

/// Yields the newest record of each key, in the order of the keys.
pub struct Merge {
    /// For each run: how many records the driver still has, and those that it has handed in.
    runs: Vec<(u64, vec::IntoIter<Record>)>,
    /// The changes that stayed in memory. They count as the newest run.
    changes: btree_map::IntoIter<Bytes, Option<Bytes>>,
    /// The runs whose next record is not among the heads yet.
    advancing: Vec<usize>,
    /// The least key is on top, and of equal ones that of the newest run.
    heads: BinaryHeap<(Reverse<Bytes>, usize, Option<Bytes>)>,
    /// The deleted spans that have not begun, with the first at the end.
    removed: Vec<(Span, usize)>,
    /// The ends of the spans that have begun, with the one that hides most runs on top.
    begun: BinaryHeap<(usize, Bytes)>,
    last: Option<Bytes>,
}

pub enum Merged {
    Record(Bytes, Bytes),
    /// It needs further records of this run.
    Needs(usize),
    End,
}

impl Merge {
    /// Takes records of the run that it needs.
    pub fn on_records(&mut self, records: Vec<Record>) {
        if let Some((left, block)) = self.advancing.last().and_then(|run| self.runs.get_mut(*run)) {
            (*left, *block) = (left.saturating_sub(records.len() as u64), records.into_iter());
        }
    }

    pub fn next(&mut self) -> Merged {
        loop {
            while let Some(&run) = self.advancing.last() {
                let next = match self.runs.get_mut(run) {
                    Some((1.., block)) if block.len() == 0 => return Merged::Needs(run),
                    Some((_, block)) => block.next(),
                    None => self.changes.next(),
                };
                if let Some((key, record)) = next {
                    self.heads.push((Reverse(key), run, record));
                }
                self.advancing.pop();
            }
            let Some((Reverse(key), run, record)) = self.heads.pop() else { return Merged::End };
            self.advancing.push(run);
            while let Some((span, run_count)) = self.removed.pop_if(|(span, _)| span.from <= key) {
                self.begun.push((run_count, span.to));
            }
            while self.begun.peek().is_some_and(|(_, to)| *to <= key) {
                self.begun.pop();
            }
            let is_replaced = self.last.replace(key.clone()).is_some_and(|last| last == key);
            let is_removed = self.begun.peek().is_some_and(|(run_count, _)| run < *run_count);
            if let Some(record) = record.filter(|_| !is_replaced && !is_removed) {
                return Merged::Record(key, record);
            }
        }
    }
}

fn bytes_of(key: &[u8], record: Option<&[u8]>) -> usize {
    CHANGE_BYTES + key.len() + record.map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Random;
    use alloc::collections::VecDeque;

    #[test]
    fn it_holds_what_a_plain_map_holds_however_little_memory_it_has() {
        let (mut random, one) = (Random::named(1, "overlay"), |byte: u8| Bytes::from(alloc::vec![byte]));
        for _ in 0..1_000 {
            let mut plain: BTreeMap<Bytes, Bytes> = (0..20).map(|key| (one(2 * key), one(0))).collect();
            let page = plain.iter().map(|(key, record)| (key.clone(), Some(record.clone()))).collect();
            let (mut overlay, mut out) = (Overlay::new(random.below(4_000) as usize), Outputs::new());
            for value in 1..random.below(80) as u8 {
                let key = random.below(40) as u8;
                match random.below(20) as u8 {
                    0..12 => {
                        overlay.change(&[key], Some(&[value]), &mut out);
                        plain.insert(one(key), one(value));
                    }
                    12..17 => {
                        overlay.change(&[key], None, &mut out);
                        plain.remove(&one(key));
                    }
                    what => {
                        let span = Span::new(&[key], &[key + 4 * (what - 16)]);
                        overlay.remove(&span);
                        plain.retain(|key, _| !span.contains(key));
                    }
                }
            }
            overlay.push_page(page, &mut out);
            let mut runs = BTreeMap::<usize, VecDeque<Record>>::new();
            for output in out {
                let Output::WriteRun(run, records) = output else { panic!("it only writes runs") };
                runs.entry(run).or_default().extend(records);
            }
            let (mut merge, mut found) = (overlay.into_merge(), Vec::new());
            loop {
                match merge.next() {
                    Merged::Record(key, record) => found.push((key, record)),
                    Merged::Needs(run) => {
                        let run = runs.get_mut(&run).unwrap();
                        merge.on_records(run.drain(..1 + random.below(run.len() as u64) as usize).collect());
                    }
                    Merged::End => break,
                }
            }
            assert_eq!(found, Vec::from_iter(plain));
        }
    }
}
