//! Has members refilled that were away for long, or whose data is damaged. It asks the cluster to decide that:
//!
//! - the others go on without a member that has been down for longer than `--away-max`. Every node watches for that, so it does
//!   not matter which of them runs. A restart begins to count anew;
//! - the others refill this node if its disk returned damaged data and no other's did, once in the life of a process.
//!
//! The control plane decides whether a member can be marked away without risk (`control/planning/away.rs` in the core).

use super::observe::status::Local;
use super::state::Admin;
use kvorum_core::base::MemberId;
use kvorum_core::control::{Departure, Input, Leave};
use kvorum_core::ring::{Liveness, Member, View};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Between two looks, unless `--away-max` is short. A request that is not repeated within 3 s is dropped.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Where this node's own refilling stands. There is one in the life of a process.
#[derive(Clone, Copy)]
enum Refilling {
    NotYet,
    UnderWay,
    Done,
}

/// Looks again and again. Ends with the admin thread.
pub async fn watch(admin: Admin) {
    let away_max = admin.shared.settings.away_max;
    let mut down_since: BTreeMap<MemberId, Instant> = BTreeMap::new();
    let mut own = Refilling::NotYet;
    loop {
        tokio::time::sleep(away_max.map_or(LOOK_EVERY, |away_max| LOOK_EVERY.min(away_max / 4))).await;
        let Some(view) = admin.shared.view() else { continue };
        // One that only waits for its upgrade keeps its data.
        let older = admin.shared.reach.answers(&view, Instant::now()).older;
        let is_down = |id: &MemberId| view.liveness_of(*id) == Liveness::Down && !older.contains(id);
        down_since.retain(|id, _| view.topology.member(*id).is_some() && is_down(id));
        for member in view.topology.members.iter().filter(|member| is_down(&member.id)) {
            let since = *down_since.entry(member.id).or_insert_with(Instant::now);
            if !member.refilling && away_max.is_some_and(|away_max| since.elapsed() >= away_max) {
                admin.shared.tell_control(Input::Depart(Departure::new(member.id, Leave::Away)));
            }
        }
        let is_damaged = &admin.shared.is_damaged;
        if !is_damaged.load(Ordering::Relaxed) {
            continue;
        }
        let departure = Departure::new(view.me, Leave::Refill);
        match (own, departure.is_under_way(&view.topology)) {
            (Refilling::NotYet, true) => own = Refilling::UnderWay,
            // A refill can begin and end between two looks.
            (Refilling::NotYet, false) if admin.shared.has_discarded.load(Ordering::Relaxed) => {
                own = Refilling::UnderWay
            }
            (Refilling::NotYet, false) => ask_for_refill(&admin, &view, departure).await,
            (Refilling::UnderWay, false) => {
                own = Refilling::Done;
                is_damaged.store(false, Ordering::Relaxed);
            }
            _ => {}
        }
    }
}

/// Asks for it, if it can be now and if no member that is up has damaged data too.
async fn ask_for_refill(admin: &Admin, view: &View, departure: Departure) {
    let is_down = |id| view.liveness_of(id) == Liveness::Down;
    if departure.is_under_way(&view.topology) || departure.obstacle(&view.topology, is_down).is_some() {
        return;
    }
    let answers = admin.ask_members(view, "/status?local=1").await;
    let is_whole = |member: &Member| {
        let told = answers.iter().find(|(id, _)| *id == member.id);
        let local = told.and_then(|(_, body)| serde_json::from_slice::<Local>(body).ok());
        // Behind an address that means another machine there, somebody else may answer here.
        local.is_some_and(|local| local.name == member.name && !local.damaged)
    };
    let mut others =
        view.topology.members.iter().filter(|member| member.id != view.me && !member.is_given_up());
    if others.all(|member| is_whole(member) || is_down(member.id)) {
        admin.shared.tell_control(Input::Depart(departure));
    }
}
