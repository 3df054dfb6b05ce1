//! Goes through the partitions in order. Of each it reads the available keys page by page, and then each journal. It
//! holds one page of each source at a time.

use super::cluster::Cluster;
use super::io::{Entry, Failure, Header, Output, Outputs, Progress, Record, Summary};
use super::journal::{Halt, JournalReader};
use super::overlay::{Merge, Merged};
use super::pages::Pages;
use super::protocol::{Answer, Cursor};
use crate::base::{KeyspaceId, MemberId, Micros, PartitionId, ShardIndex, VecMap, VecSet};
use crate::data::{BackupKey, JournalBackup, JournalId};
use crate::ring::Topology;
use crate::version::Hlc;
use alloc::{boxed::Box, format, string::String, vec::Vec};

/// How long a backup that has begun waits for members that it needs: enough for a restart.
const PATIENCE: Micros = Micros::from_secs(30);

/// Why the walk has stopped.
pub enum Stop {
    /// The last read has failed for this reason, and may succeed after a new survey.
    Retry(String),
    End(Result<Summary, Failure>),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::End(Err(failure))
    }
}

pub struct Walk {
    pub cluster: Cluster,
    began_ms: u64,
    /// The topology at the beginning: it has the keyspaces to read, and says where their keys lay.
    topology: Topology,
    change_bytes_max: usize,
    summary: Summary,
    /// For each group of partitions: the latest time through which it is known to be garbage-collected.
    collected_through: [Hlc; ShardIndex::COUNT_MAX as usize],
    /// Since when no read has succeeded.
    failing_since: Option<Micros>,

    partition: PartitionId,
    /// Where its next pages begin.
    from: Cursor,
    /// The pages that are being read. While a journal is read, they only tell how far the owners are.
    pages: Option<Pages>,
    /// They are being read a second time, for rule 4.
    is_rereading: bool,
    /// Its journals, each with the index that it must be read through, and the owner that has applied most.
    journals: VecMap<KeyspaceId, (u64, MemberId)>,
    /// The keyspaces of which its pages had keys.
    paged_keyspaces: VecSet<KeyspaceId>,
    /// Its journals that have not been begun, the first at the end.
    unread: Vec<KeyspaceId>,
    reader: Option<JournalReader>,
    /// The reader has all records, and they are being turned into entries.
    merge: Option<(Merge, JournalBackup)>,
    awaits_records: bool,
}

impl Walk {
    /// Begins the backup, or fails at once if too many members are missing.
    pub fn begin(cluster: Cluster, change_bytes_max: usize, out: &mut Outputs) -> Result<Walk, Failure> {
        let (began_ms, topology) = (cluster.now_ms, cluster.newest.topology.clone());
        for partition in (0..topology.partition_count()).map(PartitionId) {
            cluster.check_enough(&topology.keyspaces, partition).map_err(Failure::Unavailable)?;
        }
        out.push_back(Output::Begin(Box::new(Header { began_ms, topology: topology.clone() })));
        Ok(Walk {
            cluster,
            began_ms,
            topology,
            change_bytes_max,
            summary: Summary::default(),
            collected_through: Default::default(),
            failing_since: None,
            partition: PartitionId(0),
            from: Cursor::default(),
            pages: None,
            is_rereading: false,
            journals: VecMap::new(),
            paged_keyspaces: VecSet::new(),
            unread: Vec::new(),
            reader: None,
            merge: None,
            awaits_records: false,
        })
    }

    pub fn progress(&self) -> Progress {
        let journal = self.reader.as_ref().map(|reader| (reader.id.keyspace, reader.progress()));
        Progress {
            done_count: self.partition.0,
            partition_count: self.cluster.newest.topology.partition_count(),
            journal: journal.map(|(keyspace, (read_bytes, total_bytes))| (keyspace, read_bytes, total_bytes)),
        }
    }

    /// Asks for the pages at the current place: at the beginning, and after each new survey.
    pub fn ask_for_pages(&mut self, out: &mut Outputs) -> Result<(), Stop> {
        let from = self.from.min(Cursor::LAST);
        let (pages, questions) = Pages::begin(&self.cluster, self.partition, from).map_err(Stop::Retry)?;
        self.pages = Some(pages);
        out.push_back(Output::Ask(questions));
        Ok(())
    }

    pub fn on_answers(
        &mut self,
        now: Micros,
        answers: Vec<Result<Answer, String>>,
        out: &mut Outputs,
    ) -> Result<(), Stop> {
        let Some(mut pages) = self.pages.take() else { return self.on_journal_answers(now, answers, out) };
        if let Some(questions) = pages.on_answers(&mut self.cluster, answers).map_err(Stop::Retry)? {
            self.pages = Some(pages);
            out.push_back(Output::Ask(questions));
            return Ok(());
        }
        self.check_missing()?;
        if self.reader.is_none() {
            return self.on_pages(now, pages, out);
        }
        self.note_journals(&pages);
        let source = self.reader.as_ref().map(|reader| self.journals[&reader.id.keyspace].1);
        self.with_reader(|reader, cluster| {
            reader.source = source.unwrap_or(reader.source);
            reader.ask(cluster, out)
        })
    }

    /// Handles a failed read. Returns true to survey the cluster and retry, and false if it has restarted the journal.
    pub fn on_failure(&mut self, now: Micros, why: String, out: &mut Outputs) -> Result<bool, Stop> {
        self.is_rereading = false;
        if now.since(*self.failing_since.get_or_insert(now)) <= PATIENCE {
            return Ok(true);
        }
        match &self.reader {
            None => Err(Failure::Unavailable(why).into()),
            Some(reader) if !reader.may_restart() => Err(Failure::Unavailable(about(reader.id, &why)).into()),
            Some(_) => self.with_reader(|reader, cluster| reader.restart(cluster, out)).map(|()| false),
        }
    }

    /// Checks rule 1 for the pages that were just read, and adds the missing members to the summary.
    fn check_missing(&mut self) -> Result<(), Stop> {
        let (cluster, partition) = (&self.cluster, self.partition);
        let is_enough = cluster.check_enough(&self.topology.keyspaces, partition).map_err(Stop::Retry)?;
        if (!is_enough || cluster.newest.at_risk.contains(&partition)) && !self.is_at_risk() {
            self.summary.at_risk.push(partition);
        }
        for (id, why) in &cluster.missing {
            self.summary.without.insert(cluster.member(*id).name.clone(), why.clone());
        }
        Ok(())
    }

    fn is_at_risk(&self) -> bool {
        self.summary.at_risk.last() == Some(&self.partition)
    }

    /// Merges the pages into entries, and goes on behind them.
    fn on_pages(&mut self, now: Micros, pages: Pages, out: &mut Outputs) -> Result<(), Stop> {
        // Rule 4. The first pages of each group are usually read twice.
        let group = usize::from(ShardIndex::of(self.partition, ShardIndex::COUNT_MAX).0);
        if let Some(through) = pages.collected_through().filter(|it| *it > self.collected_through[group]) {
            self.collected_through[group] = through;
            if core::mem::replace(&mut self.is_rereading, true) {
                return Err(Stop::Retry(format!(
                    "partition {} is read too slowly: tombstones were garbage-collected during the read",
                    self.partition.0
                )));
            }
            return self.ask_for_pages(out);
        }
        (self.is_rereading, self.failing_since) = (false, None);
        self.note_journals(&pages);
        if self.paged_keyspaces.iter().any(|keyspace| self.journals.contains_key(keyspace)) {
            let why = "the cluster has just switched its strong keys to journals: run the command again";
            return Err(Failure::Unavailable(why.into()).into());
        }
        let (keys, next) = pages.into_keys();
        for (BackupKey { keyspace, key, .. }, copies) in keys {
            // A keyspace with a journal may still have registers that were imported and are not deleted yet.
            let settings = self.topology.keyspaces.iter().find(|known| known.id == keyspace);
            let Some(settings) = settings.filter(|_| !self.journals.contains_key(&keyspace)) else {
                continue;
            };
            let merged =
                copies.merged(settings, self.collected_through[group], self.began_ms).map_err(|error| {
                    let (key, keyspace) = (key.escape_ascii(), keyspace.0);
                    Failure::Unreadable(format!(
                        "a copy of key {key} in keyspace {keyspace} cannot be read: {error}"
                    ))
                })?;
            if let Some(stored) = merged {
                self.paged_keyspaces.insert(keyspace);
                out.push_back(Output::Entry(Entry { keyspace, key, stored }));
            }
        }
        self.from = next;
        if next < Cursor::END {
            return self.ask_for_pages(out);
        }
        let has_keys = |id: &KeyspaceId| {
            self.topology.keyspaces.iter().any(|known| known.id == *id)
                && !self.topology.is_hidden(*id, self.partition)
        };
        self.unread = self.journals.keys().rev().copied().filter(has_keys).collect();
        self.next_journal(now, out)
    }

    /// Notes for each journal the highest index that an owner held when it was first seen, and the owner to read from.
    fn note_journals(&mut self, pages: &Pages) {
        let (heads, is_at_risk) = (pages.heads(), self.is_at_risk());
        for (keyspace, ..) in &heads {
            let owners = || heads.iter().filter(|(of, ..)| of == keyspace);
            let through = match self.journals.get(keyspace) {
                // No owner decides the open steps of a partition at risk, so it is read as far as it is applied.
                _ if is_at_risk => {
                    owners().map(|(.., head)| head.applied.index).max().filter(|index| *index > 0)
                }
                Some((through, _)) => Some(*through),
                None => owners().map(|(.., head)| head.last_index).max(),
            };
            // Of a journal that has forked, the branch with the later ballot may be the shorter one.
            let best =
                owners().max_by_key(|(.., head)| (is_at_risk.then_some(head.applied.index), head.applied));
            if let Some((through, (_, source, _))) = through.zip(best) {
                self.journals.insert(*keyspace, (through, *source));
            }
        }
    }

    /// Begins the next journal of the partition, or else the next partition.
    fn next_journal(&mut self, now: Micros, out: &mut Outputs) -> Result<(), Stop> {
        if let Some(keyspace) = self.unread.pop() {
            let (id, (through, source)) =
                (JournalId { partition: self.partition, keyspace }, self.journals[&keyspace]);
            self.reader = Some(JournalReader::new(now, id, through, source, self.change_bytes_max));
            return self.with_reader(|reader, cluster| reader.ask(cluster, out));
        }
        (self.from, self.journals, self.paged_keyspaces, self.reader) = Default::default();
        self.partition.0 += 1;
        if self.partition.0 == self.cluster.newest.topology.partition_count() {
            return Err(Stop::End(Ok(core::mem::take(&mut self.summary))));
        }
        self.ask_for_pages(out)
    }

    fn on_journal_answers(
        &mut self,
        now: Micros,
        answers: Vec<Result<Answer, String>>,
        out: &mut Outputs,
    ) -> Result<(), Stop> {
        if !self.with_reader(|reader, cluster| reader.on_answers(cluster, answers, out))? {
            return Ok(());
        }
        self.failing_since = None;
        if let Some(reader) = self.reader.as_mut().filter(|reader| reader.is_complete()) {
            self.merge = Some((reader.take_records(), JournalBackup::new(self.partition, self.began_ms)));
            return Ok(());
        }
        self.with_reader(|reader, cluster| reader.advance(now, cluster, out))
    }

    /// Calls the reader, and says what it means for the backup if that cannot go on.
    fn with_reader<T>(
        &mut self,
        call: impl FnOnce(&mut JournalReader, &mut Cluster) -> Result<T, Halt>,
    ) -> Result<T, Stop> {
        let reader = self.reader.as_mut().expect("questions that are not for pages are those of a reader");
        let restart_count = reader.restart_count();
        let result = call(reader, &mut self.cluster);
        if reader.restart_count() > restart_count {
            self.failing_since = None;
        }
        result.map_err(|halt| stop_for(reader.id, halt))
    }

    pub fn on_records(&mut self, records: Vec<Record>) {
        if let Some((merge, _)) = &mut self.merge {
            merge.on_records(records);
            self.awaits_records = false;
        }
    }

    /// Makes the next output of a journal that has been read completely, if there is one.
    pub fn emit_journal(&mut self, now: Micros, out: &mut Outputs) -> Result<(), Stop> {
        while out.is_empty() && !self.awaits_records {
            let (Some(reader), Some((merge, backup))) = (&self.reader, &mut self.merge) else { break };
            let JournalId { partition, keyspace } = reader.id;
            let entry = match merge.next() {
                Merged::Record(key, record) => backup.push(&key, &record),
                Merged::Needs(run) => {
                    self.awaits_records = true;
                    out.push_back(Output::ReadRun(run));
                    break;
                }
                Merged::End => self.merge.take().map_or(Ok(None), |(_, backup)| backup.finish()),
            };
            let entry = entry.map_err(|error| {
                Failure::Unreadable(format!(
                    "a key of keyspace {} in partition {} cannot be read: {error}",
                    keyspace.0, partition.0
                ))
            })?;
            if let Some((key, stored)) = entry {
                out.push_back(Output::Entry(Entry { keyspace, key, stored }));
            }
            if self.merge.is_none() {
                out.push_back(Output::DropRuns);
                return self.next_journal(now, out);
            }
        }
        Ok(())
    }
}

fn stop_for(id: JournalId, halt: Halt) -> Stop {
    match halt {
        Halt::Unanswered(why) => Stop::Retry(why),
        Halt::StepsNotKept => {
            let why =
                "its owners do not keep the steps that are decided while it is read; are their disks low?";
            Failure::Unavailable(about(id, why)).into()
        }
        Halt::Retired => {
            let why = "the keyspace has been sharded during the backup: run the command again";
            Failure::Unavailable(about(id, why)).into()
        }
        Halt::Stuck => Failure::Unreadable(about(id, "too many long keys have the same hash")).into(),
    }
}

fn about(id: JournalId, why: &str) -> String {
    format!("partition {} of keyspace {} cannot be read: {why}", id.partition.0, id.keyspace.0)
}
