//! `kvorum import`: writes each row of a CSV or JSON file to the cluster, as a value under a key made from its columns. For the
//! address or the files of a Redis it hands over to `redis`.
//!
//! The parts in the order in which data passes through them: `encoding` turns the file's bytes into UTF-8, and `text`
//! is a window on that. `records` and `table` find rows in CSV, `objects` finds them in JSON, and `rows` gives either.
//! `template` makes the key of a `row`, and `lanes` sends both to the node.

use super::client::Client;
use super::exit::{DONE, MISTAKE, NOT_DONE, PARTLY, complain};
use super::export::TEXT_SUFFIX;
use super::lanes::{Failure, Lanes, Outcome};
use super::options::KeysOptions;
use super::redis::{self, RedisOptions};
use crate::api::entry::{ENTRY_KEY_BYTES_MAX, Entry};
use clap::{Args, ValueEnum};
use encoding_rs::Encoding;
use indicatif::{ProgressBar, ProgressStyle};
use kvorum_core::value::Kind;
use row::Row;
use rows::Rows;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};
use table::Form;
use template::Template;

mod encoding;
mod text;

mod records;
mod table;

mod objects;
mod rows;

mod row;
mod template;

/// Told to stop, it names so many rows that failed; a whole batch may have, for one reason.
const NAMED_BEFORE_STOP: u64 = 3;
/// Rows between two looks at what became of others.
const SETTLED_EACH: u64 = 256;

/// Flags of `kvorum import`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
The value of each key is its row as a JSON object. A CSV file begins with a line of column names. Its columns are
separated by commas, semicolons, tabs or |. A JSON file has one object on each line, or one list of objects. Files are
UTF-8 or UTF-16; name any other encoding with --encoding.

With --exported the file comes from `kvorum export`. Each key gets the same value or elements, and the same expiry time. Keys
that have expired since are left out. Collections need a strong keyspace: choose it with --keyspace.

From a running Redis, Valkey, Redis Cluster, Kvrocks or Kvorum it copies one database with all types and expiry times, and
only reads there. Collections need a strong keyspace. What cannot be copied is counted and named. After an interruption, run
it again.

With --follow it also copies what changes meanwhile. When few keys are behind, stop the writers and press Ctrl-C. It catches
up, compares both sides, and exits with 0 if they are equal. Only then start the writers on Kvorum.

For the folder of a Redis, its dump or its AOF, or a folder with those of several shards, it imports nothing and exits with 2.
It prints a shell script, which starts a Redis on a copy of the files, imports from that, and verifies.

Examples:
  kvorum import redis://cache.example --keyspace 1
  kvorum import redis://cache.example --keyspace 1 --verify
  kvorum import redis://cache.example --keyspace 1 --follow
  kvorum import /var/lib/redis > move.sh                 # then: sh move.sh
  kvorum import people.csv --key id
  kvorum import cities.jsonl --key 'city:{country}:{name}' --repeat number
  kvorum import big.csv --key id --on-error skip
  kvorum import big.csv --key id --skip-lines 120000     # continue where it stopped
  kvorum import all.jsonl --exported                     # written by `kvorum export all.jsonl`

Exit status: 0 all rows or keys were written, 1 none, 2 a mistake on the command line, 3 some.")]
pub struct ImportOptions {
    /// A .csv, .tsv, .jsonl, .ndjson or .json file, or redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]; rediss:// for TLS. Or the
    /// folder, dump or AOF of a Redis
    #[arg(value_name = "FILE|ADDRESS")]
    file: PathBuf,
    /// The column that holds the key, or a template like 'city:{country}:{name}'
    #[arg(long, value_name = "COLUMN|TEMPLATE")]
    key: Option<String>,
    /// Restore a file written by `kvorum export`, with the same keys, values and expiry times
    #[arg(long, conflicts_with_all = ["key", "repeat"])]
    exported: bool,
    /// What to do with a row that cannot be read or written
    #[arg(long, default_value = "stop")]
    on_error: OnError,
    /// What to do with a key that occurred in an earlier row
    #[arg(long, default_value = "overwrite")]
    repeat: Repeat,
    /// Skip this many lines of the file, column names included, to continue an import that stopped
    #[arg(long, default_value_t = 0, value_name = "COUNT")]
    skip_lines: u64,
    /// Delimiter between the columns of a CSV file: one character, or 'tab' [default: detected]
    #[arg(long, value_name = "CHARACTER", value_parser = delimiter)]
    delimiter: Option<u8>,
    /// Line of a CSV file with the column names, if it is not the first
    #[arg(long, value_name = "LINE", default_value_t = 0, hide_default_value = true)]
    head_line: u64,
    /// Encoding of the file if it is neither UTF-8 nor UTF-16: windows-1252, euc-kr, shift_jis, …
    #[arg(long, value_name = "NAME", value_parser = encoding::by_name)]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    at: KeysOptions,
    #[command(flatten)]
    redis: RedisOptions,
}

const RESP_RECIPE: &str = "a .resp file has commands for a Redis, to which `redis-cli --pipe < FILE.resp` sends them. \
    To move keys between Kvorum clusters, export them to a .jsonl file";

/// `--delimiter`.
fn delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if byte.is_ascii() && !matches!(byte, b'"' | b'\n' | b'\r') => Ok(*byte),
        _ => Err("expected one character, such as ';', or the word 'tab'".into()),
    }
}

/// `--on-error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnError {
    /// Stop at the first one
    Stop,
    /// Report it and continue
    Skip,
}

/// `--repeat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Repeat {
    /// The last row wins
    Overwrite,
    /// The second becomes KEY#2, the third KEY#3
    Number,
}

#[derive(Default)]
struct Tally {
    written: u64,
    failed: u64,
    /// Failures that were said.
    named: u64,
    /// Exported keys whose end has passed.
    ended: u64,
    /// The first line that has to be read again to go on.
    resume_at: Option<u64>,
}

/// `kvorum import`.
pub fn run(options: &ImportOptions) -> u8 {
    let extension = options.file.extension().unwrap_or_default();
    if extension.eq_ignore_ascii_case("resp") {
        complain(RESP_RECIPE);
        return MISTAKE;
    }
    match (redis::is_address(&options.file), options.key.is_some() || options.exported) {
        (true, false) if options.skip_lines == 0 => {
            return redis::run(&options.file, &options.redis, &options.at);
        }
        (false, true) if !extension.eq_ignore_ascii_case("rdb") => return import_file(options),
        (true, _) => complain("--key, --exported and --skip-lines are for files, not for a Redis"),
        (false, _) => match redis::explain_files(&options.file, &options.redis, &options.at) {
            Ok(true) => {}
            Ok(false) => complain(
                "--key or --exported is required for a file; the address of a Redis begins with redis://",
            ),
            Err(why) => complain(why),
        },
    }
    MISTAKE
}

fn import_file(options: &ImportOptions) -> u8 {
    let template = match options.key.as_deref().map(Template::parse).transpose() {
        Ok(template) => template,
        Err(why) => {
            complain(why);
            return MISTAKE;
        }
    };
    let wanted = match &template {
        Some(template) => template.columns().map(|name| vec![name.to_owned()]).collect(),
        None => ["key", "value"]
            .map(|name| vec![name.to_owned(), format!("{name}_hex"), format!("{name}{TEXT_SUFFIX}")])
            .into(),
    };
    let form = Form {
        delimiter: options.delimiter,
        head_line: options.head_line,
        wanted,
        keeps_empty: options.exported,
    };
    let mut rows = match Rows::open(&options.file, options.encoding, &form) {
        Ok(rows) => rows,
        Err(why) => {
            complain(format!("{}: {why}", options.file.display()));
            return NOT_DONE;
        }
    };
    let maker = Maker { template, repeat: options.repeat, seen: HashMap::new() };
    let bar = progress_bar(rows.total_bytes());
    let mut run = Run { options, bar, began: Instant::now(), tally: Tally::default() };
    let is_lost = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stops = options.on_error == OnError::Stop;
        let mut lanes = Lanes::open(scope, || Client::of_keys(&options.at), &is_lost, stops);
        run.feed(maker, &mut rows, &mut lanes);
        lanes.flush().into_iter().for_each(|outcome| run.settle(outcome));
    });
    run.bar.finish_and_clear();
    run.report()
}

fn progress_bar(total: u64) -> ProgressBar {
    let bar = ProgressBar::new(total);
    let style = ProgressStyle::with_template(
        "{bar:30} {percent:>3}% {bytes}/{total_bytes}  {msg}  {binary_bytes_per_sec}  ETA {eta}",
    );
    if let Ok(style) = style {
        bar.set_style(style);
    }
    bar
}

/// An import under way.
struct Run<'a> {
    options: &'a ImportOptions,
    bar: ProgressBar,
    began: Instant,
    tally: Tally,
}

impl Run<'_> {
    /// Reads rows and puts them on their way, to the end of the file or to the first failure that stops it.
    fn feed(&mut self, mut maker: Maker, rows: &mut Rows, lanes: &mut Lanes) {
        let now_ms = std::time::SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64);
        let mut count = 0;
        while let Some((line, row)) = rows.pull() {
            if line <= self.options.skip_lines {
                // The keys of skipped rows count: the third of a name is #3 whoever wrote the first two.
                if let (Ok(row), Repeat::Number) = (row, self.options.repeat) {
                    let _ = maker.entry(&row);
                }
                continue;
            }
            match row.and_then(|row| maker.entry(&row)) {
                // Written, it would take the place of what is there.
                Ok(entry) if (1..=now_ms).contains(&entry.expires_at_ms) => self.tally.ended += 1,
                Ok(entry) if entry.key.len() > ENTRY_KEY_BYTES_MAX => {
                    let why = format!("a key of {} bytes is too long", entry.key.len());
                    self.fail(&Failure { line, rows: 1, why, refused_key: None });
                }
                Ok(entry) => lanes.push(line, entry),
                Err(why) => self.fail(&Failure { line, rows: 1, why, refused_key: None }),
            }
            count += 1;
            if count % SETTLED_EACH == 0 {
                lanes.settled().for_each(|outcome| self.settle(outcome));
                self.bar.set_position(rows.offset());
            }
            if self.tally.failed > 0 && self.options.on_error == OnError::Stop {
                return;
            }
        }
    }
    fn settle(&mut self, outcome: Outcome) {
        self.tally.written += outcome.written;
        outcome.failed.iter().for_each(|failure| self.fail(failure));
        if let Some(line) = outcome.unsent {
            self.resume_at(line);
        }
        let rate = self.tally.written as f64 / self.began.elapsed().as_secs_f64().max(0.001);
        self.bar.set_message(format!("{} rows, {rate:.0}/s", self.tally.written));
    }
    fn fail(&mut self, Failure { line, rows, why, .. }: &Failure) {
        self.tally.failed += rows;
        self.resume_at(*line);
        self.tally.named += 1;
        if self.options.on_error == OnError::Skip || self.tally.named <= NAMED_BEFORE_STOP {
            self.bar.suspend(|| complain(format!("{} line {line}: {why}", self.options.file.display())));
        }
    }
    fn resume_at(&mut self, line: u64) {
        self.tally.resume_at = Some(self.tally.resume_at.map_or(line, |first| first.min(line)));
    }
    fn report(&self) -> u8 {
        let (tally, elapsed) = (&self.tally, self.began.elapsed().max(Duration::from_millis(1)));
        complain(format!(
            "{} rows written in {:.1} s ({:.0}/s), {} not{}",
            tally.written,
            elapsed.as_secs_f64(),
            tally.written as f64 / elapsed.as_secs_f64(),
            tally.failed,
            match tally.ended {
                0 => String::new(),
                ended => format!(", {ended} left out because they have expired"),
            }
        ));
        if tally.failed > 0 && self.options.on_error == OnError::Stop {
            let from = tally.resume_at.unwrap_or(1).saturating_sub(1);
            complain(format!(
                "to continue: fix the error above, then run the same command with --skip-lines {from} (or --on-error skip \
                 to skip such lines)"
            ));
        }
        match (tally.written, tally.failed) {
            (_, 0) => DONE,
            (0, _) => NOT_DONE,
            _ => PARTLY,
        }
    }
}

/// Makes keys and values out of rows.
struct Maker {
    /// Of the key; `None` if rows are what an export wrote.
    template: Option<Template>,
    repeat: Repeat,
    seen: HashMap<String, u32>,
}

impl Maker {
    fn entry(&mut self, row: &Row) -> Result<Entry, String> {
        let Some(template) = &self.template else { return row.exported() };
        let mut key = template.fill(row)?;
        if self.repeat == Repeat::Number {
            key = self.numbered(key);
        }
        Ok(Entry::new(key.into(), Kind::String, row.json().to_owned().into(), 0))
    }
    /// A key that no row had before: this one, or this one with a number.
    fn numbered(&mut self, key: String) -> String {
        let Some(mut count) = self.seen.get(&key).copied() else {
            self.seen.insert(key.clone(), 1);
            return key;
        };
        let numbered = loop {
            count += 1;
            let numbered = format!("{key}#{count}");
            if !self.seen.contains_key(&numbered) {
                break numbered;
            }
        };
        self.seen.insert(key, count);
        self.seen.insert(numbered.clone(), 1);
        numbered
    }
}
