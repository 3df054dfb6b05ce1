//! What a store says when its engine or its disk refuses: a code, and a sentence that says what to do.

use crate::Fault;
use kvorum_core::lsm::Error;
use kvorum_core::storage::{StorageError, StorageErrorKind};
use std::fmt::Display;

/// Tells the host's console of a failure in the background, for which no call waits.
pub(crate) fn warn(what: &str, cause: &dyn Display) {
    web_sys::console::warn_1(&format!("kvorum: {what}: {cause}").into());
}

/// Why a store does not open. Nothing was changed.
pub(crate) fn not_opened(error: Error) -> Fault {
    let (code, advice) = match &error {
        Error::FormatTooNew { .. } => ("FORMAT_TOO_NEW", "nothing was changed; open it with a newer kvorum"),
        Error::Corruption { .. } | Error::Unreadable { .. } => {
            ("STORAGE_DAMAGED", "nothing was changed; restore the store from a copy")
        }
        error => return not_done(error.clone()),
    };
    Fault::new(code, format!("the store cannot be opened: {error}; {advice}"))
}

/// Why a call changed nothing.
pub(crate) fn not_done(error: Error) -> Fault {
    let (code, is_retryable, advice) = match &error {
        Error::NoSpace => ("STORAGE_FULL", true, "free some space and try again"),
        Error::Io(StorageError { kind: StorageErrorKind::Shortage(_), .. }) => {
            ("NOT_DONE", true, "try again soon")
        }
        Error::Io(_) => ("STORAGE_UNAVAILABLE", false, "check the disk and who may write to it"),
        Error::Poisoned => {
            return Fault::new(
                "NOT_DONE",
                "an earlier write to the disk failed, so this store takes no more writes: check the disk, then close \
                 the store and open it again",
            );
        }
        Error::Corruption { .. } | Error::Unreadable { .. } => {
            ("STORAGE_DAMAGED", false, "restore the store from a copy")
        }
        _ => return error.into(),
    };
    Fault { retryable: is_retryable, ..Fault::new(code, format!("{error}; {advice}")) }
}

/// Why the last writes may be lost, now that the store is closed: nothing keeps them in memory any more.
pub(crate) fn closed_in_doubt(refusing: Option<Error>) -> Fault {
    let why = match refusing {
        None | Some(Error::Poisoned) => "the disk failed".to_owned(),
        Some(error) => error.to_string(),
    };
    Fault::new(
        "IN_DOUBT",
        format!(
            "the store is closed, but its last writes may be lost ({why}): mend that, then open it again to see"
        ),
    )
}

/// Why nobody knows whether what was written before is done.
pub(crate) fn in_doubt(refusing: Option<Error>) -> Fault {
    let message = match refusing {
        None | Some(Error::Poisoned) => {
            "the disk failed while this was written: it may be there or not; check the disk, then close the store and open \
             it again to see"
                .to_owned()
        }
        Some(error) => format!(
            "this is not on the disk yet ({error}): it is kept in memory, and written with the next write that finds room"
        ),
    };
    Fault::new("IN_DOUBT", message)
}
