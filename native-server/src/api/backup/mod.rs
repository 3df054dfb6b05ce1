//! The formats of a backup: a `folder` or a `stream`, which holds a `manifest` and blocks of `keys`, and the `wire` format in which
//! members send their copies.
//!
//! `admin/keys/backup.rs` reads the copies of one member, and `cli/backup` merges those of all members and writes the backup.
//! `server/restore.rs` makes a data folder from it, and `cli/restore.rs` writes its `contents` to a running cluster. This module knows no
//! sockets and no engine.

mod folder;
pub(crate) mod keys;
mod manifest;
mod paced;
mod stream;

mod contents;
mod reading;

pub mod wire;

pub use contents::Contents;
pub use folder::{Unfinished, claim_folder, io_failure, local_folder, sync_folder};
pub use keys::Entry;
pub use manifest::Manifest;
pub use paced::PacedFile;
pub use reading::Backup;
pub use stream::Streaming;

#[cfg(test)]
pub(crate) mod tests;
