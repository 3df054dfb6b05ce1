//! `/sharding/{number}/check`: adds up what the members have counted of the commands that sharding would change, and
//! says whether their disks have room for the copy.

use super::sharding::keyspace_of;
use crate::admin::http::query::Extent;
use crate::admin::http::response::no_member;
use crate::admin::state::Admin;
use crate::api::sharding::{Check, Counts, Finding};
use crate::shared::member_states::is_reachable;
use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use kvorum_core::base::KeyspaceId;
use kvorum_core::control::DiskForecast;
use kvorum_core::node::Tally;
use kvorum_core::value::Cause;
use std::sync::PoisonError;

/// A member that is up is asked this often, so that a busy moment does not fail the check.
const ASK_COUNT_MAX: u32 = 3;

/// `GET /sharding/{number}/check`.
pub async fn check(
    State(admin): State<Admin>,
    Path(number): Path<String>,
    Query(extent): Query<Extent>,
) -> Response {
    let Some(view) = admin.shared.view() else { return no_member() };
    let keyspace = match keyspace_of(&view, &number) {
        Ok(keyspace) => keyspace,
        Err(refused) => return refused,
    };
    if extent.is_local() {
        return Json(own(&admin, keyspace)).into_response();
    }
    let path = format!("/sharding/{}/check", keyspace.0);
    let is_up = |name: &String| view.topology.member_named(name).is_some_and(|it| is_reachable(&view, it.id));
    let (mut answers, mut silent) = (Vec::new(), Vec::new());
    for _ in 0..ASK_COUNT_MAX {
        (answers, silent) = admin.gather(&path, own(&admin, keyspace)).await;
        if !silent.iter().any(is_up) {
            break;
        }
    }
    let disks = DiskForecast::of_sharding(&view.topology, &admin.shared.disks(), keyspace);
    let bytes_max = view.topology.settings.limits_of(keyspace).bytes_max;
    Json(Check { counts: sum(answers), silent, disks, bytes_max }).into_response()
}

fn own(admin: &Admin, keyspace: KeyspaceId) -> Counts {
    let preflight = admin.shared.preflight.lock().unwrap_or_else(PoisonError::into_inner);
    let now = admin.shared.clock.now().mono;
    let seconds_since = |time| now.since(time).as_millis() / 1_000;
    let finding = |(cause, command, tally): (Cause, &str, &Tally)| {
        let (name, why, cure) = described(cause);
        Finding {
            command: command.to_ascii_uppercase(),
            cause: name.into(),
            is_refused: cause.is_refusal(),
            count: tally.count,
            last_seconds_ago: seconds_since(tally.last_at),
            example: tally.example.iter().map(|key| escaped(key)).collect(),
            why: why.into(),
            cure: cure.into(),
        }
    };
    Counts {
        covered_seconds: seconds_since(preflight.since()),
        commands: preflight.of(keyspace).map(finding).collect(),
    }
}

/// The stable name of a cause, its description, and its cure.
fn described(cause: Cause) -> (&'static str, &'static str, &'static str) {
    match cause {
        Cause::CrossSlot => (
            "cross-slot",
            "its keys are of several slots",
            "give them one hash tag, as in {jobs}:waiting and {jobs}:running, or keep them in another single \
             database",
        ),
        Cause::UndeclaredKey => (
            "undeclared-key",
            "a script uses a key outside the slot of its declared keys",
            "declare at least one key, and give all keys of the script one hash tag",
        ),
        Cause::AllKeysInScript => (
            "all-keys-in-script",
            "a script sends it, and it is about all keys",
            "send that command outside the script, or list the keys in a set that has the script's hash tag",
        ),
        Cause::Pattern => (
            "pattern",
            "a pattern of BY or GET lacks the hash tag of the sorted key",
            "give the sorted key and the patterns one hash tag",
        ),
        Cause::SplitNotAllowed => (
            "split",
            "its keys are of several slots",
            "give them one hash tag, or keep them in another single database. If the program can do without atomicity, start \
             all nodes with --allow-split for this database",
        ),
        Cause::Split => (
            "split",
            "its keys are of several slots, so it would run in parts",
            "if the program relies on all or nothing, give the keys one hash tag. That is a must for RENAME or COPY of \
             a key above --step-max, which would be refused",
        ),
        Cause::PipelineOrder => (
            "pipeline-order",
            "its pipeline has written a key of another slot before it, and a worker could take its element before that key is stored",
            "give both keys one hash tag, or wait for the answer to the first write",
        ),
        Cause::AllKeys => (
            "all-keys",
            "it would go through the partitions one by one",
            "if the program relies on one moment for all keys, stop the writers while it runs",
        ),
    }
}

/// A key as text that does nothing to a terminal.
fn escaped(key: &[u8]) -> String {
    let text = |chunk: std::str::Utf8Chunk<'_>| {
        format!("{}{}", chunk.valid().escape_debug(), chunk.invalid().escape_ascii())
    };
    key.utf8_chunks().map(text).collect()
}

fn sum(members: Vec<Counts>) -> Counts {
    let covered_seconds = members.iter().map(|counts| counts.covered_seconds).min().unwrap_or(0);
    let mut commands: Vec<Finding> = Vec::new();
    for found in members.into_iter().flat_map(|counts| counts.commands) {
        match commands.iter_mut().find(|it| {
            (&it.command, &it.cause, it.is_refused) == (&found.command, &found.cause, found.is_refused)
        }) {
            Some(known) => {
                known.count = known.count.saturating_add(found.count);
                known.last_seconds_ago = known.last_seconds_ago.min(found.last_seconds_ago);
            }
            None => commands.push(found),
        }
    }
    commands.sort_by_key(|it| (!it.is_refused, it.command.clone(), it.cause.clone()));
    Counts { covered_seconds, commands }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(command: &str, cause: Cause, count: u64, last_seconds_ago: u64) -> Finding {
        Finding {
            command: command.into(),
            cause: described(cause).0.into(),
            is_refused: cause.is_refusal(),
            count,
            last_seconds_ago,
            example: Vec::new(),
            why: String::new(),
            cure: String::new(),
        }
    }

    #[test]
    fn the_sum_covers_the_shortest_time_and_names_refusals_first() {
        let one = vec![finding("DEL", Cause::Split, 1, 50), finding("EVAL", Cause::CrossSlot, 2, 40)];
        let other = vec![finding("EVAL", Cause::UndeclaredKey, 4, 9), finding("DEL", Cause::Split, 8, 3)];
        let members = [(60, one), (10, other)];
        let members = members.map(|(covered_seconds, commands)| Counts { covered_seconds, commands });
        let commands = vec![
            finding("EVAL", Cause::CrossSlot, 2, 40),
            finding("EVAL", Cause::UndeclaredKey, 4, 9),
            finding("DEL", Cause::Split, 9, 3),
        ];
        assert_eq!(sum(members.into()), Counts { covered_seconds: 10, commands });
    }

    #[test]
    fn an_example_keeps_its_letters_and_loses_its_control_characters() {
        assert_eq!(escaped("{서울}:\x1b[2J\n\u{202e}\"".as_bytes()), r#"{서울}:\u{1b}[2J\n\u{202e}\""#);
        assert_eq!(escaped(b"a\xff\x9bb"), r"a\xff\x9bb");
    }
}
