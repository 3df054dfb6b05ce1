//! Has members refilled that were away for long, or whose data is damaged. It asks the cluster to decide that:
//!
//! - the others go on without a member that has been down for longer than `--away-max`. Every node watches for that, so it does
//!   not matter which of them runs. A restart begins to count anew;
//! - the others refill this node if its disk returned damaged data and no other's did, once in the life of a process.
//!
//! The control plane decides whether a member can be marked away without risk (`control/away.rs` in the core).

use super::Admin;
use super::departure::others;
use super::status::Local;
use kvorum_core::base::MemberId;
use kvorum_core::control::{Departure, Input, Leave};
use kvorum_core::ring::{Liveness, View};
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
        let is_down = |id: &MemberId| view.liveness_of(*id) == Liveness::Down;
        down_since.retain(|id, _| view.topology.member(*id).is_some() && is_down(id));
        for member in view.topology.members.iter().filter(|member| is_down(&member.id)) {
            let since = *down_since.entry(member.id).or_insert_with(Instant::now);
            if !member.refilling && away_max.is_some_and(|away_max| since.elapsed() >= away_max) {
                admin.shared.tell_control(Input::Depart(Departure { member: member.id, how: Leave::Away }));
            }
        }
        let is_damaged = &admin.shared.is_damaged;
        if !is_damaged.load(Ordering::Relaxed) {
            continue;
        }
        let departure = Departure { member: view.me, how: Leave::Refill };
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

/// Asks for it, if it can be now and if all members that are up can read the topology that follows.
async fn ask_for_refill(admin: &Admin, view: &View, departure: Departure) {
    let is_down = |id| view.liveness_of(id) == Liveness::Down;
    if departure.is_under_way(&view.topology) || departure.obstacle(&view.topology, is_down).is_some() {
        return;
    }
    let is_up = |name: &str| view.topology.member_named(name).is_some_and(|member| !is_down(member.id));
    // What is thrown away here must be whole elsewhere.
    let can_follow = |local: &Local| local.topology_format >= 2 && !local.damaged;
    let others = others(admin, view, Some(departure.member)).await;
    if others.iter().all(|(name, local)| local.as_ref().is_some_and(can_follow) || !is_up(name)) {
        admin.shared.tell_control(Input::Depart(departure));
    }
}
