//! Owners tell each other how far their journals go, as often as they compare trees. So an owner that has
//! missed the last steps of an idle journal fetches them, and steps that all owners have applied are dropped.
//! A round of garbage collection waits for the same news.

use super::follower::Follower;
use super::owners::{has_void_data, is_sole_owner};
use super::reply_to::ReplyTo;
use crate::base::{KeyspaceId, MemberId, Members, PartitionId, VecMap, Writer, hash128};
use crate::data::context::{Context, Envelope};
use crate::data::store::{JournalId, group_of};
use crate::message::{JournalMessage as Message, OpId, Step, StepId};
use crate::ring::Liveness;
use alloc::vec::Vec;

/// A step of this size costs more to flush than the messages that let all owners drop it.
const TOLD_BYTES_MIN: usize = 8 << 10;

/// The last applied steps of the journals of one group of partitions.
pub type Positions = Vec<(PartitionId, KeyspaceId, StepId)>;

#[derive(Debug, Clone, Default)]
pub struct Comparison {
    /// Picks the next peer to compare with.
    turn: u64,
    /// The targets of the last round of garbage collection, by group.
    targets: VecMap<u8, Targets>,
}

/// What the other owners have to apply before a round may go on.
#[derive(Debug, Clone)]
struct Targets {
    /// The operation of the round, and the member that runs it.
    round: (OpId, MemberId),
    /// The last index of each journal when the round first asked. An accepted step counts, for it may have
    /// been acknowledged.
    last_indexes: Vec<(JournalId, u64)>,
}

/// Returns the positions of the journals of a group that this node and a peer both own.
pub fn positions(cx: &mut Context, peer: MemberId, group: u8) -> Positions {
    let is_shared = |id: JournalId| {
        let state = cx.partition(id.partition);
        !cx.view().topology.is_merging(id.partition)
            && [cx.me(), peer].iter().all(|it| state.is_owned_by(*it))
    };
    let journals = cx.store.journals();
    let ids =
        journals.ids(&|id, it| group_of(id.partition) == group && it.applied().index > 0 && is_shared(id));
    ids.into_iter().map(|id| (id.partition, id.keyspace, cx.store.head(id).applied)).collect()
}

fn digest(positions: &Positions) -> u128 {
    let mut bytes = Vec::new();
    let w = &mut Writer(&mut bytes);
    for (partition, keyspace, step) in positions {
        w.u16(partition.0);
        w.u8(keyspace.0);
        step.encode(w);
    }
    hash128(&bytes)
}

/// Takes the digest of a peer's positions. Returns them if they equal this node's, and otherwise sends its
/// own.
pub fn on_compare(cx: &mut Context, peer: ReplyTo, theirs: u128) -> Option<Positions> {
    if has_void_data(cx) {
        return None;
    }
    let steps = positions(cx, peer.member, group_of(peer.id.partition));
    if digest(&steps) == theirs {
        return Some(steps);
    }
    peer.send(cx, Message::Positions { steps, wants_answer: true });
    None
}

/// Tells the other owners at once that a large step is applied, so that they drop it before it reaches a
/// table.
pub fn tell_if_large(cx: &mut Context, id: JournalId, step: &Step) {
    if step.bytes().len() >= TOLD_BYTES_MIN && !cx.view().topology.is_merging(id.partition) {
        let others: Members = cx.electorate(id.partition).members().filter(|it| *it != cx.me()).collect();
        for owner in others {
            let steps = alloc::vec![(id.partition, id.keyspace, step.id)];
            cx.send_journal(id, owner, 0, Message::Positions { steps, wants_answer: false });
        }
    }
}

impl Comparison {
    /// Sends the digest of each group to the peer whose turn it is.
    pub fn compare_next(&mut self, cx: &mut Context) {
        if cx.store.journals().iter().next().is_none() || has_void_data(cx) {
            return;
        }
        // A sole owner keeps steps only for a backup.
        for id in
            cx.store.journals().ids(&|id, it| it.state.kept_count > 0 && is_sole_owner(cx, id.partition))
        {
            cx.store.drop_steps(id, u64::MAX);
        }
        let members = cx.view().topology.members.iter().map(|member| member.id);
        let others: Vec<MemberId> =
            members.filter(|id| *id != cx.me() && cx.view().liveness_of(*id) == Liveness::Up).collect();
        self.turn += 1;
        for group in cx.groups() {
            let Some(peer) = cx.peer_in_turn(&others, group, self.turn) else { continue };
            let own = positions(cx, peer, group);
            if let Some(&(partition, keyspace, _)) = own.first() {
                cx.send_journal(JournalId { partition, keyspace }, peer, 0, Message::Compare(digest(&own)));
            }
        }
    }

    /// Returns whether all other owners but `without` have applied what this node held when `round` first
    /// asked. It sends its positions to those that have not.
    pub fn are_replicated(
        &mut self,
        cx: &mut Context,
        follower: &mut Follower,
        round: Envelope,
        without: MemberId,
    ) -> bool {
        let (group, round) = (group_of(round.partition), (round.op, round.from));
        if self.targets.get(&group).is_none_or(|targets| targets.round != round) {
            let journals = cx.store.journals().iter();
            let own = journals.filter(|(id, _)| group_of(id.partition) == group && cx.owns(id.partition));
            let last_indexes: Vec<_> = own.map(|(id, journal)| (id, journal.last_index())).collect();
            // An owner may have restarted since it told its position.
            last_indexes.iter().for_each(|(id, _)| follower.forget_positions(*id));
            self.targets.insert(group, Targets { round, last_indexes });
        }
        let mut behind: Vec<(MemberId, JournalId)> = Vec::new();
        for &(id, last_index) in self.targets.get(&group).into_iter().flat_map(|it| &it.last_indexes) {
            for &owner in &cx.partition(id.partition).owners {
                let is_excused = owner == cx.me() || owner == without || cx.view().topology.is_away(owner);
                let is_behind = !is_excused && follower.position_of(id, owner) < last_index;
                if is_behind && behind.iter().all(|(member, _)| *member != owner) {
                    behind.push((owner, id));
                }
            }
        }
        for &(peer, id) in &behind {
            let steps = positions(cx, peer, group);
            cx.send_journal(id, peer, 0, Message::Positions { steps, wants_answer: true });
        }
        behind.is_empty()
    }
}
