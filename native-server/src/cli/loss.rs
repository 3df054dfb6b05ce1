//! `kvorum node accept-loss`: says which data may be lost, and lets the cluster serve it again as it is.

use super::client::Client;
use super::confirmation::{AskOptions, ask_operator};
use super::exit::complain;
use super::follow::LOOK_EVERY;
use crate::api::reports::{DroppedAt, LossPlan};
use kvorum_core::control::Loss;
use std::time::{Duration, Instant};

/// The command says what it waits for after this time.
const SAY_WAITING_AFTER: Duration = Duration::from_secs(5);

/// Accepts the loss, and waits until all partitions serve again.
pub(super) fn accept(ask: &AskOptions) -> Result<String, String> {
    let client = Client::new(&ask.admin);
    let plan: LossPlan = client.get("/loss")?.read()?;
    let mut loss = plan.loss.clone();
    if !loss.is_open && loss.merging == 0 {
        return Ok("there is no loss to accept".into());
    }
    if ask.plan {
        return Ok(describe(&plan));
    }
    if loss.is_open {
        ask_operator(ask, &describe(&plan))?;
        let has_changed = |later: LossPlan| later.loss.is_open && describe(&later) != describe(&plan);
        if !ask.yes && has_changed(client.get("/loss")?.read()?) {
            return Err(
                "the loss has changed meanwhile, and nothing was accepted: run this command again".into()
            );
        }
    }
    let (began, mut told) = (Instant::now(), String::new());
    // A loss that comes later is not what the operator has seen.
    let mut is_decided = !loss.is_open;
    while !is_decided || loss.merging > 0 {
        loss = if is_decided { client.get("/loss") } else { client.post("/loss", b"") }?.read()?;
        // The plan has named all forks, also those that the owners report only now.
        let is_named = !plan.dropped.is_empty()
            && plan.not_compared.is_empty()
            && loss.forked > 0
            && loss.forked == loss.at_risk;
        if is_decided && loss.is_open && !is_named {
            return Err("the loss is accepted, but the merge has found a further one: run this command again to see it".into());
        }
        is_decided = !loss.is_open;
        let waiting = waiting(&loss, is_decided);
        if began.elapsed() > SAY_WAITING_AFTER && !loss.down.is_empty() && waiting != told {
            complain(&waiting);
            told = waiting;
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok("the loss is accepted: the partitions serve their remaining data".into())
}

fn describe(LossPlan { loss, dropped, not_compared }: &LossPlan) -> String {
    let Loss { at_risk, partitions, merging, .. } = loss;
    if !loss.is_open {
        return format!(
            "the loss is accepted already, and {merging} of {partitions} partitions are being merged"
        );
    }
    let cause = match loss.forked {
        0 => "most of their owners have lost data",
        forked if forked == *at_risk => "their owners hold different histories of their strong keys",
        _ => "most of their owners have lost data, or hold different histories",
    };
    let mut text = format!(
        "{at_risk} of {partitions} partitions may lack acknowledged writes, because {cause}. \
         Their keys may be missing or have older values: a counter may return a number twice, and a lock may be taken \
         twice"
    );
    if !loss.old_copies.is_empty() {
        let names = loss.old_copies.join(", ");
        text += &format!(
            ". The old data of {names} is merged as it is, so keys that were deleted since may return"
        );
    }
    for DroppedAt { member, partitions, steps } in dropped {
        text += &format!(
            ".\nDropped from {member}: {steps} steps in {} journals of strong keys, which contradict the history that is kept. \
             A step has one or more writes or expiries",
            partitions.len()
        );
    }
    if !dropped.is_empty() {
        text += ".\nWhich history is the original is a guess: check which machines were restored";
    }
    match (dropped.is_empty(), not_compared.is_empty()) {
        (true, true) => text += ". No strong write that a member still holds is dropped",
        (false, true) => text += ".\nCopy those data folders first if you may need these writes",
        (_, false) => {
            text += &format!(
                ". The journals of {} could not be compared, so more may be dropped",
                not_compared.join(", ")
            )
        }
    }
    if !loss.down.is_empty() {
        text += &format!(". {} may have more of the data: start them first if you can", loss.down.join(", "));
        if loss.forked > 0 || !loss.old_copies.is_empty() {
            text += ". A merge needs all members: these partitions then serve no key until those are back or removed";
        }
    }
    text
}

fn waiting(loss: &Loss, is_decided: bool) -> String {
    let what = if is_decided {
        "the merge needs all members"
    } else {
        "the decision needs a majority of the voters"
    };
    format!("waiting: {what}, and there is no answer from {}", loss.down.join(", "))
}
