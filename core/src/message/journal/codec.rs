//! The bytes of the messages about journals. On the wire: add, never change.

use super::{
    Ask, Awaited, Decline, FeedHead, Head, History, JournalMessage, KeyRange, Page, Probed, Step,
    StepChanges, StepId, Summary, Votes, Word,
};
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, Writer};
use crate::message::Ballot;
use crate::message::data::{read_members, write_members};
use crate::message::data::{read_refused, refused};
use crate::value::{Kind, Transaction};
use crate::version::{Actor, Hlc};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

type Decoded<T> = Result<T, DecodeError>;

impl JournalMessage {
    /// Appends its bytes behind the first.
    pub(in crate::message) fn encode(&self, w: &mut Writer<'_>) {
        let tail = self.encode_head(w);
        w.raw(tail.map_or(&[], |tail| tail));
    }
    /// The same bytes in two parts. The second one is the step or the answers that it carries, which are not copied.
    pub fn to_parts(&self) -> [Bytes; 2] {
        let mut head = Vec::new();
        let tail = self.encode_head(&mut Writer(&mut head)).cloned();
        [head.into(), tail.unwrap_or_default()]
    }
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        w.u64(self.op);
        w.varint(self.since.0);
        w.raw(&[self.keyspace.0, self.shard_count << 1 | u8::from(self.is_unfit)]);
        self.word.encode_head(w).inspect(|tail| w.varint(tail.len() as u64))
    }
    /// Reads on behind the first byte, from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Decoded<JournalMessage> {
        let (op, since, keyspace, sender) = (r.u64()?, Epoch(r.varint()?), KeyspaceId(r.u8()?), r.u8()?);
        let (is_unfit, shard_count) = (sender & 1 != 0, sender >> 1);
        Ok(JournalMessage { op, since, keyspace, is_unfit, shard_count, word: Word::decode(r)? })
    }
}

/// A tag and the numbers that follow it.
fn numbers(w: &mut Writer<'_>, tag: u8, numbers: &[u64]) {
    w.u8(tag);
    numbers.iter().for_each(|number| w.varint(*number));
}

impl Word {
    /// Returns the bytes that follow behind their length, if it ends with such.
    fn encode_head(&self, w: &mut Writer<'_>) -> Option<&Bytes> {
        match self {
            Word::Ask(ask) => {
                let [attempt, lifetime_ms, time_max_ms] =
                    [ask.attempt, ask.lifetime_ms, ask.time_max_ms].map(u64::from);
                numbers(w, 0, &[ask.actor.0, ask.stamp.0, attempt, lifetime_ms, time_max_ms]);
                write_members(w, &ask.full);
                write_members(w, &ask.passed_over);
                write_numbers(w, &ask.abandoned);
                write_pairs(w, &ask.scripts);
                w.varint(ask.transactions.len() as u64);
                ask.transactions.iter().for_each(|transaction| transaction.encode(w));
            }
            Word::Abandoned { stamp, numbers: abandoned } => {
                numbers(w, 25, &[stamp.0]);
                write_numbers(w, abandoned);
            }
            Word::Still(awaited) => {
                w.u8(26);
                write_awaited(w, awaited);
            }
            Word::StillHere { missing, busy_ms } => {
                numbers(w, 27, &[u64::from(*busy_ms)]);
                write_awaited(w, missing);
            }
            Word::Piece { offset, total, bytes } => {
                numbers(w, 28, &[*offset, *total].map(u64::from));
                return Some(bytes);
            }
            Word::PieceReceived { through } => numbers(w, 29, &[u64::from(*through)]),
            Word::Nudge { through } => numbers(w, 1, &[*through]),
            Word::Read(all) => {
                match all.len() {
                    1 => w.u8(2),
                    count => numbers(w, 30, &[count as u64]),
                }
                all.iter().for_each(|transaction| transaction.encode(w));
            }
            Word::List(range) => {
                numbers(w, 3, &[range.from.into(), range.limit.into(), range.with_expired.into()])
            }
            Word::Answer { attempt, bytes } => {
                numbers(w, 4, &[u64::from(*attempt)]);
                return Some(bytes);
            }
            Word::Declined { attempt, why, may_be_done } => {
                numbers(w, 5, &[u64::from(*attempt), u64::from(*may_be_done)]);
                match why {
                    Decline::Refused(why) => {
                        w.u8(0);
                        refused(w, *why);
                    }
                    Decline::Elsewhere(member) => numbers(w, 1, &[u64::from(member.0)]),
                    Decline::TimedOut => w.u8(2),
                    Decline::Forgotten(stamp) => numbers(w, 3, &[stamp.0]),
                    Decline::AnswersLost => w.u8(4),
                    Decline::NoRoomToImport => w.u8(5),
                    Decline::Unable => w.u8(6),
                    Decline::LacksScript => w.u8(7),
                    Decline::Prefers(member) => numbers(w, 8, &[u64::from(member.0)]),
                }
            }
            Word::Prepare { ballot, after } => {
                numbers(w, 6, &[*after]);
                ballot.encode(w);
            }
            Word::Promise(votes) => {
                w.u8(7);
                return votes.encode_head(w);
            }
            Word::Accept { ballot, step, is_recovered, floor } => {
                numbers(w, 8, &[u64::from(*is_recovered), *floor]);
                ballot.encode(w);
                return Some(step.bytes());
            }
            Word::Accepted { ballot, index, is_stored, applied } => {
                numbers(w, 9, &[*index, u64::from(*is_stored)]);
                ballot.encode(w);
                applied.encode(w);
            }
            Word::Rejected { ballot, promised } => {
                w.u8(10);
                ballot.encode(w);
                promised.encode(w);
            }
            Word::Refused(why) => {
                w.u8(11);
                refused(w, *why);
            }
            Word::Decided { id, floor } => {
                numbers(w, 12, &[*floor]);
                id.encode(w);
            }
            Word::Watch { hash, kind } => numbers(w, 23, &[*hash, *kind as u64]),
            Word::Wake { hash, kind, count } => numbers(w, 24, &[*hash, *kind as u64, *count]),
            Word::FeedHeads(heads) => {
                numbers(w, 41, &[heads.len() as u64]);
                for FeedHead { partition, keyspace, head, kept_after } in heads {
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    head.encode(w);
                    w.varint(*kept_after);
                }
            }
            Word::Missed { after } => numbers(w, 42, &[*after]),
            Word::Changes(steps) => {
                numbers(w, 43, &[steps.len() as u64]);
                for StepChanges { before, id, bytes } in steps {
                    before.encode(w);
                    id.encode(w);
                    w.bytes(bytes);
                }
            }
            Word::Probe(list) | Word::Listen(list) => {
                numbers(w, if matches!(self, Word::Probe(_)) { 13 } else { 40 }, &[list.len() as u64]);
                for Probed { number, partition, keyspace, since } in list {
                    w.varint(u64::from(*number));
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    w.varint(since.0);
                }
            }
            Word::Heads(heads) => {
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
            Word::Fetch { from, cursor, bytes_max } => {
                numbers(w, 15, &[*bytes_max]);
                from.encode(w);
                write_cursor(w, cursor);
            }
            Word::Page(page, history) => {
                w.u8(16);
                history.encode(w);
                return page.encode_head(w);
            }
            Word::Compare(digest) => {
                w.u8(17);
                w.u128(*digest);
            }
            Word::Positions { steps, wants_answer } => {
                numbers(w, 18, &[u64::from(*wants_answer), steps.len() as u64]);
                for (partition, keyspace, id) in steps {
                    w.u16(partition.0);
                    w.u8(keyspace.0);
                    id.encode(w);
                }
            }
            Word::Inherit { after } => numbers(w, 19, &[*after]),
            Word::Inheritance(votes, history) => {
                w.u8(20);
                history.encode(w);
                return votes.encode_head(w);
            }
            Word::ListRegisters { from } => numbers(w, 21, &[u64::from(*from)]),
            Word::Keys { from, entries, next, looked_at } => {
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
    fn decode(r: &mut Reader<'_>) -> Decoded<Word> {
        Ok(match r.u8()? {
            0 => {
                let (actor, stamp) = (Actor(r.varint()?), Hlc(r.varint()?));
                let (attempt, lifetime_ms, time_max_ms) = (r.varint_u32()?, r.varint_u32()?, r.varint_u32()?);
                let (full, passed_over) = (read_members(r)?, read_members(r)?);
                let (abandoned, scripts) = (read_numbers(r)?, read_pairs(r)?);
                let transactions = read_transactions(r)?.into();
                Word::Ask(Box::new(Ask {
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
            25 => Word::Abandoned { stamp: Hlc(r.varint()?), numbers: read_numbers(r)? },
            26 => Word::Still(read_awaited(r)?),
            27 => Word::StillHere { busy_ms: r.varint_u32()?, missing: read_awaited(r)? },
            28 => Word::Piece { offset: r.varint_u32()?, total: r.varint_u32()?, bytes: r.owned()? },
            29 => Word::PieceReceived { through: r.varint_u32()? },
            1 => Word::Nudge { through: r.varint()? },
            2 => Word::Read(alloc::vec![Transaction::decode(r)?]),
            30 => Word::Read(read_transactions(r)?),
            3 => Word::List(KeyRange {
                from: r.varint_u32()?,
                limit: r.varint_u32()?,
                with_expired: r.u8()? != 0,
            }),
            4 => Word::Answer { attempt: r.varint_u32()?, bytes: r.owned()? },
            5 => {
                let (attempt, may_be_done) = (r.varint_u32()?, r.u8()? != 0);
                let why = match r.u8()? {
                    0 => Decline::Refused(read_refused(r)?),
                    1 => Decline::Elsewhere(MemberId(r.varint()? as u16)),
                    2 => Decline::TimedOut,
                    3 => Decline::Forgotten(Hlc(r.varint()?)),
                    4 => Decline::AnswersLost,
                    5 => Decline::NoRoomToImport,
                    6 => Decline::Unable,
                    7 => Decline::LacksScript,
                    8 => Decline::Prefers(MemberId(r.varint()? as u16)),
                    _ => return Err(r.error("a known refusal")),
                };
                Word::Declined { attempt, why, may_be_done }
            }
            6 => Word::Prepare { after: r.varint()?, ballot: Ballot::decode(r)? },
            7 => Word::Promise(Votes::decode(r)?),
            8 => Word::Accept {
                is_recovered: r.u8()? != 0,
                floor: r.varint()?,
                ballot: Ballot::decode(r)?,
                step: read_step(r)?,
            },
            9 => Word::Accepted {
                index: r.varint()?,
                is_stored: r.u8()? != 0,
                ballot: Ballot::decode(r)?,
                applied: StepId::decode(r)?,
            },
            10 => Word::Rejected { ballot: Ballot::decode(r)?, promised: Ballot::decode(r)? },
            11 => Word::Refused(read_refused(r)?),
            12 => Word::Decided { floor: r.varint()?, id: StepId::decode(r)? },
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
                Word::FeedHeads(heads)
            }
            42 => Word::Missed { after: r.varint()? },
            43 => {
                let mut steps = Vec::new();
                for _ in 0..r.count(8)? {
                    steps.push(StepChanges {
                        before: StepId::decode(r)?,
                        id: StepId::decode(r)?,
                        bytes: r.owned()?,
                    });
                }
                Word::Changes(steps)
            }
            tag @ (13 | 40) => {
                let mut list = Vec::new();
                for _ in 0..r.count(5)? {
                    let (number, partition, keyspace) =
                        (r.varint_u32()?, PartitionId(r.u16()?), KeyspaceId(r.u8()?));
                    list.push(Probed { number, partition, keyspace, since: Epoch(r.varint()?) });
                }
                if tag == 13 { Word::Probe(list) } else { Word::Listen(list) }
            }
            14 => {
                let mut heads = Vec::new();
                for _ in 0..r.count(3)? {
                    heads.push((
                        r.varint_u32()?,
                        if r.u8()? == 1 { Ok(Head::decode(r)?) } else { Err(read_refused(r)?) },
                    ));
                }
                Word::Heads(heads)
            }
            15 => Word::Fetch { bytes_max: r.varint()?, from: StepId::decode(r)?, cursor: read_cursor(r)? },
            16 => {
                let history = History::decode(r)?;
                Word::Page(Box::new(Page::decode(r)?), history)
            }
            17 => Word::Compare(r.u128()?),
            18 => {
                let (wants_answer, mut steps) = (r.u8()? != 0, Vec::new());
                for _ in 0..r.count(15)? {
                    steps.push((PartitionId(r.u16()?), KeyspaceId(r.u8()?), StepId::decode(r)?));
                }
                Word::Positions { steps, wants_answer }
            }
            19 => Word::Inherit { after: r.varint()? },
            20 => {
                let history = History::decode(r)?;
                Word::Inheritance(Votes::decode(r)?, history)
            }
            21 => Word::ListRegisters { from: r.varint_u32()? },
            22 => {
                let (from, next) = (r.varint_u32()?, r.varint()?.checked_sub(1).map(|next| next as u32));
                Word::Keys { from, next, looked_at: r.varint_u32()?, entries: read_pairs(r)? }
            }
            tag @ (23 | 24) => {
                let (hash, kind) = (r.varint()?, Kind::of(r.u8()?).ok_or(r.error("the type of a value"))?);
                if tag == 23 {
                    Word::Watch { hash, kind }
                } else {
                    Word::Wake { hash, kind, count: r.varint()? }
                }
            }
            _ => return Err(r.error("a message about a journal")),
        })
    }
}

impl Head {
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        numbers(w, u8::from(self.has_registers), &[self.top]);
        self.applied.encode(w);
    }
    /// Reads what [`Head::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Decoded<Head> {
        Ok(Head { has_registers: r.u8()? != 0, top: r.varint()?, applied: StepId::decode(r)? })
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
