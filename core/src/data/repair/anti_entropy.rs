//! Anti-entropy: this node makes sure that another owner holds all that it holds itself.
//!
//! A *descent* asks for the sums of the other owner's trees, from the roots of a group down to single cells, wherever they are
//! not its own. What the other one lacks or holds differently is sent, and acknowledged. Writes go on meanwhile: what counts is
//! what was held here when the descent began, and nothing of that is ever taken back.
//!
//! A timer begins a descent with one peer after the other, which leaves out what it cannot compare or send. A round of garbage
//! collection begins one with all other owners, which has to succeed everywhere.
//!
//! Source: Dynamo (SOSP 2007), §4.7. Differs: trees are kept up to date by every write instead of built for a comparison.

use crate::base::trace::Kind;
use crate::base::{
    Bug, Epoch, KeyspaceId, MemberId, Members, Micros, Order, PartitionId, VecMap, checksum_seeded, hash128,
};
use crate::data::context::{Context, Envelope, Part};
use crate::data::pending::{Continuations, Ops, PartId, Token};
use crate::data::store::key::place_of;
use crate::data::store::{
    HashPage, HashRange, PageResult, Paging, Stored, group_of, leaves_range, partitions_of,
};
use crate::data::timers::{is_large, transfer_time};
use crate::data::transport::Room;
use crate::message::{DataMessage, OpId, Reason, RefusedWhy, RoundStep, SumsOf, Write, WriteAnswer};
use crate::ring::Member;
use alloc::vec::Vec;
use bytes::Bytes;

const PART: PartId = PartId::AntiEntropy;

const ANSWER_TIMEOUT: Micros = Micros::from_millis(1_000);
/// Most questions of a descent in flight. After as many timeouts in a row it is given up.
const ASKED_MAX: usize = 8;
/// Told in place of the root of a tree that is being rebuilt, or that lacks damaged cells.
const UNKNOWN_ROOT: u128 = u128::MAX;

#[derive(Debug, Clone)]
pub struct AntiEntropy {
    /// Picks the next peer.
    turn: u64,
    /// For each group at most one of the timer, and one of a round. That one stays when it has ended.
    descents: VecMap<OpId, Descent>,
    /// Questions and cells in flight, each with its descent.
    ops: Ops<(OpId, Awaited)>,
    pages: Continuations<AfterScan>,
}

#[derive(Debug, Clone)]
struct Descent {
    group: u8,
    /// The round that waits for it, and its leader.
    round: Option<(OpId, MemberId)>,
    todo: Vec<Question>,
    /// Questions and cells in flight, and pages being read.
    awaited: usize,
    timeouts: usize,
}

#[derive(Debug, Clone, Copy)]
struct Question {
    peer: MemberId,
    partition: PartitionId,
    of: SumsOf,
}

#[derive(Debug, Clone, Copy)]
enum Awaited {
    Sums(Question),
    Cell { is_large: bool },
}

#[derive(Debug, Clone)]
enum AfterScan {
    /// Tell a peer the sums of these cells. Also up to which hash they go, which is `end` at most.
    Tell {
        asked: Envelope,
        end: u32,
    },
    Send(Leaves),
}

/// Cells that a descent compares one by one.
#[derive(Debug, Clone)]
struct Leaves {
    descent: OpId,
    peer: MemberId,
    range: HashRange,
    /// The sums of the peer's cells there, sorted.
    theirs: Vec<u128>,
}

impl AntiEntropy {
    pub fn new() -> AntiEntropy {
        AntiEntropy { turn: 0, descents: VecMap::new(), ops: Ops::default(), pages: Continuations::new(PART) }
    }
    pub fn op_count(&self) -> usize {
        self.ops.len()
    }
    /// Begins a descent with the next peer, for each group that has none.
    pub fn on_timer(&mut self, cx: &mut Context) {
        let members = cx.view().topology.members.iter().map(|member| member.id);
        let others: Vec<MemberId> = members.filter(|id| *id != cx.me() && cx.view().is_usable(*id)).collect();
        if others.is_empty() || cx.is_refilling() {
            return;
        }
        self.turn += 1;
        if cx.has_bug(Bug::ProcessDependentOrder) {
            self.turn += crate::base::sabotage::process_count();
        }
        for group in cx.groups() {
            let Some(peer) = cx.peer_in_turn(&others, group, self.turn) else { continue };
            let is_running = self.descents.values().any(|it| it.group == group && it.round.is_none());
            if !is_running && shared(cx, peer, group).next().is_some() {
                self.begin(cx, group, None, &[peer]);
            }
        }
    }
    /// Whether all other owners have what this node had when `round` first asked. Begins a descent if need be, which reports to
    /// the leader when it ends. Only the owners count that the round `reaches`.
    pub fn agrees(&mut self, cx: &mut Context, round: Envelope, reaches: &dyn Fn(&Member) -> bool) -> bool {
        let (group, wanted) = (group_of(round.partition), Some((round.op, round.from)));
        if let Some(descent) = self.descents.values().find(|it| it.group == group && it.round == wanted) {
            return descent.awaited == 0;
        }
        self.descents.retain(|_, it| it.group != group || it.round.is_none());
        let view = cx.view();
        let mut peers: Members = partitions_of(&view.topology, group)
            .filter(|(_, state)| state.owners.contains(&view.me))
            .flat_map(|(_, state)| state.owners.iter().copied())
            .filter(|owner| *owner != view.me && view.topology.member(*owner).is_some_and(reaches))
            .filter(|owner| !cx.has_bug(Bug::AbsentMemberSkipped) || view.is_usable(*owner))
            .collect();
        peers.order();
        peers.dedup();
        self.begin(cx, group, wanted, &peers);
        peers.is_empty()
    }
    fn begin(&mut self, cx: &mut Context, group: u8, round: Option<(OpId, MemberId)>, peers: &[MemberId]) {
        let (id, partition) = (cx.op_id(), PartitionId(u16::from(group)));
        let mut ask = |peer: &MemberId| {
            let roots = Question { peer: *peer, partition, of: SumsOf::RootsUnless(0) };
            // Owners mostly agree, and then a digest saves sending the roots.
            Question { of: SumsOf::RootsUnless(digest(&own_sums(cx, roots))), ..roots }
        };
        let todo = peers.iter().map(&mut ask).collect();
        self.descents.insert(id, Descent { group, round, todo, awaited: 1, timeouts: 0 });
        self.end_step(cx, id, true);
    }
    /// Something that a descent has awaited is over: asks what is next, or ends it.
    fn end_step(&mut self, cx: &mut Context, id: OpId, has_succeeded: bool) {
        let Some(descent) = self.descents.get_mut(&id) else { return };
        if !has_succeeded && descent.round.is_some() || descent.timeouts >= ASKED_MAX {
            // The leader asks again, and the timer comes again.
            return drop(self.descents.remove(&id));
        }
        descent.awaited -= 1;
        while descent.awaited < ASKED_MAX
            && let Some(question) = descent.todo.pop()
        {
            descent.awaited += 1;
            let (op, Question { peer, partition, of }) = (cx.op_id(), question);
            self.ops.insert(op, (id, Awaited::Sums(question)));
            cx.arm_timeout(PART, op, ANSWER_TIMEOUT);
            cx.send(peer, partition, DataMessage::SumsAsked { op, epoch: cx.epoch(), of });
        }
        match descent.round {
            _ if descent.awaited > 0 => {}
            Some((op, leader)) => {
                let done = DataMessage::RoundDone { op, step: RoundStep::Agree, life: cx.config().entropy };
                cx.send(leader, PartitionId(u16::from(descent.group)), done);
            }
            None => drop(self.descents.remove(&id)),
        }
    }
    pub fn on_sums_told(&mut self, cx: &mut Context, from: MemberId, op: OpId, sums: Option<Vec<u128>>) {
        let Some((id, Awaited::Sums(question))) = self.ops.remove(op).map(|op| *op) else { return };
        let Some(descent) = self.descents.get_mut(&id) else { return };
        let Some(mut sums) = sums.filter(|_| from == question.peer) else {
            return self.end_step(cx, id, false);
        };
        descent.timeouts = 0;
        let Some(mut range) = cells_of(question.partition, question.of) else {
            let has_succeeded = descent.descend(cx, question, &sums);
            return self.end_step(cx, id, has_succeeded);
        };
        let last = sums.pop().and_then(|last| u32::try_from(last).ok());
        let Some(last) = last.filter(|last| (range.from..=range.to).contains(last)) else {
            return self.end_step(cx, id, false);
        };
        let rest = (last < range.to).then(|| SumsOf::Range(range.keyspace, last + 1, range.to));
        descent.todo.extend(rest.map(|of| Question { of, ..question }));
        range.to = last;
        sums.order();
        self.read(cx, range, AfterScan::Send(Leaves { descent: id, peer: from, range, theirs: sums }));
    }
    fn read(&mut self, cx: &mut Context, range: HashRange, after: AfterScan) {
        cx.read_page(range.page(cx.page_limit()), Paging::ByHash, self.pages.add(after));
    }
    /// Sends the peer each cell of a page that it lacks or holds differently.
    fn send_cells(&mut self, cx: &mut Context, leaves: Leaves, page: HashPage) {
        let Leaves { descent: id, peer, range, ref theirs } = leaves;
        let Some(descent) = self.descents.get_mut(&id) else { return };
        let (HashRange { partition, keyspace, .. }, epoch) = (range, cx.epoch());
        let through = cx.store.repaired().through(partition);
        let reason = if through.0 == 0 { Reason::Repair } else { Reason::Owner { through } };
        let mut is_all_sent = true;
        for (cell_key, cell) in &page.entries {
            let Some((key, sum)) = sum_of(cell_key, cell) else { continue };
            let (is_lacking, is_large) = (theirs.binary_search(&sum).is_err(), is_large(cell));
            if is_lacking && is_large && cx.peers.room(peer, cx.now().mono) == Room::Full {
                is_all_sent = false;
            } else if is_lacking {
                let op = cx.op_id();
                descent.awaited += 1;
                self.ops.insert(op, (id, Awaited::Cell { is_large }));
                cx.arm_timeout(PART, op, ANSWER_TIMEOUT + transfer_time(Some(cell)));
                let write = Write { op, epoch, keyspace, reason, key, cell: cell.clone() };
                cx.send(peer, partition, DataMessage::Write(write));
            }
        }
        match page.next.filter(|_| is_all_sent || descent.round.is_none()) {
            Some(next) => {
                let range = HashRange { from: next.hash, ..range };
                self.read(cx, range, AfterScan::Send(Leaves { range, ..leaves }));
            }
            None => self.end_step(cx, id, is_all_sent),
        }
    }
    pub fn on_cell_answer(&mut self, cx: &mut Context, from: MemberId, op: OpId, answer: &WriteAnswer) {
        if let Some(op) = self.ops.remove(op) {
            if matches!(
                (op.1, answer),
                (Awaited::Cell { is_large: true }, WriteAnswer::Refused(RefusedWhy::DiskFull))
            ) {
                cx.peers.note_full(from, cx.now().mono);
            }
            // What is refused as too old lies behind the fence there: it was garbage, or never acknowledged.
            self.end_step(cx, op.0, !matches!(answer, WriteAnswer::Refused(why) if *why != RefusedWhy::Past));
        }
    }
    /// At the other owner.
    pub fn on_sums_asked(&mut self, cx: &mut Context, head: Envelope, epoch: Epoch, of: SumsOf) {
        let Envelope { from, partition, op } = head;
        cx.saw_epoch(from, epoch);
        // A node that is refilling is asked only by the round that ends its refill.
        let is_filled = !cx.is_refilling() || (!cx.status.is_void && cx.status.filling.is_empty());
        let is_level = epoch == cx.epoch() && is_filled;
        let is_of_group = matches!(of, SumsOf::RootsUnless(_));
        let sums = match cells_of(partition, of) {
            _ if !is_level || !(is_of_group || is_comparable(cx, partition)) => None,
            None => {
                let own = own_sums(cx, Question { peer: from, partition, of });
                let is_equal =
                    of == SumsOf::RootsUnless(digest(&own)) && own.iter().all(|it| it.0 != UNKNOWN_ROOT);
                Some(own.iter().map(|it| it.0).filter(|_| !is_equal).collect())
            }
            Some(range) => return self.read(cx, range, AfterScan::Tell { asked: head, end: range.to }),
        };
        cx.send(from, partition, DataMessage::SumsTold { op, sums });
    }
}

impl Part for AntiEntropy {
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        match (self.pages.take(token), page.map(HashPage::from)) {
            (AfterScan::Send(leaves), Ok(page)) => self.send_cells(cx, leaves, page),
            (AfterScan::Send(leaves), Err(_)) => self.end_step(cx, leaves.descent, false),
            (AfterScan::Tell { asked, end }, page) => {
                let sums = page.ok().map(|page| {
                    let sums = page.entries.iter().filter_map(|(cell_key, cell)| sum_of(cell_key, cell));
                    sums.map(|(_, sum)| sum).chain([u128::from(page.last(end))]).collect()
                });
                cx.answer(asked, DataMessage::SumsTold { op: asked.op, sums });
            }
        }
    }
    fn has_op(&self, op: OpId) -> bool {
        self.ops.contains(op)
    }
    fn on_deadline(&mut self, cx: &mut Context, op: OpId) {
        if let Some(op) = self.ops.remove(op) {
            self.descents.get_mut(&op.0).into_iter().for_each(|descent| descent.timeouts += 1);
            self.end_step(cx, op.0, false);
        }
    }
}

impl Descent {
    /// Compares roots, branches or leaves, and plans the questions below those that differ. `false` if they cannot be compared.
    fn descend(&mut self, cx: &mut Context, question: Question, theirs: &[u128]) -> bool {
        if theirs.is_empty() && matches!(question.of, SumsOf::RootsUnless(_)) {
            return true;
        }
        let own = own_sums(cx, question);
        if own.len() != theirs.len()
            || self.round.is_some() && own.iter().any(|(sum, _)| *sum == UNKNOWN_ROOT)
        {
            return false;
        }
        let (peer, mut leaves) = (u32::from(question.peer.0), 0);
        for ((sum, mut below), theirs) in own.into_iter().zip(theirs) {
            if sum == *theirs || sum == 0 {
                continue;
            }
            match below.of {
                SumsOf::Branches(keyspace) if self.round.is_none() => {
                    // Garbage that the peer has removed already would be a difference.
                    let is_due = is_comparable(cx, below.partition)
                        && cx.partition(below.partition).next.is_empty()
                        && !cx.has_garbage(below.partition)
                        && (keyspace == KeyspaceId(0) || !cx.has_bug(Bug::OnlyFirstKeyspaceCompared))
                        && cx.store.begin_comparison(below.partition, keyspace, cx.now().mono);
                    if !is_due {
                        continue;
                    }
                    cx.trace_event(Kind::TreeCompared, &[peer, u32::from(below.partition.0), 0, 1]);
                }
                SumsOf::Range(keyspace, mut first, last) => {
                    // Adjacent leaves are asked for at once.
                    if let Some(Question { of: SumsOf::Range(_, from, to), .. }) =
                        self.todo.last().filter(|_| leaves > 0)
                        && to + 1 == first
                    {
                        first = *from;
                        self.todo.pop();
                    }
                    below.of = SumsOf::Range(keyspace, first, last);
                }
                _ => {}
            }
            leaves += u32::from(matches!(question.of, SumsOf::Leaves(..)));
            self.todo.push(below);
        }
        if leaves > 0 && self.round.is_none() {
            cx.counters.tree_differences += u64::from(leaves);
            cx.trace_event(Kind::TreeCompared, &[peer, u32::from(question.partition.0), 2, leaves]);
        }
        true
    }
}

/// Whether this node has all of a partition in its trees.
fn is_comparable(cx: &Context, partition: PartitionId) -> bool {
    cx.partition(partition).owners.contains(&cx.me()) && cx.store.rebuild().is_complete(partition)
}

/// The partitions of a group that both nodes own.
fn shared(cx: &Context, peer: MemberId, group: u8) -> impl Iterator<Item = PartitionId> {
    let partitions = partitions_of(&cx.view().topology, group);
    let both = [cx.me(), peer];
    partitions.filter(move |(_, state)| both.iter().all(|id| state.owners.contains(id))).map(|it| it.0)
}

/// This node's roots, branches or leaves, each with the question for what lies below it.
fn own_sums(cx: &mut Context, question: Question) -> Vec<(u128, Question)> {
    let below = |partition, of| Question { partition, of, ..question };
    let (keyspace, branch) = match question.of {
        SumsOf::Branches(keyspace) => (keyspace, None),
        SumsOf::Leaves(keyspace, branch) => (keyspace, Some(branch)),
        _ => {
            let (view, mut roots) = (cx.view().clone(), Vec::new());
            for partition in shared(cx, question.peer, group_of(question.partition)).collect::<Vec<_>>() {
                for keyspace in &view.topology.keyspaces {
                    let root = cx.store.root(partition, keyspace.id).unwrap_or(UNKNOWN_ROOT);
                    roots.push((root, below(partition, SumsOf::Branches(keyspace.id))));
                }
            }
            return roots;
        }
    };
    let of = |at| match branch.map(|branch| leaves_range(branch, at, at)) {
        None => SumsOf::Leaves(keyspace, at),
        Some((from, to)) => SumsOf::Range(keyspace, from, to),
    };
    let sums = cx.store.trees().sums(question.partition, keyspace, branch);
    sums.into_iter().zip(0..).map(|(sum, at)| (sum, below(question.partition, of(at)))).collect()
}

fn digest(sums: &[(u128, Question)]) -> u128 {
    hash128(&sums.iter().flat_map(|(sum, _)| sum.to_le_bytes()).collect::<Vec<u8>>())
}

/// The cells that a question is about, if it is about single ones.
fn cells_of(partition: PartitionId, of: SumsOf) -> Option<HashRange> {
    let SumsOf::Range(keyspace, from, to) = of else { return None };
    Some(HashRange { partition, keyspace, from, to })
}

/// The key of a cell, and the cell as it is compared. `None` for damaged bytes, and for a record that holds only a promise.
fn sum_of(cell_key: &Bytes, cell: &Bytes) -> Option<(Bytes, u128)> {
    let place = place_of(cell_key)?;
    let key = checksum_seeded(&place.key, u64::from(place.keyspace.0));
    let cell = Stored::decode(cell).ok()?.weight(place.keyspace, &place.key).sum;
    (cell != 0).then_some((place.key, u128::from(key) << 64 | u128::from(cell)))
}
