//! The node's list of problems. The core decides what is one (`kvorum_core::node::problems`); this file gathers the facts for it,
//! and merges the lists of several members.

use crate::api::reports::Reported;
use crate::reactor::Shared;
use kvorum_core::data::{Counters, Snapshot, Standing};
use kvorum_core::lsm::Error as EngineError;
use kvorum_core::node::{Disk, Facts, Problem, Severity, Unanswering, problems};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The problems of this node, whose shards look like this.
pub fn own(shared: &Shared, snapshots: &[Snapshot], refusals: &[EngineError]) -> Vec<Problem> {
    let view = shared.view();
    let answers = view.as_ref().map(|view| shared.reach.answers(view, Instant::now())).unwrap_or_default();
    let most =
        |of: fn(&Counters) -> u64| snapshots.iter().map(|snapshot| of(&snapshot.counters)).max().unwrap_or(0);
    let facts = Facts {
        name: shared.settings.name.clone(),
        uncalled_at: shared.uncalled_at(),
        disk: disk(snapshots, refusals),
        certificate_left_seconds: shared.settings.certificates.seconds_left(),
        uncollected_seconds: most(|counters| counters.uncollected_seconds),
        unconfirmed_seconds: most(|counters| counters.unconfirmed_seconds),
        stamps_ahead_seconds: most(|counters| counters.stamps_ahead_seconds),
        is_unreachable: answers.is_unreachable(),
        unanswering: answers
            .unanswering
            .into_iter()
            .map(|(member, why)| Unanswering { member, why })
            .collect(),
        older: answers.older,
        left_behind: answers.left_behind,
        reload_failures: crate::host::reloads::so_far().failures.into_iter().map(|(_, why)| why).collect(),
        is_behind_topology: shared.is_behind.load(Ordering::Relaxed),
        standing: standing(snapshots),
        given_mode: shared.settings.tuning.get().given_mode,
        unsendable: snapshots
            .iter()
            .filter_map(|it| it.counters.unsendable.clone())
            .max_by_key(|it| it.bytes),
        disks: shared.disks(),
        pending_zone: shared.settings.zone.clone().filter(|_| shared.is_zone_pending.load(Ordering::Relaxed)),
    };
    problems(shared.clock.now(), view.as_deref(), &facts)
}

/// What those shards still lack.
pub fn standing(snapshots: &[Snapshot]) -> Standing {
    Standing::of_node(snapshots.iter().map(|snapshot| snapshot.counters.standing))
}

fn disk(snapshots: &[Snapshot], refusals: &[EngineError]) -> Disk {
    let measured = Disk::of(snapshots.iter().map(|snapshot| snapshot.disk));
    match refusals.iter().find(|error| **error != EngineError::Overloaded) {
        Some(error) if *error != EngineError::NoSpace => Disk::Failed(error.to_string()),
        Some(_) if !matches!(measured, Disk::Full { .. }) => Disk::Full { free_bytes: 0 },
        _ => measured,
    }
}

/// The problem of members, each given with its name, whose `--allow-split` differs. Only the status knows the values of all, so no
/// member has it on its own list.
pub fn differing_allow_split<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Reported> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    members.for_each(|(name, value)| names.entry(value).or_default().push(name));
    let values: Vec<String> =
        names.iter().map(|(value, names)| format!("{value} at {}", names.join(", "))).collect();
    (values.len() > 1).then(|| Reported {
        code: "allow-split-differs".into(),
        severity: Severity::Warning.name().into(),
        message: format!(
            "some members refuse commands that others do in parts: --allow-split is {}",
            values.join("; ")
        ),
        next_step: "give all members the same value: `CONFIG SET allow-split` changes it at once, and the flag, the variable or \
                    the settings file keeps it over a restart"
            .into(),
        nodes: names.into_values().flatten().map(String::from).collect(),
    })
}

/// The lists of several members as one, the critical problems first. What several of them say appears once.
pub fn merge<'a>(lists: impl Iterator<Item = &'a Reported>) -> Vec<Reported> {
    let mut merged: Vec<Reported> = Vec::new();
    for problem in lists {
        match merged
            .iter_mut()
            .find(|known| (&known.code, &known.message) == (&problem.code, &problem.message))
        {
            Some(known) => known.nodes.extend_from_slice(&problem.nodes),
            None => merged.push(problem.clone()),
        }
    }
    merged.sort_by_key(|problem| problem.severity != "critical");
    merged
}
