//! Checks C2 in runs that lose more than the quorums tolerate: no acknowledged write is lost that a disk
//! still had after the last one failed.

use super::FinalKey;
use super::counts::Check;
use super::findings::Findings;
use super::history::{Asked, Ends, History, Outcome, Record};
use crate::base::BTreeMap;
use crate::data::read_cell;
use crate::ring::Mode;
use crate::sim::cluster::Cluster;
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use crate::version::Stamp;
use alloc::{format, vec::Vec};

/// By key: the newest acknowledged write that was on any disk when the last one had failed.
#[derive(Debug, Default)]
pub struct Salvage(BTreeMap<u16, Stamp>);

impl Salvage {
    /// A disk has failed: notes which acknowledged writes are still on any.
    pub fn on_disk_failed(&mut self, history: &History, cluster: &Cluster) {
        if !cluster.is_beyond_quorums() || cluster.options.mode == Mode::Strong {
            return;
        }
        let audits: Vec<_> =
            (0..cluster.hosts.len() as u8).filter_map(|node| cluster.audit(NodeIndex(node)).ok()).collect();
        let mut salvage = BTreeMap::new();
        for (_, record) in history.iter().filter(|(_, record)| matches!(record.asked, Asked::Put { .. })) {
            let Outcome::Done { stamp: Some(stamp), .. } = record.outcome else { continue };
            let name = history.key_name(record.key);
            let partition = crate::ring::partition_of_key(&name, cluster.options.partitions);
            let place = (partition, history.keyspace_of(record.key), name);
            let mut cells = audits.iter().filter_map(|audit| read_cell(audit.cells.get(&place)?).ok()?);
            if cells.any(|cell| cell.stamp_max() == stamp)
                && salvage.get(&record.key).is_none_or(|known| *known < stamp)
            {
                salvage.insert(record.key, stamp);
            }
        }
        self.0 = salvage;
    }

    /// Each of those writes is there at the end, or a newer one.
    pub fn judge(&self, history: &History, cluster: &Cluster, findings: &mut Findings, finals: &[FinalKey]) {
        for FinalKey { key, cell, .. } in finals {
            let Some(stamp) = self.0.get(key) else { continue };
            findings.count(Check::Salvage, 1);
            // A founder that is alone removes at once what was deleted or has expired.
            let may_end = |(_, record): (_, &Record)| {
                record.key == *key
                    && !matches!(record.asked, Asked::Read | Asked::Put { ends: Ends::Never, .. })
            };
            let is_collected = cluster.was_alone && history.iter().any(may_end);
            if cell.as_ref().map_or(!is_collected, |cell| cell.stamp_max() < *stamp) {
                let text = format!(
                    "an acknowledged write of k{key} is lost, although a disk still had it: {stamp:?}"
                );
                findings.report(Checker::C2, cluster.now, text);
            }
        }
    }
}
