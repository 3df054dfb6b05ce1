//! Asks the system not to interrupt running threads for one that only waits for the disk.
//!
//! By default a thread that wakes takes the core at once. Where threads share cores, each sync would then cut a data thread's turn
//! in pieces, and the next sync would cover few writes. With three nodes on one core, this setting gave up to 1.6 times as
//! many strong writes for the same CPU time, and no gain in the worst run.

/// When the calling thread wakes, it takes a free core or waits for the running thread to pause. Its share of CPU time stays the
/// same. If the system refuses, nothing changes.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix has no function for it")]
pub fn wake_without_interrupting() {
    // SAFETY: `sched_param` consists of integers, for which zero is valid. The call only reads it, and the thread is this one.
    unsafe {
        let priority: libc::sched_param = std::mem::zeroed();
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_BATCH, &priority);
    }
}

/// Other systems have no such setting.
#[cfg(not(target_os = "linux"))]
pub fn wake_without_interrupting() {}
