//! `kvorum backup`, to a folder or to stdout, and `kvorum backup verify`.

mod collect;
mod journal;
mod meter;
mod overlay;
mod spool;

use super::client::Client;
use super::exit::{DONE, PARTLY, complain, say};
use super::options::AdminOptions;
use crate::api::backup::wire::{self, Cursor, Page, PageQuery, Survey};
use crate::api::backup::{Backup, Entry, Manifest, Streaming, Unfinished, local_folder};
use crate::api::percent::percent_encode;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use collect::{Collector, Members};
use kvorum_core::base::PartitionId;
use meter::Meter;
use rustix::fs::FileType;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

/// Flags of `kvorum backup`.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_long_help = "\
The cluster keeps serving. The backup has all keyspaces with their settings, and every write that was acknowledged before
it began. If too many members are down for that, the command fails and names them. `kvorum restore` makes a new cluster
from a backup.

With - the backup is one stream on stdout, which `verify -` and `restore -` read:
  kvorum backup - | aws s3 cp - s3://bucket/monday
A user that is no administrator needs these rights: +sync %R~*

Exit status: 0 done, 1 failed or damaged, 2 a mistake on the command line, 3 written but incomplete, because the cluster has
lost data and `kvorum node accept-loss` has not been run."
)]
pub struct BackupOptions {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// A new or empty folder for the backup, or - for stdout
    #[arg(value_name = "DIR", required = true, value_parser = PathBufValueParser::new().try_map(destination))]
    folder: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminOptions,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Read a whole backup and check it; needs no cluster
    Verify {
        /// Folder of the backup, a file that holds its stream, or - for stdin
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
}

const STDOUT: &str = "-";

fn destination(place: PathBuf) -> Result<PathBuf, String> {
    match place == Path::new(STDOUT) {
        true if std::io::stdout().is_terminal() => {
            Err("stdout is a terminal: redirect it to a file or a pipe".into())
        }
        true => Ok(place),
        false => local_folder(place),
    }
}

/// `kvorum backup`.
pub fn run(options: &BackupOptions) -> u8 {
    let place = match (&options.command, &options.folder) {
        (Some(BackupCommand::Verify { folder }), _) => return say(verify(folder), true),
        (None, place) => place.as_ref().expect("clap requires a folder unless there is a subcommand"),
    };
    let client = Client::new(&options.admin);
    let manifest = match back_up(place, &client) {
        Ok(manifest) => manifest,
        Err(why) => return say(Err(format!("no backup was made: {why}")), true),
    };
    if !manifest.at_risk.is_empty() {
        // It does not count for the metric, and no script should delete an older backup for it.
        complain(format!("the backup is written, but keep the earlier ones.\n{manifest}"));
        return PARTLY;
    }
    // A stream to /dev/null or to a closed stdout is no backup that the cluster could count on.
    let is_discarded = rustix::fs::fstat(std::io::stdout())
        .is_ok_and(|out| FileType::from_raw_mode(out.st_mode) == FileType::CharacterDevice);
    if !(place == Path::new(STDOUT) && is_discarded) {
        report(&client, &manifest);
    }
    if place == Path::new(STDOUT) {
        complain(format!("the backup is complete.\n{manifest}"));
        return DONE;
    }
    say(Ok(format!("The backup in {} is complete.\n{manifest}", place.display())), true)
}

/// Tells the cluster, for its metric.
fn report(client: &Client, manifest: &Manifest) {
    let reported = client.post(&format!("/backup/done?began_ms={}", manifest.began_ms), &[]);
    // An older node has no such metric.
    if let Err(why) = reported
        .and_then(|answer| if matches!(answer.status, 404 | 405) { Ok(Vec::new()) } else { answer.done() })
    {
        complain(format!("warning: the cluster's metrics do not show this backup: {why}"));
    }
}

fn back_up(place: &Path, client: &Client) -> Result<Manifest, String> {
    let mut collector = Collector::begin(client)?;
    let mut manifest = Manifest::new(collector.topology(), collector.began_ms);
    manifest.set_extension(&collector.extension());
    if place == Path::new(STDOUT) {
        let mut stream = Streaming::begin(std::io::stdout().lock(), manifest)?;
        collect(&mut collector, &std::env::temp_dir(), &mut |entry| stream.push(entry))?;
        stream.manifest.without = collector.without;
        stream.manifest.at_risk = collector.at_risk;
        return stream.finish();
    }
    let mut folder = Unfinished::create(place, manifest)?;
    collect(&mut collector, place, &mut |entry| folder.push(entry))?;
    folder.manifest.without = collector.without;
    folder.manifest.at_risk = collector.at_risk;
    folder.finish()
}

/// Passes on all entries. Temporary files go into `folder`.
fn collect(
    collector: &mut Collector<'_, Client>,
    folder: &Path,
    push: &mut dyn FnMut(&Entry) -> Result<(), String>,
) -> Result<(), String> {
    let count = collector.topology().partition_count();
    let mut meter = Meter::new(count);
    let mut push = |entry: &Entry, meter: &mut Meter| {
        meter.on_written(entry.key.len() + entry.stored.len());
        push(entry)
    };
    for partition in (0..count).map(PartitionId) {
        meter.on_partition(partition);
        let mut from = Cursor::default();
        while from < Cursor::END {
            let (entries, next) = collector.read(partition, from)?;
            entries.iter().try_for_each(|entry| push(entry, &mut meter))?;
            from = next;
        }
        collector.read_journals(partition, folder, &mut meter, &mut push)?;
    }
    Ok(())
}

fn verify(place: &Path) -> Result<String, String> {
    let manifest = Backup::open(place)?.check()?;
    let name = if place == Path::new(STDOUT) { "on stdin".into() } else { format!("in {}", place.display()) };
    Ok(format!("The backup {name} is intact.\n{manifest}"))
}

fn ask<T: wire::Body>(client: &Client, path: &str) -> Result<T, String> {
    match client.get(path)? {
        answer if answer.status == 404 => Err("the node's version cannot make backups: upgrade it".into()),
        answer => wire::decode(&answer.done()?.into()),
    }
}

impl Members for Client {
    fn survey(&self, name: Option<&str>) -> Result<Survey, String> {
        let query = name.map(|name| format!("?member={}", percent_encode(name.as_bytes())));
        ask(self, &format!("/backup/survey{}", query.unwrap_or_default()))
    }
    fn page(&self, name: &str, query: PageQuery) -> Result<Page, String> {
        ask(self, &format!("{}&member={}", query.path(), percent_encode(name.as_bytes())))
    }
    fn journal_page(
        &self,
        name: &str,
        query: &wire::JournalQuery,
    ) -> Result<Option<kvorum_core::message::JournalPage>, String> {
        ask(self, &format!("{}&member={}", query.path(), percent_encode(name.as_bytes())))
    }
}
