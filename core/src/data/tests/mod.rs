//! Tests of shards without control planes, in small worlds where nothing happens by chance: `alone` has one shard and
//! `world` several. Each other file tells stories about the part of the data plane that it is named after.

mod alone;
mod world;

pub(super) use alone::cell;

mod get;
mod overload;
mod prefetch;
mod put;
mod scan;
mod strong;

mod batches;
mod bundles;
mod catch_up;
mod handover;
mod large_steps;
mod listings;
mod loads;
mod pressure;
mod registers;
mod replica;
mod requests;
mod stalls;
mod waiters;
mod watches;

mod anti_entropy;
mod checkpoint;
mod feed;
mod gc;
mod handoff;
mod rebuild;
mod transfer;

pub(super) use alone::config;
