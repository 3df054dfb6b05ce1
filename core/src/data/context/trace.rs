//! Trace events of a shard: who asked for what, who answered, how it ended, and what the engine did.

use super::Context;
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{MemberId, PartitionId};
use crate::data::client::Requester;
use crate::data::store::StoredCell;
use crate::lsm;
use crate::message::{Ballot, OpId};
use crate::version::Stamp;
use bytes::Bytes;

impl Context {
    /// `needed`: the votes that decide it, among the owners and among those to come.
    pub fn trace_started(
        &mut self,
        id: OpId,
        requester: Requester,
        verb: Verb,
        partition: PartitionId,
        needed: [u8; 2],
        key: &[u8],
    ) {
        if self.trace.on() {
            let key = self.trace.string(self.now.mono, key);
            let [needed, of_next] = needed.map(u32::from);
            let (requester, [low, high]) = match requester {
                Requester::Client(request) => (0, split(request.0)),
                Requester::Peer(member, op) => (u32::from(member.0) + 1, split(op)),
            };
            let payload = [verb as u32, u32::from(partition.0), key, needed, of_next, requester, low, high];
            self.trace_op(Kind::RequestStarted, id, &payload);
        }
    }
    /// The same for an operation that a majority decides.
    pub fn trace_vote(
        &mut self,
        id: OpId,
        requester: Requester,
        verb: Verb,
        partition: PartitionId,
        key: &[u8],
    ) {
        let majority =
            |members: &[MemberId]| if members.is_empty() { 0 } else { members.len() as u8 / 2 + 1 };
        let state = self.partition(partition);
        let next = if self.view().topology.is_learning { &[] } else { &state.next[..] };
        self.trace_started(id, requester, verb, partition, [majority(&state.owners), majority(next)], key);
    }
    pub fn trace_ended(&mut self, id: OpId, ended: Ended, acks: u8, hinted: u8) {
        self.trace_op(Kind::RequestEnded, id, &[ended as u32, u32::from(acks), u32::from(hinted)]);
    }
    pub fn trace_answered(&mut self, id: OpId, member: MemberId, answer: Answered) {
        self.trace_op(Kind::ReplicaAnswered, id, &[u32::from(member.0), answer as u32]);
    }
    /// `owner`: for whom `member` is asked, if it is a fallback.
    pub fn trace_asked(&mut self, id: OpId, member: MemberId, is_hedge: bool, owner: Option<MemberId>) {
        let owner = owner.map_or(0, |owner| u32::from(owner.0) + 1);
        self.trace_op(Kind::ReplicaAsked, id, &[u32::from(member.0), u32::from(is_hedge), owner]);
    }
    /// Tells of a put's stamp.
    pub fn trace_stamped(&mut self, id: OpId, stamp: Stamp) {
        let [low, high] = split(stamp.hlc.0);
        self.trace_op(Kind::Stamped, id, &[low, high, u32::from(stamp.member.0)]);
    }
    /// Tells under which ballot a step is voted on.
    pub fn trace_balloted(&mut self, id: OpId, ballot: Ballot, step: u32) {
        let [low, high] = split(ballot.round);
        self.trace_op(Kind::Balloted, id, &[low, high, u32::from(ballot.member), step]);
    }
    pub fn trace_merged(&mut self, key: &Bytes, partition: PartitionId, new: &StoredCell, is_new: bool) {
        if self.trace.on() {
            let name = self.trace.string(self.now.mono, key);
            let siblings = new.cell.siblings().len() as u32;
            let payload = [u32::from(partition.0), name, siblings, u32::from(is_new)];
            self.trace.emit(self.now.mono, Kind::CellMerged, &payload);
        }
    }
    pub fn trace_memory_read(&mut self) {
        if self.trace.on() {
            self.trace_engine([lsm::Event::Read { step: lsm::ReadStep::Memory, table: 0 }]);
        }
    }
    /// Records an event about an operation: its number as two words, then `rest`.
    pub fn trace_op(&mut self, kind: Kind, op: OpId, rest: &[u32]) {
        if self.trace.on() {
            self.trace.emit_parts(self.now.mono, kind, &split(op), rest);
        }
    }
    pub fn trace_event(&mut self, kind: Kind, payload: &[u32]) {
        self.trace.emit(self.now.mono, kind, payload);
    }
    /// Records what the engine did since the last call.
    pub fn trace_store(&mut self) {
        let events = self.store.take_events();
        self.trace_engine(events);
    }
    pub fn trace_engine(&mut self, events: impl IntoIterator<Item = lsm::Event>) {
        let short = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        let mut emit = |kind, payload: &[u32]| self.trace.emit(self.now.mono, kind, payload);
        for event in events {
            match event {
                lsm::Event::Appended { bytes, records } => {
                    emit(Kind::LogAppended, &[short(bytes), short(records)]);
                }
                lsm::Event::Synced(through) => emit(Kind::LogSynced, &split(through.0)),
                lsm::Event::Frozen { bytes } => emit(Kind::MemtableFrozen, &[short(bytes)]),
                lsm::Event::Flushed { table, entries, bytes } => {
                    emit(Kind::TableFlushed, &[short(table), short(entries), short(bytes)]);
                }
                lsm::Event::Compacted { level, tables_in, tables_out } => {
                    emit(Kind::Compacted, &[u32::from(level), tables_in, tables_out]);
                }
                lsm::Event::Read { step, table } => emit(Kind::ReadStep, &[step as u32, short(table)]),
            }
        }
    }
    /// Records an event; `key` becomes the word that names it, put last.
    pub fn trace_key(&mut self, kind: Kind, words: &[u32], key: &[u8]) {
        if self.trace.on() {
            let key = self.trace.string(self.now.mono, key);
            self.trace.emit_parts(self.now.mono, kind, words, &[key]);
        }
    }
}
