//! Checks that no call of a function runs code that was replaced before the call began, or misses code that was loaded by
//! then (C1). No call runs the code of a change that was said not to be done, either.
//!
//! Each library is a register that changes write and calls read. Calls that overlap a change may run either code, in any order.

use alloc::{format, string::String, vec, vec::Vec};

/// The code of a library. Each has a number of its own, and `None` says that the library does not exist.
pub type Code = Option<u32>;

/// How a change has ended for its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeEnd {
    Done,
    NotDone,
    /// It was answered with `INDOUBT`, or its node has stopped.
    Unknown,
}

/// What the clients of functions have asked and heard. Its times count those events, so no two are equal.
#[derive(Debug)]
pub struct FunctionHistory {
    time: u64,
    changes: Vec<Change>,
    calls: Vec<Call>,
}

#[derive(Debug)]
struct Change {
    /// `None` for all libraries.
    library: Option<u8>,
    code: Code,
    /// No earlier change has had that code, so it cannot succeed without a decision.
    is_new: bool,
    began: u64,
    end: Option<(u64, ChangeEnd)>,
}

#[derive(Debug)]
struct Call {
    library: u8,
    began: u64,
    /// What it was seen to have run.
    ran: Vec<Code>,
}

impl Change {
    /// Whether this change was acknowledged before that time, and has certainly come after the other one.
    fn replaces(&self, other: &Change, before: u64) -> bool {
        // A change in doubt may still take effect, but only until the next one is decided.
        let is_later = |(at, end)| at < self.began && (end == ChangeEnd::Done || self.is_new);
        matches!(self.end, Some((at, ChangeEnd::Done)) if at < before) && other.end.is_some_and(is_later)
    }
}

impl FunctionHistory {
    /// Begins without libraries.
    pub fn new() -> FunctionHistory {
        let none =
            Change { library: None, code: None, is_new: false, began: 0, end: Some((0, ChangeEnd::Done)) };
        FunctionHistory { time: 0, changes: vec![none], calls: Vec::new() }
    }

    fn tick(&mut self) -> u64 {
        self.time += 1;
        self.time
    }

    /// A client asks that a library, or each, gets this code. Returns the number of the change.
    pub fn begin_change(&mut self, library: Option<u8>, code: Code) -> usize {
        let (began, is_new) = (self.tick(), self.changes.iter().all(|change| change.code != code));
        self.changes.push(Change { library, code, is_new, began, end: None });
        self.changes.len() - 1
    }

    pub fn end_change(&mut self, number: usize, end: ChangeEnd) {
        self.changes[number].end = Some((self.tick(), end));
    }

    /// A client calls a function of that library. Returns the number of the call.
    pub fn begin_call(&mut self, library: u8) -> u32 {
        let began = self.tick();
        self.calls.push(Call { library, began, ran: Vec::new() });
        self.calls.len() as u32 - 1
    }

    /// Judges the code that a call has run, by its answer or by what it has stored.
    pub fn on_ran(&mut self, call: u32, code: Code) -> Result<(), String> {
        self.calls[call as usize].ran.push(code);
        self.judge(call as usize, code)
    }

    /// Judges all calls again, because a change may have been refused after its code has run.
    pub fn judge_all(&self) -> Result<(), String> {
        let mut calls = self.calls.iter().enumerate();
        calls.try_for_each(|(number, call)| call.ran.iter().try_for_each(|code| self.judge(number, *code)))
    }

    fn judge(&self, number: usize, code: Code) -> Result<(), String> {
        let Call { library, began, .. } = self.calls[number];
        let changes = || self.changes.iter().filter(|it| it.library.is_none_or(|it| it == library));
        let sources =
            changes().filter(|it| it.code == code && !matches!(it.end, Some((_, ChangeEnd::NotDone))));
        let mut why = "which no change has loaded that may have been done";
        for source in sources {
            if !changes().any(|later| later.replaces(source, began)) {
                return Ok(());
            }
            why = "although a later change was acknowledged before the call began";
        }
        let what = code.map_or("found no code".into(), |code| format!("ran the code {code}"));
        Err(format!("call {number} of a function of library {library} {what}, {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ChangeEnd::*;

    /// Returns the codes that a call of library 0 may run after these changes, which follow each other.
    fn allowed_after(changes: &[(Option<u8>, Code, ChangeEnd)]) -> Vec<Code> {
        let mut history = FunctionHistory::new();
        for &(library, code, end) in changes {
            let number = history.begin_change(library, code);
            history.end_change(number, end);
        }
        let call = history.begin_call(0);
        [None, Some(1), Some(2)].into_iter().filter(|code| history.on_ran(call, *code).is_ok()).collect()
    }

    #[test]
    fn a_call_runs_the_acknowledged_code_or_that_of_a_change_in_doubt() {
        let load = |code, end| (Some(0), Some(code), end);
        assert_eq!(allowed_after(&[]), [None]);
        assert_eq!(allowed_after(&[load(1, Done), load(2, Done)]), [Some(2)]);
        assert_eq!(allowed_after(&[load(1, Done), load(2, NotDone)]), [Some(1)]);
        assert_eq!(allowed_after(&[load(1, Done), load(2, Unknown)]), [Some(1), Some(2)]);
        assert_eq!(allowed_after(&[load(1, Unknown), load(2, Done)]), [Some(2)]);
        assert_eq!(allowed_after(&[load(1, Done), load(2, Unknown), load(1, Done)]), [Some(1), Some(2)]);
        assert_eq!(allowed_after(&[load(1, Done), (Some(1), Some(2), Done)]), [Some(1)]);
        assert_eq!(allowed_after(&[load(1, Done), (None, None, Done)]), [None]);
    }

    #[test]
    fn a_call_that_overlaps_a_change_runs_either_code_unless_that_is_refused() {
        for end in [Done, NotDone] {
            let mut history = FunctionHistory::new();
            let (change, calls) =
                (history.begin_change(Some(0), Some(1)), [0, 0].map(|it| history.begin_call(it)));
            assert_eq!(history.on_ran(calls[0], Some(1)), Ok(()));
            history.end_change(change, end);
            assert_eq!(history.on_ran(calls[1], None), Ok(()));
            assert_eq!(history.judge_all().is_ok(), end == Done);
        }
    }
}
