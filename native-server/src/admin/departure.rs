//! `/departure` and `/zone`: checks a request to remove a member or to change its zone, reports its effects, and submits it.
//! `kvorum node` repeats the request until the cluster has decided it.

use super::{Admin, problem};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::MemberId;
use kvorum_core::control::{Assigned, Assignment, Departure, DeparturePlan, Input, Leave};
use serde::{Deserialize, Serialize};
use std::time::Instant;

/// Who is to leave, and how.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DepartureQuery {
    name: String,
    /// Its number, so that nobody else is meant who comes in under its name.
    member: Option<u16>,
    how: How,
    #[serde(default)]
    accept_loss: bool,
    /// Who takes its place, with `how=replace`. Its own name: it is to stay after all.
    by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum How {
    Drain,
    Remove,
    Replace,
}

/// Whose zone, and which.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ZoneQuery {
    name: String,
    member: Option<u16>,
    zone: String,
}

/// What is asked of which member.
pub struct Asked {
    name: String,
    member: Option<u16>,
    what: What,
}

enum What {
    Leave(Leave),
    Assign(Assigned),
}

impl TryFrom<DepartureQuery> for Asked {
    type Error = &'static str;
    fn try_from(query: DepartureQuery) -> Result<Asked, &'static str> {
        let DepartureQuery { name, member, how, accept_loss, by } = query;
        let what = match (how, by) {
            (How::Drain, None) => What::Leave(Leave::Drain),
            (How::Remove, None) => What::Leave(Leave::Remove { accept_loss }),
            (How::Replace, Some(by)) if by.is_empty() => {
                return Err("`by` must name the replacement node");
            }
            (How::Replace, Some(by)) => {
                What::Assign(Assigned::Successor(if by == name { String::new() } else { by }))
            }
            _ => return Err("`how=replace` and `by` must be given together"),
        };
        Ok(Asked { name, member, what })
    }
}

impl TryFrom<ZoneQuery> for Asked {
    type Error = &'static str;
    fn try_from(query: ZoneQuery) -> Result<Asked, &'static str> {
        let ZoneQuery { name, member, zone } = query;
        Ok(Asked { name, member, what: What::Assign(Assigned::Zone(zone)) })
    }
}

#[derive(Debug, Serialize)]
struct Planned {
    name: String,
    member: MemberId,
    #[serde(flatten)]
    plan: DeparturePlan,
    /// Empty. Released programs read it.
    unsure: [String; 0],
}

type Queried<Q> = Result<Query<Q>, QueryRejection>;

/// `GET /departure`, `GET /zone`: nothing changes.
pub async fn plan<Q>(State(admin): State<Admin>, query: Queried<Q>) -> Response
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    match judge(&admin, query) {
        Ok((_, planned)) => Json(planned).into_response(),
        Err(refused) => refused,
    }
}

/// `POST` of the same: asks the cluster to decide it. The answer is that of the plan.
pub async fn begin<Q>(State(admin): State<Admin>, query: Queried<Q>) -> Response
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    match judge(&admin, query) {
        Ok((request, planned)) => {
            if !planned.plan.is_under_way {
                admin.shared.tell_control(request);
            }
            Json(planned).into_response()
        }
        Err(refused) => refused,
    }
}

#[expect(clippy::result_large_err, reason = "the error is the answer")]
fn judge<Q>(admin: &Admin, query: Queried<Q>) -> Result<(Input, Planned), Response>
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    let wrong = |why| problem(StatusCode::BAD_REQUEST, "ERR", why);
    let Query(query) = query.map_err(|rejected| wrong(rejected.body_text()))?;
    let asked = Asked::try_from(query).map_err(|why| wrong(why.into()))?;
    if admin.shared.has_left() && asked.name == admin.shared.settings.name {
        return Err(problem(StatusCode::NOT_FOUND, "ERR", format!("{} has left its cluster", asked.name)));
    }
    let Some(view) = admin.shared.view() else {
        let message = "this node is not a member of a cluster yet".into();
        return Err(problem(StatusCode::SERVICE_UNAVAILABLE, "TRYAGAIN", message));
    };
    let found = view.topology.member_named(&asked.name);
    let Some(member) = found.filter(|found| asked.member.is_none_or(|member| member == found.id.0)) else {
        let mut names: Vec<&str> = view.topology.members.iter().map(|member| member.name.as_str()).collect();
        names.sort();
        let message = format!("{} is not a member; the members are {}", asked.name, names.join(", "));
        return Err(problem(StatusCode::NOT_FOUND, "ERR", message));
    };
    let id = member.id;
    let is_older = admin.shared.reach.answers(&view, Instant::now()).older.contains(&id);
    if is_older && !matches!(asked.what, What::Assign(Assigned::Zone(_))) {
        let message =
            format!("{} runs an older kvorum: restart it with this version, or stop it first", asked.name);
        return Err(problem(StatusCode::CONFLICT, "ERR", message));
    }
    let (request, plan) = match asked.what {
        What::Leave(how) => {
            let departure = Departure { member: id, how };
            (Input::Depart(departure), departure.plan(&view))
        }
        What::Assign(what) => {
            let assignment = Assignment { member: id, what };
            let plan = assignment.plan(&view);
            (Input::Assign(assignment), plan)
        }
    };
    let plan = plan.map_err(|obstacle| match obstacle.is_passing {
        true => problem(StatusCode::SERVICE_UNAVAILABLE, "TRYAGAIN", obstacle.why),
        false => problem(StatusCode::CONFLICT, "ERR", obstacle.why),
    })?;
    Ok((request, Planned { name: asked.name, member: id, plan, unsure: [] }))
}
