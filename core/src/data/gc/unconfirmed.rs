//! What a node alone would remove if an operator confirmed its clock.

use crate::data::context::Context;
use crate::data::journal::ended_range;
use crate::lsm::Scan;
use alloc::vec::Vec;

/// Most expired keys of one journal that are counted.
const COUNTED_MAX: u32 = 100_000;

/// The keys of a shard that have expired by a wall clock which it does not trust yet. There may be more than it counts.
#[derive(Debug)]
pub struct Unconfirmed {
    /// The trusted time, in Unix milliseconds.
    pub trusted_ms: u64,
    /// The keys of available keyspaces.
    pub key_count: u64,
    /// Each entry that these find is a key of a strong keyspace. The driver runs them where it may wait for the disk.
    pub scans: Vec<Scan>,
}

impl Unconfirmed {
    /// `None` if the clock needs no confirmation.
    pub(in crate::data) fn of(cx: &mut Context) -> Option<Unconfirmed> {
        let trusted_ms = cx.store.alone_through().filter(|_| cx.store.stretch.is_some())?.millis();
        let time_ms = cx.wall_ms();
        let key_count =
            cx.store.trees().all().map(|(.., tree)| u64::from(tree.live - tree.live_at(time_ms))).sum();
        let ranges: Vec<_> = cx
            .store
            .journals()
            .iter()
            .filter_map(|(id, _)| ended_range(cx, id, time_ms, COUNTED_MAX))
            .collect();
        let scans =
            ranges.into_iter().map(|it| cx.store.scan(it.from, it.to, it.limit, it.bytes_max)).collect();
        Some(Unconfirmed { trusted_ms, key_count, scans })
    }
}
