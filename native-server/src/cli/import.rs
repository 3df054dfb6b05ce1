//! `kvorum import`: writes each row of a CSV or JSON file to the cluster, as a value under a key made from its columns. For the
//! address or the files of a Redis it hands over to `redis`.
//!
//! The parts in the order in which data passes through them: `encoding` turns the file's bytes into UTF-8, and `text`
//! is a window on that. `records` and `table` find rows in CSV, `objects` finds them in JSON, and `rows` gives either.
//! `template` makes the key of a `row`, the `maker` its entry, and `lanes` sends that to the node. A row whose key is there already
//! goes to `existing`.

use super::client::Client;
use super::exit::{DONE, MISTAKE, NOT_DONE, PARTLY, complain};
use super::export::TEXT_SUFFIX;
use super::lanes::{Failure, Lanes, Outcome, Writing};
use super::loading::Target;
use super::options::TargetOptions;
use super::parts::Spool;
use super::redis::{self, RedisOptions};
use crate::api::entry::Entry;
use bytes::Bytes;
use clap::{Args, ValueEnum};
use encoding_rs::Encoding;
use existing::{Existing, Verdict};
use indicatif::{ProgressBar, ProgressStyle};
use kvorum_core::value::Kind;
use maker::{Maker, Repeat};
use rows::Rows;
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

mod existing;
mod maker;

/// Told to stop, it names so many rows that failed; a whole batch may have, for one reason.
const NAMED_BEFORE_STOP: u64 = 3;
/// Rows between two moves of the progress bar.
const SHOWN_EACH: u64 = 256;

/// Flags of `kvorum import`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
The value of each key is its row as a JSON object. A CSV file begins with a line of column names. Its columns are
separated by commas, semicolons, tabs or |. A JSON file has one object on each line, or one list of objects. Files are
UTF-8 or UTF-16; name any other encoding with --encoding.

No key that exists is changed without --overwrite. One that has the same value already counts as written, so an import can
be run again. Any other is named, and the exit status is not 0.

With --exported the file comes from `kvorum export`. Each key gets the same value or elements, and the same expiry time. Keys
that have expired since are left out. Collections need a strong keyspace: choose it with --keyspace.

From a running Redis, Valkey, Redis Cluster, Kvrocks or Kvorum it copies one database with all types and expiry times, and
only reads there. It writes to the database of the same number, unless --keyspace names another. Collections need a strong
keyspace. What cannot be copied is counted and named. After an interruption it prints the command that goes on.

With --follow it also copies what changes meanwhile. When few keys are behind, stop the writers and press Ctrl-C. It catches
up, compares both sides, and exits with 0 if they are equal. Only then start the writers on Kvorum.

For the folder of a Redis, its dump or its AOF, or a folder with those of several shards, it imports nothing and exits with 2.
It prints a shell script, which starts a Redis on a copy of the files, imports from that, and verifies.

Examples:
  kvorum import redis://cache.example
  kvorum import redis://cache.example/3 --verify         # database 3 of both sides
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
    #[arg(long, conflicts_with = "key")]
    exported: bool,
    /// What to do with a row that cannot be read or written
    #[arg(long, default_value = "stop")]
    on_error: OnError,
    /// Replace the keys that exist, also newer ones. With --follow, those that the source lacks are DELETED
    #[arg(long, conflicts_with_all = ["verify", "resume"])]
    overwrite: bool,
    /// What to do with a key that an earlier row has with another value [default: the row fails]
    #[arg(long)]
    repeat: Option<Repeat>,
    /// Skip this many lines of the file, column names included, to continue an import that stopped. A collection of which
    /// that has written the first lines is completed
    #[arg(long, value_name = "COUNT")]
    skip_lines: Option<u64>,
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
    at: TargetOptions,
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
    let redis_options = options.redis.with_overwrite(options.overwrite);
    match (redis::is_address(&options.file), options.key.is_some() || options.exported) {
        (true, false) if options.skip_lines.is_none() => {
            return redis::run(&options.file, &redis_options, &options.at);
        }
        (false, true) if !extension.eq_ignore_ascii_case("rdb") => return import_file(options),
        (true, _) => complain("--key, --exported and --skip-lines are for files, not for a Redis"),
        (false, _) => match redis::explain_files(&options.file, &redis_options, &options.at.or(0)) {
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
    if options.exported && options.repeat == Some(Repeat::Number) {
        complain("--repeat number is not for --exported, which keeps the keys as they are");
        return MISTAKE;
    }
    import_rows(options, template).unwrap_or_else(|why| {
        complain(why);
        NOT_DONE
    })
}

/// Returns the exit status. After an error nothing has been written.
fn import_rows(options: &ImportOptions, template: Option<Template>) -> Result<u8, String> {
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
    let (file, at) = (options.file.display(), options.at.or(0));
    let open = || Rows::open(&options.file, options.encoding, &form).map_err(|why| format!("{file}: {why}"));
    let (mut rows, mut maker) = (open()?, Maker::new(template, options.repeat, options.overwrite));
    let (client, writing) =
        (|| Client::of_keys(&at), if options.overwrite { Writing::Replaces } else { Writing::Keeps });
    let refused = |why| format!("nothing was imported: {why}");
    writing.check(&client()).map_err(refused)?;
    // This machine's clock may be ahead, and would then leave out keys that still live.
    let target = options.exported.then(|| Target::ask(&client())).transpose().map_err(refused)?;
    let (now_ms, compares_expiry) = target.map_or((0, false), |target| (target.now_ms(), !target.is_cache));
    if options.repeat == Some(Repeat::Overwrite) && !options.overwrite {
        if !options.file.is_file() {
            return Err(format!("{file} can be read only once, so --repeat overwrite needs --overwrite"));
        }
        maker.find_last_rows(open()?);
    }
    let skipped = match options.skip_lines {
        Some(count @ 1..) if options.exported && options.file.is_file() => before_collection(open()?, count),
        count => count.unwrap_or(0),
    };
    let existing = Existing::new(client(), compares_expiry, options.skip_lines.is_some(), now_ms);
    let (bar, is_lost) = (progress_bar(rows.total_bytes()), AtomicBool::new(false));
    Ok(std::thread::scope(|scope| {
        let lanes =
            |writing| Lanes::open(scope, client, &is_lost, options.on_error == OnError::Stop, writing);
        let (lanes, completing) = (lanes(writing), lanes(Writing::Replaces));
        let (began, tally) = (Instant::now(), Tally::default());
        let mut run = Run { options, bar, began, tally, lanes, completing, existing, now_ms, held: None };
        let has_read_all = run.feed(maker, &mut rows, skipped);
        run.finish(has_read_all)
    }))
}

/// Returns how many lines to skip in place of `count`, so that a collection is compared from its first line on.
fn before_collection(mut rows: Rows, count: u64) -> u64 {
    let mut skipped = count;
    while let Some((line, row)) = rows.pull() {
        let continues = row.is_ok_and(|row| row.offset() > 0);
        match (line > count, continues) {
            (false, false) => skipped = line - 1,
            (false, true) => {}
            (true, true) => return skipped,
            (true, false) => break,
        }
    }
    count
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
    lanes: Lanes,
    /// For the parts that a collection lacks after an interrupted import.
    completing: Lanes,
    existing: Existing,
    /// The cluster's time at the start.
    now_ms: u64,
    held: Option<Held>,
}

/// The rows of a collection so far. They wait for the last one, whose expiry time the export has read last, and which counts for all.
struct Held {
    key: Bytes,
    first_line: u64,
    expires_at_ms: u64,
    spool: Spool,
}

impl Run<'_> {
    /// Reads rows and puts them on their way. Returns `false` if a failure has stopped it before the end of the file.
    fn feed(&mut self, mut maker: Maker, rows: &mut Rows, skipped: u64) -> bool {
        let mut count = 0;
        while let Some((line, row)) = rows.pull() {
            let continues = row.as_ref().is_ok_and(|row| self.held.is_some() && row.offset() > 0);
            let made = maker.entry(line, row);
            let is_held = |entry: &Entry| self.held.as_ref().is_some_and(|held| held.key == entry.key);
            if !(continues && matches!(&made, Ok(Some(entry)) if is_held(entry))) {
                self.release();
            }
            match made {
                // Skipped rows have gone through `maker` too, so a repeated key gets the same number as in the earlier run.
                _ if line <= skipped => continue,
                Ok(Some(entry)) if entry.kind != Kind::String => {
                    if let Err(why) = self.hold(line, &entry) {
                        let line = self.held.take().map_or(line, |held| held.first_line);
                        let why = format!("{why}. The import ends here");
                        self.fail(&Failure { line, rows: 1, why, refused_key: None });
                        return false;
                    }
                }
                Ok(Some(entry)) => self.send(line, entry),
                Ok(None) => self.tally.written += 1,
                Err(why) => self.fail(&Failure { line, rows: 1, why, refused_key: None }),
            }
            count += 1;
            if count % SHOWN_EACH == 0 {
                self.bar.set_position(rows.offset());
            }
            if self.tally.failed > 0 && self.options.on_error == OnError::Stop {
                if let Some(held) = self.held.take() {
                    self.resume_at(held.first_line);
                }
                return false;
            }
        }
        self.release();
        true
    }
    fn hold(&mut self, line: u64, entry: &Entry) -> Result<(), String> {
        let new = || Held { key: entry.key.clone(), first_line: line, expires_at_ms: 0, spool: Spool::new() };
        let held = self.held.get_or_insert_with(new);
        held.expires_at_ms = entry.expires_at_ms;
        held.spool.push(line, entry)
    }
    /// Sends the rows that are held.
    fn release(&mut self) {
        let Some(Held { first_line, expires_at_ms, spool, .. }) = self.held.take() else { return };
        let drained = spool.drain(|line, entry| {
            self.send(line, Entry { expires_at_ms, ..entry });
            Ok(())
        });
        if let Err(why) = drained {
            self.fail(&Failure { line: first_line, rows: 1, why, refused_key: None });
        }
    }
    fn send(&mut self, line: u64, entry: Entry) {
        // An expired row is not written, because it would replace the key's present value.
        if (1..=self.now_ms).contains(&entry.expires_at_ms) {
            self.tally.ended += 1;
        } else {
            self.lanes.push(line, entry);
        }
        let outcomes: Vec<Outcome> = self.lanes.settled().chain(self.completing.settled()).collect();
        outcomes.into_iter().for_each(|outcome| self.settle(outcome));
    }
    /// Waits for all that is on its way, and returns the exit status.
    fn finish(mut self, has_read_all: bool) -> u8 {
        self.lanes.flush().into_iter().for_each(|outcome| self.settle(outcome));
        self.completing.flush().into_iter().for_each(|outcome| self.settle(outcome));
        for failure in self.existing.finish() {
            if has_read_all { self.fail(&failure) } else { self.resume_at(failure.line) }
        }
        self.bar.finish_and_clear();
        self.report()
    }
    fn settle(&mut self, mut outcome: Outcome) {
        self.tally.written += outcome.written;
        outcome.failed.iter().for_each(|failure| self.fail(failure));
        outcome.existing.append(&mut outcome.held_back);
        for verdict in self.existing.judge(outcome.existing) {
            match verdict {
                Verdict::Written(rows) => self.tally.written += rows,
                Verdict::Failed(failure) => self.fail(&failure),
                Verdict::Lacking(item) => self.completing.push(item.line, item.entry),
            }
        }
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
