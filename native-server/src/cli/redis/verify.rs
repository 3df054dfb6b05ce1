//! `--verify`: compares both sides, a page at a time. First the source is asked about each key and element that the cluster has. A scan
//! there may return an element twice, so digests would not do. Then the cluster is asked for each key of the source.

use super::Progress;
use super::connection::Reply;
use super::field_expiry::end_of;
use super::groups::Check;
use super::source::{SKEW_MS_MAX, Server, Source};
use crate::admin::{Entry, Page, read_entries};
use crate::cli::client::{Answer, Client, patiently};
use crate::cli::loading::{Findings, Target};
use crate::server::KEY_BYTES_MAX;
use bytes::Bytes;
use kvorum_core::base::glob_matches;
use kvorum_core::value::Kind;

const OTHER_ELEMENTS: &str = "the elements differ";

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
    pub client: &'a Client,
    pub target: &'a Target,
    pub pattern: &'a [u8],
    pub progress: Progress,
    pub findings: Findings,
}

/// The commands that are pushed to a server: for each, its key and what is expected.
struct Questions<'a> {
    server: &'a mut Server,
    target: &'a Target,
    asked: Vec<(Bytes, Expected)>,
}

fn text(bytes: &[u8]) -> Reply {
    Reply::Text(Bytes::copy_from_slice(bytes))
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
        // A field that is about to expire may be gone on one side.
        let soon = 1..self.target.now_ms() + SKEW_MS_MAX;
        elements.retain(|words| !soon.contains(&end_of(words)));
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
            if matches!(reply, Reply::Error(_)) {
                findings.note(&key, &reply.refusal());
                continue;
            }
            let (is_equal, otherwise) = match expected {
                Expected::Type(_) if reply.text() == b"none" => (false, "only in the cluster"),
                Expected::Type(kind) => (reply.text() == kind.name().as_bytes(), "the types differ"),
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

impl Comparison<'_> {
    pub fn run(&mut self, source: &mut Source) -> Result<(), String> {
        let mut cursor = Some(0);
        while let Some(from) = cursor {
            let answer =
                patiently(|| self.client.get(&format!("/scan?cursor={from}&count=1024&types=true")))?;
            cursor = answer.cursor.filter(|next| *next != 0);
            let entries = read_entries(&answer.done()?.into()).ok_or("the node's answer is truncated")?;
            // A key that is about to expire may be gone on one side.
            let soon = 1..self.target.now_ms() + SKEW_MS_MAX;
            let mut by_server = vec![Vec::new(); source.servers.len()];
            for entry in entries
                .into_iter()
                .filter(|it| glob_matches(self.pattern, &it.key) && !soon.contains(&it.expires_at_ms))
            {
                by_server[source.server_of(&entry.key)].push(entry);
            }
            source
                .servers
                .iter_mut()
                .zip(by_server)
                .try_for_each(|(server, entries)| self.compare(server, &entries))?;
        }
        source.servers.iter_mut().try_for_each(|server| self.find_missing(server))
    }
    fn compare(&mut self, server: &mut Server, entries: &[Entry]) -> Result<(), String> {
        let (mut questions, mut unfinished) =
            (Questions { server, target: self.target, asked: Vec::new() }, Vec::new());
        for entry in entries {
            let page = questions.add_key(entry)?;
            unfinished.extend(page.and_then(|page| Some((entry, page.elements.count(), Some(page.cursor?)))));
            if questions.asked.len() > 10_000 {
                questions.judge(&mut self.findings)?;
            }
        }
        questions.judge(&mut self.findings)?;
        for (Entry { key, kind, .. }, mut offset, mut cursor) in unfinished {
            while let Some(from) = cursor.take() {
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
        self.progress.add(entries.len() as u64);
        Ok(())
    }
    fn find_missing(&mut self, server: &mut Server) -> Result<(), String> {
        let mut cursor = Some(Bytes::from_static(b"0"));
        while cursor.is_some() {
            let (keys, mut missing): (Vec<_>, Vec<_>) = server
                .scan(&mut cursor, self.pattern)?
                .into_iter()
                .partition(|key| key.len() <= KEY_BYTES_MAX as usize);
            for some in keys.chunks(512) {
                let mut body = Vec::new();
                some.iter()
                    .for_each(|key| Entry::new(key.clone(), Kind::String, Bytes::new(), 0).write(&mut body));
                let places: Vec<usize> =
                    patiently(|| self.client.post("/missing", &body)).and_then(Answer::read)?;
                missing.extend(places.into_iter().filter_map(|place| some.get(place).cloned()));
            }
            missing.iter().for_each(|key| server.connection.push([b"PTTL", &key[..]]));
            for (key, left) in missing.iter().zip(server.connection.replies()?) {
                if !matches!(left, Reply::Integer(ms) if ms != -1 && ms <= SKEW_MS_MAX as i64) {
                    self.findings.note(key, "missing in the cluster");
                }
            }
            self.progress.add(0);
        }
        Ok(())
    }
}
