//! What Paxos tells the rest of the journal. Requests, their results and their clients are all behind this.

use super::proposal::Committed;
use crate::base::MemberId;
use crate::data::client::Requester;
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::message::{Decline, OpId, Step, Summary};
use alloc::vec::Vec;
use bytes::Bytes;

/// The user of the journals. It is called at the moment of each event, so the records are as the event left
/// them.
pub trait StateMachine {
    type Reader: Reader;

    /// A journal has work, and wants a call of `Paxos::advance` later in this turn.
    fn schedule(&mut self, id: JournalId);

    /// This node's proposal is about to go to the acceptors, so its requests may take effect from now on. If
    /// it `is_announced`, storing it will hold this node up.
    fn on_proposed(&mut self, cx: &mut Context, id: JournalId, is_announced: bool);

    /// This node's proposal is committed, so its requests may be answered. A sole owner's step is not on disk
    /// yet, so answers must wait for `Store::is_applied_safe`. `op` names the step in traces. Returns whether
    /// further requests wait.
    fn on_committed(&mut self, cx: &mut Context, id: JournalId, op: OpId, committed: &Committed) -> bool;

    /// The acceptors in `full` have no space for this node's proposal. `on_term_ended` follows.
    fn on_no_space(&mut self, id: JournalId, step: &Step, full: &[MemberId]);

    /// This node has given up its ballot, and may prepare another. The outcome of its proposal is unknown.
    fn on_term_ended(&mut self, id: JournalId);

    /// This node has stopped leading. The outcome of its proposal is unknown, and its requests must go
    /// elsewhere.
    fn on_step_down(&mut self, cx: &mut Context, id: JournalId, why: Decline);

    /// The records show one more committed step, of whichever leader. `before` is their summary without it.
    fn on_applied(&mut self, cx: &mut Context, id: JournalId, step: &Step, before: &Summary);

    /// This node has given up its branch of a forked journal, so the steps that it has applied do not count.
    fn on_branch_dropped(&mut self, id: JournalId);

    /// The records show every write that was acknowledged before these reads came.
    fn on_readable(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Self::Reader>);

    /// These reads have got no read index in time.
    fn on_unreadable(&mut self, cx: &mut Context, id: JournalId, readers: Vec<Self::Reader>);
}

/// A read that waits for its read index.
pub trait Reader {
    /// Returns its first key, which is prefetched and traced.
    fn key(&self) -> Option<&Bytes>;

    /// Returns who waits for it.
    fn requester(&self) -> Requester;
}
