//! `/backup/survey`, `/backup/page` and `/backup/journal`: the queries of `kvorum backup`. The core's [`Responder`] makes
//! the answers, and this file runs its tasks. With `member=NAME` this node relays the request, so the command needs to
//! reach only one admin port.
//!
//! A *survey* tells a member's topology and where it has hints. A *page* has some of its copies of available keys. A
//! *journal* is the replicated state of a strong partition.

use crate::admin::state::Admin;
use crate::api::backup::wire::{JournalParameters, path_of};
use crate::host::disk::Disk;
use crate::reactor::{ShardMail, ShardTables};
use crate::shared::access::{Login, Users};
use axum::Extension;
use axum::extract::{Query as Parameters, State};
use bytes::Bytes;
use kvorum_core::backup::{Answer, PAGE_RECORD_COUNT, PageQuery, Query, Responder, ResponderConfig, Task};
use kvorum_core::data::Shard;
use kvorum_core::lsm::BlockCache;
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
    Parameters(asked): Parameters<Asked>,
) -> Bytes {
    let answer = answer(&admin, asked, Query::Survey, SURVEY_TIME_MAX).await;
    if login.user.is_admin() {
        return answer;
    }
    // The members' secret grants all rights, so only administrators get it. It is taken out here, and not by the member
    // that answers, because a relayed query has this node's login.
    let answer = Answer::decode(&Query::Survey, &answer).and_then(|mut answer| {
        if let Answer::Survey(survey) = &mut answer {
            survey.topology.users = Users::without_secret(&survey.topology.users)?;
        }
        Ok(answer)
    });
    Answer::encode(&answer).into()
}

/// `GET /backup/page`.
pub async fn page(
    State(admin): State<Admin>,
    Parameters(asked): Parameters<Asked>,
    Parameters(query): Parameters<PageQuery>,
) -> Bytes {
    answer(&admin, asked, Query::Page(query), PAGE_TIME_MAX).await
}

/// `GET /backup/journal`.
pub async fn journal(
    State(admin): State<Admin>,
    Parameters(asked): Parameters<Asked>,
    Parameters(parameters): Parameters<JournalParameters>,
) -> Bytes {
    match parameters.decode() {
        Some(query) => answer(&admin, asked, Query::Journal(query), PAGE_TIME_MAX).await,
        None => Answer::encode(&Err("the cursor is not valid".into())).into(),
    }
}

/// Answers a query, or relays it to the member that it is for.
async fn answer(admin: &Admin, asked: Asked, query: Query, time_max: Duration) -> Bytes {
    let me = &admin.shared.settings.name;
    let Some(name) = asked.member.filter(|name| name != me) else {
        let own = timeout(time_max, respond(admin, query)).await;
        return Answer::encode(&own.unwrap_or_else(|_| Err("the node took too long".into()))).into();
    };
    let answer = timeout(time_max, admin.ask_named(&name, &path_of(&query))).await;
    let answer = answer.unwrap_or_else(|_| Err(format!("its admin port does not answer {me} in time")));
    answer.unwrap_or_else(|why| Answer::encode(&Err(why)).into())
}

/// Runs the tasks of a responder: visits on the thread that drives the shard, and scans on a thread that may block.
async fn respond(admin: &Admin, query: Query) -> Result<Answer, String> {
    let _reader = if matches!(query, Query::Survey) { None } else { Some(READERS.acquire().await) };
    let config = ResponderConfig {
        store: admin.shared.settings.store(),
        shard_count: admin.shared.settings.shard_count,
        now_ms: admin.now_ms(),
        page_record_count: PAGE_RECORD_COUNT,
    };
    let (mut responder, mut task) = Responder::new(config, query);
    let mut disk: Option<Disk> = None;
    loop {
        match task {
            Task::Visit(index, delay) => {
                if delay.0 > 0 {
                    tokio::time::sleep(Duration::from_micros(delay.0)).await;
                }
                let (sender, receiver) = oneshot::channel();
                let visit = move |shard: &mut Shard, disk: &Disk, _: &Arc<ShardTables>| {
                    let task = responder.on_shard(shard);
                    let disk = matches!(task, Task::Scan(_)).then(|| disk.clone());
                    let _ = sender.send((responder, task, disk));
                };
                admin.shared.tell_shard(usize::from(index.0), ShardMail::Look(Box::new(visit)));
                (responder, task, disk) = receiver.await.map_err(|_| STOPPING)?;
            }
            Task::Scan(scan) => {
                let mut disk = disk.take().expect("a scan comes from a visit");
                disk.set_open_max(OPEN_FILES_MAX);
                let scanned = tokio::task::spawn_blocking(move || scan.run(&disk, &mut BlockCache::new(0)));
                task = responder.on_scan(scanned.await.map_err(|_| STOPPING)?);
            }
            Task::Answer(answer) => return answer,
        }
    }
}
