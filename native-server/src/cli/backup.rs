//! `kvorum backup`, to a folder or to stdout, and `kvorum backup verify`.
//!
//! The core's [`Collector`] decides whom to ask, what the backup holds, and when it is complete. This file performs its
//! outputs: `questions` carries them over HTTP, `runs` keeps records in temporary files, and `meter` shows the progress.

mod meter;
mod questions;
mod runs;
mod spool;

use super::client::Client;
use super::exit::{DONE, PARTLY, complain, say};
use super::options::AdminOptions;
use crate::api::backup::{Backup, Manifest, Streaming, Unfinished, local_folder};
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use kvorum_core::backup::{Collector, Entry, Failure, Header, Input, JOURNAL_MEMORY_BYTES, Output, Summary};
use kvorum_core::base::Micros;
use meter::Meter;
use runs::Runs;
use rustix::fs::FileType;
use std::io::{IsTerminal, StdoutLock};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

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

Exit status: 0 done, 1 failed or damaged, 2 a mistake on the command line, 3 written or intact, but incomplete, because the
cluster had lost data and `kvorum node accept-loss` had not been run."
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
        (Some(BackupCommand::Verify { folder }), _) => return verify(folder),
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
    if let Err(why) = reported.and_then(|answer| answer.done()) {
        complain(format!("warning: the cluster's metrics do not show this backup: {why}"));
    }
}

/// Drives a collector to its end.
fn back_up(place: &Path, client: &Client) -> Result<Manifest, String> {
    const BEGUN: &str = "a backup begins before it has entries or is complete";
    let started = Instant::now();
    let now = || Micros(started.elapsed().as_micros() as u64);
    let temporary = if place == Path::new(STDOUT) { std::env::temp_dir() } else { place.to_owned() };
    let mut collector = Collector::new(now(), JOURNAL_MEMORY_BYTES);
    let (mut writer, mut runs, mut meter) = (None, Runs::new(&temporary), Meter::new());
    loop {
        match collector.poll() {
            Some(Output::Ask(questions)) => {
                let answers = questions::ask_all(client, &questions);
                collector.handle(now(), Input::Answers(answers));
            }
            Some(Output::WriteRun(run, records)) => runs.write(run, records)?,
            Some(Output::ReadRun(run)) => collector.handle(now(), Input::Records(runs.read(run)?)),
            Some(Output::DropRuns) => runs.clear(),
            Some(Output::Begin(header)) => writer = Some(Writer::begin(place, &header)?),
            Some(Output::Entry(entry)) => {
                meter.on_written(entry.key.len() + entry.stored.len());
                writer.as_mut().expect(BEGUN).push(&entry)?;
            }
            Some(Output::End(end)) => {
                let summary = end.map_err(Failure::into_message)?;
                return writer.expect(BEGUN).finish(summary);
            }
            None => {
                let wake_at = collector.wake_at().expect("all of its questions are answered");
                std::thread::sleep(Duration::from_micros(wake_at.since(now()).0));
                collector.handle(now(), Input::Wake);
            }
        }
        meter.show(collector.snapshot());
    }
}

/// A backup that is being written.
enum Writer {
    Stream(Streaming<StdoutLock<'static>>),
    Folder(Unfinished),
}

impl Writer {
    fn begin(place: &Path, header: &Header) -> Result<Writer, String> {
        let manifest = Manifest::new(&header.topology, header.began_ms);
        match place == Path::new(STDOUT) {
            true => Streaming::begin(std::io::stdout().lock(), manifest).map(Writer::Stream),
            false => Unfinished::create(place, manifest).map(Writer::Folder),
        }
    }

    fn push(&mut self, entry: &Entry) -> Result<(), String> {
        match self {
            Writer::Stream(stream) => stream.push(entry),
            Writer::Folder(folder) => folder.push(entry),
        }
    }

    fn finish(mut self, summary: Summary) -> Result<Manifest, String> {
        let (Writer::Stream(Streaming { manifest, .. }) | Writer::Folder(Unfinished { manifest, .. })) =
            &mut self;
        manifest.without = summary.without.into_iter().collect();
        manifest.at_risk = summary.at_risk.iter().map(|partition| partition.0).collect();
        match self {
            Writer::Stream(stream) => stream.finish(),
            Writer::Folder(folder) => folder.finish(),
        }
    }
}

fn verify(place: &Path) -> u8 {
    let checked = Backup::open(place).and_then(|backup| backup.check());
    let lacks_writes = checked.as_ref().is_ok_and(|manifest| !manifest.at_risk.is_empty());
    let name = if place == Path::new(STDOUT) { "on stdin".into() } else { format!("in {}", place.display()) };
    let status = say(checked.map(|manifest| format!("The backup {name} is intact.\n{manifest}")), true);
    // As when it was made: no script should delete an older backup for it.
    if lacks_writes { PARTLY } else { status }
}
