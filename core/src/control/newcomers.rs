//! Follows a new node from its request until it owns a partition: calls it at its address, and calls its join off if it dies.
//!
//! A member is a *newcomer* until it owns its first partition. It is no fallback, and each write that it holds also had a
//! quorum of the old owners. So the cluster can go on without it. Its folder is left as it is.

use super::evolution::{Requests, lose_data};
use super::{Control, Current, Notice};
use crate::base::{Bug, MemberId, Micros, VecMap};
use crate::message::{ControlMessage, JoinRequest};
use crate::ring::{Liveness, Member, Topology};
use alloc::{format, string::String, vec::Vec};

/// A join is called off when its newcomer has been down for so many seconds.
pub const CALL_OFF_SECONDS: u64 = 10;
/// A node that asks to join counts as not called when no member has reached it for so long.
const CALLED_WITHIN: Micros = Micros::from_secs(2);

/// What this node has seen of joins, in this life.
#[derive(Debug, Clone, Default)]
pub(super) struct Joins {
    /// When a member last reached this node at its address.
    pub called_at: Option<Micros>,
    /// Newcomers that are down, and since when.
    down_since: VecMap<MemberId, Micros>,
    /// Those of them whose time is over.
    pub dead: Vec<MemberId>,
}

impl Control {
    /// Whether this node asks to join, and no member has reached it at its address lately.
    pub fn is_uncalled(&self) -> bool {
        self.join_at.is_some()
            && self.learned.is_none()
            && self.joins.called_at.is_none_or(|at| self.now.since(at) > CALLED_WITHIN)
    }
    /// Asks for the name and the store behind the address of a node that waits to be admitted.
    pub(super) fn call_back(&mut self, now: Micros, request: &JoinRequest) {
        let Some(call) = self.admission.call(now, request) else { return };
        let JoinRequest { name, peer, .. } = request;
        if call.is_newly_unreached {
            self.out.notice(Notice::JoinerUnreached { name: name.clone(), peer: peer.clone() });
        }
        self.write_to(
            peer.clone(),
            ControlMessage::Who { nonce: call.nonce, reply_to: self.config.peer.clone() },
        );
    }
    /// Notes which newcomers are down, and looks at what there is to decide when the time of one is over.
    pub(super) fn watch_newcomers(&mut self, now: Micros) {
        let Some(Current { topology, extension, .. }) = &self.current else { return };
        // A lone member finds no second reporter if all its newcomers die.
        let is_alone = topology.members.len() == extension.newcomers.len() + 1;
        let is_down = |id: &MemberId| {
            self.suspicions.is_down(*id)
                || (is_alone && self.suspicions.liveness_of(now, *id) != Liveness::Up)
        };
        let mut down: Vec<MemberId> = extension.newcomers.iter().copied().filter(is_down).collect();
        let since = &mut self.joins.down_since;
        since.retain(|id, _| down.contains(id));
        down.retain(|id| now.since(*since.entry(*id).or_insert(now)) >= Micros::from_secs(CALL_OFF_SECONDS));
        if down != self.joins.dead {
            self.joins.dead = down;
            self.schedule.look_again(now);
        }
    }
    /// Tells the operator of the dead newcomers that `next` no longer has.
    pub(super) fn note_called_off(&mut self, next: &Topology) {
        let members = self.current.iter().flat_map(|current| &current.topology.members);
        for member in members.filter(|member| {
            self.joins.down_since.contains_key(&member.id) && next.member(member.id).is_none()
        }) {
            self.out.notice(Notice::JoinCalledOff(member.name.clone()));
        }
    }
    /// Adds the likely cause to the reason why this node is no member any more, if it was a newcomer.
    pub(super) fn explain_call_off(&self, reason: String) -> String {
        match self.current.as_ref().is_some_and(|current| current.extension.newcomers.contains(&current.me)) {
            true => format!(
                "{reason} (it was still joining, and a join is called off when the node is down for {CALL_OFF_SECONDS} s)"
            ),
            false => reason,
        }
    }
}

impl Requests<'_> {
    /// The dead newcomers that hold up a move, if the others can do without them.
    pub(super) fn called_off(&self, topology: &Topology) -> Vec<MemberId> {
        let holds_up = |id: &MemberId| topology.is_receiving(*id) && !topology.is_owner(*id);
        let dead = self.dead_newcomers.iter().copied().filter(holds_up);
        dead.filter(|_| self.can_spare_newcomers(topology) && !self.sabotage.is(Bug::JoinNeverCalledOff))
            .collect()
    }
    /// A newcomer may have the last copy of a write if W other members are missing. And without it, a member that is leaving
    /// may leave fewer copies than its operator has agreed to. In both cases an operator decides.
    fn can_spare_newcomers(&self, topology: &Topology) -> bool {
        let others =
            || topology.members.iter().filter(|member| !self.extension.newcomers.contains(&member.id));
        let missing = others().filter(|member| member.refilling || self.is_down(member.id)).count();
        topology.keyspaces.iter().all(|keyspace| missing < usize::from(keyspace.w))
            && topology.partitions.iter().all(|state| missing < state.owners.len())
            && others().all(|member| !member.leaving)
            && self.extension.at_risk.is_empty()
            && self.extension.merging.is_empty()
            && self.put_back.is_empty()
    }
    /// The newcomers of `next`, which follows `topology`.
    pub(super) fn next_newcomers(&self, next: &Topology, topology: &Topology) -> Vec<MemberId> {
        let is_new = |id: &MemberId| topology.member(*id).is_none() || self.extension.newcomers.contains(id);
        next.members.iter().map(|member| member.id).filter(|id| is_new(id) && !next.is_owner(*id)).collect()
    }
}

/// Gives up the dead newcomers, as `kvorum node remove` does. Returns whether there are any.
pub(super) fn call_off(next: &mut Topology, topology: &Topology, requests: &Requests<'_>) -> bool {
    let mut dead = requests.called_off(next);
    // One that this decision takes back, with another folder or address, is alive.
    dead.retain(|id| next.member(*id) == topology.member(*id));
    for Member { leaving, .. } in next.members.iter_mut().filter(|member| dead.contains(&member.id)) {
        *leaving = true;
    }
    dead.iter().for_each(|id| lose_data(next, *id));
    !dead.is_empty()
}
