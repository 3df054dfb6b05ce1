//! `kvorum check`: reads all data of a stopped node and says what is damaged. It changes nothing.

use super::data_dir::{DataDir, cannot_open, is_switching};
use super::failure::Failure;
use super::random::random;
use crate::host::disk::Disk;
use clap::Args;
use kvorum_core::data::Inspected;
use kvorum_core::data::JournalId;
use kvorum_core::lsm::{Error as EngineError, Options as EngineOptions};
use kvorum_core::message::StepId;
use kvorum_core::storage::Shadow;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

/// Flags of `kvorum check`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
A start reads only part of the data, so it can miss damage. This command reads everything.

Exit status: 0 no damage, 1 something is damaged or cannot be opened, 2 a mistake on the command line.")]
pub struct CheckOptions {
    /// Data folder of a stopped node
    #[arg(value_name = "DIR")]
    pub data: PathBuf,
    /// Also compare the strong keys with those in the folder of another stopped node, where both have applied the same step
    #[arg(long, value_name = "DIR")]
    pub compare: Option<PathBuf>,
}

/// Says what the folder holds; `Err` names all that is damaged.
pub fn check(options: &CheckOptions) -> Result<String, Failure> {
    let (mut told, own) = read(&options.data)?;
    if let Some(other) = &options.compare {
        let (_, theirs) = read(other)?;
        let both = own.iter().filter_map(|(id, own)| Some((id, own, theirs.get(id)?)));
        let (level, apart): (Vec<_>, Vec<_>) = both.partition(|(_, own, theirs)| own.0 == theirs.0);
        let differing = level.iter().filter(|(_, own, theirs)| own.1 != theirs.1);
        let differing: Vec<String> = differing
            .map(|(id, ..)| format!("partition {} of keyspace {}", id.partition.0, id.keyspace.0))
            .collect();
        if !differing.is_empty() {
            let why =
                format!("{told}the folders have different keys at the same step in {}", differing.join(", "));
            return Err(format!("{why}. A third owner can tell which one is right: refill the other").into());
        }
        let _ = writeln!(
            told,
            "{} journals are equal in {}; {} are at other steps there",
            level.len(),
            other.display(),
            apart.len()
        );
    }
    Ok(format!("{told}All of it can be read."))
}

/// By journal: its last applied step, and the sum over its records.
type Sums = BTreeMap<JournalId, (StepId, u64)>;

fn read(folder: &Path) -> Result<(String, Sums), Failure> {
    if !folder.join("node").is_file() {
        return Err(format!("{} is no data folder of a node", folder.display()).into());
    }
    if is_switching(folder) {
        return Err("`kvorum reshard` has not finished: run it again, or start the node, and check then"
            .to_owned()
            .into());
    }
    let data = DataDir::open(folder, 1, random()?)?;
    let count = data.engine_count()?;
    if count < data.shard_count {
        return Err(data.incomplete(count).into());
    }
    let (mut told, mut damaged, mut sums) = (String::new(), 0, Sums::new());
    for index in 0..data.shard_count {
        let folder = data.shard(index);
        let broken = |error: &EngineError| cannot_open(&folder, error);
        let disk = Disk::open(&folder).map_err(|error| broken(&EngineError::Io(error)))?;
        let found = Inspected::read(&mut Shadow::of(disk), EngineOptions::default());
        let Inspected { tables, keys, deleted, hints, journals, damage } =
            found.map_err(|error| broken(&error))?;
        for error in &damage {
            let _ = writeln!(told, "{}: {error}", folder.display());
        }
        damaged += damage.len();
        sums.extend(journals.into_iter().map(|(id, step, sum)| (id, (step, sum))));
        let _ = writeln!(
            told,
            "{}: {tables} tables, {keys} keys, {deleted} deleted ones, {hints} hints for other nodes",
            folder.display()
        );
    }
    if damaged > 0 {
        return Err(format!(
            "{told}{damaged} places are damaged; nothing was changed. Move the folder away and start with an empty one and \
             --join: the other nodes refill it. Without other nodes restore a copy"
        )
        .into());
    }
    Ok((told, sums))
}
