//! Reads the folder of a node that does not run, so that a recipe can prove the state which it names.
//!
//! The engine keys are those of `core/src/data/store/key.rs`.

use bytes::Bytes;
use kvorum_core::base::Reader;
use kvorum_core::data::peek_kept;
use kvorum_core::lsm::{BlockCache, Db, Lookup, Options, ScanRange};
use kvorum_core::message::{Ballot, Step, StepId, Summary};
use kvorum_core::ring::Topology;
use kvorum_core::storage::{FileStorage, Shadow};
use kvorum_core::value::{Held, Kind, Phase, element_in, is_flush, is_oversized, key_in};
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
    /// What sharding has made of its records.
    pub phase: Phase,
    /// How many requests its last applied step lists.
    pub listed_request_count: usize,
    /// How many requests have a record of their own.
    pub request_count: usize,
    /// Whether the step after the last applied one is applied in part.
    pub is_applying: bool,
    /// Whether its state names a copy that is under way.
    pub is_copying: bool,
    /// How many records that copy has so far.
    pub copied_count: usize,
    /// The size that its state names for them. Format 3 has not stored it.
    pub copied_bytes: u64,
    /// How many of the steps that it holds remove all records as one span.
    pub flush_count: usize,
    /// How many records are in use.
    pub record_count: usize,
    /// How many records, in use or copied, are elements of collections.
    pub element_count: usize,
}

/// A kind of record that format 3 has brought.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Structure {
    Group,
    FieldTree,
    SortedSetTree,
    ListTree,
    Chunk,
}

impl Structure {
    /// The structure to which an element of this key belongs. Of a tree, only pages below the root count.
    fn of(kind: Kind, key: &[u8]) -> Option<Structure> {
        let is_page = matches!(key, [0xff, id @ ..] if id.iter().any(|byte| *byte != 0));
        match kind {
            Kind::Stream if key.len() > 16 => Some(Structure::Group),
            Kind::Hash if is_page => Some(Structure::FieldTree),
            Kind::SortedSet if is_page => Some(Structure::SortedSetTree),
            Kind::List if is_page => Some(Structure::ListTree),
            Kind::Chunked => Some(Structure::Chunk),
            _ => None,
        }
    }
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
    /// The topology in force, if it has a file of its own.
    pub decided: Option<Topology>,
    /// Whether steps are kept for a backup.
    pub is_pinned: bool,
    /// For each string of over 16 MiB, whether the record of its key is in no table yet.
    pub long_strings: Vec<bool>,
    pub journals: BTreeMap<JournalId, Journal>,
    pub forms: BTreeSet<Form>,
    pub has_checkpoint: bool,
    /// Records of the changes since that checkpoint.
    pub annotation_count: usize,
    /// Counts records by their structure, and by whether they are in no table yet.
    pub structures: BTreeMap<(Structure, bool), usize>,
    /// How many journals have a history of their proposers.
    pub history_count: usize,
    /// The type of each large collection, and whether it has a tree, by its journal and its id there.
    pub large: BTreeMap<(JournalId, u64), (Kind, bool)>,
    /// Counts records by their journal and the number of its copy.
    record_counts: BTreeMap<(JournalId, u8), usize>,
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
    /// The partitions and keyspaces of which it has strong keys.
    pub fn strong(&self) -> BTreeSet<JournalId> {
        let begun = self.journals.iter().filter(|(_, journal)| journal.applied > 0);
        begun.map(|(id, _)| id).copied().collect()
    }

    /// The partitions that move to other owners.
    pub fn moving(&self) -> BTreeSet<u16> {
        let partitions = self.decided.iter().flat_map(|topology| (0..).zip(&topology.partitions));
        partitions.filter(|(_, state)| !state.next.is_empty()).map(|(id, _)| id).collect()
    }

    /// Its topology; the default if it has none.
    pub fn topology(&self) -> Topology {
        self.decided.clone().unwrap_or_default()
    }

    fn read(folder: &Path) -> Result<Stored, Box<dyn Error>> {
        let text = std::fs::read_to_string(folder.join("node"))?;
        let format = text.lines().next().and_then(|line| line.rsplit(' ').next()).unwrap_or_default();
        let mut stored = Stored { format: format.parse()?, ..Stored::default() };
        for shard in (0..).map(|index| folder.join(format!("shard-{index}"))).take_while(|it| it.is_dir()) {
            let (mut disk, mut cache) = (Shadow::of(FileStorage::open(shard)?), BlockCache::new(1 << 20));
            // Only shard 0 has the slots of the control plane, and the topology is in the first.
            if let [Some(bytes), ..] = peek_kept(&disk) {
                stored.decided = Some(Topology::decode(&mut Reader::new(&bytes))?);
            }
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
            [2, _, _, _, copy, ..] => {
                *self.record_counts.entry((id(1), copy)).or_default() += 1;
                if key_in(&key[5..]).is_some() {
                    self.note_key(id(1), &Held::of_record(record)?, is_in_log);
                } else if let Some((collection, element)) = element_in(&key[5..]) {
                    self.note_element(id(1), collection, element, is_in_log);
                }
            }
            [4, 0, ..] => {
                let reader = &mut Reader::new(record);
                let _promised = Ballot::decode(reader)?;
                let journal = self.journals.entry(id(2)).or_default();
                journal.applied = StepId::decode(reader)?.index;
                let summary = Summary::decode(reader)?;
                (journal.is_imported, journal.phase) = (summary.is_imported, summary.totals.phase);
                journal.listed_request_count = summary.requests.len();
                let count_of = |copy| self.record_counts.get(&(id(2), copy)).copied().unwrap_or(0);
                let (in_use, in_last_copy) = (count_of(reader.u8()?), count_of(reader.u8()?));
                journal.kept_count = reader.varint()?;
                let _kept_bytes = reader.varint()?;
                (journal.record_count, journal.is_copying) = (in_use, reader.remaining() > 0);
                journal.copied_count = if journal.is_copying { in_last_copy } else { 0 };
                if journal.is_copying {
                    journal.copied_bytes = copied_bytes(reader)?;
                }
            }
            [4, 1, ..] if key[5..] == [0; 8] => self.journals.entry(id(2)).or_default().is_applying = true,
            [4, 1, ..] => {
                let reader = &mut Reader::new(record);
                let _accepted_under = Ballot::decode(reader)?;
                let step = Step::decode(record.slice(record.len() - reader.remaining()..))?;
                let journal = self.journals.entry(id(2)).or_default();
                journal.accepted = u64::from_be_bytes(key[5..].try_into()?);
                journal.flush_count += usize::from(is_flush(&step.removed));
            }
            [4, 2, ..] => self.history_count += 1,
            [4, 3, ..] => self.journals.entry(id(2)).or_default().request_count += 1,
            [5, 9] => self.has_checkpoint = true,
            [5, 11] => self.is_pinned = true,
            [0xfe, ..] => self.annotation_count += 1,
            _ => {}
        }
        Ok(())
    }

    fn note_key(&mut self, journal: JournalId, held: &Held, is_in_log: bool) {
        let Some(shape) = held.shape() else { return };
        if held.kind != Kind::Chunked {
            self.forms.insert(Form { kind: held.kind, is_large: shape.id > 0, is_in_log });
        } else if is_oversized(shape.length) {
            self.long_strings.push(is_in_log);
        }
        if shape.id > 0 {
            self.large.insert((journal, shape.id), (held.kind, false));
        }
    }

    fn note_element(&mut self, journal: JournalId, collection: u64, key: &[u8], is_in_log: bool) {
        self.journals.entry(journal).or_default().element_count += 1;
        let Some((kind, has_tree)) = self.large.get_mut(&(journal, collection)) else { return };
        *has_tree |= *kind != Kind::Stream && key.starts_with(&[0xff]);
        if let Some(structure) = Structure::of(*kind, key) {
            *self.structures.entry((structure, is_in_log)).or_default() += 1;
        }
    }
}

/// Reads the part of a journal's state about a copy under way. Returns 0 if that names no size.
fn copied_bytes(reader: &mut Reader<'_>) -> Result<u64, Box<dyn Error>> {
    let _heading = (StepId::decode(reader)?, Summary::decode(reader)?, StepId::decode(reader)?);
    if reader.remaining() > 0 {
        let _cursor = reader.owned()?;
    }
    Ok(if reader.remaining() > 0 { reader.varint()? } else { 0 })
}

/// Counts the puts in the log of shard 0 that refer to a step for their value. The engine resolves them when
/// it opens, so this looks for the bytes of `core/src/lsm/batch.rs`.
pub fn reference_count(node: &Node) -> usize {
    let is_reference = |bytes: &&[u8]| match **bytes {
        [10, key_len @ 5..128, value_len @ 13..32, 2, high, low, keyspace, ..] => {
            bytes[usize::from(3 + key_len + value_len - 13)..].starts_with(&[4, 1, high, low, keyspace])
        }
        _ => false,
    };
    let files = std::fs::read_dir(node.data.join("shard-0")).expect("it has a shard").flatten();
    let logs = files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "wal"));
    let logs = logs.map(|path| std::fs::read(path).expect("the log can be read"));
    logs.map(|log| log.windows(3 + 128 + 32).filter(is_reference).count()).sum()
}
