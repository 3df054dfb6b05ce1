//! `kvorum server`, which starts and ends a node, and `kvorum recover`, `check` and `reshard`, which work on the data folder of
//! a stopped one. `kvorum restore` makes a data folder from a backup.
//!
//! Read `options` first, then `run`, which calls the other parts.

mod given;
mod ignored;
mod options;
mod run;

mod data_dir;
mod files;

mod advertise;

mod bootstrap_guard;
mod early_http;
pub mod memory;
pub mod shard_count;
mod stop_mark;
mod systemd;

mod check;
mod recover;
mod reshard;
mod restore;

pub use check::{CheckOptions, check};
pub use data_dir::DataDir;
pub use given::{Given, Origin};
pub use options::{ServerOptions, bytes_of, time_of};
pub use recover::{RecoverOptions, recover};
pub use reshard::{ReshardOptions, reshard};
pub use restore::restore;
pub use run::{Failure, KEY_BYTES_MAX, VALUE_BYTES_MAX, serve};
