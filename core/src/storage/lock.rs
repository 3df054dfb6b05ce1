//! Who has a folder of files open: one process at a time, also where some of them have no file locks, as Node has none.
//!
//! Each holder listens on a socket of its own in the folder, `lock-PID-RANDOM`. Whoever comes later knocks: an answer
//! means that the holder lives. The kernel closes the sockets of a process that dies, so what does not answer is dead
//! and is removed.
//!
//! ```text
//!  bind `new-lock-…` ─▶ rename to `lock-…` ─▶ knock at all others ─┬─ none answers ─▶ held
//!                                                                  └─ one does ─────▶ step back
//! ```
//!
//! A socket listens before it gets its name, so a name that refuses is dead for good. Of two that begin at the same time at
//! least one sees the other; both may step back, and one of them has it when they try again. The npm package does the same
//! in `wasm/npm/lib/lock.js`.

use alloc::{format, string::String};
use core::{fmt, hash::BuildHasher};
use std::{
    fs, io,
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    process,
};

const HELD: &str = "lock-";

/// A folder that this process holds alone, until this is dropped.
#[derive(Debug)]
pub struct FolderLock {
    path: PathBuf,
    _socket: UnixListener,
}

/// Why a folder is not held. Nothing was changed.
#[derive(Debug)]
pub enum LockError {
    /// Another one holds it: the number of its process, as it sees itself.
    Held(String),
    /// No socket can be made there.
    Io(io::Error),
}

impl fmt::Display for LockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LockError::Held(process) => write!(f, "process {process} has it open"),
            LockError::Io(error) => write!(f, "it cannot be locked: {error}"),
        }
    }
}
impl core::error::Error for LockError {}
impl From<io::Error> for LockError {
    fn from(error: io::Error) -> LockError {
        LockError::Io(error)
    }
}

impl FolderLock {
    /// Tries once to hold `folder`, which must be there.
    pub fn hold(folder: &Path) -> Result<FolderLock, LockError> {
        let random = std::hash::RandomState::new().hash_one(process::id());
        let name = format!("{HELD}{}-{random:016x}", process::id());
        let (new, path) = (folder.join(format!("new-{name}")), folder.join(&name));
        let socket = UnixListener::bind(&new)?;
        if let Err(error) = fs::rename(&new, &path) {
            let _ = fs::remove_file(&new);
            return Err(error.into());
        }
        let lock = FolderLock { path, _socket: socket };
        for entry in fs::read_dir(folder)? {
            let other = entry?.file_name();
            let Some(other) = other.to_str().filter(|other| *other != name) else { continue };
            // One that is still `new-…` sees ours before it holds anything.
            let Some(process) = other.strip_prefix(HELD).and_then(process_in) else { continue };
            match UnixStream::connect(folder.join(other)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    let _ = fs::remove_file(folder.join(other));
                }
                // What cannot be asked may live.
                _ => return Err(LockError::Held(process.into())),
            }
        }
        Ok(lock)
    }
}

/// The process number in `PID-RANDOM`, the end of a lock's name; `None` if the name is no lock's.
fn process_in(rest: &str) -> Option<&str> {
    let (process, random) = rest.split_once('-')?;
    let is_ours = process.bytes().all(|byte| byte.is_ascii_digit())
        && (1..=16).contains(&random.len())
        && random.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_ours.then_some(process)
}

impl Drop for FolderLock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::assert_matches;

    #[test]
    fn one_holds_a_folder_until_it_is_gone() {
        let folder = std::env::temp_dir().join(format!("kvorum-lock-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        let held = FolderLock::hold(&folder).unwrap();
        assert_matches!(FolderLock::hold(&folder), Err(LockError::Held(pid)) if pid == format!("{}", process::id())
        );
        // As a process leaves it that is killed: the name stays, and nobody listens.
        fs::rename(&held.path, folder.join("lock-1-dead")).unwrap();
        drop(held);
        let others = folder.join("lock-2024-notes.txt");
        fs::write(&others, "keep").unwrap();
        let held = FolderLock::hold(&folder).unwrap();
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2);
        drop(held);
        fs::remove_file(others).unwrap();
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
        fs::remove_dir_all(&folder).unwrap();
    }
}
