//! Copies and compares the function libraries of the source. They belong to no database, and have no key for `--match`.

use super::address::Address;
use super::connection::{Connection, Reply};
use super::error_reply::Cause;
use super::source::Source;
use super::{RedisOptions, warn};
use crate::cli::exit::complain;
use crate::cli::libraries::{self, Codes, counted};
use crate::cli::options::AdminOptions;
use bytes::Bytes;

/// Returns those of one server. One that is older than functions has none.
fn list(address: &Address) -> Result<Reply, String> {
    // A proxy may hang up on a command that it does not know, so this one has a connection of its own.
    let ask = |command: &str| Connection::open(address)?.ask(command.split(' '));
    let listed = match ask("FUNCTION LIST WITHCODE") {
        Ok(listed @ Reply::Array(_)) => return Ok(listed),
        other => other,
    };
    match (ask("INFO memory")?.line("number_of_libraries"), listed) {
        (Some("0"), _) => Ok(Reply::Nil),
        (None, Ok(refusal)) if !refusal.fails_as(Cause::Forbidden) => Ok(Reply::Nil),
        (_, listed) => Err(listed?.refusal()),
    }
}

/// Returns the libraries of all masters.
fn read(source: &Source) -> Result<Codes, String> {
    let (mut codes, mut differing) = (Codes::new(), Codes::new());
    let unknown = |why| {
        format!(
            "the source's function libraries are unknown: {why}. Let its user run FUNCTION LIST, or give --without-functions"
        )
    };
    for server in &source.servers {
        let listed = list(&server.connection.address).map_err(unknown)?;
        for (name, code) in
            listed.items().iter().filter_map(|it| it.field("library_name").zip(it.field("library_code")))
        {
            let (name, code) = (name.string(), Bytes::copy_from_slice(code.text()));
            if *codes.entry(name.clone()).or_insert(code.clone()) != code {
                differing.insert(name, code);
            }
        }
    }
    names_of(&differing).map_or(Ok(codes), |names| {
        Err(format!(
            "the masters have different code for function libraries: {names}. Load the same on all, or give --without-functions"
        ))
    })
}

fn names_of(codes: &Codes) -> Option<String> {
    let names: Vec<String> = codes.keys().map(|name| name.escape_debug().to_string()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Copies them, and returns them. Those of an `earlier` copy are deleted if the source has them no more. Any other that the cluster
/// has is replaced only with `--overwrite`. `Err` says which are left out.
pub fn copy(
    source: &Source,
    options: &RedisOptions,
    admin: &AdminOptions,
    earlier: &Codes,
) -> Result<Codes, String> {
    if options.without_functions {
        return Ok(Codes::new());
    }
    let mut codes = read(source)?;
    for name in earlier.keys().filter(|name| !codes.contains_key(*name)) {
        let deleted = libraries::delete(admin, name);
        deleted
            .map_err(|why| format!("the function library {} was not deleted: {why}", name.escape_debug()))?;
    }
    let mut kept = Codes::new();
    if !options.overwrite && !codes.is_empty() {
        let own =
            libraries::list(admin).map_err(|why| format!("function libraries were not copied: {why}"))?;
        let is_other = |name: &String, code: &mut Bytes| {
            own.get(name).is_some_and(|own| own != code && earlier.get(name) != Some(own))
        };
        kept.extend(codes.extract_if(.., is_other));
    }
    libraries::load(admin, &codes).map_err(|why| format!("function libraries were not copied:{why}"))?;
    if !codes.is_empty() {
        complain(format!("{} copied", counted(codes.len())));
    }
    names_of(&kept).map_or(Ok(codes), |names| {
        Err(format!(
            "the cluster has other code for these function libraries, and keeps it: {names}. FUNCTION DELETE makes room for \
             the source's, and --without-functions leaves all out"
        ))
    })
}

/// `Err` names those that the cluster lacks, or has with other code. More get only a warning, for they may be of another
/// source.
pub fn compare(source: &Source, options: &RedisOptions, admin: &AdminOptions) -> Result<(), String> {
    if options.without_functions {
        return Ok(());
    }
    let mut codes = read(source)?;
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
