//! Encodes the replies of shards as Redis clients expect them. An [`Answer`] is chosen when the command is planned and
//! used when the reply comes. Refusals are encoded here too, with a code that tells "not done" from "outcome unknown".

use super::arguments::integer;
use super::strong::{WRONG_TYPE, held_in, version_text};
use super::{bits, collections};
use crate::hex::to_hex;
use crate::resp::Replies;
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Named, ReadReply, Refusal, Reply, version_of};
use kvorum_core::ring::ClusterView;
use kvorum_core::value::{Kind, Outcome, Version};
use kvorum_core::version::{Cell, Sibling, encode_context};
use std::sync::{Arc, OnceLock};

/// How the reply to one request is encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// `GET`: the winner's value or nothing. A command on collections: what it has answered.
    Value,
    /// `SET`: OK.
    Ok,
    /// `DEL`: 1 if a live value was there.
    Existed,
    /// `MGET` that names one key so many times.
    Values(u32),
    /// `EXISTS` that names one key so many times: that number if it lives.
    Lives(u32),
    /// `TYPE`.
    Type,
    /// `STRLEN`.
    Length,
    /// `GETRANGE`. In a box, for answers are moved about with every command.
    Part(Box<Part>),
    /// `GETBIT` and its kin.
    Bits(Box<bits::Question>),
    /// `TTL` and its kin.
    Ends {
        /// In milliseconds, else seconds.
        in_millis: bool,
        /// As a time, else as a span from now.
        is_time: bool,
    },
    /// `OBJECT ENCODING`.
    Encoding,
    /// `MEMORY USAGE`.
    MemoryUsage,
    /// `KV.GET`.
    Siblings(Box<SiblingsOf>),
    /// `KV.PUT`, `KV.DEL`.
    Written,
    /// `KV.EXPLAIN`.
    Explained,
    /// `EVAL`: the interpreter has encoded it.
    Script,
    /// `RENAME` answers OK, and `RENAMENX` (`true`) whether it is done. Both need their source.
    Renamed(bool),
    /// `WATCH`: OK, and the version goes here.
    Watched(Arc<OnceLock<Version>>),
}

/// What `GETRANGE` was asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The first byte, negative from the end.
    pub from: i64,
    /// The last one, the same way.
    pub to: i64,
}

/// What `KV.GET` was asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiblingsOf {
    /// The key: its context is bound to it.
    pub key: Bytes,
    /// Whether the context is wanted.
    pub with_context: bool,
    /// The context is bound to its keyspace, too.
    pub keyspace: KeyspaceId,
    /// Whether that is strong: then the context is a version.
    pub is_strong: bool,
}

/// What answers need to know beside the reply.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// Unix milliseconds by this node's clock, or by the majority's if that is wrong: a value that ended before is not there.
    pub now_ms: u64,
    /// The cluster's lineage. Contexts are bound to it, so that one of another cluster is refused.
    pub lineage: u64,
}

/// The message of a refusal. It calls a member by its name, because member numbers are internal.
pub fn refusal_message(refusal: &Refusal, view: Option<&ClusterView>) -> String {
    let member = refusal.whose_clock().and_then(|id| view?.topology.member(id));
    match member {
        Some(member) => Named(refusal, &member.name).to_string(),
        None => refusal.to_string(),
    }
}

/// Says why nothing was done, or that nobody knows.
pub fn refuse(refusal: &Refusal, view: Option<&ClusterView>, out: &mut Replies<'_>) {
    out.error(refusal.code(), &refusal_message(refusal, view));
}

/// Key, version and index add about this much to each copy of a value.
const KEY_BYTES: u64 = 80;
/// Memory for a key of a page beside its bytes.
pub(super) const LISTED_KEY_BYTES: usize = 48;

/// The bytes of the values or keys in a reply. No answer that is made of it is much larger.
#[inline]
pub fn reply_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::Written(_) => 0,
        Reply::Read(read) => match read.cell.as_ref().map(Cell::siblings) {
            None => 0,
            Some([only]) => value_bytes(only),
            Some(_) => rare_reply_bytes(reply),
        },
        _ => rare_reply_bytes(reply),
    }
}

#[inline(never)]
fn rare_reply_bytes(reply: &Reply) -> usize {
    match reply {
        Reply::Read(read) => read.cell.iter().flat_map(Cell::siblings).map(value_bytes).sum(),
        Reply::Updated(outcome) => outcome_bytes(outcome),
        Reply::Together(Some(replies)) => replies.iter().map(reply_bytes).sum(),
        Reply::Page(page) => page.entries.iter().map(|entry| entry.key.len() + LISTED_KEY_BYTES).sum(),
        _ => 0,
    }
}

fn outcome_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Value(Some(value)) => value.len(),
        Outcome::Response(response) => response.byte_count(),
        Outcome::Found(Some(held)) => held.bytes.len(),
        Outcome::All(Some(outcomes)) => outcomes.iter().map(outcome_bytes).sum(),
        _ => 0,
    }
}

#[inline]
fn value_bytes(sibling: &Sibling) -> usize {
    sibling.value().map_or(0, Bytes::len)
}

/// The bytes from one place to another, both included; a negative one is counted from the end.
fn part_of<'a>(value: Option<&'a Bytes>, part: &Part) -> &'a [u8] {
    let Part { from, to } = *part;
    let Some(value) = value else { return &[] };
    let length = value.len() as i64;
    // As in Redis, which takes this one for empty before it looks where they lie.
    if from < 0 && to < 0 && from > to {
        return &[];
    }
    let place = |at: i64| if at < 0 { at.saturating_add(length).max(0) } else { at };
    let (from, to) = (place(from), place(to).min(length - 1));
    if from > to { &[] } else { value.get(from as usize..=to as usize).unwrap_or_default() }
}

impl Answer {
    /// The bytes of the values in the answer.
    pub fn bytes(&self, reply: &Reply, moment: Moment) -> usize {
        let Reply::Read(read) = reply else { return reply_bytes(reply) };
        let found = read.winner(moment.now_ms);
        match self {
            Answer::Value => found.map_or(0, value_bytes),
            Answer::Values(count) => found.map_or(0, value_bytes).saturating_mul(*count as usize),
            Answer::Part(part) => part_of(found.and_then(Sibling::value), part).len(),
            Answer::Siblings(_) => reply_bytes(reply),
            _ => 0,
        }
    }
    /// Appends the answer.
    #[inline]
    pub fn encode(&self, reply: &Reply, moment: Moment, view: Option<&ClusterView>, out: &mut Replies<'_>) {
        match (self, reply) {
            (_, Reply::Read(read)) if read.kind != Kind::String => self.encode_collection(read, moment, out),
            (Answer::Value, Reply::Read(read)) => match read.winner(moment.now_ms).and_then(Sibling::value) {
                Some(value) => out.value(value),
                None => out.null(),
            },
            (Answer::Ok, Reply::Written(_)) => out.ok(),
            (_, Reply::Refused(refusal)) => refuse(refusal, view, out),
            (_, Reply::Read(read)) => self.encode_read(read, moment, out),
            (Answer::Existed, Reply::Written(written)) => out.integer(i64::from(written.existed)),
            (Answer::Written, Reply::Written(written)) => {
                out.map(3);
                out.bulk(b"existed");
                out.integer(i64::from(written.existed));
                out.bulk(b"acks");
                out.integer(i64::from(written.acks));
                out.bulk(b"hinted");
                out.integer(i64::from(written.hinted));
            }
            (_, Reply::Updated(outcome)) => self.encode_outcome(outcome, out),
            (Answer::Explained, Reply::Explained(text)) => out.bulk(text.as_bytes()),
            (_, _) => out.error("ERR", "internal error: unexpected reply from a shard"),
        }
    }
    /// The key of a read holds a collection.
    #[cold]
    fn encode_collection(&self, read: &ReadReply, moment: Moment, out: &mut Replies<'_>) {
        let held = held_in(read, moment.now_ms);
        let shape = held.as_ref().and_then(|held| held.shape()).unwrap_or_default();
        match self {
            Answer::Lives(_) | Answer::Ends { .. } | Answer::Watched(_) => {
                self.encode_read(read, moment, out)
            }
            Answer::Values(count) => {
                out.array(*count as usize);
                (0..*count).for_each(|_| out.null());
            }
            Answer::Type => out.simple(read.kind.name()),
            Answer::Encoding => out.bulk(collections::encoding_of(read.kind, shape).as_bytes()),
            Answer::MemoryUsage => out.integer((shape.bytes + KEY_BYTES) as i64),
            _ => out.error("WRONGTYPE", WRONG_TYPE),
        }
    }
    fn encode_read(&self, read: &ReadReply, moment: Moment, out: &mut Replies<'_>) {
        let (cell, found) = (&read.cell, read.winner(moment.now_ms));
        match self {
            Answer::Values(count) => {
                out.array(*count as usize);
                for _ in 0..*count {
                    match found.and_then(Sibling::value) {
                        Some(value) => out.value(value),
                        None => out.null(),
                    }
                }
            }
            Answer::Lives(count) => out.integer(found.map_or(0, |_| i64::from(*count))),
            Answer::Type => out.simple(if found.is_some() { "string" } else { "none" }),
            Answer::Length => {
                out.integer(found.and_then(Sibling::value).map_or(0, |value| value.len() as i64));
            }
            Answer::Ends { in_millis, is_time } => out.integer(match found {
                None => -2,
                Some(sibling) => match sibling.expires_at_ms() {
                    None => -1,
                    Some(at) => {
                        let millis =
                            if *is_time { at } else { at.saturating_sub(read.judged_at(moment.now_ms)) };
                        match in_millis {
                            true => millis as i64,
                            // Rounded as in Redis, so that a fresh `EX 10` reads 10.
                            false => (millis.saturating_add(500) / 1_000) as i64,
                        }
                    }
                },
            }),
            Answer::Watched(version) => {
                let seen = cell.as_ref().filter(|_| found.is_some()).map(version_of);
                let _ = version.set(seen.unwrap_or_default()); // The first look counts.
                out.ok();
            }
            Answer::Part(part) => out.bulk(part_of(found.and_then(Sibling::value), part)),
            Answer::Bits(question) => {
                out.integer(question.answer(found.and_then(Sibling::value).map(|value| &value[..])));
            }
            Answer::Encoding => match found.and_then(Sibling::value) {
                None => out.null(),
                Some(value) => {
                    let is_integer = integer(value).is_ok();
                    out.bulk(match (is_integer, value.len()) {
                        (true, _) => b"int",
                        (false, 0..=44) => b"embstr",
                        (false, _) => b"raw",
                    });
                }
            },
            Answer::MemoryUsage => match found.and_then(Sibling::value) {
                None => out.null(),
                Some(value) => out.integer((value.len() as u64 + KEY_BYTES) as i64),
            },
            Answer::Siblings(asked) => {
                if asked.with_context {
                    out.map(2);
                    out.bulk(b"context");
                    match cell {
                        None => out.null(),
                        Some(_) if asked.is_strong && found.is_none() => out.null(),
                        Some(cell) if asked.is_strong => {
                            out.bulk(version_text(version_of(cell)).as_bytes());
                        }
                        Some(cell) => {
                            let context = encode_context(moment.lineage, asked.keyspace, &asked.key, cell);
                            out.bulk(to_hex(&context).as_bytes());
                        }
                    }
                    out.bulk(b"values");
                }
                let live =
                    cell.as_ref().map(|cell| cell.live(read.judged_at(moment.now_ms))).unwrap_or_default();
                out.array(live.len());
                for sibling in live {
                    out.value(sibling.value().unwrap_or(&Bytes::new()));
                }
            }
            _ => out.error("ERR", "internal error: unexpected reply from a shard"),
        }
    }
}
