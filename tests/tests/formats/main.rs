//! Checks that this build opens the data folders and backups of released builds without losing anything, and
//! leaves folders of a later format alone.
//!
//! The data is in `tests/data`. `tests/src/folders.rs` says how it is kept, and `CONTRIBUTING.md` how it is made.

mod backups;
mod damage;
mod dead_member;
mod released;
mod requests;
mod sharding;
mod topologies;
