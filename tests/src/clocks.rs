//! Shifts the wall clock of a node, with `faketime`.

use crate::node::Node;
use std::path::Path;
use std::process::Command;
use std::time::SystemTime;

/// Runs `faketime` in that folder, and returns what it printed. It names a semaphore after its process number and fails if a
/// killed process has left one of that name, so it is tried again under another number.
pub fn faketime(args: &[&str], folder: &Path) -> String {
    loop {
        let done =
            Command::new("faketime").args(args).current_dir(folder).output().expect("faketime is installed");
        let said = String::from_utf8_lossy(&done.stderr);
        if !said.contains("_open: File exists") {
            assert!(done.status.success(), "faketime {args:?}: {said}");
            return String::from_utf8(done.stdout).unwrap();
        }
    }
}

/// From its next start on, the wall clock of the node can be shifted.
pub fn make_shiftable(node: &mut Node) {
    let library = faketime(&["-m", "-f", "+0", "printenv", "LD_PRELOAD"], Path::new("."));
    let file = node.data.with_extension("clock");
    std::fs::write(&file, "+0\n").unwrap();
    node.variables.extend([
        ("LD_PRELOAD", library.trim().to_owned()),
        ("FAKETIME_TIMESTAMP_FILE", file.display().to_string()),
        ("FAKETIME_NO_CACHE", "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ]);
}

/// Shifts the clock of a running node, and checks that it shows.
pub fn shift(node: &Node, hours: i64) {
    set_clock(node, hours);
    let time = node.client().ask(&["TIME"]).unwrap().items()[0].text().unwrap();
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs() as i64;
    assert!((time.parse::<i64>().unwrap() - now - hours * 3_600).abs() < 600, "the clock was not shifted");
}

/// Sets the node's clock this many hours ahead of the true time.
pub fn set_clock(node: &Node, hours: i64) {
    let (next, file) = (node.data.with_extension("next"), node.data.with_extension("clock"));
    std::fs::write(&next, format!("{hours:+}h\n")).unwrap();
    std::fs::rename(next, file).unwrap();
}
