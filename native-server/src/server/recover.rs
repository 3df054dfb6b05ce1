//! `kvorum recover`: begins a cluster anew from the data of stopped nodes. It is for a cluster that has lost so many
//! voters that it can no longer take any node in.

use super::data_dir::{DataDir, cannot_open};
use super::failure::Failure;
use super::random::random;
use super::run::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::command::local::new_lineage;
use crate::host::clock::Clock;
use crate::host::disk::Disk;
use clap::Args;
use kvorum_core::base::{Kept, Micros, Sabotage, ShardIndex};
use kvorum_core::control::{Control, Founding};
use kvorum_core::data::{CatchUpLimits, Config, Input, Output, Shard, ToControl};
use kvorum_core::lsm::{BlockCache, Error as EngineError, Options as EngineOptions};
use kvorum_core::storage::{Shadow, Storage};
use kvorum_core::version::Hlc;
use std::path::PathBuf;

/// The ticket under which the new topology is kept.
const TICKET: u64 = 1;

/// Flags of `kvorum recover`.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = "\
Use this when a majority of the voters (the members that decide membership) have lost their data, so no node can join:
  1. Stop all nodes.
  2. On one survivor: kvorum recover --data DIR --keep NAME... --yes
     Name all other nodes that still have their data folders.
  3. Start it and the kept nodes with their usual commands. Their data is merged.
  4. Start the others with empty data folders, --join and a survivor's peer address: they are refilled.

Without --keep, the new cluster has the data of this one folder only.

Exit status: 0 done, 1 not done, 2 a mistake on the command line.")]
pub struct RecoverOptions {
    /// Data folder of the stopped node
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Other members that stay, with their data folders
    #[arg(long, value_name = "NAME", num_args = 1.., value_delimiter = ',')]
    pub keep: Vec<String>,
    /// Perform the recovery; without this flag, only show what would happen
    #[arg(long)]
    pub yes: bool,
    /// Continue even if these nodes do not hold all keys; the new cluster will lack the others
    #[arg(long)]
    pub accept_loss: bool,
}

/// Makes the node and the kept ones the members of the next lineage of their cluster, or says what that would mean. The text is for people.
pub fn recover(options: &RecoverOptions) -> Result<String, Failure> {
    let folder = options.data.display();
    if !options.data.join("node").is_file() {
        return Err(format!("{folder} is no data folder of a node").into());
    }
    let mut data = DataDir::open(&options.data, 1, random()?)?;
    if data.engine_count()? < data.shard_count {
        return Err(format!("{folder} is not whole: a shard is missing, and its keys with it").into());
    }
    let (kept, newest) = look(&data)?;
    let founding =
        Control::founding(&kept, data.store, new_lineage(random()?), &options.keep).map_err(|error| {
            format!("the node in {folder} cannot begin a cluster: {error}; nothing was changed")
        })?;
    let Founding { name, peer, owners_left, .. } = &founding;
    let kept: Vec<&str> = options.keep.iter().map(String::as_str).filter(|kept| kept != name).collect();
    let what = describe(&founding, &kept, newest);
    if let Some(ownerless @ 1..) = owners_left.first().filter(|_| !options.accept_loss) {
        return Err(format!(
            "{what}. The keys of the other {ownerless} partitions would be lost: name more survivors with --keep, or say \
             --accept-loss; nothing was changed"
        )
        .into());
    }
    if !options.yes {
        return Err(format!(
            "{what}. Nothing was changed: stop all nodes of the cluster, then repeat this with --yes"
        )
        .into());
    }
    data.upgrade()?;
    Keeper::open(&data)?.keep(founding.clone())?;
    let (survivors, rest) = match kept[..] {
        [] => (format!("{name} by the same line"), "it refills them"),
        _ => (format!("{name}, {} by the same lines", kept.join(", ")), "they are refilled"),
    };
    Ok(format!(
        "{what}.\nDone. Start {survivors} as ever, and the others with empty data folders and --join {peer}: {rest}."
    ))
}

/// What the new cluster would have, and what it may lack.
fn describe(founding: &Founding, kept: &[&str], newest: Hlc) -> String {
    let Founding { name, others, held, owners_left, at_risk, epoch, outdated, partitions, .. } = founding;
    let members = match kept {
        [] => "It becomes the only member".to_owned(),
        _ => format!("It and {} become the members", kept.join(", ")),
    };
    let others = if others.is_empty() { "nobody".into() } else { others.join(", ") };
    let newest = match time::OffsetDateTime::from_unix_timestamp((newest.millis() / 1_000) as i64) {
        Ok(time) if newest > Hlc(0) => {
            let (date, (hour, minute, second)) = (time.date(), time.to_hms());
            format!(
                "The newest write in this folder is of {date} {hour:02}:{minute:02}:{second:02}.{:03} UTC",
                newest.millis() % 1_000
            )
        }
        _ => "This folder has no write".to_owned(),
    };
    let counts = owners_left.iter().enumerate().filter(|(_, count)| **count > 0);
    let counts: Vec<String> =
        counts.map(|(owners, count)| format!("{owners} in {count} partitions")).collect();
    let mut text = format!(
        "{name} holds {held} of {partitions} partitions. {members} of a new lineage of its cluster; members no more: \
         {others}.\n{newest}, and it knows epoch {}: use the survivor with the highest; of two clusters, \
         first choose the one to keep.\nOwners left: {}",
        epoch.0,
        counts.join(", ")
    );
    if *at_risk > 0 {
        text +=
            &format!(". {at_risk} partitions may lack acknowledged writes that only the other members had");
    }
    if !outdated.is_empty() {
        text += &format!(
            ". The data of {} is outdated, but is all that is left of some partitions",
            outdated.join(", ")
        );
    }
    if founding.is_old_copy {
        text += ".\nThis folder is an old copy: use another survivor if there is one";
    }
    if !founding.refilled.is_empty() {
        text += &format!(
            ".\nDropped: all data of {}, which is outdated and is refilled",
            founding.refilled.join(", ")
        );
    }
    if !founding.spare.is_empty() {
        text += &format!(
            ".\nIf one of {} is known to be an old copy, or turns out to be one, all its data is dropped, and it is refilled",
            founding.spare.join(", ")
        );
    }
    if !kept.is_empty() {
        text += ". Before the merge drops anything else, the status asks for `kvorum node accept-loss`";
    }
    text
}

/// What the control plane of a stopped node has kept, and the stamp of its newest write. Opening an engine may write: that is
/// thrown away here.
fn look(data: &DataDir) -> Result<(Kept, Hlc), String> {
    let (mut kept, mut newest) = (Kept::default(), Hlc(0));
    for index in 0..data.shard_count {
        let folder = data.shard(index);
        let disk = Disk::open(&folder).map_err(|error| cannot_open(&folder, &EngineError::Io(error)))?;
        let (shard, found) =
            open_shard(data, index, &mut Shadow::of(disk), &mut BlockCache::new(0), Clock::start())?;
        newest = newest.max(shard.newest_stamp_read());
        if index == 0 {
            kept = found;
        }
    }
    Ok((kept, newest))
}

fn open_shard<S: Storage>(
    data: &DataDir,
    index: u8,
    storage: &mut S,
    cache: &mut BlockCache,
    clock: Clock,
) -> Result<(Shard, Kept), String> {
    let config = Config {
        shard: ShardIndex(index),
        shard_count: data.shard_count,
        entropy: random()?,
        key_bytes_max: KEY_BYTES_MAX,
        value_bytes_max: VALUE_BYTES_MAX,
        page_cells_max: u32::MAX,
        collect_after: None,
        cells_at_open: u32::MAX,
        checkpoint_from_bytes: None,
        hint_bytes_max: 0,
        catch_up: CatchUpLimits::of_shard(data.shard_count),
        transaction_time: Micros(0),
        step_bytes_max: 0,
        chunk_bytes: u32::MAX,
        slice_changes: u32::MAX,
        flush_keys_max: 10_000,
        engine: EngineOptions::default(),
        sabotage: Sabotage::NONE,
        trace: false,
    };
    let opened = Shard::open(clock.now(), config, storage, cache);
    let (shard, kept, _) = opened.map_err(|error| cannot_open(&data.shard(index), &error))?;
    Ok((shard, kept))
}

/// Shard 0 of a stopped node, which keeps what its control plane must not forget.
struct Keeper {
    shard: Shard,
    disk: Disk,
    cache: BlockCache,
    clock: Clock,
}

impl Keeper {
    fn open(data: &DataDir) -> Result<Keeper, String> {
        let folder = data.shard(0);
        let mut disk = Disk::open(&folder).map_err(|error| cannot_open(&folder, &EngineError::Io(error)))?;
        let (mut cache, clock) = (BlockCache::new(0), Clock::start());
        let (shard, _) = open_shard(data, 0, &mut disk, &mut cache, clock)?;
        Ok(Keeper { shard, disk, cache, clock })
    }
    /// Makes the new topology durable.
    fn keep(&mut self, founding: Founding) -> Result<(), String> {
        let Founding { slot, bytes, .. } = founding;
        self.handle(Input::Persist { ticket: TICKET, slot, bytes });
        let mut is_kept = false;
        while let Some(output) = self.shard.poll() {
            match output {
                Output::Log { write, .. } => {
                    let done = write.run(&mut self.disk);
                    self.handle(Input::Log(done));
                }
                Output::LogSync(sync) => {
                    let done = sync.run(&mut self.disk);
                    self.handle(Input::LogSync(done));
                }
                Output::Work { id, work } => {
                    let done = work.run(&mut self.disk, &mut self.cache);
                    self.handle(Input::Work { id, done });
                }
                Output::Control(ToControl::Persisted(TICKET)) => is_kept = true,
                _ => {} // Nobody is there to talk to.
            }
        }
        if !is_kept {
            let why = self.shard.refuses_writes().map_or_else(String::new, |why| format!(": {why}"));
            return Err(format!("the disk did not take it, and nothing was changed{why}"));
        }
        self.shard.close(&mut self.disk, &mut self.cache);
        Ok(())
    }
    fn handle(&mut self, input: Input) {
        self.shard.handle(self.clock.now(), input);
    }
}
