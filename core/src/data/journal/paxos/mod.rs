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
//! The roles are in `acceptor.rs`, `leader.rs` with `term.rs`, and `follower.rs`. [`Paxos`] in `roles.rs`
//! passes each message to its role. `lag.rs` says when a follower has caught up, and `state_machine.rs` is all
//! that the roles know of their user.
//!
//! A step's id is its index and its *name*, which is the ballot under which it was first proposed. It keeps
//! that name when a later leader recovers it. Ids sort by name, then by index. Each step also names its
//! predecessor (`Step::before`), so an id stands for the whole log up to that step.
//!
//! # The rules that make it safe
//!
//! 1. **A step is committed once a majority has accepted it under one ballot** (`Term::on_accepted`). That
//!    makes a `Committed`, without which no client is answered (`Paxos::finish`).
//! 2. **An acceptor never votes below its promise, and its votes are on disk before they leave**
//!    (`acceptor.rs`).
//! 3. **An acceptor accepts across a gap, and keeps its step for an index until it has applied that index**
//!    or accepts another under a greater ballot (`Acceptor::on_accept`). So an owner that lags votes at once.
//! 4. **A new leader gets the promises of a majority, applies all that any of them has applied, and proposes
//!    again what may be committed** (`Term::recover`).
//! 5. **A step is proposed only on top of a committed one, and one ballot proposes one successor of a step.**
//!    The proposal is a part of its `Term`, so a leader cannot give it up and keep the ballot.
//! 6. **No step has a smaller name than its predecessor**, so the greater of two ids is further along. A
//!    leader that has applied a step of a greater ballot steps down (`Leader::advance`). A sole owner takes
//!    its promised ballot instead. `Term::check_proposal` asserts this rule, among several owners, and the
//!    one before.
//! 7. **A step is applied only when its id is known to be committed**, and only on top of its predecessor.
//!    `Follower::apply` asserts the predecessor, and its callers know of the commit: from their own count of
//!    votes (`Paxos::on_vote`), from a peer (`Follower::next_committed`), or because the source of a fetch
//!    had applied the step (`Follower::on_fetched_step`).
//! 8. **Votes count only among one set of owners.** An acceptor refuses a leader that knows other owners
//!    (`owners::check_epoch`). A leader counts votes by their ballot, and ends its term when the owners
//!    change (`Paxos::on_view`). While a partition moves, a step needs a majority of the old owners. Once
//!    the new ones are no longer learners, it needs one of theirs too. The move ends only when every
//!    majority of the new owners would find each committed step (`vote_transfer.rs`).
//! 9. **A read waits until its node has applied all that a majority had accepted** (`read_index.rs`).
//!
//! A *sole owner* is a majority by itself. It skips both phases, and applies its step at once. The state
//! machine holds the answers back until that write is on disk, and so long no fetch is answered.
//!
//! The rules assume that a disk keeps what was synced. A keyspace may choose to vote before the sync, and an
//! operator may restore an old data folder. Then acknowledged writes can be lost, and two owners can apply
//! different steps at one index. `forks.rs` deals with that.
//!
//! Assertions guard the rules on this node's own state and output. Bytes from a peer or a disk never fail
//! one. `cx.has_bug(…)` is always false in the product: test builds use it to break a rule on purpose, and so
//! prove that the simulator notices.
//!
//! # What it builds on
//!
//! | name | meaning |
//! | --- | --- |
//! | shard | one thread's part of a node, with a store of its own and many journals |
//! | partition, keyspace | a range of keys with its owners; a database. Each pair has one journal |
//! | `cx.store` | the durable state (`store/steps.rs`). Writes are atomic, and become durable in order |
//! | `applied()` | the id of the last step that the records show |
//! | `newest()` | the same, or the id of the next step while that is large and applied in slices |
//! | `Head` | an owner's `applied()`, and the last index that it has applied or accepted |
//! | `Ballot` | a round, a member, and a nonce of the member's start; ballots sort in that order |
//! | `Electorate` | the acceptors. `is_decided(f)` says whether those for which `f` holds are a quorum |
//! | `since` | the epoch of the topology in which a partition's electorate or settings last changed |
//! | nudge | asks a leader to commit up to an index although no client waits |
//! | register | a key of the first release of strong keyspaces. A journal's first steps import those |
//! | at risk, merging | states of a partition after a loss or a fork, in which no step is proposed |
//!
//! A node sends messages to itself like to any other owner, so its own vote takes the same path. It gets them
//! in order, and before its leader has another turn.
//!
//! Source: Lamport, "Paxos Made Simple", §3. Differs: a journal has one uncommitted proposal at a time. Reads
//! follow Raft's thesis, §6.4, but run at any owner.

mod acceptor;
mod comparison;
mod fetch_source;
mod fetches;
mod follower;
mod forks;
mod lag;
mod leader;
mod leadership;
mod owners;
mod progress;
mod proposal;
mod read_index;
mod reply_to;
mod roles;
mod shortage;
mod space;
mod state_machine;
mod term;
#[cfg(test)]
mod tests;
mod vote_transfer;

pub use leader::{Demand, LeaderStatus};
pub use leadership::Leadership;
pub use owners::{
    candidates, check_epoch, check_majority, check_own_epoch, has_void_data, is_sole_owner, is_unused,
    may_lead, nearest,
};
pub use proposal::Committed;
pub use read_index::Queries;
pub use reply_to::{ReplyTo, Unsynced};
pub use roles::{Paxos, Turn};
pub use space::{lacks_own_space, purpose_of};
pub use state_machine::{Reader, StateMachine};
pub use vote_transfer::Inherited;
