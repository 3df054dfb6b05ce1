//! Simulated scenes that are on the list of known faults, which takes only integration tests.

use kvorum_core::sim::{Checker, Profile, run};
use kvorum_tests::burst::is_single_burst;

/// About a third of these runs show the fault, so some do wherever a change of the core moves the seeds.
#[test]
fn a_burst_in_a_single_keyspace_is_answered_in_time() {
    let slow = Profile::named("slow").expect("a profile keeps its name");
    let scenes = (7..4_000).step_by(20).map(|seed| slow.draw(seed));
    let mut run_count = 0;
    for (options, script) in scenes.filter(|(_, script)| is_single_burst(script)).take(30) {
        let report = run(options, script);
        assert!(report.violations.iter().all(|it| it.checker == Checker::Progress), "{report:?}");
        assert_eq!(report.violations, [], "the burst has held up requests in seed {}", report.seed);
        run_count += 1;
    }
    assert_eq!(run_count, 30, "too few seeds have the scene");
}
