//! Where the client is: gathers the updates of a key into requests, and sees each to its answer.
//!
//! A key has one request under way from here; what arrives meanwhile becomes the next one. A request goes to the first owner
//! that is up, and if that is silent to the next, under the same stamp: whoever finds it done already answers what came of it.
//!
//! Clients of a busy key come back right after their answer. So after a large request the next one waits a moment for them:
//! otherwise the first to come back would get a vote of its own, and the others would wait for its end.

use super::{BACKOFF_MAX, NEEDS_JOURNALS, PART, Registers, Running, StrongKey, nonce, strong_key};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{MemberId, Members, Micros, Order, PartitionId};
use crate::data::client::{Client, MAY_BE_OLD, RESTAMP_WITHIN, Refusal, RequestId, Requester, WriteReply};
use crate::data::context::Context;
use crate::data::store::KeyMap;
use crate::data::store::key::Place;
use crate::data::wording::{Occasion, Worded};
use crate::message::{Change, ChangeAnswer, DataMessage, OpId, RefusedWhy, StrongMessage};
use crate::quorum::Electorate;
use crate::ring::Liveness;
use crate::value::{MESSAGE_BYTES_MAX, Misfit, Outcome, Update};
use crate::version::{Actor, Hlc, Stamp};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// After this an unanswered request is handed to the next owner, too.
const NEXT_AFTER: Micros = Micros::from_millis(200);
/// And longer by as much as its bytes take on a slow way.
const BYTES_IN_MICRO: u64 = 8;
/// The same when the owner could not take it just then.
const AGAIN_AFTER: Micros = Micros::from_millis(10);
/// A vote that only repairs is given up after this.
const SETTLED_WITHIN_MS: u32 = 1_000;
/// Most updates of one request, and their bytes.
const UPDATES_MAX: usize = 1_000;
const UPDATE_BYTES_MAX: u64 = 1 << 20;
/// After a request with so many updates the key counts as busy.
const BUSY_COUNT: usize = 8;
/// The longest that the next request of a busy key waits for more updates.
const GATHER_MAX: Micros = Micros::from_millis(1);
/// Most updates that wait for the request before them.
const WAITING_MAX: usize = 100_000;
/// A proposer gives up so much earlier than its clients, so that they hear why.
const WORD_TAKES: Micros = Micros::from_millis(40);

/// What a client hears whose request or answer would have to go to another node, and does not fit into a message.
const TOO_LARGE: Refusal = Refusal::Invalid(
    "the values that a command or transaction on a strong key sends or reads total more than 16 MiB",
);

/// An update of a client.
#[derive(Debug, Clone)]
struct Asked {
    client: RequestId,
    deadline: Micros,
    worded: Worded,
    update: Update,
}

/// Updates that wait, for each key that has a request under way.
#[derive(Debug, Clone)]
pub(super) struct Asking {
    waiting: KeyMap<Line>,
    count: usize,
}

impl Asking {
    pub fn new(hash_seed: u64) -> Asking {
        Asking { waiting: KeyMap::new(hash_seed), count: 0 }
    }
}

#[derive(Debug, Clone)]
struct Line {
    /// The request under way, or the pause before the next one.
    op: OpId,
    waiting: Vec<Asked>,
    /// During a pause: with so many updates it is over.
    expected: Option<usize>,
}

/// A request under way.
#[derive(Debug, Clone)]
pub(super) struct AskOp {
    pub key: StrongKey,
    stamp: Hlc,
    updates: Vec<Update>,
    /// Who waits for each of them; `None` if nobody does any more.
    clients: Vec<Option<(RequestId, Micros, Worded)>>,
    /// Who was asked, when, and whether it has said that it did nothing.
    asked: SmallVec<[(MemberId, Micros, bool); 3]>,
    /// Somebody was asked twice: what it says to one copy proves nothing about the other.
    may_be_done: bool,
    began: Micros,
    /// When the next one is asked; an earlier timer means nothing.
    next_at: Micros,
}

impl AskOp {
    fn is_surely_not_done(&self) -> bool {
        !self.may_be_done && self.asked.iter().all(|(_, _, is_refused)| *is_refused)
    }
    /// Takes out the updates that a client still waits for and that `is_taken` picks, by their index.
    fn take_updates(&mut self, is_taken: &dyn Fn(usize, &Update) -> bool) -> Vec<Asked> {
        let mut taken = Vec::new();
        for (index, (client, update)) in self.clients.iter_mut().zip(&self.updates).enumerate() {
            if let Some((client, deadline, worded)) = client.take_if(|_| is_taken(index, update)) {
                taken.push(Asked { client, deadline, worded, update: update.clone() });
            }
        }
        taken
    }
}

/// Whether a majority of a partition's owners can be reached.
pub(super) fn is_within_reach(cx: &Context, partition: PartitionId) -> Result<Electorate, Refusal> {
    let view = cx.view();
    if let Some(refusal) = cx.restriction(partition, true) {
        return Err(refusal);
    }
    let electorate = Electorate::of_partition(view, partition);
    let electorate = electorate.ok_or(Refusal::Invalid("there is no such partition"))?;
    let (reachable, needed) = electorate.within_reach(|member| view.is_usable(member));
    if reachable < needed { Err(Refusal::ClusterDown { reachable, needed }) } else { Ok(electorate) }
}

/// In whose name this node asks. Another one after each start: a stamp of its last moments may have been lost with the power, and
/// given again it would make a new request look like an old one, which is not carried out twice.
fn actor(cx: &Context, nonce: u64) -> Actor {
    Actor::new(cx.me(), nonce)
}

/// Owners that may propose, the first one that is up before all others: if all nodes ask the same, no two of them are in each
/// other's way. A silent owner is left out while another one answers: it may carry the request out and never say so.
fn proposers(cx: &Context, partition: PartitionId) -> Members {
    let (view, state) = (cx.view(), cx.partition(partition));
    let new = state.next.iter().filter(|member| !state.owners.contains(member));
    let usable = state.owners.iter().chain(new).copied().filter(|owner| view.is_usable(*owner));
    let mut proposers: Members = usable.collect();
    let is_heard = |member: &MemberId| *member == view.me || view.liveness_of(*member) == Liveness::Up;
    if proposers.iter().any(is_heard) {
        proposers.retain(|member| is_heard(member));
    }
    proposers.order_by_key(|member| cx.peers.is_slow(*member, cx.now().mono));
    proposers
}

/// Whether a request does not fit into a message.
fn is_too_large(updates: &[Update]) -> bool {
    updates.iter().map(Update::message_bytes).sum::<u64>() > MESSAGE_BYTES_MAX
}

/// Has a vote about a key of which owners hold what they cannot repair.
pub(super) fn settle_key(cx: &mut Context, place: &Place) {
    let Place { partition, keyspace, ref key, .. } = *place;
    let Some(to) = proposers(cx, partition).first().copied() else { return };
    let change = Change {
        op: 0,
        since: cx.partition(partition).since,
        keyspace,
        key: key.clone(),
        actor: actor(cx, nonce(cx)),
        stamp: cx.next_hlc(),
        lifetime_ms: SETTLED_WITHIN_MS,
        updates: alloc::vec![Update::Read],
    };
    cx.send(to, partition, DataMessage::Strong(StrongMessage::Change(change)));
}

impl Registers {
    /// A client changes a key, or reads it by a vote.
    pub(super) fn start_change(
        &mut self,
        cx: &mut Context,
        client: Client,
        key: Bytes,
        update: Update,
        worded: Worded,
    ) {
        let Client { id, keyspace, deadline, since } = client;
        let key = strong_key(cx, keyspace, key);
        if since.is_some_and(|since| cx.now().wall.since(since) > RESTAMP_WITHIN) && update.changes() {
            // Its client may have given up and written something newer through another node.
            return cx.refuse(id, MAY_BE_OLD);
        }
        if let Err(refusal) = is_within_reach(cx, key.partition) {
            return cx.refuse(id, refusal);
        }
        if is_too_large(core::slice::from_ref(&update))
            && proposers(cx, key.partition).first() != Some(&cx.me())
        {
            return cx.refuse(id, TOO_LARGE);
        }
        let asked = Asked { client: id, deadline, worded, update };
        match self.asking.waiting.get_mut(&key.cell_key) {
            Some(line) if self.asking.count < WAITING_MAX => {
                line.waiting.push(asked);
                let (op, is_complete) =
                    (line.op, line.expected.is_some_and(|count| line.waiting.len() >= count));
                self.asking.count += 1;
                if is_complete { self.end_gathering(cx, op) } else { cx.arm_deadline(PART, op, deadline) }
            }
            Some(_) => cx.refuse(id, Refusal::TryAgain("too many requests are in flight")),
            None => self.begin_ask(cx, key, alloc::vec![asked]),
        }
    }
    fn begin_ask(&mut self, cx: &mut Context, key: StrongKey, asked: Vec<Asked>) {
        let stamp = cx.next_hlc();
        // The stamp is used elsewhere: the ceiling has no write of its own to ride on.
        let _ = cx.store.keep_ceiling();
        let id = cx.op_id();
        let deadline = asked.iter().map(|asked| asked.deadline).min().unwrap_or(cx.now().mono);
        cx.arm_deadline(PART, id, deadline);
        let line = || Line { op: id, waiting: Vec::new(), expected: None };
        self.asking.waiting.get_or_insert(&key.cell_key, line);
        let parts = asked.into_iter().map(|asked| {
            let Asked { client, deadline, worded, update } = asked;
            (Some((client, deadline, worded)), update)
        });
        let (clients, updates) = parts.unzip();
        let (asked, may_be_done, began, next_at) = (SmallVec::new(), false, cx.now().mono, Micros(0));
        let op = AskOp { key, stamp, updates, clients, asked, may_be_done, began, next_at };
        self.ops.insert(id, Running::Ask(op));
        self.trace_ask(cx, id);
        self.hedge_ask(cx, id);
    }
    /// Each of its clients has a request of its own.
    fn trace_ask(&mut self, cx: &mut Context, id: OpId) {
        let Some(Running::Ask(op)) = self.ops.get(id).filter(|_| cx.trace.on()) else { return };
        let StrongKey { partition, key, .. } = op.key.clone();
        let clients: Vec<RequestId> = op.clients.iter().flatten().map(|(client, ..)| *client).collect();
        for client in clients {
            cx.trace_vote(id, Requester::Client(client), Verb::Forward, partition, &key);
        }
    }
    /// The request is over: what has arrived meanwhile is the next one.
    fn end_ask(&mut self, cx: &mut Context, id: OpId) -> Option<AskOp> {
        let Some(Running::Ask(op)) = self.ops.remove(id).map(|op| *op) else { return None };
        let answered = op.clients.iter().flatten().count();
        if answered >= BUSY_COUNT {
            self.gather(cx, &op.key, answered);
        } else {
            self.ask_next(cx, &op.key);
        }
        Some(op)
    }
    /// Pauses until most of the clients that were just answered have asked again.
    fn gather(&mut self, cx: &mut Context, key: &StrongKey, answered: usize) {
        let id = cx.op_id();
        let Some(line) = self.asking.waiting.get_mut(&key.cell_key) else { return };
        let expected = (line.waiting.len() + answered - answered / 8).min(UPDATES_MAX);
        if line.waiting.len() >= expected {
            return self.ask_next(cx, key);
        }
        (line.op, line.expected) = (id, Some(expected));
        self.ops.insert(id, Running::Gathering(key.clone()));
        cx.arm_hedge(PART, id, cx.now().mono + GATHER_MAX);
    }
    /// The pause is over.
    pub(super) fn end_gathering(&mut self, cx: &mut Context, id: OpId) {
        if let Some(Running::Gathering(key)) = self.ops.remove(id).map(|op| *op) {
            self.ask_next(cx, &key);
        }
    }
    /// Makes the next request of the updates that wait, if there are any.
    fn ask_next(&mut self, cx: &mut Context, key: &StrongKey) {
        let line = self.asking.waiting.remove(&key.cell_key);
        let mut waiting = line.map(|line| line.waiting).unwrap_or_default();
        if !waiting.is_empty() {
            let mut bytes = 0;
            let mut fits = |asked: &Asked| {
                bytes += asked.update.message_bytes();
                bytes <= UPDATE_BYTES_MAX
            };
            let count = waiting.iter().take(UPDATES_MAX).take_while(|asked| fits(asked)).count().max(1);
            let rest = waiting.split_off(count);
            self.asking.count -= count;
            self.begin_ask(cx, key.clone(), waiting);
            self.queue_behind(cx, key, rest);
        }
    }
    /// Lets updates wait for the request that has just begun.
    fn queue_behind(&mut self, cx: &mut Context, key: &StrongKey, rest: Vec<Asked>) {
        if let Some(line) = self.asking.waiting.get_mut(&key.cell_key) {
            let (next, deadline) = (line.op, rest.iter().map(|asked| asked.deadline).min());
            line.waiting.extend(rest);
            deadline.into_iter().for_each(|deadline| cx.arm_deadline(PART, next, deadline));
        }
    }
    fn ask_op(&mut self, id: OpId) -> Option<&mut AskOp> {
        match self.ops.get_mut(id) {
            Some(Running::Ask(op)) => Some(op),
            _ => None,
        }
    }
    /// Hands the request to the next proposer, or once more to the one that was asked longest ago.
    pub(super) fn hedge_ask(&mut self, cx: &mut Context, id: OpId) {
        let now = cx.now().mono;
        let Some(Running::Ask(op)) = self.ops.get(id) else { return };
        if now < op.next_at {
            return;
        }
        let silent = op.asked.iter().rev().find(|(_, _, is_refused)| !is_refused).map(|(member, ..)| *member);
        let proposers = proposers(cx, op.key.partition);
        if let Some(member) = silent {
            cx.peers.missed(member, now);
        }
        let Some(op) = self.ask_op(id) else { return };
        let fresh =
            proposers.iter().copied().find(|member| op.asked.iter().all(|(asked, ..)| asked != member));
        let oldest = || {
            let asked = op.asked.iter().filter(|(member, ..)| proposers.contains(member));
            asked.min_by_key(|(_, at, _)| *at).map(|(member, ..)| *member)
        };
        let to = fresh.or_else(oldest);
        // A large value takes its time, and a second proposer would only be in its way.
        let bytes: usize = op.updates.iter().map(Update::bytes).sum();
        op.next_at =
            now + NEXT_AFTER + now.since(op.began).min(BACKOFF_MAX) + Micros(bytes as u64 / BYTES_IN_MICRO);
        let next_at = op.next_at;
        cx.arm_hedge(PART, id, next_at);
        if let Some(to) = to {
            self.hand_ask(cx, id, to);
        }
    }
    /// Whoever was asked has gone: the next one is asked at once.
    pub fn revise_ask(&mut self, cx: &mut Context, id: OpId) {
        let Some(Running::Ask(op)) = self.ops.get(id) else { return };
        let proposers = proposers(cx, op.key.partition);
        if op.asked.iter().all(|(member, _, is_refused)| *is_refused || !proposers.contains(member)) {
            if let Some(op) = self.ask_op(id) {
                op.next_at = Micros(0);
            }
            self.hedge_ask(cx, id);
        }
    }
    fn hand_ask(&mut self, cx: &mut Context, id: OpId, to: MemberId) {
        let (now, me, actor, wall_ms) = (cx.now().mono, cx.me(), actor(cx, self.nonce), cx.wall_ms());
        if cx.view().extension.is_in_force() {
            return;
        }
        let Some(op) = self.ask_op(id) else { return };
        if to != me && is_too_large(&op.updates) {
            return; // Only this node can propose it.
        }
        // Another node may have forgotten the first copy when it refuses the second.
        op.may_be_done |=
            to != me && op.asked.iter().any(|(member, _, is_refused)| *member == to && !is_refused);
        op.asked.retain(|(member, ..)| *member != to);
        op.asked.push((to, now, false));
        let deadline = op.clients.iter().flatten().map(|(_, deadline, _)| *deadline).min().unwrap_or(now);
        let age_ms = wall_ms.saturating_sub(op.stamp.millis());
        let lifetime_ms = (deadline - WORD_TAKES).since(now).as_millis() + age_ms;
        let (key, stamp, updates) = (op.key.clone(), op.stamp, op.updates.clone());
        let StrongKey { partition, keyspace, key, .. } = key;
        let change = Change {
            op: id,
            since: cx.partition(partition).since,
            keyspace,
            key,
            actor,
            stamp,
            lifetime_ms: lifetime_ms.min(u64::from(u32::MAX)) as u32,
            updates,
        };
        cx.trace_asked(id, to, false, None);
        cx.send(to, partition, DataMessage::Strong(StrongMessage::Change(change)));
    }
    pub(super) fn on_changed(&mut self, cx: &mut Context, from: MemberId, id: OpId, answer: ChangeAnswer) {
        let now = cx.now().mono;
        let Some(op) = self.ask_op(id) else { return };
        let Some(asked) = op.asked.iter_mut().find(|(member, ..)| *member == from) else { return };
        let took = now.since(asked.1);
        let refused = matches!(
            answer,
            ChangeAnswer::NoQuorum(_)
                | ChangeAnswer::Refused(_)
                | ChangeAnswer::DiskFull { may_be_done: false, .. }
        );
        asked.2 |= refused;
        let is_surely_not = op.is_surely_not_done();
        cx.peers.answered(from, took);
        let answered = match answer {
            ChangeAnswer::Done(_) => Answered::Ack,
            _ if refused => Answered::Refused,
            _ => Answered::InDoubt,
        };
        cx.trace_answered(id, from, answered);
        match answer {
            ChangeAnswer::Done(outcomes) => self.on_done(cx, id, outcomes),
            ChangeAnswer::InDoubt => self.refuse_ask(cx, id, |needed| Refusal::InDoubt { acks: 0, needed }),
            ChangeAnswer::NoQuorum(answered) if is_surely_not => {
                self.refuse_ask(cx, id, |needed| Refusal::NoQuorum { answered, needed });
            }
            ChangeAnswer::NoQuorum(_) => {}
            ChangeAnswer::DiskFull { full, .. } if is_surely_not => {
                let refusal = cx.disk_full(&full);
                self.refuse_additions(cx, id, refusal);
            }
            ChangeAnswer::DiskFull { full, .. } => {
                let Some(partition) = self.ask_op(id).map(|op| op.key.partition) else { return };
                let refusal = cx.in_doubt(0, cx.votes_needed(partition), &full);
                self.refuse_ask(cx, id, |_| refusal.clone());
            }
            ChangeAnswer::Refused(why) => {
                if let RefusedWhy::StaleEpoch(epoch) = why {
                    cx.saw_epoch(from, epoch);
                }
                // Views that differ agree soon.
                if let Some(op) = self.ask_op(id) {
                    op.next_at = now + AGAIN_AFTER;
                }
                cx.arm_hedge(PART, id, now + AGAIN_AFTER);
            }
        }
    }
    /// Tells the clients their outcomes. Updates whose outcomes did not fit into the message are asked for again.
    fn on_done(&mut self, cx: &mut Context, id: OpId, outcomes: Vec<Outcome>) {
        let Some(op) = self.ask_op(id) else { return };
        if outcomes.len() < op.updates.len() {
            // An older version passes on a request's entry whose outcomes were dropped.
            return self.refuse_ask(cx, id, |needed| Refusal::InDoubt { acks: 0, needed });
        }
        let is_cut = |(update, outcome): (&Update, &Outcome)| {
            matches!(outcome, Outcome::Misfit(Misfit::TooLong)) && !update.may_be_too_long()
        };
        let cut = op.updates.iter().zip(&outcomes).position(is_cut);
        // The first one has had a message to itself.
        let rest = cut.map(|cut| op.take_updates(&|index, _| index >= cut.max(1))).unwrap_or_default();
        let Some(op) = self.end_ask_before(cx, id, rest) else { return };
        let (acks, stamp) =
            (cx.votes_needed(op.key.partition), Some(Stamp { hlc: op.stamp, member: cx.me() }));
        cx.trace_ended(id, Ended::Done, acks, 0);
        for (client, outcome) in op.clients.into_iter().zip(outcomes) {
            match client {
                Some((request, ..)) if cut == Some(0) => cx.refuse(request, TOO_LARGE),
                Some((request, _, worded)) => {
                    let written = WriteReply { existed: false, acks, hinted: 0, stamp };
                    let time_ms = judged_at(&outcome, cx.wall_ms());
                    cx.reply(request, worded.reply(outcome, Occasion { time_ms, written }));
                }
                None => {}
            }
        }
    }
    /// [`Registers::end_ask`], but the next request consists of `first`, if there are any.
    fn end_ask_before(&mut self, cx: &mut Context, id: OpId, first: Vec<Asked>) -> Option<AskOp> {
        if first.is_empty() {
            return self.end_ask(cx, id);
        }
        let Some(Running::Ask(op)) = self.ops.remove(id).map(|op| *op) else { return None };
        let line = self.asking.waiting.remove(&op.key.cell_key);
        self.begin_ask(cx, op.key.clone(), first);
        self.queue_behind(cx, &op.key, line.map(|line| line.waiting).unwrap_or_default());
        Some(op)
    }
    /// Ends a request that nobody will answer any more.
    pub(super) fn abandon_ask(&mut self, cx: &mut Context, id: OpId) {
        let is_surely_not = self.ask_op(id).is_some_and(|op| op.is_surely_not_done());
        self.refuse_ask(cx, id, |needed| {
            if is_surely_not { NEEDS_JOURNALS } else { Refusal::InDoubt { acks: 0, needed } }
        });
    }
    /// Tells all who wait for a request that it has failed.
    fn refuse_ask(&mut self, cx: &mut Context, id: OpId, why: impl Fn(u8) -> Refusal) {
        let Some(op) = self.end_ask(cx, id) else { return };
        let needed = cx.votes_needed(op.key.partition);
        let is_doubtful = why(needed).is_in_doubt();
        cx.trace_ended(id, if is_doubtful { Ended::Unknown } else { Ended::NotDone }, 0, 0);
        for (client, update) in op.clients.into_iter().zip(&op.updates) {
            if let Some((request, ..)) = client {
                cx.refuse(request, about(update, why(needed)));
            }
        }
    }
    /// Nothing was done, for lack of space. Reads and deletions that were sent with updates that add data are asked for again.
    fn refuse_additions(&mut self, cx: &mut Context, id: OpId, refusal: Refusal) {
        let Some(op) = self.ask_op(id) else { return };
        let has_additions = op.updates.iter().any(Update::adds_data);
        let rest = op.take_updates(&|_, update| has_additions && !update.adds_data());
        if rest.is_empty() {
            return self.refuse_ask(cx, id, |_| refusal.clone());
        }
        let Some(op) = self.end_ask_before(cx, id, rest) else { return };
        cx.trace_ended(id, Ended::NotDone, 0, 0);
        op.clients.into_iter().flatten().for_each(|(request, ..)| cx.refuse(request, refusal.clone()));
    }
    /// The time of some clients is over.
    pub(super) fn expire_ask(&mut self, cx: &mut Context, id: OpId) {
        let now = cx.now().mono;
        let Some(op) = self.ask_op(id) else { return };
        let is_surely_not = op.is_surely_not_done();
        let mut over = Vec::new();
        let parts = core::mem::take(&mut op.clients).into_iter().zip(core::mem::take(&mut op.updates));
        for (mut client, update) in parts {
            if let Some((request, ..)) = client.take_if(|(_, deadline, _)| *deadline <= now) {
                over.push((request, update.changes()));
                if is_surely_not {
                    continue; // Its client hears that it was not done, so no owner may get it later.
                }
            }
            op.clients.push(client);
            op.updates.push(update);
        }
        let next = op.clients.iter().flatten().map(|(_, deadline, _)| *deadline).min();
        let (partition, cell_key) = (op.key.partition, op.key.cell_key.clone());
        let needed = cx.votes_needed(partition);
        for (request, may_change) in over {
            let refusal = match (is_surely_not, may_change) {
                (true, _) => Refusal::TryAgain("no owner took it in time"),
                (false, true) => Refusal::InDoubt { acks: 0, needed },
                (false, false) => Refusal::NoQuorum { answered: 0, needed },
            };
            cx.refuse(request, refusal);
        }
        if let Some(line) = self.asking.waiting.get_mut(&cell_key) {
            let waiting = core::mem::take(&mut line.waiting);
            let (over, waiting): (Vec<Asked>, Vec<Asked>) =
                waiting.into_iter().partition(|asked| asked.deadline <= now);
            line.waiting = waiting;
            self.asking.count -= over.len();
            for asked in over {
                cx.refuse(
                    asked.client,
                    Refusal::TryAgain("the requests for the key before it took too long"),
                );
            }
        }
        match next {
            Some(deadline) => cx.arm_deadline(PART, id, deadline),
            None => {
                self.end_ask(cx, id);
                cx.trace_ended(id, if is_surely_not { Ended::NotDone } else { Ended::Unknown }, 0, 0);
            }
        }
    }
}

/// A time at which all values that the proposer has found were live.
fn judged_at(outcome: &Outcome, now_ms: u64) -> u64 {
    match outcome {
        Outcome::Found(Some(held)) => {
            held.ends_ms.map_or(now_ms, |ends_ms| now_ms.min(ends_ms.saturating_sub(1)))
        }
        Outcome::All(Some(outcomes)) => {
            outcomes.iter().fold(now_ms, |time_ms, outcome| judged_at(outcome, time_ms))
        }
        _ => now_ms,
    }
}

/// A refusal in words that fit the update: of one that changes nothing there is no doubt.
fn about(update: &Update, refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::InDoubt { acks: answered, needed } if !update.changes() => {
            Refusal::NoQuorum { answered, needed }
        }
        Refusal::PartlyStored { full, .. } if !update.changes() => Refusal::DiskFull(full),
        refusal => refusal,
    }
}
