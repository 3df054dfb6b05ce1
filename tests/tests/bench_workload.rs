//! Runs the unit tests of the engine benchmark's workload, whose crate is outside the workspace.

#[rustfmt::skip]
#[allow(dead_code, clippy::all, reason = "the rest of the file is used by the benchmark")]
#[path = "../peers/lsm-peers/src/workload.rs"]
mod workload;
