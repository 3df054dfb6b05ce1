//! Shows how far a long command has come: as a bar on a terminal, and else as a line on stderr now and then.

use super::exit::complain;
use indicatif::{ProgressBar, ProgressStyle};
use std::time::{Duration, Instant};

/// Without a terminal, a command that ends sooner prints no progress.
const FIRST_LINE_AFTER: Duration = Duration::from_secs(2);
const LINE_EVERY: Duration = Duration::from_secs(10);

pub struct ProgressLine {
    bar: ProgressBar,
    line_at: Instant,
}

impl ProgressLine {
    pub fn new() -> ProgressLine {
        let bar = ProgressBar::new(1);
        if let Ok(style) = ProgressStyle::with_template("{bar:30} {elapsed}  {wide_msg}") {
            bar.set_style(style);
        }
        ProgressLine { bar, line_at: Instant::now() + FIRST_LINE_AFTER }
    }

    /// Shows that `done` of `total` is done, with a text that says the same.
    pub fn show(&mut self, done: u64, total: u64, text: String) {
        if !self.bar.is_hidden() {
            self.bar.set_length(total.max(done).max(1));
            self.bar.set_position(done);
            self.bar.set_message(text);
        } else if self.line_at <= Instant::now() {
            self.line_at = Instant::now() + LINE_EVERY;
            complain(text);
        }
    }

    /// Prints a line that stays.
    pub fn say(&self, text: &str) {
        self.bar.suspend(|| complain(text));
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
