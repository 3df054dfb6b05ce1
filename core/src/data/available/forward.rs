//! Forwards a put from the node that the client reached to an owner, which gives it its dot.
//!
//! If the owner does not answer in time, the next one is asked too, with the same stamp. Two owners may
//! then give one put two dots, and the equal stamp shows that they are the same write. The client hears *not done* only
//! if every owner that was asked has said so. The second owner may already hold the tombstone of the same deletion, which is
//! the likely reason why `DEL` can count a key that was not there.
//!
//! An owner may receive such a copy when the put has long ended and the key has a newer value. Under `lww` the stamps decide.
//! Under `siblings` the put names what it replaces: its context is that of the key, read before it is handed over.

use super::put::{OVERTAKEN, PutSpec, gives_dots};
use super::{Available, ENDED, Flow, GOES_ON, PART};
use crate::base::trace::{Answered, Ended, Kind, Verb, split};
use crate::base::{MemberId, Members, Micros, Order, PartitionId};
use crate::data::client::{Refusal, Reply, RequestId, Requester, WriteReply};
use crate::data::context::{Context, Envelope};
use crate::data::timers::transfer_time;
use crate::message::{DataMessage, Forward, ForwardAnswer, OpId, RefusedWhy};
use crate::quorum::Plan;
use crate::version::Stamp;
use alloc::{boxed::Box, vec::Vec};
use smallvec::SmallVec;

/// After this, and the time for its way, an unanswered put is forwarded to the next owner too, and then again.
const NEXT_AFTER: Micros = Micros::from_millis(60);
/// How long after its deadline a put is still taken. The owner may not know yet how its clock differs from that of the stamp.
const LATE_MS_MAX: u64 = 4_000;

#[derive(Debug, Clone)]
pub struct ForwardOp {
    pub id: OpId,
    request: RequestId,
    spec: PutSpec,
    /// The latest one to each member, oldest first.
    attempts: SmallVec<Attempt, 3>,
    /// When the next one is asked; an earlier timer means nothing.
    next_at: Micros,
    /// Those who did nothing for lack of space. They are not asked again.
    full: Vec<MemberId>,
}

#[derive(Debug, Clone, Copy)]
struct Attempt {
    to: MemberId,
    at: Micros,
    /// The member has said that it did nothing.
    is_refused: bool,
}

/// Whether anybody else may give a dot.
pub fn has_other_coordinator(cx: &Context, partition: PartitionId) -> bool {
    coordinators(cx, partition).iter().any(|member| *member != cx.me())
}

/// Who may give a dot, the best first: owners that can be reached, the nearest first; the first fallback when there is none.
fn coordinators(cx: &Context, partition: PartitionId) -> Members {
    let mut found: Members =
        cx.partition(partition).owners.iter().copied().filter(|owner| cx.view().is_usable(*owner)).collect();
    found.order_by_key(|owner| cx.distance(*owner));
    if found.is_empty() {
        found.extend(Plan::fallbacks(cx.view(), partition).first().copied());
    }
    found
}

impl Available {
    /// `own` is why this node, which could give the dot, cannot write.
    pub(super) fn forward_put(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        spec: PutSpec,
        own: Option<&Refusal>,
    ) {
        let id = cx.op_id();
        cx.trace_started(
            id,
            Requester::Client(request),
            Verb::Forward,
            spec.partition,
            [spec.w, 0],
            &spec.key,
        );
        if coordinators(cx, spec.partition).is_empty() {
            cx.trace_ended(id, Ended::NotDone, 0, 0);
            return cx
                .refuse(request, spec.unless_done(Refusal::ClusterDown { reachable: 0, needed: spec.w }));
        }
        cx.arm_deadline(PART, id, spec.deadline);
        let attempts =
            own.iter().map(|_| Attempt { to: cx.me(), at: cx.now().mono, is_refused: true }).collect();
        let full = matches!(own, Some(Refusal::DiskFull(_))).then(|| cx.me()).into_iter().collect();
        let mut op = Box::new(ForwardOp { id, request, spec, attempts, next_at: Micros(0), full });
        let flow = self.hedge_forward(cx, &mut op);
        self.keep_forward(op, flow);
    }
    /// Forwards the put to the next owner, or once more to those that have not answered.
    pub(super) fn hedge_forward(&mut self, cx: &mut Context, op: &mut ForwardOp) -> Flow {
        let now = cx.now().mono;
        if now < op.next_at || (op.spec.deadline < now && !op.attempts.is_empty()) {
            return GOES_ON;
        }
        // A put with a stamp from the past replaces nothing newer, however late it arrives.
        if !op.attempts.is_empty() && !op.spec.stamp.hlc.is_late() && self.hang_ups.is_gone(cx, op.request) {
            return op.expire(cx);
        }
        if let Some(silent) = op.attempts.iter().rev().find(|attempt| !attempt.is_refused) {
            cx.missed(silent.to);
        }
        let coordinators = coordinators(cx, op.spec.partition);
        // All were asked: whoever was asked longest ago, for the message or its answer may be lost.
        let may_ask = |to: &MemberId| coordinators.contains(to) && *to != cx.me() && !op.full.contains(to);
        let oldest = || op.attempts.iter().map(|attempt| attempt.to).find(may_ask);
        if let Some(to) = op.unasked(&coordinators).or_else(oldest) {
            self.forward_to(cx, op, to)?;
        }
        // There and back, and from that owner to the others.
        let trips = Micros(2 * cx.longest_trip(op.spec.partition).0);
        op.next_at = now + NEXT_AFTER + trips + transfer_time(op.spec.value.as_ref());
        cx.arm_hedge(PART, op.id, op.next_at);
        GOES_ON
    }
    fn forward_to(&mut self, cx: &mut Context, op: &mut ForwardOp, to: MemberId) -> Flow {
        // Whoever was asked before and said nothing may have taken it: its answer to this copy proves nothing about that one.
        op.spec.may_be_done |= op.attempts.iter().any(|attempt| attempt.to == to && !attempt.is_refused);
        op.attempts.retain(|attempt| attempt.to != to);
        op.attempts.push(Attempt { to, at: cx.now().mono, is_refused: false });
        let mut spec = op.spec.clone();
        if to == cx.me() {
            // The view changed, and this node gives the dots now. Whoever was asked before may have done it too.
            spec.may_be_done |= op.attempts.len() > 1;
            self.coordinate_put(cx, Requester::Client(op.request), spec);
            return ENDED;
        }
        // Counted from its stamp: one that waited unread is older than its request.
        let age_ms = cx.wall_ms().saturating_sub(spec.stamp.hlc.millis());
        let lifetime_ms =
            (spec.deadline.since(cx.now().mono).as_millis() + age_ms).min(u64::from(u32::MAX)) as u32;
        let PutSpec { keyspace, key, stamp, value, context, expiry, w, is_final, .. } = spec;
        let (id, epoch) = (op.id, cx.epoch());
        let put = Forward {
            op: id,
            epoch,
            keyspace,
            key,
            stamp,
            value,
            context,
            expiry: expiry.into(),
            w,
            lifetime_ms,
            is_final,
        };
        cx.trace_asked(op.id, to, false, None);
        cx.send(to, spec.partition, DataMessage::Forward(Box::new(put)));
        GOES_ON
    }
    /// The view changed: if nobody who was asked can still do it, the next one is asked at once.
    pub(super) fn revise_forward(&mut self, cx: &mut Context, op: &mut ForwardOp) -> Flow {
        let coordinators = coordinators(cx, op.spec.partition);
        if op.attempts.iter().any(|attempt| !attempt.is_refused && coordinators.contains(&attempt.to)) {
            return GOES_ON;
        }
        op.next_at = Micros(0);
        self.hedge_forward(cx, op)
    }
    pub(super) fn on_owner_answer(
        &mut self,
        cx: &mut Context,
        op: &mut ForwardOp,
        from: MemberId,
        answer: ForwardAnswer,
    ) -> Flow {
        let Some(attempt) = op.attempts.iter_mut().find(|attempt| attempt.to == from) else { return GOES_ON };
        cx.peers.answered(from, cx.now().mono.since(attempt.at));
        let answered = match answer {
            ForwardAnswer::Done { .. } => Answered::Ack,
            ForwardAnswer::Behind(_) => Answered::Behind,
            ForwardAnswer::Outrun(_) => Answered::Outrun,
            ForwardAnswer::InDoubt { .. } | ForwardAnswer::PartlyStored { .. } => Answered::InDoubt,
            _ => Answered::Refused,
        };
        attempt.is_refused |= matches!(answered, Answered::Behind | Answered::Refused);
        cx.trace_answered(op.id, from, answered);
        let needed = op.spec.w;
        match answer {
            ForwardAnswer::Done { existed, acks, hinted } => {
                cx.trace_ended(op.id, Ended::Done, acks, hinted);
                cx.reply(
                    op.request,
                    Reply::Written(WriteReply { existed, acks, hinted, stamp: Some(op.spec.stamp) }),
                );
                ENDED
            }
            ForwardAnswer::Behind(above) => self.forward_again(cx, op, from, above, false),
            ForwardAnswer::Outrun(above) => self.forward_again(cx, op, from, above, true),
            ForwardAnswer::InDoubt { acks, needed } => op.end(cx, Refusal::InDoubt { acks, needed }),
            ForwardAnswer::PartlyStored { full } => op.end(cx, cx.in_doubt(0, needed, &full)),
            ForwardAnswer::TooManySiblings(count) => op.refuse(cx, Refusal::TooManySiblings(count)),
            ForwardAnswer::Expired(late_ms) => op.refuse(cx, Refusal::CameLate { by: from, late_ms }),
            ForwardAnswer::Ahead(ahead_ms) => op.refuse(cx, Refusal::ClockSkew { by: from, ahead_ms }),
            ForwardAnswer::TooFew { reachable, .. } => {
                op.refuse(cx, Refusal::ClusterDown { reachable, needed })
            }
            ForwardAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) => {
                cx.saw_epoch(from, epoch);
                GOES_ON
            }
            ForwardAnswer::Refused(why) => {
                let coordinators = coordinators(cx, op.spec.partition);
                if why == RefusedWhy::DiskFull {
                    op.full.push(from);
                    // If no owner has space, the client need not wait any longer.
                    if coordinators.iter().all(|member| op.full.contains(member)) {
                        return op.expire(cx);
                    }
                }
                op.unasked(&coordinators).map_or(GOES_ON, |to| self.forward_to(cx, op, to))
            }
        }
    }
    /// Stamps again, above what hindered or won, and forwards it under a new operation id. An answer to an
    /// earlier copy must not end the put: the new copy could arrive after that, and replace a later write.
    fn forward_again(
        &mut self,
        cx: &mut Context,
        op: &mut ForwardOp,
        to: MemberId,
        above: Stamp,
        is_final: bool,
    ) -> Flow {
        cx.observe(above.hlc);
        if !self.hang_ups.may_stamp(cx, Requester::Client(op.request), op.spec.stamp_until) {
            return match is_final {
                true => op.end(cx, Refusal::InDoubt { acks: op.spec.w, needed: op.spec.w }),
                false => op.refuse(cx, OVERTAKEN),
            };
        }
        op.spec.stamp = cx.stamp();
        op.spec.is_final |= is_final;
        op.spec.may_be_done |= is_final;
        let old_id = core::mem::replace(&mut op.id, cx.op_id());
        cx.arm_deadline(PART, op.id, op.spec.deadline);
        cx.arm_hedge(PART, op.id, op.next_at);
        cx.trace_op(Kind::Restamped, old_id, &split(op.id));
        cx.counters.restamped += 1;
        self.forward_to(cx, op, to)
    }
    /// At the owner: another node forwards a put.
    pub fn on_forward(&mut self, cx: &mut Context, head: Envelope, put: Forward) {
        let Envelope { from, op, .. } = head;
        cx.saw_epoch(from, put.epoch);
        if self.forwarded.contains(from, op, put.stamp) {
            return; // A second copy: whatever was said to the first stands, and a refusal now would belie it.
        }
        match accept(cx, head, put) {
            Ok(spec) => {
                self.forwarded.add(from, op, spec.stamp);
                self.coordinate_put(cx, Requester::Peer(from, op), spec);
            }
            Err(answer) => cx.answer(head, DataMessage::ForwardAnswer { op, answer }),
        }
    }
}

/// What a forwarded put is to do, or why this node does not take it.
fn accept(cx: &mut Context, head: Envelope, put: Forward) -> Result<PutSpec, ForwardAnswer> {
    let Envelope { from, partition, .. } = head;
    let Forward { epoch, keyspace, key, stamp, value, context, expiry, w, lifetime_ms, is_final, .. } = put;
    if epoch < cx.partition(partition).since {
        return Err(ForwardAnswer::Refused(RefusedWhy::StaleEpoch(cx.epoch())));
    }
    let (own_partition, cell_key) = cx.cell_key(keyspace, &key);
    if own_partition != partition || cx.try_keyspace(keyspace).is_none() || !gives_dots(cx, partition) {
        return Err(ForwardAnswer::Refused(RefusedWhy::NotOwner));
    }
    // A copy that sat in a paused process's socket must not come back as news.
    let over_ms = cx.age_ms(from, stamp.hlc).saturating_sub(LATE_MS_MAX);
    if over_ms > u64::from(lifetime_ms) {
        return Err(ForwardAnswer::Expired(over_ms - u64::from(lifetime_ms)));
    }
    if let Some(ahead_ms) = cx.ahead_ms(from, stamp.hlc) {
        return Err(ForwardAnswer::Ahead(ahead_ms));
    }
    cx.observe(stamp.hlc);
    Ok(PutSpec {
        partition,
        keyspace,
        key,
        cell_key,
        stamp,
        value,
        context,
        expiry: expiry.into(),
        w: w.max(1),
        is_final,
        may_be_done: false,
        before: None,
        stamp_until: Micros(0),
        // A put that was stamped for the past gets no more time than others.
        deadline: cx.now().mono + Micros::from_millis(u64::from(lifetime_ms) - over_ms),
    })
}

impl ForwardOp {
    fn unasked(&self, coordinators: &[MemberId]) -> Option<MemberId> {
        coordinators.iter().copied().find(|member| self.attempts.iter().all(|attempt| attempt.to != *member))
    }
    fn is_surely_not_done(&self) -> bool {
        !self.spec.may_be_done && self.attempts.iter().all(|attempt| attempt.is_refused)
    }
    /// An owner has said why it did nothing. That is the answer only if no other owner may have done it.
    fn refuse(&self, cx: &mut Context, refusal: Refusal) -> Flow {
        if self.is_surely_not_done() { self.end(cx, refusal) } else { GOES_ON }
    }
    pub fn expire(&self, cx: &mut Context) -> Flow {
        let refusal = match self.is_surely_not_done() {
            true if self.full.is_empty() => Refusal::TryAgain("no owner took it in time"),
            true => cx.disk_full(&self.full),
            false => cx.in_doubt(0, self.spec.w, &self.full),
        };
        self.end(cx, refusal)
    }
    fn end(&self, cx: &mut Context, refusal: Refusal) -> Flow {
        cx.trace_ended(self.id, if refusal.is_in_doubt() { Ended::Unknown } else { Ended::NotDone }, 0, 0);
        cx.refuse(self.request, refusal);
        ENDED
    }
}
