//! Brings a new topology into force: notices that there is something to decide, proposes, votes, and passes the
//! decision on.
//!
//! This file connects the parts. `admission` says who may join, `evolution` computes the next topology, `schedule` says
//! when to propose it, and a register of the members decides it, with `acceptor` as this node's vote. A decided topology is
//! in force here once it is durable.

use super::acceptor::TopologyAcceptor;
use super::away::Candidate;
use super::durable_state::{SLOT_FORMER_TOPOLOGY, SLOT_TOPOLOGY};
use super::evolution::{self, Requests};
use super::inheritance::Inheritance;
use super::outbox::Outbox;
use super::reports::{Reports, Subject, holds};
use super::schedule::Schedule;
use super::{Control, Current, Departure, Learned, Leave, Notice, admission};
use crate::base::trace::{Kind, split};
use crate::base::{Bug, Epoch, MemberId, Micros, PartitionId, Reader};
use crate::message::{Ballot, ControlMessage, Header, JoinRequest, Word};
use crate::quorum::Electorate;
use crate::register::{Answer, Proposal, Question, Step};
use crate::ring::{
    Ancestry, ConflictKind, Extension, Folder, Member, PartitionState, Report, Topology, fence,
};
use alloc::{format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// From the start of an attempt to the next look at what there is to do.
const LOOK_AFTER_ATTEMPT: Micros = Micros::from_millis(300);
/// A member that is to be replaced and is Down is waited for so long, before it is replaced without its data.
const GIVEN_UP_AFTER: Micros = Micros::from_secs(5);
/// Between two mentions of a move.
const MOVE_AGAIN: Micros = Micros::from_millis(250);

impl Control {
    /// This node's number in a topology, or why it has none.
    pub(super) fn number_in(&self, topology: &Topology) -> Result<MemberId, String> {
        let name = &self.config.name;
        match topology.member_named(name) {
            None => Err(format!(
                "{name} has left this cluster: to take part again, move its folder aside, and start it with an empty data folder and --join"
            )),
            Some(member) if member.store != self.config.store => Err(format!(
                "another data dir has taken over the name {name}, at {}: this one is not part of the cluster any more; move it aside, and start with that one or an empty one",
                member.peer
            )),
            Some(member) if member.is_given_up() => Err(format!(
                "{name} was removed from this cluster, and others take its place: to take part again, move its folder aside, and start it with an \
                 empty data folder and --join"
            )),
            Some(member) => Ok(member.id),
        }
    }

    // --- joining ---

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
        let suspicions = &self.suspicions;
        let is_down = |id| suspicions.is_down(id);
        let vote = match self.acceptor.accepted_value() {
            None => admission::Vote::Open,
            Some(_) => admission::Vote::Given,
        };
        let here = (&*current.topology, &*current.extension, current.me);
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
                    self.write_to(member.peer, ControlMessage::Who { nonce, reply_to });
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
    pub(super) fn on_here(&mut self, nonce: u64, store: u64, peer: &str) {
        let Some(current) = &self.current else { return };
        self.admission.on_call_answered(self.now, nonce, store);
        if let Some((request, reason)) = self.admission.on_here(nonce, (store, peer), &current.topology) {
            if request == self.request() {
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
    /// Members that answer and stay, lowest number first.
    fn first_live(&self) -> impl Iterator<Item = MemberId> + '_ {
        let members = self.current.iter().flat_map(|current| &current.topology.members);
        members
            .filter(|member| !member.leaving)
            .map(|member| member.id)
            .filter(|id| self.is_me(*id) || !(self.suspicions.is_down(*id) || self.broken.contains_key(id)))
    }
    /// Looks at what there is to do, and proposes it when its time has come.
    pub(super) fn consider(&mut self, now: Micros) {
        self.watch_adoption();
        self.watch_newcomers(now);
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
    /// Whether this node's own addresses are not those that the topology has.
    pub(super) fn has_moved(&self) -> bool {
        let own = self.current.as_ref().and_then(|current| current.topology.member(current.me));
        own.is_some_and(|member| !self.request().describes(member))
    }
    /// If so it asks for that to be changed, and others too, for they may not reach it where they look for it. All of them
    /// ask the old address first, this node as well: its folder may be a copy.
    fn mention_move(&mut self, now: Micros) {
        if !self.has_moved() {
            return;
        }
        let request = self.request();
        self.on_join(now, request.clone(), false);
        let others: Vec<MemberId> = self.first_live().filter(|id| !self.is_me(*id)).take(2).collect();
        for other in others {
            self.out.say(other, Word::Joining(request.clone()));
        }
        // Those that moved as well are looked for where they are now, and at the address that this node was given.
        self.ask_seed();
        let moved = self.current.iter().flat_map(|current| self.admission.moved(now, &current.topology));
        let moved: Vec<String> =
            moved.filter(|(id, _)| !self.is_me(*id)).map(|(_, address)| address.into()).collect();
        moved.into_iter().for_each(|address| self.ask_at(address));
        // Requests end when they are not repeated.
        self.schedule.look_again_at(now + MOVE_AGAIN);
    }
    /// This node as it introduces itself.
    pub(super) fn request(&self) -> JoinRequest {
        JoinRequest {
            name: self.config.name.clone(),
            store: self.config.store,
            listen: self.config.listen.clone(),
            admin: self.config.admin.clone(),
            peer: self.config.peer.clone(),
            put_back: None,
        }
    }
    /// An operator accepts the loss of data, if there is any to accept.
    pub(super) fn accept_loss(&mut self, now: Micros) {
        let is_at_risk = self.current.as_ref().is_some_and(|current| !current.extension.at_risk.is_empty());
        if is_at_risk || !self.put_back.requested(now).is_empty() {
            self.accepted_loss.note(now, (), |_, _| true);
            self.schedule.look_again(now);
        }
    }
    /// A shard has found a forked journal. It says so until the partition is at risk.
    pub(super) fn on_forked(&mut self, now: Micros, partition: PartitionId, since: Epoch) {
        let Some(Current { topology, extension, .. }) = &self.current else { return };
        if topology.partition(partition).is_some_and(|state| state.since == since)
            && !extension.is_at_risk(partition)
            && !extension.is_forked(partition)
            && let Err(at) = self.forked.binary_search(&partition)
        {
            self.forked.insert(at, partition);
            self.schedule.look_again(now);
        }
    }
    /// Has the shards compare their data if a member could be marked away but for that.
    fn check_away(&mut self, departures: &[Departure]) {
        let Some(Current { topology, .. }) = &self.current else { return };
        let is_possible = |departure: &&Departure| {
            departure.how == Leave::Away
                && !departure.is_under_way(topology)
                && departure.obstacle(topology, |id| self.suspicions.is_down(id)).is_none()
        };
        let member = departures.iter().find(is_possible).map(|it| it.member);
        let candidate = |member| Candidate {
            member,
            incarnation: self.suspicions.incarnation_of(member),
            epoch: topology.epoch,
        };
        self.away.follow(member.map(candidate));
    }
    /// Gathers what is requested and known now.
    fn with_requests<T>(
        &mut self,
        now: Micros,
        judge: impl FnOnce(&Topology, &Requests<'_>) -> T,
    ) -> Option<T> {
        let departures = self.departures.requested(now);
        self.check_away(&departures);
        let current = self.current.as_ref()?;
        self.keyspace_events.keep(|(epoch, _)| *epoch == current.topology.epoch);
        let requests = Requests {
            joins: &self.admission.granted(now, &current.topology),
            departures: &departures,
            assignments: &self.assignments.requested(now),
            keyspaces: &self.keyspaces.requested(now),
            users: &self.users.requested(now),
            keyspace_events: self.keyspace_events.requested(now).pop().map(|(_, classes)| classes),
            reports: &self.reports,
            adopted: &self.adopted(),
            dead_newcomers: &self.joins.dead,
            long_down: &self.suspicions.down_for(now, GIVEN_UP_AFTER),
            extension: &current.extension,
            redundant: self.away.redundant(),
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
            self.suspicions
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
                && requests.keyspace_events.is_none()
                && requests.put_back.is_empty());
            // No other member knows of a change of users, a comparison, an inheritance or a fork, so this node does not wait for its turn.
            let is_own = !requests.users.is_empty()
                || requests.keyspace_events.is_some()
                || requests.redundant.is_some()
                || requests.inheritance.is_some()
                || !requests.forked.is_empty();
            (
                evolution::amount(topology, requests),
                is_requested || topology.members.iter().any(is_awaited),
                is_own,
            )
        });
        let Some((amount, may_change, is_own)) = judged else { return };
        if may_change {
            // Requests end when they are not repeated, and what is in the way of a successor may end at any time.
            self.schedule.look_again_by(now + Micros::from_millis(500));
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
        let voters = current.extension.voters_of(&current.topology);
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
                    self.tell(&Word::Topology { bytes });
                }
            }
        }
    }
    /// A majority listens. What was accepted before may be decided already, so it goes before this node's own value.
    fn on_promised(&mut self, now: Micros, found: Option<Bytes>) {
        let own = self.own_value(now);
        let prefers_own = self.config.sabotage.is(Bug::ProposerPrefersOwn);
        let value = if prefers_own { own.or(found) } else { found.or(own) };
        let Some(current) = &self.current else { return };
        ask(current.topology.epoch, self.proposer.propose(now, value), &mut self.out);
    }
    fn own_value(&mut self, now: Micros) -> Option<Bytes> {
        let (next, mut extension) = self.with_requests(now, evolution::evolve)??;
        extension.ancestors = self.current.as_ref()?.ancestry.continued(self.wall.as_millis());
        Some(encoded(&next, &extension))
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
        let voters = current.extension.voters_of(&current.topology);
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
        let Some((next, _)) = decoded(&proposal.value) else { return };
        if self.current.as_ref().is_some_and(|current| follows(&next, current)) {
            self.proposer.on_round(proposal.ballot.round);
            self.acceptor.on_accept(now, from, proposal, &mut self.durable, &mut self.out);
            self.schedule.look_again(now);
        }
    }

    // --- learning ---

    /// A member has a newer topology: perhaps the very value that this voter has accepted.
    pub(super) fn on_newer(&mut self, header: &Header) {
        let accepted = self.acceptor.accepted_value().filter(|bytes| Control::hash_of(bytes) == header.hash);
        match accepted.cloned() {
            Some(bytes) => self.on_topology(&bytes),
            None => self.fetcher.want(header.epoch, header.member),
        }
    }
    /// A decided topology.
    pub(super) fn on_topology(&mut self, bytes: &Bytes) {
        if let Some((topology, extension)) = decoded(bytes) {
            self.learn(topology, extension);
        }
    }
    pub(super) fn learn(&mut self, topology: Topology, extension: Extension) {
        let bytes = encoded(&topology, &extension);
        let newest = self.learned.as_ref().map(|learned| (&learned.topology, &learned.bytes));
        let newest = newest.or(self.current.as_ref().map(|current| (&current.topology, &current.bytes)));
        let follows = |(newest, own): (&Arc<Topology>, &Bytes)| match topology.lineage == newest.lineage {
            true => {
                let is_forked =
                    ancestry(&topology, &extension, &bytes).contradicts(newest.epoch, Control::hash_of(own));
                // A second cluster must not refill its old copies: they show which branch is the original.
                topology.epoch > newest.epoch
                    && self.conflict_verdict() != Some(Folder::SecondCluster)
                    && (!is_forked || self.config.sabotage.is(Bug::ForkedTopologyAdopted))
            }
            // Only the members that `kvorum recover` has kept change over.
            false => {
                self.number_in(&topology).is_ok() && self.is_succeeded_by(newest, (&topology, &extension))
            }
        };
        if !newest.is_none_or(follows) {
            return;
        }
        let known = self.learned.as_ref().map(|learned| learned.me);
        let known = known.or(self.current.as_ref().map(|current| current.me));
        let me = match self.number_in(&topology) {
            Ok(me) if known.is_none_or(|known| known == me) => me,
            // The cluster took it for a new node, but its folder holds old data: deleted keys would come back.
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
        let (topology, extension) = (Arc::new(topology), Arc::new(extension));
        self.learned = Some(Learned { topology, extension, bytes, me, version });
        self.arrivals.learned_at.get_or_insert(self.now);
    }
    /// Whether a topology of another lineage was recovered from this node's. If `recover` was run on several survivors, the
    /// topologies have a common ancestor, and those that have not begun to serve give way to the latest.
    fn is_succeeded_by(&self, own: &Topology, (other, extension): (&Topology, &Extension)) -> bool {
        let ancestors = self.current.iter().filter(|current| !current.extension.merging.is_empty());
        let mut ancestors = ancestors.flat_map(|current| &current.extension.former_lineages);
        extension.former_lineages.contains(&own.lineage)
            || (ancestors.any(|lineage| extension.former_lineages.contains(lineage))
                && (other.epoch, other.lineage) > (own.epoch, own.lineage))
    }
    /// This node is a member no more. One that has handed over all that it held keeps that in mind, so that its next start
    /// says so at once. The data of any other may be all that is left one day.
    fn leave(&mut self, topology: &Topology, reason: String) {
        let has_handed_over = self.current.as_ref().is_some_and(|Current { topology, me, .. }| {
            let is_leaving = topology.member(*me).is_some_and(|member| member.leaving && !member.refilling);
            let keeps = |(id, state): (PartitionId, &PartitionState)| {
                let is_told = || self.reports.has_own(Subject::HandedOver(id), state.since);
                holds(state, *me) || (state.releasing.contains(me) && !is_told())
            };
            is_leaving && !evolution::partitions(topology).any(keeps)
        });
        if !has_handed_over {
            return self.refuse(self.explain_call_off(reason));
        }
        let mut bytes = Vec::new();
        topology.encode(&mut bytes);
        self.durable.keep(SLOT_TOPOLOGY, bytes.into());
        self.refused = Some(reason);
        self.out.notice(Notice::Left);
    }
    /// A topology is durable: it is in force here from now on.
    pub(super) fn adopt(&mut self, now: Micros, learned: Learned) {
        let Learned { topology, extension, bytes, me, .. } = learned;
        self.arrivals.learned_at = None;
        let before = self.current.take();
        let is_refilling = |topology: &Topology| topology.member(me).is_some_and(|member| member.refilling);
        let (is_away, is_void) =
            topology.member(me).map_or((false, false), |member| (member.away, member.void > Epoch(0)));
        let was_refilling = before.as_ref().is_some_and(|before| is_refilling(&before.topology));
        let ancestry = ancestry(&topology, &extension, &bytes);
        self.out.trace.set_node(u32::from(me.0));
        let ([e0, e1], [h0, h1]) = (split(topology.epoch.0), split(ancestry.hash));
        self.event(now, Kind::TopologyAdopted, &[e0, e1, h0, h1]);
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
        self.inheritance.take_if(|inheritance| !inheritance.is_open(&extension));
        let at_risk_before = before.as_ref().map_or(0, |before| before.extension.at_risk.len());
        match extension.at_risk.len() {
            count if count > at_risk_before => self.out.notice(Notice::AtRisk(count as u32)),
            0 if at_risk_before > 0 => self.out.notice(Notice::LossAccepted),
            _ => {}
        }
        let is_put_back = extension.put_back.iter().any(|noted| noted.member == me);
        let is_put_back =
            is_put_back && (extension.is_put_back(&topology, me) || self.folder.put_back().is_some());
        if is_refilling(&topology) && !was_refilling && !is_put_back {
            self.out.notice(match () {
                () if is_away => Notice::WasAway,
                () if is_void => Notice::DataDamaged,
                () => Notice::StoreLost,
            });
        }
        if before.as_ref().is_some_and(|before| before.extension.protocol < extension.protocol) {
            self.out.notice(Notice::ProtocolRaised(extension.protocol));
            self.admission.on_protocol_raised(&topology);
        }
        self.gate.follow(now, &topology, &extension, me);
        self.suspicions.follow(&topology, me);
        self.prober.follow(&self.suspicions);
        let suspicions = &self.suspicions;
        self.clocks.follow(|id| suspicions.members().any(|member| member == id));
        self.round_trips.follow(|id| suspicions.members().any(|member| member == id));
        self.broken.retain(|id, _| topology.member(*id).is_some());
        self.acceptor.follow(topology.epoch);
        self.proposer.reset();
        self.reports.follow(&topology, me);
        self.departures.keep(|departure| {
            topology.member(departure.member).is_some() && !departure.is_under_way(&topology)
        });
        self.assignments.keep(|assignment| {
            topology.member(assignment.member).is_some() && !assignment.is_done(&topology)
        });
        let is_fenced = before.as_ref().is_some_and(|it| it.topology.epoch < fence::epoch(&topology));
        self.keyspaces.keep(|request| !is_fenced && !request.is_done(&topology, &extension));
        self.users.keep(|request| request.is_open(&topology));
        self.put_back.keep(|(member, start)| {
            topology.member(*member).is_some() && !extension.knows_put_back(*member, *start)
        });
        let is_open = !extension.at_risk.is_empty() || !self.put_back.requested(now).is_empty();
        self.accepted_loss.keep(|()| is_open);
        self.folder.follow(now, &topology, &extension, me);
        if before.is_some() {
            self.folder.on_written();
            if !is_open {
                self.folder.set_misled(now, self.config.store, false);
            }
        }
        self.join_at = None;
        self.schedule = Schedule::default();
        self.schedule.look_again(now);
        self.current = Some(Current { topology, extension, bytes, ancestry, me });
    }
    /// Tells everybody that a newer topology is in force, and those that it lets in what it is.
    pub(super) fn announce(&mut self) {
        let Some(current) = &self.current else { return };
        let mut granted = self.admission.follow(&current.topology);
        // A node that moved has asked itself too.
        granted.retain(|request| request.store != self.config.store);
        granted.into_iter().for_each(|request| self.welcome(request.peer));
        self.tell(&Word::Gossip);
    }
    pub(super) fn on_fetch(&mut self, from: MemberId, have: Epoch) {
        if let Some(current) = self.current.as_ref().filter(|current| current.topology.epoch > have) {
            self.out.say(from, Word::Topology { bytes: current.bytes.clone() });
        }
    }
    pub(super) fn fetch(&mut self, now: Micros) {
        let Some(current) = &self.current else { return };
        let live =
            || self.suspicions.members().filter(|id| !self.suspicions.is_down(*id)).collect::<Vec<_>>();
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
}

/// Asks voters about the topology after `epoch`.
fn ask(epoch: Epoch, questions: impl Iterator<Item = (MemberId, Question<Bytes>)>, out: &mut Outbox) {
    for (voter, question) in questions {
        let word = match question {
            Question::Prepare(ballot) => Word::Prepare { epoch, ballot },
            Question::Accept(Proposal { ballot, value, .. }) => Word::Accept { epoch, ballot, bytes: value },
        };
        out.say(voter, word);
    }
}

pub(super) fn encoded(topology: &Topology, extension: &Extension) -> Bytes {
    let mut bytes = Vec::new();
    topology.encode_extended(extension, &mut bytes);
    bytes.into()
}

/// The place of a topology with those bytes in its history.
pub(super) fn ancestry(topology: &Topology, extension: &Extension, bytes: &[u8]) -> Ancestry {
    Ancestry { epoch: topology.epoch, hash: Control::hash_of(bytes), ancestors: extension.ancestors.clone() }
}

fn decoded(bytes: &[u8]) -> Option<(Topology, Extension)> {
    let mut r = Reader::new(bytes);
    let decided = Topology::decode_extended(&mut r).ok()?;
    r.finish().ok()?;
    Some(decided)
}
