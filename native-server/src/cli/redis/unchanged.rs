//! Reads one version of a value whose pages fit together only while it does not change: a long string, or a list, whose
//! indexes each push or pop at the left shifts. It is read under a `WATCH` into a temporary file, and is written
//! only if it has not changed.

use super::connection::{Connection, Reply};
use crate::cli::parts::Spool;

const TRY_COUNT: u32 = 3;

/// Calls `fill` until the key has rested during one call. `noun` names its type. The inner errors say why it is left out.
pub fn read(
    connection: &mut Connection,
    key: &[u8],
    noun: &str,
    mut fill: impl FnMut(&mut Connection, &mut Spool) -> Result<Result<(), String>, String>,
) -> Result<Result<Spool, String>, String> {
    let refused =
        |reply: Reply| Ok(Err(format!("a long {noun} needs WATCH, MULTI and EXEC, but {}", reply.refusal())));
    for _ in 0..TRY_COUNT {
        if let refusal @ Reply::Error(_) = connection.ask([b"WATCH", key])? {
            return refused(refusal);
        }
        // A new socket has no watch.
        let (socket, mut spool) = (connection.socket_count, Spool::new());
        let filled = fill(connection, &mut spool)?;
        connection.push(["MULTI"]);
        match connection.ask(["EXEC"])? {
            refusal @ Reply::Error(_) => return refused(refusal),
            Reply::Array(_) if connection.socket_count == socket => return Ok(filled.map(|()| spool)),
            _ => {}
        }
    }
    Ok(Err(format!(
        "the {noun} keeps changing, and is too long to be read at once. Stop its writers, or use --follow"
    )))
}
