//! `GET /largest`: the largest keys of a part of one partition, as far as the user may read them. One owner reads its own copy, so
//! the search needs no quorum and does not show as load.

use crate::admin::http::login::permit_elements;
use crate::admin::http::query::{Extent, Within};
use crate::admin::state::Admin;
use crate::api::elements::OwnedWord;
use crate::shared::access::{KeyUse, Login};
use axum::extract::{Query, State};
use axum::{Extension, Json};
use kvorum_core::value::Kind;
use serde::{Deserialize, Serialize};

use crate::admin::http::query::Checked;
use crate::admin::http::response::{bad, no_member, try_again};
use axum::response::{IntoResponse, Response};
use kvorum_core::base::PartitionId;
use kvorum_core::data::{JournalId, KeySize};
use std::cmp::Reverse;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Most keys that an owner tells another member, and most of an answer.
const LOCAL_COUNT_MAX: usize = 100;
const COUNT_MAX: usize = 10;
/// An owner begins no further page after this time.
const SEARCH_TIME: Duration = Duration::from_millis(200);
/// After this time the next owner is asked.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
/// One search at a time reads the disk, with so many open files.
static READER: Semaphore = Semaphore::const_new(1);
const OPEN_FILES_MAX: usize = 4;

/// The query of `/largest`.
#[derive(Debug, Deserialize)]
pub struct Asked {
    partition: u16,
    /// The hash at which the search goes on.
    #[serde(default)]
    cursor: u32,
}

#[derive(Debug, Serialize, Deserialize)]
struct Large {
    key: OwnedWord,
    #[serde(rename = "type")]
    kind: String,
    length: u64,
    bytes: u64,
}

impl Large {
    fn is_shown_to(&self, login: &Login) -> bool {
        let kind = Kind::named(self.kind.as_bytes()).unwrap_or_default();
        login.user.may_use(&self.key.0, KeyUse::READ) && permit_elements(login, kind, KeyUse::READ).is_ok()
    }
}

impl From<KeySize> for Large {
    fn from(KeySize { key, kind, length, bytes }: KeySize) -> Large {
        Large { key: OwnedWord(key.to_vec()), kind: kind.name().into(), length, bytes }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Found {
    /// The largest first.
    keys: Vec<Large>,
    cursor: Option<u32>,
    /// The share of the partition that lies before the cursor.
    progress: f64,
}

/// Searches this node's copy.
async fn search(admin: &Admin, id: JournalId, from_hash: u32) -> Result<Found, String> {
    let (_reader, began) = (READER.acquire().await, Instant::now());
    let (mut keys, mut cursor) = (Vec::<Large>::new(), Some(from_hash));
    while let Some(hash) = cursor.filter(|hash| *hash == from_hash || began.elapsed() < SEARCH_TIME) {
        let scans = admin.look(move |shard, disk, _| Some((shard.scan_sizes(id, hash)?, disk.clone()))).await;
        let (scan, mut disk) = scans.into_iter().flatten().next().ok_or("it has no whole copy")?;
        disk.set_open_max(OPEN_FILES_MAX);
        let page = tokio::task::spawn_blocking(move || scan.run(&disk)).await;
        let mut page = page.map_err(|_| "it is stopping")?.map_err(|error| error.to_string())?;
        page.keys.sort_by_key(|it| Reverse(it.bytes));
        keys.extend(page.keys.into_iter().take(LOCAL_COUNT_MAX).map(Large::from));
        // A page begins with a hash, so it may repeat keys of the page before.
        keys.sort_by(|one, other| (other.bytes, &one.key.0).cmp(&(one.bytes, &other.key.0)));
        keys.dedup_by(|one, other| one.key.0 == other.key.0);
        keys.truncate(LOCAL_COUNT_MAX);
        cursor = page.next_hash;
    }
    Ok(Found { keys, cursor, progress: cursor.map_or(1.0, |hash| f64::from(hash) / f64::from(u32::MAX)) })
}

/// Has the member of that name search its copy.
async fn ask(admin: &Admin, name: &str, id: JournalId, cursor: u32) -> Result<Found, String> {
    if name == admin.shared.settings.name {
        return search(admin, id, cursor).await;
    }
    let JournalId { partition, keyspace } = id;
    let path = format!("/keyspace/{}/largest?partition={}&cursor={cursor}&local=1", keyspace.0, partition.0);
    serde_json::from_slice(&admin.ask_named(name, &path).await?)
        .map_err(|error| format!("its answer cannot be read: {error}"))
}

/// `GET /largest?partition=P&cursor=C`.
pub async fn largest(
    State(admin): State<Admin>,
    Within(keyspace): Within,
    Extension(login): Extension<Login>,
    Query(extent): Query<Extent>,
    Checked(Asked { partition, cursor }): Checked<Asked>,
) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let id = JournalId { partition: PartitionId(partition), keyspace };
    let Some(state) =
        view.partition(id.partition).filter(|_| !view.topology.is_hidden(keyspace, id.partition))
    else {
        return bad(&format!("keyspace {} has no partition {partition}", keyspace.0));
    };
    let mut owners: Vec<_> =
        state.owners.iter().copied().filter(|it| !extent.is_local() || *it == view.me).collect();
    owners.sort_by_key(|owner| (*owner != view.me, !view.is_surely_up(*owner)));
    let mut failures = Vec::new();
    for member in owners.into_iter().filter_map(|owner| view.topology.member(owner)) {
        let answer = timeout(ANSWER_TIME_MAX, ask(&admin, &member.name, id, cursor)).await;
        match answer.unwrap_or_else(|_| Err("it does not answer in time".into())) {
            Ok(mut found) => {
                found.keys.retain(|it| it.is_shown_to(&login));
                found.keys.truncate(if extent.is_local() { LOCAL_COUNT_MAX } else { COUNT_MAX });
                return Json(found).into_response();
            }
            Err(why) => failures.push(format!("{}: {why}", member.name)),
        }
    }
    try_again(&format!("no owner of partition {partition} can read it ({})", failures.join("; ")))
}
