//! Kvorum's native server: sockets, files and threads around the machines of `kvorum-core`.
//!
//! The core decides; this crate performs. Its layers are listed from the bottom up, and each imports only those before it.
//! Read [`server`] first, which starts a node, and then [`reactor`], which runs the data threads.

pub mod host;

pub mod api;
pub mod shared;

pub mod command;
pub mod peer;

pub mod reactor;

pub mod admin;
pub mod server;

pub mod cli;

// A bug that can be switched on has no place in anything that is shipped.
const _: () = assert!(!kvorum_core::base::sabotage::IS_BUILT_IN, "built with the feature `sabotage`");
