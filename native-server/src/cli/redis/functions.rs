//! Copies and compares the function libraries of the source. They belong to no database, and have no key for `--match`.

use super::connection::{Connection, Reply};
use super::error_reply::Cause;
use super::source::Source;
use super::warn;
use crate::cli::exit::complain;
use crate::cli::libraries::{self, Codes, counted};
use crate::cli::options::AdminOptions;
use bytes::Bytes;

/// Returns the libraries of all masters, or `None` if one does not tell them. That is no failure: many servers are
/// older than functions, and hosted ones forbid the command.
fn read(source: &Source) -> Option<Codes> {
    let (mut codes, mut differing) = (Codes::new(), Codes::new());
    let left_out = |why: &str| warn(format!("function libraries are left out, if there are any: {why}"));
    for server in &source.servers {
        // A proxy may hang up on a command that it does not know, so this one has a connection of its own.
        let connection = Connection::open(&server.connection.address).map_err(String::from);
        let reply = connection.and_then(|mut it| it.ask(["FUNCTION", "LIST", "WITHCODE"]));
        let reply = reply.inspect_err(|why| left_out(why)).ok()?;
        if reply.fails_as(Cause::Forbidden) {
            left_out("the source's user may not run FUNCTION LIST");
        }
        let Reply::Array(listed) = reply else { return None };
        for (name, code) in
            listed.iter().filter_map(|it| it.field("library_name").zip(it.field("library_code")))
        {
            let (name, code) = (name.string(), Bytes::copy_from_slice(code.text()));
            if *codes.entry(name.clone()).or_insert(code.clone()) != code {
                differing.insert(name, code);
            }
        }
    }
    if let Some(names) = names_of(&differing) {
        warn(format!(
            "the masters have different code for function libraries, and the first one's counts: {names}"
        ));
    }
    Some(codes)
}

fn names_of(codes: &Codes) -> Option<String> {
    let names: Vec<String> = codes.keys().map(|name| name.escape_debug().to_string()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Copies them, and returns them. Those of an `earlier` copy are deleted if the source has them no more. `Err` says which
/// are left out.
pub fn copy(source: &Source, admin: &AdminOptions, earlier: &Codes) -> Result<Codes, String> {
    let Some(codes) = read(source) else { return Ok(Codes::new()) };
    for name in earlier.keys().filter(|name| !codes.contains_key(*name)) {
        let deleted = libraries::delete(admin, name);
        deleted
            .map_err(|why| format!("the function library {} was not deleted: {why}", name.escape_debug()))?;
    }
    libraries::load(admin, &codes).map_err(|why| format!("function libraries were not copied:{why}"))?;
    if !codes.is_empty() {
        complain(format!("{} copied", counted(codes.len())));
    }
    Ok(codes)
}

/// `Err` names those that the cluster lacks, or has with other code. More get only a warning, for they may be of another
/// source.
pub fn compare(source: &Source, admin: &AdminOptions) -> Result<(), String> {
    let Some(mut codes) = read(source) else { return Ok(()) };
    let mut own = match libraries::list(admin) {
        Err(_) if codes.is_empty() => return Ok(()),
        own => own.map_err(|why| format!("the function libraries were not compared: {why}"))?,
    };
    codes.retain(|name, code| own.remove(name).as_ref() != Some(code));
    if let Some(names) = names_of(&own) {
        warn(format!("only the cluster has these function libraries: {names}"));
    }
    names_of(&codes).map_or(Ok(()), |names| {
        Err(format!("the cluster lacks function libraries, or has other code for them: {names}"))
    })
}
