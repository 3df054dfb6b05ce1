//! The records of a journal while a backup reads it: pages in the order of their keys, and above them what steps have changed meanwhile.
//! Both move to temporary files when they grow, so neither the size of a journal nor the load on it decides the memory that is needed.

use super::spool::Spool;
use crate::api::backup::keys::{Entry, KeysWriter, Seal, read_block};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::value::Span;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::path::Path;

/// What a change takes in memory beside its bytes.
const CHANGE_BYTES: usize = 128;
/// The least size of a file of pages. A run of changes has one file.
const PAGES_FILE_BYTES: u64 = 4 << 20;
/// An entry of a run has no keyspace, so that field says whether it is a deletion.
const PRESENT: KeyspaceId = KeyspaceId(0);
const DELETED: KeyspaceId = KeyspaceId(1);

/// Records and deletions in the order of their keys.
type Run<'a> = KeysWriter<Spool<'a>>;

/// See the module.
pub struct Overlay<'a> {
    /// Of the temporary files.
    folder: &'a Path,
    /// The pages, and then changes that were moved out of memory, oldest first.
    runs: Vec<Run<'a>>,
    /// The newest changes; `None` deletes.
    changes: BTreeMap<Bytes, Option<Bytes>>,
    change_bytes: usize,
    /// Each hides its records in so many of the first runs.
    removed: Vec<(Span, usize)>,
    memory_bytes_max: usize,
}

impl<'a> Overlay<'a> {
    /// One that keeps about so many bytes of pages in memory, and as many of changes.
    pub fn new(folder: &'a Path, memory_bytes_max: usize) -> Overlay<'a> {
        let runs = vec![KeysWriter::new(Spool::new(folder, memory_bytes_max, PAGES_FILE_BYTES))];
        Overlay {
            folder,
            runs,
            changes: BTreeMap::new(),
            change_bytes: 0,
            removed: Vec::new(),
            memory_bytes_max,
        }
    }
    /// Adds a record of a page. Its key is above those of the earlier ones. All changes count as later, also those that came before it.
    pub fn push_page_record(&mut self, key: Bytes, record: Bytes) -> Result<(), String> {
        self.runs[0].push(&Entry { keyspace: PRESENT, key, stored: record }).map_err(cannot_keep(self.folder))
    }
    /// Deletes the records of a span.
    pub fn remove(&mut self, span: &Span) {
        while let Some(key) =
            self.changes.range::<Bytes, _>(&span.from..&span.to).next().map(|(key, _)| key.clone())
        {
            self.change_bytes -= bytes_of(&key, self.changes.remove(&key).flatten().as_deref());
        }
        // A copy, for a slice would keep its whole step in memory.
        self.removed.push((Span::new(&span.from, &span.to), self.runs.len()));
    }
    /// Writes or deletes one record.
    pub fn change(&mut self, key: &[u8], record: Option<&[u8]>) -> Result<(), String> {
        self.change_bytes += bytes_of(key, record);
        let old = self.changes.insert(Bytes::copy_from_slice(key), record.map(Bytes::copy_from_slice));
        self.change_bytes -= old.map_or(0, |old| bytes_of(key, old.as_deref()));
        if self.change_bytes > self.memory_bytes_max { self.end_run(0) } else { Ok(()) }
    }
    fn end_run(&mut self, memory_bytes_max: usize) -> Result<(), String> {
        let mut run = KeysWriter::new(Spool::new(self.folder, memory_bytes_max, u64::MAX));
        for (key, record) in std::mem::take(&mut self.changes) {
            let keyspace = if record.is_some() { PRESENT } else { DELETED };
            run.push(&Entry { keyspace, key, stored: record.unwrap_or_default() })
                .map_err(cannot_keep(self.folder))?;
        }
        run.end_block().map_err(cannot_keep(self.folder))?;
        self.runs.push(run);
        self.change_bytes = 0;
        Ok(())
    }
    /// Calls `visit` with each record key and its record, in the order of the keys.
    pub fn for_each(
        mut self,
        visit: &mut dyn FnMut(&Bytes, &Bytes) -> Result<(), String>,
    ) -> Result<(), String> {
        self.end_run(self.memory_bytes_max)?;
        let runs = self.runs.into_iter().map(RunReader::of).collect::<Result<Vec<_>, _>>();
        let mut runs = runs.map_err(cannot_keep(self.folder))?;
        // The least key comes first, and of equal ones that of the newest run.
        let mut heads = BinaryHeap::new();
        for (index, run) in runs.iter_mut().enumerate() {
            heads.extend(run.next()?.map(|(key, record)| (Reverse(key), index, record)));
        }
        self.removed.sort_by(|one, other| other.0.from.cmp(&one.0.from));
        // The spans that have begun, with the one that hides most runs on top.
        let (mut begun, mut last) = (BinaryHeap::new(), None);
        while let Some((Reverse(key), index, record)) = heads.pop() {
            heads.extend(runs[index].next()?.map(|(key, record)| (Reverse(key), index, record)));
            while let Some((span, run_count)) = self.removed.pop_if(|(span, _)| span.from <= key) {
                begun.push((run_count, span.to));
            }
            while begun.peek().is_some_and(|(_, to)| *to <= key) {
                begun.pop();
            }
            let is_hidden =
                last.as_ref() == Some(&key) || begun.peek().is_some_and(|(run_count, _)| index < *run_count);
            if let Some(record) = record.filter(|_| !is_hidden) {
                visit(&key, &record)?;
            }
            last = Some(key);
        }
        Ok(())
    }
}

/// Reads a run block by block.
struct RunReader<'a> {
    file: Spool<'a>,
    read: Seal,
    end: Seal,
    block: std::vec::IntoIter<Entry>,
}

impl RunReader<'_> {
    fn of(mut run: Run<'_>) -> std::io::Result<RunReader<'_>> {
        let end = run.end_block()?;
        run.out.rewind()?;
        Ok(RunReader { file: run.out, read: Seal::default(), end, block: Default::default() })
    }
    fn next(&mut self) -> Result<Option<(Bytes, Option<Bytes>)>, String> {
        if self.block.len() == 0 && self.read != self.end {
            self.block = read_block(&mut self.file, &mut self.read)?.into_iter();
        }
        Ok(self.block.next().map(|entry| (entry.key, (entry.keyspace == PRESENT).then_some(entry.stored))))
    }
}

fn bytes_of(key: &[u8], record: Option<&[u8]>) -> usize {
    CHANGE_BYTES + key.len() + record.map_or(0, <[u8]>::len)
}

fn cannot_keep(folder: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("cannot use a temporary file in {}: {error}", folder.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn it_holds_what_a_plain_map_holds_however_little_memory_it_has(
            memory_bytes_max in 0..4_000usize,
            changes in proptest::collection::vec((0..40u8, 0..20u8), 0..80),
        ) {
            let one = |byte: u8| Bytes::from(vec![byte]);
            let mut plain: BTreeMap<Bytes, Bytes> = (0..20).map(|key| (one(2 * key), one(0))).collect();
            let folder = std::env::temp_dir();
            let (pages, mut overlay) = (plain.clone(), Overlay::new(&folder, memory_bytes_max));
            for (value, (key, what)) in (1..).zip(changes) {
                match what {
                    0..12 => {
                        overlay.change(&[key], Some(&[value])).unwrap();
                        plain.insert(one(key), one(value));
                    }
                    12..17 => {
                        overlay.change(&[key], None).unwrap();
                        plain.remove(&one(key));
                    }
                    _ => {
                        let span = Span::new(&[key], &[key + 4 * (what - 16)]);
                        overlay.remove(&span);
                        plain.retain(|key, _| !span.contains(key));
                    }
                }
            }
            pages.into_iter().for_each(|(key, record)| overlay.push_page_record(key, record).unwrap());
            let mut found = Vec::new();
            let mut collect = |key: &Bytes, record: &Bytes| {
                found.push((key.clone(), record.clone()));
                Ok(())
            };
            overlay.for_each(&mut collect).unwrap();
            assert_eq!(found, Vec::from_iter(plain));
        }
    }
}
