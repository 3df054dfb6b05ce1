//! Shows how far an import or a comparison is.

use crate::cli::exit::complain;
use crate::cli::loading::keys;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::time::{Duration, Instant};

/// Between two lines of progress, where stderr is no terminal.
pub const TELL_EVERY: Duration = Duration::from_secs(5);

/// How many keys have been read: a bar on a terminal, else a line now and then.
pub struct Progress {
    bar: ProgressBar,
    /// `None` if it tells nothing.
    told_at: Option<Instant>,
}

impl Progress {
    pub fn new(total: Option<u64>) -> Progress {
        let (bar, template) = match total {
            Some(total) => (ProgressBar::new(total), "{bar:30} {pos}/{len} keys  {per_sec:0}  ETA {eta}"),
            None => (ProgressBar::no_length(), "{pos} keys  {per_sec:0}"),
        };
        let style = ProgressStyle::with_template(template).expect("both are templates");
        Progress {
            bar: bar.with_style(style).with_finish(ProgressFinish::AndClear),
            told_at: Some(Instant::now()),
        }
    }
    pub fn silent() -> Progress {
        Progress { bar: ProgressBar::hidden(), told_at: None }
    }
    pub fn add(&mut self, count: u64) {
        self.bar.inc(count);
        if self.bar.is_hidden() && self.told_at.is_some_and(|at| at.elapsed() >= TELL_EVERY) {
            self.told_at = Some(Instant::now());
            let total = self.bar.length().map_or_else(String::new, |total| format!(" of about {total}"));
            complain(format!("{}{total} so far", keys(self.bar.position())));
        }
    }
    pub fn finish(self) -> u64 {
        self.bar.position()
    }
}
