//! Waits until a decided setting holds in the cluster, so that it may be acknowledged.

use crate::admin::state::Admin;
use kvorum_core::control::Spread;
use kvorum_core::ring::View;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest wait for the members that are up.
pub const WAIT_MAX: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Waits for all members that are up, and after `patience` is content with enough of them. Returns `false`
/// as soon as this node's view lacks the setting, and an error if it is in doubt.
pub async fn confirm(
    admin: &Admin,
    patience: Duration,
    is_set: impl Fn(&View) -> bool,
) -> Result<bool, String> {
    let until = Instant::now() + patience;
    while let Some(view) = admin.shared.view().filter(|view| is_set(view)) {
        let snapshot = admin.control_snapshot().await;
        let spread = snapshot.map_or(Spread::TooFew, |it| Spread::of(&view.topology, &it));
        if spread == Spread::All || Instant::now() >= until {
            return spread.doubt().map_or(Ok(true), |why| Err(format!("outcome unknown: {why}")));
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(false)
}
