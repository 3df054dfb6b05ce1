//! `kvorum backup DIR` and `kvorum backup verify DIR`.

mod collect;
mod journal;
mod overlay;

use super::client::Client;
use super::{AdminOptions, say};
use crate::admin::percent_encode;
use crate::backup::wire::{self, Cursor, Page, PageQuery, Survey};
use crate::backup::{Backup, Manifest, Unfinished, local_folder};
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use collect::{Collector, Members};
use indicatif::{ProgressBar, ProgressFinish};
use kvorum_core::base::PartitionId;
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

Exit status: 0 done, 1 failed or damaged, 2 a mistake on the command line."
)]
pub struct BackupOptions {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// A new or empty folder for the backup
    #[arg(value_name = "DIR", required = true, value_parser = PathBufValueParser::new().try_map(local_folder))]
    folder: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminOptions,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Read a whole backup and check it; needs no cluster
    Verify {
        /// Folder of the backup
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
}

/// `kvorum backup`.
pub fn run(options: &BackupOptions) -> u8 {
    let said = match (&options.command, &options.folder) {
        (Some(BackupCommand::Verify { folder }), _) => verify(folder),
        (None, Some(folder)) => {
            back_up(folder, &options.admin).map_err(|why| format!("no backup was made: {why}"))
        }
        (None, None) => unreachable!("clap requires a folder unless there is a subcommand"),
    };
    say(said, true)
}

fn back_up(folder: &Path, admin: &AdminOptions) -> Result<String, String> {
    let client = Client::new(admin);
    let mut collector = Collector::begin(&client)?;
    let mut backup = Unfinished::create(folder, Manifest::new(collector.topology(), collector.began_ms))?;
    backup.manifest.single = collector.single();
    let count = collector.topology().partition_count();
    let bar = ProgressBar::new(u64::from(count)).with_finish(ProgressFinish::AndClear);
    for partition in (0..count).map(PartitionId) {
        let mut from = Cursor::default();
        while from < Cursor::END {
            let (entries, next) = collector.read(partition, from)?;
            entries.iter().try_for_each(|entry| backup.push(entry))?;
            from = next;
        }
        collector.read_journals(partition, &mut |entry| backup.push(entry))?;
        bar.inc(1);
    }
    backup.manifest.without = collector.without;
    Ok(format!("The backup in {} is complete.\n{}", folder.display(), backup.finish()?))
}

fn verify(folder: &Path) -> Result<String, String> {
    let backup = Backup::open(folder)?;
    let bar = ProgressBar::new(backup.manifest.key_count()).with_finish(ProgressFinish::AndClear);
    backup.read(|entry| {
        bar.inc(entry.key_count());
        Ok(())
    })?;
    Ok(format!("The backup in {} is intact.\n{}", folder.display(), backup.manifest))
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
