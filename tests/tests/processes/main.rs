//! Real `kvorum` processes on loopback: what a user meets.
//!
//! The binary is `KVORUM_BIN`, else the release build. Run with `--test-threads 1`: the machine is small, and figures
//! are printed. Timings are not asserted, except far beyond what they should be.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on is to say so")]

mod one_node;
mod starts;
mod stops;

mod commands;
mod keyspaces;
mod pipelines;
mod reads;
mod strong;
mod users;
mod walks;
mod watching;

mod bad_input;
mod cut_clients;
mod large_values;
mod stock_clients;

mod access;
mod admin_port;
mod page;

mod backup;
mod command_line;
mod import;
mod settings;

mod copies;
mod joining;
mod leaving;
mod upgrade;

mod failures;
mod full_disk;
mod lost_disks;
mod network;
mod shortages;

mod alerts;
mod supervision;
mod three_hosts;
