//! What `kvorum backup` asks members, and the bytes of their answers.
//!
//! An answer is [`MARK`], then 0 and a [`Survey`] or [`Page`], or 1 and the reason why there is none. The reason is in the
//! body so that it survives the node that relays the answer.

use bytes::Bytes;
use kvorum_core::base::{DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, Writer};
use kvorum_core::data::{BackupKey, BackupRange};
use kvorum_core::message::{Head, JournalPage};
use kvorum_core::ring::{Settings, Topology};
use kvorum_core::version::Hlc;
use serde::Deserialize;

/// Begins every answer, and names the format.
pub const MARK: &[u8] = b"kvorum backup 1\n";

/// A place in a partition: a keyspace and a hash. Pages begin and end at one, because a key may be too long for a URL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Cursor(u64);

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

/// Which page of a journal is wanted: see [`kvorum_core::message::JournalWord::Fetch`].
#[derive(Debug, Clone, Deserialize)]
pub struct JournalQuery {
    /// As in [`PageQuery`].
    pub store: u64,
    /// Of which partition.
    pub partition: u16,
    /// Of which keyspace.
    pub keyspace: u8,
    /// The encoded step, in hexadecimal digits.
    pub from: String,
    /// Likewise, if records are wanted.
    pub cursor: Option<String>,
}

impl JournalQuery {
    /// The path and query that ask for it.
    pub fn path(&self) -> String {
        let JournalQuery { store, partition, keyspace, from, cursor } = self;
        let cursor = cursor.as_ref().map_or_else(String::new, |cursor| format!("&cursor={cursor}"));
        format!("/backup/journal?store={store}&partition={partition}&keyspace={keyspace}&from={from}{cursor}")
    }
}

impl PageQuery {
    /// The path and query that ask for it.
    pub fn path(&self) -> String {
        let PageQuery { store, partition, hints_for, from: Cursor(from), journals } = self;
        let hints = hints_for.map_or_else(String::new, |target| format!("&hints_for={target}"));
        format!("/backup/page?store={store}&partition={partition}&from={from}&journals={journals}{hints}")
    }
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
    /// The newest topology that it knows.
    pub topology: Topology,
    /// See [`kvorum_core::ring::Extension::single`].
    pub single: u16,
    /// Those of the same decision.
    pub settings: Settings,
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

/// The content of an answer.
pub trait Body: Sized {
    /// Appends its bytes.
    fn encode(&self, w: &mut Writer<'_>);
    /// Reads bytes that may be anything.
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError>;
}

/// The bytes of an answer.
pub fn encode<T: Body>(answer: Result<T, String>) -> Vec<u8> {
    let mut bytes = MARK.to_vec();
    let mut w = Writer(&mut bytes);
    w.u8(u8::from(answer.is_err()));
    match answer {
        Ok(body) => body.encode(&mut w),
        Err(why) => w.raw(why.as_bytes()),
    }
    bytes
}

/// Reads what [`encode`] wrote.
pub fn decode<T: Body>(bytes: &Bytes) -> Result<T, String> {
    match bytes.strip_prefix(MARK) {
        Some([0, body @ ..]) => {
            let mut r = Reader::within(Some(bytes), body);
            let body = T::decode(&mut r).and_then(|body| r.finish().map(|()| body));
            body.map_err(|error| format!("the node's answer cannot be read: {error}"))
        }
        Some([1, why @ ..]) => Err(String::from_utf8_lossy(why).into_owned()),
        _ => Err("the node does not run a version of Kvorum that this command can back up".into()),
    }
}

impl Body for Survey {
    fn encode(&self, w: &mut Writer<'_>) {
        w.u64(self.store);
        w.u64(self.now_ms);
        w.varint(self.hinted.len() as u64);
        for range in &self.hinted {
            w.u16(range.partition.0);
            w.u16(range.hints_for.map_or(0, |target| target.0));
        }
        self.topology.encode(w.0);
        // A released command refuses the longer answer. It would call its backup complete.
        let has_settings = self.settings != Settings::default();
        let has_lists = has_settings || !self.at_risk.is_empty() || !self.lost.is_empty();
        if self.single != 0 || has_lists {
            w.u16(self.single);
        }
        if has_lists {
            w.varint(self.at_risk.len() as u64);
            self.at_risk.iter().for_each(|partition| w.u16(partition.0));
            w.varint(self.lost.len() as u64);
            self.lost.iter().for_each(|member| w.u16(member.0));
        }
        if has_settings {
            self.settings.encode(w);
        }
    }
    fn decode(r: &mut Reader<'_>) -> Result<Survey, DecodeError> {
        let (store, now_ms, mut hinted) = (r.u64()?, r.u64()?, Vec::new());
        for _ in 0..r.count(4)? {
            hinted
                .push(BackupRange { partition: PartitionId(r.u16()?), hints_for: Some(MemberId(r.u16()?)) });
        }
        let topology = Topology::decode(r)?;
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
        Ok(Survey { store, now_ms, hinted, topology, single, settings, at_risk, lost })
    }
}

impl Body for Page {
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

/// A page of a journal, or nothing.
impl Body for Option<JournalPage> {
    fn encode(&self, w: &mut Writer<'_>) {
        self.iter().for_each(|page| page.encode(w));
    }
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        (r.remaining() > 0).then(|| JournalPage::decode(r)).transpose()
    }
}
