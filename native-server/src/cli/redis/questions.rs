//! Asks the source about keys and elements that the cluster has, and judges its replies.

use super::connection::Reply;
use super::field_expiry::end_of;
use super::groups::Check;
use super::server::{SKEW_MS_MAX, Server, is_expiring, kind_named};
use crate::api::collection::Page;
use crate::api::entry::Entry;
use crate::cli::loading::{Findings, Target};
use bytes::Bytes;
use kvorum_core::value::{Kind, integer};
use std::collections::HashMap;

pub const OTHER_LENGTH: &str = "the numbers of elements differ";
const OTHER_VALUE: &str = "the values differ";
const OTHER_ELEMENTS: &str = "the elements differ";
pub const ONLY_IN_CLUSTER: &str = "only in the cluster";

/// What the source should reply to a command.
enum Expected {
    Type(Kind),
    Expiry(u64),
    FieldEnds(Vec<u64>),
    FieldCount(u64),
    Score(f64),
    LastId(String),
    Groups(Check),
    /// With what is said otherwise.
    Reply(Reply, &'static str),
}

/// The commands that are pushed to a server: for each, its key and what is expected.
pub struct Questions<'a> {
    server: &'a mut Server,
    target: &'a Target,
    /// It asks only whether the source has what the cluster has of a collection.
    allows_parts: bool,
    asked: Vec<(Bytes, Expected)>,
    /// When the keys expire in the cluster; 0 for never.
    ends: HashMap<Bytes, u64>,
    /// Hashes whose lengths differ, perhaps only by fields that have just expired.
    pub uneven: Vec<Bytes>,
    /// For each oversized string: how many bits are set in its pages so far.
    bit_counts: HashMap<Bytes, i64>,
}

fn text(bytes: &[u8]) -> Reply {
    Reply::Text(Bytes::copy_from_slice(bytes))
}

fn score_in(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

impl<'a> Questions<'a> {
    pub fn new(server: &'a mut Server, target: &'a Target, allows_parts: bool) -> Questions<'a> {
        Questions {
            server,
            target,
            allows_parts,
            asked: Vec::new(),
            ends: HashMap::new(),
            uneven: Vec::new(),
            bit_counts: HashMap::new(),
        }
    }
    /// Whether a key that was added is about to expire in the cluster.
    pub fn is_expiring(&self, key: &Bytes) -> bool {
        is_expiring(self.ends[key], self.target.now_ms())
    }
    pub fn count(&self) -> usize {
        self.asked.len()
    }
    fn add(&mut self, command: &str, key: &Bytes, rest: &[&[u8]], expected: Expected) {
        let words = command.split(' ').map(str::as_bytes).chain([&key[..]]).chain(rest.iter().copied());
        self.server.connection.push(words);
        self.asked.push((key.clone(), expected));
    }
    /// About a key. Returns the first page of a collection.
    pub fn add_key(
        &mut self,
        Entry { key, kind, value, expires_at_ms, .. }: &Entry,
    ) -> Result<Option<Page>, String> {
        self.ends.insert(key.clone(), *expires_at_ms);
        self.add("TYPE", key, &[], Expected::Type(kind.for_clients()));
        self.add(
            &String::from_utf8_lossy(self.server.expiry_command()),
            key,
            &[],
            Expected::Expiry(*expires_at_ms),
        );
        if *kind == Kind::String {
            self.add("GET", key, &[], Expected::Reply(Reply::Text(value.clone()), OTHER_VALUE));
            return Ok(None);
        }
        let page: Page = serde_json::from_slice(value)
            .map_err(|error| format!("the node's answer cannot be read: {error}"))?;
        let command = ["STRLEN", "LLEN", "SCARD", "ZCARD", "HLEN", "XLEN"][kind.for_clients() as usize];
        // The first part of an oversized string gives it its whole length.
        if self.allows_parts && *kind != Kind::Chunked {
            self.add_page(key, *kind, &page, 0);
            return Ok(Some(page));
        }
        if *kind == Kind::Hash && self.server.field_expiry.is_known {
            // A hash also ends with its last field.
            let mut ends = page.elements.iter().map(|words| end_of(&words.collect::<Vec<_>>()));
            let last = ends.try_fold(0, |last, end| (end > 0).then(|| end.max(last)));
            let sooner = last.filter(|last| !(1..*last).contains(expires_at_ms));
            self.ends.extend(sooner.map(|end| (key.clone(), end)));
            self.add(command, key, &[], Expected::FieldCount(page.length));
        } else {
            self.add(command, key, &[], Expected::Reply(Reply::Integer(page.length as i64), OTHER_LENGTH));
        }
        if let Some(last_id) = &page.last_id {
            self.add("XINFO STREAM", key, &[], Expected::LastId(last_id.clone()));
        }
        self.add_page(key, *kind, &page, 0);
        Ok(Some(page))
    }
    /// About the elements of a page, before which there are `offset` others.
    pub fn add_page(&mut self, key: &Bytes, kind: Kind, page: &Page, offset: usize) {
        if kind == Kind::Stream {
            for (command, rest, check) in Check::all_of(page) {
                let Some(check) = (if self.allows_parts { check.for_part() } else { Some(check) }) else {
                    continue;
                };
                self.add(
                    command,
                    key,
                    &rest.iter().map(Vec::as_slice).collect::<Vec<_>>(),
                    Expected::Groups(check),
                );
            }
        }
        let elements: Vec<Vec<&[u8]>> = page.elements.iter().map(Iterator::collect).collect();
        if kind == Kind::Chunked {
            return self.add_runs(key, &elements, page.cursor.is_none());
        }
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
            Kind::List => self.add("LRANGE", key, &[&from, &to], all(|words| text(words[0]))),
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

    /// About the offsets and bytes of an oversized string. The number of its bits shows that all other bytes are zeros.
    fn add_runs(&mut self, key: &Bytes, elements: &[Vec<&[u8]>], is_last: bool) {
        let mut count = self.bit_counts.remove(key).unwrap_or(0);
        for words in elements {
            let [from, bytes @ [_, ..]] = words[..] else { continue };
            let to = (integer(from).unwrap_or(0) + bytes.len() as i64 - 1).to_string();
            self.add("GETRANGE", key, &[from, to.as_bytes()], Expected::Reply(text(bytes), OTHER_VALUE));
            count += bytes.iter().map(|byte| i64::from(byte.count_ones())).sum::<i64>();
        }
        if is_last && !self.allows_parts {
            self.add("BITCOUNT", key, &[], Expected::Reply(Reply::Integer(count), OTHER_VALUE));
        } else {
            self.bit_counts.insert(key.clone(), count);
        }
    }

    fn add_fields(&mut self, key: &Bytes, elements: Vec<Vec<&[u8]>>) {
        let now_ms = self.target.now_ms();
        for words in elements.iter().filter(|words| !is_expiring(end_of(words), now_ms)) {
            self.add("HGET", key, &words[..1], Expected::Reply(text(words[1]), OTHER_ELEMENTS));
        }
        let ends: Vec<u64> = elements.iter().map(|words| end_of(words)).collect();
        if ends.iter().any(|end| *end > 0 || self.server.field_expiry.is_used) {
            self.server.field_expiry.request(&mut self.server.connection, key, &elements);
            self.asked.push((key.clone(), Expected::FieldEnds(ends)));
        }
    }
    /// Sends them, and notes what differs.
    pub fn judge(&mut self, findings: &mut Findings) -> Result<(), String> {
        let (replies, now_ms) = (self.server.connection.replies()?, self.target.now_ms());
        let mut expiring = Vec::new();
        for ((key, expected), reply) in std::mem::take(&mut self.asked).into_iter().zip(replies) {
            let refusal;
            let (is_equal, otherwise) = match expected {
                _ if matches!(reply, Reply::Error(_)) => {
                    refusal = reply.refusal();
                    (false, refusal.as_str())
                }
                Expected::FieldCount(count) => {
                    self.uneven.extend((reply != Reply::Integer(count as i64)).then_some(key));
                    continue;
                }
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
                Expected::Groups(check) => check.judge(&mut self.server.connection, &key, &reply)?,
                Expected::Reply(expected, otherwise) => (reply == expected, otherwise),
            };
            match is_equal {
                true => {}
                false if self.is_expiring(&key) => expiring.push((key, otherwise.to_owned())),
                false => findings.note(&key, otherwise),
            }
        }
        // Their differences count unless they have expired at the source.
        expiring.dedup_by(|(key, _), (before, _)| key == before);
        expiring.iter().for_each(|(key, _)| self.server.connection.push([b"TYPE", &key[..]]));
        for ((key, why), kind) in expiring.iter().zip(self.server.connection.replies()?) {
            if kind.text() != b"none" {
                findings.note(key, why);
            }
        }
        Ok(())
    }
}
