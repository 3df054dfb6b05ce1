//! The memory, CPU and clients of this node, for `/status`.

use super::Admin;
use crate::api::status::Usage;
use crate::command::process::{cpu_seconds, resident_bytes};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const SAMPLE_EVERY: Duration = Duration::from_secs(5);

/// Measures this node's usage now.
pub fn measure(admin: &Admin) -> Usage {
    let (before, now) = (*admin.cpu_before.borrow(), CpuSample::now());
    // The system counts in ticks, which would distort the first moments.
    let cores = (now.seconds - before.seconds).max(0.0) / (now.at - before.at).as_secs_f64().max(1.0);
    let memory_bytes = Some(resident_bytes()).filter(|bytes| *bytes > 0);
    Usage {
        memory_bytes,
        // A system tells both or neither.
        cpu_percent: memory_bytes.map(|_| (cores * 1_000.0).round() / 10.0),
        clients: Some(admin.shared.connection_count.load(Ordering::Relaxed)),
    }
}

/// The CPU time that the process had used at some moment.
#[derive(Debug, Clone, Copy)]
pub struct CpuSample {
    at: Instant,
    seconds: f64,
}

impl CpuSample {
    fn now() -> CpuSample {
        let (user, system) = cpu_seconds();
        CpuSample { at: Instant::now(), seconds: user + system }
    }
}

/// Starts a task that keeps a sample of 5 to 10 seconds ago.
pub fn sample_cpu() -> watch::Receiver<CpuSample> {
    let (sender, receiver) = watch::channel(CpuSample::now());
    tokio::spawn(async move {
        loop {
            let sample = CpuSample::now();
            tokio::time::sleep(SAMPLE_EVERY).await;
            sender.send_replace(sample);
        }
    });
    receiver
}
