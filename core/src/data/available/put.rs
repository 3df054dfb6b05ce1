//! Coordinates a put at the node that gives it its dot: an owner, or the first fallback when no owner can be reached.
//!
//! The node that the client reached has stamped the put. Here it gets its dot and its place in the stored cell, and
//! that cell is sent to every holder of a seat. The put is done when the tally of its plan is met.
//!
//! Under `lww` a write may lose to a stamp that it had not seen. It is then stamped again, above that one, before it is
//! acknowledged, so that no acknowledged `SET` is undone by one that was acknowledged before it began. If its client
//! may have given up, it loses instead (`abandoned.rs`).

use super::abandoned::{WAITED_TOO_LONG, WaitingPut, first_stamp, should_read_first, stamp_until};
use super::direct::decides_alone;
use super::dot::{Dotted, Target, dot};
use super::forward::has_other_coordinator;
use super::{AfterRead, AfterSync, Available, ENDED, Flow, GOES_ON, PART, merge};
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{Bug, KeyspaceId, MemberId, Micros, PartitionId};
use crate::data::client::{Client, Refusal, Reply, RequestId, Requester, WAITED_MAX, WriteReply};
use crate::data::context::{Ack, Context, Origin};
use crate::data::store::JournalId;
use crate::data::store::key::{Place, hint_key, place_of};
use crate::data::store::{ReadResult, StoredCell};
use crate::data::timers::transfer_time;
use crate::message::{Before, DataMessage, ForwardAnswer, OpId, Reason, RefusedWhy, Write, WriteAnswer};
use crate::quorum::{Plan, Purpose, Verdict};
use crate::value::Expiry;
use crate::version::{Cell, Resolve, Stamp, VersionVector, decode_context};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// How long holders that have not answered are waited for before they are sent the cell again.
const RESEND_AFTER: Micros = Micros::from_millis(250);
/// How soon a put is tried again that found the engine overloaded.
const RETRY_AFTER: Micros = Micros::from_millis(10);

/// What a client hears of a put that changed nothing, for a newer write was faster.
pub const OVERTAKEN: Refusal = Refusal::TryAgain("a newer write of the key overtook it");

/// What a put is to do, wherever it gets its dot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutSpec {
    pub partition: PartitionId,
    pub keyspace: KeyspaceId,
    pub key: Bytes,
    /// Its cell's engine key.
    pub cell_key: Bytes,
    /// Its identity and its place in the order.
    pub stamp: Stamp,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
    /// What the client had seen; `None` to cover what is held.
    pub context: Option<VersionVector>,
    pub expiry: Expiry,
    pub w: u8,
    /// The stamp lies above everything that W holders named: what wins over it now was concurrent.
    pub is_final: bool,
    /// An earlier copy was sent, and what became of it is unknown: a refusal now proves nothing.
    pub may_be_done: bool,
    /// Until when it may be stamped again.
    pub stamp_until: Micros,
    pub deadline: Micros,
    /// The newest write that the key had before, as far as is known.
    pub before: Option<Before>,
}

impl PutSpec {
    /// For a cell that has its dot and its stamp.
    pub fn of_cell(cx: &Context, cell_key: Bytes, before: Before, deadline: Micros) -> PutSpec {
        let Place { partition, keyspace, key, .. } =
            place_of(&cell_key).expect("a request's key is a cell's");
        PutSpec {
            partition,
            keyspace,
            key,
            cell_key,
            stamp: before.stamp,
            value: None,
            context: None,
            expiry: Expiry::Never,
            w: cx.keyspace(keyspace).w.max(1),
            is_final: true,
            may_be_done: false,
            stamp_until: Micros(0),
            deadline,
            before: Some(before),
        }
    }
    /// What a client is told: a refusal, unless an earlier copy may have been taken.
    pub fn unless_done(&self, refusal: Refusal) -> Refusal {
        if self.may_be_done { Refusal::InDoubt { acks: 0, needed: self.w } } else { refusal }
    }
    /// Whether the put has to read its key first, to learn what it replaces.
    pub fn needs_context(&self, cx: &Context) -> bool {
        self.lacks_context(cx) && !gives_dots(cx, self.partition)
    }
    fn lacks_context(&self, cx: &Context) -> bool {
        self.context.is_none() && cx.resolve(self.keyspace) == Resolve::Siblings
    }
    /// Lets the put replace what `cell` holds, and nothing that is written from now on.
    pub fn give_context(&mut self, cx: &Context, cell: Option<&Cell>) {
        if self.lacks_context(cx) {
            self.context = Some(cell.map(|cell| cell.context().clone()).unwrap_or_default());
        }
    }
}

#[derive(Debug, Clone)]
pub struct PutOp {
    pub id: OpId,
    pub spec: PutSpec,
    requester: Requester,
    plan: Plan,
    /// The cell that goes to the holders, once the dot is given.
    cell: Option<Bytes>,
    /// An earlier stamp of this very put.
    earlier_stamp: Option<Stamp>,
    /// It deletes what was deleted before, by a delete that it repeats.
    is_deleted_again: bool,
    /// The greatest stamp that won over this one.
    outrun: Option<Stamp>,
    /// When holders that are silent are sent the cell again; an earlier timer means nothing.
    resend_at: Micros,
    /// Holders that have refused it for lack of space.
    full: Vec<MemberId>,
}

/// Whether this node gives dots to puts of `partition`: it is an owner whose store is complete, or no such owner can be
/// reached and it is the first fallback.
pub fn gives_dots(cx: &Context, partition: PartitionId) -> bool {
    let (view, owners) = (cx.view(), &cx.partition(partition).owners);
    if owners.contains(&view.me) {
        return !cx.is_refilling();
    }
    !owners.iter().any(|owner| view.is_usable(*owner))
        && Plan::fallbacks(view, partition).first() == Some(&view.me)
}

/// Refuses a write that needs other members while none answers, as after a start. This comes before the stamp: no member would tell
/// that the clock is ahead, and all later stamps would have to be above that one.
#[inline]
pub fn check_reach(cx: &Context, partition: PartitionId, w: u8) -> Result<(), Refusal> {
    let (view, members) = (cx.view(), &cx.view().topology.members);
    let is_cut_off = members.len() > 1 && members.iter().all(|it| it.id == view.me || !view.is_usable(it.id));
    if !is_cut_off || cx.has_bug(Bug::RefusedWriteStamped) {
        return Ok(());
    }
    let tally = cx.plan(partition, w, Purpose::Write).tally;
    match tally.verdict() {
        Verdict::Lost => Err(Refusal::ClusterDown { reachable: tally.possible(), needed: tally.needed() }),
        _ => Ok(()),
    }
}

impl Available {
    /// A client puts a value, or deletes its key with `None`.
    pub(super) fn start_put(
        &mut self,
        cx: &mut Context,
        client: Client,
        key: Bytes,
        value: Option<(Bytes, Expiry)>,
        context: Option<Bytes>,
        w: Option<u8>,
    ) {
        let (Client { id, keyspace, deadline, .. }, mut stale) =
            (client, self.hang_ups.staleness(cx, &client));
        cx.counters.puts += 1;
        if stale.is_some_and(|stale| cx.now().wall.since(stale.since.wall) > WAITED_MAX) {
            return cx.refuse(id, WAITED_TOO_LONG);
        }
        let context = context.map(|bytes| decode_context(cx.view().topology.lineage, keyspace, &key, &bytes));
        let Ok(context) = context.transpose() else { return cx.refuse(id, Refusal::BadContext) };
        if let Some(context) = &context {
            // A member has sealed it, so its stamp counts however far ahead it lies. The client asked after the writes in it.
            cx.observe(context.hlc);
            if let Some(stale) = &mut stale {
                stale.since.wall = stale.since.wall.max(Micros::from_millis(context.hlc.millis()));
                stale.since.own = stale.since.own.max(context.hlc);
            }
        }
        let (partition, cell_key) = cx.take_cell_key(keyspace, &key);
        let value_bytes = value.as_ref().map_or(0, |(value, _)| value.len());
        cx.activity.add_request(cx.now().mono, JournalId { partition, keyspace }, &key, value_bytes);
        let w = w.unwrap_or_else(|| cx.keyspace(keyspace).w).max(1);
        if let Err(refusal) = check_reach(cx, partition, w) {
            return cx.refuse(id, refusal);
        }
        let (value, expiry) = value.map_or((None, Expiry::Never), |(value, expiry)| (Some(value), expiry));
        let spec = PutSpec {
            partition,
            keyspace,
            cell_key,
            stamp: first_stamp(cx, stale),
            value,
            context: context.map(|context| context.seen),
            expiry,
            w,
            is_final: false,
            may_be_done: false,
            stamp_until: stamp_until(cx, stale),
            deadline,
            before: None,
            key,
        };
        let is_blind_delete = spec.value.is_none() && should_read_first(cx, partition);
        if stale.is_some() || is_blind_delete || spec.needs_context(cx) {
            return self.read_before_put(cx, client, WaitingPut { spec, stale });
        }
        self.put(cx, id, spec);
    }
    /// Does a put whose stamp is chosen.
    #[inline]
    pub(super) fn put(&mut self, cx: &mut Context, request: RequestId, mut spec: PutSpec) {
        let is_alone = decides_alone(cx, spec.partition, Purpose::Write, spec.w);
        if is_alone && self.put_directly(cx, request, &mut spec) {
            return;
        }
        if is_alone || gives_dots(cx, spec.partition) {
            self.coordinate_put(cx, Requester::Client(request), spec);
        } else {
            // The stamp is used elsewhere, so no write of this put keeps the clock's ceiling.
            let _ = cx.store.keep_ceiling();
            self.forward_put(cx, request, spec, None);
        }
    }
    /// Gives a put its dot, and sees it to its quorum from here.
    pub(super) fn coordinate_put(&mut self, cx: &mut Context, requester: Requester, spec: PutSpec) {
        if let Some(mut op) = PutOp::start(cx, requester, spec, None) {
            let flow = self.read_for_dot(cx, &mut op);
            self.keep_put(op, flow);
        }
    }
    /// A cell that needs no dot (its expiry changed, or it has one) goes to the holders as a put does.
    pub(super) fn write_cell(&mut self, cx: &mut Context, request: RequestId, spec: PutSpec, cell: Bytes) {
        if let Some(mut op) = PutOp::start(cx, Requester::Client(request), spec, Some(cell)) {
            cx.trace_stamped(op.id, op.spec.stamp);
            op.send_to_holders(cx);
            op.arm_resend(cx);
            let flow = self.keep_own(cx, &mut op);
            self.keep_put(op, flow);
        }
    }
    fn read_for_dot(&mut self, cx: &mut Context, op: &mut PutOp) -> Flow {
        let engine_key = op.own_key(cx);
        match cx.read(&engine_key) {
            Ok(value) => return self.give_dot(cx, op, &engine_key, Ok(value)),
            Err(miss) => cx.read_later(&engine_key, miss, self.reads.add(AfterRead::GiveDot(op.id))),
        }
        GOES_ON
    }
    /// The stored cell is known: the put gets its dot, unless something in that cell forbids it.
    pub(super) fn give_dot(
        &mut self,
        cx: &mut Context,
        op: &mut PutOp,
        key: &Bytes,
        held: ReadResult,
    ) -> Flow {
        let Ok(Ok(held)) = held.map(|value| value.map(StoredCell::decode).transpose()) else {
            return op.refuse(cx, Refusal::Storage("the cell cannot be read".into()));
        };
        let may_stamp = self.hang_ups.may_stamp(cx, op.requester, op.spec.stamp_until);
        let before = |was_there| held.as_ref().map(|held| Before { stamp: held.cell.stamp_max(), was_there });
        // A new stamp counts only if the put gets its cell.
        let old_stamp = op.spec.stamp;
        let dotted = dot(cx, &mut op.spec, Target { key, held: held.as_ref() }, may_stamp);
        let stamp = core::mem::replace(&mut op.spec.stamp, old_stamp);
        match dotted {
            Dotted::Duplicate => {
                op.is_deleted_again = op.spec.value.is_none();
                let before = before(true);
                (op.cell, op.spec.stamp) = (held.map(|held| held.bytes), stamp);
                self.replicate_cell(cx, op, before)
            }
            Dotted::Written { cell, existed } => {
                if stamp > old_stamp {
                    cx.trace_op(Kind::Restamped, op.id, &split(op.id));
                }
                (op.cell, op.spec.stamp) = (Some(cell), stamp);
                self.replicate_cell(cx, op, before(existed))
            }
            Dotted::Behind(above) => match op.requester {
                Requester::Peer(to, id) => op.answer_peer(cx, to, id, ForwardAnswer::Behind(above)),
                Requester::Client(_) => op.refuse(cx, OVERTAKEN),
            },
            Dotted::Overloaded
                if cx.store.has_too_many_runs() && has_other_coordinator(cx, op.spec.partition) =>
            {
                self.pass_on(cx, op, held, Refusal::TryAgain("compaction is behind"))
            }
            Dotted::Overloaded => {
                op.resend_at = cx.now().mono + RETRY_AFTER;
                cx.arm_hedge(PART, op.id, op.resend_at);
                GOES_ON
            }
            Dotted::TooManySiblings(count) => op.refuse(cx, Refusal::TooManySiblings(count)),
            Dotted::NoSpace => self.pass_on(cx, op, held, cx.disk_full(&[cx.me()])),
            Dotted::Refused(why) => self.pass_on(cx, op, held, Refusal::Storage(why)),
        }
    }
    /// This node's disk takes no writes: another owner is asked to give the dot, as if this one could not be reached.
    fn pass_on(&mut self, cx: &mut Context, op: &mut PutOp, held: Option<StoredCell>, why: Refusal) -> Flow {
        match op.requester {
            Requester::Client(request) if has_other_coordinator(cx, op.spec.partition) => {
                op.spec.give_context(cx, held.as_ref().map(|held| &held.cell));
                self.forward_put(cx, request, op.spec.clone(), Some(&why));
                ENDED
            }
            _ => op.refuse(cx, why),
        }
    }
    /// The put has its cell: this node votes once it is durable, and the other holders are sent it.
    fn replicate_cell(&mut self, cx: &mut Context, op: &mut PutOp, before: Option<Before>) -> Flow {
        if before.map(|before| before.stamp) != op.earlier_stamp {
            op.spec.before = op.spec.before.max(before);
        }
        cx.trace_stamped(op.id, op.spec.stamp);
        let ack = cx.ack(op.spec.keyspace, WriteAnswer::Held);
        if let Some(answer) = self.vote_when_durable(cx, op.id, ack) {
            self.on_put_answer(cx, op, cx.me(), answer)?;
        }
        self.keep_empty_hints(cx, op);
        op.send_to_holders(cx);
        op.arm_resend(cx);
        GOES_ON
    }
    /// Returns this node's vote if it counts at once.
    pub(super) fn vote_when_durable(&mut self, cx: &mut Context, id: OpId, ack: Ack) -> Option<WriteAnswer> {
        let Some(until) = ack.until else { return Some(ack.answer) };
        cx.store.wait(until, self.syncs.add(AfterSync::Vote(id, ack.answer)), None);
        None
    }
    /// This node's vote comes after a wait, so the put may have ended without it.
    pub(super) fn on_own_vote(&mut self, cx: &mut Context, id: OpId, answer: WriteAnswer) {
        if let Some(answer) = self.on_write_answer(cx, cx.me(), id, answer) {
            cx.trace_answered(id, cx.me(), answered(&answer));
        }
    }
    /// For owners whose seat nobody could take: they are sent what they missed when they are back.
    fn keep_empty_hints(&mut self, cx: &mut Context, op: &PutOp) {
        for target in &op.plan.vacant {
            let hint_key = hint_key(*target, &op.spec.cell_key);
            match cx.read(&hint_key) {
                Ok(held) => drop(merge(cx, &hint_key, Ok(held), Bytes::new(), Origin::Own)),
                Err(miss) => cx.read_later(&hint_key, miss, self.reads.add(AfterRead::KeepEmptyHint)),
            }
        }
    }
    /// A holder has answered.
    pub(super) fn on_put_answer(
        &mut self,
        cx: &mut Context,
        op: &mut PutOp,
        from: MemberId,
        answer: WriteAnswer,
    ) -> Flow {
        let sabotage = cx.config().sabotage;
        let answer = match answer {
            // The replica has already removed the tombstone, so this counts as an ack.
            WriteAnswer::Refused(RefusedWhy::Past) if op.is_deleted_again => WriteAnswer::Held,
            answer => answer,
        };
        cx.trace_answered(op.id, from, answered(&answer));
        match answer {
            WriteAnswer::Held => op.plan.tally.vote(from, sabotage),
            WriteAnswer::HeldAfter(before) => {
                if !sabotage.is(Bug::DeleteCountedAlone) {
                    op.spec.before = op.spec.before.max(Some(before));
                }
                op.plan.tally.vote(from, sabotage);
            }
            WriteAnswer::Outrun(above) => {
                op.outrun = op.outrun.max(Some(above));
                op.plan.tally.vote(from, sabotage);
            }
            // Too old an epoch is mended by the next view, a short overload by sending again.
            WriteAnswer::Refused(RefusedWhy::StaleEpoch(_) | RefusedWhy::Overloaded) => {}
            WriteAnswer::Refused(why) => {
                if why == RefusedWhy::DiskFull && !op.full.contains(&from) {
                    op.full.push(from);
                }
                self.replace_holder(cx, op, from);
            }
        }
        self.settle_put(cx, op)
    }
    /// `holder` cannot take the put: the next fallback takes its seats.
    fn replace_holder(&mut self, cx: &mut Context, op: &mut PutOp, holder: MemberId) {
        let mut is_changed = false;
        for owner in op.plan.tally.refuse(holder) {
            let is_free = |member: &MemberId| !op.plan.tally.is_holder(*member) && !op.full.contains(member);
            if let Some(next) = Plan::fallbacks(cx.view(), op.spec.partition).into_iter().find(is_free) {
                op.plan.tally.stand_in(owner, next);
                is_changed = true;
            } else if owner == holder && !op.plan.vacant.contains(&owner) {
                op.plan.vacant.push(owner);
            }
        }
        if is_changed {
            op.send_to_holders(cx);
        }
        self.keep_empty_hints(cx, op);
    }
    /// Ends the put if its tally says so.
    fn settle_put(&mut self, cx: &mut Context, op: &mut PutOp) -> Flow {
        match op.cell.as_ref().map(|_| op.plan.tally.verdict()) {
            Some(Verdict::Met) => {}
            // A full disk does not pass within a client's time.
            Some(Verdict::Lost) if !op.full.is_empty() => return op.expire(cx),
            _ => return GOES_ON,
        }
        let lost = op.outrun.filter(|above| *above > op.spec.stamp && !op.spec.is_final);
        let Some(above) = lost.filter(|_| !cx.has_bug(Bug::LostWriteNotRestamped)) else {
            let (acks, hinted) = (op.plan.tally.voters().len() as u8, op.plan.tally.hinted());
            let existed = op.spec.before.is_some_and(|before| before.was_there);
            return op.finish(cx, Ok(WriteReply { existed, acks, hinted, stamp: Some(op.spec.stamp) }));
        };
        // The write is on W holders, and another one wins there that it had not seen.
        match op.requester {
            Requester::Peer(to, id) => op.answer_peer(cx, to, id, ForwardAnswer::Outrun(above)),
            client if self.hang_ups.may_stamp(cx, client, op.spec.stamp_until) => {
                self.stamp_again(cx, op, above)
            }
            Requester::Client(_) => op.expire(cx),
        }
    }
    /// Goes on as another operation, for an answer to the first copy says nothing about the second.
    fn stamp_again(&mut self, cx: &mut Context, old: &PutOp, above: Stamp) -> Flow {
        cx.counters.restamped += 1;
        cx.observe(above.hlc);
        let mut op = Box::new(PutOp {
            spec: PutSpec { stamp: cx.stamp(), is_final: true, may_be_done: true, ..old.spec.clone() },
            id: cx.op_id(),
            plan: cx.plan(old.spec.partition, old.spec.w, Purpose::Write),
            cell: None,
            earlier_stamp: Some(old.spec.stamp),
            outrun: None,
            full: old.full.clone(),
            ..*old
        });
        cx.trace_op(Kind::Restamped, old.id, &split(op.id));
        cx.arm_deadline(PART, op.id, op.spec.deadline);
        let flow = self.read_for_dot(cx, &mut op);
        self.keep_put(op, flow);
        ENDED
    }
    /// Some holders have not answered for a while: they are sent the cell again.
    pub(super) fn hedge_put(&mut self, cx: &mut Context, op: &mut PutOp) -> Flow {
        if cx.now().mono < op.resend_at || op.spec.deadline < cx.now().mono {
            return GOES_ON;
        }
        if op.cell.is_none() {
            return self.read_for_dot(cx, op);
        }
        // The first try may have met an engine that was overloaded.
        self.keep_own(cx, op)?;
        op.send_to_holders(cx);
        op.arm_resend(cx);
        GOES_ON
    }
    /// Stores this node's own copy, if it holds a seat and has not voted.
    fn keep_own(&mut self, cx: &mut Context, op: &mut PutOp) -> Flow {
        let is_awaited = op.plan.holders().iter().any(|(holder, _)| *holder == cx.me())
            && !op.plan.tally.has_voted(cx.me());
        let Some(cell) = op.cell.clone().filter(|_| is_awaited) else { return GOES_ON };
        let engine_key = op.own_key(cx);

        match cx.read(&engine_key) {
            Ok(held) => {
                let ack = merge(cx, &engine_key, Ok(held), cell, Origin::Own);
                if let Some(answer) = ack.and_then(|ack| self.vote_when_durable(cx, op.id, ack)) {
                    return self.on_put_answer(cx, op, cx.me(), answer);
                }
            }
            Err(miss) => cx.read_later(&engine_key, miss, self.reads.add(AfterRead::KeepOwn(op.id, cell))),
        }
        GOES_ON
    }
    /// The view changed. Votes stay: who holds the cell holds it. A moved partition gets a new plan, and a holder that went
    /// away a fallback.
    pub(super) fn revise_put(&mut self, cx: &mut Context, op: &mut PutOp, is_moved: bool) -> Flow {
        if is_moved {
            return self.plan_again(cx, op);
        }
        for (holder, _) in op.plan.holders() {
            if !cx.view().is_usable(holder) {
                self.replace_holder(cx, op, holder);
            }
        }
        self.settle_put(cx, op)
    }
    /// The partition moved: a new plan, under another id, for an answer to what was asked under the old one may speak
    /// for a seat that is somebody else's now. A vote stays where the same member still speaks for the same owner.
    fn plan_again(&mut self, cx: &mut Context, op: &mut PutOp) -> Flow {
        let mut plan = cx.plan(op.spec.partition, op.spec.w, Purpose::Write);
        let kept = plan.tally.carry(&op.plan.tally);
        op.plan = plan;
        if op.cell.is_none() {
            return GOES_ON; // It waits for its dot, under the id that it has.
        }
        let old_id = core::mem::replace(&mut op.id, cx.op_id());
        cx.arm_deadline(PART, op.id, op.spec.deadline);
        cx.trace_op(Kind::PlannedAgain, old_id, &split(op.id));
        for (member, owner) in kept {
            cx.trace_asked(op.id, member, false, Some(owner).filter(|owner| *owner != member));
            cx.trace_answered(op.id, member, Answered::Ack);
        }
        self.keep_empty_hints(cx, op);
        op.send_to_holders(cx);
        op.arm_resend(cx);
        self.settle_put(cx, op)
    }
}

impl PutOp {
    /// `None` if its quorum cannot be had, and the requester was told so. Without a `cell` this node has to hold a seat.
    fn start(
        cx: &mut Context,
        requester: Requester,
        spec: PutSpec,
        cell: Option<Bytes>,
    ) -> Option<Box<Self>> {
        let plan = cx.plan(spec.partition, spec.w, Purpose::Write);
        if plan.tally.verdict() == Verdict::Lost || cell.is_none() && !plan.tally.is_holder(cx.me()) {
            let (reachable, needed) = (plan.tally.possible(), plan.tally.needed());
            tell_refusal(cx, requester, &spec, Refusal::ClusterDown { reachable, needed });
            return None;
        }
        let (id, verb) = (cx.op_id(), if spec.is_final { Verb::Final } else { Verb::Write });
        cx.trace_started(id, requester, verb, spec.partition, plan.tally.needed_of_each(), &spec.key);
        cx.arm_deadline(PART, id, spec.deadline);
        Some(Box::new(PutOp {
            id,
            spec,
            requester,
            plan,
            cell,
            earlier_stamp: None,
            is_deleted_again: false,
            outrun: None,
            resend_at: Micros(0),
            full: Vec::new(),
        }))
    }
    /// Where this node keeps the cell: among its cells, or as a fallback among its hints.
    fn own_key(&self, cx: &Context) -> Bytes {
        match self.plan.holders().iter().find(|(holder, _)| *holder == cx.me()).and_then(|found| found.1) {
            Some(target) => hint_key(target, &self.spec.cell_key),
            None => self.spec.cell_key.clone(),
        }
    }
    fn arm_resend(&mut self, cx: &mut Context) {
        let way = cx.longest_trip(self.spec.partition) + transfer_time(self.cell.as_ref());
        self.resend_at = cx.now().mono + RESEND_AFTER + way;
        cx.arm_hedge(PART, self.id, self.resend_at);
    }
    /// Sends the cell to every holder that has not voted, and to owners that refill.
    fn send_to_holders(&self, cx: &mut Context) {
        let Some(cell) = &self.cell else { return }; // They get it with its dot.
        let (me, epoch, PutSpec { partition, keyspace, key, .. }) = (cx.me(), cx.epoch(), &self.spec);
        let holders =
            self.plan.holders().into_iter().filter(|(holder, _)| !self.plan.tally.has_voted(*holder));
        let observers = self.plan.observers.iter().map(|member| (*member, None));
        for (to, fallback_for) in holders.chain(observers).filter(|(to, _)| *to != me) {
            let reason = fallback_for.map_or(Reason::Client, |target| Reason::Hint { target });
            cx.trace_asked(self.id, to, false, fallback_for);
            let (keyspace, key, cell) = (*keyspace, key.clone(), cell.clone());
            let write = Write { op: self.id, epoch, keyspace, reason, key, cell };
            cx.send(to, *partition, DataMessage::Write(write));
        }
    }
    /// The client's time is over, or its quorum cannot be had.
    pub fn expire(&self, cx: &mut Context) -> Flow {
        if self.cell.is_none() && !self.spec.may_be_done {
            return self.refuse(cx, Refusal::TryAgain("the disk did not answer in time"));
        }
        let refusal = match cx.has_bug(Bug::PartlyStoredCalledNotDone) && !self.full.is_empty() {
            true => cx.disk_full(&self.full),
            false => cx.in_doubt(self.plan.tally.voters().len() as u8, self.plan.tally.needed(), &self.full),
        };
        self.finish(cx, Err(refusal))
    }
    /// Nothing has happened, and nothing will: only before the dot is given.
    fn refuse(&self, cx: &mut Context, refusal: Refusal) -> Flow {
        cx.trace_ended(self.id, Ended::NotDone, 0, 0);
        tell_refusal(cx, self.requester, &self.spec, refusal);
        ENDED
    }
    fn finish(&self, cx: &mut Context, end: Result<WriteReply, Refusal>) -> Flow {
        let (acks, hinted) = end.as_ref().map_or((0, 0), |reply| (reply.acks, reply.hinted));
        cx.trace_ended(self.id, if end.is_ok() { Ended::Done } else { Ended::Unknown }, acks, hinted);
        match (self.requester, end) {
            (Requester::Client(request), Ok(reply)) => cx.reply(request, Reply::Written(reply)),
            (Requester::Client(request), Err(refusal)) => cx.refuse(request, refusal),
            (Requester::Peer(to, id), end) => {
                let answer = match end {
                    Ok(WriteReply { existed, .. }) => ForwardAnswer::Done { existed, acks, hinted },
                    Err(_) if self.full.is_empty() => ForwardAnswer::InDoubt { acks: 0, needed: self.spec.w },
                    Err(_) => ForwardAnswer::PartlyStored { full: self.full.clone() },
                };
                return self.answer_peer(cx, to, id, answer);
            }
        }
        ENDED
    }
    fn answer_peer(&self, cx: &mut Context, to: MemberId, op: OpId, answer: ForwardAnswer) -> Flow {
        cx.send(to, self.spec.partition, DataMessage::ForwardAnswer { op, answer });
        ENDED
    }
}

fn tell_refusal(cx: &mut Context, requester: Requester, spec: &PutSpec, refusal: Refusal) {
    match (requester, spec.unless_done(refusal)) {
        (Requester::Client(id), refusal) => cx.refuse(id, refusal),
        (Requester::Peer(to, op), refusal) => {
            let answer = match refusal {
                Refusal::ClusterDown { reachable, needed } => ForwardAnswer::TooFew { reachable, needed },
                Refusal::TooManySiblings(count) => ForwardAnswer::TooManySiblings(count),
                Refusal::InDoubt { acks, needed } => ForwardAnswer::InDoubt { acks, needed },
                Refusal::DiskFull(_) => ForwardAnswer::Refused(RefusedWhy::DiskFull),
                _ => ForwardAnswer::Refused(RefusedWhy::Storage),
            };
            cx.send(to, spec.partition, DataMessage::ForwardAnswer { op, answer });
        }
    }
}

fn answered(answer: &WriteAnswer) -> Answered {
    match answer {
        WriteAnswer::Held | WriteAnswer::HeldAfter(..) => Answered::Ack,
        WriteAnswer::Outrun(_) => Answered::Outrun,
        WriteAnswer::Refused(_) => Answered::Refused,
    }
}
