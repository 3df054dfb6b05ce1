//! Gathers the trace of a run, and hashes it.

use crate::base::trace::TraceHash;
use alloc::vec::Vec;

/// Words of events that are gathered before they are folded into the hash.
const FOLD_WORDS: usize = 1 << 14;

#[derive(Debug, Default)]
pub struct Recorder {
    /// The events that are not folded into the hash yet.
    pub words: Vec<u32>,
    /// How many of them were taken already.
    words_taken: usize,
    hash: TraceHash,
    keeps_trace: bool,
    kept_trace: Vec<u32>,
}

impl Recorder {
    pub fn new(keeps_trace: bool) -> Recorder {
        Recorder { keeps_trace, ..Recorder::default() }
    }

    /// The hash over all events so far.
    pub fn hash(&self) -> u128 {
        let mut hash = self.hash;
        if !self.words.is_empty() {
            hash.fold(&self.words);
        }
        hash.value()
    }

    /// Takes the events since the last call, if the options keep them. Folds nothing: the hash goes by where it is folded,
    /// and must not depend on who looks.
    pub fn take(&mut self) -> Vec<u32> {
        let mut taken = core::mem::take(&mut self.kept_trace);
        if self.keeps_trace {
            taken.extend_from_slice(&self.words[self.words_taken..]);
            self.words_taken = self.words.len();
        }
        taken
    }

    pub fn fold(&mut self) {
        self.hash.fold(&self.words);
        if self.keeps_trace {
            self.kept_trace.extend_from_slice(&self.words[self.words_taken..]);
        }
        self.words_taken = 0;
        self.words.clear();
    }

    pub fn fold_if_long(&mut self) {
        if self.words.len() >= FOLD_WORDS {
            self.fold();
        }
    }
}
