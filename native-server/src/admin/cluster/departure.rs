//! `/departure` and `/zone`: checks a request to remove a member or to change its zone, reports its effects, and submits it.
//! `kvorum node` repeats the request until the cluster has decided it.

use crate::admin::http::query::Checked;
use crate::admin::http::response::{bad, no_member, problem, try_again};
use crate::admin::state::Admin;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::base::MemberId;
use kvorum_core::control::{Assigned, Assignment, Departure, DeparturePlan, DiskForecast, Input, Leave};
use serde::{Deserialize, Serialize};
use std::time::Instant;

/// Who is to leave, and how.
#[derive(Debug, Deserialize)]
pub struct DepartureQuery {
    name: String,
    /// Its number, so that nobody else is meant who comes in under its name.
    member: Option<u16>,
    how: How,
    #[serde(default)]
    accept_loss: bool,
    /// Who takes its place, with `how=replace`. Its own name: it is to stay after all.
    by: Option<String>,
    /// The token of the plan that an operator has agreed to.
    plan: Option<String>,
    /// It goes on although the others lack room.
    #[serde(default)]
    ignore_space: bool,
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
pub struct ZoneQuery {
    name: String,
    member: Option<u16>,
    zone: String,
    plan: Option<String>,
}

/// What is asked of which member.
pub struct Asked {
    name: String,
    member: Option<u16>,
    what: What,
    token: Option<String>,
    ignore_space: bool,
}

enum What {
    Leave(Leave),
    Assign(Assigned),
}

impl TryFrom<DepartureQuery> for Asked {
    type Error = &'static str;
    fn try_from(query: DepartureQuery) -> Result<Asked, &'static str> {
        let DepartureQuery { name, member, how, accept_loss, by, plan, ignore_space } = query;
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
        Ok(Asked { name, member, what, token: plan, ignore_space })
    }
}

impl TryFrom<ZoneQuery> for Asked {
    type Error = &'static str;
    fn try_from(query: ZoneQuery) -> Result<Asked, &'static str> {
        let ZoneQuery { name, member, zone, plan } = query;
        Ok(Asked { name, member, what: What::Assign(Assigned::Zone(zone)), token: plan, ignore_space: true })
    }
}

#[derive(Debug, Serialize)]
struct Planned {
    name: String,
    member: MemberId,
    #[serde(flatten)]
    plan: DeparturePlan,
    /// Binds a later request to this plan.
    #[serde(rename = "plan")]
    token: String,
    disks: Vec<DiskForecast>,
    /// What does not fit, and the ways out; `None` if all fits, as far as is known.
    no_room: Option<String>,
    /// Always empty. The manual of format 5 shows it; the next release may drop it.
    unsure: [String; 0],
}

/// `GET /departure`, `GET /zone`: nothing changes.
pub async fn plan<Q>(State(admin): State<Admin>, Checked(query): Checked<Q>) -> Response
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    match judge(&admin, query) {
        Ok((_, planned)) => Json(planned).into_response(),
        Err(refused) => refused,
    }
}

/// `POST` of the same: asks the cluster to decide it. The answer is that of the plan.
pub async fn begin<Q>(State(admin): State<Admin>, Checked(query): Checked<Q>) -> Response
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    match judge(&admin, query) {
        Ok((_, planned)) if planned.plan.is_under_way => Json(planned).into_response(),
        Ok((Ok(request), planned)) => {
            admin.shared.tell_control(request);
            Json(planned).into_response()
        }
        Ok((Err(refused), _)) | Err(refused) => refused,
    }
}

/// Returns the plan, and with it the request, or why that is refused.
fn judge<Q>(admin: &Admin, query: Q) -> Result<(Result<Input, Response>, Planned), Response>
where
    Asked: TryFrom<Q, Error = &'static str>,
{
    let asked = Asked::try_from(query).map_err(bad)?;
    if admin.shared.has_left() && asked.name == admin.shared.settings.name {
        return Err(problem(StatusCode::NOT_FOUND, "ERR", format!("{} has left its cluster", asked.name)));
    }
    let Some(view) = admin.shared.view() else { return Err(no_member()) };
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
    let plan = match &asked.what {
        What::Leave(how) => Departure::new(id, *how).plan(&view),
        What::Assign(what) => Assignment::new(id, what.clone()).plan(&view),
    };
    let plan = plan.map_err(|obstacle| match obstacle.is_passing {
        true => try_again(&obstacle.why),
        false => problem(StatusCode::CONFLICT, "ERR", obstacle.why),
    })?;
    let (token, disks) = (plan.token(), plan.forecast(&view.topology, &admin.shared.disks()));
    let is_taken_back = matches!(&asked.what, What::Assign(Assigned::Successor(name)) if name.is_empty());
    let no_room = DiskForecast::shortage(&disks).filter(|_| !is_taken_back).map(|shortage| {
        format!("{shortage}: add a node first, or use --ignore-space, and the moves that do not fit wait")
    });
    let basis = asked.token.as_ref().map(|_| plan.basis);
    let request = match (asked.what, &no_room) {
        _ if asked.token.is_some_and(|agreed| agreed != token) => Err(problem(
            StatusCode::CONFLICT,
            "PLANCHANGED",
            "the plan has changed since it was shown".into(),
        )),
        (_, Some(why)) if !asked.ignore_space => Err(problem(StatusCode::CONFLICT, "NOROOM", why.clone())),
        (What::Leave(how), _) => Ok(Input::Depart(Departure { member: id, how, basis })),
        (What::Assign(what), _) => Ok(Input::Assign(Assignment { member: id, what, basis })),
    };
    Ok((request, Planned { name: asked.name, member: id, plan, token, disks, no_room, unsure: [] }))
}
