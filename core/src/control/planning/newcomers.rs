//! Follows a new node from its request until it owns a partition: notes whether it is reached, and calls its
//! join off if it dies.
//!
//! A member is a *newcomer* until it owns its first partition. It is no fallback, and each write that it
//! holds also had a quorum of the old owners. So the cluster can go on without it. Its folder is left as it
//! is.

use super::evolution::{Requests, lose_data};
use crate::base::{Bug, MemberId, Micros, VecMap};
use crate::control::consensus::decided::Current;
use crate::control::detection::suspicions::Suspicions;
use crate::control::outbox::Outbox;
use crate::control::output::Notice;
use crate::ring::{Liveness, Member, Topology};
use alloc::{format, string::String, vec::Vec};

/// A join is called off when its newcomer has been down for so many seconds.
pub const CALL_OFF_SECONDS: u64 = 10;
/// A node that asks to join counts as not called when no member has reached it for so long.
const CALLED_WITHIN: Micros = Micros::from_secs(2);

/// What this node has seen of joins, in this life.
#[derive(Debug, Clone, Default)]
pub(crate) struct Joins {
    /// When a member last reached this node at its address.
    called_at: Option<Micros>,
    /// Newcomers that are down, and since when.
    down_since: VecMap<MemberId, Micros>,
    /// The newcomers that have been down for [`CALL_OFF_SECONDS`].
    dead: Vec<MemberId>,
}

impl Joins {
    /// Notes that a member has reached this node at its address.
    pub fn on_called(&mut self, now: Micros) {
        self.called_at = Some(now);
    }

    /// Whether no member has reached this node at its address lately.
    pub fn is_uncalled(&self, now: Micros) -> bool {
        self.called_at.is_none_or(|at| now.since(at) > CALLED_WITHIN)
    }

    /// The newcomers that have been down long enough for their join to be called off.
    pub fn dead(&self) -> &[MemberId] {
        &self.dead
    }

    /// Notes which newcomers are down. Returns whether [`Joins::dead`] has changed.
    pub fn watch(&mut self, now: Micros, current: &Current, suspicions: &Suspicions) -> bool {
        let Current { topology, .. } = current;
        // A lone member finds no second reporter if all its newcomers die.
        let is_alone = topology.members.len() == topology.newcomers.len() + 1;
        let is_down = |id: &MemberId| {
            suspicions.is_down(*id) || (is_alone && suspicions.liveness_of(now, *id) != Liveness::Up)
        };
        let mut down: Vec<MemberId> = topology.newcomers.iter().copied().filter(is_down).collect();
        let since = &mut self.down_since;
        since.retain(|id, _| down.contains(id));
        down.retain(|id| now.since(*since.entry(*id).or_insert(now)) >= Micros::from_secs(CALL_OFF_SECONDS));
        let has_changed = down != self.dead;
        self.dead = down;
        has_changed
    }

    /// Tells the operator of the dead newcomers that `topology` has and `next` no longer has.
    pub fn report_called_off(&self, topology: &Topology, next: &Topology, out: &mut Outbox) {
        for member in &topology.members {
            if self.down_since.contains_key(&member.id) && next.member(member.id).is_none() {
                out.notice(Notice::JoinCalledOff(member.name.clone()));
            }
        }
    }
}

/// Adds the likely cause to the reason why this node is no member any more, if it was a newcomer.
pub(crate) fn explain_call_off(current: Option<&Current>, reason: String) -> String {
    match current.is_some_and(|current| current.topology.newcomers.contains(&current.me)) {
        true => format!(
            "{reason} (it was still joining, and a join is called off when the node is down for {CALL_OFF_SECONDS} s)"
        ),
        false => reason,
    }
}

impl Requests<'_> {
    /// The dead newcomers that hold up a move, if the others can do without them.
    pub(super) fn called_off(&self, topology: &Topology) -> Vec<MemberId> {
        let holds_up = |id: &MemberId| topology.is_gaining(*id) && !topology.is_owner(*id);
        let dead = self.dead_newcomers.iter().copied().filter(holds_up);
        dead.filter(|_| self.can_spare_newcomers(topology) && !self.sabotage.is(Bug::JoinNeverCalledOff))
            .collect()
    }

    /// A newcomer may have the last copy of a write if W other members are missing. And without it, a member
    /// that is leaving may leave fewer copies than its operator has agreed to. In both cases an operator
    /// decides.
    fn can_spare_newcomers(&self, topology: &Topology) -> bool {
        let others = || topology.members.iter().filter(|member| !topology.newcomers.contains(&member.id));
        let missing = others().filter(|member| member.refilling || self.is_down(member.id)).count();
        topology.keyspaces.iter().all(|keyspace| missing < usize::from(keyspace.w))
            && topology.partitions.iter().all(|state| missing < state.owners.len())
            && others().all(|member| !member.leaving)
            && topology.at_risk.is_empty()
            && topology.merging.is_empty()
            && self.put_back.is_empty()
    }

    /// The newcomers of `next`, which follows `topology`. On a ring a member may get no partition at all. Its join
    /// is then complete.
    pub(super) fn next_newcomers(&self, next: &Topology, topology: &Topology) -> Vec<MemberId> {
        let is_new = |id: &MemberId| topology.member(*id).is_none() || topology.newcomers.contains(id);
        let is_joining = |it: &&Member| !next.is_owner(it.id) && (it.leaving || next.is_gaining(it.id));
        next.members.iter().filter(|it| is_new(&it.id)).filter(is_joining).map(|member| member.id).collect()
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
