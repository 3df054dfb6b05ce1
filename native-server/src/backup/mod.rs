//! The formats of a backup: its `folder`, which holds a `manifest` and a file of `keys`, and the `wire` format in which
//! members send their copies.
//!
//! `admin/backup.rs` reads the copies of one member, `cli/backup` merges those of all members and writes the folder, and
//! `server/restore.rs` makes a data folder from it. This module knows no sockets and no engine.

mod folder;
pub(crate) mod keys;
mod manifest;

pub mod wire;

pub use folder::{Backup, Unfinished, claim_folder, io_failure, local_folder, sync_folder};
pub use keys::Entry;
pub use manifest::Manifest;

#[cfg(test)]
pub(crate) mod tests;
