//! Writes the log to stderr without ever blocking or ending the node.
//!
//! Threads put whole lines into a bounded queue, and a thread of its own writes them. If the reader of stderr stalls,
//! the pipe is closed or the disk is full, lines are lost and counted.

use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;
use tracing::Level;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::prelude::*;
use tracing_subscriber::{Registry, reload};

/// Lines that wait at most. A node that says more than this at once is told apart by its counter.
const LINE_COUNT_MAX: usize = 4096;
/// How long the end of the process waits for its last lines to be taken.
const FLUSH_TIME: Duration = Duration::from_secs(1);

static LOST: AtomicU64 = AtomicU64::new(0);

/// Lines that nobody took, since the start.
pub fn lines_lost() -> u64 {
    LOST.load(Ordering::Relaxed)
}

static LOG: OnceLock<Log> = OnceLock::new();

/// The log of this process, on stderr.
pub fn stderr() -> &'static Log {
    LOG.get_or_init(|| Log::to(io::stderr()).unwrap_or_else(|_| Log(sync_channel(0).0)))
}

/// `--log-format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Time, level and message
    Text,
    /// One object on each line, with `timestamp`, `level` and `message`
    Json,
}

static FORMAT: OnceLock<Format> = OnceLock::new();
static FILTER: OnceLock<reload::Handle<LevelFilter, Registry>> = OnceLock::new();

/// Sends the events of `tracing` to [`stderr`]. A process calls it once.
pub fn start(level: Level, format: Format) -> &'static Log {
    let (filter, handle) = reload::Layer::new(LevelFilter::from_level(level));
    let lines = tracing_subscriber::fmt::layer().with_writer(stderr()).with_target(false);
    let lines = match FORMAT.get_or_init(|| format) {
        Format::Text => lines.with_ansi(io::stderr().is_terminal()).boxed(),
        Format::Json => lines.json().flatten_event(true).boxed(),
    };
    tracing_subscriber::registry().with(filter).with(lines).init();
    FILTER.get_or_init(|| handle);
    stderr()
}

/// Changes the level for all threads. Does nothing before [`start`].
pub fn set_level(level: Level) {
    if let Some(filter) = FILTER.get() {
        // It fails only after the subscriber is dropped, and the global one never is.
        let _ = filter.reload(LevelFilter::from_level(level));
    }
}

/// Logs a line as `INFO`, whatever the level is.
pub fn at_any_level(message: &str) {
    if tracing::enabled!(Level::INFO) {
        return tracing::info!("{message}");
    }
    let mut line = String::new();
    if FORMAT.get() != Some(&Format::Json) {
        let _ = SystemTime.format_time(&mut Writer::new(&mut line));
        line.push_str("  INFO ");
    }
    stderr().say((line + &direct_line(Level::INFO, message)).into_bytes());
}

/// Formats a line that does not go through `tracing`, so that a JSON log contains nothing but JSON.
fn direct_line(level: Level, message: &str) -> String {
    if FORMAT.get() != Some(&Format::Json) {
        return format!("{message}\n");
    }
    let mut timestamp = String::new();
    let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
    format!(
        "{}\n",
        serde_json::json!({ "timestamp": timestamp, "level": level.as_str(), "message": message })
    )
}

enum Said {
    Line(Vec<u8>),
    /// Everything before this is written or lost.
    Flush(SyncSender<()>),
}

/// Where lines are left. Cheap to clone.
#[derive(Clone)]
pub struct Log(SyncSender<Said>);

impl Log {
    /// A log whose lines go to `out`, by a thread that ends with the last handle.
    pub fn to(out: impl Write + Send + 'static) -> io::Result<Log> {
        let (sender, lines) = sync_channel(LINE_COUNT_MAX);
        std::thread::Builder::new().name("log".into()).spawn(move || write_lines(out, &lines))?;
        Ok(Log(sender))
    }
    /// Leaves a line.
    pub fn say(&self, line: Vec<u8>) {
        if self.0.try_send(Said::Line(line)).is_err() {
            LOST.fetch_add(1, Ordering::Relaxed);
        }
    }
    /// Logs why the process ends, at any level. It takes no lock of `tracing`, so a panic hook may call it.
    pub fn fatal(&self, message: &str) {
        self.say(direct_line(Level::ERROR, message.trim_end()).into_bytes());
    }
    /// Waits until what was said is written or lost, for a second at most.
    pub fn flush(&self) {
        let (done, is_done) = sync_channel(1);
        let mut flush = Said::Flush(done);
        let until = std::time::Instant::now() + FLUSH_TIME;
        while let Err(TrySendError::Full(again)) = self.0.try_send(flush) {
            if std::time::Instant::now() >= until {
                return;
            }
            flush = again;
            std::thread::sleep(Duration::from_millis(5));
        }
        let _ = is_done.recv_timeout(until.saturating_duration_since(std::time::Instant::now()));
    }
}

fn write_lines(mut out: impl Write, lines: &Receiver<Said>) {
    let mut told = lines_lost();
    while let Ok(said) = lines.recv() {
        match said {
            Said::Line(line) => {
                let lost = lines_lost();
                // Said once the way is free again, so that a gap in the log is known for one.
                let gap = if lost > told {
                    direct_line(Level::WARN, &format!("({} lines of this log were lost)", lost - told))
                } else {
                    String::new()
                };
                let written = out.write_all(gap.as_bytes()).and_then(|()| {
                    told = lost;
                    out.write_all(&line)
                });
                if written.and_then(|()| out.flush()).is_err() {
                    LOST.fetch_add(1, Ordering::Relaxed);
                }
            }
            Said::Flush(done) => {
                let _ = done.try_send(());
            }
        }
    }
}

/// One event of the log, as it is put together.
pub struct Line<'a> {
    log: &'a Log,
    bytes: Vec<u8>,
}

impl Write for Line<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line<'_> {
    fn drop(&mut self) {
        if !self.bytes.is_empty() {
            self.log.say(std::mem::take(&mut self.bytes));
        }
    }
}

impl<'a> MakeWriter<'a> for &'static Log {
    type Writer = Line<'a>;
    fn make_writer(&'a self) -> Line<'a> {
        Line { log: self, bytes: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    /// Takes nothing until it is let go on, and fails while it is told to.
    struct Reader {
        go_on: Receiver<bool>,
        taken: std::sync::mpsc::Sender<Vec<u8>>,
    }
    impl Write for Reader {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if !self.go_on.recv().unwrap_or(true) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let _ = self.taken.send(bytes.to_vec());
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn the_level_changes_for_call_sites_that_have_run_before() {
        let enabled = || (tracing::enabled!(Level::WARN), tracing::enabled!(Level::DEBUG));
        start(Level::INFO, Format::Text);
        assert_eq!(enabled(), (true, false));
        set_level(Level::DEBUG);
        assert_eq!(enabled(), (true, true));
        set_level(Level::ERROR);
        assert_eq!(enabled(), (false, false));
    }

    #[test]
    fn a_reader_that_stands_still_costs_lines_and_no_time() {
        let ((go, go_on), (taken, lines)) = (channel(), channel());
        let log = Log::to(Reader { go_on, taken }).unwrap();
        let before = lines_lost();
        for number in 0..LINE_COUNT_MAX + 100 {
            log.say(format!("{number}\n").into_bytes());
        }
        let lost = lines_lost() - before;
        assert!((99..=100).contains(&lost), "{lost}");
        go.send(false).unwrap();
        drop(go);
        log.flush();
        let all = lines.iter().take(3).flatten().collect::<Vec<u8>>();
        let text = String::from_utf8(all).unwrap();
        assert!(text.contains("lines of this log were lost"), "{text}");
    }
}
