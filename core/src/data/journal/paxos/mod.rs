//! Multi-Paxos for the journals of one shard. It knows no command: a step is bytes to it.
//!
//! A *journal* is a replicated log, and a *step* is one of its entries. The owners of the journal's partition
//! are its acceptors and followers, and any of them may lead. There is no election and no lease. An owner
//! that gets a request prepares a ballot, and keeps it until it meets a greater one.
//!
//! ```text
//!  leader                                   acceptors
//!    ├── Prepare(ballot) ──────────────────────▶ │  sync the promise
//!    │ ◀────────── Promise(applied, accepted) ───┤
//!    │   with a majority: fetch what they have applied, propose again what they have accepted
//!    ├── Accept(ballot, step) ─────────────────▶ │  sync the step
//!    │ ◀───────────────────────────── Accepted ──┤
//!    │   with a majority: the step is committed; apply it, and answer its clients
//!    ├── Commit(step id) ──────────────────────▶ │  apply it
//! ```
//!
//! A step's id is its index and its *name*, which is the ballot under which it was first proposed. It keeps
//! that name when a later leader recovers it. Ids sort by name, then by index. Each step also names its
//! predecessor (`Step::before`), so an id stands for the whole log up to that step.
//!
//! # The rules that make it safe
//!
//! 1. **A step is committed once a majority has accepted it**, of both sets of owners while a partition
//!    moves. No client is answered earlier (`Leader::on_accepted`).
//! 2. **An acceptor never votes below its promise, and no vote leaves before it is durable** (`acceptor.rs`).
//! 3. **An acceptor accepts across a gap, and keeps a step at each index until it has applied that index.**
//!    So an owner that lags votes at once (`Acceptor::on_accept`).
//! 4. **A new leader first applies what a majority has applied, and proposes again what may be committed**
//!    (`Term::recover`).
//! 5. **One ballot proposes one successor of a step, and no step has a smaller name than its predecessor**
//!    (`Term::check_proposal`). Owners rely on that order when they compare how far they are.
//! 6. **A step is applied only when its id is known to be committed**, not its index alone, and only on top
//!    of its predecessor (`Follower::next_committed`).
//! 7. **Messages name the epoch in which the owners last changed.** An acceptor that knows other owners does
//!    not vote (`owners::check_epoch`), and a new owner's vote counts only after `vote_transfer.rs`.
//! 8. **A read waits until its node has applied all that a majority had accepted** (`read_index.rs`).
//!
//! Assertions guard these rules on this node's own state and output. Bytes from a peer or a disk never fail
//! one. `cx.has_bug(…)` is always false in the product: test builds use it to break a rule on purpose, and so
//! prove that the simulator notices.
//!
//! # What it builds on
//!
//! The durable state of a journal is in `cx.store` (`data/store/steps.rs`): the promised ballot, the accepted
//! steps by index, and the last applied step with the records that result. Each write to it is atomic, and
//! the writes of a shard become durable in order. An `Electorate` (`quorum/electorate.rs`) counts majorities.
//! A node sends messages to itself like to any other owner, so its own vote takes the same path.
//!
//! Source: Lamport, "Paxos Made Simple", §3. Differs: a journal has one uncommitted proposal at a time. Reads
//! follow Raft's thesis, §6.4, but run at any owner.

mod acceptor;
mod comparison;
mod fetch_source;
mod follower;
mod forks;
mod leader;
mod leadership;
mod owners;
mod progress;
mod proposal;
mod read_index;
mod replica;
mod reply_to;
mod space;
mod state_machine;
mod term;
#[cfg(test)]
mod tests;
mod vote_transfer;

pub use leader::{Demand, LeaderStatus};
pub use owners::{
    candidates, check_epoch, check_majority, check_own_epoch, electorate, has_void_data, is_heard,
    is_sole_owner, is_unused, may_lead, nearest,
};
pub use proposal::Committed;
pub use replica::{Replica, Turn};
pub use reply_to::{ReplyTo, Unsynced};
pub use space::{lacks_own_space, purpose_of};
pub use state_machine::{Reader, StateMachine};
pub use term::RegisterPage;
pub use vote_transfer::Inherited;
