//! Checks that this build opens the data folders and backups of released builds without losing anything, and
//! leaves folders of a later format alone.
//!
//! The data is in `tests/data`. `tests/src/folders.rs` says how it is kept, and `CONTRIBUTING.md` how it is made.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on is to say so")]

mod folders;

mod backups;
mod damage;
mod dead_member;
mod released;
