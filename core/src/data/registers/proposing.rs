//! A proposer's part: applies the requests for a key to the value that was decided last, has the outcome decided, and only then
//! answers.
//!
//! Any owner may propose. Requests that arrive during a vote wait for its end and are then decided together, so a busy key
//! costs one vote for many of them.

use super::full::added_by;
use super::voting::past;
use super::{AfterRead, BACKOFF_MAX, PART, Registers, Running, StrongKey, VoteAnswer, strong_key};
use crate::base::trace::{Answered, Ended, Verb};
use crate::base::{Epoch, MemberId, Micros, PartitionId};
use crate::data::client::Requester;
use crate::data::context::{Context, Envelope};
use crate::data::store::{KeyMap, Record};
use crate::data::timers::transfer_time;
use crate::message::{
    Answer, Ballot, Change, ChangeAnswer, DataMessage, OpId, Question, RefusedWhy, StrongMessage, Vote,
};
use crate::quorum::Electorate;
use crate::register::{Proposer, Step};
use crate::ring::Liveness;
use crate::value::{Content, Outcome, Request, Update};
use crate::version::{Actor, Hlc, Stamp};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// Shortest pause after a vote that another proposer was faster in.
const PAUSE: Micros = Micros::from_millis(5);
/// So long another proposer is left alone that has just had a large content accepted.
const COURTESY: Micros = Micros::from_millis(300);
/// How much later than its time is over a request is still taken: by this node's clock, which may differ from its stamp's.
const LATE_MS_MAX: u64 = 4_000;

/// What to ask whom.
type Questions = SmallVec<[(MemberId, Question<Bytes>); 3]>;

/// Keys for which this node proposes, by engine key.
#[derive(Debug, Clone)]
pub(super) struct Proposing(KeyMap<Box<Proposal>>);

impl Proposing {
    pub fn new(hash_seed: u64) -> Proposing {
        Proposing(KeyMap::new(hash_seed))
    }
}

/// The work of a proposer on one key.
#[derive(Debug, Clone)]
struct Proposal {
    key: StrongKey,
    /// Since when the partition has the owners that are asked.
    since: Epoch,
    /// Names its questions; 0 while nothing is to be done.
    op: OpId,
    proposer: Proposer<Bytes>,
    /// What was proposed last. While a promise is held: what was decided last.
    content: Content,
    /// Of the voters that were asked: through which time one of them knows the partition to be repaired.
    through: Hlc,
    /// Not in any proposal yet.
    waiting: Vec<Asked>,
    /// In the one that is being voted on, with what comes of them: `None` if nobody can tell.
    proposed: Vec<(Asked, Option<Vec<Outcome>>)>,
    own: Own,
    /// How much longer than usual the content takes to send and to store.
    transfer: Micros,
    /// When its latest timer is due. An older timer must not set that one again, or those of a busy key would pile up.
    armed: Micros,
    /// What the voters are told that the vote under way adds: [`Vote::adds`].
    adds: Option<u32>,
    /// Voters that have refused it for lack of space.
    full: Vec<MemberId>,
}

impl Proposal {
    /// The longer a request has waited, the longer the pauses. With fixed ones, overloaded voters get repeated questions faster than
    /// they can answer, and rival proposers interrupt each other for good.
    fn back_off(&mut self, now: Micros) {
        let asked = self.waiting.first().into_iter().chain(self.proposed.first().map(|(asked, _)| asked));
        let waited = asked.map(|asked| now.since(asked.arrived)).max().unwrap_or_default();
        self.proposer.allow_for(self.transfer + waited.min(BACKOFF_MAX));
    }
}

/// What this node's own record of the key says of promises that its proposers had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Own {
    /// Not looked at yet.
    Unseen,
    /// Being read.
    Awaited,
    /// Used, if there were any.
    Seen,
}

/// A node's request.
#[derive(Debug, Clone)]
struct Asked {
    from: MemberId,
    op: OpId,
    actor: Actor,
    stamp: Hlc,
    updates: Vec<Update>,
    arrived: Micros,
    deadline: Micros,
    /// It was in a proposal whose end is not known.
    may_be_done: bool,
}

impl Asked {
    fn adds_data(&self) -> bool {
        self.updates.iter().any(Update::adds_data)
    }
}

fn tell_change(cx: &mut Context, to: MemberId, partition: PartitionId, op: OpId, answer: ChangeAnswer) {
    cx.send(to, partition, DataMessage::Strong(StrongMessage::Changed { op, answer }));
}

impl Registers {
    pub(super) fn on_change(&mut self, cx: &mut Context, head: Envelope, change: Change) {
        let Envelope { from, partition, .. } = head;
        let Change { op, since, keyspace, key, actor, stamp, lifetime_ms, updates } = change;
        let refuse = |cx: &mut Context, why| tell_change(cx, from, partition, op, ChangeAnswer::Refused(why));
        let known = cx.partition(partition).since;
        if since != known {
            cx.saw_epoch(from, since);
            let why = if since < known { RefusedWhy::StaleEpoch(cx.epoch()) } else { RefusedWhy::Overloaded };
            return refuse(cx, why);
        }
        let is_owner = cx.owns(partition);
        let key = strong_key(cx, keyspace, key);
        if !is_owner || key.partition != partition || !cx.is_strong(keyspace) || cx.is_refilling() {
            return refuse(cx, RefusedWhy::NotOwner);
        }
        // A wrong clock would end values at the wrong time. A vote that only repairs a key has no operation.
        if cx.wall_clock().error_ms().is_some()
            || cx.view().extension.is_in_force()
            || (op != 0 && cx.restriction(partition, true).is_some())
        {
            return refuse(cx, RefusedWhy::NotOwner);
        }
        // A copy that sat in a paused process's socket must not come back as news.
        let over_ms = cx.wall_ms().saturating_sub(stamp.millis());
        let is_ahead = cx.ahead_ms(from, stamp).is_some();
        if over_ms > u64::from(lifetime_ms) + LATE_MS_MAX || is_ahead {
            return refuse(cx, RefusedWhy::Past);
        }
        if self.taken.contains(from, op, Stamp { hlc: stamp, member: from }) {
            return; // A second copy of what was refused for lack of space: its client was told that it is not done.
        }
        cx.observe(stamp);
        let lifetime = Micros::from_millis(u64::from(lifetime_ms).saturating_sub(over_ms.min(LATE_MS_MAX)));
        let (arrived, deadline) = (cx.now().mono, cx.now().mono + lifetime);
        let asked = Asked { from, op, actor, stamp, updates, arrived, deadline, may_be_done: false };
        let cell_key = key.cell_key.clone();
        let proposal = self.proposing.0.get_or_insert(&cell_key, || {
            let proposer = Proposer::new(cx.random.fork("proposer"), PAUSE).with_nonce(self.nonce);
            Box::new(Proposal {
                key,
                since,
                op: 0,
                proposer,
                content: Content::default(),
                through: Hlc(0),
                waiting: Vec::with_capacity(1),
                proposed: Vec::with_capacity(1),
                own: Own::Unseen,
                transfer: Micros(0),
                armed: Micros(0),
                adds: None,
                full: Vec::new(),
            })
        });
        let is_twin = |known: &Asked| (known.actor, known.stamp) == (actor, stamp);
        if proposal.waiting.iter().any(is_twin) || proposal.proposed.iter().any(|(known, _)| is_twin(known)) {
            return; // A second copy: the first one is answered.
        }
        proposal.waiting.push(asked);
        self.propose(cx, &cell_key);
    }
    /// Begins the next vote on a key, if anything waits for it.
    fn propose(&mut self, cx: &mut Context, cell_key: &Bytes) {
        let (now, me) = (cx.now().mono, cx.me());
        let op = cx.op_id();
        let view = cx.view().clone();
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        if proposal.proposer.is_busy() || proposal.waiting.is_empty() {
            return;
        }
        if proposal.op == 0 {
            // A timer of the operation before it wakes nobody.
            (proposal.op, proposal.armed) = (op, Micros(0));
            self.ops.insert(op, Running::Proposing(cell_key.clone()));
        }
        let op = proposal.op;
        if now < proposal.proposer.not_before() {
            return cx.arm_hedge(PART, op, proposal.proposer.not_before());
        }
        if !proposal.proposer.holds_promise()
            && let Some(until) = self.heard.get(cell_key).map(|at| *at + COURTESY)
            && now < until
        {
            // Two that propose large contents in turn would never end.
            return cx.arm_hedge(PART, op, until);
        }
        match proposal.own {
            Own::Unseen => {
                proposal.own = Own::Awaited;
                return self.read(cx, cell_key, AfterRead::Propose);
            }
            Own::Awaited => return,
            Own::Seen => {}
        }
        // Silent voters may accept a value and never say so, which leaves its client in doubt. While most are silent they are asked
        // for a promise first, which changes no value.
        let partition = proposal.key.partition;
        let adds = added_by(proposal.waiting.iter().flat_map(|asked| &asked.updates));
        proposal.adds = adds;
        proposal.full.clear();
        proposal.back_off(now);
        let holds_promise = proposal.proposer.holds_promise();
        // So are voters that may have no space: they can refuse a promise without leaving anybody in doubt.
        let is_adding = holds_promise && adds != Some(0);
        let may_go_on = holds_promise && !(is_adding && cx.store.lacks_space_for(adds.map_or(0, u64::from)));
        let has_space = |member| !is_adding || !cx.peers.is_full(member, now);
        let answers = |member| member == me || view.liveness_of(member) == Liveness::Up;
        let is_heard = Electorate::of_partition(&view, partition).is_some_and(|voters| {
            let (heard, needed) = voters.within_reach(|member| answers(member) && has_space(member));
            heard >= needed
        });
        let questions: Questions = if may_go_on && is_heard {
            let content = self.apply(cx, cell_key);
            let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
            proposal.proposer.go_on(now, content).collect()
        } else {
            let Some(electorate) = Electorate::of_partition(&view, partition) else { return };
            let round = cx.next_hlc();
            let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
            proposal.through = Hlc(0);
            proposal.proposer.on_round(round.0);
            let questions: Questions = proposal.proposer.start(now, me, electorate).collect();
            if let Some((_, Question::Prepare(ballot))) = questions.first() {
                cx.observe(Hlc(ballot.round));
            }
            let _ = cx.store.keep_ceiling();
            questions
        };
        self.ask_voters(cx, cell_key, questions);
    }
    /// The own record of the key is known. If the last ballot in it is one of this life's, and nothing newer was promised, the
    /// promises for it still hold: one round is enough.
    pub(super) fn resume_proposing(&mut self, cx: &mut Context, cell_key: &Bytes, value: Option<Bytes>) {
        let transfer = transfer_time(value.as_ref());
        let found = self.own_promise(cx, cell_key, value);
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        if core::mem::replace(&mut proposal.own, Own::Seen) != Own::Awaited {
            return; // Read for a proposal that has been given up.
        }
        proposal.transfer = transfer;
        if let Some((ballot, step, content, voters)) = found {
            proposal.content = content;
            proposal.proposer.resume(ballot, step, voters);
        }
        self.propose(cx, cell_key);
    }
    fn own_promise(
        &self,
        cx: &Context,
        cell_key: &Bytes,
        value: Option<Bytes>,
    ) -> Option<(Ballot, u32, Content, Electorate)> {
        let record = Record::decode(&value?).ok()?;
        let (ballot, step) = record.accepted()?;
        let partition = self.proposing.0.get(cell_key)?.key.partition;
        let is_own = ballot.member == cx.me().0 && ballot.nonce == self.nonce;
        let is_held = record.0.promised() == ballot && Hlc(ballot.round) > self.forgotten;
        if !is_own || !is_held || step == u32::MAX || past(cx, partition, ballot).is_some() {
            return None;
        }
        let voters = Electorate::of_partition(cx.view(), partition)?;
        Some((ballot, step, record.content().ok()?, voters))
    }
    /// Owners have changed, or this node could not vote as it should have: its own records do not show any more what it has
    /// proposed.
    pub fn forget_promises(&mut self, cx: &Context) {
        self.forgotten = cx.store.clock().last();
    }
    /// Applies all that waits to the content decided last. Returns the next one.
    fn apply(&mut self, cx: &mut Context, cell_key: &Bytes) -> Bytes {
        let (wall_ms, bytes_max) = (cx.wall_ms(), cx.config().value_bytes_max);
        self.trace_proposal(cx, cell_key);
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return Bytes::new() };
        for asked in core::mem::take(&mut proposal.waiting) {
            if proposal.adds == Some(0) && asked.adds_data() {
                proposal.waiting.push(asked); // It came after the voters were told that nothing is added.
                continue;
            }
            let Asked { actor, stamp, ref updates, .. } = asked;
            let request = Request { actor, stamp, updates, is_remote: asked.from != cx.me() };
            let outcomes = proposal.content.apply(request, wall_ms, bytes_max);
            proposal.proposed.push((asked, outcomes));
        }
        let content = proposal.content.to_bytes();
        proposal.transfer = transfer_time(Some(&content));
        proposal.back_off(cx.now().mono);
        content
    }
    /// All that waits begins to be voted on.
    fn trace_proposal(&mut self, cx: &mut Context, cell_key: &Bytes) {
        let Some(proposal) = self.proposing.0.get(cell_key).filter(|_| cx.trace.on()) else {
            return;
        };
        let (op, StrongKey { partition, key, .. }) = (proposal.op, proposal.key.clone());
        let askers: Vec<Requester> =
            proposal.waiting.iter().map(|asked| Requester::Peer(asked.from, asked.op)).collect();
        for asker in askers {
            cx.trace_vote(op, asker, Verb::Write, partition, &key);
        }
    }
    fn ask_voters(&mut self, cx: &mut Context, cell_key: &Bytes, questions: Questions) {
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        let StrongKey { partition, keyspace, key, .. } = proposal.key.clone();
        let (op, since, adds) = (proposal.op, proposal.since, proposal.adds);
        if let Some(at) = proposal.proposer.wake_at().filter(|at| *at != proposal.armed) {
            proposal.armed = at;
            cx.arm_hedge(PART, op, at);
        }
        if let Some((_, Question::Accept(proposed))) = questions.first() {
            cx.trace_balloted(op, proposed.ballot, proposed.step);
        }
        for (voter, question) in questions {
            if matches!(question, Question::Accept(_)) {
                cx.trace_asked(op, voter, false, None);
            }
            let vote = Vote { op, since, keyspace, key: key.clone(), question, adds };
            cx.send(voter, partition, DataMessage::Strong(StrongMessage::Vote(vote)));
        }
    }
    pub(super) fn on_voted(&mut self, cx: &mut Context, head: Envelope, answer: VoteAnswer, through: Hlc) {
        let (Envelope { from, op, .. }, now) = (head, cx.now().mono);
        let Some(Running::Proposing(cell_key)) = self.ops.get(op) else { return };
        let cell_key = cell_key.clone();
        let answer = match answer {
            Ok(answer) => answer,
            Err(RefusedWhy::StaleEpoch(epoch)) => return cx.saw_epoch(from, epoch),
            Err(RefusedWhy::DiskFull) => return self.on_voter_full(cx, &cell_key, from),
            Err(_) => return, // It is asked again.
        };
        match &answer {
            Answer::Promise { .. } => {}
            Answer::Accepted { .. } => cx.trace_answered(op, from, Answered::Ack),
            Answer::Reject { promised, .. } => {
                cx.trace_answered(op, from, Answered::Refused);
                cx.observe(Hlc(promised.round));
            }
        }
        let Some(proposal) = self.proposing.0.get_mut(&cell_key) else { return };
        proposal.through = proposal.through.max(through);
        proposal.back_off(now);
        match proposal.proposer.on_answer(now, from, answer) {
            Step::Open if proposal.proposer.is_busy() => {}
            Step::Open => self.vote_again(cx, &cell_key),
            Step::Promised(found) => {
                let content =
                    found.map_or(Ok(Content::absent(proposal.through)), |found| Content::decode(&found));
                let Ok(content) = content else { return };
                proposal.content = content;
                let content = self.apply(cx, &cell_key);
                let Some(proposal) = self.proposing.0.get_mut(&cell_key) else { return };
                let questions = proposal.proposer.propose(now, Some(content)).collect();
                self.ask_voters(cx, &cell_key, questions);
            }
            Step::Decided(_) => {
                self.tell_outcomes(cx, &cell_key);
                self.go_on_proposing(cx, &cell_key);
            }
        }
    }
    /// A voter has no space. If the others are no majority, the requests that add data are refused, and the rest is voted on alone.
    fn on_voter_full(&mut self, cx: &mut Context, cell_key: &Bytes, voter: MemberId) {
        cx.peers.note_full(voter, cx.now().mono);
        let view = cx.view().clone();
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        let partition = proposal.key.partition;
        if !proposal.full.contains(&voter) {
            proposal.full.push(voter);
        }
        let can_vote = |member| !proposal.full.contains(&member) && view.is_usable(member);
        if Electorate::of_partition(&view, partition).is_none_or(|voters| voters.is_decided(can_vote)) {
            return;
        }
        proposal.proposer.reset();
        // The next vote gets another number, so that late refusals of this one are ignored.
        self.ops.remove(core::mem::take(&mut proposal.op));
        let proposed = core::mem::take(&mut proposal.proposed).into_iter();
        let proposed = proposed.map(|(asked, _)| Asked { may_be_done: true, ..asked });
        let all = proposed.chain(core::mem::take(&mut proposal.waiting));
        let (refused, rest): (Vec<Asked>, _) =
            all.partition(|asked| proposal.adds == Some(0) || asked.adds_data());
        proposal.waiting = rest;
        let full = proposal.full.clone();
        for Asked { from, op, stamp, may_be_done, .. } in refused {
            self.taken.add(from, op, Stamp { hlc: stamp, member: from });
            tell_change(cx, from, partition, op, ChangeAnswer::DiskFull { may_be_done, full: full.clone() });
        }
        self.go_on_proposing(cx, cell_key);
    }
    /// Answers the requests of the last proposal.
    fn tell_outcomes(&mut self, cx: &mut Context, cell_key: &Bytes) {
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        let (partition, op) = (proposal.key.partition, proposal.op);
        let proposed = core::mem::take(&mut proposal.proposed);
        if !proposed.is_empty() {
            cx.trace_ended(op, Ended::Done, cx.votes_needed(partition), 0);
        }
        for (asked, outcomes) in proposed {
            let answer = outcomes.map_or(ChangeAnswer::InDoubt, ChangeAnswer::Done);
            tell_change(cx, asked.from, partition, asked.op, answer);
        }
    }
    /// The vote has failed, or its end will never be known: what was in it is proposed again.
    fn vote_again(&mut self, cx: &mut Context, cell_key: &Bytes) {
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        let proposed = core::mem::take(&mut proposal.proposed).into_iter();
        proposal.waiting.extend(proposed.map(|(asked, _)| Asked { may_be_done: true, ..asked }));
        self.go_on_proposing(cx, cell_key);
    }
    /// Begins the next vote, or rests.
    fn go_on_proposing(&mut self, cx: &mut Context, cell_key: &Bytes) {
        let Some(proposal) = self.proposing.0.get_mut(cell_key) else { return };
        if proposal.waiting.is_empty() && !proposal.proposer.is_busy() {
            self.ops.remove(proposal.op);
            self.proposing.0.remove(cell_key);
            return;
        }
        self.propose(cx, cell_key);
    }
    /// Time passes for a key.
    pub(super) fn tend_proposal(&mut self, cx: &mut Context, op: OpId) {
        let now = cx.now().mono;
        let Some(Running::Proposing(cell_key)) = self.ops.get(op) else { return };
        let cell_key = cell_key.clone();
        let Some(proposal) = self.proposing.0.get_mut(&cell_key) else { return };
        let partition = proposal.key.partition;
        let waiting = core::mem::take(&mut proposal.waiting);
        let (over, waiting): (Vec<Asked>, Vec<Asked>) =
            waiting.into_iter().partition(|asked| asked.deadline <= now);
        proposal.waiting = waiting;
        // Those in a vote are answered when it ends. If nobody waits for one that has not begun, it is given up.
        if proposal.waiting.is_empty() && proposal.proposed.is_empty() {
            proposal.proposer.reset();
        }
        proposal.back_off(now);
        let questions: Questions = proposal.proposer.tick(now).collect();
        let is_busy = proposal.proposer.is_busy();
        for asked in over {
            let answer = if asked.may_be_done { ChangeAnswer::InDoubt } else { ChangeAnswer::NoQuorum(0) };
            tell_change(cx, asked.from, partition, asked.op, answer);
        }
        if is_busy { self.ask_voters(cx, &cell_key, questions) } else { self.vote_again(cx, &cell_key) }
    }
    /// Owners have changed: votes of the former ones are void, and so are the promises that are held.
    pub fn revise_proposing(&mut self, cx: &mut Context) {
        let view = cx.view().clone();
        let since = |partition| view.partition(partition).map_or(Epoch(0), |state| state.since);
        for cell_key in self.proposing.0.keys_where(|_, it| since(it.key.partition) != it.since) {
            let Some(proposal) = self.proposing.0.get_mut(&cell_key) else { continue };
            proposal.proposer.reset();
            proposal.since = since(proposal.key.partition);
            let partition = proposal.key.partition;
            // The new voters may lack the newest value, also for a request that began before that was known.
            let is_refused = view.extension.is_merging(partition) || view.extension.is_at_risk(partition);
            if view.owns(partition) && !is_refused && !cx.is_refilling() {
                self.vote_again(cx, &cell_key);
                continue;
            }
            // Whoever asked hands it to somebody else.
            if let Some(proposal) = self.proposing.0.remove(&cell_key) {
                self.ops.remove(proposal.op);
            }
        }
    }
    /// Forgets what is of no use any more.
    pub fn tick(&mut self, cx: &Context) {
        let now = cx.now().mono;
        self.heard.retain(|_, at| now < *at + COURTESY);
    }
}
