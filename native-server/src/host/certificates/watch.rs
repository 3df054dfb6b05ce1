//! Reads the certificate files again when they change, and warns before they expire.
//!
//! It compares contents, because Kubernetes replaces a folder behind a symbolic link, and tools keep or set modification times.

use super::InForce;
use super::configs::Contents;
use crate::host::reloads::{self, Part};
use rustls::pki_types::UnixTime;
use std::time::{Duration, Instant};

/// Between two looks. A change counts when two of them see the same, so a key and its certificate may be written one after the other.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The log warns once a day from then on, as the list of problems does.
const WARN_BEFORE_SECONDS: i64 = 14 * DAY_SECONDS;
const DAY_SECONDS: i64 = 86_400;

/// Runs as long as the process.
pub fn run(in_force: &InForce) {
    let (mut before, mut failure, mut warned_at) = (None, None, None::<(Instant, bool)>);
    loop {
        std::thread::sleep(LOOK_EVERY);
        let found = Contents::read(&in_force.setup).map_err(String::from);
        let is_settled = before.replace(found.clone()).is_some_and(|before| before == found);
        let is_changed = found.as_ref() != Ok(&in_force.configs().contents);
        // Files that were refused are tried again, for a certificate may become valid. The same failure is reported once.
        if is_settled && (is_changed || failure.is_some()) {
            let outcome = found.and_then(|contents| Ok(in_force.adopt(contents)?));
            if outcome.is_ok() {
                tracing::info!("the certificates have changed, and were read again");
            }
            if outcome.is_ok() || outcome.as_ref().err() != failure.as_ref() {
                failure = outcome.clone().err();
                reloads::note([(Part::Certificates, outcome)]);
            }
        }
        let left = in_force.configs().expires_at - UnixTime::now().as_secs() as i64;
        let is_told = warned_at.is_some_and(|(at, has_expired)| {
            has_expired == (left < 0) && at.elapsed().as_secs() < DAY_SECONDS as u64
        });
        if left < WARN_BEFORE_SECONDS && !is_told {
            warned_at = Some((Instant::now(), left < 0));
            match left {
                ..0 => tracing::error!("a certificate in this node's chain has expired: renew it"),
                _ => tracing::warn!(
                    "a certificate in this node's chain expires in {} hours: renew it",
                    left / 3_600
                ),
            }
        }
    }
}
