//! The formats of a backup: a `folder` or a `stream`, which holds a `manifest` and blocks of `keys`. `wire` has the URLs at which
//! members are asked for their copies.
//!
//! [`kvorum_core::backup`] decides which keys and settings a backup holds, and when it has all of them. The formats here only
//! make sure that a reader can tell whether all of that was written: the manifest, or the end of a stream, comes last.
//! `admin/keys/backup.rs` answers its queries, and `cli/backup.rs` writes the backup.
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
pub use kvorum_core::backup::Entry;
pub use manifest::Manifest;
pub use paced::PacedFile;
pub use reading::Backup;
pub use stream::Streaming;

#[cfg(test)]
mod tests;
