//! What became of the reloads that SIGHUP asks for. A process has one signal handler, so it has one such record.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The reloads since the start.
#[derive(Debug, Clone)]
pub struct Reloads {
    /// How many left out a file.
    pub failed_count: u64,
    /// What was wrong in the last one, for each file. Empty if it read all of them.
    pub failures: Vec<String>,
}

fn record() -> MutexGuard<'static, Reloads> {
    static RECORD: Mutex<Reloads> = Mutex::new(Reloads { failed_count: 0, failures: Vec::new() });
    RECORD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Notes the outcome of a reload.
pub fn note(failures: &[String]) {
    let mut record = record();
    record.failed_count += u64::from(!failures.is_empty());
    record.failures = failures.to_vec();
}

/// The reloads so far.
pub fn so_far() -> Reloads {
    record().clone()
}
