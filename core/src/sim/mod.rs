//! The simulator: a whole cluster in one thread. Its nodes are real, its disks are in memory, its network loses,
//! doubles and delays messages, its clocks are wrong, and checkers know what was promised.
//!
//! Everything is drawn from one seed: the same seed and script give the same trace, natively and in WASM. `sim` knows a
//! node only through its four verbs, its snapshot and its disk, and judges by what clients were told.
//!
//! Each part imports only those before it, which `tests/tidy` checks:
//!
//! - `script` describes a run, `verdict` names the promises, and `options` has the settings of a run;
//! - `cluster` has the hosts, the network and the queue of events;
//! - `checkers` find broken promises;
//! - `workloads` are the clients;
//! - `world` is the loop: it drives the nodes, carries out the script, and plays the operator;
//! - `faults` draws the script of a seed;
//! - `run` leads a world to its report, and `traffic` counts the messages of one.

mod options;
mod script;
mod verdict;

mod checkers;
mod cluster;
mod faults;
mod workloads;
mod world;

mod run;
mod traffic;

pub use checkers::{
    Act, Asked, Call, Check, ControlChecker, Counts, Ends, FinalKey, HeldChecker, History, Needed, OpNumber,
    Order, Outcome, QuorumChecker, Record, Seen, inventions, lost_acks, order_of, serial, value_of,
    writer_of, zombies,
};
pub use cluster::Digest;
pub use faults::{Profile, calm_script, default_script};
pub use options::{FaultLevels, Level, Options};
pub use run::{RunReport, digest_of, run, run_twice};
pub use script::{
    Action, ConnectionNumber, DiskMood, GuestAsk, GuestNumber, Habit, Line, NODE_COUNT_MAX, NetworkRates,
    NodeIndex, SCRIPT_LINES_MAX, SLOW_MS_MAX, Script, ScriptError, ScriptProblem,
};
pub use traffic::Traffic;
pub use verdict::{Checker, Verdict, Violation, ViolationPicture, checker_of};
pub use workloads::{CallEnd, CallNumber, Guest, GuestAnswer, SubmitError, commands};
#[cfg(test)]
pub(crate) use workloads::{Teller, audit_script};
pub use world::{Flight, LAST_ANSWERS, Rest, World};
