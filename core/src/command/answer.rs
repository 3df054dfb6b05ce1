//! Encodes the replies of shards as Redis clients expect them. An [`Answer`] is chosen when the command is planned and
//! used when the reply comes. Refusals are encoded here too, with a code that tells "not done" from "outcome unknown".

use crate::base::{KeyspaceId, to_hex};
use crate::command::reply::{Protocol, Replies, double_text};
use crate::data::{Named, ReadReply, Refusal, Reply};
use crate::ring::View;
use crate::value::{Call, Item, Kind, OVERSIZED, Response, Watch};
use crate::version::{Cell, Sibling, encode_context};
use alloc::sync::Arc;
use alloc::{
    boxed::Box,
    string::{String, ToString},
};
use bytes::Bytes;
use once_cell::race::OnceBox;

/// Takes the place of an answer that does not fit its request.
pub const UNEXPECTED: Refusal = Refusal::Invalid("internal error: unexpected reply from a shard");

/// The refusal of a request that was never sent to a shard.
pub const NOT_BEGUN: Refusal =
    Refusal::TryAgain("the node was too busy, or is stopping, and has not begun with it");

/// Returns the refusal of a request that was sent to a shard and never answered.
pub fn unanswered(may_write: bool) -> Refusal {
    match may_write {
        true => Refusal::InDoubt { acks: 0, needed: 1 },
        false => Refusal::TryAgain("the node stops before it has an answer"),
    }
}

/// How the reply to one request is encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// What the command has answered.
    Response,
    /// What this command answers on the value that was read.
    Read(Arc<Call>),
    /// `GET`: the winner's value or nothing.
    Value,
    /// `SET`: OK.
    Ok,
    /// `DEL`: 1 if a live value was there.
    Existed,
    /// `KV.GET`.
    Siblings(Box<SiblingsOf>),
    /// `KV.PUT`, `KV.DEL`.
    Written,
    /// `KV.EXPLAIN`.
    Explained,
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
pub fn refusal_message(refusal: &Refusal, view: Option<&View>) -> String {
    let member = refusal.whose_clock().and_then(|id| view?.topology.member(id));
    match member {
        Some(member) => Named(refusal, &member.name).to_string(),
        None => refusal.to_string(),
    }
}

/// Says why nothing was done, or that nobody knows.
pub fn refuse(refusal: &Refusal, view: Option<&View>, out: &mut Replies<'_>) {
    let is_retried = out.is_for_cluster_client && matches!(refusal, Refusal::NoQuorum { .. });
    out.error(if is_retried { "CLUSTERDOWN" } else { refusal.code() }, &refusal_message(refusal, view));
}

/// Whether the cluster has failed to acknowledge a request. One that has met a limit has written nothing, and may be repeated in parts.
#[inline]
pub fn is_unacknowledged(reply: &Reply) -> bool {
    matches!(reply, Reply::Refused(refusal) if !matches!(refusal, Refusal::AnswerTooLarge(_) | Refusal::StepTooLarge | Refusal::TooLong(_)))
}

/// Whether the request of this reply has changed nothing, so that it can be made again.
pub fn is_repeatable(reply: &Reply) -> bool {
    matches!(reply, Reply::Read(_) | Reply::Page(_))
}

/// Whether a reply shows how large the values or elements of its client are.
pub fn tells_size(reply: &Reply) -> bool {
    matches!(reply, Reply::Read(_))
        || matches!(reply.response(), Some(Response::Null | Response::Value(_) | Response::Items(_)))
}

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
        Reply::Ran(responses) => responses.iter().map(Response::byte_count).sum(),
        Reply::Batch(replies) => replies.iter().map(reply_bytes).sum(),
        Reply::Page(page) => page.entries.iter().map(|entry| entry.key.len() + LISTED_KEY_BYTES).sum(),
        _ => 0,
    }
}

#[inline]
fn value_bytes(sibling: &Sibling) -> usize {
    sibling.value().map_or(0, Bytes::len)
}

/// An item as a protocol has it: without pairs and tables, and in RESP2 with arrays only. `None` if it is left out.
#[inline]
pub fn in_protocol(item: Item<'_>, protocol: Protocol) -> Option<Item<'_>> {
    Some(match (item, protocol) {
        (Item::Pair, Protocol::V2) | (Item::Row, Protocol::V3) => return None,
        (Item::Pair | Item::Row, _) => Item::Array(2),
        (Item::Map(count) | Item::Pairs(count), Protocol::V2) => Item::Array(2 * count),
        (Item::Set(count) | Item::Table(count), Protocol::V2) | (Item::Pairs(count), _) => Item::Array(count),
        (Item::Table(count), _) => Item::Map(count),
        (Item::Double(bits), Protocol::V2) => Item::DoubleText(bits),
        (Item::Decimal(text), Protocol::V2) => Item::Bulk(text),
        _ => item,
    })
}

/// Appends the answer of a command.
pub fn encode(response: &Response, out: &mut Replies<'_>) {
    if let Response::Script(encoded) = response {
        return out.raw(encoded);
    }
    let protocol = out.protocol();
    for item in response.items().filter_map(|item| in_protocol(item, protocol)) {
        match item {
            Item::Null => out.null(),
            Item::NullArray => out.null_array(),
            Item::Ok => out.ok(),
            Item::Status(text) => out.line(b'+', text),
            Item::Integer(number) => out.integer(number),
            Item::Bulk(bytes) => out.value_in(bytes, response.as_bytes()),
            Item::Double(bits) => out.double(f64::from_bits(bits)),
            Item::DoubleText(bits) => out.bulk(double_text(f64::from_bits(bits)).as_bytes()),
            Item::Decimal(text) => out.line(b',', text),
            Item::Error(text) => out.line(b'-', text),
            Item::Array(count) => out.array(count as usize),
            Item::Set(count) => out.set(count as usize),
            Item::Map(count) => out.map(count as usize),
            Item::Pairs(_) | Item::Pair | Item::Table(_) | Item::Row => {} // No protocol has them.
        }
    }
}

/// What a call answers on the value that a read has found.
pub fn run_on(call: &Call, read: &ReadReply, moment: Moment) -> Response {
    let response = call.run_on(read.held(moment.now_ms), read.judged_at(moment.now_ms));
    response.unwrap_or_else(|_| Response::error("ERR not done: the answer would have more than 64 MiB"))
}

/// The version that a `WATCH` has found. A connection shares it with that request, because a pipeline plans `EXEC` before it is answered.
#[derive(Debug, Clone, Default)]
pub struct WatchedVersion(Arc<OnceBox<Watch>>);

impl WatchedVersion {
    /// The first look counts, as in Redis.
    pub(super) fn note(&self, response: &Response) {
        if let Some(Item::Bulk(text)) = response.items().next() {
            self.0.get_or_init(|| Box::new(Watch::parse(text).unwrap_or_default()));
        }
    }
    pub(super) fn get(&self) -> Watch {
        self.0.get().copied().unwrap_or_default()
    }
}

impl PartialEq for WatchedVersion {
    fn eq(&self, other: &WatchedVersion) -> bool {
        self.0.get() == other.0.get()
    }
}
impl Eq for WatchedVersion {}

impl Answer {
    /// The bytes of the values in the answer.
    pub fn bytes(&self, reply: &Reply, moment: Moment) -> usize {
        match (self, reply) {
            (Answer::Value, Reply::Read(read)) => read.winner(moment.now_ms).map_or(0, value_bytes),
            (Answer::Read(call), Reply::Read(read)) => run_on(call, read, moment).byte_count(),
            _ => reply_bytes(reply),
        }
    }
    /// Appends the answer.
    #[inline]
    pub fn encode(&self, reply: &Reply, moment: Moment, view: Option<&View>, out: &mut Replies<'_>) {
        match (self, reply) {
            (Answer::Value, Reply::Read(read)) if read.kind == Kind::String => {
                match read.winner(moment.now_ms).and_then(Sibling::value) {
                    Some(value) => out.value(value),
                    None => out.null(),
                }
            }
            (Answer::Ok, Reply::Written(_)) => out.ok(),
            _ => self.encode_other(reply, moment, view, out),
        }
    }
    #[inline(never)]
    fn encode_other(&self, reply: &Reply, moment: Moment, view: Option<&View>, out: &mut Replies<'_>) {
        match (self, reply) {
            (Answer::Response, _) if let Some(response) = reply.response() => encode(response, out),
            (Answer::Read(call), Reply::Read(read)) => encode(&run_on(call, read, moment), out),
            (Answer::Value, Reply::Read(read)) if read.kind == Kind::Chunked => {
                encode(&Response::error(OVERSIZED), out)
            }
            (Answer::Value, Reply::Read(_)) => {
                out.error("WRONGTYPE", "Operation against a key holding the wrong kind of value")
            }
            (Answer::Existed, Reply::Written(written)) => out.integer(i64::from(written.existed)),
            (Answer::Siblings(asked), Reply::Read(read)) => asked.encode(read.cell.as_ref(), moment, out),
            (Answer::Written, Reply::Written(written)) => {
                out.map(3);
                out.bulk(b"existed");
                out.integer(i64::from(written.existed));
                out.bulk(b"acks");
                out.integer(i64::from(written.acks));
                out.bulk(b"hinted");
                out.integer(i64::from(written.hinted));
            }
            (Answer::Explained, Reply::Explained(text)) => out.bulk(text.as_bytes()),

            (_, Reply::Refused(refusal)) => refuse(refusal, view, out),
            _ => refuse(&UNEXPECTED, view, out),
        }
    }
}

impl SiblingsOf {
    fn encode(&self, cell: Option<&Cell>, moment: Moment, out: &mut Replies<'_>) {
        if self.with_context {
            out.map(2);
            out.bulk(b"context");
            match cell.map(|cell| encode_context(moment.lineage, self.keyspace, &self.key, cell)) {
                Some(context) => out.bulk(to_hex(&context).as_bytes()),
                None => out.null(),
            }
            out.bulk(b"values");
        }
        let live = cell.map(|cell| cell.live(moment.now_ms)).unwrap_or_default();
        out.array(live.len());
        live.iter().for_each(|sibling| out.value(sibling.value().unwrap_or(&Bytes::new())));
    }
}
