//! Encoding of data messages.

use super::{
    Before, DataMessage, Forward, ForwardAnswer, Listing, OpId, PagedCell, Position, Pull, Read, ReadAnswer,
    Reason, RefusedWhy, RoundStep, Scan, ScannedKey, SumsOf, TreeSums, Write, WriteAnswer,
};
use crate::base::{DecodeError, Epoch, KeyspaceId, MemberId, PartitionId, Reader, Writer};
use crate::message::journal::JournalPacket;
use crate::version::{Actor, Dot, Expiry, Hlc, Stamp, VersionVector};
use alloc::boxed::Box;
use alloc::vec::Vec;

const BUNDLE: u8 = 62;

impl DataMessage {
    /// Its first byte on the wire: add, never change.
    fn tag(&self) -> u8 {
        if matches!(self, DataMessage::Journal(_)) { JournalPacket::TAG } else { self.kind() }
    }
    /// Appends the message's bytes.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let mut w = Writer(bytes);
        w.u8(self.tag());
        match self {
            DataMessage::Write(Write { op, epoch, keyspace, reason, key, cell }) => {
                head(&mut w, *op, *epoch);
                w.u8(keyspace.0);
                match reason {
                    Reason::Client => w.u8(0),
                    Reason::Repair => w.u8(1),
                    Reason::Handoff => w.u8(3),
                    Reason::Owner { through } => {
                        w.u8(4);
                        w.u64(through.0);
                    }
                    Reason::Hint { target } => {
                        w.u8(2);
                        w.u16(target.0);
                    }
                }
                w.bytes(key);
                w.bytes(cell);
            }
            DataMessage::WriteAnswer { op, answer } => {
                w.u64(*op);
                match answer {
                    WriteAnswer::Held => w.u8(0),
                    WriteAnswer::Outrun(above) => {
                        w.u8(1);
                        stamp(&mut w, *above);
                    }
                    WriteAnswer::Refused(why) => {
                        w.u8(2);
                        refused(&mut w, *why);
                    }
                    WriteAnswer::HeldAfter(before) => {
                        w.u8(3);
                        stamp(&mut w, before.stamp);
                        w.u8(u8::from(before.was_there));
                    }
                }
            }
            DataMessage::Read(Read { op, epoch, keyspace, target, key }) => {
                head(&mut w, *op, *epoch);
                w.u8(keyspace.0);
                w.u32(target.map_or(0, |target| u32::from(target.0) + 1));
                w.bytes(key);
            }
            DataMessage::ReadAnswer { op, answer } => {
                w.u64(*op);
                match answer {
                    ReadAnswer::Absent => w.u8(0),
                    ReadAnswer::Cell(cell) => {
                        w.u8(1);
                        w.bytes(cell);
                    }
                    ReadAnswer::Refused(why) => {
                        w.u8(2);
                        refused(&mut w, *why);
                    }
                }
            }
            DataMessage::Forward(put) => {
                head(&mut w, put.op, put.epoch);
                w.u8(put.keyspace.0);
                w.bytes(&put.key);
                stamp(&mut w, put.stamp);
                let flags = u8::from(put.value.is_some())
                    | u8::from(put.context.is_some()) << 1
                    | u8::from(put.is_final) << 2;
                w.u8(flags);
                if let Some(value) = &put.value {
                    w.bytes(value);
                }
                if let Some(context) = &put.context {
                    w.varint(context.len() as u64);
                    for dot in context.iter() {
                        w.u64(dot.actor.0);
                        w.varint(dot.counter);
                    }
                }
                put.expiry.encode(&mut w);
                w.u8(put.w);
                w.u32(put.lifetime_ms);
            }
            DataMessage::ForwardAnswer { op, answer } => {
                w.u64(*op);
                forward_answer(&mut w, answer);
            }
            DataMessage::Pull(Pull { op, epoch, from }, held) => {
                head(&mut w, *op, *epoch);
                w.u8(from.keyspace.0);
                w.u32(from.hash);
                w.varint(held.len() as u64);
                for (keyspace, sums) in held {
                    w.u8(keyspace.0);
                    tree_sums(&mut w, sums);
                }
            }
            DataMessage::PullPage { op, page, through } => {
                w.u64(*op);
                w.u64(through.0);
                w.u8(u8::from(page.is_some()));
                if let Some((cells, next)) = page {
                    w.u8(next.map_or(0, |next| next.keyspace.0));
                    option_u32(&mut w, next.map(|next| next.hash));
                    w.varint(cells.len() as u64);
                    for cell in cells {
                        w.u8(cell.keyspace.0);
                        w.bytes(&cell.key);
                        w.bytes(&cell.cell);
                    }
                }
            }
            DataMessage::Scan(Scan { op, epoch, keyspace, from, limit }) => {
                head(&mut w, *op, *epoch);
                w.u8(keyspace.0);
                w.u32(*from);
                w.u32(*limit);
            }
            DataMessage::ScanPage { op, keys, next, listing } => {
                w.u64(*op);
                w.u8(*listing as u8);
                option_u32(&mut w, *next);
                w.varint(keys.len() as u64);
                for key in keys {
                    w.u32(key.hash);
                    w.u8(u8::from(key.live));
                    stamp(&mut w, key.stamp);
                    w.bytes(&key.key);
                }
            }
            DataMessage::Count { op, keyspace } => {
                w.u64(*op);
                w.u8(keyspace.0);
            }
            DataMessage::HintsAsked { op } => w.u64(*op),
            DataMessage::HintsKept { op, count, shard_count } => {
                w.u64(*op);
                w.varint(*count);
                w.u8(*shard_count);
            }
            DataMessage::Pressure { steps } => w.u8(*steps),
            DataMessage::Bundle(parts) => {
                w.varint(parts.len() as u64);
                for (partition, part) in parts {
                    Writer(bytes).u16(partition.0);
                    part.encode(bytes);
                }
            }
            DataMessage::CountAnswer { op, count } => {
                w.u64(*op);
                w.varint(*count);
            }
            DataMessage::Round { op, epoch, step, through } => {
                head(&mut w, *op, *epoch);
                w.u8(*step as u8);
                w.u64(through.0);
            }
            DataMessage::RepairRound { op, epoch, step, without: member }
            | DataMessage::RecopyRound { op, epoch, step, lost: member } => {
                head(&mut w, *op, *epoch);
                w.u8(*step as u8);
                w.u16(member.0);
            }
            DataMessage::RoundDone { op, step, life } => {
                w.u64(*op);
                w.u8(*step as u8);
                w.u64(*life);
            }
            DataMessage::SumsAsked { op, epoch, of } => {
                head(&mut w, *op, *epoch);
                match *of {
                    SumsOf::RootsUnless(digest) => {
                        w.u8(0);
                        w.u128(digest);
                    }
                    SumsOf::Branches(keyspace) => w.raw(&[1, keyspace.0]),
                    SumsOf::Leaves(keyspace, branch) => w.raw(&[2, keyspace.0, branch]),
                    SumsOf::Range(keyspace, from, to) => {
                        w.raw(&[3, keyspace.0]);
                        w.u32(from);
                        w.u32(to);
                    }
                }
            }
            DataMessage::SumsTold { op, sums } => {
                w.u64(*op);
                w.u8(u8::from(sums.is_some()));
                if let Some(sums) = sums {
                    w.varint(sums.len() as u64);
                    sums.iter().for_each(|sum| w.u128(*sum));
                }
            }
            DataMessage::Journal(message) => message.encode(&mut w),
        }
    }
    /// Reads one message from bytes that may be anything.
    pub fn decode(r: &mut Reader<'_>) -> Result<DataMessage, DecodeError> {
        Ok(match r.u8()? {
            1 => {
                let (op, epoch) = read_head(r)?;
                let keyspace = KeyspaceId(r.u8()?);
                let reason = match r.u8()? {
                    0 => Reason::Client,
                    1 => Reason::Repair,
                    3 => Reason::Handoff,
                    2 => Reason::Hint { target: MemberId(r.u16()?) },
                    4 => Reason::Owner { through: Hlc(r.u64()?) },
                    _ => return Err(r.error("a known reason")),
                };
                DataMessage::Write(Write { op, epoch, keyspace, reason, key: r.owned()?, cell: r.owned()? })
            }
            2 => {
                let op = r.u64()?;
                let answer = match r.u8()? {
                    0 => WriteAnswer::Held,
                    1 => WriteAnswer::Outrun(read_stamp(r)?),
                    2 => WriteAnswer::Refused(read_refused(r)?),
                    3 => WriteAnswer::HeldAfter(Before { stamp: read_stamp(r)?, was_there: r.u8()? != 0 }),
                    _ => return Err(r.error("a known answer")),
                };
                DataMessage::WriteAnswer { op, answer }
            }
            3 => {
                let (op, epoch) = read_head(r)?;
                let keyspace = KeyspaceId(r.u8()?);
                let target = match r.u32()? {
                    0 => None,
                    number => Some(member(r, number - 1)?),
                };
                DataMessage::Read(Read { op, epoch, keyspace, target, key: r.owned()? })
            }
            4 => {
                let op = r.u64()?;
                let answer = match r.u8()? {
                    0 => ReadAnswer::Absent,
                    1 => ReadAnswer::Cell(r.owned()?),
                    2 => ReadAnswer::Refused(read_refused(r)?),
                    _ => return Err(r.error("a known answer")),
                };
                DataMessage::ReadAnswer { op, answer }
            }
            5 => {
                let (op, epoch) = read_head(r)?;
                let keyspace = KeyspaceId(r.u8()?);
                let key = r.owned()?;
                let stamp = read_stamp(r)?;
                let flags = r.u8()?;
                let value = if flags & 1 != 0 { Some(r.owned()?) } else { None };
                let mut context = None;
                if flags & 2 != 0 {
                    let mut seen = VersionVector::new();
                    for _ in 0..r.count(9)? {
                        seen.add(Dot { actor: Actor(r.u64()?), counter: r.varint()? });
                    }
                    context = Some(seen);
                }
                DataMessage::Forward(Box::new(Forward {
                    op,
                    epoch,
                    keyspace,
                    key,
                    stamp,
                    value,
                    context,
                    expiry: Expiry::decode(r)?,
                    w: r.u8()?,
                    lifetime_ms: r.u32()?,
                    is_final: flags & 4 != 0,
                }))
            }
            6 => DataMessage::ForwardAnswer { op: r.u64()?, answer: read_forward_answer(r)? },
            13 => {
                let (op, epoch) = read_head(r)?;
                let from = Position { keyspace: KeyspaceId(r.u8()?), hash: r.u32()? };
                let count = r.count(1 + size_of::<TreeSums>())?;
                let held = (0..count).map(|_| Ok((KeyspaceId(r.u8()?), read_tree_sums(r)?)));
                DataMessage::Pull(Pull { op, epoch, from }, held.collect::<Result<_, DecodeError>>()?)
            }
            14 => {
                let op = r.u64()?;
                let through = Hlc(r.u64()?);
                let mut page = None;
                if r.u8()? != 0 {
                    let keyspace = KeyspaceId(r.u8()?);
                    let next = read_option_u32(r)?.map(|hash| Position { keyspace, hash });
                    let mut cells = Vec::new();
                    for _ in 0..r.count(3)? {
                        cells.push(PagedCell {
                            keyspace: KeyspaceId(r.u8()?),
                            key: r.owned()?,
                            cell: r.owned()?,
                        });
                    }
                    page = Some((cells, next));
                }
                DataMessage::PullPage { op, page, through }
            }
            15 => {
                let (op, epoch) = read_head(r)?;
                let keyspace = KeyspaceId(r.u8()?);
                DataMessage::Scan(Scan { op, epoch, keyspace, from: r.u32()?, limit: r.u32()? })
            }
            16 => {
                let op = r.u64()?;
                let listing = match r.u8()? {
                    0 => Listing::Whole,
                    2 => Listing::Dead,
                    _ => Listing::Refused,
                };
                let next = read_option_u32(r)?;
                let mut keys = Vec::new();
                for _ in 0..r.count(16)? {
                    let hash = r.u32()?;
                    let live = r.u8()? != 0;
                    keys.push(ScannedKey { hash, live, stamp: read_stamp(r)?, key: r.owned()? });
                }
                DataMessage::ScanPage { op, keys, next, listing }
            }
            17 => DataMessage::Count { op: r.u64()?, keyspace: KeyspaceId(r.u8()?) },
            18 => DataMessage::CountAnswer { op: r.u64()?, count: r.varint()? },
            31 => DataMessage::HintsAsked { op: r.u64()? },
            32 => match (r.u64()?, r.varint()?, r.u8()?) {
                (op, count, shard_count @ (1 | 2 | 4 | 8 | 16)) => {
                    DataMessage::HintsKept { op, count, shard_count }
                }
                _ => return Err(r.error("a number of shards")),
            },
            33 => {
                let (op, epoch) = read_head(r)?;
                DataMessage::Round { op, epoch, step: read_step(r)?, through: Hlc(r.u64()?) }
            }
            47 => {
                let (op, epoch) = read_head(r)?;
                DataMessage::RepairRound { op, epoch, step: read_step(r)?, without: MemberId(r.u16()?) }
            }
            63 => {
                let (op, epoch) = read_head(r)?;
                DataMessage::RecopyRound { op, epoch, step: read_step(r)?, lost: MemberId(r.u16()?) }
            }
            BUNDLE => DataMessage::Bundle(read_parts(r)?),
            49 => DataMessage::Pressure { steps: r.u8()? },
            34 => DataMessage::RoundDone { op: r.u64()?, step: read_step(r)?, life: r.u64()? },
            35 => {
                let (op, epoch) = read_head(r)?;
                let of = match r.u8()? {
                    0 => SumsOf::RootsUnless(r.u128()?),
                    1 => SumsOf::Branches(KeyspaceId(r.u8()?)),
                    2 => match (r.u8()?, r.u8()?) {
                        (keyspace, branch @ 0..32) => SumsOf::Leaves(KeyspaceId(keyspace), branch),
                        _ => return Err(r.error("a branch of a tree")),
                    },
                    3 => match (r.u8()?, r.u32()?, r.u32()?) {
                        (keyspace, from, to) if from <= to => SumsOf::Range(KeyspaceId(keyspace), from, to),
                        _ => return Err(r.error("a range of hashes")),
                    },
                    _ => return Err(r.error("a known part of a tree")),
                };
                DataMessage::SumsAsked { op, epoch, of }
            }
            36 => {
                let op = r.u64()?;
                let mut sums = None;
                if r.u8()? != 0 {
                    let count = r.count(16)?;
                    sums = Some((0..count).map(|_| r.u128()).collect::<Result<_, _>>()?);
                }
                DataMessage::SumsTold { op, sums }
            }
            JournalPacket::TAG => DataMessage::Journal(JournalPacket::decode(r)?),
            _ => return Err(r.error("a known data message")),
        })
    }
}

fn head(w: &mut Writer<'_>, op: OpId, epoch: Epoch) {
    w.u64(op);
    w.varint(epoch.0);
}
fn read_head(r: &mut Reader<'_>) -> Result<(OpId, Epoch), DecodeError> {
    Ok((r.u64()?, Epoch(r.varint()?)))
}
fn stamp(w: &mut Writer<'_>, stamp: Stamp) {
    w.u64(stamp.hlc.0);
    w.u16(stamp.member.0);
}
fn read_stamp(r: &mut Reader<'_>) -> Result<Stamp, DecodeError> {
    Ok(Stamp { hlc: Hlc(r.u64()?), member: MemberId(r.u16()?) })
}
fn member(r: &Reader<'_>, number: u32) -> Result<MemberId, DecodeError> {
    u16::try_from(number).map(MemberId).map_err(|_| r.error("a member number"))
}
fn option_u32(w: &mut Writer<'_>, value: Option<u32>) {
    w.u8(u8::from(value.is_some()));
    w.u32(value.unwrap_or(0));
}
fn read_option_u32(r: &mut Reader<'_>) -> Result<Option<u32>, DecodeError> {
    let some = r.u8()? != 0;
    let value = r.u32()?;
    Ok(some.then_some(value))
}
fn tree_sums(w: &mut Writer<'_>, sums: &TreeSums) {
    for sum in sums {
        w.u128(*sum);
    }
}
fn read_tree_sums(r: &mut Reader<'_>) -> Result<Box<TreeSums>, DecodeError> {
    let mut sums = Box::new([0; 32]);
    for sum in sums.iter_mut() {
        *sum = r.u128()?;
    }
    Ok(sums)
}
pub fn write_members(w: &mut Writer<'_>, members: &[MemberId]) {
    w.varint(members.len() as u64);
    members.iter().for_each(|member| w.u16(member.0));
}
pub fn read_members(r: &mut Reader<'_>) -> Result<Vec<MemberId>, DecodeError> {
    (0..r.count(2)?).map(|_| r.u16().map(MemberId)).collect()
}
fn read_step(r: &mut Reader<'_>) -> Result<RoundStep, DecodeError> {
    Ok(match r.u8()? {
        0 => RoundStep::Promise,
        1 => RoundStep::Home,
        2 => RoundStep::Agree,
        3 => RoundStep::Know,
        4 => RoundStep::Free,
        _ => return Err(r.error("a known step")),
    })
}
pub fn refused(w: &mut Writer<'_>, why: RefusedWhy) {
    match why {
        RefusedWhy::StaleEpoch(epoch) => {
            w.u8(0);
            w.varint(epoch.0);
        }
        RefusedWhy::NotOwner => w.u8(1),
        RefusedWhy::Refilling => w.u8(2),
        RefusedWhy::Storage => w.u8(3),
        RefusedWhy::HintQuota => w.u8(4),
        RefusedWhy::Overloaded => w.u8(5),
        RefusedWhy::Past => w.u8(6),
        RefusedWhy::DiskFull => w.u8(7),
    }
}
pub fn read_refused(r: &mut Reader<'_>) -> Result<RefusedWhy, DecodeError> {
    Ok(match r.u8()? {
        0 => RefusedWhy::StaleEpoch(Epoch(r.varint()?)),
        1 => RefusedWhy::NotOwner,
        2 => RefusedWhy::Refilling,
        3 => RefusedWhy::Storage,
        4 => RefusedWhy::HintQuota,
        5 => RefusedWhy::Overloaded,
        6 => RefusedWhy::Past,
        7 => RefusedWhy::DiskFull,
        _ => return Err(r.error("a known refusal")),
    })
}
fn forward_answer(w: &mut Writer<'_>, answer: &ForwardAnswer) {
    match answer {
        ForwardAnswer::Done { existed, acks, hinted } => {
            w.u8(0);
            w.raw(&[u8::from(*existed), *acks, *hinted]);
        }
        ForwardAnswer::Behind(above) => {
            w.u8(1);
            stamp(w, *above);
        }
        ForwardAnswer::Outrun(above) => {
            w.u8(2);
            stamp(w, *above);
        }
        ForwardAnswer::Refused(why) => {
            w.u8(3);
            refused(w, *why);
        }
        ForwardAnswer::TooFew { reachable, needed } => w.raw(&[4, *reachable, *needed]),
        ForwardAnswer::TooManySiblings(count) => w.raw(&[5, *count]),
        ForwardAnswer::Expired(millis) => {
            w.u8(6);
            w.varint(*millis);
        }
        ForwardAnswer::InDoubt { acks, needed } => w.raw(&[7, *acks, *needed]),
        ForwardAnswer::PartlyStored { full } => {
            w.u8(9);
            write_members(w, full);
        }
        ForwardAnswer::Ahead(millis) => {
            w.u8(8);
            w.varint(*millis);
        }
    }
}

fn read_parts(r: &mut Reader<'_>) -> Result<Vec<(PartitionId, DataMessage)>, DecodeError> {
    // A partition, a tag and an operation take so many bytes.
    let count = r.count(11)?;
    let mut parts = Vec::with_capacity(count.min(1 << 10));
    for _ in 0..count {
        let partition = PartitionId(r.u16()?);
        if r.clone().u8()? == BUNDLE {
            return Err(r.error("a part that is no bundle"));
        }
        parts.push((partition, DataMessage::decode(r)?));
    }
    Ok(parts)
}

fn read_forward_answer(r: &mut Reader<'_>) -> Result<ForwardAnswer, DecodeError> {
    Ok(match r.u8()? {
        0 => ForwardAnswer::Done { existed: r.u8()? != 0, acks: r.u8()?, hinted: r.u8()? },
        1 => ForwardAnswer::Behind(read_stamp(r)?),
        2 => ForwardAnswer::Outrun(read_stamp(r)?),
        3 => ForwardAnswer::Refused(read_refused(r)?),
        4 => ForwardAnswer::TooFew { reachable: r.u8()?, needed: r.u8()? },
        5 => ForwardAnswer::TooManySiblings(r.u8()?),
        6 => ForwardAnswer::Expired(r.varint()?),
        7 => ForwardAnswer::InDoubt { acks: r.u8()?, needed: r.u8()? },
        8 => ForwardAnswer::Ahead(r.varint()?),
        9 => ForwardAnswer::PartlyStored { full: read_members(r)? },
        _ => return Err(r.error("a known answer")),
    })
}

#[cfg(test)]
mod tests;
