//! Waits until a condition holds, by asking again until a deadline.

use crate::node::PATIENCE;
use std::time::{Duration, Instant};

/// Pause between two questions.
const PAUSE: Duration = Duration::from_millis(20);

/// Asks until there is an answer, and says how long that took. Panics with `what` and the last complaint at the
/// deadline.
pub fn until<T>(deadline: Duration, what: &str, mut ask: impl FnMut() -> Result<T, String>) -> (T, Duration) {
    let began = Instant::now();
    loop {
        match ask() {
            Ok(found) => {
                note_if_close(what, began.elapsed(), deadline);
                return (found, began.elapsed());
            }
            Err(complaint) if began.elapsed() >= deadline => {
                panic!("{what}: not within {deadline:?}; at last: {complaint}")
            }
            Err(_) => std::thread::sleep(PAUSE),
        }
    }
}

/// Prints a wait that took over half of its deadline: it may fail on a slower machine. Short deadlines are left out, for
/// tests that set one expect to miss it.
pub(crate) fn note_if_close(what: &str, took: Duration, deadline: Duration) {
    if deadline >= PATIENCE && took > deadline / 2 {
        crate::say(format!("close to its deadline: {what}, {took:.1?} of {deadline:?}"));
    }
}

/// [`until`] for what is true or not.
pub fn until_true(deadline: Duration, what: &str, mut ask: impl FnMut() -> bool) -> Duration {
    until(deadline, what, || ask().then_some(()).ok_or_else(|| "not so".into())).1
}

/// Runs `work` for as long as it takes, provided that `left` reaches a new low within each `deadline`. For work that grows with the
/// data: a deadline for all of it would test the speed of the machine.
pub fn while_progressing<T: Send + 'static>(
    deadline: Duration,
    what: &str,
    work: impl FnOnce() -> T + Send + 'static,
    mut left: impl FnMut() -> Result<i64, String>,
) -> T {
    // Not scoped: a scope would wait for work that hangs.
    let worker = std::thread::spawn(work);
    let mut least = i64::MAX;
    while !worker.is_finished() {
        let lower = || match left() {
            _ if worker.is_finished() => Ok(least),
            Ok(left) if left >= least => Err(format!("{left} are left")),
            left => left,
        };
        least = until(deadline, what, lower).0;
        std::thread::sleep(10 * PAUSE);
    }
    worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
