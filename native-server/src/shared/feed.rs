//! Whether this node follows the changes of strong keys, and who wants it to. All data threads share it.
//!
//! A client registers first, and then checks that the feed is live. A shard whose feed breaks says so first, and then disconnects all who
//! are registered. So no client relies on a broken feed.

use kvorum_core::ring::View;
use kvorum_core::value::EventClasses;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::SeqCst};

/// How much a client wants the feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    /// It tracks keys, or names the channels of events. It then misses no event when those are switched on.
    Always,
    /// It has a pattern such as `*`, which may not be meant for events.
    WithEvents,
}

/// The cluster's `notify-keyspace-events`.
#[inline]
pub fn event_classes(view: Option<&std::sync::Arc<View>>) -> EventClasses {
    EventClasses(view.map_or(0, |view| view.topology.settings.keyspace_events))
}

/// See the module.
#[derive(Debug, Default)]
pub struct FeedState {
    /// By [`Demand`].
    demands: [AtomicUsize; 2],
    /// A bit for each shard.
    live: AtomicU32,
}

impl FeedState {
    /// Counts a demand, until [`FeedState::release`].
    pub fn hold(&self, demand: Demand) {
        self.demands[demand as usize].fetch_add(1, SeqCst);
    }
    /// Ends it.
    pub fn release(&self, demand: Demand) {
        self.demands[demand as usize].fetch_sub(1, SeqCst);
    }
    /// Whether shards are to follow their journals.
    #[inline]
    pub fn is_wanted(&self, classes: EventClasses) -> bool {
        let has = |demand: Demand| self.demands[demand as usize].load(SeqCst) > 0;
        has(Demand::Always) || (classes.is_on() && has(Demand::WithEvents))
    }
    /// Notes what a shard has said.
    pub fn set_live(&self, shard: usize, is_live: bool) {
        match is_live {
            true => self.live.fetch_or(1 << shard, SeqCst),
            false => self.live.fetch_and(!(1 << shard), SeqCst),
        };
    }
    /// Whether all shards tell each change.
    pub fn is_live(&self, shard_count: u8) -> bool {
        self.live.load(SeqCst).count_ones() == u32::from(shard_count)
    }
}
