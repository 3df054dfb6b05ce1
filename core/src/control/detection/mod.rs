//! Failure detection: finds out which members answer, how far away they are, and what their clocks show.
//!
//! It works like SWIM, except that two members must report a third before it is Down. `detector` is the way
//! in. It takes in gossip, lets `prober` run the probes, and notes the reports in `suspicions`. `clocks` and
//! `round_trips` measure what the answers to probes show.
//!
//! `detection` knows only who is a member. It knows no ballots, no requests and no owners, and it never
//! changes the topology.

mod clocks;
pub mod detector;
mod prober;
mod round_trips;
pub mod suspicions;

pub use prober::silence_max;
