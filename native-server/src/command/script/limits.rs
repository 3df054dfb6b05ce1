//! How much CPU time and memory the script of this thread may take.
//!
//! The limit is CPU time, so that a script does not fail because its process was paused or throttled.

use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Most CPU time of a run. Other clients of the thread wait meanwhile.
pub const TIME_MAX: Duration = Duration::from_millis(200);
/// Most memory of a Lua state.
pub const MEMORY_MAX: usize = 64 << 20;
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

/// Runs `work` under the time limit.
pub fn limited<T>(work: impl FnOnce() -> T) -> T {
    DEADLINE.set(Some(Deadline { cpu_time: cpu_time() + TIME_MAX, earliest: Instant::now() + TIME_MAX }));
    let result = work();
    DEADLINE.set(None);
    result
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
        limited(|| {
            std::thread::sleep(TIME_MAX + Duration::from_millis(20));
            assert!(!is_late());
            let began = cpu_time();
            while cpu_time() < began + TIME_MAX {}
            assert!(is_late());
        });
        assert!(!is_late());
    }
}
