//! Reads one page of each copy of a partition, by rules 2 and 3, and groups the copies by key.

use super::cluster::{Cluster, Source};
use super::io::Question;
use super::protocol::{Answer, Cursor, Page, PageQuery, Query, WRONG_ANSWER};
use crate::base::{Epoch, KeyspaceId, MemberId, Order, PartitionId};
use crate::data::{BackupCopies, BackupKey};
use crate::message::Head;
use crate::version::Hlc;
use alloc::{format, string::String, vec::Vec};

/// The pages of all sources that begin at one cursor.
pub struct Pages {
    partition: PartitionId,
    from: Cursor,
    /// When the owners of the partition last changed, by the topology that has named the sources.
    since: Epoch,
    /// The sources that have been asked and have not answered yet.
    asked: Vec<Source>,
    /// The sources that are asked after those.
    later: Vec<Source>,
    pages: Vec<(Source, Page)>,
}

impl Pages {
    /// Begins a read, and returns its first questions.
    pub fn begin(
        cluster: &Cluster,
        partition: PartitionId,
        from: Cursor,
    ) -> Result<(Pages, Vec<Question>), String> {
        let state =
            cluster.newest.topology.partition(partition).ok_or("the number of partitions has changed")?;
        let owners = state.owners.iter().map(|owner| Source { member: *owner, hints_for: None }).collect();
        // Rule 2: a hint that is gone when it is read has reached its owner before that one is read.
        let (first, later) = (cluster.hints(partition), owners);
        let mut pages =
            Pages { partition, from, since: state.since, asked: Vec::new(), later, pages: Vec::new() };
        let questions = pages.ask(cluster, first).or_else(|| pages.ask_later(cluster));
        Ok((pages, questions.unwrap_or_default()))
    }

    /// Takes the answers to the last questions. Returns further questions, or `None` when all sources are read.
    pub fn on_answers(
        &mut self,
        cluster: &mut Cluster,
        answers: Vec<Result<Answer, String>>,
    ) -> Result<Option<Vec<Question>>, String> {
        for (source, answer) in self.asked.iter().zip(answers) {
            let why = match answer {
                // Rule 3: a former owner may have dropped its copies, and a new one may not have them yet.
                Ok(Answer::Page(page)) if page.since == self.since => {
                    self.pages.push((*source, page));
                    continue;
                }
                Ok(Answer::Page(page)) if page.since > self.since => {
                    return Err(format!("the owners of partition {} keep changing", self.partition.0));
                }
                Ok(Answer::Page(_)) => "it does not know the latest topology".into(),
                Ok(_) => WRONG_ANSWER.into(),
                Err(why) => why,
            };
            cluster.missing.insert(source.member, why);
        }
        Ok(self.ask_later(cluster))
    }

    fn ask_later(&mut self, cluster: &Cluster) -> Option<Vec<Question>> {
        let later = core::mem::take(&mut self.later);
        self.ask(cluster, later)
    }

    fn ask(&mut self, cluster: &Cluster, sources: Vec<Source>) -> Option<Vec<Question>> {
        self.asked = sources;
        self.asked.retain(|source| !cluster.missing.contains_key(&source.member));
        let question = |source: &Source| {
            let (member, hints_for) = (cluster.member(source.member), source.hints_for.map(|id| id.0));
            let (store, partition) = (member.store, self.partition.0);
            let query = PageQuery { store, partition, hints_for, from: self.from, journals: true };
            Question { member: Some(member.name.clone()), query: Query::Page(query) }
        };
        (!self.asked.is_empty()).then(|| self.asked.iter().map(question).collect())
    }

    /// Returns the latest time through which a source may have removed tombstones. That does not matter if there is
    /// only one source, and the result is then `None`.
    pub fn collected_through(&self) -> Option<Hlc> {
        self.pages.iter().map(|(_, page)| page.through).max().filter(|_| self.pages.len() > 1)
    }

    /// Returns how far each owner's journals go.
    pub fn heads(&self) -> Vec<(KeyspaceId, MemberId, Head)> {
        let mut heads = Vec::new();
        for (source, page) in self.pages.iter().filter(|(source, _)| source.hints_for.is_none()) {
            heads.extend(page.heads.iter().map(|(keyspace, head)| (*keyspace, source.member, *head)));
        }
        heads
    }

    /// Returns the copies of each key as far as all pages reach, and the cursor at which the next pages begin.
    pub fn into_keys(self) -> (Vec<(BackupKey, BackupCopies)>, Cursor) {
        let next = self.pages.iter().map(|(_, page)| page.next).min().unwrap_or(Cursor::END);
        let mut all = Vec::new();
        for (source, page) in self.pages {
            let reached = page.copies.into_iter().filter(|(key, _)| Cursor::of(key) < next);
            all.extend(reached.map(|(key, stored)| (key, stored, source.hints_for.is_some())));
        }
        all.order_by(|one, other| one.0.cmp(&other.0));
        let mut keys: Vec<(BackupKey, BackupCopies)> = Vec::new();
        for (key, stored, is_hint) in all {
            if keys.last().is_none_or(|(last, _)| *last != key) {
                keys.push((key, BackupCopies::default()));
            }
            let (_, copies) = keys.last_mut().expect("this key is the last one");
            if is_hint { &mut copies.hinted } else { &mut copies.owned }.push(stored);
        }
        (keys, next)
    }
}
