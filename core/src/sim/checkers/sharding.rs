//! Judges the copy that shards a single keyspace, by the records that owners have applied.
//!
//! - C2: when the first node learns of the switch, the targets hold exactly the keys and elements of the source, each in the
//!   journal of its slot, and each of those journals passes its verification. The source does not change after that until it is
//!   emptied. No attempt ends because its totals differ.
//! - C2: a cache evicts nothing because of its copy.

use super::{Check, Findings};
use crate::base::{BTreeMap, KeyspaceId, PartitionId};

use crate::data::Shard;
use crate::ring::{Sharding, Stage, StopReason, View, source_of};
use crate::sim::cluster::{Cluster, Host};
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use crate::storage::Storage;
use crate::value::{BEHIND_ELEMENTS, key_in};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

/// A cache that evicts is at least this full, in percent. One that counted its copy would be half full.
const EVICTING_PERCENT_MIN: u64 = 60;

type Records = BTreeMap<Bytes, Bytes>;

#[derive(Debug, Default)]
pub struct ShardingChecker {
    /// Each keyspace that an attempt has begun to copy.
    copies: BTreeMap<KeyspaceId, KeyspaceCopy>,
}

#[derive(Debug, Default)]
struct KeyspaceCopy {
    /// By partition.
    journals: Vec<Latest>,
    is_switched: bool,
}

/// A journal after the latest step that any owner has applied.
#[derive(Debug, Default, Clone)]
struct Latest {
    index: u64,
    evicted_count: u64,
    /// Its keys and elements. They are read only where a switch may need them.
    records: Option<Records>,
    /// The highest index that any owner has accepted.
    accepted_index: u64,
}

impl ShardingChecker {
    /// Returns `None` unless the script has a line `shard`.
    pub fn of(script: &Script) -> Option<ShardingChecker> {
        script.has(|action| matches!(action, Action::Shard(_))).then(ShardingChecker::default)
    }

    pub fn after_turn(&mut self, cluster: &mut Cluster, findings: &mut Findings, at: NodeIndex) {
        let Some(view) = cluster.view_of(at).filter(|_| !cluster.is_loss_allowed) else { return };
        if let Some(Sharding { stage: Stage::Stopped(StopReason::Mismatch), .. }) = view.topology.sharding {
            findings.report(
                Checker::C2,
                cluster.now,
                "the totals of the targets have differed from those of the source".into(),
            );
        }
        let keyspaces = view.topology.keyspaces.iter().map(|keyspace| keyspace.id);
        for keyspace in keyspaces.filter(|keyspace| view.topology.spread & (1 << keyspace.0) != 0) {
            let copy = self.copies.entry(keyspace).or_default();
            copy.journals.resize(view.topology.partitions.len(), Latest::default());
            if view.topology.was_single(keyspace) && !core::mem::replace(&mut copy.is_switched, true) {
                findings.judge(Check::Switches, cluster.now, copy.compare(&view, keyspace));
            }
            if let Err(text) = copy.follow(&mut cluster.hosts[usize::from(at.0)], &view, keyspace) {
                findings.report(Checker::C2, cluster.now, format!("at {at}, {text}"));
            }
        }
    }
}

impl KeyspaceCopy {
    /// Notes the steps that a node is the first to have applied.
    fn follow(&mut self, host: &mut Host, view: &View, keyspace: KeyspaceId) -> Result<(), String> {
        let shards = host.node.iter_mut().flat_map(|node| node.shards_mut());
        for (shard, disk) in shards.zip(&host.disks) {
            let mut advanced = Vec::new();
            for position in shard.journal_positions().filter(|position| position.id.1 == keyspace) {
                let latest = &mut self.journals[usize::from(position.id.0.0)];
                latest.accepted_index = latest.accepted_index.max(position.last_index);
                let applied = position.applied.filter(|(index, _)| *index > latest.index);
                advanced.extend(applied.map(|(index, totals)| (position.id, index, *totals)));
            }
            for (id @ (partition, _), index, totals) in advanced {
                let is_source = partition == source_of(keyspace);
                let is_read = if is_source {
                    self.is_switched || view.topology.is_paused(keyspace)
                } else {
                    !self.is_switched
                };
                let records = is_read.then(|| read(shard, disk, id)).transpose()?;
                let latest = &mut self.journals[usize::from(partition.0)];
                let before = core::mem::replace(
                    latest,
                    Latest { index, evicted_count: totals.evicted, records, ..*latest },
                );
                if is_source
                    && self.is_switched
                    && totals.keys > 0
                    && before.records.is_some_and(|it| Some(it) != latest.records)
                {
                    return Err("the source has changed after the switch".into());
                }
                let bytes_max = view.topology.settings.limits_of(keyspace).bytes_max;
                let may_evict =
                    self.is_switched || (is_source && 100 * totals.bytes >= EVICTING_PERCENT_MIN * bytes_max);
                if totals.evicted > before.evicted_count && before.index > 0 && !may_evict {
                    return Err(format!(
                        "the journal in {partition} has evicted keys at {} of {bytes_max} bytes",
                        totals.bytes
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns `None` while a target has a step that no owner has applied yet, because a step is answered before that.
    fn compare(&self, view: &View, keyspace: KeyspaceId) -> Option<Result<(), String>> {
        let source = source_of(keyspace);
        let targets =
            || (0..).map(PartitionId).zip(&self.journals).filter(|(partition, _)| *partition != source);
        let mut missing = self.journals[usize::from(source.0)].records.clone()?;
        if targets().any(|(_, target)| target.accepted_index > target.index) {
            return None;
        }
        for (partition, target) in targets() {
            for (record_key, record) in target.records.iter().flatten() {
                let is_misplaced =
                    key_in(record_key).is_some_and(|(_, key)| view.partition_of(keyspace, key) != partition);
                if is_misplaced || missing.remove(record_key).as_ref() != Some(record) {
                    return Some(Err(format!(
                        "at the switch, the target in {partition} has a record {record_key:?} that the source has not"
                    )));
                }
            }
        }
        let lacked = missing.keys().next();
        Some(lacked.map_or(Ok(()), |record_key| {
            Err(format!("at the switch, the targets lack {} records, such as {record_key:?}", missing.len()))
        }))
    }
}

/// Verifies a journal, and returns its keys and elements.
fn read(shard: &mut Shard, disk: &dyn Storage, id: (PartitionId, KeyspaceId)) -> Result<Records, String> {
    let mut records = Records::new();
    let mut keep =
        |key: Bytes, record: &Bytes| records.extend((key < BEHIND_ELEMENTS).then(|| (key, record.clone())));
    shard
        .verify_journal(id, disk, &mut keep)
        .map_err(|error| format!("the journal in {} is damaged: {error}", id.0))?;
    Ok(records)
}
