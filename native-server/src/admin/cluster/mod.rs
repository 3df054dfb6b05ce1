//! The routes by which operators change the cluster or this node, and the Redis commands that need the whole cluster
//! (`client_calls`). Each part imports only those listed before it.

mod spread;

pub mod departure;
pub mod keyspaces;
pub mod lead_zones;
pub mod loss;
pub mod zone;

pub mod sharding;

pub mod preflight;

pub mod clock;
pub mod compaction;

pub mod libraries;
pub mod named_clients;
pub mod subscribers;

pub mod client_calls;
