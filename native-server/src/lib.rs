//! Kvorum's native server: sockets, files and threads around the machines of `kvorum-core`.
//!
//! The core decides; this crate performs. Read [`server`] first, which starts a node, then [`reactor`], the turn loop
//! of the data path. [`resp`] and [`command`] are what clients speak, [`peer`] is what nodes speak, [`admin`] is HTTP
//! for operators, and [`cli`] is the command line. All connections are a [`stream::Stream`], which [`certificates`] may
//! encrypt; [`access`] has the users, [`budget`] the memory that clients share, [`pubsub`] their subscriptions,
//! [`member_states`] what other nodes have told of themselves, and [`tuning`] the settings that change while the node runs.

pub mod cli;
pub mod server;

pub mod reactor;

pub mod command;
pub mod peer;
pub mod resp;

pub mod admin;
pub mod backup;

pub mod access;
pub mod budget;
pub mod certificates;
pub mod feed;
pub mod member_states;
pub mod pubsub;
mod reloads;
pub mod tracking;
pub mod tuning;
pub mod unusable;

pub mod clock;
pub mod disk;
pub mod keepalive;
pub mod log;
pub mod stream;

// A bug that can be switched on has no place in anything that is shipped.
const _: () = assert!(!kvorum_core::base::sabotage::IS_BUILT_IN, "built with the feature `sabotage`");
