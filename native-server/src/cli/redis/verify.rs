//! `--verify`: compares both sides, a page at a time. First the source is asked about each key and element that the cluster has. A scan
//! there may return an element twice, so digests would not do. Then the cluster is asked for each key of the source.
//!
//! It does not rely on the copy's way of finding keys: redirections lead it to the masters, and it also draws random keys.

use super::connection::Reply;
use super::elements::Pages;
use super::progress::Progress;
use super::questions::{OTHER_LENGTH, Questions};
use super::server::{SKEW_MS_MAX, Scan, Server, is_expiring};
use super::source::Source;
use super::warn;
use crate::api::collection::Page;
use crate::api::entry::Entry;
use crate::cli::client::{Client, patiently};
use crate::cli::loading::{Findings, Target, look_up, missing_among, scan};
use crate::server::KEY_BYTES_MAX;
use bytes::Bytes;
use kvorum_core::base::{checksum, glob_matches};
use kvorum_core::value::Kind;
use std::collections::HashSet;

/// Random keys that are drawn from a server: always, and if its scan has listed fewer keys than it has.
const SAMPLE_COUNT_MIN: usize = 32;
const SAMPLE_COUNT_MAX: usize = 4_096;
/// Commands, and bytes of values, that the source gets at once. A full cache evicts keys to make room for its replies.
const QUESTION_COUNT: usize = 10_000;
const QUESTION_BYTES: usize = 512 << 10;

/// A comparison under way.
pub struct Comparison<'a> {
    client: &'a Client,
    target: &'a Target,
    pattern: &'a [u8],
    pub progress: Progress,
    pub findings: Findings,
    /// A collection passes if the source has all its elements, and more.
    pub allows_parts: bool,
}

/// Those that the cluster can have, and those that are too long.
fn split_by_length(keys: Vec<Bytes>) -> (Vec<Bytes>, Vec<Bytes>) {
    keys.into_iter().partition(|key| key.len() <= KEY_BYTES_MAX as usize)
}

impl<'a> Comparison<'a> {
    pub fn new(client: &'a Client, target: &'a Target, pattern: &'a [u8]) -> Comparison<'a> {
        let (progress, findings) = (Progress::new(None), Findings::default());
        Comparison { client, target, pattern, progress, findings, allows_parts: false }
    }
    /// Compares all keys. After each page it compares again those that `changed` returns.
    pub fn run<E: From<String>>(
        &mut self,
        source: &mut Source,
        mut changed: impl FnMut() -> Result<Vec<Bytes>, E>,
    ) -> Result<(), E> {
        source.follow_redirections(self.target)?;
        for server in &mut source.servers {
            server.field_expiry.refresh(&mut server.connection)?;
        }
        for page in scan(self.client, "count=1024") {
            let mut entries = page?;
            entries.retain(|entry| glob_matches(self.pattern, &entry.key));
            self.progress.add(entries.len() as u64);
            for (server, entries) in source.route(entries, |entry| &entry.key) {
                self.compare(server, &entries)?;
            }
            self.compare_keys(source, changed()?)?;
        }
        self.scan_source(source, |comparison, source, index, keys| {
            comparison.find_missing(&mut source.servers[index], keys)?;
            Ok(comparison.compare_keys(source, changed()?)?)
        })
    }
    /// Compares only the keys that the source has.
    pub fn run_on_subset(&mut self, source: &mut Source) -> Result<(), String> {
        source.follow_redirections(self.target)?;
        self.scan_source(source, |comparison, source, _, keys| {
            comparison.progress.add(keys.len() as u64);
            comparison.compare_keys(source, keys)
        })
    }
    /// Hands each page of keys to `visit`, with the index of its server, and looks for keys that the scans hide.
    fn scan_source<E: From<String>>(
        &mut self,
        source: &mut Source,
        mut visit: impl FnMut(&mut Self, &mut Source, usize, Vec<Bytes>) -> Result<(), E>,
    ) -> Result<(), E> {
        for index in 0..source.servers.len() {
            let mut scan = Scan::new(self.pattern);
            while let Some(keys) = scan.next(&mut source.servers[index])? {
                visit(self, source, index, keys)?;
            }
            let server = &mut source.servers[index];
            let listed = scan.check_count(server)?;
            listed.shortfall.into_iter().for_each(warn);
            let count = if listed.is_all { SAMPLE_COUNT_MIN } else { SAMPLE_COUNT_MAX };
            let keys = server.random_keys(count)?.filter(|key| glob_matches(self.pattern, key)).collect();
            self.find_missing(server, keys)?;
        }
        Ok(source.check_masters()?)
    }
    /// Compares these keys, which either side may lack.
    pub fn compare_keys(&mut self, source: &mut Source, keys: Vec<Bytes>) -> Result<(), String> {
        for (server, keys) in source.route(keys, |key| key) {
            server.field_expiry.refresh(&mut server.connection)?;
            let (keys, too_long) = split_by_length(keys);
            self.note_missing(server, &too_long)?;
            let mut rest = &keys[..];
            while !rest.is_empty() {
                let (count, entries) = look_up(self.client, rest)?;
                let (asked, behind) = rest.split_at(count);
                self.compare(server, &entries)?;
                let found: HashSet<&Bytes> = entries.iter().map(|entry| &entry.key).collect();
                let missing: Vec<Bytes> = asked.iter().filter(|key| !found.contains(key)).cloned().collect();
                self.note_missing(server, &missing)?;
                rest = behind;
            }
        }
        Ok(())
    }
    fn compare(&mut self, server: &mut Server, entries: &[Entry]) -> Result<(), String> {
        let (mut questions, mut unfinished, mut bytes) =
            (Questions::new(server, self.target, self.allows_parts), Vec::new(), 0);
        for entry in entries {
            let page = questions.add_key(entry)?;
            unfinished.extend(page.and_then(|page| Some((entry, page.elements.count(), Some(page.cursor?)))));
            bytes += entry.value.len();
            if questions.count() > QUESTION_COUNT || bytes > QUESTION_BYTES {
                questions.judge(&mut self.findings)?;
                bytes = 0;
            }
        }
        questions.judge(&mut self.findings)?;
        for (Entry { key, kind, .. }, mut offset, mut cursor) in unfinished {
            while let Some(from) = cursor {
                let Some(page) = self.page(key, &from)? else {
                    if !questions.is_expiring(key) {
                        self.findings.note(key, "it changed in the cluster while it was compared");
                    }
                    break;
                };
                questions.add_page(key, *kind, &page, offset);
                questions.judge(&mut self.findings)?;
                (offset, cursor) = (offset + page.elements.count(), page.cursor);
                self.progress.add(0);
            }
        }
        for key in questions.uneven {
            if !self.has_all_fields(server, &key)? {
                self.findings.note(&key, OTHER_LENGTH);
            }
        }
        Ok(())
    }
    /// `None` if the key is no collection in the cluster.
    fn page(&self, key: &[u8], cursor: &str) -> Result<Option<Page>, String> {
        let answer = patiently(|| self.client.post(&format!("/elements?cursor={cursor}&count=4096"), key))?;
        if matches!(answer.status, 404 | 409) { Ok(None) } else { answer.read().map(Some) }
    }
    /// Whether the key is a hash at the source, and the cluster has each of its fields that is not about to expire.
    fn has_all_fields(&self, server: &mut Server, key: &Bytes) -> Result<bool, String> {
        let (mut ours, mut cursor) = (HashSet::new(), Some(String::new()));
        while let Some(page) = cursor.map(|from| self.page(key, &from)).transpose()?.flatten() {
            ours.extend(page.elements.iter().filter_map(|mut words| words.next().map(checksum)));
            cursor = page.cursor;
        }
        let (Server { connection, field_expiry, .. }, mut pages) =
            (server, Pages::new(key.clone(), Kind::Hash, 0, false));
        while pages.request(connection) {
            let replies = connection.replies()?;
            let Ok(mut others) = pages.elements_in(&replies[0]) else { return Ok(false) };
            others.retain(|words| !ours.contains(&checksum(words[0])));
            if !others.is_empty() {
                field_expiry.request(connection, key, &others);
                let (replies, now_ms) = (connection.replies()?, self.target.now_ms());
                let ends = field_expiry.ends_in(&replies[0], others.len(), now_ms);
                if !ends.is_ok_and(|ends| ends.iter().all(|end| is_expiring(*end, now_ms))) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
    fn find_missing(&mut self, server: &mut Server, keys: Vec<Bytes>) -> Result<(), String> {
        let (keys, mut missing) = split_by_length(keys);
        missing.extend(missing_among(self.client, &keys)?);
        self.progress.add(0);
        self.note_missing(server, &missing)
    }
    /// Notes keys that the cluster lacks, unless they are gone at the source too, or are about to expire.
    fn note_missing(&mut self, server: &mut Server, keys: &[Bytes]) -> Result<(), String> {
        keys.iter().for_each(|key| server.connection.push([b"PTTL", &key[..]]));
        for (key, left) in keys.iter().zip(server.connection.replies()?) {
            let is_ending = matches!(left, Reply::Integer(ms) if ms != -1 && ms <= SKEW_MS_MAX as i64);
            // A hash also ends with its last field. That takes requests for each key, so it is asked only while the verdict is open.
            let may_be_ending = server.field_expiry.is_used
                && self.target.no_collections.is_none()
                && self.findings.count() == 0
                && key.len() <= KEY_BYTES_MAX as usize;
            if !(is_ending || (may_be_ending && self.has_all_fields(server, key)?)) {
                self.findings.note(key, "missing in the cluster");
            }
        }
        Ok(())
    }
}
