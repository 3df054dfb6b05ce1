//! What the collector asks members, what they answer, and the bytes of the answers.
//!
//! An answer is [`MARK`], then 0 and its content, or 1 and the reason why there is none. The reason is in the body so
//! that it survives the node that relays the answer. These bytes are released: add, never change.

use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, Writer};
use crate::data::{BackupKey, BackupRange, JournalId};
use crate::message::{Head, JournalPage, StepId};
use crate::ring::{Libraries, Settings, Topology};
use crate::version::Hlc;
use alloc::{boxed::Box, format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;
use serde::Deserialize;

/// Begins every answer, and names the format.
const MARK: &[u8] = b"kvorum backup 1\n";

/// What a member is asked for.
#[derive(Debug, Clone)]
pub enum Query {
    /// What it knows of its cluster.
    Survey,
    /// A page of its copies or of its hints.
    Page(PageQuery),
    /// Records or steps of a journal.
    Journal(JournalQuery),
}

/// The answer to the [`Query`] of the same name.
#[derive(Debug, Clone)]
#[allow(missing_docs)]
pub enum Answer {
    Survey(Box<Survey>),
    Page(Page),
    /// `None` if the member has nothing that continues what was read.
    Journal(Option<JournalPage>),
}

/// The reason for an answer that belongs to another kind of query.
pub(super) const WRONG_ANSWER: &str = "it has answered another question";

/// A place in a partition: a keyspace and a hash. Pages begin and end at one, because a key may be too long for a URL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Cursor(pub u64);

impl Cursor {
    /// Behind all keys.
    pub const END: Cursor = Cursor(1 << 40);

    /// The last place.
    pub const LAST: Cursor = Cursor((1 << 40) - 1);

    /// The place of a key.
    pub fn of(key: &BackupKey) -> Cursor {
        Cursor(u64::from(key.keyspace.0) << 32 | u64::from(key.hash))
    }

    /// The first possible key at this place.
    pub fn first_key(self) -> BackupKey {
        BackupKey { keyspace: KeyspaceId((self.0 >> 32) as u8), hash: self.0 as u32, key: Bytes::new() }
    }
}

/// Which page is wanted.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct PageQuery {
    /// The number of the member's data folder. Any other node at its address refuses.
    pub store: u64,
    /// Of which partition.
    pub partition: u16,
    /// The member's hints for this target, instead of its own copies.
    pub hints_for: Option<u16>,
    /// Where the page begins.
    pub from: Cursor,
    /// The asker reads journals. One of format 1 does not.
    #[serde(default)]
    pub journals: bool,
}

/// Which page of a journal is wanted: see [`crate::message::JournalWord::Fetch`].
#[derive(Debug, Clone)]
pub struct JournalQuery {
    /// As in [`PageQuery`].
    pub store: u64,
    /// Of which journal.
    pub journal: JournalId,
    /// The last step that the asker has. The member keeps the later ones for a while.
    pub from: StepId,
    /// The first record key, if records are wanted instead of steps.
    pub cursor: Option<Bytes>,
}

/// What a member knows of its cluster.
#[derive(Debug, Clone)]
pub struct Survey {
    /// The number of its data folder.
    pub store: u64,
    /// Its wall clock, in Unix milliseconds.
    pub now_ms: u64,
    /// Where it has hints.
    pub hinted: Vec<BackupRange>,
    /// The newest topology that it knows. Only what a backup keeps of it travels: its base, the single and the sharded
    /// keyspaces, the settings and the libraries.
    pub topology: Topology,
    /// Partitions that may lack acknowledged writes.
    pub at_risk: Vec<PartitionId>,
    /// Members that have lost their data, while that loss is not accepted.
    pub lost: Vec<MemberId>,
}

/// All copies that a member stores between two cursors.
#[derive(Debug, Clone)]
pub struct Page {
    /// When the owners of the partition last changed, as far as the member knows.
    pub since: Epoch,
    /// The time through which the partition is repaired. Tombstones up to then may be gone.
    pub through: Hlc,
    /// Where the next page begins.
    pub next: Cursor,
    /// Keys with their stored bytes.
    pub copies: Vec<(BackupKey, Bytes)>,
    /// How far the journals of the partition went, if they were asked for and serve its strong keys.
    pub heads: Vec<(KeyspaceId, Head)>,
}

impl Answer {
    /// Returns the bytes of an answer, or of the reason why there is none.
    pub fn encode(answer: &Result<Answer, String>) -> Vec<u8> {
        let mut bytes = MARK.to_vec();
        let w = &mut Writer(&mut bytes);
        w.u8(u8::from(answer.is_err()));
        match answer {
            Ok(Answer::Survey(survey)) => survey.encode(w),
            Ok(Answer::Page(page)) => page.encode(w),
            Ok(Answer::Journal(page)) => page.iter().for_each(|page| page.encode(w)),
            Err(why) => w.raw(why.as_bytes()),
        }
        bytes
    }

    /// Reads the answer to a query from bytes that may be anything.
    pub fn decode(query: &Query, bytes: &Bytes) -> Result<Answer, String> {
        match bytes.strip_prefix(MARK) {
            Some([0, body @ ..]) => {
                let mut r = Reader::within(Some(bytes), body);
                let answer = match query {
                    Query::Survey => Survey::decode(&mut r).map(|survey| Answer::Survey(survey.into())),
                    Query::Page(_) => Page::decode(&mut r).map(Answer::Page),
                    Query::Journal(_) if body.is_empty() => Ok(Answer::Journal(None)),
                    Query::Journal(_) => JournalPage::decode(&mut r).map(|page| Answer::Journal(Some(page))),
                };
                let answer = answer.and_then(|answer| r.finish().map(|()| answer));
                answer.map_err(|error| format!("the node's answer cannot be read: {error}"))
            }
            Some([1, why @ ..]) => Err(String::from_utf8_lossy(why).into_owned()),
            _ => Err("the node does not run a version of Kvorum that this command can back up".into()),
        }
    }

    pub(super) fn into_survey(self) -> Result<Box<Survey>, String> {
        if let Answer::Survey(survey) = self { Ok(survey) } else { Err(WRONG_ANSWER.into()) }
    }
}

impl Survey {
    fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.store);
        w.u64(self.now_ms);
        w.varint(self.hinted.len() as u64);
        for range in &self.hinted {
            w.u16(range.partition.0);
            w.u16(range.hints_for.map_or(0, |target| target.0));
        }
        self.topology.encode_base(w.0);
        let Topology { single, ref settings, ref libraries, .. } = self.topology;
        let spread = self.topology.spread & !single;
        w.u16(single);
        w.varint(self.at_risk.len() as u64);
        self.at_risk.iter().for_each(|partition| w.u16(partition.0));
        w.varint(self.lost.len() as u64);
        self.lost.iter().for_each(|member| w.u16(member.0));
        settings.encode_whole(w);
        w.u16(spread);
        if !libraries.all().is_empty() {
            libraries.encode(w);
        }
    }

    fn decode(r: &mut Reader<'_>) -> Result<Survey, DecodeError> {
        let (store, now_ms, mut hinted) = (r.u64()?, r.u64()?, Vec::new());
        for _ in 0..r.count(4)? {
            hinted
                .push(BackupRange { partition: PartitionId(r.u16()?), hints_for: Some(MemberId(r.u16()?)) });
        }
        let topology = Topology::decode(r)?;
        // A node of format 5 leaves out the last fields if they are empty.
        let single = if r.remaining() > 0 { r.u16()? } else { 0 };
        let (mut at_risk, mut lost) = (Vec::new(), Vec::new());
        if r.remaining() > 0 {
            for _ in 0..r.count(2)? {
                at_risk.push(PartitionId(r.u16()?));
            }
            for _ in 0..r.count(2)? {
                lost.push(MemberId(r.u16()?));
            }
        }
        let settings = if r.remaining() > 0 { Settings::decode(r)? } else { Settings::default() };
        let spread = if r.remaining() > 0 { r.u16()? } else { 0 };
        let libraries = if r.remaining() > 0 { Arc::new(Libraries::decode(r)?) } else { Arc::default() };
        let topology = Topology { single, spread, settings, libraries, ..topology };
        Ok(Survey { store, now_ms, hinted, topology, at_risk, lost })
    }
}

impl Page {
    fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.since.0);
        w.u64(self.through.0);
        w.u64(self.next.0);
        w.varint(self.copies.len() as u64);
        for (key, stored) in &self.copies {
            w.u8(key.keyspace.0);
            w.u32(key.hash);
            w.bytes(&key.key);
            w.bytes(stored);
        }
        for (keyspace, head) in &self.heads {
            w.u8(keyspace.0);
            head.encode(w);
        }
    }

    fn decode(r: &mut Reader<'_>) -> Result<Page, DecodeError> {
        let (since, through, next) = (Epoch(r.u64()?), Hlc(r.u64()?), Cursor(r.u64()?));
        let mut copies = Vec::new();
        for _ in 0..r.count(7)? {
            let key = BackupKey { keyspace: KeyspaceId(r.u8()?), hash: r.u32()?, key: r.owned()? };
            copies.push((key, r.owned()?));
        }
        let mut heads = Vec::new();
        while r.remaining() > 0 {
            heads.push((KeyspaceId(r.u8()?), Head::decode(r)?));
        }
        Ok(Page { since, through, next, copies, heads })
    }
}
