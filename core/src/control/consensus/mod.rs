//! Consensus on the topology: this node's vote on the next one, and the decided one that it holds.
//!
//! Each epoch has a CASPaxos [`register`](crate::register) of its own, which decides the topology that
//! follows. `acceptor` is this node's durable vote in it, and `proposer` sends this node's questions.
//! `decided` holds the result, `fetcher` gets a result that this node has missed, and `behind` notices when a
//! result is not stored in time.
//!
//! `consensus` does not know how a topology is computed, who has asked for it, or who is Down.

pub mod acceptor;
pub mod behind;
pub mod decided;
pub mod fetcher;
pub mod proposer;
