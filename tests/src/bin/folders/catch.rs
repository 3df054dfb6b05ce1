//! Catches nodes in a state that passes quickly, and says what proves it.

use crate::site::Site;
use kvorum_tests::folders::Held;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::wait::until;
use rustix::process::Signal;
use std::time::Duration;

/// Frozen nodes run so long between two looks at their folders.
const SLICE: Duration = Duration::from_millis(3);
const ATTEMPT_COUNT: usize = 10;

/// Lets the nodes run in short slices until `look` finds something, and leaves them frozen there.
pub fn freeze_when<T>(nodes: &[Node], what: &str, mut look: impl FnMut() -> Result<T, String>) -> T {
    let slice = || {
        nodes.iter().for_each(|node| node.signal(Signal::CONT));
        std::thread::sleep(SLICE);
        nodes.iter().for_each(|node| node.signal(Signal::STOP));
        look()
    };
    until(PATIENCE * 2, what, slice).0
}

/// Follows a recipe, each time in an empty directory, until it has caught its state.
pub fn until_caught(site: &Site, recipe: fn(&Site) -> Result<Held, String>) -> Held {
    for _ in 0..ATTEMPT_COUNT {
        match recipe(site) {
            Ok(held) => return held,
            Err(why) => kvorum_tests::say(format!("missed: {why}")),
        }
        std::fs::remove_dir_all(site.root).expect("the directory can be removed");
        std::fs::create_dir(site.root).expect("the directory can be made");
    }
    panic!("the state was missed {ATTEMPT_COUNT} times")
}

/// A sentence with these counts, for the list. None of them may be 0.
pub fn proof(counts: &[(usize, &str)]) -> Result<String, String> {
    let text = counts.iter().map(|(count, what)| format!("{what}: {count}")).collect::<Vec<_>>().join("; ");
    if counts.iter().all(|(count, _)| *count > 0) { Ok(text) } else { Err(text) }
}
