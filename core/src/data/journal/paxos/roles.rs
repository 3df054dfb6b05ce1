//! This node's roles in all journals of a shard, put together. It passes each message to its role, and what
//! one role has found out to the others and to the state machine.

use super::acceptor::{self, Acceptor};
use super::comparison::{self, Comparison, Positions};
use super::fetch_source::FetchSource;
use super::fetches::Fetched;
use super::follower::{Applied, Follower};
use super::forks;
use super::lag::{Lag, Target};
use super::leader::{Action, Demand, Leader, LeaderStatus};
use super::leadership::Leadership;
use super::owners::{check_epoch, check_own_epoch, has_void_data, is_sole_owner, may_lead};
use super::proposal::{Committed, Proposal};
use super::read_index::{self, Heads, ReadIndex};
use super::reply_to::ReplyTo;
use super::space::purpose_of_vote;
use super::state_machine::StateMachine;
use super::term::Phase;
use super::vote_transfer::{Inherited, VoteTransfer};
use crate::base::trace::Answered;
use crate::base::{Bug, Epoch, MemberId, Members, PartitionId};
use crate::data::catch_up::{Progress, Standing};
use crate::data::context::{Context, Envelope, refusal_of};
use crate::data::io::ToControl;
use crate::data::legacy::RegisterPage;
use crate::data::pending::{PartId, Token};
use crate::data::store::{JournalId, PageResult, Until, group_of, is_sliced};
use crate::data::timing::FETCH_TIMEOUT;
use crate::data::transport::{Health, Outstanding};
use crate::lsm::{self, Purpose};
use crate::message::{Ballot, Decline, JournalHistory as History, JournalMessage as Message};
use crate::message::{JournalPage as Page, OpId, RefusedWhy, Step, StepId};
use crate::ring::View;
use crate::version::Hlc;
use alloc::vec::Vec;

#[derive(Debug, Clone)]
pub struct Paxos<M: StateMachine> {
    acceptor: Acceptor,
    leader: Leader,
    follower: Follower,
    lag: Lag,
    /// This node's clients use and feed the same hint.
    pub leadership: Leadership,
    read_index: ReadIndex<M::Reader>,
    source: FetchSource,
    comparison: Comparison,
    vote_transfer: VoteTransfer,
}

/// A step that the leader wants the state machine to make, and to pass to [`Paxos::propose`].
pub enum Turn {
    /// A step of requests. With `is_nudged` one is wanted even if it is empty.
    Build { is_nudged: bool },
    /// A step of this name that imports these registers.
    Import(Ballot, Vec<RegisterPage>),
}

impl<M: StateMachine> Paxos<M> {
    /// `nonce` is a random number that differs with each start of the node.
    pub fn new(nonce: u64) -> Paxos<M> {
        Paxos {
            acceptor: Acceptor::new(),
            leader: Leader::new(nonce),
            follower: Follower::default(),
            lag: Lag::default(),
            leadership: Leadership::default(),
            read_index: ReadIndex::new(),
            source: FetchSource::new(),
            comparison: Comparison::default(),
            vote_transfer: VoteTransfer::default(),
        }
    }

    /// Takes a message from a peer that has known the owners `since` that epoch.
    pub fn on_message(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        from: ReplyTo,
        since: Epoch,
        message: Message,
    ) {
        let id = from.id;
        if matches!(message, Message::Prepare { .. } | Message::Accept { .. } | Message::Nudge { .. })
            && let Err(why) = check_epoch(cx, id, since)
        {
            return from.refuse(cx, why);
        }
        match message {
            // To the acceptor.
            Message::Prepare { ballot, after } => {
                self.on_ballot(cx, machine, from, ballot);
                self.acceptor.on_prepare(cx, from, ballot, after);
            }
            Message::Accept { ballot, step, is_recovered, truncate_to } => {
                // A leader proposes a step only after it has applied the one before.
                self.on_commit(cx, machine, from, step.before(), truncate_to);
                if !cx.has_bug(Bug::PromiseBroken) {
                    self.on_ballot(cx, machine, from, ballot);
                }
                if self.acceptor.on_accept(cx, from, ballot, &step, is_recovered) {
                    self.follower.note_accepted(id, cx.now().mono);
                } else if acceptor::is_full(cx, id, &step) {
                    self.lag.fall_behind(cx, id);
                }
            }
            Message::Inherit { after } => self.acceptor.on_inherit(cx, from, since, after),

            // To the leader.
            Message::Promise(votes) => {
                let applied = votes.head.applied;
                if self.leader.on_promise(from, *votes) {
                    self.on_commit(cx, machine, from, applied, 0);
                    machine.schedule(id);
                }
            }
            Message::Accepted { ballot, index, is_stored, applied } => {
                // A vote that has waited for a sync shows that all earlier writes are durable too.
                let is_synced = is_stored && cx.until(id.keyspace) == Until::Synced;
                self.follower.note_position(cx, from, applied, is_synced);
                match is_stored {
                    true => self.on_vote(cx, machine, from, (ballot, index)),
                    false => self.on_commit(cx, machine, from, applied, 0),
                }
            }
            Message::Rejected { ballot, promised } => {
                cx.observe(Hlc(promised.round));
                if self.leader.has_ballot(id, ballot) {
                    cx.trace_answered(from.op, from.member, Answered::Refused);
                    self.on_displaced(cx, machine, id, promised);
                }
            }
            Message::Refused(why) => self.on_refused(cx, machine, from, why),
            Message::Nudge { through } => self.on_nudge(cx, machine, id, through),
            Message::Keys { from: first, entries, next, .. } => {
                let is_new = self.leader.on_registers(cx, from, first, (entries, next));
                if is_new {
                    machine.schedule(id);
                }
            }

            // To the follower, and from one.
            Message::Commit { id: step, truncate_to } => self.on_commit(cx, machine, from, step, truncate_to),
            Message::Fetch { from: after, cursor, bytes_max, page_bytes } => {
                self.source.on_fetch(cx, from, after, cursor, (bytes_max, page_bytes))
            }
            Message::Page(page, history) => self.on_fetched(cx, machine, from, *page, history),
            Message::Compare(digest) => {
                if let Some(steps) = comparison::on_compare(cx, from, digest) {
                    self.on_positions(cx, machine, from, steps, false);
                }
            }
            Message::Positions { steps, wants_answer } => {
                self.on_positions(cx, machine, from, steps, wants_answer)
            }
            Message::Inheritance(votes, history) => {
                if let Some(applied) = self.vote_transfer.on_votes(cx, from, *votes, history) {
                    self.follow(cx, machine, from, applied, 0);
                }
            }

            // For reads.
            Message::ReadIndex(queries) => read_index::answer(cx, from, &queries),
            Message::ReadIndexReply(heads) if self.read_index.has_op(from.op) => {
                self.on_heads(cx, machine, from.member, from.op, heads)
            }
            Message::ReadIndexReply(heads) => {
                let targets = self.lag.on_heads(cx, &self.follower, (from.member, from.op), heads);
                self.reach(cx, machine, targets);
            }
            _ => {}
        }
    }

    // --- leading ---

    /// Activates the leader of a journal, because the state machine has requests for it.
    pub fn wake(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) {
        self.leader.activate(cx, id);
        machine.schedule(id);
    }

    /// Has this node commit steps up to an index even without requests, unless another leader is at work.
    pub fn on_nudge(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, through: u64) {
        if self.leadership.working_leader(cx, id).is_none_or(|leader| leader == cx.me()) {
            self.leader.nudge(cx.now().mono, id, through);
            self.wake(cx, machine, id);
        }
    }

    /// Returns whether this node is active as a journal's leader, and may stay so. Otherwise it steps down.
    pub fn stays_leader(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) -> bool {
        if !self.leader.is_active(id) {
            return false;
        }
        let checked = check_own_epoch(cx, id).and_then(|()| may_lead(cx, id));
        checked.map_err(|why| self.step_down(cx, machine, id, Decline::Refused(why))).is_ok()
    }

    /// Does the next thing that the leader can do, after [`Paxos::stays_leader`].
    pub fn advance(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        id: JournalId,
        demand: Demand,
    ) -> Option<Turn> {
        match self.leader.advance(cx, id, &self.follower, demand) {
            Action::Wait => {}
            Action::Continue => machine.schedule(id),
            Action::Overtaken => {
                machine.on_term_ended(id);
                machine.schedule(id);
            }
            Action::Displaced(ballot) => self.on_displaced(cx, machine, id, ballot),
            Action::CatchUp if self.follower.is_stuck(cx, id) || self.lag.is_far_behind(cx, id) => {
                self.step_down(cx, machine, id, Decline::Refused(RefusedWhy::Refilling))
            }
            Action::CatchUp => {}
            Action::Prepare if self.lag.is_far_behind(cx, id) => {
                self.step_down(cx, machine, id, Decline::Refused(RefusedWhy::Refilling))
            }
            Action::Prepare => self.prepare(cx, machine, id, Members::new()),
            Action::Recover(step) => self.propose(cx, machine, id, step, true),
            Action::Import(name, pages) => return Some(Turn::Import(name, pages)),
            Action::Build { is_nudged } => return Some(Turn::Build { is_nudged }),
        }
        None
    }

    fn prepare(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, awaited: Members) {
        if !self.leader.prepare(cx, id, awaited) {
            return self.step_down(cx, machine, id, Decline::Unable);
        }
        self.leadership.note_needed(id, cx.now().mono);
        if self.leader.term(id).is_some_and(|term| term.is_ready()) {
            machine.schedule(id);
        }
    }

    /// Proposes the step after the last applied one. With `is_recovered` it carries no request of this
    /// leader.
    pub fn propose(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        id: JournalId,
        step: Step,
        is_recovered: bool,
    ) {
        let proposal = Proposal::new(step, is_recovered);
        self.leader.check_proposal(cx, id, &proposal);
        // A sole owner applies the step at once, unless it has to store it first or to wait for its engine.
        // The state machine holds its answers back until that write is durable.
        let step = proposal.step();
        if is_sole_owner(cx, id.partition) && !is_sliced(step, cx.config().slice_changes) {
            match self.apply(cx, machine, id, step, purpose_of_vote(step, is_recovered)) {
                Ok(()) => {
                    let op = self.leader.op(id).unwrap_or_default();
                    cx.trace_asked(op, cx.me(), false, None);
                    cx.trace_answered(op, cx.me(), Answered::Ack);
                    return self.finish(cx, machine, id, proposal.commit_alone(cx, id));
                }
                Err(lsm::Error::Overloaded) => {}
                Err(error) => {
                    let is_importing = self.leader.term(id).is_some_and(|term| term.has_registers(cx));
                    let why = match refusal_of(&error) {
                        RefusedWhy::DiskFull if is_importing => Decline::NoRoomToImport,
                        why => Decline::Refused(why),
                    };
                    return self.step_down(cx, machine, id, why);
                }
            }
        }
        if proposal.is_announced() {
            cx.transport.note_large_work(step.bytes().len());
        }
        machine.on_proposed(cx, id, proposal.is_announced());
        self.leader.propose(cx, id, proposal, self.follower.truncate_to(id));
    }

    /// Counts a vote. With a majority it applies the step, tells the other owners, and lets the clients know.
    fn on_vote(&mut self, cx: &mut Context, machine: &mut M, from: ReplyTo, vote: (Ballot, u64)) {
        let (id, truncate_to) = (from.id, self.follower.truncate_to(from.id));
        let Some(committed) = self.leader.on_accepted(cx, from, vote, truncate_to) else { return };
        let (step, me) = (committed.step(), cx.me());
        self.follower.learn(id, step.id, from.member, 0);
        let is_next = cx.store.journal(id).applied() == step.before();
        if !is_next || self.apply(cx, machine, id, step, Purpose::Removal).is_err() {
            // Its next proposal might be for the same index, and one ballot must never make two steps for
            // one.
            self.leader.end_term(id);
        }
        // The next `Accept` tells it too, but a read at a node that has just got its answer should not wait.
        for peer in cx.electorate(id.partition).clone().members().filter(|it| *it != me) {
            cx.send_journal(id, peer, 0, Message::Commit { id: step.id, truncate_to });
        }
        self.finish(cx, machine, id, committed);
    }

    fn finish(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, committed: Committed) {
        cx.counters.steps += 1;
        self.leadership.note_leader(id, cx.me(), cx.now().mono);
        let has_requests = machine.on_committed(cx, id, self.leader.op(id).unwrap_or_default(), &committed);
        if self.leader.on_committed(cx, id, &committed, has_requests) {
            machine.schedule(id);
        }
    }

    /// A leader asks this node's acceptor for a vote. If it may get one, this node's own leader gives way.
    fn on_ballot(&mut self, cx: &mut Context, machine: &mut M, from: ReplyTo, ballot: Ballot) {
        if acceptor::admits(cx, from.id, ballot) {
            self.leadership.note_leader(from.id, from.member, cx.now().mono);
            if from.member != cx.me() && self.leader.term(from.id).is_some_and(|it| it.ballot() < ballot) {
                self.step_down(cx, machine, from.id, Decline::NotLeader(MemberId(ballot.member)));
            }
        }
    }

    /// The leader has learned of a greater ballot from a third owner.
    fn on_displaced(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, by: Ballot) {
        cx.observe(Hlc(by.round));
        self.leadership.note_leader(id, MemberId(by.member), cx.now().mono);
        self.step_down(cx, machine, id, Decline::NotLeader(MemberId(by.member)));
    }

    pub fn step_down(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, why: Decline) {
        self.leader.step_down(id);
        machine.on_step_down(cx, id, why);
    }

    /// A peer cannot answer the leader's question or the follower's fetch now.
    fn on_refused(&mut self, cx: &mut Context, machine: &mut M, from: ReplyTo, why: RefusedWhy) {
        if let RefusedWhy::StaleEpoch(epoch) = why {
            cx.saw_epoch(from.member, epoch);
        }
        if let Some((id, _)) = self.follower.fetches().get(from.op) {
            // This disk has become low, and the source's records are larger than those that they would replace.
            if why == RefusedWhy::DiskFull && cx.store.journal(id).state.side.is_some() {
                self.follower.on_disk_error(cx, id, &lsm::Error::NoSpace, None);
            }
            self.give_up_fetch(cx, machine, id, why == RefusedWhy::DiskFull);
        } else if let Some(id) = self.leader.journal_of(from.op)
            && let Some(proposal) = self.leader.on_refused(cx, ReplyTo { id, ..from }, why)
        {
            machine.on_no_space(id, proposal.step(), proposal.full_acceptors());
            machine.on_term_ended(id);
            self.prepare(cx, machine, id, proposal.full_acceptors().clone());
        }
    }

    /// Begins the tick of the leader whose timer this is, and returns its journal and how it is doing.
    pub fn begin_leader_tick(&mut self, cx: &mut Context, op: OpId) -> Option<(JournalId, LeaderStatus)> {
        let id = self.leader.journal_of(op)?;
        Some((id, self.leader.tick(cx, id, &self.follower)))
    }

    /// Ends that tick. Without `is_wanted` no request has needed a step for a while, and a proposal is given
    /// up.
    pub fn end_leader_tick(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, is_wanted: bool) {
        if !is_wanted && !self.leader.is_nudged(id, cx.now().mono) && self.proposed_step(id).is_some() {
            self.leader.end_term(id);
            machine.on_term_ended(id);
        }
        self.leader.ask_due(cx, id, self.follower.truncate_to(id));
        machine.schedule(id);
    }

    // --- what the state machine needs to make a step ---

    /// See [`Leader::next_name`].
    pub fn next_name(&self, cx: &mut Context, id: JournalId) -> Ballot {
        self.leader.next_name(cx, id)
    }

    /// See [`Leader::sole_ballot`].
    #[inline]
    pub fn sole_ballot(&self, cx: &mut Context, id: JournalId) -> Ballot {
        self.leader.sole_ballot(cx, id)
    }

    /// See [`Leader::begin_import`].
    pub fn begin_import(&mut self, cx: &mut Context, id: JournalId) -> bool {
        self.leader.begin_import(cx, id)
    }

    /// Keeps a ready leader waiting for the step of a job.
    pub fn await_job(&mut self, cx: &mut Context, id: JournalId, job: OpId) {
        assert!(self.leader.term(id).is_some_and(|term| term.is_ready()), "a job follows the recovery");
        self.leader.enter(cx, id, Phase::Building(job));
    }

    /// Makes that leader ready again. It can use the same ballot, for it has proposed nothing meanwhile.
    pub fn end_job(&mut self, cx: &mut Context, id: JournalId) {
        assert!(self.awaited_job(id).is_some(), "only the recovery or the end of a job makes a leader ready");
        #[cfg(test)]
        if let Some(term) = self.leader.term(id) {
            crate::base::tests::Mark::JobOvertaken.hit_if(term.ballot() < cx.store.journal(id).newest().name);
        }
        self.leader.enter(cx, id, Phase::Ready);
    }

    #[inline]
    pub fn awaited_job(&self, id: JournalId) -> Option<OpId> {
        if let Phase::Building(job) = self.leader.term(id)?.phase() { Some(*job) } else { None }
    }

    pub fn proposed_step(&self, id: JournalId) -> Option<StepId> {
        if let Phase::Accepting(it) = self.leader.term(id)?.phase() { Some(it.step().id) } else { None }
    }

    /// Returns the operation under which traces show the next step.
    pub fn leader_op(&self, id: JournalId) -> OpId {
        self.leader.op(id).unwrap_or_default()
    }

    // --- who leads ---

    /// Takes note of a request that has `passed_over` some owners. Returns the leader to which it should go
    /// instead: an owner takes a journal over only from a leader that is silent, or that was passed over.
    pub fn redirect(&mut self, cx: &Context, id: JournalId, passed_over: &[MemberId]) -> Option<MemberId> {
        if !passed_over.is_empty() {
            self.leadership.note_needed(id, cx.now().mono);
        }
        let leader = self.leader.term(id).is_none().then(|| self.leadership.working_leader(cx, id))?;
        leader.filter(|it| *it != cx.me() && !passed_over.contains(it))
    }

    // --- following ---

    /// A peer knows that a step is committed. It has usually applied the step, and can be fetched from. A
    /// merge of a forked journal first picks the branch.
    fn on_commit(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        from: ReplyTo,
        step: StepId,
        truncate_to: u64,
    ) {
        if !cx.view().topology.is_merging(from.id.partition) {
            self.follow(cx, machine, from, step, truncate_to);
        }
    }

    fn follow(&mut self, cx: &mut Context, machine: &mut M, from: ReplyTo, step: StepId, truncate_to: u64) {
        let id = from.id;
        if step > cx.store.journal(id).applied() && cx.owns(id.partition) && !has_void_data(cx) {
            self.follower.learn(id, step, from.member, truncate_to);
            self.catch_up(cx, machine, id);
        }
    }

    fn reach(&mut self, cx: &mut Context, machine: &mut M, targets: Vec<Target>) {
        for (id, member, step) in targets {
            self.on_commit(cx, machine, ReplyTo { id, member, op: 0 }, step, 0);
        }
    }

    /// Applies the committed steps that this node holds, and fetches the others.
    fn catch_up(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) {
        // A crash or a refused write may have come between the last page of a snapshot and its installation.
        let _ = self.follower.install_snapshot(cx, id);
        let mut has_room = true;
        while has_room && let Some(step) = self.follower.next_committed(cx, id) {
            // It may use the whole reserve, since the disk had room for the step when it was accepted.
            has_room = self.apply(cx, machine, id, &step, Purpose::Removal).is_ok();
        }
        self.follower.fetch(cx, id, has_room, self.leader.is_active(id));
    }

    fn apply(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        id: JournalId,
        step: &Step,
        purpose: Purpose,
    ) -> Result<(), lsm::Error> {
        self.follower.apply(cx, id, step, purpose).map(|it| self.on_applied(cx, machine, id, step, it))
    }

    /// Applies the next slice of a large step. Returns whether that has used up the turn. After a refusal of
    /// the disk it goes on with the next tick.
    pub fn apply_slice(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) -> bool {
        if cx.store.journal(id).applying.is_none() {
            return false;
        }
        match self.follower.apply_slice(cx, id) {
            Ok(Some((step, before))) => {
                self.on_applied(cx, machine, id, &step, Applied::Whole(before));
                self.catch_up(cx, machine, id);
                false
            }
            Ok(None) => {
                machine.schedule(id);
                true
            }
            Err(_) => false,
        }
    }

    fn on_applied(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        id: JournalId,
        step: &Step,
        applied: Applied,
    ) {
        match applied {
            Applied::Whole(before) => {
                machine.on_applied(cx, id, step, &before);
                comparison::tell_if_large(cx, id, step);
                self.wake_waiters(cx, machine, id);
            }
            Applied::Partly => machine.schedule(id),
            Applied::NotNow => {}
        }
    }

    /// Lets the reads and the leader go on that have waited for the follower.
    fn wake_waiters(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) {
        self.read_index.on_applied(cx, machine, id);
        if self.leader.is_active(id) {
            machine.schedule(id);
        }
    }

    fn on_fetched(&mut self, cx: &mut Context, machine: &mut M, from: ReplyTo, page: Page, history: History) {
        self.store_deferred(cx, machine);
        let fetched = self.follower.on_page(cx, from, page, history);
        if let Some(fetched) = fetched.and_then(|it| self.follower.fetch_ahead(cx, it)) {
            self.store_fetched(cx, machine, fetched);
        }
    }

    fn store_deferred(&mut self, cx: &mut Context, machine: &mut M) {
        if let Some(fetched) = self.follower.take_deferred() {
            self.store_fetched(cx, machine, fetched);
        }
    }

    fn store_fetched(&mut self, cx: &mut Context, machine: &mut M, fetched: Fetched) {
        let (ReplyTo { id, member, .. }, page) = (fetched.from, &fetched.page);
        if has_void_data(cx) {
            return;
        }
        if !forks::may_copy(cx, id, member, &fetched.history) {
            self.give_up_fetch(cx, machine, id, false);
            return self.fetch_next(cx, machine);
        }
        if *page == Page::Gone {
            self.lag.fall_behind(cx, id);
        }
        if !cx.has_room_for_page(id.partition, Some(id.keyspace), page.weight() as u64) {
            return;
        }
        self.lag.on_page(cx, id, page, self.follower.commit(id));
        let is_disk_low = cx.store.lacks_space_for(0);
        let total_bytes =
            if let Page::Records { summary, .. } = page { Some(summary.totals.bytes) } else { None };
        let stored = match page {
            Page::Steps(steps) => steps.iter().try_for_each(|step| {
                let applied = self.follower.on_fetched_step(cx, id, step, is_disk_low);
                applied.map(|it| self.on_applied(cx, machine, id, step, it))
            }),
            _ => self.follower.on_snapshot_page(cx, fetched, is_disk_low),
        };
        match stored.and_then(|()| self.follower.install_snapshot(cx, id)) {
            Ok(()) => {}
            Err(lsm::Error::Overloaded) => return, // The next tick fetches it again.
            Err(error) => self.follower.on_disk_error(cx, id, &error, total_bytes),
        }
        self.wake_waiters(cx, machine, id);
        self.catch_up(cx, machine, id);
        self.fetch_next(cx, machine);
    }

    fn fetch_next(&mut self, cx: &mut Context, machine: &mut M) {
        for id in self.follower.waiting_to_fetch(cx.now().mono) {
            self.catch_up(cx, machine, id);
        }
    }

    fn give_up_fetch(&mut self, cx: &mut Context, machine: &mut M, id: JournalId, is_too_large: bool) {
        self.follower.give_up_fetch(id, is_too_large);
        self.wake_waiters(cx, machine, id);
    }

    /// A peer tells how far it has applied the journals of a group.
    fn on_positions(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        from: ReplyTo,
        steps: Positions,
        answers: bool,
    ) {
        let group = group_of(from.id.partition);
        if has_void_data(cx) {
            return;
        }
        for (partition, keyspace, step) in steps {
            let id = JournalId { partition, keyspace };
            if group_of(partition) == group && cx.owns(partition) && cx.is_strong(keyspace) {
                self.follower.note_position(cx, ReplyTo { id, ..from }, step, false);
                self.on_commit(cx, machine, ReplyTo { id, ..from }, step, 0);
                if cx.store.journal(id).state.kept_count > 0 {
                    cx.store.drop_steps(id, self.follower.truncate_to(id));
                }
            }
        }
        if answers {
            let steps = comparison::positions(cx, from.member, group);
            from.send(cx, Message::Positions { steps, wants_answer: false });
        }
    }

    /// See [`Comparison::compare_next`].
    pub fn compare_next(&mut self, cx: &mut Context) {
        self.comparison.compare_next(cx);
    }

    /// See [`Comparison::are_replicated`].
    pub fn are_replicated(&mut self, cx: &mut Context, round: Envelope, without: MemberId) -> bool {
        self.comparison.are_replicated(cx, &mut self.follower, round, without)
    }

    // --- being behind ---

    /// See [`Lag::on_view`].
    pub fn notice_lag(&mut self, cx: &mut Context, old: Option<&View>) {
        self.lag.on_view(cx, &self.follower, old);
    }

    #[inline]
    pub fn is_behind(&self, id: JournalId) -> bool {
        self.lag.is_behind(id)
    }

    /// See [`Lag::is_far_behind`].
    pub fn is_far_behind(&self, cx: &Context, id: JournalId) -> bool {
        self.lag.is_far_behind(cx, id)
    }

    pub fn standing(&self, cx: &Context) -> Standing {
        self.lag.standing(cx, &self.follower)
    }

    pub fn progress(&self) -> Option<Progress> {
        self.lag.progress()
    }

    // --- reading ---

    /// Keeps a read for the next [`Paxos::begin_reads`].
    pub fn add_reader(&mut self, id: JournalId, reader: M::Reader) {
        self.read_index.add(id, reader);
    }

    /// Asks for the read indexes of the new reads of these journals.
    pub fn begin_reads(&mut self, cx: &mut Context, machine: &mut M, ids: &[JournalId]) {
        if let Some((op, own)) = self.read_index.begin_round(cx, machine, ids) {
            self.on_heads(cx, machine, cx.me(), op, own);
        }
    }

    fn on_heads(&mut self, cx: &mut Context, machine: &mut M, member: MemberId, op: OpId, heads: Heads) {
        let is_peer = member != cx.me();
        for (at, &(number, head)) in heads.iter().enumerate() {
            if is_peer {
                self.read_index.prefetch(cx, op, &heads, at);
            }
            if let Err(RefusedWhy::StaleEpoch(epoch)) = head {
                cx.saw_epoch(member, epoch);
            }
            let Ok(head) = head else { continue };
            if let Some(counted) = self.read_index.count(cx, &self.leadership, (op, number), (member, head)) {
                if is_peer {
                    self.on_commit(cx, machine, ReplyTo { id: counted.id, member, op }, head.applied, 0);
                }
                self.read_index.settle(cx, machine, counted);
            }
        }
        if heads.iter().any(|(_, head)| head.is_err()) {
            self.read_index.ask_others(cx, op);
        }
    }

    // --- changes of the owners ---

    /// Follows a new view. If the owners have changed, the promises and the news of the former ones are void.
    pub fn on_view(&mut self, cx: &mut Context, machine: &mut M, id: JournalId) {
        if self.leader.term(id).is_some_and(|term| !term.is_current(cx)) {
            self.leader.end_term(id);
            machine.on_term_ended(id);
            if self.leader.is_active(id) {
                machine.schedule(id);
            }
        }
        if self.follower.on_view(cx, id) {
            self.acceptor.reset(id);
            #[cfg(test)]
            if let Some(leader) = self.leadership.working_leader(cx, id) {
                crate::base::tests::Mark::ViewMeetsProposer.hit_if(leader != cx.me());
            }
        }
    }

    /// The present epoch has raised the `since` of these partitions only as a *fence*: it keeps owners with
    /// old settings from voting. The owners are the same, so the snapshots of their journals go on, and forks
    /// stay known. With `keeps_jobs`, so does each term whose step is being made by a job.
    pub fn pass_fence(
        &mut self,
        cx: &mut Context,
        ids: &[JournalId],
        partitions: &[PartitionId],
        keeps_jobs: bool,
    ) {
        ids.iter().filter(|_| keeps_jobs).for_each(|id| self.leader.keep_job(cx, *id));
        ids.iter().for_each(|id| self.follower.keep_through(*id, cx.epoch()));
        forks::keep_through_epoch(cx, partitions);
    }

    /// See [`VoteTransfer::advance`].
    pub fn inherit(
        &mut self,
        cx: &mut Context,
        machine: &mut M,
        change: (PartitionId, Epoch),
        sources: &[MemberId],
    ) -> Inherited {
        let mut dropped = Vec::new();
        let inherited = self.vote_transfer.advance(cx, change, sources, &mut dropped);
        for id in dropped {
            self.follower.reset(id);
            self.acceptor.reset(id);
            self.leadership.forget_leader(id);
            machine.on_branch_dropped(id);
        }
        inherited
    }

    // --- timers, the disk and heartbeats ---

    /// Does the regular work: it reports forks, goes on with fetches, and sees to steps that stay
    /// uncommitted.
    pub fn tick(&mut self, cx: &mut Context, machine: &mut M) {
        forks::report(cx);
        self.vote_transfer.tick(cx.now().mono);
        let targets = self.lag.tick(cx, &self.follower);
        if has_void_data(cx) {
            return;
        }
        self.reach(cx, machine, targets);
        // A compaction that is under way may still make room.
        if self.standing(cx).no_room.is_some_and(|it| it.may_refill) && !cx.store.is_compacting() {
            cx.tell_control(ToControl::AwaitsRefill(cx.epoch()));
        }
        self.fetch_next(cx, machine);
        for id in
            cx.store.journals().ids(&|id, journal| !journal.accepted.is_empty() && cx.owns(id.partition))
        {
            let is_led = self.leadership.working_leader(cx, id).is_some();
            if cx.store.journal(id).applying.is_some() {
                machine.schedule(id);
            } else if self.follower.take_nudge(id, cx.now().mono, is_led) {
                self.leadership.nudge(cx, id, cx.store.journal(id).last_index());
            }
        }
    }

    /// The timer of a round of reads is due.
    pub fn on_hedge(&mut self, cx: &mut Context, machine: &mut M, op: OpId) {
        self.read_index.on_hedge(cx, machine, &self.leadership, op);
    }

    /// A deferred page is due, or the time of a fetch is over unless its page is arriving.
    pub fn on_deadline(&mut self, cx: &mut Context, machine: &mut M, op: OpId) {
        if self.follower.fetches().is_deferred(op) {
            return self.store_deferred(cx, machine);
        }
        let Some((id, source)) = self.follower.fetches().get(op) else { return };
        match cx.transport.is_receiving(source, id.partition) {
            true => cx.arm_timeout(PartId::Journal, op, FETCH_TIMEOUT),
            false => self.give_up_fetch(cx, machine, id, false),
        }
    }

    pub fn on_sync(&mut self, cx: &mut Context, token: Token, is_durable: bool) {
        self.acceptor.on_sync(cx, token, is_durable);
    }

    pub fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        self.source.on_page(cx, token, page);
    }

    /// Lists what the next heartbeats should say. Returns whether any role waits for a peer.
    pub fn list_outstanding(&self, cx: &Context, list: &mut Vec<Outstanding>) -> bool {
        self.follower.fetches().list_outstanding(cx, list);
        self.leader.list_outstanding(cx, list)
            || self.follower.fetches().op_count() > 0
            || self.read_index.has_rounds()
    }

    /// Gives up a late fetch if its source is silent.
    pub fn check_source(&mut self, cx: &mut Context, machine: &mut M, op: OpId) {
        if let Some((id, source)) = self.follower.fetches().get(op)
            && cx.transport.health(source, id.partition) >= Health::Silent
        {
            self.give_up_fetch(cx, machine, id, false);
        }
    }

    /// A peer does not hold that question of the leader or the follower, so it is sent again.
    pub fn on_lost(&mut self, cx: &mut Context, machine: &mut M, member: MemberId, op: OpId, number: u32) {
        if let Some(id) = self.leader.journal_of(op) {
            let truncate_to = self.follower.truncate_to(id);
            self.leader.on_question_lost(cx, ReplyTo { id, member, op }, number, truncate_to);
        } else if let Some((id, _)) = self.follower.fetches().get(op) {
            self.follower.end_fetch(id);
            self.catch_up(cx, machine, id);
        }
    }

    /// Whether that read of a peer waits for the next round.
    pub fn holds_new_read(&self, from: ReplyTo) -> bool {
        let mut readers = self.read_index.new_readers(from.id).iter();
        readers.any(|it| read_index::op_of(it, from.member) == Some(from.op))
    }

    /// Returns the operations of a peer whose answers wait for the disk or for a read index.
    pub fn held_ops(&self, peer: MemberId) -> impl Iterator<Item = OpId> {
        let on_disk = self.acceptor.held().chain(self.source.held()).filter(move |to| to.member == peer);
        let reads = self.read_index.polled_readers().filter_map(move |it| read_index::op_of(it, peer));
        on_disk.map(|to| to.op).chain(reads)
    }

    // --- its state ---

    pub fn has_op(&self, op: OpId) -> bool {
        self.leader.journal_of(op).is_some()
            || self.read_index.has_op(op)
            || self.follower.fetches().get(op).is_some()
            || self.follower.fetches().is_deferred(op)
    }

    #[inline]
    pub fn op_count(&self) -> usize {
        self.leader.op_count() + self.follower.fetches().op_count() + self.read_index.op_count()
    }

    /// Returns the journals of which any role keeps state, some of them more than once.
    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        let (leader, follower) = (self.leader.journals(), self.follower.journals());
        leader.chain(follower).chain(self.leadership.journals())
    }

    /// Checks the invariants of its roles.
    pub fn check(&self, cx: &Context) -> Result<(), &'static str> {
        self.leader.check(cx)
    }
}
