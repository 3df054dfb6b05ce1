//! Reads a running cluster page by page, and merges the copies of each key. Four rules make sure that the result has every
//! write that was acknowledged before it began:
//!
//! 1. Such a write is on W members, as an owner's copy or as a hint. So fewer than W members may be missing. A write of a
//!    strong key is on a majority of its owners, so a journal is read as of the highest index that any of them holds.
//! 2. A hint is deleted only after an owner has stored it. So hints are read before the owners' copies.
//! 3. A page counts only if its member agrees on who owns the partition.
//! 4. A tombstone may be removed between the reads of two members, and the first may have sent the deleted value. So pages
//!    are read again if a round of collection has advanced since before they were requested.
//!
//! While a loss is not accepted, rule 1 may be beyond reach. Then it reads what is left, and names the partitions at risk.

use super::journal::{JournalReader, Unusable};
use super::meter::Meter;
use super::overlay::Overlay;
use crate::api::backup::Entry;
use crate::api::backup::wire::{Cursor, JournalQuery, Page, PageQuery, Survey};
use kvorum_core::base::{KeyspaceId, MemberId, PartitionId, ShardIndex, Writer, to_hex};
use kvorum_core::data::{BackupCopies, BackupKey, JournalBackup, JournalId};
use kvorum_core::message::{JournalPage, StepId};
use kvorum_core::ring::{Extension, Keyspace, Member, Mode, PartitionState, Settings, Topology};
use kvorum_core::version::Hlc;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

/// How long a backup that has begun waits for members that it needs: enough for a restart.
const PATIENCE: Duration = Duration::from_secs(30);
/// The pause between two tries.
const PAUSE: Duration = Duration::from_millis(200);
/// How often the other owners of a journal are told to keep its steps. They do so for longer than [`PATIENCE`].
const PIN_EVERY: Duration = Duration::from_secs(5);
/// A journal is begun again so often, if no owner has kept the steps that were decided while it was read.
const RESTART_COUNT_MAX: u32 = 3;
/// Most requests at a time.
const REQUEST_COUNT_MAX: usize = 16;

/// Asks the members of a cluster.
pub trait Members: Sync {
    /// Asks the member of that name, or the node that the command was given.
    fn survey(&self, name: Option<&str>) -> Result<Survey, String>;
    /// Asks the member of that name.
    fn page(&self, name: &str, query: PageQuery) -> Result<Page, String>;
    /// Asks the member of that name.
    fn journal_page(&self, name: &str, query: &JournalQuery) -> Result<Option<JournalPage>, String>;
}

/// A member's own copies, or its hints for one target.
#[derive(Debug, Clone, Copy)]
struct Source {
    member: MemberId,
    hints_for: Option<MemberId>,
}

/// What the surveys of all members add up to.
struct Cluster {
    topology: Topology,
    single: u16,
    settings: Settings,
    /// The slowest clock.
    now_ms: u64,
    /// Hints that are stored later belong to writes that the backup does not promise.
    hints: BTreeMap<PartitionId, Vec<Source>>,
    /// Members that are not asked until the next survey, with the reason.
    missing: BTreeMap<MemberId, String>,
    /// See [`Survey::at_risk`].
    at_risk: Vec<PartitionId>,
    /// See [`Survey::lost`].
    lost: Vec<MemberId>,
}

impl Cluster {
    fn survey(members: &impl Members) -> Result<Cluster, String> {
        let Survey { mut topology, mut now_ms, mut single, mut settings, mut at_risk, mut lost, .. } =
            members.survey(None)?;
        let (asked, mut answered) = (topology.members.clone(), BTreeMap::new());
        for (member, survey) in ask_all(&asked, |member| members.survey(Some(&member.name))) {
            let survey = survey.and_then(|survey| {
                if survey.store != member.store || survey.topology.lineage != topology.lineage {
                    return Err(format!("another node answers at its admin address {}", member.admin));
                }
                now_ms = now_ms.min(survey.now_ms);
                if survey.topology.epoch > topology.epoch {
                    (topology, single, settings) = (survey.topology, survey.single, survey.settings);
                    (at_risk, lost) = (survey.at_risk, survey.lost);
                }
                Ok(survey.hinted)
            });
            answered.insert(member.id, survey);
        }
        let (mut hints, mut missing) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for member in &topology.members {
            match answered.remove(&member.id).unwrap_or_else(|| Err("it has only just joined".into())) {
                Ok(hinted) if !member.refilling => {
                    for range in hinted {
                        let source = Source { member: member.id, hints_for: range.hints_for };
                        hints.entry(range.partition).or_default().push(source);
                    }
                }
                other => {
                    missing.insert(member.id, other.err().unwrap_or_else(|| "it is being refilled".into()));
                }
            }
        }
        Ok(Cluster { topology, single, settings, now_ms, hints, missing, at_risk, lost })
    }
    fn member(&self, id: MemberId) -> &Member {
        self.topology.member(id).expect("owners and sources are members of the topology that names them")
    }
    /// Rule 1. `Ok(false)` if it fails only for members whose data is lost, so that waiting would not help.
    fn check_enough(&self, keyspaces: &[Keyspace], state: &PartitionState) -> Result<bool, String> {
        let (owners, mut is_enough) = (&state.owners, true);
        for keyspace in keyspaces {
            let is_strong = keyspace.mode == Mode::Strong;
            let copies = if is_strong { owners.len() / 2 + 1 } else { owners.len().min(keyspace.w.into()) };
            let missing = self.missing.iter().filter(|(id, _)| !is_strong || owners.contains(id));
            if missing.clone().count() < copies {
                continue;
            }
            is_enough = false;
            if missing.clone().any(|(id, _)| !self.lost.contains(id)) {
                let named: String =
                    missing.map(|(id, why)| format!("\n  {}: {why}", self.member(*id).name)).collect();
                return Err(format!(
                    "keyspace {} has W={copies}, so an acknowledged write may exist only on members that cannot be read:{named}",
                    keyspace.id.0
                ));
            }
        }
        Ok(is_enough)
    }
}

/// Asks several at a time, and yields the answers in order.
fn ask_all<A: Sync, T: Send>(all: &[A], ask: impl Fn(&A) -> T + Sync) -> impl Iterator<Item = (&A, T)> {
    all.chunks(REQUEST_COUNT_MAX).flat_map(move |some| {
        std::thread::scope(|scope| {
            let ask = &ask;
            let threads: Vec<_> = some.iter().map(|one| scope.spawn(move || (one, ask(one)))).collect();
            let ended = threads.into_iter().map(|thread| thread.join());
            ended
                .map(|ended| ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect::<Vec<_>>()
        })
    })
}

/// Reads one cluster for one backup. It holds one page of each source at a time.
pub struct Collector<'a, M> {
    /// When the backup began, in Unix milliseconds.
    pub began_ms: u64,
    /// Members that some keys were read without, by name, with the reason.
    pub without: BTreeMap<String, String>,
    /// Partitions that were read while they may have lacked acknowledged writes.
    pub at_risk: BTreeSet<u16>,
    members: &'a M,
    cluster: Cluster,
    /// As they were at the beginning. Keyspaces that are created later are left out.
    keyspaces: Vec<Keyspace>,
    /// The latest time through which each group of partitions is known to be repaired.
    through: [Hlc; ShardIndex::COUNT_MAX as usize],
    /// Of the partition that is being read: its journals, each with the highest index that an owner held when it was first seen, and the
    /// owner that has applied most.
    journals: BTreeMap<KeyspaceId, (u64, MemberId)>,
    /// Likewise: the keyspaces of which registers were read.
    registers: Vec<KeyspaceId>,
}

fn group_of(partition: PartitionId) -> usize {
    usize::from(ShardIndex::of(partition, ShardIndex::COUNT_MAX).0)
}

impl<'a, M: Members> Collector<'a, M> {
    /// Asks all members, and fails at once if too many are missing.
    pub fn begin(members: &'a M) -> Result<Collector<'a, M>, String> {
        let cluster = Cluster::survey(members)?;
        let keyspaces = cluster.topology.keyspaces.clone();
        cluster
            .topology
            .partitions
            .iter()
            .try_for_each(|state| cluster.check_enough(&keyspaces, state).map(drop))?;
        let (without, through, journals, registers) = Default::default();
        Ok(Collector {
            began_ms: cluster.now_ms,
            without,
            at_risk: BTreeSet::new(),
            members,
            cluster,
            keyspaces,
            through,
            journals,
            registers,
        })
    }
    /// The newest topology that it knows.
    pub fn topology(&self) -> &Topology {
        &self.cluster.topology
    }
    /// What a backup keeps of its extension.
    pub fn extension(&self) -> Extension {
        Extension {
            single: self.cluster.single,
            settings: self.cluster.settings.clone(),
            ..Extension::default()
        }
    }
    /// The next live keys of a partition that are in no journal, and where the following ones begin.
    pub fn read(&mut self, partition: PartitionId, from: Cursor) -> Result<(Vec<Entry>, Cursor), String> {
        let pages = self.patiently(|collector| collector.settled_pages(partition, from))?;
        self.note_journals(partition, &pages);
        if self.registers.iter().any(|keyspace| self.journals.contains_key(keyspace)) {
            return Err(
                "the cluster has just switched its strong keys to journals: run the command again".into()
            );
        }
        let (entries, next) = self.merge(partition, pages)?;
        self.registers.extend(
            self.keyspaces
                .iter()
                .map(|it| it.id)
                .filter(|id| entries.iter().any(|entry| entry.keyspace == *id)),
        );
        Ok((entries, next))
    }
    /// After the last [`Collector::read`] of a partition: passes on the live keys of its journals, and their elements.
    /// Temporary files go into `folder`.
    pub fn read_journals(
        &mut self,
        partition: PartitionId,
        folder: &Path,
        meter: &mut Meter,
        push: &mut dyn FnMut(&Entry, &mut Meter) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut keyspaces: Vec<KeyspaceId> = self.journals.keys().copied().collect();
        keyspaces.retain(|id| self.keyspaces.iter().any(|known| known.id == *id));
        for keyspace in keyspaces {
            let records = self.journal(JournalId { partition, keyspace }, folder, meter).map_err(|why| {
                format!("partition {} of keyspace {} cannot be read: {why}", partition.0, keyspace.0)
            })?;
            let mut backup = JournalBackup::new(partition, self.began_ms);
            let mut pass_on = |entry: Result<Option<_>, _>| match entry {
                Ok(entry) => {
                    entry.map_or(Ok(()), |(key, stored)| push(&Entry { keyspace, key, stored }, meter))
                }
                Err(error) => Err(format!(
                    "a key of keyspace {} in partition {} cannot be read: {error}",
                    keyspace.0, partition.0
                )),
            };
            records.for_each(&mut |record_key, record| pass_on(backup.push(record_key, record)))?;
            pass_on(backup.finish())?;
        }
        (self.journals, self.registers) = Default::default();
        Ok(())
    }
    fn note_journals(&mut self, partition: PartitionId, pages: &[(Source, Page)]) {
        // No owner decides the open steps of a partition at risk, so it is read as far as it is applied.
        let is_at_risk = self.at_risk.contains(&partition.0);
        let owned = || pages.iter().filter(|(source, _)| source.hints_for.is_none());
        let heads = || {
            owned().flat_map(|(source, page)| {
                page.heads.iter().map(|(keyspace, head)| (*keyspace, *head, source.member))
            })
        };
        for (keyspace, ..) in heads() {
            let own = || heads().filter(|(of, ..)| *of == keyspace);
            let top = self
                .journals
                .get(&keyspace)
                .map(|known| known.0)
                .or(own().map(|(_, head, _)| head.last_index).max());
            let applied = own().map(|(_, head, _)| head.applied.index).max().filter(|index| *index > 0);
            let top = if is_at_risk { applied } else { top };
            // Of a journal that has forked, the branch with the later ballot may be the shorter one.
            let best = own()
                .max_by_key(|(_, head, _)| (is_at_risk.then_some(head.applied.index), head.applied))
                .map(|(.., member)| member);
            self.journals.extend(top.zip(best).map(|found| (keyspace, found)));
        }
    }

    /// Reads a journal. The patience counts from its last page.
    fn journal<'f>(
        &mut self,
        id: JournalId,
        folder: &'f Path,
        meter: &mut Meter,
    ) -> Result<Overlay<'f>, String> {
        let through = self.journals[&id.keyspace].0;
        let (mut reader, mut restart_count) = (JournalReader::new(folder, through), 0);
        let mut pin_at = Instant::now() + PAUSE;
        while reader.request().is_some() {
            let (mut is_first, mut is_lacking) = (true, false);
            let page = self.patiently(|collector| {
                if !std::mem::take(&mut is_first) {
                    let pages = collector.pages(id.partition, Cursor::LAST)?;
                    collector.note_journals(id.partition, &pages);
                }
                collector.journal_page(id, &mut reader, &mut is_lacking)
            });
            match page {
                Ok(Ok(())) => meter.on_read(id.keyspace, reader.progress()),
                Ok(Err(Unusable::Fatal(why))) => return Err(why),
                Err(why) if !is_lacking => return Err(why),
                _ if restart_count == RESTART_COUNT_MAX => {
                    return Err("its owners do not keep the steps that are decided while it is read; are their disks low?".into());
                }
                _ => (reader, restart_count) = (JournalReader::new(folder, through), restart_count + 1),
            }
            if let Some(applied) = reader.applied().filter(|_| pin_at <= Instant::now()) {
                self.pin_steps(id, applied);
                pin_at = Instant::now() + PIN_EVERY;
            }
        }
        Ok(reader.finish())
    }

    /// Gets the next page from the owner that sent the last one, or else from another. `Err` if waiting may help.
    /// Sets `is_lacking` if an owner cannot continue what was read.
    fn journal_page(
        &mut self,
        id: JournalId,
        reader: &mut JournalReader<'_>,
        is_lacking: &mut bool,
    ) -> Result<Result<(), Unusable>, String> {
        let ((through, source), has_begun) = (self.journals[&id.keyspace], reader.applied().is_some());
        // Only one owner may have the branch of a fork that counts. Later pages must follow from the first.
        let others = self.owners(id).into_iter().filter(|owner| has_begun && *owner != source);
        let mut failure = None;
        for owner in [source].into_iter().chain(others) {
            let (from, cursor) = reader.request().expect("a reader that has all is not asked");
            match self.ask_owner(owner, id, from, cursor).map(|page| reader.on_page(page)) {
                Ok(Err(Unusable::Lacking)) if has_begun => *is_lacking = true,
                Ok(Err(Unusable::Lacking)) => {
                    failure = Some("no owner that answers has applied all of its steps".into())
                }
                Ok(taken) => {
                    self.journals.insert(id.keyspace, (through, owner));
                    return Ok(taken);
                }
                Err(why) => failure = Some(why),
            }
        }
        failure.map_or(Ok(Err(Unusable::Lacking)), Err)
    }

    /// Has the other owners keep the steps after `applied`, so that any of them can take over.
    fn pin_steps(&mut self, id: JournalId, applied: StepId) {
        let source = self.journals[&id.keyspace].1;
        for owner in self.owners(id).into_iter().filter(|owner| *owner != source) {
            if !self.cluster.missing.contains_key(&owner)
                && let Err(why) = self.ask_owner(owner, id, applied, None)
            {
                self.cluster.missing.insert(owner, why);
            }
        }
    }

    /// Returns the owners of a journal, those that were missing last.
    fn owners(&self, id: JournalId) -> Vec<MemberId> {
        let mut owners =
            self.topology().partition(id.partition).map(|it| it.owners.clone()).unwrap_or_default();
        owners.sort_by_key(|owner| self.cluster.missing.contains_key(owner));
        owners
    }

    fn ask_owner(
        &self,
        owner: MemberId,
        id: JournalId,
        from: StepId,
        cursor: Option<&[u8]>,
    ) -> Result<Option<JournalPage>, String> {
        let Member { name, store, .. } = self.topology().member(owner).ok_or("an owner has left")?;
        let mut step = Vec::new();
        from.encode(&mut Writer(&mut step));
        let (partition, keyspace) = (id.partition.0, id.keyspace.0);
        let query = JournalQuery {
            store: *store,
            partition,
            keyspace,
            from: to_hex(&step),
            cursor: cursor.map(to_hex),
        };
        self.members.journal_page(name, &query).map_err(|why| format!("{name}: {why}"))
    }

    /// Tries again, with a new survey, for as long as a restart may take.
    fn patiently<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<T, String>) -> Result<T, String> {
        let mut first_failure = None;
        loop {
            let why = match attempt(self) {
                Ok(done) => return Ok(done),
                Err(why) => why,
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                return Err(why);
            }
            std::thread::sleep(PAUSE);
            if let Ok(cluster) = Cluster::survey(self.members) {
                if cluster.topology.lineage != self.topology().lineage {
                    return Err("the node belongs to another cluster now".into());
                }
                self.cluster = cluster;
            }
        }
    }
    /// Rule 4. The first pages of each group are usually read twice.
    fn settled_pages(&mut self, partition: PartitionId, from: Cursor) -> Result<Vec<(Source, Page)>, String> {
        for _ in 0..2 {
            let pages = self.pages(partition, from)?;
            let known = &mut self.through[group_of(partition)];
            match pages.iter().map(|(_, page)| page.through).max() {
                Some(through) if through > *known && pages.len() > 1 => *known = through,
                _ => return Ok(pages),
            }
        }
        Err(format!(
            "partition {} is read too slowly: tombstones were garbage-collected during the read",
            partition.0
        ))
    }
    /// One page of each source, by rules 1 to 3.
    fn pages(&mut self, partition: PartitionId, from: Cursor) -> Result<Vec<(Source, Page)>, String> {
        let (cluster, members) = (&mut self.cluster, self.members);
        let state =
            cluster.topology.partition(partition).ok_or("the number of partitions has changed")?.clone();
        let hints = cluster.hints.get(&partition).cloned().unwrap_or_default();
        let owners = state.owners.iter().map(|owner| Source { member: *owner, hints_for: None }).collect();
        let mut pages = Vec::new();
        for mut sources in [hints, owners] {
            sources.retain(|source| !cluster.missing.contains_key(&source.member));
            let ask = |source: &Source| {
                let (member, hints_for) = (cluster.member(source.member), source.hints_for.map(|id| id.0));
                members.page(
                    &member.name,
                    PageQuery {
                        store: member.store,
                        partition: partition.0,
                        hints_for,
                        from,
                        journals: true,
                    },
                )
            };
            for (source, page) in ask_all(&sources, ask).collect::<Vec<_>>() {
                match page {
                    Ok(page) if page.since == state.since => pages.push((*source, page)),
                    Ok(page) if page.since > state.since => {
                        return Err(format!("the owners of partition {} keep changing", partition.0));
                    }
                    other => {
                        let why =
                            other.err().unwrap_or_else(|| "it does not know the latest topology".into());
                        cluster.missing.insert(source.member, why);
                    }
                }
            }
        }
        if !cluster.check_enough(&self.keyspaces, &state)? || cluster.at_risk.contains(&partition) {
            self.at_risk.insert(partition.0);
        }
        self.without
            .extend(cluster.missing.iter().map(|(id, why)| (cluster.member(*id).name.clone(), why.clone())));
        Ok(pages)
    }
    /// Merges the pages as far as all of them reach.
    fn merge(
        &self,
        partition: PartitionId,
        pages: Vec<(Source, Page)>,
    ) -> Result<(Vec<Entry>, Cursor), String> {
        let next = pages.iter().map(|(_, page)| page.next).min().unwrap_or(Cursor::END);
        let mut keys = BTreeMap::<BackupKey, BackupCopies>::new();
        for (source, page) in pages {
            for (key, stored) in page.copies.into_iter().filter(|(key, _)| Cursor::of(key) < next) {
                let copies = keys.entry(key).or_default();
                if source.hints_for.is_some() {
                    copies.hinted.push(stored)
                } else {
                    copies.owned.push(stored)
                }
            }
        }
        let mut entries = Vec::new();
        for (BackupKey { keyspace, key, .. }, copies) in keys {
            let Some(settings) = self.keyspaces.iter().find(|known| known.id == keyspace) else { continue };
            if self.journals.contains_key(&keyspace) {
                continue; // Registers that are imported, and not deleted yet.
            }
            let merged = copies.merged(settings, self.through[group_of(partition)], self.began_ms);
            let merged = merged.map_err(|error| {
                format!(
                    "a copy of key {} in keyspace {} cannot be read: {error}",
                    key.escape_ascii(),
                    keyspace.0
                )
            })?;
            entries.extend(merged.map(|stored| Entry { keyspace, key, stored }));
        }
        Ok((entries, next))
    }
}

#[cfg(test)]
mod tests;
