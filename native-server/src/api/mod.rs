//! The formats that a node and the command line both use: the bodies of the admin port's requests and answers, and the files of
//! a backup.
//!
//! `api` knows no sockets and no running node. Each part imports only those listed before it.

pub(crate) mod can_stop;
pub(crate) mod libraries;
pub(crate) mod parameters;
pub mod percent;
pub mod reports;
pub(crate) mod sharding;
pub(crate) mod status;

pub mod elements;
pub mod entry;

pub mod collection;

pub mod backup;
