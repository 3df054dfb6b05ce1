//! Serves the [`AdminCall`]s of Redis clients: slow password checks, counts of subscribers, and changes of the cluster's users.
//!
//! A change is a compare-and-set of the users in the topology. If another node's change is decided first, this one is
//! applied to the result and tried again. The users remember the ids of recent changes, so none is applied twice.

use super::{Admin, departure, subscribers};
use crate::access::{Change, Users, random};
use crate::command::rights::no_member;
use crate::command::{AdminCall, AdminCallDone, CommandError};
use crate::reactor::{Caller, Mail};
use kvorum_core::base::Epoch;
use kvorum_core::control::{Input, MemberSnapshot, UsersWish};
use kvorum_core::ring::{ClusterView, Liveness, View};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};

/// Longest wait of a change for those before it, and then for its own decision.
const DECIDE_TIME_MAX: Duration = Duration::from_secs(5);
/// Longest wait for the other members to adopt a decision.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The first format of topologies that has users.
const FORMAT: u32 = 4;

/// Serves calls until the admin thread ends.
pub async fn serve(admin: Admin, mut calls: UnboundedReceiver<(Caller, AdminCall)>) {
    while let Some((caller, call)) = calls.recv().await {
        let admin = admin.clone();
        tokio::spawn(async move {
            let done = match call {
                AdminCall::LogIn(given, hello) => {
                    AdminCallDone::Checked(admin.shared.settings.access.log_in(&given).await, hello)
                }
                AdminCall::CountSubscribers(census) => {
                    let counts = subscribers::count_all(&admin, &census).await;
                    AdminCallDone::Counted(census, counts)
                }
                AdminCall::ChangeUsers(change) => match (change_users(&admin, &change).await, change) {
                    (Ok(_), Change::Set(..)) => AdminCallDone::Set,
                    (Ok(count), Change::Delete(_)) => AdminCallDone::Deleted(count),
                    (Err(error), _) => AdminCallDone::Failed(error),
                },
            };
            admin.shared.mailboxes[caller.address.thread].send(Mail::AdminCallDone(caller, done));
        });
    }
}

fn not_done(code: &'static str, why: impl std::fmt::Display) -> CommandError {
    CommandError { code, message: format!("not done: {why}").into() }
}

/// Has the cluster decide a change, and returns how many users it concerned.
async fn change_users(admin: &Admin, change: &Change) -> Result<usize, CommandError> {
    let busy = || not_done("TRYAGAIN", "other ACL changes are in progress");
    let turn = timeout(DECIDE_TIME_MAX, admin.changing_users.lock()).await.map_err(|_| busy())?;
    let mut view = admin.shared.view().ok_or_else(no_member)?;
    check_members(admin, &view).await?;
    let id = u64::from_le_bytes(random().map_err(|why| not_done("ERR", why))?);
    let until = Instant::now() + DECIDE_TIME_MAX;
    while Instant::now() < until {
        let (request, count) =
            prepare(admin, &view, id, change.clone()).await.map_err(|why| not_done("ERR", why))?;
        view = timeout(DECIDE_TIME_MAX, decide(admin, request)).await.map_err(|_| CommandError {
            code: "INDOUBT",
            message: "outcome unknown: too few voters have answered, and the change may still take effect; see ACL LIST".into(),
        })?;
        if Users::decode(&view.topology.users).is_some_and(|users| users.includes(id)) {
            drop(turn);
            match change {
                Change::Set(name, _) => tracing::info!("user {name} was set"),
                Change::Delete(_) => tracing::info!("{count} users were deleted"),
            }
            let _ = timeout(SPREAD_TIME_MAX, spread(admin, view.topology.epoch)).await;
            return Ok(count);
        }
    }
    Err(busy())
}

/// Refuses if too few voters are up, or if a member could not read a topology with users.
async fn check_members(admin: &Admin, view: &View) -> Result<(), CommandError> {
    if let Some(obstacle) = UsersWish::obstacle(view) {
        return Err(not_done("CLUSTERDOWN", obstacle.why));
    }
    if view.topology.users.is_empty() && departure::unsure_of(admin, view, None, FORMAT).await.is_err() {
        return Err(not_done(
            "ERR",
            "a member runs an older kvorum that does not support users; upgrade all nodes first",
        ));
    }
    Ok(())
}

/// Applies the change to a copy of the users, on another thread because it may hash passwords.
async fn prepare(admin: &Admin, view: &View, id: u64, change: Change) -> Result<(UsersWish, usize), String> {
    let (old, has_file) = (view.topology.users.clone(), admin.shared.settings.access.has_file());
    let apply = move || {
        let mut users = Users::decode(&old).ok_or("the users of the cluster cannot be read")?;
        let count = users.apply(id, &change, has_file)?;
        Ok((UsersWish { old, new: users.encode()? }, count))
    };
    tokio::task::spawn_blocking(apply).await.map_err(|error| error.to_string())?
}

/// Repeats the request until the users have changed, by it or by another one.
async fn decide(admin: &Admin, request: UsersWish) -> Arc<ClusterView> {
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
    let is_behind = |member: &MemberSnapshot| {
        member.epoch < epoch && member.liveness != Liveness::Down && !member.is_unreachable
    };
    while admin.control_snapshot().await.is_some_and(|snapshot| snapshot.members.iter().any(is_behind)) {
        sleep(LOOK_EVERY).await;
    }
}
