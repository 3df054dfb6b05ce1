//! Checks C7 at one replica: a write that it has acknowledged survives its crashes.
//!
//! The evidence is the messages on the network (which writes the node was sent and acknowledged) and what its disk
//! holds when it starts again.

use crate::base::{BTreeMap, KeyspaceId, MemberId, Micros, Order, PartitionId, VecMap};
use crate::data::Audit;
use crate::message::{DataMessage, PeerMessage, Reason, Write, WriteAnswer};
use crate::ring::Durability;
use crate::sim::script::NodeIndex;
use crate::sim::verdict::{Checker, Violation};
use crate::value::RECORD_MARK;
use crate::version::{Cell, Hlc, Resolve};
use alloc::{format, vec::Vec};
use bytes::Bytes;

/// A write that a node was sent.
#[derive(Debug, Clone)]
struct Sent {
    partition: PartitionId,
    keyspace: KeyspaceId,
    key: Bytes,
    cell: Bytes,
    /// For whom, if it is a hint.
    target: Option<MemberId>,
    /// When it was last sent, and then when it was acknowledged.
    at: Micros,
}

/// What each node has acknowledged since its disk was new.
#[derive(Debug, Clone, Default)]
pub struct HeldChecker {
    /// By sender, receiver and operation.
    sent: BTreeMap<(NodeIndex, NodeIndex, u64), Sent>,
    acknowledged: VecMap<NodeIndex, Vec<Sent>>,
    /// By node, keyspace and key: all that it sent to owners and that is held there, merged.
    delivered: BTreeMap<(NodeIndex, KeyspaceId, Bytes), Bytes>,
}

/// Writes that may be on their way. Beyond that the older half is forgotten: their operations are over.
const SENT_MAX: usize = 4_096;
/// `interval` syncs once a second, and a slow disk takes its time for that.
const SYNCED_WITHIN: Micros = Micros::from_millis(1_500);

impl HeldChecker {
    /// A message leaves.
    pub fn on_sent(&mut self, from: NodeIndex, to: NodeIndex, message: &PeerMessage, now: Micros) {
        if let PeerMessage::Data { partition, message } = message {
            message.parts(*partition).for_each(|part| self.on_data(from, to, part, now));
        }
    }

    fn on_data(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        (partition, message): (PartitionId, &DataMessage),
        now: Micros,
    ) {
        match message {
            // What owners of a strong keyspace hold, C1 judges.
            DataMessage::Write(Write { cell, .. }) if cell.first() == Some(&RECORD_MARK) => {}
            DataMessage::Write(Write { op, keyspace, reason, key, cell, .. }) if *op != 0 => {
                if self.sent.len() >= SENT_MAX {
                    self.forget_older_half();
                }
                let target = match reason {
                    Reason::Hint { target } => Some(*target),
                    _ => None,
                };
                let keyspace = *keyspace;
                let sent =
                    Sent { partition, keyspace, key: key.clone(), cell: cell.clone(), target, at: now };
                self.sent.insert((from, to, *op), sent);
            }
            DataMessage::WriteAnswer {
                op,
                answer: WriteAnswer::Held | WriteAnswer::HeldAfter(..) | WriteAnswer::Outrun(_),
            } => {
                if let Some(sent) = self.sent.remove(&(to, from, *op)) {
                    if sent.target.is_none() {
                        // Hints of it that this covers have done their work.
                        let known = self.delivered.entry((to, sent.keyspace, sent.key.clone())).or_default();
                        *known = joined(known, &sent.cell);
                    }
                    self.acknowledged.entry(from).or_default().push(Sent { at: now, ..sent });
                }
            }
            _ => {}
        }
    }
    fn forget_older_half(&mut self) {
        let mut times: Vec<Micros> = self.sent.values().map(|sent| sent.at).collect();
        times.order();
        self.sent.retain(|_, sent| sent.at >= times[times.len() / 2]);
    }
    /// Returns how many writes a node has to hold.
    pub(crate) fn count_of(&self, node: NodeIndex) -> usize {
        self.acknowledged.get(&node).map_or(0, Vec::len)
    }
    /// A node that has not stalled for so long loses power, and with it what it did not have to sync.
    pub(crate) fn on_power_cut(
        &mut self,
        node: NodeIndex,
        durability: Durability,
        steady_for: Micros,
        now: Micros,
    ) {
        let Some(acknowledged) = self.acknowledged.get_mut(&node) else { return };
        acknowledged.retain(|sent| match durability {
            Durability::Always => true,
            Durability::Interval => SYNCED_WITHIN < now.since(sent.at).min(steady_for),
            Durability::Memory => false,
        });
    }
    /// A node lost its disk.
    pub fn on_wiped(&mut self, node: NodeIndex) {
        self.acknowledged.remove(&node);
    }
    /// A node gave a partition away, and with it what it has merged and not yet acknowledged: a slow disk may let it say
    /// so only later, of a write that it handed on.
    pub fn on_dropped(&mut self, node: NodeIndex, partition: PartitionId) {
        if let Some(acknowledged) = self.acknowledged.get_mut(&node) {
            acknowledged.retain(|sent| sent.partition != partition);
        }
        self.sent.retain(|(_, to, _), sent| *to != node || sent.partition != partition);
    }
    /// A node starts again with this on its disk. With `is_rotten` its disk was damaged: it may have lost the end of its
    /// log, which nothing can tell from a torn tail. How much of it the world judges: acknowledgements do not come in
    /// the order of the log.
    pub fn on_restart(
        &mut self,
        node: NodeIndex,
        audit: &Audit,
        resolve: Resolve,
        is_rotten: bool,
        now: Micros,
    ) -> Vec<Violation> {
        let Some(acknowledged) = self.acknowledged.get_mut(&node) else { return Vec::new() };
        let delivered = &self.delivered;
        let is_delivered = |sent: &Sent| {
            let cell = delivered.get(&(node, sent.keyspace, sent.key.clone()));
            sent.target.is_some() && cell.is_some_and(|cell| covers(cell, &sent.cell))
        };
        let is_lost = |sent: &Sent| !holds(audit, sent, resolve) && !is_delivered(sent);
        if is_rotten {
            acknowledged.retain(|sent| !is_lost(sent));
            return Vec::new();
        }
        let mut violations = Vec::new();
        for sent in acknowledged.iter().filter(|sent| is_lost(sent)) {
            let key = core::str::from_utf8(&sent.key).unwrap_or("?");
            let held = audit.cells.get(&(sent.partition, sent.keyspace, sent.key.clone()));
            let held = held.and_then(|bytes| Cell::decode(bytes).ok());
            let text = format!(
                "{node} has lost a write of {key} that it had said to hold: it has {held:?}, and had {:?}",
                Cell::decode(&sent.cell)
            );
            violations.push(Violation { checker: Checker::C7, at: now, text });
        }
        violations.truncate(1); // One is enough to tell.
        violations
    }
}

fn holds(audit: &Audit, sent: &Sent, resolve: Resolve) -> bool {
    let cell = audit.cells.get(&(sent.partition, sent.keyspace, sent.key.clone()));
    // Whoever owns the partition keeps among its cells what was sent to it as a hint.
    // An answer does not name its copy: it may have been to an earlier one, which was for another owner.
    let last = audit.hints.last_key_value().map_or(0, |((target, ..), _)| target.0);
    let targets = (0..=last).map(MemberId).filter(|_| sent.target.is_some());
    let hint = |target| audit.hints.get(&(target, sent.partition, sent.keyspace, sent.key.clone()));
    let mut held = cell.into_iter().chain(targets.filter_map(hint));
    match audit.through(sent.partition) {
        Hlc(0) => held.any(|held| *held == sent.cell || contains(held, &sent.cell, resolve)),
        // What is as old as that may have been collected. Whether it was dead is judged at the end.
        through => {
            let is_old = Cell::decode(&sent.cell)
                .is_ok_and(|cell| cell.siblings().iter().all(|sibling| sibling.stamp.hlc <= through));
            is_old || held.any(|held| has_seen_newer(held, &sent.cell, through))
        }
    }
}

/// Whether `held` has or has replaced each write of `sent` that is newer than `through`.
fn has_seen_newer(held: &Bytes, sent: &Bytes, through: Hlc) -> bool {
    let (Ok(held), Ok(sent)) = (Cell::decode(held), Cell::decode(sent)) else { return false };
    let mut newer = sent.siblings().iter().filter(|sibling| sibling.stamp.hlc > through);
    newer.all(|sibling| held.context().covers(sibling.dot))
}

fn contains(held: &Bytes, sent: &Bytes, resolve: Resolve) -> bool {
    let (Ok(held), Ok(sent)) = (Cell::decode(held), Cell::decode(sent)) else { return false };
    held.merge(&sent, resolve, crate::base::Sabotage::NONE).cell == held
}

fn joined(known: &Bytes, cell: &Bytes) -> Bytes {
    match (Cell::decode(known), Cell::decode(cell)) {
        (Ok(known), Ok(cell)) => {
            known.merge(&cell, Resolve::Siblings, crate::base::Sabotage::NONE).cell.to_bytes()
        }
        _ => cell.clone(),
    }
}

/// Whether `new` has seen all that `old` has.
fn covers(new: &Bytes, old: &Bytes) -> bool {
    let (Ok(new), Ok(old)) = (Cell::decode(new), Cell::decode(old)) else { return false };
    new.context().covers_all(old.context())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_is_found_whatever_the_number_of_its_member() {
        let (partition, keyspace, target) = (PartitionId(1), KeyspaceId(0), MemberId(130));
        let sent = Sent {
            partition,
            keyspace,
            key: "k".into(),
            cell: "v".into(),
            target: Some(target),
            at: Micros(0),
        };
        let mut audit = Audit::default();
        assert!(!holds(&audit, &sent, Resolve::Lww));
        audit.hints.insert((target, partition, keyspace, sent.key.clone()), sent.cell.clone());
        assert!(holds(&audit, &sent, Resolve::Lww));
    }
}
