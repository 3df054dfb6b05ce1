//! Measures the CPU time of transactions, and holds the script of this thread to its limits.
//!
//! The limit is CPU time, so that a script does not fail because its process was paused or throttled.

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
pub const LATE: &str = "the script took too long";

#[derive(Clone, Copy)]
struct Deadline {
    /// By the CPU clock of the thread.
    cpu_time: Duration,
    /// It cannot be reached before then. Reading the CPU clock is a system call, and reading this one is not.
    earliest: Instant,
}

thread_local! {
    static DEADLINE: Cell<Option<Deadline>> = const { Cell::new(None) };
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// The CPU time of the calling thread since it was made.
pub struct CpuMeter {
    began: Duration,
    began_at: Instant,
    /// The last reading of the CPU clock, and when that was. For a millisecond after it, the monotonic clock stands in.
    reading: (Duration, Instant),
}

impl CpuMeter {
    /// One that shows zero.
    pub fn start() -> CpuMeter {
        let (began, began_at) = (cpu_time(), Instant::now());
        CpuMeter { began, began_at, reading: (Duration::ZERO, began_at) }
    }
}

impl Meter for CpuMeter {
    fn time(&mut self) -> Micros {
        let mut passed = self.reading.1.elapsed();
        if passed >= Duration::from_millis(1) {
            (self.reading, passed) = ((cpu_time() - self.began, Instant::now()), Duration::ZERO);
        }
        Micros((self.reading.0 + passed).as_micros() as u64)
    }

    fn elapsed(&mut self) -> Micros {
        Micros(self.began_at.elapsed().as_micros() as u64)
    }
}

/// Runs `work` under a time limit. Also returns whether that was reached.
pub fn limited<T>(time_max: Duration, work: impl FnOnce() -> T) -> (T, bool) {
    DEADLINE.set(Some(Deadline { cpu_time: cpu_time() + time_max, earliest: Instant::now() + time_max }));
    let ended = (work(), is_late());
    DEADLINE.set(None);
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
        deadline.cpu_time.saturating_sub(cpu_time()) <= Duration::from_micros(IN_PLACE_TIME.0)
    };
    if bytes > COMPILED_BYTES_IN_PLACE && DEADLINE.get().is_some_and(is_short) {
        interrupt();
    }
}

/// Whether the time of the running script is over.
pub fn is_late() -> bool {
    let Some(deadline) = DEADLINE.get().filter(|deadline| deadline.earliest <= Instant::now()) else {
        return false;
    };
    let left = deadline.cpu_time.saturating_sub(cpu_time());
    DEADLINE.set(Some(Deadline { earliest: Instant::now() + left, ..deadline }));
    left.is_zero()
}

/// For our functions that scripts call: fails if the time is over, or if `bytes` are more than a script may have.
pub fn within_limits(bytes: usize) -> mlua::Result<()> {
    if bytes > MEMORY_MAX {
        return Err(mlua::Error::runtime("not enough memory"));
    }
    if is_late() { Err(mlua::Error::runtime(LATE)) } else { Ok(()) }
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
}
