//! Answers one query of a backup on a member. It changes no data; for a journal it has the node keep some steps.

use super::protocol::{Answer, Cursor, JournalQuery, Page, PageQuery, Query, Survey};
use crate::base::{MemberId, Micros, PartitionId, ShardIndex};
use crate::control::Loss;
use crate::data::{BackupKey, BackupRange, BackupSource, JournalRead, Refusal, Shard};
use crate::lsm::{self, Scan, ScanPage};
use crate::ring::{Folder, View};
use alloc::{boxed::Box, string::String, string::ToString, vec::Vec};
use bytes::Bytes;

/// The most records of one scan on a server. The shard's thread copies up to this many from its memtable.
pub const PAGE_RECORD_COUNT: u32 = 2_048;
/// How often it looks whether a large step has been applied to its end.
const APPLY_POLL: Micros = Micros::from_millis(10);

/// The node that answers.
#[derive(Debug, Clone, Copy)]
pub struct ResponderConfig {
    /// The number of its data folder.
    pub store: u64,
    /// How many shards it has.
    pub shard_count: u8,
    /// Its wall clock when the query came, in Unix milliseconds.
    pub now_ms: u64,
    /// See [`PAGE_RECORD_COUNT`].
    pub page_record_count: u32,
}

/// What the driver has to do next for a query.
pub enum Task {
    /// Wait for this long, and then call [`Responder::on_shard`] with that shard.
    Visit(ShardIndex, Micros),
    /// Run this scan on the disk of the shard that was visited last, and call [`Responder::on_scan`].
    Scan(Scan),
    /// Send this answer, or the reason why there is none. The query has ended.
    Answer(Result<Answer, String>),
}

/// Answers one query. Each call returns the next [`Task`].
pub struct Responder {
    config: ResponderConfig,
    query: Query,
    /// The shard that is visited.
    shard: ShardIndex,
    partial: Partial,
}

/// The part of the answer that is known so far.
enum Partial {
    Nothing,
    /// Of the shards that were visited.
    Survey(Box<Survey>),
    /// With the key at which the next scan begins.
    Page(Page, BackupKey),
    /// With the result of the scan, once it has run.
    Journal(JournalRead, Option<ScanPage>),
}

fn refused(refusal: Refusal) -> String {
    refusal.to_string()
}

impl Responder {
    /// Begins to answer a query.
    pub fn new(config: ResponderConfig, query: Query) -> (Responder, Task) {
        let (store, partition) = match &query {
            Query::Survey => (config.store, PartitionId(0)),
            Query::Page(query) => (query.store, PartitionId(query.partition)),
            Query::Journal(query) => (query.store, query.journal.partition),
        };
        let shard = ShardIndex::of(partition, config.shard_count);
        let task = if store != config.store {
            Task::Answer(Err("a node with another data folder answers at its admin address".into()))
        } else if matches!(&query, Query::Page(query) if query.from >= Cursor::END) {
            Task::Answer(Err("the cursor is not valid".into()))
        } else {
            Task::Visit(shard, Micros(0))
        };
        (Responder { config, query, shard, partial: Partial::Nothing }, task)
    }

    /// Looks at the shard of a [`Task::Visit`]. That shard may have outputs afterwards.
    pub fn on_shard(&mut self, shard: &mut Shard) -> Task {
        let task = match (shard.backup(), self.query.clone()) {
            (None, _) => Err("the node serves no key yet: see `kvorum status`".into()),
            (Some(source), _) if source.view().folder == Folder::Unchecked => {
                Err("it is still checking its data folder".into())
            }
            (Some(source), Query::Survey) => self.survey(&source),
            (Some(mut source), Query::Page(query)) => self.begin_page(&mut source, query),
            (Some(mut source), Query::Journal(query)) => self.read_journal(&mut source, &query),
        };
        task.unwrap_or_else(|why| Task::Answer(Err(why)))
    }

    /// Takes the result of a [`Task::Scan`].
    pub fn on_scan(&mut self, result: Result<ScanPage, lsm::Error>) -> Task {
        match (result, &mut self.partial) {
            // A compaction has removed a table meanwhile, so the scan is made again.
            (Err(lsm::Error::Superseded), _) => {}
            (Err(error), _) => return Task::Answer(Err(error.to_string())),
            (Ok(scanned), Partial::Journal(_, result)) => *result = Some(scanned),
            (Ok(scanned), _) => return self.end_page(scanned).unwrap_or_else(|why| Task::Answer(Err(why))),
        }
        Task::Visit(self.shard, Micros(0))
    }

    fn take_partial(&mut self) -> Partial {
        core::mem::replace(&mut self.partial, Partial::Nothing)
    }

    /// Adds the hints of one shard. All else comes from the shard that has the newest view.
    fn survey(&mut self, source: &BackupSource<'_>) -> Result<Task, String> {
        let view = source.view();
        let mut survey = Box::new(Survey {
            store: self.config.store,
            now_ms: self.config.now_ms,
            hinted: Vec::new(),
            topology: (*view.topology).clone(),
            at_risk: source.at_risk().map_err(refused)?,
            lost: lost_members(&view),
        });
        match self.take_partial() {
            Partial::Survey(known) if known.topology.epoch > survey.topology.epoch => survey = known,
            Partial::Survey(known) => survey.hinted = known.hinted,
            _ => {}
        }
        survey.hinted.extend(source.hinted_ranges());
        self.shard.0 += 1;
        if self.shard.0 == self.config.shard_count {
            return Ok(Task::Answer(Ok(Answer::Survey(survey))));
        }
        self.partial = Partial::Survey(survey);
        Ok(Task::Visit(self.shard, Micros(0)))
    }

    fn begin_page(&mut self, source: &mut BackupSource<'_>, query: PageQuery) -> Result<Task, String> {
        let (view, partition) = (source.view(), PartitionId(query.partition));
        source.is_at_risk(partition).map_err(refused)?;
        let since = view.partition(partition).ok_or("there is no such partition")?.since;
        if view.topology.member(view.me).is_none_or(|me| me.refilling) {
            return Err("it is being refilled, or has left".into());
        }
        let heads = source.heads(partition);
        if !query.journals && !heads.is_empty() {
            return Err(
                "this command is too old to read strong keys: use the `kvorum` of the cluster's version"
                    .into(),
            );
        }
        let (copies, from) = match self.take_partial() {
            Partial::Page(page, from) => (page.copies, from),
            _ => (Vec::new(), query.from.first_key()),
        };
        let range = BackupRange { partition, hints_for: query.hints_for.map(MemberId) };
        let (scan, through) = source.scan(range, &from, self.config.page_record_count);
        self.partial = Partial::Page(Page { since, through, next: Cursor::END, copies, heads }, from);
        Ok(Task::Scan(scan))
    }

    fn end_page(&mut self, scanned: ScanPage) -> Result<Task, String> {
        let (Partial::Page(mut page, _), Query::Page(query)) = (self.take_partial(), &self.query) else {
            unreachable!("only pages and journals are scanned")
        };
        let key_of = |engine_key: Bytes| BackupKey::decode(&engine_key).ok_or("a stored key is damaged");
        for (engine_key, stored) in scanned.entries {
            // An empty hint only points to a value among the node's own copies.
            if query.hints_for.is_none() || !stored.is_empty() {
                page.copies.push((key_of(engine_key)?, stored));
            }
        }
        match scanned.next.map(key_of).transpose()? {
            // A page cannot end among the keys of its first hash, so it needs a further scan.
            Some(next) if Cursor::of(&next) == query.from => {
                self.partial = Partial::Page(page, next);
                Ok(Task::Visit(self.shard, Micros(0)))
            }
            next => {
                page.next = next.as_ref().map_or(Cursor::END, Cursor::of);
                page.copies.retain(|(key, _)| Cursor::of(key) < page.next);
                Ok(Task::Answer(Ok(Answer::Page(page))))
            }
        }
    }

    fn read_journal(&mut self, source: &mut BackupSource<'_>, query: &JournalQuery) -> Result<Task, String> {
        if let Partial::Journal(read, Some(scanned)) = self.take_partial() {
            return Ok(Task::Answer(Ok(Answer::Journal(source.end_page(read, scanned)))));
        }
        source.is_at_risk(query.journal.partition).map_err(refused)?;
        if source.is_applying(query.journal) {
            return Ok(Task::Visit(self.shard, APPLY_POLL));
        }
        let (cursor, record_count) = (query.cursor.as_deref(), self.config.page_record_count);
        Ok(match source.begin_page(query.journal, query.from, cursor, record_count) {
            Ok((scan, read)) => {
                self.partial = Partial::Journal(read, None);
                Task::Scan(scan)
            }
            Err(page) => Task::Answer(Ok(Answer::Journal(page.map(|page| *page)))),
        })
    }
}

/// Returns the members that have lost their data, if that loss waits for an operator.
fn lost_members(view: &View) -> Vec<MemberId> {
    if !Loss::of(view).is_open {
        return Vec::new();
    }
    let refilling = view.topology.members.iter().filter(|member| member.refilling);
    refilling.map(|member| member.id).chain(view.put_back.iter().copied()).collect()
}
