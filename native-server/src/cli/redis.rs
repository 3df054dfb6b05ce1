//! `kvorum import redis://…`: copies the keys of a running Redis or of one of its kin, or compares both sides. It sends the source only
//! commands that read.
//!
//! A `connection` talks to one `server` of the `source`, whose `masters` a cluster or a Sentinel names. `copy` reads keys, `elements`
//! the pages of a collection, `unchanged` those that must be of one moment, and `functions` the libraries. `verify` compares. `once` is the plain import. For
//! `follow`, `tracking` gathers the keys that change in a `backlog`, and `own_keys` knows which ones it may replace. `resume` says how
//! to go on after an interruption.
//!
//! For the `files` of a Redis it prints a `recipe`, and `unloaded` notices a source that has not loaded its files.

mod address;
mod connection;
mod error_reply;
mod tls;

mod files;
mod rdb;
mod recipe;
mod resume;

mod masters;
mod server;
mod source;
mod unloaded;

mod copy;
mod elements;
mod field_expiry;
mod functions;
mod groups;
mod once;
mod progress;
mod questions;
mod unchanged;
mod verify;

mod backlog;
mod follow;
mod lag;
mod large_keys;
mod own_keys;

pub(super) use connection::write_command;
pub(super) use elements::{id_in, id_text};
mod tracking;

use super::client::Client;
use super::exit::{DONE, MISTAKE, NOT_DONE, complain};
use super::loading::{Target, keys};
use super::options::{KeysOptions, TargetOptions, password};
use crate::shared::access::Password;
use address::Address;
use clap::Args;
use source::Source;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The flags of `kvorum import` for a Redis.
#[derive(Debug, Clone, Args)]
#[group(id = "redis", conflicts_with_all = ["key", "exported", "on_error", "repeat", "skip_lines", "delimiter", "head_line", "encoding"])]
#[command(next_help_heading = "From a Redis")]
pub struct RedisOptions {
    /// Take only the keys that match this pattern, as in SCAN
    #[arg(long = "match", value_name = "PATTERN")]
    pattern: Option<OsString>,
    /// Write nothing, and compare the keys of both sides; exit status 1 if they differ
    #[arg(long)]
    verify: bool,
    /// With --verify: the source is one of several, such as a shard, so the database may have other keys too
    #[arg(long, requires = "verify", conflicts_with = "follow")]
    subset: bool,
    /// Also copy what changes, until Ctrl-C says that the writers have stopped. Then catch up and compare both sides
    #[arg(long, conflicts_with = "verify")]
    follow: bool,
    /// Go on with an import that was interrupted, and complete its collections. With --follow, the source's keys replace those of
    /// the same names. It deletes no other key
    #[arg(long, conflicts_with = "verify")]
    resume: bool,
    /// Neither copy nor compare function libraries
    #[arg(long)]
    without_functions: bool,
    /// `--overwrite`, which files have too.
    #[arg(skip)]
    overwrite: bool,
    /// For the address of a Sentinel that watches several masters: the name of one
    #[arg(long, value_name = "NAME")]
    source_master: Option<String>,
    /// File with the source's password, which other accounts could see in the address
    #[arg(long, value_name = "FILE", value_parser = password)]
    source_password_file: Option<Password>,
    /// For rediss://: the authorities that sign the source's certificate, or that certificate itself [default: those of the system]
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
    /// The same with the value of `--overwrite`.
    pub fn with_overwrite(&self, overwrite: bool) -> RedisOptions {
        RedisOptions { overwrite, ..self.clone() }
    }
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

/// Says how to import the files of a Redis. Returns `false` if the path leads to none.
pub fn explain_files(path: &Path, options: &RedisOptions, at: &KeysOptions) -> Result<bool, String> {
    let files = files::Files::find(path).inspect_err(|_| recipe::print_failure())?;
    Ok(files.inspect(|files| recipe::print(files, options, at)).is_some())
}

fn warn(what: impl std::fmt::Display) {
    complain(format!("warning: {what}"));
}

/// Says what the user should know before anything is copied.
fn announce(source: &Source, target: &Target) {
    source.warnings.iter().for_each(warn);
    source.notices().for_each(complain);
    if target.is_cache {
        warn(
            "the keyspace is a cache: it evicts keys or shortens their lives, and a verification then fails. For an exact copy, set \
             its limits afterwards",
        );
    }
}

/// Runs the command, and returns its exit status.
pub fn run(url: &Path, options: &RedisOptions, to: &TargetOptions) -> u8 {
    let parsed = Address::parse(&url.to_string_lossy(), options).and_then(|address| {
        let beyond = || format!("Kvorum has no database {}: name another with --keyspace", address.database);
        Ok((to.or(to.keyspace.or(address.database.try_into().ok()).ok_or_else(beyond)?), address))
    });
    let (at, address) = match &parsed {
        Ok((at, address)) => (at, address),
        Err(why) => {
            complain(why);
            return MISTAKE;
        }
    };
    let (status, said) = match options.verify {
        true => compare(address, options, at),
        false if options.follow => follow::run(address, options, at),
        false => once::run(address, options, at),
    }
    .unwrap_or_else(|why| {
        (NOT_DONE, format!("nothing was {}: {why}", if options.verify { "verified" } else { "imported" }))
    });
    complain(said);
    status
}

fn compare(address: &Address, options: &RedisOptions, at: &KeysOptions) -> Result<(u8, String), String> {
    let client = Client::of_keys(at);
    let target = Target::ask(&client)?;
    let mut source = Source::open(address, &target, at.keyspace)?;
    source.check_is_loaded()?;
    source.warnings.iter().for_each(warn);
    let mut comparison = verify::Comparison::new(&client, &target, options.pattern());
    let ended = match options.subset {
        true => comparison.run_on_subset(&mut source),
        false => comparison.run::<String>(&mut source, || Ok(Vec::new())),
    };
    let (count, findings) = (comparison.progress.finish(), comparison.findings);
    let (status, said) = match (ended, findings.count()) {
        (Ok(()), 0) if options.subset => (
            DONE,
            format!(
                "the cluster has all that the source has: {}. Its other keys were not compared",
                keys(count)
            ),
        ),
        (Ok(()), 0) => (DONE, format!("both sides are equal: {}", keys(count))),
        (Ok(()), extra) if !options.subset && extra == findings.count_of(questions::ONLY_IN_CLUSTER) => {
            let advice =
                "If those came from another source, such as another shard, verify each with --subset";
            (NOT_DONE, format!("the sides differ in {}:{findings}\n{advice}", keys(extra)))
        }
        (Ok(()), different) => (NOT_DONE, format!("the sides differ in {}:{findings}", keys(different))),
        (Err(why), _) => (NOT_DONE, format!("the comparison is INCOMPLETE: {why}{findings}")),
    };
    Ok(match functions::compare(&source, options, &at.admin) {
        Ok(()) => (status, said),
        Err(why) if status == DONE => (NOT_DONE, format!("the keys are equal, but {why}")),
        Err(why) => (status, format!("{said}\n{why}")),
    })
}
