//! The replica's side of reads and writes. A read is told what is stored here. A write is merged with it, and acknowledged
//! once it is as durable as the keyspace asks.
//!
//! [`Replica`] owns only the requests of peers that wait for the disk or the log. `available` and `strong` say how copies merge.

use super::available;
use super::context::{Ack, Context, Origin, Part};
use super::pending::{Continuations, PartId, Token};
use super::store::key::hint_key;
use super::store::{ReadResult, Unreadable};
use super::strong;
use crate::base::{Epoch, MemberId, PartitionId};
use crate::message::{DataMessage, OpId, Read, ReadAnswer, Reason, RefusedWhy, Write, WriteAnswer};
use crate::value::RECORD_MARK;
use crate::version::Hlc;
use bytes::Bytes;

/// The operation of a peer that waits for an answer.
#[derive(Debug, Clone, Copy)]
struct Caller {
    from: MemberId,
    partition: PartitionId,
    /// 0 if it wants none.
    op: OpId,
}

/// What is done with the stored value.
#[derive(Debug, Clone)]
enum AfterRead {
    /// Answer a read of that epoch.
    Answer(Epoch),
    /// `through`: how far the sender, an owner, knows the partition to be repaired; 0 from anyone else.
    Merge {
        cell: Bytes,
        origin: Origin,
        through: Hlc,
    },
    KeepHint {
        cell: Bytes,
        origin: Origin,
    },
}

#[derive(Debug, Clone)]
pub struct Replica {
    reads: Continuations<(Caller, AfterRead)>,
    syncs: Continuations<(Caller, WriteAnswer)>,
}

/// Merges a cell, or the record of a strong key, into the stored one.
pub fn merge(
    cx: &mut Context,
    cell_key: &Bytes,
    held: ReadResult,
    copy: Bytes,
    origin: Origin,
    through: Hlc,
) -> Option<Ack> {
    match held {
        Err(Unreadable) => Some(Ack::refused(RefusedWhy::Storage)),
        Ok(held) if copy.first() == Some(&RECORD_MARK) => {
            strong::merge_record(cx, cell_key, held, &copy, origin)
        }
        Ok(held) => available::merge_cell(cx, cell_key, held, copy, origin, through),
    }
}

impl Replica {
    pub fn new() -> Replica {
        Replica { reads: Continuations::new(PartId::Replica), syncs: Continuations::new(PartId::Replica) }
    }
    pub fn on_peer_read(&mut self, cx: &mut Context, from: MemberId, partition: PartitionId, read: &Read) {
        let Read { op, epoch, keyspace, target, ref key } = *read;
        cx.saw_epoch(from, epoch);
        let (caller, (own_partition, cell_key)) =
            (Caller { from, partition, op }, cx.take_cell_key(keyspace, key));
        match target {
            _ if own_partition != partition => {} // A peer of another Q: the handshake lets none in.
            _ if cx.owns(partition) => self.read(cx, &cell_key, caller, AfterRead::Answer(epoch)),
            Some(target) => self.read(cx, &hint_key(target, &cell_key), caller, AfterRead::Answer(epoch)),
            None => caller.answer_read(cx, ReadAnswer::Refused(RefusedWhy::NotOwner)),
        }
    }
    pub fn on_peer_write(&mut self, cx: &mut Context, from: MemberId, partition: PartitionId, write: Write) {
        let Write { op, epoch, keyspace, reason, key, cell } = write;
        cx.saw_epoch(from, epoch);
        let (caller, (own_partition, cell_key)) =
            (Caller { from, partition, op }, cx.take_cell_key(keyspace, &key));
        if own_partition != partition || cx.try_keyspace(keyspace).is_none() {
            return;
        }
        if cx.is_new_to(partition) || cx.status.is_void {
            return caller.answer_write(cx, WriteAnswer::Refused(RefusedWhy::Overloaded)); // Sent again soon.
        }
        let origin = match reason {
            Reason::Client | Reason::Hint { .. } => Origin::Peer { epoch: Some(epoch), is_repair: false },
            Reason::Handoff => Origin::Peer { epoch: Some(epoch), is_repair: true },
            Reason::Repair | Reason::Owner { .. } => Origin::Peer { epoch: None, is_repair: true },
        };
        let through = if let Reason::Owner { through } = reason { through } else { Hlc(0) };
        match reason {
            _ if cx.owns(partition) => {
                self.read(cx, &cell_key, caller, AfterRead::Merge { cell, origin, through })
            }
            Reason::Hint { target } => {
                self.read(cx, &hint_key(target, &cell_key), caller, AfterRead::KeepHint { cell, origin })
            }
            _ => caller.answer_write(cx, WriteAnswer::Refused(RefusedWhy::NotOwner)),
        }
    }
    fn read(&mut self, cx: &mut Context, engine_key: &Bytes, caller: Caller, after: AfterRead) {
        match cx.read(engine_key) {
            Ok(value) => self.resume(cx, engine_key, Ok(value), caller, after),
            Err(miss) => cx.read_later(engine_key, miss, self.reads.add((caller, after))),
        }
    }
    fn resume(
        &mut self,
        cx: &mut Context,
        engine_key: &Bytes,
        value: ReadResult,
        caller: Caller,
        after: AfterRead,
    ) {
        let ack = match (after, value) {
            (AfterRead::Answer(epoch), value) => {
                return caller.answer_read(cx, read_answer(cx, caller.partition, epoch, value));
            }
            (AfterRead::Merge { cell, origin, through }, held) => {
                merge(cx, engine_key, held, cell, origin, through)
            }
            (AfterRead::KeepHint { cell, origin }, Ok(held)) => {
                available::keep_hint(cx, engine_key, held, cell, origin)
            }
            (AfterRead::KeepHint { .. }, Err(Unreadable)) => Some(Ack::refused(RefusedWhy::Storage)),
        };
        match ack.filter(|_| caller.op != 0) {
            Some(Ack { answer, until: Some(until) }) => {
                cx.store.wait(until, self.syncs.add((caller, answer)), None)
            }
            Some(Ack { answer, until: None }) => caller.answer_write(cx, answer),
            None => {}
        }
    }
}

impl Part for Replica {
    fn on_read(&mut self, cx: &mut Context, token: Token, engine_key: &Bytes, value: ReadResult) {
        let (caller, after) = self.reads.take(token);
        self.resume(cx, engine_key, value, caller, after);
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        let (caller, answer) = self.syncs.take(token);
        caller.answer_write(cx, if is_durable { answer } else { WriteAnswer::Refused(RefusedWhy::Storage) });
    }
}

impl Caller {
    fn answer_read(self, cx: &mut Context, answer: ReadAnswer) {
        cx.send(self.from, self.partition, DataMessage::ReadAnswer { op: self.op, answer });
    }
    fn answer_write(self, cx: &mut Context, answer: WriteAnswer) {
        if self.op != 0 {
            cx.send(self.from, self.partition, DataMessage::WriteAnswer { op: self.op, answer });
        }
    }
}

/// Whether the value counts is judged now that it is known, not when it was asked for.
fn read_answer(cx: &Context, partition: PartitionId, epoch: Epoch, value: ReadResult) -> ReadAnswer {
    let Ok(value) = value else { return ReadAnswer::Refused(RefusedWhy::Storage) };
    if epoch < cx.partition(partition).since {
        ReadAnswer::Refused(RefusedWhy::StaleEpoch(cx.epoch()))
    } else if cx.is_refilling() || cx.owns(partition) && cx.status.is_behind(partition) {
        // What it keeps for others is not behind.
        ReadAnswer::Refused(RefusedWhy::Refilling)
    } else {
        value.map_or(ReadAnswer::Absent, ReadAnswer::Cell)
    }
}
