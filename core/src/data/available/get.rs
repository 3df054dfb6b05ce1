//! Coordinates a get: asks R owners, merges their answers, and sends the result to those that were behind (read
//! repair).
//!
//! Near owners are asked first, and slow ones last. If an owner is silent, another one is asked after a delay that is learned
//! from earlier answers.
//!
//! A get ends when R owners have answered. It also ends when every owner that can be asked has answered and fallbacks
//! make up the rest of R. Fallbacks know only what was written since the owner went away, so "not there" needs the
//! answers of R owners; without them the read is refused.
//!
//! `EXPIRE` (`expire.rs`) begins as a get, because it changes the value that it saw. `KV.EXPLAIN` is a get that asks every
//! holder. What a holder answers is in `../replica.rs`.

use super::abandoned::WaitingPut;
use super::direct::{decides_alone, get_directly};
use super::expire::NewExpiry;
use super::{AfterRead, Available, ENDED, Flow, GOES_ON, PART};
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{Bug, KeyspaceId, MemberId, Micros, Order, PartitionId, Sabotage};
use crate::data::client::{Client, ReadReply, Refusal, Reply, RequestId, Requester};
use crate::data::context::Context;
use crate::data::inspect::explain;
use crate::data::store::JournalId;
use crate::data::store::ReadResult;
use crate::data::store::key::hint_key;
use crate::message::{DataMessage, OpId, Read, ReadAnswer, Reason, RefusedWhy, Write};
use crate::quorum::{Plan, Purpose, Tally, Verdict};
use crate::version::{Cell, Hlc};
use alloc::boxed::Box;
use bytes::Bytes;
use smallvec::SmallVec;

/// How long those who were asked are waited for if nothing is known of them, and before all are asked once more.
const HEDGE_TIMEOUT: Micros = Micros::from_millis(50);
/// How often that doubles.
const REPEATS_MAX: u8 = 4;
/// `KV.EXPLAIN` shows a holder as silent after this: it is a picture, not a quorum.
const EXPLAIN_TIMEOUT: Micros = Micros::from_millis(500);

/// What the cell is read for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadFor {
    Client,
    Expire(NewExpiry),
    Put(Box<WaitingPut>),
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
pub struct GetOp {
    pub id: OpId,
    pub request: RequestId,
    purpose: ReadFor,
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
    asked: SmallVec<(MemberId, Micros), 4>,
    /// Who answered what.
    answers: SmallVec<(MemberId, Option<Bytes>), 4>,
    /// How far garbage collection had repaired the partition before anybody was asked.
    repaired_through: Hlc,
}

impl Available {
    #[inline]
    pub(super) fn start_get(&mut self, cx: &mut Context, client: Client, key: Bytes, r: Option<u8>) {
        cx.counters.gets += 1;
        self.begin_get(cx, client, ReadFor::Client, key, r);
    }
    pub(super) fn start_explain(&mut self, cx: &mut Context, client: Client, key: Bytes) {
        let deadline = client.deadline.min(cx.now().mono + EXPLAIN_TIMEOUT);
        self.begin_get(cx, Client { deadline, ..client }, ReadFor::Explain, key, Some(u8::MAX));
    }
    pub(super) fn begin_get(
        &mut self,
        cx: &mut Context,
        client: Client,
        purpose: ReadFor,
        key: Bytes,
        r: Option<u8>,
    ) {
        let Client { id: request, keyspace, deadline, .. } = client;
        let r = r.unwrap_or_else(|| cx.keyspace(keyspace).r);
        let (partition, cell_key) = match purpose {
            ReadFor::Explain => cx.stored_key(keyspace, &key),
            _ => cx.take_cell_key(keyspace, &key),
        };
        let id = JournalId { partition, keyspace };
        if matches!(purpose, ReadFor::Client | ReadFor::Expire(_)) {
            cx.activity.add_request(cx.now().mono, id, &key, 0);
        }
        if matches!(purpose, ReadFor::Client)
            && decides_alone(cx, partition, Purpose::Read, r)
            && get_directly(cx, request, id, &key, &cell_key)
        {
            return;
        }
        let plan = cx.plan(partition, r, Purpose::Read);
        if plan.tally.verdict() == Verdict::Lost && purpose != ReadFor::Explain {
            let (reachable, needed) = (plan.tally.possible(), plan.tally.needed());
            return self.refuse_get(cx, request, purpose, Refusal::ClusterDown { reachable, needed });
        }
        let id = cx.op_id();
        if purpose != ReadFor::Explain {
            cx.trace_started(
                id,
                Requester::Client(request),
                Verb::Read,
                partition,
                plan.tally.needed_of_each(),
                &key,
            );
        }
        cx.arm_deadline(PART, id, deadline);
        let mut op = Box::new(GetOp {
            id,
            request,
            purpose,
            partition,
            keyspace,
            key,
            cell_key,
            r,
            plan,
            deadline,
            hedge_at: Micros(0),
            repeats: 0,
            asked: SmallVec::new(),
            answers: SmallVec::new(),
            repaired_through: cx.store.repaired().through(partition),
        });
        let flow = self.ask_enough(cx, &mut op, Ask::Enough);
        self.keep_get(op, flow);
    }
    /// Asks as many holders as could end the read if they all answered: owners before fallbacks, this node first, then the nearest.
    fn ask_enough(&mut self, cx: &mut Context, op: &mut GetOp, how: Ask) -> Flow {
        let (me, now) = (cx.me(), cx.now().mono);
        let mut hoped = op.plan.tally.clone();
        for (member, _) in &op.asked {
            if how == Ask::Enough || op.answers.iter().any(|(answered, _)| answered == member) {
                hoped.vote(*member, Sabotage::NONE);
            }
        }
        let is_behind = cx.status.is_behind(op.partition);
        let mut holders = SmallVec::<_, 4>::new();
        for (holder, fallback_for) in op.plan.holders() {
            if !op.asked.iter().any(|(asked, _)| *asked == holder) {
                let distance = if holder == me { (is_behind, false, Micros(0)) } else { cx.distance(holder) };
                let rank = (fallback_for.is_some(), holder != me || is_behind, distance);
                holders.push((rank, holder, fallback_for));
            }
        }
        holders.order_by_key(|(rank, ..)| *rank);
        let mut to_ask: SmallVec<(MemberId, Option<MemberId>), 4> = SmallVec::new();
        for (_, holder, fallback_for) in holders {
            if is_heard(cx, &hoped) {
                break;
            }
            hoped.vote(holder, Sabotage::NONE);
            to_ask.push((holder, fallback_for));
        }
        let is_repeat = to_ask.is_empty() && how == Ask::Again;
        if is_repeat {
            // Everyone was asked: a message or its answer may be lost.
            to_ask.extend(
                op.plan.holders().into_iter().filter(|(holder, _)| !op.plan.tally.has_voted(*holder)),
            );
        }
        let mut timeout = None;
        for (holder, fallback_for) in to_ask {
            timeout = timeout.max((holder != me).then(|| cx.hedge_after(holder)));
            self.ask(cx, op, holder, fallback_for, how != Ask::Enough)?;
        }
        op.repeats += u8::from(is_repeat && op.repeats < REPEATS_MAX);
        let timeout = if is_repeat {
            Micros(HEDGE_TIMEOUT.0 << (op.repeats - 1)) + cx.longest_trip(op.partition)
        } else {
            timeout.unwrap_or(HEDGE_TIMEOUT)
        };
        op.hedge_at = now + timeout;
        cx.arm_hedge(PART, op.id, op.hedge_at);
        GOES_ON
    }
    fn ask(
        &mut self,
        cx: &mut Context,
        op: &mut GetOp,
        holder: MemberId,
        target: Option<MemberId>,
        is_hedge: bool,
    ) -> Flow {
        op.asked.retain(|(asked, _)| *asked != holder);
        op.asked.push((holder, cx.now().mono));
        cx.trace_asked(op.id, holder, is_hedge, target);
        if holder != cx.me() || cx.status.is_behind(op.partition) {
            let read =
                Read { op: op.id, epoch: cx.epoch(), keyspace: op.keyspace, target, key: op.key.clone() };
            cx.send(holder, op.partition, DataMessage::Read(read));
            return GOES_ON;
        }
        let engine_key = target.map_or_else(|| op.cell_key.clone(), |target| hint_key(target, &op.cell_key));
        match cx.read(&engine_key) {
            Ok(value) => return self.on_get_vote(cx, op.id, Some(op), holder, value),
            Err(miss) => cx.read_later(&engine_key, miss, self.reads.add(AfterRead::Vote(op.id))),
        }
        GOES_ON
    }
    /// This node's own answer comes after a disk read, so the get may have ended without it.
    pub(super) fn on_own_read(&mut self, cx: &mut Context, id: OpId, value: ReadResult) {
        let Ok(value) = value else {
            return self.with_get(id, |part, op| part.on_get_refused(cx, op, cx.me(), RefusedWhy::Storage));
        };
        let mut op = self.gets.remove(id);
        let flow = self.on_get_vote(cx, id, op.as_deref_mut(), cx.me(), value);
        op.into_iter().for_each(|op| self.keep_get(op, flow));
    }
    /// A holder has answered. That tells something about it even if the get has ended, and `op` is `None`.
    pub(super) fn on_get_answer(
        &mut self,
        cx: &mut Context,
        id: OpId,
        op: Option<&mut GetOp>,
        from: MemberId,
        answer: ReadAnswer,
    ) -> Flow {
        let now = cx.now().mono;
        if let Some((_, at)) = op.iter().flat_map(|op| &op.asked).find(|(asked, _)| *asked == from) {
            cx.peers.answered(from, now.since(*at));
        }
        match answer {
            ReadAnswer::Absent => self.on_get_vote(cx, id, op, from, None),
            ReadAnswer::Cell(bytes) => self.on_get_vote(cx, id, op, from, Some(bytes)),
            ReadAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) => {
                cx.saw_epoch(from, epoch);
                GOES_ON
            }
            ReadAnswer::Refused(RefusedWhy::Refilling) if cx.view().is_usable(from) => {
                // It is back and waits for its hints. No fallback has what it holds: others are asked now, and it is asked again
                // if they are not enough.
                cx.peers.missed(from, now);
                op.map_or(ENDED, |op| self.ask_enough(cx, op, Ask::Others))
            }
            ReadAnswer::Refused(why) => op.map_or(ENDED, |op| self.on_get_refused(cx, op, from, why)),
        }
    }
    fn on_get_vote(
        &mut self,
        cx: &mut Context,
        id: OpId,
        op: Option<&mut GetOp>,
        from: MemberId,
        value: Option<Bytes>,
    ) -> Flow {
        cx.trace_answered(id, from, if value.is_some() { Answered::Cell } else { Answered::Absent });
        let Some(op) = op else { return ENDED };
        op.plan.tally.vote(from, cx.config().sabotage);
        if op.plan.tally.is_holder(from) && !op.answers.iter().any(|(answered, _)| *answered == from) {
            op.answers.push((from, value));
        }
        self.settle_get(cx, op)
    }
    /// Ends the read if enough holders have answered.
    fn settle_get(&mut self, cx: &mut Context, op: &mut GetOp) -> Flow {
        let is_met = match op.purpose {
            ReadFor::Explain => op.answers.len() == op.plan.holders().len(),
            _ if op.may_have_lost_tombstone(cx) => return self.restart_get(cx, op),
            _ => is_heard(cx, &op.plan.tally),
        };
        if is_met { self.finish_get(cx, op) } else { GOES_ON }
    }
    /// `from` cannot answer: somebody else is asked at once.
    fn on_get_refused(&mut self, cx: &mut Context, op: &mut GetOp, from: MemberId, why: RefusedWhy) -> Flow {
        for owner in op.plan.tally.refuse(from) {
            if let Some(next) = op.plan.another(cx.view(), op.partition) {
                op.plan.tally.stand_in(owner, next);
            }
        }
        // A disk does not mend itself while a client waits; a view that is behind may.
        if why == RefusedWhy::Storage
            && op.plan.tally.verdict() == Verdict::Lost
            && op.purpose != ReadFor::Explain
        {
            cx.trace_ended(op.id, Ended::NotDone, op.answers.len() as u8, 0);
            return self.fail_get(
                cx,
                op,
                Refusal::Storage("too few replicas can read the key; their logs say why".into()),
            );
        }
        // It may have been the last owner that was waited for.
        self.settle_get(cx, op)?;
        self.ask_enough(cx, op, Ask::Others)
    }
    pub(super) fn hedge_get(&mut self, cx: &mut Context, op: &mut GetOp) -> Flow {
        let now = cx.now().mono;
        if now < op.hedge_at {
            return GOES_ON;
        }
        for (member, _) in op.asked.iter().filter(|(member, _)| !op.plan.tally.has_voted(*member)) {
            cx.missed(*member);
        }
        cx.counters.hedged_reads += 1;
        self.ask_enough(cx, op, Ask::Again)
    }
    /// Restarts the get after a change of the view, if its partition has moved or a holder is down. Earlier answers may
    /// come from replicas that are no longer in the quorum.
    pub(super) fn revise_get(&mut self, cx: &mut Context, op: &mut GetOp, is_moved: bool) -> Flow {
        if !is_moved && op.plan.holders().iter().all(|(holder, _)| cx.view().is_usable(*holder)) {
            return GOES_ON;
        }
        self.restart_get(cx, op)
    }

    /// Sends the read again with a new plan and a new operation id, so that late answers to the old id are ignored.
    fn restart_get(&mut self, cx: &mut Context, op: &mut GetOp) -> Flow {
        op.plan = cx.plan(op.partition, op.r, Purpose::Read);
        op.repaired_through = cx.store.repaired().through(op.partition);
        op.asked.clear();
        op.answers.clear();
        let old_id = core::mem::replace(&mut op.id, cx.op_id());
        cx.arm_deadline(PART, op.id, op.deadline);
        if op.purpose != ReadFor::Explain {
            cx.trace_op(Kind::PlannedAgain, old_id, &split(op.id));
        }
        self.ask_enough(cx, op, Ask::Enough)
    }
    pub(super) fn expire_get(&mut self, cx: &mut Context, op: &mut GetOp) -> Flow {
        if op.purpose == ReadFor::Explain {
            return self.finish_get(cx, op);
        }
        cx.trace_ended(op.id, Ended::NotDone, op.answers.len() as u8, 0);
        let (answered, needed) = op.plan.tally.owners_heard();
        self.fail_get(cx, op, Refusal::NoQuorum { answered, needed })
    }
    fn fail_get(&mut self, cx: &mut Context, op: &mut GetOp, refusal: Refusal) -> Flow {
        self.refuse_get(cx, op.request, core::mem::replace(&mut op.purpose, ReadFor::Client), refusal);
        ENDED
    }
    /// The key cannot be read. A put that waits for it is done all the same.
    fn refuse_get(&mut self, cx: &mut Context, request: RequestId, purpose: ReadFor, refusal: Refusal) {
        match purpose {
            ReadFor::Put(put) => self.put_without_read(cx, request, *put, refusal),
            _ => cx.refuse(request, refusal),
        }
    }
    fn finish_get(&mut self, cx: &mut Context, op: &mut GetOp) -> Flow {
        if op.purpose == ReadFor::Explain {
            let text = explain(cx.view(), op.partition, &op.key, &op.answers, cx.wall_ms());
            cx.reply(op.request, Reply::Explained(text));
            return ENDED;
        }
        let (refusal, votes, hinted) =
            (op.unproven_absence(cx), op.answers.len() as u8, op.plan.tally.hinted());
        cx.trace_ended(op.id, if refusal.is_some() { Ended::NotDone } else { Ended::Done }, votes, hinted);
        let cell = match refusal.map_or_else(|| op.merge_answers(cx), Err) {
            Ok(cell) => cell,
            Err(refusal) => return self.fail_get(cx, op, refusal),
        };
        if let Some(cell) = &cell {
            cell.observe(cx.store.clock_mut());
        }
        match core::mem::replace(&mut op.purpose, ReadFor::Client) {
            ReadFor::Expire(new) => self.change_expiry(cx, op, cell, new),
            ReadFor::Put(put) => self.put_after_read(cx, op.request, cell.as_ref(), *put),
            ReadFor::Client | ReadFor::Explain => {
                let value = cell.as_ref().and_then(|cell| cell.winner(cx.wall_ms())?.value());
                let id = JournalId { partition: op.partition, keyspace: op.keyspace };
                cx.activity.add_answer(id, value.map_or(0, Bytes::len));
                cx.reply(op.request, Reply::Read(ReadReply::of_string(cell, 0)))
            }
        }
        ENDED
    }
}

impl GetOp {
    /// Whether the answers differ, and a round of garbage collection has ended since they were asked for. An early
    /// answer may then hold a value whose tombstone was removed before a later one, and a merge would bring it back.
    fn may_have_lost_tombstone(&self, cx: &Context) -> bool {
        self.repaired_through != cx.store.repaired().through(self.partition)
            && self.answers.windows(2).any(|pair| pair[0].1 != pair[1].1)
    }

    /// Why "not there" would be more than is known: nobody holds anything, and too few of those who said so are owners.
    fn unproven_absence(&self, cx: &Context) -> Option<Refusal> {
        let (heard, needed) = self.plan.tally.owners_heard();
        let is_found = self.answers.iter().any(|(_, answer)| answer.is_some());
        if is_found || heard >= needed || cx.has_bug(Bug::StandInSpeaksForOwner) {
            return None;
        }
        Some(match self.repeats {
            0 => Refusal::ClusterDown { reachable: heard, needed },
            _ => Refusal::NoQuorum { answered: heard, needed },
        })
    }
    /// Merges what was answered and sends the result to whoever was behind.
    fn merge_answers(&self, cx: &mut Context) -> Result<Option<Cell>, Refusal> {
        let decode =
            |bytes| Cell::decode(bytes).map_err(|_| Refusal::Storage("a replica sent a damaged cell".into()));
        let (mut merged, mut differs): (Option<(Cell, Bytes)>, _) =
            (None, self.answers.iter().any(|(_, answer)| answer.is_none()));
        for bytes in self.answers.iter().filter_map(|(_, answer)| answer.as_ref()) {
            match &mut merged {
                Some((_, known)) if known == bytes => {}
                Some((cell, known)) => {
                    *cell = cell.merge(&decode(bytes)?, cx.resolve(self.keyspace), cx.config().sabotage).cell;
                    (*known, differs) = (cell.to_bytes(), true);
                }
                None => merged = Some((decode(bytes)?, bytes.clone())),
            }
        }
        let Some((cell, bytes)) = merged else { return Ok(None) };
        for (member, _) in
            self.answers.iter().filter(|(_, answer)| differs && answer.as_ref() != Some(&bytes))
        {
            let state = cx.partition(self.partition);
            if state.is_owned_by(*member) {
                cx.counters.read_repairs += 1;
                cx.trace_op(Kind::ReadRepaired, self.id, &[u32::from(member.0)]);
                let (keyspace, key, cell) = (self.keyspace, self.key.clone(), bytes.clone());
                let write = Write { op: 0, epoch: cx.epoch(), keyspace, reason: Reason::Repair, key, cell };
                cx.send(*member, self.partition, DataMessage::Write(write));
            }
        }
        Ok(Some(cell))
    }
}

/// Whether a read may end with the answers so far.
fn is_heard(cx: &Context, tally: &Tally) -> bool {
    if cx.has_bug(Bug::StandInSpeaksForOwner) { tally.verdict() == Verdict::Met } else { tally.is_heard() }
}
