//! The change feed, from which the server makes notifications and invalidations.
//!
//! A shard that wants the feed is a `listener` of all its journals. Their owners keep a `backlog` for it.

mod backlog;
mod listener;

pub use backlog::Backlog;
pub use listener::Listener;
