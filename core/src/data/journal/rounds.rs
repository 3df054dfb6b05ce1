//! The round that comes before reads: a majority of each journal's owners tells the highest index that it has applied or accepted. Once this
//! owner has applied that, its records show every write that was acknowledged before.
//!
//! All reads of a turn share one round, which sends one message to each shard that it asks. Each journal goes on as soon as it can. Reads
//! whose round takes too long go into a step.

use super::reading::Reader;
use super::voting::judge;
use super::{Asker, Journals, PART, Running, electorate, say, send};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, MemberId, Members, Micros, Order, VecMap};
use crate::data::client::Requester;
use crate::data::context::Context;
use crate::data::io::Wanted;
use crate::data::store::JournalId;
use crate::data::timing::READ_INDEX_HEDGE_AFTER;
use crate::data::transport::Lane;
use crate::message::{Head, HeadQuery, JournalMessage as Message, OpId, RefusedWhy};
use crate::quorum::Electorate;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Reads that wait for majorities, and then for steps.
#[derive(Debug, Clone)]
pub(super) struct Round {
    /// One without readers is over. In traces each is an operation, counted from that of the round.
    polls: Vec<Poll>,
    open_count: usize,
    is_late: bool,
    /// With the longest trip to an owner.
    patience: Micros,
    /// The earliest of its clients.
    deadline: Micros,
}

/// One journal of a round.
#[derive(Debug, Clone)]
struct Poll {
    id: JournalId,
    voters: Electorate,
    asked: Members,
    /// The highest index of each owner that has answered.
    tops: SmallVec<[(MemberId, u64); 2]>,
    has_registers: bool,
    /// Once a majority has answered: the index that has to be applied.
    through: Option<u64>,
    readers: Vec<Reader>,
}

/// What a round is about to ask.
type Probes = VecMap<Lane, Vec<HeadQuery>>;

/// The usable voters, this node first and then the nearest.
pub(super) fn nearest(cx: &Context, voters: impl Iterator<Item = MemberId>) -> Members {
    let mut owners: Members = voters.filter(|owner| cx.view().is_usable(*owner)).collect();
    owners.order_by_key(|owner| (*owner != cx.me(), cx.distance(*owner)));
    owners
}

impl Round {
    pub fn readers(&self) -> impl Iterator<Item = &Reader> {
        self.polls.iter().flat_map(|poll| &poll.readers)
    }
}

impl Poll {
    /// See [`Poll::through`]. Any majority will do, so also one without a step that stays undecided because disks are full.
    fn least_through(&self, cx: &Context) -> Option<u64> {
        let is_enough = |through: &u64| {
            self.voters.is_decided(|member| self.tops.iter().any(|it| it.0 == member && it.1 <= *through))
                || cx.has_bug(Bug::ReadBelievesOneOwner)
        };
        self.tops.iter().map(|(_, top)| *top).filter(is_enough).min()
    }
    /// The key of its first read. Where keys are spread over the partitions, that is mostly the only one.
    fn wanted(&self) -> Option<Wanted<'_>> {
        Some((self.id.keyspace, self.readers.first()?.transactions().first()?.key(), false))
    }
    /// Whether the import of registers has to end first.
    fn awaits_import(&self, cx: &Context) -> bool {
        (self.through > Some(0) || self.has_registers) && !cx.store.is_imported(self.id)
    }
    fn is_applied(&self, cx: &Context) -> bool {
        self.through.is_some_and(|through| through <= cx.store.journal(self.id).applied().index)
    }
    /// Asks the nearest owners that make a majority, or all that were not asked.
    fn ask(&mut self, cx: &mut Context, (op, number): (OpId, u32), is_all: bool, probes: &mut Probes) {
        let JournalId { partition, keyspace } = self.id;
        for owner in nearest(cx, self.voters.members().filter(|owner| !self.asked.contains(owner))) {
            if is_all || !self.voters.is_decided(|it| self.asked.contains(&it)) {
                self.asked.push(owner);
                cx.trace_asked(op + u64::from(number), owner, is_all, None);
                let probed = HeadQuery { number, partition, keyspace, since: cx.partition(partition).since };
                probes.entry(cx.transport.sure_lane(owner, partition)).or_default().push(probed);
            }
        }
    }
}

fn send_probes(cx: &mut Context, op: OpId, probes: Probes) {
    for ((to, _), list) in probes {
        send(
            cx,
            JournalId { partition: list[0].partition, keyspace: list[0].keyspace },
            to,
            op,
            Message::ReadIndex(list),
        );
    }
}

/// Tells a peer how far these journals go.
pub(super) fn on_probe(cx: &mut Context, asker: Asker, list: &[HeadQuery]) {
    let head_of = |&HeadQuery { number, partition, keyspace, since }: &HeadQuery| {
        cx.saw_epoch(asker.from, since);
        let (id, exists) = (JournalId { partition, keyspace }, cx.view().partition(partition).is_some());
        // The peer may know a newer topology, or an older number of shards.
        let is_known = exists && cx.serves(partition) && cx.has_journals(keyspace);
        let judged = if is_known { judge(cx, id, since) } else { Err(RefusedWhy::Overloaded) };
        (number, judged.map(|()| cx.store.head(id)))
    };
    let heads = list.iter().map(head_of).collect();
    say(cx, asker, Message::ReadIndexReply(heads));
}

impl Journals {
    /// Begins the round for the new reads of these journals.
    pub(super) fn begin_round(&mut self, cx: &mut Context, ids: &[JournalId]) {
        let (me, mut polls, mut deadline, mut trip) = (cx.me(), Vec::new(), Micros(u64::MAX), Micros(0));
        for &id in ids {
            let readers = self.take_readers(id);
            if readers.is_empty() {
                continue;
            }
            // The view may have changed since they came.
            if judge(cx, id, cx.partition(id.partition).since).is_err() {
                self.pass_all_on(cx, id, readers);
                continue;
            }
            deadline = readers.iter().filter_map(Reader::deadline).fold(deadline, Micros::min);
            trip = trip.max(cx.longest_trip(id.partition));
            let (voters, asked, tops) =
                (electorate(cx, id.partition), Members::from_slice(&[me]), SmallVec::new());
            polls.reserve(ids.len() - polls.len());
            polls.push(Poll { id, voters, asked, tops, has_registers: false, through: None, readers });
        }
        let Some(op) = polls.iter().map(|_| cx.op_id()).min() else { return };
        let mut probes = Probes::new();
        for (number, poll) in (0..).zip(&mut polls) {
            if cx.trace.on() {
                trace_poll(cx, op + u64::from(number), poll);
            }
            poll.ask(cx, (op, number), false, &mut probes);
        }
        send_probes(cx, op, probes);
        let own = (0..).zip(&polls).map(|(number, poll)| (number, Ok(cx.store.head(poll.id)))).collect();
        let (open_count, patience) = (polls.len(), READ_INDEX_HEDGE_AFTER + trip);
        self.ops.insert(op, Running::Round(Round { polls, open_count, is_late: false, patience, deadline }));
        cx.arm_hedge(PART, op, deadline.min(cx.now().mono + patience));
        self.on_heads(cx, me, op, own);
    }
    /// A journal of a round, unless its reads have gone on.
    fn poll(&mut self, (op, number): (OpId, u32)) -> Option<&mut Poll> {
        let Some(Running::Round(round)) = self.ops.get_mut(op) else { return None };
        round.polls.get_mut(number as usize).filter(|poll| !poll.readers.is_empty())
    }
    pub(super) fn on_heads(
        &mut self,
        cx: &mut Context,
        from: MemberId,
        op: OpId,
        heads: Vec<(u32, Result<Head, RefusedWhy>)>,
    ) {
        let mut probes = Probes::new();
        for (at, &(number, head)) in heads.iter().enumerate() {
            if from != cx.me()
                && let Some(Running::Round(round)) = self.ops.get(op)
            {
                cx.prefetch(at, &heads[at..], |(number, _)| round.polls.get(*number as usize)?.wanted());
            }
            if let Err(RefusedWhy::StaleEpoch(epoch)) = head {
                cx.saw_epoch(from, epoch);
            }
            match head {
                Ok(head) => self.on_head(cx, from, (op, number), head),
                Err(_) => self
                    .poll((op, number))
                    .into_iter()
                    .for_each(|it| it.ask(cx, (op, number), true, &mut probes)),
            }
        }
        send_probes(cx, op, probes);
    }
    fn on_head(&mut self, cx: &mut Context, from: MemberId, name @ (op, number): (OpId, u32), head: Head) {
        let Some(poll) = self.poll(name).filter(|poll| poll.tops.iter().all(|it| it.0 != from)) else {
            return;
        };
        poll.tops.push((
            from,
            if cx.has_bug(Bug::ReadIgnoresAccepted) { head.applied.index } else { head.last_index },
        ));
        poll.has_registers |= head.has_registers;
        cx.trace_answered(
            op + u64::from(number),
            from,
            if head.last_index == 0 { Answered::Absent } else { Answered::Cell },
        );
        let (id, through) = (poll.id, poll.least_through(cx));
        let is_new = core::mem::replace(&mut poll.through, through).is_none() && through.is_some();
        if let Some(through) = through.filter(|_| poll.awaits_import(cx) && poll.is_applied(cx)) {
            self.nudge(cx, id, through + 1);
        }
        if from != cx.me() {
            self.on_decided(cx, Asker { id, from, op }, head.applied, 0);
        }
        match (through.is_some() && self.release(cx, name), is_new) {
            (false, true) => self.live.get_mut(id).reads.polls.push(name),
            (true, false) => self.live.get_mut(id).reads.polls.retain(|waiting| *waiting != name),
            _ => {}
        }
    }
    /// Runs the reads of a journal for which this owner has applied enough.
    pub(super) fn release_rounds(&mut self, cx: &mut Context, id: JournalId) {
        for name in core::mem::take(&mut self.live.get_mut(id).reads.polls) {
            if !self.release(cx, name) {
                self.live.get_mut(id).reads.polls.push(name);
            }
        }
    }
    /// The same for those of one round. Returns false if they still wait.
    fn release(&mut self, cx: &mut Context, name @ (op, number): (OpId, u32)) -> bool {
        let Some(poll) = self.poll(name) else { return true };
        if !poll.is_applied(cx) || poll.awaits_import(cx) {
            return false;
        }
        let (id, readers) = (poll.id, core::mem::take(&mut poll.readers));
        if let Some(Running::Round(round)) = self.ops.get_mut(op) {
            round.open_count -= 1;
            if round.open_count == 0 {
                self.ops.remove(op);
            }
        }
        cx.trace_ended(op + u64::from(number), Ended::Done, cx.votes_needed(id.partition), 0);
        self.run_readers(cx, id, readers);
        true
    }
    pub(super) fn hedge_round(&mut self, cx: &mut Context, op: OpId) {
        let Some(Running::Round(mut round)) = self.ops.remove(op).map(|round| *round) else { return };
        if core::mem::replace(&mut round.is_late, true) {
            for Poll { id, readers, .. } in round.polls {
                self.live.get_mut(id).reads.polls.retain(|(waiting, _)| *waiting != op);
                self.pass_all_on(cx, id, readers);
            }
            return;
        }
        let (now, mut probes) = (cx.now().mono, Probes::new());
        cx.arm_hedge(PART, op, round.deadline.min(now + round.patience));
        for (number, poll) in (0..).zip(&mut round.polls).filter(|(_, poll)| !poll.readers.is_empty()) {
            let silent =
                poll.asked.iter().filter(|asked| poll.tops.iter().all(|(member, _)| member != *asked));
            silent.for_each(|member| cx.peers.missed(*member, now));
            poll.through.into_iter().for_each(|through| self.nudge(cx, poll.id, through));
            poll.ask(cx, (op, number), true, &mut probes);
        }
        send_probes(cx, op, probes);
        self.ops.insert(op, Running::Round(round));
    }
}

fn trace_poll(cx: &mut Context, op: OpId, poll: &Poll) {
    for reader in &poll.readers {
        let requester = match reader {
            Reader::Client(asked) => Requester::Client(asked.caller.client),
            Reader::Peer(asker, _) => Requester::Peer(asker.from, asker.op),
            Reader::List(..) => continue,
        };
        cx.trace_vote(op, requester, Verb::Read, poll.id.partition, reader.transactions()[0].key());
    }
    cx.trace_asked(op, cx.me(), false, None);
}
