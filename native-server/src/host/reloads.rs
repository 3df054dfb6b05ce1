//! What became of reloads: those that SIGHUP asks for, and those of files that have changed. A process has one such record.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// What is read again by itself: one broken file does not hold the others back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Password,
    Certificates,
    Settings,
}

/// The reloads since the start.
#[derive(Debug, Clone)]
pub struct Reloads {
    /// How many left out a file.
    pub failed_count: u64,
    /// What was wrong with each part whose last reload has failed.
    pub failures: Vec<(Part, String)>,
}

fn record() -> MutexGuard<'static, Reloads> {
    static RECORD: Mutex<Reloads> = Mutex::new(Reloads { failed_count: 0, failures: Vec::new() });
    RECORD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Notes the outcome of a reload, and logs its failures. Returns whether there were none.
pub fn note(outcomes: impl IntoIterator<Item = (Part, Result<(), String>)>) -> bool {
    let (mut record, mut is_clean) = (record(), true);
    for (part, outcome) in outcomes {
        record.failures.retain(|(failed, _)| *failed != part);
        if let Err(why) = outcome {
            tracing::error!("{why}; for this part, what was read before stays in force");
            record.failures.push((part, why));
            is_clean = false;
        }
    }
    record.failed_count += u64::from(!is_clean);
    is_clean
}

/// The reloads so far.
pub fn so_far() -> Reloads {
    record().clone()
}
