//! Other programs than the server: stock clients, tools, and the servers that `tests/tools/need.sh` gets.

use crate::say;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The project's folder.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// Runs a client and returns what it printed.
pub fn run(program: impl AsRef<Path>, args: &[&str]) -> String {
    let program = program.as_ref();
    let output = Command::new(program).args(args).current_dir(root()).stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| {
        panic!("{} {error}: `tests/tools/need.sh redis-cli venv node clients` gets it", program.display())
    });
    let (out, complaint) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{} {args:?}: {}\n{out}\n{complaint}", program.display(), output.status);
    out.into_owned()
}

/// The path of a server that `tests/tools/need.sh` gets if it can.
pub fn optional_program(name: &str, program: &str) -> Option<String> {
    let path = root().join(format!(".tools/{name}/bin/{program}"));
    if !path.exists() {
        say(format!("SKIPPED: `tests/tools/need.sh {name}` has not got {program}"));
    }
    path.exists().then(|| path.display().to_string())
}

/// A path as an argument of a program.
pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
