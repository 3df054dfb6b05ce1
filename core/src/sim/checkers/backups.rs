//! Checks that a complete backup has every write that was acknowledged before it began, or a later one, and that no
//! key is back that was deleted by then.
//!
//! For an available keyspace the backup is judged like the final disks, by a history in which all later writes are in
//! doubt. For a strong keyspace it is one more read of each key, which has to fit the order of the others.

use super::FinalKey;
use super::boundary::{promises_reads, promises_writes};
use super::counts::Check;
use super::findings::Findings;
use super::history::History;
use super::keys::KeyCheckers;
use super::linear::{Act, Call, Order, order_of};
use super::lost::lost_acks;
use super::zombie::{inventions, zombies};
use crate::backup::{Entry, Header};
use crate::base::{KeyspaceId, Micros, PartitionId};
use crate::data::{BackedUp, BackupCheck, read_cell};
use crate::ring::Mode;
use crate::sim::cluster::Cluster;
use crate::sim::verdict::{Checker, Violation};
use crate::version::Cell;
use alloc::{format, string::String, vec::Vec};

/// A backup that the collector has called complete.
pub(crate) struct Backup<'a> {
    pub began: Micros,
    pub header: &'a Header,
    pub entries: &'a [Entry],
    /// Nothing is promised of these partitions.
    pub at_risk: &'a [PartitionId],
}

impl Backup<'_> {
    /// Returns what it holds of a key.
    pub fn cell(&self, keyspace: KeyspaceId, key: &[u8]) -> Option<Cell> {
        let is_it = |it: &&Entry| it.keyspace == keyspace && it.key == key && it.content() == BackedUp::Value;
        read_cell(&self.entries.iter().find(is_it)?.stored).ok()?
    }

    /// Reports a broken promise, and names the backup.
    pub fn report(&self, findings: &mut Findings, checker: Checker, now: Micros, text: &str) {
        let (began_ms, ended_ms) = (self.began.as_millis(), now.as_millis());
        findings.report(checker, now, format!("in the backup from {began_ms} to {ended_ms} ms, {text}"));
    }

    pub fn judge(&self, cluster: &Cluster, keys: &KeyCheckers, findings: &mut Findings) {
        let (history, w) = (&keys.history, keys.needed_least.1);
        let mut found = Vec::new();
        for key in (0..history.key_count()).filter(|key| keys.knows_writes_of(*key)) {
            let (keyspace, name) = (history.keyspace_of(key), history.key_name(key));
            if !self.at_risk.contains(&self.partition_of(keyspace, &name)) {
                found.push(FinalKey { key, cell: self.cell(keyspace, &name), read_ms: cluster.true_ms() });
            }
        }
        let violations = match cluster.options.mode {
            Mode::Strong if !cluster.is_loss_allowed => self.strong_violations(history, &found, cluster.now),
            // A backup reads like a client that waits for all owners.
            Mode::Available
                if promises_writes(cluster, w) && promises_reads(cluster, (cluster.options.n, w)) =>
            {
                self.available_violations(cluster, keys, &found)
            }
            _ => return,
        };
        findings.count(Check::Backups, found.len());
        for violation in violations {
            self.report(findings, violation.checker, cluster.now, &violation.text);
        }
        if let Err(why) = self.check_entries() {
            self.report(findings, Checker::C2, cluster.now, &why);
        }
    }

    fn partition_of(&self, keyspace: KeyspaceId, key: &[u8]) -> PartitionId {
        self.header.topology.partition_of(keyspace, key)
    }

    fn available_violations(
        &self,
        cluster: &Cluster,
        keys: &KeyCheckers,
        found: &[FinalKey],
    ) -> Vec<Violation> {
        let (history, voters) = (&keys.history.acknowledged_before(self.began), keys.quorum.voters());
        let (resolve, now, mut values) = (cluster.options.resolve, cluster.now, Vec::new());
        for key in found {
            values.extend(key.found(history).iter().map(|value| (key.key, value.writer, now)));
        }
        // A backup leaves out what has expired, as garbage collection does.
        let mut violations = lost_acks(history, voters, found, (resolve, true), None, now);
        violations.extend(zombies(history, voters, found, resolve, now));
        violations.extend(inventions(history, &values));
        violations
    }

    fn strong_violations(&self, history: &History, found: &[FinalKey], now: Micros) -> Vec<Violation> {
        let mut violations = Vec::new();
        for FinalKey { key, cell, .. } in found.iter().filter(|it| !history.has_ends(it.key)) {
            let told = cell.as_ref().and_then(|cell| history.told_of(*key, cell.top().value()?));
            let mut calls = history.calls(*key).1;
            calls.push(Call { began: self.began, ended: Some((now, told)), act: Act::Read });
            let text = match order_of(&calls) {
                Order::Found => continue,
                Order::None(_) => format!("k{key} is {told:?}, which fits no order of its operations"),
                Order::Unknown => format!("the search for an order of the operations on k{key} was given up"),
            };
            violations.push(Violation { checker: Checker::C1, at: now, text });
        }
        violations
    }

    /// Makes the checks of `kvorum backup verify`.
    fn check_entries(&self) -> Result<(), String> {
        let mut check = BackupCheck::default();
        for entry in self.entries {
            let partition = match entry.content() {
                BackedUp::Elements(partition) => partition,
                _ => self.partition_of(entry.keyspace, &entry.key),
            };
            let keyspace = self.header.topology.keyspace(entry.keyspace).ok_or("an entry has no keyspace")?;
            let checked = check.entry(keyspace, partition, &entry.key, &entry.stored);
            checked.map_err(|error| format!("an entry cannot be restored: {error}"))?;
        }
        if check.has_all_elements() { Ok(()) } else { Err("a collection lacks elements".into()) }
    }
}
