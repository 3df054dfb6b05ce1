//! Tests of shards without control planes, in small worlds where nothing happens by chance: `alone` has one shard and
//! `world` several. Each other file tells stories about the part of the data plane that it is named after.

mod alone;
mod world;

mod ahead;
mod get;
mod put;
mod scan;
mod strong;

mod replica;
mod returned;

mod collect;
mod compare;
mod handoff;
mod rebuild;
mod store;
mod transfer;
