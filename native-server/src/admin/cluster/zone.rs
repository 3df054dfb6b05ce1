//! `--zone`: asks the cluster to put this node into its zone, as `kvorum node zone` does. That is needed if the flag has
//! changed, or if the node was admitted before the protocol gate. Otherwise a node has its zone from the start.

use crate::admin::state::Admin;
use kvorum_core::control::{Assigned, Assignment, Input};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Between two requests. One that is not repeated within 3 s is dropped.
const ASK_EVERY: Duration = Duration::from_millis(500);

/// Asks until it is decided. That waits for partitions that move.
pub async fn claim(admin: Admin, zone: String) {
    admin.shared.is_zone_pending.store(true, Ordering::Relaxed);
    ask(&admin, &zone).await;
    admin.shared.is_zone_pending.store(false, Ordering::Relaxed);
}

async fn ask(admin: &Admin, zone: &str) {
    let mut logged = String::new();
    loop {
        if let Some(view) = admin.shared.view() {
            let assignment = Assignment::new(view.me, Assigned::Zone(zone.into()));
            match assignment.plan(&view) {
                Ok(plan) if plan.is_under_way => return tracing::info!("this node is in zone {zone}"),
                Ok(_) => {
                    admin.shared.tell_control(Input::Assign(assignment));
                }
                Err(obstacle) if !obstacle.is_passing => {
                    return tracing::warn!("--zone {zone} is not applied: {}", obstacle.why);
                }
                Err(obstacle) if obstacle.why != logged => {
                    tracing::info!("--zone {zone} is not applied yet: {}", obstacle.why);
                    logged = obstacle.why;
                }
                Err(_) => {}
            }
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}
