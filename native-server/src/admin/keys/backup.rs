//! `/backup/survey`, `/backup/page` and `/backup/journal`: what `kvorum backup` reads from a member. With `member=NAME` this node relays the
//! request, so the command needs to reach only one admin port. A node keeps only some steps for a backup.

use crate::admin::state::Admin;
use crate::api::backup::wire::{self, Cursor, JournalQuery, Page, PageQuery, Survey};
use crate::host::disk::Disk;
use crate::reactor::{ShardMail, ShardTables};
use crate::shared::access::{Login, Users};
use axum::Extension;
use axum::extract::{Query, State};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId, PartitionId, Reader, ShardIndex, from_hex};
use kvorum_core::control::Loss;
use kvorum_core::data::{BackupKey, BackupRange, BackupSource, JournalId, Refusal, Shard};
use kvorum_core::lsm::{BlockCache, Error as EngineError};
use kvorum_core::message::{JournalPage, StepId};
use kvorum_core::ring::{ClusterView, Folder};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// How long a member may take for a survey, which needs no disk.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(5);
/// How long it may take for a page. The command waits longer.
const PAGE_TIME_MAX: Duration = Duration::from_secs(20);
/// Limits the threads that read pages, and with them memory and file descriptors.
static READERS: Semaphore = Semaphore::const_new(2);
/// Files that each of them keeps open.
const OPEN_FILES_MAX: usize = 4;

const STOPPING: &str = "the node is stopping";

/// The member to ask; by default this node.
#[derive(Debug, Deserialize)]
pub struct Asked {
    member: Option<String>,
}

/// `GET /backup/survey`.
pub async fn survey(
    State(admin): State<Admin>,
    Extension(login): Extension<Login>,
    Query(asked): Query<Asked>,
) -> Bytes {
    let answer = answer(&admin, asked, "/backup/survey", SURVEY_TIME_MAX, own_survey(&admin)).await;
    if login.user.is_admin() {
        return answer;
    }
    // The members' secret has all rights. Another member has answered this node, so it is taken out here.
    let survey = wire::decode::<Survey>(&answer).and_then(|mut survey| {
        survey.topology.users = Users::without_secret(&survey.topology.users)?;
        Ok(survey)
    });
    wire::encode(survey).into()
}

/// `GET /backup/page`.
pub async fn page(
    State(admin): State<Admin>,
    Query(asked): Query<Asked>,
    Query(query): Query<PageQuery>,
) -> Bytes {
    answer(&admin, asked, &query.path(), PAGE_TIME_MAX, own_page(&admin, query)).await
}

/// `GET /backup/journal`.
pub async fn journal(
    State(admin): State<Admin>,
    Query(asked): Query<Asked>,
    Query(query): Query<JournalQuery>,
) -> Bytes {
    // They go into the path that is relayed.
    let (Some(from), Some(cursor)) =
        (from_hex(query.from.as_bytes()), from_hex(query.cursor.as_deref().unwrap_or_default().as_bytes()))
    else {
        return wire::encode::<Page>(Err("the cursor is not valid".into())).into();
    };
    let cursor = query.cursor.is_some().then_some(cursor);
    answer(&admin, asked, &query.path(), PAGE_TIME_MAX, own_journal_page(&admin, &query, from, cursor)).await
}

async fn answer<T: wire::Body>(
    admin: &Admin,
    asked: Asked,
    path: &str,
    time_max: Duration,
    own: impl Future<Output = Result<T, String>>,
) -> Bytes {
    let me = &admin.shared.settings.name;
    let Some(name) = asked.member.filter(|name| name != me) else {
        let own = timeout(time_max, own).await;
        return wire::encode(own.unwrap_or_else(|_| Err("the node took too long".into()))).into();
    };
    let answer = timeout(time_max, admin.ask_named(&name, path)).await;
    let answer = answer.unwrap_or_else(|_| Err(format!("its admin port does not answer {me} in time")));
    answer.unwrap_or_else(|why| wire::encode::<T>(Err(why)).into())
}

/// Runs `look` on the thread that drives a shard.
async fn at_shard<T: Send + 'static>(
    admin: &Admin,
    index: usize,
    look: impl FnOnce(&mut BackupSource<'_>, &Disk) -> Result<T, Refusal> + Send + 'static,
) -> Result<(Arc<ClusterView>, T), String> {
    let (sender, receiver) = oneshot::channel();
    let look = move |shard: &mut Shard, disk: &Disk, _: &Arc<ShardTables>| {
        let _ = sender.send(shard.backup().map(|mut source| (source.view(), look(&mut source, disk))));
    };
    admin.shared.tell_shard(index, ShardMail::Look(Box::new(look)));
    let (view, found) =
        receiver.await.map_err(|_| STOPPING)?.ok_or("the node has not joined its cluster yet")?;
    if view.folder == Folder::Unchecked {
        return Err("it is still checking its data folder".into());
    }
    Ok((view, found.map_err(|refusal| refusal.to_string())?))
}

/// The members that have lost their data, if that loss waits for an operator.
fn lost_members(view: &ClusterView) -> Vec<MemberId> {
    if !Loss::of(view).is_open {
        return Vec::new();
    }
    let refilling = view.topology.members.iter().filter(|member| member.refilling);
    refilling.map(|member| member.id).chain(view.put_back.iter().copied()).collect()
}

async fn own_survey(admin: &Admin) -> Result<Survey, String> {
    let (now_ms, mut hinted, mut views) = (admin.now_ms(), Vec::new(), Vec::new());
    for index in 0..admin.shared.shards().len() {
        let (view, (ranges, at_risk)) =
            at_shard(admin, index, |shard, _| Ok((shard.hinted_ranges(), shard.at_risk()?))).await?;
        hinted.extend(ranges);
        views.push((view, at_risk));
    }
    let (newest, at_risk) = views.into_iter().max_by_key(|(view, _)| view.topology.epoch).ok_or(STOPPING)?;
    Ok(Survey {
        store: admin.shared.settings.store(),
        now_ms,
        hinted,
        topology: (*newest.topology).clone(),
        single: newest.extension.single,
        settings: newest.extension.settings.clone(),
        at_risk,
        lost: lost_members(&newest),
    })
}

/// The index of the shard that has a partition, if this node's data folder is the one that the asker means.
fn shard_for(admin: &Admin, store: u64, partition: PartitionId) -> Result<usize, String> {
    let settings = &admin.shared.settings;
    if store != settings.store() {
        return Err("a node with another data folder answers at its admin address".into());
    }
    Ok(usize::from(ShardIndex::of(partition, settings.shard_count).0))
}

async fn own_page(admin: &Admin, query: PageQuery) -> Result<Page, String> {
    let index = shard_for(admin, query.store, PartitionId(query.partition))?;
    if query.from >= Cursor::END {
        return Err("the cursor is not valid".into());
    }
    let range =
        BackupRange { partition: PartitionId(query.partition), hints_for: query.hints_for.map(MemberId) };
    let key_of = |engine_key| BackupKey::decode(&engine_key).ok_or("a stored key is damaged");
    let _reader = READERS.acquire().await;
    let (mut from, mut copies) = (query.from.first_key(), Vec::new());
    // One scan is enough, unless it ends among the keys of the first hash.
    loop {
        let first = from.clone();
        let begin = move |shard: &mut BackupSource<'_>, disk: &Disk| {
            shard.is_at_risk(range.partition)?;
            Ok((shard.scan(range, &first), shard.heads(range.partition), disk.clone()))
        };
        let (view, ((scan, through), heads, mut disk)) = at_shard(admin, index, begin).await?;
        let since = view.partition(range.partition).ok_or("there is no such partition")?.since;
        if view.topology.member(view.me).is_none_or(|me| me.refilling) {
            return Err("it is being refilled, or has left".into());
        }
        if !query.journals && !heads.is_empty() {
            return Err(
                "this command is too old to read strong keys: use the `kvorum` of the cluster's version"
                    .into(),
            );
        }
        disk.set_open_max(OPEN_FILES_MAX);
        let read = tokio::task::spawn_blocking(move || scan.run(&disk, &mut BlockCache::new(0)));
        let scanned = match read.await.map_err(|_| STOPPING)? {
            Err(EngineError::Superseded) => continue, // A compaction has removed a table meanwhile.
            read => read.map_err(|error| error.to_string())?,
        };
        for (engine_key, stored) in scanned.entries {
            // An empty hint is a note: its value is among the node's own copies.
            if range.hints_for.is_none() || !stored.is_empty() {
                copies.push((key_of(engine_key)?, stored));
            }
        }
        match scanned.next.map(key_of).transpose()? {
            Some(next) if Cursor::of(&next) == query.from => from = next,
            next => {
                let next = next.as_ref().map_or(Cursor::END, Cursor::of);
                copies.retain(|(key, _)| Cursor::of(key) < next);
                return Ok(Page { since, through, next, copies, heads });
            }
        }
    }
}

async fn own_journal_page(
    admin: &Admin,
    query: &JournalQuery,
    from: Vec<u8>,
    cursor: Option<Vec<u8>>,
) -> Result<Option<JournalPage>, String> {
    let index = shard_for(admin, query.store, PartitionId(query.partition))?;
    let from = StepId::decode(&mut Reader::new(&from)).map_err(|_| "the cursor is not valid")?;
    let id = JournalId { partition: PartitionId(query.partition), keyspace: KeyspaceId(query.keyspace) };
    let _reader = READERS.acquire().await;
    loop {
        let cursor = cursor.clone();
        let begin = move |shard: &mut BackupSource<'_>, disk: &Disk| {
            shard.is_at_risk(id.partition)?;
            Ok((!shard.is_applying(id))
                .then(|| (shard.begin_page(id, from, cursor.as_deref()), disk.clone())))
        };
        let Some((read, mut disk)) = at_shard(admin, index, begin).await?.1 else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let read = match read {
            Ok(read) => read,
            Err(page) => return Ok(page.map(|page| *page)),
        };
        disk.set_open_max(OPEN_FILES_MAX);
        let scanned =
            tokio::task::spawn_blocking(move || (read.scan.run(&disk, &mut BlockCache::new(0)), read));
        match scanned.await.map_err(|_| STOPPING)? {
            (Err(EngineError::Superseded), _) => {} // A compaction has removed a table meanwhile.
            (page, read) => {
                let page = page.map_err(|error| error.to_string())?;
                return Ok(at_shard(admin, index, |shard, _| Ok(shard.end_page(read, page))).await?.1);
            }
        }
    }
}
