//! Guests: users who act in a running world from outside, through the page, JavaScript or a script.
//!
//! Each action becomes a line of the script, one microsecond after the present time and behind all other lines of that
//! time. The script of such a world therefore makes the same run again. Guests' writes are judged as those of clients
//! are.

use super::World;
use crate::base::Micros;
use crate::sim::script::{Action, ConnectionNumber, GuestNumber, Line, NodeIndex, SCRIPT_LINES_MAX, Script};
use crate::sim::workloads::{CallEnd, CallNumber, Guest, SubmitError};
use alloc::vec::Vec;
use bytes::Bytes;

impl World {
    /// Does something next. For a guest's request the number under which it is found in [`World::guest`].
    pub fn submit(&mut self, action: Action) -> Result<Option<GuestNumber>, SubmitError> {
        if self.script_room() == 0 {
            return Err(SubmitError("the script is full: start again"));
        }
        if let Action::Call(node, connection, words) = action {
            return self.submit_call(node, connection, words).map(|_| None);
        }
        let is_ask = |line: &&Line| matches!(line.action, Action::Ask(..));
        let index = self.insert_line(action);
        Ok(is_ask(&&self.cluster.script.lines[index]).then(|| {
            let before =
                self.cluster.script.lines[self.cluster.next_line..index].iter().filter(is_ask).count();
            GuestNumber((self.workloads.keys.guests().len() + before) as u32)
        }))
    }

    /// Returns the index of its line.
    fn insert_line(&mut self, action: Action) -> usize {
        let at = self.cluster.now + Micros(1);
        let index = self.cluster.next_line
            + self.cluster.script.lines[self.cluster.next_line..].partition_point(|line| line.at <= at);
        self.cluster.script.lines.insert(index, Line { at, action });
        index
    }

    /// How many more things can be done to it.
    pub fn script_room(&self) -> usize {
        SCRIPT_LINES_MAX.saturating_sub(self.cluster.script.lines.len() - self.workloads.calls.line_count())
    }

    /// What was done to this world, and what still will be.
    pub fn script(&self) -> &Script {
        &self.cluster.script
    }

    /// A guest's request; `None` while it was not asked.
    pub fn guest(&self, number: GuestNumber) -> Option<&Guest> {
        self.workloads.keys.guests().get(number.0 as usize)
    }

    /// A connection that no line of the script has used.
    pub fn connect(&mut self) -> ConnectionNumber {
        self.workloads.calls.connect()
    }

    /// Sends a command next. [`World::take_ended_call`] has its end.
    pub fn submit_call(
        &mut self,
        node: NodeIndex,
        connection: ConnectionNumber,
        words: Vec<Bytes>,
    ) -> Result<CallNumber, SubmitError> {
        self.workloads.calls.admit(&words)?;
        let call = CallNumber(self.insert_line(Action::Call(node, connection, words)) as u32);
        self.workloads.calls.await_end(call);
        Ok(call)
    }

    /// Whether a submitted call has ended, and was not taken yet.
    pub fn has_ended_call(&self) -> bool {
        self.workloads.calls.has_ended_call()
    }

    /// Takes the first submitted call that has ended.
    pub fn take_ended_call(&mut self) -> Option<(CallNumber, CallEnd)> {
        self.workloads.calls.take_ended_call()
    }

    /// Whether all commands under way are blocking ones that wait without a timeout.
    pub fn calls_wait_for_ever(&mut self) -> bool {
        self.workloads.calls.wait_for_ever()
    }

    /// How many requests and calls were made, and how many of them are done.
    pub(super) fn request_counts(&self) -> (u32, u32) {
        let (asked, done) = self.workloads.calls.counts();
        (self.history().len() + asked, self.history().done_count() + done)
    }
}

#[cfg(test)]
mod tests;
