//! Judges whether this shard's disk hangs. A slow disk does not: the limit follows how long it has taken
//! lately.

use crate::base::Micros;
use crate::data::store::Until;
use crate::data::timing::{DISK_HUNG_AFTER_MAX, SILENT_AFTER};

/// What a request waits for. Each goes on by itself, so progress of one says nothing of another.
#[derive(Debug, Clone, Copy)]
pub enum DiskWait {
    Write,
    Sync,
    Read,
}

impl From<Until> for DiskWait {
    #[inline]
    fn from(until: Until) -> DiskWait {
        if until == Until::Synced { DiskWait::Sync } else { DiskWait::Write }
    }
}

#[derive(Debug, Clone, Default)]
pub struct DiskHealth {
    queues: [Queue; 3],
    /// No time before then counts against the disk. It still counts for how slow the disk is.
    excused_until: Micros,
}

#[derive(Debug, Clone, Default)]
struct Queue {
    count: u32,
    /// When the first wait began, or the last one ended.
    since: Micros,
    /// The last times between two ends, newest first.
    recent: [Micros; 8],
}

impl DiskHealth {
    /// Notes that `count` waits begin.
    #[inline]
    pub fn begin(&mut self, wait: DiskWait, count: u32, now: Micros) {
        let queue = &mut self.queues[wait as usize];
        if queue.count == 0 {
            queue.since = now;
        }
        queue.count += count;
    }

    /// Notes that one wait has ended: the disk has done its work at that time, or the wait is given up.
    #[inline]
    pub fn end(&mut self, wait: DiskWait, done_at: Option<Micros>) {
        let queue = &mut self.queues[wait as usize];
        queue.count -= 1;
        if let Some(now) = done_at.filter(|now| queue.since < *now) {
            queue.recent.rotate_right(1);
            (queue.recent[0], queue.since) = (now - queue.since, now);
        }
    }

    /// Begins the waits again after a pause of the shard, which says nothing about its disk.
    pub fn on_resume(&mut self, now: Micros) {
        self.queues.iter_mut().for_each(|queue| queue.since = now);
    }

    /// Counts no time before then against the disk.
    pub fn excuse_until(&mut self, until: Micros) {
        self.excused_until = self.excused_until.max(until);
    }

    #[inline]
    pub fn hangs(&self, now: Micros) -> bool {
        self.queues.iter().any(|queue| {
            let waited = now.since(queue.since.max(self.excused_until));
            let limit = || SILENT_AFTER + Micros(4 * queue.recent.iter().max().map_or(0, |it| it.0));
            queue.count > 0 && waited > SILENT_AFTER && waited > limit().min(DISK_HUNG_AFTER_MAX)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_has_been_slow_has_longer() {
        let (mut disk, ms) = (DiskHealth::default(), Micros::from_millis);
        disk.begin(DiskWait::Sync, 2, ms(1_000));
        assert_eq!([1_200, 1_201].map(|now| disk.hangs(ms(now))), [false, true]);
        disk.end(DiskWait::Sync, Some(ms(1_300)));
        assert_eq!([2_700, 2_701].map(|now| disk.hangs(ms(now))), [false, true]);
        disk.begin(DiskWait::Write, 1, ms(2_800));
        disk.end(DiskWait::Write, Some(ms(2_801)));
        assert!(disk.hangs(ms(2_802)), "a write that ends says nothing of a sync");
        disk.end(DiskWait::Sync, Some(ms(3_000)));
        assert!(!disk.hangs(ms(60_000)));
    }

    #[test]
    fn a_slow_sync_counts_as_slow_also_when_it_was_excused() {
        let (mut disk, ms) = (DiskHealth::default(), Micros::from_millis);
        disk.begin(DiskWait::Sync, 2, ms(1_000));
        disk.excuse_until(ms(1_290));
        assert!(!disk.hangs(ms(1_299)));
        disk.end(DiskWait::Sync, Some(ms(1_300)));
        assert_eq!([2_700, 2_701].map(|now| disk.hangs(ms(now))), [false, true]);
    }
}
