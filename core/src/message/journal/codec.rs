//! The bytes of the messages about journals. On the wire: add, never change.

use super::{
    Awaited, Decline, FeedHead, Head, HeadQuery, History, JournalPacket, KeyRange, Message, Page, Request,
    Step, StepChanges, StepId, Summary, Votes,
};
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, Micros, PartitionId, Reader, Writer};
use crate::message::Ballot;
use crate::message::data::{read_members, write_members};
use crate::message::data::{read_refused, refused};
use crate::value::{Kind, Push, Transaction};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

type Decoded<T> = Result<T, DecodeError>;

impl JournalPacket {
    /// Appends its bytes behind the first.
    pub(in crate::message) fn encode(&self, w: &mut Writer<'_>) {
        let tail = self.encode_head(w);
        w.raw(tail.map_or(&[], |tail| tail));
    }
    /// The same bytes in two parts. The second one is the step or the answers that it carries, which are not copied.
    pub fn to_parts(&self) -> [Bytes; 2] {
        // A page has no tail. Growing by doubling would copy it twice.
        let page_bytes = if let Message::Page(page, _) = &self.message { page.weight() } else { 0 };
        let mut head = Vec::with_capacity(page_bytes + page_bytes / 16);
        let tail = self.encode_head(&mut Writer(&mut head)).cloned();
        [head.into(), tail.unwrap_or_default()]
    }
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        w.u64(self.op);
        w.varint(self.since.0);
        w.raw(&[self.keyspace.0, self.shard_count << 1 | u8::from(self.is_degraded)]);
        self.message.encode_head(w).inspect(|tail| w.varint(tail.len() as u64))
    }
    /// Reads on behind the first byte, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Decoded<JournalPacket> {
        let (op, since, keyspace, sender) = (r.u64()?, Epoch(r.varint()?), KeyspaceId(r.u8()?), r.u8()?);
        let (is_degraded, shard_count) = (sender & 1 != 0, sender >> 1);
        Ok(JournalPacket { op, since, keyspace, is_degraded, shard_count, message: Message::decode(r)? })
    }
}

/// A tag and the numbers that follow it.
fn numbers(w: &mut Writer<'_>, tag: u8, numbers: &[u64]) {
    w.u8(tag);
    numbers.iter().for_each(|number| w.varint(*number));
}

impl Message {
    /// Returns the bytes that follow behind their length, if it ends with such.
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        match self {
            Message::Request(request) => {
                let [attempt, lifetime_ms, time_max_ms] =
                    [request.attempt, request.lifetime_ms, request.time_max_ms].map(u64::from);
                numbers(w, 0, &[request.actor.0, request.stamp.0, attempt, lifetime_ms, time_max_ms]);
                write_members(w, &request.full);
                write_members(w, &request.passed_over);
                write_numbers(w, &request.abandoned);
                write_pairs(w, &request.scripts);
                w.varint(request.transactions.len() as u64);
                request.transactions.iter().for_each(|transaction| transaction.encode(w));
            }
            Message::Abandoned { stamp, numbers: abandoned } => {
                numbers(w, 25, &[stamp.0]);
                write_numbers(w, abandoned);
            }
            Message::Heartbeat(awaited) => {
                w.u8(26);
                write_awaited(w, awaited);
            }
            Message::HeartbeatAck { missing, busy_ms } => {
                numbers(w, 27, &[u64::from(*busy_ms)]);
                write_awaited(w, missing);
            }
            Message::Chunk { offset, total, bytes } => {
                numbers(w, 28, &[*offset, *total].map(u64::from));
                return Some(bytes);
            }
            Message::ChunkAck { through, at } => numbers(w, 32, &[u64::from(*through), at.0]),
            Message::Nudge { through } => numbers(w, 1, &[*through]),
            Message::Read(all) => {
                match all.len() {
                    1 => w.u8(2),
                    count => numbers(w, 30, &[count as u64]),
                }
                all.iter().for_each(|transaction| transaction.encode(w));
            }
            Message::List(range) => {
                numbers(w, 3, &[range.from.into(), range.limit.into(), range.with_expired.into()])
            }
            Message::Answer { attempt, bytes } => {
                numbers(w, 4, &[u64::from(*attempt)]);
                return Some(bytes);
            }
            Message::Declined { attempt, why, may_be_done } => {
                numbers(w, 5, &[u64::from(*attempt), u64::from(*may_be_done)]);
                match why {
                    Decline::Refused(why) => {
                        w.u8(0);
                        refused(w, *why);
                    }
                    Decline::NotLeader(member) => numbers(w, 1, &[u64::from(member.0)]),
                    Decline::TimedOut => w.u8(2),
                    Decline::Forgotten(stamp) => numbers(w, 3, &[stamp.0]),
                    Decline::AnswersLost => w.u8(4),
                    Decline::NoRoomToImport => w.u8(5),
                    Decline::Unable => w.u8(6),
                    Decline::LacksScript => w.u8(7),
                    Decline::Prefers(member) => numbers(w, 8, &[u64::from(member.0)]),
                }
            }
            Message::Prepare { ballot, after } => {
                numbers(w, 6, &[*after]);
                ballot.encode(w);
            }
            Message::Promise(votes) => {
                w.u8(7);
                return votes.encode_head(w);
            }
            Message::Accept { ballot, step, is_recovered, truncate_to } => {
                numbers(w, 8, &[u64::from(*is_recovered), *truncate_to]);
                ballot.encode(w);
                return Some(step.bytes());
            }
            Message::Accepted { ballot, index, is_stored, applied } => {
                numbers(w, 9, &[*index, u64::from(*is_stored)]);
                ballot.encode(w);
                applied.encode(w);
            }
            Message::Rejected { ballot, promised } => {
                w.u8(10);
                ballot.encode(w);
                promised.encode(w);
            }
            Message::Refused(why) => {
                w.u8(11);
                refused(w, *why);
            }
            Message::Commit { id, truncate_to } => {
                numbers(w, 12, &[*truncate_to]);
                id.encode(w);
            }
            Message::Watch { hash, kind } => numbers(w, 23, &[*hash, *kind as u64]),
            Message::Wake { hash, kind, count } => numbers(w, 24, &[*hash, *kind as u64, *count]),
            Message::Blocked { hash, kind, waited } => {
                numbers(w, 44, &[*hash, *kind as u64, waited.map_or(0, |it| it.0 + 1)])
            }
            Message::Serve { push, is_move } => {
                w.u8(45 + u8::from(*is_move));
                push.encode(w);
            }
            Message::Served { hash } => numbers(w, 47, &[*hash]),
            Message::FeedHeads(heads) => {
                numbers(w, 41, &[heads.len() as u64]);
                for FeedHead { partition, keyspace, head, kept_after } in heads {
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    head.encode(w);
                    w.varint(*kept_after);
                }
            }
            Message::Missed { after } => numbers(w, 42, &[*after]),
            Message::Changes(steps) => {
                numbers(w, 43, &[steps.len() as u64]);
                for StepChanges { before, id, bytes } in steps {
                    before.encode(w);
                    id.encode(w);
                    w.bytes(bytes);
                }
            }
            Message::ReadIndex(list) | Message::Listen(list) => {
                numbers(w, if matches!(self, Message::ReadIndex(_)) { 13 } else { 40 }, &[list.len() as u64]);
                for HeadQuery { number, partition, keyspace, since } in list {
                    w.varint(u64::from(*number));
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    w.varint(since.0);
                }
            }
            Message::ReadIndexReply(heads) => {
                numbers(w, 14, &[heads.len() as u64]);
                for (number, head) in heads {
                    w.varint(u64::from(*number));
                    w.u8(u8::from(head.is_ok()));
                    match head {
                        Ok(head) => head.encode(w),
                        Err(why) => refused(w, *why),
                    }
                }
            }
            Message::Fetch { from, cursor, bytes_max, page_bytes } => {
                numbers(w, 31, &[u64::from(*page_bytes), *bytes_max]);
                from.encode(w);
                write_cursor(w, cursor);
            }
            Message::Page(page, history) => {
                w.u8(16);
                history.encode(w);
                return page.encode_head(w);
            }
            Message::Compare(digest) => {
                w.u8(17);
                w.u128(*digest);
            }
            Message::Positions { steps, wants_answer } => {
                numbers(w, 18, &[u64::from(*wants_answer), steps.len() as u64]);
                for (partition, keyspace, id) in steps {
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    id.encode(w);
                }
            }
            Message::Inherit { after } => numbers(w, 19, &[*after]),
            Message::Inheritance(votes, history) => {
                w.u8(20);
                history.encode(w);
                return votes.encode_head(w);
            }
            Message::ListRegisters { from } => numbers(w, 21, &[u64::from(*from)]),
            Message::Keys { from, entries, next, looked_at } => {
                numbers(
                    w,
                    22,
                    &[u64::from(*from), next.map_or(0, |next| 1 + u64::from(next)), u64::from(*looked_at)],
                );
                write_pairs(w, entries);
            }
        }
        None
    }
    fn decode(r: &mut Reader<'_>) -> Decoded<Message> {
        Ok(match r.u8()? {
            0 => {
                let (actor, stamp) = (Actor(r.varint()?), Hlc(r.varint()?));
                let (attempt, lifetime_ms, time_max_ms) = (r.varint_u32()?, r.varint_u32()?, r.varint_u32()?);
                let (full, passed_over) = (read_members(r)?, read_members(r)?);
                let (abandoned, scripts) = (read_numbers(r)?, read_pairs(r)?);
                let transactions = read_transactions(r)?.into();
                Message::Request(Box::new(Request {
                    actor,
                    stamp,
                    attempt,
                    lifetime_ms,
                    full,
                    passed_over,
                    time_max_ms,
                    abandoned,
                    scripts,
                    transactions,
                }))
            }
            25 => Message::Abandoned { stamp: Hlc(r.varint()?), numbers: read_numbers(r)? },
            26 => Message::Heartbeat(read_awaited(r)?),
            27 => Message::HeartbeatAck { busy_ms: r.varint_u32()?, missing: read_awaited(r)? },
            28 => Message::Chunk { offset: r.varint_u32()?, total: r.varint_u32()?, bytes: r.owned()? },
            32 => Message::ChunkAck { through: r.varint_u32()?, at: Micros(r.varint()?) },
            1 => Message::Nudge { through: r.varint()? },
            2 => Message::Read(alloc::vec![Transaction::decode(r)?]),
            30 => Message::Read(read_transactions(r)?),
            3 => Message::List(KeyRange {
                from: r.varint_u32()?,
                limit: r.varint_u32()?,
                with_expired: r.u8()? != 0,
            }),
            4 => Message::Answer { attempt: r.varint_u32()?, bytes: r.owned()? },
            5 => {
                let (attempt, may_be_done) = (r.varint_u32()?, r.u8()? != 0);
                let why = match r.u8()? {
                    0 => Decline::Refused(read_refused(r)?),
                    1 => Decline::NotLeader(MemberId(r.varint()? as u16)),
                    2 => Decline::TimedOut,
                    3 => Decline::Forgotten(Hlc(r.varint()?)),
                    4 => Decline::AnswersLost,
                    5 => Decline::NoRoomToImport,
                    6 => Decline::Unable,
                    7 => Decline::LacksScript,
                    8 => Decline::Prefers(MemberId(r.varint()? as u16)),
                    _ => return Err(r.error("a known refusal")),
                };
                Message::Declined { attempt, why, may_be_done }
            }
            6 => Message::Prepare { after: r.varint()?, ballot: Ballot::decode(r)? },
            7 => Message::Promise(Votes::decode(r)?),
            8 => Message::Accept {
                is_recovered: r.u8()? != 0,
                truncate_to: r.varint()?,
                ballot: Ballot::decode(r)?,
                step: read_step(r)?,
            },
            9 => Message::Accepted {
                index: r.varint()?,
                is_stored: r.u8()? != 0,
                ballot: Ballot::decode(r)?,
                applied: StepId::decode(r)?,
            },
            10 => Message::Rejected { ballot: Ballot::decode(r)?, promised: Ballot::decode(r)? },
            11 => Message::Refused(read_refused(r)?),
            12 => Message::Commit { truncate_to: r.varint()?, id: StepId::decode(r)? },
            41 => {
                let mut heads = Vec::new();
                for _ in 0..r.count(8)? {
                    let (partition, keyspace) = (PartitionId(r.u16()?), KeyspaceId(r.u8()?));
                    heads.push(FeedHead {
                        partition,
                        keyspace,
                        head: Head::decode(r)?,
                        kept_after: r.varint()?,
                    });
                }
                Message::FeedHeads(heads)
            }
            42 => Message::Missed { after: r.varint()? },
            43 => {
                let mut steps = Vec::new();
                for _ in 0..r.count(8)? {
                    steps.push(StepChanges {
                        before: StepId::decode(r)?,
                        id: StepId::decode(r)?,
                        bytes: r.owned()?,
                    });
                }
                Message::Changes(steps)
            }
            tag @ (13 | 40) => {
                let mut list = Vec::new();
                for _ in 0..r.count(5)? {
                    let (number, partition, keyspace) =
                        (r.varint_u32()?, PartitionId(r.u16()?), KeyspaceId(r.u8()?));
                    list.push(HeadQuery { number, partition, keyspace, since: Epoch(r.varint()?) });
                }
                if tag == 13 { Message::ReadIndex(list) } else { Message::Listen(list) }
            }
            14 => {
                let mut heads = Vec::new();
                for _ in 0..r.count(3)? {
                    heads.push((
                        r.varint_u32()?,
                        if r.u8()? == 1 { Ok(Head::decode(r)?) } else { Err(read_refused(r)?) },
                    ));
                }
                Message::ReadIndexReply(heads)
            }
            31 => Message::Fetch {
                page_bytes: r.varint_u32()?,
                bytes_max: r.varint()?,
                from: StepId::decode(r)?,
                cursor: read_cursor(r)?,
            },
            16 => {
                let history = History::decode(r)?;
                Message::Page(Box::new(Page::decode(r)?), history)
            }
            17 => Message::Compare(r.u128()?),
            18 => {
                let (wants_answer, mut steps) = (r.u8()? != 0, Vec::new());
                for _ in 0..r.count(15)? {
                    steps.push((PartitionId(r.u16()?), KeyspaceId(r.u8()?), StepId::decode(r)?));
                }
                Message::Positions { steps, wants_answer }
            }
            19 => Message::Inherit { after: r.varint()? },
            20 => {
                let history = History::decode(r)?;
                Message::Inheritance(Votes::decode(r)?, history)
            }
            21 => Message::ListRegisters { from: r.varint_u32()? },
            22 => {
                let (from, next) = (r.varint_u32()?, r.varint()?.checked_sub(1).map(|next| next as u32));
                Message::Keys { from, next, looked_at: r.varint_u32()?, entries: read_pairs(r)? }
            }
            tag @ (23 | 24 | 44) => {
                let (hash, kind) = (r.varint()?, Kind::of(r.u8()?).ok_or(r.error("the type of a value"))?);
                match tag {
                    23 => Message::Watch { hash, kind },
                    24 => Message::Wake { hash, kind, count: r.varint()? },
                    _ => Message::Blocked { hash, kind, waited: r.varint()?.checked_sub(1).map(Micros) },
                }
            }
            tag @ (45 | 46) => Message::Serve { push: Push::decode(r)?, is_move: tag == 46 },
            47 => Message::Served { hash: r.varint()? },
            _ => return Err(r.error("a message about a journal")),
        })
    }
}

impl Head {
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        numbers(w, u8::from(self.has_registers), &[self.last_index]);
        self.applied.encode(w);
    }
    /// Reads what [`Head::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Decoded<Head> {
        Ok(Head { has_registers: r.u8()? != 0, last_index: r.varint()?, applied: StepId::decode(r)? })
    }
}

impl Votes {
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        w.varint(self.after);
        w.u8(u8::from(self.next.is_some()));
        self.promised.encode(w);
        self.head.encode(w);
        let (ballot, step) = self.next.as_ref()?;
        ballot.encode(w);
        Some(step.bytes())
    }
    fn decode(r: &mut Reader<'_>) -> Decoded<Box<Votes>> {
        let (after, has_next, promised, head) =
            (r.varint()?, r.u8()? != 0, Ballot::decode(r)?, Head::decode(r)?);
        let next = if has_next { Some((Ballot::decode(r)?, read_step(r)?)) } else { None };
        Ok(Box::new(Votes { promised, head, after, next }))
    }
}

impl Page {
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        self.encode_head(w).into_iter().for_each(|tail| w.bytes(tail));
    }
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        match self {
            Page::Steps(steps) => {
                numbers(w, 0, &[steps.len() as u64]);
                let (last, before) = steps.split_last()?;
                before.iter().for_each(|step| w.bytes(step.bytes()));
                return Some(last.bytes());
            }
            Page::Gone => w.u8(1),
            Page::Records { first, summary, last, records, next } => {
                w.u8(2);
                first.encode(w);
                summary.encode(w);
                last.encode(w);
                write_pairs(w, records);
                write_cursor(w, next);
            }
        }
        None
    }
    /// Reads what [`Page::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Decoded<Page> {
        Ok(match r.u8()? {
            0 => {
                let mut steps = Vec::new();
                for _ in 0..r.count(1)? {
                    steps.push(read_step(r)?);
                }
                Page::Steps(steps)
            }
            1 => Page::Gone,
            2 => {
                let (first, summary, last) = (StepId::decode(r)?, Summary::decode(r)?, StepId::decode(r)?);
                Page::Records { first, summary, last, records: read_pairs(r)?, next: read_cursor(r)? }
            }
            _ => return Err(r.error("a known page")),
        })
    }
}

fn read_step(r: &mut Reader<'_>) -> Decoded<Step> {
    Step::decode(super::step::kept_part(r)?)
}

fn write_numbers(w: &mut Writer<'_>, numbers: &[u32]) {
    w.varint(numbers.len() as u64);
    numbers.iter().for_each(|number| w.varint(u64::from(*number)));
}

fn read_numbers(r: &mut Reader<'_>) -> Decoded<Vec<u32>> {
    (0..r.count(1)?).map(|_| r.varint_u32()).collect()
}

fn write_awaited(w: &mut Writer<'_>, awaited: &[Awaited]) {
    w.varint(awaited.len() as u64);
    for Awaited { partition, keyspace, op, attempt } in awaited {
        w.u16(partition.0);
        w.u8(keyspace.0);
        w.u64(*op);
        w.varint(u64::from(*attempt));
    }
}

fn read_awaited(r: &mut Reader<'_>) -> Decoded<Vec<Awaited>> {
    let read = |r: &mut Reader<'_>| {
        let (partition, keyspace) = (PartitionId(r.u16()?), KeyspaceId(r.u8()?));
        Ok(Awaited { partition, keyspace, op: r.u64()?, attempt: r.varint_u32()? })
    };
    (0..r.count(12)?).map(|_| read(r)).collect()
}

fn write_cursor(w: &mut Writer<'_>, cursor: &Option<Bytes>) {
    w.u8(u8::from(cursor.is_some()));
    cursor.iter().for_each(|cursor| w.bytes(cursor));
}

fn read_cursor(r: &mut Reader<'_>) -> Decoded<Option<Bytes>> {
    Ok(if r.u8()? != 0 { Some(Bytes::copy_from_slice(r.bytes()?)) } else { None })
}

fn write_pairs(w: &mut Writer<'_>, pairs: &[(Bytes, Bytes)]) {
    w.varint(pairs.len() as u64);
    for (key, value) in pairs {
        w.bytes(key);
        w.bytes(value);
    }
}

fn read_pairs(r: &mut Reader<'_>) -> Decoded<Vec<(Bytes, Bytes)>> {
    let mut pairs = Vec::new();
    for _ in 0..r.count(2)? {
        pairs.push((r.owned()?, r.owned()?));
    }
    Ok(pairs)
}

fn read_transactions(r: &mut Reader<'_>) -> Result<Vec<Transaction>, DecodeError> {
    let mut transactions = Vec::new();
    for _ in 0..r.count(3)? {
        transactions.push(Transaction::decode(r)?);
    }
    Ok(transactions)
}
