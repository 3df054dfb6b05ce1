//! Draws the script of a seed: which faults come, and when.
//!
//! A `profile` names a kind of run. `nemesis` draws the usual faults, `hazards` adds those that destroy data,
//! and the other files have the scenes of one profile each. `size` fits a run to a chosen number of nodes.

mod pipelines;
mod profile;

mod hazards;
mod nemesis;
mod sharding;
mod size;

mod backups;
mod bug_scenes;
mod caches;
mod cluster;
mod damage;
mod folders;
mod functions;
mod joins;
mod large;
mod moves;
mod slow;
mod stalls;
mod transfers;

pub(super) use nemesis::starts;
pub use nemesis::{calm_script, default_script};
pub use profile::Profile;
