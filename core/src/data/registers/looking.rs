//! Reads a key without a vote: if a majority of its owners holds the same content and has promised nothing newer, that is the
//! value. Otherwise a vote decides, as for an update that changes nothing.

use super::asking::is_within_reach;
use super::{PART, Registers, Running, StrongKey, strong_key};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Epoch, MemberId, Members, Micros, Order};
use crate::data::client::{Client, ReadReply, Refusal, Reply, Requester};
use crate::data::context::{Context, Envelope};
use crate::data::store::cell_of;
use crate::data::timers::transfer_time;
use crate::data::wording::Worded;
use crate::message::{Ballot, DataMessage, Look, Looked, OpId, RefusedWhy, StrongMessage};
use crate::quorum::Electorate;
use crate::value::{Content, Update};
use crate::version::Hlc;
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// After this the owners that were not asked are asked, too; after the same again a vote decides.
const PATIENCE: Micros = Micros::from_millis(50);
/// For so long after a value has expired, a read of it needs a vote: a change that renewed it in time may still be under way.
const RENEWED_WITHIN_MS: u64 = 10_000;

/// A read that waits for owners.
#[derive(Debug, Clone)]
pub(super) struct LookOp {
    client: Client,
    key: StrongKey,
    since: Epoch,
    electorate: Electorate,
    asked: Members,
    seen: SmallVec<[(MemberId, Looked); 3]>,
}

/// What a read comes to.
enum Found {
    /// This content, or nothing.
    Value(Option<Bytes>),
    /// More owners have to be asked.
    Open,
    /// All have answered, and no majority agrees.
    Differ,
}

impl Registers {
    pub(super) fn start_look(&mut self, cx: &mut Context, client: Client, key: Bytes) {
        cx.counters.gets += 1;
        let key = strong_key(cx, client.keyspace, key);
        let electorate = match is_within_reach(cx, key.partition) {
            Ok(electorate) => electorate,
            Err(refusal) => return cx.refuse(client.id, refusal),
        };
        let id = cx.op_id();
        cx.arm_deadline(PART, id, client.deadline);
        let since = cx.partition(key.partition).since;
        let (asked, seen) = (SmallVec::new(), SmallVec::new());
        cx.trace_vote(id, Requester::Client(client.id), Verb::Read, key.partition, &key.key);
        self.ops.insert(id, Running::Look(LookOp { client, key, since, electorate, asked, seen }));
        self.look_at(cx, id, false);
    }
    /// Asks a majority, this node first and then the nearest; or all that were not asked.
    fn look_at(&mut self, cx: &mut Context, id: OpId, is_all: bool) {
        let (me, now) = (cx.me(), cx.now().mono);
        let view = cx.view().clone();
        let Some(Running::Look(op)) = self.ops.get(id) else { return };
        let mut owners: Vec<MemberId> = op.electorate.members().collect();
        owners.retain(|owner| view.is_usable(*owner) && !op.asked.contains(owner));
        owners.order_by_key(|owner| (*owner != me, cx.distance(*owner)));
        let mut asked = op.asked.clone();
        let mut to_ask: Members = SmallVec::new();
        for owner in owners {
            if !is_all && op.electorate.is_decided(|member| asked.contains(&member)) {
                break;
            }
            asked.push(owner);
            to_ask.push(owner);
        }
        // One of them is enough to tell the value.
        let is_first = op.asked.is_empty();
        let StrongKey { partition, keyspace, key, .. } = op.key.clone();
        let since = op.since;
        if let Some(Running::Look(op)) = self.ops.get_mut(id) {
            op.asked = asked;
        }
        for (index, owner) in to_ask.into_iter().enumerate() {
            let look = Look { op: id, since, keyspace, key: key.clone(), is_whole: index == 0 || !is_first };
            cx.trace_asked(id, owner, !is_first, None);
            cx.send(owner, partition, DataMessage::Strong(StrongMessage::Look(look)));
        }
        cx.arm_hedge(PART, id, now + PATIENCE + cx.longest_trip(partition));
    }
    pub(super) fn on_seen(&mut self, cx: &mut Context, head: Envelope, answer: Result<Looked, RefusedWhy>) {
        let Envelope { from, op: id, .. } = head;
        let now_ms = cx.wall_ms();
        let Some(Running::Look(op)) = self.ops.get_mut(id) else { return };
        match answer {
            Ok(looked) if op.seen.iter().all(|(seen, _)| *seen != from) => op.seen.push((from, looked)),
            Ok(_) => return,
            Err(RefusedWhy::StaleEpoch(epoch)) => {
                cx.saw_epoch(from, epoch);
                return self.look_by_vote(cx, id);
            }
            Err(_) => return self.look_by_vote(cx, id),
        }
        let found = op.found(now_ms);
        let is_absent = op.seen.last().is_none_or(|(_, looked)| looked.accepted.is_none());
        cx.trace_answered(id, from, if is_absent { Answered::Absent } else { Answered::Cell });
        match found {
            Found::Value(content) => {
                let content = content.map_or(Ok(Content::default()), |bytes| Content::decode(&bytes));
                let Ok(content) = content else { return self.look_by_vote(cx, id) };
                let is_live = content.live(now_ms).is_some();
                if !is_live && content.live(now_ms.saturating_sub(RENEWED_WITHIN_MS)).is_some() {
                    return self.look_by_vote(cx, id);
                }
                let Some(Running::Look(op)) = self.ops.remove(id).map(|op| *op) else { return };
                cx.trace_ended(id, Ended::Done, cx.votes_needed(op.key.partition), 0);
                cx.reply(
                    op.client.id,
                    Reply::Read(ReadReply::of_string(content.held().map(cell_of), now_ms)),
                );
            }
            Found::Open => {}
            Found::Differ => {
                if self.has_unasked(cx, id) {
                    self.look_at(cx, id, true)
                } else {
                    self.look_by_vote(cx, id)
                }
            }
        }
    }
    /// Somebody is silent.
    pub(super) fn hedge_look(&mut self, cx: &mut Context, id: OpId) {
        let Some(Running::Look(op)) = self.ops.get(id) else { return };
        let silent: Members =
            op.asked.iter().copied().filter(|asked| op.seen.iter().all(|(seen, _)| seen != asked)).collect();
        // A vote would write the value again, and make owners that are busy with it slower still.
        let is_large = op.seen.iter().any(|(_, looked)| transfer_time(looked.content.as_ref()) > Micros(0));
        for member in silent {
            cx.peers.missed(member, cx.now().mono);
        }
        if self.has_unasked(cx, id) {
            self.look_at(cx, id, true);
        } else if !is_large {
            self.look_by_vote(cx, id);
        }
    }
    /// Whether an owner can be asked that was not.
    fn has_unasked(&self, cx: &Context, id: OpId) -> bool {
        let Some(Running::Look(op)) = self.ops.get(id) else { return false };
        op.electorate.members().any(|member| !op.asked.contains(&member) && cx.view().is_usable(member))
    }
    /// The client's time is over.
    pub(super) fn expire_look(&mut self, cx: &mut Context, id: OpId) {
        let Some(Running::Look(op)) = self.ops.remove(id).map(|op| *op) else { return };
        cx.trace_ended(id, Ended::NotDone, 0, 0);
        let (answered, needed) =
            op.electorate.within_reach(|member| op.seen.iter().any(|(seen, _)| *seen == member));
        cx.refuse(op.client.id, Refusal::NoQuorum { answered, needed });
    }
    /// A vote decides what the value is.
    fn look_by_vote(&mut self, cx: &mut Context, id: OpId) {
        let Some(Running::Look(op)) = self.ops.remove(id).map(|op| *op) else { return };
        self.start_change(cx, op.client, op.key.key, Update::Read, Worded::Read);
    }
}

impl LookOp {
    fn found(&self, now_ms: u64) -> Found {
        let through = self.seen.iter().map(|(_, looked)| looked.through).max().unwrap_or_default();
        // What was deleted so long ago may be gone at some owners: there it is the same as nothing.
        let is_gone = |looked: &&(MemberId, Looked)| {
            let (Some((ballot, _)), Some(content)) = (looked.1.accepted, &looked.1.content) else {
                return false;
            };
            Hlc(ballot.round) <= through
                && Content::decode(content).is_ok_and(|content| content.live(now_ms).is_none())
        };
        let gone = self.seen.iter().find(is_gone).and_then(|(_, looked)| looked.accepted);
        let state = |looked: &Looked| looked.accepted.filter(|accepted| Some(*accepted) != gone);
        let is_free = |looked: &Looked| {
            let ballot = looked.accepted.map_or(Ballot::default(), |(ballot, _)| ballot);
            let is_void = state(looked).is_none() && Hlc(looked.promised.round) <= through;
            looked.promised <= ballot || is_void
        };
        for (_, looked) in &self.seen {
            let agrees = |member| {
                let seen = self.seen.iter().find(|(seen, _)| *seen == member);
                seen.is_some_and(|(_, other)| state(other) == state(looked) && is_free(other))
            };
            if self.electorate.is_decided(agrees) {
                let Some(accepted) = state(looked) else { return Found::Value(None) };
                let whole = self
                    .seen
                    .iter()
                    .find(|(_, other)| other.accepted == Some(accepted) && other.content.is_some());
                return whole.map_or(Found::Differ, |(_, whole)| Found::Value(whole.content.clone()));
            }
        }
        let is_answered = self.asked.iter().all(|asked| self.seen.iter().any(|(seen, _)| seen == asked));
        if is_answered { Found::Differ } else { Found::Open }
    }
}
