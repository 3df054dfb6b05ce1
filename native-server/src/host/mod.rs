//! What the server needs of its machine: clocks, the log, files, connections with their TLS, and the parser of what clients send.
//!
//! `host` knows no cluster, no users, and not what a command means. Each part imports only those listed before it.

pub mod clock;
pub mod log;

pub(crate) mod reloads;
pub mod tuning;
pub mod unusable;

pub mod disk;

pub mod keepalive;
pub mod stream;

pub mod certificates;
pub mod resp;
