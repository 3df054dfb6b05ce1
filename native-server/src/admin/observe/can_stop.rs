//! `GET /can-stop`: says what the cluster would refuse if members were stopped. The core judges that
//! (`kvorum_core::node::Outage`); this file finds out which members are missing already, and which links are broken.

use super::status::{self, Local};
use crate::admin::http::query::Checked;
use crate::admin::http::response::{no_member, problem};
use crate::admin::state::Admin;
use crate::api::can_stop::{CanStop, Missing, Stop};
use crate::reactor::why_unready;
use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use kvorum_core::base::MemberId;
use kvorum_core::node::Outage;
use kvorum_core::ring::{Liveness, Member, View};
use std::collections::BTreeMap;

/// Each `name` in the query is a member, and they stop together. Without any, it answers for each member alone.
pub async fn can_stop(
    State(admin): State<Admin>,
    Checked(pairs): Checked<Vec<(String, String)>>,
) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let members = &view.topology.members;
    if let Some((_, name)) = pairs.iter().find(|(_, name)| view.topology.member_named(name).is_none()) {
        let why = format!("no member is called {}: see `kvorum node list`", name.escape_debug());
        return problem(StatusCode::NOT_FOUND, "ERR", why);
    }
    let Faults { missing, broken_links } = faults(&admin, &view).await;
    let stop = |stopped: Vec<&Member>| {
        let is_stopped = |id: &MemberId| stopped.iter().any(|it| it.id == *id);
        let is_cut_off =
            |id| broken_links.iter().any(|ends| ends.contains(&id) && !ends.iter().any(is_stopped));
        let outage = Outage::of(&view, |id| missing.contains_key(&id) || is_stopped(&id) || is_cut_off(id));
        Stop {
            names: stopped.iter().map(|member| member.name.clone()).collect(),
            can_stop: outage.is_harmless(),
            refused_partitions: outage.partitions.iter().map(|partition| partition.0).collect(),
            refusing_databases: outage.keyspaces.iter().map(|keyspace| keyspace.0).collect(),
            voters_left: outage.voters_left,
            has_majority: outage.has_majority(),
        }
    };
    let is_named = |member: &&Member| pairs.iter().any(|(_, name)| *name == member.name);
    let stops = match pairs.is_empty() {
        true => members.iter().map(|member| stop(vec![member])).collect(),
        false => vec![stop(members.iter().filter(is_named).collect())],
    };
    let described =
        |member: &Member| Some(Missing { name: member.name.clone(), why: missing.get(&member.id)?.clone() });
    let name_of = |id| view.topology.member(id).map(|member| member.name.clone()).unwrap_or_default();
    Json(CanStop {
        partition_count: view.topology.partition_count(),
        voter_count: view.voters().len() as u8,
        missing: members.iter().filter_map(described).collect(),
        broken_links: broken_links.iter().map(|ends| ends.map(name_of)).collect(),
        stops,
    })
    .into_response()
}

/// What is wrong before any member is stopped.
struct Faults {
    /// The members that cannot be asked, are not ready or take no writes, each with the reason.
    missing: BTreeMap<MemberId, String>,
    /// Pairs of the others that do not hear each other. They may serve only for as long as a third member runs.
    broken_links: Vec<[MemberId; 2]>,
}

/// Asks all members.
async fn faults(admin: &Admin, view: &View) -> Faults {
    let ask = |path| admin.call_members(view, Method::GET, path);
    let (own, readiness, statuses) =
        tokio::join!(status::describe(admin, true), ask("/readyz"), ask("/status?local=1&brief=1"));
    let read = |body: Bytes| serde_json::from_slice(&body).map_err(|error| error.to_string());
    let statuses = statuses.into_iter().map(|(id, answer)| (id, answer.and_then(read)));
    let statuses: BTreeMap<MemberId, Result<Local, String>> = statuses.chain([(view.me, Ok(own))]).collect();
    let refusing = statuses.iter().filter_map(|(id, status)| match status {
        Ok(local) => Some((*id, format!("it takes no writes: {}", local.refusing.as_ref()?))),
        Err(why) => Some((*id, why.clone())),
    });
    let down = view.topology.members.iter().filter_map(|member| match view.liveness_of(member.id) {
        Liveness::Down => Some((member.id, "it is down".into())),
        Liveness::Suspect => Some((member.id, "a member does not hear it".into())),
        Liveness::Up => None,
    });
    let unready = readiness.into_iter().filter_map(|(id, answer)| Some((id, answer.err()?)));
    let own = why_unready(&admin.shared).map(|why| (view.me, format!("it is not ready: {why}")));
    let unusable = view.topology.members.iter().filter(|member| !view.is_usable(member.id));
    let unusable = unusable.map(|member| (member.id, "the asked node cannot count on it".into()));
    // A later reason replaces an earlier one.
    let missing: BTreeMap<_, _> = unusable.chain(refusing).chain(unready).chain(down).chain(own).collect();
    let present = statuses.iter().filter(|(id, _)| !missing.contains_key(id));
    let present: Vec<_> = present.filter_map(|(id, status)| Some((*id, status.as_ref().ok()?))).collect();
    Faults { broken_links: broken_links(&present), missing }
}

/// A probe needs both directions of a link, so both ends notice a broken one. If only one does, the other has just started.
fn broken_links(members: &[(MemberId, &Local)]) -> Vec<[MemberId; 2]> {
    let misses = |one: &Local, other: &Local| Some(one.unheard.as_ref()?.contains(&other.name));
    let mut links = Vec::new();
    for (index, (id, one)) in members.iter().enumerate() {
        for (other_id, other) in &members[index + 1..] {
            let reports = [misses(one, other), misses(other, one)];
            if reports.contains(&Some(true)) && !reports.contains(&Some(false)) {
                links.push([*id, *other_id]);
            }
        }
    }
    links
}
