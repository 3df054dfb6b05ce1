//! Decides whether a node that asks to join may have the name that it asks for.
//!
//! A node under a known name with another data dir is either a member that lost its store or a stranger that chose a
//! taken name. A node with a member's data dir at another address is either that member, moved, or a copy of its
//! folder. Each is let in only if nobody with the old store answers at the member's address, which is asked first.
//!
//! A new folder is let in only while it answers at the address that it advertises: quorums count on it from the first moment.
//! That answer also has its zone, so that its share is placed right at once. The request itself cannot carry it, for the node
//! does not know which protocol the members speak.

use super::evolution::MEMBER_COUNT_MAX;
use crate::base::VecMap;
use crate::base::{Bug, MemberId, Micros, Random, Sabotage};
use crate::message::JoinRequest;
use crate::ring::{Member, Topology};
use alloc::{format, string::String, vec::Vec};

/// A request that is not repeated for so long is over.
const FORGOTTEN: Micros = Micros::from_millis(3_000);
/// How long the holder of a name may take to answer before a Down one is given up.
const HOLDER: Micros = Micros::from_millis(1_500);
/// How long an answer at a node's own address counts, and how long the first one may take before an operator is told.
const ANSWERED: Micros = Micros::from_millis(3_000);
/// Most requests at a time.
const PENDING_COUNT_MAX: usize = 64;
/// Longest name and address.
pub(super) const TEXT_BYTES_MAX: usize = 256;

/// Requests to join, by name.
#[derive(Debug, Clone)]
pub(crate) struct Admission {
    random: Random,
    sabotage: Sabotage,
    pending: VecMap<String, Pending>,
}

#[derive(Debug, Clone)]
struct Pending {
    request: JoinRequest,
    first_at: Micros,
    last_at: Micros,
    nonce: u64,
    /// Nobody with the member's store is at its address, or only the one that asks.
    is_gone: bool,
    /// The nonce of the calls to its own address. A member that has moved is not called: it owns its keys anyway.
    call_nonce: Option<u64>,
    /// When it last answered such a call.
    answered_at: Option<Micros>,
    /// It kept asking, and did not answer in time.
    is_unreached: bool,
    /// The zone that it has named in its answer.
    zone: String,
}

/// A request that may be granted now.
#[derive(Debug, Clone)]
pub(crate) struct Join {
    pub request: JoinRequest,
    /// The zone of the node, if it becomes a new member.
    pub zone: String,
}

/// A question to the address of a node that asks to join.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    pub nonce: u64,
    /// The time for the earlier ones has just run out.
    pub is_newly_unreached: bool,
}

/// Whether this node, as a voter, has accepted a topology newer than that in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vote {
    /// It has not.
    Open,
    /// It has, so that there may be a newer one.
    Given,
}

/// What to do about a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// It is a member as it stands: send it the topology.
    Welcome,
    /// It waits for a decision.
    Wait,
    /// It waits for word from the address of the name's holder: ask there, under this nonce.
    Ask(u64),
    /// Never: say why.
    Refuse(String),
}

impl Admission {
    pub fn new(random: Random, sabotage: Sabotage) -> Admission {
        Admission { random, sabotage, pending: VecMap::new() }
    }
    /// Somebody asks, perhaps again.
    pub fn on_join(
        &mut self,
        now: Micros,
        request: JoinRequest,
        (topology, me): (&Topology, MemberId),
        vote: Vote,
        is_down: impl Fn(MemberId) -> bool,
    ) -> Answer {
        let texts = [&request.name, &request.listen, &request.admin, &request.peer];
        if request.name.is_empty() || texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            return Answer::Refuse(format!("names and addresses have 1 to {TEXT_BYTES_MAX} bytes"));
        }
        let holder = topology.member_named(&request.name);
        match holder {
            Some(member) if request.describes(member) => return Answer::Welcome,
            Some(member) if member.store == request.store => {}
            Some(member) if member.id == me => return Answer::Refuse(taken(member)),
            Some(member) if vote == Vote::Open && is_frozen(&topology.voters(), member.id, me) => {
                return Answer::Refuse(frozen(member));
            }
            Some(_) => {}
            None if topology.members.len() >= MEMBER_COUNT_MAX || topology.next_member == u16::MAX => {
                return Answer::Refuse(format!(
                    "the cluster has {} members, the most it can have",
                    topology.members.len()
                ));
            }
            None => {}
        }
        let name = request.name.clone();
        let is_new_folder = holder.is_none_or(|member| member.store != request.store);
        if !self.note(now, request, is_new_folder) {
            return Answer::Wait;
        }
        let (Some(member), Some(pending)) = (holder, self.pending.get_mut(&name)) else {
            return Answer::Wait;
        };
        // An address has one process: who asks from the member's own has the right to it. A member that moved speaks from
        // its new address, so that it need not be Down for its old one to be silent.
        let is_moving = member.store == pending.request.store;
        let is_silent = now.since(pending.first_at) >= HOLDER && (is_moving || is_down(member.id));
        if is_silent || (is_moving && member.peer == pending.request.peer) {
            pending.is_gone = true;
        }
        if pending.is_gone { Answer::Wait } else { Answer::Ask(pending.nonce) }
    }
    /// Notes a request; false if there is no room or an earlier one under the same name is still alive.
    fn note(&mut self, now: Micros, request: JoinRequest, is_new_folder: bool) -> bool {
        self.expire(now);
        if let Some(pending) = self.pending.get_mut(&request.name) {
            if (pending.request.store, &pending.request.peer) != (request.store, &request.peer) {
                return false;
            }
            pending.request = request;
            pending.last_at = now;
            return true;
        }
        if self.pending.len() >= PENDING_COUNT_MAX {
            return false;
        }
        let nonce = self.random.next_u64();
        let name = request.name.clone();
        let call_nonce = (is_new_folder && !self.sabotage.is(Bug::UnreachedJoinerAdmitted))
            .then(|| self.random.next_u64());
        let pending = Pending {
            request,
            first_at: now,
            last_at: now,
            nonce,
            is_gone: false,
            call_nonce,
            answered_at: None,
            is_unreached: false,
            zone: String::new(),
        };
        self.pending.insert(name, pending);
        true
    }
    /// The call that a request needs, if it waits. Each repetition gets one, because a node may wait long for a move to end.
    pub fn call(&mut self, now: Micros, request: &JoinRequest) -> Option<Call> {
        let pending = self.pending.get_mut(&request.name).filter(|pending| pending.request == *request)?;
        let nonce = pending.call_nonce?;
        let is_newly_unreached =
            !pending.is_unreached && now.since(pending.answered_at.unwrap_or(pending.first_at)) > ANSWERED;
        pending.is_unreached |= is_newly_unreached;
        Some(Call { nonce, is_newly_unreached })
    }
    /// The node with this store answers. Another node at the address that was called does not count.
    pub fn on_call_answered(&mut self, now: Micros, nonce: u64, store: u64, zone: &str) {
        for (_, pending) in self.pending.iter_mut() {
            if (pending.call_nonce, pending.request.store) == (Some(nonce), store) {
                (pending.answered_at, pending.is_unreached) = (Some(now), false);
                pending.zone = if zone.len() <= TEXT_BYTES_MAX { zone.into() } else { String::new() };
            }
        }
    }
    /// A member speaks. Another folder that has asked from its address runs there no longer.
    pub fn on_member_heard(&mut self, member: &Member) {
        self.pending.retain(|name, Pending { request, is_gone, .. }| {
            !(*is_gone
                && *name == member.name
                && request.store != member.store
                && request.peer == member.peer)
        });
    }
    /// The names and addresses of the nodes that wait because they do not answer there.
    pub fn unreached(&self, now: Micros) -> Vec<(String, String)> {
        let waiting = self
            .pending
            .values()
            .filter(|pending| pending.is_unreached && now.since(pending.last_at) <= FORGOTTEN);
        waiting.map(|Pending { request, .. }| (request.name.clone(), request.peer.clone())).collect()
    }
    /// Somebody at the address of a name's holder says which store it has, and where it believes to be. Returns the
    /// request that is refused by that.
    pub fn on_here(
        &mut self,
        nonce: u64,
        (store, peer): (u64, &str),
        topology: &Topology,
    ) -> Option<(JoinRequest, String)> {
        let (name, pending) = self.pending.iter_mut().find(|(_, pending)| pending.nonce == nonce)?;
        let member = topology.member_named(name)?;
        let request = &pending.request;
        if store == request.store && (store != member.store || peer == request.peer) {
            // The newcomer sits where the holder sat: an address has one process.
            pending.is_gone = true;
            return None;
        }
        // One that silence has let in already stays so: others may have decided by it.
        if store != member.store || pending.is_gone {
            return None;
        }
        let name = name.clone();
        let Pending { request, .. } = self.pending.remove(&name)?;
        let reason = if request.store == store { copied(member, &request) } else { taken(member) };
        Some((request, reason))
    }
    fn expire(&mut self, now: Micros) {
        self.pending.retain(|_, pending| now.since(pending.last_at) <= FORGOTTEN);
    }
    /// Requests that may be granted now.
    pub fn granted(&mut self, now: Micros, topology: &Topology) -> Vec<Join> {
        self.expire(now);
        let is_granted = |pending: &&Pending| match topology.member_named(&pending.request.name) {
            Some(_) => pending.is_gone,
            None => true,
        };
        let answers = |pending: &&Pending| {
            pending.call_nonce.is_none() || pending.answered_at.is_some_and(|at| now.since(at) <= ANSWERED)
        };
        self.pending
            .values()
            .filter(is_granted)
            .filter(answers)
            .map(|pending| Join { request: pending.request.clone(), zone: pending.zone.clone() })
            .collect()
    }
    /// Members that speak from another address than the topology has, with that address: nobody else with their store answers
    /// at the old one.
    pub fn moved<'a>(
        &'a self,
        now: Micros,
        topology: &'a Topology,
    ) -> impl Iterator<Item = (MemberId, &'a str)> {
        let is_gone = move |pending: &&Pending| pending.is_gone && now.since(pending.last_at) <= FORGOTTEN;
        self.pending.values().filter(is_gone).filter_map(|Pending { request, .. }| {
            let member = topology.member_named(&request.name)?;
            let has_moved = member.store == request.store && member.peer != request.peer;
            has_moved.then_some((member.id, request.peer.as_str()))
        })
    }
    /// Members that seem to have lost their folders: they do not answer, and a new folder asks to join under their name. Sorted.
    pub fn emptied(&self, now: Micros, topology: &Topology) -> Vec<MemberId> {
        if self.pending.is_empty() {
            return Vec::new();
        }
        let is_emptied = |member: &&Member| {
            self.pending.get(&member.name).is_some_and(|pending| {
                pending.is_gone
                    && pending.request.store != member.store
                    && now.since(pending.last_at) <= FORGOTTEN
            })
        };
        topology.members.iter().filter(is_emptied).map(|member| member.id).collect()
    }
    /// Requests that a new topology has granted; they are over.
    pub fn follow(&mut self, topology: &Topology) -> Vec<JoinRequest> {
        let is_in = |request: &JoinRequest| {
            topology.member_named(&request.name).is_some_and(|member| request.describes(member))
        };
        let granted: Vec<JoinRequest> =
            self.pending.values().map(|pending| pending.request.clone()).filter(is_in).collect();
        self.pending.retain(|_, pending| !is_in(&pending.request));
        granted
    }

    /// Drops the requests of folders that are not in the topology, because their nodes may lack the protocol
    /// that it has raised. Those that still get a connection ask again, and are called under a new nonce.
    pub fn on_protocol_raised(&mut self, topology: &Topology) {
        let is_member = |store| topology.members.iter().any(|member| member.store == store);
        self.pending.retain(|_, pending| is_member(pending.request.store));
    }

    /// Names that wait.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.pending.keys().map(String::as_str)
    }
}

fn taken(member: &Member) -> String {
    format!(
        "the name {} is taken by the member at {}, which answers with another data dir: choose another name, or stop that node first",
        member.name, member.peer
    )
}

fn copied(member: &Member, copy: &JoinRequest) -> String {
    format!(
        "the node at {} runs on a copy of {}'s data folder, and {} is alive at {}: to move it, stop it there first; to have one more node, start that one with a --name and an empty --data folder of its own",
        copy.peer, member.name, member.name, member.peer
    )
}

/// Whether nobody but this node can still vote when `lost` has forgotten everything, and that is no majority. Only the
/// last voter knows for sure: whatever was decided needed its vote.
fn is_frozen(voters: &[MemberId], lost: MemberId, me: MemberId) -> bool {
    let whole = voters.iter().filter(|id| **id != lost);
    voters.len() == 2 && whole.eq([&me])
}

fn frozen(lost: &Member) -> String {
    format!(
        "{} lost its data dir, and with it the majority of the 2 voters that decide who is a member: membership cannot change any more; stop the nodes, and run `kvorum recover` on one that holds the data",
        lost.name
    )
}
