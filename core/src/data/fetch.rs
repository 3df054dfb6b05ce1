//! Fetches a stored value from memory or from the disk, and hands it to the part that asked for it.

use super::Refusal;
use super::access::Then;
use super::io::{Output, Work};
use super::key;
use super::shard::Shard;
use super::store::Held;
use super::stored::Stored;
use crate::lsm::{self, Lookup};
use crate::message::{DataMessage, RefusedWhy, WriteAnswer};
use crate::value::RECORD_MARK;
use alloc::string::ToString;
use bytes::Bytes;

impl Shard {
    /// Does `then` with the value under `engine_key`, now or when the disk has told it.
    pub(super) fn access(&mut self, engine_key: Bytes, then: Then) {
        if self.accesses.is_waiting_for(&engine_key) {
            return self.accesses.add(&engine_key, then);
        }
        let found = self.store.get(&engine_key);
        if !matches!(found, Lookup::OnDisk(_)) {
            self.trace_memory_read();
        }
        match found {
            Lookup::Found(bytes) => self.proceed(&engine_key, Some(bytes), then),
            Lookup::Absent => self.proceed(&engine_key, None, then),
            Lookup::OnDisk(read) => {
                self.accesses.add(&engine_key, then);
                self.read(engine_key, read);
            }
        }
    }
    fn read(&mut self, engine_key: Bytes, read: lsm::TableRead) {
        let id = self.work_id();
        self.accesses.begin_read(id, engine_key);
        self.push(Output::Work { id, work: Work::Read(read) });
    }
    pub(super) fn on_read_done(&mut self, engine_key: &Bytes, done: lsm::ReadDone) {
        if !self.store.db().is_current(&done)
            && let Lookup::OnDisk(read) = self.store.get(engine_key)
        {
            // The same question to the tables of now.
            return self.read(engine_key.clone(), read);
        }
        let result = done.result;
        if let Err(error) = &result {
            self.push(Output::Unreadable { engine_key: None, error: error.clone() });
        }
        if let Ok(Some(value)) = &result
            && self.store.db_mut().get_in_memory(engine_key).is_none()
        {
            self.store.db_mut().remember(engine_key, value);
        }
        for then in self.accesses.take(engine_key) {
            // Written meanwhile, by the access before this one: then memory knows.
            match self.store.db_mut().get_in_memory(engine_key).map_or_else(|| result.clone(), Ok) {
                Ok(value) => self.proceed(engine_key, value, then),
                Err(_) => self.abandon(engine_key, then),
            }
        }
    }
    fn proceed(&mut self, engine_key: &Bytes, value: Option<Bytes>, then: Then) {
        match then {
            Then::AnswerRead { to, partition, op, epoch } => {
                self.answer_read(to, partition, op, epoch, value);
            }
            Then::OwnRead { op } => {
                self.on_read_vote(self.me(), op, value);
            }
            Then::SpreadAfterAll(decided) => self.spread_after_all(decided, value),
            Then::SendRepair { to, partition } => self.send_repair(to, partition, engine_key, value),
            Then::DeliverNote { hint_key, target } => self.deliver_note(hint_key, target, engine_key, value),
            Then::DropHint { sent } => self.drop_hint(engine_key, value, sent),
            Then::KeepHint { cell, ack } => self.keep_hint(engine_key, value, cell, ack),
            Then::Merge { cell, ack, .. } if cell.first() == Some(&RECORD_MARK) => {
                self.merge_record(engine_key, value, &cell, ack);
            }
            Then::Vote { to, partition, op, since, question, adds } => {
                self.vote(engine_key, value, (to, partition, op, since), (question, adds));
            }
            Then::Propose => self.resume_proposing(engine_key, value),
            Then::Look { to, partition, op, is_whole } => {
                self.show(engine_key, value, (to, partition, op), is_whole);
            }
            Then::Merge { cell, ack, through } => match value.map(Held::decode).transpose() {
                Ok(held) => self.merge(engine_key, held, cell, ack, through),
                Err(_) => self.abandon(engine_key, Then::Merge { cell, ack, through }),
            },
            Then::GiveDot { op } => match value.map(Held::decode).transpose() {
                Ok(held) => self.give_dot(op, engine_key, held),
                Err(_) => self.abandon(engine_key, Then::GiveDot { op }),
            },
            Then::Collect => {
                if let Some(Ok(held)) = value.as_ref().map(Stored::decode) {
                    self.collect(engine_key, held);
                }
            }
        }
    }
    /// The disk could not tell, or told what is no cell.
    fn abandon(&mut self, engine_key: &Bytes, then: Then) {
        let refused = WriteAnswer::Refused(RefusedWhy::Storage);
        match then {
            Then::AnswerRead { to, partition, op, .. } => {
                let answer = crate::message::ReadAnswer::Refused(RefusedWhy::Storage);
                self.send(to, partition, DataMessage::ReadAnswer { op, answer });
            }
            Then::OwnRead { op } => self.on_read_refused(self.me(), op, RefusedWhy::Storage),
            Then::Merge { ack, .. } | Then::KeepHint { ack, .. } => {
                let cell_key = key::cell_of_hint(engine_key).map_or(engine_key.clone(), |found| found.1);
                if let Some(place) = key::place_of(&cell_key) {
                    self.acknowledge_now(place.partition, ack, refused);
                }
            }
            Then::GiveDot { op } => {
                self.refuse_put(op, Refusal::Storage("the cell cannot be read".to_string()))
            }
            Then::SpreadAfterAll(decided) => self.leave_in_doubt(decided.request, decided.op),
            Then::Collect => self.collect_later(engine_key),
            Then::Vote { to, partition, op, .. } => {
                self.tell_vote(to, partition, op, Err(RefusedWhy::Storage));
            }
            Then::Propose => self.resume_proposing(engine_key, None),
            Then::Look { to, partition, op, .. } => self.tell_unseen(to, partition, op, RefusedWhy::Storage),
            Then::DropHint { .. } | Then::DeliverNote { .. } | Then::SendRepair { .. } => {}
        }
    }
}
