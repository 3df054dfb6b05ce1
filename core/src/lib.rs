//! The deterministic core of Kvorum: everything that decides, nothing that performs.
//!
//! `core` reads no clock, no entropy, no environment and owns no IO. Each machine in it has four verbs: `handle` takes
//! what happened, `poll` says what to do next, `wake_at` says when to call again, `snapshot` is a picture of it. The
//! native server, the browser module and the simulator drive the same machines.
//!
//! # What the crate offers
//!
//! These modules, and the ids and clocks in [`base`], are for other programs. Their types may get further fields in a later
//! release, so build them with their constructors.
//!
//! - [`storage`]: the interface to files, over a folder or in memory with simulated crashes;
//! - [`lsm`]: the storage engine, a log-structured merge tree;
//! - [`ring`]: partitions, their owners, and the topology of a cluster;
//! - [`quorum`]: which replicas a request asks, and when their answers suffice;
//! - [`version`]: dotted version vectors, siblings and their merge;
//! - [`sim::run`]: a simulated cluster with faults and checkers, determined by one seed.
//!
//! The folder `examples` has a durable store on files, a write with a quorum, and a simulation.
//!
//! The crate is `no_std`. Its feature **`std`** adds `storage::FileStorage` and `storage::FolderLock`, for Unix.
//!
//! The modules `value`, `message`, `register`, `control`, `data`, `backup`, `command` and `node` are internal. They are public only
//! because Kvorum's own server and WebAssembly module drive them, and any release may change them. The same holds for the rest
//! of [`sim`].
//!
//! # Reading the source
//!
//! Layers, bottom up; imports point downward only: `base`, `storage`, `lsm`, `version`, `value`, `ring`, `quorum`,
//! `message`, `register`, `control` and `data`, `backup`, `command` and `node`, `sim`.
//!
//! To read the core for the first time, begin with the head of one centre and follow the files that it names:
//! `data/shard.rs` for a request, `control/mod.rs` for membership, `lsm/db.rs` for the storage engine,
//! `sim/mod.rs` for the simulator.
#![no_std]

extern crate alloc;
#[cfg(any(test, feature = "std"))]
extern crate std;

pub mod base;
pub mod lsm;
pub mod quorum;
pub mod ring;
pub mod sim;
pub mod storage;
pub mod version;

// Internal: the wiring between the core and its own hosts.
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod command;
#[doc(hidden)]
pub mod control;
#[doc(hidden)]
pub mod data;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod node;
#[doc(hidden)]
pub mod register;
#[doc(hidden)]
pub mod value;
