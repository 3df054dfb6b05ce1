//! Brings a new topology into force: notices that there is something to decide, proposes, votes, and passes
//! the decision on.
//!
//! This file connects the parts, and also lets nodes that disagree about the topology compare theirs.
//! `admission` says who may join, `evolution` computes the next topology, `schedule` says when to propose it,
//! and a register of the members decides it, with `acceptor` as this node's vote. A decided topology is in
//! force here once it is durable.

use super::consensus::acceptor::TopologyAcceptor;
use super::consensus::decided::{Current, Learned, ancestry, decoded, encoded, hash_of, number_in};
use super::consensus::proposer::ask;
use super::durable_state::{SLOT_FORMER_TOPOLOGY, SLOT_TOPOLOGY};
use super::planning::admission;
use super::planning::away::Candidate;
use super::planning::evolution::{self, Requests};
use super::planning::inheritance::Inheritance;
use super::planning::learners::Learners;
use super::planning::newcomers::explain_call_off;
use super::planning::recopy;
use super::planning::reports::{Reports, Subject};
use super::planning::schedule::Schedule;

use super::recovery::founding::is_succeeded_by;
use super::recovery::introductions;
use super::{Control, Departure, Leave, Notice, Setting, Start};
use crate::base::trace::{Kind, split};
use crate::base::{Bug, Epoch, MemberId, Micros, PartitionId};
use crate::message::{Ballot, ControlMessage, Expected, Header, Introduction, JoinRequest, Trust, Word};
use crate::quorum::Electorate;
use crate::register::{Answer, Proposal, Step};
use crate::ring::{
    Conflict, ConflictKind, Folder, Goal, Member, PartitionState, Report, Topology, Transition, fence,
};
use alloc::{boxed::Box, format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// The time between two requests to join.
const JOIN_AGAIN: Micros = Micros::from_millis(250);
/// The time from the start of an attempt to the next look at what there is to do.
const LOOK_AFTER_ATTEMPT: Micros = Micros::from_millis(300);
/// A member that is to be replaced and is Down is waited for so long, before it is replaced without its data.
const GIVEN_UP_AFTER: Micros = Micros::from_secs(5);
/// The time between two requests to note a new address.
const MOVE_AGAIN: Micros = Micros::from_millis(250);

impl Control {
    // --- joining ---

    pub(super) fn ask_to_join(&mut self, now: Micros) {
        if !self.ask_seed() {
            return;
        }
        self.join_at = Some(now + JOIN_AGAIN + Micros(self.random.below(JOIN_AGAIN.0 / 2)));
    }

    /// Introduces this node to the one that it was told to join, if there is one.
    fn ask_seed(&mut self) -> bool {
        let Start::Join { seed } = &self.config.start else { return false };
        if !seed.is_empty() {
            self.ask_at(seed.clone());
        }
        true
    }

    /// Asks the node at that address to admit this one. A member asks as one: it must not be let in as a new
    /// node.
    fn ask_at(&mut self, address: String) {
        let request = self.config.join_request();
        let own = self.current.as_ref().map(|current| current.me);
        let message = match own.and_then(|me| self.header(self.now, me)) {
            None => ControlMessage::Join(request),
            Some(header) => ControlMessage::Said { header, word: Word::Joining(request) },
        };
        self.write_to(address, message);
    }

    pub(super) fn on_join(&mut self, now: Micros, request: JoinRequest, is_direct: bool) {
        let Some(current) = &self.current else { return };
        let (store, address) = (request.store, request.peer.clone());
        if self.has_left(store) {
            // It has not heard so. What it holds must not come in again.
            self.welcome(address.clone());
            // One that never read the topology in which it was a member goes by this.
            let reason = format!(
                "the data folder of {} is that of a member that has left: move it aside, and start with an empty one",
                request.name
            );
            return self.write_to(address, ControlMessage::Refused { store, reason });
        }
        if request.put_back.is_some() && current.topology.member_named(&request.name).is_none() {
            return self.welcome(address); // Its member has left meanwhile.
        }
        let is_down = |id| self.detector.is_down(id);
        let vote = match self.acceptor.accepted_value() {
            None => admission::Vote::Open,
            Some(_) => admission::Vote::Given,
        };
        let here = (&*current.topology, current.me);
        let answer = self.admission.on_join(now, request.clone(), here, vote, is_down);
        self.schedule.look_again(now);
        match answer {
            admission::Answer::Welcome => self.welcome(address),
            admission::Answer::Refuse(reason) => {
                self.write_to(address, ControlMessage::Refused { store, reason });
            }
            admission::Answer::Wait => self.pass_on(request, is_direct),
            admission::Answer::Ask(nonce) => {
                if let Some(member) = current.topology.member_named(&request.name).cloned() {
                    // The member itself, elsewhere, may not know that it is looked for there.
                    if member.store == store && !self.is_me(member.id) {
                        self.welcome(address);
                    }
                    let reply_to = self.config.peer.clone();
                    self.write_to(member.peer, ControlMessage::Who { nonce, reply_to, wants_zone: false });
                }
                self.pass_on(request, is_direct);
            }
        }
    }

    /// Sends the current topology to that address.
    pub(super) fn welcome(&mut self, address: String) {
        let Some(current) = &self.current else { return };
        let message = ControlMessage::Welcome { bytes: current.bytes.clone() };
        self.write_to(address, message);
    }

    /// Whether a store is that of a member that has left.
    pub(super) fn has_left(&self, store: u64) -> bool {
        let former = self.current.iter().flat_map(|current| &current.topology.former);
        former.into_iter().any(|former| former.store == store)
    }

    /// Calls a node that waits at its address, and tells the member whose turn it is to propose.
    fn pass_on(&mut self, request: JoinRequest, is_direct: bool) {
        self.call_back(self.now, &request);
        let first = self.first_live().next();
        if let Some(first) = first.filter(|first| is_direct && !self.is_me(*first)) {
            self.out.say(first, Word::Joining(request));
        }
    }

    /// Asks for the name, the store and the zone behind the address of a node that waits to be admitted.
    fn call_back(&mut self, now: Micros, request: &JoinRequest) {
        let Some(call) = self.admission.call(now, request) else { return };
        let JoinRequest { name, peer, .. } = request;
        if call.is_newly_unreached {
            self.out.notice(Notice::JoinerUnreached { name: name.clone(), peer: peer.clone() });
        }
        let reply_to = self.config.peer.clone();
        self.write_to(peer.clone(), ControlMessage::Who { nonce: call.nonce, reply_to, wants_zone: true });
    }

    pub(super) fn on_here(&mut self, nonce: u64, store: u64, peer: &str, zone: String) {
        let Some(current) = &self.current else { return };
        self.admission.on_call_answered(self.now, nonce, store, &zone);
        if let Some((request, reason)) = self.admission.on_here(nonce, (store, peer), &current.topology) {
            if request == self.config.join_request() {
                return self.refuse(reason);
            }
            let message = ControlMessage::Refused { store: request.store, reason };
            self.write_to(request.peer, message);
        }
        self.schedule.look_again(self.now);
    }

    // --- proposing ---

    pub(super) fn is_me(&self, id: MemberId) -> bool {
        self.current.as_ref().is_some_and(|current| current.me == id)
    }

    /// Returns the members that answer and are not leaving, lowest number first.
    fn first_live(&self) -> impl Iterator<Item = MemberId> + '_ {
        let members = self.current.iter().flat_map(|current| &current.topology.members);
        members.filter(|member| !member.leaving).map(|member| member.id).filter(|id| {
            self.is_me(*id) || !(self.detector.is_down(*id) || self.detector.is_unreachable(*id))
        })
    }

    /// Looks at what there is to do, and proposes it when its time has come.
    pub(super) fn consider(&mut self, now: Micros) {
        self.watch_adoption();
        if let Some(current) = &self.current
            && self.joins.watch(now, current, self.detector.suspicions())
        {
            self.schedule.look_again(now);
        }
        if self.gate.is_closed() {
            let is_current = self.folder.state() == Folder::Current && self.conflict_verdict().is_none();
            if self.gate.review(now, is_current, |id| !self.folder.awaits(id)) {
                self.schedule.look_again(now);
            }
        }
        if self.schedule.take_look(now) {
            self.look(now);
        }
        if !self.proposer.is_busy() && self.schedule.take_turn(now) {
            self.propose(now);
        }
    }

    /// Looks again at what there is to decide once a member counts as behind.
    fn watch_adoption(&mut self) {
        let Some(epoch) = self.current.as_ref().map(|current| current.topology.epoch) else { return };
        if self.arrivals.tick(self.now, epoch) && self.detector.members().any(|id| self.is_member_behind(id))
        {
            self.schedule.look_again(self.now);
        }
    }

    /// Whether another member has failed to adopt a topology that has been in force here for a while.
    fn is_member_behind(&self, member: MemberId) -> bool {
        self.current.as_ref().is_some_and(|current| current.me != member)
            && self.detector.suspicions().epoch_of(member) < self.arrivals.overdue()
    }

    /// The epoch that each member is known to have adopted; `None` for those that are Down or behind.
    fn adopted(&self) -> Vec<(MemberId, Option<Epoch>)> {
        let Some(current) = &self.current else { return Vec::new() };
        let epoch = |id: MemberId| {
            if id == current.me {
                Some(current.topology.epoch)
            } else if self.detector.is_down(id) || self.is_member_behind(id) {
                None
            } else {
                Some(self.detector.suspicions().epoch_of(id))
            }
        };
        current.topology.members.iter().map(|member| (member.id, epoch(member.id))).collect()
    }

    /// Whether this node's own addresses are not those that the topology has.
    pub(super) fn has_moved(&self) -> bool {
        let own = self.current.as_ref().and_then(|current| current.topology.member(current.me));
        own.is_some_and(|member| !self.config.join_request().describes(member))
    }

    /// Asks for this node's addresses to be changed if it has moved. It tells other members too, because they
    /// may not reach it at its old address. Each of them calls the old address first, and so does this node,
    /// because its folder may be a copy.
    fn mention_move(&mut self, now: Micros) {
        if !self.has_moved() {
            return;
        }
        let request = self.config.join_request();
        self.on_join(now, request.clone(), false);
        let others: Vec<MemberId> = self.first_live().filter(|id| !self.is_me(*id)).take(2).collect();
        for other in others {
            self.out.say(other, Word::Joining(request.clone()));
        }
        // Those that moved as well are looked for where they are now, and at the address that this node was
        // given.
        self.ask_seed();
        let moved = self.current.iter().flat_map(|current| self.admission.moved(now, &current.topology));
        let moved: Vec<String> =
            moved.filter(|(id, _)| !self.is_me(*id)).map(|(_, address)| address.into()).collect();
        moved.into_iter().for_each(|address| self.ask_at(address));
        // Requests end when they are not repeated.
        self.schedule.look_again_at(now + MOVE_AGAIN);
    }

    /// An operator accepts the loss of data, if there is any to accept.
    pub(super) fn accept_loss(&mut self, now: Micros) {
        let is_at_risk = self.current.as_ref().is_some_and(|current| !current.topology.at_risk.is_empty());
        if is_at_risk || !self.put_back.requested(now).is_empty() {
            self.accepted_loss.note(now, (), |_, _| true);
            self.schedule.look_again(now);
        }
    }

    /// A shard has found a forked journal. It says so until the partition is at risk.
    pub(super) fn on_forked(&mut self, now: Micros, partition: PartitionId, since: Epoch) {
        let Some(Current { topology, .. }) = &self.current else { return };
        if topology.partition(partition).is_some_and(|state| state.since == since)
            && !topology.is_at_risk(partition)
            && !topology.is_forked(partition)
            && let Err(at) = self.forked.binary_search(&partition)
        {
            self.forked.insert(at, partition);
            self.schedule.look_again(now);
        }
    }

    /// Runs the away timer, and asks the members about their data if this node wants to be refilled.
    pub(super) fn watch_refills(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        let is_down = |id| self.detector.is_down(id);
        if let Some(away_max) = self.config.away_max
            && self.away_timer.tick(now, away_max, &current.topology, is_down)
        {
            self.schedule.look_again(now);
        }
        let lacks_room = self.away.wants_refill(now, current.topology.epoch);
        self.refill.tick(now, current, lacks_room, is_down, &mut self.out);
    }

    /// Adds the departures that no operator asks for: of members that are down for long, and this node's own
    /// refill. Has the shards compare their data where such a departure needs that, or the end of a refill or removal.
    fn add_refills(&mut self, departures: &mut Vec<Departure>) {
        let Some(current @ Current { topology, me, .. }) = &self.current else { return };
        departures.extend(self.away_timer.departures());
        let is_possible = |departure: &&Departure| {
            departure.how == Leave::Away
                && !departure.is_under_way(topology)
                && departure.obstacle(topology, |id| self.detector.is_down(id)).is_none()
        };
        let refill = Departure::new(*me, Leave::Refill);
        let may_refill = self.away.wants_refill(self.now, topology.epoch)
            && (refill.is_under_way(topology)
                || refill.obstacle(topology, |id| self.detector.is_down(id)).is_none());
        let member = departures.iter().find(is_possible).map(|it| it.member).or(may_refill.then_some(*me));
        let lost = recopy::due(topology, &self.reports, |id| self.detector.is_down(id));
        let goal = match lost.filter(|_| self.first_live().next() == Some(*me)) {
            Some(lost) => Some((Goal::Recopy(lost), 0)),
            None => member.map(|id| (Goal::DoWithout(id), self.detector.suspicions().incarnation_of(id))),
        };
        let candidate =
            goal.map(|(goal, incarnation)| Candidate { goal, incarnation, epoch: topology.epoch });
        self.away.follow(self.now, candidate);
        if (self.refill.wants_repair() || self.away.reached() == Some(Goal::DoWithout(*me)))
            && self.refill.wait(self.now, current, |id| self.detector.is_down(id)).is_none()
        {
            departures.push(refill);
        }
    }

    /// Gathers what is requested and known now.
    fn with_requests<T>(
        &mut self,
        now: Micros,
        judge: impl FnOnce(&Topology, &Requests<'_>) -> T,
    ) -> Option<T> {
        let mut departures = self.departures.requested(now);
        self.add_refills(&mut departures);
        let current = self.current.as_ref()?;
        self.settings.keep(|(epoch, _)| *epoch == current.topology.epoch);
        let mut settings: Vec<_> =
            self.settings.requested(now).into_iter().map(|(_, setting)| setting).collect();
        // At other addresses this node may be a copy of the member, whose own port must stay.
        let port = Setting::ClusterPort(current.me, self.config.listen_cluster.clone());
        settings.extend(Some(port).filter(|port| port.is_open(&current.topology) && !self.has_moved()));
        let room = self.room.request(current);
        self.sharding.keep(|(epoch, _)| *epoch == current.topology.epoch);
        let mut sharding: Vec<_> =
            self.sharding.requested(now).into_iter().map(|(_, request)| request).collect();

        sharding.extend(self.pause_timer.request(now, &current.topology));
        let requests = Requests {
            joins: &self.admission.granted(now, &current.topology),
            departures: &departures,
            assignments: &self.assignments.requested(now),
            keyspaces: &self.keyspaces.requested(now),
            users: &self.users.requested(now),
            settings: &settings,
            sharding: &sharding,
            room: room.as_ref(),
            reports: &self.reports,
            adopted: &self.adopted(),
            dead_newcomers: self.joins.dead(),
            caught_up: &self.learners.caught_up(now),
            long_down: &self.detector.suspicions().down_for(now, GIVEN_UP_AFTER),
            compared: self.away.reached(),
            inheritance: self.inheritance.as_ref(),
            put_back: &self.put_back.requested(now),
            misled: &self.misled.requested(now),
            forked: &self.forked,
            accepts_loss: !self.accepted_loss.requested(now).is_empty(),
            raise: self.gate.raise(),
            sabotage: self.config.sabotage,
        };
        Some(judge(&current.topology, &requests))
    }

    fn look(&mut self, now: Micros) {
        self.mention_move(now);
        if let Some((start, me)) = self.folder.put_back().zip(self.current.as_ref().map(|current| current.me))
        {
            let misled = self.folder.misled();
            self.on_put_back(now, me, start, &misled);
            self.detector
                .members()
                .for_each(|member| self.out.say(member, Word::PutBack { start, misled: misled.clone() }));
            self.schedule.look_again_at(now + MOVE_AGAIN);
        }
        let judged = self.with_requests(now, |topology, requests| {
            let is_awaited = |member: &Member| !member.leaving && !member.successor.is_empty();
            let is_requested = !(requests.joins.is_empty()
                && requests.departures.is_empty()
                && requests.assignments.is_empty()
                && requests.keyspaces.is_empty()
                && requests.users.is_empty()
                && requests.settings.is_empty()
                && requests.sharding.is_empty()
                && requests.put_back.is_empty());
            let is_copying = topology.sharding.is_some_and(|it| it.stage.attempt().is_some());
            // No other member knows of a change of users or of a stage, a lack of room, a comparison, a refill, an
            // inheritance or a fork, so this node does not wait for its turn.
            let is_own = !requests.users.is_empty()
                || !requests.settings.is_empty()
                || requests.sharding.iter().any(|it| !matches!(it.transition, Transition::Resume(_)))
                || requests.room.is_some()
                || requests.compared.is_some()
                || requests.departures.iter().any(|departure| departure.how == Leave::Refill)
                || requests.inheritance.is_some()
                || !requests.forked.is_empty();
            (
                evolution::amount(topology, requests),
                is_requested || is_copying || topology.members.iter().any(is_awaited),
                is_own,
            )
        });
        let Some((amount, may_change, is_own)) = judged else { return };
        if may_change || self.away.comparison(now).is_some() {
            // Requests end when they are not repeated, and what is in the way of a successor may end at any
            // time.
            self.schedule.look_again_by(now + Micros::from_millis(500));
        }
        if let Some(at) = self.pause_timer.ends_at().filter(|at| now < *at) {
            self.schedule.look_again_by(at);
        }
        let before =
            if is_own { 0 } else { self.first_live().take_while(|id| !self.is_me(*id)).count() as u64 };
        let found = (amount, self.acceptor.pending_since());
        self.schedule.plan(now, found, before, self.proposer.not_before());
    }

    fn propose(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        if self.learned.is_some() {
            // A newer topology is about to be in force: its adoption looks again.
            return;
        }
        // If the attempt fails, there is still something to decide.
        self.schedule.look_again_at(now + LOOK_AFTER_ATTEMPT);
        let (me, epoch) = (current.me, current.topology.epoch);
        let voters = current.topology.voters();
        ask(epoch, self.proposer.start(now, me, Electorate::new(voters)), &mut self.out);
    }

    /// Repeats what voters have not answered.
    pub(super) fn ask_again(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        ask(current.topology.epoch, self.proposer.tick(now), &mut self.out);
    }

    /// A voter answers a question of this node. The ballot says which: no two attempts share one.
    pub(super) fn on_answer(&mut self, now: Micros, from: MemberId, answer: Answer<Bytes>) {
        if !self.folder.is_checked_by(from) {
            return; // With this node's own vote it might be a majority.
        }
        match self.proposer.on_answer(now, from, answer) {
            Step::Open => {}
            Step::Promised(found) => self.on_promised(now, found),
            Step::Decided(bytes) => {
                self.on_topology(&bytes);
                if self.refused.is_some() {
                    // This node has just decided that it has left. The others may not know yet.
                    self.detector.disseminate(&Word::Topology { bytes }, &mut self.random, &mut self.out);
                }
            }
        }
    }

    /// A majority has promised. What was accepted before may be decided already, so it goes before this
    /// node's own value.
    fn on_promised(&mut self, now: Micros, found: Option<Bytes>) {
        let own = self.own_value(now);
        let prefers_own = self.config.sabotage.is(Bug::ProposerPrefersOwn);
        let value = if prefers_own { own.or(found) } else { found.or(own) };
        let Some(current) = &self.current else { return };
        ask(current.topology.epoch, self.proposer.propose(now, value), &mut self.out);
    }

    fn own_value(&mut self, now: Micros) -> Option<Bytes> {
        let mut next = self.with_requests(now, evolution::evolve)??;
        next.ancestors = self.current.as_ref()?.ancestry.continued(self.wall.as_millis());
        Some(encoded(&next))
    }

    // --- voting ---

    /// Whether this node may vote on what follows `epoch`; fetches what it lacks, and tells what others lack.
    fn may_vote(&mut self, from: MemberId, epoch: Epoch) -> bool {
        let Some(current) = &self.current else { return false };
        if epoch < current.topology.epoch {
            self.out.say(from, Word::Gossip);
        } else if epoch > current.topology.epoch {
            self.fetcher.want(epoch, from);
        }
        let voters = current.topology.voters();
        // An old copy has forgotten promises. Of two voters, the other one has taken part in every vote.
        let is_trusted = self.folder.put_back().is_none()
            || voters.len() == 2
            || !self.accepted_loss.requested(self.now).is_empty();
        epoch == current.topology.epoch
            && voters.contains(&current.me)
            && is_trusted
            && self.conflict_verdict().is_none()
            && self.folder.is_checked_by(from)
    }

    pub(super) fn on_prepare(&mut self, now: Micros, from: MemberId, epoch: Epoch, ballot: Ballot) {
        if self.may_vote(from, epoch) {
            self.proposer.on_round(ballot.round);
            self.acceptor.on_prepare(now, from, ballot, &mut self.durable, &mut self.out);
        }
    }

    pub(super) fn on_accept(&mut self, now: Micros, from: MemberId, epoch: Epoch, proposal: Proposal<Bytes>) {
        if !self.may_vote(from, epoch) {
            return;
        }
        let follows = |next: &Topology, current: &Current| {
            next.lineage == current.topology.lineage && next.epoch.0 == current.topology.epoch.0 + 1
        };
        let Some(next) = decoded(&proposal.value) else { return };
        if self.current.as_ref().is_some_and(|current| follows(&next, current)) {
            self.proposer.on_round(proposal.ballot.round);
            self.acceptor.on_accept(now, from, proposal, &mut self.durable, &mut self.out);
            self.schedule.look_again(now);
        }
    }

    // --- learning ---

    /// A member has a newer topology: perhaps the very value that this voter has accepted.
    pub(super) fn on_newer(&mut self, header: &Header) {
        let accepted = self.acceptor.accepted_value().filter(|bytes| hash_of(bytes) == header.hash);
        match accepted.cloned() {
            Some(bytes) => self.on_topology(&bytes),
            None => self.fetcher.want(header.epoch, header.member),
        }
    }

    /// Learns a decided topology from its bytes.
    pub(super) fn on_topology(&mut self, bytes: &Bytes) {
        if let Some(topology) = decoded(bytes) {
            self.learn(topology);
        }
    }

    pub(super) fn learn(&mut self, topology: Topology) {
        let bytes = encoded(&topology);
        let newest = self.learned.as_ref().map(|learned| (&learned.topology, &learned.bytes));
        let newest = newest.or(self.current.as_ref().map(|current| (&current.topology, &current.bytes)));
        let follows = |(newest, own): (&Arc<Topology>, &Bytes)| match topology.lineage == newest.lineage {
            true => {
                let is_forked = ancestry(&topology, &bytes).contradicts(newest.epoch, hash_of(own));
                // A second cluster must not refill its old copies: they show which branch is the original.
                topology.epoch > newest.epoch
                    && self.conflict_verdict() != Some(Folder::SecondCluster)
                    && (!is_forked || self.config.sabotage.is(Bug::ForkedTopologyAdopted))
            }
            // Only the members that `kvorum recover` has kept change over.
            false => {
                number_in(&self.config, &topology).is_ok()
                    && is_succeeded_by(self.current.as_ref(), newest, &topology)
            }
        };
        if !newest.is_none_or(follows) {
            return;
        }
        let known = self.learned.as_ref().map(|learned| learned.me);
        let known = known.or(self.current.as_ref().map(|current| current.me));
        let me = match number_in(&self.config, &topology) {
            Ok(me) if known.is_none_or(|known| known == me) => me,
            // The cluster took it for a new node, but its folder holds old data: deleted keys would come
            // back.
            Ok(_) => {
                return self.refuse(format!(
                    "the data folder of {} is that of a member that has left: move it aside, and start with an empty one",
                    self.config.name
                ));
            }
            // Not yet a member, by an answer to somebody else or to an earlier life.
            Err(_) if known.is_none() => return,
            // Another folder has taken its place. It asks to come back when a member introduces itself.
            Err(_)
                if known
                    .and_then(|me| topology.member(me))
                    .is_some_and(|member| member.name == self.config.name && !member.is_given_up()) =>
            {
                return;
            }
            Err(reason) => return self.leave(&topology, reason),
        };
        if let Some(former) =
            self.current.as_ref().filter(|current| current.topology.lineage != topology.lineage)
        {
            self.durable.keep(SLOT_FORMER_TOPOLOGY, former.bytes.clone());
        }
        let version = self.durable.keep(SLOT_TOPOLOGY, bytes.clone());

        self.learned = Some(Learned { topology: Arc::new(topology), bytes, me, version });
        self.arrivals.on_learned(self.now);
    }

    /// This node is a member no more. One that has handed over all that it held keeps that in mind, so that
    /// its next start says so at once. The data of any other may be all that is left one day.
    fn leave(&mut self, topology: &Topology, reason: String) {
        let has_handed_over = self.current.as_ref().is_some_and(|Current { topology, me, .. }| {
            let is_leaving = topology.member(*me).is_some_and(|member| member.leaving && !member.refilling);
            let keeps = |(id, state): (PartitionId, &PartitionState)| {
                let is_told = || self.reports.has_own(Subject::HandedOver(id), state.since);
                state.is_owned_by(*me) || (state.releasing.contains(me) && !is_told())
            };
            is_leaving && !evolution::partitions(topology).any(keeps)
        });
        if !has_handed_over {
            return self.refuse(explain_call_off(self.current.as_ref(), reason));
        }
        self.durable.keep(SLOT_TOPOLOGY, encoded(topology));
        self.refused = Some(reason);
        self.out.notice(Notice::Left);
    }

    /// A topology is durable: it is in force here from now on.
    pub(super) fn adopt(&mut self, now: Micros, learned: Learned) {
        let Learned { topology, bytes, me, .. } = learned;
        self.arrivals.on_stored();
        let before = self.current.take();
        let is_refilling = |topology: &Topology| topology.member(me).is_some_and(|member| member.refilling);
        let (is_away, is_void) =
            topology.member(me).map_or((false, false), |member| (member.away, member.void > Epoch(0)));
        let was_refilling = before.as_ref().is_some_and(|before| is_refilling(&before.topology));
        let ancestry = ancestry(&topology, &bytes);
        self.out.trace.set_node(u32::from(me.0));
        let ([e0, e1], [h0, h1]) = (split(topology.epoch.0), split(ancestry.hash));
        self.out.event(now, Kind::TopologyAdopted, &[e0, e1, h0, h1]);
        if before.is_none() {
            self.out.notice(Notice::Joined(me));
        }
        self.out.notice(Notice::Adopted(topology.epoch));
        if let Some(former) = before.as_ref().filter(|before| before.topology.lineage != topology.lineage) {
            self.out.notice(Notice::Recovered);
            self.inheritance = Inheritance::read(&former.bytes);
            // Its votes were about the other lineage, whose epoch may be the same.
            self.acceptor = TopologyAcceptor::new(self.config.sabotage);
            self.conflicts.end(|_| true);
            // Two branches of a topology may have given one id to different members.
            let is_same = |id: MemberId| {
                let [old, new] = [&former.topology, &topology].map(|topology| topology.member(id));
                old.zip(new).is_some_and(|(old, new)| old.name == new.name)
            };
            self.departures.keep(|departure| is_same(departure.member));
            self.assignments.keep(|assignment| is_same(assignment.member));
            self.put_back.keep(|(member, _)| is_same(*member));
            self.misled.keep(|member| is_same(*member));
        }
        self.conflicts.end(|conflict| conflict.kind == ConflictKind::Replacement);
        self.forked.clear();
        self.learners = Learners::default();
        self.inheritance.take_if(|inheritance| !inheritance.is_open(&topology));
        let at_risk_before = before.as_ref().map_or(0, |before| before.topology.at_risk.len());
        match topology.at_risk.len() {
            count if count > at_risk_before => self.out.notice(Notice::AtRisk(count as u32)),
            0 if at_risk_before > 0 => self.out.notice(Notice::LossAccepted),
            _ => {}
        }
        let is_put_back = topology.put_back.iter().any(|noted| noted.member == me);
        let is_put_back = is_put_back && (topology.is_put_back(me) || self.folder.put_back().is_some());
        if is_refilling(&topology) && !was_refilling && !is_put_back {
            self.out.notice(match () {
                () if is_away => Notice::WasAway,
                () if is_void && before.is_none() => Notice::RefillGoesOn,
                () if is_void && self.away.reached() == Some(Goal::DoWithout(me)) => Notice::RefilledForRoom,
                () if is_void => Notice::DataDamaged,
                () => Notice::StoreLost,
            });
        }
        if before.as_ref().is_some_and(|before| before.topology.protocol < topology.protocol) {
            self.out.notice(Notice::ProtocolRaised(topology.protocol));
            self.admission.on_protocol_raised(&topology);
        }
        self.gate.follow(now, &topology, me);
        self.pause_timer.follow(now, &topology);
        self.detector.follow(&topology, me);
        self.acceptor.follow(topology.epoch);
        self.proposer.reset();
        self.reports.follow(&topology, me);
        self.refill.follow(&topology, me);
        self.departures.keep(|departure| {
            topology.member(departure.member).is_some() && !departure.is_under_way(&topology)
        });
        self.assignments.keep(|assignment| {
            topology.member(assignment.member).is_some() && !assignment.is_done(&topology)
        });
        let is_fenced = before.as_ref().is_some_and(|it| it.topology.epoch < fence::epoch(&topology));
        self.keyspaces.keep(|request| !is_fenced && !request.is_done(&topology));
        self.users.keep(|request| request.is_open(&topology));
        self.put_back.keep(|(member, start)| {
            topology.member(*member).is_some() && !topology.knows_put_back(*member, *start)
        });
        let is_open = !topology.at_risk.is_empty() || !self.put_back.requested(now).is_empty();
        self.accepted_loss.keep(|()| is_open);
        self.folder.follow(now, &topology, me);
        if before.is_some() {
            self.folder.on_written();
            if !is_open {
                self.folder.set_misled(now, self.config.store, false);
            }
        }
        self.join_at = None;
        self.schedule = Schedule::default();
        self.schedule.look_again(now);
        let current = Current { topology, bytes, ancestry, me };
        self.room.follow(before.as_ref(), &current);
        self.current = Some(current);
    }

    /// Tells the members that a newer topology is in force, and sends it to the nodes that it admits.
    pub(super) fn announce(&mut self) {
        let Some(current) = &self.current else { return };
        let mut granted = self.admission.follow(&current.topology);
        // A node that moved has asked itself too.
        granted.retain(|request| request.store != self.config.store);
        granted.into_iter().for_each(|request| self.welcome(request.peer));
        self.detector.disseminate(&Word::Gossip, &mut self.random, &mut self.out);
    }

    pub(super) fn on_fetch(&mut self, from: MemberId, have: Epoch) {
        if let Some(current) = self.current.as_ref().filter(|current| current.topology.epoch > have) {
            self.out.say(from, Word::Topology { bytes: current.bytes.clone() });
        }
    }

    pub(super) fn fetch(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        let live = || self.detector.members().filter(|id| !self.detector.is_down(*id)).collect::<Vec<_>>();
        let have = self.newest_epoch(current);
        let random = &mut self.random;
        if let Some(source) = self.fetcher.due(now, have, || random.pick(&live()).copied()) {
            let is_known = current.topology.member(source).is_some();
            let source = if is_known { Some(source) } else { random.pick(&live()).copied() };
            if let Some(source) = source {
                self.out.say(source, Word::Fetch { have });
            }
        }
    }

    // --- reports of shards ---

    pub(super) fn tell_reports(&mut self, now: Micros) {
        let Some(reports) = self.reports.due(now) else { return };
        let first: Vec<MemberId> = self.first_live().take(2).collect();
        for message in Reports::messages(&reports) {
            for to in &first {
                self.out.say(*to, Word::Reports(message.clone()));
            }
        }
    }

    pub(super) fn on_reports(&mut self, now: Micros, from: MemberId, reports: &[Report]) {
        let Some(current) = &self.current else { return };
        if self.reports.on_told(from, reports, &current.topology) {
            self.schedule.look_again(now);
        }
    }

    pub(super) fn on_shard_caught_up(&mut self, now: Micros, epoch: Epoch, groups: u16) {
        if self.is_in_epoch(epoch) && self.learners.on_shard(now, groups) {
            let first: Vec<MemberId> = self.first_live().take(2).collect();
            first.into_iter().for_each(|to| self.out.say(to, Word::CaughtUp { epoch }));
        }
    }

    pub(super) fn on_caught_up(&mut self, now: Micros, from: MemberId, epoch: Epoch) {
        if self.is_in_epoch(epoch) {
            self.learners.on_member(now, from);
            self.schedule.look_again(now);
        }
    }

    fn is_in_epoch(&self, epoch: Epoch) -> bool {
        self.current.as_ref().is_some_and(|current| current.topology.epoch == epoch)
    }

    // --- comparing topologies and folders with other nodes ---

    /// Why this node neither serves nor votes, whatever its folder's record says.
    pub(super) fn conflict_verdict(&self) -> Option<Folder> {
        self.conflicts.verdict(self.current.as_ref()?.topology.members.len())
    }

    pub(super) fn introduce_if_due(&mut self, now: Micros) {
        self.conflicts.tick(now);
        for member in self.introductions.tick(now, &self.folder, &self.detector) {
            self.introduce_to(member);
        }
    }

    pub(super) fn introduce_to(&mut self, member: MemberId) {
        if let Some(member) = self.current.as_ref().and_then(|current| current.topology.member(member)) {
            let expected = introductions::expected(member, &member.peer, &self.folder);
            self.introduce(member.peer.clone(), Some(expected), false);
        }
    }

    fn trust(&mut self) -> Trust {
        let put_back = self.put_back.requested(self.now);
        introductions::trust(self.now, self.config.store, &put_back, &self.folder, &self.detector)
    }

    fn introduce(&mut self, address: String, expected: Option<Expected>, is_answer: bool) {
        let trust = self.trust();
        let Some(current) = &self.current else { return };
        let own = introductions::introduction(&self.config, current, trust, expected, is_answer);
        self.write_to(address, ControlMessage::Introduction(Box::new(own)));
    }

    pub(super) fn on_introduction(&mut self, now: Micros, mut other: Introduction) {
        let Some(current) = self.current.clone().filter(|_| other.store != self.config.store) else { return };
        let (member, is_related) =
            (current.topology.member_named(&other.name), other.lineage == current.topology.lineage);
        if member.is_none() && is_related && self.config.sabotage.is(Bug::NewcomerNotHeard) {
            return;
        }
        other.expected.take_if(|expected| expected.name != self.config.name);
        // A former member needs no password to learn that it has left, so its word counts for nothing.
        let has_left = self.has_left(other.store);
        let mark = other.expected.as_ref().filter(|it| it.store == self.config.store).and_then(|it| it.mark);
        if is_related && !has_left && self.folder.judge(now, mark) {
            self.schedule.look_again(now);
        }
        if !other.is_answer {
            // Two clusters may use the same names.
            let member = member.filter(|member| is_related || member.peer == other.peer);
            let expected = member.map(|member| introductions::expected(member, &other.peer, &self.folder));
            self.introduce(other.peer.clone(), expected, true);
        }
        if has_left {
            return self.welcome(other.peer);
        }
        let kind = if is_related {
            self.meet_related(now, &current, &other)
        } else {
            self.meet_foreign(&current, &other)
        };
        let Introduction { name, store, peer, .. } = other;
        let Some(kind) = kind else { return self.conflicts.end(|conflict| conflict.peer == peer) };
        let conflict = Conflict { name, store, peer, kind };
        if self.conflicts.note(now, conflict.clone()) {
            self.out.notice(Notice::Conflict(conflict));
        }
    }

    /// Answers a node of the same lineage, and returns the conflict with it, if there is one.
    fn meet_related(&mut self, now: Micros, own: &Current, other: &Introduction) -> Option<ConflictKind> {
        let (expected, sabotage) = (other.expected.as_ref(), self.config.sabotage);
        if own.ancestry.is_forked_from(&other.ancestry) && !sabotage.is(Bug::ForkedTopologyAdopted) {
            return Some(introductions::judge_fork(own, self.trust(), other));
        }
        if other.ancestry.epoch < own.topology.epoch {
            self.welcome(other.peer.clone());
        }
        let is_later = other.ancestry.epoch > self.newest_epoch(own);
        expected.filter(|it| is_later && it.id == own.me && it.store != self.config.store)?;
        // Another folder has served under this name since. This one comes back as what it is: an old copy.
        let put_back = (!sabotage.is(Bug::ReplacedFolderTakenForEmpty)).then(|| self.folder.on_replaced(now));
        self.write_to(
            other.peer.clone(),
            ControlMessage::Join(JoinRequest { put_back, ..self.config.join_request() }),
        );
        Some(ConflictKind::Replacement)
    }

    /// Answers a node of another lineage, and returns the conflict with it, if there is one.
    fn meet_foreign(&mut self, own: &Current, other: &Introduction) -> Option<ConflictKind> {
        let member = own.topology.member_named(&other.name);
        if member.is_some_and(|member| member.store == other.store)
            && !own.topology.former_lineages.is_empty()
        {
            self.welcome(other.peer.clone()); // `kvorum recover` has kept it.
        }
        introductions::judge_foreign(&self.config, own, other)
    }

    /// Notes that a member, which may be this node, runs on an old copy of its folder.
    pub(super) fn on_put_back(&mut self, now: Micros, member: MemberId, start: u64, misled: &[MemberId]) {
        if self.current.as_ref().is_none_or(|current| current.topology.knows_put_back(member, start)) {
            return;
        }
        if !self.put_back.requested(now).contains(&(member, start)) {
            self.out.notice(Notice::FolderPutBack(member));
            self.schedule.look_again(now);
        }
        self.put_back.note(now, (member, start), |known, new| known.0 == new.0);
        misled.iter().for_each(|member| self.misled.note(now, *member, MemberId::eq));
        if misled.iter().any(|member| self.is_me(*member)) {
            self.folder.set_misled(now, self.config.store, true);
        }
    }
}
