//! What the checkers of a run have found.

use super::counts::{Check, Counts};
use crate::base::Micros;
use crate::sim::verdict::{Checker, Violation};
use alloc::{string::String, vec::Vec};

/// The error is a broken promise.
pub type Judged = Result<(), (Checker, String)>;

#[derive(Debug)]
pub struct Findings {
    violations: Vec<Violation>,
    counts: Counts,
    judged_by: Option<Checker>,
    /// A run that mounts other folders keeps only a few of the usual promises.
    mounts_folders: bool,
}

impl Findings {
    pub fn new(judged_by: Option<Checker>, mounts_folders: bool) -> Findings {
        Findings { violations: Vec::new(), counts: Counts::NONE, judged_by, mounts_folders }
    }

    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// A checker has judged so many more things. That does not count if its reports would be dropped.
    pub fn count(&mut self, check: Check, count: usize) {
        if self.heeds(check.promise()) {
            self.counts.add(check, count);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.violations.is_empty()
    }

    pub fn report(&mut self, checker: Checker, at: Micros, text: String) {
        if self.heeds(checker) {
            self.violations.push(Violation { checker, at, text });
        }
    }

    /// Counts one judgement, and reports its error. `None` says that nothing could be judged.
    pub fn judge(&mut self, check: Check, at: Micros, verdict: Option<Result<(), String>>) {
        self.count(check, usize::from(verdict.is_some()));
        if let Some(Err(text)) = verdict {
            self.report(check.promise(), at, text);
        }
    }

    pub fn extend(&mut self, found: impl IntoIterator<Item = Violation>) {
        found.into_iter().for_each(|it| self.report(it.checker, it.at, it.text));
    }

    /// Whether the run is judged by that promise.
    fn heeds(&self, checker: Checker) -> bool {
        use Checker::*;
        self.judged_by.is_none_or(|only| only == checker)
            && (!self.mounts_folders || matches!(checker, Told | Kept | Exit | C4 | C10 | C11 | Invariant))
    }
}
