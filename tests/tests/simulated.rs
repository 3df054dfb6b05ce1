//! Simulated scenes that are on the list of known faults, which takes only integration tests.

use kvorum_core::sim::{Action, Profile, Script, Strain, run};

fn is_single_burst(script: &Script) -> bool {
    let actions = || script.lines.iter().map(|line| &line.action);
    actions().any(|action| *action == Action::Strain(Strain::Single))
        && actions().any(|action| matches!(action, Action::Strain(Strain::Burst(_))))
}

/// A third of these runs fail if a message goes whole that the link needs long for.
#[test]
fn a_burst_in_a_single_keyspace_is_answered_in_time() {
    let slow = Profile::named("slow").expect("a profile keeps its name");
    let scenes = (7..4_000).step_by(20).map(|seed| slow.draw(seed));
    let mut run_count = 0;
    for (options, script) in scenes.filter(|(_, script)| is_single_burst(script)).take(30) {
        let report = run(options, script);
        assert_eq!(report.violations, [], "the burst has held up requests in seed {}", report.seed);
        run_count += 1;
    }
    assert_eq!(run_count, 30, "too few seeds have the scene");
}

/// These are the rolling restarts of the profile `large` in a single keyspace, at 1 Mbit/s instead of 2. In few of
/// them a request meets a full link, so the test takes many.
// Tier: long
#[test]
fn a_node_that_catches_up_on_a_slow_link_holds_up_no_request() {
    let large = Profile::named("large").expect("a profile keeps its name");
    // Only a rolling restart makes the links wide again.
    let [single, wide, usual, slow] =
        [Strain::Single, Strain::Narrow(0), Strain::Narrow(240), Strain::Narrow(125)].map(Action::Strain);
    let has = |script: &Script, action: &Action| script.lines.iter().any(|line| line.action == *action);
    let scenes = (0..2_000).map(|seed| large.draw(seed));
    let restarts = scenes.filter(|(_, script)| [&single, &wide, &usual].iter().all(|it| has(script, it)));
    let mut run_count = 0;
    for (options, mut script) in restarts.take(40) {
        for line in script.lines.iter_mut().filter(|line| line.action == usual) {
            line.action = slow.clone();
        }
        let report = run(options, script);
        assert_eq!(report.violations, [], "the catch-up has held up requests in seed {}", report.seed);
        run_count += 1;
    }
    assert_eq!(run_count, 40, "too few seeds have the scene");
}
