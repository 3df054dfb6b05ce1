//! `/keyspace`: checks a request to create or alter a keyspace, and submits it. `kvorum keyspace` repeats the request until
//! the cluster has decided it.

use super::spread::{WAIT_MAX, confirm};
use crate::admin::http::query::Checked;
use crate::admin::http::response::{bad, no_member, problem, try_again};
use crate::admin::state::Admin;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::{Epoch, KeyspaceId};
use kvorum_core::control::{Input, KeyspaceRequest};
use kvorum_core::ring::{CacheLimits, Durability, EvictionPolicy, Keyspace, Mode, View};
use kvorum_core::version::Resolve;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A smaller size is taken for a forgotten unit, which would evict all keys.
const CACHE_BYTES_MIN: u64 = 64 << 10;
/// A hundred years.
const TTL_MS_MAX: u64 = 100 * 365 * 86_400_000;

/// Which keyspace, and what is to be different: from what it is, or from what a new one is like.
#[derive(Debug, Deserialize)]
pub struct KeyspaceQuery {
    number: u8,
    /// It is to be made.
    #[serde(default)]
    new: bool,
    /// All its keys are to share one journal.
    #[serde(default)]
    single: bool,
    mode: Option<Mode>,
    resolve: Option<Resolve>,
    r: Option<u8>,
    w: Option<u8>,
    durability: Option<Durability>,
    /// 0 removes one of these limits.
    bytes_max: Option<u64>,
    ttl_max_ms: Option<u64>,
    evict: Option<EvictionPolicy>,
}

impl KeyspaceQuery {
    /// The request, and whether there is a keyspace of that number.
    fn request(&self, view: &View) -> (KeyspaceRequest, bool) {
        let id = KeyspaceId(self.number);
        let n = view.topology.keyspaces.first().map_or(1, |first| first.n);
        let known = view.topology.keyspace(id);
        let fresh = Keyspace { id, mode: Mode::Available, ..Keyspace::strong(n) };
        let mut keyspace = known.filter(|_| !self.new).cloned().unwrap_or(fresh);
        keyspace.mode = self.mode.unwrap_or(keyspace.mode);
        keyspace.resolve = self.resolve.unwrap_or(keyspace.resolve);
        keyspace.durability = self.durability.unwrap_or(keyspace.durability);
        (keyspace.r, keyspace.w) = (self.r.unwrap_or(keyspace.r), self.w.unwrap_or(keyspace.w));
        let before = if self.new { CacheLimits::default() } else { view.topology.settings.limits_of(id) };
        let limits = CacheLimits {
            bytes_max: self.bytes_max.unwrap_or(before.bytes_max),
            ttl_max_ms: self.ttl_max_ms.unwrap_or(before.ttl_max_ms),
            evict: self.evict.unwrap_or(before.evict),
        };
        (KeyspaceRequest { keyspace, is_new: self.new, is_single: self.single, limits }, known.is_some())
    }
}

/// The effects of a requested change.
#[derive(Debug, Serialize)]
struct Planned {
    /// It is decided, and enough members have adopted it.
    is_under_way: bool,
    /// Older writes may have fewer copies than the new settings rely on.
    relies_on_more: bool,
    keyspace: Keyspace,
    limits: CacheLimits,
    /// Always empty. The manual of format 5 shows it; the next release may drop it.
    unsure: [String; 0],
}

/// `GET /keyspace`: nothing changes.
pub async fn plan(State(admin): State<Admin>, Checked(query): Checked<KeyspaceQuery>) -> Response {
    match judge(&admin, query) {
        Ok((_, request, planned)) => {
            let is_under_way = holds(&admin, &request, Duration::ZERO).await == Ok(true);
            Json(Planned { is_under_way, ..planned }).into_response()
        }
        Err(refused) => refused,
    }
}

/// `POST` of the same: asks the cluster to decide it. The answer is that of the plan.
pub async fn begin(State(admin): State<Admin>, Checked(query): Checked<KeyspaceQuery>) -> Response {
    match judge(&admin, query) {
        Ok((epoch, request, planned)) if !planned.is_under_way => {
            admin.shared.tell_control(Input::AlterKeyspace(epoch, request));
            Json(planned).into_response()
        }
        Ok((_, request, planned)) => match holds(&admin, &request, WAIT_MAX).await {
            Ok(is_under_way) => Json(Planned { is_under_way, ..planned }).into_response(),
            Err(why) => problem(StatusCode::SERVICE_UNAVAILABLE, "INDOUBT", why),
        },
        Err(refused) => refused,
    }
}

async fn holds(admin: &Admin, request: &KeyspaceRequest, patience: Duration) -> Result<bool, String> {
    confirm(admin, patience, |view| request.is_done(&view.topology)).await
}

fn judge(admin: &Admin, query: KeyspaceQuery) -> Result<(Epoch, KeyspaceRequest, Planned), Response> {
    let view = admin.shared.view().ok_or_else(no_member)?;
    let (request, is_there) = query.request(&view);
    let conflict = |why: &str| problem(StatusCode::CONFLICT, "ERR", why.into());
    if (1..CACHE_BYTES_MIN).contains(&request.limits.bytes_max) || request.limits.ttl_max_ms > TTL_MS_MAX {
        let why = "--max-bytes must be 0 or at least 64K, and --ttl-max at most 100 years";
        return Err(bad(why));
    }
    if is_there && (query.new || query.single) && query.single != view.topology.is_single(request.keyspace.id)
    {
        return Err(conflict(
            "that keyspace already exists with other settings: `kvorum keyspace list` shows them",
        ));
    }
    request.judge(&view).map_err(|obstacle| match obstacle.is_passing {
        true => try_again(&obstacle.why),
        false if !is_there && !query.new => problem(StatusCode::NOT_FOUND, "ERR", obstacle.why),
        false => problem(StatusCode::CONFLICT, "ERR", obstacle.why),
    })?;
    let is_under_way = request.is_done(&view.topology);
    let relies_on_more = request.relies_on_more(&view.topology);
    let planned = Planned {
        is_under_way,
        relies_on_more,
        keyspace: request.keyspace.clone(),
        limits: request.limits,
        unsure: [],
    };
    Ok((view.topology.epoch, request, planned))
}
