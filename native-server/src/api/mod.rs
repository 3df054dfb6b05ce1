//! The formats that a node and the command line both use.

pub mod backup;
