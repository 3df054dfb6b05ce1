//! The journal's part at the node that a client has reached: it gets transactions to a leader, and answers
//! back.
//!
//! `batcher` gathers the transactions for each journal into one `request` at a time. `forward` has an owner
//! run the reads that this node cannot. Both find an owner through `attempts`. None of them knows what a leader
//! does with a request.

mod attempts;
mod batcher;
mod forward;
mod request;

pub use batcher::Batcher;
pub use forward::Forwarder;
