//! `kvorum import redis://…`: copies the keys of a running Redis, Valkey or Redis Cluster, or compares both sides. It sends the source
//! only commands that read.
//!
//! A `connection` talks to one server of the `source`. `copy` reads its keys, and `elements` the pages of a collection. `verify` compares.

mod connection;
mod source;

mod copy;
mod elements;
mod field_expiry;
mod groups;
mod verify;

use super::client::Client;
use super::loading::{Findings, Loader, Target, keys};
use super::{DONE, KeysOptions, MISTAKE, NOT_DONE, PARTLY, Password, complain, password};
use clap::Args;
use connection::Address;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use source::Source;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// Between two lines of progress, where stderr is no terminal.
const TELL_EVERY: Duration = Duration::from_secs(5);

/// The flags of `kvorum import` for a Redis.
#[derive(Debug, Args)]
#[group(id = "redis", conflicts_with_all = ["key", "exported", "on_error", "repeat", "skip_lines", "delimiter", "head_line", "encoding"])]
#[command(next_help_heading = "From a Redis")]
pub struct RedisOptions {
    /// Take only the keys that match this pattern, as in SCAN
    #[arg(long = "match", value_name = "PATTERN")]
    pattern: Option<OsString>,
    /// Write nothing, and compare the keys of both sides; exit status 1 if they differ
    #[arg(long)]
    verify: bool,
    /// File with the source's password, which other accounts could see in the address
    #[arg(long, value_name = "FILE", value_parser = password)]
    source_password_file: Option<Password>,
    /// For rediss://: the authorities that sign the source's certificate [default: those of the system]
    #[arg(long, value_name = "FILE")]
    source_ca: Option<PathBuf>,
    /// For rediss://: a certificate to show the source
    #[arg(long, value_name = "FILE", requires = "source_key")]
    source_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    source_key: Option<PathBuf>,
}

impl RedisOptions {
    fn pattern(&self) -> &[u8] {
        self.pattern.as_ref().map_or(b"*", |pattern| pattern.as_bytes())
    }
}

/// Whether the argument names a server and not a file.
pub fn is_address(source: &Path) -> bool {
    let scheme = source.as_os_str().as_bytes().split(|byte| *byte == b'/').next().unwrap_or_default();
    ["redis:", "rediss:", "valkey:", "valkeys:"]
        .iter()
        .any(|known| scheme.eq_ignore_ascii_case(known.as_bytes()))
}

/// How many keys have been read: a bar on a terminal, else a line now and then.
struct Progress {
    bar: ProgressBar,
    told_at: Instant,
}

impl Progress {
    fn new(total: Option<u64>) -> Progress {
        let (bar, template) = match total {
            Some(total) => (ProgressBar::new(total), "{bar:30} {pos}/{len} keys  {per_sec:0}  ETA {eta}"),
            None => (ProgressBar::no_length(), "{pos} keys  {per_sec:0}"),
        };
        let style = ProgressStyle::with_template(template).expect("both are templates");
        Progress { bar: bar.with_style(style).with_finish(ProgressFinish::AndClear), told_at: Instant::now() }
    }
    fn add(&mut self, count: u64) {
        self.bar.inc(count);
        if self.bar.is_hidden() && self.told_at.elapsed() >= TELL_EVERY {
            self.told_at = Instant::now();
            let total = self.bar.length().map_or_else(String::new, |total| format!(" of about {total}"));
            complain(format!("{}{total} so far", keys(self.bar.position())));
        }
    }
    fn finish(self) -> u64 {
        self.bar.position()
    }
}

/// Runs the command, and returns its exit status.
pub fn run(url: &Path, options: &RedisOptions, at: &KeysOptions) -> u8 {
    let address = match Address::parse(&url.to_string_lossy(), options) {
        Ok(address) => address,
        Err(why) => {
            complain(why);
            return MISTAKE;
        }
    };
    let (status, said) = match options.verify {
        true => compare(&address, options, at),
        false => import(&address, options, at),
    }
    .unwrap_or_else(|why| {
        (NOT_DONE, format!("nothing was {}: {why}", if options.verify { "verified" } else { "imported" }))
    });
    complain(said);
    status
}

fn import(address: &Address, options: &RedisOptions, at: &KeysOptions) -> Result<(u8, String), String> {
    let (target, began) = (Target::ask(&Client::of_keys(at))?, Instant::now());
    let mut source = Source::open(address, target.now_ms())?;
    if source.is_kvorum()? {
        // If it is this very keyspace, the first part of a collection would replace what is still to be read.
        return Err(format!("{address} is a Kvorum node: use `kvorum backup` or `kvorum export` there"));
    }
    source.notices().iter().for_each(complain);
    let mut progress = Progress::new(options.pattern.is_none().then(|| source.key_count()).flatten());
    let is_lost = AtomicBool::new(false);
    let (findings, ended) = std::thread::scope(|scope| {
        let mut loader = Loader::open(scope, at, &is_lost);
        let mut copy = copy::Copy { target: &target, loader: &mut loader, progress: &mut progress };
        let read = source.servers.iter_mut().try_for_each(|server| copy.all(server, options.pattern()));
        let (findings, written) = loader.finish();
        (findings, read.and(written).and_then(|()| source.check_slots(address)))
    });
    let (read, left_out) = (progress.finish(), findings.count());
    let details = if left_out > 0 {
        format!("; {} not, or not completely:{findings}", keys(left_out))
    } else {
        String::new()
    };
    Ok(match ended {
        Ok(()) => {
            let (copied, seconds) = (read.saturating_sub(left_out), began.elapsed().as_secs_f64());
            let status = if left_out == 0 { DONE } else { PARTLY };
            (
                status,
                format!("{} copied to keyspace {} in {seconds:.1} s{details}", keys(copied), at.keyspace),
            )
        }
        Err(why) => (
            PARTLY,
            format!(
                "the import is INCOMPLETE: {why}\nKeyspace {} holds only a part of the source, and a collection may lack \
                 elements. Run the same command again. It had read {}{details}",
                at.keyspace,
                keys(read)
            ),
        ),
    })
}

fn compare(address: &Address, options: &RedisOptions, at: &KeysOptions) -> Result<(u8, String), String> {
    let client = Client::of_keys(at);
    let target = Target::ask(&client)?;
    let mut source = Source::open(address, target.now_ms())?;
    let (progress, findings) = (Progress::new(None), Findings::default());
    let mut comparison = verify::Comparison {
        client: &client,
        target: &target,
        pattern: options.pattern(),
        progress,
        findings,
    };
    let ended = comparison.run(&mut source).and_then(|()| source.check_slots(address));
    let (count, findings) = (comparison.progress.finish(), comparison.findings);
    Ok(match (ended, findings.count()) {
        (Ok(()), 0) => (DONE, format!("both sides are equal: {}", keys(count))),
        (Ok(()), different) => (NOT_DONE, format!("the sides differ in {}:{findings}", keys(different))),
        (Err(why), _) => (NOT_DONE, format!("the comparison is INCOMPLETE: {why}{findings}")),
    })
}
