//! Who decides the value of a register: a majority of its voters, and while a partition moves one of its owners to be as
//! well.

use crate::base::{MemberId, Members, PartitionId};
use crate::ring::View;

/// The voters of a register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Electorate {
    /// A majority of them has to agree.
    voters: Members,
    /// While a partition moves, so has a majority of its owners to be. Otherwise empty.
    next: Members,
    /// They are asked, so that they hold what is decided, but their word does not count: their store was lost.
    mute: Members,
    /// The owners to be are still learners: they are sent what is proposed, and `voters` decide alone.
    is_learning: bool,
}

impl Electorate {
    /// One set of voters.
    pub fn new(voters: impl IntoIterator<Item = MemberId>) -> Electorate {
        Electorate {
            voters: voters.into_iter().collect(),
            next: Members::new(),
            mute: Members::new(),
            is_learning: false,
        }
    }
    /// Those who decide about the keys of a partition. `None` if the view has no such partition.
    pub fn of_partition(view: &View, partition: PartitionId) -> Option<Electorate> {
        let state = view.partition(partition)?;
        let mut electorate = Electorate::new([]);
        for (members, set) in [(&state.owners, &mut electorate.voters), (&state.next, &mut electorate.next)] {
            for &id in members {
                set.push(id);
                if view.topology.member(id).is_none_or(|member| member.refilling) {
                    electorate.mute.push(id);
                }
            }
        }
        Some(electorate)
    }

    /// Those who decide the steps of a partition's journals. `None` if the view has no such partition.
    pub fn of_journals(view: &View, partition: PartitionId) -> Option<Electorate> {
        let mut electorate = Electorate::of_partition(view, partition)?;
        electorate.is_learning = view.topology.is_learning && !electorate.next.is_empty();
        Some(electorate)
    }

    /// All of them but the learners, each once.
    pub fn voting_members(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.members().filter(|member| !self.is_learner(*member))
    }

    fn is_learner(&self, member: MemberId) -> bool {
        self.is_learning && !self.voters.contains(&member)
    }

    /// All of them, each once.
    pub fn members(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.voters.iter().chain(self.next.iter().filter(|member| !self.voters.contains(member))).copied()
    }
    /// Whether it is asked.
    pub fn contains(&self, member: MemberId) -> bool {
        self.voters.contains(&member) || self.next.contains(&member)
    }
    /// Whether its answers count.
    pub fn counts(&self, member: MemberId) -> bool {
        !self.mute.contains(&member) && !self.is_learner(member)
    }
    /// Whether those who agree decide.
    #[inline]
    pub fn is_decided(&self, agrees: impl Fn(MemberId) -> bool) -> bool {
        let (votes, needed) = self.within_reach(agrees);
        votes >= needed
    }
    /// Votes that can be had and votes needed, of the set that lacks most.
    #[inline]
    pub fn within_reach(&self, is_there: impl Fn(MemberId) -> bool) -> (u8, u8) {
        // Learners are only among `next`, which is not counted while it has any.
        let votes_of = |set: &[MemberId]| {
            let counts = |member: &&MemberId| !self.mute.iter().any(|it| it == *member) && is_there(**member);
            (set.iter().filter(counts).count() as u8, set.len() as u8 / 2 + 1)
        };
        let votes = votes_of(&self.voters);
        if self.next.is_empty() || self.is_learning {
            return votes;
        }
        core::cmp::min_by_key(votes, votes_of(&self.next), |(votes, needed)| {
            i16::from(*votes) - i16::from(*needed)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;
    use alloc::sync::Arc;

    #[test]
    fn a_majority_of_both_sets_decides_and_a_lost_store_has_no_vote() {
        let ids = |ids: &[u16]| ids.iter().map(|id| MemberId(*id)).collect::<alloc::vec::Vec<_>>();
        let mut view = fixture::view(5, 3);
        let topology = Arc::make_mut(&mut view.topology);
        topology.partitions[0].next = ids(&[0, 3, 4]);
        let electorate = Electorate::of_partition(&view, PartitionId(0)).unwrap();
        assert_eq!(electorate.members().collect::<alloc::vec::Vec<_>>(), ids(&[0, 1, 2, 3, 4]));
        let decides =
            |electorate: &Electorate, agreed: &[u16]| electorate.is_decided(|id| agreed.contains(&id.0));
        assert!(
            !decides(&electorate, &[0, 1])
                && !decides(&electorate, &[3, 4])
                && decides(&electorate, &[0, 1, 3])
        );
        assert_eq!(electorate.within_reach(|id| id.0 < 3), (1, 2));
        Arc::make_mut(&mut view.topology).members[0].refilling = true;
        let electorate = Electorate::of_partition(&view, PartitionId(0)).unwrap();
        assert!(!decides(&electorate, &[0, 1, 3]) && decides(&electorate, &[1, 2, 3, 4]));
    }
}
