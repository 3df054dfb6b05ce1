//! Measures the CPU time of transactions, and holds the script of this thread to its limits.
//!
//! The limit is CPU time, so that a script does not fail because its process was paused or throttled.

use super::stack::{Result, no_memory};
use kvorum_core::base::Micros;
use kvorum_core::data::IN_PLACE_TIME;
use kvorum_core::value::Meter;
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Most bytes of one value of a script, and the least memory that its Lua state may take.
pub const MEMORY_MAX: usize = 64 << 20;
/// A longer text is not compiled on a data thread.
pub const COMPILED_BYTES_IN_PLACE: usize = 64 << 10;
const LATE: &str = "the script took too long";
/// Our functions look at the clock after about so many bytes. Each value counts as so many more.
const LOOK_EVERY_BYTES: usize = 16 << 10;
const VALUE_BYTES: usize = 64;
/// For so long after a reading of the CPU clock, the monotonic clock stands in for it.
const READING_LASTS: Duration = Duration::from_millis(1);

#[derive(Clone, Copy)]
struct Deadline {
    /// By the CPU clock of the thread.
    cpu_time: Duration,
    /// It cannot be reached before then.
    earliest: Instant,
}

thread_local! {
    static DEADLINE: Cell<Option<Deadline>> = const { Cell::new(None) };
    /// The last reading of the CPU clock, and when that was.
    static READING: Cell<Option<(Duration, Instant)>> = const { Cell::new(None) };
    /// The work of our functions since they have looked at the clock.
    static WORK_BYTES: Cell<usize> = const { Cell::new(0) };
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// The same at that moment, and at most [`READING_LASTS`] too much. It seldom makes a system call.
fn cpu_time_at(now: Instant) -> Duration {
    match READING.get().map(|(time, then)| (time, now - then)) {
        Some((time, passed)) if passed < READING_LASTS => time + passed,
        _ => {
            let time = cpu_time();
            READING.set(Some((time, now)));
            time
        }
    }
}

/// The CPU time of the calling thread since it was made.
pub struct CpuMeter {
    began: Duration,
    began_at: Instant,
}

impl CpuMeter {
    /// One that shows zero.
    pub fn start() -> CpuMeter {
        let began_at = Instant::now();
        CpuMeter { began: cpu_time_at(began_at), began_at }
    }
}

impl Meter for CpuMeter {
    fn time(&mut self) -> Micros {
        Micros(cpu_time_at(Instant::now()).saturating_sub(self.began).as_micros() as u64)
    }

    fn elapsed(&mut self) -> Micros {
        Micros(self.began_at.elapsed().as_micros() as u64)
    }
}

/// Runs `work` under a time limit, which replaces any other for so long. Also returns whether that was reached.
pub fn limited<T>(time_max: Duration, work: impl FnOnce() -> T) -> (T, bool) {
    let now = Instant::now();
    let outer =
        DEADLINE.replace(Some(Deadline { cpu_time: cpu_time_at(now) + time_max, earliest: now + time_max }));
    let ended = (work(), is_late());
    DEADLINE.set(outer);
    ended
}

/// Ends the time of the running script.
pub fn interrupt() {
    DEADLINE.set(DEADLINE.get().map(|_| Deadline { cpu_time: Duration::ZERO, earliest: Instant::now() }));
}

/// A script is about to compile or build a text, which cannot be interrupted. A long one ends a run that has only the time of a data
/// thread.
pub fn begin_long_call(bytes: usize) {
    let is_short = |deadline: Deadline| {
        deadline.cpu_time.saturating_sub(cpu_time_at(Instant::now()))
            <= Duration::from_micros(IN_PLACE_TIME.0)
    };
    if bytes > COMPILED_BYTES_IN_PLACE && DEADLINE.get().is_some_and(is_short) {
        interrupt();
    }
}

/// Whether the time of the running script is over. Once it is, it stays so, although a later reading of the
/// clock may be lower: the script has been cut short, and its error must not pass for its own.
pub fn is_late() -> bool {
    let Some(deadline) = DEADLINE.get().filter(|deadline| deadline.earliest <= Instant::now()) else {
        return false;
    };
    let now = Instant::now();
    let left = deadline.cpu_time.saturating_sub(cpu_time_at(now));
    let cpu_time = if left.is_zero() { Duration::ZERO } else { deadline.cpu_time };
    DEADLINE.set(Some(Deadline { cpu_time, earliest: now + left }));
    left.is_zero()
}

/// Fails if that time is over.
pub fn in_time() -> Result {
    if is_late() { Err(LATE.into()) } else { Ok(()) }
}

/// Counts that one of our functions goes through a value of so many bytes. It fails soon after the time is over.
#[inline]
pub fn count_work(bytes: usize) -> Result {
    let work_bytes = WORK_BYTES.get() + VALUE_BYTES + bytes;
    WORK_BYTES.set(if work_bytes < LOOK_EVERY_BYTES { work_bytes } else { 0 });
    if work_bytes < LOOK_EVERY_BYTES { Ok(()) } else { in_time() }
}

/// Fails if `bytes` are more than one value of a script may have.
#[inline]
pub fn within_memory(bytes: usize) -> Result {
    if bytes > MEMORY_MAX { Err(no_memory()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_without_the_processor_does_not_count() {
        let time_max = Duration::from_millis(50);
        let ((), was_late) = limited(time_max, || {
            std::thread::sleep(time_max + Duration::from_millis(20));
            assert!(!is_late());
            let began = cpu_time();
            while cpu_time() < began + time_max {}
        });
        assert!(was_late && !is_late());
    }

    #[test]
    fn a_run_that_was_cut_short_stays_late_when_the_clock_is_corrected() {
        let time_max = Duration::from_millis(50);
        let ((), was_late) = limited(time_max, || {
            std::thread::sleep(time_max);
            READING.set(Some((cpu_time() + 2 * time_max, Instant::now() + Duration::from_secs(60))));
            assert!(in_time().is_err());
            READING.set(None);
        });
        assert!(was_late);
    }
}
