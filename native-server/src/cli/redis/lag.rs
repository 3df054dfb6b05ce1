//! Shows how many keys `--follow` is behind: in one line on a terminal, else in a new line now and then. It has a thread of its own, so it
//! goes on while the copy waits.

use super::backlog::Backlog;
use super::progress::TELL_EVERY;
use crate::cli::exit::complain;
use crate::cli::loading::keys;
use indicatif::{ProgressBar, ProgressFinish};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

const DRAW_EVERY: Duration = Duration::from_millis(250);
/// After so long without progress, the line says so.
const STALLED: Duration = Duration::from_secs(10);

/// The line. It goes when this is dropped.
pub struct Lag {
    bar: ProgressBar,
    backlog: Arc<Backlog>,
    taken_count: AtomicUsize,
    unscanned_count: AtomicUsize,
    is_scanning: AtomicBool,
    has_progressed: AtomicBool,
}

impl Lag {
    pub fn show(backlog: Arc<Backlog>) -> Arc<Lag> {
        let bar = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
        let lag = Arc::new(Lag {
            bar,
            backlog,
            taken_count: 0.into(),
            unscanned_count: 0.into(),
            is_scanning: true.into(),
            has_progressed: false.into(),
        });
        let (shown, mut told_at, mut progressed_at) = (Arc::downgrade(&lag), Instant::now(), Instant::now());
        std::thread::spawn(move || {
            while let Some(lag) = shown.upgrade().filter(|lag| !lag.bar.is_finished()) {
                let mut text = lag.text();
                if lag.has_progressed.swap(false, Relaxed) {
                    progressed_at = Instant::now();
                } else if progressed_at.elapsed() >= STALLED {
                    let seconds = progressed_at.elapsed().as_secs();
                    text += &format!("; waiting for {seconds} s for the cluster, the source or a large key");
                }
                lag.bar.set_message(text.clone());
                if lag.bar.is_hidden() && told_at.elapsed() >= TELL_EVERY {
                    told_at = Instant::now();
                    complain(text);
                }
                drop(lag);
                std::thread::sleep(DRAW_EVERY);
            }
        });
        lag
    }
    pub fn hide(&self) {
        self.bar.finish_and_clear();
    }
    pub fn note_progress(&self) {
        self.has_progressed.store(true, Relaxed);
    }
    /// Keys that have left the backlog, and are not written yet.
    pub fn set_taken(&self, count: usize) {
        self.taken_count.store(count, Relaxed);
    }
    /// About how many keys the scan has left; `None` once both sides are scanned.
    pub fn set_unscanned(&self, count: Option<usize>) {
        self.unscanned_count.store(count.unwrap_or(0), Relaxed);
        self.is_scanning.store(count.is_some(), Relaxed);
    }
    pub fn text(&self) -> String {
        let count = self.backlog.lock().keys.count()
            + self.taken_count.load(Relaxed)
            + self.unscanned_count.load(Relaxed);
        match self.is_scanning.load(Relaxed) {
            true if count == 0 => "scanning".into(),
            true => format!("scanning: about {} behind", keys(count as u64)),
            false => format!("following: {} behind", keys(count as u64)),
        }
    }
    /// Prints a message above the line.
    pub fn tell(&self, message: String) {
        self.bar.suspend(|| complain(message));
    }
}
