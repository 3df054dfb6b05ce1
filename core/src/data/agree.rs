//! A step of a round of collection: this node makes sure that each other owner holds all that it holds itself.
//!
//! It asks for the sums of the other owner's trees, from the roots down to single cells, wherever they are not its own. What
//! the other one lacks or holds otherwise is sent, and must be acknowledged. Writes go on meanwhile: what counts is what
//! was held here when the step began, and nothing of that is ever taken back.
//!
//! Other than the comparisons that go on all the time (`compare.rs`), this one has an end.

use super::compare::{differing, digest_of};
use super::groups::{group_of, partitions_of};
use super::key::place_of;
use super::page::{HashPage, ScanFor, Stretch};
use super::shard::{Running, Shard};
use super::timers::{Timer, way_of};
use super::tree::{FANOUT, leaves_range};
use crate::base::{BTreeMap, Bug, Epoch, KeyspaceId, MemberId, Micros, Order, PartitionId};
use crate::message::{DataMessage, KeyDigest, OpId, Reason, RoundStep, SumsOf, TreeSums, Write, WriteAnswer};
use alloc::vec::Vec;

/// How long an answer is waited for.
const PATIENCE: Micros = Micros::from_millis(1_000);
/// Questions on their way at once.
const ASKED_MAX: usize = 8;

/// Agreements under way or reached, by group.
#[derive(Debug, Clone, Default)]
pub(super) struct Agreements(BTreeMap<u8, Agreement>);

#[derive(Debug, Clone)]
struct Agreement {
    /// The round, and who leads it.
    round: OpId,
    leader: MemberId,
    /// Answers to an earlier try of the same round mean nothing.
    attempt: OpId,
    todo: Vec<Comparison>,
    /// Questions and cells on their way, and pages being read.
    awaited: usize,
}

/// What of another owner's trees is compared.
#[derive(Debug, Clone, Copy)]
pub(super) struct Comparison {
    peer: MemberId,
    partition: PartitionId,
    of: SumsOf,
}

/// What an answer is for.
#[derive(Debug, Clone, Copy)]
pub(super) enum Agreeing {
    /// Sums.
    Sums { attempt: OpId, comparison: Comparison },
    /// A cell that was sent.
    Cell { attempt: OpId, group: u8 },
}

/// Cells of a leaf that another owner holds, and the rest of the leaf here.
#[derive(Debug, Clone)]
pub(super) struct Lacking {
    attempt: OpId,
    peer: MemberId,
    stretch: Stretch,
    theirs: Vec<u128>,
}

impl Shard {
    /// Whether this node has agreed with all other owners since `round` asked for it. Begins with that if it has not. The round
    /// may leave out a member.
    pub(super) fn agrees(
        &mut self,
        leader: MemberId,
        group: u8,
        round: OpId,
        without: Option<MemberId>,
    ) -> bool {
        if let Some(agreement) = self.agreements.0.get(&group).filter(|found| found.round == round) {
            return agreement.awaited == 0 && agreement.todo.is_empty();
        }
        let Some(view) = self.view.clone() else { return false };
        let mut peers: Vec<MemberId> = partitions_of(&view.topology, group)
            .map(|(_, state)| state)
            .filter(|state| state.owners.contains(&view.me))
            .flat_map(|state| state.owners.iter().copied())
            .filter(|owner| *owner != view.me && Some(*owner) != without && !view.topology.is_away(*owner))
            .filter(|owner| !self.config.sabotage.is(Bug::AbsentMemberSkipped) || view.is_usable(*owner))
            .collect();
        peers.order();
        peers.dedup();
        let partition = PartitionId(u16::from(group));
        let todo: Vec<Comparison> =
            peers.into_iter().map(|peer| Comparison { peer, partition, of: SumsOf::Roots }).collect();
        let is_agreed = todo.is_empty();
        let attempt = self.op_id();
        self.agreements.0.insert(group, Agreement { round, leader, attempt, todo, awaited: 0 });
        self.go_on_agreeing(group, attempt);
        is_agreed
    }
    fn agreement(&mut self, group: u8, attempt: OpId) -> Option<&mut Agreement> {
        self.agreements.0.get_mut(&group).filter(|found| found.attempt == attempt)
    }
    /// Asks what is next; tells the leader when nothing is left.
    fn go_on_agreeing(&mut self, group: u8, attempt: OpId) {
        let epoch = self.epoch();
        while let Some(agreement) = self.agreement(group, attempt) {
            if agreement.awaited >= ASKED_MAX {
                return;
            }
            let Some(comparison) = agreement.todo.pop() else { break };
            agreement.awaited += 1;
            let op = self.op_id();
            self.ops.insert(op, Running::Agreeing(Agreeing::Sums { attempt, comparison }));
            self.timers.set(self.now.mono + PATIENCE, Timer::Deadline(op));
            let Comparison { peer, partition, of } = comparison;
            self.send(peer, partition, DataMessage::SumsAsked { op, epoch, of });
        }
        if let Some(Agreement { leader, round, awaited: 0, .. }) = self.agreement(group, attempt) {
            let (leader, round, partition) = (*leader, *round, PartitionId(u16::from(group)));
            self.say_done(leader, partition, round, RoundStep::Agree);
        }
    }
    /// One of those that were awaited is done.
    fn one_agreed(&mut self, group: u8, attempt: OpId) {
        if let Some(agreement) = self.agreement(group, attempt) {
            agreement.awaited -= 1;
            self.go_on_agreeing(group, attempt);
        }
    }
    /// Gives up this attempt. The leader asks again, and that starts another one.
    pub(super) fn give_up_agreeing(&mut self, id: OpId) {
        let (group, attempt) = match self.ops.remove(&id) {
            Some(Running::Agreeing(Agreeing::Sums { attempt, comparison })) => {
                (group_of(comparison.partition), attempt)
            }
            Some(Running::Agreeing(Agreeing::Cell { attempt, group })) => (group, attempt),
            _ => return,
        };
        self.forget_agreement(group, attempt);
    }
    fn forget_agreement(&mut self, group: u8, attempt: OpId) {
        if self.agreement(group, attempt).is_some() {
            self.agreements.0.remove(&group);
        }
    }
    pub(super) fn on_sums_told(&mut self, from: MemberId, id: OpId, sums: Option<Vec<u128>>) {
        let Some(Running::Agreeing(Agreeing::Sums { attempt, comparison })) = self.ops.get(&id) else {
            return;
        };
        let (attempt, comparison) = (*attempt, *comparison);
        let (Some(sums), true) = (sums, comparison.peer == from) else { return self.give_up_agreeing(id) };
        self.ops.remove(&id);
        let Comparison { peer, partition, of } = comparison;
        let group = group_of(partition);
        let mut todo = Vec::new();
        let mut compare = |partition, of| todo.push(Comparison { peer, partition, of });
        let as_sums = || TreeSums::try_from(&sums[..]).ok();
        let is_understood = match of {
            SumsOf::Roots => match self.shared_roots(peer, group) {
                Some(own) if own.len() == sums.len() => {
                    let differ = own.iter().zip(&sums).filter(|((.., own), theirs)| own != *theirs);
                    differ.for_each(|((partition, keyspace, _), _)| {
                        compare(*partition, SumsOf::Branches(*keyspace));
                    });
                    true
                }
                _ => false,
            },
            SumsOf::Branches(keyspace) => as_sums().is_some_and(|theirs| {
                let own = self.branch_sums(partition, keyspace);
                differing(&own, &theirs).for_each(|at| compare(partition, SumsOf::Leaves(keyspace, at)));
                true
            }),
            SumsOf::Leaves(keyspace, branch) => as_sums().is_some_and(|theirs| {
                let own = self.leaf_sums(partition, keyspace, branch);
                let differ = differing(&own, &theirs);
                differ.for_each(|at| compare(partition, SumsOf::Cells(keyspace, branch, at)));
                true
            }),
            SumsOf::Cells(keyspace, branch, leaf) => {
                let stretch = stretch(partition, keyspace, branch, leaf);
                // Still awaited, until the page is read.
                return self.read_lacking(Lacking { attempt, peer, stretch, theirs: sums });
            }
        };
        if !is_understood {
            return self.forget_agreement(group, attempt);
        }
        if let Some(agreement) = self.agreement(group, attempt) {
            agreement.todo.append(&mut todo);
        }
        self.one_agreed(group, attempt);
    }
    fn read_lacking(&mut self, lacking: Lacking) {
        self.read_page(self.page_of(lacking.stretch, Shard::PAGE), ScanFor::Lacking(lacking));
    }
    /// Sends the other owner each cell of this page that it lacks or holds differently.
    pub(super) fn send_lacking(&mut self, lacking: Lacking, page: HashPage) {
        let Lacking { attempt, peer, stretch, ref theirs } = lacking;
        let group = group_of(stretch.partition);
        for (cell_key, cell) in page.entries {
            let is_there = digest_of(&cell_key, &cell).is_some_and(|own| theirs.contains(&as_sum(&own)));
            let Some(place) = place_of(&cell_key).filter(|_| !is_there) else { continue };
            let Some(agreement) = self.agreement(group, attempt) else { return };
            agreement.awaited += 1;
            let (op, epoch, reason) = (self.op_id(), self.epoch(), self.as_owner(stretch.partition));
            self.ops.insert(op, Running::Agreeing(Agreeing::Cell { attempt, group }));
            self.timers.set(self.now.mono + PATIENCE + way_of(Some(&cell)), Timer::Deadline(op));
            let write = Write { op, epoch, keyspace: place.keyspace, reason, key: place.key, cell };
            self.send(peer, stretch.partition, DataMessage::Write(write));
        }
        match page.next {
            Some(next) => {
                self.read_lacking(Lacking { stretch: Stretch { from: next.hash, ..stretch }, ..lacking });
            }
            None => self.one_agreed(group, attempt),
        }
    }
    pub(super) fn on_cell_answer(&mut self, id: OpId, answer: &WriteAnswer) {
        let is_held = match answer {
            WriteAnswer::Held | WriteAnswer::HeldAfter(..) | WriteAnswer::Outrun(_) => true,
            // It is behind the fence there: collected, or never acknowledged.
            WriteAnswer::Refused(why) => *why == crate::message::RefusedWhy::Past,
        };
        if !is_held {
            return self.give_up_agreeing(id);
        }
        if let Some(Running::Agreeing(Agreeing::Cell { attempt, group })) = self.ops.remove(&id) {
            self.one_agreed(group, attempt);
        }
    }
    /// As whom this node sends cells of a partition that it owns.
    pub(super) fn as_owner(&self, partition: PartitionId) -> Reason {
        match self.store.repaired.through(partition) {
            through if through.0 == 0 => Reason::Repair,
            through => Reason::Owner { through },
        }
    }

    // --- the other owner ---

    pub(super) fn on_sums_asked(
        &mut self,
        from: MemberId,
        partition: PartitionId,
        op: OpId,
        epoch: Epoch,
        of: SumsOf,
    ) {
        self.saw_epoch(from, epoch);
        let sums = match of {
            SumsOf::Roots if epoch == self.epoch() && !self.is_refilling() => self
                .shared_roots(from, group_of(partition))
                .map(|roots| roots.into_iter().map(|(.., root)| root).collect()),
            _ if !self.is_settled_in(partition, epoch) => None,
            SumsOf::Roots => None,
            SumsOf::Branches(keyspace) => Some(self.branch_sums(partition, keyspace).to_vec()),
            SumsOf::Leaves(keyspace, branch) => Some(self.leaf_sums(partition, keyspace, branch).to_vec()),
            SumsOf::Cells(keyspace, branch, leaf) => {
                let range = self.page_of(stretch(partition, keyspace, branch, leaf), Shard::PAGE);
                return self.read_page(range, ScanFor::Sums { to: from, partition, op });
            }
        };
        self.send(from, partition, DataMessage::SumsTold { op, sums });
    }
    pub(super) fn tell_cells(&mut self, to: MemberId, partition: PartitionId, op: OpId, page: &HashPage) {
        let digests = page.entries.iter().filter_map(|(cell_key, cell)| digest_of(cell_key, cell));
        let sums = Some(digests.map(|digest| as_sum(&digest)).collect());
        self.send(to, partition, DataMessage::SumsTold { op, sums });
    }
    /// The roots of all trees of a group that both nodes own; `None` if one of them is not whole.
    fn shared_roots(&self, peer: MemberId, group: u8) -> Option<Vec<(PartitionId, KeyspaceId, u128)>> {
        let view = self.view.as_ref()?;
        let mut roots = Vec::new();
        for (partition, state) in partitions_of(&view.topology, group) {
            if !state.owners.contains(&view.me) || !state.owners.contains(&peer) {
                continue;
            }
            if !self.store.rebuild.is_whole(partition) {
                return None;
            }
            roots.extend(view.topology.keyspaces.iter().map(|keyspace| {
                let root = self.store.trees.get(partition, keyspace.id).map_or(0, |tree| tree.root());
                (partition, keyspace.id, root)
            }));
        }
        Some(roots)
    }
}

fn stretch(partition: PartitionId, keyspace: KeyspaceId, branch: u8, leaf: u8) -> Stretch {
    let (from, to) = leaves_range(branch % FANOUT as u8, leaf, leaf);
    Stretch { partition, keyspace, from, to }
}

fn as_sum(digest: &KeyDigest) -> u128 {
    u128::from(digest.key) << 64 | u128::from(digest.cell)
}
