//! Tests of several control planes together, without data. `world` is the small cluster that the others run
//! in.

mod faults;
mod forming;
mod joining;
mod leaving;
mod liveness;
mod refills;
mod settings;
mod sharding;
mod upgrading;
mod world;
mod zones;
