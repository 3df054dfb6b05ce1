//! Which journals have work left in this turn. Work is put off until then so that it shares messages and
//! steps.

use crate::data::store::{ByJournal, JournalId};
use alloc::{collections::VecDeque, vec::Vec};

#[derive(Debug, Clone, Default)]
pub struct Schedule {
    /// Journals whose new requests and reads are to be sent.
    to_send: Vec<JournalId>,
    /// Journals that may have a step to make, a slice to apply, or reads to run.
    to_run: VecDeque<JournalId>,
    listed: ByJournal<Listed>,
    /// Steps have used up the driver's turn.
    is_yielding: bool,
}

/// In which of the lists a journal is.
#[derive(Debug, Clone, Default)]
struct Listed {
    to_send: bool,
    to_run: bool,
}

impl Schedule {
    #[inline]
    pub fn is_due(&self) -> bool {
        !self.to_send.is_empty() || self.run_count() > 0
    }

    pub fn send_soon(&mut self, id: impl Into<Option<JournalId>>) {
        if let Some(id) = id.into()
            && !core::mem::replace(&mut self.listed.get_mut(id).to_send, true)
        {
            self.to_send.push(id);
        }
    }

    pub fn run_soon(&mut self, id: JournalId) {
        if !core::mem::replace(&mut self.listed.get_mut(id).to_run, true) {
            self.to_run.push_back(id);
        }
    }

    pub fn take_to_send(&mut self) -> Vec<JournalId> {
        self.to_send.iter().for_each(|id| self.listed.get_mut(*id).to_send = false);
        core::mem::take(&mut self.to_send)
    }

    /// Returns how many journals may run in this turn.
    #[inline]
    pub fn run_count(&self) -> usize {
        if self.is_yielding { 0 } else { self.to_run.len() }
    }

    pub fn next_to_run(&mut self) -> Option<JournalId> {
        self.to_run.pop_front().inspect(|id| self.listed.get_mut(*id).to_run = false)
    }

    pub fn set_yielding(&mut self, is_yielding: bool) {
        self.is_yielding = is_yielding;
    }

    pub fn journals(&self) -> impl Iterator<Item = JournalId> {
        self.listed.keys()
    }
}
