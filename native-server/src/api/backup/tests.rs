//! A backup reads back what was written, and any damage to its files is noticed.

use super::*;
use bytes::Bytes;
use kvorum_core::base::{DecodeError, Epoch, KeyspaceId, MemberId, checksum};
use kvorum_core::data::JournalBackup;
use kvorum_core::ring::{Keyspace, Member, Mode, PartitionState, Topology, partition_of_key};
use kvorum_core::value::{Call, Draft, NoRecords, Time, Totals};
use kvorum_core::version::{Actor, Body, Cell, Dot, Hlc, Sibling, Stamp};
use std::fs;
use std::path::Path;

/// Five members, named by their numbers. The first three own everything.
fn topology() -> Topology {
    let state =
        PartitionState { owners: (0..3).map(MemberId).collect(), since: Epoch(1), ..Default::default() };
    let available = Keyspace { id: KeyspaceId(0), mode: Mode::Available, ..Keyspace::strong(3) };
    let members = (0..5).map(|id| Member::new(MemberId(id), id.to_string(), id.into())).collect();
    Topology::new(7, members, vec![state; 64], vec![available])
}

/// A write at that time; a deletion if there is no value.
fn cell(time: u64, value: Option<&str>) -> Bytes {
    let body = value.map_or(Body::Tombstone, |value| Body::Value(value.to_owned().into()));
    let stamp = Stamp { hlc: Hlc(time), member: MemberId(0) };
    Cell::first(Sibling { dot: Dot { actor: Actor(1), counter: time }, stamp, body, expiry: None }).to_bytes()
}

fn write(folder: &Path, value: &str) -> Vec<Entry> {
    let entry =
        |key: &'static [u8]| Entry { keyspace: KeyspaceId(0), key: key.into(), stored: cell(1, Some(value)) };
    let entries = vec![entry(b""), entry(b"\xff\0")];
    let mut backup = Unfinished::create(folder, Manifest::new(&topology(), 0)).unwrap();
    entries.iter().for_each(|entry| backup.push(entry).unwrap());
    backup.finish().unwrap();
    entries
}

fn read(folder: &Path) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    Backup::open(folder)?.read(|entry| {
        entries.push(entry);
        Ok(())
    })?;
    Ok(entries)
}

#[test]
fn every_changed_byte_and_every_cut_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let entries = write(folder.path(), "milk");
    for name in ["keys", "manifest.json"] {
        let path = folder.path().join(name);
        let whole = fs::read(&path).unwrap();
        for offset in 0..whole.len() {
            let mut changed = whole.clone();
            changed[offset] ^= 1;
            for bytes in [&changed[..], &whole[..offset]] {
                fs::remove_file(&path).unwrap();
                fs::write(&path, bytes).unwrap();
                assert!(read(folder.path()).unwrap_err().contains(name), "{name}, byte {offset}");
            }
        }
        fs::write(&path, whole).unwrap();
    }
    assert_eq!(read(folder.path()), Ok(entries));

    let other = tempfile::tempdir().unwrap();
    write(other.path(), "silk");
    fs::copy(other.path().join("keys"), folder.path().join("keys")).unwrap();
    assert!(read(folder.path()).unwrap_err().contains("different backups"));
}

#[test]
fn every_changed_byte_and_every_cut_of_a_stream_is_noticed() {
    let (folder, mut whole) = (tempfile::tempdir().unwrap(), Vec::new());
    let entries = write(&folder.path().join("folder"), "milk");
    let mut stream = Streaming::begin(&mut whole, Manifest::new(&topology(), 0)).unwrap();
    entries.iter().for_each(|entry| stream.push(entry).unwrap());
    assert_eq!(stream.finish().unwrap().key_count(), 2);
    let read = |bytes: &[u8]| {
        let file = tempfile::NamedTempFile::new_in(folder.path()).unwrap();
        fs::write(&file, bytes).unwrap();
        read(file.path())
    };
    assert_eq!(read(&whole), Ok(entries));
    assert!(read(&whole.repeat(2)).unwrap_err().contains("more bytes"));
    for offset in 1..whole.len() {
        assert!(read(&whole[..offset]).unwrap_err().contains("cut off"), "byte {offset}");
        let mut changed = whole.clone();
        changed[offset] ^= 1;
        assert!(read(&changed).is_err(), "byte {offset}");
    }
}

#[test]
fn unknown_fields_are_ignored_and_later_formats_are_refused() {
    let mut backup = serde_json::to_value(Manifest::new(&topology(), 0)).unwrap();
    backup["later"] = "field".into();
    let sum = checksum(backup.to_string().as_bytes());
    let text = format!(r#"{{"format":1,"checksum":"{sum:016x}","backup":{backup}}}"#);
    assert_eq!(Manifest::decode(text.as_bytes()).unwrap().1, topology());
    assert!(Manifest::decode(br#"{"format":5}"#).unwrap_err().contains("newer kvorum"));
}

#[test]
fn only_a_keyspace_that_was_single_needs_format_4() {
    for (single, spread, format, kept) in [(3, 0, 1, 0), (3, 1, 1, 0), (2, 3, 4, 1)] {
        let manifest = Manifest::new(&Topology { single, spread, ..topology() }, 0);
        let text = String::from_utf8(manifest.encode().unwrap()).unwrap();
        let head = format!(r#"{{"format":{format},"#);
        assert!(text.starts_with(&head), "{text}");
        assert_eq!(Manifest::decode(text.as_bytes()).unwrap().1.spread, kept);
        assert!(Manifest::decode(text.replace(&head, r#"{"format":3,"#).as_bytes()).is_err());
    }
}

#[test]
fn a_backup_that_fails_removes_its_own_files_and_no_others() {
    let folder = tempfile::tempdir().unwrap();
    let create = || Unfinished::create(folder.path(), Manifest::new(&topology(), 0));
    let first = create().unwrap();
    assert!(create().is_err_and(|why| why.contains("another backup")));
    drop(first);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    fs::write(folder.path().join("keys"), "mine").unwrap();
    assert!(create().is_err_and(|why| why.contains("not empty")));
    assert_eq!(fs::read(folder.path().join("keys")).unwrap(), b"mine");
}

/// The records of two large lists, of which one ends at 500.
fn list_records() -> Vec<(Bytes, Bytes)> {
    let mut none = NoRecords;
    let mut draft = Draft::new(&mut none, Totals::default(), Time::UNKNOWN);
    for (key, ends_ms) in [("{a}old", "500"), ("{a}new", "0")] {
        let head = [key, "list", "0", ends_ms, ""].map(str::as_bytes);
        let words = [&head[..], &[&b"1"[..], &[7; 500]].repeat(200)].concat();
        Call::of(".load", &words).run(&mut draft).unwrap();
    }
    let set = draft.finish();
    set.records().filter_map(|(key, record)| Some((key.to_vec().into(), record?.to_vec().into()))).collect()
}

fn entries_of(records: &[(Bytes, Bytes)], now_ms: u64) -> Result<Vec<Entry>, DecodeError> {
    let (mut journal, mut found) = (JournalBackup::new(partition_of_key(b"a", 64), now_ms), Vec::new());
    for (record_key, record) in records {
        found.extend(journal.push(record_key, record)?);
    }
    found.extend(journal.finish()?);
    Ok(found.into_iter().map(|(key, stored)| Entry { keyspace: KeyspaceId(1), key, stored }).collect())
}

/// Writes a backup and checks it. Returns how many keys it has.
fn verified(entries: &[Entry]) -> Result<u64, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut backup = Unfinished::create(folder.path(), Manifest::new(&topology(), 0))?;
    entries.iter().try_for_each(|entry| backup.push(entry))?;
    let manifest = backup.finish()?;
    read(folder.path()).map(|_| manifest.key_count())
}

#[test]
fn an_expired_collection_is_left_out_with_its_elements() {
    for (now_ms, key_count) in [(499, 2), (500, 1)] {
        assert_eq!(verified(&entries_of(&list_records(), now_ms).unwrap()), Ok(key_count));
    }
}

#[test]
fn missing_elements_are_noticed_when_a_backup_is_made_and_when_it_is_read() {
    let mut records = list_records();
    let whole = entries_of(&records, 0).unwrap();
    for part in [&whole[1..], &whole[..whole.len() - 1]] {
        assert!(verified(part).unwrap_err().contains("its elements are not those of its collections"));
    }
    records.remove(10);
    assert!(entries_of(&records, 0).is_err());
}
