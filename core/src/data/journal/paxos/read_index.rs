//! The read index: how far this owner has to apply before it may run a read on its own records.
//!
//! A majority of the journal's owners reports the last index that each has accepted or applied. A write that
//! was acknowledged before the read came is at a majority too, so one of these owners has reported its index
//! or a later one. No leader takes part.
//!
//! All reads of a turn share one *round*, which sends one message to each shard that it asks. The journals that
//! have the same owners share one *poll*, which chooses whom to ask. Each journal counts its own answers, and
//! goes on as soon as it can.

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
use alloc::{sync::Arc, vec::Vec};
use smallvec::SmallVec;

/// Names the reads of one journal by the operation of their round and their number there.
pub type ReadsId = (OpId, u32);

/// How far the journals of a round go at one owner, by their numbers.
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
    /// These reads have their read index, and wait until it is applied.
    indexed: Vec<ReadsId>,
}

#[derive(Debug, Clone)]
struct Round<R> {
    polls: Vec<Poll>,
    /// Those without readers are over. In traces each is an operation, counted from that of the round.
    journals: Vec<Reads<R>>,
    open_count: usize,
    is_hedged: bool,
    /// The time until the hedge, and from there until the round is given up.
    patience: Micros,
}

/// Whom a round asks about the journals that have these owners.
#[derive(Debug, Clone)]
struct Poll {
    owners: Arc<Electorate>,
    /// This node comes first.
    asked: Members,
}

/// The reads of one journal in a round.
#[derive(Debug, Clone)]
struct Reads<R> {
    id: JournalId,
    /// The index of its poll.
    poll: usize,
    /// That of the poll's owners. All its questions name it, so an owner that has gone on to other ones
    /// refuses. A majority of these may lack what the later owners have committed.
    since: Epoch,
    /// The last index of each owner that has answered.
    answers: SmallVec<(MemberId, u64), 2>,
    has_registers: bool,
    /// It is known once a majority has answered.
    read_index: Option<u64>,
    readers: Vec<R>,
}

/// Reads that have counted an answer. It is to be passed to [`ReadIndex::settle`].
pub struct Counted {
    pub id: JournalId,
    name: ReadsId,
    had_index: bool,
    has_index: bool,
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
        let (mut polls, mut journals, mut trip) = (Vec::<Poll>::new(), Vec::new(), Micros(0));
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
            let owners = cx.electorate(id.partition);
            let poll = polls.iter().position(|poll| Arc::ptr_eq(&poll.owners, owners)).unwrap_or_else(|| {
                trip = trip.max(cx.longest_trip(id.partition));
                polls.push(Poll::of_nearest(cx, owners));
                polls.len() - 1
            });
            let (since, answers) = (cx.partition(id.partition).since, SmallVec::new());
            journals.reserve(ids.len() - journals.len());
            journals.push(Reads {
                id,
                poll,
                since,
                answers,
                has_registers: false,
                read_index: None,
                readers,
            });
        }
        let (op, mut queries) = (journals.iter().map(|_| cx.op_id()).min()?, Queries::default());
        for (number, reads) in (0..).zip(&journals) {
            if cx.trace.on() {
                reads.trace_begin(cx, op + u64::from(number));
            }
            reads.ask(cx, (op, number), &polls[reads.poll].asked[1..], false, &mut queries);
        }
        queries.send(cx, op, Message::ReadIndex);
        let own = (0..).zip(&journals).map(|(number, reads)| (number, Ok(cx.store.head(reads.id)))).collect();
        let (open_count, patience) = (journals.len(), READ_INDEX_HEDGE_AFTER + trip);
        self.rounds.insert(op, Round { polls, journals, open_count, is_hedged: false, patience });
        cx.arm_hedge(PartId::Journal, op, cx.now().mono + patience);
        Some((op, own))
    }

    /// Counts the answer of an owner, unless it has answered before or the reads are over.
    pub fn count(
        &mut self,
        cx: &mut Context,
        leadership: &Leadership,
        name @ (op, number): ReadsId,
        (from, head): (MemberId, Head),
    ) -> Option<Counted> {
        let Round { polls, journals, .. } = self.rounds.get_mut(op)?;
        let reads = journals.get_mut(number as usize).filter(|it| it.is_open() && !it.has_answer_of(from))?;
        let last_index =
            if cx.has_bug(Bug::ReadIgnoresAccepted) { head.applied.index } else { head.last_index };
        reads.answers.push((from, last_index));
        reads.has_registers |= head.has_registers;
        let traced = if head.last_index == 0 { Answered::Absent } else { Answered::Cell };
        cx.trace_answered(op + u64::from(number), from, traced);
        let had_index = reads.read_index.is_some();
        reads.read_index = reads.least_read_index(cx, &polls[reads.poll].owners);
        if let Some(index) = reads.read_index.filter(|_| reads.awaits_import(cx) && reads.is_applied(cx)) {
            leadership.nudge(cx, reads.id, index + 1);
        }
        Some(Counted { id: reads.id, name, had_index, has_index: reads.read_index.is_some() })
    }

    /// Runs reads that have counted an answer, or lets them wait until their read index is applied.
    pub fn settle(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        counted: Counted,
    ) {
        let Counted { id, name, had_index, has_index: true } = counted else { return };
        match (self.release(cx, machine, name), had_index) {
            (true, true) => self.journals.get_mut(id).indexed.retain(|waiting| *waiting != name),
            (false, false) => self.journals.get_mut(id).indexed.push(name),
            _ => {}
        }
    }

    /// Asks all remaining owners about the journals of a round that are still open.
    pub fn ask_others(&mut self, cx: &mut Context, op: OpId) {
        let Some(Round { polls, journals, .. }) = self.rounds.get_mut(op) else { return };
        let (others, mut queries): (Vec<Members>, Queries) =
            (polls.iter_mut().map(|poll| poll.add_others(cx)).collect(), Queries::default());
        for (number, reads) in (0..).zip(&*journals).filter(|(_, reads)| reads.is_open()) {
            reads.ask(cx, (op, number), &others[reads.poll], true, &mut queries);
        }
        queries.send(cx, op, Message::ReadIndex);
    }

    /// Runs the reads of a journal whose read index is applied now.
    pub fn on_applied(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        id: JournalId,
    ) {
        for name in core::mem::take(&mut self.journals.get_mut(id).indexed) {
            if !self.release(cx, machine, name) {
                self.journals.get_mut(id).indexed.push(name);
            }
        }
    }

    /// Runs reads if their read index is applied. Returns whether they are over.
    fn release(
        &mut self,
        cx: &mut Context,
        machine: &mut impl StateMachine<Reader = R>,
        (op, number): ReadsId,
    ) -> bool {
        let Some(round) = self.rounds.get_mut(op) else { return true };
        let Some(reads) = round.journals.get_mut(number as usize).filter(|it| it.is_open()) else {
            return true;
        };
        if !reads.is_applied(cx) || reads.awaits_import(cx) {
            return false;
        }
        let (id, readers) = (reads.id, core::mem::take(&mut reads.readers));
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
            for Reads { id, readers, .. } in round.journals {
                self.journals.get_mut(id).indexed.retain(|(waiting, _)| *waiting != op);
                self.reader_count -= readers.len();
                machine.on_unreadable(cx, id, readers);
            }
            return;
        }
        cx.arm_hedge(PartId::Journal, op, cx.now().mono + round.patience);
        for reads in round.journals.iter().filter(|reads| reads.is_open()) {
            let late = round.polls[reads.poll].asked.iter().filter(|asked| !reads.has_answer_of(**asked));
            late.for_each(|member| cx.missed(*member));
            if let Some(index) = reads.read_index {
                leadership.nudge(cx, reads.id, index);
            }
        }
        self.rounds.insert(op, round);
        self.ask_others(cx, op);
    }

    /// Loads the keys of the journals from `heads[at]` on into the processor's caches. It changes no outcome.
    pub fn prefetch(&self, cx: &mut Context, op: OpId, heads: &Heads, at: usize) {
        if let Some(round) = self.rounds.get(op) {
            cx.prefetch(at, &heads[at..], |(number, _)| round.journals.get(*number as usize)?.wanted());
        }
    }

    /// Returns the reads of a journal that wait for the next round.
    pub fn new_readers(&self, id: JournalId) -> &[R] {
        self.journals.get(id).map_or(&[], |waiting| &waiting.readers)
    }

    /// Returns the reads of all rounds.
    pub fn polled_readers(&self) -> impl Iterator<Item = &R> {
        self.rounds.iter().flat_map(|(_, round)| &round.journals).flat_map(|reads| &reads.readers)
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
        Waiting { readers: Vec::new(), indexed: Vec::new() }
    }
}

impl Poll {
    /// Chooses the nearest owners that make a majority with this node.
    fn of_nearest(cx: &Context, owners: &Arc<Electorate>) -> Poll {
        let mut asked = Members::from(&[cx.me()]);
        for owner in nearest(cx, owners.voting_members().filter(|owner| *owner != cx.me())) {
            if !owners.is_decided(|it| asked.contains(&it)) {
                asked.push(owner);
            }
        }
        Poll { owners: owners.clone(), asked }
    }

    /// Adds the usable owners that were not asked yet, and returns them.
    fn add_others(&mut self, cx: &Context) -> Members {
        let others = nearest(cx, self.owners.voting_members().filter(|owner| !self.asked.contains(owner)));
        self.asked.extend_from_slice_copy(&others);
        others
    }
}

impl<R: Reader> Reads<R> {
    fn is_open(&self) -> bool {
        !self.readers.is_empty()
    }

    fn has_answer_of(&self, owner: MemberId) -> bool {
        self.answers.iter().any(|(member, _)| *member == owner)
    }

    /// Returns the least index that covers the answers of a majority. Any majority will do, so also one
    /// without a step that stays uncommitted because disks are full.
    fn least_read_index(&self, cx: &Context, owners: &Electorate) -> Option<u64> {
        let covers_majority = |index: &u64| {
            owners.is_decided(|owner| self.answers.iter().any(|it| it.0 == owner && it.1 <= *index))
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

    fn ask(
        &self,
        cx: &mut Context,
        (op, number): ReadsId,
        owners: &[MemberId],
        is_hedge: bool,
        queries: &mut Queries,
    ) {
        for &owner in owners {
            cx.trace_asked(op + u64::from(number), owner, is_hedge, None);
            queries.add(cx, owner, number, self.id, self.since);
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
