//! Copies and compares the function libraries of the source. They belong to no database, and have no key for `--match`.

use super::connection::{Connection, Reply};
use super::error_reply::Cause;
use super::source::Source;
use super::warn;
use crate::cli::exit::complain;
use crate::cli::libraries::{self, Codes, counted};
use crate::cli::options::AdminOptions;
use bytes::Bytes;

/// Returns the libraries of all masters. A server that does not tell them counts as having none: many are older than
/// functions, and hosted ones forbid the command.
fn read(source: &Source) -> Codes {
    let mut codes = Codes::new();
    for server in &source.servers {
        // A proxy may hang up on a command that it does not know, so this one has a connection of its own.
        let connection = Connection::open(&server.connection.address).map_err(String::from);
        let reply =
            connection.and_then(|mut it| it.ask(["FUNCTION", "LIST", "WITHCODE"])).unwrap_or_else(|why| {
                warn(format!("function libraries are left out, if there are any: {why}"));
                Reply::Nil
            });
        if reply.fails_as(Cause::Forbidden) {
            warn(
                "function libraries are left out, if there are any: the source's user may not run FUNCTION LIST",
            );
            break;
        }
        for library in reply.items() {
            let Some((name, code)) = library.field("library_name").zip(library.field("library_code")) else {
                continue;
            };
            if codes.entry(name.string()).or_insert_with(|| Bytes::copy_from_slice(code.text()))
                != code.text()
            {
                let name = name.text().escape_ascii();
                warn(format!(
                    "the masters have different code for the function library {name}; the first one's counts"
                ));
            }
        }
    }
    codes
}

/// Copies them. `Err` says which are left out.
pub fn copy(source: &Source, admin: &AdminOptions) -> Result<(), String> {
    let codes = read(source);
    let count = codes.len();
    libraries::load(admin, codes).map_err(|why| format!("function libraries were not copied:{why}"))?;
    if count > 0 {
        complain(format!("{} copied", counted(count)));
    }
    Ok(())
}

/// `Err` names those that the cluster lacks, or has with other code. It may have more, for other databases.
pub fn compare(source: &Source, admin: &AdminOptions) -> Result<(), String> {
    let mut codes = read(source);
    if codes.is_empty() {
        return Ok(());
    }
    let own =
        libraries::list(admin).map_err(|why| format!("the function libraries were not compared: {why}"))?;
    codes.retain(|name, code| own.get(name) != Some(code));
    let names: Vec<String> = codes.keys().map(|name| name.escape_debug().to_string()).collect();
    match names.join(", ") {
        names if names.is_empty() => Ok(()),
        names => Err(format!("the cluster lacks function libraries, or has other code for them: {names}")),
    }
}
