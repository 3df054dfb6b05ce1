//! The queue for each key whose stored value is being read from the disk.
//!
//! Whoever needs a stored value says what is to be done with it ([`Then`]). If memory knows the value, that is done at
//! once. Otherwise it waits here, and so does whatever wants the same key in the meantime: all of it goes on in the
//! order in which it came, so that each access sees what the one before it wrote.
//!
//! This file only keeps the order. `fetch` asks memory and the disk, and hands the value to the part that wants it.

use super::key;
use super::key_map::KeyMap;
use super::waits::Decided;
use crate::base::{BTreeMap, Epoch, MemberId, PartitionId};
use crate::message::{OpId, Question};
use crate::version::Hlc;
use alloc::vec::Vec;
use bytes::Bytes;

/// What is done with a stored value once it is known.
#[derive(Debug, Clone)]
pub(super) enum Then {
    /// Tell a peer.
    AnswerRead { to: MemberId, partition: PartitionId, op: OpId, epoch: Epoch },
    /// This node's own answer to a get that it coordinates.
    OwnRead { op: OpId },
    /// Merge what came. `through`: what its sender, an owner, knows to be repaired; 0 from anyone else.
    Merge { cell: Bytes, ack: Ack, through: Hlc },
    /// Give a put its dot.
    GiveDot { op: OpId },
    /// Merge a hint, or note that its target missed something.
    KeepHint { cell: Bytes, ack: Ack },
    /// The hint was delivered: drop it if it is still what was sent.
    DropHint { sent: u64 },
    /// Send what is held to the target of a note.
    DeliverNote { hint_key: Bytes, target: MemberId },
    /// Send a put that this node had decided alone to those who decide it now.
    SpreadAfterAll(Decided),
    /// Vote on the register of a key, if its owners are still those since that epoch.
    Vote {
        to: MemberId,
        partition: PartitionId,
        op: OpId,
        since: Epoch,
        question: Question<Bytes>,
        adds: Option<u32>,
    },
    /// Propose what waits for a key, under the promises that its register shows this node to have.
    Propose,
    /// Tell a reader what is held of a register.
    Look { to: MemberId, partition: PartitionId, op: OpId, is_whole: bool },
    /// Remove what nothing needs of it.
    Collect,
    /// Send what is held to a peer that asked for it or lacks it.
    SendRepair { to: MemberId, partition: PartitionId },
}

/// Who is told that a cell is held.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ack {
    /// A peer that wrote under this epoch (`None` for repair, which is welcome under any). No client waits for a write that
    /// `is_repair`.
    Peer { to: MemberId, op: OpId, epoch: Option<Epoch>, is_repair: bool },
    /// An operation of this shard.
    Own { op: OpId },
    /// The transfer of the cell's partition, which must not miss any.
    Transfer,
    /// Nobody.
    None,
}

/// Accesses that wait for the disk.
#[derive(Debug, Clone)]
pub(super) struct Accesses {
    /// By engine key, in the order in which they came. None is empty.
    waiting: KeyMap<Vec<Then>>,
    count: usize,
    /// Which engine key is being read, by the number of the work.
    reads: BTreeMap<u64, Bytes>,
}

impl Accesses {
    pub fn new(hash_seed: u64) -> Accesses {
        Accesses { waiting: KeyMap::new(hash_seed), count: 0, reads: BTreeMap::new() }
    }
    /// Whether an access to that key waits: then a new one has to wait behind it.
    #[inline]
    pub fn is_waiting_for(&self, engine_key: &Bytes) -> bool {
        self.waiting.contains_key(engine_key)
    }
    /// Puts an access behind all others to its key.
    pub fn add(&mut self, engine_key: &Bytes, then: Then) {
        self.waiting.get_or_insert(engine_key, || Vec::with_capacity(1)).push(then);
        self.count += 1;
    }
    /// Notes which key that work reads.
    pub fn begin_read(&mut self, work: u64, engine_key: Bytes) {
        self.reads.insert(work, engine_key);
    }
    /// The key that the work was for.
    pub fn end_read(&mut self, work: u64) -> Option<Bytes> {
        self.reads.remove(&work)
    }
    /// The value is known: takes all accesses to the key, to be done in this order.
    pub fn take(&mut self, engine_key: &Bytes) -> Vec<Then> {
        let accesses = self.waiting.remove(engine_key).unwrap_or_default();
        self.count -= accesses.len();
        accesses
    }
    /// Whether any access to a cell of `partition` waits.
    pub fn is_waiting_in(&self, partition: PartitionId) -> bool {
        let (from, to) = key::partition_range(partition);
        !self.waiting.keys_where(|key, _| (&from..&to).contains(&key)).is_empty()
    }
    /// How many wait.
    pub fn len(&self) -> usize {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::KeyspaceId;

    #[test]
    fn accesses_to_a_key_go_on_in_their_order() {
        let (milk, eggs) = (Bytes::from_static(b"milk"), Bytes::from_static(b"eggs"));
        let mut accesses = Accesses::new(7);
        assert!(!accesses.is_waiting_for(&milk));
        accesses.begin_read(1, milk.clone());
        for op in [5, 3, 4] {
            accesses.add(&milk, Then::OwnRead { op });
        }
        accesses.add(&eggs, Then::OwnRead { op: 6 });
        assert!(accesses.is_waiting_for(&milk) && accesses.len() == 4);
        assert_eq!((accesses.end_read(1), accesses.end_read(1)), (Some(milk.clone()), None));
        let ops = accesses.take(&milk).into_iter().map(|then| match then {
            Then::OwnRead { op } => op,
            other => panic!("{other:?}"),
        });
        assert!(ops.eq([5, 3, 4]));
        assert!(!accesses.is_waiting_for(&milk) && accesses.is_waiting_for(&eggs) && accesses.len() == 1);
    }

    #[test]
    fn a_partition_is_waited_for_while_any_of_its_cells_is() {
        let mut accesses = Accesses::new(7);
        let cell_key = key::cell_key(PartitionId(3), KeyspaceId(1), 9, b"milk");
        accesses.add(&cell_key, Then::OwnRead { op: 1 });
        assert!(accesses.is_waiting_in(PartitionId(3)) && !accesses.is_waiting_in(PartitionId(2)));
        accesses.take(&cell_key);
        assert!(!accesses.is_waiting_in(PartitionId(3)));
    }
}
