//! Notices a source that was started on a folder and has not loaded its data. Without `--appendonly yes` a Redis loads an old dump
//! beside a newer AOF, and with it an empty AOF beside a dump. A copy of such a server is equal to it, and still wrong.
//!
//! This works only for a server on this machine that tells its folder.

use super::connection::{Connection, Reply};
use super::files::{Dataset, Files, Form};
use super::server::Server;
use std::ffi::OsStr;
use std::net::ToSocketAddrs;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

fn is_on_this_machine(connection: &Connection) -> bool {
    let own = if_addrs::get_if_addrs().unwrap_or_default();
    let mut addresses = connection.address.endpoint().to_socket_addrs().into_iter().flatten();
    addresses.any(|address| address.ip().is_loopback() || own.iter().any(|it| it.ip() == address.ip()))
}

fn setting(connection: &mut Connection, name: &str) -> Result<Option<PathBuf>, String> {
    let reply = connection.ask(["CONFIG", "GET", name])?;
    Ok(reply.field(name).map(|value| OsStr::from_bytes(value.text()).into()))
}

/// Whether it has only what it loaded at its start.
fn is_untouched(persistence: &Reply) -> bool {
    persistence.line("rdb_changes_since_last_save") == Some("0")
        && persistence.line("rdb_saves").is_none_or(|count| count == "0")
}

/// Fails if the server shows only what it has loaded, and its folder has more. Returns a warning if that is in doubt.
pub fn check(server: &mut Server) -> Result<Option<String>, String> {
    if server.is_kvorum || server.is_replica || !is_on_this_machine(&server.connection) {
        return Ok(None);
    }
    let (is_empty, connection) = (server.is_empty(), &mut server.connection);
    let persistence = connection.ask(["INFO", "persistence"])?;
    let has_aof = match persistence.line("aof_enabled") {
        Some("0") => false,
        Some(_) if is_empty => true,
        _ => return Ok(None),
    };
    let Some(folder) = setting(connection, "dir")? else { return Ok(None) };
    // The folder may be closed to this account, or be in a container.
    let Ok(Files { datasets, superseded, .. }) = Files::of_running(&folder) else { return Ok(None) };
    let own_dump = setting(connection, "dbfilename")?.map(|name| folder.join(name)).filter(|_| !has_aof);
    let is_own = |dump: &&Dataset| Some(&dump.path) == own_dump.as_ref();
    let aof_count = datasets.iter().filter(|it| it.form != Form::Dump).count();
    let mut dumps = datasets.iter().chain(&superseded).filter(|it| it.form == Form::Dump);
    let (what, is_sure) = if aof_count > 0 && !has_aof {
        // A server whose AOF was turned off has saved its dump since.
        let is_outdated = dumps.find(is_own).is_some_and(|dump| dump.is_newer_than(&datasets));
        let what =
            format!("runs without `appendonly yes`, so it has not loaded {}", datasets[0].path.display());
        (what, !is_outdated)
    } else if aof_count > 1 {
        (format!("has no keys, and has loaded only one of the AOFs in {}", folder.display()), true)
    } else if let Some(dump) =
        dumps.find(|dump| is_empty && !is_own(dump) && dump.head.as_ref().is_some_and(|head| !head.is_empty))
    {
        (format!("has no keys, and has not loaded {}", dump.path.display()), true)
    } else {
        return Ok(None);
    };
    let said = format!(
        "the source {} {what}. Give that path to `kvorum import`, which says how to load it",
        connection.address
    );
    if is_sure && is_untouched(&persistence) {
        Err(format!("{said}. If it is outdated, start the source in a folder without it"))
    } else {
        Ok(Some(format!("{said}. Ignore this if it is outdated")))
    }
}
