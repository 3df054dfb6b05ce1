//! Serves the [`AdminCall`]s of Redis clients: slow password checks, counts of subscribers, lists of clients, waits for the change
//! feed, and changes of the cluster's users, keyspace events and libraries.
//!
//! A change of users is a compare-and-set in the topology. If another node's change is decided first, this one is
//! applied to the result and tried again. The users remember the ids of recent changes, so none is applied twice.

use super::spread::{WAIT_MAX, confirm};
use super::{libraries, named_clients, subscribers};
use crate::admin::http::query::parameter;
use crate::admin::http::response::{bad, failed};
use crate::admin::state::Admin;
use crate::api::reports::RestoredUsers;
use crate::command::rights::no_member;
use crate::command::{AdminCall, AdminCallDone, CommandError, description};
use crate::reactor::{Caller, Mail, ShardMail};
use crate::shared::access::{Actor, Change, DEFAULT, User, Users, random};
use crate::shared::feed::Demand;
use axum::extract::State;
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use bytes::Bytes;
use kvorum_core::base::Epoch;
use kvorum_core::command::{LibraryCommand, not_done};
use kvorum_core::control::{Input, MemberSnapshot, Setting, UsersRequest};
use kvorum_core::ring::View;
use kvorum_core::value::EventClasses;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};

/// Longest wait of a change for those before it, and then for its own decision.
const DECIDE_TIME_MAX: Duration = Duration::from_secs(5);
/// Longest wait for the other members to adopt a change of users.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Serves calls until the admin thread ends.
pub async fn serve(admin: Admin, mut calls: UnboundedReceiver<(Caller, AdminCall)>) {
    while let Some((caller, call)) = calls.recv().await {
        let admin = admin.clone();
        tokio::spawn(async move {
            let done = match call {
                AdminCall::LogIn(given, hello) => {
                    let outcome = admin.shared.settings.access.log_in(&given).await;
                    AdminCallDone::Checked(given, outcome, hello)
                }
                AdminCall::CountSubscribers(census) => {
                    let counts = subscribers::count_all(&admin, &census).await;
                    AdminCallDone::Counted(census, counts)
                }
                AdminCall::ListClients(command) => {
                    AdminCallDone::Listed(command, named_clients::of_others(&admin).await)
                }
                AdminCall::SetKeyspaceEvents(classes) => set_events(&admin, classes)
                    .await
                    .map_or_else(AdminCallDone::Failed, |()| AdminCallDone::Set),
                AdminCall::AwaitFeed(command) => {
                    await_feed(&admin).await;
                    AdminCallDone::Awaited(command)
                }
                AdminCall::ChangeLibraries(actor, request) => {
                    let done = match &request.command {
                        LibraryCommand::Load { sources, .. } if let [source] = &sources[..] => {
                            AdminCallDone::Loaded(source.name.clone())
                        }
                        _ => AdminCallDone::Set,
                    };
                    libraries::change(&admin, actor, request)
                        .await
                        .map_or_else(AdminCallDone::Failed, |()| done)
                }
                AdminCall::ChangeUsers(actor, change) => {
                    match (change_users(&admin, &actor, &change).await, change) {
                        (Ok(count), Change::Delete(_)) => AdminCallDone::Deleted(count),
                        (Ok(_), _) => AdminCallDone::Set,
                        (Err(error), _) => AdminCallDone::Failed(error),
                    }
                }
            };
            admin.shared.mailboxes[caller.address.thread].send(Mail::AdminCallDone(caller, done));
        });
    }
}

/// Has the shards follow changes, and waits until they do or the request time is over. They go on for some seconds.
async fn await_feed(admin: &Admin) {
    let (shared, settings) = (&admin.shared, &admin.shared.settings);
    let until = Instant::now() + Duration::from_micros(settings.tuning.request_time().0);
    settings.channels.feed.hold(Demand::Always);
    for shard in 0..shared.shards().len() {
        shared.tell_shard(shard, ShardMail::Input(kvorum_core::data::Input::Wake));
    }
    while !settings.has_feed() && Instant::now() < until {
        sleep(LOOK_EVERY).await;
    }
    settings.channels.feed.release(Demand::Always);
}

/// Has the cluster decide the classes of keyspace events.
async fn set_events(admin: &Admin, classes: EventClasses) -> Result<(), CommandError> {
    let is_set = |view: &View| view.topology.settings.keyspace_events == classes.0;
    let first = admin.shared.view().ok_or_else(no_member)?;
    if !is_set(&first) {
        check_voters(&first)?;
    }
    let until = Instant::now() + DECIDE_TIME_MAX;
    while let Some(view) = admin.shared.view().filter(|_| Instant::now() < until) {
        let confirmed = confirm(admin, WAIT_MAX, is_set).await;
        if confirmed.map_err(|why| CommandError { code: "INDOUBT", message: why.into() })? {
            if !is_set(&first) && admin.shared.settings.channels.feed.is_wanted(classes) {
                await_feed(admin).await;
            }
            return Ok(());
        }
        admin.shared.tell_control(Input::Set(view.topology.epoch, Setting::KeyspaceEvents(classes.0)));
        sleep(LOOK_EVERY).await;
    }
    let message = "outcome unknown: too few voters have answered, and the change may still take effect";
    Err(CommandError { code: "INDOUBT", message: message.into() })
}

/// `POST /users`: makes the users of a backup, for `kvorum restore --into-cluster`. Returns the names that the cluster had already.
///
/// Nodes of format 5 skip `default`. So a command that relies on it says `with_default`, and gets [`RestoredUsers`].
pub async fn add_users(
    State(admin): State<Admin>,
    Extension(actor): Extension<Actor>,
    uri: Uri,
    text: Bytes,
) -> Response {
    let Some(users) = Users::decode(&text) else {
        return bad("the body is not the list of users of a backup");
    };
    let Some(own) = admin.shared.view().and_then(|view| Users::decode(&view.topology.users)) else {
        return failed(no_member());
    };
    let access = &admin.shared.settings.access;
    let has_password = access.has_password();
    if let Some(excess) = excess_of_default(&own, &users, has_password) {
        return bad(&format!(
            "the user `default` was changed in this cluster, and allows more than that of the backup: {excess}. Narrow it \
             with ACL SETUSER, or restore into a new cluster. In the backup it has these rules: {}",
            rules_without_hashes(&users.default_user(false))
        ));
    }
    let names = || users.iter().map(|user| user.name.clone());
    let kept: Vec<String> = names().filter(|name| own.keeps(name, has_password)).collect();
    if let Err(error) = change_users(&admin, &actor, &Change::Add(users.iter().cloned().collect())).await {
        return failed(error);
    }
    if parameter(&uri, "with_default").is_none_or(|value| value.is_empty()) {
        return Json(kept).into_response();
    }
    // The caller is an administrator, and could read the members' secret in a backup too.
    let authorization = access.member_header().filter(|_| !own.keeps(DEFAULT, has_password));
    Json(RestoredUsers { kept, authorization }).into_response()
}

/// Says what the cluster's `default` allows beyond that of a backup, if a restore would keep it.
fn excess_of_default(own: &Users, backup: &Users, has_password: bool) -> Option<String> {
    let commands = description::all().iter().map(|command| (command.name, &command.categories[..]));
    let own = own.keeps(DEFAULT, has_password).then(|| own.default_user(has_password))?;
    own.excess_over(&backup.default_user(false), commands)
}

fn rules_without_hashes(user: &User) -> String {
    let passwords = user.hashes().iter().map(|_| ">PASSWORD".into()).collect();
    [user.flags(), passwords, user.key_rules(), user.channel_rules(), user.command_rules()].concat().join(" ")
}

/// What the log says of a change. It shows no password and no hash.
fn described(change: &Change) -> String {
    match change {
        Change::Set(name, _) => format!("set user {name}"),
        Change::Delete(names) => format!("deleted users: {}", names.join(" ")),
        Change::Add(users) => {
            format!("restored users: {}", users.iter().map(|user| &*user.name).collect::<Vec<_>>().join(" "))
        }
    }
}

/// Has the cluster decide a change, and returns how many users it concerned.
async fn change_users(admin: &Admin, actor: &Actor, change: &Change) -> Result<usize, CommandError> {
    let busy = || not_done("TRYAGAIN", "other ACL changes are in progress");
    let turn = timeout(DECIDE_TIME_MAX, admin.changing_users.lock()).await.map_err(|_| busy())?;
    let mut view = admin.shared.view().ok_or_else(no_member)?;
    check_voters(&view)?;
    let id = u64::from_le_bytes(random().map_err(|why| not_done("ERR", why))?);
    let until = Instant::now() + DECIDE_TIME_MAX;
    while Instant::now() < until {
        let (request, count) =
            prepare(admin, &view, id, change.clone()).await.map_err(|why| not_done("ERR", why))?;
        let decided = timeout(DECIDE_TIME_MAX, decide(admin, request)).await;
        let decided = decided.inspect_err(|_| actor.log(format_args!("may have {}", described(change))));
        view = decided.map_err(|_| CommandError {
            code: "INDOUBT",
            message: "outcome unknown: too few voters have answered, and the change may still take effect; see ACL LIST".into(),
        })?;
        if Users::decode(&view.topology.users).is_some_and(|users| users.includes(id)) {
            drop(turn);
            actor.log(described(change));
            let _ = timeout(SPREAD_TIME_MAX, spread(admin, view.topology.epoch)).await;
            return Ok(count);
        }
    }
    Err(busy())
}

/// Refuses if too few voters are up.
fn check_voters(view: &View) -> Result<(), CommandError> {
    if let Some(obstacle) = UsersRequest::obstacle(view) {
        return Err(not_done("CLUSTERDOWN", obstacle.why));
    }
    Ok(())
}

/// Applies the change to a copy of the users, on another thread because it may hash passwords.
async fn prepare(
    admin: &Admin,
    view: &View,
    id: u64,
    change: Change,
) -> Result<(UsersRequest, usize), String> {
    let (old, has_password) = (view.topology.users.clone(), admin.shared.settings.access.has_password());
    let apply = move || {
        let mut users = Users::decode(&old).ok_or("the users of the cluster cannot be read")?;
        let count = users.apply(id, &change, has_password)?;
        Ok((UsersRequest { old, new: users.encode()? }, count))
    };
    tokio::task::spawn_blocking(apply).await.map_err(|error| error.to_string())?
}

/// Repeats the request until the users have changed, by it or by another one.
async fn decide(admin: &Admin, request: UsersRequest) -> Arc<View> {
    loop {
        if let Some(view) = admin.shared.view().filter(|view| !request.is_open(&view.topology)) {
            return view;
        }
        admin.shared.tell_control(Input::SetUsers(request.clone()));
        sleep(LOOK_EVERY).await;
    }
}

/// Waits until the members that answer have adopted that epoch, so that a new user can log in on any of them.
async fn spread(admin: &Admin, epoch: Epoch) {
    let is_behind = |member: &MemberSnapshot| member.epoch < epoch && member.is_in_reach();
    while admin.control_snapshot().await.is_some_and(|snapshot| snapshot.members.iter().any(is_behind)) {
        sleep(LOOK_EVERY).await;
    }
}
