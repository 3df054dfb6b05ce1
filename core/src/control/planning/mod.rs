//! Planning: collects what nodes, operators and shards request, and computes the next topology from it.
//!
//! - `admission` says who may join, and `newcomers` calls off joins that cannot finish.
//! - `learners` says when the new owners of a partition get their votes.
//! - `departure` says who may leave, and `away` whether the others can do without a member's data.
//!   `forecast` says how full their disks would be.
//! - `refill` says when a member's data is given up without an operator: after `--away-max`, or after damage.
//!   `recopy` says which refills and removals wait until each write has its copies again.
//! - `assignment`, `keyspaces`, `setting` and `users` are requests of operators, which `repeated` keeps.
//! - `sharding` takes a single keyspace through the stages of its sharding.
//! - `reports` keeps what shards say, and `protocol_gate` whether all members speak the newest protocol.
//! - `moves` turns a claim into moves. `room` knows the members' disks, `disk_news` says when they are told of this one, and
//!   `waiting` puts off the moves that do not fit.
//! - `inheritance` has the settings that a recovered cluster must still take over.
//! - `evolution` computes the next topology, `safeguards` its risks and merges, and `voter_list` its voters.
//! - `schedule` says when this node proposes it.
//!
//! `planning` knows no ballots and no disk. A plan counts only when `consensus` has decided it.

pub mod admission;
pub mod assignment;
pub mod away;
pub mod departure;
mod disk_news;
pub mod evolution;
pub mod forecast;
pub mod inheritance;
pub mod keyspaces;
pub mod learners;
pub mod moves;
pub mod newcomers;
pub mod protocol_gate;
pub mod recopy;
pub mod refill;
pub mod repeated;
pub mod reports;
pub mod room;
pub mod safeguards;
pub mod schedule;
pub mod setting;
pub mod sharding;
pub mod users;
pub mod voter_list;
pub mod waiting;
