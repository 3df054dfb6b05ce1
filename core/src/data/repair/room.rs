//! Reports to the control plane how full the disk is, what each partition takes, and that a move here has stopped for lack of
//! room. Control then has the move wait (`control/planning/room.rs`).

use crate::base::Micros;
use crate::data::context::Context;
use crate::data::io::ToControl;
use crate::ring::{ShardUse, Stop};
use alloc::vec::Vec;

const REPORT_EVERY: Micros = Micros::from_secs(1);
/// A stop is reported when it has lasted so long. A flush may end it sooner.
const STOP_MIN: Micros = Micros::from_secs(1);
/// The same while a compaction is freeing space.
const STOP_MIN_COMPACTING: Micros = Micros::from_secs(10);

#[derive(Debug, Clone, Default)]
pub struct RoomReports {
    next_at: Micros,
    has_reported_stop: bool,
}

impl RoomReports {
    /// Control goes only by reports of its own epoch.
    pub fn on_topology(&mut self, cx: &mut Context) {
        self.next_at = Micros(0);
        let is_open = |(stop, _): &(Stop, Micros)| cx.partition(stop.partition).is_gained_by(cx.me());
        cx.status.stop = cx.status.stop.filter(is_open);
    }

    pub fn tick(&mut self, cx: &mut Context) {
        let Some(space) = cx.store.space_for_moves() else { return };
        let (now, view) = (cx.now().mono, cx.view().clone());
        if let Some((stop, _)) = cx.status.stop {
            // A stop ends when there is room, also if no page is wanted any more.
            cx.has_room_for_page(stop.partition, stop.journal, 0);
        }
        let is_move_waiting = cx.status.stop.is_some() || view.topology.waiting_for(view.me).next().is_some();
        cx.store.make_room(now, is_move_waiting);
        let patience = if cx.store.is_compacting() { STOP_MIN_COMPACTING } else { STOP_MIN };
        let stop = cx.status.stop.filter(|(_, since)| *since + patience <= now).map(|(stop, _)| stop);
        if now < self.next_at && stop.is_some() == self.has_reported_stop {
            return;
        }
        (self.next_at, self.has_reported_stop) = (now + REPORT_EVERY, stop.is_some());
        let held = cx.partitions().filter(|partition| view.owns(*partition) || cx.store.holds(*partition));
        let held: Vec<_> = held.collect();
        let (shard, shard_count, epoch) = (cx.config().shard, cx.config().shard_count, cx.epoch());
        let partitions = cx.store.partition_sizes(held.into_iter());
        let spare_bytes = cx.store.spare_bytes();
        let report = ShardUse { shard, shard_count, epoch, space, spare_bytes, partitions, stop };
        cx.tell_control(ToControl::Disk(report));
    }
}
