//! The replica's side of reads and writes. A read is told what is stored here. A write is merged with it, and acknowledged
//! once it is as durable as the keyspace asks.
//!
//! [`Replica`] owns only the requests of peers that wait for the disk or the log. `available` and `legacy` say how copies merge.

use super::available;
use super::context::{Ack, Context, Envelope, Origin, Part};
use super::legacy::merge_register;
use super::pending::{Continuations, PartId, Token};
use super::store::key::{hint_key, is_hint};
use super::store::{ReadResult, Until};
use crate::base::{Epoch, PartitionId};
use crate::message::{DataMessage, Read, ReadAnswer, Reason, RefusedWhy, Write, WriteAnswer};
use crate::value::RECORD_MARK;
use crate::version::Hlc;
use bytes::Bytes;

/// What is done with the stored value.
#[derive(Debug, Clone)]
enum AfterRead {
    /// Answer a read of that epoch.
    Answer(Epoch),
    Merge(Bytes, Origin),
}

#[derive(Debug, Clone)]
pub struct Replica {
    reads: Continuations<(Envelope, AfterRead)>,
    syncs: Continuations<(Envelope, WriteAnswer)>,
}

/// Merges a cell, or the record of a strong key, into what is stored under an engine key.
pub fn merge(cx: &mut Context, key: &Bytes, held: ReadResult, copy: Bytes, origin: Origin) -> Option<Ack> {
    match held {
        Ok(held) if copy.first() == Some(&RECORD_MARK) && !is_hint(key) => {
            merge_register(cx, key, held, &copy, origin)
        }
        held => available::merge(cx, key, held, copy, origin),
    }
}

impl Replica {
    pub fn new() -> Replica {
        Replica { reads: Continuations::new(PartId::Replica), syncs: Continuations::new(PartId::Replica) }
    }
    pub fn on_peer_read(&mut self, cx: &mut Context, head: Envelope, read: &Read) {
        let Read { op, epoch, keyspace, target, ref key } = *read;
        cx.saw_epoch(head.from, epoch);
        let (partition, cell_key) = if cx.is_strong(keyspace) {
            cx.stored_key(keyspace, key)
        } else {
            cx.take_cell_key(keyspace, key)
        };
        let answer = ReadAnswer::Refused(RefusedWhy::NotOwner);
        match target {
            _ if partition != head.partition => {} // A peer of another Q: the handshake lets none in.
            _ if cx.owns(partition) => self.read(cx, &cell_key, head, AfterRead::Answer(epoch)),
            Some(target) => self.read(cx, &hint_key(target, &cell_key), head, AfterRead::Answer(epoch)),
            None => cx.answer(head, DataMessage::ReadAnswer { op, answer }),
        }
    }
    pub fn on_peer_write(&mut self, cx: &mut Context, head: Envelope, write: Write) {
        let Write { epoch, keyspace, reason, key, cell, .. } = write;
        cx.saw_epoch(head.from, epoch);
        let (partition, cell_key) = cx.take_cell_key(keyspace, &key);
        if partition != head.partition || cx.try_keyspace(keyspace).is_none() {
            return;
        }
        if cx.is_new_to(partition) || cx.status.is_void {
            return answer_write(cx, head, WriteAnswer::Refused(RefusedWhy::Overloaded)); // Sent again soon.
        }
        let origin = match reason {
            Reason::Client | Reason::Hint { .. } => Origin::Write(epoch),
            Reason::Handoff => Origin::Handoff(epoch),
            Reason::Repair => Origin::Repair { through: Hlc(0) },
            Reason::Owner { through } => Origin::Repair { through },
        };
        match reason {
            _ if cx.owns(partition) => self.read(cx, &cell_key, head, AfterRead::Merge(cell, origin)),
            Reason::Hint { target } => {
                self.read(cx, &hint_key(target, &cell_key), head, AfterRead::Merge(cell, origin))
            }
            _ => answer_write(cx, head, WriteAnswer::Refused(RefusedWhy::NotOwner)),
        }
    }
    fn read(&mut self, cx: &mut Context, engine_key: &Bytes, head: Envelope, after: AfterRead) {
        match cx.read(engine_key) {
            Ok(value) => self.resume(cx, engine_key, Ok(value), head, after),
            Err(miss) => cx.read_later(engine_key, miss, self.reads.add((head, after))),
        }
    }
    fn resume(&mut self, cx: &mut Context, key: &Bytes, held: ReadResult, head: Envelope, after: AfterRead) {
        match after {
            AfterRead::Answer(epoch) => {
                let answer = read_answer(cx, head.partition, epoch, held);
                cx.answer(head, DataMessage::ReadAnswer { op: head.op, answer });
            }
            AfterRead::Merge(cell, origin) => {
                match merge(cx, key, held, cell, origin).filter(|_| head.op != 0) {
                    Some(Ack { answer, .. }) if may_owe_sync(cx, origin, &answer) => {
                        cx.store.wait(Until::Synced, self.syncs.add((head, answer)), None)
                    }
                    Some(Ack { answer, until: Some(until) }) => {
                        cx.store.wait(until, self.syncs.add((head, answer)), None)
                    }
                    Some(Ack { answer, until: None }) => answer_write(cx, head, answer),
                    None => {}
                }
            }
        }
    }
}

impl Part for Replica {
    fn on_read(&mut self, cx: &mut Context, token: Token, engine_key: &Bytes, value: ReadResult) {
        let (head, after) = self.reads.take(token);
        self.resume(cx, engine_key, value, head, after);
    }
    fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        let (head, answer) = self.syncs.take(token);
        answer_write(cx, head, if is_durable { answer } else { WriteAnswer::Refused(RefusedWhy::Storage) });
    }
}

/// Whether a write comes from a later topology, which may ask for more durability than this node knows of.
fn may_owe_sync(cx: &Context, origin: Origin, answer: &WriteAnswer) -> bool {
    matches!(origin, Origin::Write(epoch) | Origin::Handoff(epoch) if epoch > cx.epoch())
        && !matches!(answer, WriteAnswer::Refused(_))
        && !cx.store.is_durable(Until::Synced)
}

fn answer_write(cx: &mut Context, asked: Envelope, answer: WriteAnswer) {
    if asked.op != 0 {
        cx.answer(asked, DataMessage::WriteAnswer { op: asked.op, answer });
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
