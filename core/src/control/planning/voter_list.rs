//! Chooses the members that vote on the next topology. They come from the zones in turn, so that a lost zone takes few of them.
//!
//! Each epoch has a register of its own, so one decision may replace any number of voters.

use super::evolution::Requests;
use crate::base::{MemberId, Order};
use crate::ring::{Member, Topology, VOTER_COUNT_MAX};
use alloc::vec::Vec;

/// The voters for a topology, sorted.
pub(crate) fn choose(topology: &Topology, newcomers: &[MemberId]) -> Vec<MemberId> {
    first_of(candidates(topology, newcomers), topology, newcomers)
}

/// The members that may vote: the oldest of each zone, then the second oldest, and so on. One without a zone is a zone of its own.
fn candidates(topology: &Topology, newcomers: &[MemberId]) -> Vec<MemberId> {
    let may_vote = |member: &&Member| !member.refilling && !member.leaving && !newcomers.contains(&member.id);
    let members: Vec<&Member> = topology.members.iter().filter(may_vote).collect();
    let turn = |(index, member): (usize, &&Member)| {
        let older =
            members[..index].iter().filter(|older| !member.zone.is_empty() && older.zone == member.zone);
        (older.count(), member.id)
    };
    let mut turns: Vec<(usize, MemberId)> = members.iter().enumerate().map(turn).collect();
    turns.order();
    turns.into_iter().map(|(_, id)| id).collect()
}

/// Half of an even number decides nothing. So a member that leaves then votes too, as long as it owns anything, or else one
/// newcomer. The others are a majority without it. More newcomers could block their own removal.
fn first_of(mut candidates: Vec<MemberId>, topology: &Topology, newcomers: &[MemberId]) -> Vec<MemberId> {
    candidates.truncate(VOTER_COUNT_MAX);
    if candidates.len().is_multiple_of(2) {
        let leaving = topology.members.iter().filter(|member| member.leaving && !member.refilling);
        let leaver = leaving.map(|member| member.id).find(|id| topology.is_owner(*id));
        let stays =
            |id: &MemberId| topology.member(*id).is_some_and(|member| !member.refilling && !member.leaving);
        candidates.extend(leaver.or_else(|| newcomers.iter().copied().find(stays)));
    }
    candidates.order();
    candidates
}

impl Requests<'_> {
    /// The voters to decide together with `next`. If too many of the usual ones are down, members that are up go first.
    pub(super) fn next_voters(&self, next: &Topology) -> Vec<MemberId> {
        let newcomers = &next.newcomers;
        let usual = choose(next, newcomers);
        if self.can_decide(&usual) {
            return usual;
        }
        let (down, up): (Vec<_>, Vec<_>) =
            candidates(next, newcomers).into_iter().partition(|id| self.is_down(*id));
        first_of([up, down].concat(), next, newcomers)
    }
    /// Whether the usual voters were passed over, and enough of them are back.
    pub(super) fn changes_voters(&self, topology: &Topology) -> bool {
        let (decided, usual) = (&topology.voters, choose(topology, &topology.newcomers));
        !decided.is_empty() && *decided != usual && self.can_decide(&usual)
    }
    fn can_decide(&self, voters: &[MemberId]) -> bool {
        voters.iter().filter(|voter| !self.is_down(**voter)).count() * 2 > voters.len()
    }
}
