//! The simulated runs that can show the known fault of a burst in a single keyspace.

use kvorum_core::sim::{Action, Checker, Script, Strain, Violation};

/// Whether a script sends a burst of writes to a single keyspace.
pub fn is_single_burst(script: &Script) -> bool {
    let actions = || script.lines.iter().map(|line| &line.action);
    actions().any(|action| *action == Action::Strain(Strain::Single))
        && actions().any(|action| matches!(action, Action::Strain(Strain::Burst(_))))
}

/// Whether a violation is that fault. None is once its test has left the list of known faults.
pub fn is_known_fault(script: &Script, violation: &Violation) -> bool {
    include_str!("../known-faults.txt").contains("::a_burst_in_a_single_keyspace_is_answered_in_time")
        && violation.checker == Checker::Progress
        && is_single_burst(script)
}
