//! `kvorum server`, which starts and ends a node, and `kvorum recover`, `check` and `reshard`, which work on the data folder of
//! a stopped one. `kvorum restore` makes a data folder from a backup.
//!
//! Read `options` first, then `run`, which calls the parts before it. Each part imports only those listed before it.

mod advertise;
mod failure;
mod files;
mod given;
pub mod memory;
mod random;
pub mod shard_count;

mod data_dir;
mod options;

mod bootstrap_guard;
mod early_http;
mod ignored;
mod stop_mark;
mod systemd;
mod welcome;

mod run;

mod check;
mod recover;
mod reshard;
mod restore;

pub use check::{CheckOptions, check};
pub use failure::Failure;
pub use given::{Given, Origin};
pub use options::{ServerOptions, bytes_of, time_of};
pub use recover::{RecoverOptions, recover};
pub use reshard::{ReshardOptions, reshard};
pub use restore::restore;
pub use run::{KEY_BYTES_MAX, VALUE_BYTES_MAX, serve};
