//! What `repair`, `gc` and `journal` publish for the other parts: of which partitions this node's data is not to be trusted yet.

use super::Context;
use crate::base::{Epoch, KeyspaceId, Micros, PartitionId, VecMap, VecSet};
use crate::data::store::group_of;
use crate::ring::Stop;
use crate::version::Hlc;
use bytes::Bytes;

/// A refused cell counts for so long. Repair sends it again well within that time.
const UNSTORED_FOR: Micros = Micros::from_secs(30);

#[derive(Debug, Clone, Default)]
pub struct PartitionStatus {
    /// A bit for each group of which hints for this node may still be elsewhere.
    pub behind_groups: u16,
    /// Partitions that are being transferred here.
    pub filling: VecSet<PartitionId>,
    /// A bit for each group of which an owner has said how far it is repaired.
    pub heard_groups: u16,
    /// Partitions of which a journal has forked, each with its `since`. This node does not vote in them.
    pub forked: VecMap<PartitionId, Epoch>,
    /// The topology says that this store's data is void. It takes no writes until the data is deleted.
    pub is_void: bool,
    /// A bit for each group in which the other owners have compared their data since this store became void.
    pub redundant_groups: u16,
    /// The topology has had this node refilled since its start.
    pub was_refilled: bool,
    /// The page of a move for which the disk has no room, and since when.
    pub stop: Option<(Stop, Micros)>,
    /// The largest cell of another owner that the disk has lately had no room for.
    pub unstored: Option<Unstored>,
}

/// A cell that repair has brought, and the disk has refused.
#[derive(Debug, Clone)]
pub struct Unstored {
    cell_key: Bytes,
    bytes: u64,
    at: Micros,
}

impl PartitionStatus {
    /// Notes that the disk has no room for a cell that other owners have.
    pub fn on_cell_refused(&mut self, now: Micros, cell_key: &[u8], bytes: u64) {
        let is_same = self.unstored.as_ref().is_some_and(|it| it.cell_key == cell_key);
        if is_same || self.unstored_bytes(now) <= Some(bytes) {
            self.unstored = Some(Unstored { cell_key: Bytes::copy_from_slice(cell_key), bytes, at: now });
        }
    }

    #[inline]
    pub fn on_cell_stored(&mut self, cell_key: &[u8]) {
        self.unstored.take_if(|it| it.cell_key == cell_key);
    }

    /// Returns the size of that cell.
    pub fn unstored_bytes(&self, now: Micros) -> Option<u64> {
        self.unstored.as_ref().filter(|it| now < it.at + UNSTORED_FOR).map(|it| it.bytes)
    }

    /// Whether this node may have missed writes of a partition, so that its answer counts in no read.
    #[inline]
    pub fn is_behind(&self, partition: PartitionId) -> bool {
        self.behind_groups & 1 << group_of(partition) != 0
    }
    #[inline]
    pub fn is_forked(&self, partition: PartitionId) -> bool {
        !self.forked.is_empty() && self.forked.contains_key(&partition)
    }
    #[inline]
    pub fn is_filling(&self, partition: PartitionId) -> bool {
        !self.filling.is_empty() && self.filling.contains(&partition)
    }
}

impl Context {
    /// Whether a page of so many bytes may be stored, or with 0 be asked for. The pages of a partition that moves here must leave
    /// room for clients. Once one has not fitted, none is asked for until that one would. `journal` is the keyspace of the page,
    /// if it is strong.
    pub fn has_room_for_page(
        &mut self,
        partition: PartitionId,
        journal: Option<KeyspaceId>,
        bytes: u64,
    ) -> bool {
        if !self.partition(partition).is_gained_by(self.me()) {
            return true;
        }
        let (stop, since) = match self.status.stop {
            Some((earlier, since)) if earlier.page_bytes >= bytes => (earlier, since),
            _ => (Stop { partition, page_bytes: bytes, journal }, self.now().mono),
        };
        let has_room = self.store.has_room_for_move(stop.page_bytes);
        self.status.stop = (!has_room).then_some((stop, since));
        if has_room {
            self.store.on_move_page(bytes);
        }
        has_room
    }

    /// Whether this node, new to a partition, cannot tell yet which writes are too old for it.
    pub fn is_new_to(&self, partition: PartitionId) -> bool {
        self.config.collect_after.is_some()
            && self.status.is_filling(partition)
            && self.status.heard_groups & 1 << group_of(partition) == 0
            && self.store.repaired().through(partition) == Hlc(0)
    }
}
