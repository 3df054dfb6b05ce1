//! Checks the closing line and the exit status of a tier, which `tests/tools/tally.py` makes of what its steps print.

use super::root;
use std::path::Path;
use std::process::Command;

/// Runs one step as a tier. Returns whether that passes, and its last line.
fn tier(flags: &[&str], printed: &str, status: u8) -> (bool, String) {
    let step = format!("tests/tools/step.py step 'echo \"$PRINTED\"; exit {status}'");
    let mut command = Command::new(root().join("tests/tools/tally.py"));
    command.args(flags).args(["tier", &step]).env("PRINTED", printed).current_dir(root());
    // This test is itself a part of a tier.
    let output =
        command.env_remove("KVORUM_TALLY").env_remove("KVORUM_SIDE_BY_SIDE").output().expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout);
    (output.status.success(), text.lines().last().unwrap_or_default().into())
}

#[test]
fn each_runner_is_counted_and_a_skip_fails_only_where_it_is_forbidden() {
    for printed in [
        "test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s",
        "3 passed, 0 failed, 1 skipped",
        "     Summary [   1.234s] 4 tests run: 4 passed (1 slow), 9 skipped\n1 of the passed tests skipped their work",
        "ℹ tests 4\nℹ pass 3\nℹ fail 0\nℹ cancelled 0\nℹ skipped 1\nℹ todo 0",
        " Test Files  2 passed (2)\n      Tests  3 passed | 1 skipped (4)",
    ] {
        assert_eq!(tier(&[], printed, 0), (true, "3 passed, 0 failed, 1 skipped".into()), "{printed}");
        assert_eq!(tier(&["--no-skips"], printed, 0), (false, "3 passed, 1 failed".into()), "{printed}");
    }
}

#[test]
fn a_step_that_fails_is_counted_with_or_without_tests() {
    assert_eq!(tier(&[], "24 seeds, 2 failed; 78396 operations", 1), (false, "22 passed, 2 failed".into()));
    let nextest = "     Summary [ 900.120s] 5 tests run: 2 passed, 2 failed, 1 timed out, 9 skipped";
    assert_eq!(tier(&[], nextest, 100), (false, "2 passed, 3 failed".into()));
    assert_eq!(tier(&[], "error: could not compile", 1), (false, "0 passed, 1 failed".into()));
}

#[test]
fn a_test_that_says_so_is_skipped_unless_it_fails() {
    let report = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("junit-{}.xml", std::process::id()));
    let tests = "<testsuite>
        <testcase classname='s' name='a'><system-err>noise\n    12 ms</system-err></testcase>
        <testcase classname='s' name='b'><system-err>    SKIPPED: no root</system-err></testcase>
        <testcase classname='s' name='c'><failure/><system-err>    SKIPPED: no root\nthread panicked at c.rs\nwhy</system-err></testcase>
    </testsuite>";
    std::fs::write(&report, tests).expect("the folder can be written");
    let output = Command::new(root().join("tests/tools/figures.py")).arg(&report).output().expect("it runs");
    std::fs::remove_file(report).expect("the file is ours");
    let wanted = "s a\n    12 ms\ns b\n    SKIPPED: no root\n1 of the passed tests skipped their work\n\
                  failed: s c\n    thread panicked at c.rs\n    why\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), wanted);
}
