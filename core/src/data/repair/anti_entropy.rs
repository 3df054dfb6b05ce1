//! A step of a round of collection: this node makes sure that each other owner holds all that it holds itself.
//!
//! It asks for the sums of the other owner's trees, from the roots down to single cells, wherever they are not its own. What
//! the other one lacks or holds otherwise is sent, and must be acknowledged. Writes go on meanwhile: what counts is what
//! was held here when the step began, and nothing of that is ever taken back.
//!
//! Other than the comparisons that go on all the time (`compare.rs`), this one has an end.

use super::compare::{differing, digest_of};
use crate::base::{BTreeMap, Bug, Epoch, KeyspaceId, MemberId, Micros, Order, PartitionId};
use crate::data::context::{Context, Part};
use crate::data::pending::{Continuations, Ops, PartId, Token};
use crate::data::store::key::place_of;
use crate::data::store::{
    FANOUT, HashPage, HashRange, PageResult, Paging, group_of, leaves_range, partitions_of,
};
use crate::data::timers::transfer_time;
use crate::message::{DataMessage, KeyDigest, OpId, Reason, RoundStep, SumsOf, TreeSums, Write, WriteAnswer};
use alloc::vec::Vec;

/// How long an answer is waited for.
const PATIENCE: Micros = Micros::from_millis(1_000);
/// Questions on their way at once.
const ASKED_MAX: usize = 8;

const PART: PartId = PartId::AntiEntropy;

#[derive(Debug, Clone)]
pub struct AntiEntropy {
    /// Agreements under way or reached, by group.
    agreements: BTreeMap<u8, Agreement>,
    ops: Ops<Agreeing>,
    pages: Continuations<AfterScan>,
}

#[derive(Debug, Clone)]
enum AfterScan {
    /// A peer asks for the sums of these cells.
    Sums { to: MemberId, partition: PartitionId, op: OpId },
    /// Another owner holds some of these, and is sent the rest.
    Lacking(Lacking),
}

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
struct Comparison {
    peer: MemberId,
    partition: PartitionId,
    of: SumsOf,
}

/// What an answer is for.
#[derive(Debug, Clone, Copy)]
enum Agreeing {
    /// Sums.
    Sums { attempt: OpId, comparison: Comparison },
    /// A cell that was sent.
    Cell { attempt: OpId, group: u8 },
}

/// Cells of a leaf that another owner holds, and the rest of the leaf here.
#[derive(Debug, Clone)]
struct Lacking {
    attempt: OpId,
    peer: MemberId,
    stretch: HashRange,
    theirs: Vec<u128>,
}

impl Part for AntiEntropy {
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (after, Ok(page)) = (self.pages.take(token), page.map(HashPage::from)) else { return };
        match after {
            AfterScan::Sums { to, partition, op } => self.tell_cells(cx, to, partition, op, &page),
            AfterScan::Lacking(lacking) => self.send_lacking(cx, lacking, page),
        }
    }
    fn has_op(&self, id: OpId) -> bool {
        self.ops.contains(id)
    }
    fn on_deadline(&mut self, _: &mut Context, id: OpId) {
        self.give_up_agreeing(id);
    }
}

/// As whom this node sends cells of a partition that it owns.
pub fn as_owner(cx: &Context, partition: PartitionId) -> Reason {
    match cx.store.repaired().through(partition) {
        through if through.0 == 0 => Reason::Repair,
        through => Reason::Owner { through },
    }
}

/// Whether `epoch` is this node's too, and `partition` is here and does not move: what may be compared.
pub fn is_settled_in(cx: &Context, partition: PartitionId, epoch: Epoch) -> bool {
    epoch == cx.epoch()
        && !cx.is_refilling()
        && cx.store.rebuild().is_complete(partition)
        && cx.partition(partition).next.is_empty()
        && cx.owns(partition)
}

impl AntiEntropy {
    pub fn new() -> AntiEntropy {
        AntiEntropy { agreements: BTreeMap::new(), ops: Ops::default(), pages: Continuations::new(PART) }
    }
    pub fn op_count(&self) -> usize {
        self.ops.len()
    }
    /// Whether this node has agreed with all other owners since `round` asked for it. Begins with that if it has not. The round
    /// may leave out a member.
    pub fn agrees(
        &mut self,
        cx: &mut Context,
        leader: MemberId,
        group: u8,
        round: OpId,
        without: Option<MemberId>,
    ) -> bool {
        if let Some(agreement) = self.agreements.get(&group).filter(|found| found.round == round) {
            return agreement.awaited == 0 && agreement.todo.is_empty();
        }
        let view = cx.view().clone();
        let mut peers: Vec<MemberId> = partitions_of(&view.topology, group)
            .map(|(_, state)| state)
            .filter(|state| state.owners.contains(&view.me))
            .flat_map(|state| state.owners.iter().copied())
            .filter(|owner| *owner != view.me && Some(*owner) != without && !view.topology.is_away(*owner))
            .filter(|owner| !cx.has_bug(Bug::AbsentMemberSkipped) || view.is_usable(*owner))
            .collect();
        peers.order();
        peers.dedup();
        let partition = PartitionId(u16::from(group));
        let todo: Vec<Comparison> =
            peers.into_iter().map(|peer| Comparison { peer, partition, of: SumsOf::Roots }).collect();
        let is_agreed = todo.is_empty();
        let attempt = cx.op_id();
        self.agreements.insert(group, Agreement { round, leader, attempt, todo, awaited: 0 });
        self.go_on_agreeing(cx, group, attempt);
        is_agreed
    }
    fn agreement(&mut self, group: u8, attempt: OpId) -> Option<&mut Agreement> {
        self.agreements.get_mut(&group).filter(|found| found.attempt == attempt)
    }
    /// Asks what is next; tells the leader when nothing is left.
    fn go_on_agreeing(&mut self, cx: &mut Context, group: u8, attempt: OpId) {
        let epoch = cx.epoch();
        while let Some(agreement) = self.agreement(group, attempt) {
            if agreement.awaited >= ASKED_MAX {
                return;
            }
            let Some(comparison) = agreement.todo.pop() else { break };
            agreement.awaited += 1;
            let op = cx.op_id();
            self.ops.insert(op, Agreeing::Sums { attempt, comparison });
            cx.arm_timeout(PART, op, PATIENCE);
            let Comparison { peer, partition, of } = comparison;
            cx.send(peer, partition, DataMessage::SumsAsked { op, epoch, of });
        }
        if let Some(Agreement { leader, round, awaited: 0, .. }) = self.agreement(group, attempt) {
            let (leader, round, partition) = (*leader, *round, PartitionId(u16::from(group)));
            cx.send(
                leader,
                partition,
                DataMessage::RoundDone { op: round, step: RoundStep::Agree, life: cx.config().entropy },
            );
        }
    }
    /// One of those that were awaited is done.
    fn one_agreed(&mut self, cx: &mut Context, group: u8, attempt: OpId) {
        if let Some(agreement) = self.agreement(group, attempt) {
            agreement.awaited -= 1;
            self.go_on_agreeing(cx, group, attempt);
        }
    }
    /// Gives up this attempt. The leader asks again, and that starts another one.
    pub fn give_up_agreeing(&mut self, id: OpId) {
        let (group, attempt) = match self.ops.remove(id).map(|op| *op) {
            Some(Agreeing::Sums { attempt, comparison }) => (group_of(comparison.partition), attempt),
            Some(Agreeing::Cell { attempt, group }) => (group, attempt),
            _ => return,
        };
        self.forget_agreement(group, attempt);
    }
    fn forget_agreement(&mut self, group: u8, attempt: OpId) {
        if self.agreement(group, attempt).is_some() {
            self.agreements.remove(&group);
        }
    }
    pub fn on_sums_told(&mut self, cx: &mut Context, from: MemberId, id: OpId, sums: Option<Vec<u128>>) {
        let Some(Agreeing::Sums { attempt, comparison }) = self.ops.get(id) else {
            return;
        };
        let (attempt, comparison) = (*attempt, *comparison);
        let (Some(sums), true) = (sums, comparison.peer == from) else { return self.give_up_agreeing(id) };
        self.ops.remove(id);
        let Comparison { peer, partition, of } = comparison;
        let group = group_of(partition);
        let mut todo = Vec::new();
        let mut compare = |partition, of| todo.push(Comparison { peer, partition, of });
        let as_sums = || TreeSums::try_from(&sums[..]).ok();
        let is_understood = match of {
            SumsOf::Roots => match self.shared_roots(cx, peer, group) {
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
                let own = cx.store.trees().sums(partition, keyspace, None);
                differing(&own, &theirs).for_each(|at| compare(partition, SumsOf::Leaves(keyspace, at)));
                true
            }),
            SumsOf::Leaves(keyspace, branch) => as_sums().is_some_and(|theirs| {
                let own = cx.store.trees().sums(partition, keyspace, Some(branch));
                let differ = differing(&own, &theirs);
                differ.for_each(|at| compare(partition, SumsOf::Cells(keyspace, branch, at)));
                true
            }),
            SumsOf::Cells(keyspace, branch, leaf) => {
                let stretch = stretch(partition, keyspace, branch, leaf);
                // Still awaited, until the page is read.
                return self.read_lacking(cx, Lacking { attempt, peer, stretch, theirs: sums });
            }
        };
        if !is_understood {
            return self.forget_agreement(group, attempt);
        }
        if let Some(agreement) = self.agreement(group, attempt) {
            agreement.todo.append(&mut todo);
        }
        self.one_agreed(cx, group, attempt);
    }
    fn read_lacking(&mut self, cx: &mut Context, lacking: Lacking) {
        cx.read_page(
            lacking.stretch.page(cx.page_limit()),
            Paging::ByHash,
            self.pages.add(AfterScan::Lacking(lacking)),
        );
    }
    /// Sends the other owner each cell of this page that it lacks or holds differently.
    fn send_lacking(&mut self, cx: &mut Context, lacking: Lacking, page: HashPage) {
        let Lacking { attempt, peer, stretch, ref theirs } = lacking;
        let group = group_of(stretch.partition);
        for (cell_key, cell) in page.entries {
            let is_there = digest_of(&cell_key, &cell).is_some_and(|own| theirs.contains(&as_sum(&own)));
            let Some(place) = place_of(&cell_key).filter(|_| !is_there) else { continue };
            let Some(agreement) = self.agreement(group, attempt) else { return };
            agreement.awaited += 1;
            let (op, epoch, reason) = (cx.op_id(), cx.epoch(), as_owner(cx, stretch.partition));
            self.ops.insert(op, Agreeing::Cell { attempt, group });
            cx.arm_timeout(PART, op, PATIENCE + transfer_time(Some(&cell)));
            let write = Write { op, epoch, keyspace: place.keyspace, reason, key: place.key, cell };
            cx.send(peer, stretch.partition, DataMessage::Write(write));
        }
        match page.next {
            Some(next) => {
                self.read_lacking(
                    cx,
                    Lacking { stretch: HashRange { from: next.hash, ..stretch }, ..lacking },
                );
            }
            None => self.one_agreed(cx, group, attempt),
        }
    }
    pub fn on_cell_answer(&mut self, cx: &mut Context, id: OpId, answer: &WriteAnswer) {
        if !matches!(self.ops.get(id), Some(Agreeing::Cell { .. })) {
            return;
        }
        let is_held = match answer {
            WriteAnswer::Held | WriteAnswer::HeldAfter(..) | WriteAnswer::Outrun(_) => true,
            // It is behind the fence there: collected, or never acknowledged.
            WriteAnswer::Refused(why) => *why == crate::message::RefusedWhy::Past,
        };
        if !is_held {
            return self.give_up_agreeing(id);
        }
        if let Some(Agreeing::Cell { attempt, group }) = self.ops.remove(id).map(|op| *op) {
            self.one_agreed(cx, group, attempt);
        }
    }

    // --- the other owner ---

    pub fn on_sums_asked(
        &mut self,
        cx: &mut Context,
        from: MemberId,
        partition: PartitionId,
        op: OpId,
        epoch: Epoch,
        of: SumsOf,
    ) {
        cx.saw_epoch(from, epoch);
        let sums = match of {
            SumsOf::Roots if epoch == cx.epoch() && !cx.is_refilling() => self
                .shared_roots(cx, from, group_of(partition))
                .map(|roots| roots.into_iter().map(|(.., root)| root).collect()),
            _ if !is_settled_in(cx, partition, epoch) => None,
            SumsOf::Roots => None,
            SumsOf::Branches(keyspace) => Some(cx.store.trees().sums(partition, keyspace, None).to_vec()),
            SumsOf::Leaves(keyspace, branch) => {
                Some(cx.store.trees().sums(partition, keyspace, Some(branch)).to_vec())
            }
            SumsOf::Cells(keyspace, branch, leaf) => {
                let range = stretch(partition, keyspace, branch, leaf).page(cx.page_limit());
                return cx.read_page(
                    range,
                    Paging::ByHash,
                    self.pages.add(AfterScan::Sums { to: from, partition, op }),
                );
            }
        };
        cx.send(from, partition, DataMessage::SumsTold { op, sums });
    }
    pub fn tell_cells(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        page: &HashPage,
    ) {
        let digests = page.entries.iter().filter_map(|(cell_key, cell)| digest_of(cell_key, cell));
        let sums = Some(digests.map(|digest| as_sum(&digest)).collect());
        cx.send(to, partition, DataMessage::SumsTold { op, sums });
    }
    /// The roots of all trees of a group that both nodes own; `None` if one of them is not whole.
    fn shared_roots(
        &self,
        cx: &Context,
        peer: MemberId,
        group: u8,
    ) -> Option<Vec<(PartitionId, KeyspaceId, u128)>> {
        let view = cx.view();
        let mut roots = Vec::new();
        for (partition, state) in partitions_of(&view.topology, group) {
            if !state.owners.contains(&view.me) || !state.owners.contains(&peer) {
                continue;
            }
            if !cx.store.rebuild().is_complete(partition) {
                return None;
            }
            roots.extend(view.topology.keyspaces.iter().map(|keyspace| {
                let root = cx.store.trees().get(partition, keyspace.id).map_or(0, |tree| tree.root());
                (partition, keyspace.id, root)
            }));
        }
        Some(roots)
    }
}

fn stretch(partition: PartitionId, keyspace: KeyspaceId, branch: u8, leaf: u8) -> HashRange {
    let (from, to) = leaves_range(branch % FANOUT as u8, leaf, leaf);
    HashRange { partition, keyspace, from, to }
}

fn as_sum(digest: &KeyDigest) -> u128 {
    u128::from(digest.key) << 64 | u128::from(digest.cell)
}
