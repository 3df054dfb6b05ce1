//! The simulator: a whole cluster in one thread. Its nodes are real, its disks are in memory, its network loses,
//! doubles and delays messages, its clocks are wrong, and checkers know what was promised.
//!
//! Everything is drawn from one seed: the same seed and script give the same trace, natively and in WASM. `sim` knows a
//! node only through its four verbs, its snapshot and its disk, and judges by what clients were told. In reading order:
//!
//! - `world` is the loop; `host` is a computer, `network` the links between them, `queue` has each `event` to come, `lives` starts
//!   and ends the hosts, and `operator` lets nodes leave and says where they stand, `remedies` follows the list of problems,
//!   and `rescue` judges what is left then;
//! - `swarm` draws the options of a run and `nemesis` its faults, as a `script` (with bytes written by `word`). `hazards`
//!   adds the faults that destroy data, `slow` those that last (with the lines of `strain`), and `profile` names the kinds of runs;
//! - `size` fits a run to a chosen number of nodes, and `traffic` counts the messages of such a cluster;
//! - `joins` draws and judges joins that cannot finish, and `folders` starts on any data folder;
//! - `client` and `guest` are those who ask, `requests` leads what they ask to an end, and `history` records them.
//!   `calls` runs the Redis commands of guests.
//!   `bank` has clients with transactions, `workers` those of job queues, and `steady` those that measure progress.
//!   `caches` has those of a cache, `listeners` those that follow changes,
//!   `sessions` those of a node alone whose clock jumps, and `clocks` notes when clocks were wrong;
//! - `checkers` and `judge` find broken promises, `verdict` names them and says which of them each named bug breaks, and
//!   `rest` and `run` lead a world to its judgement;
//! - `picture` shows a world to the page.

mod event;
mod host;
mod lives;
mod network;
mod operator;
mod queue;
mod remedies;
mod rescue;
mod world;

mod folders;
mod hazards;
mod joins;
mod nemesis;
mod profile;
mod script;
mod size;
mod slow;
mod strain;
mod swarm;
mod upgrade;
mod word;

mod bank;
mod caches;
mod calls;
mod client;
mod clocks;
mod filling;
mod guest;
mod history;
mod listeners;
mod requests;
mod sessions;
mod steady;
mod workers;

mod checkers;
mod digest;
mod judge;
mod rest;
mod run;
mod traffic;
mod verdict;

mod picture;
mod tree_picture;

#[cfg(test)]
pub(crate) use bank::Teller;
pub use calls::{CallEnd, CallNumber, commands};
pub use checkers::{
    Act, Call, ControlChecker, FinalKey, HeldChecker, Needed, Order, QuorumChecker, inventions, lost_acks,
    order_of, zombies,
};
pub use digest::Digest;
pub use guest::{Guest, GuestAnswer, SubmitError};
pub use history::{Asked, Ends, History, OpNumber, Outcome, Record, Seen, value_of, writer_of};
pub use nemesis::{calm_script, default_script};
pub use picture::Flight;
pub use profile::Profile;
pub use rest::Rest;
pub use run::{
    LAST_ANSWERS, RunReport, digest_of, run, run_options, run_script_twice, run_twice, trace_of,
    trace_of_script,
};
pub use script::{
    Action, ConnectionNumber, DiskMood, GuestAsk, GuestNumber, Line, NODE_COUNT_MAX, NetworkRates, NodeIndex,
    SCRIPT_LINES_MAX, SLOW_MS_MAX, Script, ScriptError, ScriptProblem,
};
pub use strain::Strain;
pub use swarm::{FaultLevels, Level, Options};
pub use traffic::Traffic;
pub use verdict::{Checker, Verdict, Violation, ViolationPicture, checker_of};
pub use world::World;
