//! Owners tell each other how far their journals go, as often as they compare trees. So one that has missed the last steps of an idle
//! journal fetches them, and steps that all owners have applied are dropped. A repair round waits for the same.

use super::voting::has_void_data;
use super::{Asker, Journals, say, send};
use crate::base::{KeyspaceId, MemberId, Members, PartitionId, Writer, hash128};
use crate::data::context::{Context, Envelope};
use crate::data::store::{JournalId, group_of};
use crate::message::{JournalMessage as Message, OpId, Step, StepId};
use crate::ring::Liveness;
use alloc::vec::Vec;

/// A step of this size costs more to flush than the messages that let all owners drop it.
const TOLD_BYTES_MIN: usize = 8 << 10;

type Positions = Vec<(PartitionId, KeyspaceId, StepId)>;

/// What the other owners have to apply before a repair round may go on.
#[derive(Debug, Clone)]
pub(super) struct Targets {
    /// The round, and its leader.
    round: (OpId, MemberId),
    /// The highest index of each journal when the round first asked. An accepted step counts, for it may have been acknowledged.
    tops: Vec<(JournalId, u64)>,
}

/// The last applied steps of the journals of a group that this node and a peer both own.
fn positions(cx: &mut Context, peer: MemberId, group: u8) -> Positions {
    let is_shared = |id: JournalId| {
        let state = cx.partition(id.partition);
        !cx.view().extension.is_merging(id.partition)
            && [cx.me(), peer]
                .iter()
                .all(|member| state.owners.contains(member) || state.next.contains(member))
    };
    let ids = cx
        .store
        .journals()
        .ids(&|id, journal| group_of(id.partition) == group && journal.applied().index > 0 && is_shared(id));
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

/// Tells the other owners at once that a large step is applied, so that they drop it before it reaches a table.
pub(super) fn tell_large(cx: &mut Context, id: JournalId, step: &Step) {
    if step.bytes().len() >= TOLD_BYTES_MIN && !cx.view().extension.is_merging(id.partition) {
        let others: Members =
            super::electorate(cx, id.partition).members().filter(|it| *it != cx.me()).collect();
        for owner in others {
            let steps = alloc::vec![(id.partition, id.keyspace, step.id)];
            send(cx, id, owner, 0, Message::Positions { steps, wants_answer: false });
        }
    }
}

impl Journals {
    /// Compares with the next peer.
    pub fn compare_next(&mut self, cx: &mut Context) {
        if cx.store.journals().iter().next().is_none() || has_void_data(cx) {
            return;
        }
        // A sole owner keeps steps only for a backup.
        for id in cx
            .store
            .journals()
            .ids(&|id, journal| journal.state.kept_count > 0 && super::is_alone(cx, id.partition))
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
                send(cx, JournalId { partition, keyspace }, peer, 0, Message::Compare(digest(&own)));
            }
        }
    }
    /// Whether all other owners but one have applied what this node held when `round` first asked. Tells those who have not.
    pub fn are_replicated(&mut self, cx: &mut Context, round: Envelope, without: MemberId) -> bool {
        let (group, round) = (group_of(round.partition), (round.op, round.from));
        if self.targets.get(&group).is_none_or(|targets| targets.round != round) {
            let journals = cx.store.journals().iter();
            let own = journals.filter(|(id, _)| group_of(id.partition) == group && cx.owns(id.partition));
            let tops: Vec<_> = own.map(|(id, journal)| (id, journal.last_index())).collect();
            for (id, _) in &tops {
                // An owner may have started again since it told its position.
                self.live.get_mut(*id).follower.positions.clear();
            }
            self.targets.insert(group, Targets { round, tops });
        }
        let mut behind: Vec<(MemberId, JournalId)> = Vec::new();
        for &(id, top) in self.targets.get(&group).into_iter().flat_map(|targets| &targets.tops) {
            let known = &self.live.get_mut(id).follower.positions;
            for &owner in &cx.partition(id.partition).owners {
                let is_excused = owner == cx.me() || owner == without || cx.view().topology.is_away(owner);
                let applied = known.iter().find(|(member, _)| *member == owner).map_or(0, |it| it.1);
                if !is_excused && applied < top && behind.iter().all(|(member, _)| *member != owner) {
                    behind.push((owner, id));
                }
            }
        }
        for &(peer, id) in &behind {
            let steps = positions(cx, peer, group);
            send(cx, id, peer, 0, Message::Positions { steps, wants_answer: true });
        }
        behind.is_empty()
    }
    pub(super) fn on_compare(&mut self, cx: &mut Context, asker: Asker, theirs: u128) {
        if has_void_data(cx) {
            return;
        }
        let steps = positions(cx, asker.from, group_of(asker.id.partition));
        if digest(&steps) == theirs {
            self.on_positions(cx, asker, &steps, false);
        } else {
            say(cx, asker, Message::Positions { steps, wants_answer: true });
        }
    }
    pub(super) fn on_positions(
        &mut self,
        cx: &mut Context,
        asker: Asker,
        steps: &[(PartitionId, KeyspaceId, StepId)],
        wants_answer: bool,
    ) {
        let group = group_of(asker.id.partition);
        if has_void_data(cx) {
            return;
        }
        for &(partition, keyspace, step) in steps {
            let id = JournalId { partition, keyspace };
            if group_of(partition) == group && cx.owns(partition) && cx.has_journals(keyspace) {
                self.note_position(cx, id, asker.from, step);
                self.on_decided(cx, Asker { id, ..asker }, step, 0);
                if cx.store.journal(id).state.kept_count > 0 {
                    cx.store.drop_steps(id, self.live.get_mut(id).follower.truncate_to);
                }
            }
        }
        if wants_answer {
            let steps = positions(cx, asker.from, group);
            say(cx, asker, Message::Positions { steps, wants_answer: false });
        }
    }
    /// Another owner has applied a step.
    pub(super) fn note_position(&mut self, cx: &Context, id: JournalId, member: MemberId, applied: StepId) {
        if member == cx.me() {
            return;
        }
        let (follower, state) = (&mut self.live.get_mut(id).follower, cx.partition(id.partition));
        follower.positions.retain(|(known, _)| *known != member);
        follower.positions.push((member, applied.index));
        let index_of = |owner: &MemberId| {
            follower.positions.iter().find(|(known, _)| known == owner).map_or(0, |it| it.1)
        };
        let others = state.owners.iter().chain(&state.next).filter(|owner| **owner != cx.me());
        follower.truncate_to = follower.truncate_to.max(others.map(index_of).min().unwrap_or(0));
    }
}
