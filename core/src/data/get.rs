//! Coordinates a get: asks R owners, merges their answers, and sends the result to those that were behind (read
//! repair).
//!
//! Slow owners are asked last. If an owner is silent, another one is asked after a delay that is learned from earlier
//! answers.
//!
//! A get ends when R owners have answered. It also ends when every owner that can be asked has answered and fallbacks
//! make up the rest of R. Fallbacks know only what was written since the owner went away, so "not there" needs the
//! answers of R owners; without them the read is refused.
//!
//! `EXPIRE` (`expire.rs`) begins as a get, because it changes the value that it saw. `KV.EXPLAIN` is a get that asks every
//! holder. What a holder answers is in `replica.rs`.

use super::access::Then;
use super::client::Client;
use super::expire::Change;
use super::late::LatePut;
use super::put::Asker;
use super::shard::{Running, Shard};
use super::timers::Timer;
use super::{ReadReply, Refusal, Reply, RequestId, explain};
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{Bug, KeyspaceId, MemberId, Members, Micros, Order, PartitionId, Sabotage};
use crate::message::{DataMessage, OpId, Read, ReadAnswer, Reason, RefusedWhy, Write};
use crate::quorum::{Plan, Purpose, Tally, Verdict};
use crate::version::Cell;
use alloc::boxed::Box;
use bytes::Bytes;
use smallvec::SmallVec;

/// How long those who were asked are waited for, where no peer has taught better, and before all are asked once more.
const PATIENCE: Micros = Micros::from_millis(50);
/// How often that doubles.
const REPEATS_MAX: u8 = 4;

/// What the cell is wanted for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Wanted {
    Read,
    Expire(Change),
    Put(Box<LatePut>),
    Explain,
}

/// Whom to ask next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ask {
    /// As many as could meet the tally if they all answered.
    Enough,
    /// Others, for those who were asked cannot or do not say.
    Others,
    /// Others, and if there are none whoever is silent once more.
    Again,
}

#[derive(Debug, Clone)]
pub(super) struct GetOp {
    pub request: RequestId,
    wanted: Wanted,
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub key: Bytes,
    pub cell_key: Bytes,
    r: u8,
    plan: Plan,
    pub deadline: Micros,
    /// When more are asked; an earlier timer of the same operation means nothing.
    hedge_at: Micros,
    /// How often everyone silent was asked once more: each time waits twice as long.
    repeats: u8,
    /// Who was asked, and when.
    asked: SmallVec<[(MemberId, Micros); 4]>,
    /// Who answered what.
    answers: SmallVec<[(MemberId, Option<Bytes>); 4]>,
}

impl Shard {
    pub(super) fn start_get(&mut self, client: Client, key: Bytes, r: Option<u8>) {
        self.counters.gets += 1;
        self.begin_get(client, Wanted::Read, key, r);
    }
    pub(super) fn start_explain(&mut self, client: Client, key: Bytes) {
        // Who does not answer soon is shown as silent: this is a picture, not a quorum.
        let deadline = client.deadline.min(self.now.mono + Micros::from_millis(500));
        self.begin_get(Client { deadline, ..client }, Wanted::Explain, key, Some(u8::MAX));
    }
    pub(super) fn begin_get(&mut self, client: Client, wanted: Wanted, key: Bytes, r: Option<u8>) {
        let Client { id: request, keyspace, deadline, .. } = client;
        let Some(r) = r.or_else(|| self.keyspace(keyspace).map(|keyspace| keyspace.r)) else { return };
        let (partition, cell_key) = self.take_cell_key(keyspace, &key);
        if wanted == Wanted::Read
            && self.decides_alone(partition, Purpose::Read, r)
            && self.get_directly(request, partition, &key, &cell_key)
        {
            return;
        }
        let Some(view) = &self.view else { return };
        let Some(plan) = Plan::new(view, partition, r, Purpose::Read, self.config.sabotage) else { return };
        let (reachable, needed) = (plan.tally.possible(), plan.tally.needed());
        if plan.tally.verdict() == Verdict::Lost && wanted != Wanted::Explain {
            return self.refuse_get(request, wanted, Refusal::ClusterDown { reachable, needed });
        }
        let id = self.op_id();
        // A look at all copies is a picture, no request of a client: it is not told of.
        if wanted != Wanted::Explain {
            let needed = plan.tally.needed_of_each();
            self.trace_started(id, Asker::Client(request), Verb::Read, partition, needed, &key);
        }
        self.arm_deadline(id, deadline);
        let (asked, answers) = (SmallVec::new(), SmallVec::new());
        let hedge_at = Micros(0);
        let op = GetOp {
            request,
            wanted,
            partition,
            keyspace,
            key,
            cell_key,
            r,
            plan,
            deadline,
            hedge_at,
            repeats: 0,
            asked,
            answers,
        };
        self.ops.insert(id, Running::Get(op));
        self.ask_enough(id, Ask::Enough);
    }
    fn get_op(&mut self, id: OpId) -> Option<&mut GetOp> {
        match self.ops.get_mut(&id) {
            Some(Running::Get(op)) => Some(op),
            _ => None,
        }
    }
    /// Asks as many holders as could end the read if they all answered: owners before those who stand in for others, this
    /// node first, slow ones last.
    fn ask_enough(&mut self, id: OpId, how: Ask) {
        let (me, now, sabotage) = (self.me(), self.now.mono, self.config.sabotage);
        let Some(Running::Get(op)) = self.ops.get(&id) else { return };
        let mut hoped = op.plan.tally.clone();
        for (member, _) in &op.asked {
            if how == Ask::Enough || op.answers.iter().any(|(answered, _)| answered == member) {
                hoped.vote(*member, Sabotage::NONE);
            }
        }
        let mut holders = op.plan.holders();
        holders.retain(|(holder, _)| !op.asked.iter().any(|(asked, _)| asked == holder));
        let is_behind = self.is_behind(op.partition);
        holders.order_by_key(|(holder, stands_in)| {
            let is_slow = if *holder == me { is_behind } else { self.peers.is_slow(*holder, now) };
            (stands_in.is_some(), *holder != me || is_behind, is_slow)
        });
        let mut to_ask: SmallVec<[(MemberId, Option<MemberId>); 4]> = SmallVec::new();
        for (holder, stands_in) in holders {
            if is_heard(&hoped, sabotage) {
                break;
            }
            hoped.vote(holder, Sabotage::NONE);
            to_ask.push((holder, stands_in));
        }
        let is_repeat = to_ask.is_empty() && how == Ask::Again;
        if is_repeat {
            // Everyone was asked: a message or its answer may be lost.
            let silent = |(holder, _): &&(MemberId, Option<MemberId>)| !op.plan.tally.has_voted(*holder);
            to_ask = op.plan.holders().iter().filter(silent).copied().collect();
        }
        let mut patience = Micros(0);
        for (holder, stands_in) in to_ask {
            patience = patience.max(if holder == me { Micros(0) } else { self.peers.hedge_after(holder) });
            self.ask(id, holder, stands_in, how != Ask::Enough);
        }
        if let Some(op) = self.get_op(id) {
            let patience = if patience.0 == 0 { PATIENCE } else { patience };
            op.repeats += u8::from(is_repeat && op.repeats < REPEATS_MAX);
            let patience = if is_repeat { Micros(PATIENCE.0 << (op.repeats - 1)) } else { patience };
            op.hedge_at = now + patience;
            self.timers.set(now + patience, Timer::Hedge(id));
        }
    }
    fn ask(&mut self, id: OpId, holder: MemberId, stands_in: Option<MemberId>, is_hedge: bool) {
        let (me, now, epoch) = (self.me(), self.now.mono, self.epoch());
        let Some(op) = self.get_op(id) else { return };
        op.asked.retain(|(asked, _)| *asked != holder);
        op.asked.push((holder, now));
        let (partition, keyspace) = (op.partition, op.keyspace);
        let (key, cell_key) = (op.key.clone(), op.cell_key.clone());
        let stood = stands_in.map_or(0, |target| u32::from(target.0) + 1);
        self.trace_op(Kind::ReplicaAsked, id, &[u32::from(holder.0), u32::from(is_hedge), stood]);
        if holder != me || self.is_behind(partition) {
            let read = Read { op: id, epoch, keyspace, target: stands_in, key };
            return self.send(holder, partition, DataMessage::Read(read));
        }
        let engine_key = match stands_in {
            Some(target) => super::key::hint_key(target, &cell_key),
            None => cell_key,
        };
        self.access(engine_key, Then::OwnRead { op: id });
    }
    pub(super) fn on_read_answer(&mut self, from: MemberId, id: OpId, answer: ReadAnswer) {
        let now = self.now.mono;
        if let Some(op) = self.get_op(id)
            && let Some((_, at)) = op.asked.iter().find(|(asked, _)| *asked == from)
        {
            let took = now.since(*at);
            self.peers.answered(from, took);
        }
        match answer {
            ReadAnswer::Absent => self.on_read_vote(from, id, None),
            ReadAnswer::Cell(bytes) => self.on_read_vote(from, id, Some(bytes)),
            ReadAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) => self.saw_epoch(from, epoch),
            ReadAnswer::Refused(why) => {
                let is_usable = self.view.as_ref().is_some_and(|view| view.is_usable(from));
                if why == RefusedWhy::Refilling && is_usable {
                    // It is back and waits for its hints. Nobody can stand in for what it holds: others are asked now, and it is
                    // asked again if they are not enough.
                    self.peers.missed(from, now);
                    return self.ask_enough(id, Ask::Others);
                }
                self.on_read_refused(from, id, why);
            }
        }
    }
    pub(super) fn on_read_vote(&mut self, from: MemberId, id: OpId, value: Option<Bytes>) {
        let sabotage = self.config.sabotage;
        self.trace_answered(id, from, if value.is_some() { Answered::Cell } else { Answered::Absent });
        let Some(op) = self.get_op(id) else { return };
        op.plan.tally.vote(from, sabotage);
        if op.plan.tally.is_holder(from) && !op.answers.iter().any(|(answered, _)| *answered == from) {
            op.answers.push((from, value));
        }
        self.settle_get(id);
    }
    /// Ends the read if enough has been said; tells whether it did.
    fn settle_get(&mut self, id: OpId) -> bool {
        let sabotage = self.config.sabotage;
        let is_met = self.get_op(id).is_some_and(|op| match op.wanted {
            Wanted::Explain => op.answers.len() == op.plan.holders().len(),
            _ => is_heard(&op.plan.tally, sabotage),
        });
        if is_met {
            self.finish_get(id);
        }
        is_met
    }
    /// `from` cannot say: somebody else is asked at once.
    pub(super) fn on_read_refused(&mut self, from: MemberId, id: OpId, why: RefusedWhy) {
        let Some(view) = self.view.clone() else { return };
        let Some(op) = self.get_op(id) else { return };
        let partition = op.partition;
        for owner in op.plan.tally.refuse(from) {
            if let Some(next) = op.plan.another(&view, partition) {
                op.plan.tally.stand_in(owner, next);
            }
        }
        // A disk does not mend itself while a client waits; a view that is behind may.
        if why == RefusedWhy::Storage
            && op.plan.tally.verdict() == Verdict::Lost
            && op.wanted != Wanted::Explain
        {
            let Some(Running::Get(op)) = self.ops.remove(&id) else { return };
            self.trace_ended(id, Ended::NotDone, op.answers.len() as u8, 0);
            let why = "too few replicas can read the key; their logs say why".into();
            return self.refuse_get(op.request, op.wanted, Refusal::Storage(why));
        }
        // It may have been the last owner that was waited for.
        if !self.settle_get(id) {
            self.ask_enough(id, Ask::Others);
        }
    }
    pub(super) fn hedge_get(&mut self, id: OpId) {
        let now = self.now.mono;
        let Some(Running::Get(op)) = self.ops.get(&id) else { return };
        if now < op.hedge_at {
            return;
        }
        let silent =
            op.asked.iter().map(|(member, _)| *member).filter(|member| !op.plan.tally.has_voted(*member));
        for member in silent.collect::<Members>() {
            self.peers.missed(member, now);
        }
        self.counters.hedged_reads += 1;
        self.ask_enough(id, Ask::Again);
    }
    /// The view changed: a moved partition, or a holder that went away, wants a new plan, and all is asked anew. It goes by another
    /// number from then on: an answer under the old one may speak for a seat that is somebody else's now, and says nothing
    /// about new owners.
    pub(super) fn revise_get(&mut self, id: OpId, is_moved: bool) {
        let Some(view) = self.view.clone() else { return };
        let sabotage = self.config.sabotage;
        let Some(op) = self.get_op(id) else { return };
        let is_short = op.plan.holders().iter().any(|(holder, _)| !view.is_usable(*holder));
        if !is_moved && !is_short {
            return;
        }
        let Some(plan) = Plan::new(&view, op.partition, op.r, Purpose::Read, sabotage) else { return };
        op.plan = plan;
        op.asked.clear();
        op.answers.clear();
        let (deadline, is_told) = (op.deadline, op.wanted != Wanted::Explain);
        let Some(running) = self.ops.remove(&id) else { return };
        let again = self.op_id();
        self.ops.insert(again, running);
        self.arm_deadline(again, deadline);
        if is_told {
            self.trace_op(Kind::PlannedAgain, id, &split(again));
        }
        self.ask_enough(again, Ask::Enough);
    }
    pub(super) fn expire_get(&mut self, id: OpId) {
        if let Some(op) = self.get_op(id)
            && op.wanted == Wanted::Explain
        {
            return self.finish_get(id);
        }
        let Some(Running::Get(op)) = self.ops.remove(&id) else { return };
        self.trace_ended(id, Ended::NotDone, op.answers.len() as u8, 0);
        let (answered, needed) = op.plan.tally.owners_heard();
        self.refuse_get(op.request, op.wanted, Refusal::NoQuorum { answered, needed });
    }
    /// The key cannot be read. A put that waits for it is done all the same.
    fn refuse_get(&mut self, request: RequestId, wanted: Wanted, refusal: Refusal) {
        match wanted {
            Wanted::Put(put) => self.put_unseen(request, *put, refusal),
            _ => self.refuse(request, refusal),
        }
    }
    fn finish_get(&mut self, id: OpId) {
        let mut running = self.ops.remove_boxed(&id);
        let Some(Running::Get(op)) = running.as_deref_mut() else { return };
        let wanted = core::mem::replace(&mut op.wanted, Wanted::Read);
        if wanted == Wanted::Explain {
            let Some(view) = self.view.clone() else { return };
            let text = explain::text(&view, op.partition, &op.key, &op.answers, self.wall_ms());
            return self.reply(op.request, Reply::Explained(text));
        }
        let (votes, hinted) = (op.answers.len() as u8, op.plan.tally.hinted());
        if let Some(refusal) = self.unsure_absence(op) {
            self.trace_ended(id, Ended::NotDone, votes, hinted);
            return self.refuse_get(op.request, wanted, refusal);
        }
        self.trace_ended(id, Ended::Done, votes, hinted);
        let cell = match self.merge_answers(id, op) {
            Ok(cell) => cell,
            Err(()) => {
                let refusal = Refusal::Storage("a replica sent a damaged cell".into());
                return self.refuse_get(op.request, wanted, refusal);
            }
        };
        if let Some(cell) = &cell {
            cell.observe(&mut self.store.clock);
        }
        match wanted {
            Wanted::Expire(change) => self.change_expiry(op, cell, change),
            Wanted::Put(put) => self.put_after_look(op.request, cell.as_ref(), *put),
            _ => self.reply(op.request, Reply::Read(ReadReply { cell })),
        }
    }
    /// Why "not there" would be more than is known: nobody holds anything, and too few of those who said so are owners.
    fn unsure_absence(&self, op: &GetOp) -> Option<Refusal> {
        let (heard, needed) = op.plan.tally.owners_heard();
        let is_found = op.answers.iter().any(|(_, answer)| answer.is_some());
        if is_found || heard >= needed || self.config.sabotage.is(Bug::StandInSpeaksForOwner) {
            return None;
        }
        Some(match op.repeats {
            0 => Refusal::ClusterDown { reachable: heard, needed },
            _ => Refusal::NoQuorum { answered: heard, needed },
        })
    }
    /// Merges what was answered and sends the outcome to whoever was behind.
    fn merge_answers(&mut self, id: OpId, op: &GetOp) -> Result<Option<Cell>, ()> {
        let resolve = self.resolve(op.keyspace);
        let mut merged: Option<(Cell, Bytes)> = None;
        let mut is_mixed = false;
        for (_, answer) in &op.answers {
            let Some(bytes) = answer else { continue };
            match &mut merged {
                Some((_, known)) if known == bytes => {}
                Some((cell, known)) => {
                    let other = Cell::decode(bytes).map_err(|_| ())?;
                    *cell = cell.merge(&other, resolve, self.config.sabotage).cell;
                    *known = cell.to_bytes();
                    is_mixed = true;
                }
                None => merged = Some((Cell::decode(bytes).map_err(|_| ())?, bytes.clone())),
            }
        }
        let is_short = merged.is_some() && op.answers.iter().any(|(_, answer)| answer.is_none());
        if let Some((_, bytes)) = &merged
            && (is_mixed || is_short)
        {
            self.repair_readers(id, op, bytes);
        }
        Ok(merged.map(|(cell, _)| cell))
    }
    fn repair_readers(&mut self, id: OpId, op: &GetOp, merged: &Bytes) {
        let Some(state) = self.state_of(op.partition).cloned() else { return };
        let epoch = self.epoch();
        for (member, answer) in &op.answers {
            let owns = state.owners.contains(member) || state.next.contains(member);
            if answer.as_ref() == Some(merged) || !owns {
                continue;
            }
            self.counters.read_repairs += 1;
            self.trace_op(Kind::ReadRepaired, id, &[u32::from(member.0)]);
            let (keyspace, key, cell) = (op.keyspace, op.key.clone(), merged.clone());
            let write = Write { op: 0, epoch, keyspace, reason: Reason::Repair, key, cell };
            self.send(*member, op.partition, DataMessage::Write(write));
        }
    }
}

/// Whether a read may end with what was said so far.
fn is_heard(tally: &Tally, sabotage: Sabotage) -> bool {
    match sabotage.is(Bug::StandInSpeaksForOwner) {
        true => tally.verdict() == Verdict::Met,
        false => tally.is_heard(),
    }
}

/// Answers by member, for those who draw them.
pub(super) type Answers = [(MemberId, Option<Bytes>)];
