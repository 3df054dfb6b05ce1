//! Temporary files for the collector, in the compressed blocks of a backup. A strong partition may not fit in memory, so
//! the collector writes its records out in sorted *runs*, and merges them at the end. Run 0 has the records as an owner
//! sent them, and later runs have what was changed meanwhile.

use super::spool::Spool;
use crate::api::backup::keys::{KeysWriter, Seal, read_block};
use kvorum_core::backup::{Entry, JOURNAL_MEMORY_BYTES, Record};
use kvorum_core::base::KeyspaceId;
use std::path::Path;

/// The least size of a file of run 0. Any other run has one file.
const PAGES_FILE_BYTES: u64 = 4 << 20;
/// A record has no keyspace, so that field of its entry says whether it is a deletion.
const PRESENT: KeyspaceId = KeyspaceId(0);
const DELETED: KeyspaceId = KeyspaceId(1);

pub struct Runs<'a> {
    /// Where the temporary files go.
    folder: &'a Path,
    /// Each with how far it has been read.
    runs: Vec<(KeysWriter<Spool<'a>>, Seal)>,
}

impl<'a> Runs<'a> {
    pub fn new(folder: &'a Path) -> Runs<'a> {
        Runs { folder, runs: Vec::new() }
    }

    pub fn write(&mut self, run: usize, records: Vec<Record>) -> Result<(), String> {
        if run == self.runs.len() {
            let spool = match run {
                0 => Spool::new(self.folder, JOURNAL_MEMORY_BYTES, PAGES_FILE_BYTES),
                _ => Spool::new(self.folder, 0, u64::MAX),
            };
            self.runs.push((KeysWriter::new(spool), Seal::default()));
        }
        for (key, record) in records {
            let keyspace = if record.is_some() { PRESENT } else { DELETED };
            let entry = Entry { keyspace, key, stored: record.unwrap_or_default() };
            self.runs[run].0.push(&entry).map_err(cannot_keep(self.folder))?;
        }
        Ok(())
    }

    /// Returns the next block of a run.
    pub fn read(&mut self, run: usize) -> Result<Vec<Record>, String> {
        let (writer, read) = &mut self.runs[run];
        if *read == Seal::default() {
            writer.end_block().and_then(|_| writer.out.rewind()).map_err(cannot_keep(self.folder))?;
        }
        let entries = read_block(&mut writer.out, read)?.into_iter();
        Ok(entries.map(|entry| (entry.key, (entry.keyspace == PRESENT).then_some(entry.stored))).collect())
    }

    pub fn clear(&mut self) {
        self.runs.clear();
    }
}

fn cannot_keep(folder: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("cannot use a temporary file in {}: {error}", folder.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_returns_its_records_and_deletions_in_order() {
        let record = |number: u32| {
            (
                number.to_be_bytes().to_vec().into(),
                (!number.is_multiple_of(3)).then(|| vec![7; number as usize % 900].into()),
            )
        };
        let (records, folder): (Vec<Record>, _) =
            ((0..3_000).map(record).collect(), tempfile::tempdir().unwrap());
        let mut runs = Runs::new(folder.path());
        for portion in records.chunks(700) {
            (0..2).for_each(|run| runs.write(run, portion.to_vec()).unwrap());
        }
        for run in [1, 0] {
            let mut read = Vec::new();
            while read.len() < records.len() {
                read.extend(runs.read(run).unwrap());
            }
            assert!(read == records, "run {run}");
        }
    }
}
