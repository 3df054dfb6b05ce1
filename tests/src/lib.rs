//! What the tests in `tests/tests/` share: real nodes in temporary folders, a client that speaks RESP, and a load that
//! remembers which writes were acknowledged. Code that two test files need belongs here: they do not import each other.
//!
//! Nothing here sleeps for a while and hopes: [`wait::until`] asks again until a deadline.

pub mod cluster;
pub mod node;
mod ports;

pub mod conversation;
pub mod http;
pub mod peer;
pub mod resp;

pub mod caches;
pub mod keys;
pub mod load;
pub mod problems;
pub mod wait;

pub mod cluster_port;
pub mod command_line;
pub mod import;
pub mod programs;
pub mod redis;
pub mod sentinel;

pub mod clocks;
pub mod disks;
pub mod network;

pub mod dataset;
pub mod folders;

/// `short` in `make test` and `make ci`, and `long` in `make test-long`: how often a test repeats a check, or with how much data.
pub fn short_or_long<T>(short: T, long: T) -> T {
    if std::env::var_os("KVORUM_TESTS").is_some_and(|run| run == "long") { long } else { short }
}

/// Prints a measured figure, also when the test that measured it passes.
pub fn say(figure: impl std::fmt::Display) {
    use std::io::Write;
    // The test harness captures `eprintln!`, not this.
    let _ = writeln!(std::io::stderr(), "    {figure}");
}
