//! Runs of the profile `functions`, with and without the barriers.

use super::*;
use crate::base::tests::{Mark, seed};
use crate::sim::{Checker, LAST_ANSWERS, Profile, Violation, World, calm_script};
use core::any::Any;

/// Returns the broken promises of a run, and how many calls it has judged.
fn run((options, script): (Options, Script), skips_barriers: bool) -> (Vec<Violation>, u64) {
    let mut world = World::new(options, script);
    for id in world.workloads.ids() {
        if let Some(functions) = (world.workloads.get(id) as &mut dyn Any).downcast_mut::<Functions>() {
            functions.skips_barriers = skips_barriers;
        }
    }
    world.run_until(world.script().end() + LAST_ANSWERS);
    world.judge();
    (world.violations().to_vec(), world.counts().of(Check::Functions))
}

fn drawn(seed: u64) -> (Options, Script) {
    Profile::named("functions").unwrap().draw(seed)
}

/// Returns whether a call runs replaced code if the barriers are skipped. With them, the same run has to be clean then.
#[track_caller]
fn needs_barriers(drawn: (Options, Script)) -> bool {
    let (violations, _) = run(drawn.clone(), true);
    let Some(Violation { checker, text, .. }) = violations.first() else { return false };
    assert!(*checker == Checker::C1 && text.ends_with("acknowledged before the call began"), "{text}");
    let (violations, judged_count) = run(drawn, false);
    assert_eq!(violations, []);
    assert!(judged_count > 100, "only {judged_count} calls were judged");
    true
}

/// Three nodes, of which the last suffers that fault for 3 s, three times.
fn scene(seed: u64, fault: &str, cure: &str) -> (Options, Script) {
    let mut options = Options { clients: 0, events_max: Some(1_000_000), ..Options::calm(seed, 3) };
    options.decide();
    let mut text = format!("at 0s functions\n{}at 1s load 1\n", calm_script(&options));
    for second in [3, 9, 15] {
        text += &format!("at {second}s {fault}\nat {}s {cure}\n", second + 3);
    }
    (options, Script::parse(&format!("{text}at 19s heal\nat 20s load 0")).unwrap())
}

#[test]
fn a_paused_leader_runs_replaced_code_only_without_the_barriers() {
    assert!((0..8).any(|seed| needs_barriers(scene(seed, "pause n2", "resume n2"))));
}

#[test]
fn a_leader_that_stores_the_change_late_runs_replaced_code_only_without_the_barriers() {
    assert!((0..8).any(|seed| needs_barriers(scene(seed, "lag n2 2500", "lag n2 0"))));
}

#[test]
fn ordinary_seeds_run_replaced_code_only_without_the_barriers() {
    assert!((0..60).map(seed).any(|seed| needs_barriers(drawn(seed))));
}

/// The profile `strong` has enough long scripts for some to meet a change.
#[test]
fn jobs_go_on_through_changes_of_the_libraries_and_no_promise_breaks() {
    let meets_job = |seed| {
        let (options, script) = Profile::named("strong").unwrap().draw(seed);
        let script = Script::parse(&format!("at 0s functions\n{script}")).unwrap();
        Mark::JobPassesFence.is_hit_by(|| assert_eq!(run((options, script), false).0, [], "seed {seed}"))
    };
    assert!((0..30).map(seed).any(meets_job));
}
