//! `--verify`: compares both sides, a page at a time. First the source is asked about each key and element that the cluster has. A scan
//! there may return an element twice, so digests would not do. Then the cluster is asked for each key of the source.
//!
//! It does not rely on the copy's way of finding keys: redirections lead it to the masters, and it also draws random keys.

use super::connection::Reply;
use super::field_expiry::end_of;
use super::groups::{self, Check};
use super::progress::Progress;
use super::server::{SKEW_MS_MAX, Scan, Server, kind_named};
use super::source::Source;
use crate::admin::{Entry, Page};
use crate::cli::client::{Answer, Client, patiently};
use crate::cli::loading::{Findings, Target, entries_in, scan};
use crate::server::KEY_BYTES_MAX;
use bytes::Bytes;
use kvorum_core::base::glob_matches;
use kvorum_core::value::Kind;
use std::collections::{HashMap, HashSet};

const OTHER_ELEMENTS: &str = "the elements differ";
pub const ONLY_IN_CLUSTER: &str = "only in the cluster";
/// Random keys that are drawn from a server: always, and if its scan has listed fewer keys than it has.
const SAMPLE_COUNT_MIN: usize = 32;
const SAMPLE_COUNT_MAX: usize = 4_096;
/// Keys, and bytes of keys, in a request to the cluster.
const REQUEST_KEY_COUNT: usize = 512;
const REQUEST_BYTES: usize = 1 << 20;

/// What the source should reply to a command.
enum Expected {
    Type(Kind),
    Expiry(u64),
    FieldEnds(Vec<u64>),
    Score(f64),
    LastId(String),
    Groups(Check),
    /// With what is said otherwise.
    Reply(Reply, &'static str),
}

/// A comparison under way.
pub struct Comparison<'a> {
    client: &'a Client,
    target: &'a Target,
    pattern: &'a [u8],
    pub progress: Progress,
    pub findings: Findings,
}

/// The commands that are pushed to a server: for each, its key and what is expected.
struct Questions<'a> {
    server: &'a mut Server,
    target: &'a Target,
    asked: Vec<(Bytes, Expected)>,
    /// When the keys expire in the cluster; 0 for never.
    ends: HashMap<&'a Bytes, u64>,
}

fn text(bytes: &[u8]) -> Reply {
    Reply::Text(Bytes::copy_from_slice(bytes))
}

/// A key or a field that is about to expire may be gone on one side.
fn is_expiring(end_ms: u64, now_ms: u64) -> bool {
    (1..now_ms + SKEW_MS_MAX).contains(&end_ms)
}

/// The body of a request about the first keys, and how many those are.
fn request_for(keys: &[Bytes]) -> (Vec<u8>, usize) {
    let (mut body, mut count) = (Vec::new(), 0);
    while count < keys.len().min(REQUEST_KEY_COUNT) && body.len() < REQUEST_BYTES {
        Entry::new(keys[count].clone(), Kind::String, Bytes::new(), 0).write(&mut body);
        count += 1;
    }
    (body, count)
}

/// Those that the cluster can have, and those that are too long.
fn split_by_length(keys: Vec<Bytes>) -> (Vec<Bytes>, Vec<Bytes>) {
    keys.into_iter().partition(|key| key.len() <= KEY_BYTES_MAX as usize)
}

fn score_in(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

impl Questions<'_> {
    fn add(&mut self, command: &str, key: &Bytes, rest: &[&[u8]], expected: Expected) {
        let words = command.split(' ').map(str::as_bytes).chain([&key[..]]).chain(rest.iter().copied());
        self.server.connection.push(words);
        self.asked.push((key.clone(), expected));
    }
    /// About a key. Returns the first page of a collection.
    fn add_key(
        &mut self,
        Entry { key, kind, value, expires_at_ms, .. }: &Entry,
    ) -> Result<Option<Page>, String> {
        self.add("TYPE", key, &[], Expected::Type(*kind));
        self.add(
            &String::from_utf8_lossy(self.server.expiry_command()),
            key,
            &[],
            Expected::Expiry(*expires_at_ms),
        );
        if *kind == Kind::String {
            self.add("GET", key, &[], Expected::Reply(Reply::Text(value.clone()), "the values differ"));
            return Ok(None);
        }
        let page: Page = serde_json::from_slice(value)
            .map_err(|error| format!("the node's answer cannot be read: {error}"))?;
        let command = ["STRLEN", "LLEN", "SCARD", "ZCARD", "HLEN", "XLEN"][*kind as usize];
        self.add(
            command,
            key,
            &[],
            Expected::Reply(Reply::Integer(page.length as i64), "the numbers of elements differ"),
        );
        if let Some(last_id) = &page.last_id {
            self.add("XINFO STREAM", key, &[], Expected::LastId(last_id.clone()));
        }
        self.add_page(key, *kind, &page, 0);
        Ok(Some(page))
    }
    /// About the elements of a page, before which there are `offset` others.
    fn add_page(&mut self, key: &Bytes, kind: Kind, page: &Page, offset: usize) {
        if kind == Kind::Stream {
            for (command, rest, check) in Check::all_of(page) {
                self.add(
                    command,
                    key,
                    &rest.iter().map(Vec::as_slice).collect::<Vec<_>>(),
                    Expected::Groups(check),
                );
            }
        }
        let elements: Vec<Vec<&[u8]>> = page.elements.iter().map(Iterator::collect).collect();
        let same = |reply| Expected::Reply(reply, OTHER_ELEMENTS);
        let (Some(&[first, ..]), Some(&[last, ..])) =
            (elements.first().map(Vec::as_slice), elements.last().map(Vec::as_slice))
        else {
            return;
        };
        let all = |item: fn(&Vec<&[u8]>) -> Reply| same(Reply::Array(elements.iter().map(item).collect()));
        let [from, to, count] =
            [offset, offset + elements.len() - 1, elements.len()].map(|it| it.to_string().into_bytes());
        match kind {
            Kind::List | Kind::String | Kind::Chunked => {
                self.add("LRANGE", key, &[&from, &to], all(|words| text(words[0])))
            }
            Kind::Stream => {
                let entry = |words: &Vec<&[u8]>| {
                    Reply::Array(vec![
                        text(words[0]),
                        Reply::Array(words[1..].iter().copied().map(text).collect()),
                    ])
                };
                self.add("XRANGE", key, &[first, last, b"COUNT", &count], all(entry));
            }
            Kind::Hash => self.add_fields(key, elements),
            _ => elements.iter().for_each(|words| match (kind, &words[..]) {
                (Kind::SortedSet, [score, member]) => {
                    self.add("ZSCORE", key, &[member], Expected::Score(score_in(score).unwrap_or(f64::NAN)));
                }
                _ => self.add("SISMEMBER", key, words, same(Reply::Integer(1))),
            }),
        }
    }
    fn add_fields(&mut self, key: &Bytes, mut elements: Vec<Vec<&[u8]>>) {
        let now_ms = self.target.now_ms();
        elements.retain(|words| !is_expiring(end_of(words), now_ms));
        for words in &elements {
            self.add("HGET", key, &words[..1], Expected::Reply(text(words[1]), OTHER_ELEMENTS));
        }
        let ends: Vec<u64> = elements.iter().map(|words| end_of(words)).collect();
        if ends.iter().any(|end| *end > 0 || self.server.field_expiry.is_used) {
            self.server.field_expiry.request(&mut self.server.connection, key, &elements);
            self.asked.push((key.clone(), Expected::FieldEnds(ends)));
        }
    }
    /// Sends them, and notes what differs.
    fn judge(&mut self, findings: &mut Findings) -> Result<(), String> {
        let (replies, now_ms) = (self.server.connection.replies()?, self.target.now_ms());
        for ((key, expected), reply) in self.asked.drain(..).zip(replies) {
            if self.ends.get(&key).is_some_and(|end| is_expiring(*end, now_ms)) {
                continue;
            }
            if matches!(reply, Reply::Error(_)) {
                findings.note(&key, &reply.refusal());
                continue;
            }
            let (is_equal, otherwise) = match expected {
                Expected::Type(_) if reply.text() == b"none" => (false, ONLY_IN_CLUSTER),
                Expected::Type(kind) => (kind_named(&reply) == Some(kind), "the types differ"),
                Expected::Expiry(ours) => {
                    let theirs = self.server.expiry_in(&reply, now_ms).ok().flatten();
                    (
                        theirs.is_some_and(|theirs| theirs.abs_diff(ours) <= SKEW_MS_MAX),
                        "the expiry times differ",
                    )
                }
                Expected::FieldEnds(ours) => (
                    self.server.field_expiry.agrees(&reply, &ours, now_ms),
                    "the expiry times of fields differ",
                ),
                Expected::Score(score) => (score_in(reply.text()) == Some(score), OTHER_ELEMENTS),
                Expected::LastId(id) => {
                    (reply.field("last-generated-id") == Some(&text(id.as_bytes())), "the last ids differ")
                }
                Expected::Groups(check @ Check::Counters(_)) => {
                    check.judge(&groups::with_count(&mut self.server.connection, &key, reply)?)
                }
                Expected::Groups(check) => check.judge(&reply),
                Expected::Reply(expected, otherwise) => (reply == expected, otherwise),
            };
            if !is_equal {
                findings.note(&key, otherwise);
            }
        }
        Ok(())
    }
}

impl<'a> Comparison<'a> {
    pub fn new(client: &'a Client, target: &'a Target, pattern: &'a [u8]) -> Comparison<'a> {
        let (progress, findings) = (Progress::new(None), Findings::default());
        Comparison { client, target, pattern, progress, findings }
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
            let (mut entries, now_ms) = (page?, self.target.now_ms());
            entries
                .retain(|it| glob_matches(self.pattern, &it.key) && !is_expiring(it.expires_at_ms, now_ms));
            self.progress.add(entries.len() as u64);
            for (server, entries) in source.route(entries, |entry| &entry.key) {
                self.compare(server, &entries)?;
            }
            self.compare_keys(source, changed()?)?;
        }
        for index in 0..source.servers.len() {
            let mut scan = Scan::new(self.pattern);
            while let Some(keys) = scan.next(&mut source.servers[index])? {
                self.find_missing(&mut source.servers[index], keys)?;
                self.compare_keys(source, changed()?)?;
            }
            let server = &mut source.servers[index];
            let count = if scan.check_count(server)? { SAMPLE_COUNT_MIN } else { SAMPLE_COUNT_MAX };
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
            while let (body, count @ 1..) = request_for(rest) {
                let answer = patiently(|| self.client.post("/lookup", &body))?;
                let (asked, behind) =
                    rest.split_at(answer.cursor.map_or(count, |done| count.min(done as usize)));
                let entries = entries_in(answer.done()?)?;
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
        let ends = entries.iter().map(|entry| (&entry.key, entry.expires_at_ms)).collect();
        let (mut questions, mut unfinished) =
            (Questions { server, target: self.target, asked: Vec::new(), ends }, Vec::new());
        for entry in entries {
            let page = questions.add_key(entry)?;
            unfinished.extend(page.and_then(|page| Some((entry, page.elements.count(), Some(page.cursor?)))));
            if questions.asked.len() > 10_000 {
                questions.judge(&mut self.findings)?;
            }
        }
        questions.judge(&mut self.findings)?;
        for (Entry { key, kind, expires_at_ms, .. }, mut offset, mut cursor) in unfinished {
            while let Some(from) =
                cursor.take().filter(|_| !is_expiring(*expires_at_ms, self.target.now_ms()))
            {
                let answer =
                    patiently(|| self.client.post(&format!("/elements?cursor={from}&count=4096"), key))?;
                if matches!(answer.status, 404 | 409) {
                    self.findings.note(key, "it changed in the cluster while it was compared");
                    break;
                }
                let page: Page = answer.read()?;
                questions.add_page(key, *kind, &page, offset);
                questions.judge(&mut self.findings)?;
                (offset, cursor) = (offset + page.elements.count(), page.cursor);
                self.progress.add(0);
            }
        }
        Ok(())
    }
    fn find_missing(&mut self, server: &mut Server, keys: Vec<Bytes>) -> Result<(), String> {
        let (keys, mut missing) = split_by_length(keys);
        let mut rest = &keys[..];
        while let (body, count @ 1..) = request_for(rest) {
            let places: Vec<usize> =
                patiently(|| self.client.post("/missing", &body)).and_then(Answer::read)?;
            missing.extend(places.into_iter().filter_map(|place| rest.get(place).cloned()));
            rest = &rest[count..];
        }
        self.progress.add(0);
        self.note_missing(server, &missing)
    }
    /// Notes keys that the cluster lacks, unless they are gone at the source too, or are about to expire.
    fn note_missing(&mut self, server: &mut Server, keys: &[Bytes]) -> Result<(), String> {
        keys.iter().for_each(|key| server.connection.push([b"PTTL", &key[..]]));
        for (key, left) in keys.iter().zip(server.connection.replies()?) {
            if !matches!(left, Reply::Integer(ms) if ms != -1 && ms <= SKEW_MS_MAX as i64) {
                self.findings.note(key, "missing in the cluster");
            }
        }
        Ok(())
    }
}
