//! The read index: how far this owner has to apply before it may run a read on its own records.
//!
//! A majority of the journal's owners reports the last index that each has accepted or applied. A write that
//! was acknowledged before the read came is at a majority too, so one of these owners has reported its index
//! or a later one. No leader takes part.
//!
//! All reads of a turn share one *round*, which sends one message to each shard that it asks. Each journal of
//! a round is a *poll*, and goes on as soon as it can.

use super::leadership::Leadership;
use super::owners::{check_epoch, check_own_epoch, nearest};
use super::reply_to::ReplyTo;
use super::state_machine::{Reader, StateMachine};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Bug, Epoch, MemberId, Members, Micros, VecMap};
use crate::data::client::Requester;
use crate::data::context::Context;
use crate::data::io::Wanted;
use crate::data::pending::{Ops, PartId};
use crate::data::store::{ByJournal, JournalId};
use crate::data::timing::READ_INDEX_HEDGE_AFTER;
use crate::data::transport::Lane;
use crate::message::{Head, HeadQuery, JournalMessage as Message, OpId, RefusedWhy};
use crate::quorum::Electorate;
use alloc::vec::Vec;
use smallvec::SmallVec;

/// Names a poll by the operation of its round and its number there.
pub type PollId = (OpId, u32);

/// How far the journals of a round go at one owner, by the numbers of their polls.
pub type Heads = Vec<(u32, Result<Head, RefusedWhy>)>;

#[derive(Debug, Clone)]
pub struct ReadIndex<R> {
    journals: ByJournal<Waiting<R>>,
    rounds: Ops<Round<R>>,
    /// Counts the readers in both.
    reader_count: usize,
}

#[derive(Debug, Clone)]
struct Waiting<R> {
    /// These reads wait for the next round. One that is under way may have been answered before they came.
    readers: Vec<R>,
    /// These polls have their read index, and wait until it is applied.
    polls: Vec<PollId>,
}

#[derive(Debug, Clone)]
struct Round<R> {
    /// A poll without readers is over. In traces each is an operation, counted from that of the round.
    polls: Vec<Poll<R>>,
    open_count: usize,
    is_hedged: bool,
    /// The time until the hedge, and from there until the round is given up.
    patience: Micros,
}

#[derive(Debug, Clone)]
struct Poll<R> {
    id: JournalId,
    /// The owners of its beginning. All its questions name their `since`, so an owner that has gone on to
    /// other ones refuses. A majority of these may lack what the later owners have committed.
    owners: Electorate,
    since: Epoch,
    asked: Members,
    /// The last index of each owner that has answered.
    answers: SmallVec<[(MemberId, u64); 2]>,
    has_registers: bool,
    /// It is known once a majority has answered.
    read_index: Option<u64>,
    readers: Vec<R>,
}

/// A poll that has counted an answer. It is to be passed to [`ReadIndex::settle`].
pub struct Counted {
    pub id: JournalId,
    poll: PollId,
    had_index: bool,
}

/// Questions about journals that are about to be sent, by the shard that gets them.
#[derive(Default)]
pub struct Queries(VecMap<Lane, Vec<HeadQuery>>);

/// Tells a peer how far these journals go.
pub fn answer(cx: &mut Context, to: ReplyTo, queries: &[HeadQuery]) {
    let head_of = |&HeadQuery { number, partition, keyspace, since }: &HeadQuery| {
        cx.saw_epoch(to.member, since);
        let id = JournalId { partition, keyspace };
        // The peer may know a newer topology, or an older number of shards.
        let checked =
            if cx.serves_journal(id) { check_epoch(cx, id, since) } else { Err(RefusedWhy::Overloaded) };
        (number, checked.map(|()| cx.store.head(id)))
    };
    let heads = queries.iter().map(head_of).collect();
    to.send(cx, Message::ReadIndexReply(heads));
}

impl<R: Reader> ReadIndex<R> {
    pub fn new() -> ReadIndex<R> {
        ReadIndex { journals: ByJournal::default(), rounds: Ops::default(), reader_count: 0 }
    }

    /// Keeps a read for the next round.
    pub fn add(&mut self, id: JournalId, reader: R) {
        match &mut self.journals.get_mut(id).readers {
            // Most stay alone, and `push` would make room for four.
            readers if readers.is_empty() => *readers = alloc::vec![reader],
            readers => readers.push(reader),
        }
        self.reader_count += 1;
    }

    /// Begins a round for the new reads of these journals. Returns its operation and this node's own answer.
    pub fn begin_round(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        ids: &[JournalId],
    ) -> Option<(OpId, Heads)> {
        let (mut polls, mut trip) = (Vec::new(), Micros(0));
        for &id in ids {
            let readers = core::mem::take(&mut self.journals.get_mut(id).readers);
            if readers.is_empty() {
                continue;
            }
            // The view may have changed since they came.
            if check_own_epoch(cx, id).is_err() {
                self.reader_count -= readers.len();
                machine.on_unreadable(cx, id, readers);
                continue;
            }
            trip = trip.max(cx.longest_trip(id.partition));
            polls.reserve(ids.len() - polls.len());
            polls.push(Poll::new(cx, id, readers));
        }
        let (op, mut queries) = (polls.iter().map(|_| cx.op_id()).min()?, Queries::default());
        for (number, poll) in (0..).zip(&mut polls) {
            if cx.trace.on() {
                poll.trace_begin(cx, op + u64::from(number));
            }
            poll.ask(cx, (op, number), false, &mut queries);
        }
        queries.send(cx, op, Message::ReadIndex);
        let own = (0..).zip(&polls).map(|(number, poll)| (number, Ok(cx.store.head(poll.id)))).collect();
        let (open_count, patience) = (polls.len(), READ_INDEX_HEDGE_AFTER + trip);
        self.rounds.insert(op, Round { polls, open_count, is_hedged: false, patience });
        cx.arm_hedge(PartId::Journal, op, cx.now().mono + patience);
        Some((op, own))
    }

    /// Counts the answer of an owner, unless it has answered before or the poll is over.
    pub fn count(
        &mut self,
        cx: &mut Context,
        leadership: &Leadership,
        name @ (op, number): PollId,
        (from, head): (MemberId, Head),
    ) -> Option<Counted> {
        let poll = self.poll(name).filter(|poll| poll.answers.iter().all(|(member, _)| *member != from))?;
        let last_index =
            if cx.has_bug(Bug::ReadIgnoresAccepted) { head.applied.index } else { head.last_index };
        poll.answers.push((from, last_index));
        poll.has_registers |= head.has_registers;
        let traced = if head.last_index == 0 { Answered::Absent } else { Answered::Cell };
        cx.trace_answered(op + u64::from(number), from, traced);
        let had_index = poll.read_index.is_some();
        poll.read_index = poll.least_read_index(cx);
        if let Some(index) = poll.read_index.filter(|_| poll.awaits_import(cx) && poll.is_applied(cx)) {
            leadership.nudge(cx, poll.id, index + 1);
        }
        Some(Counted { id: poll.id, poll: name, had_index })
    }

    /// Runs the reads of a poll that has counted an answer, or lets them wait for their read index.
    pub fn settle(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        counted: Counted,
    ) {
        let Counted { id, poll: name, had_index } = counted;
        if self.release(cx, machine, name) {
            if had_index {
                self.journals.get_mut(id).polls.retain(|waiting| *waiting != name);
            }
        } else if !had_index && self.poll(name).is_some_and(|poll| poll.read_index.is_some()) {
            self.journals.get_mut(id).polls.push(name);
        }
    }

    /// Asks all remaining owners, after one has refused.
    pub fn on_refused(&mut self, cx: &mut Context, name: PollId, queries: &mut Queries) {
        if let Some(poll) = self.poll(name) {
            poll.ask(cx, name, true, queries);
        }
    }

    /// Runs the reads of a journal whose read index is applied now.
    pub fn on_applied(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        id: JournalId,
    ) {
        for name in core::mem::take(&mut self.journals.get_mut(id).polls) {
            if !self.release(cx, machine, name) {
                self.journals.get_mut(id).polls.push(name);
            }
        }
    }

    /// Runs the reads of a poll if its read index is applied. Returns whether the poll is over.
    fn release(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        name @ (op, number): PollId,
    ) -> bool {
        let Some(poll) = self.poll(name) else { return true };
        if !poll.is_applied(cx) || poll.awaits_import(cx) {
            return false;
        }
        let (id, readers) = (poll.id, core::mem::take(&mut poll.readers));
        let round = self.rounds.get_mut(op).expect("an open poll has a round");
        round.open_count -= 1;
        if round.open_count == 0 {
            self.rounds.remove(op);
        }
        cx.trace_ended(op + u64::from(number), Ended::Done, cx.votes_needed(id.partition), 0);
        self.reader_count -= readers.len();
        machine.on_readable(cx, id, readers);
        true
    }

    /// A round is late. The first time it asks the remaining owners, and nudges a leader to commit the read
    /// index. The second time it is given up.
    pub fn on_hedge(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        leadership: &Leadership,
        op: OpId,
    ) {
        let Some(mut round) = self.rounds.remove(op) else { return };
        if core::mem::replace(&mut round.is_hedged, true) {
            for Poll { id, readers, .. } in round.polls {
                self.journals.get_mut(id).polls.retain(|(waiting, _)| *waiting != op);
                self.reader_count -= readers.len();
                machine.on_unreadable(cx, id, readers);
            }
            return;
        }
        let (now, mut queries) = (cx.now().mono, Queries::default());
        cx.arm_hedge(PartId::Journal, op, now + round.patience);
        for (number, poll) in (0..).zip(&mut round.polls).filter(|(_, poll)| !poll.readers.is_empty()) {
            let late = poll.asked.iter().filter(|asked| poll.answers.iter().all(|it| it.0 != **asked));
            late.for_each(|member| cx.missed(*member));
            if let Some(index) = poll.read_index {
                leadership.nudge(cx, poll.id, index);
            }
            poll.ask(cx, (op, number), true, &mut queries);
        }
        queries.send(cx, op, Message::ReadIndex);
        self.rounds.insert(op, round);
    }

    /// Loads the keys of the polls from `heads[at]` on into the processor's caches. It changes no outcome.
    pub fn prefetch(&self, cx: &mut Context, op: OpId, heads: &Heads, at: usize) {
        if let Some(round) = self.rounds.get(op) {
            cx.prefetch(at, &heads[at..], |(number, _)| round.polls.get(*number as usize)?.wanted());
        }
    }

    fn poll(&mut self, (op, number): PollId) -> Option<&mut Poll<R>> {
        self.rounds.get_mut(op)?.polls.get_mut(number as usize).filter(|poll| !poll.readers.is_empty())
    }

    /// Returns the reads of a journal that wait for the next round.
    pub fn new_readers(&self, id: JournalId) -> &[R] {
        self.journals.get(id).map_or(&[], |waiting| &waiting.readers)
    }

    /// Returns the reads of all rounds.
    pub fn polled_readers(&self) -> impl Iterator<Item = &R> {
        self.rounds.iter().flat_map(|(_, round)| &round.polls).flat_map(|poll| &poll.readers)
    }

    pub fn has_op(&self, op: OpId) -> bool {
        self.rounds.contains(op)
    }

    pub fn has_rounds(&self) -> bool {
        self.rounds.len() > 0
    }

    /// Counts its rounds and its readers.
    #[inline]
    pub fn op_count(&self) -> usize {
        self.rounds.len() + self.reader_count
    }
}

impl<R> Default for Waiting<R> {
    fn default() -> Waiting<R> {
        Waiting { readers: Vec::new(), polls: Vec::new() }
    }
}

impl<R: Reader> Poll<R> {
    fn new(cx: &Context, id: JournalId, readers: Vec<R>) -> Poll<R> {
        let (owners, asked) = (cx.electorate(id.partition), Members::from_slice(&[cx.me()]));
        let (since, answers) = (cx.partition(id.partition).since, SmallVec::new());
        Poll { id, owners, since, asked, answers, has_registers: false, read_index: None, readers }
    }

    /// Returns the least index that covers the answers of a majority. Any majority will do, so also one
    /// without a step that stays uncommitted because disks are full.
    fn least_read_index(&self, cx: &Context) -> Option<u64> {
        let covers_majority = |index: &u64| {
            self.owners.is_decided(|owner| self.answers.iter().any(|it| it.0 == owner && it.1 <= *index))
                || cx.has_bug(Bug::ReadBelievesOneOwner)
        };
        self.answers.iter().map(|(_, last_index)| *last_index).filter(covers_majority).min()
    }

    fn is_applied(&self, cx: &Context) -> bool {
        self.read_index.is_some_and(|index| index <= cx.store.journal(self.id).applied().index)
    }

    /// Whether the import of format 1 has to end first.
    fn awaits_import(&self, cx: &Context) -> bool {
        (self.read_index > Some(0) || self.has_registers) && !cx.store.is_imported(self.id)
    }

    /// Asks the nearest owners that make a majority, or with `is_all` all that were not asked.
    fn ask(&mut self, cx: &mut Context, (op, number): PollId, is_all: bool, queries: &mut Queries) {
        for owner in nearest(cx, self.owners.voting_members().filter(|owner| !self.asked.contains(owner))) {
            if is_all || !self.owners.is_decided(|it| self.asked.contains(&it)) {
                self.asked.push(owner);
                cx.trace_asked(op + u64::from(number), owner, is_all, None);
                queries.add(cx, owner, number, self.id, self.since);
            }
        }
    }

    /// Returns the key of its first read. Where keys are spread over the partitions, that is mostly the only
    /// one.
    fn wanted(&self) -> Option<Wanted<'_>> {
        Some((self.id.keyspace, self.readers.first()?.key()?, false))
    }

    fn trace_begin(&self, cx: &mut Context, op: OpId) {
        for (requester, key) in self.readers.iter().filter_map(|it| Some((it.requester(), it.key()?))) {
            cx.trace_vote(op, requester, Verb::Read, self.id.partition, key);
        }
        cx.trace_asked(op, cx.me(), false, None);
    }
}

impl Queries {
    pub fn add(&mut self, cx: &Context, to: MemberId, number: u32, id: JournalId, since: Epoch) {
        let query = HeadQuery { number, partition: id.partition, keyspace: id.keyspace, since };
        self.0.entry(cx.transport.sure_lane(to, id.partition)).or_default().push(query);
    }

    pub fn send(self, cx: &mut Context, op: OpId, message: fn(Vec<HeadQuery>) -> Message) {
        for ((to, _), list) in self.0 {
            let id = JournalId { partition: list[0].partition, keyspace: list[0].keyspace };
            cx.send_journal(id, to, op, message(list));
        }
    }
}

/// Returns the operation of `peer` for which a read waits, if it is that peer's.
pub fn op_of(reader: &impl Reader, peer: MemberId) -> Option<OpId> {
    match reader.requester() {
        Requester::Peer(member, op) if member == peer => Some(op),
        _ => None,
    }
}
