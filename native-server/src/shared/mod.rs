//! The state that all threads of a node share: the memory budget of clients, their subscriptions and cached keys, what other
//! members have reported, the users, and the function libraries.
//!
//! `shared` opens no socket and starts no request. Each part imports only those listed before it.

pub mod budget;
pub mod feed;
pub mod recipient;

pub mod tracking;

pub mod pubsub;

pub mod access;
pub mod libraries;
pub mod member_states;
