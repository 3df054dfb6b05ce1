//! Reads the password file again when it changes. It compares contents, because Kubernetes replaces a folder behind a symbolic link.

use super::{Access, read_password};
use crate::host::reloads::{self, Part};
use std::path::Path;
use std::time::Duration;

/// Between two looks. A change counts when two of them see the same, so a file that is being written does not.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Runs as long as the process.
pub fn run(access: &Access, file: &Path) {
    let mut before = None;
    loop {
        std::thread::sleep(LOOK_EVERY);
        let found = read_password(file).map_err(String::from);
        let is_settled = before.replace(found.clone()).is_some_and(|before| before == found);
        let failure = reloads::so_far().failures.into_iter().find(|(part, _)| *part == Part::Password);
        let known = match failure {
            Some((_, why)) => Err(why),
            None => Ok(access.state().password.clone().unwrap_or_default()),
        };
        if is_settled
            && found != known
            && reloads::note([(Part::Password, access.renew().map_err(String::from))])
        {
            tracing::info!("the password file has changed, and is in force");
        }
    }
}
