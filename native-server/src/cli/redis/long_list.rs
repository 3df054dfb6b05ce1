//! Reads a list that takes several pages. They are found by their indexes, which each push or pop at the left shifts. So the list is
//! read under a `WATCH` into a temporary file, and is written only if it has not changed.

use super::connection::{Connection, Reply};
use super::elements::Pages;
use crate::api::entry::{Entry, read_entries};
use std::fs::File;
use std::io::{self, Read, Seek, Write};

const TRY_COUNT: u32 = 3;

/// The entries that write a list, in a file that has no name.
pub struct Spool {
    file: File,
    /// The bytes of each page in it.
    sizes: Vec<usize>,
}

fn unwritable(error: io::Error) -> String {
    format!("a temporary file in $TMPDIR cannot be used: {error}")
}

impl Spool {
    /// Reads the list from its start. The inner error says why it is left out.
    pub fn read(connection: &mut Connection, pages: &Pages) -> Result<Result<Spool, String>, String> {
        for _ in 0..TRY_COUNT {
            if let refusal @ Reply::Error(_) = connection.ask([b"WATCH", &pages.key[..]])? {
                return Ok(Err(format!(
                    "a long list needs WATCH, MULTI and EXEC, but {}",
                    refusal.refusal()
                )));
            }
            // A new socket has no watch.
            let socket = connection.socket_count;
            let spool = Spool::of_pages(connection, pages.restarted())?;
            connection.push(["MULTI"]);
            match connection.ask(["EXEC"])? {
                refusal @ Reply::Error(_) => {
                    return Ok(Err(format!(
                        "a long list needs WATCH, MULTI and EXEC, but {}",
                        refusal.refusal()
                    )));
                }
                Reply::Array(_) if connection.socket_count == socket => return Ok(spool),
                _ => {}
            }
        }
        Ok(Err(
            "the list keeps changing, and is too long to be read at once. Stop its writers, or use --follow"
                .into(),
        ))
    }

    fn of_pages(connection: &mut Connection, mut pages: Pages) -> Result<Result<Spool, String>, String> {
        let mut spool = Spool { file: tempfile::tempfile().map_err(unwritable)?, sizes: Vec::new() };
        while pages.request(connection) {
            let (replies, mut bytes) = (connection.replies()?, Vec::new());
            match pages.elements_in(&replies[0]).and_then(|elements| pages.entries_of(&elements)) {
                Ok(entries) => entries.iter().for_each(|entry| entry.write(&mut bytes)),
                Err(why) => return Ok(Err(why)),
            }
            spool.file.write_all(&bytes).map_err(unwritable)?;
            spool.sizes.push(bytes.len());
        }
        Ok(Ok(spool))
    }

    /// Hands its entries to `write`.
    pub fn drain(mut self, mut write: impl FnMut(Entry) -> Result<(), String>) -> Result<(), String> {
        self.file.rewind().map_err(unwritable)?;
        for size in self.sizes {
            let mut bytes = vec![0; size];
            self.file.read_exact(&mut bytes).map_err(unwritable)?;
            let entries = read_entries(&bytes.into()).ok_or("a temporary file is damaged")?;
            entries.into_iter().try_for_each(&mut write)?;
        }
        Ok(())
    }
}
