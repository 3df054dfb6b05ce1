//! Reads the folder of a node that does not run, so that a recipe can prove the state which it names.
//!
//! The engine keys are those of `core/src/data/store/key.rs`.

use bytes::Bytes;
use kvorum_core::base::Reader;
use kvorum_core::lsm::{BlockCache, Db, Lookup, Options, ScanRange};
use kvorum_core::message::{Ballot, StepId, Summary};
use kvorum_core::storage::{FileStorage, Shadow};
use kvorum_core::value::{Held, Kind, RECORD_MARK, key_in};
use kvorum_tests::node::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::Path;

/// A partition and a keyspace.
pub type JournalId = (u16, u8);

/// What one owner holds of a journal.
#[derive(Debug, Clone, Copy, Default)]
pub struct Journal {
    /// The index of the last step that it has applied.
    pub applied: u64,
    /// The highest index of a step that it holds.
    pub accepted: u64,
    /// So many of the last applied steps are kept for owners that lag.
    pub kept_count: u64,
    pub is_imported: bool,
}

/// How a collection is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Form {
    pub kind: Kind,
    /// Whether each element has a record of its own.
    pub is_large: bool,
    /// Whether the last record of its key is in no table yet.
    pub is_in_log: bool,
}

/// What a folder holds.
#[derive(Debug, Default)]
pub struct Stored {
    pub format: u32,
    pub journals: BTreeMap<JournalId, Journal>,
    /// The registers of format 1, by their keys.
    pub registers: BTreeMap<JournalId, BTreeMap<Bytes, Bytes>>,
    pub forms: BTreeSet<Form>,
    pub has_checkpoint: bool,
    /// Records of the changes since that checkpoint.
    pub annotation_count: usize,
}

impl Stored {
    /// Changes nothing. It may fail if the node is only frozen, in the middle of a change of its files.
    pub fn of(node: &Node) -> Result<Stored, String> {
        Stored::read(&node.data).map_err(|error| format!("{} cannot be read: {error}", node.name))
    }
    pub fn of_all(nodes: &[Node]) -> Result<Vec<Stored>, String> {
        nodes.iter().map(Stored::of).collect()
    }
    /// All zero if the folder has nothing of it.
    pub fn journal(&self, id: JournalId) -> Journal {
        self.journals.get(&id).copied().unwrap_or_default()
    }
    /// The partitions and keyspaces of which it has strong keys, in either form.
    pub fn strong(&self) -> BTreeSet<JournalId> {
        let begun = self.journals.iter().filter(|(_, journal)| journal.applied > 0);
        begun.map(|(id, _)| id).chain(self.registers.keys()).copied().collect()
    }
    fn read(folder: &Path) -> Result<Stored, Box<dyn Error>> {
        let text = std::fs::read_to_string(folder.join("node"))?;
        let format = text.lines().next().and_then(|line| line.rsplit(' ').next()).unwrap_or_default();
        let mut stored = Stored { format: format.parse()?, ..Stored::default() };
        for shard in (0..).map(|index| folder.join(format!("shard-{index}"))).take_while(|it| it.is_dir()) {
            let (mut disk, mut cache) = (Shadow::of(FileStorage::open(shard)?), BlockCache::new(1 << 20));
            let (mut db, _) = Db::open(&mut disk, &mut cache, Options::default())?;
            let mut next = Some(Bytes::new());
            while let Some(from) = next {
                let to = Bytes::from_static(&[u8::MAX]);
                let range = ScanRange { from, to, limit: 1_024, bytes_max: u32::MAX, reverse: false };
                let page = db.scan(range).run(&disk, &mut cache)?;
                for (key, record) in &page.entries {
                    stored.note(key, record, matches!(db.get(key), Lookup::Found(_)))?;
                }
                next = page.next;
            }
        }
        Ok(stored)
    }
    fn note(&mut self, key: &Bytes, record: &Bytes, is_in_log: bool) -> Result<(), Box<dyn Error>> {
        let id = |at: usize| (u16::from_be_bytes([key[at], key[at + 1]]), key[at + 2]);
        match key[..] {
            [1, ..] if record.first() == Some(&RECORD_MARK) => {
                self.registers.entry(id(1)).or_default().insert(key.slice(8..), record.clone());
            }
            [2, ..] if key_in(&key[5..]).is_some() => {
                let held = Held::of_record(record)?;
                let form =
                    held.shape().map(|shape| Form { kind: held.kind, is_large: shape.id > 0, is_in_log });
                self.forms.extend(form);
            }
            [4, 0, ..] => {
                let reader = &mut Reader::new(record);
                let _promised = Ballot::decode(reader)?;
                let journal = self.journals.entry(id(2)).or_default();
                journal.applied = StepId::decode(reader)?.index;
                journal.is_imported = Summary::decode(reader)?.is_imported;
                let _copies = reader.u16()?;
                journal.kept_count = reader.varint()?;
            }
            [4, 1, ..] => {
                self.journals.entry(id(2)).or_default().accepted = u64::from_be_bytes(key[5..].try_into()?);
            }
            [5, 9] => self.has_checkpoint = true,
            [0xfe, ..] => self.annotation_count += 1,
            _ => {}
        }
        Ok(())
    }
}
