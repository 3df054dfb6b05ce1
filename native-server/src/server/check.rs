//! `kvorum check`: reads all data of a stopped node and says what is damaged. It changes nothing.

use super::data_dir::{DataDir, cannot_open};
use super::run::{Failure, random};
use crate::disk::Disk;
use clap::Args;
use kvorum_core::data::Inspected;
use kvorum_core::lsm::{Error as EngineError, Options as EngineOptions};
use kvorum_core::storage::Shadow;
use std::fmt::Write;
use std::path::PathBuf;

/// Flags of `kvorum check`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
A start reads only part of the data, so it can miss damage. This command reads everything.

Exit status: 0 no damage, 1 something is damaged or cannot be opened, 2 a mistake on the command line.")]
pub struct CheckOptions {
    /// Data folder of a stopped node
    #[arg(value_name = "DIR")]
    pub data: PathBuf,
}

/// Says what the folder holds; `Err` names all that is damaged.
pub fn check(options: &CheckOptions) -> Result<String, Failure> {
    if !options.data.join("node").is_file() {
        return Err(format!("{} is no data folder of a node", options.data.display()).into());
    }
    if super::reshard::is_switching(&options.data) {
        return Err("`kvorum reshard` has not finished: run it again, or start the node, and check then"
            .to_owned()
            .into());
    }
    let data = DataDir::open(&options.data, 1, random()?)?;
    let count = data.engine_count()?;
    if count < data.shard_count {
        return Err(data.incomplete(count).into());
    }
    let (mut told, mut damaged) = (String::new(), 0);
    for index in 0..data.shard_count {
        let folder = data.shard(index);
        let broken = |error: &EngineError| cannot_open(&folder, error);
        let disk = Disk::open(&folder).map_err(|error| broken(&EngineError::Io(error)))?;
        let found = Inspected::read(&mut Shadow::of(disk), EngineOptions::default());
        let Inspected { tables, keys, deleted, hints, damage } = found.map_err(|error| broken(&error))?;
        for error in &damage {
            let _ = writeln!(told, "{}: {error}", folder.display());
        }
        damaged += damage.len();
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
    Ok(format!("{told}All of it can be read."))
}
