//! `kvorum node confirm-clock`: shows the time of a node that is alone, and lets it remove what has expired by then.

use super::client::Client;
use super::confirmation::{AskOptions, ask_operator};
use crate::api::reports::ClockReport;
use crate::host::clock::utc;

/// Confirms the time that the operator was shown.
pub(super) fn confirm(ask: &AskOptions) -> Result<String, String> {
    let client = Client::new(&ask.admin);
    let ClockReport { node, is_open, time_ms, trusted_ms, expired_keys } = client.get("/clock")?.read()?;
    if !is_open {
        return Ok(format!("the clock of {node} needs no confirmation"));
    }
    let (time, trusted) = (utc(time_ms), utc(trusted_ms));
    let plan = format!(
        "the clock of {node} shows {time}, and the node trusts it up to {trusted}. The keys that have expired in between \
         will be removed for good: at least {expired_keys}. If that time is wrong, correct the clock instead"
    );
    if ask.plan {
        return Ok(plan);
    }
    ask_operator(ask, &plan)?;
    client.post(&format!("/clock?time_ms={time_ms}"), b"")?.read::<ClockReport>()?;
    Ok(format!("the clock is confirmed: {node} removes the keys that have expired by {time}"))
}
