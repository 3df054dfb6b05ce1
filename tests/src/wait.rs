//! Waits until a condition holds, by asking again until a deadline.

use crate::node::PATIENCE;
use std::time::{Duration, Instant};

/// Pause between two questions.
const PAUSE: Duration = Duration::from_millis(20);
/// The longest pause of [`until_sparing`].
const PAUSE_MAX: Duration = Duration::from_millis(500);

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

/// [`until`] for a lasting state and a costly question, such as the status of a cluster. The pauses grow with the wait, so
/// that the questions leave the cores to the nodes.
pub fn until_sparing<T>(
    deadline: Duration,
    what: &str,
    mut ask: impl FnMut() -> Result<T, String>,
) -> (T, Duration) {
    let began = Instant::now();
    until(deadline, what, || {
        ask().inspect_err(|_| std::thread::sleep((began.elapsed() / 2).clamp(5 * PAUSE, PAUSE_MAX)))
    })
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

/// Waits until nothing is `left`, provided that it reaches a new low within each `deadline`. For work that grows with the data or
/// the clients: a deadline for all of it would test the speed of the machine.
pub fn until_zero(deadline: Duration, what: &str, mut left: impl FnMut() -> Result<i64, String>) {
    let mut least = i64::MAX;
    loop {
        let lower = || match left()? {
            left if left >= least => Err(format!("{left} are left, and the lowest was {least}")),
            left => Ok(left),
        };
        least = until(deadline, what, lower).0;
        if least == 0 {
            return;
        }
        std::thread::sleep(10 * PAUSE);
    }
}

/// Runs `work` for as long as it takes, provided that `left` falls as in [`until_zero`].
pub fn while_progressing<T: Send + 'static>(
    deadline: Duration,
    what: &str,
    work: impl FnOnce() -> T + Send + 'static,
    mut left: impl FnMut() -> Result<i64, String>,
) -> T {
    // Not scoped: a scope would wait for work that hangs.
    let worker = std::thread::spawn(work);
    // The end of the work counts as one more step.
    until_zero(deadline, what, || if worker.is_finished() { Ok(0) } else { Ok(left()? + 1) });
    worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_advances_may_outlast_the_deadline() {
        let mut counts = [3, 2, 1, 0].into_iter();
        until_zero(Duration::ZERO, "it ends", || Ok(counts.next().unwrap()));
        assert_eq!(counts.next(), None);
    }

    #[test]
    #[should_panic(expected = "the lowest was 1")]
    fn work_that_goes_back_and_forth_misses_the_deadline() {
        let mut counts = [2, 1].into_iter().cycle();
        until_zero(5 * PAUSE, "it ends", || Ok(counts.next().unwrap()));
    }
}
